/* http_response: all that the node sends to an HTTP client: responses, the events of a stream, and errors. The broker
 * renders messages through http_format, and reports other events through http_notify() and http_send_error(). A message
 * looks like this:
 *
 *     data: {"subject":"a.b","data":"text"}      as a server-sent event, followed by an empty line
 *     {"subject":"a.b","data":"text"}            as a line of JSON
 *
 * The names of a message's members are written as literals, since json_put would search them for escapes. */
#include "lib/base/random.h"
#include "lib/json/put.h"
#include "lib/net/http/render.h"
#include "node/protocols/http/http_client.h"

#include <stdlib.h>

/* EventSource waits this long before it reconnects, plus a random part of the spread, so that readers do not all return
 * at once. */
#define RETRY_MS_MIN 250
#define RETRY_MS_SPREAD 2000
#define RETRY_SOON "retry: 100\n" /* if the node itself spreads the reconnects */

/* Of the header block of a reply. HTTP clients and proxies refuse a much larger head. */
static constexpr size_t REPLY_HEADER_BYTES_MAX = 8 << 10;

/* The broker renders a message once for all subscriptions with the same variant. Ours is an enum http_stream_format
 * plus these flags. An inbox adds cid * VARIANT_CID, which makes it unique, so that write_message() runs for each
 * requester. */
enum {
    VARIANT_SSE = 4,
    VARIANT_ONLY_STORED = 8,
    VARIANT_CHUNKED = 16,
    VARIANT_INBOX = 32,
    VARIANT_CID = 64
};

/* A chunk begins with its size, which is filled in afterwards. Leading zeros are allowed (RFC 9112, 7.1). */
#define CHUNK_HEAD "00000000\r\n"

bool http_put_header(struct buffer *out, const char *prefix, struct bytes name, struct bytes value)
{
    if (!http_is_header_name(name))
        return false;
    for (size_t i = 0; i < value.len; i++) {
        if (((unsigned char)value.data[i] < ' ' && value.data[i] != '\t') || value.data[i] == 0x7f)
            return false;
    }
    BUFFER_FORMAT(out, "%%: %\r\n", bytes_of_str(prefix), name, value);
    return true;
}

/* Takes the next header from a block. Skips its first line, and other lines that are no headers. */
static bool take_header(struct bytes *block, struct bytes *name, struct bytes *value)
{
    struct bytes line;

    while (headers_take_line(block, &line)) {
        *name = (struct bytes){};
        headers_split(line, name, value); /* the value may be empty */
        if (name->len > 0 && !bytes_start_with(line, bytes_of_str(HEADERS_VERSION)))
            return true;
    }
    return false;
}

/* Sends and frees <text>. */
static void send_text(struct http_client *h, struct buffer *text)
{
    if (text->has_failed)
        client_close(h->client, STATUS_OUT_OF_MEMORY);
    client_send(h->client, buffer_bytes(text));
    buffer_fini(text);
}

/* --- responses -------------------------------------------------------------------------------- */

/* RFC 6750, 3 */
#define BEARER_EXPIRED "Bearer error=\"invalid_token\", error_description=\"token expired\""

static void put_head(struct http_exchange *x, struct http_head head, struct buffer *out)
{
    char *fields;

    if (head.status == 401) { /* never offer Basic: browsers would remember the password */
        head.authenticate = x->has_expired ? BEARER_EXPIRED : "Bearer";
        buffer_put_str(&x->fields, "Access-Control-Expose-Headers: WWW-Authenticate\r\n");
    }
    buffer_put_str(&x->fields, "X-Content-Type-Options: nosniff\r\n");
    head.fields = fields = buffer_finish(&x->fields);
    head.connection = x->is_last ? "close" : "keep-alive";
    http_render_head(out, &head);
    out->has_failed |= fields == NULL;
    free(fields);
    x->phase = x->is_last ? HTTP_IS_OVER : HTTP_IN_HEAD;
}

void http_set_reason(struct http_client *h, const char *reason)
{
    free(h->reason);
    h->reason = reason == NULL ? NULL : bytes_dup(bytes_of_str(reason));
}

