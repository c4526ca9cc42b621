/* tls_stream: TLS as a transport of a stream.
 *
 *     tls_stream_begin(&stream, context, NULL);     the next bytes belong to the handshake
 *     tls_stream_handshake(&stream);                repeat until it returns 0
 *     stream_read(), stream_write(), ...            as with plain TCP
 *
 * Reading and writing continue the handshake too, and return STREAM_AGAIN until it is done; meanwhile also watch for
 * writability if stream_wants_write() says so. Writes are collected into records of 16 KiB, so many small messages are
 * encrypted at once. A closed connection is STREAM_CLOSED, with or without close_notify. A protocol violation is
 * STREAM_FAILED, and so is every later call.
 *
 * stream_shutdown_write() sends close_notify. stream_close() sends it only in reply to the peer's, so that the peer can
 * tell a complete stream from a truncated one.
 *
 * Ownership  The stream owns the TLS state, which holds a reference to its context, until stream_close().
 * Threads    One at a time, as for the stream. See tls_stream_leave_thread().
 * Memory     400 bytes for an idle connection, and 40 KiB during the handshake. A busy one keeps the part of a record
 *            that has arrived: up to 17 KiB. It also keeps records that it has not decrypted yet, and those that the
 *            socket has not accepted: up to 145 KiB each. See the limits below. */
#ifndef NATTER_LIB_NET_TLS_STREAM_H
#define NATTER_LIB_NET_TLS_STREAM_H

#include "lib/base/bytes.h"
#include "lib/net/stream.h"
#include "lib/net/tls/context.h"

/* The first byte of a TLS handshake. No NATS operation starts with it. */
#define TLS_FIRST_BYTE 0x16

/* One read decrypts at most this many records, because even the shortest takes a third of a microsecond. The stream
 * keeps the others: see stream_has_buffered(). */
#define TLS_READ_RECORDS_MAX 256

/* A stream must keep the records that its socket does not accept. Any stream may keep TLS_WRITE_BYTES_MIN; more is its
 * surplus. If the surplus of all streams of the process reaches half of the limit, each asks its socket for room before
 * it encrypts. At the limit, each also encrypts only one record at a time, in case that answer is too high. */
#define TLS_WRITE_BYTES_MIN ((size_t)4 << 10)
#define TLS_SURPLUS_BYTES_MAX ((size_t)4 << 20)

/* Switches <stream> from plain TCP to TLS. A client passes the server's host name or IP address, which the server's
 * certificate must contain; NULL accepts any name. Returns false if out of memory; then the stream is unchanged. */
bool tls_stream_begin(struct stream *stream, struct tls_context *context, const char *server_name);

/* For a client that named a server: also accept a certificate that contains the IP address <ip> instead of that name.
 * Call it before the handshake. Does nothing if <ip> is not an IP address. Returns false if out of memory. */
bool tls_stream_accept_address(struct stream *stream, const char *ip);

/* The same for another host name. */
bool tls_stream_accept_name(struct stream *stream, const char *name);

/* Continues the handshake. Returns 0 when it is done, or one of the results of stream.h. */
ssize_t tls_stream_handshake(struct stream *stream);

/* For servers: waits for a client's handshake, then performs it. The stream stays plain TCP until the handshake begins,
 * so silent clients cost no memory. Returns
 *   0              the handshake is done; or <is_optional>, and the client does not encrypt: the stream stays plain
 *   STREAM_AGAIN   call again when the socket is ready
 *   STREAM_CLOSED  the client closed without sending anything
 *   STREAM_FAILED  anything else; <reason> says why, without a full stop */
#define TLS_REASON_SIZE 256
ssize_t tls_stream_accept(struct stream *stream, struct tls_context *context, bool is_optional,
                          char reason[TLS_REASON_SIZE]);

/* Call this on the thread that a stream moves away from. It overwrites the copies of keys that the thread keeps, which
 * stream_close() on another thread cannot reach. */
void tls_stream_leave_thread(void);

/* Writes why the stream ended, without a full stop. Call it after STREAM_CLOSED or STREAM_FAILED. */
void tls_stream_explain(const struct stream *stream, char *out, size_t size);

/* Whether the handshake has failed because the other side does not speak TLS. A refused certificate, an alert and a
 * closed connection do not count. Call it after STREAM_CLOSED or STREAM_FAILED. */
bool tls_stream_met_plaintext(const struct stream *stream);

/* Likewise: whether the handshake has failed before the other side has sent a byte. */
bool tls_stream_met_silence(const struct stream *stream);

/* The peer's certificate in DER, after the handshake; empty if there is none. Valid until the stream is read, written
 * or closed: ask for it before. */
struct bytes tls_stream_certificate(const struct stream *stream);

/* Whether the key of the peer's certificate is in <pins>, a list as in tls/settings.h. */
bool tls_stream_is_pinned(const struct stream *stream, const char *pins);

/* The names of the protocol version and cipher suite in use, after the handshake. */
const char *tls_stream_version(const struct stream *stream);
const char *tls_stream_suite(const struct stream *stream);

#endif
