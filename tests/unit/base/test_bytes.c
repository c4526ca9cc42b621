#include "lib/base/bytes.h"

#include "lib/base/random.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static struct bytes text(const char *s)
{
    return bytes_of_str(s);
}

Test(bytes, equal_compares_length_and_content)
{
    cr_expect(bytes_equal(text("orders"), text("orders")));
    cr_expect(bytes_equal_str(text("orders"), "orders"));
    cr_expect_not(bytes_equal(text("orders"), text("order")));
    cr_expect_not(bytes_equal(text("orders"), text("ordert")));
    cr_expect(bytes_equal(bytes_of("a\0b", 3), bytes_of("a\0b", 3)));
    cr_expect_not(bytes_equal(bytes_of("a\0b", 3), bytes_of("a\0c", 3)));
    cr_expect(bytes_equal((struct bytes){0}, text("")));
}

Test(bytes, start_with_accepts_only_whole_prefixes)
{
    cr_expect(bytes_start_with(text("_INBOX.x"), text("_INBOX.")));
    cr_expect(bytes_start_with(text("a"), text("a")));
    cr_expect(bytes_start_with(text("a"), text("")));
    cr_expect_not(bytes_start_with(text("_INBOX"), text("_INBOX.")));
    cr_expect_not(bytes_start_with(text("$INBOX.x"), text("_INBOX.")));
}

Test(bytes, after_returns_the_rest)
{
    cr_expect(bytes_equal_str(bytes_after(text("PUB a"), 4), "a"));
    cr_expect(bytes_equal_str(bytes_after(text("PUB a"), 0), "PUB a"));
    cr_expect_eq(bytes_after(text("PUB a"), 5).len, 0);
}

Test(bytes, skip_removes_a_prefix_or_nothing)
{
    struct bytes rest = text("_INBOX.x");

    cr_expect_not(bytes_skip(&rest, "_INBOX.x."));
    cr_expect_not(bytes_skip(&rest, "$SYS."));
    cr_expect(bytes_equal_str(rest, "_INBOX.x"));
    cr_expect(bytes_skip(&rest, "_INBOX."));
    cr_expect(bytes_equal_str(rest, "x"));
}

static bool read_number(const char *digits, uint64_t max, uint64_t *out)
{
    return bytes_to_u64(text(digits), max, out);
}

Test(bytes, to_u64_reads_numbers_up_to_the_maximum)
{
    uint64_t n = 1;

    cr_expect(read_number("0", 0, &n));
    cr_expect_eq(n, 0);
    cr_expect(read_number("1048576", 1048576, &n));
    cr_expect_eq(n, 1048576);
    cr_expect(read_number("007", 7, &n));
    cr_expect_eq(n, 7);
    cr_expect(read_number("18446744073709551615", UINT64_MAX, &n));
    cr_expect_eq(n, UINT64_MAX);
}

Test(bytes, to_u64_reads_any_byte_at_any_place_as_strtoull_does)
{
    for (size_t len = 1; len <= 22; len++) {
        for (size_t at = 0; at < len; at++) {
            for (int c = 1; c < 256; c++) {
                char digits[] = "0018446744073709551615";
                uint64_t expected;
                uint64_t n = 0;
                bool is_valid;

                digits[at] = (char)c;
                digits[len] = '\0';
                errno = 0;
                expected = strtoull(digits, nullptr, 10);
                is_valid = c >= '0' && c <= '9' && errno == 0;
                if (read_number(digits, UINT64_MAX, &n) != is_valid ||
                    n != (is_valid ? expected : 0))
                    cr_assert_fail("%s", digits);
            }
        }
    }
}

Test(bytes, to_u64_rejects_other_text_and_keeps_the_result)
{
    static const char *const invalid[] = {
        "",
        " ",
        "-1",
        "+1",
        " 1",
        "1 ",
        "1.0",
        "0x1",
        "1e3",
        "18446744073709551616",
        "99999999999999999999",
        "184467440737095516150",
    };
    uint64_t n = 42;

    for (size_t i = 0; i < sizeof invalid / sizeof invalid[0]; i++)
        cr_expect_not(read_number(invalid[i], UINT64_MAX, &n), "accepted \"%s\"", invalid[i]);
    cr_expect_not(read_number("11", 10, &n));
    cr_expect_not(read_number("10", 9, &n));
    cr_expect_not(read_number("1", 0, &n));
    cr_expect_eq(n, 42);
}

