#include "lib/base/buffer.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct buffer buffer;

static void init_test_buffer(void)
{
    buffer_init(&buffer, 1000);
}

static void free_test_buffer(void)
{
    buffer_check(&buffer);
    buffer_fini(&buffer);
}

TestSuite(buffer, .init = init_test_buffer, .fini = free_test_buffer);

static void expect_content(const char *text)
{
    struct bytes held = buffer_bytes(&buffer);

    buffer_check(&buffer);
    cr_expect(bytes_equal_str(held, text), "content is \"%.*s\"", BYTES_ARG(held));
}

static void put_repeated(char c, size_t times)
{
    for (size_t i = 0; i < times; i++)
        buffer_put(&buffer, bytes_of(&c, 1));
}

Test(buffer, put_functions_append_in_order)
{
    expect_content("");
    buffer_put_str(&buffer, "MSG ");
    buffer_put_u64(&buffer, 42);
    buffer_printf(&buffer, " %s-%d", "a", 7);
    buffer_put(&buffer, bytes_of("!!", 1));
    expect_content("MSG 42 a-7!");
}

Test(buffer, caller_fills_reserved_space)
{
    char *room = buffer_reserve(&buffer, 600);

    cr_assert_not_null(room);
    memcpy(room, "abc", 3);
    buffer_commit(&buffer, 3);
    expect_content("abc");
}

Test(buffer, taking_bytes_makes_room)
{
    for (int i = 0; i < 1000; i++) {
        char text[32];

        snprintf(text, sizeof text, "%030d", i);
        buffer_put_str(&buffer, text);
        if (i % 20 == 19) { /* 600 bytes: more than half of the limit */
            buffer_check(&buffer);
            buffer_take(&buffer, 600 - 30);
            expect_content(text);
            buffer_take(&buffer, 30);
        }
    }
    cr_expect_null(buffer.data, "an empty buffer has no memory");
    cr_expect_not(buffer.has_failed);
}

Test(buffer, exceeding_the_limit_fails_until_fini)
{
    put_repeated('a', 999);
    cr_expect_not(buffer.has_failed);
    buffer_put_str(&buffer, "bc");
    cr_expect(buffer.has_failed);
    buffer_put_str(&buffer, "d");
    cr_expect_eq(buffer_bytes(&buffer).len, 999, "the content is kept, nothing is added");
    cr_expect_null(buffer_reserve(&buffer, 1));
    buffer_fini(&buffer);
    buffer_put_str(&buffer, "again");
    expect_content("again");
}

Test(buffer, empty_input_changes_nothing)
{
    buffer_put(&buffer, bytes_of(NULL, 0));
    buffer_printf(&buffer, "%s", "");
    buffer_take(&buffer, 0);
    expect_content("");
    cr_expect_not(buffer.has_failed);
}

Test(buffer, format_keeps_each_byte_of_its_texts)
{
    BUFFER_FORMAT(&buffer, "A % %%.", bytes_of("a\0b", 3), bytes_of(NULL, 0), bytes_of_str("%"));
    cr_expect(bytes_equal(buffer_bytes(&buffer), bytes_of("A a\0b %.", 8)));
}
