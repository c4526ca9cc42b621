#include "lookupd/server/incident_file.h"

#include "lib/base/log.h"
#include "lib/base/system_file.h"
#include "lookupd/registry/members/incident_json.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define PAUSE_NS (200 * CLOCK_NS_A_MS) /* between two writes */
#define RETRY_NS (10 * CLOCK_NS_A_SECOND)
#define REPLACE_NS (CLOCK_NS_A_SECOND * 3600 * 24) /* removes incidents that are too old */
#define SIBLING_SIZE (PATH_MAX + 16)
#define READ_BYTES ((size_t)64 << 10)

/* --- the thread: these functions return an errno, or 0 ---------------------------------------- */

static int write_text(const char *path, int flags, struct bytes text)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK | flags, 0600);
    int error = 0;

    if (fd < 0)
        return errno;
    while (text.len > 0 && error == 0) {
        ssize_t len = write(fd, text.data, text.len);

        if (len >= 0)
            text = bytes_after(text, (size_t)len);
        else if (errno != EINTR)
            error = errno;
    }
    if (error == 0 && fdatasync(fd) != 0)
        error = errno;
    close(fd);
    return error;
}

static int replace_file(const char *path, struct bytes text)
{
    char new_path[SIBLING_SIZE];
    int error;

    if (system_file_is_special(path))
        return EEXIST;
    snprintf(new_path, sizeof new_path, "%s.new", path);
    system_file_remove(new_path);
    error = write_text(new_path, O_CREAT | O_EXCL, text);
    if (error == 0 && rename(new_path, path) != 0)
        error = errno;
    if (error != 0)
        system_file_remove(new_path);
    return error;
}

static void *write_incidents(void *arg)
{
    struct incident_file *file = arg;
    struct bytes text = buffer_bytes(&file->text);

    if (file->text.has_failed)
        file->error = ENOMEM;
    else if (file->replaces)
        file->error = replace_file(file->path, text);
    else
        file->error = write_text(file->path, O_APPEND, text);
    atomic_store(&file->is_done, true);
    return NULL;
}

/* --- the loop --------------------------------------------------------------------------------- */

static bool has_news(const struct incident_file *file)
{
    return file->written != file->registry->incidents.last ||
           file->registry->now_ns >= file->replace_due_ns;
}

static void prepare_write(struct incident_file *file)
{
    struct registry *registry = file->registry;

    incidents_expire(&registry->incidents, registry->wall_ns);
    file->replaces = registry->now_ns >= file->replace_due_ns;
    if (!file->replaces) {
        incident_json_write_lines(&file->text, &registry->incidents, file->written);
        file->replaces = file->bytes + file->text.len > INCIDENT_FILE_BYTES_MAX;
    }
    if (file->replaces) {
        buffer_fini(&file->text);
        incident_json_write_lines(&file->text, &registry->incidents, 0);
        file->bytes = 0;
        file->replace_due_ns = registry->now_ns + REPLACE_NS;
    }
    file->bytes += file->text.len;
    file->written = registry->incidents.last;
    atomic_store(&file->is_done, false);
}

static void finish_write(struct incident_file *file)
{
    bool has_failed;

    if (file->is_writing)
        pthread_join(file->thread, NULL);
    file->is_writing = false;
    has_failed = file->error != 0;
    buffer_fini(&file->text);
    if (has_failed && !file->has_warned) {
        log_event(LOG_WARN, "incidents.unsaved",
                  "file=\"%s\" reason=\"%s: incidents stay in memory until it can be written\"",
                  file->path, strerror(file->error));
    }
    if (has_failed) {
        file->replace_due_ns = 0; /* it may end with half a line */
        file->due_ns = file->registry->now_ns + RETRY_NS;
    }
    file->has_warned = has_failed;
    file->registry->incidents.is_saved = !has_failed;
}

void incident_file_tick(struct incident_file *file)
{
    int error;

    if (file->is_writing && atomic_load(&file->is_done))
        finish_write(file);
    if (file->registry == NULL || file->is_writing || file->registry->now_ns < file->due_ns ||
        !has_news(file))
        return;
    file->due_ns = file->registry->now_ns + PAUSE_NS;
    prepare_write(file);
    error = pthread_create(&file->thread, NULL, write_incidents, file);
    file->is_writing = error == 0;
    if (error != 0) {
        file->error = error;
        finish_write(file);
    }
}

void incident_file_close(struct incident_file *file)
{
    if (file->registry == NULL)
        return;
    if (file->is_writing)
        finish_write(file);
    if (has_news(file)) {
        prepare_write(file);
        write_incidents(file);
        finish_write(file);
    }
    file->registry = NULL;
}

/* --- reading ---------------------------------------------------------------------------------- */

/* Reads the end of a file that is too long. Returns why it cannot be read, or NULL. */
static const char *read_text(int fd, struct buffer *text)
{
    struct stat status;
    ssize_t len = 1;

    if (fstat(fd, &status) != 0 || !S_ISREG(status.st_mode))
        return "it is no regular file";
    if (status.st_size > (off_t)INCIDENT_FILE_BYTES_MAX)
        lseek(fd, -(off_t)INCIDENT_FILE_BYTES_MAX, SEEK_END);
    while (len > 0 && text->len < INCIDENT_FILE_BYTES_MAX) {
        char *room = buffer_reserve(text, READ_BYTES);

        if (room == NULL)
            return "out of memory";
        len = read(fd, room, READ_BYTES);
        if (len < 0)
            return strerror(errno);
        buffer_commit(text, (size_t)len);
    }
    return NULL;
}

/* Keeps the file, because the option may name one with other content by mistake, or the clock may not be set yet. */
static void set_aside(const char *path, size_t invalid_lines)
{
    char damaged[SIBLING_SIZE];

    snprintf(damaged, sizeof damaged, "%s.damaged", path);
    system_file_remove(damaged);
    log_event(LOG_WARN, "incidents.damaged",
              "file=\"%s\" lines=%zu kept_as=\"%s\" reason=\"these lines are no incidents, or are "
              "ahead of the clock, and are ignored\"",
              path, invalid_lines, link(path, damaged) == 0 ? damaged : "");
}

/* Returns why the file cannot be used, or NULL. */
static const char *load_file(struct registry *registry, const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    struct buffer text;
    const char *why;
    size_t invalid_lines;

    if (fd < 0 && errno == ELOOP)
        return "it is a symbolic link";
    if (fd < 0)
        return errno == ENOENT ? NULL : strerror(errno);
    buffer_init(&text, INCIDENT_FILE_BYTES_MAX + READ_BYTES);
    why = read_text(fd, &text);
    close(fd);
    invalid_lines = why == NULL ? incident_json_load_lines(registry, buffer_bytes(&text)) : 0;
    buffer_fini(&text);
    if (invalid_lines > 0)
        set_aside(path, invalid_lines);
    return why;
}

void incident_file_open(struct incident_file *file, struct registry *registry, const char *path)
{
    const char *why;

    *file = (struct incident_file){.registry = NULL};
    if (path == NULL || path[0] == '\0')
        return;
    why = strlen(path) < sizeof file->path ? load_file(registry, path) : "its name is too long";
    if (why != NULL) {
        log_event(LOG_WARN, "incidents.unreadable",
                  "file=\"%s\" reason=\"%s: incidents stay in memory only\"", path, why);
        return;
    }
    file->registry = registry;
    snprintf(file->path, sizeof file->path, "%s", path);
    buffer_init(&file->text, INCIDENT_FILE_BYTES_MAX);
    registry->incidents.is_saved = true;
}
