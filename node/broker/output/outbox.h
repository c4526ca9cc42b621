/* outbox: the bytes that wait to be written to one connection.
 *
 * An outbox is a list of slices of blocks. The shard renders a text once, and appends the same piece of a block to the
 * outbox of each receiver. Adjacent slices are merged, so consecutive messages are usually one slice.
 *
 * NATS subscribers with different sids share a *template*, which has a gap for the sid in each message. Their slices
 * have a copy of the sid, and outbox_gather() inserts it when the socket is written:
 *
 *     template    {11, 8} "MSG orders " " 2\r\nhi\r\n"     {11, 8} "MSG orders " " 2\r\nho\r\n"
 *     sid 7       "MSG orders 7 2\r\nhi\r\nMSG orders 7 2\r\nho\r\n"
 *
 * All other functions count the final bytes, including the sids.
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

/* Precedes each message of a template, without alignment. */
struct template_head {
    uint32_t before_sid; /* bytes */
    uint32_t after_sid;
};

/* Rendered text, to be appended to outboxes. */
struct piece {
    struct block *block;
    const char *data;
    uint32_t len;            /* in the block */
    uint32_t template_count; /* of messages, if the text is a template; otherwise 0 */
    struct bytes sid;        /* for a template: 1 to UINT16_MAX bytes */
};

struct slice {
    struct slice *next;
    struct block *block;
    const char *data; /* in a template: the head of the first message that is not fully written */
    uint32_t len;     /* bytes to write */
    uint32_t number;  /* of the marked message */
    uint32_t slab_offset; /* in bytes from the beginning of its slab; 0: it is from the pool */
    bool is_end;          /* a message ends here: see outbox_move() */
    bool is_marked; /* a message begins here, and nothing of it was written: see outbox_mark() */

    /* These are for templates only. */
    uint16_t sid_len;      /* 0: the slice is no template */
    uint32_t template_len; /* bytes in the block, from <data> on */
    uint32_t written;      /* bytes of the first message */
    union {
        char text[8];
        struct block *block; /* has a longer one */
    } sid;
};

/* The shard's spare slices, so that appending rarely allocates.
 *
 * Only the first slices of a backlog come from this pool. The others are in *slabs*, which are blocks with consecutive
 * slices of one outbox. So closing a stalled subscriber frees large pieces of memory, which messages can use. */
struct slice_pool {
    struct slice *spare;
    size_t spare_count;
    size_t count;    /* spare, and in outboxes, without those in slabs */
    size_t in_slabs; /* their memory counts as that of blocks */
};

#define SLICE_BYTES (sizeof(struct slice) + sizeof(size_t)) /* with the allocator's header */

/* Frees up to <max> spare slices. */
void slice_pool_trim(struct slice_pool *pool, size_t max);

struct outbox {
    struct slice *first;
    struct slice *last;
    size_t pending; /* total bytes */
    size_t slice_count;
};

/* Appends a piece that is not empty, and takes a reference to its block. <is_end>: it completes a message or a line,
 * and does not belong to the text that follows. Returns false, without a change, if memory runs out. */
bool outbox_append(struct outbox *o, struct slice_pool *slices, const struct piece *piece,
                   bool is_end);

/* Returns a reference to a block with room for <len> bytes behind <used>, for a text that only this outbox will get.
 * Texts up to OUTBOX_SHORT_BYTES follow each other in private blocks, which grow fourfold from the size of the first
 * text up to OUTBOX_PRIVATE_BYTES_MAX. While memory is scarce, a block has a quarter of the pending bytes. NULL if
 * memory runs out. */
#define OUTBOX_SHORT_BYTES 1024
#define OUTBOX_PRIVATE_BYTES_MAX ((size_t)16 << 10)
struct block *outbox_reserve(const struct outbox *o, struct block_pool *blocks, size_t len);

/* Appends a copy of <text>, which may be empty. Otherwise like outbox_append(). */
bool outbox_append_copy(struct outbox *o, struct slice_pool *slices, struct block_pool *blocks,
                        struct bytes text, bool is_end);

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

/* Fills <iov> with the beginning of the outbox, for one writev(2). Returns the number of entries, at most <iov_max>.
 * They are valid until the outbox changes. Neighbouring short texts and sids are copied together into <scratch> while
 * it has room, since each entry costs the kernel more than a short copy. */
size_t outbox_gather(const struct outbox *o, struct iovec *iov, size_t iov_max, char *scratch,
                     size_t scratch_len);

/* Removes the first <n> bytes after they were written. <n> is at most <pending>. */
void outbox_consume(struct outbox *o, struct slice_pool *slices, size_t n);

/* Copies all pending bytes to <out>, and removes them. */
void outbox_take_all(struct outbox *o, struct slice_pool *slices, char *out);

/* Moves the first messages of <from> behind those of <to>: at least <n> bytes, if there are as many. Both belong to the
 * same shard. It stops only behind a piece that was appended with <is_end>. Returns the number of bytes moved. */
size_t outbox_move(struct outbox *to, struct outbox *from, size_t n);

/* Returns how many items of one backlog an estimate of its memory may visit, if the lists of all backlogs at the shard
 * take <list_bytes>. A full node can have millions of items, and visiting them all would take seconds. */
static inline size_t outbox_visits_max(size_t list_bytes)
{
    return list_bytes <= (size_t)8 << 20 ? SIZE_MAX : 16;
}

/* Estimates the memory that the outbox is responsible for. Unlike in <pending>, a block that a thousand outboxes share
 * counts a thousandth for each of them. Slices beyond outbox_visits_max() count as unshared, because a client can
 * choose how its backlog begins. */
size_t outbox_memory_bytes(const struct outbox *o, const struct slice_pool *slices);

/* Discards all pending bytes. */
void outbox_clear(struct outbox *o, struct slice_pool *slices);

/* Moves everything from <from> behind <to>, in constant time. */
void outbox_move_all(struct outbox *to, struct outbox *from);

void outbox_check(const struct outbox *o);

#endif
