#include "lib/net/http/get.h"

#include "lib/base/url.h"
#include "lib/net/channel/channel.h"
#include "lib/net/dialler.h"
#include "lib/net/http/library.h"

#include <stdlib.h>

#define FRAMING_BYTES_MAX ((size_t)80 << 10)

struct http_get {
    struct http_get_request request;
    struct bytes authority;
    struct bytes target; /* the path without its first '/', and the query */
    struct address address;
    struct dialler dialler;
    struct channels channels;
    http_library_parser parser;
    /* Received since the last part of the body: the head, chunk sizes, trailers. */
    size_t framing_bytes;
    struct buffer body;
    ev_timer end; /* the deadline; fires at once when there is a result */
    bool has_result;
    unsigned status;        /* of a complete response */
    struct net_error error; /* empty after success */
};

void http_get_cancel(struct http_get *get)
{
    if (get == NULL)
        return;
    ev_timer_stop(get->request.loop, &get->end);
    dialler_cancel(&get->dialler);
    channels_fini(&get->channels);
    buffer_fini(&get->body);
    free(get);
}

static void on_end(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct http_get *get = timer->data;
    const char *error = get->has_result ? get->error.text : "no complete response in time";

    (void)loop;
    (void)events;
    get->request.done(get->request.arg, get->status, buffer_bytes(&get->body),
                      error[0] != '\0' ? error : NULL);
    http_get_cancel(get);
}

/* The first result counts. Returns 1, which stops the parser. */
static int set_result(struct http_get *get, const char *error)
{
    if (!get->has_result)
        net_error_set(&get->error, "%s", error);
    get->has_result = true;
    ev_feed_event(get->request.loop, &get->end, EV_TIMER);
    return 1;
}

static int on_body(http_library_parser *parser, const char *at, size_t len)
{
    struct http_get *get = parser->data;

    get->framing_bytes = 0;
    buffer_put(&get->body, bytes_of(at, len));
    return get->body.has_failed ? set_result(get, "the response is too large") : 0;
}

static int on_complete(http_library_parser *parser)
{
    struct http_get *get = parser->data;
    struct net_error error;

    if (parser->status_code / 100 == 1)
        return 0; /* an interim answer */
    if (!get->has_result)
        get->status = parser->status_code;
    net_error_set(&error, "status %u", (unsigned)parser->status_code);
    return set_result(get, parser->status_code == 200 ? "" : error.text);
}

static const http_library_callbacks parser_settings = {.on_body = on_body,
                                                       .on_message_complete = on_complete};

static size_t on_input(void *arg, struct channel *channel, struct bytes in)
{
    struct http_get *get = arg;

    (void)channel;
    if (in.len == 0 || get->has_result)
        return in.len;
    get->framing_bytes += in.len;
    if (http_library_run(&get->parser, &parser_settings, in) != in.len ||
        http_library_error(&get->parser) != HPE_OK || get->framing_bytes > FRAMING_BYTES_MAX)
        set_result(get, "the response is not HTTP");
    return in.len;
}

static void on_closed(void *arg, struct channel *channel, enum channel_end end)
{
    struct http_get *get = arg;

    (void)channel;
    if (end == CHANNEL_PEER_CLOSED) /* this ends a body without a length */
        (void)http_library_finish(&get->parser, &parser_settings);
    set_result(get, end == CHANNEL_TLS_FAILED ? "TLS failed: see channel.handshake_failed"
                                              : "the connection ended before the response");
}

static void on_dialled(void *arg, const struct dialler_result *result)
{
    static const struct channel_handler handler = {.input = on_input, .closed = on_closed};
    struct http_get *get = arg;
    struct channel *channel;

    if (result->fd < 0) {
        set_result(get, result->error.text);
        return;
    }
    channel = channel_open(&get->channels, result->fd, &result->peer, &handler, get);
    if (channel == NULL ||
        (get->request.tls != NULL &&
         !channel_encrypt_client(channel, get->request.tls, get->address.host))) {
        set_result(get, "out of memory");
        return;
    }
    channel_write(channel, bytes_of_str("GET /"));
    channel_write(channel, get->target);
    channel_write(channel, bytes_of_str(" HTTP/1.1\r\nHost: "));
    channel_write(channel, get->authority);
    if (get->request.token.len > 0) {
        channel_write(channel, bytes_of_str("\r\nAuthorization: Bearer "));
        channel_write(channel, get->request.token);
    }
    channel_write(
        channel,
        bytes_of_str("\r\nUser-Agent: natter\r\nAccept: */*\r\nConnection: close\r\n\r\n"));
}

struct http_get *http_get_start(const struct http_get_request *request)
{
    struct channel_limits limits = {
        .input_max = 65536, .output_max = 65536, .write_seconds = request->seconds};
    struct http_get *get = calloc(1, sizeof *get);
    struct net_error error;
    struct url url;

    if (get == NULL)
        return NULL;
    get->request = *request;
    url_parse(bytes_of_str(request->url), URL_WITH_PATH, &url);
    get->authority = url.address;
    get->target = url.path;
    bytes_skip(&get->target, "/");
    channels_init(&get->channels, request->loop, &limits);
    buffer_init(&get->body, request->body_bytes_max);
    http_library_init(&get->parser, HTTP_RESPONSE, &parser_settings);
    ev_timer_init(&get->end, on_end, request->seconds, 0);
    get->parser.data = get;
    get->end.data = get;
    ev_timer_start(request->loop, &get->end);
    if (!address_parse(get->authority, request->tls != NULL ? 443 : 80, &get->address, &error)) {
        set_result(get, error.text);
        return get;
    }
    /* A silent address leaves time for others. */
    dialler_start(&get->dialler,
                  &(struct dialler_request){.loop = request->loop,
                                            .resolver = request->resolver,
                                            .host = get->address.host,
                                            .port = (uint16_t)get->address.port,
                                            .timeout_ns = (uint64_t)(request->seconds * 1e9 / 3),
                                            .done = on_dialled,
                                            .arg = get});
    return get;
}

/* --- waiting for the answer ------------------------------------------------------------------- */

struct waiter {
    struct ev_loop *loop;
    struct net_error *error;
};

static void end_waiting(void *arg, unsigned, struct bytes body, const char *error)
{
    struct waiter *waiter = arg;
    struct bytes line = bytes_take_until(&body, '\n');

    if (error == NULL || line.len == 0)
        net_error_set(waiter->error, "%s", error == NULL ? "" : error);
    else
        net_error_set(waiter->error, "%s: %.*s", error, BYTES_ARG(line));
    ev_break(waiter->loop, EVBREAK_ALL);
}

bool http_get_check(struct http_get_request request, struct net_error *error)
{
    struct waiter waiter = {.loop = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV), .error = error};

    net_error_set(error, "out of memory");
    if (waiter.loop == NULL)
        return false;
    request.loop = waiter.loop;
    request.resolver = resolver_new(request.loop);
    request.done = end_waiting;
    request.arg = &waiter;
    if (request.resolver != NULL && http_get_start(&request) != NULL)
        ev_run(request.loop, 0);
    resolver_free(request.resolver);
    ev_loop_destroy(request.loop);
    return error->text[0] == '\0';
}
