#include "tests/sim/node.h"

#include "lib/base/clock.h"
#include "lib/nats/nkey.h"
#include "node/broker/client/client.h"
#include "node/broker/cluster/membership.h"
#include "node/broker/session/route_session.h"
#include "node/broker/session/turn.h"
#include "tests/sim/allocations.h"
#include "tests/sim/dial.h"
#include "tests/sim/sim.h"
#include "tests/unit/support/account_lock.h"

#include <assert.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#define LATE_NS_MAX SIM_MS_NS           /* timers fire up to this late */
#define DELIVER_NS_MAX (50 * SIM_US_NS) /* records between shards take up to this long */
#define TURNS_BETWEEN_CHECKS 1024       /* for clusters with is_unchecked */
#define LEAVE_NS (5 * SIM_MS_NS)        /* poll interval of a node that is stopping */
#define ROUNDS_MAX 1000                 /* more rounds in one turn are an endless loop */

/* --- start, end, pause ----------------------------------------------------------------------------- */

static const struct options default_options = {
    .host = (char *)(uintptr_t)"0.0.0.0",
    .port = SIM_CLIENT_PORT,
    .max_control_line = 4096,
    .max_payload = 1 << 20,
    .max_pending = 64 << 20,
    .max_connections = 65536,
    .ping_interval_ns = 120 * (int64_t)SIM_SECOND_NS,
    .ping_max = 2,
    .write_deadline_ns = 10 * (int64_t)SIM_SECOND_NS,
    .cluster_name = (char *)(uintptr_t)"sim",
    .cluster_host = (char *)(uintptr_t)"0.0.0.0",
    .cluster_port = SIM_ROUTE_PORT,
    .cluster_advertise = (char *)(uintptr_t)"",
    .cluster_user = (char *)(uintptr_t)"",
    .cluster_password = (char *)(uintptr_t)"",
    .zone = (char *)(uintptr_t)"",
    .connect_retries = -1,
    .cluster_forget_after_ns = 30 * (int64_t)SIM_SECOND_NS,
    .cluster_auth_timeout_ns = 2 * (int64_t)SIM_SECOND_NS,
    .cluster_ping_interval_ns = 3 * (int64_t)SIM_SECOND_NS,
    .cluster_ping_max = 2,
};

static void on_wake(struct deadline *deadline, uint64_t now_ns);
static void on_deliver(struct deadline *deadline, uint64_t now_ns);
static void on_leave(struct deadline *deadline, uint64_t now_ns);
static bool route_has_write_progress(struct peer *p);
static const struct sim_program node_program;

static struct sim_node *node_of(struct sim_host *host)
{
    return (struct sim_node *)host;
}

void sim_node_init(struct sim_node *node, struct sim *sim, unsigned index)
{
    *node = (struct sim_node){.shard_count = 1, .options = default_options};
    sim_host_init(&node->host, &node_program, sim, index);
    snprintf(node->host.name, sizeof node->host.name, "n%u", index + 1);
    node->options.server_name = node->host.name;
    node->options.client_advertise = node->client_advertise;
    node->options.seeds.items = node->seeds;
    node->options.lookupds.items = node->lookupds;
    node->wake.act = on_wake;
    node->deliver.act = on_deliver;
    node->leave.act = on_leave;
}

static void on_info_changed(void *arg)
{
    struct sim_node *node = arg;

    node->info_is_due = true;
}

/* The id must come from the seed, not from the system's random numbers. */
static void choose_server_id(struct sim_node *node)
{
    struct random *random = &node->host.sim->random;
    uint8_t key[NKEY_BYTES];

    for (size_t i = 0; i < sizeof key; i++)
        key[i] = (uint8_t)random_next(random);
    nkey_encode(NKEY_SERVER, key, node->broker.server_id);
    node->broker.loop_secret = 0;
    if (node->options.cluster_name[0] == '\0')
        snprintf(node->cluster.name, sizeof node->cluster.name, "made-up-%016llx",
                 (unsigned long long)random_next(random));
}

/* Virtual time stands still during a turn, so steps are measured by their visits. */
static uint64_t step_clock(const struct shard *shard)
{
    return step_visits(&shard->step) * 200;
}

/* A task keeps no order with records, so it may run at once. */
static void run_task(struct shard *from, struct task *task, unsigned to)
{
    task->done(task, from - from->index + to); /* in <shard_memory> */
}

static void visit_all(struct shard *home, void (*visit)(void *context, struct shard *shard),
                      void *context)
{
    const struct sim_node *node =
        (struct sim_node *)((char *)home->broker - offsetof(struct sim_node, broker));

    for (unsigned i = 0; i < node->shard_count; i++)
        visit(context, node->shards[i]);
}