void http_explain(struct client *c, const char *reason)
{
    struct http_client *h = client_state(c);

    if (h->reason == NULL)
        http_set_reason(h, reason);
}

void http_fail(struct http_client *h, int status, const char *reason)
{
    if (h->exchange->status != 0)
        return;
    h->exchange->status = status;
    http_explain(h->client, reason);
}

void http_respond(struct http_client *h)
{
    struct http_exchange *x = h->exchange;
    const char *type = x->action == HTTP_GETS_JS_CLIENT ? "text/javascript; charset=utf-8"
                       : x->action == HTTP_COUNTS       ? "application/json"
                                                        : "application/octet-stream";
    struct buffer out = {.max = SIZE_MAX / 2};

    if (x->status >= 400) {
        type = "text/plain; charset=utf-8";
        buffer_fini(&x->body);
        buffer_printf(&x->body, "%s\n", h->reason == NULL ? http_reason(x->status) : h->reason);
    }
    put_head(x,
             (struct http_head){.status = x->status,
                                .content_type = x->status == 204 ? NULL : type,
                                .length = x->body.len},
             &out);
    if (!http_parse_manner(x->parse).is_head)
        buffer_put(&out, buffer_bytes(&x->body));
    out.has_failed |= x->body.has_failed;
    buffer_fini(&x->body);
    http_set_reason(h, NULL);
    x->status = 0;
    x->due_ns = http_now_ns(h) + HTTP_IDLE_NS;
    send_text(h, &out);
}

/* Gives the headers the prefix HTTP_MESSAGE_HEADER, so a responder cannot set cookies, the content type or anything
 * else that a browser acts on. Returns nullptr, or why the response cannot have them all. */
static const char *put_reply_headers(struct http_exchange *x, struct bytes headers)
{
    const char *separator = "Access-Control-Expose-Headers: ";
    size_t old_len = x->fields.len;
    struct bytes name;
    struct bytes value;

    if (headers.len > REPLY_HEADER_BYTES_MAX)
        return "the request was answered, but the reply's headers exceed 8 KiB; move data to its "
               "payload";
    for (struct bytes rest = headers; take_header(&rest, &name, &value);) {
        if (!http_put_header(&x->fields, HTTP_MESSAGE_HEADER, name, value)) {
            x->fields.len = old_len;
            return "the request was answered, but a header of the reply is not valid in HTTP; look "
                   "for a blank in "
                   "its name, or a control character";
        }
    }
    if (!x->has_origin || x->fields.len == old_len)
        return nullptr;
    for (; take_header(&headers, &name, &value); separator = ",")
        BUFFER_FORMAT(&x->fields, "%" HTTP_MESSAGE_HEADER "%", bytes_of_str(separator), name);
    buffer_put_str(&x->fields, "\r\n");
    return nullptr;
}

/* Turns a reply into the response. An empty reply with the status 503 comes from a work queue that has lost the job, or
 * from another server that has no responders. */
static void take_reply(struct http_client *h, const struct outgoing *m)
{
    struct http_exchange *x = h->exchange;
    struct bytes headers = m->headers;
    const char *fault;

    if (x == NULL || x->status != 0 || !x->has_body)
        return;
    if (m->payload.len == 0 && bytes_start_with(headers, bytes_of_str(HEADERS_VERSION " 503"))) {
        enum loss loss = loss_find(headers_value(headers, bytes_of_str("\n" JOB_LOST_HEADER ":")));

        if (loss != LOSS_NONE)
            http_fail(h, 503, verdict_error(verdict_of_loss(loss)).text);
        http_notify(h->client, NOTICE_NO_RESPONDERS, bytes_of("", 0)); /* at another server */
        return;
    }
    fault = put_reply_headers(x, headers);
    if (fault != nullptr) {
        http_fail(h, 502, fault);
    } else {
        x->status = 200;
        buffer_put(&x->body, m->payload);
    }
    client_wake(h->client);
}

/* --- streams ---------------------------------------------------------------------------------- */

