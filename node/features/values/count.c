/* count: tells a client how many stored values match a pattern, once or whenever the number changes. store_client.h
 * and store.h declare the functions.
 *
 * All clients that ask for the same pattern share a *counter*, which belongs to the store. It visits the matching
 * subjects once, in chunks. From then on the store adjusts it whenever a value appears or ends, so reading it takes the
 * same time for any number of values. A watcher reads it once per second, and gets the number only if that has changed.
 *
 * A new counter for "online.*.ROOM" visits every user, and after a restart the counters of all rooms begin at once. So
 * when the unfinished counters have together made more visits than the store has subjects, they start over in a
 * *sweep*, which visits each subject once for all of them.
 *
 * A counter without clients is *idle*. It stays for the next request, since backends poll for counts.
 *
 * A shared counter includes a value until the store removes it, which can be a little after the value has expired. So
 * a single request first removes what is due.
 *
 * A client that may receive only some of the matching subjects has a *private* counter, which visits the subjects again
 * if the store has changed. read_count() and take_counter() have the other reasons for a private counter. */
#include "lib/base/text.h"
#include "lib/nats/interest.h"
#include "node/config/permissions.h"
#include "node/features/values/dispatch.h"
#include "node/features/values/store_client.h"

#include <assert.h>
#include <stdlib.h>

/* A watcher looks at this interval. A private counter rests as long, and as long again for each VISITS_PER_REST
 * subjects. */
#define COUNT_NS CLOCK_NS_PER_SEC
#define VISITS_PER_REST 100000
#define VISITS_MAX 500 /* of one refill */

/* The idle counters may together take the bytes of their store divided by this. The least recently used go first. */
constexpr uint64_t IDLE_MEMORY_PART = 4;
constexpr size_t INDEX_BYTES_PER_COUNTER = 100;

/* With longer patterns, a client could make each new value slow: see INTEREST_VISITS_MAX. */
constexpr size_t SHARED_TOKENS_MAX = 13;

struct counter {
    struct interest_entry entry; /* first; only a shared counter is in the index */
    struct store *store;
    struct counter *older; /* in the queue of idle counters */
    struct counter *newer;
    uint32_t watch_count;
    bool is_shared;
    struct subject_key *from; /* the subjects from here on have yet to be visited; NULL: none */
    uint64_t count;           /* of the visited ones */
    uint64_t visits;          /* so far, unless it has finished or is in a sweep */
    /* For a private counter: the end of its rest, and the store's <change> and number of values when it began to count.
     * Each addition changes the first of these two, and each removal one of them. */
    uint64_t due_ns;
    uint64_t change;
    uint64_t values;
    char text[];
};

/* The shared counters of a store. */
struct counters {
    struct interest index;
    struct table by_pattern;
    struct {
        struct counter *oldest;
        struct counter *newest;
    } idle;
    uint64_t idle_bytes;
    struct subject_key sweep; /* the <from> of the counters in the sweep */
    uint32_t swept_count;     /* of these; 0: no sweep runs */
    uint64_t visits;          /* of the other unfinished counters */
    /* The subject of a value that has ended, but is still counted; or empty. An update ends one value and adds the
     * next, and so needs no search in the index. */
    struct subject_key ended;
};

/* The requests of one client. */
struct count_watch {
    struct count_watch *next;
    struct count_request request;
    struct counter *counter; /* NULL: the account has no store, or memory has run out */
    const struct permissions *permissions; /* with which it has got <counter>; only compared */
    bool receives_all;                     /* these allow all matching subjects */
    uint64_t due_ns;
    uint64_t sent_count; /* NEVER: none yet */
    char text[];         /* the bytes of <request> */
};

/* --- counters; these functions need the store's lock ------------------------------------------ */

static struct bytes pattern_of(const struct counter *c)
{
    return bytes_of(c->text, c->entry.pattern_len);
}

static bool is_counter_of(const void *item, const void *pattern)
{
    return bytes_equal(pattern_of(item), *(const struct bytes *)pattern);
}

