/* node: the server under test, as a child process.
 *
 * Environment variables choose the program:
 *   NATTER_NODE       its path; default: the natter-node of this build
 *   NATTER_NODE_ARGS  further arguments, separated by spaces
 *   NATTER_SHARDS     value for --shards, unless the program is a nats-server
 *
 * Each test should also pass with nats-server, the reference, so that it checks the protocol and not our reading of it.
 * Tests use node_is_reference() where the two differ on purpose.
 *
 * Each node has its own directory for configuration, log and sanitizer reports. node_stop() removes it.
 *
 * Threads  One at a time. Failures of the machine (no port, no process) end the test binary. */
#ifndef NATTER_TESTS_SUPPORT_C_NODE_H
#define NATTER_TESTS_SUPPORT_C_NODE_H

#include "tests/support/c/process.h"

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum {
    NODE_DEADLINE_MS = 45000, /* for any immediate reaction, even on a busy machine */
    NODE_STILL_RUNNING = PROCESS_STILL_RUNNING
};

struct node; /* opaque: a process and its directory */

/* Zero fields have their defaults. */
struct node_options {
    const char *program; /* path; NULL: see NATTER_NODE */
    const char *config;  /* text of the configuration file; NULL: none */
    uint16_t port;       /* for clients; 0: any free port */
    uint16_t route_port; /* also wait until it listens here, as configured; 0: none */
};

/* Starts a node on a free port of 127.0.0.1, and returns when it listens. <config> is the text of its
 * configuration file, or NULL. If the node does not start, the test binary ends. */
struct node *node_start(const char *config);
struct node *node_start_with(const struct node_options *options);

/* Starts a node again that has ended, in the same directory and with the same program. Fields of <options> that are
 * not zero replace the old ones. */
void node_start_again(struct node *node, const struct node_options *options);

/* Sends SIGTERM if the node is still running. Both return false after printing what was wrong: an early end, an
 * exit status, a sanitizer report. After node_end() the node can be started again; node_stop() also frees it. */
bool node_end(struct node *node);
bool node_stop(struct node *node);

/* For failed tests: kills the node, prints the end of its log, and keeps its directory. */
void node_abandon(struct node *node);

const char *node_program_path(void);
bool node_is_reference(void); /* the program is a nats-server */
bool node_is_reference_program(const char *path);

/* A free port of 127.0.0.1, a different one each time. No other test gets a held port until <holder> is closed,
 * but a node can listen on it. */
uint16_t node_free_port(void);
uint16_t node_hold_port(int *holder);

uint16_t node_port(const struct node *node);
pid_t node_pid(const struct node *node);
const char *node_url(const struct node *node);              /* "nats://127.0.0.1:4222" */
const char *node_file(struct node *node, const char *name); /* valid until the next call */

void node_signal(struct node *node, int signal);

/* Returns the exit status within <deadline_ms>, or NODE_STILL_RUNNING. After this call node_stop() accepts any
 * exit status. */
int node_wait(struct node *node, int deadline_ms);

/* Sends SIGKILL and waits until the node is gone. False: it had already ended by itself. */
bool node_kill(struct node *node);

/* Replaces the configuration file. Send SIGHUP to make the node read it. */
void node_configure(struct node *node, const char *config);

/* Waits until a line of the log contains <text>. False: none did before the deadline. */
bool node_logs(struct node *node, const char *text);

/* Waits until the log contains <text> at least <count> times, or until the deadline. Returns how often it does. */
int node_await_log_count(struct node *node, const char *text, int count);

/* How often the log contains <text> now. A thread of its own writes the log, so a line may follow its event late. */
int node_log_count(struct node *node, const char *text);

/* Prints the end of the log. */
void node_print_log(struct node *node);

/* False: memory figures mean nothing. Sanitizers use memory of their own, and find leaks themselves; nats-server has a
 * garbage collector. Set NATTER_SANITIZED=1 if only the node is built with a sanitizer. */
bool node_has_steady_memory(void);

/* Resident memory now and at its highest, and number of open files. */
int64_t node_resident_kib(const struct node *node);
int64_t node_peak_kib(const struct node *node);
int node_open_files(const struct node *node);

/* Resident memory without the pages of programs and libraries, whose number differs from one start to the next. */
int64_t node_anonymous_kib(const struct node *node);

/* Waits until the node no longer accepts clients. False: it still does after the deadline. */
bool node_stops_listening(const struct node *node);

/* A run of the program that ends by itself, such as "--version". */
struct node_run {
    int status;         /* exit status; NODE_STILL_RUNNING: it had to be killed */
    char output[16384]; /* stdout and stderr, truncated */
};

/* Runs the program with only <args>, ending in NULL. */
void node_run(const char *const args[], struct node_run *run);

#endif
