#include "node/protocols/mqtt/mqtt_topics.h"

#include "lib/base/utf8.h"
#include "node/protocols/mqtt/mqtt_packets.h"

bool mqtt_is_string(struct bytes text)
{
    while (text.len > 0) {
        uint32_t point = (uint8_t)text.data[0];
        size_t len = point < 0x80 ? 1 : utf8_read(text, &point);

        if (len == 0 || point == 0)
            return false;
        text = bytes_after(text, len);
    }
    return true;
}

static bool has_wildcard(struct bytes text)
{
    return memchr(text.data, '+', text.len) != NULL || memchr(text.data, '#', text.len) != NULL;
}

/* Converts a topic or a filter, and returns the length of its subject, or 0. */
static size_t convert(struct bytes text, bool is_filter, char *out)
{
    size_t len = 0;
    size_t token = 0; /* where it begins in <out> */
    bool is_ascii = true;

    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = (uint8_t)text.data[i];

        if (c > '/' && c < 0x7f && c != '>') {
            out[len++] = (char)c;
        } else if (c == '/') {
            if (len == token)
                out[len++] = '/';
            out[len++] = '.';
            token = len;
        } else if (c == '.') {
            out[len++] = '/';
            out[len++] = '/';
        } else {
            bool is_last = i + 1 == text.len;
            bool is_level = len == token && (is_last || text.data[i + 1] == '/');

            if (is_filter && is_level && (c == '+' || (c == '#' && is_last)))
                c = c == '+' ? '*' : '>';
            else if (strchr(is_level ? "*>+# \t\r\n\f\x7f" : "+# \t\r\n\f\x7f", c) != NULL)
                return 0; /* also for NUL */
            is_ascii &= c < 0x80;
            out[len++] = (char)c;
        }
    }
    if (len == token && len > 0)
        out[len++] = '/';
    return is_ascii || mqtt_is_string(text) ? len : 0;
}

bool mqtt_topic_to_subject(struct bytes topic, char *out, struct bytes *subject)
{
    *subject = bytes_of(out, convert(topic, false, out));
    return subject->len > 0;
}

bool mqtt_subject_to_topic(struct bytes subject, char *out, struct bytes *topic)
{
    size_t len = 0;
    bool is_plain = true;

    for (size_t i = 0; i < subject.len; i++) {
        uint8_t c = (uint8_t)subject.data[i];

        if (c != '/') {
            is_plain &= c > '+' && c < 0x80;
            out[len++] = (char)(c == '.' ? '/' : c);
        } else if (i + 1 < subject.len && subject.data[i + 1] == '/') {
            out[len++] = '.';
            i++;
        } else if ((i > 0 && subject.data[i - 1] != '.') ||
                   (i + 1 < subject.len && subject.data[i + 1] != '.')) {
            return false; /* it is no empty level */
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
