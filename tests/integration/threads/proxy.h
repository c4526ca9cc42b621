/* proxy: carries all connections between the nodes, delays each one by chance, and cuts them on request.
 *
 * Threads   It has a thread of its own. Call the functions from the test's thread. */
#ifndef NATTER_TESTS_INTEGRATION_THREADS_PROXY_H
#define NATTER_TESTS_INTEGRATION_THREADS_PROXY_H

#include <stdbool.h>
#include <stdint.h>

#define PROXY_PORTS 4

/* A leaf connection counts as a route. */
enum proxy_target { PROXY_ALL, PROXY_ONE_ROUTE, PROXY_ONE_LANE };

struct proxy_counts {
    unsigned lanes_used;   /* lanes that have carried messages */
    unsigned lanes_open;   /* those among them that are still open */
    unsigned lanes_closed; /* those among them that a node has closed */
    unsigned cuts;         /* connections */
};

void proxy_start(uint64_t seed);
void proxy_stop(void);

/* Returns the port on which entrance <index> listens. Connections wait there until proxy_lead_to(). */
uint16_t proxy_port(unsigned index);
void proxy_lead_to(unsigned index, uint16_t port);

/* Passes nothing on over these connections until proxy_cut(). */
void proxy_freeze(enum proxy_target target);

/* Cuts the frozen connections. A lane breaks only for its sender: the receiver still gets the rest, and late. */
void proxy_cut(void);

/* Whether a node has yet to close its end of a connection that was cut. */
bool proxy_is_cutting(void);

struct proxy_counts proxy_counts(void);

#endif
