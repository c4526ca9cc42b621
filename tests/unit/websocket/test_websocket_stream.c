/* A WebSocket as the transport of a stream: frames must not be visible to the reader or the writer. */
#include "lib/websocket/websocket_stream.h"

#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#define REQUEST                                                                                    \
    "GET /any HTTP/1.1\r\nHost: a.example\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"        \
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n"

enum { TEXT = 1, BINARY = 2, CLOSE = 8, PING = 9, PONG = 10, FIN = 0x80 };

static struct stream server;
static int client;

static void open_sockets(void)
{
    int ends[2];

    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
    client = ends[1];
    stream_init(&server, ends[0]);
}

static void close_sockets(void)
{
    stream_close(&server);
    close(client);
}

TestSuite(websocket_stream, .init = open_sockets, .fini = close_sockets);

/* --- the client -------------------------------------------------------------------------------- */

static void send_bytes(const void *bytes, size_t len)
{
    cr_assert_eq(write(client, bytes, len), (ssize_t)len);
}

static void send_frame(int head, const char *payload, size_t len)
{
    static const unsigned char mask[4] = {1, 2, 3, 4};
    size_t head_len = len < 126 ? 2 : len < 65536 ? 4 : 10;
    unsigned char *frame = calloc(1, head_len + 4 + len);

    frame[0] = (unsigned char)head;
    frame[1] = (unsigned char)(0x80 | (len < 126 ? len : len < 65536 ? 126 : 127));
    for (size_t i = 2, left = len; i < head_len; i++, left >>= 8)
        frame[head_len + 1 - i] = (unsigned char)left;
    memcpy(frame + head_len, mask, 4);
    for (size_t i = 0; i < len; i++)
        frame[head_len + 4 + i] = (unsigned char)payload[i] ^ mask[i % 4];
    send_bytes(frame, head_len + 4 + len);
    free(frame);
}

static void send_text(int head, const char *text)
{
    send_frame(head, text, strlen(text));
}

/* Expects exactly these bytes at the client. */
static void expect_sent(const char *bytes, size_t len)
{
    static char received[4096];
    ssize_t n = read(client, received, sizeof received);

    cr_assert_eq(n, (ssize_t)len, "%zd bytes, not %zu", n, len);
    cr_expect_eq(memcmp(received, bytes, len), 0);
}

#define EXPECT_SENT(text) expect_sent(text, sizeof(text) - 1)
#define EXPECT_NOTHING_SENT() cr_expect_eq(read(client, (char[1]){0}, 1), -1)

/* --- the server -------------------------------------------------------------------------------- */

static char input[100000];

static ssize_t read_up_to(size_t size)
{
    return stream_read(&server, &(struct iovec){.iov_base = input, .iov_len = size}, 1);
}

/* The number of unread bytes in the server's socket. */
static int unread(void)
{
    int bytes = 0;

    cr_assert_eq(ioctl(server.fd, FIONREAD, &bytes), 0);
    return bytes;
}

static void expect_read(const char *text)
{
    ssize_t n = read_up_to(sizeof input);

    cr_assert_eq(n, (ssize_t)strlen(text), "%zd", n);
    cr_expect_eq(memcmp(input, text, strlen(text)), 0, "%.*s", (int)n, input);
}

static ssize_t write_text(const char *text)
{
    return stream_write(&server, &(struct iovec){.iov_base = (void *)text, .iov_len = strlen(text)},
                        1);
}

static void accept_client(void)
{
    char answer[512];

    cr_assert(websocket_stream_begin(&server, NULL));
    cr_assert_eq(websocket_stream_accept(&server), STREAM_AGAIN);
    send_bytes(REQUEST "\r\n", sizeof REQUEST "\r\n" - 1);
    cr_assert_eq(websocket_stream_accept(&server), 0);
    cr_assert_gt(read(client, answer, sizeof answer), 12);
    cr_assert_eq(memcmp(answer, "HTTP/1.1 101", 12), 0);
}

