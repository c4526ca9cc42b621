#include "lib/nats/headers.h"

#include <criterion/criterion.h>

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
