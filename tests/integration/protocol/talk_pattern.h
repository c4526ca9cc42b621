/* talk_pattern: the bytes that a line of a conversation stands for.
 *
 * Text stands for itself, except for
 *   \r \n \t \0 \\ \xHH   one byte
 *   {4096*a}              a repetition (of text without braces)
 *   {1|2}                 one of several texts (only in expected lines)
 *   {word}                expected: everything up to the next space or line end; sent: what {word} matched last
 * Other braces are literal, so JSON needs no escapes.
 *
 * Ownership  A pattern owns its texts. The last {word} is global.
 * Memory     Only pattern_init() and pattern_bytes() allocate. */
#ifndef NATTER_TESTS_INTEGRATION_PROTOCOL_TALK_PATTERN_H
#define NATTER_TESTS_INTEGRATION_PROTOCOL_TALK_PATTERN_H

#include <stdbool.h>
#include <stddef.h>

enum { PATTERN_PIECES_MAX = 16, PATTERN_CHOICES_MAX = 8 };

struct text {
    char *data;
    size_t len;
};

struct piece {
    struct text choices[PATTERN_CHOICES_MAX];
    size_t choice_count; /* 1 for plain text */
    bool is_word;
};

struct pattern {
    struct piece pieces[PATTERN_PIECES_MAX];
    size_t piece_count;
};

enum match { MATCHES, DIFFERS, NEEDS_MORE };

/* Parses a line and appends CRLF, unless it ends in a backslash. Returns NULL, or what is wrong with the line. */
const char *pattern_init(struct pattern *pattern, const char *line);
void pattern_fini(struct pattern *pattern);

/* Whether <data> begins with the pattern. If so, <used> is the length of the match. */
enum match pattern_match(const struct pattern *pattern, const char *data, size_t len, size_t *used);

/* The bytes of a pattern without choices. The caller frees them. */
struct text pattern_bytes(const struct pattern *pattern);

#endif
