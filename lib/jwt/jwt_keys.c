#include "lib/jwt/jwt_keys.h"

#include "lib/base/libcrypto.h"
#include "lib/base/secret.h"
#include "lib/base/text_file.h"
#include "lib/json/read.h"

#include <mbedtls/md.h>
#include <pthread.h>
#include <sodium.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#define NUMBER_BYTES_MAX 1024   /* RSA with 8192 bits */
#define COORDINATE_BYTES_MAX 66 /* P-521 */
#define SECRET_BYTES_MIN 32
#define CERTIFICATE_BYTES_MAX 8192
#define CERTIFICATE_BEGIN "-----BEGIN CERTIFICATE-----"

enum key_type { UNSUPPORTED, KEY_SECRET, KEY_RSA, KEY_P256, KEY_P384, KEY_P521, KEY_ED25519 };

static const struct curve {
    const char *name;  /* in a JWK */
    const char *group; /* in libcrypto */
    size_t bytes;      /* of a coordinate, and of each half of a signature */
} curves[] = {[KEY_P256] = {"P-256", "prime256v1", 32},
              [KEY_P384] = {"P-384", "secp384r1", 48},
              [KEY_P521] = {"P-521", "secp521r1", 66}};

static const struct algorithm {
    const char *name;
    enum key_type key_type;
    mbedtls_md_type_t hash;
    bool is_pss;
} algorithms[] = {
    {"HS256", KEY_SECRET, MBEDTLS_MD_SHA256, false},
    {"HS384", KEY_SECRET, MBEDTLS_MD_SHA384, false},
    {"HS512", KEY_SECRET, MBEDTLS_MD_SHA512, false},
    {"RS256", KEY_RSA, MBEDTLS_MD_SHA256, false},
    {"RS384", KEY_RSA, MBEDTLS_MD_SHA384, false},
    {"RS512", KEY_RSA, MBEDTLS_MD_SHA512, false},
    {"PS256", KEY_RSA, MBEDTLS_MD_SHA256, true},
    {"PS384", KEY_RSA, MBEDTLS_MD_SHA384, true},
    {"PS512", KEY_RSA, MBEDTLS_MD_SHA512, true},
    {"ES256", KEY_P256, MBEDTLS_MD_SHA256, false},
    {"ES384", KEY_P384, MBEDTLS_MD_SHA384, false},
    {"ES512", KEY_P521, MBEDTLS_MD_SHA512, false},
    {"EdDSA", KEY_ED25519, MBEDTLS_MD_NONE, false},
};

struct key {
    enum key_type type;
    const char *flaw;                  /* why it is skipped, a constant text; NULL: it is usable */
    const struct algorithm *algorithm; /* "alg" of its JWK; NULL: any for its type */
    char *id;                          /* NULL: none */
    EVP_PKEY *public;                  /* NULL for a secret */
    uint8_t *secret;                   /* NULL for a public key */
    size_t secret_len;
    uint64_t fingerprint;
    uint8_t ed25519[crypto_sign_PUBLICKEYBYTES];
};

struct jwt_keys {
    _Atomic uint32_t references;
    char *json; /* see jwt_keys_json() */
    size_t count;
    struct key keys[JWT_KEYS_MAX];
};

/* NULL if it is not supported. */
static const struct algorithm *algorithm_of(const char *name)
{
    if (strcmp(name, "Ed25519") == 0) /* the name in RFC 9864 */
        name = "EdDSA";
    for (size_t i = 0; i < sizeof algorithms / sizeof algorithms[0]; i++) {
        if (strcmp(name, algorithms[i].name) == 0)
            return &algorithms[i];
    }
    return NULL;
}

static enum key_type type_of_curve(const char *name)
{
    for (enum key_type type = KEY_P256; type <= KEY_P521; type++) {
        if (strcmp(name, curves[type].name) == 0 || strcmp(name, curves[type].group) == 0)
            return type;
    }
    return UNSUPPORTED;
}

static bool is_usable(const struct key *key)
{
    return key->flaw == nullptr;
}

static uint64_t fingerprint_of(const uint8_t *data, size_t len)
{
    uint64_t digest[crypto_generichash_BYTES_MIN / sizeof(uint64_t)];

    crypto_generichash((unsigned char *)digest, sizeof digest, data, len, nullptr, 0);
    return digest[0];
}

/* --- reading. The functions return NULL, or the reason why the text cannot be used. ------------ */