Test(websocket_stream, mqtt_packets_get_their_own_frames_wherever_the_writer_splits_them)
{
    static char packets[] = "\xd0\0\x30\3xyz\x40\2id";
    const size_t len = sizeof packets - 1;

    accept_client();
    websocket_stream_allow_subprotocol(&server);
    for (size_t end = 1; end < len; end++) {
        for (size_t split = 0; split <= end; split++) {
            ssize_t n = stream_write(
                &server, (struct iovec[]){{packets, split}, {packets + split, end - split}}, 2);
            size_t done = n == STREAM_AGAIN ? 0 : (size_t)n;

            cr_assert_eq(stream_write(&server, &(struct iovec){packets + done, len - done}, 1),
                         (ssize_t)(len - done));
            EXPECT_SENT("\x82\2\xd0\0\x82\5\x30\3xyz\x82\4\x40\2id");
        }
    }
}

/* --- both sides are streams -------------------------------------------------------------------- */

/* Makes this program the client, too. */
static struct stream leaf_node_connects(void)
{
    struct stream leaf;

    stream_init(&leaf, client);
    cr_assert(websocket_stream_connect(&leaf, "hub.example"));
    cr_assert(websocket_stream_begin(&server, NULL));
    cr_assert_eq(websocket_stream_accept(&leaf), STREAM_AGAIN);
    cr_assert_eq(websocket_stream_accept(&server), 0);
    cr_assert_eq(write_text("INFO"), 4); /* arrives together with the response */
    cr_assert_eq(websocket_stream_accept(&leaf), 0);
    return leaf;
}

Test(websocket_stream, leaf_node_and_hub_exchange_messages)
{
    struct stream leaf = leaf_node_connects();
    struct iovec piece = {.iov_base = input, .iov_len = sizeof input};
    char big[60000];

    cr_expect(websocket_stream_is_leafnode(&server));
    cr_assert_eq(stream_read(&leaf, &piece, 1), 4);
    cr_expect_eq(memcmp(input, "INFO", 4), 0);
    memset(big, 'x', sizeof big);
    piece = (struct iovec){.iov_base = big, .iov_len = sizeof big};
    cr_assert_eq(stream_write(&leaf, &piece, 1), (ssize_t)sizeof big);
    cr_assert_eq(read_up_to(sizeof input), (ssize_t)sizeof big);
    cr_expect_eq(memcmp(input, big, sizeof big), 0);
    cr_expect_eq(websocket_stream_say_close(&leaf, 1000, bytes_of_str("bye")), 0);
    cr_expect_eq(read_up_to(sizeof input), STREAM_CLOSED);
    stream_close(&leaf);
    client = -1;
}

Test(websocket_stream, leaf_node_refuses_a_port_without_websocket)
{
    struct stream leaf;

    stream_init(&leaf, client);
    cr_assert(websocket_stream_connect(&leaf, "hub.example"));
    cr_assert_eq(websocket_stream_accept(&leaf), STREAM_AGAIN);
    cr_assert_eq(write_text("HTTP/1.1 404 Not Found\r\n\r\n"), 26);
    cr_expect_eq(websocket_stream_accept(&leaf), STREAM_FAILED);
    cr_expect_str_eq(websocket_stream_refusal(&leaf), "it is not a WebSocket port for leaf nodes");
    stream_close(&leaf);
    client = -1;
}

/* --- upgrade ----------------------------------------------------------------------------------- */

Test(websocket_stream, request_without_upgrade_is_refused)
{
    char answer[512];

    cr_assert(websocket_stream_begin(&server, NULL));
    send_bytes("GET /a HTTP/1.1\r\nHost: a\r\n\r\n", 28);
    cr_expect_eq(websocket_stream_accept(&server), STREAM_FAILED);
    cr_expect_eq(server.error, EPROTO);
    cr_expect_str_eq(websocket_stream_refusal(&server), "no Upgrade: websocket header");
    cr_assert_gt(read(client, answer, sizeof answer), 12);
    cr_expect_eq(memcmp(answer, "HTTP/1.1 400", 12), 0);
}

