#include "node/runtime/loop/pressure.h"

#include "lib/base/cgroup.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "node/broker/shard/broker.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/eviction.h"
#include "node/runtime/loop/worker.h"

#include <malloc.h>
#include <stdlib.h>

#define SAMPLE_NS (100 * CLOCK_NS_PER_MS)
#define SAMPLE_CONNECTIONS 64 /* one in this many new connections forces an early sample */
#define BASE_TIME_PART 50     /* measuring the base memory may take 1/50 of one thread's time */
#define FOLLOW_SECONDS 1.0

/* A shard does not report small changes of its memory: see report_bytes(). Its count may be off by 256 KiB, and the
 * counts of all shards together by 1/1024 of the budget. */
#define UNREPORTED_BYTES_MAX (UINT64_C(256) << 10)
#define UNREPORTED_SHARE 1024

/* The *hard limit* is 1/8 above the budget. Near it, the node makes sure that its estimate is right. */
#define HARD_LIMIT_PART 8
#define UNCOUNTED_PART_MAX 16 /* see trim_if_underestimated() */

/* Clients that catch up with stored messages may fill the memory up to 75 %, and may always use 1/128 of it. Their
 * chunks can take twice that size, which must not take the node to its limit. */
#define REFILL_PERCENT 75
#define REFILL_PART_MIN 128
#define REFILL_RESERVE_PART 32 /* beyond that, for one chunk of each user */

/* --- the budget --------------------------------------------------------------------------------- */

static struct worker *worker_of_end(struct pressure_end *end)
{
    return (struct worker *)((char *)end - offsetof(struct worker, pressure));
}

/* Returns whether the budget has changed. */
static bool update_budget(struct pressure *pressure)
{
    struct memory_limit limit = memory_limit_read(&system_dirs_usual);
    bool is_default = pressure->max_memory_bytes == 0;
    uint64_t bytes = is_default ? memory_budget_default(limit.bytes) : pressure->max_memory_bytes;

    atomic_store(&pressure->cgroup_bytes, limit.is_of_cgroup ? limit.bytes : 0);
    atomic_store(&pressure->counts_buffers,
                 limit.is_of_cgroup && cgroup_kernel_memory(&system_dirs_usual).counts_buffers);
    if (atomic_exchange(&pressure->budget_bytes, bytes) == bytes)
        return false;
    if (is_default) {
        log_event(LOG_INFO, "memory.limit", "%s=%llu budget=%llu",
                  limit.is_of_cgroup ? "cgroup" : "machine", (unsigned long long)limit.bytes,
                  (unsigned long long)bytes);
    }
    return true;
}

void pressure_wake_workers(struct pressure *pressure, const struct pressure_end *except)
{
    for (unsigned i = 0; i < pressure->shard_count; i++) {
        struct worker *worker = worker_of_end(pressure->ends[i]);

        if (pressure->ends[i] != except)
            ev_async_send(worker->loop, &worker->woken);
    }
}

/* Idle shards sleep on while the node has plenty of memory, because no rule applies then. */
static void follow_limit(struct ev_loop *, ev_timer *timer, int)
{
    struct pressure *pressure = timer->data;
    bool has_new_budget = update_budget(pressure);
    bool has_plenty = pressure_used_bytes(pressure) <
                      atomic_load(&pressure->budget_bytes) / PRESSURE_BACKLOG_PART;

    if (has_new_budget || !has_plenty || !pressure->had_plenty)
        pressure_wake_workers(pressure, pressure->ends[SHARD_HOME]);
    pressure->had_plenty = has_plenty;
}

void pressure_choose(struct pressure *pressure, int64_t max_memory_bytes, struct ev_loop *loop)
{
    pressure_stop(pressure, loop);
    ev_timer_init(&pressure->follower, follow_limit, FOLLOW_SECONDS, FOLLOW_SECONDS);
    pressure->follower.data = pressure;
    pressure->max_memory_bytes = (uint64_t)max_memory_bytes;
    follow_limit(loop, &pressure->follower, 0);
    ev_timer_start(loop, &pressure->follower);
}

