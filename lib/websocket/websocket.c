#include "lib/websocket/websocket.h"

#include "lib/base/utf8.h"

#include <assert.h>

#define FIN 0x80
#define RESERVED 0x70
#define OPCODE 0x0f
#define MASKED 0x80
#define LENGTH 0x7f
#define LENGTH_IN_2 126 /* the length is in the next two bytes */
#define LENGTH_IN_8 127
#define MASK_BYTES WEBSOCKET_MASK_BYTES

enum opcode {
    OPCODE_CONTINUATION = 0,
    OPCODE_TEXT = 1,
    OPCODE_BINARY = 2,
    OPCODE_CLOSE = 8,
    OPCODE_PING = 9,
    OPCODE_PONG = 10
};

enum code {
    CODE_NORMAL = 1000,
    CODE_GOING_AWAY = 1001,
    CODE_PROTOCOL_ERROR = 1002,
    CODE_BAD_TEXT = 1007,
    CODE_POLICY = 1008,
    CODE_TOO_BIG = 1009,
    CODE_INTERNAL = 1011
};

static_assert(WEBSOCKET_CONTROL_PAYLOAD_MAX < LENGTH_IN_2, "its length fits into one byte");

/* --- frame headers ----------------------------------------------------------------------------- */

static enum opcode opcode_of(const struct websocket_reader *reader)
{
    return reader->head[0] & OPCODE;
}

static bool is_control(enum opcode opcode)
{
    return opcode >= OPCODE_CLOSE;
}

static size_t extended_length_bytes(unsigned char second)
{
    unsigned length = second & LENGTH;

    return length == LENGTH_IN_2 ? 2 : length == LENGTH_IN_8 ? 8 : 0;
}

static bool has_mask(const struct websocket_reader *reader)
{
    return (reader->head[1] & MASKED) != 0;
}

/* Checks the first two bytes of a frame. */
static bool is_valid_frame_start(const struct websocket_reader *reader)
{
    enum opcode opcode = opcode_of(reader);
    bool is_final = (reader->head[0] & FIN) != 0;
    bool begins_message = opcode == OPCODE_TEXT || opcode == OPCODE_BINARY;
    unsigned allowed = begins_message && reader->allows_compression ? WEBSOCKET_COMPRESSED : 0;

    if ((reader->head[0] & RESERVED & ~allowed) != 0 || has_mask(reader) == reader->is_client)
        return false;
    switch (opcode) {
    case OPCODE_CONTINUATION:
        return reader->is_amid_message;
    case OPCODE_TEXT:
    case OPCODE_BINARY:
        return !reader->is_amid_message;
    case OPCODE_CLOSE:
    case OPCODE_PING:
    case OPCODE_PONG:
        return is_final && (reader->head[1] & LENGTH) <= WEBSOCKET_CONTROL_PAYLOAD_MAX;
    }
    return false;
}

static uint64_t read_length(const unsigned char *head)
{
    size_t bytes = extended_length_bytes(head[1]);
    uint64_t length = bytes == 0 ? head[1] & LENGTH : 0;

    for (size_t i = 0; i < bytes; i++)
        length = length << 8 | head[2 + i];
    return length;
}

/* Starts the payload once the header is complete. */
static enum status begin_frame(struct websocket_reader *reader)
{
    reader->payload_left = read_length(reader->head);
    if (reader->payload_left >> 63 != 0)
        return STATUS_BAD_FRAME;
    if (!is_control(opcode_of(reader)) && !reader->is_amid_message) {
        reader->is_compressed = (reader->head[0] & WEBSOCKET_COMPRESSED) != 0;
        reader->has_no_data = true;
    }
    if (!is_control(opcode_of(reader)))
        reader->is_amid_message = (reader->head[0] & FIN) == 0;
    reader->is_amid_frame = true;
    reader->control_len = 0;
    reader->mask_at = 0;
    return STATUS_OK;
}

/* The length of the header, as far as it is known. */
static size_t expected_head_len(const struct websocket_reader *reader)
{
    return reader->head_len < 2
               ? 2
               : 2 + extended_length_bytes(reader->head[1]) + (has_mask(reader) ? MASK_BYTES : 0);
}

static enum status read_head(struct websocket_reader *reader, struct bytes *in)
{
    while (reader->head_len < expected_head_len(reader)) {
        if (in->len == 0)
            return STATUS_MORE;
        reader->head[reader->head_len++] = (unsigned char)in->data[0];
        *in = bytes_after(*in, 1);
        if (reader->head_len == 2 && !is_valid_frame_start(reader))
            return STATUS_BAD_FRAME;
    }
    return begin_frame(reader);
}

/* --- payloads ---------------------------------------------------------------------------------- */

