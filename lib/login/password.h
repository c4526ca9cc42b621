/* password: checks a password against the configured one, which may be a bcrypt hash.
 *
 * bcrypt hashes ("$2a$11$...") are slow by design: checking one takes milliseconds to seconds. Never do it on
 * a shard's thread.
 *
 * Threads    Any. Only password_fits_hash() and password_make_hash() allocate. */
#ifndef NATTER_LIB_LOGIN_PASSWORD_H
#define NATTER_LIB_LOGIN_PASSWORD_H

#include <stdbool.h>

#define PASSWORD_HASH_SIZE 61 /* of a bcrypt hash, with the NUL */
#define PASSWORD_BYTES_MAX 72 /* bcrypt ignores further ones */
#define PASSWORD_COST_MIN 4
#define PASSWORD_COST_MAX 31

/* Whether a configured password or token is a bcrypt hash: "$2a$", "$2b$", "$2x$" or "$2y$", two digits and "$". */
bool password_is_hash(const char *configured);

/* Whether the hash is damaged, so that no password matches it. */
bool password_is_damaged(const char *configured);

/* Writes a hash that no password matches, and that takes as long to check as <hash>. Unknown users are checked against
 * it, so that the time does not show which users exist. */
void password_make_decoy(const char *hash, char out[PASSWORD_HASH_SIZE]);

/* Whether <given> matches the hash. Also false if memory runs out or the hash is damaged. Slow. */
bool password_fits_hash(const char *hash, const char *given);

/* Writes a "$2a$" hash with a random salt. Returns false and sets errno if <cost> is invalid or memory runs out.
 * Slow. */
bool password_make_hash(const char *password, unsigned cost, char out[PASSWORD_HASH_SIZE]);

#endif
