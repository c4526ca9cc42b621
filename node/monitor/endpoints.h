/* endpoints: the monitoring endpoints of a node.
 *
 *     GET /healthz    {"status":"ok"}, or 503 if clients should connect to another node
 *     GET /metrics    metrics for Prometheus
 *     GET /varz ...   the endpoints of nats-server: see handlers.h; GET / lists all of them
 *
 * As in nats-server, every method works like GET, and unknown paths get 404. No endpoint contains a secret.
 *
 * The port has no login. Probes and metrics answer everybody. The others send 403 to what may be a foreign web page
 * (origin_may_be_rebound()). If clients must log in, those that name clients or subjects also send it to other
 * machines, unless the port's own address is configured.
 *
 * Threads   main thread
 * Limits    At most MONITOR_ANSWER_MAX bytes of a response are in memory. Over HTTP, lists that grow with the number of
 *           accounts or links are sent in parts (request_offer_part()). A larger rest is a 503 that says what to do. */
#ifndef NATTER_NODE_MONITOR_ENDPOINTS_H
#define NATTER_NODE_MONITOR_ENDPOINTS_H

#include "lib/base/buffer.h"
#include "lib/net/http/message.h"
#include "node/monitor/facts.h"

#define MONITOR_ANSWER_MAX ((size_t)4 << 20)

struct request;

struct monitor_reply {
    int status;
    const char *content_type;
    struct buffer body;
};

/* Starts to answer any request from the address <ip>, including invalid ones. Small documents are complete at once:
 * request.h says how to continue and free the others. Returns NULL when out of memory. */
struct request *monitor_begin(const struct monitor_callbacks *callbacks,
                              const struct http_request *http, const char *ip);

/* The same for one of the endpoints in handlers.h, on one line, for the system account. Only the query of <http> is
 * used. */
struct request *monitor_begin_compact(const struct monitor_callbacks *callbacks,
                                      const struct http_request *http,
                                      void (*write)(struct request *request));

#endif
