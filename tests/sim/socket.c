#include "tests/sim/socket.h"

#include "node/broker/session/turn.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"
#include "tests/sim/allocations.h"
#include "tests/sim/sim.h"

#include <assert.h>
#include <stdlib.h>

#define WRITE_PIECES 8
#define SCRATCH_BYTES 4096
#define BYTEWISE_MAX 400 /* longer input is not read byte by byte: too slow */

void sim_socket_open(struct sim_socket *s, struct peer *peer)
{
    assert(s->peer == NULL && peer != NULL);
    s->peer = peer;
    peer->owner = s;
}

static void free_unsent(struct sim_socket *s)
{
    sim_unset(s->node->host.sim, &s->give_up);
    if (s->kind->is_patient)
        lost_drop_unsent(s->node->shards[SHARD_HOME], &s->unsent);
}

/* Drops the remaining output and closes the connection. */
static void drop_unsent(struct sim_socket *s)
{
    free_unsent(s);
    s->kind->closed(s);
}

static void on_give_up(struct deadline *deadline, uint64_t now_ns)
{
    (void)now_ns;
    drop_unsent((struct sim_socket *)((char *)deadline - offsetof(struct sim_socket, give_up)));
}

/* --- reading ---------------------------------------------------------------------------------- */

static void keep_rest(struct sim_socket *s, struct bytes rest)
{
    char *kept = NULL;

    if (rest.len > 0 && !peer_is_ending(s->peer)) {
        assert(s->was_waiting || peer_need(s->peer, rest) > rest.len);
        kept = malloc(rest.len);
        assert(kept != NULL);
        memcpy(kept, rest.data, rest.len);
    }
    free(s->kept);
    s->kept = kept;
    s->kept_len = kept == NULL ? 0 : rest.len;
}

/* Passes incomplete input and <more> to the broker, in a block of exactly that length. Outboxes may share the
 * block; otherwise it is overwritten afterwards. */
static void pass_input(struct sim_socket *s, struct bytes more, bool is_shared)
{
    size_t len = s->kept_len + more.len;
    struct block *block;
    struct bytes in;
    size_t taken;

    allocations_begin_safe();
    block = block_take(&s->peer->shard->blocks, len);
    allocations_end_safe();
    assert(block != NULL);
    if (s->kept_len > 0)
        memcpy(block->data, s->kept, s->kept_len);
    memcpy(block->data + s->kept_len, more.data, more.len);
    in = bytes_of(block->data, len);
    taken = turn_input(s->peer, in, is_shared ? block : NULL, sim_host_now(&s->node->host));
    assert(taken <= len);
    s->was_waiting = peer_is_waiting(s->peer);
    keep_rest(s, bytes_after(in, taken));
    if (!is_shared)
        memset(block->data, '#', len); /* nothing may use these bytes any more */
    block_unref(block);
}

static size_t piece_of(struct random *random, uint32_t manner, size_t len)
{
    if (manner > 2 || len == 1)
        return len;
    if (manner == 0 && len <= BYTEWISE_MAX)
        return 1;
    return 1 + random_below(random, (uint32_t)len);
}

static void keep_more(struct sim_socket *s, struct bytes text)
{
    s->kept = realloc(s->kept, s->kept_len + text.len);
    assert(s->kept != NULL);
    memcpy(s->kept + s->kept_len, text.data, text.len);
    s->kept_len += text.len;
}

void sim_socket_read(struct sim_socket *s, struct bytes text)
{
    struct random *random = &s->node->host.sim->random;
    uint32_t manner = random_below(random, 20);
    bool is_shared = random_below(random, 2) == 0;

    for (size_t at = 0, n; at < text.len && s->peer != NULL && !peer_is_ending(s->peer); at += n) {
        s->was_waiting |= peer_is_held(s->peer); /* the runtime would not read */
        n = s->was_waiting ? text.len - at : piece_of(random, manner, text.len - at);
        if (s->was_waiting)
            keep_more(s, bytes_of(text.data + at, n));
        else
            pass_input(s, bytes_of(text.data + at, n), is_shared);
    }
}

