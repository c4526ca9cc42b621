#include "node/broker/delivery/storable.h"

#include "lib/nats/headers.h"
#include "lib/nats/jetstream.h"
#include "node/auth/callout.h"
#include "node/auth/permissions.h"
#include "node/broker/account/presence.h"
#include "node/broker/client/replay.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/service_reply.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/link/link.h"
#include "node/broker/shard/broker.h"

#include <stdlib.h>

/* --- answers ---------------------------------------------------------------------------------- */

static bool is_inbox(struct bytes subject)
{
    return bytes_start_with(subject, bytes_of_str("_INBOX.")) || callout_uses(subject) ||
           bytes_start_with(subject, bytes_of_str(SERVICE_REPLY_PREFIX));
}

struct bytes storable_mark_for(struct bytes subject)
{
    return bytes_of_str(is_inbox(subject) ? "" : ANSWER_MARK);
}

bool storable_is_answer(struct bytes left_accounts)
{
    return storable_take_mark(&left_accounts).len == sizeof ANSWER_MARK - 1;
}

struct bytes storable_take_mark(struct bytes *queues)
{
    struct bytes rest = *queues;
    struct bytes word;

    if (!bytes_take_word(&rest, &word) ||
        !(bytes_equal_str(word, ANSWER_MARK) || storable_is_retained(word)))
        return bytes_of("", 0);
    *queues = rest;
    return word;
}

bool storable_allows_reply(struct shard *shard, const struct account *account,
                           const struct permissions *p, struct bytes reply)
{
    const struct mappings *mappings = atomic_load(&account->mappings);
    char out[TRANSFORM_RESULT_MAX];

    if (p->is_personal && is_inbox(reply))
        return permissions_may_subscribe(p, reply, bytes_of("", 0)) != SUBSCRIBE_DENIED;
    if (reply.len == 0 || is_inbox(reply) || jetstream_is_ack(reply) ||
        (p->publish_allow.count == 0 && p->publish_deny.count == 0 && !p->answers_only))
        return true;
    if (mappings != NULL) {
        struct mapped mapped = subject_mapping_apply_once(shard, mappings, reply, out);

        if (mapped.outcome != MAPPING_UNCHANGED || !mapped.is_steady)
            return false;
    }
    return permissions_may_publish(p, reply) ||
           (!p->is_personal && !last_values_overlap(account, reply));
}

/* --- headers ---------------------------------------------------------------------------------- */

static struct bytes payload_of(const struct message *m)
{
    return bytes_of(m->tail + m->tail_len - 2 - m->size, m->size);
}

static struct bytes headers_of(const struct message *m)
{
    return bytes_of(payload_of(m).data, m->header_len);
}

static const struct headers_field deletion_mark[] = {
    {LAST_VALUE_DELETED_HEADER, {LAST_VALUE_DELETED, sizeof LAST_VALUE_DELETED - 1}}, {NULL, {0}}};

static bool is_deletion(const struct delivery *d, const struct message *m)
{
    return m->size == m->header_len && m->reply_len == 0 &&
           !storable_is_answer(d->source.left_accounts) && !is_inbox(plan_subject(d->current.plan));
}

/* Returns the room for the new tail of <m>; 0: it stays as it is. */
static size_t cleaning_room(const struct delivery *d, const struct message *m)
{
    if (is_deletion(d, m))
        return headers_prepend_room(headers_of(m), deletion_mark) + (size_t)3 * BYTES_U64_MAX;
    return m->header_len > 0 && headers_mention(headers_of(m), "Nats-Last-Value-") ? m->tail_len
                                                                                   : 0;
}

/* Writes the new tail of <m> to <out>, which has cleaning_room(), and points <m> to it. False when out of memory. */
static bool clean_message(struct shard *shard, struct message *m, char *out)
{
    static const char *const dropped[] = {LAST_VALUE_AGE_HEADER, LAST_VALUE_DELETED_HEADER, NULL};
    struct bytes body = bytes_after(payload_of(m), m->header_len);
    char *text = writer_reserve(&shard->writer, headers_clean_room(headers_of(m)) +
                                                    cleaning_room(shard->delivery, m));
    struct event e = {.reply = bytes_of(m->tail, m->reply_len), .has_headers = true};

    if (text == NULL)
        return false;
    e.header_len = (uint32_t)headers_clean(headers_of(m), dropped, text);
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
    return true;
}

