/* jwt_keys: a set of keys that check the signatures of tokens.
 *
 * The algorithms are HS, RS, PS and ES with 256, 384 or 512 (RFC 7518), and EdDSA (RFC 8037). Each works with one type
 * of key or one curve, so a token cannot have a public key used as a secret. A JWK with "alg" allows only that
 * algorithm. Keys and addresses in the header of a token (jwk, jku, x5u, x5c) are ignored.
 *
 * Ownership  Counted references.
 * Threads    Constant once read. Any thread may verify, and take or drop a reference.
 * Cost       For each key: microseconds for a secret, 1 to 2 ms for P-384 and P-521, and about 0.1 ms for the others.
 *            Only public keys load libcrypto.
 * Limits     JWT_KEYS_MAX, JWT_KEYS_TRIED_MAX, JWT_KEYS_BYTES_MAX. */
#ifndef NATTER_LIB_JWT_JWT_KEYS_H
#define NATTER_LIB_JWT_JWT_KEYS_H

#include "lib/jwt/jwt.h"

#define JWT_KEYS_MAX 100
#define JWT_KEYS_TRIED_MAX 8 /* for one token; also the most secrets or PEM keys in a set */
#define JWT_KEYS_BYTES_MAX (256u << 10)

enum jwt_keys_format {
    JWT_KEYS_SECRETS, /* one on each line, of at least 32 bytes. Lines end with LF or CR LF */
    JWT_KEYS_PEM,     /* "PUBLIC KEY" blocks: RSA (2048 to 8192 bits), P-256/384/521, Ed25519 */
    /* A set of such keys, or a single one (RFC 7517), or an object that maps their ids to certificates in PEM. Keys of
     * other kinds, and invalid ones, are skipped. */
    JWT_KEYS_JWKS
};

struct jwt_keys;

/* Returns a set with one reference and at least one usable key. Otherwise returns NULL, and sets *reason to a text
 * that is valid until the thread's next call of a function here. */
struct jwt_keys *jwt_keys_parse(enum jwt_keys_format format, struct bytes text,
                                const char **reason);

/* The same for the content of a file. This is the only function here that does I/O. */
struct jwt_keys *jwt_keys_read_file(enum jwt_keys_format format, const char *path,
                                    const char **reason);

void jwt_keys_unref(struct jwt_keys *keys); /* accepts NULL */

/* For a pointer that threads share, and that may be NULL. The first returns a new reference to its keys. The second
 * takes over the caller's reference to <fresh>, and drops that to the keys before. Both hold a lock for a moment. */
struct jwt_keys *jwt_keys_take(struct jwt_keys *const *slot);
void jwt_keys_replace(struct jwt_keys **slot, struct jwt_keys *fresh);

/* Returns a set of JWT_KEYS_JWKS as one line, which lives as long as the keys. "" for other formats and NULL. */
const char *jwt_keys_json(const struct jwt_keys *keys);

/* Names the next key that is skipped, and the reason, in a text like that of jwt_keys_parse(). Begin with a *position
 * of 0. Returns NULL after the last one, and for NULL. */
const char *jwt_keys_next_skipped(const struct jwt_keys *keys, size_t *position);

/* The number of usable keys; 0 for NULL. */
size_t jwt_keys_count(const struct jwt_keys *keys);

/* Checks the header and the signature of a parsed token. Tries the keys with the token's "kid". A key or a token
 * without one fits all. NULL is a set without keys. Returns JWT_OK, JWT_MALFORMED, or JWT_UNSIGNED to
 * JWT_BAD_SIGNATURE. With JWT_OK, *signer is the *fingerprint* of the key, which does not depend on its format or id.
 * */
enum jwt_result jwt_keys_find_signer(const struct jwt_keys *keys, const struct jwt *jwt,
                                     uint64_t *signer);

static inline enum jwt_result jwt_keys_verify(const struct jwt_keys *keys, const struct jwt *jwt)
{
    return jwt_keys_find_signer(keys, jwt, &(uint64_t){});
}

/* Whether <keys> has a usable key with this fingerprint, and whether it has all usable keys of <others>. */
bool jwt_keys_have(const struct jwt_keys *keys, uint64_t fingerprint);
bool jwt_keys_have_all(const struct jwt_keys *keys, const struct jwt_keys *others);

#endif
