/* http_publish: reads the body of a POST, and publishes it. The body is either one payload, or, for POST /publish
 * without a subject, one message in each line:
 *
 *     {"subject":"a.b","data":"text"}
 *
 * Lines are published as they arrive, so such a body can have any length. http_request.c calls http_read_body(), and
 * http_stream.c uses http_publish() for presence. http_client.h describes the functions. */
#include "lib/base/base64.h"
#include "lib/json/scan.h"
#include "lib/nats/subject.h"
#include "node/broker/api/history.h"
#include "node/protocols/http/http_client.h"

#include <stdio.h>

#define TOO_LARGE "too large; see max_payload, or limits.max_payload in authorization.tokens"

/* The limit for "headers" in one line, in bytes. Decoding more would delay other clients. */
#define JSON_HEADERS_MAX ((size_t)64 << 10)

/* --- one message ------------------------------------------------------------------------------ */

static bool is_subject(struct bytes text)
{
    return text.len > 0 && bytes_is_word(text) && subject_check_publish(text) == STATUS_OK;
}

bool http_set_subject(struct buffer *subject, struct bytes text)
{
    buffer_put(subject, text);
    return is_subject(text);
}

bool http_add_header(struct http_exchange *x, struct bytes name, struct bytes value)
{
    if (x->message.len == 0)
        buffer_put_str(&x->message, HEADERS_VERSION "\r\n");
    return http_put_header(&x->message, "", name, value);
}

void http_end_headers(struct http_exchange *x)
{
    if (x->message.len > 0)
        buffer_put_str(&x->message, "\r\n");
    x->header_len = x->message.len;
}

void http_forget_message(struct http_exchange *x)
{
    buffer_fini(&x->subject);
    buffer_fini(&x->reply);
    buffer_fini(&x->message);
    x->header_len = 0;
}

/* <status> is 400 or 413. */
static bool refuse_message(struct http_client *h, int status)
{
    char text[200] = "the message is " TOO_LARGE;

    if (h->exchange->action == HTTP_PUBLISHES_LINES) {
        snprintf(text, sizeof text, "line %llu is %s; only the lines before it were sent",
                 (unsigned long long)h->exchange->lines + 1,
                 status == 400
                     ? "not a valid message, such as {\"subject\":\"a.b\",\"data\":\"text\"}"
                     : TOO_LARGE);
    }
    return http_refuse(h, status, text);
}

bool http_publish(struct http_client *h)
{
    struct http_exchange *x = h->exchange;
    struct event e = {.kind = EVENT_PUBLISH,
                      .reply = buffer_bytes(&x->reply),
                      .payload = buffer_bytes(&x->message),
                      .header_len = (uint32_t)x->header_len,
                      .has_headers = x->header_len > 0};
    struct published result;
    char *room;

    if (x->subject.has_failed || x->reply.has_failed || x->message.has_failed)
        return http_refuse(h, 503, "out of memory");
    /* Check the size here, since the broker would count a lost message. Any browser could then make the node report a
     * problem. */
    if (x->message.len > session_view(h->client).payload_max)
        return refuse_message(h, 413);
    room = client_reserve_subject(h->client, &e, x->subject.len);
    if (room == NULL)
        return false;
    e.subject = bytes_of(memcpy(room, x->subject.data, x->subject.len), x->subject.len);
    result = client_publish(h->client, &e, 0);
    if (result.status == STATUS_MORE)
        return false;
    if (result.status != STATUS_OK)
        client_close(h->client, result.status);
    else if (result.loss != LOSS_NONE)
        http_fail_publish(h, publish_error_of_refusal(result.loss));
    if (x->action != HTTP_PUBLISHES_LINES) /* the next line uses the same memory */
        http_forget_message(x);
    return x->phase != HTTP_IS_OVER;
}

/* --- lines of JSON ---------------------------------------------------------------------------- */

