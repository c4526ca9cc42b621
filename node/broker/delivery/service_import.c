#include "node/broker/delivery/service_import.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/text.h"
#include "lib/nats/headers.h"
#include "lib/nats/jetstream.h"
#include "lib/nats/request_info.h"
#include "lib/nats/subject.h"
#include "node/auth/authority.h"
#include "node/broker/api/history.h"
#include "node/broker/api/intake.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/service_reply.h"
#include "node/broker/delivery/storable.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/delivery/system_service.h"
#include "node/broker/delivery/tracing.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/config/permissions.h"

#include <stdlib.h>

/* Whether a request to <subject> goes to this service. Accounts import the JetStream API from the system account,
 * but nats-servers answer some of its requests in the client's own account. Those are not imported, since nobody
 * would answer them in the system account. */
static bool is_for_service(const struct import *import, struct bytes subject)
{
    return subject_matches(subject_transform_source(import->outward), subject) &&
           !(import->is_from_system && jetstream_answers_in_account(subject));
}

bool service_import_matches(const struct account *account, struct bytes subject)
{
    const struct imports *imports = atomic_load(&account->imports);
    struct subject_search s;

    if (imports == NULL)
        return false;
    for (imports_search(&s, imports, IMPORT_SERVICE, imports->of[IMPORT_SERVICE].count, subject);
         subject_search_next(&s);) {
        if (is_for_service(&imports->of[IMPORT_SERVICE].items[s.at], subject))
            return true;
    }
    return false;
}

/* Counts a message as lost in the account that it was to leave. Returns its receivers: 0. */
static uint32_t lose(struct shard *shard, enum loss reason, const struct source *from,
                     const struct event *e)
{
    delivery_note_unreached(shard, from, e->subject, reason);
    return 0;
}

/* --- the accounts that a message has left ----------------------------------------------------- */

struct bytes service_import_take_left_accounts(struct bytes *queues)
{
    const char *begin = queues->data;
    struct bytes rest = *queues;
    struct bytes word;

    while (bytes_take_word(&rest, &word) &&
           bytes_start_with(word, bytes_of_str(LEFT_ACCOUNT_PREFIX)) &&
           rest.data - begin <= LEFT_ACCOUNTS_MAX)
        *queues = rest;
    return bytes_of(begin, (size_t)(queues->data - begin));
}

/* Writes the accounts that the message has left, and the one that it leaves now, to <out>. Drops the latter if
 * there is no room. */
static struct bytes add_left_account(const struct source *from, char out[LEFT_ACCOUNTS_MAX])
{
    struct bytes name = account_name(from->account);
    char *at = out;

    if (from->left_accounts.len + sizeof LEFT_ACCOUNT_PREFIX + name.len > LEFT_ACCOUNTS_MAX)
        return from->left_accounts;
    if (from->left_accounts.len > 0)
        at = text_append(text_append(at, from->left_accounts), bytes_of_str(" "));
    at = text_append(text_append(at, bytes_of_str(LEFT_ACCOUNT_PREFIX)), name);
    return bytes_of(out, (size_t)(at - out));
}

struct account *service_import_first_account(const struct shard *shard, struct bytes left_accounts)
{
    struct bytes first;

    if (!bytes_take_word(&left_accounts, &first))
        return NULL;
    return accounts_find(&shard->broker->accounts,
                         bytes_after(first, sizeof LEFT_ACCOUNT_PREFIX - 1));
}

bool service_import_has_left(struct bytes left_accounts, const struct account *account)
{
    struct bytes word;

    while (bytes_take_word(&left_accounts, &word)) {
        if (bytes_equal_str(word, LEFT_ALL_ACCOUNTS) ||
            bytes_equal(bytes_after(word, sizeof LEFT_ACCOUNT_PREFIX - 1), account_name(account)))
            return true;
    }
    return false;
}

/* --- the header that describes the client ----------------------------------------------------- */

