/* json_plain: copies the bytes that are the same in a JSON string and in its text. For put.c and scan.c, through which
 * each payload of the HTTP API passes. */
#ifndef NATTER_LIB_JSON_PLAIN_H
#define NATTER_LIB_JSON_PLAIN_H

#include "lib/base/bytes.h"

#include <endian.h>

#define JSON_PLAIN_BYTES_MAX ((size_t)16)

/* Moves the plain bytes at the front of *text to *out, but JSON_PLAIN_BYTES_MAX at most, for which it needs room. Bytes
 * above 127 are plain only if the caller has checked that the text <is_utf8>. Returns whether it has stopped at a byte
 * that is not plain. */
static inline bool json_copy_plain(struct bytes *text, bool is_utf8, char **out)
{
    typedef int8_t block [[gnu::vector_size(JSON_PLAIN_BYTES_MAX)]];
    int8_t plain_below = is_utf8 ? 0 : INT8_MIN; /* the bytes above 127 are negative */
    size_t len = 0;

    if (text->len >= sizeof(block)) {
        uint64_t halves[2];
        block b;

        memcpy(&b, text->data, sizeof b);
        memcpy(*out, &b, sizeof b);
        b = ((b < ' ') ^ (b < plain_below)) | (b == 0x7f) | (b == '"') | (b == '\\');
        memcpy(halves, &b, sizeof halves);
        len = halves[0] != 0   ? (size_t)__builtin_ctzll(le64toh(halves[0])) / 8
              : halves[1] != 0 ? (size_t)__builtin_ctzll(le64toh(halves[1])) / 8 + 8
                               : sizeof b;
    } else {
        for (; len < text->len; len++) {
            int8_t c = (int8_t)text->data[len];

            if ((c < ' ' && c >= plain_below) || c == 0x7f || c == '"' || c == '\\')
                break;
            (*out)[len] = (char)c;
        }
    }
    *text = bytes_after(*text, len);
    *out += len;
    return len < sizeof(block) && text->len > 0;
}

#endif
