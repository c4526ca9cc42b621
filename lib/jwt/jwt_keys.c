#include "lib/jwt/jwt_keys.h"

#include "lib/base/libcrypto.h"
#include "lib/base/system_file.h"
#include "lib/json/read.h"

#include <errno.h>
#include <pthread.h>
#include <sodium.h>
#include <stdatomic.h>
#include <stdlib.h>

#define NUMBER_BYTES_MAX 1024 /* RSA with 8192 bits */
#define P256_BYTES ((size_t)32)

enum algorithm { UNSUPPORTED, HS256, RS256, ES256, EDDSA };

struct key {
    enum algorithm algorithm;
    bool is_weak;
    char *id;         /* NULL: none */
    EVP_PKEY *public; /* NULL for HS256 */
    union {
        crypto_auth_hmacsha256_state keyed;
        uint8_t ed25519[crypto_sign_PUBLICKEYBYTES];
    };
};

struct jwt_keys {
    _Atomic uint32_t references;
    char *json; /* see jwt_keys_json() */
    size_t count;
    struct key keys[JWT_KEYS_MAX];
};

static enum algorithm algorithm_of(const char *name)
{
    static const char *const names[] = {"", "HS256", "RS256", "ES256", "EdDSA"};

    for (enum algorithm a = HS256; a <= EDDSA; a++) {
        if (strcmp(name, names[a]) == 0)
            return a;
    }
    return strcmp(name, "Ed25519") == 0 ? EDDSA : UNSUPPORTED; /* the name in RFC 9864 */
}

/* --- reading. The functions return NULL, or the reason why the text cannot be used. ------------ */

static const char *read_secrets(struct jwt_keys *keys, struct bytes text)
{
    while (text.len > 0) {
        struct bytes line = bytes_take_until(&text, '\n');
        struct key *key = &keys->keys[keys->count];

        line.len -= line.len > 0 && line.data[line.len - 1] == '\r';
        if (line.len == 0)
            continue;
        if (bytes_start_with(line, bytes_of_str("-----")) ||
            memmem(line.data, line.len, "\"kty\"", 5))
            return "expected a secret, but got a key in PEM or JWK format";
        if (line.len < crypto_auth_hmacsha256_BYTES)
            return "weak key: a secret needs at least 32 bytes";
        if (keys->count++ == JWT_KEYS_TRIED_MAX)
            return "more than 8 secrets";
        key->algorithm = HS256;
        crypto_auth_hmacsha256_init(&key->keyed, (const uint8_t *)line.data, line.len);
    }
    return NULL;
}

/* Takes <public>, which may be NULL, and finds its algorithm. */
static void set_public(struct key *key, EVP_PKEY *public)
{
    int type = public == NULL ? EVP_PKEY_NONE : libcrypto.EVP_PKEY_get_base_id(public);
    size_t len = sizeof key->ed25519;
    size_t exponent = 0;
    char curve[32];

    key->public = public;
    if (type == EVP_PKEY_RSA && libcrypto.EVP_PKEY_get_bits(public) <= NUMBER_BYTES_MAX * 8 &&
        libcrypto.EVP_PKEY_get_size_t_param(public, "e", &exponent) == 1) {
        key->algorithm = RS256;
        key->is_weak = libcrypto.EVP_PKEY_get_bits(public) < 2048 || exponent < 3;
    } else if (type == EVP_PKEY_EC &&
               libcrypto.EVP_PKEY_get_group_name(public, curve, sizeof curve, NULL) == 1 &&
               strcmp(curve, "prime256v1") == 0) {
        key->algorithm = ES256;
    } else if (type == EVP_PKEY_ED25519 &&
               libcrypto.EVP_PKEY_get_raw_public_key(public, key->ed25519, &len) == 1) {
        key->algorithm = EDDSA;
    }
}