/* <is_shared>: the import has "share: true", so the service may learn who the client is, and not only its account. */
static void describe_client(const struct client *c, bool is_shared, struct request_info *info)
{
    info->account = c->account->name;
    if (!is_shared)
        return;
    info->user = c->login.user == NULL ? NULL : login_user_name(&c->login);
    info->labels = login_user_labels(&c->login);
    info->name = c->connect.name;
    info->lang = c->connect.lang;
    info->version = c->connect.version;
    info->kind = "Client";
    info->client_type = client_protocols[c->port_kind].name;
}

static void describe_leaf(const struct leaf *leaf, bool is_shared, struct request_info *info)
{
    info->account = leaf->link.account->name; /* it may have just closed */
    if (!is_shared)
        return;
    info->name = leaf->name;
    info->kind = "Leafnode";
}

/* Returns the JSON value, to be freed. NULL when out of memory, or if names are not valid UTF-8. */
static char *write_request_info(struct shard *shard, const struct source *from,
                                const struct account *to)
{
    struct peer *p = from->peer;
    struct request_info info = {0};

    if (p->type == PEER_CLIENT)
        describe_client(client_of(p), from->is_shared, &info);
    else
        describe_leaf(leaf_of(p), from->is_shared, &info);
    info.service = from->hops > 0 ? from->account->name : NULL;
    info.rtt_ns = p->rtt_ns;
    if (from->is_shared) {
        info.started_wall_ns = p->started_ns + shard->broker->wall_offset_ns;
        info.host = p->ip;
        info.id = p->cid;
    }
    if (from->is_shared ||
        to == &shard->broker->system) { /* JetStream places streams in this cluster */
        info.server = shard->broker->server_name;
        info.cluster = subject_mapping_cluster(shard).data;
    }
    return request_info_write(&info);
}

/* --- requests --------------------------------------------------------------------------------- */

/* The destination of a request. */
struct service_target {
    struct account *account;
    struct bytes subject; /* in that account */
    struct bytes reply;   /* in that account; empty: the client expects no response */
    bool allows_trace;
};

/* Writes the request as the exporting account sees it. *block refers to the block that contains
 * it. False if that fails. A request is never sent without the header that describes its client: nats-server would take
 * it for a request of the system account, which may do anything. A header of that name from the client is removed. */
static bool write_request(struct shard *shard, const struct source *from, const struct event *e,
                          const struct service_target *target, struct event *out,
                          struct block **block)
{
    bool is_known = from->peer != NULL && from->peer->type != PEER_ROUTE;
    char *info = is_known ? write_request_info(shard, from, target->account) : NULL;
    struct bytes headers = bytes_of(e->payload.data, e->header_len);
    struct headers_field added[] = {{REQUEST_INFO_HEADER, bytes_of_str(info == NULL ? "" : info)},
                                    {0}};
    struct headers_change change = {added, (const char *const[]){REQUEST_INFO_HEADER, NULL}};
    size_t size = target->subject.len + target->reply.len + headers_rewrite_room(headers, &change) +
                  e->payload.len - headers.len;

    *block = info == NULL ? NULL : block_take(&shard->blocks, size);
    if (*block != NULL) {
        char *at = (*block)->data;

        *out = (struct event){.kind = EVENT_PUBLISH, .has_headers = true};
        out->subject = bytes_of(at, target->subject.len);
        at = text_append(at, target->subject);
        out->reply = bytes_of(at, target->reply.len);
        at = text_append(at, target->reply);
        out->payload.data = at;
        at = headers_rewrite(headers, &change, at);
        out->header_len = (uint32_t)(at - out->payload.data);
        at = text_append(at, bytes_after(e->payload, e->header_len));
        out->payload.len = (size_t)(at - out->payload.data);
    }
    free(info);
    return *block != NULL;
}

/* Returns the flags that a message keeps in the exporting account. A store there may have refused the first attempt of
 * a duplicate, and recognizes the id by itself otherwise, so it gets the retry like a new message. */
