/* text_file: reads the text files that users write, and splits text into lines.
 *
 * Configuration files, secrets, certificates and service definitions all pass through here, so they follow the same
 * rules. Text is UTF-8; other encodings are neither detected nor converted.
 *
 * Threads    Any. */
#ifndef NATTER_LIB_BASE_TEXT_FILE_H
#define NATTER_LIB_BASE_TEXT_FILE_H

#include "lib/base/bytes.h"

#include <fcntl.h>
#include <limits.h>

#define TEXT_FILE_BOM "\xef\xbb\xbf"
#define TEXT_FILE_PEM_BYTES_MAX ((size_t)16 << 20) /* for TLS certificates and keys */

enum text_file_kind {
    TEXT_FILE_REGULAR, /* for a running server, which must not wait for a pipe or a terminal */
    TEXT_FILE_ANY
};

/* Returns the whole file as a string, without a byte order mark. Free it with secret_free() or TEXT_FILE_AUTO. <path>
 * may begin with "~/". Otherwise, a relative one starts at the directory <dir_fd>.
 *
 * Returns nullptr if the system reports an error, or if the file has more than <bytes_max> bytes or a NUL, as UTF-16
 * does. *reason then says so, without the path, and is valid until the thread's next call. errno is ENOENT only if the
 * file does not exist. */
char *text_file_read_at(int dir_fd, const char *path, size_t bytes_max, enum text_file_kind kind,
                        const char **reason);

static inline char *text_file_read(const char *path, size_t bytes_max, enum text_file_kind kind,
                                   const char **reason)
{
    return text_file_read_at(AT_FDCWD, path, bytes_max, kind, reason);
}

/* Before the declaration of a char *: overwrites and frees the string at the end of its block. */
#define TEXT_FILE_AUTO [[gnu::cleanup(text_file_free)]]
void text_file_free(char **text);

/* Returns <path>, or a copy in <room> with $HOME in place of the '~' of a leading "~/". */
const char *text_file_expand_home(const char *path, char room[PATH_MAX]);

/* Removes the first line from *rest, and returns it without its LF or CR LF. The last line needs no LF. */
static inline struct bytes text_take_line(struct bytes *rest)
{
    struct bytes line = bytes_take_until(rest, '\n');

    if (line.len > 0 && line.data[line.len - 1] == '\r')
        line.len--;
    return line;
}

#endif
