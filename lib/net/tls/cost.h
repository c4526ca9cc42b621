/* tls_cost: limits and reduces the CPU time of TLS handshakes.
 *
 * mbedTLS checks everything that a peer sends before it knows whether to trust it. An RSA key with an exponent of 8192
 * bits (17 are usual) could block the loop for seconds. Such certificates are rejected here; no legitimate one looks
 * like that. tls_trust limits the length of a chain.
 *
 * It also makes key agreement up to twenty times as fast: with libsodium for X25519, and with libcrypto for the NIST
 * curves. tls_signature does the same for signatures.
 *
 * The linker redirects functions of mbedTLS to this module (--wrap, see cmake/libraries.cmake). Callers of mbedTLS need
 * no change.
 *
 * Threads  Any. */
#ifndef NATTER_LIB_NET_TLS_COST_H
#define NATTER_LIB_NET_TLS_COST_H

#define TLS_COST_EXPONENT_BITS_MAX 64 /* of an RSA key */

#endif
