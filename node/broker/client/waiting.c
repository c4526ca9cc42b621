#include "node/broker/client/waiting.h"

#include "lib/base/list.h"
#include "lib/base/minmax.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/subscriber.h"
#include "node/broker/output/batch.h"
#include "node/broker/shard/lost.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <stdlib.h>

/* Estimated memory of a slab's header, malloc() and the table of subjects. */
#define OVERHEAD_BYTES 32

#define SLAB_BYTES_MAX ((size_t)64 << 10) /* unless it has only one entry */

/* A message that was sent keeps at most this much room for the next one of its subject. */
#define SPARE_BYTES_MAX 1024

/* More messages do not fit into the last chunk for a closing client. Entries without a message count, too. */
#define LAST_ENTRIES_MAX (WAITING_PASS_BYTES / (sizeof "MSG a 1 0\r\n\r\n" - 1))

/* One allocation with consecutive entries of a queue. It is freed with the last of them. */
struct entry_slab {
    uint32_t entry_count;
    uint32_t room_bytes; /* at the end of <data> */
    size_t capacity;
    char data[];
};

/* A message as the client will receive it. With `every`, the entry stays after its message was sent: it then times the
 * interval, and takes the next message of its subject. */
struct waiting_entry {
    struct waiting_entry *older;
    struct waiting_entry *newer;
    struct entry_slab *slab;
    struct block *shared; /* has the rest of the message: see shared_piece(); or NULL */
    uint64_t due_ns;      /* it is delayed until then; 0: it is ready */
    uint32_t len;         /* of the message in <text> */
    uint32_t cap;         /* room for the message */
    uint32_t payload_bytes;
    uint32_t subject_len;
    char text[]; /* subject, message */
};

struct entries {
    struct waiting_entry *oldest;
    struct waiting_entry *newest;
};

/* The messages of one subscription and rule. It is freed when it is empty. */
struct waiting_queue {
    /* first; set while there are delayed entries, or no write will refill */
    struct deadline deadline;
    struct sub_state *state;
    struct waiting_queue *next; /* of the same subscription */
    struct waiting_queue **back;
    struct waiting_queue *older; /* in struct waiting, if <has_turn> */
    struct waiting_queue *newer;
    bool has_turn;
    bool keeps_latest;
    uint64_t rule_id; /* 0: no rule */
    uint64_t every_ns;
    size_t bytes_max;
    size_t bytes;
    size_t shared_bytes;    /* the part of <bytes> that is in blocks */
    size_t slab_bytes;      /* memory of its slabs, including their unused room */
    uint32_t message_count; /* entries that have one */
    struct entries ready;
    struct entries delayed;
    struct table by_subject; /* all entries, if it keeps the latest */
};

struct sub_state {
    struct subscription *sub;
    struct waiting_queue *queues;
    uint64_t number; /* see waiting_came_before() */
    uint32_t pauses;
};

static struct client *client_of_queue(const struct waiting_queue *q)
{
    return client_of(q->state->sub->peer);
}

static void count_loss(struct client *c, enum loss reason, uint64_t count, struct bytes subject)
{
    c->waiting->dropped += count;
    lost_count(c->peer.shard, &(struct lost){.reason = reason,
                                             .count = count,
                                             .account = c->account,
                                             .subject = subject,
                                             .peer = &c->peer});
}

static void count_own_bytes(struct waiting *w, size_t before, size_t after)
{
    w->own_bytes += after - before;
    w->shard->waiting_bytes += after - before;
}

/* --- subscriptions and their queues ----------------------------------------------------------- */

static bool is_state_of(const void *item, const void *key)
{
    return ((const struct sub_state *)item)->sub == key;
}

static struct sub_state *find_state(const struct client *c, const struct subscription *sub)
{
    return c->waiting == NULL
               ? NULL
               : table_find(&c->waiting->subs, subscription_hash(sub), is_state_of, sub);
}

bool waiting_begin(struct client *c)
{
    if (c->waiting != NULL)
        return true;
    c->waiting = calloc(1, sizeof *c->waiting);
    if (c->waiting == NULL)
        return false;
    c->may_wait = true;
    c->waiting->shard = c->peer.shard;
    c->waiting->rules_digest = slow_rules_digest(client_slow_rules(c));
    return true;
}

