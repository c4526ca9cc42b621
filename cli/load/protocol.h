/* protocol: describes a protocol other than that of NATS, so that a flow can measure its servers.
 *
 * It serves peer_open(), peer_ping(), peer_sync(), peer_count() and flows with one subject for each publisher, on one
 * node and without a queue group. tests/bench/protocols.c has the descriptions.
 *
 * Threads  Any. */
#ifndef NATTER_CLI_LOAD_PROTOCOL_H
#define NATTER_CLI_LOAD_PROTOCOL_H

#include "cli/load/frame.h"
#include "lib/base/bytes.h"

struct peer;

struct load_protocol {
    /* Sends the first bytes of a connection. peer_sync() follows. */
    void (*greet)(struct peer *peer);
    /* Subscribes, and returns the length of each delivery with a payload of <size> bytes. peer_sync() follows, and
     * until its end all input goes to feed(). */
    size_t (*subscribe)(struct peer *peer, const char *subject, size_t size);
    /* Copies of the frame that publishes <size> bytes: see frame_block_fill(). */
    struct frame_block (*publish)(const char *subject, size_t size);
    /* Takes input that is no delivery, from the start of <data>, and returns its length: at least 1. It counts answers
     * to <ping> in the peer's <pongs>, and fails on errors. It keeps an incomplete answer in the peer's <line>: while
     * <line_len> is above 0, it gets the next bytes. */
    size_t (*feed)(struct peer *peer, const char *data, size_t len);
    struct bytes ping;
    char frame_start; /* the first byte of each delivery, and of no answer */
};

#endif
