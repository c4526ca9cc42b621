#include "lookupd/server/routes.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/nats/server_info.h"
#include "lookupd/discovery/directory/instances.h"
#include "lookupd/registry/members/server_session.h"

#include <strings.h>
#include <unistd.h>

/* The longest incomplete message together with its protocol line. */
#define INPUT_MAX (SERVER_SESSION_ANSWER_MAX + SERVER_SESSION_LINE_MAX)

#define PIECE_BYTES ((size_t)128) /* of input, between two looks at the clock */
#define NS_PER_INSTANCE UINT64_C(1000)

/* --- trace ------------------------------------------------------------------------------------ */

#define TRACE_LINE_MAX 200

/* CONNECT contains a password, so only the name of the operation is logged. */
static void trace_line(const struct server_session *session, const char *direction,
                       struct bytes line)
{
    struct bytes connect = bytes_of_str("CONNECT");

    if (line.len > 0 && line.data[line.len - 1] == '\r')
        line.len--;
    if (line.len >= connect.len && strncasecmp(line.data, connect.data, connect.len) == 0)
        line = bytes_of_str("CONNECT ...");
    if (line.len > TRACE_LINE_MAX)
        line.len = TRACE_LINE_MAX;
    log_event(LOG_TRACE, "route.trace", "ip=%s port=%u %s=\"%.*s\"", session->ip, session->port,
              direction, BYTES_ARG(line));
}

/* Logs each line, including those of message payloads. */
static void trace_lines(const struct server_session *session, const char *direction,
                        struct bytes text)
{
    while (log_is_on(LOG_TRACE) && text.len > 0)
        trace_line(session, direction, bytes_take_until(&text, '\n'));
}

/* --- connections ------------------------------------------------------------------------------ */

/* Sends the session's output. */
static void send_output(struct server_session *session)
{
    struct channel *channel = session->owner;

    if (session->out.len > 0) {
        trace_lines(session, "out", buffer_bytes(&session->out));
        /* Small until the server has registered. */
        channel_set_output_max(channel, session->out.max);
        channel_write(channel, buffer_bytes(&session->out));
        buffer_take(&session->out, session->out.len);
    }
    if (session->status == STATUS_STALE)
        session->is_hung = channel_is_acknowledged(channel);
    if (session->is_closing)
        channel_close(channel);
}

/* Passes on the input in pieces, until the time of this turn is used up. Then other connections have theirs.
 * Blocking queries may walk all instances after each turn, so the turn grows with their number. */
static size_t pass_input(struct server_session *session, struct channel *channel, struct bytes in)
{
    uint64_t end_ns = clock_now_ns() + ROUTES_NS_PER_TURN +
                      NS_PER_INSTANCE * directory_of(session->registry)->instance_count;
    size_t piece = PIECE_BYTES;
    size_t taken = 0;

    while (taken < in.len) {
        size_t left = in.len - taken;
        size_t len = left < piece ? left : piece;
        size_t n = server_session_input(session, bytes_of(in.data + taken, len));

        taken += n;
        if (n == 0 && len == left)
            break; /* the rest is incomplete */
        if (clock_now_ns() >= end_ns) {
            channel_yield(channel);
            break;
        }
        piece = n == 0 ? 2 * piece : PIECE_BYTES;
    }
    return taken;
}

static size_t on_input(void *arg, struct channel *channel, struct bytes in)
{
    struct server_session *session = arg;
    size_t taken;

    session->is_encrypted = channel_is_encrypted(channel);
    taken = pass_input(session, channel, in);
    if (session->member != NULL)
        channel_finish_input(channel);
    trace_lines(session, "in", bytes_of(in.data, taken));
    send_output(session);
    return taken;
}

