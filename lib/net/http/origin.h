/* origin: which web pages may open a WebSocket to this server, or change something on it.
 *
 * Browsers name the page's origin in the "Origin" header. Requests without it come from other programs, and are
 * allowed. The rules are those of nats-server: scheme, host and port are compared, ignoring case. A missing port means
 * the default port of the scheme. In the list, the host "*.example.com" means all names below that domain, and
 * the entry "*" means all origins.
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

/* Whether an entry of the list other than "*" covers the request's origin. */
bool origin_is_listed(const struct origin_policy *policy, const struct http_request *request);

/* Whether the request may come from a web page that must get nothing without a credential. Any site that a user visits
 * can send requests to that user's machine and network.
 *
 * Not foreign are programs, the server's own pages, pages from a loopback address, and those in the list. The first two
 * also need a Host that passes origin_may_be_rebound(). */
bool origin_is_foreign(const struct origin_policy *policy, const struct http_request *request);

/* Like origin_is_foreign(), for a GET that changes something. Without TLS, a page can send a GET with neither Origin
 * nor Sec-Fetch-Site, so a browser must then name a page that is not foreign in Referer. A page can suppress that
 * header, but not the "Mozilla/" in User-Agent, which tells its requests from those of programs. */
bool origin_may_be_foreign(const struct origin_policy *policy, const struct http_request *request);

/* Whether a request over loopback has a Host that is neither known (origin_host_is_known()) nor that of an entry in the
 * list. Never true with TLS, because the browser then checks the server's certificate against that name. */
bool origin_may_be_rebound(const struct origin_policy *policy, const struct http_request *request);

/* Like origin_is_own(), but false for a page without TLS if the server has TLS. Anybody on the way can forge such a
 * page, also under this host's name. */
bool origin_is_surely_own(const struct origin_policy *policy, const struct http_request *request);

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
