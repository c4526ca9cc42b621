#include "node/broker/session/client_session.h"

#include "lib/base/log.h"
#include "lib/nats/micro.h"
#include "lib/nats/subject.h"
#include "lib/nats/trace_headers.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client_auth.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/permission_cache.h"
#include "node/broker/client/revocation.h"
#include "node/broker/client/stored.h"
#include "node/broker/client/waiting.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/no_responders.h"
#include "node/broker/delivery/service_import.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/delivery/tracing.h"
#include "node/broker/login/end_user_limits.h"
#include "node/broker/login/login_rate_limit.h"
#include "node/broker/session/delayed_pongs.h"
#include "node/broker/session/end_user.h"
#include "node/broker/session/history_order.h"
#include "node/broker/session/publish_acks.h"
#include "node/broker/session/reply_rule.h"
#include "node/broker/session/service_checks.h"
#include "node/broker/session/store_requests.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/protocol_log.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/traffic.h"
#include "node/config/permissions.h"

#include <assert.h>

/* Proxies close a connection after 30 to 60 s of silence. */
#define HEARTBEAT_NS (20 * CLOCK_NS_PER_SEC)

/* --- SUB and UNSUB ---------------------------------------------------------------------------- */

static void deny_subscription(struct client *c, const struct event *e, const char *more)
{
    struct denial denial = {
        .what = "Subscription to", .name = e->subject, .queue = e->queue, .more = more};

    end_user_advise_prefix(c, e->subject, &denial);
    client_deny(c, &denial);
}

enum status client_session_check_subscription(const struct client *c, struct bytes pattern,
                                              struct bytes queue, uint32_t count, bool is_own_inbox)
{
    const struct options *options = c->peer.shard->options;

    if (!is_own_inbox && permissions_reserve_inbox(c->login.permissions, pattern))
        return STATUS_DENIED;
    if (service_import_reserves_queue(queue) || !end_user_may_use(c->login.user, pattern) ||
        !end_user_may_use(c->login.user, queue) ||
        (c->login.permissions != NULL &&
         permissions_may_subscribe(c->login.permissions, pattern, queue) == SUBSCRIBE_DENIED))
        return STATUS_DENIED;
    if (options->max_sub_tokens > 0 &&
        (int64_t)subject_token_count(pattern) > options->max_sub_tokens)
        return STATUS_LINE_TOO_LONG;
    if (c->peer.is_end_user && subject_token_count(pattern) > END_USER_WILDCARD_TOKENS_MAX &&
        subject_has_wildcard(pattern))
        return STATUS_LINE_TOO_LONG;
    /* Even a full node allows one subscription, which the client needs for replies. */
    if (count > 0 && !login_has_memory_to_subscribe(&c->peer))
        return STATUS_TOO_MANY_SUBSCRIPTIONS;
    if (!login_is_at_subscription_limit(&c->peer, count))
        return STATUS_OK;
    end_user_report_backend_limit(c, count);
    return STATUS_TOO_MANY_SUBSCRIPTIONS;
}

static enum status on_subscribe(struct client *c, const struct event *e)
{
    const char *sid_error = end_user_check_sid(c->login.user, e->sid);
    struct subscription_request request = {.pattern = e->subject, .sid = e->sid, .queue = e->queue};
    enum status st;

    c->peer.active_ns = c->peer.shard->now_ns;
    if (store_requests_take_subscribe(c, e, &st))
        return st;
    if (c->login.permissions != NULL && c->login.permissions->is_strict &&
        bytes_equal_str(e->subject, USER_INBOX)) {
        client_send_ok(c);
        stored_send_notice(c, e->sid, bytes_of("", 0),
                           permissions_reply_prefix(c->login.permissions));
        return STATUS_OK;
    }
    if (sid_error != NULL || !end_user_may_use(c->login.user, e->subject)) {
        deny_subscription(c, e, sid_error != NULL ? sid_error : END_USER_NAME_ADVICE);
        return STATUS_OK;
    }
    st = client_session_check_subscription(c, e->subject, e->queue, client_subscription_count(c),
                                           false);
    if (st == STATUS_DENIED) {
        deny_subscription(c, e, NULL);
        return STATUS_OK;
    }
    if (client_find_subscription(c, e->sid) != NULL) {
        client_send_ok(c); /* the existing subscription is kept */
        return STATUS_OK;
    }
    if (st == STATUS_LINE_TOO_LONG) {
        client_deny(c, &(struct denial){.what = "Subscription to",
                                        .name = e->subject,
                                        .more = ", too many tokens"});
        return STATUS_OK;
    }
    if (st != STATUS_OK)
        return st;
    st = client_add_subscription(c, &request);
    c->has_subscribed = true;
    if (bytes_start_with(e->subject, bytes_of_str(MICRO_PING_PREFIX)))
        c->has_service = true;
    if (st == STATUS_OK)
        client_send_ok(c);
    return st;
}

