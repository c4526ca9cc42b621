/* visits: answers POST /publish, /request and /listen, by connecting to a node (visit.h).
 *
 *     http request --> dial --> visit --> answer, or event stream
 *
 * Ownership  Owns its connections to nodes and a reference to the TLS context.
 * Threads    The loop's thread, which is also the registry's.
 * Limits     VISITS_MAX at the same time, of which VISITS_LISTENERS_MAX listen. Each address of the node gets
 *            VISITS_DIAL_SECONDS, and the beginning of the conversation VISITS_GREET_SECONDS. A listener is
 *            disconnected after VISITS_LISTEN_SECONDS. */
#ifndef NATTER_LOOKUPD_VISIT_VISITS_H
#define NATTER_LOOKUPD_VISIT_VISITS_H

#include "lib/net/channel/channel.h"
#include "lib/net/http/server.h"
#include "lib/net/resolver.h"
#include "lookupd/api/api.h"
#include "lookupd/registry/members/registry.h"

#define VISITS_MAX 64
#define VISITS_LISTENERS_MAX 32
#define VISITS_DIAL_SECONDS 2
#define VISITS_GREET_SECONDS 5.0
#define VISITS_LISTEN_SECONDS 3600.0

struct visitor;

struct visits {
    struct registry *registry; /* NULL: closed */
    struct ev_loop *loop;
    struct channels channels;
    struct resolver *resolver;
    const char *ca_file; /* these two: see visits_set_tls() */
    bool needs_tls;
    struct tls_context *tls; /* for nodes that require it; NULL until the first one */
    struct visitor *visitors;
    uint32_t count;
    uint32_t listener_count;
    ev_timer second; /* runs while anybody listens */
    ev_timer answer; /* answers requests in the next turn: callbacks of the HTTP server must not */
};

/* False if out of memory. */
bool visits_open(struct visits *visits, struct ev_loop *loop, struct registry *registry);

/* Sets the file with the CA certificates that have signed those of nodes; NULL or "": those of the system. The text
 * must live until the next call. Call it again when the file has changed.
 *
 * With <needs_tls>, no credentials are sent without TLS. Otherwise that holds for nodes that have reported over their
 * route that they require TLS. */
void visits_set_tls(struct visits *visits, const char *ca_file, bool needs_tls);

/* Answers a request whose caller may send it. */
void visits_serve(struct visits *visits, enum api_visit kind, const struct http_request *request,
                  struct http_exchange *exchange);

/* Call it after the HTTP server has closed. */
void visits_close(struct visits *visits);

#endif
