/* frame: prerendered messages, so that the load generator does no formatting while it measures.
 *
 * A block contains as many copies of one frame as fit a large write.
 *
 * Ownership  A block owns its bytes until frame_block_fini().
 * Threads    Any. */
#ifndef NATTER_CLI_LOAD_FRAME_H
#define NATTER_CLI_LOAD_FRAME_H

#include <stddef.h>

#include "lib/base/bytes.h"

#define FRAME_SUBJECT_MAX 256       /* longest subject, including the NUL */
#define FRAME_BLOCK_BYTES (1 << 18) /* size of one write; fits the second-level cache */
#define FRAME_SID "1"               /* the sid of subscriptions, unless a flow has several */

struct frame_block {
    char *data;
    size_t len;        /* a multiple of <frame_len> */
    size_t frame_len;  /* one message, including the CRLF after its payload */
    size_t payload_at; /* offset of the payload in a frame */
    size_t payload_len;
};

/* Copies of <head>, <size> times 'x', and <tail>. */
struct frame_block frame_block_fill(struct bytes head, size_t size, struct bytes tail);

/* Copies of "PUB <subject> <size>" with a payload of 'x'. */
struct frame_block frame_block_publish(const char *subject, size_t size);

/* Copies of "MSG <subject> <sid> <size>" with its payload. Publishers send these to the relay, which forwards
 * them unchanged. */
struct frame_block frame_block_delivery(const char *subject, size_t size);

void frame_block_fini(struct frame_block *block);

/* Length of "MSG <subject> <sid> <size>" with its payload and line ends. */
size_t frame_delivery_len(size_t subject_len, size_t size);

#endif
