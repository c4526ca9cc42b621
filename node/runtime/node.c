#include "node/runtime/node.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lib/process/files.h"
#include "node/auth/auth.h"
#include "node/auth/tokens.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/cluster/membership.h"
#include "node/broker/session/turn.h"
#include "node/broker/shard/keepalive.h"
#include "node/runtime/monitoring.h"
#include "node/runtime/reload.h"
#include "node/runtime/system/cpus.h"

#include <stdlib.h>
#include <time.h>
#include <unistd.h>

/* --- TLS ------------------------------------------------------------------------------------- */

_Static_assert(PORT_KINDS + 2 <= TLS_REPORT_PORTS_MAX, "clients, routes and leaf nodes must fit");

/* If one certificate fails to load, the others are still renewed. */
bool node_load_tls(struct node *node)
{
    const struct options *options = node->options;
    bool is_loaded = true;

    file_watch_clear(&node->tls_watch);
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++)
        file_watch_add_tls(&node->tls_watch, client_protocol_options(kind, options).tls);
    file_watch_add_tls(&node->tls_watch, &options->cluster_tls);
    file_watch_add_tls(&node->tls_watch, &options->leafnode_tls);
    for (size_t i = 0; i < options->leaf_remote_count; i++)
        file_watch_add_tls(&node->tls_watch, &options->leaf_remotes[i].tls);
    file_watch_start(&node->tls_watch);
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++) {
        struct tls_settings tls = *client_protocol_options(kind, options).tls;
        int64_t own_ns = client_protocol_is_module(kind)
                             ? client_protocol_settings(kind, options)->tls.timeout_ns
                             : 0;

        /* A port that inherits the certificate keeps its longer timeout, which slow devices need. */
        if (own_ns > tls.timeout_ns)
            tls.timeout_ns = own_ns;
        is_loaded &= tls_context_load(&node->client_ports[kind].tls, TLS_SERVER, &tls,
                                      client_protocols[kind].label);
    }
    is_loaded &= cluster_io_load_tls(&node->cluster_io, &options->cluster_tls);
    is_loaded &= leaf_io_load_tls(&node->leaf_io, options);
    is_loaded &= monitoring_load_tls(node);
    tls_report_begin(&node->certificates, is_loaded);
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++)
        tls_report_add(&node->certificates, client_protocols[kind].label,
                       node->client_ports[kind].tls);
    tls_report_add(&node->certificates, "routes", node->cluster_io.tls[TLS_SERVER]);
    tls_report_add(&node->certificates, "leafnodes", node->leaf_io.tls);
    return is_loaded;
}

static void on_certificates_changed(void *arg)
{
    (void)node_load_tls(arg);
}

/* The machine's addresses have changed. Sends the new client URLs to clients, other nodes and lookup daemons. */
static void on_addresses_changed(void *arg)
{
    struct node *node = arg;

    if (client_ports_name_urls(node) && cluster_io_is_on(&node->cluster_io))
        membership_urls_changed(&node->cluster_io.cluster);
}

/* --- accounts -------------------------------------------------------------------------------- */

void node_make_accounts(struct node *node)
{
    const struct options *options = node->options;
    struct accounts *accounts = &node->broker.accounts;

    accounts->store_settings.retained_bytes_max = options->retained_bytes_max;
    accounts->store_settings.percent = (unsigned)options->max_store_percent;
    if (options->auth == NULL ? !account_configure(&node->broker.global, NULL)
                              : !accounts_configure(accounts, options->auth))
        log_event(LOG_ERROR, "accounts.missing",
                  "reason=\"out of memory, or more than %d accounts\"", ACCOUNTS_MAX);
}

/* --- start and stop -------------------------------------------------------------------------- */

/* The CPU limit of a container can be raised while the node runs, but the number of workers is fixed. So the node
 * starts spare workers, which sleep until then. With a limit of 2 CPUs on a machine with 64, it starts 8. It
 * does not start all 64, because each worker has rings to all others. */
#define SPARE_WORKERS_FACTOR 4