Test(websocket_stream, policy_refuses_other_origins)
{
    struct origin_policy policy = {.allowed = "https://b.example"};
    char answer[512];

    cr_assert(websocket_stream_begin(&server, &policy));
    policy = (struct origin_policy){0}; /* the stream has its own copy */
    send_bytes(REQUEST "Origin: https://c.example\r\n\r\n",
               sizeof REQUEST "Origin: https://c.example\r\n\r\n" - 1);
    cr_expect_eq(websocket_stream_accept(&server), STREAM_FAILED);
    cr_assert_gt(read(client, answer, sizeof answer), 12);
    cr_expect_eq(memcmp(answer, "HTTP/1.1 403", 12), 0);
}

Test(websocket_stream, client_can_close_during_the_upgrade)
{
    cr_assert(websocket_stream_begin(&server, NULL));
    cr_assert_eq(shutdown(client, SHUT_WR), 0);
    cr_expect_eq(websocket_stream_accept(&server), STREAM_CLOSED);
}

Test(websocket_stream, stream_is_unchanged_if_memory_runs_out)
{
    const struct origin_policy policy = {.allowed = "http://a"};
    bool has_begun = false;

    for (uint32_t nth = 1; !has_begun; nth++) {
        out_of_memory_begin(nth, false);
        has_begun = websocket_stream_begin(&server, &policy);
        cr_assert_neq(out_of_memory_end(), has_begun);
        cr_assert_eq(server.transport != NULL, has_begun);
    }
    cr_expect(websocket_stream_is(&server));
}

/* --- reading ----------------------------------------------------------------------------------- */

Test(websocket_stream, joins_the_payloads_of_all_frames)
{
    accept_client();
    send_text(FIN | BINARY, "PING\r\n");
    send_text(TEXT, "PUB a");
    send_text(FIN, " 2\r\nhi\r\n");
    expect_read("PING\r\nPUB a 2\r\nhi\r\n");
    cr_expect_eq(read_up_to(1), STREAM_AGAIN);
}

Test(websocket_stream, can_be_read_byte_by_byte)
{
    static const char text[] =
        "a text that is longer than the head of its frame, which is 14 bytes";
    size_t len = 0;

    accept_client();
    send_text(FIN | BINARY, text);
    send_text(FIN | BINARY, "!");
    while (unread() > 0) {
        if (read_up_to(1) != 1) /* a byte of a header */
            continue;
        cr_assert_eq(input[0], len < sizeof text - 1 ? text[len] : '!');
        len++;
    }
    cr_expect_eq(len, sizeof text);
}

Test(websocket_stream, large_frame_is_read_in_pieces)
{
    static char payload[70000];
    size_t len = 0;
    ssize_t n;

    for (size_t i = 0; i < sizeof payload; i++)
        payload[i] = (char)(i * 7);
    accept_client();
    send_frame(FIN | BINARY, payload, sizeof payload);
    while ((n = read_up_to(10007)) > 0) {
        cr_assert_eq(memcmp(input, payload + len, (size_t)n), 0, "at %zu", len);
        len += (size_t)n;
    }
    cr_expect_eq(n, STREAM_AGAIN);
    cr_expect_eq(len, sizeof payload);
}

Test(websocket_stream, ping_between_fragments_is_answered)
{
    accept_client();
    send_text(BINARY, "a");
    send_text(FIN | PING, "are you there?");
    send_text(FIN, "b");
    expect_read("ab");
    EXPECT_SENT("\x8a\x0e"
                "are you there?");
}

Test(websocket_stream, read_returns_again_if_only_pings_arrive)
{
    accept_client();
    for (int i = 0; i < 10; i++)
        send_text(FIN | PING, i < 9 ? "?" : "!");
    cr_expect_eq(read_up_to(6), STREAM_AGAIN); /* the header */
    cr_expect_eq(unread(), 10 * 7 - 6);
    cr_expect_eq(read_up_to(100), STREAM_AGAIN);
    EXPECT_SENT("\x8a\x01!"); /* only the last PING is answered */
}

