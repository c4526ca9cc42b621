/* web: the daemon's HTTP port.
 *
 * It serves the files of lookupd/page, passes other requests from lib/net/http/server to lookupd/api,
 * and streams events to the readers of /events:
 *
 *     GET /events --> behind: sends stored events in portions --> live: sends each event as it happens
 *
 * Ownership  Owns the HTTP server and the readers.
 * Threads    The loop's thread, which is also the registry's.
 * Limits     Those of http/server.h. A reader that is behind gets more only after it has read
 *            most of what was sent. If stored events are dropped before they could be sent, it
 *            receives "reset" and must reload everything. */
#ifndef NATTER_LOOKUPD_SERVER_WEB_H
#define NATTER_LOOKUPD_SERVER_WEB_H

#include "lib/net/http/server.h"
#include "lookupd/access/access.h"
#include "lookupd/api/api.h"
#include "lookupd/relay/relays.h"
#include "lookupd/server/blocked.h"

#include <stdbool.h>

/* Between two position updates, which show that the connection is alive. */
#define WEB_ALIVE_SECONDS 15.0

struct gates;
struct routes;
struct reader;
struct waiting;

struct web {
    struct registry *registry; /* NULL: closed */
    const struct routes *routes;
    const struct gates *gates;
    const struct tls_report *certificates;
    const struct api_process *process;
    const char *allowed_hosts;
    struct ev_loop *loop;
    struct access access;
    struct http_server *http;
    struct relays relays;   /* for /subscribe, /publish and /request */
    struct blocked blocked; /* requests that wait until a service changes */
    struct reader *readers;
    struct waiting *waiting; /* requests whose answers need those of nodes */
    uint32_t waiting_count;
    ev_prepare turn_end; /* answers them */
    ev_timer alive;
    ev_timer behind; /* runs while any reader is behind */
    ev_timer nudge;  /* wakes up the loop once more, to write what was added at the end of a turn */
};

struct web_setup {
    struct ev_loop *loop;
    struct registry *registry;
    const struct routes *routes; /* for /info and /metrics */
    const struct gates *gates;
    const struct tls_report *certificates;
    const struct api_process *process;
    const struct users *users; /* see web_set_users() */
    bool allows_public_reads;
    const char *allowed_hosts;
    const char *host;
    int port;
};

/* Opens the port and answers requests. False after a failure, which has been logged. Call
 * web_close() in either case. */
bool web_open(struct web *web, const struct web_setup *setup);

/* Sets the users for new requests, and the host names for those without a login (see origin_host_is_known()). Both
 * must live until the next call, or web_close(). Blocked requests are answered first. */
void web_set_users(struct web *web, const struct users *users, bool allows_public_reads,
                   const char *allowed_hosts);

/* Sets the TLS context for new connections. NULL: no encryption. */
void web_encrypt(struct web *web, struct tls_context *context);

/* Sets the rules for connections to nodes: see relays_set_tls(). */
void web_set_node_tls(struct web *web, const char *ca_file, bool needs_tls);

void web_close(struct web *web);

unsigned web_port(const struct web *web); /* 0: closed */

#endif