/* Copies the mask, rotated so that the next byte comes first. */
static void copy_mask(const struct websocket_reader *reader, unsigned char mask[MASK_BYTES])
{
    static const unsigned char none[MASK_BYTES];
    const unsigned char *whole =
        has_mask(reader) ? reader->head + reader->head_len - MASK_BYTES : none;

    for (size_t i = 0; i < MASK_BYTES; i++)
        mask[i] = whole[(reader->mask_at + i) % MASK_BYTES];
}

/* Takes as much of the frame's payload as *in has. */
static struct bytes take_payload(struct websocket_reader *reader, struct bytes *in)
{
    size_t len = in->len < reader->payload_left ? in->len : (size_t)reader->payload_left;
    struct bytes taken = bytes_of(in->data, len);

    *in = bytes_after(*in, len);
    reader->payload_left -= len;
    reader->mask_at = (uint8_t)((reader->mask_at + len) % MASK_BYTES);
    return taken;
}

static void end_frame(struct websocket_reader *reader)
{
    reader->is_amid_frame = false;
    reader->head_len = 0;
}

/* STATUS_MORE: no payload has arrived. */
static enum status read_data(struct websocket_reader *reader, struct bytes *in,
                             struct websocket_event *event)
{
    event->kind = WEBSOCKET_DATA;
    copy_mask(reader, event->mask);
    event->payload = take_payload(reader, in);
    event->is_first = reader->has_no_data;
    if (event->payload.len > 0)
        reader->has_no_data = false;
    if (reader->payload_left == 0)
        end_frame(reader);
    return event->payload.len > 0 ? STATUS_OK : STATUS_MORE;
}

/* STATUS_MORE: the frame is incomplete. */
static enum status read_control(struct websocket_reader *reader, struct bytes *in,
                                struct websocket_event *event)
{
    static const enum websocket_event_kind kinds[] = {[OPCODE_CLOSE] = WEBSOCKET_CLOSE,
                                                      [OPCODE_PING] = WEBSOCKET_PING,
                                                      [OPCODE_PONG] = WEBSOCKET_PONG};
    char *control = (char *)reader->control;

    event->kind = kinds[opcode_of(reader)];
    copy_mask(reader, event->mask);
    event->payload = take_payload(reader, in);
    websocket_unmask(event, control + reader->control_len);
    reader->control_len = (uint8_t)(reader->control_len + event->payload.len);
    event->payload = bytes_of(control, reader->control_len);
    if (reader->payload_left > 0)
        return STATUS_MORE;
    end_frame(reader);
    return STATUS_OK;
}

static enum status next_event(struct websocket_reader *reader, struct bytes *in,
                              struct websocket_event *event)
{
    enum status st;

    do {
        st = reader->is_amid_frame ? STATUS_OK : read_head(reader, in);
        if (st != STATUS_OK)
            return st;
        st = is_control(opcode_of(reader)) ? read_control(reader, in, event)
                                           : read_data(reader, in, event);
    } while (st == STATUS_MORE && in->len > 0);
    return st;
}

enum status websocket_next(struct websocket_reader *reader, struct bytes *in,
                           struct websocket_event *event)
{
    enum status st = reader->has_failed ? STATUS_BAD_FRAME : next_event(reader, in, event);

    reader->has_failed = st == STATUS_BAD_FRAME;
    return st;
}

void websocket_unmask(const struct websocket_event *event, char *out)
{
    const char *in = event->payload.data;
    size_t len = event->payload.len;
    uint64_t mask;
    size_t i = 0;

    memcpy(&mask, event->mask, MASK_BYTES);
    memcpy((char *)&mask + MASK_BYTES, event->mask, MASK_BYTES);
    for (; len - i >= sizeof mask; i += sizeof mask) {
        uint64_t word;

        memcpy(&word, in + i, sizeof word);
        word ^= mask;
        memcpy(out + i, &word, sizeof word);
    }
    for (; i < len; i++)
        out[i] = (char)(in[i] ^ event->mask[i % MASK_BYTES]);
}

/* --- writing ----------------------------------------------------------------------------------- */

static void write_number(char *out, uint64_t number, size_t bytes)
{
    for (size_t i = bytes; i > 0; i--, number >>= 8)
        out[i - 1] = (char)(number & 0xff);
}

size_t websocket_write_head(char out[WEBSOCKET_HEAD_MAX], uint64_t payload_len)
{
    size_t bytes = payload_len < LENGTH_IN_2 ? 0 : payload_len <= UINT16_MAX ? 2 : 8;

    out[0] = (char)(FIN | OPCODE_BINARY);
    out[1] = (char)(bytes == 0 ? payload_len : bytes == 2 ? LENGTH_IN_2 : LENGTH_IN_8);
    write_number(out + 2, payload_len, bytes);
    return 2 + bytes;
}

