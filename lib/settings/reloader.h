/* reloader: reloads the configuration of a running server, without stalling its event loop.
 *
 *     the loop      reloader_request()             apply(), ended()
 *                         |                       ^        |
 *     a thread            +--> reads and builds --+        +--> frees the settings that are no longer used
 *
 * A large configuration takes seconds to read, so only apply() runs on the loop. Reloads never overlap. All requests
 * that arrive during one are served by the next, because the files may have changed after they were read.
 * With reload_on_change, a change of the files is a request, too.
 *
 * Ownership  The server owns *running. The reloader frees the settings that apply() replaces or does not take.
 * Threads    The loop's. The other thread reads *running, and exists only while it has work. */
#ifndef NATTER_LIB_SETTINGS_RELOADER_H
#define NATTER_LIB_SETTINGS_RELOADER_H

#include "lib/base/buffer.h"
#include "lib/process/file_watch.h"
#include "lib/settings/settings.h"

#include <pthread.h>

struct reloader_setup {
    struct ev_loop *loop;
    struct settings **running; /* only apply() may change it */
    size_t process_offset;     /* of the struct process_settings in the options */
    /* Applies valid settings, and returns true, or refuses them and logs why. To keep them, it stores them in *running.
     * Without <has_changed> they equal the running ones, although files such as certificates may differ. */
    bool (*apply)(void *arg, struct settings *fresh, bool has_changed);
    /* Called after each reload, with the result of reloader_request(). */
    void (*ended)(void *arg, uint64_t number, bool is_refused);
    void *arg;
};

struct reloader {
    struct reloader_setup setup;
    struct file_watch watch; /* stopped while the thread reads, which fills it */
    ev_async done;
    pthread_t thread;
    bool has_thread;
    bool is_requested; /* the next reload */
    uint64_t begun;    /* reloads so far */

    /* These belong to the thread while there is one. */
    struct settings *unused; /* to be freed */
    bool reads;
    struct settings *fresh; /* NULL: the files have errors */
    bool has_changed;
    struct buffer changes; /* for the log */
};

void reloader_begin(struct reloader *reloader, const struct reloader_setup *setup);

/* Returns the number of the reload that serves this request, from 1. It ends in a later turn of the loop. */
uint64_t reloader_request(struct reloader *reloader);

/* Call it before the loop and *running are freed. Waits until the thread has ended, and discards what it has read.
 * Ignores a zeroed struct. */
void reloader_end(struct reloader *reloader);

#endif
