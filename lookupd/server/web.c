#include "lookupd/server/web.h"

#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/system_file.h"
#include "lib/nats/server_info.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/console/ui/ui.h"
#include "lookupd/discovery/api/endpoints.h"
#include "lookupd/server/routes.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

const struct api_module *const web_modules[] = {&console_api, &discovery_api, NULL};

/* A request whose answer needs those of nodes or microservices. */
struct waiting {
    struct waiting *next;
    struct waiting **back; /* see list.h */
    struct web *web;
    struct http_wait *wait;
    struct api_later *later;
};

static void on_event(void *arg, const struct event_record *record)
{
    struct web *web = arg;

    event_streams_send(&web->events, record);
    /* A node can leave at the very end of a turn, after answer_ready(). */
    if ((web->events.readers != NULL || web->blocked.count > 0) && !ev_is_active(&web->nudge))
        ev_timer_start(web->loop, &web->nudge);
}

static void do_nothing(struct ev_loop *loop, ev_timer *timer, int events)
{
    (void)loop;
    (void)timer;
    (void)events;
}

/* --- responses -------------------------------------------------------------------------------- */

/* Writes an error body in the format of the API. */
static size_t write_error(char *body, size_t size, const char *word)
{
    return (size_t)snprintf(body, size, "{\"message\":\"%s\"}", word);
}

static void reject_request(struct http_exchange *exchange, const char *word)
{
    char body[64];
    size_t len = write_error(body, sizeof body, word);

    http_exchange_answer(exchange, &(struct http_answer){.status = 503,
                                                         .content_type = "application/json",
                                                         .body = bytes_of(body, len),
                                                         .fields = API_RETRY_AFTER});
}

/* Reads the second number of /proc/self/statm, which counts pages. */
static uint64_t resident_bytes(void)
{
    char room[128];
    struct bytes text;
    uint64_t pages;
    long page_bytes = sysconf(_SC_PAGESIZE);

    if (!system_file_read("/proc/self/statm", room, sizeof room, &text) ||
        !system_file_take_number(&text, &pages) || !system_file_take_number(&text, &pages))
        return 0;
    return pages * (uint64_t)page_bytes;
}

static void collect_facts(const struct web *web, const struct http_exchange *exchange,
                          struct api_facts *facts)
{
    struct http_counts counts = http_server_counts(web->http);

    *facts = (struct api_facts){.modules = web_modules,
                                .route_port = routes_port(web->routes),
                                .http_port = web_port(web),
                                .http_connections = counts.connections,
                                .http_streams = counts.streams,
                                .http_blocked = web->blocked.count,
                                .later_count = web->waiting_count,
                                .resident_bytes = resident_bytes(),
                                .certificates = *web->certificates,
                                .process = *web->process,
                                .allowed_hosts = web->allowed_hosts};
    facts->is_caller_remote = !server_info_is_loopback(http_exchange_ip(exchange));
    facts->caller_zone = zones_find(&web->registry->options->zones, http_exchange_ip(exchange));
    memcpy(facts->http_answers, counts.answers, sizeof facts->http_answers);
}

/* Anybody can cause refusals, so their lines are limited. */
static void log_action(const struct api_caller *caller, const struct http_request *request,
                       const struct http_exchange *exchange, int status)
{
    const char *ip = http_exchange_ip(exchange);

    if (status == 401 || status == 403 || status == 429) {
        log_ratelimited(LOG_WARN, "http.action_refused",
                        "user=\"%s\" ip=%s path=\"%.*s\" status=%d", caller->name, ip,
                        BYTES_ARG(request->path), status);
    } else {
        log_event(LOG_INFO, "http.action", "user=\"%s\" ip=%s path=\"%.*s\" status=%d",
                  caller->name, ip, BYTES_ARG(request->path), status);
    }
}

static void send_reply(const struct api_reply *reply, struct http_exchange *exchange)
{
    http_exchange_answer(exchange, &(struct http_answer){.status = reply->status,
                                                         .content_type = reply->content_type,
                                                         .body = buffer_bytes(&reply->body),
                                                         .allow = reply->allow,
                                                         .authenticate = reply->authenticate,
                                                         .fields = reply->fields,
                                                         .is_last = reply->is_last});
}

/* Called by lookupd/discovery/api/blocked. */
static void answer_blocked(void *arg, const struct api_caller *caller,
                           const struct http_request *request, const struct http_exchange *exchange,
                           struct api_reply *reply)
{
    struct web *web = arg;
    struct api_facts facts;

