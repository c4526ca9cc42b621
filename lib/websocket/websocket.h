/* websocket: reads and writes WebSocket frames (RFC 6455, version 13), as a server or as a client.
 *
 * NATS treats a WebSocket as a stream of bytes: frame boundaries mean nothing to the protocol
 * inside. So the reader returns payloads in the pieces in which they arrive. It buffers only
 * frame headers and control frames (PING, PONG, CLOSE), which have at most 125 bytes.
 *
 *     while ((st = websocket_next(&reader, &in, &event)) == STATUS_OK)
 *         ...
 *
 * Clients mask their payloads, servers do not. For compressed messages, see websocket_deflate.h.
 * lib/websocket/websocket_upgrade.h handles the HTTP request that starts a WebSocket.
 *
 * Threads    One for each reader. Allocates nothing.
 * Cost       One pass over the payload to unmask it, eight bytes at a time. */
#ifndef NATTER_LIB_WEBSOCKET_WEBSOCKET_H
#define NATTER_LIB_WEBSOCKET_WEBSOCKET_H

#include "lib/base/bytes.h"
#include "lib/nats/status.h"

#include <stdint.h>

#define WEBSOCKET_CLIENT_HEAD_MAX 14 /* header of a masked frame */
#define WEBSOCKET_HEAD_MAX 10        /* header of an unmasked frame */
#define WEBSOCKET_MASK_BYTES 4
#define WEBSOCKET_COMPRESSED 0x40 /* RSV1, in the first byte of a message */
#define WEBSOCKET_CONTROL_PAYLOAD_MAX 125
#define WEBSOCKET_CONTROL_MAX (2 + WEBSOCKET_CONTROL_PAYLOAD_MAX) /* a whole PONG or CLOSE frame */

/* --- reading frames ---------------------------------------------------------------------------- */

struct websocket_reader {
    unsigned char head[WEBSOCKET_CLIENT_HEAD_MAX];
    unsigned char control[WEBSOCKET_CONTROL_PAYLOAD_MAX];
    uint8_t head_len;    /* bytes of <head> received */
    uint8_t control_len; /* bytes of <control> received */
    uint8_t mask_at;     /* next byte of the mask */
    bool is_amid_frame;  /* the header is complete; payload follows */
    bool is_amid_message;
    bool has_failed;             /* permanently */
    bool is_client;              /* it reads frames of a server, which are not masked */
    bool allows_compression : 1; /* both sides have agreed on it */
    bool is_compressed : 1;      /* the last message that has begun */
    bool has_no_data : 1;        /* that message has had no WEBSOCKET_DATA yet */
    uint64_t payload_left;
};

enum websocket_event_kind {
    WEBSOCKET_DATA, /* part of a text or binary message */
    WEBSOCKET_PING, /* reply with websocket_write_pong() */
    WEBSOCKET_PONG,
    WEBSOCKET_CLOSE /* reply with websocket_write_close_reply(), then close */
};

struct websocket_event {
    enum websocket_event_kind kind;
    /* WEBSOCKET_DATA: never empty; points into the input and is still masked, see
     * websocket_unmask(). Control frames: unmasked, and valid until the next call. */
    struct bytes payload;
    unsigned char mask[4]; /* starts with the byte for the first byte of <payload> */
    bool is_first;         /* WEBSOCKET_DATA: a message begins with it */
};

/* Reads up to the end of one event and removes the bytes from *in. A reader is zeroed at the start.
 *   STATUS_MORE       everything was read; the event is incomplete
 *   STATUS_BAD_FRAME  unmasked frame, unknown opcode, reserved bits, control frame too long or
 *                     fragmented, or wrong order. All later calls return the same. */
enum status websocket_next(struct websocket_reader *reader, struct bytes *in,
                           struct websocket_event *event);

/* Writes the unmasked payload of WEBSOCKET_DATA to <out>, which has room for it. <out> may be the
 * payload itself, or any place before it. */
void websocket_unmask(const struct websocket_event *event, char *out);

/* --- writing frames to clients: each function returns the length -------------------------------- */

/* Writes the header of a binary frame that is a whole message of <payload_len> bytes. */
size_t websocket_write_head(char out[WEBSOCKET_HEAD_MAX], uint64_t payload_len);

/* Turns a frame with a header of <head_len> bytes into one for servers. It is masked with 0, so that the payload stays
 * as it is: masks protect proxies from scripts in browsers, not from servers. <frame> has room for WEBSOCKET_MASK_BYTES
 * more. */
size_t websocket_mask_frame(char *frame, size_t len, size_t head_len);

/* <payload> is that of the PING. */
size_t websocket_write_pong(char out[WEBSOCKET_CONTROL_MAX], struct bytes payload);

/* A long <reason> is cut and ends with "...". */
size_t websocket_write_close(char out[WEBSOCKET_CONTROL_MAX], uint16_t code, struct bytes reason);

/* Writes the reply to a CLOSE frame with this payload: the same, or an error code if it is invalid. */
size_t websocket_write_close_reply(char out[WEBSOCKET_CONTROL_MAX], struct bytes payload);

/* The close code for a connection that ends with <st>. status_reason() has the text. */
uint16_t websocket_close_code(enum status st);

#endif
