/* resolver: finds all IP addresses of a host name, without blocking the event loop.
 *
 * It looks in /etc/hosts, and then asks DNS through c-ares, with the servers and search domains of /etc/resolv.conf. A
 * change of these files or of an answer counts within a quarter of a second. Other sources in nsswitch.conf are not
 * used. No name waits for another, and a silent name server is given up after about six seconds.
 *
 * Ownership  The resolver owns each request.
 * Threads    Call all functions in the loop's thread; callbacks run there too.
 * Waits      Only to read those two files.
 * Memory     Allocates each request and its answer. */
#ifndef NATTER_LIB_NET_RESOLVER_H
#define NATTER_LIB_NET_RESOLVER_H

#include "lib/net/address.h"
#include "lib/net/net_error.h"

#include <ev.h>
#include <stddef.h>

/* Unanswered requests. When there are this many, resolver_ask() fails. */
#define RESOLVER_WAITING_MAX 20000
#define RESOLVER_ADDRESSES_MAX 256 /* addresses in an answer; further ones are left out */

struct resolver;
struct resolver_request; /* a host name that is being resolved */

/* Receives either <count> addresses, with <error> NULL, or no addresses and an <error>. Addresses are in the format of
 * struct address_ip, without duplicates, in the order of /etc/hosts or of RFC 6724.
 *
 * The arguments are valid until the callback returns; the request is freed already. The callback may start and cancel
 * other requests, and free the resolver. */
typedef void resolver_done_fn(void *arg, const char *const *addresses, size_t count,
                              const struct net_error *error);

/* NULL if out of memory. The resolver keeps <loop> running until resolver_free(). */
struct resolver *resolver_new(struct ev_loop *loop);

/* Cancels all requests and frees the resolver. Ignores NULL. */
void resolver_free(struct resolver *resolver);

/* Starts to resolve <host>, a name or an IP address without brackets. The loop calls <done> once, unless the request is
 * cancelled; it never calls <done> from within this function.
 *
 * Returns NULL if the request cannot start: the name is too long, RESOLVER_WAITING_MAX is reached, or memory runs
 * out. Then *error says why, and <done> is not called. */
struct resolver_request *resolver_ask(struct resolver *resolver, const char *host,
                                      resolver_done_fn *done, void *arg, struct net_error *error);

/* Cancels a request; its callback will not run. Do not cancel a request whose callback has started. */
void resolver_cancel(struct resolver_request *request);

#endif
