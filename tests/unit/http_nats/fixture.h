/* fixture: the HTTP transport between a client and a broker that are both texts. Also for the fuzz target. */
#ifndef NATTER_TESTS_UNIT_HTTP_NATS_FIXTURE_H
#define NATTER_TESTS_UNIT_HTTP_NATS_FIXTURE_H

#include "lib/http_nats/http_stream.h"

#define FIXTURE_BYTES ((size_t)1 << 20)

static struct {
    struct stream stream;
    struct http_terms terms;
    struct http_scratch scratch;
    struct bytes unread; /* of the client */
    size_t piece_max;    /* bytes of one read */
    size_t room;         /* bytes that the socket still accepts */
    uint64_t ping_due_ns;
    bool has_rate_excess;
    size_t written_len;
    char written[FIXTURE_BYTES];
} fixture;

static inline size_t fixture_min(size_t a, size_t b)
{
    return a < b ? a : b;
}

static inline ssize_t socket_read(struct stream *stream, const struct iovec *pieces, size_t count)
{
    size_t len = fixture_min(fixture_min(fixture.unread.len, fixture.piece_max), pieces->iov_len);

    (void)stream, (void)count;
    if (len == 0)
        return STREAM_AGAIN;
    memcpy(pieces->iov_base, fixture.unread.data, len);
    fixture.unread = bytes_after(fixture.unread, len);
    return (ssize_t)len;
}

static inline ssize_t socket_write(struct stream *stream, const struct iovec *pieces, size_t count)
{
    size_t done = 0;

    (void)stream;
    for (size_t i = 0; i < count; i++) {
        size_t len = fixture_min(fixture_min(pieces[i].iov_len, fixture.room),
                                 FIXTURE_BYTES - 1 - fixture.written_len);

        memcpy(fixture.written + fixture.written_len, pieces[i].iov_base, len);
        fixture.written_len += len;
        fixture.room -= len;
        done += len;
    }
    return done > 0 ? (ssize_t)done : STREAM_AGAIN;
}

static inline bool socket_has_buffered(const struct stream *stream)
{
    (void)stream;
    return fixture.unread.len > 0;
}

static inline size_t socket_memory_bytes(const struct stream *stream)
{
    (void)stream;
    return 0;
}

static inline void socket_release(struct stream *stream)
{
    (void)stream;
}

static inline struct http_terms host_terms(void *arg)
{
    (void)arg;
    return fixture.terms;
}

static inline struct http_scratch *host_scratch(void *arg)
{
    (void)arg;
    return &fixture.scratch;
}

static inline void host_ping_at(void *arg, uint64_t due_ns)
{
    (void)arg;
    fixture.ping_due_ns = due_ns;
}

static inline bool host_take_rate_excess(void *arg)
{
    bool has_excess = fixture.has_rate_excess;

    (void)arg;
    fixture.has_rate_excess = false;
    return has_excess;
}

static inline void fixture_close(void)
{
    if (fixture.stream.transport != NULL)
        fixture.stream.transport->release(&fixture.stream);
    fixture.stream.transport = NULL;
    buffer_fini(&fixture.scratch.text);
    buffer_fini(&fixture.scratch.events);
}

/* Closes the connection before, if there is one. False if memory runs out. */
static inline bool fixture_open(void)
{
    static const struct stream_transport below = {.read = socket_read,
                                                  .write = socket_write,
                                                  .has_buffered = socket_has_buffered,
                                                  .memory_bytes = socket_memory_bytes,
                                                  .release = socket_release};
    static const struct http_host host = {.terms = host_terms,
                                          .scratch = host_scratch,
                                          .ping_at = host_ping_at,
                                          .take_rate_excess = host_take_rate_excess};

    fixture_close();
    fixture.stream = (struct stream){.fd = -1, .transport = &below};
    fixture.terms = (struct http_terms){
        .login = {.token_cookie = "token"}, .payload_max = 100, .has_headers = true};
    fixture.unread = bytes_of("", 0);
    fixture.piece_max = fixture.room = SIZE_MAX;
    fixture.written_len = 0;
    return http_stream_begin(&fixture.stream, bytes_of("", 0), &host, NULL);
}

/* Reads as the node does, until the transport waits. The text ends with a NUL, and is valid until the next call. */
static inline struct bytes broker_reads(void)
{
    static char text[FIXTURE_BYTES];
    ssize_t n = 0;
    size_t len = 0;

    while (n >= STREAM_AGAIN && stream_has_buffered(&fixture.stream)) {
        n = stream_read(&fixture.stream, &(struct iovec){text + len, sizeof text - 1 - len}, 1);
        len += n > 0 ? (size_t)n : 0;
    }
    text[len] = '\0';
    return bytes_of(text, len);
}

static inline ssize_t broker_writes(struct bytes text)
{
    return stream_write(&fixture.stream, &(struct iovec){(void *)text.data, text.len}, 1);
}

/* Returns what the client has received since the last call. Valid until the next write. */
static inline const char *client_reads(void)
{
    fixture.written[fixture.written_len] = '\0';
    fixture.written_len = 0;
    return fixture.written;
}

/* Ends the session as the node does. */
static inline ssize_t broker_closes(enum status why)
{
    http_stream_end_session(&fixture.stream);
    return http_stream_say_close(&fixture.stream, why);
}

#endif
