#include "lookupd/visit/visit.h"

#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lib/nats/headers.h"

#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#define OUT_MAX ((size_t)1 << 20)
#define EVENTS_MAX ((size_t)8 << 20)
#define WORDS_MAX 6

/* --- creating --------------------------------------------------------------------------------- */

void visit_init(struct visit *visit, struct buffer *greeting)
{
    *visit = (struct visit){.phase = VISIT_NEW, .greeting = *greeting};
    buffer_init(greeting, greeting->max);
    buffer_init(&visit->out, OUT_MAX);
    buffer_init(&visit->events, EVENTS_MAX);
    buffer_init(&visit->reply, EVENTS_MAX);
}

static void subscribe(struct visit *visit, struct buffer *out, uint64_t max)
{
    visit->sid++;
    visit->received = 0;
    visit->received_max = max;
    buffer_printf(out, "SUB %s %" PRIu64 "\r\nUNSUB %" PRIu64 " %" PRIu64 "\r\n", visit->subject,
                  visit->sid, visit->sid, max);
}

void visit_init_listener(struct visit *visit, struct buffer *greeting, struct bytes subject)
{
    visit_init(visit, greeting);
    visit->is_listener = true;
    snprintf(visit->subject, sizeof visit->subject, "%.*s", BYTES_ARG(subject));
    subscribe(visit, &visit->greeting, VISIT_FIRST_SECOND);
    buffer_put_str(&visit->greeting, "PING\r\n");
}

static void forget_secrets(struct buffer *text)
{
    if (text->data != NULL)
        explicit_bzero(text->data, text->cap);
    buffer_fini(text);
}

void visit_fini(struct visit *visit)
{
    forget_secrets(&visit->greeting);
    buffer_fini(&visit->out);
    buffer_fini(&visit->events);
    buffer_fini(&visit->reply);
}

void visit_fail(struct visit *visit, const char *code, struct bytes text)
{
    if (visit->phase == VISIT_DONE || visit->phase == VISIT_FAILED)
        return;
    visit->phase = VISIT_FAILED;
    visit->code = code;
    snprintf(visit->text, sizeof visit->text, "%.*s", BYTES_ARG(text));
}

/* --- the beginning ---------------------------------------------------------------------------- */

void visit_greet(struct visit *visit)
{
    buffer_put(&visit->out, buffer_bytes(&visit->greeting));
    forget_secrets(&visit->greeting);
    visit->phase = VISIT_GREETED;
}

/* This INFO is not encrypted, so anybody on the way can change it: it can switch TLS on, but not off. With TLS,
 * anything after INFO would be plain text from somebody else. */
static void take_info(struct visit *visit, struct bytes json, bool is_last)
{
    json_t *info;
    const char *failure = NULL;
    bool is_required, is_available;

    if (visit->phase != VISIT_NEW)
        return;
    info = json_read(json);
    visit->cid = json_read_number(info, "client_id");
    is_required = json_is_true(json_object_get(info, "tls_required"));
    is_available = is_required || json_is_true(json_object_get(info, "tls_available"));
    if (!json_is_object(info))
        failure = "the node sent no valid INFO";
    else if (!is_required && !visit->needs_tls)
        visit_greet(visit);
    else if (!is_available)
        failure = "the node offers no TLS, but this daemon expects it";
    else if (is_last)
        visit->phase = VISIT_ENCRYPTS;
    else
        failure = "unexpected text before TLS";
    if (failure != NULL)
        visit_fail(visit, "NODE_UNREACHABLE", bytes_of_str(failure));
    json_decref(info);
}

static void take_pong(struct visit *visit)
{
    if (visit->phase != VISIT_GREETED)
        return;
    if (visit->timeout_ms > 0)
        visit->phase = VISIT_WAITS;
    else
        visit->phase = visit->is_listener ? VISIT_LISTENS : VISIT_DONE;
}

/* "-ERR 'Permissions Violation for Publish to "a"'" */
static void take_error(struct visit *visit, struct bytes text)
{
    while (text.len > 0 && (text.data[0] == ' ' || text.data[0] == '\''))
        text = bytes_after(text, 1);
    while (text.len > 0 && (text.data[text.len - 1] == '\'' || text.data[text.len - 1] == ' '))
        text.len--;
    visit_fail(visit, "REFUSED_BY_NODE", text);
}

