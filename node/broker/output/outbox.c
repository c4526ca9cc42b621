#include "node/broker/output/outbox.h"

#include "lib/base/minmax.h"
#include "lib/base/poison.h"

#include <assert.h>
#include <stdlib.h>

#define POOLED_SLICES_MAX 32 /* of one outbox */
#define SLAB_SLICES_MAX 1024

/* --- slices ----------------------------------------------------------------------------------- */

/* Returns NULL when out of memory. */
static struct slice *take_from_pool(struct slice_pool *pool)
{
    struct slice *s = pool->spare;

    if (s == NULL) {
        s = calloc(1, sizeof *s);
        pool->count += s != NULL;
        return s;
    }
    UNPOISON(s, sizeof *s);
    pool->spare = s->next;
    pool->spare_count--;
    return s;
}

void slice_pool_trim(struct slice_pool *pool, size_t max)
{
    for (; pool->spare != NULL && max-- > 0; pool->count--)
        free(take_from_pool(pool));
}

static struct block *slab_of(struct slice *s)
{
    return (struct block *)(void *)((char *)s - s->slab_offset);
}

/* Each slice holds a reference to its slab. Slabs grow with the backlog. Returns NULL when out of memory. */
__attribute__((noinline)) static struct slice *take_from_slab(const struct outbox *o,
                                                              struct slice_pool *pool)
{
    struct block *slab;
    struct slice *s;

    assert(o->last != NULL);
    slab = o->last->slab_offset == 0 ? NULL : slab_of(o->last);
    if (slab != NULL && slab->used < slab->capacity)
        block_ref(slab);
    else
        slab = block_take(o->last->block->pool,
                          min_of(o->slice_count / 4, SLAB_SLICES_MAX) * sizeof *s);
    if (slab == NULL)
        return NULL;
    s = (struct slice *)(void *)(slab->data + slab->used);
    s->slab_offset = (uint32_t)((char *)s - (char *)slab);
    slab->used += (uint32_t)sizeof *s;
    pool->in_slabs++;
    return s;
}

/* Returns the next slice for <o>, of which only <slab_offset> is set. NULL when out of memory. */
static inline struct slice *slice_take(const struct outbox *o, struct slice_pool *pool)
{
    return o->slice_count < POOLED_SLICES_MAX ? take_from_pool(pool) : take_from_slab(o, pool);
}

static bool has_long_sid(const struct slice *s)
{
    return s->sid_len > sizeof s->sid.text;
}

static struct bytes slice_sid(const struct slice *s)
{
    return bytes_of(has_long_sid(s) ? s->sid.block->data : s->sid.text, s->sid_len);
}

static inline void slice_drop(struct slice_pool *pool, struct slice *s)
{
    if (has_long_sid(s))
        block_unref(s->sid.block);
    block_unref(s->block);
    if (s->slab_offset != 0) {
        pool->in_slabs--;
        block_unref(slab_of(s));
        return;
    }
    s->next = pool->spare;
    pool->spare = s;
    pool->spare_count++;
    POISON(&s->block, sizeof *s - offsetof(struct slice, block)); /* LeakSanitizer follows <next> */
}

static struct template_head read_template_head(const char *at)
{
    struct template_head head;

    memcpy(&head, at, sizeof head);
    return head;
}

/* --- appending -------------------------------------------------------------------------------- */

static void add_slice(struct outbox *o, struct slice *s)
{
    s->next = NULL;
    if (o->last == NULL)
        o->first = s;
    else
        o->last->next = s;
    o->last = s;
    o->pending += s->len;
    o->slice_count++;
}

