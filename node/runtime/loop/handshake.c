#include "node/runtime/loop/handshake.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/nats/server_info.h"
#include "lib/net/proxy_header.h"
#include "lib/net/tls/hello.h"
#include "lib/net/tls/stream.h"
#include "lib/websocket/websocket_stream.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/membership.h"
#include "node/broker/cluster/route.h"
#include "node/broker/cluster/route_cert_auth.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/session/client_session.h"
#include "node/broker/session/leaf_session.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/http_port.h"
#include "node/runtime/loop/unfinished_logins.h"
#include "node/runtime/loop/worker.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PROXY_HEADER_SECONDS 5 /* on a port without the timeouts of TLS and WebSocket */

/* The step that a handshake waits for. Only enter_stage() changes it. */
enum stage : uint8_t {
    STAGE_PROXY_HEADER, /* a PROXY header, or other data which shows that none will come */
    STAGE_FIRST_BYTE,   /* the byte which shows whether the other side starts TLS */
    STAGE_FIRST_RECORD, /* the rest of the first TLS record, which stays in the kernel meanwhile */
    STAGE_TLS,          /* the end of the TLS handshake */
    STAGE_UPGRADE,      /* the HTTP request for a WebSocket, or the answer to ours */
};

/* When INFO goes out. That is no stage, because it does not wait for a PROXY header. */
enum info_time : uint8_t {
    INFO_AT_ONCE,       /* in plaintext, until the other side starts TLS */
    INFO_AFTER_TIMEOUT, /* the same, once the timer has fired */
    INFO_AFTER_HANDSHAKE,
};

struct handshake {
    struct tls_entry due; /* first: queued while the handshake can continue */
    struct connection *conn;
    struct tls_context *context;
    ev_timer timer;
    double seconds;   /* the current timeout */
    uint64_t due_ns;  /* when it ends */
    size_t info_left; /* bytes of INFO still to be sent in plaintext */
    enum stage stage;
    enum info_time info_time;
    bool is_optional;            /* the other side need not use TLS */
    bool by_websocket;           /* the last stage is a WebSocket upgrade */
    bool has_had_turn;           /* handshake_event() has run since <stage> began */
    char *url;                   /* the WebSocket URL that this node has dialled, or NULL */
    int64_t upgrade_ns;          /* with <url>: the time limit for the upgrade */
    struct http_opening opening; /* without <url>: the HTTP request of the other side */
};

static void enter_stage(struct handshake *handshake, enum stage next)
{
    enum stage stage = handshake->stage;

    switch (next) {
    case STAGE_PROXY_HEADER: /* every handshake begins there, and leaves at once without a proxy */
        assert(false);
        break;
    case STAGE_FIRST_BYTE:
        assert(stage == STAGE_PROXY_HEADER && handshake->context != nullptr);
        break;
    case STAGE_FIRST_RECORD:
        assert(stage == STAGE_FIRST_BYTE);
        break;
    case STAGE_TLS: /* the side that dials awaits no first record */
        assert(stage == STAGE_FIRST_BYTE || stage == STAGE_FIRST_RECORD);
        break;
    case STAGE_UPGRADE: /* TLS is never optional for a WebSocket */
        assert(handshake->by_websocket &&
               stage == (handshake->context != nullptr ? STAGE_TLS : STAGE_PROXY_HEADER));
        break;
    }
    handshake->stage = next;
    handshake->has_had_turn = false;
}

static void leave_proxy_stage(struct handshake *handshake)
{
    enter_stage(handshake, handshake->context != nullptr ? STAGE_FIRST_BYTE : STAGE_UPGRADE);
}

struct tls_offer handshake_offer(const struct handshake_terms *terms)
{
    bool has_tls = terms->context != NULL;

    return (struct tls_offer){
        .is_required = has_tls && !terms->is_optional,
        .is_available = has_tls && terms->is_optional,
        .is_mutual = has_tls && tls_context_is_mutual(terms->context),
    };
}

