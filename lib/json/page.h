/* page: a monitoring page, which is the JSON of lib/json/put.h with indentation.
 *
 *     page_open(page, NULL, '{');                          {
 *     page_str(page, "name", "a node");                      "name": "a node",
 *     page_fields(page, rows, ROW_COUNT, &facts);            "cid": 5
 *     page_close(page, '}');                               }
 *
 * page_fields() writes the members of a struct according to a table. Each row names a function for the type of the
 * member.
 *
 * Threads   The caller's.
 * Memory    Only the buffer allocates. It remembers failures, so check it once at the end. */
#ifndef NATTER_LIB_JSON_PAGE_H
#define NATTER_LIB_JSON_PAGE_H

#include "lib/base/buffer.h"

struct json_t;

struct page {
    struct buffer *out;
    unsigned depth;          /* number of open brackets */
    bool is_apart;           /* the first value is for page_paste(): write nothing before it */
    bool is_compact;         /* on one line, without blanks */
    uint64_t now_ns;         /* by the clock that shards use */
    uint64_t wall_offset_ns; /* add this to get wall time */
};

/* <name> is NULL inside a list and for the page itself. <bracket> is '{' or '[' to open, '}' or ']' to close. */
void page_open(struct page *page, const char *name, char bracket);
void page_close(struct page *page, char bracket);

/* A place on the page. page_cut() removes everything after it. */
struct page_mark {
    size_t len;
    unsigned depth;
};
struct page_mark page_mark(const struct page *page);
void page_cut(struct page *page, const struct page_mark *mark);

/* Adds a value that is already JSON, indented for this depth, to a list. */
void page_paste(struct page *page, struct bytes json);

void page_str(struct page *page, const char *name, const char *text); /* NULL is written as "" */
void page_text(struct page *page, const char *name, struct bytes text);
void page_texts(struct page *page, const char *name,
                const struct json_t *list); /* skips an empty list */
void page_number(struct page *page, const char *name, uint64_t number);
void page_real(struct page *page, const char *name, double number);
void page_flag(struct page *page, const char *name, bool flag);
void page_wall_time(struct page *page, const char *name, uint64_t wall_ns);

/* Writes a time as "1d2h3m5s". page_duration() writes it as Go does: "177µs", "1.2345ms", "2s". */
void page_uptime(struct page *page, const char *name, uint64_t ns);
void page_duration(struct page *page, const char *name, uint64_t ns);

/* The time since <since_ns>, or 0 if that is later: the clocks of two shards may differ a little. */
static inline uint64_t page_age(uint64_t now_ns, uint64_t since_ns)
{
    return now_ns > since_ns ? now_ns - since_ns : 0;
}

/* Write a value through a pointer. Functions that end in _if skip empty values. */
typedef void page_value(struct page *page, const char *name, const void *value);
page_value page_u64_at, page_i64_at, page_u16_at;
page_value page_flag_at;
page_value page_str_at, page_str_if; /* a char * */
page_value page_chars_at;            /* a char array */
page_value page_seconds_at;          /* int64_t nanoseconds, written as seconds: 2.5 */
page_value page_time_at;             /* a time by the clock that shards use */

struct page_field {
    const char *name;
    page_value *put;
    size_t offset; /* of the member in the struct */
};

void page_fields(struct page *page, const struct page_field *fields, size_t count,
                 const void *record);

#endif
