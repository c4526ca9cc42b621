/* quantity: formats human-readable times and sizes, such as "3m5s" and "12.4 MB".
 *
 * Threads   Any. */
#ifndef NATTER_CLI_BASE_QUANTITY_H
#define NATTER_CLI_BASE_QUANTITY_H

#include "lib/base/bytes.h"

/* Pass quantity_bytes(n).text to a function. It is valid only until the end of that statement. */
struct quantity {
    char text[64];
};

/* The two largest units, rounded down: "0s", "250ms", "42s", "3m5s", "2h14m", "12d4h".
 * Negative times, which different clocks can cause, become "0s". */
struct quantity quantity_duration(int64_t ms);

/* "812 B", "12.4 MB", "124 MB"; 1 kB is 1000 bytes */
struct quantity quantity_bytes(uint64_t bytes);

/* "812", "1,234,567" */
struct quantity quantity_count(uint64_t count);

/* "0.031 ms", "12.40 ms", "250.0 ms": always the same unit, so that they are easy to compare */
struct quantity quantity_latency(uint64_t ns);

#endif
