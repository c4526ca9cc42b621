/* web: the daemon's HTTP port.
 *
 * It passes each request from lib/net/http/server to the console or to discovery.
 *
 * Ownership  Owns the HTTP server.
 * Threads    The loop's thread, which is also the registry's.
 * Limits     Those of http/server.h. */
#ifndef NATTER_LOOKUPD_SERVER_WEB_H
#define NATTER_LOOKUPD_SERVER_WEB_H

#include "lib/net/http/server.h"
#include "lookupd/console/access/access.h"
#include "lookupd/console/api/event_streams.h"
#include "lookupd/console/relay/relays.h"
#include "lookupd/discovery/api/blocked.h"
#include "lookupd/http/api.h"

#include <stdbool.h>

/* All modules that answer requests; ends with NULL. */
extern const struct api_module *const web_modules[];

struct routes;
struct waiting;

struct web {
    struct registry *registry; /* NULL: closed */
    const struct routes *routes;
    const struct tls_report *certificates;
    const struct api_process *process;
    const char *allowed_hosts;
    struct ev_loop *loop;
    struct access access;
    struct http_server *http;
    struct relays relays;   /* for POST /relay */
    struct blocked blocked; /* requests that wait until a service changes */
    struct event_streams events;
    struct waiting *waiting; /* requests whose answers need those of nodes */
    uint32_t waiting_count;
    ev_prepare turn_end; /* answers them */
    ev_timer nudge; /* wakes up the loop once more, to write what was added at the end of a turn */
};

struct web_setup {
    struct ev_loop *loop;
    struct registry *registry;
    const struct routes *routes; /* for /info and /metrics */
    const struct tls_report *certificates;
    const struct api_process *process;
    const struct users *users; /* see web_set_users() */
    enum api_role public_role;
    const char *allowed_hosts;
    const char *host;
    int port;
};

/* Opens the port and answers requests. False after a failure, which has been logged. Call
 * web_close() in either case. */
bool web_open(struct web *web, const struct web_setup *setup);

/* Sets the users for new requests, and the host names for those without a login (see origin_host_is_known()). Both
 * must live until the next call, or web_close(). Aborts the open responses of users who are removed or changed. Then
 * answers the other blocked requests, and ends the event streams. */
void web_set_users(struct web *web, const struct users *users, enum api_role public_role,
                   const char *allowed_hosts);

void web_close(struct web *web);

unsigned web_port(const struct web *web); /* 0: closed */

#endif
