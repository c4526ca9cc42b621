#include "cli/base/quantity.h"

#include <inttypes.h>
#include <stdio.h>

#define MS_PER_SEC 1000
#define MS_PER_MINUTE (60 * MS_PER_SEC)
#define MS_PER_HOUR (60 * MS_PER_MINUTE)
#define MS_PER_DAY (24 * MS_PER_HOUR)

static const struct unit {
    const char *name;
    int64_t ms;
} units[] = {
    {"d", MS_PER_DAY}, {"h", MS_PER_HOUR}, {"m", MS_PER_MINUTE}, {"s", MS_PER_SEC}, {"ms", 1},
};
#define UNIT_SECOND 3

struct quantity quantity_duration(int64_t ms)
{
    struct quantity q = {"0s"};
    size_t unit = 0;
    int64_t rest;

    if (ms <= 0)
        return q;
    while (ms < units[unit].ms)
        unit++;
    rest = unit < UNIT_SECOND ? ms % units[unit].ms / units[unit + 1].ms : 0;
    snprintf(q.text, sizeof q.text, "%" PRId64 "%s%.0" PRId64 "%s", ms / units[unit].ms,
             units[unit].name, rest, rest > 0 ? units[unit + 1].name : ""); /* %.0d omits 0 */
    return q;
}

struct quantity quantity_bytes(uint64_t bytes)
{
    static const char *const names[] = {"B", "kB", "MB", "GB", "TB", "PB", "EB"};
    double value = (double)bytes;
    struct quantity q;
    size_t name = 0;

    for (; value >= 999.5; name++) /* would be rounded to 1000 */
        value /= 1000;
    snprintf(q.text, sizeof q.text, "%.*f %s", name > 0 && value < 99.95, value, names[name]);
    return q;
}

struct quantity quantity_count(uint64_t count)
{
    struct quantity q = {""};
    char *out = q.text;
    char digits[BYTES_U64_MAX];
    size_t len = bytes_put_u64(digits, count);

    for (size_t i = 0; i < len; i++) {
        if (i > 0 && (len - i) % 3 == 0)
            *out++ = ',';
        *out++ = digits[i];
    }
    return q;
}

struct quantity quantity_latency(uint64_t ns)
{
    double ms = (double)ns / 1000000;
    struct quantity q;

    snprintf(q.text, sizeof q.text, "%.*f ms", ms < 9.9995 ? 3 : ms < 99.995 ? 2 : 1, ms);
    return q;
}
