/* natter reply: answers requests, with a fixed payload or with the output of a program. */
#include "cli/base/interrupt.h"
#include "cli/base/report.h"
#include "cli/base/shell_command.h"
#include "cli/client/connection.h"
#include "cli/client/listen.h"
#include "cli/client/micro_service.h"
#include "cli/client/outgoing.h"
#include "cli/commands/messages/payload.h"
#include "cli/commands/messages/template.h"
#include "cli/print/output.h"
#include "cli/query/daemon.h"
#include "lib/base/clock.h"
#include "lib/base/random.h"
#include "lib/nats/version.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

struct reply_options {
    struct command_common common;
    const char *subject;
    const char *payload;
    const char *queue;
    const char *command;
    const char *service;     /* NULL: it is none */
    const char *description; /* of the service */
    struct args_list headers;
    struct template_options templates;
    uint32_t count;
    int64_t sleep_ms; /* the longest random delay of a reply */
    int64_t timeout_ms;
    int64_t command_timeout_ms;
    bool is_echo;
};
static_assert(offsetof(struct reply_options, common) == 0, "common comes first");

/* Receives and answers requests on the same connection. A server with allow_responses permits
 * answers only there. */
struct responder {
    const struct reply_options *options;
    struct micro_service service;
    struct micro_service_link link; /* has the connection, also without --service */
    struct buffer payload;
    struct template_message message; /* the next reply */
    struct buffer command;           /* the next command, with a NUL */
    bool uses_request;               /* the command has {{Request}} */
    struct random random;
    uint64_t answered_count;
    uint64_t unanswerable_count; /* messages that were not requests */
    uint64_t failed_count;       /* requests whose reply could not be sent */
    uint64_t deadline_ns;        /* 0: none */
};

/* Waits until the connection is restored. Returns false after a
 * signal or --timeout. */
static bool wait_for_server(struct responder *r)
{
    while (connection_is_lost(&r->link.connection)) {
        if (interrupt_received() || (r->deadline_ns != 0 && clock_now_ns() >= r->deadline_ns))
            return false;
        loop_run(loop_after(INTERRUPT_POLL_MS));
    }
    connection_make_room(&r->link.connection, 0);
    return true;
}

/* Waits for a random time up to --sleep, or until a signal. */
static void delay_reply(struct responder *r)
{
    int64_t left_ms = (int64_t)(random_next(&r->random) % ((uint64_t)r->options->sleep_ms + 1));

    for (; left_ms > 0 && !interrupt_received(); left_ms -= INTERRUPT_POLL_MS)
        loop_sleep(left_ms < INTERRUPT_POLL_MS ? left_ms : INTERRUPT_POLL_MS);
}

/* Expands the templates for the reply to <request>. Returns false after reporting the error. */
static bool fill_reply(struct responder *r, struct bytes request)
{
    const struct reply_options *o = r->options;
    const struct outgoing given = {.headers = &o->headers, .payload = buffer_bytes(&r->payload)};
    const struct template_values values = {.count = r->answered_count + 1,
                                           .wall_ns = clock_wall_ns(),
                                           .is_command = true,
                                           .uses_request = &r->uses_request};
    struct args_error error;

    if (!template_fill(&r->message, &given, values.count, &request))
        return false;
    if (o->command == NULL || o->templates.are_off)
        return true;
    buffer_fini(&r->command);
    if (template_expand(&r->command, bytes_of(o->command, strlen(o->command) + 1), &values, &error))
        return true;
    return report_error("--command: %s", error.text);
}

/* Unsubscribes before the reply is sent. Otherwise a work queue would hand over the next job. */
static void stop_after_signal(struct responder *r)
{
    if (interrupt_received())
        listen_take_no_more(&r->link.connection);
}

/* Publishes the output of the command or, if it fails, the reason in the headers that microservices
 * use. */
