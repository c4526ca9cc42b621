#include "lib/settings/settings_help.h"

#include "lib/base/libcrypto.h"
#include "lib/base/roff.h"
#include "lib/net/http/library.h"
#include "lib/settings/option_field.h"
#include "lib/settings/settings_show.h"

#include <ares.h>
#include <crypt.h>
#include <ev.h>
#include <gnu/libc-version.h>
#include <jansson.h>
#include <mbedtls/version.h>
#include <sodium.h>
#include <string.h>
#include <xxhash.h>

/* Columns of --help, which fits a terminal of 80. */
#define FLAGS_WIDTH 28
#define TEXT_WIDTH 51

/* One dash before a short flag ("-p", "-sl", "-DVV"), two before a word. */
static const char *dashes(struct bytes flag)
{
    bool is_upper = flag.data[0] >= 'A' && flag.data[0] <= 'Z';

    return is_upper || flag.len <= 2 ? "-" : "--";
}

/* Writes the option's default value, or the label that describes it. */
static void show_default(const struct settings_program *program, const struct option *option,
                         char *out, size_t size)
{
    struct options *defaults = options_new(program);

    out[0] = '\0';
    if (option->default_label != NULL)
        snprintf(out, size, "%s", option->default_label);
    else if (option->type != OPTION_LISTEN && defaults != NULL)
        option_show(option, defaults, out, size);
    options_free(program, defaults);
}

/* --- --help --- */

/* Writes <text> in the right column, wrapped between words. The current line is <column> wide. */
static void write_wrapped(FILE *out, size_t column, const char *text)
{
    struct bytes word;
    size_t used = 0;

    if (column >= FLAGS_WIDTH) {
        fputc('\n', out);
        column = 0;
    }
    fprintf(out, "%*s", (int)(FLAGS_WIDTH - column), "");
    while (next_word(&text, &word)) {
        if (used > 0 && used + 1 + word.len > TEXT_WIDTH) {
            fprintf(out, "\n%*s", FLAGS_WIDTH, "");
            used = 0;
        }
        used += (size_t)fprintf(out, "%s%.*s", used > 0 ? " " : "", BYTES_ARG(word));
    }
    fputc('\n', out);
}

/* Writes the flags with the first sentence of <help>, and the default value if it is not NULL. */
static void write_flags(FILE *out, const char *flags, const char *argument, const char *help,
                        const char *default_value)
{
    const char *end = strstr(help, ". ");
    int help_len = (int)(end == NULL ? strlen(help) : (size_t)(end - help));
    char text[512];
    size_t column = (size_t)fprintf(out, "  ");
    const char *separator = "";
    struct bytes flag;

    while (next_word(&flags, &flag)) {
        column += (size_t)fprintf(out, "%s%s%.*s", separator, dashes(flag), BYTES_ARG(flag));
        separator = ", ";
    }
    if (argument != NULL)
        column += (size_t)fprintf(out, " %s", argument);
    if (default_value == NULL)
        snprintf(text, sizeof text, "%.*s", help_len, help);
    else
        snprintf(text, sizeof text, "%.*s (default: %s)", help_len, help, default_value);
    write_wrapped(out, column, text);
}

static void write_option_flags(const struct settings_program *program, FILE *out,
                               const struct option *option)
{
    char value[128];
    bool is_off;

    show_default(program, option, value, sizeof value);
    is_off =
        strcmp(value, "none") == 0 || strcmp(value, "false") == 0 || strcmp(value, "disabled") == 0;
    write_flags(out, option->flags, option->argument, option->help, is_off ? NULL : value);
}

static void write_usage(const struct settings_program *program, FILE *out)
{
    fprintf(out, "Usage: %s [flags]\n\n%s\n\n", program->name, program->purpose);
    fprintf(out, "  %s                run with the default options\n", program->name);
    fprintf(out, "  %s -c FILE        run with a configuration file\n", program->name);
    fprintf(out, "  %s -t -c FILE     check the configuration file and exit\n", program->name);
    fputs("\nFlags override the configuration file.\n\nGeneral:\n", out);
    for (size_t i = 0; i < program->command_count; i++) {
        const struct command_flag *command = &program->commands[i];

        if (command->help != NULL)
            write_flags(out, command->flags, command->argument, command->help, NULL);
    }
}

