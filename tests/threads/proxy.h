/* proxy: carries all connections between the nodes, delays each one by chance, and cuts them on request.
 *
 * Threads   It has a thread of its own. Call the functions from the test's thread. */
#ifndef NATTER_TESTS_THREADS_PROXY_H
#define NATTER_TESTS_THREADS_PROXY_H

#include <stdbool.h>
#include <stdint.h>

#define PROXY_PORTS 4

enum proxy_cut { PROXY_CUT_ALL, PROXY_CUT_ROUTE, PROXY_CUT_LANE };

struct proxy_counts {
    unsigned lanes_used;   /* lanes that have carried messages */
    unsigned lanes_closed; /* those among them that a node has closed */
    unsigned cuts;         /* connections */
};

void proxy_start(uint64_t seed);
void proxy_stop(void);

/* Returns the port on which entrance <index> listens. Connections wait there until proxy_lead_to(). */
uint16_t proxy_port(unsigned index);
void proxy_lead_to(unsigned index, uint16_t port);

/* Passes nothing on until the next proxy_cut(). */
void proxy_freeze(void);

/* Cuts all connections, or a random one of a kind. A leaf connection counts as a route. Returns when the nodes have
 * closed their ends, too. */
void proxy_cut(enum proxy_cut which);

struct proxy_counts proxy_counts(void);

#endif
