#include "node/broker/cluster/lanes.h"

#include "lib/base/list.h"
#include "lib/base/secret.h"
#include "node/broker/cluster/interest_sync.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"

#include <stdio.h>
#include <stdlib.h>

#define RETRY_DOUBLINGS_MAX 6

struct lanes {
    struct lanes_shared shared; /* first */
    struct lanes *next;
    struct lanes **back; /* see list.h */
    struct route *route; /* NULL: the route has closed, and its lanes must follow */
    char key[LANE_KEY_LEN + 1];
    bool has_had_lanes;
    uint64_t dialling[LANE_WAYS]; /* sending shards, one bit each, like the next two */

    /* Outgoing lanes. <wanted> has the shards that should have one, and <sending> those that use one now. */
    uint64_t wanted;
    uint64_t sending;
    uint64_t sent_barrier;
    bool is_barrier_asked;
    bool is_flush_asked; /* its PING follows that barrier */
    struct {
        int retry_ticks; /* until the next attempt */
        int doublings;
        int idle_ticks;
    } senders[SHARDS_MAX];

    /* incoming */
    uint64_t incoming_cids[SHARDS_MAX];
    uint64_t barrier;       /* the number of the one at which the route waits; 0: none */
    unsigned barrier_ticks; /* since it began to wait, or its lanes last brought a message */
    uint64_t barrier_msgs;  /* that they had brought then */
};

static uint64_t bit_of(unsigned shard)
{
    return UINT64_C(1) << shard;
}

static struct route *lane_at(const struct lanes *lanes, enum lane_way way, unsigned sender)
{
    return atomic_load(&lanes->shared.slots[way][sender]);
}

/* --- routes ----------------------------------------------------------------------------------- */

static bool make_key(char key[LANE_KEY_LEN + 1])
{
    unsigned long long random[2];

    if (!random_secure(random, sizeof random))
        return false;
    snprintf(key, LANE_KEY_LEN + 1, "%016llx%016llx", random[0], random[1]);
    return true;
}

void lanes_route_opened(struct route *route)
{
    struct cluster *cluster = route->cluster;
    struct lanes *lanes;

    if (!lanes_are_possible(cluster) || !route->info.lanes || !cluster_has_node(route))
        return;
    for (lanes = cluster->lanes; lanes != NULL; lanes = lanes->next) {
        if (lanes->route == NULL && lanes->has_had_lanes)
            peer_wait(&route->peer,
                      WAIT_LANES); /* lanes of an earlier route may still deliver messages */
    }
    lanes = calloc(1, sizeof *lanes);
    if (lanes == NULL || (!route->link.is_dialled && !make_key(lanes->key))) {
        free(lanes);
        peer_close(&route->peer, STATUS_OUT_OF_MEMORY);
        return;
    }
    lanes->shared.route_cid = route->peer.cid;
    lanes->route = route;
    route->lanes = lanes;
    LIST_ADD(&cluster->lanes, lanes);
    if (!route->link.is_dialled)
        lane_send(route, "KEY %s", lanes->key);
}

static void free_lanes(struct lanes *lanes)
{
    LIST_REMOVE(lanes);
    free(lanes->shared.marks);
    free(lanes);
}

void lanes_route_closed(struct route *route)
{
    struct cluster *cluster = route->cluster;
    struct lanes *lanes = route->lanes;

    if (lanes == NULL)
        return;
    route->lanes = NULL;
    lanes->route = NULL;
    atomic_store(&lanes->shared.failure, STATUS_LANE_ENDED);
    for (struct route *r = cluster_find(cluster, route->info.server_id);
         r != NULL && lanes->has_had_lanes;
         r = cluster_next_route(cluster, ROUTE_BY_ID, route->info.server_id, r))
        peer_wait(&r->peer, WAIT_LANES);
    if (lanes->has_had_lanes)
        lane_stop_shards_soon(cluster);
}

void lanes_fini(struct cluster *cluster)
{
    for (struct lanes *lanes = cluster->lanes, *next; lanes != NULL; lanes = next) {
        next = lanes->next;
        free_lanes(lanes);
    }
}

