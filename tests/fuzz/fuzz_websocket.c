/* fuzz_websocket: any bytes as a WebSocket connection, whole and split into pieces.
 *
 * The first byte chooses the size of the pieces, and whether the stream begins with an HTTP request or with frames.
 * However it is split, the response and the received messages must be the same. All views must point into the input,
 * and replies to PING and CLOSE must be valid frames.
 * The stream is also inflated, and compressed and inflated again. */
#include "lib/websocket/websocket.h"
#include "lib/websocket/websocket_deflate.h"
#include "lib/websocket/websocket_upgrade.h"

#include <assert.h>
#include <stdlib.h>

#define STREAM_MAX 65536
#define ANSWER_MAX 1024

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct outcome {
    enum websocket_upgrade_result upgrade;
    enum status frames;
    uint32_t received; /* digest of all message payloads */
    uint32_t events;   /* digest of control frames and their positions */
    size_t received_len;
    char answer[ANSWER_MAX];
};

static uint32_t mix(uint32_t digest, struct bytes part)
{
    for (size_t i = 0; i < part.len; i++)
        digest = (digest ^ (unsigned char)part.data[i]) * 16777619;
    return digest;
}

static void check_control(const char *frame, size_t len, unsigned char first)
{
    assert(len >= 2 && len <= WEBSOCKET_CONTROL_MAX);
    assert((unsigned char)frame[0] == first && (size_t)(unsigned char)frame[1] == len - 2);
}

static void record_control(const struct websocket_event *event, struct outcome *out)
{
    char frame[WEBSOCKET_CONTROL_MAX];

    assert(event->payload.len <= WEBSOCKET_CONTROL_PAYLOAD_MAX);
    out->events =
        mix(out->events * 31 + (uint32_t)event->kind + (uint32_t)out->received_len, event->payload);
    if (event->kind == WEBSOCKET_PING)
        check_control(frame, websocket_write_pong(frame, event->payload), 0x8a);
    if (event->kind == WEBSOCKET_CLOSE)
        check_control(frame, websocket_write_close_reply(frame, event->payload), 0x88);
}

/* <event> points into <block>, which has <len> bytes. */
static void record_event(const struct websocket_event *event, char *block, size_t len,
                         struct outcome *out)
{
    if (event->kind != WEBSOCKET_DATA) {
        record_control(event, out);
        return;
    }
    assert(event->payload.len > 0 && event->payload.data >= block);
    assert(event->payload.data + event->payload.len <= block + len);
    websocket_unmask(event, block + (event->payload.data - block));
    out->received = mix(out->received, event->payload);
    out->received_len += event->payload.len;
}

static void read_frames(struct websocket_reader *reader, char *block, size_t len,
                        struct outcome *out)
{
    struct bytes in = bytes_of(block, len);
    struct websocket_event event;

    while ((out->frames = websocket_next(reader, &in, &event)) == STATUS_OK)
        record_event(&event, block, len, out);
    assert(out->frames == STATUS_BAD_FRAME || (out->frames == STATUS_MORE && in.len == 0));
}

static void read_request(struct websocket_upgrade *upgrade, struct bytes in, struct outcome *out)
{
    struct buffer answer;
    struct bytes text;

    buffer_init(&answer, ANSWER_MAX);
    out->upgrade = websocket_upgrade_input(upgrade, in, &answer);
    text = buffer_bytes(&answer);
    assert(!answer.has_failed && text.len < ANSWER_MAX);
    assert((out->upgrade == WEBSOCKET_UPGRADE_MORE) == (text.len == 0));
    memcpy(out->answer, text.data, text.len);
    buffer_fini(&answer);
}

enum side { SERVER, CLIENT }; /* the side that reads the stream */

/* Copies each piece to a heap block of exactly its length, so that sanitizers see overruns. */
static void read_stream(struct bytes stream, size_t piece, bool has_request, enum side side,
                        struct outcome *out)
{
    struct websocket_reader reader = {.is_client = side == CLIENT};
    struct websocket_upgrade upgrade;
    bool has_begun = websocket_upgrade_init(&upgrade, NULL);

    assert(has_begun);
    upgrade.allows_compression = true;
    *out =
        (struct outcome){.upgrade = has_request ? WEBSOCKET_UPGRADE_MORE : WEBSOCKET_UPGRADE_DONE,
                         .frames = STATUS_MORE};
    while (stream.len > 0 && out->upgrade != WEBSOCKET_UPGRADE_REFUSED) {
        size_t len = stream.len < piece ? stream.len : piece;
        char *block = malloc(len);

        assert(block != NULL);
        memcpy(block, stream.data, len);
        stream = bytes_after(stream, len);
        if (out->upgrade == WEBSOCKET_UPGRADE_MORE)
            read_request(&upgrade, bytes_of(block, len), out);
        else
            read_frames(&reader, block, len, out);
        free(block);
    }
    websocket_upgrade_fini(&upgrade);
}

