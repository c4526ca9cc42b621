/* protocol_log: logs protocol traffic for debugging. As in nats-server, the option for it is called `trace`.
 *
 * One line for each operation received, each protocol line sent, and each batch of messages delivered. Secrets
 * and payloads are never logged: for CONNECT only that it came, for messages only names and sizes. Call
 * protocol_log_is_on() first, which is cheap.
 *
 * Threads    Any, for its own peers. */
#ifndef NATTER_NODE_BROKER_SHARD_PROTOCOL_LOG_H
#define NATTER_NODE_BROKER_SHARD_PROTOCOL_LOG_H

#include "lib/base/log.h"
#include "lib/nats/route_parser.h"

struct peer;
struct subscription;

static inline bool protocol_log_is_on(void)
{
    return log_is_on(LOG_TRACE);
}

/* Log an operation of a client or a route, a mapped subject, a protocol line to <p>, and messages delivered to
 * <sub>. */
void protocol_log_event(const struct peer *p, const struct event *event);
void protocol_log_route_event(const struct peer *p, const struct route_event *event);
void protocol_log_mapping(const struct peer *p, struct bytes from, struct bytes to);
void protocol_log_text(const struct peer *p, struct bytes text);
void protocol_log_delivery(const struct subscription *sub, struct bytes subject, uint32_t count);

#endif
