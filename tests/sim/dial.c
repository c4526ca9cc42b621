#include "tests/sim/dial.h"

#include "lib/base/list.h"
#include "node/broker/cluster/membership.h"
#include "tests/sim/sim.h"

#include <assert.h>
#include <stdlib.h>

#define ANSWER_NS_MAX (20 * SIM_MS_NS)
#define TIMEOUT_NS SIM_SECOND_NS
#define PAUSED_AGAIN_NS (20 * SIM_MS_NS) /* retry interval while the asking node is paused */

struct sim_dial {
    struct deadline deadline; /* first */
    struct sim_dial *next;
    struct sim_dial **back; /* see list.h */
    struct sim_node *node;  /* the node that asked */
    uint32_t incarnation;
    struct seed *seed;               /* set for a name lookup */
    struct dial_target *dial_target; /* set for a dial */
    struct sim_host *target;         /* the host at that address; NULL: no answer */
    uint32_t moves;                  /* moves of that host at the time, to notice a new address */
};

static void on_answer(struct deadline *deadline, uint64_t now_ns);

static struct sim_dial *dial_new(struct sim_node *node)
{
    struct sim_dial *dial = calloc(1, sizeof *dial);
    struct sim *sim = node->host.sim;

    assert(dial != NULL);
    dial->deadline.act = on_answer;
    dial->node = node;
    dial->incarnation = node->host.incarnation;
    LIST_ADD(&sim->dials, dial);
    return dial;
}

static void dial_free(struct sim_dial *dial)
{
    sim_unset(dial->node->host.sim, &dial->deadline);
    LIST_REMOVE(dial);
    free(dial);
}

void sim_dials_fini(struct sim *sim)
{
    while (sim->dials != NULL)
        dial_free(sim->dials);
}

/* --- names ------------------------------------------------------------------------------------ */

static bool is_node(const struct sim_host *host)
{
    return host->index < host->sim->node_count;
}

static bool is_meant(const struct sim_host *host, const char *name)
{
    if (strcmp(name, SIM_NAME_OF_ALL) == 0)
        return is_node(host) && sim_host_runs(host);
    if (strcmp(name, SIM_NAME_OF_LOOKUPDS) == 0)
        return !is_node(host);
    return strcmp(name, host->name) == 0;
}

/* The current addresses of <name>. */
static size_t look_up(struct sim *sim, const char *name, const char **out)
{
    size_t count = 0;

    for (unsigned i = 0; i < sim->host_count; i++) {
        if (is_meant(sim->hosts[i], name))
            out[count++] = sim->hosts[i]->ip;
    }
    if (count == 0 && strchr(name, '.') != NULL)
        out[count++] = name;
    return count;
}

void sim_resolve(void *arg, struct seed *seed)
{
    struct sim_node *node = arg;
    struct sim_dial *dial = dial_new(node);

    dial->seed = seed;
    sim_set(node->host.sim, &dial->deadline,
            sim_between(node->host.sim, SIM_MS_NS / 10, ANSWER_NS_MAX));
}

static void answer_name(struct sim_dial *dial)
{
    struct sim_node *node = dial->node;
    struct sim *sim = node->host.sim;
    const char *addresses[SIM_HOSTS_MAX];
    size_t count = look_up(sim, dial->seed->url.host, addresses);

    dial->seed->is_unknown = count == 0;
    if (sim->name_service_is_down || sim_below(sim, 50) == 0) {
        count = 0;
        dial->seed->is_unknown = false;
    }
    sim_log(&sim->trace, "%s resolves %s to %zu addresses", node->host.name, dial->seed->url.host,
            count);
    membership_resolved(&node->cluster, dial->seed, addresses, count, sim_host_now(&node->host));
}

/* --- dialling --------------------------------------------------------------------------------- */

