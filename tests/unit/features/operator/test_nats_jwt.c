/* The format of tokens: which are accepted, and how their claims are read. */
#include "node/features/operator/claims/nats_jwt.h"
#include "tests/unit/support/signed_token.h"

#include <criterion/criterion.h>
#include <sodium.h>

/* "" if the token is accepted. */
static const char *refusal(const char *token, enum nats_jwt_type type)
{
    struct nats_jwt jwt;
    const char *reason = nats_jwt_read(&jwt, bytes_of_str(token), type);

    nats_jwt_fini(&jwt);
    return reason == NULL ? "" : reason;
}

static const char *encoded(const void *data, size_t len)
{
    char *text = test_keep(malloc(2 * len + 4));

    return sodium_bin2base64(text, 2 * len + 4, data, len,
                             sodium_base64_VARIANT_URLSAFE_NO_PADDING);
}

/* A token by the key "A". */
static const char *assembled(const char *header, const char *claims, bool signs_header)
{
    struct nkey_pair pair = test_key_pair("A");
    const char *json = test_json("%s", header);
    const char *text =
        test_json("%s.%s", encoded(json, strlen(json)), encoded(claims, strlen(claims)));
    const char *part = signs_header ? text : strchr(text, '.') + 1;
    uint8_t signature[crypto_sign_BYTES];

    crypto_sign_detached(signature, NULL, (const uint8_t *)part, strlen(part), pair.secret_key);
    return test_json("%s.%s", text, encoded(signature, sizeof signature));
}

static const char *user_claims(const char *rest)
{
    return test_json("{'iss':'%s','sub':'%s',%s}", test_key("A"), test_key("U"), rest);
}

Test(nats_jwt, common_claims_are_read_without_case_and_null_is_absent)
{
    const char *token =
        signed_token_with("A2", "U", "user", "'IAT':5,'exp':9,'nbf':7,'Name':'ann','aud':null",
                          "'tags':['a:b'],'issuer_account':'%s'", test_key("A"));
    struct nats_jwt jwt;

    cr_assert_null(nats_jwt_read(&jwt, bytes_of_str(test_json("%s\r\n", token)), NATS_JWT_USER));
    cr_expect_str_eq(jwt.name, "ann");
    cr_expect_str_eq(jwt.audience, "");
    cr_expect_str_eq(nats_jwt_account(&jwt), test_key("A"));
    cr_expect(jwt.issued_s == 5 && json_array_size(jwt.tags) == 1);
    cr_expect_eq(nats_jwt_check_time(&jwt, 6), JWT_NOT_YET_VALID);
    cr_expect(nats_jwt_check_time(&jwt, 7) == JWT_OK && nats_jwt_check_time(&jwt, 9) == JWT_OK);
    cr_expect_eq(nats_jwt_check_time(&jwt, 10), JWT_EXPIRED);
    nats_jwt_fini(&jwt);
}

Test(nats_jwt, every_altered_byte_refuses_the_token)
{
    char *token = test_keep(strdup(signed_token("A", "U", "user", UNLIMITED_USER)));

    for (char *at = token; *at != '\0'; at++) {
        *at ^= 1;
        cr_expect_str_neq(refusal(token, NATS_JWT_USER), "", "at %td", at - token);
        *at ^= 1;
    }
    cr_expect_str_eq(refusal(token, NATS_JWT_USER), "");
    cr_expect_str_eq(refusal(test_json("%s==", token), NATS_JWT_USER), "wrong signature");
    cr_expect_str_eq(refusal(test_json("%s.", token), NATS_JWT_USER), "malformed token");
    strrchr(token, '.')[1] = '\0';
    cr_expect_str_eq(refusal(token, NATS_JWT_USER), "wrong signature");
    cr_expect_str_eq(refusal("", NATS_JWT_USER), "malformed token");
}

