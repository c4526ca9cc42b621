/* origin: which web pages may open a WebSocket to this server, or change something on it.
 *
 * Browsers name the page's origin in the "Origin" header. Requests without it come from other programs, and are
 * allowed. The rules are those of nats-server: scheme, host and port are compared, ignoring case. A missing port means
 * the default port of the scheme. In the list, the host "*.example.com" means all names below that domain.
 *
 * Threads  Any.
 * Memory   Allocates nothing. */
#ifndef NATTER_LIB_NET_HTTP_ORIGIN_H
#define NATTER_LIB_NET_HTTP_ORIGIN_H

#include "lib/net/http/message.h"
#include "lib/net/http/settings.h"

/* The page's origin, as the browser names it. False if there is none. */
bool origin_of(const struct http_request *request, struct bytes *out);

bool origin_is_allowed(const struct origin_policy *policy, const struct http_request *request);

/* Whether a request comes from a page of this server, or from no web page at all. Check this before you change
 * anything: browsers let every page send a POST to every server, with the password that the user has entered there
 * (CSRF).
 *
 * The browser says it in Sec-Fetch-Site. Older ones, and all without encryption, only send the page's Origin. Its host
 * and port must then be those of the Host header. */
bool origin_is_own(const struct http_request *request);

/* Whether the Host header names this server in a way that no foreign web page can use. The owner of a public name can
 * point it at any address (DNS rebinding), and the browser then lets the owner's page read this server's answers.
 *
 * Known are IP addresses, names without a dot, domains that nobody can register (such as .local, .internal and .svc),
 * and <allowed>: names that are separated by spaces, in which "*.example.com" means all below that domain, and "*" all.
 * <allowed> may be NULL. The port, case and a final dot do not matter. A request without Host is not from a browser. */
bool origin_host_is_known(const struct http_request *request, const char *allowed);

/* Checks an entry of <allowed>. Returns NULL if it is valid, or what was expected instead. */
const char *origin_check(const char *url);

#endif
