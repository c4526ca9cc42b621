#include "node/features/values/dispatch.h"

#include "node/features/values/event_id.h"
#include "node/features/values/exchange.h"
#include "node/features/values/markers.h"
#include "node/features/values/scan.h"

#include <stdlib.h>

#define RELEASED_MAX 128 /* messages at once */
#define RELEASED_BYTES_MAX ((size_t)256 << 10)
#define BATCHES_MIN 10 /* more than the messages of one arrival need */
#define REPLY_MAX (sizeof CATCH_UP_PREFIX + EVENT_ID_MAX)
/* Beyond these limits, as after a partition, all readers rewind without probes. */
#define PROBED_AGE_NS (10 * CLOCK_NS_PER_SEC)
#define PROBE_VISITS_MAX 50000
#define PROBED_BYTES_MAX ((size_t)1 << 20) /* of subjects */
#define RECENT_PROBES 1024                 /* slots of the cache that skips repeated subjects */

#define NOTICE_BURST 25 /* of one end user under one rule; then one per round */
#define ROUND_NS (250 * CLOCK_NS_PER_MS)
#define ROUND_DELIVERIES 10000
#define BULK_BYTES_MAX (DISPATCH_BYTES_MAX / 4)

const char *const value_end_names[] = {"expired", "evicted", "client_gone", "node_lost"};

/* A copy of a history message, a value or a notice, which can be published after the store is unlocked. */
struct queued_message {
    struct tree_node node;       /* first; in its sequence */
    struct queued_message *next; /* in a list of notices, or of released messages */
    uint64_t time_ns;
    uint64_t number; /* the update number of a notice or a value, or 0 */
    uint32_t subject_len;
    uint32_t size;
    uint32_t header_len;
    char text[]; /* subject, payload */
};

/* --- copies ----------------------------------------------------------------------------------- */

/* <added> are further headers, or NULL. Returns NULL when out of memory. */
static struct queued_message *copy_message(const struct event *message,
                                           const struct headers_field *added)
{
    struct bytes headers = bytes_of(message->payload.data, message->header_len);
    struct bytes body = bytes_after(message->payload, headers.len);
    size_t room = added == NULL ? headers.len : headers_prepend_room(headers, added);
    struct queued_message *n = malloc(sizeof *n + message->subject.len + room + body.len);
    char *begin;
    char *end;

    if (n == NULL)
        return NULL;
    *n = (struct queued_message){.subject_len = (uint32_t)message->subject.len};
    begin = mempcpy(n->text, message->subject.data, message->subject.len);
    end = added == NULL ? mempcpy(begin, headers.data, headers.len)
                        : headers_prepend(headers, added, begin);
    memcpy(end, body.data, body.len);
    n->header_len = (uint32_t)(end - begin);
    n->size = n->header_len + (uint32_t)body.len;
    return n;
}

/* The same for a message that is marked as stored. <why> is NULL, unless the value has ended. */
static struct queued_message *copy_as_stored(const struct event *message, uint64_t age_ns,
                                             const char *why)
{
    char age[BYTES_U64_MAX];
    const struct headers_field added[] = {
        {LAST_VALUE_AGE_HEADER, bytes_of(age, bytes_put_u64(age, age_ns / CLOCK_NS_PER_MS))},
        {why == NULL ? NULL : LAST_VALUE_DELETED_HEADER, bytes_of_str(why == NULL ? "" : why)},
        {NULL, {0}}};

    return copy_message(message, added);
}

static struct event event_of(const struct queued_message *n)
{
    return (struct event){.subject = bytes_of(n->text, n->subject_len),
                          .payload = bytes_of(n->text + n->subject_len, n->size),
                          .header_len = n->header_len,
                          .has_headers = n->header_len > 0};
}

static uint64_t bytes_of_queued(const struct queued_message *n)
{
    return sizeof *n + n->subject_len + n->size;
}