/* Returns a text that is valid until the thread's next call. */
[[gnu::format(printf, 1, 2)]] static const char *format_reason(const char *format, ...)
{
    static thread_local char reason[192];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(reason, sizeof reason, format, args);
    va_end(args);
    return reason;
}

static const char *read_secrets(struct jwt_keys *keys, struct bytes text)
{
    bool has_word = false;
    bool has_sentence = false;

    while (text.len > 0) {
        struct bytes line;
        const char *reason = secret_take(&text, &line);
        struct key *key = &keys->keys[keys->count];

        if (reason != NULL || line.len == 0)
            return reason;
        if (bytes_start_with(line, bytes_of_str("-----")) ||
            memmem(line.data, line.len, "\"kty\"", 5))
            return "expected a secret, but got a key in PEM or JWK format";
        /* A sentence beside a random key is most likely a note about that key. */
        *(bytes_is_word(line) ? &has_word : &has_sentence) = true;
        if (has_word && has_sentence)
            return "only some lines have blanks, so these may be notes; remove them, or use "
                   "passphrases with blanks in all lines";
        if (line.len < SECRET_BYTES_MIN)
            return "weak key: a secret needs at least 32 bytes";
        if (keys->count++ == JWT_KEYS_TRIED_MAX)
            return "more than 8 secrets";
        *key = (struct key){.type = KEY_SECRET, .secret = malloc(line.len), .secret_len = line.len};
        if (key->secret == NULL)
            return "out of memory";
        memcpy(key->secret, line.data, line.len);
        key->fingerprint = fingerprint_of(key->secret, line.len);
    }
    return NULL;
}

/* Takes <public>, and finds its type and fingerprint. */
static const char *set_public(struct key *key, EVP_PKEY *public)
{
    uint8_t der[2 * NUMBER_BYTES_MAX];
    int der_len = libcrypto.i2d_PUBKEY(public, nullptr);
    int type = libcrypto.EVP_PKEY_get_base_id(public);
    size_t len = sizeof key->ed25519;
    size_t exponent = 0;
    char curve[32];

    key->public = public;
    if (type == EVP_PKEY_RSA) {
        key->type = KEY_RSA;
        if (libcrypto.EVP_PKEY_get_bits(public) > NUMBER_BYTES_MAX * 8 ||
            libcrypto.EVP_PKEY_get_size_t_param(public, "e", &exponent) != 1)
            return "RSA may have at most 8192 bits, and an exponent of 64 bits";
        if (libcrypto.EVP_PKEY_get_bits(public) < 2048)
            return "weak key: RSA needs at least 2048 bits";
        if (exponent < 3)
            return "weak key: RSA needs an exponent of at least 3";
    } else if (type == EVP_PKEY_EC &&
               libcrypto.EVP_PKEY_get_group_name(public, curve, sizeof curve, NULL) == 1) {
        key->type = type_of_curve(curve);
    } else if (type == EVP_PKEY_ED25519 &&
               libcrypto.EVP_PKEY_get_raw_public_key(public, key->ed25519, &len) == 1) {
        key->type = KEY_ED25519;
    }
    if (key->type == UNSUPPORTED || der_len <= 0 || (size_t)der_len > sizeof der ||
        libcrypto.i2d_PUBKEY(public, &(uint8_t *){der}) != der_len)
        return "expected a key of the type RSA, P-256, P-384, P-521 or Ed25519";
    key->fingerprint = fingerprint_of(der, (size_t)der_len);
    return nullptr;
}

/* Decodes base64 in either alphabet, with or without padding and line breaks, because providers write keys in all these
 * ways. A token has only one valid form (jwt_decode()). Returns the length, or 0 if <text> is invalid or too long. */
static size_t decode_base64(struct bytes text, uint8_t *out, size_t size)
{
    static const int alphabets[] = {sodium_base64_VARIANT_URLSAFE_NO_PADDING,
                                    sodium_base64_VARIANT_ORIGINAL_NO_PADDING};
    size_t len;

    while (text.len > 0 && strchr("= \t\r\n", text.data[text.len - 1]) != nullptr)
        text.len--;
    for (size_t i = 0; i < 2 && bytes_are_ascii(text); i++) {
        if (sodium_base642bin(out, size, text.data, text.len, " \t\r\n", &len, nullptr,
                              alphabets[i]) == 0)
            return len;
    }
    return 0;
}

