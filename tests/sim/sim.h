/* sim: a whole cluster in one process, in virtual time, driven by one seed.
 *
 * Nodes run the real broker and lookup daemons the real registry. A simulated network connects them, and simulated
 * clients subscribe, publish and request. Nothing reads a clock, a socket or the system's random numbers, so the same
 * seed always gives the same run. After each turn of a node its structures are check()ed. The oracle (oracle.h)
 * compares each message that a client receives with what was published and subscribed to.
 *
 *     struct sim *sim = sim_new(&(struct sim_options){.nodes = 3, .seed = 42});
 *     sim_partition(sim, NODE_A | NODE_B, NODE_C);
 *     sim_subscribe(sim, NODE_A, "orders.*");
 *     sim_heal(sim);
 *     sim_run_seconds(sim, 5);
 *     sim_publish(sim, NODE_C, "orders.paid", "hi");
 *     sim_delivered(sim, NODE_A)    "orders.paid hi"
 *
 * Ownership  The simulation owns everything in it.
 * Threads    One. */
#ifndef NATTER_TESTS_SIM_SIM_H
#define NATTER_TESTS_SIM_SIM_H

#include "lib/base/random.h"
#include "lib/base/timers.h"
#include "node/config/options.h"
#include "tests/sim/client.h"
#include "tests/sim/knowledge.h"
#include "tests/sim/lookupd.h"
#include "tests/sim/mesh.h"
#include "tests/sim/network.h"
#include "tests/sim/node.h"
#include "tests/sim/oracle.h"
#include "tests/sim/trace.h"
#include "tests/sim/users.h"

#include <stdbool.h>
#include <stdint.h>

#define SIM_SECOND_NS UINT64_C(1000000000)
#define SIM_MS_NS UINT64_C(1000000)
#define SIM_US_NS UINT64_C(1000)

#define SIM_LINE_END 7 /* bytes, with CR LF */

/* Nodes. Larger clusters are looked at less often. */
#define SIM_SMALL_MAX 32

/* A set of hosts, one bit each: nodes first, then lookup daemons. */
typedef uint64_t sim_hosts;
#define SIM_BITS 64

#define NODE_A ((sim_hosts)1 << 0)
#define NODE_B ((sim_hosts)1 << 1)
#define NODE_C ((sim_hosts)1 << 2)
#define NODE_D ((sim_hosts)1 << 3)
#define NODE_E ((sim_hosts)1 << 4)

/* How nodes find each other: the routes in their configuration. */
enum sim_joining {
    JOIN_ONE,    /* all name the first node, which names none */
    JOIN_RING,   /* each names the next one */
    JOIN_NAME,   /* all name "nodes", which resolves to all running nodes */
    JOIN_ALL,    /* each names all others */
    JOIN_CHAIN,  /* each names the one before it */
    JOIN_LOOKUPD /* nodes know only the lookup daemons */
};

struct sim_options {
    unsigned nodes;
    uint64_t seed;
    enum sim_joining joining;
    unsigned lookupds;     /* lookup daemons; every node names them */
    unsigned shards;       /* of each node; 0: one */
    bool has_users;        /* clients log in as users: see users.h */
    bool has_made_up_name; /* no cluster name is configured; each node makes one up */
    unsigned zones;        /* number of zones, assigned in turn; 0: none */
    enum queue_affinity queue_affinity;
    uint64_t latency_ns; /* one way; 0: 200 us */
    size_t window;       /* bytes in flight on a wire; 0: 256 KiB */
    bool is_down;        /* start nothing: the caller changes options first */
    bool is_unchecked;   /* check structures only now and then: for large clusters */
    bool is_live;        /* print trace lines as they are added */
    const char *replay;  /* see trace.h */
};

struct sim_dial;

struct sim {
    struct sim_options options;
    uint64_t now_ns;
    uint64_t steps;
    struct random random;
    struct timers timers; /* of struct deadline */
    struct sim_network network;
    struct sim_dial *dials; /* dials and name lookups without an answer yet */
    bool name_service_is_down;
    unsigned host_count;
    struct sim_host *hosts[SIM_HOSTS_MAX]; /* nodes and lookup daemons, by index */
    unsigned node_count;
    struct sim_node *nodes;
    unsigned lookupd_count;
    struct sim_lookupd *lookupds;
    unsigned client_count;
    struct sim_client **clients; /* includes those that have left; sim_free() frees them */
    struct sim_users users;
    struct sim_oracle oracle;
    struct sim_trace trace;
    void (*after_turn)(struct sim_node *node); /* further checks; or NULL */
    /* sees the last bytes of each line that a node writes to a route or reads from one; or NULL */
    void (*on_line_end)(const char end[SIM_LINE_END], bool is_read);
    char *text; /* the last result of sim_delivered() */
};

struct sim *sim_new(const struct sim_options *options);
void sim_free(struct sim *sim);

/* Runs <deadline> after <in_ns> of virtual time; cancels it. */
void sim_set(struct sim *sim, struct deadline *deadline, uint64_t in_ns);
void sim_unset(struct sim *sim, struct deadline *deadline);

/* Random numbers from the seed: 0 to bound - 1; <from> to <to>, inclusive. */
uint32_t sim_below(struct sim *sim, uint32_t bound);
uint64_t sim_between(struct sim *sim, uint64_t from, uint64_t to);

/* Lets virtual time pass. */
void sim_run(struct sim *sim, uint64_t ns);
void sim_run_seconds(struct sim *sim, double seconds);

/* Lets time pass until <is_true>, for at most <seconds>. Returns the seconds it took; negative: it did not happen. */
double sim_run_until(struct sim *sim, bool (*is_true)(struct sim *sim), double seconds);

/* No bytes are in flight between nodes, between shards or from clients, and no messages gather for a client. */
bool sim_is_quiet(struct sim *sim);

/* --- test vocabulary ------------------------------------------------------------------------------ */

static inline sim_hosts sim_bit(unsigned index)
{
    return (sim_hosts)1 << index % SIM_BITS;
}

/* The node in <one>, a set with exactly one member. */
struct sim_node *sim_node_of(struct sim *sim, sim_hosts one);

/* Lookup daemon <number>, counted from 1: its bit, and the daemon. */
sim_hosts sim_lookupd_bit(const struct sim *sim, unsigned number);
struct sim_lookupd *sim_lookupd(struct sim *sim, unsigned number);

/* Cuts the network between two sets of hosts: in both directions, or only from the first to the second. */
void sim_partition(struct sim *sim, sim_hosts a, sim_hosts b);
void sim_cut_one_way(struct sim *sim, sim_hosts from, sim_hosts to);

/* Removes every cut. */
void sim_heal(struct sim *sim);

/* Each node has one client for tests. The first of these calls connects it. */
struct sim_client *sim_client_of(struct sim *sim, sim_hosts one);
void sim_subscribe(struct sim *sim, sim_hosts one, const char *pattern);
void sim_subscribe_queue(struct sim *sim, sim_hosts one, const char *pattern, const char *queue);
void sim_unsubscribe(struct sim *sim, sim_hosts one, const char *pattern);
void sim_publish(struct sim *sim, sim_hosts one, const char *subject, const char *payload);

/* Returns all messages that the node's test client has received since the last call, as "subject
 * payload|subject payload". A "no responders" reply appears as "subject 503". Valid until the next call. */
const char *sim_delivered(struct sim *sim, sim_hosts one);

#endif