    collect_facts(web, exchange, &facts);
    facts.has_blocked = true;
    api_answer(web->registry, &facts, caller, request, reply);
}

/* --- answers that need those of nodes --------------------------------------------------------- */

static void free_waiting(void *arg)
{
    struct waiting *waiting = arg;

    waiting->web->waiting_count--;
    LIST_REMOVE(waiting);
    api_later_free(waiting->later);
    free(waiting);
}

/* Called by http_wait_end(). */
static void answer_waiting(void *arg, const struct http_request *request,
                           struct http_exchange *exchange)
{
    struct waiting *waiting = arg;
    struct api_facts facts;
    struct api_reply reply = {0};

    collect_facts(waiting->web, exchange, &facts);
    buffer_init(&reply.body, API_ANSWER_MAX);
    api_answer_later(waiting->web->registry, &facts, request, waiting->later, &reply);
    send_reply(&reply, exchange);
    buffer_fini(&reply.body);
    free_waiting(waiting);
}

static void answer_ready(struct ev_loop *loop, ev_prepare *watcher, int events)
{
    struct web *web = watcher->data;
    struct waiting *next;

    (void)events;
    if (blocked_turn(&web->blocked) && !ev_is_active(&web->nudge))
        ev_timer_start(loop, &web->nudge);
    for (struct waiting *w = web->waiting; w != NULL; w = next) {
        next = w->next;
        if (api_later_is_ready(w->later))
            http_wait_end(w->wait);
    }
}

static void wait_for_nodes(struct web *web, struct api_later *later, struct http_exchange *exchange)
{
    struct waiting *waiting = calloc(1, sizeof *waiting);
    const struct http_wait_callbacks callbacks = {
        .answer = answer_waiting, .gone = free_waiting, .arg = waiting};

    if (waiting != NULL)
        waiting->wait = http_exchange_wait(exchange, &callbacks);
    if (waiting == NULL || waiting->wait == NULL) {
        free(waiting);
        api_later_free(later);
        reject_request(exchange, "OUT_OF_MEMORY");
        return;
    }
    waiting->web = web;
    waiting->later = later;
    LIST_ADD(&web->waiting, waiting);
    web->waiting_count++;
}

/* A response whose next part is written when the client has taken the one before. */
struct parts {
    const struct registry *registry;
    struct api_reply reply;
};

static void send_next_part(void *arg, struct http_stream *stream)
{
    struct parts *parts = arg;
    struct buffer out = {.max = HTTP_ANSWER_BYTES_MAX};
    bool has_more = parts->reply.put_part(parts->registry, &parts->reply.part, &out);

    if (out.has_failed)
        http_stream_abort(stream);
    http_stream_send(stream, buffer_bytes(&out));
    if (!has_more)
        http_stream_end(stream);
    buffer_fini(&out);
}

static void free_parts(void *arg, struct http_stream *stream)
{
    (void)stream;
    free(arg);
}

static void send_in_parts(const struct web *web, const struct api_reply *reply,
                          struct http_exchange *exchange)
{
    struct parts *parts = malloc(sizeof *parts);

    if (parts == NULL) {
        reject_request(exchange, "OUT_OF_MEMORY");
        return;
    }
    *parts = (struct parts){web->registry, {.put_part = reply->put_part, .part = reply->part}};
    http_stream_send(
        http_exchange_parts(exchange, reply->content_type, send_next_part, free_parts, parts),
        buffer_bytes(&reply->body));
}

/* Called by access_serve(). */
static void answer_request(void *arg, const struct api_caller *caller,
                           const struct http_request *request, struct http_exchange *exchange)
{
    struct web *web = arg;
    struct api_facts facts;
    struct api_reply reply = {0};

    collect_facts(web, exchange, &facts);
    buffer_init(&reply.body, API_ANSWER_MAX);
    api_answer(web->registry, &facts, caller, request, &reply);
    if (reply.is_action)
        log_action(caller, request, exchange, reply.status);
    if (reply.is_events) {
        if (!event_streams_add(&web->events, &reply, exchange))
            reject_request(exchange, "TOO_MANY_READERS");
    } else if (reply.is_relayed) {
        if (!relays_serve(&web->relays, request, exchange))
            reject_request(exchange, "TOO_MANY_REQUESTS");
    } else if (reply.later != NULL) {
        wait_for_nodes(web, reply.later, exchange);
    } else if (reply.put_part != NULL && reply.status == 200) {
        send_in_parts(web, &reply, exchange);
    } else if (reply.watch == NULL) {
        send_reply(&reply, exchange);
    } else if (!blocked_add(&web->blocked, caller, facts.caller_zone, request, &reply, exchange)) {
        reject_request(exchange, "TOO_MANY_READERS");
    }
    buffer_fini(&reply.body);
}

