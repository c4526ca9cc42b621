#include "tests/sim/hold_workload.h"

#include "node/broker/shard/peer.h"
#include "node/config/read/auth_build.h"
#include "tests/sim/allocations.h"
#include "tests/sim/faults.h"
#include "tests/sim/pick.h"
#include "tests/sim/sim.h"

#include <assert.h>
#include <stdio.h>

constexpr unsigned CLIENTS = 6;
constexpr unsigned ROUNDS = 4;
constexpr unsigned STEPS = 40; /* of a round */
constexpr unsigned MAX_PENDING = 200'000;
constexpr unsigned PAYLOAD_MAX = 100'000;
/* All messages of a round take less than this at a client's guaranteed rate. It is below write_deadline, which would
 * end the holds by closing the receivers. */
constexpr double SETTLE_SECONDS = 3;

static struct run {
    struct sim *sim;
    struct workload_report *report;
    struct auth *auth;
    struct sim_client *clients[CLIENTS];
    unsigned sent[CLIENTS];
    unsigned last[CLIENTS][CLIENTS]; /* the number of the last message, by receiver and publisher */
    unsigned sent_before[CLIENTS];   /* by earlier clients in the same place */
    bool has_held;
} r;

/* --- clients ---------------------------------------------------------------------------------- */

static bool is_there(const struct sim_client *c)
{
    return c != nullptr && !c->is_gone && !c->is_draining;
}

/* A payload begins with the place of its publisher and its number. Only sid 1 has a single path from each publisher.
 * The messages of a replaced publisher have no order with those of its successor. */
static void receive(struct sim_client *c, const struct sim_received *m)
{
    struct bytes words = m->payload;
    uint64_t from = 0, number = 0;
    bool is_intact =
        bytes_take_u64(&words, CLIENTS - 1, &from) && bytes_take_u64(&words, UINT32_MAX, &number);

    assert(is_intact);
    r.report->received++;
    for (unsigned to = 0; to < CLIENTS; to++) {
        if (r.clients[to] != c || m->sid != 1 || number <= r.sent_before[from])
            continue;
        if (number <= r.last[to][from])
            sim_fail("c%u gets message %d after %u", c->index, (int)number, r.last[to][from]);
        r.last[to][from] = (unsigned)number;
    }
}

static void replace_missing_clients()
{
    for (unsigned i = 0; i < CLIENTS; i++) {
        struct sim_node *node = sim_pick_node(r.sim, HOST_UP);
        char own[16];

        if (is_there(r.clients[i]) || node == nullptr)
            continue;
        r.clients[i] = sim_client_new(r.sim, node->host.index);
        r.clients[i]->receive = receive;
        r.clients[i]->is_slow = r.clients[i]->has_stalled = true;
        memset(r.last[i], 0, sizeof r.last[i]);
        r.sent_before[i] = r.sent[i];
        snprintf(own, sizeof own, "to.%u", i);
        sim_client_subscribe(r.clients[i], own, nullptr);
        sim_client_subscribe(r.clients[i], "all", nullptr);
        sim_client_subscribe(r.clients[i], "job", "workers");
    }
}

/* One write with several messages, so that a hold also interrupts input that was read already. */
static void publish(unsigned from)
{
    struct sim_client *c = r.clients[from];

    for (unsigned count = 1 + sim_below(r.sim, 3); count > 0; count--) {
        unsigned size = 20 + sim_below(r.sim, sim_happens(r.sim, 4) ? 100 : PAYLOAD_MAX);
        static char text[PAYLOAD_MAX + 100];
        char subject[16];
        int len;

        snprintf(subject, sizeof subject, "to.%u", (from + 1) % CLIENTS);
        if (sim_happens(r.sim, 3))
            snprintf(subject, sizeof subject, "%s", sim_happens(r.sim, 2) ? "all" : "job");
        len = snprintf(text, sizeof text, "PUB %s %u\r\n%u %-*u\r\n", subject, size, from,
                       (int)size - 2, ++r.sent[from]);
        sim_text_add(&c->output, bytes_of(text, (size_t)len));
        r.report->published++;
    }
    sim_client_say(c, bytes_of("", 0));
}

/* --- a round ---------------------------------------------------------------------------------- */

