#include "node/broker/session/route_session.h"

#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/nats/connect.h"
#include "lib/nats/route_parser.h"
#include "lib/nats/subject.h"
#include "node/broker/account/subscription.h"
#include "node/broker/cluster/gossip.h"
#include "node/broker/cluster/membership.h"
#include "node/broker/cluster/route.h"
#include "node/broker/cluster/route_permissions.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/queue_reroute.h"
#include "node/broker/delivery/service_import.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/trace.h"
#include "node/broker/system_account/account_connections.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

typedef enum status route_handler(struct route *route, const struct route_event *e,
                                  struct block *holder);

/* Limits are small until the other side is authenticated, because incomplete operations are kept
 * in memory. */
static struct parser_limits parser_limits_for(const struct route *route)
{
    uint32_t payload_max = (uint32_t)route->peer.shard->options->max_payload;
    bool is_trusted = route->is_dialled || route->has_connected;

    if (!route->is_registered)
        payload_max = ROUTE_UNAUTHENTICATED_BYTES_MAX;
    else
        payload_max = (payload_max < ROUTE_PAYLOAD_MAX ? ROUTE_PAYLOAD_MAX : payload_max) +
                      ROUTE_PAYLOAD_GROWTH_MAX;
    return (struct parser_limits){.control_line_max =
                                      is_trusted ? ROUTE_LINE_MAX : ROUTE_UNAUTHENTICATED_BYTES_MAX,
                                  .payload_max = payload_max,
                                  .headers_allowed = true};
}

/* --- the handshake ---------------------------------------------------------------------------- */

static enum status on_route_connect(struct route *route, const struct route_event *e,
                                    struct block *holder)
{
    struct connect_options connect;
    enum status st;

    (void)holder;
    if (route->is_dialled || route->has_connected)
        return STATUS_PROTOCOL_ORDER;
    connect_init(&connect);
    st = connect_read(e->message.args, &connect);
    if (st == STATUS_OK)
        st = membership_check_connect(route->cluster, route, &connect);
    connect_fini(&connect);
    route->has_connected = st == STATUS_OK;
    route->peer.limits = parser_limits_for(route);
    return st;
}

static enum status on_route_info(struct route *route, const struct route_event *e,
                                 struct block *holder)
{
    struct server_info info;
    enum status st;

    (void)holder;
    if (!route->is_dialled && !route->has_connected)
        return STATUS_PROTOCOL_ORDER;
    st = server_info_read(e->message.args, &info);
    if (st != STATUS_OK)
        return st;
    if (route->is_registered) {
        membership_info_received(route->cluster, route, &info);
        server_info_fini(&info);
        if (route->info.ldm)
            account_connections_forget(route);
        return STATUS_OK;
    }
    server_info_fini(&route->info);
    route->info = info;
    st = membership_register(route->cluster, route);
    route->peer.limits = parser_limits_for(route);
    return st;
}

/* --- interest and messages -------------------------------------------------------------------- */

/* Whether a lookup daemon asks a micro-service for its statistics, or subscribes to the answers. */
static bool is_about_services(const struct route *route, const struct route_event *e)
{
    struct bytes subject = e->message.subject;

    if (e->kind == ROUTE_MESSAGE)
        return bytes_skip(&subject, "$SRV.STATS.");
    return bytes_skip(&subject, "_INBOX.") && bytes_skip(&subject, route->info.server_id) &&
           bytes_skip(&subject, ".") && !subject_has_wildcard(subject) && e->message.queue.len == 0;
}

/* A lookup daemon may use the system account, and ask micro-services in the others. */
static bool may_use_account(const struct route *route, const struct account *account,
                            const struct route_event *e)
{
    return !route->is_lookupd || account == &route->peer.shard->broker->system ||
           is_about_services(route, e);
}

/* Finds the account of a line. NULL: ignore the line. */
static struct account *find_account(struct route *route, const struct route_event *e)
{
    struct account *account = route_account(route, e->account);

    return account != NULL && may_use_account(route, account, e) ? account : NULL;
}

/* Finds the account of an RS+ or RS-, and creates it for an RS+. *out is NULL if the line is to
 * be ignored. False when out of memory. */