Test(nats_jwt, only_ed25519_is_accepted)
{
    const char *claims = user_claims("'nats':{'type':'user','version':2}");

    cr_expect_str_eq(
        refusal(assembled("{'typ':'jwt','alg':'ED25519'}", claims, true), NATS_JWT_USER), "");
    cr_expect_str_eq(refusal(assembled("{'typ':'JWT','alg':'none'}", claims, true), NATS_JWT_USER),
                     "unsupported algorithm");
    cr_expect_str_eq(refusal(assembled("{'alg':'ed25519'}", claims, true), NATS_JWT_USER),
                     "unsupported algorithm");
}

Test(nats_jwt, version_decides_what_is_signed)
{
    const char *header = "{'typ':'JWT','alg':'ed25519'}";
    const char *first = user_claims("'type':'user'");
    const char *second = user_claims("'nats':{'type':'user','version':2}");
    const char *third = user_claims("'nats':{'type':'user','version':3}");

    cr_expect_str_eq(refusal(assembled(header, first, false), NATS_JWT_USER), "");
    cr_expect_str_eq(refusal(assembled(header, first, true), NATS_JWT_USER), "wrong signature");
    cr_expect_str_eq(refusal(assembled(header, second, false), NATS_JWT_USER), "wrong signature");
    cr_expect_str_eq(refusal(assembled(header, third, true), NATS_JWT_USER),
                     "unsupported version of the token");
}

Test(nats_jwt, activation_of_version_1_looks_like_version_2)
{
    const char *claims =
        test_json("{'iss':'%s','sub':'%s','type':'activation','issuer_account':'%s',"
                  "'nats':{'type':'stream'}}",
                  test_key("A"), test_key("A2"), test_key("A3"));
    const char *token = assembled("{'typ':'jwt','alg':'ed25519'}", claims, false);
    const char *error = NULL;
    struct nats_jwt jwt;

    cr_assert_null(nats_jwt_read(&jwt, bytes_of_str(token), NATS_JWT_ACTIVATION));
    cr_expect_str_eq(nats_jwt_text(jwt.nats, "kind", &error), "stream");
    cr_expect_str_eq(nats_jwt_account(&jwt), test_key("A3"));
    nats_jwt_fini(&jwt);
}

Test(nats_jwt, type_and_kinds_of_keys_must_fit)
{
    cr_expect_str_eq(refusal(signed_token("O", "A", "account", "'a':1"), NATS_JWT_USER),
                     "wrong type of token");
    cr_expect_str_eq(refusal(signed_token("O", "O", "operator", "'a':1"), NATS_JWT_GENERIC),
                     "wrong type of token");
    cr_expect_str_eq(refusal(signed_token("O", "O", "generic", "'a':1"), NATS_JWT_GENERIC), "");
    cr_expect_str_eq(refusal(signed_token("U", "U", "user", "'a':1"), NATS_JWT_USER),
                     "the issuer is the wrong kind of key");
    cr_expect_str_eq(refusal(signed_token("A", "A", "user", "'a':1"), NATS_JWT_USER),
                     "the subject is the wrong kind of key");
    cr_expect_str_eq(
        refusal(signed_token("A", "U", "user", "'issuer_account':'../x'"), NATS_JWT_USER),
        "issuer_account is not the key of an account");
}

Test(nats_jwt, claim_of_the_wrong_type_refuses_the_token)
{
    static const char *const claims[] = {"'exp':'5'", "'exp':5.5", "'name':1", "'aud':['a']"};

    for (size_t i = 0; i < sizeof claims / sizeof claims[0]; i++)
        cr_expect_str_eq(refusal(signed_token_of("A", "U", "user", claims[i], ""), NATS_JWT_USER),
                         "a claim has the wrong type");
    cr_expect_str_neq(refusal(signed_token("A", "U", "user", "'tags':[1]"), NATS_JWT_USER), "");
}

Test(nats_jwt, token_may_have_one_mebibyte)
{
    cr_expect_str_eq(
        refusal(signed_token("A", "U", "user", "'a':'%*s'", 700000, ""), NATS_JWT_USER), "");
    cr_expect_str_eq(
        refusal(signed_token("A", "U", "user", "'a':'%*s'", 800000, ""), NATS_JWT_USER),
        "token too large");
}
