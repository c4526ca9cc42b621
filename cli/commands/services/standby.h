/* standby: keeps an instance registered at further nodes, so that it survives the failure or isolation of one.
 *
 * Standby connections are best effort, and report no errors. They go to distinct nodes, chosen at random among all
 * addresses of the servers that the first connection knows. A single address, such as a load balancer's, gets none.
 *
 * Threads   The main thread calls these functions. Each connection has a thread, so connecting delays no check. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_STANDBY_H
#define NATTER_CLI_COMMANDS_SERVICES_STANDBY_H

#include "cli/client/connection.h"

#define STANDBY_MAX 2

/* Keeps up to <count> connections, at most STANDBY_MAX. Call it after micro_service_start() on <first>. */
void standby_start(struct connection *first, uint32_t count);

/* Whether at least one of them is open. */
bool standby_is_connected(void);

/* Closes them, and waits for their threads. Call it before closing <first>. */
void standby_stop(void);

#endif