/* Returns false, as all functions here do when the handshake has ended. */
static bool close_peer(struct connection *conn, enum status why)
{
    peer_close(conn->peer, why);
    return false;
}

/* Logs the failure and closes the peer. Failed dials are reported to membership, as if the node had been
 * unreachable. */
static bool report_failure(struct connection *conn, bool has_timed_out, const char *reason)
{
    const struct peer *p = conn->peer;
    enum stage stage = conn->handshake->stage;
    unsigned long long cid = p->cid;

    if (p->type == PEER_LEAF) {
        leaf_session_handshake_failed(leaf_of(conn->peer), reason);
    } else if (p->type == PEER_ROUTE && route_of(conn->peer)->link.is_dialled) {
        membership_end_dial(route_of(conn->peer),
                            has_timed_out || tls_stream_met_silence(&conn->stream), reason);
    } else if (p->type == PEER_CLIENT) {
        log_ratelimited(LOG_INFO, "client.handshake_failed", "cid=%llu ip=%s port=%u reason=\"%s\"",
                        cid, p->ip, p->port, reason);
    } else {
        log_ratelimited(LOG_INFO, "route.handshake_failed", "cid=%llu ip=%s port=%u reason=\"%s\"",
                        cid, p->ip, p->port, reason);
    }
    return close_peer(conn, stage == STAGE_PROXY_HEADER ? STATUS_BAD_PROXY_HEADER
                            : stage == STAGE_UPGRADE    ? STATUS_NOT_WEBSOCKET
                                                        : STATUS_TLS_HANDSHAKE);
}

static bool fail_handshake(struct connection *conn, const char *reason)
{
    return report_failure(conn, false, reason);
}

static void set_timeout(struct connection *conn, double seconds)
{
    struct handshake *handshake = conn->handshake;

    handshake->seconds = seconds;
    handshake->due_ns = clock_now_ns() + (uint64_t)(seconds * 1e9);
    ev_now_update(conn->worker->loop); /* the loop's time is old if the process was suspended */
    worker_set_timer(conn->worker, &handshake->timer, seconds);
}

/* Restarts the timeout with its full length. */
static void restart_timeout(struct connection *conn)
{
    set_timeout(conn, tls_context_seconds(conn->handshake->context));
}

/* --- WebSocket upgrade -------------------------------------------------------------------------- */

/* Uses the current options: a reload may have changed them since the client connected. False if memory runs out. */
static bool await_upgrade(struct connection *conn, struct bytes received)
{
    const struct options *options = conn->worker->shard.options;

    if (conn->handshake->url != NULL) {
        set_timeout(conn, (double)conn->handshake->upgrade_ns / 1e9);
        peer_mark_dirty(conn->peer); /* to write the request */
        return websocket_stream_connect(&conn->stream, conn->handshake->url);
    }
    set_timeout(conn, (double)options->websocket_timeout_ns / 1e9);
    if (received.len > 0) {
        conn->events |= EV_READ; /* the socket will not report these bytes */
        peer_mark_ready(conn->peer);
    }
    return http_opening_begin(&conn->handshake->opening, received);
}

/* Hands the connection over to the NATS protocol. Returns false, like handshake_event() when a handshake has ended. */
static bool finish_handshake(struct connection *conn)
{
    keepalive_end_handshake(conn->peer, conn->worker->shard.now_ns);
    if (login_of(conn->peer) != NULL)
        login_end_handshake(conn->peer);
    else
        membership_await_greeting(route_of(conn->peer));
    handshake_end(conn);
    connection_secured(conn);
    return false;
}

