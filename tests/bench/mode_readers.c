/* Thousands of readers as browsers are: each has one connection, with server-sent events or a WebSocket.
 *
 * Each payload ends with a MARK, which occurs nowhere else in what a server sends, except in the heads of WebSocket
 * frames. So a reader counts its messages without parsing them, and all servers cost the load generator the same.
 *
 * A file may have a line for each connection. For events, that is the request without its Host. For a WebSocket, it is
 * the first frame. A tab stands for CRLF. */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cli/load/fail.h"
#include "cli/load/peer.h"
#include "lib/base/clock.h"
#include "tests/bench/modes.h"
#include "tests/bench/probe.h"

#define SUBJECT "bench.news"
#define SUBSCRIPTION "CONNECT {\"verbose\":false}\r\nSUB " SUBJECT " 1\r\nPING\r\n"
#define FANOUT_SUBSCRIPTION                                                                        \
    "CONNECT {\"verbose\":false,\"user\":\"reader\",\"pass\":\"bench\"}\r\nSUB " SUBJECT           \
    ".> 1\r\nPING\r\n"
#define MARK '^'
#define OPENING_BYTES 4096
#define TIMEOUT_S 60
#define PROBE_MS 20
#define EVENTS_MAX 256
#define OPENING_MAX 100 /* readers that connect at a time, unless all do */
#define ADDRESSES 16    /* of the readers: connect() is slow when one address has few ports left */
#define RETRY_MS 1000   /* for readers that the server has closed before they were subscribed */

enum reader_state { CLOSED, CONNECTING, IN_HEAD, SUBSCRIBING, LIVE };

struct reader {
    int fd;
    enum reader_state state;
    unsigned matched;    /* bytes of the text that ends this state */
    uint64_t messages;   /* since it has connected */
    uint64_t frame_left; /* WebSocket: unread payload of the current frame */
    unsigned head_len;   /* WebSocket: bytes in <head> */
    uint8_t head[10];
};

struct group {
    const struct load_options *options;
    enum load_reader kind;
    bool is_fanout; /* readers have a user and a wildcard, and each message has a new subject */
    struct reader *readers;
    unsigned count;
    unsigned live;
    unsigned retries;
    uint64_t published;
    uint64_t deliveries;
    int epoll;
    FILE *openings; /* NULL: all readers send the same */
    struct load_broker web;
    struct peer publisher;
    char buffer[PEER_READ_BYTES];
};

/* --- one reader --- */

static void watch(struct group *group, struct reader *reader, int operation, uint32_t events)
{
    struct epoll_event event = {.events = events, .data.ptr = reader};

    if (epoll_ctl(group->epoll, operation, reader->fd, &event) != 0)
        fail_errno("epoll_ctl");
}

static void open_reader(struct group *group, struct reader *reader)
{
    uint32_t address = INADDR_LOOPBACK + (uint32_t)(reader - group->readers) % ADDRESSES;
    struct sockaddr_in from = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(address)};
    struct linger reset = {.l_onoff = 1}; /* leaves no port in TIME_WAIT */
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_LINGER, &reset, sizeof reset) != 0 ||
        setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &(int){1}, sizeof(int)) != 0 ||
        bind(fd, (struct sockaddr *)&from, sizeof from) != 0 ||
        (connect(fd, &group->web.at.any, sizeof group->web.at) != 0 && errno != EINPROGRESS))
        fail_errno("a reader cannot connect");
    *reader = (struct reader){.fd = fd, .state = CONNECTING};
    watch(group, reader, EPOLL_CTL_ADD, EPOLLOUT);
}

static void close_reader(struct reader *reader)
{
    close(reader->fd);
    reader->state = CLOSED;
}

