#include "lib/settings/command_line.h"

#include "lib/settings/settings_value.h"

#include <stdarg.h>
#include <stdio.h>

struct parser {
    const struct settings_program *program;
    int argc;
    char **argv;
    int at; /* the index of the current argument */
    struct command_line *out;
    char *problem;
    const char *argument;     /* the current one: "--name=value" */
    struct bytes flag;        /* "--name" */
    struct bytes name;        /* "name" */
    const char *inline_value; /* "value", or NULL */
};

__attribute__((format(printf, 2, 3))) static bool fail_usage(struct parser *p, const char *format,
                                                             ...)
{
    va_list args;

    va_start(args, format);
    vsnprintf(p->problem, COMMAND_LINE_PROBLEM_SIZE, format, args);
    va_end(args);
    return false;
}

/* Takes the value after '=', or the next argument. */
static bool take_value(struct parser *p, const char **value)
{
    *value = p->inline_value;
    if (*value != NULL)
        return true;
    if (p->at + 1 == p->argc)
        return fail_usage(p, "flag %.*s needs a value", BYTES_ARG(p->flag));
    *value = p->argv[++p->at];
    return true;
}

static bool add_assignment(struct parser *p, const struct assignment *assignment)
{
    struct command_line *out = p->out;
    struct assignment *a;

    if (out->assignment_count == COMMAND_LINE_ASSIGNMENTS_MAX)
        return fail_usage(p, "too many flags: the limit is %d", COMMAND_LINE_ASSIGNMENTS_MAX);
    a = &out->assignments[out->assignment_count++];
    *a = *assignment;
    snprintf(a->flag, sizeof a->flag, "%.*s", BYTES_ARG(p->flag));
    return true;
}

static bool take_option(struct parser *p, const struct option *option)
{
    const char *text = p->inline_value == NULL ? "true" : p->inline_value;

    return (option->type == OPTION_BOOL || take_value(p, &text)) &&
           add_assignment(p, &(struct assignment){.option = option, .text = text});
}

/* Sets several options: -DV. */
static bool take_set(struct parser *p, const struct command_flag *command)
{
    const char *list = command->sets;
    struct bytes name;

    while (next_word(&list, &name)) {
        char key[64];

        snprintf(key, sizeof key, "%.*s", BYTES_ARG(name));
        if (!take_option(p, option_by_name(p->program, key)))
            return false;
    }
    return true;
}

static bool take_command(struct parser *p, const struct command_flag *command)
{
    if (command->action == COMMAND_SET)
        return take_set(p, command);
    if (command->action == COMMAND_CONFIG)
        return take_value(p, &p->out->config_path);
    if (command->action == COMMAND_TEST)
        p->out->is_test = true;
    else
        p->out->action = command->action;
    return command->action != COMMAND_SIGNAL || take_value(p, &p->out->signal);
}

static bool take_unsupported(struct parser *p, const struct unsupported_option *unsupported)
{
    const char *value = "";

    bool is_on = true;

    if (unsupported->argument == NULL && p->inline_value != NULL &&
        flag_parse_bool(p->inline_value, &is_on) && !is_on)
        return true; /* --jetstream=false */
    if (unsupported->ignored == NULL)
        return fail_usage(p, "%.*s: %s does not support %s; %s", BYTES_ARG(p->flag),
                          p->program->name, unsupported->feature, unsupported->instead);
    if (unsupported->argument != NULL && !take_value(p, &value))
        return false;
    return add_assignment(p, &(struct assignment){.unsupported = unsupported, .text = value});
}

/* Shows only the first letter after a single dash: "-psecret" may contain a password. */
static bool reject_unknown_flag(struct parser *p)
{
    bool is_long = p->argument[1] == '-' || p->name.len <= 1;
    struct bytes similar;

    if (is_long && flag_similar(p->program, p->name, &similar))
        return fail_usage(p, "unknown flag -%.*s; did you mean --%.*s?", BYTES_ARG(p->name),
                          BYTES_ARG(similar));
    return fail_usage(p, "unknown flag -%.*s%s", is_long ? (int)p->name.len : 1, p->name.data,
                      is_long ? "" : "...; write a space or '=' between a flag and its value");
}

/* Splits "--name=value" and finds the flag. */
static bool take_flag(struct parser *p)
{
    const char *equals = strchr(p->argument, '=');
    const struct option *option;
    const struct command_flag *command;
    const struct unsupported_option *unsupported;

    p->flag = bytes_of_str(p->argument);
    if (equals != NULL)
        p->flag.len = (size_t)(equals - p->argument);
    p->name = bytes_after(p->flag, p->argument[1] == '-' ? 2 : 1);
    p->inline_value = equals == NULL ? NULL : equals + 1;
    if ((option = option_by_flag(p->program, p->name)) != NULL)
        return take_option(p, option);
    if ((command = command_by_flag(p->program, p->name)) != NULL)
        return take_command(p, command);
    if ((unsupported = unsupported_by_flag(p->program, p->name)) != NULL)
        return take_unsupported(p, unsupported);
    return reject_unknown_flag(p);
}

/* Shows only a first argument of letters, which may be meant as a command. Any other may be part of a password:
 * "--pass my secret". */
static bool reject_word(struct parser *p, bool is_first)
{
    if (is_first && p->argument[strspn(p->argument, "abcdefghijklmnopqrstuvwxyz")] == '\0')
        return fail_usage(p, "unrecognized command: \"%s\"", p->argument);
    return fail_usage(p, "unexpected argument %d; quote a value that contains spaces", p->at);
}

static bool take_word(struct parser *p, bool is_first)
{
    struct command_line *out = p->out;

    /* Commands for the image of nats-server may begin with the binary's name, as in Testcontainers. */
    if (strcmp(p->argument, "nats-server") == 0)
        return true;
    if (is_first && strcmp(p->argument, "help") == 0)
        out->action = COMMAND_HELP;
    else if (is_first && strcmp(p->argument, "version") == 0)
        out->action = COMMAND_VERSION;
    else
        return reject_word(p, is_first);
    return true;
}

bool command_line_read(const struct settings_program *program, int argc, char **argv,
                       struct command_line *out, char problem[COMMAND_LINE_PROBLEM_SIZE])
{
    struct parser p = {
        .program = program, .argc = argc, .argv = argv, .out = out, .problem = problem};
    bool are_words_only = false; /* after "--" */

    *out = (struct command_line){.action = COMMAND_SET};
    for (p.at = 1; p.at < argc; p.at++) {
        bool is_flag = !are_words_only && argv[p.at][0] == '-' && argv[p.at][1] != '\0';

        p.argument = argv[p.at];
        if (is_flag && strcmp(p.argument, "--") == 0)
            are_words_only = true;
        else if (is_flag ? !take_flag(&p) : !take_word(&p, p.at == 1))
            return false;
    }
    if (out->is_test && out->action == COMMAND_SET && out->config_path == NULL &&
        out->assignment_count == 0)
        return fail_usage(&p, "-t needs a configuration file; add -c <file>");
    return true;
}
