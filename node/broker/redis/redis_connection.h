/* redis_connection: the commands that Redis libraries send about their connection and their server.
 *
 * The answers describe one standalone Redis without keys.
 *
 * Threads    The client's shard. */
#ifndef NATTER_NODE_BROKER_REDIS_REDIS_CONNECTION_H
#define NATTER_NODE_BROKER_REDIS_REDIS_CONNECTION_H

#include "node/broker/redis/redis_client.h"

#define REDIS_NAME_BYTES_MAX 1024

redis_handler redis_client_command, redis_cluster, redis_config, redis_echo, redis_info, redis_quit,
    redis_role, redis_select;

/* Replaces the name, lang or version in the client's CONNECT options, cut at REDIS_NAME_BYTES_MAX. An empty text
 * removes it, and so does a lack of memory. */
void redis_set_name(struct redis_client *r, char **field, struct bytes text);

#endif
