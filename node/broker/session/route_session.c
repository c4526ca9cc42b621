#include "node/broker/session/route_session.h"

#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/nats/connect.h"
#include "lib/nats/route_parser.h"
#include "node/broker/account/subscription.h"
#include "node/broker/cluster/interest_sync.h"
#include "node/broker/cluster/key_sharing.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/cluster/membership.h"
#include "node/broker/cluster/route.h"
#include "node/broker/cluster/route_permissions.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/leafnode/leaf_handover.h"
#include "node/broker/session/link_session.h"
#include "node/broker/session/service_checks.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <stdlib.h>

static const struct link_kind lane_kind;

static void set_limits(struct route *route)
{
    size_t max = (size_t)route->peer.shard->options->max_payload;

    max = max < ROUTE_PAYLOAD_MAX ? ROUTE_PAYLOAD_MAX : max;
    link_set_limits(&route->link, (uint32_t)(max + ROUTE_PAYLOAD_GROWTH_MAX));
}

/* --- the handshake ---------------------------------------------------------------------------- */

static enum status on_route_connect(struct route *route, const struct route_event *e)
{
    struct connect_options connect;
    enum status st;

    if (route->link.is_dialled || route->link.has_connected)
        return STATUS_PROTOCOL_ORDER;
    connect_init(&connect);
    st = connect_read(e->message.args, &connect);
    if (st == STATUS_OK)
        st = membership_check_connect(route->cluster, route, &connect);
    connect_fini(&connect);
    route->link.has_connected = st == STATUS_OK;
    set_limits(route);
    return st;
}

/* Lets the store use a route to a node. It runs again after each step of interest_sync_all(). */
static void open_store(struct route *route)
{
    if (!cluster_has_node(route))
        return;
    route->link.store.is_known = route->info.value_versions && store_callbacks != NULL;
    /* The store fetches the other node's values, and needs all messages from then on. The other node only forwards
     * those once it has our interest, so wait until all interest is sent. */
    if (route->synced_account == NULL)
        link_tell_store(&route->link, LINK_OPENED);
}

/* The first INFO registers the route. A later one is an update of the other node, or gossip about a third. */
static enum status on_route_info(struct route *route, const struct route_event *e)
{
    struct server_info info;
    enum status st;

    if (!route->link.is_dialled && !route->link.has_connected)
        return STATUS_PROTOCOL_ORDER;
    st = server_info_read(e->message.args, &info);
    if (st != STATUS_OK)
        return st;
    if (route->link.is_registered) {
        membership_info_received(route->cluster, route, &info);
        server_info_fini(&info);
        if (route->info.ldm)
            route_forget_connections(route);
        return STATUS_OK;
    }
    server_info_fini(&route->info);
    route->info = info;
    route_permissions_index(route);
    st = membership_register(route->cluster, route);
    if (st == STATUS_MORE)
        return STATUS_OK;
    set_limits(route);
    open_store(route);
    lanes_route_opened(route);
    if (cluster_has_node(route))
        MODULES_CALL(link_opened, &route->link);
    return st;
}

/* Handles LANE JOIN. Each accepted connection begins as a route, and this one now becomes a lane. */
static enum status on_lane_join(struct route *route, const struct route_event *e)
{
    enum status st = lanes_add_accepted(route, e->message.args);

    if (st != STATUS_OK)
        return st;
    LIST_REMOVE(route);
    route->cluster->route_count--;
    route->peer.kind = &lane_kind.peer;
    lanes_register(route);
    set_limits(route);
    return STATUS_OK;
}

/* --- interest and messages -------------------------------------------------------------------- */

/* Finds the account of a line. NULL: ignore the line. A lookup daemon may use the system account, and ask
 * microservices in the others. */
static struct account *find_account(struct route *route, const struct route_event *e)
{
    struct account *account = route_account(route, e->account);

    if (!route->is_lookupd || account == &route->peer.shard->broker->system)
        return account;
    return account != NULL && service_checks_allow(route, e) ? account : NULL;
}

