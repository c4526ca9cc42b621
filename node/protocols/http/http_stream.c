/* http_stream: opens the stream of GET /subscribe. http_request.c calls http_read_stream() before the login, which only
 * checks the parameters, and http_open_stream() after it. That publishes the presence, subscribes, and starts the timer
 * of the parameter "lifetime". http_response.c writes the events, and docs/reference/http.md describes the parameters.
 *
 * Unless their comment or name says otherwise, functions return false if the request waits, or was refused. */
#include "lib/base/suggest.h"
#include "lib/nats/subject.h"
#include "node/broker/api/history.h"
#include "node/config/permissions.h"
#include "node/protocols/http/http_client.h"

#include <stdio.h>
#include <stdlib.h>

#define BAD_PATTERN "invalid subject: it must have no spaces or empty tokens, and > only at its end"
#define BAD_PRESENCE "invalid presence: " HTTP_NO_WILDCARDS
#define PAGE_MESSAGES 50 /* by default */
#define PRESENCES_MAX 100
#define LIFETIME_SECONDS_MAX 86400

/* --- the lifetime ----------------------------------------------------------------------------- */

struct http_lifetime {
    struct deadline deadline; /* first */
    struct timers *timers;
    struct http_client *reader;
};

static void set_timer(struct http_lifetime *life, uint64_t due_ns)
{
    struct client *c = life->reader->client;

    if (life->timers != NULL)
        timers_cancel(life->timers, &life->deadline.timer);
    life->timers = shard_view(client_view(c).shard).timers;
    if (!timers_set(life->timers, &life->deadline.timer, due_ns))
        client_close(c, STATUS_OUT_OF_MEMORY);
}

static void on_lifetime_due(struct deadline *deadline, uint64_t now_ns)
{
    (void)now_ns;
    http_end_stream(((struct http_lifetime *)deadline)->reader, "End Of Lifetime");
}

static void begin_lifetime(struct http_client *h, uint64_t seconds)
{
    h->lifetime = malloc(sizeof *h->lifetime);
    if (h->lifetime == NULL) {
        client_close(h->client, STATUS_OUT_OF_MEMORY);
        return;
    }
    *h->lifetime = (struct http_lifetime){.deadline.act = on_lifetime_due, .reader = h};
    set_timer(h->lifetime, http_now_ns(h) + seconds * CLOCK_NS_PER_SEC);
}

void http_end_stream(struct http_client *h, const char *reason)
{
    http_explain(h->client, reason);
    client_reject(h->client, STATUS_PEER_CLOSED);
}

void http_follow_shard(struct client *c)
{
    struct http_lifetime *life = ((struct http_client *)client_state(c))->lifetime;

    if (life != NULL && timer_is_set(&life->deadline.timer))
        set_timer(life, life->deadline.timer.due_ns);
}

void http_end_lifetime(struct http_client *h)
{
    if (h->lifetime != NULL)
        timers_cancel(h->lifetime->timers, &h->lifetime->deadline.timer);
    free(h->lifetime);
}

/* --- the parameters --------------------------------------------------------------------------- */

/* Takes the next parameter with this name from *query. An invalid one is empty. False at the end. */
static bool take_parameter(struct bytes *query, const char *name, char text[HTTP_WORD_SIZE])
{
    struct http_request one; /* only its query is used */

    while (query->len > 0) {
        one.query = bytes_take_until(query, '&');
        if (http_request_parameter(&one, name, text, HTTP_WORD_SIZE) != HTTP_PARAMETER_MISSING)
            return true;
    }
    return false;
}

/* Refuses a parameter that looks like a misspelling of one of <names>. Other unknown parameters are ignored. */
bool http_check_spelling(struct http_client *h, struct bytes query, const char *const *names)
{
    char text[100];

    while (query.len > 0) {
        struct bytes value = bytes_take_until(&query, '&');
        struct bytes given = bytes_take_until(&value, '=');
        const char *const *name = names;
        const char *meant = NULL;

        for (; *name != NULL && !bytes_equal_str(given, *name); name++) {
            if (meant == NULL && word_is_similar(bytes_of_str(*name), given))
                meant = *name;
        }
        if (*name == NULL && meant != NULL) {
            snprintf(text, sizeof text, "unknown parameter %.*s; did you mean %s?",
                     BYTES_ARG(given), meant);
            return http_refuse(h, 400, text);
        }
    }
    return true;
}

