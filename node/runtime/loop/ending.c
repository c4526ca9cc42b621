#include "node/runtime/loop/ending.h"

#include "lib/base/clock.h"
#include "lib/websocket/websocket.h"
#include "lib/websocket/websocket_stream.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/shard/keepalive.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/handshake.h"
#include "node/runtime/loop/http_port.h"
#include "node/runtime/loop/unfinished_logins.h"
#include "node/runtime/loop/worker.h"

#include <linux/sockios.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

/* After the last byte was written, the other side has LINGER_SECONDS to close. During a shutdown, the node closes idle
 * connections earlier: without unread input, closing destroys nothing. */
#define LINGER_SECONDS 1.0
#define SHUTDOWN_WRITE_NS (4 * CLOCK_NS_PER_SEC) /* instead of write_deadline, if that is longer */
#define IDLE_CHECK_SECONDS 0.02                  /* see other_side_is_idle() */
#define QUIET_MS 100                             /* see end_output() */
#define DISCARDED_BYTES_MAX (4u << 20)
#define LINGERING_MAX 256 /* unauthenticated peers of one worker, so that descriptors remain */
#define DELIVERY_CHECK_SECONDS 0.1 /* see close_when_delivered() */
#define DELIVERING_MAX 256         /* connections of one worker in that state */
#define ORPHANED_BYTES_MAX 1024    /* enough for an error message */

static void on_end_timer(struct ev_loop *loop, ev_timer *timer, int events);

static void set_end_timer(struct connection *conn, double seconds)
{
    ev_now_update(conn->worker->loop);
    worker_set_timer(conn->worker, &conn->ending->timer, seconds);
}

static void start_write_deadline(struct connection *conn)
{
    uint64_t deadline_ns = (uint64_t)conn->worker->shard.options->write_deadline_ns;

    if (conn->ending->why == STATUS_SHUTDOWN && deadline_ns > SHUTDOWN_WRITE_NS)
        deadline_ns = SHUTDOWN_WRITE_NS;
    conn->ending->ends_by_ns = clock_now_ns() + deadline_ns;
    set_end_timer(conn, (double)deadline_ns / 1e9);
}

/* Updates <kernel_bytes>, and returns whether that is too much to leave behind. The kernel keeps the output of a closed
 * socket for minutes, so a client that never reads could fill the node's memory by reconnecting. */
static bool has_output_in_kernel(struct connection *conn)
{
    struct ending *ending = conn->ending;
    struct sockaddr_storage address;

    if ((!ending->is_of_end_user && !ending->is_limited) || ending->why == STATUS_SHUTDOWN)
        return false;
    ending->kernel_bytes = tcp_socket_unsent_bytes(conn->stream.fd);
    /* After a reset, the kernel still reports these bytes, but no peer. */
    return ending->kernel_bytes > ORPHANED_BYTES_MAX &&
           getpeername(conn->stream.fd, (struct sockaddr *)&address,
                       &(socklen_t){sizeof address}) == 0;
}

/* Closes the socket, but waits until the write deadline if ending_free() would discard output in the kernel. */
static void close_when_delivered(struct connection *conn)
{
    struct ending *ending = conn->ending;
    struct worker *worker = conn->worker;

    if (!ending->is_delivering) {
        ending->is_delivering = true;
        atomic_fetch_sub(&worker->ending_count, 1); /* a shutdown does not wait for it */
        if (++worker->delivering > DELIVERING_MAX)
            ending->delivers_by_ns = 0;
    }
    if (clock_now_ns() >= ending->delivers_by_ns || !has_output_in_kernel(conn)) {
        connection_abort(conn);
        return;
    }
    connection_watch(conn, 0);
    set_end_timer(conn, DELIVERY_CHECK_SECONDS);
}

/* Shuts down the sending side. With TLS, nats.go loses a message that it reads together with close_notify, so a busy
 * NATS client gets none. Sending it later would let the client go on publishing into a closed session. */
static void end_output(struct connection *conn)
{
    if (conn->ending->is_of_nats_client && !tcp_socket_is_quiet(conn->stream.fd, QUIET_MS))
        (void)shutdown(conn->stream.fd, SHUT_WR);
    else
        stream_shutdown_write(&conn->stream);
}

/* Everything is written. Waits for the other side to close, unless waiting is useless or too many connections wait.
 * <has_said_close>: the last bytes explain the end, as a WebSocket close frame or a TLS alert does. */
