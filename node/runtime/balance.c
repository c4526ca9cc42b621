#include "node/runtime/balance.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/waiting.h"
#include "node/broker/cluster/lanes.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/node.h"
#include "node/runtime/stop_the_world.h"

#include <stdlib.h>
#include <string.h>

#define TICK_SECONDS LANES_TICK_SECONDS
#define TICKS_PER_CPU_CHECK 8 /* ticks between two calls of follow_cpus() */
/* The most passes that form_groups() makes. Each pass spreads a group by at least one more connection. */
#define GROUP_ROUNDS 8

/* Each busy shard has its own copy of a backlog, and messages on their way to all others. So by default the node uses
 * one shard for so much of its memory limit, even if the machine has more CPUs. Eviction leaves a shard an eighth of
 * that, which must hold a few messages of 1 MiB in the formats of several protocols. */
#define MEMORY_BYTES_PER_SHARD ((uint64_t)48 << 20)

/* Connections with more pending or waiting output stay: it would be copied while all workers are stopped. */
#define MOVE_PENDING_MAX ((size_t)256 << 10)
/* The limit for all copies of one move. Thousands of clients can share one message, but each would get its own copy. */
#define MOVE_COPIED_MAX ((size_t)4 << 20)

/* Clients can move after their handshake, and so can incoming lanes. Routes always stay on worker 0. */
static bool may_move(const struct connection *conn)
{
    const struct lane *lane = conn->peer == NULL ? NULL : lane_of(conn->peer);

    if (lane != NULL)
        return lane->is_placed;
    return conn->peer != NULL && conn->peer->type == PEER_CLIENT && conn->handshake == NULL &&
           !client_of(conn->peer)->belongs_on_home &&
           !client_protocols[client_of(conn->peer)->port_kind].is_single_threaded;
}

/* Returns how many bytes of a client's output a move has to copy. */
static size_t copied_bytes_of(struct peer *p)
{
    const struct client *c = client_of(p);

    return c == NULL ? 0 : p->outbox.pending + (c->waiting == NULL ? 0 : c->waiting->bytes);
}

/* True if the client must stay on its worker for now: it is finishing its jobs before it is closed, it waits for the
 * confirmation of its messages, or too much output waits for it. */
static bool is_busy_client(struct peer *p)
{
    struct client *c = client_of(p);

    return c != NULL && (client_is_finishing(c) || c->open_receipts > 0 ||
                         copied_bytes_of(p) > MOVE_PENDING_MAX);
}

/* The work that a client has caused so far. One message costs about as much as 256 bytes. */
static uint64_t work_of(const struct peer *p)
{
    return p->in_msgs + p->out_msgs + (p->in_bytes + p->out_bytes) / 256;
}

/* Runs while all workers are stopped. */
static void record_work(struct node *node, void *arg)
{
    struct balance *balance = arg;
    struct worker *from = &node->workers[balance->planned.from];

    for (struct connection *conn = from->connections; conn != NULL; conn = conn->next)
        conn->work_noted = conn->peer == NULL ? 0 : work_of(conn->peer);
}

/* Puts a publisher into the same group as the client that its messages reach. True if a group changed. */
static bool merge_groups(struct worker *worker, struct connection *conn)
{
    struct peer *peer = shard_find(&worker->shard, conn->peer->receiver_cid);
    struct connection *other = peer == NULL ? NULL : peer->owner;

    if (other == NULL || other->group == conn->group)
        return false;
    if (other->group < conn->group)
        conn->group = other->group;
    else
        other->group = conn->group;
    return true;
}

/* Gives connections that exchange messages the same group, also along short chains. They should stay together on one
 * worker. */
static void form_groups(struct worker *worker)
{
    bool has_changed = true;

    for (struct connection *conn = worker->connections; conn != NULL; conn = conn->next)
        conn->group = conn->peer == NULL ? 0 : conn->peer->cid;
    for (int round = 0; round < GROUP_ROUNDS && has_changed; round++) {
        has_changed = false;
        for (struct connection *conn = worker->connections; conn != NULL; conn = conn->next) {
            if (conn->peer != NULL && merge_groups(worker, conn))
                has_changed = true;
        }
    }
}

