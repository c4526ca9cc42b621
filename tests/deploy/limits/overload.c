/* overload: publishes ten times as much as its subscribers read, and counts the clients that the node disconnects.
 *
 *     overload PORT SECONDS        the last line is "published_mib=N disconnected=N"
 *
 * Five kinds of traffic run at the same time: see <loads>. Each publisher also has one subscriber that keeps up, so
 * that the node does not slow down the publisher for the others. Disconnected clients connect again. At the end every
 * subscriber reads all that is left, so none is missing in the count. The exit status is 1 if the node does not
 * answer. */
#include "tests/support/c/process.h"
#include "tests/support/c/wire.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

enum {
    OVERLOAD = 10,
    TICK_MS = 10,
    PAYLOAD_MAX = 1 << 20,
    READ_BYTES = 1 << 16,
    RECEIVE_BUFFER = 1 << 16, /* of a slow subscriber, so that the node sees soon that it is slow */
    ANSWER_MS_MAX = 60000,    /* the node reads slowly from publishers under memory pressure */
    PONG_EVERY_MS = 10000     /* sent without looking for the node's PING */
};

/* One publisher and its slow subscribers. */
struct load {
    const char *name;
    int payload;
    int subscribers;
    int read_rate;  /* of each subscriber, in bytes a second */
    bool is_shared; /* each message goes to one of the subscribers, otherwise to all */
};

static const struct load loads[] = {
    {"small", 64, 40, 100000, false},
    {"medium", 8192, 40, 100000, false},
    {"large", PAYLOAD_MAX, 10, 500000, false},
    {"many", 1024, 1000, 2000, true},
    /* These backlogs fill the node. The others exist once, or mostly fit into the sockets. */
    {"separate", 16384, 20, 100000, true},
};

enum { LOADS = sizeof loads / sizeof loads[0] };

static uint16_t port;
static int64_t end_ms;
static atomic_long published;
static atomic_long disconnected;
static atomic_int publishers_left = LOADS;

static void give_up(const char *what)
{
    fprintf(stderr, "overload: %s\n", what);
    exit(EXIT_FAILURE);
}

static void join(struct wire *wire, int receive_bytes)
{
    if (!wire_open(wire, port, receive_bytes))
        give_up("the node accepts no connections");
    wire_send_text(wire, "CONNECT {\"verbose\":false}\r\nPING\r\n");
    if (!wire_await(wire, "PONG\r\n"))
        give_up("a new client gets no PONG");
}

/* Reads all that the node has sent until now. False: it has closed the connection. */
static bool read_until_pong(struct wire *wire)
{
    static const char pong[] = "PONG\r\n";
    size_t len = sizeof pong - 1;
    enum wire_state state = WIRE_OPEN;

    wire_send_text(wire, "PING\r\n");
    while (state == WIRE_OPEN &&
           (wire->len == 0 || memmem(wire->data, wire->len, pong, len) == NULL)) {
        if (wire->len > len)
            wire_take(wire, wire->len - len);
        state = wire_more(wire, now_ms() + ANSWER_MS_MAX);
    }
    if (state == WIRE_LATE)
        give_up("a client gets no PONG");
    return state == WIRE_OPEN;
}

/* --- subscribers --- */

struct subscriber {
    struct wire wire;
    double due; /* bytes to read now */
};

/* Subscriber 0 receives everything, and keeps up. */
static void subscribe(const struct load *load, struct subscriber *subscriber, int number)
{
    char line[64];

    join(&subscriber->wire, number == 0 ? 0 : RECEIVE_BUFFER);
    if (load->is_shared && number > 0)
        snprintf(line, sizeof line, "SUB %s.%d 1\r\n", load->name, number - 1);
    else
        snprintf(line, sizeof line, "SUB %s.* 1\r\n", load->name);
    wire_send_text(&subscriber->wire, line);
    subscriber->due = 0;
}

/* Reads what is due. False: the node has closed the connection. */
static bool read_due(struct subscriber *subscriber, bool keeps_up)
{
    static _Thread_local char waste[READ_BYTES];

    while (keeps_up || subscriber->due >= 1) {
        size_t len =
            keeps_up || subscriber->due > READ_BYTES ? READ_BYTES : (size_t)subscriber->due;
        ssize_t n = recv(subscriber->wire.fd, waste, len, MSG_DONTWAIT);

        if (n == 0 || (n < 0 && errno != EAGAIN))
            return false;
        if (n < 0)
            break;
        subscriber->due -= (double)n;
    }
    return true;
}

