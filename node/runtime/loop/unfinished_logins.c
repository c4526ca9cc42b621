#include "node/runtime/loop/unfinished_logins.h"

#include "lib/base/minmax.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/runtime/loop/ending.h"
#include "node/runtime/loop/handshake.h"
#include "node/runtime/loop/http_port.h"
#include "node/runtime/loop/password_verifier.h"
#include "node/runtime/loop/worker.h"

/* An estimate of the kernel's objects for an idle socket, which count against a container's limit. */
#define SOCKET_BYTES 2048

/* A node without users admits a client before its CONNECT, so being admitted proves nothing. A NATS client need not
 * send CONNECT at all, so publishing or subscribing counts as a login, too. */
static bool has_logged_in(struct peer *p)
{
    const struct client *c = client_of(p);

    if (p->in_msgs > 0)
        return true;
    return !p->kind->is_unauthenticated(p) &&
           (c == NULL || c->login_stage != LOGIN_AWAITED || c->has_subscribed);
}

/* An HTTP request counts twice, because its parser has a copy. */
static size_t input_bytes(struct connection *conn)
{
    const struct http_opening *opening = handshake_opening(conn);
    const struct client *c = client_of(conn->peer);
    size_t copies = c != NULL && client_protocols[c->port_kind].is_http ? 2 : 1;

    return copies * conn->cut_len + (opening == NULL ? 0 : 2 * opening->received.cap);
}

static size_t output_bytes(const struct peer *p)
{
    return p->output == OUTPUT_FLOWING ? p->outbox.pending
                                       : outbox_memory_bytes(&p->outbox, &p->shard->slices);
}

static size_t credential_bytes(struct peer *p)
{
    const struct connect_options *connect =
        login_of(p) == NULL ? NULL : p->kind->login->connect_of(p);

    if (connect == NULL)
        return 0;
    return connect_text_bytes(connect) + password_verifier_login_bytes(login_of(p));
}

/* Returns what a client or leaf node costs before its login even if it sends nothing. Routes use a private port. */
static size_t idle_bytes(struct peer *p)
{
    if (p == NULL || (p->type != PEER_CLIENT && p->type != PEER_LEAF) || has_logged_in(p))
        return 0;
    return SOCKET_BYTES + sizeof(struct connection) +
           (p->type == PEER_LEAF ? sizeof(struct leaf) : sizeof(struct client));
}

size_t unfinished_logins_bytes(struct connection *conn)
{
    struct peer *p = conn->peer;

    if (p == NULL && conn->ending->lacks_login && conn->ending->unsent.outbox.pending > 0)
        return outbox_memory_bytes(&conn->ending->unsent.outbox, &conn->worker->shard.slices) +
               stream_memory_bytes(&conn->stream);
    if (p == NULL || has_logged_in(p))
        return 0;
    return idle_bytes(p) + input_bytes(conn) + output_bytes(p) + credential_bytes(p) +
           stream_memory_bytes(&conn->stream);
}

static uint64_t limit_bytes(const struct worker *worker)
{
    return worker->pressure.budget.bytes / 4 / broker_used_shard_count(worker->shard.broker);
}

void unfinished_logins_count(struct connection *conn, size_t before)
{
    struct worker *worker = conn->worker;
    size_t bytes = unfinished_logins_bytes(conn);

    if (bytes <= before)
        return;
    worker->new_login_bytes += bytes - before;
    if (worker->new_login_bytes >= limit_bytes(worker) / 4)
        worker->shard.must_end_turn = true;
}

/* Returns the limit for the memory of waiting: see waiting_bytes(). Thousands of clients can reconnect or download
 * natter.js at once, all at one worker, so <usual_bytes> applies only under memory pressure. */
static uint64_t waiting_limit_bytes(struct worker *worker, uint64_t usual_bytes)
{
    struct pressure_end *end = &worker->pressure;

    pressure_update(end, &worker->shard);
    if (pressure_used_bytes(end->pressure) < end->budget.bytes / 100 * FULL_FOR_END_USERS_PERCENT &&
        atomic_load(&worker->shard.broker->base_memory_percent) < FULL_FOR_END_USERS_PERCENT)
        return end->budget.bytes;
    return usual_bytes;
}

/* The memory for sending, or that for waiting, during a walk from the newest to the oldest. */
struct room {
    uint64_t limit;
    uint64_t kept;
    uint64_t ahead; /* of those that the walk has yet to judge */
};

/* Takes the next connection of the walk. The newest fit into half of the room, and the oldest into the rest. */
static bool fits(struct room *room, size_t bytes)
{
    bool is_among_oldest = room->kept + room->ahead <= room->limit;

    room->ahead -= min_of(room->ahead, bytes);
    return bytes == 0 || is_among_oldest || room->kept + bytes <= room->limit / 2;
}

/* Returns the part of a connection's <bytes> that even a fast client cannot avoid. That is all of them while it waits
 * for its check, or to finish a response. */
static size_t waiting_bytes(const struct connection *conn, size_t bytes)
{
    return conn->peer == NULL || peer_is_waiting(conn->peer) ? bytes : idle_bytes(conn->peer);
}

static bool is_closing(const struct connection *conn)
{
    return conn->peer != NULL && peer_is_closing(conn->peer);
}

/* Whether the next connection of the walk, which has <bytes>, fits into both rooms. */
static bool keeps(struct room *sending, struct room *waiting, const struct connection *conn,
                  size_t bytes)
{
    size_t part = waiting_bytes(conn, bytes);
    bool may_send = fits(sending, bytes - part);
    bool may_wait = fits(waiting, part);

    if (!may_send || !may_wait)
        return false;
    sending->kept += bytes - part;
    waiting->kept += part;
    return true;
}

/* The worker's list begins with the newest connection. */
static void close_excess(struct worker *worker, uint64_t bytes_max)
{
    struct room sending = {.limit = bytes_max};
    struct room waiting = {.limit = waiting_limit_bytes(worker, bytes_max)};

    for (struct connection *conn = worker->connections; conn != NULL; conn = conn->next) {
        size_t bytes = is_closing(conn) ? 0 : unfinished_logins_bytes(conn);
        size_t part = bytes == 0 ? 0 : waiting_bytes(conn, bytes);

        sending.ahead += bytes - part;
        waiting.ahead += part;
    }
    for (struct connection *conn = worker->connections, *next; conn != NULL; conn = next) {
        struct peer *p = conn->peer;
        size_t bytes = unfinished_logins_bytes(conn);

        next = conn->next;
        if (bytes == 0 || (!is_closing(conn) && keeps(&sending, &waiting, conn, bytes)))
            continue;
        if (p == NULL) {
            connection_abort(conn);
        } else {
            peer_close(p, STATUS_UNFINISHED_LOGIN);
            worker_free_peer(p); /* all others could be read before its next turn */
        }
    }
}

void unfinished_logins_turn(struct worker *worker)
{
    if (worker->new_login_bytes == 0 || worker->new_login_bytes < limit_bytes(worker) / 4)
        return;
    worker->new_login_bytes = 0;
    /* Leave room for the quarter that can arrive before the next walk. */
    close_excess(worker, limit_bytes(worker) / 4 * 3);
}
