/* libcrypto: functions of OpenSSL's library, which is loaded with the first certificate or public key, or for the
 * HTTP API.
 *
 * Linked as usual, it would take 1.5 MB of memory, even without TLS. So it is opened at run time, and called by
 * pointers:
 *
 *     libcrypto.ERR_clear_error();
 *
 * Static binaries (NATTER_STATIC) cannot open libraries. They contain it.
 *
 * Threads  Any. */
#ifndef NATTER_LIB_BASE_LIBCRYPTO_H
#define NATTER_LIB_BASE_LIBCRYPTO_H

#include <openssl/crypto.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/rsa.h>
#include <openssl/x509v3.h>

/* Add functions that you need here. */
#define LIBCRYPTO_FUNCTIONS(X)                                                                     \
    X(BN_bin2bn)                                                                                   \
    X(BN_clear_free)                                                                               \
    X(BN_secure_new)                                                                               \
    X(BN_set_flags)                                                                                \
    X(EC_GROUP_new_by_curve_name)                                                                  \
    X(EC_POINT_clear_free)                                                                         \
    X(EC_POINT_mul)                                                                                \
    X(EC_POINT_new)                                                                                \
    X(EC_POINT_oct2point)                                                                          \
    X(EC_POINT_point2oct)                                                                          \
    X(ERR_clear_error)                                                                             \
    X(EVP_CIPHER_CTX_ctrl)                                                                         \
    X(EVP_CIPHER_CTX_free)                                                                         \
    X(EVP_CIPHER_CTX_new)                                                                          \
    X(EVP_CIPHER_fetch)                                                                            \
    X(EVP_CipherFinal_ex)                                                                          \
    X(EVP_CipherInit_ex2)                                                                          \
    X(EVP_CipherUpdate)                                                                            \
    X(EVP_DecodeBlock)                                                                             \
    X(EVP_EncodeBlock)                                                                             \
    X(EVP_PKEY_CTX_free)                                                                           \
    X(EVP_PKEY_CTX_new)                                                                            \
    X(EVP_PKEY_CTX_new_from_name)                                                                  \
    X(EVP_PKEY_CTX_set_rsa_padding)                                                                \
    X(EVP_PKEY_CTX_set_rsa_pss_saltlen)                                                            \
    X(EVP_PKEY_CTX_set_signature_md)                                                               \
    X(EVP_PKEY_free)                                                                               \
    X(EVP_PKEY_fromdata)                                                                           \
    X(EVP_PKEY_fromdata_init)                                                                      \
    X(EVP_PKEY_get_base_id)                                                                        \
    X(EVP_PKEY_get_bits)                                                                           \
    X(EVP_PKEY_get_group_name)                                                                     \
    X(EVP_PKEY_get_raw_public_key)                                                                 \
    X(EVP_PKEY_get_size_t_param)                                                                   \
    X(EVP_PKEY_sign)                                                                               \
    X(EVP_PKEY_sign_init)                                                                          \
    X(EVP_PKEY_verify)                                                                             \
    X(EVP_PKEY_verify_init)                                                                        \
    X(EVP_sha256)                                                                                  \
    X(EVP_sha384)                                                                                  \
    X(EVP_sha512)                                                                                  \
    X(OPENSSL_init_crypto)                                                                         \
    X(OSSL_PARAM_construct_end)                                                                    \
    X(OSSL_PARAM_construct_octet_string)                                                           \
    X(OSSL_PARAM_construct_utf8_string)                                                            \
    X(OpenSSL_version)                                                                             \
    X(d2i_AutoPrivateKey)                                                                          \
    X(i2d_PUBKEY)                                                                                  \
    X(d2i_PUBKEY)                                                                                  \
    LIBCRYPTO_X509_FUNCTIONS(X)

/* For certificates. */
#define LIBCRYPTO_X509_FUNCTIONS(X)                                                                \
    X(ASN1_TIME_to_tm)                                                                             \
    X(OBJ_nid2obj)                                                                                 \
    X(OPENSSL_sk_delete_ptr)                                                                       \
    X(OPENSSL_sk_dup)                                                                              \
    X(OPENSSL_sk_free)                                                                             \
    X(OPENSSL_sk_new_null)                                                                         \
    X(OPENSSL_sk_num)                                                                              \
    X(OPENSSL_sk_push)                                                                             \
    X(OPENSSL_sk_value)                                                                            \
    X(X509_STORE_CTX_free)                                                                         \
    X(X509_STORE_CTX_get0_chain)                                                                   \
    X(X509_STORE_CTX_get0_param)                                                                   \
    X(X509_STORE_CTX_get_current_cert)                                                             \
    X(X509_STORE_CTX_get_error)                                                                    \
    X(X509_STORE_CTX_get_ex_data)                                                                  \
    X(X509_STORE_CTX_init)                                                                         \
    X(X509_STORE_CTX_new)                                                                          \
    X(X509_STORE_CTX_set0_trusted_stack)                                                           \
    X(X509_STORE_CTX_set_ex_data)                                                                  \
    X(X509_STORE_CTX_set_purpose)                                                                  \
    X(X509_STORE_CTX_set_verify_cb)                                                                \
    X(X509_VERIFY_PARAM_add0_policy)                                                               \
    X(X509_VERIFY_PARAM_set_auth_level)                                                            \
    X(X509_VERIFY_PARAM_set_flags)                                                                 \
    X(X509_VERIFY_PARAM_set_hostflags)                                                             \
    X(X509_check_host)                                                                             \
    X(X509_check_ip_asc)                                                                           \
    X(X509_free)                                                                                   \
    X(X509_get0_notAfter)                                                                          \
    X(X509_get_extended_key_usage)                                                                 \
    X(X509_get_pubkey)                                                                             \
    X(X509_verify_cert)                                                                            \
    X(X509_verify_cert_error_string)                                                               \
    X(d2i_X509)

#define LIBCRYPTO_POINTER(function) __typeof__(function) *function;
extern struct libcrypto {
    LIBCRYPTO_FUNCTIONS(LIBCRYPTO_POINTER)
} libcrypto;

/* Call this before anything else. Returns NULL, or the reason why the library cannot be used. */
const char *libcrypto_load(void);

#endif
