#include <inttypes.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>

#include "cli/load/across.h"
#include "cli/load/fail.h"
#include "cli/load/histogram.h"
#include "cli/load/peer.h"
#include "lib/base/clock.h"
#include "lib/login/login_limits.h"
#include "tests/bench/api_clients.h"
#include "tests/bench/attacks.h"
#include "tests/bench/modes.h"
#include "tests/bench/probe.h"

#define SUBJECT "bench.neighbour"
#define TIMEOUT_S 20 /* for preparations, and for the last message */
#define IDLE_CLIENTS 100

/* The payload of each message. */
struct sent {
    uint64_t due_ns;
    uint64_t node_ns; /* CPU time that the nodes had used */
};

#define PAYLOAD_LEN sizeof(struct sent)

/* A client of another account that sends itself a message every 1/rate seconds. The message passes from the near node
 * to the far one and back, if there are two.
 *
 * Latencies count from the time when it was due. They also contain the time that other programs took on this machine.
 * The node time does not: it is the CPU time that the nodes spend while a message is under way. */
struct victim {
    const struct load_options *options;
    struct peer idle
        [IDLE_CLIENTS]; /* others of its account, half of them at each node; all must stay connected */
    struct peer near;
    struct peer far;
    struct histogram latency;
    struct histogram node_time;
    struct histogram api_latency; /* of a user of the lookup daemon, if there is one */
    uint64_t rate;
    uint64_t begun_ns;
    uint64_t sent;
    uint64_t received;
    char buffer[PEER_READ_BYTES];
};

static uint64_t due_ns(const struct victim *v)
{
    return v->begun_ns + v->sent * CLOCK_NS_PER_SEC / v->rate;
}

static void send_due_messages(struct victim *v)
{
    while (clock_now_ns() >= due_ns(v)) {
        struct sent sent = {.due_ns = due_ns(v), .node_ns = probe_cpu_ns(v->options)};
        char frame[64];
        int len = snprintf(frame, sizeof frame, "PUB " SUBJECT ".a %zu\r\n", PAYLOAD_LEN);

        memcpy(frame + len, &sent, PAYLOAD_LEN);
        memcpy(frame + len + PAYLOAD_LEN, "\r\n", 2);
        peer_send(&v->near, frame, (size_t)len + PAYLOAD_LEN + 2);
        v->sent++;
    }
}

/* The message is at the far end: sends it back. */
static void return_message(struct peer *peer, const char *frame, void *arg)
{
    static const char head[] = "PUB " SUBJECT ".b 16\r\n";
    char text[64];

    (void)arg;
    memcpy(text, head, sizeof head - 1);
    memcpy(text + sizeof head - 1, frame + peer->frame_len - 2 - PAYLOAD_LEN, PAYLOAD_LEN + 2);
    peer_send(peer, text, sizeof head - 1 + PAYLOAD_LEN + 2);
}

static void record_message(struct peer *peer, const char *frame, void *arg)
{
    struct victim *v = arg;
    struct sent sent;

    memcpy(&sent, frame + peer->frame_len - 2 - PAYLOAD_LEN, sizeof sent);
    histogram_add(&v->latency, clock_now_ns() - sent.due_ns);
    histogram_add(&v->node_time, probe_cpu_ns(v->options) - sent.node_ns);
    v->received++;
}

static void read_messages(struct victim *v)
{
    struct pollfd sockets[] = {{.fd = v->near.fd, .events = POLLIN},
                               {.fd = v->far.fd, .events = POLLIN}};
    uint64_t now_ns = clock_now_ns();
    uint64_t left_ns = due_ns(v) > now_ns ? due_ns(v) - now_ns : 0;

    if (ppoll(sockets, 2, &(struct timespec){.tv_nsec = (long)left_ns}, NULL) <= 0)
        return;
    if (sockets[0].revents != 0)
        peer_read_frames(&v->near, v->buffer, record_message, v);
    if (sockets[1].revents != 0)
        peer_read_frames(&v->far, v->buffer, return_message, NULL);
}

