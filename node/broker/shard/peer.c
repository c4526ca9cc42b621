#include "node/broker/shard/peer.h"

#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/lost.h"
#include "node/broker/shard/protocol_log.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

/* --- output and flow control ----------------------------------------------------------------- */

static void leave_queue(struct peer *p)
{
    if (p->queue != NULL)
        QUEUE_REMOVE(p->queue, p);
    p->queue = NULL;
}

static void join_queue(struct peer *p, struct peer_queue *queue)
{
    leave_queue(p);
    QUEUE_ADD(queue, p);
    p->queue = queue;
}

/* Returns the queue of its flow that <p> has to join, or NULL if it waits there, or in the faster one, already. */
static struct peer_queue *find_queue(struct peer *p, bool has_bulk_output)
{
    struct flow *flow = p->flow;
    bool is_bulk = has_bulk_output || (p->sends_bulk && flow->bulk.oldest != NULL);
    struct peer_queue *queue = is_bulk ? &flow->bulk : &flow->peers;

    return p->queue == queue || p->queue == &flow->peers ? NULL : queue;
}

static void join_flow(struct peer *p, bool has_bulk_output)
{
    struct peer_queue *queue = find_queue(p, has_bulk_output);

    if (queue == NULL)
        return;
    p->is_dirty |= p->queue != NULL; /* it has unwritten messages */
    join_queue(p, queue);
    flows_list(&p->shard->ready, p->flow);
}

void peer_mark_ready(struct peer *p)
{
    join_flow(p, p->output != OUTPUT_FLOWING);
}

void peer_mark_dirty(struct peer *p)
{
    p->is_dirty = true;
    join_flow(p, p->shard->is_fanout || p->outbox.pending >= PEER_BULK_BYTES);
}

void peer_mark_polled(struct peer *p)
{
    if (find_queue(p, p->output != OUTPUT_FLOWING) == NULL)
        return;
    p->is_dirty |= p->queue != NULL;
    join_queue(p, &p->shard->polled);
}

void peer_end_poll(struct shard *shard)
{
    for (struct peer *p; (p = shard->polled.newest) != NULL;) {
        leave_queue(p);
        peer_mark_ready(p);
    }
}

/* Whether the client just consumes a stream of messages, so that a short delay does no harm. This excludes requesters
 * and responders, which have sent something lately, and the first message after a silence. */
static bool only_listens(const struct peer *p)
{
    uint64_t now_ns = p->shard->now_ns;

    return p->type == PEER_CLIENT && now_ns < p->active_ns + PEER_LISTEN_NS &&
           now_ns >= p->heard_ns + PEER_LISTEN_NS;
}

void peer_end_gathering(struct shard *shard)
{
    while (shard->gathering.oldest != NULL)
        join_queue(shard->gathering.oldest, &shard->unwritten);
}

void peer_mark_unwritten(struct peer *p)
{
    struct shard *shard = p->shard;
    bool is_small = p->outbox.pending < PEER_LARGE_WRITE_BYTES;
    bool may_wait =
        shard->is_bulk || (!peer_is_in_flow(p) && ++shard->step.writes > STEP_WRITES_MAX);

    if (!may_wait || p->outbox.pending >= PEER_BULK_BYTES) {
        peer_mark_dirty(p);
    } else if (p->queue == NULL && shard->is_bulk && is_small && only_listens(p)) {
        if (shard->gathering.oldest == NULL)
            shard->gathered_ns = shard->now_ns + PEER_GATHER_NS;
        join_queue(p, &shard->gathering);
    } else if (p->queue == NULL ||
               (p->queue == &shard->gathering && (!is_small || !shard->is_bulk))) {
        join_queue(p, &shard->unwritten);
    } else {
        p->is_dirty = true; /* it may be waiting only because its socket is ready */
    }
}

size_t peer_fixed_max_pending(const struct peer *p)
{
    const struct options *options = p->shard->options;

    if (p->type == PEER_ROUTE)
        return (size_t)options->cluster_max_pending;
    return p->type == PEER_LEAF ? (size_t)options->leafnode_max_pending : 0;
}

