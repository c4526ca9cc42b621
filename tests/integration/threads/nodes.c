#include "tests/integration/threads/nodes.h"

#include "lib/settings/settings.h"
#include "node/broker/client/client.h"
#include "node/broker/cluster/lane.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/node.h"
#include "node/runtime/reload.h"
#include "node/runtime/settings/settings_table.h"
#include "tests/integration/threads/clients.h"
#include "tests/integration/threads/proxy.h"
#include "tests/integration/threads/require.h"

#include <stdlib.h>
#include <string.h>

#define SHARDS 8
#define HUB_OF_LEAF 2
#define LEAF_CONNECTIONS 2

#define PINGING_NODE 1 /* The others send no PINGs, whose timers would hide a missed wake-up. */

/* No timeout may pass on a busy machine. */
static const char common_config[] =
    "listen: \"127.0.0.1:-1\", shards: 8, write_deadline: 1h, ping_interval: 1h, ping_max: 1000\n"
    "authorization { timeout: 60 }\n";

static const char hub_config[] =
    "accounts {\n"
    "  SHOP {\n"
    "    users: [\n"
    "      { user: shop, password: shop }\n"
    "      { user: careful, password: careful, confirm_subscriptions: true }\n"
    "      { user: guest, password: guest,\n"
    "        permissions { subscribe { deny: \"t.mixed.*.secret.>\" } } } ]\n"
    "    exports: [ { stream: \"exported.>\" }, { service: \"ask.*\", response_threshold: 1h } ]\n"
    "    last_value: [ \"t.value.>\", { subject: \"t.history.>\", history: 100000 } ]\n"
    "    work_queues: [ { subject: \"t.job.>\", group: workers, max_in_flight: 16, max_work: 1h,\n"
    "                     max_wait: 10m, max_pending: 60mb } ] }\n"
    "  MILL { users: [ { user: mill, password: mill } ] }\n"
    "  WEB {\n"
    "    users: [ { user: web, password: web } ]\n"
    "    imports: [ { stream: { account: SHOP, subject: \"exported.>\" }, prefix: shop }\n"
    "               { service: { account: SHOP, subject: \"ask.*\" } } ] } }\n";

struct test_node {
    struct node node;
    pthread_t thread;
    char path[32]; /* of its configuration */
    char *args[3];
    const char *lanes;
};

static struct test_node nodes[NODES];

/* --- running functions on a node ------------------------------------------------------------- */

struct call {
    struct task task; /* first */
    void (*act)(struct node *node, void *arg);
    void *arg;
    bool stops_workers;
    sem_t done;
};

static void run_call(struct task *task, struct shard *shard)
{
    struct call *call = (struct call *)task;

    if (call->stops_workers)
        stop_the_world(worker_of(shard)->node, call->act, call->arg);
    else
        call->act(worker_of(shard)->node, call->arg);
    sem_post(&call->done);
}

/* Runs <call> on the home shard of a node. */
static void call_node(unsigned index, struct call call)
{
    struct timespec deadline;

    clock_gettime(CLOCK_REALTIME, &deadline);
    deadline.tv_sec += SILENCE_SECONDS_MAX;
    call.task.done = run_call;
    sem_init(&call.done, 0, 0);
    worker_post(&nodes[index].node.workers[SHARD_HOME], &call.task);
    require(sem_timedwait(&call.done, &deadline) == 0, "node %u hangs", index);
    sem_destroy(&call.done);
}

/* --- start and stop -------------------------------------------------------------------------- */

static void write_config(unsigned index, const char *lanes)
{
    FILE *file = fopen(nodes[index].path, "w");

    require(file != NULL, "cannot write %s", nodes[index].path);
    nodes[index].lanes = lanes;
    fprintf(file, "server_name: n%u\n%s", index, common_config);
    if (index == LEAF) {
        fprintf(file,
                "accounts { SHOP { users: [ { user: shop, password: shop } ] }\n"
                "  MILL { users: [ { user: mill, password: mill } ] } }\n"
                "leafnodes { reconnect: 100ms, dial_timeout: 5m, remotes: [\n"
                "  { url: \"nats-leaf://shop:shop@127.0.0.1:%u\", account: SHOP }\n"
                "  { url: \"nats-leaf://mill:mill@127.0.0.1:%u\", account: MILL } ] }\n",
                proxy_port(LEAF), proxy_port(LEAF));
    } else {
        fprintf(file,
                "%scluster { name: test, listen: \"127.0.0.1:-1\", advertise: \"127.0.0.1:%u\"\n"
                "  lanes: %s, ping_interval: %s, ping_max: 1000\n"
                "  authorization { user: node, password: node, timeout: \"10m\" }\n  routes: [\n",
                hub_config, proxy_port(index), lanes, index == PINGING_NODE ? "500ms" : "1h");
        /* A node with last_value needs a route, so the first one names itself. */
        for (unsigned other = 0; other < (index == 0 ? 1 : index); other++)
            fprintf(file, "    \"nats-route://node:node@127.0.0.1:%u\"\n", proxy_port(other));
        fprintf(file, "] }\n");
    }
    if (index == HUB_OF_LEAF) {
        fprintf(file, "leafnodes { listen: \"127.0.0.1:-1\", no_advertise: true\n"
                      "  authorization { timeout: \"10m\" } }\n");
    }
    fclose(file);
}

static void *run_node(void *arg)
{
    require(node_start(arg), "a node does not start");
    node_run(arg);
    node_stop(arg);
    return NULL;
}

static void open_entrances(struct node *node, void *arg)
{
    unsigned index = *(unsigned *)arg;

    if (index != LEAF)
        proxy_lead_to(index, node->cluster_io.cluster.port);
    if (index == HUB_OF_LEAF)
        proxy_lead_to(LEAF, node->leaf_io.leafnodes.port);
}

