/* Checking a client's credentials against the configuration. */
#include "node/auth/credentials.h"

#include "tests/unit/config/auth_case.h"

#include <sodium.h>

TestSuite(credentials, .fini = end);

static struct credentials_result result;

static enum credentials_verdict check(struct credentials credentials)
{
    if (credentials.type == 0)
        credentials.type = CONNECTION_STANDARD;
    return credentials_check(auth, &credentials, &result);
}

#define CHECK(...) check((struct credentials){__VA_ARGS__})

Test(credentials, everything_is_accepted_without_authorization)
{
    build_auth("");
    cr_expect_eq(CHECK(.user = "who", .password = "ever"), CREDENTIALS_RIGHT);
    cr_expect_eq(result.user, &auth->sole);
}

Test(credentials, token_must_match)
{
    build_auth("authorization { token: sesame }");
    cr_expect_eq(CHECK(.token = "sesame"), CREDENTIALS_RIGHT);
    cr_expect_eq(CHECK(.token = "sesam"), CREDENTIALS_WRONG);
    cr_expect_eq(CHECK(.token = "sesamee"), CREDENTIALS_WRONG);
    cr_expect_eq(CHECK(.password = "sesame"), CREDENTIALS_WRONG);
    cr_expect_eq(CHECK(.token = NULL), CREDENTIALS_WRONG);
}

Test(credentials, single_user_needs_name_and_password)
{
    build_auth("authorization { user: ali, password: sesame }");
    cr_expect_eq(CHECK(.user = "ali", .password = "sesame"), CREDENTIALS_RIGHT);
    cr_expect_eq(CHECK(.user = "ala", .password = "sesame"), CREDENTIALS_WRONG);
    cr_expect_eq(CHECK(.user = "ali"), CREDENTIALS_WRONG);
    cr_expect_eq(CHECK(.password = "sesame"), CREDENTIALS_WRONG);
    cr_expect_null(result.user);
}

#define USERS "{ user: a, password: x }\n{ user: b, password: y, clients: [WEBSOCKET] }"

Test(credentials, each_user_has_a_password)
{
    build_auth("authorization { users: [ " USERS " ] }");
    cr_expect_eq(CHECK(.user = "a", .password = "x"), CREDENTIALS_RIGHT);
    cr_expect_str_eq(result.user->name, "a");
    cr_expect_eq(CHECK(.user = "a", .password = "y"), CREDENTIALS_WRONG);
    cr_expect_eq(CHECK(.user = "c", .password = "x"), CREDENTIALS_WRONG);
    cr_expect_eq(CHECK(.user = NULL), CREDENTIALS_WRONG);
}

Test(credentials, user_can_be_limited_to_connection_types)
{
    build_auth("authorization { users: [ " USERS " ] }");
    cr_expect_eq(CHECK(.user = "b", .password = "y"), CREDENTIALS_WRONG);
    cr_expect_eq(CHECK(.user = "b", .password = "y", .type = CONNECTION_WEBSOCKET),
                 CREDENTIALS_RIGHT);
}

Test(credentials, no_auth_user_applies_without_credentials)
{
    build_auth("authorization { users: [ " USERS " ] }\nno_auth_user: a");
    cr_expect_eq(CHECK(.user = NULL), CREDENTIALS_RIGHT);
    cr_expect_str_eq(result.user->name, "a");
    cr_expect_eq(CHECK(.token = "t"), CREDENTIALS_WRONG, "a token is a credential");
    cr_expect_eq(CHECK(.user = "a"), CREDENTIALS_WRONG);
}

#define HASH "$2a$04$zVHmKQtGGQob.b/Nc7l9NO8UlrYcW05FiuCj/SxsFO/ZtiN9.mNzy"

Test(credentials, caller_checks_hashes)
{
    build_auth("authorization { user: a, password: " HASH " }");
    cr_expect_eq(CHECK(.user = "a", .password = "x"), CREDENTIALS_HASHED);
    cr_expect_str_eq(result.given, "x");
    cr_expect_eq(result.hash, auth->sole.password);
    cr_expect_eq(CHECK(.user = "a"), CREDENTIALS_WRONG);
}