/* Handles RS+ and RS-, and also LS+ and LS-. The last two have an *origin*: the cluster of leaf nodes in which the
 * subscribers are. Old nats-servers omit the origin in LS-, so the parser has put each word into the wrong field.
 * <weight> is the number of members of a queue group, and 0 removes the interest. */
static enum status on_route_interest(struct link *link, const struct route_event *e,
                                     uint32_t weight)
{
    struct route *route = (struct route *)link;
    struct interest_change interest_change = {.weight = weight};
    struct route_event event = *e;
    struct account *account;
    enum status st;

    if (e->is_silent && route_is_natter(route))
        interest_change.weight = INTEREST_WEIGHT_SILENT;
    if (route_knows_origins(route))
        interest_change.origin = e->origin;
    else if (weight == 0 && e->origin.len > 0)
        route_event_shift(&event);
    interest_change.pattern = event.message.subject;
    interest_change.queue = event.message.queue;
    if (!route->is_accepted)
        membership_accepted(route);
    if (route->is_duplicate)
        membership_close_duplicates(route->cluster, route);
    account = find_account(route, &event);
    if (account == NULL && event.kind == ROUTE_INTEREST && !route->is_lookupd &&
        !route_ensure_account(route, event.account, &account))
        return STATUS_OUT_OF_MEMORY;
    if (account == NULL || peer_is_closing(&link->peer)) /* accepting it may have failed */
        return STATUS_OK;
    st = link_set_interest(link, account, &interest_change, false);
    /* An invalid pattern matches no message, so it is ignored. */
    if (st != STATUS_OK && st != STATUS_BAD_SUBJECT)
        return STATUS_OUT_OF_MEMORY;
    leaf_handover_note_interest(link, account, &interest_change);
    if (account == &route->peer.shard->broker->system)
        route->peer.shard->has_system_changes = true;
    return STATUS_OK;
}

static enum status on_route_message(struct link *link, const struct route_event *e,
                                    struct block *input_block)
{
    struct route *route = (struct route *)link;
    struct account *account = find_account(route, e);
    enum source_kind kind = SOURCE_ROUTE;

    if (route->is_duplicate)
        membership_close_duplicates(route->cluster, route);
    if (account == NULL)
        return STATUS_OK;
    if (route->is_lookupd && !service_checks_introduce(route, account, &e->message))
        return STATUS_OK;
    if (route->is_restricted &&
        !route_permissions_import(route->peer.shard, account, e->message.subject)) {
        if (e->queues.len == 0) {
            delivery_refuse_routed(&route->peer, account, LOSS_ROUTE_DENIED, &e->message);
            return STATUS_OK;
        }
        kind = SOURCE_REFUSED; /* members on other nodes may receive it */
    }
    delivery_publish_routed(&route->peer, account, kind, e, input_block);
    return STATUS_OK;
}

/* --- the other operations --------------------------------------------------------------------- */

/* Sends the PONG for a natter node behind the messages that are queued for it. A node that stops learns from this PONG
 * that it has all messages (cluster_flush()). A nats-server gets its PONG at once, or it might close the route. */
static bool delay_pong(struct link *link)
{
    struct route *route = (struct route *)link;

    if (!route_is_natter(route))
        return false;
    key_sharing_send(route);
    /* A joining node takes the PONG as proof that it has all our interest: see admission.h. */
    if (route->info.unready)
        peer_refill(&route->peer, REFILL_ALL);
    route_queue_ping(&route->queue, &route->peer);
    return true;
}

/* Whether the text of an -ERR begins like this. */
static bool is_refusal(struct bytes text, const char *beginning)
{
    bytes_skip(&text, "'");
    return bytes_start_with(text, bytes_of_str(beginning));
}

