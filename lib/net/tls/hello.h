/* tls_hello: waits for a client's complete first TLS record, without memory for it.
 *
 * A TLS connection needs 40 KiB from its first byte on. Clients could use up memory by starting handshakes without
 * finishing them. So the first record stays in the kernel until it is complete: SO_RCVLOWAT makes the socket readable
 * only then.
 *
 *     TLS_HELLO_NOTHING --> TLS_HELLO_BEGUN --> TLS_HELLO_WHOLE --> tls_stream_begin()
 *
 * Threads  Any.
 * Cost     One system call, and a few more once a record has begun. */
#ifndef NATTER_LIB_NET_TLS_HELLO_H
#define NATTER_LIB_NET_TLS_HELLO_H

enum tls_hello {
    TLS_HELLO_NOTHING, /* no byte has arrived */
    TLS_HELLO_BEGUN,   /* a part of a record has arrived */
    TLS_HELLO_WHOLE,   /* a complete record, or bytes that start like one but cannot become one */
    TLS_HELLO_OTHER,   /* not TLS */
    TLS_HELLO_ENDED,   /* the peer has closed, whatever it has sent: nobody will answer */
    TLS_HELLO_FAILED   /* errno says why */
};

/* <fd> is a non-blocking TCP socket. Call this whenever it is readable. */
enum tls_hello tls_hello_peek(int fd);

#endif
