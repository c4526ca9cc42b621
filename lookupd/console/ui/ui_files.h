/* ui_files: the files of the web UI, as constant data.
 *
 * CMakeLists.txt writes the table from the directory files/ when natter is built. */
#ifndef NATTER_LOOKUPD_CONSOLE_UI_UI_FILES_H
#define NATTER_LOOKUPD_CONSOLE_UI_UI_FILES_H

#include <stddef.h>

/* The page loads nothing from other servers, has no inline scripts or styles, and cannot be framed. */
#define UI_POLICY                                                                                  \
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; "              \
    "connect-src 'self'; frame-ancestors 'none'; base-uri 'none'; form-action 'none'"

/* Browsers keep the files, but ask each time whether they have changed. */
#define UI_FIELDS(hash)                                                                            \
    "ETag: \"" hash "\"\r\nCache-Control: no-cache\r\nContent-Security-Policy: " UI_POLICY         \
    "\r\nX-Content-Type-Options: nosniff\r\nReferrer-Policy: no-referrer\r\n"

struct ui_file {
    const char *name;
    const char *content_type;
    const char *etag;   /* with its quotes */
    const char *fields; /* header lines: UI_FIELDS */
    const unsigned char *data;
    size_t len;
};

#define UI_FILE(name, type, hash, data)                                                            \
    {name, type, "\"" hash "\"", UI_FIELDS(hash), data, sizeof(data)}

extern const struct ui_file ui_files[];
extern const size_t ui_file_count;

#endif
