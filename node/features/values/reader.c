/* Takes a reader from its last event id to the live messages. reader.h defines the terms, and shows the states.
 *
 * A reader's *position* is its cursor in the history. Each publishing node has a sequence of its own, so the position
 * has one time for each sequence. An event id is a position as text. refill_reader() goes through the states:
 *
 *     SUBSCRIBING   waits until the client has sent its subscriptions, since they decide which messages it gets
 *     SEEKING       turns the id into a position. If the id is ahead of this node, waits for replication
 *     BEHIND        sends the messages after the position, one chunk per refill (reader_chunk.c)
 *     LIVE          has no position. It accepts what the home shard releases to all readers (reader_takes())
 *
 * For example, a client resumes with the id {A: 20, B: 15}, and its subjects have the messages A10, B15, A20, B25 and
 * A30. The reader sends B25 and A30, each with the id of its position after that message, and then the notice "live".
 * If B25 had been evicted, its tombstone would be later than the position, so the client would get "gap" and then A30.
 *
 * No message is lost or repeated on the way to LIVE, because the last chunk notes the store's release number under the
 * same lock. The reader then accepts only messages with higher numbers. */
#include "node/features/values/reader.h"

#include "node/features/values/dispatch.h"
#include "node/features/values/event_id.h"
#include "node/features/values/exchange.h"
#include "node/features/values/reader_chunk.h"
#include "node/features/values/scan.h"

#include <stdlib.h>

/* How long a reader waits for missing messages before its node asks for them, and how often it checks. */
#define SEEKING_NS (3 * CLOCK_NS_PER_SEC)
#define SEEKING_PAUSE_NS (20 * CLOCK_NS_PER_MS)
/* How long to wait for the PING that ends a client's subscriptions. A library that reconnects may send none. */
#define PING_NS CLOCK_NS_PER_SEC

/* --- beginning and end ------------------------------------------------------------------------ */

static void end_range(struct reader *reader)
{
    if (reader->range != NULL)
        version_vector_clear(&reader->range->end);
    free(reader->range);
    reader->range = NULL;
}

static void leave_store(struct reader *reader)
{
    struct store *store = reader->store;

    if (store == NULL)
        return;
    store_write(store, shard_of(reader));
    store->reader_count--;
    store_write_end(store, shard_of(reader));
    version_vector_clear(&reader->position);
    search_drop(store, &reader->search);
    LIST_REMOVE(reader);
    reader->store = NULL;
}

static uint32_t hash_of(const struct subscription *sub)
{
    return (uint32_t)((uintptr_t)sub * UINT64_C(0x9e3779b97f4a7c15) >> 32);
}

static bool is_reader_of(const void *item, const void *sub)
{
    return ((const struct reader *)item)->sub == sub;
}

struct reader *reader_find(const struct store_client *sc, const struct subscription *sub)
{
    struct reader *own;

    if (sc == NULL)
        return NULL;
    own = table_find(&sc->readers, hash_of(sub), is_reader_of, sub);
    return own != NULL ? own : sc->reader;
}

/* The caller removes it from the store_client's table. */
static void free_reader(struct reader *reader)
{
    if (reader->state != READER_LIVE)
        QUEUE_REMOVE(&reader->owner->reader_queue, reader);
    leave_store(reader);
    end_range(reader);
    free(reader->last_id);
    free(reader);
}

/* Accepts NULL. */
static void end_reader(struct reader *reader)
{
    if (reader == NULL)
        return;
    if (reader->sub == NULL)
        reader->owner->reader = NULL;
    else
        table_remove(&reader->owner->readers, hash_of(reader->sub), reader);
    free_reader(reader);
}

void readers_forget(struct store_client *sc, const struct subscription *sub)
{
    struct reader *reader;

    if (sub != NULL) {
        end_reader(table_find(&sc->readers, hash_of(sub), is_reader_of, sub));
        return;
    }
    for (uint32_t at = 0; (reader = table_next(&sc->readers, &at)) != NULL;)
        free_reader(reader);
    table_fini(&sc->readers);
    end_reader(sc->reader);
}

