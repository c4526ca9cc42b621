#include "lib/process/file_watch.h"

#include "lib/base/array.h"
#include "lib/base/log.h"
#include "lib/base/text_file.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

struct watched_file {
    char *path;
    struct stat state; /* at the last check; all zeros if the file did not exist */
};

/* Returns whether any file has changed since the last check. */
static bool check_files(struct file_watch *watch)
{
    bool has_changed = false;

    for (uint32_t i = 0; i < watch->count; i++) {
        struct watched_file *file = &watch->files[i];
        const struct stat *old = &file->state;
        struct stat now = {0};

        (void)stat(file->path, &now); /* follows symbolic links */
        has_changed |= now.st_dev != old->st_dev || now.st_ino != old->st_ino ||
                       now.st_size != old->st_size ||
                       memcmp(&now.st_mtim, &old->st_mtim, sizeof now.st_mtim) != 0 ||
                       memcmp(&now.st_ctim, &old->st_ctim, sizeof now.st_ctim) != 0;
        file->state = now;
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
    char room[PATH_MAX];
    char *copy;

    if (path == NULL || path[0] == '\0')
        return;
    copy = strdup(text_file_expand_home(path, room));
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

void file_watch_note(struct file_watch *watch)
{
    (void)check_files(watch);
    watch->is_settling = false;
}

void file_watch_resume(struct file_watch *watch)
{
    if (watch->count > 0)
        ev_timer_again(watch->loop, &watch->timer);
}

void file_watch_start(struct file_watch *watch)
{
    file_watch_note(watch);
    file_watch_resume(watch);
}

void file_watch_end(struct file_watch *watch)
{
    if (watch->loop == NULL)
        return;
    file_watch_clear(watch);
    free(watch->files);
    *watch = (struct file_watch){0};
}
