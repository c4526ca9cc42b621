#include "node/broker/session/turn.h"

#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "node/broker/client/stored.h"
#include "node/broker/client/waiting.h"
#include "node/broker/cluster/fence.h"
#include "node/broker/cluster/interest_sync.h"
#include "node/broker/cluster/lane.h"
#include "node/broker/cluster/membership.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/login/end_user_limits.h"
#include "node/broker/session/leaf_session.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/traffic.h"

size_t turn_input(struct peer *p, struct bytes in, struct block *input_block, uint64_t now_ns)
{
    struct shard *shard = p->shard;
    uint64_t msgs_before = p->in_msgs;
    uint64_t bytes_before = p->in_bytes;
    bool is_measured = end_user_begin_work(p);
    size_t taken;

    shard->now_ns = now_ns;
    p->heard_ns = now_ns;
    step_end(shard);
    step_start(shard);
    shard->step.sender = p;
    shard->is_bulk = in.len >= TURN_BULK_BYTES || p->is_in_burst;
    p->sends_bulk = shard->is_bulk;
    traffic_begin_input(p, now_ns);
    shard->confirms = false;
    taken = p->kind->input(p, in, input_block);
    delivery_flush(shard);
    /* If the deadline has interrupted the input, its rest counts as bulk, however short it is. Otherwise messages with
     * so many receivers that each takes a whole step would cost one write for each message and receiver. */
    p->is_in_burst = shard->step.is_over && peer_is_waiting(p) && taken < in.len;
    step_end(shard);
    shard->is_bulk = false;
    if (is_measured)
        end_user_end_work(p);
    delivery_note_receivers(shard, p);
    if (shard->confirms || (pace_is_slowed(p) && p->type == PEER_CLIENT))
        peer_await_deliveries(p);
    if (pace_is_slowed(p))
        p->slowed_inputs--;
    if (p->in_msgs != msgs_before)
        p->active_ns = now_ns;
    shard->stats.in_msgs += p->in_msgs - msgs_before;
    shard->stats.in_bytes += p->in_bytes - bytes_before;
    return taken;
}

/* --- serving peers ----------------------------------------------------------------------------- */

/* serve_ready() returns to the event loop after this time, to find out which other sockets have become ready. If only
 * one account is active, it can go on longer: no other account waits, and fewer reads make each write larger. */
#define SERVE_SHARED_NS (CLOCK_NS_PER_MS / 2)
#define SERVE_ALONE_NS (10 * CLOCK_NS_PER_MS)

/* Messages for other shards wait this long at most. */
#define PUBLISH_NS (CLOCK_NS_PER_MS / 10)

static uint64_t modules_due(const struct shard *shard)
{
    uint64_t first_ns = UINT64_MAX;

    MODULES_WITH (entry, due_ns)
        first_ns = min_of(first_ns, entry->module->due_ns(shard, shard->index == SHARD_HOME));
    return first_ns;
}

/* Returns the peer whose turn it is, or NULL. If none is left, it first sends the changes of interest, so that the
 * routes are written in this turn, too. Before a route is written, the modules do what is due, so that their lines
 * share the write: a store's request for a confirmation follows each confirmed message. */
static struct peer *next_peer(struct shard *shard)
{
    struct peer *p = flows_next(&shard->ready);
    bool writes_route = p != nullptr && p->type == PEER_ROUTE && p->is_dirty;

    if (writes_route ? shard->index != SHARD_HOME || modules_due(shard) != 0
                     : p != nullptr || !shard->has_new_interest)
        return p;
    turn_end(shard);
    return flows_next(&shard->ready);
}

/* Moves an end user's connection to the flow of busy end users, or back to that of its account. Returns false if it is
 * in the right flow already. */
static bool move_end_user(struct peer *p)
{
    bool is_busy = end_user_is_busy(p);

    if (is_busy == (p->flow->key == FLOW_BUSY_END_USERS))
        return false;
    peer_set_flow(p,
                  is_busy ? FLOW_BUSY_END_USERS : FLOW_ACCOUNTS + leaf_or_client_account(p)->index);
    return true;
}

