#include "node/monitor/system_account/account_connections.h"

#include "lib/base/log.h"
#include "lib/nats/server_request.h"
#include "node/auth/auth.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/monitor/handlers.h"
#include "node/monitor/put_subscriptions.h"
#include "node/monitor/system_account/system_account.h"
#include "node/monitor/system_account/system_commands.h"

#include <stddef.h>
#include <stdlib.h>

/* The pause between two reports while a tool subscribes. Its events include the traffic, which takes a walk through
 * all clients. */
#define WATCHED_GAP_NS (5 * ACCOUNT_CONNECTIONS_GAP_NS)

/* A node with limited accounts subscribes to these events of other servers. */
static const char *const event_patterns[ACCOUNT_CONNECTIONS_PATTERNS] = {
    "$SYS.SERVER.ACCOUNT.*.CONNS", "$SYS.SERVER.*.SHUTDOWN", "$SYS.SERVER.*.LAMEDUCK"};

/* --- publishing the numbers of this node ------------------------------------------------------- */

static void count_traffic(struct system_account *system, struct account_traffic *traffic)
{
    struct broker *broker = system->home->broker;

    if (traffic->sums != NULL)
        return;
    traffic->count = atomic_load(&broker->accounts.local_count);
    traffic->sums = calloc(traffic->count, sizeof *traffic->sums);
    if (traffic->sums == NULL)
        return;
    system->home->callbacks.visit_all(system->home, account_traffic_add, traffic);
    for (struct account *a = broker->accounts.first; a != NULL; a = accounts_next_local(a)) {
        if (a->local_index < traffic->count)
            usage_add(&traffic->sums[a->local_index], &a->past);
    }
}

static char *write_event(struct system_account *system, struct account *account,
                         const struct account_traffic *traffic)
{
    struct shard_stats sum = {0};
    char id[SYSTEM_EVENT_ID_SIZE];
    char cluster[CLUSTER_NAME_MAX + 1];
    struct event_source source = broker_event_source(system->home, cluster);
    struct event_connections connections = {.event_id = id,
                                            .account = account->name,
                                            .name_tag = account_name_tag(account),
                                            .connections = atomic_load(&account->logged_in),
                                            .leafnodes = atomic_load(&account->leafnodes)};

    if (traffic->sums != NULL && account->local_index < traffic->count)
        sum = traffic->sums[account->local_index];
    connections.sent = (struct event_traffic){sum.out_msgs, sum.out_bytes};
    connections.received = (struct event_traffic){sum.in_msgs, sum.in_bytes};
    connections.sent_to_leafs = (struct event_traffic){sum.leaf_out_msgs, sum.leaf_out_bytes};
    connections.received_from_leafs = (struct event_traffic){sum.leaf_in_msgs, sum.leaf_in_bytes};
    connections.slow_consumers = sum.slow_consumers;
    connections.subscriptions = count_interest(account).current;
    system_event_make_id(system->home, id);
    return server_event_write_connections(&source, &connections);
}

char *account_connections_write(struct system_account *system, struct account *account)
{
    struct account_traffic traffic = {0};
    struct account_notes *notes = system_account_notes(account, true);
    char *text;

    count_traffic(system, &traffic);
    text = write_event(system, account, &traffic);
    /* This answer tells another server a number that no report has published. So force the next report. Otherwise,
     * if the number went from 0 to 1 and back to 0, that server would keep the 1. */
    if (notes != NULL && account->logged_in != notes->reported_connections)
        notes->reported_connections = UINT32_MAX;
    free(traffic.sums);
    return text;
}

/* Publishes the numbers of one account, and returns false if nobody subscribes. As in nats-server, the subject for
 * tools leaves out the global account. */
static bool publish(struct system_account *system, struct account *account,
                    struct account_traffic *traffic)
{
    struct shard *home = system->home;
    char for_servers[SYSTEM_SUBJECT_SIZE];
    char for_tools[SYSTEM_SUBJECT_SIZE];
    struct bytes subjects[] = {
        system_event_subject("$SYS.SERVER.ACCOUNT.", account->name, ".CONNS", for_servers),
        system_event_subject("$SYS.ACCOUNT.", account->name, ".SERVER.CONNS", for_tools)};
    bool is_watched[] = {system_event_has_subscribers(home, subjects[0]),
                         account != &home->broker->global &&
                             system_event_has_subscribers(home, subjects[1])};