void reader_end_sid(struct client *client, struct bytes sid)
{
    struct reader *reader = store_client_of(client)->reader;

    if (reader != NULL && bytes_equal(sid, bytes_of(reader->sid, reader->sid_len)))
        end_reader(reader);
}

static void follow_client(struct reader *reader)
{
    if (reader->store == NULL)
        return;
    LIST_REMOVE(reader);
    LIST_ADD(&reader->store->readers[client_shard_index(reader->owner->client)], reader);
}

void readers_follow_client(struct store_client *sc)
{
    struct reader *reader;

    if (sc->reader != NULL)
        follow_client(sc->reader);
    for (uint32_t at = 0; (reader = table_next(&sc->readers, &at)) != NULL;)
        follow_client(reader);
}

/* Without <sub>, it replaces the reader of the connection. NULL when out of memory. */
static struct reader *add_reader(struct client *client, struct subscription *sub,
                                 const struct bytes *last_id, struct bytes sid)
{
    struct store_client *sc = store_client_get(client);
    struct reader *reader = sc == NULL ? NULL : malloc(sizeof *reader + sid.len);

    if (reader == NULL || (sub != NULL && !table_add(&sc->readers, hash_of(sub), reader))) {
        free(reader);
        return NULL;
    }
    *reader = (struct reader){.owner = sc,
                              .sub = sub,
                              .sid_len = (uint16_t)sid.len,
                              .last_id = last_id == NULL ? NULL : bytes_dup(*last_id)};
    memcpy(reader->sid, sid.data, sid.len);
    reader->deadline_ns = shard_view(shard_of(reader)).now_ns + PING_NS;
    QUEUE_ADD(&sc->reader_queue, reader);
    if (sub == NULL) {
        end_reader(sc->reader);
        sc->reader = reader;
    }
    return last_id != NULL && reader->last_id == NULL ? NULL : reader;
}

bool reader_begin(struct client *client, const struct bytes *last_id, struct bytes sid)
{
    if (sid.len > 0)
        client_ask_for_refill(client);
    return add_reader(client, NULL, last_id, sid) != NULL;
}

static bool set_range(struct reader *reader, uint64_t last, const char *until, bool is_page)
{
    struct bytes text = bytes_of_str(until == NULL ? "" : until);

    reader->range =
        calloc(1, sizeof *reader->range + max_of(text.len, is_page ? EVENT_ID_MAX : 0) + 1);
    if (reader->range == NULL)
        return false;
    reader->is_snapshot = until != NULL;
    reader->range->is_page = is_page;
    reader->range->asked_ns = shard_view(shard_of(reader)).now_ns;
    memcpy(reader->range->until, text.data, text.len);
    reader->range->first = entry_key_behind(NEVER);
    reader->range->uncounted = last;
    return true;
}

bool reader_limit(struct client *client, uint64_t last, const char *until, bool is_page)
{
    return store_client_of(client)->reader != NULL &&
           set_range(store_client_of(client)->reader, last, until, is_page);
}

void reader_announce_values(struct reader *reader)
{
    if (reader != NULL && reader->has_values && !reader->was_reset) {
        reader->was_reset = true;
        notify(reader, NOTICE_RESET, bytes_of("", 0));
    }
}

/* Makes sure that the store has a history sequence, by stamping a time without a message. An id without any
 * would still look valid after the whole cluster has restarted and lost its messages, so the reader would get no
 * gap. */
static void ensure_history_sequence(struct store *store)
{
    struct stamp stamp = {0};

    for (uint32_t i = 0; i < store->sequences.count; i++) {
        if (sequence_is_history(store->sequences.items[i].id))
            return;
    }
    sequences_stamp(store, SEQUENCE_HISTORY, 1, &stamp);
    dispatch_queue_message(store, NULL, &stamp);
    sequences_note_messages(store, &stamp, 1);
}

static void join_store(struct reader *reader, struct store *store)
{
    reader->store = store;
    reader->failed_deliveries = store->failed_deliveries;
    reader->refresh_turn =
        (uint8_t)(client_view(reader->owner->client).cid % DISPATCH_REFRESH_TURNS);
    LIST_ADD(&store->readers[client_shard_index(reader->owner->client)], reader);
    store_write(store, shard_of(reader));
    ensure_history_sequence(store);
    if (store->reader_count++ == 0)
        dispatch_release_all(store);
    store_write_end(store, shard_of(reader));
}

