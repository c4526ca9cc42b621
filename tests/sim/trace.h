/* trace: a log of the simulation's events, to debug a failing seed.
 *
 * A ring keeps the last lines. When a run fails, they are printed with the command that repeats it. Failures end the
 * process: sim_fail(), or a failed assertion in any code, which prints the trace too.
 *
 * Threads  One. Each process has one trace at a time. */
#ifndef NATTER_TESTS_SIM_TRACE_H
#define NATTER_TESTS_SIM_TRACE_H

#include <stdbool.h>
#include <stdint.h>

#define SIM_TRACE_LINES 400
#define SIM_TRACE_LINE 160

struct sim_trace {
    const uint64_t *now_ns; /* virtual time */
    const char *replay;     /* the command that repeats the run; NULL: none */
    bool is_live;           /* print lines as they are added */
    uint64_t seed;
    uint64_t count; /* total lines */
    char lines[SIM_TRACE_LINES][SIM_TRACE_LINE];
};

/* Makes <trace> the one that a failure prints, until sim_trace_fini(). */
void sim_trace_init(struct sim_trace *trace, const uint64_t *now_ns, uint64_t seed);
void sim_trace_fini(struct sim_trace *trace);

/* Adds one line. */
__attribute__((format(printf, 2, 3))) void sim_log(struct sim_trace *trace, const char *format,
                                                   ...);

/* Fails the run: prints the reason, the last lines and the command, and aborts. */
__attribute__((format(printf, 1, 2))) _Noreturn void sim_fail(const char *format, ...);

#endif