static const char *read_pem(struct jwt_keys *keys, struct bytes text)
{
    const char *begin;

    while ((begin = memmem(text.data, text.len, "-----BEGIN ", 11)) != NULL) {
        struct key *key = &keys->keys[keys->count];
        uint8_t der[2 * NUMBER_BYTES_MAX];
        const uint8_t *at = der;
        struct bytes encoded;
        size_t len;

        text = bytes_after(text, (size_t)(begin - text.data));
        if (!bytes_skip(&text, "-----BEGIN PUBLIC KEY-----"))
            return "expected BEGIN PUBLIC KEY, not a private key or a certificate";
        if (keys->count++ == JWT_KEYS_TRIED_MAX)
            return "more than 8 keys";
        encoded = bytes_take_until(&text, '-');
        if (bytes_are_ascii(encoded) &&
            sodium_base642bin(der, sizeof der, encoded.data, encoded.len, " \t\r\n", &len, NULL,
                              sodium_base64_VARIANT_ORIGINAL) == 0)
            set_public(key, libcrypto.d2i_PUBKEY(NULL, &at, (long)len));
        if (key->algorithm == UNSUPPORTED)
            return "expected a key of the type RSA, P-256 or Ed25519";
        if (key->is_weak)
            return "weak key: RSA needs at least 2048 bits";
    }
    return NULL;
}

/* Returns the length, or 0 if the member is missing or invalid. */
static size_t decode_member(const json_t *jwk, const char *name, uint8_t *out, size_t size)
{
    size_t len;

    return jwt_decode(bytes_of_str(json_read_text(jwk, name)), out, size, &len) ? len : 0;
}

/* libcrypto wants these numbers in the byte order of the machine. */
static OSSL_PARAM decode_number(const json_t *jwk, const char *name, uint8_t *out, size_t size)
{
    size_t len = decode_member(jwk, name, out, size);

    for (size_t i = 0; __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ && i < len / 2; i++) {
        uint8_t first = out[i];

        out[i] = out[len - 1 - i];
        out[len - 1 - i] = first;
    }
    return (OSSL_PARAM)OSSL_PARAM_BN(name, out, len);
}

/* NULL if it is invalid or of another type. */
static EVP_PKEY *public_of_jwk(const json_t *jwk)
{
    const char *type = json_read_text(jwk, "kty");
    const char *curve = json_read_text(jwk, "crv");
    uint8_t number[NUMBER_BYTES_MAX + 1] = {POINT_CONVERSION_UNCOMPRESSED};
    uint8_t exponent[8];
    char group[] = "P-256";
    OSSL_PARAM parts[3] = {0};
    EVP_PKEY *public = NULL;
    EVP_PKEY_CTX *operation;
    size_t x_len = decode_member(jwk, "x", number + 1, P256_BYTES);

    if (strcmp(type, "RSA") == 0) {
        parts[0] = decode_number(jwk, "n", number, sizeof number);
        parts[1] = decode_number(jwk, "e", exponent, sizeof exponent);
    } else if (strcmp(type, "EC") == 0 && strcmp(curve, group) == 0 && x_len == P256_BYTES &&
               decode_member(jwk, "y", number + 1 + x_len, P256_BYTES) == P256_BYTES) {
        parts[0] = (OSSL_PARAM)OSSL_PARAM_utf8_string("group", group, sizeof group - 1);
        parts[1] = (OSSL_PARAM)OSSL_PARAM_octet_string("pub", number, 1 + 2 * P256_BYTES);
    } else if (strcmp(type, "OKP") == 0 && strcmp(curve, "Ed25519") == 0) {
        type = "ED25519";
        parts[0] = (OSSL_PARAM)OSSL_PARAM_octet_string("pub", number + 1, x_len);
    } else {
        return NULL;
    }
    operation = libcrypto.EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
    if (operation != NULL && libcrypto.EVP_PKEY_fromdata_init(operation) == 1)
        (void)libcrypto.EVP_PKEY_fromdata(operation, &public, EVP_PKEY_PUBLIC_KEY, parts);
    libcrypto.EVP_PKEY_CTX_free(operation);
    return public;
}

/* Keeps unusable keys, too, so that their ids are known. */
static const char *read_jwk(struct jwt_keys *keys, const json_t *jwk)
{
    const char *id = json_read_text_or_null(jwk, "kid");
    const char *use = json_read_text_or_null(jwk, "use");
    const char *algorithm = json_read_text_or_null(jwk, "alg");
    struct key *key;

    if (keys->count == JWT_KEYS_MAX)
        return "more than 100 keys";
    if (json_object_get(jwk, "d") != NULL)
        return "expected public keys, but got a private key";
    key = &keys->keys[keys->count++];
    set_public(key, public_of_jwk(jwk));
    if ((use != NULL && strcmp(use, "sig") != 0) ||
        (algorithm != NULL && algorithm_of(algorithm) != key->algorithm))
        key->algorithm = UNSUPPORTED;
    key->id = id == NULL ? NULL : bytes_dup(bytes_of_str(id));
    return id != NULL && key->id == NULL ? "out of memory" : NULL;
}

