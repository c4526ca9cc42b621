#include "node/broker/system_account/system_account.h"

#include "lib/base/log.h"
#include "lib/nats/server_event.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/broker/system_account/client_events.h"
#include "node/broker/system_account/system_event.h"

#include <stddef.h>
#include <stdlib.h>

/* --- STATSZ: the load of this node ------------------------------------------------------------ */

static uint64_t subtract(uint64_t sum, uint64_t part)
{
    return sum > part ? sum - part : 0;
}

struct shard_stats system_client_traffic(const struct broker *broker, const struct shard_stats *sum)
{
    struct shard_stats others = {.in_msgs = sum->leaf_in_msgs,
                                 .in_bytes = sum->leaf_in_bytes,
                                 .out_msgs = sum->leaf_out_msgs,
                                 .out_bytes = sum->leaf_out_bytes};

    if (broker->cluster != NULL) {
        struct shard_stats routes = cluster_traffic(broker->cluster, sum);

        usage_sum(&others, &routes);
    }
    return (struct shard_stats){.in_msgs = subtract(sum->in_msgs, others.in_msgs),
                                .in_bytes = subtract(sum->in_bytes, others.in_bytes),
                                .out_msgs = subtract(sum->out_msgs, others.out_msgs),
                                .out_bytes = subtract(sum->out_bytes, others.out_bytes)};
}

/* Counts accounts with connections, and always "$G". */
static uint64_t count_active_accounts(const struct broker *broker)
{
    uint64_t count = 0;

    for (struct account *a = broker->accounts.first; a != NULL; a = accounts_next_local(a))
        count += a == &broker->global || atomic_load(&a->connections) > 0 ||
                 atomic_load(&a->leafnodes) > 0;
    return count;
}

/* Lists the other nodes and returns their number. */
static size_t list_routes(const struct cluster *cluster, struct event_route *out)
{
    size_t count = 0;

    for (const struct route *r = cluster == NULL ? NULL : cluster->routes; r != NULL; r = r->next) {
        const struct peer *p = &r->peer;

        if (!cluster_has_node(r))
            continue;
        out[count++] =
            (struct event_route){.rid = p->cid,
                                 .name = route_name(r),
                                 .sent = {p->out_msgs + lanes_count(r, LANE_OUT_MSGS),
                                          p->out_bytes + lanes_count(r, LANE_OUT_BYTES)},
                                 .received = {p->in_msgs + lanes_count(r, LANE_IN_MSGS),
                                              p->in_bytes + lanes_count(r, LANE_IN_BYTES)},
                                 .pending = p->outbox.pending + lanes_count(r, LANE_PENDING)};
    }
    return count;
}

char *system_account_write_statsz(struct system_account *system)
{
    const struct broker *broker = system->home->broker;
    const struct cluster *cluster = broker->cluster;
    uint32_t others = cluster == NULL ? 0 : cluster->registered_count;
    struct event_route *routes = calloc(others + 1, sizeof *routes);
    struct usage usage = {0};
    struct shard_stats of_clients;
    struct event_statsz statsz;
    char name[CLUSTER_NAME_MAX + 1];
    struct event_source source;
    char *text;

    if (routes == NULL)
        return NULL;
    if (system->callbacks.measure != NULL)
        system->callbacks.measure(system->callbacks.arg, &usage);
    of_clients = system_client_traffic(broker, &usage.sum);
    statsz = (struct event_statsz){
        .started_wall_ns = usage.started_wall_ns,
        .mem_bytes = usage.mem_bytes,
        .cores = usage.cores,
        .cpu_percent = usage.cpu_percent,
        .connections = accounts_count_clients(&broker->accounts),
        .total_connections = atomic_load(&broker->total_connections),
        .active_accounts = count_active_accounts(broker),
        .subscriptions = atomic_load(&broker->accounts.subscriptions),
        .sent = {usage.sum.out_msgs, usage.sum.out_bytes},
        .received = {usage.sum.in_msgs, usage.sum.in_bytes},
        .sent_to_clients = {of_clients.out_msgs, of_clients.out_bytes},
        .received_from_clients = {of_clients.in_msgs, of_clients.in_bytes},
        .slow_consumers = usage.sum.slow_consumers,
        .routes = routes,
        .route_count = list_routes(cluster, routes),
        .active_servers = others + 1 + atomic_load(&broker->system.leafnodes),
    };
    source = broker_event_source(system->home, name);
    text = server_event_write_statsz(&source, &statsz);
    free(routes);
    return text;
}

