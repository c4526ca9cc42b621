/* man: writes manual pages, using the same tables as --help.
 *
 * Threads   One. */
#ifndef NATTER_CLI_MAN_H
#define NATTER_CLI_MAN_H

#include "cli/base/command.h"

/* Writes natter.1 and a page for each command, such as natter-server-list.1, to <dir>. Returns
 * false on failure, after reporting the error. */
bool man_write_pages(const char *dir, const struct args_spec *program);

#endif
