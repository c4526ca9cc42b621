#include "node/runtime/loop/shard_rings.h"

#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/shard_messages.h"

#include <assert.h>
#include <stdlib.h>

#define RING_BYTES ((size_t)1 << 20)
#define RING_RECORDS 1024
/* At most this many bytes count as one record, including those of large messages, which travel in blocks outside the
 * ring. Otherwise a publisher could be a gigabyte ahead of the other shard, and of its backpressure. */
#define BYTES_PER_RECORD_MAX 4096
#define RINGS_MEMORY_PART 16 /* of the node's memory limit, for all rings together */
#define TRIM_SECONDS 1.0

/* Receiving takes about this long at most, then other connections have their turn. */
#define RECEIVE_NS CLOCK_NS_PER_MS
#define RECORDS_PER_CLOCK_CHECK 16 /* between two looks at the clock */

static_assert(2 * SHARD_MESSAGES_RECORD_MAX < RING_BYTES, "the longest record must fit");

static struct ring *ring_between(const struct shard_rings *shard_rings, unsigned from, unsigned to)
{
    return shard_rings->rings[from * shard_rings->count + to];
}

static bool open_rings(struct shard_rings *shard_rings)
{
    for (unsigned from = 0; from < shard_rings->count; from++) {
        for (unsigned to = 0; to < shard_rings->count; to++) {
            struct ring **ring = &shard_rings->rings[from * shard_rings->count + to];

            if (from == to)
                continue;
            *ring = ring_open(RING_BYTES, RING_RECORDS, &shard_rings->ends[to].bell, from);
            if (*ring == NULL)
                return false;
        }
    }
    return true;
}

bool shard_rings_init(struct shard_rings *shard_rings, unsigned count)
{
    *shard_rings = (struct shard_rings){.count = count};
    shard_rings->rings = calloc((size_t)count * count, sizeof(struct ring *));
    shard_rings->ends = aligned_alloc(RING_CACHE_LINE, count * sizeof *shard_rings->ends);
    if (shard_rings->rings == NULL || shard_rings->ends == NULL)
        return false;
    memset(shard_rings->ends, 0, count * sizeof *shard_rings->ends);
    return open_rings(shard_rings);
}

void shard_rings_fini(struct shard_rings *shard_rings)
{
    for (size_t i = 0;
         shard_rings->rings != NULL && i < (size_t)shard_rings->count * shard_rings->count; i++)
        ring_close(shard_rings->rings[i]);
    free(shard_rings->rings);
    free(shard_rings->ends);
    *shard_rings = (struct shard_rings){0};
}

static void wake_worker(struct shard_rings *shard_rings, unsigned other)
{
    ev_async_send(shard_rings->ends[other].loop, &shard_rings->ends[other].rung);
}

static char *reserve_record(void *arg, unsigned to, size_t len)
{
    struct shard_rings_end *end = arg;

    return ring_reserve(ring_between(end->shard_rings, end->shard->index, to), len);
}

/* The number of rings grows with the square of the shards in use, so each ring must then be full earlier. */
static uint64_t bytes_per_record(const struct shard *shard)
{
    uint64_t shards = broker_used_shard_count(shard->broker);
    uint64_t bytes = shard->memory.limit_bytes / RINGS_MEMORY_PART / RING_RECORDS;

    if (shard->memory.limit_bytes == 0)
        return BYTES_PER_RECORD_MAX;
    return min_of(1 + bytes / (shards * shards), BYTES_PER_RECORD_MAX);
}

static void commit_record(void *arg, unsigned to, size_t len, size_t block_bytes)
{
    struct shard_rings_end *end = arg;

    ring_commit(ring_between(end->shard_rings, end->shard->index, to), len,
                (uint32_t)(1 + (len + block_bytes) / bytes_per_record(end->shard)));
    end->has_sent |= UINT64_C(1) << to;
}

static bool is_ring_drained(void *arg, unsigned to)
{
    struct shard_rings_end *end = arg;

    return ring_is_drained(ring_between(end->shard_rings, end->shard->index, to));
}

/* Nothing to do: the wake-up alone starts a turn, and on_turn_end() in worker.c reads the rings. */
static void ignore_wake_up(struct ev_loop *loop, ev_async *watcher, int events)
{
    (void)loop;
    (void)watcher;
    (void)events;
}

static void trim_rings(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct shard_rings_end *end = timer->data;

    (void)events;
    for (uint64_t left = end->has_pages; left != 0; left &= left - 1) {
        unsigned to = (unsigned)__builtin_ctzll(left);

        if (!ring_trim(ring_between(end->shard_rings, end->shard->index, to)))
            end->has_pages &= ~(UINT64_C(1) << to);
    }
    if (end->has_pages == 0)
        ev_timer_stop(loop, timer);
}

