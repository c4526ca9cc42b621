#include "node/broker/session/client_session.h"

#include "lib/base/log.h"
#include "node/broker/client/client_auth.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/waiting.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/tracing.h"
#include "node/broker/login/end_user_limits.h"
#include "node/broker/login/login_rate_limit.h"
#include "node/broker/session/delayed_pongs.h"
#include "node/broker/session/history_order.h"
#include "node/broker/session/publish_acks.h"
#include "node/broker/session/publish_checks.h"
#include "node/broker/session/service_checks.h"
#include "node/broker/session/subscribe.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/protocol_log.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/traffic.h"

/* Proxies close a connection after 30 to 60 s of silence. */
#define HEARTBEAT_NS (20 * CLOCK_NS_PER_SEC)

/* --- PUB -------------------------------------------------------------------------------------- */

__attribute__((noinline)) struct verdict client_session_publish_singly(struct client *c,
                                                                       struct event *e,
                                                                       struct block *input_block,
                                                                       unsigned flags)
{
    struct checked checked;

    delivery_flush(c->peer.shard);
    checked = check_publish(c, e);
    if (!checked.passes)
        return checked.verdict;
    if (!check_publish_permission(c, e->subject))
        return verdict_of_loss(LOSS_PUBLISH_DENIED);
    return delivery_publish_singly(c, e, input_block, flags);
}

/* Checks a message, and prepares the batch for it. Most take the short way: no checks, and the current batch. If it
 * goes no further, sets *verdict and returns false. */
static inline __attribute__((always_inline)) bool
admit_message(struct client *c, const struct delivery *d, struct event *e,
              struct block *input_block, bool *is_new_subject, struct verdict *verdict)
{
    if (c->checks != CHECKS_SKIPPED || is_special_message(c, e)) {
        struct checked checked = check_ordinary_publish(c, e);

        if (!checked.passes) {
            *verdict = checked.verdict;
            return false;
        }
    }
    /* A message that continues the batch has the same permission and plan as the one before it. */
    *is_new_subject = !delivery_has_batch_for(d, e->subject);
    if (!*is_new_subject)
        return true;
    if (!check_publish_permission(c, e->subject))
        *verdict = verdict_of_loss(LOSS_PUBLISH_DENIED);
    else if (!delivery_begin(c, e, input_block))
        *verdict = verdict_of_loss(LOSS_OUT_OF_MEMORY);
    else
        return true;
    return false;
}

/* The part of client_session_publish() that a plain PUB or HPUB without an answer needs. False if the step may be
 * over, the client has to wait, or the message is refused or lost. */
static inline __attribute__((always_inline)) bool
on_publish(struct client *c, const struct delivery *d, struct event *e, struct block *input_block)
{
    struct verdict told;
    bool is_new_subject;

    c->peer.in_msgs++;
    c->peer.in_bytes += e->payload.len;
    return admit_message(c, d, e, input_block, &is_new_subject, &told) &&
           delivery_publish(c, e, input_block) && (!is_new_subject || !d->shard->step.is_over);
}

/* The caller ends the trace. */
__attribute__((noinline)) static struct verdict publish_traced(struct client *c, struct event *e,
                                                               unsigned flags)
{
    struct verdict verdict;

    delivery_flush(c->peer.shard);
    step_count_operation(c->peer.shard);
    if (!check_trace_destination(c, e))
        return verdict_of_loss(LOSS_PUBLISH_DENIED);
    if (!tracing_begin(&c->peer, c->account, e)) {
        client_send_ok(c);
        return (struct verdict){};
    }
    verdict = client_session_publish_singly(c, e, NULL, flags);
    tracing_note_verdict(c->peer.shard, verdict);
    return verdict;
}

/* Whether the client gets an answer for each message, and so needs its verdict before the next one. */
static inline bool is_answered_singly(const struct client *c, unsigned flags)
{
    if (!client_protocol_is_module(c->port_kind))
        return c->connect.verbose || c->connect.publish_acks;
    return client_protocols[c->port_kind].on_verdict == nullptr &&
           (flags & PUBLISH_UNANSWERED) == 0;
}

