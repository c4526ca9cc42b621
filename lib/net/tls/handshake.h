/* tls_handshake: performs the handshake of a TLS connection with mbedTLS, and takes the keys from it.
 *
 * mbedTLS needs 40 KiB for a connection. So its context exists only until the handshake is done; tls_records encrypts
 * and decrypts everything that follows. Used by tls_stream; other modules use that.
 *
 * Ownership  The handshake owns a reference to its context, and borrows the socket.
 * Threads    One at a time.
 * Source     RFC 5246 (TLS 1.2), RFC 8446 (1.3). The keys come from mbedTLS's functions for exporting them. */
#ifndef NATTER_LIB_NET_TLS_HANDSHAKE_H
#define NATTER_LIB_NET_TLS_HANDSHAKE_H

#include "lib/net/stream.h"
#include "lib/net/tls/context.h"
#include "lib/net/tls/records.h"

struct tls_handshake;

/* Call this for each configuration: without it, handshakes fail at their end. */
struct mbedtls_ssl_config;
void tls_handshake_export_keys(struct mbedtls_ssl_config *config);

/* <server_name> as for tls_stream_begin(). NULL: out of memory. */
struct tls_handshake *tls_handshake_new(struct tls_context *context, int fd,
                                        const char *server_name);
void tls_handshake_free(struct tls_handshake *tls); /* ignores NULL */

/* As tls_stream_accept_address() and tls_stream_accept_name(). */
bool tls_handshake_accept_address(struct tls_handshake *tls, const char *ip);
bool tls_handshake_accept_name(struct tls_handshake *tls, const char *name);

/* Goes on as far as possible. Returns 0 when the handshake is done, or one of the results of stream.h. Then errno is
 * the reason for STREAM_FAILED. */
ssize_t tls_handshake_step(struct tls_handshake *tls);

/* Whether it waits until the socket accepts more. */
bool tls_handshake_wants_write(const struct tls_handshake *tls);

/* After a result other than 0 and STREAM_AGAIN: writes the reason, without a full stop. */
void tls_handshake_explain(const struct tls_handshake *tls, char *out, size_t size);

/* After a result other than 0 and STREAM_AGAIN: whether the other side has sent something that is no TLS record. */
bool tls_handshake_met_plaintext(const struct tls_handshake *tls);

/* Likewise: whether the other side has sent nothing at all. */
bool tls_handshake_met_silence(const struct tls_handshake *tls);

/* Explains an alert of the other side: those that occur in practice, and others by number. */
void tls_alert_explain(unsigned char alert, char *out, size_t size);

/* --- after success --- */

/* Prepares <records> for what follows the handshake. False if out of memory, or if the peer has sent more than it
 * may. */
bool tls_handshake_finish(struct tls_handshake *tls, struct tls_records *records);

/* The bytes that were read beyond the handshake. Valid as long as the handshake. */
struct bytes tls_handshake_rest(const struct tls_handshake *tls);

/* The peer's certificate, or NULL. */
struct mbedtls_x509_crt;
const struct mbedtls_x509_crt *tls_handshake_certificate(const struct tls_handshake *tls);

/* The names of the protocol version and cipher suite. They stay valid. */
const char *tls_handshake_version(const struct tls_handshake *tls);
const char *tls_handshake_suite(const struct tls_handshake *tls);

#endif
