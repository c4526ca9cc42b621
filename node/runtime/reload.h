/* reload: reads the configuration of a running node again, and applies it.
 *
 * Threads   main thread */
#ifndef NATTER_NODE_RUNTIME_RELOAD_H
#define NATTER_NODE_RUNTIME_RELOAD_H

#include <stdbool.h>

struct node;

/* Replaces node->settings, which must not be NULL. False if the new ones cannot be used: then logs the reason and
 * changes nothing. */
bool reload_node(struct node *node);

/* The same for a request in the system account. Returns why it has failed, or NULL. */
const char *reload_on_request(struct node *node);

#endif
