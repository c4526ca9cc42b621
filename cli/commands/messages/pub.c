/* natter pub: publishes messages. Succeeds only if the server has received all of them. */
#include "cli/base/report.h"
#include "cli/client/connection.h"
#include "cli/client/outgoing.h"
#include "cli/commands/messages/payload.h"
#include "cli/commands/messages/template.h"
#include "cli/commands/messages/trace_tree.h"
#include "cli/query/daemon.h"
#include "lib/base/clock.h"
#include "lib/base/text_file.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <unistd.h>

/* The server is asked to confirm messages that are this old, so a disconnect puts only the latest ones in doubt. */
#define CONFIRM_MS 100
#define READ_BYTES 65536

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
    uint64_t open_count; /* of the connection, at the first unconfirmed message */
    uint64_t message_count;
    uint64_t byte_count;
    uint64_t unconfirmed_count; /* the latest messages */
    uint64_t confirm_ns;        /* when to confirm them */
    uint64_t doubtful_count;    /* were unconfirmed at a disconnect */
};

/* Expands the templates for the next message. */
static bool fill_message(struct publisher *p, struct bytes payload)
{
    const struct pub_options *o = p->options;
    const struct outgoing given = {
        .subject = o->subject, .reply = o->reply, .headers = &o->headers, .payload = payload};

    return template_fill(&p->message, &given, p->message_count + 1, NULL);
}

/* Messages are not sent again, because the server may have delivered them. */
static enum command_status report_unconfirmed(struct publisher *p)
{
    report_error("%" PRIu64 " message%s may have been lost with the connection",
                 p->unconfirmed_count, REPORT_PLURAL(p->unconfirmed_count));
    p->doubtful_count += p->unconfirmed_count;
    p->unconfirmed_count = 0;
    return COMMAND_DONE;
}

/* Unless <is_last>, the messages stay unconfirmed after a timeout, and publishing continues. */
static enum command_status confirm(struct publisher *p, bool is_last)
{
    struct connection *c = &p->connection;
    enum connection_result s;

    if (p->unconfirmed_count == 0)
        return COMMAND_DONE;
    if (connection_was_interrupted(c, p->open_count))
        return report_unconfirmed(p);
    s = connection_flush(c, p->options->timeout_ms);
    p->confirm_ns = clock_now_ns() + CONFIRM_MS * CLOCK_NS_PER_MS;
    if (connection_was_interrupted(c, p->open_count))
        return report_unconfirmed(p);
    if (s == CONNECTION_OK)
        p->unconfirmed_count = 0;
    else if (s != CONNECTION_TIMED_OUT || is_last)
        return connection_failed(c, s, "confirm that the server received everything");
    return connection_was_denied(c) ? COMMAND_FAILED : COMMAND_DONE;
}

static enum command_status send_one(struct publisher *p, struct bytes payload)
{
    const struct outgoing *out = &p->message.out;
    int64_t wait_ms = p->message_count > 0 ? p->options->interval_ms : 0;
    enum command_status status = COMMAND_DONE;
    enum connection_result s = CONNECTION_OK;

    if (connection_was_interrupted(&p->connection, p->open_count) ||
        clock_now_ns() + (uint64_t)wait_ms * CLOCK_NS_PER_MS >= p->confirm_ns)
        status = confirm(p, false);
    if (status != COMMAND_DONE)
        return status;
    if (wait_ms > 0)
        loop_sleep(wait_ms);
    if (p->unconfirmed_count == 0) {
        while (connection_is_lost(&p->connection))
            loop_run(LOOP_NEVER);
        p->open_count = p->connection.open_count;
        p->confirm_ns = clock_now_ns() + CONFIRM_MS * CLOCK_NS_PER_MS;
    }
    if (!fill_message(p, payload))
        return COMMAND_FAILED;
    p->message_count++;
    p->byte_count += out->payload.len;
    p->unconfirmed_count++;
    if (!p->options->confirms) {
        s = outgoing_publish(&p->connection, out, (struct bytes){});
        connection_make_room(&p->connection, p->options->timeout_ms);
    } else if ((status = trace_tree_run(&p->tracer, out, true, false)) == COMMAND_DONE) {
        p->unconfirmed_count = 0;
    }
    if ((s != CONNECTION_OK || status != COMMAND_DONE) &&
        connection_was_interrupted(&p->connection, p->open_count))
        return report_unconfirmed(p);
    return s == CONNECTION_OK ? status : connection_failed(&p->connection, s, "publish");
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
    int64_t max = p->connection.client.info.max_payload;

