#include "lib/net/tls/signature.h"

#include "lib/base/libcrypto.h"
#include "lib/net/tls/library.h"

#include <mbedtls/ecdsa.h>
#include <mbedtls/pk.h>
#include <openssl/core_names.h>
#include <sodium.h>

#define KEY_BYTES_MAX 8192 /* in DER format; mbedTLS reads RSA keys of up to 8192 bits */

typedef int random_fn(void *arg, unsigned char *out, size_t len);

/* Declared like the functions that they replace, so the build fails if an upgrade of mbedTLS changes these. */
__typeof__(mbedtls_pk_sign) __real_mbedtls_pk_sign, __wrap_mbedtls_pk_sign;
__typeof__(mbedtls_ecdsa_read_signature) __real_mbedtls_ecdsa_read_signature,
    __wrap_mbedtls_ecdsa_read_signature;
#if MBEDTLS_VERSION_MAJOR >= 3
__typeof__(mbedtls_pk_sign_ext) __real_mbedtls_pk_sign_ext, __wrap_mbedtls_pk_sign_ext;
#endif

/* --- signing ----------------------------------------------------------------------------------- */

void tls_signer_init(struct tls_signer *signer, struct mbedtls_pk_context *key)
{
    unsigned char der[KEY_BYTES_MAX];
    int len = mbedtls_pk_write_key_der(key, der, sizeof der); /* at the end of <der> */
    const unsigned char *at = der + sizeof der - (len > 0 ? len : 0);

    *signer = (struct tls_signer){.key = key};
    if (len > 0)
        signer->copy = libcrypto.d2i_AutoPrivateKey(NULL, &at, len);
    libcrypto.ERR_clear_error();
    sodium_memzero(der, sizeof der);
}

void tls_signer_fini(struct tls_signer *signer)
{
    if (signer->copy != NULL)
        libcrypto.EVP_PKEY_free(signer->copy);
    *signer = (struct tls_signer){0};
}

int tls_signer_random(void *arg, unsigned char *out, size_t len)
{
    return library_random(arg, out, len);
}

/* What mbedTLS was asked to sign. */
struct request {
    const mbedtls_pk_context *key;
    mbedtls_md_type_t digest;
    const unsigned char *hash;
    size_t hash_len;
    random_fn *random;
    void *random_arg;
    int padding; /* for RSA */
};

static const EVP_MD *digest_of(mbedtls_md_type_t digest)
{
    switch (digest) {
    case MBEDTLS_MD_SHA256:
        return libcrypto.EVP_sha256();
    case MBEDTLS_MD_SHA384:
        return libcrypto.EVP_sha384();
    case MBEDTLS_MD_SHA512:
        return libcrypto.EVP_sha512();
    default:
        return NULL;
    }
}

/* A signature with RSA contains the name of the digest. */
static bool set_up_rsa(EVP_PKEY_CTX *operation, const struct request *request)
{
    const EVP_MD *digest = digest_of(request->digest);

    return digest != NULL &&
           libcrypto.EVP_PKEY_CTX_set_rsa_padding(operation, request->padding) == 1 &&
           libcrypto.EVP_PKEY_CTX_set_signature_md(operation, digest) == 1 &&
           (request->padding != RSA_PKCS1_PSS_PADDING ||
            libcrypto.EVP_PKEY_CTX_set_rsa_pss_saltlen(operation, RSA_PSS_SALTLEN_DIGEST) == 1);
}

/* Returns false if mbedTLS must sign. */
static bool sign(const struct request *request, unsigned char *out, size_t room, size_t *len)
{
    const struct tls_signer *signer = request->random_arg;
    EVP_PKEY_CTX *operation;
    bool is_done;

    if (request->random != tls_signer_random)
        return false;
    while (signer != NULL && signer->key != request->key)
        signer = signer->next;
    if (signer == NULL || signer->copy == NULL || request->hash_len == 0)
        return false;
    operation = libcrypto.EVP_PKEY_CTX_new(signer->copy, NULL);
    is_done = operation != NULL && libcrypto.EVP_PKEY_sign_init(operation) == 1 &&
              (libcrypto.EVP_PKEY_get_base_id(signer->copy) != EVP_PKEY_RSA ||
               set_up_rsa(operation, request)) &&
              libcrypto.EVP_PKEY_sign(operation, out, &room, request->hash, request->hash_len) == 1;
    libcrypto.EVP_PKEY_CTX_free(operation);
    if (is_done)
        *len = room;
    else
        libcrypto.ERR_clear_error();
    return is_done;
}

#if MBEDTLS_VERSION_MAJOR >= 3

