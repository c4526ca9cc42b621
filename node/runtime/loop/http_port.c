#include "node/runtime/loop/http_port.h"

#include "lib/http_nats/http_stream.h"
#include "lib/websocket/websocket_stream.h"
#include "node/auth/auth.h"
#include "node/auth/certificate.h"
#include "node/broker/account/address_limits.h"
#include "node/broker/client/client.h"
#include "node/broker/mqtt/mqtt_session.h"
#include "node/broker/session/client_session.h"
#include "node/broker/shard/keepalive.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/handshake.h"
#include "node/runtime/loop/worker.h"

#include <errno.h>
#include <stdio.h>

/* A reader cannot answer PINGs, so the kernel closes the socket if a comment stays unacknowledged for so long. */
#define UNACKNOWLEDGED_MS 60000

/* --- struct http_host -------------------------------------------------------------------------- */

static struct http_terms terms_of(void *arg)
{
    const struct connection *conn = arg;
    const struct options *options = conn->worker->shard.options;

    return (struct http_terms){
        .login = {.origins = {.is_same = options->websocket_same_origin,
                              .allowed = options->websocket_origins,
                              .is_encrypted = conn->peer->tls_version != NULL},
                  .token_cookie = options->websocket_token_cookie,
                  .jwt_cookie = options->websocket_jwt_cookie,
                  .user_cookie = options->websocket_user_cookie,
                  .pass_cookie = options->websocket_pass_cookie,
                  .ignores_header = !options->websocket_http &&
                                    (options->auth == NULL || (options->auth->issuers == NULL &&
                                                               options->auth->trust == NULL))},
        .payload_max = conn->peer->limits.payload_max,
        .has_headers = !options->no_header_support,
        .now_ns = conn->worker->shard.now_ns};
}

static struct http_scratch *scratch_of(void *arg)
{
    return &((struct connection *)arg)->worker->http_scratch;
}

static void ping_at(void *arg, uint64_t due_ns)
{
    keepalive_ping_at(((struct connection *)arg)->peer, due_ns);
}

static bool take_rate_excess(void *arg)
{
    struct client *c = client_of(((struct connection *)arg)->peer);
    bool has_excess = c->has_rate_excess;

    c->has_rate_excess = false;
    return has_excess;
}

static const struct http_host host = {.terms = terms_of,
                                      .scratch = scratch_of,
                                      .ping_at = ping_at,
                                      .take_rate_excess = take_rate_excess};

/* --- the first request ------------------------------------------------------------------------- */

bool http_opening_begin(struct http_opening *opening, struct bytes received)
{
    *opening = (struct http_opening){.parse = http_parse_new(), .received.max = SIZE_MAX / 2};
    buffer_put(&opening->received, received);
    return opening->parse != NULL && !opening->received.has_failed;
}

void http_opening_end(struct http_opening *opening)
{
    http_parse_free(opening->parse);
    opening->parse = NULL;
    buffer_fini(&opening->received);
}

static bool begin_http(struct connection *conn, struct bytes received)
{
    client_set_port(client_of(conn->peer), PORT_HTTP);
    tcp_socket_limit_unacknowledged(conn->stream.fd, UNACKNOWLEDGED_MS);
    return http_stream_begin(&conn->stream, received, &host, conn);
}

/* <request> is NULL if it is invalid. Credentials that do not count are ignored: CONNECT may bring others. */
static bool begin_websocket(struct connection *conn, struct bytes received,
                            const struct http_request *request)
{
    struct http_terms terms = terms_of(conn);
    struct buffer json = {.max = SIZE_MAX / 2};
    bool is_read;

    buffer_put_str(&json, "{");
    if (request != NULL)
        http_login_put(&terms.login, request, &json);
    buffer_put_str(&json, "}");
    is_read = !json.has_failed &&
              (json.len == 2 ||
               connect_read(buffer_bytes(&json), &client_of(conn->peer)->connect) == STATUS_OK);
    buffer_fini(&json);
    if (!is_read || !websocket_stream_begin(&conn->stream, &terms.login.origins))
        return false;
    if (client_of(conn->peer)->port_kind == PORT_MQTT_WEBSOCKET)
        websocket_stream_allow_mqtt(&conn->stream); /* compression looks for the lines of NATS */
    else if (conn->worker->shard.options->websocket_compression)
        websocket_stream_allow_compression(&conn->stream);
    websocket_stream_take_request(&conn->stream, received);
    return true;
}

static void take_forwarded_address(struct peer *p, const struct http_request *request)
{
    http_request_client(request, p->shard->options->websocket_trusted_proxies, p->ip, sizeof p->ip);
    if (!login_enter_address(p, address_network(p->ip)))
        client_session_turn_away(client_of(p), STATUS_TOO_MANY_CONNECTIONS);
}