static enum status on_unsubscribe(struct client *c, const struct event *e)
{
    struct subscription *sub = client_find_subscription(c, e->sid);
    uint64_t max = 0;

    c->peer.active_ns = c->peer.shard->now_ns;
    bytes_to_u64(e->args, UINT64_MAX, &max); /* stays 0 if <args> is not a number */
    if (sub != NULL && max == 0)
        service_checks_unsubscribed(c, sub);
    if (sub != NULL)
        client_limit_subscription(c, sub, max < UINT32_MAX ? (uint32_t)max : UINT32_MAX);
    else if (max == 0 && stored_knows(c))
        store_callbacks->end_reader(c, e->sid);
    client_send_ok(c);
    return STATUS_OK;
}

/* --- PUB -------------------------------------------------------------------------------------- */

/* Whether the client must not publish to <subject>. */
static bool is_reserved_for(const struct client *c, struct bytes subject)
{
    if (atomic_load(&c->account->leafnodes) > 0) /* see on_message() in leaf_session.c */
        subject = subject_without_gateway(subject);
    return subject_has_gateway(subject) || bytes_start_with(subject, bytes_of("$GR.", 4)) ||
           service_import_reserves_subject(c->peer.shard, c->account, subject);
}

static bool may_be_reserved(struct bytes subject)
{
    return subject.len > 0 && (subject.data[0] == '_' || subject.data[0] == '$');
}

static void deny_publish(struct client *c, const char *what, struct bytes name, const char *more)
{
    delivery_flush(c->peer.shard);
    lost_count_one(&c->peer, LOSS_PUBLISH_DENIED, c->account, name);
    tracing_note_denial(c, what, name);
    client_deny(c, &(struct denial){.what = what, .name = name, .more = more});
}

/* Answers a message that is not delivered, and counts its <loss>. A request gets "no responders". LOSS_NONE: a module
 * has taken the message. */
static void drop_publish(struct client *c, const struct event *e, enum loss loss)
{
    bool expects_reply = c->no_responders && e->reply.len > 0;

    if (c->verbose || expects_reply)
        delivery_flush(c->peer.shard);
    client_answer_publish(c, e->subject, loss);
    if (expects_reply)
        no_responders_send(c, e->reply);
    if (loss != LOSS_NONE)
        lost_count_one(&c->peer, loss, c->account, e->subject);
    c->peer.shard->last_loss = loss; /* client_session_publish() reports it */
}

/* Replaces the subject according to the account's mappings. False if they drop the message. */
static bool map_subject(struct client *c, const struct mappings *mappings, struct event *e)
{
    struct shard *shard = c->peer.shard;
    struct bytes original = e->subject;
    const struct mapped *mapped = subject_mapping_apply(shard, mappings, original);

    if (mapped == NULL) {
        delivery_flush(shard);
        lost_count_one(&c->peer, LOSS_OUT_OF_MEMORY, c->account, original);
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
        return false;
    }
    if (mapped->outcome == MAPPING_UNCHANGED)
        return true;
    if (protocol_log_is_on()) {
        protocol_log_mapping(&c->peer, original,
                             mapped->outcome == MAPPING_CHANGED ? mapped->subject
                                                                : bytes_of("", 0));
    }
    if (mapped->outcome == MAPPING_CHANGED) {
        e->subject = mapped->subject;
        if (shard->trace != NULL)
            tracing_note_mapping(shard, e->subject);
        if (shard->delivery->current.subject_len >
            0) /* the batch continues with the subjects as published */
            delivery_flush(shard);
        return true;
    }
    drop_publish(c, e, subject_mapping_loss(mapped));
    return false;
}

/* A message that is only a trace does not use up the permission to respond. */
static bool is_permitted(struct client *c, struct bytes subject)
{
    const struct shard *shard = c->peer.shard;

    return tracing_is_only(shard)
               ? permission_cache_would_allow(c->permission_cache, subject, shard->now_ns)
               : permission_cache_may_publish(c->permission_cache, subject, shard->now_ns);
}

