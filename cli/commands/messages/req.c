/* natter req: sends requests and prints the replies. */
#include "cli/base/interrupt.h"
#include "cli/base/report.h"
#include "cli/client/connection.h"
#include "cli/client/inbox.h"
#include "cli/client/listen.h"
#include "cli/client/outgoing.h"
#include "cli/commands/messages/payload.h"
#include "cli/commands/messages/template.h"
#include "cli/print/output.h"
#include "cli/query/daemon.h"
#include "lib/base/clock.h"
#include "lib/base/minmax.h"
#include "lib/base/random.h"
#include "lib/nats/header_list.h"
#include "lib/nats/headers.h"
#include "lib/nats/subject.h"

#include <assert.h>
#include <inttypes.h>
#include <signal.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct req_options {
    struct command_common common;
    const char *subject;
    const char *payload;
    struct args_list headers;
    struct template_options templates;
    uint32_t count;   /* requests */
    uint32_t replies; /* to wait for after each request; 0: all until the timeout */
    int64_t interval_ms;
    int64_t timeout_ms;
};
static_assert(offsetof(struct req_options, common) == 0, "common comes first");

#define FLUSH_MS 10 /* of requests without a pause, the replies are printed in batches */

/* A node answers with the stored messages that match the payload: see docs/reference/protocol.md. */
#define LAST_VALUE_SUBJECT "$SYS.REQ.LAST_VALUE"

/* The one subscription for all replies. For several requests, its subject ends with a wildcard. */
struct replies {
    struct inbox inbox;
    uint64_t sid;
    uint64_t flush_ns;   /* LOOP_NEVER: all are printed */
    uint64_t tokens[32]; /* random; fetching them one by one would cost a system call each */
    size_t token_count;
    char subject[CONNECTION_INBOX_SIZE];
};

#define TOKEN_DIGITS 16 /* in place of that wildcard */

/* One request with an inbox of its own, so that late replies to earlier requests are not
 * mistaken for its replies. */
struct request {
    const struct req_options *options;
    struct connection *connection;
    struct outgoing out;
    char inbox[CONNECTION_INBOX_SIZE];
    struct replies *replies;
    uint64_t open_count; /* of the connection, when it was sent */
    uint64_t sent_ns;
    uint32_t reply_count;
    bool wants_all_values;  /* it asks for the last values of a pattern, which end with a status */
    bool is_late;           /* the time limit has passed */
    bool is_interrupted;    /* by a disconnect, before all replies had arrived */
    uint32_t in_time_count; /* replies received before that */
};

static bool subscribe_to_replies(struct request *r)
{
    char *subject = r->replies->subject;

    if (!connection_make_inbox(r->connection, NULL, subject))
        return false;
    if (r->options->count > 1) /* half of the 32 random digits remain */
        memcpy(subject + strlen(subject) - TOKEN_DIGITS, ".*", sizeof ".*");
    r->replies->sid = inbox_subscribe(&r->replies->inbox, r->connection,
                                      (struct nats_subscription){.subject = subject});
    return r->replies->sid != 0;
}

static enum connection_result send_request(struct request *r)
{
    struct replies *replies = r->replies;

    if (replies->sid == 0 && !subscribe_to_replies(r))
        return CONNECTION_NO_MEMORY;
    memcpy(r->inbox, replies->subject, sizeof r->inbox);
    if (r->options->count > 1) {
        /* With a counter, a responder could forge the replies to later requests. */
        size_t at = replies->token_count++ % (sizeof replies->tokens / sizeof *replies->tokens);

        if (at == 0 && !random_secure(replies->tokens, sizeof replies->tokens))
            return CONNECTION_NO_MEMORY;
        sodium_bin2hex(strrchr(r->inbox, '*'), TOKEN_DIGITS + 1,
                       (const unsigned char *)&replies->tokens[at], sizeof *replies->tokens);
    }
    r->out.reply = r->inbox;
    r->sent_ns = clock_now_ns();
    return outgoing_publish(r->connection, &r->out, (struct bytes){});
}

