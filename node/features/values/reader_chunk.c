/* A chunk takes three steps: it skips the messages that the reader does not want, looks for a gap, and sends.
 *
 * The store is unlocked between chunks, and may evict what the reader has yet to send. Each chunk therefore first looks
 * for new tombstones (find_gap()), and <checked> remembers the change number up to which that has been done. */
#include "node/features/values/reader_chunk.h"

#include "node/features/values/dispatch.h"
#include "node/features/values/event_id.h"
#include "node/features/values/markers.h"
#include "node/features/values/scan.h"

#define VISITS_MAX 1000 /* of one refill */

/* The state of one call of send_chunk(). */
struct chunk {
    struct reader *reader;
    uint64_t visits;
    uint64_t now_ns;
    const struct subject *subject; /* the last one that lacks_message() has looked up */
    struct subscription *sub;      /* the subscription that receives this subject, or NULL */
    struct scan scan;
};

static bool add_interest_to_scan(const struct sub_interest *interest, void *arg)
{
    struct chunk *chunk = arg;

    scan_add_pattern(&chunk->scan, interest->pattern);
    return false;
}

/* A visitor for client_find_interest(): finds the subscription of this reader that receives chunk->subject. */
static bool interest_wants(const struct sub_interest *interest, void *arg)
{
    struct chunk *chunk = arg;

    chunk->visits++;
    if (!subject_matches(interest->pattern, subject_name(chunk->subject)) ||
        reader_find(chunk->reader->owner, interest->sub) != chunk->reader ||
        !sub_interest_accepts(interest, subject_name(chunk->subject), &chunk->visits))
        return false;
    chunk->sub = interest->sub;
    return true;
}

/* Whether the reader receives this subject. If so, chunk->sub is the subscription for it. */
static bool wants_subject(struct chunk *chunk, const struct subject *s)
{
    if (s != chunk->subject) {
        chunk->subject = s;
        chunk->sub = NULL;
        find_interest(chunk->reader, interest_wants, chunk);
    }
    return chunk->sub != NULL;
}

/* Whether the reader lacks this message, and wants its subject. */
static bool lacks_message(struct chunk *chunk, const struct subject *s, uint32_t sequence_id,
                          uint64_t time_ns)
{
    if (time_ns <= version_vector_time(&chunk->reader->position, sequence_id) ||
        !wants_subject(chunk, s))
        return false;
    chunk->scan.hits++;
    return true;
}

/* Whether the reader has to find out if its subjects have any tombstone, however old. */
static bool reviews_last_page(const struct reader *reader)
{
    return reader->review == REVIEW_RUNS && reads_page(reader) && !reader->range->has_more;
}

static bool lacks_removed_message(struct chunk *chunk, const struct tombstone *tombstone)
{
    if (reviews_last_page(chunk->reader))
        chunk->reader->range->is_trimmed |= wants_subject(chunk, tombstone->subject);
    return lacks_message(chunk, tombstone->subject, tombstone->sequence_id, tombstone->time_ns);
}

/* Whether the reader has had each message that was removed, whatever its subject. */
static bool is_past_all_tombstones(const struct reader *reader)
{
    const struct sequences *sequences = &reader->store->sequences;

    for (uint32_t i = 0; i < sequences->count; i++) {
        if (sequence_is_history(sequences->items[i].id) &&
            max_of(sequences->items[i].tombstone_ns, sequences->tombstone_ns) >
                reader->position.items[i].time_ns)
            return false;
    }
    return max_of(sequences->tombstone_ns, sequences->horizon_ns) <= reader->position.default_ns;
}

static bool is_concerned_by(const struct sub_interest *interest, void *marker)
{
    return marker_concerns(marker, interest->pattern);
}

/* Checks whether a message that the reader lacks was removed since the last check. The chunk's visits may run out
 * first: NO_GAP is final only if the reader's <checked> has reached the store's <change>. */
static enum gap_cause find_gap(struct chunk *chunk)
{
    struct reader *reader = chunk->reader;
    const struct store *store = reader->store;
    struct search *search = chunk->scan.search;
    const struct tombstone *tombstone;

    /* If messages after the position are gone without a tombstone, they may have been for this reader. */
    for (uint32_t i = 0; i < store->sequences.count && reader->review != REVIEW_RUNS; i++) {
        const struct sequence *sequence = &store->sequences.items[i];

        if (sequence_is_history(sequence->id) && sequence->forgotten_change > reader->checked &&
            sequence->forgotten_ns > reader->position.items[i].time_ns)
            return sequence->complete_ns < sequence->settled_ns ? GAP_HOLE : GAP_FORGOTTEN;
    }