/* A stream ends with the connection, so it needs no chunks: all readers get the same bytes, also with HTTP/1.0. A page
 * is short, and its client is likely to ask for the next one. */
void http_begin_stream(struct http_client *h)
{
    struct http_exchange *x = h->exchange;
    struct buffer out = {.max = SIZE_MAX / 2};
    uint16_t random = 0;

    x->is_last |= !h->is_chunked;
    buffer_put_str(&x->fields, "X-Accel-Buffering: no\r\n");
    put_head(
        x,
        (struct http_head){.status = 200,
                           .content_type = h->is_sse ? "text/event-stream" : "application/x-ndjson",
                           .framing = h->is_chunked ? HTTP_BY_CHUNKS : HTTP_BY_CLOSING},
        &out);
    if (h->is_chunked)
        x->phase = HTTP_IN_PAGE;
    if (h->is_sse && random_secure(&random, sizeof random))
        buffer_printf(&out, "retry: %d\n", RETRY_MS_MIN + random % RETRY_MS_SPREAD);
    send_text(h, &out);
    h->is_reader = true;
}

/* Returns where the data of the chunk begins. */
static size_t begin_chunk(struct buffer *out)
{
    buffer_put_str(out, CHUNK_HEAD);
    return out->len;
}

static void end_chunk(size_t begin, struct buffer *out)
{
    char *digit;

    if (out->has_failed)
        return;
    digit = out->data + out->begin + begin - strlen("\r\n");
    for (size_t size = out->len - begin; size > 0; size /= 16)
        *--digit = "0123456789abcdef"[size % 16];
    buffer_put_str(out, "\r\n");
}

void http_end_chunks(struct http_client *h)
{
    struct http_exchange *x = h->exchange;

    x->phase = x->is_last ? HTTP_IS_OVER : HTTP_IN_HEAD;
    x->due_ns = http_now_ns(h) + HTTP_IDLE_NS;
    buffer_put_str(&x->body, "0\r\n\r\n");
    send_text(h, &x->body);
}

/* Opens the JSON object of an event. A message has no <name>. */
static void begin_event(bool is_sse, const char *name, struct bytes id, struct buffer *out)
{
    if (is_sse && id.len > 0)
        BUFFER_FORMAT(out, "id: %\n", id);
    if (is_sse && name != NULL)
        buffer_printf(out, "event: %s\n", name);
    buffer_put_str(out, is_sse ? "data: {" : "{");
    if (!is_sse && name != NULL)
        json_put_str(out, "event", name);
}

static void end_event(bool is_sse, struct bytes id, struct buffer *out)
{
    if (!is_sse && id.len > 0) {
        buffer_put_str(out, ",\"id\":");
        json_put_text(out, nullptr, id);
    }
    buffer_put_str(out, is_sse ? "}\n\n" : "}\n");
}

/* <reason> may be empty. Even then the event has data, since libraries differ in how they treat events without any. */
static void put_event(const struct http_client *h, const char *name, struct bytes id,
                      const char *reason, struct buffer *out)
{
    size_t begin = h->is_chunked ? begin_chunk(out) : 0;

    begin_event(h->is_sse, name, id, out);
    json_put_text_if(out, "reason", bytes_of_str(reason));
    end_event(h->is_sse, id, out);
    if (h->is_chunked)
        end_chunk(begin, out);
}

static void send_event(struct http_client *h, const char *name, struct bytes id, const char *reason)
{
    struct buffer out = {.max = SIZE_MAX / 2};

    put_event(h, name, id, reason, &out);
    send_text(h, &out);
}

/* An object holds one value per name, so if a name is repeated, "header_list" follows with all pairs. It also follows
 * if there are too many names to compare each with each. */