/* --- messages --------------------------------------------------------------------------------- */

struct message {
    struct bytes subject;
    struct bytes reply;
    struct bytes headers; /* with payload: as much as is kept */
    struct bytes payload;
    uint64_t header_bytes;
    uint64_t all_bytes;
};

/* Reads the arguments of MSG and HMSG: subject, sid, reply (optional), size of the headers (HMSG), size. */
static bool read_arguments(struct bytes args, bool has_headers, struct message *m)
{
    struct bytes words[WORDS_MAX];
    size_t count = 0;
    size_t sizes = has_headers ? 2 : 1;

    while (count < WORDS_MAX && bytes_take_word(&args, &words[count]))
        count++;
    if (count < 2 + sizes || count > 3 + sizes)
        return false;
    *m = (struct message){.subject = words[0]};
    if (count == 3 + sizes)
        m->reply = words[2];
    return bytes_to_u64(words[count - 1], UINT32_MAX, &m->all_bytes) &&
           (!has_headers || bytes_to_u64(words[count - 2], m->all_bytes, &m->header_bytes));
}

/* Writes headers as an array of pairs. Those that are cut off are left out. */
static void put_headers(struct buffer *out, struct bytes headers)
{
    json_put_open(out, "headers", '[');
    (void)bytes_take_until(&headers, '\n'); /* "NATS/1.0" */
    while (headers.len > 0 && memchr(headers.data, '\n', headers.len) != NULL) {
        struct bytes value = bytes_take_until(&headers, '\n');
        struct bytes name;

        if (value.len > 0 && value.data[value.len - 1] == '\r')
            value.len--;
        name = bytes_take_until(&value, ':');
        while (value.len > 0 && value.data[0] == ' ')
            value = bytes_after(value, 1);
        if (name.len == 0)
            continue;
        json_put_open(out, NULL, '[');
        json_put_text(out, NULL, name);
        json_put_text(out, NULL, value);
        json_put_close(out, ']');
    }
    json_put_close(out, ']');
}

static void put_message(struct buffer *out, const struct message *m)
{
    uint64_t payload_bytes = m->all_bytes - m->header_bytes;

    json_put_open(out, NULL, '{');
    json_put_text(out, "subject", m->subject);
    json_put_text(out, "reply", m->reply);
    put_headers(out, m->headers);
    json_put_text(out, "payload", m->payload);
    json_put_number(out, "size", payload_bytes);
    json_put_flag(out, "truncated", m->payload.len < payload_bytes);
    json_put_close(out, '}');
}

static void take_reply(struct visit *visit, const struct message *m)
{
    if (m->all_bytes == m->header_bytes &&
        bytes_start_with(m->headers, bytes_of_str(HEADERS_VERSION " 503"))) {
        visit_fail(visit, "NO_RESPONDERS", bytes_of_str("nobody subscribes to this subject"));
        return;
    }
    put_message(&visit->reply, m);
    visit->phase = VISIT_DONE;
}

static void count_message(struct visit *visit, const struct message *m)
{
    visit->received++;
    visit->bytes += m->all_bytes;
    if (visit->shown >= VISIT_SHOWN_A_SECOND || visit->is_behind) {
        visit->hidden++;
        return;
    }
    visit->shown++;
    buffer_put_str(&visit->events, "event: message\ndata: ");
    put_message(&visit->events, m);
    buffer_put_str(&visit->events, "\n\n");
}

/* Reads the message that follows the line. False if more input is needed. */
static bool take_message(struct visit *visit, struct bytes args, bool has_headers, struct bytes *in)
{
    struct message m;
    size_t kept;

    if (!read_arguments(args, has_headers, &m)) {
        visit_fail(visit, "NODE_UNREACHABLE", bytes_of_str("the node sent an invalid message"));
        return true;
    }
    kept = m.all_bytes < VISIT_KEPT_MAX ? (size_t)m.all_bytes : VISIT_KEPT_MAX;
    if (in->len < kept)
        return false;
    m.headers = bytes_of(in->data, m.header_bytes < kept ? (size_t)m.header_bytes : kept);
    m.payload = bytes_of(in->data + m.headers.len, kept - m.headers.len);
    *in = bytes_after(*in, kept);
    visit->skipped = (size_t)m.all_bytes - kept + 2; /* with CR LF */
    if (visit->phase == VISIT_NEW)
        return true;
    if (visit->timeout_ms > 0)
        take_reply(visit, &m);
    else
        count_message(visit, &m);
    return true;
}