static bool overlaps_history(const struct sub_interest *interest, void *store)
{
    return (rules_overlapped(store, interest->pattern) & 1U << SEQUENCE_HISTORY) != 0;
}

static bool count_interest(const struct sub_interest *interest, void *count)
{
    (void)interest;
    return ++*(uint32_t *)count > READER_INTERESTS_MAX;
}

static bool has_too_many_interests(const struct reader *reader)
{
    uint32_t count = 0;
    bool are_too_many = find_interest(reader, count_interest, &count);

    shard_count_work(shard_of(reader), count);
    return are_too_many;
}

/* Ends SUBSCRIBING. The reader joins the store only if its subjects can have a history. */
static void start_reader(struct reader *reader)
{
    struct shard_view view = shard_view(shard_of(reader));
    struct store *store = store_of(client_view(reader->owner->client).account);

    reader->state = READER_SEEKING;
    reader->deadline_ns = view.now_ns + (options_have_cluster(view.options) ? SEEKING_NS : 0);
    if (!has_too_many_interests(reader) && find_interest(reader, overlaps_history, store))
        join_store(reader, store);
}

void reader_start(struct client *client)
{
    struct reader *reader = store_client_of(client)->reader;

    if (reader != NULL && reader->state == READER_SUBSCRIBING)
        start_reader(reader);
}

bool reader_begin_single(struct subscription *sub, const struct bytes *last_id, uint64_t last)
{
    struct subscription_view view = subscription_view(sub);
    struct reader *reader = add_reader(view.client, sub, last_id, view.sid);

    if (reader == NULL || (last != ALL_MESSAGES && !set_range(reader, last, NULL, false)) ||
        !replay_begin(sub, false))
        return false;
    reader_announce_values(reader);
    start_reader(reader);
    return true;
}

/* --- seeking ---------------------------------------------------------------------------------- */

static bool has_hole(const struct store *store, uint64_t now_ns)
{
    for (uint32_t i = 0; i < store->sequences.count; i++) {
        if (sequence_is_history(store->sequences.items[i].id) &&
            sequence_is_stuck(&store->sequences.items[i], now_ns))
            return true;
    }
    return false;
}

/* Whether the node has skipped a hole that a node which is cut off may be able to fill. The ids of a new reader cover
 * that hole, so it would get no gap after moving to that node. */
static bool has_skipped_for_partition(const struct reader *reader)
{
    const struct sequences *sequences = &reader->store->sequences;

    for (uint32_t i = 0; i < sequences->count; i++) {
        if (sequence_is_history(sequences->items[i].id) &&
            sequences->items[i].complete_ns < sequences->items[i].settled_ns)
            return shard_view(shard_of(reader)).misses_nodes;
    }
    return false;
}

/* Whether the messages that an id names may still come. Until the deadline they may come by themselves, or with a node
 * that reconnects. Then they are missing only if no connected node has them, however slow its route is. */
static bool awaits_messages(struct reader *reader, uint64_t now_ns)
{
    if (now_ns < reader->deadline_ns)
        return true;
    if (!shard_view(shard_of(reader)).has_routes)
        return false;
    if (reader->survey == 0)
        reader->survey = exchange_await_survey(reader->store);
    return !exchange_has_surveyed(reader->store, reader->survey);
}

/* Sets the end of a snapshot: at the id <until>, or at the present if that is no id of this account. */
static enum id_result set_snapshot_end(const struct reader *reader)
{
    const struct sequences *sequences = &reader->store->sequences;
    struct version_vector *end = &reader->range->end;
    enum id_result result;

    if (!version_vector_align(end, sequences))
        return ID_IS_FOREIGN;
    for (uint32_t i = 0; i < sequences->count; i++)
        end->items[i].time_ns = sequences->items[i].released_ns;
    end->default_ns = sequences->horizon_ns;
    result =
        event_id_read(reader->store, bytes_of_str(reader->range->until), reads_page(reader), end);
    return result == ID_IS_FOREIGN ? ID_IS_KNOWN : result;
}

