/* settings: reads the options of a program from its arguments and configuration file.
 *
 *     built-in defaults  <  configuration file  <  flags        the one on the right wins
 *
 * program.h describes the options. If anything is wrong, every error is reported with file, line and column, and none
 * of the values is used. A reload reads the same file again and applies the same flags. Options that cannot change at
 * run time keep their value, and the reload reports them.
 *
 * Owns      struct settings owns its options and the configuration tree. argv must outlive it.
 * Threads   reading: one at a time. The result is constant, and any thread may read it. */
#ifndef NATTER_LIB_SETTINGS_SETTINGS_H
#define NATTER_LIB_SETTINGS_SETTINGS_H

#include "lib/base/conf.h"
#include "lib/settings/command_line.h"
#include "lib/settings/signal_command.h"

#include <stdbool.h>
#include <stdio.h>

struct file_watch;

/* The next step of main(). */
enum settings_action {
    SETTINGS_RUN,         /* run with the options */
    SETTINGS_SEND_SIGNAL, /* send <signal> with signal_command_send(), and exit */
    SETTINGS_CHECK_HEALTH, /* ask the server that runs with these options whether it is ready, and exit */
    SETTINGS_EXIT_OK,     /* exit: the help or version was printed, or the file is valid */
    SETTINGS_EXIT_FAILURE /* exit: the errors were printed */
};

struct settings {
    const struct settings_program *program;
    struct options *options;
    /* the configuration tree, to which OPTION_TREE options point; NULL without a file */
    struct conf *conf;
    struct command_line command_line;
    struct signal_command signal; /* for SETTINGS_SEND_SIGNAL */
};

/* Reads the arguments and the configuration file they name. Prints help and version to <out>, errors and warnings to
 * <err>. Returns NULL if the program should exit; *action says with which status. */
struct settings *settings_read(const struct settings_program *program, int argc, char **argv,
                               FILE *out, FILE *err, enum settings_action *action);

/* Frees the settings, their options and what was derived from them. Accepts NULL. */
void settings_free(struct settings *settings);

/* An option that differs between the running settings and the file. The texts are valid during the call. */
struct settings_change {
    const char *name;
    const char *from; /* the running value, as written in a configuration file */
    const char *to;   /* the value in the file */
    bool needs_restart;
};

/* Receives the results of a reload. */
struct settings_listener {
    /* An error or warning: "node.conf:3:7: port: expected ...". After an error the reload changes nothing. */
    void (*problem)(void *arg, bool is_error, const char *line);
    /* Called for each option that differs, after all checks have passed. */
    void (*change)(void *arg, const struct settings_change *change);
    void *arg;
};

/* Reads the configuration file again. The result has the new values of reloadable options, and the running values of
 * the others. The caller replaces <running> with it, and frees <running> when nothing uses it any more. Returns NULL
 * after an error, or if there is no configuration file. */
struct settings *settings_reload(const struct settings *running,
                                 const struct settings_listener *listener);

/* Whether a reload that replaces <a> by <b> changes nothing: the configuration files are equal, and so are their
 * password files. */
bool settings_are_equal(const struct settings *a, const struct settings *b);

/* Adds the configuration file, the files that it includes, and password files to an empty <watch>, and notes their
 * state for file_watch_resume(). Reads the files to find the includes, so this also works while the configuration has
 * errors. Call it before settings_reload(), so that no change is missed. */
void settings_watch(const struct settings *settings, struct file_watch *watch);

/* Call it after settings_reload(), if that has succeeded: also watches the password files that only <fresh> names.
 * Their first check reports a change, so none is missed. */
void settings_watch_new(const struct settings *before, const struct settings *fresh,
                        struct file_watch *watch);

/* --- for a program's own checks (program.h) --- */

/* Reports an error or a warning at <place>. After an error the settings are not used. */
__attribute__((format(printf, 4, 5))) void reading_report(struct reading *reading, bool is_error,
                                                          struct conf_place place,
                                                          const char *format, ...);

/* Reports a warning that makes -t fail: the configuration works, but probably not as intended. */
__attribute__((format(printf, 3, 4))) void
reading_warn(struct reading *reading, struct conf_place place, const char *format, ...);

/* Names the upgrade step for a default that this release has changed. Only -t prints it, and still succeeds. */
[[gnu::format(printf, 3, 4)]] void reading_note(struct reading *reading, struct conf_place place,
                                                const char *format, ...);

/* Returns where the option <name> was set. If it has its default value, returns where <other> was set; <other> may be
 * NULL. Use it to point at one of two conflicting options. */
struct conf_place reading_place(const struct reading *reading, const char *name, const char *other);

/* The options that the program runs with during a reload. At the start, those that are being read. */
const struct options *reading_running(const struct reading *reading);

/* Whether a reload is checking the merged options, with which the program would go on. They have no places. */
bool reading_is_merged(const struct reading *reading);

/* Whether the options are for --healthcheck, which a container runs with the server's file, but without its flags. */
bool reading_is_health_check(const struct reading *reading);

/* Reads <map> like the block <name> ("cluster.tls") of the file, but into <options>. For blocks that can occur several
 * times, such as those in a list. */
void reading_read_block(struct reading *reading, const char *name, const struct conf_value *map,
                        struct options *options);

/* Returns the program whose options are being read. */
const struct settings_program *reading_program(const struct reading *reading);

/* For messages without a place in a file. */
#define READING_NOWHERE ((struct conf_place){0})

#endif
