/* from_shards: handles the records that other shards send to this one. delivery.h declares delivery_receive().
 *
 * A *record* (shard/shard_messages.h) is one entry in the ring between two shards. Most records carry a batch: the
 * publisher's shard has seen in its plan that this shard has receivers. This shard finds its own plan, forms the
 * batch again, and delivers it. The other records are notes of modules, holds (pace.h), reports of "no responders",
 * and fences, by which a client learns that its earlier records have been handled.
 *
 * Two different things are called a stamp here. record->stamp is the version of the account's interest with which
 * the sender's plan was built. source.stamp is the version of a stored message (api/store.h).
 *
 * A record can mix subjects (record->subject_max > 0), such as "orders.1" and "orders.2" if the only subscription is
 * "orders.*". They stay in one batch if this shard's plan fits them all. Otherwise begin_received() sets record->stamp
 * to 0, which then acts as a flag for the rest of the record: each change of subject begins a new batch. */
#include "node/broker/account/account.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/shard/shard_messages.h"

#include <assert.h>

/* Delivers a message from another shard whose plan has <crosses_accounts>, such as a service reply, or a message for
 * one of the node's own subscriptions. Such messages bypass the batch. */
static void receive_across_accounts(struct shard *shard, const struct source *from,
                                    struct bytes subject, const struct message *m,
                                    struct block *block)
{
    struct event event = delivery_event_of(subject, m);

    if (shard->trace != NULL)
        event.kind = EVENT_TRACED;
    if (delivery_publish_at_once(shard, from, &event, block) == 0)
        no_responders_report(shard, &from->client_ref, event.reply);
}

/* Whether the current batch takes the messages of the record, whatever their subjects. The other shard has found that
 * they all match the same patterns. If the plan here has the same stamp, it lists only subscriptions to these patterns.
 * A subscription to other patterns is younger than the messages. */
static bool takes_all_subjects(const struct delivery *d, const struct shard_messages_record *record)
{
    return record->source.kind == SOURCE_SHARD_LINKS ||
           (d->current.plan->is_general && d->current.plan->stamp == record->stamp);
}

/* Begins a batch with <m>. Clears record->stamp if each subject needs a plan of its own. False when out of memory. */
static bool begin_received(struct shard *shard, struct shard_messages_record *record,
                           const struct message *m, struct block *block)
{
    struct delivery *d = shard->delivery;

    if (record->subject_max > 0 && record->stamp != 0) {
        if (!delivery_begin_batch(shard, &record->source, record->subject, block))
            return false;
        if (takes_all_subjects(d, record)) {
            d->batch.subject_max = record->subject_max;
            return true;
        }
        record->stamp = 0;
    }
    return delivery_begin_batch(shard, &record->source, message_subject(m, record->subject), block);
}

/* Adds message <index> of the record to the batch. <block> contains its tail; NULL: the record does. */
static void receive_message(struct shard *shard, struct shard_messages_record *record,
                            uint32_t index, struct message *m, struct block *block)
{
    const struct source *from = &record->source;
    struct delivery *d = shard->delivery;

    /* Begin a new batch if the message has its own block, if no batch is open, or if the subject changes and each
     * subject needs its own plan. */
    if (block != NULL || d->current.plan == NULL ||
        (record->subject_max > 0 && record->stamp == 0 &&
         !bytes_equal(message_subject(m, record->subject), d->current.subject))) {
        delivery_flush(shard);
        if (!begin_received(shard, record, m, block))
            return;                      /* out of memory: the message is lost */
        assert(d->current.plan != NULL); /* for clang-tidy, which does not see who sets it */
        if (d->current.plan->crosses_accounts && (d->current.rule.plain & TO_HERE) != 0) {
            struct source of_message = *from;

            of_message.stamp = stamp_of_message(from->stamp, index);
            of_message.release_number += index;
            receive_across_accounts(shard, &of_message, message_subject(m, record->subject), m,
                                    block);
            return;
        }
        /* The record's source describes its first message, but this batch begins with message <index>. */
        d->current.links = record->links;
        d->source.release_number += index;
        if (from->stamp.version_ns != 0)
            d->source.stamp = stamp_of_message(from->stamp, index);
    }
    if (record->stamp == 0)
        m->subject_len = 0; /* it has the subject of the plan */
    batch_add(&d->batch, m);
    /* The caller releases the block when this function returns, so the message must be delivered now. */
    if (block != NULL)
        delivery_flush(shard);
}

/* Returns the block that contains the next message, which is this shard's from now on; or NULL. */
static inline struct block *take_message(struct shard *shard, struct shard_messages_record *record,
                                         struct message *m)
{
    struct block *block = shard_messages_take_message(record, m);

    if (block != NULL) {
        block_adopt(block, &shard->blocks);
        shard->shard_messages.transit_bytes -= block->capacity;
    }
    return block;
}

static void drop_messages(struct shard *shard, struct shard_messages_record *record, uint32_t count)
{
    for (struct message m; count > 0; count--) {
        struct block *block = take_message(shard, record, &m);

        if (block != nullptr)
            block_unref(block);
    }
}

/* Delivers the messages of a record. If they have changed a last value, record->number identifies that change.
 * Another shard may have changed the value again while the record was in the ring, so the store is asked whether the
 * change is still current. An outdated stored value or notice, which has a record to itself, is dropped. Live
 * messages are delivered unless a higher version has overtaken them, and the store then repeats the current value if
 * subscribers would otherwise end up with an old one. For messages to links, forward_to_named() asks the store.
 *
 * Returns false if the step has ended before the record: its receivers may need thousands of copies of each message,
 * and the runtime must be able to free memory in between. The next call continues with the same record. */
