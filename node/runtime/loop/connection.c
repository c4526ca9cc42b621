#include "node/runtime/loop/connection.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/net/tls/stream.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/stored.h"
#include "node/broker/client/waiting.h"
#include "node/broker/cluster/route.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/login/end_user_limits.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/lost.h"
#include "node/runtime/loop/ending.h"
#include "node/runtime/loop/handshake.h"
#include "node/runtime/loop/input.h"
#include "node/runtime/loop/unfinished_logins.h"
#include "node/runtime/loop/worker.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/ioctl.h>

static_assert(PEER_FRONT_BYTES >= STREAM_BEGUN_BYTES_MAX,
              "a closing peer keeps what TLS has begun");

#define WRITE_PIECES 64
/* The most unsent output of a route that the kernel may have. The rest waits in the node, in a queue for each
 * account, so that one account's backlog does not delay the others. */
#define ROUTE_UNSENT_BYTES (128u << 10)

/* Every idle client costs this struct and a struct client, which has such a limit, too. */
static_assert(sizeof(struct connection) <= 200, "keep idle connections small");

static void on_socket_event(struct ev_loop *loop, ev_io *watcher, int events);

void connection_watch(struct connection *conn, int events)
{
    if (conn->watcher.events == events && ev_is_active(&conn->watcher))
        return;
    if (conn->stream.fd < 0)
        return; /* see connection_take_stream() */
    ev_io_stop(conn->worker->loop, &conn->watcher);
    ev_io_modify(&conn->watcher, events);
    if (events != 0)
        ev_io_start(conn->worker->loop, &conn->watcher);
}

/* The connection is served when it is its turn. */
static void note_events(struct connection *conn, int events)
{
    conn->events |= events & (EV_READ | EV_WRITE);
    peer_mark_ready(conn->peer);
}

static bool is_password_checked(const struct connection *conn)
{
    const struct login *login = login_of(conn->peer);

    return login != NULL && login->verification != NULL;
}

/* Whether the client only sleeps, and its protocol has called client_watch_for_close(). */
static bool watches_for_close(const struct connection *conn)
{
    const struct client *c = client_of(conn->peer);

    return c != NULL && c->watches_for_close && conn->peer->waits == WAIT_OPERATION;
}

/* During these two long waits, a peer's input is kept. Read a little of it, to notice when the peer leaves. */
static bool accepts_input(const struct connection *conn)
{
    if (conn->peer->is_paused || peer_is_held(conn->peer) || peer_is_ending(conn->peer))
        return false;
    return !conn->was_waiting ||
           ((is_password_checked(conn) || watches_for_close(conn)) && !conn->is_input_over &&
            conn->cut_len < INPUT_UNAUTHENTICATED_BYTES);
}

/* While <awaited_shards> is above 0, the peer is neither read nor written: its PONG must wait until other shards
 * have delivered its messages. EV_WRITE is only needed after a write has found the socket full. A peer that waits so
 * still needs it once, or it would count as stalled. */
static int wanted_events(const struct connection *conn)
{
    int room = conn->peer->output != OUTPUT_FLOWING && !conn->is_reset ? EV_WRITE : 0;

    if (conn->handshake != NULL)
        return handshake_wanted_events(conn);
    if (conn->peer->awaited_shards > 0)
        return conn->peer->output == OUTPUT_BLOCKED ? room : 0;
    return (accepts_input(conn) ? EV_READ : 0) | room;
}

/* TLS or WebSocket may already hold decoded bytes, which epoll does not report. */
void connection_update_watch(struct connection *conn)
{
    int events = wanted_events(conn);

    connection_watch(conn, events);
    if ((events & EV_READ) && stream_has_buffered(&conn->stream))
        note_events(conn, EV_READ);
}

static void add_to_worker(struct connection *conn)
{
    struct worker *worker = conn->worker;

    LIST_ADD(&worker->connections, conn);
    atomic_fetch_add_explicit(&worker->connection_count, 1, memory_order_relaxed);
}

static void remove_from_worker(struct connection *conn)
{
    LIST_REMOVE(conn);
    atomic_fetch_sub_explicit(&conn->worker->connection_count, 1, memory_order_relaxed);
}