static unsigned count_workers(const struct options *options)
{
    unsigned usable = cpus_usable(&system_dirs_usual);
    unsigned count = usable * SPARE_WORKERS_FACTOR;
    struct cpu_mask allowed;

    cpus_allowed(&allowed);
    if (options->shards > 0)
        count = (unsigned)options->shards;
    else if (count > allowed.count)
        count = allowed.count;
    return count < SHARDS_MAX ? count : SHARDS_MAX;
}

/* Adds up the counters of all shards, as of their last turns. */
static void add_shard_stats(const struct node *node, struct shard_stats *sum)
{
    for (unsigned i = 0; i < node->worker_count; i++)
        usage_add(sum, &node->workers[i].shard.shown);
}

static void update_shard_info(struct task *task, struct shard *shard)
{
    free(task);
    turn_update_info(shard);
}

void node_update_info(struct node *node)
{
    for (unsigned i = 0; i < node->worker_count; i++) {
        struct task *task = malloc(sizeof *task);

        if (task == NULL)
            continue;
        *task = (struct task){.done = update_shard_info};
        worker_post(&node->workers[i], task);
    }
}

void node_measure(struct node *node, struct usage *out)
{
    struct shard *home = &node->workers[SHARD_HOME].shard;

    /* Callers get the traffic of clients by subtracting the live counters of the routes from this sum. So publish
     * the home shard's counters first. With those of its last turn, the difference could decrease between two calls. */
    usage_publish(&home->shown, &home->stats);
    meter_read(&node->meter, out);
    add_shard_stats(node, &out->sum);
}

bool node_init(struct node *node, const struct options *options)
{
    *node = (struct node){.options = options, .worker_count = count_workers(options)};
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++)
        node->client_ports[kind] = (struct client_port){.node = node, .kind = kind};
    shared_locks_init(&node->locks);
    password_verifier_init(&node->password_verifier);
    stop_the_world_init(&node->stop_the_world, node->worker_count);
    meter_init(&node->meter, &system_dirs_usual);
    if (!broker_init(&node->broker, options,
                     node->worker_count > 1 ? &node->locks.callbacks : NULL) ||
        !shard_rings_init(&node->shard_rings, node->worker_count))
        return false;
    node->configured_wall_ns = clock_wall_ns();
    node->broker.wall_ns = clock_wall_ns;
    node->broker.wall_offset_ns = node->configured_wall_ns - clock_now_ns();
    node->workers = calloc(node->worker_count, sizeof *node->workers);
    for (unsigned i = 0; node->workers != NULL && i < node->worker_count; i++) {
        struct worker_setup setup = {.node = node,
                                     .broker = &node->broker,
                                     .options = options,
                                     .shard_rings = &node->shard_rings,
                                     .index = i,
                                     .count = node->worker_count};

        if (!worker_init(&node->workers[i], &setup))
            return false;
        password_verifier_attach(&node->password_verifier, &node->workers[i].shard);
    }
    return node->workers != NULL && cluster_io_init(&node->cluster_io, &node->workers[0]) &&
           leaf_io_init(&node->leaf_io, &node->workers[0]);
}

void node_fini(struct node *node)
{
    reloader_end(&node->reloader);
    for (unsigned i = 0; node->workers != NULL && i < node->worker_count; i++)
        worker_fini(&node->workers[i]);
    for (unsigned i = 0; node->workers != NULL && i < node->worker_count; i++)
        worker_discard_tasks(&node->workers[i]);
    password_verifier_fini(&node->password_verifier);
    for (enum port_kind kind = 0; kind < client_protocol_count; kind++)
        tls_context_unref(node->client_ports[kind].tls);
    cluster_io_fini(&node->cluster_io);
    leaf_io_fini(&node->leaf_io);
    free(node->workers);
    shard_rings_fini(&node->shard_rings);
    broker_fini(&node->broker);
    stop_the_world_fini(&node->stop_the_world);
}

static void stop_posted_worker(struct task *task, struct shard *shard)
{
    (void)task;
    worker_stop(worker_of(shard));
}