static void serve_ready(struct shard *shard, const struct turn_callbacks *callbacks,
                        bool others_wait)
{
    uint64_t now_ns = callbacks->now_ns(shard);
    bool is_alone = flows_is_alone(&shard->ready, now_ns) && !others_wait;
    uint64_t end_ns = now_ns + (is_alone ? SERVE_ALONE_NS : SERVE_SHARED_NS);
    uint64_t published_ns = now_ns;
    struct peer *p;

    shard->must_end_turn = false;
    while (now_ns < end_ns && !shard->must_end_turn && (p = next_peer(shard)) != NULL) {
        uint64_t before_ns = now_ns;
        bool is_dirty = p->is_dirty;

        shard->now_ns = now_ns;
        if (p->is_end_user && move_end_user(p))
            continue;
        peer_unmark(p);
        keepalive_note_turn(p);
        if (leaf_of(p) != NULL && leaf_is_behind(leaf_of(p))) {
            leaf_catch_up(leaf_of(p));
            step_end(shard);
            is_dirty |= p->is_dirty;
        }
        callbacks->serve(p, is_dirty);
        step_end(shard);
        now_ns = callbacks->now_ns(shard);
        shard->busy_ns += now_ns - before_ns;
        flows_charge(&shard->ready, now_ns - before_ns, now_ns);
        if (now_ns - published_ns >= PUBLISH_NS) {
            callbacks->publish(shard);
            published_ns = now_ns;
        }
    }
}

/* Writing to a connection costs a system call, however little there is to write. So messages from busy publishers wait
 * in shard->unwritten, which is written in slices. The busier the node is, the more messages there are in each
 * write. */
#define SLICE_SHARE 4 /* a slice takes at most a quarter of the time since the last one */
#define SLICE_NS_MIN (CLOCK_NS_PER_MS / 10) /* even right after the last slice */
#define SLICE_NS_MAX CLOCK_NS_PER_MS

static bool is_large_write(const struct peer *p)
{
    return p->outbox.pending >= PEER_LARGE_WRITE_BYTES && !peer_is_closing(p);
}

/* Writes peers from shard->unwritten for one slice of time. Large writes may go on until SLICE_NS_MAX, because waiting
 * would hardly make them cheaper. */
static void write_slice(struct shard *shard, const struct turn_callbacks *callbacks)
{
    const struct peer_queue *unwritten = &shard->unwritten;
    uint64_t begun_ns = callbacks->now_ns(shard);
    uint64_t slice_ns = max_of((begun_ns - shard->written_ns) / SLICE_SHARE, SLICE_NS_MIN);
    uint64_t now_ns = begun_ns;

    while (unwritten->oldest != NULL && now_ns < begun_ns + SLICE_NS_MAX &&
           (now_ns < begun_ns + slice_ns || is_large_write(unwritten->oldest))) {
        struct peer *p = unwritten->oldest;

        peer_unmark(p);
        callbacks->write(p);
        step_end(shard);
        now_ns = callbacks->now_ns(shard);
    }
    shard->busy_ns += now_ns - begun_ns;
    shard->written_ns = now_ns;
}

void turn_serve(struct shard *shard, const struct turn_callbacks *callbacks, bool others_wait)
{
    serve_ready(shard, callbacks, others_wait);
    if (shard->unwritten.oldest != NULL)
        write_slice(shard, callbacks);
}

bool turn_goes_on(struct shard *shard)
{
    bool is_freed = waiting_free_discarded(shard, true);

    step_end(shard);
    return !shard_free_discarded(shard) || !is_freed || flows_next(&shard->ready) != NULL ||
           shard->unwritten.oldest != NULL;
}

/* --- the rest of a turn ------------------------------------------------------------------------ */