/* --- reading ---------------------------------------------------------------------------------- */

static void skip_rest(struct visit *visit, struct bytes *in)
{
    size_t len = visit->skipped < in->len ? visit->skipped : in->len;

    visit->skipped -= len;
    *in = bytes_after(*in, len);
}

/* Removes one operation from *in. False if it is incomplete. */
static bool take_operation(struct visit *visit, struct bytes *in)
{
    struct bytes rest = *in;
    struct bytes line;
    struct bytes name;

    if (rest.len == 0 || memchr(rest.data, '\n', rest.len) == NULL) {
        if (rest.len > VISIT_LINE_MAX)
            visit_fail(visit, "NODE_UNREACHABLE", bytes_of_str("the node sent a too long line"));
        return false;
    }
    line = bytes_take_until(&rest, '\n');
    if (line.len > 0 && line.data[line.len - 1] == '\r')
        line.len--;
    if (!bytes_take_word(&line, &name))
        name = line;
    if (bytes_equal_nocase(name, "MSG") || bytes_equal_nocase(name, "HMSG")) {
        if (!take_message(visit, line, name.len == 4, &rest))
            return false;
    } else if (bytes_equal_nocase(name, "INFO")) {
        take_info(visit, line, rest.len == 0);
    } else if (bytes_equal_nocase(name, "PING")) {
        buffer_put_str(&visit->out, "PONG\r\n");
    } else if (bytes_equal_nocase(name, "PONG")) {
        take_pong(visit);
    } else if (bytes_equal_nocase(name, "-ERR")) {
        take_error(visit, line);
    } else if (!bytes_equal_nocase(name, "+OK")) {
        visit_fail(visit, "NODE_UNREACHABLE", bytes_of_str("the other side is no NATS server"));
    }
    *in = rest;
    return true;
}

size_t visit_input(struct visit *visit, struct bytes in)
{
    size_t given = in.len;

    do {
        skip_rest(visit, &in);
    } while (visit->phase != VISIT_DONE && visit->phase != VISIT_FAILED &&
             visit->phase != VISIT_ENCRYPTS && visit->skipped == 0 && take_operation(visit, &in));
    return given - in.len;
}

/* --- time ------------------------------------------------------------------------------------- */

/* Messages for the next second. */
static uint64_t next_quota(const struct visit *visit, uint64_t count)
{
    uint64_t average = count == 0 ? 0 : visit->bytes / count;
    uint64_t fitting = average == 0 ? VISIT_READ_A_SECOND : VISIT_READ_BYTES_A_SECOND / average;

    return fitting == 0 ? 1 : fitting < VISIT_READ_A_SECOND ? fitting : VISIT_READ_A_SECOND;
}

void visit_next_second(struct visit *visit)
{
    uint64_t count = (uint64_t)visit->shown + visit->hidden;
    bool is_over = visit->received >= visit->received_max;
    uint64_t quota = next_quota(visit, count);

    if (visit->phase != VISIT_LISTENS || count == 0)
        return;
    if (visit->hidden > 0 || is_over) {
        buffer_put_str(&visit->events, "event: dropped\ndata: ");
        json_put_open(&visit->events, NULL, '{');
        json_put_number(&visit->events, "count", visit->hidden);
        json_put_flag(&visit->events, "or_more", is_over);
        buffer_put_str(&visit->events, "}\n\n");
    }
    if (is_over) {
        subscribe(visit, &visit->out, quota);
    } else {
        visit->received_max = visit->received + quota;
        buffer_printf(&visit->out, "UNSUB %" PRIu64 " %" PRIu64 "\r\n", visit->sid,
                      visit->received_max);
    }
    visit->shown = visit->hidden = 0;
    visit->bytes = 0;
}