static unsigned count_disconnected(const struct victim *v)
{
    unsigned count = 0;

    for (unsigned i = 0; i < IDLE_CLIENTS; i++) {
        struct pollfd end = {.fd = v->idle[i].fd, .events = POLLRDHUP};

        count += poll(&end, 1, 0) > 0;
    }
    return count;
}

/* No attack may achieve this, however slow or fast everything is. */
static void check_outcome(const struct victim *v, const struct attack_process *process,
                          const char *name)
{
    uint64_t seconds = (clock_now_ns() - v->begun_ns) / CLOCK_NS_PER_SEC;
    /* The daemon has a limit for the configured user, and one for all others. */
    uint64_t guesses_max = 2 * (LOGIN_FAILURES_MAX + seconds / LOGIN_FAILURE_SECONDS + 1);
    uint64_t guesses = atomic_load(process->checked_guesses);
    unsigned disconnected = count_disconnected(v);

    if (disconnected > 0)
        fail("during the attack \"%s\", %u of %d idle clients of another account were disconnected",
             name, disconnected, IDLE_CLIENTS);
    if (v->received != v->sent) {
        fail("during the attack \"%s\", %" PRIu64 " of %" PRIu64
             " messages of another account were lost",
             name, v->sent - v->received, v->sent);
    }
    if (guesses > guesses_max) {
        fail("the lookup daemon checked %" PRIu64 " wrong passwords of one address in %" PRIu64
             " s instead of at most %" PRIu64,
             guesses, seconds, guesses_max);
    }
}

/* Exchanges messages during the preparations of an attack, and then for <duration_ms>. */
static void run_beside(struct victim *v, const struct attack *attack,
                       const struct load_options *options)
{
    struct attack_process process = attack_start(attack, options);
    struct api_client *api_client =
        attack->setup == ATTACK_LOOKUPD
            ? api_client_start((unsigned)options->numbers[LOAD_LOOKUP_PORT])
            : NULL;
    uint64_t limit_ns = clock_now_ns() + TIMEOUT_S * CLOCK_NS_PER_SEC;
    bool is_prepared = false;
    uint64_t end_ns = limit_ns;

    v->begun_ns = clock_now_ns();
    while (clock_now_ns() < end_ns) {
        send_due_messages(v);
        read_messages(v);
        if (!is_prepared && attack_is_prepared(&process, 0)) {
            is_prepared = true;
            end_ns = clock_now_ns() + options->numbers[LOAD_DURATION_MS] * CLOCK_NS_PER_MS;
        }
    }
    limit_ns = clock_now_ns() + TIMEOUT_S * CLOCK_NS_PER_SEC;
    while (v->received < v->sent && clock_now_ns() < limit_ns)
        read_messages(v);
    if (!is_prepared)
        fail("the attack \"%s\" did not begin within %d s", attack->name, TIMEOUT_S);
    if (api_client != NULL)
        api_client_stop(api_client, &v->api_latency);
    check_outcome(v, &process, attack->name);
    attack_stop(&process);
}

static struct victim *open_victim(const struct load_options *options)
{
    struct victim *v = must_alloc(1, sizeof *v);
    struct load_broker near = options->broker;
    struct load_broker far = options->far;

    load_log_in(&near, 2);
    load_log_in(&far, 2);
    v->options = options;
    v->rate = options->numbers[LOAD_RATE];
    for (unsigned i = 0; i < IDLE_CLIENTS; i++)
        peer_open(&v->idle[i], "idle client", i % 2 == 0 ? &near : &far);
    peer_open(&v->far, "neighbour", &far);
    peer_open(&v->near, "neighbour", &near);
    v->far.frame_len = v->near.frame_len = strlen("MSG " SUBJECT ".a 1 16\r\n") + PAYLOAD_LEN + 2;
    peer_sendf(&v->far, "SUB " SUBJECT ".a 1\r\n");
    peer_sendf(&v->near, "SUB " SUBJECT ".b 1\r\n");
    peer_sync(&v->far);
    peer_sync(&v->near);
    if (load_is_across(options)) {
        across_settle(&v->near, SUBJECT ".a", (struct peer *[]){&v->far}, 1);
        across_settle(&v->far, SUBJECT ".b", (struct peer *[]){&v->near}, 1);
    }
    return v;
}

