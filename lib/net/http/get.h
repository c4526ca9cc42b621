/* http_get: fetches one small document by HTTP or HTTPS, without blocking the event loop.
 *
 * Only status 200 with a complete body is a success. It follows no redirects, and uses no proxy.
 *
 * Threads    The loop's thread.
 * Limits     Those of the request, and about 80 KiB for the head of the response. */
#ifndef NATTER_LIB_NET_HTTP_GET_H
#define NATTER_LIB_NET_HTTP_GET_H

#include "lib/net/resolver.h"
#include "lib/net/tls/context.h"

struct http_get_request {
    struct ev_loop *loop;
    struct resolver *resolver;
    const char *url;         /* "http://" or "https://", without blanks or control characters */
    struct tls_context *tls; /* for "https://", otherwise NULL */
    struct bytes token;      /* sent as "Authorization: Bearer", unless it is empty; one word */
    size_t body_bytes_max;
    double seconds; /* for everything */
    /* Called once, in a later turn. <status> is that of a complete response, or 0. <error> is NULL after
     * success. The arguments are valid until it returns. */
    void (*done)(void *arg, unsigned status, struct bytes body, const char *error);
    void *arg;
};

/* The pointers in <request> must stay valid. The result frees itself after done(). NULL if out of memory. */
struct http_get *http_get_start(const struct http_get_request *request);

/* Frees it; done() will not be called. Accepts NULL. */
void http_get_cancel(struct http_get *get);

/* Blocks until the request has ended, in a loop of its own. Ignores <loop>, <resolver> and <done>. Empties *error after
 * success. Otherwise *error has the reason, and the first line of the body. */
bool http_get_check(struct http_get_request request, struct net_error *error);

#endif
