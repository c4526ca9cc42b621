/* Readers change nodes while clients at all nodes publish. A reader gets each message once unless it was told of a
 * gap, and is not told of one in ordinary cases. */
#include "lib/base/conf.h"
#include "node/broker/api/history.h"
#include "node/config/read/auth_build.h"
#include "tests/sim/sim.h"
#include "tests/sim/stores.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define SEEDS 12
#define NODES 4 /* the first three have publishers, unless they are down */
#define PUBLISHERS 6
#define READERS 4
#define MESSAGES_MAX 4000

struct reader {
    struct sim_client *client;
    char id[sizeof CATCH_UP_PREFIX + EVENT_ID_MAX]; /* the subject to resume with */
    bool has[MESSAGES_MAX];
    unsigned gaps;
    unsigned budget; /* its connection breaks after so many further events; 0: it is broken */
};

static struct world {
    struct sim *sim;
    struct conf *conf;
    struct auth *auth;
    struct conf *other_conf; /* these two may be NULL */
    struct auth *other_auth;
    struct sim_client *publishers[PUBLISHERS];
    struct reader readers[READERS];
    unsigned count;
    bool may_repeat; /* a node may lack messages of an id for longer than a reader waits */
    bool is_wanted[MESSAGES_MAX];
    bool is_closed[NODES]; /* for new clients */
} w;

static void receive(struct sim_client *c, const struct sim_received *m)
{
    struct reader *r = w.readers;
    uint64_t number;

    while (r < w.readers + READERS && r->client != c)
        r++;
    if (r == w.readers + READERS || r->budget == 0)
        return;
    r->budget--;
    if (m->reply.len > 0)
        snprintf(r->id, sizeof r->id, "%.*s", BYTES_ARG(m->reply));
    r->gaps += bytes_equal_str(m->payload, "gap");
    if (bytes_equal_str(m->subject, CATCH_UP_SUBJECT))
        return;
    cr_assert(bytes_to_u64(m->payload, w.count - 1, &number) && w.is_wanted[number]);
    cr_assert(!r->has[number] || (w.may_repeat && r->gaps > 0), "seed %d: %d twice",
              (int)w.sim->options.seed, (int)number);
    r->has[number] = true;
}

static bool is_open(unsigned node)
{
    return sim_node_runs(&w.sim->nodes[node]) && !w.is_closed[node];
}

/* Two of the patterns overlap. */
static void reconnect(struct reader *r, unsigned budget)
{
    unsigned node;

    if (r->client != NULL && !r->client->is_gone)
        sim_client_leave(r->client);
    do {
        node = sim_below(w.sim, NODES);
    } while (!is_open(node));
    r->client = sim_client_new(w.sim, node);
    r->client->receive = receive;
    r->budget = budget;
    sim_client_sayf(r->client, "SUB %s 9\r\nSUB chat.*.x 1\r\nSUB chat.0.* 2\r\nPING\r\n",
                    r->id[0] == '\0' ? CATCH_UP_SUBJECT : r->id);
}

static void publish(void)
{
    unsigned i = sim_below(w.sim, PUBLISHERS);
    unsigned room = sim_below(w.sim, 3);
    char kind = sim_below(w.sim, 2) == 0 ? 'x' : 'y';

    if (!is_open(i % 3))
        return;
    if (w.publishers[i] == NULL || w.publishers[i]->is_gone)
        w.publishers[i] = sim_client_new(w.sim, i % 3);
    cr_assert_lt(w.count, MESSAGES_MAX);
    w.is_wanted[w.count++] = room == 0 || kind == 'x';
    sim_client_sayf(w.publishers[i], "PUB chat.%u.%c 4\r\n%04u\r\n", room, kind, w.count - 1);
}

static void chat(unsigned messages, uint64_t pause_ms)
{
    while (messages-- > 0) {
        publish();
        sim_run(w.sim, sim_between(w.sim, 0, pause_ms * SIM_MS_NS));
        for (struct reader *r = w.readers; r < w.readers + READERS; r++) {
            if (r->client->is_gone || (r->budget == 0 && sim_below(w.sim, 8) == 0))
                reconnect(r, 1 + sim_below(w.sim, 30));
        }
    }
}

static void start(unsigned node)
{
    sim_node_start(&w.sim->nodes[node]);
    sim_node_reload(&w.sim->nodes[node], w.auth);
}

static void begin(uint64_t seed, unsigned history)
{
    struct conf_error error;
    char text[100];

    snprintf(text, sizeof text, "last_value: [ { subject: \"chat.>\", history: %u } ]", history);
    w = (struct world){.conf = conf_read_text(bytes_of_str(text), NULL, &error)};
    w.auth =
        auth_build(&(struct auth_sources){.last_value = conf_find(conf_root(w.conf), "last_value")},
                   &(struct auth_listener){0});
    w.sim = sim_new(&(struct sim_options){.nodes = NODES,
                                          .seed = seed,
                                          .joining = JOIN_ALL,
                                          .shards = 1 + (unsigned)(seed % 3),
                                          .latency_ns = (1 + seed % 4 * 10) * SIM_MS_NS,
                                          .is_unchecked = true,
                                          .is_down = true});
    for (unsigned i = 0; i < NODES; i++)
        start(i);
    sim_run_seconds(w.sim, 5);
    for (unsigned i = 0; i < READERS; i++)
        reconnect(&w.readers[i], 5);
    sim_run_seconds(w.sim, 0.1);
}