static enum status on_route_error(struct route *route, const struct route_event *e)
{
    if (is_refusal(e->message.args, SERVER_INFO_ACCOUNT_ROUTE_REFUSAL))
        return STATUS_DUPLICATE_ROUTE; /* every newer nats-server tries this once: nothing is wrong */
    if (route->proof.stage == PROOF_AWAITS_CHALLENGE)
        return STATUS_AUTH_UNAVAILABLE; /* a nats-server refuses the PING */
    log_ratelimited(LOG_WARN, "route.error", "peer=\"%s\" ip=%s port=%u text=\"%.*s\"",
                    route_name(route), route->peer.ip, route->peer.port,
                    BYTES_ARG(e->message.args));
    if (route->link.is_dialled && is_refusal(e->message.args, status_text(STATUS_NOT_AUTHORIZED)))
        membership_login_refused(route);
    /* It may concern a single subscription. Otherwise the other side closes the route itself. */
    return route->link.is_registered ? STATUS_OK : STATUS_PEER_ERROR;
}

/* Passes MOD or MMSG to the module that the first word names. Ignores it if this build lacks the module. */
static enum status on_module_line(struct route *route, const struct route_event *e)
{
    const struct module *module = &module_absent;
    struct event message = e->message;
    struct account *account;
    struct bytes name;

    if (route->is_lookupd || !bytes_take_word(&message.args, &name))
        return STATUS_OK;
    if (route->is_duplicate)
        membership_close_duplicates(route->cluster, route);
    MODULES_WITH (entry, on_line) {
        if (bytes_equal_str(name, entry->name))
            module = entry->module;
    }
    bytes_skip(&message.args, " ");
    if (e->kind == ROUTE_MODULE)
        return module->on_line == NULL ? STATUS_OK : module->on_line(&route->link, message.args);
    route->peer.in_msgs++;
    route->peer.in_bytes += message.payload.len;
    account = module->on_link_message == NULL ? NULL : route_account(route, e->account);
    return account == NULL ? STATUS_OK : module->on_link_message(&route->link, account, &message);
}

static enum status on_route_other(struct link *link, const struct route_event *e)
{
    struct route *route = (struct route *)link;

    switch (e->kind) {
    case ROUTE_CONNECT:
        return on_route_connect(route, e);
    case ROUTE_INFO:
        return on_route_info(route, e);
    case ROUTE_ERROR:
        return on_route_error(route, e);
    case ROUTE_PONG:
        if (link->is_registered && !route->is_accepted)
            membership_accepted(route);
        route->cluster->has_changed |= !route->cluster->admission.is_ready;
        return STATUS_OK;
    case ROUTE_TOKEN_KEYS:
        return key_sharing_on_line(route, e->message.args);
    case ROUTE_MODULE:
    case ROUTE_MODULE_MESSAGE:
        return on_module_line(route, e);
    case ROUTE_LANE:
        return link->is_registered ? lanes_on_line(route, e->message.args) : on_lane_join(route, e);
    default:
        return STATUS_OK;
    }
}

/* --- the functions of a peer ------------------------------------------------------------------ */

static size_t route_session_need(const struct peer *p, struct bytes rest)
{
    return route_parser_need(&p->limits, rest);
}

static void route_session_options_changed(struct peer *p)
{
    route_of(p)->is_restricted = route_permissions_restrict(p->shard);
    set_limits(route_of(p));
    if (route_of(p)->cluster->has_new_permissions)
        link_tell_store(link_of(p), LINK_HAS_PERMISSIONS);
}

static const char *route_session_name(const struct peer *p)
{
    return route_name((const struct route *)p);
}

/* Moves queued output to the outbox. REFILL_ALL can add very much interest at once, so <interest_bytes> raises the
 * limit of the outbox by that amount. Otherwise the route would be closed as a slow consumer. */
static void route_session_refill(struct peer *p, enum refill how)
{
    struct route *route = route_of(p);
    size_t messages = p->outbox.pending + route->queue.pending;

    if (how == REFILL_SOME)
        link_offer_room(&route->link, route->queue.pending > 0);
    route_queue_refill(&route->queue, p, how);
    if (how == REFILL_ALL && p->outbox.pending > messages)
        route->link.interest_bytes = p->outbox.pending - messages;
    route_queue_answer_pings(&route->queue, p); /* this may need the additional room */
}

