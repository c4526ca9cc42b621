#include "lookupd/visit/visits.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/json/put.h"
#include "lib/net/dialler.h"
#include "lookupd/registry/gate/choice.h"
#include "lookupd/registry/gate/client_url.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/visit/visit_request.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define ADDRESSES_MAX 4                  /* of a node */
#define BEHIND_BYTES ((size_t)256 << 10) /* a listener with more unsent data sees no messages */
#define ALIVE_SECONDS 15

/* One request. It ends when neither the HTTP client nor the connection to the node is left. */
struct visitor {
    struct visitor *next;
    struct visitor **back; /* see list.h */
    struct visits *visits;
    struct visit visit;
    char node[MEMBER_CLUSTER_MAX + 1]; /* its name */
    char node_id[MEMBER_CLUSTER_MAX + 1];
    struct address addresses[ADDRESSES_MAX];
    uint32_t address_count;
    uint32_t tried;
    struct dialler dialler;
    struct channel *channel;
    struct http_wait *wait;     /* until the answer */
    struct http_stream *stream; /* a listener's, after it */
    uint32_t seconds;           /* since it began to listen */
    bool has_ended;             /* its stream is closing, after the event "ended" */
};

static void try_next_address(struct visitor *visitor);

/* --- the end ---------------------------------------------------------------------------------- */

static void free_visitor(struct visitor *visitor)
{
    struct visits *visits = visitor->visits;

    assert(visitor->channel == NULL && visitor->wait == NULL && visitor->stream == NULL);
    visits->count--;
    visits->listener_count -= visitor->visit.is_listener;
    LIST_REMOVE(visitor);
    visit_fini(&visitor->visit);
    free(visitor);
}

/* Ends the connection to the node, or the attempt to open one. */
static void leave_node(struct visitor *visitor)
{
    dialler_cancel(&visitor->dialler);
    if (visitor->channel != NULL)
        channel_close(visitor->channel);
}

/* The HTTP client has left, or has its answer. */
static void leave_client(struct visitor *visitor)
{
    visitor->wait = NULL;
    visitor->stream = NULL;
    leave_node(visitor);
    if (visitor->channel == NULL)
        free_visitor(visitor);
}

static void on_wait_gone(void *arg)
{
    leave_client(arg);
}

static void on_stream_gone(void *arg, struct http_stream *stream)
{
    (void)stream;
    leave_client(arg);
}

/* --- answers ---------------------------------------------------------------------------------- */

static void send_json(struct http_exchange *exchange, int status, const struct buffer *body)
{
    http_exchange_answer(exchange, &(struct http_answer){.status = status,
                                                         .content_type = "application/json",
                                                         .body = buffer_bytes(body)});
}

static void refuse(struct http_exchange *exchange, int status, const char *code, const char *text)
{
    struct buffer body;

    buffer_init(&body, 4096);
    json_put_open(&body, NULL, '{');
    json_put_str(&body, "message", code);
    json_put_str_if(&body, "text", text);
    json_put_close(&body, '}');
    send_json(exchange, status, &body);
    buffer_fini(&body);
}

static void report_done(const struct visitor *visitor, struct http_exchange *exchange)
{
    const struct buffer *reply = &visitor->visit.reply;
    struct buffer body;

    buffer_init(&body, 4096 + reply->len);
    json_put_open(&body, NULL, '{');
    json_put_str(&body, "node", visitor->node);
    json_put_raw(&body, "reply", buffer_bytes(reply));
    json_put_close(&body, '}');
    if (body.has_failed || reply->has_failed)
        refuse(exchange, 503, "OUT_OF_MEMORY", "");
    else
        send_json(exchange, 200, &body);
    buffer_fini(&body);
}

static void report_failure(const struct visit *visit, struct http_exchange *exchange)
{
    int status = 502;

    if (strcmp(visit->code, "REFUSED_BY_NODE") == 0)
        status = 403;
    else if (strcmp(visit->code, "NO_RESPONDERS") == 0)
        status = 503;
    else if (strcmp(visit->code, "NO_REPLY") == 0)
        status = 504;
    refuse(exchange, status, visit->code, visit->text);
}

/* Passes new events on to the listener. */
static void send_events(struct visitor *visitor)
{
    struct buffer *events = &visitor->visit.events;

    if (visitor->stream == NULL)
        return;
    if (events->len > 0 && !events->has_failed)
        http_stream_send(visitor->stream, buffer_bytes(events));
    buffer_fini(events);
    visitor->visit.is_behind = http_stream_pending(visitor->stream) > BEHIND_BYTES;
}