bool http_read_number(struct http_client *h, struct bytes query, const char *name, unsigned min,
                      unsigned max, uint64_t *number)
{
    char text[HTTP_WORD_SIZE];

    if (!take_parameter(&query, name, text) ||
        (bytes_to_u64(bytes_of_str(text), max, number) && *number >= min))
        return true;
    snprintf(text, sizeof text, "%s must be between %u and %u", name, min, max);
    return http_refuse(h, 400, text);
}

/* Sets *index to the place of its value among <choices>, such as "a|b". The first one is the default. */
static bool read_choice(struct http_client *h, struct bytes query, const char *name,
                        const char *choices, uint8_t *index)
{
    char text[HTTP_WORD_SIZE];

    *index = 0;
    if (!take_parameter(&query, name, text))
        return true;
    for (struct bytes rest = bytes_of_str(choices); rest.len > 0; ++*index) {
        if (bytes_equal_str(bytes_take_until(&rest, '|'), text))
            return true;
    }
    snprintf(text, sizeof text, "%s must be one of %s", name, choices);
    return http_refuse(h, 400, text);
}

static bool is_pattern(const char *text)
{
    return bytes_is_word(bytes_of_str(text)) &&
           subject_check_subscription(bytes_of_str(text)) == STATUS_OK;
}

static bool read_subjects(struct http_client *h, const struct http_request *request)
{
    char text[HTTP_WORD_SIZE];
    unsigned presences = 0;
    unsigned subjects = 0;
    unsigned values = 0;
    struct bytes cookie;

    for (struct bytes rest = request->query; take_parameter(&rest, "subject", text); subjects++) {
        if (!is_pattern(text))
            return http_refuse(h, 400, BAD_PATTERN);
    }
    for (struct bytes rest = request->query; take_parameter(&rest, "presence", text); presences++) {
        if (!is_pattern(text) || subject_has_wildcard(bytes_of_str(text)))
            return http_refuse(h, 400, BAD_PRESENCE);
    }
    for (struct bytes rest = request->query; take_parameter(&rest, "presence_value", text);
         values++) {
        if (text[0] == '\0')
            return http_refuse(h, 400, "invalid presence_value");
    }
    if (presences > PRESENCES_MAX)
        return http_refuse(h, 400, "a stream can have presence at most 100 times");
    if (values > 1 && values != presences)
        return http_refuse(h, 400, "give presence_value once, or once for each presence");
    /* A browser also sends cookies for <img src="/subscribe?presence=...">, which would publish in the name of whoever
     * sees the image. A link or an image cannot set the Accept header. */
    if (presences > 0 && !h->is_sse && http_request_header(request, "Cookie", &cookie) &&
        !http_header_mentions(request, "Accept", "application/x-ndjson"))
        return http_refuse(h, 403, "with cookies, presence needs an Accept header for a stream");
    return subjects + presences > 0 || http_refuse(h, 400, "the parameter subject is missing");
}

/* A page has the path of a stream, because proxies often forward only the paths that they know. */
static bool read_page(struct http_client *h, const struct http_request *request)
{
    static const char *const names[] = {"subject", "before", "limit", nullptr};
    static const char *const of_streams[] = {"queue", "presence", "last", "until"};
    struct http_stream_options *o = &h->exchange->stream;
    char text[HTTP_WORD_SIZE];

    *o = (struct http_stream_options){.last = PAGE_MESSAGES, .is_page = true, .skips_values = true};
    h->ends_when_live = true;
    for (size_t i = 0; i < sizeof of_streams / sizeof of_streams[0]; i++) {
        if (http_request_parameter(request, of_streams[i], text, sizeof text) !=
            HTTP_PARAMETER_MISSING)
            return http_refuse(h, 400,
                               "with before, the only other parameters are subject and limit");
    }
    return http_check_spelling(h, request->query, names) &&
           http_read_number(h, request->query, "limit", 1, INT32_MAX, &o->last) &&
           read_subjects(h, request);
}