/* A template has only whole messages, so its slices can always be merged. */
static bool append_template(struct outbox *o, struct slice_pool *slices, const struct piece *piece)
{
    struct bytes sid = piece->sid;
    size_t len = piece->len - piece->template_count * sizeof(struct template_head) +
                 piece->template_count * sid.len;
    struct slice *s = o->last;
    struct block *long_sid = NULL;

    if (s != NULL && s->sid_len == sid.len && s->data + s->template_len == piece->data &&
        s->block == piece->block && bytes_equal(slice_sid(s), sid)) {
        s->template_len += piece->len;
        s->len += (uint32_t)len;
        o->pending += len;
        return true;
    }
    /* The slice needs its own copy of the sid, since it can outlive the subscription. */
    if (sid.len > sizeof s->sid.text &&
        (long_sid = block_take(piece->block->pool, sid.len)) == NULL)
        return false;
    s = slice_take(o, slices);
    if (s == NULL) {
        if (long_sid != NULL)
            block_unref(long_sid);
        return false;
    }
    block_ref(piece->block);
    *s = (struct slice){.block = piece->block,
                        .data = piece->data,
                        .len = (uint32_t)len,
                        .slab_offset = s->slab_offset,
                        .is_end = true,
                        .sid_len = (uint16_t)sid.len,
                        .template_len = piece->len,
                        .sid.block = long_sid};
    memcpy(long_sid != NULL ? long_sid->data : s->sid.text, sid.data, sid.len);
    add_slice(o, s);
    return true;
}

bool outbox_append(struct outbox *o, struct slice_pool *slices, const struct piece *piece,
                   bool is_end)
{
    struct slice *s = o->last;

    if (piece->template_count > 0)
        return append_template(o, slices, piece);
    /* The end of a message may only give way to a later end. Otherwise outbox_move() might find none. */
    if (s != NULL && s->data + s->len == piece->data && s->block == piece->block &&
        s->sid_len == 0 && (is_end || !s->is_end)) {
        s->len += piece->len;
        s->is_end = is_end;
        o->pending += piece->len;
        return true;
    }
    s = slice_take(o, slices);
    if (s == NULL)
        return false;
    block_ref(piece->block);
    s->block = piece->block;
    s->data = piece->data;
    s->len = piece->len;
    s->is_end = is_end;
    s->is_marked = false;
    s->sid_len = 0;
    add_slice(o, s);
    return true;
}

struct block *outbox_reserve(const struct outbox *o, struct block_pool *blocks, size_t len)
{
    struct block *b = o->last == NULL ? NULL : o->last->block;

    if (b != NULL && b->audience == AUDIENCE_PRIVATE) {
        if (b->capacity - b->used >= len) {
            block_ref(b);
            return b;
        }
        /* Only what is still unwritten counts, so that a steady small backlog keeps small blocks. Doubling would need
         * so many blocks that messages to a thousand separate subjects cost half as much CPU time again. But on a
         * full node, the empty room of thousands of receivers would cause evictions. */
        size_t room = blocks->is_scarce ? o->pending / 4 : 4 * min_of(b->used, o->pending);

        if (len <= OUTBOX_SHORT_BYTES)
            len = max_of(len, min_of(room, OUTBOX_PRIVATE_BYTES_MAX));
    }
    b = block_take(blocks, len);
    if (b != NULL)
        b->audience = AUDIENCE_PRIVATE;
    return b;
}

bool outbox_append_copy(struct outbox *o, struct slice_pool *slices, struct block_pool *blocks,
                        struct bytes text, bool is_end)
{
    struct block *b = text.len == 0 ? NULL : outbox_reserve(o, blocks, text.len);
    struct piece copy = {.block = b, .len = (uint32_t)text.len};
    bool is_appended;

    if (b == NULL)
        return text.len == 0;
    copy.data = memcpy(b->data + b->used, text.data, text.len);
    b->used += copy.len;
    is_appended = outbox_append(o, slices, &copy, is_end);
    block_unref(b);
    return is_appended;
}

/* --- writing ---------------------------------------------------------------------------------- */

/* The state of outbox_gather(). */
struct gathering {
    struct iovec *next; /* the first unused entry */
    struct iovec *end;
    char *room; /* the unused rest of the scratch buffer */
    size_t room_bytes;
    bool is_copying; /* the last entry ends at <room> */
};

