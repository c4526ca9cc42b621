#include "cli/commands/messages/subject_report.h"

#include "cli/base/report.h"
#include "cli/print/message_json.h"
#include "cli/print/output.h"
#include "cli/print/rows.h"
#include "cli/print/table.h"

#define ROW_BYTES 640             /* about the memory of a row without its subject */
#define OTHERS "(other subjects)" /* no subject contains a space */

static void increase(json_t *row, const char *member, size_t amount)
{
    json_t *number = json_object_get(row, member);

    json_integer_set(number, json_integer_value(number) + (json_int_t)amount);
}

bool subject_report_add(struct subject_report *r, const char *subject, size_t payload_bytes)
{
    json_t *row = json_object_get(r->rows, subject);

    if (r->rows == NULL)
        r->rows = json_object();
    if (row == NULL && r->bytes >= SUBJECT_REPORT_BYTES_MAX) {
        subject = OTHERS;
        row = json_object_get(r->rows, subject);
        r->has_others = true;
    }
    if (row == NULL) {
        row = json_pack("{s:o, s:i, s:i}", "subject", json_of_text(subject), "messages", 0, "bytes",
                        0);
        if (json_object_set_new_nocheck(r->rows, subject, row) != 0) {
            report_error("out of memory");
            return false;
        }
        r->bytes += ROW_BYTES + 2 * strlen(subject);
    }
    increase(row, "messages", 1);
    increase(row, "bytes", payload_bytes);
    return true;
}

bool subject_report_print(const struct subject_report *r, uint32_t top, bool is_json)
{
    static const struct rows_key by_messages = {"messages", "messages"};
    static const struct table_column columns[] = {
        {"SUBJECT", "subject", TABLE_TEXT, 0},
        {"MESSAGES", "messages", TABLE_COUNT, 0},
        {"BYTES", "bytes", TABLE_BYTES, 0},
    };
    size_t count = json_object_size(r->rows);
    json_t *rows = json_array();
    const char *subject;
    json_t *row;
    bool is_printed;

    json_object_foreach(r->rows, subject, row)
    {
        json_array_append(rows, row);
    }
    rows_sort(rows, &by_messages, false, top);
    is_printed = is_json ? output_document(rows)
                         : table_print(columns, sizeof columns / sizeof columns[0], rows);
    if (count > top) {
        report_notice("showing %u of %s%zu subjects; --report-top shows more", (unsigned)top,
                      r->has_others ? "at least " : "", count);
    }
    json_decref(rows);
    return is_printed;
}

void subject_report_fini(struct subject_report *r)
{
    json_decref(r->rows);
    *r = (struct subject_report){0};
}
