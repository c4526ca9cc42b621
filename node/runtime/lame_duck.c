#include "node/runtime/lame_duck.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/membership.h"
#include "node/runtime/node.h"

#include <stdlib.h>

#define STEP_SECONDS_MAX 1.0
#define STEP_SECONDS_MIN 0.001 /* instead of shorter steps, close several clients in one */

/* Before it closes clients, the node waits for its modules, for example until the members of a work queue have
 * finished their jobs. It waits for at most this part of <closing_seconds>, and asks every MODULES_STEP_SECONDS. */
#define MODULES_PART 0.8
#define MODULES_STEP_SECONDS 0.05

/* --- on the workers' threads ----------------------------------------------------------------- */

struct close_task {
    struct task task; /* first */
    uint32_t count;
};

static void close_some_clients(struct task *task, struct shard *shard)
{
    uint32_t left = ((struct close_task *)task)->count;

    free(task);
    for (struct peer *p = shard->peers; p != NULL && left > 0; p = p->next) {
        if (client_of(p) == NULL || peer_is_ending(p) || client_closes_later(client_of(p)))
            continue;
        peer_close_in_order(p, STATUS_SHUTDOWN);
        left--;
    }
}

/* Connections that have not logged in have nothing to lose. */
static void close_unauthenticated(void *context, struct shard *shard)
{
    (void)context;
    for (struct peer *p = shard->peers; p != NULL; p = p->next) {
        if (client_of(p) != NULL && !client_is_logged_in(client_of(p)))
            peer_close(p, STATUS_SHUTDOWN);
    }
}

/* --- on worker 0's thread -------------------------------------------------------------------- */

static uint32_t node_connection_count(struct node *node)
{
    return atomic_load(&node->broker.connections);
}

static void leave_node(struct lame_duck *duck)
{
    log_event(LOG_INFO, "node.stopping", "after=\"lame duck\"");
    node_leave(duck->node);
}

static struct worker *fullest_worker(struct node *node)
{
    unsigned fullest = 0;

    for (unsigned i = 1; i < node->worker_count; i++) {
        if (node->workers[i].shard.client_count > node->workers[fullest].shard.client_count)
            fullest = i;
    }
    return &node->workers[fullest];
}

static void schedule_next_step(struct lame_duck *duck, double seconds)
{
    struct worker *home = &duck->node->workers[0];

    ev_now_update(home->loop);
    worker_set_timer(home, &duck->timer, seconds);
}

/* A random time, at least half of a step. */
static double random_wait_seconds(struct lame_duck *duck)
{
    struct random *random = &duck->node->workers[0].shard.random;

    return duck->step_seconds * (0.5 + random_below(random, 1000) / 2000.0);
}

/* Returns false while the node has clients. Otherwise stops the node, or schedules another check if the wills of
 * closed devices are still delayed. */
static bool leave_if_empty(struct lame_duck *duck)
{
    if (node_connection_count(duck->node) > 0)
        return false;
    if (atomic_load(&duck->node->broker.lingering_clients) > 0)
        schedule_next_step(duck, MODULES_STEP_SECONDS);
    else
        leave_node(duck);
    return true;
}

/* Closes the next <batch> clients, on the worker that has the most. */
static void on_step(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct lame_duck *duck = timer->data;
    struct close_task *task;

    (void)loop;
    (void)events;
    if (leave_if_empty(duck))
        return;
    task = malloc(sizeof *task);
    if (task != NULL) {
        *task = (struct close_task){.task.done = close_some_clients, .count = duck->batch};
        worker_post(fullest_worker(duck->node), &task->task);
    }
    schedule_next_step(duck, random_wait_seconds(duck));
}

/* Waits for the modules, then spreads the closing of clients over the rest of <closing_seconds>. For example, 100
 * clients in 10 s give steps of at most 0.1 s. Connections that have not logged in are closed at once. They are not
 * in that count, and would use up the steps that are meant for clients. */
