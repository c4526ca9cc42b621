/* WebSocket streams with compression. zlib itself plays the client. */
#include "lib/websocket/websocket_deflate.h"
#include "lib/websocket/websocket_stream.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>
#define ZLIB_CONST
#include <zlib.h>

#define REQUEST                                                                                    \
    "GET %s HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"                  \
    "Sec-WebSocket-Key: a2V5\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Extensions: %s\r\n\r\n"
#define TEXT_MAX (2u << 20)

enum { BINARY = 2, PING = 9, COMPRESSED = 0x40, FIN = 0x80 };

static struct stream server = {.fd = -1};
static int client = -1;
static char text[TEXT_MAX], wire[TEXT_MAX], received[TEXT_MAX];
static size_t wire_len;

static void disconnect(void)
{
    stream_close(&server);
    if (client >= 0)
        close(client);
}

TestSuite(websocket_deflate, .fini = disconnect);

/* Returns whether the server agrees to compression. */
static bool offer(const char *path, const char *extensions, bool is_allowed)
{
    char response[512] = "";
    int ends[2];

    disconnect();
    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
    client = ends[1];
    stream_init(&server, ends[0]);
    cr_assert(websocket_stream_begin(&server, NULL));
    if (is_allowed)
        websocket_stream_allow_compression(&server);
    dprintf(client, REQUEST, path, extensions);
    cr_assert_eq(websocket_stream_accept(&server), 0);
    cr_assert_gt(read(client, response, sizeof response - 1), 0);
    return strstr(response, "server_no_context_takeover; client_no_context_takeover") != NULL;
}

static void connect_client(void)
{
    cr_assert(offer("/", "permessage-deflate; client_max_window_bits", true));
}

/* Appends a message to the <len> bytes of <text>. Its payload has <letters> different bytes. */
static size_t add_message(size_t len, unsigned sid, size_t size, unsigned letters)
{
    uint32_t random = (uint32_t)size;

    len += (size_t)snprintf(text + len, TEXT_MAX - len, "MSG news %u %zu\r\n", sid, size);
    for (size_t i = 0; i < size; i++) {
        random = random * 1103515245 + 12345;
        text[len++] = (char)('a' + (random >> 16) % letters);
    }
    return len + (size_t)snprintf(text + len, TEXT_MAX - len, "\r\n");
}

static size_t inflate_message(struct bytes payload, size_t len)
{
    z_stream zlib = {.next_in = (const Bytef *)payload.data,
                     .avail_in = (uInt)payload.len,
                     .next_out = (Bytef *)received + len,
                     .avail_out = (uInt)(TEXT_MAX - len)};

    cr_assert_eq(inflateInit2(&zlib, -MAX_WBITS), Z_OK);
    cr_assert_eq(inflate(&zlib, Z_SYNC_FLUSH), Z_OK);
    zlib.next_in = (const Bytef *)"\0\0\xff\xff\1\0\0\xff\xff"; /* as nats.go ends a message */
    zlib.avail_in = 9;
    cr_assert_eq(inflate(&zlib, Z_SYNC_FLUSH), Z_STREAM_END);
    inflateEnd(&zlib);
    return TEXT_MAX - zlib.avail_out;
}

/* The server writes <len> bytes of <text>. The client reads only after the server's writes, and must get the same. */
static void deliver(size_t len)
{
    struct websocket_reader reader = {.is_client = true, .allows_compression = true};
    struct websocket_event event;
    size_t received_len = 0;
    struct bytes in;

    wire_len = 0;
    for (size_t at = 0; at < len;) {
        ssize_t n = stream_write(&server, &(struct iovec){text + at, len - at}, 1);

        cr_assert(n > 0 || n == STREAM_AGAIN);
        at += n > 0 ? (size_t)n : 0;
        while ((n = read(client, wire + wire_len, TEXT_MAX - wire_len)) > 0)
            wire_len += (size_t)n;
    }
    in = bytes_of(wire, wire_len);
    while (websocket_next(&reader, &in, &event) == STATUS_OK) {
        if (reader.is_compressed) {
            received_len = inflate_message(event.payload, received_len);
        } else {
            memcpy(received + received_len, event.payload.data, event.payload.len);
            received_len += event.payload.len;
        }
    }
    cr_assert_eq(received_len, len);
    cr_assert_eq(memcmp(received, text, len), 0);
}