static const char *read_jwks(struct jwt_keys *keys, struct bytes text)
{
    json_t *root = json_loadb(text.data, text.len, JSON_REJECT_DUPLICATES, NULL);
    const json_t *list = json_object_get(root, "keys");
    const char *reason = NULL;

    if (json_object_get(root, "kty") != NULL)
        reason = read_jwk(keys, root);
    else if (!json_is_array(list))
        reason = "expected JSON with a list \"keys\"";
    for (size_t i = 0; reason == NULL && i < json_array_size(list); i++)
        reason = read_jwk(keys, json_array_get(list, i));
    keys->json = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    return reason;
}

struct jwt_keys *jwt_keys_parse(enum jwt_keys_format format, struct bytes text, const char **reason)
{
    struct jwt_keys *keys = calloc(1, sizeof *keys);

    *reason = "out of memory";
    if (keys == NULL || sodium_init() < 0) {
        free(keys);
        return NULL;
    }
    keys->references = 1;
    if (text.len > JWT_KEYS_BYTES_MAX) {
        *reason = "larger than 256 KiB";
    } else if (format == JWT_KEYS_SECRETS) {
        *reason = read_secrets(keys, text);
    } else if ((*reason = libcrypto_load()) == NULL) {
        *reason = format == JWT_KEYS_PEM ? read_pem(keys, text) : read_jwks(keys, text);
        libcrypto.ERR_clear_error();
    }
    if (*reason == NULL && jwt_keys_count(keys) > 0)
        return keys;
    if (*reason == NULL)
        *reason = "contains no usable key";
    jwt_keys_unref(keys);
    return NULL;
}

struct jwt_keys *jwt_keys_read_file(enum jwt_keys_format format, const char *path,
                                    const char **reason)
{
    size_t size = JWT_KEYS_BYTES_MAX + 2; /* so that a longer file is noticed */
    char *room = malloc(size);
    struct jwt_keys *keys = NULL;
    struct bytes text;

    if (room == NULL || !system_file_read(path, room, size, &text)) {
        *reason = strerror(errno);
    } else {
        keys = jwt_keys_parse(format, text, reason);
        sodium_memzero(room, text.len);
    }
    free(room);
    return keys;
}

static pthread_mutex_t slots_lock = PTHREAD_MUTEX_INITIALIZER;

struct jwt_keys *jwt_keys_take(struct jwt_keys *const *slot)
{
    struct jwt_keys *keys;

    pthread_mutex_lock(&slots_lock);
    keys = *slot;
    if (keys != NULL)
        atomic_fetch_add(&keys->references, 1);
    pthread_mutex_unlock(&slots_lock);
    return keys;
}

void jwt_keys_replace(struct jwt_keys **slot, struct jwt_keys *fresh)
{
    struct jwt_keys *before;

    pthread_mutex_lock(&slots_lock);
    before = *slot;
    *slot = fresh;
    pthread_mutex_unlock(&slots_lock);
    jwt_keys_unref(before);
}

void jwt_keys_unref(struct jwt_keys *keys)
{
    if (keys == NULL || atomic_fetch_sub(&keys->references, 1) != 1)
        return;
    for (size_t i = 0; i < keys->count; i++) {
        free(keys->keys[i].id);
        if (keys->keys[i].public != NULL)
            libcrypto.EVP_PKEY_free(keys->keys[i].public);
    }
    free(keys->json);
    sodium_memzero(keys->keys, keys->count * sizeof keys->keys[0]);
    free(keys);
}

const char *jwt_keys_json(const struct jwt_keys *keys)
{
    return keys->json == NULL ? "" : keys->json;
}

size_t jwt_keys_count(const struct jwt_keys *keys)
{
    size_t count = 0;

    for (size_t i = 0; keys != NULL && i < keys->count; i++)
        count += keys->keys[i].algorithm != UNSUPPORTED && !keys->keys[i].is_weak;
    return count;
}

