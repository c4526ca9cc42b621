/* Indented JSON, and times as Go writes them. */
#include "lib/json/doc.h"

#include <criterion/criterion.h>
#include <stddef.h>

#define SECOND UINT64_C(1000000000)

static struct buffer out;
static struct doc doc;

static void begin(void)
{
    buffer_init(&out, 1 << 16);
    doc = (struct doc){.out = &out};
}

static void end(void)
{
    buffer_fini(&out);
}

TestSuite(doc, .init = begin, .fini = end);

static void expect_page(const char *text)
{
    struct bytes held = buffer_bytes(&out);

    cr_expect(bytes_equal_str(held, text), "%.*s", BYTES_ARG(held));
}

Test(doc, writes_each_value_on_its_own_line)
{
    doc_open(&doc, NULL, '{');
    doc_str(&doc, "name", "a \"node\"");
    doc_open(&doc, "none", '[');
    doc_close(&doc, ']');
    doc_open(&doc, "list", '[');
    doc_number(&doc, NULL, 1);
    doc_flag(&doc, NULL, true);
    doc_close(&doc, ']');
    doc_real(&doc, "real", 2.5);
    doc_close(&doc, '}');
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

Test(doc, pastes_json_that_was_written_separately)
{
    struct buffer text;
    struct doc apart = {.out = &text, .depth = 1, .is_apart = true};

    buffer_init(&text, 1000);
    doc_open(&apart, NULL, '{');
    doc_number(&apart, "a", 1);
    doc_close(&apart, '}');
    doc_open(&doc, NULL, '[');
    doc_paste(&doc, buffer_bytes(&text));
    doc_paste(&doc, buffer_bytes(&text));
    doc_close(&doc, ']');
    expect_page("[\n  {\n    \"a\": 1\n  },\n  {\n    \"a\": 1\n  }\n]");
    buffer_fini(&text);
}

Test(doc, writes_the_members_of_a_struct_by_a_table)
{
    struct record {
        uint64_t big;
        int64_t small;
        int64_t span;
        uint16_t port;
        char *text, *none;
        bool yes, no;
    } record = {UINT64_MAX, -1, 2 * (int64_t)SECOND, 4222, "t", NULL, true, false};
    static const struct doc_field fields[] = {
        {"big", doc_u64_at, offsetof(struct record, big)},
        {"small", doc_i64_at, offsetof(struct record, small)},
        {"span", doc_seconds_at, offsetof(struct record, span)},
        {"port", doc_u16_at, offsetof(struct record, port)},
        {"text", doc_str_at, offsetof(struct record, text)},
        {"none", doc_str_at, offsetof(struct record, none)},
        {"none_if", doc_str_if, offsetof(struct record, none)},
        {"text_if", doc_str_if, offsetof(struct record, text)},
        {"yes", doc_flag_at, offsetof(struct record, yes)},
        {"no", doc_flag_at, offsetof(struct record, no)},
    };

    doc_fields(&doc, fields, sizeof fields / sizeof fields[0], &record);
    expect_page(
        "\"big\": 18446744073709551615,\"small\": -1,\"span\": 2,\"port\": 4222,\"text\": \"t\","
        "\"none\": \"\",\"text_if\": \"t\",\"yes\": true,\"no\": false");
}

Test(doc, uptime_starts_with_the_largest_unit)
{
    doc_uptime(&doc, NULL, 999999999);
    doc_uptime(&doc, NULL, 5 * SECOND);
    doc_uptime(&doc, NULL, 185 * SECOND);
    doc_uptime(&doc, NULL, 7385 * SECOND);
    doc_uptime(&doc, NULL, 86400 * SECOND);
    doc_uptime(&doc, NULL, (365 * 86400 + 2) * SECOND);
    expect_page("\"0s\",\"5s\",\"3m5s\",\"2h3m5s\",\"1d0h0m0s\",\"1y0d0h0m2s\"");
}

Test(doc, durations_are_written_as_in_go)
{
    doc_duration(&doc, NULL, 177000);
    doc_duration(&doc, NULL, 1234500);
    doc_duration(&doc, NULL, 200666141);
    doc_duration(&doc, NULL, 2500000000);
    expect_page("\"177\xc2\xb5s\",\"1.2345ms\",\"200.666141ms\",\"2.5s\"");
}

Test(doc, shard_times_are_written_as_wall_time)
{
    uint64_t at_ns = 5 * SECOND;

    doc.wall_offset_ns = UINT64_C(1700000000) * SECOND;
    doc_time_at(&doc, NULL, &at_ns);
    expect_page("\"2023-11-14T22:13:25.000Z\"");
}
