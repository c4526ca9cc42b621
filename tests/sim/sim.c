#include "tests/sim/sim.h"

#include "lib/base/log.h"
#include "tests/sim/allocations.h"
#include "tests/sim/dial.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define POLL_NS (10 * SIM_MS_NS)
#define STEPS_AT_ONE_TIME_MAX 1000000 /* more events at one time are an endless loop */

/* --- time ------------------------------------------------------------------------------------- */

void sim_set(struct sim *sim, struct deadline *deadline, uint64_t in_ns)
{
    bool is_set;

    allocations_begin_safe();
    is_set = timers_set(&sim->timers, &deadline->timer, sim->now_ns + in_ns);
    allocations_end_safe();
    assert(is_set);
}

void sim_unset(struct sim *sim, struct deadline *deadline)
{
    timers_cancel(&sim->timers, &deadline->timer);
}

static void run_to(struct sim *sim, uint64_t end_ns)
{
    uint64_t due;
    uint32_t steps = 0;

    while ((due = timers_next_due(&sim->timers)) <= end_ns) {
        struct deadline *deadline;

        steps = due > sim->now_ns ? 0 : steps + 1;
        if (steps > STEPS_AT_ONE_TIME_MAX)
            sim_fail("too many events at one time: endless loop");
        sim->now_ns = due > sim->now_ns ? due : sim->now_ns;
        deadline = (struct deadline *)timers_take_due(&sim->timers, sim->now_ns);
        deadline->act(deadline, sim->now_ns);
        sim->steps++;
        if (sim->steps % 64 == 0)
            sim_network_sweep(sim);
    }
    sim->now_ns = end_ns;
    sim_network_sweep(sim);
}

void sim_run(struct sim *sim, uint64_t ns)
{
    run_to(sim, sim->now_ns + ns);
}

void sim_run_seconds(struct sim *sim, double seconds)
{
    sim_run(sim, (uint64_t)(seconds * 1e9));
}

double sim_run_until(struct sim *sim, bool (*is_true)(struct sim *sim), double seconds)
{
    uint64_t begin = sim->now_ns;
    uint64_t end = begin + (uint64_t)(seconds * 1e9);
    uint64_t poll_ns =
        POLL_NS * (1 + sim->node_count / (SIM_SMALL_MAX + 1)); /* a look takes long */

    while (!is_true(sim)) {
        if (sim->now_ns >= end)
            return -1;
        sim_run(sim, poll_ns);
    }
    return (double)(sim->now_ns - begin) / 1e9;
}

/* Among hundreds of nodes, some PING is always in flight, and some report to a lookup daemon. */
static bool is_under_way(const struct sim_end *end)
{
    const struct sim_wire *wire = end->wire;
    unsigned nodes = wire->sim->node_count;

    if (nodes > SIM_SMALL_MAX &&
        (wire->ends[0].host->index >= nodes || wire->ends[1].host->index >= nodes))
        return false;
    return (nodes > SIM_SMALL_MAX ? sim_end_awaits_data(end) : end->first != NULL) ||
           (end->owner != NULL && end->host->program->has_output(end));
}

/* Whether messages wait for another shard, or for more of them to the same client. */
static bool holds_messages(const struct sim_node *node)
{
    for (unsigned i = 0; i < node->shard_count; i++) {
        if (node->shards[i]->gathering.oldest != NULL)
            return true;
    }
    return node->ways.waiting > 0;
}

bool sim_is_quiet(struct sim *sim)
{
    for (struct sim_wire *wire = sim->network.wires; wire != NULL; wire = wire->next) {
        if (is_under_way(&wire->ends[0]) || is_under_way(&wire->ends[1]))
            return false;
    }
    for (unsigned i = 0; i < sim->node_count; i++) {
        if (sim_node_runs(&sim->nodes[i]) && holds_messages(&sim->nodes[i]))
            return false;
    }
    for (unsigned i = 0; i < sim->client_count; i++) {
        if (!sim->clients[i]->is_gone && sim->clients[i]->output.len > 0)
            return false;
    }
    return true;
}

/* --- random numbers -------------------------------------------------------------------------------- */

uint32_t sim_below(struct sim *sim, uint32_t bound)
{
    return random_below(&sim->random, bound);
}

uint64_t sim_between(struct sim *sim, uint64_t from, uint64_t to)
{
    assert(from <= to);
    return from + random_next(&sim->random) % (to - from + 1);
}

/* --- setup and teardown ---------------------------------------------------------------------------- */