    if (is_watched[1])
        count_traffic(system, traffic);
    for (int i = 0; i < 2; i++) {
        if (is_watched[i])
            system_event_publish(home, subjects[i], write_event(system, account, traffic));
    }
    return is_watched[0] || is_watched[1];
}

/* Changes when there may be new subscribers to these events. */
static uint64_t read_interest_stamp(const struct broker *broker)
{
    struct bytes subject = bytes_of_str("$SYS.SERVER.ACCOUNT.any.CONNS");

    return interest_stamp(
        interest_stamp_at(&broker->system.interest, subject, bytes_hash(subject)));
}

/* True if the cluster has a nats-server, which must be asked for its numbers. It publishes them only when they
 * change, and every 30 seconds. natter nodes also publish them for each new subscriber. */
static bool has_nats_server(const struct broker *broker)
{
    const struct route *r = cluster_first_node(broker->cluster);

    while (r != NULL && route_is_natter(r))
        r = cluster_next_node(r);
    return r != NULL;
}

/* Asks other servers for the numbers that a limit depends on. They answer as if the numbers had changed. */
static void ask_others(struct system_account *system, const struct account *account)
{
    char request[SYSTEM_SUBJECT_SIZE];
    char event[SYSTEM_SUBJECT_SIZE];
    char cluster[CLUSTER_NAME_MAX + 1];
    struct event_source source = broker_event_source(system->home, cluster);

    system_event_request(
        system->home, system_event_subject("$SYS.REQ.ACCOUNT.", account->name, ".CONNS", request),
        system_event_subject("$SYS.SERVER.ACCOUNT.", account->name, ".CONNS", event),
        server_event_write_account(&source, account->name));
}

static void schedule_report(struct system_account *system, uint64_t due_ns)
{
    struct account_connections *c = &system->connections;

    if (!timer_is_set(&c->report.timer) || due_ns < c->report.timer.due_ns)
        timers_set(&system->home->timers, &c->report.timer, due_ns);
}

static void begin_report(struct system_account *system, uint64_t now_ns)
{
    struct account_connections *c = &system->connections;
    struct broker *broker = system->home->broker;
    uint64_t stamp = read_interest_stamp(broker);
    bool is_new = stamp != c->interest_stamp;

    c->current = (struct account_report){
        .next = broker->accounts.first,
        .repeats = is_new || now_ns - c->repeated_ns >= ACCOUNT_CONNECTIONS_REPEAT_NS,
        .asks = is_new && c->is_announced && has_nats_server(broker)};
    c->interest_stamp = stamp;
}

/* Publishes the account's numbers if that is due. Returns roughly how many messages it has sent. */
static unsigned report_account(struct system_account *system, struct account *account)
{
    struct account_report *report = &system->connections.current;
    uint32_t count = atomic_load(&account->logged_in);
    uint32_t leafnodes = atomic_load(&account->leafnodes);
    bool asks = report->asks && atomic_load(&account->max_connections) >= 0;
    struct account_notes *notes = system_account_notes(account, count + leafnodes > 0);
    bool is_reported = notes != NULL && (count != notes->reported_connections ||
                                         leafnodes != notes->reported_leafnodes ||
                                         (report->repeats && count + leafnodes > 0));

    if (is_reported) {
        notes->reported_connections = count;
        notes->reported_leafnodes = leafnodes;
        report->has_listeners = publish(system, account, &report->traffic) || report->has_listeners;
    }
    if (asks)
        ask_others(system, account);
    return is_reported + asks;
}

static void end_report(struct system_account *system, uint64_t now_ns)
{
    struct account_connections *c = &system->connections;
    struct account_report *report = &c->current;

    if (report->repeats)
        c->repeated_ns = now_ns;
    c->next_report_ns =
        now_ns + (report->traffic.sums == NULL ? ACCOUNT_CONNECTIONS_GAP_NS : WATCHED_GAP_NS);
    free(report->traffic.sums);
    report->traffic.sums = NULL;
    if (report->has_listeners)
        schedule_report(system, c->repeated_ns + ACCOUNT_CONNECTIONS_REPEAT_NS);
}

