/* password_file: reads a file with several passwords, so that they can change while servers run.
 *
 * Each line is a password. Lines end with LF or CR LF, and empty lines are ignored. Blanks belong to the password,
 * which causes a warning at the beginning and the end.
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
