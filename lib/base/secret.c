#include "lib/base/secret.h"

#include "lib/base/text.h"
#include "lib/base/text_file.h"

#include <fcntl.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

/* Bit mask of core(5): only the first pages of executables and libraries, which identify them. */
#define CORE_FILTER "0x10"

static bool is_equal(const char *expected, size_t expected_len, const char *given, size_t given_len)
{
    unsigned char difference = expected_len != given_len;

    for (size_t i = 0; i < expected_len; i++)
        difference |= (unsigned char)(expected[i] ^ (i < given_len ? given[i] : 0));
    return difference == 0;
}

bool secret_is_equal(const char *expected, const char *given)
{
    return is_equal(expected, strlen(expected), given, given == NULL ? 0 : strlen(given));
}

/* Whether <text> is the name of an environment variable, as these are usually written. */
static bool is_variable_name(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        char c = text.data[i];

        if (c != '_' && (c < 'A' || c > 'Z') && (i == 0 || c < '0' || c > '9'))
            return false;
    }
    return text.len > 0;
}

const char *secret_check_placeholder(struct bytes secret)
{
    struct bytes name = secret;
    bool has_dollar = bytes_skip(&name, "$");

    if ((bytes_end_with(name, "}") && bytes_skip(&name, "{")) ||
        (bytes_end_with(name, ")") && bytes_skip(&name, "(")))
        name.len--;
    if ((has_dollar && is_variable_name(name)) || bytes_equal_str(secret, "<no value>") ||
        bytes_equal_str(secret, "false") || bytes_equal_str(secret, "null"))
        return "this is a placeholder that anybody can guess; set a real secret, or write $NAME "
               "without quotes in the configuration";
    return nullptr;
}

const char *secret_take(struct bytes *rest, struct bytes *out)
{
    struct bytes word;

    *out = bytes_of("", 0);
    while (out->len == 0 && rest->len > 0)
        *out = bytes_trim(text_take_line(rest));
    for (struct bytes words = *out; bytes_take_word(&words, &word);) {
        if (out->data[0] == '#' || bytes_equal_str(word, "#") || bytes_equal_str(word, "//") ||
            bytes_equal_str(word, ";"))
            return "a line has a comment; remove it, or choose a secret that does not look like "
                   "one";
    }
    return secret_check_placeholder(*out);
}

/* Returns the next line, or NULL after the last one. An end behind the last line does not begin another. */
static const char *next_line(const char *line)
{
    line += strcspn(line, "\n");
    return line[0] == '\n' && line[1] != '\0' ? line + 1 : NULL;
}

bool secret_is_any_line(const char *lines, const char *given)
{
    size_t given_len = given == NULL ? 0 : strlen(given);
    bool is_found = false;

    while (given_len > 0 && (given[given_len - 1] == '\n' || given[given_len - 1] == '\r'))
        given_len--;
    for (const char *line = lines; line != NULL; line = next_line(line))
        is_found |= is_equal(line, strcspn(line, "\n"), given, given_len);
    return is_found;
}

bool secret_replaces_all_lines(const char *before, const char *after)
{
    for (const char *a = before; a != NULL; a = next_line(a)) {
        for (const char *b = after; b != NULL; b = next_line(b)) {
            if (is_equal(a, strcspn(a, "\n"), b, strcspn(b, "\n")))
                return false;
        }
    }
    return after != NULL && after[0] != '\0';
}

size_t secret_count_lines(const char *lines)
{
    size_t count = 1;

    for (const char *line = next_line(lines); line != NULL; line = next_line(line))
        count++;
    return count;
}

bool secret_copy_line(const char *lines, size_t i, char *out, size_t size)
{
    const char *line = lines;

    for (i %= secret_count_lines(lines); i > 0; i--)
        line = next_line(line);
    out[0] = '\0';
    return text_copy(bytes_of(line, strcspn(line, "\n")), out, size);
}

void secret_free(char *text)
{
    if (text != NULL)
        explicit_bzero(text, strlen(text));
    free(text);
}

void secret_keep_from_cores(void)
{
    const struct rlimit none = {0, 0};
    int fd = open("/proc/self/coredump_filter", O_WRONLY | O_CLOEXEC);
    bool is_set = fd >= 0 && write(fd, CORE_FILTER, sizeof CORE_FILTER - 1) > 0;

    if (fd >= 0)
        close(fd);
    if (!is_set)
        (void)setrlimit(RLIMIT_CORE, &none);
}
