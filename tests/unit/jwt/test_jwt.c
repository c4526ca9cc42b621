#include "lib/jwt/jwt_keys.h"
#include "tests/unit/jwt/examples.h"

#include <criterion/criterion.h>
#include <sodium.h>
#include <stdio.h>

#define SECRET "0123456789abcdef0123456789abcdef"
#define HS256 "{\"alg\":\"HS256\"}"
#define NOW_S 1000

static char token[2 * JWT_BYTES_MAX];

static void append(const void *data, size_t len, const char *after)
{
    size_t at = strlen(token);

    at += strlen(sodium_bin2base64(token + at, sizeof token - at, data, len,
                                   sodium_base64_VARIANT_URLSAFE_NO_PADDING));
    snprintf(token + at, sizeof token - at, "%s", after);
}

/* Signs with HMAC, whatever the header says. */
static const char *sign(const char *header, const char *claims, const char *secret)
{
    uint8_t signature[crypto_auth_hmacsha256_BYTES];
    crypto_auth_hmacsha256_state state;

    token[0] = '\0';
    append(header, strlen(header), ".");
    append(claims, strlen(claims), ".");
    crypto_auth_hmacsha256_init(&state, (const uint8_t *)secret, strlen(secret));
    crypto_auth_hmacsha256_update(&state, (const uint8_t *)token, strlen(token) - 1);
    crypto_auth_hmacsha256_final(&state, signature);
    append(signature, sizeof signature, "");
    return token;
}

static enum jwt_result verify(enum jwt_keys_format format, const char *keys_text, const char *text)
{
    const char *reason;
    struct jwt_keys *keys = jwt_keys_parse(format, bytes_of_str(keys_text), &reason);
    struct jwt jwt;
    enum jwt_result result = jwt_parse(&jwt, bytes_of_str(text));

    cr_assert_not_null(keys, "%s", reason);
    if (result == JWT_OK)
        result = jwt_keys_verify(keys, &jwt);
    jwt_fini(&jwt);
    jwt_keys_unref(keys);
    return result;
}

static void expect_refused(enum jwt_keys_format format, const char *text, const char *expected)
{
    const char *reason;

    cr_assert_null(jwt_keys_parse(format, bytes_of_str(text), &reason), "%s", text);
    cr_expect_not_null(strstr(reason, expected), "%s: %s", text, reason);
}

Test(jwt, public_keys_verify_as_pem_and_as_jwks)
{
    const char *tokens[] = {rsa_token, ec_token, ed_token};

    for (size_t i = 0; i < 3; i++) {
        cr_expect_eq(verify(JWT_KEYS_PEM, pem, tokens[i]), JWT_OK, "%zu", i);
        cr_expect_eq(verify(JWT_KEYS_JWKS, jwks, tokens[i]), JWT_OK, "%zu", i);
        cr_expect_eq(verify(JWT_KEYS_SECRETS, SECRET, tokens[i]), JWT_WRONG_ALGORITHM);
    }
    cr_expect_eq(verify(JWT_KEYS_JWKS, jwks, weak_token), JWT_UNUSABLE_KEY);
}

Test(jwt, other_algorithms_verify_only_their_own_text_and_signature)
{
    const char *tokens[] = {hs384_token, hs512_token, rs384_token, rs512_token, ps256_token,
                            ps384_token, ps512_token, es384_token, es512_token};

    for (size_t i = 0; i < sizeof tokens / sizeof tokens[0]; i++) {
        enum jwt_keys_format format = i < 2 ? JWT_KEYS_SECRETS : JWT_KEYS_JWKS;
        const char *keys = i < 2 ? SECRET : more_jwks;
        const char *signature = strrchr(tokens[i], '.');
        int header_len = (int)strcspn(tokens[i], ".");

        cr_expect_eq(verify(format, keys, tokens[i]), JWT_OK, "%zu", i);
        snprintf(token, sizeof token, "%.*s.eyB9%s", header_len, tokens[i], signature);
        cr_expect_eq(verify(format, keys, token), JWT_BAD_SIGNATURE, "%zu", i);
        snprintf(token, sizeof token, "%.*s.e30%.41s", header_len, tokens[i], signature);
        cr_expect_eq(verify(format, keys, token), JWT_BAD_SIGNATURE, "%zu", i);
    }
}

Test(jwt, algorithm_must_fit_the_curve_and_the_hash)
{
    cr_expect_eq(verify(JWT_KEYS_JWKS, more_jwks, wrong_curve_token), JWT_BAD_SIGNATURE);
    cr_expect_eq(verify(JWT_KEYS_JWKS, more_jwks, ec_token), JWT_WRONG_ALGORITHM);
    cr_expect_eq(verify(JWT_KEYS_PEM, pem, es384_token), JWT_WRONG_ALGORITHM);
    cr_expect_eq(verify(JWT_KEYS_PEM, pem, hs512_token), JWT_WRONG_ALGORITHM);
    cr_expect_eq(verify(JWT_KEYS_SECRETS, SECRET, sign("{\"alg\":\"HS512\"}", "{}", SECRET)),
                 JWT_BAD_SIGNATURE);
}