/* Applies reply_rule.h to a message with a reply subject. False if the message must not be delivered. */
static bool check_reply(struct client *c, struct event *e)
{
    const struct permissions *p = c->login.permissions;
    const char *fault = NULL;

    if (!end_user_may_request(c, e->subject)) {
        deny_publish(c, "Publish to", e->subject, " with a reply; the subject has a presence rule");
        return false;
    }
    /* The Ruby client repeats the subject of a response as its reply. That must not permit further responses. */
    if (p != NULL && p->has_responses && bytes_equal(e->reply, e->subject) &&
        !permissions_may_publish(p, e->reply)) {
        e->reply = e->tail = bytes_of("", 0);
        return true;
    }
    if (!(may_be_reserved(e->reply) && reply_rule_is_reserved(e->reply)) &&
        (p == NULL || (fault = reply_rule_check(&c->peer, e->reply)) == NULL))
        return true;
    deny_publish(c, "Publish with Reply of", e->reply, fault);
    return false;
}

/* Applies end_user.h. False if the message must not be delivered. */
static bool check_token_user(struct client *c, struct event *e)
{
    const char *error = end_user_check_message(c, e);
    enum status st =
        error == NULL && c->login.user->names_sender ? end_user_add_sender(c, e) : STATUS_OK;

    if (error != NULL)
        deny_publish(c, "Publish to", e->subject, error);
    if (st != STATUS_OK) {
        delivery_flush(c->peer.shard);
        lost_count_one(&c->peer, st == STATUS_OUT_OF_MEMORY ? LOSS_OUT_OF_MEMORY : LOSS_TOO_LARGE,
                       c->account, e->subject);
        if (st == STATUS_OUT_OF_MEMORY ||
            !(client_protocols[c->port_kind].repeats_messages || c->is_in_acked_publish))
            peer_close(&c->peer, st);
    }
    return error == NULL && st == STATUS_OK;
}

/* See on_publish() in api/module.h. */
static bool is_taken_by_module(struct client *c, const struct event *e)
{
    struct shard *shard = c->peer.shard;

    shard->has_new_interest |= shard->index == SHARD_HOME; /* so its turn_end() runs soon */
    MODULES_WITH (entry, on_publish) {
        if (c->account->states[entry - modules] != NULL && entry->module->on_publish(c, e)) {
            drop_publish(c, e, LOSS_NONE);
            return true;
        }
    }
    return false;
}

/* Checks a publish against quotas, mappings, permissions and reserved subjects. False if it must not
 * be delivered; the client has been answered, and the loss is counted.
 *
 * Most clients skip this function: a new check needs its condition in client_set_checks(). */
static bool check_publish(struct client *c, struct event *e)
{
    const struct mappings *mappings = atomic_load(&c->account->mappings);
    const char *fault;

    if (c->account->has_had_intake && !tracing_is_only(c->peer.shard) && is_taken_by_module(c, e))
        return false;
    if (c->login.has_dropping_limit && !login_rate_limit_spend(&c->peer, e->payload.len)) {
        drop_publish(c, e, LOSS_RATE_LIMIT);
        return false;
    }
    if (c->login.user != NULL && c->login.user->kind == AUTH_JWT && !check_token_user(c, e))
        return false;
    if (c->pedantic && subject_check_publish(e->subject) != STATUS_OK) {
        delivery_flush(c->peer.shard);
        /* the client gets an error, but the message is delivered */
        peer_error(&c->peer, STATUS_BAD_PUBLISH_SUBJECT);
    }
    if (mappings != NULL && !subject_has_gateway(e->subject) &&
        !subject_is_revocation(e->subject) && !map_subject(c, mappings, e))
        return false;
    if (subject_is_revocation(e->subject) && (fault = revocation_find_fault(c, e)) != NULL) {
        deny_publish(c, "Publish to", e->subject, fault);
        return false;
    }
    if ((may_be_reserved(e->subject) && is_reserved_for(c, e->subject)) ||
        (c->has_ended && !login_may_still_publish(&c->peer, e->subject)) ||
        (c->permission_cache != NULL && !is_permitted(c, e->subject))) {
        end_user_report_denied_response(c, e->subject);
        deny_publish(c, "Publish to", e->subject, NULL);
        return false;
    }
    return e->reply.len == 0 || check_reply(c, e);
}

/* Checks the permission when a batch begins. The result also applies to the next messages to that subject. With
 * allow_responses it can change from message to message, so check_publish() has checked it instead. */
