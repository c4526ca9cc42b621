/* natter sub: subscribes and prints messages. */
#include "cli/base/report.h"
#include "cli/client/connection.h"
#include "cli/client/listen.h"
#include "cli/client/outgoing.h"
#include "cli/print/output.h"
#include "cli/query/daemon.h"
#include "lib/base/clock.h"
#include "lib/nats/header_list.h"
#include "lib/nats/subject.h"

#include <assert.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

struct sub_options {
    struct command_common common;
    struct args_list subjects;
    const char *queue;
    struct args_list headers; /* filters: "Key" or "Key: pattern" */
    struct args_list ignored; /* subjects */
    uint32_t count;
    int64_t timeout_ms;
    int64_t wait_ms;
    bool has_times;
    bool has_delays;
    bool is_headers_only;
};
static_assert(offsetof(struct sub_options, common) == 0, "common comes first");

struct subscriber {
    const struct sub_options *options;
    uint64_t last_ns; /* arrival of the previous message; 0: none */
};

/* --- filters ---------------------------------------------------------------------------------- */

/* Splits a filter into its key and the pattern of its value, which is NULL if any value will do.
 * Returns false if the key is empty or too long. */
static bool split_filter(const char *filter, char key[256], const char **pattern)
{
    size_t len = strcspn(filter, ":");

    *pattern = filter[len] == ':' ? filter + len + 1 + strspn(filter + len + 1, " ") : NULL;
    return len > 0 && snprintf(key, 256, "%.*s", (int)len, filter) < 256;
}

static bool has_header(const struct nats_message *message, const char *filter)
{
    HEADER_LIST_AUTO list = header_list_read(message->headers);
    char key[256];
    const char *pattern;

    split_filter(filter, key, &pattern);
    for (size_t i = 0; i < list.count; i++) {
        if (bytes_equal_str(list.items[i].name, key) &&
            (pattern == NULL || fnmatch(pattern, list.items[i].value.data, 0) == 0))
            return true;
    }
    return false;
}

static bool is_wanted(const struct nats_message *message, const void *arg)
{
    const struct subscriber *s = arg;
    const struct sub_options *o = s->options;

    for (size_t i = 0; i < o->ignored.count; i++) {
        if (subject_matches(bytes_of_str(o->ignored.items[i]), message->subject))
            return false;
    }
    for (size_t i = 0; i < o->headers.count; i++) {
        if (!has_header(message, o->headers.items[i]))
            return false;
    }
    return true;
}

static bool check_filters(const struct sub_options *o)
{
    char key[256];
    const char *pattern;

    for (size_t i = 0; i < o->ignored.count; i++) {
        if (!outgoing_check_subject("--ignore-subject", o->ignored.items[i], OUTGOING_TO_SUBSCRIBE))
            return false;
    }
    for (size_t i = 0; i < o->headers.count; i++) {
        if (!split_filter(o->headers.items[i], key, &pattern))
            return report_error("--header needs a name, or 'Name: value', not '%.60s'",
                                o->headers.items[i]);
    }
    return true;
}

/* --- printing --------------------------------------------------------------------------------- */

/* "21:04:05.123" for display, in local time; RFC 3339 for scripts. */
static void write_time(const struct sub_options *o, uint64_t wall_ns, char out[CLOCK_TEXT_SIZE])
{
    time_t seconds = (time_t)(wall_ns / CLOCK_NS_PER_SEC);
    struct tm local;
    size_t len;

    if (o->common.is_json) {
        clock_write(wall_ns, out);
        return;
    }
    localtime_r(&seconds, &local);
    len = strftime(out, CLOCK_TEXT_SIZE, "%H:%M:%S", &local);
    snprintf(out + len, CLOCK_TEXT_SIZE - len, ".%03u",
             (unsigned)(wall_ns % CLOCK_NS_PER_SEC / CLOCK_NS_PER_MS));
}

static bool print_message(const struct inbox_message *message, uint64_t number, void *arg)
{
    struct subscriber *s = arg;
    struct output_message shown = {.parts = &message->parts,
                                   .number = number,
                                   .rtt_ms = -1,
                                   .hides_payload = s->options->is_headers_only};
    uint64_t since_ns =
        message->arrived_ns > s->last_ns && s->last_ns > 0 ? message->arrived_ns - s->last_ns : 0;
    char time[CLOCK_TEXT_SIZE + 32] = "";
    size_t len;

    if (s->options->has_times)
        write_time(s->options, message->arrived_ns, time);
    len = strlen(time);
    if (s->options->has_delays && !s->options->common.is_json)
        snprintf(time + len, sizeof time - len, "%s+%.3fs", len > 0 ? " " : "",
                 (double)since_ns / (double)CLOCK_NS_PER_SEC);
    if (*time != '\0')
        shown.time = time;
    s->last_ns = message->arrived_ns;
    return output_message(&shown);
}