void dispatch_free(struct queued_message *first)
{
    for (struct queued_message *next; first != NULL; first = next) {
        next = first->next;
        free(first);
    }
}

/* Returns the number of subscribers. */
static uint32_t publish_one(struct store *store, struct shard *shard,
                            const struct queued_message *n, unsigned flags)
{
    struct event message = event_of(n);

    if (!shard_view(shard).has_clients)
        return 0;
    return delivery_publish_stored(shard, store->account, flags, n->number, &message, 1);
}

/* --- the order of versions -------------------------------------------------------------------- */

/* Returns where a shard remembers the highest update that it has delivered for <s>; NULL if <s> is not versioned. */
static uint64_t *find_slot(struct store *store, const struct subject *s, unsigned index)
{
    if (s == nullptr || s->rule == nullptr || !s->rule->is_versioned)
        return nullptr;
    return &store->node->delivered[index][bytes_hash(subject_name(s)) % VERSION_SLOTS];
}

void dispatch_note_update(struct store *store, struct subject *s, unsigned index, uint64_t number)
{
    uint64_t *slot = find_slot(store, s, index);

    if (slot != nullptr) {
        *slot = max_of(*slot, number);
        if (s->writer != index && s->number != 0)
            s->writer_since = number;
    }
    s->writer = (uint8_t)index;
    s->number = number;
    atomic_store_explicit(&s->seen_shards, UINT64_C(1) << index, memory_order_relaxed);
}

/* A number for each subject and shard would take too much memory, so subjects share slots. A higher number in the slot
 * may therefore be that of another subject, and counts only against an update that another shard has since replaced.
 * The updates of the last writer come through one ring, in order, and so all of them are delivered. */
bool dispatch_admit_update(struct store *store, const struct subject *s, unsigned index,
                           uint64_t number)
{
    uint64_t *slot = find_slot(store, s, index);

    if (slot == nullptr)
        return true;
    if (number < s->writer_since && number < *slot)
        return false;
    *slot = max_of(*slot, number);
    return true;
}

/* --- values and notices ----------------------------------------------------------------------- */

/* Whether the publishing node may still send a fetched message live. It does so only on a route that was open when the
 * message was published. The home shard. */
static bool may_arrive_live(const struct store *store, const struct entry *e)
{
    for (const struct exchange *x = store->exchanges; x != nullptr; x = x->next) {
        if (x->node_id == (e->sequence_id & SEQUENCE_NODE_MASK) && x->partner->link != nullptr &&
            (int64_t)(e->created_ns - store_link_view(x->partner->link).opened_ns) >= 0)
            return true;
    }
    return false;
}

/* Whether subscribers must not get the value of <s>, which was just fetched, or would follow a loser. */
static bool would_repeat(const struct store *store, const struct subject *s, bool is_fetched)
{
    if (!is_fetched)
        return s->value->is_history || (s->rule->is_versioned && subject_has_value(s));
    if (s->seen_shards != 0) /* a live message has already replaced the fetched one */
        return true;
    /* After a change of rules, the node fetches messages that it has delivered before. */
    return s->value->is_history && (store->is_refetching || may_arrive_live(store, s->value));
}

