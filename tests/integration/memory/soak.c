/* soak: a long mixed load on one node, to find memory leaks.
 *
 *     soak [--minutes N | --seconds N] [--seed N]
 *
 * In each round, many clients connect, subscribe, publish, stop reading, break off and leave, while a
 * well-behaved pair keeps exchanging messages. After each round all clients are gone. In the end, the idle node must
 * not have more memory than after the first third of the rounds, which is the warm-up. Exit status 0: memory is flat,
 * the pair was never disturbed, and the node ended without errors or sanitizer reports. */
#include "tests/support/c/node.h"
#include "tests/support/c/pair.h"
#include "tests/support/c/wire.h"

#include <assert.h>
#include <getopt.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    CROWDS = 4,      /* number of threads */
    CROWD_SIZE = 40, /* connections of each thread */
    ROUNDS_MIN = 12,
    WARM_UP_MS = 6000, /* the first round: rings, pools and caches need that long to fill */
    ROUND_MS_MAX = 10000,
    TRIM_MS = 15000, /* the node returns free memory after ten seconds, or a little later */
    SETTLE_DEADLINE_MS = 45000,
    TIMEOUT_MS = 45000, /* publishers may be held back while others are slow */
    FILES_SLACK = 8,
    BODY_MAX = 65536,
    PAIR_LATENCY_MAX_MS = 3000,
#ifdef NATTER_SANITIZED
    GROWTH_KIB_MAX = 16 * 1024, /* sanitizers' own memory varies */
#else
    GROWTH_KIB_MAX = 1024,
#endif
    GROWTH_PERCENT_MAX = 5
};

struct totals {
    atomic_long connections;
    atomic_long messages;
    atomic_long subscriptions;
    atomic_long received_bytes;
    atomic_long ended_by_node;
    atomic_long late; /* clients that got no PONG in time */
};

struct member {
    struct wire wire;
    bool is_connected;
    bool is_slow; /* reads nothing but keeps subscribing: becomes a slow consumer */
    unsigned next_sid;
};

struct crowd {
    pthread_t thread;
    uint16_t port;
    uint64_t seed;
    int64_t end_ms;
    struct totals *totals;
    struct member members[CROWD_SIZE];
    char body[BODY_MAX + 2];
};

static uint32_t random_below(struct crowd *crowd, uint32_t below)
{
    crowd->seed ^= crowd->seed << 13;
    crowd->seed ^= crowd->seed >> 7;
    crowd->seed ^= crowd->seed << 17;
    return (uint32_t)(crowd->seed >> 16) % below;
}

static void random_subject(struct crowd *crowd, bool is_pattern, char *text, size_t size)
{
    static const char *const patterns[] = {"soak.%u.*", "soak.%u.>", "soak.*.%u", "soak.%u.1"};

    if (is_pattern)
        snprintf(text, size, patterns[random_below(crowd, 4)], random_below(crowd, 50));
    else
        snprintf(text, size, "soak.%u.%u", random_below(crowd, 50), random_below(crowd, 50));
}

static void connect_member(struct crowd *crowd, struct member *member)
{
    static const char *const connects[] = {
        "CONNECT {\"verbose\":false}\r\n",
        "CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true,\"protocol\":1}\r\n",
        "CONNECT {\"verbose\":false,\"echo\":false}\r\n",
        "CONNECT {}\r\n",
    };

    member->is_slow = random_below(crowd, 20) == 0;
    member->is_connected = wire_open(&member->wire, crowd->port, member->is_slow ? 4096 : 0);
    if (!member->is_connected)
        return;
    crowd->totals->connections++;
    wire_send_text(&member->wire, connects[random_below(crowd, 4)]);
    wire_send_text(&member->wire, member->is_slow ? "SUB soak.> 1000000\r\n" : "SUB inbox.* 0\r\n");
}

static void disconnect_member(struct crowd *crowd, struct member *member)
{
    if (random_below(crowd, 2) == 0)
        wire_reset(&member->wire);
    else
        wire_close(&member->wire);
    member->is_connected = false;
}

/* Counts a connection that the node has closed. */
static void count_closed_by_node(struct crowd *crowd, struct member *member)
{
    crowd->totals->ended_by_node++;
    disconnect_member(crowd, member);
}

static void subscribe_randomly(struct crowd *crowd, struct member *member)
{
    char pattern[64], line[128];

    random_subject(crowd, true, pattern, sizeof pattern);
    snprintf(line, sizeof line, "SUB %s %s %u\r\n", pattern,
             random_below(crowd, 3) == 0 ? "workers" : "", ++member->next_sid);
    wire_send_text(&member->wire, line);
    if (random_below(crowd, 3) == 0) {
        snprintf(line, sizeof line, "UNSUB %u %s\r\n", member->next_sid,
                 random_below(crowd, 2) == 0 ? "5" : "");
        wire_send_text(&member->wire, line);
    }
    crowd->totals->subscriptions++;
}