size_t peer_max_pending(const struct peer *p)
{
    size_t fixed = peer_fixed_max_pending(p);

    return fixed != 0 ? fixed : (size_t)p->shard->options->max_pending;
}

uint64_t peer_stalled_ns(const struct peer *p)
{
    return p->output == OUTPUT_BLOCKED ? subtract_or_zero(p->shard->now_ns, p->blocked_ns) : 0;
}

bool peer_has_stopped(const struct peer *p)
{
    return peer_stalled_ns(p) >= 2 * CLOCK_NS_PER_SEC;
}

void peer_wait(struct peer *p, enum wait_reason reason)
{
    p->waits |= (uint8_t)reason;
    peer_mark_dirty(p); /* so that the runtime stops reading from its socket */
}

void peer_continue(struct peer *p, enum wait_reason reason)
{
    if ((p->waits & reason) == 0)
        return;
    p->waits &= (uint8_t)~reason;
    if ((p->waits & WAIT_TIMED) == 0)
        p->resume_due_ns = 0;
    peer_mark_dirty(p);
}

bool peer_wait_until(struct peer *p, enum wait_reason reason, uint64_t due_ns)
{
    assert((reason & WAIT_TIMED) == reason);
    peer_wait(p, reason);
    if ((p->waits & WAIT_TIMED) == reason || due_ns > p->resume_due_ns)
        p->resume_due_ns = due_ns == 0 ? 1 : due_ns;
    keepalive_set_timer(p);
    return (p->waits & reason) != 0;
}

void peer_pause(struct peer *p)
{
    p->shard->stats.stalled += !p->is_paused;
    p->is_paused = true;
    peer_mark_dirty(p);
}

static void set_holders(struct peer *p, uint64_t shards)
{
    bool was_held = peer_is_held(p);

    p->held_by = shards;
    if (peer_is_held(p) == was_held)
        return;
    p->shard->stats.stalled += !was_held;
    p->slowed_inputs = PACE_SLOWED_INPUTS;
    keepalive_note_hold(p);
    peer_mark_dirty(p); /* so that the runtime stops reading from its socket, or goes on */
}

void peer_set_held(struct peer *p, unsigned by, bool is_held)
{
    uint64_t bit = UINT64_C(1) << by;

    is_held &= p->role != ROLE_STOPPING_NODE;
    set_holders(p, is_held ? p->held_by | bit : p->held_by & ~bit);
    p->shard->step.is_over |= is_held && p->shard->step.sender == p;
}

void peer_send_parts(struct peer *p, const struct bytes parts[], size_t count)
{
    bool has_memory = true;

    if (peer_is_closing(p))
        return;
    for (size_t i = 0; i < count && has_memory; i++) {
        if (parts[i].len == 0)
            continue;
        if (protocol_log_is_on())
            protocol_log_text(p, parts[i]);
        has_memory =
            outbox_append_copy(&p->outbox, &p->shard->slices, &p->shard->blocks, parts[i], true);
    }
    if (!has_memory)
        peer_close(p, STATUS_OUT_OF_MEMORY);
    else if (p->outbox.pending > p->kind->pending_max(p) + p->excused_bytes)
        peer_close(p, STATUS_SLOW_PENDING);
    peer_mark_unwritten(p);
}

void peer_send(struct peer *p, struct bytes text)
{
    peer_send_parts(p, &text, 1);
}

void peer_send_error(struct peer *p, struct bytes text)
{
    char line[STATUS_ERROR_MAX];

    peer_send(p, bytes_of(line, status_write_error(line, text)));
}

struct tls_names peer_tls_names(const char *version, const char *suite)
{
    struct tls_names names = {.version = strncmp(version, "TLSv", 4) == 0 ? version + 4 : version};
    bool is_1_3 = strncmp(suite, "TLS1-3-", 7) == 0;

    snprintf(names.suite, sizeof names.suite, "%s%s", is_1_3 ? "TLS" : "",
             is_1_3 ? suite + 6 : suite);
    for (char *at = names.suite; (at = strchr(at, '-')) != NULL;)
        *at = '_';
    return names;
}