/* NULL when out of memory. */
static struct sub_state *get_state(struct client *c, struct subscription *sub)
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

static void free_state_if_idle(struct client *c, struct sub_state *state)
{
    if (state->queues != NULL || state->pauses > 0 || state->number != 0)
        return;
    table_remove(&c->waiting->subs, subscription_hash(state->sub), state);
    free(state);
}

static struct waiting_queue *find_queue(const struct sub_state *state, const struct slow_rule *rule)
{
    struct waiting_queue *q = state == NULL ? NULL : state->queues;

    while (q != NULL && q->rule_id != (rule == NULL ? 0 : rule->id))
        q = q->next;
    return q;
}

static void on_due(struct deadline *deadline, uint64_t now_ns);

/* NULL when out of memory. */
static struct waiting_queue *get_queue(struct client *c, const struct waiting_messages *what)
{
    struct sub_state *state = get_state(c, what->sub);
    struct waiting_queue *q = find_queue(state, what->rule);

    if (state == NULL || q != NULL)
        return q;
    q = calloc(1, sizeof *q);
    if (q == NULL)
        return NULL;
    *q = (struct waiting_queue){.deadline.act = on_due, .state = state, .bytes_max = SIZE_MAX};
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

/* Lets the queue take turns if it has something to send. */
static void update_turn(struct waiting *w, struct waiting_queue *q)
{
    bool needs_turn = q->ready.oldest != NULL && q->state->pauses == 0;

    if (needs_turn && !q->has_turn)
        QUEUE_ADD(w, q);
    else if (!needs_turn && q->has_turn)
        QUEUE_REMOVE(w, q);
    q->has_turn = needs_turn;
}

/* The queue must be empty. Its state stays. */
static void free_queue(struct waiting *w, struct waiting_queue *q)
{
    update_turn(w, q);
    timers_cancel(&w->shard->timers, &q->deadline.timer);
    table_fini(&q->by_subject);
    LIST_REMOVE(q);
    w->bytes -= sizeof *q;
    count_own_bytes(w, sizeof *q, 0);
    free(q);
}

/* Call this when a queue has changed. May free it, and its state. */
static void settle_queue(struct client *c, struct waiting_queue *q)
{
    struct waiting *w = c->waiting;
    struct sub_state *state = q->state;
    bool is_set = true;

    if (q->ready.oldest == NULL && q->delayed.oldest == NULL) {
        if (q->rule_id == 0)
            client_touch_subscription(c, state->sub); /* see waiting_is_paused() */
        free_queue(w, q);
        free_state_if_idle(c, state);
        return;
    }
    update_turn(w, q);
    /* A timer for now_ns + 1 fires in the next iteration of the event loop. */
    if (q->has_turn && c->peer.outbox.pending == 0)
        is_set = timers_set(&w->shard->timers, &q->deadline.timer, c->peer.shard->now_ns + 1);
    else if (q->delayed.oldest != NULL && !timer_is_set(&q->deadline.timer))
        is_set = timers_set(&w->shard->timers, &q->deadline.timer, q->delayed.oldest->due_ns);
    if (!is_set)
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
}

/* --- entries ---------------------------------------------------------------------------------- */

static struct bytes subject_of(const struct waiting_entry *e)
{
    return bytes_of(e->text, e->subject_len);
}

static bool has_message(const struct waiting_entry *e)
{
    return e->len > 0 || e->shared != NULL;
}

static size_t shared_bytes(const struct waiting_entry *e)
{
    return e->shared == NULL ? 0 : e->shared->capacity;
}

static size_t entry_bytes(const struct waiting_entry *e)
{
    return sizeof *e + e->subject_len + e->cap + OVERHEAD_BYTES + shared_bytes(e);
}

static bool has_subject(const void *item, const void *key)
{
    return bytes_equal(subject_of(item), *(const struct bytes *)key);
}

static struct waiting_entry *find_entry(const struct waiting_queue *q, struct bytes subject)
{
    return q == NULL || !q->keeps_latest
               ? NULL
               : table_find(&q->by_subject, bytes_hash(subject), has_subject, &subject);
}

static struct entries *list_of(struct waiting_queue *q, const struct waiting_entry *e)
{
    return e->due_ns == 0 ? &q->ready : &q->delayed;
}

static void count_bytes(struct waiting_queue *q, size_t before, size_t after)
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

/* Takes a reference to <shared>, which may be NULL. */
static void set_shared(struct waiting_queue *q, struct waiting_entry *e, struct block *shared)
{
    size_t bytes = shared == NULL ? 0 : shared->capacity;

    count_bytes(q, shared_bytes(e), bytes);
    q->shared_bytes += bytes - shared_bytes(e);
    client_of_queue(q)->waiting->shared_bytes += bytes - shared_bytes(e);
    if (shared != NULL)
        block_ref(shared);
    if (e->shared != NULL)
        block_unref(e->shared);
    e->shared = shared;
}

/* NULL when out of memory. */
static struct block *copy_to_block(struct shard *shard, const char *data, size_t len)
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
    e = (struct waiting_entry *)(void *)(slab->data + slab->capacity - slab->room_bytes);
    slab->room_bytes -= (uint32_t)bytes;
    slab->entry_count++;
    *e = (struct waiting_entry){
        .slab = slab, .due_ns = due_ns, .cap = (uint32_t)cap, .subject_len = (uint32_t)subject.len};
    memcpy(e->text, subject.data, subject.len);
    return e;
}

