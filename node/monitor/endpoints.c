#include "node/monitor/endpoints.h"

#include "lib/base/text.h"
#include "lib/nats/server_info.h"
#include "lib/nats/version.h"
#include "lib/net/http/origin.h"
#include "node/auth/auth.h"
#include "node/broker/shard/broker.h"
#include "node/monitor/handlers.h"

#include <assert.h>
#include <stdlib.h>

static endpoint_fn healthz_write, livez_write, readyz_write, startupz_write, index_write;

/* The kind of an endpoint's content. */
enum endpoint_content : uint8_t {
    SHOWS_HEALTH, /* probes and metrics */
    SHOWS_NODE,
    SHOWS_NAMES_ON_REQUEST, /* with the parameter "subs" or "test" */
    SHOWS_NAMES             /* of clients or subjects */
};

static const struct endpoint {
    const char *path;
    const char *title; /* on the index page; NULL: not listed there */
    endpoint_fn *write;
    enum endpoint_content content;
} endpoints[] = {
    {"/", NULL, index_write, SHOWS_NODE},
    {"/varz", "The node", varz_write, SHOWS_NODE},
    {"/connz", "Connections", connz_write, SHOWS_NAMES},
    {"/routez", "Routes to other nodes", routez_write, SHOWS_NAMES_ON_REQUEST},
    {"/subsz", "Subscriptions", subsz_write, SHOWS_NAMES_ON_REQUEST},
    {"/subscriptionsz", NULL, subsz_write, SHOWS_NAMES_ON_REQUEST},
    {"/accountz", "Accounts", accountz_write, SHOWS_NAMES},
    {"/accstatz", "Traffic of accounts", accstatz_write, SHOWS_NODE},
    {"/trafficz", "Busiest subjects and clients", trafficz_write, SHOWS_NAMES},
    {"/tenantz", "Usage of tenants", tenantz_write, SHOWS_NAMES},
    {"/leafz", NULL, leafz_write, SHOWS_NAMES},
    {"/gatewayz", NULL, gatewayz_write, SHOWS_NODE},
    {"/jsz", NULL, jsz_write, SHOWS_NODE},
    {"/healthz", "Health", healthz_write, SHOWS_HEALTH},
    {"/livez", NULL, livez_write, SHOWS_HEALTH},
    {"/readyz", NULL, readyz_write, SHOWS_HEALTH},
    {"/startupz", NULL, startupz_write, SHOWS_HEALTH},
    {"/metrics", "Metrics for Prometheus", metrics_write, SHOWS_HEALTH},
};

#define OWN_COUNT (sizeof endpoints / sizeof endpoints[0])
#define ENDPOINT_COUNT (OWN_COUNT + MODULES_MAX)

static_assert(ENDPOINT_COUNT <= MONITOR_REQUESTS_MAX, "each endpoint needs a request counter");

/* The endpoints of the modules follow the table, by their slots. A slot without an endpoint has the path "". */
static struct endpoint endpoint_at(size_t i)
{
    MODULES_WITH (entry, endpoint) {
        if (i == OWN_COUNT + (size_t)(entry - modules))
            return (struct endpoint){entry->module->endpoint->path, entry->module->endpoint->title,
                                     module_endpoint_write, SHOWS_NAMES};
    }
    return i < OWN_COUNT ? endpoints[i] : (struct endpoint){.path = ""};
}

/* The configured http_base_path, without slashes at its end. */
static struct bytes base_path_of(const struct monitor_facts *facts)
{
    struct bytes base = bytes_of_str(text_or_empty(facts->options->http_base_path));

    while (base.len > 0 && base.data[base.len - 1] == '/')
        base.len--;
    return base;
}

/* --- endpoints that natter defines itself ------------------------------------------------------ */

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

static bool visit_shard(struct request *request)
{
    (void)request;
    return true;
}

static void write_healthy(struct request *request)
{
    write_health(request, NULL);
}

/* Waits for all shards: if one hangs, so does this request, and the probe fails. */
static void livez_write(struct request *request)
{
    request->class = REQUEST_CHECK;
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
        struct bytes path = bytes_of_str(endpoint_at(i).path);

        if (endpoint_at(i).title != NULL)
            BUFFER_FORMAT(out, "<li><a href=\"%%\">%</a> %\n", base, path, path,
                          bytes_of_str(endpoint_at(i).title));
    }
    buffer_put_str(out, "</ul>\n");
}

static void put_module_rows(struct request *request, struct account *account)
{
    request->module->endpoint->put_rows(account, &request->doc);
}