ssize_t http_opening_read(struct http_opening *opening, struct connection *conn)
{
    struct buffer *received = &opening->received;
    struct http_request request;
    enum http_parse_result result;
    struct bytes in;
    bool has_begun;

    if (opening->parsed_len == received->len) {
        char text[HTTP_HEAD_BYTES_MAX];
        ssize_t n = stream_read(&conn->stream, &(struct iovec){text, sizeof text}, 1);

        if (n < 0)
            return n;
        buffer_put(received, bytes_of(text, (size_t)n));
    }
    in = bytes_after(buffer_bytes(received), opening->parsed_len);
    opening->parsed_len = received->len;
    result = http_parse_head(opening->parse, &in, &request);
    if (result == HTTP_PARSE_MORE && received->len <= HTTP_HEAD_BYTES_MAX && !received->has_failed)
        return STREAM_AGAIN;
    opening->is_for_mqtt = result == HTTP_PARSE_WHOLE &&
                           conn->worker->shard.options->websocket_mqtt &&
                           client_of(conn->peer)->port_kind == PORT_WEBSOCKET &&
                           http_stream_is_upgrade(&request) && websocket_upgrade_is_mqtt(&request);
    if (opening->is_for_mqtt)
        return STREAM_CLOSED;
    if (result == HTTP_PARSE_WHOLE && login_of(conn->peer)->is_from_proxy)
        take_forwarded_address(conn->peer, &request);
    if (received->has_failed)
        has_begun = false;
    else if (result == HTTP_PARSE_WHOLE && conn->worker->shard.options->websocket_http &&
             !http_stream_is_upgrade(&request))
        has_begun = begin_http(conn, buffer_bytes(received));
    else
        has_begun = begin_websocket(conn, buffer_bytes(received),
                                    result == HTTP_PARSE_WHOLE ? &request : NULL);
    http_opening_end(opening);
    if (has_begun)
        return 0;
    conn->stream.error = ENOMEM;
    return STREAM_FAILED;
}

/* --- another client on the same socket --------------------------------------------------------- */

struct successor {
    enum port_kind kind;
    struct certificate *certificate; /* until the new client has taken it; or NULL */
    const char *tls_version;
    const char *tls_suite;
    bool is_from_proxy;
};

static struct peer *make_successor(void *arg, const struct peer_setup *setup)
{
    struct successor *successor = arg;
    struct peer_setup at_port = *setup;
    struct client *c;

    at_port.port_kind = successor->kind;
    if (successor->is_from_proxy)
        at_port.network = ADDRESS_UNKNOWN;
    c = successor->kind == PORT_WEBSOCKET ? client_session_begin(&at_port)
                                          : mqtt_session_begin(&at_port);
    if (c == NULL)
        return NULL;
    c->login.is_from_proxy |= successor->is_from_proxy;
    c->peer.tls_version = successor->tls_version;
    c->peer.tls_suite = successor->tls_suite;
    if (!c->peer.is_closing) {
        c->login.certificate = successor->certificate;
        successor->certificate = NULL;
    }
    return &c->peer;
}

bool http_port_reopen(struct connection *conn)
{
    struct worker *worker = conn->worker;
    struct successor successor = {PORT_WEBSOCKET, NULL, conn->peer->tls_version,
                                  conn->peer->tls_suite, false};
    struct http_opening *opening = handshake_opening(conn);
    struct address_ip address = {.port = conn->peer->port};
    struct handshake_terms terms = {.transport = TRANSPORT_WEBSOCKET};
    struct buffer received;
    struct stream stream;

    if (opening != NULL && opening->is_for_mqtt) {
        successor.kind = PORT_MQTT_WEBSOCKET;
        successor.certificate = login_of(conn->peer)->certificate;
        login_of(conn->peer)->certificate = NULL;
        client_of(conn->peer)->is_recorded = true; /* it is not among the closed clients */
        received = opening->received;
        opening->received = (struct buffer){0};
    } else if (!http_stream_is(&conn->stream) || !http_stream_hand_on(&conn->stream, &received)) {
        return false;
    }
    successor.is_from_proxy = login_of(conn->peer)->is_from_proxy;
    snprintf(address.ip, sizeof address.ip, "%s", conn->peer->ip);
    terms.received = buffer_bytes(&received);
    stream = connection_take_stream(conn);
    connection_abort(conn);
    connection_open(worker, &(struct connection_setup){.stream = &stream,
                                                       .address = &address,
                                                       .make = make_successor,
                                                       .arg = &successor,
                                                       .terms = &terms});
    certificate_free(successor.certificate);
    buffer_fini(&received);
    return true;
}
