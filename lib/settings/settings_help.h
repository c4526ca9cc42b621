/* settings_help: writes --help, the options reference in docs/, and the manual page.
 *
 * Threads   any. */
#ifndef NATTER_LIB_SETTINGS_SETTINGS_HELP_H
#define NATTER_LIB_SETTINGS_SETTINGS_HELP_H

#include "lib/settings/program.h"

#include <stdio.h>

/* Writes --help: all flags, for a terminal of 80 columns. */
void settings_write_help(const struct settings_program *program, FILE *out);

/* Writes the reference: all options, as Markdown. */
void settings_write_markdown(const struct settings_program *program, FILE *out);

/* Writes the manual page, for section 8: all options. */
void settings_write_man_page(const struct settings_program *program, FILE *out);

/* Writes the rest of --version: a line "  NAME VERSION" for each library that the servers use. */
void settings_write_libraries(FILE *out);

#endif
