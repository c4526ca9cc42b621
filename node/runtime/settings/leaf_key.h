/* leaf_key: the key that this node logs in to a hub with.
 *
 * Threads   one at a time for each key. Reads a file. */
#ifndef NATTER_NODE_RUNTIME_SETTINGS_LEAF_KEY_H
#define NATTER_NODE_RUNTIME_SETTINGS_LEAF_KEY_H

#include "lib/nats/user_key.h"
#include "lib/net/net_error.h"

#include <stdbool.h>

struct leaf_remote;

/* Reads what <remote> names; the key is empty if it names none. False: *error says why, and the key is empty. The
 * caller calls user_key_fini(). */
bool leaf_key_load(struct user_key *key, const struct leaf_remote *remote, struct net_error *error);

#endif