static void on_closed(void *arg, struct channel *channel, enum channel_end end)
{
    static const char *const ends[] = {
        [CHANNEL_ENDED] = "ended",
        [CHANNEL_PEER_CLOSED] = "closed by the server",
        [CHANNEL_FAILED] = "broken",
        [CHANNEL_TOO_SLOW] = "the server reads too slowly",
        [CHANNEL_INPUT_FULL] = "too much data pending",
        [CHANNEL_EXPIRED] = "expired",
        [CHANNEL_TLS_FAILED] = "not encrypted",
    };
    const struct address_ip *peer = channel_peer(channel);
    struct server_session *session = arg;

    log_event(LOG_DEBUG, "route.closed", "ip=%s port=%u reason=\"%s\"", peer->ip, peer->port,
              ends[end]);
    session->has_tried |= end == CHANNEL_TLS_FAILED;
    server_session_free(session);
}

static const struct channel_handler handler = {.input = on_input, .closed = on_closed};

/* If too many connections have not registered, closes the oldest of them, without sending its
 * pending output. Servers that register at once always find a place. */
static void drop_oldest_unregistered(const struct registry *registry)
{
    struct server_session *oldest = NULL;
    uint32_t count = 0;

    for (struct server_session *s = registry->sessions; s != NULL; s = s->next) {
        if (s->member != NULL || s->owner == NULL || s->was_dropped)
            continue;
        oldest = s;
        count++;
    }
    if (count < ROUTES_UNAUTHENTICATED_MAX)
        return;
    oldest->was_dropped = true;
    channel_abort(oldest->owner);
}

static void accept_route(void *arg, const struct listener_accepted *accepted)
{
    struct routes *routes = arg;
    struct server_session *session;

    drop_oldest_unregistered(routes->registry);
    session = server_session_open(routes->registry, accepted->peer.ip, accepted->peer.port);
    if (session == NULL) {
        close(accepted->fd);
        return;
    }
    session->owner =
        channel_open(&routes->channels, accepted->fd, &accepted->peer, &handler, session);
    if (session->owner == NULL) {
        server_session_free(session);
        return;
    }
    log_event(LOG_DEBUG, "route.opened", "ip=%s port=%u", accepted->peer.ip, accepted->peer.port);
    channel_encrypt(session->owner, routes->tls);
    if (routes->is_tls_optional)
        channel_allow_plaintext(session->owner);
    else
        channel_refuse_plaintext(session->owner, SERVER_INFO_PLAINTEXT_REFUSAL);
    session->wake = send_output;
    send_output(session);
}

/* --- port ------------------------------------------------------------------------------------- */

bool routes_open(struct routes *routes, struct ev_loop *loop, struct registry *registry,
                 const char *host, int port)
{
    static const struct channel_limits limits = {.input_max = INPUT_MAX,
                                                 .output_max = SERVER_SESSION_OUT_MAX,
                                                 .write_seconds = ROUTES_WRITE_SECONDS};

    routes->registry = registry;
    channels_init(&routes->channels, loop, &limits);
    if (!acceptor_open(&routes->acceptor, loop, host, port, "servers"))
        return false;
    registry->route_port = (uint16_t)routes_port(routes);
    acceptor_serve(&routes->acceptor, accept_route, routes);
    acceptor_reserve_files(&routes->acceptor);
    return true;
}

unsigned routes_port(const struct routes *routes)
{
    return routes->acceptor.listener == NULL ? 0 : listener_port(routes->acceptor.listener);
}

void routes_encrypt(struct routes *routes, struct tls_context *context, bool is_optional)
{
    tls_context_replace(&routes->tls, context);
    routes->is_tls_optional = is_optional;
}

/* The sessions end without notifying each other. The log gives "stopped" as the reason, because
 * the servers are still running. */
void routes_close(struct routes *routes)
{
    acceptor_close(&routes->acceptor);
    tls_context_replace(&routes->tls, NULL);
    for (struct server_session *s = routes->registry->sessions; s != NULL; s = s->next) {
        s->wake = NULL;
        s->reason = DEPARTURE_STOPPED;
    }
    while (routes->registry->sessions != NULL)
        server_session_free(routes->registry->sessions);
    channels_fini(&routes->channels);
}
