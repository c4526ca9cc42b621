#include "lib/settings/password_file.h"

#include "lib/base/secret.h"
#include "lib/settings/option_field.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Reads the file into <room>, with a NUL. Returns NULL, or what is wrong. Does not wait for pipes. */
static const char *read_file(const char *path, char room[PASSWORD_FILE_BYTES_MAX + 1])
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    struct stat found;
    size_t len = 0;
    ssize_t n = 1;

    if (fd < 0)
        return strerror(errno);
    if (fstat(fd, &found) != 0 || !S_ISREG(found.st_mode)) {
        close(fd);
        return "it is not a regular file";
    }
    while (n > 0 && len <= PASSWORD_FILE_BYTES_MAX) {
        n = read(fd, room + len, PASSWORD_FILE_BYTES_MAX + 1 - len);
        len += n > 0 ? (size_t)n : 0;
    }
    close(fd);
    if (n < 0)
        return strerror(errno);
    if (len > PASSWORD_FILE_BYTES_MAX)
        return "it is longer than 16 KiB";
    room[len] = '\0';
    return strlen(room) == len ? NULL : "it contains a NUL byte";
}

/* Removes empty lines, and all line ends except one LF between two passwords. Returns the number of passwords. */
static unsigned join_lines(char *text)
{
    char *to = text;
    const char *line = text;
    unsigned count = 0;

    while (*line != '\0') {
        size_t len = strcspn(line, "\n");
        const char *next = line + len + (line[len] == '\n');

        if (len > 0 && line[len - 1] == '\r')
            len--;
        if (len > 0 && count++ > 0)
            *to++ = '\n';
        memmove(to, line, len);
        to += len;
        line = next;
    }
    *to = '\0';
    return count;
}

/* Whether a password begins or ends with a blank. Editors add them easily, and nobody sees them. */
static bool has_outer_blank(const char *passwords)
{
    for (const char *at = passwords; *at != '\0'; at++) {
        bool is_first = at == passwords || at[-1] == '\n';
        bool is_last = at[1] == '\0' || at[1] == '\n';

        if (isblank((unsigned char)*at) && (is_first || is_last))
            return true;
    }
    return false;
}

static void check_passwords(struct reading *reading, const struct option *option,
                            const char *passwords, unsigned count)
{
    struct conf_place place = reading_place(reading, option->name, NULL);

    if (count == 0)
        reading_report(reading, true, place, "%s: the file contains no password", option->name);
    if (count > PASSWORD_FILE_MAX) {
        reading_report(reading, true, place, "%s: the file contains %u passwords; the limit is %d",
                       option->name, count, PASSWORD_FILE_MAX);
    }
    if (has_outer_blank(passwords)) {
        reading_report(
            reading, false, place,
            "%s: a password begins or ends with whitespace, which is part of the password",
            option->name);
    }
    if (count > 1 && count <= PASSWORD_FILE_MAX) {
        reading_report(reading, false, place,
                       "%s: %u passwords are valid; when all servers have read them, delete all "
                       "but the first",
                       option->name, count);
    }
}

static void read_passwords(struct reading *reading, const struct option *option,
                           const struct option *target, struct options *options)
{
    struct conf_place place = reading_place(reading, option->name, NULL);
    const char *path = *(char *const *)option_field(option, options);
    char text[PASSWORD_FILE_BYTES_MAX + 1] = "";
    const char *why = read_file(path, text);

    /* Without the path: it may be a password in the wrong place. */
    if (why != NULL) {
        reading_report(reading, true, place, "%s: cannot read the file: %s", option->name, why);
        return;
    }
    check_passwords(reading, option, text, join_lines(text));
    if (!option_put_text(target, options, text))
        reading_report(reading, true, place, "out of memory");
    explicit_bzero(text, sizeof text);
}

void password_files_read(struct reading *reading, struct options *options)
{
    const struct settings_program *program = reading_program(reading);

    for (size_t i = 0; i < program->option_count; i++) {
        const struct option *option = &program->options[i];
        const struct option *target;
        const char *password;
        bool has_file;

        if (option->passwords_for == NULL)
            continue;
        target = option_sibling(program, option, option->passwords_for);
        password = *(char *const *)option_field(target, options);
        has_file = (*(char *const *)option_field(option, options))[0] != '\0';
        if (has_file && password[0] != '\0') {
            reading_report(reading, true, reading_place(reading, option->name, target->name),
                           "%s and %s cannot both be set; choose one", target->name, option->name);
        } else if (has_file) {
            read_passwords(reading, option, target, options);
        } else if (secret_count_lines(password) > 1) {
            reading_report(reading, true, reading_place(reading, target->name, NULL),
                           "%s: the password has several lines; write several passwords into a "
                           "file, and name it in %s",
                           target->name, option->name);
        }
    }
}