/* Adds an entry without a message as the newest. NULL when out of memory. */
static struct waiting_entry *add_entry(struct waiting_queue *q, struct bytes subject, size_t cap,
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
    count_bytes(q, 0, entry_bytes(e));
    return e;
}

/* Puts an entry without a message in the place of <old>. NULL when out of memory: then nothing changes. */
static struct waiting_entry *replace_entry(struct waiting_queue *q, struct waiting_entry *old,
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
    set_shared(q, old, NULL);
    count_bytes(q, entry_bytes(old), entry_bytes(e));
    count_slab_bytes(q, free_entry(old), 0);
    return e;
}

static void remove_entry(struct waiting_queue *q, struct waiting_entry *e)
{
    struct entries *list = list_of(q, e);

    QUEUE_REMOVE(list, e);
    assert(q->ready.oldest != e && q->delayed.oldest != e); /* for clang-tidy */
    if (q->keeps_latest)
        table_remove(&q->by_subject, bytes_hash(subject_of(e)), e);
    q->message_count -= has_message(e);
    set_shared(q, e, NULL);
    count_bytes(q, entry_bytes(e), 0);
    count_slab_bytes(q, free_entry(e), 0);
}

/* Moves it to the end of the ready or the delayed ones. */
static void set_due(struct waiting_queue *q, struct waiting_entry *e, uint64_t due_ns)
{
    struct entries *list = list_of(q, e);

    QUEUE_REMOVE(list, e);
    e->due_ns = due_ns;
    list = list_of(q, e);
    QUEUE_ADD(list, e);
}

static struct waiting_entry *oldest_entry(const struct waiting_queue *q)
{
    return q->ready.oldest != NULL ? q->ready.oldest : q->delayed.oldest;
}

/* --- adding messages -------------------------------------------------------------------------- */

static size_t client_pending_max(const struct client *c)
{
    return (size_t)c->peer.shard->options->max_pending;
}

/* Returns <bytes>, or half of max_pending if that is less. */
static size_t within_max_pending(const struct client *c, size_t bytes)
{
    return bytes < client_pending_max(c) / 2 ? bytes : client_pending_max(c) / 2;
}

/* Whether a queue with a rule must drop its oldest entry. Long queues leave the last eighth of the client's limit to
 * short ones, so a flood on one subscription does not empty the others. A single message may exceed the rule's
 * limit. */
static bool is_too_long(const struct client *c, const struct waiting_queue *q)
{
    size_t max = client_pending_max(c);
    size_t all = c->waiting->bytes - c->waiting->held_bytes;
    bool has_several = q->bytes > entry_bytes(oldest_entry(q));

    return all > max || (has_several &&
                         (q->bytes > q->bytes_max || (all > max - max / 8 && q->bytes > max / 64)));
}