static bool find_interest_account(struct route *route, const struct route_event *e,
                                  struct account **out)
{
    *out = find_account(route, e);
    if (*out != NULL || e->kind != ROUTE_INTEREST || route->is_lookupd)
        return true;
    return route_ensure_account(route, e->account, out);
}

static enum status update_interest(struct route *route, const struct route_event *e,
                                   uint32_t weight)
{
    struct account *account;
    struct interest_change interest_change = {
        .pattern = e->message.subject, .queue = e->message.queue, .weight = weight};

    if (route_knows_origins(route))
        interest_change.origin = e->origin;
    if (!route->is_registered)
        return STATUS_PROTOCOL_ORDER;
    route->peer.shard->delivery->work_ns += WORK_NS_AN_INTEREST_CHANGE;
    if (!route->is_accepted)
        membership_accepted(route);
    if (route->is_duplicate)
        membership_close_duplicates(route->cluster, route);
    if (!find_interest_account(route, e, &account))
        return STATUS_OUT_OF_MEMORY;
    if (account == NULL)
        return STATUS_OK;
    if (!route_set_interest(route, account, &interest_change))
        return STATUS_OUT_OF_MEMORY;
    delivery_charge_collisions(route->peer.shard, account);
    if (account == &route->peer.shard->broker->system)
        route->peer.shard->has_system_changes = true;
    if (weight == 0 && route_has_room_again(route))
        gossip_request_interest(route->cluster, route);
    return STATUS_OK;
}

static enum status on_route_interest(struct route *route, const struct route_event *e,
                                     struct block *holder)
{
    (void)holder;
    return update_interest(route, e, e->weight > 0 ? e->weight : 1);
}

static enum status on_route_no_interest(struct route *route, const struct route_event *e,
                                        struct block *holder)
{
    struct route_event event = *e;

    (void)holder;
    if (e->origin.len > 0 && !route_knows_origins(route))
        route_event_shift(&event);
    return update_interest(route, &event, 0);
}

/* Lookup daemons have no connections to each other: see lookupd/registry/members/daemons.h. One that is behind gets
 * nothing. */
static void pass_to_other_lookupds(const struct route *from, const struct route_event *e)
{
    struct bytes payload = e->message.payload;
    char line[ACCOUNT_NAME_MAX + 64];
    int len = snprintf(line, sizeof line, "RMSG %.*s " SERVER_INFO_LOOKUPD_SUBJECT " %zu\r\n",
                       BYTES_ARG(e->account), payload.len);

    if (payload.len > SERVER_INFO_LOOKUPD_PAYLOAD_MAX || (size_t)len >= sizeof line)
        return;
    for (struct route *r = from->cluster->routes; r != NULL; r = r->next) {
        if (r == from || !r->is_lookupd || !r->is_registered ||
            r->peer.outbox.pending > SERVER_INFO_LOOKUPD_PAYLOAD_MAX)
            continue;
        peer_send(&r->peer, bytes_of(line, (size_t)len));
        peer_send(&r->peer, payload);
        peer_send(&r->peer, bytes_of_str("\r\n"));
    }
}

static enum status on_route_message(struct route *route, const struct route_event *e,
                                    struct block *holder)
{
    struct account *account = find_account(route, e);
    enum delivery_scope scope = DELIVER_ROUTED;

    route->peer.in_msgs++;
    route->peer.in_bytes += e->message.payload.len;
    if (!route->is_registered)
        return STATUS_PROTOCOL_ORDER;
    if (route->is_duplicate)
        membership_close_duplicates(route->cluster, route);
    if (account == NULL)
        return STATUS_OK;
    if (route->is_lookupd && bytes_equal_str(e->message.subject, SERVER_INFO_LOOKUPD_SUBJECT)) {
        pass_to_other_lookupds(route, e);
        return STATUS_OK;
    }
    if (route->is_restricted &&
        !route_permissions_import(route->peer.shard, account, e->message.subject)) {
        if (e->queues.len == 0) {
            delivery_refuse_routed(&route->peer, account, LOSS_ROUTE_DENIED, &e->message);
            return STATUS_OK;
        }
        scope = DELIVER_REROUTED; /* members on other nodes may receive it */
    }
    delivery_publish_routed(&route->peer, account, scope, e, holder);
    return STATUS_OK;
}

/* --- the other operations --------------------------------------------------------------------- */