static void add_url(struct seed_list *list, const char *host, uint16_t port)
{
    assert(list->count < SIM_SEEDS_MAX);
    list->items[list->count++] = (struct seed_url){.host = (char *)(uintptr_t)host, .port = port};
}

static void add_seed(struct sim_node *node, const char *host)
{
    add_url(&node->options.seeds, host, SIM_ROUTE_PORT);
}

static void name_seeds(struct sim *sim, struct sim_node *node)
{
    unsigned i = node->host.index;

    switch (sim->options.joining) {
    case JOIN_ONE:
        if (i > 0)
            add_seed(node, sim->nodes[0].host.name);
        break;
    case JOIN_RING:
        add_seed(node, sim->nodes[(i + 1) % sim->node_count].host.name);
        break;
    case JOIN_NAME:
        add_seed(node, SIM_NAME_OF_ALL);
        break;
    case JOIN_ALL:
        for (unsigned k = 0; k < sim->node_count && k < SIM_SEEDS_MAX; k++)
            add_seed(node, sim->nodes[k].host.name);
        break;
    case JOIN_CHAIN:
        if (i > 0)
            add_seed(node, sim->nodes[i - 1].host.name);
        break;
    case JOIN_LOOKUPD:
        break;
    }
}

/* Either each by its name, or all by one name. */
static void name_lookupds(struct sim *sim, struct sim_node *node)
{
    if (sim->lookupd_count == 0)
        return;
    if (sim_below(sim, 2) == 0) {
        add_url(&node->options.lookupds, SIM_NAME_OF_LOOKUPDS, SIM_LOOKUPD_PORT);
        return;
    }
    for (unsigned k = 0; k < sim->lookupd_count; k++)
        add_url(&node->options.lookupds, sim->lookupds[k].host.name, SIM_LOOKUPD_PORT);
}

static void make_nodes(struct sim *sim)
{
    static const char *const zones[] = {"", "east", "west", "north", "south"};

    sim->node_count = sim->options.nodes;
    sim->nodes = calloc(sim->node_count, sizeof *sim->nodes);
    assert(sim->nodes != NULL && sim->options.zones <= 4);
    for (unsigned i = 0; i < sim->node_count; i++) {
        struct sim_node *node = &sim->nodes[i];

        sim_node_init(node, sim, i);
        node->options.queue_affinity = sim->options.queue_affinity;
        node->options.auth = sim->users.auth;
        if (sim->options.zones > 0)
            node->options.zone = (char *)(uintptr_t)zones[1 + i % sim->options.zones];
        if (sim->options.has_made_up_name)
            node->options.cluster_name = (char *)(uintptr_t)"";
        if (sim->options.shards > 0)
            node->shard_count = sim->options.shards;
    }
}

static void make_lookupds(struct sim *sim)
{
    sim->lookupd_count = sim->options.lookupds;
    sim->lookupds = calloc(sim->lookupd_count + 1, sizeof *sim->lookupds);
    assert(sim->lookupds != NULL && sim->lookupd_count <= SIM_SEEDS_MAX);
    for (unsigned i = 0; i < sim->lookupd_count; i++)
        sim_lookupd_init(&sim->lookupds[i], sim, sim->node_count + i, i + 1);
}

struct sim *sim_new(const struct sim_options *options)
{
    struct sim *sim = calloc(1, sizeof *sim);

    assert(sim != NULL && options->nodes >= 1);
    assert(options->nodes + options->lookupds <= SIM_HOSTS_MAX);
    log_open(&(struct log_options){.level = options->is_live ? LOG_DEBUG : LOG_ERROR,
                                   .path = options->is_live ? NULL : "/dev/null"});
    sim->options = *options;
    sim_trace_init(&sim->trace, &sim->now_ns, options->seed);
    sim->trace.is_live = options->is_live;
    sim->trace.replay = options->replay;
    random_init(&sim->random, options->seed);
    sim_network_init(&sim->network);
    if (options->latency_ns > 0)
        sim->network.latency_ns = options->latency_ns;
    if (options->window > 0)
        sim->network.window = options->window;
    if (options->has_users)
        sim_users_init(&sim->users);
    make_nodes(sim);
    make_lookupds(sim);
    for (unsigned i = 0; i < sim->node_count; i++) {
        name_seeds(sim, &sim->nodes[i]);
        name_lookupds(sim, &sim->nodes[i]);
    }
    for (unsigned i = 0; i < sim->host_count && !options->is_down; i++)
        sim_host_start(sim->hosts[i]);
    return sim;
}

