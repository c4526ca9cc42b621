#include "node/broker/cluster/fence.h"

#include "lib/base/list.h"
#include "lib/base/minmax.h"
#include "node/broker/api/feature.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/interest_sync.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

static struct fence_series *series_of(const struct shard *shard, enum fence_scope scope)
{
    return &shard->broker->fences.series[scope];
}

static uint64_t timeout_of(const struct shard *shard, enum fence_scope scope)
{
    return scope == FENCE_NODES ? UINT64_MAX : shard->now_ns + FENCE_TIMEOUT_NS;
}

/* --- the round trip --------------------------------------------------------------------------- */

/* Whether a new route is still getting all interest. A PING would overtake the rest. */
static bool is_sending_all_interest(const struct cluster *cluster)
{
    for (const struct route *r = cluster_first_node(cluster); r != NULL; r = cluster_next_node(r)) {
        if (r->synced_account != NULL)
            return true;
    }
    return false;
}

/* Sends the PING of a fence, unless the route is late: it has not answered the PING of an earlier one. A node that
 * has confirmed all our interest is not asked again, so a subscription to a subject that it knows costs it nothing. */
static void ask_route(struct route *route, enum fence_scope scope)
{
    struct link *link = &route->link;
    struct link_fence *fence = &link->fences[scope];

    fence->is_awaited = link_has_answered(link, fence->ping) &&
                        (scope != FENCE_INTEREST || route->has_unconfirmed_interest);
    if (!fence->is_awaited)
        return;
    if (scope == FENCE_INTEREST) {
        uint64_t missing = route_queue_hurry_interest(&route->queue, &route->peer);

        series_of(link->peer.shard, scope)->missing |= missing;
        route->has_unconfirmed_interest = missing != 0;
    } else if (scope == FENCE_NODES) {
        lanes_ask_for_barrier(route);
    }
    fence->ping = link_ping(link);
}

static void begin_fence(struct shard *home, enum fence_scope scope)
{
    struct fence_series *series = series_of(home, scope);
    struct cluster *cluster = home->broker->cluster;

    /* Take the bits before the number changes. A waiter that sees the new number needs the next fence, so the bit that
     * its shard then sets must not be cleared here. */
    series->waiting_shards = atomic_exchange(&series->asking_shards, 0);
    atomic_fetch_add(&series->begun, 1);
    series->missing = 0;
    series->due_ns = timeout_of(home, scope);
    if (cluster != NULL)
        interest_sync_changes(cluster);
    for (struct route *r = cluster_first_node(cluster); r != NULL; r = cluster_next_node(r))
        ask_route(r, scope);
}

static bool is_answered(const struct cluster *cluster, enum fence_scope scope)
{
    for (const struct route *r = cluster_first_node(cluster); r != NULL; r = cluster_next_node(r)) {
        const struct link_fence *fence = &r->link.fences[scope];

        if (fence->is_awaited && !link_has_answered(&r->link, fence->ping))
            return false;
    }
    return true;
}

static void end_fence_if_answered(struct shard *home, enum fence_scope scope)
{
    struct fence_series *series = series_of(home, scope);

    if (!is_answered(home->broker->cluster, scope) && home->now_ns < series->due_ns)
        return;
    atomic_store(&series->missed, series->missing);
    atomic_store(&series->ended, atomic_load(&series->begun));
    for (unsigned to = 0; to < home->shard_messages.count; to++) {
        if (to != home->index && (series->waiting_shards >> to & 1) != 0)
            shard_messages_send_interest_changed(home, to); /* it ends a turn then */
    }
    series->waiting_shards = 0;
}

/* --- waiters ---------------------------------------------------------------------------------- */

static uint64_t request_next_fence(struct shard *shard, enum fence_scope scope)
{
    if (!shard->broker->fences.are_used)
        shard->broker->fences.are_used = true;
    shard->fence_waiters[scope].needs_fence = true;
    return atomic_load(&series_of(shard, scope)->begun) + 1;
}

uint64_t fence_request(struct shard *home)
{
    return request_next_fence(home, FENCE_ROUTES);
}

bool fence_has_ended(const struct shard *home, uint64_t number)
{
    return number <= atomic_load(&series_of(home, FENCE_ROUTES)->ended);
}

