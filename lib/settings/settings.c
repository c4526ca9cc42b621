#include "lib/settings/settings.h"

#include "lib/process/file_watch.h"
#include "lib/settings/password_file.h"
#include "lib/settings/settings_help.h"
#include "lib/settings/settings_show.h"
#include "lib/settings/settings_url.h"
#include "lib/settings/settings_value.h"

#include <stdarg.h>
#include <stdlib.h>
#include <strings.h>

#define LINE_SIZE 1024
#define ERRORS_SHOWN_MAX 100 /* the wrong file can have one on each of a million lines */
#define NAME_SIZE 128        /* of a full option name */

/* The state while the arguments and the configuration file are read. */
struct reading {
    const struct settings_program *program;
    struct options *options;
    struct conf *conf;         /* the configuration tree */
    struct conf_place *places; /* where each option was set, by row; line 0: not in the file */
    const struct settings_listener *listener;
    unsigned errors;
    unsigned warnings;
    bool is_merged; /* a reload derives a second time; the warnings were reported the first time */
    const struct options *running; /* a reload: the options in use; otherwise NULL */
    FILE *notes;                   /* with -t; otherwise NULL */
    bool is_health_check;
    bool had_options; /* a reload: the file had some before */
};

void settings_free(struct settings *settings)
{
    if (settings == NULL)
        return;
    options_free(settings->program, settings->options);
    conf_free(settings->conf);
    free(settings);
}

/* --- errors and warnings --- */

/* Writes the beginning of a message, and returns its length. */
static size_t write_place(struct conf_place place, char line[LINE_SIZE])
{
    if (place.file == NULL)
        return 0;
    if (place.line == 0)
        return (size_t)snprintf(line, LINE_SIZE, "%.255s: ", place.file);
    return (size_t)snprintf(line, LINE_SIZE, "%.255s:%u:%u: ", place.file, place.line,
                            place.column);
}

void reading_report(struct reading *r, bool is_error, struct conf_place place, const char *format,
                    ...)
{
    char line[LINE_SIZE];
    size_t len = write_place(place, line);
    va_list args;

    if (!is_error && r->is_merged)
        return;
    if (is_error && r->errors >= ERRORS_SHOWN_MAX) {
        if (r->errors++ == ERRORS_SHOWN_MAX)
            r->listener->problem(r->listener->arg, true,
                                 "there are more errors; correct these first");
        return;
    }
    va_start(args, format);
    vsnprintf(line + len, sizeof line - len, format, args);
    va_end(args);
    r->listener->problem(r->listener->arg, is_error, line);
    if (is_error)
        r->errors++;
}

void reading_warn(struct reading *r, struct conf_place place, const char *format, ...)
{
    char text[LINE_SIZE];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    reading_report(r, false, place, "%s", text);
    r->warnings++;
}

void reading_note(struct reading *r, struct conf_place place, const char *format, ...)
{
    char text[LINE_SIZE];
    size_t len = write_place(place, text);
    va_list args;

    if (r->notes == nullptr)
        return;
    va_start(args, format);
    vsnprintf(text + len, sizeof text - len, format, args);
    va_end(args);
    fprintf(r->notes, "%s: note: %s\n", r->program->name, text);
}

static struct conf_place *place_of(struct reading *r, const struct option *option)
{
    return &r->places[option - r->program->options];
}

struct conf_place reading_place(const struct reading *r, const char *name, const char *other)
{
    const struct option *rows = r->program->options;
    struct conf_place place =
        r->places == NULL ? READING_NOWHERE : r->places[option_by_name(r->program, name) - rows];

    if (place.file != NULL || other == NULL || r->places == NULL)
        return place;
    return r->places[option_by_name(r->program, other) - rows];
}

const struct settings_program *reading_program(const struct reading *r)
{
    return r->program;
}

