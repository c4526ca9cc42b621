#include "node/runtime/loop/input.h"

#include "lib/base/clock.h"
#include "lib/net/tls/stream.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/membership.h"
#include "node/broker/login/end_user_limits.h"
#include "node/broker/session/turn.h"
#include "node/runtime/loop/connection.h"
#include "node/runtime/loop/worker.h"

#include <errno.h>
#include <sys/mman.h>
#include <unistd.h>

/* An incomplete operation of GATHER_BYTES or more gets a block of its own: see keep_incomplete(). */
#define GATHER_BYTES (16u << 10)

/* How much is read at once. */
#define MESSAGE_BYTES_MIN 11                  /* of a whole message: PUB a 0, and CR LF twice */
#define METERED_READ_BYTES (16u << 10)        /* see is_metered() */
#define LONG_READ_BYTES_MIN 1024              /* from publishers whose messages take long */
#define FULL_READ_BYTES_MIN (BLOCK_BYTES / 2) /* there is probably more */

/* How long one read may take, with the messages in it. Others have to wait meanwhile, so it is less if clients of
 * several accounts are active. Messages to very many subscribers are much cheaper together, so these may take
 * longer. */
#define READ_ALONE_NS (10 * CLOCK_NS_PER_MS)
#define READ_SHARED_NS (CLOCK_NS_PER_MS / 4)
#define READ_FANOUT_NS CLOCK_NS_PER_MS
#define FANOUT_MIN 8 /* deliveries of a message */

/* --- incomplete operations --------------------------------------------------------------------- */

/* Memory that is reserved for an incomplete operation but not filled yet. It does not count as used: otherwise a client
 * could announce a large message, send nothing, and make the node believe that its memory is full. */
static size_t missing_bytes(const struct connection *conn)
{
    return conn->cut_need == 0 ? 0 : conn->cut_need - conn->cut_len;
}

/* Returns the whole pages of a block to the system, which destroys its data. A failure only leaves them resident. */
static void release_pages(struct block *block)
{
    uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);
    uintptr_t begin = ((uintptr_t)block->data + page - 1) & ~(page - 1);
    uintptr_t end = ((uintptr_t)block->data + block->capacity) & ~(page - 1);

    if (begin < end)
        (void)madvise((void *)begin, end - begin, MADV_DONTNEED);
}

void input_drop(struct connection *conn)
{
    conn->worker->shard.blocks.bytes_unfilled -= missing_bytes(conn);
    /* Otherwise these pages would stay resident without being counted, as the missing part of the next message. */
    if (missing_bytes(conn) > 0 && conn->cut->refs == 1) {
        release_pages(conn->cut);
        pressure_note_release(&conn->worker->pressure, conn->cut_len);
    }
    if (conn->cut != NULL)
        block_unref(conn->cut);
    conn->cut = NULL;
    conn->cut_len = 0;
    conn->cut_need = 0;
}

/* Copies the incomplete operation to a block of the other shard. */
bool input_move(struct connection *conn, struct worker *to)
{
    struct block *moved;

    if (conn->cut == NULL)
        return true;
    moved = block_take(&to->shard.blocks, conn->cut->capacity);
    if (moved == NULL)
        return false;
    memcpy(moved->data, conn->cut->data, conn->cut_len);
    conn->cut->pool->bytes_unfilled -= missing_bytes(conn);
    to->shard.blocks.bytes_unfilled += missing_bytes(conn);
    block_unref(conn->cut);
    conn->cut = moved;
    return true;
}

/* Returns the size of the operation that begins with <rest> if it is known and large, else 0. */
static size_t gather_size(const struct peer *p, struct bytes rest)
{
    size_t need = peer_is_waiting(p) ? 0 : peer_need(p, rest);

    return need >= GATHER_BYTES && need > rest.len + 1 ? need : 0;
}

