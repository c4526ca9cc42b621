#include "node/monitor/system_account/system_account.h"

#include "lib/nats/server_event.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/monitor/handlers.h"
#include "node/monitor/system_account/client_events.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

extern const unsigned system_account_slot;

struct system_account *system_account_of(const struct shard *shard)
{
    return module_state(shard, system_account_slot);
}

struct account_notes *system_account_notes(struct account *account, bool is_needed)
{
    struct account_notes *notes = account->states[system_account_slot];

    if (notes == NULL && is_needed && (notes = calloc(1, sizeof *notes)) != NULL)
        account->states[system_account_slot] = notes;
    return notes;
}

/* --- events ----------------------------------------------------------------------------------- */

struct bytes system_event_subject(const char *before, const char *name, const char *after,
                                  char out[SYSTEM_SUBJECT_SIZE])
{
    int len = snprintf(out, SYSTEM_SUBJECT_SIZE, "%s%s%s", before, name, after);

    return bytes_of(out, (size_t)len);
}

void system_event_make_id(struct shard *shard, char out[SYSTEM_EVENT_ID_SIZE])
{
    static const char letters[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

    for (size_t i = 0; i < SYSTEM_EVENT_ID_SIZE - 1; i++)
        out[i] = letters[random_below(&shard->random, sizeof letters - 1)];
    out[SYSTEM_EVENT_ID_SIZE - 1] = '\0';
}

bool system_event_has_subscribers(struct shard *shard, struct bytes subject)
{
    return system_account_of(shard)->home != NULL &&
           delivery_find_receivers(shard, &shard->broker->system, subject).has_any;
}

void system_event_publish(struct shard *shard, struct bytes subject, char *text)
{
    system_event_request(shard, subject, bytes_of("", 0), text);
}

void system_event_request(struct shard *shard, struct bytes subject, struct bytes reply, char *text)
{
    struct event event = {.kind = EVENT_PUBLISH, .subject = subject, .reply = reply};

    if (text == NULL)
        return;
    event.payload = bytes_of_str(text);
    delivery_publish_own(shard, &shard->broker->system, &event);
    free(text);
}

/* --- STATSZ: the load of this node ------------------------------------------------------------ */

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

    for (const struct route *r = cluster_first_node(cluster); r != NULL; r = cluster_next_node(r)) {
        const struct peer *p = &r->peer;

        out[count++] = (struct event_route){
            .rid = p->cid,
            .name = route_name(r),
            .is_silent = p->shard->now_ns >
                         p->heard_ns + p->kind->ping_rules(p).interval_ns + CLOCK_NS_PER_SEC,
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
        system->callbacks.measure(system->callbacks.node, &usage);
    of_clients = traffic_of_clients(broker, &usage.sum);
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

void system_account_say(struct shard *home, const char *what)
{
    struct system_account *system = system_account_of(home);
    char cluster[CLUSTER_NAME_MAX + 1];
    char room[SYSTEM_SUBJECT_SIZE];
    struct event_source source;

    if (system->home == NULL)
        return;
    source = broker_event_source(system->home, cluster);
    system_event_publish(system->home, own_subject(system, what, room),
                         server_event_write(&source));
}

/* --- the module ------------------------------------------------------------------------------- */

/* Somebody may have subscribed, or clients have come or gone. */
static void on_turn_end(struct shard *home)
{
    struct system_account *system;

    if (!atomic_load_explicit(&home->broker->has_system_changes, memory_order_relaxed))
        return;
    system = system_account_of(home);
    if (system->home == NULL || !atomic_exchange(&home->broker->has_system_changes, false))
        return;
    /* if this fails for lack of memory, the next subscriber tries again */
    if (!timer_is_set(&system->statsz.timer) && is_statsz_wanted(system))
        timers_set(&home->timers, &system->statsz.timer, home->now_ns + SYSTEM_STATSZ_FIRST_NS);
    account_connections_changed(system);
}

void system_account_open(struct shard *home, const struct system_callbacks *callbacks)
{
    struct system_account *system = system_account_of(home);

    if (!home->broker->has_system)
        return;
    *system =
        (struct system_account){.home = home, .callbacks = *callbacks, .statsz.act = on_statsz_due};
    system_requests_open(system);
    account_connections_open(system);
}

static void on_stop(struct shard *home)
{
    struct system_account *system = system_account_of(home);

    if (system->home == NULL)
        return;
    timers_cancel(&home->timers, &system->statsz.timer);
    account_connections_close(system);
    system_requests_close(system);
    system->home = NULL;
}

static const struct event_callbacks event_callbacks = {
    .reloaded = account_connections_options_changed,
    .limit_changed = account_connections_limit_changed,
    .peer_joined = client_events_begin,
    .peer_left = client_events_end,
};

const struct module system_account_module = {
    .state_bytes = sizeof(struct system_account),
    .stop = on_stop,
    .turn_end = on_turn_end,
    .account_freed = free,
    .events = &event_callbacks,
};
