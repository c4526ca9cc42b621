/* transfer: sends entries, tombstones and holds to another node, and stores those that it sends. exchange.h
 * declares the functions, and exchange.c decides when to ask for a transfer.
 *
 * A transfer answers WANT. It goes out in chunks whenever the link has room: first new markers and the holds, then
 * the entries in the order of time, the tombstones, the markers and DONE. Each entry or tombstone is one line with a
 * payload:
 *
 *     LVAL account subject kind version age sequence time end-user header-size size
 *
 * The kind is "message", "retained", "gone" for a tombstone, or "id" with the digest in place of the version. It is
 * "past" for a history message whose subject has lost its value, and must not get it back from that message. */
#include "node/features/values/dispatch.h"
#include "node/features/values/markers.h"
#include "node/features/values/scan.h"
#include "node/features/values/store_client.h"

#include <stdlib.h>

#define VISITS_MAX 1000 /* of one chunk */
/* If a transfer meets more tombstones, they change faster than they are sent. */
#define TOMBSTONES_MAX 250000

/* The output of one transfer_send(). It is collected under the locks of the stores, and sent afterwards. */
struct chunk {
    struct store_link_view link;
    struct buffer out;
    uint64_t visits;
};

/* --- beginning and end ------------------------------------------------------------------------ */

void transfer_end(struct transfer *transfer)
{
    version_vector_clear(&transfer->has);
    free(transfer->done);
    *transfer = (struct transfer){0};
}

/* Reads the WANT into a version vector, and begins the transfer. Prepares DONE now, because the transfer
 * may leave out entries that arrive later, and DONE must not claim these. */
static enum status begin_transfer(struct exchange *x, struct bytes words)
{
    bool wants_retained = headers_mention(words, "retained");
    bool wants_skipped = bytes_skip(&words, " all");
    const struct sequences *sequences = &x->store->sequences;
    struct version_vector *has = &x->transfer.has;
    bool is_unsure = exchange_fetches_everything(x->store);
    struct buffer done = {.max = SIZE_MAX / 2};
    struct progress progress;
    uint64_t start_ns;

    if ((!wants_skipped && !bytes_skip(&words, " new")) ||
        !bytes_take_u64(&words, STAMP_NS_MAX, &has->default_ns))
        return STATUS_BAD_ARGUMENTS;
    if (headers_mention(words, "joining"))
        x->sent_check = CHECK_OF_JOINING;
    x->transfer.wants_revocations = headers_mention(words, REVOCATIONS_WORD);
    x->transfer.all_revoked_ns = x->store->all_revoked_ns;
    if (!version_vector_align(has, sequences))
        return STATUS_OUT_OF_MEMORY;
    while (progress_parse(&words, &progress)) {
        const struct sequence *sequence = sequences_find(sequences, (uint32_t)progress.id);

        /* Go back to the holes that the other node has skipped if it wants all, or if this node has more of them. */
        if (sequence != NULL) {
            has->items[sequence - sequences->items].time_ns =
                wants_skipped || sequence->complete_ns > progress.complete_ns ? progress.complete_ns
                                                                              : progress.settled_ns;
        }
    }
    buffer_put_u64(&done, sequences->horizon_ns);
    for (uint32_t i = 0; i < sequences->count; i++) {
        struct sequence sequence = sequences->items[i];

        sequence.complete_ns = is_unsure ? 0 : sequence.complete_ns;
        if ((sequence.id & SEQUENCE_KIND_MASK) == SEQUENCE_RETAINED && !wants_retained)
            has->items[i].time_ns = NEVER;
        else
            progress_write(progress_of(&sequence), &done);
    }
    x->transfer.done = buffer_finish(&done);
    if (x->transfer.done == NULL)
        return STATUS_OUT_OF_MEMORY;
    start_ns = version_vector_start(has, sequences, false, NULL);
    x->transfer.after = entry_key_behind(start_ns);
    x->transfer.until_ns = sequences->newest_ns;
    x->transfer.tombstone_change = start_ns == NEVER ? NEVER : 0;
    return STATUS_OK;
}