/* Sets the reader's position from its last id. Needs the lock. Returns the cause of a gap, or NO_GAP. Sets
 * *waits if the cause may pass soon, as when the client comes from a node that is a few messages ahead of this one. */
static enum gap_cause find_position(struct reader *reader, uint64_t now_ns, bool *waits)
{
    const struct store *store = reader->store;
    const char *id = reader->last_id;
    enum id_result end_result = reader->is_snapshot ? set_snapshot_end(reader) : ID_IS_KNOWN;
    enum id_result result = ID_IS_KNOWN;

    version_vector_clear(&reader->position);
    /* Earlier removals do not concern a new reader, or one that gets a gap anyway. */
    reader->checked = store->change;
    /* A new reader begins with the oldest message. It gets a gap if this node's history has a lasting hole. */
    if (id == NULL && end_result == ID_IS_KNOWN) {
        bool is_stuck = has_hole(store, now_ns);

        *waits = is_stuck && now_ns < reader->deadline_ns;
        return is_stuck || (!reader->is_snapshot && has_skipped_for_partition(reader)) ? GAP_HOLE
                                                                                       : NO_GAP;
    }
    if (id != NULL) {
        result = version_vector_align(&reader->position, &store->sequences)
                     ? event_id_read(store, bytes_of_str(id), false, &reader->position)
                     : ID_IS_FOREIGN;
    }
    result = result == ID_IS_KNOWN ? end_result : result;
    *waits = result == ID_IS_EARLY || (result == ID_IS_AHEAD && awaits_messages(reader, now_ns));
    if (result != ID_IS_KNOWN)
        return result == ID_WAS_TOO_LONG ? GAP_ID_TOO_LONG : GAP_UNKNOWN_ID;
    /* The store has forgotten sequences that the reader may not have read to their end. */
    if (reader->position.default_ns < store->sequences.horizon_ns)
        return GAP_FORGOTTEN;
    reader->checked = 0; /* any tombstone may be of a message after this position */
    return NO_GAP;
}

/* Whether the store may lack messages that the reader's ids would cover. The reader would get a gap when they arrive,
 * but none if it has moved to another node by then. A reader that was live has had them as ordinary messages. */
static bool awaits_refetch(const struct reader *reader)
{
    return reader->store->is_refetching && !reader->was_live &&
           options_have_cluster(shard_view(shard_of(reader)).options);
}

/* Gives the reader its position, or a gap. Returns false if it has to try again later. */
static bool seek_reader(struct reader *reader)
{
    enum gap_cause gap = reader->last_id != NULL ? GAP_UNKNOWN_ID : NO_GAP;
    bool waits = false;

    if (reader->store != NULL) {
        uint64_t now_ns = shard_view(shard_of(reader)).now_ns;

        account_lock_read(&reader->store->lock);
        gap = find_position(reader, now_ns, &waits);
        if (gap == NO_GAP && awaits_refetch(reader)) {
            gap = GAP_HOLE;
            waits = now_ns < reader->deadline_ns;
        }
        account_lock_read_end(&reader->store->lock);
        if (reader->store->surveys.is_wanted)
            store_wake(reader->store, shard_of(reader));
    }
    if (gap != NO_GAP && waits) {
        version_vector_clear(&reader->position); /* all clients of a failed node may wait here */
        return false;
    }
    if (gap != NO_GAP)
        send_gap(reader, gap);
    if (reads_page(reader))
        reader->range->had_gap = gap != NO_GAP;
    reader->review = reader->last_id == nullptr ? REVIEW_AWAITS_MESSAGE : REVIEW_NONE;
    free(reader->last_id);
    reader->last_id = NULL;
    reader->survey = 0;
    reader->state = READER_BEHIND;
    return true;
}

/* --- behind ----------------------------------------------------------------------------------- */

/* Returns what precedes a page. Needs the lock. */
static enum notice find_page_start(const struct reader *reader)
{
    const struct sequences *sequences = &reader->store->sequences;
    bool has_forgotten = reader->range->had_gap || sequences->horizon_ns > 0;

