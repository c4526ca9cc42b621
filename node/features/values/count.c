/* count: tells a client how many stored values match a pattern, once or whenever the number changes. store_client.h
 * declares the functions.
 *
 * Thousands of clients can watch the same pattern, so they share a *counter*, which belongs to the store. Each client
 * looks at it once per second, and gets the number only if that has changed. If the counter is due and the store has
 * changed, the clients that look count the subjects again, one chunk each. So publishing costs nothing extra, and the
 * work per second is the sum of the watchers and the values, rather than their product.
 *
 * A single request must include all that was stored before it. It shares the counter too, but if the store has changed,
 * it waits for the next counting, and begins that at once.
 *
 * A client that may receive only some of the matching subjects has a counter of its own. */
#include "node/config/permissions.h"
#include "node/features/values/store_client.h"

#include <stdlib.h>

/* A client looks at this interval. A counter rests as long, and as long again for each VISITS_PER_REST subjects. */
#define COUNT_NS CLOCK_NS_PER_SEC
#define VISITS_PER_REST 100000
#define VISITS_MAX 500 /* of one refill */

struct counter {
    struct store *store;
    uint32_t watch_count;
    bool is_shared;
    uint64_t countings; /* that have begun */
    uint64_t count;     /* of the last one that has ended */
    uint64_t due_ns;    /* until then <count> is recent enough for watchers */
    /* The store's <change> and number of values when the last counting began. Each addition changes the first, and each
     * removal one of the two. */
    uint64_t change;
    uint64_t values;
    struct subject_key *from; /* where the running counting goes on; NULL: none runs */
    uint64_t visits;          /* of that counting */
    uint64_t matches;         /* of that counting */
    struct bytes pattern;
    char text[];
};

/* The requests of one client. */
struct count_watch {
    struct count_watch *next;
    struct count_request request;
    struct counter *counter; /* NULL: the account has no store, or memory has run out */
    const struct permissions *permissions; /* with which it has got <counter>; only compared */
    uint64_t counting; /* the number of the counting that it waits for; 0: it has not chosen one */
    uint64_t due_ns;
    uint64_t sent_count; /* NEVER: none yet */
    char text[];         /* the bytes of <request> */
};

/* --- counters; these functions need the store's lock ------------------------------------------ */

static bool is_counter_of(const void *item, const void *pattern)
{
    return bytes_equal(((const struct counter *)item)->pattern, *(const struct bytes *)pattern);
}

/* Returns NULL when out of memory. */
static struct counter *take_counter(struct store *store, struct bytes pattern, bool is_shared)
{
    uint32_t hash = bytes_hash(pattern);
    struct counter *c =
        is_shared ? table_find(&store->counters, hash, is_counter_of, &pattern) : nullptr;

    if (c == nullptr) {
        c = malloc(sizeof *c + pattern.len);
        if (c == nullptr || (is_shared && !table_add(&store->counters, hash, c))) {
            free(c);
            return nullptr;
        }
        *c = (struct counter){.store = store, .is_shared = is_shared};
        c->pattern = bytes_of(memcpy(c->text, pattern.data, pattern.len), pattern.len);
    }
    c->watch_count++;
    return c;
}

static void release_counter(struct counter *c)
{
    if (--c->watch_count > 0)
        return;
    if (c->is_shared)
        table_remove(&c->store->counters, bytes_hash(c->pattern), c);
    free(c->from);
    free(c);
}

/* <s> may be NULL. */
static bool is_counted(const struct counter *c, const struct subject *s,
                       const struct permissions *p)
{
    return subject_is_visible(c->store, s, c->store->now_ns, false) &&
           subject_matches(c->pattern, subject_name(s)) &&
           (c->is_shared ||
            permissions_may_deliver(p, c->pattern, subject_name(s), bytes_of("", 0)));
}

/* Returns the number of the earliest counting whose result is recent enough for a client that asks now. */
static uint64_t choose_counting(const struct counter *c, bool is_watched)
{
    const struct store *store = c->store;
    bool is_unchanged = c->change == store->change && c->values == store->figures.values;
    bool serves_watchers = c->from != nullptr || store->now_ns < c->due_ns;
    bool is_recent = c->countings > 0 && (is_unchanged || (is_watched && serves_watchers));

    return is_recent ? c->countings : c->countings + 1;
}

static bool has_ended(const struct counter *c, uint64_t counting)
{
    return counting < c->countings || (counting == c->countings && c->from == nullptr);
}

/* Goes on with the running counting, or begins the next. Returns false if that needs another chunk. An update does not
 * move a subject in the order of names, so each one is counted once. */
static bool count_subjects(struct counter *c, const struct permissions *p, uint64_t *visits)
{
    const struct store *store = c->store;

    if (c->from == nullptr) {
        c->from = calloc(1, sizeof *c->from);
        if (c->from == nullptr)
            return false;
        c->countings++;
        c->change = store->change;
        c->values = store->figures.values;
        c->matches = c->visits = 0;
    }
    if (subject_has_wildcard(c->pattern)) {
        for (const struct subject *s; (s = subject_seek(store, c->pattern, c->from)) != nullptr;) {
            c->matches += is_counted(c, s, p);
            c->visits++;
            if (++*visits > VISITS_MAX)
                return false;
        }
    } else {
        c->matches = is_counted(c, subject_find(store, c->pattern), p);
    }
    free(c->from);
    c->from = nullptr;
    c->count = c->matches;
    c->due_ns = store->now_ns + COUNT_NS * (1 + c->visits / VISITS_PER_REST);
    return true;
}

/* Returns true if the counter's <count> is recent enough for <w>, and false if that needs another chunk. */
static bool update_counter(struct count_watch *w, uint64_t *visits)
{
    if (w->counting == 0)
        w->counting = choose_counting(w->counter, w->request.is_watched);
    while (!has_ended(w->counter, w->counting)) {
        if (!count_subjects(w->counter, w->permissions, visits))
            return false;
    }
    w->counting = 0;
    return true;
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
    w->counting = 0;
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
    bool is_shared = permissions_deliver_all(view.permissions, pattern, bytes_of("", 0));
    enum status st = STATUS_OUT_OF_MEMORY;

    *count = 0;
    /* A reload or a new token may have changed the permissions. */
    if (!store_client_may_subscribe(client, pattern))
        return STATUS_DENIED;
    if (w->counter != nullptr &&
        (w->counter->is_shared != is_shared || (!is_shared && w->permissions != view.permissions)))
        leave_counter(w, view.shard);
    if (store == nullptr || pattern.len > LAST_VALUE_SUBJECT_MAX)
        return STATUS_OK;
    w->permissions = view.permissions;
    store_write(store, view.shard);
    if (w->counter == nullptr)
        w->counter = take_counter(store, pattern, is_shared);
    if (w->counter != nullptr) {
        st = update_counter(w, visits) ? STATUS_OK : STATUS_MORE;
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

        if (now_ns >= w->due_ns && visits++ <= VISITS_MAX && client_has_room(sc->client))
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
