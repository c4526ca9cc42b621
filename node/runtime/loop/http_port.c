#include "node/runtime/loop/http_port.h"

#include "lib/nats/server_info.h"
#include "lib/net/http/login.h"
#include "lib/websocket/websocket_stream.h"
#include "node/auth/auth.h"
#include "node/auth/certificate.h"
#include "node/broker/account/address_limits.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_auth.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/session/client_session.h"
#include "node/broker/session/protocol_session.h"
#include "node/broker/shard/broker.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/handshake.h"
#include "node/runtime/loop/input.h"
#include "node/runtime/loop/worker.h"

#include <errno.h>
#include <stdio.h>

/* An HTTP client answers no PINGs. To notice that it has vanished, the node lets the kernel close the socket if data
 * stays unacknowledged for this long. */
#define UNACKNOWLEDGED_MS 60000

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

/* Puts the WebSocket transport on the stream, and keeps the credentials of the request's header or cookies as
 * defaults for CONNECT. Unusable credentials are no error, because CONNECT may bring others. <request> is NULL if it
 * is invalid; the transport then refuses it. */
static bool begin_websocket(struct connection *conn, struct bytes received,
                            const struct http_request *request)
{
    const struct options *options = conn->worker->shard.options;
    struct http_login_rules rules = options->websocket_login;
    struct http_login login = {0};
    bool is_foreign = false;
    enum status st;

    rules.origins.is_encrypted = conn->peer->tls_version != NULL;
    rules.origins.is_loopback = login_of(conn->peer)->is_on_loopback;
    rules.origins.ignores_credentials = !login_is_required(conn->peer);
    rules.ignores_header = !client_protocol_serves_http(options) &&
                           (options->auth == NULL ||
                            (options->auth->issuers == NULL && !auth_is_external(options->auth)));
    if (request != NULL) {
        http_login_read(&rules, request, &login);
        is_foreign = origin_is_foreign(&rules.origins, request);
    }
    st = client_auth_take_request(client_of(conn->peer),
                                  &(struct login_request){.user = login.user,
                                                          .password = login.password,
                                                          .token = login.token,
                                                          .jwt = login.jwt,
                                                          .is_foreign = is_foreign});
    explicit_bzero(&login, sizeof login);
    if (st != STATUS_OK || !websocket_stream_begin(&conn->stream, &rules.origins))
        return false;
    if (client_protocol_is_module(client_of(conn->peer)->port_kind)) {
        /* Compression looks for the lines of NATS. */
        websocket_stream_allow_subprotocol(&conn->stream);
    } else if (options->websocket_compression) {
        websocket_stream_allow_compression(&conn->stream);
    }
    websocket_stream_take_request(&conn->stream, received);
    return true;
}

/* False if memory runs out. */
static bool take_forwarded_address(struct connection *conn, const struct http_request *request)
{
    struct peer *p = conn->peer;

    conn->proxy_ip = bytes_dup(bytes_of_str(p->ip)); /* for a successor */
    http_request_client(request, p->shard->options->websocket_trusted_proxies, p->ip, sizeof p->ip);
    client_session_enter_address(client_of(p), address_network(p->ip));
    return conn->proxy_ip != NULL;
}

/* Returns PORT_NATS if no module claims the request. */
static enum port_kind find_claiming_protocol(const struct options *options,
                                             const struct http_request *request)
{
    for (enum port_kind kind = PORT_OF_MODULES; kind < client_protocol_count; kind++) {
        const struct protocol *protocol = &client_protocols[kind];

        if (protocol->is_served != NULL && protocol->is_served(options) &&
            protocol->claims(request))
            return kind;
    }
    return PORT_NATS;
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
    if (result == HTTP_PARSE_WHOLE && client_of(conn->peer)->port_kind == PORT_WEBSOCKET)
        opening->claimed_by = find_claiming_protocol(conn->worker->shard.options, &request);
    if (opening->claimed_by != PORT_NATS)
        return STREAM_CLOSED;
    has_begun = !received->has_failed;
    login_of(conn->peer)->is_on_loopback = server_info_is_loopback(conn->peer->ip);
    if (has_begun && result == HTTP_PARSE_WHOLE && login_of(conn->peer)->is_from_proxy)
        has_begun = take_forwarded_address(conn, &request);
    if (has_begun && client_protocols[client_of(conn->peer)->port_kind].is_http) {
        tcp_socket_limit_unacknowledged(conn->stream.fd, UNACKNOWLEDGED_MS);
        input_put_back(conn, buffer_bytes(received));
    } else if (has_begun) {
        has_begun = begin_websocket(conn, buffer_bytes(received),
                                    result == HTTP_PARSE_WHOLE ? &request : NULL);
    }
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
    c = protocol_begin_client(&at_port);
    if (c == NULL)
        return NULL;
    c->login.is_from_proxy |= successor->is_from_proxy;
    c->peer.tls_version = successor->tls_version;
    c->peer.tls_suite = successor->tls_suite;
    if (!peer_is_closing(&c->peer)) {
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
    struct buffer received = {.max = SIZE_MAX / 2};
    uint64_t cid = 0;
    struct stream stream;

    if (opening != NULL && opening->claimed_by != PORT_NATS) {
        successor.kind = opening->claimed_by;
        /* The successor continues the same connection. So monitoring must not list a closed client, or count a
         * second connection. */
        client_set_leaving(client_of(conn->peer), LEAVING_RECORDED);
        received = opening->received;
        opening->received = (struct buffer){0};
        cid = conn->peer->cid;
        atomic_fetch_sub(&worker->shard.broker->total_connections, 1);
    } else if (conn->peer->life == LIFE_HANDS_OVER && conn->cut != NULL) {
        buffer_put(&received, bytes_of(conn->cut->data, conn->cut_len));
    }
    if (received.len == 0) {
        return false;
    }
    if (!login_of(conn->peer)->has_refusal) {
        successor.certificate = login_of(conn->peer)->certificate;
        login_of(conn->peer)->certificate = NULL;
    }
    successor.is_from_proxy = login_of(conn->peer)->is_from_proxy;
    snprintf(address.ip, sizeof address.ip, "%s",
             conn->proxy_ip != NULL ? conn->proxy_ip : conn->peer->ip);
    terms.received = buffer_bytes(&received);
    stream = connection_take_stream(conn);
    connection_abort(conn);
    connection_open(worker, &(struct connection_setup){.cid = cid,
                                                       .stream = &stream,
                                                       .address = &address,
                                                       .make = make_successor,
                                                       .arg = &successor,
                                                       .terms = &terms});
    certificate_free(successor.certificate);
    buffer_fini(&received);
    return true;
}