    for (struct marker *m = store->markers; m != nullptr && m->change > reader->checked;
         m = m->next) {
        if (m->time_ns > version_vector_time(&reader->position, m->sequence_id) &&
            find_interest(reader, is_concerned_by, m))
            return GAP_REMOVED;
    }

    /* A reader that is nearly up to date usually needs to look at no tombstone. */
    if (is_past_all_tombstones(reader) && !reviews_last_page(reader))
        reader->checked = store->change;

    /* If a search has listed the reader's subjects, check only their tombstones. */
    while (!chunk->scan.is_full_scan && reader->checked < search->change &&
           search->checked_count < search->count) {
        const struct subject *s;

        if (search->is_long && ++chunk->visits > VISITS_MAX)
            return NO_GAP;
        s = scan_subject(&chunk->scan, search->checked_count++);
        for (tombstone = s == NULL ? NULL : s->tombstones; tombstone != NULL;
             tombstone = tombstone->next) {
            if (tombstone->change > reader->checked && lacks_removed_message(chunk, tombstone))
                return GAP_REMOVED;
        }
    }
    if (!chunk->scan.is_full_scan)
        reader->checked = max_of(reader->checked, search->change);

    /* Check all tombstones that no search covers. */
    for (; (tombstone = tombstone_after(store, reader->checked)) != NULL;
         reader->checked = tombstone->change) {
        if (++chunk->visits > VISITS_MAX)
            return NO_GAP;
        if (lacks_removed_message(chunk, tombstone))
            return GAP_REMOVED;
    }
    reader->checked = store->change;
    return NO_GAP;
}

/* The review is a search for a gap among all tombstones, from a position just before the first message. */
static void begin_review(struct chunk *chunk)
{
    chunk->reader->review = REVIEW_RUNS;
    chunk->reader->checked = 0;
    if (chunk->scan.search != nullptr)
        chunk->scan.search->checked_count = 0;
}

/* Calls find_gap(). What a review finds is no gap, since the reader has had no message yet, and reloading would not
 * bring the removed ones back. */
static enum gap_cause check_removals(struct chunk *chunk)
{
    struct reader *reader = chunk->reader;
    enum gap_cause gap = find_gap(chunk);

    if (reader->review != REVIEW_RUNS)
        return gap;
    reader->is_incomplete = gap != NO_GAP;
    if (reader->is_incomplete || reader->checked == reader->store->change) {
        reader->review = REVIEW_NONE;
        reader->checked = reader->store->change;
    }
    return NO_GAP;
}

/* Returns the time after which the reader wants no message. */
static uint64_t find_end_ns(const struct reader *reader)
{
    uint64_t end_ns;

    if (!reader->is_snapshot)
        return NEVER;
    end_ns = reader->range->end.default_ns;
    for (uint32_t i = 0; i < reader->range->end.count; i++)
        end_ns = max_of(end_ns, reader->range->end.items[i].time_ns);
    return reads_page(reader) ? end_ns : max_of(end_ns, reader->store->sequences.horizon_ns);
}

/* Returns how far this chunk may read, or NULL for all that was released. */
static const struct version_vector *read_limit(const struct chunk *chunk)
{
    if (scan_is_partial(&chunk->scan))
        return &chunk->scan.search->end;
    return chunk->reader->is_snapshot ? &chunk->reader->range->end : NULL;
}

/* Prepares the scan. A long search covers the messages that were released when it began. */
static void open_scan(struct chunk *chunk)
{
    struct reader *reader = chunk->reader;
    const struct sequences *sequences = &reader->store->sequences;
    struct search *search;

    scan_init(&chunk->scan, reader->store, SCAN_HISTORY,
              reader->is_full_scan ? NULL : &reader->search);
    find_interest(reader, add_interest_to_scan, chunk);
    scan_choose(&chunk->scan);
    search = chunk->scan.search;
    if (search == NULL || !search->is_long || search->end.items != NULL)
        return;
    if (!version_vector_align(&search->end, sequences)) {
        search_drop(reader->store, &chunk->scan.search);
        return;
    }
    for (uint32_t i = 0; i < sequences->count; i++)
        search->end.items[i].time_ns = sequence_end_ns(&sequences->items[i], read_limit(chunk));
}

