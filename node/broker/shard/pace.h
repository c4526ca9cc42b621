/* pace: backpressure. A source whose message goes to a receiver that is behind is *held*: the node processes no more of
 * its input until that receiver has caught up. docs/internals/overload.md has the rules.
 *
 * A source is a client or a link. A receiver is a client, a link or an intake. If a client is behind, its socket tells
 * whose fault that is:
 *
 *   late   The socket has room. The source waits until no client of that account is late on this shard,
 *          unless all sources together add only little to the backlog.
 *   slow   The socket is full. The source waits at most as long as its bytes take at a guaranteed rate.
 *
 * The receiver's shard owns a hold, and tells the source's shard when it begins and ends. The holds of several shards
 * run side by side, and the source goes on when the last one has ended.
 *
 *     pace_note_backlog()   for each receiver of a batch that has much pending output
 *     pace_end_batch()      begins or extends the hold on the source of that batch
 *     pace_turn_end()       ends the holds that are over
 *
 * A hold refers to its source and its receiver only by their cids, and each turn checks it anew. So nothing needs to be
 * undone when either of them closes or moves, or when the options change.
 *
 * Threads   Call each function on the thread of the shard or peer that it is given.
 * Cost      Nothing unless a receiver is behind. Then each source costs an allocation, and a visit in each turn. */
#ifndef NATTER_NODE_BROKER_SHARD_PACE_H
#define NATTER_NODE_BROKER_SHARD_PACE_H

#include "lib/base/table.h"

#include <stddef.h>
#include <stdint.h>

struct account;
struct flow;
struct hold;
struct peer;
struct shard;
struct source;

/* A receiver with no more pending bytes is never behind. Under memory pressure, one with more always is. */
constexpr size_t PACE_BACKLOG_BYTES_MIN = 64 << 10;

/* The receivers that hold a source. */
struct pace_receivers {
    struct flow *flow;    /* of the client that is furthest behind; nullptr: no client is */
    uint64_t slowest_cid; /* the furthest behind of those that may be slow; 0: none */
    const struct account *account; /* see peer_kind.backlog() */
    bool has_intake; /* an intake is full, and does not report when it has caught up */
};

/* The receivers of the current batch that are behind. */
struct pace_notes {
    struct pace_receivers receivers;
    uint64_t copied_bytes; /* their messages; 0: nobody is behind */
    size_t client_excess;  /* how far the client of receivers.flow is behind */
    size_t slowest_excess; /* the same for receivers.slowest_cid */
    uint64_t memory_bytes; /* shard_message_bytes() at the first note under memory pressure; or 0 */
    bool is_late;
};

/* A shard's part. Zeroed: nobody is behind. */
struct pace {
    /* The pending bytes of the current batch's fastest receiver on this shard; SIZE_MAX: it has none. */
    size_t least_pending;
    uint16_t batch_number; /* of the current batch */
    struct pace_notes notes;
    struct table by_source; /* struct hold, by the cid of its source */
    struct hold *holds;     /* the same */
    uint64_t held_bytes;    /* of all holds */
    uint64_t due_ns;        /* when to call pace_turn_end() at the latest; 0: no source is held */
};

/* Ends all holds without telling their sources. */
void pace_fini(struct pace *pace);

/* Returns the pending bytes from which a client or link is behind, unless the node is under memory pressure. */
size_t pace_behind_bytes(const struct peer *receiver);

/* Whether a client or link is behind. See peer_kind.backlog() for <account>. */
bool pace_is_behind(const struct peer *receiver, const struct account *account);

/* A receiver and its part of the current batch. */
struct pace_backlog {
    struct peer *receiver;
    const struct account *account; /* see peer_kind.backlog() */
    size_t pending;                /* before the messages */
    size_t bytes;                  /* of the messages, as their source has sent them */
    bool has_slow_rule;            /* it skips these messages if it is slow */
};

/* Call this before a receiver gets messages of the current batch, if it then has over PACE_BACKLOG_BYTES_MIN pending.
 * Updates the receiver's <excused_bytes>. */
void pace_note_backlog(const struct source *from, const struct pace_backlog *backlog);

/* Notes that <bytes> of the current batch went to an intake that is full. */
static inline void pace_note_full_intake(struct pace *pace, size_t bytes)
{
    pace->notes.copied_bytes += bytes;
    pace->notes.receivers.has_intake = true;
}

/* Whether the current batch needs pace_end_batch(). */
static inline bool pace_has_notes(const struct pace *pace)
{
    return pace->notes.copied_bytes != 0;
}

/* Call this after delivering a batch of <bytes>, which has <receiver_count> receivers at this node. It may hold the
 * source: see peer_set_held(). Nobody waits for the messages of the node itself, or if memory runs out. */
void pace_end_batch(struct shard *shard, const struct source *from, size_t bytes,
                    uint64_t receiver_count);

/* Releases the sources whose wait is over, and sets <due_ns>. Only needed while the shard has <holds>. */
void pace_turn_end(struct shard *shard);

/* Whether <p> was held within its last PACE_SLOWED_INPUTS inputs, and so will probably be held again. The runtime reads
 * such a source in small chunks, and a client also awaits the other shards. Otherwise it could send megabytes before
 * their holds arrive, and would then have to wait for seconds. */
constexpr uint8_t PACE_SLOWED_INPUTS = 8;
bool pace_is_slowed(const struct peer *p);

#endif