static struct peer *make_peer(struct worker *worker, const struct connection_setup *setup)
{
    struct peer_setup of_peer = {
        .shard = &worker->shard,
        .cid =
            setup->cid != 0 ? setup->cid : atomic_fetch_add(&worker->shard.broker->last_cid, 1) + 1,
        .ip = setup->address->ip,
        .port = setup->address->port,
        .network = address_network(setup->address->ip),
        .now_ns = clock_now_ns()};

    if (setup->terms != NULL) {
        of_peer.has_handshake = handshake_is_needed(setup->terms);
        of_peer.tls = handshake_offer(setup->terms);
        of_peer.transport = setup->terms->transport;
        if (setup->terms->is_from_proxy)
            of_peer.network = ADDRESS_UNKNOWN;
    }
    return setup->make(setup->arg, &of_peer);
}

bool connection_open(struct worker *worker, const struct connection_setup *setup)
{
    struct connection *conn = calloc(1, sizeof *conn);
    bool has_terms = setup->terms != NULL && handshake_is_needed(setup->terms);
    struct stream stream;

    if (setup->stream != NULL)
        stream = *setup->stream;
    else
        stream_init(&stream, setup->fd);
    if (conn != NULL)
        conn->peer = make_peer(worker, setup);
    if (conn == NULL || conn->peer == NULL) {
        stream_close(&stream);
        free(conn);
        return false;
    }
    conn->stream = stream;
    conn->worker = worker;
    conn->peer->owner = conn;
    add_to_worker(conn);
    pressure_add_socket(&worker->pressure, conn);
    if (conn->peer->type == PEER_ROUTE)
        tcp_socket_limit_unsent(stream.fd, ROUTE_UNSENT_BYTES);

    ev_io_init(&conn->watcher, on_socket_event, stream.fd, EV_READ);
    conn->watcher.data = conn;
    ev_io_start(worker->loop, &conn->watcher);
    unfinished_logins_count(conn, 0);
    /* The timeouts run already, so INFO must not wait for a turn. */
    if (has_terms && !handshake_begin(conn, setup->terms))
        connection_abort(conn);
    else if (conn->handshake != nullptr)
        handshake_flush(conn);
    else
        connection_write_early(conn);
    return true;
}

struct stream connection_take_stream(struct connection *conn)
{
    struct stream stream = conn->stream;

    tcp_socket_leave_loop(conn->worker->loop, &conn->watcher);
    conn->stream = (struct stream){.fd = -1};
    tls_stream_leave_thread();
    return stream;
}

static void leave_paused_list(struct connection *conn)
{
    struct connection **at = &conn->worker->paused;

    if (!conn->is_in_paused_list)
        return;
    while (*at != conn)
        at = &(*at)->next_paused;
    *at = conn->next_paused;
    if (conn->next_paused == NULL)
        conn->worker->paused_end = at;
    conn->is_in_paused_list = false;
    conn->peer->is_paused = false;
}

void connection_end_session(struct connection *conn)
{
    input_drop(conn);
    leave_paused_list(conn);
    pressure_remove_socket(&conn->worker->pressure, conn);
    peer_free(conn->peer);
    conn->peer = NULL;
    worker_trim_soon(conn->worker);
}

void connection_abort(struct connection *conn)
{
    struct worker *worker = conn->worker;

    handshake_end(conn);
    if (conn->ending != NULL)
        ending_free(conn);
    else
        connection_end_session(conn);
    ev_io_stop(worker->loop, &conn->watcher);
    stream_close(&conn->stream);
    remove_from_worker(conn);
    free(conn->proxy_ip);
    free(conn);
}

bool connection_move(struct connection *conn, struct worker *to)
{
    /* A waiting peer stays: the verdict on its password is posted to this worker. */
    if (peer_is_waiting(conn->peer) || !input_move(conn, to))
        return false;
    if (!peer_move(conn->peer, &to->shard)) {
        if (!input_move(conn, conn->worker))
            peer_close(conn->peer, STATUS_OUT_OF_MEMORY);
        return false;
    }
    leave_paused_list(conn);
    tcp_socket_leave_loop(conn->worker->loop, &conn->watcher);
    remove_from_worker(conn);
    tls_stream_leave_thread();
    conn->worker = to;
    add_to_worker(conn);
    conn->moved_at_ns = clock_now_ns();
    connection_update_watch(conn);
    return true;
}

