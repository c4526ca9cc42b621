/* quantity: formats times and sizes for people, such as "3m5s" and "12.4 MB".
 *
 * Threads   Any. */
#ifndef NATTER_CLI_BASE_QUANTITY_H
#define NATTER_CLI_BASE_QUANTITY_H

#include "lib/base/bytes.h"

#define QUANTITY_SIZE 64 /* enough for any of them, including the NUL */

/* Writes the two largest units, rounded down: "0s", "250ms", "42s", "3m5s", "2h14m", "12d4h".
 * Negative times, which different clocks can cause, become "0s". */
void quantity_write_duration(char out[QUANTITY_SIZE], int64_t ms);

/* "812 B", "12.4 MB", "124 MB"; 1 kB is 1000 bytes */
void quantity_write_bytes(char out[QUANTITY_SIZE], uint64_t bytes);

/* "812", "1,234,567" */
void quantity_write_count(char out[QUANTITY_SIZE], uint64_t count);

/* "0.031 ms", "12.40 ms", "250.0 ms": always the same unit, so that they are easy to compare */
void quantity_write_latency(char out[QUANTITY_SIZE], uint64_t ns);

#endif
