/* shell_command: runs a program that answers one request, or a health check.
 *
 *     /bin/sh -c COMMAND natter TOKEN...      $1 is the subject's first token
 *     standard input                          the request's payload
 *     NATS_REQUEST_SUBJECT                    its subject
 *     NATS_REQUEST_BODY                       its payload, unless it is binary or larger than 100 kB
 *     standard output                         the reply
 *
 * It has a process group of its own, so Ctrl-C does not interrupt it. It is killed after a time
 * limit, and when natter ends.
 *
 * The output of a check includes its standard error. Its whole process group is killed when it ends,
 * or when natter does. If a check cannot be killed, further ones fail until it has ended. */
#ifndef NATTER_CLI_BASE_SHELL_COMMAND_H
#define NATTER_CLI_BASE_SHELL_COMMAND_H

#include "cli/base/loop.h"
#include "lib/base/buffer.h"

#include <sys/types.h>

#define SHELL_COMMAND_ERROR_SIZE 128

/* Set the first members, and leave the others zero. It may be started again after its end. */
struct shell_command {
    const char *command;
    char *const *program; /* instead, without a shell: a name, its arguments, and NULL */
    const char *subject;  /* NULL: it is a check, without a request */
    struct bytes payload;
    bool needs_body_variable; /* it fails without running if NATS_REQUEST_BODY cannot be set */
    int64_t timeout_ms;
    void (*on_done)(struct shell_command *c); /* may be NULL */
    void *arg;
    /* Its limit is the largest reply. A check's output beyond that limit is discarded. */
    struct buffer output;

    /* The results. */
    bool is_running;
    char error[SHELL_COMMAND_ERROR_SIZE]; /* empty: it has succeeded */
    int exit_status;                      /* 0 unless it has exited in time */

    pid_t guard;
    ev_io reader;   /* active until its output ends */
    ev_child child; /* active until it has ended */
    ev_timer timer;
};

/* Returns false and sets <error> if it cannot start. Otherwise the loop calls <on_done> later. */
bool shell_command_start(struct shell_command *c);

/* Kills it without <on_done> if it is running, and frees the output. */
void shell_command_fini(struct shell_command *c);

#endif