/* Keeps the rest of the input, an incomplete operation, for the next read. It lies in <input_block>. */
static void keep_incomplete(struct connection *conn, struct bytes rest, struct block *input_block)
{
    struct peer *p = conn->peer;
    size_t need;

    if (rest.len == 0 || (peer_is_ending(p) && p->life != LIFE_HANDS_OVER))
        return;
    need = gather_size(p, rest);
    if (input_block != conn->worker->input && rest.data == input_block->data &&
        need <= input_block->capacity) {
        block_ref(input_block); /* the connection's own block, of which nothing was used */
        conn->cut = input_block;
    } else {
        conn->cut = block_take(&conn->worker->shard.blocks, need > 0 ? need : rest.len);
        if (conn->cut == NULL) {
            peer_close(p, STATUS_OUT_OF_MEMORY);
            return;
        }
        memcpy(conn->cut->data, rest.data, rest.len);
    }
    conn->cut_len = (uint32_t)rest.len;
    conn->cut_need = (uint32_t)need;
    conn->worker->shard.blocks.bytes_unfilled += missing_bytes(conn);
}

static void process_input(struct connection *conn, struct bytes in, struct block *input_block)
{
    uint64_t now_ns = conn->worker->shard.now_ns;
    size_t used = turn_input(conn->peer, in, input_block, now_ns);

    keep_incomplete(conn, bytes_after(in, used), input_block);
    conn->was_waiting = peer_is_waiting(conn->peer);
}

/* Processes a gathered operation that is now complete. */
static void process_gathered(struct connection *conn)
{
    struct block *block = conn->cut;
    struct bytes whole = bytes_of(block->data, conn->cut_len);

    conn->cut = NULL;
    conn->cut_len = 0;
    conn->cut_need = 0;
    process_input(conn, whole, block);
    block_unref(block);
}

void input_put_back(struct connection *conn, struct bytes received)
{
    keep_incomplete(conn, received, conn->worker->input); /* so it is copied */
    conn->was_waiting = true;
    peer_mark_dirty(conn->peer);
}

void input_resume(struct connection *conn)
{
    conn->was_waiting = false;
    if (conn->cut_len > 0)
        process_gathered(conn);
    connection_update_watch(conn);
}

/* --- reading ----------------------------------------------------------------------------------- */

/* Whether a rate limit or backpressure applies, so that a large read would take the peer far beyond its rate. */
static bool is_metered(const struct peer *p)
{
    return p->has_delaying_limit || pace_is_slowed(p);
}

/* A client may have to wait for the check of its password or for its rate limit. Everything that was read behind that
 * point stays in memory meanwhile, so read less and leave the rest in the kernel's buffer. */
static size_t read_limit(const struct connection *conn, size_t room)
{
    bool is_unauthenticated = conn->peer->admit_due_ns != 0 || conn->was_waiting;
    size_t max = is_unauthenticated          ? INPUT_UNAUTHENTICATED_BYTES
                 : is_metered(conn->peer)    ? METERED_READ_BYTES
                 : conn->read_bytes_max != 0 ? conn->read_bytes_max
                                             : room;

    return room > max ? max : room;
}

static uint64_t read_ns_max(const struct connection *conn, uint64_t messages, uint64_t deliveries)
{
    const struct shard *shard = &conn->worker->shard;

    if (flows_is_alone(&shard->ready, shard->now_ns))
        return READ_ALONE_NS;
    return deliveries >= messages * FANOUT_MIN ? READ_FANOUT_NS : READ_SHARED_NS;
}

/* Reading and delivering <n> bytes took <spent_ns>. Limits the next read so that it takes about <ns_max>. For
 * example, if 64 KiB took four times too long, the next read gets about 16 KiB. After each read that was fast enough
 * the limit doubles, until it ends at the size of a block. */
static void limit_next_read(struct connection *conn, uint64_t n, uint64_t spent_ns, uint64_t ns_max)
{
    uint64_t max = conn->read_bytes_max * UINT64_C(2);

    if (spent_ns > ns_max)
        max = n * ns_max / spent_ns + LONG_READ_BYTES_MIN;
    conn->read_bytes_max = max < BLOCK_BYTES ? (uint32_t)max : 0;
}

