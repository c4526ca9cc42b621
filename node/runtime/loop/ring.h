/* ring: a lock-free queue of records from one shard to another.
 *
 * Exactly one thread writes and one reads. The reader sees each record in one piece, at an address that is a multiple
 * of RING_ALIGN.
 *
 *     writer   ring_reserve(), fill the record, ring_commit(), ...   then ring_publish() once for the whole batch
 *     reader   ring_peek(), use the record, ring_pop(), ...          then ring_release() to return the room
 *
 *       released        read            published       committed
 *          v             v                  v               v
 *     -----[ popped      | visible          | not yet       |  free ...
 *              the reader's                     the writer's
 *
 * An idle reader sleeps. All rings that it reads share one bell. The reader sets the bell, checks each ring once more,
 * and then sleeps. A writer that publishes while the bell is set must wake the reader. So no wake-up is lost, and a
 * running reader is never woken. A writer that waits for room works the same way.
 *
 * The bell also has a bit for each ring that may have records, so the reader need not look at the others. The writer
 * sets the bit when it publishes, and the reader clears it when it finds the ring empty. Neither does while records
 * keep coming.
 *
 * Limits     A record has at most ring_record_max() bytes, a little under half of the ring.
 * Ownership  The ring owns its memory. The system provides pages only when they are first written. A ring that
 *            the reader empties often uses only its first pages, and ring_trim() returns the others.
 * Threads    Functions are grouped by thread below. Call ring_open(), ring_close() and ring_check() only while no
 *            other function runs.
 * Cost       Some nanoseconds a record and no system call; one contended cache line a batch. */
#ifndef NATTER_NODE_RUNTIME_LOOP_RING_H
#define NATTER_NODE_RUNTIME_LOOP_RING_H

#include "lib/base/bytes.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define RING_ALIGN 8
#define RING_CAPACITY_MIN 4096              /* bytes */
#define RING_CAPACITY_MAX ((size_t)1 << 32) /* bytes */
#define RING_CACHE_LINE 64

/* Says whether a reader sleeps. Each shard has one, shared by all that write to it. Initialize it to zero. */
struct ring_bell {
    _Alignas(RING_CACHE_LINE) atomic_bool is_set;
    _Atomic uint64_t active; /* see ring_bell_active() */
};

/* Reader: returns bit 1 << <number> for each ring that may have records. */
uint64_t ring_bell_active(const struct ring_bell *bell);

/* Reader: call this before sleeping. Then call ring_has_more() for each ring in ring_bell_active(), and sleep only if
 * all return false. */
void ring_bell_set(struct ring_bell *bell);

/* Reader: call this after waking up, or instead of sleeping. */
void ring_bell_clear(struct ring_bell *bell);

struct ring; /* opaque: the indices of each thread have cache lines of their own */

/* <capacity> is a power of two from RING_CAPACITY_MIN to RING_CAPACITY_MAX. The ring is also full with <records_max>
 * records, since short records can take the reader as long as large ones. <bell> belongs to the reader and must outlive
 * the ring. <number> is below 64, and differs between the rings of a bell. NULL if memory runs out. */
struct ring *ring_open(size_t capacity, uint32_t records_max, struct ring_bell *bell,
                       unsigned number);

void ring_close(struct ring *ring); /* accepts NULL */

size_t ring_record_max(const struct ring *ring); /* in bytes; both threads may call it */

/* --- writer --- */

/* Reserves room for a record of <len> bytes. Fill it, then call ring_commit().
 * NULL if the ring is full, or <len> exceeds ring_record_max(). A second call replaces an uncommitted reservation. */
char *ring_reserve(struct ring *ring, size_t len);

/* Completes the reserved record. <len> may be less than was reserved. The reader does not see the record yet. It counts
 * as <weight> records towards <records_max>: 1, or more if it refers to other memory. */
void ring_commit(struct ring *ring, size_t len, uint32_t weight);

/* Makes all committed records visible, in order. True if the caller must wake the reader. */
bool ring_publish(struct ring *ring);

/* Whether the reader has released all committed records. The writer then also sees what the reader did before. */
bool ring_is_drained(struct ring *ring);

/* Call this when ring_reserve() found no room for <len> bytes, after publishing everything.
 *   true   the writer must wait; a later ring_release() makes the reader wake it
 *   false  there is room now: try again */
bool ring_wait_for_room(struct ring *ring, size_t len);

/* Returns to the system the pages that no record has used since the last call, if they are more than half of those that
 * the ring has. Otherwise it makes no system call. Drops an uncommitted reservation. False if the ring has no pages. */
bool ring_trim(struct ring *ring);

/* --- reader --- */

/* Returns the oldest visible record that was not popped, or {NULL, 0}. The record stays valid until ring_release(),
 * even after ring_pop(). The reader may write into it. */
struct bytes ring_peek(struct ring *ring);

/* Removes the record that ring_peek() returned. */
void ring_pop(struct ring *ring);

/* Returns the room of all popped records to the writer. True if the caller must wake the writer.
 * Call it at the end of each batch, and always before sleeping. */
bool ring_release(struct ring *ring);

/* True if ring_peek() would return a record. Use it for the last check before sleeping. */
bool ring_has_more(const struct ring *ring);

/* Takes the ring out of ring_bell_active() until the writer publishes again, unless it has records. */
void ring_set_idle(struct ring *ring);

/* Asserts that the indices are in order and that the records follow one another without gaps. */
void ring_check(const struct ring *ring);

#endif
