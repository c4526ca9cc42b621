/* monitor: the monitoring port of a node, HTTP or HTTPS. endpoints.h has the endpoints.
 *
 * Ownership  It owns its port, its connections and a reference to the TLS context.
 * Threads    the loop's thread
 * Limits     See lib/net/http/server.h.
 * Cost       Some ten microseconds for a small document. Large documents are written in steps of a millisecond, one
 *            document after another, so many requests do not stop the node. */
#ifndef NATTER_NODE_MONITOR_MONITOR_H
#define NATTER_NODE_MONITOR_MONITOR_H

#include "lib/net/http/server.h"
#include "node/monitor/facts.h"

struct slow_request;

struct slow_requests {
    struct slow_request *oldest; /* is being written */
    struct slow_request *newest;
};

struct monitor {
    struct http_server *http;       /* NULL: closed */
    struct slow_requests queues[3]; /* by enum request_class */
    struct monitor_callbacks callbacks;
    uint64_t requests[MONITOR_REQUESTS_MAX];
};

/* Starts serving. Set <monitor->callbacks> first. False on failure, which is logged. */
bool monitor_open(struct monitor *monitor, struct ev_loop *loop, const char *host, int port);

void monitor_close(struct monitor *monitor); /* does nothing if it is already closed */

unsigned monitor_port(const struct monitor *monitor); /* 0 if closed */

#endif
