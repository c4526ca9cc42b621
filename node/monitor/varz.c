/* /varz: the node's identity, options and counters.
 *
 * varz_write(), at the end of this file, writes the whole document at once from request->facts. The fields are those of
 * nats-server, because its tools read them: "gomaxprocs", for example, is the number of shards. New fields that only
 * natter has belong in put_condition(). */
#include "lib/base/clock.h"
#include "lib/base/text.h"
#include "lib/nats/version.h"
#include "lib/net/address.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/gossip.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/monitor/handlers.h"

#include <stddef.h>
#include <string.h>

#define FACT(field) offsetof(struct monitor_facts, field)
#define OPTION(field) offsetof(struct options, field)
#define COUNT(rows) (sizeof(rows) / sizeof((rows)[0]))

static const struct doc_field limits[] = {
    {"max_connections", doc_i64_at, OPTION(max_connections)},
    {"max_subscriptions", doc_i64_at, OPTION(max_subscriptions)},
    {"ping_interval", doc_i64_at, OPTION(ping_interval_ns)},
    {"ping_max", doc_i64_at, OPTION(ping_max)},
    {"max_control_line", doc_i64_at, OPTION(max_control_line)},
    {"max_payload", doc_i64_at, OPTION(max_payload)},
    {"max_pending", doc_i64_at, OPTION(max_pending)},
    {"tls_timeout", doc_seconds_at, OPTION(tls.timeout_ns)},
    {"write_deadline", doc_i64_at, OPTION(write_deadline_ns)},
};

static const struct doc_field counters[] = {
    {"mem", doc_u64_at, FACT(usage.mem_bytes)},
    {"gomaxprocs", doc_u64_at, FACT(shards)},
    {"connections", doc_u64_at, FACT(connections)},
    {"total_connections", doc_u64_at, FACT(total_connections)},
    {"routes", doc_u64_at, FACT(routes)},
    {"remotes", doc_u64_at, FACT(routes)},
    {"leafnodes", doc_u64_at, FACT(leafnodes)},
    {"in_msgs", doc_u64_at, FACT(usage.sum.in_msgs)},
    {"out_msgs", doc_u64_at, FACT(usage.sum.out_msgs)},
    {"in_bytes", doc_u64_at, FACT(usage.sum.in_bytes)},
    {"out_bytes", doc_u64_at, FACT(usage.sum.out_bytes)},
    {"slow_consumers", doc_u64_at, FACT(usage.sum.slow_consumers)},
    {"subscriptions", doc_u64_at, FACT(subscriptions)},
};

/* --- parts ------------------------------------------------------------------------------------- */

/* Writes the URLs that the clients of one port are told, such as "connect_urls": this node's, then those of the
 * others. */
static void put_urls(struct doc *doc, const struct broker *broker, enum port_kind kind)
{
    const struct server_urls lists[] = {broker_urls_for(&broker->own_urls[kind], ""),
                                        broker_urls_for(&broker->cluster_urls[kind], "")};

    if (lists[1].count == 0)
        return; /* the node is alone, so clients are sent no URLs at all */
    doc_open(doc, client_protocols[kind].urls_name, '[');
    for (size_t i = 0; i < COUNT(lists); i++) {
        for (size_t url = 0; url < lists[i].count; url++)
            doc_str(doc, NULL, lists[i].items[url]);
    }
    doc_close(doc, ']');
}

/* Writes words that are separated by blanks as a list, or nothing if there are none. */
static void put_words(struct doc *doc, const char *name, const char *words)
{
    struct bytes rest = bytes_trim(bytes_of_str(text_or_empty(words)));
    struct bytes word;

    if (rest.len == 0)
        return;
    doc_open(doc, name, '[');
    while (bytes_take_word(&rest, &word))
        doc_text(doc, NULL, word);
    doc_close(doc, ']');
}

/* Writes when the certificate chain of <port> expires. <port> is the label that node_load_tls() has given it. */
static void put_expiry(struct request *request, const char *port)
{
    const struct tls_report *report = &request->facts.certificates;

    for (size_t i = 0; i < report->count; i++) {
        if (strcmp(report->certificates[i].port, port) == 0)
            doc_wall_time(&request->doc, "tls_cert_not_after",
                          report->certificates[i].expires_s * CLOCK_NS_PER_SEC);
    }
}

