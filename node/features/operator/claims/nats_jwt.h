/* nats_jwt: the tokens of operator mode and auth callout, as the jwt library of NATS writes them (versions 1 and 2).
 *
 * A token names its own key in "iss". So a valid signature proves nothing until the caller has found a reason to trust
 * that key. All reasons for refusing a token are constant texts for the log, which quote nothing of it.
 *
 * Ownership  Strings and JSON values belong to the struct. json_incref() keeps a value longer.
 * Threads    Any. Several threads may read one token.
 * Cost       About 60 microseconds for a signature.
 * Limits     NATS_JWT_BYTES_MAX. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_CLAIMS_NATS_JWT_H
#define NATTER_NODE_FEATURES_OPERATOR_CLAIMS_NATS_JWT_H

#include "lib/base/buffer.h"
#include "lib/jwt/jwt.h"
#include "lib/nats/nkey.h"

#define NATS_JWT_BYTES_MAX ((size_t)1 << 20)

/* The claim "type". The comments give the kinds of keys: "U by A" means that "sub" is a user, and "iss" an account. */
enum nats_jwt_type {
    NATS_JWT_OPERATOR,      /* O by O */
    NATS_JWT_ACCOUNT,       /* A by O or A */
    NATS_JWT_USER,          /* U by A */
    NATS_JWT_ACTIVATION,    /* A by A or O */
    NATS_JWT_AUTH_REQUEST,  /* A by N */
    NATS_JWT_AUTH_RESPONSE, /* U by A */
    NATS_JWT_GENERIC        /* every other type; O by O, as in a request to delete accounts */
};

/* Absent texts are "", and absent numbers 0. A token of version 1 is converted to the layout of version 2. */
struct nats_jwt {
    json_t *claims; /* the whole object */
    json_t *nats;   /* the claim "nats"; may be NULL */
    json_t *tags;   /* a list of texts; may be NULL */
    int version;
    const char *issuer;
    const char *issuer_account; /* an account's key, if <issuer> is a signing key of it */
    const char *subject;
    const char *name;
    const char *audience;
    const char *id;    /* "jti" */
    int64_t issued_s;  /* "iat", since 1970 */
    int64_t expires_s; /* "exp", from 0 (never) to JWT_TIME_MAX_S */
    int64_t begins_s;  /* "nbf" */
};

/* Decodes a token of <type>, and checks its signature, but not its times. Ignores CR and LF after it. Returns NULL, or
 * the reason for refusing it; then *jwt is zeroed. *jwt does not point into <text>. */
const char *nats_jwt_read(struct nats_jwt *jwt, struct bytes text, enum nats_jwt_type type);

/* The same without the signature: only for a token that nats_jwt_read() has accepted, or will see before its use. */
const char *nats_jwt_peek(struct nats_jwt *jwt, struct bytes text, enum nats_jwt_type type);

void nats_jwt_fini(struct nats_jwt *jwt); /* accepts a zeroed struct */

/* Returns JWT_OK, JWT_EXPIRED or JWT_NOT_YET_VALID. A token is still valid during the second "exp". */
enum jwt_result nats_jwt_check_time(const struct nats_jwt *jwt, int64_t now_s);

/* The key of the account for which a user token, an activation or a response was signed. */
static inline const char *nats_jwt_account(const struct nats_jwt *jwt)
{
    return jwt->issuer_account[0] != '\0' ? jwt->issuer_account : jwt->issuer;
}

/* These return a member of <object>, which may be NULL. Names are case-insensitive, as in Go, and null counts as
 * absent. An absent member gives NULL, "", 0 or false. The result is the same if the member has the wrong type, or if
 * <object> is no JSON object, but then *error is set, too. The first error stays, so a caller can read all members and
 * check *error once. */
json_t *nats_jwt_member(const json_t *object, const char *name); /* of any type */
json_t *nats_jwt_object(const json_t *object, const char *name, const char **error);
json_t *nats_jwt_list(const json_t *object, const char *name, const char **error);
json_t *nats_jwt_texts(const json_t *object, const char *name, const char **error); /* a list */
const char *nats_jwt_text(const json_t *object, const char *name, const char **error);
int64_t nats_jwt_number(const json_t *object, const char *name, const char **error);
bool nats_jwt_flag(const json_t *object, const char *name, const char **error);

/* The member "revocations" of an account or an export: {"<key>":<seconds>,"*":<seconds>}. It revokes the tokens for
 * that key, or all tokens, that were issued until then. <revocations> may be NULL. */
json_t *nats_jwt_revocations(const json_t *object, const char **error);
bool nats_jwt_is_revoked(const json_t *revocations, const char *subject, int64_t issued_s);

/* Keys for Ed25519. Overwrite them after use. */
struct nkey_pair {
    unsigned char secret_key[2 * NKEY_BYTES];
    char public_key[NKEY_TEXT_LEN + 1];
};

/* Derives the keys from random bytes, or from the result of nkey_decode_seed(). */
void nkey_pair_init(struct nkey_pair *pair, enum nkey_kind kind, const uint8_t seed[NKEY_BYTES]);

/* Appends a token of version 2 to <out>, which remembers a failure. <claims> is JSON, and must name the public key of
 * <issuer> in "iss". */
void nats_jwt_sign(struct buffer *out, struct bytes claims, const struct nkey_pair *issuer);

#endif
