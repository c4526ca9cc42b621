#include "lib/http_nats/http_session.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#define READ_BYTES ((size_t)16 << 10)
#define CONVERT_BYTES ((size_t)32 << 10)     /* of NATS text, for one write */
#define SCRATCH_BYTES_KEPT ((size_t)1 << 20) /* a larger buffer is freed after use */

struct http_state {
    struct stream below;
    struct http_session session;
    const struct http_host *host;
    struct buffer partial; /* the beginning of an incomplete operation of the broker */
    /* Bytes of the caller that are converted, but count as written only when session.out is empty. So the caller sees
     * that the socket is full, and calls again. */
    size_t converted;
    bool has_said_close;
};

static struct http_state *http_state_of(const struct stream *stream)
{
    assert(http_stream_is(stream));
    return stream->state;
}

static ssize_t copy_error(struct stream *stream, ssize_t result)
{
    stream->error = http_state_of(stream)->below.error;
    return result;
}

static ssize_t fail_without_memory(struct stream *stream)
{
    stream->error = ENOMEM;
    return STREAM_FAILED;
}

/* --- reading ----------------------------------------------------------------------------------- */

/* Whether the next request must wait for the broker, or until the client has read the last response. */
static bool is_waiting(const struct http_state *state)
{
    enum http_phase phase = state->session.phase;

    return phase == HTTP_IN_LOGIN || phase == HTTP_IN_SENT || phase == HTTP_IN_REPLY ||
           (phase == HTTP_IN_HEAD && state->converted > 0);
}

static bool has_unparsed(const struct http_session *s)
{
    return s->exchange != NULL && s->exchange->in.len > s->exchange->head_len;
}

/* The input of a reader is discarded. */
static ssize_t receive(struct http_state *state)
{
    char text[READ_BYTES];
    struct iovec piece = {.iov_base = text, .iov_len = sizeof text};
    ssize_t n = stream_read(&state->below, &piece, 1);

    if (n > 0 && state->session.exchange != NULL)
        buffer_put(&state->session.exchange->in, bytes_of(text, (size_t)n));
    return n;
}

static ssize_t read_requests(struct stream *stream, const struct iovec *pieces, size_t count)
{
    struct http_state *state = http_state_of(stream);
    struct http_session *s = &state->session;
    size_t len;

    (void)count;
    if (s->to_broker.len == 0 && s->phase != HTTP_IS_OVER && !is_waiting(state)) {
        ssize_t n = has_unparsed(s) ? 0 : receive(state);

        if (n < 0)
            return copy_error(stream, n);
        http_to_nats(s);
    }
    if (s->to_broker.has_failed || (s->exchange != NULL && s->exchange->in.has_failed))
        return fail_without_memory(stream);
    len = s->to_broker.len < pieces->iov_len ? s->to_broker.len : pieces->iov_len;
    if (len == 0)
        return s->phase == HTTP_IS_OVER ? STREAM_CLOSED : STREAM_AGAIN;
    memcpy(pieces->iov_base, buffer_bytes(&s->to_broker).data, len);
    buffer_take(&s->to_broker, len);
    return (ssize_t)len;
}

static bool has_buffered(const struct stream *stream)
{
    const struct http_state *state = http_state_of(stream);
    const struct http_session *s = &state->session;

    return s->to_broker.len > 0 || s->to_broker.has_failed || s->phase == HTTP_IS_OVER ||
           (!is_waiting(state) && (has_unparsed(s) || stream_has_buffered(&state->below)));
}

static bool is_busy(const struct stream *stream)
{
    return is_waiting(http_state_of(stream)) && !has_buffered(stream);
}

/* --- writing ----------------------------------------------------------------------------------- */

/* Writes session.out and then <events>, and keeps what the socket does not accept. Returns 0 if nothing is left. */
static ssize_t send_text(struct stream *stream, struct bytes events)
{
    struct http_state *state = http_state_of(stream);
    struct buffer *out = &state->session.out;
    struct iovec pieces[] = {{(void *)buffer_bytes(out).data, out->len},
                             {(void *)events.data, events.len}};
    size_t first = out->len == 0;
    size_t count = (size_t)(out->len > 0) + (events.len > 0);
    ssize_t n;
    size_t of_out;

    if (out->has_failed)
        return fail_without_memory(stream);
    n = count == 0 ? 0 : stream_write(&state->below, pieces + first, count);
    if (n < 0 && n != STREAM_AGAIN)
        return copy_error(stream, n);
    n = n < 0 ? 0 : n;
    of_out = (size_t)n < out->len ? (size_t)n : out->len;
    buffer_take(out, of_out);
    buffer_put(out, bytes_after(events, (size_t)n - of_out));
    return out->has_failed ? fail_without_memory(stream) : out->len > 0 ? STREAM_AGAIN : 0;
}

static void reuse(struct buffer *scratch)
{
    if (scratch->has_failed || scratch->cap > SCRATCH_BYTES_KEPT)
        buffer_fini(scratch);
    scratch->len = 0;
    scratch->max = SIZE_MAX / 2;
}

