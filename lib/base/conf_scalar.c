/* Parses numbers, booleans and durations. */
#include "lib/base/clock.h"
#include "lib/base/conf.h"

#include <stdckdint.h>

/* Removes the digits from the front of <text>, and returns them. */
static struct bytes take_digits(struct bytes *text)
{
    struct bytes digits = bytes_of(text->data, 0);

    for (; text->len > 0 && text->data[0] >= '0' && text->data[0] <= '9'; digits.len++)
        *text = bytes_after(*text, 1);
    return digits;
}

bool conf_parse_bool(struct bytes text, bool *out)
{
    static const struct {
        const char *word;
        bool value;
    } words[] = {{"true", true},   {"yes", true}, {"on", true},
                 {"false", false}, {"no", false}, {"off", false}};

    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (bytes_equal_nocase(text, words[i].word)) {
            *out = words[i].value;
            return true;
        }
    }
    return false;
}

/* Returns the factor of a size suffix, or 0 if it is invalid. "k" is 1000; "kb", "ki" and "kib"
 * are 1024. Each further letter of "kmgtpe" multiplies once more. */
static int64_t suffix_factor(struct bytes suffix)
{
    static const char letters[] = "kmgtpe";
    int64_t base = 1000;
    int64_t factor = 1;
    const char *letter;

    if (suffix.len == 0)
        return 1;
    letter = memchr(letters, suffix.data[0] | 0x20, sizeof letters - 1);
    if (letter == NULL)
        return 0;
    if (suffix.len > 1) {
        struct bytes rest = bytes_after(suffix, 1);

        if (!bytes_equal_nocase(rest, "b") && !bytes_equal_nocase(rest, "i") &&
            !bytes_equal_nocase(rest, "ib"))
            return 0;
        base = 1024;
    }
    for (const char *l = letters; l <= letter; l++)
        factor *= base; /* at most 1024^6, which is 2^60 */
    return factor;
}

bool conf_parse_integer(struct bytes text, int64_t *out)
{
    int64_t sign = bytes_skip(&text, "-") ? -1 : 1;
    struct bytes digits = take_digits(&text);
    int64_t factor = suffix_factor(text);
    uint64_t magnitude;

    return factor != 0 && bytes_to_u64(digits, (uint64_t)INT64_MAX, &magnitude) &&
           !ckd_mul(out, sign * (int64_t)magnitude, factor);
}

/* Removes the unit from the front of <text> and returns its nanoseconds, or 0 if there is none. */
static uint64_t take_unit(struct bytes *text)
{
    static const struct {
        const char *name; /* if one name begins with another, the longer one comes first */
        uint64_t ns;
    } units[] = {
        {"ns", 1},
        {"us", CLOCK_NS_PER_US},
        {"\xc2\xb5s", CLOCK_NS_PER_US}, /* the micro sign */
        {"\xce\xbcs", CLOCK_NS_PER_US}, /* the Greek letter mu */
        {"ms", CLOCK_NS_PER_MS},
        {"s", CLOCK_NS_PER_SEC},
        {"m", 60 * CLOCK_NS_PER_SEC},
        {"h", 3600 * CLOCK_NS_PER_SEC},
    };

    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        if (bytes_skip(text, units[i].name))
            return units[i].ns;
    }
    return 0;
}

/* Removes one number and its unit, such as "1.5h", from the front of <text>. */
static bool take_number_with_unit(struct bytes *text, int64_t *out_ns)
{
    struct bytes digits = take_digits(text);
    struct bytes fraction = bytes_skip(text, ".") ? take_digits(text) : bytes_of("", 0);
    uint64_t unit = take_unit(text);
    uint64_t whole = 0;
    double part = 0;
    double scale = 1;
    int64_t whole_ns;

    if (digits.len + fraction.len == 0 || unit == 0 ||
        (digits.len > 0 && !bytes_to_u64(digits, (uint64_t)INT64_MAX, &whole)))
        return false;
    for (size_t i = 0; i < fraction.len && i < 18; i++) {
        scale /= 10;
        part += (fraction.data[i] - '0') * scale;
    }
    return !ckd_mul(&whole_ns, (int64_t)whole, (int64_t)unit) &&
           !ckd_add(out_ns, whole_ns, (int64_t)(part * (double)unit + 0.5));
}

bool conf_parse_duration(struct bytes text, int64_t *out_ns)
{
    bool is_negative = !bytes_skip(&text, "+") && bytes_skip(&text, "-");
    int64_t total = 0;

    if (text.len == 0)
        return false;
    if (bytes_equal_str(text, "0")) { /* only 0 needs no unit */
        *out_ns = 0;
        return true;
    }
    while (text.len > 0) {
        int64_t part;

        if (!take_number_with_unit(&text, &part) || ckd_add(&total, total, part))
            return false;
    }
    *out_ns = is_negative ? -total : total;
    return true;
}

enum conf_duration conf_get_duration(const struct conf_value *value, int64_t *out_ns)
{
    double ns;

    if (!conf_is_text(value))
        return CONF_DURATION_INVALID;
    if (conf_parse_duration(bytes_of(value->text, value->text_len), out_ns))
        return CONF_DURATION_WITH_UNIT;
    if (value->kind == CONF_STRING || strspn(value->text, "-.0123456789") < value->text_len)
        return CONF_DURATION_INVALID;
    ns = (value->kind == CONF_FLOAT ? value->number : (double)value->integer) *
         (double)CLOCK_NS_PER_SEC;
    *out_ns = ns <= (double)INT64_MIN   ? INT64_MIN
              : ns >= (double)INT64_MAX ? INT64_MAX
                                        : (int64_t)ns;
    return CONF_DURATION_SECONDS;
}
