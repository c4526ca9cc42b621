#include "node/broker/client/waiting_queue.h"

#include "lib/base/list.h"
#include "lib/base/minmax.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/waiting.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <stdlib.h>

#define SLAB_BYTES_MAX ((size_t)64 << 10) /* unless it has only one entry */

/* One allocation with consecutive entries of a queue. It is freed with the last of them. */
struct entry_slab {
    uint32_t entry_count;
    uint32_t room_bytes; /* at the end of <data> */
    size_t capacity;
    char data[];
};

static void count_own_bytes(struct waiting *w, size_t before, size_t after)
{
    w->own_bytes += after - before;
    w->shard->waiting_bytes += after - before;
}

/* --- subscriptions and their queues ----------------------------------------------------------- */

bool waiting_begin(struct client *c)
{
    if (c->waiting != NULL)
        return true;
    c->waiting = calloc(1, sizeof *c->waiting);
    if (c->waiting == NULL)
        return false;
    c->waiting->shard = c->peer.shard;
    c->waiting->rules_digest = slow_rules_digest(client_slow_rules(c));
    return true;
}

struct sub_state *waiting_get_state(struct client *c, struct subscription *sub)
{
    struct sub_state *state = find_state(c, sub);

    if (state != NULL || !waiting_begin(c))
        return state;
    state = calloc(1, sizeof *state);
    if (state == NULL || !table_add(&c->waiting->subs, subscription_hash(sub), state)) {
        free(state);
        return NULL;
    }
    state->sub = sub;
    return state;
}

void waiting_free_state_if_idle(struct client *c, struct sub_state *state)
{
    if (state->queues != NULL || state->pauses > 0 || state->number != 0)
        return;
    table_remove(&c->waiting->subs, subscription_hash(state->sub), state);
    free(state);
}

struct waiting_queue *waiting_get_queue(struct client *c, const struct waiting_messages *what)
{
    struct sub_state *state = waiting_get_state(c, what->sub);
    struct waiting_queue *q = find_queue(state, what->rule);

    if (state == NULL || q != NULL)
        return q;
    q = calloc(1, sizeof *q);
    if (q == NULL)
        return NULL;
    *q = (struct waiting_queue){
        .deadline.act = waiting_on_due, .state = state, .bytes_max = SIZE_MAX};
    if (what->rule != NULL) {
        q->rule_id = what->rule->id;
        q->keeps_latest = what->rule->action == SLOW_KEEP_LATEST;
        q->every_ns = what->rule->every_ns;
        q->bytes_max = what->rule->pending_max;
    }
    LIST_ADD(&state->queues, q);
    c->waiting->bytes += sizeof *q;
    count_own_bytes(c->waiting, 0, sizeof *q);
    return q;
}

void waiting_update_turn(struct waiting *w, struct waiting_queue *q)
{
    bool needs_turn = q->ready.oldest != NULL && q->state->pauses == 0;

    if (needs_turn && !q->has_turn)
        QUEUE_ADD(w, q);
    else if (!needs_turn && q->has_turn)
        QUEUE_REMOVE(w, q);
    q->has_turn = needs_turn;
}

void waiting_free_queue(struct waiting *w, struct waiting_queue *q)
{
    waiting_update_turn(w, q);
    timers_cancel(&w->shard->timers, &q->deadline.timer);
    table_fini(&q->by_subject);
    LIST_REMOVE(q);
    w->bytes -= sizeof *q;
    count_own_bytes(w, sizeof *q, 0);
    free(q);
}

void waiting_settle_queue(struct client *c, struct waiting_queue *q)
{
    struct waiting *w = c->waiting;
    struct sub_state *state = q->state;
    bool is_set = true;

    if (q->ready.oldest == NULL && q->delayed.oldest == NULL) {
        if (q->rule_id == 0)
            client_touch_subscription(c, state->sub); /* see waiting_is_paused() */
        waiting_free_queue(w, q);
        waiting_free_state_if_idle(c, state);
        return;
    }
    waiting_update_turn(w, q);
    /* A timer for now_ns + 1 fires in the next iteration of the event loop. */
    if (q->has_turn && c->peer.outbox.pending == 0)
        is_set = timers_set(&w->shard->timers, &q->deadline.timer, c->peer.shard->now_ns + 1);
    else if (q->delayed.oldest != NULL && !timer_is_set(&q->deadline.timer))
        is_set = timers_set(&w->shard->timers, &q->deadline.timer, q->delayed.oldest->due_ns);
    if (!is_set)
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
}

/* --- entries ---------------------------------------------------------------------------------- */

static bool has_subject(const void *item, const void *key)
{
    return bytes_equal(subject_of(item), *(const struct bytes *)key);
}

struct waiting_entry *waiting_find_entry(const struct waiting_queue *q, struct bytes subject)
{
    return q == NULL || !q->keeps_latest
               ? NULL
               : table_find(&q->by_subject, bytes_hash(subject), has_subject, &subject);
}

