#include "lib/nats/subject.h"

bool subject_next_token(struct bytes *rest, struct bytes *token)
{
    const char *dot;

    if (rest->data == NULL)
        return false;
    dot = memchr(rest->data, '.', rest->len);
    *token = bytes_of(rest->data, dot == NULL ? rest->len : (size_t)(dot - rest->data));
    *rest = dot == NULL ? bytes_of(NULL, 0) : bytes_after(*rest, token->len + 1);
    return true;
}

enum status subject_check_subscription(struct bytes pattern)
{
    struct bytes rest = pattern;
    struct bytes token = {NULL, 0};

    while (subject_next_token(&rest, &token)) {
        if (token.len == 0 || (subject_is_tail(token) && rest.data != NULL))
            return STATUS_BAD_SUBJECT;
    }
    return token.len > 0 ? STATUS_OK : STATUS_BAD_SUBJECT;
}

enum status subject_check_publish(struct bytes subject)
{
    struct bytes rest = subject;
    struct bytes token = {NULL, 0};

    while (subject_next_token(&rest, &token)) {
        if (token.len == 0 || subject_is_star(token) || subject_is_tail(token))
            return STATUS_BAD_PUBLISH_SUBJECT;
    }
    return token.len > 0 ? STATUS_OK : STATUS_BAD_PUBLISH_SUBJECT;
}

bool subject_is_matchable(struct bytes subject)
{
    struct bytes token = {NULL, 0};

    while (subject_next_token(&subject, &token)) {
        if (token.len == 0)
            return false;
    }
    return token.len > 0;
}

bool subject_has_wildcard(struct bytes pattern)
{
    struct bytes rest = pattern;
    struct bytes token;

    while (subject_next_token(&rest, &token)) {
        if (subject_is_star(token) || (subject_is_tail(token) && rest.data == NULL))
            return true;
    }
    return false;
}

size_t subject_token_count(struct bytes subject)
{
    size_t count = 1;

    if (subject.data == NULL)
        return 0;
    for (size_t i = 0; i < subject.len; i++)
        count += subject.data[i] == '.';
    return count;
}

/* Whether the texts differ before either has a character that could be a wildcard. Nearly all rules of a list differ
 * from a subject in this way, which shows without splitting them into tokens. */
static bool differ_early(struct bytes a, struct bytes b)
{
    for (size_t i = 0; i < a.len && i < b.len; i++) {
        char one = a.data[i];
        char other = b.data[i];

        if (one == '*' || one == '>')
            return false;
        if (one != other)
            return other != '*' && other != '>';
    }
    return false;
}

bool subject_matches(struct bytes pattern, struct bytes literal)
{
    struct bytes pattern_token;
    struct bytes token;

    if (differ_early(pattern, literal))
        return false;
    while (subject_next_token(&pattern, &pattern_token)) {
        if (!subject_next_token(&literal, &token))
            return false;
        if (token.len == 0)
            return false;
        if (subject_is_tail(pattern_token) && pattern.data == NULL)
            return literal.data == NULL || subject_is_matchable(literal);
        if (!subject_is_star(pattern_token) && !bytes_equal(pattern_token, token))
            return false;
    }
    return literal.data == NULL;
}

bool subject_covers(struct bytes wide, struct bytes narrow)
{
    struct bytes pattern_token;
    struct bytes token;

    if (differ_early(wide, narrow))
        return false;
    while (subject_next_token(&wide, &pattern_token)) {
        if (!subject_next_token(&narrow, &token))
            return false;
        if (subject_is_tail(pattern_token))
            return true;
        if (subject_is_tail(token)) /* <narrow> allows any number of tokens here, <wide> only one */
            return false;
        if (!subject_is_star(pattern_token) && !bytes_equal(pattern_token, token))
            return false;
    }
    return narrow.data == NULL;
}

bool subject_overlap(struct bytes a, struct bytes b)
{
    struct bytes one;
    struct bytes other;

    if (differ_early(a, b))
        return false;
    while (subject_next_token(&a, &one)) {
        if (!subject_next_token(&b, &other))
            return false;
        if (subject_is_tail(one) || subject_is_tail(other))
            return true;
        if (!subject_is_star(one) && !subject_is_star(other) && !bytes_equal(one, other))
            return false;
    }
    return b.data == NULL;
}

/* Appends <text>, after a dot if it is not the first token. */
static void append_token(struct bytes *subject, char *out, struct bytes text)
{
    if (subject->len > 0)
        out[subject->len++] = '.';
    memcpy(out + subject->len, text.data, text.len);
    subject->len += text.len;
}

struct bytes subject_intersect(struct bytes a, struct bytes b, char *out)
{
    struct bytes both = bytes_of(out, 0);
    struct bytes one;
    struct bytes other;

    if (!subject_overlap(a, b))
        return both;
    for (;;) {
        struct bytes rest_of_a = a;
        struct bytes rest_of_b = b;

        if (!subject_next_token(&a, &one) || !subject_next_token(&b, &other))
            return both;
        if (subject_is_tail(one) || subject_is_tail(other)) {
            append_token(&both, out, subject_is_tail(one) ? rest_of_b : rest_of_a);
            return both;
        }
        append_token(&both, out, subject_is_star(one) ? other : one);
    }
}

static const char hex_digits[16] = {'0', '1', '2', '3', '4', '5', '6', '7',
                                    '8', '9', 'A', 'B', 'C', 'D', 'E', 'F'};

void subject_write_escape(char byte, char out[SUBJECT_ESCAPE_BYTES])
{
    out[0] = SUBJECT_ESCAPE;
    out[1] = hex_digits[(unsigned char)byte >> 4];
    out[2] = hex_digits[byte & 15];
}

int subject_read_escape(struct bytes text)
{
    const char *high, *low;

    if (text.len < SUBJECT_ESCAPE_BYTES || text.data[0] != SUBJECT_ESCAPE)
        return -1;
    high = memchr(hex_digits, text.data[1], 16);
    low = memchr(hex_digits, text.data[2], 16);
    return high == NULL || low == NULL ? -1 : (int)((high - hex_digits) * 16 + (low - hex_digits));
}

struct bytes subject_literal_prefix(struct bytes pattern)
{
    for (struct bytes rest = pattern; rest.len > 0;) {
        struct bytes token = bytes_take_until(&rest, '.');

        if (subject_is_star(token) || subject_is_tail(token))
            return bytes_of(pattern.data, (size_t)(token.data - pattern.data));
    }
    return pattern;
}