/* --- verifying --------------------------------------------------------------------------------- */

/* Writes one half of an ES256 signature as an INTEGER of DER. Returns the end. */
static uint8_t *put_integer(uint8_t *out, const uint8_t *number)
{
    size_t len = P256_BYTES;

    for (; len > 1 && number[0] == 0; len--)
        number++;
    *out++ = V_ASN1_INTEGER;
    *out++ = (uint8_t)(len + (number[0] >> 7));
    if (number[0] >> 7)
        *out++ = 0;
    return mempcpy(out, number, len);
}

static bool fits_public(const struct key *key, struct bytes text, const uint8_t *signature,
                        size_t len)
{
    uint8_t der[2 + 2 * (3 + P256_BYTES)] = {V_ASN1_CONSTRUCTED | V_ASN1_SEQUENCE};
    uint8_t hash[crypto_hash_sha256_BYTES];
    EVP_PKEY_CTX *operation;
    bool fits;

    if (key->algorithm == ES256) {
        if (len != 2 * P256_BYTES)
            return false;
        len = (size_t)(put_integer(put_integer(der + 2, signature), signature + P256_BYTES) - der);
        der[1] = (uint8_t)(len - 2);
        signature = der;
    }
    crypto_hash_sha256(hash, (const uint8_t *)text.data, text.len);
    operation = libcrypto.EVP_PKEY_CTX_new(key->public, NULL);
    fits = operation != NULL && libcrypto.EVP_PKEY_verify_init(operation) == 1 &&
           libcrypto.EVP_PKEY_CTX_set_signature_md(operation, libcrypto.EVP_sha256()) == 1 &&
           libcrypto.EVP_PKEY_verify(operation, signature, len, hash, sizeof hash) == 1;
    libcrypto.EVP_PKEY_CTX_free(operation);
    libcrypto.ERR_clear_error();
    return fits;
}

static bool fits_key(const struct key *key, struct bytes text, const uint8_t *signature, size_t len)
{
    uint8_t expected[crypto_auth_hmacsha256_BYTES];
    crypto_auth_hmacsha256_state state;

    if (key->algorithm == EDDSA) {
        return len == crypto_sign_BYTES &&
               crypto_sign_verify_detached(signature, (const uint8_t *)text.data, text.len,
                                           key->ed25519) == 0;
    }
    if (key->algorithm != HS256)
        return fits_public(key, text, signature, len);
    state = key->keyed;
    crypto_auth_hmacsha256_update(&state, (const uint8_t *)text.data, text.len);
    crypto_auth_hmacsha256_final(&state, expected);
    return len == sizeof expected && crypto_verify_32(signature, expected) == 0;
}

enum jwt_result jwt_keys_verify(const struct jwt_keys *keys, const struct jwt *jwt)
{
    const char *name = json_read_text(jwt->header, "alg");
    const char *id = json_read_text_or_null(jwt->header, "kid");
    enum algorithm algorithm = algorithm_of(name);
    enum jwt_result result = JWT_UNKNOWN_KEY;
    uint8_t signature[NUMBER_BYTES_MAX];
    size_t tries = 0;
    size_t len;

    if (algorithm == UNSUPPORTED)
        return strcasecmp(name, "none") == 0 ? JWT_UNSIGNED : JWT_UNKNOWN_ALGORITHM;
    if (json_object_get(jwt->header, "crit") != NULL)
        return JWT_CRITICAL_HEADER;
    if (!jwt_decode(jwt->signature, signature, sizeof signature, &len))
        return JWT_MALFORMED;
    for (size_t i = 0; keys != NULL && i < keys->count && tries < JWT_KEYS_TRIED_MAX; i++) {
        const struct key *key = &keys->keys[i];
        enum jwt_result reason = key->algorithm != algorithm ? JWT_WRONG_ALGORITHM
                                 : key->is_weak              ? JWT_WEAK_KEY
                                                             : JWT_BAD_SIGNATURE;

        if (id != NULL && key->id != NULL && strcmp(id, key->id) != 0)
            continue;
        if (reason == JWT_BAD_SIGNATURE && fits_key(key, jwt->signed_part, signature, len))
            return JWT_OK;
        tries += reason == JWT_BAD_SIGNATURE;
        result = reason > result ? reason : result; /* that of the key that came closest */
    }
    return result;
}