    return max > 0 && max < PAYLOAD_BYTES_MAX ? (size_t)max : PAYLOAD_BYTES_MAX;
}

/* Appends what standard input has, which is nothing at its end. Confirms the messages if it has to wait; stdio would
 * not tell whether the next read blocks. */
static enum command_status read_more(struct publisher *p, struct buffer *input)
{
    char *room = buffer_reserve(input, READ_BYTES);
    enum command_status status = COMMAND_DONE;
    uint64_t confirm_ns = loop_after(CONFIRM_MS);
    ssize_t len;

    if (room == NULL)
        return report_failure(COMMAND_FAILED, "out of memory");
    while (status == COMMAND_DONE && !loop_run_for_file(STDIN_FILENO, EV_READ, confirm_ns)) {
        if (clock_now_ns() >= confirm_ns) {
            status = confirm(p, false);
            confirm_ns = LOOP_NEVER;
        }
    }
    if (status != COMMAND_DONE)
        return status;
    len = TEMP_FAILURE_RETRY(read(STDIN_FILENO, room, READ_BYTES));
    if (len < 0)
        return report_failure(COMMAND_FAILED, "cannot read standard input: %s", strerror(errno));
    if (memchr(room, '\0', (size_t)len) != nullptr) {
        return report_failure(COMMAND_FAILED,
                              "--lines: the input is not UTF-8 text (it contains "
                              "a NUL byte); convert it, or send it without --lines");
    }
    buffer_commit(input, (size_t)len);
    return COMMAND_DONE;
}

/* Publishes each line as soon as it is read. */
static enum command_status send_lines(struct publisher *p)
{
    struct buffer input = {.max = SIZE_MAX};
    size_t max = choose_line_max(p);
    enum command_status status = COMMAND_DONE;
    bool has_ended = false;

    while (status == COMMAND_DONE && !has_ended) {
        size_t searched = input.len; /* these bytes have no LF */
        struct bytes lines;
        const char *last_lf;
        size_t taken;

        status = read_more(p, &input);
        has_ended = input.len == searched;
        lines = buffer_bytes(&input);
        last_lf = memrchr(lines.data + searched, '\n', lines.len - searched);
        if (last_lf != NULL)
            lines.len = (size_t)(last_lf + 1 - lines.data);
        else if (!has_ended && lines.len <= max + strlen(TEXT_FILE_BOM "\r"))
            continue;
        taken = lines.len;
        if (p->message_count == 0)
            bytes_skip(&lines, TEXT_FILE_BOM);
        while (status == COMMAND_DONE && lines.len > 0) {
            struct bytes line = text_take_line(&lines);

            status = line.len <= max
                         ? send_copies(p, line)
                         : report_failure(COMMAND_FAILED,
                                          "cannot publish: a line is longer than %zu bytes", max);
        }
        buffer_take(&input, taken);
    }
    buffer_fini(&input);
    return status;
}

/* Publishes <payload>, or the lines of standard input if it is NULL, and waits for the server's
 * confirmation. */
static enum command_status publish(struct publisher *p, const struct buffer *payload)
{
    const struct pub_options *o = p->options;
    enum connection_use use = o->confirms ? CONNECTION_TO_REQUEST : CONNECTION_TO_PUBLISH;
    enum command_status status;

    if (o->by_lines || o->count > 1)
        use = o->confirms ? CONNECTION_TO_REQUEST_MANY : CONNECTION_TO_PUBLISH_MANY;
    status = daemon_connect_to_node(&p->connection, &o->common, "natter pub", use, o->timeout_ms);
    if (status != COMMAND_DONE)
        return status;
    p->tracer = (struct tracer){
        .connection = &p->connection, .inbox_prefix = o->inbox_prefix, .timeout_ms = o->timeout_ms};
    status = payload != NULL ? send_copies(p, buffer_bytes(payload)) : send_lines(p);
    if (status == COMMAND_DONE)
        status = confirm(p, true);
    if (status == COMMAND_DONE && p->doubtful_count > 0) {
        status = report_failure(COMMAND_FAILED,
                                "up to %" PRIu64 " of %" PRIu64 " messages may have been lost",
                                p->doubtful_count, p->message_count);
    }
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
    .details = "Exits with status 0 once the server has accepted every message.\n"
               "With --confirm, the first message that reaches nobody ends the command with\n"
               "status 4.\n"
               "With --lines or --count, it reconnects without limit. Messages that the server\n"
               "had not yet confirmed are not sent again, and the final status is then 1.\n"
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