/* Checks what the readers have. Returns the number of readers with a gap. */
static unsigned end(void)
{
    unsigned with_gap = 0;

    for (unsigned i = 0; i < READERS; i++)
        reconnect(&w.readers[i], UINT32_MAX);
    sim_run_seconds(w.sim, 30);
    for (unsigned n = 0; n < w.count; n++) {
        for (unsigned i = 0; i < READERS; i++) {
            cr_assert(!w.is_wanted[n] || w.readers[i].has[n] || w.readers[i].gaps > 0,
                      "seed %d: reader %u misses %u", (int)w.sim->options.seed, i, n);
        }
    }
    for (unsigned i = 0; i < READERS; i++)
        with_gap += w.readers[i].gaps > 0;
    sim_free(w.sim);
    auth_free(w.auth);
    conf_free(w.conf);
    auth_free(w.other_auth);
    conf_free(w.other_conf);
    return with_gap;
}

Test(sim_catch_up, readers_change_nodes_and_survive_a_killed_one_without_a_gap)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin(seed, 1000);
        chat(300, 5);
        sim_node_crash(&w.sim->nodes[3]);
        chat(300, 5);
        cr_assert_eq(end(), 0, "seed %d", (int)seed);
    }
}

Test(sim_catch_up, rolling_restart_gives_no_gap)
{
    for (uint64_t seed = 1; seed <= SEEDS / 2; seed++) {
        begin(seed, 1000);
        for (unsigned node = 0; node < NODES; node++) {
            w.is_closed[node] = true;
            chat(20, 50);
            sim_run_seconds(w.sim, 0.2);
            sim_node_stop(&w.sim->nodes[node]);
            chat(20, 50);
            start(node);
            for (unsigned i = 0; i < READERS; i++)
                reconnect(&w.readers[i], UINT32_MAX);
            chat(60, 400);
            w.is_closed[node] = false;
        }
        cr_assert_eq(end(), 0, "seed %d", (int)seed);
    }
}

Test(sim_catch_up, id_from_a_node_that_was_partitioned_stays_valid_when_a_quiet_node_publishes)
{
    begin(1, 1000);
    chat(30, 5);
    sim_run_seconds(w.sim, 610);
    sim_partition(w.sim, NODE_D, ~NODE_D);
    sim_run_seconds(w.sim, 15);
    sim_heal(w.sim);
    sim_run_seconds(w.sim, 15);
    w.is_closed[0] = w.is_closed[1] = w.is_closed[2] = true;
    reconnect(&w.readers[0], UINT32_MAX);
    sim_run_seconds(w.sim, 1);
    w.readers[0].budget = 0;
    memset(w.is_closed, 0, sizeof w.is_closed);
    publish();
    sim_run_seconds(w.sim, 1);
    cr_assert_eq(end(), 0);
}

/* The same happens while a rolling upgrade adds the first rule. */
Test(sim_catch_up, message_of_a_node_without_rules_causes_no_later_gaps)
{
    struct auth *without = auth_build(&(struct auth_sources){0}, &(struct auth_listener){0});

    begin(1, 1000);
    sim_node_stop(&w.sim->nodes[3]);
    sim_node_reload(&w.sim->nodes[3], without);
    sim_node_start(&w.sim->nodes[3]);
    sim_run_seconds(w.sim, 5);
    w.is_closed[3] = true; /* only a node with the rule reports gaps */
    for (unsigned i = 0; i < READERS; i++)
        reconnect(&w.readers[i], UINT32_MAX);
    w.is_closed[3] = false;
    sim_run_seconds(w.sim, 1);
    w.is_wanted[w.count++] = true;
    sim_publish(w.sim, NODE_D, "chat.1.x", "0");
    sim_run_seconds(w.sim, 1);
    sim_node_reload(&w.sim->nodes[3], w.auth);
    sim_run_seconds(w.sim, 1);
    for (unsigned i = 0; i < READERS; i++) {
        cr_assert_gt(w.readers[i].gaps, 0);
        w.readers[i].gaps = w.readers[i].budget = 0;
    }
    chat(200, 5);
    cr_assert_eq(end(), 0);
    auth_free(without);
}

/* D has the rule for other subjects, so its version vector covers the chat although it has none of its messages. */
static void chat_while_d_has_other_rules(void)
{
    struct conf_error error;

    begin(1, 1000);
    w.other_conf =
        conf_read_text(bytes_of_str("last_value: { subject: other, history: 9 }"), nullptr, &error);
    w.other_auth = auth_build(
        &(struct auth_sources){.last_value = conf_find(conf_root(w.other_conf), "last_value")},
        &(struct auth_listener){});
    for (unsigned i = 0; i < READERS; i++)
        w.readers[i].budget = 0;
    sim_node_stop(&w.sim->nodes[2]);
    sim_node_reload(&w.sim->nodes[3], w.other_auth);
    while (w.count < 50)
        publish();
    sim_run_seconds(w.sim, 10);
}