static const char *read_pem(struct jwt_keys *keys, struct bytes text)
{
    const char *begin;

    while ((begin = memmem(text.data, text.len, "-----BEGIN ", 11)) != NULL) {
        struct key *key = &keys->keys[keys->count];
        uint8_t der[2 * NUMBER_BYTES_MAX];
        const uint8_t *at = der;
        const char *flaw;
        EVP_PKEY *public;
        size_t len;

        text = bytes_after(text, (size_t)(begin - text.data));
        if (!bytes_skip(&text, "-----BEGIN PUBLIC KEY-----"))
            return "expected BEGIN PUBLIC KEY, not a private key or a certificate";
        if (keys->count++ == JWT_KEYS_TRIED_MAX)
            return "more than 8 keys";
        len = decode_base64(bytes_take_until(&text, '-'), der, sizeof der);
        public = libcrypto.d2i_PUBKEY(NULL, &at, (long)len);
        if (public == nullptr)
            return "a key is damaged; copy it again, from its BEGIN line to its END line";
        if ((flaw = set_public(key, public)) != nullptr)
            return flaw;
    }
    return NULL;
}

/* Takes the key of a certificate in base64 or PEM. The set's source vouches for it, so its dates and signature do not
 * count. */
static const char *read_certificate(struct key *key, struct bytes text)
{
    uint8_t der[CERTIFICATE_BYTES_MAX];
    const uint8_t *at = der;
    X509 *certificate;
    EVP_PKEY *public;
    size_t len;

    if (bytes_skip(&text, CERTIFICATE_BEGIN))
        text = bytes_take_until(&text, '-');
    len = decode_base64(text, der, sizeof der);
    certificate = libcrypto.d2i_X509(nullptr, &at, (long)len);
    public = certificate == nullptr ? nullptr : libcrypto.X509_get_pubkey(certificate);
    libcrypto.X509_free(certificate);
    return public == nullptr ? "its certificate is damaged, or larger than 8 KiB"
                             : set_public(key, public);
}

/* Writes a member as a number of <size> bytes, the highest first. Encoders add and drop leading zeros, so these do not
 * count. False if the member is missing, invalid or too large. */
static bool decode_number(const json_t *jwk, const char *name, uint8_t *out, size_t size)
{
    uint8_t decoded[NUMBER_BYTES_MAX + 1];
    const uint8_t *begin = decoded;
    size_t len = decode_base64(bytes_of_str(json_read_text(jwk, name)), decoded, sizeof decoded);

    for (; len > size && *begin == 0; len--)
        begin++;
    if (len == 0 || len > size)
        return false;
    memset(out, 0, size - len);
    memcpy(out + size - len, begin, len);
    return true;
}

/* libcrypto wants the numbers of RSA in the byte order of the machine. */
static OSSL_PARAM native_number(const char *name, uint8_t *number, size_t len)
{
    for (size_t i = 0; __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ && i < len / 2; i++) {
        uint8_t first = number[i];

        number[i] = number[len - 1 - i];
        number[len - 1 - i] = first;
    }
    return (OSSL_PARAM)OSSL_PARAM_BN(name, number, len);
}

static const char *read_numbers(struct key *key, const json_t *jwk)
{
    const char *type = json_read_text(jwk, "kty");
    const char *curve = json_read_text(jwk, "crv");
    size_t half = curves[type_of_curve(curve)].bytes;
    uint8_t number[NUMBER_BYTES_MAX] = {POINT_CONVERSION_UNCOMPRESSED};
    uint8_t exponent[8];
    OSSL_PARAM parts[3] = {0};
    EVP_PKEY *public = NULL;
    EVP_PKEY_CTX *operation;

    if (strcmp(type, "RSA") == 0) {
        if (!decode_number(jwk, "n", number, sizeof number))
            return "expected \"n\" in base64url, with at most 8192 bits";
        if (!decode_number(jwk, "e", exponent, sizeof exponent))
            return "expected \"e\" in base64url, with at most 64 bits";
        parts[0] = native_number("n", number, sizeof number);
        parts[1] = native_number("e", exponent, sizeof exponent);
    } else if (strcmp(type, "EC") == 0) {
        if (half == 0)
            return "expected \"crv\" to be P-256, P-384 or P-521";
        if (!decode_number(jwk, "x", number + 1, half) ||
            !decode_number(jwk, "y", number + 1 + half, half))
            return "expected \"x\" and \"y\" in base64url, with the size of the curve";
        parts[0] =
            (OSSL_PARAM)OSSL_PARAM_utf8_string("group", (char *)(uintptr_t)curve, strlen(curve));
        parts[1] = (OSSL_PARAM)OSSL_PARAM_octet_string("pub", number, 1 + 2 * half);
    } else if (strcmp(type, "OKP") == 0) {
        size_t len = decode_base64(bytes_of_str(json_read_text(jwk, "x")), number, sizeof number);

        if (strcmp(curve, "Ed25519") != 0 || len != sizeof key->ed25519)
            return "expected \"crv\" to be Ed25519, and \"x\" in base64url, with 32 bytes";
        type = "ED25519";
        parts[0] = (OSSL_PARAM)OSSL_PARAM_octet_string("pub", number, len);
    } else {
        return "expected \"kty\" to be RSA, EC or OKP";
    }
    operation = libcrypto.EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
    if (operation != NULL && libcrypto.EVP_PKEY_fromdata_init(operation) == 1)
        (void)libcrypto.EVP_PKEY_fromdata(operation, &public, EVP_PKEY_PUBLIC_KEY, parts);
    libcrypto.EVP_PKEY_CTX_free(operation);
    return public == nullptr ? "its numbers are not those of a key" : set_public(key, public);
}