/* Sends PING and discards everything up to the PONG. False: the node closed the connection instead. */
static bool read_until_pong(struct crowd *crowd, struct wire *wire)
{
    int64_t deadline = now_ms() + TIMEOUT_MS;

    wire_send_text(wire, "PING\r\n");
    for (;;) {
        size_t known = wire->len;
        enum wire_state state = wire_more(wire, deadline);
        crowd->totals->received_bytes += (long)(wire->len - known);
        if (state == WIRE_LATE)
            crowd->totals->late++;
        if (state != WIRE_OPEN)
            return false;
        if (memmem(wire->data, wire->len, "PING\r\n", 6) != NULL)
            wire_send_text(wire, "PONG\r\n");
        bool answered = memmem(wire->data, wire->len, "PONG\r\n", 6) != NULL;
        wire_take(wire, answered || wire->len < 5 ? wire->len : wire->len - 5);
        if (answered)
            return true;
    }
}

static void publish_randomly(struct crowd *crowd, struct member *member)
{
    uint32_t count = 1 + random_below(crowd, 30);

    for (uint32_t i = 0; i < count && !member->wire.broken; i++) {
        size_t len =
            random_below(crowd, 50) == 0 ? random_below(crowd, BODY_MAX) : random_below(crowd, 200);
        char name[64], line[128];
        random_subject(crowd, false, name, sizeof name);
        snprintf(line, sizeof line, "PUB %s %s %zu\r\n", name,
                 random_below(crowd, 4) == 0 ? "inbox.1" : "", len);
        wire_send_text(&member->wire, line);
        wire_send(&member->wire, crowd->body, len);
        wire_send_text(&member->wire, "\r\n");
        crowd->totals->messages++;
    }
    if (!read_until_pong(crowd, &member->wire))
        count_closed_by_node(crowd, member);
}

static void send_invalid_input(struct crowd *crowd, struct member *member)
{
    static const char *const ends[] = {"PUB half 100\r\nabc", "NONSENSE\r\n", "SUB a",
                                       "PUB a -1\r\n", "PUB a 99999999\r\n"};

    wire_send_text(&member->wire, ends[random_below(crowd, 5)]);
    disconnect_member(crowd, member);
}

static void run_random_action(struct crowd *crowd, struct member *member)
{
    uint32_t what = random_below(crowd, 200);

    if (!member->is_connected)
        connect_member(crowd, member);
    else if (member->wire.broken)
        count_closed_by_node(crowd, member);
    else if (member->is_slow)
        subscribe_randomly(crowd, member);
    else if (what < 40)
        subscribe_randomly(crowd, member);
    else if (what < 197)
        publish_randomly(crowd, member);
    else if (what == 197)
        send_invalid_input(crowd, member);
    else
        disconnect_member(crowd, member);
}

static void *crowd_run(void *arg)
{
    struct crowd *crowd = arg;

    for (unsigned turn = 0; now_ms() < crowd->end_ms; turn++) {
        run_random_action(crowd, &crowd->members[random_below(crowd, CROWD_SIZE)]);
        if (turn % 32 == 0)
            sleep_ms(1); /* leave some CPU time to others */
    }
    for (int i = 0; i < CROWD_SIZE; i++) {
        if (crowd->members[i].is_connected)
            disconnect_member(crowd, &crowd->members[i]);
    }
    return NULL;
}

static void play_round(struct node *node, struct totals *totals, uint64_t seed, int64_t round_ms)
{
    static struct crowd crowds[CROWDS];

    for (int i = 0; i < CROWDS; i++) {
        struct crowd *crowd = &crowds[i];
        memset(crowd->members, 0, sizeof crowd->members);
        memset(crowd->body, 'x', sizeof crowd->body);
        crowd->port = node_port(node);
        crowd->seed = (seed + (uint64_t)i) * 0x9e3779b97f4a7c15u | 1;
        crowd->end_ms = now_ms() + round_ms;
        crowd->totals = totals;
        int status = pthread_create(&crowd->thread, NULL, crowd_run, crowd);
        assert(status == 0);
        (void)status;
    }
    for (int i = 0; i < CROWDS; i++)
        pthread_join(crowds[i].thread, NULL);
}

/* Waits until the node has closed all connections of the round. */
static bool wait_for_closed_files(const struct node *node, int files)
{
    for (int64_t end = now_ms() + SETTLE_DEADLINE_MS;
         node_open_files(node) > files + FILES_SLACK;) {
        if (now_ms() > end) {
            fprintf(stderr, "soak: the node has %d open files; %d before the load\n",
                    node_open_files(node), files);
            return false;
        }
        sleep_ms(5);
    }
    return true;
}