/* Publishes an admitted message, and sets the results. */
static inline void add_to_batch(struct client *c, const struct event *e, struct block *input_block,
                                unsigned flags, struct published *result)
{
    struct delivery *d = c->peer.shard->delivery;
    const struct plan *p = d->current.plan;
    uint32_t receivers = plan_receiver_count(p);

    d->results.reached = d->results.asked_shards = 0;
    if (p->is_decided_singly || (p->is_stored && is_answered_singly(c, flags))) {
        result->verdict = delivery_publish_singly(c, e, input_block, flags);
    } else {
        client_send_ok(c);
        delivery_publish(c, e, input_block);
    }
    /* It may have gone to another subject: see unrouted.h. */
    result->receivers =
        receivers > 0 ? receivers : d->results.reached + d->results.asked_shards > 0;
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

struct published client_session_publish(struct client *c, struct event *e,
                                        struct block *input_block, unsigned flags)
{
    struct peer *p = &c->peer;
    struct delivery *d = p->shard->delivery;
    struct bytes subject = e->subject; /* before mappings */
    size_t size = e->payload.len;
    bool is_traced = e->kind == EVENT_TRACED;
    struct published result = {.status = STATUS_OK};
    bool is_new_subject;

    /* The caller passes a delayed message again, so nothing may be counted or logged before this point. */
    if (p->has_delaying_limit && !peer_is_closing(p) && !login_rate_limit_allows(p, size))
        return (struct published){.status = STATUS_MORE};
    if ((flags & PUBLISH_LATER) != 0)
        return result;
    if (protocol_log_is_on())
        protocol_log_event(p, e);
    p->in_msgs++;
    p->in_bytes += size;
    d->results.had_no_subscribers = false;
    /* Traces and flags apply to a whole batch, so such a message needs a batch of its own. */
    if (is_traced)
        result.verdict = publish_traced(c, e, flags);
    else if ((flags & PUBLISH_RETAINED) != 0 || e->kind == EVENT_MALFORMED)
        result.verdict = client_session_publish_singly(c, e, input_block, flags);
    else if (admit_message(c, d, e, input_block, &is_new_subject, &result.verdict))
        add_to_batch(c, e, input_block, flags, &result);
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
    client_set_checks(c);
    if (c->connect.no_responders && !c->peer.headers)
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
        c->login.is_turned_away ? login_turned_away_status(&c->login) : read_connect(c, e->args);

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
    c->info_is_due |= !client_is_logged_in(c) && !c->connect.heartbeats;
    if (c->login_stage == LOGIN_AWAITED)
        client_set_login_stage(c, LOGIN_SENT);
    return st;
}

/* Handles anything but a message. Not inlined, to keep process_operations() small. */
__attribute__((noinline)) static enum status on_operation(struct client *c, const struct event *e)
{
    if (e->kind == EVENT_CONNECT)
        return on_connect(c, e);
    if (e->kind == EVENT_SUBSCRIBE)
        return subscribe_on_sub(c, e);
    if (e->kind == EVENT_UNSUBSCRIBE)
        return subscribe_on_unsub(c, e);
    if (e->kind == EVENT_PING) {
        c->peer.shard->confirms = true;
        c->has_refusal = false;
        delayed_pongs_answer(c);
    } else if (e->kind == EVENT_PONG) {
        keepalive_pong(&c->peer, c->peer.shard->now_ns);
        if (c->peer.role == ROLE_WORKER)
            MODULES_CALL_IN(intake, on_pong, c);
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

    while (!peer_is_closing(p) && !peer_is_waiting(p) && !c->login.is_admitted && in->len > 0) {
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
    if (!peer_is_closing(&c->peer) && !peer_is_waiting(&c->peer))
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
    if (c->waiting != NULL && !peer_is_closing(&c->peer)) {
        delivery_flush(c->peer.shard);
        client_refill(&c->peer, REFILL_SOME);
    }
    if (c->login_stage == LOGIN_SENT)
        client_note_login(c);
}

static inline bool needs_slow_path(const struct client *c)
{
    return c->peer.has_delaying_limit || c->connect.verbose || c->connect.publish_acks ||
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

    while (!peer_is_closing(p) && (st = parser_next(&p->limits, &in, &event)) != STATUS_MORE) {
        bool publishes = st == STATUS_OK && event.kind == EVENT_PUBLISH;

        /* The usual case skips the end of the loop, which matters only after a refusal or when the step is over. */
        if (publishes && is_plain) {
            if (traffic_is_sample(p) ? publish_sample(c, d, &event, input_block)
                                     : on_publish(c, d, &event, input_block))
                continue;
        } else if (publishes || (st == STATUS_OK && event_is_message(&event))) {
            /* A message that must wait stays in the input, and is parsed again when the client resumes. */
            if (!is_plain && history_order_applies(c) && !history_order_allows(c, &event))
                return left;
            if (!publish_acks_publish(c, &event, input_block) && !is_plain)
                return left;
        } else {
            if (st == STATUS_OK && protocol_log_is_on())
                protocol_log_event(p, &event);
            /* Earlier messages go first: a SUB must not receive them, and a PONG confirms them. */
            delivery_flush(p->shard);
            st = st == STATUS_OK ? on_operation(c, &event) : st;
            step_count_operation(p->shard);
        }
        left = in;
        if (st != STATUS_OK)
            reject_operation(p, st);
        /* The client has used up its time, so let the other connections of the shard run. */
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

    p->shard->confirms |= c->connect.verbose;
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
    MODULES_CALL_IN(events, peer_left, p);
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
                                   .has_slow_rule = waiting_has_rule(p),
                                   .may_block = client_is_logged_in(c)};
    }
    return (struct ping_rules){.interval_ns = (uint64_t)port.ping_interval_ns,
                               .has_slow_rule = waiting_has_rule(p),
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
    .writable = delayed_pongs_writable,
    .moved = delayed_pongs_moved,
    .resumed = publish_acks_resumed,
    .free = client_session_free,
};

struct client *client_session_begin(const struct peer_setup *setup)
{
    struct peer_setup of_client = *setup;
    struct client *c;
    enum status st, entered;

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
    entered = login_enter_node(&c->peer);
    if (entered != STATUS_OK || st == STATUS_ACCOUNT_FULL)
        client_session_turn_away(c, entered != STATUS_OK ? entered : st);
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
    c->login.is_blocked = why == STATUS_ADDRESS_BLOCKED;
    if (atomic_fetch_add(&shard->broker->turned_away, 1) >= CLIENTS_TURNED_AWAY_MAX)
        peer_close(&c->peer, why);
    atomic_fetch_sub(&shard->broker->connections, 1);
    /* The client may already have joined an account, as the user for clients without credentials. */
    if (c->login.is_admitted)
        account_leave(c->account);
}

void client_session_enter_address(struct client *c, uint64_t network)
{
    enum status st = login_enter_address(&c->peer, network);

    if (st != STATUS_OK)
        client_session_turn_away(c, st);
}