static uint8_t flags_in_exporter(const struct shard *shard, const struct source *from,
                                 const struct service_target *target)
{
    if ((from->flags & MESSAGE_RETRY) != 0 && target->reply.len == 0 &&
        shard->delivery->decision->verdict.kind == VERDICT_DUPLICATE &&
        storable_has_rule(target->account, target->subject))
        return from->flags & MESSAGE_ANSWER;
    return from->flags & (MESSAGE_ANSWER | MESSAGE_RETRY);
}

/* Sends the request to the exporting account. If it comes from a hub, that hub has sent it to each node of this
 * cluster. So each node serves only its own clients and leaf connections, and the request keeps its origin, so that it
 * does not go back to the hub: see delivery_would_return(). */
static uint32_t send_request(struct shard *shard, const struct source *from, const struct event *e,
                             const struct service_target *target)
{
    char left_accounts[LEFT_ACCOUNTS_MAX];
    bool stays_here = (source_rule_of(from)->plain & TO_NODES) == 0;
    struct source there = {.peer = from->peer,
                           .account = target->account,
                           .kind = stays_here ? SOURCE_HUB_RENAMED : SOURCE_CLIENT,
                           .hops = (uint8_t)(from->hops + 1),
                           .flags = flags_in_exporter(shard, from, target),
                           .is_shared = from->is_shared,
                           .origin = stays_here ? from->origin : bytes_of("", 0),
                           .left_accounts = add_left_account(from, left_accounts)};
    struct trace_crossing crossing = {.subject = e->subject, .allows_trace = target->allows_trace};
    struct event request;
    struct block *block;
    uint32_t reached;

    if (!write_request(shard, from, e, target, &request, &block)) {
        log_ratelimited(LOG_WARN, "request.refused", "account=\"%s\" reason=\"%s\"",
                        from->account->name,
                        "out of memory, or the name of its user is not valid UTF-8");
        return lose(shard, LOSS_IMPORT_FAILED, from, e);
    }
    reached = tracing_publish_across(shard, &crossing, &there, &request, block);
    block_unref(block);
    return reached;
}

/* A request can wait this long in a work queue. If the exporter has had one, this time is added to the default time
 * limit for the response. */
#define INTAKE_WAIT_NS ((int64_t)(CLOCK_NS_PER_SEC * 60 * INTAKE_WAIT_MINUTES_MAX))

/* Sends a request to one service. Waits for a response only if somebody received the request. */
static uint32_t request_service(struct shard *shard, const struct source *from,
                                const struct event *e, const struct import *import,
                                const struct service_target *found)
{
    struct service_target target = *found;
    char reply[SERVICE_REPLY_SUBJECT_LEN];
    struct service_reply return_path = {.from = found->account,
                                        .to = from->account,
                                        .reply = e->reply,
                                        .kind = import->response,
                                        .threshold_ns = import->threshold_ns};
    uint32_t reached;

    if (found->account->has_had_intake && import->threshold_ns == IMPORT_THRESHOLD_NS)
        return_path.threshold_ns += INTAKE_WAIT_NS;
    target.allows_trace = import->allows_trace;
    if (e->reply.len > 0) {
        if (!service_reply_add(shard, &return_path, reply))
            return lose(shard, LOSS_OUT_OF_MEMORY, from, e);
        target.reply = bytes_of(reply, sizeof reply);
    }
    reached = send_request(shard, from, e, &target);
    if (reached == 0)
        service_reply_remove(shard, target.reply);
    return reached;
}