    if (reader->range->has_more)
        return NOTICE_MORE;
    if (reader->range->is_trimmed)
        return NOTICE_TRIMMED;
    for (uint32_t i = 0; i < sequences->count; i++)
        has_forgotten |=
            sequence_is_history(sequences->items[i].id) && sequences->items[i].forgotten_ns > 0;
    return has_forgotten ? NOTICE_UNKNOWN : NOTICE_BEGINNING;
}

/* Tells the client that it has caught up, and with which id. Frees a reader that has no live messages to expect. */
static void go_live(struct reader *reader)
{
    char text[EVENT_ID_MAX];
    struct buffer id = buffer_over(text, sizeof text);
    enum notice page_start = NOTICE_UNKNOWN;

    if (reader->store != NULL) {
        account_lock_read(&reader->store->lock);
        if (reads_page(reader))
            page_start = find_page_start(reader);
        if (version_vector_align(&reader->position, &reader->store->sequences))
            event_id_write(reader->store, &reader->position, 0, &id);
        account_lock_read_end(&reader->store->lock);
    }
    version_vector_clear(&reader->position);
    if (reader->is_incomplete)
        notify(reader, NOTICE_INCOMPLETE, bytes_of("", 0));
    if (reads_page(reader))
        notify(reader, page_start,
               bytes_of_str(page_start == NOTICE_MORE ? reader->range->until : ""));
    reader->review = REVIEW_NONE;
    reader->is_incomplete = false;
    if (!reader->was_live || reader->needs_id)
        notify(reader, reader->was_live ? NOTICE_ID : NOTICE_LIVE, buffer_bytes(&id));
    QUEUE_REMOVE(&reader->owner->reader_queue, reader);
    reader->state = READER_LIVE;
    reader->was_live = true;
    reader->needs_id = false;
    end_range(reader);
    if (reader->store == NULL || reader->is_snapshot)
        end_reader(reader);
}

/* A message or a rewind that was dropped for a failed allocation may have been for this reader, whose next id would
 * cover it. So the client is closed, and resumes from the id that it has. Returns whether that has happened. */
static bool close_after_failed_delivery(struct reader *reader)
{
    if (!reader->was_live || reader->store == nullptr ||
        reader->failed_deliveries == reader->store->failed_deliveries)
        return false;
    client_close(reader->owner->client, STATUS_OUT_OF_MEMORY);
    return true;
}

/* Takes the reader through as many states as it can. Returns the same as store_client_refill(). May free the reader. */
static uint64_t refill_reader(struct reader *reader)
{
    uint64_t now_ns = shard_view(shard_of(reader)).now_ns;

    /* reader_start() ends SUBSCRIBING. A NATS client causes that with a PING, or else its deadline does. */
    if (reader->state == READER_SUBSCRIBING && reader->sid_len > 0) {
        if (now_ns < reader->deadline_ns)
            return reader->deadline_ns - now_ns;
        start_reader(reader);
    }
    if (reader->state == READER_SUBSCRIBING || close_after_failed_delivery(reader))
        return NEVER;
    if (!client_has_room(reader->owner->client))
        return 0;
    if (has_too_many_interests(reader)) {
        leave_store(reader);
        send_gap(reader, GAP_ID_TOO_LONG);
    } else if (reader->state == READER_SEEKING && !seek_reader(reader)) {
        return SEEKING_PAUSE_NS;
    }
    if (reader->store != NULL && !reader_send_chunk(reader))
        return 0;
    go_live(reader);
    return NEVER;
}

uint64_t readers_refill(struct store_client *sc)
{
    struct shard *shard = client_view(sc->client).shard;
    const struct reader *last = sc->reader_queue.newest;
    uint64_t wait_ns = NEVER;

    /* One round robin over the queue. Each reader moves to the back first, since its refill may remove or free it. */
    for (bool goes_on = last != NULL; goes_on;) {
        struct reader *reader = sc->reader_queue.oldest;

        goes_on = reader != last;
        QUEUE_REMOVE(&sc->reader_queue, reader);
        QUEUE_ADD(&sc->reader_queue, reader);
        if (!replay_is_running(sc, reader->sub))
            wait_ns = min_of(wait_ns, refill_reader(reader));
        if (goes_on &&
            (shard_count_work(shard, STEP_VISITS_PER_OPERATION) || !client_has_room(sc->client)))
            return 0;
    }
    return wait_ns;
}

