/* natter bench pub, sub, request: measures how fast a server is. */
#include "cli/base/interrupt.h"
#include "cli/base/report.h"
#include "cli/client/outgoing.h"
#include "cli/commands/bench/bench_result.h"
#include "cli/commands/bench/load_target.h"
#include "cli/commands/bench/progress.h"
#include "cli/load/exchange.h"
#include "cli/load/flow.h"
#include "cli/load/frame.h"
#include "cli/load/receivers.h"
#include "cli/load/stamp.h"
#include "lib/base/clock.h"

#include <assert.h>
#include <string.h>

#define CLIENTS_MAX 5000
#define MESSAGES_DEFAULT 100000

struct bench_options {
    struct command_common common;
    const char *subject;
    const char *queue;
    const char *earlier; /* name of a file */
    uint32_t clients;
    uint32_t messages; /* 0: not given */
    uint32_t payload_bytes;
    uint32_t rate;
    uint32_t responders;
    uint32_t outstanding;
    int64_t duration_ms;
    bool has_no_progress;
};
static_assert(offsetof(struct bench_options, common) == 0, "common comes first");

struct bench {
    const struct bench_options *options;
    struct load_target target;
    struct progress progress;
    json_t *earlier;
};

/* How many messages to wait for; 0: until --duration. */
static uint64_t messages_of(const struct bench_options *o)
{
    return o->messages == 0 && o->duration_ms == 0 ? MESSAGES_DEFAULT : o->messages;
}

static bool check_options(const struct bench_options *o, enum outgoing_subject_use use)
{
    if (!outgoing_check_subject("subject", o->subject, use) ||
        (o->queue != NULL && !outgoing_check_queue(o->queue)))
        return false;
    if (strlen(o->subject) >= FRAME_SUBJECT_MAX)
        return report_error("the subject is longer than %d characters", FRAME_SUBJECT_MAX - 1);
    if (o->clients > CLIENTS_MAX || o->responders > CLIENTS_MAX)
        return report_error("at most %d clients are possible", CLIENTS_MAX);
    if (o->messages > 0 && o->duration_ms > 0)
        return report_error("use either --msgs or --duration, not both");
    return true;
}

/* Connects, and lets <measure> run the benchmark. */
static enum command_status run_bench(const struct bench_options *o, enum outgoing_subject_use use,
                                     enum command_status (*measure)(struct bench *b))
{
    struct bench b = {.options = o};
    json_auto_t *earlier = NULL;
    enum command_status status;
    long long max;

    if (!check_options(o, use) ||
        (o->earlier != NULL && (earlier = bench_result_read(o->earlier)) == NULL))
        return COMMAND_USAGE;
    b.earlier = earlier;
    status = load_target_open(&b.target, &o->common, "natter bench");
    if (status != COMMAND_DONE)
        return status;
    interrupt_catch();
    max = b.target.info.max_payload;
    if (o->payload_bytes > max)
        report_error("the server accepts at most %lld bytes in a message", max);
    status = o->payload_bytes > max ? COMMAND_FAILED : measure(&b);
    load_target_close(&b.target);
    return status;
}

/* Draws bars in which each client has its share of the messages. */
static void start_progress(struct bench *b, uint64_t messages_of_each)
{
    const struct bench_options *o = b->options;

    progress_init(&b->progress, o->clients, messages_of_each, o->duration_ms,
                  o->common.is_quiet || o->has_no_progress);
}

/* Completes and prints the result, and returns the exit status. <wanted>: the messages of a whole run. */
static enum command_status finish_bench(struct bench *b, struct bench_result *result,
                                        uint64_t wanted)
{
    result->subject = b->options->subject;
    result->clients = b->options->clients;
    result->payload_bytes = b->options->payload_bytes;
    if (result->bytes == 0)
        result->bytes = result->messages * result->payload_bytes;
    bench_result_print(result, &b->target, b->earlier);
    return result->messages < wanted && interrupt_received() ? interrupt_status() : COMMAND_DONE;
}

/* --- bench pub -------------------------------------------------------------------------------- */

static uint64_t published(const void *arg, unsigned index)
{
    return flow_published(arg, index);
}

static bool show_publishers(const struct flow *flow, void *arg)
{
    progress_draw(arg, published, flow);
    return !interrupt_received();
}

static enum command_status measure_pub(struct bench *b)
{
    const struct bench_options *o = b->options;
    uint64_t messages = messages_of(o);
    struct bench_result shown = {.benchmark = "pub", .verb = "published", .noun = "message"};
    struct flow_result result;
    struct flow *flow = flow_open(&(struct flow_options){
        .broker = b->target.broker,
        .far = b->target.broker,
        .publishers = o->clients,
        .size = o->payload_bytes,
        .subject = o->subject,
        .rate = o->rate,
        .has_stamps = o->payload_bytes >= STAMP_LEN,
        .on_progress = show_publishers,
        .progress_arg = &b->progress,
    });

