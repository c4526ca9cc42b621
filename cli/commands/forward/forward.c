/* natter forward: posts each message to a URL.
 *
 * Each worker thread takes a webhook from the backlog, and posts it until it is delivered or given up. A single worker
 * therefore keeps the order. The main thread maintains the subscription, and waits for a signal. */
#include "cli/base/interrupt.h"
#include "cli/base/report.h"
#include "cli/client/outgoing.h"
#include "cli/commands/forward/backlog.h"
#include "cli/query/daemon.h"
#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "lib/base/random.h"
#include "lib/base/text_file.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>

#define SECRET_VARIABLE "NATTER_WEBHOOK_SECRET"

constexpr size_t SECRET_FILE_BYTES_MAX = 4096;
constexpr uint32_t CONCURRENCY_MAX =
    256; /* libcurl needs three descriptors for each, and 1024 is a usual limit */
constexpr uint64_t BACKOFF_FIRST_MS = 250;
constexpr uint64_t BACKOFF_MAX_MS = 10'000;

struct forward_options {
    struct command_common common;
    struct backlog_options backlog;
    struct webhook_endpoint endpoint;
    const char *secret_file;
    uint32_t concurrency;
    int64_t retry_ms;
};
static_assert(offsetof(struct forward_options, common) == 0, "common comes first");

struct forwarder {
    struct webhook_endpoint endpoint;
    int64_t retry_ms;
    struct connection
        connection; /* also for replies: a work queue and allow_responses expect them there */
    _Atomic uint64_t
        stop_ns; /* when workers abandon what is left; UINT64_MAX until the command is to end */
    _Atomic uint64_t delivered_count;
    _Atomic uint64_t given_up_count;
    _Atomic uint64_t unanswered_count;
    atomic_bool has_replied;
};

struct worker {
    struct forwarder *forwarder;
    pthread_t thread;
    CURL *curl;
    struct random random;
    struct backlog_entry
        *abandoned; /* the first one in a history that it gave up because the command ends */
};

/* --- workers ---------------------------------------------------------------------------------- */

static bool must_stop(const struct forwarder *f)
{
    return clock_now_ns() >= f->stop_ns;
}

/* libcurl calls it at least once per second, and aborts the transfer if it returns 1. */
static int on_progress(void *forwarder, curl_off_t, curl_off_t, curl_off_t, curl_off_t)
{
    return must_stop(forwarder);
}

static void sleep_until(const struct forwarder *f, uint64_t until_ns)
{
    for (uint64_t now_ns; (now_ns = clock_now_ns()) < until_ns && !must_stop(f);)
        nats_Sleep((int64_t)min_of((until_ns - now_ns) / CLOCK_NS_PER_MS + 1, INTERRUPT_POLL_MS));
}

/* Returns the result of the last attempt. */
static struct webhook_result post_with_retries(struct worker *w, const struct backlog_entry *entry,
                                               struct buffer *response)
{
    const struct forwarder *f = w->forwarder;
    uint64_t deadline_ns = clock_now_ns() + (uint64_t)f->retry_ms * CLOCK_NS_PER_MS;
    struct webhook_result result = {.outcome = WEBHOOK_TRY_AGAIN};

    for (uint64_t backoff_ms = BACKOFF_FIRST_MS; !must_stop(f);
         backoff_ms = min_of(2 * backoff_ms, BACKOFF_MAX_MS)) {
        uint64_t wait_ms;

        buffer_fini(response);
        result = webhook_post(&f->endpoint, w->curl, &entry->webhook,
                              *entry->reply != '\0' ? response : nullptr);
        if (result.outcome != WEBHOOK_TRY_AGAIN || clock_now_ns() >= deadline_ns || must_stop(f))
            break;
        if (backoff_ms == BACKOFF_FIRST_MS)
            report_notice("retrying %s: %s", entry->webhook.id, result.error);
        wait_ms = max_of(backoff_ms - random_next(&w->random) % (backoff_ms / 2),
                         (uint64_t)result.retry_after_ms);
        sleep_until(f, min_of(clock_now_ns() + wait_ms * CLOCK_NS_PER_MS, deadline_ns));
    }
    return result;
}

