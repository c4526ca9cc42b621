/* http_line: turns one line of a batch into a message, or says which member is wrong and why.
 *
 *     {"subject":"a.b","data":"text","headers":{"Lang":"en"},"id":"7"}
 *
 * A member with the value null counts as missing, because JSON libraries write it for optional fields. An unknown
 * member is an error: if "Id" were ignored, a retry would publish the message twice. http_client.h describes the
 * functions. */
#include "lib/base/base64.h"
#include "lib/base/text_file.h"
#include "lib/base/utf8.h"
#include "lib/json/scan.h"
#include "node/broker/api/history.h"
#include "node/protocols/http/http_client.h"

#include <stdarg.h>
#include <stdio.h>

/* The limit for "headers" in one line, in bytes. Decoding more would delay other clients. */
#define JSON_HEADERS_MAX ((size_t)64 << 10)

/* "header_list" only repeats "headers" in the lines of GET /subscribe, which can be published again. */
enum member { SUBJECT, DATA, BASE64, HEADERS, ID, VERSION, REPLY, HEADER_LIST, MEMBERS };

static const struct bytes member_names[MEMBERS] = {
#define QUOTED(name) {"\"" name "\"", sizeof name + 1}
    QUOTED("subject"), QUOTED("data"),  QUOTED("base64"),     QUOTED("headers"), QUOTED("id"),
    QUOTED("version"), QUOTED("reply"), QUOTED("header_list")
#undef QUOTED
};

/* --- errors ----------------------------------------------------------------------------------- */

bool http_refuse_line(struct http_client *h, int status, const char *format, ...)
{
    char cause[256];
    char text[sizeof cause + 80];
    va_list args;

    va_start(args, format);
    vsnprintf(cause, sizeof cause, format, args);
    va_end(args);
    snprintf(text, sizeof text, "line %llu%s; only the lines before it were sent",
             (unsigned long long)h->exchange->lines + 1, cause);
    return http_refuse(h, status, text);
}

static bool refuse_syntax(struct http_client *h, struct bytes line)
{
    if (!utf8_is_valid(line) || memchr(line.data, '\0', line.len) != nullptr)
        return http_refuse_line(h, 400, " is not UTF-8");
    return http_refuse_line(h, 400,
                            " is not one JSON object; write each message on a line of its own, "
                            "as in {\"subject\":\"a.b\",\"data\":\"text\"}");
}

/* <name> and <json> are a member as it is written. If its value is a valid string, the error is <otherwise>. */
static bool refuse_string(struct http_client *h, struct bytes name, struct bytes json,
                          const char *otherwise)
{
    struct buffer decoded = {.max = SIZE_MAX / 2};
    const char *cause = otherwise;

    if (json.len == 0)
        cause = "is missing";
    else if (json.data[0] != '"')
        cause = "must be a string";
    else if (!utf8_is_valid(json))
        cause = "is not UTF-8";
    else if (!json_scan_string(json, &decoded))
        cause = "has an invalid escape, or a quote or control character without one";
    buffer_fini(&decoded);
    return http_refuse_line(h, 400, ": %.*s %s", BYTES_ARG(name), cause);
}

/* Returns the printable beginning of a name from the request, so that an error stays one short line of text. */
static struct bytes shown_name(struct bytes name)
{
    constexpr size_t shown_max = 64;
    size_t len = 0;

    for (size_t more = 1; more > 0 && len < name.len && len < shown_max; len += more)
        more = name.data[len] == ' ' ? 1 : utf8_printable_len(bytes_after(name, len));
    return bytes_of(name.data, len);
}

/* --- members ---------------------------------------------------------------------------------- */

/* Sets the <values> of the members that the line has. The others must be zeros. */
static bool find_members(struct http_client *h, struct bytes line, struct bytes values[MEMBERS])
{
    struct bytes rest = json_scan_inside(line, '{');
    struct bytes name;
    struct bytes value;

    if (rest.len == 0 && !bytes_equal_str(line, "{}"))
        return refuse_syntax(h, line);
    while (json_scan_next(&rest, &name)) {
        enum member m = 0;

        if (name.data[0] != '"' || !json_scan_next(&rest, &value))
            return refuse_syntax(h, line);
        while (m < MEMBERS && !bytes_equal(name, member_names[m]))
            m++;
        if (m == MEMBERS) {
            return http_refuse_line(h, 400,
                                    ": %.*s is unknown; the members are subject, data, base64, "
                                    "headers, id, version and reply",
                                    BYTES_ARG(shown_name(name)));
        }
        if (values[m].len > 0)
            return http_refuse_line(h, 400, ": %.*s is repeated", BYTES_ARG(name));
        if (!bytes_equal_str(value, "null"))
            values[m] = value;
    }
    return rest.len == 0 || refuse_syntax(h, line);
}

/* Decodes a JSON string into *text, which points into <decoded>, and replaces what that had. */
static bool read_string(struct bytes json, struct buffer *decoded, struct bytes *text)
{
    bool is_valid;

    decoded->len = 0;
    is_valid = json_scan_string(json, decoded) && !decoded->has_failed;
    *text = buffer_bytes(decoded);
    return is_valid;
}

static bool read_subject(struct http_client *h, enum member m, struct bytes json,
                         struct buffer *subject)
{
    struct bytes text;

    return (read_string(json, subject, &text) && http_is_subject(text)) ||
           refuse_string(h, member_names[m], json,
                         "must be a subject without wildcards, spaces or empty tokens");
}

