#include "node/runtime/loop/pressure.h"

#include "lib/base/array.h"
#include "lib/base/cgroup.h"
#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/waiting.h"
#include "node/broker/delivery/service_reply.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/lost.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/ending.h"
#include "node/runtime/loop/input.h"
#include "node/runtime/loop/worker.h"

#include <stdlib.h>
#include <string.h>

#define SAMPLE_NS (100 * CLOCK_NS_A_MS)
#define FOLLOW_SECONDS 1.0

/* The count of a shard's blocks may be wrong by this much, and the counts of all by this part of the budget. */
#define UNREPORTED_BYTES_MAX (UINT64_C(256) << 10)
#define UNREPORTED_SHARE 1024

/* A connection that holds less is not closed because memory is short, except if is_full_of_messages(). */
#define HELD_BYTES_MIN ((size_t)64 << 10)

/* A client that has not sent the rest of a message for this long is closed before others. */
#define UNFINISHED_NS CLOCK_NS_A_SECOND

/* Finding each takes a walk through all connections, and messages wait meanwhile. */
#define CLOSED_A_TURN_MAX 16

/* Nor is a subscriber with less memory for subscriptions. */
#define LARGE_SUBSCRIBER_BYTES ((uint64_t)1 << 20)

#define PERSON_BYTES_MIN (UINT64_C(16) << 20) /* see close_stalled_people() */
#define PEOPLE_NS (5 * CLOCK_NS_A_MS)

/* --- the budget --------------------------------------------------------------------------------- */

static void follow_cgroup(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct pressure *pressure = timer->data;
    uint64_t limit = cgroup_memory_limit_bytes(&system_folders_usual);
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

/* A block leaves <transit_bytes> before it joins <block_bytes>, and this reads them the other way round. So no block
 * counts twice. */
static uint64_t sum_block_bytes(struct pressure *pressure)
{
    uint64_t sum = 0;
    int64_t transit;

    for (unsigned i = 0; i < pressure->shard_count; i++)
        sum += atomic_load_explicit(&pressure->block_bytes[i], memory_order_acquire);
    transit = atomic_load_explicit(&pressure->transit_bytes, memory_order_relaxed);
    return sum + (transit > 0 ? (uint64_t)transit : 0);
}

/* While a shard waits for a processor, 1024 records with large messages can pile up in each ring to it. */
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

/* Reads from the system what the workers do not count themselves. One worker does it for all, every SAMPLE_NS.
 *
 * The allocator keeps the memory of freed blocks for the next ones. So it belongs to the blocks, as many as there were.
 * Messages that wait at subscriptions count as blocks. */
static void sample_if_due(struct pressure *pressure, const struct shard *shard)
{
    uint64_t blocks = atomic_load(&pressure->block_bytes_peak);
    uint64_t sampled_ns = atomic_load_explicit(&pressure->sampled_ns, memory_order_relaxed);
    uint64_t kernel = 0;
    uint64_t used;

    if (shard->now_ns < sampled_ns + SAMPLE_NS ||
        !atomic_compare_exchange_strong(&pressure->sampled_ns, &sampled_ns, shard->now_ns))
        return;
    if (memory_used_bytes(&system_folders_usual, &used)) {
        atomic_store(&pressure->resident_bytes, used);
        atomic_store(&pressure->besides_bytes, used > blocks ? used - blocks : 0);
    }
    if (atomic_load(&pressure->follows_cgroup))
        kernel = cgroup_kernel_memory_bytes(&system_folders_usual);
    atomic_store(&pressure->kernel_bytes, kernel);
    if (kernel > 0)
        atomic_store(&pressure->counts_kernel, true);
}

/* All shards read these counts after each input, so they skip small changes while there is enough memory. */
static void report_blocks(struct pressure_end *end, const struct shard *shard)
{
    _Atomic uint64_t *reported = &end->pressure->block_bytes[shard->index];
    uint64_t before = atomic_load_explicit(reported, memory_order_relaxed);
    uint64_t bytes =
        shard->blocks.bytes_in_use - shard->blocks.bytes_unfilled + shard->waiting_bytes;
    uint64_t change = bytes > before ? bytes - before : before - bytes;

    if (end->budget.level != MEMORY_NORMAL || change >= UNREPORTED_BYTES_MAX ||
        change * end->pressure->shard_count >= end->budget.bytes / UNREPORTED_SHARE)
        atomic_store_explicit(reported, bytes, memory_order_release);
}

static uint64_t measure(struct pressure_end *end, struct shard *shard)
{
    struct pressure *pressure = end->pressure;
    uint64_t blocks;

    report_transit(pressure, shard);
    report_blocks(end, shard);
    blocks = sum_block_bytes(pressure);
    if (blocks > atomic_load_explicit(&pressure->block_bytes_peak, memory_order_relaxed))
        atomic_store(&pressure->block_bytes_peak, blocks);
    sample_if_due(pressure, shard);
    return pressure_used_bytes(pressure);
}

void pressure_update(struct pressure_end *end, struct shard *shard)
{
    if (end->budget.bytes != MEMORY_BUDGET_NONE)
        memory_budget_update(&end->budget, measure(end, shard));
    shard->must_end_turn = end->budget.level == MEMORY_CRITICAL;
}

bool pressure_wants_trim(const struct pressure_end *end)
{
    struct pressure *pressure = end->pressure;
    struct memory_budget resident = {.bytes = end->budget.bytes};
    uint64_t used = atomic_load(&pressure->resident_bytes) + atomic_load(&pressure->kernel_bytes);

    return memory_budget_update(&resident, used) != MEMORY_NORMAL &&
           atomic_load(&pressure->block_bytes_peak) >
               sum_block_bytes(pressure) + end->budget.bytes / 8;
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
    atomic_store(&end->pressure->sampled_ns, 0);
}

/* --- the kernel's buffers ----------------------------------------------------------------------- */

#define SOCKETS_SHARE 8              /* all clients together may have this part of the budget */
#define SOCKET_BYTES_MIN (16u << 10) /* for each client */
#define SOCKET_BYTES_MAX (4u << 20)  /* as much as the kernel allows anyway */

/* Returns a power of two, so that it changes rarely, or 0 if the kernel's memory does not count. */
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
}

