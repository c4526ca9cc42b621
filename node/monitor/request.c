#include "node/monitor/request.h"

#include "lib/base/clock.h"
#include "node/broker/shard/broker.h"

#include <assert.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

/* The size of a number or flag as text. The errors about them name functions of Go, as those of nats-server do. */
#define PARAMETER_SIZE 64

/* Discards everything that has been written so far. */
static void replace_response(struct request *request, int status, const char *text)
{
    struct monitor_reply *reply = &request->reply;

    buffer_fini(&reply->body);
    reply->status = status;
    reply->content_type = "text/plain; charset=utf-8";
    buffer_put_str(&reply->body, text);
}

bool request_refuse(struct request *request, const char *format, ...)
{
    char text[2048];
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    replace_response(request, 400, text);
    return false;
}

void request_give_up(struct request *request)
{
    replace_response(request, 503,
                     "the response exceeds 4 MiB, or memory is low: request less with limit= or "
                     "acc=, or without subs=\n");
}

/* --- parameters -------------------------------------------------------------------------------- */

bool request_text(struct request *request, const char *name, char *out, size_t size)
{
    return http_request_parameter(request->http, name, out, size) != HTTP_PARAMETER_BAD ||
           request_refuse(request, "Error decoding '%s': the value is too long or badly escaped",
                          name);
}

bool request_number(struct request *request, const char *name, int64_t *out)
{
    char text[PARAMETER_SIZE];
    char *end;

    *out = 0;
    if (!request_text(request, name, text, sizeof text))
        return false;
    *out = strtoll(text, &end, 10);
    if (*end == '\0' && text[0] != ' ' && *out > INT64_MIN && *out < INT64_MAX)
        return true;
    request_refuse(request,
                   "Error decoding int for '%s': strconv.Atoi: parsing \"%s\": invalid syntax",
                   name, text);
    return false;
}

bool request_flag(struct request *request, const char *name, bool *out)
{
    static const char *const words[][2] = {{"0", "1"},        {"f", "t"},        {"F", "T"},
                                           {"false", "true"}, {"False", "True"}, {"FALSE", "TRUE"}};
    char text[PARAMETER_SIZE];

    *out = false;
    if (!request_text(request, name, text, sizeof text))
        return false;
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        *out = strcmp(text, words[i][true]) == 0;
        if (*out || text[0] == '\0' || strcmp(text, words[i][false]) == 0)
            return true;
    }
    return request_refuse(
        request,
        "Error decoding boolean for '%s': strconv.ParseBool: parsing \"%s\": invalid syntax", name,
        text);
}

bool request_detail(struct request *request, enum subscription_detail *out)
{
    char text[PARAMETER_SIZE];
    bool is_on = false;

    if (!request_text(request, "subs", text, sizeof text))
        return false;
    *out = SUBSCRIPTIONS_DETAILED;
    if (strcmp(text, "detail") == 0)
        return true;
    if (!request_flag(request, "subs", &is_on))
        return false;
    *out = is_on ? SUBSCRIPTIONS_NAMED : SUBSCRIPTIONS_COUNTED;
    return true;
}

bool request_extent(struct request *request, struct extent *out)
{
    int64_t offset;
    int64_t limit;

    if (!request_number(request, "offset", &offset) || !request_number(request, "limit", &limit))
        return false;
    out->offset = offset < 0 ? 0 : (uint64_t)offset;
    out->limit = limit < 1 || limit > REQUEST_LIMIT_MAX ? REQUEST_LIMIT_MAX : (uint64_t)limit;
    return true;
}

/* --- documents --------------------------------------------------------------------------------- */

void request_begin(struct request *request)
{
    struct doc *doc = &request->doc;

    doc_open(doc, NULL, '{');
    doc_str(doc, "server_id", request->facts.server_id);
    doc_wall_time(doc, "now", request->facts.usage.wall_ns);
}

void request_end(struct request *request)
{
    doc_close(&request->doc, '}');
}

void request_end_list(struct request *request)
{
    doc_close(&request->doc, ']');
    request_end(request);
}

/* --- steps ------------------------------------------------------------------------------------- */

void *request_make_state(struct request *request, size_t size, void (*fini)(void *state))
{
    request->state = calloc(1, size);
    request->fini_state = fini;
    if (request->state == NULL)
        request_give_up(request);
    return request->state;
}

void request_visit(struct request *request, enum request_shards shards, request_step_fn *step,
                   endpoint_fn *next)
{
    request->http = NULL;
    request->facts.options = NULL;
    request->step = step;
    request->next = next;
    request->shard = 0;
    request->shard_count = shards == HOME_SHARD ? 1 : (unsigned)request->facts.shards;
}

/* Accounts are never freed, so the next one stays valid between two steps. */
static bool put_accounts(struct request *request)
{
    const struct buffer *body = &request->reply.body;

    for (; request->account != NULL && !body->has_failed;
         request->account = accounts_next(request->account)) {
        size_t old_len = body->len;

        if (request_offer_part(request) || request_must_pause(request))
            return false;
        request->put_account(request, request->account);
        request_count(request, 1 + (body->len - old_len) / 64);
    }
    return true;
}

void request_list_accounts(struct request *request, request_account_fn *put, endpoint_fn *next)
{
    request->put_account = put;
    request->account = request->facts.broker->accounts.first;
    request_visit(request, HOME_SHARD, put_accounts, next);
}

void request_complete(struct request *request)
{
    if (!request_is_complete(request))
        return;
    if (request->reply.body.has_failed)
        request_give_up(request);
}

static struct request *request_of(struct monitor_visit *visit)
{
    return (struct request *)((char *)visit - offsetof(struct request, visit));
}

/* Runs on the shard's thread. The two calls of step_end() separate the document's work from the shard's other work, so
 * that the document gets a whole step. */
static void do_step(struct monitor_visit *visit, struct shard *shard)
{
    struct request *request = request_of(visit);
    uint64_t begin_ns = clock_now_ns();

    step_end(shard);
    request->visited = shard;
    if (request->step(request))
        request->shard++;
    request->visited = NULL;
    step_end(shard);
    request->took_ns = clock_now_ns() - begin_ns;
}

/* Runs on the main thread after each do_step(). */
static void end_step(struct monitor_visit *visit)
{
    struct request *request = request_of(visit);

    request->is_busy = false;
    if (request->is_abandoned) {
        request_free(request);
        return;
    }
    if (request->reply.body.has_failed) {
        request->step = NULL;
    } else if (request->shard == request->shard_count) {
        request->step = NULL;
        request->next(request);
    }
    request_complete(request);
    request->stepped(request->arg);
}

void request_continue(struct request *request, void (*stepped)(void *arg), void *arg)
{
    assert(!request_is_complete(request) && !request->is_busy);
    request->stepped = stepped;
    request->arg = arg;
    request->is_busy = true;
    request->visit.look = do_step;
    request->visit.done = end_step;
    request->callbacks->visit(request->callbacks->arg, request->shard, &request->visit);
}

void request_free(struct request *request)
{
    if (request == NULL)
        return;
    if (request->is_busy) {
        request->is_abandoned = true;
        return;
    }
    if (request->state != NULL && request->fini_state != NULL)
        request->fini_state(request->state);
    free(request->state);
    buffer_fini(&request->reply.body);
    free(request);
}