static size_t bytes_of_counter(const struct counter *c)
{
    return sizeof *c + c->entry.pattern_len + INDEX_BYTES_PER_COUNTER;
}

/* False when out of memory. */
static bool begin_counting(struct counter *c)
{
    c->from = calloc(1, sizeof *c->from);
    if (c->from == nullptr)
        return false;
    c->count = 0;
    c->change = c->store->change;
    c->values = c->store->figures.values;
    return true;
}

static bool is_swept(const struct counter *c)
{
    return c->is_shared && c->from == &c->store->counters->sweep;
}

static void end_counting(struct counter *c)
{
    if (is_swept(c)) {
        c->store->counters->swept_count--;
    } else {
        if (c->is_shared)
            c->store->counters->visits -= c->visits;
        free(c->from);
    }
    c->from = nullptr;
    c->visits = 0;
}

/* Adds <c> to the store's shared counters. False when out of memory. */
static bool share_counter(struct counter *c)
{
    struct counters *all = c->store->counters;

    if (all == nullptr) {
        all = calloc(1, sizeof *all);
        if (all == nullptr || !interest_init(&all->index, offsetof(struct counter, text))) {
            free(all);
            return false;
        }
        c->store->counters = all;
    }
    if (interest_add(&all->index, &c->entry) != STATUS_OK)
        return false;
    c->is_shared = table_add(&all->by_pattern, bytes_hash(pattern_of(c)), c);
    if (!c->is_shared)
        interest_remove(&all->index, &c->entry);
    return c->is_shared;
}

static void free_counter(struct counter *c)
{
    end_counting(c);
    if (c->is_shared) {
        interest_remove(&c->store->counters->index, &c->entry);
        table_remove(&c->store->counters->by_pattern, bytes_hash(pattern_of(c)), c);
    }
    free(c);
}

static void leave_idle_queue(struct counters *all, struct counter *c)
{
    QUEUE_REMOVE(&all->idle, c);
    all->idle_bytes -= bytes_of_counter(c);
}

/* Frees idle counters until they take at most <bytes_max>. Without any shared counter, the store pays nothing. */
static void trim_counters(struct store *store, uint64_t bytes_max)
{
    struct counters *all = store->counters;

    if (all == nullptr)
        return;
    while (all->idle_bytes > bytes_max) {
        struct counter *c = all->idle.oldest;

        assert(c->older == nullptr);
        leave_idle_queue(all, c);
        free_counter(c);
    }
    if (table_count(&all->by_pattern) > 0)
        return;
    interest_fini(&all->index);
    table_fini(&all->by_pattern);
    free(all);
    store->counters = nullptr;
}

void count_free(struct store *store)
{
    trim_counters(store, 0);
}

/* Returns NULL when out of memory. A pattern without wildcards needs only one lookup, so sharing would not pay. */
static struct counter *take_counter(struct store *store, struct bytes pattern, bool may_share)
{
    bool is_shared = may_share && subject_has_wildcard(pattern) &&
                     subject_token_count(pattern) <= SHARED_TOKENS_MAX;
    struct counter *c = nullptr;

    if (is_shared && store->counters != nullptr)
        c = table_find(&store->counters->by_pattern, bytes_hash(pattern), is_counter_of, &pattern);
    if (c != nullptr) {
        if (c->watch_count++ == 0)
            leave_idle_queue(store->counters, c);
        return c;
    }
    c = malloc(sizeof *c + pattern.len);
    if (c == nullptr)
        return nullptr;
    *c = (struct counter){
        .entry.pattern_len = (uint32_t)pattern.len, .store = store, .watch_count = 1};
    memcpy(c->text, pattern.data, pattern.len);
    if (begin_counting(c) && (!is_shared || share_counter(c)))
        return c;
    free_counter(c);
    return nullptr;
}

static void release_counter(struct counter *c)
{
    struct store *store = c->store;

    if (--c->watch_count > 0)
        return;
    if (c->is_shared && c->from == nullptr) {
        QUEUE_ADD(&store->counters->idle, c);
        store->counters->idle_bytes += bytes_of_counter(c);
    } else {
        free_counter(c);
    }
    trim_counters(store, store_bytes(store) / IDLE_MEMORY_PART);
}

