/* operator: reads settings as a program does, from arguments and a configuration file, and captures what it prints.
 *
 *     static void begin(void) { settings_fixture_init(node_program()); }
 *     TestSuite(settings, .init = begin, .fini = settings_fixture_fini);
 *
 *     cr_expect_eq(config("port: 4333")->port, 4333);
 *     cr_expect_eq(flags("-p", "4333", NULL)->port, 4333);
 *     cr_expect_str_eq(error_in("port: x"), "1:7: port: expected ...");
 *
 * Each test is a process of its own and runs in a new directory. The configuration file is called n.conf.
 *
 * Threads   one. */
#ifndef NATTER_TESTS_UNIT_SETTINGS_OPERATOR_H
#define NATTER_TESTS_UNIT_SETTINGS_OPERATOR_H

#include "lib/settings/program.h"
#include "lib/settings/settings.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define ARGUMENTS_MAX 16

static const struct settings_program *program;
static char scratch_dir[64];
static struct settings *settings;
static enum settings_action action;
static char out_text[65536];
static char err_text[8192];
static char
    reload_text[4096]; /* what the last reload reported, a line for each problem and change */

static inline void settings_fixture_init(const struct settings_program *tested)
{
    program = tested;
    snprintf(scratch_dir, sizeof scratch_dir, "/tmp/natter-settings-XXXXXX");
    cr_assert_not_null(mkdtemp(scratch_dir));
    cr_assert_eq(chdir(scratch_dir), 0);
}

static inline void settings_fixture_fini(void)
{
    char command[100];

    settings_free(settings);
    snprintf(command, sizeof command, "rm -r %s", scratch_dir);
    cr_expect_eq(system(command), 0);
}

static inline void write_file(const char *name, const char *text)
{
    FILE *file;

    remove(name); /* faster: some file systems write a truncated file to the disk at once */
    file = fopen(name, "w");
    cr_assert_not_null(file);
    fputs(text, file);
    fclose(file);
}

/* Reads the settings from <arguments>, which end with NULL. Returns the options, or NULL if the program should exit. */
static inline const struct options *read_arguments(const char *const *arguments)
{
    static char *argv[ARGUMENTS_MAX]; /* must live as long as the settings */
    int argc = 0;
    FILE *out = fmemopen(out_text, sizeof out_text, "w");
    FILE *err = fmemopen(err_text, sizeof err_text, "w");

    argv[argc++] = (char *)(uintptr_t)program->name;
    for (; *arguments != NULL; arguments++) {
        cr_assert_lt(argc, ARGUMENTS_MAX);
        argv[argc++] = (char *)(uintptr_t)*arguments;
    }
    out_text[0] = err_text[0] = '\0';
    settings_free(settings);
    settings = settings_read(program, argc, argv, out, err, &action);
    fclose(out);
    fclose(err);
    return settings == NULL ? NULL : settings->options;
}

/* The same, as in flags("-p", "4222", NULL). */
#define flags(...) read_arguments((const char *const[]){__VA_ARGS__})

/* Reads the settings from a configuration file with this text. */
static inline const struct options *config(const char *text)
{
    write_file("n.conf", text);
    return flags("-c", "n.conf", NULL);
}

/* Returns the first error in a configuration file with this text, without the file name: "3:5: unknown field ...".
 * Fails the test if the file is accepted. */
static inline const char *error_in(const char *text)
{
    static char shown[1024];
    char prefix[96];
    int len = snprintf(prefix, sizeof prefix, "%s: n.conf:", program->name);

    cr_expect_null(config(text));
    cr_expect_eq(action, SETTINGS_EXIT_FAILURE);
    cr_assert(strncmp(err_text, prefix, (size_t)len) == 0, "%s", err_text);
    snprintf(shown, sizeof shown, "%s", err_text + len);
    shown[strcspn(shown, "\n")] = '\0';
    return shown;
}

static inline void record_problem(void *arg, bool is_error, const char *line)
{
    size_t len = strlen(reload_text);

    (void)arg;
    snprintf(reload_text + len, sizeof reload_text - len, "%s %s\n", is_error ? "error" : "warning",
             line);
}

static inline void record_change(void *arg, const struct settings_change *change)
{
    size_t len = strlen(reload_text);

    (void)arg;
    snprintf(reload_text + len, sizeof reload_text - len, "%s: %s -> %s%s\n", change->name,
             change->from, change->to, change->needs_restart ? " (restart)" : "");
}

/* Writes <text> to the configuration file, or keeps the file if it is NULL, and reloads. Returns the new options, or
 * NULL if the reload failed. reload_text has what it reported. */
static inline const struct options *reload(const char *text)
{
    struct settings_listener listener = {.problem = record_problem, .change = record_change};
    struct settings *next;

    if (text != NULL)
        write_file("n.conf", text);
    reload_text[0] = '\0';
    next = settings_reload(settings, &listener);
    if (next == NULL)
        return NULL;
    settings_free(settings);
    settings = next;
    return settings->options;
}

#endif