Test(jwt, every_changed_byte_and_every_cut_is_refused)
{
    const char *tokens[] = {rsa_token, ec_token, ed_token, sign(HS256, "{}", SECRET)};

    for (size_t i = 0; i < 4; i++) {
        enum jwt_keys_format format = i < 3 ? JWT_KEYS_JWKS : JWT_KEYS_SECRETS;
        const char *keys = i < 3 ? jwks : SECRET;
        char changed[1024];

        for (size_t at = 0; tokens[i][at] != '\0'; at++) {
            const char others[] = {tokens[i][at] == 'A' ? 'B' : 'A', (char)0xdf, '\0'};

            snprintf(changed, sizeof changed, "%s", tokens[i]);
            for (size_t n = 0; n < sizeof others; n++) {
                changed[at] = others[n];
                if (verify(format, keys, changed) == JWT_OK)
                    cr_assert_fail("%s", changed);
            }
        }
    }
}

Test(jwt, each_line_of_a_file_is_a_secret)
{
    const char *secrets = SECRET "1\r\n\n" SECRET "2\n";

    cr_expect_eq(verify(JWT_KEYS_SECRETS, secrets, sign(HS256, "{}", SECRET "1")), JWT_OK);
    cr_expect_eq(verify(JWT_KEYS_SECRETS, secrets, sign(HS256, "{}", SECRET "2")), JWT_OK);
    cr_expect_eq(verify(JWT_KEYS_SECRETS, secrets, sign(HS256, "{}", "")), JWT_BAD_SIGNATURE);
}

Test(jwt, headers_are_refused_with_their_reason)
{
    static const struct {
        const char *header;
        enum jwt_result result;
    } cases[] = {
        {"{\"alg\":\"none\"}", JWT_UNSIGNED},
        {"{\"alg\":\"nOnE\"}", JWT_UNSIGNED},
        {"{\"alg\":\"HS224\"}", JWT_UNKNOWN_ALGORITHM},
        {"{\"alg\":\"\"}", JWT_UNKNOWN_ALGORITHM},
        {"{\"alg\":1}", JWT_UNKNOWN_ALGORITHM},
        {"{\"alg\":\"HS256\\u0000\"}", JWT_MALFORMED},
        {"{\"alg\":\"none\",\"alg\":\"HS256\"}", JWT_DUPLICATE_MEMBER},
        {"{\"alg\":\"RS256\",\"crit\":[\"b64\"]}", JWT_CRITICAL_HEADER},
        {"{\"alg\":\"RS256\",\"kid\":\"other\"}", JWT_UNKNOWN_KEY},
        {"{\"alg\":\"RS256\",\"kid\":\"rsa\"}", JWT_BAD_SIGNATURE},
        {"{\"alg\":\"ES256\",\"kid\":\"rsa\"}", JWT_WRONG_ALGORITHM},
        {"{\"alg\":\"HS256\",\"kid\":\"rsa\"}", JWT_WRONG_ALGORITHM},
        {HS256, JWT_WRONG_ALGORITHM},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        cr_expect_eq(verify(JWT_KEYS_JWKS, jwks, sign(cases[i].header, "{}", jwks)),
                     cases[i].result, "%s", cases[i].header);
    }
    cr_expect_eq(verify(JWT_KEYS_PEM, pem, sign(HS256, "{}", pem)), JWT_WRONG_ALGORITHM);
}

Test(jwt, signature_of_zeros_is_refused)
{
    uint8_t zeros[64] = {0};

    strrchr(sign("{\"alg\":\"ES256\"}", "{}", SECRET), '.')[1] = '\0';
    append(zeros, sizeof zeros, "");
    cr_expect_eq(verify(JWT_KEYS_PEM, pem, token), JWT_BAD_SIGNATURE);
}

Test(jwt, malformed_and_large_tokens_are_refused)
{
    const char *texts[] = {"", "..", "e30.e30", "e30.e30..", "e30=.e30.", "e30.W10.", "e30.."};
    static char large[JWT_BYTES_MAX];

    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        cr_expect_eq(verify(JWT_KEYS_SECRETS, SECRET, texts[i]), JWT_MALFORMED, "%s", texts[i]);
    cr_expect_eq(verify(JWT_KEYS_SECRETS, SECRET, sign(HS256, "{\"sub\":1,\"sub\":2}", SECRET)),
                 JWT_DUPLICATE_MEMBER);
    snprintf(large, sizeof large, "{%12000s}", "");
    cr_expect_eq(verify(JWT_KEYS_SECRETS, SECRET, sign(HS256, large, SECRET)), JWT_OK);
    snprintf(large, sizeof large, "{%12500s}", "");
    cr_expect_eq(verify(JWT_KEYS_SECRETS, SECRET, sign(HS256, large, SECRET)), JWT_TOO_LARGE);
}