static void count_disconnected(struct subscriber *subscriber)
{
    atomic_fetch_add(&disconnected, 1);
    wire_close(&subscriber->wire);
}

static void read_rest(struct subscriber *subscriber)
{
    if (!read_until_pong(&subscriber->wire))
        count_disconnected(subscriber);
}

static void *run_subscribers(void *arg)
{
    const struct load *load = arg;
    int count = 1 + load->subscribers;
    struct subscriber *subscribers = calloc((size_t)count, sizeof *subscribers);
    int64_t before = now_ms(), pong_at = before;

    for (int i = 0; i < count; i++)
        subscribe(load, &subscribers[i], i);
    while (atomic_load(&publishers_left) > 0) {
        int64_t now = now_ms();
        bool says_pong = now >= pong_at;

        for (int i = 0; i < count; i++) {
            subscribers[i].due += load->read_rate * (double)(now - before) / 1000;
            if (says_pong)
                send(subscribers[i].wire.fd, "PONG\r\n", 6, MSG_DONTWAIT | MSG_NOSIGNAL);
            if (!read_due(&subscribers[i], i == 0 || now >= end_ms)) {
                count_disconnected(&subscribers[i]);
                subscribe(load, &subscribers[i], i);
            }
        }
        pong_at = says_pong ? now + PONG_EVERY_MS : pong_at;
        before = now;
        poll(NULL, 0, TICK_MS);
    }
    for (int i = 0; i < count; i++) {
        read_rest(&subscribers[i]);
        wire_close(&subscribers[i].wire);
    }
    free(subscribers);
    return NULL;
}

/* --- publishers --- */

enum { HEAD_MAX = 64 };

static void publish(const struct load *load, struct wire *wire, char *message, int number)
{
    char head[HEAD_MAX];
    int len = snprintf(head, sizeof head, "PUB %s.%d %d\r\n", load->name,
                       number % load->subscribers, load->payload);

    memcpy(message + HEAD_MAX - len, head, (size_t)len);
    wire_send(wire, message + HEAD_MAX - len, (size_t)(len + load->payload + 2));
    atomic_fetch_add(&published, load->payload);
}

static void *run_publisher(void *arg)
{
    const struct load *load = arg;
    double rate = (double)OVERLOAD * load->read_rate * (load->is_shared ? load->subscribers : 1);
    char *message = malloc(HEAD_MAX + (size_t)load->payload + 2);
    int64_t before = now_ms();
    double due = 0;
    int number = 0;
    struct wire wire;

    memset(message, 'x', HEAD_MAX + (size_t)load->payload);
    memcpy(message + HEAD_MAX + load->payload, "\r\n", 2);
    join(&wire, 0);
    while (now_ms() < end_ms) {
        int64_t now = now_ms();

        due += rate * (double)(now - before) / 1000;
        due = due < rate ? due : rate; /* the node may have slowed this publisher down */
        before = now;
        for (; due >= load->payload && !wire.broken; due -= load->payload)
            publish(load, &wire, message, number++);
        if (wire.broken) {
            atomic_fetch_add(&disconnected, 1);
            wire_close(&wire);
            join(&wire, 0);
        }
        poll(NULL, 0, TICK_MS);
    }
    if (!read_until_pong(&wire)) /* the node has read everything */
        atomic_fetch_add(&disconnected, 1);
    atomic_fetch_sub(&publishers_left, 1);
    wire_close(&wire);
    free(message);
    return NULL;
}

int main(int argc, char **argv)
{
    pthread_t threads[2 * LOADS];

    if (argc != 3)
        give_up("usage: overload PORT SECONDS");
    port = (uint16_t)strtoul(argv[1], NULL, 10);
    end_ms = now_ms() + strtol(argv[2], NULL, 10) * 1000;
    for (size_t i = 0; i < LOADS; i++) {
        pthread_create(&threads[2 * i], NULL, run_subscribers, (void *)&loads[i]);
        pthread_create(&threads[2 * i + 1], NULL, run_publisher, (void *)&loads[i]);
    }
    for (size_t i = 0; i < 2 * LOADS; i++)
        pthread_join(threads[i], NULL);
    printf("published_mib=%ld disconnected=%ld\n", atomic_load(&published) >> 20,
           atomic_load(&disconnected));
    return EXIT_SUCCESS;
}
