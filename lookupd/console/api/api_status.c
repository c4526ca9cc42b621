/* /ping, /info, /healthz, /livez, /readyz, /startupz: the state of the daemon itself. */
#include "lib/base/clock.h"
#include "lib/json/put.h"
#include "lib/nats/version.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"

/* Time since the daemon started. Not by the wall clock, which may have been changed since then. */
static uint64_t age_ns(const struct registry *registry)
{
    return registry->now_ns - registry->started_ns;
}

void api_ping(struct api_call *call)
{
    call->reply->content_type = "text/plain";
    buffer_put_str(&call->reply->body, "OK");
}

void api_info(struct api_call *call)
{
    const struct registry *registry = call->registry;
    struct buffer *out = &call->reply->body;

    json_put_open(out, NULL, '{');
    json_put_str(out, "version", NATTER_VERSION);
    json_put_str(out, "id", registry->server_id);
    json_put_str(out, "name", registry->name);
    json_put_time(out, "started", registry->started_wall_ns);
    json_put_number(out, "uptime", age_ns(registry) / CLOCK_NS_PER_SEC);
    json_put_number(out, "route_port", call->facts->route_port);
    json_put_number(out, "http_port", call->facts->http_port);
    json_put_close(out, '}');
}

void api_health(struct api_call *call)
{
    buffer_put_str(&call->reply->body, "{\"status\":\"ok\"}");
}

static void fail_probe(struct api_call *call, const char *body)
{
    call->reply->status = 503;
    buffer_put_str(&call->reply->body, body);
}

void api_startup(struct api_call *call)
{
    uint64_t needed_ns =
        call->registry->member_count == 0 ? API_SETTLING_ALONE_NS : API_SETTLING_NS;

    if (age_ns(call->registry) < needed_ns)
        fail_probe(call, "{\"status\":\"starting\"}");
    else
        api_health(call);
}

/* Cached DNS records can keep the nodes from finding a new daemon for half a minute. */
#define AWAIT_NODES_NS (60 * CLOCK_NS_PER_SEC)

static bool awaits_nodes(const struct api_call *call)
{
    char value[8];

    return call->facts->process.lacks_answers && age_ns(call->registry) < AWAIT_NODES_NS &&
           http_request_parameter(call->request, "await_nodes", value, sizeof value) !=
               HTTP_PARAMETER_MISSING;
}

void api_readiness(struct api_call *call)
{
    static const char no_usable_node[] =
        "{\"status\":\"no_usable_node\",\"error\":\"" REGISTRY_NO_USABLE_NODE_REASON "\"}";

    if (call->facts->process.is_stopping)
        fail_probe(call, "{\"status\":\"stopping\"}");
    else if (registry_lacks_usable_node(call->registry))
        fail_probe(call, no_usable_node);
    else if (call->facts->process.lacks_dns_answers)
        fail_probe(call, "{\"status\":\"no_dns_answers\"}");
    else if (awaits_nodes(call))
        fail_probe(call, "{\"status\":\"awaiting_nodes\"}");
    else
        api_startup(call);
}
