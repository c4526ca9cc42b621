#include "cli/load/peer.h"

#include <assert.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "cli/load/fail.h"
#include "lib/base/clock.h"

#define RETRY_NS 2000000 /* between attempts to connect to a starting broker */

/* --- connecting --- */

static int port_of(const struct load_broker *broker)
{
    return ntohs(broker->at.any.sa_family == AF_INET6 ? broker->at.v6.sin6_port
                                                      : broker->at.v4.sin_port);
}

static int try_connect(const struct load_broker *broker)
{
    int fd = socket(broker->at.any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);

    if (fd < 0)
        fail_errno("socket");
    if (connect(fd, &broker->at.any, sizeof broker->at) == 0)
        return fd;
    if (errno != ECONNREFUSED && errno != EINTR)
        fail_errno("connect to port %d", port_of(broker));
    close(fd);
    return -1;
}

static int connect_with_retries(const struct load_broker *broker)
{
    uint64_t give_up_ns = clock_now_ns() + PEER_WAIT_S * CLOCK_NS_PER_SEC;
    int fd;

    while ((fd = try_connect(broker)) < 0) {
        if (clock_now_ns() > give_up_ns)
            fail("no broker listens on port %d", port_of(broker));
        nanosleep(&(struct timespec){.tv_nsec = RETRY_NS}, NULL);
    }
    return fd;
}

/* With timeouts, so that a broker that stops answering ends the process. */
static void set_socket_options(int fd)
{
    struct timeval timeout = {.tv_sec = PEER_WAIT_S};
    int on = 1;

    if (setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout) != 0 ||
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) != 0)
        fail_errno("setsockopt");
}

/* Reads the plaintext INFO byte by byte, because TLS bytes may follow. */
static void read_info(const struct peer *peer, struct nats_client *client)
{
    struct buffer info = {.max = NATS_CLIENT_LINE_MAX};
    struct nats_event event;
    struct bytes line;
    char byte = 0;

    while (byte != '\n') {
        if (recv(peer->fd, &byte, 1, 0) != 1)
            fail("%s: the broker sends nothing", peer->name);
        buffer_put(&info, bytes_of(&byte, 1));
    }
    line = buffer_bytes(&info);
    if (nats_client_input(client, &line, 0, &event) != NATS_EVENT_GREETING)
        fail("%s: the broker sends no valid INFO", peer->name);
    buffer_fini(&info);
}

static void send_connect(struct peer *peer, const struct load_broker *broker,
                         struct nats_client *client)
{
    struct nats_login login = broker->login != NULL ? *broker->login : (struct nats_login){};

    login.name = "bench";
    nats_client_put_connect(client, &login);
    if (client->out.has_failed)
        fail("out of memory");
    peer_send(peer, buffer_bytes(&client->out).data, client->out.len);
}

void peer_resume(struct peer *peer, const char *name, const struct load_broker *broker,
                 SSL_SESSION *session)
{
    struct nats_client client; /* only for the login */

    nats_client_init(&client, 0);
    *peer = (struct peer){.fd = connect_with_retries(broker), .name = name, .answers_pings = true};
    set_socket_options(peer->fd);
    peer->protocol = broker->protocol;
    /* Otherwise peer_sync() skips INFO while it waits for the PONG. */
    if (peer->protocol == NULL && (broker->trust != NULL || broker->login != NULL))
        read_info(peer, &client);
    if (broker->trust != NULL)
        peer->tls = tls_open(peer->fd, broker->trust, session);
    if (peer->protocol != NULL)
        peer->protocol->greet(peer);
    else
        send_connect(peer, broker, &client);
    nats_client_fini(&client);
    peer_sync(peer);
}

void peer_open(struct peer *peer, const char *name, const struct load_broker *broker)
{
    peer_resume(peer, name, broker, NULL);
}

void peer_close(struct peer *peer)
{
    tls_close(peer->tls);
    peer->tls = NULL;
    free(peer->text);
    peer->text = NULL;
    if (close(peer->fd) != 0)
        fail_errno("close");
    peer->fd = -1;
}

