/* http_request: takes each request through the phases in http_client.h. The broker calls http_input(), which repeats
 * take_step(). This file handles the path, CORS, the login, and the waits before the response.
 *
 * The functions of the phases return false if the request cannot go on now: it waits, or was refused. */
#include "lib/base/random.h"
#include "lib/nats/subject.h"
#include "lib/net/http/login.h"
#include "node/auth/tokens.h"
#include "node/broker/api/history.h"
#include "node/config/permissions.h"
#include "node/protocols/http/http_client.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#define TIMEOUT_MS 5000
#define TIMEOUT_MS_MAX 55000                   /* proxies give up after 60 s */
#define UNWRITTEN_BYTES_MAX ((size_t)16 << 10) /* of responses; then the next request waits */
#define UNWRITTEN_WAIT_NS (10 * CLOCK_NS_PER_MS)

bool http_header_mentions(const struct http_request *request, const char *name, const char *word)
{
    struct bytes value;

    return http_request_header(request, name, &value) && headers_mention(value, word);
}

bool http_claims(const struct http_request *request)
{
    return !http_header_mentions(request, "Upgrade", "websocket");
}

/* --- the path and the parameters -------------------------------------------------------------- */

/* POST /publish/SUBJECT, and the same part of POST /request/SUBJECT */
static bool read_publish(struct http_client *h, const struct http_request *request,
                         struct bytes encoded)
{
    const size_t prefix_len = sizeof HTTP_MESSAGE_HEADER - 1;
    struct bytes key = buffer_bytes(&h->exchange->key);
    struct bytes version;
    char subject[HTTP_WORD_SIZE];

    if (headers_mention(encoded, "%2E")) /* decoding would make two tokens of one name */
        return http_refuse(h, 400, "invalid subject: write a dot within a name as ~2E, not as %2E");
    if (!http_decode_path(encoded, subject, sizeof subject) ||
        !http_is_subject(bytes_of_str(subject)))
        return http_refuse(h, 400, "invalid subject: " HTTP_NO_WILDCARDS);
    buffer_put_str(&h->exchange->subject, subject);
    for (size_t i = 0; i < request->header_count; i++) {
        struct http_header header = request->headers[i];

        if (header.name.len >= prefix_len &&
            strncasecmp(header.name.data, HTTP_MESSAGE_HEADER, prefix_len) == 0 &&
            !http_add_header(h->exchange, bytes_after(header.name, prefix_len), header.value))
            return http_refuse(h, 400, "invalid header");
    }
    if (key.len > 0 && !http_add_header(h->exchange, bytes_of_str(MESSAGE_ID_HEADER), key))
        return http_refuse(h, 400, "invalid Idempotency-Key");
    if (http_request_header(request, VERSION_HEADER, &version) &&
        !http_add_header(h->exchange, bytes_of_str(VERSION_HEADER), version))
        return http_refuse(h, 400, "invalid " VERSION_HEADER);
    /* Tell a work queue how long the requester will wait, so that it does not start the job after that. */
    if (h->exchange->action == HTTP_REQUESTS &&
        !session_view(h->client).options->no_header_support) {
        char ttl[32];

        snprintf(ttl, sizeof ttl, "%llums", (unsigned long long)h->exchange->timeout_ms);
        http_add_header(h->exchange, bytes_of_str(JOB_TTL_HEADER), bytes_of_str(ttl));
    }
    http_end_headers(h->exchange);
    return true;
}

static bool read_request(struct http_client *h, const struct http_request *request)
{
    struct http_exchange *x = h->exchange;

    x->timeout_ms = TIMEOUT_MS;
    return http_check_spelling(h, request->query, (const char *const[]){"timeout_ms", NULL}) &&
           http_read_number(h, request->query, "timeout_ms", 1, TIMEOUT_MS_MAX, &x->timeout_ms);
}