/* Copies a short remainder to the front of the input block and reads behind it. */
static ssize_t read_next(struct connection *conn, struct block *input)
{
    struct iovec piece = {.iov_base = input->data, .iov_len = input->capacity};
    size_t kept = conn->cut_len;
    ssize_t n;

    if (kept > 0)
        memcpy(input->data, conn->cut->data, kept);
    piece.iov_base = input->data + kept;
    piece.iov_len = read_limit(conn, piece.iov_len - kept);
    n = stream_read(&conn->stream, &piece, 1);
    if (n > 0) {
        input_drop(conn);
        process_input(conn, bytes_of(input->data, kept + (size_t)n), input);
    }
    return n;
}

/* Moves the remainder to a block with <room> bytes behind it. False: memory is out, and the peer is closed. */
static bool enlarge(struct connection *conn, size_t room)
{
    struct block *larger = block_take(&conn->worker->shard.blocks, conn->cut_len + room);

    if (larger == NULL) {
        peer_close(conn->peer, STATUS_OUT_OF_MEMORY);
        return false;
    }
    memcpy(larger->data, conn->cut->data, conn->cut_len);
    block_unref(conn->cut);
    conn->cut = larger;
    return true;
}

/* Appends input to an operation that the peer has not processed, because it is waiting. */
static void keep_more(struct connection *conn, struct bytes more)
{
    if (!enlarge(conn, more.len))
        return;
    memcpy(conn->cut->data + conn->cut_len, more.data, more.len);
    conn->cut_len += (uint32_t)more.len;
}

/* Reads behind a long remainder whose final size is unknown. Its block doubles, so the copies take linear time. */
static ssize_t read_growing(struct connection *conn)
{
    struct iovec piece;
    size_t room;
    ssize_t n;

    if (conn->cut_len == conn->cut->capacity && !enlarge(conn, conn->cut_len))
        return STREAM_AGAIN;
    room = conn->cut->capacity - conn->cut_len;
    piece.iov_base = conn->cut->data + conn->cut_len;
    piece.iov_len = read_limit(conn, room < BLOCK_BYTES ? room : BLOCK_BYTES);
    n = stream_read(&conn->stream, &piece, 1);
    if (n > 0) {
        conn->cut_len += (uint32_t)n;
        process_gathered(conn);
    }
    return n;
}

/* Reads the rest of a gathered operation into its own block, and the bytes behind it into <input>. Reads no further
 * than the operation if its peer may have to wait after it. */
static ssize_t read_gathered(struct connection *conn, struct block *input)
{
    size_t missing = conn->cut_need - conn->cut_len;
    bool is_exact_read = is_metered(conn->peer) || conn->read_bytes_max != 0;
    struct iovec pieces[] = {
        {.iov_base = conn->cut->data + conn->cut_len, .iov_len = missing},
        {.iov_base = input->data, .iov_len = input->capacity},
    };
    ssize_t n = stream_read(&conn->stream, pieces, is_exact_read ? 1 : 2);

    if (n <= 0)
        return n;
    conn->worker->shard.blocks.bytes_unfilled -= (size_t)n < missing ? (size_t)n : missing;
    if ((size_t)n < missing) {
        conn->cut_len += (uint32_t)n;
        conn->peer->heard_ns = conn->worker->shard.now_ns;
        return n;
    }
    conn->cut_len = conn->cut_need;
    process_gathered(conn);
    if ((size_t)n == missing || peer_is_ending(conn->peer))
        return n;
    if (conn->cut != NULL)
        keep_more(conn, bytes_of(input->data, (size_t)n - missing));
    else
        process_input(conn, bytes_of(input->data, (size_t)n - missing), input);
    return n;
}

/* Returns the worker's shared block for reading, or NULL if memory runs out. If an outbox still refers to a message
 * in that block, the worker takes a new one, so that it does not overwrite the message. */
