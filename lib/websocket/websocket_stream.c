#include "lib/websocket/websocket_stream.h"

#include "lib/base/minmax.h"
#include "lib/websocket/websocket.h"
#include "lib/websocket/websocket_deflate.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#define REQUEST_BYTES 4096 /* bytes read at once */
#define ANSWER_MAX ((size_t)16 << 10)
#define PIECES_MAX 64 /* pieces written at once */

/* A browser reports only whole frames, so a large one makes a slow link look dead. With its header, a frame fills one
 * TLS record. */
#define FRAME_BYTES_MAX (((uint64_t)16 << 10) - 4)

/* Frames that share a system call. Further ones would hardly ever fit into the socket. */
#define FRAMES_PER_WRITE 32

/* Compressing this much takes about half a millisecond. A write then ends as if the socket were full. */
#define DEFLATED_BYTES_PER_WRITE ((uint64_t)32 << 10)

/* A compressed frame, or the frames of small MQTT packets, are assembled in a buffer of this size. */
#define COPIED_BYTES_MAX WEBSOCKET_DEFLATED_FRAME_MAX

#define CONTROL_FRAME_MAX (WEBSOCKET_CONTROL_MAX + WEBSOCKET_MASK_BYTES)

/* Bytes to send before the payload: the rest of a frame header, a PONG or a CLOSE. */
struct preamble {
    char bytes[CONTROL_FRAME_MAX + WEBSOCKET_CLIENT_HEAD_MAX];
    uint8_t at;
    uint8_t len;
};

/* Only connections that have agreed on compression have this. */
struct compression {
    struct websocket_deflater deflater;
    struct websocket_inflater *inflater; /* NULL between messages */
};

struct websocket_state {
    struct stream below;
    struct websocket_reader reader;
    struct compression *compression; /* or NULL */
    struct preamble preamble;
    uint64_t frame_left;  /* payload bytes that the current frame still lacks */
    struct buffer unsent; /* the rest of copied frames, which the socket has not accepted */
    /* Of these frames: the writer offers these bytes again, until they count as written. */
    size_t text_left;
    char pong[CONTROL_FRAME_MAX];
    uint8_t pong_len;    /* 0: no PONG is due */
    bool has_said_close; /* CLOSE was sent: send nothing more */
    bool has_ended;      /* CLOSE was received: read nothing more */
    struct bytes close;  /* its payload, in <reader> */

    bool is_leafnode;
    bool is_mqtt;

    /* only during the upgrade */
    bool is_accepted;
    struct websocket_upgrade upgrade;
    struct buffer answer;
    enum websocket_upgrade_result result; /* once it is DONE or REFUSED, <answer> is complete */
    const char *refusal;                  /* the reason, if REFUSED */
    char key[WEBSOCKET_KEY_SIZE];         /* of a client */
    struct buffer response;               /* to a client, as far as it has arrived */
};

static struct websocket_state *websocket_state_of(const struct stream *stream)
{
    assert(websocket_stream_is(stream));
    return stream->state;
}

/* Results of the transport below are valid for this stream too. Copies the error code with them. */
static ssize_t copy_error(struct stream *stream, ssize_t result)
{
    if (result == STREAM_FAILED)
        stream->error = websocket_state_of(stream)->below.error;
    return result;
}

/* Control frames have a header of two bytes. */
static size_t mask_if_client(const struct websocket_state *state, char *frame, size_t len,
                             size_t head_len)
{
    return state->reader.is_client ? websocket_mask_frame(frame, len, head_len) : len;
}

/* --- upgrade ----------------------------------------------------------------------------------- */

static void take_request(struct websocket_state *state, struct bytes text)
{
    state->result = websocket_upgrade_input(&state->upgrade, text, &state->answer);
    state->refusal = state->upgrade.refusal;
}

void websocket_stream_take_request(struct stream *stream, struct bytes received)
{
    take_request(websocket_state_of(stream), received);
}

