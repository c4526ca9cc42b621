#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/load/fail.h"
#include "cli/load/flow.h"
#include "lib/base/clock.h"
#include "tests/bench/many.h"
#include "tests/bench/modes.h"

/* Deliveries; without subscribers, published messages. */
static uint64_t message_count(const struct flow_result *result)
{
    return result->delivered > 0 ? result->delivered : result->published;
}

static double rate(const struct flow_result *result)
{
    if (result->ns == 0 || message_count(result) == 0)
        fail("nothing was measured");
    return (double)message_count(result) * 1e9 / (double)result->ns;
}

static struct flow_result warm_and_run(struct flow *flow, const struct load_options *options)
{
    if (options->numbers[LOAD_WARMUP_MS] > 0)
        flow_run(flow, options->numbers[LOAD_WARMUP_MS], 0);
    return flow_run(flow, options->numbers[LOAD_DURATION_MS], options->numbers[LOAD_COUNT]);
}

void mode_flow(const struct load_options *options)
{
    struct flow *flow = load_open_flow(options);
    struct flow_result result = warm_and_run(flow, options);

    printf("published=%" PRIu64 " delivered=%" PRIu64 " seconds=%.3f rate=%.0f cpu_ns=%.2f "
           "broker_load=%.2f own_load=%.2f\n",
           result.published, result.delivered, (double)result.ns / 1e9, rate(&result),
           (double)result.broker_cpu_ns / (double)message_count(&result),
           (double)result.broker_cpu_ns / (double)result.ns,
           (double)result.own_cpu_ns / (double)result.ns);
    flow_close(flow);
}

void mode_steps(const struct load_options *options)
{
    struct flow *flow = load_open_flow(options);
    uint64_t duration_ms;
    uint64_t count;
    char step[8];

    printf("ready\n");
    while (fflush(stdout) == 0 &&
           scanf("%7s %" SCNu64 " %" SCNu64, step, &duration_ms, &count) == 3) {
        struct flow_result result = strcmp(step, "flood") == 0
                                        ? flow_flood(flow, duration_ms, count)
                                        : flow_run(flow, duration_ms, count);

        printf("published=%" PRIu64 " delivered=%" PRIu64 " ns=%" PRIu64 "\n", result.published,
               result.delivered, result.ns);
    }
    flow_close(flow);
}

void mode_beside(const struct load_options *options)
{
    struct flow *flow = load_open_flow(options);
    struct flow_result alone = warm_and_run(flow, options);
    struct flow_result beside;
    struct peer crowd;

    peer_open(&crowd, "crowd", &options->broker);
    many_subscribe(&crowd, 1, options->numbers[LOAD_SUBSCRIPTIONS], 1);
    beside = warm_and_run(flow, options);
    peer_sync(&crowd); /* checks that its connection and subscriptions still exist */
    printf("alone_rate=%.0f rate=%.0f kept=%.4f\n", rate(&alone), rate(&beside),
           rate(&beside) / rate(&alone));
    peer_abort(&crowd);
    flow_close(flow);
}

static int compare_doubles(const void *left, const void *right)
{
    const double *a = left;
    const double *b = right;

    return (*a > *b) - (*a < *b);
}

static double median(double *values, size_t count)
{
    qsort(values, count, sizeof *values, compare_doubles);
    return (values[count / 2] + values[(count - 1) / 2]) / 2;
}

/* Results without and with a user, one for each round. */
struct series {
    double *rates;
    double *costs_ns; /* the broker's CPU time for each message */
};

static void run_as(unsigned user, struct load_options options, struct series *series, size_t round)
{
    struct flow_result result;
    struct flow *flow;

    load_log_in(&options.broker, user);
    load_log_in(&options.far, user);
    flow = load_open_flow(&options);
    result = warm_and_run(flow, &options);
    flow_close(flow);
    series->rates[round] = rate(&result);
    series->costs_ns[round] = (double)result.broker_cpu_ns / (double)message_count(&result);
}

void mode_as(const struct load_options *options)
{
    size_t rounds = (size_t)options->numbers[LOAD_ROUNDS];
    unsigned user = (unsigned)options->numbers[LOAD_USER];
    struct series series[2];

    if (rounds == 0 || user == 0)
        fail("as needs --user and at least one round");
    for (size_t i = 0; i < 2; i++) {
        series[i].rates = must_alloc(rounds, sizeof(double));
        series[i].costs_ns = must_alloc(rounds, sizeof(double));
    }
    for (size_t round = 0; round < rounds; round++) {
        for (size_t turn = 0; turn < 2; turn++) {
            size_t i = (round + turn) % 2; /* the order alternates */
            run_as(i == 0 ? 0 : user, *options, &series[i], round);
        }
    }
    double plain_rate = median(series[0].rates, rounds);
    double plain_ns = median(series[0].costs_ns, rounds);
    double user_rate = median(series[1].rates, rounds);
    double user_ns = median(series[1].costs_ns, rounds);
    printf("plain_rate=%.0f rate=%.0f kept=%.4f plain_cpu_ns=%.2f cpu_ns=%.2f cpu_kept=%.4f\n",
           plain_rate, user_rate, user_rate / plain_rate, plain_ns, user_ns,
           user_ns > 0 ? plain_ns / user_ns : 0);
    for (size_t i = 0; i < 2; i++) {
        free(series[i].rates);
        free(series[i].costs_ns);
    }
}
