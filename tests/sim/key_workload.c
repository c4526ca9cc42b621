#include "tests/sim/key_workload.h"

#include "lib/base/conf.h"
#include "node/config/read/auth_build.h"
#include "tests/sim/faults.h"
#include "tests/sim/pick.h"
#include "tests/sim/sim.h"

#include <assert.h>
#include <stdio.h>

enum { NODES_MAX = 5, MEMBERS = 8, KEYS = 16, ROUNDS = 10, MESSAGES_MAX = 10000 };
enum { BY_TOKEN, BY_HEADER, SINGLE_ACTIVE, RULES };

#define NOTICE_SECONDS 13 /* until nodes have closed their silent routes */

struct sent {
    unsigned key;
    unsigned node;
    bool has_arrived;
};

static struct run {
    struct sim *sim;
    unsigned rule;
    struct auth *auths[2]; /* equal, for reloads */
    struct sim_client *members[MEMBERS];
    struct sim_client *publishers[NODES_MAX];
    struct sent messages[MESSAGES_MAX];
    unsigned count;
    unsigned first;                      /* messages from this one on must arrive */
    bool is_steady;                      /* and members stay */
    sim_hosts side;                      /* of a partition; 0: there is none */
    struct sim_client *holders[2][KEYS]; /* on each side; NULL: not known yet */
    unsigned last[KEYS][NODES_MAX];
} r;

/* --- messages --------------------------------------------------------------------------------- */

static bool side_of(unsigned node)
{
    return (r.side & sim_bit(node)) != 0;
}

static void receive(struct sim_client *c, const struct sim_received *received)
{
    uint64_t number;
    struct sent *m;
    struct sim_client **holder;

    if (!bytes_to_u64(received->payload, r.count - 1, &number) || r.messages[number].has_arrived)
        sim_fail("message %.*s arrives twice", BYTES_ARG(received->payload));
    m = &r.messages[number];
    m->has_arrived = true;
    sim_log(&r.sim->trace, "c%u gets message %d with key %u", c->index, (int)number, m->key);
    if (!r.is_steady || number < r.first)
        return;
    holder = &r.holders[side_of(m->node)][m->key];
    if (*holder != NULL && *holder != c)
        sim_fail("key %u moves from c%u to c%u, but members stay", m->key, (*holder)->index,
                 c->index);
    if (number < r.last[m->key][m->node])
        sim_fail("message %d arrives after %u", (int)number, r.last[m->key][m->node]);
    *holder = c;
    r.last[m->key][m->node] = (unsigned)number;
}

static bool is_there(const struct sim_client *c)
{
    return c != NULL && !c->is_gone;
}

static bool reaches_member(unsigned node)
{
    for (unsigned i = 0; i < MEMBERS; i++) {
        if (is_there(r.members[i]) && !r.members[i]->is_draining &&
            side_of(r.members[i]->socket.node->host.index) == side_of(node))
            return true;
    }
    return false;
}

/* One write with several keys, so that batches mix them. */
static void publish_some(unsigned node, unsigned first_key)
{
    struct sim_client **c = &r.publishers[node];

    if (!is_there(*c))
        *c = sim_client_new(r.sim, node);
    for (unsigned key = first_key; key < first_key + 4; key++) {
        char text[80];
        int len = r.rule == BY_HEADER
                      ? snprintf(text, sizeof text,
                                 "HPUB k.x.x 21 25\r\nNATS/1.0\r\nKey: %02u\r\n\r\n%04u\r\n",
                                 key % KEYS, r.count)
                      : snprintf(text, sizeof text, "PUB k.%u.%u 4\r\n%04u\r\n", key % KEYS,
                                 sim_below(r.sim, 2), r.count);

        assert(r.count < MESSAGES_MAX);
        r.messages[r.count++] =
            (struct sent){.key = r.rule == SINGLE_ACTIVE ? 0 : key % KEYS, .node = node};
        sim_text_add(&(*c)->output, bytes_of(text, (size_t)len));
    }
    sim_client_say(*c, bytes_of("", 0));
}

static void publish(unsigned writes, uint64_t pause_ns)
{
    for (unsigned i = 0; i < writes; i++) {
        struct sim_node *node = sim_pick_node(r.sim, HOST_UP);

        if (node != NULL && reaches_member(node->host.index))
            publish_some(node->host.index, i * 4);
        sim_run(r.sim, sim_between(r.sim, 0, pause_ns));
    }
}

static void expect_all(void)
{
    sim_run_seconds(r.sim, 1);
    for (; r.first < r.count; r.first++) {
        if (!r.messages[r.first].has_arrived)
            sim_fail("message %u is lost", r.first);
    }
}

/* Members have changed at <node>, or nowhere if it is NULL. Learns where the keys are now. */
static void settle(const struct sim_node *node)
{
    struct sim_client *before[KEYS];

    memcpy(before, r.holders[0], sizeof before);
    memset(r.holders, 0, sizeof r.holders);
    r.first = r.count;
    r.is_steady = true;
    publish(16, SIM_MS_NS);
    expect_all();
    for (unsigned key = 0; key < KEYS; key++) {
        const struct sim_client *from = before[key];
        const struct sim_client *to = r.holders[0][key];

        if (from != NULL && to != NULL && from != to && from->socket.node != node &&
            to->socket.node != node)
            sim_fail("key %u moves from c%u to c%u without need", key, from->index, to->index);
    }
}

/* --- changes ---------------------------------------------------------------------------------- */

static void join(struct sim_client **member, const struct sim_node *node)
{
    *member = sim_client_new(r.sim, node->host.index);
    (*member)->receive = receive;
    sim_client_subscribe(*member, "k.>", "g");
}