/* <text> is the value, if it is no list or block. */
static void set_place(struct reading *r, const struct option *option, struct conf_place place,
                      const char *text)
{
    struct settings_url url;

    *place_of(r, option) = place;
    if (option->type != OPTION_LISTEN)
        return;
    *place_of(r, option_sibling(r->program, option, "port")) = place;
    if (text != nullptr && settings_url_read(bytes_of_str(text), &url) == nullptr &&
        url.address.host[0] != '\0')
        *place_of(r, option_sibling(r->program, option, "host")) = place;
}

/* --- the configuration file --- */

/* Whether a value switches a feature off: false, 0, "", [], disabled, or { enabled: false }. */
static bool is_off(const struct conf_value *value)
{
    const struct conf_value *enabled;

    switch (value->kind) {
    case CONF_BOOL:
        return !value->boolean;
    case CONF_INTEGER:
        return value->integer == 0;
    case CONF_STRING:
        return value->text[0] == '\0' || strcasecmp(value->text, "disabled") == 0 ||
               strcasecmp(value->text, "disable") == 0;
    case CONF_ARRAY:
        return value->first == NULL;
    case CONF_MAP:
        enabled = conf_find(value, "enabled");
        if (enabled == NULL)
            enabled = conf_find(value, "enable");
        return enabled != NULL && enabled->kind == CONF_BOOL && !enabled->boolean;
    case CONF_FLOAT:
        break;
    }
    return false;
}

/* Whether a block sets nothing, as templates write it: leafnodes { remotes: [], tls {} }. */
static bool is_empty_block(const struct conf_value *block)
{
    const struct conf_value *value = block->first;

    if (block->kind != CONF_MAP)
        return false;
    while (value != NULL && (is_off(value) || is_empty_block(value)))
        value = value->next;
    return value == NULL;
}

static void report_unsupported(struct reading *r, struct bytes block,
                               const struct unsupported_option *unsupported,
                               const struct conf_value *value)
{
    char name[NAME_SIZE];

    if ((!unsupported->is_strict || value->kind == CONF_BOOL) &&
        (is_off(value) || is_empty_block(value)))
        return;
    snprintf(name, sizeof name, "%.*s%s%s", BYTES_ARG(block), block.len > 0 ? "." : "", value->key);
    if (unsupported->ignored != NULL) {
        reading_report(r, false, value->key_place, "%s has no effect in %s: %s", name,
                       r->program->name, unsupported->ignored);
    } else {
        reading_report(r, true, value->key_place, "%s: %s does not support %s; %s", name,
                       r->program->name, unsupported->feature, unsupported->instead);
    }
}

static void read_value(struct reading *r, const struct option *option,
                       const struct conf_value *value)
{
    struct value_problem problem;

    if (!option_set_from_conf(r->program, option, r->options, value, &problem))
        reading_report(r, true, value->place, "%s", problem.text);
    else if (problem.text[0] != '\0' && (option->is_capped || option->skips_unsupported_words)) {
        reading_report(r, false, value->place, "%s",
                       problem.text); /* valid in nats-server: -t passes */
    } else if (problem.text[0] != '\0') {
        reading_warn(r, value->place, "%s", problem.text);
    }
}

/* An error if all words of a list were skipped: an empty list would select the default, which allows more. */
static void check_words_remain(struct reading *r, const struct option *option,
                               const struct conf_value *list)
{
    const char *words = *(char *const *)option_field(option, r->options);

    if (option->skips_unsupported_words && list->first != NULL &&
        (words == NULL || words[0] == '\0')) {
        reading_report(r, true, list->place,
                       "%s: none of these is supported; remove the option to use the default",
                       option->name);
    }
}

/* Reads lists member by member, to report each error at its place. */
static void read_option(struct reading *r, const struct option *option,
                        const struct conf_value *value)
{
    bool is_list =
        value->kind == CONF_ARRAY && (option->type == OPTION_SEEDS || option->type == OPTION_WORDS);

    if (option->type == OPTION_TREE && place_of(r, option)->line > 0)
        reading_report(r, true, value->key_place, "%s: already set at %.255s:%u", option->name,
                       place_of(r, option)->file, place_of(r, option)->line);
    set_place(r, option, value->place, value->kind == CONF_STRING ? value->text : nullptr);
    if (is_list || option->type == OPTION_WORDS) /* a single word needs no array */
        option_clear(option, r->options);
    if (!is_list) {
        read_value(r, option, value);
        return;
    }
    for (const struct conf_value *member = value->first; member != NULL; member = member->next)
        read_value(r, option, member);
    if (option->type == OPTION_WORDS)
        check_words_remain(r, option, value);
}