static bool may_publish(struct client *c, struct bytes subject)
{
    if (c->permission_cache == NULL || !permission_cache_is_steady(c->permission_cache) ||
        permission_cache_may_publish(c->permission_cache, subject, c->peer.shard->now_ns))
        return true;
    deny_publish(c, "Publish to", subject, NULL);
    return false;
}

__attribute__((noinline)) bool client_session_publish_singly(struct client *c, struct event *e,
                                                             struct block *input_block,
                                                             unsigned flags)
{
    delivery_flush(c->peer.shard);
    if (!check_publish(c, e) || !may_publish(c, e->subject))
        return false;
    delivery_publish_singly(c, e, input_block,
                            (flags & PUBLISH_RETAINED) != 0 ? MESSAGE_RETAINED : 0);
    return true;
}

/* Whether a message needs check_publish() whichever client has sent it. */
static inline bool is_special_message(const struct client *c, const struct event *e)
{
    return may_be_reserved(e->subject) ||
           (e->reply.len > 0 && (may_be_reserved(e->reply) || c->permission_cache != NULL));
}

/* Aborts if check_publish() would refuse or change a message that the fast path lets through. Such a check would do
 * nothing for ordinary clients, which for a permission is a bypass. */
__attribute__((cold, noinline)) static void audit_fast_path(struct client *c, const struct event *e)
{
    struct event checked = *e;
    bool is_accepted, is_unchanged;

    if (c->login.permissions != NULL && !permissions_may_publish(c->login.permissions, e->subject))
        return; /* the fast path refuses it too, in may_publish() */
    is_accepted = check_publish(c, &checked);
    is_unchanged = bytes_equal(checked.subject, e->subject) &&
                   bytes_equal(checked.reply, e->reply) && bytes_equal(checked.payload, e->payload);
    assert(is_accepted && is_unchanged && "add the condition of this check to client_set_checks()");
}

/* False if the message must not be delivered. Not inlined, to keep on_publish() small. */
__attribute__((noinline)) static bool take_slow_path(struct client *c, struct event *e)
{
    if (c->checks == CHECKS_AUDITED && !is_special_message(c, e)) {
        audit_fast_path(c, e);
        return true;
    }
    return !(e->subject.data[0] == '$' && store_requests_take_publish(c, *e)) &&
           check_publish(c, e);
}

/* Checks a message, and prepares the batch for it. Most take the short way: no checks, and the current batch. False if
 * it is refused or lost. */
static inline __attribute__((always_inline)) bool
admit_message(struct client *c, const struct delivery *d, struct event *e,
              struct block *input_block, bool *is_new_subject)
{
    if ((c->checks != CHECKS_SKIPPED || is_special_message(c, e)) && !take_slow_path(c, e))
        return false;
    *is_new_subject = !delivery_has_batch_for(d, e->subject);
    if (*is_new_subject && !may_publish(c, e->subject))
        return false;
    return !*is_new_subject || delivery_begin(c, e, input_block);
}

/* The part of client_session_publish() that a plain PUB or HPUB without an answer needs. False if the step may be
 * over, or the message is refused or lost. */
static inline __attribute__((always_inline)) bool
on_publish(struct client *c, const struct delivery *d, struct event *e, struct block *input_block)
{
    bool is_new_subject;

    c->peer.in_msgs++;
    c->peer.in_bytes += e->payload.len;
    return admit_message(c, d, e, input_block, &is_new_subject) &&
           delivery_publish(c, e, input_block) && (!is_new_subject || !d->shard->step.is_over);
}

/* Whether the client may publish to the destination of its trace. If not, the message is dropped, as nats-server
 * does. An end user with a token may not trace: it would learn the names and subscriptions of others. A leaf node or
 * hub would apply mappings to the event, so a destination also follows the rule for reply subjects. */
static bool may_trace(struct client *c, const struct event *e)
{
    const struct permissions *p = c->login.permissions;
    struct bytes dest = trace_headers_read(bytes_of(e->payload.data, e->header_len)).dest;

    if (subject_check_publish(dest) != STATUS_OK ||
        (!is_reserved_for(c, dest) &&
         (p == NULL || (!p->is_strict && permissions_may_publish(p, dest) &&
                        reply_rule_check(&c->peer, dest) == NULL))))
        return true;
    deny_publish(c, "Publish to", dest, NULL);
    return false;
}

