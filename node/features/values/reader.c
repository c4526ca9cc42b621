/* Gives a reader each kept message once, or a gap. api/history.h has the order of events.
 *
 * A reader that is behind reads from the store, up to what was released. Then it is live, and takes the messages that
 * the home shard releases for all readers (news.h). The id of a reader of several accounts is its own, so that one
 * always reads from the stores. */
#include "node/features/values/event_id.h"
#include "node/features/values/guest.h"
#include "node/features/values/news.h"
#include "node/features/values/scan.h"

#include <stdlib.h>

#define VISITS_MAX 1000                       /* of one refill */
#define PLACING_NS (3 * CLOCK_NS_A_SECOND)    /* a reader waits so long for its node to catch up */
#define PLACING_PAUSE_NS (20 * CLOCK_NS_A_MS) /* and looks so often */
#define PING_NS CLOCK_NS_A_SECOND             /* a library that reconnects may send none */
#define NO_GAP GAP_CAUSES

/* The part of one history that a reader wants. */
struct window {
    struct position end;    /* without points: all that was released */
    struct entry_key first; /* the search for its beginning has gone back to here */
    uint64_t missing; /* messages that this search has yet to find; NEVER: there is no search */
};

struct range {
    struct window windows[READER_ACCOUNTS_MAX];
    uint64_t asked_ns; /* later messages do not count for <missing>; it may have wrapped around */
    char until[];
};

/* Loops over the members of a guest that read. */
#define EACH_READING(m, guest)                                                                     \
    for (struct member *m = (guest)->members; m != NULL; m = m->other)                             \
        if (m->back != NULL)

static struct shard *shard_of(const struct guest *guest)
{
    return client_view(guest->client).shard;
}

void reader_notify(const struct guest *guest, enum notice notice, struct bytes id)
{
    client_notify(guest->client, bytes_of(guest->sid, guest->sid_len), notice, id);
}

static void send_gap(const struct guest *guest, enum gap_cause cause)
{
    struct values *node = module_state(shard_of(guest), values_slot);

    node->gaps[cause]++;
    reader_notify(guest, NOTICE_GAP, bytes_of("", 0));
}

/* --- beginning and end ------------------------------------------------------------------------ */

static void end_range(struct guest *guest)
{
    for (int i = 0; i < READER_ACCOUNTS_MAX && guest->range != NULL; i++)
        position_clear(&guest->range->windows[i].end);
    free(guest->range);
    guest->range = NULL;
}

static void leave_stores(struct guest *guest)
{
    EACH_READING (m, guest) {
        store_write(m->store, shard_of(guest));
        m->store->reader_count--;
        store_write_end(m->store, shard_of(guest));
        position_clear(&m->position);
        search_drop(m->store, &m->search);
        LIST_REMOVE(m);
        m->back = NULL;
    }
    guest->read_count = 0;
}

void reader_end(struct guest *guest)
{
    leave_stores(guest);
    end_range(guest);
    free(guest->last_id);
    free(guest->sid);
    guest->last_id = guest->sid = NULL;
    guest->sid_len = 0;
    guest->state = READER_NONE;
    guest->has_values = guest->was_reset = guest->was_live = false;
}

void reader_end_sid(struct client *client, struct bytes sid)
{
    struct guest *guest = guest_of(client);

    if (guest->sid != NULL && bytes_equal(sid, bytes_of(guest->sid, guest->sid_len)))
        reader_end(guest);
}

bool reader_begin(struct client *client, const struct bytes *last_id, struct bytes sid)
{
    struct guest *guest = guest_get(client);

    if (guest == NULL)
        return false;
    reader_end(guest);
    guest->state = READER_SUBSCRIBING;
    guest->placed_ns = shard_view(shard_of(guest)).now_ns + PING_NS;
    if (sid.len > 0)
        client_ask_for_refill(client);
    guest->last_id = last_id == NULL ? NULL : bytes_dup(*last_id);
    guest->sid = sid.len == 0 ? NULL : bytes_dup(sid);
    guest->sid_len = guest->sid == NULL ? 0 : (uint16_t)sid.len;
    return (last_id == NULL || guest->last_id != NULL) && (sid.len == 0 || guest->sid != NULL);
}