/* Each connection takes the next line, so that a server gains nothing by remembering tokens. */
static const char *next_opening(FILE *file, const char *usual, char text[OPENING_BYTES])
{
    char line[OPENING_BYTES / 2];
    size_t len = 0;

    if (file == NULL)
        return usual;
    if (fgets(line, sizeof line, file) == NULL &&
        (fseek(file, 0, SEEK_SET) != 0 || fgets(line, sizeof line, file) == NULL))
        fail("the file has no lines");
    for (const char *at = line; *at != '\n' && *at != '\0'; at++) {
        if (*at == '\t')
            text[len++] = '\r';
        text[len++] = (char)(*at == '\t' ? '\n' : *at);
    }
    text[len] = '\0';
    return text;
}

/* If sending fails, the next read says so. */
static void send_request(struct group *group, struct reader *reader)
{
    static const char events[] =
        "GET /subscribe?subject=" SUBJECT " HTTP/1.1\r\nAccept: text/event-stream";
    static const char upgrade[] =
        "GET / HTTP/1.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
        "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==";
    char text[OPENING_BYTES];
    int len = snprintf(
        group->buffer, sizeof group->buffer, "%s\r\nHost: 127.0.0.1\r\n\r\n",
        group->kind == READER_WEBSOCKET ? upgrade : next_opening(group->openings, events, text));

    if (group->kind == READER_NATS)
        len = snprintf(group->buffer, sizeof group->buffer,
                       group->is_fanout ? FANOUT_SUBSCRIPTION : SUBSCRIPTION);
    (void)send(reader->fd, group->buffer, (size_t)len, 0);
    reader->state = group->kind == READER_NATS ? SUBSCRIBING : IN_HEAD;
    watch(group, reader, EPOLL_CTL_MOD, EPOLLIN);
}

static void send_frame(const struct reader *reader, const char *text)
{
    size_t len = strlen(text);
    uint8_t frame[8 + OPENING_BYTES] = {0x82, (uint8_t)(0x80 | (len < 126 ? len : 126))};
    size_t head_len = len < 126 ? 6 : 8; /* the mask is 0 */

    if (len >= 126)
        memcpy(frame + 2, &(uint16_t){htons((uint16_t)len)}, 2);
    memcpy(frame + head_len, text, len + 1);
    (void)send(reader->fd, frame, head_len + len, 0);
}

/* Takes bytes from <rest> up to the end of <text>, which may have begun in an earlier read. False: not found yet. */
static bool skip_past(struct reader *reader, struct bytes *rest, const char *text)
{
    while (rest->len > 0 && text[reader->matched] != '\0') {
        char byte = rest->data[0];

        reader->matched = byte == text[reader->matched] ? reader->matched + 1 : byte == text[0];
        *rest = bytes_after(*rest, 1);
    }
    if (text[reader->matched] != '\0')
        return false;
    reader->matched = 0;
    return true;
}

static void take_text(struct group *group, struct reader *reader, struct bytes text)
{
    static const char *const subscribed[] = {[READER_EVENTS] = "live\n",
                                             [READER_WEBSOCKET] = "PONG\r",
                                             [READER_NCHAN] = ": hi",
                                             [READER_NATS] = "PONG\r"};
    const char *mark;

    if (reader->state == SUBSCRIBING && skip_past(reader, &text, subscribed[group->kind])) {
        reader->state = LIVE;
        group->live++;
    }
    while ((mark = memchr(text.data, MARK, text.len)) != NULL) {
        reader->messages++;
        group->deliveries++;
        text = bytes_after(text, (size_t)(mark - text.data) + 1);
    }
}

/* RFC 6455, section 5.2. Frames of servers have no mask. */
static void take_frame_head(struct reader *reader, uint8_t byte)
{
    unsigned len;

    reader->head[reader->head_len++] = byte;
    len = reader->head[1];
    if (reader->head_len < (len == 127 ? 10 : len == 126 ? 4 : 2))
        return;
    reader->frame_left = len < 126 ? len : 0;
    for (unsigned i = 2; i < reader->head_len; i++)
        reader->frame_left = reader->frame_left << 8 | reader->head[i];
    reader->head_len = 0;
}

