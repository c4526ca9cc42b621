#include "lib/base/buffer.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define FIRST_CAPACITY 256

void buffer_init(struct buffer *buffer, size_t max)
{
    *buffer = (struct buffer){.max = max};
}

void buffer_fini(struct buffer *buffer)
{
    free(buffer->data);
    buffer_init(buffer, buffer->max);
}

static void move_content_to_front(struct buffer *buffer)
{
    memmove(buffer->data, buffer->data + buffer->begin, buffer->len);
    buffer->begin = 0;
}

static bool grow_capacity(struct buffer *buffer, size_t need)
{
    size_t cap = buffer->cap == 0 ? FIRST_CAPACITY : buffer->cap;
    char *bigger;

    while (cap < need)
        cap *= 2;
    if (buffer->begin > 0)
        move_content_to_front(buffer);
    bigger = realloc(buffer->data, cap);
    if (bigger == NULL)
        return false;
    buffer->data = bigger;
    buffer->cap = cap;
    return true;
}

/* The part of buffer_reserve() that is seldom needed. Inlined, it would make each call save registers. */
[[gnu::noinline]] static char *make_room(struct buffer *buffer, size_t len)
{
    if (buffer->begin > buffer->cap / 2)
        move_content_to_front(buffer);
    if (buffer->cap - buffer->begin - buffer->len < len &&
        !grow_capacity(buffer, buffer->len + len)) {
        buffer->has_failed = true;
        return NULL;
    }
    return buffer->data + buffer->begin + buffer->len;
}

char *buffer_reserve(struct buffer *buffer, size_t len)
{
    if (buffer->has_failed || len > buffer->max - buffer->len) {
        buffer->has_failed = true;
        return NULL;
    }
    if (buffer->begin > 0 || buffer->cap - buffer->len < len)
        return make_room(buffer, len);
    return buffer->data + buffer->len;
}

void buffer_commit(struct buffer *buffer, size_t len)
{
    assert(len <= buffer->cap - buffer->begin - buffer->len);
    buffer->len += len;
}

void buffer_put(struct buffer *buffer, struct bytes bytes)
{
    char *room;

    if (bytes.len == 0)
        return;
    room = buffer_reserve(buffer, bytes.len);
    if (room == NULL)
        return;
    buffer->len += bytes.len;
    memcpy(room, bytes.data, bytes.len);
}

void buffer_put_str(struct buffer *buffer, const char *text)
{
    buffer_put(buffer, bytes_of_str(text));
}

void buffer_put_u64(struct buffer *buffer, uint64_t number)
{
    char digits[BYTES_U64_MAX];

    buffer_put(buffer, bytes_of(digits, bytes_put_u64(digits, number)));
}

void buffer_printf(struct buffer *buffer, const char *format, ...)
{
    va_list args;
    va_list again;
    char *room;
    int len;

    va_start(args, format);
    va_copy(again, args);
    len = vsnprintf(NULL, 0, format, args);
    va_end(args);
    room = len < 0 ? NULL : buffer_reserve(buffer, (size_t)len + 1); /* with a NUL, not kept */
    if (room != NULL) {
        vsnprintf(room, (size_t)len + 1, format, again);
        buffer->len += (size_t)len;
    }
    va_end(again);
}

void buffer_format(struct buffer *out, const char *form, const struct bytes *texts, size_t count)
{
    struct bytes rest = bytes_of_str(form);

    for (size_t i = 0; i < count; i++) {
        buffer_put(out, bytes_take_until(&rest, '%'));
        buffer_put(out, texts[i]);
    }
    buffer_put(out, rest);
}

void buffer_take(struct buffer *buffer, size_t len)
{
    assert(len <= buffer->len);
    buffer->begin += len;
    buffer->len -= len;
    if (buffer->len > 0)
        return;
    free(buffer->data);
    buffer->data = NULL;
    buffer->begin = 0;
    buffer->cap = 0;
}

char *buffer_finish(struct buffer *buffer)
{
    char *text;

    buffer_put(buffer, bytes_of("", 1));
    assert(buffer->begin == 0);
    if (buffer->has_failed)
        buffer_fini(buffer);
    text = buffer->data;
    buffer_init(buffer, buffer->max);
    return text;
}

void buffer_check(const struct buffer *buffer)
{
    assert((buffer->data == NULL) == (buffer->cap == 0));
    assert(buffer->begin + buffer->len <= buffer->cap);
    assert(buffer->len <= buffer->max);
}
