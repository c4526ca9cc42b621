/* Implements api/intake.h, which has the contracts. Work queues call it to take the messages of a queue group, and to
 * give each one to a worker later.
 *
 * An open intake is a subscription in its queue group. As the owner of that subscription, the intake gets a peer
 * without a connection, by which delivery recognizes it. A *note* carries a message from the feature to the shard of
 * the worker that it has chosen. The worker may have left by then, so note_deliver() checks everything again. */
#include "node/broker/api/intake.h"

#include "lib/nats/subject.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/permission_cache.h"
#include "node/broker/cluster/route.h"
#include "node/broker/cluster/route_permissions.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/service_import.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/keepalive.h"

#include <stdlib.h>

static const struct peer_kind intake_kind = {.name = "intake"};
static const struct interest_source one_member = {.members = 1};

static bool open_intake(struct intake *intake)
{
    struct intake_peer *owner = malloc(sizeof *owner);
    struct subscription *sub;

    if (owner == NULL)
        return false;
    *owner = (struct intake_peer){{.kind = &intake_kind, .shard = intake->home}, intake};
    sub = subscription_new(&owner->peer, &(struct subscription_request){.pattern = intake->pattern,
                                                                        .queue = intake->group});
    if (sub == NULL || account_add_from(intake->account, sub, &one_member) != STATUS_OK) {
        subscription_free(sub);
        free(owner);
        return false;
    }
    intake->sub = sub;
    intake->account->has_had_intake = true;
    return true;
}

bool intake_set(struct intake *intake, enum intake_state state)
{
    if (state != INTAKE_CLOSED) {
        if (intake->sub == NULL && !open_intake(intake))
            return false;
        interest_touch(&intake->account->interest, &intake->sub->entry);
        return account_set_announced(intake->account, intake->sub, state == INTAKE_ANNOUNCED);
    }
    if (intake->sub != NULL) {
        account_remove_from(intake->account, intake->sub, &one_member);
        free(intake->sub->peer);
        subscription_free(intake->sub);
        intake->sub = NULL;
    }
    return true;
}

static bool is_nats_server(struct peer *link)
{
    return link != NULL &&
           !(leaf_of(link) != NULL ? leaf_of(link)->is_natter : route_is_natter(route_of(link)));
}

/* Whether the group has a member that can take the message without causing a duplicate. Plain subscribers got the
 * message when it was published. A nats-server that has both members and plain subscribers would give it to those
 * again. */
static bool may_pass_on(struct shard *home, const struct plan *p, struct bytes group)
{
    const struct plan_queue *q = plan_find_queue(p, group);

    for (uint32_t i = 0; q != NULL && i < q->remote_count; i++) {
        const struct plan_remote *remote = &p->remotes[q->remote_at + i];

        if (remote->is_link && remote->at < p->plain_link_count &&
            is_nats_server(shard_find(home, p->links[remote->at].cid)))
            return false;
    }
    return q != NULL && q->local_count + q->remote_count > 0;
}

bool delivery_publish_to_group(struct shard *home, struct account *account, struct bytes group,
                               const struct event *message)
{
    struct source from = {
        .account = account, .kind = SOURCE_INTAKE, .queues = group, .reroutes = 1};
    const struct plan *p;

    delivery_flush(home);
    p = plan_find(home, &from, message->subject);
    return p != NULL && may_pass_on(home, p, group) &&
           delivery_publish_at_once(home, &from, message, NULL) > 0;
}

struct member_search {
    struct account *account;
    struct bytes subject;
    struct bytes group;
    struct link *found;
};

static bool find_member_node(struct interest_entry *entry, void *arg)
{
    struct member_search *search = arg;
    const struct subscription *sub = subscription_of(entry);
    struct route *route = route_of(sub->peer);

    if (route != NULL && route_is_natter(route) && !route->link.is_gone && !route->info.ldm &&
        !route->info.stopping && bytes_equal(subscription_queue(sub), search->group) &&
        route_permissions_other_imports(route, search->account, search->subject))
        search->found = &route->link;
    return search->found == NULL;
}

