#include "node/protocols/redis/resp.h"

#include <stdarg.h>
#include <stdio.h>

#define HEADER_BYTES_MAX 22 /* the type, a number of 64 bits with its sign, and CR */

/* --- reading ---------------------------------------------------------------------------------- */

bool resp_to_integer(struct bytes text, int64_t *out)
{
    bool is_negative = text.len > 0 && text.data[0] == '-';
    struct bytes digits = is_negative ? bytes_after(text, 1) : text;
    uint64_t value;

    if (!bytes_to_u64(digits, INT64_MAX, &value) || (digits.data[0] == '0' && text.len > 1))
        return false;
    *out = is_negative ? -(int64_t)value : (int64_t)value;
    return true;
}

/* Reads a line such as "$12 CR LF" at offset <at>. Returns the offset behind it, or 0 if it is incomplete. *number
 * is INT64_MAX if the line has none. Like Redis, this does not check the byte after CR. */
static size_t read_header(struct bytes in, size_t at, int64_t *number)
{
    size_t cr = at;

    while (cr < in.len && cr - at < HEADER_BYTES_MAX && in.data[cr] != '\r')
        cr++;
    if (cr + 2 > in.len)
        return 0;
    if (cr == at || !resp_to_integer(bytes_of(in.data + at + 1, cr - at - 1), number))
        *number = INT64_MAX;
    return cr + 2;
}

static bool is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\r';
}

static struct bytes take_word(struct bytes *rest)
{
    size_t len = 0;

    while (rest->len > 0 && is_blank(rest->data[0]))
        *rest = bytes_after(*rest, 1);
    while (len < rest->len && !is_blank(rest->data[len]))
        len++;
    *rest = bytes_after(*rest, len);
    return bytes_of(rest->data - len, len);
}

struct bytes resp_take(struct resp_command *command)
{
    const char *at = command->rest.data;
    size_t len = 0;

    if (command->count == 0)
        return bytes_of("", 0);
    command->count--;
    if (command->is_inline)
        return take_word(&command->rest);
    while (*++at != '\r') /* resp_next() has checked the text */
        len = len * 10 + (size_t)(*at - '0');
    command->rest = bytes_after(command->rest, (size_t)(at - command->rest.data) + len + 4);
    return bytes_of(at + 2, len);
}

struct bytes resp_tail(const struct resp_command *command, struct bytes argument)
{
    const char *begin = argument.data;
    const char *end = argument.data + argument.len;

    if (command->is_inline || begin[-1] != '\n' || end[0] != '\r' || end[1] != '\n')
        return bytes_of("", 0);
    while (begin[-1] != '$')
        begin--;
    return bytes_of(begin, (size_t)(end + 2 - begin));
}

static enum resp_result broken(struct resp_command *command, const char *reason)
{
    snprintf(command->error, sizeof command->error, "ERR Protocol error: %s", reason);
    return RESP_BROKEN;
}

/* Reads a command that is a line of words. Like read_array(), it leaves the command's name among the arguments, and
 * also returns RESP_COMMAND for an empty command. resp_next() deals with both. */
static enum resp_result read_inline(struct resp_parser *parser, const struct resp_limits *limits,
                                    struct bytes *in, struct resp_command *command)
{
    const char *lf = memchr(in->data + parser->at, '\n', in->len - parser->at);
    struct bytes line = bytes_of(in->data, lf == NULL ? in->len : (size_t)(lf - in->data));

    if (line.len > limits->inline_bytes_max)
        return broken(command, "too big inline request");
    parser->at = lf == NULL ? (uint32_t)line.len : 0;
    if (lf == NULL)
        return RESP_MORE;
    *in = bytes_after(*in, line.len + 1);
    command->rest = line;
    while (take_word(&line).len > 0)
        command->count++;
    return RESP_COMMAND;
}

