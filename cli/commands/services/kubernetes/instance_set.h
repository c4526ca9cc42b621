/* instance_set: registers many instances on one connection.
 *
 *     $SRV.*.NAME.ID        gets the daemons' requests
 *     $SRV.PING.NAME.ID     registers the instance
 *     $SRV.CHECK.NAME.ID    exists for a moment after a change, which makes the daemons ask at once
 *
 * Several processes may register the same instance. If the third subscription lasted as long as a failure, as that of a
 * sidecar does, a node would announce only the first of them, and a slower process could still answer "passing".
 *
 * The instances do not answer the broadcasts $SRV.PING and $SRV.PING.NAME, so only lookup daemons list them.
 *
 * Threads   The main thread. A thread of libnats answers. There is one set in a process. */
#ifndef NATTER_CLI_COMMANDS_SERVICES_KUBERNETES_INSTANCE_SET_H
#define NATTER_CLI_COMMANDS_SERVICES_KUBERNETES_INSTANCE_SET_H

#include <jansson.h>
#include <nats/nats.h>

/* Adds or changes the instance <key>, which is "NAME.ID". <answer> is a string with the JSON object for $SRV.STATS,
 * without its "type"; the set keeps a reference. Returns false if the connection fails or memory runs out. */
bool instance_set_put(natsConnection *nats, const char *key, json_t *answer);

/* Deregisters an instance, if it exists. */
void instance_set_remove(const char *key);

/* Call this regularly, and after each batch of changes. If there were any, it waits for the server. Returns false if
 * the server has not answered. */
bool instance_set_commit(natsConnection *nats);

/* Forgets all instances. The connection must be closed. */
void instance_set_clear(void);

#endif