/* Adds <text> as a copy if <prefers_copy> and it fits, or else as an entry of its own. False if no entry is left. */
static inline bool gather_text(struct gathering *g, struct bytes text, bool prefers_copy)
{
    bool copies = prefers_copy && text.len <= OUTBOX_SHORT_BYTES && text.len <= g->room_bytes;

    if (!(copies && g->is_copying)) {
        if (g->next == g->end)
            return false;
        *g->next++ = (struct iovec){.iov_base = copies ? g->room : (void *)(uintptr_t)text.data};
    }
    g->next[-1].iov_len += text.len;
    g->is_copying = copies;
    if (copies) {
        g->room = mempcpy(g->room, text.data, text.len);
        g->room_bytes -= text.len;
    }
    return true;
}

/* Copies whole messages of a template behind the last copy, while they are short and fit. Returns the next head. This
 * loop does the work for each message and subscriber, so it uses copies of a constant size where it can. These write
 * beyond their text, and read beyond it only within the same message. */
static const char *copy_short_messages(struct gathering *g, const struct slice *s, const char *at)
{
    enum { STRIDE = 32 };
    const char *end = s->data + s->template_len;
    size_t sid_len = s->sid_len;
    size_t room_bytes = g->room_bytes;
    char *to = g->room;

    while (at < end) {
        struct template_head head = read_template_head(at);
        size_t text_len = (size_t)head.before_sid + head.after_sid;

        if (text_len > OUTBOX_SHORT_BYTES || text_len + sizeof s->sid.text > room_bytes)
            break;
        at += sizeof head;
        if (head.before_sid <= STRIDE && text_len >= STRIDE)
            memcpy(to, at, STRIDE);
        else
            memcpy(to, at, head.before_sid);
        to += head.before_sid;
        memcpy(to, s->sid.text, sizeof s->sid.text);
        to = mempcpy(to + sid_len, at + head.before_sid, head.after_sid);
        at += text_len;
        room_bytes -= text_len + sid_len;
    }
    g->next[-1].iov_len += (size_t)(to - g->room);
    g->room = to;
    g->room_bytes = room_bytes;
    return at;
}

/* Adds the messages of a template, with the sid in their gaps. False if no entry is left. */
__attribute__((noinline)) static bool gather_template(struct gathering *g, const struct slice *s)
{
    size_t written = s->written;

    for (const char *at = s->data; at < s->data + s->template_len;) {
        struct template_head head = read_template_head(at);
        const char *text = at + sizeof head;
        const struct bytes parts[] = {bytes_of(text, head.before_sid), slice_sid(s),
                                      bytes_of(text + head.before_sid, head.after_sid)};

        for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
            size_t skipped = min_of(written, parts[i].len);

            written -= skipped;
            if (skipped < parts[i].len && !gather_text(g, bytes_after(parts[i], skipped), true))
                return false;
        }
        at = text + head.before_sid + head.after_sid;
        if (g->is_copying && !has_long_sid(s))
            at = copy_short_messages(g, s, at);
    }
    return true;
}

size_t outbox_gather(const struct outbox *o, struct iovec *iov, size_t iov_max, char *scratch,
                     size_t scratch_len)
{
    struct gathering g = {
        .next = iov, .end = iov + iov_max, .room = scratch, .room_bytes = scratch_len};

    for (const struct slice *s = o->first; s != NULL; s = s->next) {
        bool has_short_neighbour =
            g.is_copying || (s->next != NULL && s->next->len <= OUTBOX_SHORT_BYTES);

        if (s->sid_len > 0 ? !gather_template(&g, s)
                           : !gather_text(&g, bytes_of(s->data, s->len), has_short_neighbour))
            break;
    }
    return (size_t)(g.next - iov);
}

