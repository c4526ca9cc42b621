/* turn: the functions that the runtime calls on a shard.
 *
 * A turn is what a shard does between two waits of its event loop:
 *
 *     delivery_receive()    records from other shards
 *     turn_serve()          lets the connections that are ready read and write, account by account
 *         turn_input()      bytes from a socket
 *     turn_end()            when all this is done
 *     turn_tick()           timers that are due
 *
 * The runtime, the unit tests and the simulator call the same functions. docs/internals/delivery.md explains the
 * whole schedule and its constants.
 *
 * Output is written in two ways. A *dirty* peer is written when its account has its turn. Messages from a publisher
 * that sends very much (*bulk*) wait in shard->unwritten instead, so that one system call writes more of them.
 *
 * Threads   the shard's. */
#ifndef NATTER_NODE_BROKER_SESSION_TURN_H
#define NATTER_NODE_BROKER_SESSION_TURN_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct block;
struct options;
struct peer;
struct shard;

/* Input of this size shows that its publisher sends very much: see peer_mark_unwritten(). */
#define TURN_BULK_BYTES ((size_t)16 << 10)

/* Processes all complete operations in <in> and returns their length. The caller presents the rest again,
 * together with the bytes that follow. <input_block> is the block that contains <in>, or NULL. Its bytes must not
 * change while it is referred to. Consumes nothing once the peer is closing. */
size_t turn_input(struct peer *p, struct bytes in, struct block *input_block, uint64_t now_ns);

/* The part of the runtime in turn_serve(). */
struct turn_callbacks {
    /* It is the peer's turn: reads from its socket if that is ready, and writes its outbox if <is_dirty>. Both may free
     * the peer. */
    void (*serve)(struct peer *p, bool is_dirty);
    void (*write)(struct peer *p);        /* only writes its outbox */
    void (*publish)(struct shard *shard); /* shows the other shards what was sent to them */
    uint64_t (*now_ns)(const struct shard *shard);
};

/* Serves the peers that are ready (flows.h) until there are none, or the time for this turn is over. Then writes some
 * of the messages that busy publishers have sent (peer_mark_unwritten()). <others_wait> says that the runtime has other
 * work, such as TLS handshakes, and shortens the turn. */
void turn_serve(struct shard *shard, const struct turn_callbacks *callbacks, bool others_wait);

/* Runs the timers that are due. */
void turn_tick(struct shard *shard, uint64_t now_ns);

/* Returns when the next timer is due, or TIMERS_NEVER. */
uint64_t turn_next_due(const struct shard *shard);

/* Ends the turn: sends changes of interest to other nodes and publishes the shard's counters (usage.h). This
 * can give the routes something to write. */
void turn_end(struct shard *shard);

/* After turn_end(): whether the shard still has something to do, so that it must not sleep. Frees a part of what was
 * discarded. */
bool turn_goes_on(struct shard *shard);

/* Sends the node's new INFO to the clients that support it. */
void turn_update_info(struct shard *shard);

/* Applies new options to the shard and all its peers. The old options may be freed once all shards have done
 * so and have freed the peers that are closing by then. */
void turn_set_options(struct shard *shard, const struct options *options);

#endif
