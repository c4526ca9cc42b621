/* /varz: the node's identity, options and counters.
 *
 * varz_write(), at the end of this file, writes the whole page at once from request->facts. The fields are those of
 * nats-server, because its tools read them: "gomaxprocs", for example, is the number of shards. New fields that only
 * natter has belong in put_condition(). */
#include "lib/base/clock.h"
#include "lib/nats/version.h"
#include "lib/net/address.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/gossip.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/monitor/pages.h"

#include <stddef.h>
#include <string.h>

#define FACT(field) offsetof(struct monitor_facts, field)
#define OPTION(field) offsetof(struct options, field)
#define COUNT(rows) (sizeof(rows) / sizeof((rows)[0]))

static const struct page_field limits[] = {
    {"max_connections", page_i64_at, OPTION(max_connections)},
    {"max_subscriptions", page_i64_at, OPTION(max_subscriptions)},
    {"ping_interval", page_i64_at, OPTION(ping_interval_ns)},
    {"ping_max", page_i64_at, OPTION(ping_max)},
    {"max_control_line", page_i64_at, OPTION(max_control_line)},
    {"max_payload", page_i64_at, OPTION(max_payload)},
    {"max_pending", page_i64_at, OPTION(max_pending)},
    {"tls_timeout", page_seconds_at, OPTION(tls.timeout_ns)},
    {"write_deadline", page_i64_at, OPTION(write_deadline_ns)},
};

static const struct page_field counters[] = {
    {"mem", page_u64_at, FACT(usage.mem_bytes)},
    {"gomaxprocs", page_u64_at, FACT(shards)},
    {"connections", page_u64_at, FACT(connections)},
    {"total_connections", page_u64_at, FACT(total_connections)},
    {"routes", page_u64_at, FACT(routes)},
    {"remotes", page_u64_at, FACT(routes)},
    {"leafnodes", page_u64_at, FACT(leafnodes)},
    {"in_msgs", page_u64_at, FACT(usage.sum.in_msgs)},
    {"out_msgs", page_u64_at, FACT(usage.sum.out_msgs)},
    {"in_bytes", page_u64_at, FACT(usage.sum.in_bytes)},
    {"out_bytes", page_u64_at, FACT(usage.sum.out_bytes)},
    {"slow_consumers", page_u64_at, FACT(usage.sum.slow_consumers)},
    {"subscriptions", page_u64_at, FACT(subscriptions)},
};

/* --- parts ------------------------------------------------------------------------------------- */

/* Writes the URLs that the clients of one port are told, such as "connect_urls": this node's, then those of the
 * others. */
static void put_urls(struct page *page, const struct broker *broker, enum port_kind kind)
{
    const struct server_urls lists[] = {broker_urls_for(&broker->own_urls[kind], ""),
                                        broker_urls_for(&broker->cluster_urls[kind], "")};

    if (lists[1].count == 0)
        return; /* the node is alone, so clients are sent no URLs at all */
    page_open(page, client_protocols[kind].urls_name, '[');
    for (size_t i = 0; i < COUNT(lists); i++) {
        for (size_t url = 0; url < lists[i].count; url++)
            page_str(page, NULL, lists[i].items[url]);
    }
    page_close(page, ']');
}

/* Writes words that are separated by blanks as a list, or nothing if there are none. */
static void put_words(struct page *page, const char *name, const char *words)
{
    struct bytes rest = bytes_trim(bytes_of_str(words == NULL ? "" : words));
    struct bytes word;

    if (rest.len == 0)
        return;
    page_open(page, name, '[');
    while (bytes_take_word(&rest, &word))
        page_text(page, NULL, word);
    page_close(page, ']');
}

/* Writes when the certificate chain of <port> expires. <port> is the label that node_load_tls() has given it. */
static void put_expiry(struct request *request, const char *port)
{
    const struct tls_report *report = &request->facts.certificates;

    for (size_t i = 0; i < report->count; i++) {
        if (strcmp(report->certificates[i].port, port) == 0)
            page_wall_time(&request->page, "tls_cert_not_after",
                           report->certificates[i].expires_s * CLOCK_NS_PER_SEC);
    }
}

static void put_identity(struct request *request)
{
    const struct monitor_facts *facts = &request->facts;
    const struct options *options = facts->options;
    bool has_tls = tls_is_configured(&options->tls);
    struct page *page = &request->page;

    page_str(page, "server_name", facts->server_name);
    put_words(page, "tags", options->server_tags);
    page_str(page, "version", NATTER_VERSION);
    page_number(page, "proto", 1);
    page_str(page, "go", NATTER_LANGUAGE);
    page_str(page, "host", options->host);
    page_number(page, "port", facts->port);
    if (options->auth != NULL && auth_asks(options->auth))
        page_flag(page, "auth_required", true);
    if (has_tls && !options->allow_non_tls)
        page_flag(page, "tls_required", true);
    if (has_tls && options->tls.verify)
        page_flag(page, "tls_verify", true);
    put_expiry(request, "clients");
    for (enum port_kind kind = 0; !options->no_advertise && kind < client_protocol_count; kind++)
        put_urls(page, facts->broker, kind);
    page_str(page, "http_host", facts->http_host);
    page_number(page, "http_port", facts->http_port);
    page_str(page, "http_base_path", options->http_base_path);
    page_number(page, "https_port", facts->https_port);
    page_seconds_at(page, "auth_timeout",
                    &(int64_t){options->auth == NULL ? 0 : options->auth->timeout_ns});
}