bool http_read_stream(struct http_client *h, const struct http_request *request)
{
    static const char *const names[] = {"subject", "queue",         "presence",    "presence_value",
                                        "last",    "last_event_id", "until",       "values",
                                        "format",  "lifetime",      "lastEventId", NULL};
    struct http_stream_options *o = &h->exchange->stream;
    struct bytes query = request->query;
    char text[HTTP_WORD_SIZE];

    if (http_request_parameter(request, "before", text, sizeof text) != HTTP_PARAMETER_MISSING)
        return read_page(h, request);
    *o = (struct http_stream_options){.last = UINT64_MAX};
    h->is_sse = http_header_mentions(request, "Accept", "text/event-stream");
    h->ends_when_live =
        http_request_parameter(request, "until", text, sizeof text) != HTTP_PARAMETER_MISSING;
    if (http_request_parameter(request, "queue", text, UINT8_MAX + 1) == HTTP_PARAMETER_BAD ||
        !bytes_is_word(bytes_of_str(text)))
        return http_refuse(h, 400, "invalid queue");
    if (h->ends_when_live && text[0] != '\0')
        return http_refuse(h, 400, "until reads stored messages, and a queue gets none");
    if (!http_check_spelling(h, query, names) ||
        !http_read_number(h, query, "last", 0, INT32_MAX, &o->last) ||
        !http_read_number(h, query, "lifetime", 1, LIFETIME_SECONDS_MAX, &o->lifetime_seconds) ||
        !read_choice(h, query, "values", "true|false", &o->skips_values) ||
        !read_choice(h, query, "format", "json|raw|named", &h->format) ||
        !read_subjects(h, request))
        return false;
    h->is_sse |= h->format != HTTP_FORMAT_JSON;
    return true;
}

bool http_read_count(struct http_client *h, const struct http_request *request)
{
    struct bytes rest = request->query;
    char text[HTTP_WORD_SIZE];
    char next[HTTP_WORD_SIZE];

    if (!take_parameter(&rest, "subject", text) || take_parameter(&rest, "subject", next))
        return http_refuse(h, 400, "give the parameter subject once");
    buffer_put_str(&h->exchange->subject, text);
    if (h->exchange->subject.has_failed)
        return http_refuse(h, 503, "out of memory");
    return is_pattern(text) || http_refuse(h, 400, BAD_PATTERN);
}

/* --- opening ---------------------------------------------------------------------------------- */

/* Holds one presence, and publishes it if necessary. If a browser reconnects, the value of its previous stream is still
 * there, and subscribers are not told again. */
static bool hold_presence(struct http_client *h, enum hold_request request, const char *subject,
                          const char *value)
{
    struct http_exchange *x = h->exchange;

    if (request == HOLD_SET && client_is_abandoned(h->client)) {
        client_lose(h->client, LOSS_ABANDONED);
        return http_refuse(h, 503, loss_text(LOSS_ABANDONED));
    }
    http_forget_message(x);
    buffer_put_str(&x->message, value);
    buffer_put_str(&x->subject, subject);
    if (!client_hold_value(h->client, request, bytes_of_str(subject), bytes_of_str(value)) &&
        !http_publish(h))
        return false;
    client_begin_operation(h->client);
    return x->status == 0 || http_refuse(h, x->status, NULL);
}

/* Holds all presences of the query. A single presence_value applies to all of them. After a wait, <held_count> skips
 * those that are done. */
static bool hold_presences(struct http_client *h, struct bytes query)
{
    struct http_stream_options *o = &h->exchange->stream;
    char value[HTTP_WORD_SIZE] = "online";
    enum hold_request request = HOLD_RENEW; /* the default must not replace another tab's status */
    char subject[HTTP_WORD_SIZE];
    char next[HTTP_WORD_SIZE];
    struct bytes values = query;

    for (unsigned i = 0; take_parameter(&query, "presence", subject); i++) {
        if (take_parameter(&values, "presence_value", next)) {
            snprintf(value, sizeof value, "%s", next);
            request = HOLD_SET;
        }
        if (i < o->held_count)
            continue;
        if (!client_goes_on(h->client) || !hold_presence(h, request, subject, value))
            return false;
        o->held_count++;
    }
    return true;
}

/* Tells the store where the reader's history begins and ends. An undecodable id becomes "-", which is no valid id, so
 * that it is not mistaken for a first connection. */
static void begin_reader(struct http_client *h, const struct http_request *request)
{
    char text[HTTP_WORD_SIZE];
    struct bytes id;

    if (h->exchange->stream.is_page) {
        http_request_parameter(request, "before", text, sizeof text);
        client_resume_after(h->client, bytes_of("", 0));
        client_read_page(h->client, h->exchange->stream.last, text);
        return;
    }
    /* The header wins, since EventSource reconnects with the same URL. Its polyfills add lastEventId to that URL. */
    if (!http_request_header(request, "Last-Event-ID", &id)) {
        bool is_polyfill = http_request_parameter(request, "lastEventId", text, sizeof text) !=
                           HTTP_PARAMETER_MISSING;
        bool is_bad = http_request_parameter(request, is_polyfill ? "lastEventId" : "last_event_id",
                                             text, sizeof text) == HTTP_PARAMETER_BAD;

        id = bytes_of_str(is_bad ? "-" : text);
    }
    client_resume_after(h->client, id);
    http_request_parameter(request, "until", text, sizeof text);
    client_limit_history(h->client, id.len > 0 ? UINT64_MAX : h->exchange->stream.last,
                         h->ends_when_live ? text : NULL);
}