/* Without its headers, the error of a service would look like a result. */
static void report_service_error(const struct nats_message *reply)
{
    struct bytes error = headers_value(reply->headers, bytes_of_str("\nNats-Service-Error:"));

    if (error.len > 0)
        report_error("the service replied with an error: %.*s", BYTES_ARG(error));
}

static bool print_reply(struct request *r, const struct nats_message *message, uint64_t *printed)
{
    double rtt_ms = (double)(clock_now_ns() - r->sent_ns) / (double)CLOCK_NS_PER_MS;
    char heading[64] = "";

    if (r->options->common.is_raw)
        report_service_error(message);
    else
        snprintf(heading, sizeof heading, "reply in %.2f ms", rtt_ms);
    r->reply_count++;
    r->replies->flush_ns =
        min_of(r->replies->flush_ns,
               loop_after(r->options->count > 1 && r->options->interval_ms == 0 ? FLUSH_MS : 0));
    return output_message(&(struct output_message){
        .parts = message, .number = ++*printed, .heading = heading, .rtt_ms = rtt_ms});
}

/* Reports the result after the time limit has passed. */
static enum command_status finish_after_timeout(const struct request *r)
{
    const struct req_options *o = r->options;

    if (r->reply_count > 0 && o->replies == 0 && !r->wants_all_values)
        return COMMAND_DONE;
    if (r->reply_count == 0)
        report_error("no reply from %s within %" PRId64 " ms", r->out.subject, o->timeout_ms);
    else if (r->wants_all_values)
        report_error("not all values arrived within %" PRId64 " ms", o->timeout_ms);
    else {
        report_error("received only %" PRIu32 " of %" PRIu32 " replies from %s within %" PRId64
                     " ms",
                     r->reply_count, o->replies, r->out.subject, o->timeout_ms);
    }
    return COMMAND_TIMED_OUT;
}

/* Whether <message> is the status 503. If so, reports it and sets <result>. */
static bool is_refusal(const struct request *r, const struct nats_message *message,
                       enum command_status *result)
{
    struct bytes reason;

    if (!nats_message_is_no_responders(message))
        return false;
    reason = headers_value(message->headers, bytes_of_str("\n" JOB_LOST_HEADER ":"));
    if (reason.len > 0) {
        report_error("the job for '%s' has not run: %.*s", r->out.subject,
                     (int)strspn(reason.data, "abcdefghijklmnopqrstuvwxyz_"), reason.data);
    } else {
        report_error("no subscribers for '%s'", r->out.subject);
    }
    *result = COMMAND_NO_RESPONDERS;
    return true;
}

/* Whether all replies that arrived in time have been printed. Later ones may keep arriving. */
static bool is_finished(struct request *r, uint64_t deadline_ns)
{
    size_t waiting_count = r->replies->inbox.count;

    if (clock_now_ns() < deadline_ns)
        return false;
    if (!r->is_late) {
        r->in_time_count = r->reply_count + (uint32_t)waiting_count;
        r->is_late = true;
    }
    return r->reply_count >= r->in_time_count || waiting_count == 0;
}

/* Whether <message> is the status that ends the answers to a request for last values. If so, reports it and sets
 * <result>. */
static bool ends_values(const struct request *r, const struct nats_message *message,
                        enum command_status *result)
{
    bool may_end = message->payload.len == 0 && strcmp(r->out.subject, LAST_VALUE_SUBJECT) == 0;
    HEADER_LIST_AUTO headers = header_list_read(may_end ? message->headers : (struct bytes){});
    const char *status = header_list_get(&headers, "Status");
    const char *description = header_list_get(&headers, "Description");

    if (status == NULL || header_list_get(&headers, LAST_VALUE_SUBJECT_HEADER) != NULL)
        return false;
    *result = strcmp(status, "204") == 0 ? COMMAND_DONE : COMMAND_FAILED;
    if (*result != COMMAND_DONE)
        report_error("no last value: %.8s %.80s", status, description != NULL ? description : "");
    else if (r->reply_count == 0)
        report_notice("no last value matches");
    return true;
}

/* Prints the replies if that is due, or else runs the loop once. A signal ends the process, but only after the replies
 * so far have been printed. */