/* The client turns out to be a leaf node, so its connection ends here, and continues on the home shard. */
static bool hand_over_leafnode(struct connection *conn)
{
    const struct leaf_callbacks *callbacks = &conn->worker->shard.broker->leafnodes->callbacks;
    const struct options *options = conn->worker->shard.options;

    if (!client_protocol_websocket_verifies_like(options, &options->leafnode_tls)) {
        return fail_handshake(
            conn,
            "it is a leaf node, and leafnodes.tls requires a certificate that this port does not");
    }
    if (options->leafnode_port == 0)
        return fail_handshake(conn, "it is a leaf node, and leafnodes.port is not set");
    callbacks->adopt(callbacks->arg, conn->peer);
    return close_peer(conn, STATUS_PEER_CLOSED);
}

static bool continue_upgrade(struct connection *conn)
{
    struct http_opening *opening = &conn->handshake->opening;
    ssize_t result = opening->parse == NULL ? 0 : http_opening_read(opening, conn);

    if (result == 0 && websocket_stream_is(&conn->stream) && login_of(conn->peer)->is_turned_away)
        return close_peer(conn, login_turned_away_status(login_of(conn->peer)));
    if (result == 0 && websocket_stream_is(&conn->stream))
        result = websocket_stream_accept(&conn->stream);
    if (result == STREAM_AGAIN)
        return true;
    if (result == 0 && websocket_stream_is_leafnode(&conn->stream))
        return hand_over_leafnode(conn);
    if (result == 0)
        return finish_handshake(conn);
    if (result == STREAM_FAILED && conn->stream.error == EPROTO &&
        websocket_stream_is(&conn->stream)) {
        const char *refusal = websocket_stream_refusal(&conn->stream);

        return refusal != nullptr ? fail_handshake(conn, refusal)
                                  : close_peer(conn, STATUS_PEER_CLOSED);
    }
    return close_peer(conn, result == STREAM_CLOSED ? STATUS_PEER_CLOSED : STATUS_READ_ERROR);
}

/* TLS is established or not needed. Continues with the WebSocket upgrade, if there is one. */
static bool finish_tls(struct connection *conn)
{
    if (!conn->handshake->by_websocket)
        return finish_handshake(conn);
    enter_stage(conn->handshake, STAGE_UPGRADE);
    if (await_upgrade(conn, bytes_of("", 0)))
        return continue_upgrade(conn);
    return close_peer(conn, STATUS_OUT_OF_MEMORY);
}

/* --- INFO in plaintext ------------------------------------------------------------------------- */

static bool has_plaintext_info(const struct handshake *handshake)
{
    return handshake->info_left > 0 && handshake->info_time == INFO_AT_ONCE &&
           handshake->stage <= STAGE_FIRST_BYTE;
}

void handshake_flush(struct connection *conn)
{
    bool is_full;
    ssize_t n;

    if (!has_plaintext_info(conn->handshake))
        return;
    n = connection_write_front(conn, &conn->peer->outbox, conn->handshake->info_left, &is_full);
    if (n < 0) {
        peer_close(conn->peer, STATUS_WRITE_ERROR);
    } else if (n > 0) {
        conn->handshake->info_left -= (size_t)n;
        keepalive_written(conn->peer, (size_t)n, false, conn->worker->shard.now_ns);
    }
}

/* --- TLS --------------------------------------------------------------------------------------- */

/* Passes the peer's certificate on: it may identify the client, or prove that a route belongs to the cluster. */
static void show_certificate(struct connection *conn)
{
    struct bytes certificate = tls_stream_certificate(&conn->stream);

    if (certificate.len == 0)
        return;
    if (login_of(conn->peer) != NULL)
        login_show_certificate(conn->peer, certificate);
    else if (conn->peer->type == PEER_ROUTE)
        route_cert_auth_check(route_of(conn->peer), certificate);
}

static bool may_dial_without_tls(const struct connection *conn)
{
    const struct route *route = route_of(conn->peer);

    return conn->handshake->is_optional && route != NULL && route->dial_target != NULL &&
           tls_stream_met_plaintext(&conn->stream);
}

