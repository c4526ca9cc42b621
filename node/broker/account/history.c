#include "node/broker/account/history.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "node/broker/account/last_value_store.h"

#include <stdlib.h>

#define NOTES_MAX EVENT_ID_SOURCES_MAX /* of one subject */
#define OVERHEAD_BYTES 40              /* of malloc(), and of a slot in the table */
#define SETTLE_NS ((int64_t)CLOCK_NS_A_SECOND)

/* A message, or the note that is left of it. */
struct kept {
    struct tree_node by_number; /* first */
    struct tree_node by_position;
    struct tree_node by_expiry;
    struct kept *older; /* of its subject */
    struct kept *newer;
    struct kept_subject *subject;
    uint64_t number;
    struct position position;
    int64_t stored_ns;
    uint64_t expires_ns;
    char *payload; /* NULL: a note */
    uint32_t payload_len;
    uint32_t header_len;
};

struct kept_queue {
    struct kept *oldest;
    struct kept *newest;
    uint32_t count;
};

struct kept_subject {
    struct kept_queue messages;
    struct kept_queue notes; /* the last one of each source */
    size_t len;
    char text[];
};

struct history_source {
    struct position head; /* of its last message; the time is 0 if there is none */
    uint64_t lost_ns;     /* the last message that has not arrived, or is gone without a note */
    uint64_t known_ns;    /* since when, by the wall clock */
};

struct history {
    struct tree_node *by_number;
    struct tree_node *by_position;
    struct tree_node *by_expiry;
    struct table subjects;
    uint64_t number;       /* of the last message */
    uint64_t forgotten_ns; /* the last message of a source that is not in the table any more */
    struct history_progress progress;
    struct event_id settling;
    int64_t settles_ns;
    uint32_t source_count;
    struct history_source sources[HISTORY_SOURCES_MAX];
};

#define KEPT_OF(node, member)                                                                      \
    ((struct kept *)(void *)((char *)(node) - offsetof(struct kept, member)))
#define ORDER(a, b) (((a) > (b)) - ((a) < (b)))

static int compare_number(const void *key, const struct tree_node *node)
{
    return ORDER(*(const uint64_t *)key, ((const struct kept *)node)->number);
}

static int compare_position(const void *key, const struct tree_node *node)
{
    const struct position *a = key;
    const struct position *b =
        (const void *)((const char *)node - offsetof(struct kept, by_position) +
                       offsetof(struct kept, position));

    return a->source != b->source ? ORDER(a->source, b->source) : ORDER(a->time_ns, b->time_ns);
}

static int compare_expiry(const void *key, const struct tree_node *node)
{
    const struct kept *a = key;
    const struct kept *b = (const void *)((const char *)node - offsetof(struct kept, by_expiry));

    return a->expires_ns != b->expires_ns ? ORDER(a->expires_ns, b->expires_ns)
                                          : ORDER(a->number, b->number);
}

static struct bytes name_of(const struct kept_subject *subject)
{
    return bytes_of(subject->text, subject->len);
}

static bool has_name(const void *item, const void *key)
{
    return bytes_equal(name_of(item), *(const struct bytes *)key);
}

static struct last_value_store *lock_store(const struct account *account, uint64_t now_ns)
{
    struct last_value_store *store = atomic_load(&account->last_values);

    stored_write(store, now_ns);
    return store;
}

static struct last_value_store *read_store(const struct account *account)
{
    struct last_value_store *store = atomic_load(&account->last_values);

    stored_read(store, 0);
    return store;
}

/* Returns NULL if the subject has no `keep`. */
static const struct store_rule *keeping_rule(const struct last_value_store *store,
                                             struct bytes subject)
{
    const struct store_rule *rule = stored_rule_for(store, subject);

    return rule != NULL && rule->keep > 1 ? rule : NULL;
}

/* --- sources --------------------------------------------------------------------------------- */

uint32_t history_source(const struct account *account, const char *server_id)
{
    uint64_t digest = bytes_digest(bytes_of_str(server_id), bytes_digest(account_name(account), 0));

    return (uint32_t)(1 + digest % (UINT32_MAX >> HISTORY_NODE_SHIFT)) << HISTORY_NODE_SHIFT;
}

static struct history_source *find_source(struct history *h, uint32_t source)
{
    for (uint32_t i = 0; i < h->source_count; i++) {
        if (h->sources[i].head.source == source)
            return &h->sources[i];
    }
    return NULL;
}

static uint64_t last_heard(const struct history_source *s)
{
    return s->head.time_ns != 0 ? s->head.time_ns : s->known_ns;
}

static struct history_source *get_source(struct history *h, uint32_t source, uint64_t wall_ns)
{
    struct history_source *s = find_source(h, source);