static void drop_oldest(struct client *c, struct waiting_queue *q)
{
    struct waiting_entry *e = oldest_entry(q);

    count_loss(c, LOSS_DROPPED_OLDEST, has_message(e), subject_of(e));
    remove_entry(q, e);
}

static void drop_beyond_limits(struct client *c, struct waiting_queue *q)
{
    while (oldest_entry(q) != NULL && is_too_long(c, q))
        drop_oldest(c, q);
}

/* Whether the queue may lose old messages when the node is full. One of latest values may not, because its subscriber
 * would keep a stale value until it reconnects. */
static bool may_drop_for_memory(const struct waiting_queue *q)
{
    return q->rule_id != 0 && !q->keeps_latest;
}

bool waiting_drop_spare(struct client *c)
{
    uint64_t before = c->waiting->dropped;

    for (struct waiting_queue *q = c->waiting->oldest; q != nullptr; q = q->newer) {
        while (may_drop_for_memory(q) && q->message_count > 1)
            drop_oldest(c, q);
    }
    return c->waiting->dropped > before;
}

/* Renders message <at> into a new entry, or over the older one of its subject. False when out of memory. A small
 * message is copied into the entry. Of a large one, the entry has only the first line, and a shared block has the rest.
 * With FORM_WHOLE the block has everything. The 2 is the final CR LF, which FORM_FRAMED omits. */
static bool add_message(struct waiting_queue *q, const struct waiting_messages *what, uint32_t at)
{
    const struct message *m = &what->messages[at];
    const char *end = m->tail + m->tail_len;
    uint32_t payload_bytes = m->size - (what->form->headers ? 0 : m->header_len);
    struct shard *shard = q->state->sub->peer->shard;
    bool is_whole = what->form->shape == FORM_WHOLE;
    bool is_shared = is_whole || m->size >= (what->is_one_of_many ? BATCH_SHARE_BYTES_OF_MANY
                                                                  : BATCH_SHARE_BYTES);
    uint32_t copied = is_shared ? 0 : payload_bytes + 2;
    uint32_t kept = what->form->shape == FORM_FRAMED && !is_shared ? payload_bytes : copied;
    size_t room = is_whole ? 0 : batch_line_room(what->form, m) + kept;
    struct waiting_entry *e = find_entry(q, what->subject);
    bool replaces = e != NULL && has_message(e);

    if (!batch_fits(what->form, m))
        return true; /* the caller has counted it */
    /* If thousands of subscriptions wait, the copies of one turn could exhaust the memory before the node evicts
     * anybody. */
    if (shard->memory.waiting_bytes_max != 0 &&
        shard->waiting_bytes > shard->memory.waiting_bytes_max) {
        if (!may_drop_for_memory(q))
            return false;
        if (q->message_count > 0)
            drop_oldest(client_of_queue(q), q);
    }
    if (is_shared && what->payloads[at] == NULL)
        what->payloads[at] = is_whole ? batch_render_alone(what->form, m, &shard->blocks)
                                      : copy_to_block(shard, end - m->size - 2, m->size + 2);
    if (is_shared && what->payloads[at] == NULL)
        return false;
    if (e == NULL)
        e = add_entry(q, what->subject, room, 0);
    else if (e->cap < room || e->cap > 2 * room + SPARE_BYTES_MAX)
        e = replace_entry(q, e, room + room / 8);
    if (e == NULL)
        return false;
    q->message_count += !has_message(e);
    e->len = is_whole ? 0 : (uint32_t)batch_write_line(what->form, m, e->text + e->subject_len);
    memcpy(e->text + e->subject_len + e->len, end - copied, kept);
    e->len += kept;
    e->payload_bytes = payload_bytes;
    set_shared(q, e, what->payloads[at]);
    count_loss(client_of_queue(q), LOSS_REPLACED, replaces, what->subject);
    return true;
}

static bool is_unsubscribed(const struct client *c, const struct subscription *sub)
{
    return c->waiting != NULL && c->waiting->unsubscribed == sub;
}

