/* process: a program under test, in its own temporary directory.
 *
 * Starts the program with its output in a log file, and sanitizer reports in the directory. Then waits for it, signals
 * it and ends it. The process dies with the test that started it. node.h builds on this.
 *
 * Threads  One at a time. */
#ifndef NATTER_TESTS_SUPPORT_C_PROCESS_H
#define NATTER_TESTS_SUPPORT_C_PROCESS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

enum {
    PROCESS_STILL_RUNNING = -1,    /* instead of an exit status */
    PROCESS_KILLED_BY_SIGNAL = 128 /* exit status after a signal: this plus the signal's number */
};

struct process; /* opaque: a process and its directory */

/* Creates the directory; starts nothing. <what> is the name in messages and of the log file, "<what>.log". Both
 * texts must outlive the process. */
struct process *process_new(const char *what, const char *program);

/* Starts the program with <args>, ending in NULL. It must not be running. */
void process_start(struct process *process, const char *const args[]);

pid_t process_pid(const struct process *process);
const char *process_program(const struct process *process);
const char *process_file(struct process *process, const char *name); /* valid until the next call */

/* Whether it listens on this TCP port. */
bool process_listens(const struct process *process, uint16_t port);

/* Waits until it listens on all <ports>. False: it has ended, or takes too long. */
bool process_comes_up(struct process *process, const uint16_t ports[], size_t count);

/* Prints why it does not start, and ends the test binary. */
_Noreturn void process_give_up(struct process *process);

bool process_has_ended(struct process *process); /* if so, its exit status is known */
void process_signal(struct process *process, int signal);

/* Returns the exit status within <deadline_ms>, or PROCESS_STILL_RUNNING. After this call process_end() accepts
 * any exit status. */
int process_wait(struct process *process, int deadline_ms);

/* Sends SIGKILL and waits until it is gone. False: it had already ended by itself. */
bool process_kill(struct process *process);

/* Sends SIGTERM if it is still running. Returns false and prints a message if it ended by itself or with a wrong
 * exit status. <may_exit_1>: accept exit status 1 too. */
bool process_end(struct process *process, bool may_exit_1);

/* Removes the directory and frees <process>. Prints sanitizer reports; false: there were some. */
bool process_free(struct process *process);

/* For failed tests: kills the process, prints the end of its log and sanitizer reports, and keeps the directory. */
void process_abandon(struct process *process);

/* Replaces a file in the directory. */
void process_write(struct process *process, const char *name, const char *text);

/* Waits until a line of the log contains <text>. False: none did within <deadline_ms>. */
bool process_logs(struct process *process, const char *text, int deadline_ms);
/* How often the log contains <text> now. */
int process_log_count(struct process *process, const char *text);
void process_print_log(struct process *process);

/* Resident memory, and number of open files. */
int64_t process_peak_kib(const struct process *process); /* the highest resident memory so far */
int64_t process_resident_kib(const struct process *process);
int64_t process_anonymous_kib(const struct process *process); /* without pages of files */
int process_open_files(const struct process *process);

/* Runs a program with <args> until it ends by itself. Returns its exit status, or PROCESS_STILL_RUNNING if it had
 * to be killed. <output> gets what it wrote, truncated to <size>. */
int process_run(const char *program, const char *const args[], char *output, size_t size);

/* A free port of 127.0.0.1, a different one each time. No other test gets a held port until <holder> is closed,
 * but a server can listen on it. */
uint16_t process_free_port(void);
uint16_t process_hold_port(int *holder);

/* Use this for every upper limit on a duration. It is always true unless tests/tools/timed runs the test, alone on an
 * idle machine. There it prints the duration, and is false if that exceeds <max_ms>. */
bool is_in_time(int64_t took_ms, int64_t max_ms);

int64_t now_ms(void);
void sleep_ms(int ms); /* only to poll a condition, never instead of one */

#endif
