/* subscription: one SUB of a client, or one RS+ of a route.
 *
 * Ownership  Owns its text: subject pattern, sid and queue group follow the struct in the same allocation.
 * Threads    Its client's shard changes it. While the account's interest is locked, any shard may read
 *            <entry>, <peer>, the queue group and a link's <weight>, which changes only under the lock.
 * Cost       45 bytes and its text. A node holds millions of them. */
#ifndef NATTER_NODE_BROKER_ACCOUNT_SUBSCRIPTION_H
#define NATTER_NODE_BROKER_ACCOUNT_SUBSCRIPTION_H

#include "lib/nats/interest.h"
#include "node/broker/account/local_interest.h"

struct peer;
struct stream_import;

/* Indexes of entry.owned, which holds these lengths. */
enum { SUBSCRIPTION_SID_LEN, SUBSCRIPTION_QUEUE_LEN };

struct subscription {
    struct interest_entry entry; /* first: see subscription_of() */
    struct peer *peer;
    union {
        uint64_t delivered; /* messages so far; never above a non-zero <deliver_max> */
        /* Of an imported one; NULL for a leaf connection's own. */
        const struct stream_import *stream_import;
        /* Route: the cluster of leaf nodes behind the other node (interest_origin()); 0: none. */
        uint64_t origin;
    };
    union {
        uint32_t deliver_max; /* client: maximum set by UNSUB; 0: no limit */
        uint32_t weight;      /* route or leaf node: members of the queue group there */
    };
    /* Both under the account's lock. */
    bool is_counted_silent : 1; /* see account_count_silent() */
    bool is_unfiltered
        : 1; /* client: its permissions certainly allow every subject that the pattern matches */
    char text[]; /* the pattern, the sid, the queue group, and the <extra_bytes> */
};

static inline struct subscription *subscription_of(struct interest_entry *entry)
{
    return (struct subscription *)entry;
}

/* For tables that find a subscription by its address. */
static inline uint32_t subscription_hash(const struct subscription *sub)
{
    return (uint32_t)(((uintptr_t)sub * UINT64_C(0x9e3779b97f4a7c15)) >> 32);
}

static inline struct bytes subscription_pattern(const struct subscription *sub)
{
    return bytes_of(sub->text, sub->entry.pattern_len);
}

/* Empty for subscriptions that no client made: see subscription_has_sid(). */
static inline struct bytes subscription_sid(const struct subscription *sub)
{
    return bytes_of(sub->text + sub->entry.pattern_len, sub->entry.owned[SUBSCRIPTION_SID_LEN]);
}

static inline bool subscription_is_plain(const struct subscription *sub)
{
    return sub->entry.owned[SUBSCRIPTION_QUEUE_LEN] == 0;
}

static inline struct bytes subscription_queue(const struct subscription *sub)
{
    return bytes_of(sub->text + sub->entry.pattern_len + sub->entry.owned[SUBSCRIPTION_SID_LEN],
                    sub->entry.owned[SUBSCRIPTION_QUEUE_LEN]);
}

/* Returns where the <extra_bytes> of its request begin in <text>. They are not initialised. Only its shard. */
static inline size_t subscription_extra(const struct subscription *sub)
{
    return (size_t)(subscription_queue(sub).data - sub->text) + subscription_queue(sub).len;
}

/* The <weight> of a subscription of a route or leaf node, without INTEREST_WEIGHT_SILENT; at least 1. */
static inline uint32_t subscription_weight(const struct subscription *sub)
{
    return sub->weight == INTEREST_WEIGHT_SILENT ? 1 : sub->weight & ~INTEREST_WEIGHT_SILENT;
}

/* How many members of its queue group a subscription of a route or leaf node stands for. Without a group, it is 1.
 * Limited, so that sums cannot overflow. */
#define SUBSCRIPTION_MEMBERS_MAX 4096
static inline uint32_t subscription_members(const struct subscription *sub)
{
    if (sub->weight >= INTEREST_WEIGHT_SILENT)
        return 1;
    return sub->weight < SUBSCRIPTION_MEMBERS_MAX ? sub->weight : SUBSCRIPTION_MEMBERS_MAX;
}

/* False for subscriptions of routes, leaf nodes, imported subscriptions (stream_import.h), and those for
 * replies to service requests (service_reply.h). */
static inline bool subscription_has_sid(const struct subscription *sub)
{
    return sub->entry.owned[SUBSCRIPTION_SID_LEN] > 0;
}

/* Whether a client's subscription ends within the next SUBSCRIPTION_SOON messages. Until then its maximum does not
 * matter to those who deliver, so a batch of messages has to be shorter than that. */
#define SUBSCRIPTION_SOON 65536
static inline bool subscription_ends_soon(const struct subscription *sub)
{
    return sub->deliver_max != 0 && sub->deliver_max - sub->delivered <= SUBSCRIPTION_SOON;
}

/* Whether a client's subscription has received its maximum. */
static inline bool subscription_is_exhausted(const struct subscription *sub)
{
    return sub->deliver_max != 0 && sub->delivered >= sub->deliver_max;
}

/* The arguments of SUB or RS+. The strings only need to be valid during the call. */
struct subscription_request {
    struct bytes pattern;
    struct bytes sid;
    struct bytes queue;
    uint8_t extra_bytes; /* see subscription_extra() */
    bool skips_stored;   /* a client wants no last values */
};

/* Estimated memory for a subscription, with its places in tables and in the tree of wildcards. */
static inline uint64_t subscription_bytes(const struct subscription *sub)
{
    return sizeof *sub + 2 * (uint64_t)sub->entry.pattern_len +
           sub->entry.owned[SUBSCRIPTION_SID_LEN] + sub->entry.owned[SUBSCRIPTION_QUEUE_LEN] + 100;
}

/* Returns NULL if memory runs out. The control line limits all lengths, and has at most
 * CONTROL_LINE_BYTES_MAX. */
struct subscription *subscription_new(struct peer *peer,
                                      const struct subscription_request *request);
void subscription_free(struct subscription *sub);

#endif
