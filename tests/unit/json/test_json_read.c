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
