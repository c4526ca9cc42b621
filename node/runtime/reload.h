/* reload: reads the configuration of a running node again, and applies it.
 *
 * node/main.c calls it on SIGHUP, or when the file has changed. Each shard has its own pointer to the options. A
 * reload gives one shard after another the new options, and frees the old ones when no shard uses them any more.
 * Each shard closes the connections that the new options no longer allow.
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