static enum status on_route_ping(struct route *route, const struct route_event *e,
                                 struct block *holder)
{
    (void)e;
    (void)holder;
    /* cluster_flush() of another natter node relies on the order. nats-servers close a route that answers late. */
    if (route_is_natter(route))
        route_queue_ping(&route->queue, &route->peer);
    else
        peer_send(&route->peer, bytes_of_str("PONG\r\n"));
    return STATUS_OK;
}

static enum status on_route_pong(struct route *route, const struct route_event *e,
                                 struct block *holder)
{
    (void)e;
    (void)holder;
    keepalive_pong(&route->peer, route->peer.shard->now_ns);
    last_value_sync_pong(route);
    return STATUS_OK;
}

/* Whether the text of an -ERR, which is in quotes, begins like this. */
static bool is_refusal(struct bytes text, const char *beginning)
{
    bytes_skip(&text, "'");
    return bytes_start_with(text, bytes_of_str(beginning));
}

static enum status on_route_error(struct route *route, const struct route_event *e,
                                  struct block *holder)
{
    (void)holder;
    if (is_refusal(e->message.args, SERVER_INFO_ACCOUNT_ROUTE_REFUSAL))
        return STATUS_DUPLICATE_ROUTE; /* every newer nats-server tries this once: nothing is wrong */
    log_ratelimited(LOG_WARN, "route.error", "peer=\"%s\" ip=%s port=%u text=\"%.*s\"",
                    route_name(route), route->peer.ip, route->peer.port,
                    BYTES_ARG(e->message.args));
    if (route->is_dialled && is_refusal(e->message.args, status_text(STATUS_NOT_AUTHORIZED)))
        membership_login_refused(route);
    /* It may concern a single subscription. Otherwise the other side closes the route itself. */
    return route->is_registered ? STATUS_OK : STATUS_PEER_ERROR;
}

/* The account is throttled on the other node. Its clients here wait as long, instead of sending messages that would be
 * dropped there. */
static enum status on_route_throttle(struct route *route, const struct route_event *e,
                                     struct block *holder)
{
    struct account *account = find_account(route, e);

    (void)holder;
    if (!route->is_registered)
        return STATUS_PROTOCOL_ORDER;
    if (account != NULL && account != &route->peer.shard->broker->system)
        work_budget_throttle_elsewhere(&account->work_budget, route->peer.shard->now_ns,
                                       e->throttle_ms);
    return STATUS_OK;
}

static enum status on_route_values(struct route *route, const struct route_event *e,
                                   struct block *holder)
{
    struct delivery *d = route->peer.shard->delivery;

    (void)holder;
    if (!route->is_registered)
        return STATUS_PROTOCOL_ORDER;
    if (e->kind == ROUTE_VALUE_SYNC) {
        d->work_ns += WORK_NS_AN_OPERATION;
        return last_value_sync_line(route, e);
    }
    d->work_ns += WORK_NS_A_LAST_VALUE + e->message.payload.len / WORK_PAYLOAD_BYTES_A_NS;
    return last_value_sync_value(route, e);
}

static enum status on_route_ignored(struct route *route, const struct route_event *e,
                                    struct block *holder)
{
    (void)route;
    (void)e;
    (void)holder;
    return STATUS_OK;
}

static route_handler *const route_handlers[] = {
    [ROUTE_CONNECT] = on_route_connect,   [ROUTE_INFO] = on_route_info,
    [ROUTE_MESSAGE] = on_route_message,   [ROUTE_INTEREST] = on_route_interest,
    [ROUTE_PING] = on_route_ping,         [ROUTE_NO_INTEREST] = on_route_no_interest,
    [ROUTE_PONG] = on_route_pong,         [ROUTE_ERROR] = on_route_error,
    [ROUTE_THROTTLE] = on_route_throttle, [ROUTE_IGNORED] = on_route_ignored,
    [ROUTE_VALUE] = on_route_values,      [ROUTE_VALUE_SYNC] = on_route_values,
};

/* --- input and the other functions of a peer -------------------------------------------------- */

/* Lines on a route may be longer than those of clients, because they list many names. But no
 * single name may be longer: the broker stores their lengths in 16 bits. */
