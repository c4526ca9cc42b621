/* natter pub: publishes messages. Succeeds only if the server has received all of them. */
#include "cli/base/report.h"
#include "cli/client/connection.h"
#include "cli/client/outgoing.h"
#include "cli/commands/messages/payload.h"
#include "cli/commands/messages/template.h"
#include "cli/commands/messages/trace_tree.h"
#include "cli/print/output.h"
#include "cli/query/daemon.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

struct pub_options {
    struct command_common common;
    const char *subject;
    const char *payload;
    const char *reply;
    const char *inbox_prefix;
    struct args_list headers;
    struct template_options templates;
    uint32_t count;
    int64_t interval_ms;
    int64_t timeout_ms;
    bool by_lines;
    bool confirms;
};
static_assert(offsetof(struct pub_options, common) == 0, "common comes first");

struct publisher {
    const struct pub_options *options;
    struct connection connection;
    struct tracer tracer; /* for --confirm */
    struct template_message message;
    uint64_t message_count;
    uint64_t byte_count;
};

/* Expands the templates for the next message. */
static bool fill_message(struct publisher *p, struct bytes payload)
{
    const struct pub_options *o = p->options;
    const struct outgoing given = {
        .subject = o->subject, .reply = o->reply, .headers = &o->headers, .payload = payload};

    return template_fill(&p->message, &given, p->message_count + 1, NULL);
}

static enum command_status send_one(struct publisher *p, struct bytes payload)
{
    const struct outgoing *out = &p->message.out;
    natsStatus s;

    if (p->message_count > 0 && p->options->interval_ms > 0)
        nats_Sleep(p->options->interval_ms);
    if (!fill_message(p, payload))
        return COMMAND_FAILED;
    p->message_count++;
    if (p->options->confirms)
        return trace_tree_run(&p->tracer, out, true, false);
    s = outgoing_publish(p->connection.nats, out, NULL);
    if (s != NATS_OK)
        return connection_failed(&p->connection, s, "publish");
    p->byte_count += out->payload.len;
    return COMMAND_DONE;
}

static enum command_status send_copies(struct publisher *p, struct bytes payload)
{
    enum command_status status = COMMAND_DONE;

    for (uint32_t i = 0; i < p->options->count && status == COMMAND_DONE; i++)
        status = send_one(p, payload);
    return status;
}

/* The longest line that can be published. */
static size_t choose_line_max(const struct publisher *p)
{
    int64_t max = natsConnection_GetMaxPayload(p->connection.nats);

    return max > 0 && max < PAYLOAD_BYTES_MAX ? (size_t)max : PAYLOAD_BYTES_MAX;
}

/* Reads a line into <line>, without its line break, but at most <max> + 1 bytes: that is already too long. Returns
 * false at the end of standard input. */
static bool read_line(char *line, size_t max, size_t *len)
{
    *len = 0;
    while (*len <= max) {
        int byte = getc_unlocked(stdin);

        if (byte == '\n')
            return true;
        if (byte == EOF)
            return *len > 0 && !ferror(stdin);
        line[(*len)++] = (char)byte;
    }
    return true;
}

/* Publishes each line as soon as it is read. */
static enum command_status send_lines(struct publisher *p)
{
    enum command_status status = COMMAND_DONE;
    size_t max = choose_line_max(p);
    char *line = malloc(max + 1);
    size_t len;

    if (line == NULL)
        return report_failure(COMMAND_FAILED, "out of memory");
    while (status == COMMAND_DONE && read_line(line, max, &len)) {
        if (len <= max) {
            status = send_copies(p, bytes_of(line, len));
        } else {
            report_error("cannot publish: a line is longer than %zu bytes", max);
            status = COMMAND_FAILED;
        }
    }
    if (ferror(stdin)) {
        report_error("cannot read standard input");
        status = COMMAND_FAILED;
    }
    free(line);
    return status;
}

/* Publishes <payload>, or the lines of standard input if it is NULL, and waits for the server's
 * confirmation. */
static enum command_status publish(struct publisher *p, const struct buffer *payload)
{
    const struct pub_options *o = p->options;
    enum connection_use use = o->confirms ? CONNECTION_TO_REQUEST : CONNECTION_TO_PUBLISH;
    enum command_status status =
        daemon_connect_to_node(&p->connection, &o->common, "natter pub", use, o->timeout_ms);