/* --- live ------------------------------------------------------------------------------------- */

bool reader_reads(struct client *client, const struct subscription *sub)
{
    const struct reader *reader = reader_find(store_client_of(client), sub);

    return reader != NULL && (reader->state == READER_SUBSCRIBING || reader->store != NULL);
}

/* Makes a live reader read from the store again. */
static void fall_behind(struct reader *reader, enum reader_state state)
{
    QUEUE_ADD(&reader->owner->reader_queue, reader);
    reader->state = state;
    client_ask_for_refill(reader->owner->client);
}

bool reader_takes(struct client *client, const struct subscription *sub, struct reader_offer *offer)
{
    struct reader *reader = reader_find(store_client_of(client), sub);

    if (reader == NULL || reader->state != READER_LIVE || offer->number <= reader->released ||
        close_after_failed_delivery(reader))
        return false;
    if (offer->reply.len == 0) { /* a probe: see dispatch.h */
        reader->has_missed = true;
        return false;
    }
    reader->released = offer->number;
    /* slow_subscribers must not drop history messages. A slow client takes this batch, and then resumes from its id, as
     * after a reconnect. */
    if (offer->is_slow) {
        reader->last_id = bytes_dup(bytes_after(offer->reply, sizeof CATCH_UP_PREFIX - 1));
        if (reader->last_id == NULL)
            client_close(client, STATUS_OUT_OF_MEMORY);
        fall_behind(reader, READER_SEEKING);
    }
    return true;
}

/* Returns the position in the payload of a NOTE_REWIND. It has no items when out of memory. */
static struct version_vector parse_rewind(struct bytes payload)
{
    struct bytes items = bytes_after(payload, offsetof(struct rewind, items));
    struct version_vector position = {0};
    uint64_t horizon_ns;

    /* The payload may not be aligned, so its fields are copied as bytes. */
    memcpy(&horizon_ns, payload.data + offsetof(struct rewind, horizon_ns), sizeof horizon_ns);
    if (version_vector_init(&position, horizon_ns, (uint32_t)(items.len / sizeof *position.items)))
        memcpy(position.items, items.data, items.len);
    return position;
}

/* Whether this NOTE_ID is for the reader: see dispatch_refresh_ids(). */
static bool has_refresh_turn(const struct reader *reader, uint64_t turn)
{
    return reader->refresh_turn == turn ||
           (reader->refresh_turn % DISPATCH_CONNECTION_TURNS == turn % DISPATCH_CONNECTION_TURNS &&
            reader->sub == NULL);
}

void reader_on_note(struct store *store, struct shard *shard, const struct note *note)
{
    /* A position takes up to 8 KiB in an old cluster, so all readers share this one until it is their turn. */
    struct version_vector rewound = {0};

    if (note->kind == NOTE_REWIND)
        rewound = parse_rewind(note->message.payload);
    for (struct reader *reader = store->readers[shard_view(shard).index], *next; reader != NULL;
         reader = next) {
        bool is_concerned = note->kind == NOTE_ID
                                ? has_refresh_turn(reader, note->detail)
                                : note->detail == REWIND_ALL || reader->has_missed;

        next = reader->next;
        if (close_after_failed_delivery(reader) || !is_concerned || reader->state != READER_LIVE ||
            note->id <= reader->released)
            continue;
        if (note->kind == NOTE_ID) {
            reader->released = note->id;
            notify(reader, NOTICE_ID, note->message.payload);
        } else {
            /* The reader goes back to the store, and reads on from the position in the note. */
            if (rewound.items == NULL)
                client_close(reader->owner->client, STATUS_OUT_OF_MEMORY);
            else
                reader->position = version_vector_share(&rewound);
            reader->checked = 0;
            reader->has_missed = false;
            reader->needs_id = true;
            fall_behind(reader, READER_BEHIND);
        }
    }
    version_vector_clear(&rewound);
}
