#include "node/broker/client/waiting.h"

#include "lib/base/list.h"
#include "node/broker/account/subscription.h"
#include "node/broker/account/tenant_table.h"
#include "node/broker/client/client.h"
#include "node/broker/client/subscriber.h"
#include "node/broker/client/waiting_queue.h"
#include "node/broker/output/batch.h"
#include "node/broker/shard/shard.h"

/* A message that was sent keeps at most this much room for the next one of its subject. */
#define SPARE_BYTES_MAX 1024

/* More messages do not fit into the last chunk for a closing client. Entries without a message count, too. */
#define LAST_ENTRIES_MAX (WAITING_PASS_BYTES / (sizeof "MSG a 1 0\r\n\r\n" - 1))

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
    waiting_remove_entry(q, e);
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
    struct waiting_entry *e = waiting_find_entry(q, what->subject);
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
    /* The first subscription that has to wait copies a large payload, and the others share that copy. */
    if (is_shared && what->payloads[at] == NULL) {
        what->payloads[at] = is_whole
                                 ? batch_render_alone(what->form, m, &shard->blocks)
                                 : waiting_copy_to_block(shard, end - m->size - 2, m->size + 2);
    }
    if (is_shared && what->payloads[at] == NULL)
        return false;
    /* An older entry of the subject keeps its place in the queue. Its memory is reused if the size is about right. */
    if (e == NULL)
        e = waiting_add_entry(q, what->subject, room, 0);
    else if (e->cap < room || e->cap > 2 * room + SPARE_BYTES_MAX)
        e = waiting_replace_entry(q, e, room + room / 8);
    if (e == NULL)
        return false;
    q->message_count += !has_message(e);
    e->len = is_whole ? 0 : (uint32_t)batch_write_line(what->form, m, e->text + e->subject_len);
    memcpy(e->text + e->subject_len + e->len, end - copied, kept);
    e->len += kept;
    e->payload_bytes = payload_bytes;
    waiting_set_shared(q, e, what->payloads[at]);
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
    q = waiting_get_queue(c, what);
    /* All messages have one subject, so a queue of latest values needs only the last of them. */
    at = q != NULL && q->keeps_latest ? what->count - 1 : 0;
    if (q != NULL)
        count_loss(c, LOSS_REPLACED, at, what->subject);
    for (; q != NULL && at < what->count && add_message(q, what, at); at++) {
        if (q->rule_id != 0)
            drop_beyond_limits(c, q);
    }
    if (q != NULL)
        waiting_settle_queue(c, q);
    /* A rule has kept its queue within the limits. Messages without one must not be dropped, so the client goes. */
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
    struct waiting_queue *q = waiting_get_queue(c, what);
    bool is_added;

    if (q == NULL)
        return false;
    is_added = waiting_add_entry(q, what->subject, 0, c->peer.shard->now_ns + q->every_ns) != NULL;
    if (is_added)
        count_loss(c, LOSS_REPLACED, what->count - 1, what->subject);
    drop_beyond_limits(c, q);
    waiting_settle_queue(c, q);
    return is_added;
}

static bool socket_keeps_up(const struct client *c, size_t bytes)
{
    return c->peer.output == OUTPUT_FLOWING &&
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
    /* Under a rule, messages pass only while the client keeps up, since the outbox cannot drop them later. */
    if (is_behind || !socket_keeps_up(c, what->bytes))
        return false;
    return rule->every_ns == 0 ||
           (waiting_find_entry(q, what->subject) == NULL && begin_interval(c, what));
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
    /* After a change of the user, skip a message that the client may no longer receive. */
    has_memory =
        (c->waiting->has_new_user && !client_may_receive(q->state->sub, subject)) ||
        subscriber_append(q->state->sub, &subject, &rendered,
                          &(struct selection){.count = 1, .payload_bytes = e->payload_bytes});
    block_unref(block);
    /* If a part of the message is in the outbox, nothing else may follow it. */
    if (!has_memory) {
        c->waiting->is_broken = c->peer.outbox.pending > pending;
        if (c->waiting->is_broken)
            peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
        return false;
    }
    tenant_table_count_delivery(c->account, subject);
    waiting_set_shared(q, e, NULL);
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
    /* With `every`, the empty entry stays to time the next interval. */
    if (q->every_ns == 0) {
        waiting_remove_entry(q, e);
    } else {
        waiting_set_due(q, e, c->peer.shard->now_ns + q->every_ns);
        if (e->cap > SPARE_BYTES_MAX)
            waiting_replace_entry(q, e, 0);
    }
    /* The queue goes to the end of the line, so that a busy subscription cannot starve the others. */
    QUEUE_REMOVE(c->waiting, q);
    q->has_turn = false;
    waiting_settle_queue(c, q);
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
    waiting_remove_entry(q, e);
    return true;
}

void waiting_flush_entry(struct client *c, struct waiting_queue *q)
{
    size_t pending_max = client_pending_max(c) - client_pending_max(c) / 8;
    bool fits = c->peer.outbox.pending + q->bytes <= pending_max;
    struct waiting_entry *e = oldest_entry(q);

    if (fits && send_at_once(c, q, pending_max))
        return;
    count_loss(c, fits ? LOSS_OUT_OF_MEMORY : LOSS_DROPPED_OLDEST, has_message(e), subject_of(e));
    waiting_remove_entry(q, e);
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
            waiting_update_turn(c->waiting, q);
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
    while (w->oldest != NULL && !peer_is_closing(&c->peer) &&
           c->peer.outbox.pending - before < within_max_pending(c, WAITING_READY_BYTES) / 2) {
        if (!send_next(c, w->oldest))
            peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
    }
    w->refilled_bytes = waiting_mark_outbox(c);
}

void waiting_on_due(struct deadline *deadline, uint64_t now_ns)
{
    struct waiting_queue *q = (struct waiting_queue *)deadline;
    struct client *c = client_of_queue(q);
    struct waiting_entry *e;

    if (peer_is_closing(&c->peer))
        return;
    /* An entry that is still empty at the end of its interval is freed, so the next message passes at once. */
    while ((e = q->delayed.oldest) != NULL && e->due_ns <= now_ns) {
        if (has_message(e))
            waiting_set_due(q, e, 0);
        else
            waiting_remove_entry(q, e);
    }
    waiting_settle_queue(c, q);
    waiting_refill(c, REFILL_SOME);
}

/* --- paused subscriptions --------------------------------------------------------------------- */

bool waiting_pause(struct client *c, struct subscription *sub, uint64_t number)
{
    struct sub_state *state = waiting_get_state(c, sub);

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
        waiting_update_turn(c->waiting, q);
    if (find_queue(state, NULL) == NULL)
        client_touch_subscription(c, sub); /* see waiting_is_paused() */
    waiting_free_state_if_idle(c, state);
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

/* --- monitoring ------------------------------------------------------------------------------- */

const char *waiting_rule_text(const struct client *c)
{
    const struct slow_rule *rule =
        c->waiting == NULL ? NULL : slow_rules_find_id(client_slow_rules(c), c->waiting->rule_id);

    return rule == NULL ? "" : rule->text;
}
