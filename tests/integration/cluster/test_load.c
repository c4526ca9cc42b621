/* A cluster under load with one fault: a frozen node, clients that come and go, or random restarts. Unaffected
 * clients must not notice, and afterwards each node must know the exact interest of the others.
 *
 * NATTER_SEED chooses the random seed, which is always printed. */
#include "tests/support/c/mixed.h"
#include "tests/support/c/numbered.h"

#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    CATCH_UP_MS = 45000,
    POLL_INTERVAL_MS = 5,
#ifdef NATTER_SANITIZED
    KEPT_KIB_MAX = 512 * 1024 /* sanitizers' own memory varies */
#else
    KEPT_KIB_MAX = 32 * 1024 /* of the 75 MiB published to the frozen node */
#endif
};

static uint64_t seed;

static void choose_seed(void)
{
    const char *text = getenv("NATTER_SEED");

    seed = text != NULL ? strtoull(text, NULL, 10) : 1;
    fprintf(stderr, "NATTER_SEED=%llu\n", (unsigned long long)seed);
}

TestSuite(cluster_load, .init = choose_seed, .fini = mixed_fini, .timeout = 300);

static uint32_t random_below(uint32_t below)
{
    seed ^= seed << 13;
    seed ^= seed >> 7;
    seed ^= seed << 17;
    return (uint32_t)(seed >> 16) % below;
}

static struct numbered *start_numbered(struct cluster *cluster, size_t from, size_t to, bool moves)
{
    return numbered_start(
        &(struct numbered_options){.from_url = cluster_url(cluster, from),
                                   .to_url = cluster_url(cluster, to),
                                   .last_url = moves ? cluster_url(cluster, 0) : NULL,
                                   .moves = moves});
}

static void expect_undisturbed(struct numbered *numbered)
{
    struct numbered_report report = numbered_stop(numbered);

    cr_expect_eq(report.lost, 0, "%d of %d were lost", (int)report.lost, (int)report.published);
    cr_expect_eq(report.duplicates, 0, "%d came again", (int)report.duplicates);
    cr_expect_eq(report.late, 0, "%d came late", (int)report.late);
    cr_expect_eq(report.disconnects, 0);
}

/* --- a frozen node --- */

/* nats-server may hold back publishers or close the route. */
Test(cluster_load, frozen_node_delays_no_other_client)
{
    enum { STILL = 2, MESSAGES = 300 };
    static char payload[256 * 1024];
    struct cluster_place places[3] = {{0}};

    if (node_is_reference())
        return;
    for (size_t i = 0; i < 3; i++)
        places[i].cluster_lines = "    max_pending: 4mb\n";
    struct cluster *cluster = mixed_begin(places, 3);
    natsConnection *publisher = mixed_client(0), *near = mixed_client(1),
                   *far = mixed_client(STILL);
    natsSubscription *received = mixed_subscribe(near, "bulk"),
                     *missed = mixed_subscribe(far, "bulk");
    natsSubscription *local = mixed_subscribe(publisher, "bulk");
    mixed_settle(near, publisher);
    mixed_settle(far, publisher);
    struct numbered *pairs[] = {start_numbered(cluster, 0, 1, false),
                                start_numbered(cluster, 1, 0, false),
                                start_numbered(cluster, 0, 0, false)};
    int64_t before = node_resident_kib(cluster_node(cluster, 0));
    cluster_freeze(cluster, STILL);
    for (uint32_t number = 0; number < MESSAGES; number++) { /* one at a time */
        natsSubscription *const subs[] = {received, local};
        memcpy(payload, &number, sizeof number);
        OK(natsConnection_Publish(publisher, "bulk", payload, sizeof payload));
        for (size_t i = 0; i < 2; i++) {
            natsMsg *msg;
            OK(natsSubscription_NextMsg(&msg, subs[i], MIXED_TIMEOUT_MS));
            cr_assert(memcmp(natsMsg_GetData(msg), &number, sizeof number) == 0);
            natsMsg_Destroy(msg);
        }
    }
    int64_t growth = node_resident_kib(cluster_node(cluster, 0)) - before;
    cr_expect_lt(growth, KEPT_KIB_MAX, "n0 keeps %d KiB for it", (int)growth);
    /* The node drops what the route cannot take, or closes the route after the silence. */
    cr_expect(node_logs(cluster_node(cluster, 0), "reason=route_full") ||
              node_logs(cluster_node(cluster, 0), "cluster.left"));
    cluster_thaw(cluster, STILL);
    cr_assert(cluster_meshed(cluster));
    cr_expect_lt(mixed_pending(missed), MESSAGES);
    cr_expect_eq(mixed_pending(received), 0);
    for (size_t i = 0; i < 3; i++)
        expect_undisturbed(pairs[i]);
    mixed_end();
}