static void try_heads(size_t len)
{
    char head[WEBSOCKET_HEAD_MAX];
    char frame[WEBSOCKET_CONTROL_MAX];
    static const char reason[256];
    size_t head_len = websocket_write_head(head, len);

    assert(head_len >= 2 && head_len <= WEBSOCKET_HEAD_MAX);
    check_control(frame, websocket_write_close(frame, 1008, bytes_of(reason, len % sizeof reason)),
                  0x88);
}

static void compare_frames(struct bytes stream, size_t piece, enum side side)
{
    static struct outcome whole;
    static struct outcome pieces;

    read_stream(stream, stream.len, false, side, &whole);
    read_stream(stream, piece, false, side, &pieces);
    assert(whole.frames == pieces.frames && whole.received_len == pieces.received_len);
    assert(whole.received == pieces.received && whole.events == pieces.events);
}

/* Inflates <frames>, which arrive in pieces, into room for <piece> bytes at a time. Stops at a bomb. */
static void inflate_frames(struct bytes frames, size_t piece, enum side side, struct outcome *out)
{
    struct websocket_reader reader = {.is_client = side == CLIENT, .allows_compression = true};
    struct websocket_inflater *inflater = websocket_inflater_take();
    struct websocket_event event;
    char *room = malloc(piece);

    assert(inflater != NULL && room != NULL);
    while ((frames.len > 0 || websocket_inflater_has_more(inflater)) &&
           out->frames != STATUS_BAD_FRAME && out->received_len < 2 * STREAM_MAX) {
        if (!websocket_inflater_has_more(inflater)) {
            size_t len = frames.len < piece ? frames.len : piece;

            memcpy(websocket_inflater_input(inflater), frames.data, len);
            websocket_inflater_fill(inflater, len);
            frames = bytes_after(frames, len);
        }
        out->frames = websocket_inflate(inflater, &reader, room, piece, &event);
        if (out->frames == STATUS_OK && event.kind == WEBSOCKET_DATA) {
            assert(event.payload.data == room && event.payload.len > 0 &&
                   event.payload.len <= piece);
            out->received = mix(out->received, event.payload);
            out->received_len += event.payload.len;
        }
    }
    websocket_inflater_return(inflater);
    free(room);
}

/* Any text must arrive unchanged, whether it is NATS or not. */
static void try_compression(struct bytes text, size_t piece)
{
    static char room[WEBSOCKET_DEFLATED_FRAME_MAX];
    struct websocket_deflater deflater = {0};
    struct outcome out = {0};
    size_t taken;

    inflate_frames(text, piece, SERVER, &(struct outcome){0});
    inflate_frames(text, piece, CLIENT, &(struct outcome){0});
    for (struct bytes rest = text; rest.len > 0; rest = bytes_after(rest, taken)) {
        struct iovec all = {.iov_base = (void *)rest.data, .iov_len = rest.len};

        inflate_frames(websocket_deflate(&deflater, &all, 1, room, &taken), piece, CLIENT, &out);
        assert(taken > 0 && out.frames != STATUS_BAD_FRAME);
    }
    assert(out.received_len == text.len && out.received == mix(0, text));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct outcome whole;
    static struct outcome pieces;
    struct bytes stream;
    size_t piece;

    if (size < 2 || size > STREAM_MAX)
        return 0;
    piece = 1 + (data[0] >> 1);
    stream = bytes_of((const char *)data + 1, size - 1);
    try_heads(size);
    if ((data[0] & 1) == 0) {
        compare_frames(stream, piece, SERVER);
        compare_frames(stream, piece, CLIENT);
        try_compression(stream, piece);
        return 0;
    }
    (void)websocket_check_response(stream, "dGhlIHNhbXBsZSBub25jZQ==");
    read_stream(stream, stream.len, true, SERVER, &whole);
    read_stream(stream, piece, true, SERVER, &pieces);
    /* Frames directly behind the request are rejected only if they arrive with it. */
    assert(whole.upgrade != WEBSOCKET_UPGRADE_DONE ||
           (pieces.upgrade == WEBSOCKET_UPGRADE_DONE && strcmp(whole.answer, pieces.answer) == 0));
    return 0;
}
