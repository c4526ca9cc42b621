/* reload: applies a new configuration to a running node.
 *
 * node->reloader reads it on another thread, while the node goes on. Each shard has its own pointer to the options. A
 * reload gives one shard after another the new options, and the old ones are freed when no shard uses them any more.
 * Each shard closes the connections that the new options no longer allow.
 *
 * Threads   main thread */
#ifndef NATTER_NODE_RUNTIME_RELOAD_H
#define NATTER_NODE_RUNTIME_RELOAD_H

#include <stdint.h>

struct node;

/* Starts node->reloader. Call it after node_init(), when node->settings is set. node_fini() ends it. */
void reload_begin(struct node *node);

/* For a request in the system account: see struct system_callbacks. */
uint64_t reload_on_request(struct node *node);

#endif