Test(websocket_deflate, server_agrees_only_to_offers_that_it_can_fulfil)
{
    cr_expect(offer("/", "other, permessage-deflate", true));
    cr_expect(offer("/", "permessage-deflate; server_max_window_bits=9, permessage-deflate", true));
    cr_expect_not(offer("/", "permessage-deflate; server_max_window_bits=9", true));
    cr_expect_not(offer("/", "x-webkit-deflate-frame", true));
    cr_expect_not(offer("/leafnode", "permessage-deflate", true));
    cr_expect_not(offer("/", "permessage-deflate", false));
}

Test(websocket_deflate, subscribers_with_different_sids_cause_one_compression)
{
    for (unsigned sid = 1; sid <= 20; sid++) {
        size_t len = add_message(0, sid * sid, 1000, 4);

        connect_client();
        if (sid % 2 == 0) /* only these receive a small message in between */
            len = add_message(len, 7, 10, 4);
        len = add_message(len, sid * sid, 50000, 4);
        deliver(len);
        cr_expect_lt(wire_len, len / 2);
        cr_expect_eq(websocket_deflated_bytes(), 1002 + 50002);
    }
}

Test(websocket_deflate, small_and_random_payloads_stay_uncompressed)
{
    connect_client();
    deliver(add_message(add_message(0, 1, WEBSOCKET_DEFLATE_BYTES_MIN - 1, 1), 1, 0, 1));
    cr_expect_eq((unsigned char)wire[0], FIN | BINARY);
    cr_expect_eq(websocket_deflated_bytes(), 0);
    deliver(add_message(0, 1, 1000, 256));
    cr_expect_eq((unsigned char)wire[0], FIN | BINARY);
    deliver(add_message(0, 1, WEBSOCKET_DEFLATE_BYTES_MIN, 1));
    cr_expect_eq((unsigned char)wire[0], FIN | COMPRESSED | BINARY);
}

Test(websocket_deflate, messages_survive_a_full_socket_and_a_full_cache)
{
    size_t idle_bytes;

    connect_client();
    idle_bytes = stream_memory_bytes(&server);
    cr_assert_eq(setsockopt(server.fd, SOL_SOCKET, SO_SNDBUF, &(int){2048}, sizeof(int)), 0);
    for (size_t i = 0; i < 6; i++)
        deliver(add_message(add_message(0, 1, 900000 + i, i % 2 == 0 ? 16 : 256), 1, 5, 1));
    cr_expect_gt(websocket_deflated_bytes(), WEBSOCKET_CACHE_BYTES);
    cr_expect_eq(stream_memory_bytes(&server), idle_bytes);
}

/* --- from the client --------------------------------------------------------------------------- */

static void send_frame(int first, const char *payload, size_t len)
{
    unsigned char head[8] = {(unsigned char)first, 0x80 | 126, len >> 8 & 0xff, len & 0xff};

    if (len < 126) {
        head[1] = (unsigned char)(0x80 | len);
        head[2] = head[3] = 0;
    }
    cr_assert_gt(write(client, head, len < 126 ? 6 : 8), 0);
    cr_assert_eq(write(client, payload, len), (ssize_t)len);
}

