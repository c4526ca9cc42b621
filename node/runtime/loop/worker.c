#include "node/runtime/loop/worker.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lib/websocket/websocket_stream.h"
#include "node/broker/login/end_user_limits.h"
#include "node/broker/session/turn.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/peer.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/handshake.h"
#include "node/runtime/loop/shared_lock.h"
#include "node/runtime/loop/unfinished_logins.h"

#include <malloc.h>
#include <sched.h>
#include <stdlib.h>
#include <unistd.h>

/* --- tasks from other threads ---------------------------------------------------------------- */

/* While the node stops, sets a task aside instead of running it, and returns true. A peer may still point to the
 * task, so worker_discard_tasks() frees it only after all peers are gone. */
static bool discard_if_stopping(struct worker *worker, struct task *task)
{
    if (task->discard == NULL || !worker->is_stopping)
        return false;
    task->next = atomic_exchange(&worker->discarded, task);
    return true;
}

void worker_discard_tasks(struct worker *worker)
{
    for (struct task *task = worker->discarded, *next; task != NULL; task = next) {
        next = task->next;
        task->discard(task);
    }
}

void worker_post(struct worker *worker, struct task *task)
{
    if (discard_if_stopping(worker, task))
        return;
    pthread_mutex_lock(&worker->tasks_lock);
    task->next = worker->tasks;
    worker->tasks = task;
    pthread_mutex_unlock(&worker->tasks_lock);
    ev_async_send(worker->loop, &worker->woken);
}

/* Implements task_send(). All workers are in one array, in the order of their shards. */
static void post_task(struct shard *from, struct task *task, unsigned to)
{
    worker_post(worker_of(from) - from->index + to, task);
}

/* A task for which worker 0 waits. */
struct call {
    struct task task; /* first */
    void (*act)(void *context, struct shard *shard);
    void *context;
    sem_t done;
};

static void run_call(struct task *task, struct shard *shard)
{
    struct call *call = (struct call *)task;

    call->act(call->context, shard);
    sem_post(&call->done);
}

void worker_call(struct worker *worker, void (*act)(void *context, struct shard *shard),
                 void *context)
{
    struct call call = {
        .task = {.done = run_call, .is_urgent = true}, .act = act, .context = context};

    if (!worker->has_thread) {
        act(context, &worker->shard);
        return;
    }
    sem_init(&call.done, 0, 0);
    worker_post(worker, &call.task);
    while (sem_wait(&call.done) != 0)
        continue; /* interrupted by a signal */
    sem_destroy(&call.done);
}

void worker_call_all(struct shard *home, void (*act)(void *context, struct shard *shard),
                     void *context)
{
    for (unsigned i = 0; i < worker_of(home)->count; i++)
        worker_call(worker_of(home) + i, act, context);
}

/* Moves the posted tasks to <ready>, the oldest first. */
static void take_posted(struct worker *worker)
{
    struct task **end = &worker->ready;
    struct task *newest;
    struct task *oldest = NULL;

    pthread_mutex_lock(&worker->tasks_lock);
    newest = worker->tasks;
    worker->tasks = NULL;
    pthread_mutex_unlock(&worker->tasks_lock);
    while (newest != NULL) {
        struct task *next = newest->next;

        worker->urgent += newest->is_urgent;
        newest->next = oldest;
        oldest = newest;
        newest = next;
    }
    while (*end != NULL)
        end = &(*end)->next;
    *end = oldest;
}

/* Runs tasks for <max_ns>, at least one, and all if one of them is urgent. False if there may be more. */
static bool run_tasks(struct worker *worker, uint64_t max_ns)
{
    uint64_t begun_ns = clock_now_ns();

    worker->shard.now_ns = begun_ns;
    take_posted(worker);
    while (worker->ready != NULL) {
        struct task *task = worker->ready;

        worker->ready = task->next;
        worker->urgent -= task->is_urgent;
        if (!discard_if_stopping(worker, task))
            task->done(task, &worker->shard);
        worker->shard.now_ns = clock_now_ns();
        if (worker->urgent == 0 && worker->shard.now_ns - begun_ns >= max_ns)
            return false;
    }
    return true;
}

/* The time for tasks in one turn. Each new client is a task, and thousands at once must not delay messages. */
#define TASKS_NS (CLOCK_NS_PER_MS / 4)

static void run_posted_tasks(struct ev_loop *loop, ev_async *watcher, int events)
{
    struct worker *worker = watcher->data;

    (void)events;
    if (!run_tasks(worker, TASKS_NS))
        ev_async_send(loop, watcher); /* goes on in the next turn */
}

