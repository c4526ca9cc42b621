/* condition: what may be wrong with a node, by its own account.
 *
 * Read from the node's answer to VARZ, {"server":{...},"data":{"tls_cert_not_after",...,"natter":{...}}}. nats-servers
 * report only their certificates and limits.
 *
 * Threads   Any. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_CONDITION_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_CONDITION_H

#include "lib/base/clock.h"
#include "lib/json/read.h"
#include "lib/nats/loss.h"

#include <stdbool.h>
#include <stdint.h>

/* The least time between two questions to one of <nodes>. They go out every five seconds, so that is ten seconds in a
 * small cluster. It grows so that each node gets its turn despite the next limit. */
#define CONDITION_INTERVAL_NS(nodes) ((5500 + 50 * (uint64_t)(nodes)) * CLOCK_NS_PER_MS)
#define CONDITION_ASKED_MAX 100 /* nodes that are asked at the same time */

#define CONDITION_PROBLEMS_MAX 8 /* of one node; further ones are ignored */

/* A member of "problems", in the node's words. */
struct reported_problem {
    char kind[24];
    char text[384];
    uint64_t since_ns; /* wall clock; 0: the entry is unused */
};

/* All zero while nothing is known. */
struct condition {
    uint64_t cert_expires_s;  /* the first of its certificates, in seconds since 1970; 0: none */
    uint64_t max_connections; /* 0: no limit */
    bool requires_tls;        /* of its clients */
    uint64_t reload_refused_since_ns; /* wall clock, as are the next three; 0: not the case */
    uint64_t memory_pressure_since_ns;
    uint64_t no_route_since_ns;
    uint64_t no_hub_since_ns;
    bool is_full; /* it has no memory or no file descriptors for new clients */
    bool is_memory_full;
    unsigned memory_percent; /* of its limit */
    uint64_t unreachable;    /* other nodes of the cluster */
    uint64_t hubs_down;      /* in leafnodes.remotes */
    uint64_t lost_on_stop;   /* jobs and stored messages that no other node has */
    struct reported_problem problems[CONDITION_PROBLEMS_MAX];

    uint64_t losses_read_ns;          /* wall clock; they are compared once a minute */
    uint64_t lost_counts[LOSS_COUNT]; /* at that time */
    uint64_t losing_since_ns;         /* wall clock; 0: nothing was lost in the minute before */
    enum loss loss;                   /* the most frequent reason in that minute */
};

#define CONDITION_MEMORY_PERCENT 85 /* from here on the node applies backpressure to publishers */

/* Updates *condition, and keeps the times of what was the case before. Does nothing if <varz> ("data") is no object. */
void condition_read(struct condition *condition, const json_t *varz, uint64_t now_wall_ns);

#endif