/* Files of the web UI need no login; everything else goes to answer_request(). */
static void serve_request(void *arg, const struct http_request *request,
                          struct http_exchange *exchange)
{
    struct web *web = arg;
    struct http_answer answer;

    if (ui_find_answer(request, &answer))
        http_exchange_answer(exchange, &answer);
    else
        access_serve(&web->access, request, exchange);
}

static size_t write_http_error(void *arg, int status, char *body, size_t size,
                               const char **content_type)
{
    static const struct {
        int status;
        const char *word;
    } words[] = {{408, "REQUEST_TIMEOUT"},
                 {413, "BODY_TOO_LARGE"},
                 {431, "HEAD_TOO_LARGE"},
                 {503, "TOO_MANY_CONNECTIONS"},
                 {505, "VERSION_NOT_SUPPORTED"}};

    (void)arg;
    *content_type = "application/json";
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (words[i].status == status)
            return write_error(body, size, words[i].word);
    }
    return write_error(body, size, "BAD_REQUEST");
}

/* --- starting and stopping -------------------------------------------------------------------- */

static void start_timers(struct web *web)
{
    ev_timer_init(&web->nudge, do_nothing, 0., 0.);
    /* Runs before channels send what was written in this turn. */
    ev_prepare_init(&web->turn_end, answer_ready);
    web->turn_end.data = web;
    ev_prepare_start(web->loop, &web->turn_end);
}

bool web_open(struct web *web, const struct web_setup *setup)
{
    const struct http_server_callbacks callbacks = {
        .serve = serve_request, .refuse = write_http_error, .arg = web};
    const struct access_callbacks access_callbacks = {.serve = answer_request, .arg = web};
    const struct blocked_callbacks blocked_callbacks = {
        .answer = answer_blocked, .send = send_reply, .arg = web};
    struct net_error error;

    *web = (struct web){.loop = setup->loop,
                        .routes = setup->routes,
                        .certificates = setup->certificates,
                        .process = setup->process};
    blocked_init(&web->blocked, setup->loop, setup->registry, &blocked_callbacks);
    access_open(&web->access, setup->loop, &access_callbacks);
    web_set_users(web, setup->users, setup->public_role, setup->allowed_hosts);
    if (!relays_open(&web->relays, setup->loop, setup->registry)) {
        log_event(LOG_ERROR, "http.failed", "reason=\"out of memory\"");
        access_close(&web->access);
        return false;
    }
    web->http = http_server_open(setup->loop, setup->host, setup->port, &callbacks, &error);
    if (web->http == NULL) {
        log_event(LOG_ERROR, "listener.failed", "for=http reason=\"%s\"", error.text);
        relays_close(&web->relays);
        access_close(&web->access);
        return false;
    }
    log_event(LOG_INFO, "listener.open", "for=http host=%s port=%u", setup->host, web_port(web));
    web->registry = setup->registry;
    web->registry->events.listener = on_event;
    web->registry->events.listener_arg = web;
    event_streams_open(&web->events, web->loop, web->registry);
    start_timers(web);
    return true;
}

static const void *renew_user(const void *users, const void *former)
{
    return users_find_unchanged(users, former);
}

void web_set_users(struct web *web, const struct users *users, enum api_role public_role,
                   const char *allowed_hosts)
{
    http_server_renew_owners(web->http, renew_user, users);
    blocked_answer_all(&web->blocked);
    event_streams_end_all(&web->events);
    web->allowed_hosts = allowed_hosts;
    access_set_users(&web->access, users, public_role);
}

unsigned web_port(const struct web *web)
{
    return web->http == NULL ? 0 : http_server_port(web->http);
}

void web_close(struct web *web)
{
    if (web->registry == NULL)
        return;
    blocked_answer_all(&web->blocked);
    web->registry->events.listener = NULL;
    ev_prepare_stop(web->loop, &web->turn_end);
    ev_timer_stop(web->loop, &web->nudge);
    event_streams_close(&web->events);
    http_server_close(web->http);
    relays_close(&web->relays);
    access_close(&web->access);
    web->http = NULL;
    web->registry = NULL;
}