static void start_node(unsigned index)
{
    struct test_node *own = &nodes[index];
    enum settings_action action;
    struct settings *settings;

    *own = (struct test_node){.path = "/tmp/natter-threads-XXXXXX",
                              .args = {"natter-node", "-c", own->path}};
    close(mkstemp(own->path));
    write_config(index, "always");
    settings = settings_read(node_program(), 3, own->args, stdout, stderr, &action);
    unlink(own->path);
    require(settings != NULL && node_init(&own->node, settings->options), "a node does not start");
    own->node.settings = settings;
    reload_begin(&own->node);
    require(pthread_create(&own->thread, NULL, run_node, &own->node) == 0, "a node has no thread");
    call_node(index, (struct call){.act = open_entrances, .arg = &index});
}

void nodes_start(void)
{
    for (unsigned i = 0; i < NODES; i++)
        start_node(i);
}

static void leave(struct node *node, void *arg)
{
    (void)arg;
    node_leave(node);
}

void nodes_stop(void)
{
    for (unsigned i = NODES; i-- > 0;) {
        call_node(i, (struct call){.act = leave});
        pthread_join(nodes[i].thread, NULL);
        node_fini(&nodes[i].node);
        settings_free(nodes[i].node.settings);
    }
}

uint16_t nodes_client_port(unsigned index)
{
    return nodes[index].node.broker.ports[PORT_NATS];
}

/* --- changes --------------------------------------------------------------------------------- */

struct moving {
    struct random *random;
    struct move_counts *counts;
};

/* Returns the counter for a connection that may move, or NULL. */
static unsigned *counter_of(const struct connection *conn, struct move_counts *counts)
{
    struct peer *p = conn->peer;

    if (p == NULL || conn->handshake != NULL || peer_is_closing(p))
        return NULL;
    if (lane_of(p) != NULL)
        return lane_of(p)->is_placed ? &counts->lanes : NULL;
    return p->type == PEER_CLIENT ? &counts->clients : NULL;
}

static void move_connections(struct node *node, void *arg)
{
    struct moving *moving = arg;

    for (unsigned from = 0; from < SHARDS; from++) {
        for (struct connection *conn = node->workers[from].connections, *next; conn != NULL;
             conn = next) {
            unsigned to = random_below(moving->random, 3 * SHARDS);
            unsigned *counter = counter_of(conn, moving->counts);

            next = conn->next;
            if (to < SHARDS && to != from && counter != NULL)
                *counter += connection_move(conn, &node->workers[to]);
        }
    }
    for (unsigned i = 0; i < SHARDS; i++)
        shard_check(&node->workers[i].shard);
}

void nodes_move_connections(unsigned index, struct random *random, struct move_counts *counts)
{
    struct moving moving = {.random = random, .counts = counts};

    call_node(index, (struct call){.act = move_connections, .arg = &moving, .stops_workers = true});
}

static void reload(struct node *node, void *)
{
    reloader_request(&node->reloader);
}

static void ask_if_reloaded(struct node *node, void *is_reloaded)
{
    require(!node->is_reload_refused, "a node refuses its configuration");
    *(bool *)is_reloaded = !node->reloader.is_requested && !node->reloader.reads;
}

void nodes_set_lanes(unsigned index, const char *lanes)
{
    if (strcmp(nodes[index].lanes, lanes) == 0)
        return;
    write_config(index, lanes);
    call_node(index, (struct call){.act = reload});
    for (bool is_reloaded = false; !is_reloaded;)
        call_node(index, (struct call){.act = ask_if_reloaded, .arg = &is_reloaded});
    unlink(nodes[index].path);
}

/* --- looking at the nodes -------------------------------------------------------------------- */

struct links {
    unsigned count;
    uint64_t cids; /* their sum; later connections have higher ones */
};

static void add_links(struct node *node, void *arg)
{
    struct links *links = arg;

    for (const struct route *r = node->cluster_io.cluster.routes; r != NULL; r = r->next) {
        if (cluster_has_node(r) && !peer_is_closing(&r->peer)) {
            links->count++;
            links->cids += r->peer.cid;
        }
    }
    for (unsigned i = 0; i < SHARDS; i++) {
        for (const struct peer *p = node->workers[i].shard.peers; p != NULL; p = p->next) {
            if (p->type == PEER_LEAF && !peer_is_closing(p)) {
                links->count++;
                links->cids += p->cid;
            }
        }
    }
}

uint64_t nodes_identify_links(void)
{
    struct links links = {0};

    for (unsigned i = 0; i < NODES; i++)
        call_node(i, (struct call){.act = add_links, .arg = &links, .stops_workers = true});
    return links.count == HUB_NODES * (HUB_NODES - 1) + 2 * LEAF_CONNECTIONS ? links.cids : 0;
}

static void add_pauses(struct node *node, void *sum)
{
    for (unsigned i = 0; i < SHARDS; i++)
        *(uint64_t *)sum += node->workers[i].shard.stats.stalled;
}

uint64_t nodes_count_pauses(void)
{
    uint64_t sum = 0;

    for (unsigned i = 0; i < NODES; i++)
        call_node(i, (struct call){.act = add_pauses, .arg = &sum, .stops_workers = true});
    return sum;
}

struct lost_counts nodes_count_lost(void)
{
    struct lost_counts lost = {0};

    for (unsigned i = 0; i < NODES; i++) {
        const struct losses *losses = &nodes[i].node.broker.losses;

        for (unsigned reason = 0; reason < LOSS_COUNT; reason++)
            lost.by_reason[reason] += atomic_load(&losses->by_reason[reason]);
        lost.total += usage_lost_total(losses) + atomic_load(&losses->perhaps);
    }
    return lost;
}