void settings_write_help(const struct settings_program *program, FILE *out)
{
    write_usage(program, out);
    for (int section = 0; section < program->section_count; section++) {
        bool has_title = false;

        for (size_t i = 0; i < program->option_count; i++) {
            const struct option *option = &program->options[i];

            if (option->section != section || option->flags == NULL)
                continue;
            if (!has_title)
                fprintf(out, "\n%s:\n", program->sections[section]);
            has_title = true;
            write_option_flags(program, out, option);
        }
    }
    fprintf(out,
            "\nThe configuration file has more options: see docs/reference/%s,\n"
            "or run '%s --options-markdown'.\n",
            program->document, program->name);
}

/* --- the options reference in docs/ --- */

/* Writes the names in <list> as code, with commas between them. */
static void write_names(FILE *out, const char *list)
{
    const char *separator = "";
    struct bytes name;

    while (next_word(&list, &name)) {
        fprintf(out, "%s`%.*s`", separator, BYTES_ARG(name));
        separator = ", ";
    }
}

/* The same for flags, with their dashes. */
static void write_flag_names(FILE *out, const char *list)
{
    const char *separator = "";
    struct bytes flag;

    while (next_word(&list, &flag)) {
        fprintf(out, "%s`%s%.*s`", separator, dashes(flag), BYTES_ARG(flag));
        separator = ", ";
    }
}

/* Writes the full name of an option, and those of its aliases. */
static void write_option_names(FILE *out, const struct option *option)
{
    const char *list = option->aliases;
    struct bytes block = option_block(option);
    struct bytes alias;

    fprintf(out, "`%s`", option->name);
    while (next_word(&list, &alias))
        fprintf(out, ", `%.*s%s%.*s`", BYTES_ARG(block), block.len > 0 ? "." : "",
                BYTES_ARG(alias));
}

static void write_option_row(const struct settings_program *program, FILE *out,
                             const struct option *option)
{
    char by_default[128];
    char expected[128];

    show_default(program, option, by_default, sizeof by_default);
    option_show_expected(option, expected, sizeof expected);
    fputs("| ", out);
    write_option_names(out, option);
    fputs(" | ", out);
    write_flag_names(out, option->flags);
    fprintf(out, " | %s | %s | %s | %s%s.%s |\n", expected, by_default,
            option->is_reloadable ? "yes" : "restart",
            option->is_unstable ? "**[Unstable](status.md#compatibility).** " : "", option->help,
            option->zero_is_default ? " 0 means the default." : "");
}

/* Whether <option>, such as cluster.tls.verify, has the description and the default of its namesake in the block
 * tls. */
static bool repeats_tls_option(const struct settings_program *program, const struct option *option)
{
    const char *name = strstr(option->name, ".tls.");
    const struct option *namesake = name == NULL ? NULL : option_by_name(program, name + 1);

    return namesake != NULL && strcmp(namesake->help, option->help) == 0 &&
           namesake->default_number == option->default_number;
}

static void write_sections(const struct settings_program *program, FILE *out)
{
    for (int section = 0; section < program->section_count; section++) {
        fprintf(out,
                "\n## %s\n\n"
                "| option | flag | value | default | reload | description |\n"
                "|---|---|---|---|---|---|\n",
                program->sections[section]);
        for (size_t i = 0; i < program->option_count; i++) {
            const struct option *option = &program->options[i];

            if (option->section != section)
                continue;
            if (!repeats_tls_option(program, option)) {
                write_option_row(program, out, option);
            } else if (strstr(option->name, ".cert_file") != NULL) {
                fprintf(out,
                        "| `%.*s` |  | a block | none | yes | Accepts the options from "
                        "`tls.cert_file` to `tls.timeout`. |\n",
                        BYTES_ARG(option_block(option)));
            }
        }
    }
}

