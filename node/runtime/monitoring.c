#include "node/runtime/monitoring.h"

#include "lib/base/clock.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/leafnode/leaf.h"
#include "node/runtime/node.h"
#include "node/runtime/settings/settings_table.h"

/* --- data for the endpoints -------------------------------------------------------------------- */

/* For /startupz: true once the node has tried to reach the servers that it knows, even if they have refused it.
 * Otherwise Kubernetes would kill a node with a wrong cluster password, although a reload can repair that. */
static bool has_started(struct node *node)
{
    if (!node->has_started)
        node->has_started = !cluster_io_is_on(&node->cluster_io) ||
                            dial_targets_are_tried(&node->cluster_io.cluster.dial_targets);
    return node->has_started;
}

static bool has_room(struct node *node)
{
    int64_t max = node->options->max_connections;

    return max < 0 || broker_count_logins(&node->broker) < (uint64_t)max;
}

/* Returns why clients cannot connect, or should not. NULL: they can. */
static const char *find_unreadiness(struct node *node)
{
    const struct broker *broker = &node->broker;

    if (node->is_leaving || atomic_load(&broker->is_lame_duck))
        return "the node is shutting down";
    if (cluster_io_is_on(&node->cluster_io) && !node->cluster_io.cluster.admission.is_ready)
        return admission_explain(&node->cluster_io.cluster.admission);
    if (atomic_load(&broker->is_drained))
        return "the node is drained";
    if (!has_room(node))
        return "the node has max_connections clients";
    return broker_find_unready_module(&node->workers[SHARD_HOME].shard);
}

/* <event_ns> is 0 if the event has never happened. */
static bool is_recent(uint64_t event_ns, uint64_t age_ns_max)
{
    return event_ns != 0 && clock_now_ns() < event_ns + age_ns_max;
}

/* Authentication is unavailable if the node cannot check a login, for example because too many checks were queued. The
 * node reports that as a problem for this long, so that lookup daemons, which ask once per minute, cannot miss it. */
#define AUTH_UNAVAILABLE_NS (90 * CLOCK_NS_PER_SEC)

static const char *find_login_problem(struct node *node)
{
    if (key_sources_count_failing(&node->key_sources) > 0)
        return key_sources_find_problem(&node->key_sources, true);
    if (is_recent(node->broker.auth_unavailable_ns, AUTH_UNAVAILABLE_NS))
        return "The node could not check some logins. Search its log for \"auth.unavailable\".";
    return NULL;
}

/* How long the node reports that it has refused a subscription or a response. Clients do not retry these, so the event
 * may not repeat although the problem persists. */
#define REFUSAL_NS (600 * CLOCK_NS_PER_SEC)

static void collect_refusals(const struct broker *broker, struct monitor_facts *facts)
{
    if (is_recent(broker->subscription_limit_ns, REFUSAL_NS)) {
        facts->limit_problem = "A backend has reached limits.max_subscriptions (Helm: "
                               "serviceAccounts.maxSubscriptions). "
                               "Search the node's log for \"client.subscription_limit\".";
    }
    if (is_recent(broker->denied_response_ns, REFUSAL_NS)) {
        facts->reply_problem = "A response was denied. To respond after a reconnect, a pod needs "
                               "publish: [_REPLY.CALLER.>] in serviceAccounts.grants. "
                               "Search the node's log for \"client.response_denied\".";
    }
    if (is_recent(broker->wrong_inbox_ns, REFUSAL_NS)) {
        facts->inbox_problem = "A client gets no replies. Set its inbox prefix, which for a pod is "
                               "_REPLY.NAMESPACE, and for an end user _INBOX._user.NAME. "
                               "Search the node's log for \"client.wrong_inbox\".";
    }
}

/* A node counts as full for this long after it has refused a client for lack of memory or file descriptors. Otherwise
 * the state would flap, because a full node accepts a client whenever another one has left. */
#define FULL_NS (5 * CLOCK_NS_PER_SEC)

static bool is_full(const struct broker *broker)
{
    return atomic_load(&broker->base_memory_percent) >= FULL_FOR_END_USERS_PERCENT ||
           is_recent(broker->refused_for_memory_ns, FULL_NS);
}

static const char *find_files_problem(const struct node *node)
{
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        if (acceptor_is_out_of_files(&node->client_ports[kind].acceptor, FULL_NS))
            return "The node is out of file descriptors, so it rejects new clients. Raise its "
                   "limit of open files (ulimit -n), or add nodes.";
    }
    return NULL;
}

/* <cluster> is NULL if the node is alone. */
static void collect_cluster(const struct cluster *cluster, struct monitor_facts *facts)
{
    facts->members = 1;
    facts->admission = ADMISSION_ACCEPTED;
    if (cluster == NULL)
        return;
    facts->admission = cluster->admission.state;
    facts->of_routes = cluster_traffic(cluster, &facts->usage.sum);
    facts->members_unreachable = dial_targets_count_unreachable(&cluster->dial_targets);
    facts->members += facts->routes + facts->members_unreachable;
    for (const struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (r->is_accepted && r->info.gateway_url != NULL)
            facts->gateway_problem = ADMISSION_GATEWAY_PROBLEM;
    }
}

