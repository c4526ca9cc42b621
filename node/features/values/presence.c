#include "node/features/values/presence.h"

#include <stdlib.h>

#define LINGER_NS (10 * CLOCK_NS_PER_SEC) /* so that slow links learn that a subject is free */
#define HOLD_BYTES 24
#define HOLDS_MEMORY_PART 8
/* An end user may use this part of the room. Holds can outlive their values, so they need a share of their own. */
#define SHARE_PART 8

/* A node of a tree that is sorted by time, and then by change number. In the tree <changed>, all times are 0. */
struct place {
    struct tree_node node; /* first */
    uint64_t time_ns;
    uint64_t change; /* 0: it is outside the tree */
};

/* The presence state of one subject. After its last holder has gone, it waits twice. First comes the grace time, at
 * whose end the value is dropped. Then it *lingers*, so that links can still read that the hold has ended. */
struct held {
    struct place changed; /* first */
    struct place due;     /* the end of the present wait */
    struct subject *subject;
    struct entry_set *share; /* of the end user whose value has begun it, or NULL */
    uint32_t holders;
    uint32_t clients;   /* among these */
    enum value_end why; /* the last hold has ended */
    bool lingers;       /* its grace time is over */
};

struct holder {
    struct holder *next; /* among those that have left */
    enum holder_kind kind;
    enum value_end why;
    uint32_t released;  /* for table_next(), after it has left */
    struct table holds; /* struct held */
};

struct presence {
    struct holder *left; /* holders whose holds presence_maintain() has yet to end */
    /* Subjects, in the order in which they got their first client or lost their last. Links read this like a log. */
    struct tree_node *changed;
    struct tree_node *due; /* subjects without holders, by the end of their wait */
    uint64_t forgotten;    /* the latest change of a subject that was freed */
    uint64_t bytes;
    struct table shares;
};

/* --- subjects --------------------------------------------------------------------------------- */

static int compare_place(const void *key, const struct tree_node *node)
{
    const struct place *a = key;
    const struct place *b = (const struct place *)node;

    if (a->time_ns != b->time_ns)
        return a->time_ns < b->time_ns ? -1 : 1;
    return a->change < b->change ? -1 : a->change > b->change;
}

static struct place *place_after(struct tree_node *root, uint64_t change)
{
    return (struct place *)tree_after(root, compare_place, &(struct place){.change = change});
}

static void leave_place(struct tree_node **root, struct place *place)
{
    if (place->change != 0)
        tree_remove(root, compare_place, place);
    place->change = 0;
}

static void take_place(struct store *store, struct tree_node **root, struct place *place,
                       uint64_t time_ns)
{
    leave_place(root, place);
    place->time_ns = time_ns;
    place->change = ++store->change;
    tree_add(root, &place->node, compare_place, place);
}

static uint64_t grace_of(const struct subject *s)
{
    return s->rule == NULL ? 0 : s->rule->grace_ns;
}

static void begin_wait(struct store *store, struct held *h, bool lingers)
{
    uint64_t wait_ns = lingers ? LINGER_NS : grace_of(h->subject);

    h->lingers = lingers;
    take_place(store, &store->presence->due, &h->due, store->now_ns + wait_ns);
    store_maintain_in(store, wait_ns);
}

static uint64_t room_of(const struct store *store)
{
    return min_of(store->max.bytes, values_memory(store->node, HOLDS_MEMORY_PART));
}

/* <share> may be NULL. */
static bool has_room(const struct store *store, const struct entry_set *share)
{
    return store->presence->bytes < room_of(store) &&
           (share == NULL || share->used.bytes < room_of(store) / SHARE_PART);
}

bool presence_has_room(const struct store *store, const struct holder *holder,
                       const struct subject *s, uint64_t end_user)
{
    const struct presence *p = store->presence;

    if (p == NULL || (holder != nullptr && s->held != nullptr &&
                      table_contains(&holder->holds, bytes_hash(subject_name(s)), s->held)))
        return true;
    return has_room(store, s->held != NULL ? s->held->share : share_find(&p->shares, end_user));
}

/* Finds or adds the presence state of <s>. A new one begins its grace time. Returns NULL if there is no room. */
static struct held *get_held(struct store *store, struct subject *s)
{
    uint64_t end_user = s->value == NULL ? 0 : s->value->end_user;
    struct presence *p = store->presence;
    struct entry_set *share;

    if (p == NULL)
        p = store->presence = calloc(1, sizeof *p);
    if (s->held != NULL || p == NULL || p->bytes >= room_of(store))
        return s->held;
    share = share_get(&p->shares, end_user);
    if (has_room(store, share))
        s->held = calloc(1, sizeof *s->held);
    if (s->held == NULL)
        return NULL;
    *s->held = (struct held){.subject = s, .share = share};
    p->bytes += sizeof *s->held + s->len;
    if (share != NULL)
        share->used.bytes += sizeof *s->held + s->len;
    begin_wait(store, s->held, false);
    return s->held;
}

/* Drops the value. Then <h> lingers if a client has held it and it has not lingered yet. Otherwise it is freed. */
static void end_wait(struct store *store, struct held *h)
{
    struct presence *p = store->presence;
    struct subject *s = h->subject;

    leave_place(&p->due, &h->due);
    if (grace_of(s) > 0 && subject_has_value(s))
        store_end(store, s->value, h->why);
    if (!h->lingers && h->changed.change != 0) {
        begin_wait(store, h, true);
        return;
    }
    p->forgotten = max_of(p->forgotten, h->changed.change);
    leave_place(&p->changed, &h->changed);
    p->bytes -= sizeof *h + s->len;
    if (h->share != NULL) {
        h->share->used.bytes -= sizeof *h + s->len;
        share_release(&p->shares, h->share);
    }
    free(h);
    s->held = NULL;
    subject_release(store, s);
}

