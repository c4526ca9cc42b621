/* /metrics: the daemon and its nodes in the Prometheus text format. */
#include "lib/base/metrics.h"
#include "lib/nats/version.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"
#include "lookupd/registry/members/lost_nodes.h"
#include "lookupd/registry/members/member.h"

#include <stddef.h>
#include <stdio.h>

#define DAEMON "natter_lookupd_"
#define NODE "natter_node_"

/* --- the daemon ------------------------------------------------------------------------------- */

/* Fields of struct registry_counts. */
static const struct metric counters[] = {
#define COUNTER(name, field, help)                                                                 \
    {DAEMON name, "counter", help, offsetof(struct registry_counts, field)}
    COUNTER("nodes_joined_total", joined, "Servers registered."),
    COUNTER("nodes_left_total", left, "Servers that left after an announced shutdown."),
    COUNTER("nodes_lost_total", lost, "Servers that left without notice."),
    COUNTER("registrations_refused_total", refused, "Connections rejected before they registered."),
    COUNTER("interest_total", interest, "Interest changes received."),
    COUNTER("interest_ignored_total", interest_over,
            "Interest changes ignored: invalid, or beyond max_subjects or max_memory."),
    COUNTER("load_reports_total", loads, "Load reports received."),
    COUNTER("dns_answers_total", dns_answers, "DNS queries answered, including errors."),
    COUNTER("dns_not_found_total", dns_not_found, "DNS queries for names that do not exist."),
    COUNTER("dns_failed_total", dns_failed,
            "DNS queries that failed because the daemon did not know the answer."),
    COUNTER("dns_refused_total", dns_refused,
            "DNS queries refused: invalid, unsupported, or for another domain."),
    COUNTER("dns_truncated_total", dns_truncated, "Truncated DNS responses."),
    COUNTER("dns_ignored_total", dns_ignored, "Messages to the DNS port that were not queries."),
#undef COUNTER
};

static void put_http_answers(struct buffer *out, const struct api_facts *facts)
{
    metrics_put_head(out, DAEMON "http_answers_total", "counter",
                     "HTTP responses by status class.");
    for (unsigned class = 1; class < 6; class++) {
        buffer_printf(out, DAEMON "http_answers_total{class=\"%uxx\"} ", class);
        buffer_put_u64(out, facts->http_answers[class]);
        buffer_put_str(out, "\n");
    }
}

static void put_daemon_metrics(struct buffer *out, struct registry *registry,
                               const struct api_facts *facts)
{
    metrics_put_head(out, DAEMON "build_info", "gauge", "Version of the running binary.");
    metrics_put_label(out, DAEMON "build_info{version=", NATTER_VERSION);
    buffer_put_str(out, "} 1\n");
    metrics_put_single(out, DAEMON "start_time_seconds", "gauge", "Start time, as Unix time.",
                       registry->started_wall_ns / 1000000000);
    metrics_put_single(out, DAEMON "reload_refused", "gauge",
                       "1 while the configuration file is invalid.",
                       facts->process.is_reload_refused);
    metrics_put_single(out, DAEMON "reloads_refused_total", "counter",
                       "Reloads rejected because the configuration was invalid.",
                       facts->process.reloads_refused);
    metrics_put_single(out, DAEMON "subjects", "gauge",
                       "Subjects with subscribers, in all accounts and clusters.",
                       subjects_count(&registry->subjects));
    metrics_put_single(out, DAEMON "subject_bytes", "gauge", "Memory used for subjects.",
                       registry->subjects.bytes);
    metrics_put_single(out, DAEMON "subject_bytes_max", "gauge",
                       "Memory limit for subjects; 0 means unlimited.",
                       registry->options->max_subject_bytes);
    metrics_put_single(out, DAEMON "nodes_incomplete", "gauge",
                       "Nodes with subjects that were ignored because of a limit.",
                       ignored_interest_count_members(registry));
    metrics_put_single(out, DAEMON "tombstones", "gauge", "Nodes that left recently.",
                       registry->tombstones.count);
    metrics_put_single(out, DAEMON "events_total", "counter", "Changes in the event log.",
                       registry->events.last);
    metrics_put_struct(out, counters, sizeof counters / sizeof counters[0], &registry->counts);
    metrics_put_log_events(out, DAEMON "log_events_total");
    metrics_put_lost_lines(out, DAEMON "log_lost_lines_total");
    tls_report_write(&facts->certificates, DAEMON, out);
    put_http_answers(out, facts);
    metrics_put_single(out, DAEMON "http_connections", "gauge", "Open HTTP connections.",
                       facts->http_connections);
    metrics_put_single(out, DAEMON "event_streams", "gauge", "Clients streaming /events.",
                       facts->http_streams);
    metrics_put_single(out, DAEMON "http_blocked_requests", "gauge",
                       "Blocking queries waiting for a service to change.", facts->http_blocked);
    metrics_put_single(out, DAEMON "resident_memory_bytes", "gauge", "Memory of the process.",
                       facts->resident_bytes);
}