/* From here on, functions that return bool return true while the handshake continues. */
static bool tls_handshake_done(struct connection *conn, ssize_t result)
{
    static const char *const secured[] = {[PEER_CLIENT] = "client.secured",
                                          [PEER_ROUTE] = "route.secured",
                                          [PEER_LEAF] = "leafnode.secured"};
    char reason[TLS_REASON_SIZE];

    if (result != 0 && may_dial_without_tls(conn)) {
        /* The other side has read the start of a handshake as an operation, and closes. */
        membership_dial_without_tls(route_of(conn->peer));
        return close_peer(conn, STATUS_TLS_HANDSHAKE);
    }
    if (result != 0) {
        tls_stream_explain(&conn->stream, reason, sizeof reason);
        return fail_handshake(conn, reason);
    }
    conn->peer->tls_version = tls_stream_version(&conn->stream);
    conn->peer->tls_suite = tls_stream_suite(&conn->stream);
    log_event(LOG_DEBUG, secured[conn->peer->type], "cid=%llu version=%s suite=%s",
              (unsigned long long)conn->peer->cid, conn->peer->tls_version, conn->peer->tls_suite);
    show_certificate(conn);
    return finish_tls(conn);
}

/* True if the client has closed its socket while its handshake was queued. Checking that is much cheaper than the
 * first step of TLS. */
static bool has_given_up(const struct connection *conn)
{
    return conn->worker->shard.now_ns > conn->handshake->due.since_ns + CLOCK_NS_PER_MS &&
           tls_hello_peek(conn->stream.fd) == TLS_HELLO_ENDED;
}

static bool continue_tls_handshake(struct connection *conn)
{
    bool is_first_step = conn->stream.transport == NULL;
    ssize_t result;

    if (is_first_step && has_given_up(conn))
        return close_peer(conn, STATUS_PEER_CLOSED);
    if (is_first_step && !tls_stream_begin(&conn->stream, conn->handshake->context, NULL))
        return close_peer(conn, STATUS_OUT_OF_MEMORY);
    result = tls_stream_handshake(&conn->stream);
    if (result != STREAM_AGAIN)
        return tls_handshake_done(conn, result);
    if (is_first_step)
        restart_timeout(conn); /* the client has not had a chance to answer before */
    return true;
}

static void continue_queued_handshake(struct tls_entry *due)
{
    struct connection *conn = ((struct handshake *)due)->conn;
    size_t before = unfinished_logins_bytes(conn);

    conn->worker->shard.now_ns = clock_now_ns();
    if (continue_tls_handshake(conn))
        connection_update_watch(conn);
    unfinished_logins_count(conn, before);
}

void handshake_turn(struct worker *worker)
{
    tls_queue_turn(&worker->handshakes, continue_queued_handshake);
}

/* Checks whether the other side starts TLS. */
static bool check_first_bytes(struct connection *conn)
{
    struct handshake *handshake = conn->handshake;
    enum tls_hello hello = tls_hello_peek(conn->stream.fd);

    if (hello == TLS_HELLO_ENDED || hello == TLS_HELLO_FAILED)
        return close_peer(conn, hello == TLS_HELLO_ENDED ? STATUS_PEER_CLOSED : STATUS_READ_ERROR);
    if (hello == TLS_HELLO_OTHER && handshake->is_optional)
        return finish_tls(conn);
    if (hello == TLS_HELLO_OTHER) {
        char text[] = SERVER_INFO_PLAINTEXT_REFUSAL;

        if (conn->peer->type == PEER_ROUTE)
            (void)stream_write(&conn->stream, &(struct iovec){text, strlen(text)}, 1);
        return fail_handshake(
            conn, "the other side does not encrypt; give it TLS, or see no_tls and allow_non_tls");
    }
    if (hello == TLS_HELLO_NOTHING)
        return true;
    if (handshake->stage == STAGE_FIRST_BYTE) {
        restart_timeout(conn);
        enter_stage(handshake, STAGE_FIRST_RECORD);
    }
    if (hello == TLS_HELLO_WHOLE)
        enter_stage(handshake, STAGE_TLS);
    return true;
}