static bool receive_messages(struct shard *shard, struct shard_messages_record *record)
{
    struct delivery *d = shard->delivery;
    struct account *account = record->source.account;
    uint16_t *received = &d->received[d->current.from_shard];
    bool is_checked = record->number != 0 && record->source.kind != SOURCE_SHARD_LINKS;
    enum freshness freshness =
        is_checked ? store_callbacks->check(shard, account, record->subject, record->number)
                   : FRESHNESS_CURRENT;

    if (freshness == FRESHNESS_ENDED && (record->source.flags & MESSAGE_NOTICE) != 0)
        freshness = FRESHNESS_CURRENT;
    shard_messages_skip(record, *received);
    if (freshness == FRESHNESS_SUPERSEDED ||
        (freshness != FRESHNESS_CURRENT &&
         (record->source.flags & (MESSAGE_STORED | MESSAGE_NOTICE)) != 0)) {
        drop_messages(shard, record, record->count - *received);
        *received = 0;
        return true;
    }
    shard->delivery->current.number = record->number;
    for (uint32_t i = *received; i < record->count; i++) {
        struct message m;
        struct block *block;

        if (d->current.plan != NULL && d->batch.count >= d->current.limit) {
            delivery_flush(shard);
            if (shard->step.is_over) {
                *received = (uint16_t)i;
                return false;
            }
        }
        block = take_message(shard, record, &m);
        if (m.tail_len > 0) {
            receive_message(shard, record, i, &m, block);
        } else {
            lost_count(shard, &(struct lost){.reason = LOSS_OUT_OF_MEMORY,
                                             .count = 1,
                                             .account = record->source.account,
                                             .subject = record->subject});
        }
        if (block != NULL)
            block_unref(block);
    }
    delivery_flush(shard);
    *received = 0;
    if (!is_checked)
        return true;
    d->store_work =
        (freshness >= FRESHNESS_LOST ? STORE_REPEAT : 0) |
        ((record->source.flags & MESSAGE_HISTORY) != 0 && shard->index == SHARD_HOME ? STORE_FLUSH
                                                                                     : 0);
    delivery_call_store(d, account, record->subject);
    return true;
}

/* Passes a module's note (api/intake.h) to that module. Its payload is missing if the sender has run out of memory. */
static void receive_note(struct shard *shard, struct shard_messages_record *record)
{
    struct message payload;
    struct block *block = take_message(shard, record, &payload);
    struct note note;

    shard_messages_read_note(record->subject, &note);
    note.message.payload.data = payload.tail;
    /* This makes turn_end() of the module run soon. */
    shard->has_new_interest |= shard->index == SHARD_HOME;
    if (payload.tail_len == note.message.payload.len)
        modules[note.slot].module->on_note(shard, &note);
    else
        lost_count(shard, &(struct lost){
                              .reason = LOSS_OUT_OF_MEMORY, .count = 1, .account = note.account});
    if (block != NULL)
        block_unref(block);
}

static bool is_wait_of(const void *wait, const void *cid)
{
    return ((const struct order_wait *)wait)->cid == *(const uint64_t *)cid;
}

/* See client_await_order(). Its timer is set, so moving it cannot fail. */
static void note_answer_for_ended_client(struct shard *shard, uint64_t cid)
{
    struct order_wait *wait = table_find(&shard->order_waits, peer_cid_hash(cid), is_wait_of, &cid);

    if (wait == nullptr || --wait->answers > 0)
        return;
    table_remove(&shard->order_waits, peer_cid_hash(cid), wait);
    timers_set(&shard->timers, wait->timer, shard->now_ns);
}

bool delivery_receive(struct shard *shard, unsigned from, struct bytes bytes)
{
    bool is_done = true;
    struct shard_messages_record record;
    struct peer *p;

    shard_messages_read(bytes, &record);
    p = record.kind == SHARD_MESSAGES_MESSAGES ? NULL
                                               : shard_find(shard, record.source.client_ref.cid);
    step_start(shard);
    switch (record.kind) {
    case SHARD_MESSAGES_MESSAGES:
    case SHARD_MESSAGES_NOTE:
        shard->delivery->current.from_shard = from;
        shard->is_bulk = record.is_bulk;
        shard->trace = record.trace;
        if (record.kind == SHARD_MESSAGES_NOTE)
            receive_note(shard, &record);
        else
            is_done = receive_messages(shard, &record);
        shard->delivery->receiver_shards = 0;
        if (record.trace != NULL)
            tracing_end(shard);
        shard->is_bulk = false;
        break;
    case SHARD_MESSAGES_HOLD:
    case SHARD_MESSAGES_RELEASE:
        if (p != NULL)
            peer_set_held(p, from, record.kind == SHARD_MESSAGES_HOLD);
        break;
    case SHARD_MESSAGES_NO_RESPONDERS:
        no_responders_reported(shard, &record.source.client_ref, record.subject);
        break;
    case SHARD_MESSAGES_FENCE:
        shard_messages_answer_fence(shard, &record);
        break;
    case SHARD_MESSAGES_FENCED:
        if (p != NULL)
            peer_note_fence_answer(p);
        else
            note_answer_for_ended_client(shard, record.source.client_ref.cid);
        break;
    case SHARD_MESSAGES_INTEREST_CHANGED: /* turn_end() sends the changes */
        break;
    }
    return is_done;
}