struct shard_stats peer_traffic(const struct peer *p)
{
    struct shard_stats traffic = {.in_msgs = p->in_msgs,
                                  .in_bytes = p->in_bytes,
                                  .out_msgs = p->out_msgs,
                                  .out_bytes = p->out_bytes,
                                  .slow_consumers =
                                      peer_is_closing(p) && status_fate(p->status) == CLOSES_SLOW};

    if (p->type == PEER_LEAF) {
        traffic.leaf_in_msgs = p->in_msgs;
        traffic.leaf_in_bytes = p->in_bytes;
        traffic.leaf_out_msgs = p->out_msgs;
        traffic.leaf_out_bytes = p->out_bytes;
    }
    return traffic;
}

/* --- errors and closing ---------------------------------------------------------------------- */

const char *const end_user_limit_names[] = {
    [END_USER_MAX_CONNECTIONS] = "max_connections",
    [END_USER_MAX_SUBSCRIPTIONS] = "max_subscriptions",
    [END_USER_MAX_PAYLOAD] = "max_payload",
    [END_USER_MESSAGES] = "max_messages_per_second",
    [END_USER_BYTES] = "max_bytes_per_second",
    [END_USER_DELIVERIES] = "max_deliveries_per_second",
    [END_USER_CPU] = "cpu_time",
};

void peer_note_limit(const struct peer *p, enum end_user_limit limit)
{
    if (limit == END_USER_NO_LIMIT)
        return;
    p->shard->broker->limited_end_users[limit]++;
    log_ratelimited(LOG_INFO, "end_user.limited", "cid=%llu ip=%s limit=%s advice=\"%s\"",
                    (unsigned long long)p->cid, p->ip, end_user_limit_names[limit],
                    limit == END_USER_CPU ? "an end user may use a tenth of a CPU"
                                          : "see limits in authorization.tokens");
}

/* Returns the limit that an end user has reached if it gets this status. */
static enum end_user_limit limit_of_status(const struct peer *p, enum status st)
{
    if (!p->is_end_user)
        return END_USER_NO_LIMIT;
    return st == STATUS_TOO_MANY_CONNECTIONS     ? END_USER_MAX_CONNECTIONS
           : st == STATUS_TOO_MANY_SUBSCRIPTIONS ? END_USER_MAX_SUBSCRIPTIONS
           : st == STATUS_PAYLOAD_TOO_LARGE      ? END_USER_MAX_PAYLOAD
                                                 : END_USER_NO_LIMIT;
}

void peer_log_refusal(const struct peer *p, enum status st)
{
    log_event(LOG_DEBUG, "peer.refused", "kind=%s cid=%llu ip=%s port=%u status=%s", p->kind->name,
              (unsigned long long)p->cid, p->ip, p->port, status_name(st));
    peer_note_limit(p, limit_of_status(p, st));
}

void peer_explain(struct peer *p, enum status st)
{
    const char *limit = end_user_limit_names[limit_of_status(p, st)];
    const char *text = status_text(st);
    char with_advice[128];

    if (limit != NULL) { /* clients compare only the beginning of these errors */
        snprintf(with_advice, sizeof with_advice, "%s; see limits.%s in authorization.tokens", text,
                 limit);
        text = with_advice;
    }
    if (p->kind->explain != NULL)
        p->kind->explain(p, text != NULL ? text : status_reason(st));
    else if (p->kind->send_error == NULL && text != NULL)
        peer_send_error(p, bytes_of_str(text));
}

static void send_status(struct peer *p, enum status st)
{
    peer_explain(p, st);
    if (p->kind->send_error != NULL)
        p->kind->send_error(p, st);
}

void peer_error(struct peer *p, enum status st)
{
    peer_log_refusal(p, st);
    send_status(p, st);
}

void peer_refuse(struct peer *p, enum status st)
{
    if (status_fate(st) == STAYS_OPEN)
        peer_error(p, st);
    else
        peer_close(p, st);
}