void storable_clean_batch(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    uint32_t count = d->batch.count;
    size_t room = 0;
    char *at;

    for (uint32_t i = 0; i < count; i++)
        room += cleaning_room(d, &d->batch.messages[i]);
    if (room == 0)
        return;
    free(d->scratch.cleaned);
    at = d->scratch.cleaned = malloc(room);
    if (at == NULL)
        return;
    batch_clear(&d->batch);
    d->batch.holder = NULL;
    for (uint32_t i = 0; i < count; i++) {
        struct message m = d->batch.messages[i];

        if (cleaning_room(d, &m) > 0 && clean_message(shard, &m, at))
            at += m.tail_len;
        batch_add(&d->batch, &m);
    }
}

/* Does once, and without the store's lock, what each reader of the value would have to do otherwise. */
bool storable_clean_value(struct shard *shard, struct last_value *value)
{
    static const char *const dropped[] = {LAST_VALUE_AGE_HEADER, LAST_VALUE_SUBJECT_HEADER,
                                          LAST_VALUE_DELETED_HEADER, NULL};
    struct bytes headers = bytes_of(value->payload.data, value->header_len);
    struct bytes body = bytes_after(value->payload, value->header_len);
    char *text = headers.len == 0
                     ? NULL
                     : writer_reserve(&shard->writer, headers_clean_room(headers) + body.len);
    size_t len = text == NULL ? 0 : headers_clean(headers, dropped, text);

    value->header_len = (uint32_t)len;
    if (len == 0) {
        value->payload = body;
    } else if (!bytes_equal(bytes_of(text, len), headers)) {
        memcpy(text + len, body.data, body.len);
        value->payload = bytes_of(text, len + body.len);
    }
    return !is_inbox(value->subject);
}

/* --- versions --------------------------------------------------------------------------------- */

/* Returns the version that has come with the first message of the batch. Its time is 0 if there is none. */
static struct value_version sent_version(const struct delivery *d, const struct link_values *values)
{
    struct value_version version = {0};

    if (values != NULL && values->run_taken < values->run_count &&
        values->run_version.time_ns != 0 &&
        values->run_subject == value_subject_digest(plan_subject(d->current.plan))) {
        version = values->run_version;
        version.time_ns += values->run_taken;
    }
    return version;
}

/* Returns the version of the first message of the batch. Sets *is_given if it has come with the message, and must stay
 * as it is. A message from a leaf node enters the cluster only here, so this node can be its author. */
static struct value_version first_version(struct shard *shard, uint64_t wall_ns, bool *is_given)
{
    const struct delivery *d = shard->delivery;
    struct link *link = d->source.peer == NULL ? NULL : link_of(d->source.peer);
    struct link_values *values = link == NULL ? NULL : &link->values;
    struct value_version version = sent_version(d, values);

    *is_given = version.time_ns != 0 && !value_version_is_guessed(version);
    if (values != NULL && version.time_ns != 0) {
        values->run_taken += d->batch.count;
        return version;
    }
    version.time_ns = wall_ns + 1;
    version.author = values != NULL && values->is_upstream ? values->author | VALUE_AUTHOR_GUESSED
                                                           : value_author(shard->broker->server_id);
    return version;
}

/* Whether the batch comes over the route of its author. A fence keeps values from overtaking such messages. A value
 * with a later time only shows that the author's clock has gone back. */
static bool comes_from_author(const struct source *from, struct value_version version)
{
    return from->peer != NULL && from->peer->type == PEER_ROUTE &&
           link_of(from->peer)->values.author == version.author;
}