void waiting_add(struct client *c, const struct waiting_messages *what)
{
    struct waiting_queue *q;
    uint32_t at;

    if (is_unsubscribed(c, what->sub))
        return;
    q = get_queue(c, what);
    at = q != NULL && q->keeps_latest ? what->count - 1 : 0;
    if (q != NULL)
        count_loss(c, LOSS_REPLACED, at, what->subject);
    for (; q != NULL && at < what->count && add_message(q, what, at); at++) {
        if (q->rule_id != 0)
            drop_beyond_limits(c, q);
    }
    if (q != NULL)
        settle_queue(c, q);
    if (at < what->count) {
        lost_count(c->peer.shard, &(struct lost){.reason = LOSS_OUT_OF_MEMORY,
                                                 .count = what->count - at,
                                                 .account = c->account,
                                                 .subject = what->subject,
                                                 .peer = &c->peer});
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
    } else if (c->waiting->held_bytes > client_pending_max(c) + c->peer.excused_bytes) {
        peer_close(&c->peer, STATUS_SLOW_PENDING);
    }
}

/* Starts the interval of `every` for a message that passes, by adding an empty entry. False when out of memory. */
static bool begin_interval(struct client *c, const struct waiting_messages *what)
{
    struct waiting_queue *q = get_queue(c, what);
    bool is_added;

    if (q == NULL)
        return false;
    is_added = add_entry(q, what->subject, 0, c->peer.shard->now_ns + q->every_ns) != NULL;
    if (is_added)
        count_loss(c, LOSS_REPLACED, what->count - 1, what->subject);
    drop_beyond_limits(c, q);
    settle_queue(c, q);
    return is_added;
}

static bool socket_keeps_up(const struct client *c, size_t bytes)
{
    return c->peer.blocked_ns == 0 &&
           c->peer.outbox.pending + bytes <= within_max_pending(c, WAITING_PASS_BYTES);
}

bool waiting_may_pass(struct client *c, const struct waiting_messages *what)
{
    const struct sub_state *state = find_state(c, what->sub);
    const struct waiting_queue *q = find_queue(state, what->rule);
    const struct slow_rule *rule = what->rule;
    bool is_behind = state != NULL && (state->pauses > 0 || (q != NULL && q->ready.oldest != NULL));

    if (is_unsubscribed(c, what->sub))
        return false;
    if (rule == NULL)
        return !is_behind;
    if (!waiting_begin(c))
        return false;
    c->waiting->rule_id = rule->id;
    c->peer.has_slow_rule = true;
    if (is_behind || !socket_keeps_up(c, what->bytes))
        return false;
    return rule->every_ns == 0 || (find_entry(q, what->subject) == NULL && begin_interval(c, what));
}

/* --- sending them ----------------------------------------------------------------------------- */

/* Returns the part of the shared block to send. The block is the whole message, or ends with payload and CR LF. */
static struct piece shared_piece(const struct message_format *format, const struct waiting_entry *e)
{
    size_t len = e->len == 0 ? e->shared->capacity : e->payload_bytes + 2;

    return (struct piece){
        .block = e->shared,
        .data = e->shared->data + e->shared->capacity - len,
        .len = (uint32_t)(format != NULL && format->write_head != NULL ? len - 2 : len)};
}

/* Appends the entry's message to the outbox, and leaves the entry empty. False when out of memory. Closes the client if
 * that happens in the middle of the message. */
static bool send_entry(struct client *c, struct waiting_queue *q, struct waiting_entry *e)
{
    struct block *block = c->waiting->is_broken
                              ? NULL
                              : outbox_reserve(&c->peer.outbox, &c->peer.shard->blocks, e->len);
    size_t pending = c->peer.outbox.pending;
    struct bytes subject = subject_of(e);
    struct piece pieces[2] = {{.block = block, .len = e->len}};
    struct batch rendered = {.pieces = pieces, .piece_count = e->len > 0};
    bool has_memory;

    if (block == NULL)
        return false;
    pieces[0].data = memcpy(block->data + block->used, e->text + e->subject_len, e->len);
    block->used += e->len;
    if (e->shared != NULL) {
        struct piece rest = shared_piece(c->peer.kind->format, e);

        if (rest.len > 0) /* MQTT gets nothing from a block that has only headers */
            pieces[rendered.piece_count++] = rest;
    }
    has_memory =
        (c->waiting->has_new_user && !client_may_receive(q->state->sub, subject)) ||
        subscriber_append(q->state->sub, &subject, &rendered,
                          &(struct selection){.count = 1, .payload_bytes = e->payload_bytes});
    block_unref(block);
    if (!has_memory) {
        c->waiting->is_broken = c->peer.outbox.pending > pending;
        if (c->waiting->is_broken)
            peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
        return false;
    }
    set_shared(q, e, NULL);
    e->len = 0;
    q->message_count--;
    return true;
}

