#include "cli/base/args.h"

#include "lib/base/bytes.h"
#include "lib/base/clock.h"
#include "lib/base/conf.h"
#include "lib/base/minmax.h"

#include <assert.h>
#include <getopt.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* getopt_long() returns a number for each option: its index in the tables plus this offset,
 * which is larger than any letter. */
#define FIRST_OPTION 256

#define ARGS_NAME_MAX 60 /* longest word that is compared and shown in errors */

/* One command's options in the format of getopt_long(). */
struct getopt_tables {
    const struct args_option *rows[ARGS_OPTIONS_MAX];
    struct option longs[ARGS_OPTIONS_MAX + 1];
    char letters[2 + 2 * ARGS_OPTIONS_MAX + 1];
    int count;
};

bool args_fail(struct args_error *error, const char *format, ...)
{
    va_list values;

    va_start(values, format);
    vsnprintf(error->text, sizeof error->text, format, values);
    va_end(values);
    return false;
}

static void fill_tables(struct getopt_tables *tables, const struct args_spec *spec)
{
    char *letter = tables->letters;

    *tables = (struct getopt_tables){0};
    if (spec->stops_at_operand)
        *letter++ = '+';
    *letter++ = ':'; /* reports a missing value differently from an unknown option */
    for (const struct args_group *const *group = spec->groups; *group != NULL; group++) {
        for (size_t i = 0; i < (*group)->option_count; i++) {
            const struct args_option *row = &(*group)->options[i];

            assert(tables->count < ARGS_OPTIONS_MAX);
            tables->rows[tables->count] = row;
            tables->longs[tables->count] = (struct option){
                .name = row->name,
                .has_arg = row->kind == ARGS_FLAG ? no_argument : required_argument,
                .val = FIRST_OPTION + tables->count,
            };
            tables->count++;
            if (row->letter == '\0')
                continue;
            *letter++ = row->letter;
            if (row->kind != ARGS_FLAG)
                *letter++ = ':';
        }
    }
}

/* Finds the option for getopt_long()'s <code>, a letter or an index. NULL if it is unknown. */
static const struct args_option *find_row(const struct getopt_tables *tables, int code)
{
    if (code >= FIRST_OPTION)
        return tables->rows[code - FIRST_OPTION];
    for (int i = 0; i < tables->count; i++)
        if (code != '\0' && tables->rows[i]->letter == code)
            return tables->rows[i];
    return NULL;
}

/* Reads "5s", "1m30s", "250ms" or a number of seconds. Returns false and leaves *out_ms
 * unchanged if the duration is invalid, zero, or above ARGS_DURATION_MS_MAX. */
static bool read_duration(const char *text, int64_t *out_ms)
{
    struct bytes bytes = bytes_of_str(text);
    uint64_t seconds;
    int64_t ns;
    int64_t ms;

    if (bytes_to_u64(bytes, ARGS_DURATION_MS_MAX / 1000, &seconds))
        ms = (int64_t)seconds * 1000;
    else if (conf_parse_duration(bytes, &ns))
        ms = ns / (int64_t)CLOCK_NS_PER_MS;
    else
        return false;
    if (ms < 1 || ms > ARGS_DURATION_MS_MAX)
        return false;
    *out_ms = ms;
    return true;
}

static bool set_number(const struct args_option *row, const char *value, uint32_t *field,
                       struct args_error *error)
{
    uint32_t max = row->kind == ARGS_PORT ? UINT16_MAX : ARGS_NUMBER_MAX;
    uint64_t number;

    if (!bytes_to_u64(bytes_of_str(value), max, &number) || number < row->number_min)
        return args_fail(error, "option '--%s' takes a number from %u to %u, not '%.40s'",
                         row->name, row->number_min, max, value);
    *field = (uint32_t)number;
    return true;
}

static bool set_size(const struct args_option *row, const char *value, uint32_t *field,
                     struct args_error *error)
{
    int64_t bytes;

    if (!conf_parse_integer(bytes_of_str(value), &bytes) || bytes < row->number_min ||
        bytes > ARGS_NUMBER_MAX) {
        return args_fail(error,
                         "option '--%s' takes a number of bytes such as 128 or 64kb, not '%.40s'",
                         row->name, value);
    }
    *field = (uint32_t)bytes;
    return true;
}

static bool add_item(struct args_list *list, const char *item)
{
    if (list->count == ARGS_LIST_MAX)
        return false;
    list->items[list->count++] = item;
    return true;
}

/* Copies <value> and overwrites its first <secret_len> bytes, because `ps` shows the command
 * line to every user. */
static bool copy_secret(char *value, size_t secret_len, const char **field,
                        struct args_error *error)
{
    static struct secret {
        struct secret *next;
        char text[];
    } *secrets; /* so that leak checkers find them */
    size_t size = strlen(value) + 1;
    struct secret *secret = malloc(sizeof *secret + size);

    if (secret == NULL)
        return args_fail(error, "out of memory");
    memcpy(secret->text, value, size);
    secret->next = secrets;
    secrets = secret;
    memset(value, '*', secret_len);
    *field = secret->text;
    return true;
}

static bool set_option(const struct args_option *row, char *value, void *target,
                       struct args_error *error)
{
    void *field = (char *)target + row->offset;

