/* channel: a buffered connection in an event loop, optionally with TLS.
 *
 *     channel_open() --input()...--> channel_close() --closed()--> freed
 *
 * - Input: the handler takes what it can use; the channel keeps the rest and presents it again with the next bytes.
 * - Output: the channel collects what is written, and sends it at the end of the loop's turn.
 * - Closing: pending output is sent first, and the peer gets a moment to read it.
 *
 * Made for thousands of peers that send little: HTTP clients and lookup daemons. The node's clients and routes use
 * node/runtime/loop/connection.h instead, which is built for throughput.
 *
 * A `struct channels` is a group of channels with the same loop and limits.
 *
 * Ownership  A channel owns its stream and a reference to its TLS context. It is freed after its closed() callback,
 *            which the loop calls exactly once, never from within a function of this header. Only channels_fini()
 *            frees channels without calling closed().
 * Threads    The loop's thread.
 * Limits     struct channel_limits. TLS handshakes of a group get TLS_QUEUE_NS_PER_TURN of each turn. */
#ifndef NATTER_LIB_NET_CHANNEL_CHANNEL_H
#define NATTER_LIB_NET_CHANNEL_CHANNEL_H

#include "lib/base/buffer.h"
#include "lib/net/address.h"
#include "lib/net/tls/context.h"
#include "lib/net/tls/queue.h"

#include <ev.h>

#define CHANNEL_CLOSE_SECONDS 30.0

struct channel;

/* Why a channel ended. */
enum channel_end {
    CHANNEL_ENDED,       /* by channel_close(), with all output sent, or by channel_abort() */
    CHANNEL_PEER_CLOSED, /* by the peer */
    CHANNEL_FAILED,      /* the socket failed, or memory ran out */
    CHANNEL_TOO_SLOW, /* more than output_max was pending, or write_seconds or close_seconds passed */
    CHANNEL_INPUT_FULL, /* input_max bytes were pending, and the handler took none of them */
    CHANNEL_EXPIRED,    /* the deadline passed, and the handler has no expired() */
    CHANNEL_TLS_FAILED  /* the TLS handshake failed or timed out; this has been logged */
};

struct channel_handler {
    /* Returns how many bytes of <in> it has used; the rest comes again with the bytes after it. Not called once
     * the channel is closing. */
    size_t (*input)(void *arg, struct channel *channel, struct bytes in);
    /* The channel has ended, and is freed when this returns. */
    void (*closed)(void *arg, struct channel *channel, enum channel_end end);
    /* The deadline has passed and is now unset. Write, close, or set another. NULL: the channel closes. */
    void (*expired)(void *arg, struct channel *channel);
    /* The socket has accepted all pending output. May be NULL. */
    void (*drained)(void *arg, struct channel *channel);
};

struct channel_limits {
    size_t input_max;     /* bytes that wait for input() */
    size_t output_max;    /* bytes that wait to be sent */
    double write_seconds; /* while output is pending, the peer must accept some of it this often */
    /* The peer must accept all pending output within this time of channel_close(). Otherwise a peer that reads one
     * byte now and then would stay for ever. 0: CHANNEL_CLOSE_SECONDS. */
    double close_seconds;
    /* While more output than this is pending, the channel does not read and does not call input(): a peer that
     * does not read responses cannot send more requests. 0: no such limit. */
    size_t output_high;
    /* Bytes for the handshakes and unfinished input of all channels together: see channel_finish_input(). Beyond that,
     * the oldest end with CHANNEL_INPUT_FULL. 0: no such limit. It may change at any time. */
    size_t unfinished_max;
};

/* A group of channels in one loop. */
struct channels {
    struct ev_loop *loop;
    struct channel_limits limits;
    struct channel *first;
    struct channel *dirty; /* to be looked at when this turn ends */
    uint32_t count;
    size_t new_bytes;            /* of unfinished input, since the sum was last checked */
    struct tls_queue handshakes; /* TLS handshakes that can continue */
    bool is_calling;             /* a handler is running */
    bool has_overflowed;         /* unfinished_max has ended channels that are not freed yet */
    ev_prepare turn_end;
};

