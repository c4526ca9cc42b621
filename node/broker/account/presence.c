#include "node/broker/account/presence.h"

#include "lib/base/clock.h"
#include "lib/base/log.h"
#include "node/broker/account/last_value_store.h"

#include <stdlib.h>

#define LINGER_NS (10 * CLOCK_NS_A_SECOND) /* so that slow links learn that a subject is free */
#define HOLD_BYTES 24
#define MEMORY_SHARE 8

const char *const value_end_names[VALUE_ENDS] = {"expired", "evicted", "client_gone", "node_lost"};

/* A place in a tree. */
struct place {
    struct tree_node node; /* first */
    struct age_key key;    /* its <change> is 0 outside the tree */
};

/* A subject that has holders, or has had some lately, or whose value waits for one. */
struct held {
    struct place changed[HOLD_DIRECTIONS]; /* first */
    struct place due;
    uint32_t holders[HOLD_DIRECTIONS];
    enum value_end why;
    bool lingers; /* its grace time is over */
    uint16_t subject_len;
    char subject[];
};

/* A connection. */
struct holder {
    struct holder *next; /* among those that have left */
    uint64_t cid;
    enum hold_direction direction; /* HOLDS_UP counts in both */
    enum value_end why;
    uint32_t released;  /* for table_next(), after it has left */
    struct table holds; /* struct held */
};

struct presence {
    struct table subjects; /* struct held */
    struct table holders;
    struct holder *left;
    struct tree_node *changed[HOLD_DIRECTIONS];
    struct tree_node *due;
    uint64_t number;                     /* of the last place */
    uint64_t forgotten[HOLD_DIRECTIONS]; /* the latest change of a subject that was freed */
    uint64_t bytes;
    bool has_changes;
};

/* --- subjects -------------------------------------------------------------------------------- */

static struct bytes subject_of(const struct held *h)
{
    return bytes_of(h->subject, h->subject_len);
}

static bool has_subject(const void *item, const void *key)
{
    return bytes_equal(subject_of(item), *(const struct bytes *)key);
}

static struct held *find_held(const struct table *table, struct bytes subject)
{
    return table_find(table, bytes_hash(subject), has_subject, &subject);
}

static int compare_place(const void *key, const struct tree_node *node)
{
    return age_key_compare(key, &((const struct place *)node)->key);
}

static void leave_place(struct tree_node **root, struct place *place)
{
    if (place->key.change != 0)
        tree_remove(root, compare_place, &place->key);
    place->key.change = 0;
}

static void take_place(struct presence *p, struct tree_node **root, struct place *place,
                       int64_t time_ns)
{
    leave_place(root, place);
    place->key = (struct age_key){time_ns, ++p->number};
    tree_add(root, &place->node, compare_place, &place->key);
}

static void tick_at(struct last_values *all, int64_t due_ns)
{
    uint64_t before_ns = presence_next_due(all);

    while ((uint64_t)due_ns < before_ns &&
           !atomic_compare_exchange_weak(&all->presence_due_ns, &before_ns, (uint64_t)due_ns))
        continue;
}

static void look_again(struct last_value_store *store, struct held *h, int64_t wait_ns)
{
    take_place(store->presence, &store->presence->due, &h->due, store->now_ns + wait_ns);
    tick_at(store->all, h->due.key.time_ns);
}

static void begin_grace(struct last_value_store *store, struct held *h)
{
    h->lingers = false;
    look_again(store, h, stored_grace_ns(store, subject_of(h)));
}

static bool has_room(const struct last_value_store *store)
{
    uint64_t memory = atomic_load_explicit(&store->all->memory_bytes, memory_order_relaxed);
    uint64_t bytes = store->presence == NULL ? 0 : store->presence->bytes;

    return bytes < store->bytes_max && (memory == 0 || bytes < memory / MEMORY_SHARE);
}

/* Finds or adds a subject. NULL if there is no room. */
static struct held *get_held(struct last_value_store *store, struct bytes subject)
{
    struct held *h;