static void form_cluster(void)
{
    sim_heal(r.sim);
    faults_start_all_nodes(r.sim);
    if (sim_run_until(r.sim, sim_mesh_is_full, 60) < 0)
        sim_fail("%s", sim_mesh_flaw(r.sim));
    sim_run_seconds(r.sim, 1);
}

/* The first member stays, so that each message has a receiver. */
static void change_member(void)
{
    struct sim_client **member = &r.members[1 + sim_below(r.sim, MEMBERS - 1)];

    r.is_steady = false;
    publish(4, 100 * SIM_US_NS);
    if (is_there(*member))
        sim_client_drain(*member);
    else
        join(member, sim_pick_node(r.sim, HOST_UP));
    publish(8, r.sim->network.latency_ns);
    expect_all();
    settle((*member)->socket.node);
}

static void restart_node(void)
{
    struct sim_node *node = sim_pick_node(r.sim, HOST_UP);

    r.is_steady = false;
    publish(4, 100 * SIM_US_NS);
    (sim_happens(r.sim, 2) ? sim_node_crash : sim_node_stop)(node);
    publish(4, NOTICE_SECONDS * SIM_SECOND_NS / 4);
    sim_node_start(node);
    if (!is_there(r.members[0]))
        join(&r.members[0], node);
    form_cluster();
    settle(node);
}

static void split_network(void)
{
    struct sim_client *before[KEYS];
    sim_hosts side = sim_below(r.sim, 1u << r.sim->node_count);

    memcpy(before, r.holders[0], sizeof before);
    memset(r.holders, 0, sizeof r.holders);
    r.is_steady = false;
    sim_partition(r.sim, side, ~side);
    publish(4, SIM_SECOND_NS);
    sim_run_seconds(r.sim, NOTICE_SECONDS);
    r.side = side;
    settle(NULL);
    r.side = 0;
    form_cluster();
    memcpy(r.holders[0], before, sizeof before);
    settle(NULL);
}

static void silence_member(void)
{
    struct sim_client *member = r.members[sim_below(r.sim, MEMBERS)];

    if (!is_there(member))
        return;
    sim_client_stall(member, true);
    publish(16, SIM_SECOND_NS / 2); /* less than write_deadline */
    sim_client_stall(member, false);
    publish(8, r.sim->network.latency_ns);
    expect_all();
}

static void move_and_reload(void)
{
    for (unsigned i = 0; i < MEMBERS; i++) {
        if (is_there(r.members[i]))
            sim_node_move_client(r.members[i]->socket.node, &r.members[i]->socket);
        publish(1, r.sim->network.latency_ns);
        sim_node_reload(sim_pick_node(r.sim, HOST_UP), r.auths[i % 2]);
        publish(1, r.sim->network.latency_ns);
    }
    expect_all();
}

/* --- a run ------------------------------------------------------------------------------------ */

static struct conf *configure(void)
{
    static const char *const rules[RULES] = {"key_token: 2", "key_header: Key",
                                             "single_active: true"};
    struct auth_sources sources = {0};
    struct conf_error error;
    struct conf *conf;
    char text[100];

    snprintf(text, sizeof text, "queue_groups: [ { subject: \"k.>\", group: g, %s } ]",
             rules[r.rule]);
    conf = conf_read_text(bytes_of_str(text), NULL, &error);
    assert(conf != NULL);
    sources.queue_groups = conf_find(conf_root(conf), "queue_groups");
    for (unsigned i = 0; i < 2; i++)
        r.auths[i] = auth_build(&sources, &(struct auth_listener){0});
    return conf;
}

void key_workload_run(const struct workload *workload, struct workload_report *report)
{
    static void (*const changes[])(void) = {change_member,  change_member, change_member,
                                            restart_node,   split_network, silence_member,
                                            move_and_reload};
    struct sim *sim = sim_new(
        &(struct sim_options){.nodes = 1 + (unsigned)(workload->seed % NODES_MAX),
                              .seed = workload->seed,
                              .joining = JOIN_ALL,
                              .zones = 2,
                              .queue_affinity = (enum queue_affinity)(workload->seed / 4 % 3),
                              .latency_ns = workload->seed % 4 == 0 ? 10 * SIM_MS_NS : 0,
                              .is_unchecked = true,
                              .is_down = true,
                              .is_live = workload->is_live,
                              .replay = workload->replay});
    struct conf *conf;

    memset(&r, 0, sizeof r);
    r.sim = sim;
    r.rule = (unsigned)(workload->seed % RULES);
    conf = configure();
    for (struct sim_node *node = sim->nodes; node < sim->nodes + sim->node_count; node++) {
        node->options.auth = r.auths[0];
        /* Silence moves no key, but it does replace the active member. */
        node->options.queue_member_timeout_ns = r.rule == SINGLE_ACTIVE ? 0 : SIM_SECOND_NS;
        node->shard_count = 1 + sim_below(sim, 3);
        node->way_delay_ns = sim_happens(sim, 3) ? 2 * SIM_MS_NS : 0;
    }
    faults_start_all_nodes(sim);
    for (unsigned i = 0; i < MEMBERS / 2; i++)
        join(&r.members[i], sim_pick_node(sim, HOST_UP));
    form_cluster();
    settle(NULL);
    for (unsigned i = 0; i < ROUNDS; i++)
        changes[sim_below(sim, sizeof changes / sizeof changes[0])]();
    *report = (struct workload_report){.nodes = sim->node_count,
                                       .virtual_seconds = (double)sim->now_ns / 1e9,
                                       .steps = sim->steps,
                                       .published = r.count};
    for (unsigned i = 0; i < r.count; i++)
        report->received += r.messages[i].has_arrived;
    report->lost = report->published - report->received;
    sim_free(sim);
    auth_free(r.auths[0]);
    auth_free(r.auths[1]);
    conf_free(conf);
}