/* Serializers write null or "" for members that a key does not have. */
static bool has_member(const json_t *jwk, const char *name)
{
    return json_read_text(jwk, name)[0] != '\0';
}

static const char *read_jwk(struct key *key, const json_t *jwk)
{
    const char *certificate = json_string_value(json_array_get(json_object_get(jwk, "x5c"), 0));
    const char *flaw;

    if (has_member(jwk, "use") && strcmp(json_read_text(jwk, "use"), "sig") != 0)
        return "its \"use\" is not \"sig\"";
    if (certificate != nullptr && !has_member(jwk, "n") && !has_member(jwk, "x"))
        flaw = read_certificate(key, bytes_of_str(certificate));
    else
        flaw = read_numbers(key, jwk);
    if (flaw != nullptr || !has_member(jwk, "alg"))
        return flaw;
    key->algorithm = algorithm_of(json_read_text(jwk, "alg"));
    return key->algorithm == nullptr || key->algorithm->key_type != key->type
               ? "its \"alg\" is not a supported signature algorithm for its type"
               : nullptr;
}

/* <entry> is a JWK, or a certificate as a string. Keeps unusable keys, too, so that their ids are known. */
static const char *add_key(struct jwt_keys *keys, const char *id, const json_t *entry)
{
    struct key *key;

    if (keys->count == JWT_KEYS_MAX)
        return "more than 100 keys";
    if (has_member(entry, "d"))
        return "expected public keys, but got a private key";
    key = &keys->keys[keys->count++];
    key->flaw = json_is_string(entry)
                    ? read_certificate(key, bytes_of_str(json_string_value(entry)))
                    : read_jwk(key, entry);
    key->id = id == NULL ? NULL : bytes_dup(bytes_of_str(id));
    return id != NULL && key->id == NULL ? "out of memory" : NULL;
}

/* Google and Firebase publish an object that maps the id of each key to a certificate. */
static bool is_certificate_map(json_t *root)
{
    const char *first = json_string_value(json_object_iter_value(json_object_iter(root)));

    return first != nullptr &&
           bytes_start_with(bytes_of_str(first), bytes_of_str(CERTIFICATE_BEGIN));
}

static const char *explain_syntax_error(const json_error_t *error)
{
    /* Leave out the quotation, since the file may be a secret in the wrong place. */
    const char *quotation = strstr(error->text, " near '");
    int len = quotation != nullptr ? (int)(quotation - error->text) : (int)sizeof error->text;

    return format_reason("invalid JSON in line %d, column %d: %.*s", error->line, error->column,
                         len, error->text);
}

static const char *read_jwks(struct jwt_keys *keys, struct bytes text)
{
    const char *reason = nullptr;
    json_error_t error;
    const json_t *list;
    json_t *root;

    bytes_skip(&text, TEXT_FILE_BOM);
    root = json_loadb(text.len > 0 ? text.data : "", text.len, JSON_REJECT_DUPLICATES, &error);
    if (root == nullptr)
        return explain_syntax_error(&error);
    list = json_is_array(root) ? root : json_object_get(root, "keys");
    if (json_object_get(root, "kty") != nullptr) {
        reason = add_key(keys, json_read_text_or_null(root, "kid"), root);
    } else if (json_is_array(list)) {
        for (size_t i = 0; reason == nullptr && i < json_array_size(list); i++) {
            const json_t *jwk = json_array_get(list, i);

            reason = add_key(keys, json_read_text_or_null(jwk, "kid"), jwk);
        }
    } else if (is_certificate_map(root)) {
        for (void *at = json_object_iter(root); reason == nullptr && at != nullptr;
             at = json_object_iter_next(root, at))
            reason = add_key(keys, json_object_iter_key(at), json_object_iter_value(at));
    } else if (has_member(root, "jwks_uri")) {
        reason = "this is the provider's OpenID configuration; use the URL in its \"jwks_uri\"";
    } else {
        reason = "expected a JSON object with a list \"keys\"";
    }
    keys->json = json_dumps(root, JSON_COMPACT);
    json_decref(root);
    return reason;
}

