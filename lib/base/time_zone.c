#include "lib/base/time_zone.h"

#include "lib/base/bytes.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define HEADER_BYTES 44 /* "TZif", the version, padding, and six counts */
#define DAY_S 86400

/* --- the rule for the time after the last transition: "CET-1CEST,M3.5.0,M10.5.0/3" ------------ */

/* Reads "[-]h[:m[:s]]". */
static int64_t take_time(char **at)
{
    int64_t sign = **at == '-' ? -1 : 1;
    int64_t seconds = labs(strtol(*at, at, 10) % 1000) * 3600;

    for (int64_t unit = 60; **at == ':'; unit /= 60)
        seconds += strtol(*at + 1, at, 10) % 60 * unit;
    return sign * seconds;
}

static void skip_name(char **at)
{
    if (**at == '<')
        *at += strcspn(*at, ">");
    while (isalpha((unsigned char)**at) || **at == '>')
        (*at)++;
}

/* Reads ",M<month>.<week>.<weekday>[/<time>]", and returns that local time in the year of <wall_s>. */
static int64_t take_change(char **at, time_t wall_s)
{
    int parts[3] = {0};
    struct tm day;
    int month;

    *at += **at == ',';
    for (int i = 0; i < 3 && **at != '\0'; i++)
        parts[i] = (int)(strtol(*at + 1, at, 10) % 100);
    gmtime_r(&wall_s, &day);
    day = (struct tm){.tm_year = day.tm_year, .tm_mon = parts[0] - 1, .tm_mday = 1};
    timegm(&day);
    month = day.tm_mon;
    day.tm_mday += (parts[2] - day.tm_wday + 7) % 7 + 7 * (parts[1] - 1);
    wall_s = timegm(&day);
    if (day.tm_mon != month)
        wall_s -= (time_t)7 * DAY_S; /* week 5 means the last one */
    *at += **at == '/';
    return wall_s + ((*at)[-1] == '/' ? take_time(at) : 7200);
}

static int64_t offset_by_rule(char *at, int64_t wall_s)
{
    int64_t winter_s, summer_s, begin_s, end_s;

    skip_name(&at);
    winter_s = -take_time(&at);
    if (*at == '\n')
        return winter_s;
    skip_name(&at);
    summer_s = *at == ',' ? winter_s + 3600 : -take_time(&at);
    begin_s = take_change(&at, wall_s) - winter_s;
    end_s = take_change(&at, wall_s) - summer_s;
    return ((wall_s >= begin_s) == (wall_s < end_s)) == (begin_s < end_s) ? summer_s : winter_s;
}

/* --- the file: two headers with their data, for times of 4 and of 8 bytes, and the rule ------- */

static uint64_t number_at(const uint8_t *at, size_t len)
{
    return len == 0 ? 0 : number_at(at, len - 1) << 8 | at[len - 1];
}

/* The bytes of a header and its data. */
static uint64_t block_bytes(const uint8_t *header, uint64_t time_bytes)
{
    const uint64_t sizes[] = {1, 1, time_bytes + 4, time_bytes + 1, 6, 1};
    uint64_t bytes = HEADER_BYTES;

    for (size_t i = 0; i < 6; i++)
        bytes += number_at(header + 20 + 4 * i, 4) * sizes[i];
    return bytes;
}

/* A NUL follows the <len> bytes of <file>. */
static bool offset_in_file(uint8_t *file, size_t len, int64_t wall_s, int64_t *offset_s)
{
    uint64_t second = len < HEADER_BYTES ? len : block_bytes(file, 4);
    uint64_t rule = second + HEADER_BYTES > len ? len : second + block_bytes(file + second, 8) + 1;
    const uint8_t *times;
    uint64_t count, type, passed = 0;

    if (rule >= len || memcmp(file, "TZif", 4) != 0)
        return false;
    times = file + second + HEADER_BYTES;
    count = number_at(file + second + 32, 4);
    while (passed < count && (int64_t)number_at(times + 8 * passed, 8) <= wall_s)
        passed++;
    type = passed == 0 ? 0 : times[8 * count + passed - 1];
    if (type >= number_at(file + second + 36, 4))
        return false;
    *offset_s = passed == count && file[rule] != '\n'
                    ? offset_by_rule((char *)file + rule, wall_s)
                    : (int32_t)number_at(times + 9 * count + 6 * type, 4);
    return true;
}

bool time_zone_offset(const char *zone, int64_t wall_s, int64_t *offset_s)
{
    uint8_t content[8192];
    char path[128];
    struct tm local;
    FILE *file;
    size_t len;

    *offset_s = 0;
    if (zone[0] == '\0' || strcmp(zone, "Local") == 0) {
        *offset_s = localtime_r(&(time_t){wall_s}, &local) == NULL ? 0 : local.tm_gmtoff;
        return true;
    }
    if (strcmp(zone, "UTC") == 0)
        return true;
    if (strchr(zone, '.') != NULL ||
        snprintf(path, sizeof path, "/usr/share/zoneinfo/%s", zone) >= (int)sizeof path ||
        (file = fopen(path, "rbe")) == NULL)
        return false;
    len = fread(content, 1, sizeof content - 1, file);
    fclose(file);
    content[len] = '\0';
    return offset_in_file(content, len, wall_s, offset_s);
}
