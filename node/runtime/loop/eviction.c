#include "node/runtime/loop/eviction.h"

#include "lib/base/array.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "node/auth/tokens.h"
#include "node/broker/client/client.h"
#include "node/broker/client/waiting.h"
#include "node/broker/cluster/route.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/lost.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/ending.h"
#include "node/runtime/loop/input.h"
#include "node/runtime/loop/pressure.h"
#include "node/runtime/loop/worker.h"

#include <stdlib.h>

/* Eviction spares connections with less memory than this for messages and for other state. */
#define IDLE_MESSAGE_BYTES 1024
#define IDLE_STATE_BYTES (16u << 10)
#define EXCESS_STEPS 256 /* see victim_rank_min() */

/* Bytes that are moving count as this old, so that the larger of two healthy connections goes first. */
constexpr uint64_t AGE_NS_MIN = 10 * CLOCK_NS_PER_MS;

/* The pause between two searches through all connections, as a multiple of the time that one takes. */
#define SEARCH_PAUSE_FACTOR 10

/* A route without queued messages is only closed if it holds 1/8 of the budget. */
#define ROUTE_PART 8

/* A subscriber with less memory for subscriptions never counts as leaking. */
#define LARGE_SUBSCRIBER_BYTES ((uint64_t)1 << 20)

/* --- leaking subscribers ----------------------------------------------------------------------- */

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
                                       : link_of(largest)->interest_count),
              (unsigned long long)largest_bytes);
    peer_close(largest, STATUS_TOO_MANY_SUBSCRIPTIONS);
}

/* --- eviction ---------------------------------------------------------------------------------- */

/* Whether the peer has output that its socket may take now, so that it is the node that is late. */
static bool awaits_write(const struct connection *conn)
{
    struct peer *p = conn->peer;

    return p != nullptr && conn->handshake == nullptr && !peer_is_closing(p) &&
           p->output != OUTPUT_BLOCKED && peer_writable(p) > 0;
}

/* Returns the memory that evicting the connection releases, or 0 if it is spared. Output that several connections share
 * counts proportionally, and output that awaits a write does not count. */
static uint64_t releasable_bytes(const struct pressure_end *end, const struct connection *conn)
{
    struct route *route = conn->peer == NULL ? NULL : route_of(conn->peer);
    size_t messages = awaits_write(conn) ? conn->cut_len : connection_message_bytes(conn);
    size_t state = connection_state_bytes(conn);

    if (conn->peer != NULL && peer_is_closing(conn->peer))
        return 0;
    if (route != NULL && route->queue.pending > 0)
        return awaits_write(conn) ? 0 : route->queue.pending;
    if (route != NULL && messages < end->budget.bytes / ROUTE_PART)
        return 0;
    return messages < IDLE_MESSAGE_BYTES && state < IDLE_STATE_BYTES ? 0 : messages + state;
}

/* Returns for how many connections this one stands. Otherwise an end user could spread its backlog, so that each of its
 * connections holds less than a backend. No limit applies to its connections that have ended. */
static uint64_t weight_of(const struct connection *conn)
{
    const struct client *c = conn->peer == NULL ? NULL : client_of(conn->peer);
    const struct end_user_usage *usage = c == NULL ? NULL : client_end_user(c);

    if (conn->peer == NULL && conn->ending->is_of_end_user)
        return END_USER_CONNECTIONS;
    return usage == NULL ? 1 : min_of(atomic_load(&usage->connections), END_USER_CONNECTIONS);
}

/* Returns <bytes> times the seconds since they last moved. <moved_ns> 0: they wait for the node, not for the peer. */
static double byte_seconds(uint64_t bytes, uint64_t moved_ns, uint64_t now_ns)
{
    uint64_t age_ns = moved_ns == 0 ? 0 : now_ns - min_of(moved_ns, now_ns);

    return (double)bytes * (double)(AGE_NS_MIN + age_ns) / CLOCK_NS_PER_SEC;
}

