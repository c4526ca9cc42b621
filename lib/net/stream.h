/* stream: a connected, non-blocking socket: plain TCP, or another transport such as TLS.
 *
 * Plain TCP is built in. Other transports fill a table of functions and return the same results, so a connection
 * does not depend on its transport. For plain TCP that costs one well-predicted branch.
 *
 * Writing to a closed connection returns STREAM_CLOSED; it never raises SIGPIPE.
 *
 * Ownership  A stream owns its descriptor and its transport's state, until stream_close().
 * Threads    One at a time. A stream can move between threads.
 * Memory     Allocates nothing. */
#ifndef NATTER_LIB_NET_STREAM_H
#define NATTER_LIB_NET_STREAM_H

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>
#include <sys/uio.h>

/* Results of stream_read() and stream_write() other than a number of bytes. */
#define STREAM_AGAIN (-1)  /* wait until the descriptor is ready */
#define STREAM_CLOSED (-2) /* the peer will send no more (reading), or accepts no more (writing) */
#define STREAM_FAILED (-3) /* the connection is broken; stream->error has the errno */

/* The most pieces that the kernel accepts in one call. Further ones are left for the next call. */
#define STREAM_PIECES_MAX 1024

/* The most bytes of the caller that a transport has begun to send, but not yet reported as written. */
#define STREAM_BEGUN_BYTES_MAX ((size_t)128 << 10)

struct stream;

/* A transport other than plain TCP. Each function has the contract of the function below with the same name. */
struct stream_transport {
    ssize_t (*read)(struct stream *stream, const struct iovec *pieces, size_t count);
    ssize_t (*write)(struct stream *stream, const struct iovec *pieces, size_t count);
    bool (*has_buffered)(const struct stream *stream);
    bool (*wants_write)(const struct stream *stream);
    void (*shutdown_write)(struct stream *stream);
    size_t (*memory_bytes)(const struct stream *stream);
    void (*release)(struct stream *stream); /* frees <state>; the descriptor is closed afterwards */
};

struct stream {
    int fd;
    int error;                                /* errno of the last STREAM_FAILED */
    const struct stream_transport *transport; /* NULL: plain TCP */
    void *state;                              /* belongs to the transport */
};

/* Makes <stream> the owner of <fd>, a connected, non-blocking TCP socket. */
void stream_init(struct stream *stream, int fd);

/* The same for another transport, which owns <state>. */
void stream_init_over(struct stream *stream, int fd, const struct stream_transport *transport,
                      void *state);

/* The sum of the lengths of <pieces>. */
static inline size_t stream_total_bytes(const struct iovec *pieces, size_t count)
{
    size_t len = 0;

    for (size_t i = 0; i < count; i++)
        len += pieces[i].iov_len;
    return len;
}

/* Read and write plain TCP; also used by transports on top of it. */
ssize_t stream_plain_read(struct stream *stream, const struct iovec *pieces, size_t count);
ssize_t stream_plain_write(struct stream *stream, const struct iovec *pieces, size_t count);

/* Reads the available bytes into <pieces>, in order. Returns how many (at least 1), or one of the results above. The
 * pieces must have room for at least one byte. */
static inline ssize_t stream_read(struct stream *stream, const struct iovec *pieces, size_t count)
{
    if (__builtin_expect(stream->transport == NULL, 1))
        return stream_plain_read(stream, pieces, count);
    return stream->transport->read(stream, pieces, count);
}

/* Writes as much of <pieces> as possible without waiting. Returns how many bytes, or one of the results above. After
 * STREAM_AGAIN the next write must begin with the same bytes: TLS requires it. */
static inline ssize_t stream_write(struct stream *stream, const struct iovec *pieces, size_t count)
{
    if (__builtin_expect(stream->transport == NULL, 1))
        return stream_plain_write(stream, pieces, count);
    return stream->transport->write(stream, pieces, count);
}

/* Whether the <result> of a write says that the peer has left. All later writes fail, too. Reads still return the bytes
 * that have arrived before. */
bool stream_was_reset(const struct stream *stream, ssize_t result);

/* Whether the transport holds received bytes that were not read yet. The descriptor does not become readable for them,
 * so check this after reading less than everything. Always false for plain TCP. */
static inline bool stream_has_buffered(const struct stream *stream)
{
    return stream->transport != NULL && stream->transport->has_buffered(stream);
}

/* Whether the transport itself has something to write, such as a part of a TLS handshake. When the descriptor becomes
 * writable, the next read or write sends it. Always false for plain TCP. */
static inline bool stream_wants_write(const struct stream *stream)
{
    return stream->transport != NULL && stream->transport->wants_write(stream);
}

/* Estimated memory for the transport's state. */
static inline size_t stream_memory_bytes(const struct stream *stream)
{
    return stream->transport == NULL ? 0 : stream->transport->memory_bytes(stream);
}

/* Ends the output: the peer sees the end after all bytes written so far. */
void stream_shutdown_write(struct stream *stream);

/* Closes the descriptor and frees the transport's state. Does nothing if the stream is closed already. */
void stream_close(struct stream *stream);

#endif