uint32_t lanes_active(const struct route *route)
{
    return route->lanes == NULL ? 0 : atomic_load(&route->lanes->shared.active);
}

uint64_t lanes_count(const struct route *route, enum lane_count count)
{
    return route->lanes == NULL ? 0 : atomic_load(&route->lanes->shared.counts[count]);
}

struct route *lanes_find_route(const struct cluster *cluster, uint64_t cid)
{
    for (const struct lanes *lanes = cluster->lanes; lanes != NULL; lanes = lanes->next) {
        for (unsigned i = 0; i < SHARDS_MAX && lanes->has_had_lanes && cid != 0; i++) {
            if (lanes->incoming_cids[i] == cid)
                return lanes->route;
        }
    }
    return NULL;
}

/* --- opening ---------------------------------------------------------------------------------- */

static bool are_allowed(const struct cluster *cluster)
{
    return cluster->home->options->cluster_lanes != LANES_NEVER && !cluster->ends_lanes &&
           !cluster->is_reloading;
}

static bool has_room(const struct lanes *lanes, enum lane_way way, unsigned sender)
{
    const struct cluster *cluster = lanes->route->cluster;

    return are_allowed(cluster) && lane_at(lanes, way, sender) == NULL &&
           atomic_load(&cluster->lane_count) < LANES_MAX;
}

static void dial(struct lanes *lanes, enum lane_way way, unsigned sender)
{
    const struct lane_callbacks *callbacks = &lanes->route->cluster->callbacks.lanes;
    struct lane_request request = {
        .route_cid = lanes->shared.route_cid, .is_incoming = way == LANE_IN, .sender = sender};

    if (has_room(lanes, way, sender) && lanes->key[0] != '\0' &&
        (lanes->dialling[way] & bit_of(sender)) == 0 &&
        callbacks->dial(callbacks->arg, lanes->route, &request))
        lanes->dialling[way] |= bit_of(sender);
}

static void ask_for_lane(struct lanes *lanes, unsigned sender)
{
    int doublings = lanes->senders[sender].doublings;

    if (lanes->senders[sender].retry_ticks > 0 || !has_room(lanes, LANE_OUT, sender))
        return;
    lanes->senders[sender].retry_ticks = LANES_RETRY_TICKS << doublings;
    lanes->senders[sender].doublings += doublings < RETRY_DOUBLINGS_MAX;
    if (lanes->route->link.is_dialled)
        dial(lanes, LANE_OUT, sender);
    else
        lane_send(lanes->route, "WANT %u", sender);
}

static enum lane_way way_of(const struct lane_request *request)
{
    return request->is_incoming ? LANE_IN : LANE_OUT;
}

struct route *lanes_end_dial(struct cluster *cluster, const struct lane_request *request)
{
    struct peer *p = shard_find(cluster->home, request->route_cid);

    if (p == NULL || peer_is_closing(p))
        return NULL;
    route_of(p)->lanes->dialling[way_of(request)] &= ~bit_of(request->sender);
    return route_of(p);
}

/* Copies the facts about the other node that delivery needs, since a lane's shard may not read the route. The lane
 * takes ownership of <name>. */
static void copy_node(struct route *link, const struct route *route, char *name)
{
    link->info = (struct server_info){.server_name = name,
                                      .version = NATTER_VERSION,
                                      .proto = route->info.proto,
                                      .lnoc = route->info.lnoc,
                                      .lnocu = route->info.lnocu,
                                      .memory = name};
    link->peer.headers = route->peer.headers;
    link->link.id = route->link.id;
    link->link.store.is_known = route->link.store.is_known;
}

