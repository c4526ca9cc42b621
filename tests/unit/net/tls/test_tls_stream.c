/* Data over TLS, the end of a stream, and failed allocations. */
#include "lib/net/tls/records.h"
#include "tests/unit/net/tls/tls_pair.h"
#include "tests/unit/support/out_of_memory.h"

#include <pthread.h>

#define BIG_BYTES ((size_t)3 << 20)

TestSuite(tls_stream, .fini = close_both, .timeout = 300);

/* --- data --- */

/* Sends <len> bytes of a pattern in several pieces, and compares what arrives. */
static void expect_carried(struct stream *from, struct stream *to, size_t len, size_t room)
{
    unsigned char *sent = malloc(len);
    unsigned char *got = malloc(room);
    size_t written = 0;
    size_t arrived = 0;

    for (size_t i = 0; i < len; i++)
        sent[i] = (unsigned char)(i * 31 + i / 251);
    while (arrived < len) {
        struct iovec pieces[3] = {{sent + written, (len - written) / 3},
                                  {sent + written + (len - written) / 3, 0},
                                  {sent + written + (len - written) / 3, 0}};
        ssize_t n;

        pieces[2].iov_len = len - written - pieces[0].iov_len;
        n = written < len ? stream_write(from, pieces, 3) : STREAM_AGAIN;
        cr_assert_geq(n, STREAM_AGAIN);
        written += n > 0 ? (size_t)n : 0;
        while (carry_both(SIZE_MAX))
            continue;
        do {
            n = read_into(to, got, room);
            cr_assert_geq(n, STREAM_AGAIN);
            cr_assert_leq(n, (ssize_t)(len - arrived));
            if (n > 0)
                cr_assert_arr_eq(got, sent + arrived, (size_t)n);
            arrived += n > 0 ? (size_t)n : 0;
        } while (stream_has_buffered(to));
    }
    free(sent);
    free(got);
}

Test(tls_stream, transfers_data_into_buffers_of_any_size)
{
    static const size_t rooms[] = {999, 16384, 32769, 65536, 131072};

    open_both();
    for (size_t i = 0; i < sizeof rooms / sizeof rooms[0]; i++) {
        expect_carried(&client, &server, BIG_BYTES, rooms[i]);
        expect_carried(&server, &client, BIG_BYTES, rooms[i]);
    }
}

Test(tls_stream, writes_many_pieces_as_one_record)
{
    struct iovec pieces[60];
    char wire[4096];
    char room[512];

    open_both();
    while (carry_both(SIZE_MAX))
        continue;
    (void)read_into(&client, room, sizeof room); /* the session ticket */
    for (size_t i = 0; i < 60; i++)
        pieces[i] = (struct iovec){.iov_base = "abc", .iov_len = 3};
    cr_expect_eq(stream_write(&client, pieces, 60), 180);
    cr_expect_leq(read(client_wire, wire, sizeof wire), 180 + TLS_RECORD_EXTRA_BYTES);
}

Test(tls_stream, keeps_bytes_that_do_not_fit)
{
    char room[3];

    open_both();
    cr_expect_eq(write_text(&client, "hello"), 5);
    carry_both(SIZE_MAX);
    cr_expect_not(stream_has_buffered(&server));
    cr_expect_eq(read_into(&server, room, sizeof room), 3);
    cr_expect(stream_has_buffered(&server), "bytes are left in the buffer");
    cr_expect_eq(read_into(&server, room, sizeof room), 2);
    cr_expect_not(stream_has_buffered(&server));
}