static void put_headers(struct bytes headers, struct buffer *out)
{
    constexpr size_t compared_max = 32;
    struct bytes names[compared_max];
    struct bytes name;
    struct bytes value;
    size_t count = 0;
    bool needs_list = false;

    for (struct bytes rest = headers; take_header(&rest, &name, &value); count++) {
        if (count == 0)
            buffer_put_str(out, ",\"headers\":{");
        json_put_text(out, nullptr, name);
        buffer_put_str(out, ":");
        json_put_text(out, nullptr, value);
        needs_list |= count == compared_max;
        for (size_t i = 0; i < count && !needs_list; i++)
            needs_list = bytes_equal(names[i], name);
        if (!needs_list)
            names[count] = name;
    }
    if (count > 0)
        json_put_close(out, '}');
    if (!needs_list)
        return;
    json_put_open(out, "header_list", '[');
    while (take_header(&headers, &name, &value)) {
        json_put_open(out, nullptr, '[');
        json_put_text(out, nullptr, name);
        json_put_text(out, nullptr, value);
        json_put_close(out, ']');
    }
    json_put_close(out, ']');
}

static void put_content(const struct outgoing *m, struct buffer *out)
{
    size_t len = out->len;

    buffer_put_str(out, ",\"data\":");
    if (!json_put_if_utf8(out, nullptr, m->payload)) {
        out->len = len;
        json_put_base64(out, "base64", m->payload);
    }
    put_headers(m->headers, out);
    json_put_text_if(out, "reply", m->reply);
}

/* With format=named, the subject is the event's name. Returns true for a subject that must not be used so, because a
 * browser would mistake it for an event of the node or of EventSource. */
static bool is_reserved_name(struct bytes name)
{
    struct bytes rest = bytes_of_str("live reset gap id incomplete deleted closed open error");

    for (struct bytes word; bytes_take_word(&rest, &word);) {
        if (bytes_equal(word, name))
            return true;
    }
    return !bytes_is_word(name);
}

/* Returns the position of the next <byte> from <at> on, or the length of the text. */
static size_t find_byte(struct bytes text, size_t at, char byte)
{
    const char *found = at < text.len ? memchr(text.data + at, byte, text.len - at) : nullptr;

    return found == nullptr ? text.len : (size_t)(found - text.data);
}

/* Writes the payload itself as the event's data. CR, LF and CR LF all end a line (HTML, 9.2.5). Each line gets the
 * prefix "data: ", so a payload cannot inject fields such as "event:". */
static void put_raw(const struct outgoing *m, struct buffer *out)
{
    struct bytes prefix = bytes_of_str("data: ");
    struct bytes text = m->payload;
    size_t cr = find_byte(text, 0, '\r');
    size_t lf = find_byte(text, 0, '\n');

    if (m->id.len > 0)
        BUFFER_FORMAT(out, "id: %\n", m->id);
    if ((m->variant & HTTP_FORMAT_NAMED) != 0 && !is_reserved_name(m->subject))
        BUFFER_FORMAT(out, "event: %\n", m->subject);
    for (size_t at = 0; at <= text.len;) {
        size_t end = cr < lf ? cr : lf;
        size_t len = prefix.len + end - at + 1;
        char *room = buffer_reserve(out, len);

        if (room == nullptr)
            return;
        memcpy(room, prefix.data, prefix.len);
        if (end > at)
            memcpy(room + prefix.len, text.data + at, end - at);
        room[len - 1] = '\n';
        buffer_commit(out, len);
        /* Each kind of line end is searched again only once it is passed, which keeps the cost linear. */
        at = (lf == end + 1 && lf < text.len ? lf : end) + 1;
        cr = cr < at ? find_byte(text, at, '\r') : cr;
        lf = lf < at ? find_byte(text, at, '\n') : lf;
    }
    buffer_put_str(out, "\n");
}

/* Whether the message reports that a last value was deleted; *reason then says why. An empty message in a history (it
 * has an id) is ordinary data, such as an empty piece of a streamed text, unless its rollup header has removed that
 * history. */
static bool find_deletion(const struct outgoing *m, struct bytes *reason)
{
    struct bytes headers = m->headers;
    struct bytes name;

    if (m->payload.len > 0 || (m->id.len > 0 && !headers_mention(headers, "\n" ROLLUP_HEADER ":")))
        return false;
    while (take_header(&headers, &name, reason)) {
        if (bytes_equal_str(name, LAST_VALUE_DELETED_HEADER) && reason->len > 0)
            return true;
    }
    return false;
}