void worker_set_timer(struct worker *worker, ev_timer *timer, double seconds)
{
    ev_timer_stop(worker->loop, timer);
    ev_timer_set(timer, seconds, 0);
    ev_timer_start(worker->loop, timer);
}

/* --- returning memory to the system ---------------------------------------------------------- */

/* To *trim* is to return free memory to the system. malloc_trim() blocks all shards, for up to 0.1 s after half a
 * million subscriptions have gone. So a trim waits TRIM_SECONDS, and longer if the last one was slow: after a trim
 * of 0.1 s, the next waits 110 s. The *_PRESSURE values apply under memory pressure. */
#define TRIM_SECONDS 10
#define TRIM_SHARE 0.001 /* trimming may take this share of the time */
#define TRIM_SECONDS_PRESSURE 0.5
#define TRIM_SHARE_PRESSURE 0.05
#define TRIM_SLICES 8192 /* in one turn: about a millisecond */

static void trim_memory(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct worker *worker = timer->data;
    uint64_t used_ns = clock_thread_ns(); /* waiting for a CPU must not delay the next trim */

    (void)loop;
    (void)events;
    block_pool_trim(&worker->shard.blocks);
    slice_pool_trim(&worker->shard.slices, TRIM_SLICES);
    if (worker->shard.slices.spare != NULL) {
        worker_set_timer(worker, &worker->trimmer, 0);
        return;
    }
    if (!pressure_begin_trim(&worker->pressure, clock_now_ns())) {
        /* another worker has just done it, perhaps too early for this one */
        worker_trim_soon(worker);
        return;
    }
    malloc_trim(0);
    pressure_end_trim(&worker->pressure);
    worker->trim_seconds = (double)(clock_thread_ns() - used_ns) / 1e9;
}

void worker_trim_soon(struct worker *worker)
{
    if (!ev_is_active(&worker->trimmer))
        worker_set_timer(worker, &worker->trimmer,
                         TRIM_SECONDS + worker->trim_seconds / TRIM_SHARE);
}

/* Under memory pressure, free memory is urgently needed elsewhere in the control group. */
static void trim_under_pressure(struct worker *worker)
{
    double seconds = TRIM_SECONDS_PRESSURE + worker->trim_seconds / TRIM_SHARE_PRESSURE;

    if (pressure_wants_trim(&worker->pressure) &&
        (!ev_is_active(&worker->trimmer) ||
         ev_timer_remaining(worker->loop, &worker->trimmer) > seconds))
        worker_set_timer(worker, &worker->trimmer, seconds);
}

/* --- turns ----------------------------------------------------------------------------------- */

static void serve_peer(struct peer *p, bool is_dirty)
{
    connection_serve(p->owner, is_dirty);
}

static void write_peer(struct peer *p)
{
    connection_flush(p->owner);
}

static void publish_records(struct shard *shard)
{
    shard_rings_publish(((struct worker *)shard)->shard_rings);
}

static uint64_t now_ns(const struct shard *shard)
{
    (void)shard;
    return clock_now_ns();
}

static uint64_t thread_ns(const struct shard *shard)
{
    (void)shard;
    return clock_thread_ns();
}

static const struct turn_callbacks turn_callbacks = {
    .serve = serve_peer, .write = write_peer, .publish = publish_records, .now_ns = now_ns};

static bool has_handshakes(const struct worker *worker)
{
    return ev_is_active(&worker->handshakes.sleepless);
}

void worker_free_peer(struct peer *p)
{
    while (!peer_shed(p))
        continue;
    connection_flush(p->owner);
}

void worker_free_closing(struct worker *worker)
{
    for (struct peer *p = worker->shard.peers, *next; p != NULL; p = next) {
        next = p->next;
        if (peer_is_closing(p))
            worker_free_peer(p);
    }
}

/* Makes the loop wake up at the shard's earliest deadline. */
static void reschedule_ticker(struct worker *worker)
{
    uint64_t due = turn_next_due(&worker->shard);
    double in_seconds;

    if (due == worker->ticker_due_ns)
        return;
    worker->ticker_due_ns = due;
    ev_timer_stop(worker->loop, &worker->ticker);
    if (due == TIMERS_NEVER)
        return;
    in_seconds = ((double)due - (double)clock_now_ns()) / 1e9;
    ev_now_update(worker->loop);
    ev_timer_set(&worker->ticker, in_seconds > 0 ? in_seconds : 0, 0);
    ev_timer_start(worker->loop, &worker->ticker);
}

/* Releases the publishers that waited for room in the rings. */
static void release_early(struct worker *worker)
{
    if (worker->waits_for_room &&
        worker->accounts_done != worker->shard.shard_messages.accounts_done)
        worker_release_paused(worker);
}

