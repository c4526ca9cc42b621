/* routes: the port where servers register.
 *
 * Each connection is a channel with a session (lookupd/registry/members/server_session.h) behind it. This
 * module only moves bytes between the two.
 *
 * Ownership  Owns its port, channels and sessions, and a reference to the TLS context.
 * Threads    The loop's thread, which is also the registry's.
 * Limits     The session limits incomplete input and unsent output. A server that reads nothing
 *            for ROUTES_WRITE_SECONDS while output is waiting is disconnected. Input of one server is
 *            processed for ROUTES_NS_PER_TURN in each turn of the loop, then others have their turn. */
#ifndef NATTER_LOOKUPD_SERVER_ROUTES_H
#define NATTER_LOOKUPD_SERVER_ROUTES_H

#include "lib/net/acceptor.h"
#include "lib/net/channel/channel.h"
#include "lookupd/registry/members/registry.h"

/* Connections that have not registered. All nodes of a cluster may connect at the same moment. Beyond this the oldest
 * is closed. */
#define ROUTES_UNAUTHENTICATED_MAX 1024
#define ROUTES_WRITE_SECONDS 10.0
#define ROUTES_NS_PER_TURN (UINT64_C(1) * 1000 * 1000)

struct routes {
    struct registry *registry;
    struct acceptor acceptor;
    struct channels channels;
    struct tls_context *tls; /* for new servers; NULL: no encryption */
    bool is_tls_optional;
};

/* Opens the port and tells its number to the registry. False after a failure, which has been
 * logged. Call routes_close() in either case. */
bool routes_open(struct routes *routes, struct ev_loop *loop, struct registry *registry,
                 const char *host, int port);

/* Sets the TLS context for new servers, which start TLS with the first byte. NULL: no
 * encryption. <is_optional>: servers may also begin with CONNECT, and stay unencrypted. */
void routes_encrypt(struct routes *routes, struct tls_context *context, bool is_optional);

/* Closes every session. */
void routes_close(struct routes *routes);

unsigned routes_port(const struct routes *routes); /* 0: closed */

#endif