/* Applies the exporter's own subject mappings. Returns why they drop the message, or LOSS_NONE. */
static enum loss apply_exporter_mappings(struct shard *shard, struct event request,
                                         struct service_target *target,
                                         char text[TRANSFORM_RESULT_MAX])
{
    const struct mappings *mappings = atomic_load(&target->account->mappings);
    char out[TRANSFORM_RESULT_MAX];
    struct mapped mapped;

    if (mappings == NULL)
        return LOSS_NONE;
    request.subject = target->subject;
    mapped = subject_mapping_apply_once(shard, mappings, &request, out);
    if (mapped.outcome == MAPPING_CHANGED) {
        memcpy(text, mapped.subject.data, mapped.subject.len);
        target->subject = bytes_of(text, mapped.subject.len);
    }
    return subject_mapping_loss(&mapped);
}

/* Finds the exporting account and the subject's name there. Returns why the message cannot go
 * there, or LOSS_NONE. */
static enum loss find_service(struct shard *shard, const struct import *import,
                              const struct event *e, char text[TRANSFORM_RESULT_MAX],
                              struct service_target *target)
{
    target->account = accounts_find(&shard->broker->accounts, bytes_of_str(import->account));
    if (target->account == NULL ||
        subject_transform_apply(import->outward, e->subject, NULL, text, TRANSFORM_RESULT_MAX,
                                &target->subject) != TRANSFORM_DONE)
        return LOSS_IMPORT_FAILED;
    return apply_exporter_mappings(shard, *e, target, text);
}

/* Whether a JetStream request must be refused because it would run with the rights of the system account. That is so
 * if its subject is reserved for operators, or if this node sends no headers, so that nats-servers cannot see whose
 * request it is. */
static bool is_for_operators(const struct shard *shard, const struct service_target *target)
{
    return target->account == &shard->broker->system &&
           bytes_start_with(target->subject, bytes_of_str(JETSTREAM_API_PREFIX)) &&
           (shard->options->no_header_support || jetstream_is_for_operators(target->subject));
}

bool service_import_reserves_subject(const struct shard *shard, const struct account *account,
                                     struct bytes subject)
{
    return bytes_equal_str(subject, CATCH_UP_SUBJECT) ||
           (bytes_start_with(subject, bytes_of_str(JETSTREAM_RAFT_PREFIX)) &&
            account != &shard->broker->system);
}

/* Whether a chain of imports leads back to the client's own account, to a subject that it must
 * not publish to. */
static bool is_denied_to_client(const struct source *from, const struct service_target *target)
{
    const struct client *c = from->peer == NULL ? NULL : client_of(from->peer);
    const struct leaf *leaf = from->peer == NULL ? NULL : leaf_of(from->peer);

    if (leaf != NULL)
        return leaf->link.account == target->account &&
               permissions_deny_by_name(&leaf->rules.permissions, target->subject);
    return c != NULL && c->account == target->account && c->login.permissions != NULL &&
           permissions_deny_by_name(c->login.permissions, target->subject);
}

/* Forwards a request such as $SYS.REQ.ACCOUNT.PING.CONNZ to the system account, restricted to the requester's
 * account. All nodes may respond. */
static uint32_t request_about_account(struct shard *shard, const struct source *from,
                                      const struct event *e)
{
    static const struct import import = {.response = RESPONSE_STREAM,
                                         .threshold_ns = 10 * (int64_t)CLOCK_NS_PER_SEC};
    char text[SYSTEM_SERVICE_SUBJECT_MAX];
    struct service_target target = {
        .account = &shard->broker->system,
        .subject = system_service_account_subject(from->account, e->subject, text)};

    return request_service(shard, from, e, &import, &target);
}

static uint32_t request_system_service(struct shard *shard, const struct source *from,
                                       const struct event *e)
{
    enum system_service service = system_service_find(shard->broker, from->account, e->subject);

    if (service == SYSTEM_SERVICE_CLIENT)
        return system_service_answer(shard, from, e);
    return service == SYSTEM_SERVICE_ACCOUNT && from->hops == 0
               ? request_about_account(shard, from, e)
               : 0;
}