/* Delivers what other shards have sent. */
static void worker_receive(struct worker *worker)
{
    shard_rings_receive(worker->shard_rings);
    step_end(&worker->shard);
    release_early(worker);
}

/* The stores of last values cannot reach the runtime, so they ask for a trim with a flag. */
static void trim_after_last_values(struct worker *worker)
{
    _Atomic bool *is_wanted = &worker->shard.broker->accounts.store_settings.wants_trim;

    if (atomic_load_explicit(is_wanted, memory_order_relaxed) && atomic_exchange(is_wanted, false))
        worker_trim_soon(worker);
}

static bool may_poll(struct worker *worker)
{
    return !worker->shard.options->no_polling &&
           polling_is_affordable(&worker->polling, &system_dirs_usual, worker->shard.now_ns);
}

/* Whether to stay awake after a turn that began at <begun_ns>, when the shard had been busy for <busy_ns>. */
static bool keeps_polling(struct worker *worker, uint64_t begun_ns, uint64_t busy_ns)
{
    struct shard *shard = &worker->shard;
    struct polling_turn turn = {.begun_ns = begun_ns,
                                .work_ns = shard->busy_ns - busy_ns,
                                .has_request = shard->delivery->has_request && may_poll(worker)};

    shard->delivery->has_request = false;
    if (!polling_goes_on(&worker->polling, &turn))
        return false;
    if (turn.work_ns == 0)
        sched_yield(); /* the responder may need this CPU */
    return true;
}

/* Does the work of a turn: delivers what other shards have sent, reads and writes the ready connections, continues
 * TLS handshakes, and checks the memory. Then decides whether the loop may sleep. While the idle watcher is active,
 * libev only polls the sockets. */
static void on_turn_end(struct ev_loop *loop, ev_prepare *watcher, int events)
{
    struct worker *worker = watcher->data;
    struct shard *shard = &worker->shard;
    uint64_t begun_ns = shard->now_ns;
    uint64_t busy_ns = shard->busy_ns;
    bool goes_on;

    (void)events;
    step_end(shard); /* of tasks from other threads */
    peer_end_poll(shard);
    worker_receive(worker);
    turn_serve(shard, &turn_callbacks, has_handshakes(worker));
    handshake_turn(worker);
    unfinished_logins_turn(worker);
    pressure_turn(&worker->pressure, worker);
    trim_under_pressure(worker);
    trim_after_last_values(worker);
    turn_end(shard);
    release_early(worker);
    shard_rings_publish(worker->shard_rings);
    reschedule_ticker(worker);
    goes_on = turn_goes_on(shard);
    if (!keeps_polling(worker, begun_ns, busy_ns) && !goes_on &&
        shard_rings_may_sleep(worker->shard_rings))
        ev_idle_stop(loop, &worker->sleepless);
    else
        ev_idle_start(loop, &worker->sleepless);
}

static void on_turn_begin(struct ev_loop *loop, ev_check *watcher, int events)
{
    struct worker *worker = watcher->data;

    (void)loop;
    (void)events;
    worker->shard.now_ns = clock_now_ns();
    shard_rings_wake(worker->shard_rings);
}

static void do_nothing_idle(struct ev_loop *loop, ev_idle *watcher, int events)
{
    (void)loop;
    (void)watcher;
    (void)events;
}

static void run_due_timers(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct worker *worker = timer->data;

    (void)loop;
    (void)events;
    worker->ticker_due_ns = TIMERS_NEVER;
    turn_tick(&worker->shard, clock_now_ns());
}

/* --- paused publishers ----------------------------------------------------------------------- */

void worker_add_paused(struct worker *worker, struct connection *conn)
{
    if (conn->is_in_paused_list)
        return;
    conn->is_in_paused_list = true;
    conn->next_paused = NULL;
    *worker->paused_end = conn;
    worker->paused_end = &conn->next_paused;
    worker->waits_for_room |= shard_messages_is_congested(&worker->shard.shard_messages);
    if (!ev_is_active(&worker->pause_timer)) {
        ev_timer_set(&worker->pause_timer, WORKER_PAUSE_MS / 1e3, WORKER_PAUSE_MS / 1e3);
        ev_timer_start(worker->loop, &worker->pause_timer);
    }
}