enum status transfer_on_want(struct exchange *x, struct bytes words)
{
    enum status st;

    transfer_end(&x->transfer);
    store_write(x->store, x->partner->home);
    st = begin_transfer(x, words);
    store_write_end(x->store, x->partner->home);
    return st;
}

bool transfer_is_due(const struct exchange *x)
{
    struct hold_cursor holds = x->holds;
    struct hold_change change;

    return x->transfer.done != NULL || x->unsent_markers.len > 0 ||
           presence_read(x->store, &holds, &change);
}

/* --- sending ---------------------------------------------------------------------------------- */

static bool has_room(struct chunk *chunk)
{
    return chunk->out.len < chunk->link.chunk_bytes && chunk->visits++ < VISITS_MAX;
}

/* The numbers of an LVAL line. This file reads the first WORDS of them, and the link's parser reads the sizes. */
enum { VERSION, AGE, SEQUENCE, TIME, END_USER, WORDS, HEADER_SIZE = WORDS, SIZE, NUMBERS };

static void write_line(const struct exchange *x, struct chunk *chunk, const struct subject *s,
                       const char *kind, const uint64_t numbers[NUMBERS], struct bytes payload)
{
    if (!route_permissions_export(x->partner->home, x->store->account, subject_name(s)))
        return;
    BUFFER_FORMAT(&chunk->out, "LVAL % % %", bytes_of_str(x->store->name), subject_name(s),
                  bytes_of_str(kind));
    for (int i = 0; i < NUMBERS; i++) {
        buffer_put_str(&chunk->out, " ");
        buffer_put_u64(&chunk->out, numbers[i]);
    }
    BUFFER_FORMAT(&chunk->out, "\r\n%\r\n", payload);
}

static void write_tombstone(const struct exchange *x, struct chunk *chunk,
                            const struct tombstone *t)
{
    write_line(x, chunk, t->subject, "gone",
               (const uint64_t[NUMBERS]){[SEQUENCE] = t->sequence_id, [TIME] = t->time_ns},
               bytes_of("", 0));
}

static void write_entry(const struct exchange *x, struct chunk *chunk, const struct entry *e)
{
    struct bytes payload = chunk->link.has_headers ? bytes_of(e->payload, e->size) : entry_body(e);
    uint64_t numbers[NUMBERS] = {
        [VERSION] = e->version_ns,
        [AGE] = min_of(entry_age_ns(e, shard_view(x->partner->home).now_ns), STAMP_NS_MAX),
        [SEQUENCE] = e->sequence_id,
        [TIME] = e->time_ns,
        [END_USER] = e->end_user,
        [HEADER_SIZE] = payload.len - entry_body(e).len,
        [SIZE] = payload.len};

    write_line(x, chunk, e->subject,
               e->is_id                        ? "id"
               : e->subject->rule->is_retained ? "retained"
               : e->subject->value == nullptr  ? "past"
                                               : "message",
               numbers, payload);
}

/* This function and the next three return true if they have written all, and false if they need another chunk. */
static bool write_holds(struct exchange *x, struct chunk *chunk)
{
    struct hold_change change;

    while (has_room(chunk) && !presence_has_outrun(x->store, &x->holds)) {
        if (!presence_read(x->store, &x->holds, &change))
            return true;
        if (!route_permissions_export(x->partner->home, x->store->account,
                                      subject_name(change.subject)))
            continue;
        exchange_begin_line(x, "HOLD", &chunk->out);
        BUFFER_FORMAT(&chunk->out, " % %\r\n", subject_name(change.subject),
                      bytes_of_str(change.is_held ? "yes" : value_end_names[change.why]));
        if (change.is_held && change.subject->value != NULL)
            write_entry(x, chunk, change.subject->value);
    }
    chunk->visits = VISITS_MAX;
    return false;
}