static void start_lingering(struct connection *conn, bool has_said_close)
{
    struct ending *ending = conn->ending;

    if (conn->is_input_over || (!has_said_close && !ending->may_read_on) ||
        (ending->is_limited && conn->worker->lingering > LINGERING_MAX)) {
        close_when_delivered(conn);
        return;
    }
    ending->is_written = true;
    ending->ends_by_ns = conn->worker->shard.now_ns + (uint64_t)(LINGER_SECONDS * 1e9);
    end_output(conn);
    connection_watch(conn, EV_READ);
    on_end_timer(conn->worker->loop, &ending->timer, 0);
}

/* Writes the output that the session has left. May free the connection. */
static void write_unsent(struct connection *conn)
{
    struct ending *ending = conn->ending;
    bool is_full = false;
    /* 0: the other side has been told why the connection ends. STREAM_AGAIN: more must be written first. Any other
     * value: no close frame can be sent, which is the normal result for a stream that is no WebSocket. */
    ssize_t said_close = STREAM_AGAIN;

    for (uint64_t end_ns = clock_now_ns() + CONNECTION_WRITE_NS;
         ending->unsent.outbox.pending > 0 && !is_full && clock_now_ns() < end_ns;) {
        ssize_t n = connection_write_front(conn, &ending->unsent.outbox, SIZE_MAX, &is_full);

        if (n < 0) {
            connection_abort(conn);
            return;
        }
        outbox_consume(&ending->unsent.outbox, &conn->worker->shard.slices, (size_t)n);
        if (n > 0)
            ending->moved_ns = conn->worker->shard.now_ns;
    }
    (void)has_output_in_kernel(conn); /* for connection_message_bytes() */
    if (ending->unsent.outbox.pending == 0 && ending->has_reason)
        said_close = 0;
    else if (ending->unsent.outbox.pending == 0)
        said_close = websocket_stream_say_close(&conn->stream, websocket_close_code(ending->why),
                                                bytes_of_str(status_reason(ending->why)));
    if (said_close != STREAM_AGAIN)
        start_lingering(conn, said_close == 0);
    else
        connection_watch(conn, conn->is_input_over ? EV_WRITE : EV_WRITE | EV_READ);
}

static struct ending *make_ending(struct connection *conn)
{
    struct peer *p = conn->peer;
    struct ending *ending = calloc(1, sizeof *ending);

    if (ending == NULL)
        return NULL;
    ending->why = p->status;
    ending->lacks_login = unfinished_logins_bytes(conn) > 0;
    ending->is_limited = ending->lacks_login || p->kind->is_unauthenticated(p);
    ending->is_of_end_user = p->is_end_user;
    ending->linger_bytes = UINT32_MAX;
    ending->is_of_nats_client =
        client_of(p) != NULL && !client_protocol_is_module(client_of(p)->port_kind);
    ev_init(&ending->timer, on_end_timer);
    ending->timer.data = conn;
    conn->worker->lingering += ending->is_limited;
    atomic_fetch_add(&conn->worker->ending_count, 1);
    return ending;
}

void ending_begin(struct connection *conn)
{
    bool is_refused = conn->handshake != NULL && conn->peer->status == STATUS_TLS_HANDSHAKE;
    bool has_reason = conn->peer->kind->explain != NULL;
    /* Whether closing discards what the kernel has not sent yet. A protocol that explains the end does so even to a
     * slow consumer, so its output is only discarded when memory has run out. */
    bool discards =
        has_reason ? conn->peer->status == STATUS_OUT_OF_MEMORY : peer_discards_output(conn->peer);
    struct ending *ending;

    /* A session also ends with this status to pass its socket on to a new client, for an HTTP request. */
    if (conn->peer->status == STATUS_PEER_CLOSED && http_port_reopen(conn))
        return;
    if (lost_sockets_keep(&conn->worker->lost_sockets, conn))
        return;

    ending = conn->handshake == NULL || is_refused ? make_ending(conn) : NULL;
    if (discards)
        tcp_socket_discard_on_close(conn->stream.fd);
    if (ending == NULL) {
        connection_abort(conn);
        return;
    }
    ending->has_reason = has_reason;
    ending->moved_ns =
        conn->peer->blocked_ns != 0 ? conn->peer->blocked_ns : conn->worker->shard.now_ns;
    ending->may_read_on = peer_may_read_on(ending->why) ||
                          (ending->why == STATUS_SLOW_PENDING && !has_reason && !discards);
    /* Keep reading if the other side may still read our output. Also do so if the protocol has sent a reason: the body
     * of a refused HTTP request may still arrive. */
    conn->is_input_over = !has_reason && !ending->may_read_on;
    conn->peer->unsent_to = is_refused ? NULL : &ending->unsent;
    handshake_end(conn);
    connection_end_session(conn);
    conn->ending = ending;
    if (is_refused) { /* the other side can still read the alert that says why */
        start_lingering(conn, true);
        return;
    }
    start_write_deadline(conn);
    ending->delivers_by_ns = discards ? 0 : ending->ends_by_ns;
    unfinished_logins_count(conn, 0);
    write_unsent(conn);
}