bool reader_limit(struct client *client, uint64_t last, uint64_t recent_ns, const char *until)
{
    struct bytes text = bytes_of_str(until == NULL ? "" : until);
    struct guest *guest = guest_of(client);

    guest->range = calloc(1, sizeof *guest->range + text.len + 1);
    if (guest->range == NULL)
        return false;
    guest->wants_nothing_live = until != NULL;
    guest->range->asked_ns = shard_view(shard_of(guest)).now_ns - recent_ns;
    memcpy(guest->range->until, text.data, text.len);
    for (int i = 0; i < READER_ACCOUNTS_MAX; i++)
        guest->range->windows[i] =
            (struct window){.first = entry_key_behind(NEVER), .missing = last};
    return true;
}

/* An id without any run would fit a cluster that has restarted. So the node begins its own, without a message. */
static void begin_run(struct store *store)
{
    struct stamp stamp = {0};

    for (uint32_t i = 0; i < store->runs.count; i++) {
        if (run_is_kept(store->runs.items[i].id))
            return;
    }
    runs_stamp(store, RUN_KEPT, 1, &stamp);
    news_add_message(store, NULL, &stamp);
    runs_note_messages(store, &stamp, 1);
}

/* True if the reader has too many accounts. */
static bool join_store(const struct feed *feed, void *arg)
{
    struct store *store = store_of(feed->account);
    struct guest *guest = arg;
    struct member *m;

    if ((rules_overlapped(store, feed->pattern) & 1U << RUN_KEPT) == 0)
        return false;
    m = guest_join(guest->client, store);
    if (m == NULL)
        client_close(guest->client, STATUS_OUT_OF_MEMORY);
    if (m == NULL || m->back != NULL)
        return false;
    LIST_ADD(&store->readers[client_shard_index(guest->client)], m);
    store_write(store, shard_of(guest));
    begin_run(store);
    if (store->reader_count++ == 0)
        news_release_all(store);
    store_write_end(store, shard_of(guest));
    m->index = guest->read_count;
    return ++guest->read_count > READER_ACCOUNTS_MAX;
}

static bool is_feed_too_many(const struct feed *feed, void *count)
{
    (void)feed;
    return ++*(uint32_t *)count > READER_FEEDS_MAX;
}

static bool has_too_many_feeds(const struct guest *guest)
{
    uint32_t count = 0;
    bool are_too_many = client_find_feed(guest->client, NULL, is_feed_too_many, &count);

    shard_count_work(shard_of(guest), count);
    return are_too_many;
}

void reader_start(struct client *client)
{
    struct guest *guest = guest_of(client);
    struct shard_view view = shard_view(shard_of(guest));
    bool is_clustered =
        view.has_routes || view.options->seeds.count + view.options->lookupds.count > 0;

    if (guest->state != READER_SUBSCRIBING)
        return;
    guest->state = READER_PLACING;
    guest->placed_ns = view.now_ns + (is_clustered ? PLACING_NS : 0);
    if (!has_too_many_feeds(guest))
        client_find_feed(client, NULL, join_store, guest);
}

/* --- finding its place ------------------------------------------------------------------------ */

static bool has_hole(const struct store *store, uint64_t now_ns)
{
    for (uint32_t i = 0; i < store->runs.count; i++) {
        if (run_is_kept(store->runs.items[i].id) && run_is_stuck(&store->runs.items[i], now_ns))
            return true;
    }
    return false;
}

/* Returns NULL if the reader wants all. */
static struct window *window_of(const struct member *m)
{
    return m->guest->range == NULL ? NULL : &m->guest->range->windows[m->index];
}

/* Fixes the end of its window: at the given id, or at the present. */
static enum id_result place_end(const struct member *m)
{
    const struct runs *runs = &m->store->runs;
    struct position *end = &m->guest->range->windows[m->index].end;
    enum id_result result;

    if (!position_align(end, runs))
        return ID_IS_FOREIGN;
    for (uint32_t i = 0; i < runs->count; i++)
        end->points[i].time_ns = runs->items[i].released_ns;
    result = event_id_read(m->store, bytes_of_str(m->guest->range->until), end);
    return result == ID_IS_FOREIGN ? ID_IS_KNOWN : result;
}