static size_t collect_candidates(struct worker *worker, struct placement_candidate *candidates)
{
    size_t count = 0;

    form_groups(worker);
    for (struct connection *conn = worker->connections; conn != NULL; conn = conn->next) {
        if (!may_move(conn) || peer_is_closing(conn->peer) || is_busy_client(conn->peer))
            continue;
        candidates[count++] =
            (struct placement_candidate){.connection = conn,
                                         .work = (double)(work_of(conn->peer) - conn->work_noted),
                                         .group = conn->group,
                                         .moved_at_ns = conn->moved_at_ns};
    }
    return count;
}

/* Runs while all workers are stopped. */
static void move_connections(struct node *node, void *arg)
{
    struct balance *balance = arg;
    struct placement_move planned = balance->planned;
    struct worker *from = &node->workers[planned.from];
    struct worker *to = &node->workers[planned.to];
    uint64_t now_ns = clock_now_ns();
    size_t count = table_count(&from->shard.by_cid);
    struct placement_candidate *candidates =
        lanes_are_behind(&node->cluster_io.cluster) ? NULL : calloc(count + 1, sizeof *candidates);
    size_t copied = 0;
    unsigned moved = 0;

    if (candidates == NULL)
        return;
    count = collect_candidates(from, candidates);
    placement_pick(candidates, count, planned.share, now_ns);
    for (size_t i = 0; i < count; i++) {
        struct connection *conn = candidates[i].connection;
        size_t bytes = copied_bytes_of(conn->peer);

        if (candidates[i].goes && copied + bytes <= MOVE_COPIED_MAX && connection_move(conn, to)) {
            copied += bytes;
            moved++;
        }
    }
    free(candidates);
    log_event(LOG_DEBUG, "balance.moved", "connections=%u from=%u to=%u", moved, planned.from,
              planned.to);
}

/* Runs while all workers are stopped. A client that cannot move now asks again with its next history message. */
static void move_misplaced_clients(struct node *node, void *arg)
{
    size_t copied = 0;

    (void)arg;
    if (lanes_are_behind(&node->cluster_io.cluster))
        return;
    for (unsigned i = SHARD_HOME + 1; i < node->worker_count; i++) {
        for (struct peer *p = node->workers[i].shard.peers, *next; p != NULL; p = next) {
            next = p->next;
            if (client_of(p) != NULL && client_of(p)->belongs_on_home && !peer_is_closing(p) &&
                !is_busy_client(p) && copied < MOVE_COPIED_MAX &&
                connection_move(p->owner, &node->workers[SHARD_HOME]))
                copied += copied_bytes_of(p);
        }
    }
}

static void sample_loads(struct balance *balance, struct placement_load *loads)
{
    struct node *node = balance->node;
    uint64_t now_ns = clock_now_ns();
    uint64_t interval_ns = now_ns - balance->sampled_at_ns;

    balance->sampled_at_ns = now_ns;
    for (unsigned i = 0; i < node->worker_count; i++) {
        struct load_of_thread load = load_thread_sample(&balance->threads[i], interval_ns);
        /* A worker that polls for a response (loop/polling.h) uses the CPU, but is not busy. */
        double polling =
            (double)atomic_exchange(&node->workers[i].polling.spent_ns, 0) / (double)interval_ns;

        loads[i] =
            (struct placement_load){.busy = load.busy > polling ? load.busy - polling : 0,
                                    .waiting = load.waiting,
                                    .connections = atomic_load_explicit(
                                        &node->workers[i].connection_count, memory_order_relaxed)};
    }
}

