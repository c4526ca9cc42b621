#include "cli/base/quantity.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#define MS_A_SECOND 1000
#define MS_A_MINUTE (60 * MS_A_SECOND)
#define MS_AN_HOUR (60 * MS_A_MINUTE)
#define MS_A_DAY (24 * MS_AN_HOUR)

static const struct unit {
    const char *name;
    int64_t ms;
} units[] = {
    {"d", MS_A_DAY}, {"h", MS_AN_HOUR}, {"m", MS_A_MINUTE}, {"s", MS_A_SECOND}, {"ms", 1},
};
#define UNIT_SECOND 3

void quantity_write_duration(char out[QUANTITY_SIZE], int64_t ms)
{
    size_t unit = 0;
    int64_t rest;

    if (ms <= 0) {
        snprintf(out, QUANTITY_SIZE, "0s");
        return;
    }
    while (ms < units[unit].ms)
        unit++;
    rest = unit < UNIT_SECOND ? ms % units[unit].ms / units[unit + 1].ms : 0;
    if (rest > 0) {
        snprintf(out, QUANTITY_SIZE, "%" PRId64 "%s%" PRId64 "%s", ms / units[unit].ms,
                 units[unit].name, rest, units[unit + 1].name);
    } else {
        snprintf(out, QUANTITY_SIZE, "%" PRId64 "%s", ms / units[unit].ms, units[unit].name);
    }
}

void quantity_write_bytes(char out[QUANTITY_SIZE], uint64_t bytes)
{
    static const char *const names[] = {"kB", "MB", "GB", "TB", "PB", "EB"};
    double value = (double)bytes / 1000;
    size_t name = 0;

    if (bytes < 1000) {
        snprintf(out, QUANTITY_SIZE, "%" PRIu64 " B", bytes);
        return;
    }
    while (value >= 999.5) { /* would be rounded to 1000 */
        value /= 1000;
        name++;
    }
    snprintf(out, QUANTITY_SIZE, value < 99.95 ? "%.1f %s" : "%.0f %s", value, names[name]);
}

void quantity_write_count(char out[QUANTITY_SIZE], uint64_t count)
{
    char digits[BYTES_U64_MAX];
    size_t len = bytes_put_u64(digits, count);

    for (size_t i = 0; i < len; i++) {
        if (i > 0 && (len - i) % 3 == 0)
            *out++ = ',';
        *out++ = digits[i];
    }
    *out = '\0';
}

void quantity_write_latency(char out[QUANTITY_SIZE], uint64_t ns)
{
    double ms = (double)ns / 1000000;

    snprintf(out, QUANTITY_SIZE, "%.*f ms", ms < 9.9995 ? 3 : ms < 99.995 ? 2 : 1, ms);
}

/* Reads <digits> digits from the front of *text, followed by the character <after> unless that
 * is '\0'. */
static bool read_number(struct bytes *text, size_t digits, char after, int *out)
{
    uint64_t number;
    size_t len = digits + (after != '\0');

    if (text->len < len || !bytes_to_u64(bytes_of(text->data, digits), INT32_MAX, &number) ||
        (after != '\0' && text->data[digits] != after))
        return false;
    *text = bytes_after(*text, len);
    *out = (int)number;
    return true;
}

/* Reads a fraction such as ".123456" from the front of *text, if there is one. */
static bool read_fraction(struct bytes *text, int64_t *ms)
{
    int64_t weight = 100;
    size_t digits = 0;

    *ms = 0;
    if (text->len == 0 || text->data[0] != '.')
        return true;
    *text = bytes_after(*text, 1);
    for (; digits < text->len && text->data[digits] >= '0' && text->data[digits] <= '9'; digits++) {
        *ms += weight * (text->data[digits] - '0');
        weight /= 10;
    }
    *text = bytes_after(*text, digits);
    return digits > 0;
}

/* Reads a time zone, "Z" or "+01:00", which must be the whole <text>. */
static bool read_zone(struct bytes text, int64_t *ms)
{
    int hours;
    int minutes;
    bool is_west;

    *ms = 0;
    if (bytes_equal_str(text, "Z"))
        return true;
    if (text.len == 0 || (text.data[0] != '+' && text.data[0] != '-'))
        return false;
    is_west = text.data[0] == '-';
    text = bytes_after(text, 1);
    if (!read_number(&text, 2, ':', &hours) || !read_number(&text, 2, '\0', &minutes) ||
        text.len > 0)
        return false;
    *ms = (is_west ? -1 : 1) * ((int64_t)hours * MS_AN_HOUR + (int64_t)minutes * MS_A_MINUTE);
    return true;
}

static bool is_in_range(const struct tm *tm)
{
    return tm->tm_mon >= 1 && tm->tm_mon <= 12 && tm->tm_mday >= 1 && tm->tm_mday <= 31 &&
           tm->tm_hour <= 23 && tm->tm_min <= 59 && tm->tm_sec <= 60;
}

bool quantity_read_time(struct bytes text, int64_t *out_ms)
{
    struct tm tm = {0};
    int64_t fraction_ms;
    int64_t zone_ms;

    if (!read_number(&text, 4, '-', &tm.tm_year) || !read_number(&text, 2, '-', &tm.tm_mon) ||
        !read_number(&text, 2, 'T', &tm.tm_mday) || !read_number(&text, 2, ':', &tm.tm_hour) ||
        !read_number(&text, 2, ':', &tm.tm_min) || !read_number(&text, 2, '\0', &tm.tm_sec) ||
        !read_fraction(&text, &fraction_ms) || !read_zone(text, &zone_ms) || !is_in_range(&tm))
        return false;
    tm.tm_year -= 1900;
    tm.tm_mon -= 1;
    *out_ms = (int64_t)timegm(&tm) * MS_A_SECOND + fraction_ms - zone_ms;
    return true;
}
