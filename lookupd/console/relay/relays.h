/* relays: answers POST /relay, by connecting to a node (relay.h).
 *
 * Ownership  Owns its connections to nodes and a reference to the TLS context.
 * Threads    The loop's thread, which is also the registry's.
 * Limits     RELAYS_MAX at the same time, of which RELAYS_LISTENERS_MAX listen. Each address of the node gets
 *            RELAYS_DIAL_SECONDS. */
#ifndef NATTER_LOOKUPD_CONSOLE_RELAY_RELAYS_H
#define NATTER_LOOKUPD_CONSOLE_RELAY_RELAYS_H

#include "lib/net/channel/channel.h"
#include "lib/net/http/server.h"
#include "lib/net/resolver.h"
#include "lookupd/registry/members/registry.h"

#define RELAYS_MAX 64
#define RELAYS_LISTENERS_MAX 32
#define RELAYS_DIAL_SECONDS 2

struct relays {
    struct registry *registry;
    struct channels channels;
    struct resolver *resolver;
    const char *ca_file; /* these two: see relays_set_tls() */
    bool needs_tls;
    struct tls_context *tls; /* for nodes that require it; NULL until the first one */
    struct relay_connection *connections;
};

/* False if out of memory; there is nothing to close then. */
bool relays_open(struct relays *relays, struct ev_loop *loop, struct registry *registry);

/* Sets the file with the CA certificates that have signed those of nodes; NULL or "": those of the system. The text
 * must live until the next call. Call it again when the file has changed.
 *
 * With <needs_tls>, no credentials are sent without TLS. Otherwise that holds for nodes that have reported over their
 * route that they require TLS. */
void relays_set_tls(struct relays *relays, const char *ca_file, bool needs_tls);

/* Answers a request that the API has checked. False, without an answer: the daemon has no room for it. */
bool relays_serve(struct relays *relays, const struct http_request *request,
                  struct http_exchange *exchange);

/* Call it after the HTTP server has closed. */
void relays_close(struct relays *relays);

#endif