static bool has_long_word(const struct route_event *e)
{
    const struct event *m = &e->message;

    return m->subject.len > CONTROL_LINE_BYTES_MAX || m->reply.len > CONTROL_LINE_BYTES_MAX ||
           m->queue.len > CONTROL_LINE_BYTES_MAX;
}

/* An HTTP server answers CONNECT with "HTTP/1.1 400 Bad Request". */
static bool is_http_answer(const struct route *route, struct bytes in)
{
    return route->is_dialled && !route->is_registered && in.len >= 5 &&
           memcmp(in.data, "HTTP/", 5) == 0;
}

/* Ignores a message or a line of interest that exceeds the limits: it must not cost other accounts the route. */
static enum status ignore_oversized(struct route *route, enum status why, struct bytes *in)
{
    if (!route->is_registered || !route_begin_skipping(route, *in))
        return why;
    route_count_oversized(route, why, route->skipped.has_payload, NULL);
    return route_skip(route, in) ? STATUS_OK : why;
}

static enum status handle_event(struct route *route, const struct route_event *event,
                                struct block *holder)
{
    if (event->kind != ROUTE_MESSAGE)
        delivery_flush(route->peer.shard);
    if (event->kind == ROUTE_INTEREST || event->kind == ROUTE_NO_INTEREST)
        route->peer.active_ns = route->peer.shard->now_ns;
    if (!has_long_word(event))
        return route_handlers[event->kind](route, event, holder);
    if (!route->is_registered)
        return STATUS_LINE_TOO_LONG;
    route_count_oversized(route, STATUS_LINE_TOO_LONG, event->kind == ROUTE_MESSAGE,
                          event->kind == ROUTE_MESSAGE ? find_account(route, event) : NULL);
    return STATUS_OK;
}

static size_t route_session_input(struct peer *p, struct bytes in, struct block *holder)
{
    struct route *route = route_of(p);
    size_t given_len = in.len;
    bool traces = trace_is_on();
    struct route_event event = {.kind = ROUTE_IGNORED};
    enum status st;

    if (route_is_skipping(route) && !route_skip(route, &in))
        peer_refuse(p, STATUS_BAD_ARGUMENTS);
    while (!p->is_closing && (st = route_parser_next(&p->limits, &in, &event)) != STATUS_MORE) {
        if (st == STATUS_UNKNOWN_OPERATION && is_http_answer(route, in))
            st = STATUS_HTTP_PORT;
        if (st == STATUS_OK && traces)
            trace_route_event(p, &event);
        if (st == STATUS_OK)
            st = handle_event(route, &event, holder);
        else if (st == STATUS_PAYLOAD_TOO_LARGE || st == STATUS_LINE_TOO_LONG)
            st = ignore_oversized(route, st, &in);
        if (st != STATUS_OK) {
            delivery_flush(p->shard);
            peer_refuse(p, st);
        } else if (event.kind != ROUTE_MESSAGE && delivery_is_over_budget(p->shard->delivery)) {
            peer_suspend_until(p, p->shard->now_ns); /* others have their turn: see work_budget.h */
            break;
        }
    }
    return given_len - in.len;
}

static size_t route_session_need(const struct peer *p, struct bytes rest)
{
    return route_parser_need(&p->limits, rest);
}

static void route_session_options_changed(struct peer *p)
{
    route_of(p)->is_restricted = route_permissions_restrict(p->shard);
    p->limits = parser_limits_for(route_of(p));
}

static const char *route_session_name(const struct peer *p)
{
    return route_name((const struct route *)p);
}

/* We have dialled the other side ourselves, so we trust the address. */
static bool route_session_is_unauthenticated(const struct peer *p)
{
    const struct route *route = (const struct route *)p;

    return !route->is_dialled && !route->is_registered;
}

static size_t route_session_pending_max(const struct peer *p)
{
    if (route_session_is_unauthenticated(p))
        return 2 * (size_t)ROUTE_GREETING_MAX;
    return (size_t)p->shard->options->cluster_max_pending + ROUTE_PROTOCOL_PENDING_MAX +
           ((const struct route *)p)->interest_bytes;
}

/* Routes never change their shard. */
static void route_session_regroup(struct peer *p)
{
    (void)p;
    assert(false);
}

