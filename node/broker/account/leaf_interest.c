#include "node/broker/account/leaf_interest.h"

#include "lib/base/list.h"
#include "lib/base/text.h"
#include "node/broker/account/account.h"

#include <assert.h>
#include <stdlib.h>

#define INLINE_WORDS 2
#define WORD_BITS 32

/* The properties of a source that leaf_view_learns() looks at. 0: a client of this node. */
enum { WITH_ORIGIN = 1, FROM_HUB = 2, FROM_NODE = 4, FROM_CONFIGURATION = 8 };

/* A *share* counts the subscriptions of an entry that have the same kind of source. Those with an origin are counted
 * twice: in the sum of their kind, and under their origin. For example, the leaf nodes A and B have 2 and 3 members
 * of a queue group. The shares are then (sum, 5), (A, 2) and (B, 3), and A is told 5 - 2 = 3. So a connection only
 * subtracts its own share, however many other connections there are. */
struct share {
    uint64_t origin;  /* 0: the sum */
    uint64_t hub_cid; /* only for ring subjects */
    uint32_t kind;
    uint32_t members;
};

struct leaf_interest_entry {
    struct leaf_interest_entry *older;
    struct leaf_interest_entry *newer;
    struct share *shares; /* sorted, so the sums come first */
    /* The interest that each connection has told, by its slot: a bit, or a weight. Home shard only. */
    union {
        uint32_t words[INLINE_WORDS];
        uint32_t *more; /* if <word_count> is above INLINE_WORDS */
    } told;
    uint32_t word_count;
    uint32_t share_count;
    uint32_t clients; /* the share of kind 0; most entries have no other, and need no array */
    uint32_t refs;    /* connections that have told of it, or have taken it */
    uint16_t pattern_len;
    uint16_t queue_len;
    bool has_weights; /* <told> has a word for each connection, not a bit; home shard only */
    bool is_position; /* it may be the <position> of a view */
    char text[];      /* pattern, queue group */
};

static struct interest_change name_of(const struct leaf_interest_entry *e)
{
    return (struct interest_change){.pattern = bytes_of(e->text, e->pattern_len),
                                    .queue = bytes_of(e->text + e->pattern_len, e->queue_len)};
}

/* --- the list of changes ---------------------------------------------------------------------- */

static void set_position(struct leaf_interest *in, struct leaf_view *view,
                         struct leaf_interest_entry *e)
{
    view->position = e;
    if (e != NULL)
        e->is_position = true;
    else
        in->has_idle_views = true;
}

static void wake_view(struct leaf_interest *in, struct leaf_view *view,
                      struct leaf_interest_entry *e)
{
    set_position(in, view, e);
    atomic_store_explicit(&view->is_behind, true, memory_order_relaxed);
    atomic_store_explicit(view->has_changes, true, memory_order_release);
}

/* Makes <e> the newest entry, and wakes the connections that were up to date. */
static void append_entry(struct leaf_interest *in, struct leaf_interest_entry *e)
{
    QUEUE_ADD(in, e);
    if (!in->has_idle_views)
        return;
    in->has_idle_views = false;
    for (struct leaf_view *view = in->views; view != NULL; view = view->next) {
        if (view->position == NULL)
            wake_view(in, view, e);
    }
}

/* Takes <e> out of the list. Connections that would have looked at it next move on to its successor. */
static void unlink_entry(struct leaf_interest *in, struct leaf_interest_entry *e)
{
    for (struct leaf_view *view = in->views; e->is_position && view != NULL; view = view->next) {
        if (view->position == e)
            set_position(in, view, e->newer);
    }
    e->is_position = false;
    QUEUE_REMOVE(in, e);
}

/* --- entries ---------------------------------------------------------------------------------- */

static bool is_entry_for(const void *item, const void *key)
{
    struct interest_change name = name_of(item);

    return interest_change_is_about(&name, key);
}

static struct leaf_interest_entry *find_entry(const struct leaf_interest *in, struct bytes pattern,
                                              struct bytes queue)
{
    return table_find(&in->entries, interest_change_hash(pattern, queue), is_entry_for,
                      &(struct interest_change){.pattern = pattern, .queue = queue});
}

/* Returns NULL when out of memory. */
static struct leaf_interest_entry *add_entry(struct leaf_interest *in, struct bytes pattern,
                                             struct bytes queue)
{
    struct leaf_interest_entry *e = malloc(sizeof *e + pattern.len + queue.len);