/* Whether <e> is a history message within read_limit() that the reader lacks. */
static bool wants_entry(struct chunk *chunk, const struct entry *e)
{
    const struct sequence *sequence =
        sequences_find(&chunk->reader->store->sequences, e->sequence_id);
    uint64_t end_ns = NEVER;

    if (sequence != nullptr)
        end_ns = sequence_end_ns(sequence, read_limit(chunk));
    else if (reads_page(chunk->reader))
        end_ns = chunk->reader->range->end.default_ns;
    return e->is_history && e->time_ns <= end_ns &&
           lacks_message(chunk, e->subject, e->sequence_id, e->time_ns);
}

/* Moves the position up to <key>, but not beyond read_limit(). Entries with equal times are sorted by sequence, so a
 * sequence with a higher id has only been read up to the nanosecond before. */
static void advance_position(struct chunk *chunk, struct entry_key key)
{
    struct reader *reader = chunk->reader;
    const struct sequences *sequences = &reader->store->sequences;

    for (uint32_t i = 0; i < sequences->count; i++) {
        uint64_t time_ns = min_of(key.time_ns - (sequences->items[i].id > key.sequence_id),
                                  sequence_end_ns(&sequences->items[i], read_limit(chunk)));

        reader->position.items[i].time_ns = max_of(reader->position.items[i].time_ns, time_ns);
    }
    reader->position.default_ns =
        max_of(reader->position.default_ns, min_of(key.time_ns, sequences->horizon_ns));
}

/* Moves the position up to just before the entry with this key, which a key with a lower sequence precedes. */
static void advance_to_before(struct chunk *chunk, struct entry_key key)
{
    struct version_vector *position = &chunk->reader->position;
    uint64_t default_ns = position->default_ns;

    advance_position(chunk, (struct entry_key){key.time_ns, key.sequence_id - 1, 0});
    position->default_ns = max_of(default_ns, min_of(position->default_ns, key.time_ns - 1));
}

/* The messages of a room are far apart in memory. Loading them while the count goes on saves a sixth of the time of a
 * page. The processor itself loads the rest of a long payload in time. */
static void prefetch_payload(const struct entry *e)
{
    constexpr size_t cache_line_bytes = 64;
    constexpr size_t bytes_max = 8 * cache_line_bytes;

    for (size_t at = 0; at < min_of(e->size, bytes_max); at += cache_line_bytes)
        __builtin_prefetch(e->payload + at);
}

/* For a reader that wants only the last N messages: counts back from the newest, and moves the position past the
 * earlier ones. Returns false if that needs another chunk. */
static bool skip_to_last_messages(struct chunk *chunk)
{
    struct reader *reader = chunk->reader;
    struct range *range = reader->range;
    const struct entry *e;

    if (range == NULL || range->uncounted == ALL_MESSAGES)
        return true;
    if (range->first.time_ns == NEVER)
        range->first = entry_key_behind(find_end_ns(reader));
    scan_begin(&chunk->scan, range->first, SCAN_BACKWARD);
    for (; (e = scan_next(&chunk->scan)) != NULL; range->first = entry_key_of(e)) {
        bool existed_at_request = range->is_page || (int64_t)(e->created_ns - range->asked_ns) <= 0;

        /* A page looks for one more message, to tell whether it is the last page. */
        if (existed_at_request && range->uncounted == 0 &&
            (!range->is_page || wants_entry(chunk, e)))
            break;
        if (++chunk->visits > VISITS_MAX)
            return false;
        if (existed_at_request && wants_entry(chunk, e)) {
            range->uncounted--;
            prefetch_payload(e);
        }
    }
    if (chunk->scan.is_paused)
        return false;
    if (e != NULL)
        advance_to_before(chunk, range->first);
    range->has_more = range->is_page && e != nullptr;
    if (range->has_more) {
        struct buffer id = buffer_over(range->until, EVENT_ID_MAX);

        event_id_write(reader->store, &reader->position, 0, &id);
        range->until[id.len] = '\0';
    }
    reader->checked = reader->store->change;
    range->uncounted = ALL_MESSAGES;
    return true;
}