    if (s != NULL)
        return s;
    if (h->source_count < HISTORY_SOURCES_MAX) {
        s = &h->sources[h->source_count++];
    } else {
        s = h->sources;
        for (uint32_t i = 1; i < h->source_count; i++)
            s = last_heard(&h->sources[i]) < last_heard(s) ? &h->sources[i] : s;
        if (h->forgotten_ns < s->head.time_ns)
            h->forgotten_ns = s->head.time_ns;
    }
    *s = (struct history_source){.head.source = source, .known_ns = wall_ns};
    return s;
}

static void note_hole(struct history *h, struct history_source *s, uint64_t end_ns)
{
    if (end_ns <= s->head.time_ns)
        return;
    s->head.time_ns = s->lost_ns = end_ns;
    event_id_add(&h->progress.missing, s->head);
}

static void cover_all(const struct history *h, struct event_id *id)
{
    for (uint32_t i = 0; i < h->source_count; i++)
        event_id_add(id, h->sources[i].head);
    if (id->floor_ns < h->forgotten_ns)
        id->floor_ns = h->forgotten_ns;
}

/* --- messages -------------------------------------------------------------------------------- */

static void count_bytes(struct last_value_store *store, uint64_t added, uint64_t removed)
{
    store->kept_bytes = store->kept_bytes + added - removed;
    stored_count_bytes(store, added, removed);
}

/* <is_lost>: no later note stands in for it. */
static void remove_kept(struct last_value_store *store, struct kept *k, bool is_lost)
{
    struct history *h = store->history;
    struct kept_subject *subject = k->subject;
    struct kept_queue *queue = k->payload == NULL ? &subject->notes : &subject->messages;
    struct history_source *s = is_lost ? find_source(h, k->position.source) : NULL;

    if (s != NULL && s->lost_ns < k->position.time_ns)
        s->lost_ns = k->position.time_ns;
    tree_remove(&h->by_number, compare_number, &k->number);
    tree_remove(&h->by_position, compare_position, &k->position);
    tree_remove(&h->by_expiry, compare_expiry, k);
    QUEUE_REMOVE(queue, k);
    queue->count--;
    store->kept_count--;
    count_bytes(store, 0, sizeof *k + OVERHEAD_BYTES + k->payload_len);
    free(k->payload);
    free(k);
    if (subject->messages.count + subject->notes.count > 0)
        return;
    table_remove(&h->subjects, bytes_hash(name_of(subject)), subject);
    count_bytes(store, 0, sizeof *subject + OVERHEAD_BYTES + subject->len);
    free(subject);
}

/* Turns the oldest message of the subject into a note. */
static void push_out(struct last_value_store *store, struct kept_subject *subject)
{
    struct kept *k = subject->messages.oldest;
    struct kept *former = subject->notes.newest;

    while (former != NULL && former->position.source != k->position.source)
        former = former->older;
    QUEUE_REMOVE(&subject->messages, k);
    QUEUE_ADD(&subject->notes, k);
    subject->messages.count--;
    subject->notes.count++;
    count_bytes(store, 0, k->payload_len);
    free(k->payload);
    k->payload = NULL;
    k->payload_len = 0;
    if (former != NULL || subject->notes.count > NOTES_MAX)
        remove_kept(store, former != NULL ? former : subject->notes.oldest, former == NULL);
}

/* Returns NULL when out of memory. */
static struct kept_subject *get_subject(struct last_value_store *store, struct bytes name)
{
    struct table *subjects = &store->history->subjects;
    struct kept_subject *subject = table_find(subjects, bytes_hash(name), has_name, &name);

    if (subject != NULL)
        return subject;
    subject = calloc(1, sizeof *subject + name.len);
    if (subject == NULL || !table_add(subjects, bytes_hash(name), subject)) {
        free(subject);
        return NULL;
    }
    subject->len = name.len;
    memcpy(subject->text, name.data, name.len);
    count_bytes(store, sizeof *subject + OVERHEAD_BYTES + name.len, 0);
    return subject;
}

