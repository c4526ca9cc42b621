/* ending: what is left of a connection after its session has ended.
 *
 * It writes the rest of the output, and then waits for the other side to close: closing a socket with unread input
 * makes the kernel send a reset, and the other side could then miss the last bytes, such as an -ERR.
 *
 *     ending_begin() --> write_unsent() --> start_lingering() --> end_output() --> close_when_delivered()
 *
 * connection_flush() starts this sequence. The wait for the other side is called *lingering*. All input is
 * discarded. connection_abort() closes the socket and frees the connection, also at a normal end.
 *
 * Threads   the connection's worker
 * Limits    write_deadline for the output, then a second, which a stopping node repeats while the kernel sends;
 *           LINGERING_MAX connections of unauthenticated peers; DELIVERING_MAX that wait for the kernel */
#ifndef NATTER_NODE_RUNTIME_LOOP_ENDING_H
#define NATTER_NODE_RUNTIME_LOOP_ENDING_H

#include "lib/nats/status.h"
#include "node/broker/shard/lost.h"

#include <ev.h>

struct connection;

struct ending {
    enum status why; /* why the session ended */
    /* The protocol has written <why> into the output itself: see explain() in api/protocol.h. */
    bool has_reason;
    bool may_read_on;       /* the other side may still read the output */
    bool is_written;        /* nothing is left to write: waits for the other side */
    bool is_delivering;     /* waits only for the kernel to send the rest */
    bool is_limited;        /* counts towards LINGERING_MAX */
    bool lacks_login;       /* its output counts for unfinished_logins.h */
    bool is_of_nats_client; /* over TCP or WebSocket */
    bool is_of_end_user;    /* the client was an end user with a token */
    struct unsent unsent;   /* output left when the session ended */
    size_t discarded_bytes; /* input discarded since then */
    uint32_t kernel_bytes;  /* output in the socket, if that was measured */
    uint32_t linger_bytes;  /* the same, at the last check while lingering */
    ev_timer timer;
    uint64_t moved_ns;       /* when the socket last took output */
    uint64_t ends_by_ns;     /* stop writing or lingering at this time */
    uint64_t delivers_by_ns; /* stop waiting for the kernel at this time */
};

/* Ends the session of a closing peer at once, so that other clients and nodes see it. Its remaining output is written
 * afterwards, except during a handshake or if memory runs out. May free <connection>. */
void ending_begin(struct connection *connection);

/* Handles the events of the socket. May free <connection>. */
void ending_event(struct connection *connection, int events);

/* Frees connection->ending, with what is left of the output. For connection_abort(). */
void ending_free(struct connection *connection);

#endif