/* True if the other side has received everything and has sent nothing since the session ended. */
static bool other_side_is_idle(const struct connection *conn)
{
    int unacknowledged = 0;
    int unread = 0;

    return conn->ending->discarded_bytes == 0 &&
           ioctl(conn->stream.fd, SIOCOUTQ, &unacknowledged) == 0 && unacknowledged == 0 &&
           ioctl(conn->stream.fd, FIONREAD, &unread) == 0 && unread == 0;
}

/* At a shutdown, a connection lingers as long as its kernel is sending. On a slow one that takes seconds, and any
 * input for a closed socket would discard the rest. */
static void extend_lingering(struct connection *conn)
{
    struct ending *ending = conn->ending;
    uint32_t bytes = tcp_socket_unsent_bytes(conn->stream.fd);

    if (bytes > 0 && bytes < ending->linger_bytes)
        ending->ends_by_ns = clock_now_ns() + (uint64_t)(LINGER_SECONDS * 1e9);
    ending->linger_bytes = bytes;
}

static void on_end_timer(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct connection *conn = timer->data;
    struct ending *ending = conn->ending;
    bool is_shutdown = ending->why == STATUS_SHUTDOWN;

    (void)loop;
    (void)events;
    if (is_shutdown && ending->is_written)
        extend_lingering(conn);
    if (ending->is_delivering || (ending->is_written && clock_now_ns() >= ending->ends_by_ns)) {
        close_when_delivered(conn);
        return;
    }
    /* If this process was suspended or got no CPU time, the other side gets a new deadline. */
    if (!ending->is_written &&
        keepalive_was_stopped(&conn->worker->shard, ending->ends_by_ns, clock_now_ns()))
        start_write_deadline(conn);
    else if (!ending->is_written)
        connection_abort(conn);
    else if (is_shutdown && other_side_is_idle(conn))
        connection_abort(conn);
    else
        set_end_timer(conn, is_shutdown ? IDLE_CHECK_SECONDS : LINGER_SECONDS);
}

/* Discards what the other side still sends, without decrypting or decoding it. */
static void discard_input(struct connection *conn)
{
    char waste[4096];
    struct iovec piece = {.iov_base = waste, .iov_len = sizeof waste};
    ssize_t n = stream_plain_read(&conn->stream, &piece, 1);

    if (n > 0)
        conn->ending->discarded_bytes += (size_t)n;
    if ((n >= 0 || n == STREAM_AGAIN) && conn->ending->discarded_bytes <= DISCARDED_BYTES_MAX)
        return;
    conn->is_input_over = true;
    if (!conn->ending->is_written && n != STREAM_FAILED)
        connection_watch(conn, EV_WRITE); /* the other side may have closed only its sending half */
    else
        close_when_delivered(conn);
}

void ending_event(struct connection *conn, int events)
{
    if (!conn->ending->is_written && (events & EV_WRITE))
        write_unsent(conn);
    else
        discard_input(conn);
}

void ending_free(struct connection *conn)
{
    struct worker *worker = conn->worker;
    struct ending *ending = conn->ending;

    if (ending->unsent.outbox.pending > 0 || has_output_in_kernel(conn))
        tcp_socket_discard_on_close(conn->stream.fd);
    lost_drop_unsent(&worker->shard, &ending->unsent);
    ev_timer_stop(worker->loop, &ending->timer);
    if (ending->is_delivering)
        worker->delivering--;
    else
        atomic_fetch_sub(&worker->ending_count, 1);
    worker->lingering -= ending->is_limited;
    free(ending);
}
