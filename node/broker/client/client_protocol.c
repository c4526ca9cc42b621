#include "node/broker/client/client_protocol.h"

#define HTTP_PING_INTERVAL_NS_MAX                                                                  \
    INT64_C(30000000000) /* proxies close a silent stream after 60 s */

static const struct tls_settings without_tls = {.pinned_certs = ""};

static const char *proxies_of(const struct options *o)
{
    return o->proxy_protocol ? o->proxy_protocol_from : NULL;
}

static struct port_options nats_options(const struct options *o)
{
    return (struct port_options){.host = o->host,
                                 .port = o->port,
                                 .advertise = o->client_advertise,
                                 .tls = &o->tls,
                                 .tls_is_optional = o->allow_non_tls,
                                 .tls_first_ns = o->tls_first_ns,
                                 .ping_interval_ns = o->ping_interval_ns,
                                 .proxies = proxies_of(o)};
}

/* The port takes the certificate and the ping interval of the NATS port, unless it has its own. */
static struct port_options websocket_options(const struct options *o)
{
    struct port_options port = {.host = o->websocket_host,
                                .port = o->websocket_port,
                                .advertise = o->websocket_advertise,
                                .tls = &o->websocket_tls,
                                .tls_first_ns = TLS_FIRST_ALWAYS,
                                .ping_interval_ns = o->websocket_ping_interval_ns,
                                .proxies = proxies_of(o)};

    if (port.port == 0 || o->websocket_no_tls)
        port.tls = &without_tls;
    else if (!tls_is_configured(port.tls))
        port.tls = &o->tls;
    if (port.ping_interval_ns == 0)
        port.ping_interval_ns = o->ping_interval_ns;
    return port;
}

bool client_protocol_websocket_verifies_like(const struct options *options,
                                             const struct tls_settings *tls)
{
    const struct tls_settings *own = websocket_options(options).tls;

    return !tls->verify || (own->verify && strcmp(own->ca_file, tls->ca_file) == 0 &&
                            strcmp(own->pinned_certs, tls->pinned_certs) == 0);
}

/* These clients come through the WebSocket port, so there is nothing to open. */
static struct port_options guest_options(const struct options *o)
{
    struct port_options port = websocket_options(o);

    port.port = 0;
    port.tls = &without_tls;
    return port;
}

static struct port_options http_options(const struct options *o)
{
    struct port_options port = guest_options(o);

    if (port.ping_interval_ns > HTTP_PING_INTERVAL_NS_MAX)
        port.ping_interval_ns = HTTP_PING_INTERVAL_NS_MAX;
    return port;
}

static struct port_options redis_options(const struct options *o)
{
    return (struct port_options){.host = o->redis_host,
                                 .port = o->redis_port,
                                 .advertise = o->redis_advertise,
                                 .tls = o->redis_port == 0 ? &without_tls : &o->redis_tls,
                                 .tls_first_ns = TLS_FIRST_ALWAYS,
                                 .ping_interval_ns = o->ping_interval_ns,
                                 .proxies = proxies_of(o)};
}

static struct port_options mqtt_options(const struct options *o)
{
    return (struct port_options){.host = o->mqtt_host,
                                 .port = o->mqtt_port,
                                 .tls = o->mqtt_port == 0 ? &without_tls : &o->mqtt_tls,
                                 .tls_is_optional = o->allow_non_tls,
                                 .tls_first_ns = TLS_FIRST_ALWAYS,
                                 .ping_interval_ns = o->ping_interval_ns,
                                 .proxies = proxies_of(o)};
}

#define URLS(member) .urls_name = #member, .urls_offset = offsetof(struct server_info, member)

const struct client_protocol client_protocols[PORT_KINDS] = {
    [PORT_NATS] = {.name = "nats",
                   .label = "clients",
                   .connection_type = CONNECTION_STANDARD,
                   .transport = TRANSPORT_TCP,
                   .scheme = "nats",
                   .tls_scheme = "tls",
                   URLS(connect_urls),
                   .options = nats_options},
    [PORT_WEBSOCKET] = {.name = "websocket",
                        .label = "websocket",
                        .connection_type = CONNECTION_WEBSOCKET,
                        .transport = TRANSPORT_WEBSOCKET,
                        .scheme = "ws",
                        .tls_scheme = "wss",
                        URLS(ws_connect_urls),
                        .options = websocket_options},
    [PORT_HTTP] = {.name = "http",
                   .label = "http",
                   .connection_type = CONNECTION_HTTP,
                   .transport = TRANSPORT_WEBSOCKET, /* until its first request has arrived */
                   .hides_pings = true,
                   .scheme = "http",
                   .tls_scheme = "https",
                   .options = http_options},
    [PORT_REDIS] = {.name = "redis",
                    .label = "redis",
                    .connection_type = CONNECTION_REDIS,
                    .transport = TRANSPORT_TCP,
                    .has_own_protocol = true,
                    .hides_pings = true,
                    .scheme = "redis",
                    .tls_scheme = "rediss",
                    .urls_name = "urls",
                    .urls_offset = offsetof(struct server_info, redis.urls),
                    .options = redis_options},
    [PORT_MQTT] = {.name = "mqtt",
                   .label = "mqtt",
                   .connection_type = CONNECTION_MQTT,
                   .transport = TRANSPORT_TCP,
                   .has_own_protocol = true,
                   .hides_pings = true,
                   .scheme = "mqtt",
                   .tls_scheme = "mqtts",
                   .options = mqtt_options},
    [PORT_MQTT_WEBSOCKET] = {.name = "mqtt",
                             .label = "mqtt_websocket",
                             .connection_type = CONNECTION_MQTT_WEBSOCKET,
                             .transport = TRANSPORT_WEBSOCKET,
                             .has_own_protocol = true,
                             .hides_pings = true,
                             .scheme = "ws",
                             .tls_scheme = "wss",
                             .options = guest_options},
};

struct server_urls client_protocol_urls(enum port_kind kind, const struct server_info *info)
{
    const struct client_protocol *protocol = &client_protocols[kind];

    if (protocol->urls_name == NULL)
        return (struct server_urls){0};
    return *(const struct server_urls *)((const char *)info + protocol->urls_offset);
}

void client_protocol_set_urls(enum port_kind kind, struct server_info *info,
                              struct server_urls urls)
{
    const struct client_protocol *protocol = &client_protocols[kind];

    if (protocol->urls_name != NULL)
        *(struct server_urls *)((char *)info + protocol->urls_offset) = urls;
}