Test(bytes, to_u64_reads_what_put_u64_writes)
{
    static const uint64_t values[] = {
        0, 1, 9, 10, 99, 100, 4096, UINT32_MAX, UINT64_MAX - 1, UINT64_MAX};

    for (size_t i = 0; i < sizeof values / sizeof values[0]; i++) {
        char out[BYTES_U64_MAX];
        char expected[BYTES_U64_MAX + 1];
        size_t len = bytes_put_u64(out, values[i]);
        uint64_t back;

        snprintf(expected, sizeof expected, "%" PRIu64, values[i]);
        cr_expect(bytes_equal_str(bytes_of(out, len), expected));
        cr_expect(bytes_to_u64(bytes_of(out, len), UINT64_MAX, &back));
        cr_expect_eq(back, values[i]);
    }
}

Test(bytes, put_u64_writes_each_group_of_digits_as_printf_does)
{
    for (uint64_t group = 0; group < 10000; group++) {
        for (uint64_t value = group, round = 0; round < 4; round++, value = value * 10000 + group) {
            char out[BYTES_U64_MAX];
            char expected[BYTES_U64_MAX + 1];

            snprintf(expected, sizeof expected, "%" PRIu64, value);
            if (!bytes_equal_str(bytes_of(out, bytes_put_u64(out, value)), expected))
                cr_assert_fail("%s", expected);
        }
    }
}

Test(bytes, hash_depends_only_on_content)
{
    char copy[] = "orders.paid";

    cr_expect_eq(bytes_hash(text(copy)), bytes_hash(text("orders.paid")));
    cr_expect_neq(bytes_hash(text("orders.paid")), bytes_hash(text("orders.sent")));
    cr_expect_neq(bytes_hash(bytes_of("a", 1)), bytes_hash(bytes_of("a\0", 2)));
    cr_expect_eq(bytes_hash((struct bytes){0}), bytes_hash(text("")));
}

/* Names that have the same hash under one in 60 seeds of XXH3, from a client that does not know the seed. They differ
 * at two places. XXH3 multiplies each with a number that depends on the four bytes before it and on the seed. These are
 * chosen so that the numbers are often equal. Then the differences cancel. */
#define COLLIDING_NAMES 8 /* H to O */
static struct bytes colliding_name(unsigned i)
{
    static char name[840];

    memset(name, 'a', sizeof name);
    memcpy(name + 768, "qekk", 4);
    name[4] = (char)('H' + i);
    name[772] = (char)('O' - i);
    return bytes_of(name, sizeof name);
}

Test(bytes, names_that_collide_under_many_seeds_do_not_collide_under_secrets)
{
    struct random random;
    unsigned colliding_seeds = 0;

    random_init(&random, 1);
    for (int round = 0; round < 1000; round++) {
        uint64_t secret[BYTES_HASH_SECRET_BYTES / sizeof(uint64_t)];
        bool collide = true;
        uint32_t first;

        for (size_t i = 0; i < sizeof secret / sizeof secret[0]; i++)
            secret[i] = random_next(&random);
        bytes_hash_set_secret(secret);
        first = bytes_hash(colliding_name(0));
        for (unsigned i = 1; i < COLLIDING_NAMES; i++) {
            cr_assert_neq(bytes_hash(colliding_name(i)), first);
            collide = collide && bytes_digest(colliding_name(i), secret[0]) ==
                                     bytes_digest(colliding_name(0), secret[0]);
        }
        colliding_seeds += collide;
    }
    cr_expect_gt(colliding_seeds, 5, "the names are no longer suitable for this test");
}

Test(bytes, dup_returns_an_independent_terminated_copy)
{
    char original[] = "orders";
    char *copy = bytes_dup(bytes_of(original, 5));
    char *empty = bytes_dup((struct bytes){0});

    original[0] = 'X';
    cr_expect_str_eq(copy, "order");
    cr_expect_str_eq(empty, "");
    free(copy);
    free(empty);
}

Test(bytes, equal_nocase_ignores_case_but_not_length)
{
    cr_expect(bytes_equal_nocase(bytes_of_str("Upgrade"), "uPGRADE"));
    cr_expect(bytes_equal_nocase(bytes_of_str(""), ""));
    cr_expect_not(bytes_equal_nocase(bytes_of_str("Upgrade"), "Upgrades"));
    cr_expect_not(bytes_equal_nocase(bytes_of_str("Upgrades"), "Upgrade"));
}