struct adjustment {
    struct bytes subject;
    int sign;
};

/* A visitor for interest_match(). A counter that has yet to visit the subject will see the change by itself. */
static bool adjust_counter(struct interest_entry *entry, void *arg)
{
    struct counter *c = (struct counter *)entry;
    const struct adjustment *adjustment = arg;

    if (c->from == nullptr ||
        text_compare(adjustment->subject, bytes_of(c->from->text, c->from->len)) < 0)
        c->count += (uint64_t)(int64_t)adjustment->sign;
    return true;
}

static void adjust_counters(struct counters *all, struct bytes subject, int sign)
{
    interest_match(&all->index, subject, adjust_counter, &(struct adjustment){subject, sign},
                   &(uint32_t){UINT32_MAX});
}

static void subtract_ended_value(struct counters *all)
{
    if (all->ended.len > 0)
        adjust_counters(all, bytes_of(all->ended.text, all->ended.len), -1);
    all->ended.len = 0;
}

/* Whether shared counters include <s>, which may be NULL. */
static bool has_counted_value(const struct subject *s)
{
    return subject_has_value(s) && !s->rule->is_retained && !s->rule->is_revocation;
}

void count_note_value(struct store *store, const struct subject *s, int sign)
{
    struct counters *all = store->counters;

    if (!has_counted_value(s))
        return;
    if (sign > 0 && bytes_equal(subject_name(s), bytes_of(all->ended.text, all->ended.len))) {
        all->ended.len = 0;
    } else if (sign > 0) {
        adjust_counters(all, subject_name(s), 1);
    } else {
        subtract_ended_value(all);
        all->ended.len = s->len;
        memcpy(all->ended.text, s->name, s->len);
        trim_counters(store, store_bytes(store) / IDLE_MEMORY_PART);
    }
}

/* <s> may be NULL. */
static bool is_counted(const struct count_watch *w, const struct subject *s)
{
    const struct counter *c = w->counter;

    return (c->is_shared ? has_counted_value(s)
                         : subject_is_visible(c->store, s, c->store->now_ns, false)) &&
           subject_matches(pattern_of(c), subject_name(s)) &&
           (w->receives_all || permissions_may_deliver(w->permissions, pattern_of(c),
                                                       subject_name(s), bytes_of("", 0)));
}

/* Visits the next subjects. Returns false if the rest needs another chunk. An update does not move a subject in the
 * order of names, so each one is counted once. */
static bool count_subjects(const struct count_watch *w, uint64_t *visits)
{
    struct counter *c = w->counter;
    const struct store *store = c->store;
    struct bytes pattern = pattern_of(c);

    if (subject_has_wildcard(pattern)) {
        for (const struct subject *s; (s = subject_seek(store, pattern, c->from)) != nullptr;) {
            c->count += is_counted(w, s);
            c->visits++;
            if (c->is_shared)
                store->counters->visits++;
            if (++*visits > VISITS_MAX)
                return false;
        }
    } else {
        c->count = is_counted(w, subject_find(store, pattern));
    }
    c->due_ns = store->now_ns + COUNT_NS * (1 + c->visits / VISITS_PER_REST);
    end_counting(c);
    return true;
}

static void begin_sweep(struct counters *all)
{
    struct counter *c;

    all->sweep.len = 0;
    for (uint32_t at = 0; (c = table_next(&all->by_pattern, &at)) != nullptr;) {
        if (c->from == nullptr)
            continue;
        end_counting(c);
        c->from = &all->sweep;
        c->count = 0;
        all->swept_count++;
    }
}

/* A visitor for interest_match(). */
static bool count_if_swept(struct interest_entry *entry, void *)
{
    struct counter *c = (struct counter *)entry;

    c->count += is_swept(c);
    return true;
}