/* Reads once. Returns 0 when the request is complete. */
static ssize_t read_request(struct websocket_state *state)
{
    char text[REQUEST_BYTES];
    struct iovec piece = {.iov_base = text, .iov_len = sizeof text};
    ssize_t n;

    if (state->result != WEBSOCKET_UPGRADE_MORE)
        return 0;
    n = stream_read(&state->below, &piece, 1);
    if (n < 0)
        return n;
    take_request(state, bytes_of(text, (size_t)n));
    return state->result == WEBSOCKET_UPGRADE_MORE ? STREAM_AGAIN : 0;
}

static ssize_t write_answer(struct websocket_state *state)
{
    while (state->answer.len > 0) {
        struct bytes left = buffer_bytes(&state->answer);
        struct iovec piece = {.iov_base = (void *)left.data, .iov_len = left.len};
        ssize_t n = stream_write(&state->below, &piece, 1);

        if (n < 0)
            return n;
        buffer_take(&state->answer, (size_t)n);
    }
    return 0;
}

static void forget_request(struct websocket_state *state)
{
    websocket_upgrade_fini(&state->upgrade);
    buffer_fini(&state->answer);
    buffer_fini(&state->response);
}

/* Reads it byte by byte: the first frame may follow at once. Returns 0 when the response is complete. */
static ssize_t read_response(struct websocket_state *state)
{
    struct buffer *response = &state->response;
    char byte;
    struct iovec piece = {.iov_base = &byte, .iov_len = 1};

    while (response->len < 4 || memcmp(response->data + response->len - 4, "\r\n\r\n", 4) != 0) {
        ssize_t n = stream_read(&state->below, &piece, 1);

        if (n < 0)
            return n;
        buffer_put(response, bytes_of(&byte, 1));
        if (response->has_failed)
            return 0;
    }
    return 0;
}

static ssize_t exchange_as_client(struct websocket_state *state)
{
    ssize_t result = write_answer(state);

    if (result == 0)
        result = read_response(state);
    if (result < 0)
        return result;
    state->refusal = state->response.has_failed
                         ? "its WebSocket response is too long"
                         : websocket_check_response(buffer_bytes(&state->response), state->key);
    state->result = state->refusal == NULL ? WEBSOCKET_UPGRADE_DONE : WEBSOCKET_UPGRADE_REFUSED;
    return 0;
}

static ssize_t exchange_as_server(struct websocket_state *state)
{
    ssize_t result = read_request(state);

    return result == 0 ? write_answer(state) : result;
}

void websocket_stream_allow_compression(struct stream *stream)
{
    websocket_state_of(stream)->upgrade.allows_compression = true;
}

void websocket_stream_allow_subprotocol(struct stream *stream)
{
    websocket_state_of(stream)->upgrade.allows_mqtt = true;
    websocket_state_of(stream)->is_mqtt = true;
}

static bool begin_compression(struct websocket_state *state)
{
    state->compression = calloc(1, sizeof *state->compression);
    if (state->compression == NULL)
        return false;
    state->reader.allows_compression = true;
    return true;
}

ssize_t websocket_stream_accept(struct stream *stream)
{
    struct websocket_state *state = websocket_state_of(stream);
    ssize_t result =
        state->reader.is_client ? exchange_as_client(state) : exchange_as_server(state);

    if (result < 0)
        return copy_error(stream, result);
    if (state->upgrade.is_compressed && !begin_compression(state)) {
        stream->error = ENOMEM;
        return STREAM_FAILED;
    }
    state->is_leafnode = state->upgrade.is_leafnode;
    forget_request(state);
    state->is_accepted = state->result == WEBSOCKET_UPGRADE_DONE;
    if (state->is_accepted)
        return 0;
    stream->error = EPROTO;
    return STREAM_FAILED;
}

bool websocket_stream_is_leafnode(const struct stream *stream)
{
    return websocket_stream_is(stream) && websocket_state_of(stream)->is_leafnode;
}

const char *websocket_stream_refusal(const struct stream *stream)
{
    return websocket_state_of(stream)->refusal;
}