/* Replies with the response's body. A failure also has the headers that microservices use. */
static void send_reply(struct forwarder *f, const struct backlog_entry *entry,
                       const struct webhook_result *result, const struct buffer *response)
{
    uint64_t deadline_ns = clock_now_ns() + (uint64_t)f->retry_ms * CLOCK_NS_PER_MS;
    char error[sizeof result->error + 32];
    char code[64];
    struct args_list headers = {.items = {error, code}};
    struct outgoing reply = {
        .subject = entry->reply, .headers = &headers, .payload = buffer_bytes(response)};
    natsStatus s = NATS_CONNECTION_DISCONNECTED;

    if (result->outcome != WEBHOOK_DELIVERED) {
        snprintf(error, sizeof error, "Nats-Service-Error: %s", result->error);
        snprintf(code, sizeof code, "Nats-Service-Error-Code: %ld",
                 result->http_status >= 400 ? result->http_status : 502);
        headers.count = 2;
        if (result->http_status < 400 || response->has_failed ||
            response->len + sizeof error + sizeof code > response->max)
            reply.payload.len = 0;
    }
    while (connection_is_lost() && !must_stop(f) && clock_now_ns() < deadline_ns)
        nats_Sleep(INTERRUPT_POLL_MS);
    if (!connection_is_lost())
        s = outgoing_publish(f->connection.nats, &reply, nullptr);
    if (s == NATS_OK)
        f->has_replied = true;
    else
        report_error("cannot reply to %s, %" PRIu64 " in total: %s", entry->webhook.id,
                     ++f->unanswered_count, natsStatus_GetText(s));
}

/* <arg> is the thread's worker. */
static void *run_worker(void *arg)
{
    struct worker *w = arg;
    struct forwarder *f = w->forwarder;
    size_t reply_bytes_max = (size_t)natsConnection_GetMaxPayload(f->connection.nats);

    for (struct backlog_entry *entry; (entry = backlog_take()) != nullptr;) {
        struct webhook_result result;
        struct buffer response;
        bool is_abandoned;

        buffer_init(&response, reply_bytes_max);
        result = post_with_retries(w, entry, &response);
        is_abandoned = result.outcome == WEBHOOK_TRY_AGAIN && must_stop(f);
        if (is_abandoned)
            snprintf(result.error, sizeof result.error, "the forwarder is stopping");
        if (result.outcome == WEBHOOK_DELIVERED)
            f->delivered_count++;
        else
            report_error("gave up %s on %.200s, %" PRIu64 " in total: %s", entry->webhook.id,
                         entry->subject, ++f->given_up_count, result.error);
        if (*entry->reply != '\0')
            send_reply(f, entry, &result, &response);
        buffer_fini(&response);
        if (is_abandoned && w->abandoned == nullptr && *entry->after != '\0')
            w->abandoned = entry;
        else
            backlog_entry_free(entry);
    }
    return nullptr;
}