static void write_commands(const struct settings_program *program, FILE *out)
{
    fputs("\n## Other flags\n\n| flag | description |\n|---|---|\n", out);
    for (size_t i = 0; i < program->command_count; i++) {
        const struct command_flag *command = &program->commands[i];

        if (command->help == NULL)
            continue;
        fputs("| ", out);
        write_flag_names(out, command->flags);
        fprintf(out, "%s%s%s | %s. |\n", command->argument == NULL ? "" : " `",
                command->argument == NULL ? "" : command->argument,
                command->argument == NULL ? "" : "`", command->help);
    }
}

static void write_unsupported(const struct settings_program *program, FILE *out)
{
    fprintf(out,
            "\n"
            "## Options of nats-server that %s does not have\n\n"
            "%s reads nats-server configuration files, but does not support the options below.\n"
            "Those that are safe to skip are *ignored* with a warning.\n"
            "Those that an application may rely on cause an *error* that suggests an alternative.\n"
            "An option that is disabled, as in `jetstream: false`, is always accepted.\n\n",
            program->name, program->name);
    fputs("| options | flags | effect | reason, or what to do instead |\n|---|---|---|---|\n", out);
    for (size_t i = 0; i < program->unsupported_count; i++) {
        const struct unsupported_option *unsupported = &program->unsupported[i];

        fputs("| ", out);
        write_names(out, unsupported->names);
        fputs(" | ", out);
        write_flag_names(out, unsupported->flags);
        if (unsupported->ignored != NULL)
            fprintf(out, " | ignored | %s |\n", unsupported->ignored);
        else
            fprintf(out, " | error | No support for %s; %s |\n", unsupported->feature,
                    unsupported->instead);
    }
}

void settings_write_markdown(const struct settings_program *program, FILE *out)
{
    fprintf(out,
            "# Options of %s\n\n"
            "<!-- Generated by %s --options-markdown from %s. Do not edit. -->\n\n",
            program->name, program->name, program->rows);
    fprintf(out,
            "Set an option in the configuration file or with its flag. Flags take precedence.\n"
            "[The configuration reference](configuration.md) describes the format of the "
            "file.\n"
            "[Configuration blocks](blocks.md) lists the keys of users, accounts, rules and other "
            "blocks.\n\n"
            "- **option**: a dot separates a block from an option in it. `cluster.name` is written "
            "`cluster { name: east }`.\n"
            "  Additional names are aliases.\n"
            "- **flag**: one or two dashes, `-port 4333` or `--port=4333`.\n"
            "- **value**: a size is a number of bytes, or has a unit: `64mb`. A duration is a "
            "string with a unit: `\"90s\"`, `\"2m\"`.\n"
            "- **reload**: \"yes\" means that `%s --signal reload` (SIGHUP) changes the option in "
            "a running %s.\n"
            "  The others need a restart, and so does removing a port's login or TLS.\n",
            program->name, program->noun);
    write_sections(program, out);
    write_commands(program, out);
    if (program->unsupported_count > 0)
        write_unsupported(program, out);
}

/* --- the manual page --- */

/* Writes a help text without its Markdown: [text](link) becomes text, and `code` code. */
static void write_man_text(FILE *out, const char *help)
{
    while (*help != '\0') {
        size_t len = strcspn(help, "[`");
        const char *end = help[len] == '[' ? strchr(help + len, ']') : NULL;

        roff_put(out, bytes_of(help, len));
        help += len;
        if (end != NULL && end[1] == '(' && strchr(end, ')') != NULL) {
            roff_put(out, bytes_of(help + 1, (size_t)(end - help - 1)));
            help = strchr(end, ')') + 1;
        } else if (*help != '\0') {
            roff_put(out, bytes_of(help, *help == '['));
            help++;
        }
    }
    fputs(".\n", out);
}