static void open_shard(struct sim_node *node, unsigned index)
{
    struct shard *shard = &node->shard_memory[index];
    bool is_open = delivery_init(shard, &node->broker, index, node->shard_count,
                                 random_next(&node->host.sim->random));

    assert(is_open);
    node->shards[index] = shard;
    shard->has_write_progress = route_has_write_progress;
    shard->options = &node->options;
    shard->now_ns = sim_host_now(&node->host);
    shard->step.clock = (struct step_clock){.now_ns = step_clock, .thread_ns = step_clock};
    ways_connect(&node->ways, index);
    shard->callbacks.post = run_task;
    shard->callbacks.visit_all = visit_all;
}

static void start_node(struct sim_host *host)
{
    struct sim_node *node = node_of(host);
    struct cluster_callbacks outside = {
        .arg = node, .resolve = sim_resolve, .dial = sim_dial, .info_changed = on_info_changed};
    const char *url = node->client_advertise;
    bool is_done;

    snprintf(node->client_advertise, sizeof node->client_advertise, "%s:%d", host->ip,
             SIM_CLIENT_PORT);
    is_done =
        broker_init(&node->broker, &node->options, node->shard_count > 1 ? &account_lock : NULL) &&
        broker_set_urls(&node->broker.own_urls[PORT_NATS], &url, 1);
    node->broker.audits_fast_path = true;
    account_lock_allow_several(&node->broker.accounts);
    if (node->options.auth != NULL)
        is_done = is_done && accounts_configure(&node->broker.accounts, node->options.auth);
    assert(is_done);
    node->broker.wall_offset_ns =
        SIM_WALL_NS + (uint64_t)node->host.wall_error_ns - node->host.clock_ahead_ns;
    node->broker.ports[PORT_NATS] = SIM_CLIENT_PORT;
    ways_init(&node->ways, node->shards, node->shard_count);
    for (unsigned i = 0; i < node->shard_count; i++)
        open_shard(node, i);
    is_done =
        membership_init(&node->cluster, node->shards[0], &outside, random_next(&host->sim->random));
    assert(is_done);
    node->cluster.interest_lines_max = host->index % 2 * 100; /* otherwise no test would reach it */
    choose_server_id(node);
    host->port = (uint16_t)node->options.cluster_port;
    sim_log(&host->sim->trace, "%s starts at %s as %.8s with %u shards", host->name, host->ip,
            node->broker.server_id, node->shard_count);
    sim_node_begin(node);
    system_account_open(node->shards[0], &(struct system_callbacks){0});
    is_done = broker_open_modules(node->shards[0]);
    assert(is_done);
    membership_start(&node->cluster, host->port, sim_host_now(host));
    sim_leaf_start(&node->leaf);
    sim_node_end(node);
}

static void end_node(struct sim_host *host)
{
    struct sim_node *node = node_of(host);
    struct sim *sim = host->sim;

    assert(!node->is_in_turn);
    while (node->ways.waiting > 0)
        ways_deliver_one(&node->ways, &sim->random);
    sim_network_abandon(host);
    for (unsigned i = 0; i < sim->client_count; i++) {
        if (sim->clients[i]->socket.node == node)
            sim_client_lose(sim->clients[i]);
    }
    while (node->ways.waiting > 0)
        ways_deliver_one(&node->ways, &sim->random);
    MODULES_CALL(stop, node->shards[0]);
    membership_fini(&node->cluster);
    for (unsigned i = 0; i < node->shard_count; i++)
        delivery_fini(node->shards[i]);
    ways_fini(&node->ways);
    broker_fini(&node->broker);
    sim_leaf_end(&node->leaf);
    sim_unset(sim, &node->wake);
    sim_unset(sim, &node->deliver);
    sim_unset(sim, &node->leave);
    node->is_leaving = false;
    node->is_flushing = false;
    node->has_left_cluster = false;
}

static void pause_node(struct sim_host *host)
{
    struct sim_node *node = node_of(host);

    assert(!node->is_in_turn);
    sim_unset(host->sim, &node->wake);
    sim_unset(host->sim, &node->deliver);
}

/* Timers or input come first, at random. */
static void resume_node(struct sim_host *host)
{
    struct sim_node *node = node_of(host);
    struct sim *sim = host->sim;

    if (sim_below(sim, 2) == 0)
        on_wake(&node->wake, sim->now_ns);
    for (unsigned i = 0; i < sim->client_count; i++) {
        if (sim->clients[i]->socket.node == node)
            sim_client_resume(sim->clients[i]);
    }
    sim_node_begin(node);
    sim_node_end(node);
}

