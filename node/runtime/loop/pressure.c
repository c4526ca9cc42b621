#include "node/runtime/loop/pressure.h"

#include "lib/base/array.h"
#include "lib/base/cgroup.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "node/broker/client/client.h"
#include "node/broker/client/waiting.h"
#include "node/broker/cluster/route.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/service_reply.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/lost.h"
#include "node/config/tokens.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/ending.h"
#include "node/runtime/loop/input.h"
#include "node/runtime/loop/worker.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#define SAMPLE_NS (100 * CLOCK_NS_PER_MS)
#define SAMPLE_NS_MIN (5 * CLOCK_NS_PER_MS)
#define SAMPLE_CONNECTIONS 64    /* one in this many new connections forces an early sample */
#define SAMPLE_BYTES (16u << 20) /* and so does this much output of large deliveries */
#define BASE_TIME_PART 50        /* measuring the base memory may take 1/50 of one thread's time */
#define FOLLOW_SECONDS 1.0

/* A shard does not report small changes of its memory: see report_bytes(). Its count may be off by 256 KiB, and the
 * counts of all shards together by 1/1024 of the budget. */
#define UNREPORTED_BYTES_MAX (UINT64_C(256) << 10)
#define UNREPORTED_SHARE 1024

/* A connection that holds less is not closed because of memory pressure, except if is_full_of_messages(). */
#define HELD_BYTES_MIN ((size_t)64 << 10)

/* A route or leaf connection serves many clients. Below the hard limit, it is only closed if it uses 1/8 of the
 * budget. */
#define LINK_PART 8

/* The hard limit is 1/8 above the budget. The last resort spares connections with less memory than this for messages
 * and for other state. It does nothing if all others together hold less than 1/16 of the budget. */
#define HARD_LIMIT_PART 8
#define IDLE_MESSAGE_BYTES 1024
#define IDLE_STATE_BYTES (16u << 10)
#define RELEASABLE_PART_MIN 16
#define UNCOUNTED_PART_MAX 16 /* see trim_if_underestimated() */
#define REGROWTH_PART 64      /* see apply_hard_limit() */

/* Clients that catch up with stored messages may fill the memory up to 75 %, and may always use 1/128 of it. Their
 * portions can pin blocks of OUTBOX_PIN_FACTOR times that size, which must not take the node from 85 % to 95 %. */
#define REFILL_PERCENT 75
#define REFILL_PART_MIN 128

/* A client has stalled if it has read nothing for this long, or has not sent the rest of a message. */
#define STALLED_NS (2 * CLOCK_NS_PER_SEC)

/* A publisher is not paused if its input has added at most this much memory. That is enough for a message to one or
 * two subscribers that keep up. */
#define HARMLESS_BYTES (2 * SLICE_BYTES)

/* A subscriber with less memory for subscriptions never counts as leaking. */
#define LARGE_SUBSCRIBER_BYTES ((uint64_t)1 << 20)

#define END_USER_BYTES_MIN (UINT64_C(16) << 20) /* see close_stalled_end_users() */
#define END_USERS_NS (5 * CLOCK_NS_PER_MS)

/* --- the budget --------------------------------------------------------------------------------- */

static void follow_cgroup(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct pressure *pressure = timer->data;
    uint64_t limit = cgroup_memory_limit_bytes(&system_dirs_usual);
    uint64_t bytes = memory_budget_default(limit);

    (void)loop;
    (void)events;
    if (bytes == atomic_load(&pressure->budget_bytes))
        return;
    atomic_store(&pressure->budget_bytes, bytes);
    log_event(LOG_INFO, "memory.limit", "cgroup=%llu budget=%llu", (unsigned long long)limit,
              (unsigned long long)bytes);
}

void pressure_choose(struct pressure *pressure, int64_t max_memory_bytes, struct ev_loop *loop)
{
    pressure_stop(pressure, loop);
    ev_timer_init(&pressure->follower, follow_cgroup, FOLLOW_SECONDS, FOLLOW_SECONDS);
    pressure->follower.data = pressure;
    atomic_store(&pressure->follows_cgroup, max_memory_bytes == 0);
    if (max_memory_bytes > 0) {
        atomic_store(&pressure->budget_bytes, (uint64_t)max_memory_bytes);
        return;
    }
    follow_cgroup(loop, &pressure->follower, 0);
    ev_timer_start(loop, &pressure->follower);
}

