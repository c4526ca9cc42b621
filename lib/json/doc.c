#include "lib/json/doc.h"

#include "lib/base/clock.h"
#include "lib/json/put.h"

#include <assert.h>
#include <jansson.h>
#include <stdio.h>

#define SECONDS_PER_MINUTE UINT64_C(60)
#define SECONDS_PER_HOUR (60 * SECONDS_PER_MINUTE)
#define SECONDS_PER_DAY (24 * SECONDS_PER_HOUR)
#define SECONDS_PER_YEAR (365 * SECONDS_PER_DAY)

/* --- structure --------------------------------------------------------------------------------- */

static void begin_line(struct doc *doc)
{
    size_t len = 1 + 2 * (size_t)doc->depth;
    char *room = doc->is_compact ? NULL : buffer_reserve(doc->out, len);

    if (room == NULL)
        return;
    memset(room, ' ', len);
    room[0] = '\n';
    buffer_commit(doc->out, len);
}

/* Writes what comes before a value, with indentation. Returns the buffer for the value. */
static struct buffer *begin_value(struct doc *doc, const char *name)
{
    if (doc->depth > 0 && !doc->is_apart) {
        json_put_name(doc->out, NULL);
        begin_line(doc);
    }
    doc->is_apart = false;
    if (name != NULL) {
        json_put_name(doc->out, name);
        buffer_put(doc->out, bytes_of(" ", doc->is_compact ? 0 : 1));
    }
    return doc->out;
}

void doc_open(struct doc *doc, const char *name, char bracket)
{
    buffer_put(begin_value(doc, name), bytes_of(&bracket, 1));
    doc->depth++;
}

void doc_close(struct doc *doc, char bracket)
{
    assert(doc->depth > 0);
    doc->depth--;
    if (json_put_has_values(doc->out))
        begin_line(doc);
    json_put_close(doc->out, bracket);
}

struct doc_mark doc_mark(const struct doc *doc)
{
    return (struct doc_mark){.len = doc->out->len, .depth = doc->depth};
}

void doc_cut(struct doc *doc, const struct doc_mark *mark)
{
    assert(mark->len <= doc->out->len);
    doc->out->len = mark->len;
    doc->depth = mark->depth;
}

void doc_paste(struct doc *doc, struct bytes json)
{
    buffer_put(begin_value(doc, NULL), json);
}

/* --- values ------------------------------------------------------------------------------------ */

void doc_text(struct doc *doc, const char *name, struct bytes text)
{
    json_put_text(begin_value(doc, name), NULL, text);
}

void doc_str(struct doc *doc, const char *name, const char *text)
{
    json_put_str(begin_value(doc, name), NULL, text);
}

void doc_texts(struct doc *doc, const char *name, const json_t *list)
{
    if (json_array_size(list) == 0)
        return;
    doc_open(doc, name, '[');
    for (size_t i = 0; i < json_array_size(list); i++)
        doc_str(doc, NULL, json_string_value(json_array_get(list, i)));
    doc_close(doc, ']');
}

void doc_number(struct doc *doc, const char *name, uint64_t number)
{
    json_put_number(begin_value(doc, name), NULL, number);
}

void doc_real(struct doc *doc, const char *name, double number)
{
    json_put_real(begin_value(doc, name), NULL, number, 9);
}

void doc_flag(struct doc *doc, const char *name, bool flag)
{
    json_put_flag(begin_value(doc, name), NULL, flag);
}

void doc_wall_time(struct doc *doc, const char *name, uint64_t wall_ns)
{
    json_put_time(begin_value(doc, name), NULL, wall_ns);
}

void doc_uptime(struct doc *doc, const char *name, uint64_t ns)
{
    static const struct {
        uint64_t seconds;
        char letter;
    } units[] = {{SECONDS_PER_YEAR, 'y'},
                 {SECONDS_PER_DAY, 'd'},
                 {SECONDS_PER_HOUR, 'h'},
                 {SECONDS_PER_MINUTE, 'm'},
                 {1, 's'}};
    uint64_t left = ns / CLOCK_NS_PER_SEC;
    char text[64];
    size_t len = 0;

    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        if (len == 0 && left < units[i].seconds && units[i].seconds > 1)
            continue;
        len += (size_t)snprintf(text + len, sizeof text - len, "%llu%c",
                                (unsigned long long)(left / units[i].seconds), units[i].letter);
        left %= units[i].seconds;
    }
    doc_str(doc, name, text);
}

void doc_duration(struct doc *doc, const char *name, uint64_t ns)
{
    char text[64] = "0s";

    if (ns >= CLOCK_NS_PER_SEC)
        snprintf(text, sizeof text, "%.9gs", (double)ns / (double)CLOCK_NS_PER_SEC);
    else if (ns >= CLOCK_NS_PER_MS)
        snprintf(text, sizeof text, "%.9gms", (double)ns / (double)CLOCK_NS_PER_MS);
    else if (ns > 0)
        snprintf(text, sizeof text, "%.6g\xc2\xb5s", (double)ns / (double)CLOCK_NS_PER_US);
    doc_str(doc, name, text);
}

/* --- values by pointer, for doc_fields() ------------------------------------------------------ */

void doc_u64_at(struct doc *doc, const char *name, const void *value)
{
    doc_number(doc, name, *(const uint64_t *)value);
}

void doc_i64_at(struct doc *doc, const char *name, const void *value)
{
    json_put_signed(begin_value(doc, name), NULL, *(const int64_t *)value);
}

void doc_u16_at(struct doc *doc, const char *name, const void *value)
{
    doc_number(doc, name, *(const uint16_t *)value);
}

void doc_flag_at(struct doc *doc, const char *name, const void *value)
{
    doc_flag(doc, name, *(const bool *)value);
}

void doc_str_at(struct doc *doc, const char *name, const void *value)
{
    doc_str(doc, name, *(char *const *)value);
}

void doc_str_if(struct doc *doc, const char *name, const void *value)
{
    const char *text = *(char *const *)value;

    if (text != NULL && text[0] != '\0')
        doc_str(doc, name, text);
}

void doc_seconds_at(struct doc *doc, const char *name, const void *value)
{
    doc_real(doc, name, (double)*(const int64_t *)value / (double)CLOCK_NS_PER_SEC);
}

void doc_time_at(struct doc *doc, const char *name, const void *value)
{
    doc_wall_time(doc, name, *(const uint64_t *)value + doc->wall_offset_ns);
}

void doc_fields(struct doc *doc, const struct doc_field *fields, size_t count, const void *record)
{
    for (size_t i = 0; i < count; i++)
        fields[i].put(doc, fields[i].name, (const char *)record + fields[i].offset);
}