/* A node keeps freed memory for some seconds, and how much depends on the last peak of the load. Returns its resident
 * memory once that has gone back to the system. */
static int64_t idle_kib(const struct node *node)
{
    int64_t lowest = node_resident_kib(node);

    for (int64_t end = now_ms() + TRIM_MS; now_ms() < end; sleep_ms(100)) {
        int64_t kib = node_resident_kib(node);

        lowest = kib < lowest ? kib : lowest;
    }
    return lowest;
}

/* Waits until the node's memory is back at about <early_kib>. */
static bool is_flat(const struct node *node, int64_t early_kib)
{
    int64_t limit = early_kib + GROWTH_KIB_MAX + early_kib * GROWTH_PERCENT_MAX / 100;
    int64_t end = now_ms() + SETTLE_DEADLINE_MS;
    int64_t late;

    while ((late = node_resident_kib(node)) > limit && now_ms() < end)
        sleep_ms(100);
    printf("memory: %" PRId64 " KiB after the warm-up, %" PRId64 " KiB at the end, %" PRId64
           " KiB allowed\n",
           early_kib, late, limit);
    return late <= limit || node_is_reference(); /* its garbage collector runs at any time */
}

static void report_round(size_t round, size_t rounds, const struct totals *totals, int64_t kib)
{
    printf("round %zu of %zu: %ld connections, %ld subscriptions, %ld messages, %ld MiB received, "
           "%ld ended by the node; %" PRId64 " KiB\n",
           round, rounds, totals->connections, totals->subscriptions, totals->messages,
           totals->received_bytes >> 20, totals->ended_by_node, kib);
    fflush(stdout);
}

/* AddressSanitizer keeps up to 256 MiB of freed memory by default, which would hide a leak. */
static void limit_quarantine(void)
{
    const char *old = getenv("ASAN_OPTIONS");
    char text[1024];

    snprintf(text, sizeof text, "%s:quarantine_size_mb=4:thread_local_quarantine_size_kb=64",
             old == NULL ? "" : old);
    setenv("ASAN_OPTIONS", text, 1);
}

static bool soak(int64_t total_ms, uint64_t seed)
{
    struct node *node =
        node_start("max_pending: 256kb\nmax_payload: 65536\nping_interval: \"1s\"\n");
    int64_t round_ms = total_ms / ROUNDS_MIN < ROUND_MS_MAX ? total_ms / ROUNDS_MIN : ROUND_MS_MAX;
    size_t rounds = (size_t)(total_ms / round_ms);
    int64_t early_kib = 0;
    struct totals totals = {0};
    struct pair *pair = pair_start(node);
    int files = node_open_files(node);
    bool good = true;

    for (size_t i = 0; good && i < rounds; i++) {
        play_round(node, &totals, seed + i * CROWDS, i == 0 ? WARM_UP_MS : round_ms);
        good = wait_for_closed_files(node, files);
        report_round(i + 1, rounds, &totals, node_resident_kib(node));
        if (i + 1 == rounds / 3)
            early_kib = idle_kib(node);
    }
    struct pair_report report = pair_stop(pair);
    printf("the pair exchanged %d messages, the slowest in %" PRId64 " ms\n", report.exchanged,
           report.slowest_ms);
    good = report.undisturbed && is_in_time(report.slowest_ms, PAIR_LATENCY_MAX_MS) && good;
    if (totals.late > 0)
        printf("%ld clients got no PONG\n", totals.late);
    good = good && totals.late == 0 && is_flat(node, early_kib);
    good = node_stop(node) && good;
    printf("%s\n", good ? "passed" : "FAILED");
    return good;
}

int main(int argc, char *argv[])
{
    static const struct option options[] = {{"minutes", required_argument, NULL, 'm'},
                                            {"seconds", required_argument, NULL, 's'},
                                            {"seed", required_argument, NULL, 'r'},
                                            {0}};
    uint64_t seed = (uint64_t)now_ms();
    int64_t total_ms = 10 * 60 * 1000;
    int option;

    while ((option = getopt_long(argc, argv, "", options, NULL)) != -1) {
        if (option == 'm')
            total_ms = strtoll(optarg, NULL, 10) * 60 * 1000;
        else if (option == 's')
            total_ms = strtoll(optarg, NULL, 10) * 1000;
        else if (option == 'r')
            seed = strtoull(optarg, NULL, 10);
        else
            return EXIT_FAILURE;
    }
    if (total_ms < 1000) {
        fprintf(stderr, "soak: the minimum is one second\n");
        return EXIT_FAILURE;
    }
    limit_quarantine();
    printf("seed %" PRIu64 "\n", seed);
    return soak(total_ms, seed) ? EXIT_SUCCESS : EXIT_FAILURE;
}
