/* jwt: JSON Web Tokens in compact form (RFC 7519, RFC 7515), checked as RFC 8725 advises.
 *
 *     jwt_parse()  -->  jwt_keys_verify() (jwt_keys.h)  -->  jwt_check_claims()  -->  jwt_fini()
 *
 * Until both checks have passed, use the claims only to choose the keys.
 *
 * Threads    Any; one at a time for each token.
 * Limits     JWT_BYTES_MAX. */
#ifndef NATTER_LIB_JWT_JWT_H
#define NATTER_LIB_JWT_JWT_H

#include "lib/base/bytes.h"

#include <jansson.h>

#define JWT_BYTES_MAX 16384
#define JWT_LEEWAY_S 30 /* for "nbf": the issuer's clock may be this much ahead */
/* Later times count as this, so nanoseconds fit into 63 bits. */
#define JWT_TIME_MAX_S INT64_C(4000000000)

/* Why a token is refused. */
enum jwt_result {
    JWT_OK,
    JWT_TOO_LARGE,
    JWT_MALFORMED,
    JWT_DUPLICATE_MEMBER,
    JWT_UNSIGNED, /* "alg": "none" */
    JWT_UNKNOWN_ALGORITHM,
    JWT_CRITICAL_HEADER,
    JWT_UNKNOWN_KEY,
    JWT_WRONG_ALGORITHM, /* for the key */
    JWT_UNUSABLE_KEY,    /* see jwt_keys_next_skipped() */
    JWT_BAD_SIGNATURE,
    JWT_NO_EXPIRY,
    JWT_EXPIRED,
    JWT_NOT_YET_VALID,
    JWT_WRONG_ISSUER,
    JWT_WRONG_AUDIENCE,
    JWT_WRONG_CLAIM, /* another one that the caller requires */
    JWT_NO_MEMORY
};

struct jwt {
    json_t *header;           /* an object. Its strings are UTF-8 without NUL */
    json_t *claims;           /* the same */
    struct bytes signed_part; /* views into the text */
    struct bytes signature;   /* still encoded */
};

/* A few words for the log, such as "wrong audience". They quote nothing of the token. */
const char *jwt_result_text(enum jwt_result result);

/* Whether <text> has the shape of a token: it begins like an encoded JSON object, and has two dots. */
bool jwt_is_token(struct bytes text);

/* Splits and decodes <text>, which must outlive *jwt. Checks neither signature nor claims. Call jwt_fini() in any case.
 *   JWT_TOO_LARGE, JWT_MALFORMED, JWT_DUPLICATE_MEMBER, JWT_NO_MEMORY */
enum jwt_result jwt_parse_up_to(struct jwt *jwt, struct bytes text, size_t bytes_max);
void jwt_fini(struct jwt *jwt);

static inline enum jwt_result jwt_parse(struct jwt *jwt, struct bytes text)
{
    return jwt_parse_up_to(jwt, text, JWT_BYTES_MAX);
}

/* Whether "iss" is <issuer>, and whether "aud" is or lists <audience>. NULL accepts everything.
 * Only in a token without "aud", such as an access token of Cognito, "client_id" takes its place. */
bool jwt_has_issuer(const struct jwt *jwt, const char *issuer);
bool jwt_has_audience(const struct jwt *jwt, const char *audience);

/* Checks these two, "exp" and "nbf". <now_s> is in seconds since 1970. "exp" has no leeway, since the connection would
 * end at once.
 *   JWT_WRONG_ISSUER, JWT_WRONG_AUDIENCE, JWT_NO_EXPIRY, JWT_EXPIRED, JWT_NOT_YET_VALID, JWT_MALFORMED */
enum jwt_result jwt_check_claims(const struct jwt *jwt, const char *issuer, const char *audience,
                                 int64_t now_s);

/* A claim such as "exp" or "iat" in seconds since 1970, from 0 to JWT_TIME_MAX_S. -1 if it is missing or no number. */
int64_t jwt_time_s(const struct jwt *jwt, const char *claim);

/* Decodes URL-safe base64 without padding. False if <text> is anything else, or needs more than <size> bytes. */
bool jwt_decode(struct bytes text, uint8_t *out, size_t size, size_t *len);

#endif