Test(tls_stream, one_read_decrypts_a_limited_number_of_records)
{
    enum { READS = 8 };
    static unsigned char wire[READS * TLS_READ_RECORDS_MAX * (1 + TLS_RECORD_EXTRA_BYTES)];
    static unsigned char room[128 << 10];
    size_t idle_bytes;
    size_t len = 0;

    open_both();
    idle_bytes = stream_memory_bytes(&server);
    for (int i = 0; i < READS * TLS_READ_RECORDS_MAX; i++) {
        unsigned char byte = (unsigned char)(i / TLS_READ_RECORDS_MAX);

        len += tls_records_seal(client.state, TLS_DATA, &(struct iovec){&byte, 1}, 1, wire + len);
    }
    cr_assert_eq(write(server_wire, wire, len), (ssize_t)len);
    for (int i = 0; i < READS; i++) {
        cr_assert_eq(read_into(&server, room, sizeof room), TLS_READ_RECORDS_MAX);
        cr_expect(room[0] == i && room[TLS_READ_RECORDS_MAX - 1] == i);
        cr_expect_eq(stream_has_buffered(&server), i < READS - 1);
    }
    cr_expect_eq(stream_memory_bytes(&server), idle_bytes);
}

Test(tls_stream, continues_after_the_socket_was_full)
{
    static char block[64 << 10];
    struct iovec piece = {.iov_base = block, .iov_len = sizeof block};
    ssize_t n;
    size_t written = 0;
    size_t arrived = 0;
    char room[4096];

    open_both();
    memset(block, 'x', sizeof block);
    while ((n = stream_write(&client, &piece, 1)) > 0)
        written += (size_t)n;
    cr_expect_eq(n, STREAM_AGAIN);
    cr_expect_eq(stream_write(&client, &piece, 1), STREAM_AGAIN);
    for (int turn = 0; turn < TURNS_MAX && arrived < written + sizeof block; turn++) {
        while (carry_both(SIZE_MAX)) {
            while ((n = read_into(&server, room, sizeof room)) > 0) {
                for (ssize_t i = 0; i < n; i++)
                    cr_assert_eq(room[i], 'x');
                arrived += (size_t)n;
            }
        }
        if (piece.iov_len > 0 && (n = stream_write(&client, &piece, 1)) > 0) {
            piece.iov_base = (char *)piece.iov_base + n;
            piece.iov_len -= (size_t)n;
        }
    }
    cr_expect_eq(arrived, written + sizeof block);
}

Test(tls_stream, damaged_record_is_a_failure)
{
    char wire[4096];
    char room[64];
    ssize_t len;

    open_both();
    cr_expect_eq(write_text(&client, "hello"), 5);
    len = read(client_wire, wire, sizeof wire);
    cr_assert_gt(len, 10);
    wire[len - 1] ^= 1;
    cr_assert_eq(write(server_wire, wire, (size_t)len), len);
    cr_expect_eq(read_into(&server, room, sizeof room), STREAM_FAILED);
}

/* --- the end --- */

Test(tls_stream, close_notify_arrives_after_the_last_bytes)
{
    char room[64];

    open_both();
    cr_expect_eq(write_text(&client, "bye"), 3);
    stream_shutdown_write(&client);
    while (carry_both(SIZE_MAX))
        continue;
    cr_expect_eq(read_into(&server, room, sizeof room), 3);
    cr_expect_eq(read_into(&server, room, sizeof room), STREAM_CLOSED);
    cr_expect_eq(read_into(&server, room, sizeof room), STREAM_CLOSED);
}

Test(tls_stream, close_sends_close_notify_only_in_reply)
{
    char room[64];

    open_both();
    stream_close(&client);
    cr_expect_not(carry_both(SIZE_MAX));
    close_both();

    open_both();
    stream_shutdown_write(&server);
    cr_expect(carry_both(SIZE_MAX));
    cr_expect_eq(read_into(&client, room, sizeof room), STREAM_CLOSED);
    stream_close(&client);
    cr_expect(carry_both(SIZE_MAX));
    cr_expect_eq(read_into(&server, room, sizeof room), STREAM_CLOSED);
}

Test(tls_stream, closed_socket_is_reported_as_closed)
{
    char room[64];

    open_both();
    close_wire(&server_wire);
    cr_expect_eq(read_into(&server, room, sizeof room), STREAM_CLOSED);
    cr_expect_lt(write_text(&server, "x"), STREAM_AGAIN);
}

