/* pace: backpressure. docs/internals/overload.md has the rules.
 *
 * A *consumer* is a client, a link or an intake that gets a publisher's messages. Each message for a consumer that is
 * behind adds a *delay* to its publisher, and the runtime does not read from a publisher while its remaining delay
 * exceeds PACE_TOLERANCE_NS. The delay runs out with time alone, even if the consumer catches up earlier.
 *
 *     pace_note_backlog()   for each consumer of a batch that has much pending output
 *     pace_note_sent()      for the messages of that batch that go to other shards
 *     pace_end_batch()      charges the publisher, or reports the charge to its shard: pace_receive()
 *
 * A batch can reach consumers on several shards. So the publisher's shard remembers its latest batches, and never
 * charges more for one than all its messages cost.
 *
 * Threads   Call each function on the thread of the shard or peer that it is given.
 * Cost      Nothing is sent between shards unless a consumer is behind, or the node is under memory pressure. */
#ifndef NATTER_NODE_BROKER_SHARD_PACE_H
#define NATTER_NODE_BROKER_SHARD_PACE_H

#include "lib/base/bytes.h"
#include "lib/base/clock.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct peer;
struct shard;
struct source;

/* A consumer with no more pending bytes never slows down a publisher. */
#define PACE_BACKLOG_BYTES_MIN ((size_t)64 << 10)

/* Under memory pressure, a consumer with more pending bytes *lags*. */
#define PACE_LAG_BYTES ((size_t)1 << 20)

/* The runtime checks paused publishers this often, so it can tolerate this much delay without lowering their rate. */
#define PACE_TOLERANCE_NS (10 * CLOCK_NS_PER_MS)

#define PACE_BATCHES 256 /* that a shard remembers */

/* Some messages of a batch. <bytes> are those of their tails. */
struct pace_amount {
    uint64_t bytes;
    uint32_t count;
};

/* A batch of a publisher on this shard. */
struct pace_batch {
    uint32_t bytes;
    uint32_t charged_ns;
    /* Its copies, one for each message and shard, whose receivers are not known to lag: see <has_lagging>. */
    uint32_t unreported;
    uint16_t count;
    uint16_t number;
};

/* A shard's part. Zeroed: nobody is behind. */
struct pace {
    /* of the current batch */
    size_t least_pending;      /* bytes of its fastest consumer here; SIZE_MAX: it has none */
    struct pace_amount behind; /* the sum for the consumers that are behind */
    size_t receivers;          /* all of them; 0 unless a consumer is behind */
    bool has_lagging;          /* one of its consumers lags */
    uint32_t sent;             /* copies that went to other shards */

    uint16_t next_number;
    struct pace_batch batches[PACE_BATCHES]; /* the latest that went to other shards, by number */
};

/* Returns the pending bytes from which a client or link is behind. */
size_t pace_behind_bytes(const struct peer *consumer);

/* Notes that <consumer> had <pending> bytes before it got <messages> of the current batch, which has <receivers> at
 * this node, in all accounts. Only needed above PACE_BACKLOG_BYTES_MIN. */
void pace_note_backlog(const struct peer *consumer, size_t pending, const struct source *from,
                       struct pace_amount messages, size_t receivers);

/* Notes that <messages> of the current batch went to a consumer that is behind. */
static inline void pace_note_behind(struct pace *pace, struct pace_amount messages)
{
    pace->behind.bytes += messages.bytes;
    pace->behind.count += messages.count;
}

/* Notes that <count> messages of the current batch go to another shard. Returns the batch's number. */
static inline uint16_t pace_note_sent(struct pace *pace, uint32_t count)
{
    pace->sent += count;
    return pace->next_number;
}

/* Whether the current batch needs pace_end_batch(). */
static inline bool pace_has_notes(const struct pace *pace)
{
    return (pace->behind.count | pace->sent | pace->has_lagging) != 0;
}

/* Call this after delivering a batch, which has <all> messages with <head_len> bytes before each tail. It may pause
 * the publisher (peer_pause()). Messages of the node itself cost nothing. */
void pace_end_batch(struct shard *shard, const struct source *from, struct pace_amount all,
                    size_t head_len);

/* Handles the contents of a record of the kind SHARD_MESSAGES_PACE. */
void pace_receive(struct shard *shard, struct bytes contents);

/* Whether the pause of <p> has to go on, because its remaining delay exceeds PACE_TOLERANCE_NS. */
bool pace_must_wait(const struct peer *p, uint64_t now_ns);

/* Whether <p> was recently paused for its delay. The delay has a maximum, so messages are almost free until a charge
 * arrives. So the runtime reads such a publisher in small chunks, and a client also awaits the other shards. */
bool pace_is_slowed(const struct peer *p);

#endif
