/* system_callbacks: does what requests in the system account need from the whole node: monitoring pages, a reload,
 * closing a client.
 * node/broker/system_account/system_account.h calls it.
 *
 * Threads   main thread. It waits for the other workers, which do this between two turns. */
#ifndef NATTER_NODE_RUNTIME_SYSTEM_CALLBACKS_H
#define NATTER_NODE_RUNTIME_SYSTEM_CALLBACKS_H

#include <stdbool.h>

struct node;

/* Opens node->system_account and node->loaded_accounts. Call it before the workers run, and after monitoring_open().
 * False if the resolver cannot be opened. */
bool system_callbacks_open(struct node *node);

#endif