/* Reads the header of the string at offset <at>, and sets *len and the offset behind the string. */
static enum resp_result read_length(const struct resp_limits *limits, struct bytes in, size_t *at,
                                    int64_t *len, struct resp_command *command)
{
    size_t begin = read_header(in, *at, len);

    if (begin == 0)
        return RESP_MORE;
    if (in.data[*at] != '$') {
        char reason[] = "expected '$', got '?'";

        reason[sizeof reason - 3] = in.data[*at];
        return broken(command, reason);
    }
    if (*len < 0 || *len > RESP_STRING_BYTES_MAX)
        return broken(command, "invalid bulk length");
    if (limits->is_anonymous && *len > RESP_ANONYMOUS_STRING_BYTES_MAX)
        return broken(command, "unauthenticated bulk length");
    *at = begin + (size_t)*len + 2;
    return RESP_COMMAND;
}

static enum resp_result read_array(struct resp_parser *parser, const struct resp_limits *limits,
                                   struct bytes *in, struct resp_command *command)
{
    int64_t count;
    size_t first = read_header(*in, 0, &count);
    size_t at = parser->at > 0 ? parser->at : first;
    uint32_t left;
    enum resp_result result = RESP_COMMAND;

    if (first == 0)
        return RESP_MORE;
    if (count > RESP_STRINGS_MAX)
        return broken(command, "invalid multibulk length");
    if (limits->is_anonymous && count > RESP_ANONYMOUS_STRINGS_MAX)
        return broken(command, "unauthenticated multibulk length");
    count = count < 0 ? 0 : count;
    for (left = parser->at > 0 ? parser->strings_left : (uint32_t)count; left > 0; left--) {
        size_t end = at;
        int64_t len;

        result = read_length(limits, *in, &end, &len, command);
        if (result != RESP_COMMAND)
            break;
        if (len > limits->string_bytes_max || end > limits->command_bytes_max)
            result = RESP_TOO_LARGE;
        else if (end > in->len)
            result = RESP_MORE;
        if (result != RESP_COMMAND)
            break;
        at = end;
    }
    *parser = (struct resp_parser){.at = result == RESP_MORE ? (uint32_t)at : 0,
                                   .strings_left = left & INT32_MAX,
                                   .is_skipping = result == RESP_TOO_LARGE};
    if (result == RESP_COMMAND || result == RESP_TOO_LARGE) {
        command->rest = bytes_of(in->data + first, at - first);
        command->count = (uint32_t)count - left;
        *in = bytes_after(*in, at);
    }
    return result;
}

/* Removes the rest of a command that is too large. Returns RESP_COMMAND at its end. */
static enum resp_result skip(struct resp_parser *parser, const struct resp_limits *limits,
                             struct bytes *in, struct resp_command *command)
{
    for (;;) {
        size_t end = parser->at < in->len ? parser->at : in->len;
        int64_t len;
        enum resp_result result;

        *in = bytes_after(*in, end);
        parser->at -= (uint32_t)end;
        parser->is_skipping = parser->at > 0 || parser->strings_left > 0;
        if (!parser->is_skipping)
            return RESP_COMMAND;
        end = 0;
        result = read_length(limits, *in, &end, &len, command);
        if (result != RESP_COMMAND)
            return result;
        parser->at = (uint32_t)end;
        parser->strings_left--;
    }
}

enum resp_result resp_next(struct resp_parser *parser, const struct resp_limits *limits,
                           struct bytes *in, struct resp_command *command)
{
    enum resp_result result =
        parser->is_skipping ? skip(parser, limits, in, command) : RESP_COMMAND;

    command->count = 0;
    while (result == RESP_COMMAND && command->count == 0) {
        if (in->len == 0)
            return RESP_MORE;
        command->begin = in->data;
        command->is_inline = in->data[0] != '*';
        result = command->is_inline ? read_inline(parser, limits, in, command)
                                    : read_array(parser, limits, in, command);
    }
    command->name = resp_take(command);
    if (bytes_equal_nocase(command->name, "post") || bytes_equal_nocase(command->name, "host:"))
        return RESP_HTTP;
    return result;
}

/* Reads "$<length>CRLF<text>CRLF" with a text that is not empty. Returns its end, or NULL. */
static inline const char *read_usual_string(const char *at, const char *end, uint32_t bytes_max,
                                            struct bytes *text)
{
    size_t len = 0;

