#include "lib/process/file_watch.h"

#include "lib/base/array.h"
#include "lib/base/log.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* All zeros if the file does not exist. */
struct file_state {
    dev_t device;
    ino_t inode;
    off_t size;
    struct timespec written;
    struct timespec changed;
};

struct watched_file {
    char *path;
    struct file_state state; /* at the last check */
};

/* Follows symbolic links. */
static struct file_state read_file_state(const char *path)
{
    struct file_state state;
    struct stat found;

    memset(&state, 0, sizeof state); /* with the padding: memcmp() compares all of it */
    if (stat(path, &found) != 0)
        return state;
    state.device = found.st_dev;
    state.inode = found.st_ino;
    state.size = found.st_size;
    state.written = found.st_mtim;
    state.changed = found.st_ctim;
    return state;
}

/* Returns whether any file has changed since the last check. */
static bool check_files(struct file_watch *watch)
{
    bool has_changed = false;

    for (uint32_t i = 0; i < watch->count; i++) {
        struct watched_file *file = &watch->files[i];
        struct file_state state = read_file_state(file->path);

        has_changed |= memcmp(&state, &file->state, sizeof state) != 0;
        memcpy(&file->state, &state, sizeof state);
    }
    return has_changed;
}

static void on_check(struct ev_loop *loop, ev_timer *timer, int events)
{
    struct file_watch *watch = timer->data;
    bool was_settling = watch->is_settling;

    (void)loop;
    (void)events;
    watch->is_settling = check_files(watch);
    if (was_settling && !watch->is_settling)
        watch->changed(watch->arg);
}

void file_watch_begin(struct file_watch *watch, struct ev_loop *loop, double seconds,
                      void (*changed)(void *arg), void *arg)
{
    *watch = (struct file_watch){.loop = loop, .changed = changed, .arg = arg};
    ev_timer_init(&watch->timer, on_check, seconds, seconds);
    watch->timer.data = watch;
}

void file_watch_clear(struct file_watch *watch)
{
    ev_timer_stop(watch->loop, &watch->timer);
    for (uint32_t i = 0; i < watch->count; i++)
        free(watch->files[i].path);
    watch->count = 0;
}

void file_watch_add(struct file_watch *watch, const char *path)
{
    char *copy;

    if (path == NULL || path[0] == '\0')
        return;
    copy = strdup(path);
    if (copy == NULL ||
        !array_grow(&watch->files, &watch->cap, watch->count + 1, sizeof *watch->files)) {
        free(copy);
        log_event(LOG_ERROR, "file.unwatched", "path=\"%s\" reason=\"out of memory\"", path);
        return;
    }
    watch->files[watch->count++] = (struct watched_file){.path = copy};
}

void file_watch_add_tls(struct file_watch *watch, const struct tls_settings *settings)
{
    struct tls_files files;

    for (size_t i = 0; (files = tls_settings_files(settings, i)).cert_file != NULL; i++) {
        file_watch_add(watch, files.cert_file);
        file_watch_add(watch, files.key_file);
    }
    file_watch_add(watch, settings->ca_file);
}

void file_watch_start(struct file_watch *watch)
{
    (void)check_files(watch);
    watch->is_settling = false;
    if (watch->count > 0)
        ev_timer_again(watch->loop, &watch->timer);
}

void file_watch_end(struct file_watch *watch)
{
    if (watch->loop == NULL)
        return;
    file_watch_clear(watch);
    free(watch->files);
    *watch = (struct file_watch){0};
}
