#include "cli/load/peer.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "cli/load/histogram.h"
#include "cli/load/stamp.h"

#define FRAME "MSG bench.0000 1 5\r\nxxxxx\r\n"
#define INFO_LINE "INFO {\"server_id\":\"MSG\"}\r\n"

static int broker; /* the other end of <peer> */
static struct peer peer;
static char buffer[PEER_READ_BYTES];

static void connect_peer(void)
{
    int ends[2];

    cr_assert_eq(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    broker = ends[0];
    peer = (struct peer){
        .fd = ends[1], .name = "peer", .frame_len = strlen(FRAME), .answers_pings = true};
}

static void disconnect_peer(void)
{
    close(broker);
    close(peer.fd);
    free(peer.text);
}

TestSuite(peer, .init = connect_peer, .fini = disconnect_peer);

static void receive(const char *data, size_t len)
{
    cr_assert_eq(write(broker, data, len), (ssize_t)len);
    peer_count(&peer, buffer);
}

static void ignore_frame(struct peer *p, const char *frame, void *arg)
{
    (void)p;
    (void)arg;
    cr_assert_eq(memcmp(frame, FRAME, strlen(FRAME)), 0);
}

static const char stream[] = FRAME FRAME "PING\r\n" FRAME INFO_LINE "PONG\r\n" FRAME FRAME FRAME;

Test(peer, counts_frames_split_at_every_byte)
{
    size_t len = strlen(stream);

    for (size_t cut = 1; cut < len; cut++) {
        peer.frames = peer.pongs = 0;
        receive(stream, cut);
        receive(stream + cut, len - cut);
        cr_assert_eq(peer.frames, 6, "cut at %zu: %d frames", cut, (int)peer.frames);
        cr_assert_eq(peer.pongs, 1, "cut at %zu", cut);
        cr_assert_eq(peer.frame_at, 0, "cut at %zu", cut);
    }
}

Test(peer, reads_frames_split_at_every_byte)
{
    size_t len = strlen(stream);

    for (size_t cut = 1; cut < len; cut++) {
        peer.frames = 0;
        cr_assert_eq(write(broker, stream, cut), (ssize_t)cut);
        peer_read_frames(&peer, buffer, ignore_frame, NULL);
        cr_assert_eq(write(broker, stream + cut, len - cut), (ssize_t)(len - cut));
        peer_read_frames(&peer, buffer, ignore_frame, NULL);
        cr_assert_eq(peer.frames, 6, "cut at %zu: %d frames", cut, (int)peer.frames);
    }
}

Test(peer, finds_line_among_many_frames)
{
    char data[100 * sizeof FRAME];
    size_t len = 0;

    for (int i = 0; i < 60; i++)
        len += (size_t)snprintf(data + len, sizeof data - len, "%s", i == 31 ? "PING\r\n" : FRAME);
    receive(data, len);
    cr_expect_eq(peer.frames, 59);
    cr_expect_eq(read(broker, data, sizeof data), 6, "the PING was answered");
}

Test(peer, detects_incomplete_frame)
{
    receive(FRAME FRAME, 2 * strlen(FRAME) - 1);
    cr_expect_eq(peer.frames, 1);
    cr_expect_neq(peer.frame_at, 0);
}

Test(peer, error_line_fails_the_measurement, .exit_code = 1)
{
    receive(FRAME "-ERR 'Stale Connection'\r\n", strlen(FRAME "-ERR 'Stale Connection'\r\n"));
}

Test(peer, closed_connection_fails_the_measurement, .exit_code = 1)
{
    shutdown(broker, SHUT_RDWR);
    peer_count(&peer, buffer);
}

Test(peer, unexpected_message_fails_the_measurement, .exit_code = 1)
{
    peer.frame_len = 0;
    receive(FRAME, strlen(FRAME));
}

/* The messages that record_message() has seen, one on each line. */
static struct {
    char text[512];
    size_t len;
} seen;

static void record_message(struct peer *p, const struct peer_message *message, void *arg)
{
    struct bytes reply = peer_message_reply(message);

    (void)p;
    (void)arg;
    seen.len +=
        (size_t)snprintf(seen.text + seen.len, sizeof seen.text - seen.len, "%.*s|%d|%.*s\n",
                         (int)strcspn(message->head.data, " "), message->head.data,
                         (int)message->size, (int)reply.len, reply.data);
}

Test(peer, reads_messages_of_any_length_split_at_every_byte)
{
    static const char text[] =
        "MSG a 1 0\r\n\r\nPING\r\nMSG b.c 1 to.me 11\r\nMSG x 1 2\r\n\r\n" INFO_LINE
        "HMSG d 1 12 14\r\nNATS/1.0\r\n\r\nxy\r\n"
        "HMSG e 1 re 12 12\r\nNATS/1.0\r\n\r\n\r\n";
    size_t len = strlen(text);

    for (size_t cut = 1; cut < len; cut++) {
        peer.frames = 0;
        seen.len = 0;
        cr_assert_eq(write(broker, text, cut), (ssize_t)cut);
        peer_read_messages(&peer, buffer, record_message, NULL);
        cr_assert_eq(write(broker, text + cut, len - cut), (ssize_t)(len - cut));
        peer_read_messages(&peer, buffer, record_message, NULL);
        cr_assert_eq(peer.frames, 4);
        cr_assert_str_eq(seen.text, "a|0|\nb.c|11|to.me\nd|14|\ne|12|re\n", "cut at %zu: %s", cut,
                         seen.text);
    }
}

Test(stamp, is_read_back_and_nothing_else_is)
{
    char payload[STAMP_LEN + 4];
    uint64_t sent_ns = 0;

    memset(payload, 'x', sizeof payload);
    cr_expect_not(stamp_read(payload, sizeof payload, &sent_ns));
    stamp_write(payload, UINT64_C(0x1234567890abcdef));
    cr_expect_eq(payload[STAMP_LEN], 'x');
    cr_expect(stamp_read(payload, sizeof payload, &sent_ns));
    cr_expect_eq(sent_ns, UINT64_C(0x1234567890abcdef));
    cr_expect_not(stamp_read(payload, STAMP_LEN - 1, &sent_ns));
    payload[1] = payload[1] == '0' ? '1' : '0';
    cr_expect_not(stamp_read(payload, sizeof payload, &sent_ns), "of another machine");
}

Test(histogram, quantiles_have_the_promised_accuracy)
{
    struct histogram *h = calloc(1, sizeof *h);

    for (uint64_t value = 1; value <= 1000000; value++)
        histogram_add(h, value);
    for (unsigned per_mille = 100; per_mille <= 1000; per_mille += 100) {
        uint64_t exact = per_mille * UINT64_C(1000);
        uint64_t shown = histogram_quantile(h, per_mille);

        cr_expect(shown >= exact && shown <= exact + exact / HISTOGRAM_STEPS, "%u: %d", per_mille,
                  (int)shown);
    }
    free(h);
}