/* --- routes ---------------------------------------------------------------------------------------- */

/* The node's side of a route. */
struct route_socket {
    struct sim_socket socket; /* first */
    struct sim_end *end;
    uint64_t acknowledged;      /* for sim_end_is_reading() */
    char last[2][SIM_LINE_END]; /* the last bytes that were written, and read */
};

static void show_line_ends(struct sim_socket *s, struct bytes text, bool is_read)
{
    const struct sim *sim = s->node->host.sim;
    char *last = ((struct route_socket *)s)->last[is_read];

    for (size_t i = 0; i < text.len && sim->on_line_end != NULL; i++) {
        memmove(last, last + 1, SIM_LINE_END - 1);
        last[SIM_LINE_END - 1] = text.data[i];
        if (text.data[i] == '\n')
            sim->on_line_end(last, is_read);
    }
}

static struct sim_end *end_of(const struct sim_socket *s)
{
    return ((const struct route_socket *)s)->end;
}

static struct sim_socket *socket_of(const struct sim_end *end)
{
    return end->owner;
}

static size_t route_room(const struct sim_socket *s)
{
    return sim_end_room(end_of(s));
}

static void route_send(struct sim_socket *s, struct bytes text)
{
    show_line_ends(s, text, false);
    sim_end_send(end_of(s), text);
}

static bool route_has_write_progress(struct peer *p)
{
    struct route_socket *s = p->owner;

    if (((struct sim_socket *)p->owner)->kind->send != route_send)
        return false; /* sockets without a wire accept all output at once, or none */
    return sim_end_is_reading(s->end, &s->acknowledged);
}

static void route_closed(struct sim_socket *s)
{
    struct sim_end *end = end_of(s);

    end->owner = NULL;
    end->lingers = true;
    sim_end_close(end);
    free(s);
}

static const struct sim_socket_kind sim_route_kind = {
    .room = route_room, .send = route_send, .closed = route_closed, .is_patient = true};

static void open_route(struct sim_end *end)
{
    struct sim_node *node = node_of(end->host);
    struct route_socket *socket = calloc(1, sizeof *socket);
    struct peer_setup setup = {.shard = node->shards[0],
                               .ip = sim_end_other(end)->ip,
                               .port = SIM_ROUTE_PORT,
                               .now_ns = sim_host_now(end->host)};
    struct peer *peer;

    assert(socket != NULL);
    socket->socket = (struct sim_socket){.kind = &sim_route_kind, .node = node};
    socket->end = end;
    end->owner = socket;
    sim_node_begin(node);
    setup.cid = atomic_fetch_add(&node->broker.last_cid, 1) + 1;
    allocations_begin_safe();
    peer = end->wire->is_leaf ? sim_leaf_open(&node->leaf, end, &setup)
                              : &route_session_open(&node->cluster, &setup, end->dial_target)->peer;
    allocations_end_safe();
    end->dial_target = NULL;
    assert(peer != NULL);
    if (route_of(peer) != nullptr)
        snprintf(route_of(peer)->own_ip, PEER_IP_MAX, "%s", end->ip);
    sim_socket_open(&socket->socket, peer);
    sim_node_end(node);
}

static void read_route(struct sim_end *end, struct bytes text)
{
    struct sim_node *node = node_of(end->host);

    if (socket_of(end)->peer != NULL)
        show_line_ends(socket_of(end), text, true);
    sim_node_begin(node);
    sim_socket_read(socket_of(end), text);
    sim_node_end(node);
}

static void close_route(struct sim_end *end, enum status why)
{
    struct sim_node *node = node_of(end->host);

    sim_node_begin(node);
    sim_socket_hang_up(socket_of(end), why);
    sim_node_end(node);
}

static void route_has_room(struct sim_end *end)
{
    struct sim_node *node = node_of(end->host);
    struct sim_socket *s = socket_of(end);

    if (s->peer != NULL && s->peer->blocked_ns == 0)
        return;
    sim_node_begin(node);
    sim_socket_has_room(s);
    sim_node_end(node);
}

static void abandon_route(struct sim_end *end)
{
    struct sim_socket *s = socket_of(end);

    end->owner = NULL;
    sim_socket_abandon(s);
    free(s);
}

static bool route_has_output(const struct sim_end *end)
{
    const struct sim_socket *s = socket_of(end);

    return s->peer == NULL || s->peer->outbox.pending > 0;
}