static bool add_lane(struct lanes *lanes, struct route *link, enum lane_way way, unsigned sender)
{
    struct lane *lane = has_room(lanes, way, sender) ? calloc(1, sizeof *lane) : NULL;
    char *name = lane == NULL ? NULL : strdup(route_name(lanes->route));

    if (name != NULL && way == LANE_OUT)
        lane->announced = calloc(ACCOUNTS_MAX, sizeof *lane->announced);
    else if (name != NULL && lanes->shared.marks == NULL)
        lanes->shared.marks = calloc(ACCOUNTS_MAX, sizeof *lanes->shared.marks);
    if (name == NULL || (way == LANE_OUT ? lane->announced == NULL : lanes->shared.marks == NULL)) {
        free(name);
        free(lane);
        return false;
    }
    lane->shared = &lanes->shared;
    lane->way = way;
    lane->sender = sender;
    link->lane = lane;
    copy_node(link, lanes->route, name);
    lanes->has_had_lanes = true;
    if (way == LANE_IN)
        lanes->incoming_cids[sender] = link->peer.cid;
    atomic_fetch_add(&link->cluster->lane_count, 1);
    atomic_store(&lanes->shared.slots[way][sender], link);
    return true;
}

bool lanes_add_dialled(struct route *route, struct route *link, const struct lane_request *request)
{
    if (!add_lane(route->lanes, link, way_of(request), request->sender))
        return false;
    lane_send(link, "JOIN %s %s %u", route->lanes->key, request->is_incoming ? "IN" : "OUT",
              request->sender);
    return true;
}

/* Finds the accepted route with this key. If the route uses TLS, the lane must do so, too. */
static struct lanes *find_by_key(const struct route *link, struct bytes word)
{
    struct lanes *lanes = word.len == LANE_KEY_LEN ? link->cluster->lanes : NULL;
    char key[LANE_KEY_LEN + 1];

    snprintf(key, sizeof key, "%.*s", BYTES_ARG(word));
    while (lanes != NULL &&
           (lanes->route == NULL || lanes->route->link.is_dialled ||
            !secret_is_equal(lanes->key, key) ||
            (lanes->route->peer.tls_version != NULL && link->peer.tls_version == NULL)))
        lanes = lanes->next;
    return lanes;
}

enum status lanes_add_accepted(struct route *link, struct bytes args)
{
    bool is_join = bytes_equal_str(bytes_take_until(&args, ' '), "JOIN");
    struct lanes *lanes = find_by_key(link, bytes_take_until(&args, ' '));
    bool is_sender = bytes_equal_str(bytes_take_until(&args, ' '), "IN");
    uint64_t sender;

    if (!is_join || link->link.is_dialled || link->link.has_connected)
        return STATUS_PROTOCOL_ORDER;
    if (lanes == NULL)
        return STATUS_NOT_AUTHORIZED;
    if (!lane_take_number(&args, SHARDS_MAX - 1, &sender))
        return STATUS_BAD_ARGUMENTS;
    return add_lane(lanes, link, is_sender ? LANE_OUT : LANE_IN, (unsigned)sender)
               ? STATUS_OK
               : STATUS_LANE_ENDED;
}

void lanes_register(struct route *link)
{
    link->link.has_connected = true;
    link_register(&link->link, NULL, &(struct interest_source){.is_node = true});
    peer_set_flow(&link->peer, FLOW_ROUTES);
    keepalive_expect(&link->peer, 0);
    keepalive_begin_pings(&link->peer, link->peer.shard->now_ns);
    lane_set_stage(link, LANE_READY);
    if (link->lane->way == LANE_OUT)
        lane_stop_shards_soon(link->cluster);
    if (!link->link.is_dialled)
        lane_send(link, "READY");
}

/* --- load ------------------------------------------------------------------------------------- */

bool lanes_carry(const struct broker *broker, const struct account *account)
{
    return account != &broker->system && atomic_load(&account->key_rules) == NULL &&
           !account->has_last_values;
}

static bool may_send_on_lanes(const struct route *route)
{
    return are_allowed(route->cluster) && route->synced_account == NULL &&
           route->queue.lines_pending <= LANES_INTEREST_BYTES;
}

bool lanes_note_work(struct route *route, unsigned sender, uint64_t work)
{
    struct lanes *lanes = route->lanes;

    if (lanes == NULL)
        return true;
    if (atomic_load(&lanes->shared.failure) != STATUS_OK)
        return false;
    atomic_fetch_add(&lanes->shared.work[sender], work);
    route->cluster->forwarded_work += work;
    if (sender != SHARD_HOME && route->peer.shard->options->cluster_lanes == LANES_ALWAYS &&
        may_send_on_lanes(route)) {
        lanes->wanted |= bit_of(sender);
        ask_for_lane(lanes, sender);
    }
    return true;
}

