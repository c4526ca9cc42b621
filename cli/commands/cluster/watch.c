/* natter watch: prints changes in the cluster as they happen. */
#include "cli/base/escape.h"
#include "cli/base/report.h"
#include "cli/print/output.h"
#include "cli/print/table.h"
#include "cli/query/context_account.h"
#include "cli/query/daemon.h"
#include "cli/query/event_stream.h"

#include <assert.h>

struct watch_options {
    struct daemon_options daemon;
    const char *account;
    const char *cluster;
    const char *since;
    uint32_t count;
};
static_assert(offsetof(struct watch_options, daemon.common) == 0, "common comes first");

#define TIME_LEN 19    /* length of "2026-11-30T22:55:26" */
#define TEXT_COLUMN 39 /* after the time and the event */

#define BOLD "\033[1;36m"
#define DIM "\033[2m"
#define PLAIN "\033[0m"

/* The members of an event that are printed, in this order. */
static const struct detail {
    const char *shown; /* such as "node=" */
    const char *outer; /* the member of the event */
    const char *inner; /* the member inside <outer>; NULL: <outer> is a text */
} details[] = {
    {"account=", "account", NULL}, {"subject=", "subject", NULL}, {"queue=", "queue", NULL},
    {"service=", "service", NULL}, {"id=", "id", NULL},           {"node=", "node", "name"},
    {"zone=", "node", "zone"},     {"state=", "state", NULL},     {"reason=", "reason", NULL}};

static const char *colour(const char *sequence)
{
    return output_is_coloured() ? sequence : "";
}

static struct bytes text_of(const json_t *value)
{
    return json_is_string(value) ? bytes_of(json_string_value(value), json_string_length(value))
                                 : bytes_of("", 0);
}

static void put_time(struct buffer *line, struct bytes at)
{
    bool is_known = at.len > TIME_LEN && at.data[10] == 'T';

    buffer_put_str(line, colour(DIM));
    if (is_known) {
        escape_put(line, bytes_of(at.data, 10));
        buffer_put_str(line, " ");
        escape_put(line, bytes_of(at.data + 11, TIME_LEN - 11));
        buffer_put_str(line, "Z");
    } else {
        escape_put(line, at.len > 0 ? at : bytes_of_str("-"));
    }
    buffer_put_str(line, colour(PLAIN));
}

/* "2026-11-30 22:55:26Z  node.joined      shop  node=n1 zone=eu" */
static void put_event(struct buffer *line, const struct sse_event *event, const json_t *data)
{
    struct bytes cluster = text_of(json_object_get(data, "cluster"));

    put_time(line, text_of(json_object_get(data, "at")));
    buffer_printf(line, "  %s", colour(BOLD));
    escape_put(line, event->type);
    buffer_printf(line, "%s%*s  ", colour(PLAIN),
                  event->type.len < 15 ? (int)(15 - event->type.len) : 0, "");
    escape_put(line, cluster.len > 0 ? cluster : bytes_of_str("-"));
    buffer_put_str(line, " ");
    for (size_t i = 0; i < sizeof details / sizeof details[0]; i++) {
        const json_t *value = json_object_get(data, details[i].outer);
        struct bytes text =
            text_of(details[i].inner != NULL ? json_object_get(value, details[i].inner) : value);

        if (text.len == 0)
            continue;
        buffer_printf(line, " %s", details[i].shown);
        table_put_id(line, text);
    }
}

static bool print_readable_event(const struct sse_event *event, const json_t *data)
{
    struct buffer line;
    bool is_complete;

    buffer_init(&line, SIZE_MAX);
    put_event(&line, event, data);
    is_complete = !line.has_failed;
    if (!is_complete)
        report_error("out of memory");
    else if (!(is_complete = output_wrapped(buffer_bytes(&line), TEXT_COLUMN)))
        output_explain_failure();
    buffer_fini(&line);
    return is_complete;
}

static bool report_invalid_event(const struct sse_event *event, const char *why)
{
    report_error("cannot read the event %.*s: %s", BYTES_ARG(event->id), why);
    return false;
}

