/* buffer: a growable byte buffer with a size limit.
 *
 * Errors are sticky. When memory runs out or the limit would be exceeded, the buffer sets
 * has_failed and ignores everything appended later. So callers append freely and check once; the
 * content is never garbled, only cut short.
 *
 *     | taken | .... held .... | free |
 *             begin        begin+len   cap
 *
 * Ownership  The buffer owns its memory. An empty buffer has none: buffer_take() of the last byte frees it.
 * Threads    One at a time.
 * Memory     Grows by doubling. Taking bytes from the front is cheap: the rest moves only when
 *            that frees half of the buffer. */
#ifndef NATTER_LIB_BASE_BUFFER_H
#define NATTER_LIB_BASE_BUFFER_H

#include "lib/base/bytes.h"

struct buffer {
    char *data; /* NULL when nothing is allocated */
    size_t begin;
    size_t len;
    size_t cap;
    size_t max; /* limit for <len> */
    bool has_failed;
};

/* Prepares an empty buffer that holds at most <max> bytes. */
void buffer_init(struct buffer *buffer, size_t max);

/* An empty buffer that writes to the caller's memory, and never allocates. Only append to it. */
static inline struct buffer buffer_over(char *memory, size_t size)
{
    return (struct buffer){.data = memory, .cap = size, .max = size};
}

/* Frees the memory and clears has_failed. The buffer can be used again. */
void buffer_fini(struct buffer *buffer);

/* These append, or set has_failed. The argument must not point into the buffer itself. */
void buffer_put(struct buffer *buffer, struct bytes bytes);
void buffer_put_str(struct buffer *buffer, const char *text);
void buffer_put_u64(struct buffer *buffer, uint64_t number);
__attribute__((format(printf, 2, 3))) void buffer_printf(struct buffer *buffer, const char *format,
                                                         ...);

/* Appends <form> with one struct bytes in the place of each '%'. Write lines, subjects and keys this way: a subject may
 * contain NUL, and printf() stops there. It escapes nothing, so the caller must know that a word has no blanks.
 *
 *     BUFFER_FORMAT(out, "RS+ % %\r\n", account, subject); */
#define BUFFER_FORMAT(buffer, form, ...)                                                           \
    buffer_format(buffer, form, (struct bytes[]){__VA_ARGS__},                                     \
                  sizeof((struct bytes[]){__VA_ARGS__}) / sizeof(struct bytes))
void buffer_format(struct buffer *out, const char *form, const struct bytes *texts, size_t count);

/* Returns space for <len> bytes after the content; fill it, then call buffer_commit(). NULL after
 * a failure. The pointer is valid until the next call on this buffer. */
char *buffer_reserve(struct buffer *buffer, size_t len);
void buffer_commit(struct buffer *buffer, size_t len); /* <len>: at most what was reserved */

/* Removes the first <len> bytes; there must be that many. */
void buffer_take(struct buffer *buffer, size_t len);

/* Ends the buffer, and returns its content with a NUL after it, to be freed. NULL after a failure. Nothing may have
 * been taken from the buffer. */
char *buffer_finish(struct buffer *buffer);

/* The content. Valid until the next call that changes the buffer. */
static inline struct bytes buffer_bytes(const struct buffer *buffer)
{
    return bytes_of(buffer->data == NULL ? "" : buffer->data + buffer->begin, buffer->len);
}

/* Asserts that the structure is consistent; for tests. */
void buffer_check(const struct buffer *buffer);

#endif
