#include "lib/base/random.h"
#include "lib/http_nats/http_session.h"
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lib/json/scan.h"
#include "lib/nats/event_id.h"
#include "lib/nats/headers.h"
#include "lib/nats/subject.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#define WORD_SIZE 4096 /* a subject or another parameter, and a NUL */
#define NO_WILDCARDS "to publish, name a subject without wildcards, blanks or empty tokens"
#define TOO_LARGE "too large; see max_payload, or limits.max_payload in authorization.tokens"
#define TIMEOUT_MS 5000
#define TIMEOUT_MS_MAX 55000 /* proxies give up after 60 s */
#define JSON_HEADERS_MAX                                                                           \
    ((size_t)64 << 10) /* bytes in one line; decoding more would delay other clients */

bool http_exchange_begin(struct http_session *s, struct bytes received)
{
    struct http_exchange *x = s->exchange = calloc(1, sizeof *x);

    if (x == NULL)
        return false;
    x->in.max = x->body.max = x->target.max = x->headers.max = x->fields.max = SIZE_MAX / 2;
    x->parse = http_parse_new();
    buffer_put(&x->in, received);
    return x->parse != NULL && !x->in.has_failed;
}

static void forget_message(struct http_exchange *x)
{
    buffer_fini(&x->target);
    buffer_fini(&x->headers);
}

void http_exchange_end(struct http_session *s)
{
    struct http_exchange *x = s->exchange;

    if (x == NULL)
        return;
    http_parse_free(x->parse);
    forget_message(x);
    buffer_fini(&x->in);
    buffer_fini(&x->body);
    buffer_fini(&x->fields);
    free(x);
    s->exchange = NULL;
}

/* From here on, functions that return bool return false if they have refused the request. */
static bool refuse(struct http_session *s, int status, const char *text)
{
    http_refuse(s, status, text);
    return false;
}

static void await_pong(struct http_session *s, enum http_phase phase)
{
    buffer_put_str(&s->to_broker, "PING\r\n");
    s->exchange->pongs_due++;
    s->phase = phase;
}

/* --- messages ---------------------------------------------------------------------------------- */

static bool add_subject(struct http_exchange *x, struct bytes subject)
{
    buffer_put(&x->target, subject);
    buffer_put_str(&x->target, " ");
    return subject.len > 0 && bytes_is_word(subject) && subject_check_publish(subject) == STATUS_OK;
}

static bool add_header(struct http_exchange *x, struct bytes name, struct bytes value)
{
    if (x->headers.len == 0)
        buffer_put_str(&x->headers, HEADERS_VERSION "\r\n");
    return http_put_header(&x->headers, "", name, value);
}

/* Returns the status to refuse the message with, or 0. */
static int publish(struct http_session *s, struct bytes payload)
{
    struct http_exchange *x = s->exchange;
    struct buffer *out = &s->to_broker;

    if (x->headers.len > 0)
        buffer_put_str(&x->headers, "\r\n");
    if (x->target.has_failed || x->headers.has_failed)
        return 503;
    if (x->headers.len + payload.len > s->host->terms(s->arg).payload_max)
        return 413;
    buffer_put_str(out, x->headers.len > 0 ? "HPUB " : "PUB ");
    buffer_put(out, buffer_bytes(&x->target));
    if (x->headers.len > 0)
        buffer_printf(out, "%zu ", x->headers.len);
    buffer_put_u64(out, x->headers.len + payload.len);
    buffer_put_str(out, "\r\n");
    buffer_put(out, buffer_bytes(&x->headers));
    buffer_put(out, payload);
    buffer_put_str(out, "\r\n");
    forget_message(x);
    return 0;
}

/* --- lines of JSON ----------------------------------------------------------------------------- */

/* Decodes a JSON string. The text is valid until the next call with <holder>. A tree of other values could be huge. */
static bool read_string(struct bytes json, json_t **holder, struct bytes *text)
{
    json_decref(*holder);
    *holder = json.len > 0 && json.data[0] == '"'
                  ? json_read_with(json, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL)
                  : NULL;
    if (*holder != NULL)
        *text = bytes_of(json_string_value(*holder), json_string_length(*holder));
    return *holder != NULL;
}