static struct bytes own_subject(const struct system_account *system, const char *end,
                                char out[SYSTEM_SUBJECT_SIZE])
{
    return system_event_subject("$SYS.SERVER.", system->home->broker->server_id, end, out);
}

static bool is_statsz_wanted(const struct system_account *system)
{
    char room[SYSTEM_SUBJECT_SIZE];

    return system_event_has_subscribers(system->home, own_subject(system, ".STATSZ", room));
}

void system_account_say_statsz(struct system_account *system)
{
    char room[SYSTEM_SUBJECT_SIZE];

    if (is_statsz_wanted(system))
        system_event_publish(system->home, own_subject(system, ".STATSZ", room),
                             system_account_write_statsz(system));
}

static void on_statsz_due(struct deadline *deadline, uint64_t now_ns)
{
    struct system_account *system =
        (struct system_account *)((char *)deadline - offsetof(struct system_account, statsz));

    if (!is_statsz_wanted(system))
        return;
    system_account_say_statsz(system);
    timers_set(&system->home->timers, &system->statsz.timer, now_ns + SYSTEM_STATSZ_NS);
}

/* --- LAMEDUCK and SHUTDOWN -------------------------------------------------------------------- */

static void say(struct system_account *system, const char *what)
{
    char cluster[CLUSTER_NAME_MAX + 1];
    char room[SYSTEM_SUBJECT_SIZE];
    struct event_source source;

    if (system->home == NULL)
        return;
    source = broker_event_source(system->home, cluster);
    system_event_publish(system->home, own_subject(system, what, room),
                         server_event_write(&source));
}

void system_account_say_lame_duck(struct system_account *system)
{
    say(system, ".LAMEDUCK");
}

void system_account_say_shutdown(struct system_account *system)
{
    say(system, ".SHUTDOWN");
}

/* --- changes ---------------------------------------------------------------------------------- */

/* Somebody may have subscribed, or clients have come or gone. */
static void handle_changes(struct system_account *system)
{
    struct shard *home = system->home;

    /* if this fails for lack of memory, the next subscriber tries again */
    if (!timer_is_set(&system->statsz.timer) && is_statsz_wanted(system))
        timers_set(&home->timers, &system->statsz.timer, home->now_ns + SYSTEM_STATSZ_FIRST_NS);
    account_connections_changed(system);
}

bool system_account_turn_end(struct shard *shard)
{
    struct broker *broker = shard->broker;
    bool has_changes = shard->has_system_changes;

    shard->has_system_changes = false;
    if (broker->system_hooks.arg == NULL)
        return false;
    if (shard->index != SHARD_HOME)
        return has_changes && !atomic_exchange(&broker->has_system_changes, true);
    if (atomic_load_explicit(&broker->has_system_changes, memory_order_relaxed))
        has_changes |= atomic_exchange(&broker->has_system_changes, false);
    if (has_changes)
        handle_changes(broker->system_hooks.arg);
    return false;
}

void system_account_options_changed(struct shard *shard)
{
    if (shard->index == SHARD_HOME && shard->broker->system_hooks.arg != NULL)
        account_connections_options_changed(shard->broker->system_hooks.arg);
}

/* --- start and end ---------------------------------------------------------------------------- */

static bool receive(void *arg, const struct event *message)
{
    return system_requests_receive(arg, message);
}

void system_account_open(struct system_account *system, struct shard *home,
                         const struct system_callbacks *callbacks)
{
    struct broker *broker = home->broker;

    *system = (struct system_account){.callbacks = *callbacks, .statsz.act = on_statsz_due};
    if (!broker->has_system)
        return;
    system->home = home;
    broker->system_hooks = (struct system_hooks){.arg = system,
                                                 .wall_ns = callbacks->wall_ns,
                                                 .receive = receive,
                                                 .describe_client = client_events_describe};
    system_requests_open(system);
    account_connections_open(system);
}

void system_account_close(struct system_account *system)
{
    if (system->home == NULL)
        return;
    timers_cancel(&system->home->timers, &system->statsz.timer);
    account_connections_close(system);
    system_requests_close(system);
    system->home->broker->system_hooks = (struct system_hooks){0};
    system->home = NULL;
}
