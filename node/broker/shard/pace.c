#include "node/broker/shard/pace.h"

#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/peer.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

/* The rates that a source is guaranteed, however slow its receivers are. */
constexpr uint64_t CLIENT_NS_PER_BYTE = 154; /* 6.5 MB/s, like nats-server's 10 ms for 64 KiB */
constexpr uint64_t LINK_NS_PER_BYTE = 10;    /* 100 MB/s, divided by the receivers of the message */

/* A source may be this far ahead of its rate. Timers are too coarse to wait for each small message. */
constexpr uint64_t TOLERANCE_NS = 10 * CLOCK_NS_PER_MS;

/* A source that has sent messages to receivers that are behind. */
struct hold {
    struct hold *next;
    struct client_ref source;
    struct pace_receivers receivers; /* of its latest such batch */
    uint64_t until_ns;    /* when its messages would have been sent at the guaranteed rate */
    uint64_t ns_per_byte; /* that rate */
    uint64_t bytes;       /* of the messages that it still has to wait for */
    uint64_t batch_bytes; /* these three: see count_new_bytes() */
    uint64_t copy_bytes;
    uint8_t copy_kind;
    bool is_active; /* it is held; otherwise it is within TOLERANCE_NS */
};

/* --- receivers -------------------------------------------------------------------------------- */

size_t pace_behind_bytes(const struct peer *receiver)
{
    uint64_t memory_bytes = receiver->shard->memory.limit_bytes;

    return min_of(peer_max_pending(receiver) / 4 * 3,
                  memory_bytes == 0 ? SIZE_MAX : memory_bytes / 8);
}

/* Returns by how many bytes a receiver with <pending> is behind; 0: it is not. */
static size_t excess_of(const struct peer *receiver, size_t pending)
{
    size_t behind = receiver->shard->memory.is_under_pressure ? 0 : pace_behind_bytes(receiver);

    return pending - min_of(pending, max_of(behind, PACE_BACKLOG_BYTES_MIN));
}

bool pace_is_behind(const struct peer *receiver, const struct account *account)
{
    return !peer_is_closing(receiver) &&
           excess_of(receiver, receiver->kind->backlog == nullptr
                                   ? receiver->outbox.pending
                                   : receiver->kind->backlog(receiver, account)) > 0;
}

/* Whether only the node's own work delays the output of a client. An end user that costs too much CPU time has left the
 * flow of its account. Output that awaits other shards or nodes does not count: their answer may be in held input. */
static bool is_writable_client(const struct peer *p)
{
    return p->type == PEER_CLIENT && p->flow->key >= FLOW_ACCOUNTS && p->output != OUTPUT_BLOCKED &&
           p->awaited_shards == 0 && !p->is_output_paused;
}

static bool has_late_client(const struct peer_queue *queue)
{
    for (const struct peer *p = queue->oldest; p != nullptr; p = p->newer) {
        if (is_writable_client(p) && pace_is_behind(p, nullptr))
            return true;
    }
    return false;
}

/* Whether a source waits for this receiver when its socket is full. */
static bool may_be_slow(const struct peer *receiver)
{
    return !receiver->is_end_user && !peer_has_stopped(receiver);
}

/* Whether <bytes> for a late client need no hold. Without this, one short reply would stop a service until another
 * source's burst is written. The late clients of an account share one guaranteed rate for it, and each copy counts, so
 * the sources that make the node late still wait. */
static bool takes_late_allowance(const struct peer *receiver, size_t bytes)
{
    const struct shard *shard = receiver->shard;
    uint64_t until_ns =
        max_of(receiver->flow->late_until_ns, shard->now_ns) + bytes * CLIENT_NS_PER_BYTE;

    if (until_ns > shard->now_ns + TOLERANCE_NS || shard->memory.is_under_pressure)
        return false;
    receiver->flow->late_until_ns = until_ns;
    return true;
}

