/* natter token: makes and explains the JWTs that authorization.tokens accepts. */
#include "cli/base/report.h"
#include "cli/commands/local/ask.h"
#include "cli/print/output.h"
#include "lib/base/buffer.h"
#include "lib/base/secret.h"
#include "lib/base/text_file.h"
#include "lib/jwt/jwt_keys.h"

#include <openssl/ec.h>
#include <openssl/pem.h>
#include <sodium.h>
#include <time.h>

struct token_options {
    struct command_common common; /* first */
    const char *operand;
    const char *files[3]; /* by enum jwt_keys_format */
    const char *issuer;
    const char *audience;
    const char *key_id;
    struct args_list claims;
    int64_t lifetime_ms;
};

#define FIELD(name) offsetof(struct token_options, name)

static const struct token_options defaults = {.lifetime_ms = 3600000};

/* --- make ------------------------------------------------------------------------------------- */

/* Returns the key, and the name of its algorithm. NULL after reporting the error. */
static EVP_PKEY *read_key(const char *path, bool is_secret, const char **algorithm)
{
    const char *reason;
    TEXT_FILE_AUTO char *file = text_file_read(path, JWT_KEYS_BYTES_MAX, TEXT_FILE_ANY, &reason);
    struct bytes text = bytes_of_str(file != NULL ? file : "");
    struct bytes secret = {};
    EVP_PKEY *key = NULL;

    if (file == NULL || (is_secret && (reason = secret_take(&text, &secret)) != NULL)) {
        report_error("cannot read %s: %s", path, reason);
        return NULL;
    }
    if (is_secret) {
        if (secret.len >= crypto_auth_hmacsha256_BYTES)
            key = EVP_PKEY_new_raw_private_key(EVP_PKEY_HMAC, NULL, (const uint8_t *)secret.data,
                                               secret.len);
    } else {
        BIO *in = BIO_new_mem_buf(text.data, (int)text.len);

        key = in == NULL ? NULL : PEM_read_bio_PrivateKey(in, NULL, NULL, NULL);
        BIO_free(in);
    }
    *algorithm = key == NULL                                                 ? NULL
                 : is_secret                                                 ? "HS256"
                 : EVP_PKEY_is_a(key, "RSA")                                 ? "RS256"
                 : EVP_PKEY_is_a(key, "ED25519")                             ? "EdDSA"
                 : EVP_PKEY_is_a(key, "EC") && EVP_PKEY_get_bits(key) == 256 ? "ES256"
                                                                             : NULL;
    if (*algorithm != NULL)
        return key;
    report_error("%s: expected %s", path,
                 is_secret ? "a secret of at least 32 bytes in the first line"
                           : "a private key in PEM format: RSA, P-256 or Ed25519");
    EVP_PKEY_free(key);
    return NULL;
}

static void put_encoded(struct buffer *out, const void *data, size_t len)
{
    size_t size = sodium_base64_encoded_len(len, sodium_base64_VARIANT_URLSAFE_NO_PADDING);
    char *room = buffer_reserve(out, size);

    if (room == NULL)
        return;
    sodium_bin2base64(room, size, data, len, sodium_base64_VARIANT_URLSAFE_NO_PADDING);
    buffer_commit(out, size - 1);
}

static void put_object(struct buffer *out, const json_t *object)
{
    char text[JWT_BYTES_MAX];
    size_t len = json_dumpb(object, text, sizeof text, JSON_COMPACT);

    out->has_failed |= len == 0 || len > sizeof text;
    if (!out->has_failed)
        put_encoded(out, text, len);
}

static bool put_signature(struct buffer *out, EVP_PKEY *key)
{
    const char *digest = EVP_PKEY_is_a(key, "ED25519") ? NULL : "SHA256";
    EVP_MD_CTX *operation = EVP_MD_CTX_new();
    uint8_t signature[1024];
    size_t len = sizeof signature;
    bool is_signed =
        operation != NULL &&
        EVP_DigestSignInit_ex(operation, NULL, digest, NULL, NULL, key, NULL) == 1 &&
        EVP_DigestSign(operation, signature, &len, (uint8_t *)out->data, out->len) == 1;

    EVP_MD_CTX_free(operation);
    if (is_signed && EVP_PKEY_is_a(key, "EC")) { /* from DER to two numbers of 32 bytes */
        const uint8_t *der = signature;
        ECDSA_SIG *numbers = d2i_ECDSA_SIG(NULL, &der, (long)len);

        len = 64;
        is_signed = numbers != NULL && BN_bn2binpad(ECDSA_SIG_get0_r(numbers), signature, 32) > 0 &&
                    BN_bn2binpad(ECDSA_SIG_get0_s(numbers), signature + 32, 32) > 0;
        ECDSA_SIG_free(numbers);
    }
    buffer_put_str(out, ".");
    if (is_signed)
        put_encoded(out, signature, len);
    return is_signed && !out->has_failed;
}

