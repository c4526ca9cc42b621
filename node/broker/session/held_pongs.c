#include "node/broker/session/held_pongs.h"

#include "lib/base/list.h"
#include "node/broker/account/stream_import.h"
#include "node/broker/client/catch_up.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/interest_sync.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

#define EXCESS_PAUSE_NS (10 * CLOCK_NS_A_MS) /* for each PING beyond HELD_PONGS_MAX */

/* PONGs that wait for the same fence. If the client <is_held>, they stand for its output from <position> on. */
struct pongs {
    uint64_t fence;
    uint64_t due_ns;
    size_t position; /* in the outbox */
    uint32_t count;
    bool starts_reader; /* see catch_up_start() */
};

struct held_pongs {
    struct deadline deadline; /* first */
    struct held_pongs *next;
    struct held_pongs **back; /* see list.h */
    struct client *client;
    struct pongs first;
    struct pongs later; /* so that further SUBs do not delay the first ones */
};

/* --- fences ----------------------------------------------------------------------------------- */

static void end_fence_if_answered(struct shard *home)
{
    struct subscription_fences *fences = &home->broker->subscription_fences;

    for (const struct route *r = home->broker->cluster->routes; r != NULL; r = r->next) {
        if (r->is_awaited && !link_has_answered(&r->link, r->subscription_ping) &&
            home->now_ns < fences->due_ns)
            return;
    }
    timers_cancel(&home->timers, &fences->deadline.timer);
    atomic_store(&fences->missed, fences->missing);
    atomic_store(&fences->ended, atomic_load(&fences->begun));
    for (unsigned to = 0; to < home->shard_messages.count; to++) {
        if (to != home->index && (fences->waiting_shards >> to & 1) != 0)
            shard_messages_send_interest_changed(home, to); /* it ends a turn then */
    }
    fences->waiting_shards = 0;
}

static void on_fence_due(struct deadline *deadline, uint64_t now_ns)
{
    (void)deadline; /* the end of this turn ends the fence */
    (void)now_ns;
}

/* Returns false while a new route is still getting all interest: a PING would overtake the rest. */
static bool begin_fence(struct shard *home)
{
    struct subscription_fences *fences = &home->broker->subscription_fences;
    struct cluster *cluster = home->broker->cluster;

    for (const struct route *r = cluster->routes; r != NULL; r = r->next) {
        if (cluster_has_node(r) && r->synced_account != NULL)
            return false;
    }
    /* In this order: a shard that has seen the new number keeps its bit for the next fence. */
    fences->waiting_shards = atomic_exchange(&fences->asking_shards, 0);
    atomic_fetch_add(&fences->begun, 1);
    interest_sync_changes(cluster);
    fences->missing = 0;
    for (struct route *r = cluster->routes; r != NULL; r = r->next) {
        r->is_awaited = cluster_has_node(r) && link_has_answered(&r->link, r->subscription_ping);
        if (r->is_awaited) {
            fences->missing |= route_queue_hurry_interest(&r->queue, &r->peer);
            r->subscription_ping = link_ping(&r->link);
        }
    }
    fences->due_ns = home->now_ns + HELD_PONG_NS;
    fences->deadline.act = on_fence_due;
    timers_set(&home->timers, &fences->deadline.timer, fences->due_ns);
    return true;
}

/* --- the PONGs of a client -------------------------------------------------------------------- */

static void send_pongs(struct client *c, struct pongs pongs)
{
    if (c->peer.is_held) {
        peer_mark_dirty(&c->peer);
        return;
    }
    if (pongs.starts_reader)
        catch_up_start(c);
    client_refill(&c->peer, REFILL_SOME); /* a few stored messages arrive before the PONG */
    for (uint32_t i = 0; i < pongs.count; i++)
        peer_send(&c->peer, bytes_of_str("PONG\r\n"));
    if (!c->peer.has_ponged) {
        c->peer.has_ponged = true;
        keepalive_begin_pings(&c->peer, c->peer.shard->now_ns);
    }
    client_send_due_info(c);
}

static bool is_held_for(const void *item, const void *client)
{
    return ((const struct held_pongs *)item)->client == client;
}

static struct held_pongs *find_held(const struct shard *shard, const struct client *c)
{
    return shard->held_pongs == NULL
               ? NULL
               : table_find(&shard->held_by_cid, peer_cid_hash(c->peer.cid), is_held_for, c);
}

static void free_held(struct shard *shard, struct held_pongs *held)
{
    timers_cancel(&shard->timers, &held->deadline.timer);
    table_remove(&shard->held_by_cid, peer_cid_hash(held->client->peer.cid), held);
    LIST_REMOVE(held);
    free(held);
}

/* Sends the PONGs that are due, or that wait for a fence up to <ended>. May free <held>. */
static void release(struct held_pongs *held, uint64_t ended)
{
    struct shard *shard = held->client->peer.shard;

    while (held->first.count > 0 &&
           (held->first.fence <= ended || held->first.due_ns <= shard->now_ns)) {
        if (!held->client->peer.is_closing)
            send_pongs(held->client, held->first);
        held->first = held->later;
        held->later = (struct pongs){0};
    }
    if (held->first.count > 0) {
        timers_set(&shard->timers, &held->deadline.timer, held->first.due_ns);
        return;
    }
    held->client->peer.is_held = false;
    free_held(shard, held);
}

static void on_pong_due(struct deadline *deadline, uint64_t now_ns)
{
    (void)now_ns;
    release((struct held_pongs *)deadline, 0);
}

