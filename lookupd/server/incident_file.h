/* incident_file: keeps the registry's incidents in a file, so that they survive a restart.
 *
 * Each line is one incident (incident_json.h). New ones are appended. The file is replaced by a new one at the start,
 * once a day, and when it is full. Nothing that is wrong with it stops the daemon: it logs a warning, and tries again.
 *
 * Ownership  Owns its buffer and its thread. The registry must outlive it.
 * Threads    The loop's. Each write has a thread of its own, so that a slow disk delays nobody. One runs at a time.
 * Limits     INCIDENT_FILE_BYTES_MAX, and as much again while it is replaced. A crash loses at most the last second. */
#ifndef NATTER_LOOKUPD_SERVER_INCIDENT_FILE_H
#define NATTER_LOOKUPD_SERVER_INCIDENT_FILE_H

#include "lib/base/buffer.h"
#include "lookupd/registry/members/registry.h"

#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>

#define INCIDENT_FILE_BYTES_MAX ((size_t)8 << 20)

struct incident_file {
    struct registry *registry; /* NULL: there is no file */
    char path[PATH_MAX];
    uint64_t written;        /* incidents up to this number are in the file, or being written */
    size_t bytes;            /* of the file */
    uint64_t due_ns;         /* no write begins earlier */
    uint64_t replace_due_ns; /* from then on, the next write replaces the file */
    bool has_warned;
    bool is_writing;
    pthread_t thread;

    /* The thread's, until it sets is_done. */
    struct buffer text;
    bool replaces;
    int error; /* an errno; 0: none */
    atomic_bool is_done;
};

/* Adds the incidents of the file to the registry. If some lines are invalid, the file is kept as PATH.damaged. <path>
 * "": there is no file. Copies the path. */
void incident_file_open(struct incident_file *file, struct registry *registry, const char *path);

/* Begins a write if there is something new. Call it at least once a second. */
void incident_file_tick(struct incident_file *file);

/* Writes the rest, and waits for it. Does nothing if <file> is all zero. */
void incident_file_close(struct incident_file *file);

#endif