/* --- nodes by cluster and state --------------------------------------------------------------- */

#define STATES (MEMBER_TOMBSTONED + 1)

/* Counts and marks <first> and the later members of its cluster. */
static void put_cluster(struct buffer *out, const struct registry *registry, struct member *first)
{
    unsigned counts[STATES] = {0};

    for (struct member *m = first; m != NULL; m = m->next) {
        if (strcmp(member_cluster(m), member_cluster(first)) == 0)
            counts[member_state(registry, m)] += member_mark(m, registry->marks);
    }
    for (int state = 0; state < STATES; state++) {
        metrics_put_label(out, DAEMON "nodes{cluster=", member_cluster(first));
        metrics_put_label(out, ",state=", member_state_name((enum member_state)state));
        buffer_printf(out, "} %u\n", counts[state]);
    }
}

static void put_nodes_by_state(struct buffer *out, struct registry *registry)
{
    metrics_put_head(out, DAEMON "nodes", "gauge", "Registered nodes, by cluster and state.");
    registry->marks++;
    for (struct member *m = registry->members; m != NULL; m = m->next) {
        if (m->mark != registry->marks)
            put_cluster(out, registry, m);
    }
}

/* --- nodes that have disappeared -------------------------------------------------------------- */

static void put_lost_nodes(struct buffer *out, const struct registry *registry)
{
    metrics_put_head(out, DAEMON "lost_node_time_seconds", "gauge",
                     "When a node disappeared without notice. Exported while that is a problem.");
    for (const struct tombstone *t = registry->tombstones.first; t != NULL; t = t->next) {
        if (!lost_nodes_is_problem(registry, t) ||
            tombstone_is_leaf(t)) /* tenants raise no alert */
            continue;
        metrics_put_label(out, DAEMON "lost_node_time_seconds{node=", t->name);
        metrics_put_label(out, ",id=", t->id);
        metrics_put_label(out, ",cluster=", t->cluster);
        metrics_put_label(out, ",reason=", departure_name(t->reason));
        buffer_printf(out, "} %llu\n", (unsigned long long)(t->since_wall_ns / CLOCK_NS_PER_SEC));
    }
    metrics_put_head(out, DAEMON "crashed_node", "gauge",
                     "1 for ten minutes if a lost node was restarted or replaced.");
    for (size_t i = 0; i < registry->incidents.count; i++) {
        const char *const *texts = registry->incidents.entries[i].incident->texts;

        if (!lost_nodes_is_crash(registry, i))
            continue;
        metrics_put_label(out, DAEMON "crashed_node{node=", texts[INCIDENT_NODE]);
        metrics_put_label(out, ",id=", texts[INCIDENT_NODE_ID]);
        metrics_put_label(out, ",cluster=", texts[INCIDENT_CLUSTER]);
        buffer_put_str(out, "} 1\n");
    }
}

/* --- each node -------------------------------------------------------------------------------- */