/* --- writing ----------------------------------------------------------------------------------- */

static size_t preamble_left(const struct preamble *preamble)
{
    return (size_t)(preamble->len - preamble->at);
}

static void preamble_add(struct preamble *preamble, const char *bytes, size_t len)
{
    if (preamble->at == preamble->len)
        preamble->at = preamble->len = 0;
    assert(len <= sizeof preamble->bytes - preamble->len);
    memcpy(preamble->bytes + preamble->len, bytes, len);
    preamble->len = (uint8_t)(preamble->len + len);
}

/* Between two frames, a waiting PONG goes first. */
static void move_pong_to_preamble(struct websocket_state *state)
{
    if (state->pong_len == 0 || preamble_left(&state->preamble) > 0)
        return;
    preamble_add(&state->preamble, state->pong, state->pong_len);
    state->pong_len = 0;
}

static void begin_frame(struct websocket_state *state, uint64_t len)
{
    char head[WEBSOCKET_CLIENT_HEAD_MAX];
    size_t head_len;

    state->frame_left = len;
    move_pong_to_preamble(state);
    head_len = websocket_write_head(head, state->frame_left);
    preamble_add(&state->preamble, head, mask_if_client(state, head, head_len, head_len));
}

static struct iovec preamble_piece(struct preamble *preamble)
{
    return (struct iovec){.iov_base = preamble->bytes + preamble->at,
                          .iov_len = preamble_left(preamble)};
}

/* Collects up to <len> bytes of <pieces>, from the offset <at>. Returns the number of pieces in <out>, which may be the
 * same array. */
static size_t gather_bytes(const struct iovec *pieces, size_t count, size_t at, size_t len,
                           struct iovec *out)
{
    size_t n = 0;

    for (size_t i = 0; i < count && len > 0; i++) {
        size_t skipped = min_of(at, pieces[i].iov_len);
        size_t taken = min_of(len, pieces[i].iov_len - skipped);

        if (taken > 0)
            out[n++] =
                (struct iovec){.iov_base = (char *)pieces[i].iov_base + skipped, .iov_len = taken};
        at -= skipped;
        len -= taken;
    }
    return n;
}

/* Accounts for <n> written bytes. Returns how many of them were payload. */
static size_t consume_written(struct websocket_state *state, size_t n)
{
    size_t before = preamble_left(&state->preamble);
    size_t from_preamble = n < before ? n : before;

    state->preamble.at = (uint8_t)(state->preamble.at + from_preamble);
    state->frame_left -= n - from_preamble;
    return n - from_preamble;
}

/* Writes the preamble and a waiting PONG. Returns 0 if nothing is left, or a negative result of stream.h. */
static ssize_t write_control_frames(struct websocket_state *state)
{
    for (;;) {
        struct iovec piece;
        ssize_t n;

        move_pong_to_preamble(state);
        piece = preamble_piece(&state->preamble);
        if (piece.iov_len == 0)
            return 0;
        n = stream_write(&state->below, &piece, 1);
        if (n < 0)
            return n;
        consume_written(state, (size_t)n);
    }
}

/* In the middle of a frame the PONG has to wait; write_frame() sends it afterwards. */
static void send_pong(struct websocket_state *state)
{
    if (state->frame_left == 0 && !state->has_said_close)
        (void)write_control_frames(state);
}

/* Writes the rest of the current frame, or a new one. Over plain TCP, further frames follow in the same system call.
 * TLS keeps what the socket refuses, and must get the same bytes again, so it gets only the frame that has begun. */