void worker_release_paused(struct worker *worker)
{
    struct connection *conn = worker->paused;
    uint64_t now_ns = clock_now_ns();

    worker->waits_for_room = false;
    worker->accounts_done = worker->shard.shard_messages.accounts_done;
    worker->paused = NULL;
    worker->paused_end = &worker->paused;
    while (conn != NULL) {
        struct connection *next = conn->next_paused;

        conn->is_in_paused_list = false;
        if (end_user_wait_ns(conn->peer, now_ns) > 0 || connection_must_wait_for_room(conn))
            worker_add_paused(worker, conn);
        else
            connection_end_pause(conn);
        conn = next;
    }
    if (worker->paused == NULL)
        ev_timer_stop(worker->loop, &worker->pause_timer);
}

static void on_pause_timer(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)events;
    worker_release_paused(timer->data);
}

/* --- stalls of the node ---------------------------------------------------------------------- */

#define HEARTBEAT_SECONDS 0.5
#define STALL_NS CLOCK_NS_PER_SEC              /* a longer time between two heartbeats is a stall */
#define AFTER_STALL_NS (10 * CLOCK_NS_PER_SEC) /* how long sockets are checked after a stall */
#define LONG_STALL_NS (10 * CLOCK_NS_PER_SEC)  /* the JavaScript client gives up after 12 s */
#define TCP_CLOCK_ERROR_NS (20 * CLOCK_NS_PER_MS)

/* Returns when the last stall ended. After a stall, any worker may run before the overdue heartbeat. */
static uint64_t last_stall_end_ns(const struct worker *home, uint64_t at_ns)
{
    return at_ns > home->heartbeat_ns + STALL_NS ? at_ns : home->stall_ended_ns;
}

static bool was_last_stall_long(const struct worker *home, uint64_t at_ns)
{
    uint64_t beat_ns = home->heartbeat_ns;

    return at_ns > beat_ns + STALL_NS ? at_ns > beat_ns + LONG_STALL_NS : home->was_stall_long;
}

static void on_heartbeat(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct worker *home = timer->data;
    uint64_t at_ns = clock_now_ns();

    (void)loop;
    (void)events;
    home->stall_ended_ns = last_stall_end_ns(home, at_ns);
    home->was_stall_long = was_last_stall_long(home, at_ns);
    home->heartbeat_ns = at_ns;
}

/* Implements is_abandoned of struct shard. A TLS client sends an alert when it closes, which hides the age of the data
 * before it. So with TLS, it is enough that the last data arrived before the stall ended.
 *
 * A WebSocket client that gives up leaves its TCP connection open, and its CLOSE frame is behind the messages. After a
 * long stall, it therefore counts as closed. */
static bool is_abandoned(const struct peer *p)
{
    const struct stream *stream = &((const struct connection *)p->owner)->stream;
    uint64_t waited_ns = stream->transport == NULL ? STALL_NS : TCP_CLOCK_ERROR_NS;
    uint64_t at_ns = clock_now_ns();
    const struct worker *home = worker_of(p->shard) - p->shard->index;
    uint64_t ended_ns = last_stall_end_ns(home, at_ns);

    return at_ns < ended_ns + AFTER_STALL_NS &&
           ((websocket_stream_is(stream) && was_last_stall_long(home, at_ns)) ||
            tcp_socket_has_peer_closed(stream->fd)) &&
           tcp_socket_has_old_input(stream->fd, (at_ns + waited_ns - ended_ns) / CLOCK_NS_PER_MS);
}

/* --- start and stop -------------------------------------------------------------------------- */