    start_progress(b, messages / o->clients);
    result = flow_run(flow, (uint64_t)o->duration_ms, messages);
    progress_finish(&b->progress, published, flow);
    flow_close(flow);
    shown.messages = result.published;
    shown.ns = result.ns;
    return finish_bench(b, &shown, messages);
}

static enum command_status run_pub(const void *options)
{
    return run_bench(options, OUTGOING_TO_PUBLISH, measure_pub);
}

/* --- bench sub -------------------------------------------------------------------------------- */

static uint64_t received(const void *arg, unsigned index)
{
    return receivers_received(arg, index);
}

static void report_ready(void *arg)
{
    const struct bench *b = arg;

    report_notice("listening on %s; start 'natter bench pub' now", b->options->subject);
}

static bool is_over(const struct bench *b)
{
    return interrupt_received() || (b->progress.limit_ns > 0 &&
                                    clock_now_ns() - b->progress.begun_ns >= b->progress.limit_ns);
}

/* The clock starts with the first message. */
static bool show_subscribers(const struct receivers *receivers, void *arg)
{
    struct bench *b = arg;
    uint64_t sum = 0;

    for (unsigned i = 0; i < b->options->clients; i++)
        sum += receivers_received(receivers, i);
    if (sum == 0)
        b->progress.begun_ns = clock_now_ns();
    else
        progress_draw(&b->progress, received, receivers);
    return !is_over(b);
}

static enum command_status measure_sub(struct bench *b)
{
    const struct bench_options *o = b->options;
    uint64_t messages = messages_of(o);
    struct bench_result shown = {.benchmark = "sub", .verb = "received", .noun = "message"};
    struct receivers_result result;
    enum command_status status;
    struct receivers *receivers = receivers_open(&(struct receivers_options){
        .broker = b->target.broker,
        .count = o->clients,
        .subject = o->subject,
        .queue = o->queue,
        .on_ready = report_ready,
        .on_progress = show_subscribers,
        .progress_arg = b,
    });

    start_progress(b, o->queue != NULL ? messages / o->clients : messages);
    result = receivers_run(receivers, messages);
    if (result.messages > 0)
        progress_finish(&b->progress, received, receivers);
    shown.messages = result.messages;
    shown.bytes = result.bytes;
    shown.ns = result.ns;
    shown.latency = result.latency;
    status = finish_bench(b, &shown, o->queue != NULL ? messages : messages * o->clients);
    receivers_close(receivers);
    return status;
}

static enum command_status run_sub(const void *options)
{
    return run_bench(options, OUTGOING_TO_SUBSCRIBE, measure_sub);
}

/* --- bench request ---------------------------------------------------------------------------- */

static uint64_t replied(const void *arg, unsigned index)
{
    return exchange_replies(arg, index);
}

static bool show_requesters(const struct exchange *exchange, void *arg)
{
    progress_draw(arg, replied, exchange);
    return !interrupt_received();
}

static enum command_status measure_request(struct bench *b)
{
    const struct bench_options *o = b->options;
    uint64_t messages = messages_of(o);
    struct bench_result shown = {.benchmark = "request", .verb = "answered", .noun = "request"};
    enum command_status status = COMMAND_NO_RESPONDERS;
    struct exchange_result result;
    struct exchange *exchange = exchange_open(&(struct exchange_options){
        .broker = b->target.broker,
        .far = b->target.broker,
        .inbox_prefix = b->target.inbox_prefix,
        .requesters = o->clients,
        .responders = o->responders,
        .outstanding = o->outstanding,
        .size = o->payload_bytes,
        .subject = o->subject,
        .rate = o->rate,
        .on_progress = show_requesters,
        .progress_arg = &b->progress,
    });

    start_progress(b, messages / o->clients);
    result = exchange_run(exchange, (uint64_t)o->duration_ms, messages);
    if (result.has_no_responders) {
        report_error("no subscribers for '%s'; --responders 1 starts one", o->subject);
    } else {
        progress_finish(&b->progress, replied, exchange);
        shown.messages = result.replies;
        shown.ns = result.ns;
        shown.latency = result.latency;
        status = finish_bench(b, &shown, messages);
    }
    exchange_close(exchange);
    return status;
}

static enum command_status run_request(const void *options)
{
    return run_bench(options, OUTGOING_TO_PUBLISH, measure_request);
}

/* --- the commands ----------------------------------------------------------------------------- */

#define FIELD(name) offsetof(struct bench_options, name)

#define CLIENTS_ROW {'c', "clients", "N", ARGS_NUMBER, 1, FIELD(clients), "number of connections"}
#define DURATION_ROW                                                                               \
    {'d', "duration", "DURATION", ARGS_DURATION, 0, FIELD(duration_ms), "duration of the benchmark"}
