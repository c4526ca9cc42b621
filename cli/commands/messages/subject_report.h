/* subject_report: counts messages for each subject, for `natter sub --report-subjects`.
 *
 * Ownership  Owns its counts until subject_report_fini(). A zeroed report is empty.
 * Threads    The main thread.
 * Limits     Subjects beyond SUBJECT_REPORT_BYTES_MAX, some 50,000, are counted together. */
#ifndef NATTER_CLI_COMMANDS_MESSAGES_SUBJECT_REPORT_H
#define NATTER_CLI_COMMANDS_MESSAGES_SUBJECT_REPORT_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#define SUBJECT_REPORT_BYTES_MAX (32 << 20)

struct subject_report {
    json_t *rows;    /* {"subject", "messages", "bytes"} for each subject */
    size_t bytes;    /* about the memory of <rows> */
    bool has_others; /* the limit has been reached */
};

/* Returns false if memory runs out, after reporting the error. */
bool subject_report_add(struct subject_report *r, const char *subject, size_t payload_bytes);

/* Prints the <top> subjects with most messages. Returns false after reporting the error. */
bool subject_report_print(const struct subject_report *r, uint32_t top, bool is_json);

void subject_report_fini(struct subject_report *r);

#endif