/* Returns the rank of a connection whose eviction releases <bytes>: its bytes times how long they have not moved.
 * Shared output counts in full here, because the receiver that takes it last keeps all of it in memory. */
static double rank_of(const struct connection *conn, uint64_t bytes)
{
    const struct peer *p = conn->peer;
    uint64_t now_ns = conn->worker->shard.now_ns;
    uint64_t input = min_of(conn->cut_len, bytes);
    uint64_t output = bytes - input;
    double rank;

    if (p == nullptr) {
        rank = byte_seconds(max_of(bytes, conn->ending->unsent.outbox.pending),
                            conn->ending->moved_ns, now_ns);
    } else {
        rank = byte_seconds(input, connection_awaits_input(conn) ? p->heard_ns : 0, now_ns);
        rank += awaits_write(conn)
                    ? byte_seconds(output, 0, now_ns)
                    : byte_seconds(max_of(output, p->outbox.pending), p->blocked_ns, now_ns);
    }
    return rank * (double)weight_of(conn);
}

struct victim {
    double rank;
    uint64_t bytes;
    struct connection *conn;
};

static int compare_victims(const void *a, const void *b)
{
    const struct victim *x = a;
    const struct victim *y = b;

    return (x->rank < y->rank) - (x->rank > y->rank);
}

/* Lists the connections of at least <rank_min> in end->victims, the highest first, and returns their number.
 *
 * Evictions end where the remaining connections hold less than this shard's part of 1/PRESSURE_BACKLOG_PART of the
 * budget. If the node is still full then, the cause is at another shard, in the base memory, or in the holes of the
 * heap. Closing the readers of a single large message would cure none of these. */
static uint32_t list_victims(struct pressure_end *end, const struct worker *worker, double rank_min)
{
    uint64_t spared =
        end->budget.bytes / PRESSURE_BACKLOG_PART / broker_used_shard_count(worker->shard.broker);
    uint64_t releasable = 0;
    uint32_t count = 0;
    uint32_t listed = 0;

    for (struct connection *conn = worker->connections; conn != NULL; conn = conn->next) {
        uint64_t bytes = releasable_bytes(end, conn);
        double rank = bytes == 0 ? 0 : rank_of(conn, bytes);

        releasable += bytes;
        if (bytes > 0 && rank >= rank_min &&
            array_grow(&end->victims, &end->victim_cap, count + 1, sizeof *end->victims))
            end->victims[count++] = (struct victim){rank, bytes, conn};
    }
    if (count == 0)
        return 0;
    qsort(end->victims, count, sizeof *end->victims, compare_victims);
    while (listed < count && releasable >= spared)
        releasable -= end->victims[listed++].bytes;
    return listed;
}

/* Drops the queued messages of a route. Otherwise closes the connection, and may free it. */
static void evict_connection(struct pressure *pressure, struct connection *conn)
{
    struct peer *p = conn->peer;
    size_t state = connection_state_bytes(conn);

    if (p != NULL && client_of(p) != NULL)
        state += client_module_bytes(client_of(p));
    if (p != NULL && route_of(p) != NULL && route_of(p)->queue.pending > 0) {
        route_drop_queued(route_of(p));
        return;
    }
    /* The next sample measures what the kernel has freed. Freed state stays resident, like the memory of a burst. */
    if (atomic_load(&pressure->counts_buffers))
        pressure_subtract(&pressure->kernel_bytes, tcp_socket_unsent_bytes(conn->stream.fd));
    pressure_subtract(&pressure->besides_bytes, state);
    atomic_fetch_add(&pressure->block_bytes_peak, state);
    if (p == NULL) {
        conn->ending->unsent.reason = LOSS_OUT_OF_MEMORY;
        connection_abort(conn);
        return;
    }
    if (conn->cut_len > p->outbox.pending) {
        struct account *account = leaf_or_client_account(p);

        log_ratelimited(LOG_WARN, "memory.unfinished", "cid=%llu ip=%s account=\"%s\" bytes=%u",
                        (unsigned long long)p->cid, p->ip, account == NULL ? "" : account->name,
                        conn->cut_len);
        lost_count_one(p, LOSS_OUT_OF_MEMORY, account, bytes_of("", 0));
        peer_close(p, STATUS_UNFINISHED_MESSAGE);
    } else {
        peer_close(p, STATUS_OUT_OF_MEMORY);
    }
    input_drop(conn);
    if (client_of(p) != NULL) {
        client_drop_waiting(client_of(p));
        worker_free_peer(p); /* all others could be read before its next turn */
    }
}