void fence_wait(struct shard *shard, struct fence_waiter *waiter)
{
    if (!fence_is_waiting(waiter)) {
        waiter->due_ns = timeout_of(shard, waiter->scope);
        QUEUE_ADD(&shard->fence_waiters[waiter->scope], waiter);
    }
    waiter->number = request_next_fence(shard, waiter->scope);
}

bool fence_has_begun(const struct shard *shard, const struct fence_waiter *waiter)
{
    return waiter->number <= atomic_load(&series_of(shard, waiter->scope)->begun);
}

void fence_cancel(struct shard *shard, struct fence_waiter *waiter)
{
    if (fence_is_waiting(waiter))
        QUEUE_REMOVE(&shard->fence_waiters[waiter->scope], waiter);
    waiter->number = 0;
}

void fence_move(struct shard *from, struct shard *to, struct fence_waiter *waiter)
{
    if (!fence_is_waiting(waiter))
        return;
    QUEUE_REMOVE(&from->fence_waiters[waiter->scope], waiter);
    QUEUE_ADD(&to->fence_waiters[waiter->scope], waiter);
    to->fence_waiters[waiter->scope].needs_fence = true;
}

static void end_wait(struct shard *shard, struct fence_waiter *waiter)
{
    fence_cancel(shard, waiter);
    waiter->done(shard, waiter);
}

static void release_waiters(struct shard *shard, enum fence_scope scope)
{
    struct fence_waiters *waiters = &shard->fence_waiters[scope];
    uint64_t ended = atomic_load(&series_of(shard, scope)->ended);
    /* The accounts whose interest was still queued behind the PING. Waiters that need one of them wait for another
     * fence. */
    uint64_t missed = atomic_load(&series_of(shard, scope)->missed);

    while (waiters->oldest != NULL && waiters->oldest->due_ns <= shard->now_ns)
        end_wait(shard, waiters->oldest);
    if (ended == waiters->seen)
        return;
    waiters->seen = ended;
    for (struct fence_waiter *w = waiters->oldest, *next; w != NULL; w = next) {
        next = w->newer;
        if (missed != 0 && (w->needs_accounts == NULL || w->needs_accounts(w, missed)))
            waiters->needs_fence = true;
        else if (w->number <= ended)
            end_wait(shard, w);
    }
}

/* --- the end of a turn ------------------------------------------------------------------------ */

/* Ends the running fence if it is answered, releases this shard's waiters, and asks for another fence if needed.
 * Returns whether the caller must begin the next fence now. */
static bool advance_scope(struct shard *shard, enum fence_scope scope)
{
    struct fence_series *series = series_of(shard, scope);
    struct fence_waiters *waiters = &shard->fence_waiters[scope];
    bool is_home = shard->index == SHARD_HOME;

    if (is_home && series->waiting_shards != 0)
        end_fence_if_answered(shard, scope);
    if (waiters->oldest != NULL) {
        release_waiters(shard, scope);
        step_end(shard);
    }
    if (waiters->needs_fence &&
        atomic_fetch_or(&series->asking_shards, UINT64_C(1) << shard->index) == 0 && !is_home)
        shard_messages_send_interest_changed(shard, SHARD_HOME);
    waiters->needs_fence = false;
    return is_home && series->waiting_shards == 0 && atomic_load(&series->asking_shards) != 0 &&
           !(scope == FENCE_INTEREST && is_sending_all_interest(shard->broker->cluster));
}

void fence_turn_end(struct shard *shard)
{
    for (enum fence_scope scope = 0; scope < FENCE_SCOPES; scope++) {
        while (advance_scope(shard, scope))
            begin_fence(shard, scope);
    }
}

uint64_t fence_next_due(const struct shard *shard)
{
    uint64_t due_ns = UINT64_MAX;

    for (enum fence_scope scope = 0; scope < FENCE_SCOPES; scope++) {
        const struct fence_series *series = series_of(shard, scope);
        const struct fence_waiters *waiters = &shard->fence_waiters[scope];

        if (waiters->needs_fence)
            return shard->now_ns;
        if (waiters->oldest != NULL)
            due_ns = min_of(due_ns, waiters->oldest->due_ns);
        if (shard->index == SHARD_HOME && series->waiting_shards != 0)
            due_ns = min_of(due_ns, series->due_ns);
    }
    return due_ns;
}