struct shard_rings_end *shard_rings_attach(struct shard_rings *shard_rings, struct shard *shard,
                                           struct ev_loop *loop)
{
    struct shard_rings_end *end = &shard_rings->ends[shard->index];

    end->shard_rings = shard_rings;
    end->shard = shard;
    end->loop = loop;
    if (shard_rings->count == 1)
        return end;
    shard->callbacks.arg = end;
    shard->callbacks.reserve = reserve_record;
    shard->callbacks.commit = commit_record;
    shard->callbacks.is_drained = is_ring_drained;
    ev_async_init(&end->rung, ignore_wake_up);
    ev_async_start(loop, &end->rung);
    ev_timer_init(&end->trimmer, trim_rings, 0, TRIM_SECONDS);
    end->trimmer.data = end;
    return end;
}

/* Delivers the records from shard <from>, and returns true if there were any. It stops at <end_ns>: the other shard
 * may send as fast as this one receives, and the sockets of this shard would never be served. */
static bool receive_from(struct shard_rings_end *end, unsigned from, uint64_t end_ns)
{
    struct ring *ring = ring_between(end->shard_rings, from, end->shard->index);
    struct bytes record;
    unsigned count = 0;

    while ((record = ring_peek(ring)).data != NULL) {
        if (delivery_receive(end->shard, from, record))
            ring_pop(ring);
        if ((++count % RECORDS_PER_CLOCK_CHECK == 0 || end->shard->step.is_over) &&
            clock_now_ns() >= end_ns)
            break;
    }
    if (count == 0)
        ring_set_idle(ring);
    else if (ring_release(ring))
        wake_worker(end->shard_rings, from);
    return count > 0;
}

bool shard_rings_receive(struct shard_rings_end *end)
{
    uint64_t active;
    uint64_t begun_ns;
    bool any = false;

    if (end->shard_rings->count == 1)
        return false;
    active = ring_bell_active(&end->bell);
    begun_ns = active == 0 ? 0 : clock_now_ns();
    for (; active != 0; active &= active - 1)
        any = receive_from(end, (unsigned)__builtin_ctzll(active), begun_ns + RECEIVE_NS) || any;
    if (any)
        end->shard->busy_ns += clock_now_ns() - begun_ns;
    shard_messages_retry(end->shard);
    return any;
}

bool shard_rings_publish(struct shard_rings_end *end)
{
    uint64_t sent = end->has_sent;

    if (sent == 0)
        return false;
    if (end->has_pages == 0)
        ev_timer_again(end->loop, &end->trimmer);
    end->has_pages |= sent;
    end->has_sent = 0;
    for (uint64_t left = sent; left != 0; left &= left - 1) {
        unsigned to = (unsigned)__builtin_ctzll(left);

        if (ring_publish(ring_between(end->shard_rings, end->shard->index, to)))
            wake_worker(end->shard_rings, to);
    }
    return true;
}

static bool has_records(const struct shard_rings_end *end)
{
    for (uint64_t left = ring_bell_active(&end->bell); left != 0; left &= left - 1) {
        unsigned from = (unsigned)__builtin_ctzll(left);

        if (ring_has_more(ring_between(end->shard_rings, from, end->shard->index)))
            return true;
    }
    return false;
}

/* True if a message that waits for room can be sent now. Otherwise asks the readers of the full rings to wake this
 * worker. */
static bool has_room_for_waiting(const struct shard_rings_end *end)
{
    const struct shard_messages *shard_messages = &end->shard->shard_messages;
    bool has_room_for_waiting = false;

    for (unsigned to = 0; shard_messages->waiting > 0 && to < shard_messages->count; to++) {
        struct ring *ring = ring_between(end->shard_rings, end->shard->index, to);

        if (!backlog_is_empty(&shard_messages->backlogs[to]) &&
            !ring_wait_for_room(ring, SHARD_MESSAGES_RECORD_MAX))
            has_room_for_waiting = true;
    }
    return has_room_for_waiting;
}

bool shard_rings_may_sleep(struct shard_rings_end *end)
{
    if (end->shard_rings->count == 1)
        return true;
    ring_bell_set(&end->bell);
    if (!has_records(end) && !has_room_for_waiting(end))
        return true;
    ring_bell_clear(&end->bell);
    return false;
}

void shard_rings_wake(struct shard_rings_end *end)
{
    if (end->shard_rings->count > 1)
        ring_bell_clear(&end->bell);
}
