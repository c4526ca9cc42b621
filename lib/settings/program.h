/* program: describes the options and flags of a program.
 *
 *     static const struct option options_table[] = {
 *         {"cluster.name", NULL, "cluster_name", "<name>", SECTION_CLUSTER, OPTION_TEXT,
 *          .offset = offsetof(struct options, cluster_name),
 *          .help = "Name of the cluster, the same on all its nodes"},
 *
 *     cluster { name: east }               in the configuration file
 *     natter-node --cluster_name east      on the command line
 *
 * To add an option, add a row to the program's table and a field to its struct options. The rest follows from the
 * row: the configuration file, the flag, --help, the options reference in docs/, and what a reload reports.
 *
 * A dot in a name separates a block from a key in it. Blocks need no rows of their own.
 *
 * A second table lists the options of nats-server that the program does not support. If the program merely does less
 * without one, it is ignored with a warning. If users would lose something they rely on, it is an error that says what
 * to do instead.
 *
 * Each program defines its own struct options. This library accesses it only through the rows.
 *
 * Threads   any: the tables are constant. */
#ifndef NATTER_LIB_SETTINGS_PROGRAM_H
#define NATTER_LIB_SETTINGS_PROGRAM_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

struct options;
struct reading;
struct health_check;

/* The type of an option, with the C type of its field. */
enum option_type {
    OPTION_BOOL,     /* bool */
    OPTION_INTEGER,  /* int64_t */
    OPTION_SIZE,     /* int64_t, bytes: 64mb */
    OPTION_DURATION, /* int64_t, nanoseconds: "2m" */
    OPTION_TEXT,     /* char * */
    OPTION_ADDRESS,  /* char *: "host" or "host:port" */
    OPTION_CHOICE,   /* int64_t: the index of a word in <choices> */
    OPTION_SEEDS,    /* struct seed_list: an array of URLs of servers to connect to */
    OPTION_WORDS, /* char *: an array of words, or a single one, joined with spaces; has no flag */
    OPTION_TREE,  /* const struct conf_value *: a block that the program parses itself, in derive().
                        Its value is never shown. Rows with a name below it are flags only */
    OPTION_LISTEN /* no field: sets the "host" and "port" beside it. The flag takes a URL, whose user
                        and password go to the "authorization" beside it */
};

/* Whether a duration may be written as a bare number of seconds. */
enum option_seconds {
    SECONDS_REFUSED,
    SECONDS_WARNED,  /* whole seconds, with a warning */
    SECONDS_ACCEPTED /* also with a fraction */
};

/* A word that stands for a number. If several words have the same number, the first one is shown. */
struct option_word {
    const char *name;
    int64_t number;
};

struct option {
    const char *name;     /* the key in the configuration file, after the names of its blocks */
    const char *aliases;  /* more keys for it in the same block, separated by spaces; or NULL */
    const char *flags;    /* without dashes, separated by spaces; or NULL */
    const char *argument; /* the flag's value in --help, "<port>"; NULL for OPTION_BOOL */
    int section;          /* index of its heading in --help and in the reference */
    enum option_type type;
    size_t offset; /* of its field in struct options */

    /* OPTION_SEEDS: the port of a URL without one; 0: the port is required. */
    int64_t default_number;
    int64_t min;               /* of numbers */
    int64_t max;               /* of numbers */
    bool is_capped;            /* lowers a number above <max> to <max>, with a warning */
    bool zero_is_default;      /* 0 selects the default, as in nats-server */
    const char *default_text;  /* NULL: texts are empty by default */
    const char *default_label; /* shown instead of the default value: "standard error"; or NULL */

    enum option_seconds seconds; /* OPTION_DURATION */
    /* OPTION_DURATION: words it also accepts, ending with a NULL name; or NULL */
    const struct option_word *words;
    const char *choices; /* OPTION_CHOICE: separated by spaces */
    const char *prefix;  /* OPTION_LISTEN: "http_" if it sets http_host and http_port; or NULL */
    bool is_secret;      /* never shown */
    /* OPTION_TEXT: an empty text is an error. It would switch protection off, and is often the result of a template
     * with a missing value */
    bool is_never_empty;

    /* OPTION_TEXT: names a file with passwords for this option in the same block, "password". See password_file.h. The
     * file is read again on reload. NULL: it does not */
    const char *passwords_for;

    /* Checks a word of an OPTION_WORDS. Returns what is wrong, or NULL. May be NULL. */
    const char *(*check_word)(const char *word);
    /* words that fail the check are left out with a warning, unless all fail */
    bool skips_unsupported_words;
    bool splits_words; /* one string may contain several words, or none */

    bool is_unstable; /* it tunes an inner mechanism: see docs/reference/status.md#compatibility */
    bool is_reloadable; /* SIGHUP changes it; otherwise it needs a restart */
    const char *help;   /* sentences, without the last full stop. --help shows the first one only */
};

