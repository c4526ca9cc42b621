/* The gate for WebSocket clients. tests/unit/lookupd/gate/test_gate.c tests the protocol inside the
 * frames. */
#include "lookupd/gate/gate_frames.h"

#include "tests/unit/lookupd/fixture.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#define UPGRADE                                                                                    \
    "GET / HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"                   \
    "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n"
#define CONNECT "CONNECT {\"lang\":\"C\"}\r\n"
#define REFUSED "-ERR 'maximum connections exceeded'\r\n"

static struct gate_frames frames;

TestSuite(gate_frames, .init = fixture_open, .fini = fixture_close);

static void client_connects(void)
{
    bool is_open = gate_frames_open(&frames, &fixture.registry, "192.0.2.1", 8080, NULL);

    cr_assert(is_open);
}

static void client_disconnects(void)
{
    gate_frames_fini(&frames);
}

static struct server *node_registers(const char *id)
{
    return server_registers_with(
        id, "shop",
        text_of(",\"connect_urls\":[\"%s:1\"],\"ws_connect_urls\":[\"%s:80\"]", id, id));
}

/* Sends the bytes in pieces, each in a heap block of its own. */
static void client_sends_in_pieces(struct bytes rest, size_t piece)
{
    while (rest.len > 0) {
        size_t len = rest.len < piece ? rest.len : piece;
        char *block = malloc(len);

        memcpy(block, rest.data, len);
        gate_frames_input(&frames, bytes_of(block, len));
        free(block);
        rest = bytes_after(rest, len);
    }
}

/* A client's frame, with a mask of zeros. */
static struct bytes frame(unsigned first, const char *payload)
{
    static char text[8 + 65536];
    struct bytes body = bytes_of_str(payload);
    size_t len = body.len;
    size_t at = 0;

    text[at++] = (char)first;
    text[at++] = (char)(0x80 | (len < 126 ? len : 126));
    if (len >= 126) {
        text[at++] = (char)(len >> 8);
        text[at++] = (char)(len & 0xff);
    }
    memset(text + at, 0, 4);
    memcpy(text + at + 4, body.data, len);
    return bytes_of(text, at + 4 + len);
}

static void client_sends(const char *payload)
{
    struct bytes whole = frame(0x82, payload);

    client_sends_in_pieces(whole, whole.len);
}

static void client_sends_upgrade(void)
{
    client_sends_in_pieces(bytes_of_str(UPGRADE), sizeof UPGRADE);
}

/* Removes a frame from the front of *out and writes it to <text>. Returns the length of the
 * text. */
static size_t take_frame(struct bytes *out, char *text, size_t size)
{
    unsigned opcode = (unsigned char)out->data[0];
    size_t len = (unsigned char)out->data[1];
    struct bytes payload = bytes_after(*out, len == 126 ? 4 : 2);
    int n;

    if (len == 126)
        len = (size_t)(unsigned char)out->data[2] << 8 | (unsigned char)out->data[3];
    cr_assert_leq(len, payload.len);
    *out = bytes_after(payload, len);
    payload.len = len;
    cr_expect(opcode == 0x88 || opcode == 0x8a || opcode == 0x82);
    if (opcode == 0x88) {
        n = snprintf(text, size, "(CLOSE %d %.*s)",
                     (unsigned char)payload.data[0] << 8 | (unsigned char)payload.data[1],
                     BYTES_ARG(bytes_after(payload, 2)));
    } else {
        n = snprintf(text, size, opcode == 0x8a ? "(PONG %.*s)" : "%.*s", BYTES_ARG(payload));
    }
    return (size_t)n;
}

/* Takes the gate's output: payloads, "(CLOSE code reason)" and "(PONG payload)". */
static const char *client_receives(void)
{
    static char received[65536];
    struct bytes out = buffer_bytes(&frames.out);
    size_t len = 0;

    received[0] = '\0';
    while (out.len > 0)
        len += take_frame(&out, received + len, sizeof received - len);
    buffer_take(&frames.out, frames.out.len);
    return received;
}

static void expect_upgraded(void)
{
    static const char agreed[] = "HTTP/1.1 101 Switching Protocols\r\n";
    struct bytes out = buffer_bytes(&frames.out);
    const char *end;

    cr_assert(bytes_start_with(out, bytes_of_str(agreed)));
    end = memmem(out.data, out.len, "\r\n\r\n", 4);
    cr_assert_not_null(end);
    buffer_take(&frames.out, (size_t)(end + 4 - out.data));
}

Test(gate_frames, client_is_redirected_to_a_node)
{
    const char *heard;

    node_registers("a");
    client_connects();
    cr_expect_eq(fixture.registry.counts.gate_greeted, 0, "not counted before the upgrade");
    client_sends_upgrade();
    expect_upgraded();
    heard = client_receives();
    cr_expect(strncmp(heard, "INFO {", 6) == 0, "%s", heard);
    cr_expect_not_null(strstr(heard, "\"port\":8080,"));
    cr_expect_not_null(strstr(heard, "\"connect_urls\":[\"a:80\",\"a:080\"]"));
    client_sends(CONNECT "PING\r\n");
    cr_expect_str_eq(client_receives(), REFUSED "(CLOSE 1008 Maximum Connections Exceeded)");
    cr_expect(frames.is_closing);
    client_sends("PING\r\n");
    cr_expect_str_eq(client_receives(), "", "input after closing is ignored");
    client_disconnects();
    cr_expect_eq(fixture.registry.counts.gate_sent_on, 1);
}