size_t connection_message_bytes(const struct connection *conn)
{
    struct peer *p = conn->peer;

    if (p == NULL)
        return outbox_memory_bytes(&conn->ending->unsent.outbox, &conn->worker->shard.slices) +
               conn->ending->kernel_bytes;
    return conn->cut_len + outbox_memory_bytes(&p->outbox, &p->shard->slices) +
           (client_of(p) == NULL ? 0 : client_waiting_bytes(client_of(p))) +
           (route_of(p) == NULL ? 0 : route_of(p)->queue.pending);
}

size_t connection_state_bytes(const struct connection *conn)
{
    const struct client *c = conn->peer == NULL ? NULL : client_of(conn->peer);

    return sizeof *conn + stream_memory_bytes(&conn->stream) +
           (c == NULL ? 0 : client_memory_bytes(c));
}

bool connection_has_write_progress(struct peer *p)
{
    struct connection *conn = p->owner;

    return tcp_socket_has_write_progress(conn->stream.fd, &conn->progress);
}

bool connection_has_unread_input(const struct peer *p)
{
    const struct connection *conn = p->owner;
    int bytes = 0;

    return (conn->events & EV_READ) != 0 || conn->was_waiting ||
           (ioctl(conn->stream.fd, FIONREAD, &bytes) == 0 && bytes > 0);
}

bool connection_probe_socket(struct peer *p)
{
    const struct connection *conn = p->owner;
    struct ping_rules rules = p->kind->ping_rules(p);

    tcp_socket_keep_alive(conn->stream.fd, rules.interval_ns, (uint64_t)rules.unanswered_max);
    return tcp_socket_unsent_bytes(conn->stream.fd) == 0;
}

/* Tries to read at once, which is cheaper than asking the kernel first. */
void connection_end_pause(struct connection *conn)
{
    conn->peer->is_paused = false;
    note_events(conn, EV_READ);
}

bool connection_must_wait_for_room(const struct connection *conn)
{
    const struct shard_messages *shard_messages = &conn->worker->shard.shard_messages;
    const struct client *client = client_of(conn->peer);

    if (client != NULL && !client->login.is_admitted)
        return false;
    return shard_messages_is_congested(shard_messages) &&
           shard_messages_must_wait(shard_messages, leaf_or_client_account(conn->peer));
}

static bool pause_without_room(struct connection *conn)
{
    if (!connection_must_wait_for_room(conn))
        return false;
    conn->peer->is_paused = true;
    worker_add_paused(conn->worker, conn);
    connection_update_watch(conn);
    return true;
}

/* --- reading --------------------------------------------------------------------------------- */

/* If no other connection is waiting, a busy publisher is read up to this many times before its messages are written.
 * Each write then has more messages, and subscribers are woken less often. Waking them takes longer than all the
 * work of the node itself. */
#define READS_ALONE 4

/* A publisher whose messages cause many deliveries gets one read a turn. Input that TLS or WebSocket still holds after
 * the last read waits for the next turn: see connection_update_watch(). */
static void on_readable(struct connection *conn)
{
    struct worker *worker = conn->worker;
    const struct flows *ready = &worker->shard.ready;
    bool is_alone = flows_are_idle(ready) && flows_is_alone(ready, worker->shard.now_ns);
    unsigned reads_left = is_alone ? READS_ALONE : 1;
    bool reads_on;

    do {
        reads_on = (input_read(conn) || stream_has_buffered(&conn->stream)) && reads_left > 1 &&
                   !connection_must_wait_for_room(conn);
        if (reads_on) {
            reads_left--;
            shard_rings_publish(worker->shard_rings); /* other shards need not wait */
        }
    } while (reads_on && conn->handshake == NULL && (wanted_events(conn) & EV_READ) &&
             conn->read_bytes_max == 0);
    if (conn->read_bytes_max != 0 || conn->was_waiting)
        connection_update_watch(conn);
}

/* --- writing --------------------------------------------------------------------------------- */