static void put_identity(struct request *request)
{
    const struct monitor_facts *facts = &request->facts;
    const struct options *options = facts->options;
    bool has_tls = tls_is_configured(&options->tls);
    struct doc *doc = &request->doc;

    doc_str(doc, "server_name", facts->server_name);
    put_words(doc, "tags", options->server_tags);
    doc_str(doc, "version", NATTER_VERSION);
    doc_number(doc, "proto", 1);
    doc_str(doc, "go", NATTER_LANGUAGE);
    doc_str(doc, "host", options->host);
    doc_number(doc, "port", facts->port);
    if (options->auth != NULL && auth_asks(options->auth))
        doc_flag(doc, "auth_required", true);
    if (has_tls && !options->allow_non_tls)
        doc_flag(doc, "tls_required", true);
    if (has_tls && options->tls.verify)
        doc_flag(doc, "tls_verify", true);
    put_expiry(request, "clients");
    for (enum port_kind kind = 0; !options->no_advertise && kind < client_protocol_count; kind++)
        put_urls(doc, facts->broker, kind);
    doc_str(doc, "http_host", facts->http_host);
    doc_number(doc, "http_port", facts->http_port);
    doc_str(doc, "http_base_path", options->http_base_path);
    doc_number(doc, "https_port", facts->https_port);
    doc_seconds_at(doc, "auth_timeout",
                   &(int64_t){options->auth == NULL ? 0 : options->auth->timeout_ns});
}

static void put_address(struct doc *doc, const char *host, uint16_t port)
{
    char text[ADDRESS_URL_SIZE];

    address_to_url(host, port, text);
    doc_str(doc, NULL, text);
}

/* Writes the configured <routes>, without their passwords. A node that uses lookup daemons may have none. It then
 * lists the connected nodes instead, because tools show a cluster only if it has "urls". */
static void put_routes(struct doc *doc, const struct seed_list *routes,
                       const struct cluster *cluster)
{
    struct route_url url;

    if (routes->count == 0 && cluster->registered_count == 0)
        return;
    doc_open(doc, "urls", '[');
    for (int64_t i = 0; i < routes->count; i++)
        put_address(doc, routes->items[i].host, routes->items[i].port);
    for (const struct route *r = cluster->routes; r != NULL && routes->count == 0; r = r->next) {
        if (cluster_has_node(r) && gossip_dial_url(r, &url))
            put_address(doc, url.host, url.port);
    }
    doc_close(doc, ']');
}

static void put_cluster(struct request *request)
{
    const struct options *options = request->facts.options;
    const struct cluster *cluster = request->facts.broker->cluster;
    struct doc *doc = &request->doc;

    doc_open(doc, "cluster", '{');
    if (cluster == NULL) {
        doc_str_if(doc, "name", &options->cluster_name);
    } else {
        doc_str(doc, "name", cluster->name);
        doc_number(doc, "cluster_port", cluster->port);
        doc_number(doc, "pool_size", 1); /* connections for each node */
        doc_str(doc, "addr", options->cluster_host);
        doc_seconds_at(doc, "auth_timeout", &options->cluster_auth_timeout_ns);
        doc_seconds_at(doc, "tls_timeout", &options->cluster_tls.timeout_ns);
        put_routes(doc, &options->seeds, cluster);
        if (options_require_route_tls(options))
            doc_flag(doc, "tls_required", true);
        if (tls_is_configured(&options->cluster_tls))
            doc_flag(doc, "tls_verify", true); /* routes are always verified */
        put_expiry(request, "routes");
    }
    doc_close(doc, '}');
}

