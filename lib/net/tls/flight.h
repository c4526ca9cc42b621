/* tls_flight: the bytes of a TLS handshake between mbedTLS and the socket.
 *
 * mbedTLS sends up to seven records one after the other, and reads the head and the rest of each record separately.
 * Here, records wait until the other side has its turn, and one read takes all that has arrived. This saves a dozen
 * system calls, and a tenth of a connection's CPU time.
 *
 * Threads  One at a time. */
#ifndef NATTER_LIB_NET_TLS_FLIGHT_H
#define NATTER_LIB_NET_TLS_FLIGHT_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

/* Zeroed, except for the socket. */
struct tls_flight {
    int fd;                  /* non-blocking */
    unsigned char out[4096]; /* enough for most certificates */
    size_t out_len;
    char in[512];
    size_t in_at;
    size_t in_end;
};

/* Like send(2), but keeps the data until tls_flight_flush(), or until it has no more room. */
ssize_t tls_flight_send(struct tls_flight *flight, const void *data, size_t len);

/* Sends what was kept. False if something is left: errno says why. After errors other than EAGAIN, it is dropped. */
bool tls_flight_flush(struct tls_flight *flight);

/* Like recv(2), but may read ahead. EAGAIN if something waits to be sent: the other side has to see that first. */
ssize_t tls_flight_receive(struct tls_flight *flight, void *out, size_t len);

/* The bytes that were read ahead. */
static inline struct bytes tls_flight_rest(const struct tls_flight *flight)
{
    return bytes_of(flight->in + flight->in_at, flight->in_end - flight->in_at);
}

#endif
