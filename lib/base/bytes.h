/* bytes: a pointer and a length; how text is passed everywhere.
 *
 * Protocol text is not NUL-terminated, so we pass views into it. A view owns nothing and is valid
 * only as long as the memory it points into. A function that returns a view says how long that is.
 *
 * Threads    Plain values. */
#ifndef NATTER_LIB_BASE_BYTES_H
#define NATTER_LIB_BASE_BYTES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <strings.h>

struct bytes {
    const char *data;
    size_t len;
};

/* For printf's "%.*s", which stops at a NUL. Use it only in human-readable text; see BUFFER_FORMAT(). */
#define BYTES_ARG(b) (int)(b).len, (b).data

static inline struct bytes bytes_of(const char *data, size_t len)
{
    return (struct bytes){.data = data, .len = len};
}

static inline struct bytes bytes_of_str(const char *text)
{
    return (struct bytes){.data = text, .len = strlen(text)};
}

static inline bool bytes_equal(struct bytes a, struct bytes b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

static inline bool bytes_equal_str(struct bytes a, const char *text)
{
    return bytes_equal(a, bytes_of_str(text));
}

/* Like bytes_equal_str(), but 'a' equals 'A'. */
static inline bool bytes_equal_nocase(struct bytes a, const char *text)
{
    return a.len == strlen(text) && strncasecmp(a.data, text, a.len) == 0;
}

static inline bool bytes_start_with(struct bytes b, struct bytes prefix)
{
    return b.len >= prefix.len && memcmp(b.data, prefix.data, prefix.len) == 0;
}

/* Returns <b> without its first <n> bytes; <n> is at most its length. */
static inline struct bytes bytes_after(struct bytes b, size_t n)
{
    return (struct bytes){.data = b.data + n, .len = b.len - n};
}

static inline bool bytes_end_with(struct bytes b, const char *suffix)
{
    size_t len = strlen(suffix);

    return b.len >= len && bytes_equal(bytes_after(b, b.len - len), bytes_of(suffix, len));
}

/* Removes <prefix> from *rest. Returns false and changes nothing if *rest does not start with it. */
static inline bool bytes_skip(struct bytes *rest, const char *prefix)
{
    size_t len = strlen(prefix);

    if (!bytes_start_with(*rest, bytes_of(prefix, len)))
        return false;
    *rest = bytes_after(*rest, len);
    return true;
}

/* Removes the next word from *rest, together with the spaces and tabs before it. Returns false
 * when there is none. */
static inline bool bytes_take_word(struct bytes *rest, struct bytes *word)
{
    size_t begin = 0;
    size_t end;

    *word = *rest;
    if (rest->len == 0)
        return false; /* it may be {NULL, 0} */
    while (begin < rest->len && (rest->data[begin] == ' ' || rest->data[begin] == '\t'))
        begin++;
    for (end = begin; end < rest->len && rest->data[end] != ' ' && rest->data[end] != '\t';)
        end++;
    *word = bytes_of(rest->data + begin, end - begin);
    *rest = bytes_after(*rest, end);
    return word->len > 0;
}

/* Removes everything up to and including the first <end> from *rest. Returns what was before
 * <end>, or all of it if there is no <end>. */
static inline struct bytes bytes_take_until(struct bytes *rest, char end)
{
    const char *at = rest->len == 0 ? NULL : memchr(rest->data, end, rest->len);
    struct bytes taken = bytes_of(rest->data, at == NULL ? rest->len : (size_t)(at - rest->data));

    *rest = bytes_after(*rest, at == NULL ? rest->len : taken.len + 1);
    return taken;
}

/* True if <b> contains no blanks and no control characters, so that it can be one word of a line. */
static inline bool bytes_is_word(struct bytes b)
{
    for (size_t i = 0; i < b.len; i++) {
        if ((unsigned char)b.data[i] <= ' ' || b.data[i] == 0x7f)
            return false;
    }
    return true;
}

/* Ask this before sodium_base642bin(): where char has a sign, libsodium 1.0.18 takes bytes above 127 for digits. */
static inline bool bytes_are_ascii(struct bytes b)
{
    for (size_t i = 0; i < b.len; i++) {
        if ((unsigned char)b.data[i] > 127)
            return false;
    }
    return true;
}

/* Compares two strings, which may be NULL. */
static inline bool text_equal(const char *a, const char *b)
{
    return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

/* Returns <b> without the spaces and tabs around it. */
static inline struct bytes bytes_trim(struct bytes b)
{
    while (b.len > 0 && (b.data[0] == ' ' || b.data[0] == '\t'))
        b = bytes_after(b, 1);
    while (b.len > 0 && (b.data[b.len - 1] == ' ' || b.data[b.len - 1] == '\t'))
        b.len--;
    return b;
}

/* Returns the value of a hexadecimal digit, or -1. */
static inline int bytes_hex_digit(int c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    c |= 0x20;
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Reads an unsigned decimal: digits only, no sign or blanks, at most <max>. Returns false and
 * leaves *out unchanged if <text> is anything else. */
bool bytes_to_u64(struct bytes text, uint64_t max, uint64_t *out);

/* The same for the next word, which it removes from *rest. */
static inline bool bytes_take_u64(struct bytes *rest, uint64_t max, uint64_t *out)
{
    struct bytes word;

    return bytes_take_word(rest, &word) && bytes_to_u64(word, max, out);
}

/* Hash for tables. Set random bytes as the secret at program start, before anything is hashed: a peer that
 * knows the secret could choose names that all collide. Without a call every process hashes alike.
 *
 * A seed of 64 bits is no substitute: XXH3 makes its secret from it so simply that a client finds long names that
 * all collide within a minute. */
#define BYTES_HASH_SECRET_BYTES 192
uint32_t bytes_hash(struct bytes b);
void bytes_hash_set_secret(const void *secret);

/* bytes_hash() of the eight bytes of <number>. */
static inline uint32_t bytes_hash_number(uint64_t number)
{
    return bytes_hash(bytes_of((const char *)&number, sizeof number));
}

/* Hash that is the same in every process. Peers can produce collisions, so do not use it for tables. */
uint64_t bytes_digest(struct bytes b, uint64_t seed);

/* Returns a NUL-terminated copy on the heap; the caller frees it. NULL when memory is out. */
char *bytes_dup(struct bytes b);

/* Writes <value> as decimal digits, without a NUL, and returns their number. <out> has room for BYTES_U64_MAX. */
#define BYTES_U64_MAX 20
size_t bytes_put_u64(char *out, uint64_t value);

#endif