/* Writes "-p, --port <port>" in bold, as the term of a paragraph. */
static void write_man_flags(FILE *out, const char *list, const char *argument)
{
    const char *separator = "";
    struct bytes flag;

    while (next_word(&list, &flag)) {
        fprintf(out, "%s\\fB", separator);
        roff_put_str(out, dashes(flag));
        roff_put(out, flag);
        fputs("\\fR", out);
        separator = ", ";
    }
    if (argument != NULL) {
        fputs(" ", out);
        roff_put_str(out, argument);
    }
}

static void write_man_option(const struct settings_program *program, FILE *out,
                             const struct option *option)
{
    char by_default[128];

    show_default(program, option, by_default, sizeof by_default);
    fputs(".TP\n\\fB", out);
    roff_put_str(out, option->name);
    fputs("\\fR", out);
    if (option->flags != NULL) {
        fputs(" (", out);
        write_man_flags(out, option->flags, option->argument);
        fputs(")", out);
    }
    fputs("\n", out);
    write_man_text(out, option->help);
    if (*by_default != '\0') {
        fputs("Default: ", out);
        roff_put_str(out, by_default);
        fputs(".\n", out);
    }
    if (!option->is_reloadable)
        fputs("A change needs a restart.\n", out);
}

void settings_write_man_page(const struct settings_program *program, FILE *out)
{
    char summary[128];

    snprintf(summary, sizeof summary, "%s of the natter pub/sub broker", program->noun);
    roff_begin(out, program->name, 8, program->version, summary);
    fprintf(out, ".SH SYNOPSIS\n.B %s\n[\\fIFLAGS\\fR]\n.SH DESCRIPTION\n", program->name);
    roff_put_str(out, program->purpose);
    fputs("\n.SH FLAGS\n", out);
    for (size_t i = 0; i < program->command_count; i++) {
        const struct command_flag *command = &program->commands[i];

        if (command->help == NULL)
            continue;
        fputs(".TP\n", out);
        write_man_flags(out, command->flags, command->argument);
        fputs("\n", out);
        write_man_text(out, command->help);
    }
    fputs(".SH OPTIONS\n"
          "Set an option in the configuration file, or with the flag in parentheses, which takes "
          "precedence.\n"
          "\\fBcluster.name\\fR stands for \\fBcluster { name: ... }\\fR.\n",
          out);
    for (int section = 0; section < program->section_count; section++) {
        fprintf(out, ".SS %s\n", program->sections[section]);
        for (size_t i = 0; i < program->option_count; i++) {
            if (program->options[i].section == section)
                write_man_option(program, out, &program->options[i]);
        }
    }
    fputs(".SH SEE ALSO\n.BR natter (1)\n", out);
}

/* --- --version --- */

/* Shared libraries report their own version, which may be newer than their header. libxcrypt and llhttp have no such
 * function. */
void settings_write_libraries(FILE *out)
{
    unsigned long http = HTTP_LIBRARY_VERSION;

    fprintf(out, "  glibc %s\n", gnu_get_libc_version());
    fprintf(out, "  c-ares %s\n", ares_version(NULL));
    fprintf(out, "  %s %lu.%lu.%lu\n", HTTP_LIBRARY_NAME, http >> 16 & 255, http >> 8 & 255,
            http & 255);
    fprintf(out, "  jansson %s\n", jansson_version_str());
    fprintf(out, "  libev %d.%d\n", ev_version_major(), ev_version_minor());
    fprintf(out, "  libsodium %s\n", sodium_version_string());
    fprintf(out, "  libxcrypt %s\n", XCRYPT_VERSION_STR);
    fprintf(out, "  mbedTLS %s\n", MBEDTLS_VERSION_STRING);
    fprintf(out, "  OpenSSL %s\n",
            libcrypto_load() == NULL ? libcrypto.OpenSSL_version(OPENSSL_VERSION_STRING)
                                     : "is not installed");
    fprintf(out, "  xxHash %d.%d.%d\n", XXH_VERSION_MAJOR, XXH_VERSION_MINOR, XXH_VERSION_RELEASE);
}