static void read_entries(struct reading *r, struct bytes block, const struct conf_value *map);

static void read_block(struct reading *r, struct bytes block, const struct conf_value *value)
{
    if (value->kind != CONF_MAP) {
        reading_report(r, true, value->place, "%.*s: expected a map, but got %s", BYTES_ARG(block),
                       conf_kind_name(value->kind));
        return;
    }
    read_entries(r, block, value);
}

/* The empty tls block of a port seems to turn on TLS, and is often the result of a template with missing values. */
static void read_inner_block(struct reading *r, struct bytes block, const struct conf_value *value)
{
    if (value->kind == CONF_MAP && value->first == nullptr &&
        option_by_key(r->program, block, "verify") != nullptr) {
        reading_report(r, true, value->place,
                       "%.*s: the block is empty, so it does not turn on TLS; set cert_file and "
                       "key_file, or remove the block",
                       BYTES_ARG(block));
    }
    read_block(r, block, value);
}

static void report_unknown_key(struct reading *r, struct bytes block,
                               const struct conf_value *value)
{
    const struct option *similar = option_similar(r->program, block, value->key);
    const char *dot = strchr(value->key, '.');

    if (dot != nullptr && option_by_name(r->program, value->key) != nullptr) {
        reading_report(r, true, value->key_place,
                       "unknown field \"%s\"; write %s inside the block %.*s { }", value->key,
                       dot + 1, (int)(dot - value->key), value->key);
    } else if (similar == NULL) {
        reading_report(r, true, value->key_place, "unknown field \"%.200s\"",
                       conf_shown_key(value));
    } else {
        reading_report(r, true, value->key_place, "unknown field \"%.200s\"; did you mean %s?",
                       conf_shown_key(value), similar->name);
    }
}

static void read_entry(struct reading *r, struct bytes block, const struct conf_value *value)
{
    const struct option *option = option_by_key(r->program, block, value->key);
    const struct unsupported_option *unsupported =
        unsupported_by_key(r->program, block, value->key);
    struct bytes inner;

    if (option != NULL)
        read_option(r, option, value);
    else if (block_by_key(r->program, block, value->key, &inner))
        read_inner_block(r, inner, value);
    else if (value->used_as_variable && (unsupported == NULL || !unsupported->is_strict))
        return;
    else if (unsupported != NULL)
        report_unsupported(r, block, unsupported, value);
    else
        report_unknown_key(r, block, value);
}

/* Recursive: as deep as the blocks in the table. */
static void read_entries(struct reading *r, struct bytes block, const struct conf_value *map)
{
    for (const struct conf_value *value = map->first;
         value != NULL && r->errors <= ERRORS_SHOWN_MAX; value = value->next)
        read_entry(r, block, value);
}

void reading_read_block(struct reading *r, const char *name, const struct conf_value *map,
                        struct options *options)
{
    struct conf_place *places = r->places;
    struct options *of_file = r->options;

    r->options = options;
    r->places = calloc(r->program->option_count, sizeof *r->places);
    if (r->places == NULL)
        reading_report(r, true, map->place, "out of memory");
    else
        read_block(r, bytes_of_str(name), map);
    free(r->places);
    r->places = places;
    r->options = of_file;
}

/* Refuses a later block that replaces an earlier one and drops an entry of it, which could be a port's only login. The
 * blocks may be far apart, or in different files. */
