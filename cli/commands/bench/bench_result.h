/* bench_result: the result of `natter bench`, as text and as JSON.
 *
 *     {"benchmark": "request", "messages": 100000, "messages_per_second": 48211.3, ...,
 *      "latency_us": {"p50": 61.4, "p90": 80.9, "p99": 131.1, "p999": 401.4}}
 *
 * A file with an earlier result can be compared with.
 *
 * Threads   The main thread. */
#ifndef NATTER_CLI_COMMANDS_BENCH_BENCH_RESULT_H
#define NATTER_CLI_COMMANDS_BENCH_BENCH_RESULT_H

#include "cli/commands/bench/load_target.h"
#include "cli/load/histogram.h"

#include <jansson.h>

struct bench_result {
    const char *benchmark; /* "pub", "sub" or "request" */
    const char *verb;      /* "published", "received" ... */
    const char *noun;      /* "message" or "request" */
    const char *subject;
    uint32_t clients;
    uint32_t payload_bytes; /* 0: unknown */
    uint64_t messages;
    uint64_t bytes; /* of all payloads */
    uint64_t ns;
    const struct histogram *latency; /* NULL or empty: not measured */
};

/* Reads an earlier result, which --json has written. NULL after reporting the error. */
json_t *bench_result_read(const char *file);

/* Prints the result as JSON, or as text with the difference to <earlier>, which may be NULL. */
void bench_result_print(const struct bench_result *result, const struct load_target *target,
                        const json_t *earlier);

#endif