/* Compresses <len> bytes of <text> into <wire>. */
static void compress_text(size_t len, int flush)
{
    z_stream zlib = {.next_in = (const Bytef *)text,
                     .avail_in = (uInt)len,
                     .next_out = (Bytef *)wire,
                     .avail_out = TEXT_MAX};

    cr_assert_eq(deflateInit2(&zlib, 9, Z_DEFLATED, -MAX_WBITS, 8, Z_DEFAULT_STRATEGY), Z_OK);
    cr_assert_geq(deflate(&zlib, flush), Z_OK);
    wire_len = zlib.total_out - (flush == Z_SYNC_FLUSH ? 4 : 0);
    deflateEnd(&zlib);
}

/* Reads all that has arrived, with room for 1000 bytes each time. */
static size_t receive(size_t len)
{
    ssize_t n;

    do {
        n = stream_read(&server, &(struct iovec){received + len, 1000}, 1);
        cr_assert(n == STREAM_AGAIN || (n > 0 && n <= 1000));
        len += n > 0 ? (size_t)n : 0;
    } while (n > 0 || stream_has_buffered(&server));
    return len;
}

Test(websocket_deflate, inflater_is_held_and_counted_only_during_a_message)
{
    size_t len = add_message(0, 1, 20000, 4);
    size_t idle_bytes, at;

    connect_client();
    idle_bytes = stream_memory_bytes(&server);
    for (int i = 0; i < 2; i++) {
        compress_text(len, i == 0 ? Z_FINISH : Z_SYNC_FLUSH);
        send_frame(COMPRESSED | BINARY, wire, 100);
        send_frame(FIN | PING, "", 0);
        at = receive(0);
        cr_expect_eq(stream_memory_bytes(&server), idle_bytes + WEBSOCKET_INFLATER_BYTES);
        send_frame(0, wire + 100, wire_len - 100);
        send_frame(FIN, "", 0);
        send_frame(FIN | BINARY, "PING", 4);
        cr_assert_eq(receive(at), len + 4);
        cr_expect_eq(memcmp(received, text, len), 0);
        cr_expect_eq(memcmp(received + len, "PING", 4), 0);
        cr_expect_eq(stream_memory_bytes(&server), idle_bytes);
    }
}

Test(websocket_deflate, bomb_is_inflated_only_as_far_as_it_is_read)
{
    connect_client();
    compress_text(TEXT_MAX / 2, Z_SYNC_FLUSH);
    send_frame(FIN | COMPRESSED | BINARY, wire, wire_len);
    cr_expect_eq(stream_read(&server, &(struct iovec){received, 10}, 1), 10);
    cr_expect(stream_has_buffered(&server));
    cr_expect_lt(stream_memory_bytes(&server), 2 * WEBSOCKET_INFLATER_BYTES);
    cr_expect_eq(receive(10), TEXT_MAX / 2);
}

static void expect_bad_frame(void)
{
    cr_expect_eq(stream_read(&server, &(struct iovec){received, TEXT_MAX}, 1), STREAM_FAILED);
    cr_expect_eq(server.error, EBADMSG);
}

Test(websocket_deflate, message_cannot_refer_to_that_of_another_client)
{
    connect_client();
    /* The messages of RFC 7692, 7.2.3.2. The first one leaves zlib between two blocks. */
    send_frame(FIN | COMPRESSED | BINARY, "\xf2\x48\xcd\xc9\xc9\x07\0\0\0\xff\xff", 11);
    cr_assert_eq(receive(0), strlen("Hello"));
    connect_client();
    send_frame(FIN | COMPRESSED | BINARY, "\xf2\x00\x11\x00\x00", 5);
    expect_bad_frame();
}

Test(websocket_deflate, misplaced_compression_bit_is_an_error)
{
    connect_client();
    send_frame(FIN | COMPRESSED | PING, "", 0);
    expect_bad_frame();
    connect_client();
    send_frame(BINARY, "", 0);
    send_frame(FIN | COMPRESSED, "", 0);
    expect_bad_frame();
    offer("/", "permessage-deflate", false);
    send_frame(FIN | COMPRESSED | BINARY, "", 0);
    expect_bad_frame();
}