static bool add_json_headers(struct http_exchange *x, struct bytes object)
{
    struct bytes rest = json_scan_inside(object, '{');
    json_t *holders[2] = {NULL, NULL};
    struct bytes name;
    struct bytes value;
    bool is_valid = object.len == 0 || object.data[0] == '{';

    while (is_valid && json_scan_next(&rest, &name))
        is_valid = json_scan_next(&rest, &value) && read_string(name, &holders[0], &name) &&
                   read_string(value, &holders[1], &value) && add_header(x, name, value);
    json_decref(holders[0]);
    json_decref(holders[1]);
    return is_valid;
}

static int publish_base64(struct http_session *s, struct bytes text)
{
    unsigned char *payload = malloc(text.len + 1);
    int status = payload == NULL ? 503 : 400;
    size_t len;

    if (payload != NULL && bytes_are_ascii(text) &&
        sodium_base642bin(payload, text.len, text.data, text.len, NULL, &len, NULL,
                          sodium_base64_VARIANT_ORIGINAL) == 0)
        status = publish(s, bytes_of((const char *)payload, len));
    free(payload);
    return status;
}

/* Returns the status to refuse the line with, or 0. */
static int publish_line(struct http_session *s, struct bytes line)
{
    enum { SUBJECT, REPLY, HEADERS, DATA, BASE64, MEMBERS };
    static const char *const names[] = {"subject", "reply", "headers", "data", "base64", NULL};
    struct http_exchange *x = s->exchange;
    struct bytes m[MEMBERS];
    struct bytes text;
    json_t *holder = NULL;
    int status = 400;

    if (line.len == 0 || bytes_equal_str(line, "\r"))
        return 0;
    json_scan_members(line, names, m);
    if (m[HEADERS].len > JSON_HEADERS_MAX)
        return 413;
    if (read_string(m[SUBJECT], &holder, &text) && add_subject(x, text) &&
        (m[REPLY].len == 0 || (read_string(m[REPLY], &holder, &text) && add_subject(x, text))) &&
        add_json_headers(x, m[HEADERS])) {
        if (m[BASE64].len == 0 && read_string(m[DATA], &holder, &text))
            status = publish(s, text);
        else if (m[DATA].len == 0 && read_string(m[BASE64], &holder, &text))
            status = publish_base64(s, text);
    }
    json_decref(holder);
    return status;
}

/* Publishes the complete lines. The first <old_len> bytes of the body have no line end. */
static bool publish_lines(struct http_session *s, size_t old_len, bool is_whole)
{
    struct http_exchange *x = s->exchange;
    struct bytes all = buffer_bytes(&x->body);
    const char *end = memrchr(all.data + old_len, '\n', all.len - old_len);
    size_t len = is_whole ? all.len : end == NULL ? 0 : (size_t)(end + 1 - all.data);
    char text[200];

    for (struct bytes rest = bytes_of(all.data, len); rest.len > 0;) {
        int status = publish_line(s, bytes_take_until(&rest, '\n'));

        x->lines++;
        if (status == 0)
            continue;
        snprintf(text, sizeof text, "line %llu is %s; only the lines before it were sent",
                 (unsigned long long)x->lines,
                 status == 400 ? "no valid message, such as {\"subject\":\"a.b\",\"data\":\"text\"}"
                               : TOO_LARGE);
        return refuse(s, status, text);
    }
    buffer_take(&x->body, len);
    if (len > 0)
        x->due_ns = s->host->terms(s->arg).now_ns + HTTP_IDLE_NS;
    return true;
}

static void read_body(struct http_session *s)
{
    struct http_exchange *x = s->exchange;
    bool has_lines = x->action == HTTP_PUBLISHES_LINES;
    size_t max = s->host->terms(s->arg).payload_max;
    size_t old_len = x->body.len;
    struct bytes in = buffer_bytes(&x->in);
    enum http_parse_result result = http_parse_body(x->parse, &in, &x->body);
    int status = result == HTTP_PARSE_REFUSED ? http_parse_status(x->parse) : 0;

    buffer_take(&x->in, x->in.len - in.len);
    if (status == 0 && has_lines && !publish_lines(s, old_len, result == HTTP_PARSE_WHOLE))
        return;
    if (x->body.len > (has_lines ? 2 * max + HTTP_HEAD_BYTES_MAX : max))
        status = 413;
    if (status == 0 && result == HTTP_PARSE_WHOLE && !has_lines)
        status = publish(s, buffer_bytes(&x->body));
    if (status != 0) {
        http_refuse(s, status, status == 413 ? "the message is " TOO_LARGE : http_reason(status));
    } else if (result == HTTP_PARSE_WHOLE) {
        buffer_fini(&x->body);
        await_pong(s, HTTP_IN_SENT);
    }
}