    if (store->presence == NULL && (store->presence = calloc(1, sizeof *store->presence)) == NULL)
        return NULL;
    h = find_held(&store->presence->subjects, subject);
    if (h != NULL || subject.len > LAST_VALUE_SUBJECT_MAX || !has_room(store))
        return h;
    h = calloc(1, sizeof *h + subject.len);
    if (h == NULL || !table_add(&store->presence->subjects, bytes_hash(subject), h)) {
        free(h);
        return NULL;
    }
    h->subject_len = (uint16_t)subject.len;
    memcpy(h->subject, subject.data, subject.len);
    store->presence->bytes += sizeof *h + subject.len;
    begin_grace(store, h);
    return h;
}

static void forget_held(struct presence *p, struct held *h)
{
    for (int d = 0; d < HOLD_DIRECTIONS; d++) {
        if (h->changed[d].key.change > p->forgotten[d])
            p->forgotten[d] = h->changed[d].key.change;
        leave_place(&p->changed[d], &h->changed[d]);
    }
    table_remove(&p->subjects, bytes_hash(subject_of(h)), h);
    p->bytes -= sizeof *h + h->subject_len;
    free(h);
}

/* --- holders --------------------------------------------------------------------------------- */

static bool has_cid(const void *item, const void *key)
{
    return ((const struct holder *)item)->cid == *(const uint64_t *)key;
}

static uint32_t hash_of(uint64_t cid)
{
    return bytes_hash(bytes_of((const char *)&cid, sizeof cid));
}

static struct holder *find_holder(const struct last_value_store *store, uint64_t cid)
{
    return store->presence == NULL
               ? NULL
               : table_find(&store->presence->holders, hash_of(cid), has_cid, &cid);
}

/* NULL when out of memory. */
static struct holder *get_holder(struct last_value_store *store, uint64_t cid,
                                 enum hold_direction direction)
{
    struct holder *holder = find_holder(store, cid);

    if (holder != NULL || (holder = malloc(sizeof *holder)) == NULL)
        return holder;
    *holder = (struct holder){.cid = cid, .direction = direction};
    if (table_add(&store->presence->holders, hash_of(cid), holder))
        return holder;
    free(holder);
    return NULL;
}

/* Counts a hold that <holder> has begun or ended. */
static void count_hold(struct last_value_store *store, const struct holder *holder, struct held *h,
                       bool is_held)
{
    struct presence *p = store->presence;

    p->bytes = is_held ? p->bytes + HOLD_BYTES : p->bytes - HOLD_BYTES;
    for (unsigned d = holder->direction; d < HOLD_DIRECTIONS; d++) {
        if (is_held ? h->holders[d]++ > 0 : --h->holders[d] > 0)
            continue;
        take_place(p, &p->changed[d], &h->changed[d], 0);
        p->has_changes = true;
        tick_at(store->all, 0);
    }
    if (!is_held)
        h->why = holder->why;
    if (h->holders[HOLDS_DOWN] == 0 || (is_held && stored_find(store, subject_of(h)) == NULL))
        begin_grace(store, h);
}

static void hold(struct last_value_store *store, uint64_t cid, enum hold_direction direction,
                 struct bytes subject)
{
    struct held *h = get_held(store, subject);
    struct holder *holder = h == NULL ? NULL : get_holder(store, cid, direction);

    if (holder != NULL && find_held(&holder->holds, subject) != NULL)
        return;
    if (holder != NULL && has_room(store) && table_add(&holder->holds, bytes_hash(subject), h)) {
        count_hold(store, holder, h, true);
    } else {
        log_ratelimited(LOG_WARN, "last_value.not_held", "account=\"%s\" subject=\"%.*s\"",
                        store->account->name, (int)(subject.len < 200 ? subject.len : 200),
                        subject.data);
    }
}

static void release(struct last_value_store *store, uint64_t cid, struct bytes subject,
                    enum value_end why)
{
    struct holder *holder = find_holder(store, cid);
    struct held *h = holder == NULL ? NULL : find_held(&holder->holds, subject);

    if (h == NULL)
        return;
    table_remove(&holder->holds, bytes_hash(subject), h);
    holder->why = why;
    count_hold(store, holder, h, false);
}

