/* xkey: encrypts a message from one X key to another, as the library nats-io/nkeys does.
 *
 * A sealed message is "xkv1", a nonce of 24 bytes, and a box of NaCl. Only the two key holders can read or make it.
 *
 * Threads    Any.
 * Cost       About 60 microseconds for each function. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_CLAIMS_XKEY_H
#define NATTER_NODE_FEATURES_OPERATOR_CLAIMS_XKEY_H

#include "lib/base/buffer.h"
#include "lib/nats/nkey.h"

/* Writes the public key ("X...") for a <secret> of random bytes, or from nkey_decode_seed(). */
void xkey_public(const uint8_t secret[NKEY_BYTES], char out[NKEY_TEXT_LEN + 1]);

/* These append to <out>. <other> is the public key of the other side. False if that is no X key, if <out> fails, or if
 * the message was not sealed with these two keys. */
bool xkey_seal(struct buffer *out, struct bytes plain, const uint8_t secret[NKEY_BYTES],
               const char *other);
bool xkey_open(struct buffer *out, struct bytes sealed, const uint8_t secret[NKEY_BYTES],
               const char *other);

#endif