void dispatch_publish_value(struct store *store, struct shard *shard, struct bytes subject,
                            unsigned flags)
{
    struct shard_view view = shard_view(shard);
    const struct rule *rule;
    struct queued_message *n = NULL;
    struct subject *s;

    if (!view.has_clients) /* a node that joins needs no plan for each value */
        return;
    account_lock_write(&store->lock);
    s = subject_find(store, subject);
    if (s != NULL && s->value != NULL && !would_repeat(store, s, flags == 0)) {
        const struct entry *e = s->value;

        n = copy_as_stored(&(struct event){.subject = subject,
                                           .payload = bytes_of(e->payload, e->size),
                                           .header_len = e->header_len},
                           entry_age_ns(e, view.now_ns),
                           subject_has_value(s) ? NULL : LAST_VALUE_DELETED);
        if (n != NULL && flags == 0) {
            n->number = s->number;
            dispatch_note_update(store, s, view.index, s->number);
        }
        flags |=
            (e->is_history ? STORED_HISTORY : 0) | (s->rule->is_retained ? STORED_RETAINED : 0);
        s->seen_shards |= UINT64_C(1) << view.index;
    } else if (flags != 0 && (s == NULL || s->value == NULL) &&
               (rule = rules_find(store, subject)) != NULL && !rule->is_retained) {
        n = copy_as_stored(&(struct event){.subject = subject, .payload = bytes_of("", 0)}, 0,
                           value_end_names[VALUE_EVICTED]);
        flags |= STORED_NOTICE;
    }
    account_lock_write_end(&store->lock);
    if (n != NULL)
        publish_one(store, shard, n, flags);
    free(n);
}

/* Counts a notice for <share>, which may be NULL. False if that exceeds its burst. */
static bool admit_notice(const struct store *store, struct share *share)
{
    if (share == NULL)
        return true;
    if (share->notices_until_ns > store->now_ns + (NOTICE_BURST - 1) * ROUND_NS)
        return false;
    share->notices_until_ns = max_of(share->notices_until_ns, store->now_ns) + ROUND_NS;
    return true;
}

static void append_notice(struct store *store, struct queued_message *n)
{
    n->next = NULL;
    n->number = ++store->node->number;
    *(store->notices == NULL ? &store->notices : store->notices_end) = n;
    store->notices_end = &n->next;
    store->queued_bytes += bytes_of_queued(n);
}

void dispatch_queue_notice(struct store *store, struct bytes subject, enum value_end why,
                           struct share *share)
{
    struct event empty = {.subject = subject, .payload = bytes_of("", 0)};
    struct queued_message *n = store->queued_bytes > DISPATCH_BYTES_MAX
                                   ? NULL
                                   : copy_as_stored(&empty, 0, value_end_names[why]);

    if (n == NULL) {
        log_ratelimited(LOG_WARN, "last_value.notice_dropped", "account=\"%s\" subject=\"%.*s\"",
                        store->name, BYTES_ARG(subject));
        return;
    }
    if (!admit_notice(store, share) && store->bulk.bytes < BULK_BYTES_MAX) {
        *(store->bulk.first == NULL ? &store->bulk.first : store->bulk.end) = n;
        store->bulk.end = &n->next;
        store->bulk.bytes += bytes_of_queued(n);
    } else {
        append_notice(store, n);
    }
    store_maintain_in(store, 0);
}

/* Unlocks the store, and publishes its first notice. Drops the notice if the subject has a value again or has lost its
 * rule, since subscribers would take it for the end of a newer value. Returns the number of subscribers. */
static uint32_t publish_notice(struct store *store, struct shard *home)
{
    struct queued_message *n = store->notices;
    struct bytes subject = event_of(n).subject;
    bool is_outdated =
        subject_has_value(subject_find(store, subject)) || rules_find(store, subject) == NULL;
    uint32_t subscribers;

    store->notices = n->next;
    store->ended[SHARD_HOME] = max_of(store->ended[SHARD_HOME], n->number);
    store->queued_bytes -= bytes_of_queued(n);
    store_write_end(store, home);
    subscribers = is_outdated ? 0 : publish_one(store, home, n, STORED_NOTICE);
    free(n);
    return subscribers;
}

/* Ends the round if it is complete, and sets the timer for the next one. Returns whether a bulk notice is due. */
static bool schedule_bulk(struct store *store)
{
    if (store->bulk.deliveries >= (store->bulk.first == NULL ? 1 : ROUND_DELIVERIES)) {
        store->bulk.deliveries = 0;
        store->bulk.due_ns = store->now_ns + ROUND_NS;
    }
    if (store->bulk.first != NULL && store->bulk.due_ns > store->now_ns)
        store_maintain_in(store, store->bulk.due_ns - store->now_ns);
    return store->bulk.first != NULL && store->bulk.due_ns <= store->now_ns;
}