/* {"id":"3f2a9c01-17","event":"node.joined","data":{...}} */
static bool print_json_event(const struct sse_event *event, json_t *data)
{
    json_t *object = json_object();
    json_t *id = json_stringn(event->id.data, event->id.len);
    json_t *type = json_stringn(event->type.data, event->type.len);
    bool is_printed = false;

    if (json_object_set_new(object, "id", id) != 0 ||
        json_object_set_new(object, "event", type) != 0 ||
        json_object_set(object, "data", data) != 0)
        report_invalid_event(event, "not UTF-8");
    else if (!(is_printed = output_json(object)))
        output_explain_failure();
    json_decref(object);
    return is_printed;
}

static bool print_event(const struct sse_event *event, void *arg)
{
    const struct watch_options *o = arg;
    json_error_t error;
    json_t *data = json_loadb(event->data.data, event->data.len, JSON_ALLOW_NUL, &error);
    bool is_printed;

    if (data == NULL)
        return report_invalid_event(event, error.text);
    is_printed = o->daemon.common.is_json ? print_json_event(event, data)
                                          : print_readable_event(event, data);
    json_decref(data);
    return is_printed;
}

/* The ID becomes part of a request header, so it must not contain spaces or control characters. */
static bool check_since(const char *since)
{
    for (const char *c = since != NULL ? since : ""; *c != '\0'; c++) {
        if ((unsigned char)*c <= ' ' || *c == 0x7f) {
            report_error("--since '%s' is not the id of an event", since);
            return false;
        }
    }
    return true;
}

static enum command_status watch(struct daemon *d, const struct watch_options *o,
                                 const char *account)
{
    struct event_stream_options stream = {.since = o->since, .count = o->count};
    enum command_status status = COMMAND_FAILED;
    struct buffer path;

    buffer_init(&path, SIZE_MAX);
    buffer_put_str(&path, "/events?");
    daemon_url_put_argument(&path, "account", account);
    daemon_url_put_argument(&path, "cluster", o->cluster);
    buffer_put(&path, bytes_of("", 1));
    stream.path = buffer_bytes(&path).data;
    if (path.has_failed)
        report_error("out of memory");
    else
        status = event_stream_run(d, &stream, print_event, (void *)o);
    buffer_fini(&path);
    return status;
}

static enum command_status run_watch(const void *options)
{
    const struct watch_options *o = options;
    const char *account;
    struct daemon d;
    enum command_status status;

    if (!output_open(&o->daemon.common) || !check_since(o->since))
        return COMMAND_USAGE;
    account = context_account(&o->daemon.common, o->account);
    status = daemon_open(&d, &o->daemon);
    if (status != COMMAND_DONE)
        return status;
    status = watch(&d, o, account);
    daemon_close(&d);
    return status;
}

#define FIELD(name) offsetof(struct watch_options, name)

static const struct args_option own_options[] = {
    {'a', "account", "NAME", ARGS_TEXT, 0, FIELD(account),
     "subjects and services of this account, instead of\nthe context's or $G; '*' for all"},
    {'c', "cluster", "NAME", ARGS_TEXT, 0, FIELD(cluster), "only this cluster"},
    {'n', "count", "N", ARGS_NUMBER, 1, FIELD(count), "exit after N events"},
    {0, "since", "ID", ARGS_TEXT, 0, FIELD(since),
     "continue after the event with this id (see --json)"},
};

static const struct args_group own_group = ARGS_GROUP("Options", own_options);

const struct command command_watch = {
    .name = "watch",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "print changes of nodes, subjects and services",
    .details = "Runs until Ctrl-C or --count. It misses no event after it has printed \"watching\n"
               "URL\" on standard error. If the connection is lost, it reconnects and continues\n"
               "after the last event. If the daemon no longer has the events in between, it\n"
               "sends the event `reset`: list the nodes, subjects or services again.\n"
               "\n"
               "With --json each line is {\"id\":...,\"event\":...,\"data\":{...}}.\n",
    .examples = "  natter watch\n"
                "  natter watch --cluster shop --json | jq -r .event\n"
                "  natter watch --account '*'\n"
                "  natter watch --count 1 && natter nodes\n",
    .groups = (const struct args_group *const[]){&own_group, &daemon_group, NULL},
    .operands = (const struct args_operand[]){{.name = NULL}},
    .defaults = &(const struct watch_options){.daemon = DAEMON_OPTIONS_DEFAULT},
    .options_bytes = sizeof(struct watch_options),
    .run = run_watch,
};