static bool wait_until(struct replies *replies, uint64_t deadline_ns)
{
    if (clock_now_ns() < replies->flush_ns && !interrupt_received()) {
        loop_run(min_of(deadline_ns, loop_after(INTERRUPT_POLL_MS)));
        return true;
    }
    replies->flush_ns = LOOP_NEVER;
    return output_flush() && (!interrupt_received() || raise((int)interrupt_status() - 128) == 0);
}

static enum command_status collect_replies(struct request *r, uint64_t *printed)
{
    const struct req_options *o = r->options;
    struct inbox *inbox = &r->replies->inbox;
    uint64_t deadline_ns = r->sent_ns + (uint64_t)o->timeout_ms * CLOCK_NS_PER_MS;
    enum command_status result = COMMAND_DONE;
    bool is_over = false;

    while (!is_over && (o->replies == 0 || r->wants_all_values || r->reply_count < o->replies)) {
        struct inbox_message *message;

        if (inbox->count == 0) {
            r->is_interrupted = connection_was_interrupted(r->connection, r->open_count);
            if (r->is_interrupted)
                return COMMAND_DONE;
            if (connection_has_ended(r->connection))
                return connection_failed(r->connection, CONNECTION_LOST, "wait for the reply");
            if (connection_was_denied(r->connection) || !wait_until(r->replies, deadline_ns))
                return COMMAND_FAILED;
        }
        if (is_finished(r, deadline_ns))
            return finish_after_timeout(r);
        message = inbox_take(inbox);
        /* Another subject is that of a late reply to an earlier request. */
        if (message != NULL && bytes_equal_str(message->parts.subject, r->inbox)) {
            is_over =
                is_refusal(r, &message->parts, &result) || ends_values(r, &message->parts, &result);
            if (!is_over && !print_reply(r, &message->parts, printed)) {
                result = COMMAND_FAILED;
                is_over = true;
            }
        }
        free(message);
    }
    return result;
}

/* Returns COMMAND_DONE also if r->is_interrupted. */
static enum command_status request_once(struct request *r, uint64_t *printed)
{
    enum connection_result s = send_request(r);
    enum command_status status = COMMAND_DONE;

    if (s == CONNECTION_OK)
        status = collect_replies(r, printed);
    else if (connection_was_interrupted(r->connection, r->open_count))
        r->is_interrupted = true;
    else
        status = connection_failed(r->connection, s, "send the request");
    if (r->replies->inbox.dropped_count > 0)
        status = listen_report_lost(r->replies->inbox.dropped_count);
    return status;
}

static enum command_status request_all(const struct req_options *o, const struct outgoing *given,
                                       struct template_message *message)
{
    struct connection connection;
    struct replies replies = {.inbox.bytes_max = INBOX_BYTES_MAX, .flush_ns = LOOP_NEVER};
    uint64_t printed = 0;
    uint32_t interrupted_count = 0;
    enum connection_use use = o->count > 1 ? CONNECTION_TO_REQUEST_MANY : CONNECTION_TO_REQUEST;
    enum command_status status =
        daemon_connect_to_node(&connection, &o->common, "natter req", use, o->timeout_ms);

    if (status != COMMAND_DONE)
        return status;
    output_share_loop();
    if (o->count > 1)
        interrupt_catch();
    for (uint32_t i = 1; i <= o->count && status == COMMAND_DONE; i++) {
        struct request r = {.options = o, .connection = &connection, .replies = &replies};
        uint64_t start_ns = i > 1 && o->interval_ms > 0 ? loop_after(o->interval_ms) : 0;

        while ((connection_is_lost(&connection) || clock_now_ns() < start_ns) &&
               wait_until(&replies, clock_now_ns() < start_ns ? start_ns : LOOP_NEVER))
            continue;
        r.open_count = connection.open_count;
        if (ferror(stdout) || !template_fill(message, given, i, NULL)) {
            status = COMMAND_FAILED;
            break;
        }
        r.out = message->out;
        r.wants_all_values =
            strcmp(r.out.subject, LAST_VALUE_SUBJECT) == 0 && subject_has_wildcard(r.out.payload);
        status = request_once(&r, &printed);
        /* The request is not sent again, because a worker may have received it. */
        if (r.is_interrupted) {
            report_error(
                "request %" PRIu32 " or its replies may have been lost with the connection", i);
            interrupted_count++;
        }
    }
    if (status == COMMAND_DONE && interrupted_count > 0) {
        status =
            report_failure(COMMAND_FAILED, "%" PRIu32 " of %" PRIu32 " requests may have been lost",
                           interrupted_count, o->count);
    }
    connection_close(&connection);
    inbox_fini(&replies.inbox);
    return status;
}

