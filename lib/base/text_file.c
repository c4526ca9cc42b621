#include "lib/base/text_file.h"

#include "lib/base/buffer.h"
#include "lib/base/minmax.h"
#include "lib/base/secret.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

const char *text_file_expand_home(const char *path, char room[PATH_MAX])
{
    const char *home = strncmp(path, "~/", 2) == 0 ? getenv("HOME") : nullptr;

    if (home == nullptr || snprintf(room, PATH_MAX, "%s%s", home, path + 1) >= PATH_MAX)
        return path;
    return room;
}

static const char *explain_too_large(size_t bytes_max)
{
    static thread_local char reason[64];
    unsigned shift = bytes_max % (1 << 20) == 0 ? 20 : bytes_max % (1 << 10) == 0 ? 10 : 0;

    (void)snprintf(reason, sizeof reason, "it is too large; the limit is %zu %s",
                   bytes_max >> shift, (const char *[]){"bytes", "KiB", "MiB"}[shift / 10]);
    return reason;
}

/* Returns nullptr, or what is wrong. After success, <text> has room for a NUL. */
static const char *read_all(int fd, size_t bytes_max, enum text_file_kind kind, struct buffer *text)
{
    struct stat status;
    size_t wanted;

    if (fstat(fd, &status) != 0)
        return strerror(errno);
    if (kind == TEXT_FILE_REGULAR && (S_ISFIFO(status.st_mode) || isatty(fd)))
        return "it is a pipe or a terminal, for which a running server cannot wait";
    /* A regular file fits at once, so realloc() leaves no copy of a secret behind. */
    wanted = min_of((size_t)status.st_size, bytes_max) + 1;
    for (; text->len <= bytes_max; wanted = 1) {
        char *room = buffer_reserve(text, wanted);
        ssize_t len;

        if (room == nullptr)
            return "out of memory";
        len = TEMP_FAILURE_RETRY(read(fd, room, min_of(text->cap, bytes_max + 1) - text->len));
        if (len <= 0)
            return len == 0 ? nullptr : strerror(errno);
        buffer_commit(text, (size_t)len);
        if (memchr(room, '\0', (size_t)len) != nullptr)
            return "it is not UTF-8 text (it contains a NUL byte); save it as UTF-8";
    }
    return explain_too_large(bytes_max);
}

char *text_file_read_at(int dir_fd, const char *path, size_t bytes_max, enum text_file_kind kind,
                        const char **reason)
{
    char expanded[PATH_MAX];
    struct buffer text = {.max = SIZE_MAX};
    struct bytes content;
    int fd = openat(dir_fd, text_file_expand_home(path, expanded),
                    O_RDONLY | O_CLOEXEC | O_NOCTTY | (kind == TEXT_FILE_REGULAR ? O_NONBLOCK : 0));

    if (fd < 0) {
        *reason = strerror(errno);
        return nullptr;
    }
    *reason = read_all(fd, bytes_max, kind, &text);
    close(fd);
    if (*reason != nullptr) {
        if (text.data != nullptr)
            explicit_bzero(text.data, text.len);
        buffer_fini(&text);
        errno = EIO;
        return nullptr;
    }
    assert(text.data != nullptr);
    content = buffer_bytes(&text);
    bytes_skip(&content, TEXT_FILE_BOM);
    memmove(text.data, content.data, content.len);
    memset(text.data + content.len, 0, text.len - content.len + 1);
    return text.data;
}

void text_file_free(char **text)
{
    secret_free(*text);
    *text = nullptr;
}