/* Decides from the work in the last tick whether the shard <sender> should have a lane, and starts the change. */
static void follow_load(struct lanes *lanes, unsigned sender)
{
    uint64_t work = atomic_exchange(&lanes->shared.work[sender], 0);
    bool is_always = lanes->route->peer.shard->options->cluster_lanes == LANES_ALWAYS;
    int *idle_ticks = &lanes->senders[sender].idle_ticks;

    if (work >= LANES_IDLE_WORK || is_always)
        *idle_ticks = 0;
    else if (*idle_ticks < LANES_IDLE_TICKS)
        ++*idle_ticks;
    if (*idle_ticks == LANES_IDLE_TICKS || !may_send_on_lanes(lanes->route))
        lanes->wanted &= ~bit_of(sender);
    else if (work >= LANES_IDLE_WORK && lanes->route->cluster->forwarded_work >= LANES_BUSY_WORK)
        lanes->wanted |= bit_of(sender);
    lanes->senders[sender].retry_ticks -= lanes->senders[sender].retry_ticks > 0;
    if (((lanes->wanted ^ lanes->sending) & bit_of(sender)) == 0)
        return;
    if (lane_at(lanes, LANE_OUT, sender) != NULL)
        lane_stop_shards_soon(lanes->route->cluster);
    else if ((lanes->wanted & bit_of(sender)) != 0)
        ask_for_lane(lanes, sender);
}

/* Runs in each tick while the route waits at a barrier, and closes it if its lanes make no progress. The route is not
 * read, so it answers no PINGs. It sends its own, or a node that is stopping would take it for dead after two
 * seconds. */
static void wait_at_barrier(struct lanes *lanes)
{
    uint64_t msgs = atomic_load(&lanes->shared.counts[LANE_IN_MSGS]);

    if (msgs != lanes->barrier_msgs && lanes->barrier_ticks > 0)
        lanes->barrier_ticks = 1; /* the line is slow, but works */
    lanes->barrier_msgs = msgs;
    if (++lanes->barrier_ticks > LANES_BARRIER_TICKS)
        peer_close(&lanes->route->peer, STATUS_LANE_BROKEN);
    else if (lanes->barrier_ticks > 1)
        keepalive_ping(&lanes->route->peer);
}

void lanes_tick(struct cluster *cluster)
{
    for (struct lanes *lanes = cluster->lanes, *next; lanes != NULL; lanes = next) {
        next = lanes->next;
        for (unsigned i = 1; i < cluster->home->shard_messages.count && lanes->route != NULL; i++)
            follow_load(lanes, i);
        if (lanes->route != NULL && lanes->barrier != 0)
            wait_at_barrier(lanes);
        if (lanes->route == NULL && !lanes->has_had_lanes)
            free_lanes(lanes);
    }
    cluster->forwarded_work = 0;
}

void lanes_leave(struct cluster *cluster)
{
    cluster->ends_lanes = true;
}

/* --- lines on the route ----------------------------------------------------------------------- */

bool lanes_mark_interest(struct route *route, const struct account *account, uint64_t count)
{
    char line[sizeof "LANE MARK  \r\n" + (size_t)2 * BYTES_U64_MAX];
    size_t len;

    if (route->lanes == NULL || route->lanes->sending == 0)
        return true;
    if (!route_queue_write_interest(&route->queue, &route->peer))
        return false;
    len = (size_t)snprintf(line, sizeof line, "LANE MARK %u %llu\r\n", account->index,
                           (unsigned long long)count);
    if (!route_queue_add_interest(&route->queue, &route->peer, account, bytes_of(line, len)))
        return false;
    peer_mark_dirty(&route->peer);
    if (route->queue.lines_pending > LANES_INTEREST_BYTES)
        lane_stop_shards_soon(route->cluster);
    return true;
}