static bool add_headers(struct http_client *h, struct bytes object)
{
    struct bytes rest = json_scan_inside(object, '{');
    struct buffer decoded[2] = {{.max = SIZE_MAX / 2}, {.max = SIZE_MAX / 2}};
    struct bytes json[2];
    struct bytes name;
    struct bytes value;
    bool is_valid = true;

    if (object.len > JSON_HEADERS_MAX)
        return http_refuse_line(h, 413, ": \"headers\" is too large; it may have 64 KiB");
    if (object.data[0] != '{' || object.data[object.len - 1] != '}')
        return http_refuse_line(h, 400, ": \"headers\" must be an object");
    while (is_valid && json_scan_next(&rest, &json[0])) {
        if (!read_string(json[0], &decoded[0], &name) || !http_is_header_name(name)) {
            is_valid = http_refuse_line(h, 400, ": %.*s in \"headers\" is not a valid header name",
                                        BYTES_ARG(shown_name(json[0])));
        } else if (!json_scan_next(&rest, &json[1])) {
            is_valid = refuse_string(h, shown_name(json[0]), (struct bytes){}, "");
        } else if (!bytes_equal_str(json[1], "null")) {
            is_valid = (read_string(json[1], &decoded[1], &value) &&
                        http_add_header(h->exchange, name, value)) ||
                       refuse_string(h, shown_name(json[0]), json[1],
                                     "is a header, and must have no control characters");
        }
    }
    buffer_fini(&decoded[0]);
    buffer_fini(&decoded[1]);
    return is_valid;
}

/* <json> is the "id" of a line. A line without one gets the key of the request and its own number, as in "KEY/1". */
static bool add_id(struct http_client *h, struct bytes json)
{
    struct http_exchange *x = h->exchange;
    struct buffer text = {.max = SIZE_MAX / 2};
    struct bytes id;
    bool is_valid = true;

    if (json.len > 0) {
        is_valid = read_string(json, &text, &id) && bytes_trim(id).len > 0;
    } else {
        BUFFER_FORMAT(&text, "%/", buffer_bytes(&x->key));
        buffer_put_u64(&text, x->lines + 1);
        x->message.has_failed |= text.has_failed;
    }
    is_valid = is_valid && http_add_header(x, bytes_of_str(MESSAGE_ID_HEADER), buffer_bytes(&text));
    buffer_fini(&text);
    return is_valid || refuse_string(h, member_names[ID], json,
                                     "must not be empty, or have control characters");
}

static bool add_version(struct http_client *h, struct bytes json)
{
    return (bytes_to_u64(json, INT64_MAX, &(uint64_t){}) &&
            http_add_header(h->exchange, bytes_of_str(VERSION_HEADER), json)) ||
           http_refuse_line(h, 400,
                            ": \"version\" must be a whole number from 0 to 2^63 - 1, "
                            "without quotes");
}

/* False if <json> is invalid. A lack of memory only marks <out> as failed, which http_publish() reports. */
static bool read_base64(struct bytes json, struct buffer *out)
{
    struct buffer decoded = {.max = SIZE_MAX / 2};
    struct bytes text = json;
    bool is_valid;

    /* Most strings have no escapes, but some encoders write "\/". */
    if (bytes_skip(&text, "\"") && bytes_end_with(text, "\"") &&
        base64_decode(bytes_of(text.data, text.len - 1), out))
        return true;
    is_valid = read_string(json, &decoded, &text) && base64_decode(text, out);
    buffer_fini(&decoded);
    return is_valid;
}

static bool add_payload(struct http_client *h, struct bytes data, struct bytes base64)
{
    struct buffer *message = &h->exchange->message;

    if (base64.len == 0)
        return json_scan_string(data, message) || refuse_string(h, member_names[DATA], data, "");
    if (data.len > 0)
        return http_refuse_line(h, 400, " has both \"data\" and \"base64\"");
    return read_base64(base64, message) ||
           refuse_string(h, member_names[BASE64], base64, "is not standard base64 with padding");
}

/* --- a line ----------------------------------------------------------------------------------- */

struct bytes http_trim_line(struct bytes line)
{
    bytes_skip(&line, TEXT_FILE_BOM); /* on any line, because a body can consist of several files */
    while (bytes_end_with(line, "\r"))
        line.len--;
    return bytes_trim(line);
}

bool http_read_line(struct http_client *h, struct bytes line)
{
    struct http_exchange *x = h->exchange;
    struct bytes m[MEMBERS] = {};

    x->reply.len = x->message.len = 0;
    if (!find_members(h, line, m) || !read_subject(h, SUBJECT, m[SUBJECT], &x->subject) ||
        (m[REPLY].len > 0 && !read_subject(h, REPLY, m[REPLY], &x->reply)) ||
        (m[HEADERS].len > 0 && !add_headers(h, m[HEADERS])) ||
        (m[ID].len + x->key.len > 0 && !add_id(h, m[ID])) ||
        (m[VERSION].len > 0 && !add_version(h, m[VERSION])))
        return false;
    http_end_headers(x);
    return add_payload(h, m[DATA], m[BASE64]);
}

bool http_line_is_stored(struct http_client *h, struct bytes line)
{
    struct buffer decoded = {.max = SIZE_MAX / 2};
    struct bytes m[2];
    struct bytes subject;
    bool is_stored;

    json_scan_members(line, (const char *const[]){"subject", "reply", nullptr}, m);
    is_stored = (m[1].len == 0 || bytes_equal_str(m[1], "null")) &&
                read_string(m[0], &decoded, &subject) &&
                client_subject_is_stored(h->client, subject);
    buffer_fini(&decoded);
    return is_stored;
}