static void count_close(struct peer *p, enum status why)
{
    struct shard_stats *stats = &p->shard->stats;
    bool is_route = p->type == PEER_ROUTE;
    bool is_leaf = p->type == PEER_LEAF;

    if (status_fate(why) == CLOSES_SLOW) {
        stats->slow_consumers++;
        stats->slow_routes += is_route;
        stats->slow_leafs += is_leaf;
    } else if (why == STATUS_STALE) {
        stats->stale++;
        stats->stale_routes += is_route;
        stats->stale_leafs += is_leaf;
    } else if (why == STATUS_OUT_OF_MEMORY || why == STATUS_UNFINISHED_MESSAGE) {
        p->shard->broker->closed_for_memory++;
    }
}

static void log_close(struct peer *p, enum status why)
{
    if (status_fate(why) == CLOSES_SLOW) {
        log_event(LOG_WARN, "peer.slow",
                  "kind=%s cid=%llu ip=%s port=%u name=\"%s\" reason=\"%s\" pending=%zu",
                  p->kind->name, (unsigned long long)p->cid, p->ip, p->port, p->kind->name_of(p),
                  status_reason(why), p->outbox.pending);
    } else if (why == STATUS_OUT_OF_MEMORY) {
        log_event(LOG_WARN, "memory.closed",
                  "kind=%s cid=%llu ip=%s port=%u name=\"%s\" pending=%zu", p->kind->name,
                  (unsigned long long)p->cid, p->ip, p->port, p->kind->name_of(p),
                  p->outbox.pending);
    } else if (status_fate(why) == CLOSES_AND_LOGS && p->kind->is_unauthenticated(p)) {
        log_ratelimited(LOG_INFO, "peer.turned_away",
                        "kind=%s cid=%llu ip=%s port=%u reason=\"%s\"", p->kind->name,
                        (unsigned long long)p->cid, p->ip, p->port, status_reason(why));
    } else {
        log_event(LOG_DEBUG, "peer.closed", "kind=%s cid=%llu ip=%s port=%u reason=\"%s\"",
                  p->kind->name, (unsigned long long)p->cid, p->ip, p->port, status_reason(why));
    }
}

void peer_set_life(struct peer *p, enum life to)
{
    /* send_status_after_front() reopens the outbox for a moment. A client lingers only from its protocol's end(). */
    assert(to >= p->life || (to == LIFE_ENDING && p->life == LIFE_CLOSING));
    assert(to != LIFE_LINGERING || p->life == LIFE_ENDED);
    p->life = to;
}

bool peer_may_read_on(enum status why)
{
    return why != STATUS_PEER_CLOSED && why != STATUS_READ_ERROR && why != STATUS_WRITE_ERROR &&
           !status_discards_output(why);
}

/* Tells a slow consumer why it is closed, for protocols with explain(). The error must not begin in the middle of a
 * message, or of what TLS has already encrypted. So the front of the outbox stays, and only the rest is dropped.
 * peer_send() ignores a closing peer, so the peer steps back for a moment. */
static void send_status_after_front(struct peer *p, enum status why)
{
    struct outbox front = {0};

    while (p->outbox.first != NULL && front.pending < PEER_FRONT_BYTES) {
        p->outbox.first->is_end = true;
        p->outbox.first->is_marked = false; /* its messages count as perhaps lost */
        outbox_move(&front, &p->outbox, 1);
    }
    lost_drop_output(p);
    peer_set_life(p, LIFE_ENDING);
    send_status(p, why);
    outbox_move_all(&front, &p->outbox);
    p->outbox = front;
    peer_set_life(p, LIFE_CLOSING);
}

bool peer_discards_output(const struct peer *p)
{
    if (p->status == STATUS_SLOW_PENDING && p->type == PEER_CLIENT && !p->is_end_user &&
        !p->kind->is_unauthenticated(p))
        return peer_has_stopped(p);
    return status_discards_output(p->status);
}