void pressure_start(struct pressure *pressure)
{
    uint64_t resident;

    /* With an arena for each thread, no shard can use the memory that another one has freed, until the next trim. A
     * node that has a whole machine accepts that, so that its shards do not compete for the allocator's lock. */
    if (pressure->max_memory_bytes != 0 || atomic_load(&pressure->cgroup_bytes) != 0)
        mallopt(M_ARENA_MAX, 1);
    pressure->automatic_unread_bytes = tcp_socket_automatic_unread_bytes();
    if (memory_used_bytes(&system_dirs_usual, &resident))
        pressure->program_bytes = (int64_t)(resident - memory_allocated_bytes());
}

void pressure_stop(struct pressure *pressure, struct ev_loop *loop)
{
    ev_timer_stop(loop, &pressure->follower);
}

void pressure_attach(struct pressure_end *end, struct pressure *pressure)
{
    end->pressure = pressure;
    end->budget.bytes = atomic_load(&pressure->budget_bytes);
    pressure->ends[pressure->shard_count++] = end;
}

void pressure_end_fini(struct pressure_end *end)
{
    free(end->victims);
    *end = (struct pressure_end){.pressure = end->pressure};
}

/* --- the memory in use -------------------------------------------------------------------------- */

/* Returns the memory of the messages at all shards and between them. A shard that receives a block subtracts it from
 * <transit_bytes> before it adds it to <block_bytes>. This function reads the two in the opposite order, so it never
 * counts that block twice. */
static uint64_t sum_block_bytes(struct pressure *pressure)
{
    uint64_t sum = 0;
    int64_t transit;

    for (unsigned i = 0; i < pressure->shard_count; i++)
        sum += atomic_load_explicit(&pressure->block_bytes[i], memory_order_acquire);
    transit = atomic_load_explicit(&pressure->transit_bytes, memory_order_relaxed);
    return sum + (transit > 0 ? (uint64_t)transit : 0);
}

/* Adds this shard's changes to the memory that is on its way between shards. That memory can be large: while a shard
 * waits for a CPU, 1024 records with large messages can pile up in each ring to it. */
static void report_transit(struct pressure *pressure, struct shard *shard)
{
    if (shard->shard_messages.transit_bytes == 0)
        return;
    atomic_fetch_add(&pressure->transit_bytes, shard->shard_messages.transit_bytes);
    shard->shard_messages.transit_bytes = 0;
}

uint64_t pressure_used_bytes(struct pressure *pressure)
{
    return atomic_load(&pressure->besides_bytes) + atomic_load(&pressure->kernel_bytes) +
           sum_block_bytes(pressure);
}

/* Returns the memory of waiting messages in the whole node, including the kernel's socket buffers. */
static uint64_t sum_message_bytes(struct pressure *pressure)
{
    uint64_t kernel = atomic_load(&pressure->kernel_bytes);

    return sum_block_bytes(pressure) + kernel -
           min_of(kernel, atomic_load(&pressure->kernel_object_bytes));
}

/* Returns the base memory in percent of the budget, if the process uses <bytes>. The stores of last values count
 * with their whole reserved part, however much they contain. So new clients never take the room of the stores, and
 * are never refused because a store has grown. */
static unsigned base_percent(const struct pressure_end *end, const struct store_settings *stores,
                             uint64_t bytes)
{
    struct pressure *pressure = end->pressure;
    uint64_t others = sum_block_bytes(pressure) + stores->stored_bytes;

    bytes = bytes - min_of(bytes, others) + atomic_load(&pressure->kernel_object_bytes);
    return (unsigned)(bytes * 100 / end->budget.bytes) +
           (stores->has_stores ? store_percent(stores) : 0);
}

