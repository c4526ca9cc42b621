/* tls: the load generator's TLS client, with OpenSSL.
 *
 * It uses another library than natter, which costs the generator little. Many frames are encrypted and sent together.
 *
 * Ownership  Owns its state until tls_close(). The caller owns the socket.
 * Threads    One at a time. */
#ifndef NATTER_CLI_LOAD_TLS_H
#define NATTER_CLI_LOAD_TLS_H

#include <openssl/ssl.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* The caller decides how to verify a server, and which versions and cipher suites to offer. */
struct tls_trust {
    SSL *(*new_client)(SSL_CTX *context, const char *host); /* NULL: out of memory */
    SSL_CTX *context;
    const char *host; /* a name or an address that the server's certificate must contain */
};

struct tls; /* opaque: OpenSSL's */

/* Performs the handshake; blocks. If <session> is not NULL and the broker does not resume it, the program fails. */
struct tls *tls_open(int fd, const struct tls_trust *trust, SSL_SESSION *session);
void tls_close(struct tls *tls);

/* This connection's session, which the caller frees. Call it after something was read. */
SSL_SESSION *tls_session(const struct tls *tls);

/* Encrypts all of <data>, which then waits for tls_flush(). */
void tls_seal(struct tls *tls, const char *data, size_t len);

/* Sends waiting bytes with the <flags> of send(2). False: some are left; see errno. */
bool tls_flush(struct tls *tls, int fd, int flags);

/* Like recv(2), but always returns everything that it took from the socket, so poll(2) is reliable. <room> must
 * be at least TLS_READ_ROOM. */
#define TLS_READ_ROOM ((size_t)96 << 10)
ssize_t tls_read(struct tls *tls, int fd, char *buffer, size_t room, int flags);

#endif