/* Unlocks the store, which must have no other notices. */
static void publish_bulk_notice(struct store *store, struct shard *home)
{
    struct queued_message *n = store->bulk.first;

    store->bulk.first = n->next;
    store->bulk.bytes -= bytes_of_queued(n);
    append_notice(store, n);
    store->bulk.deliveries += publish_notice(store, home);
}

/* --- history messages ------------------------------------------------------------------------- */

static int compare_queued(const void *key, const struct tree_node *node)
{
    uint64_t time_ns = *(const uint64_t *)key;
    const struct queued_message *n = (const struct queued_message *)node;

    return time_ns < n->time_ns ? -1 : time_ns > n->time_ns;
}

static struct queued_message *queued_after(const struct sequence *sequence, uint64_t time_ns)
{
    return (struct queued_message *)tree_after(sequence->queue, compare_queued, &time_ns);
}

static struct queued_message *first_queued(const struct sequence *sequence)
{
    return (struct queued_message *)tree_first(sequence->queue);
}

/* <n> must be the first of its queue. */
static void take_from_sequence(struct store *store, struct sequence *sequence,
                               const struct queued_message *n)
{
    tree_remove_if_first(&sequence->queue, &n->node);
    store->queued_bytes -= bytes_of_queued(n);
}

/* Half of the room is left for notices. */
void dispatch_queue_message(struct store *store, const struct event *message,
                            const struct stamp *stamp)
{
    struct sequence *sequence = sequences_note_time(store, stamp->sequence_id, stamp->time_ns);
    struct queued_message *n = sequence == NULL ? NULL : queued_after(sequence, stamp->time_ns - 1);

    if (sequence == NULL || stamp->time_ns <= sequence->released_ns ||
        (n != NULL && n->time_ns == stamp->time_ns))
        return;
    n = message == NULL || store->reader_count == 0 || store->queued_bytes > DISPATCH_BYTES_MAX / 2
            ? NULL
            : copy_message(message, NULL);
    if (n == NULL) {
        sequence->unqueued_ns = max_of(sequence->unqueued_ns, stamp->time_ns);
        return;
    }
    n->time_ns = stamp->time_ns;
    tree_add(&sequence->queue, &n->node, compare_queued, &n->time_ns);
    store->queued_bytes += bytes_of_queued(n);
}

void dispatch_drop(struct store *store, struct sequence *sequence, uint64_t time_ns)
{
    struct queued_message *n;

    while ((n = first_queued(sequence)) != NULL && n->time_ns <= time_ns) {
        take_from_sequence(store, sequence, n);
        free(n);
    }
}

void dispatch_release_all(struct store *store)
{
    for (uint32_t i = 0; i < store->sequences.count; i++) {
        struct sequence *sequence = &store->sequences.items[i];

        dispatch_drop(store, sequence, sequence->settled_ns);
        sequence->released_ns = sequence->settled_ns;
    }
}

/* Returns the sequence with the earliest message that can be released, or NULL if there is none. Sets *next to the
 * copy of that message, or to NULL if a copy is missing and readers must rewind. */
static struct sequence *find_next(const struct store *store, struct queued_message **next)
{
    struct sequence *earliest = NULL;

    *next = NULL;
    for (uint32_t i = 0; i < store->sequences.count; i++) {
        struct sequence *sequence = &store->sequences.items[i];
        struct queued_message *n;

        if (!sequence_is_history(sequence->id) || sequence->released_ns == sequence->settled_ns)
            continue;
        n = first_queued(sequence);
        if (n == NULL || n->time_ns > sequence->settled_ns ||
            sequence->unqueued_ns > sequence->released_ns) {
            *next = NULL;
            return sequence;
        }
        if (*next == NULL || n->time_ns < (*next)->time_ns) {
            *next = n;
            earliest = sequence;
        }
    }
    return earliest;
}

