#include "lib/base/base64.h"

#include <criterion/criterion.h>

/* RFC 4648, section 10 */
Test(base64, encodes_and_decodes_each_length)
{
    static const char *const texts[] = {"",         "Zg==",     "Zm8=",    "Zm9v",
                                        "Zm9vYg==", "Zm9vYmE=", "Zm9vYmFy"};

    cr_assert_null(base64_prepare());
    for (size_t len = 0; len < sizeof texts / sizeof texts[0]; len++) {
        struct buffer out = {.max = 100};

        base64_encode(bytes_of("foobar", len), &out);
        cr_expect(bytes_equal_str(buffer_bytes(&out), texts[len]));
        buffer_fini(&out);
        cr_expect(base64_decode(bytes_of_str(texts[len]), &out));
        cr_expect(bytes_equal(buffer_bytes(&out), bytes_of("foobar", len)));
        buffer_fini(&out);
    }
}

Test(base64, invalid_text_is_refused)
{
    static const char *const texts[] = {
        "Zg",       "Zg=",  "Z===",     "====", "Zg==Zg==", "Z=g=",         "Zm9v    ", "    Zm9v",
        "    Zg==", "Zm 9", "Zm9v----", "Zm_v", "Zm9\xe9",  "Zm9v\r\n\r\n", "Zm\\/"};
    struct buffer out = {.max = 100};

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        cr_expect(!base64_decode(bytes_of_str(texts[i]), &out) && out.len == 0, "%s", texts[i]);
    buffer_fini(&out);
}
