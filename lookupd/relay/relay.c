#include "lookupd/relay/relay.h"

#include "lib/json/read.h"
#include "lib/nats/headers.h"

#include <inttypes.h>
#include <stdlib.h>
#include <strings.h>

/* --- the request ------------------------------------------------------------------------------ */

/* The node checks the size of messages. */
static struct http_terms relay_terms(void *arg)
{
    (void)arg;
    return (struct http_terms){
        .payload_max = UINT32_MAX, .has_headers = true, .now_ns = clock_now_ns()};
}

/* relay_next_second() passes a PING anyway. */
static void ignore_ping_at(void *arg, uint64_t due_ns)
{
    (void)arg;
    (void)due_ns;
}

/* The text of NATS does not show it. */
static bool has_no_rate_excess(void *arg)
{
    (void)arg;
    return false;
}

static const struct http_host host = {
    .terms = relay_terms, .ping_at = ignore_ping_at, .take_rate_excess = has_no_rate_excess};

static void put_request(struct buffer *out, const struct http_request *request)
{
    const size_t prefix_len = sizeof HTTP_MESSAGE_HEADER - 1;

    buffer_printf(out, "%s %.*s?%.*s HTTP/1.0\r\nContent-Length: %zu\r\n",
                  request->method == HTTP_POST ? "POST" : "GET", BYTES_ARG(request->path),
                  BYTES_ARG(request->query), request->body.len);
    for (size_t i = 0; i < request->header_count; i++) {
        struct bytes name = request->headers[i].name;

        if (bytes_equal_nocase(name, "Nats-Authorization"))
            name = bytes_of_str("Authorization");
        else if (name.len < prefix_len ||
                 strncasecmp(name.data, HTTP_MESSAGE_HEADER, prefix_len) != 0)
            continue;
        buffer_printf(out, "%.*s: %.*s\r\n", BYTES_ARG(name), BYTES_ARG(request->headers[i].value));
    }
    buffer_put_str(out, "\r\n");
    buffer_put(out, request->body);
}

/* Names the client, so that operators can find it. Removes the subscription with the sid 0, which asks for catching
 * up: samples have gaps anyway, and a nats-server may refuse its subject. The body follows only after the login. */
static void adapt_greeting(struct buffer *text)
{
    struct buffer adapted = {.max = text->max, .has_failed = text->has_failed};
    struct bytes line;

    for (struct bytes rest = buffer_bytes(text); headers_take_line(&rest, &line);) {
        if (bytes_skip(&line, "CONNECT {"))
            buffer_put_str(&adapted, "CONNECT {\"name\":\"natter-lookupd\",");
        if (line.len < 2 || !bytes_equal_str(bytes_after(line, line.len - 2), " 0"))
            buffer_printf(&adapted, "%.*s\r\n", BYTES_ARG(line));
    }
    buffer_fini(text);
    *text = adapted;
}

static void allow_messages(struct relay *relay, uint64_t count)
{
    relay->former_max = relay->received == 0 ? UINT64_MAX : relay->received_max;
    relay->received_max = relay->received + count;
    buffer_printf(&relay->session.to_broker, "UNSUB %" PRIu64 " %" PRIu64 "\r\n", relay->sid,
                  relay->received_max);
}

bool relay_init(struct relay *relay, const struct http_request *request)
{
    struct http_session *s = &relay->session;

    *relay = (struct relay){.session = {.host = &host}, .sid = 1};
    s->out.max = s->to_broker.max = SIZE_MAX / 2;
    if (!http_exchange_begin(s, bytes_of("", 0)))
        return false;
    put_request(&s->exchange->in, request);
    http_to_nats(s);
    adapt_greeting(&s->to_broker);
    if (s->phase == HTTP_IS_OVER)
        relay->phase = RELAY_IS_OVER;
    else if (s->exchange->action != HTTP_SUBSCRIBES)
        return !s->exchange->in.has_failed;
    else if (memchr(request->query.data, '&', request->query.len) != NULL ||
             http_request_parameter(request, "subject", relay->subject, sizeof relay->subject) !=
                 HTTP_PARAMETER_FOUND)
        relay_fail(relay, 400, "a lookup daemon listens to one subject of at most 1023 bytes");
    else
        allow_messages(relay, RELAY_FIRST_SECOND);
    return true;
}

