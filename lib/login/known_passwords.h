/* known_passwords: remembers which passwords have fitted their bcrypt hash, so that each one is checked once.
 *
 *     known_passwords_digest(&known, hash, given, &digest);
 *     is_right = known_passwords_has(&known, &digest) || password_fits_hash(hash, given);
 *     if (is_right) known_passwords_add(&known, &digest);
 *
 * It keeps a digest of the hash and the password together, made with a random key. So a changed hash needs a new check,
 * and a wrong password always does. Equal digests say nothing to a client, which does not know the key. But with the
 * whole memory of the process, somebody can try passwords against a digest much faster than against the hash. Therefore
 * clear it when the hashes may have changed, and keep the memory out of core files (lib/base/secret.h).
 *
 * Threads    The caller does the locking. known_passwords_digest() needs none.
 * Limits     KNOWN_PASSWORDS_MAX digests. There is one for each user who has logged in; beyond that, all are
 *            forgotten. */
#ifndef NATTER_LIB_LOGIN_KNOWN_PASSWORDS_H
#define NATTER_LIB_LOGIN_KNOWN_PASSWORDS_H

#include "lib/base/table.h"

#define KNOWN_PASSWORDS_MAX 100000
#define PASSWORD_DIGEST_BYTES 32

struct password_digest {
    uint8_t of_hash[PASSWORD_DIGEST_BYTES];
    uint8_t of_both[PASSWORD_DIGEST_BYTES]; /* the hash and the password */
};

struct known_passwords {
    struct table digests; /* struct password_digest */
    uint8_t key[PASSWORD_DIGEST_BYTES];
    bool has_key;
};

/* Without secure random numbers it remembers nothing. */
void known_passwords_init(struct known_passwords *known);
void known_passwords_fini(struct known_passwords *known);

/* Writes the digest of a password that is compared with <hash>. */
void known_passwords_digest(const struct known_passwords *known, const char *hash,
                            const char *given, struct password_digest *out);

bool known_passwords_has(const struct known_passwords *known, const struct password_digest *digest);

/* Whether any password is known for the hash of <digest>. All other passwords are then certainly wrong. */
bool known_passwords_has_hash(const struct known_passwords *known,
                              const struct password_digest *digest);

/* Remembers a password that has fitted its hash. Does nothing when out of memory. */
void known_passwords_add(struct known_passwords *known, const struct password_digest *digest);

/* Forgets all of them. */
void known_passwords_clear(struct known_passwords *known);

#endif
