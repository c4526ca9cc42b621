/* port_access: compares what the ports of a node demand of those who connect.
 *
 * It finds configurations in which one port undoes the protection of another. For example, the NATS port demands a
 * client certificate and no password, while the Redis port demands nothing. Anybody then gets the same rights at the
 * Redis port. settings_check.c reports such cases, and "natter-node -t" prints a summary.
 *
 * Threads   The main thread. Allocates nothing. */
#ifndef NATTER_NODE_RUNTIME_SETTINGS_PORT_ACCESS_H
#define NATTER_NODE_RUNTIME_SETTINGS_PORT_ACCESS_H

#include <stdio.h>

struct options;
struct reading;

/* Returns the connection types (node/config/user.h) to which tls.verify_and_map does not apply. */
unsigned port_access_unmapped_types(const struct options *options);

/* Reports ports that let a client avoid the certificate that another port demands. <options> must have its users. */
void port_access_check(struct reading *reading, const struct options *options);

/* Prints a line for each open port: who can enter without a password, token, key or certificate. */
void port_access_print(const struct options *options, FILE *out);

#endif
