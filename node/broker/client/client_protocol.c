#include "node/broker/client/client_protocol.h"

#include <assert.h>

/* Proxies close a silent response after 60 s. */
#define RESPONSE_PING_NS_MAX INT64_C(30000000000)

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

/* A port takes the TLS settings of the NATS port, unless it has a certificate of its own. */
static const struct tls_settings *choose_tls(const struct options *o,
                                             const struct tls_settings *own, bool is_off)
{
    if (is_off)
        return &without_tls;
    return tls_is_configured(own) ? own : &o->tls;
}

static struct port_options websocket_options(const struct options *o)
{
    struct port_options port = {
        .host = o->websocket_host,
        .port = o->websocket_port,
        .advertise = o->websocket_advertise,
        .tls = choose_tls(o, &o->websocket_tls, o->websocket_port == 0 || o->websocket_no_tls),
        .tls_first_ns = TLS_FIRST_ALWAYS,
        .ping_interval_ns = o->websocket_ping_interval_ns,
        .proxies = proxies_of(o)};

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

/* For a protocol that shares the WebSocket port, such as HTTP. It has no port of its own to open. */
static struct port_options shared_options(enum port_kind kind, const struct options *o)
{
    struct port_options port = websocket_options(o);

    if (client_protocols[kind].is_http && port.ping_interval_ns > RESPONSE_PING_NS_MAX)
        port.ping_interval_ns = RESPONSE_PING_NS_MAX;
    port.port = 0;
    port.tls = &without_tls;
    return port;
}

static struct port_options module_options(enum port_kind kind, const struct options *o)
{
    const struct port_settings *own = client_protocol_settings(kind, o);

    return (struct port_options){.host = own->host == NULL ? o->host : own->host,
                                 .port = own->port,
                                 .advertise = own->advertise,
                                 .tls = choose_tls(o, &own->tls, own->port == 0 || own->no_tls),
                                 .tls_is_optional =
                                     o->allow_non_tls && client_protocols[kind].allows_non_tls,
                                 .tls_first_ns = TLS_FIRST_ALWAYS,
                                 .ping_interval_ns = o->ping_interval_ns,
                                 .proxies = proxies_of(o)};
}

struct port_options client_protocol_options(enum port_kind kind, const struct options *options)
{
    if (kind == PORT_NATS)
        return nats_options(options);
    if (kind == PORT_WEBSOCKET)
        return websocket_options(options);

    return client_protocols[kind].is_served != NULL ? shared_options(kind, options)
                                                    : module_options(kind, options);
}

struct port_options client_protocol_leaf_options(const struct options *o)
{
    const struct tls_settings *tls =
        choose_tls(o, &o->leafnode_tls, o->leafnode_port == 0 || o->leafnode_no_tls);

    return (struct port_options){.host = o->leafnode_host,
                                 .port = o->leafnode_port,
                                 .advertise = o->leafnode_advertise,
                                 .tls = tls,
                                 .tls_is_optional = o->allow_non_tls && tls == &o->tls,
                                 .tls_first_ns = o->leafnode_tls_first_ns,
                                 .ping_interval_ns = o->ping_interval_ns};
}

const struct auth *client_protocol_auth(enum port_kind kind, const struct options *options)
{
    const struct auth *own =
        client_protocol_is_module(kind) ? client_protocol_settings(kind, options)->auth : NULL;

    return own != NULL ? own : options->auth;
}

bool client_protocol_serves_http(const struct options *options)
{
    for (enum port_kind kind = PORT_OF_MODULES; kind < client_protocol_count; kind++) {
        if (client_protocols[kind].is_http && client_protocols[kind].is_served(options))
            return true;
    }
    return false;
}

#define URLS(member) .urls_name = #member, .urls_offset = offsetof(struct server_info, member)

struct protocol client_protocols[PORT_KINDS] = {
    [PORT_NATS] = {.name = "nats",
                   .label = "clients",
                   .connection_type = CONNECTION_STANDARD,
                   .scheme = "nats",
                   .tls_scheme = "tls",
                   URLS(connect_urls)},
    [PORT_WEBSOCKET] = {.name = "websocket",
                        .label = "websocket",
                        .connection_type = CONNECTION_WEBSOCKET,
                        .scheme = "ws",
                        .tls_scheme = "wss",
                        URLS(ws_connect_urls)},
};

unsigned client_protocol_count = PORT_OF_MODULES;
static unsigned slots[PORT_KINDS]; /* for each kind of port, the index of its module in modules[] */

/* Appends the protocols of the modules to the table. It runs before main(). Its priority lets it run before the
 * constructor in session/protocol_session.c, which reads the table. */
__attribute__((constructor(200))) static void add_modules(void)
{
    MODULES_WITH (entry, protocols) {
        for (const struct protocol *row = entry->module->protocols; row->name != NULL; row++) {
            unsigned kind = client_protocol_count++;

            assert(kind < PORT_KINDS);
            slots[kind] = (unsigned)(entry - modules);
            client_protocols[kind] = *row;
            /* A protocol without a type gets a bit that allowed_connection_types cannot name, so users with such a list
             * cannot use it. */
            if (row->connection_type == 0)
                client_protocols[kind].connection_type = (unsigned)CONNECTION_OTHER << kind;
        }
    }
}

struct port_settings *client_protocol_settings(enum port_kind kind, const struct options *options)
{
    return options_of_module(options, slots[kind]);
}

struct server_urls client_protocol_urls(enum port_kind kind, const struct server_info *info)
{
    const struct protocol *protocol = &client_protocols[kind];

    if (protocol->urls_name == NULL)
        return (struct server_urls){0};
    return *(const struct server_urls *)((const char *)info + protocol->urls_offset);
}

void client_protocol_set_urls(enum port_kind kind, struct server_info *info,
                              struct server_urls urls)
{
    const struct protocol *protocol = &client_protocols[kind];

    if (protocol->urls_name != NULL)
        *(struct server_urls *)((char *)info + protocol->urls_offset) = urls;
}
