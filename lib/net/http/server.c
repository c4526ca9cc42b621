#include "lib/net/http/server.h"

#include "lib/base/clock.h"
#include "lib/base/ip_network.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/net/acceptor.h"
#include "lib/net/channel/channel.h"
#include "lib/net/http/parse.h"
#include "lib/net/http/render.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define REFUSAL_BYTES_MAX 1024
#define REFUSED_CONNECTIONS_MAX 64 /* that get a 503 at a time; others are just closed */

/* While a connection has more output pending than this, its next request has to wait. */
#define ANSWERS_HIGH ((size_t)64 << 10)
#define OUTPUT_MAX (ANSWERS_HIGH + HTTP_ANSWER_BYTES_MAX + HTTP_HEAD_TEXT_MAX)
#define INPUT_MAX ((size_t)16 << 10) /* read at once; the parser keeps incomplete requests */

/* The program uses the loop for other work too. When a turn has spent this much time on requests, the others wait. */
#define ANSWERING_NS_PER_TURN CLOCK_NS_PER_MS

struct http_stream {
    struct http_connection *connection;
    void (*gone)(void *arg, struct http_stream *stream);
    void (*more)(void *arg, struct http_stream *stream); /* only for http_exchange_parts() */
    void *arg;
    bool is_chunked;
};

struct http_wait {
    struct http_connection *connection;
    struct http_wait_callbacks callbacks;
};

struct http_connection {
    struct http_server *server;
    struct http_connection *next;
    struct http_connection **back; /* see list.h */
    struct http_connection *older;
    struct http_connection *newer;
    bool is_waiting; /* in the queue for the next turn */
    struct channel *channel;
    struct address_ip client; /* of its last request */
    const void *owner;        /* see http_exchange_set_owner() */
    struct http_parse *parse;
    struct http_stream stream;
    struct http_wait *wait; /* NULL: no answer is postponed */
    bool is_streaming;
    bool waits_long;           /* now, or it has before: see HTTP_LONG_WAITS_MAX */
    bool is_leaving;           /* disconnected to make room for another connection */
    uint64_t pending_since_ns; /* when output began to wait */
};

struct http_server {
    struct acceptor acceptor;
    struct channels channels;
    struct tls_context *tls; /* for new connections; NULL: plain text */
    struct http_server_callbacks callbacks;
    struct http_limits limits;
    size_t output_bytes_max; /* see http_server_limit_output() */
    const char *proxies;     /* see http_server_trust_proxies(); or NULL */
    struct http_connection *connections;
    struct http_counts counts;
    uint32_t long_waits;            /* connections with waits_long; none of them is leaving */
    uint32_t leaving;               /* connections with is_leaving */
    struct http_connection *oldest; /* of those with a request for the next turn */
    struct http_connection *newest;
    unsigned turn;     /* the loop's turn that spent_ns belongs to */
    uint64_t spent_ns; /* time spent on requests in that turn */
};

struct http_exchange {
    struct http_connection *connection;
    struct http_response_format manner;
    bool is_answered;
};

/* --- responses ----------------------------------------------------------------------------------*/

static void count_answer(struct http_server *server, int status)
{
    assert(status >= 200 && status <= 599);
    server->counts.answers[status / 100]++;
}

static void write_head(struct http_connection *connection, const struct http_head *head)
{
    struct buffer text;

    buffer_init(&text, HTTP_HEAD_TEXT_MAX);
    http_render_head(&text, head);
    if (text.has_failed)
        channel_abort(connection->channel);
    else
        channel_write(connection->channel, buffer_bytes(&text));
    buffer_fini(&text);
}

static void write_answer(struct http_connection *connection, const struct http_answer *answer,
                         const char *connection_option, bool with_body)
{
    struct http_head head = {.status = answer->status,
                             .content_type = answer->content_type,
                             .allow = answer->allow,
                             .authenticate = answer->authenticate,
                             .fields = answer->fields,
                             .connection = connection_option,
                             .framing = HTTP_BY_LENGTH,
                             .length = answer->body.len};

    count_answer(connection->server, answer->status);
    write_head(connection, &head);
    if (with_body && http_status_has_body(answer->status))
        channel_write(connection->channel, answer->body);
}