/* Appends up to CONVERT_BYTES of <pieces>, from <offset> on. Returns how many. */
static size_t gather(const struct iovec *pieces, size_t count, size_t offset, struct buffer *out)
{
    size_t done = 0;

    for (size_t i = 0; i < count && done < CONVERT_BYTES; i++) {
        size_t skipped = offset < pieces[i].iov_len ? offset : pieces[i].iov_len;
        size_t len = pieces[i].iov_len - skipped;

        len = len < CONVERT_BYTES - done ? len : CONVERT_BYTES - done;
        buffer_put(out, bytes_of((const char *)pieces[i].iov_base + skipped, len));
        offset -= skipped;
        done += len;
    }
    return done;
}

/* Converts and sends the next part of <pieces>, and sets state->converted. */
static ssize_t convert(struct stream *stream, const struct iovec *pieces, size_t count,
                       size_t offset)
{
    struct http_state *state = http_state_of(stream);
    struct http_scratch *scratch = state->host->scratch(state->session.arg);
    struct buffer *text = state->partial.len > 0 ? &state->partial : &scratch->text;
    struct bytes rest;

    reuse(&scratch->text);
    reuse(&scratch->events);
    state->converted = gather(pieces, count, offset, text);
    if (text->has_failed)
        return fail_without_memory(stream);
    rest = http_from_nats(&state->session, buffer_bytes(text), &scratch->events);
    if (text == &state->partial)
        buffer_take(text, text->len - rest.len);
    else
        buffer_put(&state->partial, rest);
    if (state->partial.has_failed || scratch->events.has_failed)
        return fail_without_memory(stream);
    return send_text(stream, buffer_bytes(&scratch->events));
}

static ssize_t write_answers(struct stream *stream, const struct iovec *pieces, size_t count)
{
    struct http_state *state = http_state_of(stream);
    ssize_t result = send_text(stream, bytes_of("", 0));
    size_t total = 0;
    size_t done = 0;

    for (size_t i = 0; i < count; i++)
        total += pieces[i].iov_len;
    while (result == 0) {
        size_t len = state->converted < total - done ? state->converted : total - done;

        state->converted -= len;
        done += len;
        if (done == total)
            break;
        result = convert(stream, pieces, count, done);
    }
    return result == 0 || (result == STREAM_AGAIN && done > 0) ? (ssize_t)done : result;
}

ssize_t http_stream_say_close(struct stream *stream, enum status why)
{
    struct http_state *state = http_state_of(stream);

    if (!state->has_said_close)
        http_say_close(&state->session, why);
    state->has_said_close = true;
    return send_text(stream, bytes_of("", 0));
}

/* --- the transport ----------------------------------------------------------------------------- */

static bool wants_write(const struct stream *stream)
{
    return stream_wants_write(&http_state_of(stream)->below);
}

static void shutdown_write(struct stream *stream)
{
    stream_shutdown_write(&http_state_of(stream)->below);
}

static size_t memory_bytes(const struct stream *stream)
{
    const struct http_state *state = http_state_of(stream);
    const struct http_session *s = &state->session;

    return sizeof *state + stream_memory_bytes(&state->below) + state->partial.cap + s->out.cap +
           s->to_broker.cap +
           (s->exchange == NULL ? 0 : s->exchange->in.cap + s->exchange->body.cap);
}

static void free_state(struct http_state *state)
{
    http_exchange_end(&state->session);
    buffer_fini(&state->session.to_broker);
    buffer_fini(&state->session.out);
    buffer_fini(&state->partial);
    free(state->session.error);
    free(state);
}

static void release_http(struct stream *stream)
{
    struct http_state *state = http_state_of(stream);

    if (state->below.transport != NULL)
        state->below.transport->release(&state->below);
    free_state(state);
}

static const struct stream_transport transport = {.read = read_requests,
                                                  .write = write_answers,
                                                  .has_buffered = has_buffered,
                                                  .is_busy = is_busy,
                                                  .wants_write = wants_write,
                                                  .shutdown_write = shutdown_write,
                                                  .memory_bytes = memory_bytes,
                                                  .release = release_http};

bool http_stream_is(const struct stream *stream)
{
    return stream->transport == &transport;
}

struct stream *http_stream_below(struct stream *stream)
{
    return http_stream_is(stream) ? &http_state_of(stream)->below : stream;
}

bool http_stream_begin(struct stream *stream, struct bytes received, const struct http_host *host,
                       void *arg)
{
    struct http_state *state = calloc(1, sizeof *state);

    if (state == NULL)
        return false;
    *state =
        (struct http_state){.below = *stream, .session = {.host = host, .arg = arg}, .host = host};
    state->partial.max = state->session.out.max = state->session.to_broker.max = SIZE_MAX / 2;
    if (!http_exchange_begin(&state->session, received)) {
        free_state(state);
        return false;
    }
    state->session.exchange->due_ns = host->terms(arg).now_ns + HTTP_IDLE_NS;
    stream->transport = &transport;
    stream->state = state;
    return true;
}

void http_stream_end_session(struct stream *stream)
{
    http_state_of(stream)->session.host = NULL;
}

void http_stream_drop_output(struct stream *stream)
{
    struct http_state *state = http_state_of(stream);

    buffer_fini(&state->partial);
    buffer_fini(&state->session.out);
    state->session.out.has_failed = true;
}

bool http_stream_hand_on(struct stream *stream, struct buffer *received)
{
    struct http_state *state = http_state_of(stream);
    struct http_exchange *x = state->session.exchange;

    if (x == NULL || !x->is_foreign)
        return false;
    *received = x->in;
    buffer_init(&x->in, 0);
    *stream = state->below;
    free_state(state);
    return true;
}