/* The peer is no longer waiting. */
static void resume(struct sim_socket *s)
{
    s->was_waiting = false;
    pass_input(s, bytes_of("", 0), true);
    if (!s->was_waiting && s->why != STATUS_OK)
        peer_close(s->peer, s->why);
}

void sim_socket_hang_up(struct sim_socket *s, enum status why)
{
    s->is_hung_up = true;
    if (s->was_waiting)
        s->why = why;
    else if (s->peer != NULL)
        peer_close(s->peer, why);
    else if (s->unsent.outbox.pending > 0)
        drop_unsent(s);
}

/* --- writing ---------------------------------------------------------------------------------- */

/* Writes as much of the outbox as there is room for, once. False: nothing more can be written now. */
static bool write_some(struct sim_socket *s)
{
    struct iovec iov[WRITE_PIECES];
    char scratch[SCRATCH_BYTES];
    struct peer *p = s->peer;
    size_t count = outbox_gather(&p->outbox, iov, WRITE_PIECES, scratch, sizeof scratch);
    size_t room = s->kind->room(s);
    size_t asked = 0;
    size_t sent = 0;

    assert(count > 0 && count <= WRITE_PIECES);
    for (size_t i = 0; i < count; i++)
        asked += iov[i].iov_len;
    assert(asked > 0 && asked <= p->outbox.pending);
    for (size_t i = 0; i < count && sent < room; i++) {
        size_t n = iov[i].iov_len < room - sent ? iov[i].iov_len : room - sent;

        s->kind->send(s, bytes_of(iov[i].iov_base, n));
        sent += n;
    }
    keepalive_written(p, sent, sent < asked, sim_host_now(&s->node->host));
    return sent == asked && p->outbox.pending > 0;
}

static void write_outbox(struct sim_socket *s)
{
    struct peer *p = s->peer;

    if (s->is_hung_up) {
        lost_drop_output(p);
        return;
    }
    while (p->outbox.pending > 0 && write_some(s))
        ;
}

/* Only connections to other servers are patient, and these belong to the home shard. */
static void keep_unsent(struct sim_socket *s)
{
    s->peer->unsent_to = &s->unsent;
    s->give_up.act = on_give_up;
    sim_set(s->node->host.sim, &s->give_up, (uint64_t)s->node->options.write_deadline_ns);
}

static void write_unsent(struct sim_socket *s)
{
    struct outbox *outbox = &s->unsent.outbox;
    size_t room;

    while (outbox->pending > 0 && (room = s->kind->room(s)) > 0) {
        size_t n = outbox->first->len < room ? outbox->first->len : room;

        s->kind->send(s, bytes_of(outbox->first->data, n));
        outbox_consume(outbox, &s->node->shards[SHARD_HOME]->slices, n);
    }
    if (outbox->pending == 0)
        drop_unsent(s);
}

static void free_peer(struct sim_socket *s)
{
    peer_free(s->peer);
    s->peer = NULL;
    free(s->kept);
    s->kept = NULL;
    s->kept_len = 0;
    s->was_waiting = false;
}

void sim_socket_flush(struct sim_socket *s)
{
    struct peer *p = s->peer;

    if (s->was_waiting && !peer_is_waiting(p) && !peer_is_held(p) && !peer_is_closing(p))
        resume(s);
    if (p->blocked_ns == 0 || peer_is_closing(p))
        write_outbox(s);
    else
        keepalive_written(p, 0, true, sim_host_now(&s->node->host));
    p->is_paused = false; /* the runtime pauses a publisher; the simulator does not */
    if (!peer_is_closing(p))
        return;
    if (s->kind->is_patient && p->outbox.pending > 0)
        keep_unsent(s);
    free_peer(s);
    if (s->unsent.outbox.pending == 0)
        s->kind->closed(s);
}

void sim_socket_has_room(struct sim_socket *s)
{
    if (s->unsent.outbox.pending > 0)
        write_unsent(s);
    else if (s->peer != NULL && s->peer->blocked_ns != 0)
        write_outbox(s);
}

void sim_socket_abandon(struct sim_socket *s)
{
    if (s->peer != NULL)
        free_peer(s);
    free_unsent(s);
}
