/* progress: bars on a terminal, one for each client.
 *
 *      1 [===============>              ]  51%   50,800
 *      2 [================>             ]  54%   54,100
 *
 * They are drawn on standard error, and only if that is a terminal. If there are too many clients,
 * they share one bar.
 *
 * Threads   One, usually the main thread. */
#ifndef NATTER_CLI_COMMANDS_BENCH_PROGRESS_H
#define NATTER_CLI_COMMANDS_BENCH_PROGRESS_H

#include <stdbool.h>
#include <stdint.h>

#define PROGRESS_BARS_MAX 16

struct progress {
    unsigned count; /* of clients */
    uint64_t goal;  /* for each client; 0: unknown, then the bar shows the elapsed time */
    uint64_t begun_ns;
    uint64_t limit_ns; /* with an unknown <goal>: how long it takes; 0: unknown, too */
    unsigned drawn;    /* lines on the terminal */
    bool is_on;
};

/* <is_quiet> draws nothing. */
void progress_init(struct progress *p, unsigned count, uint64_t goal, int64_t limit_ms,
                   bool is_quiet);

/* Draws the bars for the last time, and an empty line below them. */
void progress_finish(struct progress *p, uint64_t (*done)(const void *arg, unsigned index),
                     const void *arg);

/* Draws the bars again. <done> returns how much client <index> has done. */
void progress_draw(struct progress *p, uint64_t (*done)(const void *arg, unsigned index),
                   const void *arg);

#endif