static bool write_entries(struct exchange *x, struct chunk *chunk)
{
    struct transfer *t = &x->transfer;
    const struct entry *e;
    struct scan scan;

    scan_init(&scan, x->store, SCAN_ALL, NULL);
    scan_begin(&scan, t->after, SCAN_FORWARD);
    for (; (e = scan_next(&scan)) != NULL && e->time_ns <= t->until_ns;
         t->after = entry_key_of(e)) {
        if (!has_room(chunk))
            return false;
        if (e->time_ns > version_vector_time(&t->has, e->sequence_id))
            write_entry(x, chunk, e);
    }
    return true;
}

/* Tombstones come last, so they include the entries that were removed before their turn. */
static bool write_tombstones(struct exchange *x, struct chunk *chunk)
{
    struct transfer *t = &x->transfer;

    for (const struct tombstone *tombstone;
         (tombstone = tombstone_after(x->store, t->tombstone_change)) != NULL;
         t->tombstone_change = tombstone->change) {
        if (!has_room(chunk))
            return false;
        if (++t->tombstone_count > TOMBSTONES_MAX)
            break;
        if (tombstone->time_ns > version_vector_time(&t->has, tombstone->sequence_id))
            write_tombstone(x, chunk, tombstone);
    }
    return true;
}

/* The list is short, and new markers join its front, so it is sent from its end. */
static bool write_markers(struct exchange *x, struct chunk *chunk)
{
    struct transfer *t = &x->transfer;

    for (;;) {
        const struct marker *next = nullptr;

        for (const struct marker *m = x->store->markers;
             m != nullptr && m->change > t->marker_change; m = m->next) {
            if (m->time_ns > version_vector_time(&t->has, m->sequence_id))
                next = m;
        }
        if (next == nullptr || !has_room(chunk))
            return next == nullptr;
        marker_write(x->store, next, &chunk->out);
        t->marker_change = next->change;
    }
}

/* Whether a transfer has the revocations of this node. */
static bool sends_revocations(const struct exchange *x)
{
    return revocations_are_stored(x->store) &&
           route_permissions_export(x->partner->home, x->store->account,
                                    bytes_of_str(REVOCATION_PREFIX "name"));
}

/* Writes DONE. Tombstones that were not sent are reported as forgotten, so the partner's readers still get their
 * gaps. */
static void write_done(const struct exchange *x, struct chunk *chunk)
{
    struct bytes words = bytes_of_str(x->transfer.done);

    exchange_begin_line(x, "DONE ", &chunk->out);
    buffer_put(&chunk->out, bytes_take_until(&words, ' '));
    for (struct progress progress; progress_parse(&words, &progress);) {
        const struct sequence *sequence =
            sequences_find(&x->store->sequences, (uint32_t)progress.id);
        bool has_all = sequence != NULL && x->transfer.tombstone_count <= TOMBSTONES_MAX;

        progress.forgotten_ns =
            min_of(progress.settled_ns, has_all ? sequence->forgotten_ns : NEVER);
        progress_write(progress, &chunk->out);
    }
    if (x->transfer.wants_revocations) {
        buffer_put_str(&chunk->out, " " REVOCATIONS_WORD "=");
        buffer_put_u64(&chunk->out, sends_revocations(x) ? x->transfer.all_revoked_ns : NEVER);
    }
    buffer_put_str(&chunk->out, "\r\n");
    if (x->sent_check == CHECK_OF_JOINING)
        buffer_printf(&chunk->out, "LVSYNC %s CHECK %d\r\n", x->store->name, CHECK_OF_JOINING);
}

/* Returns true if the exchange has nothing left to send. Holds come first, because the partner ignores a presence
 * value that nobody holds. */
static bool write_exchange(struct exchange *x, struct chunk *chunk)
{
    if (!x->has_greeting || x->rules_digest == 0)
        return true;
    buffer_put(&chunk->out, buffer_bytes(&x->unsent_markers));
    buffer_fini(&x->unsent_markers);
    if (!write_holds(x, chunk))
        return false;
    if (x->transfer.done != NULL) {
        if (!write_entries(x, chunk) || !write_tombstones(x, chunk) || !write_markers(x, chunk))
            return false;
        write_done(x, chunk);
    }
    transfer_end(&x->transfer);
    return true;
}

