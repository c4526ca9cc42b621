/* args: describes and parses a command line with tables.
 *
 *     {'n', "count", "N", ARGS_NUMBER, 1, offsetof(struct pub_options, count), "publish N times"}
 *
 * Each row describes an option: its letter, name and kind, and the field of the command's
 * options struct that receives the value. Parsing, error messages and --help all use the same
 * rows. Options may come before or after operands; "--" ends them.
 *
 * Ownership  Copies of secrets live until the process ends. Other texts point into argv.
 * Threads    One, because of getopt_long(). */
#ifndef NATTER_CLI_BASE_ARGS_H
#define NATTER_CLI_BASE_ARGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The kind of an option's value, and the type of its field. */
enum args_kind {
    ARGS_FLAG,     /* bool, without a value */
    ARGS_TEXT,     /* const char * */
    ARGS_NUMBER,   /* uint32_t, up to ARGS_NUMBER_MAX */
    ARGS_PORT,     /* uint32_t, up to 65535 */
    ARGS_SIZE,     /* uint32_t, bytes: "64", "2k" (2000), "2kb" (2048) */
    ARGS_DURATION, /* int64_t, milliseconds: "5s", "1m30s", "250ms"; a bare number is seconds */
    ARGS_LIST,     /* struct args_list; the option may be repeated */
    ARGS_SECRET,   /* const char *, a copy; the original is overwritten, because `ps` shows it */
    ARGS_URL       /* const char *, the same, but overwritten only up to the last '@' */
};

#define ARGS_NUMBER_MAX INT32_MAX
#define ARGS_DURATION_MS_MAX (INT64_C(366) * 24 * 3600 * 1000) /* a year */
#define ARGS_LIST_MAX 64                                       /* headers of one message */
#define ARGS_OPTIONS_MAX 64                                    /* of one command */

struct args_list {
    const char *items[ARGS_LIST_MAX];
    size_t count;
};

struct args_option {
    char letter;       /* '\0': none */
    const char *name;  /* without the dashes */
    const char *value; /* the placeholder in --help; NULL for a flag */
    enum args_kind kind;
    uint32_t number_min; /* for ARGS_NUMBER, ARGS_PORT and ARGS_SIZE */
    size_t offset;       /* of the field */
    const char *help;    /* '\n' starts a new line */
};

struct args_group {
    const char *title;
    const struct args_option *options;
    size_t option_count;
};

#define ARGS_GROUP(title, array) {title, array, sizeof array / sizeof array[0]}

struct args_operand {
    /* NULL ends a table. "SUBJECT..." takes all further arguments. Help shows "-- COMMAND..." after the options. */
    const char *name;
    bool is_required;
    size_t offset; /* of a const char * field; for "..." of a struct args_list */
    const char *help;
};

/* Everything that a command line may contain. */
struct args_spec {
    const struct args_group *const *groups; /* ends with NULL */
    const struct args_operand *operands;    /* ends with a row without name */
    bool stops_at_operand; /* leaves everything after the first operand to another parser */
};

/* A message for the user, such as "option '--count' needs a value". */
struct args_error {
    char text[256];
};

/* Sets *error, and returns false. */
__attribute__((format(printf, 2, 3))) bool args_fail(struct args_error *error, const char *format,
                                                     ...);

/* The known word that is most similar to a mistyped one. */
struct args_nearest {
    const char *known; /* NULL: no word is similar enough */
    size_t edits;
};

/* Stores <known> in *nearest if it is more similar to <word> than the current one. */
void args_compare(struct args_nearest *nearest, const char *word, const char *known);

/* Parses the options in argv[1..] into <target> and moves the operands to the end of argv.
 * Returns the index of the first operand. Returns 0 and sets *error if an option is unknown or
 * has an invalid value, or if an operand such as "-- COMMAND..." does not follow "--". */
int args_read_options(const struct args_spec *spec, int argc, char **argv, void *target,
                      struct args_error *error);

/* Stores the operands, which begin at argv[first]. Returns false and sets *error if one is
 * missing or there are too many. */
bool args_read_operands(const struct args_spec *spec, int argc, char **argv, int first,
                        void *target, struct args_error *error);

#endif