Test(sim_catch_up, reader_misses_nothing_unnoticed_if_its_node_crashes_after_a_reload)
{
    for (unsigned i = 0; i < 4; i++) {
        chat_while_d_has_other_rules();
        sim_cut_one_way(w.sim, NODE_A | NODE_B, NODE_D);
        sim_node_reload(&w.sim->nodes[3], w.auth);
        if (i % 2 == 0) /* it is new; otherwise it resumes */
            w.readers[0].id[0] = '\0';
        w.is_closed[0] = w.is_closed[1] = true;
        reconnect(&w.readers[0], UINT32_MAX);
        sim_run_seconds(w.sim, i < 2 ? 1 : 5);
        sim_node_crash(&w.sim->nodes[3]);
        w.is_closed[0] = w.is_closed[1] = false;
        cr_assert_eq(end(), i < 2 ? 0 : 1, "case %u", i);
    }
}

Test(sim_catch_up, node_that_starts_in_a_partition_fetches_the_messages_of_a_new_rule_afterwards)
{
    /* The reload comes before and after D has noticed the partition. */
    for (unsigned seconds = 0; seconds <= 30; seconds += 30) {
        chat_while_d_has_other_rules();
        sim_partition(w.sim, NODE_A | NODE_B, NODE_C | NODE_D);
        sim_run_seconds(w.sim, seconds);
        sim_node_reload(&w.sim->nodes[3], w.auth);
        sim_run_seconds(w.sim, 30);
        start(2);
        sim_run_seconds(w.sim, 60);
        sim_heal(w.sim);
        sim_run_seconds(w.sim, 30);
        for (unsigned i = 0; i < NODES; i++) {
            cr_assert_eq(stores_figures(&w.sim->nodes[i]).history, w.count, "node %u, %u s", i,
                         seconds);
        }
        end();
    }
}

Test(sim_catch_up, dropped_value_does_not_return_at_a_node_that_starts_later)
{
    struct auth *without = auth_build(&(struct auth_sources){}, &(struct auth_listener){});

    begin(1, 1000);
    sim_node_stop(&w.sim->nodes[2]);
    sim_node_reload(&w.sim->nodes[3], without);
    sim_publish(w.sim, NODE_A, "chat.state", "first");
    sim_publish(w.sim, NODE_A, "chat.state", "second");
    sim_run_seconds(w.sim, 1);
    sim_publish(w.sim, NODE_D, "chat.state", "unstamped");
    sim_run_seconds(w.sim, 1);
    start(2);
    sim_run_seconds(w.sim, 15);
    for (unsigned i = 0; i < 3; i++) {
        cr_assert_eq(stores_figures(&w.sim->nodes[i]).history, 2, "node %u", i);
        cr_assert_eq(stores_count_values(&w.sim->nodes[i].broker.global), 0, "node %u", i);
    }
    sim_node_reload(&w.sim->nodes[3], w.auth);
    end();
    auth_free(without);
}

Test(sim_catch_up, reader_misses_nothing_unnoticed_with_partitions_kills_and_small_histories)
{
    unsigned with_gap = 0;

    for (uint64_t seed = 1; seed <= 2 * SEEDS; seed++) {
        begin(seed, seed % 4 == 0 ? 3 : 1000);
        chat(100, 5);
        if (seed % 4 == 1) {
            w.may_repeat = true;
            sim_partition(w.sim, NODE_A, NODE_B);
            chat(60, 600);
            sim_heal(w.sim);
        } else if (seed % 4 == 2) {
            sim_node_crash(&w.sim->nodes[3]);
            start(3);
        } else if (seed % 4 == 3) {
            sim_cut_one_way(w.sim, NODE_A, NODE_B); /* its last messages reach only the others */
            chat(30, 5);
            sim_run_seconds(w.sim, 0.2);
            sim_node_crash(&w.sim->nodes[0]);
        }
        chat(100, 5);
        with_gap += end();
    }
    cr_assert_gt(with_gap, 0);
}

Test(sim_catch_up, subscriber_on_any_shard_gets_a_deletion_if_its_node_fetches_two)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        begin(seed, 1000);
        sim_subscribe(w.sim, NODE_B, "chat.state");
        sim_publish(w.sim, NODE_A, "chat.state", "on");
        sim_run_seconds(w.sim, 1);
        sim_partition(w.sim, NODE_B, ~NODE_B);
        sim_run_seconds(w.sim, 15);
        sim_publish(w.sim, NODE_A, "chat.state", "");
        sim_publish(w.sim, NODE_A, "chat.state", "");
        sim_heal(w.sim);
        sim_run_seconds(w.sim, 15);
        cr_assert_str_eq(sim_delivered(w.sim, NODE_B), "chat.state on|chat.state ");
        end();
    }
}