size_t websocket_mask_frame(char *frame, size_t len, size_t head_len)
{
    frame[1] = (char)((unsigned char)frame[1] | MASKED);
    memmove(frame + head_len + MASK_BYTES, frame + head_len, len - head_len);
    memset(frame + head_len, 0, MASK_BYTES);
    return len + MASK_BYTES;
}

static size_t write_control(char out[WEBSOCKET_CONTROL_MAX], enum opcode opcode,
                            struct bytes payload)
{
    assert(payload.len <= WEBSOCKET_CONTROL_PAYLOAD_MAX);
    out[0] = (char)(FIN | (unsigned)opcode);
    out[1] = (char)payload.len;
    if (payload.len > 0)
        memcpy(out + 2, payload.data, payload.len);
    return 2 + payload.len;
}

size_t websocket_write_pong(char out[WEBSOCKET_CONTROL_MAX], struct bytes payload)
{
    return write_control(out, OPCODE_PONG, payload);
}

size_t websocket_write_close(char out[WEBSOCKET_CONTROL_MAX], uint16_t code, struct bytes reason)
{
    static const char cut[] = "...";
    char payload[WEBSOCKET_CONTROL_PAYLOAD_MAX];
    size_t room = sizeof payload - 2;
    size_t len = reason.len < room ? reason.len : room;

    write_number(payload, code, 2);
    if (len > 0)
        memcpy(payload + 2, reason.data, len);
    if (len < reason.len)
        memcpy(payload + sizeof payload - (sizeof cut - 1), cut, sizeof cut - 1);
    return write_control(out, OPCODE_CLOSE, bytes_of(payload, 2 + len));
}

/* --- closing ----------------------------------------------------------------------------------- */

/* Codes that may be sent in a frame. The others are reserved, for example for connections that
 * end without a CLOSE. */
static bool is_valid_close_code(unsigned code)
{
    return (code >= 1000 && code <= 1014 && code != 1004 && code != 1005 && code != 1006) ||
           (code >= 3000 && code <= 4999);
}

size_t websocket_write_close_reply(char out[WEBSOCKET_CONTROL_MAX], struct bytes payload)
{
    unsigned code;

    if (payload.len == 0)
        return write_control(out, OPCODE_CLOSE, payload);
    code = payload.len < 2
               ? 0
               : (unsigned)(unsigned char)payload.data[0] << 8 | (unsigned char)payload.data[1];
    if (!is_valid_close_code(code))
        return websocket_write_close(out, CODE_PROTOCOL_ERROR, bytes_of("", 0));
    if (!utf8_is_valid(bytes_after(payload, 2)))
        return websocket_write_close(out, CODE_BAD_TEXT, bytes_of("", 0));
    return write_control(out, OPCODE_CLOSE, payload);
}

/* The same codes as nats-server, except where that uses a code that must not be sent. */
uint16_t websocket_close_code(enum status st)
{
    static const uint16_t codes[] = {
        [STATUS_PEER_CLOSED] = CODE_NORMAL,
        [STATUS_PEER_ERROR] = CODE_NORMAL,
        [STATUS_SHUTDOWN] = CODE_GOING_AWAY,
        [STATUS_STALE] = CODE_GOING_AWAY,
        [STATUS_BAD_FRAME] = CODE_PROTOCOL_ERROR,
        [STATUS_UNKNOWN_OPERATION] = CODE_PROTOCOL_ERROR,
        [STATUS_BAD_ARGUMENTS] = CODE_PROTOCOL_ERROR,
        [STATUS_BAD_CONNECT] = CODE_PROTOCOL_ERROR,
        [STATUS_BAD_PROTOCOL_VERSION] = CODE_PROTOCOL_ERROR,
        [STATUS_PROTOCOL_ORDER] = CODE_PROTOCOL_ERROR,
        [STATUS_LINE_TOO_LONG] = CODE_POLICY,
        [STATUS_NOT_AUTHORIZED] = CODE_POLICY,
        [STATUS_TOO_MANY_CONNECTIONS] = CODE_POLICY,
        [STATUS_ADDRESS_BLOCKED] = CODE_POLICY,
        [STATUS_NODE_FULL] = CODE_POLICY,
        [STATUS_AUTH_TIMEOUT] = CODE_POLICY,
        [STATUS_AUTH_EXPIRED] = CODE_POLICY,
        [STATUS_TOO_MANY_SUBSCRIPTIONS] = CODE_POLICY,
        [STATUS_SLOW_PENDING] = CODE_POLICY,
        [STATUS_SLOW_DEADLINE] = CODE_POLICY,
        [STATUS_PAYLOAD_TOO_LARGE] = CODE_TOO_BIG,
    };

    return st < sizeof codes / sizeof codes[0] && codes[st] != 0 ? codes[st] : CODE_INTERNAL;
}