/* False if it is refused. */
__attribute__((noinline)) static bool publish_traced(struct client *c, struct event *e,
                                                     unsigned flags)
{
    delivery_flush(c->peer.shard);
    step_count_operation(c->peer.shard);
    if (!may_trace(c, e))
        return false;
    if (!tracing_begin(&c->peer, c->account, e)) {
        client_send_ok(c);
        return true;
    }
    return client_session_publish_singly(c, e, NULL, flags);
}

/* Returns the receivers of an admitted message: see struct published. */
static inline uint32_t add_to_batch(struct client *c, struct delivery *d, const struct event *e,
                                    struct block *input_block)
{
    uint32_t receivers = plan_receiver_count(d->current.plan);

    d->results.reached = d->results.asked_shards = 0;
    if (delivery_may_refuse(d)) {
        delivery_publish_singly(c, e, input_block, 0);
    } else {
        client_send_ok(c);
        delivery_publish(c, e, input_block);
    }
    /* It may have gone to another subject: see unrouted.h. */
    return receivers > 0 ? receivers : d->results.reached + d->results.asked_shards > 0;
}

/* Counts a message that has just been delivered: see traffic.h. */
__attribute__((noinline)) static void count_sample(struct client *c, struct bytes subject,
                                                   size_t size)
{
    traffic_count(&c->peer,
                  &(struct traffic_sample){
                      .account = c->account,
                      .user = login_user_name(&c->login),
                      .subject = subject,
                      .size = size,
                      .has_no_subscribers = c->peer.shard->delivery->results.had_no_subscribers});
}

/* Calls on_publish() for a message that the traffic statistics count. */
__attribute__((noinline)) static bool publish_sample(struct client *c, struct delivery *d,
                                                     struct event *e, struct block *input_block)
{
    struct bytes subject = e->subject; /* before mappings */
    size_t size = e->payload.len;
    bool goes_on;

    d->results.had_no_subscribers = false;
    goes_on = on_publish(c, d, e, input_block);
    count_sample(c, subject, size);
    return goes_on;
}

/* Whether the client gets an answer for its message, but does not wait for work queues as HTTP does. */
static inline bool is_answered_at_once(const struct client *c)
{
    if (client_protocol_is_module(c->port_kind))
        return !client_protocols[c->port_kind].confirms_publishes;
    return c->verbose && !c->is_in_acked_publish;
}

struct published client_session_publish(struct client *c, struct event *e,
                                        struct block *input_block, unsigned flags)
{
    struct peer *p = &c->peer;
    struct delivery *d = p->shard->delivery;
    struct bytes subject = e->subject; /* before mappings */
    size_t size = e->payload.len;
    bool is_traced = e->kind == EVENT_TRACED;
    struct published result = {.status = STATUS_OK, .loss = LOSS_NONE};
    bool is_admitted, is_new_subject;

    if (p->has_delaying_limit && !p->is_closing && !login_rate_limit_allows(p, size))
        return (struct published){.status = STATUS_MORE, .loss = LOSS_NONE};
    if ((flags & PUBLISH_LATER) != 0)
        return result;
    if (protocol_log_is_on())
        protocol_log_event(p, e);
    p->in_msgs++;
    p->in_bytes += size;
    d->results.had_no_subscribers = false;
    d->results.refusal = LOSS_NONE;
    d->results.is_answered = is_answered_at_once(c);
    if (is_traced)
        is_admitted = publish_traced(c, e, flags);
    else if ((flags & PUBLISH_RETAINED) != 0)
        is_admitted = client_session_publish_singly(c, e, input_block, flags);
    else if ((is_admitted = admit_message(c, d, e, input_block, &is_new_subject)))
        result.receivers = add_to_batch(c, d, e, input_block);
    d->results.is_answered = false;
    if (is_admitted)
        result.loss = d->results.refusal;
    else
        result.loss = d->shard->last_loss;
    if (!is_admitted && result.loss == LOSS_OUT_OF_MEMORY)
        client_answer_publish(c, subject, result.loss);
    if (!(is_traced && tracing_is_only(d->shard)) && traffic_is_sample(p))
        count_sample(c, subject, size);
    if (is_traced)
        tracing_end(d->shard);
    return result;
}

/* --- the other operations --------------------------------------------------------------------- */

/* Applies the options in CONNECT, except the credentials. */
static enum status apply_connect_options(struct client *c)
{
    bool had_headers = c->peer.headers;