void module_endpoint_write(struct request *request)
{
    char name[ACCOUNT_NAME_MAX + 1];
    struct account *account;

    if (!request_text(request, "acc", name, sizeof name))
        return;
    request_begin(request);
    doc_open(&request->doc, request->module->endpoint->list, '[');
    if (name[0] == '\0') {
        request_list_accounts(request, put_module_rows, request_end_list);
        return;
    }
    account = accounts_find(&request->facts.broker->accounts, bytes_of_str(name));
    if (account != NULL)
        put_module_rows(request, account);
    request_end_list(request);
}

/* --- requests ---------------------------------------------------------------------------------- */

static bool has_parameter(const struct http_request *http, const char *name)
{
    char text[1];

    return http_request_parameter(http, name, text, sizeof text) != HTTP_PARAMETER_MISSING;
}

/* Returns why the caller at <ip> may not read <content>, or nullptr if it may. */
static const char *find_refusal(const struct request *request, enum endpoint_content content,
                                const char *ip)
{
    const struct options *options = request->facts.options;
    const struct origin_policy policy = {.is_encrypted = request->facts.https_port != 0,
                                         .is_loopback = server_info_is_loopback(ip)};
    bool has_logins = (options->auth != nullptr && auth_asks(options->auth)) || options->tls.verify;
    bool shows_names =
        content == SHOWS_NAMES ||
        (content == SHOWS_NAMES_ON_REQUEST &&
         (has_parameter(request->http, "subs") || has_parameter(request->http, "test")));

    if (content != SHOWS_HEALTH && origin_may_be_rebound(&policy, request->http))
        return "a foreign web page could use this host name; use localhost or an IP address\n";
    if (shows_names && !policy.is_loopback && has_logins && !options_has_monitoring_host(options))
        return "only localhost may read this; use a system user, or give the monitoring port its "
               "own address, as in http: \"0.0.0.0:8222\"\n";
    return nullptr;
}

static void answer_with_text(struct request *request, int status, const char *text)
{
    request->reply.status = status;
    request->reply.content_type = "text/plain; charset=utf-8";
    buffer_put_str(&request->reply.body, text);
}

/* Some tools add a slash to a URL that already ends with one, and request "//varz". */
static struct bytes skip_slashes(struct bytes path)
{
    while (path.len > 1 && path.data[0] == '/' && path.data[1] == '/')
        path = bytes_after(path, 1);
    return path;
}

/* Returns the index of the endpoint, or ENDPOINT_COUNT. An alias such as /subscriptionsz gives the index of the row
 * before it, so that both share a request counter. So an alias must follow its endpoint in the table. */
static size_t find_endpoint(struct bytes base, struct bytes path)
{
    size_t i = 0;

    path = skip_slashes(path);
    if (path.len < base.len || memcmp(path.data, base.data, base.len) != 0)
        return ENDPOINT_COUNT;
    path = path.len == base.len ? bytes_of_str("/") : skip_slashes(bytes_after(path, base.len));
    while (i < ENDPOINT_COUNT && !bytes_equal_str(path, endpoint_at(i).path))
        i++;
    return i > 0 && i < OWN_COUNT && endpoints[i].write == endpoints[i - 1].write ? i - 1 : i;
}

void put_requests(struct request *request)
{
    struct doc *doc = &request->doc;

    doc_open(doc, "http_req_stats", '{');
    for (size_t i = 0; i < ENDPOINT_COUNT; i++) {
        if (request->callbacks->requests[i] > 0)
            doc_number(doc, endpoint_at(i).path, request->callbacks->requests[i]);
    }
    doc_close(doc, '}');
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
    request->doc = (struct doc){
        .out = &request->reply.body,
        .now_ns = request->facts.now_ns,
        .wall_offset_ns = request->facts.usage.wall_ns - request->facts.now_ns,
    };
    return request;
}

struct request *monitor_begin_compact(const struct monitor_callbacks *callbacks,
                                      const struct http_request *http, endpoint_fn *write)
{
    struct request *request = new_request(callbacks, http);

    if (request == NULL)
        return NULL;
    request->doc.is_compact = true;
    request->module = module_of_request(http->path);
    write(request);
    request_complete(request);
    return request;
}

struct request *monitor_begin(const struct monitor_callbacks *callbacks,
                              const struct http_request *http, const char *ip)
{
    struct request *request = new_request(callbacks, http);
    const char *refusal;
    size_t at;

    if (request == NULL)
        return NULL;
    at = find_endpoint(base_path_of(&request->facts), http->path);
    if (at == ENDPOINT_COUNT) {
        answer_with_text(request, 404, "404 page not found\n");
        return request;
    }
    callbacks->requests[at]++;
    request->module = at < OWN_COUNT ? NULL : modules[at - OWN_COUNT].module;
    refusal = find_refusal(request, endpoint_at(at).content, ip);
    if (refusal != nullptr)
        answer_with_text(request, 403, refusal);
    else
        endpoint_at(at).write(request);
    request_complete(request);
    return request;
}
