#include "lib/base/random.h"
#include "lib/http_nats/http_session.h"
#include "lib/json/put.h"
#include "lib/nats/event_id.h"
#include "lib/nats/headers.h"
#include "lib/net/http/render.h"

#include <sodium.h>
#include <stdlib.h>

#define RETRY_MS_MIN 250 /* EventSource waits between this and the sum before it reconnects */
#define RETRY_MS_SPREAD 2000
#define REPLY_FIELDS_MAX ((size_t)8 << 10) /* bytes; further headers of a reply are left out */

/* MSG or HMSG */
struct message {
    struct bytes subject;
    struct bytes sid;
    struct bytes reply;
    struct bytes headers; /* the whole block */
    struct bytes payload;
};

bool http_put_header(struct buffer *out, const char *prefix, struct bytes name, struct bytes value)
{
    if (!http_is_header_name(name))
        return false;
    for (size_t i = 0; i < value.len; i++) {
        if (((unsigned char)value.data[i] < ' ' && value.data[i] != '\t') || value.data[i] == 0x7f)
            return false;
    }
    buffer_printf(out, "%s%.*s: %.*s\r\n", prefix, BYTES_ARG(name), BYTES_ARG(value));
    return true;
}

/* Takes the next header from a block. Skips its first line, and other lines that are no headers. */
static bool take_header(struct bytes *block, struct bytes *name, struct bytes *value)
{
    struct bytes line;

    while (headers_take_line(block, &line)) {
        if (!bytes_start_with(line, bytes_of_str(HEADERS_VERSION)) &&
            headers_split(line, name, value))
            return true;
    }
    return false;
}

/* --- responses --------------------------------------------------------------------------------- */

static void put_head(struct http_session *s, struct http_head head)
{
    struct http_exchange *x = s->exchange;
    char *fields;

    buffer_put_str(&x->fields, "X-Content-Type-Options: nosniff\r\n");
    head.fields = fields = buffer_finish(&x->fields);
    head.connection = x->is_last ? "close" : "keep-alive";
    head.authenticate = head.status == 401 ? "Bearer" : NULL; /* browsers would remember Basic */
    http_render_head(&s->out, &head);
    free(fields);
    x->is_open = false;
}

/* Answers the open request. A status of 400 or more has text as its body. */
static void respond(struct http_session *s, int status, struct bytes body)
{
    struct http_exchange *x = s->exchange;
    bool is_error = status >= 400;
    const char *type = is_error ? "text/plain; charset=utf-8" : "application/octet-stream";

    x->is_last |= s->host == NULL;
    put_head(s, (struct http_head){.status = status,
                                   .content_type = status == 204 ? NULL : type,
                                   .length = body.len + is_error});
    if (!http_parse_manner(x->parse).is_head) {
        buffer_put(&s->out, body);
        buffer_put_str(&s->out, is_error ? "\n" : "");
    }
    free(s->error);
    s->error = NULL;
    s->phase = x->is_last ? HTTP_IS_OVER : HTTP_IN_HEAD;
    if (x->is_last || s->host == NULL)
        return;
    x->due_ns = s->host->terms(s->arg).now_ns + HTTP_IDLE_NS;
    if (x->action == HTTP_REQUESTS)
        buffer_printf(&s->to_broker, "UNSUB r%llu\r\n", (unsigned long long)x->sid);
}

/* The rest of the body may follow, so the connection cannot go on. */
void http_refuse(struct http_session *s, int status, const char *text)
{
    s->exchange->is_last = true;
    respond(s, status, bytes_of_str(text));
}

/* Answers if the broker has refused or dropped a message of this request. */
static bool respond_if_failed(struct http_session *s)
{
    bool has_excess = s->host != NULL && s->host->take_rate_excess(s->arg);

    if (s->exchange->status != 0)
        respond(s, s->exchange->status, bytes_of_str(s->error == NULL ? "" : s->error));
    else if (has_excess)
        respond(s, 429, bytes_of_str("a rate limit has dropped a message"));
    return !s->exchange->is_open;
}

