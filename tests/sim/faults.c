#include "tests/sim/faults.h"

#include "tests/sim/pick.h"
#include "tests/sim/sim.h"

static sim_hosts random_hosts(struct sim *sim)
{
    sim_hosts all = sim->host_count < SIM_BITS ? sim_bit(sim->host_count) - 1 : ~(sim_hosts)0;
    sim_hosts some = random_next(&sim->random) & all;

    return some == 0 || some == all ? sim_bit(sim_below(sim, sim->host_count)) : some;
}

static void cut_random_wires(struct sim *sim)
{
    sim_hosts some = random_hosts(sim);
    unsigned a = sim_below(sim, sim->host_count);
    unsigned b = sim_below(sim, sim->host_count);

    if (sim_happens(sim, 2))
        sim_partition(sim, some, ~some);
    else if (a != b)
        sim_cut_one_way(sim, sim_bit(a), sim_bit(b));
}

static void slow_random_line(struct sim *sim)
{
    unsigned a = sim_below(sim, sim->host_count);
    unsigned b = sim_below(sim, sim->host_count);

    sim_log(&sim->trace, "the line from %s to %s becomes slow", sim->hosts[a]->name,
            sim->hosts[b]->name);
    sim->network.bytes_a_second[a][b] = sim_between(sim, 2000, 100000);
}

void faults_restore_lines(struct sim *sim)
{
    for (unsigned a = 0; a < sim->host_count; a++) {
        for (unsigned b = 0; b < sim->host_count; b++)
            sim->network.bytes_a_second[a][b] = 0;
    }
}

void faults_start_all_nodes(struct sim *sim)
{
    for (unsigned i = 0; i < sim->node_count; i++) {
        if (!sim_node_runs(&sim->nodes[i]))
            sim_node_start(&sim->nodes[i]);
    }
}

static void start_random_host(struct sim *sim)
{
    struct sim_host *host = sim_pick_host(sim, HOST_DOWN);

    if (host == NULL)
        return;
    if (sim_happens(sim, 3))
        sim_host_move(host);
    if (host->index < sim->node_count && sim_happens(sim, 6))
        sim->nodes[host->index].options.server_name =
            sim->nodes[sim_below(sim, sim->node_count)].host.name;
    sim_host_start(host);
}

/* Restarts nodes that use the name of another one, under their own names. */
static void restore_server_names(struct sim *sim)
{
    for (unsigned i = 0; i < sim->node_count; i++) {
        struct sim_node *node = &sim->nodes[i];

        if (node->options.server_name == node->host.name)
            continue;
        node->options.server_name = node->host.name;
        if (sim_node_runs(node)) {
            sim_node_stop(node);
            sim_node_start(node);
        }
    }
}

/* Sometimes after a while in lame duck mode. */
static void stop_in_order(struct sim *sim, struct sim_node *node)
{
    if (sim_happens(sim, 4)) {
        sim_node_begin_lame_duck(node);
        sim_run(sim, sim_between(sim, 0, 500 * SIM_MS_NS));
    }
    if (node->host.state == HOST_UP && !node->is_leaving)
        sim_node_leave(node);
}

static void stop_random_host(struct sim *sim)
{
    struct sim_host *host = sim_pick_host(sim, HOST_UP);

    if (host == NULL)
        return;
    if (host->index < sim->node_count && sim_happens(sim, 3))
        stop_in_order(sim, &sim->nodes[host->index]);
    else if (sim_happens(sim, 2))
        sim_host_stop(host);
    else
        sim_host_crash(host);
    if (sim_happens(sim, 3)) { /* sometimes it is back at once */
        sim_run(sim, sim_between(sim, 0, 300 * SIM_MS_NS));
        if (host->state == HOST_DOWN)
            sim_host_start(host);
    }
}

void faults_stop_all_lookupds(struct sim *sim)
{
    for (unsigned i = 0; i < sim->lookupd_count; i++) {
        struct sim_host *host = &sim->lookupds[i].host;

        if (sim_host_runs(host))
            (sim_happens(sim, 2) ? sim_host_stop : sim_host_crash)(host);
    }
}

