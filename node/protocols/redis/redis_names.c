#include "node/protocols/redis/redis_names.h"

#include "lib/nats/subject.h"

/* --- channels and subjects -------------------------------------------------------------------- */

/* Swaps the separator and the dot. With ':', the channel "a:b.c" is the subject "a.b:c", and the reverse. */
static char swap_separator(char c, char separator)
{
    return (char)(c == separator ? '.' : c == '.' ? separator : c);
}

/* <is_alone>: the byte is a whole token. */
static bool needs_escape(char c, bool is_alone)
{
    return (unsigned char)c <= ' ' || c == 0x7f || (is_alone && (c == '*' || c == '>'));
}

/* Whether <text> begins with an escape that this file never writes. For example, the user "a.b" of a token appears in
 * subjects as "a~2Eb". Such an escape passes unchanged, so Redis clients can use the same name. Any other '~' is
 * doubled. Escaping it as "~7E" instead would turn the name of one user into that of another. */
static bool begins_with_foreign_escape(struct bytes text)
{
    int byte = subject_read_escape(text);

    return byte >= 0 && !needs_escape((char)byte, true);
}

bool redis_channel_is_subject(struct bytes channel, char separator)
{
    bool begins_token = true;

    for (size_t i = 0; i < channel.len; i++) {
        char c = channel.data[i];

        if (c > '.' && c < SUBJECT_ESCAPE && c != '>' && c != separator) {
            begins_token = false;
            continue;
        }
        if (swap_separator(c, separator) != c ||
            (c == SUBJECT_ESCAPE && !begins_with_foreign_escape(bytes_after(channel, i))) ||
            (c == '.' && begins_token) ||
            needs_escape(c, begins_token && (i + 1 == channel.len || channel.data[i + 1] == '.')))
            return false;
        begins_token = c == '.';
    }
    return !begins_token;
}

/* <channel> may lie at the end of <out>, as in redis_pattern_to_subject(). This writes at most 3 bytes for each byte
 * that it reads, so it never overwrites unread input. */
struct bytes redis_channel_to_subject(struct bytes channel, char separator, char *out)
{
    size_t len = 0;
    bool begins_token = true;

    for (size_t i = 0; i < channel.len; i++) {
        char c = swap_separator(channel.data[i], separator);
        bool ends_token = i + 1 == channel.len || channel.data[i + 1] == separator;

        if ((c == '.' && begins_token) ||
            (c == SUBJECT_ESCAPE && !begins_with_foreign_escape(bytes_after(channel, i))))
            out[len++] = SUBJECT_ESCAPE;
        if (needs_escape(c, begins_token && ends_token)) {
            subject_write_escape(c, out + len);
            len += SUBJECT_ESCAPE_BYTES;
        } else {
            out[len++] = c;
        }
        begins_token = c == '.';
    }
    if (begins_token)
        out[len++] = SUBJECT_ESCAPE;
    return bytes_of(out, len);
}

/* Appends the bytes of <token> at out[*len]. False if redis_channel_to_subject() would not write the token so. */
static bool decode_token(struct bytes token, char separator, char *out, size_t *len)
{
    for (size_t i = 0; i < token.len; i++) {
        char c = token.data[i];
        bool is_escaped = false;

        if (c == SUBJECT_ESCAPE && !begins_with_foreign_escape(bytes_after(token, i))) {
            int byte = subject_read_escape(bytes_after(token, i));

            is_escaped = byte >= 0;
            i += is_escaped ? 2 : 1;
            if (is_escaped)
                c = (char)byte;
            else if (i == token.len || token.data[i] != SUBJECT_ESCAPE ||
                     begins_with_foreign_escape(bytes_after(token, i)))
                return false;
        }
        if (is_escaped != needs_escape(c, token.len == (is_escaped ? 3 : 1)))
            return false;
        out[(*len)++] = swap_separator(c, separator);
    }
    return token.len > 0;
}