/* --- heads ------------------------------------------------------------------------------------- */

static bool header_mentions(const struct http_request *request, const char *name, const char *word)
{
    struct bytes value;

    return http_request_header(request, name, &value) && headers_mention(value, word);
}

bool http_stream_is_upgrade(const struct http_request *request)
{
    return header_mentions(request, "Upgrade", "websocket");
}

/* Publishes before the subscriptions begin, so the reader finds its own value among the stored ones. */
static bool hold_presence(struct http_session *s, const struct http_request *request)
{
    char text[WORD_SIZE];
    enum http_parameter found = http_request_parameter(request, "presence", text, sizeof text);
    struct bytes cookie;
    int status;

    if (found == HTTP_PARAMETER_MISSING)
        return true;
    if (found == HTTP_PARAMETER_BAD || !add_subject(s->exchange, bytes_of_str(text)))
        return refuse(s, 400, "invalid presence: " NO_WILDCARDS);
    /* Otherwise a link or an image could publish in the name of the person who sees it. */
    if (!s->is_sse && http_request_header(request, "Cookie", &cookie) &&
        !header_mentions(request, "Accept", "application/x-ndjson"))
        return refuse(s, 403, "with cookies, presence needs an Accept header for a stream");
    found = http_request_parameter(request, "presence_value", text, sizeof text);
    if (found == HTTP_PARAMETER_BAD || (found == HTTP_PARAMETER_FOUND && text[0] == '\0'))
        return refuse(s, 400, "invalid presence_value");
    status = publish(s, bytes_of_str(found == HTTP_PARAMETER_FOUND ? text : "online"));
    return status == 0 || refuse(s, status, http_reason(status));
}

/* The header wins, since EventSource reconnects with the same URL. The broker answers an invalid id with "gap". */
static void begin_catching_up(struct http_session *s, const struct http_request *request)
{
    char text[EVENT_ID_TEXT_MAX + 1] = "";
    bool is_valid = true;
    struct event_id read;
    struct bytes id;

    if (!http_request_header(request, "Last-Event-ID", &id)) {
        is_valid = http_request_parameter(request, "last_event_id", text, sizeof text) !=
                   HTTP_PARAMETER_BAD;
        id = bytes_of_str(is_valid ? text : "");
    }
    if (!is_valid || (id.len > 0 && !event_id_read(id, &read)))
        id = bytes_of_str("-");
    buffer_printf(&s->to_broker, "SUB %s%.*s " HTTP_CATCH_UP_SID "\r\n",
                  id.len > 0 ? CATCH_UP_PREFIX : CATCH_UP_SUBJECT, BYTES_ARG(id));
}

/* GET /subscribe */
static bool begin_subscribe(struct http_session *s, const struct http_request *request)
{
    struct http_request one; /* only its query is used */
    char subject[WORD_SIZE];
    char queue[WORD_SIZE];
    unsigned count = 0;

    s->is_sse = header_mentions(request, "Accept", "text/event-stream");
    if (http_request_parameter(request, "queue", queue, sizeof queue) == HTTP_PARAMETER_BAD ||
        !bytes_is_word(bytes_of_str(queue)) || strlen(queue) > UINT8_MAX)
        return refuse(s, 400, "invalid queue");
    begin_catching_up(s, request);
    if (!hold_presence(s, request))
        return false;
    for (struct bytes rest = request->query; rest.len > 0;) {
        one.query = bytes_take_until(&rest, '&');
        if (http_request_parameter(&one, "subject", subject, sizeof subject) ==
            HTTP_PARAMETER_MISSING)
            continue;
        if (!bytes_is_word(bytes_of_str(subject)) || catch_up_is_subject(bytes_of_str(subject)) ||
            subject_check_subscription(bytes_of_str(subject)) != STATUS_OK) {
            return refuse(
                s, 400,
                "invalid subject: it must have no blanks or empty tokens, and > only at its end");
        }
        buffer_printf(&s->to_broker, "SUB %s %s%s%u\r\n", subject, queue, queue[0] ? " " : "",
                      ++count);
    }
    return count > 0 || refuse(s, 400, "the parameter subject is missing");
}

