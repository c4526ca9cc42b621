/* presence: last values that end with their clients, and notices about all values that end.
 *
 * Under a rule with ends_with_client, a value lives while somebody *holds* its subject. A client holds the subjects
 * that it has published to. A link holds those that the other side has announced (session/value_exchange.h). When the
 * last holder has been gone for the rule's grace time, the node drops the value for itself. It remembers no deletion,
 * so an exchange brings the value back as soon as the subject has a holder again, but not before.
 *
 * Holds travel up to the hubs, across one route, and then down to the leaf nodes. So they cannot keep each other alive:
 *
 *     HOLDS_UP     holds of clients and leaf nodes; other nodes and hubs learn these
 *     HOLDS_DOWN   all holds; leaf nodes learn these
 *
 * Threads    Any, unless noted. Each function takes the lock of the store (last_values.h). Callbacks run under it.
 * Memory     Nothing without the rule. About 150 bytes for each subject besides its text, and 24 for each hold.
 * Limits     The holds of an account may take max_last_value_bytes, and an eighth of the node's memory. Further holds
 *            are refused and logged, so their values end after the grace time. */
#ifndef NATTER_NODE_BROKER_ACCOUNT_PRESENCE_H
#define NATTER_NODE_BROKER_ACCOUNT_PRESENCE_H

#include "node/auth/last_value_option.h"
#include "node/broker/account/last_values.h"

enum value_end { VALUE_EXPIRED, VALUE_EVICTED, VALUE_CLIENT_GONE, VALUE_NODE_LOST, VALUE_ENDS };

/* For subscribers and other servers. */
extern const char *const value_end_names[VALUE_ENDS];

enum hold_direction { HOLDS_UP, HOLDS_DOWN, HOLD_DIRECTIONS };

/* A subject that has got its first holder, or has lost its last one. */
struct hold_change {
    struct bytes subject;
    bool is_held;
    enum value_end why; /* if it is not */
};

/* Applies a change that the link <cid> has announced. <direction> is the one in which it has travelled. The account
 * must have had the option. Clients hold by last_values_put(). */
void presence_take_change(struct account *account, uint64_t cid, enum hold_direction direction,
                          const struct hold_change *change, uint64_t now_ns);

/* Ends the holds of the connection <cid> in <account>; NULL: in all accounts. presence_tick() releases them in
 * steps. */
void presence_leave(struct last_values *all, const struct account *account, uint64_t cid,
                    enum value_end why);

/* How far a link has been told about the holds of an account. Zero: not at all. */
struct hold_cursor {
    uint64_t told;  /* the number of a change */
    uint64_t begun; /* the last change when it began */
};

enum hold_reading {
    HOLDS_ARE_READ,
    HOLDS_CHANGE, /* *change is set, and its subject is in <text> */
    HOLDS_RESET /* changes were forgotten. The other side must end all holds; the cursor begins again */
};

/* Reads the next change. <text> has room for LAST_VALUE_SUBJECT_MAX bytes. The account must have had the option. */
enum hold_reading presence_read(struct account *account, enum hold_direction direction,
                                struct hold_cursor *cursor, struct hold_change *change, char *text);

/* <account> has changes for presence_read(). <lacks_values>: a link has announced a hold, but no value has come. */
typedef void presence_changed_fn(void *arg, struct account *account, bool lacks_values);

/* Releases holds and drops values until is_over(arg). Call it on the home shard at presence_next_due(), and then take
 * the notices. Other shards must wake the home shard if they have made it due. */
void presence_tick(struct last_values *all, uint64_t now_ns, last_values_is_over_fn *is_over,
                   presence_changed_fn *changed, void *arg);

static inline uint64_t presence_next_due(const struct last_values *all)
{
    return atomic_load_explicit(&all->presence_due_ns, memory_order_relaxed);
}

/* A value that has ended without a message. Up to 16 MiB of notices wait for each account; further ones are logged and
 * dropped. */
struct value_notice {
    struct value_notice *newer;
    struct account *account;
    uint64_t number; /* of the change */
    enum value_end why;
    size_t subject_len;
    char subject[];
};

/* Home shard: returns the oldest notice that presence_tick() has found, which the caller frees, or NULL. */
struct value_notice *presence_take_notice(struct last_values *all);

#endif