static struct entries *list_of(struct waiting_queue *q, const struct waiting_entry *e)
{
    return e->due_ns == 0 ? &q->ready : &q->delayed;
}

void waiting_count_bytes(struct waiting_queue *q, size_t before, size_t after)
{
    struct waiting *w = client_of_queue(q)->waiting;

    q->bytes += after - before;
    w->bytes += after - before;
    w->held_bytes += q->rule_id == 0 ? after - before : 0;
}

static void count_slab_bytes(struct waiting_queue *q, size_t before, size_t after)
{
    q->slab_bytes += after - before;
    count_own_bytes(client_of_queue(q)->waiting, before, after);
}

void waiting_set_shared(struct waiting_queue *q, struct waiting_entry *e, struct block *shared)
{
    size_t bytes = shared == NULL ? 0 : shared->capacity;

    waiting_count_bytes(q, shared_bytes(e), bytes);
    q->shared_bytes += bytes - shared_bytes(e);
    client_of_queue(q)->waiting->shared_bytes += bytes - shared_bytes(e);
    if (shared != NULL)
        block_ref(shared);
    if (e->shared != NULL)
        block_unref(e->shared);
    e->shared = shared;
}

struct block *waiting_copy_to_block(struct shard *shard, const char *data, size_t len)
{
    struct block *block = block_take(&shard->blocks, len);

    if (block != NULL)
        memcpy(block->data, data, len);
    return block;
}

/* Returns the memory that is freed: that of the slab, if this was its last entry. */
static size_t free_entry(struct waiting_entry *e)
{
    size_t bytes = e->slab->capacity + OVERHEAD_BYTES;

    if (--e->slab->entry_count > 0)
        return 0;
    free(e->slab);
    return bytes;
}

static void free_discarded_entry(struct shard *shard)
{
    struct waiting_entry *e = shard->discarded_entries;

    shard->discarded_entries = e->newer;
    if (e->shared != NULL)
        block_unref(e->shared);
    shard->waiting_bytes -= free_entry(e);
}

bool waiting_free_discarded(struct shard *shard, bool may_pause)
{
    while (shard->discarded_entries != NULL) {
        free_discarded_entry(shard);
        if (may_pause && step_is_over(shard, 1))
            break;
    }
    return shard->discarded_entries == NULL;
}

/* Returns an entry that is in no list yet, or NULL when out of memory.
 *
 * The slabs of a queue grow with it. If each entry were allocated alone, stored messages would end up between them, and
 * keep the whole heap resident after the backlog has gone. Only a queue that keeps the latest messages needs a slab for
 * each entry, because it frees them in any order. */
static struct waiting_entry *allocate_entry(struct waiting_queue *q, struct bytes subject,
                                            size_t cap, uint64_t due_ns)
{
    const size_t mask = _Alignof(struct waiting_entry) - 1;
    size_t bytes = (sizeof(struct waiting_entry) + subject.len + cap + mask) & ~mask;
    struct waiting_entry *e = q->keeps_latest ? NULL : q->ready.newest;
    struct entry_slab *slab = e == NULL ? NULL : e->slab;

    if (slab == NULL || slab->room_bytes < bytes) {
        size_t count = slab == NULL ? 0 : min_of(q->slab_bytes / 4, SLAB_BYTES_MAX) / bytes;
        size_t capacity = max_of(count, 1) * bytes;

        slab = malloc(sizeof *slab + capacity);
        if (slab == NULL)
            return NULL;
        *slab = (struct entry_slab){.room_bytes = (uint32_t)capacity, .capacity = capacity};
        count_slab_bytes(q, 0, capacity + OVERHEAD_BYTES);
    }
    e = (struct waiting_entry *)(slab->data + slab->capacity - slab->room_bytes);
    slab->room_bytes -= (uint32_t)bytes;
    slab->entry_count++;
    *e = (struct waiting_entry){
        .slab = slab, .due_ns = due_ns, .cap = (uint32_t)cap, .subject_len = (uint32_t)subject.len};
    memcpy(e->text, subject.data, subject.len);
    return e;
}

struct waiting_entry *waiting_add_entry(struct waiting_queue *q, struct bytes subject, size_t cap,
                                        uint64_t due_ns)
{
    struct shard *shard = client_of_queue(q)->waiting->shard;
    struct waiting_entry *e = allocate_entry(q, subject, cap, due_ns);

    if (shard->discarded_entries !=
        NULL) /* so clients cannot discard them faster than they are freed */
        free_discarded_entry(shard);
    if (e == NULL)
        return NULL;
    if (q->keeps_latest && !table_add(&q->by_subject, bytes_hash(subject), e)) {
        count_slab_bytes(q, free_entry(e), 0);
        return NULL;
    }
    QUEUE_ADD(list_of(q, e), e);
    waiting_count_bytes(q, 0, entry_bytes(e));
    return e;
}