void peer_close(struct peer *p, enum status why)
{
    bool keeps_front = p->kind->explain != NULL && status_fate(why) == CLOSES_SLOW;

    if (peer_is_closing(p))
        return;
    if (!p->kind->is_lane)
        count_close(p, why);
    log_close(p, why);
    peer_note_limit(p, limit_of_status(p, why));
    peer_refill(p, REFILL_LAST);
    if (!keeps_front)
        send_status(p, why);
    if (peer_is_closing(p))
        return; /* the error did not fit into the outbox, so peer_send() has closed the peer */
    peer_set_life(p, LIFE_CLOSING);
    p->status = why;
    peer_mark_dirty(p);
    if (p->kind->closed != NULL)
        p->kind->closed(p);
    if (keeps_front)
        send_status_after_front(p, why);
    else if (peer_discards_output(p))
        lost_drop_output(p);
}

/* Sends a fence record to each of the other <shards>. Rings keep their order, so the answer proves two things: that
 * shard has handled our earlier records, and its earlier records have arrived here. With <via_home>, it proves that the
 * shard has handled the records that ours have caused at the home shard. */
static void send_fences(struct peer *p, uint64_t shards, bool via_home)
{
    struct client_ref ref = {.cid = p->cid, .shard = (uint8_t)p->shard->index};

    for (shards &= ~(UINT64_C(1) << ref.shard); shards != 0; shards &= shards - 1) {
        unsigned to = (unsigned)__builtin_ctzll(shards);

        if (shard_messages_send_fence(p->shard, via_home ? SHARD_HOME : to, to, &ref))
            p->awaited_shards++;
    }
}

void peer_close_in_order(struct peer *p, enum status why)
{
    if (peer_is_ending(p))
        return;
    peer_set_life(p, LIFE_ENDING);
    p->status = why;
    /* Waking a shard is expensive. There is nothing to wait for without interest, or from a shard without peers. */
    if (p->kind->has_interest(p))
        send_fences(p, atomic_load(&p->shard->broker->used_shards), false);
    if (p->awaited_shards == 0)
        peer_close(p, why);
    else
        peer_mark_dirty(p); /* so that the runtime stops reading */
}

void peer_await_deliveries(struct peer *p)
{
    uint64_t home = UINT64_C(1) << SHARD_HOME;

    send_fences(p, p->unconfirmed_shards, false);
    if (p->ways != WAY_DIRECT && p->unconfirmed_shards != 0 && p->shard->index != SHARD_HOME)
        send_fences(p, atomic_load(&p->shard->broker->used_shards) & ~home, true);
    p->unconfirmed_shards = 0;
}

void peer_note_fence_answer(struct peer *p)
{
    if (p->awaited_shards == 0 || --p->awaited_shards > 0)
        return;
    peer_continue(p, WAIT_SHARDS);
    if (peer_is_ending(p))
        peer_close(p, p->status);
    peer_mark_dirty(p);
}

/* --- creation and removal -------------------------------------------------------------------- */

static void add_to_shard(struct peer *p)
{
    uint64_t shard = UINT64_C(1) << p->shard->index;

    if ((atomic_load_explicit(&p->shard->broker->used_shards, memory_order_relaxed) & shard) == 0)
        atomic_fetch_or(&p->shard->broker->used_shards, shard);
    LIST_ADD(&p->shard->peers, p);
    p->number = ++p->shard->peers_added;
    p->shard->client_count += p->type == PEER_CLIENT;
}

static void remove_from_shard(struct peer *p)
{
    info_broadcast_skip(&p->shard->info_broadcast, p);
    LIST_REMOVE(p);
    p->shard->client_count -= p->type == PEER_CLIENT;
    table_remove(&p->shard->by_cid, peer_cid_hash(p->cid), p);
}

void peer_unmark(struct peer *p)
{
    leave_queue(p);
    p->is_dirty = false;
}

void peer_set_flow(struct peer *p, uint32_t key)
{
    bool was_queued = p->queue != NULL;

    leave_queue(p);
    p->flow = flows_get(&p->shard->ready, key);
    if (was_queued)
        peer_mark_dirty(p);
}