/* Sends an error with a body written by the program, and closes the connection. */
static void send_error(struct http_connection *connection, int status, bool with_body)
{
    struct http_server *server = connection->server;
    struct http_answer answer = {.status = status};
    char body[REFUSAL_BYTES_MAX];
    size_t len = server->callbacks.refuse(server->callbacks.arg, status, body, sizeof body,
                                          &answer.content_type);

    assert(len <= sizeof body);
    log_event(LOG_DEBUG, "http.refused", "ip=%s status=%d", channel_peer(connection->channel)->ip,
              status);
    answer.body = bytes_of(body, len);
    write_answer(connection, &answer, "close", with_body);
    channel_close(connection->channel);
}

static size_t output_bytes(const struct http_server *server)
{
    size_t sum = 0;

    for (struct http_connection *at = server->connections; at != NULL; at = at->next)
        sum += channel_output_memory(at->channel);
    return sum;
}

/* Returns the error status for a response that is too long to keep in memory, or 0. */
static int check_length(const struct http_server *server, size_t len)
{
    if (len > HTTP_ANSWER_BYTES_MAX)
        return 500;
    if (len > ANSWERS_HIGH && output_bytes(server) >= server->output_bytes_max)
        return 503;
    return 0;
}

void http_exchange_answer(struct http_exchange *exchange, const struct http_answer *answer)
{
    struct http_connection *connection = exchange->connection;
    struct http_response_format manner = exchange->manner;
    bool keeps_alive = manner.keeps_alive && !answer->is_last;
    const char *option = !keeps_alive ? "close" : manner.is_old ? "keep-alive" : NULL;
    int error_status = check_length(connection->server, answer->body.len);

    assert(!exchange->is_answered);
    exchange->is_answered = true;
    exchange->manner.keeps_alive = keeps_alive;
    if (error_status != 0)
        send_error(connection, error_status, !manner.is_head);
    else
        write_answer(connection, answer, option, !manner.is_head);
}

void http_server_limit_output(struct http_server *server, uint64_t bytes)
{
    if (server != NULL)
        server->output_bytes_max =
            bytes > 0 && bytes < HTTP_PENDING_BYTES_MAX ? bytes : HTTP_PENDING_BYTES_MAX;
}

void http_server_trust_proxies(struct http_server *server, const char *networks)
{
    if (server != NULL)
        server->proxies = networks;
}

const char *http_exchange_ip(const struct http_exchange *exchange)
{
    return exchange->connection->client.ip;
}

void http_exchange_set_owner(struct http_exchange *exchange, const void *owner)
{
    exchange->connection->owner = owner;
}

static struct http_stream *begin_stream(struct http_exchange *exchange, const char *content_type,
                                        struct http_stream stream)
{
    struct http_connection *connection = exchange->connection;
    bool is_chunked = !exchange->manner.is_old;
    struct http_head head = {.status = 200,
                             .content_type = content_type,
                             .connection = "close",
                             .framing = is_chunked ? HTTP_BY_CHUNKS : HTTP_BY_CLOSING};

    assert(!exchange->is_answered);
    exchange->is_answered = true;
    stream.connection = connection;
    stream.is_chunked = is_chunked;
    connection->is_streaming = true;
    connection->stream = stream;
    count_answer(connection->server, head.status);
    write_head(connection, &head);
    if (exchange->manner.is_head)
        channel_close(connection->channel);
    return &connection->stream;
}

struct http_stream *http_exchange_stream(struct http_exchange *exchange, const char *content_type,
                                         void (*gone)(void *arg, struct http_stream *stream),
                                         void *arg)
{
    struct http_server *server = exchange->connection->server;
    struct http_stream *stream;

    if (server->counts.streams >= server->limits.streams_max)
        return NULL;
    server->counts.streams++;
    stream = begin_stream(exchange, content_type, (struct http_stream){.gone = gone, .arg = arg});
    channel_set_output_max(stream->connection->channel, server->limits.stream_pending_max);
    return stream;
}