/* Sets the position. *waits: the cause may pass soon. */
static enum gap_cause place_member(struct member *m, uint64_t now_ns, bool *waits)
{
    const struct store *store = m->store;
    const char *id = m->guest->last_id;
    enum id_result of_end = m->guest->wants_nothing_live ? place_end(m) : ID_IS_KNOWN;
    enum id_result result = ID_IS_KNOWN;

    position_clear(&m->position);
    /* A new reader does not count on what is gone, nor does one after a gap. */
    m->checked = store->change;
    if (id == NULL && of_end == ID_IS_KNOWN) {
        *waits = now_ns < m->guest->placed_ns;
        return has_hole(store, now_ns) ? GAP_HOLE : NO_GAP;
    }
    if (id != NULL) {
        result = position_align(&m->position, &store->runs)
                     ? event_id_read(store, bytes_of_str(id), &m->position)
                     : ID_IS_FOREIGN;
    }
    result = result == ID_IS_KNOWN ? of_end : result;
    *waits = result == ID_IS_EARLY || (result == ID_IS_AHEAD && now_ns < m->guest->placed_ns);
    if (result != ID_IS_KNOWN)
        return result == ID_WAS_TOO_LONG ? GAP_ID_TOO_LONG : GAP_UNKNOWN_ID;
    if (m->position.all_ns < store->runs.horizon_ns)
        return GAP_FORGOTTEN;
    m->checked = 0;
    return NO_GAP;
}

/* False if it has to wait. */
static bool place_reader(struct guest *guest)
{
    uint64_t now_ns = shard_view(shard_of(guest)).now_ns;
    enum gap_cause gap = guest->read_count == 0 && guest->last_id != NULL ? GAP_UNKNOWN_ID : NO_GAP;

    EACH_READING (m, guest) {
        enum gap_cause cause;
        bool waits;

        account_lock_read(&m->store->lock);
        cause = place_member(m, now_ns, &waits);
        account_lock_read_end(&m->store->lock);
        if (cause != NO_GAP && waits)
            return false;
        gap = cause < gap ? cause : gap;
    }
    if (gap != NO_GAP)
        send_gap(guest, gap);
    free(guest->last_id);
    guest->last_id = NULL;
    guest->state = READER_BEHIND;
    return true;
}

/* --- behind ----------------------------------------------------------------------------------- */

/* One refill from one store. */
struct portion {
    struct member *member;
    struct buffer reply; /* CATCH_UP_PREFIX, and the parts of the id for the other stores */
    uint64_t visits;
    uint64_t now_ns;
    const struct subject *subject; /* the last one that it has asked about */
    struct subscription *sub;      /* that wants it, or NULL */
    struct bytes name;             /* as the client knows it */
    char room[TRANSFORM_RESULT_MAX];
    struct scan scan;
};

static bool add_feed_to_scan(const struct feed *feed, void *arg)
{
    struct portion *p = arg;

    if (feed->account == p->member->store->account)
        scan_add_pattern(&p->scan, feed->pattern);
    return false;
}

static bool feed_wants(const struct feed *feed, void *arg)
{
    struct portion *p = arg;

    p->visits++;
    if (feed->account != p->member->store->account ||
        !subject_matches(feed->pattern, subject_name(p->subject)))
        return false;
    p->name = feed_subject(feed, subject_name(p->subject), p->room, &p->visits);
    p->sub = p->name.len > 0 ? feed->sub : NULL;
    return p->sub != NULL;
}

/* Whether the reader lacks this message, and would receive it. */
static bool lacks(struct portion *p, const struct subject *s, uint32_t run, uint64_t time_ns)
{
    if (time_ns <= position_time(&p->member->position, run))
        return false;
    if (s != p->subject) {
        p->subject = s;
        p->sub = NULL;
        client_find_feed(p->member->guest->client, NULL, feed_wants, p);
    }
    p->scan.hits += p->sub != NULL;
    return p->sub != NULL;
}

/* Whether the reader has had each message that was removed, whatever its subject. */
static bool is_past_all_marks(const struct member *m)
{
    const struct runs *runs = &m->store->runs;

    for (uint32_t i = 0; i < runs->count; i++) {
        if (run_is_kept(runs->items[i].id) &&
            max_of(runs->items[i].marked_ns, runs->marked_ns) > m->position.points[i].time_ns)
            return false;
    }
    return max_of(runs->marked_ns, runs->horizon_ns) <= m->position.all_ns;
}

