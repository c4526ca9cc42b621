#include "tests/unit/broker/texts.h"

#include <assert.h>
#include <stdalign.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct text {
    struct text *next;
    char data[];
};

static struct text *texts;

char *text_room(size_t len)
{
    void *memory = NULL;
    int failure = posix_memalign(&memory, alignof(struct text), sizeof(struct text) + len + 1);
    struct text *t = memory;

    assert(failure == 0);
    t->next = texts;
    texts = t;
    t->data[len] = '\0';
    return t->data;
}

const char *text_from(const char *format, va_list args)
{
    char *printed; /* vsnprintf() is slow at measuring a long text */
    int len = vasprintf(&printed, format, args);
    char *out;

    assert(len >= 0);
    out = memcpy(text_room((size_t)len), printed, (size_t)len);
    free(printed);
    return out;
}

const char *text_of(const char *format, ...)
{
    va_list args;
    const char *out;

    va_start(args, format);
    out = text_from(format, args);
    va_end(args);
    return out;
}

const char *large(char fill, size_t size)
{
    char *out = text_room(size);

    memset(out, fill, size);
    return out;
}

bool is_text(const char *got, const char *expected)
{
    size_t at = 0;

    while (got[at] != '\0' && got[at] == expected[at])
        at++;
    if (got[at] == expected[at])
        return true;
    fprintf(stderr, "at byte %zu of %zu: \"%.60s\", not \"%.60s\"\n", at, strlen(got), got + at,
            expected + at);
    return false;
}

unsigned count_of(const char *text, const char *part)
{
    unsigned count = 0;

    for (const char *at = text; (at = strstr(at, part)) != NULL; at += strlen(part))
        count++;
    return count;
}

void texts_forget(void)
{
    while (texts != NULL) {
        struct text *next = texts->next;

        free(texts);
        texts = next;
    }
}
