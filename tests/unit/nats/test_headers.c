#include "lib/nats/headers.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

/* Messages contain this size: "HMSG reply sid 16 16". */
Test(headers, no_responders_has_sixteen_bytes)
{
    cr_expect_eq(HEADERS_NO_RESPONDERS_LEN, 16);
    cr_expect_str_eq(HEADERS_NO_RESPONDERS, "NATS/1.0 503\r\n\r\n");
}

Test(headers, mention_finds_a_name_in_any_case_up_to_the_edges)
{
    cr_expect(headers_mention(bytes_of_str("ab-c"), "AB-C"));
    cr_expect(headers_mention(bytes_of_str("--a-ab-ab-C"), "ab-c"));
    cr_expect_not(headers_mention(bytes_of_str("b-c ab-"), "ab-c"));
}

Test(headers, mention_finds_a_name_at_each_offset_of_blocks_of_each_length)
{
    const struct bytes name = bytes_of_str("nATS-mSG-iD");
    char text[80];

    for (size_t len = name.len; len <= sizeof text; len++) {
        for (size_t at = 0; at + name.len <= len; at++) {
            memset(text, 'x', sizeof text);
            memcpy(text + at, name.data, name.len);
            cr_assert(headers_mention(bytes_of(text, len), MESSAGE_ID_HEADER));
            cr_assert_not(headers_mention(bytes_of(text, at + name.len - 1), MESSAGE_ID_HEADER));
        }
    }
}

Test(headers, cleaned_block_is_never_longer)
{
    static const char *const dropped[] = {"A-A", "B-B", NULL};
    static const char *const rows[][2] = {
        {"NATS/1.0\r\nb-b: 1\r\nc: 2\r\n\r\n", "NATS/1.0\r\nc: 2\r\n\r\n"},
        {"NATS/1.0\r\nb-b: 1\r\na-a: 2\r\n\r\n", "NATS/1.0\r\n\r\n"},
        {"NATS/1.0\nc:\nd:\n\n", "NATS/1.0\r\n\r\n"},
        {"x", ""},
    };
    char out[100];

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        size_t len = headers_clean(bytes_of_str(rows[i][0]), dropped, out);

        cr_expect(bytes_equal_str(bytes_of(out, len), rows[i][1]), "row %zu", i);
    }
}

Test(headers, first_of_several_names_is_found_at_each_offset)
{
    static const char *const names[] = {"Late-Name", "A-b", NULL};
    char text[100];

    for (size_t at = 0; at + 13 <= sizeof text; at++) {
        memset(text, 'a', sizeof text);
        snprintf(text + at, 13, "a-BLATE-NAME");
        cr_expect_eq(headers_find(bytes_of(text, sizeof text), names), at);
        cr_expect_eq(headers_find(bytes_of(text, at + 2), names), at + 2, "it is cut off");
    }
    cr_expect_not(headers_mention(bytes_of_str("a\rb"), "A-b"), "only letters have a case");
}

static char block[1 << 20];
static char copy[2 * sizeof block + 100];

/* Returns a block with <count> times <line>, followed by <last>. */
static struct bytes repeat(char *out, const char *line, size_t count, const char *last)
{
    char *at = mempcpy(out, "NATS/1.0\r\n", 10);

    for (size_t i = 0; i < count; i++)
        at = mempcpy(at, line, strlen(line));
    at = mempcpy(mempcpy(at, last, strlen(last)), "\r\n", 2);
    return bytes_of(out, (size_t)(at - out));
}

static struct bytes rewrite(struct bytes text)
{
    struct headers_change change = {(const struct headers_field[]){{0}},
                                    (const char *const[]){"X-Y", NULL}};

    return bytes_of(copy, (size_t)(headers_rewrite(text, &change, copy) - copy));
}

Test(headers, odd_line_is_repaired_after_any_number_of_sound_ones)
{
    static const char *const rows[][2] = {
        {"no colon\r\nb: 1234567\r\n", "b: 1234567\r\n"},
        {"b: 1\nc: 1234567\r\n", "b: 1\r\nc: 1234567\r\n"},
        {"b: 1\r\n c: 1234567\r\n", "b: 1 c: 1234567\r\n"},
        {"x-y: 1\r\n more: 2\r\nb: x-y\r\n", "b: x-y\r\n"},
        {"\r\nb: 1234567\r\n", ""},
    };
    static const size_t counts[] = {0, 1, 2, 3, 4, 5, 6, 7, 8, 200000};
    static char expected[sizeof block];

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        for (size_t n = 0; n < sizeof counts / sizeof counts[0]; n++) {
            cr_expect(bytes_equal(rewrite(repeat(block, "a:b\r\n", counts[n], rows[i][0])),
                                  repeat(expected, "a:b\r\n", counts[n], rows[i][1])),
                      "row %zu after %zu lines", i, counts[n]);
        }
    }
}