/* POST /publish/SUBJECT, and the same part of POST /request/SUBJECT */
static bool begin_publish(struct http_session *s, const struct http_request *request,
                          struct bytes encoded)
{
    const size_t prefix_len = sizeof HTTP_MESSAGE_HEADER - 1;
    char subject[WORD_SIZE];

    if (headers_mention(encoded, "%2E")) /* decoding would make two tokens of one name */
        return refuse(s, 400, "invalid subject: write a dot within a name as ~2E, not as %2E");
    if (!http_decode_path(encoded, subject, sizeof subject) ||
        !add_subject(s->exchange, bytes_of_str(subject)))
        return refuse(s, 400, "invalid subject: " NO_WILDCARDS);
    for (size_t i = 0; i < request->header_count; i++) {
        struct http_header header = request->headers[i];

        if (header.name.len >= prefix_len &&
            strncasecmp(header.name.data, HTTP_MESSAGE_HEADER, prefix_len) == 0 &&
            !add_header(s->exchange, bytes_after(header.name, prefix_len), header.value))
            return refuse(s, 400, "invalid header");
    }
    return true;
}

/* Each request has an inbox that nobody can guess, and that no late reply to another request reaches. */
static bool begin_request(struct http_session *s, const struct http_request *request)
{
    struct http_exchange *x = s->exchange;
    unsigned long long random[2];
    char text[64];

    x->timeout_ms = TIMEOUT_MS;
    if (http_request_parameter(request, "timeout_ms", text, sizeof text) !=
            HTTP_PARAMETER_MISSING &&
        (!bytes_to_u64(bytes_of_str(text), TIMEOUT_MS_MAX, &x->timeout_ms) || x->timeout_ms == 0))
        return refuse(s, 400, "timeout_ms must be between 1 and 55000");
    if (!random_secure(random, sizeof random))
        return refuse(s, 503, "the node has no random numbers");
    snprintf(text, sizeof text, "_INBOX.%016llx%016llx.1", random[0], random[1]);
    add_subject(x, bytes_of_str(text));
    buffer_printf(&s->to_broker, "SUB %s r%llu\r\n", text, (unsigned long long)++x->sid);
    return true;
}

/* Refuses foreign pages, adds the headers of CORS, and answers a preflight. */
static bool check_origin(struct http_session *s, const struct http_request *request,
                         const struct origin_policy *origins)
{
    struct buffer *fields = &s->exchange->fields;
    struct bytes value;

    if (!origin_is_allowed(origins, request))
        return refuse(s, 403, "this origin is not allowed; see websocket.allowed_origins");
    if (http_request_header(request, "Origin", &value)) {
        bool is_trusted = http_login_trusts_page(origins, request);

        http_put_header(fields, "", bytes_of_str("Access-Control-Allow-Origin"),
                        is_trusted ? value : bytes_of_str("*"));
        if (is_trusted)
            buffer_put_str(fields, "Access-Control-Allow-Credentials: true\r\nVary: Origin\r\n");
    }
    if (request->method != HTTP_OPTIONS)
        return true;
    if (http_request_header(request, "Access-Control-Request-Headers", &value))
        http_put_header(fields, "", bytes_of_str("Access-Control-Allow-Headers"), value);
    buffer_put_str(fields,
                   "Access-Control-Allow-Methods: GET, POST\r\nAccess-Control-Max-Age: 7200\r\n");
    return refuse(s, 204, "");
}

static bool begin_action(struct http_session *s, const struct http_request *request)
{
    struct http_exchange *x = s->exchange;
    struct bytes path = request->path;

    if (bytes_equal_str(path, "/subscribe"))
        x->action = HTTP_SUBSCRIBES;
    else if (bytes_equal_str(path, "/publish"))
        x->action = HTTP_PUBLISHES_LINES;
    else if (bytes_skip(&path, "/publish/"))
        x->action = HTTP_PUBLISHES;
    else if (bytes_skip(&path, "/request/"))
        x->action = HTTP_REQUESTS;
    else
        return refuse(s, 404, "use GET /subscribe, POST /publish/SUBJECT or POST /request/SUBJECT");
    if (request->method != (x->action == HTTP_SUBSCRIBES ? HTTP_GET : HTTP_POST)) {
        buffer_printf(&x->fields, "Allow: %s\r\n", x->action == HTTP_SUBSCRIBES ? "GET" : "POST");
        return refuse(s, 405, http_reason(405));
    }
    if (x->action == HTTP_SUBSCRIBES)
        return begin_subscribe(s, request);
    return x->action == HTTP_PUBLISHES_LINES ||
           (begin_publish(s, request, path) &&
            (x->action == HTTP_PUBLISHES || begin_request(s, request)));
}