/* Updates broker->base_memory_percent, which decides whether new clients are refused. Resident memory overstates it:
 * clients that have left leave holes in the heap, which new clients can use. Only the allocator knows the size of
 * the holes. Asking it is slow, so the node does that only if it seems to be full. */
static void sample_base(const struct pressure_end *end, const struct shard *shard,
                        uint64_t resident)
{
    const struct store_settings *stores = &shard->broker->accounts.store_settings;
    struct pressure *pressure = end->pressure;
    unsigned percent = base_percent(end, stores, resident);
    uint64_t holes = 0;

    if (percent >= FULL_FOR_END_USERS_PERCENT) {
        uint64_t begun_ns = clock_thread_ns();
        uint64_t needed;

        if (shard->now_ns < atomic_load(&pressure->base_due_ns))
            return;
        needed = memory_allocated_bytes() + (uint64_t)pressure->program_bytes;
        for (unsigned i = 0; i < pressure->shard_count; i++)
            needed -= min_of(needed, atomic_load(&pressure->spare_bytes[i]));
        holes = resident - min_of(resident, needed);
        percent = base_percent(end, stores, resident - holes);
        atomic_store(&pressure->base_due_ns,
                     shard->now_ns + (clock_thread_ns() - begun_ns) * BASE_TIME_PART);
    }
    atomic_store(&pressure->hole_bytes, holes);
    atomic_store(&pressure->hole_bytes_min, min_of(holes, atomic_load(&pressure->hole_bytes_min)));
    atomic_store(&shard->broker->base_memory_percent, percent);
}

static uint64_t hard_limit_bytes(const struct pressure_end *end)
{
    return end->budget.bytes + end->budget.bytes / HARD_LIMIT_PART;
}

/* Without a control group's limit, the kernel bounds the memory of sockets itself (tcp_mem). */
static void sample_kernel(const struct pressure_end *end)
{
    struct pressure *pressure = end->pressure;
    uint64_t limit = atomic_load(&pressure->cgroup_bytes);
    struct cgroup_kernel_memory kernel = {};
    uint64_t sockets = 0;

    for (unsigned i = 0; i < pressure->shard_count; i++)
        sockets += atomic_load(&worker_of_end(pressure->ends[i])->connection_count);
    if (limit != 0)
        kernel = memory_budget_count_kernel(cgroup_kernel_memory(&system_dirs_usual), sockets,
                                            end->budget.bytes, limit);
    atomic_store(&pressure->kernel_bytes, kernel.object_bytes + kernel.buffer_bytes);
    atomic_store(&pressure->kernel_object_bytes, kernel.object_bytes);
}

/* Reads from the system what the workers do not count themselves. One worker does it for all, every SAMPLE_NS. Near
 * the hard limit it does so more often, because memory can grow by about a byte per nanosecond.
 *
 * <besides_bytes> is the resident memory minus the peak of the messages, not minus their current size. After a burst
 * of 100 MiB has been delivered, the allocator keeps that memory for the next messages. It is still resident, but
 * must not count as used. */
static void sample_if_due(const struct pressure_end *end, const struct shard *shard)
{
    struct pressure *pressure = end->pressure;
    uint64_t blocks = atomic_load(&pressure->block_bytes_peak);
    uint64_t sampled_ns = atomic_load_explicit(&pressure->sampled_ns, memory_order_relaxed);
    uint64_t headroom = hard_limit_bytes(end) -
                        min_of(hard_limit_bytes(end), atomic_load(&pressure->resident_bytes));
    uint64_t used;

    if (shard->now_ns < sampled_ns + min_of(PRESSURE_SAMPLE_NS_MIN + headroom, SAMPLE_NS) ||
        !atomic_compare_exchange_strong(&pressure->sampled_ns, &sampled_ns, shard->now_ns))
        return;
    sample_kernel(end);
    if (memory_used_bytes(&system_dirs_usual, &used)) {
        atomic_store(&pressure->resident_bytes, used);
        atomic_store(&pressure->besides_bytes, used > blocks ? used - blocks : 0);
        sample_base(end, shard, used);
    }
}

