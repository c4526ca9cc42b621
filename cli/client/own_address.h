/* own_address: chooses the address that `natter register` reports without --address.
 *
 * A reconnect can use any address that a node advertises, such as one of IPv6 or of Docker's bridge, where the program
 * may not be reachable. So the instance keeps its first address for as long as the machine has it.
 *
 * Threads   Any. */
#ifndef NATTER_CLI_CLIENT_OWN_ADDRESS_H
#define NATTER_CLI_CLIENT_OWN_ADDRESS_H

#include <nats/nats.h>
#include <netinet/in.h>
#include <stdbool.h>

/* Writes the IP address for the first connection, <nats>. Returns false if it is disconnected, or if the lookup daemon
 * should derive the address from the connection. */
bool own_address_choose(natsConnection *nats, char out[INET6_ADDRSTRLEN]);

#endif
