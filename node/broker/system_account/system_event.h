/* system_event: publishes events and answers of this node in the system account.
 *
 * Threads   any shard's.
 * Costs     An event without subscribers costs one look at the plan for its subject. */
#ifndef NATTER_NODE_BROKER_SYSTEM_ACCOUNT_SYSTEM_EVENT_H
#define NATTER_NODE_BROKER_SYSTEM_ACCOUNT_SYSTEM_EVENT_H

#include "lib/base/bytes.h"
#include "lib/nats/server_event.h"
#include "node/broker/cluster/cluster.h"

#include <stdbool.h>

struct shard;

/* Room for "$SYS.ACCOUNT.<account>.SERVER.CONNS". */
#define SYSTEM_SUBJECT_SIZE 320

/* Writes "<before><name><after>". */
struct bytes system_event_subject(const char *before, const char *name, const char *after,
                                  char out[SYSTEM_SUBJECT_SIZE]);

/* Writes a unique id for an event. */
#define SYSTEM_EVENT_ID_SIZE 23
void system_event_make_id(struct shard *shard, char out[SYSTEM_EVENT_ID_SIZE]);

/* Whether anybody here or on other nodes subscribes to <subject>. */
bool system_event_has_subscribers(struct shard *shard, struct bytes subject);

/* Publishes <text> and frees it. Does nothing if it is NULL. */
void system_event_publish(struct shard *shard, struct bytes subject, char *text);

/* The same with a reply subject. */
void system_event_request(struct shard *shard, struct bytes subject, struct bytes reply,
                          char *text);

#endif