bool presence_is_held(const struct subject *s)
{
    return s != NULL && s->held != NULL && s->held->holders > 0;
}

/* --- holders ---------------------------------------------------------------------------------- */

/* Counts a hold that <holder> has begun or ended. */
static void count_hold(struct store *store, const struct holder *holder, struct held *h,
                       bool is_held)
{
    struct presence *p = store->presence;

    p->bytes = is_held ? p->bytes + HOLD_BYTES : p->bytes - HOLD_BYTES;
    if (h->share != NULL)
        h->share->used.bytes += is_held ? HOLD_BYTES : -(uint64_t)HOLD_BYTES;
    h->holders = is_held ? h->holders + 1 : h->holders - 1;
    if (holder->kind == HOLDER_CLIENT && (is_held ? h->clients++ : --h->clients) == 0) {
        take_place(store, &p->changed, &h->changed, 0);
        store_maintain_in(store, 0);
    }
    if (is_held)
        leave_place(&p->due, &h->due);
    else
        h->why = holder->why;
    if (h->holders == 0)
        begin_wait(store, h, false);
}

bool presence_hold(struct store *store, struct holder **holder, enum holder_kind kind,
                   struct subject *s)
{
    uint32_t hash = bytes_hash(subject_name(s));
    bool is_first = s->held == nullptr; /* then get_held() checks the limits */
    struct held *h = get_held(store, s);

    if (h != NULL && *holder == NULL)
        *holder = calloc(1, sizeof **holder);
    if (h != NULL && *holder != NULL) {
        (*holder)->kind = kind;
        if (table_contains(&(*holder)->holds, hash, h))
            return true;
        if ((is_first || has_room(store, kind == HOLDER_CLIENT ? h->share : NULL)) &&
            table_add(&(*holder)->holds, hash, h)) {
            count_hold(store, *holder, h, true);
            return true;
        }
    }
    log_ratelimited(LOG_WARN, "last_value.not_held", "account=\"%s\" subject=\"%.*s\"", store->name,
                    (int)min_of(s->len, 200), s->name);
    return false;
}

void presence_release(struct store *store, struct holder *holder, struct subject *s,
                      enum value_end why)
{
    if (holder == NULL || s->held == NULL ||
        !table_remove(&holder->holds, bytes_hash(subject_name(s)), s->held))
        return;
    holder->why = why;
    count_hold(store, holder, s->held, false);
}

void presence_leave(struct store *store, struct holder **holder, enum value_end why)
{
    if (*holder == NULL)
        return;
    (*holder)->why = why;
    (*holder)->next = store->presence->left;
    store->presence->left = *holder;
    *holder = NULL;
    store_maintain_in(store, 0);
}

bool presence_note_message(struct store *store, struct subject *s, struct holder **holder)
{
    bool is_done = true;

    if (!subject_has_value(s)) {
        presence_release(store, holder == NULL ? NULL : *holder, s, VALUE_CLIENT_GONE);
        return true;
    }
    if (holder != NULL)
        is_done = presence_hold(store, holder, HOLDER_CLIENT, s);
    if (get_held(store, s) == NULL)
        store_end(store, s->value, VALUE_EVICTED); /* otherwise it would stay for ever */
    else if (!presence_is_held(s))
        begin_wait(store, s->held, false);
    return is_done;
}

static void free_left_holder(struct presence *p)
{
    struct holder *holder = p->left;

    p->left = holder->next;
    table_fini(&holder->holds);
    free(holder);
}

bool presence_maintain(struct store *store)
{
    struct presence *p = store->presence;
    struct place *due = p == NULL ? NULL : place_after(p->due, 0);

    if (p != NULL && p->left != NULL) {
        struct held *h = table_next(&p->left->holds, &p->left->released);

        if (h != NULL)
            count_hold(store, p->left, h, false);
        else
            free_left_holder(p);
        return true;
    }
    if (due == NULL)
        return false;
    if (due->time_ns > store->now_ns) {
        store_maintain_in(store, due->time_ns - store->now_ns);
        return false;
    }
    end_wait(store, (struct held *)((char *)due - offsetof(struct held, due)));
    return true;
}

void presence_free(struct store *store)
{
    if (store->presence == NULL)
        return;
    while (store->presence->left != NULL)
        free_left_holder(store->presence);
    shares_free(&store->presence->shares);
    free(store->presence);
}

/* --- for links -------------------------------------------------------------------------------- */

bool presence_read(const struct store *store, struct hold_cursor *cursor,
                   struct hold_change *change)
{
    const struct place *next =
        store->presence == NULL ? NULL : place_after(store->presence->changed, cursor->announced);
    const struct held *h;

    if (next == NULL)
        return false;
    h = (const struct held *)next;
    if (cursor->announced == 0)
        cursor->begun = store->change;
    cursor->announced = next->change;
    *change = (struct hold_change){h->subject, h->clients > 0, h->why};
    return true;
}

bool presence_has_outrun(const struct store *store, const struct hold_cursor *cursor)
{
    return cursor->announced != 0 &&
           store->presence->forgotten > max_of(cursor->announced, cursor->begun);
}
