/* fuzz_json: any bytes as a payload on its way into a JSON string or base64, and as such a text on its way back.
 *
 * natter's writers and readers must agree with jansson and libsodium. */
#include "lib/base/base64.h"
#include "lib/json/put.h"
#include "lib/json/scan.h"

#include <assert.h>
#include <jansson.h>
#include <sodium.h>

constexpr size_t INPUT_MAX = 4096;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static json_t *load(struct bytes text)
{
    return json_loadb(text.data, text.len, JSON_DECODE_ANY | JSON_ALLOW_NUL, nullptr);
}

static struct bytes text_of(const json_t *string)
{
    return bytes_of(json_string_value(string), json_string_length(string));
}

/* <json> begins and ends with a quote. */
static void check_reading(struct bytes json)
{
    json_auto_t *expected = load(json);
    struct buffer text = {.max = SIZE_MAX / 2};
    bool is_valid = json_scan_string(json, &text);
    char room[20];
    struct bytes beginning = json_scan_text(json, room, sizeof room);

    assert(is_valid == (expected != nullptr));
    assert(is_valid ? bytes_equal(buffer_bytes(&text), text_of(expected)) : text.len == 0);
    assert(!is_valid || bytes_start_with(text_of(expected), beginning));
    buffer_fini(&text);
}

static void check_writing(struct bytes text)
{
    json_auto_t *expected = json_stringn(text.data, text.len); /* nullptr unless it is UTF-8 */
    json_auto_t *written = nullptr;
    struct buffer json = {.max = SIZE_MAX / 2};
    struct buffer exact = {.max = SIZE_MAX / 2};
    bool is_utf8 = json_put_if_utf8(&exact, nullptr, text);

    json_put_text(&json, nullptr, text);
    written = load(buffer_bytes(&json));
    assert(json_is_string(written) && is_utf8 == (expected != nullptr));
    assert(!is_utf8 || json_equal(written, expected));
    assert(is_utf8 ? bytes_equal(buffer_bytes(&exact), buffer_bytes(&json)) : exact.len == 0);
    check_reading(buffer_bytes(&json));
    buffer_fini(&json);
    buffer_fini(&exact);
}

static void check_encoding(struct bytes data)
{
    static char expected[sodium_base64_ENCODED_LEN(INPUT_MAX, sodium_base64_VARIANT_ORIGINAL)];
    struct buffer json = {.max = SIZE_MAX / 2};
    struct buffer decoded = {.max = SIZE_MAX / 2};
    json_auto_t *written = nullptr;
    bool is_valid;

    sodium_bin2base64(expected, sizeof expected, (const unsigned char *)data.data, data.len,
                      sodium_base64_VARIANT_ORIGINAL);
    json_put_base64(&json, nullptr, data);
    written = load(buffer_bytes(&json));
    assert(json_is_string(written) && bytes_equal_str(text_of(written), expected));
    is_valid = base64_decode(text_of(written), &decoded);
    assert(is_valid && bytes_equal(buffer_bytes(&decoded), data));
    buffer_fini(&json);
    buffer_fini(&decoded);
}

/* An accepted text is the encoding of its result, except for unused bits in its last digit. */
static void check_decoding(struct bytes text)
{
    struct buffer decoded = {.max = SIZE_MAX / 2};
    struct buffer again = {.max = SIZE_MAX / 2};

    if (base64_decode(text, &decoded)) {
        size_t last = decoded.len / 3 * 4 + decoded.len % 3;

        base64_encode(buffer_bytes(&decoded), &again);
        assert(again.len == text.len);
        for (size_t i = 0; i < text.len; i++)
            assert(again.data[i] == text.data[i] || (i == last && text.data[i] > ' '));
    } else {
        assert(decoded.len == 0);
    }
    buffer_fini(&decoded);
    buffer_fini(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes input = bytes_of((const char *)data, size);

    if (size > INPUT_MAX)
        return 0;
    check_writing(input);
    check_encoding(input);
    check_decoding(input);
    if (size >= 2 && data[0] == '"' && data[size - 1] == '"')
        check_reading(input);
    return 0;
}
