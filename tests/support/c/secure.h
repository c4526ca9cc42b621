/* secure: a raw connection to a node over TLS, like wire.h over TCP.
 *
 * It uses lib/net, because client libraries do not allow what these tests need. Tests with client libraries show that
 * other TLS implementations understand ours.
 *
 * Ownership  Owns the socket and received bytes.
 * Waiting    Uses poll(), up to NODE_DEADLINE_MS. */
#ifndef NATTER_TESTS_SUPPORT_C_SECURE_H
#define NATTER_TESTS_SUPPORT_C_SECURE_H

#include "lib/net/tls/stream.h"
#include "tests/support/c/wire.h"

struct secure {
    struct stream stream;
    size_t len;
    char text[64 << 10]; /* received bytes, NUL-terminated */
};

/* Starts TLS on <wire>. All its received bytes must have been taken. secure_close() closes it. False: the
 * handshake failed, and the reason was printed. */
bool secure_begin(struct secure *secure, struct wire *wire, struct tls_context *context,
                  const char *server_name);
void secure_close(struct secure *secure);

bool secure_send(struct secure *secure, const char *text);

/* Waits until the received bytes contain <wanted>, and drops them up to its end. False: it did not arrive, and
 * the received bytes were printed. */
bool secure_expect(struct secure *secure, const char *wanted);
bool secure_expect_closed(struct secure *secure);

#endif
