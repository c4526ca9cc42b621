/* clock: monotonic time and wall-clock time, in nanoseconds.
 *
 * Use monotonic time for deadlines and intervals, and wall-clock time for displayed timestamps. The
 * broker calls neither: it receives the time as an argument.
 *
 * Threads    Any. */
#ifndef NATTER_LIB_BASE_CLOCK_H
#define NATTER_LIB_BASE_CLOCK_H

#include <stdint.h>
#include <sys/types.h>

#define CLOCK_NS_PER_US UINT64_C(1000)
#define CLOCK_NS_PER_MS UINT64_C(1000000)
#define CLOCK_NS_PER_SEC UINT64_C(1000000000)

uint64_t clock_now_ns(void);  /* monotonic, from an arbitrary start */
uint64_t clock_wall_ns(void); /* since 1970-01-01 UTC */

/* The CPU time that this thread has used. It takes a system call. */
uint64_t clock_thread_ns(void);

/* Reads any clock of the system; 0 if it does not exist. */
uint64_t clock_read_ns(clockid_t id);

/* Writes a wall-clock time as RFC 3339 in UTC with milliseconds: "2026-11-30T22:55:26.123Z", and a NUL. */
#define CLOCK_TEXT_SIZE sizeof "2026-11-30T22:55:26.123Z"
void clock_write(uint64_t wall_ns, char out[CLOCK_TEXT_SIZE]);

#endif