void faults_start_all_lookupds(struct sim *sim)
{
    for (unsigned i = 0; i < sim->lookupd_count; i++) {
        if (!sim_host_runs(&sim->lookupds[i].host))
            sim_host_start(&sim->lookupds[i].host);
    }
}

/* One more fault, for lookup daemons only. */
static void begin_lookupd_fault(struct sim *sim)
{
    unsigned number = 1 + sim_below(sim, sim->lookupd_count);

    switch (sim_below(sim, 4)) {
    case 0:
        faults_stop_all_lookupds(sim);
        break;
    case 1:
        faults_start_all_lookupds(sim);
        break;
    default:
        sim_partition(sim, sim_lookupd_bit(sim, number), random_hosts(sim));
        break;
    }
}

static void stall_random_client(struct sim *sim)
{
    struct sim_client *c = sim_pick_client(sim);

    for (unsigned i = 0; i < sim->client_count; i++) {
        if (sim->clients[i]->is_stalled)
            sim_client_stall(sim->clients[i], false);
    }
    if (c != NULL && sim_happens(sim, 2))
        sim_client_stall(c, true);
}

void faults_limit_routes(struct sim *sim, int64_t max_pending)
{
    for (unsigned i = 0; i < sim->node_count; i++)
        sim->nodes[i].options.cluster_max_pending = max_pending;
}

void faults_begin_one(struct sim *sim)
{
    struct sim_host *host;

    if (sim->lookupd_count > 0 && sim_happens(sim, 4))
        begin_lookupd_fault(sim);
    switch (sim_below(sim, 12)) {
    case 0:
    case 1:
        cut_random_wires(sim);
        break;
    case 2:
    case 3:
        sim_heal(sim);
        break;
    case 4:
    case 5:
        stop_random_host(sim);
        break;
    case 6:
    case 7:
        start_random_host(sim);
        break;
    case 8:
        if ((host = sim_pick_host(sim, HOST_UP)) != NULL)
            sim_host_pause(host);
        break;
    case 9:
        if ((host = sim_pick_host(sim, HOST_PAUSED)) != NULL)
            sim_host_resume(host);
        break;
    case 10:
        slow_random_line(sim);
        break;
    default:
        stall_random_client(sim);
        break;
    }
    sim->name_service_is_down = sim_happens(sim, 10);
}

/* Whether the host must run at the end: the remaining hosts could not find each other without it. */
static bool is_needed(struct sim *sim, const struct sim_host *host)
{
    enum sim_joining joining = sim->options.joining;
    bool is_first = host->index == 0 || host->index == sim->node_count;

    return is_first || joining == JOIN_CHAIN || joining == JOIN_RING;
}

/* Crashes a host for good that the others can do without, just before the cluster must heal. */
static void crash_spare_host(struct sim *sim)
{
    struct sim_host *host = sim_pick_host(sim, HOST_UP);

    if (host != NULL && !is_needed(sim, host))
        sim_host_crash(host);
}

/* Waits for nodes that are stopping, so that they can be started again. */
static void finish_stopping(struct sim *sim)
{
    for (unsigned i = 0; i < sim->node_count; i++) {
        while (sim->nodes[i].is_leaving)
            sim_run(sim, 10 * SIM_MS_NS);
    }
}

void faults_end_all(struct sim *sim)
{
    struct sim_host *host;

    faults_limit_routes(sim, FAULTS_MANY_BYTES);
    sim_heal(sim);
    sim->name_service_is_down = false;
    faults_restore_lines(sim);
    while ((host = sim_pick_host(sim, HOST_PAUSED)) != NULL)
        sim_host_resume(host);
    finish_stopping(sim);
    restore_server_names(sim);
    for (unsigned i = 0; i < sim->host_count; i++) {
        host = sim->hosts[i];
        if (host->state == HOST_DOWN && (is_needed(sim, host) || sim_happens(sim, 2)))
            sim_host_start(host);
    }
    if (sim_happens(sim, 3))
        crash_spare_host(sim);
    for (unsigned i = 0; i < sim->client_count; i++) {
        if (sim->clients[i]->is_stalled)
            sim_client_stall(sim->clients[i], false);
    }
}