/* The prefix keeps a responder from setting cookies, the content type or anything else that a browser acts on. */
static void on_reply(struct http_session *s, struct message m)
{
    struct http_exchange *x = s->exchange;
    struct bytes name;
    struct bytes value;
    uint64_t sid;

    if (!x->is_open || x->action != HTTP_REQUESTS ||
        (s->phase != HTTP_IN_SENT && s->phase != HTTP_IN_REPLY) || !bytes_skip(&m.sid, "r") ||
        !bytes_to_u64(m.sid, UINT64_MAX, &sid) || sid != x->sid || respond_if_failed(s))
        return;
    if (m.payload.len == 0 && bytes_start_with(m.headers, bytes_of_str(HEADERS_VERSION " 503"))) {
        respond(s, 503, bytes_of_str("no responders"));
        return;
    }
    while (take_header(&m.headers, &name, &value) &&
           x->fields.len + name.len + value.len < REPLY_FIELDS_MAX) {
        if (http_put_header(&x->fields, HTTP_MESSAGE_HEADER, name, value)) {
            buffer_printf(&x->fields,
                          "Access-Control-Expose-Headers: " HTTP_MESSAGE_HEADER "%.*s\r\n",
                          BYTES_ARG(name));
        }
    }
    respond(s, 200, m.payload);
}

/* --- streams ----------------------------------------------------------------------------------- */

/* The stream ends with the connection, so it needs no chunks, and HTTP/1.0 is no special case. */
static void begin_stream(struct http_session *s)
{
    uint16_t random = 0;

    s->exchange->is_last = true;
    buffer_put_str(&s->exchange->fields, "X-Accel-Buffering: no\r\n");
    put_head(s, (struct http_head){.status = 200,
                                   .content_type =
                                       s->is_sse ? "text/event-stream" : "application/x-ndjson",
                                   .framing = HTTP_BY_CLOSING});
    if (s->is_sse && random_secure(&random, sizeof random))
        buffer_printf(&s->out, "retry: %d\n\n", RETRY_MS_MIN + random % RETRY_MS_SPREAD);
    http_exchange_end(s);
    s->phase = HTTP_IN_STREAM;
}

/* Opens the JSON object of an event. A message has no <name>. */
static void begin_event(const struct http_session *s, struct buffer *out, const char *name)
{
    if (s->is_sse && name != NULL)
        buffer_printf(out, "event: %s\n", name);
    buffer_put_str(out, s->is_sse ? "data: {" : "{");
    if (!s->is_sse && name != NULL)
        json_put_str(out, "event", name);
}

static void end_event(const struct http_session *s, struct buffer *out)
{
    buffer_put_str(out, s->is_sse ? "}\n\n" : "}\n");
}

static void put_base64(struct buffer *out, struct bytes payload)
{
    size_t size = sodium_base64_encoded_len(payload.len, sodium_base64_VARIANT_ORIGINAL);
    char *room;

    buffer_put_str(out, ",\"base64\":\"");
    room = buffer_reserve(out, size);
    if (room == NULL)
        return;
    sodium_bin2base64(room, size, (const unsigned char *)payload.data, payload.len,
                      sodium_base64_VARIANT_ORIGINAL);
    room[size - 1] = '"';
    buffer_commit(out, size);
}

/* Removes the id from a message: see event_id.h. For server-sent events, writes its line. */
static struct bytes take_id(const struct http_session *s, struct message *m, struct buffer *out)
{
    struct bytes id = m->reply;

    if (!bytes_skip(&id, CATCH_UP_PREFIX))
        return bytes_of("", 0);
    m->reply.len = 0;
    if (!s->is_sse)
        return id;
    buffer_put_str(out, "id: ");
    buffer_put(out, id);
    buffer_put_str(out, "\n");
    return bytes_of("", 0);
}

/* The payload is "live", "gap" or "id". EventSource takes an id without data, and tells the page nothing. */
static void put_progress(const struct http_session *s, struct message m, struct buffer *out)
{
    struct bytes id = take_id(s, &m, out);

    if (s->is_sse && bytes_equal_str(m.payload, "id")) {
        buffer_put_str(out, "\n");
        return;
    }
    begin_event(s, out,
                bytes_equal_str(m.payload, "live")  ? "live"
                : bytes_equal_str(m.payload, "gap") ? "gap"
                                                    : "id");
    json_put_text_if(out, "id", id);
    end_event(s, out);
}

