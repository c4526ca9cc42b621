/* lane: a further connection between two natter nodes, for the messages of one shard in one direction.
 *
 *     OPENING --JOIN, READY--> READY --first barrier--> ACTIVE --LAST--> ENDING --END--> ENDED
 *
 * A lane is a struct route with a struct lane, so delivery treats it like its route. It is not among the cluster's
 * routes, and has no interest. lanes.h decides when lanes begin and end. This module has what a lane does on its own
 * shard.
 *
 * A message must not overtake the interest of its account, which travels on the route. So an account counts its
 * changes. The route has a MARK behind the interest, and the lane waits for it at an AFTER before the next message.
 *
 * For example, a client subscribes to its inbox, and then sends a request. It is change 42 in the account with index 3:
 *
 *     on the route   RS+ SHOP _INBOX.1, LANE MARK 3 42
 *     on the lane    LANE AFTER 3 42, RMSG SHOP stock _INBOX.1 ...
 *
 * The receiver stops reading the lane at AFTER until the MARK has arrived. Otherwise the response could find no
 * interest. It also stops at BARRIER and LAST, until the route and all other lanes have reached the same barrier.
 *
 * A parameter named <link> is the struct route of the lane itself.
 *
 * Threads   the lane's shard. The home shard uses a lane only while the others are stopped.
 * Cost      one comparison for each batch, while interest does not change. */
#ifndef NATTER_NODE_BROKER_CLUSTER_LANE_H
#define NATTER_NODE_BROKER_CLUSTER_LANE_H

#include "node/broker/cluster/route.h"
#include "node/broker/shard/shard.h"

#define LANE_KEY_LEN 32 /* hexadecimal digits */

enum lane_way { LANE_OUT, LANE_IN, LANE_WAYS };
enum lane_stage { LANE_OPENING, LANE_READY, LANE_ACTIVE, LANE_ENDING, LANE_ENDED };

enum lane_count {
    LANE_IN_MSGS,
    LANE_IN_BYTES,
    LANE_OUT_MSGS,
    LANE_OUT_BYTES,
    LANE_DROPPED,
    LANE_PENDING, /* bytes */
    LANE_COUNTS
};

/* The part of struct lanes that the lanes of a route use from their shards. It outlives all that are open. */
struct lanes_shared {
    uint64_t route_cid;
    /* By the sending shard. The home shard adds a lane, and the lane removes itself when it closes. */
    _Atomic(struct route *) slots[LANE_WAYS][SHARDS_MAX];
    _Atomic(enum status)
        failure; /* why the route must close, or has; STATUS_OK: no lane has broken */
    _Atomic uint32_t active;

    _Atomic uint32_t arrived;  /* lanes that wait at a barrier */
    _Atomic uint32_t expected; /* lanes of the barrier at which the route waits; 0: it does not */

    /* The last MARK, by the other node's index of the account. NULL until the first incoming lane. */
    _Atomic uint64_t *marks;
    _Atomic uint64_t waiting_shards; /* have lanes that wait for a MARK, one bit each */

    /* Load and statistics, which lane_publish() updates. */

    _Atomic uint64_t work[SHARDS_MAX]; /* lane_work() that a shard has sent since the last tick */
    _Atomic uint64_t counts[LANE_COUNTS]; /* of all lanes, closed ones included */
};

struct lane {
    struct lanes_shared *shared; /* NULL once it has closed */
    enum lane_way way;
    enum lane_stage stage;
    unsigned sender;              /* the sending shard, on whichever node */
    uint64_t counts[LANE_COUNTS]; /* its part of those in <shared> */

    /* outgoing */
    uint64_t *announced; /* by account index: the last AFTER, or the count at the first barrier */
    bool is_listed;      /* in shard->lanes */

    /* incoming */
    bool is_placed;         /* it has left the home shard, or is meant to stay there */
    uint64_t barrier;       /* the number of the one at which it waits; 0: none */
    uint64_t awaited_mark;  /* 0: none. Otherwise it is in shard->waiting_lanes */
    uint64_t awaited_index; /* of the account */
};

/* Returns NULL if the peer is no lane. */
static inline struct lane *lane_of(struct peer *p)
{
    return route_of(p) == NULL ? NULL : route_of(p)->lane;
}

/* One message costs about as much as 256 bytes. */
static inline uint64_t lane_work(uint64_t messages, uint64_t bytes)
{
    return messages + bytes / 256;
}

/* Returns the lane that carries this shard's messages to the route <cid>, or NULL. */
struct route *lane_find(const struct shard *shard, uint64_t cid);

/* Lets lane_find() find an outgoing lane on its shard, or no longer. False when out of memory. */
bool lane_list(struct route *link);
void lane_unlist(struct route *link);

/* Call it before messages of <account> are appended to <outbox>. If the account's interest has changed, appends AFTER.
 * False when out of memory. */
bool lane_follow_interest(struct route *link, const struct account *account, struct outbox *outbox);

/* Handles the words behind LANE, on a lane that is past READY. May close it or let it wait. Ignores unknown verbs. */
enum status lane_on_line(struct route *link, struct bytes args);

/* Resumes the lanes whose MARK has arrived. Call it at the end of a turn, if there are shard->waiting_lanes. */
void lane_resume_waiting(struct shard *shard);

/* Adds the lane's latest traffic to the counters of its route, where other shards can read it. */
void lane_publish(struct route *link);

/* Sets the stage, and logs when a lane begins and ends to carry messages. */
void lane_set_stage(struct route *link, enum lane_stage stage);

/* For struct peer_kind. If messages may be missing, the home shard closes the route. */
void lane_closed(struct peer *p);

/* Asks the runtime to stop all shards, so that lanes_while_stopped() can act. Any shard may call it. */
void lane_stop_shards_soon(const struct cluster *cluster);

/* Sends "LANE " and the rest of a short line. */
__attribute__((format(printf, 2, 3))) void lane_send(struct route *to, const char *format, ...);

/* Removes a number up to <max> from the words of such a line. False if there is none. */
static inline bool lane_take_number(struct bytes *args, uint64_t max, uint64_t *out)
{
    return bytes_to_u64(bytes_take_until(args, ' '), max, out);
}

#endif
