#include "node/runtime/loop/unfinished_logins.h"

#include "node/broker/client/client.h"
#include "node/broker/leafnode/leaf.h"
#include "node/runtime/loop/handshake.h"
#include "node/runtime/loop/http_port.h"
#include "node/runtime/loop/input.h"
#include "node/runtime/loop/worker.h"

/* A node without users admits a client before its CONNECT, so being admitted proves nothing. A NATS client need not
 * send CONNECT at all, so publishing or subscribing counts as a login, too. */
static bool has_logged_in(struct peer *p)
{
    const struct client *c = client_of(p);

    if (p->in_msgs > 0)
        return true;
    return !p->kind->is_unauthenticated(p) &&
           (c == NULL || c->is_logged_in || c->has_new_login || c->has_subscribed);
}

size_t unfinished_logins_bytes(struct connection *conn)
{
    const struct http_opening *opening;

    if (conn->peer == NULL || conn->peer->is_closing || has_logged_in(conn->peer))
        return 0;
    opening = handshake_opening(conn);
    /* An HTTP request counts twice, because its parser has a copy. The structs of a leaf node count, because
     * max_connections limits leaf nodes only after their login. It limits clients from the start. */
    return conn->cut_len + stream_memory_bytes(&conn->stream) +
           (conn->peer->type == PEER_LEAF ? sizeof *conn + sizeof(struct leaf) : 0) +
           (opening == NULL ? 0 : 2 * opening->received.cap);
}

/* Keeps the newest unfinished logins that fit into <bytes_max>, and closes the rest. The worker's list begins with
 * the newest connection. */
static void close_oldest(struct worker *worker, uint64_t bytes_max)
{
    uint64_t sums[2] = {0}; /* of those that send, and those that wait for their check */

    for (struct connection *conn = worker->connections; conn != NULL; conn = conn->next) {
        size_t bytes = unfinished_logins_bytes(conn);

        if (bytes == 0 || (sums[peer_is_waiting(conn->peer)] += bytes) <= bytes_max)
            continue;
        peer_close(conn->peer, STATUS_UNFINISHED_LOGIN);
        input_drop(conn);
    }
}

void unfinished_logins_count(struct connection *conn, size_t before)
{
    struct worker *worker = conn->worker;
    size_t bytes = unfinished_logins_bytes(conn);
    uint64_t max = worker->pressure.budget.bytes;

    if (bytes <= before)
        return;
    max = (max == MEMORY_BUDGET_NONE ? UNFINISHED_LOGINS_BYTES : max / 4) /
          worker->pressure.pressure->shard_count;
    worker->new_login_bytes += bytes - before;
    if (worker->new_login_bytes < max / 4)
        return;
    worker->new_login_bytes = 0;
    /* Leave room for the quarter that can arrive before the next walk. */
    close_oldest(worker, max - max / 4);
}