static void refuse_dropped_entry(void *arg, const struct conf_value *by,
                                 const struct conf_value *before, const struct conf_value *loss)
{
    const char *file = before->key_place.file;
    unsigned line = before->key_place.line;

    if (loss == before) {
        reading_report(arg, true, by->key_place,
                       "%.100s replaces the list at %.255s:%u; write one list", by->key, file,
                       line);
    } else {
        reading_report(
            arg, true, by->key_place,
            "%.100s replaces the block at %.255s:%u and drops \"%.100s\" of line %u; write "
            "one block",
            by->key, file, line, conf_shown_key(loss), loss->key_place.line);
    }
}

/* Places and options point into the tree, so it must outlive them. */
static struct conf *read_file(struct reading *r, const char *path)
{
    struct conf_merge_rules rules = {
        .free_names = r->program->free_names, .replaced = refuse_dropped_entry, .arg = r};
    struct conf_error error;
    struct conf *conf =
        r->running != NULL ? conf_read_file_again(path, &error) : conf_read_file(path, &error);

    if (conf != NULL && !conf_merge(conf, &rules, &error)) {
        conf_free(conf);
        conf = NULL;
    }
    if (conf == NULL) {
        struct conf_place none = {0};

        /* the message names the file: "cannot open 'x.conf'" */
        reading_report(r, true, error.place.line == 0 ? none : error.place, "%s", error.message);
        return NULL;
    }
    /* A reload can read the file after an editor has emptied it and before it writes the new
     * text. Without this error, the reload would reset all options. */
    if (conf_root(conf)->first == NULL && r->had_options)
        reading_report(r, true, (struct conf_place){.file = path}, "the file has no options");
    else if (conf_root(conf)->first == NULL)
        reading_warn(r, (struct conf_place){.file = path}, "the file has no options");
    read_entries(r, bytes_of_str(""), conf_root(conf));
    return conf;
}

/* --- flags --- */

static void apply_flags(struct reading *r, const struct command_line *command_line)
{
    for (size_t i = 0; i < command_line->assignment_count; i++) {
        const struct assignment *a = &command_line->assignments[i];
        struct conf_place place = {.file = a->flag};
        struct value_problem problem;

        if (a->option == NULL) {
            reading_report(r, false, place, "this has no effect in %s: %s", r->program->name,
                           a->unsupported->ignored);
            continue;
        }
        if (!option_set_from_flag(r->program, a->option, r->options, a->text, &problem))
            reading_report(r, true, place, "%s", problem.text);
        set_place(r, a->option, place, a->text);
    }
}

/* --- everything together --- */

/* Fills r->options from the defaults, the file and the flags. False after any error. */
static bool read_all(struct reading *r, const struct command_line *command_line)
{
    r->options = options_new(r->program);
    r->places = calloc(r->program->option_count, sizeof *r->places);
    if (r->options == NULL || r->places == NULL) {
        reading_report(r, true, READING_NOWHERE, "out of memory");
    } else {
        if (command_line->config_path != NULL)
            r->conf = read_file(r, command_line->config_path);
        apply_flags(r, command_line);
        password_files_read(r, r->options);
        if (r->program->imply != NULL)
            r->program->imply(r->options);
        if (r->errors == 0 && r->program->check != NULL)
            r->program->check(r, r->options);
        if (r->errors == 0 && r->program->derive != NULL)
            r->program->derive(r, r->options);
    }
    free(r->places);
    r->places = NULL;
    if (r->errors > 0) {
        options_free(r->program, r->options);
        conf_free(r->conf);
        r->options = NULL;
        r->conf = NULL;
    }
    return r->errors == 0;
}

/* --- at the start --- */

/* Prints errors and warnings at the start. */
struct console {
    const char *program;
    FILE *err;
    bool has_warnings; /* print them too */
};

static void print_problem(void *arg, bool is_error, const char *line)
{
    const struct console *console = arg;

    if (is_error || console->has_warnings)
        fprintf(console->err, "%s: %s%s\n", console->program, is_error ? "" : "warning: ", line);
}

static enum settings_action read_signal(struct settings *s, FILE *err)
{
    char problem[SIGNAL_COMMAND_PROBLEM_SIZE];

