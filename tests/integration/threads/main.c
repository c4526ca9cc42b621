/* natter-threads: checks order, duplicates and losses in a cluster with real threads. See README.md. */
#include "lib/base/clock.h"
#include "tests/integration/threads/clients.h"
#include "tests/integration/threads/nodes.h"
#include "tests/integration/threads/proxy.h"
#include "tests/integration/threads/require.h"
#include "tests/integration/threads/traffic.h"

#include <signal.h>
#include <stdlib.h>

#define ROUNDS_PER_PHASE 16
#define CONFIRMATIONS_PER_PHASE 10 /* before its rounds, which can delay a PONG for too long */
#define FEW_ROUNDS 4
#define LANES_MIN 16 /* of 42: seven shards of each node, to two other nodes */
#define RECOVERY_NS_MAX (300 * CLOCK_NS_PER_SEC)

/* A lost message counts at most once for each subscriber, and so does its response. */
#define LOSSES_PER_MESSAGE_MAX 8

unsigned long long test_seed;
static struct random chance;
static struct move_counts moves;

/* Serves the clients until <lacks> returns NULL. Returns its text if nothing has arrived for <silence_ms>. */
static const char *serve_while(const char *(*lacks)(void), int silence_ms)
{
    const char *lack;

    for (int silent_ms = 0; (lack = lacks()) != NULL && silent_ms < silence_ms;)
        silent_ms = clients_serve(50) ? 0 : silent_ms + 50;
    return lack;
}

static void wait_while(const char *(*lacks)(void))
{
    const char *lack = serve_while(lacks, SILENCE_SECONDS_MAX * 1000);

    require(lack == NULL, "this does not arrive: %s", lack);
}

/* The moves come while the messages of this round and of earlier ones are on their way. */
static void run_round(void)
{
    traffic_send_round();
    clients_serve(0);
    for (int i = 0; i < 2; i++)
        nodes_move_connections(random_below(&chance, NODES), &chance, &moves);
    wait_while(traffic_lacks_room);
}

static void run_rounds(unsigned count)
{
    while (count-- > 0)
        run_round();
}

/* Lets all nodes open lanes, and goes on until enough of them have carried messages. */
static void open_lanes(void)
{
    uint64_t end_ns = clock_now_ns() + RECOVERY_NS_MAX;

    for (unsigned i = 0; i < HUB_NODES; i++)
        nodes_set_lanes(i, "always");
    while (proxy_counts().lanes_open < LANES_MIN) {
        require(clock_now_ns() < end_ns, "too few lanes carry messages");
        run_round();
    }
}

/* Goes on until a random node has closed a lane, in the middle of the traffic. */
static void close_lanes(void)
{
    uint64_t end_ns = clock_now_ns() + RECOVERY_NS_MAX;
    unsigned closed = proxy_counts().lanes_closed;
    unsigned node = random_below(&chance, HUB_NODES);

    nodes_set_lanes(node, "never");
    for (unsigned rounds = 1; proxy_counts().lanes_closed == closed; rounds++) {
        require(clock_now_ns() < end_ns, "no lane closes");
        if (rounds % FEW_ROUNDS == 0) /* perhaps the node had none */
            nodes_set_lanes(++node % HUB_NODES, "never");
        run_round();
    }
}

/* Waits until each stream reaches its subscribers, over links that have not changed meanwhile. */
static void wait_for_cluster(void)
{
    uint64_t end_ns = clock_now_ns() + RECOVERY_NS_MAX;
    uint64_t links = 0;
    const char *lack = "a route or the leaf connection";

    for (;;) {
        uint64_t before = links;

        links = nodes_identify_links();
        if (links != 0 && links == before && lack == NULL)
            break;
        require(clock_now_ns() < end_ns, "the cluster does not recover: it lacks %s",
                links == 0 || lack == NULL ? "a route or the leaf connection" : lack);
        if (links == 0) {
            clients_serve(50);
            continue;
        }
        if (links != before)
            traffic_set_reliable(false);
        traffic_send_probes();
        traffic_send_values(); /* these race with the exchange of values */
        wait_while(traffic_lacks_pongs);
        lack = serve_while(traffic_lacks_probes, 100);
    }
    traffic_set_reliable(true);
}

static void wait_for_messages(void)
{
    wait_while(traffic_lacks_pongs);
    wait_while(traffic_lacks_messages);
}

static void run_reliable_phase(void)
{
    traffic_confirm(CONFIRMATIONS_PER_PHASE);
    wait_while(traffic_lacks_pongs);
    open_lanes();
    run_rounds(ROUNDS_PER_PHASE);
    /* Here no later message repairs a value that a subscriber has missed. */
    for (unsigned i = 0; i < FEW_ROUNDS; i++) {
        traffic_send_values();
        clients_serve(0);
        nodes_move_connections(random_below(&chance, HUB_NODES), &chance, &moves);
        wait_for_messages();
    }
    close_lanes();
    run_rounds(FEW_ROUNDS);
    wait_for_messages();
}