static void start_stream(struct visitor *visitor, struct http_exchange *exchange)
{
    struct buffer text;

    visitor->stream = http_exchange_stream(exchange, "text/event-stream", on_stream_gone, visitor);
    if (visitor->stream == NULL) {
        refuse(exchange, 503, "TOO_MANY_READERS", "");
        return;
    }
    buffer_init(&text, 4096);
    buffer_put_str(&text, "event: listening\ndata: ");
    json_put_open(&text, NULL, '{');
    json_put_str(&text, "node", visitor->node);
    json_put_str(&text, "node_id", visitor->node_id);
    json_put_number(&text, "cid", visitor->visit.cid);
    buffer_put_str(&text, "}\n\n");
    http_stream_send(visitor->stream, buffer_bytes(&text));
    buffer_fini(&text);
    if (visitor->channel != NULL)
        channel_set_deadline(visitor->channel, 0);
    send_events(visitor);
}

/* Called by http_wait_end(). */
static void answer_visitor(void *arg, const struct http_request *request,
                           struct http_exchange *exchange)
{
    struct visitor *visitor = arg;

    (void)request;
    visitor->wait = NULL;
    if (visitor->visit.phase == VISIT_LISTENS)
        start_stream(visitor, exchange);
    else if (visitor->visit.phase == VISIT_DONE)
        report_done(visitor, exchange);
    else
        report_failure(&visitor->visit, exchange);
    if (visitor->stream == NULL)
        leave_client(visitor);
}

static bool is_decided(const struct visitor *visitor)
{
    return visitor->visit.phase >= VISIT_LISTENS;
}

static void answer_decided(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct visits *visits = timer->data;
    struct visitor *next;

    (void)loop;
    (void)events;
    for (struct visitor *v = visits->visitors; v != NULL; v = next) {
        next = v->next;
        if (v->wait != NULL && is_decided(v))
            http_wait_end(v->wait);
    }
}

static void end_listening(struct visitor *visitor, const char *reason)
{
    if (visitor->has_ended || visitor->stream == NULL)
        return;
    visitor->has_ended = true;
    buffer_put_str(&visitor->visit.events, "event: ended\ndata: ");
    json_put_open(&visitor->visit.events, NULL, '{');
    json_put_str(&visitor->visit.events, "reason", reason);
    buffer_put_str(&visitor->visit.events, "}\n\n");
    send_events(visitor);
    http_stream_end(visitor->stream);
    leave_node(visitor);
}

/* Call this whenever the visit may have changed. */
static void follow_visit(struct visitor *visitor)
{
    struct visits *visits = visitor->visits;

    if (visitor->channel != NULL && visitor->visit.out.len > 0) {
        channel_write(visitor->channel, buffer_bytes(&visitor->visit.out));
        buffer_take(&visitor->visit.out, visitor->visit.out.len);
    }
    send_events(visitor);
    if (visitor->visit.phase == VISIT_FAILED)
        end_listening(visitor, visitor->visit.text);
    if (visitor->wait != NULL && is_decided(visitor) && !ev_is_active(&visits->answer))
        ev_timer_start(visits->loop, &visits->answer);
}

/* --- the connection to the node --------------------------------------------------------------- */

static void start_tls(struct visitor *visitor)
{
    const char *host = visitor->addresses[visitor->tried - 1].host;
    struct visits *visits = visitor->visits;
    const struct tls_settings settings = {.ca_file = (char *)(uintptr_t)visits->ca_file,
                                          .timeout_ns = (int64_t)(VISITS_GREET_SECONDS * 1e9)};
    struct net_error error = {.text = "out of memory"};

    /* The daemon shows no certificate of its own: the node could take it for a user. */
    if (visits->tls == NULL)
        visits->tls = tls_context_new(TLS_CLIENT, &settings, &error);
    if (visits->tls == NULL || !channel_encrypt_client(visitor->channel, visits->tls, host))
        visit_fail(&visitor->visit, "NODE_UNREACHABLE", bytes_of_str(error.text));
    else
        visit_greet(&visitor->visit);
}

