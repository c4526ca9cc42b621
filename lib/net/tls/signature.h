/* tls_signature: signs and verifies TLS handshakes with OpenSSL's libcrypto.
 *
 * mbedTLS needs most of a handshake's time for its signatures. libcrypto is 5 times as fast with RSA, and 15 times with
 * ECDSA.
 *
 * mbedTLS has no public function for this, so the linker redirects mbedtls_pk_sign(), mbedtls_ecdsa_read_signature()
 * and, of version 3.6, mbedtls_pk_sign_ext() to this module (see cmake/libraries.cmake). To sign, mbedTLS passes the
 * random function of its configuration and that function's argument. This argument is the context's first signer, so a
 * handshake needs no lock to find its key.
 *
 * mbedTLS signs with keys that libcrypto does not accept.
 *
 * Ownership  The caller owns a signer, which keeps a copy of the key.
 * Threads    Any number can sign with one signer. */
#ifndef NATTER_LIB_NET_TLS_SIGNATURE_H
#define NATTER_LIB_NET_TLS_SIGNATURE_H

#include <stddef.h>

struct mbedtls_pk_context;
struct evp_pkey_st;

struct tls_signer {
    const struct mbedtls_pk_context *key;
    struct evp_pkey_st *copy;      /* of the key, for libcrypto; NULL: mbedTLS signs */
    const struct tls_signer *next; /* for the next key of the same context; the caller sets it */
};

/* Copies a private key, which must keep its address as long as the signer exists. */
void tls_signer_init(struct tls_signer *signer, struct mbedtls_pk_context *key);
void tls_signer_fini(struct tls_signer *signer); /* it can also be zeroed */

/* The random function for mbedtls_ssl_conf_rng(). <arg> is the signer, which can be zeroed until there is a key. */
int tls_signer_random(void *arg, unsigned char *out, size_t len);

#endif