void channels_init(struct channels *channels, struct ev_loop *loop,
                   const struct channel_limits *limits);
/* Frees all channels at once, without calling closed(). Do not call it from a handler. */
void channels_fini(struct channels *channels);

/* Takes ownership of <fd>, a connected, non-blocking socket from a listener or dialler, and starts to read.
 * Returns NULL if out of memory; then <fd> has been closed. */
struct channel *channel_open(struct channels *channels, int fd, const struct address_ip *peer,
                             const struct channel_handler *handler, void *arg);

/* Starts TLS, as the server. Bytes written before this call are sent in plain text; everything after it is
 * encrypted, in both directions. A deadline set after this call starts when the handshake is done.
 * Call it at most once, in the turn in which the channel was opened. Ignores a NULL context. */
void channel_encrypt(struct channel *channel, struct tls_context *context);

/* Call this after channel_encrypt() to accept a peer without TLS, too. The peer's first byte decides, and the output
 * waits for it. A peer that stays silent fails the handshake. */
void channel_allow_plaintext(struct channel *channel);

/* Call this after channel_encrypt() to send <refusal> to a peer that speaks without TLS, before the channel closes. The
 * text must be short, and outlive the channel. */
void channel_refuse_plaintext(struct channel *channel, const char *refusal);

/* Whether the connection uses TLS. The answer is final from the first call of input() on. */
bool channel_is_encrypted(const struct channel *channel);

/* Whether the peer's machine acknowledges the output: see tcp_socket_is_acknowledged(). */
bool channel_is_acknowledged(const struct channel *channel);

/* Starts TLS as the client. The server's certificate must contain <server_name>, a host name or IP address. Call it
 * from input(), after the peer has asked for TLS in plain text, and while no output is pending. A deadline set before
 * starts again when the handshake is done. Returns false if out of memory; then the channel stays as it is. */
bool channel_encrypt_client(struct channel *channel, struct tls_context *context,
                            const char *server_name);

/* Appends to the pending output, which is sent at the end of the turn. If it exceeds the limit, or memory runs out,
 * the channel ends. Does nothing if the channel is closing. */
void channel_write(struct channel *channel, struct bytes bytes);

/* Sends at once as much of the pending output as the socket accepts, for example before channels_fini(). */
void channel_flush(struct channel *channel);

/* Bytes that wait to be sent. */
size_t channel_pending(const struct channel *channel);

/* The size of the buffer for these bytes. It does not shrink until all are sent. */
size_t channel_output_memory(const struct channel *channel);

/* Changes output_max for this channel. Output that is already pending does not count as too much. */
void channel_set_output_max(struct channel *channel, size_t bytes);

/* Call this from input() when a request is complete, or the peer has logged in. The input so far then no longer counts
 * towards unfinished_max. */
void channel_finish_input(struct channel *channel);

/* Call this from input() to let other connections run first. The loop's next turn presents the remaining input again,
 * without waiting for more. */
void channel_yield(struct channel *channel);

/* Call this from input() to read and receive nothing more until channel_resume(). Output is still sent.
 * channel_resume() presents the input that is kept again, also without a pause before. */
void channel_pause(struct channel *channel);
void channel_resume(struct channel *channel);

/* Calls expired() after this many seconds, instead of at the deadline set before. 0 or less: no deadline. */
void channel_set_deadline(struct channel *channel, double seconds);

/* Closes the channel after sending the pending output, within close_seconds. Can be called again. */
void channel_close(struct channel *channel);
/* Closes the channel in the loop's next turn, and drops the pending output. */
void channel_abort(struct channel *channel);

/* Whether the channel no longer accepts output, because either side is closing it. */
bool channel_is_closing(const struct channel *channel);
/* The peer's address, valid as long as the channel. */
const struct address_ip *channel_peer(const struct channel *channel);

#endif
