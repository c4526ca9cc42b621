/* process_files: the pid file and the ports file of a server.
 *
 *     natter-node_1234.ports     {"nats":["nats://127.0.0.1:4222"],"cluster":["nats://127.0.0.1:6222"]}
 *
 * Name and format of the ports file are those of nats-server, so tools that wait for its file work here too. The
 * program's name is the one it was started with (argv[0]). For a port that is open on every address, the file lists
 * all addresses of this machine.
 *
 * Threads  Any.
 * Memory   Allocates the text of the ports file.
 * Waits    For the disk. */
#ifndef NATTER_LIB_PROCESS_FILES_H
#define NATTER_LIB_PROCESS_FILES_H

#include "lib/base/process_settings.h"

#include <stdbool.h>
#include <stddef.h>

struct process_port {
    const char *name;   /* "nats" */
    const char *scheme; /* "nats" */
    const char *host;
    unsigned port; /* 0: closed, and left out of the file */
};

#define PROCESS_PORTS_MAX 12

/* Checks that the pid file can be written, before a server opens its ports. Creates and changes nothing. Logs a
 * failure. Refuses a regular file that begins with something other than a number. */
bool process_files_check(const struct process_files *files);

/* Writes both files; <count> is at most PROCESS_PORTS_MAX. Logs failures. Returns false only if the pid file could not
 * be written: a server can run without its ports file. */
bool process_files_write(const struct process_files *files, const struct process_port ports[],
                         size_t count);

/* Removes the files, but only regular ones, and the pid file only while it has the ID of this process. <files> must
 * have the same paths as when they were written. */
void process_files_remove(const struct process_files *files);

#endif
