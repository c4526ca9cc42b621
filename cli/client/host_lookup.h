/* host_lookup: resolves a host name while the loop runs.
 *
 * It asks the C library, so every name works that works for other programs. A name takes a thread meanwhile. */
#ifndef NATTER_CLI_CLIENT_HOST_LOOKUP_H
#define NATTER_CLI_CLIENT_HOST_LOOKUP_H

#include <netdb.h>
#include <stdint.h>

/* <addresses> are valid during the call. They are nullptr if <error> is a code of getaddrinfo(). */
typedef void host_lookup_fn(void *arg, const struct addrinfo *addresses, int error);

/* Calls <done> from the loop, which ends the lookup. */
struct host_lookup *host_lookup_start(const char *host, uint16_t port, host_lookup_fn *done,
                                      void *arg);

/* Accepts nullptr. */
void host_lookup_cancel(struct host_lookup *lookup);

#endif
