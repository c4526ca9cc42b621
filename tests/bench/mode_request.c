#include <inttypes.h>
#include <stdio.h>

#include "cli/load/exchange.h"
#include "cli/load/fail.h"
#include "tests/bench/modes.h"
#include "tests/bench/probe.h"

void mode_request(const struct load_options *options)
{
    struct exchange *exchange = exchange_open(&(struct exchange_options){
        .broker = options->broker,
        .far = options->far,
        .is_across = load_is_across(options),
        .requesters = (unsigned)options->numbers[LOAD_PAIRS],
        .responders = (unsigned)options->numbers[LOAD_PAIRS],
        .outstanding = (unsigned)options->numbers[LOAD_OUTSTANDING],
        .size = (size_t)options->numbers[LOAD_SIZE],
    });
    struct exchange_result result;
    uint64_t cpu_ns;

    exchange_run(exchange, options->numbers[LOAD_WARMUP_MS], 0);
    cpu_ns = probe_cpu_ns(options);
    result = exchange_run(exchange, options->numbers[LOAD_DURATION_MS], 0);
    cpu_ns = probe_cpu_ns(options) - cpu_ns;
    if (result.replies == 0 || result.has_no_responders)
        fail("nothing was measured");

    printf("requests=%" PRIu64 " rate=%.0f cpu_ns=%.0f p50_ns=%" PRIu64 " p90_ns=%" PRIu64
           " p99_ns=%" PRIu64 "\n",
           result.replies, (double)result.replies * 1e9 / (double)result.ns,
           (double)cpu_ns / (double)result.replies, histogram_quantile(result.latency, 500),
           histogram_quantile(result.latency, 900), histogram_quantile(result.latency, 990));
    exchange_close(exchange);
}
