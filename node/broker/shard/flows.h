/* flows: lets accounts take turns.
 *
 * A shard has a flow for each account, with the clients that have sent something or have output to write. It serves one
 * flow after another, each for a short time. So a thousand busy clients of one account delay other accounts no more
 * than one does.
 *
 *     unauthenticated client 12, client 13 ...     (they have not logged in)
 *     routes          route 1
 *     busy end users  client 20, client 21 ...     (see end_user_limits.h)
 *     account shop    client 7, client 9 ...
 *     account web     client 3
 *
 * A flow that had nothing to do before goes first. RFC 8290 describes this scheme for the packets in a router.
 *
 * Within a flow, *bulk* peers wait in a queue of their own. After each of them, the other peers get as much time as it
 * took. So requests do not wait for a burst to thousands of subscribers, however long each write is. The publishers of
 * a burst are bulk peers too, and thus cannot outrun the writes.
 *
 * turn_serve() calls flows_next(), serves that peer, and reports the time with flows_charge(). The time is taken from
 * the flow's *quantum*. When that is used up, the flow goes to the end of the list, and gets a new quantum.
 *
 * Fairness between accounts costs throughput: reads and turns are short. A shard spares an account this cost while no
 * other account could suffer. An account is *alone* unless the activity has passed from one flow to another within the
 * last FLOW_SHARING_NS. For example, SHOP publishes all day, and WEB sends one message at 12:00:00. SHOP is alone until
 * 12:00:00, and again from 12:00:01.
 *
 * Ownership  Flows stay until the shard ends. Peers add themselves: see peer_mark_dirty().
 * Threads    The shard's. */
#ifndef NATTER_NODE_BROKER_SHARD_FLOWS_H
#define NATTER_NODE_BROKER_SHARD_FLOWS_H

#include <stdbool.h>
#include <stdint.h>

struct peer;

/* Peers in the order in which they were added. */
struct peer_queue {
    struct peer *oldest;
    struct peer *newest;
};

/* Keys of flows. An account has FLOW_ACCOUNTS plus its index. */
enum { FLOW_UNAUTHENTICATED, FLOW_ROUTES, FLOW_BUSY_END_USERS, FLOW_ACCOUNTS };

/* How long a flow is served before the next one. Routes have more, as they carry the messages of all accounts. */
#define FLOW_QUANTUM_NS INT64_C(250000)
#define FLOW_ROUTES_QUANTUM_NS (4 * FLOW_QUANTUM_NS)

#define FLOW_SHARING_NS UINT64_C(1000000000)

struct flow {
    struct peer_queue peers;
    struct peer_queue bulk; /* see peer_mark_dirty() */
    uint32_t key;
    bool is_listed;         /* in <fresh> or <waiting> */
    uint64_t bulk_pause_ns; /* how long <peers> may be served before the next bulk peer */
    int64_t left_ns;        /* of its quantum; negative if serving it took longer */
    uint64_t late_until_ns; /* see takes_late_allowance() in pace.c */
    struct flow *next;
};

struct flow_list {
    struct flow *first;
    struct flow *last;
};

/* Zeroed: empty. The key of <unauthenticated> is 0. */
struct flows {
    struct flow_list fresh;   /* flows that had nothing to do before */
    struct flow_list waiting; /* the others */
    struct flow *served;      /* the flow of the last flows_next() */
    bool is_bulk_peer;        /* the served peer came from its <bulk> */
    bool is_last_peer;        /* the served peer was the only one in its queue */
    struct flow *last_fresh;  /* the end of <fresh> before that peer was served */
    uint32_t last_active;     /* 1 + the key of the flow that was active last; 0: none so far */
    uint64_t shared_until_ns; /* no account is alone before this time */
    struct flow unauthenticated;
    struct flow **groups; /* each has the flows of some consecutive keys; NULL until needed */
    uint32_t group_cap;
};

void flows_fini(struct flows *flows);

/* Returns the flow with this key. If memory runs out, the peer has to share that of unauthenticated ones. */
struct flow *flows_get(struct flows *flows, uint32_t key);

/* Schedules <flow>, unless it is scheduled already. Call it after adding a peer to the flow. */
void flows_list(struct flows *flows, struct flow *flow);

/* Notes that the clients with this key are active. Call it also for messages from other shards and nodes: those wait
 * for this shard, too. */
static inline void flows_note(struct flows *flows, uint32_t key, uint64_t now_ns)
{
    if (flows->last_active != key + 1 && flows->last_active != 0)
        flows->shared_until_ns = now_ns + FLOW_SHARING_NS;
    flows->last_active = key + 1;
}

/* Whether the active account is alone, as defined above. */
static inline bool flows_is_alone(const struct flows *flows, uint64_t now_ns)
{
    return now_ns >= flows->shared_until_ns;
}

/* Whether no peer is waiting for its turn. */
bool flows_are_idle(const struct flows *flows);

/* Returns the peer whose turn it is, without removing it, or NULL. */
struct peer *flows_next(struct flows *flows);

/* Call this when the peer has been served. */
void flows_charge(struct flows *flows, uint64_t spent_ns, uint64_t now_ns);

void flows_check(const struct flows *flows);

#endif