/* Gives the peer its real address. A connection without a header has that of its socket. */
static bool read_proxy_header(struct connection *conn)
{
    struct peer *p = conn->peer;
    struct address_ip client;
    enum proxy_header header = proxy_header_read(conn->stream.fd, &client);

    if (header == PROXY_HEADER_MORE)
        return true;
    if (header == PROXY_HEADER_INVALID)
        return fail_handshake(conn, "its PROXY header is invalid");
    if (header == PROXY_HEADER_ENDED)
        return close_peer(conn, STATUS_PEER_CLOSED);
    if (header == PROXY_HEADER_CLIENT) {
        snprintf(p->ip, sizeof p->ip, "%.*s", (int)sizeof p->ip - 1, client.ip);
        p->port = client.port;
        log_event(LOG_DEBUG, "client.proxied", "cid=%llu ip=%s port=%u", (unsigned long long)p->cid,
                  p->ip, p->port);
    }
    if (header != PROXY_HEADER_LOCAL)
        client_session_enter_address(client_of(p), address_network(p->ip));
    if (conn->handshake->context == nullptr && !conn->handshake->by_websocket)
        return finish_handshake(conn);
    leave_proxy_stage(conn->handshake);
    return !peer_is_closing(p);
}

struct http_opening *handshake_opening(struct connection *conn)
{
    return conn->handshake == NULL ? NULL : &conn->handshake->opening;
}

bool handshake_event(struct connection *conn)
{
    struct handshake *handshake = conn->handshake;

    handshake->has_had_turn = true;
    if (!peer_is_closing(conn->peer))
        handshake_flush(conn);
    if (peer_is_closing(conn->peer))
        return false;
    /* One event can pass through several stages. */
    if (handshake->stage == STAGE_PROXY_HEADER && !read_proxy_header(conn))
        return false;
    if ((handshake->stage == STAGE_FIRST_BYTE || handshake->stage == STAGE_FIRST_RECORD) &&
        !check_first_bytes(conn))
        return false;
    if (handshake->stage == STAGE_TLS)
        tls_queue_add(&conn->worker->handshakes, &handshake->due, conn->worker->shard.now_ns);
    return handshake->stage != STAGE_UPGRADE || continue_upgrade(conn);
}

int handshake_wanted_events(const struct connection *conn)
{
    bool has_info = has_plaintext_info(conn->handshake);

    if (tls_queue_has(&conn->handshake->due))
        return 0;
    return has_info || stream_wants_write(&conn->stream) ? EV_READ | EV_WRITE : EV_READ;
}

/* --- timeout ----------------------------------------------------------------------------------- */

/* Whether the first input of this stage has arrived, but the node has been too busy to look at it. Closing would blame
 * the client, and make a proxy answer 502, after which EventSource gives up for good. Later input does not count, so a
 * client cannot prolong its handshake. An incomplete first record stays in the kernel although it was looked at. */
static bool awaits_first_turn(const struct connection *conn)
{
    return !conn->handshake->has_had_turn &&
           (conn->events != 0 || (conn->handshake->stage != STAGE_FIRST_RECORD &&
                                  connection_has_unread_input(conn->peer)));
}