/* Looks at the removals since the last time. Its visits may run out before it has seen all. */
static enum gap_cause find_gap(struct portion *p)
{
    struct member *m = p->member;
    const struct store *store = m->store;
    struct search *search = p->scan.search;
    const struct mark *mark;

    for (uint32_t i = 0; i < store->runs.count; i++) {
        const struct run *run = &store->runs.items[i];

        if (run_is_kept(run->id) && run->forgotten_change > m->checked &&
            run->forgotten_ns > m->position.points[i].time_ns)
            return run->whole_ns < run->passed_ns ? GAP_HOLE : GAP_FORGOTTEN;
    }
    if (is_past_all_marks(m))
        m->checked = store->change;
    while (!p->scan.is_wide && m->checked < search->change &&
           search->checked_count < search->count) {
        const struct subject *s;

        if (search->is_long && ++p->visits > VISITS_MAX)
            return NO_GAP;
        s = scan_subject(&p->scan, search->checked_count++);
        for (mark = s == NULL ? NULL : s->marks; mark != NULL; mark = mark->next) {
            if (mark->change > m->checked && lacks(p, mark->subject, mark->run, mark->time_ns))
                return GAP_REMOVED;
        }
    }
    if (!p->scan.is_wide)
        m->checked = max_of(m->checked, search->change);
    for (; (mark = mark_after(store, m->checked)) != NULL; m->checked = mark->change) {
        if (++p->visits > VISITS_MAX)
            return NO_GAP;
        if (lacks(p, mark->subject, mark->run, mark->time_ns))
            return GAP_REMOVED;
    }
    m->checked = store->change;
    return NO_GAP;
}

/* Returns NULL if the reader wants all that was released. */
static const struct position *end_of(const struct portion *p)
{
    if (scan_is_partial(&p->scan))
        return &p->scan.search->end;
    return p->member->guest->wants_nothing_live ? &window_of(p->member)->end : NULL;
}

/* Prepares the scan. A long search covers the messages that were released when it began. */
static void open_scan(struct portion *p)
{
    struct member *m = p->member;
    const struct runs *runs = &m->store->runs;
    struct search *search;

    scan_init(&p->scan, m->store, SCAN_HISTORY, m->is_wide ? NULL : &m->search);
    client_find_feed(m->guest->client, NULL, add_feed_to_scan, p);
    scan_choose(&p->scan);
    search = p->scan.search;
    if (search == NULL || !search->is_long || search->end.points != NULL)
        return;
    if (!position_align(&search->end, runs)) {
        search_drop(m->store, &p->scan.search);
        return;
    }
    for (uint32_t i = 0; i < runs->count; i++)
        search->end.points[i].time_ns = run_end_ns(&runs->items[i], end_of(p));
}

static bool wants_entry(struct portion *p, const struct entry *e)
{
    const struct run *run = runs_find(&p->member->store->runs, e->run);

    return e->is_kept && (run == NULL || e->time_ns <= run_end_ns(run, end_of(p))) &&
           lacks(p, e->subject, e->run, e->time_ns);
}

/* The reader has all that it wants up to this key. */
static void advance(struct portion *p, struct entry_key key)
{
    struct member *m = p->member;
    const struct runs *runs = &m->store->runs;

    for (uint32_t i = 0; i < runs->count; i++) {
        uint64_t time_ns = min_of(key.time_ns - (runs->items[i].id > key.run),
                                  run_end_ns(&runs->items[i], end_of(p)));

        m->position.points[i].time_ns = max_of(m->position.points[i].time_ns, time_ns);
    }
    m->position.all_ns = max_of(m->position.all_ns, min_of(key.time_ns, runs->horizon_ns));
}

/* Goes back from the newest message, and lets the reader skip those before its window. False if it has to go on. */
static bool find_beginning(struct portion *p)
{
    struct member *m = p->member;
    struct window *w = window_of(m);
    const struct entry *e;

    if (w == NULL || w->missing == NEVER)
        return true;
    scan_begin(&p->scan, w->first, SCAN_BACKWARD);
    for (; (e = scan_next(&p->scan)) != NULL; w->first = entry_key_of(e)) {
        bool is_old = (int64_t)(e->born_ns - m->guest->range->asked_ns) <= 0;

        if (is_old && w->missing == 0)
            break;
        if (++p->visits > VISITS_MAX)
            return false;
        w->missing -= is_old && wants_entry(p, e);
    }
    if (p->scan.is_paused)
        return false;
    /* With a lower run, the key comes just before the first message. */
    if (e != NULL)
        advance(p, (struct entry_key){w->first.time_ns, w->first.run - 1, 0});
    m->checked = m->store->change;
    w->missing = NEVER;
    return true;
}