/* Decodes a JSON string into *text, which points into <decoded>, and replaces what that had. */
static bool read_string(struct bytes json, struct buffer *decoded, struct bytes *text)
{
    bool is_valid;

    decoded->len = 0;
    is_valid = json_scan_string(json, decoded) && !decoded->has_failed;
    *text = buffer_bytes(decoded);
    return is_valid;
}

static bool add_json_headers(struct http_exchange *x, struct bytes object)
{
    struct bytes rest = json_scan_inside(object, '{');
    struct buffer decoded[2] = {{.max = SIZE_MAX / 2}, {.max = SIZE_MAX / 2}};
    struct bytes name;
    struct bytes value;
    bool is_valid = object.len == 0 || object.data[0] == '{';

    while (is_valid && json_scan_next(&rest, &name))
        is_valid = json_scan_next(&rest, &value) && read_string(name, &decoded[0], &name) &&
                   read_string(value, &decoded[1], &value) && http_add_header(x, name, value);
    buffer_fini(&decoded[0]);
    buffer_fini(&decoded[1]);
    return is_valid;
}

/* <json> is the "id" of a line. A line without one gets the key of the request and its own number, as in "KEY/1". */
static bool add_id(struct http_exchange *x, struct bytes json)
{
    struct bytes name = bytes_of_str(MESSAGE_ID_HEADER);
    struct buffer decoded = {.max = SIZE_MAX / 2};
    struct bytes id;
    bool is_valid;

    if (json.len == 0 && x->key.len == 0)
        return true;
    if (json.len == 0) {
        struct buffer numbered = {.max = SIZE_MAX / 2};

        BUFFER_FORMAT(&numbered, "%/", buffer_bytes(&x->key));
        buffer_put_u64(&numbered, x->lines + 1);
        is_valid = http_add_header(x, name, buffer_bytes(&numbered));
        x->message.has_failed |= numbered.has_failed;
        buffer_fini(&numbered);
        return is_valid;
    }
    is_valid =
        read_string(json, &decoded, &id) && bytes_trim(id).len > 0 && http_add_header(x, name, id);
    buffer_fini(&decoded);
    return is_valid;
}

