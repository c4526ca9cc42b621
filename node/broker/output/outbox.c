#include "node/broker/output/outbox.h"

#include "lib/base/minmax.h"
#include "lib/base/poison.h"

#include <assert.h>
#include <stdlib.h>

#define SMALL_SLICE_BYTES 1024 /* copying these is cheaper than an iovec entry for each */

/* Returns NULL when out of memory. */
static struct slice *slice_take(struct slice_pool *pool)
{
    struct slice *s = pool->spare;

    if (s == NULL) {
        s = malloc(sizeof *s);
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
        free(slice_take(pool));
}

static void slice_drop(struct slice_pool *pool, struct slice *s)
{
    block_unref(s->block);
    s->next = pool->spare;
    pool->spare = s;
    pool->spare_count++;
    POISON(&s->block, sizeof *s - offsetof(struct slice, block)); /* LeakSanitizer follows <next> */
}

void writer_fini(struct writer *w)
{
    if (w->block != NULL)
        block_unref(w->block);
    w->block = NULL;
}

char *writer_reserve(struct writer *w, size_t len)
{
    if (w->block != NULL && w->block->refs == 1)
        w->used = 0; /* nothing refers to its content any more */
    if (w->block != NULL && w->block->capacity - w->used >= len)
        return w->block->data + w->used;

    writer_fini(w);
    w->block = len <= BLOCK_BYTES ? block_take(w->pool) : block_take_sized(w->pool, len);
    w->used = 0;
    return w->block == NULL ? NULL : w->block->data;
}

static void add_slice(struct outbox *o, struct slice *s)
{
    s->next = NULL;
    if (o->last == NULL)
        o->first = s;
    else
        o->last->next = s;
    o->last = s;
    o->pending += s->len;
}

bool outbox_append(struct outbox *o, struct slice_pool *slices, struct block *block,
                   const char *data, size_t len)
{
    struct slice *s = o->last;

    if (s != NULL && s->data + s->len == data && s->block == block) {
        s->len += len;
        s->is_end = false;
        o->pending += len;
        return true;
    }
    s = slice_take(slices);
    if (s == NULL)
        return false;
    block_ref(block);
    *s = (struct slice){.block = block, .data = data, .len = len};
    add_slice(o, s);
    return true;
}

bool outbox_append_copy(struct outbox *o, struct slice_pool *slices, struct writer *w,
                        struct bytes text)
{
    char *at = writer_reserve(w, text.len);

    if (at == NULL)
        return false;
    memcpy(at, text.data, text.len);
    if (!outbox_append(o, slices, w->block, at, text.len))
        return false;
    writer_commit(w, text.len);
    return true;
}

size_t outbox_gather(const struct outbox *o, struct iovec *iov, size_t iov_max, char *scratch,
                     size_t scratch_len)
{
    const struct slice *s = o->first;
    size_t count = 0;
    size_t used = 0;

    while (s != NULL && count < iov_max) {
        bool joins = s->len <= SMALL_SLICE_BYTES && s->next != NULL &&
                     s->next->len <= SMALL_SLICE_BYTES &&
                     used + s->len + s->next->len <= scratch_len;

        if (!joins) {
            iov[count++] =
                (struct iovec){.iov_base = (void *)(uintptr_t)s->data, .iov_len = s->len};
            s = s->next;
            continue;
        }
        iov[count] = (struct iovec){.iov_base = scratch + used};
        while (s != NULL && s->len <= SMALL_SLICE_BYTES && used + s->len <= scratch_len) {
            memcpy(scratch + used, s->data, s->len);
            used += s->len;
            iov[count].iov_len += s->len;
            s = s->next;
        }
        count++;
    }
    return count;
}

void outbox_consume(struct outbox *o, struct slice_pool *slices, size_t n)
{
    assert(n <= o->pending);
    o->pending -= n;
    while (n > 0 && n >= o->first->len) {
        struct slice *s = o->first;

        n -= s->len;
        o->first = s->next;
        if (o->compacted == s)
            o->compacted = NULL;
        slice_drop(slices, s);
    }
    if (o->first == NULL) {
        o->last = NULL;
        return;
    }
    o->first->data += n;
    o->first->len -= n;
    if (n > 0)
        o->first->is_marked = false;
}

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
        if (from->compacted == s)
            from->compacted = NULL;
        add_slice(to, s);
        moved += s->len;
        is_end = s->is_end;
    }
    if (from->first == NULL)
        from->last = NULL;
    from->pending -= moved;
    return moved;
}

