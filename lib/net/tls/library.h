/* tls_library: one interface for mbedTLS 2.28, which supports TLS 1.2, and 3.6, which adds TLS 1.3.
 *
 * Version 3.6 declares the fields of its structs private; cmake/libraries.cmake makes them accessible.
 *
 * Threads  Any. */
#ifndef NATTER_LIB_NET_TLS_LIBRARY_H
#define NATTER_LIB_NET_TLS_LIBRARY_H

#include "lib/base/random.h"

#include <mbedtls/ssl.h>
#include <mbedtls/version.h>
#if MBEDTLS_VERSION_MAJOR >= 3
#include <psa/crypto.h>
#endif
#include <stdbool.h>
#include <string.h>

/* Without it, mbedTLS has no locks for what all shards share: keys, session tickets, and the key store of TLS 1.3. */
#ifndef MBEDTLS_THREADING_C
#error "natter needs an mbedTLS that is built with MBEDTLS_THREADING_C"
#endif

/* For messages, unless LIBRARY_HAS_TLS_1_3. */
#define LIBRARY_WITHOUT_TLS_1_3                                                                    \
    "natter is built with " MBEDTLS_VERSION_STRING_FULL ", which supports TLS 1.2 at most; for "   \
    "TLS 1.3, use natter's release archive or container image, or build it on Debian 13"

/* Secure random bytes, as mbedTLS asks for them. */
static inline int library_random(void *arg, unsigned char *out, size_t len)
{
    (void)arg;
    return random_secure(out, len) ? 0 : MBEDTLS_ERR_SSL_INTERNAL_ERROR;
}

#if MBEDTLS_VERSION_MAJOR >= 3

/* Call this before the first handshake. */
static inline bool library_init(void)
{
    return psa_crypto_init() == PSA_SUCCESS;
}

#define LIBRARY_HAS_TLS_1_3 true
#define LIBRARY_BAD_CERTIFICATE MBEDTLS_ERR_SSL_BAD_CERTIFICATE

/* An entry in a list of curves; the list ends with 0. */
typedef uint16_t library_curve;
#define LIBRARY_X25519 MBEDTLS_SSL_IANA_TLS_GROUP_X25519
#define LIBRARY_P256 MBEDTLS_SSL_IANA_TLS_GROUP_SECP256R1
#define LIBRARY_P384 MBEDTLS_SSL_IANA_TLS_GROUP_SECP384R1
#define LIBRARY_P521 MBEDTLS_SSL_IANA_TLS_GROUP_SECP521R1

static inline void library_set_curves(mbedtls_ssl_config *config, const library_curve *curves)
{
    mbedtls_ssl_conf_groups(config, curves);
}

/* Allows TLS 1.2, 1.3 or both. */
static inline void library_set_versions(mbedtls_ssl_config *config, bool has_1_2, bool has_1_3)
{
    mbedtls_ssl_conf_min_tls_version(config, has_1_2 ? MBEDTLS_SSL_VERSION_TLS1_2
                                                     : MBEDTLS_SSL_VERSION_TLS1_3);
    mbedtls_ssl_conf_max_tls_version(config, has_1_3 ? MBEDTLS_SSL_VERSION_TLS1_3
                                                     : MBEDTLS_SSL_VERSION_TLS1_2);
}

static inline int library_read_key(mbedtls_pk_context *key, const char *pem)
{
    return mbedtls_pk_parse_key(key, (const unsigned char *)pem, strlen(pem) + 1, NULL, 0,
                                library_random, NULL);
}

static inline bool library_is_pair(const mbedtls_pk_context *public_key,
                                   const mbedtls_pk_context *key)
{
    return mbedtls_pk_check_pair(public_key, key, library_random, NULL) == 0;
}

static inline void library_disable_1_3_tickets(mbedtls_ssl_config *config)
{
    mbedtls_ssl_conf_new_session_tickets(config, 0);
}

#else

static inline void library_disable_1_3_tickets(mbedtls_ssl_config *config)
{
    (void)config;
}

static inline bool library_init(void)
{
    return true;
}

#define LIBRARY_HAS_TLS_1_3 false
#define LIBRARY_BAD_CERTIFICATE MBEDTLS_ERR_SSL_BAD_HS_CERTIFICATE

typedef mbedtls_ecp_group_id library_curve;
#define LIBRARY_X25519 MBEDTLS_ECP_DP_CURVE25519
#define LIBRARY_P256 MBEDTLS_ECP_DP_SECP256R1
#define LIBRARY_P384 MBEDTLS_ECP_DP_SECP384R1
#define LIBRARY_P521 MBEDTLS_ECP_DP_SECP521R1

static inline void library_set_curves(mbedtls_ssl_config *config, const library_curve *curves)
{
    mbedtls_ssl_conf_curves(config, curves);
}

static inline void library_set_versions(mbedtls_ssl_config *config, bool has_1_2, bool has_1_3)
{
    (void)has_1_2;
    (void)has_1_3;
    mbedtls_ssl_conf_min_version(config, MBEDTLS_SSL_MAJOR_VERSION_3, MBEDTLS_SSL_MINOR_VERSION_3);
}

static inline int library_read_key(mbedtls_pk_context *key, const char *pem)
{
    return mbedtls_pk_parse_key(key, (const unsigned char *)pem, strlen(pem) + 1, NULL, 0);
}

static inline bool library_is_pair(const mbedtls_pk_context *public_key,
                                   const mbedtls_pk_context *key)
{
    return mbedtls_pk_check_pair(public_key, key) == 0;
}

#endif

#endif