static ssize_t write_frame(struct stream *stream, const struct iovec *pieces, size_t count)
{
    struct websocket_state *state = websocket_state_of(stream);
    size_t offered = stream_total_bytes(pieces, count);
    struct iovec all[PIECES_MAX + 2 * FRAMES_PER_WRITE];
    char heads[FRAMES_PER_WRITE - 1][WEBSOCKET_HEAD_MAX];
    size_t used = 0;
    size_t written = 0;
    ssize_t n;

    if (state->frame_left == 0)
        begin_frame(state, min_of(offered, FRAME_BYTES_MAX));
    if (preamble_left(&state->preamble) > 0)
        all[used++] = preamble_piece(&state->preamble);
    used += gather_bytes(pieces, count, 0, state->frame_left, all + used);
    if (state->below.transport == NULL && !state->reader.is_client && !state->is_mqtt &&
        state->pong_len == 0) {
        for (size_t i = 0, at = state->frame_left; i < FRAMES_PER_WRITE - 1 && at < offered;
             i++, at += FRAME_BYTES_MAX) {
            size_t len = min_of(offered - at, FRAME_BYTES_MAX);

            all[used++] = (struct iovec){.iov_base = heads[i],
                                         .iov_len = websocket_write_head(heads[i], len)};
            used += gather_bytes(pieces, count, at, len, all + used);
        }
    }
    n = stream_write(&state->below, all, used);
    if (n < 0)
        return copy_error(stream, n);

    /* Begin each further frame that the socket has reached, with the same header as above. */
    for (size_t left = (size_t)n; left > 0;) {
        size_t of_frame = min_of(left, preamble_left(&state->preamble) + state->frame_left);

        written += consume_written(state, of_frame);
        left -= of_frame;
        if (left > 0)
            begin_frame(state, min_of(offered - written, FRAME_BYTES_MAX));
    }
    send_pong(state);
    return written == 0 ? STREAM_AGAIN : (ssize_t)written;
}

/* Returns the length of the MQTT packet that begins <at> bytes into <pieces>, or 0 if its fixed header is incomplete
 * (MQTT 3.1.1, section 2.2.3). */
static size_t mqtt_packet_len(const struct iovec *pieces, size_t count, size_t at)
{
    size_t body_len = 0;

    for (size_t digits = 1; digits <= 4; digits++) {
        unsigned char digit;

        for (at++; count > 0 && at >= pieces->iov_len; pieces++, count--)
            at -= pieces->iov_len;
        if (count == 0)
            break;
        digit = ((const unsigned char *)pieces->iov_base)[at];
        body_len |= (size_t)(digit & 0x7f) << 7 * (digits - 1);
        if (digit < 0x80)
            return 1 + digits + body_len;
    }
    return 0;
}

/* Copies as many whole MQTT packets as fit into <room>, each in its own frame. Sets *text_len to their length. */
static struct bytes frame_mqtt_packets(const struct iovec *pieces, size_t count,
                                       char room[COPIED_BYTES_MAX], size_t *text_len)
{
    size_t offered = stream_total_bytes(pieces, count), used = 0, at = 0, len;

    *text_len = 0;
    while ((len = mqtt_packet_len(pieces, count, at)) > 0 && *text_len + len <= offered &&
           used + WEBSOCKET_HEAD_MAX + len <= COPIED_BYTES_MAX) {
        used += websocket_write_head(room + used, len);
        *text_len += len;
        while (len > 0 && count > 0) {
            size_t n = min_of(len, pieces->iov_len - at);

            memcpy(room + used, (const char *)pieces->iov_base + at, n);
            used += n;
            len -= n;
            at += n;
            if (at == pieces->iov_len) {
                pieces++;
                count--;
                at = 0;
            }
        }
    }
    return bytes_of(room, used);
}

/* Makes frames from the first bytes of <pieces>, and keeps what the socket does not accept. Not inlined, so that other
 * connections do not pay for its large stack frame. */