static void take_frames(struct group *group, struct reader *reader, struct bytes rest)
{
    while (rest.len > 0) {
        size_t taken = reader->frame_left < rest.len ? (size_t)reader->frame_left : rest.len;

        if (taken == 0) {
            take_frame_head(reader, (uint8_t)rest.data[taken++]);
        } else {
            take_text(group, reader, bytes_of(rest.data, taken));
            reader->frame_left -= taken;
        }
        rest = bytes_after(rest, taken);
    }
}

static void read_reader(struct group *group, struct reader *reader)
{
    ssize_t len = recv(reader->fd, group->buffer, sizeof group->buffer, 0);
    struct bytes rest = bytes_of(group->buffer, len > 0 ? (size_t)len : 0);

    if (len < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    if (len <= 0 && reader->state == LIVE)
        fail("the server closed a reader after %" PRIu64 " messages", reader->messages);
    /* A browser does not try again after an error status. */
    if (reader->state == IN_HEAD && len > 12 && memcmp(rest.data, "HTTP/1.1 ", 9) == 0 &&
        rest.data[9] > '2')
        fail("the server refused a reader: %.*s", (int)len, rest.data);
    if (len <= 0) {
        close_reader(reader);
        group->retries++;
        return;
    }
    if (reader->state == IN_HEAD && skip_past(reader, &rest, "\r\n\r\n")) {
        char text[OPENING_BYTES];

        reader->state = SUBSCRIBING;
        if (group->kind == READER_WEBSOCKET)
            send_frame(reader, next_opening(group->openings, SUBSCRIPTION, text));
    }
    if (group->kind == READER_WEBSOCKET)
        take_frames(group, reader, rest);
    else
        take_text(group, reader, rest);
}

/* --- all readers --- */

static void serve(struct group *group, int wait_ms, uint64_t begun_ns)
{
    struct epoll_event events[EVENTS_MAX];
    int count = epoll_wait(group->epoll, events, EVENTS_MAX, wait_ms);

    for (int i = 0; i < count; i++) {
        struct reader *reader = events[i].data.ptr;

        if (reader->state == CONNECTING)
            send_request(group, reader);
        else
            read_reader(group, reader);
    }
    if (clock_now_ns() - begun_ns > TIMEOUT_S * CLOCK_NS_PER_SEC) {
        fail("after %d s, %u of %u readers are subscribed, and %" PRIu64 " of %" PRIu64
             " messages have arrived",
             TIMEOUT_S, group->live, group->count, group->deliveries,
             group->published * group->count);
    }
}

/* Returns when the first <count> readers are subscribed. */
static void connect_readers(struct group *group, unsigned count)
{
    uint64_t begun_ns = clock_now_ns();

    while (group->live < count) {
        uint64_t retry_ns;

        for (unsigned i = 0; i < count; i++) {
            if (group->readers[i].state != CLOSED)
                continue;
            open_reader(group, &group->readers[i]);
            if (i % OPENING_MAX == 0)
                serve(group, 0, begun_ns);
        }
        retry_ns = clock_now_ns() + RETRY_MS * CLOCK_NS_PER_MS;
        while (group->live < count && clock_now_ns() < retry_ns)
            serve(group, RETRY_MS, begun_ns);
    }
}

static void connect_gradually(struct group *group)
{
    while (group->live < group->count) {
        unsigned next = group->live + OPENING_MAX;

        connect_readers(group, next < group->count ? next : group->count);
    }
}

static void close_readers(struct group *group)
{
    for (unsigned i = 0; i < group->count; i++)
        close_reader(&group->readers[i]);
    group->live = 0;
}

/* --- publishing --- */

static void open_publisher(struct group *group)
{
    int fd;

    if (group->kind != READER_NCHAN) {
        peer_open(&group->publisher, "publisher", &group->options->broker);
        return;
    }
    fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || connect(fd, &group->web.at.any, sizeof group->web.at) != 0)
        fail_errno("the publisher cannot connect");
    group->publisher = (struct peer){.fd = fd, .name = "publisher"};
}