static void put_message(const struct http_session *s, struct message m, struct buffer *out)
{
    struct bytes name;
    struct bytes value;
    struct bytes id = take_id(s, &m, out);

    begin_event(s, out, NULL);
    buffer_put_str(out, "\"subject\":");
    json_put_text(out, NULL, m.subject);
    if (!json_put_if_utf8(out, "data", m.payload))
        put_base64(out, m.payload);
    if (take_header(&m.headers, &name, &value)) {
        json_put_open(out, "headers", '{');
        do {
            json_put_text(out, NULL, name);
            buffer_put_str(out, ":");
            json_put_text(out, NULL, value);
        } while (take_header(&m.headers, &name, &value));
        json_put_close(out, '}');
    }
    json_put_text_if(out, "reply", m.reply);
    json_put_text_if(out, "id", id);
    end_event(s, out);
}

/* False if the message is not the end of a last value. */
static bool put_deletion(const struct http_session *s, struct message m, struct buffer *out)
{
    struct bytes name;
    struct bytes reason;

    while (m.payload.len == 0 && take_header(&m.headers, &name, &reason)) {
        struct bytes id;

        if (!bytes_equal_str(name, LAST_VALUE_DELETED_HEADER))
            continue;
        id = take_id(s, &m, out);
        begin_event(s, out, "deleted");
        json_put_text(out, "subject", m.subject);
        json_put_text(out, "reason", reason);
        json_put_text_if(out, "id", id);
        end_event(s, out);
        return true;
    }
    return false;
}

static bool awaits_stream(const struct http_session *s)
{
    return s->phase == HTTP_IN_LOGIN && s->exchange->action == HTTP_SUBSCRIBES;
}

static void end_stream(struct http_session *s, struct bytes reason)
{
    if (s->error == NULL)
        s->error = bytes_dup(reason);
    s->phase = HTTP_IS_OVER;
}

/* --- the operations of the broker -------------------------------------------------------------- */

/* A message can arrive before the PONG. The stream then begins, and a later -ERR ends it. */
static void on_message(struct http_session *s, struct message m, struct buffer *events)
{
    if (awaits_stream(s) && s->exchange->status == 0)
        begin_stream(s);
    if (s->exchange != NULL)
        on_reply(s, m);
    else if (bytes_equal_str(m.sid, HTTP_CATCH_UP_SID))
        put_progress(s, m, events);
    else if (!put_deletion(s, m, events))
        put_message(s, m, events);
}

static void on_logged_in(struct http_session *s)
{
    struct http_exchange *x = s->exchange;

    if (x->status != 0) {
        http_refuse(s, x->status, s->error == NULL ? "" : s->error);
    } else if (x->action == HTTP_SUBSCRIBES) {
        begin_stream(s);
    } else if (s->host != NULL) {
        if (http_parse_expects_continue(x->parse))
            buffer_put_str(&s->out, "HTTP/1.1 100 Continue\r\n\r\n");
        s->phase = HTTP_IN_BODY;
        http_to_nats(s);
    }
}

static void on_sent(struct http_session *s)
{
    struct http_exchange *x = s->exchange;

    if (respond_if_failed(s))
        return;
    if (x->action != HTTP_REQUESTS) {
        respond(s, 204, bytes_of("", 0));
    } else if (s->host != NULL) {
        s->phase = HTTP_IN_REPLY;
        x->due_ns = s->host->terms(s->arg).now_ns + x->timeout_ms * CLOCK_NS_A_MS;
        s->host->ping_at(s->arg, x->due_ns);
    }
}

static void on_pong(struct http_session *s)
{
    if (s->exchange != NULL && --s->exchange->pongs_due > 0)
        return; /* it belongs to a request whose reply came first */
    if (s->exchange != NULL && s->phase == HTTP_IN_LOGIN)
        on_logged_in(s);
    else if (s->exchange != NULL && s->phase == HTTP_IN_SENT)
        on_sent(s);
}

/* PINGs keep a stream alive, and are the clock for all time limits. */
static void on_ping(struct http_session *s, struct buffer *events)
{
    struct http_exchange *x = s->exchange;
    bool is_late;

    if (s->host == NULL || s->phase == HTTP_IS_OVER)
        return;
    buffer_put_str(&s->to_broker, "PONG\r\n");
    if (x == NULL) {
        buffer_put_str(events, s->is_sse ? ":\n\n" : " "); /* JSON may begin with blanks */
        return;
    }
    is_late = s->host->terms(s->arg).now_ns >= x->due_ns;
    if (s->phase == HTTP_IN_REPLY && !is_late)
        s->host->ping_at(s->arg, x->due_ns);
    else if (s->phase == HTTP_IN_REPLY)
        respond(s, 504, bytes_of_str("no reply in time"));
    else if (s->phase == HTTP_IN_BODY && is_late)
        http_refuse(s, 408, http_reason(408));
    else if (s->phase == HTTP_IN_HEAD && is_late)
        s->phase = HTTP_IS_OVER;
}

