/* port_access: compares what the ports of a node demand of those who connect.
 *
 * No port may undo the protection of the NATS port. For example, if clients need a password and other nodes need none,
 * anybody could read all messages at the cluster port. Such a port listens on loopback, and a public address for it is
 * an error. docs/reference/authentication.md lists the rules, and "natter-node -t" prints a summary.
 *
 * Threads   The main thread. */
#ifndef NATTER_NODE_RUNTIME_SETTINGS_PORT_ACCESS_H
#define NATTER_NODE_RUNTIME_SETTINGS_PORT_ACCESS_H

#include <stdio.h>

struct options;
struct reading;

/* Returns the connection types (node/auth/user.h) to which tls.verify_and_map does not apply. */
unsigned port_access_unmapped_types(const struct options *options);

/* Chooses the address of each port that has none of its own. Reports ports that are more open than the NATS port, or
 * that a reload would open. <options> must have its users. */
void port_access_check(struct reading *reading, struct options *options);

/* Prints a line for each open port: who can enter without a password, token, key or certificate. */
void port_access_print(const struct options *options, FILE *out);

#endif