#define SIZE_ROW                                                                                   \
    {0, "size", "BYTES", ARGS_SIZE, 0, FIELD(payload_bytes), "size of each payload, such as 64kb"}

static const struct args_option pub_rows[] = {
    CLIENTS_ROW,
    {'n', "msgs", "N", ARGS_NUMBER, 1, FIELD(messages),
     "total messages across all clients (default 100,000)"},
    DURATION_ROW,
    SIZE_ROW,
    {'r', "rate", "N", ARGS_NUMBER, 1, FIELD(rate),
     "total messages per second across all clients\n(default: unlimited)"},
};
static const struct args_group pub_group = ARGS_GROUP("Load", pub_rows);

static const struct args_option sub_rows[] = {
    CLIENTS_ROW,
    {'n', "msgs", "N", ARGS_NUMBER, 1, FIELD(messages),
     "messages per client, or in total with --queue\n(default 100,000)"},
    {'d', "duration", "DURATION", ARGS_DURATION, 0, FIELD(duration_ms),
     "duration, counted from the first message"},
    {'q', "queue", "NAME", ARGS_TEXT, 0, FIELD(queue), "all clients join this queue group"},
};
static const struct args_group sub_group = ARGS_GROUP("Load", sub_rows);

static const struct args_option request_rows[] = {
    CLIENTS_ROW,
    {'n', "msgs", "N", ARGS_NUMBER, 1, FIELD(messages),
     "total requests across all clients (default 100,000)"},
    DURATION_ROW,
    SIZE_ROW,
    {'r', "rate", "N", ARGS_NUMBER, 1, FIELD(rate),
     "total requests per second across all clients\n(default: unlimited)"},
    {0, "outstanding", "N", ARGS_NUMBER, 1, FIELD(outstanding), "requests in flight per client"},
    {0, "responders", "N", ARGS_NUMBER, 1, FIELD(responders),
     "also start N responders; by default, a service\nmust already be running"},
};
static const struct args_group request_group = ARGS_GROUP("Load", request_rows);

static const struct args_option result_rows[] = {
    {'j', "json", NULL, ARGS_FLAG, 0, offsetof(struct command_common, is_json),
     "print the result as one line of JSON"},
    {0, "compare", "FILE", ARGS_TEXT, 0, FIELD(earlier),
     "show the change since an earlier result; FILE is the\noutput of --json"},
    {0, "no-progress", NULL, ARGS_FLAG, 0, FIELD(has_no_progress), "do not show progress bars"},
};
static const struct args_group result_group = ARGS_GROUP("Result", result_rows);

static const struct bench_options defaults = {.clients = 1, .payload_bytes = 128, .outstanding = 1};
static const struct bench_options sub_defaults = {.clients = 1};

const struct command command_bench_pub = {
    .name = "bench pub",
    .peer = COMMAND_OF_SERVER,
    .summary = "publish as fast as the server reads",
    .details = "The measurement ends when the server has read all messages. To measure delivery\n"
               "and latency too, start 'natter bench sub SUBJECT' first.\n",
    .examples = "  natter bench pub orders --clients 4 --size 1kb\n"
                "  natter bench pub orders --duration 10s --rate 50000\n"
                "  natter bench pub orders --json >before.json\n"
                "  natter bench pub orders --compare before.json\n",
    .groups = {&pub_group, &result_group, &command_common_group},
    .operands = {{"SUBJECT", true, FIELD(subject), "the subject to publish to"}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct bench_options),
    .run = run_pub,
};

const struct command command_bench_sub = {
    .name = "bench sub",
    .peer = COMMAND_OF_SERVER,
    .summary = "receive as fast as the server delivers",
    .details = "Measures from the first message to the last. Latency is reported for messages\n"
               "from 'natter bench pub' on the same machine. At full speed it is dominated by\n"
               "queueing, so limit the publisher with --rate to measure it.\n",
    .examples = "  natter bench sub orders --clients 10\n"
                "  natter bench sub 'orders.>' --clients 4 --queue workers --duration 10s\n",
    .groups = {&sub_group, &result_group, &command_common_group},
    .operands = {{"SUBJECT", true, FIELD(subject), "for example orders, or 'orders.>'"}},
    .defaults = &sub_defaults,
    .options_bytes = sizeof(struct bench_options),
    .run = run_sub,
};

const struct command command_bench_request = {
    .name = "bench request",
    .alias = "req",
    .peer = COMMAND_OF_SERVER,
    .summary = "measure request-reply throughput and latency",
    .details = "Measures a service that answers SUBJECT or, with --responders, the server alone.\n",
    .examples = "  natter bench request orders.total --clients 10\n"
                "  natter bench request test --responders 2 --rate 1000 --duration 10s\n",
    .groups = {&request_group, &result_group, &command_common_group},
    .operands = {{"SUBJECT", true, FIELD(subject), "the subject to send to"}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct bench_options),
    .run = run_request,
};
