#include "tests/integration/network/delay.h"

#include "tests/support/c/node.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum {
    WIRES_MAX = 16,
    CHUNK_BYTES = 256 * 1024,
    TURN_MS = 1,
    IDLE_MS = 20,
    NARROW_TURN_MS = 10,        /* with a rate: interval between reads */
    NARROW_BUFFER_BYTES = 16384 /* with a rate: size of the kernel's buffer */
};

/* The result of one read. */
struct chunk {
    struct chunk *next;
    int64_t due_ms;
    size_t len;
    size_t sent;
    char data[];
};

/* One direction of a connection. */
struct flow {
    struct chunk *first;
    struct chunk *last;
    size_t bytes;
    int64_t next_ms; /* with a rate: time of the next read */
};

struct wire {
    int fds[2]; /* the incoming connection and the target; flows[i] reads fds[i] */
    struct flow flows[2];
};

struct delay {
    struct delay_options options;
    pthread_t thread;
    int listener;
    atomic_bool ends;
    struct wire wires[WIRES_MAX];
    size_t count;
    char buffer[CHUNK_BYTES];
};

static void set_no_delay(int fd)
{
    int on = 1;

    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
}

static void close_wire(struct delay *delay, size_t at)
{
    struct wire *wire = &delay->wires[at];

    for (size_t i = 0; i < 2; i++) {
        close(wire->fds[i]);
        for (struct chunk *chunk = wire->flows[i].first, *next; chunk != NULL; chunk = next) {
            next = chunk->next;
            free(chunk);
        }
    }
    *wire = delay->wires[--delay->count];
}

static void accept_wire(struct delay *delay)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons(delay->options.target_port)};
    int from = accept4(delay->listener, NULL, NULL, SOCK_CLOEXEC);
    int to = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    inet_pton(AF_INET, delay->options.target, &address.sin_addr);
    if (from < 0 || to < 0 || delay->count == WIRES_MAX ||
        connect(to, (struct sockaddr *)&address, sizeof address) != 0) {
        close(from);
        close(to);
        return;
    }
    set_no_delay(from);
    set_no_delay(to);
    delay->wires[delay->count++] = (struct wire){.fds = {from, to}};
}

/* False: end of the stream. */
static bool read_flow(struct delay *delay, struct flow *flow, int from)
{
    size_t max = sizeof delay->buffer;

    if (flow->bytes > DELAY_BYTES_MAX || now_ms() < flow->next_ms)
        return true;
    if (delay->options.bytes_per_second > 0) {
        max = (size_t)delay->options.bytes_per_second * NARROW_TURN_MS / 1000;
        flow->next_ms = now_ms() + NARROW_TURN_MS;
    }
    ssize_t len = recv(from, delay->buffer, max, MSG_DONTWAIT);
    if (len < 0)
        return errno == EAGAIN || errno == EINTR;
    if (len == 0)
        return false;
    struct chunk *chunk = malloc(sizeof *chunk + (size_t)len);
    assert(chunk != NULL);
    *chunk = (struct chunk){.due_ms = now_ms() + delay->options.one_way_ms, .len = (size_t)len};
    memcpy(chunk->data, delay->buffer, chunk->len);
    if (flow->first == NULL)
        flow->first = chunk;
    else
        flow->last->next = chunk;
    flow->last = chunk;
    flow->bytes += chunk->len;
    return true;
}

/* Forwards what is due, as far as the receiver reads. False: the receiver is gone. */
static bool write_flow(struct flow *flow, int to)
{
    while (flow->first != NULL && flow->first->due_ms <= now_ms()) {
        struct chunk *chunk = flow->first;
        ssize_t sent = send(to, chunk->data + chunk->sent, chunk->len - chunk->sent,
                            MSG_DONTWAIT | MSG_NOSIGNAL);
        if (sent < 0)
            return errno == EAGAIN || errno == EINTR;
        chunk->sent += (size_t)sent;
        flow->bytes -= (size_t)sent;
        if (chunk->sent < chunk->len)
            return true;
        flow->first = chunk->next;
        free(chunk);
    }
    return true;
}

static bool serve_wire(struct delay *delay, struct wire *wire)
{
    for (size_t i = 0; i < 2; i++) {
        if (!read_flow(delay, &wire->flows[i], wire->fds[i]) ||
            !write_flow(&wire->flows[i], wire->fds[1 - i]))
            return false;
    }
    return true;
}

/* Waits for input; at most a millisecond while bytes are in flight. */
static void wait_for_something(struct delay *delay)
{
    struct pollfd fds[1 + 2 * WIRES_MAX] = {{.fd = delay->listener, .events = POLLIN}};
    nfds_t count = 1;
    bool is_busy = false;

    for (size_t i = 0; i < delay->count; i++) {
        for (size_t j = 0; j < 2; j++) {
            fds[count++] = (struct pollfd){.fd = delay->wires[i].fds[j], .events = POLLIN};
            is_busy = is_busy || delay->wires[i].flows[j].first != NULL;
        }
    }
    if (delay->options.bytes_per_second > 0 && delay->count > 0) {
        count = 1; /* input that must wait would wake poll() at once */
        is_busy = true;
    }
    poll(fds, count, is_busy ? TURN_MS : IDLE_MS);
    if ((fds[0].revents & POLLIN) != 0)
        accept_wire(delay);
}

static void *serve(void *arg)
{
    struct delay *delay = arg;

    while (!delay->ends) {
        wait_for_something(delay);
        for (size_t i = delay->count; i-- > 0;) {
            if (!serve_wire(delay, &delay->wires[i]))
                close_wire(delay, i);
        }
    }
    while (delay->count > 0)
        close_wire(delay, 0);
    return NULL;
}

struct delay *delay_start(const struct delay_options *options)
{
    struct delay *delay = calloc(1, sizeof *delay);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(options->port)};
    int buffer_bytes = NARROW_BUFFER_BYTES;

    assert(delay != NULL);
    delay->options = *options;
    delay->listener = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (options->bytes_per_second > 0)
        setsockopt(delay->listener, SOL_SOCKET, SO_RCVBUF, &buffer_bytes, sizeof buffer_bytes);
    int status = bind(delay->listener, (struct sockaddr *)&address, sizeof address);
    assert(status == 0);
    status = listen(delay->listener, WIRES_MAX);
    assert(status == 0);
    status = pthread_create(&delay->thread, NULL, serve, delay);
    assert(status == 0);
    (void)status;
    return delay;
}

void delay_stop(struct delay *delay)
{
    delay->ends = true;
    pthread_join(delay->thread, NULL);
    close(delay->listener);
    free(delay);
}