bool stored_is_held(const struct last_value_store *store, struct bytes subject)
{
    const struct held *h =
        store->presence == NULL ? NULL : find_held(&store->presence->subjects, subject);

    return h != NULL && h->holders[HOLDS_DOWN] > 0;
}

void stored_note_publisher(struct last_value_store *store, struct bytes subject, uint64_t cid)
{
    struct stored_value *v = stored_find(store, subject);
    struct held *h;

    if (v == NULL || v->payload_len == 0) {
        release(store, cid, subject, VALUE_CLIENT_GONE);
        return;
    }
    if (cid != 0)
        hold(store, cid, HOLDS_UP, subject);
    h = get_held(store, subject);
    if (h == NULL)
        stored_end(store, v, VALUE_EVICTED); /* otherwise it would stay for ever */
    else if (h->holders[HOLDS_DOWN] == 0)
        begin_grace(store, h);
}

void presence_take_change(struct account *account, uint64_t cid, enum hold_direction direction,
                          const struct hold_change *change, uint64_t now_ns)
{
    struct last_value_store *store = atomic_load(&account->last_values);

    stored_write(store, now_ns);
    if (change->is_held)
        hold(store, cid, direction, change->subject);
    else
        release(store, cid, change->subject, change->why);
    stored_write_end(store);
}

void presence_leave(struct last_values *all, const struct account *account, uint64_t cid,
                    enum value_end why)
{
    for (struct last_value_store *store = account == NULL ? all->first
                                                          : atomic_load(&account->last_values);
         store != NULL; store = account == NULL ? store->next : NULL) {
        struct holder *holder;

        stored_write(store, 0);
        holder = find_holder(store, cid);
        if (holder != NULL) {
            table_remove(&store->presence->holders, hash_of(cid), holder);
            holder->why = why;
            holder->next = store->presence->left;
            store->presence->left = holder;
            tick_at(all, 0);
        }
        stored_write_end(store);
    }
}

enum hold_reading presence_read(struct account *account, enum hold_direction direction,
                                struct hold_cursor *cursor, struct hold_change *change, char *text)
{
    struct last_value_store *store = atomic_load(&account->last_values);
    enum hold_reading result = HOLDS_ARE_READ;
    const struct presence *p;
    const struct place *next;

    stored_read(store, 0);
    p = store->presence;
    if (p != NULL && cursor->told == 0)
        cursor->begun = p->number;
    next = p == NULL ? NULL
                     : (struct place *)tree_after(p->changed[direction], compare_place,
                                                  &(struct age_key){0, cursor->told});
    if (p != NULL && p->forgotten[direction] > cursor->told &&
        p->forgotten[direction] > cursor->begun) {
        cursor->told = 0;
        result = HOLDS_RESET;
    } else if (next != NULL) {
        const struct held *h = (const struct held *)(next - direction);

        cursor->told = next->key.change;
        memcpy(text, h->subject, h->subject_len);
        *change =
            (struct hold_change){bytes_of(text, h->subject_len), h->holders[direction] > 0, h->why};
        result = HOLDS_CHANGE;
    }
    stored_read_end(store);
    return result;
}

/* --- work without traffic -------------------------------------------------------------------- */

static void free_holder(struct holder *holder)
{
    table_fini(&holder->holds);
    free(holder);
}

/* Releases one hold of a connection that has left. */
static void release_next(struct last_value_store *store)
{
    struct holder *holder = store->presence->left;
    struct held *h = table_next(&holder->holds, &holder->released);

    if (h != NULL) {
        count_hold(store, holder, h, false);
        return;
    }
    store->presence->left = holder->next;
    free_holder(holder);
}