void transfer_send(struct partner *partner)
{
    struct chunk chunk = {.link = store_link_view(partner->link), .out.max = SIZE_MAX / 2};
    struct exchange *x;

    while ((x = partner->oldest) != NULL && has_room(&chunk)) {
        QUEUE_REMOVE(partner, x);
        account_lock_read(&x->store->lock);
        x->is_sending = !write_exchange(x, &chunk);
        account_lock_read_end(&x->store->lock);
        if (x->is_sending)
            QUEUE_ADD(partner, x);
    }
    shard_count_work(partner->home, chunk.visits);
    link_send_text(partner->link, &chunk.out);
    buffer_fini(&chunk.out);
    if (x != NULL && partner->link != NULL && !link_wait_for_room(partner->link))
        store_wake(x->store, partner->home);
}

/* --- receiving -------------------------------------------------------------------------------- */

static bool may_take(const struct exchange *x, struct bytes subject)
{
    return subject_is_matchable(subject) && !storable_excludes(subject) &&
           route_permissions_import(x->partner->home, x->store->account, subject);
}

void transfer_on_hold(struct exchange *x, struct bytes words)
{
    struct bytes subject = bytes_take_until(&words, ' ');
    bool is_held = bytes_equal_str(words, "yes");
    struct store *store = x->store;
    const struct rule *rule;

    if (is_held ? !may_take(x, subject) : !subject_is_matchable(subject))
        return;
    store_write(store, x->partner->home);
    rule = store_open_subject(store, subject, false);
    if (store->pinned != NULL && !is_held) {
        presence_release(store, x->holder, store->pinned,
                         bytes_equal_str(words, value_end_names[VALUE_NODE_LOST])
                             ? VALUE_NODE_LOST
                             : VALUE_CLIENT_GONE);
    } else if (rule != NULL && rule_has_presence(rule) && subject.len <= LAST_VALUE_SUBJECT_MAX) {
        if (store->pinned == NULL ||
            (!presence_hold(store, &x->holder, HOLDER_LINK, store->pinned) &&
             presence_has_room(store, nullptr, store->pinned,
                               store->pinned->value == nullptr ? 0
                                                               : store->pinned->value->end_user)))
            x->partner->has_missed_line = true;
    }
    store_write_end(store, x->partner->home);
}

/* Whether this node would have removed the entry by now, or has done so. */
static bool is_obsolete(const struct exchange *x, const struct rule *rule, const struct addition *a)
{
    const struct store *store = x->store;
    const struct sequence *sequence = sequences_find(&store->sequences, a->stamp.sequence_id);

    if (a->message.payload.len == a->message.header_len && rule->history_max == 0)
        return a->age_ns >= DELETION_NS;
    /* A starting node has not seen the grace time begin, and the value's client may reconnect to it. */
    if (rule_has_presence(rule) && !presence_is_held(store->pinned) &&
        !shard_view(x->partner->home).is_joining)
        return true;
    if (a->stamp.version_ns <= subject_evicted_ns(rule, store->pinned) &&
        (sequence == NULL ? !subject_has_value(store->pinned)
                          : a->stamp.time_ns <= sequence->complete_ns))
        return true;
    /* An expired value must still end an older one. */
    return a->age_ns >= rule->max_age_ns && !subject_has_value(store->pinned);
}

/* Whether the history of <s>, which may be NULL, would keep a message with this time. */
static bool would_keep(const struct subject *s, const struct rule *rule, uint64_t time_ns)
{
    const struct entry *oldest = s == NULL ? NULL : entry_first(s->history, IN_HISTORY);

    return oldest == NULL || s->history_count < rule->history_max || oldest->time_ns < time_ns;
}

/* Applies a received entry or tombstone to the pinned subject. Returns whether subscribers must get the subject's
 * value. */
static bool take_entry(struct exchange *x, const struct rule *rule, struct addition *a,
                       struct bytes kind)
{
    bool is_tombstone = bytes_equal_str(kind, "gone");
    struct store *store = x->store;
    struct subject *s = store->pinned;
    bool had_value = subject_has_value(s);