static enum command_status run_req(const void *options)
{
    const struct req_options *o = options;
    struct template_message message = {.options = o->templates, .is_input = o->payload == NULL};
    struct outgoing given = {.subject = o->subject, .headers = &o->headers};
    struct buffer payload = {0};
    enum command_status status;

    /* Find mistakes before waiting for standard input, and again before connecting. */
    if (!template_fill(&message, &given, 1, NULL)) {
        status = COMMAND_USAGE;
    } else if (!payload_read(&payload, o->payload)) {
        status = COMMAND_FAILED;
    } else {
        given.payload = buffer_bytes(&payload);
        status = template_fill(&message, &given, 1, NULL) ? request_all(o, &given, &message)
                                                          : COMMAND_USAGE;
    }
    template_fini(&message);
    buffer_fini(&payload);
    return status;
}

#define FIELD(name) offsetof(struct req_options, name)

static const struct args_option own_options[] = {
    {'H', "header", "KEY:VALUE", ARGS_LIST, 0, FIELD(headers), "add a header; may be repeated"},
    {'t', "timeout", "DURATION", ARGS_DURATION, 0, FIELD(timeout_ms),
     "timeout to connect and per request"},
    {0, "replies", "N", ARGS_NUMBER, 0, FIELD(replies), "wait for N replies; 0: until timeout"},
    {'n', "count", "N", ARGS_NUMBER, 1, FIELD(count), "send N requests, one after another"},
    {'i', "interval", "DURATION", ARGS_DURATION, 0, FIELD(interval_ms), "wait between requests"},
    {0, "sleep", "DURATION", ARGS_DURATION, 0, FIELD(interval_ms), "the same"},
    TEMPLATE_ROWS(FIELD(templates)),
};

static const struct args_group own_group = ARGS_GROUP("Options", own_options);

const struct command command_req = {
    .name = "req",
    .alias = "request",
    .summary = "send a request and print the reply",
    .details = "Exits with status 0 if all replies arrived (with --replies 0: at least one).\n"
               "With --count, the first request that fails ends the command. After a\n"
               "disconnect, it reconnects without limit and continues with the next request.\n"
               "If that has interrupted a request, the final status is 1.\n"
               "Status 4 means that no worker has received the request, so you can retry it.\n"
               "After a timeout, a worker may have received it.\n"
               "A request to $SYS.REQ.LAST_VALUE prints all stored messages that match its\n"
               "payload, regardless of --replies. If it is rejected, the exit status is 1.\n"
               "\n"
               "SUBJECT, headers and PAYLOAD may contain templates. Standard input is sent as\n"
               "it is, unless you add --templates.\n"
               "\n" TEMPLATE_HELP,
    .examples = "  natter req time.now\n"
                "  natter req orders.total '{\"id\":7}' --timeout 500ms --raw\n"
                "  natter req '$SRV.PING' '' --replies 0 --timeout 1s --json\n"
                "  natter req '$SYS.REQ.LAST_VALUE' 'prices.>'\n"
                "  natter req health.check '' || echo 'service is down'\n",
    .groups = {&own_group, &command_output_group, &command_connection_group,
               &command_discovery_group, &command_common_group},
    .operands = {{"SUBJECT", true, FIELD(subject), "the subject to send to"},
                 {"PAYLOAD", false, FIELD(payload), "the request (default: standard input)"}},
    .defaults = &(const struct req_options){.timeout_ms = 5000, .count = 1, .replies = 1},
    .options_bytes = sizeof(struct req_options),
    .run = run_req,
};
