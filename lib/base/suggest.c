#include "lib/base/suggest.h"

#include <ctype.h>
#include <stdio.h>
#include <strings.h>

#define SIMILAR_MIN 4 /* letters; shorter keys are too similar to guess */

static bool is_same_letter(char a, char b)
{
    return tolower((unsigned char)a) == tolower((unsigned char)b);
}

static bool begin_with_swapped_letters(struct bytes a, struct bytes b)
{
    return a.len >= 2 && b.len >= 2 && is_same_letter(a.data[0], b.data[1]) &&
           is_same_letter(a.data[1], b.data[0]);
}

/* Whether <a> becomes <b> by adding, removing or replacing a letter, or swapping two, at most <edits> times. */
static bool is_misspelled(struct bytes a, struct bytes b, int edits)
{
    while (a.len > 0 && b.len > 0 && is_same_letter(a.data[0], b.data[0])) {
        a = bytes_after(a, 1);
        b = bytes_after(b, 1);
    }
    if (a.len == 0 && b.len == 0)
        return true;
    if (edits-- == 0)
        return false;
    if (begin_with_swapped_letters(a, b) &&
        is_misspelled(bytes_after(a, 2), bytes_after(b, 2), edits))
        return true;
    return (a.len > 0 && b.len > 0 && is_misspelled(bytes_after(a, 1), bytes_after(b, 1), edits)) ||
           (a.len > 0 && is_misspelled(bytes_after(a, 1), b, edits)) ||
           (b.len > 0 && is_misspelled(a, bytes_after(b, 1), edits));
}

bool word_is_similar(struct bytes name, struct bytes given)
{
    if (given.len < SIMILAR_MIN)
        return false;
    return (name.len > given.len && strncasecmp(name.data, given.data, given.len) == 0) ||
           is_misspelled(name, given, given.len < 2 * SIMILAR_MIN ? 1 : 2);
}

bool unknown_key_describe(const struct conf_value *value, const char *keys,
                          char text[UNKNOWN_KEY_TEXT_MAX])
{
    struct bytes rest = bytes_of_str(keys);
    const char *shown = conf_shown_key(value); /* a suggestion must not reveal a hidden key */

    for (struct bytes word; bytes_take_word(&rest, &word);) {
        struct bytes key = bytes_take_until(&word, ',');

        if (word_is_similar(key, bytes_of_str(shown))) {
            snprintf(text, UNKNOWN_KEY_TEXT_MAX, "unknown field \"%.200s\"; did you mean %.*s?",
                     shown, BYTES_ARG(key));
            return true;
        }
    }
    snprintf(text, UNKNOWN_KEY_TEXT_MAX, "unknown field \"%.200s\"", shown);
    return false;
}