/* Nobody has received a JetStream request. Logs the reason once, because the client only sees "no responders". */
static void note_lack_of_jetstream(struct shard *shard, const struct source *from,
                                   struct bytes subject)
{
    if (!bytes_start_with(subject, bytes_of_str(JETSTREAM_API_PREFIX)) ||
        atomic_exchange(&shard->broker->lacks_jetstream, true))
        return;
    log_event(LOG_WARN, "jetstream.missing", "account=\"%s\" reason=\"%s\"", from->account->name,
              "no server that this node knows has JetStream, so there are no streams");
}

/* Sends a request to each service that matches. <walk> is the way on which it has come to this account. */
static uint32_t request_imported_services(struct shard *shard, const struct source *from,
                                          const struct event *e, struct import_walk *walk)
{
    const struct imports *imports = atomic_load(&from->account->imports);
    size_t count = import_walk_count(walk, imports, IMPORT_SERVICE);
    const struct client *c = from->peer == NULL ? NULL : client_of(from->peer);
    char text[TRANSFORM_RESULT_MAX];
    uint32_t reached = 0;
    struct subject_search s;

    if (imports != NULL && count < imports->of[IMPORT_SERVICE].count)
        lose(shard, LOSS_IMPORT_FAILED, from, e);
    for (imports_search(&s, imports, IMPORT_SERVICE, count, e->subject); subject_search_next(&s);) {
        const struct import *import = &imports->of[IMPORT_SERVICE].items[s.at];
        struct source asking = *from;
        struct service_target target = {0};
        uint32_t reached_there;
        enum loss loss;

        if (!is_for_service(import, e->subject))
            continue;
        if (subject_has_gateway(e->subject) &&
            subject_transform_source(import->outward).data[0] != e->subject.data[0])
            continue; /* the import begins with a wildcard */
        loss = find_service(shard, import, e, text, &target);
        if (loss == LOSS_NONE &&
            permissions_import_exposes_inbox(subject_transform_source(import->outward), e->subject))
            continue;
        if (loss == LOSS_NONE &&
            (!import_walk_is_admitted(walk, import) || is_for_operators(shard, &target) ||
             is_denied_to_client(from, &target) || authority_uses(target.subject) ||
             subject_is_revocation(target.subject) ||
             (c != nullptr && e->reply.len > 0 &&
              !storable_may_request(c, target.account, target.subject)) ||
             service_import_reserves_subject(shard, from->account, target.subject) ||
             (c != NULL && permissions_refuse_import(c->login.permissions,
                                                     subject_transform_source(import->inward),
                                                     target.subject, e->subject))))
            loss = LOSS_PUBLISH_DENIED;
        if (loss == LOSS_NONE && !import_walk_enter(walk, imports, import, target.subject))
            loss = LOSS_IMPORT_FAILED;
        if (loss != LOSS_NONE) {
            lose(shard, loss, from, e);
            continue;
        }
        if (from->hops == 0)
            asking.is_shared = import->shares;
        reached_there = request_service(shard, &asking, e, import, &target);
        import_walk_leave(walk);
        if (reached_there == 0 && import->is_from_system && !tracing_is_only(shard))
            note_lack_of_jetstream(shard, from, target.subject);
        reached += reached_there;
    }
    return reached;
}

static uint32_t forward_request(struct shard *shard, const struct source *from,
                                const struct event *e)
{
    struct import_walk *outer = shard->delivery->import_walk;
    struct import_walk walk;
    uint32_t reached;

    /* A lookup daemon's poll of an instance at this leaf node is not for the exporter to answer. */
    if (from->peer != NULL && from->peer->type == PEER_LEAF &&
        subject_matches(bytes_of_str(SERVER_INFO_LOOKUPD_INBOXES), e->reply))
        return 0;
    reached = from->peer != NULL && from->peer->type == PEER_LEAF
                  ? 0 /* the node's own services are only for its clients */
                  : request_system_service(shard, from, e);
    if (outer != NULL)
        return reached + request_imported_services(shard, from, e, outer);
    walk = import_walk_from(from->account->name);
    shard->delivery->import_walk = &walk;
    reached += request_imported_services(shard, from, e, &walk);
    shard->delivery->import_walk = NULL;
    return reached;
}