/* Fields of struct load. */
static const struct metric node_metrics[] = {
#define METRIC(name, type, field, help) {NODE name, type, help, offsetof(struct load, field)}
    METRIC("connections", "gauge", connections, "Connected clients."),
    METRIC("subscriptions", "gauge", subscriptions, "Subscriptions."),
    METRIC("resident_memory_bytes", "gauge", mem_bytes, "Memory of the process."),
    METRIC("slow_consumers_total", "counter", slow_consumers, "Slow consumers disconnected."),
    METRIC("in_msgs_total", "counter", all[LOAD_IN_MSGS], "Messages received."),
    METRIC("in_bytes_total", "counter", all[LOAD_IN_BYTES], "Bytes received."),
    METRIC("out_msgs_total", "counter", all[LOAD_OUT_MSGS], "Messages sent."),
    METRIC("out_bytes_total", "counter", all[LOAD_OUT_BYTES], "Bytes sent."),
    METRIC("client_in_msgs_total", "counter", of_clients[LOAD_IN_MSGS],
           "Messages received from clients."),
    METRIC("client_in_bytes_total", "counter", of_clients[LOAD_IN_BYTES],
           "Bytes received from clients."),
    METRIC("client_out_msgs_total", "counter", of_clients[LOAD_OUT_MSGS],
           "Messages sent to clients."),
    METRIC("client_out_bytes_total", "counter", of_clients[LOAD_OUT_BYTES],
           "Bytes sent to clients."),
    METRIC("route_in_msgs_total", "counter", of_routes[LOAD_IN_MSGS],
           "Messages received from other nodes."),
    METRIC("route_in_bytes_total", "counter", of_routes[LOAD_IN_BYTES],
           "Bytes received from other nodes."),
    METRIC("route_out_msgs_total", "counter", of_routes[LOAD_OUT_MSGS],
           "Messages sent to other nodes."),
    METRIC("route_out_bytes_total", "counter", of_routes[LOAD_OUT_BYTES],
           "Bytes sent to other nodes."),
#undef METRIC
};

static void put_node_labels(struct buffer *out, const char *name, const struct member *m)
{
    buffer_put_str(out, name);
    metrics_put_label(out, "{node=", member_name(m));
    metrics_put_label(out, ",id=", m->info.server_id);
    metrics_put_label(out, ",cluster=", member_cluster(m));
    metrics_put_label(out, ",zone=", m->zone);
    buffer_put_str(out, "} ");
}

/* Leaves out nodes that have not reported yet. */
static void put_node_metric(struct buffer *out, const struct registry *registry,
                            const struct metric *metric)
{
    metrics_put_head(out, metric->name, metric->type, metric->help);
    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        if (m->load.at_wall_ns == 0)
            continue;
        put_node_labels(out, metric->name, m);
        buffer_put_u64(out, metrics_read(metric, &m->load));
        buffer_put_str(out, "\n");
    }
}

static void put_cpu_metric(struct buffer *out, const struct registry *registry)
{
    metrics_put_head(out, NODE "cpu_percent", "gauge", "CPU usage; 100 is one full core.");
    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        if (m->load.at_wall_ns == 0)
            continue;
        put_node_labels(out, NODE "cpu_percent", m);
        buffer_printf(out, "%g\n", m->load.cpu);
    }
}

static void put_subjects_metric(struct buffer *out, const struct registry *registry)
{
    metrics_put_head(out, NODE "subjects", "gauge", "Subscribed pairs of subject and queue group.");
    for (const struct member *m = registry->members; m != NULL; m = m->next) {
        put_node_labels(out, NODE "subjects", m);
        buffer_put_u64(out, member_subject_count(m));
        buffer_put_str(out, "\n");
    }
}

/* --- GET /metrics ----------------------------------------------------------------------------- */

#define NODE_METRICS (sizeof node_metrics / sizeof node_metrics[0])
#define PART_BYTES ((size_t)64 << 10) /* no further metric is begun in a part of this size */

/* Appends metrics of the nodes, beginning with number *next. Returns whether any are left. */
static bool put_part(const struct registry *registry, unsigned *next, struct buffer *out)
{
    for (; *next < NODE_METRICS + 2 && out->len < PART_BYTES; ++*next) {
        if (*next < NODE_METRICS)
            put_node_metric(out, registry, &node_metrics[*next]);
        else if (*next == NODE_METRICS)
            put_cpu_metric(out, registry);
        else
            put_subjects_metric(out, registry);
    }
    return *next < NODE_METRICS + 2;
}

void api_metrics(struct api_call *call)
{
    struct api_reply *reply = call->reply;

    reply->content_type = METRICS_CONTENT_TYPE;
    put_daemon_metrics(&reply->body, call->registry, call->facts);
    put_nodes_by_state(&reply->body, call->registry);
    put_lost_nodes(&reply->body, call->registry);
    for (const struct api_module *const *m = call->facts->modules; *m != NULL; m++) {
        if ((*m)->put_metrics != NULL)
            (*m)->put_metrics(call);
    }
    if (put_part(call->registry, &reply->part, &reply->body))
        reply->put_part = put_part;
}
