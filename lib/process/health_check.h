/* health_check: asks a server on this machine whether it has started and responds: GET /startupz on its HTTP port.
 *
 * For --healthcheck, which container runtimes run beside the server. Some restart a container that is not healthy. So a
 * server that accepts no more clients, because it is full or shutting down, is healthy.
 *
 * Waits     At most HEALTH_CHECK_MS. Needs no event loop.
 * Threads   any. */
#ifndef NATTER_LIB_PROCESS_HEALTH_CHECK_H
#define NATTER_LIB_PROCESS_HEALTH_CHECK_H

#include "lib/net/net_error.h"

#include <stdbool.h>
#include <stdint.h>

#define HEALTH_CHECK_MS 5000

/* The server's HTTP port, as configured. */
struct health_check {
    const char *host;      /* empty, "0.0.0.0" or "::": all addresses of this machine */
    int64_t port;          /* 0: it has none; -1: the system chose one */
    const char *base_path; /* before /startupz; may be empty */
    bool is_encrypted;     /* HTTPS. Accepts every certificate, because it asks this machine */
    const char *cert_file; /* to show the server, if it requires a certificate; otherwise NULL */
    const char *key_file;
};

/* Returns whether the server answered with status 200. If not, *reason says why. */
bool health_check_run(const struct health_check *check, struct net_error *reason);

#endif