static uint64_t least_lost;

static const char *lacks_counted_losses(void)
{
    return nodes_count_lost().total < least_lost ? "the count of lost messages" : NULL;
}

static const char *lacks_closing(void)
{
    return proxy_is_cutting() ? "the end of a connection that was cut" : NULL;
}

static void cut(enum proxy_target target)
{
    open_lanes();
    wait_for_messages();
    traffic_set_reliable(false);
    run_rounds(FEW_ROUNDS);
    proxy_freeze(target);
    if (target == PROXY_ALL) {
        /* These probes never arrive, and no PONG confirms them. So the nodes must count each of them. */
        least_lost = nodes_count_lost().total + traffic_send_probes();
        wait_while(traffic_lacks_pongs);
        nodes_identify_links(); /* empties the rings between shards */
    }
    /* Without moves, since their barriers would keep later messages from overtaking those of a broken lane. */
    for (int i = 0; i < 2 * FEW_ROUNDS; i++) {
        traffic_send_round();
        if (i == FEW_ROUNDS)
            traffic_send_values();
        clients_serve(0);
        if (i == FEW_ROUNDS)
            proxy_cut();
        wait_while(traffic_lacks_room);
    }
    run_rounds(FEW_ROUNDS);
    wait_while(lacks_closing);
    wait_while(lacks_counted_losses);
}

static void check_losses(void)
{
    struct lost_counts lost = nodes_count_lost();
    uint64_t sure = 0;

    for (enum loss reason = 0; reason < LOSS_COUNT; reason++) {
        require(lost.by_reason[reason] == 0 || reason == LOSS_ROUTE_CLOSED ||
                    reason == LOSS_NO_QUEUE_MEMBER,
                "the nodes have lost %llu messages as %s",
                (unsigned long long)lost.by_reason[reason], loss_name(reason));
        sure += lost.by_reason[reason];
    }
    require(sure <= LOSSES_PER_MESSAGE_MAX * traffic_counts().unreliable,
            "the nodes count %llu lost messages", (unsigned long long)sure);
}

static void report(void)
{
    struct traffic_counts traffic = traffic_counts();
    struct proxy_counts proxy = proxy_counts();

    fprintf(stderr,
            "published=%llu received=%llu skipped=%llu confirmed=%llu gaps=%llu "
            "moved_clients=%u moved_lanes=%u "
            "lanes_used=%u lanes_closed=%u cuts=%u pauses=%llu\n",
            (unsigned long long)traffic.published, (unsigned long long)traffic.received,
            (unsigned long long)traffic.skipped, (unsigned long long)traffic.confirmed,
            (unsigned long long)traffic.gaps, moves.clients, moves.lanes, proxy.lanes_used,
            proxy.lanes_closed, proxy.cuts, (unsigned long long)nodes_count_pauses());
    require(moves.clients > 0 && moves.lanes > 0, "too few connections have moved");
    require(traffic.skipped > 0, "the cuts have lost no message");
}

static unsigned long long read_number(const char *name, unsigned long long otherwise)
{
    const char *text = getenv(name);

    return text == NULL ? otherwise : strtoull(text, NULL, 10);
}

int main(void)
{
    unsigned long long cycles = read_number("NATTER_CYCLES", 1);
    uint64_t lost_at_start;

    test_seed = read_number("NATTER_SEED", 1);
    fprintf(stderr, "NATTER_SEED=%llu\n", test_seed);
    random_init(&chance, test_seed);
    signal(SIGPIPE, SIG_IGN);
    proxy_start(random_next(&chance));
    nodes_start();
    traffic_start(&chance);

    wait_for_cluster();
    lost_at_start = nodes_count_lost().total;
    for (unsigned long long i = 0; i < cycles; i++) {
        open_lanes();
        traffic_flood();
        run_rounds(FEW_ROUNDS);
        wait_for_messages();
        run_reliable_phase();
    }
    require(nodes_count_lost().total == lost_at_start, "the nodes count losses without a cut");
    for (unsigned long long i = 0; i < 3 * cycles; i++) {
        cut((const enum proxy_target[]){PROXY_ONE_LANE, PROXY_ONE_ROUTE, PROXY_ALL}[i % 3]);
        wait_for_cluster();
        wait_for_messages(); /* the last values */
        run_reliable_phase();
    }
    check_losses();
    report();

    traffic_send_round(); /* the nodes stop while they are busy */
    clients_serve(0);
    clients_close();
    nodes_stop();
    proxy_stop();
    traffic_free();
    return 0;
}
