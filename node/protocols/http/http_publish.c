/* http_publish: reads the body of a POST, and publishes it. The body is either one payload, or, for POST /publish
 * without a subject, one message in each line:
 *
 *     {"subject":"a.b","data":"text"}
 *
 * Lines are published as they arrive, so such a body can have any length. http_request.c calls http_read_body(), and
 * http_stream.c uses http_publish() for presence. http_client.h describes the functions. */
#include "lib/nats/subject.h"
#include "node/broker/api/history.h"
#include "node/protocols/http/http_client.h"

#define TOO_LARGE "too large; see max_payload, or limits.max_payload in authorization.tokens"

/* --- one message ------------------------------------------------------------------------------ */

bool http_is_subject(struct bytes text)
{
    return text.len > 0 && bytes_is_word(text) && subject_check_publish(text) == STATUS_OK;
}

bool http_add_header(struct http_exchange *x, struct bytes name, struct bytes value)
{
    if (x->message.len == 0)
        buffer_put_str(&x->message, HEADERS_VERSION "\r\n");
    return http_put_header(&x->message, "", name, value);
}

void http_end_headers(struct http_exchange *x)
{
    /* A trace context that the sender has put into the message wins over that of the request. */
    if (x->trace.len > 0 && !headers_mention(buffer_bytes(&x->message), "\ntraceparent:")) {
        if (x->message.len == 0)
            buffer_put_str(&x->message, HEADERS_VERSION "\r\n");
        buffer_put(&x->message, buffer_bytes(&x->trace));
    }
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

static bool refuse_large_message(struct http_client *h)
{
    return h->exchange->action == HTTP_PUBLISHES_LINES
               ? http_refuse_line(h, 413, " is " TOO_LARGE)
               : http_refuse(h, 413, "the message is " TOO_LARGE);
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
        return refuse_large_message(h);
    room = client_reserve_subject(h->client, &e, x->subject.len);
    if (room == NULL)
        return false;
    e.subject = bytes_of(memcpy(room, x->subject.data, x->subject.len), x->subject.len);
    result = client_publish(h->client, &e, 0);
    if (result.status == STATUS_MORE)
        return false;
    if (result.status != STATUS_OK)
        client_close(h->client, result.status);
    if (x->action != HTTP_PUBLISHES_LINES) /* the next line uses the same memory */
        http_forget_message(x);
    return x->phase != HTTP_IS_OVER;
}

/* --- lines of JSON ---------------------------------------------------------------------------- */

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
        line = http_trim_line(bytes_take_until(&rest, '\n'));
        if (line.len > 0 &&
            !(client_goes_on(h->client) && http_read_line(h, line) && http_publish(h)))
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
        struct bytes line = http_trim_line(bytes_take_until(&rest, '\n'));

        if (line.len > 0 && !http_line_is_stored(h, line))
            return false;
        x->abandoned_count += line.len > 0;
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
    return x->body.len > body_max ? refuse_large_message(h) : x->has_body;
}
