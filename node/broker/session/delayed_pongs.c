#include "node/broker/session/delayed_pongs.h"

#include "lib/base/clock.h"
#include "node/broker/account/stream_import.h"
#include "node/broker/client/stored.h"
#include "node/broker/client/waiting.h"
#include "node/broker/cluster/fence.h"
#include "node/broker/cluster/route_queue.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

#define EXCESS_PAUSE_NS (10 * CLOCK_NS_PER_MS) /* for each PING beyond DELAYED_PONGS_MAX */

/* A group of PONGs that wait for the same fence. If the client <is_output_paused>, the group stands for its output from
 * <position> on, and <count> is 1. A group with <count> 0 is unused. */
struct pongs {
    struct fence_waiter waiter; /* first */
    struct delayed_pongs *state;
    size_t position; /* bytes from the front of the outbox */
    uint32_t count;
    bool starts_reader; /* see stored_start_reader() */
};

/* The state of one client. A fence that has begun does not cover a newer SUB, which needs the next fence. With a single
 * group, a client that keeps subscribing would postpone its first PONG again and again. So there are two groups, which
 * swap their roles when the first one is sent. */
struct delayed_pongs {
    struct client *client;
    struct pongs *first;
    struct pongs *later; /* waits for the next fence */
    struct pongs slots[2];
};

static bool speaks_nats(const struct client *c)
{
    return c->peer.kind->format == nullptr;
}

/* Ends a wait. Without PONGs to send, it only lets the paused output be written. */
static void send_pongs(struct client *c, uint32_t count, bool starts_reader)
{
    if (starts_reader)
        stored_start_reader(c);
    client_refill(&c->peer, REFILL_SOME); /* a few stored messages arrive before the PONG */
    if (count == 0) {
        peer_mark_dirty(&c->peer);
        return;
    }
    for (uint32_t i = 0; i < count; i++)
        peer_send(&c->peer, bytes_of_str("PONG\r\n"));
    if (!peer_has_ponged(&c->peer)) {
        keepalive_set_liveness(&c->peer, LIVENESS_IDLE);
        keepalive_begin_pings(&c->peer, c->peer.shard->now_ns);
    }
    client_send_due_info(c);
}

static bool is_state_of(const void *item, const void *client)
{
    return ((const struct delayed_pongs *)item)->client == client;
}

static struct delayed_pongs *find_state(const struct shard *shard, const struct client *c)
{
    return table_find(&shard->delayed_pongs_by_cid, peer_cid_hash(c->peer.cid), is_state_of, c);
}

static void free_state(struct shard *shard, struct delayed_pongs *state)
{
    fence_cancel(shard, &state->first->waiter);
    fence_cancel(shard, &state->later->waiter);
    table_remove(&shard->delayed_pongs_by_cid, peer_cid_hash(state->client->peer.cid), state);
    free(state);
}

/* Sends the first PONGs. The later ones take their place. */
static void release_first(struct shard *shard, struct delayed_pongs *state)
{
    struct pongs *first = state->first;
    struct client *c = state->client;

    if (!peer_is_closing(&c->peer))
        send_pongs(c, c->peer.is_output_paused ? 0 : first->count, first->starts_reader);
    first->count = 0;
    first->starts_reader = false;
    state->first = state->later;
    state->later = first;
    if (state->first->count > 0)
        return;
    c->peer.is_output_paused = false;
    free_state(shard, state);
}

static void on_fenced(struct shard *shard, struct fence_waiter *waiter)
{
    release_first(shard, ((struct pongs *)waiter)->state);
}

/* Whether the client's account, or one from which it imports streams, is in the bit mask <accounts>. */
static bool subscribes_in(const struct fence_waiter *waiter, uint64_t accounts)
{
    const struct client *c = ((const struct pongs *)waiter)->state->client;
    uint64_t own = route_queue_account_bit(c->account);
    const struct stream_import *imported;

    for (uint32_t at = 0; (imported = table_next(&c->stream_imports, &at)) != NULL;)
        own |= route_queue_account_bit(imported->account);
    return (own & accounts) != 0;
}

/* Returns NULL when out of memory. */
static struct delayed_pongs *ensure_state(struct client *c)
{
    struct delayed_pongs *state = find_state(c->peer.shard, c);

