/* pace: backpressure. It pauses a publisher while all its consumers are behind, until one of them has caught up.
 *
 * A *consumer* is a client, link or intake that gets the publisher's messages. The fastest consumer sets the pace, so a
 * slow subscriber cannot slow down the others. For example, a publisher on shard 0 has consumers on shards 1 and 2:
 *
 *   1. After an input of the publisher, all its consumers on shard 1 are behind. Shard 1 sends REPORT_BEHIND to
 *      shard 0, and *watches* the consumer with the least pending bytes.
 *   2. Shard 2 reports the same. Now all shards that the input reached are behind, so shard 0 pauses the publisher.
 *   3. A watched consumer catches up or closes. Its shard sends REPORT_CAUGHT_UP, which ends the pause.
 *
 * A pause also ends after one *tick* of the runtime's timer, so a stopped consumer does not stop a publisher. The
 * publisher is then read once, and paused again without waiting for new reports. Otherwise it would run ahead while the
 * reports travel. A shard whose consumers are no longer all behind says so with REPORT_KEEPS_UP.
 *
 * Two kinds of pauses last for more ticks, in proportion to the pending bytes, as long as the consumer accepts data:
 *
 * - Very many clients may publish to one link, which drops what exceeds its limit. They wait up to PACE_TICKS_MAX,
 *   unless the link is a leaf connection of another account.
 * - Each of N lanes from one node waits up to N ticks, so that together they are read as often as one route. That would
 *   delay other accounts on these lanes, so it applies only until a second account has been active on the node.
 *
 * Links carry the messages of many clients, so two more rules protect them:
 *
 * - Consumers do not pause a link that has a backlog (link_request_pause()). Otherwise a slow one would delay all
 *   other messages on it, and finally make the sending server drop them.
 * - A link that is half full is *congested*. A leaky bucket then limits the total rate of its publishers, even if their
 *   other consumers keep up. A link that is slower than this rate fills up. Since dropped messages do not enter the
 *   bucket, it then no longer limits anybody.
 *
 * A pause delays all that a client sends, so bulk transfers have to yield first. A link pauses a publisher for at most
 * one tick, plus one per KiB of its input. Replies cause no pause until the link is nearly full (forward.c). A service
 * may also emit events, so each message that a client receives earns it *credit*: input that no link pauses before it
 * is three quarters full, and that a stopped link never pauses.
 *
 * Threads   Call each function on the thread of the shard or peer that it is given.
 * Cost      Each turn looks at the watched consumers. Nothing is sent between shards unless a consumer is behind. */
#ifndef NATTER_NODE_BROKER_SHARD_PACE_H
#define NATTER_NODE_BROKER_SHARD_PACE_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct account;
struct client_ref;
struct peer;
struct shard;
struct source;

/* A consumer with more pending bytes is behind, until it has no more than PACE_CAUGHT_UP_BYTES. */
#define PACE_BEHIND_BYTES ((size_t)1 << 20)
#define PACE_CAUGHT_UP_BYTES (PACE_BEHIND_BYTES / 4)

/* End users slow down a publisher only if a message has very many receivers. By default one end user cannot have this
 * many subscriptions, and so cannot slow down a backend by not reading. */
#define PACE_HIGH_FANOUT 1000

#define PACE_TICK_NS UINT64_C(10000000)
#define PACE_TICKS_MAX 50     /* for a consumer that is full */
#define PACE_INPUT_KIB_MIN 32 /* between two pauses, while the consumer has room */

#define PACE_CREDIT_KIB 1024 /* for each received message */
#define PACE_CREDIT_KIB_MAX 2048

/* The publishers of a congested link may together send this many bytes per tick, which is 6.5 MB/s. */
#define PACE_CONGESTED_BYTES 65536

/* A consumer that has accepted no data for this long may be dead. Its publishers wait for one tick only. */
#define PACE_STOPPED_NS UINT64_C(1000000000)

/* The most clients that a shard watches. The publishers of further ones wait for the tick. */
#define PACE_WATCHED_MAX 64

struct pace_consumer {
    uint64_t cid;                  /* 0: it is no connection, so it cannot be watched */
    const struct account *account; /* whose turn the messages wait for on a route; otherwise NULL */
};

/* A link's leaky bucket. Zeroed: it is empty. */
struct pace_bucket {
    uint64_t empty_ns; /* when it will have drained */
};

/* A shard's part. Zeroed: nobody is behind. */
struct pace {
    /* for the publishers of this shard */
    uint16_t behind;       /* watched consumers of any shard, as bits chosen by a hash */
    uint16_t inputs;       /* numbers the inputs, for pace_mark(); it wraps around */
    bool has_ended_pauses; /* the runtime has to ask pace_is_over() again, and resets this */
    uint64_t asked;        /* shards that will answer the current input, one bit each */

    /* for its consumers */
    struct pace_watch *watched;
    uint32_t watched_count;
    uint32_t watched_cap;
    struct { /* the last input from another shard */
        uint64_t cid;
        uint16_t mark;
        bool keeps_up;     /* it has reached a consumer that is not behind */
        bool is_reported;  /* as behind */
        bool seems_behind; /* the publisher's shard believes that all consumers here are behind */
    } last;
};

/* Call this before each input of <p>, with its size. */
void pace_count_input(struct peer *p, size_t bytes);

/* In the next two functions, <least_pending> is the least that a consumer on this shard had pending before the
 * messages, or SIZE_MAX if they reached none. <fastest> is that consumer; it is only read if it is behind. */

/* Call this after an input of <p> that has reached consumers, here or on the other <shards>. */
void pace_note_input(struct peer *p, uint64_t shards, size_t least_pending,
                     const struct pace_consumer *fastest);

/* Call this after each record with messages from the shard <from>. <mark> is the result of pace_mark() there. */
void pace_note_record(struct shard *shard, unsigned from, const struct client_ref *publisher,
                      uint16_t mark, size_t least_pending, const struct pace_consumer *fastest);

/* Call this before appending messages to a link that has more than PACE_BEHIND_BYTES <pending> for their account.
 * <added> is their size in bytes, or 0 if they are dropped. */
void pace_note_link(const struct peer *link, struct pace_bucket *bucket, size_t pending,
                    size_t added, const struct source *from);

/* Returns what a record with messages of <p> has to carry to the shard <to>. <p> may be NULL. */
uint16_t pace_mark(const struct peer *p, unsigned to);

/* Handles the contents of a record of the kind SHARD_MESSAGES_PACE. */
void pace_receive(struct shard *shard, unsigned from, struct bytes contents);

/* Reports the watched consumers that have caught up. Call it after writing. */
void pace_turn_end(struct shard *shard);

/* Whether a paused peer need not wait for its consumers any longer. <is_tick>: another tick has passed. */
bool pace_is_over(struct peer *p, bool is_tick);

/* Ends the pause, whatever its reason was. */
void pace_resume(struct peer *p);

#endif