Test(websocket_stream, invalid_frame_fails_the_stream)
{
    static char more[4000];

    accept_client();
    send_bytes("\x89\xfe", 2); /* a PING with too many bytes */
    cr_expect_eq(read_up_to(10), STREAM_FAILED);
    cr_expect_eq(server.error, EBADMSG);
    cr_expect_eq(websocket_stream_say_close(&server, 1002, bytes_of("", 0)), 0);
    send_bytes(more, sizeof more);
    cr_expect_eq(read_up_to(sizeof input), STREAM_FAILED); /* later input is not accepted either */
}

/* --- closing ----------------------------------------------------------------------------------- */

Test(websocket_stream, data_before_close_is_delivered)
{
    accept_client();
    send_text(FIN | BINARY, "last words");
    send_frame(FIN | CLOSE, "\x03\xe8", 2);
    expect_read("last words");
    cr_expect(stream_has_buffered(&server)); /* so that the caller reads again */
    cr_expect_eq(read_up_to(10), STREAM_CLOSED);
}

Test(websocket_stream, output_and_pong_are_sent_before_close_is_answered)
{
    accept_client();
    send_text(FIN | PING, "?");
    send_frame(FIN | CLOSE, "\x03\xe9gone", 6);
    cr_expect_eq(read_up_to(100), STREAM_CLOSED);
    EXPECT_NOTHING_SENT();
    cr_expect_eq(write_text("MSG"), 3);
    EXPECT_SENT("\x8a\x01?\x82\x03MSG");
    cr_expect_eq(websocket_stream_say_close(&server, 1000, bytes_of_str("Client Closed")), 0);
    EXPECT_SENT("\x88\x06\x03\xe9gone");
    cr_expect_eq(write_text("more"), STREAM_CLOSED);
}

Test(websocket_stream, pong_is_sent_before_close_without_output)
{
    accept_client();
    send_text(FIN | PING, "?");
    send_frame(FIN | CLOSE, "", 0);
    cr_expect_eq(read_up_to(100), STREAM_CLOSED);
    cr_expect_eq(websocket_stream_say_close(&server, 1000, bytes_of("", 0)), 0);
    EXPECT_SENT("\x8a\x01?\x88\x00");
}

Test(websocket_stream, close_waits_until_the_socket_takes_it)
{
    static char waste[1 << 20];

    accept_client();
    while (write(server.fd, waste, 1) == 1)
        continue;
    cr_expect_eq(websocket_stream_say_close(&server, 1001, bytes_of("", 0)), STREAM_AGAIN);
    while (read(client, waste, sizeof waste) > 0)
        continue;
    cr_expect_eq(websocket_stream_say_close(&server, 1001, bytes_of("", 0)), 0);
    EXPECT_SENT("\x88\x02\x03\xe9");
}

Test(websocket_stream, sends_close_with_the_reason_once)
{
    accept_client();
    cr_expect_eq(websocket_stream_say_close(&server, 1008, bytes_of_str("Slow")), 0);
    EXPECT_SENT("\x88\x06\x03\xf0Slow");
    cr_expect_eq(websocket_stream_say_close(&server, 1008, bytes_of_str("Slow")), 0);
    EXPECT_NOTHING_SENT();
    send_frame(FIN | CLOSE, "\x03\xf0", 2);
    cr_expect_eq(read_up_to(10), STREAM_CLOSED);
    EXPECT_NOTHING_SENT();
}

/* --- writing ----------------------------------------------------------------------------------- */

Test(websocket_stream, one_write_is_one_frame)
{
    struct iovec pieces[] = {{.iov_base = "IN", .iov_len = 2}, {.iov_base = "FO", .iov_len = 2}};

    accept_client();
    cr_expect_eq(stream_write(&server, pieces, 2), 4);
    EXPECT_SENT("\x82\x04INFO");
    cr_expect_eq(write_text("PONG\r\n"), 6);
    EXPECT_SENT("\x82\x06PONG\r\n");
}

