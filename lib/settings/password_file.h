/* password_file: reads a file with several passwords, so that they can change while servers run.
 *
 * Each line is a password. secret_take() has the rules for blanks and comments.
 *
 * Threads   one at a time. */
#ifndef NATTER_LIB_SETTINGS_PASSWORD_FILE_H
#define NATTER_LIB_SETTINGS_PASSWORD_FILE_H

#include "lib/settings/settings.h"

#define PASSWORD_FILE_MAX 8 /* passwords */
#define PASSWORD_FILE_BYTES_MAX 16384

/* For each option of the program that names such a file: reads it, and makes its lines the value of the option that
 * <passwords_for> names (program.h). lib/base/secret.h reads such a text. Reports errors, and warns while there are
 * several passwords. */
void password_files_read(struct reading *reading, struct options *options);

#endif