/* <json> is the "version" of a line, if it has one. */
static bool add_version(struct http_exchange *x, struct bytes json)
{
    return json.len == 0 || (bytes_to_u64(json, INT64_MAX, &(uint64_t){}) &&
                             http_add_header(x, bytes_of_str(VERSION_HEADER), json));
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

/* Sets the message, or refuses the request. */
static bool read_line(struct http_client *h, struct bytes line)
{
    enum { SUBJECT, REPLY, HEADERS, DATA, BASE64, ID, VERSION, MEMBERS };
    static const char *const names[] = {"subject", "reply", "headers", "data",
                                        "base64",  "id",    "version", NULL};
    struct http_exchange *x = h->exchange;
    struct bytes m[MEMBERS];
    struct bytes text;
    bool is_valid;

    x->reply.len = x->message.len = 0;
    json_scan_members(line, names, m);
    if (m[HEADERS].len > JSON_HEADERS_MAX)
        return refuse_message(h, 413);
    is_valid =
        read_string(m[SUBJECT], &x->subject, &text) && is_subject(text) &&
        (m[REPLY].len == 0 || (read_string(m[REPLY], &x->reply, &text) && is_subject(text))) &&
        add_json_headers(x, m[HEADERS]) && add_id(x, m[ID]) && add_version(x, m[VERSION]);
    http_end_headers(x);
    if (m[BASE64].len == 0)
        is_valid &= json_scan_string(m[DATA], &x->message);
    else
        is_valid &= m[DATA].len == 0 && read_base64(m[BASE64], &x->message);
    return is_valid || refuse_message(h, 400);
}

static bool is_blank(struct bytes line)
{
    return line.len == 0 || bytes_equal_str(line, "\r");
}

/* True when no complete line is left. */
static bool publish_lines(struct http_client *h)
{
    struct http_exchange *x = h->exchange;

    while (x->body.len > 0) {
        struct bytes rest = buffer_bytes(&x->body);
        struct bytes line;

        if (!x->has_body &&
            memchr(rest.data + x->searched_len, '\n', rest.len - x->searched_len) == NULL)
            break;
        line = bytes_take_until(&rest, '\n');
        if (!is_blank(line) &&
            !(client_goes_on(h->client) && read_line(h, line) && http_publish(h)))
            return false;
        buffer_take(&x->body, x->body.len - rest.len);
        x->searched_len = 0;
        x->lines++;
        x->due_ns = http_now_ns(h) + HTTP_IDLE_NS;
    }
    x->searched_len = x->body.len;
    http_forget_message(x);
    return true;
}

/* --- the body --------------------------------------------------------------------------------- */

static bool is_stored_line(struct http_client *h, struct bytes line)
{
    enum { SUBJECT, REPLY, MEMBERS };
    struct bytes m[MEMBERS];
    struct buffer decoded = {.max = SIZE_MAX / 2};
    bool is_stored;

    json_scan_members(line, (const char *const[]){"subject", "reply", NULL}, m);
    is_stored = m[REPLY].len == 0 && read_string(m[SUBJECT], &decoded, &m[SUBJECT]) &&
                client_subject_is_stored(h->client, m[SUBJECT]);
    buffer_fini(&decoded);
    return is_stored;
}

/* Whether to withhold the body so far. A sender that gave up while this node stalled may have published newer values at
 * another node, which this request would overwrite. A batch is dropped only as a whole: none of its lines may have been
 * published, and all must be stored messages. */
static bool is_abandoned(struct http_client *h)
{
    struct http_exchange *x = h->exchange;
    struct bytes rest;

    if (x->action == HTTP_REQUESTS || x->lines > 0 || !client_is_abandoned(h->client))
        return false;
    if (x->action == HTTP_PUBLISHES) {
        x->abandoned_count = 1;
        return x->has_body && client_subject_is_stored(h->client, buffer_bytes(&x->subject));
    }
    rest = bytes_after(buffer_bytes(&x->body), x->abandoned_len);
    while (rest.len > 0 && (x->has_body || memchr(rest.data, '\n', rest.len) != NULL)) {
        struct bytes line = bytes_take_until(&rest, '\n');

        if (!is_blank(line) && !is_stored_line(h, line))
            return false;
        x->abandoned_count += !is_blank(line);
    }
    x->abandoned_len = x->body.len - rest.len;
    return true;
}

void http_drop_body(struct http_client *h)
{
    struct http_exchange *x = h->exchange;

    for (; x->abandoned_count > 0; x->abandoned_count--)
        client_lose(h->client, LOSS_ABANDONED);
    http_forget_message(x);
    buffer_fini(&x->body);
    x->abandoned_len = x->searched_len = 0;
}

bool http_read_body(struct http_client *h, struct bytes *in)
{
    struct http_exchange *x = h->exchange;
    bool has_lines = x->action == HTTP_PUBLISHES_LINES;
    size_t max = session_view(h->client).payload_max;
    size_t body_max = 2 * max + HTTP_HEAD_BYTES_MAX;

    if (!x->has_body) {
        enum http_parse_result result =
            http_parse_body(x->parse, in, has_lines ? &x->body : &x->message);

        if (result == HTTP_PARSE_REFUSED)
            return http_refuse(h, http_parse_status(x->parse), "invalid request");
        x->has_body = result == HTTP_PARSE_WHOLE;
    }
    if (x->action == HTTP_COUNTS)
        return x->message.len > 0 ? http_refuse(h, 400, "a GET has no body") : x->has_body;
    if (x->body.len <= body_max && is_abandoned(h)) {
        if (x->has_body) {
            http_drop_body(h);
            http_fail(h, 503, loss_text(LOSS_ABANDONED));
        }
        return x->has_body;
    }
    x->abandoned_len = x->abandoned_count = 0;
    if (!has_lines) /* a message that is too large already is refused at once */
        return (x->has_body || x->message.len > max) && http_publish(h);
    if (!publish_lines(h))
        return false;
    return x->body.len > body_max ? refuse_message(h, 413) : x->has_body;
}