void peer_abort(struct peer *peer)
{
    struct linger none = {.l_onoff = 1, .l_linger = 0};

    if (setsockopt(peer->fd, SOL_SOCKET, SO_LINGER, &none, sizeof none) != 0)
        fail_errno("setsockopt");
    peer_close(peer);
}

/* --- reading --- */

static void handle_line(struct peer *peer)
{
    const char *text = peer->line;
    int len = (int)strcspn(text, "\r\n");

    if (memcmp(peer->line, "PONG", 4) == 0)
        peer->pongs++;
    else if (memcmp(peer->line, "PING", 4) == 0 && peer->answers_pings)
        peer_send(peer, "PONG\r\n", strlen("PONG\r\n"));
    else if (memcmp(peer->line, "-ERR", 4) == 0)
        fail("the server refused the %s: %.*s", peer->name, len > 5 ? len - 5 : 0, text + 5);
    else if (memcmp(peer->line, "PING", 4) != 0 && memcmp(peer->line, "INFO", 4) != 0)
        fail("%s: unexpected \"%.*s\"", peer->name, len, text);
}

/* Takes a line, or its part, from the <len> bytes at <data>. Returns the number of bytes taken. */
static size_t feed_line(struct peer *peer, const char *data, size_t len)
{
    const char *end = memchr(data, '\n', len);
    size_t taken = end == NULL ? len : (size_t)(end - data) + 1;
    size_t room = PEER_LINE_MAX - 1 - peer->line_len;
    size_t kept = taken < room ? taken : room;

    memcpy(peer->line + peer->line_len, data, kept);
    peer->line_len += kept;
    if (end != NULL) {
        memset(peer->line + peer->line_len, 0, PEER_LINE_MAX - peer->line_len);
        peer->line_len = 0;
        handle_line(peer);
    }
    return taken;
}

static char frame_start(const struct peer *peer)
{
    if (peer->protocol != NULL)
        return peer->protocol->frame_start;
    return 'M'; /* subjects, sids and payloads here never contain it */
}

/* Whether the <len> bytes at <data> continue the current frame and contain only whole frames. A line among them
 * would shift all later frames, so checking the start of the last frame is enough. */
static bool is_frames_only(const struct peer *peer, const char *data, size_t len)
{
    size_t first = peer->frame_at == 0 ? 0 : peer->frame_len - peer->frame_at;
    size_t last;

    if (peer->frame_len == 0 || peer->line_len > 0)
        return false;
    if (first >= len)
        return true;
    last = first + (len - 1 - first) / peer->frame_len * peer->frame_len;
    if (peer->protocol == NULL && last + peer->frame_len == len &&
        memcmp(data + len - 2, "\r\n", 2) != 0)
        return false;
    return data[first] == frame_start(peer) && data[last] == frame_start(peer);
}

static void feed_frames_only(struct peer *peer, size_t len)
{
    size_t total = peer->frame_at + len;

    peer->frames += total / peer->frame_len;
    peer->frame_at = total % peer->frame_len;
}

static void feed(struct peer *peer, const char *data, size_t len)
{
    size_t at = 0;

    if (is_frames_only(peer, data, len)) {
        feed_frames_only(peer, len);
        return;
    }
    while (at < len) {
        if (peer->frame_at == 0 &&
            (peer->line_len > 0 || peer->frame_len == 0 || data[at] != frame_start(peer))) {
            at += (peer->protocol != NULL ? peer->protocol->feed : feed_line)(peer, data + at,
                                                                              len - at);
            continue;
        }
        size_t rest = peer->frame_len - peer->frame_at;
        size_t taken = rest < len - at ? rest : len - at;

        feed_frames_only(peer, taken);
        at += taken;
    }
}