/* False if there is no room. */
static bool keep(struct last_value_store *store, const struct store_rule *rule,
                 const struct last_value *value, struct position position)
{
    struct history *h = store->history;
    size_t bytes = sizeof(struct kept) + OVERHEAD_BYTES + value->payload.len;
    bool fits = value->subject.len <= LAST_VALUE_SUBJECT_MAX && stored_has_room(store, bytes);
    struct kept *k = fits ? malloc(sizeof *k) : NULL;
    char *payload = k == NULL ? NULL : malloc(value->payload.len + 1);
    struct kept_subject *subject = payload == NULL ? NULL : get_subject(store, value->subject);

    if (subject == NULL) {
        free(payload);
        free(k);
        return false;
    }
    *k = (struct kept){.subject = subject,
                       .number = ++h->number,
                       .position = position,
                       .stored_ns = store->now_ns,
                       .expires_ns = (uint64_t)store->now_ns + (uint64_t)rule->max_age_ns,
                       .payload = memcpy(payload, value->payload.data, value->payload.len),
                       .payload_len = (uint32_t)value->payload.len,
                       .header_len = value->header_len};
    tree_add(&h->by_number, &k->by_number, compare_number, &k->number);
    tree_add(&h->by_position, &k->by_position, compare_position, &k->position);
    tree_add(&h->by_expiry, &k->by_expiry, compare_expiry, k);
    QUEUE_ADD(&subject->messages, k);
    subject->messages.count++;
    store->kept_count++;
    count_bytes(store, bytes, 0);
    for (int i = 0; i < 2 && subject->messages.count > rule->keep; i++) /* a reload may lower it */
        push_out(store, subject);
    stored_evict_some(store);
    return true;
}

bool history_add(struct account *account, struct bytes subject, const struct last_value *value,
                 struct history_entry *entry, const struct last_value_change *when)
{
    struct last_value_store *store = lock_store(account, when->now_ns);
    const struct store_rule *rule = keeping_rule(store, subject);
    struct position *p = &entry->position;
    struct history_source *s =
        rule == NULL ? NULL : get_source(store->history, p->source, when->wall_ns);

    if (s != NULL && p->time_ns == 0) {
        entry->previous_ns = s->head.time_ns;
        p->time_ns = when->wall_ns > s->head.time_ns ? when->wall_ns : s->head.time_ns + 1;
    }
    if (s != NULL)
        note_hole(store->history, s, value == NULL ? p->time_ns : entry->previous_ns);
    if (s != NULL && value != NULL && p->time_ns > s->head.time_ns) {
        s->head = *p;
        if (p->time_ns <= store->history->forgotten_ns || !keep(store, rule, value, *p))
            s->lost_ns = p->time_ns;
    }
    stored_write_end(store);
    return rule != NULL;
}

/* --- reading --------------------------------------------------------------------------------- */

static bool is_owed(const struct history_reading *r, struct position p)
{
    return !event_id_covers(r->reached, p) && !event_id_covers(r->excused, p);
}

/* Whether a message is gone whose subject is unknown. */
static bool has_lost(const struct history *h, const struct history_reading *r)
{
    bool has_lost =
        r->excused->floor_ns < h->forgotten_ns && r->reached->floor_ns < h->forgotten_ns;

    for (uint32_t i = 0; i < h->source_count && !has_lost; i++)
        has_lost = is_owed(r, (struct position){h->sources[i].lost_ns, h->sources[i].head.source});
    return has_lost;
}

/* Returns the number before the first message that <id> does not cover. */
static uint64_t find_start(const struct history *h, const struct event_id *id)
{
    uint64_t start = h->number;

    for (uint32_t i = 0; i < h->source_count; i++) {
        uint32_t source = h->sources[i].head.source;
        struct tree_node *node = tree_after(h->by_position, compare_position,
                                            &(struct position){event_id_time(id, source), source});
        const struct kept *k = node == NULL ? NULL : KEPT_OF(node, by_position);

        if (k != NULL && k->position.source == source && k->number <= start)
            start = k->number - 1;
    }
    return start;
}

/* Returns whether reading goes on. Sets <has_gap> before the id covers the gap. */
static bool read_one(const struct last_value_store *store, const struct kept *k, int64_t now_ns,
                     struct history_reading *r)
{
    struct last_value message = {.subject = name_of(k->subject),
                                 .payload = bytes_of(k->payload, k->payload_len),
                                 .header_len = k->header_len,
                                 .age_ns = (uint64_t)(now_ns - k->stored_ns)};
    /* The reader may have received it at another node, with another position. */
    bool is_unsure = (k->position.source & HISTORY_LOCAL) != 0 && r->is_resuming &&
                     event_id_find(r->reached, k->position.source) == NULL;
    bool is_wanted = !event_id_covers(r->reached, k->position) && r->wants(r, message.subject);
    const struct store_rule *rule = is_wanted ? keeping_rule(store, message.subject) : NULL;
    bool is_sent = rule != NULL && !is_unsure && k->payload != NULL &&
                   message.age_ns < (uint64_t)rule->max_age_ns;

    r->has_gap = is_wanted && !is_sent && is_owed(r, k->position);
    if (!is_unsure)
        event_id_add(r->reached, k->position);
    return is_sent ? r->take(r, &message) : !r->has_gap;
}

