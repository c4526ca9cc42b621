/* text: optional strings, and copies and the order of texts.
 *
 * Threads  Any. Only text_dup() allocates. */
#ifndef NATTER_LIB_BASE_TEXT_H
#define NATTER_LIB_BASE_TEXT_H

#include "lib/base/bytes.h"

/* False for NULL and "". */
static inline bool text_is_set(const char *text)
{
    return text != NULL && text[0] != '\0';
}

static inline const char *text_or_empty(const char *text)
{
    return text == NULL ? "" : text;
}

/* Sets *out to a copy on the heap, or to NULL if <text> is NULL. False when memory is out. */
static inline bool text_dup(const char *text, char **out)
{
    *out = text == NULL ? NULL : bytes_dup(bytes_of_str(text));
    return text == NULL || *out != NULL;
}

/* Writes <text> without a NUL, and returns its end. Unlike mempcpy(), accepts {NULL, 0}. */
static inline char *text_append(char *at, struct bytes text)
{
    return text.len == 0 ? at : mempcpy(at, text.data, text.len);
}

/* Writes <text> and a NUL. Writes nothing and returns false if they do not fit, or if <text> contains a NUL. */
static inline bool text_copy(struct bytes text, char *out, size_t size)
{
    if (text.len >= size || (text.len > 0 && memchr(text.data, '\0', text.len) != NULL))
        return false;
    *text_append(out, text) = '\0';
    return true;
}

/* Like strcmp(). */
static inline int text_compare(struct bytes a, struct bytes b)
{
    size_t len = a.len < b.len ? a.len : b.len;
    int order = len == 0 ? 0 : memcmp(a.data, b.data, len);

    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

/* Whether <wanted> is one of the <words>. Blanks separate the words; NULL has none. */
static inline bool text_has_word(const char *words, struct bytes wanted)
{
    struct bytes rest = bytes_of_str(text_or_empty(words));

    for (struct bytes word; bytes_take_word(&rest, &word);) {
        if (bytes_equal(word, wanted))
            return true;
    }
    return false;
}

/* The same, ignoring case. */
static inline bool text_has_word_nocase(const char *words, const char *wanted)
{
    struct bytes rest = bytes_of_str(text_or_empty(words));

    for (struct bytes word; bytes_take_word(&rest, &word);) {
        if (bytes_equal_nocase(word, wanted))
            return true;
    }
    return false;
}

#endif