Test(tls_stream, peer_that_has_said_everything_still_receives)
{
    char room[64];

    open_both();
    stream_shutdown_write(&client);
    while (carry_both(SIZE_MAX))
        continue;
    cr_expect_eq(read_into(&server, room, sizeof room), STREAM_CLOSED);
    cr_expect_eq(write_text(&server, "bye"), 3);
    carry_both(SIZE_MAX);
    cr_expect_eq(read_into(&client, room, sizeof room), 3);
}

/* --- new keys --- */

/* Both streams go on as if they had agreed on TLS 1.3, which mbedTLS 2.28 does not have. */
static void continue_with_1_3(void)
{
    static const unsigned char secret[TLS_SECRET_BYTES_MAX] = "any bytes";
    struct tls_records *records[] = {server.state, client.state}; /* their first member */

    for (int i = 0; i < 2; i++) {
        records[i]->is_1_3 = true;
        cr_assert(tls_records_use_secrets(records[i], secret, secret));
    }
}

/* The client asks for new keys, and never reads the server's. */
Test(tls_stream, unread_new_keys_do_not_pile_up)
{
    unsigned char request[] = {24, 0, 0, 1, 1};
    struct iovec piece = {request, sizeof request};
    struct tls_records *of_client;
    unsigned char record[100];
    char room[64];
    size_t bytes = 0;

    open_both();
    continue_with_1_3();
    of_client = client.state;
    while (send(server.fd, room, sizeof room, MSG_DONTWAIT) > 0)
        continue;
    for (int i = 0; i < 50; i++) {
        size_t len = tls_records_seal(of_client, TLS_HANDSHAKE, &piece, 1, record);
        struct tls_records *of_server = server.state;

        cr_assert_eq(write(server_wire, record, len), (ssize_t)len);
        cr_expect_eq(read_into(&server, room, sizeof room), STREAM_AGAIN);
        of_client->out = of_server->in;
        cr_assert_eq(write_text(&client, "x"), 1);
        cr_assert_gt(carry(client_wire, server_wire, SIZE_MAX), 0);
        cr_expect_eq(read_into(&server, room, sizeof room), 1);
        if (i == 0)
            bytes = stream_memory_bytes(&server);
        cr_assert_eq(stream_memory_bytes(&server), bytes);
    }
}

/* --- old keys --- */

/* The test must not leave copies itself. So it keeps the first bytes of a key with each bit inverted. */
#define SAMPLE_BYTES 16

static void take_sample(unsigned char *sample, const volatile unsigned char *key)
{
    for (size_t i = 0; i < SAMPLE_BYTES; i++)
        sample[i] = (unsigned char)~key[i];
}

static bool range_has_key(int memory, unsigned long at, unsigned long end,
                          const unsigned char *sample)
{
    static unsigned char part[(64 << 10) + SAMPLE_BYTES];
    bool is_found = false;

    for (; at < end && !is_found; at += sizeof part - SAMPLE_BYTES) {
        ssize_t len =
            pread(memory, part, end - at < sizeof part ? end - at : sizeof part, (off_t)at);

        for (ssize_t i = 0; i + SAMPLE_BYTES <= len && !is_found; i++) {
            ssize_t same = 0;

            while (same < SAMPLE_BYTES && (part[i + same] ^ sample[same]) == 0xff)
                same++;
            is_found = same == SAMPLE_BYTES;
        }
    }
    memset(part, 0, sizeof part);
    return is_found;
}

/* Searches the heap, also its free parts. It leaves out stacks, where the system saves registers at any time, and the
 * large tables of sanitizers. */