void lanes_ask_for_barrier(struct route *route)
{
    if (route->lanes != NULL)
        lane_send(route, "FENCE");
}

static void send_flush(struct route *route)
{
    peer_refill(&route->peer, REFILL_ALL); /* the other node's barrier must follow the last RS- */
    lanes_ask_for_barrier(route);
    keepalive_flush(&route->peer);
}

void lanes_flush(struct route *route)
{
    if (route->lanes == NULL || route->lanes->sending == 0) {
        send_flush(route);
        return;
    }
    route->lanes->is_flush_asked = route->lanes->is_barrier_asked = true;
    lane_stop_shards_soon(route->cluster);
}

bool lanes_are_flushed(const struct route *route)
{
    const struct lanes *lanes = route->lanes;

    for (unsigned i = 0; i < SHARDS_MAX && lanes != NULL && route->cluster->ends_lanes; i++) {
        if (lane_at(lanes, LANE_OUT, i) != NULL)
            return false;
    }
    return (lanes == NULL || !lanes->is_flush_asked) && keepalive_is_flushed(&route->peer);
}

static enum status on_mark(struct lanes *lanes, struct bytes args)
{
    struct shard *home = lanes->route->peer.shard;
    uint64_t index;
    uint64_t mark;
    uint64_t shards;

    if (!lane_take_number(&args, ACCOUNTS_MAX - 1, &index) ||
        !lane_take_number(&args, INT64_MAX, &mark))
        return STATUS_BAD_ARGUMENTS;
    if (lanes->shared.marks == NULL)
        return STATUS_PROTOCOL_ORDER;
    atomic_store(&lanes->shared.marks[index], mark);
    shards = atomic_exchange(&lanes->shared.waiting_shards, 0);
    for (unsigned to = 1; to < home->shard_messages.count; to++) {
        if ((shards & bit_of(to)) != 0)
            shard_messages_send_interest_changed(home, to); /* it ends a turn then */
    }
    return STATUS_OK;
}

static enum status on_barrier(struct lanes *lanes, struct bytes args)
{
    uint64_t number;
    uint64_t count;

    if (!lane_take_number(&args, INT64_MAX, &number) || number == 0 ||
        !lane_take_number(&args, SHARDS_MAX, &count) || count == 0)
        return STATUS_BAD_ARGUMENTS;
    lanes->barrier = number;
    lanes->barrier_ticks = 0;
    peer_wait(&lanes->route->peer, WAIT_LANES);
    atomic_store(&lanes->shared.expected, (uint32_t)count);
    if (atomic_load(&lanes->shared.arrived) >= count)
        lane_stop_shards_soon(lanes->route->cluster);
    return STATUS_OK;
}

enum status lanes_on_line(struct route *route, struct bytes args)
{
    struct lanes *lanes = route->lanes;
    struct bytes verb = bytes_take_until(&args, ' ');
    uint64_t sender;

    if (lanes == NULL)
        return STATUS_OK;
    if (bytes_equal_str(verb, "MARK"))
        return on_mark(lanes, args);
    if (bytes_equal_str(verb, "BARRIER"))
        return on_barrier(lanes, args);
    if (bytes_equal_str(verb, "FENCE") && lanes->sending != 0) {
        lanes->is_barrier_asked = true;
        peer_wait(&route->peer, WAIT_LANES);
        lane_stop_shards_soon(route->cluster);
    } else if (bytes_equal_str(verb, "KEY") && route->link.is_dialled) {
        if (args.len != LANE_KEY_LEN)
            return STATUS_BAD_ARGUMENTS;
        memcpy(lanes->key, args.data, LANE_KEY_LEN);
    } else if (bytes_equal_str(verb, "WANT") && route->link.is_dialled) {
        if (!lane_take_number(&args, SHARDS_MAX - 1, &sender))
            return STATUS_BAD_ARGUMENTS;
        dial(lanes, LANE_IN, (unsigned)sender);
    }
    return STATUS_OK;
}

/* --- while all shards are stopped: receiving -------------------------------------------------- */