    if (c->connect.new_account || c->connect.account)
        return STATUS_NOT_AUTHORIZED; /* obsolete options */
    if (c->connect.protocol < 0 || c->connect.protocol > 1)
        return STATUS_BAD_PROTOCOL_VERSION;
    client_options_changed(&c->peer);
    c->peer.echo = c->connect.echo;
    c->verbose = c->connect.verbose;
    c->pedantic = c->connect.pedantic;
    client_set_checks(c);
    c->no_responders = c->connect.no_responders;
    if (c->no_responders && !c->peer.headers)
        return STATUS_NO_RESPONDERS_NEEDS_HEADERS;
    if (c->peer.headers != had_headers)
        client_regroup(&c->peer);
    return STATUS_OK;
}

/* Parses CONNECT. Traces on other shards read the name of a subscriber, so a repeated CONNECT needs the lock. */
static enum status read_connect(struct client *c, struct bytes json)
{
    bool is_shared = client_subscription_count(c) > 0;
    enum status st;

    if (is_shared)
        client_lock(c);
    st = connect_read(json, &c->connect);
    if (is_shared)
        client_unlock(c);
    return st;
}

static enum status on_connect(struct client *c, const struct event *e)
{
    enum status st =
        c->login.is_turned_away ? STATUS_TOO_MANY_CONNECTIONS : read_connect(c, e->args);

    /* Until a PING measures the round trip time, nats-server takes the time from the start to CONNECT. */
    if (c->peer.rtt_ns == 0 && c->peer.shard->now_ns > c->peer.started_ns)
        c->peer.rtt_ns = c->peer.shard->now_ns - c->peer.started_ns;
    c->peer.active_ns = c->peer.shard->now_ns;
    if (st == STATUS_OK)
        st = apply_connect_options(c);
    if (st == STATUS_OK)
        st = login_check(&c->peer);
    keepalive_begin_pings(&c->peer, c->peer.shard->now_ns);
    if (!c->login.has_task)
        connect_forget_secrets(&c->connect);
    c->info_is_due |= !c->is_logged_in && !c->connect.heartbeats;
    c->has_new_login = true;
    return st;
}

/* Handles anything but a message. Not inlined, to keep process_operations() small. */
__attribute__((noinline)) static enum status on_operation(struct client *c, const struct event *e)
{
    if (e->kind == EVENT_CONNECT)
        return on_connect(c, e);
    if (e->kind == EVENT_SUBSCRIBE)
        return on_subscribe(c, e);
    if (e->kind == EVENT_UNSUBSCRIBE)
        return on_unsubscribe(c, e);
    if (e->kind == EVENT_PING) {
        c->peer.shard->confirms = true;
        delayed_pongs_answer(c);
    } else if (e->kind == EVENT_PONG) {
        keepalive_pong(&c->peer, c->peer.shard->now_ns);
        if (c->peer.is_worker)
            MODULES_CALL(on_pong, c);
    }
    return STATUS_OK;
}

/* --- input and the other functions of a peer -------------------------------------------------- */

/* Until the client is authenticated, it may only send CONNECT. Any other operation is rejected
 * at its first byte. */
static void process_before_login(struct client *c, struct bytes *in)
{
    struct peer *p = &c->peer;
    struct event event = {.kind = EVENT_IGNORED};

    while (!p->is_closing && !peer_is_waiting(p) && !c->login.is_admitted && in->len > 0) {
        bool is_connect = in->data[0] == 'C' || in->data[0] == 'c';
        enum status st = is_connect ? parser_next(&p->limits, in, &event) : login_refuse(p);

        if (st == STATUS_MORE)
            return;
        if (st == STATUS_OK && protocol_log_is_on())
            protocol_log_event(p, &event);
        if (st == STATUS_OK)
            st = event.kind == EVENT_CONNECT ? on_connect(c, &event) : login_refuse(p);
        if (st != STATUS_OK)
            peer_refuse(p, st);
    }
}

/* Rejects an operation. If that closes the client, the client first gets the messages that other shards sent it. */
static void reject_operation(struct peer *p, enum status st)
{
    if (st == STATUS_PAYLOAD_TOO_LARGE)
        lost_count_one(p, LOSS_TOO_LARGE, client_of(p)->account, bytes_of("", 0));
    if (status_fate(st) != STAYS_OPEN && peer_may_read_on(st))
        peer_close_in_order(p, st);
    else
        peer_refuse(p, st);
}

/* Lets the client wait for its next turn, or for its limits as an end user. The random part gives each connection of
 * that user a chance to be the first. */