Test(jwt, claims_are_refused_with_their_reason)
{
#define OURS "{\"iss\":\"shop\",\"aud\":\"natter\""
    static const struct {
        const char *claims;
        enum jwt_result result;
    } cases[] = {
        {OURS ",\"exp\":1001}", JWT_OK},
        {OURS ",\"exp\":1001.5,\"nbf\":1030}", JWT_OK},
        {OURS ",\"exp\":1e300}", JWT_OK},
        {OURS ",\"exp\":1001,\"a\":[108234567890123456789,-1e999,true,\"\\\"1e999\"]}", JWT_OK},
        {OURS ",\"exp\":1e999}", JWT_NO_EXPIRY},
        {OURS ",\"exp\":1000}", JWT_EXPIRED},
        {OURS ",\"exp\":-1e300}", JWT_EXPIRED},
        {OURS "}", JWT_NO_EXPIRY},
        {OURS ",\"exp\":\"2000\"}", JWT_NO_EXPIRY},
        {OURS ",\"exp\":2000,\"nbf\":1031}", JWT_NOT_YET_VALID},
        {OURS ",\"exp\":2000,\"nbf\":\"1031\"}", JWT_MALFORMED},
        {"{\"iss\":\"shop\",\"aud\":[1,\"natter\"],\"exp\":2000}", JWT_OK},
        {"{\"iss\":\"shop\",\"aud\":[\"natter2\"],\"exp\":2000}", JWT_WRONG_AUDIENCE},
        {"{\"iss\":\"shop\",\"exp\":2000}", JWT_WRONG_AUDIENCE},
        {"{\"iss\":\"shop\",\"client_id\":\"natter\",\"exp\":2000}", JWT_OK},
        {"{\"iss\":\"shop\",\"client_id\":\"x\",\"exp\":2000}", JWT_WRONG_AUDIENCE},
        {"{\"iss\":\"shop\",\"client_id\":\"natter\",\"aud\":\"x\",\"exp\":2000}",
         JWT_WRONG_AUDIENCE},
        {"{\"iss\":\"shop\",\"client_id\":\"natter\",\"aud\":[],\"exp\":2000}", JWT_WRONG_AUDIENCE},
        {"{\"iss\":[\"shop\"],\"aud\":\"natter\",\"exp\":2000}", JWT_WRONG_ISSUER},
        {"{\"aud\":\"natter\",\"exp\":2000}", JWT_WRONG_ISSUER},
    };

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct jwt jwt;

        cr_assert_eq(jwt_parse(&jwt, bytes_of_str(sign(HS256, cases[i].claims, SECRET))), JWT_OK);
        cr_expect_eq(jwt_check_claims(&jwt, "shop", "natter", NOW_S), cases[i].result, "%s",
                     cases[i].claims);
        jwt_fini(&jwt);
    }
}

Test(jwt, unsafe_and_unusable_keys_are_refused)
{
#define LINE SECRET "\n"
    expect_refused(JWT_KEYS_SECRETS, LINE "short", "weak key");
    expect_refused(JWT_KEYS_SECRETS, "\n", "no key");
    expect_refused(JWT_KEYS_SECRETS, pem, "expected a secret");
    expect_refused(JWT_KEYS_SECRETS, jwks, "expected a secret");
    expect_refused(JWT_KEYS_SECRETS, LINE LINE LINE LINE LINE LINE LINE LINE LINE, "more than 8");
    expect_refused(JWT_KEYS_PEM, weak_pem, "weak key");
    expect_refused(JWT_KEYS_PEM, secp256k1_pem, "P-521 or Ed25519");
    expect_refused(JWT_KEYS_PEM, "-----BEGIN CERTIFICATE-----\n", "PUBLIC KEY");
    expect_refused(JWT_KEYS_PEM, SECRET, "no key");
    expect_refused(JWT_KEYS_JWKS, "<html>", "invalid JSON in line 1");
    expect_refused(JWT_KEYS_JWKS, "{\"keys\":[]}", "no key");
    expect_refused(JWT_KEYS_JWKS,
                   "{\"keys\":[7,{\"kty\":\"RSA\"},{\"kty\":\"oct\",\"k\":\"AAAA\"}]}",
                   "key number 1 is unusable: expected \"kty\"");
    expect_refused(JWT_KEYS_JWKS, "{\"kty\":\"OKP\",\"d\":\"AAAA\"}", "private key");
}

Test(jwt, members_of_a_key_can_rule_it_out)
{
    static const struct {
        const char *name;
        const char *value;
        enum jwt_result result;
    } cases[] = {{"use", "sig", JWT_OK},
                 {"alg", "RS256", JWT_OK},
                 {"use", "enc", JWT_UNUSABLE_KEY},
                 {"alg", "PS256", JWT_WRONG_ALGORITHM},
                 {"alg", "RS512", JWT_WRONG_ALGORITHM},
                 {"alg", "RSA-OAEP", JWT_UNUSABLE_KEY},
                 {"e", "AQ", JWT_UNUSABLE_KEY}};

    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        json_t *set = json_loads(jwks, 0, NULL);
        char text[4096] = "";

        json_object_set_new(json_array_get(json_object_get(set, "keys"), 0), cases[i].name,
                            json_string(cases[i].value));
        json_dumpb(set, text, sizeof text - 1, 0);
        cr_expect_eq(verify(JWT_KEYS_JWKS, text, rsa_token), cases[i].result, "%s", cases[i].value);
        json_decref(set);
    }
}