static void route_session_refill(struct peer *p, enum refill how)
{
    struct route *route = route_of(p);
    size_t messages = p->outbox.pending + route->queue.pending;

    if (how == REFILL_SOME)
        last_value_sync_written(route);
    route_queue_refill(&route->queue, p, how);
    if (how == REFILL_ALL && p->outbox.pending > messages)
        route->interest_bytes = p->outbox.pending - messages;
    route_queue_answer_pings(&route->queue, p); /* this may need the additional room */
}

static bool route_session_has_waiting(const struct peer *p)
{
    return ((const struct route *)p)->queue.pending > 0;
}

static void route_session_closed(struct peer *p)
{
    struct route *route = route_of(p);

    account_connections_forget(route);
    route_remove_interest(route);
    membership_route_closed(route->cluster, route);
}

static void route_session_free(struct peer *p)
{
    struct route *route = route_of(p);
    struct shard_stats traffic;

    peer_close(p, STATUS_SHUTDOWN); /* no effect if it is already closing */
    traffic = peer_traffic(p);
    usage_sum(&route->cluster->past, &traffic);
    LIST_REMOVE(route);
    route->cluster->route_count--;
    last_value_sync_route_fini(route);
    server_info_fini(&route->info);
    free(route->interest);
    free(route->connections);
    peer_fini(p);
    free(route);
}

static void check_interest(const struct route *route, const struct table *wants)
{
    const struct table *system = route_interest(route, &route->peer.shard->broker->system);
    const struct subscription *sub;

    table_check(wants);
    for (uint32_t at = 0; (sub = table_next(wants, &at)) != NULL;) {
        assert(sub->peer == &route->peer && sub->weight > 0);
        assert(!route->is_lookupd || wants == system ||
               bytes_start_with(subscription_pattern(sub), bytes_of_str("_INBOX.")));
    }
    assert(table_count(wants) == 0 || (route->is_registered && !route->peer.is_closing));
}

static void route_session_check(const struct peer *p)
{
    const struct route *route = (const struct route *)p;

    const struct broker *broker = p->shard->broker;
    uint32_t of_system = table_count(route_interest(route, &broker->system));

    for (uint32_t i = 0; i < route->interest_cap; i++)
        check_interest(route, &route->interest[i]);
    assert(route->interest_cap <= atomic_load(&broker->accounts.count));
    assert(of_system <= ROUTE_SYSTEM_INTEREST_MAX);
    route_queue_check(&route->queue);
    assert(p->shard == route->cluster->home);
}

static bool route_session_has_interest(const struct peer *p)
{
    return ((const struct route *)p)->is_registered;
}

static struct ping_rules route_session_ping_rules(const struct peer *p)
{
    const struct options *options = p->shard->options;

    return (struct ping_rules){.interval_ns = (uint64_t)options->cluster_ping_interval_ns,
                               .unanswered_max = options->cluster_ping_max};
}

static const struct peer_kind route_kind = {
    .type = PEER_ROUTE,
    .name = "route",
    .input = route_session_input,
    .need = route_session_need,
    .options_changed = route_session_options_changed,
    .ping_rules = route_session_ping_rules,
    .name_of = route_session_name,
    .is_unauthenticated = route_session_is_unauthenticated,
    .pending_max = route_session_pending_max,
    .has_interest = route_session_has_interest,
    .regroup = route_session_regroup,
    .refill = route_session_refill,
    .has_waiting = route_session_has_waiting,
    .closed = route_session_closed,
    .free = route_session_free,
    .check = route_session_check,
};

struct route *route_session_open(struct cluster *cluster, const struct peer_setup *setup,
                                 struct dial_target *dial_target)
{
    struct peer_setup of_route = *setup;
    struct route *route = calloc(1, sizeof *route);

    if (route == NULL)
        return NULL;
    of_route.kind = &route_kind;
    of_route.shard = cluster->home;
    if (!peer_init(&route->peer, &of_route)) {
        free(route);
        return NULL;
    }
    cluster->home->now_ns = setup->now_ns;
    route->cluster = cluster;
    route->dial_target = dial_target;
    route->is_dialled = dial_target != NULL;
    route_session_options_changed(&route->peer);
    keepalive_start(&route->peer, setup->now_ns);
    membership_begin_handshake(cluster, route);
    return route;
}
