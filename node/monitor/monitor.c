#include "node/monitor/monitor.h"

#include "lib/base/list.h"
#include "lib/base/log.h"
#include "node/monitor/request.h"

#include <stdio.h>
#include <stdlib.h>

static void send_reply(const struct monitor_reply *reply, struct http_exchange *exchange)
{
    http_exchange_answer(exchange, &(struct http_answer){.status = reply->status,
                                                         .content_type = reply->content_type,
                                                         .body = buffer_bytes(&reply->body)});
}

/* --- documents that take several steps --------------------------------------------------------- */

/* An HTTP request whose document needs steps. These wait in a queue, and only the oldest one makes progress. While its
 * client reads a part of the document, it is in no queue, so that a slow client delays no other one. */
struct slow_request {
    struct slow_request *older;
    struct slow_request *newer;
    struct slow_requests *list;
    struct request *request;
    struct http_wait *wait;     /* until the response begins */
    struct http_stream *stream; /* once it has begun, if it has parts */
    bool is_queued;
};

static void on_step(void *arg);

static void continue_oldest(struct slow_requests *list)
{
    if (list->oldest != NULL)
        request_continue(list->oldest->request, on_step, list->oldest);
}

static void join_queue(struct slow_request *slow)
{
    QUEUE_ADD(slow->list, slow);
    slow->is_queued = true;
    if (slow->list->oldest == slow)
        continue_oldest(slow->list);
}

static void leave_queue(struct slow_request *slow)
{
    bool is_oldest = slow->list->oldest == slow;

    if (slow->is_queued)
        QUEUE_REMOVE(slow->list, slow);
    slow->is_queued = false;
    if (is_oldest)
        continue_oldest(slow->list);
}

/* Frees a slow document that was answered, or whose client has gone. */
static void free_slow_request(void *arg)
{
    struct slow_request *slow = arg;

    leave_queue(slow);
    request_free(slow->request);
    free(slow);
}

static void on_stream_gone(void *arg, struct http_stream *stream)
{
    (void)stream;
    free_slow_request(arg);
}

static void on_part_sent(void *arg, struct http_stream *stream)
{
    (void)stream;
    join_queue(arg);
}

static void send_part(struct slow_request *slow)
{
    struct request *request = slow->request;
    struct buffer *body = &request->reply.body;
    struct bytes part = buffer_bytes(body);
    char last;

    leave_queue(slow);
    if (request->reply.status != 200) {
        http_stream_abort(slow->stream);
    } else if (request_is_complete(request)) {
        http_stream_send(slow->stream, part);
        http_stream_end(slow->stream);
    } else { /* the last byte stays, since it tells the next JSON value whether it needs a comma */
        last = part.data[--part.len];
        http_stream_send(slow->stream, part);
        buffer_fini(body);
        buffer_put(body, bytes_of(&last, 1));
        request->has_part = false;
    }
}

static void on_step(void *arg)
{
    struct slow_request *slow = arg;

    if (!request_is_complete(slow->request) && !slow->request->has_part)
        continue_oldest(slow->list);
    else if (slow->stream == NULL)
        http_wait_end(slow->wait);
    else
        send_part(slow);
}

/* Called by http_wait_end(). */
static void answer_waiting(void *arg, const struct http_request *http,
                           struct http_exchange *exchange)
{
    struct slow_request *slow = arg;
    const struct monitor_reply *reply = &slow->request->reply;

    (void)http;
    if (request_is_complete(slow->request)) {
        send_reply(reply, exchange);
        free_slow_request(slow);
    } else {
        slow->stream =
            http_exchange_parts(exchange, reply->content_type, on_part_sent, on_stream_gone, slow);
        send_part(slow);
    }
}

/* False when out of memory. */
static bool add_slow_request(struct slow_requests *list, struct request *request,
                             struct http_exchange *exchange)
{
    struct slow_request *slow = calloc(1, sizeof *slow);
    const struct http_wait_callbacks callbacks = {
        .answer = answer_waiting, .gone = free_slow_request, .arg = slow};

    if (slow == NULL)
        return false;
    slow->list = list;
    slow->request = request;
    slow->wait = http_exchange_wait(exchange, &callbacks);
    if (slow->wait == NULL) {
        free(slow);
        return false;
    }
    request->takes_parts = true;
    join_queue(slow);
    return true;
}

/* --- requests ---------------------------------------------------------------------------------- */

static void serve_request(void *arg, const struct http_request *http,
                          struct http_exchange *exchange)
{
    struct monitor *monitor = arg;
    struct request *request = monitor_begin(&monitor->callbacks, http, http_exchange_ip(exchange));

    if (request != NULL && request_is_complete(request)) {
        send_reply(&request->reply, exchange);
    } else if (request != NULL &&
               add_slow_request(&monitor->queues[request->class], request, exchange)) {
        return;
    } else {
        http_exchange_answer(exchange,
                             &(struct http_answer){.status = 503,
                                                   .content_type = "text/plain",
                                                   .body = bytes_of_str("out of memory\n")});
    }
    request_free(request);
}

static size_t write_http_error(void *arg, int status, char *body, size_t size,
                               const char **content_type)
{
    (void)arg;
    *content_type = "text/plain; charset=utf-8";
    return (size_t)snprintf(body, size, "%d\n", status);
}

bool monitor_open(struct monitor *monitor, struct ev_loop *loop, const char *host, int port)
{
    const struct http_server_callbacks callbacks = {
        .serve = serve_request, .refuse = write_http_error, .arg = monitor};
    struct net_error error;

    monitor->http = http_server_open(loop, host, port, &callbacks, &error);
    if (monitor->http == NULL) {
        log_event(LOG_ERROR, "listener.failed", "for=monitoring reason=\"%s\"", error.text);
        return false;
    }
    log_event(LOG_INFO, "listener.open", "for=monitoring host=%s port=%u", host,
              monitor_port(monitor));
    return true;
}

void monitor_close(struct monitor *monitor)
{
    http_server_close(monitor->http);
    monitor->http = NULL;
}

unsigned monitor_port(const struct monitor *monitor)
{
    return monitor->http == NULL ? 0 : http_server_port(monitor->http);
}