static bool memory_has_key(const unsigned char *sample)
{
    FILE *maps = fopen("/proc/self/maps", "r");
    int memory = open("/proc/self/mem", O_RDONLY);
    bool is_found = false;
    char line[512];

    cr_assert(maps != NULL && memory >= 0);
    while (!is_found && fgets(line, sizeof line, maps) != NULL) {
        char *rest;
        unsigned long at = strtoul(line, &rest, 16);
        unsigned long end = strtoul(rest + 1, &rest, 16);

        if (strncmp(rest, " rw", 3) == 0 && end - at < (4 << 20) && strstr(rest, "[stack") == NULL)
            is_found = range_has_key(memory, at, end, sample);
    }
    fclose(maps);
    close(memory);
    return is_found;
}

static void *close_on_this_thread(void *unused)
{
    close_both();
    return unused;
}

static void expect_keys_overwritten(bool does_move)
{
    unsigned char samples[2][SAMPLE_BYTES];
    const struct tls_records *records;
    pthread_t other;

    open_both();
    records = server.state;
    take_sample(samples[0], records->in.key);
    take_sample(samples[1], records->out.key);
    expect_carried(&client, &server, 5000, 8192);
    expect_carried(&server, &client, 5000, 8192);
    cr_assert(memory_has_key(samples[0]), "the search works");
    if (does_move) {
        tls_stream_leave_thread();
        cr_assert_eq(pthread_create(&other, NULL, close_on_this_thread, NULL), 0);
        cr_assert_eq(pthread_join(other, NULL), 0);
    } else {
        close_both();
    }
    cr_expect_not(memory_has_key(samples[0]));
    cr_expect_not(memory_has_key(samples[1]));
}

Test(tls_stream, keys_are_overwritten_when_the_connection_ends)
{
    expect_keys_overwritten(false);
    has_only_1_2 = true;
    server_rules.cipher_suites = "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305";
    expect_keys_overwritten(false);
}

Test(tls_stream, keys_do_not_stay_on_a_thread_that_the_connection_has_left)
{
    expect_keys_overwritten(true);
}

/* --- memory --- */

/* Writes a large message to a socket that is full. Returns the server's surplus. A Unix socket always reports its whole
 * buffer as room, which is about right only if that buffer is small. */
static size_t stall(int buffer_bytes)
{
    static char message[300000];
    size_t allowed;

    open_both();
    allowed = stream_memory_bytes(&server) + TLS_WRITE_BYTES_MIN + TLS_RECORD_EXTRA_BYTES;
    cr_assert_eq(setsockopt(server.fd, SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes),
                 0);
    while (send(server.fd, message, sizeof message, 0) > 0)
        continue;
    cr_assert_eq(stream_write(&server, &(struct iovec){message, sizeof message}, 1), STREAM_AGAIN);
    return stream_memory_bytes(&server) > allowed ? stream_memory_bytes(&server) - allowed : 0;
}

/* Once the surplus of all streams has reached <all_max>, that of each further one is below <each_max>. */
static void expect_surplus(int buffer_bytes, size_t all_max, size_t each_max)
{
    enum { COUNT = 40 };
    struct stream stalled[COUNT];
    size_t all = 0;

    for (int i = 0; i < COUNT; i++) {
        size_t bytes = stall(buffer_bytes);

        if (all >= all_max || i == COUNT - 1)
            cr_expect_lt(bytes, each_max, "stream %d keeps %zu bytes", i, bytes);
        all += bytes;
        stalled[i] = server;
        server.fd = -1;
        close_both();
    }
    open_both();
    expect_carried(&server, &client, BIG_BYTES, 65536);
    close_both();
    for (int i = 0; i < COUNT; i++)
        stream_close(&stalled[i]);
    cr_expect_gt(stall(buffer_bytes), 4 * TLS_TEXT_BYTES_MAX, "writes are large again");
}

Test(tls_stream, streams_ask_for_room_if_many_sockets_are_full)
{
    expect_surplus(1, TLS_SURPLUS_BYTES_MAX / 2, 1000);
}

Test(tls_stream, streams_keep_one_record_at_most_if_sockets_report_too_much_room)
{
    expect_surplus(100000, TLS_SURPLUS_BYTES_MAX, TLS_TEXT_BYTES_MAX);
}

