/* local_interest: which subjects the clients of this node subscribe to, in one account.
 *
 * Other nodes are told when a subject gets its first subscriber here, and when it loses its last one (RS+ and
 * RS- on routes). So this table counts subscriptions by subject and queue group, over all shards. Entries
 * whose count differs from what other nodes know are listed as changed until local_interest_take_change()
 * returns them. Changes that cancel out are never sent.
 *
 * Subscriptions behind leaf nodes are also counted for each cluster of leaf nodes, their <origin>. Newer nodes learn
 * these numbers beside that of this node's own clients; others learn only the total.
 *
 * For example, the queue group "w" on "jobs" has 1 member among this node's clients, and 3 behind the leaf cluster
 * "edge". That makes two entries: one without an origin, with the count 1 and the total 4, and one for "edge" with
 * the count 3. account.c does the counting, and cluster/interest_sync.c takes the changes and sends them.
 *
 * A node with the last_value rule "user.>" announces that pattern, so announcing "user.bob" would only cost memory on
 * every other node. Such an entry is *covered*, and only nats-servers learn of it. An entry can only become covered
 * when it is created. It becomes exact for the rest of its life when it gets a subscription that is not
 * INTEREST_COVERABLE. The pattern of a removed rule stays announced until it
 * covers no entry, so a reload neither loses messages nor floods the other nodes with interest.
 *
 * Maintained only on nodes that can have routes.
 *
 * Ownership  Owns its entries.
 * Threads    The shard of the subscriber changes it, and the shard with the routes reads it, both under the
 *            account's write lock. local_interest_has_changed() needs no lock.
 * Cost       About 60 bytes and the text for each entry, and a table slot. A new entry is compared with each rule. */
#ifndef NATTER_NODE_BROKER_ACCOUNT_LOCAL_INTEREST_H
#define NATTER_NODE_BROKER_ACCOUNT_LOCAL_INTEREST_H

#include "lib/base/bytes.h"
#include "lib/base/table.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct buffer;
struct local_interest_cover;
struct local_interest_entry;

/* The weight of a queue group whose members on a node are all silent (client/silent_member.h). natter nodes write it as
 * "0" to each other. Lookup daemons read that as 1, and nats-servers are told 1.
 *
 * No real weight has this bit. A node that receives it adds it to the weight that it knew, and so still knows how many
 * members are silent. */
#define INTEREST_WEIGHT_SILENT (UINT32_C(1) << 31)

enum interest_role {
    INTEREST_EXACT,     /* always announced */
    INTEREST_COVERABLE, /* a rule may be announced in its place */
    INTEREST_RULE       /* the store's subscription for a rule */
};

/* A subject with its queue group. */
struct interest_change {
    struct bytes pattern;
    struct bytes queue; /* empty: subscriptions without a queue group */
    /* The cluster of leaf nodes that it comes from; empty: this node's own clients. */
    struct bytes origin;
    /* members of the queue group, or 1 without a group; 0: no subscribers any more */
    uint32_t weight;
    uint32_t told; /* the weight that other nodes were told before */
    /* The same with all members behind leaf nodes, for nodes that do not know origins. With an <origin>, always 0. */
    uint32_t total;
    uint32_t total_told;
    struct local_interest_entry *entry; /* for local_interest_keep() */
    enum interest_role role;
    bool is_covered;  /* natter nodes do not learn <weight> and <total> */
    bool was_covered; /* they have not learned <told> and <total_told> */
};

/* A position among the entries that other nodes know of. It stays valid while they change. */
struct local_interest_walk {
    struct local_interest_entry *entry; /* the next one; NULL: the end */
    struct local_interest_walk *next;
    struct local_interest_walk **back; /* see list.h */
};

struct local_interest {
    struct table entries;
    struct local_interest_entry *changed; /* the last entry of a ring, in order of change */
    /* the entry returned last, if it was removed from the table */
    struct local_interest_entry *spent;
    struct local_interest_entry *oldest; /* the entries that other nodes know of: see list.h */
    struct local_interest_entry *newest;
    struct local_interest_walk *walks;
    struct local_interest_cover *covers;
    uint16_t cover_count; /* including free slots */
    _Atomic bool has_changed;
};

static inline uint32_t interest_change_hash(struct bytes pattern, struct bytes queue)
{
    return bytes_hash(pattern) ^ (queue.len == 0 ? 0 : bytes_hash(queue) * 31);
}

/* Whether both are about the same subject, queue group and origin; and a hash of these. */
bool interest_change_is_about(const struct interest_change *change,
                              const struct interest_change *other);
uint32_t interest_change_hash_all(const struct interest_change *change);

/* Appends the rest of an RS+, RS-, LS+ or LS- line after its operation and what precedes the subject. */
void interest_change_write(struct buffer *text, const struct interest_change *change);

void local_interest_fini(struct local_interest *interest); /* frees remaining entries */

/* Count <weight> subscriptions more or less: one of a client, or those behind a leaf node, with its cluster as
 * <origin>. Of the other fields only <role> matters, and for removal only whether it is INTEREST_RULE.
 * local_interest_add() returns false, without a change, if memory runs out. Only remove what was added. */
bool local_interest_add(struct local_interest *interest, const struct interest_change *what);
void local_interest_remove(struct local_interest *interest, const struct interest_change *what);

/* Counts one silent member more or less among this node's own. The count stays within
 * 0 and UINT16_MAX, and an unknown group is ignored. */
void local_interest_count_silent(struct local_interest *interest,
                                 const struct interest_change *what, bool is_silent);

static inline bool local_interest_has_changed(const struct local_interest *interest)
{
    return atomic_load_explicit(&interest->has_changed, memory_order_acquire);
}

/* Returns the next change to send to other nodes, and marks it as sent. Returns false if there is
 * none. The strings are valid until the next call. */
bool local_interest_take_change(struct local_interest *interest, struct interest_change *out);

/* Keep the strings of a change that local_interest_take_change() has returned, and release them. Only the shard that
 * takes the changes may do so. */
struct local_interest_entry *local_interest_keep(const struct interest_change *change);
void local_interest_release(struct local_interest_entry *entry);

/* Returns the subject, queue group and origin of an entry. */
struct interest_change local_interest_entry_name(const struct local_interest_entry *entry);

/* Iterate over everything that other nodes were told, until local_interest_next() returns false. A walk may take many
 * turns. It returns each entry once that was announced when the walk began, unless the entry is withdrawn before the
 * walk reaches it. Only the shard that takes the changes may walk, and it needs no lock for that. End each walk. */
void local_interest_begin_walk(struct local_interest *interest, struct local_interest_walk *walk);
bool local_interest_next(struct local_interest_walk *walk, struct interest_change *out);
void local_interest_end_walk(struct local_interest_walk *walk);

void local_interest_check(const struct local_interest *interest);

#endif
