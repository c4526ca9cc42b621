#include "node/broker/delivery/storable.h"

#include "lib/base/minmax.h"
#include "lib/nats/headers.h"
#include "lib/nats/subject.h"
#include "node/auth/authority.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/link/link.h"
#include "node/broker/shard/broker.h"

#include <assert.h>

#define ANSWER_MARK "_sys_."
#define RETAIN_MARK "_sys_.*"

/* --- answers ---------------------------------------------------------------------------------- */

bool storable_excludes(struct bytes subject)
{
    return subject_is_inbox(subject) || authority_uses(subject) || subject_has_gateway(subject);
}

uint8_t storable_answer_flags(struct bytes subject)
{
    return storable_excludes(subject) ? 0 : MESSAGE_ANSWER;
}

bool storable_has_rule(const struct account *account, struct bytes subject)
{
    return account->has_last_values && !storable_excludes(subject) &&
           store_callbacks->overlaps(account, subject);
}

bool storable_may_request(const struct client *c, const struct account *account,
                          struct bytes subject)
{
    return !c->peer.is_end_user || !storable_has_rule(account, subject);
}

struct bytes storable_mark_of(unsigned flags)
{
    if ((flags & MESSAGE_ANSWER) != 0)
        return bytes_of_str(ANSWER_MARK);
    return bytes_of_str((flags & MESSAGE_RETAINED) != 0 ? RETAIN_MARK : "");
}

uint8_t storable_take_mark(struct bytes *queues)
{
    struct bytes rest = *queues;
    struct bytes word;

    if (!bytes_take_word(&rest, &word) ||
        !(bytes_equal_str(word, ANSWER_MARK) || bytes_equal_str(word, RETAIN_MARK)))
        return 0;
    bytes_skip(&rest, " ");
    *queues = rest;
    return bytes_equal_str(word, ANSWER_MARK) ? MESSAGE_ANSWER : MESSAGE_RETAINED;
}

/* --- headers ---------------------------------------------------------------------------------- */

static const struct headers_field deletion_mark[] = {
    {LAST_VALUE_DELETED_HEADER, {LAST_VALUE_DELETED, sizeof LAST_VALUE_DELETED - 1}}, {NULL, {0}}};

static bool is_deletion(const struct delivery *d, const struct message *m)
{
    return m->size == m->header_len &&
           (m->reply_len == 0 || (d->source.flags & MESSAGE_RETAINED) != 0) &&
           (d->source.flags & MESSAGE_ANSWER) == 0 &&
           !storable_excludes(plan_subject(d->current.plan));
}

/* Returns the room for the new tail of <m>; 0: it stays as it is. */
static size_t cleaning_room(const struct delivery *d, const struct message *m)
{
    if (is_deletion(d, m))
        return headers_prepend_room(message_headers(m), deletion_mark) + m->reply_len +
               (size_t)3 * BYTES_U64_MAX;
    return m->header_len > 0 && headers_mention(message_headers(m), "Nats-Last-Value-")
               ? m->tail_len
               : 0;
}

/* Writes the new tail of <m> to <out>, which has cleaning_room(), and points <m> to it. False when out of memory. */
static bool clean_message(struct shard *shard, struct message *m, char *out)
{
    static const char *const dropped[] = {LAST_VALUE_AGE_HEADER, LAST_VALUE_DELETED_HEADER, NULL};
    struct bytes body = bytes_after(message_payload(m), m->header_len);
    struct block *scratch = block_take(&shard->blocks, headers_clean_room(message_headers(m)) +
                                                           cleaning_room(shard->delivery, m));
    struct event e = {.reply = bytes_of(m->tail, m->reply_len), .has_headers = true};
    char *text;

    if (scratch == NULL)
        return false;
    text = scratch->data;
    e.header_len = (uint32_t)headers_clean(message_headers(m), dropped, text);
    if (is_deletion(shard->delivery, m)) {
        struct bytes cleaned = bytes_of(text, e.header_len);

        text += cleaned.len;
        e.header_len = (uint32_t)(headers_prepend(cleaned, deletion_mark, text) - text);
    }
    memcpy(text + e.header_len, body.data, body.len);
    e.payload = bytes_of(text, e.header_len + body.len);
    m->tail = out;
    m->tail_len = (uint32_t)batch_write_tail(&e, out);
    m->size = (uint32_t)e.payload.len;
    m->header_len = e.header_len;
    block_unref(scratch);
    return true;
}

/* Removes the headers that only the store may set, and adds the header of a deletion. If any message changes, all get
 * new tails in d->scratch.cleaned, so that they stay in one block. The batch is filled again, so that its sums are
 * right. */