/* Does not double the share, only raises it further: so a few clients that come and go change nothing. */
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
    free(end->counted);
    end->counted = NULL;
    end->counted_cap = 0;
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
        add_bytes(end, account_of(conn), connection_memory_bytes(conn));
    return true;
}

/* Measures what accounts use while memory is short, every PRESSURE_PAUSE_MS. */
static void sample_accounts(struct pressure_end *end, struct worker *worker)
{
    struct shard *shard = &worker->shard;
    bool is_short = end->budget.level >= MEMORY_SHORT;

    if (is_short ? end->sampled_ns != 0 &&
                       shard->now_ns - end->sampled_ns < PRESSURE_PAUSE_MS * CLOCK_NS_A_MS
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

bool pressure_must_pause(const struct pressure_end *end, struct peer *p)
{
    const struct account *account = leaf_or_client_account(p);

    return account == NULL ? end->budget.level >= MEMORY_CRITICAL
                           : end->budget.level >= MEMORY_SHORT && uses_much_memory(end, account);
}

/* The memory for the subscriptions of a client or a leaf node. 0 for others: a route or hub serves many tenants. */
static uint64_t subscription_bytes_of(struct peer *p)
{
    if (leaf_of(p) != NULL && !leaf_of(p)->is_hub)
        return link_of(p)->subscription_bytes;
    return client_of(p) == NULL ? 0 : client_of(p)->subscription_bytes;
}

/* Closes the peer whose subscriptions use most memory, at most one a second: it takes time until memory is free
 * again. */
static void close_largest_subscriber(struct pressure_end *end, struct shard *shard)
{
    struct peer *largest = NULL;
    uint64_t largest_bytes = LARGE_SUBSCRIBER_BYTES - 1;

    if (shard->now_ns - end->closed_ns < CLOCK_NS_A_SECOND)
        return;
    for (struct peer *p = shard->peers; p != NULL; p = p->next) {
        if (!peer_is_closing(p) && subscription_bytes_of(p) > largest_bytes &&
            uses_much_memory(end, p->kind->account_of(p))) {
            largest = p;
            largest_bytes = subscription_bytes_of(p);
        }
    }
    if (largest == NULL)
        return;
    end->closed_ns = shard->now_ns;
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
    uint64_t kernel_bytes = atomic_load(&end->pressure->kernel_bytes);

    return sum_block_bytes(end->pressure) + kernel_bytes > end->budget.bytes / 2;
}

/* Whether the client has sent a part of a message, and then nothing for some time. */
static bool is_unfinished(const struct connection *conn, uint64_t now_ns)
{
    return conn->cut_len >= HELD_BYTES_MIN && now_ns >= conn->peer->heard_ns + UNFINISHED_NS;
}

/* The connection with the highest rank is closed first. 0: closing it would not help. */
static uint64_t rank_of(const struct pressure_end *end, struct connection *conn, uint64_t now_ns,
                        bool is_any_slow)
{
    struct peer *p = conn->peer;
    const struct account *account;
    size_t held_bytes;
    uint64_t rank;

    if (p == NULL || peer_is_closing(p))
        return 0;
    held_bytes = p->outbox.pending + conn->cut_len +
                 (client_of(p) == NULL ? 0 : client_waiting_bytes(client_of(p)));
    if (held_bytes < HELD_BYTES_MIN && !(is_any_slow && p->blocked_ns != 0))
        return 0;
    rank = held_bytes + 1;
    if (is_unfinished(conn, now_ns))
        rank |= UINT64_C(1) << 62;
    account = leaf_or_client_account(p);
    if (account == NULL || uses_much_memory(end, account))
        rank |= UINT64_C(1) << 63;
    return rank;
}

/* Finds the connection to close: first those of accounts that use much memory, first among these those with an
 * unfinished message, and first among these the one that holds most. */
static struct connection *find_largest(const struct pressure_end *end, struct worker *worker)
{
    bool is_any_slow = is_full_of_messages(end);
    struct connection *largest = NULL;
    uint64_t highest = 0;

    for (struct connection *conn = worker->connections; conn != NULL; conn = conn->next) {
        uint64_t rank = rank_of(end, conn, worker->shard.now_ns, is_any_slow);

        if (rank > highest) {
            highest = rank;
            largest = conn;
        }
    }
    return largest;
}

static void subtract(_Atomic uint64_t *sum, uint64_t bytes)
{
    uint64_t before = atomic_load(sum);

    while (!atomic_compare_exchange_weak(sum, &before, before > bytes ? before - bytes : 0))
        continue;
}

/* Closing also frees what the kernel and a protocol hold. The next sample measures it; until then, subtract it. */
static void close_connection(struct pressure *pressure, struct connection *conn)
{
    struct client *c = client_of(conn->peer);

    subtract(&pressure->kernel_bytes, tcp_socket_unsent_bytes(conn->stream.fd));
    if (c != NULL && client_protocols[c->port_kind].held_bytes != NULL)
        subtract(&pressure->besides_bytes, client_protocols[c->port_kind].held_bytes(c));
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

/* One person can have a copy of each message for each subscription. Closes such people before memory is short, since
 * that would pause the publishers of their account. Each connection has an equal part of the person's share. */
static void close_stalled_people(struct pressure_end *end, struct shard *shard)
{
    uint64_t share =
        end->budget.bytes / 8 > PERSON_BYTES_MIN ? end->budget.bytes / 8 : PERSON_BYTES_MIN;

    if (shard->now_ns < end->people_due_ns ||
        sum_block_bytes(end->pressure) < end->budget.bytes / 3)
        return;
    end->people_due_ns = shard->now_ns + PEOPLE_NS;
    for (struct peer *p = shard->peers; p != NULL; p = p->next) {
        /* A leaf connection can be a person, and so can a login that was refused. */
        const struct user *user = p->is_person && !p->is_closing ? login_of(p)->user : NULL;

        if (user != NULL && user->usage != NULL && p->blocked_ns != 0 &&
            p->outbox.pending * atomic_load(&user->usage->connections) > share)
            close_connection(end->pressure, p->owner);
    }
}

static void log_level(struct pressure_end *end, uint64_t used, const struct shard *shard)
{
    static const char *const actions[] = {
        [MEMORY_NORMAL] = "none",
        [MEMORY_SHORT] = "slow_publishers",
        [MEMORY_CRITICAL] = "close_slowest",
    };

    log_event(end->budget.level > end->logged ? LOG_WARN : LOG_INFO, "memory.pressure",
              "action=%s used=%llu budget=%llu shard=%u", actions[end->budget.level],
              (unsigned long long)used, (unsigned long long)end->budget.bytes, shard->index);
    end->logged = end->budget.level;
}

void pressure_turn(struct pressure_end *end, struct worker *worker)
{
    struct shard *shard = &worker->shard;
    struct connection *largest;
    uint64_t used;

    end->budget.bytes = atomic_load(&end->pressure->budget_bytes);
    report_transit(end->pressure, shard); /* also without a budget: a reload can set one */
    share_sockets(end, shard);
    if (shard->index == SHARD_HOME) {
        struct store_settings *settings = &shard->broker->accounts.store_settings;

        atomic_store_explicit(&settings->memory_bytes, end->budget.bytes, memory_order_relaxed);
    }
    if (end->budget.bytes == MEMORY_BUDGET_NONE && end->logged == MEMORY_NORMAL)
        return;
    if (end->budget.level == MEMORY_CRITICAL) /* rather than close another client */
        waiting_free_discarded(shard, false);
    used = measure(end, shard);
    memory_budget_update(&end->budget, used);
    sample_accounts(end, worker);
    if (end->budget.bytes != MEMORY_BUDGET_NONE)
        close_stalled_people(end, shard);
    /* Before closing more, wait until the memory of the last ones is free: see shard_discard(). */
    for (int i = 0; i < CLOSED_A_TURN_MAX && end->budget.level == MEMORY_CRITICAL &&
                    shard->discarded.first == NULL && (largest = find_largest(end, worker)) != NULL;
         i++) {
        close_connection(end->pressure, largest);
        used = measure(end, shard);
        memory_budget_update(&end->budget, used);
    }
    if (end->budget.level == MEMORY_CRITICAL)
        close_largest_subscriber(end, shard);
    if (end->budget.level != end->logged)
        log_level(end, used, shard);
}