/* A reply is not written here: it becomes the body of the response. */
static void write_message(const struct subscription *sub, const struct outgoing *m,
                          struct buffer *out)
{
    bool is_sse = (m->variant & VARIANT_SSE) != 0;
    bool is_chunked = (m->variant & VARIANT_CHUNKED) != 0;
    struct bytes reason = {0};
    bool is_deleted = find_deletion(m, &reason);
    size_t begin;

    if ((m->variant & VARIANT_INBOX) != 0) {
        take_reply(client_state(subscription_view(sub).client), m);
        return;
    }
    if ((m->variant & VARIANT_ONLY_STORED) != 0 && !m->is_stored)
        return;
    if ((m->variant & (HTTP_FORMAT_RAW | HTTP_FORMAT_NAMED)) != 0 && !is_deleted) {
        put_raw(m, out);
        return;
    }
    begin = is_chunked ? begin_chunk(out) : 0;
    begin_event(is_sse, is_deleted ? "deleted" : NULL, m->id, out);
    buffer_put_str(out, json_put_has_values(out) ? ",\"subject\":" : "\"subject\":");
    json_put_text(out, nullptr, m->subject);
    if (is_deleted)
        json_put_text(out, "reason", reason);
    else
        put_content(m, out);
    end_event(is_sse, m->id, out);
    if (is_chunked)
        end_chunk(begin, out);
}

/* If subscriptions of a stream overlap, only the one with the lowest rank gets a message. An event can have many times
 * the size of its message, so more copies would be costly. */
static uint32_t rank_of(const struct subscription *sub)
{
    uint64_t number = 0;

    bytes_to_u64(subscription_view(sub).sid, UINT32_MAX, &number);
    return (uint32_t)number;
}

static uint64_t variant_of(const struct subscription *sub)
{
    const struct http_client *h = client_state(subscription_view(sub).client);

    if (h->exchange != NULL && h->exchange->action == HTTP_REQUESTS)
        return VARIANT_INBOX + client_view(h->client).cid * VARIANT_CID;
    return (uint64_t)(h->format | (h->is_sse ? VARIANT_SSE : 0) |
                      (h->ends_when_live ? VARIANT_ONLY_STORED : 0) |
                      (h->is_chunked ? VARIANT_CHUNKED : 0));
}

const struct message_format http_format = {
    .write = write_message, .variant = variant_of, .rank = rank_of};

/* --- notices, and the end --------------------------------------------------------------------- */

static void notify_reader(struct http_client *h, enum notice notice, struct bytes id)
{
    if (notice == NOTICE_IDLE) { /* a keep-alive: an SSE comment, or a blank before JSON */
        client_send(h->client, bytes_of_str(h->is_sse       ? ":\n"
                                            : h->is_chunked ? "1\r\n \r\n"
                                                            : " "));
    } else if (notice == NOTICE_MOVE) {
        if (h->is_chunked)
            h->exchange->is_last = true;
        else if (!h->ends_when_live)
            http_end_stream(h, "Lame Duck Mode");
    } else if (notice == NOTICE_LIVE && h->is_chunked) {
        /* It has to be the last event, so it waits until http_finish_page() has ended the subscriptions. */
        put_event(h, notice_name(notice), id, "", &h->exchange->body);
        h->is_reader = false;
        client_wake(h->client);
        return;
    } else if (notice != NOTICE_NO_RESPONDERS) {
        send_event(h, notice_name(notice), id, "");
    }
    if (notice == NOTICE_LIVE && h->ends_when_live) {
        h->is_reader = false;
        client_close(h->client, STATUS_PEER_CLOSED);
    }
}

