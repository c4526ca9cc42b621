/* Indented JSON, and times as Go writes them. */
#include "lib/json/page.h"

#include <criterion/criterion.h>
#include <stddef.h>

#define SECOND UINT64_C(1000000000)

static struct buffer out;
static struct page page;

static void begin(void)
{
    buffer_init(&out, 1 << 16);
    page = (struct page){.out = &out};
}

static void end(void)
{
    buffer_fini(&out);
}

TestSuite(page, .init = begin, .fini = end);

static void expect_page(const char *text)
{
    struct bytes held = buffer_bytes(&out);

    cr_expect(bytes_equal_str(held, text), "%.*s", BYTES_ARG(held));
}

Test(page, writes_each_value_on_its_own_line)
{
    page_open(&page, NULL, '{');
    page_str(&page, "name", "a \"node\"");
    page_open(&page, "none", '[');
    page_close(&page, ']');
    page_open(&page, "list", '[');
    page_number(&page, NULL, 1);
    page_flag(&page, NULL, true);
    page_close(&page, ']');
    page_real(&page, "real", 2.5);
    page_close(&page, '}');
    expect_page("{\n"
                "  \"name\": \"a \\\"node\\\"\",\n"
                "  \"none\": [],\n"
                "  \"list\": [\n"
                "    1,\n"
                "    true\n"
                "  ],\n"
                "  \"real\": 2.5\n"
                "}");
}

Test(page, pastes_json_that_was_written_separately)
{
    struct buffer text;
    struct page apart = {.out = &text, .depth = 1, .is_apart = true};

    buffer_init(&text, 1000);
    page_open(&apart, NULL, '{');
    page_number(&apart, "a", 1);
    page_close(&apart, '}');
    page_open(&page, NULL, '[');
    page_paste(&page, buffer_bytes(&text));
    page_paste(&page, buffer_bytes(&text));
    page_close(&page, ']');
    expect_page("[\n  {\n    \"a\": 1\n  },\n  {\n    \"a\": 1\n  }\n]");
    buffer_fini(&text);
}

Test(page, writes_the_members_of_a_struct_by_a_table)
{
    struct record {
        uint64_t big;
        int64_t small;
        int64_t span;
        uint16_t port;
        char *text, *none;
        bool yes, no;
        char chars[4];
    } record = {UINT64_MAX, -1, 2 * (int64_t)SECOND, 4222, "t", NULL, true, false, "c"};
    static const struct page_field fields[] = {
        {"big", page_u64_at, offsetof(struct record, big)},
        {"small", page_i64_at, offsetof(struct record, small)},
        {"span", page_seconds_at, offsetof(struct record, span)},
        {"port", page_u16_at, offsetof(struct record, port)},
        {"text", page_str_at, offsetof(struct record, text)},
        {"none", page_str_at, offsetof(struct record, none)},
        {"none_if", page_str_if, offsetof(struct record, none)},
        {"text_if", page_str_if, offsetof(struct record, text)},
        {"yes", page_flag_at, offsetof(struct record, yes)},
        {"no", page_flag_at, offsetof(struct record, no)},
        {"chars", page_chars_at, offsetof(struct record, chars)},
    };

    page_fields(&page, fields, sizeof fields / sizeof fields[0], &record);
    expect_page(
        "\"big\": 18446744073709551615,\"small\": -1,\"span\": 2,\"port\": 4222,\"text\": \"t\","
        "\"none\": \"\",\"text_if\": \"t\",\"yes\": true,\"no\": false,\"chars\": \"c\"");
}

Test(page, uptime_starts_with_the_largest_unit)
{
    page_uptime(&page, NULL, 999999999);
    page_uptime(&page, NULL, 5 * SECOND);
    page_uptime(&page, NULL, 185 * SECOND);
    page_uptime(&page, NULL, 7385 * SECOND);
    page_uptime(&page, NULL, 86400 * SECOND);
    page_uptime(&page, NULL, (365 * 86400 + 2) * SECOND);
    expect_page("\"0s\",\"5s\",\"3m5s\",\"2h3m5s\",\"1d0h0m0s\",\"1y0d0h0m2s\"");
}

Test(page, durations_are_written_as_in_go)
{
    page_duration(&page, NULL, 177000);
    page_duration(&page, NULL, 1234500);
    page_duration(&page, NULL, 200666141);
    page_duration(&page, NULL, 2500000000);
    expect_page("\"177\xc2\xb5s\",\"1.2345ms\",\"200.666141ms\",\"2.5s\"");
}

Test(page, shard_times_are_written_as_wall_time)
{
    uint64_t at_ns = 5 * SECOND;

    page.wall_offset_ns = UINT64_C(1700000000) * SECOND;
    page_time_at(&page, NULL, &at_ns);
    expect_page("\"2023-11-14T22:13:25.000Z\"");
}