void sim_free(struct sim *sim)
{
    for (unsigned i = 0; i < sim->host_count; i++) {
        if (sim_host_runs(sim->hosts[i]))
            sim_host_stop(sim->hosts[i]);
    }
    for (unsigned i = 0; i < sim->client_count; i++)
        sim_client_free(sim->clients[i]);
    free(sim->clients);
    sim_network_fini(sim);
    sim_dials_fini(sim);
    sim_oracle_fini(&sim->oracle);
    sim_users_fini(&sim->users);
    timers_fini(&sim->timers);
    sim_trace_fini(&sim->trace);
    free(sim->nodes);
    free(sim->lookupds);
    free(sim->text);
    free(sim);
}

/* --- test vocabulary ------------------------------------------------------------------------------- */

struct sim_node *sim_node_of(struct sim *sim, sim_hosts one)
{
    unsigned index = (unsigned)__builtin_ctzll(one);

    assert(one != 0 && (one & (one - 1)) == 0 && index < sim->node_count);
    return &sim->nodes[index];
}

struct sim_lookupd *sim_lookupd(struct sim *sim, unsigned number)
{
    assert(number >= 1 && number <= sim->lookupd_count);
    return &sim->lookupds[number - 1];
}

sim_hosts sim_lookupd_bit(const struct sim *sim, unsigned number)
{
    assert(number >= 1 && number <= sim->lookupd_count);
    return sim_bit(sim->lookupds[number - 1].host.index);
}

static void for_each_pair(struct sim *sim, sim_hosts from, sim_hosts to,
                          void (*act)(struct sim *, unsigned, unsigned))
{
    for (unsigned a = 0; a < sim->host_count; a++) {
        for (unsigned b = 0; b < sim->host_count; b++) {
            if (a != b && (from & sim_bit(a)) != 0 && (to & sim_bit(b)) != 0)
                act(sim, a, b);
        }
    }
}

void sim_cut_one_way(struct sim *sim, sim_hosts from, sim_hosts to)
{
    sim_log(&sim->trace, "cut from %llx to %llx", (unsigned long long)from, (unsigned long long)to);
    for_each_pair(sim, from, to, sim_network_cut);
}

void sim_partition(struct sim *sim, sim_hosts a, sim_hosts b)
{
    sim_cut_one_way(sim, a, b);
    sim_cut_one_way(sim, b, a);
}

void sim_heal(struct sim *sim)
{
    sim_log(&sim->trace, "cuts are healed");
    for_each_pair(sim, ~(sim_hosts)0, ~(sim_hosts)0, sim_network_heal);
}

static struct sim_client *find_client(struct sim *sim, const struct sim_node *node)
{
    for (unsigned i = 0; i < sim->client_count; i++) {
        struct sim_client *c = sim->clients[i];

        if (c->is_of_test && !c->is_gone && c->socket.node == node)
            return c;
    }
    return NULL;
}

struct sim_client *sim_client_of(struct sim *sim, sim_hosts one)
{
    struct sim_node *node = sim_node_of(sim, one);
    struct sim_client *c = find_client(sim, node);

    if (c == NULL) {
        c = sim_client_new(sim, node->host.index);
        c->is_of_test = true;
    }
    return c;
}

void sim_subscribe(struct sim *sim, sim_hosts one, const char *pattern)
{
    sim_client_subscribe(sim_client_of(sim, one), pattern, NULL);
}

void sim_subscribe_queue(struct sim *sim, sim_hosts one, const char *pattern, const char *queue)
{
    sim_client_subscribe(sim_client_of(sim, one), pattern, queue);
}

void sim_unsubscribe(struct sim *sim, sim_hosts one, const char *pattern)
{
    struct sim_client *c = sim_client_of(sim, one);

    for (unsigned i = 0; i < c->sub_count; i++) {
        if (!c->subs[i].is_ended && strcmp(c->subs[i].pattern, pattern) == 0) {
            sim_client_unsubscribe(c, i + 1);
            return;
        }
    }
    sim_fail("there is no subscription to %s", pattern);
}

void sim_publish(struct sim *sim, sim_hosts one, const char *subject, const char *payload)
{
    sim_client_sayf(sim_client_of(sim, one), "PUB %s %zu\r\n%s\r\n", subject, strlen(payload),
                    payload);
}

const char *sim_delivered(struct sim *sim, sim_hosts one)
{
    struct sim_client *c = sim_client_of(sim, one);

    free(sim->text);
    sim_text_add(&c->kept, bytes_of("", 0));
    sim->text = c->kept.data;
    c->kept = (struct sim_text){0};
    return sim->text;
}