ssize_t connection_write_front(struct connection *conn, const struct outbox *outbox, size_t max,
                               bool *is_full)
{
    struct iovec pieces[WRITE_PIECES];
    size_t count =
        outbox_gather(outbox, pieces, WRITE_PIECES, conn->worker->scratch, WORKER_SCRATCH_BYTES);
    size_t asked = 0;
    size_t used = 0;
    ssize_t n;

    while (used < count && asked < max)
        asked += pieces[used++].iov_len;
    if (asked > max) {
        pieces[used - 1].iov_len -= asked - max;
        asked = max;
    }
    n = stream_write(&conn->stream, pieces, used);
    if (n == STREAM_AGAIN)
        n = 0;
    *is_full = n >= 0 && (size_t)n < asked;
    return n;
}

/* True if a link should stay open although a write has failed. The other server has probably stopped, but it was
 * heard within the last second, so its last messages may still be unread in the socket. The link closes when the
 * node has read to the end. */
static bool may_have_backlog(const struct peer *p)
{
    return p->type != PEER_CLIENT && !peer_is_closing(p) && p->in_msgs > 0 &&
           p->shard->now_ns < p->heard_ns + CLOCK_NS_PER_SEC;
}

/* True if a client should stay open although a write has found the connection reset.
 *
 * A client that closes its socket with unread messages causes such a reset. Its own last messages, or an MQTT device's
 * DISCONNECT, may still be unread, above all while it is held. So the node reads to the end of the input, or until
 * write_deadline.
 *
 * The exception is a client that waits for its rate limit, because its share of a queue group's messages would be lost
 * for that long. A device still stays, or its will could be wrong; connection_flush() takes it out of its groups. */
static bool may_have_unread_input(const struct connection *conn)
{
    const struct client *c = client_of(conn->peer);

    if (c == nullptr || !client_is_logged_in(c) || peer_is_closing(&c->peer))
        return false;
    return !c->peer.has_delaying_limit || accepts_input(conn) || peer_is_held(&c->peer) ||
           client_protocols[c->port_kind].has_will;
}

/* Writes until the outbox is empty or the socket is full. After CONNECTION_WRITE_NS, the rest waits for the account's
 * next turn. */
static void write_outbox(struct connection *conn)
{
    struct peer *p = conn->peer;
    uint64_t begun_ns = conn->worker->shard.now_ns;
    bool is_full = false;
    size_t writable;

    if (waiting_has_rule(p) && !conn->limits_unsent) {
        conn->limits_unsent = true; /* messages in the kernel can be neither replaced nor dropped */
        tcp_socket_limit_unsent(conn->stream.fd, WAITING_READY_BYTES);
    }
    while (!is_full && (writable = peer_writable(p)) > 0) {
        /* Writes may include compression. An end user pays for the stored messages that it has asked for, and for all
         * while it is behind. Otherwise it could keep the node late, for which sources wait (pace.h). */
        bool is_measured = p->is_end_user && client_of(p) != NULL &&
                           (stored_is_unwritten(client_of(p)) || pace_is_behind(p, NULL)) &&
                           end_user_begin_work(p);
        ssize_t n = connection_write_front(conn, &p->outbox, writable, &is_full);

        if (is_measured)
            end_user_end_work(p);
        if (n < 0) {
            bool was_reset = conn->is_reset;

            conn->is_reset = stream_was_reset(&conn->stream, n) && may_have_unread_input(conn);
            if (conn->is_reset && !was_reset)
                peer_mark_dirty(p);
            if (conn->is_reset || may_have_backlog(p)) {
                keepalive_written(p, 0, true, begun_ns);
                return;
            }
            peer_close(p, STATUS_WRITE_ERROR);
            lost_drop_output(p);
            return;
        }
        keepalive_written(p, (size_t)n, is_full, conn->worker->shard.now_ns);
        if (p->outbox.pending > 0 && !is_full && clock_now_ns() - begun_ns >= CONNECTION_WRITE_NS) {
            peer_mark_dirty(p);
            return;
        }
    }
}

void connection_write_early(struct connection *conn)
{
    write_outbox(conn);
    step_end(&conn->worker->shard);
}

/* --- events ------------------------------------------------------------------------------------ */