const char *jwt_keys_next_skipped(const struct jwt_keys *keys, size_t *position)
{
    while (keys != nullptr && *position < keys->count) {
        const struct key *key = &keys->keys[(*position)++];

        if (is_usable(key))
            continue;
        if (key->id != nullptr && bytes_is_word(bytes_of_str(key->id)))
            return format_reason("the key \"%.64s\" is unusable: %s", key->id, key->flaw);
        return format_reason("key number %zu is unusable: %s", *position, key->flaw);
    }
    return nullptr;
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
        *reason = keys->count > 0 ? jwt_keys_next_skipped(keys, &(size_t){}) : "contains no key";
    jwt_keys_unref(keys);
    return NULL;
}

struct jwt_keys *jwt_keys_read_file(enum jwt_keys_format format, const char *path,
                                    const char **reason)
{
    TEXT_FILE_AUTO char *text = text_file_read(path, JWT_KEYS_BYTES_MAX, TEXT_FILE_REGULAR, reason);

    return text == NULL ? NULL : jwt_keys_parse(format, bytes_of_str(text), reason);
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
        if (keys->keys[i].secret != NULL)
            sodium_memzero(keys->keys[i].secret, keys->keys[i].secret_len);
        free(keys->keys[i].secret);
        free(keys->keys[i].id);
        if (keys->keys[i].public != NULL)
            libcrypto.EVP_PKEY_free(keys->keys[i].public);
    }
    free(keys->json);
    free(keys);
}

const char *jwt_keys_json(const struct jwt_keys *keys)
{
    return keys == nullptr || keys->json == NULL ? "" : keys->json;
}

size_t jwt_keys_count(const struct jwt_keys *keys)
{
    size_t count = 0;

    for (size_t i = 0; keys != NULL && i < keys->count; i++)
        count += is_usable(&keys->keys[i]);
    return count;
}

bool jwt_keys_have(const struct jwt_keys *keys, uint64_t fingerprint)
{
    for (size_t i = 0; i < keys->count; i++) {
        if (is_usable(&keys->keys[i]) && keys->keys[i].fingerprint == fingerprint)
            return true;
    }
    return false;
}

bool jwt_keys_have_all(const struct jwt_keys *keys, const struct jwt_keys *others)
{
    for (size_t i = 0; i < others->count; i++) {
        if (is_usable(&others->keys[i]) && !jwt_keys_have(keys, others->keys[i].fingerprint))
            return false;
    }
    return true;
}

/* --- verifying --------------------------------------------------------------------------------- */

/* Writes one half of an ECDSA signature as an INTEGER of DER. Returns the end. */
static uint8_t *put_integer(uint8_t *out, const uint8_t *number, size_t len)
{
    for (; len > 1 && number[0] == 0; len--)
        number++;
    *out++ = V_ASN1_INTEGER;
    *out++ = (uint8_t)(len + (number[0] >> 7));
    if (number[0] >> 7)
        *out++ = 0;
    return mempcpy(out, number, len);
}

static bool fits_public(const struct key *key, const struct algorithm *algorithm, struct bytes text,
                        const uint8_t *signature, size_t len)
{
    const mbedtls_md_info_t *hashing = mbedtls_md_info_from_type(algorithm->hash);
    const EVP_MD *digest = algorithm->hash == MBEDTLS_MD_SHA256   ? libcrypto.EVP_sha256()
                           : algorithm->hash == MBEDTLS_MD_SHA384 ? libcrypto.EVP_sha384()
                                                                  : libcrypto.EVP_sha512();
    uint8_t hash[MBEDTLS_MD_MAX_SIZE];
    EVP_PKEY_CTX *operation = libcrypto.EVP_PKEY_CTX_new(key->public, NULL);
    bool fits = operation != NULL && libcrypto.EVP_PKEY_verify_init(operation) == 1 &&
                libcrypto.EVP_PKEY_CTX_set_signature_md(operation, digest) == 1;

    if (fits && algorithm->is_pss) {
        fits = libcrypto.EVP_PKEY_CTX_set_rsa_padding(operation, RSA_PKCS1_PSS_PADDING) == 1 &&
               libcrypto.EVP_PKEY_CTX_set_rsa_pss_saltlen(operation, RSA_PSS_SALTLEN_DIGEST) == 1;
    }
    fits = fits && mbedtls_md(hashing, (const uint8_t *)text.data, text.len, hash) == 0 &&
           libcrypto.EVP_PKEY_verify(operation, signature, len, hash,
                                     mbedtls_md_get_size(hashing)) == 1;
    libcrypto.EVP_PKEY_CTX_free(operation);
    libcrypto.ERR_clear_error();
    return fits;
}