Test(gate_frames, input_may_arrive_in_pieces)
{
    node_registers("a");
    for (size_t piece = 1; piece < 40; piece++) {
        client_connects();
        client_sends_in_pieces(bytes_of_str(UPGRADE), piece);
        expect_upgraded();
        client_receives();
        client_sends_in_pieces(frame(0x02, "PING\r\nCONN"), piece);
        client_sends_in_pieces(frame(0x89, "?"), piece);
        client_sends_in_pieces(frame(0x80, "ECT {}\r\n"), piece);
        cr_expect_str_eq(client_receives(),
                         "PONG\r\n(PONG ?)" REFUSED "(CLOSE 1008 Maximum Connections Exceeded)");
        client_disconnects();
    }
}

Test(gate_frames, reports_an_error_without_websocket_nodes)
{
    server_registers("a");
    client_connects();
    client_sends_upgrade();
    expect_upgraded();
    cr_expect_null(strstr(client_receives(), "connect_urls"));
    client_sends(CONNECT);
    cr_expect_str_eq(client_receives(),
                     "-ERR 'no nodes are registered'\r\n(CLOSE 1011 No Nodes Registered)");
    cr_expect(frames.is_closing);
    client_disconnects();
    cr_expect_eq(fixture.registry.counts.gate_empty, 1);
}

Test(gate_frames, close_frame_is_answered_and_the_client_not_counted)
{
    struct member *a = member_of(node_registers("a"));

    client_connects();
    client_sends_upgrade();
    cr_expect_eq(a->sent_clients, 1);
    expect_upgraded();
    client_receives();
    client_sends_in_pieces(frame(0x88, "\x03\xe8"
                                       "bye"),
                           100);
    cr_expect_str_eq(client_receives(), "(CLOSE 1000 bye)");
    cr_expect(frames.is_closing);
    client_disconnects();
    cr_expect_eq(a->sent_clients, 0);
}

Test(gate_frames, request_without_upgrade_is_rejected)
{
    struct bytes out;

    node_registers("a");
    client_connects();
    client_sends_in_pieces(bytes_of_str("GET / HTTP/1.1\r\nHost: a\r\n\r\n"), 1000);
    out = buffer_bytes(&frames.out);
    cr_expect(bytes_start_with(out, bytes_of_str("HTTP/1.1 400 ")));
    cr_expect(frames.is_closing);
    gate_frames_expire(&frames);
    client_disconnects();
    cr_expect_eq(fixture.registry.counts.gate_refused, 1, "counted once");
    cr_expect_eq(fixture.registry.counts.gate_greeted, 0);
}

static const char *error_after(struct bytes text)
{
    const char *heard;

    client_connects();
    client_sends_upgrade();
    expect_upgraded();
    client_receives();
    client_sends_in_pieces(text, text.len);
    cr_expect(frames.is_closing);
    heard = client_receives();
    client_disconnects();
    return heard;
}

Test(gate_frames, other_protocols_are_rejected)
{
    static const char ping[6] = "PING\r\n";
    static char pings[60000];

    for (size_t at = 0; at + sizeof ping < sizeof pings; at += sizeof ping)
        memcpy(pings + at, ping, sizeof ping);
    node_registers("a");
    cr_expect_str_eq(error_after(bytes_of_str("\x82\x06PING\r\n")),
                     "(CLOSE 1002 Protocol Violation)");
    cr_expect_str_eq(error_after(frame(0x82, "SUB foo 1\r\n")), "(CLOSE 1002 Protocol Violation)");
    cr_expect_str_eq(error_after(frame(0x82, "GET / HTTP/1.1\r\n")),
                     "-ERR 'Unknown Protocol Operation'\r\n(CLOSE 1002 Parse Error)");
    cr_expect_not_null(strstr(
        error_after(frame(0x82, pings)),
        "-ERR 'maximum control line exceeded'\r\n(CLOSE 1008 Maximum Control Line Exceeded)"));
    cr_expect_eq(fixture.registry.counts.gate_refused, 4);
    cr_expect_eq(member_of(&fixture.servers[0])->sent_clients, 0);
}

Test(gate_frames, times_out_without_connect)
{
    client_connects();
    gate_frames_expire(&frames);
    cr_expect(frames.is_closing);
    cr_expect_eq(frames.out.len, 0);
    client_disconnects();
    client_connects();
    client_sends_upgrade();
    expect_upgraded();
    client_receives();
    gate_frames_expire(&frames);
    cr_expect_str_eq(client_receives(),
                     "-ERR 'Authentication Timeout'\r\n(CLOSE 1008 Authentication Timeout)");
    client_disconnects();
    cr_expect_eq(fixture.registry.counts.gate_refused, 2);
}

Test(gate_frames, unsent_output_is_limited)
{
    client_connects();
    client_sends_upgrade();
    for (size_t i = 0; i < 4 * GATE_FRAMES_OUT_MAX / 100 && !frames.is_closing; i++) {
        client_sends_in_pieces(frame(0x89, "a hundred bytes, so that it is a long one: "
                                           "......................................"),
                               200);
    }
    cr_expect(frames.is_closing);
    cr_expect_leq(frames.out.len, GATE_FRAMES_OUT_MAX);
    client_disconnects();
}

Test(gate_frames, survives_failed_allocations)
{
    bool has_failed = true;

    node_registers("a");
    for (uint32_t nth = 1; has_failed; nth++) {
        out_of_memory_begin(nth, false);
        if (gate_frames_open(&frames, &fixture.registry, "192.0.2.1", 8080, NULL)) {
            gate_frames_input(&frames, bytes_of_str(UPGRADE));
            gate_frames_input(&frames, frame(0x82, CONNECT));
            cr_expect(frames.is_closing);
            gate_frames_fini(&frames);
        }
        has_failed = out_of_memory_end();
    }
    cr_expect_gt(fixture.registry.counts.gate_sent_on, 0);
    fixture_check();
}