struct http_stream *http_exchange_parts(struct http_exchange *exchange, const char *content_type,
                                        void (*more)(void *arg, struct http_stream *stream),
                                        void (*gone)(void *arg, struct http_stream *stream),
                                        void *arg)
{
    return begin_stream(exchange, content_type,
                        (struct http_stream){.gone = gone, .more = more, .arg = arg});
}

void http_stream_send(struct http_stream *stream, struct bytes bytes)
{
    struct channel *channel = stream->connection->channel;
    char size[sizeof "0123456789abcdef\r\n"];
    int len;

    if (bytes.len == 0) /* an empty chunk would end the stream */
        return;
    if (stream->more != NULL && check_length(stream->connection->server, bytes.len) != 0) {
        channel_abort(channel);
        return;
    }
    if (!stream->is_chunked) {
        channel_write(channel, bytes);
        return;
    }
    len = snprintf(size, sizeof size, "%zx\r\n", bytes.len);
    channel_write(channel, bytes_of(size, (size_t)len));
    channel_write(channel, bytes);
    channel_write(channel, bytes_of("\r\n", 2));
}

void http_stream_end(struct http_stream *stream)
{
    struct channel *channel = stream->connection->channel;

    if (stream->is_chunked)
        channel_write(channel, bytes_of_str("0\r\n\r\n"));
    channel_close(channel);
}

void http_stream_abort(struct http_stream *stream)
{
    channel_abort(stream->connection->channel);
}

size_t http_stream_pending(const struct http_stream *stream)
{
    return channel_pending(stream->connection->channel);
}

/* --- the queue for the next turn ----------------------------------------------------------------*/

static void leave_queue(struct http_connection *connection)
{
    if (connection->is_waiting)
        QUEUE_REMOVE(connection->server, connection);
    connection->is_waiting = false;
}

/* Whether this connection's request can be answered in this turn. If not, the connection joins the queue. */
static bool may_answer_now(struct http_connection *connection)
{
    struct http_server *server = connection->server;
    unsigned turn = ev_iteration(server->channels.loop);

    if (server->turn != turn)
        server->spent_ns = 0;
    server->turn = turn;
    while (server->oldest != NULL && channel_is_closing(server->oldest->channel))
        leave_queue(server->oldest);
    if (server->spent_ns >= ANSWERING_NS_PER_TURN ||
        (server->oldest != NULL && server->oldest != connection)) {
        if (!connection->is_waiting)
            QUEUE_ADD(server, connection);
        connection->is_waiting = true;
        return false;
    }
    leave_queue(connection);
    return true;
}

/* --- requests -----------------------------------------------------------------------------------*/

/* Calls <serve>, which answers or postpones the request. */
static void call_serve(struct http_connection *connection, const struct http_request *request,
                       void (*serve)(void *arg, const struct http_request *request,
                                     struct http_exchange *exchange),
                       void *arg)
{
    struct http_server *server = connection->server;
    struct http_exchange exchange = {.connection = connection,
                                     .manner = http_parse_manner(connection->parse)};
    uint64_t begun_ns = clock_now_ns();

    if (channel_pending(connection->channel) == 0)
        connection->pending_since_ns = begun_ns;
    serve(arg, request, &exchange);
    server->spent_ns += clock_now_ns() - begun_ns;
    assert(exchange.is_answered != (connection->wait != NULL));
    /* While a password is checked, the request still counts as unfinished input. */
    if (connection->wait == NULL || connection->wait->callbacks.is_long)
        channel_finish_input(connection->channel);
    if (connection->wait == NULL)
        http_parse_release(connection->parse);
    if (connection->is_streaming || connection->wait != NULL)
        return;
    if (exchange.manner.keeps_alive)
        channel_set_deadline(connection->channel, server->limits.idle_seconds);
    else
        channel_close(connection->channel);
}

