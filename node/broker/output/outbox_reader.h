/* outbox_reader: finds the messages in the outbox of a route, without changing it.
 *
 * An outbox has only bytes. When a route drops its output, the node parses these bytes to count the lost messages of
 * each account. The last number in the line of a message is the size of its payload, which the reader skips. LVAL, a
 * stored value for the other node, has a payload too, but is no message.
 *
 * The first message may have been written in part. Its rest is read as lines, which usually begin no message.
 *
 * Threads   the outbox's. */
#ifndef NATTER_NODE_BROKER_OUTPUT_OUTBOX_READER_H
#define NATTER_NODE_BROKER_OUTPUT_OUTBOX_READER_H

#include "node/broker/output/outbox.h"

#define OUTBOX_READER_LINE_MAX 600 /* enough for the operation, a cluster and an account */

/* Set <slice> to the first one of the outbox, and the rest to zero. */
struct outbox_reader {
    const struct slice *slice;
    size_t at;
    char line[OUTBOX_READER_LINE_MAX];
};

/* Skips the next RMSG, HMSG or LMSG. *<line> is its beginning, valid until the next call. False at the end of the
 * outbox. */
bool outbox_reader_next_message(struct outbox_reader *reader, struct bytes *line);

/* Returns the number at the end of a line that comes in parts: <text> is the next part, <before> the result for the
 * earlier ones. */
size_t outbox_reader_last_number(size_t before, struct bytes text);

/* Whether a payload follows the line between nodes that begins like this. */
bool outbox_reader_has_payload(struct bytes line);

#endif