/* Whether the slice keeps a much larger block in memory. If many slices share the block, their copies would need
 * about as much, and the block would stay until the last of them is copied. */
static bool slice_wastes_memory(const struct slice *s)
{
    return s->len * OUTBOX_PIN_FACTOR < s->block->capacity &&
           s->len * s->block->refs < s->block->capacity / 4 * 3;
}

/* Whether the message that begins with <s> has at most <room> bytes. */
static bool message_fits(const struct slice *s, size_t room)
{
    size_t len = s->len;

    while (len <= room && !s->is_end && s->next != NULL) {
        s = s->next;
        len += s->len;
    }
    return len <= room;
}

/* Copies the bytes of <s> behind those of <into>. Returns false if that block has other references or no room. A
 * message joins others only as a whole: outbox_move() stops between slices, so it needs some that end with a
 * message. */
static bool slice_merge(struct slice *into, const struct slice *s)
{
    size_t end;
    size_t room;

    if (into == NULL || into->block->refs > 1)
        return false;
    end = (size_t)(into->data - into->block->data) + into->len;
    room = into->block->capacity - end;
    if (s->len > room || (into->is_end && !message_fits(s, room)))
        return false;
    memcpy(into->block->data + end, s->data, s->len);
    into->len += s->len;
    into->is_end = s->is_end;
    if (!into->is_marked) {
        into->is_marked = s->is_marked;
        into->number = s->number;
    }
    return true;
}

/* Copies the slice into a new block with room for at least OUTBOX_OWN_BYTES. */
static void slice_copy_to_own_block(struct slice *s, struct block_pool *blocks)
{
    struct block *own = block_take_sized(blocks, max_of(s->len, OUTBOX_OWN_BYTES));

    if (own == NULL)
        return;
    memcpy(own->data, s->data, s->len);
    block_unref(s->block);
    s->block = own;
    s->data = own->data;
}

bool outbox_compact(struct outbox *o, struct slice_pool *slices, struct block_pool *blocks)
{
    struct slice *last = o->compacted;
    struct slice *s = last == NULL ? o->first : last->next;
    unsigned count = 0;

    if (last != NULL && slice_wastes_memory(o->first) &&
        o->first->block->capacity > OUTBOX_OWN_BYTES)
        slice_copy_to_own_block(o->first, blocks); /* it may have shrunk since the last call */
    for (; s != NULL && count < OUTBOX_COMPACT_MAX; count++) {
        struct slice *next = s->next;

        if (slice_wastes_memory(s) && slice_merge(last, s)) {
            last->next = next;
            slice_drop(slices, s);
            s = next;
            continue;
        }
        if (slice_wastes_memory(s))
            slice_copy_to_own_block(s, blocks);
        last = s;
        s = next;
    }
    if (s == NULL)
        o->last = last;
    o->compacted = last;
    return s == NULL;
}

size_t outbox_memory_bytes(const struct outbox *o)
{
    size_t bytes = 0;

    for (const struct slice *s = o->first; s != NULL; s = s->next)
        bytes += SLICE_BYTES + min_of(s->len, s->block->capacity / s->block->refs);
    return bytes;
}

size_t outbox_pinned_bytes(const struct outbox *o)
{
    size_t bytes = 0;

    for (const struct slice *s = o->first; s != NULL; s = s->next)
        bytes += SLICE_BYTES + s->block->capacity / s->block->refs;
    return bytes;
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
    *from = (struct outbox){0};
}

void outbox_check(const struct outbox *o)
{
    size_t pending = 0;
    const struct slice *last = NULL;

    for (const struct slice *s = o->first; s != NULL; s = s->next) {
        assert(s->len > 0);
        assert(s->block->refs > 0);
        assert(s->data >= s->block->data);
        assert(s->data + s->len <= s->block->data + s->block->capacity);
        pending += s->len;
        last = s;
    }
    assert(last == o->last);
    assert(pending == o->pending);
}
