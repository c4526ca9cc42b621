#include "cli/man.h"

#include "cli/base/report.h"
#include "cli/help.h"
#include "lib/base/roff.h"
#include "lib/nats/version.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define PAGE_NAME_SIZE 128

/* Writes help texts: paragraphs are filled, indented lines stay as they are. */
static void put_paragraphs(FILE *page, const char *text)
{
    struct bytes rest = bytes_of_str(text);
    bool is_literal = false;

    while (rest.len > 0) {
        struct bytes line = bytes_take_until(&rest, '\n');
        bool is_indented = line.len > 0 && *line.data == ' ';

        if (is_indented != is_literal && line.len > 0) {
            fputs(is_indented ? ".nf\n" : ".fi\n", page);
            is_literal = is_indented;
        }
        if (line.len == 0)
            fputs(".PP\n", page);
        else {
            roff_put(page, line);
            putc('\n', page);
        }
    }
    if (is_literal)
        fputs(".fi\n", page);
}

/* A term and its explanation. */
static void put_entry(FILE *page, const char *term, const char *text)
{
    fputs(".TP\n.B ", page);
    roff_put_str(page, term);
    putc('\n', page);
    put_paragraphs(page, text);
}

static void put_option(FILE *page, const struct args_option *row, const void *defaults)
{
    char text[HELP_OPTION_SIZE];

    fputs(".TP\n", page);
    if (row->letter != '\0')
        fprintf(page, "\\fB\\-%c\\fR, ", row->letter);
    fputs("\\fB\\-\\-", page);
    roff_put_str(page, row->name);
    fputs("\\fR", page);
    if (row->value != NULL)
        fprintf(page, " \\fI%s\\fR", row->value);
    putc('\n', page);
    help_write_option(text, row, defaults);
    put_paragraphs(page, text);
}

static void put_groups(FILE *page, const struct args_group *const *group, const void *defaults)
{
    fputs(".SH OPTIONS\n", page);
    for (; *group != NULL; group++) {
        fputs(".SS ", page);
        roff_put_str(page, (*group)->title);
        putc('\n', page);
        for (size_t i = 0; i < (*group)->option_count; i++)
            put_option(page, &(*group)->options[i], defaults);
    }
}

static void put_statuses(FILE *page, bool is_check)
{
    fputs(".SH EXIT STATUS\n", page);
#define PUT_STATUS(name, number, meaning) put_entry(page, #number, meaning);
    if (is_check) {
        COMMAND_CHECKS(PUT_STATUS)
    } else {
        COMMAND_STATUSES(PUT_STATUS)
    }
#undef PUT_STATUS
}

/* --- pages ------------------------------------------------------------------------------------ */

/* "natter-server-list" */
static void write_page_name(char out[PAGE_NAME_SIZE], const struct command *command)
{
    snprintf(out, PAGE_NAME_SIZE, "natter-%s", command->name);
    for (char *space = out; (space = strchr(space, ' ')) != NULL;)
        *space = '-';
}

static void put_command(FILE *page, const char *name, const struct command *command)
{
    const struct args_operand *row;

    roff_begin(page, name, 1, NATTER_RELEASE, command->summary);
    fprintf(page, ".SH SYNOPSIS\n.B natter %s\n", command->name);
    for (row = command->operands; row->name != NULL && *row->name != '-'; row++)
        fprintf(page, row->is_required ? "\\fI%s\\fR\n" : "[\\fI%s\\fR]\n", row->name);
    fputs("[\\fIOPTIONS\\fR]\n", page);
    if (row->name != NULL)
        fprintf(page, "[\\fI%s\\fR]\n", row->name);
    fputs(".SH DESCRIPTION\n", page);
    put_paragraphs(page, command->details);
    for (row = command->operands; row->name != NULL; row++)
        put_entry(page, row->name, row->help);
    put_groups(page, command->groups, command->defaults);
    fputs(".SH EXAMPLES\n", page);
    put_paragraphs(page, command->examples);
    put_statuses(page, command->is_check);
    fputs(".SH SEE ALSO\n.BR natter (1)\n", page);
}

static void put_commands(FILE *page, enum command_peer peer, const char *title)
{
    fputs(".SS ", page);
    roff_put_str(page, title);
    putc('\n', page);
    for (const struct command *const *row = command_all; *row != NULL; row++) {
        char name[PAGE_NAME_SIZE];

        if ((*row)->peer != peer)
            continue;
        write_page_name(name, *row);
        fputs(".TP\n.BR ", page);
        roff_put_str(page, name);
        fputs(" (1)\n", page);
        put_paragraphs(page, (*row)->summary);
    }
}

static void put_program(FILE *page, const struct args_spec *program)
{
    roff_begin(page, "natter", 1, NATTER_RELEASE, HELP_SUMMARY);
    fputs(".SH SYNOPSIS\n.B natter\n\\fICOMMAND\\fR [\\fIARGUMENTS\\fR] [\\fIOPTIONS\\fR]\n.SH "
          "COMMANDS\n",
          page);
#define PUT_COMMANDS(peer, title) put_commands(page, peer, title);
    COMMAND_PEERS(PUT_COMMANDS)
#undef PUT_COMMANDS
    put_groups(page, program->groups, NULL);
    fputs(".SH ENVIRONMENT\n", page);
    for (const struct help_variable *row = help_variables; row->name != NULL; row++)
        put_entry(page, row->name, row->help);
    fputs(".SH FILES\n", page);
    put_entry(page, "~/.config/nats/context", "saved contexts, shared with the `nats` command");
    put_statuses(page, false);
}

/* Writes the page of <command>, or that of the program if <command> is NULL. */
static bool write_page(const char *dir, const struct command *command,
                       const struct args_spec *program)
{
    char name[PAGE_NAME_SIZE] = "natter";
    char path[4096];
    bool is_written;
    FILE *page;

    if (command != NULL)
        write_page_name(name, command);
    snprintf(path, sizeof path, "%s/%s.1", dir, name);
    page = fopen(path, "we");
    if (page == NULL)
        return report_error("cannot write %s: %s", path, strerror(errno));
    if (command != NULL)
        put_command(page, name, command);
    else
        put_program(page, program);
    is_written = !ferror(page);
    return (fclose(page) == 0 && is_written) ||
           report_error("cannot write %s: %s", path, strerror(errno));
}

bool man_write_pages(const char *dir, const struct args_spec *program)
{
    bool is_written = write_page(dir, NULL, program);

    for (const struct command *const *row = command_all; is_written && *row != NULL; row++)
        is_written = write_page(dir, *row, program);
    return is_written;
}