static void start_closing(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct lame_duck *duck = timer->data;
    uint64_t count = accounts_count_clients(&duck->node->broker.accounts);

    if (!broker_drain_modules(&duck->node->workers[SHARD_HOME].shard, DRAIN_CLIENTS) &&
        duck->waited_seconds < duck->closing_seconds * MODULES_PART) {
        duck->waited_seconds += MODULES_STEP_SECONDS;
        ev_set_cb(timer, start_closing);
        schedule_next_step(duck, MODULES_STEP_SECONDS);
        return;
    }
    duck->closing_seconds -=
        duck->waited_seconds < duck->closing_seconds ? duck->waited_seconds : 0;
    broker_drain_modules(&duck->node->workers[SHARD_HOME].shard, DRAIN_CLOSING);
    worker_call_all(&duck->node->workers[0].shard, close_unauthenticated, NULL);
    duck->step_seconds = duck->closing_seconds / (count == 0 ? 1 : (double)count);
    if (duck->step_seconds > STEP_SECONDS_MAX)
        duck->step_seconds = STEP_SECONDS_MAX;
    duck->batch = 1;
    if (duck->step_seconds < STEP_SECONDS_MIN) {
        duck->batch = (uint32_t)(STEP_SECONDS_MIN / duck->step_seconds) + 1;
        duck->step_seconds *= duck->batch;
    }
    ev_set_cb(timer, on_step);
    on_step(loop, timer, events);
}

/* Turns lame duck mode on, and tells other nodes and lookup daemons that this node is leaving. Clients get "ldm":
 * true only if they are within broker->move_share, which is all of them unless a drain has lowered it. */
static void announce(struct lame_duck *duck, struct node *node)
{
    duck->node = node;
    duck->is_on = true;
    duck->timer.data = duck;
    system_account_say(&node->workers[SHARD_HOME].shard, ".LAMEDUCK");
    if (cluster_io_is_on(&node->cluster_io)) {
        membership_begin_lame_duck(&node->cluster_io.cluster); /* also sends the clients INFO */
    } else {
        atomic_store(&node->broker.is_lame_duck, true);
        node_update_info(node);
    }
}

void lame_duck_begin(struct lame_duck *duck, struct node *node)
{
    const struct options *options = node->options;

    if (duck->is_on || node->is_leaving)
        return;
    log_event(LOG_INFO, "node.lame_duck", "connections=%u", node_connection_count(node));
    client_ports_close(node);
    ev_init(&duck->timer, start_closing);
    announce(duck, node);
    leaf_io_hand_over(&node->leaf_io);
    if (node_connection_count(node) == 0) {
        leave_node(duck);
        return;
    }
    duck->closing_seconds =
        (double)(options->lame_duck_duration_ns - options->lame_duck_grace_period_ns) / 1e9;
    schedule_next_step(duck, (double)options->lame_duck_grace_period_ns / 1e9);
}

/* --- drain ----------------------------------------------------------------------------------- */

#define ACCEPT_SECONDS_MAX 5.0
#define ASK_STEP_SECONDS 0.1

/* Parts of drain_timeout: see lame_duck.h. */
#define ACCEPT_PART 0.2
#define ASK_PART 0.4
#define CLOSE_PART 0.3
#define RELEASE_PART 0.95

/* All clients have been asked after this much of ASK_PART, so that even the last one can finish its publishes. */
#define ALL_ASKED_PART 0.9

/* A *share* is a fraction of the clients, from 0 to BROKER_MOVE_ALL. A client's cid decides whether the client is
 * within a share. The share grows during a drain, and this task asks the clients that are within <to>, but not
 * within <from>. */
struct ask_task {
    struct task task; /* first */
    uint32_t from;    /* the share that was asked before */
    uint32_t to;
};

/* True for a device, if another node can take it. A device cannot be asked to move, so the node closes it instead.
 * If it were closed only at the end of the drain, the node would have to publish the will before the device could
 * reconnect. */
static bool must_leave_early(struct peer *p)
{
    return client_of(p) != NULL && client_protocols[client_of(p)->port_kind].has_will &&
           p->shard->broker->is_handing_over && !peer_is_ending(p);
}