static void put_address(struct page *page, const char *host, uint16_t port)
{
    char text[ADDRESS_URL_SIZE];

    address_to_url(host, port, text);
    page_str(page, NULL, text);
}

/* Writes the configured <routes>, without their passwords. A node that uses lookup daemons may have none. It then
 * lists the connected nodes instead, because tools show a cluster only if it has "urls". */
static void put_routes(struct page *page, const struct seed_list *routes,
                       const struct cluster *cluster)
{
    struct route_url url;

    if (routes->count == 0 && cluster->registered_count == 0)
        return;
    page_open(page, "urls", '[');
    for (int64_t i = 0; i < routes->count; i++)
        put_address(page, routes->items[i].host, routes->items[i].port);
    for (const struct route *r = cluster->routes; r != NULL && routes->count == 0; r = r->next) {
        if (cluster_has_node(r) && gossip_dial_url(r, &url))
            put_address(page, url.host, url.port);
    }
    page_close(page, ']');
}

static void put_cluster(struct request *request)
{
    const struct options *options = request->facts.options;
    const struct cluster *cluster = request->facts.broker->cluster;
    struct page *page = &request->page;

    page_open(page, "cluster", '{');
    if (cluster == NULL) {
        page_str_if(page, "name", &options->cluster_name);
    } else {
        page_str(page, "name", cluster->name);
        page_number(page, "cluster_port", cluster->port);
        page_number(page, "pool_size", 1); /* connections for each node */
        page_str(page, "addr", options->cluster_host);
        page_seconds_at(page, "auth_timeout", &options->cluster_auth_timeout_ns);
        page_seconds_at(page, "tls_timeout", &options->cluster_tls.timeout_ns);
        put_routes(page, &options->seeds, cluster);
        if (options_require_route_tls(options))
            page_flag(page, "tls_required", true);
        if (tls_is_configured(&options->cluster_tls))
            page_flag(page, "tls_verify", true); /* routes are always verified */
        put_expiry(request, "routes");
    }
    page_close(page, '}');
}

static void put_websocket(struct request *request)
{
    const struct options *options = request->facts.options;
    struct page *page = &request->page;

    page_open(page, "websocket", '{');
    if (options->websocket_port != 0) {
        page_number(page, "port", request->facts.broker->ports[PORT_WEBSOCKET]);
        page_str(page, "host", options->websocket_host);
        page_str_if(page, "advertise", &options->websocket_advertise);
        page_flag(page, "no_tls", options->websocket_no_tls);
        page_flag(page, "same_origin", options->websocket_login.origins.is_same);
        page_i64_at(page, "handshake_timeout", &options->websocket_timeout_ns);
        put_expiry(request, "websocket");
    }
    page_close(page, '}');
}

static void put_module_port(struct request *request, enum port_kind kind)
{
    const struct port_settings *own = client_protocol_settings(kind, request->facts.options);
    struct page *page = &request->page;

    page_open(page, client_protocols[kind].name, '{');
    if (own->port != 0) {
        page_str_if(page, "host", &own->host);
        page_number(page, "port", request->facts.broker->ports[kind]);
        page_str_if(page, "advertise", &own->advertise);
        page_str_if(page, "no_auth_user", &own->no_auth_user);
        if (client_protocols[kind].put_varz != NULL)
            client_protocols[kind].put_varz(request->facts.options, page);
        put_expiry(request, client_protocols[kind].label);
    }
    page_close(page, '}');
}

static void put_remote(struct page *page, const struct leaf_remote *remote, bool is_connected)
{
    page_open(page, NULL, '{');
    page_str(page, "local_account", remote->account);
    page_open(page, "urls", '[');
    for (int64_t i = 0; i < remote->urls.count; i++)
        put_address(page, remote->urls.items[i].host, remote->urls.items[i].port);
    page_close(page, ']');
    if (remote->denied_exports != NULL || remote->denied_imports != NULL) {
        page_open(page, "deny", '{');
        put_words(page, "exports", remote->denied_exports);
        put_words(page, "imports", remote->denied_imports);
        page_close(page, '}');
    }
    page_flag(page, "connected", is_connected); /* only in natter */
    page_close(page, '}');
}

static void put_leafnodes(struct request *request)
{
    const struct options *options = request->facts.options;
    const struct leafnodes *leafnodes = request->facts.broker->leafnodes;
    struct page *page = &request->page;

    page_open(page, "leaf", '{');
    if (options->leafnode_port != 0) {
        page_str(page, "host", options->leafnode_host);
        page_number(page, "port", leafnodes->port);
        page_seconds_at(page, "auth_timeout", &options->leafnode_auth_timeout_ns);
    }
    if (options->leaf_remote_count > 0)
        page_open(page, "remotes", '[');
    for (size_t i = 0; i < options->leaf_remote_count; i++) {
        const struct leaf_remote *remote = &options->leaf_remotes[i];

        put_remote(page, remote, leafnodes_find_hub(leafnodes, remote) != NULL);
    }
    if (options->leaf_remote_count > 0)
        page_close(page, ']');
    page_close(page, '}');
}

