/* connection: a socket and the peer behind it, which is a client or another node.
 *
 * It reads the socket when it is its turn (input.h), and writes the outbox. It knows nothing about messages. When the
 * session has ended, ending.h writes the rest.
 *
 * libev's callback does no I/O for a peer. It only notes the events, so that the broker can serve accounts fairly:
 *
 *     on_socket_event() --> peer_mark_polled() ... turn_serve() --> connection_serve() --> on_readable()
 *     the broker appends output, peer_mark_dirty() ... turn_serve() --> connection_flush() --> write_outbox()
 *
 * peer_close() only marks a peer as closing. The next connection_flush() begins to free it.
 *
 * Threads   the connection's worker */
#ifndef NATTER_NODE_RUNTIME_LOOP_CONNECTION_H
#define NATTER_NODE_RUNTIME_LOOP_CONNECTION_H

#include "lib/base/clock.h"
#include "lib/net/address.h"
#include "lib/net/stream.h"
#include "lib/net/tcp_socket.h"
#include "node/broker/shard/peer.h"

#include <ev.h>

struct ending;
struct worker;
struct handshake;
struct handshake_terms;

struct connection {
    ev_io watcher;
    struct stream stream;
    struct worker *worker;
    struct peer *peer;           /* NULL once the session has ended */
    struct ending *ending;       /* NULL until then */
    struct handshake *handshake; /* NULL: the stream carries NATS operations */
    char *proxy_ip; /* of a trusted HTTP proxy, once the peer has its client's address; or NULL */
    /* Input that was read but not processed, or NULL. It is an operation that the end of a read has cut off, or the
     * input of a waiting peer. It has <cut_len> bytes. */
    struct block *cut;
    uint32_t cut_len;
    uint32_t cut_need;          /* size of the whole operation if <cut> has room for it, else 0 */
    uint32_t read_bytes_max;    /* limit for the next read, if one caused too much work; or 0 */
    uint8_t events;             /* EV_READ and EV_WRITE: of the socket, for connection_serve() */
    bool was_waiting;           /* the peer waited after its last input, so process <cut> first */
    bool is_in_paused_list : 1; /* in worker->paused */
    bool limits_unsent : 1;     /* see tcp_socket_limit_unsent() */
    bool is_reset : 1;          /* see may_have_unread_input() in connection.c */
    bool was_output_held : 1;   /* its last flush could not write: see peer_await_deliveries() */
    bool is_input_over;         /* the other side has closed, or sent too much after the end */
    struct connection *next_paused;
    struct connection *next;
    struct connection **back; /* see list.h */
    uint64_t work_noted;      /* used by balance.c, like <group> */
    uint64_t group;           /* the lowest cid among those it exchanges messages with */
    uint64_t moved_at_ns;     /* 0: never moved to another worker */
    struct tcp_progress progress;
};

/* Creates the peer of a new connection in the broker. NULL if memory runs out. */
typedef struct peer *connection_peer_fn(void *arg, const struct peer_setup *setup);

struct connection_setup {
    uint64_t cid; /* 0: the next one */
    int fd;       /* a connected, non-blocking socket; the connection takes ownership */
    const struct stream *stream;      /* instead of <fd>, if it has transports already; or NULL */
    const struct address_ip *address; /* of the other side */
    connection_peer_fn *make;         /* creates the peer */
    void *arg;                        /* passed to <make> */
    const struct handshake_terms *terms; /* NULL: no handshake */
};

/* False if there was no memory for a peer; the socket is closed then.
 * True does not mean that the connection is still open: its peer may already have been closed. */
bool connection_open(struct worker *worker, const struct connection_setup *setup);

/* Takes the stream out of a connection. Then close its peer. */
struct stream connection_take_stream(struct connection *connection);

/* Call this when the handshake is done. Writes the outbox and processes input that arrived with the handshake. */
void connection_secured(struct connection *connection);

/* Handles the events of the socket, and writes the outbox if <is_dirty>. turn_serve() calls it when it is the peer's
 * turn. May free <connection>. */
void connection_serve(struct connection *connection, bool is_dirty);

/* Processes input that is left over if its peer is no longer waiting, then writes the outbox. If the peer is closing,
 * ends the session; the rest of the output has write_deadline to go out. False if the peer was freed, and perhaps
 * <connection>. */
bool connection_flush(struct connection *connection);

/* Closes at once and drops unsent output. */
void connection_abort(struct connection *connection);

/* Estimates the memory of the connection's unfinished input and pending output. Output that several connections share
 * counts proportionally. */
size_t connection_message_bytes(const struct connection *connection);

/* Estimates the rest of its memory, such as caches and the buffers of TLS and compression, but not subscriptions. */
size_t connection_state_bytes(const struct connection *connection);

/* Whether the node has read all input and is ready for more, so that a silence is the peer's own. */
static inline bool connection_awaits_input(const struct connection *connection)
{
    return ev_is_active(&connection->watcher) &&
           (connection->watcher.events & ~connection->events & EV_READ) != 0;
}

/* Writes the peer's output before its turn. The peer must have finished its handshake. It stays in its queue and is not
 * freed, so it is flushed as usual afterwards. */
void connection_write_early(struct connection *connection);

/* Implements has_write_progress of struct shard. */
bool connection_has_write_progress(struct peer *peer);

/* Implements has_unread_input of struct shard. */
bool connection_has_unread_input(const struct peer *peer);

/* Implements probe_socket of struct shard. */
bool connection_probe_socket(struct peer *peer);

/* Moves it to another worker while all workers are stopped. False if it stays: memory ran out, or its peer is
 * waiting. */
bool connection_move(struct connection *connection, struct worker *to);

/* Watches the socket for the events that the connection needs now. */
void connection_update_watch(struct connection *connection);

/* True if the node must not read from the connection now, because messages of its account wait for room in the ring
 * to another shard. Otherwise thousands of publishers could fill the memory. */
bool connection_must_wait_for_room(const struct connection *connection);

/* Reads from the peer again. */
void connection_end_pause(struct connection *connection);

/* --- for ending.c -------------------------------------------------------------------------- */

/* How long writing to one connection may take before others have their turn. */
#define CONNECTION_WRITE_NS (CLOCK_NS_PER_MS / 4)

/* Sets the events that the loop waits for: EV_READ, EV_WRITE, both or 0. */
void connection_watch(struct connection *connection, int events);

/* Writes the front of <outbox>, <max> bytes at most. Returns the bytes written, STREAM_FAILED or STREAM_CLOSED.
 * Sets *is_full if the socket takes no more for now. */
ssize_t connection_write_front(struct connection *connection, const struct outbox *outbox,
                               size_t max, bool *is_full);

/* Frees the peer. The socket stays open. */
void connection_end_session(struct connection *connection);

#endif