bool storable_batch_is_late(struct shard *shard)
{
    const struct delivery *d = shard->delivery;
    struct last_value value = {.subject = plan_subject(d->current.plan),
                               .version = sent_version(d, &link_of(d->source.peer)->values)};

    return value.version.time_ns != 0 && !comes_from_author(&d->source, value.version) &&
           last_values_have_overtaken(d->source.account, &value, shard->now_ns,
                                      broker_wall_ns(shard));
}

/* Adds the only message of the batch to the history. That precedes its last value: see history_replaces_value(). */
static void keep_message(struct shard *shard, const struct last_value *value,
                         const struct last_value_change *change)
{
    struct delivery *d = shard->delivery;
    struct account *account = d->source.account;
    struct link *link = d->source.peer == NULL ? NULL : link_of(d->source.peer);
    struct history_entry entry = {0};
    bool is_withheld = change->may_be_late &&
                       last_values_have_overtaken(account, value, change->now_ns, change->wall_ns);

    if (link != NULL && link->values.run_subject == value_subject_digest(value->subject)) {
        entry = link->values.run_kept;
        link->values.run_kept.position.time_ns = 0;
    }
    if (entry.position.time_ns == 0) {
        entry.position.source = history_source(account, shard->broker->server_id) |
                                shard->index << HISTORY_SHARD_SHIFT |
                                ((d->current.rule.plain & TO_NODES) == 0 ? HISTORY_LOCAL : 0);
    }
    if (history_add(account, value->subject, is_withheld ? NULL : value, &entry, change))
        d->source.kept = entry;
    step_count(shard, STEP_VISITS_AN_OPERATION);
}

bool storable_store_batch(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    struct last_value_change change = {.now_ns = shard->now_ns, .wall_ns = broker_wall_ns(shard)};
    bool is_given;
    struct last_value value = {.subject = plan_subject(d->current.plan),
                               .version = first_version(shard, change.wall_ns, &is_given),
                               .is_retained = storable_is_retained(d->source.left_accounts)};
    struct client *c = d->source.peer == NULL ? NULL : client_of(d->source.peer);
    uint32_t end = d->batch.count;

    while (end > 0 && d->batch.messages[end - 1].reply_len > 0)
        end--;
    if (end == 0 || storable_is_answer(d->source.left_accounts))
        return true;
    value.payload = payload_of(&d->batch.messages[end - 1]);
    value.header_len = d->batch.messages[end - 1].header_len;
    value.version.time_ns += end - 1;
    if (!storable_clean_value(shard, &value))
        return true;
    change.raise = is_given ? 0 : end;
    change.may_be_late = is_given && !comes_from_author(&d->source, value.version);
    change.cid = c == NULL ? 0 : c->peer.cid;
    if (d->current.plan->is_kept)
        keep_message(shard, &value, &change);
    last_values_put(d->source.account, &value, &change);
    if (c != NULL && change.ends_with_client)
        c->holds_values = true;
    if (presence_next_due(d->source.account->all_last_values) <= shard->now_ns)
        shard->has_new_interest = true; /* turn_end() wakes the home shard */
    d->current.number = change.number;
    d->source.version = change.version;
    d->source.version.time_ns -= end - 1;
    if (!change.was_overtaken || end < d->batch.count) /* requests must arrive */
        return true;
    if (d->current.plan->is_only_retained)
        d->current.number |= STORABLE_OVERTAKEN;
    return d->current.plan->is_only_retained;
}

/* --- notices ---------------------------------------------------------------------------------- */

static bool ignore_value(void *arg, const struct last_value *value)
{
    (void)arg, (void)value;
    return true;
}

bool storable_is_value(const struct source *from)
{
    return from->version.time_ns == 0 && from->version.author == STORABLE_VALUE;
}

bool storable_is_outdated(struct shard *shard, const struct source *from, struct bytes subject,
                          uint64_t number)
{
    if (from->version.time_ns != 0)
        return false; /* a live message */
    if (from->version.author == STORABLE_NOTICE)
        return last_values_get(from->account, subject, shard->now_ns, ignore_value, NULL);
    return last_values_have_later(from->account, subject, number & ~LAST_VALUE_BEFORE_RELOAD);
}