void pace_note_backlog(const struct source *from, const struct pace_backlog *backlog)
{
    struct peer *receiver = backlog->receiver;
    struct pace *pace = &receiver->shard->pace;
    struct pace_notes *notes = &pace->notes;
    size_t excess = excess_of(receiver, backlog->pending + backlog->bytes);
    /* Links that wait for each other could form a cycle, and each carries the messages of many clients. */
    bool is_between_links = from->client_ref.type != PEER_CLIENT && receiver->type != PEER_CLIENT;
    bool is_slow = may_be_slow(receiver) && !backlog->has_slow_rule && !is_between_links;
    bool is_late = is_writable_client(receiver);
    bool is_route = from->client_ref.type == PEER_ROUTE;
    bool is_allowed;

    /* The excuse shrinks only as the receiver catches up. If it ended with the holds, the first message after a long
     * wait for a late node would close the receiver. */
    receiver->excused_bytes =
        peer_has_stopped(receiver) ? 0 : min_of(receiver->excused_bytes, excess);
    if (excess == 0 || from->client_ref.cid == 0 || !(is_slow || is_late))
        return;
    is_allowed = is_late && !is_route && takes_late_allowance(receiver, backlog->bytes);
    /* These sources go on although the node is late. The receiver is not to blame for what piles up then. */
    if (is_late && (is_route || is_allowed))
        receiver->excused_bytes += backlog->bytes;
    receiver->excused_bytes =
        min_of(max_of(receiver->excused_bytes, pace->held_bytes + backlog->bytes), excess);

    if (receiver->shard->memory.is_under_pressure && notes->memory_bytes == 0)
        notes->memory_bytes = shard_message_bytes(receiver->shard);
    notes->copied_bytes += backlog->bytes;
    notes->is_late |= is_late && !is_allowed;
    if (receiver->type == PEER_CLIENT && excess > notes->client_excess) {
        notes->client_excess = excess;
        notes->receivers.flow = receiver->flow;
    }
    if (is_slow && excess > notes->slowest_excess) {
        notes->slowest_excess = excess;
        notes->receivers.slowest_cid = receiver->cid;
        notes->receivers.account = backlog->account;
    }
}

/* --- beginning a hold ------------------------------------------------------------------------- */

static bool is_hold_on(const void *hold, const void *cid)
{
    return ((const struct hold *)hold)->source.cid == *(const uint64_t *)cid;
}

/* Returns the hold on a source, which may be new. nullptr when out of memory. */
static struct hold *get_hold(struct pace *pace, uint64_t cid)
{
    struct hold *hold = table_find(&pace->by_source, peer_cid_hash(cid), is_hold_on, &cid);

    if (hold != nullptr)
        return hold;
    hold = calloc(1, sizeof *hold);
    if (hold == nullptr || !table_add(&pace->by_source, peer_cid_hash(cid), hold)) {
        free(hold);
        return nullptr;
    }
    hold->next = pace->holds;
    pace->holds = hold;
    return hold;
}

/* Holds or releases a source. False when out of memory. */
static bool tell_source(struct shard *shard, const struct client_ref *source, bool is_held)
{
    struct peer *p;

    if (source->shard != shard->index)
        return shard_messages_send_hold(shard, source, is_held);
    p = shard_find(shard, source->cid);
    if (p != nullptr)
        peer_set_held(p, shard->index, is_held);
    return true;
}

static bool is_ahead_of_rate(const struct hold *hold, uint64_t now_ns)
{
    return hold->until_ns > now_ns + TOLERANCE_NS;
}

/* Whether the source may go on at its rate although the node is late. A route carries all accounts, which must not wait
 * for one of them. Under memory pressure it waits like any source, because the node would otherwise evict readers. */
static bool ignores_lateness(const struct shard *shard, const struct hold *hold)
{
    return hold->source.type == PEER_ROUTE && !shard->memory.is_under_pressure;
}

/* Another shard sends separate copies of a batch for plain subscriptions, for each queue group and for links, and may
 * split each copy. Their source must wait only for the largest. Returns by how much <bytes> enlarge that one. */
static uint64_t count_new_bytes(struct hold *hold, const struct source *from, uint64_t bytes)
{
    bool is_same_batch = from->peer == nullptr && from->client_ref.batch == hold->source.batch;
    bool is_same_copy = is_same_batch && from->client_ref.copy == hold->source.copy &&
                        from->kind == hold->copy_kind;
    uint64_t counted = is_same_batch ? hold->batch_bytes : 0;

    hold->copy_kind = from->kind;
    hold->copy_bytes = (is_same_copy ? hold->copy_bytes : 0) + bytes;
    hold->batch_bytes = max_of(counted, hold->copy_bytes);
    return hold->batch_bytes - counted;
}

