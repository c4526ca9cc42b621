/* tls_context: certificates, keys and rules for TLS connections.
 *
 * Created from an operator's settings, and immutable. A reload creates a new context; existing connections keep the old
 * one. Supports TLS 1.2, and 1.3 if the library does, with forward secrecy and authenticated encryption, the fastest
 * cipher first, and without renegotiation. Servers issue session tickets, which spare a returning client most of the
 * handshake. With several certificates, a server shows one for the name that the client asks for. If there is none, and
 * as a client, it shows the first.
 *
 * Ownership  Reference-counted.
 * Threads    Any.
 * Cost       tls_context_new() takes some milliseconds: it reads files and checks the key. With the CA certificates
 *            of the system, it takes up to 0.1 s. */
#ifndef NATTER_LIB_NET_TLS_CONTEXT_H
#define NATTER_LIB_NET_TLS_CONTEXT_H

#include "lib/net/net_error.h"
#include "lib/net/tls/settings.h"

#include <stdbool.h>
#include <stdint.h>

enum tls_side { TLS_SERVER, TLS_CLIENT };

struct tls_context;

/* Creates a context with one reference. Keeps no pointers into <settings>. Returns NULL if a file or a setting is
 * unusable; *error says which, and why. */
struct tls_context *tls_context_new(enum tls_side side, const struct tls_settings *settings,
                                    struct net_error *error);

struct tls_context *tls_context_ref(struct tls_context *context);
void tls_context_unref(struct tls_context *context); /* ignores NULL */

/* Makes <slot> refer to <context>, and releases what it referred to before. Both can be NULL. */
void tls_context_replace(struct tls_context **slot, struct tls_context *context);

/* Creates a context from <settings> and puts it into <slot>, or NULL if they name no certificate. Call it at the start,
 * and when the settings or their files may have changed. If the result would be the same, the old context stays, with
 * its clients' session tickets.
 *
 * Returns false if the settings are unusable; then <slot> is unchanged. Logs the result with for=<label>. */
bool tls_context_load(struct tls_context **slot, enum tls_side side,
                      const struct tls_settings *settings, const char *label);

/* The time limit for a handshake, in seconds. */
double tls_context_seconds(const struct tls_context *context);
/* Whether the other side must show a certificate too. */
bool tls_context_is_mutual(const struct tls_context *context);

/* When the first of its certificates expires, with those that signed them: seconds since 1970. 0 if it has none. */
uint64_t tls_context_expires(const struct tls_context *context);

/* Whether the keyUsage of each of its certificates contains digitalSignature. Some peers reject others. */
bool tls_context_can_sign(const struct tls_context *context);
/* Whether servers accept its certificate from a client (extendedKeyUsage). */
bool tls_context_can_dial(const struct tls_context *context);

/* Servers: whether connection_rate_limit allows one more handshake in this second. Rejections are logged. */
bool tls_context_admit(struct tls_context *context);

/* Errors of a handshake in addition to those of mbedTLS: the peer's key is not pinned; connection_rate_limit is
 * reached. */
#define TLS_NOT_PINNED (-0x7fff)
#define TLS_TOO_MANY (-0x7ffe)

/* An error in reading a certificate, from a file or a peer. mbedTLS would report only an invalid name. */
#define TLS_EMPTY_ISSUER (-0x7ffd)
#define TLS_EMPTY_ISSUER_TEXT                                                                      \
    "has an empty issuer, which RFC 5280 forbids: give the self-signed certificate or the CA a "   \
    "subject (in cert-manager: commonName)"

/* For tls_stream: the configuration for mbedTLS, and the rules for tls_check_init(). */
struct mbedtls_ssl_config;
const struct mbedtls_ssl_config *tls_context_config(const struct tls_context *context);
struct tls_trust;
const struct tls_trust *tls_context_trust(const struct tls_context *context);
enum tls_side tls_context_side(const struct tls_context *context);

#endif