bool history_read(struct account *account, uint64_t *cursor, uint64_t now_ns,
                  struct history_reading *r)
{
    struct last_value_store *store = atomic_load(&account->last_values);
    int64_t read_ns = stored_read(store, now_ns);
    const struct history *h = store->history;
    const struct kept *k;
    struct tree_walk walk;
    bool goes_on;

    r->has_gap = has_lost(h, r);
    goes_on = !r->has_gap;
    if (*cursor == 0)
        *cursor = find_start(h, r->reached);
    tree_walk_begin(&walk, h->by_number, compare_number, cursor);
    while (goes_on && (k = (const struct kept *)tree_walk_next(&walk)) != NULL) {
        *cursor = k->number;
        goes_on = read_one(store, k, read_ns, r) && r->visits > 0 && --r->visits > 0;
    }
    if (goes_on)
        cover_all(h, r->reached);
    stored_read_end(store);
    return goes_on;
}

/* --- questions, and other nodes -------------------------------------------------------------- */

bool history_exists(const struct account *account)
{
    struct last_value_store *store = atomic_load(&account->last_values);

    return store != NULL && atomic_load(&store->history) != NULL;
}

bool history_keeps(const struct account *account, struct bytes subject)
{
    struct last_value_store *store = read_store(account);
    bool keeps = keeping_rule(store, subject) != NULL;

    stored_read_end(store);
    return keeps;
}

bool history_replaces_value(const struct account *account, struct bytes subject, bool has_id)
{
    struct last_value_store *store = atomic_load(&account->last_values);

    return keeping_rule(store, subject) != NULL &&
           (has_id ||
            table_find(&store->history->subjects, bytes_hash(subject), has_name, &subject) != NULL);
}

void history_note_head(struct account *account, struct position head, uint64_t wall_ns)
{
    struct last_value_store *store = lock_store(account, 0);

    note_hole(store->history, get_source(store->history, head.source, wall_ns), head.time_ns);
    stored_write_end(store);
}

uint32_t history_copy_heads(const struct account *account, struct position out[HISTORY_SOURCES_MAX])
{
    struct last_value_store *store = read_store(account);
    const struct history *h = store->history;
    uint32_t count = 0;

    for (uint32_t i = 0; i < h->source_count; i++) {
        if (h->sources[i].head.time_ns != 0 && (h->sources[i].head.source & HISTORY_LOCAL) == 0)
            out[count++] = h->sources[i].head;
    }
    stored_read_end(store);
    return count;
}

bool history_knows(const struct account *account, uint32_t source)
{
    struct last_value_store *store = read_store(account);
    const struct history *h = store->history;
    int shift = (source & HISTORY_LOCAL) != 0 ? 0 : HISTORY_NODE_SHIFT;
    bool knows = false;

    for (uint32_t i = 0; i < h->source_count && !knows; i++)
        knows = h->sources[i].head.source >> shift == source >> shift;
    stored_read_end(store);
    return knows;
}

void history_copy_progress(const struct account *account, struct history_progress *out)
{
    struct last_value_store *store = read_store(account);
    const struct history_progress *progress = &store->history->progress;

    memcpy(&out->missing, &progress->missing, event_id_bytes(&progress->missing));
    memcpy(&out->settled, &progress->settled, event_id_bytes(&progress->settled));
    stored_read_end(store);
}

void history_cover_all(const struct account *account, struct event_id *id)
{
    struct last_value_store *store = read_store(account);

    cover_all(store->history, id);
    stored_read_end(store);
}

/* --- for the store --------------------------------------------------------------------------- */

struct history *history_new(void)
{
    return calloc(1, sizeof(struct history));
}

bool history_evict(struct last_value_store *store)
{
    if (store->kept_count == 0)
        return false;
    remove_kept(
        store, (struct kept *)tree_after(store->history->by_number, compare_number, &(uint64_t){0}),
        true);
    return true;
}

bool history_tick(struct last_value_store *store)
{
    struct history *h = store->history;
    struct tree_node *first = tree_after(h->by_expiry, compare_expiry, &(struct kept){0});

    if (store->now_ns >= h->settles_ns) {
        h->settles_ns = store->now_ns + SETTLE_NS;
        h->progress.settled = h->settling;
        cover_all(h, &h->settling);
    }
    if (first == NULL || (KEPT_OF(first, by_expiry)->expires_ns > (uint64_t)store->now_ns &&
                          atomic_load(&store->rule_count) > 0))
        return false;
    remove_kept(store, KEPT_OF(first, by_expiry), true);
    return true;
}

void history_free(struct last_value_store *store)
{
    if (store->history == NULL)
        return;
    while (history_evict(store))
        continue;
    table_fini(&store->history->subjects);
    free(store->history);
}
