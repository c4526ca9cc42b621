#include "lib/json/page.h"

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

static void begin_line(struct page *page)
{
    size_t len = 1 + 2 * (size_t)page->depth;
    char *room = page->is_compact ? NULL : buffer_reserve(page->out, len);

    if (room == NULL)
        return;
    memset(room, ' ', len);
    room[0] = '\n';
    buffer_commit(page->out, len);
}

/* Writes what comes before a value, with indentation. Returns the buffer for the value. */
static struct buffer *begin_value(struct page *page, const char *name)
{
    if (page->depth > 0 && !page->is_apart) {
        json_put_name(page->out, NULL);
        begin_line(page);
    }
    page->is_apart = false;
    if (name != NULL) {
        json_put_name(page->out, name);
        buffer_put(page->out, bytes_of(" ", page->is_compact ? 0 : 1));
    }
    return page->out;
}

void page_open(struct page *page, const char *name, char bracket)
{
    buffer_put(begin_value(page, name), bytes_of(&bracket, 1));
    page->depth++;
}

void page_close(struct page *page, char bracket)
{
    assert(page->depth > 0);
    page->depth--;
    if (json_put_has_values(page->out))
        begin_line(page);
    json_put_close(page->out, bracket);
}

struct page_mark page_mark(const struct page *page)
{
    return (struct page_mark){.len = page->out->len, .depth = page->depth};
}

void page_cut(struct page *page, const struct page_mark *mark)
{
    assert(mark->len <= page->out->len);
    page->out->len = mark->len;
    page->depth = mark->depth;
}

void page_paste(struct page *page, struct bytes json)
{
    buffer_put(begin_value(page, NULL), json);
}

/* --- values ------------------------------------------------------------------------------------ */

void page_text(struct page *page, const char *name, struct bytes text)
{
    json_put_text(begin_value(page, name), NULL, text);
}

void page_str(struct page *page, const char *name, const char *text)
{
    json_put_str(begin_value(page, name), NULL, text);
}

void page_texts(struct page *page, const char *name, const json_t *list)
{
    if (json_array_size(list) == 0)
        return;
    page_open(page, name, '[');
    for (size_t i = 0; i < json_array_size(list); i++)
        page_str(page, NULL, json_string_value(json_array_get(list, i)));
    page_close(page, ']');
}

void page_number(struct page *page, const char *name, uint64_t number)
{
    json_put_number(begin_value(page, name), NULL, number);
}

void page_real(struct page *page, const char *name, double number)
{
    json_put_real(begin_value(page, name), NULL, number, 9);
}

void page_flag(struct page *page, const char *name, bool flag)
{
    json_put_flag(begin_value(page, name), NULL, flag);
}

void page_wall_time(struct page *page, const char *name, uint64_t wall_ns)
{
    json_put_time(begin_value(page, name), NULL, wall_ns);
}

void page_uptime(struct page *page, const char *name, uint64_t ns)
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
    page_str(page, name, text);
}

void page_duration(struct page *page, const char *name, uint64_t ns)
{
    char text[64] = "0s";

    if (ns >= CLOCK_NS_PER_SEC)
        snprintf(text, sizeof text, "%.9gs", (double)ns / (double)CLOCK_NS_PER_SEC);
    else if (ns >= CLOCK_NS_PER_MS)
        snprintf(text, sizeof text, "%.9gms", (double)ns / (double)CLOCK_NS_PER_MS);
    else if (ns > 0)
        snprintf(text, sizeof text, "%.6g\xc2\xb5s", (double)ns / (double)CLOCK_NS_PER_US);
    page_str(page, name, text);
}

/* --- values by pointer, for page_fields() ------------------------------------------------------ */

void page_u64_at(struct page *page, const char *name, const void *value)
{
    page_number(page, name, *(const uint64_t *)value);
}

void page_i64_at(struct page *page, const char *name, const void *value)
{
    json_put_signed(begin_value(page, name), NULL, *(const int64_t *)value);
}

void page_u16_at(struct page *page, const char *name, const void *value)
{
    page_number(page, name, *(const uint16_t *)value);
}

void page_flag_at(struct page *page, const char *name, const void *value)
{
    page_flag(page, name, *(const bool *)value);
}

void page_str_at(struct page *page, const char *name, const void *value)
{
    page_str(page, name, *(char *const *)value);
}

void page_str_if(struct page *page, const char *name, const void *value)
{
    const char *text = *(char *const *)value;

    if (text != NULL && text[0] != '\0')
        page_str(page, name, text);
}

void page_chars_at(struct page *page, const char *name, const void *value)
{
    page_str(page, name, value);
}

void page_seconds_at(struct page *page, const char *name, const void *value)
{
    page_real(page, name, (double)*(const int64_t *)value / (double)CLOCK_NS_PER_SEC);
}

void page_time_at(struct page *page, const char *name, const void *value)
{
    page_wall_time(page, name, *(const uint64_t *)value + page->wall_offset_ns);
}

void page_fields(struct page *page, const struct page_field *fields, size_t count,
                 const void *record)
{
    for (size_t i = 0; i < count; i++)
        fields[i].put(page, fields[i].name, (const char *)record + fields[i].offset);
}