static void ask_some_clients(struct task *task, struct shard *shard)
{
    struct ask_task ask = *(struct ask_task *)task;

    free(task);
    for (struct peer *p = shard->peers; p != NULL; p = p->next) {
        if (!broker_share_has(ask.to, p->cid) || broker_share_has(ask.from, p->cid))
            continue;
        if (p->kind->info_changed != NULL)
            p->kind->info_changed(p);
        else if (must_leave_early(p))
            peer_close_in_order(p, STATUS_SHUTDOWN);
    }
}

/* A worker is skipped if memory runs out. Its clients are closed later. */
static void ask_share(struct node *node, uint32_t share)
{
    uint32_t before = atomic_exchange(&node->broker.move_share, share);

    for (unsigned i = 0; i < node->worker_count; i++) {
        struct ask_task *ask = malloc(sizeof *ask);

        if (ask == NULL)
            continue;
        *ask = (struct ask_task){.task.done = ask_some_clients, .from = before, .to = share};
        worker_post(&node->workers[i], &ask->task);
    }
}

static void on_ask_step(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct lame_duck *duck = timer->data;
    double asking_seconds = (double)(clock_now_ns() - duck->asking_since_ns) / 1e9;
    double part = asking_seconds / (duck->drain_seconds * ASK_PART);

    if (leave_if_empty(duck))
        return;
    ask_share(duck->node, part >= ALL_ASKED_PART
                              ? BROKER_MOVE_ALL
                              : (uint32_t)(part / ALL_ASKED_PART * BROKER_MOVE_ALL));
    if (part >= 1)
        start_closing(loop, timer, events);
    else
        schedule_next_step(duck, ASK_STEP_SECONDS);
}

static bool has_staying_neighbour(const struct cluster *cluster)
{
    for (const struct route *r = cluster_first_node(cluster); r != NULL; r = cluster_next_node(r)) {
        if (!r->info.ldm && !r->has_left)
            return true;
    }
    return false;
}

static void stop_accepting(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct lame_duck *duck = timer->data;
    struct broker *broker = &duck->node->broker;

    client_ports_close(duck->node);
    atomic_store(&broker->is_handing_over, has_staying_neighbour(broker->cluster));
    broker_drain_modules(&duck->node->workers[SHARD_HOME].shard, DRAIN_PORTS);
    leaf_io_hand_over(&duck->node->leaf_io);
    duck->asking_since_ns = clock_now_ns();
    ev_set_cb(timer, on_ask_step);
    on_ask_step(loop, timer, events);
}

static void on_deadline(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct lame_duck *duck = timer->data;

    (void)loop;
    (void)events;
    log_event(LOG_WARN, "node.drain_timeout", "connections=%u", node_connection_count(duck->node));
    node_leave_at_once(duck->node);
}

void lame_duck_drain(struct lame_duck *duck, struct node *node)
{
    struct ev_loop *loop = node->workers[0].loop;
    double seconds = (double)node->options->drain_timeout_ns / 1e9;
    double accept_seconds = seconds * ACCEPT_PART;

    if (duck->is_on || node->is_leaving)
        return;
    log_event(LOG_INFO, "node.draining", "connections=%u timeout_ms=%llu",
              node_connection_count(node), (unsigned long long)(seconds * 1000));
    duck->is_drain = true;
    node->broker.release_by_ns = clock_now_ns() + (uint64_t)(seconds * RELEASE_PART * 1e9);
    node->leaves_by_ns = clock_now_ns() + (uint64_t)node->options->drain_timeout_ns;
    duck->drain_seconds = seconds;
    duck->closing_seconds = seconds * CLOSE_PART;
    ev_init(&duck->timer, stop_accepting);
    atomic_store(&node->broker.move_share, 0);
    announce(duck, node);
    schedule_next_step(duck,
                       accept_seconds < ACCEPT_SECONDS_MAX ? accept_seconds : ACCEPT_SECONDS_MAX);
    ev_timer_init(&duck->deadline, on_deadline, seconds, 0);
    duck->deadline.data = duck;
    ev_timer_start(loop, &duck->deadline);
}

void lame_duck_stop(struct lame_duck *duck)
{
    if (!duck->is_on)
        return;
    ev_timer_stop(duck->node->workers[0].loop, &duck->timer);
    ev_timer_stop(duck->node->workers[0].loop, &duck->deadline);
}