static void wait_for_turn(struct client *c)
{
    struct shard *shard = c->peer.shard;
    uint64_t wait_ns = end_user_wait_ns(&c->peer, shard->now_ns);

    if (wait_ns > 0)
        wait_ns -= random_below(&shard->random, (uint32_t)END_USER_WAIT_MIN_NS);
    else if (shard->step.sender == NULL)
        wait_ns = 1; /* a timer has resumed the client, and must not do so again in the same turn */
    peer_wait_until(&c->peer, WAIT_TURN, shard->now_ns + wait_ns);
}

void client_session_yield(struct client *c)
{
    delivery_flush(c->peer.shard);
    if (!c->peer.is_closing && !peer_is_waiting(&c->peer))
        wait_for_turn(c);
}

bool client_session_begin_input(struct client *c)
{
    struct peer *p = &c->peer;

    if (p->is_end_user && !peer_is_waiting(p) && end_user_wait_ns(p, p->shard->now_ns) > 0)
        wait_for_turn(c);
    return c->login.is_admitted && !peer_is_waiting(p);
}

void client_session_end_input(struct client *c)
{
    if (c->waiting != NULL && !c->peer.is_closing) {
        delivery_flush(c->peer.shard);
        client_refill(&c->peer, REFILL_SOME);
    }
    if (c->has_new_login)
        client_note_login(c);
}

static inline bool needs_slow_path(const struct client *c)
{
    return c->peer.has_delaying_limit || c->verbose || c->connect.publish_acks ||
           history_order_applies(c);
}

/* Processes all complete operations, and returns the rest of the input. The rest may begin with a message that waits
 * for a rate limit or for other shards.
 *
 * The function is inlined twice. The copy with <is_plain> is for clients that need neither the slow path
 * nor a protocol log, and omits these checks. It returns early if a CONNECT changes that. */
static inline __attribute__((always_inline)) struct bytes
process_operations(struct client *c, struct bytes in, struct block *input_block, bool is_plain)
{
    struct peer *p = &c->peer;
    struct delivery *d = p->shard->delivery;
    struct bytes left = in;
    struct event event;
    enum status st;

    while (!p->is_closing && (st = parser_next(&p->limits, &in, &event)) != STATUS_MORE) {
        bool publishes = st == STATUS_OK && event.kind == EVENT_PUBLISH;

        if (publishes && is_plain) {
            if (traffic_is_sample(p) ? publish_sample(c, d, &event, input_block)
                                     : on_publish(c, d, &event, input_block))
                continue;
        } else if (publishes || (st == STATUS_OK && event.kind == EVENT_TRACED)) {
            if (!is_plain && history_order_applies(c) && !history_order_allows(c, &event))
                return left;
            if (!publish_acks_publish(c, &event, input_block) && !is_plain)
                return left;
        } else {
            if (st == STATUS_OK && protocol_log_is_on())
                protocol_log_event(p, &event);
            delivery_flush(p->shard);
            st = st == STATUS_OK ? on_operation(c, &event) : st;
            step_count_operation(p->shard);
        }
        left = in;
        if (st != STATUS_OK)
            reject_operation(p, st);
        if (p->shard->step.is_over)
            client_session_yield(c);
        if (peer_is_waiting(p) || (is_plain && needs_slow_path(c)) || peer_is_ending(p))
            break;
    }
    return in;
}

/* Returns the rest of the input. */
static struct bytes process_input(struct client *c, struct bytes in, struct block *input_block)
{
    struct peer *p = &c->peer;

    if (!c->login.is_admitted)
        process_before_login(c, &in);
    if (!client_session_begin_input(c))
        return in;
    if (!needs_slow_path(c) && !protocol_log_is_on()) {
        in = process_operations(c, in, input_block, true);
        if (!needs_slow_path(c) || peer_is_waiting(p) || peer_is_ending(p))
            return in;
    }
    return process_operations(c, in, input_block, false);
}

static size_t client_session_input(struct peer *p, struct bytes in, struct block *input_block)
{
    struct client *c = client_of(p);
    size_t taken_len = in.len - process_input(c, in, input_block).len;

    p->shard->confirms |= c->verbose;
    if (c->awaits_ack)
        publish_acks_send(c);
    client_session_end_input(c);
    return taken_len;
}

static bool client_session_shed(struct peer *p)
{
    service_checks_closed(client_of(p));
    return client_shed(p);
}

static void client_session_free(struct peer *p)
{
    service_checks_closed(client_of(p));
    delayed_pongs_drop(client_of(p));
    MODULES_CALL(peer_left, p);
    client_free(p);
}