/* --- the command ------------------------------------------------------------------------------ */

static bool check_options(const struct sub_options *o)
{
    for (size_t i = 0; i < o->subjects.count; i++) {
        if (!outgoing_check_subject("subject", o->subjects.items[i], OUTGOING_TO_SUBSCRIBE))
            return false;
    }
    return check_filters(o) && (o->queue == NULL || outgoing_check_queue(o->queue));
}

static enum command_status run_sub(const void *options)
{
    const struct sub_options *o = options;
    struct subscriber s = {.options = o};
    bool has_filters = o->headers.count + o->ignored.count > 0;
    const struct listen_options listening = {
        .subjects = &o->subjects,
        .queue = o->queue,
        .count = o->count,
        .timeout_ms = o->timeout_ms,
        .silence_ms = o->wait_ms,
        .accepts = has_filters ? is_wanted : NULL,
    };
    struct connection connection;
    enum command_status status;

    if (!check_options(o))
        return COMMAND_USAGE;
    status = daemon_connect_to_node(&connection, &o->common, "natter sub", CONNECTION_TO_LISTEN,
                                    o->timeout_ms);
    if (status != COMMAND_DONE)
        return status;
    status = listen_run(&connection, &listening, print_message, &s);
    connection_close(&connection);
    return status;
}

#define FIELD(name) offsetof(struct sub_options, name)

static const struct args_option own_options[] = {
    {'q', "queue", "NAME", ARGS_TEXT, 0, FIELD(queue),
     "join a queue group; each message goes to one member"},
    {'n', "count", "N", ARGS_NUMBER, 1, FIELD(count), "exit after N messages"},
    {'t', "timeout", "DURATION", ARGS_DURATION, 0, FIELD(timeout_ms), "exit after this time"},
    {0, "wait", "DURATION", ARGS_DURATION, 0, FIELD(wait_ms),
     "exit after this time without a message"},
    {'H', "header", "KEY[:VALUE]", ARGS_LIST, 0, FIELD(headers),
     "only messages with this header; VALUE may contain\n* and ?; may be repeated"},
    {'I', "ignore-subject", "SUBJECT", ARGS_LIST, 0, FIELD(ignored),
     "skip messages on this subject; may be repeated"},
};

static const struct args_group own_group = ARGS_GROUP("Options", own_options);

static const struct args_option shown_options[] = {
    {0, "timestamp", NULL, ARGS_FLAG, 0, FIELD(has_times), "show when each message arrived"},
    {'d', "delta-time", NULL, ARGS_FLAG, 0, FIELD(has_delays),
     "show the time since the previous message"},
    {0, "headers-only", NULL, ARGS_FLAG, 0, FIELD(is_headers_only), "do not print payloads"},
};

static const struct args_group shown_group = ARGS_GROUP("Details", shown_options);

const struct command command_sub = {
    .name = "sub",
    .alias = "subscribe",
    .summary = "subscribe and print messages",
    .details = "Runs until Ctrl-C, --count, --timeout or --wait. It misses no message after it\n"
               "has printed \"listening on SUBJECT\" on standard error. If the connection is\n"
               "lost, it reconnects.\n"
               "\n"
               "After Ctrl-C, SIGTERM and --timeout it still prints the messages that the server\n"
               "has already sent. The exit status is then 0, unless fewer than --count messages\n"
               "arrived.\n",
    .examples = "  natter sub 'orders.*'\n"
                "  natter sub 'orders.>' 'stock.>' --timestamp\n"
                "  natter sub '>' --ignore-subject '_INBOX.>' --header 'Region: eu-*'\n"
                "  natter sub '>' --json | jq -r .subject\n"
                "  natter sub 'billing.>' '_INBOX.>'\n"
                "  natter sub jobs --queue workers --count 10 --raw\n"
                "  natter sub orders.paid --count 1 --timeout 30s || echo nobody paid\n",
    .groups = {&own_group, &shown_group, &command_output_group, &command_connection_group,
               &command_discovery_group, &command_common_group},
    .operands = {{"SUBJECT...", true, FIELD(subjects),
                  "for example orders.paid, orders.* or 'orders.>'"}},
    .options_bytes = sizeof(struct sub_options),
    .run = run_sub,
};
