/* fail: ends the process when a measurement is invalid.
 *
 * A disconnected subscriber, a lost message or a broker that does not answer makes figures meaningless, so the program
 * prints the reason to stderr and exits with status 1.
 *
 * Threads  Any. */
#ifndef NATTER_CLI_LOAD_FAIL_H
#define NATTER_CLI_LOAD_FAIL_H

/* Prints the reason instead of fail(). Set it before the first thread starts. */
extern void (*fail_reporter)(const char *reason);

/* Prints the message and exits. */
__attribute__((format(printf, 1, 2), noreturn)) void fail(const char *format, ...);

/* The same, followed by the description of errno. */
__attribute__((format(printf, 1, 2), noreturn)) void fail_errno(const char *format, ...);

/* Allocates zeroed memory. Fails instead of returning NULL. */
__attribute__((malloc)) void *must_alloc(unsigned long count, unsigned long size);

#endif