/* Like count_subjects(), for all counters in the sweep. */
static bool sweep_subjects(struct store *store, uint64_t *visits)
{
    struct counters *all = store->counters;
    const struct subject *s;
    struct counter *c;

    while ((s = subject_seek(store, bytes_of_str(">"), &all->sweep)) != nullptr) {
        if (has_counted_value(s))
            interest_match(&all->index, subject_name(s), count_if_swept, nullptr,
                           &(uint32_t){UINT32_MAX});
        if (++*visits > VISITS_MAX)
            return false;
    }
    for (uint32_t at = 0; (c = table_next(&all->by_pattern, &at)) != nullptr;) {
        if (is_swept(c))
            end_counting(c);
    }
    return true;
}

/* Returns STATUS_OK if the counter has the number, and STATUS_MORE if that needs another chunk. */
static enum status update_counter(const struct count_watch *w, uint64_t *visits)
{
    struct counter *c = w->counter;
    struct store *store = c->store;
    struct counters *all = store->counters;

    if (c->is_shared) {
        subtract_ended_value(all);
        if (all->swept_count == 0 && all->visits > table_count(&store->by_name))
            begin_sweep(all);
    } else if (c->from == nullptr && store->now_ns >= c->due_ns &&
               (c->change != store->change || c->values != store->figures.values) &&
               !begin_counting(c)) {
        return STATUS_OUT_OF_MEMORY;
    }
    if (c->from == nullptr)
        return STATUS_OK;
    return (is_swept(c) ? sweep_subjects(store, visits) : count_subjects(w, visits)) ? STATUS_OK
                                                                                     : STATUS_MORE;
}

/* Does what maintenance would do next. Returns false if the store may still have values that clients must not see,
 * because they have expired or a reload has taken their rule. */
static bool remove_due_values(struct store *store, uint64_t *visits)
{
    while (store->reviewed == nullptr && !dispatch_is_congested(store)) {
        if (!store_clean(store))
            return true;
        if (++*visits > VISITS_MAX)
            break;
    }
    return false;
}

/* --- clients ---------------------------------------------------------------------------------- */

static size_t bytes_of_watch(const struct count_watch *w)
{
    return sizeof *w + w->request.pattern.len + w->request.address.len;
}

static void leave_counter(struct count_watch *w, struct shard *shard)
{
    struct store *store = w->counter == nullptr ? nullptr : w->counter->store;

    if (store == nullptr)
        return;
    store_write(store, shard);
    release_counter(w->counter);
    store_write_end(store, shard);
    w->counter = nullptr;
}

static void remove_watch(struct store_client *sc, struct count_watch **at)
{
    struct count_watch *w = *at;

    *at = w->next;
    leave_counter(w, client_view(sc->client).shard);
    sc->request_count--;
    sc->replay_bytes -= (uint32_t)bytes_of_watch(w);
    free(w);
}

bool count_begin(struct client *client, const struct count_request *request)
{
    enum status refusal = store_client_check_request(client, request->pattern);
    struct bytes pattern = request->pattern;
    struct bytes address = request->address;
    struct count_watch **end;
    struct store_client *sc;
    struct count_watch *w;

    if (refusal != STATUS_OK) {
        if (request->inbox != nullptr)
            store_client_refuse_request(request->inbox, address, refusal);
        else
            client_send_count(client, request, refusal, 0);
        return true;
    }
    sc = store_client_get(client);
    w = sc == nullptr ? nullptr : malloc(sizeof *w + pattern.len + address.len);
    if (w == nullptr)
        return false;
    *w = (struct count_watch){.request = *request, .sent_count = NEVER};
    w->request.pattern.data = memcpy(w->text, pattern.data, pattern.len);
    w->request.address.data = memcpy(w->text + pattern.len, address.data, address.len);
    for (end = &sc->counts; *end != nullptr;)
        end = &(*end)->next;
    *end = w;
    sc->request_count++;
    sc->replay_bytes += (uint32_t)bytes_of_watch(w);
    return true;
}

void count_forget(struct store_client *sc, const struct subscription *inbox)
{
    for (struct count_watch **at = &sc->counts; *at != nullptr;) {
        if (inbox == nullptr || (*at)->request.inbox == inbox)
            remove_watch(sc, at);
        else
            at = &(*at)->next;
    }
}