static const struct sim_program node_program = {.start = start_node,
                                                .end = end_node,
                                                .pause = pause_node,
                                                .resume = resume_node,
                                                .connected = open_route,
                                                .read = read_route,
                                                .hang_up = close_route,
                                                .has_room = route_has_room,
                                                .abandon = abandon_route,
                                                .has_output = route_has_output};

/* --- operations ------------------------------------------------------------------------------------ */

void sim_node_begin_lame_duck(struct sim_node *node)
{
    sim_log(&node->host.sim->trace, "%s enters lame duck mode", node->host.name);
    sim_node_begin(node);
    membership_begin_lame_duck(&node->cluster);
    node->info_is_due = true;
    sim_node_end(node);
}

void sim_node_reload(struct sim_node *node, struct auth *auth)
{
    bool is_done;

    node->options.auth = auth;
    if (node->host.state != HOST_UP)
        return;
    sim_log(&node->host.sim->trace, "%s reloads", node->host.name);
    is_done = accounts_configure(&node->broker.accounts, auth);
    assert(is_done);
    sim_node_begin(node);
    for (unsigned i = 0; i < node->shard_count; i++)
        turn_set_options(node->shards[i], &node->options);
    sim_node_end(node);
}

static void close_all(struct sim_node *node, enum peer_type type)
{
    while (node->ways.waiting > 0)
        ways_deliver_one(&node->ways, &node->host.sim->random);
    for (unsigned i = 0; i < node->shard_count; i++) {
        for (struct peer *p = node->shards[i]->peers; p != NULL; p = p->next) {
            if (p->type == type)
                peer_close(p, STATUS_SHUTDOWN);
        }
    }
}

void sim_node_leave(struct sim_node *node)
{
    sim_log(&node->host.sim->trace, "%s begins to stop", node->host.name);
    node->is_leaving = true;
    sim_node_begin(node);
    system_account_say(node->shards[0], ".SHUTDOWN");
    broker_drain_modules(node->shards[SHARD_HOME], DRAIN_NODE);
    close_all(node, PEER_CLIENT);
    sim_node_end(node);
    sim_set(node->host.sim, &node->leave, LEAVE_NS);
}

static bool is_all_written(const struct sim_node *node)
{
    for (struct sim_wire *wire = node->host.sim->network.wires; wire != NULL; wire = wire->next) {
        for (int side = 0; side < 2; side++) {
            const struct sim_end *end = &wire->ends[side];

            if (end->host == &node->host && end->owner != NULL && socket_of(end)->peer == NULL)
                return false;
        }
    }
    return true;
}

/* Follows node_leave() in node/runtime/node.c. */
static void on_leave(struct deadline *deadline, uint64_t now_ns)
{
    struct sim_node *node =
        (struct sim_node *)((char *)deadline - offsetof(struct sim_node, leave));

    (void)now_ns;
    if (node->has_left_cluster && is_all_written(node)) {
        sim_node_stop(node);
        return;
    }
    if (!node->has_left_cluster && node->host.state == HOST_UP) {
        sim_node_begin(node);
        if (!broker_drain_modules(node->shards[SHARD_HOME], DRAIN_NODE)) {
            node->is_flushing = false;
        } else if (!node->is_flushing) {
            node->is_flushing = true;
            cluster_flush(&node->cluster);
        } else if (cluster_is_flushed(&node->cluster)) {
            node->has_left_cluster = true;
            node->host.port = 0;
            close_all(node, PEER_ROUTE);
            close_all(node, PEER_LEAF);
        }
        sim_node_end(node);
    }
    sim_set(node->host.sim, &node->leave, LEAVE_NS);
}

void sim_node_move_client(struct sim_node *node, struct sim_socket *client)
{
    struct shard *to = node->shards[sim_below(node->host.sim, node->shard_count)];
    bool is_moved;

    for (unsigned i = 0; i < node->shard_count; i++) {
        if (shard_messages_is_congested(&node->shards[i]->shard_messages))
            return;
    }
    if (node->ways.waiting > 0 || client->peer->shard == to || peer_is_closing(client->peer))
        return;
    sim_node_begin(node);
    is_moved = peer_move(client->peer, to);
    assert(is_moved);
    sim_node_end(node);
}

/* --- turns ------------------------------------------------------------------------------------ */

void sim_node_begin(struct sim_node *node)
{
    assert(node->host.state == HOST_UP && !node->is_in_turn);
    node->is_in_turn = true;
    for (unsigned i = 0; i < node->shard_count; i++)
        node->shards[i]->now_ns = sim_host_now(&node->host);
}

static void serve_peer(struct peer *p, bool is_dirty)
{
    (void)is_dirty;
    sim_socket_flush(p->owner);
}

