/* natter forward: posts each message to a URL. */
#include "cli/base/interrupt.h"
#include "cli/base/report.h"
#include "cli/client/outgoing.h"
#include "cli/commands/forward/courier.h"
#include "cli/query/daemon.h"
#include "lib/base/clock.h"
#include "lib/base/text_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/file.h>
#include <unistd.h>

#define SECRET_VARIABLE "NATTER_WEBHOOK_SECRET"

constexpr size_t SECRET_FILE_BYTES_MAX = 4096;

struct forward_options {
    struct command_common common;
    struct backlog_options backlog;
    struct webhook_endpoint endpoint;
    const char *secret_file;
    const char *state_file;
    uint32_t concurrency;
    int64_t retry_ms;
};
static_assert(offsetof(struct forward_options, common) == 0, "common comes first");

/* --- the file of --state ---------------------------------------------------------------------- */

struct state {
    const char *path;
    int fd;                         /* -1: there is none */
    char event_id[BACKLOG_ID_SIZE]; /* its first line */
    bool has_failed;
};

static bool is_event_id(const char *text)
{
    return *text != '\0' && strlen(text) < BACKLOG_ID_SIZE && strpbrk(text, ".*>") == nullptr &&
           bytes_is_word(bytes_of_str(text));
}

static bool open_state(struct state *s)
{
    char text[BACKLOG_ID_SIZE + 2] = "";

    s->fd = open(s->path, O_RDWR | O_CREAT | O_CLOEXEC, 0666);
    if (s->fd < 0 || pread(s->fd, text, sizeof text - 1, 0) < 0)
        return report_error("--state: cannot use %s: %s", s->path, strerror(errno));
    if (flock(s->fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        return report_error("--state: another forwarder uses %s", s->path);
    if (*text == '\0')
        return true;
    text[strcspn(text, "\r\n")] = '\0';
    if (!is_event_id(text))
        return report_error("--state: %s contains no event id; name a new file", s->path);
    memcpy(s->event_id, text, strlen(text) + 1);
    return true;
}

/* One write is atomic even if the process is killed, and costs far less than replacing the file for each message. */
static void save_state(void *arg, const char *event_id)
{
    struct state *s = arg;
    char line[BACKLOG_ID_SIZE + 1];
    int len;

    if (s->fd < 0 || *event_id == '\0' || strcmp(event_id, s->event_id) == 0)
        return;
    len = snprintf(line, sizeof line, "%s\n", event_id);
    if (pwrite(s->fd, line, (size_t)len, 0) != len ||
        (strlen(event_id) < strlen(s->event_id) && ftruncate(s->fd, len) != 0)) {
        if (!s->has_failed)
            report_error("--state: cannot write %s: %s", s->path, strerror(errno));
        s->has_failed = true;
        return;
    }
    snprintf(s->event_id, sizeof s->event_id, "%s", event_id);
}

/* --- the command ------------------------------------------------------------------------------ */

/* Returns false if anything was lost. */
static bool report_totals(const struct courier *c)
{
    struct backlog *b = c->backlog;
    bool is_complete =
        c->given_up_count + b->dropped_count + b->gap_count + c->unanswered_count == 0;

    if (c->has_replied && connection_flush(b->connection, CONNECTION_TIMEOUT_MS) != CONNECTION_OK)
        is_complete = report_error("the server may not have received the last replies");
    if (b->is_behind)
        is_complete = report_error("newer messages of the history were not forwarded");
    report_notice("delivered %" PRIu64 ", given up %" PRIu64 ", dropped %" PRIu64
                  ", unanswered %" PRIu64 ", gaps %" PRIu64 ", interruptions %" PRIu64,
                  c->delivered_count, c->given_up_count, b->dropped_count, c->unanswered_count,
                  b->gap_count, b->interruption_count);
    return is_complete && !b->has_denied_reply && !c->is_refused;
}

static enum command_status forward_messages(const struct forward_options *o,
                                            const struct webhook_endpoint *endpoint,
                                            struct connection *connection, struct state *state)
{
    struct backlog_options options = o->backlog;
    struct backlog backlog = {};
    struct courier courier = {.backlog = &backlog,
                              .endpoint = endpoint,
                              .concurrency = o->concurrency,
                              .retry_ms = o->retry_ms,
                              .on_position = save_state,
                              .arg = state};
    char position[BACKLOG_ID_SIZE];
    uint64_t stop_ns;
    bool is_ok;

    if (options.after == nullptr && *state->event_id != '\0')
        options.after = state->event_id;
    interrupt_catch();
    is_ok = backlog_open(&backlog, connection, &options);
    if (is_ok) {
        report_notice("listening on %s%s%s", options.pattern,
                      options.queue != nullptr ? " in queue group " : "",
                      options.queue != nullptr ? options.queue : "");
    }
    courier_start(&courier);
    while (is_ok && !interrupt_received() && !courier.is_refused) {
        is_ok = backlog_maintain(&backlog);
        loop_sleep(INTERRUPT_POLL_MS);
    }

    /* An attempt that has begun has its whole time. */
    stop_ns = loop_after(endpoint->timeout_ms);
    backlog_close(&backlog);
    if (is_ok && !courier.is_refused)
        report_notice("stopping; webhooks left to post: %" PRIu64 "; a second signal discards them",
                      courier_count_unfinished(&courier));
    while (!courier_is_done(&courier) && !courier.is_refused && clock_now_ns() < stop_ns)
        loop_run(loop_after(INTERRUPT_POLL_MS));
    snprintf(position, sizeof position, "%s", backlog_position(&backlog));
    save_state(state, position);
    courier_stop(&courier);
    is_ok &= report_totals(&courier);
    if (*position != '\0')
        report_notice("to resume the history, use --after=%s", position);
    connection_close(connection);
    return is_ok && !state->has_failed ? COMMAND_DONE : COMMAND_FAILED;
}

static bool check_options(const struct forward_options *o)
{
    const char *after = o->backlog.after;

    if (o->concurrency > COURIER_CONCURRENCY_MAX) {
        return report_error("--concurrency is at most %" PRIu32
                            "; run several forwarders with --queue",
                            COURIER_CONCURRENCY_MAX);
    }
    if (after != nullptr && o->backlog.queue != nullptr)
        return report_error("use either --after or --queue: a queue group receives no history");
    if (o->state_file != nullptr && o->backlog.queue != nullptr)
        return report_error("use either --state or --queue: a queue group receives no history");
    if (after != nullptr && !is_event_id(after))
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
    struct webhook_endpoint endpoint = o->endpoint;
    struct state state = {.path = o->state_file, .fd = -1};
    enum command_status status = COMMAND_USAGE;
    struct connection
        connection; /* also for replies: a work queue and allow_responses expect them there */

    if (check_options(o) && init_endpoint(&endpoint, o->secret_file) &&
        (state.path == nullptr || open_state(&state)))
        status = daemon_connect_to_node(&connection, &o->common, "natter forward",
                                        CONNECTION_TO_REQUEST_MANY, 0);
    if (status == COMMAND_DONE)
        status = forward_messages(o, &endpoint, &connection, &state);
    if (state.fd >= 0)
        close(state.fd);
    webhook_endpoint_fini(&endpoint);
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
    {0, "state", "FILE", ARGS_TEXT, 0, FIELD(state_file),
     "keep the position in the history in this file,\nand resume there after a restart"},
    {0, "concurrency", "N", ARGS_NUMBER, 1, FIELD(concurrency),
     "post N messages at a time, in any order"},
    {0, "retry-for", "DURATION", ARGS_DURATION, 0, FIELD(retry_ms),
     "give a message up after this time"},
    {0, "max-pending", "SIZE", ARGS_SIZE, 1, FIELD(backlog.bytes_max),
     "memory for messages that wait"},
    {0, "http-timeout", "DURATION", ARGS_DURATION, 0, FIELD(endpoint.timeout_ms),
     "time limit of one attempt"},
    {0, "http-header", "KEY:VALUE", ARGS_LIST, 0, FIELD(endpoint.headers),
     "set a header of each POST; may be repeated"},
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
               "It gives a message up at once after 400, 413, 415 and 422, and stops after 410.\n"
               "It retries all other failures, with the same webhook-id. A webhook of the type\n"
               "gap follows each message that it gives up or drops, or may have missed.\n"
               "For a request or a job, the response's body is the reply.\n"
               "Without --queue it also posts last values and deletions, and resumes a history\n"
               "after a reconnect.\n"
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