Test(credentials, unknown_users_are_checked_against_a_decoy_hash)
{
    build_auth("authorization { users: [ { user: a, password: x }, { user: b, password: " HASH
               " } ] }");
    cr_expect_eq(CHECK(.user = "c", .password = "x"), CREDENTIALS_HASHED);
    cr_expect_null(result.user);
    cr_expect_eq(memcmp(result.hash, HASH, strlen("$2a$11$")), 0, "of the same cost");
    cr_expect_str_neq(result.hash, HASH, "no password matches it");
    cr_expect_eq(CHECK(.user = "c"), CREDENTIALS_WRONG, "an empty password needs no hash");
    cr_expect_eq(CHECK(.user = "a", .password = "y"), CREDENTIALS_WRONG);
    build_auth("authorization { user: a, password: " HASH " }");
    cr_expect_eq(CHECK(.user = "c", .password = "x"), CREDENTIALS_HASHED);
    cr_expect_null(result.user);
}

Test(credentials, user_of_another_connection_type_is_checked_like_an_unknown_one)
{
    build_auth("authorization { users: [ { user: a, password: " HASH ", clients: [MQTT] } ] }");
    cr_assert_eq(CHECK(.user = "a", .password = "x"), CREDENTIALS_HASHED);
    cr_expect_null(result.user);
    cr_expect_str_neq(result.hash, HASH);
}

/* --- nkeys */

static uint8_t secret_key[crypto_sign_SECRETKEYBYTES];
static char nkey[NKEY_TEXT_LEN + 1];
static char nonce[NONCE_TEXT_LEN + 1];

static void build_auth_with_nkey(void)
{
    uint8_t public_key[crypto_sign_PUBLICKEYBYTES];
    char text[256];

    crypto_sign_keypair(public_key, secret_key);
    nkey_encode(NKEY_USER, public_key, nkey);
    cr_assert(nonce_make(nonce));
    snprintf(text, sizeof text, "authorization { users: [ { nkey: %s } ] }", nkey);
    cr_assert_not_null(build_auth(text), "%s", complaints);
}

static const char *sign(const char *text, int variant)
{
    static char out[128];
    uint8_t raw[crypto_sign_BYTES];

    crypto_sign_detached(raw, NULL, (const uint8_t *)text, strlen(text), secret_key);
    sodium_bin2base64(out, sizeof out, raw, sizeof raw, variant);
    return out;
}

Test(credentials, nonces_differ)
{
    char a[NONCE_TEXT_LEN + 1];
    char b[NONCE_TEXT_LEN + 1];

    cr_assert(nonce_make(a) && nonce_make(b));
    cr_expect_eq(strlen(a), NONCE_TEXT_LEN);
    cr_expect_str_neq(a, b);
}

Test(credentials, nkey_user_must_sign_the_nonce)
{
    const int variants[] = {sodium_base64_VARIANT_URLSAFE_NO_PADDING, sodium_base64_VARIANT_URLSAFE,
                            sodium_base64_VARIANT_ORIGINAL,
                            sodium_base64_VARIANT_ORIGINAL_NO_PADDING};

    build_auth_with_nkey();
    for (size_t i = 0; i < 4; i++)
        cr_expect_eq(CHECK(.nkey = nkey, .nonce = nonce, .signature = sign(nonce, variants[i])),
                     CREDENTIALS_RIGHT);
    cr_expect_str_eq(result.user->nkey, nkey);
}

Test(credentials, wrong_signature_is_rejected)
{
    const int usual = sodium_base64_VARIANT_URLSAFE_NO_PADDING;

    build_auth_with_nkey();
    cr_expect_eq(CHECK(.nkey = nkey, .nonce = nonce, .signature = sign("other", usual)),
                 CREDENTIALS_WRONG);
    cr_expect_eq(CHECK(.nkey = nkey, .nonce = nonce), CREDENTIALS_WRONG);
    cr_expect_eq(CHECK(.nkey = nkey, .nonce = nonce, .signature = "AAAA"), CREDENTIALS_WRONG);
    cr_expect_eq(CHECK(.nkey = nkey, .nonce = nonce, .signature = "!"), CREDENTIALS_WRONG);
    cr_expect_eq(CHECK(.nkey = nkey, .nonce = "", .signature = sign("", usual)), CREDENTIALS_WRONG,
                 "no nonce was sent");
    cr_expect_eq(CHECK(.nkey = "UAAA", .nonce = nonce, .signature = sign(nonce, usual)),
                 CREDENTIALS_WRONG);
    cr_expect_eq(CHECK(.user = nkey, .nonce = nonce, .signature = sign(nonce, usual)),
                 CREDENTIALS_WRONG);
}