/* If the error closes the client, http_say_close() chooses the status. */
static void on_error(struct http_session *s, struct bytes text)
{
    struct http_exchange *x = s->exchange;

    text = bytes_of(text.data, text.len - (text.len > 0)); /* the closing quote */
    if (x == NULL) {
        end_stream(s, text);
    } else if (x->is_open && x->status == 0) {
        s->error = bytes_dup(text);
        x->status = bytes_skip(&text, "Permissions") ? 403
                    : bytes_skip(&text, "maximum")   ? 429
                                                     : 400;
    }
}

static void on_lame_duck(struct http_session *s)
{
    if (s->exchange == NULL)
        end_stream(s, bytes_of_str("Lame Duck Mode"));
    else
        s->exchange->is_last = true;
}

/* Reads the arguments in <line>, and takes the rest of the message from *text. False if it is incomplete. */
static bool take_message(struct bytes line, bool has_headers, struct bytes *text, struct message *m)
{
    struct bytes words[5] = {{0}};
    uint64_t header_len = 0;
    uint64_t len = 0;
    size_t count = 0;

    while (count < 5 && bytes_take_word(&line, &words[count]))
        count++;
    if (count < 3u + has_headers || !bytes_to_u64(words[count - 1], UINT32_MAX, &len) ||
        (has_headers && !bytes_to_u64(words[count - 2], len, &header_len)) || text->len < len + 2)
        return false;
    *m = (struct message){.subject = words[0],
                          .sid = words[1],
                          .reply = count > 3u + has_headers ? words[2] : bytes_of("", 0),
                          .headers = bytes_of(text->data, header_len),
                          .payload = bytes_of(text->data + header_len, len - header_len)};
    *text = bytes_after(*text, len + 2);
    return true;
}

struct bytes http_from_nats(struct http_session *s, struct bytes text, struct buffer *events)
{
    for (const char *end; (end = memchr(text.data, '\n', text.len)) != NULL;) {
        struct bytes line = bytes_of(text.data, (size_t)(end - text.data) - (end > text.data));
        struct bytes rest = bytes_after(text, (size_t)(end + 1 - text.data));
        bool has_headers = bytes_skip(&line, "HMSG ");
        struct message message;

        if (has_headers || bytes_skip(&line, "MSG ")) {
            if (!take_message(line, has_headers, &rest, &message))
                break;
            on_message(s, message, events);
        } else if (bytes_skip(&line, "PONG")) {
            on_pong(s);
        } else if (bytes_skip(&line, "PING")) {
            on_ping(s, events);
        } else if (bytes_skip(&line, "-ERR '")) {
            on_error(s, line);
        } else if (bytes_skip(&line, "INFO ") && memmem(line.data, line.len, "\"ldm\":true", 10)) {
            on_lame_duck(s);
        }
        text = rest;
    }
    return text;
}

/* --- the end ----------------------------------------------------------------------------------- */

static int status_of_closing(enum status why)
{
    if (why == STATUS_NOT_JUDGED || why == STATUS_ACCOUNT_CHANGED || why == STATUS_AUTH_TIMEOUT)
        return 503;
    if (bytes_start_with(bytes_of_str(status_reason(why)), bytes_of_str("Authentication")))
        return 401;
    if (why == STATUS_PAYLOAD_TOO_LARGE)
        return 413;
    if (why == STATUS_LINE_TOO_LONG)
        return 431;
    if (why == STATUS_HEADERS_NOT_NEGOTIATED || why == STATUS_BAD_CONNECT)
        return 400;
    return bytes_start_with(bytes_of_str(status_reason(why)), bytes_of_str("Maximum")) ? 429 : 503;
}

void http_say_close(struct http_session *s, enum status why)
{
    const char *reason = s->error != NULL ? s->error : status_reason(why);
    int status = status_of_closing(why);

    if (s->exchange != NULL && !s->exchange->is_open)
        return;
    /* EventSource gives up for good after any status but 200. */
    if (s->exchange != NULL && s->is_sse && (status == 429 || status == 503))
        begin_stream(s);
    if (s->exchange != NULL) {
        http_refuse(s, status, reason);
        return;
    }
    begin_event(s, &s->out, "closed");
    json_put_str(&s->out, "reason", reason);
    end_event(s, &s->out);
}