/* Returns the memory that the shard has allocated, but may not be using. That includes the missing part of
 * unfinished messages and the cache of plans, because the system provides their pages only when they are written. */
static uint64_t spare_bytes_of(const struct shard *shard)
{
    return shard->blocks.spare_bytes + shard->slices.spare_count * SLICE_BYTES +
           shard->blocks.bytes_unfilled +
           (shard->delivery->plans.plans == NULL ? 0 : PLAN_CACHE_SLOTS * sizeof(struct plan));
}

/* Stores a shard's count where other shards can read it. All shards read these counts after each input, so each
 * store costs them a cache miss. Small changes are therefore skipped while there is enough memory. */
static void report_bytes(const struct pressure_end *end, _Atomic uint64_t *reported, uint64_t bytes)
{
    uint64_t before = atomic_load_explicit(reported, memory_order_relaxed);
    uint64_t change = bytes > before ? bytes - before : before - bytes;

    if (end->budget.is_high || change >= UNREPORTED_BYTES_MAX ||
        change * end->pressure->shard_count >= end->budget.bytes / UNREPORTED_SHARE)
        atomic_store_explicit(reported, bytes, memory_order_release);
}

/* Returns the shard's part of the memory up to the hard limit. What the budget has left is divided by connections, and
 * the rest equally. So even a full node has some, and eviction can choose the victims. */
static uint64_t free_bytes_of(const struct pressure_end *end, const struct shard *shard,
                              uint64_t used)
{
    uint64_t own = table_count(&shard->by_cid) + 1;
    uint64_t all = max_of(atomic_load(&shard->broker->connections), own);

    return (end->budget.bytes - min_of(used, end->budget.bytes)) / all * own +
           end->budget.bytes / HARD_LIMIT_PART / broker_used_shard_count(shard->broker);
}

void pressure_measure(struct pressure_end *end, struct shard *shard)
{
    struct pressure *pressure = end->pressure;
    uint64_t blocks;
    uint64_t messages;
    uint64_t used;

    report_transit(pressure, shard);
    report_bytes(end, &pressure->block_bytes[shard->index], shard_message_bytes(shard));
    report_bytes(end, &pressure->spare_bytes[shard->index], spare_bytes_of(shard));
    blocks = sum_block_bytes(pressure);
    if (blocks > atomic_load_explicit(&pressure->block_bytes_peak, memory_order_relaxed))
        atomic_store(&pressure->block_bytes_peak, blocks);
    sample_if_due(end, shard);
    used = pressure_used_bytes(pressure);
    messages = sum_message_bytes(pressure);
    memory_budget_update(&end->budget, used);
    shard->blocks.is_scarce = end->budget.is_high;
    shard->memory = (struct shard_memory){
        .limit_bytes = end->budget.bytes,
        .message_bytes = blocks,
        .base_bytes = used - min_of(used, messages),
        .waiting_bytes_max = shard->waiting_bytes + free_bytes_of(end, shard, used),
        .has_backlog = blocks > end->budget.bytes / PRESSURE_BACKLOG_PART,
        .is_under_pressure = memory_budget_is_under_pressure(&end->budget, messages)};
    shard->memory.is_full = shard->memory.is_under_pressure && used > end->budget.bytes;
}

uint64_t pressure_excess_bytes(const struct pressure_end *end)
{
    uint64_t used = end->budget.is_high ? pressure_used_bytes(end->pressure) : 0;

    return used - min_of(used, end->budget.bytes);
}

void pressure_update(struct pressure_end *end, struct shard *shard)
{
    pressure_measure(end, shard);
    shard->must_end_turn = shard->memory.is_full;
}