bool peer_init(struct peer *p, const struct peer_setup *setup)
{
    p->kind = setup->kind;
    p->type = setup->kind->type;
    p->shard = setup->shard;
    p->flow = &setup->shard->ready.unauthenticated;
    p->cid = setup->cid;
    p->port = setup->port;
    p->ways = WAY_DIRECT;
    p->is_in_handshake = setup->has_handshake;
    p->started_ns = setup->now_ns;
    p->active_ns = setup->now_ns;
    snprintf(p->ip, sizeof p->ip, "%s", setup->ip);
    p->network = setup->network;
    if (!table_add(&p->shard->by_cid, peer_cid_hash(p->cid), p))
        return false;
    add_to_shard(p);
    return true;
}

void peer_fini(struct peer *p)
{
    timers_cancel(&p->shard->timers, &p->deadline.timer);
    peer_unmark(p);
    remove_from_shard(p);
    if (p->unsent_to != NULL)
        lost_take_unsent(p, p->unsent_to);
    else
        lost_drop_output(p);
}

/* Orders peers by their network, and within a network the oldest first. */
static int compare_peers(const void *a, const void *b)
{
    const struct peer *p = *(struct peer *const *)a;
    const struct peer *q = *(struct peer *const *)b;

    if (p->network != q->network)
        return p->network < q->network ? -1 : 1;
    return (p->number > q->number) - (p->number < q->number);
}

struct peer *peer_choose_excess(struct peer **peers, size_t count)
{
    struct peer *chosen = peers[0];
    size_t most = 0;

    qsort(peers, count, sizeof *peers, compare_peers);
    for (size_t i = 0, first = 0; i < count; i++) {
        if (peers[i]->network != peers[first]->network)
            first = i;
        if (i - first + 1 > most ||
            (i - first + 1 == most && peers[first]->number < chosen->number)) {
            chosen = peers[first];
            most = i - first + 1;
        }
    }
    return chosen;
}

/* --- moving to another shard ----------------------------------------------------------------- */

/* Copies the pending output into a block of shard <to>, because only one thread may use a block. */
static bool move_outbox(struct peer *p, struct shard *to)
{
    size_t len = p->outbox.pending;
    uint32_t unwritten = outbox_unwritten_messages(&p->outbox, p->out_msgs);
    struct outbox moved = {0};
    struct piece piece = {.len = (uint32_t)len};
    bool is_appended;

    if (len == 0)
        return true;
    piece.block = block_take(&to->blocks, len);
    if (piece.block == NULL)
        return false;
    piece.data = piece.block->data;
    is_appended = outbox_append(&moved, &to->slices, &piece, true);
    block_unref(piece.block);
    if (!is_appended)
        return false;
    outbox_take_all(&p->outbox, &p->shard->slices, moved.first->block->data);
    if (unwritten > 0)
        outbox_mark(&moved, p->out_msgs - unwritten);
    p->outbox = moved;
    return true;
}

bool peer_move(struct peer *p, struct shard *to)
{
    struct shard *from = p->shard;
    uint64_t due_ns = p->deadline.timer.due_ns;
    bool is_info_broadcast_on = info_broadcast_is_on(&p->shard->info_broadcast);
    bool was_marked = p->queue != NULL;

    if (!timers_reserve(&to->timers) || !table_add(&to->by_cid, peer_cid_hash(p->cid), p))
        return false;
    if (!move_outbox(p, to)) {
        table_remove(&to->by_cid, peer_cid_hash(p->cid), p);
        return false;
    }
    timers_cancel(&p->shard->timers, &p->deadline.timer);
    peer_unmark(p);
    remove_from_shard(p);
    to->broker->has_moved_peers |= p->type != PEER_ROUTE; /* routes pass nothing on to lanes */
    p->shard = to;
    p->flow = flows_get(&to->ready, p->flow->key);
    add_to_shard(p);
    timers_set(&to->timers, &p->deadline.timer, due_ns);
    set_holders(p, 0); /* their end would be reported to the old shard */
    if (was_marked || p->outbox.pending > 0)
        peer_mark_dirty(p);
    if (p->kind->regroup != NULL)
        p->kind->regroup(p);
    if (is_info_broadcast_on) /* the broadcast may not have reached it yet */
        info_broadcast_begin(&to->info_broadcast);
    if (p->kind->moved != NULL)
        p->kind->moved(p, from);
    return true;
}