Test(headers, copy_ends_after_very_many_odd_lines)
{
    cr_expect(bytes_equal_str(rewrite(repeat(block, "a\r\n", 500, "b: 1\r\n")),
                              "NATS/1.0\r\nb: 1\r\n\r\n"));
    cr_expect(
        bytes_equal_str(rewrite(repeat(block, "a\r\n", 340000, "b: 1\r\n")), "NATS/1.0\r\n\r\n"));
}

static enum headers_verdict check_in_heap(struct bytes checked)
{
    char *exact = malloc(checked.len +
                         (checked.len == 0)); /* so that a sanitizer sees a read beyond its end */
    enum headers_verdict verdict;

    verdict = headers_check(bytes_of(memcpy(exact, checked.data, checked.len), checked.len));
    free(exact);
    return verdict;
}

Test(headers, check_follows_the_grammar)
{
    static const struct {
        const char *block;
        enum headers_verdict verdict;
    } rows[] = {
        {"NATS/1.0\r\n\r\n", HEADERS_VALID},
        {"NATS/1.0 503\r\n\r\n", HEADERS_VALID},
        {"NATS/1.0 100 Idle Heartbeat\r\na:\r\nb: \r\na:b:c\r\n\r\n", HEADERS_VALID},
        {"NATS/1.0\r\nA: Nats-Trace-Dest: x\r\nNats-Trace-Dests: x\r\n\r\n", HEADERS_VALID},
        {"NATS/1.0\r\nA: b\r\nNats-Trace-Dest: x\r\n\r\n", HEADERS_TRACED},
        {"NATS/1.0\r\nNats-Trace-Dest: x\r\nA b: c\r\n\r\n", HEADERS_MALFORMED},
        {"", HEADERS_MALFORMED},
        {"NATS/1.0\r\n", HEADERS_MALFORMED},
        {"NATS/1.1\r\n\r\n", HEADERS_MALFORMED},
        {"NATS/1.00\r\n\r\n", HEADERS_MALFORMED},
        {"NATS/1.0 \r\n\r\n", HEADERS_MALFORMED},
        {"NATS/1.0 41\r\n\r\n", HEADERS_MALFORMED},
        {"NATS/1.0 4040\r\n\r\n", HEADERS_MALFORMED},
        {"NATS/1.0 404 a\nb\r\n\r\n", HEADERS_MALFORMED},
        {"NATS/1.0\r\n\r\n\r\n", HEADERS_MALFORMED},
        {"NATS/1.0\r\na\r\n\r\n", HEADERS_MALFORMED},
        {"NATS/1.0\r\n: a\r\n\r\n", HEADERS_MALFORMED},
        {"NATS/1.0\r\na: b\r\n c: d\r\n\r\n", HEADERS_MALFORMED},
        {"NATS/1.0\r\na: b\r\r\n\r\n", HEADERS_MALFORMED},
        {"NATS/1.0\r\na: b\r\n\r\nc: d\r\n\r\n", HEADERS_MALFORMED},
        {"NATS/1.0\na: b\n\n", HEADERS_MALFORMED},
    };

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        cr_expect_eq(check_in_heap(bytes_of_str(rows[i].block)), rows[i].verdict, "row %zu", i);
}

Test(headers, check_judges_each_byte_at_each_place_of_a_name_and_a_value)
{
    for (int len = 2; len <= 20; len++) {
        for (int at = 1; at < len; at++) {
            for (int byte = 0; byte <= UINT8_MAX; byte++) {
                char checked[64];
                size_t size =
                    (size_t)snprintf(checked, sizeof checked, "NATS/1.0\r\n%0*d:\r\n\r\n", len, 0);

                checked[10 + at] = (char)byte; /* a colon only ends the name earlier */
                cr_assert_eq(check_in_heap(bytes_of(checked, size)) == HEADERS_VALID,
                             byte > ' ' && byte <= '~');
                size =
                    (size_t)snprintf(checked, sizeof checked, "NATS/1.0\r\na:%0*d\r\n\r\n", len, 0);
                checked[12 + at] = (char)byte;
                cr_assert_eq(check_in_heap(bytes_of(checked, size)) == HEADERS_VALID,
                             byte != '\r' && byte != '\n');
            }
        }
    }
}
