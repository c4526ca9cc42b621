/* stamp: the time in a message's payload, from which the receiver computes its latency.
 *
 *     @7d0c5b1e:00004c1f2a9b3d10       the machine, and its monotonic clock in nanoseconds
 *
 * Other machines have other clocks, so a stamp is only valid on the machine that wrote it.
 *
 * Threads  Any. */
#ifndef NATTER_CLI_LOAD_STAMP_H
#define NATTER_CLI_LOAD_STAMP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define STAMP_LEN 26

/* Writes STAMP_LEN bytes, without a NUL. */
void stamp_write(char *payload, uint64_t now_ns);

/* Reads a stamp of this machine at the start of a payload. False: there is none. */
bool stamp_read(const char *payload, size_t len, uint64_t *sent_ns);

#endif