static void send_entry(struct chunk *chunk, const struct entry *e)
{
    char text[sizeof CATCH_UP_PREFIX - 1 + EVENT_ID_MAX];
    struct buffer reply = buffer_over(text, sizeof text);

    buffer_put_str(&reply, CATCH_UP_PREFIX);
    advance_position(chunk, entry_key_of(e));
    event_id_write(chunk->reader->store, &chunk->reader->position, e->sequence_id, &reply);
    store_client_send_entry(
        chunk->sub,
        (struct outgoing){.subject = subject_name(e->subject), .reply = buffer_bytes(&reply)}, e,
        chunk->now_ns,
        (struct headers_field){entry_body(e).len == 0 ? LAST_VALUE_DELETED_HEADER : NULL,
                               bytes_of_str(LAST_VALUE_DELETED)});
}

/* Sends history messages until the chunk ends. Returns true if the reader has all that was released. */
static bool send_entries(struct chunk *chunk)
{
    struct reader *reader = chunk->reader;
    const struct sequences *sequences = &reader->store->sequences;
    uint64_t start_ns = version_vector_start(&reader->position, sequences, true, read_limit(chunk));
    uint64_t end_ns = find_end_ns(reader);
    const struct entry *e;

    scan_begin(&chunk->scan, entry_key_behind(start_ns), SCAN_FORWARD);
    while ((e = scan_next(&chunk->scan)) != NULL && e->time_ns <= end_ns) {
        if (wants_entry(chunk, e)) {
            if (reader->review == REVIEW_AWAITS_MESSAGE &&
                (reader->store->tombstones != nullptr || reader->store->markers != nullptr)) {
                advance_to_before(chunk, entry_key_of(e));
                begin_review(chunk);
                return false;
            }
            reader->review = REVIEW_NONE;
            send_entry(chunk, e);
        }
        /* The next chunk may begin a nanosecond before <e> (see advance_position()). So stop for the visits only if
         * that is later than this chunk began, or the reader might never get past entries with equal times. */
        if ((++chunk->visits > VISITS_MAX && e->time_ns > start_ns + 1) ||
            !client_has_room(reader->owner->client)) {
            advance_position(chunk, entry_key_of(e));
            return false;
        }
    }
    advance_position(chunk, chunk->scan.is_paused ? chunk->scan.key : entry_key_behind(NEVER));
    if (scan_is_partial(&chunk->scan)) {
        /* A full scan reads what has arrived meanwhile. Further searches might never catch up. */
        reader->is_full_scan = !chunk->scan.is_paused;
        return false;
    }
    if (reader->review == REVIEW_AWAITS_MESSAGE && reads_page(reader)) { /* an empty page */
        begin_review(chunk);
        return false;
    }
    reader->released = reader->store->released; /* live messages go on from here */
    return true;
}

/* A gap must precede the messages after it, but cannot be sent under the lock. So another round follows if one finds a
 * gap, or begins the review. */
bool reader_send_chunk(struct reader *reader)
{
    struct store *store = reader->store;
    enum gap_cause gap = NO_GAP;
    bool is_done = false;
    bool goes_on = true;
    struct chunk chunk; /* too large to clear */

    chunk.reader = reader;
    chunk.visits = 0;
    chunk.now_ns = shard_view(shard_of(reader)).now_ns;
    for (int round = 0; round < 3 && goes_on; round++) {
        bool awaited_message = reader->review == REVIEW_AWAITS_MESSAGE;
        bool is_aligned;
        bool is_positioned;

        account_lock_read(&store->lock);
        chunk.subject = NULL;
        open_scan(&chunk);
        is_aligned = version_vector_align(&reader->position, &store->sequences);
        if (gap != NO_GAP) /* the gap stands for all removals so far */
            reader->checked = store->change;
        /* Three steps, each of which can use up the chunk: skip unwanted messages, look for a gap, and send. */
        is_positioned = is_aligned && skip_to_last_messages(&chunk);
        gap = is_positioned ? check_removals(&chunk) : NO_GAP;
        is_done = is_positioned && gap == NO_GAP && reader->checked == store->change &&
                  send_entries(&chunk);
        reader->search = scan_end(&chunk.scan);
        account_lock_read_end(&store->lock);
        if (!is_aligned)
            client_close(reader->owner->client, STATUS_OUT_OF_MEMORY);
        if (gap != NO_GAP)
            send_gap(reader, gap);
        goes_on = gap != NO_GAP || (awaited_message && reader->review == REVIEW_RUNS);
    }
    shard_count_work(shard_of(reader), min_of(chunk.visits + chunk.scan.visits, VISITS_MAX));
    if (is_done || reader->is_full_scan)
        search_drop(store, &reader->search);
    reader->is_full_scan &= !is_done;
    return is_done;
}