static void serve_request(struct http_connection *connection, const struct http_request *request)
{
    const struct http_server *server = connection->server;
    struct address_ip *client = &connection->client;

    *client = *channel_peer(connection->channel);
    if (server->proxies != NULL && ip_networks_contain(server->proxies, client->ip))
        http_request_client(request, server->proxies, client->ip, sizeof client->ip);
    channel_set_deadline(connection->channel, 0);
    call_serve(connection, request, server->callbacks.serve, server->callbacks.arg);
}

static void make_leave(struct http_connection *connection)
{
    connection->server->long_waits -= connection->waits_long;
    connection->waits_long = false;
    connection->is_leaving = true;
    connection->server->leaving++;
    channel_abort(connection->channel);
}

/* Moves the connection to those that wait long. If necessary, it replaces one that does not wait at the moment. */
static bool admit_long_wait(struct http_connection *connection)
{
    struct http_server *server = connection->server;

    if (connection->waits_long)
        return true;
    for (struct http_connection *at = server->connections;
         at != NULL && server->long_waits >= HTTP_LONG_WAITS_MAX; at = at->next) {
        if (at->waits_long && at->wait == NULL)
            make_leave(at);
    }
    if (connection->is_leaving || server->long_waits >= HTTP_LONG_WAITS_MAX)
        return false;
    connection->waits_long = true;
    server->long_waits++;
    return true;
}

struct http_wait *http_exchange_wait(struct http_exchange *exchange,
                                     const struct http_wait_callbacks *callbacks)
{
    struct http_connection *connection = exchange->connection;
    struct http_wait *wait =
        !callbacks->is_long || admit_long_wait(connection) ? malloc(sizeof *wait) : NULL;

    assert(!exchange->is_answered && connection->wait == NULL);
    if (wait == NULL)
        return NULL;
    *wait = (struct http_wait){.connection = connection, .callbacks = *callbacks};
    connection->wait = wait;
    if (!callbacks->is_long) /* a paused channel does not notice the end of its input */
        channel_pause(connection->channel);
    return wait;
}

void http_wait_end(struct http_wait *wait)
{
    struct http_connection *connection = wait->connection;
    struct http_request request;

    http_parse_repeat(connection->parse, &request);
    connection->wait = NULL;
    channel_resume(connection->channel);
    call_serve(connection, &request, wait->callbacks.answer, wait->callbacks.arg);
    free(wait);
}

/* Parses up to one request from the front of *in. Returns whether it was complete, so that another may follow. */
static bool read_request(struct http_connection *connection, struct bytes *in)
{
    struct http_parse *parse = connection->parse;
    bool was_amid = http_parse_has_begun(parse);
    struct http_request request;
    enum http_parse_result result = http_parse_next(parse, in, &request);

    if (!was_amid && http_parse_has_begun(parse))
        channel_set_deadline(connection->channel, connection->server->limits.request_seconds);
    if (result == HTTP_PARSE_EXPECTS)
        channel_write(connection->channel, bytes_of_str("HTTP/1.1 100 Continue\r\n\r\n"));
    else if (result == HTTP_PARSE_WHOLE)
        serve_request(connection, &request);
    else if (result == HTTP_PARSE_REFUSED)
        send_error(connection, http_parse_status(parse), !http_parse_manner(parse).is_head);
    return result == HTTP_PARSE_WHOLE;
}

/* Whether the connection's next request can be parsed now. */
static bool accepts_request(const struct http_connection *connection)
{
    return !connection->is_streaming && connection->wait == NULL &&
           !channel_is_closing(connection->channel) &&
           channel_pending(connection->channel) <= ANSWERS_HIGH;
}

/* Answers one request in each turn: a response can take time, and one read can hold many small requests. */
static size_t on_input(void *arg, struct channel *channel, struct bytes in)
{
    struct http_connection *connection = arg;
    struct bytes rest = in;

    if (accepts_request(connection) &&
        (!may_answer_now(connection) || read_request(connection, &rest)))
        channel_yield(channel);
    /* A stream is the last response: ignore further requests. */
    return connection->is_streaming ? in.len : in.len - rest.len;
}