static void write_peer(struct peer *p)
{
    sim_socket_flush(p->owner);
}

static void publish_nothing(struct shard *shard)
{
    (void)shard; /* records arrive later: see ways.h */
}

/* No time passes within a turn. */
static uint64_t turn_time(const struct shard *shard)
{
    return shard->now_ns;
}

/* Runs one shard's turn. Returns false if there is nothing left to do. */
static bool run_shard_turn(struct sim_node *node, struct shard *shard)
{
    static const struct turn_callbacks callbacks = {
        .serve = serve_peer, .write = write_peer, .publish = publish_nothing, .now_ns = turn_time};
    bool has_new_info = false;

    turn_serve(shard, &callbacks, false);
    turn_end(shard);
    if (node->info_is_due) {
        node->info_is_due = false;
        has_new_info = true; /* the other shards have to send it, too */
        for (unsigned i = 0; i < node->shard_count; i++)
            turn_update_info(node->shards[i]);
    }
    return turn_goes_on(shard) || has_new_info;
}

static void set_wake(struct sim_node *node)
{
    struct sim *sim = node->host.sim;
    uint64_t next = UINT64_MAX;

    for (unsigned i = 0; i < node->shard_count; i++) {
        uint64_t due = turn_next_due(node->shards[i]);

        next = due < next ? due : next;
    }
    sim_unset(sim, &node->wake);
    if (next != UINT64_MAX)
        sim_set(sim, &node->wake,
                (next > sim_host_now(&node->host) ? next - sim_host_now(&node->host) : 0) +
                    sim_between(sim, 0, LATE_NS_MAX));
}

void sim_node_end(struct sim_node *node)
{
    struct sim *sim = node->host.sim;
    unsigned rounds = 0;
    bool goes_on = true;

    assert(node->is_in_turn);
    while (goes_on) {
        unsigned first = sim_below(sim, node->shard_count);

        goes_on = false;
        for (unsigned i = 0; i < node->shard_count; i++)
            goes_on =
                run_shard_turn(node, node->shards[(first + i) % node->shard_count]) || goes_on;
        if (++rounds > ROUNDS_MAX)
            sim_fail("a turn of %s does not end", node->host.name);
    }
    if (node->ways.waiting > 0 && !timer_is_set(&node->deliver.timer))
        sim_set(sim, &node->deliver, sim_between(sim, 0, DELIVER_NS_MAX + node->way_delay_ns));
    set_wake(node);
    node->is_in_turn = false;
    node->turns++;
    if (!sim->options.is_unchecked || node->turns % TURNS_BETWEEN_CHECKS == 0)
        sim_node_check(node);
    if (sim->after_turn != NULL)
        sim->after_turn(node);
}

static void on_wake(struct deadline *deadline, uint64_t now_ns)
{
    struct sim_node *node = (struct sim_node *)((char *)deadline - offsetof(struct sim_node, wake));

    (void)now_ns;
    sim_node_begin(node);
    for (unsigned i = 0; i < node->shard_count; i++) {
        if (turn_next_due(node->shards[i]) <= sim_host_now(&node->host))
            turn_tick(node->shards[i], sim_host_now(&node->host));
    }
    sim_node_end(node);
}

/* Delivers only some of the waiting records between shards, so that other events can happen before the rest. */
static void on_deliver(struct deadline *deadline, uint64_t now_ns)
{
    struct sim_node *node =
        (struct sim_node *)((char *)deadline - offsetof(struct sim_node, deliver));
    struct random *random = &node->host.sim->random;

    (void)now_ns;
    sim_node_begin(node);
    do
        ways_deliver_one(&node->ways, random);
    while (node->ways.waiting > 0 && random_below(random, 3) > 0);
    for (unsigned i = 0; i < node->shard_count; i++)
        shard_messages_retry(node->shards[i]);
    sim_node_end(node);
}

/* --- queries --------------------------------------------------------------------------------------- */

const struct sim_host *sim_route_host(const struct route *route)
{
    return sim_end_other(end_of(route->peer.owner))->host;
}

struct route *sim_node_route(const struct sim_node *node, const struct sim_node *other)
{
    if (!sim_node_runs(node) || !sim_node_runs(other))
        return NULL;
    return cluster_find(&node->cluster, other->broker.server_id);
}

void sim_node_check(struct sim_node *node)
{
    assert(account_lock_is_free());
    for (unsigned i = 0; i < node->shard_count; i++) {
        delivery_check(node->shards[i]);
        assert(!delivery_is_pending(node->shards[i]->delivery));
    }
    accounts_check(&node->broker.accounts);
    cluster_check(&node->cluster);
}