/* Returns the rank from which a connection is evicted: half of the budget for a second at first, and half as much for
 * each further 1/256 by which the node exceeds it. Each shard sees only its own connections, so this lets the shards
 * with the highest ranks act first. */
static double victim_rank_min(const struct pressure_end *end)
{
    return (double)(end->budget.bytes / 2 >>
                    min_of(pressure_excess_bytes(end) * EXCESS_STEPS / end->budget.bytes, 63));
}

/* Returns when to repeat a search through all connections. <begun_ns> is the thread's CPU time at its start. */
static uint64_t next_search_ns(const struct shard *shard, uint64_t begun_ns)
{
    return shard->now_ns + PRESSURE_SAMPLE_NS_MIN +
           (clock_thread_ns() - begun_ns) * SEARCH_PAUSE_FACTOR;
}

/* Frees all discarded output now, and returns whether the node is still above its budget. */
static bool is_still_full(struct pressure_end *end, struct shard *shard)
{
    waiting_free_discarded(shard, false);
    while (!shard_free_discarded(shard))
        continue;
    pressure_measure(end, shard);
    return pressure_excess_bytes(end) > 0;
}

/* Whether another connection must be evicted. If few messages are left, the node may be full only of the holes that
 * earlier backlogs have left. So it first returns those to the system, instead of going on to healthy clients. */
static bool needs_victim(struct pressure_end *end, struct shard *shard)
{
    if (is_still_full(end, shard) && !shard->memory.has_backlog &&
        pressure_begin_trim(end, shard->now_ns))
        pressure_trim_now(end, shard);
    return pressure_excess_bytes(end) > 0;
}

/* Writes the output that no socket has refused before its turn, until the node is within its budget. */
static void write_early(struct pressure_end *end, struct worker *worker)
{
    for (struct connection *conn = worker->connections; conn != nullptr; conn = conn->next) {
        if (!awaits_write(conn))
            continue;
        connection_write_early(conn);
        if (!is_still_full(end, &worker->shard))
            return;
    }
}

/* Above the budget, writes what it can, and then evicts the connections of the highest rank until the rest fits. It
 * measures after each of them, because output that several connections share is only freed with the last one. */
static void evict_excess(struct pressure_end *end, struct worker *worker)
{
    struct shard *shard = &worker->shard;
    uint64_t used;
    double rank_min;
    uint64_t begun_ns;
    uint64_t due_ns;
    uint32_t count;
    uint32_t evicted = 0;

    if (pressure_excess_bytes(end) == 0 || !is_still_full(end, shard))
        return;
    /* A search visits every connection. After one in vain, wait unless the growing excess has lowered the threshold. */
    if (shard->now_ns < end->search_due_ns && victim_rank_min(end) >= end->searched_rank_min)
        return;
    /* The cause may be at another shard, or the node may only be late with writing. Try both before closing anyone. */
    pressure_wake_workers(end->pressure, end);
    write_early(end, worker);
    if (pressure_excess_bytes(end) == 0)
        return;
    used = pressure_used_bytes(end->pressure);
    rank_min = victim_rank_min(end);
    begun_ns = clock_thread_ns();
    count = list_victims(end, worker, rank_min);
    due_ns = next_search_ns(shard, begun_ns);
    while (evicted < count && needs_victim(end, shard)) {
        struct connection *conn = end->victims[evicted++].conn;
        struct client *c = conn->peer == nullptr ? nullptr : client_of(conn->peer);

        /* A subscriber whose rule allows drops loses old messages instead of its connection. */
        if (c == nullptr || c->waiting == nullptr || !waiting_drop_spare(c))
            evict_connection(end->pressure, conn);
    }
    if (evicted > 0) {
        log_ratelimited(LOG_WARN, "memory.evicted", "connections=%u used=%llu budget=%llu", evicted,
                        (unsigned long long)used, (unsigned long long)end->budget.bytes);
    } else if (pressure_excess_bytes(end) > 0) {
        end->search_due_ns = due_ns;
        end->searched_rank_min = rank_min;
    }
}

