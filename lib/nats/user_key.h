/* user_key: a user's secret key, which answers a server's challenge.
 *
 *     SUAM...                                      file of nk: the seed
 *
 *     -----BEGIN NATS USER JWT-----                credentials file of nsc: a JWT, which tells the server who the user
 *                                                  is, and the seed
 *     eyJ0...
 *     ------END NATS USER JWT------
 *     -----BEGIN USER NKEY SEED-----
 *     SUAM...
 *
 * Ownership  The struct owns its JWT.
 * Threads    One at a time.
 * Secrets    user_key_fini() overwrites the key. */
#ifndef NATTER_LIB_NATS_USER_KEY_H
#define NATTER_LIB_NATS_USER_KEY_H

#include "lib/nats/nkey.h"

#define USER_KEY_FILE_BYTES_MAX ((size_t)64 << 10)
#define USER_KEY_SECRET_BYTES 64
#define USER_KEY_SIGNATURE_SIZE 87 /* 64 bytes as URL-safe base64, and a NUL */

/* Zeroed: there is none. */
struct user_key {
    unsigned char secret_key[USER_KEY_SECRET_BYTES]; /* for Ed25519 */
    char public_key[NKEY_TEXT_LEN + 1];
    char *jwt; /* NULL: none */
};

/* Reads the text of a file. Returns NULL, or what it lacks: "user JWT". Then *key is empty. */
const char *user_key_read(struct user_key *key, struct bytes text, bool needs_jwt);
void user_key_fini(struct user_key *key);

/* Signs the nonce of an INFO; NULL: it had none. */
void user_key_sign(const struct user_key *key, const char *nonce,
                   char signature[USER_KEY_SIGNATURE_SIZE]);

#endif