    sequences_note_time(store, a->stamp.sequence_id, a->stamp.time_ns);
    if (is_tombstone || is_obsolete(x, rule, a)) {
        if (!sequence_is_history(a->stamp.sequence_id))
            return false;
        exchange_note_missed(x, &a->stamp);
        x->may_lack_history |= is_tombstone && would_keep(s, rule, a->stamp.time_ns);
        tombstone_add(store, s, a->stamp.sequence_id, a->stamp.time_ns);
        return false;
    }
    a->id_digest = message_id_digest(&a->message, a->stamp.end_user);
    store_add(store, rule, a);
    if (a->is_new && rule_has_presence(rule))
        presence_note_message(store, s, NULL);
    x->has_missed_entry |= a->is_missing;
    x->partner->has_missed_line |= a->is_missing && rule_has_presence(rule);
    if (a->is_new && a->age_ns < rule->max_age_ns)
        arrivals_add_gap_if_late(store, &a->stamp, x->wants_everything);
    /* Its node has no history of the subject. A starting node fetches the markers of the others instead. */
    if (a->is_new && rule->history_max > 0 && !sequence_is_history(a->stamp.sequence_id) &&
        !shard_view(x->partner->home).is_joining)
        markers_add(store, subject_name(s));
    if (a->is_new)
        exchange_note_missed(x, &a->stamp);
    if (a->is_new && a->has_won)
        exchange_note_repair(x, &a->stamp);
    x->taken += a->is_new;
    store->figures.fetched += a->is_new;
    if (!a->is_new || !a->has_won || (s->value != NULL && a->age_ns >= entry_expiry_ns(s->value)))
        return false;
    if (bytes_equal_str(kind, "past")) {
        subject_drop_value(store, s);
        if (had_value)
            dispatch_queue_notice(store, subject_name(s), VALUE_EVICTED, nullptr);
        return false;
    }
    if (!had_value && !subject_has_value(s))
        return false; /* with a new number, other shards would drop the earlier deletion */
    s->number = ++store->node->number;
    s->seen_shards = 0;
    return true;
}

enum status transfer_on_entry(struct exchange *x, const struct event *entry)
{
    struct addition a = {.message = *entry, .is_fetched = true};
    struct bytes words = bytes_trim(entry->args);
    struct bytes kind = bytes_take_until(&words, ' ');
    struct shard *home = x->partner->home;
    struct store *store = x->store;
    const struct rule *rule;
    uint64_t n[WORDS];
    bool must_publish = false;

    for (int i = 0; i < WORDS; i++) {
        if (!bytes_take_u64(&words, i == SEQUENCE ? UINT32_MAX : STAMP_NS_MAX, &n[i]))
            return STATUS_BAD_ARGUMENTS;
    }
    a.age_ns = n[AGE];
    a.stamp = (struct stamp){.version_ns = max_of(n[VERSION], 1), /* a tombstone has none */
                             .time_ns = n[TIME],
                             .sequence_id = (uint32_t)n[SEQUENCE],
                             .end_user = n[END_USER]};
    if (bytes_equal_str(kind, "id")) {
        a.id_digest = a.stamp.version_ns;
        a.stamp.version_ns = a.stamp.time_ns;
    }
    if (!stamp_is_valid(&a.stamp) || !may_take(x, entry->subject))
        return STATUS_OK;
    store_write(store, home);
    if (x->is_asked)
        x->ask_ns = store->now_ns;
    rule = store_open_subject(store, entry->subject, bytes_equal_str(kind, "retained"));
    if (rule != NULL && arrivals_accept_time(store, x->partner->link, a.stamp.time_ns)) {
        if (a.id_digest == 0)
            must_publish = take_entry(x, rule, &a, kind);
        else if (store->pinned != nullptr)
            store_add_id(store, rule, &a);
    }
    store_write_end(store, home);
    if (must_publish && subject_is_revocation(entry->subject))
        revocations_announce(store, home, entry->subject);
    else if (must_publish)
        dispatch_publish_value(store, home, entry->subject, 0);
    return x->partner->has_missed_line ? STATUS_OUT_OF_MEMORY : STATUS_OK;
}
