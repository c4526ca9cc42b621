/* Strings are escaped and decoded in blocks (lib/json/plain.h). These tests compare that with plain loops. */
#include "lib/base/random.h"
#include "lib/base/utf8.h"
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lib/json/scan.h"

#include <criterion/criterion.h>
#include <sys/mman.h>

constexpr size_t AREA_BYTES = 1 << 16; /* a multiple of each size of pages */
constexpr uint64_t SEEDS = 10000;

static char *area;

/* The pages around the area are inaccessible. */
static void map_area(void)
{
    area = mmap(nullptr, 3 * AREA_BYTES, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    cr_assert(area != MAP_FAILED);
    area += AREA_BYTES;
    cr_assert_eq(mprotect(area, AREA_BYTES, PROT_READ | PROT_WRITE), 0);
}

TestSuite(json_blocks, .init = map_area);

/* Returns a text of random <pieces>, between two <quote>s. It lies at one end of the area. Only some texts have the
 * pieces from <valid_count> on. */
static struct bytes make_text(uint64_t seed, const char *const *pieces, uint32_t valid_count,
                              uint32_t count, const char *quote)
{
    struct buffer text = buffer_over(area, AREA_BYTES);
    struct random random;
    uint32_t kinds;
    uint32_t gap;

    random_init(&random, seed);
    kinds = 1 + random_below(&random, valid_count);
    gap = 1U << random_below(&random, 7);
    buffer_put_str(&text, quote);
    for (uint32_t left = random_below(&random, seed % 16 == 0 ? 700 : 40); left > 0; left--) {
        bool is_any = seed % 3 == 0 && random_below(&random, 20) == 0;

        for (uint32_t plain = random_below(&random, gap); plain > 0; plain--)
            buffer_put(&text, bytes_of(&"abfnrtu/0 "[random_below(&random, 10)], 1));
        buffer_put_str(&text, pieces[random_below(&random, is_any ? count : kinds)]);
    }
    buffer_put_str(&text, quote);
    return bytes_of(seed % 2 == 0 ? area : memmove(area + AREA_BYTES - text.len, area, text.len),
                    text.len);
}

static void escape_plainly(struct bytes text, struct buffer *out)
{
    static const char shortened[] = "\"\\\b\f\n\r\t";

    buffer_put_str(out, "\"");
    while (text.len > 0) {
        uint32_t point;
        size_t len = utf8_read(text, &point);
        const char *found = memchr(shortened, text.data[0], sizeof shortened - 1);

        if (len == 0)
            buffer_put_str(out, "\xef\xbf\xbd");
        else if (found != nullptr)
            buffer_printf(out, "\\%c", "\"\\bfnrt"[found - shortened]);
        else if (point < ' ' || point == 0x7f)
            buffer_printf(out, "\\u%04x", point);
        else
            buffer_put(out, bytes_of(text.data, len));
        text = bytes_after(text, len > 0 ? len : 1);
    }
    buffer_put_str(out, "\"");
}

Test(json_blocks, text_is_escaped_as_by_a_plain_loop)
{
    static const char *const pieces[] = {"\"",   "\\",   "\n", "\b\f\r\t", "é",    "😀",
                                         "\x01", "\x7f", "€",  "\xc3",     "\xa9", "\xed\xa0\x80"};

    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct bytes text = make_text(seed, pieces, 9, sizeof pieces / sizeof *pieces, "");
        struct buffer expected = {.max = SIZE_MAX / 2};
        struct buffer out = {.max = SIZE_MAX / 2};
        bool is_same;

        escape_plainly(text, &expected);
        json_put_text(&out, nullptr, text);
        is_same = bytes_equal(buffer_bytes(&out), buffer_bytes(&expected));
        out.len = 0;
        if (json_put_if_utf8(&out, nullptr, text)) {
            is_same &=
                utf8_is_valid(text) && bytes_equal(buffer_bytes(&out), buffer_bytes(&expected));
        } else {
            is_same &= !utf8_is_valid(text) && out.len == 0;
        }
        if (!is_same)
            cr_assert_fail("seed %llu", (unsigned long long)seed);
        buffer_fini(&expected);
        buffer_fini(&out);
    }
}

/* Returns the length of the string at the front of <json>, with its quotes; 0 if it does not end. */
static size_t measure_plainly(struct bytes json)
{
    for (size_t at = 1; at < json.len; at += json.data[at] == '\\' ? 2 : 1) {
        if (json.data[at] == '"')
            return at + 1;
    }
    return 0;
}

/* Whether json_scan_next() ends the string where a plain loop does. Behind an early end, it looks for a separator. */
static bool is_measured_right(struct bytes json)
{
    size_t len = measure_plainly(json);
    struct bytes rest = json;
    struct bytes value;
    bool is_found = json_scan_next(&rest, &value);

    if (len == 0)
        return !is_found;
    return (len < json.len && json.data[len] != ' ') || (is_found && value.len == len);
}

Test(json_blocks, string_is_found_as_by_a_plain_loop_and_decoded_as_by_jansson)
{
    static const char *const pieces[] = {
        "\\\"", "\\\\", "\\n", "\\/\\b\\f\\r\\t", "\\u00E9", "\\ud83d\\ude00", "é", "😀", "\x7f",
        /* The rest is invalid, except in some combinations. */
        "\" ", "\\", "\n", "\\x", "\\u12", "\\ud83d", "\xc3", "\xa9"};

    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct bytes json = make_text(seed, pieces, 9, sizeof pieces / sizeof *pieces, "\"");
        json_auto_t *string = json_read_with(json, JSON_DECODE_ANY | JSON_ALLOW_NUL, nullptr);
        struct buffer out = {.max = SIZE_MAX / 2};
        bool is_same =
            is_measured_right(json) && json_scan_string(json, &out) == (string != nullptr);

        if (string != nullptr) {
            struct bytes text = bytes_of(json_string_value(string), json_string_length(string));
            char front[200];
            size_t max = 1 + seed % sizeof front;

            is_same &= bytes_equal(buffer_bytes(&out), text) &&
                       bytes_equal(json_scan_text(json, front, max),
                                   bytes_of(text.data, strnlen(text.data, max)));
        }
        if (!is_same)
            cr_assert_fail("seed %llu", (unsigned long long)seed);
        buffer_fini(&out);
    }
}
