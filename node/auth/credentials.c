#include "node/auth/credentials.h"

#include "lib/base/random.h"
#include "lib/base/secret.h"
#include "lib/base/text.h"
#include "lib/login/password.h"
#include "node/auth/certificate.h"

#include <sodium.h>

_Static_assert(NKEY_BYTES == crypto_sign_PUBLICKEYBYTES, "nkeys are Ed25519 keys");
_Static_assert(NONCE_TEXT_LEN + 1 ==
                   sodium_base64_ENCODED_LEN(NONCE_BYTES, sodium_base64_VARIANT_URLSAFE_NO_PADDING),
               "a nonce is sent as base64");

bool credentials_are_empty(const struct credentials *c)
{
    return !text_is_set(c->user) && !text_is_set(c->password) && !text_is_set(c->token) &&
           !text_is_set(c->nkey);
}

bool nonce_make(char out[NONCE_TEXT_LEN + 1])
{
    uint8_t bytes[NONCE_BYTES];

    if (!random_secure(bytes, sizeof bytes))
        return false;
    sodium_bin2base64(out, NONCE_TEXT_LEN + 1, bytes, sizeof bytes,
                      sodium_base64_VARIANT_URLSAFE_NO_PADDING);
    return true;
}

/* --- nkeys ----------------------------------------------------------------------------------- */

/* Clients send URL-safe base64 without padding. Accept the other variants, too. */
static bool read_signature(const char *text, uint8_t out[crypto_sign_BYTES])
{
    static const int variants[] = {sodium_base64_VARIANT_URLSAFE_NO_PADDING,
                                   sodium_base64_VARIANT_URLSAFE, sodium_base64_VARIANT_ORIGINAL,
                                   sodium_base64_VARIANT_ORIGINAL_NO_PADDING};

    for (size_t i = 0; i < sizeof variants / sizeof variants[0]; i++) {
        size_t len = 0;

        if (bytes_are_ascii(bytes_of_str(text)) &&
            sodium_base642bin(out, crypto_sign_BYTES, text, strlen(text), NULL, &len, NULL,
                              variants[i]) == 0 &&
            len == crypto_sign_BYTES)
            return true;
    }
    return false;
}

bool nonce_is_signed(const char *nonce, const char *text, const uint8_t key[NKEY_BYTES])
{
    uint8_t signature[crypto_sign_BYTES];

    if (!text_is_set(nonce) || !text_is_set(text) || !read_signature(text, signature))
        return false;
    return crypto_sign_verify_detached(signature, (const uint8_t *)nonce, strlen(nonce), key) == 0;
}

/* --- passwords and tokens -------------------------------------------------------------------- */

static enum credentials_verdict check_secret(const char *expected, const char *given,
                                             struct credentials_result *out)
{
    if (!password_is_hash(expected))
        return secret_is_equal(expected, given) ? CREDENTIALS_RIGHT : CREDENTIALS_WRONG;
    if (!text_is_set(given))
        return CREDENTIALS_WRONG;
    out->hash = expected;
    out->given = given;
    return CREDENTIALS_HASHED;
}

static enum credentials_verdict check_user(const struct auth *auth, const struct user *user,
                                           const struct credentials *c,
                                           struct credentials_result *out)
{
    if (!text_is_set(c->user))
        return CREDENTIALS_WRONG;
    out->name = c->user;
    /* Without the decoy hash, the response time would show which users exist. */
    if (user == NULL || !secret_is_equal(user->name, c->user) ||
        !user_allows_connection(user, c->type) ||
        (user->password[0] == '\0' && !auth_accepts_name(auth, user, c->type)))
        return auth->decoy[0] == '\0' ? CREDENTIALS_WRONG
                                      : check_secret(auth->decoy, c->password, out);
    out->user = user;
    return check_secret(user->password, c->password, out);
}

/* --- certificates ---------------------------------------------------------------------------- */

/* Returns the user of the first certificate name that matches one, or NULL. */
static const struct user *find_user_by_certificate(const struct auth *auth,
                                                   const struct credentials *c)
{
    const struct certificate *certificate = c->certificate;
    const struct user *user = NULL;

    if (certificate == NULL)
        return NULL;
    for (size_t i = 0; i < certificate->count; i++) {
        user = auth_find_user(auth, certificate->names[i]);
        if (user != NULL && user_allows_connection(user, c->type))
            return user;
    }
    user = auth_find_dn(auth, &certificate->subject);
    return user != NULL ? user : auth_find_dn(auth, &certificate->subject_without_domain);
}

/* --- all methods ----------------------------------------------------------------------------- */

static enum credentials_verdict check_users(const struct auth *auth, const struct credentials *c,
                                            struct credentials_result *out)
{
    if (auth_no_auth_user(auth, c->type) != NULL && credentials_are_empty(c)) {
        out->user = auth_no_auth_user(auth, c->type);
        return CREDENTIALS_RIGHT;
    }
    if (text_is_set(c->nkey)) {
        out->user = auth_find_nkey(auth, c->nkey);
        return out->user != NULL && nonce_is_signed(c->nonce, c->signature, out->user->key)
                   ? CREDENTIALS_RIGHT
                   : CREDENTIALS_WRONG;
    }
    if (auth_maps_certificates(auth, c->type)) { /* a user with a password must also send it */
        out->user = find_user_by_certificate(auth, c);
        if (out->user == NULL)
            return CREDENTIALS_WRONG;
        return out->user->password[0] == '\0' ? CREDENTIALS_RIGHT
                                              : check_secret(out->user->password, c->password, out);
    }
    return check_user(auth, text_is_set(c->user) ? auth_find_user(auth, c->user) : NULL, c, out);
}

static enum credentials_verdict check_by_kind(const struct auth *auth, const struct credentials *c,
                                              struct credentials_result *out)
{
    switch (auth->kind) {
    case AUTH_OPEN:
        out->user = &auth->sole;
        return CREDENTIALS_RIGHT;
    case AUTH_TOKEN:
        out->user = &auth->sole;
        return check_secret(auth->token, c->token, out);
    case AUTH_USER:
        return check_user(auth, &auth->sole, c, out);
    case AUTH_USERS:
    case AUTH_JWT:
        return check_users(auth, c, out);
    case AUTH_EXTERNAL: /* see authority.h */
        break;
    }
    return CREDENTIALS_WRONG;
}

enum credentials_verdict credentials_check(const struct auth *auth, const struct credentials *c,
                                           struct credentials_result *out)
{
    enum credentials_verdict verdict;

    *out = (struct credentials_result){0};
    verdict = check_by_kind(auth, c, out);
    if (out->user != NULL && !user_allows_connection(out->user, c->type))
        verdict = CREDENTIALS_WRONG;
    if (verdict == CREDENTIALS_WRONG)
        *out = (struct credentials_result){0};
    return verdict;
}