Test(tls_stream, failed_allocation_leaves_the_stream_plain)
{
    struct tls_context *context = server_context("server", false);
    struct stream stream;
    int fds[2];
    bool has_failed = true;

    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
    for (uint32_t nth = 1; has_failed; nth++) {
        bool has_begun;

        stream_init(&stream, fds[0]);
        out_of_memory_begin(nth, true);
        has_begun = tls_stream_begin(&stream, context, "localhost");
        has_failed = out_of_memory_end();
        cr_expect_eq(has_begun, !has_failed, "allocation %u", nth);
        cr_expect_eq(stream.transport == NULL, has_failed);
    }
    stream_close(&stream);
    close(fds[1]);
    tls_context_unref(context);
    connect_both(); /* for close_both() */
}

Test(tls_stream, failed_allocations_in_a_handshake_leak_nothing)
{
    ssize_t server_result = 1;

    for (uint32_t nth = 1; server_result != 0; nth += 1 + nth / 4) {
        connect_both();
        server_result = STREAM_AGAIN;
        for (int turn = 0; turn < 20 && server_result == STREAM_AGAIN; turn++) {
            (void)tls_stream_handshake(&client);
            carry(client_wire, server_wire, SIZE_MAX);
            out_of_memory_begin(nth, true);
            server_result = tls_stream_handshake(&server);
            (void)out_of_memory_end();
            carry(server_wire, client_wire, SIZE_MAX);
        }
        if (server_result != 0)
            close_both();
    }
}

/* Continues one side's handshake, and passes its bytes on. The side that ends first sends data at once. */
static void step(struct stream *side, int from, int to, struct stream **first)
{
    if (tls_stream_handshake(side) == 0 && *first == NULL) {
        *first = side;
        cr_expect_eq(write_text(side, "early"), 5);
    }
    carry(from, to, SIZE_MAX);
}

Test(tls_stream, data_may_follow_the_handshake_at_once)
{
    struct stream *first = NULL;
    char room[16];

    connect_both();
    for (int turn = 0; turn < 4; turn++) {
        step(&client, client_wire, server_wire, &first);
        step(&server, server_wire, client_wire, &first);
    }
    cr_assert_not_null(first);
    cr_expect_eq(read_into(first == &client ? &server : &client, room, sizeof room), 5);
    cr_expect_arr_eq(room, "early", 5);
}

Test(tls_stream, both_sides_can_explain_a_damaged_record)
{
    char wire[4096];
    char why[TLS_REASON_SIZE];
    ssize_t len;

    open_both();
    cr_expect_eq(write_text(&client, "hello"), 5);
    len = read(client_wire, wire, sizeof wire);
    cr_assert_gt(len, 10);
    wire[len - 1] ^= 1;
    cr_assert_eq(write(server_wire, wire, (size_t)len), len);
    cr_expect_eq(read_into(&server, wire, sizeof wire), STREAM_FAILED);
    tls_stream_explain(&server, why, sizeof why);
    cr_expect_str_eq(why, "the peer violated the TLS protocol: alert 20");

    carry_both(SIZE_MAX);
    cr_expect_eq(read_into(&client, wire, sizeof wire), STREAM_FAILED);
    cr_expect_eq(write_text(&client, "more"), STREAM_FAILED);
    tls_stream_explain(&client, why, sizeof why);
    cr_expect_not_null(strstr(why, "20"), "%s", why);
}

Test(tls_stream, end_within_a_record_delivers_nothing_of_it)
{
    char why[TLS_REASON_SIZE];
    char room[64];

    open_both();
    cr_expect_eq(write_text(&client, "hello"), 5);
    cr_assert_eq(carry(client_wire, server_wire, 20), 20);
    cr_expect_eq(read_into(&server, room, sizeof room), STREAM_AGAIN);
    close_wire(&server_wire);
    cr_expect_eq(read_into(&server, room, sizeof room), STREAM_CLOSED);
    tls_stream_explain(&server, why, sizeof why);
    cr_expect_str_eq(why, "the peer closed the connection");
}