static size_t read_some(struct peer *peer, char *buffer, size_t room, int flags)
{
    ssize_t n = peer->tls == NULL ? recv(peer->fd, buffer, room, flags)
                                  : tls_read(peer->tls, peer->fd, buffer, room, flags);

    if (n > 0)
        return (size_t)n;
    if (n == 0 || errno == ECONNRESET || errno == EPIPE)
        fail("the broker closed the connection of %s after %llu messages", peer->name,
             (unsigned long long)peer->frames);
    if (errno != EAGAIN && errno != EINTR)
        fail_errno("%s: recv", peer->name);
    if ((flags & MSG_DONTWAIT) == 0 && errno == EAGAIN)
        fail("%s: the broker does not answer", peer->name);
    return 0;
}

bool peer_count(struct peer *peer, char *buffer)
{
    size_t n = read_some(peer, buffer, PEER_READ_BYTES, MSG_DONTWAIT);

    feed(peer, buffer, n);
    return n > 0;
}

bool peer_read_frames(struct peer *peer, char *buffer, peer_frame_fn *each, void *arg)
{
    size_t len = peer->carry_len;
    size_t at = 0;
    size_t n;

    assert(peer->frame_len > 0 && peer->frame_len <= PEER_CARRY_MAX);
    n = read_some(peer, buffer + len, PEER_READ_BYTES - len, MSG_DONTWAIT);
    if (n == 0)
        return false;
    memcpy(buffer, peer->carry, len);
    len += n;
    while (at < len) {
        if (peer->line_len > 0 || buffer[at] != 'M') {
            at += feed_line(peer, buffer + at, len - at);
            continue;
        }
        if (len - at < peer->frame_len)
            break;
        peer->frames++;
        each(peer, buffer + at, arg);
        at += peer->frame_len;
    }
    peer->carry_len = len - at;
    memcpy(peer->carry, buffer + at, peer->carry_len);
    return true;
}

/* --- reading messages of any length --- */

/* "<subject> <sid> [<reply>] <size>", or "... <length of headers> <size>" */
struct bytes peer_message_reply(const struct peer_message *message)
{
    struct bytes rest = message->head;
    struct bytes words[5];
    size_t count = 0;

    while (count < 5 && bytes_take_word(&rest, &words[count]))
        count++;
    return count == (message->has_headers ? 5 : 4) ? words[2] : bytes_of("", 0);
}

/* The number at the end of <head>. */
static uint64_t read_size(const struct peer *peer, struct bytes head)
{
    uint64_t size = 0;
    uint64_t weight = 1;
    size_t at = head.len;

    for (; at > 0 && head.data[at - 1] >= '0' && head.data[at - 1] <= '9'; at--, weight *= 10)
        size += weight * (uint64_t)(head.data[at - 1] - '0');
    if (at == head.len || at == 0 || head.data[at - 1] != ' ')
        fail("%s: unexpected \"%.*s\"", peer->name, (int)head.len, head.data);
    return size;
}

/* Handles a line without its line end. <rest> is what has arrived after it. */
static void handle_text_line(struct peer *peer, struct bytes line, struct bytes rest,
                             peer_message_fn *each, void *arg)
{
    bool is_message = line.len > 5 && (line.data[0] == 'M' || line.data[0] == 'H');
    struct peer_message message;

    if (!is_message) {
        size_t kept = line.len < PEER_LINE_MAX - 1 ? line.len : PEER_LINE_MAX - 1;

        memset(peer->line, 0, sizeof peer->line);
        memcpy(peer->line, line.data, kept);
        handle_line(peer);
        return;
    }
    message.has_headers = line.data[0] == 'H';
    message.head = bytes_after(line, message.has_headers ? strlen("HMSG ") : strlen("MSG "));
    message.size = read_size(peer, message.head);
    message.payload = rest.len > message.size ? bytes_of(rest.data, message.size) : rest;
    peer->text->payload_left = message.size + 2;
    peer->frames++;
    each(peer, &message, arg);
}

