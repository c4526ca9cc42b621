/* instance_set: registers many instances on one connection.
 *
 *     $SRV.*.NAME.ID        gets the daemons' requests
 *     $SRV.PING.NAME.ID     registers the instance
 *     $SRV.CHECK.NAME.ID    exists for a moment after a change, which makes the daemons ask at once
 *
 * Several processes may register the same instance. If the third subscription lasted as long as a failure, as that of a
 * sidecar does, a node would announce only the first of them, and a slower process could still answer "passing".
 *
 * The instances do not answer the broadcasts $SRV.PING and $SRV.PING.NAME, so only lookup daemons list them. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_KUBERNETES_INSTANCE_SET_H
#define NATTER_CLI_COMMANDS_SERVICES_KUBERNETES_INSTANCE_SET_H

#include "cli/client/connection.h"

#include <jansson.h>

struct instance_set {
    struct connection *connection;
    json_t *instances;   /* the answer and the sids for each key */
    json_t *checks;      /* the sids of $SRV.CHECK since the last PING */
    json_t *sent_checks; /* those before it */
    uint64_t ping;
    bool has_changed;
};

/* The set must not move. End it only after its connection has been closed. */
void instance_set_init(struct instance_set *set, struct connection *c);
void instance_set_fini(struct instance_set *set);

/* Adds or changes the instance <key>, which is "NAME.ID". <answer> is a string with the JSON object for $SRV.STATS,
 * without its "type"; the set keeps a reference. */
void instance_set_put(struct instance_set *set, const char *key, json_t *answer);

/* Deregisters an instance, if it exists. */
void instance_set_remove(struct instance_set *set, const char *key);

/* Call this regularly while the connection is open. Returns whether the server has processed all changes. */
bool instance_set_commit(struct instance_set *set);

#endif
