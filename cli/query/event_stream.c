#include "cli/query/event_stream.h"

#include "cli/base/interrupt.h"
#include "cli/base/report.h"
#include "cli/print/output.h"
#include "lib/base/clock.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define REFUSAL_BYTES_MAX ((size_t)64 << 10)
#define CONTENT_TYPE "text/event-stream"

/* How a connection ended. After BROKEN, try another one. After REJECTED and FAILED, the error
 * has been reported. */
enum stream_end { NOT_YET, BROKEN, REJECTED, ENOUGH, FAILED, INTERRUPTED };

struct event_stream {
    struct daemon *daemon;
    const struct event_stream_options *options;
    event_stream_fn *handle;
    void *arg;
    CURLM *multi;
    CURL *curl;
    struct sse_parser parser;
    uint64_t event_count;
    bool was_open; /* at least once */

    /* Of the current connection: */
    bool is_open;             /* it has begun to send events */
    uint64_t heard_ns;        /* time of the last input */
    struct buffer error_body; /* the first bytes of an error's body */
    enum stream_end end;
    struct daemon_failure failure;   /* the reason for BROKEN */
    enum command_status exit_status; /* the exit status for REJECTED */
};

static enum stream_end set_broken(struct event_stream *s, const char *why,
                                  enum command_status status)
{
    snprintf(s->failure.text, sizeof s->failure.text, "%s", why);
    s->failure.status = status;
    return BROKEN;
}

static enum stream_end report_no_events(struct event_stream *s)
{
    report_error("%s did not send events; is it a lookup daemon?", daemon_display_url(s->daemon));
    s->exit_status = COMMAND_FAILED;
    return REJECTED;
}

/* Called when all headers have been received. */
static void check_headers(struct event_stream *s)
{
    const char *type = NULL;
    long http_status = 0;

    curl_easy_getinfo(s->curl, CURLINFO_RESPONSE_CODE, &http_status);
    curl_easy_getinfo(s->curl, CURLINFO_CONTENT_TYPE, &type);
    if (http_status != 200)
        return; /* the body contains the reason */
    if (type == NULL || strncasecmp(type, CONTENT_TYPE, strlen(CONTENT_TYPE)) != 0) {
        s->end = report_no_events(s);
        return;
    }
    report_notice("watching %s%s", daemon_display_url(s->daemon), s->was_open ? " again" : "");
    s->is_open = true;
    s->was_open = true;
}

/* Called by libcurl with each line of the headers. Returning anything but <size> ends the
 * connection. */
static size_t read_header_line(char *data, size_t one, size_t size, void *arg)
{
    struct event_stream *s = arg;

    (void)one;
    if (size == 2 && memcmp(data, "\r\n", 2) == 0)
        check_headers(s);
    return s->end == NOT_YET ? size : 0;
}

static enum stream_end handle_events(struct event_stream *s, struct bytes in)
{
    struct sse_event event;
    enum sse_result result;

    while ((result = sse_next(&s->parser, &in, &event)) == SSE_EVENT) {
        if (!s->handle(&event, s->arg))
            return FAILED;
        if (++s->event_count == s->options->count)
            return ENOUGH;
    }
    if (result == SSE_MORE)
        return NOT_YET;
    report_error("an event of %s is larger than %zu MiB", daemon_display_url(s->daemon),
                 SSE_EVENT_BYTES_MAX >> 20);
    return FAILED;
}

/* Called by libcurl with a part of the body. Returning anything but <size> ends the connection. */
static size_t read_body(char *data, size_t one, size_t size, void *arg)
{
    struct event_stream *s = arg;

    (void)one;
    s->heard_ns = clock_now_ns();
    if (s->is_open) {
        s->end = handle_events(s, bytes_of(data, size));
        /* Printing may have taken long, and more input may be waiting. */
        s->heard_ns = clock_now_ns();
        return s->end == NOT_YET ? size : 0;
    }
    buffer_put(&s->error_body, bytes_of(data, size));
    return s->error_body.has_failed ? 0 : size;
}

