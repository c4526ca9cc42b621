#include "node/monitor/endpoints.h"

#include "lib/nats/version.h"
#include "node/broker/shard/broker.h"
#include "node/monitor/pages.h"

#include <assert.h>
#include <stdlib.h>

#define CALLBACK_SIZE 128
#define CALLBACK_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_$."

static page_fn healthz_write, livez_write, readyz_write, startupz_write, index_write;

static const struct endpoint {
    const char *path;
    const char *title; /* on the index page; NULL: not listed there */
    page_fn *write;
    bool is_plain; /* ignores "callback", because it is not one of nats-server's JSON pages */
} endpoints[] = {
    {"/", NULL, index_write, true},
    {"/varz", "The node", varz_write, false},
    {"/connz", "Connections", connz_write, false},
    {"/routez", "Routes to other nodes", routez_write, false},
    {"/subsz", "Subscriptions", subsz_write, false},
    {"/subscriptionsz", NULL, subsz_write, false},
    {"/accountz", "Accounts", accountz_write, false},
    {"/accstatz", "Traffic of accounts", accstatz_write, false},
    {"/trafficz", "Busiest subjects and clients", trafficz_write, false},
    {"/queuez", "Work queues", queuez_write, false},
    {"/leafz", NULL, leafz_write, false},
    {"/gatewayz", NULL, gatewayz_write, false},
    {"/jsz", NULL, jsz_write, false},
    {"/healthz", "Health", healthz_write, true},
    {"/livez", NULL, livez_write, true},
    {"/readyz", NULL, readyz_write, true},
    {"/startupz", NULL, startupz_write, true},
    {"/metrics", "Metrics for Prometheus", metrics_write, true},
};

#define ENDPOINT_COUNT (sizeof endpoints / sizeof endpoints[0])

static_assert(ENDPOINT_COUNT <= MONITOR_PAGES_MAX, "each endpoint needs a request counter");

/* The configured http_base_path, without slashes at its end. */
static struct bytes base_path_of(const struct monitor_facts *facts)
{
    const char *path = facts->options->http_base_path;
    struct bytes base = bytes_of_str(path == NULL ? "" : path);

    while (base.len > 0 && base.data[base.len - 1] == '/')
        base.len--;
    return base;
}

/* --- pages that natter defines itself ---------------------------------------------------------- */

/* <problem>: NULL if there is none. */
static void write_health(struct request *request, const char *problem)
{
    struct monitor_reply *reply = &request->reply;

    if (problem == NULL) {
        buffer_put_str(&reply->body, "{\"status\":\"ok\"}");
        return;
    }
    reply->status = 503;
    buffer_printf(&reply->body, "{\"status\":\"error\",\"error\":\"%s\"}", problem);
}

static void healthz_write(struct request *request)
{
    write_health(request, request->facts.is_stopping ? "the node is shutting down" : NULL);
}

static bool visit_shard(struct request *request, const struct shard *shard)
{
    (void)request;
    (void)shard;
    return true;
}

static void write_healthy(struct request *request)
{
    write_health(request, NULL);
}

/* Waits for all shards: if one hangs, so does this request, and the probe fails. */
static void livez_write(struct request *request)
{
    request->is_check = true;
    request_visit(request, ALL_SHARDS, visit_shard, write_healthy);
}

static void readyz_write(struct request *request)
{
    write_health(request, request->facts.unready);
}

static void startupz_write(struct request *request)
{
    write_health(request, request->facts.has_started ? NULL : "the node is starting");
}

static void index_write(struct request *request)
{
    struct buffer *out = &request->reply.body;
    struct bytes base = base_path_of(&request->facts);

    request->reply.content_type = "text/html; charset=utf-8";
    buffer_put_str(out, "<!doctype html>\n<title>natter-node " NATTER_VERSION
                        "</title>\n<h1>natter-node " NATTER_VERSION "</h1>\n<ul>\n");
    for (size_t i = 0; i < ENDPOINT_COUNT; i++) {
        if (endpoints[i].title != NULL)
            buffer_printf(out, "<li><a href=\"%.*s%s\">%s</a> %s\n", BYTES_ARG(base),
                          endpoints[i].path, endpoints[i].path, endpoints[i].title);
    }
    buffer_put_str(out, "</ul>\n");
}

