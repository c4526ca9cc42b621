#include "tests/sim/trace.h"

#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

static struct sim_trace *current;
static char reason[1024] = "an assertion failed: see above";

static void print_failure(const struct sim_trace *trace)
{
    uint64_t first = trace->count > SIM_TRACE_LINES ? trace->count - SIM_TRACE_LINES : 0;

    if (!trace->is_live) {
        fprintf(stderr, "--- last events, with virtual seconds:\n");
        for (uint64_t i = first; i < trace->count; i++)
            fprintf(stderr, "%s\n", trace->lines[i % SIM_TRACE_LINES]);
    }
    fprintf(stderr, "--- FAILED: seed %llu at %.6f s: %s\n", (unsigned long long)trace->seed,
            (double)*trace->now_ns / 1e9, reason);
    if (trace->replay != NULL)
        fprintf(stderr, "--- repeat it: %s\n", trace->replay);
    fflush(stderr);
}

/* Prints the trace after a failed assertion. The process ends anyway, so stdio in a signal handler is acceptable. */
static void on_abort(int signal_number)
{
    struct sim_trace *trace = current;

    current = NULL;
    if (trace != NULL)
        print_failure(trace);
    signal(signal_number, SIG_DFL);
    raise(signal_number);
}

void sim_trace_init(struct sim_trace *trace, const uint64_t *now_ns, uint64_t seed)
{
    trace->now_ns = now_ns;
    trace->seed = seed;
    trace->count = 0;
    current = trace;
    signal(SIGABRT, on_abort);
}

void sim_trace_fini(struct sim_trace *trace)
{
    if (current != trace)
        return;
    current = NULL;
    signal(SIGABRT, SIG_DFL);
}

void sim_log(struct sim_trace *trace, const char *format, ...)
{
    char *line = trace->lines[trace->count++ % SIM_TRACE_LINES];
    va_list args;
    unsigned long long us = *trace->now_ns / 1000; /* %f is slow */
    int n = snprintf(line, SIM_TRACE_LINE, "%4llu.%06llu ", us / 1000000, us % 1000000);

    va_start(args, format);
    vsnprintf(line + n, SIM_TRACE_LINE - (size_t)n, format, args);
    va_end(args);
    for (char *c = line; *c != '\0'; c++) {
        if (*c < ' ')
            *c = *c == '\n' ? '|' : '.';
    }
    if (trace->is_live)
        fprintf(stderr, "%s\n", line);
}

void sim_fail(const char *format, ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(reason, sizeof reason, format, args);
    va_end(args);
    abort();
}

/* Each log line begins with the process id, which would make two traces of one seed differ. */
int __wrap_getpid(void);
int __wrap_getpid(void)
{
    return 1;
}
