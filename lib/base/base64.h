/* base64: encodes and decodes payloads (RFC 4648, section 4, with padding).
 *
 * This is libcrypto's code, which is ten times as fast as libsodium's, but whose time depends on the data. So use
 * libsodium for secrets.
 *
 * Threads    One for each buffer, which also keeps errors.
 * Limits     Less than 1 GiB at a time. */
#ifndef NATTER_LIB_BASE_BASE64_H
#define NATTER_LIB_BASE_BASE64_H

#include "lib/base/buffer.h"

/* Loads the library, and returns nullptr, or why it cannot. The other functions would then only fail their buffer, so a
 * server calls this when it reads its configuration. */
const char *base64_prepare(void);

/* Appends <data> as text. */
void base64_encode(struct bytes data, struct buffer *out);

/* Appends the bytes that <text> stands for. Appends nothing and returns false if it is invalid, or has blanks. */
bool base64_decode(struct bytes text, struct buffer *out);

#endif