static void write_not_found(struct request *request)
{
    request->reply.status = 404;
    request->reply.content_type = "text/plain; charset=utf-8";
    buffer_put_str(&request->reply.body, "404 page not found\n");
}

/* --- requests ---------------------------------------------------------------------------------- */

/* Reads the "callback" parameter (JSONP): the name of a function that the response must call. "" if there is none. */
static bool read_callback(struct request *request, char out[CALLBACK_SIZE])
{
    if (!request_text(request, "callback", out, CALLBACK_SIZE))
        return false;
    if (out[strspn(out, CALLBACK_CHARACTERS)] == '\0')
        return true;
    request_refuse(request, "invalid callback: %s", out);
    return false;
}

static void write_json(struct request *request, page_fn *write)
{
    struct monitor_reply *reply = &request->reply;
    char callback[CALLBACK_SIZE];

    if (!read_callback(request, callback))
        return;
    if (callback[0] == '\0') {
        write(request);
        return;
    }
    reply->content_type = "application/javascript";
    buffer_printf(&reply->body, "%s(", callback);
    request->is_script = true;
    write(request);
}

/* Some tools add a slash to a URL that already ends with one, and request "//varz". */
static struct bytes skip_slashes(struct bytes path)
{
    while (path.len > 1 && path.data[0] == '/' && path.data[1] == '/')
        path = bytes_after(path, 1);
    return path;
}

static const struct endpoint *find_endpoint(struct bytes base, struct bytes path)
{
    path = skip_slashes(path);
    if (path.len < base.len || memcmp(path.data, base.data, base.len) != 0)
        return NULL;
    path = path.len == base.len ? bytes_of_str("/") : skip_slashes(bytes_after(path, base.len));
    for (size_t i = 0; i < ENDPOINT_COUNT; i++) {
        if (bytes_equal_str(path, endpoints[i].path))
            return &endpoints[i];
    }
    return NULL;
}

/* Pages with two names share one counter. */
static size_t request_counter_index(const struct endpoint *endpoint)
{
    size_t i = 0;

    while (endpoints[i].write != endpoint->write)
        i++;
    return i;
}

void put_requests(struct request *request)
{
    struct page *page = &request->page;

    page_open(page, "http_req_stats", '{');
    for (size_t i = 0; i < ENDPOINT_COUNT; i++) {
        if (request->callbacks->requests[i] > 0)
            page_number(page, endpoints[i].path, request->callbacks->requests[i]);
    }
    page_close(page, '}');
}

static struct request *new_request(const struct monitor_callbacks *callbacks,
                                   const struct http_request *http)
{
    struct request *request = calloc(1, sizeof *request);

    if (request == NULL)
        return NULL;
    request->callbacks = callbacks;
    request->http = http;
    callbacks->collect_facts(callbacks->arg, &request->facts);
    request->reply = (struct monitor_reply){.status = 200, .content_type = "application/json"};
    buffer_init(&request->reply.body, MONITOR_ANSWER_MAX);
    request->page = (struct page){
        .out = &request->reply.body,
        .now_ns = request->facts.now_ns,
        .wall_offset_ns = request->facts.usage.wall_ns - request->facts.now_ns,
    };
    return request;
}

struct request *monitor_begin_compact(const struct monitor_callbacks *callbacks,
                                      const struct http_request *http, page_fn *write)
{
    struct request *request = new_request(callbacks, http);

    if (request == NULL)
        return NULL;
    request->page.is_compact = true;
    write(request);
    if (request_is_complete(request))
        request_complete(request);
    return request;
}

struct request *monitor_begin(const struct monitor_callbacks *callbacks,
                              const struct http_request *http)
{
    struct request *request = new_request(callbacks, http);
    const struct endpoint *endpoint;

    if (request == NULL)
        return NULL;
    endpoint = find_endpoint(base_path_of(&request->facts), http->path);
    if (endpoint != NULL)
        callbacks->requests[request_counter_index(endpoint)]++;
    if (endpoint == NULL)
        write_not_found(request);
    else if (endpoint->is_plain)
        endpoint->write(request);
    else
        write_json(request, endpoint->write);
    if (request_is_complete(request))
        request_complete(request);
    return request;
}