/* Sends the oldest message that is ready. False when out of memory. */
static bool send_next(struct client *c, struct waiting_queue *q)
{
    struct subscription *sub = q->state->sub;
    struct waiting_entry *e = q->ready.oldest;
    bool ended_soon = subscription_ends_soon(sub);

    if (!send_entry(c, q, e))
        return false;
    if (q->every_ns == 0) {
        remove_entry(q, e);
    } else {
        set_due(q, e, c->peer.shard->now_ns + q->every_ns);
        if (e->cap > SPARE_BYTES_MAX)
            replace_entry(q, e, 0);
    }
    QUEUE_REMOVE(c->waiting, q);
    q->has_turn = false;
    settle_queue(c, q);
    subscriber_note_delivered(sub, ended_soon);
    return true;
}

/* Sends the oldest entry at once. False if the outbox would exceed <pending_max>, or memory runs out. A message beyond
 * the subscription's maximum is removed, and does not count as lost. */
static bool send_at_once(struct client *c, struct waiting_queue *q, size_t pending_max)
{
    struct waiting_entry *e = oldest_entry(q);

    if (has_message(e) && !subscription_is_exhausted(q->state->sub) &&
        (c->peer.outbox.pending + e->len + shared_bytes(e) > pending_max || !send_entry(c, q, e)))
        return false;
    remove_entry(q, e);
    return true;
}

/* Sends the oldest entry if the whole queue fits into the outbox, and drops it otherwise. So the newest survive. */
static void flush_entry(struct client *c, struct waiting_queue *q)
{
    size_t pending_max = client_pending_max(c) - client_pending_max(c) / 8;
    bool fits = c->peer.outbox.pending + q->bytes <= pending_max;
    struct waiting_entry *e = oldest_entry(q);

    if (fits && send_at_once(c, q, pending_max))
        return;
    count_loss(c, fits ? LOSS_OUT_OF_MEMORY : LOSS_DROPPED_OLDEST, has_message(e), subject_of(e));
    remove_entry(q, e);
}

/* Gives a closing client a last chunk of its waiting messages, without regard to `every`. */
static void send_last(struct client *c)
{
    size_t room = within_max_pending(c, WAITING_PASS_BYTES);
    uint32_t left = LAST_ENTRIES_MAX;
    struct sub_state *state;

    for (uint32_t at = 0; left > 0 && (state = table_next(&c->waiting->subs, &at)) != NULL;) {
        for (struct waiting_queue *q = state->queues; q != NULL && state->pauses == 0;
             q = q->next) {
            while (left > 0 && oldest_entry(q) != NULL && send_at_once(c, q, room))
                left--;
            update_turn(c->waiting, q);
        }
    }
}

/* No counter has the bytes that were appended to the outbox, so this is a lower bound: it assumes the shortest line. */
uint64_t waiting_mark_outbox(const struct client *c)
{
    return c->peer.out_bytes + c->peer.out_msgs * (sizeof "MSG a 1 0\r\n\r\n" - 1);
}

bool waiting_chunk_is_due(const struct client *c, uint64_t mark)
{
    return c->peer.outbox.pending <= waiting_mark_outbox(c) - mark &&
           c->peer.outbox.pending < client_pending_max(c) / 2;
}