/* Removes fewer than all bytes from a slice of a template. */
static void consume_template(struct slice *s, size_t n)
{
    size_t written = s->written + n;

    for (;;) {
        struct template_head head = read_template_head(s->data);
        uint32_t text_len = head.before_sid + head.after_sid;

        if (written < text_len + s->sid_len)
            break;
        written -= text_len + s->sid_len;
        s->data += sizeof head + text_len;
        s->template_len -= (uint32_t)sizeof head + text_len;
    }
    s->written = (uint32_t)written;
}

void outbox_consume(struct outbox *o, struct slice_pool *slices, size_t n)
{
    struct slice *s = o->first;

    assert(n <= o->pending);
    o->pending -= n;
    while (n > 0 && n >= s->len) {
        n -= s->len;
        o->first = s->next;
        o->slice_count--;
        slice_drop(slices, s);
        s = o->first;
    }
    if (s == NULL)
        o->last = NULL;
    if (n == 0)
        return;
    if (s->sid_len > 0)
        consume_template(s, n);
    else
        s->data += n;
    s->len -= (uint32_t)n;
    s->is_marked = false;
}

void outbox_take_all(struct outbox *o, struct slice_pool *slices, char *out)
{
    while (o->pending > 0) {
        struct iovec next = {.iov_base = out};

        /* Short texts are gathered straight into their place. */
        outbox_gather(o, &next, 1, out, o->pending);
        if (next.iov_base != out)
            memcpy(out, next.iov_base, next.iov_len);
        out += next.iov_len;
        outbox_consume(o, slices, next.iov_len);
    }
}

/* --- whole outboxes --------------------------------------------------------------------------- */

uint32_t outbox_unwritten_messages(const struct outbox *o, uint64_t next)
{
    const struct slice *s = o->first;

    while (s != NULL && !s->is_marked)
        s = s->next;
    return s == NULL ? 0 : (uint32_t)next - s->number;
}

size_t outbox_move(struct outbox *to, struct outbox *from, size_t n)
{
    size_t moved = 0;
    bool is_end = true;

    while (from->first != NULL && (moved < n || !is_end)) {
        struct slice *s = from->first;

        from->first = s->next;
        from->slice_count--;
        add_slice(to, s);
        moved += s->len;
        is_end = s->is_end;
    }
    if (from->first == NULL)
        from->last = NULL;
    from->pending -= moved;
    return moved;
}

size_t outbox_memory_bytes(const struct outbox *o, const struct slice_pool *slices)
{
    size_t visits =
        outbox_visits_max((slices->count - slices->spare_count + slices->in_slabs) * SLICE_BYTES);
    size_t bytes = o->slice_count * SLICE_BYTES;
    size_t unvisited = o->pending;

    for (const struct slice *s = o->first; s != NULL && visits-- > 0; s = s->next) {
        bytes += s->block->bytes / s->block->refs + (has_long_sid(s) ? s->sid.block->bytes : 0);
        unvisited -= s->len;
    }
    return bytes + unvisited;
}

void outbox_clear(struct outbox *o, struct slice_pool *slices)
{
    outbox_consume(o, slices, o->pending);
}

void outbox_move_all(struct outbox *to, struct outbox *from)
{
    if (from->first == NULL)
        return;
    if (to->first == NULL)
        to->first = from->first;
    else
        to->last->next = from->first;
    to->last = from->last;
    to->pending += from->pending;
    to->slice_count += from->slice_count;
    *from = (struct outbox){0};
}

void outbox_check(const struct outbox *o)
{
    size_t pending = 0;
    size_t count = 0;
    const struct slice *last = NULL;

    for (const struct slice *s = o->first; s != NULL; s = s->next, count++) {
        assert(s->len > 0);
        assert(s->block->refs > 0);
        assert(s->data >= s->block->data);
        assert(s->data + (s->sid_len > 0 ? s->template_len : s->len) <=
               s->block->data + s->block->capacity);
        pending += s->len;
        last = s;
    }
    assert(last == o->last);
    assert(pending == o->pending && count == o->slice_count);
}