void count_end_sid(struct store_client *sc, struct bytes sid)
{
    for (struct count_watch **at = &sc->counts; *at != nullptr;) {
        if ((*at)->request.is_watched && bytes_equal((*at)->request.address, sid))
            remove_watch(sc, at);
        else
            at = &(*at)->next;
    }
}

/* Sets *count, and returns STATUS_OK; or STATUS_MORE if that needs another chunk; or why the client gets no count. */
static enum status read_count(struct client *client, struct count_watch *w, uint64_t *visits,
                              uint64_t *count)
{
    struct client_view view = client_view(client);
    struct store *store = store_of(view.account);
    struct bytes pattern = w->request.pattern;
    bool receives_all = permissions_deliver_all(view.permissions, pattern, bytes_of("", 0));
    enum status st = STATUS_OUT_OF_MEMORY;

    *count = 0;
    /* A reload or a new token may have changed the permissions. */
    if (!store_client_may_subscribe(client, pattern))
        return STATUS_DENIED;
    if (w->counter != nullptr &&
        (w->receives_all != receives_all || (!receives_all && w->permissions != view.permissions)))
        leave_counter(w, view.shard);
    if (store == nullptr || pattern.len > LAST_VALUE_SUBJECT_MAX)
        return STATUS_OK;
    w->permissions = view.permissions;
    w->receives_all = receives_all;
    store_write(store, view.shard);
    if (w->counter == nullptr) {
        /* A watcher learns of the removals with its next number. A single request has no next one. */
        w->counter = take_counter(store, pattern,
                                  receives_all &&
                                      (w->request.is_watched || remove_due_values(store, visits)));
    }
    if (w->counter != nullptr) {
        st = update_counter(w, visits);
        *count = w->counter->count;
    }
    store_write_end(store, view.shard);
    return st;
}

static void send_answer(struct client *client, const struct count_request *request, enum status st,
                        uint64_t count)
{
    struct outgoing answer = {.subject = request->address, .payload = bytes_of("", 0)};
    char text[BYTES_U64_MAX];

    if (request->inbox == nullptr) {
        client_send_count(client, request, st, count);
        return;
    }
    if (st == STATUS_OK)
        answer.payload = bytes_of(text, bytes_put_u64(text, count));
    else
        answer.headers = store_client_refusal_headers(st);
    subscription_send_stored(request->inbox, answer, nullptr);
}

uint64_t count_refill(struct store_client *sc)
{
    struct shard *shard = client_view(sc->client).shard;
    uint64_t now_ns = shard_view(shard).now_ns;
    uint64_t wait_ns = NEVER;
    uint64_t visits = 0;

    for (struct count_watch **at = &sc->counts, *w; (w = *at) != nullptr;) {
        enum status st = STATUS_MORE;
        uint64_t count = 0;
        /* A new watcher gets its counter even after the chunk is over, so that the next sweep includes it. */
        bool is_new = w->request.is_watched && w->counter == nullptr && w->sent_count == NEVER;

        if (now_ns >= w->due_ns && (visits++ <= VISITS_MAX || is_new) &&
            client_has_room(sc->client))
            st = read_count(sc->client, w, &visits, &count);
        if (st == STATUS_OUT_OF_MEMORY) {
            client_close(sc->client, st);
            break;
        }
        if (st != STATUS_MORE && (st != STATUS_OK || count != w->sent_count))
            send_answer(sc->client, &w->request, st, count);
        if (st != STATUS_MORE && (st != STATUS_OK || !w->request.is_watched)) {
            remove_watch(sc, at);
            continue;
        }
        if (st == STATUS_OK) {
            w->sent_count = count;
            w->due_ns = now_ns + COUNT_NS;
        }
        wait_ns = min_of(wait_ns, w->due_ns - min_of(w->due_ns, now_ns));
        at = &w->next;
    }
    shard_count_work(shard, visits);
    return wait_ns;
}