void waiting_refill(struct client *c, enum refill how)
{
    struct waiting *w = c->waiting;
    size_t before = c->peer.outbox.pending;

    if (w->is_broken)
        return;
    if (how != REFILL_SOME) {
        send_last(c);
        return;
    }
    if (w->oldest == NULL || !waiting_chunk_is_due(c, w->refilled_bytes))
        return;
    while (w->oldest != NULL && !c->peer.is_closing &&
           c->peer.outbox.pending - before < within_max_pending(c, WAITING_READY_BYTES) / 2) {
        if (!send_next(c, w->oldest))
            peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
    }
    w->refilled_bytes = waiting_mark_outbox(c);
}

static void on_due(struct deadline *deadline, uint64_t now_ns)
{
    struct waiting_queue *q = (struct waiting_queue *)deadline;
    struct client *c = client_of_queue(q);
    struct waiting_entry *e;

    if (c->peer.is_closing)
        return;
    while ((e = q->delayed.oldest) != NULL && e->due_ns <= now_ns) {
        if (has_message(e))
            set_due(q, e, 0);
        else
            remove_entry(q, e);
    }
    settle_queue(c, q);
    waiting_refill(c, REFILL_SOME);
}

/* --- paused subscriptions --------------------------------------------------------------------- */

bool waiting_pause(struct client *c, struct subscription *sub, uint64_t number)
{
    struct sub_state *state = get_state(c, sub);

    if (state == NULL)
        return false;
    state->pauses++;
    if (number != 0)
        state->number = number;
    if (number > c->peer.shard->replayed_number)
        c->peer.shard->replayed_number = number;
    return true;
}

void waiting_resume(struct client *c, struct subscription *sub)
{
    struct sub_state *state = find_state(c, sub);

    if (--state->pauses > 0)
        return;
    for (struct waiting_queue *q = state->queues; q != NULL; q = q->next)
        update_turn(c->waiting, q);
    if (find_queue(state, NULL) == NULL)
        client_touch_subscription(c, sub); /* see waiting_is_paused() */
    free_state_if_idle(c, state);
}

bool waiting_came_before(const struct client *c, const struct subscription *sub, uint64_t number)
{
    const struct sub_state *state = find_state(c, sub);

    return state != NULL && number <= state->number;
}

bool waiting_is_paused(const struct client *c, const struct subscription *sub)
{
    const struct sub_state *state = find_state(c, sub);

    return is_unsubscribed(c, sub) ||
           (state != NULL && (state->pauses > 0 || find_queue(state, NULL) != NULL));
}

/* --- changes of the client -------------------------------------------------------------------- */

/* Returns false if <may_pause> and the step is over first. */
static bool flush_queues(struct client *c, struct sub_state *state, bool may_pause)
{
    for (struct waiting_queue *q = state->queues, *next; q != NULL; q = next) {
        next = q->next;
        while (oldest_entry(q) != NULL) {
            flush_entry(c, q);
            if (may_pause && oldest_entry(q) != NULL && step_is_over(c->peer.shard, 1)) {
                settle_queue(c, q);
                return false;
            }
        }
        free_queue(c->waiting, q);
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
        count_bytes(q, q->bytes, 0);
        free_queue(w, q);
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
    c->peer.has_slow_rule = false;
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
        copy = copy_to_block(c->peer.shard, e->shared->data, e->shared->capacity);
        if (copy == NULL) {
            count_loss(c, LOSS_OUT_OF_MEMORY, 1, subject_of(e));
            remove_entry(q, e);
            is_complete = false;
            continue;
        }
        set_shared(q, e, copy);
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
                                 shard->now_ns); /* on_due() sets it again */
            if (w->shared_bytes == 0)
                continue;
            is_set &= copy_shared(c, q, q->ready.oldest);
            is_set &= copy_shared(c, q, q->delayed.oldest);
            update_turn(w, q);
        }
    }
    w->shard->waiting_bytes -= w->own_bytes;
    shard->waiting_bytes += w->own_bytes;
    w->shard = shard;
    if (!is_set)
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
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

const char *waiting_rule_text(const struct client *c)
{
    const struct slow_rule *rule =
        c->waiting == NULL ? NULL : slow_rules_find_id(client_slow_rules(c), c->waiting->rule_id);

    return rule == NULL ? "" : rule->text;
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
    assert(c->peer.is_closing ||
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
    assert(w->oldest == NULL || c->peer.outbox.pending > 0 || has_timer || c->peer.is_closing);
}
