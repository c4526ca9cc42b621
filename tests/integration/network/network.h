/* network: nodes in network namespaces, as if each ran on its own machine.
 *
 * Each place is a namespace with one address: 10.99.0.1, 10.99.0.2, ... A bridge in another namespace connects them.
 * The namespaces have no names, so the kernel removes them with the test's last process. Each place runs one
 * natter-node. Its clients connect from the same place. Its packet filter can cut connections.
 *
 *     network_new(3);
 *     for (size_t at = 0; at < 3; at++)
 *         network_start(at, at == 0 ? NULL : "10.99.0.1:6222");
 *     natsConnection *client = network_client(0);
 *     network_filter(2, "in ip saddr 10.99.0.1 drop");
 *     ...
 *     network_heal(2);
 *     network_end();
 *
 * Threads  The test's thread, which is always in one of the namespaces. New threads and processes stay in the namespace
 *          where they start. A helper that fails also fails the test. */
#ifndef NATTER_TESTS_INTEGRATION_NETWORK_NETWORK_H
#define NATTER_TESTS_INTEGRATION_NETWORK_NETWORK_H

#include <nats/nats.h>
#include <stddef.h>
#include <stdint.h>

struct node;

enum {
    NETWORK_PLACES_MAX = 4,
    NETWORK_ROUTE_PORT = 6222,
    NETWORK_HUB = 254 /* last number of the bridge's address, 10.99.0.254 */
};

#define NETWORK_URL "nats://127.0.0.1:4222" /* a place's node, from within that place */

/* Creates the bridge and the places. */
void network_new(size_t places);

/* Enters a place, or the bridge's namespace. New sockets belong to it. */
void network_enter(size_t at);
void network_enter_hub(void);

/* Starts the node of <at>, which listens for routes at 10.99.0.<at + 1>:NETWORK_ROUTE_PORT. <seed> is its only
 * configured route, such as "10.99.0.1:6222"; NULL: none. */
void network_start(size_t at, const char *seed);

/* The same with its own configuration, which must listen for routes at NETWORK_ROUTE_PORT. */
void network_start_with(size_t at, const char *config);

/* Replaces the address of <at> by <ip>; NULL: removes it. */
void network_readdress(size_t at, const char *ip);

/* A client of the place's node. It does not reconnect to other nodes. */
natsConnection *network_client(size_t at);

/* Adds an nft rule to the filter of <at>, for incoming or outgoing packets: "in tcp dport 6222 drop". Loopback
 * traffic always passes. */
void network_filter(size_t at, const char *rule);
void network_heal(size_t at); /* removes all rules */

/* Number of packets that the rules of <at> have dropped. The rules must say "counter drop". */
uint64_t network_dropped(size_t at);

/* How often <event> is in the log of the node of <at>. */
int network_logged(size_t at, const char *event);

/* Closes the clients, and checks that the nodes end without errors. */
void network_end(void);

/* For .fini of every suite: after a failed test, prints the nodes' logs. */
void network_fini(void);

#endif