/* --- clients that come and go --- */

enum { SUBJECTS = 50, TURNS = 150, CROWD = 12 };

static natsConnection *crowd[CROWD]; /* NULL: not connected */
static natsSubscription *wants[CROWD][SUBJECTS];

static void disconnect(size_t who)
{
    if (crowd[who] != NULL)
        mixed_disconnect(crowd[who]);
    crowd[who] = NULL;
    memset(wants[who], 0, sizeof wants[who]);
}

/* A random client subscribes, unsubscribes, disconnects, or connects to a random node. */
static void change_random_client(size_t nodes)
{
    size_t who = random_below(CROWD);
    char subject[32];

    if (crowd[who] == NULL)
        crowd[who] = mixed_client(random_below((uint32_t)nodes));
    if (random_below(6) == 0) {
        disconnect(who);
        return;
    }
    for (int i = 0; i < 4; i++) {
        uint32_t what = random_below(SUBJECTS);
        snprintf(subject, sizeof subject, "wanted.%u", what);
        if (wants[who][what] != NULL) {
            mixed_unsubscribe(wants[who][what]);
            wants[who][what] = NULL;
        } else if (random_below(2) == 0) {
            wants[who][what] = mixed_subscribe_queue(crowd[who], subject, "group");
        } else {
            wants[who][what] = mixed_subscribe(crowd[who], subject);
        }
    }
}

static bool has_subscriber(uint32_t what)
{
    bool wanted = false;

    for (size_t who = 0; who < CROWD; who++)
        wanted = wanted || wants[who][what] != NULL;
    return wanted;
}

/* Sends a request to each subject at <port>, and notes which ones get a 503. */
static void find_missing_responders(uint16_t port, bool refused[SUBJECTS])
{
    static const char hello[] =
        "CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true}\r\n";
    struct wire wire;
    char line[64];

    cr_assert(wire_join(&wire, port, hello));
    wire_send_text(&wire, "SUB refused.* 1\r\n");
    for (uint32_t what = 0; what < SUBJECTS; what++) {
        snprintf(line, sizeof line, "PUB wanted.%u refused.%u 0\r\n\r\n", what, what);
        wire_send_text(&wire, line);
    }
    wire_send_text(&wire, "PING\r\n"); /* 503s arrive before the PONG */
    while (wire.len == 0 || memmem(wire.data, wire.len, "PONG\r\n", 6) == NULL)
        cr_assert_eq(wire_more(&wire, now_ms() + NODE_DEADLINE_MS), WIRE_OPEN);
    for (uint32_t what = 0; what < SUBJECTS; what++) {
        snprintf(line, sizeof line, "HMSG refused.%u ", what);
        refused[what] = memmem(wire.data, wire.len, line, strlen(line)) != NULL;
    }
    wire_close(&wire);
}

/* The first subject for which <at> is wrong; SUBJECTS: none. A request must get a 503 if and only if the whole
 * cluster has no subscriber. */
static uint32_t find_wrong(struct cluster *cluster, size_t at)
{
    bool refused[SUBJECTS];
    uint32_t what = 0;

    find_missing_responders(cluster_port(cluster, at), refused);
    while (what < SUBJECTS && refused[what] != has_subscriber(what))
        what++;
    return what;
}