    if (e == NULL)
        return NULL;
    assert(pattern.len <= UINT16_MAX && queue.len <= UINT16_MAX);
    *e = (struct leaf_interest_entry){.word_count = INLINE_WORDS,
                                      .pattern_len = (uint16_t)pattern.len,
                                      .queue_len = (uint16_t)queue.len,
                                      .has_weights = queue.len > 0};
    text_append(text_append(e->text, pattern), queue);
    if (!table_add(&in->entries, interest_change_hash(pattern, queue), e)) {
        free(e);
        return NULL;
    }
    append_entry(in, e);
    return e;
}

static void free_entry(struct leaf_interest_entry *e)
{
    if (e->word_count > INLINE_WORDS)
        free(e->told.more);
    free(e->shares);
    free(e);
}

static void drop_if_unused(struct leaf_interest *in, struct leaf_interest_entry *e)
{
    struct interest_change name = name_of(e);

    if (e->clients > 0 || e->share_count > 0 || e->refs > 0)
        return;
    unlink_entry(in, e);
    table_remove(&in->entries, interest_change_hash(name.pattern, name.queue), e);
    free_entry(e);
}

void leaf_interest_fini(struct leaf_interest *in)
{
    struct leaf_interest_entry *e;

    assert(in->views == NULL);
    for (uint32_t at = 0; (e = table_next(&in->entries, &at)) != NULL;)
        free_entry(e);
    table_fini(&in->entries);
    in->oldest = in->newest = NULL;
}

/* --- shares ----------------------------------------------------------------------------------- */

static struct share share_of(const struct interest_source *source, struct bytes pattern)
{
    return (struct share){.origin = source->origin,
                          .hub_cid = interest_is_for_rings(pattern) ? source->hub_cid : 0,
                          .kind = (source->origin != 0 ? WITH_ORIGIN : 0u) |
                                  (source->is_hub ? FROM_HUB : 0u) |
                                  (source->is_node ? FROM_NODE : 0u) |
                                  (source->is_configured ? FROM_CONFIGURATION : 0u),
                          .members = source->members};
}

static struct share sum_of(struct share share)
{
    share.origin = 0;
    return share;
}

static bool is_before(const struct share *a, const struct share *b)
{
    /* An empty list has no share to compare: NOLINTNEXTLINE(clang-analyzer-core.NullDereference) */
    if (a->origin != b->origin)
        return a->origin < b->origin;
    return a->kind != b->kind ? a->kind < b->kind : a->hub_cid < b->hub_cid;
}

