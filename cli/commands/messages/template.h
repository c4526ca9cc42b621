/* template: expands the templates of the `nats` command, such as {{Count}} and {{Random 10 100}}.
 *
 * These are the functions that `nats` offers, but not the rest of Go's template language. Anything
 * else between {{ and }} is an error. Expanded text is never expanded again.
 *
 * Ownership  A struct template_message owns the expanded texts until template_fini().
 * Threads    The main thread.
 * Limits     PAYLOAD_BYTES_MAX for each expanded text. */
#ifndef NATTER_CLI_COMMANDS_MESSAGES_TEMPLATE_H
#define NATTER_CLI_COMMANDS_MESSAGES_TEMPLATE_H

#include "cli/client/outgoing.h"
#include "lib/base/buffer.h"

/* For the details of --help. */
#define TEMPLATE_HELP                                                                              \
    "  {{Count}}           the number of the message, from 1; also {{n}}\n"                        \
    "  {{TimeStamp}}       2026-11-30T22:55:26+01:00\n"                                            \
    "  {{Time}}            10:55PM\n"                                                              \
    "  {{Unix}}            seconds since 1970; {{UnixNano}}: nanoseconds\n"                        \
    "  {{ID}}, {{UUID}}    a unique id\n"                                                          \
    "  {{Random 10 100}}   10 to 100 random letters and digits\n"                                  \
    "  {{\"{{\"}}            two braces\n"

/* Rows for the options of a command whose member <field> is a struct template_options. */
/* clang-format off */
#define TEMPLATE_ROWS(field) \
    {0, "templates", NULL, ARGS_FLAG, 0, (field) + offsetof(struct template_options, are_in_input), \
     "expand templates in standard input, too"}, \
    {0, "no-templates", NULL, ARGS_FLAG, 0, (field) + offsetof(struct template_options, are_off), \
     "send {{ and }} as they are"}
/* clang-format on */

struct template_options {
    bool are_in_input;
    bool are_off; /* wins over <are_in_input> */
};

struct template_values {
    uint64_t count;
    uint64_t wall_ns;
    const struct bytes *request; /* for {{Request}}; NULL: there is none */
    /* The text is a command for shell_command.h. {{Request}} and the subject's tokens {{0}}, {{1}} ... become
     * variables of the shell, so that it neither runs nor splits them. */
    bool is_command;
    bool *uses_request; /* set to true if a command has {{Request}}; may be NULL */
};

/* Appends <text> with its templates expanded. Returns false and sets *error if a template is unknown
 * or the result does not fit. */
bool template_expand(struct buffer *out, struct bytes text, const struct template_values *values,
                     struct args_error *error);

/* Set the first members, and leave the others zero. */
struct template_message {
    struct template_options options;
    bool is_input; /* the payload comes from standard input */

    struct outgoing out; /* the result of template_fill() */
    struct args_list headers;
    char *texts[ARGS_LIST_MAX + 2]; /* expanded subject, reply subject and headers */
    size_t text_count;
    struct buffer payload;
    bool has_warned;
};

/* Expands subject, reply subject, headers and payload of <given> into m->out, which points into <m>
 * and <given>. Checks the result as outgoing.h does. given->subject may be NULL. <request> is for
 * {{Request}} in the payload, and may be NULL. Returns false after reporting the error. */
bool template_fill(struct template_message *m, const struct outgoing *given, uint64_t count,
                   const struct bytes *request);

/* Frees the texts. template_fill() may be called again. */
void template_fini(struct template_message *m);

#endif