/* The token has two plain numbers, and libcrypto takes a SEQUENCE of DER. */
static bool fits_curve(const struct key *key, const struct algorithm *algorithm, struct bytes text,
                       const uint8_t *signature)
{
    size_t half = curves[key->type].bytes;
    uint8_t der[3 + 2 * (3 + COORDINATE_BYTES_MAX)];
    uint8_t *begin = der + 3;
    uint8_t *end = put_integer(put_integer(begin, signature, half), signature + half, half);
    uint8_t content_len = (uint8_t)(end - begin);

    *--begin = content_len;
    if (content_len > 127)
        *--begin = 0x81; /* the length follows in one byte */
    *--begin = V_ASN1_CONSTRUCTED | V_ASN1_SEQUENCE;
    return fits_public(key, algorithm, text, begin, (size_t)(end - begin));
}

static bool fits_key(const struct key *key, const struct algorithm *algorithm, struct bytes text,
                     const uint8_t *signature, size_t len)
{
    const mbedtls_md_info_t *hashing = mbedtls_md_info_from_type(algorithm->hash);
    const uint8_t *data = (const uint8_t *)text.data;
    uint8_t expected[MBEDTLS_MD_MAX_SIZE];

    if (key->type == KEY_ED25519) {
        return len == crypto_sign_BYTES &&
               crypto_sign_verify_detached(signature, data, text.len, key->ed25519) == 0;
    }
    if (key->type == KEY_RSA)
        return fits_public(key, algorithm, text, signature, len);
    if (key->type != KEY_SECRET)
        return len == 2 * curves[key->type].bytes && fits_curve(key, algorithm, text, signature);
    return len == mbedtls_md_get_size(hashing) &&
           mbedtls_md_hmac(hashing, key->secret, key->secret_len, data, text.len, expected) == 0 &&
           sodium_memcmp(signature, expected, len) == 0;
}

enum jwt_result jwt_keys_find_signer(const struct jwt_keys *keys, const struct jwt *jwt,
                                     uint64_t *signer)
{
    const char *name = json_read_text(jwt->header, "alg");
    const char *id = json_read_text_or_null(jwt->header, "kid");
    const struct algorithm *algorithm = algorithm_of(name);
    enum jwt_result result = JWT_UNKNOWN_KEY;
    uint8_t signature[NUMBER_BYTES_MAX];
    size_t tries = 0;
    size_t len;

    if (algorithm == NULL)
        return strcasecmp(name, "none") == 0 ? JWT_UNSIGNED : JWT_UNKNOWN_ALGORITHM;
    if (json_object_get(jwt->header, "crit") != NULL)
        return JWT_CRITICAL_HEADER;
    if (!jwt_decode(jwt->signature, signature, sizeof signature, &len))
        return JWT_MALFORMED;
    for (size_t i = 0; keys != NULL && i < keys->count && tries < JWT_KEYS_TRIED_MAX; i++) {
        const struct key *key = &keys->keys[i];
        bool is_named = id != NULL && key->id != NULL;
        bool is_allowed = key->type == algorithm->key_type &&
                          (key->algorithm == NULL || key->algorithm == algorithm);
        enum jwt_result reason = is_allowed ? JWT_BAD_SIGNATURE : JWT_WRONG_ALGORITHM;

        if (is_named && strcmp(id, key->id) != 0)
            continue;
        if (!is_usable(key) && (is_named || is_allowed))
            reason = JWT_UNUSABLE_KEY;
        if (reason == JWT_BAD_SIGNATURE &&
            fits_key(key, algorithm, jwt->signed_part, signature, len)) {
            *signer = key->fingerprint;
            return JWT_OK;
        }
        tries += reason == JWT_BAD_SIGNATURE;
        result = reason > result ? reason : result; /* that of the key that came closest */
    }
    return result;
}