static void on_report_due(struct deadline *deadline, uint64_t now_ns)
{
    struct system_account *system =
        (struct system_account *)((char *)deadline -
                                  offsetof(struct system_account, connections.report));
    struct account_report *report = &system->connections.current;
    unsigned events;

    if (report->next == NULL)
        begin_report(system, now_ns);
    do {
        events = report_account(system, report->next);
        report->next = accounts_next_local(report->next);
    } while (report->next != NULL &&
             !step_is_over(system->home, events > 0 ? STEP_VISITS_PER_CLOCK_CHECK : 1));
    if (report->next == NULL)
        end_report(system, now_ns);
    else
        schedule_report(system, now_ns + 1); /* in the next turn */
}

void account_connections_changed(struct system_account *system)
{
    struct account_connections *c = &system->connections;
    uint64_t now_ns = system->home->now_ns;

    if (count_interest(&system->home->broker->system).current > 0)
        schedule_report(system, now_ns > c->next_report_ns ? now_ns : c->next_report_ns);
}

/* --- the numbers of other nodes ---------------------------------------------------------------- */

/* Returns how many clients of <account> are too many on all nodes together. */
static int64_t count_excess(const struct account *account)
{
    int64_t max = atomic_load(&account->max_connections);
    int64_t count = (int64_t)atomic_load(&account->connections) +
                    (int64_t)atomic_load(&account->remote_connections);

    return max < 0 || count <= max ? 0 : count - max;
}

/* Returns how many clients this node has to close. All nodes must agree on that without talking, so those with the
 * highest server ids close first. For example, if the excess is 3, and nodes with higher ids have 2 clients, this
 * node closes 1. Clients that connected before a reload lowered the limit are *tolerated*, and may stay. */
static uint32_t count_surplus(struct system_account *system, struct account *account)
{
    const struct broker *broker = system->home->broker;
    struct account_notes *notes = system_account_notes(account, false);
    int64_t excess = count_excess(account);
    int64_t own = atomic_load(&account->connections);

    if (notes != NULL && notes->tolerated_connections > excess)
        notes->tolerated_connections = (uint32_t)excess;
    excess -= notes == NULL ? 0 : notes->tolerated_connections;
    for (const struct route *r = broker->cluster == NULL ? NULL : broker->cluster->routes;
         r != NULL && excess > 0; r = r->next) {
        if (account->index < r->connections_cap && strcmp(r->info.server_id, broker->server_id) > 0)
            excess -= r->connections[account->index];
    }
    if (excess <= 0)
        return 0;
    return (uint32_t)(excess < own ? excess : own);
}

static void close_surplus(struct system_account *system, struct account *account)
{
    uint32_t surplus = count_surplus(system, account);

    if (surplus == 0)
        return;
    log_event(LOG_WARN, "account.too_many_connections", "account=\"%s\" closed=%u", account->name,
              surplus);
    system_commands_close_newest(system->home, account, surplus);
}

static void tolerate(struct account *account, int64_t count)
{
    struct account_notes *notes = system_account_notes(account, count > 0);

    if (notes != NULL)
        notes->tolerated_connections = (uint32_t)count;
}

void account_connections_limit_changed(struct shard *home, struct account *account)
{
    struct system_account *system = system_account_of(home);

    if (system->home == NULL)
        return;
    tolerate(account, 0);
    close_surplus(system, account);
    if (account->max_connections >= 0 && system->home->broker->has_routes)
        ask_others(system, account);
}

static void on_surplus_due(struct deadline *deadline, uint64_t now_ns)
{
    struct system_account *system =
        (struct system_account *)((char *)deadline -
                                  offsetof(struct system_account, connections.surplus));
    const struct broker *broker = system->home->broker;

    (void)now_ns;
    for (struct account *a = broker->accounts.first; a != NULL; a = accounts_next_local(a))
        close_surplus(system, a);
}

