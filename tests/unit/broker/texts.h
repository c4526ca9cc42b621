/* texts: strings that tests send and receive.
 *
 * Owns      every text that it returns, until texts_forget(). fixture_close() calls that.
 * Threads   one.
 * Memory    not from malloc(), which fails on purpose in tests with out_of_memory.h. */
#ifndef NATTER_TESTS_UNIT_BROKER_TEXTS_H
#define NATTER_TESTS_UNIT_BROKER_TEXTS_H

#include "lib/base/bytes.h"

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>

/* A string literal as struct bytes, with the NULs in it. */
#define LITERAL(text) bytes_of(text, sizeof(text) - 1)

/* Whether <text> contains <part>. Both may contain NUL. */
static inline bool has_bytes(struct bytes text, struct bytes part)
{
    return memmem(text.data, text.len, part.data, part.len) != NULL;
}

/* Returns room for <len> bytes and a NUL. */
char *text_room(size_t len);

/* Formats like printf(). */
const char *text_from(const char *format, va_list args);
__attribute__((format(printf, 1, 2))) const char *text_of(const char *format, ...);

/* Returns <size> times <fill>. */
const char *large(char fill, size_t size);

/* Whether both are equal. If not, prints the first difference: for texts that are too long to
 * print. */
bool is_text(const char *got, const char *expected);

/* Counts how often <part> occurs in <text>. */
unsigned count_of(const char *text, const char *part);

void texts_forget(void);

#endif
