/* websocket_deflate: the payloads of compressed messages (permessage-deflate, RFC 7692). No I/O.
 *
 * Neither side takes over a context from one message to the next. So an idle connection holds no state of zlib, and all
 * connections can share compressed bytes.
 *
 * Compressing  The text of NATS differs between subscribers only in its control lines. These stay uncompressed, as
 *              stored blocks. Each NATS payload is compressed on its own, in chunks. The thread remembers recent chunks
 *              by their content, so it compresses a message once, whatever the sids and subjects of the receivers are.
 * Inflating    Produces only as many bytes as the caller has room for, so the parser's limits stop a bomb.
 * Threads      Any. Each thread has its own zlib state and chunks, and frees them when it ends. An inflater may move to
 *              another thread.
 * Memory       A thread allocates WEBSOCKET_CACHE_BYTES and 300 KiB when it first compresses. Messages allocate
 *              nothing, unless several connections are in the middle of sending one. */
#ifndef NATTER_LIB_WEBSOCKET_WEBSOCKET_DEFLATE_H
#define NATTER_LIB_WEBSOCKET_WEBSOCKET_DEFLATE_H

#include "lib/websocket/websocket.h"

#include <sys/uio.h>

#define WEBSOCKET_DEFLATE_BYTES_MIN 128 /* smaller payloads stay uncompressed */
#define WEBSOCKET_CHUNK_BYTES ((size_t)16 << 10)
#define WEBSOCKET_CACHE_BYTES ((size_t)4 << 20) /* when it is full, the thread forgets all chunks */
#define WEBSOCKET_DEFLATED_FRAME_MAX (2 * WEBSOCKET_CHUNK_BYTES + 64)

/* --- compressing ------------------------------------------------------------------------------- */

/* The place in a connection's output. Zeroed at the start. With text other than NATS, frames are still correct. */
struct websocket_deflater {
    uint32_t payload_left; /* with its CR LF; 0: in a control line */
    uint32_t number;       /* the last one in the line so far */
    char operation;        /* the first byte of the line; 0: none yet */
};

/* Makes one whole frame in <room> from the first bytes of <pieces>, which are not empty. Sets *taken to the number of
 * these bytes. The frame is uncompressed if compressing gains nothing, or if memory runs out. */
struct bytes websocket_deflate(struct websocket_deflater *deflater, const struct iovec *pieces,
                               size_t count, char room[WEBSOCKET_DEFLATED_FRAME_MAX],
                               size_t *taken);

/* Returns how many bytes this thread has given to zlib to compress. */
uint64_t websocket_deflated_bytes(void);

/* --- inflating --------------------------------------------------------------------------------- */

/* Input is read in small chunks, because crafted input takes long to inflate even if it produces nothing. */
#define WEBSOCKET_INFLATER_INPUT_BYTES 4096
#define WEBSOCKET_INFLATER_BYTES ((size_t)44 << 10) /* with zlib's state and window */

struct websocket_inflater;

/* Returns the thread's spare inflater, or a new one. NULL if memory runs out. */
struct websocket_inflater *websocket_inflater_take(void);

/* Keeps it as the thread's spare, or frees it. Accepts NULL. */
void websocket_inflater_return(struct websocket_inflater *inflater);

/* False if it holds no input and no output. Then put frames into its input, and say how many bytes they have. */
bool websocket_inflater_has_more(const struct websocket_inflater *inflater);
char *websocket_inflater_input(struct websocket_inflater *inflater);
void websocket_inflater_fill(struct websocket_inflater *inflater, size_t len);

/* Like websocket_next(), for the inflater's input. The payload of WEBSOCKET_DATA is at <out>, unmasked and inflated,
 * and has at most <room> bytes, which is above 0. STATUS_BAD_FRAME also means that zlib has failed. */
enum status websocket_inflate(struct websocket_inflater *inflater, struct websocket_reader *reader,
                              char *out, size_t room, struct websocket_event *event);

#endif