bool pressure_wants_trim(const struct pressure_end *end)
{
    struct pressure *pressure = end->pressure;
    struct memory_budget resident = {.bytes = end->budget.bytes};
    uint64_t used = atomic_load(&pressure->resident_bytes) + atomic_load(&pressure->kernel_bytes);
    uint64_t much = end->budget.bytes / 8;

    memory_budget_update(&resident, used);
    return resident.is_high &&
           (atomic_load(&pressure->block_bytes_peak) > sum_block_bytes(pressure) + much ||
            atomic_load(&pressure->hole_bytes) > atomic_load(&pressure->hole_bytes_min) + much);
}

bool pressure_begin_trim(struct pressure_end *end, uint64_t now_ns)
{
    uint64_t before_ns = atomic_load(&end->pressure->trimmed_ns);

    return (before_ns == 0 || now_ns >= before_ns + PRESSURE_TRIM_NS) &&
           atomic_compare_exchange_strong(&end->pressure->trimmed_ns, &before_ns, now_ns);
}

void pressure_end_trim(struct pressure_end *end)
{
    atomic_store(&end->pressure->block_bytes_peak, sum_block_bytes(end->pressure));
    atomic_store(&end->pressure->hole_bytes_min, atomic_load(&end->pressure->hole_bytes));
    atomic_store(&end->pressure->sampled_ns, 0);
}

void pressure_subtract(_Atomic uint64_t *sum, uint64_t bytes)
{
    uint64_t before = atomic_load(sum);

    while (!atomic_compare_exchange_weak(sum, &before, before > bytes ? before - bytes : 0))
        continue;
}

void pressure_note_release(struct pressure_end *end, uint64_t bytes)
{
    pressure_subtract(&end->pressure->block_bytes_peak, bytes);
}

void pressure_trim_now(struct pressure_end *end, struct shard *shard)
{
    block_pool_trim(&shard->blocks);
    slice_pool_trim(&shard->slices, SIZE_MAX);
    malloc_trim(0);
    pressure_end_trim(end);
    pressure_measure(end, shard);
}

/* The memory of an earlier burst counts as free until the next trim, although something else may be using it by now.
 * That must not hide a process that has grown beyond the hard limit. */
static void trim_if_underestimated(struct pressure_end *end, struct shard *shard)
{
    struct pressure *pressure = end->pressure;
    uint64_t resident =
        atomic_load(&pressure->resident_bytes) + atomic_load(&pressure->kernel_bytes);

    if (resident <= hard_limit_bytes(end) ||
        resident <= pressure_used_bytes(pressure) + end->budget.bytes / UNCOUNTED_PART_MAX)
        return;
    pressure_trim_now(end, shard);
}

/* --- the kernel's buffers ----------------------------------------------------------------------- */

#define SOCKETS_SHARE 8 /* all peers of a type may have this part of the default budget */
#define SOCKET_BYTES_MIN (16u << 10) /* for each peer */

/* Returns how much the kernel may hold in each direction for a peer of this type, or 0 if these buffers do not count.
 * It is a power of two, so that it changes rarely. */
static uint32_t socket_share(struct pressure *pressure, enum peer_type type)
{
    uint64_t bytes;

    if (!atomic_load(&pressure->counts_buffers))
        return 0;
    bytes = memory_budget_default(atomic_load(&pressure->cgroup_bytes)) / SOCKETS_SHARE /
            max_of(atomic_load(&pressure->socket_counts[type]), 1);
    return UINT32_C(1) << (63 -
                           __builtin_clzll(min_of(max_of(bytes, SOCKET_BYTES_MIN), INT32_MAX)));
}

/* A receive buffer keeps its automatic size if that cannot exceed the share, because it may then be larger than a fixed
 * one. Routes and subscribers with a rule have their own, low limit for unsent data. */