static enum connection_result
answer_with_command(struct responder *r, const struct nats_message *request, struct outgoing reply)
{
    struct args_list headers = *reply.headers;
    struct shell_command command = {
        .command = r->command.len > 0 ? buffer_bytes(&r->command).data : r->options->command,
        .subject = request->subject.data,
        .payload = request->payload,
        .needs_body_variable = r->uses_request,
        .timeout_ms = r->options->command_timeout_ms,
        .output.max = (size_t)r->link.connection.client.info.max_payload,
    };
    const char *error = command.error;
    char header[SHELL_COMMAND_ERROR_SIZE + 32];
    uint64_t begun_ns = clock_now_ns();
    enum connection_result s;

    for (shell_command_start(&command); command.is_running;) {
        stop_after_signal(r);
        loop_run(loop_after(INTERRUPT_POLL_MS));
    }
    stop_after_signal(r);
    if (*error != '\0') {
        report_error("%s", error);
        snprintf(header, sizeof header, "Nats-Service-Error: %s", error);
        if (headers.count > ARGS_LIST_MAX - 2)
            headers.count = ARGS_LIST_MAX - 2;
        headers.items[headers.count++] = header;
        headers.items[headers.count++] = "Nats-Service-Error-Code: 500";
    }
    micro_service_count(&r->service, clock_now_ns() - begun_ns, *error != '\0' ? error : NULL);
    reply.headers = &headers;
    reply.payload = buffer_bytes(&command.output);
    s = wait_for_server(r) ? outgoing_publish(&r->link.connection, &reply, (struct bytes){})
                           : CONNECTION_LOST;
    shell_command_fini(&command);
    return s;
}

static enum connection_result answer(struct responder *r, const struct nats_message *request)
{
    struct outgoing reply = r->message.out;
    uint64_t begun_ns = clock_now_ns();
    enum connection_result s;

    reply.subject = request->reply.data;
    if (r->options->command != NULL)
        return answer_with_command(r, request, reply);
    if (r->options->is_echo)
        reply.payload = request->payload;
    s = outgoing_publish(&r->link.connection, &reply,
                         r->options->is_echo ? request->headers : (struct bytes){});
    micro_service_count(&r->service, clock_now_ns() - begun_ns,
                        s != CONNECTION_OK ? connection_explain(&r->link.connection, s) : NULL);
    return s;
}

static bool answer_request(const struct inbox_message *message, uint64_t number, void *arg)
{
    const struct nats_message *request = &message->parts;
    struct responder *r = arg;
    enum connection_result s;

    if (!output_message(&(struct output_message){.parts = request, .number = number, .rtt_ms = -1}))
        return false;
    if (request->reply.len == 0) {
        r->unanswerable_count++;
        return true;
    }
    delay_reply(r);
    stop_after_signal(r);
    if (!wait_for_server(r) || !fill_reply(r, request->payload)) {
        r->failed_count++;
        return true;
    }
    s = answer(r, request);
    if (s != CONNECTION_OK) {
        connection_failed(&r->link.connection, s, "reply");
        r->failed_count++;
        /* other requests may still be answered */
        return !connection_has_ended(&r->link.connection);
    }
    r->answered_count++;
    return true;
}

/* Instances of a service or of a command share the requests. */
static const char *choose_queue(const struct reply_options *o)
{
    return o->queue == NULL && (o->service != NULL || o->command != NULL) ? MICRO_SERVICE_QUEUE
                                                                          : o->queue;
}

static enum command_status start_service(struct responder *r)
{
    const struct reply_options *o = r->options;

    r->service.options = (struct micro_service_options){
        .name = o->service,
        .description = o->description != NULL ? o->description : "",
        .version = NATTER_RELEASE,
        .subject = o->subject,
        .queue = choose_queue(o),
    };
    if (o->service != NULL && !micro_service_start(&r->link, &r->service))
        return connection_failed(&r->link.connection, CONNECTION_NO_MEMORY, "start the service");
    return COMMAND_DONE;
}

