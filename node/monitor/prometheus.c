/* /metrics: counters in Prometheus's text format.
 *
 * metrics_write() writes the node's metrics at once, on the main thread. Those of modules for each account follow in
 * steps, since there can be very many. A plain uint64_t of struct monitor_facts needs only a row in <metrics>. Each
 * metric with labels has a function. */
#include "lib/base/metrics.h"
#include "lib/nats/version.h"
#include "lib/net/address.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/monitor/handlers.h"

#include <stddef.h>
#include <string.h>

#define METRIC(name, type, field, help)                                                            \
    {"natter_" name, type, help, offsetof(struct monitor_facts, field)}

static const struct metric metrics[] = {
    METRIC("reloads_refused_total", "counter", reloads_refused,
           "Reloads that changed nothing because the configuration was invalid."),
    METRIC("token_key_failures_total", "counter", token_key_failures,
           "Failed attempts to read or fetch JWT verification keys."),
    METRIC("token_keys_failing", "gauge", token_keys_failing,
           "JWT key files and URLs whose last read failed."),
    METRIC("auth_unavailable_total", "counter", auth_unavailable,
           "Logins that failed because a service, a resolver or keys were unavailable."),
    METRIC("connections", "gauge", connections, "Connected clients."),
    METRIC("connections_total", "counter", total_connections, "Clients that have connected."),
    METRIC("subscriptions", "gauge", subscriptions, "Subscriptions of clients."),
    METRIC("accounts", "gauge", accounts, "Accounts."),
    METRIC("routes", "gauge", routes, "Connected nodes."),
    METRIC("in_msgs_total", "counter", usage.sum.in_msgs, "Messages received."),
    METRIC("in_bytes_total", "counter", usage.sum.in_bytes, "Bytes of messages received."),
    METRIC("out_msgs_total", "counter", usage.sum.out_msgs, "Messages sent."),
    METRIC("out_bytes_total", "counter", usage.sum.out_bytes, "Bytes of messages sent."),
    METRIC("slow_consumers_total", "counter", usage.sum.slow_consumers,
           "Clients and routes closed as slow consumers."),
    METRIC("rate_limit_delayed_msgs_total", "counter", usage.sum.delayed,
           "Messages delayed by a rate limit."),
    METRIC("resident_memory_bytes", "gauge", usage.mem_bytes, "Resident memory of the process."),
    METRIC("memory_used_bytes", "gauge", memory_used_bytes,
           "Memory that counts against natter_memory_limit_bytes."),
    METRIC("memory_refused_clients_total", "counter", refused_for_memory,
           "New clients rejected under memory pressure."),
    METRIC("memory_closed_connections_total", "counter", closed_for_memory,
           "Connections closed under memory pressure."),
    METRIC("cluster_members", "gauge", members, "Nodes of the cluster, this one included."),
    METRIC("cluster_members_unreachable", "gauge", members_unreachable,
           "Nodes of the cluster that this node has no route to."),
    METRIC("route_in_msgs_total", "counter", of_routes.in_msgs,
           "Messages received from other nodes and lookup daemons."),
    METRIC("route_in_bytes_total", "counter", of_routes.in_bytes,
           "Bytes of messages received from other nodes and lookup daemons."),
    METRIC("route_out_msgs_total", "counter", of_routes.out_msgs,
           "Messages sent to other nodes and lookup daemons."),
    METRIC("route_out_bytes_total", "counter", of_routes.out_bytes,
           "Bytes of messages sent to other nodes and lookup daemons."),
    METRIC("leafnodes", "gauge", leafnodes, "Connected leaf nodes and hubs."),
    METRIC("leafnode_in_msgs_total", "counter", usage.sum.leaf_in_msgs,
           "Messages received from leaf nodes and hubs."),
    METRIC("leafnode_in_bytes_total", "counter", usage.sum.leaf_in_bytes,
           "Bytes of messages received from leaf nodes and hubs."),
    METRIC("leafnode_out_msgs_total", "counter", usage.sum.leaf_out_msgs,
           "Messages sent to leaf nodes and hubs."),
    METRIC("leafnode_out_bytes_total", "counter", usage.sum.leaf_out_bytes,
           "Bytes of messages sent to leaf nodes and hubs."),
};