static void client_session_options_changed(struct peer *p)
{
    client_options_changed(p);
    client_auth_options_changed(client_of(p));
    if (client_rebuild_imports(client_of(p)) != STATUS_OK)
        peer_close(p, STATUS_OUT_OF_MEMORY);
}

static size_t client_session_need(const struct peer *p, struct bytes rest)
{
    return parser_need(&p->limits, rest);
}

static const char *client_session_name(const struct peer *p)
{
    const struct client *c = (const struct client *)p;

    return c->connect.name == NULL ? "" : c->connect.name;
}

static struct account *client_session_account(const struct peer *p)
{
    return ((const struct client *)p)->account;
}

static bool client_session_is_unauthenticated(const struct peer *p)
{
    return !((const struct client *)p)->login.is_admitted;
}

static size_t client_session_pending_max(const struct peer *p)
{
    return (size_t)p->shard->options->max_pending;
}

static bool client_session_has_interest(const struct peer *p)
{
    return client_subscription_count((const struct client *)p) > 0;
}

static struct ping_rules client_session_ping_rules(const struct peer *p)
{
    const struct options *options = p->shard->options;
    const struct client *c = (const struct client *)p;
    struct port_options port = client_protocol_options(c->port_kind, options);

    /* A proxy in front of a slow link reads in rare bursts. So only heartbeats tell whether the browser is alive. */
    if (c->connect.heartbeats) {
        return (struct ping_rules){.interval_ns = HEARTBEAT_NS,
                                   .unanswered_max = 1,
                                   .needs_answer = true,
                                   .may_block = c->is_logged_in};
    }
    return (struct ping_rules){.interval_ns = (uint64_t)port.ping_interval_ns,
                               .is_left_to_tcp = client_protocol_is_module(c->port_kind),
                               .unanswered_max = options->ping_max};
}

const struct peer_kind client_kind = {
    .type = PEER_CLIENT,
    .name = "client",
    .name_of = client_session_name,
    .account_of = client_session_account,
    .is_unauthenticated = client_session_is_unauthenticated,
    .pending_max = client_session_pending_max,
    .has_interest = client_session_has_interest,
    .regroup = client_regroup,
    .refill = client_refill,
    .backlog = client_backlog,
    .set_silent = silent_member_set,
    .expired = client_expired,
    .shed = client_session_shed,
    .check = client_check,
    .login = &client_login_rules,
    .input = client_session_input,
    .need = client_session_need,
    .options_changed = client_session_options_changed,
    .info_changed = client_update_info,
    .ping_rules = client_session_ping_rules,
    .moved = delayed_pongs_moved,
    .resumed = publish_acks_resumed,
    .free = client_session_free,
};

struct client *client_session_begin(const struct peer_setup *setup)
{
    struct peer_setup of_client = *setup;
    struct client *c;
    enum status st;

    if (setup->kind == NULL)
        of_client.kind = &client_kind;
    c = client_new(&of_client);
    if (c == NULL)
        return NULL;
    keepalive_start(&c->peer, setup->now_ns);
    st = client_auth_begin(c);
    if (st == STATUS_OUT_OF_MEMORY) {
        client_free(&c->peer);
        return NULL;
    }
    if (!client_protocol_is_module(c->port_kind))
        client_send_info(c, false);
    log_event(LOG_DEBUG, "client.connected", "cid=%llu ip=%s port=%u shard=%u",
              (unsigned long long)setup->cid, setup->ip, setup->port, setup->shard->index);
    if (!login_enter_node(&c->peer))
        st = STATUS_TOO_MANY_CONNECTIONS;
    if (st == STATUS_TOO_MANY_CONNECTIONS || st == STATUS_ACCOUNT_FULL)
        client_session_turn_away(c, st);
    else if (st != STATUS_OK)
        peer_close(&c->peer, st);
    return c;
}

void client_session_turn_away(struct client *c, enum status why)
{
    struct shard *shard = c->peer.shard;

    if (c->login.is_turned_away)
        return;
    if (c->port_kind == PORT_WEBSOCKET ? !client_protocol_serves_http(shard->options)
                                       : !client_protocols[c->port_kind].logs_in_first) {
        peer_close(&c->peer, why);
        return;
    }
    c->login.is_turned_away = true;
    if (atomic_fetch_add(&shard->broker->turned_away, 1) >= CLIENTS_TURNED_AWAY_MAX)
        peer_close(&c->peer, why);
    atomic_fetch_sub(&shard->broker->connections, 1);
    /* The client may already have joined an account, as the user for clients without credentials. */
    if (c->login.is_admitted)
        account_leave(c->account);
}