/* --- the backlog of one end user --------------------------------------------------------------- */

/* Returns the memory of the live messages that wait for the client. A chunk of stored messages does not count, because
 * it has its own flow control (client/stored.h), and a closed client would only fetch it again. */
static uint64_t live_backlog_bytes(const struct client *c)
{
    const struct outbox *o = &c->peer.outbox;
    uint64_t bytes = outbox_memory_bytes(o, &c->peer.shard->slices);
    uint64_t stored = c->waiting == NULL ? 0 : min_of(c->waiting->chunk.charged_bytes, o->pending);

    if (stored > 0)
        bytes = min_of(bytes, o->pending - stored + o->slice_count * SLICE_BYTES);
    return bytes + (c->waiting == NULL ? 0 : waiting_memory_bytes(c));
}

static void evict_end_user(const struct pressure_end *end, struct connection *conn)
{
    log_ratelimited(LOG_WARN, "memory.end_user_backlog", "limit=%llu",
                    (unsigned long long)(end->budget.bytes / PRESSURE_BACKLOG_PART));
    evict_connection(end->pressure, conn);
}

/* If an end user's backlog exceeds 1/PRESSURE_BACKLOG_PART of the budget, closes its connections that hold more than an
 * equal share of that. Evicting them only from a full node would be too late: small messages leave holes between long-
 * lived data, which large ones cannot use, so the node would stay full and evict others too. */
static void limit_end_user_backlogs(struct pressure_end *end, struct worker *worker)
{
    struct shard *shard = &worker->shard;
    uint64_t bytes_max = end->budget.bytes / PRESSURE_BACKLOG_PART;
    uint64_t ended_bytes = 0;
    uint64_t begun_ns;

    if (!shard->memory.has_backlog || shard->now_ns < end->end_users_due_ns ||
        shard->options->auth == NULL || shard->options->auth->issuers == NULL)
        return;
    begun_ns = clock_thread_ns();
    for (struct connection *conn = worker->connections, *next; conn != NULL; conn = next) {
        const struct client *c = conn->peer == NULL ? NULL : client_of(conn->peer);

        next = conn->next;
        if (c != NULL && tokens_single_end_user(c->login.user) != NULL &&
            !peer_is_closing(&c->peer)) {
            uint64_t bytes = live_backlog_bytes(c);

            if (tokens_count_backlog(c->login.user, bytes) > bytes_max &&
                bytes * weight_of(conn) > bytes_max)
                evict_end_user(end, conn);
        } else if (conn->peer == NULL && conn->ending->is_of_end_user &&
                   conn->ending->unsent.outbox.pending > 0) {
            /* Ended connections no longer know their users, so all of them count as one. */
            ended_bytes += outbox_memory_bytes(&conn->ending->unsent.outbox, &shard->slices);
            if (ended_bytes > bytes_max / broker_used_shard_count(shard->broker))
                evict_end_user(end, conn);
        }
    }
    end->end_users_due_ns = next_search_ns(shard, begun_ns);
}

void eviction_turn(struct pressure_end *end, struct worker *worker)
{
    limit_end_user_backlogs(end, worker);
    evict_excess(end, worker);
    close_leaking_subscriber(end, &worker->shard);
}
