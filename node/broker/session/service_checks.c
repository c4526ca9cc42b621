#include "node/broker/session/service_checks.h"

#include "lib/base/text.h"
#include "lib/nats/micro.h"
#include "lib/nats/route_parser.h"
#include "lib/nats/subject.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/route.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/config/permissions.h"

#include <stdio.h>
#include <stdlib.h>

#define INSTANCE_MAX 4096 /* bytes of "<name>.<id>" */

/* Removes the operation from the subject of a request, which leaves "<name>.<id>". False if it is no such request. */
static bool skip_operation(struct bytes *subject)
{
    return bytes_skip(subject, "$SRV.STATS.") || bytes_skip(subject, "$SRV.INFO.");
}

static bool skip_inbox(const char *server_id, struct bytes *subject)
{
    return bytes_skip(subject, "_INBOX.") && bytes_skip(subject, server_id) &&
           bytes_skip(subject, ".");
}

bool service_checks_allow(const struct route *route, const struct route_event *e)
{
    struct bytes subject = e->message.subject;
    struct bytes inbox = e->kind == ROUTE_MESSAGE ? e->message.reply : subject;

    if (!skip_inbox(route->info.server_id, &inbox))
        return false;
    if (e->kind == ROUTE_MESSAGE)
        return skip_operation(&subject) && e->message.payload.len == 0 && e->queues.len == 0;
    return bytes_equal_str(inbox, SERVER_INFO_LOOKUPD_INBOX "*") &&
           !subject_has_wildcard(bytes_of_str(route->info.server_id)) && e->message.queue.len == 0;
}

/* Whether a message looks like the request of a daemon that understands what this node says about the instance. */
static bool is_check(const struct event *message)
{
    struct bytes subject = message->subject;

    return skip_operation(&subject) &&
           subject_matches(bytes_of_str(SERVER_INFO_LOOKUPD_INBOXES), message->reply);
}

/* Whether the permissions of a client or leaf node let it receive the request, and answer it. */
static bool may_answer(struct peer *instance, const struct event *request)
{
    const struct client *c = client_of(instance);
    const struct permissions *p = c == NULL ? NULL : c->login.permissions;

    if (c == NULL) {
        return leaf_rules_check_out(leaf_of(instance), request->subject, bytes_of("", 0)) ==
                   LEAF_CROSSES &&
               leaf_rules_check_in(leaf_of(instance), request->reply) == LEAF_CROSSES;
    }
    return p == NULL ||
           (permissions_may_subscribe(p, request->subject, bytes_of("", 0)) != SUBSCRIBE_DENIED &&
            (permissions_may_publish(p, request->reply) ||
             (p->has_responses && !permissions_deny_by_name(p, request->reply))));
}

/* Returns the client or leaf node that has subscribed to the instance's $SRV.PING subject, or NULL. The account must be
 * locked. A subscription that another account has imported is no instance of this account. Among several, those that
 * may answer come first, and of these the newest client: an older connection may be dead, and have an old address. */
static struct peer *find_instance(const struct account *account, const struct event *request)
{
    char memory[sizeof MICRO_PING_PREFIX + INSTANCE_MAX];
    struct buffer ping = buffer_over(memory, sizeof memory);
    struct bytes name = request->subject;
    struct interest_entry *first;
    struct peer *newest = NULL; /* client that may answer */
    struct peer *found = NULL;

    if (!skip_operation(&name) || name.len > INSTANCE_MAX)
        return NULL;
    BUFFER_FORMAT(&ping, MICRO_PING_PREFIX "%", name);
    first = interest_find_literal(&account->interest, buffer_bytes(&ping));
    for (struct interest_entry *entry = first; entry != NULL;
         entry = entry->next == first ? NULL : entry->next) {
        const struct subscription *sub = subscription_of(entry);
        const struct link *link = link_of(sub->peer);
        bool is_client = client_of(sub->peer) != NULL && subscription_has_sid(sub);
        bool is_leaf =
            link != NULL && link->account == account && !link->is_gone && !link->source.is_hub;
        bool is_allowed = (is_client || is_leaf) && may_answer(sub->peer, request);

        if (is_client && is_allowed && (newest == NULL || sub->peer->cid > newest->cid))
            newest = sub->peer;
        if (is_allowed || (found == NULL && (is_client || is_leaf)))
            found = sub->peer;
    }
    return newest != NULL ? newest : found;
}

/* Writes "[ user <hash>] <cid> <ip> <name>". A long name is cut between two characters. The interface of a link-local
 * address means nothing on another machine. */
static void write_client(const struct client *c, struct buffer *out)
{
    const char *name = text_or_empty(c->connect.name);
    size_t len = strnlen(name, SERVER_INFO_CLIENT_NAME_MAX);
    const struct user *user = c->login.user;
    const char *id = user == NULL ? NULL : text_is_set(user->nkey) ? user->nkey : user->name;

    if (text_is_set(id))
        buffer_printf(out, " user %u", (unsigned)bytes_digest(bytes_of_str(id), 0));
    while (len > 0 && ((unsigned char)name[len] & 0xc0) == 0x80)
        len--;
    buffer_printf(out, " %llu ", (unsigned long long)c->peer.cid);
    BUFFER_FORMAT(out, "% %", bytes_of(c->peer.ip, strcspn(c->peer.ip, "%")), bytes_of(name, len));
}