static struct block *input_block(struct worker *worker)
{
    if (worker->input != NULL && worker->input->refs > 1) {
        block_unref(worker->input);
        worker->input = NULL;
    }
    if (worker->input == NULL)
        worker->input = block_take(&worker->shard.blocks, BLOCK_BYTES);
    return worker->input;
}

/* In TLS 1.3, a node learns only after the handshake that the other side refuses its certificate. */
static void on_read_failure(struct connection *conn)
{
    struct route *route = route_of(conn->peer);
    char reason[TLS_REASON_SIZE];

    if (route != NULL && conn->stream.transport != NULL && conn->stream.error == EPROTO) {
        tls_stream_explain(&conn->stream, reason, sizeof reason);
        membership_end_dial(route, false, reason);
    }
    peer_close(conn->peer, conn->stream.error == EPROTO    ? STATUS_TLS_VIOLATION
                           : conn->stream.error == EBADMSG ? STATUS_BAD_FRAME
                                                           : STATUS_READ_ERROR);
}

/* Routes and leaf connections count as the NATS protocol. */
static const struct protocol *protocol_of(const struct connection *conn)
{
    const struct client *c = client_of(conn->peer);

    return &client_protocols[c == NULL ? PORT_NATS : c->port_kind];
}

/* Whether the input that waits for the check of a password may have a message. */
static bool may_keep_message(const struct connection *conn)
{
    return conn->cut_len >= MESSAGE_BYTES_MIN &&
           (protocol_of(conn)->may_have_message == NULL ||
            protocol_of(conn)->may_have_message(bytes_of(conn->cut->data, conn->cut_len)));
}

/* The other side has closed, or has finished sending. If it sent messages before, and its password is still being
 * checked, they are processed first. Clients that have only sent CONNECT and PING have given up. */
static void on_input_end(struct connection *conn)
{
    if (conn->was_waiting && (!peer_is_waiting(conn->peer) || may_keep_message(conn)))
        conn->is_input_over = true; /* read again after input_resume() */
    else
        peer_close_in_order(conn->peer, STATUS_PEER_CLOSED); /* the other side may still read */
}

bool input_read(struct connection *conn)
{
    struct worker *worker = conn->worker;
    struct block *input = input_block(worker);
    uint64_t in_msgs = conn->peer->in_msgs;
    uint64_t out_msgs = worker->shard.stats.out_msgs;
    bool is_measured;
    ssize_t n;

    /* The session checks this too, but some input never reaches it, such as WebSocket's control frames. */
    if (conn->peer->is_end_user && end_user_wait_ns(conn->peer, worker->shard.now_ns) > 0) {
        peer_pause(conn->peer);
        return false;
    }
    if (input == NULL) {
        peer_close(conn->peer, STATUS_OUT_OF_MEMORY);
        return false;
    }
    is_measured = end_user_begin_work(conn->peer); /* with decryption and decompression */
    n = conn->cut_need > 0              ? read_gathered(conn, input)
        : conn->cut_len >= GATHER_BYTES ? read_growing(conn)
                                        : read_next(conn, input);
    if (is_measured)
        end_user_end_work(conn->peer);
    if (n >= LONG_READ_BYTES_MIN) {
        uint64_t now_ns = clock_now_ns();

        limit_next_read(conn, (uint64_t)n, now_ns - worker->shard.now_ns,
                        read_ns_max(conn, conn->peer->in_msgs - in_msgs,
                                    worker->shard.stats.out_msgs - out_msgs));
        worker->shard.now_ns = now_ns;
    }
    if (n == STREAM_CLOSED)
        on_input_end(conn);
    else if (n == STREAM_FAILED)
        on_read_failure(conn);
    /* Only messages and large remainders can take much memory. */
    if (conn->peer->in_msgs == in_msgs && conn->cut_need == 0 && conn->cut_len < GATHER_BYTES)
        return false;
    pressure_update(&worker->pressure, &worker->shard);
    return n >= (ssize_t)FULL_READ_BYTES_MIN;
}