void relay_fini(struct relay *relay)
{
    http_exchange_end(&relay->session);
    buffer_fini(&relay->session.to_broker);
    buffer_fini(&relay->session.out);
    free(relay->session.error);
}

/* A refused login gets 403: after 401, a browser would forget its login at the daemon. */
void relay_fail(struct relay *relay, int status, const char *text)
{
    struct http_session *s = &relay->session;

    if (relay->phase == RELAY_IS_OVER)
        return;
    relay->phase = RELAY_IS_OVER;
    if (s->exchange == NULL) {
        if (s->error == NULL)
            s->error = bytes_dup(bytes_of_str(text));
        http_say_close(s, STATUS_SHUTDOWN);
    } else if (s->exchange->is_open) {
        http_refuse(s, s->error != NULL ? 403 : status, s->error != NULL ? s->error : text);
    }
}

/* --- the node's text -------------------------------------------------------------------------- */

static void convert(struct relay *relay, struct bytes text)
{
    http_from_nats(&relay->session, text, &relay->session.out);
    if (relay->session.phase == HTTP_IS_OVER)
        relay_fail(relay, 502, "the node ended the conversation");
}

/* This INFO is not encrypted, so anybody on the way can change it: it can switch TLS on, but not off. With TLS,
 * anything after INFO would be plain text from somebody else. */
static void take_info(struct relay *relay, struct bytes line, bool is_last)
{
    json_t *info = bytes_skip(&line, "INFO ") ? json_read(line) : NULL;
    bool is_required = json_is_true(json_object_get(info, "tls_required"));

    if (!json_is_object(info))
        relay_fail(relay, 502, "the other side is no NATS server");
    else if (!is_required && !relay->needs_tls)
        relay->phase = RELAY_TALKS;
    else if (!is_required && !json_is_true(json_object_get(info, "tls_available")))
        relay_fail(relay, 502, "the node offers no TLS, but this daemon expects it");
    else if (is_last)
        relay->phase = RELAY_ENCRYPTS;
    else
        relay_fail(relay, 502, "unexpected text before TLS");
    http_put_header(&relay->session.exchange->fields, "", bytes_of_str("Natter-Node"),
                    bytes_of_str(relay->node_id));
    buffer_printf(&relay->session.exchange->fields, "Natter-Cid: %" PRIu64 "\r\n",
                  json_read_number(info, "client_id"));
    json_decref(info);
}

/* Removes the last word of <line>, which must be a number up to <max>. */
static bool take_last_number(struct bytes *line, uint64_t max, uint64_t *number)
{
    const char *blank = memrchr(line->data, ' ', line->len);
    struct bytes word = bytes_after(*line, blank == NULL ? 0 : (size_t)(blank + 1 - line->data));

    line->len -= word.len + (blank != NULL);
    return bytes_to_u64(word, max, number);
}

/* Converts the first bytes of a message, <kept>. If more follow, a header says how long the whole payload is. */
static void show_message(struct relay *relay, struct bytes names, struct bytes kept,
                         uint64_t header_len, uint64_t len)
{
    char room[64];
    struct buffer more = buffer_over(room, sizeof room);
    struct buffer text = {.max = 2 * RELAY_INPUT_MAX};

    if (kept.len < len)
        buffer_printf(&more, HEADERS_VERSION "\r\nNatter-Size: %" PRIu64 "\r\n", len - header_len);
    buffer_put_str(&text, "HMSG ");
    buffer_put(&text, names);
    buffer_printf(&text, " %zu %zu\r\n",
                  more.len + (header_len < kept.len ? (size_t)header_len : kept.len),
                  more.len + kept.len);
    buffer_put(&text, buffer_bytes(&more));
    buffer_put(&text, kept);
    buffer_put_str(&text, "\r\n");
    if (text.has_failed)
        relay_fail(relay, 503, "out of memory");
    else
        convert(relay, buffer_bytes(&text));
    buffer_fini(&text);
}

