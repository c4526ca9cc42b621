#include "cli/base/quantity.h"

#include <inttypes.h>
#include <stdio.h>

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