/* --- responses -------------------------------------------------------------------------------- */

/* Publishes a response in the account of its request. If the response has a reply subject
 * itself, that becomes a request in the other direction. Only a JetStream acknowledgement subject ($JS.ACK...) stays as
 * it is: clients read the message's number from it. */
static uint32_t publish_response(struct shard *shard, const struct source *from,
                                 const struct event *e, const struct service_reply *return_path)
{
    struct service_reply reply_path = {.from = return_path->to,
                                       .to = from->account,
                                       .reply = e->reply,
                                       .kind = return_path->kind,
                                       .threshold_ns = return_path->threshold_ns};
    struct source there = {.peer = from->peer,
                           .account = return_path->to,
                           .kind = SOURCE_RESPONSE,
                           .hops = (uint8_t)(from->hops + 1),
                           .stored_subject = from->stored_subject,
                           .origin = bytes_of("", 0),
                           .left_accounts = bytes_of_str(LEFT_ALL_ACCOUNTS),
                           .flags = (from->flags & MESSAGE_ANSWER) |
                                    storable_answer_flags(return_path->reply)};
    char reply[SERVICE_REPLY_SUBJECT_LEN];
    struct trace_crossing crossing = {.subject = e->subject};
    struct event response = *e;

    response.subject = return_path->reply;
    if (e->reply.len > 0 && !jetstream_is_ack(e->reply) && !tracing_is_only(shard)) {
        if (!service_reply_add(shard, &reply_path, reply))
            return lose(shard, LOSS_OUT_OF_MEMORY, from, e);
        response.reply = bytes_of(reply, sizeof reply);
        response.tail = bytes_of("", 0);
    }
    return tracing_publish_across(shard, &crossing, &there, &response, NULL);
}

/* Handles a message to a "_R_." subject: finds its pending request, and publishes the response. The request ends
 * with its first response, or with an empty one if the export allows several. */
static uint32_t forward_response(struct shard *shard, const struct source *from,
                                 const struct event *e)
{
    struct service_reply return_path;
    char *reply;
    uint32_t reached;

    /* Only the requester's shard knows that a response is late, so that is a loss of its receiver, and no refusal. */
    if (!service_reply_find(shard, from->account, e->subject, &return_path)) {
        lost_count(shard, &(struct lost){.reason = LOSS_LATE_RESPONSE,
                                         .count = service_reply_is_own(shard, e->subject),
                                         .account = from->account,
                                         .subject = e->subject,
                                         .peer = from->peer});
        return 0;
    }
    if (tracing_is_only(shard)) /* the request goes on waiting for its response */
        return publish_response(shard, from, e, &return_path);
    reply = bytes_dup(return_path.reply); /* the pending request may be freed during delivery */
    if (reply == NULL)
        return lose(shard, LOSS_OUT_OF_MEMORY, from, e);
    return_path.reply.data = reply;
    if (return_path.kind == RESPONSE_SINGLE || e->payload.len == 0)
        service_reply_remove(shard, e->subject);
    else
        service_reply_extend(shard, e->subject);
    reached = publish_response(shard, from, e, &return_path);
    if (reached == 0)
        service_reply_remove(shard, e->subject); /* the client is gone */
    free(reply);
    return reached;
}

uint32_t service_import_forward(struct shard *shard, const struct source *from,
                                const struct event *event)
{
    if (from->hops == IMPORT_HOPS_MAX)
        return lose(shard, LOSS_IMPORT_FAILED, from, event); /* imports may form a circle */
    if (bytes_start_with(event->subject, bytes_of_str(SERVICE_REPLY_PREFIX)))
        return forward_response(shard, from, event);
    return source_rule_of(from)->calls_services ? forward_request(shard, from, event) : 0;
}
