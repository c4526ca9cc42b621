/* natter trace: shows where a message goes, and why it does not get further. */
#include "cli/commands/messages/trace_tree.h"

#include <assert.h>

struct trace_options {
    struct command_common common;
    const char *subject;
    const char *payload;
    const char *inbox_prefix;
    struct args_list headers;
    int64_t timeout_ms;
    bool delivers;
};
static_assert(offsetof(struct trace_options, common) == 0, "common comes first");

static enum command_status run_trace(const void *options)
{
    const struct trace_options *o = options;
    struct connection connection;
    struct tracer tracer = {
        .connection = &connection, .inbox_prefix = o->inbox_prefix, .timeout_ms = o->timeout_ms};
    struct outgoing out = {.subject = o->subject,
                           .headers = &o->headers,
                           .payload = bytes_of_str(o->payload != NULL ? o->payload : "")};
    enum command_status status;

    if (!outgoing_check_subject("subject", o->subject, OUTGOING_TO_PUBLISH) ||
        !outgoing_check_headers(&o->headers) || !tracer_check_options(o->inbox_prefix, &o->headers))
        return COMMAND_USAGE;
    status = connection_open(&connection, &o->common, "natter trace", CONNECTION_TO_REQUEST,
                             o->timeout_ms);
    if (status != COMMAND_DONE)
        return status;
    status = trace_tree_run(&tracer, &out, o->delivers, o->common.is_json);
    connection_close(&connection);
    return status;
}

#define FIELD(name) offsetof(struct trace_options, name)

static const struct args_option own_options[] = {
    {0, "deliver", NULL, ARGS_FLAG, 0, FIELD(delivers), "also deliver the message"},
    {'H', "header", "KEY:VALUE", ARGS_LIST, 0, FIELD(headers), "add a header; may be repeated"},
    {'j', "json", NULL, ARGS_FLAG, 0, FIELD(common.is_json),
     "print the result and the events of all servers as\none line of JSON"},
    {'t', "timeout", "DURATION", ARGS_DURATION, 0, FIELD(timeout_ms),
     "timeout to connect and for the trace"},
    {0, "inbox-prefix", "SUBJECT", ARGS_TEXT, 0, FIELD(inbox_prefix),
     "receive the trace below this subject, not _INBOX"},
};

static const struct args_group own_group = ARGS_GROUP("Options", own_options);

const struct command command_trace = {
    .name = "trace",
    .summary = "show who receives a message, and why others do not",
    .details = "The message is not delivered unless you add --deliver. Connect as the publisher\n"
               "whose messages are missing. Exits with status 4 if the message reaches nobody,\n"
               "and with 1 if the server rejects it. Needs natter-node or nats-server 2.11.\n",
    .examples = "  natter trace orders.paid\n"
                "  natter trace orders.paid '{\"id\":7}' --deliver --user ann\n"
                "  natter trace orders.paid --json | jq .reached\n",
    .groups = {&own_group, &command_common_group},
    .operands = {{"SUBJECT", true, FIELD(subject), "the subject to trace"},
                 {"PAYLOAD", false, FIELD(payload), "the message (default: empty)"}},
    .defaults = &(const struct trace_options){.timeout_ms = 5000},
    .options_bytes = sizeof(struct trace_options),
    .run = run_trace,
};