/* Returns true if the subject has a holder, but no value. */
static bool end_wait(struct last_value_store *store, struct held *h)
{
    struct stored_value *v = stored_find(store, subject_of(h));
    bool has_rule = stored_grace_ns(store, subject_of(h)) > 0;

    leave_place(&store->presence->due, &h->due);
    if (h->holders[HOLDS_DOWN] > 0)
        return has_rule && v == NULL;
    if (has_rule && v != NULL && v->payload_len > 0)
        stored_end(store, v, h->why);
    if (h->lingers || h->changed[HOLDS_DOWN].key.change == 0) {
        forget_held(store->presence, h);
    } else {
        h->lingers = true;
        look_again(store, h, LINGER_NS);
    }
    return false;
}

/* Moves the notices of <more> to the end of <notices>. */
static void append_notices(struct value_notices *notices, struct value_notices *more)
{
    if (more->oldest == NULL)
        return;
    *(notices->oldest == NULL ? &notices->oldest : &notices->newest->newer) = more->oldest;
    notices->newest = more->newest;
    more->oldest = NULL;
}

void presence_tick(struct last_values *all, uint64_t now_ns, last_values_is_over_fn *is_over,
                   presence_changed_fn *changed, void *arg)
{
    atomic_store(&all->presence_due_ns, UINT64_MAX);
    for (struct last_value_store *store = all->first; store != NULL; store = store->next) {
        struct presence *p;
        bool lacks_values = false;

        stored_write(store, now_ns);
        p = store->presence;
        for (bool goes_on = p != NULL; goes_on;) {
            struct place *due = (struct place *)tree_after(p->due, compare_place, &AGE_KEY_FIRST);

            if (due != NULL)
                tick_at(all, due->key.time_ns);
            if (p->left != NULL)
                release_next(store);
            else if (due != NULL && due->key.time_ns <= store->now_ns &&
                     !stored_has_many_notices(store))
                lacks_values |= end_wait(store, (struct held *)(due - HOLD_DIRECTIONS));
            else
                break;
            tick_at(all, 0);
            goes_on = !is_over(arg);
        }
        if (p != NULL && (p->has_changes || lacks_values)) {
            p->has_changes = false;
            changed(arg, store->account, lacks_values);
        }
        append_notices(&all->notices, &store->notices);
        stored_write_end(store);
    }
}

void stored_free_presence(struct last_value_store *store)
{
    struct presence *p = store->presence;
    void *item;

    append_notices(&store->all->notices, &store->notices);
    while (store->notice_bytes > 0 && (item = store->all->notices.oldest) != NULL) {
        store->all->notices.oldest = store->all->notices.oldest->newer;
        free(item);
    }
    if (p == NULL)
        return;
    for (uint32_t at = 0; (item = table_next(&p->subjects, &at)) != NULL;)
        free(item);
    for (uint32_t at = 0; (item = table_next(&p->holders, &at)) != NULL;)
        free_holder(item);
    while ((item = p->left) != NULL) {
        p->left = p->left->next;
        free_holder(item);
    }
    table_fini(&p->subjects);
    table_fini(&p->holders);
    free(p);
}

/* --- notices --------------------------------------------------------------------------------- */

void stored_add_notice(struct last_value_store *store, struct bytes subject, enum value_end why)
{
    struct last_values *all = store->all;
    struct value_notice *notice =
        store->notice_bytes < NOTICE_BYTES_MAX ? malloc(sizeof *notice + subject.len) : NULL;

    if (notice == NULL) {
        log_ratelimited(LOG_WARN, "last_value.notice_dropped", "account=\"%s\" subject=\"%.*s\"",
                        store->account->name, BYTES_ARG(subject));
        return;
    }
    *notice = (struct value_notice){
        .account = store->account, .number = ++all->number, .why = why, .subject_len = subject.len};
    memcpy(notice->subject, subject.data, subject.len);
    append_notices(&store->notices, &(struct value_notices){notice, notice});
    store->notice_bytes += sizeof *notice + subject.len;
    tick_at(all, 0);
}

struct value_notice *presence_take_notice(struct last_values *all)
{
    struct value_notice *notice = all->notices.oldest;

    if (notice != NULL) {
        struct last_value_store *store = atomic_load(&notice->account->last_values);

        all->notices.oldest = notice->newer;
        store->notice_bytes -= sizeof *notice + notice->subject_len;
        tick_at(all, 0);
    }
    return notice;
}