/* Holds PONGs for a client that has none so far. Sends them if memory runs out. */
static void hold(struct client *c, struct pongs first, struct pongs later)
{
    struct shard *shard = c->peer.shard;
    struct held_pongs *held = malloc(sizeof *held);

    if (held == NULL || !timers_reserve(&shard->timers) ||
        !table_add(&shard->held_by_cid, peer_cid_hash(c->peer.cid), held)) {
        free(held);
        first.count += later.count;
        first.starts_reader |= later.starts_reader;
        send_pongs(c, first);
        c->peer.is_held = false;
        return;
    }
    *held = (struct held_pongs){
        .deadline.act = on_pong_due, .client = c, .first = first, .later = later};
    LIST_ADD(&shard->held_pongs, held);
    timers_set(&shard->timers, &held->deadline.timer, first.due_ns);
    shard->needs_fence = true;
}

static void hold_another(struct held_pongs *held, struct pongs pong)
{
    struct peer *p = &held->client->peer;
    struct pongs *last =
        held->later.count > 0 || pong.fence > held->first.fence ? &held->later : &held->first;

    if (last->count == 0) {
        last->due_ns = pong.due_ns;
        last->position = pong.position;
    }
    last->count = p->is_held ? 1 : last->count + 1;
    if (pong.fence > last->fence) {
        last->fence = pong.fence;
        p->shard->needs_fence = true;
    }
    last->starts_reader |= pong.starts_reader;
    if (held->first.count + held->later.count > HELD_PONGS_MAX)
        peer_suspend_until(p, p->shard->now_ns + EXCESS_PAUSE_NS);
}

bool held_pongs_confirms(const struct client *c)
{
    return c->login.user != NULL && c->login.user->confirms == CONFIRMS_ON;
}

void held_pongs_answer(struct client *c)
{
    struct shard *shard = c->peer.shard;
    struct held_pongs *held = find_held(shard, c);
    struct pongs pong = {.due_ns = shard->now_ns + HELD_PONG_NS,
                         .count = 1,
                         .starts_reader = catch_up_is_subscribing(c)};

    if (c->has_subscribed && held_pongs_confirms(c) && atomic_load(&shard->broker->has_routes))
        pong.fence = atomic_load(&shard->broker->subscription_fences.begun) + 1;
    c->has_subscribed = false;
    if (held != NULL)
        hold_another(held, pong);
    else if (pong.fence != 0)
        hold(c, pong, (struct pongs){0});
    else
        send_pongs(c, pong);
}

void held_pongs_hold_output(struct client *c)
{
    struct shard *shard = c->peer.shard;
    struct held_pongs *held = find_held(shard, c);
    struct pongs output = {.fence = atomic_load(&shard->broker->subscription_fences.begun) + 1,
                           .due_ns = shard->now_ns + HELD_PONG_NS,
                           .position = c->peer.outbox.pending,
                           .count = 1};

    if (!atomic_load(&shard->broker->has_routes) || c->peer.is_closing)
        return;
    c->peer.is_held = true;
    if (held != NULL)
        hold_another(held, output);
    else
        hold(c, output, (struct pongs){0});
}

size_t held_pongs_writable(struct peer *p, size_t written)
{
    struct held_pongs *held = find_held(p->shard, client_of(p));

    if (p->is_closing)
        return p->outbox.pending;
    held->first.position -= written;
    held->later.position -= written;
    return held->first.position;
}

void held_pongs_moved(struct peer *p, struct shard *from)
{
    struct held_pongs *held = find_held(from, client_of(p));

    if (held == NULL)
        return;
    hold(held->client, held->first, held->later);
    free_held(from, held);
}

void held_pongs_drop(struct client *c)
{
    struct held_pongs *held = find_held(c->peer.shard, c);

    if (held != NULL)
        free_held(c->peer.shard, held);
}

/* --- the end of a turn ------------------------------------------------------------------------ */

/* Whether the client has subscriptions in one of these accounts. */
static bool subscribes_in(const struct client *c, uint64_t accounts)
{
    uint64_t own = route_queue_account_bit(c->account);
    const struct stream_import *imported;

    for (uint32_t at = 0; accounts != 0 && (imported = table_next(&c->stream_imports, &at));)
        own |= route_queue_account_bit(imported->account);
    return (own & accounts) != 0;
}

static void release_fenced(struct shard *shard)
{
    struct subscription_fences *fences = &shard->broker->subscription_fences;
    uint64_t ended = atomic_load(&fences->ended);
    uint64_t missed = atomic_load(&fences->missed); /* by that fence, or by a later one */

    if (ended == shard->seen_fence)
        return;
    shard->seen_fence = ended;
    for (struct held_pongs *held = shard->held_pongs, *next; held != NULL; held = next) {
        next = held->next;
        if (subscribes_in(held->client, missed))
            shard->needs_fence = true;
        else
            release(held, ended);
    }
    step_end(shard);
}

void held_pongs_turn_end(struct shard *shard)
{
    struct subscription_fences *fences = &shard->broker->subscription_fences;
    bool is_home = shard->index == SHARD_HOME;

    for (;;) {
        if (is_home && fences->waiting_shards != 0)
            end_fence_if_answered(shard);
        if (shard->held_pongs != NULL)
            release_fenced(shard);
        if (shard->needs_fence &&
            atomic_fetch_or(&fences->asking_shards, UINT64_C(1) << shard->index) == 0 && !is_home)
            shard_messages_send_interest_changed(shard, SHARD_HOME);
        shard->needs_fence = false;
        if (!is_home || fences->waiting_shards != 0 || atomic_load(&fences->asking_shards) == 0 ||
            !begin_fence(shard))
            return;
    }
}