static void limit_socket(const struct pressure_end *end, const struct connection *conn)
{
    uint32_t share = end->socket_bytes[conn->peer->type];

    tcp_socket_limit_unread(conn->stream.fd,
                            share < end->pressure->automatic_unread_bytes ? share : 0);
    if (conn->peer->type != PEER_ROUTE && !conn->limits_unsent)
        tcp_socket_limit_unsent(conn->stream.fd, share);
}

/* Applies a new socket_share() to the shard's peers of that type. A share that has merely doubled is ignored. Otherwise
 * one client that comes and goes at the boundary would cause system calls for all sockets each time. */
static void share_sockets(struct pressure_end *end, enum peer_type type)
{
    uint32_t share = socket_share(end->pressure, type);

    if (share == end->socket_bytes[type] || (share != 0 && share == end->socket_bytes[type] * 2))
        return;
    end->socket_bytes[type] = share;
    for (struct connection *conn = worker_of_end(end)->connections; conn != nullptr;
         conn = conn->next) {
        if (conn->peer != nullptr && conn->peer->type == type)
            limit_socket(end, conn);
    }
}

void pressure_add_socket(struct pressure_end *end, const struct connection *conn)
{
    atomic_fetch_add(&end->pressure->socket_counts[conn->peer->type], 1);
    share_sockets(end, conn->peer->type);
    if (end->socket_bytes[conn->peer->type] != 0)
        limit_socket(end, conn);
    if (conn->peer->cid % SAMPLE_CONNECTIONS == 0)
        atomic_store(&end->pressure->sampled_ns, 0);
}

void pressure_remove_socket(struct pressure_end *end, const struct connection *conn)
{
    atomic_fetch_sub(&end->pressure->socket_counts[conn->peer->type], 1);
}

/* --- each turn --------------------------------------------------------------------------------- */

/* See client/stored.h. One turn gets a quarter of the free memory, since a chunk can occupy more than its size. */
static void set_refill_allowance(const struct pressure_end *end, struct shard *shard)
{
    uint64_t limit = end->budget.bytes / 100 * REFILL_PERCENT;
    uint64_t room = limit - min_of(limit, pressure_used_bytes(end->pressure));
    unsigned shards = broker_used_shard_count(shard->broker);

    shard->refills.bytes_max = max_of(end->budget.bytes / REFILL_PART_MIN / shards,
                                      room == 0 ? 0 : shard->refills.bytes + room / 4 / shards);
    shard->refills.reserve_bytes_max =
        shard->memory.is_under_pressure ? 0 : end->budget.bytes / REFILL_RESERVE_PART / shards;
}

static void log_pressure(struct pressure_end *end, const struct shard *shard)
{
    if (shard->memory.is_under_pressure == end->has_logged_pressure)
        return;
    end->has_logged_pressure = shard->memory.is_under_pressure;
    log_event(end->has_logged_pressure ? LOG_WARN : LOG_INFO, "memory.pressure",
              "action=%s used=%llu budget=%llu shard=%u",
              end->has_logged_pressure ? "slow_publishers" : "none",
              (unsigned long long)pressure_used_bytes(end->pressure),
              (unsigned long long)end->budget.bytes, shard->index);
}

void pressure_turn(struct pressure_end *end, struct worker *worker)
{
    struct shard *shard = &worker->shard;
    struct store_settings *stores = &shard->broker->accounts.store_settings;
    uint64_t budget_bytes = atomic_load(&end->pressure->budget_bytes);

    if (budget_bytes != end->budget.bytes)
        end->budget = (struct memory_budget){.bytes = budget_bytes};
    if (shard->index == SHARD_HOME && atomic_load(&stores->memory_bytes) != budget_bytes)
        atomic_store(&stores->memory_bytes, budget_bytes);
    for (enum peer_type type = PEER_CLIENT; type < PRESSURE_PEER_TYPES; type++)
        share_sockets(end, type);
    pressure_measure(end, shard);
    log_pressure(end, shard);
    trim_if_underestimated(end, shard);
    eviction_turn(end, worker);
    set_refill_allowance(end, shard);
}