/* Returns the index of the first share that is not before <key>. */
static uint32_t search_share(const struct leaf_interest_entry *e, const struct share *key)
{
    uint32_t low = 0;

    for (uint32_t high = e->share_count; low < high;) {
        uint32_t middle = low + (high - low) / 2;

        if (is_before(&e->shares[middle], key))
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static bool add_share(struct leaf_interest_entry *e, struct share share)
{
    uint32_t at = search_share(e, &share);
    struct share *shares;

    if (at < e->share_count && !is_before(&share, &e->shares[at])) {
        e->shares[at].members += share.members;
        return true;
    }
    shares = realloc(e->shares, ((size_t)e->share_count + 1) * sizeof *shares);
    if (shares == NULL)
        return false;
    memmove(shares + at + 1, shares + at, (e->share_count - at) * sizeof *shares);
    shares[at] = share;
    e->shares = shares;
    e->share_count++;
    return true;
}

static void remove_share(struct leaf_interest_entry *e, struct share share)
{
    uint32_t at = search_share(e, &share);
    struct share *fewer = NULL;

    if (at == e->share_count || is_before(&share, &e->shares[at]))
        return;
    e->shares[at].members -= share.members;
    if (e->shares[at].members > 0)
        return;
    e->share_count--;
    memmove(e->shares + at, e->shares + at + 1, (e->share_count - at) * sizeof share);
    if (e->share_count == 0)
        free(e->shares);
    else if ((fewer = realloc(e->shares, e->share_count * sizeof share)) == NULL)
        return;
    e->shares = fewer;
}

static bool add_members(struct leaf_interest_entry *e, struct share share)
{
    if (share.kind == 0) {
        e->clients += share.members;
        return true;
    }
    if (!add_share(e, share))
        return false;
    if (share.origin == 0 || add_share(e, sum_of(share)))
        return true;
    remove_share(e, share);
    return false;
}

/* Without a queue group, a weight changes only if this number does. */
static uint32_t count_sources(const struct leaf_interest_entry *e)
{
    uint32_t count = e->share_count + (e->clients > 0);

    for (uint32_t i = 0; i < e->share_count && e->shares[i].origin == 0; i++)
        count += e->shares[i].members;
    return count;
}

static void note_change(struct leaf_interest *in, struct leaf_interest_entry *e,
                        uint32_t sources_before)
{
    if (e->queue_len > 0 || count_sources(e) != sources_before) {
        unlink_entry(in, e);
        append_entry(in, e);
    }
}

bool leaf_interest_add(struct leaf_interest *in, struct bytes pattern, struct bytes queue,
                       const struct interest_source *source)
{
    struct leaf_interest_entry *known = find_entry(in, pattern, queue);
    struct leaf_interest_entry *e = known != NULL ? known : add_entry(in, pattern, queue);
    uint32_t sources;

    if (e == NULL)
        return false;
    sources = count_sources(e);
    if (!add_members(e, share_of(source, pattern))) {
        drop_if_unused(in, e);
        return false;
    }
    if (known != NULL)
        note_change(in, e, sources);
    return true;
}

void leaf_interest_remove(struct leaf_interest *in, struct bytes pattern, struct bytes queue,
                          const struct interest_source *source)
{
    struct leaf_interest_entry *e = find_entry(in, pattern, queue);
    struct share share = share_of(source, pattern);
    uint32_t sources;

    if (e == NULL)
        return;
    sources = count_sources(e);
    if (share.kind == 0)
        e->clients -= share.members;
    else
        remove_share(e, share);
    if (share.origin != 0)
        remove_share(e, sum_of(share));
    note_change(in, e, sources);
    drop_if_unused(in, e);
}

/* --- what a connection learns ----------------------------------------------------------------- */

/* Returns the members of <share> if the connection learns of this kind of source, or else 0. The share's origin is
 * ignored here, because weight_for() subtracts the connection's own shares. "origin ^ 2" stands for any other
 * origin; it is never 0, since origins are odd. */
static uint32_t learned_members(const struct leaf_view *view, const struct share *share,
                                struct bytes pattern)
{
    struct interest_source source = {.origin = share->kind & WITH_ORIGIN ? view->origin ^ 2 : 0,
                                     .is_hub = (share->kind & FROM_HUB) != 0,
                                     .is_node = (share->kind & FROM_NODE) != 0,
                                     .is_configured = (share->kind & FROM_CONFIGURATION) != 0,
                                     .hub_cid = share->hub_cid};

    return share->members > 0 && leaf_view_learns(view, &source, pattern) ? share->members : 0;
}

/* Returns the weight that the connection should announce: all sums, minus what has come from its own cluster. */
static uint32_t weight_for(const struct leaf_view *view, const struct leaf_interest_entry *e)
{
    struct bytes pattern = name_of(e).pattern;
    uint32_t clients = e->queue_len > 0 ? e->clients : e->clients > 0;
    uint32_t weight;

    if (view->is_withdrawn)
        return 0;
    weight = learned_members(view, &(struct share){.members = clients}, pattern);
    for (uint32_t i = 0; i < e->share_count && e->shares[i].origin == 0; i++)
        weight += learned_members(view, &e->shares[i], pattern);
    for (uint32_t i = search_share(e, &(struct share){.origin = view->origin});
         i < e->share_count && e->shares[i].origin == view->origin; i++)
        weight -= learned_members(view, &e->shares[i], pattern);
    return e->queue_len > 0 ? weight : weight > 0;
}

/* Returns how many connections <told> has room for. */
static uint32_t slot_count(const struct leaf_interest_entry *e)
{
    return e->has_weights ? e->word_count : e->word_count * WORD_BITS;
}

static uint32_t told_weight(const struct leaf_interest_entry *e, uint32_t slot)
{
    const uint32_t *words = e->word_count > INLINE_WORDS ? e->told.more : e->told.words;

    if (slot >= slot_count(e))
        return 0;
    return e->has_weights ? words[slot] : words[slot / WORD_BITS] >> slot % WORD_BITS & 1;
}

/* Replaces <told> with <count> words. With <has_weights>, each bit becomes a word. */
static bool grow_words(struct leaf_interest_entry *e, uint32_t count, bool has_weights)
{
    uint32_t *words = calloc(count, sizeof *words);

    if (words == NULL)
        return false;
    memcpy(words, e->word_count > INLINE_WORDS ? e->told.more : e->told.words,
           e->word_count * sizeof *words);
    for (uint32_t slot = 0; has_weights != e->has_weights && slot < count; slot++)
        words[slot] = told_weight(e, slot);
    if (e->word_count > INLINE_WORDS)
        free(e->told.more);
    e->told.more = words;
    e->word_count = count;
    e->has_weights = has_weights;
    return true;
}

bool leaf_interest_note_told(struct leaf_view *view, struct leaf_change *change)
{
    struct leaf_interest_entry *e = change->entry;
    uint32_t weight = change->what.weight;
    uint32_t at, *words;

    if (weight == change->what.told)
        return true;
    if (weight > 1 && !e->has_weights && !grow_words(e, slot_count(e), true))
        return false;
    at = e->has_weights ? view->slot : view->slot / WORD_BITS;
    if (at >= e->word_count && !grow_words(e, at + at / 4 + 2, e->has_weights))
        return false;
    words = e->word_count > INLINE_WORDS ? e->told.more : e->told.words;
    words[at] = e->has_weights ? weight : words[at] ^ UINT32_C(1) << view->slot % WORD_BITS;
    view->told_count -= change->is_told;
    change->is_told = weight > 0;
    view->told_count += change->is_told;
    return true;
}

/* --- connections ------------------------------------------------------------------------------ */

void leaf_interest_attach(struct leaf_interest *in, struct leaf_view *view)
{
    struct leaf_view **at = &in->views;

    for (view->slot = 0; *at != NULL && (*at)->slot == view->slot; at = &(*at)->next)
        view->slot++;
    view->next = *at;
    *at = view;
    leaf_interest_rewind(in, view);
}

void leaf_interest_detach(struct leaf_interest *in, struct leaf_view *view)
{
    struct leaf_view **at = &in->views;

    assert(view->told_count == 0);
    while (*at != view)
        at = &(*at)->next;
    *at = view->next;
}

void leaf_interest_rewind(struct leaf_interest *in, struct leaf_view *view)
{
    wake_view(in, view, in->oldest);
}

/* An entry that the connection has told of has its reference already. */
static void take_entry(const struct leaf_view *view, struct leaf_interest_entry *e,
                       struct leaf_change *out)
{
    out->entry = e;
    out->what = name_of(e);
    out->what.weight = weight_for(view, e);
    out->what.told = told_weight(e, view->slot);
    out->is_told = out->what.told > 0;
    e->refs += !out->is_told;
}

uint32_t leaf_interest_take(struct leaf_interest *in, struct leaf_view *view,
                            struct leaf_change *out, uint32_t max)
{
    struct leaf_interest_entry *e = view->position;
    uint32_t count = 0;

    for (; e != NULL && count < max; e = e->newer)
        take_entry(view, e, &out[count++]);
    if (view->is_withdrawn && view->told_count == 0)
        e = NULL;
    set_position(in, view, e);
    view->has_failed |= in->is_incomplete;
    atomic_store_explicit(&view->is_behind, e != NULL, memory_order_relaxed);
    return count;
}

bool leaf_interest_take_subject(struct leaf_interest *in, struct leaf_view *view,
                                struct bytes pattern, struct leaf_change *out)
{
    struct leaf_interest_entry *e = find_entry(in, pattern, bytes_of("", 0));

    if (e != NULL)
        take_entry(view, e, out);
    return e != NULL;
}

void leaf_interest_release(struct leaf_interest *in, const struct leaf_change *changes,
                           uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        changes[i].entry->refs -= !changes[i].is_told;
        drop_if_unused(in, changes[i].entry);
    }
}

void leaf_interest_check(const struct leaf_interest *in)
{
    uint64_t refs = 0;
    uint32_t count = 0;

    table_check(&in->entries);
    for (const struct leaf_interest_entry *e = in->oldest; e != NULL; e = e->newer) {
        assert(count_sources(e) > 0 || e->refs > 0);
        for (uint32_t i = 0; i < e->share_count; i++)
            assert(e->shares[i].members > 0 &&
                   (i == 0 || is_before(&e->shares[i - 1], &e->shares[i])));
        refs += e->refs;
        count++;
    }
    for (const struct leaf_view *view = in->views; view != NULL; view = view->next) {
        assert(view->position == NULL ? in->has_idle_views
                                      : view->position->is_position && view->is_behind);
        refs -= view->told_count;
    }
    assert(refs == 0 && count == table_count(&in->entries));
}