/* Keeps an incomplete line, or the end of one that began in an earlier read. */
static void keep_text(struct peer *peer, struct bytes part)
{
    struct peer_text *text = peer->text;

    if (text->line_len + part.len > sizeof text->line)
        fail("%s: the broker sends a line longer than %zu bytes", peer->name, sizeof text->line);
    memcpy(text->line + text->line_len, part.data, part.len);
    text->line_len += part.len;
}

static struct bytes take_text_line(struct peer *peer, struct bytes part)
{
    struct peer_text *text = peer->text;

    if (text->line_len > 0) {
        keep_text(peer, part);
        part = bytes_of(text->line, text->line_len);
        text->line_len = 0;
    }
    return part.len > 0 && part.data[part.len - 1] == '\r' ? bytes_of(part.data, part.len - 1)
                                                           : part;
}

bool peer_read_messages(struct peer *peer, char *buffer, peer_message_fn *each, void *arg)
{
    size_t n = read_some(peer, buffer, PEER_READ_BYTES, MSG_DONTWAIT);
    struct bytes rest = bytes_of(buffer, n);
    struct peer_text *text = peer->text;

    if (text == NULL)
        text = peer->text = must_alloc(1, sizeof *text);
    while (rest.len > 0) {
        const char *end;
        struct bytes part;

        if (text->payload_left > 0) {
            size_t skipped = text->payload_left < rest.len ? (size_t)text->payload_left : rest.len;

            text->payload_left -= skipped;
            rest = bytes_after(rest, skipped);
            continue;
        }
        end = memchr(rest.data, '\n', rest.len);
        if (end == NULL) {
            keep_text(peer, rest);
            break;
        }
        part = bytes_of(rest.data, (size_t)(end - rest.data));
        rest = bytes_after(rest, part.len + 1);
        handle_text_line(peer, take_text_line(peer, part), rest, each, arg);
    }
    return n > 0;
}

/* --- sending --- */

size_t peer_send_some(struct peer *peer, const char *data, size_t len)
{
    ssize_t n;

    if (peer->tls != NULL) {
        if (!peer_flush(peer))
            return 0;
        tls_seal(peer->tls, data, len);
        peer_flush(peer);
        return len;
    }
    n = send(peer->fd, data, len, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (n < 0 && errno != EAGAIN && errno != EINTR)
        fail_errno("the broker closed the connection of %s", peer->name);
    return n < 0 ? 0 : (size_t)n;
}

bool peer_flush(struct peer *peer)
{
    if (peer->tls == NULL || tls_flush(peer->tls, peer->fd, MSG_DONTWAIT))
        return true;
    if (errno != EAGAIN)
        fail_errno("the broker closed the connection of %s", peer->name);
    return false;
}

void peer_send(struct peer *peer, const char *text, size_t len)
{
    if (peer->tls != NULL) {
        tls_seal(peer->tls, text, len);
        if (!tls_flush(peer->tls, peer->fd, 0))
            fail_errno("%s: send", peer->name);
        return;
    }
    while (len > 0) {
        ssize_t n = send(peer->fd, text, len, MSG_NOSIGNAL);

        if (n < 0 && errno != EINTR)
            fail_errno("%s: send", peer->name);
        if (n > 0) {
            text += n;
            len -= (size_t)n;
        }
    }
}

void peer_sendf(struct peer *peer, const char *format, ...)
{
    char text[512];
    va_list args;
    int len;

    va_start(args, format);
    len = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    assert(len > 0 && (size_t)len < sizeof text);
    peer_send(peer, text, (size_t)len);
}

void peer_ping(struct peer *peer)
{
    struct bytes ping = peer->protocol != NULL ? peer->protocol->ping : bytes_of_str("PING\r\n");

    peer_send(peer, ping.data, ping.len);
}

void peer_sync(struct peer *peer)
{
    char buffer[TLS_READ_ROOM];
    uint64_t before = peer->pongs;

    peer_ping(peer);
    while (peer->pongs == before)
        feed(peer, buffer, read_some(peer, buffer, sizeof buffer, 0));
}
