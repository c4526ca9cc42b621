/* screen: takes over the terminal, and gives it back however the program ends.
 *
 * The live part runs in a child process. The parent waits for it and then restores the terminal,
 * so even a crash or `kill -9` of the child leaves a usable terminal.
 *
 * Threads   The main thread. One screen in a process. */
#ifndef NATTER_CLI_PRINT_SCREEN_H
#define NATTER_CLI_PRINT_SCREEN_H

#include "cli/base/command.h"

#include <sys/ioctl.h>

/* Keys besides letters. */
enum screen_key {
    SCREEN_NOTHING = 0,   /* the time is over */
    SCREEN_RESIZED = 256, /* draw again */
    SCREEN_LEFT,
    SCREEN_RIGHT,
    SCREEN_UP,
    SCREEN_DOWN,
    SCREEN_END /* there is no terminal any more */
};

/* True if standard input and output are a terminal that can be taken over. */
bool screen_is_possible(void);

/* Runs <live> with <arg> in another process, and returns its exit status. Errors that it reports
 * are printed after the terminal has been restored, if it fails. */
enum command_status screen_run(enum command_status (*live)(const void *arg), const void *arg);

/* These are for <live>. */

/* Waits for a key, at most <wait_ms>. Returns a character or an enum screen_key. */
int screen_read_key(int64_t wait_ms);

/* The number of lines (ws_row) and columns (ws_col) of the terminal. */
struct winsize screen_size(void);

/* Clears the screen. Print, then call output_flush(): all appears at once. */
void screen_begin(void);

/* The last error that was reported. Empty if there was none since the last call. */
const char *screen_take_report(void);

#endif