static void clean_batch(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    uint32_t count = d->batch.count;
    size_t room = 0;
    struct block *block;
    char *at;

    for (uint32_t i = 0; i < count; i++)
        room += cleaning_room(d, &d->batch.messages[i]);
    if (room == 0)
        return;
    room += d->batch.tail_bytes;
    block = block_take(&shard->blocks, room);
    if (block == NULL)
        return;
    at = block->data;
    batch_clear(&d->batch);
    for (uint32_t i = 0; i < count; i++) {
        struct message m = d->batch.messages[i];

        if (cleaning_room(d, &m) == 0 || !clean_message(shard, &m, at))
            m.tail = memcpy(at, m.tail, m.tail_len);
        at += m.tail_len;
        batch_add(&d->batch, &m);
    }
    if (d->scratch.cleaned != NULL)
        block_unref(d->scratch.cleaned);
    d->batch.input_block = d->scratch.cleaned = block;
}

/* --- storing ---------------------------------------------------------------------------------- */

struct event delivery_message(const struct shard *shard, uint32_t index)
{
    const struct delivery *d = shard->delivery;

    return delivery_event_of(plan_subject(d->current.plan), &d->batch.messages[index]);
}

void delivery_ignore_message(struct shard *shard, uint32_t index, struct verdict verdict)
{
    shard->delivery->batch.messages[index].tail = nullptr;
    shard->delivery->scratch.verdicts[index] = verdict;
}

static void report_verdict(struct delivery *d, struct verdict verdict)
{
    if (verdict.kind == VERDICT_REFUSED)
        delivery_lose(d->shard, verdict.reason, 1, d->source.peer);
    if (d->shard->trace != nullptr && verdict.kind != VERDICT_REFUSED)
        tracing_note_store(d->shard, verdict_name(verdict));
    else if (d->shard->trace != nullptr && verdict.limit != LIMIT_NONE)
        tracing_note_store(d->shard, limit_names[verdict.limit]);
    delivery_note_verdict(d, verdict);
}

/* Fills the batch again, so that its sums are right. */
static void remove_ignored_messages(struct delivery *d)
{
    struct batch *batch = &d->batch;
    struct block *input_block = batch->input_block;
    uint32_t count = batch->count;

    batch_clear(batch);
    batch->input_block = input_block;
    for (uint32_t i = 0; i < count; i++) {
        struct message m = batch->messages[i];

        if (m.tail != nullptr)
            batch_add(batch, &m);
        else
            report_verdict(d, d->scratch.verdicts[i]);
    }
}

/* Whether the publisher will call client_await_stored(). */
static bool is_awaited(const struct client *c, const struct source *from)
{
    return client_protocols[c->port_kind].on_verdict != nullptr || c->connect.publish_acks ||
           ((from->flags & MESSAGE_RETAINED) != 0 && c->peer.life < LIFE_ENDED);
}

/* Whether the publisher learns of a refusal. In a batch, only client_tell_verdict() can tell it. */
static bool is_answered(const struct delivery *d, const struct client *c)
{
    if (d->decision != nullptr)
        return d->decision->is_answered;
    return !client_protocol_is_module(c->port_kind) ||
           client_protocols[c->port_kind].on_verdict != nullptr;
}

/* Whether this is the only node that gets the batch without a stamp. A hub sends its messages to each node of a leaf
 * cluster, and so does a server of this cluster that lacks the rule. If each node stamped its copy, the history would
 * have the message several times. A node that has lost the others is not alone, since they may be storing, too. */
static bool enters_cluster(const struct shard *shard)
{
    const struct delivery *d = shard->delivery;
    const struct broker *broker = shard->broker;

    return (d->current.rule.plain & TO_NODES) != 0 ||
           (d->source.kind != SOURCE_ROUTE && !broker->has_routes &&
            shard->now_ns >= broker->misses_nodes_until_ns);
}