static void put_websocket(struct request *request)
{
    const struct options *options = request->facts.options;
    struct doc *doc = &request->doc;

    doc_open(doc, "websocket", '{');
    if (options->websocket_port != 0) {
        doc_number(doc, "port", request->facts.broker->ports[PORT_WEBSOCKET]);
        doc_str(doc, "host", options->websocket_host);
        doc_str_if(doc, "advertise", &options->websocket_advertise);
        doc_flag(doc, "no_tls", options->websocket_no_tls);
        doc_flag(doc, "same_origin", options->websocket_login.origins.is_same);
        doc_i64_at(doc, "handshake_timeout", &options->websocket_timeout_ns);
        put_expiry(request, "websocket");
    }
    doc_close(doc, '}');
}

static void put_module_port(struct request *request, enum port_kind kind)
{
    const struct port_settings *own = client_protocol_settings(kind, request->facts.options);
    struct doc *doc = &request->doc;

    doc_open(doc, client_protocols[kind].name, '{');
    if (own->port != 0) {
        doc_str_if(doc, "host", &own->host);
        doc_number(doc, "port", request->facts.broker->ports[kind]);
        doc_str_if(doc, "advertise", &own->advertise);
        doc_str_if(doc, "no_auth_user", &own->no_auth_user);
        if (client_protocols[kind].put_varz != NULL)
            client_protocols[kind].put_varz(request->facts.options, doc);
        put_expiry(request, client_protocols[kind].label);
    }
    doc_close(doc, '}');
}

static void put_remote(struct doc *doc, const struct leaf_remote *remote, bool is_connected)
{
    doc_open(doc, NULL, '{');
    doc_str(doc, "local_account", remote->account);
    doc_open(doc, "urls", '[');
    for (int64_t i = 0; i < remote->urls.count; i++)
        put_address(doc, remote->urls.items[i].host, remote->urls.items[i].port);
    doc_close(doc, ']');
    if (remote->denied_exports != NULL || remote->denied_imports != NULL) {
        doc_open(doc, "deny", '{');
        put_words(doc, "exports", remote->denied_exports);
        put_words(doc, "imports", remote->denied_imports);
        doc_close(doc, '}');
    }
    doc_flag(doc, "connected", is_connected); /* only in natter */
    doc_close(doc, '}');
}

static void put_leafnodes(struct request *request)
{
    const struct options *options = request->facts.options;
    const struct leafnodes *leafnodes = request->facts.broker->leafnodes;
    struct doc *doc = &request->doc;

    doc_open(doc, "leaf", '{');
    if (options->leafnode_port != 0) {
        doc_str(doc, "host", options->leafnode_host);
        doc_number(doc, "port", leafnodes->port);
        doc_seconds_at(doc, "auth_timeout", &options->leafnode_auth_timeout_ns);
    }
    if (options->leaf_remote_count > 0)
        doc_open(doc, "remotes", '[');
    for (size_t i = 0; i < options->leaf_remote_count; i++) {
        const struct leaf_remote *remote = &options->leaf_remotes[i];

        put_remote(doc, remote, leafnodes_find_hub(leafnodes, remote) != NULL);
    }
    if (options->leaf_remote_count > 0)
        doc_close(doc, ']');
    doc_close(doc, '}');
}

static void put_client_traffic(struct doc *doc, const struct monitor_facts *facts)
{
    struct shard_stats of_clients = traffic_of_clients(facts->broker, &facts->usage.sum);

    doc_number(doc, "in_client_msgs", of_clients.in_msgs);
    doc_number(doc, "in_client_bytes", of_clients.in_bytes);
    doc_number(doc, "out_client_msgs", of_clients.out_msgs);
    doc_number(doc, "out_client_bytes", of_clients.out_bytes);
}

/* Splits a counter by the kind of connection. */
static void put_by_kind(struct doc *doc, const char *name, uint64_t sum, uint64_t of_routes,
                        uint64_t of_leafs)
{
    doc_open(doc, name, '{');
    /* The counters are not read at the same moment, so the parts may exceed the total. */
    doc_number(doc, "clients", sum > of_routes + of_leafs ? sum - of_routes - of_leafs : 0);
    doc_number(doc, "routes", of_routes);
    doc_number(doc, "gateways", 0);
    doc_number(doc, "leafs", of_leafs);
    doc_close(doc, '}');
}

/* Writes the object "natter", which nats-server does not have. Lookup daemons read it, and derive the problems of
 * the node from it (lookupd/registry/members/condition.h). */