/* Returns the shard with the fewest incoming lanes. The routes count as one on the home shard. */
static unsigned choose_shard(const struct cluster *cluster)
{
    const struct lane_callbacks *callbacks = &cluster->callbacks.lanes;
    uint64_t usable = callbacks->usable_shards(callbacks->arg);
    unsigned counts[SHARDS_MAX] = {[SHARD_HOME] = 1};
    unsigned best = SHARD_HOME;

    for (const struct lanes *lanes = cluster->lanes; lanes != NULL; lanes = lanes->next) {
        for (unsigned i = 0; i < SHARDS_MAX; i++) {
            const struct route *link = lane_at(lanes, LANE_IN, i);

            if (link != NULL && link->lane->is_placed)
                counts[link->peer.shard->index]++;
        }
    }
    for (unsigned i = 1; i < SHARDS_MAX; i++) {
        if ((usable & bit_of(i)) != 0 && counts[i] < counts[best] + (best == SHARD_HOME))
            best = i;
    }
    return best;
}

/* Lets an incoming lane continue. After its first barrier, it moves to the shard that will read it. */
static void pass_barrier(struct route *link)
{
    const struct lane_callbacks *callbacks = &link->cluster->callbacks.lanes;
    struct lane *lane = link->lane;

    lane->barrier = 0;
    atomic_fetch_sub(&lane->shared->arrived, 1);
    peer_continue(&link->peer, WAIT_LANES);
    if (lane->stage == LANE_ENDING) {
        lane_set_stage(link, LANE_ENDED);
        lane_send(link, "END");
    } else if (!lane->is_placed) {
        unsigned shard = choose_shard(link->cluster);

        lane->is_placed =
            shard == link->peer.shard->index || callbacks->move(callbacks->arg, &link->peer, shard);
    }
}

/* Ends the barrier if all its lanes have reached it. <arrived> alone does not prove that, because a new lane may
 * already wait at a later barrier. */
static void end_barrier_if_reached(struct lanes *lanes)
{
    struct route *arrived[SHARDS_MAX];
    uint32_t count = 0;

    for (unsigned i = 0; i < SHARDS_MAX; i++) {
        struct route *link = lane_at(lanes, LANE_IN, i);

        if (link != NULL && link->lane->barrier == lanes->barrier)
            arrived[count++] = link;
    }
    if (count < atomic_load(&lanes->shared.expected))
        return;
    lanes->barrier = 0;
    atomic_store(&lanes->shared.expected, 0);
    for (uint32_t i = 0; i < count; i++)
        pass_barrier(arrived[i]);
}

/* --- while all shards are stopped: sending ---------------------------------------------------- */

static size_t pending_on(const struct route *link)
{
    return link == NULL ? 0 : link->peer.outbox.pending + link->queue.pending;
}

static bool is_behind(const struct lanes *lanes)
{
    for (unsigned i = 0; i < SHARDS_MAX; i++) {
        if (pending_on(lane_at(lanes, LANE_OUT, i)) > LANES_BEHIND_BYTES)
            return true;
    }
    return pending_on(lanes->route) > LANES_BEHIND_BYTES;
}

bool lanes_are_behind(const struct cluster *cluster)
{
    const struct lanes *lanes = cluster->lanes;

    while (lanes != NULL && (lanes->sending == 0 || !is_behind(lanes)))
        lanes = lanes->next;
    return lanes != NULL;
}

/* Moves a lane to its shard, which sends on it from now on. False if it has to wait. */
static bool begin_sending(struct route *link)
{
    const struct lane_callbacks *callbacks = &link->cluster->callbacks.lanes;
    struct lane *lane = link->lane;

    if (!callbacks->move(callbacks->arg, &link->peer, lane->sender))
        return false;
    if (!lane_list(link)) {
        peer_close(&link->peer, STATUS_OUT_OF_MEMORY);
        return false;
    }
    for (const struct account *a = link->peer.shard->broker->accounts.first; a != NULL;
         a = accounts_next(a))
        lane->announced[a->index] = atomic_load(&a->interest_count);
    lane_set_stage(link, LANE_ACTIVE);
    return true;
}