    if (state != NULL)
        return state;
    state = malloc(sizeof *state);
    if (state == NULL ||
        !table_add(&c->peer.shard->delayed_pongs_by_cid, peer_cid_hash(c->peer.cid), state)) {
        free(state);
        return NULL;
    }
    *state =
        (struct delayed_pongs){.client = c, .first = &state->slots[0], .later = &state->slots[1]};
    *state->first = *state->later = (struct pongs){
        .waiter = {.scope = FENCE_INTEREST, .done = on_fenced, .needs_accounts = subscribes_in},
        .state = state};
    return state;
}

/* Adds a PONG to one of the two groups. Without <needs_fence>, it only waits behind the earlier PONGs. */
static void add_pong(struct delayed_pongs *state, bool needs_fence, bool starts_reader)
{
    struct peer *p = &state->client->peer;
    struct pongs *last = state->first;

    if (state->later->count > 0 ||
        (needs_fence && last->count > 0 && fence_has_begun(p->shard, &last->waiter)))
        last = state->later;
    if (last->count == 0)
        last->position = p->outbox.pending;
    last->count = p->is_output_paused ? 1 : last->count + 1;
    last->starts_reader |= starts_reader;
    if (needs_fence)
        fence_wait(p->shard, &last->waiter);
    if (state->first->count + state->later->count > DELAYED_PONGS_MAX)
        peer_wait_until(p, WAIT_TURN, p->shard->now_ns + EXCESS_PAUSE_NS);
}

static bool confirms_subscriptions(const struct client *c)
{
    return (c->login.user == nullptr || c->login.user->confirms != CONFIRMS_OFF) &&
           atomic_load(&c->peer.shard->broker->has_routes) && !peer_is_closing(&c->peer);
}

/* Lets the client's output from here on wait for a fence. PONGs wait already only if a second CONNECT has just made the
 * client verbose. The two kinds of waiting cannot be mixed, so its next PONG is the confirmation then. */
static void pause_output(struct client *c)
{
    struct delayed_pongs *state = ensure_state(c);

    if (state == nullptr || (state->first->count > 0 && !c->peer.is_output_paused))
        return;
    c->peer.is_output_paused = true;
    add_pong(state, true, false);
}

void delayed_pongs_note_subscription(struct client *c)
{
    if (speaks_nats(c))
        c->has_subscribed = true;
    if ((!speaks_nats(c) || c->connect.verbose) && confirms_subscriptions(c))
        pause_output(c);
}

void delayed_pongs_answer(struct client *c)
{
    bool needs_fence = c->has_subscribed && confirms_subscriptions(c);
    struct delayed_pongs *state;

    c->has_subscribed = false;
    if (needs_fence && (c->connect.verbose || c->peer.is_output_paused))
        pause_output(c);
    state = needs_fence ? ensure_state(c) : find_state(c->peer.shard, c);
    /* In paused output, a PONG is already behind the confirmations that wait. */
    if (state == nullptr || (speaks_nats(c) && c->peer.is_output_paused))
        send_pongs(c, speaks_nats(c) ? 1 : 0, waiting_is_new_reader(c));
    else
        add_pong(state, needs_fence, waiting_is_new_reader(c));
}

size_t delayed_pongs_writable(struct peer *p, size_t written)
{
    struct delayed_pongs *state = find_state(p->shard, client_of(p));

    if (peer_is_closing(p))
        return p->outbox.pending;
    state->first->position -= written;
    state->later->position -= written;
    return state->first->position;
}

void delayed_pongs_moved(struct peer *p, struct shard *from)
{
    struct delayed_pongs *state = find_state(from, client_of(p));

    if (state == NULL)
        return;
    if (!table_add(&p->shard->delayed_pongs_by_cid, peer_cid_hash(p->cid), state)) {
        if (state->later->count > 0)
            release_first(from, state);
        release_first(from, state);
        return;
    }
    table_remove(&from->delayed_pongs_by_cid, peer_cid_hash(p->cid), state);
    fence_move(from, p->shard, &state->first->waiter);
    fence_move(from, p->shard, &state->later->waiter);
}

void delayed_pongs_drop(struct client *c)
{
    struct delayed_pongs *state = find_state(c->peer.shard, c);

    if (state != NULL)
        free_state(c->peer.shard, state);
}