void pressure_start(struct pressure *pressure)
{
    uint64_t resident;

    /* With an arena for each thread, no shard could use the memory that another one has freed. */
    if (atomic_load(&pressure->budget_bytes) != MEMORY_BUDGET_NONE)
        mallopt(M_ARENA_MAX, 1);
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
    pressure->shard_count++;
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

uint64_t pressure_message_bytes(const struct shard *shard)
{
    return shard->blocks.bytes_in_use - shard->blocks.bytes_unfilled + shard->waiting_bytes +
           (shard->slices.count - shard->slices.spare_count) * SLICE_BYTES;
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
           (stores->has_stores ? 100 / STORE_MEMORY_PART : 0);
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
    uint64_t kernel = 0;
    uint64_t used;

    if (shard->now_ns < sampled_ns + min_of(SAMPLE_NS_MIN + headroom, SAMPLE_NS) ||
        !atomic_compare_exchange_strong(&pressure->sampled_ns, &sampled_ns, shard->now_ns))
        return;
    if (memory_used_bytes(&system_dirs_usual, &used)) {
        atomic_store(&pressure->resident_bytes, used);
        atomic_store(&pressure->besides_bytes, used > blocks ? used - blocks : 0);
        sample_base(end, shard, used);
    }
    if (atomic_load(&pressure->follows_cgroup))
        kernel = cgroup_kernel_memory_bytes(&system_dirs_usual);
    atomic_store(&pressure->kernel_bytes, kernel);
    atomic_store(&pressure->kernel_object_bytes,
                 kernel == 0 ? 0 : cgroup_kernel_object_bytes(&system_dirs_usual));
    if (kernel > 0)
        atomic_store(&pressure->counts_kernel, true);
}

/* Returns the memory that the shard has allocated, but may not be using. That includes the missing part of
 * unfinished messages and the cache of plans, because the system provides their pages only when they are written. */
static uint64_t spare_bytes_of(const struct shard *shard)
{
    return shard->blocks.spare_count * BLOCK_BYTES + shard->slices.spare_count * SLICE_BYTES +
           shard->blocks.bytes_unfilled +
           (shard->delivery->plans.plans == NULL ? 0 : PLAN_CACHE_SLOTS * sizeof(struct plan));
}

/* Stores a shard's count where other shards can read it. All shards read these counts after each input, so each
 * store costs them a cache miss. Small changes are therefore skipped while there is enough memory. */
static void report_bytes(const struct pressure_end *end, _Atomic uint64_t *reported, uint64_t bytes)
{
    uint64_t before = atomic_load_explicit(reported, memory_order_relaxed);
    uint64_t change = bytes > before ? bytes - before : before - bytes;

    if (end->level != MEMORY_NORMAL || change >= UNREPORTED_BYTES_MAX ||
        change * end->pressure->shard_count >= end->budget.bytes / UNREPORTED_SHARE)
        atomic_store_explicit(reported, bytes, memory_order_release);
}

static void measure(struct pressure_end *end, struct shard *shard)
{
    struct pressure *pressure = end->pressure;
    uint64_t blocks;

    report_transit(pressure, shard);
    report_bytes(end, &pressure->block_bytes[shard->index], pressure_message_bytes(shard));
    report_bytes(end, &pressure->spare_bytes[shard->index], spare_bytes_of(shard));
    blocks = sum_block_bytes(pressure);
    if (blocks > atomic_load_explicit(&pressure->block_bytes_peak, memory_order_relaxed))
        atomic_store(&pressure->block_bytes_peak, blocks);
    sample_if_due(end, shard);
    end->level = memory_budget_update(&end->budget, pressure_used_bytes(pressure));
    if (end->level != MEMORY_NORMAL)
        end->level = memory_budget_level_for_messages(&end->budget, sum_message_bytes(pressure));
    shard->memory = (struct shard_memory){.limit_bytes = end->budget.bytes,
                                          .message_bytes = blocks,
                                          .is_under_pressure = end->level != MEMORY_NORMAL};
}

void pressure_update(struct pressure_end *end, struct shard *shard)
{
    if (end->budget.bytes != MEMORY_BUDGET_NONE)
        measure(end, shard);
    shard->must_end_turn = end->level == MEMORY_CRITICAL;
}

/* A delivery can ask thousands of times, so this measures only if the shard's memory has changed. */
static bool is_out_of_memory(struct shard *shard)
{
    struct pressure_end *end = &worker_of(shard)->pressure;

    if (shard->blocks.bytes_in_use / SAMPLE_BYTES > end->asked_block_bytes / SAMPLE_BYTES)
        atomic_store(&end->pressure->sampled_ns, 0);
    if (shard->blocks.bytes_in_use != end->asked_block_bytes ||
        shard->shard_messages.transit_bytes != 0)
        pressure_update(end, shard);
    end->asked_block_bytes = shard->blocks.bytes_in_use;
    return end->level == MEMORY_CRITICAL &&
           pressure_used_bytes(end->pressure) > hard_limit_bytes(end);
}

uint64_t pressure_next_due(const struct pressure_end *end, const struct shard *shard)
{
    if (end->budget.bytes == MEMORY_BUDGET_NONE ||
        (shard->peers == NULL && shard->index != SHARD_HOME))
        return TIMERS_NEVER;
    return (shard->now_ns / CLOCK_NS_PER_SEC + 1) * CLOCK_NS_PER_SEC;
}

bool pressure_wants_trim(const struct pressure_end *end)
{
    struct pressure *pressure = end->pressure;
    struct memory_budget resident = {.bytes = end->budget.bytes};
    uint64_t used = atomic_load(&pressure->resident_bytes) + atomic_load(&pressure->kernel_bytes);
    uint64_t much = end->budget.bytes / 8;

    return memory_budget_update(&resident, used) != MEMORY_NORMAL &&
           (atomic_load(&pressure->tolerated_bytes) > 0 ||
            atomic_load(&pressure->block_bytes_peak) > sum_block_bytes(pressure) + much ||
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
    atomic_store(&end->pressure->tolerated_bytes, 0);
}

/* --- the kernel's buffers ----------------------------------------------------------------------- */

#define SOCKETS_SHARE 8              /* all clients together may have this part of the budget */
#define SOCKET_BYTES_MIN (16u << 10) /* for each client */
#define SOCKET_BYTES_MAX (4u << 20)  /* as much as the kernel allows anyway */

/* Returns the size of the kernel's buffers that each client may have, or 0 if the kernel's memory does not count. It
 * is a power of two, so that it changes rarely. */
static uint32_t socket_share(const struct pressure_end *end, const struct shard *shard)
{
    uint64_t clients = atomic_load_explicit(&shard->broker->connections, memory_order_relaxed);
    uint64_t bytes = end->budget.bytes / SOCKETS_SHARE / (clients + 1);
    uint32_t share = SOCKET_BYTES_MAX;

    if (end->budget.bytes == MEMORY_BUDGET_NONE || !atomic_load(&end->pressure->counts_kernel))
        return 0;
    while (share > bytes && share > SOCKET_BYTES_MIN)
        share /= 2;
    return share;
}

void pressure_add_socket(const struct pressure_end *end, const struct peer *p, int fd)
{
    if (end->socket_bytes != 0 && p->type == PEER_CLIENT)
        tcp_socket_limit_buffers(fd, end->socket_bytes);
    if (p->cid % SAMPLE_CONNECTIONS == 0)
        atomic_store(&end->pressure->sampled_ns, 0);
}

/* Applies a new socket_share() to all clients of the shard. A share that has merely doubled is ignored. Otherwise
 * one client that comes and goes at the boundary would cause system calls for all sockets each time. */
static void share_sockets(struct pressure_end *end, struct shard *shard)
{
    uint32_t share = socket_share(end, shard);

    if (share == end->socket_bytes || (share != 0 && share == end->socket_bytes * 2))
        return;
    end->socket_bytes = share;
    for (struct peer *p = shard->peers; p != NULL; p = p->next) {
        const struct connection *conn = p->owner;

        if (p->type == PEER_CLIENT)
            tcp_socket_limit_buffers(conn->stream.fd, share);
    }
}

/* --- the memory of accounts ------------------------------------------------------------------- */

void pressure_end_fini(struct pressure_end *end)
{
    free(end->victims);
    free(end->counted);
    *end = (struct pressure_end){.pressure = end->pressure};
}

static struct account *account_of(const struct connection *conn)
{
    if (conn->peer != NULL)
        return leaf_or_client_account(conn->peer);
    return conn->ending != NULL ? conn->ending->account : NULL;
}

static void add_bytes(struct pressure_end *end, struct account *account, uint64_t bytes)
{
    if (account == NULL || account->index >= end->counted_cap)
        return; /* a route, or an account created just now */
    end->counted[account->index] += bytes;
    atomic_fetch_add(&account->client_bytes, bytes);
}

bool pressure_count_accounts(struct pressure_end *end, struct worker *worker, bool is_wanted)
{
    struct accounts *accounts = &worker->shard.broker->accounts;
    uint32_t before = end->counted_cap;

    if (!array_grow(&end->counted, &end->counted_cap, atomic_load(&accounts->count),
                    sizeof *end->counted))
        return false;
    memset(end->counted + before, 0, (end->counted_cap - before) * sizeof *end->counted);
    for (struct account *a = accounts->first; a != NULL && a->index < end->counted_cap;
         a = accounts_next_local(a)) {
        atomic_fetch_sub(&a->client_bytes, end->counted[a->index]);
        end->counted[a->index] = 0;
        if (is_wanted)
            add_bytes(end, a, service_reply_bytes(&worker->shard, a));
    }
    for (struct connection *conn = worker->connections; conn != NULL && is_wanted;
         conn = conn->next)
        add_bytes(end, account_of(conn),
                  connection_message_bytes(conn) + connection_state_bytes(conn));
    return true;
}

/* Returns how long to wait between two measurements of all connections: <interval_ns>, or more if there are very many
 * connections or pending messages, since a measurement visits each of them. A nanosecond per byte is about 50 ns per
 * slice. */
static uint64_t measuring_interval_ns(const struct shard *shard, uint64_t interval_ns)
{
    return max_of(interval_ns, shard->peer_count * UINT64_C(500) +
                                   (shard->slices.count - shard->slices.spare_count) * SLICE_BYTES +
                                   shard->waiting_bytes / 4);
}

/* Measures what accounts use under memory pressure, every PRESSURE_PAUSE_MS. */
static void sample_accounts(struct pressure_end *end, struct worker *worker)
{
    struct shard *shard = &worker->shard;
    bool is_short = end->level >= MEMORY_HIGH;

    if (is_short ? end->sampled_ns != 0 &&
                       shard->now_ns - end->sampled_ns <
                           measuring_interval_ns(shard, PRESSURE_PAUSE_MS * CLOCK_NS_PER_MS)
                 : end->sampled_ns == 0)
        return;
    if (!pressure_count_accounts(end, worker, is_short))
        return;
    end->sampled_ns = is_short ? shard->now_ns : 0;
    end->most_bytes = 0;
    for (struct account *a = shard->broker->accounts.first; a != NULL; a = accounts_next_local(a)) {
        if (account_memory_bytes(a) > end->most_bytes)
            end->most_bytes = account_memory_bytes(a);
    }
}

static bool uses_much_memory(const struct pressure_end *end, const struct account *account)
{
    return account_memory_bytes(account) >= end->most_bytes / 2;
}

bool pressure_must_pause(const struct pressure_end *end, struct peer *p, uint64_t bytes_before)
{
    const struct route *route = route_of(p);
    const struct account *account;

    /* Spare a publisher whose messages have stayed on this shard, and needed little memory. If they went to other
     * shards, this shard cannot tell how much they need there. */
    if (end->level == MEMORY_NORMAL ||
        ((p->receiver_shards & ~(UINT64_C(1) << p->shard->index)) == 0 &&
         pressure_message_bytes(p->shard) <= bytes_before + HARMLESS_BYTES))
        return false;
    /* A route counts for the account of its last message. During a burst, that is most likely the burst's account. */
    account = route != NULL && end->level == MEMORY_HIGH ? route_last_account(route)
                                                         : leaf_or_client_account(p);
    return account == NULL ? end->level == MEMORY_CRITICAL : uses_much_memory(end, account);
}

/* The memory for the subscriptions of a client or a leaf node. 0 for others: a route or hub serves many tenants. */
static uint64_t subscription_bytes_of(struct peer *p)
{
    if (leaf_of(p) != NULL && !leaf_of(p)->is_hub)
        return link_of(p)->subscription_bytes;
    return client_of(p) == NULL ? 0 : client_of(p)->subscription_bytes;
}

/* Closes at most one subscriber whose subscriptions use more memory than the node has left. With a base memory of 75
 * % that is a quarter of the budget, and at 90 % a tenth. The threshold falls as the node fills. So the node's
 * largest subscriber goes first, although each shard looks only at its own. */
static void close_leaking_subscriber(struct pressure_end *end, struct shard *shard)
{
    unsigned percent = atomic_load(&shard->broker->base_memory_percent);
    struct peer *largest = NULL;
    uint64_t largest_bytes;

    if (percent == end->base_percent)
        return;
    end->base_percent = percent;
    if (percent < FULL_FOR_END_USERS_PERCENT)
        return;
    largest_bytes =
        max_of(LARGE_SUBSCRIBER_BYTES, end->budget.bytes / 100 * (100 - min_of(percent, 100)));
    for (struct peer *p = shard->peers; p != NULL; p = p->next) {
        if (subscription_bytes_of(p) > largest_bytes) {
            largest = p;
            largest_bytes = subscription_bytes_of(p);
        }
    }
    if (largest == NULL || peer_is_closing(largest)) /* then its memory is free soon */
        return;
    log_event(LOG_WARN, "memory.subscriptions", "cid=%llu account=\"%s\" count=%llu bytes=%llu",
              (unsigned long long)largest->cid, largest->kind->account_of(largest)->name,
              (unsigned long long)(client_of(largest) != NULL
                                       ? client_subscription_count(client_of(largest))
                                       : link_interest_count(link_of(largest))),
              (unsigned long long)largest_bytes);
    peer_close(largest, STATUS_TOO_MANY_SUBSCRIPTIONS);
}

/* --- closing connections ----------------------------------------------------------------------- */

/* True if messages use most of the memory, here and in the kernel. Then very many clients with full sockets can be the
 * reason, although little waits for each of them. A few bytes can keep a whole block in use. */
static bool is_full_of_messages(const struct pressure_end *end)
{
    return sum_message_bytes(end->pressure) > end->budget.bytes / 2;
}

/* A connection has not stalled if it is the node that does not read from it, or has yet to serve its socket. */
static bool has_stalled(const struct connection *conn)
{
    const struct peer *p = conn->peer;
    uint64_t now_ns = p->shard->now_ns;
    bool awaits_input = !p->is_paused && !conn->was_waiting && (conn->events & EV_READ) == 0;
    bool awaits_room = p->blocked_ns != 0 && (conn->events & EV_WRITE) == 0;

    return p->awaited_shards == 0 && ((awaits_input && conn->cut_len >= HELD_BYTES_MIN &&
                                       now_ns >= p->heard_ns + STALLED_NS) ||
                                      (awaits_room && now_ns >= p->blocked_ns + STALLED_NS));
}

static bool is_worth_releasing(const struct pressure_end *end, uint64_t bytes)
{
    return bytes >= end->budget.bytes / RELEASABLE_PART_MIN / end->pressure->shard_count;
}

/* Returns the order in which connections are closed, the highest first. 0 spares the connection. */
typedef uint64_t rank_fn(const struct pressure_end *end, const struct connection *conn);

/* The order under memory pressure: first the accounts that use much memory, within these the connections that have
 * stalled, and then those that hold the most. */
static uint64_t rank_by_messages(const struct pressure_end *end, const struct connection *conn)
{
    struct peer *p = conn->peer;
    uint64_t rank;

    if (p == NULL || peer_is_closing(p) ||
        (end->level != MEMORY_CRITICAL && (p->type != PEER_CLIENT || !has_stalled(conn))))
        return 0;
    rank = connection_message_bytes(conn);
    /* Backpressure stops publishers within their messages. That is no reason to close them, unless it adds up. */
    if (!has_stalled(conn) && !is_worth_releasing(end, end->unfinished_bytes))
        rank -= conn->cut_len;
    if (p->type != PEER_CLIENT && rank < end->budget.bytes / LINK_PART)
        return 0;
    if (rank < HELD_BYTES_MIN) {
        bool closes_small_ones = end->level == MEMORY_CRITICAL && is_full_of_messages(end);

        return closes_small_ones && p->blocked_ns != 0 ? rank : 0;
    }
    if (has_stalled(conn))
        rank |= UINT64_C(1) << 62;
    if (account_of(conn) == NULL || uses_much_memory(end, account_of(conn)))
        rank |= UINT64_C(1) << 63;
    return rank;
}

/* The order of the last resort: the bytes that closing releases, whatever they are used for. Routes are included only
 * if messages fill the node although it is already closing clients. */
static uint64_t rank_by_memory(const struct pressure_end *end, const struct connection *conn)
{
    const struct peer *p = conn->peer;
    size_t messages = connection_message_bytes(conn);
    size_t state = connection_state_bytes(conn);

    if (p != NULL &&
        (peer_is_closing(p) || (p->type == PEER_ROUTE && end->level != MEMORY_CRITICAL)))
        return 0;
    return messages < IDLE_MESSAGE_BYTES && state < IDLE_STATE_BYTES ? 0 : messages + state;
}

struct victim {
    uint64_t rank;
    struct connection *conn;
};

static int compare_victims(const void *a, const void *b)
{
    const struct victim *x = a;
    const struct victim *y = b;

    return (x->rank < y->rank) - (x->rank > y->rank);
}

/* Lists the connections that may be closed in end->victims, in the order of their ranks. Returns their number. */
static uint32_t list_victims(struct pressure_end *end, const struct worker *worker,
                             rank_fn *rank_of)
{
    uint32_t count = 0;

    for (struct connection *conn = worker->connections; conn != NULL; conn = conn->next) {
        uint64_t rank = rank_of(end, conn);

        if (rank > 0 &&
            array_grow(&end->victims, &end->victim_cap, count + 1, sizeof *end->victims))
            end->victims[count++] = (struct victim){rank, conn};
    }
    if (count > 0)
        qsort(end->victims, count, sizeof *end->victims, compare_victims);
    return count;
}

static void subtract(_Atomic uint64_t *sum, uint64_t bytes)
{
    uint64_t before = atomic_load(sum);

    while (!atomic_compare_exchange_weak(sum, &before, before > bytes ? before - bytes : 0))
        continue;
}

void pressure_note_release(struct pressure_end *end, uint64_t bytes)
{
    if (end->budget.bytes != MEMORY_BUDGET_NONE)
        subtract(&end->pressure->block_bytes_peak, bytes);
}

/* Closing also frees what the kernel holds. The next sample measures it; until then, subtract it. */
static void close_connection(struct pressure *pressure, struct connection *conn)
{
    struct client *c = client_of(conn->peer);

    subtract(&pressure->kernel_bytes, tcp_socket_unsent_bytes(conn->stream.fd));
    if (conn->cut_len > conn->peer->outbox.pending) {
        log_ratelimited(LOG_WARN, "memory.unfinished", "cid=%llu ip=%s account=\"%s\" bytes=%u",
                        (unsigned long long)conn->peer->cid, conn->peer->ip,
                        account_of(conn) == NULL ? "" : account_of(conn)->name, conn->cut_len);
        lost_count_one(conn->peer, LOSS_OUT_OF_MEMORY, account_of(conn), bytes_of("", 0));
        peer_close(conn->peer, STATUS_UNFINISHED_MESSAGE);
    } else {
        peer_close(conn->peer, STATUS_OUT_OF_MEMORY);
    }
    if (c != NULL)
        client_drop_waiting(c);
    waiting_free_discarded(&conn->worker->shard, false);
    input_drop(conn);
}

/* Whether <p> has more than its part of its end user's <share> bytes: as blocked output, or as messages that wait
 * behind a replay or under a slow_subscribers rule. Healthy clients have some of these, also if thousands share
 * one name. */
static bool exceeds_share(struct peer *p, uint64_t connections, uint64_t share)
{
    const struct client *c = client_of(p);
    uint64_t queued = c == NULL || c->waiting == NULL ? 0 : c->waiting->bytes;

    return queued * min_of(connections, END_USER_CONNECTIONS) > share ||
           (p->blocked_ns != 0 && p->outbox.pending * connections > share &&
            outbox_memory_bytes(&p->outbox) * connections > share);
}

/* Closes the stalled connections of end users who have too much pending output. An end user with 100 matching
 * subscriptions gets each message 100 times, and could fill the memory alone. This acts before
 * there is memory pressure, which would pause all publishers of the account. An end user with four connections may have
 * a quarter of <share> on each. */
static void close_stalled_end_users(struct pressure_end *end, struct worker *worker)
{
    struct shard *shard = &worker->shard;
    uint64_t share =
        end->budget.bytes / 8 > END_USER_BYTES_MIN ? end->budget.bytes / 8 : END_USER_BYTES_MIN;

    if (shard->now_ns < end->end_users_due_ns ||
        sum_message_bytes(end->pressure) < end->budget.bytes / 3)
        return;
    end->end_users_due_ns = shard->now_ns + measuring_interval_ns(shard, END_USERS_NS);
    /* Ended connections count towards no limit of an end user, so one end user can have hundreds. */
    if (end->level != MEMORY_NORMAL || is_full_of_messages(end))
        connection_drop_unsent(worker, true);
    for (struct peer *p = shard->peers; p != NULL; p = p->next) {
        /* A leaf connection can be an end user, and so can a login that was refused. */
        const struct user *user = p->is_end_user && !p->is_closing ? login_of(p)->user : NULL;

        if (user != NULL && user->usage != NULL &&
            exceeds_share(p, atomic_load(&user->usage->connections), share))
            close_connection(end->pressure, p->owner);
    }
}

/* Closes connections until the level of pressure falls. Discarded output is freed first, because that may be enough. */
static void close_largest_connections(struct pressure_end *end, struct worker *worker)
{
    struct shard *shard = &worker->shard;
    enum memory_level level = end->level;
    uint32_t count;

    if (level == MEMORY_NORMAL ||
        shard->now_ns < end->searched_ns +
                            measuring_interval_ns(shard, level == MEMORY_CRITICAL ? 0 : SAMPLE_NS))
        return;
    end->searched_ns = shard->now_ns;
    end->unfinished_bytes = 0;
    for (const struct connection *conn = worker->connections; conn != NULL; conn = conn->next)
        end->unfinished_bytes += conn->cut_len;
    count = list_victims(end, worker, rank_by_messages);
    for (uint32_t i = 0; count > 0; i++) {
        while (!shard_free_discarded(shard))
            continue;
        measure(end, shard);
        if (i == count || end->level < level)
            break;
        close_connection(end->pressure, end->victims[i].conn);
    }
}

/* Returns how much a connection must hold to be closed at the hard limit: 32 KiB at first, and half as much for each
 * further 1/128 of the budget. Each shard sees only its own connections, so this lets shards with large ones act
 * first. */
static uint64_t victim_bytes_min(const struct pressure_end *end, uint64_t used)
{
    return HELD_BYTES_MIN / 2 >>
           min_of((used - hard_limit_bytes(end)) * 128 / end->budget.bytes, 16);
}

static void trim_and_measure(struct pressure_end *end, struct shard *shard)
{
    malloc_trim(0);
    pressure_end_trim(end);
    measure(end, shard);
}

/* The memory of an earlier burst counts as free until the next trim, although something else may be using it by now.
 * That must not hide a process that has grown beyond the hard limit. */
static void trim_if_underestimated(struct pressure_end *end, struct shard *shard)
{
    struct pressure *pressure = end->pressure;
    uint64_t resident =
        atomic_load(&pressure->resident_bytes) + atomic_load(&pressure->kernel_bytes);

    if (resident > hard_limit_bytes(end) &&
        resident > pressure_used_bytes(pressure) + end->budget.bytes / UNCOUNTED_PART_MAX)
        trim_and_measure(end, shard);
}

/* The last resort: above the hard limit, closes the connections that hold the most, until the rest fits into the
 * budget.
 *
 * Resident memory may not fall although memory is freed, so this counts the released bytes instead of measuring them.
 * Until the next trim it then acts again only if the process grows, which shows that the freed memory is in use
 * again. */
static void apply_hard_limit(struct pressure_end *end, struct worker *worker)
{
    struct pressure *pressure = end->pressure;
    uint64_t used = end->budget.level == MEMORY_CRITICAL ? pressure_used_bytes(pressure) : 0;
    uint64_t releasable = 0;
    uint64_t released = 0;
    uint32_t count;

    if (used <= max_of(hard_limit_bytes(end), atomic_load(&pressure->tolerated_bytes)) ||
        worker->shard.now_ns < end->hard_limit_due_ns)
        return;
    count = list_victims(end, worker, rank_by_memory);
    while (count > 0 && end->victims[count - 1].rank < victim_bytes_min(end, used))
        count--;
    for (uint32_t i = 0; i < count; i++)
        releasable += end->victims[i].rank;
    if (!is_worth_releasing(end, releasable)) {
        end->hard_limit_due_ns =
            worker->shard.now_ns + measuring_interval_ns(&worker->shard, SAMPLE_NS_MIN);
        return;
    }
    for (uint32_t i = 0; i < count && released < used - end->budget.bytes; i++) {
        struct connection *conn = end->victims[i].conn;

        released += end->victims[i].rank;
        if (conn->peer == NULL) {
            connection_abort(conn);
            continue;
        }
        close_connection(pressure, conn);
        if (conn->peer->type == PEER_CLIENT) /* all others could be read before its next turn */
            worker_free_peer(conn->peer);
    }
    log_ratelimited(LOG_WARN, "memory.hard_limit", "used=%llu budget=%llu released=%llu",
                    (unsigned long long)used, (unsigned long long)end->budget.bytes,
                    (unsigned long long)released);
    trim_and_measure(end, &worker->shard);
    /* If that was too little, the other shards have to close connections, too. */
    if (released >= used - hard_limit_bytes(end))
        atomic_store(&pressure->tolerated_bytes,
                     pressure_used_bytes(pressure) + end->budget.bytes / REGROWTH_PART);
}

/* --- each turn --------------------------------------------------------------------------------- */

/* See client/stored.h. One turn gets a quarter of the free memory, since a portion can occupy more than its size. */
static void set_refill_allowance(const struct pressure_end *end, struct shard *shard)
{
    uint64_t limit = end->budget.bytes / 100 * REFILL_PERCENT;
    uint64_t room = limit - min_of(limit, pressure_used_bytes(end->pressure));
    unsigned shards = end->pressure->shard_count;

    shard->refills.bytes_max = max_of(end->budget.bytes / REFILL_PART_MIN / shards,
                                      room == 0 ? 0 : shard->refills.bytes + room / 4 / shards);
}

static void log_level(struct pressure_end *end, const struct shard *shard)
{
    static const char *const actions[] = {
        [MEMORY_NORMAL] = "none",
        [MEMORY_HIGH] = "slow_publishers",
        [MEMORY_CRITICAL] = "close_slowest",
    };

    if (end->level == end->logged)
        return;
    log_event(end->level > end->logged ? LOG_WARN : LOG_INFO, "memory.pressure",
              "action=%s used=%llu budget=%llu shard=%u", actions[end->level],
              (unsigned long long)pressure_used_bytes(end->pressure),
              (unsigned long long)end->budget.bytes, shard->index);
    end->logged = end->level;
}

void pressure_turn(struct pressure_end *end, struct worker *worker)
{
    struct shard *shard = &worker->shard;
    uint64_t budget_bytes = atomic_load(&end->pressure->budget_bytes);

    if (budget_bytes != end->budget.bytes) {
        end->budget = (struct memory_budget){.bytes = budget_bytes};
        end->level = MEMORY_NORMAL;
        shard->is_out_of_memory = budget_bytes == MEMORY_BUDGET_NONE ? NULL : is_out_of_memory;
        shard->refills.bytes_max = SIZE_MAX;
        if (budget_bytes == MEMORY_BUDGET_NONE)
            atomic_store(&shard->broker->base_memory_percent, 0);
        if (shard->index == SHARD_HOME)
            atomic_store(&shard->broker->accounts.store_settings.memory_bytes, budget_bytes);
    }
    report_transit(end->pressure, shard); /* also without a budget: a reload can set one */
    share_sockets(end, shard);
    if (budget_bytes == MEMORY_BUDGET_NONE) {
        shard->memory = (struct shard_memory){.message_bytes = pressure_message_bytes(shard)};
        return;
    }
    if (end->level != MEMORY_NORMAL) /* rather than close another client */
        waiting_free_discarded(shard, false);
    measure(end, shard);
    log_level(end, shard);
    sample_accounts(end, worker);
    close_stalled_end_users(end, worker);
    close_largest_connections(end, worker);
    trim_if_underestimated(end, shard);
    apply_hard_limit(end, worker);
    close_leaking_subscriber(end, shard);
    set_refill_allowance(end, shard);
}