__attribute__((noinline)) static ssize_t
begin_copied_frames(struct websocket_state *state, const struct iovec *pieces, size_t count)
{
    char room[COPIED_BYTES_MAX];
    ssize_t n = write_control_frames(state);
    struct bytes frames;

    if (n < 0)
        return n;
    if (state->is_mqtt)
        frames = frame_mqtt_packets(pieces, count, room, &state->text_left);
    else
        frames = websocket_deflate(&state->compression->deflater, pieces, count, room,
                                   &state->text_left);
    n = stream_write(&state->below,
                     &(struct iovec){.iov_base = (void *)frames.data, .iov_len = frames.len}, 1);
    state->frame_left = frames.len - (n > 0 ? (size_t)n : 0);
    if (state->frame_left > 0)
        buffer_put(&state->unsent, bytes_after(frames, frames.len - state->frame_left));
    return n;
}

/* The same contract as write_frame(). The text of the frames counts as written when all of them are. */
static ssize_t write_copied_frames(struct stream *stream, const struct iovec *pieces, size_t count)
{
    struct websocket_state *state = websocket_state_of(stream);
    struct bytes unsent = buffer_bytes(&state->unsent);
    size_t written;
    ssize_t n = 0;

    if (state->text_left == 0) {
        n = begin_copied_frames(state, pieces, count);
    } else if (unsent.len > 0) {
        n = stream_write(&state->below,
                         &(struct iovec){.iov_base = (void *)unsent.data, .iov_len = unsent.len},
                         1);
        if (n > 0)
            buffer_take(&state->unsent, (size_t)n);
        state->frame_left = state->unsent.len;
    }
    if (state->unsent.has_failed) {
        stream->error = ENOMEM;
        return STREAM_FAILED;
    }
    if (n < 0 || state->frame_left > 0)
        return n < 0 ? copy_error(stream, n) : STREAM_AGAIN;
    written = min_of(stream_total_bytes(pieces, count), state->text_left);
    state->text_left -= written;
    send_pong(state);
    return (ssize_t)written;
}

/* The same contract as write_frame(). MQTT allows several packets in a frame, but Paho C then leaves all but the first
 * unread until more data arrives. Small packets are copied, so that their frames share a system call. */
static ssize_t write_mqtt_frames(struct stream *stream, const struct iovec *pieces, size_t count)
{
    struct websocket_state *state = websocket_state_of(stream);

    if (state->text_left > 0)
        return write_copied_frames(stream, pieces, count);
    if (state->frame_left == 0) {
        size_t len = mqtt_packet_len(pieces, count, 0);

        if (len == 0)
            return STREAM_AGAIN;
        if (len < stream_total_bytes(pieces, count) && len <= COPIED_BYTES_MAX / 2)
            return write_copied_frames(stream, pieces, count);
        begin_frame(state, len);
    }
    return write_frame(stream, pieces, count);
}

/* Writes frame after frame until the socket is full: callers take a short write as a sign of that. */
static ssize_t write_frames(struct stream *stream, const struct iovec *pieces, size_t count)
{
    struct websocket_state *state = websocket_state_of(stream);
    struct iovec rest[PIECES_MAX] = {0}; /* for clang-tidy */
    uint64_t deflated_before = state->compression == NULL ? 0 : websocket_deflated_bytes();
    ssize_t written = 0;

    if (state->has_said_close)
        return STREAM_CLOSED;
    count = gather_bytes(pieces, min_of(count, PIECES_MAX), 0, SIZE_MAX, rest);
    while (count > 0) {
        ssize_t n = state->is_mqtt               ? write_mqtt_frames(stream, rest, count)
                    : state->compression != NULL ? write_copied_frames(stream, rest, count)
                                                 : write_frame(stream, rest, count);

        if (n < 0)
            return written > 0 ? written : n; /* the next write reports the error again */
        written += n;
        if (state->frame_left > 0 ||
            (state->compression != NULL &&
             websocket_deflated_bytes() - deflated_before >= DEFLATED_BYTES_PER_WRITE))
            break;
        count = gather_bytes(rest, count, (size_t)n, SIZE_MAX, rest);
    }
    return written;
}