void storable_store_batch(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    struct source *from = &d->source;
    struct client *c = from->peer == NULL ? NULL : client_of(from->peer);
    struct arrival arrival = {.account = from->account,
                              .subject = plan_subject(d->current.plan),
                              .count = d->batch.count,
                              .client = c,
                              .link = from->peer == NULL ? NULL : link_of(from->peer),
                              .is_retained = (from->flags & MESSAGE_RETAINED) != 0,
                              .enters_cluster = enters_cluster(shard),
                              .is_awaited = c != NULL && is_awaited(c, from),
                              .may_refuse = c != nullptr && is_answered(d, c),
                              .is_dry_run = tracing_is_only(shard),
                              .stamp = from->stamp};

    if (c != NULL) {
        arrival.dated_ns = d->dated_ns;
        arrival.connected_ns = c->peer.started_ns;
    }
    if ((from->flags & MESSAGE_ANSWER) != 0 && !tracing_is_only(shard))
        store_callbacks->missed(shard, from->account, arrival.subject, nullptr);
    if (!d->current.plan->is_only_retained)
        clean_batch(shard);
    arrival.has_headers = d->batch.header_bytes > 0;
    arrival.size_max = d->batch.payload_bytes;
    if ((d->batch.messages[0].reply_len == 0 || arrival.is_retained) &&
        (from->flags & MESSAGE_ANSWER) == 0 && !storable_excludes(arrival.subject))
        store_callbacks->put(shard, &arrival);
    if (arrival.ignored_count > 0)
        remove_ignored_messages(d);
    else if (shard->trace != NULL)
        tracing_note_store(shard, arrival.refusal);
    /* Only a failed allocation keeps out a message that the store has accepted. */
    if (arrival.may_refuse && arrival.refusal != nullptr)
        delivery_note_verdict(d, verdict_of_limit(LIMIT_OUT_OF_MEMORY));
    if (c != nullptr && d->decision != nullptr && d->decision->identity == 0)
        d->decision->identity = arrival.identity;
    if (d->decision != nullptr)
        d->decision->is_original_orphaned |= arrival.is_original_orphaned;
    /* See session/history_order.h. End users and devices are too many for one shard. */
    if (c != NULL && arrival.is_history && !c->peer.is_end_user &&
        (c->login.type & CONNECTION_STANDARD) != 0)
        client_keep_on_home_shard(c);
    if (arrival.revokes) /* its confirmation must wait until all shards have closed their clients */
        d->receiver_shards |=
            atomic_load(&shard->broker->used_shards) & ~(UINT64_C(1) << shard->index);
    from->stamp = arrival.stamp;
    from->flags |= arrival.is_history ? MESSAGE_HISTORY : 0;
    d->current.number = arrival.number;
    d->store_work |= (arrival.has_lost ? STORE_REPEAT : 0) |
                     (arrival.is_history && shard->index == SHARD_HOME ? STORE_FLUSH : 0);
}

/* --- messages from the store ------------------------------------------------------------------ */

/* Delivers as many of the messages as fit into one batch, and returns their number. */
static uint32_t publish_stored_batch(struct shard *shard, const struct event *messages,
                                     uint32_t count)
{
    struct delivery *d = shard->delivery;
    struct block *block;
    size_t room = 0;
    size_t len = 0;
    char *text;

    if (d->current.plan->group_count == 0 && d->current.plan->plain_shards == 0)
        return count;
    count = count < d->current.limit ? count : d->current.limit;
    for (uint32_t i = 0; i < count; i++)
        room += batch_tail_room(&messages[i]);
    block = block_take(&shard->blocks, room);
    if (block == NULL) {
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, count, NULL);
        return count;
    }
    text = block->data;
    for (const struct event *e = messages; e < messages + count; e++) {
        struct message m = {.tail = text + len,
                            .tail_len = (uint32_t)batch_write_tail(e, text + len),
                            .size = (uint32_t)e->payload.len,
                            .header_len = e->header_len,
                            .reply_len = (uint16_t)e->reply.len};

        batch_add(&d->batch, &m);
        len += m.tail_len;
    }
    d->batch.input_block = block;
    delivery_flush(shard);
    block_unref(block);
    return count;
}

/* The store may call this at the end of another batch, whose caller still needs that batch's source and trace. */
uint32_t delivery_publish_stored(struct shard *shard, struct account *account, unsigned flags,
                                 uint64_t number, const struct event *messages, uint32_t count)
{
    bool is_for_readers = (flags & STORED_FOR_READERS) != 0;
    struct delivery *d = shard->delivery;
    struct current_batch current = d->current;
    struct source source = d->source;
    struct message_trace *trace = shard->trace;
    struct source from = {.account = account, .kind = SOURCE_STORED};
    uint32_t subscribers = 0;

    assert(current.plan == NULL);
    from.flags = is_for_readers                 ? MESSAGE_FOR_READERS
                 : (flags & STORED_NOTICE) != 0 ? MESSAGE_NOTICE
                                                : MESSAGE_STORED;
    from.flags |= ((flags & STORED_HISTORY) != 0 ? MESSAGE_HISTORY : 0) |
                  ((flags & STORED_RETAINED) != 0 ? MESSAGE_RETAINED : 0);
    shard->trace = NULL;
    for (uint32_t done = 0; done < count;
         done += publish_stored_batch(shard, messages + done, count - done)) {
        from.release_number = number + done;
        if (!delivery_begin_batch(shard, &from, messages->subject, NULL))
            break;
        subscribers =
            (uint32_t)max_of(d->current.plan->subscriber_count, d->current.plan->member_count);
        d->current.number = is_for_readers ? 0 : number;
        if ((flags & STORED_ON_THIS_SHARD) != 0)
            d->current.rule.plain = TO_HERE;
    }
    d->current = current;
    d->source = source;
    shard->trace = trace;
    return subscribers;
}
