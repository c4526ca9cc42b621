/* tls_trust: decides whether to accept the certificate of a peer.
 *
 * libcrypto checks the chain, its purpose and the server's name, as soon as the certificates arrive in the handshake.
 * mbedTLS cannot do that: it ignores the name constraints and the extendedKeyUsage of CAs, and takes any name for a
 * host name. So the linker replaces two of its functions (--wrap, see cmake/libraries.cmake):
 *
 *     mbedtls_x509_crt_parse_der()            lets unknown critical extensions pass; libcrypto judges them
 *     mbedtls_x509_crt_verify_restartable()   skips mbedTLS's own check, and calls that of this module
 *
 * Where libcrypto's rules differ from those of nats-server, the latter apply:
 *
 *   - Every certificate in the CA file ends a chain, even if it is not self-signed.
 *   - The keyUsage of the peer's own certificate is ignored, and anyExtendedKeyUsage allows both purposes.
 *   - Only alternative names count: DNS for a host name, IP for an address. "*" stands for the whole first label.
 *
 * Ownership  The caller owns both structs. A check borrows its trust.
 * Threads    Any number of checks can share a trust that is complete.
 * Limits     RSA keys have at least 2048 bits, and no signature uses SHA-1.
 * Source     RFC 5280 (section 6), RFC 9525. */
#ifndef NATTER_LIB_NET_TLS_TRUST_H
#define NATTER_LIB_NET_TLS_TRUST_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define TLS_TRUST_CHAIN_MAX 8 /* certificates of a peer that are used; further ones are ignored */

struct mbedtls_ssl_context;
struct mbedtls_x509_crt;

/* --- the peers that a context trusts --- */

/* Starts zeroed. */
struct tls_trust {
    bool is_verifying; /* otherwise any chain and name are accepted */
    struct stack_st_X509 *roots;
    char *pins; /* from malloc(), as in tls/settings.h; NULL: any key */
};

/* Reads certificates in PEM like mbedtls_x509_crt_parse(), but also those with critical extensions that mbedTLS does
 * not know. Skips those that it cannot read. Returns 0, or the error of the first of these, which is one of mbedTLS or
 * TLS_EMPTY_ISSUER. *number is then its position, beginning with 1. A text without certificates is an error at 0. */
int tls_trust_read(struct mbedtls_x509_crt *out, const char *text, int *number);

/* Hides the keyUsage of a certificate from mbedTLS. nats-server ignores it, and many for RSA have only
 * keyEncipherment. */
void tls_trust_ignore_key_usage(struct mbedtls_x509_crt *certificate);

/* Accepts only peers whose chain leads to one of these certificates, which it copies. Call it once, with libcrypto
 * loaded. Returns the number of those that it has skipped: libcrypto cannot read them, or is out of memory. */
int tls_trust_set_roots(struct tls_trust *trust, const struct mbedtls_x509_crt *first);

void tls_trust_fini(struct tls_trust *trust);

/* --- one handshake --- */

enum tls_name_kind { TLS_NAME_DIALLED, TLS_NAME_OTHER, TLS_NAME_ADDRESS, TLS_NAME_KINDS };

struct tls_check {
    const struct tls_trust *trust;
    struct mbedtls_ssl_context *ssl;
    char *names[TLS_NAME_KINDS]; /* the certificate needs one of them, unless all are NULL */
    const char *reason;          /* libcrypto's words, if mbedTLS has none for the failure */
};

/* Makes <ssl> check its peer. The check must keep its address. */
void tls_check_init(struct tls_check *check, const struct tls_trust *trust,
                    struct mbedtls_ssl_context *ssl);
void tls_check_fini(struct tls_check *check); /* it can also be zeroed */

/* For clients: accepts a certificate for this host name or IP address. False if out of memory. */
bool tls_check_accept(struct tls_check *check, enum tls_name_kind kind, const char *name);

/* Writes why the certificate was refused. False if it was not. */
bool tls_check_explain(const struct tls_check *check, char *out, size_t size);

/* Whether a certificate of libcrypto is for this host name or IP address. Its subject does not count. */
struct x509_st;
bool tls_certificate_has_name(struct x509_st *certificate, const char *name);

/* Whether <name> is an IP address, and so no host name. */
bool tls_is_address(const char *name);

/* --- session tickets --- */

#define TLS_TICKET_SECONDS 86400

/* Replaces mbedtls_ssl_ticket_parse(). A ticket ends when any certificate of its client's chain expires; then the
 * client needs a full handshake. Each context has its own ticket keys, so a changed CA file ends all tickets. */
struct mbedtls_ssl_session;
int tls_trust_parse_ticket(void *tickets, struct mbedtls_ssl_session *session,
                           unsigned char *ticket, size_t len);

#endif
