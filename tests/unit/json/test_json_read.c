#include "lib/json/read.h"

#include <criterion/criterion.h>
#include <stdlib.h>

static void *no_memory(size_t size)
{
    (void)size;
    return NULL;
}

Test(json_read, syntax_error_is_not_reported_as_out_of_memory)
{
    bool lacks_memory = true;

    cr_expect_null(json_read_with(bytes_of_str("{"), 0, &lacks_memory));
    cr_expect_not(lacks_memory);
    cr_expect_null(json_read_with(bytes_of(NULL, 0), 0, &lacks_memory));
    cr_expect_not(lacks_memory);
    json_set_alloc_funcs(no_memory, free);
    cr_expect_null(json_read_with(bytes_of_str("{}"), 0, &lacks_memory));
    cr_expect(lacks_memory);
}

Test(json_read, member_of_another_type_counts_as_missing)
{
    json_t *object = json_read(bytes_of_str("{\"text\":\"a\\u0000b\",\"number\":-2}"));

    cr_expect_str_eq(json_read_text(object, "text"), "a");
    cr_expect_str_eq(json_read_text(object, "number"), "");
    cr_expect_null(json_read_text_or_null(object, "number"));
    cr_expect_eq(json_read_signed(object, "number"), -2);
    cr_expect_eq(json_read_number(object, "number"), 0);
    cr_expect_eq(json_read_signed(object, "text"), 0);
    cr_expect_str_eq(json_read_text(NULL, "text"), "");
    json_decref(object);
}

Test(json_read, reads_times_of_all_zones)
{
    const uint64_t ns = UINT64_C(1796079326000000000);

    cr_expect_eq(json_parse_time_ns("2026-11-30T22:55:26.1239999Z"), ns + 123999900);
    cr_expect_eq(json_parse_time_ns("2026-11-30T23:55:26+01:00"), ns);
    cr_expect_eq(json_parse_time_ns("2026-11-30T17:25:26.5-05:30"), ns + 500000000);
}

Test(json_read, invalid_time_is_zero)
{
    const char *const mistakes[] = {"",
                                    "yesterday",
                                    "2026-11-30",
                                    "2026-11-30 22:55:26Z",
                                    "2026-13-30T22:55:26Z",
                                    "2026-11-32T22:55:26Z",
                                    "2026-11-30T24:55:26Z",
                                    "+026-11-30T22:55:26Z"};

    for (size_t i = 0; i < sizeof mistakes / sizeof mistakes[0]; i++)
        cr_expect_eq(json_parse_time_ns(mistakes[i]), 0, "'%s'", mistakes[i]);
}