/* NULL after reporting the error. */
static json_t *make_claims(const struct token_options *o)
{
    json_int_t now_s = time(NULL);
    json_t *claims =
        json_pack("{ss ss* ss* sI sI}", "sub", o->operand, "iss", o->issuer, "aud", o->audience,
                  "iat", now_s, "exp", now_s + (json_int_t)(o->lifetime_ms + 999) / 1000);
    bool is_valid = claims != NULL;

    for (size_t i = 0; is_valid && i < o->claims.count; i++) {
        const char *name = o->claims.items[i];
        const char *text = strchr(name, '=');
        json_t *value = text == NULL ? NULL : json_loads(text + 1, JSON_DECODE_ANY, NULL);

        is_valid = text != NULL &&
                   json_object_setn_new(claims, name, (size_t)(text - name),
                                        value != NULL ? value : json_string(text + 1)) == 0;
    }
    if (is_valid)
        return claims;
    report_error("--claim takes NAME=VALUE, and all claims must be UTF-8");
    json_decref(claims);
    return NULL;
}

static enum command_status run_make(const void *options)
{
    const struct token_options *o = options;
    bool is_secret = o->files[JWT_KEYS_SECRETS] != NULL;
    enum command_status status = COMMAND_USAGE;
    char room[JWT_BYTES_MAX];
    struct buffer token = buffer_over(room, sizeof room);
    const char *algorithm;
    json_auto_t *claims = NULL;
    EVP_PKEY *key = NULL;

    if (is_secret == (o->files[JWT_KEYS_PEM] != NULL))
        report_error("give either --secret-file or --key-file");
    else if ((claims = make_claims(o)) != NULL)
        key =
            read_key(o->files[is_secret ? JWT_KEYS_SECRETS : JWT_KEYS_PEM], is_secret, &algorithm);
    if (key != NULL) {
        json_t *header = json_pack("{ss ss ss*}", "alg", algorithm, "typ", "JWT", "kid", o->key_id);

        put_object(&token, header);
        buffer_put_str(&token, ".");
        put_object(&token, claims);
        json_decref(header);
        status = COMMAND_FAILED;
        if (!put_signature(&token, key))
            report_error("cannot sign the token; it may have at most %d bytes", JWT_BYTES_MAX);
        else if (printf("%.*s\n", BYTES_ARG(buffer_bytes(&token))) >= 0 && output_flush())
            status = COMMAND_DONE;
    }
    EVP_PKEY_free(key);
    return status;
}

static const struct args_option make_rows[] = {
    {'\0', "secret-file", "FILE", ARGS_TEXT, 0, FIELD(files[JWT_KEYS_SECRETS]),
     "sign with its first line (HS256)"},
    {'\0', "key-file", "FILE", ARGS_TEXT, 0, FIELD(files[JWT_KEYS_PEM]),
     "sign with this private key (PEM)"},
    {'\0', "kid", "ID", ARGS_TEXT, 0, FIELD(key_id), "the key id (kid)"},
    {'\0', "issuer", "TEXT", ARGS_TEXT, 0, FIELD(issuer), "the iss claim"},
    {'\0', "audience", "TEXT", ARGS_TEXT, 0, FIELD(audience), "the aud claim"},
    {'c', "claim", "NAME=VALUE", ARGS_LIST, 0, FIELD(claims),
     "another claim; VALUE is JSON or a string"},
    {'\0', "lifetime", "DURATION", ARGS_DURATION, 0, FIELD(lifetime_ms), "lifetime of the token"},
    {'h', "help", NULL, ARGS_FLAG, 0, FIELD(common.wants_help), "print this help"},
};
static const struct args_group make_group = ARGS_GROUP("Options", make_rows);