/* <line> has the arguments of MSG or HMSG, and *in the rest. False if more input is needed. */
static bool take_message(struct relay *relay, struct bytes line, bool has_headers, struct bytes *in)
{
    uint64_t header_len = 0;
    uint64_t len;
    size_t kept;

    if (!take_last_number(&line, UINT32_MAX, &len) ||
        (has_headers && !take_last_number(&line, len, &header_len))) {
        relay_fail(relay, 502, "the node sent an invalid message");
        return true;
    }
    kept = len < RELAY_KEPT_MAX ? (size_t)len : RELAY_KEPT_MAX;
    if (in->len < kept)
        return false;
    relay->skipped = (size_t)len + 2; /* with CR LF */
    relay->received++;
    relay->bytes += len;
    if (relay->shown >= RELAY_SHOWN_A_SECOND || relay->is_behind) {
        relay->hidden++;
    } else {
        relay->shown++;
        show_message(relay, line, bytes_of(in->data, kept), header_len, len);
    }
    return true;
}

/* Removes one operation from *in. False if it is incomplete. */
static bool take_operation(struct relay *relay, struct bytes *in)
{
    struct bytes rest = *in;
    struct bytes line;
    bool has_headers;

    if (rest.len == 0 || memchr(rest.data, '\n', rest.len) == NULL) {
        if (rest.len > RELAY_LINE_MAX)
            relay_fail(relay, 502, "the node sent a too long line");
        return false;
    }
    headers_take_line(&rest, &line);
    has_headers = bytes_skip(&line, "HMSG ");
    if (relay->phase == RELAY_NEW)
        take_info(relay, line, rest.len == 0);
    else if (!has_headers && !bytes_skip(&line, "MSG "))
        convert(relay, bytes_of(in->data, in->len - rest.len));
    else if (!take_message(relay, line, has_headers, &rest))
        return false;
    *in = rest;
    return true;
}

size_t relay_input(struct relay *relay, struct bytes in)
{
    size_t given = in.len;

    do {
        size_t len = relay->skipped < in.len ? relay->skipped : in.len;

        relay->skipped -= len;
        in = bytes_after(in, len);
    } while ((relay->phase == RELAY_NEW || relay->phase == RELAY_TALKS) &&
             take_operation(relay, &in));
    return given - in.len;
}

/* --- time ------------------------------------------------------------------------------------- */

/* The node may also have reached the former maximum before it read the last UNSUB. */
static void renew_quota(struct relay *relay)
{
    uint64_t average = relay->bytes / ((uint64_t)relay->shown + relay->hidden);
    uint64_t fitting = average == 0 ? RELAY_READ_A_SECOND : RELAY_READ_BYTES_A_SECOND / average;
    bool is_over = relay->received >= relay->received_max || relay->received == relay->former_max;

    if (relay->hidden > 0 || is_over) {
        buffer_printf(&relay->session.out,
                      "{\"event\":\"dropped\",\"count\":%" PRIu32 ",\"or_more\":%s}\n",
                      relay->hidden, is_over ? "true" : "false");
    }
    if (is_over) {
        buffer_printf(&relay->session.to_broker, "UNSUB %" PRIu64 "\r\nSUB %s %" PRIu64 "\r\n",
                      relay->sid, relay->subject, relay->sid + 1);
        relay->sid++;
        relay->received = 0;
    }
    allow_messages(relay, fitting == 0                    ? 1
                          : fitting < RELAY_READ_A_SECOND ? fitting
                                                          : RELAY_READ_A_SECOND);
    relay->shown = relay->hidden = 0;
    relay->bytes = 0;
}

void relay_next_second(struct relay *relay)
{
    enum http_phase phase = relay->session.phase;

    relay->seconds++;
    if (relay->phase != RELAY_TALKS || (phase != HTTP_IN_STREAM && phase != HTTP_IN_REPLY)) {
        if (relay->seconds >= RELAY_ANSWER_SECONDS)
            relay_fail(relay, 502, "the node did not answer in time");
        return;
    }
    if (phase == HTTP_IN_STREAM && relay->shown + relay->hidden > 0)
        renew_quota(relay);
    convert(relay, bytes_of_str("PING\r\n")); /* keeps a stream alive, and ends a late request */
    if (relay->seconds >= RELAY_LISTEN_SECONDS)
        relay_fail(relay, 504, "an hour is over");
}