/* An option of nats-server that the program does not support. It has either <ignored>, or <feature> and <instead>. */
struct unsupported_option {
    const char *names;    /* as in the configuration file, separated by spaces; or NULL */
    const char *flags;    /* separated by spaces; or NULL */
    const char *argument; /* the flag's value; NULL: it takes none */
    const char *ignored;  /* accepted with a warning that gives this reason */
    const char *feature;  /* an error: "does not support <feature>", */
    const char *instead;  /* and what to do instead */
    bool is_strict;       /* only false switches it off, and its use as a variable does not */
};

/* Actions of flags that do not set a single option. */
enum command_action {
    COMMAND_SET, /* sets several boolean options */
    COMMAND_CONFIG,
    COMMAND_TEST,
    COMMAND_SIGNAL,
    COMMAND_HEALTHCHECK,
    COMMAND_HELP,
    COMMAND_VERSION,
    COMMAND_OPTIONS_MARKDOWN,
    COMMAND_MAN_PAGE
};

struct command_flag {
    const char *flags;
    const char *argument; /* NULL: it takes no value */
    enum command_action action;
    const char *sets; /* COMMAND_SET: names of options, separated by spaces */
    const char *help; /* as that of an option; NULL: not shown */
};

/* Another name of a top-level block: "ws" for "websocket". */
struct block_alias {
    const char *alias;
    const char *name;
};

struct settings_program {
    const char *name; /* "natter-node" */
    const char *version;
    const char *noun;     /* "node", as in "a running node" */
    const char *purpose;  /* a sentence for --help: what the program does */
    const char *document; /* file name of its options reference, in docs/reference/ */
    const char *rows;     /* source file of its tables */
    const char *signals;  /* names that --signal accepts, separated by spaces */
    const char *const *sections;
    int section_count;
    const struct option *options;
    size_t option_count;
    const struct block_alias *block_aliases; /* ends with a NULL alias; or NULL */
    const struct unsupported_option *unsupported;
    size_t unsupported_count;
    const struct command_flag *commands;
    size_t command_count;
    size_t options_size; /* sizeof(struct options) */

    /* Blocks in which the operator chooses the keys, such as "accounts", separated by spaces. Upper and lower case
     * differ in these keys. */
    const char *free_names;

    /* The program's own rules. Each may be NULL. They report errors with reading_report(). */
    void (*imply)(struct options *options); /* sets options that others imply */
    void (*check)(struct reading *reading, const struct options *options);

    /* Checks the options after a reload: a new value may conflict with one that needs a restart to change. */
    void (*check_merged)(struct reading *reading, const struct options *options);

    /* Builds data from valid options, such as users from the "authorization" block, and stores it in <options>.
     * A reload calls it twice: for the file, and for the options that will be in use. The configuration tree lives as
     * long as the options. release() frees the data, if there is any. */
    void (*derive)(struct reading *reading, struct options *options);
    void (*release)(struct options *options);

    /* For -t: prints the consequences of options without errors. May be NULL. */
    void (*print_summary)(const struct options *options, FILE *out);

    /* For --healthcheck: describes the HTTP port of a server with these options. */
    void (*describe_health_check)(const struct options *options, struct health_check *check);
};

/* --- finding rows: all return NULL if there is none --- */

/* Finds an option by its full name, "cluster.name". */
const struct option *option_by_name(const struct settings_program *program, const char *name);

/* Finds the option <name> in the same block as <option>, with its prefix. <name> may contain dots:
 * "authorization.user". */
const struct option *option_sibling(const struct settings_program *program,
                                    const struct option *option, const char *name);

/* Finds an option by its key or alias in <block>, in upper or lower case. <block> is a full name; "" is the file
 * itself. */
const struct option *option_by_key(const struct settings_program *program, struct bytes block,
                                   const char *key);

/* Finds the option in <block> that an unknown <key> probably means: one that begins with it, or differs by one or two
 * letters. */
const struct option *option_similar(const struct settings_program *program, struct bytes block,
                                    const char *key);

/* Finds the block <key> in <block>, by name or alias, in upper or lower case. Returns false if there is none. *out
 * points into the table. */
bool block_by_key(const struct settings_program *program, struct bytes block, const char *key,
                  struct bytes *out);

/* Returns the block of an option: "cluster.authorization"; "" is the file itself. */
struct bytes option_block(const struct option *option);

/* Finds an option by a flag, without dashes. Upper and lower case differ. */
const struct option *option_by_flag(const struct settings_program *program, struct bytes flag);

/* Finds the long flag that an unknown one probably means. Returns false if there is none; *out points into the
 * tables. */
bool flag_similar(const struct settings_program *program, struct bytes flag, struct bytes *out);

/* The same as option_by_flag() for unsupported options of nats-server, and for flags that are not options. */
const struct unsupported_option *unsupported_by_key(const struct settings_program *program,
                                                    struct bytes block, const char *key);
const struct unsupported_option *unsupported_by_flag(const struct settings_program *program,
                                                     struct bytes flag);
const struct command_flag *command_by_flag(const struct settings_program *program,
                                           struct bytes flag);

/* Removes the first word of a list separated by single spaces. False at the end. A NULL list is empty. */
bool next_word(const char **list, struct bytes *word);

#endif
