/* tls: the load generator's TLS client, with OpenSSL.
 *
 * It uses another library than natter, which costs the generator little. Many frames are encrypted and sent together.
 *
 * Benchmarks use one version, one cipher suite and the curve X25519, and verify no certificates. Others use
 * TLS_VERIFIED.
 *
 * Ownership  Owns its state until tls_close(). The caller owns the socket.
 * Threads    One at a time. */
#ifndef NATTER_CLI_LOAD_TLS_H
#define NATTER_CLI_LOAD_TLS_H

#include <openssl/types.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

enum tls_suite {
    TLS_NONE,
    TLS_AES_256_GCM, /* of TLS 1.2 */
    TLS_CHACHA20,
    TLS_1_3_AES_256_GCM,
    TLS_VERIFIED,
    TLS_SUITES
};

/* For TLS_VERIFIED: how the caller's own connections verify a server. */
struct tls_trust {
    SSL *(*new_client)(SSL_CTX *context, const char *host); /* NULL: out of memory */
    SSL_CTX *context;
    const char *host; /* a name or an address that the server's certificate must contain */
};

struct tls;         /* opaque: OpenSSL's */
struct tls_session; /* opaque: a session that can be resumed */

/* Performs the handshake; blocks. <trust> is for TLS_VERIFIED, and the same for all connections of a program. If
 * <session> is not NULL and the broker does not resume it, the program fails. */
struct tls *tls_open(int fd, enum tls_suite suite, const struct tls_trust *trust,
                     struct tls_session *session);
void tls_close(struct tls *tls);

/* This connection's session. Call it after something was read. */
struct tls_session *tls_session(const struct tls *tls);
void tls_session_free(struct tls_session *session);

/* Encrypts all of <data>, which then waits for tls_flush(). */
void tls_seal(struct tls *tls, const char *data, size_t len);

/* Sends waiting bytes with the <flags> of send(2). False: some are left; see errno. */
bool tls_flush(struct tls *tls, int fd, int flags);

/* Like recv(2), but always returns everything that it took from the socket, so poll(2) is reliable. <room> must
 * be at least TLS_READ_ROOM. */
#define TLS_READ_ROOM ((size_t)96 << 10)
ssize_t tls_read(struct tls *tls, int fd, char *buffer, size_t room, int flags);

#endif