/* Adds the subject to <out> if the next rewind releases this message. False if the message is too old for a probe. */
static bool list_if_unreleased(const struct store *store, const struct subject *s,
                               uint32_t sequence_id, uint64_t time_ns, struct buffer *out)
{
    const struct sequence *sequence = sequences_find(&store->sequences, sequence_id);

    if (sequence == NULL || !sequence_is_history(sequence_id) || time_ns <= sequence->released_ns ||
        sequence->released_ns == sequence->settled_ns)
        return true;
    BUFFER_FORMAT(out, "%\n", subject_name(s));
    return time_ns + PROBED_AGE_NS > store->sequences.clock_ns;
}

/* Lists the subjects of the entries and tombstones that the next rewind releases, one per line. Returns false if some
 * are unknown, or if there are too many. */
static bool list_unreleased(struct store *store, struct buffer *out)
{
    const struct sequences *sequences = &store->sequences;
    uint64_t start_ns = NEVER;
    uint64_t change = NEVER;
    uint32_t visits = 0;
    struct scan scan;

    if (markers_await_release(store))
        return false;
    for (uint32_t i = 0; i < sequences->count; i++) {
        const struct sequence *sequence = &sequences->items[i];

        if (!sequence_is_history(sequence->id) || sequence->released_ns == sequence->settled_ns)
            continue;
        if (max_of(sequence->forgotten_ns, sequences->tombstone_ns) > sequence->released_ns)
            return false;
        start_ns = min_of(start_ns, max_of(sequence->released_ns, sequence->first_ns - 1));
        if (sequence->tombstone_ns > sequence->released_ns)
            change = min_of(change, sequence->released_change);
    }
    scan_init(&scan, store, SCAN_HISTORY, NULL);
    scan_begin(&scan, entry_key_behind(start_ns), SCAN_FORWARD);
    for (const struct entry *e; (e = scan_next(&scan)) != NULL;) {
        if (++visits > PROBE_VISITS_MAX ||
            !list_if_unreleased(store, e->subject, e->sequence_id, e->time_ns, out))
            return false;
    }
    for (const struct tombstone *t; (t = tombstone_after(store, change)) != NULL;
         change = t->change) {
        if (++visits > PROBE_VISITS_MAX ||
            !list_if_unreleased(store, t->subject, t->sequence_id, t->time_ns, out))
            return false;
    }
    return !out->has_failed;
}

static void publish_probes(struct store *store, struct shard *home, uint64_t number,
                           struct bytes subjects)
{
    struct event probe = {.payload = bytes_of("", 0)};
    struct bytes recent[RECENT_PROBES] = {0};

    while (subjects.len > 0) {
        struct bytes *slot;

        probe.subject = bytes_take_until(&subjects, '\n');
        slot = &recent[bytes_digest(probe.subject, number) % RECENT_PROBES];
        if (!bytes_equal(probe.subject, *slot))
            delivery_publish_stored(home, store->account, STORED_FOR_READERS, number, &probe, 1);
        *slot = probe.subject;
    }
}

/* Unlocks the store, and makes the live readers on all shards rewind. A live reader does not track its own position,
 * so the note tells it what had been released before. */
static void rewind_readers(struct store *store, struct shard *home)
{
    const struct sequences *sequences = &store->sequences;
    struct note note = {.kind = NOTE_REWIND, .id = ++store->released};
    struct buffer subjects = {.max = PROBED_BYTES_MAX};
    struct rewind from;
    size_t len = offsetof(struct rewind, items) + sequences->count * sizeof *from.items;

    from.horizon_ns = sequences->horizon_ns;
    for (uint32_t i = 0; i < sequences->count; i++)
        from.items[i] =
            (struct vector_item){sequences->items[i].released_ns, sequences->items[i].id};
    note.message.payload = bytes_of((const char *)&from, len);
    note.detail = list_unreleased(store, &subjects) ? REWIND_PROBED : REWIND_ALL;
    dispatch_release_all(store);
    store->refreshes_left = DISPATCH_REFRESH_TURNS;
    store_write_end(store, home);
    if (note.detail == REWIND_PROBED)
        publish_probes(store, home, note.id, buffer_bytes(&subjects));
    buffer_fini(&subjects);
    store_send_notes(store, home, shard_view(home).used_shards, note);
}