ssize_t websocket_stream_say_close(struct stream *stream, uint16_t code, struct bytes reason)
{
    struct websocket_state *state = stream->state;
    char close[CONTROL_FRAME_MAX];
    ssize_t result;
    size_t len;

    if (!websocket_stream_is(stream) || !state->is_accepted || state->frame_left > 0)
        return STREAM_CLOSED;
    result = write_control_frames(state);
    if (result != 0 || state->has_said_close)
        return result;
    state->has_said_close = true;
    len = state->has_ended ? websocket_write_close_reply(close, state->close)
                           : websocket_write_close(close, code, reason);
    preamble_add(&state->preamble, close, mask_if_client(state, close, len, 2));
    return write_control_frames(state);
}

/* --- reading ----------------------------------------------------------------------------------- */

static void handle_control(struct websocket_state *state, const struct websocket_event *event)
{
    if (event->kind == WEBSOCKET_PING)
        state->pong_len = (uint8_t)mask_if_client(
            state, state->pong, websocket_write_pong(state->pong, event->payload), 2);
    if (event->kind != WEBSOCKET_CLOSE)
        return;
    state->has_ended = true;
    state->close = event->payload;
}

static struct websocket_inflater *inflater_of(const struct websocket_state *state)
{
    return state->compression == NULL ? NULL : state->compression->inflater;
}

/* Decodes the frames of <in>, which is at <out>, or those that the inflater holds. Returns the number of payload bytes,
 * or a negative result of stream.h. */
static ssize_t decode_frames(struct stream *stream, struct bytes in, char *out, size_t room)
{
    struct websocket_state *state = websocket_state_of(stream);
    struct websocket_inflater *inflater = inflater_of(state);
    struct websocket_event event;
    size_t len = 0;
    enum status st = STATUS_OK;

    while (len < room) {
        st = inflater == NULL
                 ? websocket_next(&state->reader, &in, &event)
                 : websocket_inflate(inflater, &state->reader, out + len, room - len, &event);
        if (st != STATUS_OK)
            break;
        if (event.kind == WEBSOCKET_DATA) {
            if (inflater == NULL)
                websocket_unmask(&event, out + len);
            len += event.payload.len;
        } else {
            handle_control(state, &event);
        }
        if (state->has_ended) /* deliver the data that came before the CLOSE first */
            return len > 0 ? (ssize_t)len : STREAM_CLOSED;
    }
    if (st != STATUS_BAD_FRAME) {
        send_pong(state);
        return len > 0 ? (ssize_t)len : STREAM_AGAIN;
    }
    stream->error = EBADMSG;
    return STREAM_FAILED;
}

/* Reads from the socket only when the last input is used up. */
static ssize_t read_deflated_frames(struct stream *stream, const struct iovec *piece)
{
    struct websocket_state *state = websocket_state_of(stream);
    const struct websocket_reader *reader = &state->reader;
    struct websocket_inflater *inflater =
        inflater_of(state) != NULL ? inflater_of(state) : websocket_inflater_take();
    ssize_t n = 0;

    if (inflater == NULL) {
        stream->error = ENOMEM;
        return STREAM_FAILED;
    }
    state->compression->inflater = inflater;
    if (!websocket_inflater_has_more(inflater)) {
        struct iovec input = {.iov_base = websocket_inflater_input(inflater),
                              .iov_len = WEBSOCKET_INFLATER_INPUT_BYTES};

        n = copy_error(stream, stream_read(&state->below, &input, 1));
        websocket_inflater_fill(inflater, n > 0 ? (size_t)n : 0);
    }
    if (n >= 0)
        n = decode_frames(stream, bytes_of("", 0), piece->iov_base, piece->iov_len);
    if (!websocket_inflater_has_more(inflater) &&
        !(reader->is_compressed && (reader->is_amid_message || reader->is_amid_frame))) {
        websocket_inflater_return(inflater);
        state->compression->inflater = NULL;
    }
    return n;
}

/* Returns STREAM_AGAIN if a read brought only headers or control frames, so that a peer that sends nothing else cannot
 * keep the loop busy. */