static void disturb(struct sim_client *c)
{
    struct sim_node *node = c->socket.node;
    unsigned choice = sim_below(r.sim, 40);

    if (choice < 10) {
        allocations_begin_safe();
        if (!peer_is_waiting(c->socket.peer)) /* as in the runtime */
            sim_node_move_client(node, &c->socket);
        allocations_end_safe();
    } else if (choice < 13) {
        node->options.max_pending = MAX_PENDING << sim_below(r.sim, 2);
        allocations_begin_safe();
        sim_node_reload(node, r.auth);
        allocations_end_safe();
    } else if (choice == 13) {
        sim_client_leave(c);
    } else if (choice == 14) {
        sim_client_drain(c);
    } else if (choice == 15 && sim_happens(r.sim, 4)) {
        (sim_happens(r.sim, 2) ? sim_node_leave : sim_node_crash)(node);
    } else if (choice == 16 && sim_happens(r.sim, 4)) {
        sim_partition(r.sim, sim_bit(node->host.index), ~sim_bit(node->host.index));
    }
}

static void note_holds(struct sim_node *node)
{
    for (unsigned i = 0; i < node->shard_count; i++)
        r.has_held |= node->shards[i]->pace.due_ns != 0;
}

static void expect_no_hold(const struct sim_node *node)
{
    for (unsigned i = 0; i < node->shard_count; i++) {
        if (node->shards[i]->pace.due_ns != 0)
            sim_fail("shard %u of %s still holds a source", i, node->host.name);
        for (const struct peer *p = node->shards[i]->peers; p != nullptr; p = p->next) {
            const struct sim_socket *socket = p->owner;

            if (peer_is_held(p) || peer_is_waiting(p) || socket->was_waiting)
                sim_fail("the %s with cid %d at %s is not read", p->kind->name, (int)p->cid,
                         node->host.name);
        }
    }
}

static void play_round()
{
    bool has_failures = sim_happens(r.sim, 3);

    sim_heal(r.sim);
    faults_start_all_nodes(r.sim);
    if (sim_run_until(r.sim, sim_mesh_is_full, 60) < 0)
        sim_fail("%s", sim_mesh_flaw(r.sim));
    replace_missing_clients();
    sim_run_seconds(r.sim, 0.1);

    if (has_failures)
        allocations_begin_failing(sim_pick_node(r.sim, HOST_UP), 5u << sim_below(r.sim, 6));
    for (unsigned step = 0; step < STEPS; step++) {
        unsigned at = sim_below(r.sim, CLIENTS);

        if (is_there(r.clients[at]))
            publish(at);
        for (unsigned i = 0; i < CLIENTS; i++) {
            if (is_there(r.clients[i]) && sim_happens(r.sim, 2))
                sim_client_read(r.clients[i], sim_below(r.sim, PAYLOAD_MAX / 2));
        }
        at = sim_below(r.sim, CLIENTS);
        if (is_there(r.clients[at]))
            disturb(r.clients[at]);
        sim_run(r.sim, sim_between(r.sim, 0, 5 * SIM_MS_NS));
    }
    if (has_failures)
        r.report->failed_allocations += allocations_end_failing();

    sim_run_seconds(r.sim, SETTLE_SECONDS);
    for (const struct sim_node *node = r.sim->nodes; node < r.sim->nodes + r.sim->node_count;
         node++) {
        if (sim_node_runs(node))
            expect_no_hold(node);
    }
}

void hold_workload_run(const struct workload *workload, struct workload_report *report)
{
    struct sim *sim = sim_new(&(struct sim_options){.nodes = 1 + (unsigned)(workload->seed % 3),
                                                    .seed = workload->seed,
                                                    .joining = JOIN_ALL,
                                                    .is_unchecked = true,
                                                    .is_down = true,
                                                    .is_live = workload->is_live,
                                                    .replay = workload->replay});

    r = (struct run){.sim = sim,
                     .report = report,
                     .auth = auth_build(&(struct auth_sources){}, &(struct auth_listener){})};
    *report = (struct workload_report){.nodes = sim->node_count};
    sim->after_turn = note_holds;
    for (struct sim_node *node = sim->nodes; node < sim->nodes + sim->node_count; node++) {
        node->options.max_pending = MAX_PENDING;
        node->options.auth = r.auth;
        node->options.max_payload = MAX_PENDING;
        node->shard_count = 1 + sim_below(sim, WAYS_SHARDS_MAX);
        node->way_delay_ns = sim_happens(sim, 3) ? 5 * SIM_MS_NS : 0;
    }
    for (unsigned i = 0; i < ROUNDS || !r.has_held; i++) {
        if (i == 4 * ROUNDS)
            sim_fail("no source was held");
        play_round();
    }
    report->virtual_seconds = (double)sim->now_ns / 1e9;
    report->steps = sim->steps;
    sim_free(sim);
    auth_free(r.auth);
}