/* Publishes <burst> messages in one write, and waits until all readers have them. */
static void publish(struct group *group, unsigned burst)
{
    size_t size = (size_t)group->options->numbers[LOAD_SIZE];
    bool is_http = group->kind == READER_NCHAN;
    uint64_t begun_ns = clock_now_ns();
    struct buffer text;

    memset(group->buffer, 'x', size);
    group->buffer[size - 1] = MARK;
    buffer_init(&text, SIZE_MAX);
    for (unsigned i = 0; i < burst; i++) {
        buffer_put_str(&text, is_http ? "POST /publish/" SUBJECT : "PUB " SUBJECT);
        if (group->is_fanout)
            buffer_printf(&text, ".%" PRIu64, group->published + i);
        buffer_printf(&text,
                      is_http ? " HTTP/1.1\r\nHost: 127.0.0.1\r\n"
                                "Content-Length: %zu\r\n\r\n%.*s"
                              : " %zu\r\n%.*s\r\n",
                      size, (int)size, group->buffer);
    }
    peer_send(&group->publisher, buffer_bytes(&text).data, buffer_bytes(&text).len);
    buffer_fini(&text);
    group->published += burst;
    while (group->deliveries < group->published * group->count)
        serve(group, RETRY_MS, begun_ns);
    (void)recv(group->publisher.fd, group->buffer, sizeof group->buffer, MSG_DONTWAIT);
}

/* --- the measurements --- */

/* nginx has two processes. The proportional size counts their shared memory once. */
static double memory_bytes(const struct load_options *options)
{
    uint64_t bytes = probe_memory_at_rest(options->broker.pid).pss_bytes;

    return (double)(bytes + (options->far.pid != 0 ? probe_memory(options->far.pid).pss_bytes : 0));
}

static void measure_memory(struct group *group)
{
    double before;

    connect_readers(group, 1); /* it costs more: not measured */
    before = memory_bytes(group->options);
    connect_gradually(group);
    publish(group, 1); /* a server may allocate with the first message */
    printf("reader_bytes=%.0f", (memory_bytes(group->options) - before) / (group->count - 1));
}

struct rates {
    double per_s;     /* deliveries */
    double per_cpu_s; /* of the servers */
};

static struct rates publish_for(struct group *group, enum load_number duration, unsigned burst)
{
    uint64_t duration_ns = group->options->numbers[duration] * CLOCK_NS_PER_MS;
    uint64_t before = group->deliveries;
    uint64_t cpu_ns = probe_cpu_ns(group->options);
    uint64_t begun_ns = clock_now_ns();
    double deliveries;

    do
        publish(group, burst);
    while (clock_now_ns() - begun_ns < duration_ns);
    deliveries = (double)(group->deliveries - before) * CLOCK_NS_PER_SEC;
    for (unsigned i = 0; i < group->count; i++) {
        if (group->readers[i].messages != group->published)
            fail("a reader has %" PRIu64 " of %" PRIu64 " messages", group->readers[i].messages,
                 group->published);
    }
    return (struct rates){.per_s = deliveries / (double)(clock_now_ns() - begun_ns),
                          .per_cpu_s =
                              deliveries / (double)(probe_cpu_ns(group->options) - cpu_ns)};
}

static void measure_deliveries(struct group *group, const char *name, unsigned burst)
{
    struct rates rates;

    for (unsigned i = 0; i < group->count && group->kind == READER_WEBSOCKET; i++)
        send_frame(&group->readers[i], "PONG\r\n"); /* a node soon closes a silent browser */
    rates = publish_for(group, LOAD_DURATION_MS, burst);
    printf(" %s_per_s=%.0f %s_per_cpu_s=%.0f", name, rates.per_s, name, rates.per_cpu_s);
}