void pace_end_batch(struct shard *shard, const struct source *from, size_t bytes,
                    uint64_t receiver_count)
{
    struct pace *pace = &shard->pace;
    const struct client_ref *source = &from->client_ref;
    struct pace_notes notes = pace->notes;
    struct hold *hold = source->cid == 0 ? nullptr : get_hold(pace, source->cid);

    pace->notes = (struct pace_notes){};
    if (hold == nullptr)
        return;

    /* A message counts once, however many receivers are behind. A member of a queue group gets only some. */
    bytes = min_of(bytes, notes.copied_bytes);
    hold->ns_per_byte = CLIENT_NS_PER_BYTE;
    /* Receivers that keep up count too, because they share the network and often a host with those that are behind. */
    if (source->type != PEER_CLIENT) {
        hold->ns_per_byte = min_of(max_of(LINK_NS_PER_BYTE * notes.copied_bytes / bytes,
                                          LINK_NS_PER_BYTE * receiver_count),
                                   CLIENT_NS_PER_BYTE);
    }
    bytes = count_new_bytes(hold, from, bytes);
    hold->until_ns = max_of(hold->until_ns, shard->now_ns) + bytes * hold->ns_per_byte;
    /* Under memory pressure, the rate also covers the further copies for receivers that cannot share a message. They
     * could otherwise fill the node hundreds of times faster than the source sends. The shards divide that rate among
     * them, because their holds run side by side. */
    if (notes.memory_bytes != 0) {
        uint64_t added = subtract_or_zero(shard_message_bytes(shard), notes.memory_bytes);
        uint64_t others = broker_used_shard_count(shard->broker) - 1;

        hold->until_ns += (added + others * subtract_or_zero(added, bytes)) * hold->ns_per_byte;
    }
    hold->bytes += bytes;
    pace->held_bytes += bytes;
    hold->source = *source;
    hold->receivers = notes.receivers;

    hold->is_active |=
        is_ahead_of_rate(hold, shard->now_ns) || (notes.is_late && !ignores_lateness(shard, hold));
    if (hold->is_active) /* again for each batch, because a source that moves loses its holds */
        tell_source(shard, source, true);
}

/* --- ending a hold ---------------------------------------------------------------------------- */

/* The last flow that was searched for late clients in this turn. Many holds usually share it. */
struct searched_flow {
    const struct flow *flow;
    bool is_late;
};

static bool is_flow_late(const struct flow *flow, struct searched_flow *last)
{
    if (flow != last->flow) {
        last->flow = flow;
        last->is_late =
            flow != nullptr && (has_late_client(&flow->bulk) || has_late_client(&flow->peers));
    }
    return last->is_late;
}

static bool has_slow_receiver(const struct shard *shard, const struct pace_receivers *receivers)
{
    const struct peer *slowest = shard_find(shard, receivers->slowest_cid);

    return receivers->has_intake || (slowest != nullptr && may_be_slow(slowest) &&
                                     pace_is_behind(slowest, receivers->account));
}

void pace_turn_end(struct shard *shard)
{
    struct pace *pace = &shard->pace;
    uint64_t now_ns = shard->now_ns;
    struct searched_flow searched = {};

    pace->held_bytes = 0;
    pace->due_ns = 0;
    for (struct hold **at = &pace->holds, *hold; (hold = *at) != nullptr;) {
        bool is_ahead = is_ahead_of_rate(hold, now_ns);

        if (hold->is_active) {
            bool waits = (is_ahead && has_slow_receiver(shard, &hold->receivers)) ||
                         ((is_ahead || !ignores_lateness(shard, hold)) &&
                          is_flow_late(hold->receivers.flow, &searched));

            hold->is_active = waits || !tell_source(shard, &hold->source, false);
        }
        if (hold->is_active) {
            /* No event reports that a receiver has stopped, or that the memory pressure is over. So look again soon. */
            uint64_t due_ns = is_ahead
                                  ? min_of(hold->until_ns - TOLERANCE_NS, now_ns + TOLERANCE_NS)
                                  : now_ns + TOLERANCE_NS;

            pace->due_ns = pace->due_ns == 0 ? due_ns : min_of(pace->due_ns, due_ns);
        } else if (!is_ahead && hold->until_ns > now_ns) {
            hold->bytes = (hold->until_ns - now_ns) / hold->ns_per_byte;
        } else { /* its time is over, or its receivers have caught up before that */
            *at = hold->next;
            table_remove(&pace->by_source, peer_cid_hash(hold->source.cid), hold);
            free(hold);
            continue;
        }
        pace->held_bytes += hold->bytes;
        at = &hold->next;
    }
}

bool pace_is_slowed(const struct peer *p)
{
    return p->slowed_inputs > 0;
}

void pace_fini(struct pace *pace)
{
    for (struct hold *hold = pace->holds, *next; hold != nullptr; hold = next) {
        next = hold->next;
        free(hold);
    }
    table_fini(&pace->by_source);
    *pace = (struct pace){};
}