int __wrap_mbedtls_pk_sign(mbedtls_pk_context *key, mbedtls_md_type_t digest,
                           const unsigned char *hash, size_t hash_len, unsigned char *out,
                           size_t room, size_t *len, random_fn *random, void *random_arg)
{
    struct request request = {key, digest, hash, hash_len, random, random_arg, RSA_PKCS1_PADDING};

    if (sign(&request, out, room, len))
        return 0;
    return __real_mbedtls_pk_sign(key, digest, hash, hash_len, out, room, len, random, random_arg);
}

/* For TLS 1.3, which uses PSS with RSA keys. */
int __wrap_mbedtls_pk_sign_ext(mbedtls_pk_type_t type, mbedtls_pk_context *key,
                               mbedtls_md_type_t digest, const unsigned char *hash, size_t hash_len,
                               unsigned char *out, size_t room, size_t *len, random_fn *random,
                               void *random_arg)
{
    struct request request = {key,
                              digest,
                              hash,
                              hash_len,
                              random,
                              random_arg,
                              type == MBEDTLS_PK_RSASSA_PSS ? RSA_PKCS1_PSS_PADDING
                                                            : RSA_PKCS1_PADDING};

    if (sign(&request, out, room, len))
        return 0;
    return __real_mbedtls_pk_sign_ext(type, key, digest, hash, hash_len, out, room, len, random,
                                      random_arg);
}

#else

int __wrap_mbedtls_pk_sign(mbedtls_pk_context *key, mbedtls_md_type_t digest,
                           const unsigned char *hash, size_t hash_len, unsigned char *out,
                           size_t *len, random_fn *random, void *random_arg)
{
    struct request request = {key, digest, hash, hash_len, random, random_arg, RSA_PKCS1_PADDING};

    if (sign(&request, out, MBEDTLS_PK_SIGNATURE_MAX_SIZE, len))
        return 0;
    return __real_mbedtls_pk_sign(key, digest, hash, hash_len, out, len, random, random_arg);
}

#endif

/* --- verifying --------------------------------------------------------------------------------- */

static const char *curve_name(mbedtls_ecp_group_id id)
{
    switch (id) {
    case MBEDTLS_ECP_DP_SECP256R1:
        return SN_X9_62_prime256v1;
    case MBEDTLS_ECP_DP_SECP384R1:
        return SN_secp384r1;
    case MBEDTLS_ECP_DP_SECP521R1:
        return SN_secp521r1;
    default:
        return NULL;
    }
}

/* Returns NULL if mbedTLS must use the key. */
static EVP_PKEY *copy_public(const mbedtls_ecdsa_context *key)
{
    unsigned char point[MBEDTLS_ECP_MAX_PT_LEN];
    char *curve = (char *)curve_name(key->grp.id); /* not changed */
    size_t len;
    EVP_PKEY *copy = NULL;
    EVP_PKEY_CTX *operation;
    OSSL_PARAM parts[3];

    if (curve == NULL ||
        mbedtls_ecp_point_write_binary(&key->grp, &key->Q, MBEDTLS_ECP_PF_UNCOMPRESSED, &len, point,
                                       sizeof point) != 0)
        return NULL;
    parts[0] = libcrypto.OSSL_PARAM_construct_utf8_string(OSSL_PKEY_PARAM_GROUP_NAME, curve, 0);
    parts[1] = libcrypto.OSSL_PARAM_construct_octet_string(OSSL_PKEY_PARAM_PUB_KEY, point, len);
    parts[2] = libcrypto.OSSL_PARAM_construct_end();
    operation = libcrypto.EVP_PKEY_CTX_new_from_name(NULL, "EC", NULL);
    if (operation != NULL && libcrypto.EVP_PKEY_fromdata_init(operation) == 1)
        (void)libcrypto.EVP_PKEY_fromdata(operation, &copy, EVP_PKEY_PUBLIC_KEY, parts);
    libcrypto.EVP_PKEY_CTX_free(operation);
    return copy;
}

/* mbedTLS calls this for each ECDSA signature, of a certificate or of a handshake. */
int __wrap_mbedtls_ecdsa_read_signature(mbedtls_ecdsa_context *key, const unsigned char *hash,
                                        size_t hash_len, const unsigned char *signature,
                                        size_t signature_len)
{
    EVP_PKEY *copy = copy_public(key);
    EVP_PKEY_CTX *operation = copy == NULL ? NULL : libcrypto.EVP_PKEY_CTX_new(copy, NULL);
    bool is_usable = operation != NULL && libcrypto.EVP_PKEY_verify_init(operation) == 1;
    bool is_valid = is_usable && libcrypto.EVP_PKEY_verify(operation, signature, signature_len,
                                                           hash, hash_len) == 1;

    libcrypto.EVP_PKEY_CTX_free(operation);
    libcrypto.EVP_PKEY_free(copy);
    libcrypto.ERR_clear_error();
    if (!is_usable)
        return __real_mbedtls_ecdsa_read_signature(key, hash, hash_len, signature, signature_len);
    return is_valid ? 0 : MBEDTLS_ERR_ECP_VERIFY_FAILED;
}