/* Each round trip gives the nodes a turn to finish the work of the last attack. */
static void reset_victim(struct victim *v)
{
    for (unsigned i = 0; i < 3 * IDLE_CLIENTS; i++)
        peer_sync(&v->idle[i % IDLE_CLIENTS]);
    peer_sync(&v->far);
    peer_sync(&v->near);
    v->latency = v->node_time = v->api_latency = (struct histogram){0};
    v->sent = v->received = 0;
}

static void close_victim(struct victim *v)
{
    for (unsigned i = 0; i < IDLE_CLIENTS; i++)
        peer_abort(&v->idle[i]);
    peer_abort(&v->near);
    peer_abort(&v->far);
    free(v);
}

/* The longest 99th percentile of all attacks. */
struct worst {
    uint64_t ns;
    const char *attack;
};

static void note_worst(struct worst *worst, const struct histogram *histogram, const char *attack)
{
    uint64_t ns = histogram_quantile(histogram, 990);

    if (ns >= worst->ns)
        *worst = (struct worst){.ns = ns, .attack = attack};
}

/* The attackers use all CPUs. Without this, the latencies would contain the time for which the victim's own
 * process waits for one. It needs root; an ordinary user gets higher figures. */
static void raise_priority(void)
{
    (void)setpriority(PRIO_PROCESS, 0, -10);
}

/* With a lookup daemon, only the attacks that need one. */
static bool is_chosen(const struct load_options *options, unsigned i)
{
    uint64_t only = options->numbers[LOAD_ATTACK];
    enum attack_setup setup =
        options->numbers[LOAD_LOOKUP_PORT] != 0 ? ATTACK_LOOKUPD : ATTACK_NODE;

    return only == 0 ? attacks[i].setup == setup : only == i + 1;
}

void mode_neighbour(const struct load_options *options)
{
    uint64_t limit_ns = options->numbers[LOAD_LIMIT_MS] * CLOCK_NS_PER_MS;
    struct worst latency = {0};
    struct worst node_time = {0};
    struct worst api_latency = {0};
    struct victim *v;

    if (options->numbers[LOAD_RATE] == 0 || options->numbers[LOAD_ATTACK] > attack_count)
        fail("neighbour needs a rate, and an attack from 1 to %u", attack_count);
    raise_priority();
    v = open_victim(
        options); /* only once: an attack can fill a node, which then refuses new clients */
    for (unsigned i = 0; i < attack_count; i++) {
        const char *name = attacks[i].name;

        if (!is_chosen(options, i))
            continue;
        reset_victim(v);
        run_beside(v, &attacks[i], options);
        printf("%s_p99_ns=%" PRIu64 " %s_node_p99_ns=%" PRIu64 " ", name,
               histogram_quantile(&v->latency, 990), name, histogram_quantile(&v->node_time, 990));
        fflush(stdout);
        note_worst(&latency, &v->latency, name);
        note_worst(&node_time, &v->node_time, name);
        note_worst(&api_latency, &v->api_latency, name);
    }
    close_victim(v);
    if (limit_ns > 0 && node_time.ns > limit_ns)
        fail("during the attack \"%s\", nodes spend %.1f ms while a message of another account is "
             "under way",
             node_time.attack, (double)node_time.ns / CLOCK_NS_PER_MS);
    printf("worst=%s p99_ns=%" PRIu64 " node_worst=%s node_p99_ns=%" PRIu64, latency.attack,
           latency.ns, node_time.attack, node_time.ns);
    if (options->numbers[LOAD_LOOKUP_PORT] != 0)
        printf(" api_worst=%s api_p99_ns=%" PRIu64, api_latency.attack, api_latency.ns);
    printf("\n");
}
