/* doc: a monitoring document, which is the JSON of lib/json/put.h with indentation.
 *
 *     doc_open(doc, NULL, '{');                          {
 *     doc_str(doc, "name", "a node");                      "name": "a node",
 *     doc_fields(doc, rows, ROW_COUNT, &facts);            "cid": 5
 *     doc_close(doc, '}');                               }
 *
 * doc_fields() writes the members of a struct according to a table. Each row names a function for the type of the
 * member.
 *
 * Threads   The caller's.
 * Memory    Only the buffer allocates. It remembers failures, so check it once at the end. */
#ifndef NATTER_LIB_JSON_DOC_H
#define NATTER_LIB_JSON_DOC_H

#include "lib/base/buffer.h"

struct json_t;

struct doc {
    struct buffer *out;
    unsigned depth;          /* number of open brackets */
    bool is_apart;           /* the first value is for doc_paste(): write nothing before it */
    bool is_compact;         /* on one line, without blanks */
    uint64_t now_ns;         /* by the clock that shards use */
    uint64_t wall_offset_ns; /* add this to get wall time */
};

/* <name> is NULL inside a list and for the root. <bracket> is '{' or '[' to open, '}' or ']' to close. */
void doc_open(struct doc *doc, const char *name, char bracket);
void doc_close(struct doc *doc, char bracket);

/* A position in the document. doc_cut() removes everything after it. */
struct doc_mark {
    size_t len;
    unsigned depth;
};
struct doc_mark doc_mark(const struct doc *doc);
void doc_cut(struct doc *doc, const struct doc_mark *mark);

/* Adds a value that is already JSON, indented for this depth, to a list. */
void doc_paste(struct doc *doc, struct bytes json);

void doc_str(struct doc *doc, const char *name, const char *text); /* NULL is written as "" */
void doc_text(struct doc *doc, const char *name, struct bytes text);
void doc_texts(struct doc *doc, const char *name,
               const struct json_t *list); /* skips an empty list */
void doc_number(struct doc *doc, const char *name, uint64_t number);
void doc_real(struct doc *doc, const char *name, double number);
void doc_flag(struct doc *doc, const char *name, bool flag);
void doc_wall_time(struct doc *doc, const char *name, uint64_t wall_ns);

/* Writes a time as "1d2h3m5s". doc_duration() writes it as Go does: "177µs", "1.2345ms", "2s". */
void doc_uptime(struct doc *doc, const char *name, uint64_t ns);
void doc_duration(struct doc *doc, const char *name, uint64_t ns);

/* Write a value through a pointer. Functions that end in _if skip empty values. */
typedef void doc_value(struct doc *doc, const char *name, const void *value);
doc_value doc_u64_at, doc_i64_at, doc_u16_at;
doc_value doc_flag_at;
doc_value doc_str_at, doc_str_if; /* a char * */
doc_value doc_seconds_at;         /* int64_t nanoseconds, written as seconds: 2.5 */
doc_value doc_time_at;            /* a time by the clock that shards use */

struct doc_field {
    const char *name;
    doc_value *put;
    size_t offset; /* of the member in the struct */
};

void doc_fields(struct doc *doc, const struct doc_field *fields, size_t count, const void *record);

#endif