static void put_condition(struct doc *doc, const struct monitor_facts *facts)
{
    doc_open(doc, "natter", '{');
    if (broker_is_leaving(facts->broker))
        doc_str(doc, "state", "draining");
    doc_flag(doc, "reload_refused", facts->is_reload_refused);
    doc_open(doc, "problems", '{');
    doc_str_if(doc, "no_keys", &facts->keys_problem);
    doc_str_if(doc, "open_files", &facts->files_problem);
    doc_str_if(doc, "subscription_limit", &facts->limit_problem);
    doc_str_if(doc, "gateways", &facts->gateway_problem);
    doc_str_if(doc, "inbox_prefix", &facts->inbox_problem);
    doc_str_if(doc, "logins", &facts->login_problem);
    doc_str_if(doc, "response_denied", &facts->reply_problem);
    MODULES_WITH (entry, problem)
        doc_str_if(doc, entry->name, &(const char *){entry->module->problem(facts->home)});
    doc_close(doc, '}');
    doc_open(doc, "lost_on_stop", '{');
    MODULES_WITH (entry, count_lost_on_stop)
        doc_number(doc, entry->name, entry->module->count_lost_on_stop(facts->home));
    doc_close(doc, '}');
    MODULES_WITH (entry, endpoint)
        entry->module->endpoint->put_extract(facts->home, doc);
    doc_number(doc, "memory_used", facts->memory_used_bytes);
    doc_number(doc, "memory_limit", facts->memory_limit_bytes);
    doc_flag(doc, "memory_full", facts->is_full);
    doc_number(doc, "members", facts->members);
    doc_number(doc, "members_unreachable", facts->members_unreachable);
    doc_open(doc, "lock_wait_ns", '[');
    for (uint64_t i = 0; i < facts->shards; i++)
        doc_number(doc, NULL, facts->lock_wait_ns[i]);
    doc_close(doc, ']');
    put_last_values(doc, &facts->broker->accounts, NULL);
    put_losses(doc, &facts->broker->losses);
    put_outages(doc, facts->broker);
    doc_close(doc, '}');
}

/* --- the endpoint ------------------------------------------------------------------------------ */

void varz_write(struct request *request)
{
    const struct monitor_facts *facts = &request->facts;
    const struct broker *broker = facts->broker;
    const struct shard_stats *sum = &facts->usage.sum;
    struct doc *doc = &request->doc;

    request_begin(request);
    put_identity(request);
    doc_fields(doc, limits, COUNT(limits), facts->options);
    put_cluster(request);
    put_leafnodes(request);
    put_websocket(request);
    for (enum port_kind kind = PORT_OF_MODULES; kind < client_protocol_count; kind++) {
        if (client_protocol_transport(kind) == TRANSPORT_TCP)
            put_module_port(request, kind);
    }
    doc_open(doc, "gateway", '{'); /* natter has neither gateways nor JetStream */
    doc_close(doc, '}');
    doc_open(doc, "jetstream", '{');
    doc_close(doc, '}');
    doc_wall_time(doc, "start", facts->usage.started_wall_ns);
    doc_wall_time(doc, "config_load_time", facts->configured_wall_ns);
    doc_uptime(doc, "uptime", facts->usage.uptime_ns);
    doc_number(doc, "cores", facts->usage.cores);
    doc_real(doc, "cpu", facts->usage.cpu_percent);
    doc_fields(doc, counters, COUNT(counters), facts);
    put_client_traffic(doc, facts);
    put_by_kind(doc, "slow_consumer_stats", sum->slow_consumers, sum->slow_routes, sum->slow_leafs);
    doc_number(doc, "stalled_clients", sum->stalled);
    doc_number(doc, "stale_connections", sum->stale);
    put_by_kind(doc, "stale_connection_stats", sum->stale, sum->stale_routes, sum->stale_leafs);
    put_requests(request);
    put_condition(doc, facts);
    if (auth_is_external(facts->options->auth))
        facts->options->auth->authority->put_node(doc, facts->options->auth);
    if (broker->has_system)
        doc_str(doc, "system_account", broker->system.name);
    request_end(request);
}
