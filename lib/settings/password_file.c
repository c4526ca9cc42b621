#include "lib/settings/password_file.h"

#include "lib/base/secret.h"
#include "lib/base/text_file.h"
#include "lib/settings/option_field.h"

/* Leaves only the passwords in <text>, with one LF between two, and counts them. Returns NULL, or what is wrong. */
static const char *join_passwords(char *text, unsigned *count)
{
    struct bytes rest = bytes_of_str(text);
    const char *end = text + rest.len;
    struct bytes password;
    const char *why;

    while ((why = secret_take(&rest, &password)) == NULL && password.len > 0) {
        if ((*count)++ > 0)
            *text++ = '\n';
        memmove(text, password.data, password.len);
        text += password.len;
    }
    explicit_bzero(text, (size_t)(end - text));
    return why;
}

static void check_count(struct reading *reading, const struct option *option, unsigned count)
{
    struct conf_place place = reading_place(reading, option->name, NULL);

    if (count == 0)
        reading_report(reading, true, place, "%s: the file contains no password", option->name);
    if (count > PASSWORD_FILE_MAX) {
        reading_report(reading, true, place, "%s: the file contains %u passwords; the limit is %d",
                       option->name, count, PASSWORD_FILE_MAX);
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
    const char *why;
    TEXT_FILE_AUTO char *text =
        text_file_read(path, PASSWORD_FILE_BYTES_MAX, TEXT_FILE_REGULAR, &why);
    unsigned count = 0;

    /* Without the path: it may be a password in the wrong place. */
    if (text == NULL || (why = join_passwords(text, &count)) != NULL) {
        reading_report(reading, true, place, "%s: cannot read the file: %s", option->name, why);
        return;
    }
    check_count(reading, option, count);
    if (!option_put_text(target, options, text))
        reading_report(reading, true, place, "out of memory");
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