static void receive_number(struct system_account *system, struct bytes payload)
{
    struct broker *broker = system->home->broker;
    const struct auth *auth = system->home->options->auth;
    struct server_connections event;
    struct route *route;
    struct account *account;

    if (!system->connections.is_announced || !server_request_read_connections(payload, &event))
        return;
    route = cluster_find(broker->cluster, event.server_id);
    account = accounts_find(&broker->accounts, bytes_of_str(event.account));
    if (route == NULL || route->is_lookupd)
        return;
    /* In operator mode, the limit of an account is unknown until its first login here. */
    if (event.connections > 0 && auth_is_external(auth))
        (void)route_ensure_account(route, bytes_of_str(event.account), &account);
    if (account == NULL)
        return;
    route_set_connections(route, account,
                          route->info.ldm || route->has_left ? 0 : event.connections);
    if (count_surplus(system, account) > 0 && !timer_is_set(&system->connections.surplus.timer))
        timers_set(&system->home->timers, &system->connections.surplus.timer,
                   system->home->now_ns + ACCOUNT_CONNECTIONS_SURPLUS_NS);
}

/* Another server has published the number of its clients in an account, or that it leaves. */
static bool on_event(struct node_subscription *sub, const struct event *message)
{
    struct cluster *cluster = sub->shard->broker->cluster;
    struct bytes rest = bytes_after(message->subject, strlen("$SYS.SERVER."));
    struct bytes id = bytes_take_until(&rest, '.');

    if (bytes_equal_str(id, "ACCOUNT")) {
        receive_number(system_account_of(sub->shard),
                       bytes_after(message->payload, message->header_len));
        return true;
    }
    for (struct route *route = cluster->routes; route != NULL; route = route->next) {
        if (route->link.is_registered && bytes_equal_str(id, route->info.server_id)) {
            route->has_left = true;
            route_forget_connections(route);
        }
    }
    return true;
}

/* --- start and end ----------------------------------------------------------------------------- */

static bool has_limited_account(const struct broker *broker)
{
    struct account *a = broker->accounts.first;

    while (a != NULL && atomic_load(&a->max_connections) < 0)
        a = accounts_next_local(a);
    return a != NULL;
}

/* Asks other nodes for their events only while this node needs them. */
static void update_subscriptions(struct system_account *system)
{
    struct broker *broker = system->home->broker;
    struct account_connections *c = &system->connections;
    /* With an operator, any account may get a limit later. */
    bool is_needed = auth_is_external(system->home->options->auth) || has_limited_account(broker);

    if (broker->cluster == NULL || (is_needed && c->is_announced))
        return;
    c->is_announced = is_needed;
    for (size_t i = 0; i < ACCOUNT_CONNECTIONS_PATTERNS; i++) {
        node_unsubscribe(&c->subs[i]);
        c->subs[i] = (struct node_subscription){.shard = system->home,
                                                .account = &broker->system,
                                                .pattern = event_patterns[i],
                                                .announcement = is_needed ? ANNOUNCE_TO_NODES
                                                                          : ANNOUNCE_TO_NOBODY,
                                                .on_message = on_event};
        c->is_announced &= node_subscribe(&c->subs[i]);
    }
    for (struct route *r = broker->cluster->routes; r != NULL && !c->is_announced; r = r->next)
        route_forget_connections(r);
}

void account_connections_options_changed(struct shard *home)
{
    struct system_account *system = system_account_of(home);

    if (system->home == NULL)
        return;
    for (struct account *a = home->broker->accounts.first; a != NULL; a = accounts_next_local(a))
        tolerate(a, count_excess(a));
    update_subscriptions(system);
}

void account_connections_open(struct system_account *system)
{
    system->connections =
        (struct account_connections){.report.act = on_report_due, .surplus.act = on_surplus_due};
    account_connections_options_changed(system->home);
}

void account_connections_close(struct system_account *system)
{
    timers_cancel(&system->home->timers, &system->connections.report.timer);
    timers_cancel(&system->home->timers, &system->connections.surplus.timer);
    for (size_t i = 0; i < ACCOUNT_CONNECTIONS_PATTERNS; i++)
        node_unsubscribe(&system->connections.subs[i]);
    free(system->connections.current.traffic.sums);
}