/* Either the client has not started TLS in time and gets INFO in plaintext, or the handshake has failed. */
static void on_timeout(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct connection *conn = timer->data;
    struct handshake *handshake = conn->handshake;
    struct shard *shard = &conn->worker->shard;

    (void)loop;
    (void)events;
    if (peer_is_closing(conn->peer))
        return;
    shard->now_ns = clock_now_ns();
    /* The deadline does not count if this process was suspended. */
    if (keepalive_was_stopped(shard, handshake->due_ns, shard->now_ns) ||
        tls_queue_delays(&handshake->due, shard->now_ns)) {
        /* The process was suspended, or is busy with other handshakes: the other side may have answered in time. */
        set_timeout(conn, handshake->seconds);
        return;
    }
    if (awaits_first_turn(conn)) {
        if (handshake->by_websocket)
            login_of(conn->peer)->is_overdue = true;
        set_timeout(conn, handshake->seconds);
    } else if (handshake->info_time == INFO_AFTER_TIMEOUT && handshake->stage <= STAGE_FIRST_BYTE) {
        handshake->info_time = INFO_AT_ONCE;
        restart_timeout(conn);
        peer_mark_dirty(conn->peer);
    } else if (handshake->stage == STAGE_PROXY_HEADER) {
        fail_handshake(conn, "neither a PROXY header nor other data has arrived in time");
    } else if (handshake->is_optional && handshake->stage == STAGE_FIRST_BYTE &&
               conn->peer->type != PEER_ROUTE) {
        /* a plain client may wait for INFO; a plain route would have sent CONNECT */
        finish_tls(conn);
    } else {
        report_failure(conn, true, "handshake timed out");
    }
}

/* The side that dials starts TLS. */
static bool start_as_tls_client(struct connection *conn, const struct handshake_terms *terms)
{
    enter_stage(conn->handshake, STAGE_TLS);
    peer_mark_dirty(conn->peer); /* to write the first message */
    if (!tls_stream_begin(&conn->stream, terms->context, terms->server_name))
        return false;
    if (terms->server_other_name != NULL &&
        !tls_stream_accept_name(&conn->stream, terms->server_other_name))
        return false;
    return terms->server_address == NULL ||
           tls_stream_accept_address(&conn->stream, terms->server_address);
}

bool handshake_begin(struct connection *conn, const struct handshake_terms *terms)
{
    struct handshake *handshake = calloc(1, sizeof *handshake);
    bool info_after_wait = terms->first_ns > 0;
    bool is_encrypted = terms->context != NULL;
    bool by_websocket = terms->transport == TRANSPORT_WEBSOCKET;
    bool is_closing = peer_is_closing(conn->peer); /* do not send its -ERR in plaintext */

    if (handshake == NULL)
        return false;
    *handshake = (struct handshake){
        .conn = conn,
        .context = is_encrypted ? tls_context_ref(terms->context) : NULL,
        .info_left =
            is_closing || terms->transport != TRANSPORT_TCP ? 0 : conn->peer->outbox.pending,
        .by_websocket = by_websocket,
        .is_optional = terms->is_optional,
        .info_time = terms->first_ns == 0 ? INFO_AT_ONCE
                     : info_after_wait    ? INFO_AFTER_TIMEOUT
                                          : INFO_AFTER_HANDSHAKE,
        .upgrade_ns = terms->upgrade_ns};
    ev_timer_init(&handshake->timer, on_timeout, 0, 0);
    handshake->timer.data = conn;
    conn->handshake = handshake;
    conn->peer->is_in_handshake = true;
    if (terms->websocket_url != NULL && (handshake->url = strdup(terms->websocket_url)) == NULL)
        return false;
    if (!is_encrypted && !by_websocket) {
        set_timeout(conn, PROXY_HEADER_SECONDS);
        if (is_closing)
            handshake_end(conn); /* it gets INFO and its -ERR */
        return true;
    }
    if (!terms->is_from_proxy)
        leave_proxy_stage(handshake);
    if (!is_encrypted)
        return await_upgrade(conn, terms->received);
    set_timeout(conn, info_after_wait ? (double)terms->first_ns / 1e9
                                      : tls_context_seconds(terms->context));
    return terms->server_name == NULL || start_as_tls_client(conn, terms);
}

void handshake_end(struct connection *conn)
{
    struct handshake *handshake = conn->handshake;

    if (handshake == NULL)
        return;
    tls_queue_leave(&handshake->due);
    http_opening_end(&handshake->opening);
    ev_timer_stop(conn->worker->loop, &handshake->timer);
    tls_context_unref(handshake->context);
    free(handshake->url);
    free(handshake);
    conn->handshake = NULL;
}