static ssize_t read_frames(struct stream *stream, const struct iovec *pieces, size_t count)
{
    ssize_t n;

    assert(count > 0);
    (void)count;
    if (websocket_state_of(stream)->has_ended)
        return STREAM_CLOSED;
    if (websocket_state_of(stream)->compression != NULL)
        return read_deflated_frames(stream, pieces);
    n = stream_read(&websocket_state_of(stream)->below, pieces, 1);
    return n < 0 ? copy_error(stream, n)
                 : decode_frames(stream, bytes_of(pieces->iov_base, (size_t)n), pieces->iov_base,
                                 SIZE_MAX);
}

/* --- the transport ----------------------------------------------------------------------------- */

/* After CLOSE was received, the next read returns STREAM_CLOSED. epoll will not report that. */
static bool has_buffered(const struct stream *stream)
{
    const struct websocket_state *state = websocket_state_of(stream);

    return state->has_ended || stream_has_buffered(&state->below) ||
           (inflater_of(state) != NULL && websocket_inflater_has_more(inflater_of(state)));
}

static bool wants_write(const struct stream *stream)
{
    const struct websocket_state *state = websocket_state_of(stream);

    return state->answer.len > 0 || stream_wants_write(&state->below);
}

static void shutdown_write(struct stream *stream)
{
    stream_shutdown_write(&websocket_state_of(stream)->below);
}

static void release_websocket(struct stream *stream)
{
    struct websocket_state *state = websocket_state_of(stream);

    forget_request(state);
    buffer_fini(&state->unsent);
    if (state->compression != NULL) {
        websocket_inflater_return(state->compression->inflater);
        free(state->compression);
    }
    if (state->below.transport != NULL)
        state->below.transport->release(&state->below);
    free(state);
}

static size_t memory_bytes(const struct stream *stream)
{
    const struct websocket_state *state = websocket_state_of(stream);
    const struct compression *c = state->compression;
    size_t parser_bytes = 2 * state->upgrade.bytes; /* its buffer grows by doubling */
    size_t bytes =
        sizeof *state + parser_bytes + state->unsent.cap + stream_memory_bytes(&state->below);

    if (c == NULL)
        return bytes;
    return bytes + sizeof *c + (c->inflater == NULL ? 0 : WEBSOCKET_INFLATER_BYTES);
}

static const struct stream_transport transport = {.read = read_frames,
                                                  .write = write_frames,
                                                  .has_buffered = has_buffered,
                                                  .wants_write = wants_write,
                                                  .shutdown_write = shutdown_write,
                                                  .memory_bytes = memory_bytes,
                                                  .release = release_websocket};

bool websocket_stream_is(const struct stream *stream)
{
    return stream->transport == &transport;
}

struct stream *websocket_stream_below(struct stream *stream)
{
    return websocket_stream_is(stream) ? &websocket_state_of(stream)->below : stream;
}

static void set_transport(struct stream *stream, struct websocket_state *state)
{
    state->result = WEBSOCKET_UPGRADE_MORE;
    buffer_init(&state->unsent, COPIED_BYTES_MAX);
    state->below = *stream;
    stream->transport = &transport;
    stream->state = state;
}

bool websocket_stream_begin(struct stream *stream, const struct origin_policy *policy)
{
    struct websocket_state *state = calloc(1, sizeof *state);

    if (state == NULL)
        return false;
    if (!websocket_upgrade_init(&state->upgrade, policy)) {
        free(state);
        return false;
    }
    buffer_init(&state->answer, ANSWER_MAX);
    set_transport(stream, state);
    return true;
}

bool websocket_stream_connect(struct stream *stream, const char *url)
{
    struct websocket_state *state = calloc(1, sizeof *state);

    if (state == NULL)
        return false;
    state->reader.is_client = true;
    buffer_init(&state->answer, ANSWER_MAX);
    buffer_init(&state->response, ANSWER_MAX);
    if (!websocket_request(url, state->key, &state->answer) || state->answer.has_failed) {
        buffer_fini(&state->answer);
        free(state);
        return false;
    }
    set_transport(stream, state);
    return true;
}