    switch (row->kind) {
    case ARGS_FLAG:
        *(bool *)field = true;
        return true;
    case ARGS_TEXT:
        *(const char **)field = value;
        return true;
    case ARGS_NUMBER:
    case ARGS_PORT:
        return set_number(row, value, field, error);
    case ARGS_SIZE:
        return set_size(row, value, field, error);
    case ARGS_DURATION:
        return read_duration(value, field) ||
               args_fail(error,
                         "option '--%s' takes a duration such as 5s, 1m30s or 250ms, not '%.40s'",
                         row->name, value);
    case ARGS_LIST:
        return add_item(field, value) ||
               args_fail(error, "option '--%s' is given more than %d times", row->name,
                         ARGS_LIST_MAX);
    case ARGS_SECRET:
        return copy_secret(value, strlen(value), field, error);
    case ARGS_URL:
        return copy_secret(value,
                           strchr(value, '@') != NULL ? (size_t)(strrchr(value, '@') - value) : 0,
                           field, error);
    }
    return false;
}

/* The number of letters to insert, remove, replace or swap with the next one to turn <a> into
 * <b>. Both are at most ARGS_NAME_MAX long. */
static size_t count_edits(const char *a, const char *b)
{
    size_t edits[ARGS_NAME_MAX + 1]
                [ARGS_NAME_MAX + 1]; /* for the first i letters of <a> and the first j of <b> */
    size_t a_len = strlen(a);
    size_t b_len = strlen(b);

    for (size_t i = 0; i <= a_len; i++) {
        for (size_t j = 0; j <= b_len; j++) {
            if (i == 0 || j == 0) {
                edits[i][j] = i + j;
                continue;
            }
            edits[i][j] = min_of(min_of(edits[i - 1][j], edits[i][j - 1]) + 1,
                                 edits[i - 1][j - 1] + (a[i - 1] != b[j - 1]));
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                edits[i][j] = min_of(edits[i][j], edits[i - 2][j - 2] + 1);
        }
    }
    return edits[a_len][b_len];
}

void args_compare(struct args_nearest *nearest, const char *word, const char *known)
{
    size_t len = strlen(word);
    size_t edits;

    if (len > ARGS_NAME_MAX || strlen(known) > ARGS_NAME_MAX)
        return;
    edits = count_edits(word, known);
    if (edits > (len > 4 ? 2 : 1) || (nearest->known != NULL && nearest->edits <= edits))
        return;
    *nearest = (struct args_nearest){.known = known, .edits = edits};
}

/* <word> is "--cuont" or "--cuont=3". The value may be a secret, so it is not shown. */
static void explain_unknown_name(const struct getopt_tables *tables, const char *word,
                                 struct args_error *error)
{
    struct args_nearest nearest = {0};
    char name[ARGS_NAME_MAX + 1];

    snprintf(name, sizeof name, "%.*s", (int)strcspn(word + 2, "="), word + 2);
    for (int i = 0; i < tables->count; i++)
        args_compare(&nearest, name, tables->rows[i]->name);
    if (nearest.known != NULL) {
        args_fail(error, "unknown option '--%s' (did you mean '--%s'?)", name, nearest.known);
    } else {
        args_fail(error, "unknown option '--%s'", name);
    }
}

/* Describes why getopt_long() returned <verdict>, '?' or ':'. <word> is the last argument it
 * read. */
static void explain_option_error(const struct getopt_tables *tables, int verdict, const char *word,
                                 struct args_error *error)
{
    const struct args_option *row = find_row(tables, optopt);

    if (row != NULL) {
        args_fail(error, "option '--%s' %s", row->name,
                  verdict == ':' ? "needs a value" : "takes no value");
    } else if (optopt == '\0') { /* a name, not a letter */
        explain_unknown_name(tables, word, error);
    } else {
        args_fail(error, "unknown option '-%c'", optopt);
    }
}

/* The operands begin at argv[first], and those that followed "--" at argv[dashed]. */
static bool check_dashes(const struct args_operand *operand, char **argv, int first, int dashed,
                         struct args_error *error)
{
    for (; operand != NULL && operand->name != NULL && first < dashed; operand++, first++) {
        if (strncmp(operand->name, "-- ", 3) == 0) {
            args_fail(error,
                      "unexpected argument '%.60s'; remove it, or put '--' before a program to run",
                      argv[first]);
            return false;
        }
    }
    return true;
}

int args_read_options(const struct args_spec *spec, int argc, char **argv, void *target,
                      struct args_error *error)
{
    struct getopt_tables tables;
    int dashed = 1;
    int code;

    while (dashed < argc && strcmp(argv[dashed - 1], "--") != 0)
        dashed++; /* getopt_long() does not move the words after "--" */
    fill_tables(&tables, spec);
    optind = 0; /* tells glibc to start again with another argv */
    opterr = 0;
    while ((code = getopt_long(argc, argv, tables.letters, tables.longs, NULL)) != -1) {
        if (code == '?' || code == ':') {
            explain_option_error(&tables, code, argv[optind - 1], error);
            return 0;
        }
        if (!set_option(find_row(&tables, code), optarg, target, error))
            return 0;
    }
    return check_dashes(spec->operands, argv, optind, dashed, error) ? optind : 0;
}

bool args_read_operands(const struct args_spec *spec, int argc, char **argv, int first,
                        void *target, struct args_error *error)
{
    const struct args_operand *operand = spec->operands;

    for (; operand->name != NULL; operand++) {
        void *field = (char *)target + operand->offset;

        if (first == argc && operand->is_required)
            return args_fail(error, "%.*s is missing", (int)strcspn(operand->name, "."),
                             operand->name);
        while (first < argc && strstr(operand->name, "...") != NULL) {
            if (!add_item(field, argv[first++]))
                return args_fail(error, "%s takes at most %d arguments", operand->name,
                                 ARGS_LIST_MAX);
        }
        if (first < argc)
            *(const char **)field = argv[first++];
    }
    if (first < argc) {
        bool has_payload = operand != spec->operands && strcmp(operand[-1].name, "PAYLOAD") == 0;

        return args_fail(error, "unexpected argument '%.60s'%s", argv[first],
                         has_payload ? "; quote a payload that contains spaces" : "");
    }
    return true;
}
