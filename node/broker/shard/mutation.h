/* mutation: deliberate bugs, to show that the simulation tests would find them.
 *
 * MUTATED(which) marks the place of each bug. It is always false, at no cost, except in natter-sim-mutated,
 * which is built with NATTER_MUTATIONS. There the test chooses one bug. */
#ifndef NATTER_NODE_BROKER_SHARD_MUTATION_H
#define NATTER_NODE_BROKER_SHARD_MUTATION_H

enum {
    MUTATION_NONE,
    MUTATION_FORGET_RS_MINUS, /* do not tell other nodes when a subject has no subscribers any more */
    MUTATION_KEEP_DUPLICATE_ROUTE, /* accept and use a second route to the same node */
    MUTATION_SKIP_ONE_HOP,         /* forward messages from one route to other routes */
    MUTATION_KEEP_LOST_INTEREST,   /* keep the interest of a node that no longer responds */
    MUTATION_QUEUE_TWICE,          /* deliver a message to two members of a queue group */
    MUTATION_LOSE_REROUTED,        /* lose queue messages whose chosen member has unsubscribed */
    MUTATION_FORGET_ROUTE_FULL,    /* do not count a message that does not fit into a route */
    MUTATION_FORGET_UNSENT,        /* do not count the messages that wait for a closed client */
    MUTATION_MIX_ACCOUNTS,         /* apply the interest of another node to the global account */

    /* last values */
    MUTATION_VALUES_OVERTAKE_SHARDS,   /* send them before the messages of other shards */
    MUTATION_VALUES_OVERTAKE_QUEUE,    /* send them before the messages that wait for the route */
    MUTATION_VALUES_OVERTAKE_ORIGIN,   /* take a copy whose message may still be on its way */
    MUTATION_VALUES_TRUST_LATE_COPIES, /* compare ages although the origin has a route */
    MUTATION_VALUES_IGNORE_AGE,        /* take every value of another origin */
    MUTATION_VALUES_IGNORE_DELAY,      /* do not add the time that a value was on its way */
    MUTATION_VALUES_IGNORE_LOSSES,     /* do not tell a node that its route was full */
    MUTATION_VALUES_IGNORE_LOST_NODES, /* do not compare when a route has closed */
    MUTATION_VALUES_FORGET_DELETIONS   /* do not send deletions */
};

#ifdef NATTER_MUTATIONS
extern int natter_mutation;
#define MUTATED(which) (natter_mutation == (which))
#else
#define MUTATED(which) 0
#endif

#endif