/* Each request has an inbox that nobody can guess, and that no late reply to another request reaches. */
static bool open_inbox(struct http_client *h)
{
    struct buffer *reply = &h->exchange->reply;
    const struct permissions *p = client_view(h->client).permissions;
    unsigned long long random[2];

    if (!random_secure(random, sizeof random))
        return http_refuse(h, 503, "the node has no random numbers");
    buffer_printf(reply, "%s%016llx%016llx" HTTP_INBOX_SUFFIX,
                  p != nullptr && p->is_strict ? USER_INBOX "-" : "_INBOX.", random[0], random[1]);
    if (reply->has_failed)
        return http_refuse(h, 503, "out of memory");
    http_subscribe(h, 1,
                   (struct subscribing){.pattern = buffer_bytes(reply),
                                        .skips_stored = true,
                                        .is_own_inbox = true,
                                        .is_brief = true});
    return true;
}

/* Serves /natter.js. That needs no login, and a client without a login must not stay, so the connection closes. */
static bool send_js_client(struct http_client *h)
{
    static const unsigned char source[] = {
#embed "natter.js"
    };

    h->exchange->action = HTTP_GETS_JS_CLIENT;
    buffer_put_str(&h->exchange->fields, "Cache-Control: max-age=600\r\nVary: Origin\r\n");
    buffer_put(&h->exchange->body, bytes_of((const char *)source, sizeof source));
    /* Only the served copy may use import.meta: React Native rejects it, and bundlers give it their output's URL. */
    buffer_put_str(&h->exchange->body, "defaultUrl = import.meta.url.replace(/[^/]*$/, \"\");\n");
    return http_refuse(h, 200, "");
}

static bool read_action(struct http_client *h, const struct http_request *request)
{
    struct http_exchange *x = h->exchange;
    struct bytes path = request->path;
    bool is_get;

    if (bytes_equal_str(path, "/natter.js"))
        return send_js_client(h);
    if (bytes_equal_str(path, "/subscribe"))
        x->action = HTTP_SUBSCRIBES;
    else if (bytes_equal_str(path, "/count"))
        x->action = HTTP_COUNTS;
    else if (bytes_equal_str(path, "/publish"))
        x->action = HTTP_PUBLISHES_LINES;
    else if (bytes_skip(&path, "/publish/"))
        x->action = HTTP_PUBLISHES;
    else if (bytes_skip(&path, "/request/"))
        x->action = HTTP_REQUESTS;
    else
        return http_refuse(
            h, 404, "use GET /subscribe or /count, or POST /publish/SUBJECT or /request/SUBJECT");
    is_get = x->action == HTTP_SUBSCRIBES || x->action == HTTP_COUNTS;
    if (request->method != (is_get ? HTTP_GET : HTTP_POST)) {
        buffer_printf(&x->fields, "Allow: %s\r\n", is_get ? "GET" : "POST");
        return http_refuse(h, 405, http_reason(405));
    }
    if (x->action == HTTP_COUNTS)
        return http_read_count(h, request);
    if (x->action == HTTP_SUBSCRIBES)
        return http_read_stream(h, request);
    if (!http_read_fields(h, request))
        return false;
    if (x->action == HTTP_PUBLISHES_LINES)
        return true;
    return (x->action == HTTP_PUBLISHES || read_request(h, request)) &&
           read_publish(h, request, path);
}

/* --- the origin and the login ----------------------------------------------------------------- */

static struct http_login_rules rules_of(const struct client *c)
{
    struct http_login_rules rules = session_view(c).options->websocket_login;

    rules.origins.is_encrypted = session_view(c).is_encrypted;
    rules.origins.is_loopback = session_view(c).is_on_loopback;
    return rules;
}

