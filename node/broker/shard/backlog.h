/* backlog: records that wait for room in the ring to another shard.
 *
 * Accounts take turns, so one that sends very much delays the records of others only a little:
 *
 *     shop    1  2  3  5  6 ...
 *     web     4                     sent: 1 4 2 3 5 6
 *
 * The records of an account keep their order. One without an account follows everything that was added before it.
 *
 * shard_messages.c has one backlog for each other shard. Records without an account are control records, such as the
 * answer that confirms the delivery of earlier messages. That is why they must not overtake anything.
 *
 * Ownership  Owns copies of the records.
 * Threads    the shard's.
 * Cost       One allocation for each record. Adding and searching look at the accounts that have records waiting. */
#ifndef NATTER_NODE_BROKER_SHARD_BACKLOG_H
#define NATTER_NODE_BROKER_SHARD_BACKLOG_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

struct account;
struct backlog_queue;

/* Zeroed: empty. */
struct backlog {
    struct backlog_queue *next; /* the account whose turn it is */
    struct backlog_queue *last;
    uint64_t added; /* records so far */
    size_t bytes;   /* of all that wait, with the blocks that they refer to */
};

static inline bool backlog_is_empty(const struct backlog *backlog)
{
    return backlog->next == NULL;
}

/* Whether the backlog has records that a new record of <account> must follow. With NULL, that is any record. */
bool backlog_precedes(const struct backlog *backlog, const struct account *account);

/* Returns <len> bytes for a new record, which refers to blocks of <block_bytes>. NULL if memory runs out. */
char *backlog_add(struct backlog *backlog, const struct account *account, size_t len,
                  size_t block_bytes);

/* Returns the next record to send. There must be one. */
struct bytes backlog_peek(struct backlog *backlog);

/* Returns the <block_bytes> of that record. */
size_t backlog_peeked_block_bytes(const struct backlog *backlog);

/* Frees that record. True if its account has no other. */
bool backlog_pop(struct backlog *backlog);

#endif