const struct command command_token_make = {
    .name = "token make",
    .peer = COMMAND_OF_USER,
    .summary = "sign a token for testing",
    .details = "Prints a JWT for a node with authorization.tokens. The type of the key\n"
               "determines the algorithm: RS256, ES256 or EdDSA. Clients pass the JWT with\n"
               "--token.\n",
    .examples = "  natter token make ali --secret-file secret --issuer shop --audience natter\n"
                "  natter token make ali --key-file private.pem --claim 'teams=[\"red\"]'\n",
    .groups = {&make_group},
    .operands = {{"USER", true, FIELD(operand), "the end user's id (the sub claim)"}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct token_options),
    .run = run_make,
};

/* --- show ------------------------------------------------------------------------------------- */

static void print_token(const struct jwt *jwt)
{
    time_t expires = (time_t)jwt_time_s(jwt, "exp");
    char text[32] = "never";
    struct tm parts;

    if (expires >= 0)
        strftime(text, sizeof text, "%FT%TZ", gmtime_r(&expires, &parts));
    printf("header   ");
    output_json(jwt->header);
    printf("claims   ");
    output_json(jwt->claims);
    printf("expires  %s\n", text);
}

static enum command_status run_show(const void *options)
{
    const struct token_options *o = options;
    char line[JWT_BYTES_MAX + 8] = "";
    struct jwt_keys *keys = NULL;
    enum jwt_result result;
    const char *reason;
    struct jwt jwt;

    for (enum jwt_keys_format format = JWT_KEYS_SECRETS; format <= JWT_KEYS_JWKS && keys == NULL;
         format++) {
        if (o->files[format] != NULL &&
            (keys = jwt_keys_read_file(format, o->files[format], &reason)) == NULL)
            return report_failure(COMMAND_USAGE, "%s: %s", o->files[format], reason);
    }
    if (o->operand == NULL && !ask_read_line(line, sizeof line))
        return COMMAND_FAILED;
    for (size_t at = 0; (reason = jwt_keys_next_skipped(keys, &at)) != nullptr;)
        printf("skipped  %s\n", reason);
    result = jwt_parse(&jwt, bytes_trim(bytes_of_str(o->operand != NULL ? o->operand : line)));
    if (result == JWT_OK) {
        print_token(&jwt);
        result = jwt_keys_verify(keys, &jwt);
    }
    if (result == JWT_OK || (result == JWT_UNKNOWN_KEY && keys == NULL))
        result = jwt_check_claims(&jwt, o->issuer, o->audience, time(NULL));
    printf("result   %s\n", result == JWT_OK && keys == NULL
                                ? "signature not checked: no key was given"
                                : jwt_result_text(result));
    jwt_fini(&jwt);
    jwt_keys_unref(keys);
    return result == JWT_OK ? COMMAND_DONE : COMMAND_FAILED;
}

static const struct args_option show_rows[] = {
    {'\0', "secret-file", "FILE", ARGS_TEXT, 0, FIELD(files[JWT_KEYS_SECRETS]),
     "check it with these secrets"},
    {'\0', "key-file", "FILE", ARGS_TEXT, 0, FIELD(files[JWT_KEYS_PEM]),
     "or with these public keys (PEM)"},
    {'\0', "jwks-file", "FILE", ARGS_TEXT, 0, FIELD(files[JWT_KEYS_JWKS]), "or with this key set"},
    {'\0', "issuer", "TEXT", ARGS_TEXT, 0, FIELD(issuer), "require this issuer"},
    {'\0', "audience", "TEXT", ARGS_TEXT, 0, FIELD(audience), "require this audience"},
    {'h', "help", NULL, ARGS_FLAG, 0, FIELD(common.wants_help), "print this help"},
};
static const struct args_group show_group = ARGS_GROUP("Options", show_rows);

const struct command command_token_show = {
    .name = "token show",
    .peer = COMMAND_OF_USER,
    .summary = "decode and verify a token",
    .details = "Prints the header, claims and expiry, and checks the token as a node does. If a\n"
               "check fails, the exit status is 1. The signature is checked only with a key.\n",
    .examples = "  natter token show --jwks-file keys.json --audience natter <token.txt\n",
    .groups = {&show_group},
    .operands = {{"TOKEN", false, FIELD(operand), "the JWT (default: one line of standard input)"}},
    .defaults = &defaults,
    .options_bytes = sizeof(struct token_options),
    .run = run_show,
};