/* Waits until the server has received all replies. After a signal the server may be gone, as after "kill $(jobs -p)":
 * then nobody waits for them. */
static enum command_status confirm_replies(struct responder *r)
{
    if (!interrupt_received())
        return connection_confirm(&r->link.connection, CONNECTION_TIMEOUT_MS);
    connection_flush(&r->link.connection, CONNECTION_TIMEOUT_MS);
    return connection_was_denied(&r->link.connection) ? COMMAND_FAILED : COMMAND_DONE;
}

/* The listener reports a denied subscription. */
static void report_refused_reply(void *, const char *text)
{
    if (!nats_client_denies_subscription(text))
        report_error("the server refused: %s", text);
}

static enum command_status answer_requests(struct responder *r)
{
    const struct reply_options *o = r->options;
    const struct args_list subjects = {.items = {o->subject}, .count = 1};
    enum command_status status = daemon_connect_to_node(
        &r->link.connection, &o->common, "natter reply", CONNECTION_TO_LISTEN, o->timeout_ms);

    if (status != COMMAND_DONE)
        return status;
    r->link.connection.hooks.on_denial = report_refused_reply;
    if (o->timeout_ms > 0)
        r->deadline_ns = clock_now_ns() + (uint64_t)o->timeout_ms * CLOCK_NS_PER_MS;
    status = start_service(r);
    if (status == COMMAND_DONE) {
        status = listen_run(&r->link.connection,
                            &(struct listen_options){.subjects = &subjects,
                                                     .queue = choose_queue(o),
                                                     .count = o->count,
                                                     .timeout_ms = o->timeout_ms},
                            answer_request, r);
    }
    if (status == COMMAND_DONE && r->answered_count > 0)
        status = confirm_replies(r);
    if (r->unanswerable_count > 0) {
        report_error("%" PRIu64 " message%s did not ask for a reply", r->unanswerable_count,
                     REPORT_PLURAL(r->unanswerable_count));
        if (o->count > 0)
            status = COMMAND_FAILED;
    }
    if (r->failed_count > 0) {
        report_error("%" PRIu64 " request%s not answered", r->failed_count,
                     r->failed_count == 1 ? " was" : "s were");
        if (status == COMMAND_DONE)
            status = COMMAND_FAILED;
    }
    connection_close(&r->link.connection);
    return status;
}

/* There is only one source of replies. */
static bool check_payload(const struct reply_options *o)
{
    if (o->is_echo && o->command != NULL)
        report_error("use either --echo or --command, not both");
    else if (o->is_echo && o->payload != NULL)
        report_error("--echo replies with the request's payload; remove '%.60s'", o->payload);
    else if (o->command != NULL && o->payload != NULL)
        report_error("--command replies with its output; remove '%.60s'", o->payload);
    else
        return true;
    return false;
}

static enum command_status run_reply(const void *options)
{
    const struct reply_options *o = options;
    struct responder r = {.options = o,
                          .message = {.options = o->templates, .is_input = o->payload == NULL}};
    enum command_status status;

    if (!outgoing_check_subject("subject", o->subject, OUTGOING_TO_SUBSCRIBE) ||
        (o->queue != NULL && !outgoing_check_queue(o->queue)) ||
        !outgoing_check_headers(&o->headers) ||
        (o->service != NULL && !micro_service_check_name("--service", o->service)) ||
        !check_payload(o))
        return COMMAND_USAGE;
    if (!o->is_echo && o->command == NULL && !payload_read(&r.payload, o->payload))
        return COMMAND_FAILED;
    buffer_init(&r.command, PAYLOAD_BYTES_MAX);
    random_init(&r.random, clock_wall_ns());
    status = fill_reply(&r, bytes_of_str("")) ? answer_requests(&r) : COMMAND_USAGE;
    buffer_fini(&r.command);
    template_fini(&r.message);
    buffer_fini(&r.payload);
    return status;
}