/* Appends the payload that has arrived to <out>. Returns its length. */
static size_t take_payload(char *out, size_t *frame_left)
{
    static unsigned char raw[1 << 20];
    ssize_t n = read(client, raw, sizeof raw);
    size_t len = 0;

    for (ssize_t i = 0; i < n;) {
        if (*frame_left == 0) {
            size_t size = raw[i + 1] < 126 ? 0 : raw[i + 1] == 126 ? 2 : 8;

            cr_assert_eq(raw[i], FIN | BINARY);
            cr_assert_leq(i + 2 + (ssize_t)size, n); /* this socket never splits a header */
            *frame_left = size == 0 ? raw[i + 1] : 0;
            for (size_t k = 0; k < size; k++)
                *frame_left = *frame_left << 8 | raw[i + 2 + (ssize_t)k];
            cr_assert_leq(*frame_left, 16384);
            i += 2 + (ssize_t)size;
            continue;
        }
        out[len++] = (char)raw[i++];
        --*frame_left;
    }
    return len;
}

Test(websocket_stream, partly_written_frame_is_continued)
{
    static char sent[1 << 21], got[1 << 21];
    size_t written = 0, received = 0, frame_left = 0;
    unsigned waits = 0;

    for (size_t i = 0; i < sizeof sent; i++)
        sent[i] = (char)(i ^ i >> 8);
    accept_client();
    while (received < sizeof sent) {
        size_t left = sizeof sent - written;
        struct iovec pieces[] = {
            {.iov_base = sent + written, .iov_len = left / 3},
            {.iov_base = sent + written + left / 3, .iov_len = left - left / 3}};
        ssize_t n = left == 0 ? STREAM_AGAIN : stream_write(&server, pieces, 2);

        if (n > 0) {
            written += (size_t)n;
            continue;
        }
        cr_assert_eq(n, STREAM_AGAIN);
        waits++;
        received += take_payload(got + received, &frame_left);
    }
    cr_expect_gt(waits, 3);
    cr_expect_eq(memcmp(sent, got, sizeof sent), 0);
}

/* The socket takes pieces of about half its buffer, so some of these sizes end a write within a later header. */
Test(websocket_stream, frames_of_one_write_are_continued_at_any_byte)
{
    static unsigned char sent[70000], raw[71000];

    for (size_t i = 0; i < sizeof sent; i++)
        sent[i] = (unsigned char)(i ^ i >> 8);
    accept_client();
    for (int size = 16430; size < 16470; size++) {
        size_t written = 0, raw_len = 0, checked = 0;

        cr_assert_eq(setsockopt(server.fd, SOL_SOCKET, SO_SNDBUF, &size, sizeof size), 0);
        while (written < sizeof sent) {
            ssize_t n =
                stream_write(&server, &(struct iovec){sent + written, sizeof sent - written}, 1);

            cr_assert(n > 0 || n == STREAM_AGAIN);
            written += n > 0 ? (size_t)n : 0;
            while ((n = read(client, raw + raw_len, sizeof raw - raw_len)) > 0)
                raw_len += (size_t)n;
        }
        for (size_t at = 0, len; at < raw_len; at += 4 + len, checked += len) {
            len = (size_t)raw[at + 2] << 8 | raw[at + 3];
            cr_assert(raw[at] == (FIN | BINARY) && raw[at + 1] == 126 && len <= 16380 &&
                      checked + len <= sizeof sent);
            cr_assert_arr_eq(raw + at + 4, sent + checked, len);
        }
        cr_assert_eq(checked, sizeof sent);
    }
}

Test(websocket_stream, pong_waits_for_the_end_of_a_partly_written_frame)
{
    static char sent[1 << 20], received[1 << 21];
    size_t written = 0, len = 0;
    ssize_t n;

    accept_client();
    while (written < sizeof sent) {
        n = stream_write(
            &server, &(struct iovec){.iov_base = sent + written, .iov_len = sizeof sent - written},
            1);
        if (n > 0)
            written += (size_t)n;
        if (n > 0 && written < sizeof sent)
            send_text(FIN | PING, "hi");
        cr_expect_eq(read_up_to(10), STREAM_AGAIN);
        while ((n = read(client, received + len, sizeof received - len)) > 0)
            len += (size_t)n;
    }
    cr_assert_not_null(memmem(received, len, "\x8a\x02hi", 4));
}