static void put_client_traffic(struct page *page, const struct monitor_facts *facts)
{
    struct shard_stats of_clients = traffic_of_clients(facts->broker, &facts->usage.sum);

    page_number(page, "in_client_msgs", of_clients.in_msgs);
    page_number(page, "in_client_bytes", of_clients.in_bytes);
    page_number(page, "out_client_msgs", of_clients.out_msgs);
    page_number(page, "out_client_bytes", of_clients.out_bytes);
}

/* Splits a counter by the kind of connection. */
static void put_by_kind(struct page *page, const char *name, uint64_t sum, uint64_t of_routes,
                        uint64_t of_leafs)
{
    page_open(page, name, '{');
    /* The counters are not read at the same moment, so the parts may exceed the total. */
    page_number(page, "clients", sum > of_routes + of_leafs ? sum - of_routes - of_leafs : 0);
    page_number(page, "routes", of_routes);
    page_number(page, "gateways", 0);
    page_number(page, "leafs", of_leafs);
    page_close(page, '}');
}

/* Writes the object "natter", which nats-server does not have. Lookup daemons read it, and derive the problems of
 * the node from it (lookupd/registry/members/condition.h). */
static void put_condition(struct page *page, const struct monitor_facts *facts)
{
    page_open(page, "natter", '{');
    if (broker_is_leaving(facts->broker))
        page_str(page, "state", "draining");
    page_flag(page, "reload_refused", facts->is_reload_refused);
    page_open(page, "problems", '{');
    page_str_if(page, "no_keys", &facts->keys_problem);
    page_str_if(page, "subscription_limit", &facts->limit_problem);
    page_str_if(page, "gateways", &facts->gateway_problem);
    page_str_if(page, "inbox_prefix", &facts->inbox_problem);
    page_str_if(page, "logins", &facts->login_problem);
    page_str_if(page, "response_denied", &facts->reply_problem);
    MODULES_WITH (entry, problem)
        page_str_if(page, entry->name, &(const char *){entry->module->problem(facts->home)});
    page_close(page, '}');
    MODULES_WITH (entry, put_page)
        entry->module->put_page(facts->home, NULL, page);
    page_number(page, "memory_used", facts->memory_used_bytes);
    page_number(page, "memory_limit", facts->memory_limit_bytes);
    page_flag(page, "memory_full", facts->is_full);
    page_number(page, "members", facts->members);
    page_number(page, "members_unreachable", facts->members_unreachable);
    page_open(page, "lock_wait_ns", '[');
    for (uint64_t i = 0; i < facts->shards; i++)
        page_number(page, NULL, facts->lock_wait_ns[i]);
    page_close(page, ']');
    put_last_values(page, &facts->broker->accounts, NULL);
    put_losses(page, &facts->broker->losses);
    put_outages(page, facts->broker);
    page_close(page, '}');
}

/* --- the page ---------------------------------------------------------------------------------- */

void varz_write(struct request *request)
{
    const struct monitor_facts *facts = &request->facts;
    const struct broker *broker = facts->broker;
    const struct shard_stats *sum = &facts->usage.sum;
    struct page *page = &request->page;

    request_begin(request);
    put_identity(request);
    page_fields(page, limits, COUNT(limits), facts->options);
    put_cluster(request);
    put_leafnodes(request);
    put_websocket(request);
    for (enum port_kind kind = PORT_OF_MODULES; kind < client_protocol_count; kind++) {
        if (client_protocol_transport(kind) == TRANSPORT_TCP)
            put_module_port(request, kind);
    }
    page_open(page, "gateway", '{'); /* natter has neither gateways nor JetStream */
    page_close(page, '}');
    page_open(page, "jetstream", '{');
    page_close(page, '}');
    page_wall_time(page, "start", facts->usage.started_wall_ns);
    page_wall_time(page, "config_load_time", facts->configured_wall_ns);
    page_uptime(page, "uptime", facts->usage.uptime_ns);
    page_number(page, "cores", facts->usage.cores);
    page_real(page, "cpu", facts->usage.cpu_percent);
    page_fields(page, counters, COUNT(counters), facts);
    put_client_traffic(page, facts);
    put_by_kind(page, "slow_consumer_stats", sum->slow_consumers, sum->slow_routes,
                sum->slow_leafs);
    page_number(page, "stalled_clients", sum->stalled);
    page_number(page, "stale_connections", sum->stale);
    put_by_kind(page, "stale_connection_stats", sum->stale, sum->stale_routes, sum->stale_leafs);
    put_requests(request);
    put_condition(page, facts);
    if (auth_is_external(facts->options->auth))
        facts->options->auth->authority->put_node(page, facts->options->auth);
    if (broker->has_system)
        page_str(page, "system_account", broker->system.name);
    request_end(request);
}