/* Gives the modules the new options of accounts, if there are any, and calls their turn_end(). */
static void run_modules(struct shard *home)
{
    struct accounts *accounts = &home->broker->accounts;

    for (struct account *a = accounts->has_new_options ? accounts->first : NULL; a != NULL;
         a = accounts_next_local(a)) {
        if (a->configured != NULL)
            MODULES_CALL(account_configured, home, a, a->configured);
    }
    accounts->has_new_options = false;
    MODULES_CALL(turn_end, home);
    home->delivery->receiver_shards = 0; /* no client waits for their messages */
}

void turn_tick(struct shard *shard, uint64_t now_ns)
{
    struct timer *due;

    shard->now_ns = now_ns;
    if (shard->gathered_ns <= now_ns)
        peer_end_gathering(shard);
    stored_serve_queue(shard);
    while ((due = timers_take_due(&shard->timers, now_ns)) != NULL) {
        struct deadline *deadline = (struct deadline *)due;

        deadline->act(deadline, now_ns);
    }
    step_end(shard);
    if (shard->index == SHARD_HOME && modules_due(shard) <= now_ns)
        run_modules(shard);
}

uint64_t turn_next_due(const struct shard *shard)
{
    uint64_t due_ns = shard->index == SHARD_HOME ? modules_due(shard) : UINT64_MAX;

    if (shard->broker->fences.are_used && fence_next_due(shard) < due_ns)
        due_ns = fence_next_due(shard);
    if (shard->gathering.oldest != NULL && shard->gathered_ns < due_ns)
        due_ns = shard->gathered_ns;
    if (shard->pace.due_ns != 0)
        due_ns = min_of(due_ns, shard->pace.due_ns);
    if (shard->refills.oldest != NULL)
        due_ns = min_of(due_ns, stored_queue_due_ns(shard));
    return min_of(timers_next_due(&shard->timers), max_of(due_ns, shard->now_ns));
}

/* Only the home shard can write to links. Any other shard just wakes it, if there is something to announce. */
void turn_end(struct shard *shard)
{
    struct cluster *cluster = shard->broker->cluster;
    struct leafnodes *leafnodes = shard->broker->leafnodes;
    bool has_new_interest =
        shard->has_new_interest &&
        ((cluster != NULL && accounts_have_changed(&shard->broker->accounts)) ||
         (leafnodes != NULL && leafnodes_have_changes(leafnodes)) || modules_due(shard) == 0);
    bool has_system_changes =
        shard->has_system_changes && !atomic_exchange(&shard->broker->has_system_changes, true);

    shard->has_new_interest = shard->has_system_changes = false;
    if (shard->broker->fences.are_used)
        fence_turn_end(shard);
    if (shard->pace.holds != NULL)
        pace_turn_end(shard);
    if (shard->waiting_lanes != NULL)
        lane_resume_waiting(shard);
    usage_publish(&shard->shown, &shard->stats);
    if (shard->index != SHARD_HOME) {
        if (has_new_interest || has_system_changes)
            shard_messages_send_interest_changed(shard, SHARD_HOME);
        return;
    }
    run_modules(shard);
    if (cluster != NULL) {
        interest_sync_changes(cluster);
        membership_turn_end(cluster);
        if (leafnodes != NULL && leafnodes->cluster_reviews != cluster->review_count) {
            leafnodes->cluster_reviews = cluster->review_count;
            leaf_session_update_urls(leafnodes);
        }
    }
    if (leafnodes != NULL)
        leafnodes_sync(leafnodes);
    step_end(shard);
}

void turn_update_info(struct shard *shard)
{
    info_broadcast_begin(&shard->info_broadcast);
}

void turn_set_options(struct shard *shard, const struct options *options)
{
    struct cluster *cluster = shard->broker->cluster;

    shard->options = options;
    plan_cache_clear(&shard->delivery->plans); /* queue_affinity may have changed */
    subject_mapping_clear(shard);
    if (cluster != NULL && cluster->home == shard)
        membership_options_changed(cluster, shard->now_ns);
    if (shard->index == SHARD_HOME)
        MODULES_CALL_IN(events, reloaded, shard);
    for (struct peer *p = shard->peers; p != NULL; p = p->next)
        p->kind->options_changed(p);
    if (shard->index == SHARD_HOME)
        run_modules(shard);
}