    if (status != COMMAND_DONE)
        return status;
    p->tracer = (struct tracer){
        .connection = &p->connection, .inbox_prefix = o->inbox_prefix, .timeout_ms = o->timeout_ms};
    status = payload != NULL ? send_copies(p, buffer_bytes(payload)) : send_lines(p);
    if (status == COMMAND_DONE && !o->confirms)
        status = connection_confirm(&p->connection, o->timeout_ms);
    if (status == COMMAND_DONE && !o->confirms) {
        report_notice("published %" PRIu64 " message%s, %" PRIu64 " byte%s, to %s",
                      p->message_count, REPORT_PLURAL(p->message_count), p->byte_count,
                      REPORT_PLURAL(p->byte_count),
                      p->message_count == 1 ? p->message.out.subject : o->subject);
    }
    connection_close(&p->connection);
    return status;
}

static enum command_status read_and_publish(struct publisher *p)
{
    const struct pub_options *o = p->options;
    struct buffer payload;
    enum command_status status;

    if (!fill_message(p, bytes_of_str(""))) /* find mistakes before waiting for standard input */
        return COMMAND_USAGE;
    if (o->confirms && !tracer_check_options(o->inbox_prefix, &o->headers))
        return COMMAND_USAGE;
    if (o->by_lines)
        return publish(p, NULL);
    if (!payload_read(&payload, o->payload))
        return COMMAND_FAILED;
    status = fill_message(p, buffer_bytes(&payload)) ? publish(p, &payload) : COMMAND_USAGE;
    buffer_fini(&payload);
    return status;
}

static enum command_status run_pub(const void *options)
{
    const struct pub_options *o = options;
    struct publisher p = {.options = o,
                          .message = {.options = o->templates, .is_input = o->payload == NULL}};
    enum command_status status;

    if (o->by_lines && o->payload != NULL) {
        report_error("--lines reads the payloads from standard input; remove '%.60s'", o->payload);
        return COMMAND_USAGE;
    }
    status = read_and_publish(&p);
    template_fini(&p.message);
    return status;
}

#define FIELD(name) offsetof(struct pub_options, name)

static const struct args_option own_options[] = {
    {'H', "header", "KEY:VALUE", ARGS_LIST, 0, FIELD(headers), "add a header; may be repeated"},
    {0, "reply", "SUBJECT", ARGS_TEXT, 0, FIELD(reply), "request replies on this subject"},
    {'n', "count", "N", ARGS_NUMBER, 1, FIELD(count), "publish N times"},
    {'i', "interval", "DURATION", ARGS_DURATION, 0, FIELD(interval_ms), "wait between messages"},
    {0, "sleep", "DURATION", ARGS_DURATION, 0, FIELD(interval_ms), "the same"},
    TEMPLATE_ROWS(FIELD(templates)),
    {'l', "lines", NULL, ARGS_FLAG, 0, FIELD(by_lines),
     "publish each line of standard input as a message"},
    {'t', "timeout", "DURATION", ARGS_DURATION, 0, FIELD(timeout_ms),
     "timeout to connect and to confirm"},
    {0, "confirm", NULL, ARGS_FLAG, 0, FIELD(confirms),
     "show who receives each message, as 'natter trace'"},
    {0, "inbox-prefix", "SUBJECT", ARGS_TEXT, 0, FIELD(inbox_prefix),
     "--confirm uses subjects below this one, not _INBOX"},
};

static const struct args_group own_group = ARGS_GROUP("Options", own_options);

const struct command command_pub = {
    .name = "pub",
    .alias = "publish",
    .summary = "publish a message",
    .details = "Exits with status 0 once the server has received every message.\n"
               "With --confirm, the first message that reaches nobody ends the command with\n"
               "status 4.\n"
               "\n"
               "Subjects, headers and PAYLOAD may contain templates. Standard input is sent as\n"
               "it is, unless you add --templates.\n"
               "\n" TEMPLATE_HELP,
    .examples = "  natter pub orders.paid '{\"id\":7}'\n"
                "  natter pub orders.paid -H Trace:a1 < order.json\n"
                "  natter pub orders.paid '{\"id\":7}' --confirm\n"
                "  natter pub load.test '{{Count}} at {{Time}}' --count 10 --sleep 1s\n"
                "  tail -f access.log | natter pub logs.web --lines\n",
    .groups = {&own_group, &command_connection_group, &command_discovery_group,
               &command_common_group},
    .operands = {{"SUBJECT", true, FIELD(subject), "the subject to publish to"},
                 {"PAYLOAD", false, FIELD(payload), "the message (default: standard input)"}},
    .defaults = &(const struct pub_options){.count = 1, .timeout_ms = 5000},
    .options_bytes = sizeof(struct pub_options),
    .run = run_pub,
};