static const struct reply_options defaults = {.command_timeout_ms = 30000};

#define FIELD(name) offsetof(struct reply_options, name)

static const struct args_option own_options[] = {
    {'e', "echo", NULL, ARGS_FLAG, 0, FIELD(is_echo),
     "send the request's payload and headers back"},
    {0, "command", "COMMAND", ARGS_TEXT, 0, FIELD(command),
     "run this for each request, and reply with its output"},
    {0, "command-timeout", "DURATION", ARGS_DURATION, 0, FIELD(command_timeout_ms),
     "kill the command after this time"},
    {0, "service", "NAME", ARGS_TEXT, 0, FIELD(service), "run as a microservice with this name"},
    {0, "description", "TEXT", ARGS_TEXT, 0, FIELD(description), "description of the service"},
    {'H', "header", "KEY:VALUE", ARGS_LIST, 0, FIELD(headers),
     "add a header to each reply; may be repeated"},
    {'q', "queue", "NAME", ARGS_TEXT, 0, FIELD(queue),
     "join a queue group; each request goes to one member"},
    {0, "sleep", "DURATION", ARGS_DURATION, 0, FIELD(sleep_ms),
     "delay each reply by a random time up to this"},
    TEMPLATE_ROWS(FIELD(templates)),
    {'n', "count", "N", ARGS_NUMBER, 1, FIELD(count), "exit after N requests"},
    {'t', "timeout", "DURATION", ARGS_DURATION, 0, FIELD(timeout_ms), "exit after this time"},
};

static const struct args_group own_group = ARGS_GROUP("Options", own_options);

const struct command command_reply = {
    .name = "reply",
    .summary = "reply to requests",
    .details =
        "Prints and answers requests until Ctrl-C, --count or --timeout. It misses no\n"
        "request after it has printed \"listening on SUBJECT\" on standard error. If the\n"
        "connection is lost, it reconnects.\n"
        "\n"
        "--command runs a shell command, one request after another. It gets the payload\n"
        "on standard input and in NATS_REQUEST_BODY, the subject in NATS_REQUEST_SUBJECT,\n"
        "and the subject's tokens as $1, $2 and so on. Start several to share the\n"
        "requests. With --service, 'natter service' and 'nats micro' list them.\n"
        "With --queue it is a worker of a work queue. After Ctrl-C or SIGTERM it\n"
        "unsubscribes, and still answers the requests that it has received.\n"
        "\n"
        "Messages that do not ask for a reply are printed and counted, and make --count\n"
        "exit with status 1.\n"
        "\n"
        "Headers, PAYLOAD and --command may contain templates. Standard input is sent as\n"
        "it is, unless you add --templates.\n"
        "\n" TEMPLATE_HELP "  {{Request}}         the payload of the request; not in headers\n"
        "  {{0}}, {{1}} ...    in --command: the subject's tokens, like $1, $2 ...\n"
        "\n"
        "In --command, each of the last two is one word. The sender chooses it, so do not\n"
        "put it into text that is run as code, as by eval, sh -c, ssh or $(( )).\n"
        "A payload with a NUL or above 100,000 bytes is only on standard input. Then\n"
        "NATS_REQUEST_BODY is not set, and a command with {{Request}} fails.\n",
    .examples = "  natter reply help.me 'coming'\n"
                "  natter reply 'echo.>' --echo --queue echoes\n"
                "  natter reply 'disk.*' --command 'df -h \"/$2\"'\n"
                "  natter reply upper --command 'tr a-z A-Z' --service shout\n"
                "  natter reply config.get --count 1 < config.json\n",
    .groups = {&own_group, &command_output_group, &command_connection_group,
               &command_discovery_group, &command_common_group},
    .operands = {{"SUBJECT", true, FIELD(subject), "for example time.now, or 'echo.>'"},
                 {"PAYLOAD", false, FIELD(payload), "the reply (default: standard input)"}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct reply_options),
    .run = run_reply,
};