static void collect_facts(void *arg, struct monitor_facts *facts)
{
    struct node *node = arg;
    const struct broker *broker = &node->broker;
    bool is_encrypted = node->options->https_port != 0;
    unsigned port = monitor_port(&node->monitor);

    *facts = (struct monitor_facts){
        .server_id = broker->server_id,
        .server_name = broker->server_name,
        .is_stopping = atomic_load(&broker->is_lame_duck) || node->is_leaving,
        .has_started = has_started(node),
        .unready = find_unreadiness(node),
        .is_reload_refused = node->is_reload_refused,
        .token_key_failures = node->key_sources.failures,
        .token_keys_failing = key_sources_count_failing(&node->key_sources),
        .auth_unavailable = atomic_load(&broker->auth_unavailable),
        .files_problem = find_files_problem(node),
        .keys_problem = key_sources_find_problem(&node->key_sources, false),
        .login_problem = find_login_problem(node),
        .is_full = is_full(broker),
        .refused_for_memory = atomic_load(&broker->refused_for_memory),
        .closed_for_memory = atomic_load(&broker->closed_for_memory),
        .reloads_refused = node->reloads_refused,
        .connections = atomic_load(&broker->connections),
        .total_connections = atomic_load(&broker->total_connections),
        .subscriptions = atomic_load(&broker->accounts.subscriptions),
        .accounts = broker->accounts.count,
        .routes = broker->cluster == NULL ? 0 : broker->cluster->registered_count,
        .leafnodes = leafnodes_count(broker->leafnodes),
        .broker = broker,
        .home = &node->workers[0].shard,
        .options = node->options,
        .now_ns = clock_now_ns(),
        .shards = node->worker_count,
        .port = broker->ports[PORT_NATS],
        .http_host = monitoring_host(node->options),
        .http_port = is_encrypted ? 0 : port,
        .https_port = is_encrypted ? port : 0,
        .configured_wall_ns = node->configured_wall_ns,
        .certificates = node->certificates};
    for (unsigned i = 0; i < node->worker_count; i++)
        facts->lock_wait_ns[i] = atomic_load(&node->locks.slots[i].wait_ns);
    node_measure(node, &facts->usage);
    facts->memory_limit_bytes = atomic_load(&node->pressure.budget_bytes);
    facts->memory_used_bytes = pressure_used_bytes(&node->pressure);
    collect_refusals(broker, facts);
    collect_cluster(broker->cluster, facts);
}

/* --- visits to shards -------------------------------------------------------------------------- */

static void end_visit(struct task *task, struct shard *shard)
{
    struct monitor_visit *visit = (struct monitor_visit *)task;

    (void)shard;
    visit->done(visit);
}

/* A *visit* lets an endpoint such as /connz read a shard's data: look() runs on the shard's thread, and done() runs on
 * the main thread afterwards. A worker without a thread of its own is on the main thread already. That is worker 0,
 * and every worker once the node stops. */
static void visit_shard(struct task *task, struct shard *shard)
{
    struct monitor_visit *visit = (struct monitor_visit *)task;

    visit->look(visit, shard);
    task->done = end_visit;
    if (worker_of(shard)->has_thread)
        worker_post(&worker_of(shard)->node->workers[0], task);
    else
        end_visit(task, shard);
}

/* Starts a visit and returns at once, so that a busy shard does not block worker 0. */
static void visit(void *arg, unsigned shard, struct monitor_visit *visit)
{
    struct node *node = arg;

    visit->task = (struct task){.done = visit_shard};
    worker_post(&node->workers[shard], &visit->task);
}

/* --- the port ---------------------------------------------------------------------------------- */

bool monitoring_open(struct node *node)
{
    const struct options *options = node->options;
    int64_t port = options->https_port != 0 ? options->https_port : options->http_port;

    node->monitor = (struct monitor){
        .callbacks = {.collect_facts = collect_facts, .visit = visit, .arg = node}};
    node->monitor.callbacks.requests = node->monitor.requests;
    return port == 0 ||
           monitor_open(&node->monitor, node->workers[0].loop, monitoring_host(options), (int)port);
}

/* As in nats-server, monitoring requests need no client certificate, even if NATS clients do. */
bool monitoring_load_tls(struct node *node)
{
    const struct options *options = node->options;
    struct tls_settings settings = options->tls;
    struct tls_context *context = NULL;

    if (options->https_port == 0)
        return true;
    settings.verify = false;
    settings.pinned_certs = NULL;
    if (!tls_context_load(&context, TLS_SERVER, &settings, "monitoring"))
        return false;
    if (node->monitor.http != NULL)
        http_server_encrypt(node->monitor.http, context);
    tls_context_unref(context);
    return true;
}