static bool start_worker(struct worker *w, struct forwarder *f)
{
    *w = (struct worker){.forwarder = f, .curl = curl_easy_init()};
    random_init(&w->random, clock_wall_ns());
    curl_easy_setopt(w->curl, CURLOPT_NOPROGRESS, 0L);
    curl_easy_setopt(w->curl, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(w->curl, CURLOPT_XFERINFODATA, f);
    if (w->curl != nullptr && pthread_create(&w->thread, nullptr, run_worker, w) == 0)
        return true;
    curl_easy_cleanup(w->curl);
    return report_error("cannot start a worker; lower --concurrency");
}

/* Waits for the workers. If they have abandoned entries, moves <event_id> back before the oldest of them. */
static void join_workers(struct worker *workers, size_t count, char event_id[BACKLOG_ID_SIZE])
{
    uint64_t oldest = UINT64_MAX;

    for (struct worker *w = workers; w < workers + count; w++) {
        pthread_join(w->thread, nullptr);
        curl_easy_cleanup(w->curl);
        if (w->abandoned == nullptr)
            continue;
        if (w->abandoned->number < oldest) {
            oldest = w->abandoned->number;
            snprintf(event_id, BACKLOG_ID_SIZE, "%s", w->abandoned->after);
        }
        backlog_entry_free(w->abandoned);
    }
}

/* --- the command ------------------------------------------------------------------------------ */

/* Returns false if anything was lost. */
static bool report_totals(struct forwarder *f, const struct backlog_totals *totals)
{
    bool is_complete =
        f->given_up_count + totals->dropped_count + totals->gap_count + f->unanswered_count == 0;

    if (f->has_replied)
        is_complete &= backlog_confirm_replies();
    if (totals->is_behind)
        is_complete = report_error("newer messages of the history were not forwarded");
    report_notice("delivered %" PRIu64 ", given up %" PRIu64 ", dropped %" PRIu64
                  ", unanswered %" PRIu64 ", gaps %" PRIu64 ", interruptions %" PRIu64,
                  f->delivered_count, f->given_up_count, totals->dropped_count, f->unanswered_count,
                  totals->gap_count, totals->interruption_count);
    if (*totals->event_id != '\0')
        report_notice("to resume the history, use --after=%s", totals->event_id);
    return is_complete;
}

static enum command_status forward_messages(struct forwarder *f, const struct forward_options *o)
{
    struct worker workers[CONCURRENCY_MAX];
    struct backlog_totals totals;
    size_t count = 0;
    bool is_ok = true;

    while (count < o->concurrency && (is_ok = start_worker(&workers[count], f)))
        count++;
    interrupt_catch();
    is_ok = is_ok && backlog_open(&f->connection, &o->backlog);
    if (is_ok) {
        report_notice("listening on %s%s%s", o->backlog.pattern,
                      o->backlog.queue != nullptr ? " in queue group " : "",
                      o->backlog.queue != nullptr ? o->backlog.queue : "");
    }
    while (is_ok && !interrupt_received()) {
        is_ok = backlog_maintain();
        nats_Sleep(INTERRUPT_POLL_MS);
    }

    /* An attempt that has begun has its whole time. */
    f->stop_ns = clock_now_ns() + (uint64_t)f->endpoint.timeout_ms * CLOCK_NS_PER_MS;
    totals = backlog_close();
    if (is_ok)
        report_notice("stopping; webhooks left to post: %" PRIu64 "; a second signal discards them",
                      totals.entry_count - f->delivered_count - f->given_up_count);
    join_workers(workers, count, totals.event_id);
    return report_totals(f, &totals) && is_ok ? COMMAND_DONE : COMMAND_FAILED;
}

static bool check_options(const struct forward_options *o)
{
    const char *after = o->backlog.after;

    if (o->concurrency > CONCURRENCY_MAX) {
        return report_error("--concurrency is at most %" PRIu32
                            "; run several forwarders with --queue",
                            CONCURRENCY_MAX);
    }
    if (after != nullptr && o->backlog.queue != nullptr)
        return report_error("use either --after or --queue: a queue group receives no history");
    if (after != nullptr &&
        (*after == '\0' || strlen(after) >= BACKLOG_ID_SIZE || strpbrk(after, ".*>") != nullptr ||
         !bytes_is_word(bytes_of_str(after))))
        return report_error("--after needs an event id, such as the event_id of a webhook");
    return outgoing_check_subject("subject", o->backlog.pattern, OUTGOING_TO_SUBSCRIBE) &&
           (o->backlog.queue == nullptr || outgoing_check_queue(o->backlog.queue)) &&
           outgoing_check_headers(&o->endpoint.headers);
}

static bool init_endpoint(struct webhook_endpoint *endpoint, const char *secret_file)
{
    TEXT_FILE_AUTO char *text = nullptr;
    const char *secrets = credentials_read_variable(SECRET_VARIABLE);
    const char *reason;

    if (secret_file != nullptr) {
        secrets = text = text_file_read(secret_file, SECRET_FILE_BYTES_MAX, TEXT_FILE_ANY, &reason);
        if (text == nullptr)
            return report_error("--secret-file: cannot read %s: %s", secret_file, reason);
    }
    if (secrets == nullptr)
        return report_error("webhooks are signed, so set " SECRET_VARIABLE
                            " or --secret-file; see 'natter forward --help'");
    return webhook_endpoint_init(endpoint, secrets);
}

static enum command_status run_forward(const void *options)
{
    const struct forward_options *o = options;
    struct forwarder f = {.endpoint = o->endpoint, .retry_ms = o->retry_ms, .stop_ns = UINT64_MAX};
    enum command_status status = COMMAND_USAGE;

    if (check_options(o) && init_endpoint(&f.endpoint, o->secret_file))
        status = daemon_connect_to_node(&f.connection, &o->common, "natter forward",
                                        CONNECTION_TO_REQUEST_MANY, 0);
    if (status == COMMAND_DONE) {
        status = forward_messages(&f, o);
        connection_close(&f.connection);
    }
    webhook_endpoint_fini(&f.endpoint);
    return status;
}

static const struct forward_options defaults = {.backlog.bytes_max = 64 << 20,
                                                .endpoint.timeout_ms = 15'000,
                                                .concurrency = 1,
                                                .retry_ms = 60'000};

#define FIELD(name) offsetof(struct forward_options, name)

static const struct args_option own_options[] = {
    {0, "secret-file", "FILE", ARGS_TEXT, 0, FIELD(secret_file),
     "read the signing secrets from this file\n(default: $" SECRET_VARIABLE ")"},
    {'q', "queue", "NAME", ARGS_TEXT, 0, FIELD(backlog.queue),
     "join a queue group; each message goes to one member"},
    {0, "after", "ID", ARGS_TEXT, 0, FIELD(backlog.after),
     "begin with the history after this event id"},
    {0, "concurrency", "N", ARGS_NUMBER, 1, FIELD(concurrency),
     "post N messages at a time, in any order"},
    {0, "retry-for", "DURATION", ARGS_DURATION, 0, FIELD(retry_ms),
     "give a message up after this time"},
    {0, "max-pending", "SIZE", ARGS_SIZE, 1, FIELD(backlog.bytes_max),
     "memory for messages that wait"},
    {0, "http-timeout", "DURATION", ARGS_DURATION, 0, FIELD(endpoint.timeout_ms),
     "time limit of one attempt"},
    {0, "http-header", "KEY:VALUE", ARGS_LIST, 0, FIELD(endpoint.headers),
     "add a header to each POST; may be repeated"},
    {0, "http-ca", "FILE", ARGS_TEXT, 0, FIELD(endpoint.ca_file),
     "trust only these CA certificates for the URL"},
};

static const struct args_group own_group = ARGS_GROUP("Options", own_options);

const struct command command_forward = {
    .name = "forward",
    .summary = "post messages to a URL as webhooks",
    .details = "Posts each message as JSON, in order, and signs it according to Standard\n"
               "Webhooks. Create a secret with: echo whsec_$(openssl rand -base64 32)\n"
               "\n"
               "It retries after timeouts, connection errors, 408, 429 and 5xx, with the same\n"
               "webhook-id. For a request or a job, the response's body is the reply. Without\n"
               "--queue it also posts last values and deletions, and resumes a history after a\n"
               "reconnect.\n"
               "\n"
               "After Ctrl-C or SIGTERM it unsubscribes, and posts what it has received for at\n"
               "most --http-timeout. It logs and counts each message that it gives up or drops,\n"
               "and the exit status is then 1.\n",
    .examples = "  natter forward 'chat.>' https://example.com/hooks --secret-file secret\n"
                "  natter forward 'jobs.>' http://127.0.0.1:8000/jobs -q workers --concurrency 8\n",
    .groups = {&own_group, &command_connection_group, &command_discovery_group,
               &command_common_group},
    .operands = {{"SUBJECT", true, FIELD(backlog.pattern), "for example orders.paid, or 'chat.>'"},
                 {"URL", true, FIELD(endpoint.url), "begins with http:// or https://"}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct forward_options),
    .run = run_forward,
};