/* Stops all threads except this one. */
static void stop_workers(struct node *node)
{
    struct task stops[SHARDS_MAX];

    for (unsigned i = 1; i < node->worker_count; i++) {
        if (!node->workers[i].has_thread)
            continue;
        stops[i] = (struct task){.done = stop_posted_worker};
        worker_post(&node->workers[i], &stops[i]);
        worker_join(&node->workers[i]);
    }
}

/* By default there is one worker for each CPU, and those that are not needed sleep. If the operator has set the
 * number of shards, all of them are used. */
static bool start_workers(struct node *node)
{
    bool is_chosen = node->options->shards > 0;

    node->workers[0].thread = pthread_self();
    node->workers[0].tid = gettid();
    for (unsigned i = 1; i < node->worker_count; i++) {
        if (!worker_start(&node->workers[i])) {
            log_event(LOG_ERROR, "node.failed", "reason=\"cannot start a thread for shard %u\"", i);
            return false;
        }
    }
    return node->worker_count == 1 ||
           balance_start(&node->balance, node, is_chosen ? PLACEMENT_SPREAD : PLACEMENT_FILL);
}

/* A start without the store of another node revokes all revocable tokens. Since "iat" counts seconds, that includes
 * those from the rest of this second. So the node opens its ports afterwards, and then accepts each new token. It
 * cannot know yet whether another node will have a store. */
static void await_valid_tokens(const struct options *options)
{
    const struct token_issuer *issuer = options->auth == nullptr ? nullptr : options->auth->issuers;

    while (issuer != nullptr && !issuer->is_revocable)
        issuer = issuer->next;
    if (issuer != nullptr) {
        nanosleep(&(struct timespec){.tv_nsec = (long)(CLOCK_NS_PER_SEC - 1 -
                                                       clock_wall_ns() % CLOCK_NS_PER_SEC)},
                  nullptr);
    }
}

bool node_start(struct node *node)
{
    pressure_choose(&node->pressure, node->options->max_memory_bytes, node->workers[0].loop);
    pressure_start(&node->pressure);
    for (unsigned i = 0; i < node->worker_count; i++)
        pressure_attach(&node->workers[i].pressure, &node->pressure);
    node_make_accounts(node);
    file_watch_begin(&node->tls_watch, node->workers[0].loop, FILE_WATCH_SECONDS,
                     on_certificates_changed, node);
    interfaces_watch_begin(&node->addresses, node->workers[0].loop, INTERFACES_CHECK_SECONDS,
                           on_addresses_changed, node);
    if (!process_files_check(&node->options->process.files) || !monitoring_open(node) ||
        !node_load_tls(node))
        return false;
    key_sources_load(&node->key_sources, &node->workers[0], node->options->auth);
    system_account_open(&node->workers[SHARD_HOME].shard,
                        &(struct system_callbacks){.node = node,
                                                   .monitor = &node->monitor.callbacks,
                                                   .measure = node_measure,
                                                   .reload = reload_on_request,
                                                   .move_clients = client_moves_continue,
                                                   .keep_clients = client_moves_end,
                                                   .rebalance = rebalance_answer});
    if (!broker_open_modules(&node->workers[SHARD_HOME].shard))
        return false;
    await_valid_tokens(node->options);
    if (!start_workers(node) || !client_ports_open(node) || !cluster_io_start(&node->cluster_io) ||
        !leaf_io_start(&node->leaf_io))
        return false;
    client_moves_limit_age(node);
    log_event(LOG_INFO, "node.ready", "id=%s name=%s shards=%u", node->broker.server_id,
              node->broker.server_name, node->worker_count);
    return true;
}

/* --- leaving ----------------------------------------------------------------------------------- */

/* node_leave() closes the clients. continue_leaving() then runs every LEAVE_SECONDS, and takes these steps:
 *
 *     1. wait until the clients are gone, and their output is written     is_all_written()
 *     2. wait until no message is on its way to or from another server    is_cluster_flushed()
 *     3. close the routes and leaf connections                            close_routes()
 *     4. wait until their output is written, then end the event loop      is_all_written() */
#define LEAVE_SECONDS 0.005 /* interval of the checks whether everything is written */