#undef METRIC
#define METRIC(field, help)                                                                        \
    {"natter_client_" #field "_total", "counter", help, offsetof(struct shard_stats, field)}

static const struct metric client_metrics[] = {
    METRIC(in_msgs, "Messages received from clients."),
    METRIC(in_bytes, "Bytes of messages received from clients."),
    METRIC(out_msgs, "Messages sent to clients."),
    METRIC(out_bytes, "Bytes of messages sent to clients."),
};

#undef METRIC

static void put_lock_waits(const struct monitor_facts *facts, struct buffer *out)
{
    uint64_t wait_ns = 0;

    for (uint64_t i = 0; i < facts->shards; i++)
        wait_ns += facts->lock_wait_ns[i];
    metrics_put_head(out, "natter_lock_wait_seconds_total", "counter",
                     "Time that shards have waited for each other's locks.");
    buffer_printf(out, "natter_lock_wait_seconds_total %.6f\n", (double)wait_ns / 1e9);
}

/* Every reason has a series from the start, even at 0. If a series first appeared with the value 5, increase() in
 * Prometheus would miss these five losses. */
static void put_lost(const struct losses *losses, struct buffer *out)
{
    metrics_put_head(out, "natter_messages_lost_total", "counter", "Lost messages, by reason.");
    for (enum loss reason = LOSS_NONE + 1; reason < LOSS_COUNT; reason++) {
        metrics_put_label(out, "natter_messages_lost_total{reason=", loss_name(reason));
        buffer_printf(out, "} %llu\n", (unsigned long long)atomic_load(&losses->by_reason[reason]));
    }
    metrics_put_single(out, "natter_messages_perhaps_lost_total", "counter",
                       "Messages written to a connection between its last PONG and its failure.",
                       atomic_load(&losses->perhaps));
}

static void put_end_user_limits(const struct broker *broker, struct buffer *out)
{
    metrics_put_head(out, "natter_end_user_limited_total", "counter",
                     "Times that an end user has reached a limit.");
    for (enum end_user_limit limit = END_USER_NO_LIMIT + 1; limit < END_USER_LIMITS; limit++) {
        metrics_put_label(out, "natter_end_user_limited_total{limit=", end_user_limit_names[limit]);
        buffer_printf(out, "} %llu\n",
                      (unsigned long long)atomic_load(&broker->limited_end_users[limit]));
    }
    metrics_put_single(out, "natter_revoked_clients_total", "counter",
                       "Clients that were closed because their tokens were revoked.",
                       atomic_load(&broker->revoked_clients));
}

#define ACCOUNT_LOST_SERIES_MAX 1000 /* /accstatz has all */

static void put_lost_by_account(const struct accounts *accounts, struct buffer *out)
{
    unsigned left = ACCOUNT_LOST_SERIES_MAX;

    metrics_put_head(out, "natter_account_messages_lost_total", "counter",
                     "Lost messages, by account and reason.");
    for (const struct account *a = accounts->first; a != NULL && left > 0;
         a = accounts_next_in(a, ACCOUNTS_TROUBLED)) {
        for (enum loss reason = LOSS_NONE + 1; reason < LOSS_COUNT && left > 0; reason++) {
            uint64_t count = atomic_load(&a->losses.by_reason[reason]);

            if (count == 0)
                continue;
            metrics_put_label(out, "natter_account_messages_lost_total{account=", a->name);
            metrics_put_label(out, ",reason=", loss_name(reason));
            buffer_printf(out, "} %llu\n", (unsigned long long)count);
            left--;
        }
    }
}

/* One series for each reason, so that an alert can name it. */
static void put_alone(enum admission_state state, struct buffer *out)
{
    static const char name[] = "natter_cluster_alone";

    metrics_put_head(out, name, "gauge",
                     "1 if this node is isolated from other nodes of its cluster, by reason.");
    for (int i = ADMISSION_REFUSED; i <= ADMISSION_UNREACHABLE; i++) {
        metrics_put_label(
            out, "natter_cluster_alone{reason=", admission_reason((enum admission_state)i));
        buffer_printf(out, "} %d\n", i == (int)state);
    }
}

/* Whether an earlier remote has the same labels. Prometheus would refuse the whole document. */
static bool is_repeated(const struct options *options, size_t i)
{
    const struct leaf_remote *remotes = options->leaf_remotes;
    const struct seed_url *url = &remotes[i].urls.items[0];

    for (size_t k = 0; k < i; k++) {
        if (remotes[k].urls.items[0].port == url->port &&
            strcmp(remotes[k].urls.items[0].host, url->host) == 0 &&
            strcmp(remotes[k].account, remotes[i].account) == 0)
            return true;
    }
    return false;
}

static void put_remote(struct buffer *out, const char *name, const struct leaf_remote *remote,
                       double value)
{
    char address[ADDRESS_URL_SIZE];

    address_to_url(remote->urls.items[0].host, remote->urls.items[0].port, address);
    buffer_put_str(out, name);
    metrics_put_label(out, "{account=", remote->account);
    metrics_put_label(out, ",remote=", address);
    buffer_printf(out, "} %g\n", value);
}

/* One series for each of leafnodes.remotes, so that an alert can name the hub. */
static void put_remotes(const struct monitor_facts *facts, struct buffer *out)
{
    const struct options *options = facts->options;
    const struct leafnodes *leafnodes = facts->broker->leafnodes;

    metrics_put_head(out, "natter_leafnode_up", "gauge",
                     "1 if this leaf node is connected to the hub.");
    for (size_t i = 0; i < options->leaf_remote_count; i++) {
        const struct leaf_remote *remote = &options->leaf_remotes[i];

        if (!is_repeated(options, i))
            put_remote(out, "natter_leafnode_up", remote,
                       leafnodes_find_hub(leafnodes, remote) != NULL);
    }
    metrics_put_head(out, "natter_leafnode_rtt_seconds", "gauge", "Round trip time to the hub.");
    for (size_t i = 0; i < options->leaf_remote_count; i++) {
        const struct leaf_remote *remote = &options->leaf_remotes[i];
        const struct leaf *leaf = leafnodes_find_hub(leafnodes, remote);

        if (leaf != NULL && leaf->peer.rtt_ns > 0 && !is_repeated(options, i))
            put_remote(out, "natter_leafnode_rtt_seconds", remote, (double)leaf->peer.rtt_ns / 1e9);
    }
}

static uint64_t count_protocol_mismatches(const struct broker *broker)
{
    uint64_t count = 0;

    for (const struct route *r = broker->cluster == NULL ? NULL : broker->cluster->routes;
         r != NULL; r = r->next)
        count += r->link.is_registered && r->link.has_other_protocol;
    for (const struct leaf *l = broker->leafnodes == NULL ? NULL : broker->leafnodes->first;
         l != NULL; l = l->next)
        count += l->link.is_registered && l->link.has_other_protocol;
    return count;
}

static void put_protocols(const struct broker *broker, struct buffer *out)
{
    static const struct metric counts[PORT_COUNTS] = {
        {"natter_protocol_clients", "gauge", "Authenticated clients.", 0},
        {"natter_protocol_logins_total", "counter", "Clients that have authenticated.", 0},
        {"natter_protocol_forced_disconnects_total", "counter",
         "Clients closed for an error or a limit.", 0}};

    for (unsigned i = 0; i < PORT_COUNTS; i++) {
        metrics_put_head(out, counts[i].name, counts[i].type, counts[i].help);
        for (unsigned kind = 0; kind < client_protocol_count; kind++) {
            buffer_printf(out, "%s{protocol=\"%s\",port=\"%s\"} %llu\n", counts[i].name,
                          client_protocols[kind].name, client_protocols[kind].label,
                          (unsigned long long)broker->port_counts[kind][i]);
        }
    }
}

static void put_problems(const struct monitor_facts *facts, struct buffer *out)
{
    metrics_put_head(out, "natter_problem", "gauge", "1 while /varz has a problem of this kind.");
    buffer_printf(out, "natter_problem{kind=\"logins\"} %d\n", facts->login_problem != NULL);
    buffer_printf(out, "natter_problem{kind=\"response_denied\"} %d\n",
                  facts->reply_problem != NULL);
    buffer_printf(out, "natter_problem{kind=\"subscription_limit\"} %d\n",
                  facts->limit_problem != NULL);
    buffer_printf(out, "natter_problem{kind=\"no_keys\"} %d\n", facts->keys_problem != NULL);
    buffer_printf(out, "natter_problem{kind=\"open_files\"} %d\n", facts->files_problem != NULL);
    buffer_printf(out, "natter_problem{kind=\"gateways\"} %d\n", facts->gateway_problem != NULL);
    buffer_printf(out, "natter_problem{kind=\"inbox_prefix\"} %d\n", facts->inbox_problem != NULL);
    MODULES_WITH (entry, problem)
        buffer_printf(out, "natter_problem{kind=\"%s\"} %d\n", entry->name,
                      entry->module->problem(facts->home) != NULL);
}

/* Prometheus wants all samples of a metric together, so each metric has its own pass over the accounts. */
struct account_metric {
    const struct module_entry *entry;
    size_t begun_count; /* of that module's metrics */
};

static void put_account_samples(struct request *request, struct account *account)
{
    const struct account_metric *metric = request->state;

    metric->entry->module->put_account_metric(metric->begun_count - 1, account,
                                              &request->reply.body);
}

static void begin_account_metric(struct request *request)
{
    struct account_metric *metric = request->state;

    for (; metric->entry->name != NULL; *metric = (struct account_metric){metric->entry + 1, 0}) {
        const struct module *module = metric->entry->module;

        if (module->put_account_metric != NULL &&
            module->put_account_metric(metric->begun_count++, NULL, &request->reply.body)) {
            request_list_accounts(request, put_account_samples, begin_account_metric);
            return;
        }
    }
}

void metrics_write(struct request *request)
{
    const struct monitor_facts *facts = &request->facts;
    const struct cluster *cluster = facts->broker->cluster;
    struct shard_stats of_clients = traffic_of_clients(facts->broker, &facts->usage.sum);
    struct buffer *out = &request->reply.body;
    struct account_metric *first = request_make_state(request, sizeof *first, NULL);

    if (first == NULL)
        return;
    request->class = REQUEST_METRICS;
    request->reply.content_type = METRICS_CONTENT_TYPE;
    metrics_put_head(out, "natter_build_info", "gauge",
                     "Version, name, id and cluster of this node.");
    metrics_put_label(out, "natter_build_info{version=", NATTER_VERSION);
    metrics_put_label(out, ",name=", facts->server_name);
    metrics_put_label(out, ",id=", facts->server_id);
    metrics_put_label(out, ",cluster=", cluster == NULL ? "" : cluster->name);
    buffer_put_str(out, "} 1\n");
    metrics_put_single(out, "natter_start_time_seconds", "gauge", "Start time, as Unix time.",
                       facts->usage.started_wall_ns / 1000000000);
    metrics_put_single(out, "natter_protocol_mismatches", "gauge",
                       "Connected natter servers with another protocol version.",
                       count_protocol_mismatches(facts->broker));
    metrics_put_head(out, "natter_cpu_percent", "gauge", "CPU usage in percent of one core.");
    buffer_printf(out, "natter_cpu_percent %g\n", facts->usage.cpu_percent);
    metrics_put_struct(out, metrics, sizeof metrics / sizeof metrics[0], facts);
    metrics_put_struct(out, client_metrics, sizeof client_metrics / sizeof client_metrics[0],
                       &of_clients);
    put_alone(facts->admission, out);
    metrics_put_single(out, "natter_ready", "gauge", "1 if clients can connect.",
                       facts->unready == NULL);
    metrics_put_single(out, "natter_draining", "gauge", "1 while the node is shutting down.",
                       facts->is_stopping);
    metrics_put_single(out, "natter_reload_refused", "gauge",
                       "1 while the configuration file is invalid.", facts->is_reload_refused);
    metrics_put_single(out, "natter_memory_full", "gauge",
                       "1 while the node has no memory for new clients.", facts->is_full);
    if (facts->memory_limit_bytes != 0) {
        metrics_put_single(out, "natter_memory_limit_bytes", "gauge",
                           "Memory limit. Backpressure starts at 85%, and at 100% the node closes "
                           "connections, stalled ones first.",
                           facts->memory_limit_bytes);
    }
    put_remotes(facts, out);
    put_lost(&facts->broker->losses, out);
    put_lost_by_account(&facts->broker->accounts, out);
    put_end_user_limits(facts->broker, out);
    put_lock_waits(facts, out);
    put_protocols(facts->broker, out);
    put_problems(facts, out);
    MODULES_CALL(put_metrics, facts->home, out);
    tls_report_write(&facts->certificates, "natter_", out);
    metrics_put_log_events(out, "natter_log_events_total");
    metrics_put_lost_lines(out, "natter_log_lost_lines_total");
    first->entry = modules;
    begin_account_metric(request);
}