    if (signal_command_read(s->program, s->command_line.signal, &s->signal, problem))
        return SETTINGS_SEND_SIGNAL;
    fprintf(err, "%s: %s\n", s->program->name, problem);
    return SETTINGS_EXIT_FAILURE;
}

static enum settings_action read_options(struct settings *s, FILE *out, FILE *err)
{
    bool is_health_check = s->command_line.action == COMMAND_HEALTHCHECK;
    struct console console = {
        .program = s->program->name, .err = err, .has_warnings = !is_health_check};
    struct settings_listener listener = {.problem = print_problem, .arg = &console};
    struct reading r = {.program = s->program,
                        .listener = &listener,
                        .is_health_check = is_health_check,
                        .notes = s->command_line.is_test ? err : nullptr};
    const char *path = s->command_line.config_path;

    if (!read_all(&r, &s->command_line))
        return SETTINGS_EXIT_FAILURE;
    s->options = r.options;
    s->conf = r.conf;
    if (is_health_check)
        return SETTINGS_CHECK_HEALTH;
    if (!s->command_line.is_test)
        return SETTINGS_RUN;
    if (s->program->print_summary != NULL)
        s->program->print_summary(s->options, out);
    fprintf(err, "%s: %s%s %s\n", s->program->name,
            path != nullptr ? "configuration file " : "the command line",
            path != nullptr ? path : "",
            r.warnings > 0 ? "has warnings, which -t counts as errors" : "is valid");
    return r.warnings > 0 ? SETTINGS_EXIT_FAILURE : SETTINGS_EXIT_OK;
}

static enum settings_action read_into(struct settings *s, int argc, char **argv, FILE *out,
                                      FILE *err)
{
    char problem[COMMAND_LINE_PROBLEM_SIZE];

    if (!command_line_read(s->program, argc, argv, &s->command_line, problem)) {
        fprintf(err, "%s: %s\nRun '%s --help' for a list of flags.\n", s->program->name, problem,
                s->program->name);
        return SETTINGS_EXIT_FAILURE;
    }
    switch (s->command_line.action) {
    case COMMAND_HELP:
        settings_write_help(s->program, out);
        return SETTINGS_EXIT_OK;
    case COMMAND_VERSION: /* tools that start a link called nats-server look for "nats-server: v" */
        fprintf(out, "%s: v%s\n", basename(argv[0]), s->program->version);
        settings_write_libraries(out);
        return SETTINGS_EXIT_OK;
    case COMMAND_OPTIONS_MARKDOWN:
        settings_write_markdown(s->program, out);
        return SETTINGS_EXIT_OK;
    case COMMAND_MAN_PAGE:
        settings_write_man_page(s->program, out);
        return SETTINGS_EXIT_OK;
    case COMMAND_SIGNAL:
        return read_signal(s, err);
    default:
        return read_options(s, out, err);
    }
}

struct settings *settings_read(const struct settings_program *program, int argc, char **argv,
                               FILE *out, FILE *err, enum settings_action *action)
{
    struct settings *s = calloc(1, sizeof *s);

    if (s == NULL) {
        fprintf(err, "%s: out of memory\n", program->name);
        *action = SETTINGS_EXIT_FAILURE;
        return NULL;
    }
    s->program = program;
    *action = read_into(s, argc, argv, out, err);
    if (*action != SETTINGS_EXIT_OK && *action != SETTINGS_EXIT_FAILURE)
        return s;
    settings_free(s);
    return NULL;
}

/* --- reload --- */

static void report_changes(const struct settings_program *program, const struct options *running,
                           const struct options *wanted, const struct settings_listener *listener)
{
    for (size_t i = 0; i < program->option_count; i++) {
        const struct option *option = &program->options[i];
        char from[LINE_SIZE];
        char to[LINE_SIZE];

        if (option_is_equal(option, running, wanted))
            continue;
        option_show(option, running, from, sizeof from);
        option_show(option, wanted, to, sizeof to);
        listener->change(listener->arg,
                         &(struct settings_change){.name = option->name,
                                                   .from = from,
                                                   .to = to,
                                                   .needs_restart = !option->is_reloadable});
    }
}