static void on_expired(void *arg, struct channel *channel)
{
    struct http_connection *connection = arg;

    if (http_parse_has_begun(connection->parse))
        send_error(connection, 408, !http_parse_manner(connection->parse).is_head);
    else if (channel_pending(channel) > 0) /* the client is still reading the response */
        channel_set_deadline(channel, connection->server->limits.idle_seconds);
    else
        channel_close(channel);
}

/* --- connections --------------------------------------------------------------------------------*/

static void end_stream(struct http_connection *connection)
{
    if (!connection->is_streaming)
        return;
    connection->is_streaming = false;
    connection->server->counts.streams -= connection->stream.more == NULL;
    connection->stream.gone(connection->stream.arg, &connection->stream);
}

static void drop_wait(struct http_connection *connection)
{
    struct http_wait *wait = connection->wait;

    if (wait == NULL)
        return;
    connection->wait = NULL;
    wait->callbacks.gone(wait->callbacks.arg);
    free(wait);
}

static void free_connection(struct http_connection *connection)
{
    leave_queue(connection);
    LIST_REMOVE(connection);
    connection->server->counts.connections--;
    connection->server->leaving -= connection->is_leaving;
    connection->server->long_waits -= connection->waits_long;
    http_parse_free(connection->parse);
    free(connection);
}

static void on_closed(void *arg, struct channel *channel, enum channel_end end)
{
    struct http_connection *connection = arg;

    (void)channel;
    (void)end;
    end_stream(connection);
    drop_wait(connection);
    free_connection(connection);
}

static void on_drained(void *arg, struct channel *channel)
{
    struct http_stream *stream = &((struct http_connection *)arg)->stream;

    (void)channel;
    if (stream->more != NULL)
        stream->more(stream->arg, stream);
}

static const struct channel_handler channel_handler = {
    .input = on_input, .closed = on_closed, .expired = on_expired, .drained = on_drained};

static struct http_connection *new_connection(struct http_server *server)
{
    struct http_connection *connection = calloc(1, sizeof *connection);

    if (connection == NULL)
        return NULL;
    connection->parse = http_parse_new();
    if (connection->parse == NULL) {
        free(connection);
        return NULL;
    }
    connection->server = server;
    connection->pending_since_ns = clock_now_ns();
    LIST_ADD(&server->connections, connection);
    server->counts.connections++;
    return connection;
}

/* The connections that count for connections_max. */
static uint32_t connections_staying(const struct http_server *server)
{
    return server->counts.connections - server->leaving - server->long_waits;
}

static bool is_staying(const struct http_connection *connection)
{
    return !connection->is_leaving && !connection->waits_long;
}

/* Whether the client neither reads a response nor waits for one. */
static bool is_idle(const struct http_connection *connection)
{
    return !connection->is_streaming && connection->wait == NULL && !connection->is_waiting &&
           !channel_is_closing(connection->channel) && channel_pending(connection->channel) == 0;
}

/* Whether the client had enough time to read its response. */
static bool is_slow_reader(const struct http_connection *connection, uint64_t now_ns)
{
    return (!connection->is_streaming || connection->stream.more != NULL) &&
           channel_pending(connection->channel) > 0 &&
           (double)(now_ns - connection->pending_since_ns) >=
               connection->server->limits.answer_seconds * 1e9;
}

/* Disconnects the oldest connection that is idle, or reads its response slowly. Otherwise one client could occupy all
 * connections and lock out those that monitor the program. For the same reason, a request that waits for its turn, or
 * for its answer, is no protection if all others are busy, too. */
static void disconnect_oldest(struct http_server *server)
{
    uint64_t now_ns = clock_now_ns();
    struct http_connection *oldest = NULL;
    struct http_connection *oldest_with_wait = NULL;

    for (struct http_connection *at = server->connections; at != NULL; at = at->next) {
        if (is_staying(at) && (is_idle(at) || is_slow_reader(at, now_ns)))
            oldest = at;
        if (is_staying(at) && at->wait != NULL)
            oldest_with_wait = at;
    }
    for (struct http_connection *at = server->oldest; oldest == NULL && at != NULL; at = at->newer)
        oldest = is_staying(at) ? at : NULL;
    if (oldest == NULL)
        oldest = oldest_with_wait;
    if (oldest != NULL)
        make_leave(oldest);
}

