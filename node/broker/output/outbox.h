/* outbox: the bytes that wait to be written to one connection.
 *
 * An outbox is a list of slices of blocks. The shard renders a message once into its writer, and appends the
 * same slice to the outbox of each subscriber that receives this text. Adjacent slices are merged, so a batch
 * of messages is one slice.
 *
 * Ownership  Owns its slices. Each holds a reference to its block.
 * Threads    One shard's.
 * Limits     None here. Clients compare <pending> with max_pending. */
#ifndef NATTER_NODE_BROKER_OUTPUT_OUTBOX_H
#define NATTER_NODE_BROKER_OUTPUT_OUTBOX_H

#include "lib/base/bytes.h"
#include "node/broker/output/block.h"

#include <stdbool.h>
#include <sys/uio.h> /* for struct iovec only: there is no I/O here */

struct slice {
    struct slice *next;
    struct block *block;
    const char *data;
    size_t len;
    bool is_end;     /* a message ends here: see outbox_move() */
    bool is_marked;  /* a message begins here, and nothing of it was written: see outbox_mark() */
    uint32_t number; /* of that message */
};

/* The shard's spare slices, so that appending rarely allocates. */
struct slice_pool {
    struct slice *spare;
    size_t spare_count;
    size_t count; /* spare, and in outboxes */
};

#define SLICE_BYTES (sizeof(struct slice) + sizeof(size_t)) /* with the allocator's header */

/* Frees up to <max> spare slices. Many stalled subscribers can leave millions of them. */
void slice_pool_trim(struct slice_pool *pool, size_t max);

/* Memory for rendering outgoing text: the unused end of one block. */
struct writer {
    struct block_pool *pool;
    struct block *block; /* NULL until the first write */
    size_t used;
};

void writer_fini(struct writer *w);

/* Returns room for <len> contiguous bytes, valid until the next call. NULL if memory runs out.
 * Reuses the block from the start if nothing refers to it any more. */
char *writer_reserve(struct writer *w, size_t len);

static inline void writer_commit(struct writer *w, size_t len)
{
    w->used += len;
}

struct outbox {
    struct slice *first;
    struct slice *last;
    struct slice *compacted; /* the last one that outbox_compact() has handled; NULL: none */
    size_t pending;          /* total bytes */
};

/* Appends <len> bytes at <data>, and takes a reference to <block>, which contains them. Returns
 * false, without a change, if memory runs out. */
bool outbox_append(struct outbox *o, struct slice_pool *slices, struct block *block,
                   const char *data, size_t len);

/* Notes that the message with this number begins in the bytes just appended. The marks let the node count the lost
 * messages when the connection closes. Marking the first of a batch is enough. */
static inline void outbox_mark(struct outbox *o, uint64_t number)
{
    if (o->last->is_marked)
        return;
    o->last->is_marked = true;
    o->last->number = (uint32_t)number;
}

/* Returns how many messages are certainly unwritten: those from the first mark on. <next> is the number that the next
 * message would get. A slice that was written in part has lost its mark. Does not read the messages, so it is quick. */
uint32_t outbox_unwritten_messages(const struct outbox *o, uint64_t next);

/* Copies <text> into the writer and appends it. Returns false, without a change, if memory runs out. */
bool outbox_append_copy(struct outbox *o, struct slice_pool *slices, struct writer *w,
                        struct bytes text);

/* Fills <iov> with the beginning of the outbox, for one writev(2). Returns the number of entries,
 * at most <iov_max>. They are valid until the outbox changes. Neighbouring small slices are copied
 * together into <scratch>, since each entry costs the kernel more than a short copy. */
size_t outbox_gather(const struct outbox *o, struct iovec *iov, size_t iov_max, char *scratch,
                     size_t scratch_len);

/* Removes the first <n> bytes after they were written. <n> is at most <pending>. */
void outbox_consume(struct outbox *o, struct slice_pool *slices, size_t n);

/* Moves the first messages of <from> behind those of <to>: at least <n> bytes, if there are as many. Both belong to the
 * same shard. Messages stay whole if <is_end> was set in their last slices. Returns the number of bytes moved. */
size_t outbox_move(struct outbox *to, struct outbox *from, size_t n);

/* Call this if the socket did not take everything. Copies small slices out of large blocks, which
 * they would otherwise keep in memory. Afterwards, the outbox holds at most OUTBOX_PIN_FACTOR times
 * <pending> plus OUTBOX_OWN_BYTES. Slices handled by an earlier call cost nothing. Does nothing if
 * memory runs out. False if there are too many slices for one call.
 *
 * It does not copy from a block that so many outboxes share that their copies would need three quarters of its size.
 * Set <compacted> to NULL now and then to have such slices checked again: the other outboxes may have been written
 * meanwhile. */
#define OUTBOX_PIN_FACTOR 2
#define OUTBOX_COMPACT_MAX 4096
#define OUTBOX_OWN_BYTES ((size_t)4 << 10)
bool outbox_compact(struct outbox *o, struct slice_pool *slices, struct block_pool *blocks);

/* Estimates the memory that the outbox is responsible for. Unlike in <pending>, a message that a thousand outboxes
 * share counts a thousandth for each of them. Visits each slice. */
size_t outbox_memory_bytes(const struct outbox *o);

/* The same, but including the unused parts of the blocks, which the outbox also keeps in memory. */
size_t outbox_pinned_bytes(const struct outbox *o);

/* Discards all pending bytes. */
void outbox_clear(struct outbox *o, struct slice_pool *slices);

/* Moves everything from <from> behind <to>, in constant time. */
void outbox_move_all(struct outbox *to, struct outbox *from);

void outbox_check(const struct outbox *o);

#endif