/* Returns the options to run with: <wanted> if an option is reloadable, otherwise <running>. NULL: out of memory. */
static struct options *merge_options(const struct settings_program *program,
                                     const struct options *running, const struct options *wanted)
{
    struct options *merged = options_new(program);

    for (size_t i = 0; merged != NULL && i < program->option_count; i++) {
        const struct option *option = &program->options[i];

        if (!option_copy(option, merged, option->is_reloadable ? wanted : running)) {
            options_free(program, merged);
            return NULL;
        }
    }
    return merged;
}

static bool check_merged(struct reading *r, struct options *merged)
{
    r->options = merged;
    r->is_merged = true;
    if (r->program->check_merged != NULL)
        r->program->check_merged(r, merged);
    if (r->errors == 0 && r->program->derive != NULL)
        r->program->derive(r, merged);
    return r->errors == 0;
}

struct settings *settings_reload(const struct settings *running,
                                 const struct settings_listener *listener)
{
    const struct settings_program *program = running->program;
    struct reading r = {.program = program,
                        .listener = listener,
                        .running = running->options,
                        .had_options =
                            running->conf != NULL && conf_root(running->conf)->first != NULL};
    struct settings *s;
    struct options *wanted;

    if (running->command_line.config_path == NULL) {
        reading_report(&r, true, READING_NOWHERE,
                       "can only reload config when a file is provided using -c or --config");
        return NULL;
    }
    if (!read_all(&r, &running->command_line))
        return NULL;
    wanted = r.options;
    s = calloc(1, sizeof *s);
    if (s != NULL) {
        s->program = program;
        s->command_line = running->command_line;
        s->conf = r.conf;
        s->options = merge_options(program, running->options, wanted);
    }
    if (s == NULL || s->options == NULL) {
        reading_report(&r, true, READING_NOWHERE, "out of memory");
    } else if (check_merged(&r, s->options)) {
        report_changes(program, running->options, wanted, listener);
        options_free(program, wanted);
        return s;
    }
    options_free(program, wanted);
    if (s == NULL)
        conf_free(r.conf);
    settings_free(s);
    return NULL;
}

const struct options *reading_running(const struct reading *r)
{
    return r->running != NULL ? r->running : r->options;
}

bool reading_is_health_check(const struct reading *r)
{
    return r->is_health_check;
}

bool reading_is_merged(const struct reading *r)
{
    return r->is_merged;
}

bool settings_are_equal(const struct settings *a, const struct settings *b)
{
    bool is_equal = conf_is_equal(conf_root(a->conf), conf_root(b->conf));

    for (size_t i = 0; is_equal && i < a->program->option_count; i++) {
        const struct option *option = &a->program->options[i];

        if (option->passwords_for != NULL)
            is_equal = option_is_equal(option_sibling(a->program, option, option->passwords_for),
                                       a->options, b->options);
    }
    return is_equal;
}

/* --- watching the files --- */

static void watch_file(void *watch, const char *path)
{
    file_watch_add(watch, path);
}

/* Watches the password files, except those that <before> names, too. <before> may be NULL. */
void settings_watch_new(const struct settings *before, const struct settings *fresh,
                        struct file_watch *watch)
{
    for (size_t i = 0; i < fresh->program->option_count; i++) {
        const struct option *option = &fresh->program->options[i];

        if (option->passwords_for != NULL &&
            (before == NULL || !option_is_equal(option, before->options, fresh->options)))
            file_watch_add(watch, *(char *const *)option_field(option, fresh->options));
    }
}

void settings_watch(const struct settings *settings, struct file_watch *watch)
{
    const char *path = settings->command_line.config_path;

    if (path != NULL)
        conf_list_files(path, watch_file, watch);
    settings_watch_new(NULL, settings, watch);
    file_watch_note(watch);
}
