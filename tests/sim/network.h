/* network: TCP connections between simulated hosts, and network faults.
 *
 * A wire behaves as TCP does: bytes arrive in order, later, in pieces of any size. When the window is full, the sender
 * is blocked. A cut stops one direction between two hosts. Bytes in flight wait, as if they were retransmitted, and
 * arrive after the cut is healed. A crashed host is silent. A host whose program ended closes its connections and
 * answers later bytes with a reset.
 *
 *     A's end --written--> in flight --arrives--> read by B's end
 *        ^                                            |
 *        +------- room again, once acknowledged ------+      (not while that direction is cut)
 *
 * Ownership  The network owns wires and bytes in flight.
 * Threads    One. */
#ifndef NATTER_TESTS_SIM_NETWORK_H
#define NATTER_TESTS_SIM_NETWORK_H

#include "node/broker/api/deadline.h"
#include "tests/sim/host.h"

#include <stdbool.h>
#include <stdint.h>

struct dial_target;
struct sim_segment;

enum sim_end_state {
    END_OPEN,   /* the program uses it, or will accept it */
    END_CLOSED, /* the program has closed it */
    END_LOST    /* its host has crashed */
};

/* One side of a wire. */
struct sim_end {
    struct sim_host *host; /* this side's host */
    struct sim_wire *wire;
    enum sim_end_state state;
    void *owner;                     /* the program's state; NULL: not accepted yet, or closed */
    bool is_hung_up;                 /* the other side is gone: writes are impossible */
    bool lingers;                    /* closed in order: discard later bytes without a reset */
    char ip[SIM_IP_MAX];             /* its host's address when the wire was made */
    struct dial_target *dial_target; /* what the node dialled, until open_route() */

    /* segments on their way to this end */
    struct sim_segment *first;
    struct sim_segment **last;
    size_t in_flight;       /* bytes that use the other side's window */
    size_t unacknowledged;  /* part of in_flight: read here, while the way back was cut */
    uint64_t acknowledged;  /* total bytes */
    uint64_t busy_until_ns; /* the line is sending until then */
    uint64_t last_arrival_ns;
    struct deadline arrival;
};

struct sim_wire {
    struct sim *sim;
    struct sim_wire *next;
    struct sim_wire **back;        /* see list.h */
    struct sim_wire *next_of_pair; /* an older one between the same hosts */
    struct sim_wire *next_closed;
    uint64_t latency_ns;
    bool is_leaf;           /* between a leaf node and its hub: see leaf.h */
    struct sim_end ends[2]; /* the dialling side, the accepting side */
};

struct sim_network {
    struct sim_wire *wires;
    struct sim_wire *closed_wires;                        /* by both sides */
    struct sim_wire *pairs[SIM_HOSTS_MAX][SIM_HOSTS_MAX]; /* see sim_network_between() */
    size_t window;                                        /* bytes in flight in one direction */
    uint64_t latency_ns;                                  /* of new wires, on average */
    uint64_t default_bytes_a_second;
    uint64_t bytes_a_second[SIM_HOSTS_MAX][SIM_HOSTS_MAX]; /* 0: the default */
    bool is_cut[SIM_HOSTS_MAX][SIM_HOSTS_MAX];             /* from, to */
    uint64_t bytes_sent;
    uint64_t closed_ends; /* by sim_end_close() */
};

void sim_network_init(struct sim_network *network); /* it must be zeroed */
void sim_network_fini(struct sim *sim);             /* every host must be down */

/* Stops bytes from one host to another; lets them pass again. */
void sim_network_cut(struct sim *sim, unsigned from, unsigned to);
void sim_network_heal(struct sim *sim, unsigned from, unsigned to);

/* Connects two hosts. Their programs have not accepted the connection yet. */
struct sim_wire *sim_wire_new(struct sim_host *dialler, struct sim_host *acceptor);

static inline struct sim_end *sim_end_other(struct sim_end *end)
{
    return &end->wire->ends[end == &end->wire->ends[0] ? 1 : 0];
}

/* The number of bytes that can be sent now. sim_end_send() must not exceed it. */
size_t sim_end_room(struct sim_end *end);
void sim_end_send(struct sim_end *end, struct bytes text);

/* Whether the other side is still reading: bytes are in flight, and more were acknowledged since the last call,
 * which stored its count in <*before>. */
bool sim_end_is_reading(struct sim_end *end, uint64_t *before);

/* Whether more than a PING or a PONG is on its way to <end>. */
bool sim_end_awaits_data(const struct sim_end *end);

/* Closes a connection after everything sent before has arrived; loses it, because its host has crashed. */
void sim_end_close(struct sim_end *end);
void sim_end_lose(struct sim_end *end);

/* Delivers bytes that arrived while the host of <end> was paused. */
void sim_end_resume(struct sim_end *end);

/* Calls <act> for each open connection of the host. */
void sim_network_for_each(struct sim_host *host, void (*act)(struct sim_end *end));

/* Calls the program's abandon() for each of its connections. */
void sim_network_abandon(struct sim_host *host);

/* The host has started again at the same address. It answers bytes for its old connections with a reset. */
void sim_network_reboot(struct sim_host *host);

/* Frees wires that both sides have closed. */
void sim_network_sweep(struct sim *sim);

/* The newest wire between two hosts, whichever has dialled, or NULL. */
struct sim_wire *sim_network_between(const struct sim *sim, unsigned a, unsigned b);

/* The number of open connections between two hosts. */
unsigned sim_network_count(const struct sim *sim, unsigned a, unsigned b);

#endif