/* Refuses foreign origins, adds the headers of CORS, and answers a preflight. */
static bool check_origin(struct http_client *h, const struct http_request *request,
                         const struct origin_policy *origins)
{
    struct buffer *fields = &h->exchange->fields;
    struct bytes value;

    if (!origin_is_allowed(origins, request)) {
        http_note_admission(h, HTTP_FOREIGN_ORIGIN);
        return http_refuse(h, 403, "this origin is not allowed; see websocket.allowed_origins");
    }
    h->exchange->has_origin = http_request_header(request, "Origin", &value);
    if (h->exchange->has_origin) {
        bool is_trusted = http_login_trusts_origin(origins, request);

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
    return http_refuse(h, 204, "");
}

/* True if at most <pending_max> bytes of earlier responses are unwritten. Otherwise the client sleeps, at first only
 * until the next turn. */
static bool await_output(struct http_client *h, size_t pending_max)
{
    if (session_view(h->client).pending_bytes <= pending_max)
        return true;
    client_sleep(h->client, h->exchange->waits++ < 2 ? 0 : UNWRITTEN_WAIT_NS);
    return false;
}

static void add_to_digest(crypto_generichash_state *state, struct bytes text)
{
    crypto_generichash_update(state, (const unsigned char *)&text.len, sizeof text.len);
    if (text.len > 0)
        crypto_generichash_update(state, (const unsigned char *)text.data, text.len);
}

/* The first request logs in. A proxy may send the requests of different end users over one connection. So if the
 * credentials, the kind of page or the forwarded address change, the token has expired, or the request is a WebSocket
 * upgrade, a new client takes over the connection, and reads this request again. */
static bool log_in(struct http_client *h, const struct http_request *request,
                   const struct http_login *login, bool is_foreign)
{
    struct http_exchange *x = h->exchange;
    struct login_request shown = {.user = login->user,
                                  .password = login->password,
                                  .token = login->token,
                                  .jwt = login->jwt,
                                  .is_foreign = is_foreign};
    unsigned char digest[sizeof x->login];
    crypto_generichash_state state;

    crypto_generichash_init(&state, NULL, 0, sizeof digest);
    add_to_digest(&state, bytes_of_str(is_foreign ? "foreign" : ""));
    add_to_digest(&state, login->token);
    add_to_digest(&state, login->jwt);
    add_to_digest(&state, login->user);
    add_to_digest(&state, login->password);
    for (size_t i = 0; i < request->header_count; i++) {
        if (bytes_equal_nocase(request->headers[i].name, "X-Forwarded-For"))
            add_to_digest(&state, request->headers[i].value);
    }
    crypto_generichash_final(&state, digest, sizeof digest);
    if (!session_view(h->client).is_logged_in) {
        memcpy(x->login, digest, sizeof digest);
        return client_login(h->client, &shown) == STATUS_OK;
    }
    if (memcmp(x->login, digest, sizeof digest) == 0 && http_claims(request) &&
        !client_view(h->client).has_expired)
        return true;
    if (await_output(h, 0)) {
        x->phase = HTTP_IS_OVER;
        client_hand_over(h->client);
    }
    return false;
}

/* A stream with presence publishes, and one in a queue group takes messages from the other members. */
static bool affects_others(const struct http_request *request)
{
    char text[2];

    return request->method == HTTP_GET &&
           (http_request_parameter(request, "presence", text, sizeof text) !=
                HTTP_PARAMETER_MISSING ||
            http_request_parameter(request, "queue", text, sizeof text) != HTTP_PARAMETER_MISSING);
}

static bool check_login(struct http_client *h, const struct http_request *request)
{
    struct http_login_rules rules = rules_of(h->client);
    struct http_login login;
    enum http_login_result result = http_login_read(&rules, request, &login);
    bool is_foreign = affects_others(request) ? origin_may_be_foreign(&rules.origins, request)
                                              : origin_is_foreign(&rules.origins, request);
    /* The login would refuse it too, but 401 would not say that the origin is to blame. A client that has
     * logged in hands the request over first. */
    bool lacks_secret = is_foreign && session_view(h->client).is_admitted &&
                        !session_view(h->client).is_logged_in &&
                        login.token.len + login.jwt.len + login.password.len == 0;
    bool is_done =
        result == HTTP_LOGIN_READ && !lacks_secret && log_in(h, request, &login, is_foreign);

    explicit_bzero(&login, sizeof login);
    if (result == HTTP_LOGIN_FOREIGN || lacks_secret)
        http_note_admission(h, HTTP_FOREIGN_ORIGIN);
    else if (is_done || session_view(h->client).is_turned_away)
        http_note_admission(h, is_done ? HTTP_ADMITTED : HTTP_AT_LIMIT);
    if (result == HTTP_LOGIN_BAD)
        http_refuse(h, 401, "invalid Authorization header");
    else if (result == HTTP_LOGIN_FOREIGN)
        http_refuse(h, 403, "this origin may only use Bearer; see websocket.allowed_origins");
    else if (lacks_secret) {
        http_refuse(
            h, 403,
            "this origin or host name needs a token, or an entry in websocket.allowed_origins");
    } else if (is_done) {
        h->exchange->phase = HTTP_IN_BEGIN;
    }
    return is_done;
}

/* --- the phases ------------------------------------------------------------------------------- */

static bool read_head(struct http_client *h, struct bytes *in, size_t head_len)
{
    struct http_exchange *x = h->exchange;
    struct http_login_rules rules = rules_of(h->client);
    struct http_request request;
    enum http_parse_result result = http_parse_head(x->parse, in, &request);

    /* <head_len> includes any empty lines before the request, so those cannot go on for ever. */
    if (result == HTTP_PARSE_MORE && head_len <= 2 * HTTP_HEAD_BYTES_MAX)
        return false;
    client_begin_operation(h->client);
    x->phase = HTTP_IN_LOGIN;
    x->lines = x->ignored_count = x->waits = 0;
    x->has_body = x->has_no_responders = false;
    x->due_ns = http_now_ns(h) + HTTP_IDLE_NS;
    if (result != HTTP_PARSE_WHOLE)
        return http_refuse(h, result == HTTP_PARSE_MORE ? 400 : http_parse_status(x->parse),
                           "invalid request");
    x->is_last |= !http_parse_manner(x->parse).keeps_alive;
    if (!http_claims(&request) && session_view(h->client).is_logged_in)
        return true; /* log_in() hands it over */
    return check_origin(h, &request, &rules.origins) && read_action(h, &request);
}

void http_subscribe(struct http_client *h, unsigned sid, struct subscribing request)
{
    char text[200];
    enum status st;

    request.sid = bytes_of(text, bytes_put_u64(text, sid));
    st = client_subscribe(h->client, &request);
    if (st == STATUS_OK)
        return;
    h->exchange->status = http_status_of(st);
    snprintf(text, sizeof text, "Permissions Violation for Subscription to \"%.*s\"",
             BYTES_ARG(request.pattern));
    if (st == STATUS_DENIED)
        http_set_reason(h, text);
    else if (st == STATUS_LINE_TOO_LONG)
        http_set_reason(h, "a subject exceeds max_control_line or max_sub_tokens");
}

void http_on_verdict(struct client *c, struct verdict verdict)
{
    struct http_client *h = client_state(c);
    struct http_exchange *x = h->exchange;
    struct publish_error error;

    if (x == nullptr)
        return;
    if (verdict.kind != VERDICT_REFUSED) {
        x->ignored_count++;
        return;
    }
    error = verdict_error(verdict);
    x->is_last |= verdict.reason == LOSS_UNCONFIRMED;
    /* For a stream, a presence value that does not fit is like any other limit of its user. */
    if (x->action == HTTP_SUBSCRIBES && verdict.reason == LOSS_STORE_FULL)
        error.status = 429;
    http_fail(h, error.status, error.text);
}

/* The body is read only after the login. */
static bool begin_action(struct http_client *h)
{
    struct http_exchange *x = h->exchange;
    struct http_request request;

    http_parse_repeat(x->parse, &request);
    if (x->phase == HTTP_IN_LOGIN)
        return check_login(h, &request);
    if (x->action == HTTP_SUBSCRIBES) {
        http_open_stream(h, &request);
        return x->phase == HTTP_IN_PAGE;
    }
    x->phase = HTTP_IN_BODY;
    if (x->action == HTTP_REQUESTS && !open_inbox(h))
        return false;
    if (x->status != 0)
        return http_refuse(h, x->status, NULL);
    if (http_parse_expects_continue(x->parse))
        client_send(h->client, bytes_of_str("HTTP/1.1 100 Continue\r\n\r\n"));
    return true;
}

static bool finish_body(struct http_client *h)
{
    struct http_exchange *x = h->exchange;

    x->phase = HTTP_IN_REPLY;
    x->due_ns = http_now_ns(h) +
                (x->action == HTTP_REQUESTS ? x->timeout_ms * CLOCK_NS_PER_MS : INTAKE_CONFIRM_NS);
    client_confirm_messages(h->client);
    if (x->action == HTTP_COUNTS) {
        client_count_values(h->client, buffer_bytes(&x->subject));
        http_forget_message(x);
    }
    return true;
}

static bool await_work_queues(struct http_client *h)
{
    struct http_exchange *x = h->exchange;

    if (!client_await_intakes(h->client, x->due_ns))
        return false;
    if (x->action != HTTP_REQUESTS && x->action != HTTP_COUNTS && x->status == 0)
        x->status = 204;
    return true;
}

/* Waits until the other nodes have the stored messages of this request. 202 replaces 204 if no other node has confirmed
 * them. */
static bool await_other_nodes(struct http_client *h)
{
    char text[EVENT_ID_MAX];
    struct buffer id = buffer_over(text, sizeof text);
    enum confirmation confirmation = client_await_stored(h->client, &id);

    if (confirmation == CONFIRMATION_PENDING)
        return false;
    if (confirmation == CONFIRMATION_ALONE && h->exchange->status == 204)
        h->exchange->status = 202;
    if (h->exchange->ignored_count > 0) {
        buffer_printf(&h->exchange->fields,
                      "Nats-Ignored: %llu\r\nAccess-Control-Expose-Headers: Nats-Ignored\r\n",
                      (unsigned long long)h->exchange->ignored_count);
    }
    if (id.len > 0) {
        http_put_header(&h->exchange->fields, "", bytes_of_str("Nats-Event-Id"), buffer_bytes(&id));
        buffer_put_str(&h->exchange->fields, "Access-Control-Expose-Headers: Nats-Event-Id\r\n");
    }
    return true;
}

bool http_may_idle(const struct http_client *h)
{
    const struct user *user = client_view(h->client).user;
    bool is_counted = user != nullptr && user->is_end_user && user->usage != nullptr;
    int64_t max = is_counted ? tokens_connections_max(user) : -1;

    return !h->exchange->is_last && (max < 0 || user->usage->connections <= max / 2);
}

/* Sends the response once its status is known. Until then a request sleeps. A reply, or the lack of responders, wakes
 * it early: see take_reply() in http_response.c. */
static bool await_reply(struct http_client *h)
{
    struct http_exchange *x = h->exchange;
    struct subscription *inbox = client_next_subscription(h->client, &(uint32_t){0});
    uint64_t now_ns = http_now_ns(h);

    if (x->has_no_responders)
        http_fail(h, 503, "no responders");
    if (x->status == 0 && now_ns < x->due_ns) {
        client_watch_for_close(h->client, true);
        client_sleep(h->client, x->due_ns - now_ns);
        return false;
    }
    client_watch_for_close(h->client, false);
    if ((inbox != NULL && !client_unsubscribe(h->client, inbox)) || !await_other_nodes(h))
        return false;
    /* The next request would get a count that is late. */
    x->is_last = !http_may_idle(h) || (x->action == HTTP_COUNTS && x->status == 0);
    /* This does nothing if the status is already set. */
    http_fail(h, 504, "no reply in time");
    http_respond(h);
    if (x->is_last) /* closing at once would not wait for client_confirm_messages() */
        client_sleep(h->client, 0);
    return true;
}

/* <kept_len> includes *in, and the part of a head that precedes it. */
static bool take_step(struct http_client *h, struct bytes *in, size_t kept_len)
{
    switch (h->exchange->phase) {
    case HTTP_IN_HEAD:
        return in->len > 0 && await_output(h, UNWRITTEN_BYTES_MAX) && read_head(h, in, kept_len);
    case HTTP_IN_LOGIN:
    case HTTP_IN_BEGIN:
        return begin_action(h);
    case HTTP_IN_BODY:
        return http_read_body(h, in) && finish_body(h);
    case HTTP_IN_REPLY:
        return await_work_queues(h) && await_reply(h);
    case HTTP_IN_PAGE:
        return http_finish_page(h, in);
    case HTTP_IS_OVER:
        client_close(h->client, STATUS_PEER_CLOSED);
    }
    return false;
}

/* --- the connection --------------------------------------------------------------------------- */

static void begin_exchange(struct http_client *h, struct client *c)
{
    struct http_exchange *x = h->exchange = calloc(1, sizeof *x);

    h->client = c;
    if (x == NULL || (x->parse = http_parse_new()) == NULL) {
        client_close(c, STATUS_OUT_OF_MEMORY);
        return;
    }
    x->subject.max = x->reply.max = x->message.max = x->body.max = x->key.max = x->trace.max =
        x->fields.max = SIZE_MAX / 2;
    x->due_ns = http_now_ns(h) + HTTP_IDLE_NS;
    client_set_label(c, CLIENT_LANGUAGE, bytes_of_str("http"));
}

static void end_exchange(struct http_client *h)
{
    if (h->exchange == NULL)
        return;
    http_parse_free(h->exchange->parse);
    http_drop_body(h);
    buffer_fini(&h->exchange->key);
    buffer_fini(&h->exchange->trace);
    buffer_fini(&h->exchange->fields);
    free(h->exchange);
    h->exchange = NULL;
}

/* Returns how many bytes the broker may discard, which can be fewer than were parsed:
 * - The head stays until the login is done, since a new client must read it after client_hand_over().
 * - In later phases one byte stays, since the broker only calls this again after a wait if there is input.
 * x->parsed_len skips these bytes in the next call. The input of a stream is discarded. */
size_t http_input(struct client *c, struct bytes in)
{
    struct http_client *h = client_state(c);
    struct http_exchange *x;
    struct bytes rest;
    size_t taken = 0;

    if (h->client == NULL)
        begin_exchange(h, c);
    x = h->exchange;
    if (x == NULL)
        return in.len;
    rest = bytes_after(in, x->parsed_len);
    for (bool goes_on = true; goes_on && client_goes_on(c);) {
        bool keeps_head = x->phase <= HTTP_IN_LOGIN;

        goes_on = take_step(h, &rest, in.len - taken);
        if (!keeps_head)
            taken = in.len - rest.len - (x->phase != HTTP_IN_HEAD);
    }
    x->parsed_len = in.len - rest.len - taken;
    if (h->is_reader && !h->is_chunked)
        end_exchange(h);
    else if (client_goes_on(c)) /* check the deadline: a client that trickles bytes is never idle */
        http_notify(c, NOTICE_IDLE, bytes_of("", 0));
    return h->exchange == NULL ? in.len : taken;
}

void http_end(struct client *c, enum status why)
{
    struct http_client *h = client_state(c);

    (void)why;
    end_exchange(h);
    http_end_lifetime(h);
    free(h->reason);
}