static void expect_interest_exact(struct cluster *cluster)
{
    int64_t end = now_ms() + CATCH_UP_MS;

    for (size_t at = 0; at < cluster_count(cluster); at++) {
        uint32_t wrong;
        while ((wrong = find_wrong(cluster, at)) < SUBJECTS)
            cr_assert_lt(now_ms(), end, "n%zu has wrong interest for wanted.%u", at, wrong);
    }
}

Test(cluster_load, interest_is_exact_after_many_changes)
{
    enum { NODES = 5, ROUNDS = 4 };
    struct cluster *cluster = mixed_begin((struct cluster_place[NODES]){{0}}, NODES);
    struct numbered *pair = start_numbered(cluster, 0, 3, false);

    for (int round = 0; round < ROUNDS; round++) {
        for (int turn = 0; turn < TURNS; turn++)
            change_random_client(NODES);
        expect_interest_exact(cluster);
    }
    for (size_t who = 0; who < CROWD; who++)
        disconnect(who);
    for (uint32_t what = 0; what < SUBJECTS; what++) {
        char subject[32];
        snprintf(subject, sizeof subject, "wanted.%u", what);
        mixed_request_until_no_responders(mixed_client(what % NODES), subject);
    }
    expect_undisturbed(pair);
    mixed_end();
}

/* --- random restarts --- */

enum { CHAOS_NODES = 4, CHAOS_STEPS = 16, CHAOS_PAIRS = 8, STILL_MS_MAX = 400 };

static void freeze_for(struct cluster *cluster, size_t at, int64_t ms)
{
    cluster_freeze(cluster, at);
    for (int64_t end = now_ms() + ms; now_ms() < end;)
        sleep_ms(POLL_INTERVAL_MS);
    cluster_thaw(cluster, at);
}

/* Restarts, moves or freezes a random node, and does not wait for the others. */
static void disturb_random_node(struct cluster *cluster)
{
    size_t who = random_below(CHAOS_NODES);

    switch (random_below(4)) {
    case 0:
        cluster_kill(cluster, who);
        cluster_start(cluster, who);
        break;
    case 1:
        cr_assert(cluster_stop(cluster, who));
        cluster_start(cluster, who);
        break;
    case 2:
        cluster_kill(cluster, who);
        if (who != 0) /* otherwise all addresses that a client knows can be gone within a second */
            cluster_move(cluster, who);
        cluster_start(cluster, who);
        break;
    default:
        freeze_for(cluster, who, random_below(STILL_MS_MAX));
        break;
    }
}

Test(cluster_load, random_restarts_duplicate_no_message_and_heal)
{
    struct cluster *cluster = mixed_begin((struct cluster_place[CHAOS_NODES]){{0}}, CHAOS_NODES);
    struct numbered *pairs[CHAOS_PAIRS];

    for (size_t i = 0; i < CHAOS_PAIRS; i++)
        pairs[i] = start_numbered(cluster, i % CHAOS_NODES, (i * 3 + i / 4) % CHAOS_NODES, true);
    for (int step = 0; step < CHAOS_STEPS; step++)
        disturb_random_node(cluster);
    cr_assert(cluster_meshed(cluster));
    for (size_t i = 0; i < CHAOS_NODES; i++)
        cr_assert(cluster_advertises(cluster, i, CLUSTER_PLACE(CHAOS_NODES) - 1));
    for (size_t i = 0; i < CHAOS_PAIRS; i++)
        cr_assert(numbered_catches_up(pairs[i], CATCH_UP_MS), "pair %zu is not connected again", i);
    for (size_t i = 0; i < CHAOS_PAIRS; i++)
        numbered_reset_losses(pairs[i]);
    for (size_t i = 0; i < CHAOS_PAIRS; i++) {
        cr_assert(numbered_catches_up(pairs[i], CATCH_UP_MS));
        struct numbered_report report = numbered_stop(pairs[i]);
        cr_expect_eq(report.duplicates, 0, "%d came again", (int)report.duplicates);
        cr_expect(report.late == 0 || report.disconnects > 0, "%d came late", (int)report.late);
        cr_expect_eq(report.lost, 0, "%d were lost after the cluster had recovered",
                     (int)report.lost);
    }
    mixed_end();
}