static void send_entry(struct portion *p, const struct entry *e)
{
    struct buffer reply = p->reply;

    advance(p, entry_key_of(e));
    event_id_write(p->member->store, &p->member->position, &reply);
    guest_send(p->sub, (struct outgoing){.subject = p->name, .reply = buffer_bytes(&reply)}, e,
               p->now_ns,
               (struct headers_field){entry_body(e).len == 0 ? LAST_VALUE_DELETED_HEADER : NULL,
                                      bytes_of_str(LAST_VALUE_DELETED)});
}

/* Returns true if the reader has all that was released. */
static bool send_entries(struct portion *p)
{
    struct member *m = p->member;
    const struct runs *runs = &m->store->runs;
    uint64_t start_ns = position_start(&m->position, runs, true, end_of(p));
    const struct entry *e;

    scan_begin(&p->scan, entry_key_behind(start_ns), SCAN_FORWARD);
    while ((e = scan_next(&p->scan)) != NULL) {
        if (wants_entry(p, e))
            send_entry(p, e);
        if ((++p->visits > VISITS_MAX && e->time_ns > start_ns + 1) ||
            !client_has_room(m->guest->client)) {
            advance(p, entry_key_of(e));
            return false;
        }
    }
    advance(p, p->scan.is_paused ? p->scan.key : entry_key_behind(NEVER));
    if (scan_is_partial(&p->scan)) {
        /* A wide scan reads what has arrived meanwhile. Further searches might never catch up. */
        m->is_wide = !p->scan.is_paused;
        return false;
    }
    m->released = m->store->released;
    return true;
}

/* Appends the id of all members but one, which may be NULL. */
static void write_id(struct guest *guest, const struct member *except, struct buffer *out)
{
    EACH_READING (m, guest) {
        if (m == except)
            continue;
        account_lock_read(&m->store->lock);
        if (position_align(&m->position, &m->store->runs))
            event_id_write(m->store, &m->position, out);
        account_lock_read_end(&m->store->lock);
    }
}

/* Returns true if the reader has all that the store has released. A gap comes before the messages behind it. */
static bool read_store(struct member *m)
{
    char reply[sizeof CATCH_UP_PREFIX - 1 + EVENT_ID_MAX];
    struct guest *guest = m->guest;
    struct store *store = m->store;
    enum gap_cause gap = NO_GAP;
    bool is_done = false;
    struct portion p; /* too large to clear */

    p.member = m;
    p.reply = buffer_over(reply, sizeof reply);
    p.visits = 0;
    p.now_ns = shard_view(shard_of(guest)).now_ns;
    buffer_put_str(&p.reply, CATCH_UP_PREFIX);
    write_id(guest, m, &p.reply);
    for (int round = 0; round == 0 || (round == 1 && gap != NO_GAP); round++) {
        bool is_aligned;
        bool has_begun;

        account_lock_read(&store->lock);
        p.subject = NULL;
        open_scan(&p);
        is_aligned = position_align(&m->position, &store->runs);
        if (round > 0) /* the gap stands for all removals so far */
            m->checked = store->change;
        has_begun = is_aligned && find_beginning(&p);
        gap = has_begun ? find_gap(&p) : NO_GAP;
        is_done = has_begun && gap == NO_GAP && m->checked == store->change && send_entries(&p);
        m->search = scan_end(&p.scan);
        account_lock_read_end(&store->lock);
        if (!is_aligned)
            client_close(guest->client, STATUS_OUT_OF_MEMORY);
        if (gap != NO_GAP)
            send_gap(guest, gap);
    }
    shard_count_work(shard_of(guest), min_of(p.visits + p.scan.visits, VISITS_MAX));
    if (is_done || m->is_wide)
        search_drop(store, &m->search);
    m->is_wide &= !is_done;
    return is_done;
}

