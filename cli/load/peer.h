/* peer: one connection to the broker, which counts its messages.
 *
 * Reading must cost the load generator almost nothing, but the count must be exact. All messages to one peer have the
 * same length. So it jumps from frame to frame, and parses lines only where a frame does not begin with "MSG": PING,
 * PONG, INFO and -ERR.
 *
 * Setup calls block, with a timeout of PEER_WAIT_S. Reads during a measurement never block. Errors end the process:
 * -ERR, a closed connection, or bytes that are no frame.
 *
 * Ownership  Owns its socket from peer_open() to peer_close().
 * Threads    One at a time. */
#ifndef NATTER_CLI_LOAD_PEER_H
#define NATTER_CLI_LOAD_PEER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "cli/load/broker.h"
#include "lib/base/bytes.h"

#define PEER_WAIT_S 30            /* timeout for handshakes, PONGs and writes */
#define PEER_LINE_MAX 128         /* bytes kept of other lines */
#define PEER_CARRY_MAX 512        /* longest frame for peer_read_frames() */
#define PEER_READ_BYTES (1 << 18) /* size of one read */
#define PEER_CONTROL_MAX 8192     /* longest control line for peer_read_messages() */

/* Lines and unread payload of peer_read_messages(). */
struct peer_text {
    uint64_t payload_left; /* bytes of the current message, with its CRLF */
    size_t line_len;       /* of an incomplete line */
    char line[PEER_CONTROL_MAX];
};

struct peer {
    int fd;
    const struct load_protocol *protocol; /* NULL: NATS */
    struct tls *tls;                      /* NULL: no TLS */
    const char *name; /* for error messages: "subscriber", "publisher", ...; a constant */
    size_t frame_len; /* length of each message; 0: none expected */
    size_t frame_at;  /* bytes read of the current frame */
    uint64_t frames;  /* number of complete frames */
    uint64_t pongs;
    bool answers_pings; /* false for publishers: a PONG could land within a frame */
    size_t line_len;    /* bytes of an incomplete line */
    char line[PEER_LINE_MAX];
    size_t carry_len; /* bytes of an incomplete frame, for peer_read_frames() */
    char carry[PEER_CARRY_MAX];
    struct peer_text *text; /* for peer_read_messages() */
};

/* Connects, and waits if the broker is starting. Reads INFO, performs the TLS handshake if needed, sends CONNECT
 * and PING, and returns after the PONG. */
void peer_open(struct peer *peer, const char *name, const struct load_broker *broker);

/* The same, but resumes the TLS session <session>, unless it is NULL. */
void peer_resume(struct peer *peer, const char *name, const struct load_broker *broker,
                 SSL_SESSION *session);

void peer_close(struct peer *peer);

/* Closes with a reset, so that no ports remain in TIME_WAIT. */
void peer_abort(struct peer *peer);

/* Sends all of <text>; blocks. */
void peer_send(struct peer *peer, const char *text, size_t len);
__attribute__((format(printf, 2, 3))) void peer_sendf(struct peer *peer, const char *format, ...);

/* Sends as much of <data> as possible without blocking, and returns its length. With TLS the rest may wait for
 * peer_flush(). */
size_t peer_send_some(struct peer *peer, const char *data, size_t len);

/* Sends encrypted bytes that are waiting. False: some are still waiting. */
bool peer_flush(struct peer *peer);

/* Sends PING. Its answer adds 1 to <pongs>. */
void peer_ping(struct peer *peer);

/* Sends PING and waits for the PONG: the broker has processed everything before. */
void peer_sync(struct peer *peer);

/* Reads and counts what has arrived. False: nothing. <buffer> holds PEER_READ_BYTES. */
bool peer_count(struct peer *peer, char *buffer);

/* Called for each whole frame, which is valid only during the call. */
typedef void peer_frame_fn(struct peer *peer, const char *frame, void *arg);

/* Reads what has arrived and calls <each> for each frame. False: nothing. <buffer> holds PEER_READ_BYTES; frames
 * must not exceed PEER_CARRY_MAX. */
bool peer_read_frames(struct peer *peer, char *buffer, peer_frame_fn *each, void *arg);

/* A message of any length. */
struct peer_message {
    struct bytes head; /* its line without the operation: "<subject> <sid> [<reply>] ... <size>" */
    struct bytes payload; /* headers and payload, as far as they have arrived */
    uint64_t size;        /* of both together */
    bool has_headers;
};

/* The reply subject. Empty: none. */
struct bytes peer_message_reply(const struct peer_message *message);

/* Called for each message as soon as its line has arrived. The message is valid only during the call. */
typedef void peer_message_fn(struct peer *peer, const struct peer_message *message, void *arg);

/* Reads what has arrived and calls <each> for each message, whatever its length. False: nothing. <buffer> holds
 * PEER_READ_BYTES. Counts the messages in <frames>. Between two messages, the functions for frames may
 * be used instead. */
bool peer_read_messages(struct peer *peer, char *buffer, peer_message_fn *each, void *arg);

#endif