void http_notify(struct client *c, enum notice notice, struct bytes id)
{
    struct http_client *h = client_state(c);
    struct http_exchange *x = h->exchange;

    if (h->is_reader) {
        notify_reader(h, notice, id);
        return;
    }
    if (x == NULL)
        return;
    if (notice == NOTICE_MOVE) {
        x->is_last = true;
    } else if (notice == NOTICE_NO_RESPONDERS) {
        x->has_no_responders = true;
        client_wake(c);
    } else if (notice == NOTICE_COUNT) {
        if (id.len == 0)
            http_fail(h, 403, "Permissions Violation for Subscription");
        else
            x->status = 200;
        BUFFER_FORMAT(&x->body, "%\n", id);
        client_wake(c);
    } else if (notice == NOTICE_IDLE && x->phase != HTTP_IN_REPLY && x->phase != HTTP_IN_PAGE &&
               http_now_ns(h) >= x->due_ns) {
        http_refuse(h, 408, NULL); /* await_reply() answers its own timeout, with 504 */
    }
}

int http_status_of(enum status why)
{
    static const short statuses[] = {[STATUS_BAD_SUBJECT] = 400,
                                     [STATUS_HEADERS_NOT_NEGOTIATED] = 400,
                                     [STATUS_NOT_AUTHORIZED] = 401,
                                     [STATUS_AUTH_EXPIRED] = 401,
                                     [STATUS_AUTH_REVOKED] = 401,
                                     [STATUS_ACCOUNT_EXPIRED] = 401,
                                     [STATUS_DENIED] = 403,
                                     [STATUS_PAYLOAD_TOO_LARGE] = 413,
                                     [STATUS_TOO_MANY_CONNECTIONS] = 429,
                                     [STATUS_ADDRESS_BLOCKED] = 429,
                                     [STATUS_ACCOUNT_FULL] = 429,
                                     [STATUS_TOO_MANY_SUBSCRIPTIONS] = 429,
                                     [STATUS_NO_SUBSCRIPTIONS_LEFT] = 429,
                                     [STATUS_LINE_TOO_LONG] = 431};

    return why < sizeof statuses / sizeof statuses[0] && statuses[why] != 0 ? statuses[why] : 503;
}

/* Answers the open request, or ends the stream. EventSource gives up for good after any status but 200. So for a
 * temporary refusal (429, 503) it gets a stream with only the event "closed", and tries again. */
static void send_last(struct http_client *h, int status)
{
    struct http_exchange *x = h->exchange;
    bool is_open = x != NULL && x->phase != HTTP_IN_HEAD && x->phase != HTTP_IN_PAGE &&
                   x->phase != HTTP_IS_OVER;

    if (is_open && h->is_sse && (status == 429 || status == 503)) {
        http_begin_stream(h);
    } else if (is_open) {
        x->is_last = true;
        x->status = status;
        http_respond(h);
    }
    if (h->is_reader) {
        h->is_reader = false;
        if (h->is_sse && (shard_view(client_view(h->client).shard).is_handing_over ||
                          session_view(h->client).must_move))
            client_send(h->client, bytes_of_str(RETRY_SOON));
        send_event(h, "closed", bytes_of("", 0), h->reason == NULL ? "" : h->reason);
    }
    if (x != nullptr && x->phase == HTTP_IN_PAGE) {
        h->exchange->is_last = true;
        http_end_chunks(h);
    }
}

bool http_refuse(struct http_client *h, int status, const char *reason)
{
    if (reason != NULL)
        http_set_reason(h, reason);
    send_last(h, status);
    client_close(h->client, STATUS_PEER_CLOSED);
    return false;
}

static bool has_published(const struct http_exchange *x)
{
    return x->lines > 0 || (x->phase == HTTP_IN_REPLY && (x->status < 300 || x->status == 502) &&
                            !x->has_no_responders);
}

/* The broker closes the client. A reply that has already arrived is still sent. If the message is published but its
 * result is unknown, the status is 504. A 401 or 503 would tell the caller that nothing has run, and that it is
 * safe to retry. */
void http_send_error(struct client *c, enum status why)
{
    struct http_client *h = client_state(c);
    const struct http_exchange *x = h->exchange;
    int status = http_status_of(why);

    if (why == STATUS_AUTH_EXPIRED && h->exchange != NULL) {
        h->exchange->has_expired = true;
        http_set_reason(h, status_text(why));
    }
    if ((status == 401 || status == 503) && x != NULL && has_published(x))
        status = 504;
    send_last(h, x != NULL && x->status == 200 ? 200 : status);
}