static size_t on_input(void *arg, struct channel *channel, struct bytes in)
{
    struct visitor *visitor = arg;
    bool was_waiting = visitor->visit.phase == VISIT_WAITS;
    size_t used = visit_input(&visitor->visit, in);

    if (visitor->visit.phase == VISIT_WAITS && !was_waiting)
        channel_set_deadline(channel, visitor->visit.timeout_ms / 1e3);
    if (visitor->visit.phase == VISIT_ENCRYPTS)
        start_tls(visitor);
    follow_visit(visitor);
    return used;
}

static void on_closed(void *arg, struct channel *channel, enum channel_end end)
{
    struct visitor *visitor = arg;

    (void)channel;
    visitor->channel = NULL;
    if (visitor->wait == NULL && visitor->stream == NULL) {
        free_visitor(visitor);
        return;
    }
    if (end == CHANNEL_EXPIRED && visitor->visit.phase == VISIT_WAITS)
        visit_fail(&visitor->visit, "NO_REPLY", bytes_of_str("no reply arrived in time"));
    visit_fail(&visitor->visit, "NODE_UNREACHABLE",
               bytes_of_str(end == CHANNEL_TLS_FAILED
                                ? "the node's certificate is not valid for this daemon: see its log"
                            : end == CHANNEL_EXPIRED ? "the node did not answer in time"
                                                     : "the node closed the connection"));
    follow_visit(visitor);
}

static const struct channel_handler handler = {.input = on_input, .closed = on_closed};

static void on_dialled(void *arg, const struct dialler_result *result)
{
    struct visitor *visitor = arg;

    if (result->fd < 0) {
        try_next_address(visitor);
        return;
    }
    visitor->channel =
        channel_open(&visitor->visits->channels, result->fd, &result->peer, &handler, visitor);
    if (visitor->channel == NULL)
        try_next_address(visitor);
    else
        channel_set_deadline(visitor->channel, VISITS_GREET_SECONDS);
}

static void try_next_address(struct visitor *visitor)
{
    if (visitor->tried < visitor->address_count) {
        const struct address *address = &visitor->addresses[visitor->tried++];

        dialler_start(&visitor->dialler, &(struct dialler_request){
                                             .loop = visitor->visits->loop,
                                             .resolver = visitor->visits->resolver,
                                             .host = address->host,
                                             .port = (uint16_t)address->port,
                                             .timeout_ns = VISITS_DIAL_SECONDS * CLOCK_NS_A_SECOND,
                                             .done = on_dialled,
                                             .arg = visitor});
        return;
    }
    visit_fail(&visitor->visit, "NODE_UNREACHABLE",
               bytes_of_str("the daemon cannot connect to the node's port for clients"));
    follow_visit(visitor);
}

/* --- choosing a node -------------------------------------------------------------------------- */

static void add_address(struct visitor *visitor, const char *url)
{
    struct net_error error;

    if (visitor->address_count < ADDRESSES_MAX &&
        address_parse(bytes_of_str(url), 0, &visitor->addresses[visitor->address_count], &error))
        visitor->address_count++;
}

/* Whether the node connected to this daemon from the address in <url>, "10.0.0.7:4222". Then it can surely be reached
 * there. */
static bool is_remote(const struct member *m, const char *url)
{
    const char *end = strrchr(m->remote, ':');
    size_t len = end == NULL ? 0 : (size_t)(end - m->remote);

    return len > 0 && strncmp(url, m->remote, len) == 0 && url[len] == ':';
}

/* False if there is no node with an address. */
static bool choose_node(struct visitor *visitor)
{
    const struct choice_request wish = {.count = 1};
    const char *urls[CLIENT_URLS_LOOKED_AT];
    struct member *best[CHOICE_MAX];
    size_t count;

    if (choice_make(visitor->visits->registry, &wish, false, best) == 0)
        return false;
    snprintf(visitor->node, sizeof visitor->node, "%s", member_name(best[0]));
    snprintf(visitor->node_id, sizeof visitor->node_id, "%s", best[0]->info.server_id);
    visitor->visit.needs_tls = visitor->visits->needs_tls || best[0]->condition.requires_tls;
    count = client_url_gather(&best[0]->info.connect_urls, urls, 0, CLIENT_URLS_LOOKED_AT);
    for (size_t i = 0; i < count; i++) {
        if (is_remote(best[0], urls[i]))
            add_address(visitor, urls[i]);
    }
    for (size_t i = 0; i < count; i++) {
        if (!is_remote(best[0], urls[i]))
            add_address(visitor, urls[i]);
    }
    return visitor->address_count > 0;
}

/* --- requests --------------------------------------------------------------------------------- */

