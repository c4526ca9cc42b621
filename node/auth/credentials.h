/* credentials: checks a client's credentials against the auth configuration.
 *
 * Threads    Any. Allocates nothing.
 * Cost       A table lookup and a comparison; for nkeys also a signature check of about 0.1 ms. bcrypt hashes
 *            take much longer, so the caller checks them on another thread (password.h). */
#ifndef NATTER_NODE_AUTH_CREDENTIALS_H
#define NATTER_NODE_AUTH_CREDENTIALS_H

#include "node/auth/auth.h"

/* Length of a nonce: random bytes, and characters of its text. */
#define NONCE_BYTES 11
#define NONCE_TEXT_LEN 15

struct credentials {
    /* from CONNECT; NULL if missing */
    const char *user;
    const char *password;
    const char *token;
    const char *nkey;
    const char *signature; /* signature of <nonce> by <nkey>: base64, URL-safe or standard */
    const struct certificate *certificate; /* of the TLS handshake; NULL: none, or not used */
    const char *nonce;                     /* sent to this client in INFO; NULL or empty: none */
    enum connection_type type;
};

enum credentials_verdict {
    CREDENTIALS_WRONG,
    CREDENTIALS_RIGHT,
    CREDENTIALS_HASHED /* valid if <user> is set and <given> matches <hash> */
};

struct credentials_result {
    const struct user *user; /* NULL: reject the client even if the hash matches */
    const char *hash;        /* belongs to the auth configuration */
    const char *given;       /* belongs to the caller's credentials */
    const char *name;        /* likewise; the user name of a password login, or NULL */
    /* For verify_callbacks: check this in place of a hash; or NULL. */
    const struct token_login *token;
};

enum credentials_verdict credentials_check(const struct auth *auth,
                                           const struct credentials *credentials,
                                           struct credentials_result *out);

bool credentials_are_empty(const struct credentials *credentials);

/* Writes a random nonce. Returns false if the system has no random numbers. */
bool nonce_make(char out[NONCE_TEXT_LEN + 1]);

/* Whether <text> is the signature of <nonce> by <key>, as in struct credentials. Both texts may be NULL. */
bool nonce_is_signed(const char *nonce, const char *text, const uint8_t key[NKEY_BYTES]);

#endif