/* Unlocks the store, and publishes one batch: <n>, and the next messages while they have the same subject. The reply
 * subject of each message is its event id. Returns whether more could be released. */
static bool release_messages(struct store *store, struct shard *home, struct sequence *sequence,
                             struct queued_message *n)
{
    struct event messages[RELEASED_MAX];
    char replies[RELEASED_MAX][REPLY_MAX];
    uint64_t number = store->released + 1;
    struct queued_message *taken = NULL;
    uint32_t count = 0;
    size_t bytes = 0;

    do {
        struct buffer reply = buffer_over(replies[count], REPLY_MAX);

        take_from_sequence(store, sequence, n);
        sequence->released_ns = n->time_ns;
        buffer_put_str(&reply, CATCH_UP_PREFIX);
        event_id_write(store, NULL, sequence->id, &reply);
        messages[count] = event_of(n);
        messages[count++].reply = buffer_bytes(&reply);
        bytes += n->size;
        n->next = taken;
        taken = n;
        sequence = find_next(store, &n);
    } while (n != NULL && count < RELEASED_MAX && bytes < RELEASED_BYTES_MAX &&
             bytes_equal(event_of(n).subject, messages[0].subject));
    store->released += count;
    store->refreshes_left = DISPATCH_REFRESH_TURNS;
    store_write_end(store, home);
    delivery_publish_stored(home, store->account, STORED_FOR_READERS, number, messages, count);
    dispatch_free(taken);
    return sequence != nullptr;
}

/* Publishes BATCHES_MIN batches even if the shard's step is over. Otherwise publishers could fill the queues faster
 * than they are emptied. */
void dispatch_publish(struct store *store, struct shard *home, bool with_notices)
{
    for (uint32_t i = 0; i < BATCHES_MIN || !shard_count_work(home, STEP_VISITS_PER_OPERATION);
         i++) {
        struct queued_message *n;
        struct sequence *sequence;

        store_write(store, home);
        sequence = store->reader_count == 0 ? NULL : find_next(store, &n);
        if (sequence != NULL && n != NULL) {
            if (!release_messages(store, home, sequence, n) && !with_notices)
                return;
        } else if (sequence != NULL) {
            rewind_readers(store, home);
        } else if (with_notices && store->notices != NULL) {
            publish_notice(store, home);
        } else if (with_notices && schedule_bulk(store)) {
            publish_bulk_notice(store, home);
        } else {
            store_write_end(store, home);
            return;
        }
    }
    store_wake(store, home);
}

void dispatch_refresh_ids(struct store *store, struct shard *home)
{
    char text[EVENT_ID_MAX];
    struct buffer id = buffer_over(text, sizeof text);
    struct note note = {.kind = NOTE_ID};

    store_write(store, home);
    if (store->refreshes_left > 0 && store->now_ns >= store->refreshed_ns + CLOCK_NS_PER_SEC) {
        store->refreshes_left--;
        store->refreshed_ns = store->now_ns;
        event_id_write(store, NULL, 0, &id);
        note.id = store->released;
        note.detail = store->refresh_turn++ % DISPATCH_REFRESH_TURNS;
    }
    if (store->refreshes_left > 0)
        store_maintain_in(store, store->refreshed_ns + CLOCK_NS_PER_SEC - store->now_ns);
    store_write_end(store, home);
    note.message.payload = buffer_bytes(&id);
    if (id.len > 0)
        store_send_notes(store, home, shard_view(home).used_shards, note);
}
