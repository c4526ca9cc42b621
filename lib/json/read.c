#include "lib/json/read.h"

#include "lib/base/clock.h"
#include "lib/base/conf.h"

#include <time.h>

#define COUNT_MAX 1000 /* years or days */

/* jansson has an error code for each syntax error, so an unknown error means that memory ran out. */
json_t *json_read_with(struct bytes text, size_t flags, bool *lacks_memory)
{
    json_error_t error = {.text = ""};
    json_t *value = json_loadb(text.len == 0 ? "" : text.data, text.len, flags, &error);
    enum json_error_code code = json_error_code(&error);

    if (lacks_memory != NULL)
        *lacks_memory = code == json_error_unknown || code == json_error_out_of_memory;
    return value;
}

double json_read_seconds(const json_t *object, const char *name)
{
    static const struct {
        char unit;
        uint64_t seconds;
    } units[] = {{'y', 365 * 86400}, {'d', 86400}}; /* conf_parse_duration() reads the others */
    struct bytes text = bytes_of_str(json_read_text(object, name));
    uint64_t seconds = 0;
    int64_t rest_ns = 0;

    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        struct bytes rest = text;
        uint64_t count;

        if (bytes_to_u64(bytes_take_until(&rest, units[i].unit), COUNT_MAX, &count)) {
            seconds += count * units[i].seconds;
            text = rest;
        }
    }
    return conf_parse_duration(text, &rest_ns) && rest_ns >= 0
               ? (double)seconds + (double)rest_ns / 1e9
               : 0;
}

uint64_t json_parse_time_ns(const char *text)
{
    struct tm tm = {0};
    struct tm zone = {0};
    const char *rest = strptime(text, "%Y-%m-%dT%H:%M:%S", &tm);
    uint64_t fraction_ns = 0;
    int64_t seconds;

    if (rest == NULL)
        return 0;
    rest += *rest == '.';
    for (uint64_t unit_ns = CLOCK_NS_PER_SEC / 10; *rest >= '0' && *rest <= '9'; unit_ns /= 10)
        fraction_ns += (uint64_t)(*rest++ - '0') * unit_ns;
    seconds = timegm(&tm) - (strptime(rest, "%z", &zone) == NULL ? 0 : zone.tm_gmtoff);
    if (seconds <= 0)
        return 0;
    return (uint64_t)seconds >= UINT64_MAX / CLOCK_NS_PER_SEC
               ? UINT64_MAX
               : (uint64_t)seconds * CLOCK_NS_PER_SEC + fraction_ns;
}