/* Limits the shards in use by <cpus> and by the memory limit. Returns whether their number has changed. */
static bool limit_shards(struct balance *balance, unsigned cpus)
{
    uint64_t bytes = atomic_load(&balance->node->pressure.budget_bytes);
    uint64_t fitting = max_of(bytes / MEMORY_BYTES_PER_SHARD, 1);

    return balance->placement.policy == PLACEMENT_FILL &&
           placement_limit(&balance->placement, (unsigned)min_of(cpus, fitting));
}

/* The affinity, the control group's limits or max_memory may have changed. */
static void follow_cpus(struct balance *balance)
{
    unsigned usable = cpus_usable(&system_dirs_usual);
    struct cpu_mask allowed;

    cpus_allowed(&allowed);
    if (memcmp(allowed.bits, balance->machine.cpus.bits, sizeof allowed.bits) != 0) {
        load_machine_close(&balance->machine);
        load_machine_open(&balance->machine, &allowed, &system_dirs_usual);
    }
    if (limit_shards(balance, usable))
        log_event(LOG_INFO, "cpus.changed", "usable=%u shards=%u of=%u", usable,
                  balance->placement.usable, balance->node->worker_count);
}

static void on_tick(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct balance *balance = timer->data;
    struct placement_load loads[SHARDS_MAX];
    struct placement_sample current = {.loads = loads};

    (void)loop;
    (void)events;
    if (++balance->ticks % TICKS_PER_CPU_CHECK == 0)
        follow_cpus(balance);
    lanes_tick(&balance->node->cluster_io.cluster);
    if (atomic_exchange(&balance->node->broker.has_misplaced_clients, false))
        stop_the_world(balance->node, move_misplaced_clients, NULL);
    sample_loads(balance, loads);
    current.now_ns = balance->sampled_at_ns;
    current.idle_cpus = load_machine_sample_idle(&balance->machine);
    if (balance->is_planned) {
        balance->is_planned = false;
        stop_the_world(balance->node, move_connections, balance);
    } else if (placement_update(&balance->placement, &current, &balance->planned)) {
        balance->is_planned = true;
        stop_the_world(balance->node, record_work, balance);
    }
}

bool balance_start(struct balance *balance, struct node *node, enum placement_policy policy)
{
    struct cpu_mask cpus;

    *balance = (struct balance){.node = node, .sampled_at_ns = clock_now_ns()};
    placement_init(&balance->placement, node->worker_count, policy);
    limit_shards(balance, cpus_usable(&system_dirs_usual));
    balance->threads = calloc(node->worker_count, sizeof *balance->threads);
    if (balance->threads == NULL)
        return false;
    for (unsigned i = 0; i < node->worker_count; i++) {
        if (!load_thread_open(&balance->threads[i], node->workers[i].thread, node->workers[i].tid,
                              &system_dirs_usual))
            return false;
    }
    cpus_allowed(&cpus);
    load_machine_open(&balance->machine, &cpus, &system_dirs_usual);
    ev_timer_init(&balance->ticker, on_tick, TICK_SECONDS, TICK_SECONDS);
    balance->ticker.data = balance;
    ev_timer_start(node->workers[0].loop, &balance->ticker);
    return true;
}

void balance_stop(struct balance *balance)
{
    if (balance->threads == NULL)
        return;
    ev_timer_stop(balance->node->workers[0].loop, &balance->ticker);
    for (unsigned i = 0; i < balance->node->worker_count; i++)
        load_thread_close(&balance->threads[i]);
    load_machine_close(&balance->machine);
    free(balance->threads);
    balance->threads = NULL;
}

unsigned balance_choose(struct balance *balance)
{
    return balance->threads == NULL ? 0 : placement_for_new(&balance->placement);
}

uint64_t balance_shards_in_use(const struct balance *balance)
{
    const struct placement *placement = &balance->placement;
    uint64_t shards = 0;

    for (unsigned i = 0; i < placement->usable; i++) {
        if (placement->policy == PLACEMENT_SPREAD || placement_is_awake(placement, i))
            shards |= UINT64_C(1) << i;
    }
    return shards;
}