static void start_visitor(struct visits *visits, const struct visitor *prepared,
                          struct http_exchange *exchange)
{
    struct visitor *visitor = malloc(sizeof *visitor);
    const struct http_wait_callbacks callbacks = {
        .answer = answer_visitor, .gone = on_wait_gone, .arg = visitor};
    struct http_wait *wait = visitor == NULL ? NULL : http_exchange_wait(exchange, &callbacks);

    if (wait == NULL) {
        struct visit unused = prepared->visit;

        free(visitor);
        visit_fini(&unused);
        refuse(exchange, 503, "OUT_OF_MEMORY", "");
        return;
    }
    *visitor = *prepared;
    visitor->wait = wait;
    LIST_ADD(&visits->visitors, visitor);
    visits->count++;
    visits->listener_count += visitor->visit.is_listener;
    if (visitor->visit.is_listener && !ev_is_active(&visits->second))
        ev_timer_again(visits->loop, &visits->second);
    try_next_address(visitor);
}

void visits_serve(struct visits *visits, enum api_visit kind, const struct http_request *request,
                  struct http_exchange *exchange)
{
    bool is_listener = kind == API_LISTEN;
    struct visitor prepared = {.visits = visits};
    const char *error;

    if (visits->count >= VISITS_MAX ||
        (is_listener && visits->listener_count >= VISITS_LISTENERS_MAX)) {
        refuse(exchange, 503, is_listener ? "TOO_MANY_LISTENERS" : "TOO_MANY_REQUESTS", "");
        return;
    }
    error = visit_request_read(request->body, kind, &prepared.visit);
    if (error != NULL) {
        refuse(exchange, 400, error, "");
    } else if (!choose_node(&prepared)) {
        visit_fini(&prepared.visit);
        refuse(exchange, 503, "NO_NODES", "");
    } else {
        start_visitor(visits, &prepared, exchange);
    }
}

/* --- time ------------------------------------------------------------------------------------- */

static void serve_listener(struct visitor *visitor)
{
    if (visitor->stream == NULL || visitor->has_ended)
        return;
    visitor->seconds++;
    visit_next_second(&visitor->visit);
    if (visitor->seconds % ALIVE_SECONDS == 0)
        buffer_put_str(&visitor->visit.events, ": alive\n\n");
    if (visitor->seconds >= VISITS_LISTEN_SECONDS)
        end_listening(visitor, "an hour is over");
    follow_visit(visitor);
}

static void on_second(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct visits *visits = timer->data;

    (void)events;
    for (struct visitor *v = visits->visitors; v != NULL; v = v->next)
        serve_listener(v);
    if (visits->listener_count == 0)
        ev_timer_stop(loop, timer);
}

/* --- starting and stopping -------------------------------------------------------------------- */

bool visits_open(struct visits *visits, struct ev_loop *loop, struct registry *registry)
{
    static const struct channel_limits limits = {.input_max = VISIT_INPUT_MAX,
                                                 .output_max = (size_t)2 << 20,
                                                 .write_seconds = VISITS_GREET_SECONDS,
                                                 .close_seconds = VISITS_GREET_SECONDS};

    *visits = (struct visits){.loop = loop, .resolver = resolver_new(loop)};
    if (visits->resolver == NULL)
        return false;
    visits->registry = registry;
    channels_init(&visits->channels, loop, &limits);
    ev_timer_init(&visits->second, on_second, 0., 1.);
    ev_timer_init(&visits->answer, answer_decided, 0., 0.);
    visits->second.data = visits;
    visits->answer.data = visits;
    return true;
}

void visits_set_tls(struct visits *visits, const char *ca_file, bool needs_tls)
{
    visits->needs_tls = needs_tls;
    visits->ca_file = ca_file;
    tls_context_replace(&visits->tls, NULL);
}

void visits_close(struct visits *visits)
{
    struct visitor *next;

    if (visits->registry == NULL)
        return;
    ev_timer_stop(visits->loop, &visits->second);
    ev_timer_stop(visits->loop, &visits->answer);
    /* Their HTTP clients have gone, so only connections to nodes are left. */
    channels_fini(&visits->channels);
    for (struct visitor *v = visits->visitors; v != NULL; v = next) {
        next = v->next;
        v->channel = NULL;
        free_visitor(v);
    }
    resolver_free(visits->resolver);
    tls_context_replace(&visits->tls, NULL);
    visits->registry = NULL;
}