/* After LEAVE_NS_MAX the node stops even if output is left, because "docker stop" kills it after ten seconds. A drain
 * may use the rest of drain_timeout instead. Step 2 gives up CLOSE_ROUTES_NS earlier, even if other nodes still send
 * messages, so that there is time for step 4. */
#define LEAVE_NS_MAX (9 * CLOCK_NS_PER_SEC)
#define CLOSE_ROUTES_NS (2 * CLOCK_NS_PER_SEC)

/* Runs while all workers are stopped and no messages are on their way between them. */
static void close_clients(struct node *node, void *arg)
{
    (void)arg;
    for (unsigned i = 0; i < node->worker_count; i++) {
        for (struct peer *p = node->workers[i].shard.peers; p != NULL; p = p->next) {
            if (client_of(p) != NULL && !client_closes_later(client_of(p)))
                peer_close(p, STATUS_SHUTDOWN);
        }
    }
}

/* Call it once, as late as possible while the routes are open. */
static void log_lost_on_stop(struct node *node)
{
    MODULES_WITH (entry, count_lost_on_stop) {
        uint64_t count = entry->module->count_lost_on_stop(&node->workers[SHARD_HOME].shard);

        if (count > 0) {
            log_event(LOG_WARN, "node.messages_discarded", "module=%s count=%llu reason=\"%s\"",
                      entry->name, (unsigned long long)count,
                      "no other running node has them, and natter writes no message to disk");
        }
    }
}

static void stop_now(struct node *node)
{
    if (!node->has_left_cluster)
        log_lost_on_stop(node);
    worker_stop(&node->workers[SHARD_HOME]);
}

static void close_routes(struct node *node)
{
    struct worker *home = &node->workers[0];

    stop_the_world(node, nullptr, nullptr); /* wills may still be on their way from other shards */
    log_lost_on_stop(node);
    node->has_left_cluster = true;
    /* Stop accepting first: otherwise other nodes reconnect instead of reading the rest. */
    cluster_io_stop(&node->cluster_io);
    leaf_io_stop(&node->leaf_io);
    for (struct peer *p = home->shard.peers; p != NULL; p = p->next)
        peer_close(p, STATUS_SHUTDOWN);
    worker_free_closing(home); /* so that is_all_written() counts them */
}

/* True if no closed connection is still being written or shut down (loop/ending.h). While the routes are open, all
 * clients must also be gone, including those that linger to publish an MQTT will. */
static bool is_all_written(struct node *node)
{
    if (!node->has_left_cluster && (atomic_load(&node->broker.connections) > 0 ||
                                    atomic_load(&node->broker.lingering_clients) > 0))
        return false;
    /* A client that does not read must leave time for flushing the routes. */
    if (!node->has_left_cluster && clock_now_ns() + 2 * CLOSE_ROUTES_NS >= node->leaves_by_ns)
        return true;
    for (unsigned i = 0; i < node->worker_count; i++) {
        if (atomic_load(&node->workers[i].ending_count) > 0)
            return false;
    }
    return true;
}

/* Whether a leaf connection has more output than its socket takes, and still accepts data. */
static bool has_leaf_backlog(const struct node *node)
{
    for (const struct leaf *l = node->leaf_io.leafnodes.first; l != NULL; l = l->next) {
        if (l->peer.output != OUTPUT_FLOWING && !peer_has_stopped(&l->peer))
            return true;
    }
    return false;
}

/* True if the routes may be closed. Other nodes send messages for queue groups here until they learn that the
 * members are gone, and this node passes those messages on to other members. So it first waits for its modules and
 * leaf nodes, then withdraws its interest with cluster_flush(), and waits for the confirmations. Also true when the
 * time is up. */
static bool is_cluster_flushed(struct node *node)
{
    struct cluster *cluster = node->broker.cluster;
    bool is_time_up = clock_now_ns() + CLOSE_ROUTES_NS >= node->leaves_by_ns;

    if (cluster == NULL)
        return is_time_up || !has_leaf_backlog(node);
    if (!broker_drain_modules(cluster->home, DRAIN_NODE)) {
        node->is_flushing = false; /* another node that stops may have sent more to pass on */
    } else if (!node->is_flushing && leaf_handover_is_done(&node->leaf_io.leafnodes)) {
        node->is_flushing = true;
        cluster_flush(cluster);
    }
    return is_time_up ||
           (node->is_flushing && cluster_is_flushed(cluster) && !has_leaf_backlog(node));
}