static bool subscribe_all(struct http_client *h, const struct http_request *request,
                          bool only_checks)
{
    char text[HTTP_WORD_SIZE];
    char queue[UINT8_MAX + 1];
    unsigned sid = 1;

    http_request_parameter(request, "queue", queue, sizeof queue);
    for (struct bytes rest = request->query; take_parameter(&rest, "subject", text); sid++) {
        client_begin_operation(h->client);
        if (h->exchange->phase == HTTP_IS_OVER)
            return false;
        http_subscribe(h, sid,
                       (struct subscribing){.pattern = bytes_of_str(text),
                                            .queue = bytes_of_str(queue),
                                            .skips_stored = h->exchange->stream.skips_values,
                                            .is_brief = h->ends_when_live,
                                            .check_count = only_checks ? sid : 0});
        if (h->exchange->status != 0)
            return http_refuse(h, h->exchange->status, NULL);
    }
    return h->exchange->phase != HTTP_IS_OVER;
}

/* Checks the subscriptions and presences before any presence is published. Otherwise an end user could appear online
 * although the stream is refused. The first presence needs no check here, since publishing it is that check. */
static bool check_before_presence(struct http_client *h, const struct http_request *request)
{
    const struct permissions *p = client_view(h->client).permissions;
    char subject[HTTP_WORD_SIZE];
    char reason[200];
    bool has_presence = false;

    for (struct bytes rest = request->query; take_parameter(&rest, "presence", subject);
         has_presence = true) {
        if (has_presence && p != NULL && !permissions_may_publish(p, bytes_of_str(subject))) {
            snprintf(reason, sizeof reason, "Permissions Violation for Publish to \"%.150s\"",
                     subject);
            return http_refuse(h, 403, reason);
        }
    }
    return !has_presence || subscribe_all(h, request, true);
}

/* Refuses an end of the history that is neither "now" nor an id. That takes the login, since ids belong to accounts. */
static bool check_end(struct http_client *h, const struct http_request *request)
{
    const char *name = h->exchange->stream.is_page ? "before" : "until";
    char text[HTTP_WORD_SIZE];

    if (http_request_parameter(request, name, text, sizeof text) == HTTP_PARAMETER_MISSING ||
        strcmp(text, "now") == 0 || client_is_event_id(h->client, bytes_of_str(text)))
        return true;
    snprintf(text, sizeof text, "%s must be now, or the id of a message or event of this account",
             name);
    return http_refuse(h, 400, text);
}

/* Presence is published before the subscriptions begin, so the reader finds its own value among the stored ones. */
void http_open_stream(struct http_client *h, const struct http_request *request)
{
    struct http_stream_options *o = &h->exchange->stream;

    o->is_checked = o->is_checked ||
                    ((h->ends_when_live ? check_end(h, request) : client_may_stay(h->client)) &&
                     check_before_presence(h, request));
    if (!o->is_checked || !hold_presences(h, request->query))
        return;
    h->is_chunked = o->is_page && http_may_idle(h) && !http_parse_manner(h->exchange->parse).is_old;
    begin_reader(h, request);
    if (!subscribe_all(h, request, false))
        return;
    http_begin_stream(h);
    if (!h->is_chunked)
        client_forget_certificate(h->client);
    client_catch_up(h->client); /* a node that drains ends the stream here */
    if (o->lifetime_seconds > 0)
        begin_lifetime(h, o->lifetime_seconds);
}

bool http_finish_page(struct http_client *h, struct bytes *in)
{
    struct http_exchange *x = h->exchange;

    if (h->is_reader) { /* the event "live" wakes it */
        client_sleep(h->client, HTTP_IDLE_NS);
        return false;
    }
    for (struct subscription *sub;
         (sub = client_next_subscription(h->client, &(uint32_t){0})) != nullptr;) {
        client_begin_operation(h->client);
        if (!client_unsubscribe(h->client, sub) || !client_goes_on(h->client))
            return false;
    }
    /* A body is ignored. It is not worth waiting for the rest of one. */
    x->is_last |= http_parse_body(x->parse, in, &x->message) != HTTP_PARSE_WHOLE;
    http_forget_message(x);
    http_end_chunks(h);
    h->is_chunked = false; /* not earlier: the format of a subscription must not change */
    return true;
}
