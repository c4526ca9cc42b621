/* own_address: chooses the address that `natter register` reports without --address.
 *
 * A reconnect can use any address that a node advertises, such as one of IPv6 or of Docker's bridge, where the program
 * may not be reachable. So the instance keeps its first address for as long as the machine has it. */
#ifndef NATTER_CLI_CLIENT_OWN_ADDRESS_H
#define NATTER_CLI_CLIENT_OWN_ADDRESS_H

#include "cli/client/connection.h"

/* Writes the IP address for the first connection, which is open. Returns false if the lookup daemon
 * should derive the address from the connection. */
bool own_address_choose(const struct connection *c, char out[INET6_ADDRSTRLEN]);

#endif
