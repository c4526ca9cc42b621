/* last_value_send: sends last values to a node that has asked for them (last_value_sync.h).
 *
 * A value must not overtake the message that it was made of, or an earlier one. So a transfer waits twice:
 *
 *     request --> until the other shards have passed on their messages
 *             --> until these have left the route's queue --> values, END
 *
 * The first wait takes two fences (shard_messages.h). After the first, every shard knows the other node's interest, so
 * later messages reach that node live, and the transfer leaves them out. After the second, all earlier messages have
 * arrived at the home shard. A comparison begins its fences only when last_value_sync_may_answer() allows it.
 *
 * Values are rendered when the route's outbox has room, and take turns with the messages that wait. So they are never
 * dropped.
 *
 * Threads   the home shard's.
 * Limits    one step sends ROUTE_QUANTUM_BYTES and one more value, and looks at 2048 values. The accounts take
 *           turns. */
#ifndef NATTER_NODE_BROKER_CLUSTER_LAST_VALUE_SEND_H
#define NATTER_NODE_BROKER_CLUSTER_LAST_VALUE_SEND_H

#include "lib/base/bytes.h"
#include "lib/nats/status.h"
#include "node/broker/shard/deadline.h"

struct account;
struct cluster;
struct route;
struct value_transfer;

/* A request lists at most this many authors. The values of further ones are sent in any case. */
#define LAST_VALUE_LISTED_MAX 1024

/* Part of struct cluster. */
struct last_value_send {
    struct deadline step; /* continues transfers that no write continues */
    uint64_t author;      /* how other nodes name this one; set when the first route opens */
    uint64_t fences_begun;
    uint64_t fences_ended;
    uint64_t fences_wanted;
    uint32_t answers_due;  /* of shards, to the current fence */
    uint64_t begun_number; /* last_values_number() when the current fence began */
    uint64_t ended_number; /* the same for the last one that has ended */
};

/* Part of struct route: at most one transfer for each account, in the order of their turns. */
struct value_transfers {
    struct value_transfer *oldest;
    struct value_transfer *newest;
    uint32_t count;
    bool has_had_turn; /* waiting messages are next */
};

struct value_request {
    struct account *account;
    bool is_own_only; /* only values that entered the cluster at this node */
    struct bytes
        digests; /* words: "author:digest" of the other node's values, or "author" to leave them out */
    uint64_t base_ns; /* ages count from this time */
};

/* Begins a transfer. STATUS_BAD_ARGUMENTS: <digests> is invalid. STATUS_PROTOCOL_ORDER: the account has one.
 * STATUS_OUT_OF_MEMORY. */
enum status last_value_send_begin(struct route *route, const struct value_request *request);

/* Appends the next values to the route's outbox, if it has room. */
void last_value_send_refill(struct route *route);

/* Lets transfers that wait look again soon. */
void last_value_send_continue(struct cluster *cluster);

/* Sends "LVSYNC account text". */
void last_value_send_line(struct route *route, struct bytes account, const char *text);

/* A shard has answered a fence that had no cid. */
void last_value_send_fence_answered(struct cluster *cluster);

/* Frees the transfers of a route. */
void last_value_send_route_fini(struct route *route);

#endif
