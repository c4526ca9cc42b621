/* value_version: the version of a message to a subject that has a last value. The higher version wins.
 *
 * The node where the message enters gives it the time of its wall clock, but a later one than that of the subject's
 * present value. So a message wins against all that its node has seen, whatever the clocks say. The node's id breaks
 * ties. docs/internals/cluster-protocol.md describes how versions travel.
 *
 * A message from a server that gives no versions, such as a nats-server, gets a *guessed* version at each node that it
 * reaches. Its author is still that server.
 *
 * A leaf node can name any author. So its hub notes the leaf node's cluster in the upper half of the author: the *way*.
 * The way does not count for the order. A value stands in only for messages with the same author and the same way.
 *
 * Threads   any. */
#ifndef NATTER_NODE_BROKER_ACCOUNT_VALUE_VERSION_H
#define NATTER_NODE_BROKER_ACCOUNT_VALUE_VERSION_H

#include "lib/base/bytes.h"

/* A node does not believe a version that is further ahead of its own wall clock. A leaf node has a lower limit. */
#define VALUE_VERSION_AHEAD_MAX_NS (UINT64_C(300) * 1000 * 1000 * 1000)
#define VALUE_VERSION_LEAF_AHEAD_MAX_NS (UINT64_C(60) * 1000 * 1000 * 1000)

#define VALUE_AUTHOR_GUESSED UINT64_C(1)

struct value_version {
    uint64_t time_ns; /* since 1970; 0: there is no version */
    uint64_t author;  /* value_author(), with VALUE_AUTHOR_GUESSED if the time is guessed */
};

static inline uint64_t value_author(const char *server_id)
{
    return (uint32_t)bytes_digest(bytes_of_str(server_id), 0) & ~VALUE_AUTHOR_GUESSED;
}

/* Adds a <cluster>, a value_author(), to the way. The way has 11 bits for each of the last three, which are never 0. */
static inline uint64_t value_author_through(uint64_t author, uint64_t cluster)
{
    return (1 + cluster % 2047) << 53 | author >> 43 << 32 | (uint32_t)author;
}

/* Ties versions to the subject of their messages, in case these are not stored. */
static inline uint32_t value_subject_digest(struct bytes subject)
{
    return (uint32_t)bytes_digest(subject, 0);
}

static inline bool value_version_is_guessed(struct value_version version)
{
    return (version.author & VALUE_AUTHOR_GUESSED) != 0;
}

static inline bool value_version_is_higher(struct value_version a, struct value_version b)
{
    return a.time_ns != b.time_ns ? a.time_ns > b.time_ns : (uint32_t)a.author > (uint32_t)b.author;
}

#endif
