/* leaf_remotes: reads leafnodes.remotes, the hubs that a node connects to, and leafnodes.authorization, the users that
 * leaf nodes log in as.
 *
 *     remotes: [ { url: "nats-leaf://site:secret@hub.example.com", account: EDGE } ]
 *
 * Threads   the one that reads the settings. */
#ifndef NATTER_NODE_RUNTIME_SETTINGS_LEAF_REMOTES_H
#define NATTER_NODE_RUNTIME_SETTINGS_LEAF_REMOTES_H

#include "node/config/read/auth_build.h"

#include <stdbool.h>

struct options;
struct reading;

/* Builds options->leaf_remotes and options->leaf_auth. Call it after auth_build(). Leaves out disabled remotes.
 * Reports errors; then there may be fewer. */
void leaf_remotes_build(struct reading *reading, struct options *options,
                        struct respeller respeller);
void leaf_remotes_free(struct options *options);

/* Whether leaf nodes and hubs can be connected with this account. True if the accounts had errors. */
bool leaf_remotes_have_account(const struct options *options, const char *name);

#endif