/* Begins and ends lanes as they are wanted. Returns the shards whose lanes send from now on. */
static uint64_t change_lanes(struct lanes *lanes)
{
    uint64_t sending = lanes->sending & lanes->wanted;

    for (unsigned i = 0; i < SHARDS_MAX; i++) {
        struct route *link = lane_at(lanes, LANE_OUT, i);
        bool is_wanted = (lanes->wanted & bit_of(i)) != 0;

        if (link == NULL || link->lane->stage == LANE_ENDING)
            continue;
        if (link->lane->stage == LANE_ACTIVE && !is_wanted) {
            lane_unlist(link);
            lane_set_stage(link, LANE_ENDING);
        } else if (!is_wanted) {
            peer_close(&link->peer, STATUS_LANE_ENDED);
        } else if (link->lane->stage == LANE_READY && begin_sending(link)) {
            sending |= bit_of(i);
            lanes->senders[i].doublings = 0;
        }
    }
    return sending;
}

static void send_barrier(struct lanes *lanes, uint64_t senders)
{
    unsigned long long number = ++lanes->sent_barrier;
    struct route *route = lanes->route;

    peer_refill(&route->peer, REFILL_ALL);
    lane_send(route, "BARRIER %llu %d", number, __builtin_popcountll(senders));
    for (unsigned i = 0; i < SHARDS_MAX; i++) {
        struct route *link = (senders & bit_of(i)) == 0 ? NULL : lane_at(lanes, LANE_OUT, i);

        if (link == NULL)
            continue;
        peer_refill(&link->peer, REFILL_ALL);
        lane_send(link, "%s %llu", link->lane->stage == LANE_ENDING ? "LAST" : "BARRIER", number);
    }
}

/* Begins and ends outgoing lanes. Sends a barrier if a publisher may now use another connection, or one was asked
 * for. */
static void update_sending(struct lanes *lanes, bool has_moved)
{
    uint64_t before = lanes->sending;
    bool must_end = !may_send_on_lanes(lanes->route);

    if (must_end)
        lanes->wanted = 0;
    if (must_end || !is_behind(lanes))
        lanes->sending = change_lanes(lanes);
    if (lanes->sending != before || (before != 0 && (has_moved || lanes->is_barrier_asked)))
        send_barrier(lanes, before | lanes->sending);
    if (lanes->is_flush_asked && lanes->route != NULL)
        send_flush(lanes->route);
    lanes->is_barrier_asked = lanes->is_flush_asked = false;
}

static void close_lanes(struct cluster *cluster, struct lanes *lanes)
{
    for (int way = 0; way < LANE_WAYS; way++) {
        for (unsigned i = 0; i < SHARDS_MAX; i++) {
            struct route *link = lane_at(lanes, (enum lane_way)way, i);

            if (link != NULL)
                peer_close(&link->peer, cluster->ends_lanes ? STATUS_SHUTDOWN : STATUS_LANE_ENDED);
        }
    }
    free_lanes(lanes);
}

void lanes_while_stopped(struct cluster *cluster)
{
    bool has_moved = cluster->home->broker->has_moved_peers;

    cluster->home->broker->has_moved_peers = false;
    if (cluster->lanes != NULL)
        /* Each MARK that a lane may wait for precedes the barrier. */
        interest_sync_changes(cluster);
    for (struct lanes *lanes = cluster->lanes, *next; lanes != NULL; lanes = next) {
        next = lanes->next;
        if (lanes->route != NULL && atomic_load(&lanes->shared.failure) != STATUS_OK)
            peer_close(&lanes->route->peer, atomic_load(&lanes->shared.failure));
        if (lanes->route != NULL && lanes->barrier != 0)
            end_barrier_if_reached(lanes);
        if (lanes->route != NULL && lanes->has_had_lanes)
            update_sending(lanes, has_moved);
        if (lanes->route == NULL)
            close_lanes(cluster, lanes);
    }
    for (struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (r->lanes == NULL || r->lanes->barrier == 0)
            peer_continue(&r->peer, WAIT_LANES);
    }
}
