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
 * or when natter does. If a check cannot be killed, further ones fail until it has ended.
 *
 * Threads   Any that lives as long as the process. Each runs one command at a time. */
#ifndef NATTER_CLI_BASE_SHELL_COMMAND_H
#define NATTER_CLI_BASE_SHELL_COMMAND_H

#include "lib/base/buffer.h"

struct shell_command {
    const char *command;
    char *const *program; /* instead, without a shell: a name, its arguments, and NULL */
    int *exit_status;     /* receives that of a command that has exited in time; may be NULL */
    const char *subject;  /* NULL: it is a check, without a request */
    struct bytes payload;
    bool needs_body_variable; /* it fails without running if NATS_REQUEST_BODY cannot be set */
    int64_t timeout_ms;
    /* Called repeatedly while the command still runs after Ctrl-C or SIGTERM. May be NULL. */
    void (*on_interrupt)(void *arg);
    void *arg;
};

/* Runs the command and appends its output to *out, whose limit is the largest reply. A check's output beyond that
 * limit is discarded. Returns false and writes the reason to <error> if it fails. */
#define SHELL_COMMAND_ERROR_SIZE 128
bool shell_command_run(const struct shell_command *c, struct buffer *out,
                       char error[SHELL_COMMAND_ERROR_SIZE]);

#endif