bool redis_subject_to_channel(struct bytes subject, char separator, char *out,
                              struct bytes *channel)
{
    size_t len = 0;

    if (redis_channel_is_subject(subject, separator)) {
        *channel = bytes_of(memcpy(out, subject.data, subject.len), subject.len);
        return true;
    }
    for (;;) {
        size_t left = subject.len;
        struct bytes token = bytes_take_until(&subject, '.');

        if (!bytes_equal_str(token, "~") && !decode_token(token, separator, out, &len))
            return false;
        *channel = bytes_of(out, len);
        if (token.len == left)
            return true;
        out[len++] = separator;
    }
}

/* --- patterns --------------------------------------------------------------------------------- */

static bool is_wildcard(char c)
{
    return c == '*' || c == '?' || c == '[';
}

struct bytes redis_pattern_to_subject(struct bytes pattern, char separator, char *out)
{
    char *text = out + REDIS_SUBJECT_BYTES_MAX(pattern.len) - pattern.len;
    size_t len = 0;
    size_t i = 0;

    for (; i < pattern.len && !is_wildcard(pattern.data[i]); i++) {
        i += pattern.data[i] == '\\' && i + 1 < pattern.len;
        text[len++] = pattern.data[i];
    }
    if (i == pattern.len)
        return redis_channel_to_subject(bytes_of(text, len), separator, out);
    while (len > 0 && text[len - 1] != separator)
        len--;
    if (len > 0) {
        len = redis_channel_to_subject(bytes_of(text, len - 1), separator, out).len;
        out[len++] = '.';
    }
    out[len++] = '>';
    return bytes_of(out, len);
}

/* Matches <c> against the set that begins at *at, behind its '[', and moves *at behind the set. */
static bool set_matches(struct bytes pattern, size_t *at, unsigned char c)
{
    const unsigned char *p = (const unsigned char *)pattern.data;
    bool is_negated = *at < pattern.len && p[*at] == '^';
    bool is_found = false;
    size_t i = *at + is_negated;

    for (; i < pattern.len && p[i] != ']'; i++) {
        if (p[i] == '\\' && i + 1 < pattern.len) {
            is_found |= p[++i] == c;
        } else if (i + 2 < pattern.len && p[i + 1] == '-') {
            is_found |= (p[i] <= c && c <= p[i + 2]) || (p[i + 2] <= c && c <= p[i]);
            i += 2;
        } else {
            is_found |= p[i] == c;
        }
    }
    *at = i + (i < pattern.len);
    return is_found != is_negated;
}

/* Matches <c> against the element at *at, which is no '*', and moves *at behind the element. */
static bool element_matches(struct bytes pattern, size_t *at, char c)
{
    char first = pattern.data[(*at)++];

    if (first == '[')
        return set_matches(pattern, at, (unsigned char)c);
    if (first == '\\' && *at < pattern.len)
        return pattern.data[(*at)++] == c;
    return first == '?' || first == c;
}

bool redis_pattern_matches(struct bytes pattern, struct bytes channel, uint64_t *steps,
                           uint64_t steps_max)
{
    size_t at = 0;
    size_t after_star = 0; /* in the pattern, behind the last '*' */
    size_t star_end = 0;   /* in the channel, behind the bytes that this '*' takes */

    for (size_t i = 0; i < channel.len;) {
        size_t before = at;
        bool is_star = at < pattern.len && pattern.data[at] == '*';
        bool matches =
            !is_star && at < pattern.len && element_matches(pattern, &at, channel.data[i]);

        *steps += at > before ? at - before : 1;
        if (*steps > steps_max)
            return false;
        if (is_star) {
            after_star = ++at;
            star_end = i;
        } else if (matches) {
            i++;
        } else if (after_star > 0) {
            at = after_star;
            i = ++star_end;
        } else {
            return false;
        }
    }
    for (; channel.len > 0 && at < pattern.len && pattern.data[at] == '*'; at++)
        ++*steps;
    return at == pattern.len;
}
