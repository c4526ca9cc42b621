/* http_module: the option websocket.http, and the tables through which the broker calls this module. It also reports a
 * problem to monitoring while most requests are refused for their origin or a limit of connections. That usually means
 * a mistake in the configuration. */
#include "lib/base/base64.h"
#include "lib/settings/program.h"
#include "lib/settings/settings.h"
#include "lib/websocket/websocket_upgrade.h"
#include "node/protocols/http/http_client.h"

#define PROBLEM_REFUSALS 20
#define PROBLEM_NS (60 * CLOCK_NS_PER_SEC)

/* The state of the module. Two shards may overwrite each other's count, which only delays the problem. */
struct http_node {
    /* Goes up with each refusal, to at most twice PROBLEM_REFUSALS, and down with each admitted request. */
    _Atomic unsigned refusals;
    _Atomic uint64_t until_ns; /* <refusals> counts as 0 from this time on */
    _Atomic bool is_at_limit;  /* the last refusal was for a limit, not for an origin */
};

static const struct option option_rows[] = {
    {"websocket.http", NULL, NULL, NULL, 0, OPTION_BOOL, offsetof(struct http_options, is_served),
     .help = "Also serve GET /subscribe, POST /publish and POST /request on the WebSocket port"},
    {0},
};

static bool is_served(const struct options *options)
{
    return http_options(options)->is_served;
}

static void prepare_base64(struct reading *reading, struct options *options)
{
    const char *problem = is_served(options) ? base64_prepare() : nullptr;

    if (problem != nullptr)
        reading_report(reading, true, reading_place(reading, "websocket.http", nullptr), "%s",
                       problem);
}

static size_t held_bytes(const struct client *c)
{
    const struct http_exchange *x = ((const struct http_client *)client_state(c))->exchange;

    return x == NULL ? 0 : x->message.cap + x->body.cap;
}

/* A POST that is already published still gets its response. An idle connection stays open too, because a proxy may be
 * about to reuse it for another user. Its next request has to log in again. */
static bool outlives_token(const struct client *c)
{
    const struct http_exchange *x = ((const struct http_client *)client_state(c))->exchange;

    return x != NULL && x->phase != HTTP_IN_BEGIN && x->phase != HTTP_IN_BODY &&
           x->phase != HTTP_IN_PAGE;
}

void http_note_admission(struct http_client *h, enum http_admission admission)
{
    struct http_node *node = module_state(client_view(h->client).shard, http_slot);
    unsigned refusals = http_now_ns(h) < node->until_ns ? node->refusals : 0;

    if (admission != HTTP_ADMITTED) {
        node->refusals = refusals + (refusals < 2 * PROBLEM_REFUSALS);
        node->until_ns = http_now_ns(h) + PROBLEM_NS;
        node->is_at_limit = admission == HTTP_AT_LIMIT;
    } else if (refusals > 0) {
        node->refusals = refusals - 1;
    }
}

static const char *find_problem(const struct shard *home)
{
    const struct http_node *node = module_state(home, http_slot);

    if (node->refusals < PROBLEM_REFUSALS ||
        shard_view((struct shard *)home).now_ns >= node->until_ns)
        return NULL;
    if (node->is_at_limit) {
        return "The node rejects most HTTP requests because of max_connections or a per-IP limit. "
               "Raise the limit. If they come through your proxy, list it in "
               "websocket.trusted_proxies.";
    }
    return "The node rejects most HTTP requests because of their origin. If the origin is yours, "
           "list it in websocket.allowed_origins.";
}

/* The WebSocket port answers a health check itself, with and without this module. */
static bool claims_first_request(const struct http_request *request)
{
    return http_claims(request) && !websocket_upgrade_is_health_check(request);
}

/* EventSource reconnects with the last id. A reader of NDJSON may not. */
static bool resumes(const struct client *c)
{
    const struct http_client *h = client_state(c);

    return h->is_reader && h->is_sse && !h->ends_when_live;
}

/* Only a stream tells that its user is online. A proxy keeps the connection of a POST open long after the user has
 * left. */
static bool holds_values(const struct client *c)
{
    const struct http_exchange *x = ((const struct http_client *)client_state(c))->exchange;

    return x != NULL && x->action == HTTP_SUBSCRIBES;
}

static const struct protocol protocols[] = {
    {.name = "http",
     .label = "http",
     .scheme = "http",
     .tls_scheme = "https",
     .connection_type = CONNECTION_HTTP,
     .is_served = is_served,
     .claims = claims_first_request,
     .is_http = true,
     .on_verdict = http_on_verdict,
     .logs_in_first = true,
     .format = &http_format,
     .state_bytes = sizeof(struct http_client),
     .input = http_input,
     .held_bytes = held_bytes,
     .outlives_token = outlives_token,
     .explain = http_explain,
     .send_error = http_send_error,
     .notify = http_notify,
     .resumes = resumes,
     .holds_values = holds_values,
     .moved = http_follow_shard,
     .end = http_end},
    {0},
};

const struct module http_module = {
    .section = "HTTP clients",
    .options = option_rows,
    .options_bytes = sizeof(struct http_options),
    .derive = prepare_base64,
    .state_bytes = sizeof(struct http_node),
    .problem = find_problem,
    .protocols = protocols,
};