struct link *account_find_member_node(struct shard *home, struct account *account,
                                      struct bytes subject, struct bytes group)
{
    struct member_search search = {.account = account, .subject = subject, .group = group};
    uint32_t visited = INTEREST_VISITS_MAX; /* in: the limit; out: the visits made */

    account_read(account);
    interest_match(&account->interest, subject, find_member_node, &search, &visited);
    account_read_end(account);
    step_count(home, visited);
    return search.found;
}

static bool stop_at_first(struct interest_entry *entry, void *arg)
{
    (void)entry;
    (void)arg;
    return false;
}

bool account_has_interest(struct shard *shard, struct account *account, struct bytes subject)
{
    uint32_t visited = INTEREST_VISITS_MAX; /* in: the limit; out: the visits made */
    bool has_none;

    account_read(account);
    has_none = interest_match(&account->interest, subject, stop_at_first, NULL, &visited);
    account_read_end(account);
    step_count(shard, visited);
    return !has_none;
}

bool account_imports_service(const struct account *account, struct bytes subject)
{
    return service_import_matches(account, subject);
}

bool client_send_ping(struct client *c)
{
    if (client_protocol_is_module(c->port_kind))
        return false;
    keepalive_ping(&c->peer);
    return true;
}

/* Lets the modules decide again whether to hide this member from other servers. A member that does not answer
 * (client/silent_member.h) is also counted as silent, so it leaves that count during the change. */
static bool review_member(struct interest_entry *entry, void *account)
{
    struct subscription *sub = subscription_of(entry);
    bool is_silent = subscription_has_sid(sub) && client_of(sub->peer)->is_silent;

    if (is_silent)
        account_count_silent(account, sub, false);
    account_note_member(account, sub, true);
    if (is_silent)
        account_count_silent(account, sub, true);
    return true;
}

void account_review_members(struct account *account)
{
    interest_each(&account->interest, review_member, account);
}

uint32_t client_user_hash(const struct client *c)
{
    struct bytes name = bytes_of_str(login_user_name(&c->login));

    return name.len == 0
               ? 0
               : bytes_hash(name) + 31 * bytes_hash(bytes_of_str(login_user_origin(&c->login)));
}

void note_send(struct shard *shard, unsigned to, struct note *note)
{
    struct message_trace *current = shard->trace;

    note->from = shard->index;
    if (note->trace == NULL)
        note->trace = current;
    shard->trace = note->trace;
    if (to == shard->index)
        modules[note->slot].module->on_note(shard, note);
    else
        shard_messages_send_note(shard, to, note);
    shard->trace = current;
}

enum status note_deliver(struct shard *shard, const struct note *note)
{
    struct client *c = shard_find_client(shard, note->cid);
    struct subscription *sub = c == NULL ? NULL : client_find_subscription(c, note->sid);
    const struct event *e = &note->message;
    struct outgoing message = {.subject = e->subject,
                               .reply = e->reply,
                               .headers = bytes_of(e->payload.data, e->header_len),
                               .payload = bytes_after(e->payload, e->header_len)};

    if (sub == NULL || c->account != note->account ||
        !bytes_equal(subscription_queue(sub), note->group) ||
        !subject_matches(subscription_pattern(sub), e->subject) ||
        !client_may_receive(sub, e->subject))
        return STATUS_DENIED;
    if (peer_is_ending(&c->peer))
        return STATUS_PEER_CLOSED;
    /* From now on the feature sees each message of this client, and so notices its responses. */
    c->peer.role = ROLE_WORKER;
    c->checks = CHECKS_NEEDED;
    if (c->peer.allows_responses)
        permission_cache_allow_response(c->permission_cache, e->reply, shard->now_ns);
    if (shard->trace != NULL) /* first, since its last message frees <sub> */
        tracing_note_subscriber(shard, sub, e->subject);
    return subscription_deliver(sub, &message) ? STATUS_OK : STATUS_PEER_CLOSED;
}
