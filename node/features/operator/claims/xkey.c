#include "node/features/operator/claims/xkey.h"

#include "lib/base/random.h"

#include <sodium.h>

#define VERSION "xkv1"
#define OVERHEAD (crypto_box_NONCEBYTES + crypto_box_MACBYTES)

void xkey_public(const uint8_t secret[NKEY_BYTES], char out[NKEY_TEXT_LEN + 1])
{
    uint8_t key[NKEY_BYTES];

    crypto_scalarmult_base(key, secret);
    nkey_encode(NKEY_CURVE, key, out);
}

bool xkey_seal(struct buffer *out, struct bytes plain, const uint8_t secret[NKEY_BYTES],
               const char *other)
{
    uint8_t key[NKEY_BYTES];
    uint8_t *nonce;

    buffer_put_str(out, VERSION);
    nonce = (uint8_t *)buffer_reserve(out, OVERHEAD + plain.len);
    if (nonce == NULL || !nkey_decode(NKEY_CURVE, bytes_of_str(other), key) ||
        !random_secure(nonce, crypto_box_NONCEBYTES) ||
        crypto_box_easy(nonce + crypto_box_NONCEBYTES, (const uint8_t *)plain.data, plain.len,
                        nonce, key, secret) != 0)
        return false;
    buffer_commit(out, OVERHEAD + plain.len);
    return true;
}

bool xkey_open(struct buffer *out, struct bytes sealed, const uint8_t secret[NKEY_BYTES],
               const char *other)
{
    bool has_text = bytes_skip(&sealed, VERSION) && sealed.len > OVERHEAD;
    uint8_t *plain = has_text ? (uint8_t *)buffer_reserve(out, sealed.len - OVERHEAD) : NULL;
    const uint8_t *nonce = (const uint8_t *)sealed.data;
    uint8_t key[NKEY_BYTES];

    if (plain == NULL || !nkey_decode(NKEY_CURVE, bytes_of_str(other), key) ||
        crypto_box_open_easy(plain, nonce + crypto_box_NONCEBYTES,
                             sealed.len - crypto_box_NONCEBYTES, nonce, key, secret) != 0)
        return false;
    buffer_commit(out, sealed.len - OVERHEAD);
    return true;
}
