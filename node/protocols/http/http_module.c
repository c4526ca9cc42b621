#include "lib/nats/server_info.h"
#include "lib/settings/program.h"
#include "node/protocols/http/http_client.h"

static const struct option option_rows[] = {
    {"websocket.http", NULL, NULL, NULL, 0, OPTION_BOOL, offsetof(struct http_options, is_served),
     .help = "Also serve GET /subscribe, POST /publish and POST /request on this port"},
    {0},
};

static bool is_served(const struct options *options)
{
    return http_options(options)->is_served;
}

static void describe(const struct options *options, struct server_info *info)
{
    info->ws_http = is_served(options);
}

static size_t held_bytes(const struct client *c)
{
    const struct http_exchange *x = ((const struct http_client *)client_state(c))->exchange;

    return x == NULL ? 0 : x->message.cap + x->body.cap;
}

static const struct protocol protocols[] = {
    {.name = "http",
     .label = "http",
     .scheme = "http",
     .tls_scheme = "https",
     .connection_type = CONNECTION_HTTP,
     .is_served = is_served,
     .claims = http_claims,
     .takes_requests = true,
     .logs_in_first = true,
     .format = &http_format,
     .state_bytes = sizeof(struct http_client),
     .input = http_input,
     .held_bytes = held_bytes,
     .explain = http_explain,
     .send_error = http_send_error,
     .notify = http_notify,
     .moved = http_follow_shard,
     .end = http_end},
    {0},
};

const struct module http_module = {
    .section = "HTTP clients",
    .options = option_rows,
    .options_bytes = sizeof(struct http_options),
    .describe = describe,
    .protocols = protocols,
};
