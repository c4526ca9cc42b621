/* Handles waiting messages when their client changes: it unsubscribes, gets other rules, moves to another shard
 * or closes. See waiting.h. */
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/waiting.h"
#include "node/broker/client/waiting_queue.h"
#include "node/broker/shard/lost.h"
#include "node/broker/shard/shard.h"

#include <stdlib.h>

/* Returns false if <may_pause> and the step is over first. */
static bool flush_queues(struct client *c, struct sub_state *state, bool may_pause)
{
    for (struct waiting_queue *q = state->queues, *next; q != NULL; q = next) {
        next = q->next;
        while (oldest_entry(q) != NULL) {
            waiting_flush_entry(c, q);
            if (may_pause && oldest_entry(q) != NULL && step_is_over(c->peer.shard, 1)) {
                waiting_settle_queue(c, q);
                return false;
            }
        }
        waiting_free_queue(c->waiting, q);
    }
    return true;
}

/* Freeing very many entries at once would stall the shard, so waiting_free_discarded() does it in steps. */
static void discard_entries(struct shard *shard, struct entries *list)
{
    if (list->oldest == NULL)
        return;
    list->newest->newer = shard->discarded_entries;
    shard->discarded_entries = list->oldest;
    *list = (struct entries){0};
}

/* Frees the queues, and counts their messages for <reason>; LOSS_NONE: does not count them. */
static void discard_queues(struct client *c, struct sub_state *state, enum loss reason)
{
    struct waiting *w = c->waiting;

    for (struct waiting_queue *q = state->queues, *next; q != NULL; q = next) {
        next = q->next;
        if (reason != LOSS_NONE)
            count_loss(c, reason, q->message_count, subscription_pattern(state->sub));
        discard_entries(w->shard, &q->ready);
        discard_entries(w->shard, &q->delayed);
        w->own_bytes -= q->slab_bytes; /* the shard counts them until they are freed */
        w->shared_bytes -= q->shared_bytes;
        waiting_count_bytes(q, q->bytes, 0);
        waiting_free_queue(w, q);
    }
}

bool waiting_flush(struct client *c, struct subscription *sub)
{
    struct sub_state *state = find_state(c, sub);

    if (state == NULL || flush_queues(c, state, true))
        return true;
    c->waiting->unsubscribed = sub;
    return false;
}

void waiting_forget(struct client *c, struct subscription *sub, enum loss reason)
{
    struct sub_state *state = find_state(c, sub);

    if (c->waiting->unsubscribed == sub)
        c->waiting->unsubscribed = NULL;
    if (state == NULL)
        return;
    discard_queues(c, state, reason);
    table_remove(&c->waiting->subs, subscription_hash(sub), state);
    free(state);
}

void waiting_clear(struct client *c)
{
    struct sub_state *state;

    for (uint32_t at = 0; (state = table_next(&c->waiting->subs, &at)) != NULL;) {
        discard_queues(c, state, lost_reason_of_closing(&c->peer));
        free(state);
    }
    table_fini(&c->waiting->subs);
    c->waiting->unsubscribed = NULL;
}

/* A subject may have another rule from now on, or none. Its newer messages must not overtake those that wait. */
void waiting_rules_changed(struct client *c)
{
    struct waiting *w = c->waiting;
    uint64_t digest = slow_rules_digest(client_slow_rules(c));

    w->has_new_user |= w->bytes > 0;
    if (digest == w->rules_digest)
        return;
    w->rules_digest = digest;
    w->rule_id = 0;
    waiting_flush_all(c);
}

void waiting_flush_all(struct client *c)
{
    struct sub_state *state;

    for (uint32_t at = 0; (state = table_next(&c->waiting->subs, &at)) != NULL;)
        flush_queues(c, state, false);
}

/* Copies the shared blocks of a list to the client's new shard, because only one thread may use a block. When out of
 * memory, it drops messages and returns false. */
static bool copy_shared(struct client *c, struct waiting_queue *q, struct waiting_entry *first)
{
    bool is_complete = true;

    for (struct waiting_entry *e = first, *next; e != NULL; e = next) {
        struct block *copy;

        next = e->newer;
        if (e->shared == NULL)
            continue;
        copy = waiting_copy_to_block(c->peer.shard, e->shared->data, e->shared->capacity);
        if (copy == NULL) {
            count_loss(c, LOSS_OUT_OF_MEMORY, 1, subject_of(e));
            waiting_remove_entry(q, e);
            is_complete = false;
            continue;
        }
        waiting_set_shared(q, e, copy);
        block_unref(copy);
    }
    return is_complete;
}

void waiting_follow_client(struct client *c)
{
    struct waiting *w = c->waiting;
    struct shard *shard = c->peer.shard;
    struct sub_state *state;
    bool is_set = true;

    if (w->shard == shard)
        return;
    for (uint32_t at = 0; (state = table_next(&w->subs, &at)) != NULL;) {
        for (struct waiting_queue *q = state->queues; q != NULL; q = q->next) {
            timers_cancel(&w->shard->timers, &q->deadline.timer);
            is_set &= timers_set(&shard->timers, &q->deadline.timer,
                                 shard->now_ns); /* waiting_on_due() sets it again */
            if (w->shared_bytes == 0)
                continue;
            is_set &= copy_shared(c, q, q->ready.oldest);
            is_set &= copy_shared(c, q, q->delayed.oldest);
            waiting_update_turn(w, q);
        }
    }
    w->shard->waiting_bytes -= w->own_bytes;
    shard->waiting_bytes += w->own_bytes;
    w->shard = shard;
    if (!is_set)
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
}