/* Called when the transfer has ended. */
static enum stream_end finish_transfer(struct event_stream *s, CURLcode code)
{
    long http_status = 0;

    if (s->end != NOT_YET)
        return s->end;
    curl_easy_getinfo(s->curl, CURLINFO_RESPONSE_CODE, &http_status);
    if (!s->is_open && s->error_body.has_failed)
        return report_no_events(s);
    if (code != CURLE_OK) {
        daemon_explain_curl_error(s->curl, code, &s->failure);
        return BROKEN;
    }
    if (s->is_open)
        return set_broken(s, "it closed the connection", COMMAND_FAILED);
    if (http_status == 503)
        return set_broken(s, "it has too many connections (503)", COMMAND_NO_SERVER);
    if (s->was_open)
        return set_broken(s, "it rejected the request", COMMAND_FAILED);
    s->exit_status =
        daemon_report_http_error(s->daemon, &(struct daemon_request){.path = s->options->path},
                                 http_status, buffer_bytes(&s->error_body));
    return REJECTED;
}

static enum stream_end check_silence(struct event_stream *s)
{
    uint64_t silent_ms = (clock_now_ns() - s->heard_ns) / CLOCK_NS_A_MS;

    if (!s->is_open && silent_ms > (uint64_t)s->daemon->timeout_ms) {
        daemon_explain_timeout(s->curl, &s->failure);
        return BROKEN;
    }
    if (s->is_open && silent_ms > EVENT_STREAM_SILENCE_MS)
        return set_broken(s, "it no longer sends anything", COMMAND_FAILED);
    return NOT_YET;
}

/* Checks whether standard output is still open. */
static enum stream_end check_output(void)
{
    if (!output_flush() || output_is_closed()) {
        output_explain_failure();
        return FAILED;
    }
    return NOT_YET;
}

static enum stream_end check_output_and_signals(void)
{
    enum stream_end end = check_output();

    return end == NOT_YET && interrupt_received() ? INTERRUPTED : end;
}

/* Waits for more input. After a signal, events that have already been received are still
 * printed. */
static enum stream_end wait_for_more(struct event_stream *s)
{
    bool is_interrupted = interrupt_received();
    enum stream_end end = check_output();
    int ready_count = 0;

    if (end != NOT_YET)
        return end;
    curl_multi_poll(s->multi, NULL, 0, is_interrupted ? 0 : INTERRUPT_POLL_MS, &ready_count);
    return is_interrupted && (!s->is_open || ready_count == 0) ? INTERRUPTED : NOT_YET;
}

/* Lets libcurl do its work and checks the result. */
static enum stream_end perform_transfer(struct event_stream *s)
{
    const CURLMsg *message;
    int running = 0;
    int rest = 0;

    if (curl_multi_perform(s->multi, &running) != CURLM_OK)
        return set_broken(s, "libcurl failed", COMMAND_FAILED);
    message = curl_multi_info_read(s->multi, &rest);
    if (message != NULL && message->msg == CURLMSG_DONE)
        return finish_transfer(s, message->data.result);
    return s->end != NOT_YET ? s->end : check_silence(s);
}

/* Prepares the request. Returns its list of headers, which the caller frees. NULL if memory runs
 * out. */
static struct curl_slist *prepare_request(struct event_stream *s)
{
    struct bytes last_id = sse_last_id(&s->parser);
    struct curl_slist *headers = curl_slist_append(NULL, "Accept: " CONTENT_TYPE);
    struct curl_slist *longer = headers;
    char *resume = NULL;

    if (last_id.len > 0 && asprintf(&resume, "Last-Event-ID: %.*s", BYTES_ARG(last_id)) >= 0) {
        longer = curl_slist_append(headers, resume);
        free(resume);
    }
    if (longer == NULL || !daemon_prepare(s->daemon, s->curl, s->options->path)) {
        curl_slist_free_all(headers);
        return NULL;
    }
    curl_easy_setopt(s->curl, CURLOPT_HTTPHEADER, headers);
    /* Do not wait for DNS after Ctrl-C. */
    curl_easy_setopt(s->curl, CURLOPT_QUICK_EXIT, 1L);
    curl_easy_setopt(s->curl, CURLOPT_HEADERFUNCTION, read_header_line);
    curl_easy_setopt(s->curl, CURLOPT_HEADERDATA, s);
    curl_easy_setopt(s->curl, CURLOPT_WRITEFUNCTION, read_body);
    curl_easy_setopt(s->curl, CURLOPT_WRITEDATA, s);
    return headers;
}