    if (end - at < 7 || at[0] != '$' || at[1] < '1' || at[1] > '9')
        return NULL;
    while (++at < end && *at >= '0' && *at <= '9' && len <= bytes_max)
        len = len * 10 + (size_t)(*at - '0');
    if (len > bytes_max || len + 4 > (size_t)(end - at) || memcmp(at, "\r\n", 2) != 0 ||
        memcmp(at + 2 + len, "\r\n", 2) != 0)
        return NULL;
    *text = bytes_of(at + 2, len);
    return at + len + 4;
}

size_t resp_read_publish(const struct resp_parser *parser, const struct resp_limits *limits,
                         struct bytes in, struct resp_publish *publish)
{
    static const char upper[] = "*3\r\n$7\r\nPUBLISH\r\n";
    static const char lower[] = "*3\r\n$7\r\npublish\r\n";
    const size_t head_len = sizeof upper - 1;
    const char *end =
        in.data + (in.len < limits->command_bytes_max ? in.len : limits->command_bytes_max);
    const char *tail;

    if (parser->at > 0 || parser->is_skipping || limits->is_anonymous || in.len < head_len ||
        (memcmp(in.data, upper, head_len) != 0 && memcmp(in.data, lower, head_len) != 0))
        return 0;
    tail = read_usual_string(in.data + head_len, end, limits->string_bytes_max, &publish->channel);
    end = tail == NULL ? NULL
                       : read_usual_string(tail, end, limits->string_bytes_max, &publish->payload);
    if (end == NULL)
        return 0;
    publish->tail = bytes_of(tail + 1, (size_t)(end - tail) - 1);
    return (size_t)(end - in.data);
}

size_t resp_need(const struct resp_parser *parser, struct bytes in)
{
    int64_t len;
    size_t begin =
        parser->is_skipping || parser->strings_left != 1 ? 0 : read_header(in, parser->at, &len);
    size_t end = begin == 0 || len < 0 || len > RESP_STRING_BYTES_MAX ? 0 : begin + (size_t)len + 2;

    return end > in.len ? end : in.len + 1;
}

/* --- writing ---------------------------------------------------------------------------------- */

static void put_header(struct buffer *out, char type, uint64_t number)
{
    char line[BYTES_U64_MAX + 3] = {type};
    size_t len = 1 + bytes_put_u64(line + 1, number);

    line[len++] = '\r';
    line[len++] = '\n';
    buffer_put(out, bytes_of(line, len));
}

void resp_put_status(struct buffer *out, const char *text)
{
    buffer_put_str(out, "+");
    buffer_put_str(out, text);
    buffer_put_str(out, "\r\n");
}

void resp_put_integer(struct buffer *out, uint64_t number)
{
    put_header(out, ':', number);
}

void resp_put_string(struct buffer *out, struct bytes text)
{
    put_header(out, '$', text.len);
    buffer_put(out, text);
    buffer_put_str(out, "\r\n");
}

void resp_put_str(struct buffer *out, const char *text)
{
    resp_put_string(out, bytes_of_str(text));
}

void resp_put_null(struct buffer *out, bool is_resp3)
{
    buffer_put_str(out, is_resp3 ? "_\r\n" : "$-1\r\n");
}

void resp_put_array(struct buffer *out, size_t count)
{
    put_header(out, '*', count);
}

void resp_put_map(struct buffer *out, bool is_resp3, size_t count)
{
    put_header(out, is_resp3 ? '%' : '*', is_resp3 ? count : 2 * count);
}

void resp_put_push(struct buffer *out, bool is_resp3, size_t count)
{
    put_header(out, is_resp3 ? '>' : '*', count);
}

void resp_put_error(struct buffer *out, const char *format, ...)
{
    char text[402] = "-";
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(text + 1, sizeof text - 1, format, arguments);
    va_end(arguments);
    for (char *at = text; (at = strpbrk(at, "\r\n")) != NULL;)
        *at = ' ';
    buffer_put_str(out, text);
    buffer_put_str(out, "\r\n");
}