bool worker_init(struct worker *worker, const struct worker_setup *setup)
{
    uint8_t secret[sizeof worker->shard.secret];
    uint64_t seed;

    *worker =
        (struct worker){.node = setup->node, .count = setup->count, .ticker_due_ns = TIMERS_NEVER};
    worker->paused_end = &worker->paused;
    if (!random_secure(&seed, sizeof seed) || !random_secure(secret, sizeof secret) ||
        !delivery_init(&worker->shard, setup->broker, setup->index, setup->count, seed))
        return false;
    memcpy(worker->shard.secret, secret, sizeof secret);
    worker->shard.callbacks.post = post_task;
    worker->shard.callbacks.visit_all = worker_call_all;
    worker->shard.has_write_progress = connection_has_write_progress;
    worker->shard.has_unread_input = connection_has_unread_input;
    worker->shard.probe_socket = connection_probe_socket;
    worker->shard.is_abandoned = is_abandoned;
    worker->shard.step.clock = (struct step_clock){.now_ns = now_ns, .thread_ns = thread_ns};
    worker->shard.options = setup->options;
    worker->shard.now_ns = clock_now_ns();
    malloc_trim(0); /* the first call initialises the allocator; do it before other threads exist */
    /* Otherwise the allocator merges small freed pieces all at once: 0.4 s for 500,000 subscriptions. */
    mallopt(M_MXFAST, 0);
    worker->scratch = malloc(WORKER_SCRATCH_BYTES);
    worker->loop = worker->scratch == NULL ? NULL : ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
    if (worker->loop == NULL) {
        free(worker->scratch);
        delivery_fini(&worker->shard);
        return false;
    }
    worker->shard.loop = worker->loop;
    worker->shard.free_peer = worker_free_peer;
    worker->shard_rings = shard_rings_attach(setup->shard_rings, &worker->shard, worker->loop);
    pthread_mutex_init(&worker->tasks_lock, NULL);

    ev_prepare_init(&worker->turn_end, on_turn_end);
    worker->turn_end.data = worker;
    ev_prepare_start(worker->loop, &worker->turn_end);
    ev_check_init(&worker->turn_begin, on_turn_begin);
    worker->turn_begin.data = worker;
    ev_check_start(worker->loop, &worker->turn_begin);
    ev_idle_init(&worker->sleepless, do_nothing_idle);
    tls_queue_init(&worker->handshakes, worker->loop);
    ev_async_init(&worker->woken, run_posted_tasks);
    worker->woken.data = worker;
    ev_async_start(worker->loop, &worker->woken);
    ev_init(&worker->ticker, run_due_timers);
    worker->ticker.data = worker;
    ev_init(&worker->trimmer, trim_memory);
    worker->trimmer.data = worker;
    ev_init(&worker->pause_timer, on_pause_timer);
    worker->pause_timer.data = worker;
    ev_timer_init(&worker->heartbeat, on_heartbeat, 0, HEARTBEAT_SECONDS);
    worker->heartbeat.data = worker;
    worker->heartbeat_ns = worker->shard.now_ns;
    if (setup->index == SHARD_HOME)
        ev_timer_start(worker->loop, &worker->heartbeat);
    return true;
}

void worker_fini(struct worker *worker)
{
    if (worker->loop == NULL)
        return;                    /* worker_init() failed before anything was created */
    run_tasks(worker, UINT64_MAX); /* late tasks still own memory and sockets */
    while (worker->connections != NULL)
        connection_abort(worker->connections);
    tls_queue_fini(&worker->handshakes);
    pressure_end_fini(&worker->pressure);
    if (worker->input != NULL)
        block_unref(worker->input);
    free(worker->scratch);
    ev_loop_destroy(worker->loop);
    pthread_mutex_destroy(&worker->tasks_lock);
    delivery_fini(&worker->shard);
    lost_sockets_reset(&worker->lost_sockets, NULL);
}

/* Delivers what other shards have already sent. They may still be sending. */
static void receive_rest(struct worker *worker)
{
    uint64_t end_ns = clock_now_ns() + CLOCK_NS_PER_SEC;

    while (shard_rings_receive(worker->shard_rings) && clock_now_ns() < end_ns)
        shard_rings_publish(worker->shard_rings);
}

/* Writes the outbox until it is empty, or the socket takes no more. May free the peer. */
static void write_rest(struct peer *p)
{
    bool exists = true;

    while (exists && !peer_is_closing(p) && p->outbox.pending > 0 && p->output == OUTPUT_FLOWING) {
        p->shard->now_ns = clock_now_ns();
        p->is_output_paused = false; /* the loop has ended, so no timer will resume the output */
        p->awaited_shards = 0;       /* nor will the answers of other shards arrive */
        exists = connection_flush(p->owner);
    }
    if (exists && peer_is_closing(p))
        connection_flush(p->owner);
}

void worker_run(struct worker *worker)
{
    shared_locks_use_slot(worker->shard.broker->lock.callbacks, worker->shard.index);
    ev_run(worker->loop, 0);
    shared_locks_use_slot(NULL, 0);
    receive_rest(worker);
    for (struct peer *p = worker->shard.peers, *next; p != NULL; p = next) {
        next = p->next;
        write_rest(p);
    }
}

void worker_stop(struct worker *worker)
{
    ev_break(worker->loop, EVBREAK_ALL);
}

static void *run_worker_thread(void *arg)
{
    struct worker *worker = arg;

    worker->tid = gettid();
    sem_post(&worker->started);
    worker_run(worker);
    return NULL;
}

bool worker_start(struct worker *worker)
{
    sem_init(&worker->started, 0, 0);
    worker->has_thread = pthread_create(&worker->thread, NULL, run_worker_thread, worker) == 0;
    if (worker->has_thread)
        sem_wait(&worker->started);
    sem_destroy(&worker->started);
    return worker->has_thread;
}

void worker_join(struct worker *worker)
{
    if (worker->has_thread)
        pthread_join(worker->thread, NULL);
    worker->has_thread = false;
}
