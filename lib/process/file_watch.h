/* file_watch: notices when files change, such as certificates and the configuration.
 *
 * Files change while a program runs: they are overwritten, replaced by a rename, or, in Kubernetes, through a symbolic
 * link to another directory. Each way changes the result of stat(): inode, size or times. The watch checks that
 * regularly. It reports a change once two checks in a row give the same result, so that nobody reads a half-written
 * file.
 *
 *     file_watch_clear(watch);
 *     file_watch_add(watch, "node.conf");
 *     file_watch_start(watch);
 *     ... read the files ...
 *
 * Ownership  Copies the paths.
 * Threads    The loop's thread. After file_watch_clear(), another one may add files and note their state.
 * Cost       One stat() for each file and check. Without files there is no timer. */
#ifndef NATTER_LIB_PROCESS_FILE_WATCH_H
#define NATTER_LIB_PROCESS_FILE_WATCH_H

#include "lib/net/tls/settings.h"

#include <ev.h>
#include <stdint.h>

#define FILE_WATCH_SECONDS 0.25 /* between two checks, in production */

struct watched_file;

struct file_watch {
    struct ev_loop *loop;
    ev_timer timer;
    struct watched_file *files;
    uint32_t count;
    uint32_t cap;
    bool is_settling; /* the last check found a change */
    void (*changed)(void *arg);
    void *arg;
};

/* Prepares the watch. The loop calls <changed>, which may name other files and start the watch again. */
void file_watch_begin(struct file_watch *watch, struct ev_loop *loop, double seconds,
                      void (*changed)(void *arg), void *arg);

/* Forgets all files, and stops until file_watch_start(). */
void file_watch_clear(struct file_watch *watch);

/* Adds a file, which need not exist. Ignores NULL and "". If memory runs out, the file is not watched, which is
 * logged. */
void file_watch_add(struct file_watch *watch, const char *path);

/* Adds the files of a "tls" block. */
void file_watch_add_tls(struct file_watch *watch, const struct tls_settings *settings);

/* Reports changes from now on. Call this before reading the files, so that no change is missed. */
void file_watch_start(struct file_watch *watch);

/* The same in two steps: the second reports the changes since the first. */
void file_watch_note(struct file_watch *watch);
void file_watch_resume(struct file_watch *watch);

void file_watch_end(struct file_watch *watch); /* ignores a zeroed watch */

#endif