/* Closes the routes last: they still carry messages that clients have published. */
static void continue_leaving(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct node *node = timer->data;
    uint64_t now_ns = clock_now_ns();

    (void)loop;
    (void)events;
    /* If the process was suspended past the deadline, it had no chance to write. Start the time again. */
    if (keepalive_was_stopped(&node->workers[0].shard, node->leaves_by_ns, now_ns))
        node->leaves_by_ns = now_ns + LEAVE_NS_MAX;
    if (now_ns >= node->leaves_by_ns) {
        log_event(LOG_WARN, "node.stop_timeout",
                  "reason=\"some clients or nodes are not reading\"");
        stop_now(node);
        return;
    }
    if (!is_all_written(node))
        return;
    if (node->has_left_cluster)
        worker_stop(&node->workers[0]);
    else if (is_cluster_flushed(node))
        close_routes(node);
}

void node_leave(struct node *node)
{
    if (node->is_leaving)
        return;
    node->is_leaving = true;
    node->leaves_by_ns = max_of(node->leaves_by_ns, clock_now_ns() + LEAVE_NS_MAX);
    client_ports_close(node);
    client_moves_end(node);
    rebalance_cancel(node);
    system_account_say(&node->workers[SHARD_HOME].shard, ".SHUTDOWN");
    if (node->broker.cluster != NULL)
        membership_announce_stop(node->broker.cluster);
    leaf_io_give_notice(&node->leaf_io);
    broker_drain_modules(&node->workers[SHARD_HOME].shard, DRAIN_NODE);
    lanes_leave(&node->cluster_io.cluster);
    stop_the_world(node, close_clients, NULL);
    leaf_io_hand_over(&node->leaf_io);
    ev_timer_init(&node->leave_timer, continue_leaving, 0, LEAVE_SECONDS);
    node->leave_timer.data = node;
    ev_timer_start(node->workers[0].loop, &node->leave_timer);
}

void node_leave_at_once(struct node *node)
{
    broker_drain_modules(&node->workers[SHARD_HOME].shard, DRAIN_NODE);
    leaf_io_give_notice(&node->leaf_io);
    stop_now(node);
}

/* --- running ----------------------------------------------------------------------------------- */

void node_run(struct node *node)
{
    worker_run(&node->workers[0]);
}

void node_stop(struct node *node)
{
    struct shard_stats sum = {0};

    client_ports_close(node);
    client_moves_end(node);
    rebalance_cancel(node);
    file_watch_end(&node->tls_watch);
    key_sources_stop(&node->key_sources);
    interfaces_watch_end(&node->addresses);
    monitor_close(&node->monitor);
    cluster_io_stop(&node->cluster_io);
    leaf_io_stop(&node->leaf_io);
    pressure_stop(&node->pressure, node->workers[0].loop);
    balance_stop(&node->balance);
    for (unsigned i = 0; i < node->worker_count; i++)
        node->workers[i].is_stopping = true;
    password_verifier_stop(&node->password_verifier);
    stop_workers(node);
    MODULES_CALL(stop, &node->workers[SHARD_HOME].shard);
    add_shard_stats(node, &sum);
    log_event(LOG_INFO, "node.stopped",
              "in_msgs=%llu in_bytes=%llu out_msgs=%llu out_bytes=%llu slow_consumers=%llu "
              "between_shards=%llu lost=%llu perhaps_lost=%llu",
              (unsigned long long)sum.in_msgs, (unsigned long long)sum.in_bytes,
              (unsigned long long)sum.out_msgs, (unsigned long long)sum.out_bytes,
              (unsigned long long)sum.slow_consumers, (unsigned long long)sum.forwarded,
              (unsigned long long)usage_lost_total(&node->broker.losses),
              (unsigned long long)atomic_load(&node->broker.losses.perhaps));
}