struct waiting_entry *waiting_replace_entry(struct waiting_queue *q, struct waiting_entry *old,
                                            size_t cap)
{
    struct entries *list = list_of(q, old);
    struct waiting_entry *e = allocate_entry(q, subject_of(old), cap, old->due_ns);

    if (e == NULL)
        return NULL;
    e->older = old->older;
    e->newer = old->newer;
    *(e->older == NULL ? &list->oldest : &e->older->newer) = e;
    *(e->newer == NULL ? &list->newest : &e->newer->older) = e;
    table_replace(&q->by_subject, bytes_hash(subject_of(e)), old, e);
    q->message_count -= has_message(old);
    waiting_set_shared(q, old, NULL);
    waiting_count_bytes(q, entry_bytes(old), entry_bytes(e));
    count_slab_bytes(q, free_entry(old), 0);
    return e;
}

void waiting_remove_entry(struct waiting_queue *q, struct waiting_entry *e)
{
    struct entries *list = list_of(q, e);

    QUEUE_REMOVE(list, e);
    assert(q->ready.oldest != e && q->delayed.oldest != e); /* for clang-tidy */
    if (q->keeps_latest)
        table_remove(&q->by_subject, bytes_hash(subject_of(e)), e);
    q->message_count -= has_message(e);
    waiting_set_shared(q, e, NULL);
    waiting_count_bytes(q, entry_bytes(e), 0);
    count_slab_bytes(q, free_entry(e), 0);
}

void waiting_set_due(struct waiting_queue *q, struct waiting_entry *e, uint64_t due_ns)
{
    struct entries *list = list_of(q, e);

    QUEUE_REMOVE(list, e);
    e->due_ns = due_ns;
    list = list_of(q, e);
    QUEUE_ADD(list, e);
}

/* Returns the part of the payloads in <list> that others are responsible for. Counts down *visits, and stops at 0. */
static size_t bytes_of_other_sharers(const struct entries *list, size_t *visits)
{
    size_t bytes = 0;

    for (const struct waiting_entry *e = list->oldest; e != NULL && *visits > 0; e = e->newer) {
        bytes += e->shared == NULL ? 0 : shared_bytes(e) - shared_bytes(e) / e->shared->refs;
        --*visits;
    }
    return bytes;
}

size_t waiting_memory_bytes(const struct client *c)
{
    const struct waiting *w = c->waiting;
    const struct sub_state *state;
    size_t visits = w->shared_bytes > 0 ? outbox_visits_max(w->shard->waiting_bytes) : 0;
    size_t bytes = w->own_bytes + w->shared_bytes;

    for (uint32_t at = 0; visits > 0 && (state = table_next(&w->subs, &at)) != NULL;) {
        for (const struct waiting_queue *q = state->queues; q != NULL; q = q->next) {
            bytes -= bytes_of_other_sharers(&q->ready, &visits);
            bytes -= bytes_of_other_sharers(&q->delayed, &visits);
        }
    }
    return bytes;
}

/* --- checks ----------------------------------------------------------------------------------- */

static size_t check_queue(const struct client *c, const struct waiting_queue *q)
{
    size_t bytes = 0;
    uint32_t count = 0;
    uint32_t without_message = 0;

    for (const struct waiting_entry *e = q->ready.oldest; e != NULL; e = e->newer, count++) {
        assert(e->due_ns == 0 && has_message(e) && e->len <= e->cap);
        assert(e->shared == NULL || e->shared->pool == &c->peer.shard->blocks);
        bytes += entry_bytes(e);
    }
    for (const struct waiting_entry *e = q->delayed.oldest; e != NULL; e = e->newer, count++) {
        assert(e->due_ns != 0 && (e->newer == NULL || e->newer->due_ns >= e->due_ns));
        bytes += entry_bytes(e);
        without_message += !has_message(e);
    }
    assert(bytes == q->bytes && q->message_count == count - without_message);
    assert(table_count(&q->by_subject) == (q->keeps_latest ? count : 0));
    assert(q->has_turn == (q->ready.oldest != NULL && q->state->pauses == 0));
    assert(peer_is_closing(&c->peer) ||
           (count > 0 && (q->delayed.oldest == NULL || timer_is_set(&q->deadline.timer))));
    return sizeof *q + bytes;
}

void waiting_check(const struct client *c)
{
    const struct waiting *w = c->waiting;
    const struct sub_state *state;
    size_t bytes = 0;
    bool has_timer = false; /* otherwise only a write moves messages to the outbox */

    table_check(&w->subs);
    for (uint32_t at = 0; (state = table_next(&w->subs, &at)) != NULL;) {
        assert(client_find_subscription(c, subscription_sid(state->sub)) == state->sub);
        for (const struct waiting_queue *q = state->queues; q != NULL; q = q->next) {
            bytes += check_queue(c, q);
            has_timer |= timer_is_set(&q->deadline.timer);
        }
    }
    assert(bytes == w->bytes);
    assert(w->shard == c->peer.shard && w->own_bytes <= w->shard->waiting_bytes);
    assert(w->oldest == NULL || c->peer.outbox.pending > 0 || has_timer ||
           peer_is_closing(&c->peer));
}