static void on_accepted(void *arg, const struct listener_accepted *accepted)
{
    struct http_server *server = arg;
    uint32_t max = server->limits.connections_max;
    struct http_connection *connection = NULL;

    if (connections_staying(server) >= max)
        disconnect_oldest(server);
    if (connections_staying(server) < max + REFUSED_CONNECTIONS_MAX)
        connection = new_connection(server);
    if (connection == NULL) {
        close(accepted->fd);
        return;
    }
    connection->channel = channel_open(&server->channels, accepted->fd, &accepted->peer,
                                       &channel_handler, connection);
    if (connection->channel == NULL) {
        free_connection(connection);
        return;
    }
    channel_encrypt(connection->channel, server->tls);
    if (connections_staying(server) > max)
        send_error(connection, 503, true);
    else
        channel_set_deadline(connection->channel, server->limits.idle_seconds);
}

/* --- the server ---------------------------------------------------------------------------------*/

static const struct http_limits default_limits = {
    .request_seconds = HTTP_REQUEST_SECONDS,
    .idle_seconds = HTTP_IDLE_SECONDS,
    .write_seconds = HTTP_WRITE_SECONDS,
    .answer_seconds = HTTP_ANSWER_SECONDS,
    .connections_max = HTTP_CONNECTIONS_MAX,
    .streams_max = HTTP_STREAMS_MAX,
    .stream_pending_max = HTTP_STREAM_PENDING_MAX,
};

struct http_server *http_server_open(struct ev_loop *loop, const char *host, int port,
                                     const struct http_server_callbacks *callbacks,
                                     struct net_error *error)
{
    struct http_server *server = calloc(1, sizeof *server);
    struct channel_limits limits = {.input_max = INPUT_MAX,
                                    .output_max = OUTPUT_MAX,
                                    .output_high = ANSWERS_HIGH,
                                    .unfinished_max = HTTP_UNFINISHED_BYTES_MAX,
                                    .close_seconds = HTTP_CLOSE_SECONDS};

    if (server == NULL) {
        net_error_set(error, "out of memory");
        return NULL;
    }
    if (!acceptor_listen(&server->acceptor, loop, host, port, error)) {
        free(server);
        return NULL;
    }
    server->output_bytes_max = HTTP_PENDING_BYTES_MAX;
    server->callbacks = *callbacks;
    server->limits = callbacks->limits != NULL ? *callbacks->limits : default_limits;
    limits.write_seconds = server->limits.write_seconds;
    channels_init(&server->channels, loop, &limits);
    acceptor_serve(&server->acceptor, on_accepted, server);
    return server;
}

void http_server_renew_owners(struct http_server *server,
                              const void *(*renew)(const void *arg, const void *owner),
                              const void *arg)
{
    if (server == nullptr)
        return;
    for (struct http_connection *at = server->connections; at != nullptr; at = at->next) {
        bool is_busy = at->is_streaming || at->wait != nullptr || channel_pending(at->channel) > 0;

        if (at->owner == nullptr)
            continue;
        at->owner = renew(arg, at->owner);
        if (at->owner == nullptr && is_busy)
            channel_abort(at->channel);
    }
}

void http_server_close(struct http_server *server)
{
    if (server == NULL)
        return;
    acceptor_close(&server->acceptor);
    for (struct http_connection *at = server->connections; at != NULL; at = at->next) {
        end_stream(at);
        drop_wait(at);
        channel_flush(at->channel);
    }
    channels_fini(&server->channels);
    for (struct http_connection *at = server->connections, *next; at != NULL; at = next) {
        next = at->next;
        free_connection(at);
    }
    tls_context_unref(server->tls);
    free(server);
}

void http_server_encrypt(struct http_server *server, struct tls_context *context)
{
    tls_context_replace(&server->tls, context);
}

unsigned http_server_port(const struct http_server *server)
{
    return listener_port(server->acceptor.listener);
}

struct http_counts http_server_counts(const struct http_server *server)
{
    return server->counts;
}