static size_t route_session_backlog(const struct peer *p, const struct account *account)
{
    return p->outbox.pending + route_queue_pending(&((const struct route *)p)->queue, account);
}

static bool route_session_has_waiting(const struct peer *p)
{
    return ((const struct route *)p)->queue.pending > 0;
}

static void route_session_resumed(struct peer *p)
{
    struct route *route = route_of(p);

    interest_sync_continue(route->cluster, route);
    open_store(route);
}

static void route_session_closed(struct peer *p)
{
    struct route *route = route_of(p);

    interest_sync_stop(route);
    route_forget_connections(route);
    link_end_interest(&route->link);
    link_tell_store(&route->link, LINK_CLOSED);
    membership_route_closed(route->cluster, route);
    lanes_route_closed(route);
    MODULES_CALL(link_closed, &route->link);
}

static void route_session_free(struct peer *p)
{
    struct route *route = route_of(p);
    struct shard_stats traffic;

    peer_close(p, STATUS_SHUTDOWN); /* no effect if it is already closing */
    while (!link_shed(p))
        continue;
    traffic = peer_traffic(p);
    usage_sum(&route->cluster->past, &traffic);
    LIST_REMOVE(route);
    route->cluster->route_count--;
    server_info_fini(&route->info);
    route_permissions_fini(route);
    free(route->connections);
    for (size_t i = 0; i < sizeof route->tls_names / sizeof route->tls_names[0]; i++)
        free(route->tls_names[i]);
    link_fini(&route->link);
    free(route);
}

static void route_session_check(const struct peer *p)
{
    const struct route *route = (const struct route *)p;
    const struct link *link = &route->link;
    const struct table *system = link_interest(link, &p->shard->broker->system);
    const struct subscription *sub;

    link_interest_check(p);
    for (uint32_t i = 0; route->is_lookupd && i < link->interest_cap; i++) {
        for (uint32_t at = 0; (sub = table_next(&link->interest[i], &at)) != NULL;)
            assert(&link->interest[i] == system ||
                   bytes_start_with(subscription_pattern(sub), bytes_of_str("_INBOX.")));
    }
    route_queue_check(&route->queue);
    assert(p->shard == route->cluster->home);
}

static struct ping_rules route_session_ping_rules(const struct peer *p)
{
    const struct options *options = p->shard->options;

    return (struct ping_rules){.interval_ns = (uint64_t)options->cluster_ping_interval_ns,
                               .unanswered_max = options->cluster_ping_max};
}

static const struct link_kind route_kind = {
    .peer = {LINK_PEER_KIND, .input = link_session_input, .type = PEER_ROUTE, .name = "route",
             .need = route_session_need, .options_changed = route_session_options_changed,
             .ping_rules = route_session_ping_rules, .name_of = route_session_name,
             .refill = route_session_refill, .has_waiting = route_session_has_waiting,
             .backlog = route_session_backlog, .resumed = route_session_resumed,
             .closed = route_session_closed, .shed = link_shed, .free = route_session_free,
             .check = route_session_check},
    .parse = route_parser_next,
    .on_message = on_route_message,
    .on_interest = on_route_interest,
    .on_other = on_route_other,
    .delay_pong = delay_pong,
};

/* --- lanes ------------------------------------------------------------------------------------ */

static enum status on_lane_message(struct link *link, const struct route_event *e,
                                   struct block *input_block)
{
    const struct lane *lane = ((struct route *)link)->lane;

    return lane->way == LANE_IN && lane->stage == LANE_ACTIVE
               ? on_route_message(link, e, input_block)
               : STATUS_PROTOCOL_ORDER;
}

static enum status on_lane_interest(struct link *link, const struct route_event *e, uint32_t weight)
{
    (void)link, (void)e, (void)weight;
    return STATUS_PROTOCOL_ORDER;
}

/* Handles LANE and -ERR. Ignores the rest, such as the INFO with which the other node greets each new connection. */
static enum status on_lane_other(struct link *link, const struct route_event *e)
{
    struct route *route = (struct route *)link;