/* Runs one connection until it ends. */
static enum stream_end run_connection(struct event_stream *s)
{
    struct curl_slist *headers;
    enum stream_end end;

    sse_restart(&s->parser);
    buffer_fini(&s->error_body);
    s->end = NOT_YET;
    s->is_open = false;
    s->heard_ns = clock_now_ns();
    headers = prepare_request(s);
    if (headers == NULL || curl_multi_add_handle(s->multi, s->curl) != CURLM_OK) {
        report_error("out of memory");
        curl_slist_free_all(headers);
        return FAILED;
    }
    do {
        end = perform_transfer(s);
        if (end == NOT_YET)
            end = wait_for_more(s);
    } while (end == NOT_YET);
    curl_multi_remove_handle(s->multi, s->curl);
    curl_slist_free_all(headers);
    return end;
}

/* Waits before the next connection. */
static enum stream_end wait_to_retry(void)
{
    uint64_t until_ns = clock_now_ns() + EVENT_STREAM_RETRY_MS * CLOCK_NS_A_MS;
    enum stream_end end;

    while ((end = check_output_and_signals()) == NOT_YET && clock_now_ns() < until_ns)
        poll(NULL, 0, INTERRUPT_POLL_MS);
    return end;
}

/* Chooses the daemon for the next connection after one broke. Returns NOT_YET to go on. */
static enum stream_end choose_next_daemon(struct event_stream *s)
{
    struct daemon *d = s->daemon;

    if (!s->was_open) {
        if (daemon_try_next(d, &s->failure))
            return NOT_YET;
        s->exit_status = daemon_give_up(d, &s->failure);
        return REJECTED;
    }
    if (s->is_open) {
        report_notice("lost the connection to %s: %s; reconnecting", daemon_display_url(d),
                      s->failure.text);
    } else {
        d->at = (d->at + 1) % d->urls.count;
    }
    return wait_to_retry();
}

static enum stream_end run_until_end(struct event_stream *s)
{
    enum stream_end end;

    do {
        end = run_connection(s);
        if (end == BROKEN)
            end = choose_next_daemon(s);
    } while (end == NOT_YET);
    return end;
}

static enum command_status finish(const struct event_stream *s, enum stream_end end)
{
    if (end == REJECTED)
        return s->exit_status;
    if (end != FAILED && !output_flush()) {
        output_explain_failure();
        end = FAILED;
    }
    report_notice("received %" PRIu64 " event%s", s->event_count, REPORT_PLURAL(s->event_count));
    if (end == INTERRUPTED && s->options->count > 0)
        return interrupt_status();
    return end == FAILED ? COMMAND_FAILED : COMMAND_DONE;
}

enum command_status event_stream_run(struct daemon *d, const struct event_stream_options *options,
                                     event_stream_fn *handle, void *arg)
{
    struct event_stream s = {.daemon = d,
                             .options = options,
                             .handle = handle,
                             .arg = arg,
                             .multi = curl_multi_init(),
                             .curl = curl_easy_init()};
    enum command_status status = COMMAND_FAILED;
    const char *since = options->since != NULL ? options->since : "";

    sse_init(&s.parser);
    buffer_init(&s.error_body, REFUSAL_BYTES_MAX);
    interrupt_catch();
    if (s.multi == NULL || s.curl == NULL || !sse_set_last_id(&s.parser, bytes_of_str(since)))
        report_error("out of memory");
    else
        status = finish(&s, run_until_end(&s));
    curl_easy_cleanup(s.curl);
    curl_multi_cleanup(s.multi);
    buffer_fini(&s.error_body);
    sse_fini(&s.parser);
    return status;
}