static void go_live(struct guest *guest)
{
    char text[EVENT_ID_MAX];
    struct buffer id = buffer_over(text, sizeof text);

    write_id(guest, NULL, &id);
    if (!guest->was_live || guest->needs_id)
        reader_notify(guest, guest->was_live ? NOTICE_ID : NOTICE_LIVE, buffer_bytes(&id));
    guest->state = READER_LIVE;
    guest->was_live = true;
    guest->needs_id = false;
    end_range(guest);
    for (struct member *m = guest->members; m != NULL && guest->read_count == 1; m = m->other)
        position_clear(&m->position);
    if (guest->read_count == 0 || guest->wants_nothing_live)
        reader_end(guest);
}

uint64_t reader_refill(struct guest *guest)
{
    uint64_t now_ns = shard_view(shard_of(guest)).now_ns;

    if (guest->state == READER_SUBSCRIBING && guest->sid != NULL) {
        if (now_ns < guest->placed_ns)
            return guest->placed_ns - now_ns;
        reader_start(guest->client);
    }
    if (guest->state != READER_PLACING && guest->state != READER_BEHIND)
        return NEVER;
    if (!client_has_room(guest->client))
        return 0;
    if (guest->read_count > READER_ACCOUNTS_MAX || has_too_many_feeds(guest)) {
        leave_stores(guest);
        send_gap(guest, GAP_ID_TOO_LONG);
    } else if (guest->state == READER_PLACING && !place_reader(guest)) {
        return PLACING_PAUSE_NS;
    }
    EACH_READING (m, guest) {
        if (!read_store(m))
            return 0;
    }
    go_live(guest);
    return NEVER;
}

/* --- live ------------------------------------------------------------------------------------- */

static struct member *find_reading(const struct guest *guest, const struct account *account)
{
    EACH_READING (m, guest) {
        if (m->store->account == account)
            return m;
    }
    return NULL;
}

bool reader_reads(struct client *client, const struct account *account)
{
    const struct guest *guest = guest_of(client);

    return guest->state == READER_SUBSCRIBING || find_reading(guest, account) != NULL;
}

static void fall_behind(struct guest *guest, enum reader_state state)
{
    guest->state = state;
    client_ask_for_refill(guest->client);
}

bool reader_takes(struct client *client, const struct account *account, uint64_t number,
                  struct bytes reply, bool is_slow)
{
    struct guest *guest = guest_of(client);
    struct member *m = guest->state == READER_LIVE ? find_reading(guest, account) : NULL;

    if (m == NULL || number <= m->released)
        return false;
    if (guest->read_count > 1) {
        fall_behind(guest, READER_BEHIND);
        return false;
    }
    m->released = number;
    if (is_slow &&
        (guest->last_id = bytes_dup(bytes_after(reply, sizeof CATCH_UP_PREFIX - 1))) != NULL)
        fall_behind(guest, READER_PLACING);
    return true;
}

/* Gives a reader of one store the position from before a rewind. */
static void take_position(struct member *m, const struct note *note)
{
    struct bytes points = note->message.payload;

    m->checked = 0;
    m->position = (struct position){.all_ns = note->cid, .points = malloc(points.len)};
    if (m->position.points == NULL) {
        client_close(m->guest->client, STATUS_OUT_OF_MEMORY);
        return;
    }
    memcpy(m->position.points, points.data, points.len);
    m->position.count = (uint32_t)(points.len / sizeof(struct point));
}

void reader_on_note(struct store *store, struct shard *shard, const struct note *note)
{
    for (struct member *m = store->readers[shard_view(shard).index], *next; m != NULL; m = next) {
        struct guest *guest = m->guest;

        next = m->next;
        if (guest->state != READER_LIVE || note->id <= m->released ||
            (note->kind == NOTE_ID &&
             client_view(guest->client).cid % NEWS_REFRESH_TURNS != note->detail))
            continue;
        shard_count_messages(shard, 1, 0);
        if (note->kind == NOTE_ID && guest->read_count == 1) {
            m->released = note->id;
            reader_notify(guest, NOTICE_ID, note->message.payload);
            continue;
        }
        if (guest->read_count == 1)
            take_position(m, note);
        guest->needs_id = true;
        fall_behind(guest, READER_BEHIND);
    }
}