static struct sim_host *machine_at(struct sim *sim, const char *name)
{
    const char *addresses[SIM_HOSTS_MAX];
    size_t count = look_up(sim, name, addresses);
    const char *ip = count == 0 ? "" : addresses[sim_below(sim, (uint32_t)count)];

    for (unsigned i = 0; i < sim->host_count; i++) {
        if (sim->hosts[i]->is_there && strcmp(sim->hosts[i]->ip, ip) == 0)
            return sim->hosts[i];
    }
    return NULL;
}

static bool is_cut(struct sim *sim, unsigned a, unsigned b)
{
    return sim->network.is_cut[a][b] || sim->network.is_cut[b][a];
}

void sim_dial(void *arg, struct dial_target *dial_target)
{
    struct sim_node *node = arg;
    struct sim *sim = node->host.sim;
    struct sim_dial *dial = dial_new(node);
    struct sim_host *target = machine_at(sim, dial_target->host);
    uint64_t rtt_ns = sim_between(sim, sim->network.latency_ns, sim->network.latency_ns * 4);

    dial->dial_target = dial_target;
    if (target != NULL && !is_cut(sim, node->host.index, target->index))
        dial->target = target;
    dial->moves = dial->target == NULL ? 0 : target->moves;
    sim_log(&sim->trace, "%s dials %s:%u%s", node->host.name, dial_target->host, dial_target->port,
            dial->target == NULL ? ", no answer" : "");
    sim_set(sim, &dial->deadline, dial->target == NULL ? TIMEOUT_NS : rtt_ns);
}

static void accept_wire(struct sim_wire *wire)
{
    struct sim *sim = wire->sim;
    unsigned first = sim_below(sim, 2);

    sim_log(&sim->trace, "%s is connected to %s", wire->ends[0].host->name,
            wire->ends[1].host->name);
    for (unsigned i = 0; i < 2; i++) {
        struct sim_end *end = &wire->ends[(first + i) % 2];

        if (end->host->state == HOST_UP)
            end->host->program->connected(end);
    }
}

void sim_connect(struct sim_host *from, struct sim_host *to, struct dial_target *dial_target)
{
    struct sim_wire *wire = sim_wire_new(from, to);

    wire->ends[0].dial_target = dial_target;
    accept_wire(wire);
}

void sim_connect_leaf(struct sim_host *leaf, struct sim_host *hub)
{
    struct sim_wire *wire = sim_wire_new(leaf, hub);

    wire->is_leaf = true;
    accept_wire(wire);
}

static void answer_dial(struct sim_dial *dial)
{
    struct sim_node *node = dial->node;
    struct sim_host *target = dial->target;

    if (target != NULL && (!target->is_there || target->moves != dial->moves))
        target = NULL;
    if (target != NULL && sim_host_runs(target) && target->port != 0 &&
        dial->dial_target->port == target->port) {
        sim_connect(&node->host, target, dial->dial_target);
        return;
    }
    sim_node_begin(node);
    membership_dial_failed(
        &node->cluster, dial->dial_target, target == NULL ? DIAL_TARGET_SILENT : DIAL_TARGET_ABSENT,
        target == NULL ? "timed out" : "connection refused", sim_host_now(&node->host));
    sim_node_end(node);
}

static void on_answer(struct deadline *deadline, uint64_t now_ns)
{
    struct sim_dial *dial = (struct sim_dial *)deadline;
    struct sim_node *node = dial->node;

    (void)now_ns;
    if (node->host.incarnation == dial->incarnation && node->host.state == HOST_PAUSED) {
        sim_set(node->host.sim, deadline, PAUSED_AGAIN_NS);
        return;
    }
    if (node->host.incarnation != dial->incarnation || node->has_left_cluster) {
        dial_free(dial);
        return;
    }
    if (dial->dial_target != NULL) {
        answer_dial(dial);
    } else {
        sim_node_begin(node);
        answer_name(dial);
        sim_node_end(node);
    }
    dial_free(dial);
}