/* Sends a message of the node itself to a daemon, unless it is too long. <reply> may be empty. */
static void send_report(struct route *route, const char *account, const char *subject,
                        struct bytes reply, struct bytes payload)
{
    char memory[2 * INSTANCE_MAX];
    struct buffer text = buffer_over(memory, sizeof memory);

    buffer_printf(&text, "RMSG %s %s ", account, subject);
    if (reply.len > 0)
        BUFFER_FORMAT(&text, "% ", reply);
    buffer_put_u64(&text, payload.len);
    BUFFER_FORMAT(&text, "\r\n%\r\n", payload);
    if (!text.has_failed)
        peer_send(&route->peer, buffer_bytes(&text));
}

bool service_checks_introduce(struct route *route, struct account *account,
                              const struct event *request)
{
    const struct shard *shard = route->peer.shard;
    char memory[sizeof "allowed user    " + 2 * BYTES_U64_MAX + PEER_IP_MAX +
                SERVER_INFO_CLIENT_NAME_MAX];
    struct buffer verdict = buffer_over(memory, sizeof memory);
    struct peer *instance;
    bool is_allowed;

    if (!is_check(request))
        return true;
    is_allowed = route_permissions_import(shard, account, request->subject) &&
                 route_permissions_export(shard, account, request->reply);
    account_read(account);
    instance = find_instance(account, request);
    is_allowed = is_allowed && (instance == NULL || may_answer(instance, request));
    buffer_put_str(&verdict, is_allowed ? "allowed" : "denied");
    if (instance != NULL && client_of(instance) != NULL)
        write_client(client_of(instance), &verdict);
    account_read_end(account);
    if (instance != NULL)
        send_report(route, account->name, SERVER_INFO_CLIENT_SUBJECT, request->reply,
                    buffer_bytes(&verdict));
    return is_allowed;
}

bool service_checks_refuse(struct leaf *hub, const struct event *message)
{
    const struct event answer = {
        .kind = EVENT_PUBLISH, .subject = message->reply, .payload = bytes_of_str("denied")};
    struct peer *instance;
    bool is_denied;

    if (!is_check(message))
        return false;
    account_read(hub->account);
    instance = find_instance(hub->account, message);
    is_denied = instance != NULL && !may_answer(instance, message);
    account_read_end(hub->account);
    if (is_denied)
        delivery_publish_own(hub->peer.shard, hub->account, &answer);
    return is_denied;
}

/* --- deregistrations -------------------------------------------------------------------------- */

struct deregistration {
    struct task task; /* first */
    char account[ACCOUNT_NAME_MAX + 1];
    struct buffer payload; /* in <memory> */
    char memory[];
};

static void send_deregistration(struct task *task, struct shard *home)
{
    const struct cluster *cluster = home->broker->cluster;
    const struct deregistration *deregistration = (struct deregistration *)task;

    for (struct route *r = cluster == NULL ? NULL : cluster->routes; r != NULL; r = r->next) {
        if (r->is_lookupd && r->link.is_registered && !link_view(&r->link).is_behind)
            send_report(r, deregistration->account, MICRO_DEREGISTRATION_SUBJECT, bytes_of("", 0),
                        buffer_bytes(&deregistration->payload));
    }
    free(task);
}

/* Does nothing unless <sub> registers an instance. <seconds> is one digit. */
static void deregister(struct client *c, const struct subscription *sub, int seconds,
                       const char *suffix)
{
    struct bytes subject = subscription_pattern(sub);
    size_t size = subject.len + sizeof "0 " + strlen(suffix);
    struct deregistration *deregistration;

    if (!c->account->has_cluster || subject.len > INSTANCE_MAX ||
        !subject_matches(bytes_of_str(MICRO_PING_PREFIX "*.*"), subject) ||
        (deregistration = malloc(sizeof *deregistration + size)) == NULL)
        return;
    deregistration->task = (struct task){.done = send_deregistration, .discard = task_free};
    snprintf(deregistration->account, sizeof deregistration->account, "%s", c->account->name);
    deregistration->payload = buffer_over(deregistration->memory, size);
    buffer_printf(&deregistration->payload, "%d ", seconds);
    buffer_put(&deregistration->payload, subject);
    buffer_put_str(&deregistration->payload, suffix);
    if (c->peer.shard->index == SHARD_HOME)
        send_deregistration(&deregistration->task, c->peer.shard);
    else
        task_send(c->peer.shard, &deregistration->task, SHARD_HOME);
}

void service_checks_unsubscribed(struct client *c, const struct subscription *sub)
{
    if (c->has_service)
        deregister(c, sub, 0, "");
}

void service_checks_closed(struct client *c)
{
    enum status why = c->peer.status;
    const struct subscription *sub;
    bool was_asked;

    if (!c->has_service || why == STATUS_OK || why == STATUS_SHUTDOWN || why == STATUS_KICKED ||
        why == STATUS_MOVED || why == STATUS_AUTH_EXPIRED)
        return;
    c->has_service = false;
    was_asked = client_must_move(c) || broker_asks_to_move(c->peer.shard->broker, c->peer.cid);
    for (uint32_t at = 0; (sub = table_next(&c->subs, &at)) != NULL;)
        deregister(c, sub, was_asked ? 1 : 0, " " MICRO_CLOSED);
}