/* Sends CONNECT for the first request. Later ones must have the same credentials, or they get another session. */
static bool log_in(struct http_session *s, const struct http_request *request,
                   const struct http_terms *terms)
{
    struct http_exchange *x = s->exchange;
    struct buffer line = {.max = SIZE_MAX / 2};
    unsigned char digest[sizeof x->login];
    enum http_login login;

    buffer_put_str(&line, "CONNECT {\"verbose\":false,\"pedantic\":false,\"protocol\":1,"
                          "\"lang\":\"http\",\"headers\":true");
    json_put_flag(&line, "no_responders", terms->has_headers);
    login = http_login_put(&terms->login, request, &line);
    buffer_put_str(&line, "}\r\n");
    crypto_generichash(digest, sizeof digest, (const unsigned char *)line.data, line.len, NULL, 0);
    for (size_t i = 0; i < request->header_count;
         i++) { /* limits apply to the address of a session */
        struct bytes value = request->headers[i].value;

        if (bytes_equal_nocase(request->headers[i].name, "X-Forwarded-For"))
            crypto_generichash(digest, sizeof digest, (const unsigned char *)value.data, value.len,
                               digest, sizeof digest);
    }
    if (line.has_failed) {
        http_refuse(s, 503, "out of memory");
    } else if (login == HTTP_LOGIN_BAD) {
        http_refuse(s, 401, "invalid Authorization header");
    } else if (login == HTTP_LOGIN_FOREIGN) {
        http_refuse(s, 403, "this origin may only use Bearer; see websocket.allowed_origins");
    } else if (!x->has_login) {
        buffer_put(&s->to_broker, buffer_bytes(&line));
        memcpy(x->login, digest, sizeof digest);
    } else if (memcmp(x->login, digest, sizeof digest) != 0 || http_stream_is_upgrade(request)) {
        x->is_foreign = true;
        x->is_open = false;
        s->phase = HTTP_IS_OVER;
    }
    buffer_fini(&line);
    return s->phase != HTTP_IS_OVER;
}

static void read_head(struct http_session *s)
{
    struct http_exchange *x = s->exchange;
    struct http_terms terms = s->host->terms(s->arg);
    struct bytes in = bytes_after(buffer_bytes(&x->in), x->head_len);
    struct http_request request;
    enum http_parse_result result = http_parse_head(x->parse, &in, &request);

    x->head_len = x->in.len - in.len;
    if (result == HTTP_PARSE_MORE && x->head_len <= 2 * HTTP_HEAD_BYTES_MAX) /* with empty lines */
        return;
    x->is_open = true;
    x->status = 0;
    x->lines = 0;
    x->due_ns = terms.now_ns + HTTP_IDLE_NS;
    if (result != HTTP_PARSE_WHOLE) {
        http_refuse(s, result == HTTP_PARSE_MORE ? 400 : http_parse_status(x->parse),
                    "invalid request");
        return;
    }
    x->is_last |= !http_parse_manner(x->parse).keeps_alive;
    if (!check_origin(s, &request, &terms.login.origins) || !log_in(s, &request, &terms))
        return;
    if (!begin_action(s, &request)) {
        buffer_fini(&s->to_broker);
        return;
    }
    buffer_take(&x->in, x->head_len);
    x->head_len = 0;
    x->has_login = true;
    if (s->to_broker.len > 0 || http_parse_expects_continue(x->parse))
        await_pong(s, HTTP_IN_LOGIN); /* the body is read only after the login */
    else
        s->phase = HTTP_IN_BODY;
}

void http_to_nats(struct http_session *s)
{
    if (s->phase == HTTP_IN_HEAD)
        read_head(s);
    if (s->phase == HTTP_IN_BODY)
        read_body(s);
}