    if (e->kind != ROUTE_LANE)
        return e->kind == ROUTE_ERROR ? STATUS_PEER_ERROR : STATUS_OK;
    if (peer_is_closing(&link->peer))
        return STATUS_OK;
    if (link->is_registered)
        return lane_on_line(route, e->message.args);
    if (!bytes_equal_str(e->message.args, "READY"))
        return STATUS_PROTOCOL_ORDER;
    lanes_register(route);
    set_limits(route);
    return STATUS_OK;
}

static size_t lane_session_input(struct peer *p, struct bytes in, struct block *input_block)
{
    uint64_t msgs_before = p->in_msgs;
    uint64_t bytes_before = p->in_bytes;
    size_t taken = link_session_input(p, in, input_block);

    p->shard->stats.lane_in_msgs += p->in_msgs - msgs_before;
    p->shard->stats.lane_in_bytes += p->in_bytes - bytes_before;
    lane_publish(route_of(p));
    return taken;
}

static void lane_session_options_changed(struct peer *p)
{
    route_of(p)->is_restricted = route_permissions_restrict(p->shard);
    set_limits(route_of(p));
}

static void lane_session_refill(struct peer *p, enum refill how)
{
    route_queue_refill(&route_of(p)->queue, p, how);
    lane_publish(route_of(p));
}

static void lane_session_free(struct peer *p)
{
    struct route *route = route_of(p);

    peer_close(p, STATUS_SHUTDOWN);
    if (route->lane != NULL)
        free(route->lane->announced);
    free(route->lane);
    server_info_fini(&route->info);
    route_permissions_fini(route);
    link_fini(&route->link);
    free(route);
}

static void lane_session_check(const struct peer *p)
{
    route_queue_check(&((const struct route *)p)->queue);
}

static const struct link_kind lane_kind = {
    .peer = {LINK_PEER_KIND, .input = lane_session_input, .type = PEER_ROUTE, .name = "lane",
             .is_lane = true, .need = route_session_need,
             .options_changed = lane_session_options_changed,
             .ping_rules = route_session_ping_rules, .name_of = route_session_name,
             .refill = lane_session_refill, .has_waiting = route_session_has_waiting,
             .backlog = route_session_backlog, .closed = lane_closed, .free = lane_session_free,
             .check = lane_session_check},
    .parse = route_parser_next,
    .on_message = on_lane_message,
    .on_interest = on_lane_interest,
    .on_other = on_lane_other,
};

/* --- opening ---------------------------------------------------------------------------------- */

static struct route *route_new(struct cluster *cluster, const struct peer_setup *setup,
                               const struct link_kind *kind, bool is_dialled)
{
    struct peer_setup of_route = *setup;
    struct route *route = calloc(1, sizeof *route);

    if (route == NULL)
        return NULL;
    of_route.kind = &kind->peer;
    of_route.shard = cluster->home;
    if (!link_init(&route->link, &of_route, is_dialled)) {
        free(route);
        return NULL;
    }
    route->cluster = cluster;
    kind->peer.options_changed(&route->peer);
    return route;
}

struct route *route_session_open(struct cluster *cluster, const struct peer_setup *setup,
                                 struct dial_target *dial_target)
{
    struct route *route = route_new(cluster, setup, &route_kind, dial_target != NULL);

    if (route == NULL)
        return NULL;
    route->dial_target = dial_target;
    membership_begin_handshake(cluster, route);
    return route;
}

struct route *route_session_open_lane(struct route *route, const struct peer_setup *setup,
                                      const struct lane_request *request)
{
    struct route *link = route_new(route->cluster, setup, &lane_kind, true);

    if (link == NULL)
        return NULL;
    if (!lanes_add_dialled(route, link, request)) {
        lane_session_free(&link->peer);
        return NULL;
    }
    keepalive_expect(&link->peer, KEEPALIVE_LATER);
    if (!link->peer.is_in_handshake)
        membership_await_greeting(link);
    return link;
}