bool connection_flush(struct connection *conn)
{
    struct peer *p = conn->peer;

    /* The rest of the input may wait for other shards again, which would hold back the output again. So write first,
     * even if the socket was full, because it is not watched during these waits. */
    if (conn->was_output_held && conn->was_waiting)
        write_outbox(conn);
    if (conn->was_waiting && !peer_is_waiting(p) && !peer_is_closing(p) && p->awaited_shards == 0) {
        size_t before = unfinished_logins_bytes(conn);

        input_resume(conn);
        unfinished_logins_count(conn, before);
    }
    conn->was_output_held = p->awaited_shards > 0;
    if (conn->handshake != NULL)
        handshake_flush(conn);
    else if (p->output == OUTPUT_FLOWING || peer_is_closing(p) || conn->is_reset)
        write_outbox(conn);
    else
        keepalive_written(p, 0, true, conn->worker->shard.now_ns);
    if (conn->is_reset && p->liveness == LIVENESS_UNWATCHABLE && !peer_is_closing(p) &&
        client_protocols[client_of(p)->port_kind].has_will)
        client_leave_queue_groups(client_of(p));
    /* Removing very many subscriptions takes long, so peer_shed() removes only some in each call. */
    if (peer_is_closing(p) && !peer_shed(p)) {
        peer_mark_dirty(p);
        connection_update_watch(conn);
        return true;
    }
    if (peer_is_closing(p)) {
        ending_begin(conn);
        return false;
    }
    if (p->is_paused)
        worker_add_paused(conn->worker, conn);
    connection_update_watch(conn);
    return true;
}

void connection_secured(struct connection *conn)
{
    write_outbox(conn);
    if (peer_is_closing(conn->peer))
        return;
    connection_update_watch(conn);
    /* An HTTP request has its login in the head. On a busy node, that login would time out before the next turn. */
    if (conn->was_waiting && !peer_is_waiting(conn->peer))
        input_resume(conn);
    else
        on_readable(conn);
}

/* A connection whose events are noted already is waiting for its turn. Stop watching for these events until then:
 * with thousands of such sockets, asking the kernel about them all would take most of the time. */
static void on_socket_event(struct ev_loop *loop, ev_io *watcher, int events)
{
    struct connection *conn = watcher->data;

    (void)loop;
    if (conn->peer == NULL) {
        conn->worker->shard.now_ns = clock_now_ns();
        ending_event(conn, events);
    } else if ((events & ~conn->events) != 0) {
        conn->events |= events & (EV_READ | EV_WRITE);
        if ((events & EV_WRITE) != 0 && conn->peer->output == OUTPUT_BLOCKED)
            peer_set_output(conn->peer, OUTPUT_AWAITS_TURN);
        peer_mark_polled(conn->peer);
    } else {
        connection_watch(conn, watcher->events & (EV_READ | EV_WRITE) & ~conn->events);
    }
}

/* Events may be out of date: the connection has waited for its turn since then. */
static void handle_events(struct connection *conn, int events)
{
    if (conn->handshake != NULL) {
        if (handshake_event(conn))
            connection_update_watch(conn);
        return;
    }
    if ((events & EV_WRITE) && (wanted_events(conn) & EV_WRITE)) {
        write_outbox(conn);
        if (!peer_is_closing(conn->peer))
            connection_update_watch(conn);
    }
    if ((events & EV_READ) && (wanted_events(conn) & EV_READ) && !pause_without_room(conn))
        on_readable(conn);
}

/* Handles the events of a peer that has not published yet, and counts its memory for unfinished_logins.h. Reads
 * before a login are small, so this repeats them while the incomplete CONNECT grows. Otherwise thousands of clients
 * with large tokens would all keep half a CONNECT in memory at the same time. */
static void handle_login_events(struct connection *conn, int events)
{
    size_t before = unfinished_logins_bytes(conn);
    uint32_t cut_len;

    do {
        cut_len = conn->cut_len;
        handle_events(conn, events);
    } while (conn->cut_len > cut_len && conn->peer->admit_due_ns != 0);
    unfinished_logins_count(conn, before);
}

void connection_serve(struct connection *conn, bool is_dirty)
{
    int events = conn->events;

    conn->events = 0;
    if (events != 0 && conn->peer->in_msgs == 0)
        handle_login_events(conn, events);
    else if (events != 0)
        handle_events(conn, events);
    if (conn->peer->is_paused)
        worker_add_paused(conn->worker, conn);
    if (is_dirty)
        connection_flush(conn);
    else
        connection_update_watch(conn);
}
