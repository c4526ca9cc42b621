#include "node/protocols/mqtt/mqtt_topics.h"

#include "lib/base/utf8.h"
#include "lib/nats/subject.h"
#include "node/protocols/mqtt/mqtt_packets.h"

bool mqtt_is_string(struct bytes text)
{
    while (text.len > 0) {
        uint32_t point = (uint8_t)text.data[0];
        size_t len = point < 0x80 ? 1 : utf8_read(text, &point);

        if (len == 0 || point < ' ' || (point >= 0x7f && point <= 0x9f) ||
            (point >= 0xfdd0 && point <= 0xfdef) || (point & 0xfffe) == 0xfffe)
            return false;
        text = bytes_after(text, len);
    }
    return true;
}

static bool has_wildcard(struct bytes text)
{
    return memchr(text.data, '+', text.len) != NULL || memchr(text.data, '#', text.len) != NULL;
}

/* <is_level>: the byte is a whole level. */
static bool needs_escape(int byte, bool is_level)
{
    return byte == ' ' || (is_level && (byte == '*' || byte == '>'));
}

/* Counts the '~' that begin <text>, and sets whether a subject has each of them twice. That is so if an escape follows,
 * or if the last one would look like an escape:
 *
 *     topic     "a b"     "a~20b"    "a~ b"      "a~b"
 *     subject   "a~20b"   "a~~20b"   "a~~~20b"   "a~b"
 *
 * Escaping each '~' as "~7E" would be simpler. But subjects also contain the escaped names of end users, and that would
 * turn the name of one end user into the name of another. */
static size_t count_tildes(struct bytes text, bool *are_doubled)
{
    size_t count = 1;

    while (count < text.len && text.data[count] == SUBJECT_ESCAPE)
        count++;
    *are_doubled = needs_escape(subject_read_escape(bytes_after(text, count - 1)), true) ||
                   (count < text.len && needs_escape(text.data[count], false));
    return count;
}

/* Converts a topic or a filter, and returns the length of its subject, or 0. */
static size_t convert(struct bytes text, bool is_filter, char *out)
{
    size_t len = 0;
    size_t token = 0; /* where it begins in <out> */
    bool is_printable = true;

    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = (uint8_t)text.data[i];

        if (c > '/' && c < SUBJECT_ESCAPE && c != '>') {
            out[len++] = (char)c;
        } else if (c == '/') {
            if (len == token)
                out[len++] = '/';
            out[len++] = '.';
            token = len;
        } else if (c == '.') {
            out[len++] = '/';
            out[len++] = '/';
        } else if (c == SUBJECT_ESCAPE) {
            bool are_doubled;
            size_t count = count_tildes(bytes_after(text, i), &are_doubled);

            memset(out + len, c, count << are_doubled);
            len += count << are_doubled;
            i += count - 1;
        } else {
            bool is_last = i + 1 == text.len;
            bool is_level = len == token && (is_last || text.data[i + 1] == '/');

            if (needs_escape(c, is_level)) {
                subject_write_escape((char)c, out + len);
                len += SUBJECT_ESCAPE_BYTES;
                continue;
            }
            if (is_filter && is_level && (c == '+' || (c == '#' && is_last)))
                c = c == '+' ? '*' : '>';
            else if (c == '+' || c == '#')
                return 0;
            is_printable &= c > ' ' && c < 0x7f;
            out[len++] = (char)c;
        }
    }
    if (len == token && len > 0)
        out[len++] = '/';
    return is_printable || mqtt_is_string(text) ? len : 0;
}

bool mqtt_topic_to_subject(struct bytes topic, char *out, struct bytes *subject)
{
    *subject = bytes_of(out, convert(topic, false, out));
    return subject->len > 0;
}

/* Decodes the run of '~' at subject.data[at], and appends the result to <out>. In a doubled run of odd length, the last
 * '~' begins an escape. Returns how many bytes it has read, or 0 if convert() never writes this sequence. */
static size_t decode_tildes(struct bytes subject, size_t at, char *out, size_t *len)
{
    bool are_doubled;
    size_t count = count_tildes(bytes_after(subject, at), &are_doubled);
    size_t end = at + count + 2;
    int byte = subject_read_escape(bytes_after(subject, at + count - 1));
    bool is_level = count == 1 && (at == 0 || subject.data[at - 1] == '.') &&
                    (end >= subject.len || subject.data[end] == '.');

    memset(out + *len, SUBJECT_ESCAPE, count >> are_doubled);
    *len += count >> are_doubled;
    if (!are_doubled || count % 2 == 0)
        return count;
    out[(*len)++] = (char)byte;
    return needs_escape(byte, is_level) ? count + 2 : 0;
}

bool mqtt_subject_to_topic(struct bytes subject, char *out, struct bytes *topic)
{
    size_t len = 0;
    bool is_plain = true;

    for (size_t i = 0; i < subject.len; i++) {
        uint8_t c = (uint8_t)subject.data[i];

        if (c == SUBJECT_ESCAPE) {
            size_t taken = decode_tildes(subject, i, out, &len);

            if (taken == 0)
                return false;
            i += taken - 1;
        } else if (c != '/') {
            is_plain &= c > '+' && c < 0x7f;
            out[len++] = (char)(c == '.' ? '/' : c);
        } else if (i + 1 < subject.len && subject.data[i + 1] == '/') {
            out[len++] = '.';
            i++;
        } else if ((i > 0 && subject.data[i - 1] != '.') ||
                   (i + 1 < subject.len && subject.data[i + 1] != '.')) {
            return false; /* a single '/' is only valid as a whole token, for an empty level */
        }
    }
    *topic = bytes_of(out, len);
    return len > 0 && len <= MQTT_STRING_BYTES_MAX &&
           (is_plain || (!has_wildcard(*topic) && mqtt_is_string(*topic)));
}

bool mqtt_filter_to_subjects(struct bytes filter, char *out, struct mqtt_subjects *subjects)
{
    size_t len;

    *subjects = (struct mqtt_subjects){0};
    if (bytes_skip(&filter, "$share/")) {
        subjects->group = bytes_take_until(&filter, '/');
        if (!bytes_is_word(subjects->group)) {
            subjects->group = bytes_of(out, convert(subjects->group, false, out));
            out += subjects->group.len;
        }
        if (subjects->group.len == 0 || has_wildcard(subjects->group) ||
            !bytes_is_word(subjects->group))
            return false;
    }
    len = convert(filter, true, out);
    if (len == 0 || bytes_start_with(filter, bytes_of_str("$MQTT/")))
        return false;
    subjects->subject = bytes_of(out, len);
    if (filter.len > 2 &&
        filter.data[filter.len - 1] == '#') /* "/#" has no parent: no topic is empty */
        subjects->parent = bytes_of(out, len - 2);
    return true;
}