static void measure_return(struct group *group)
{
    struct pace *others = group->kind == READER_NCHAN ? NULL : paced_start(group->options);
    uint64_t begun_ns = clock_now_ns();

    close_readers(group);
    connect_readers(group, group->count);
    printf(" back_ns=%" PRIu64 " retries=%u", clock_now_ns() - begun_ns, group->retries);
    if (others != NULL)
        printf(" others_p99_ns=%" PRIu64, paced_stop(others, 990));
}

static struct group *open_group(const struct load_options *options, enum load_reader kind,
                                uint64_t port)
{
    const uint64_t *numbers = options->numbers;
    struct group *group = must_alloc(1, sizeof *group);

    if (numbers[LOAD_CONNECTIONS] < 2 || numbers[LOAD_PID] == 0 || port == 0 ||
        numbers[LOAD_SIZE] == 0 || numbers[LOAD_SIZE] > sizeof group->buffer)
        fail("this mode needs two connections, their port, --pid and a payload of 1 to %zu bytes",
             sizeof group->buffer);
    group->options = options;
    group->kind = kind;
    group->count = (unsigned)numbers[LOAD_CONNECTIONS];
    group->readers = must_alloc(group->count, sizeof *group->readers);
    group->web = options->broker;
    group->web.at.v4.sin_port = htons((uint16_t)port);
    group->epoll = epoll_create1(EPOLL_CLOEXEC);
    if (options->command[0] != NULL && (group->openings = fopen(options->command[0], "re")) == NULL)
        fail_errno("%s", options->command[0]);
    open_publisher(group);
    return group;
}

static void close_group(struct group *group)
{
    close_readers(group);
    peer_abort(&group->publisher);
    close(group->epoll);
    if (group->openings != NULL)
        fclose(group->openings);
    free(group->readers);
    free(group);
}

void mode_readers(const struct load_options *options)
{
    const uint64_t *numbers = options->numbers;
    struct group *group =
        open_group(options, (enum load_reader)numbers[LOAD_READER], numbers[LOAD_WEB_PORT]);

    measure_memory(group);
    measure_deliveries(group, "single", 1);
    measure_deliveries(group, "burst", (unsigned)numbers[LOAD_OUTSTANDING]);
    measure_return(group);
    printf("\n");
    close_group(group);
}

/* Waits until the publisher's node knows of the readers. These messages have no MARK, so nobody counts them. */
static void await_interest(struct group *group)
{
    uint64_t begun_ns = clock_now_ns();
    ssize_t len;

    do {
        if (clock_now_ns() - begun_ns > TIMEOUT_S * CLOCK_NS_PER_SEC)
            fail("no message has reached the first reader");
        peer_sendf(&group->publisher, "PUB " SUBJECT ".probe 0\r\n\r\n");
        (void)poll(&(struct pollfd){.fd = group->readers[0].fd, .events = POLLIN}, 1, PROBE_MS);
        len = recv(group->readers[0].fd, group->buffer, sizeof group->buffer, 0);
    } while (len <= 0 || memmem(group->buffer, (size_t)len, "MSG ", 4) == NULL);
}

void mode_fanout(const struct load_options *options)
{
    struct group *group = open_group(options, READER_NATS, ntohs(options->far.at.v4.sin_port));
    unsigned burst = (unsigned)options->numbers[LOAD_OUTSTANDING];
    struct rates rates;

    group->is_fanout = true;
    connect_readers(group, 1);
    await_interest(group);
    connect_gradually(group);
    publish_for(group, LOAD_WARMUP_MS, burst);
    rates = publish_for(group, LOAD_DURATION_MS, burst);
    printf("rate=%.0f cpu_ns=%.2f\n", rates.per_s, CLOCK_NS_PER_SEC / rates.per_cpu_s);
    close_group(group);
}
