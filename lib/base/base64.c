#include "lib/base/base64.h"

#include "lib/base/libcrypto.h"

const char *base64_prepare(void)
{
    return libcrypto_load();
}

/* libcrypto counts in int. */
static unsigned char *reserve_for_libcrypto(struct buffer *out, size_t len)
{
    out->has_failed |= len > INT_MAX || libcrypto_load() != nullptr;
    return (unsigned char *)buffer_reserve(out, len);
}

void base64_encode(struct bytes data, struct buffer *out)
{
    unsigned char *room = reserve_for_libcrypto(out, (data.len + 2) / 3 * 4 + 1); /* with a NUL */

    if (room != nullptr)
        buffer_commit(out, (size_t)libcrypto.EVP_EncodeBlock(room, (const unsigned char *)data.data,
                                                             (int)data.len));
}

bool base64_decode(struct bytes text, struct buffer *out)
{
    size_t padding = bytes_end_with(text, "==") ? 2 : bytes_end_with(text, "=") ? 1 : 0;
    unsigned char *room;
    size_t len;

    if (text.len == 0)
        return true;
    /* libcrypto takes '=' for a zero anywhere, and counts the padding as data. It skips blanks at both ends, which
     * makes its result too short. */
    if (text.len % 4 != 0 || memchr(text.data, '=', text.len - padding) != nullptr)
        return false;
    len = text.len / 4 * 3 - padding;
    room = reserve_for_libcrypto(out, text.len);
    if (room == nullptr)
        return true;
    if (libcrypto.EVP_DecodeBlock(room, (const unsigned char *)text.data, (int)text.len) < (int)len)
        return false;
    buffer_commit(out, len);
    return true;
}
