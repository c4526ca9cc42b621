/* last_values: the newest message of each subject that an account's option last_value names.
 *
 * The node subscribes to these subjects itself, so that other servers send their messages. Delivery stores them with
 * last_values_put(). A message with an empty body deletes the value. The store remembers that for an hour, so that
 * another node cannot bring the value back. Of two values, the one with the higher version stays (value_version.h).
 *
 * A node with an MQTT port also keeps *retained* values: messages with the retain flag to subjects that the option does
 * not name. They have limits of their own, at which new subjects are refused, and only MQTT clients get them. For them
 * the node subscribes to INTEREST_RETAINED, which works like a last rule that matches all subjects.
 *
 * Threads    Any, unless noted. The store of each account has its own lock, which each function takes for itself.
 *            Callbacks run under it, and must take no lock. Those that read values may run on several shards at once.
 * Memory     About 135 bytes for each value, besides subject and payload. Replacing a value by one of similar size
 *            allocates nothing. 24 KiB for each account remember merged values that are gone.
 * Limits     Number and bytes for each account (last_value_option.h), and half of the node's memory for all accounts
 *            together, where the largest store gives way. Deletions count, too. At a limit the store evicts its
 *            deletions, then its oldest values. */
#ifndef NATTER_NODE_BROKER_ACCOUNT_LAST_VALUES_H
#define NATTER_NODE_BROKER_ACCOUNT_LAST_VALUES_H

#include "lib/base/bytes.h"
#include "node/broker/account/value_version.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define LAST_VALUE_DELETION_NS (INT64_C(3600) * 1000 * 1000 * 1000)

struct account;
struct buffer;
struct last_value_cursor;
struct last_value_option;
struct last_value_store;
struct peer;
struct subscription;
struct value_notice;

struct last_value {
    struct bytes subject;
    struct bytes payload; /* headers, then the body. An empty body deletes the value */
    uint32_t header_len;  /* 0: no headers */
    uint64_t age_ns;      /* since it was published */
    struct value_version version;
    bool
        is_retained; /* put: the message has the retain flag. From the store: it is a retained value */

    /* set by the store */
    uint64_t change; /* the number of the change that stored it */
    bool is_merged;  /* by last_values_merge() */
};

static inline bool last_value_is_deletion(const struct last_value *value)
{
    return value->payload.len == value->header_len;
}

/* See presence.h. */
struct value_notices {
    struct value_notice *oldest; /* NULL: there are none */
    struct value_notice *newest;
};

struct last_value_stats {
    uint64_t values;
    uint64_t deletions; /* that are remembered */
    uint64_t bytes;     /* of both, as the limits count them */
    uint64_t evicted;   /* values and deletions that made room, since the start */
    uint64_t refused;   /* messages that could not be stored, since the start */
};

/* State that the stores of all accounts share. Part of struct accounts. */
struct last_values {
    struct peer *peer; /* of the node's own subscriptions */

    /* Of each account, for the next last_values_configure(). -1: no limit. A count of 0: the node retains nothing. */
    int64_t retained_count_max;
    int64_t retained_bytes_max;

    _Atomic uint64_t due_ns;          /* of last_values_tick(); UINT64_MAX: never */
    _Atomic uint64_t presence_due_ns; /* the same for presence_tick() */
    _Atomic uint64_t memory_bytes;    /* see last_values_set_memory() */
    _Atomic bool is_memory_short;
    _Atomic bool wants_trim; /* much memory was freed; the runtime clears this */

    _Atomic(struct last_value_store *) first;
    _Atomic(struct last_value_store *) largest; /* as far as known */

    struct last_value_stats freed; /* <evicted> and <refused> of the accounts that were freed */

    /* the home shard's */
    uint64_t peak_bytes;             /* since <wants_trim> was set */
    struct last_value_store *ticked; /* last_values_tick() goes on here; NULL: with the first */
    bool has_backlog;                /* a store in this round of ticks has more to do */
    struct value_notices notices;    /* that presence_tick() has collected from the stores */

    /* Changed under the lock of any store, so they have a cache line of their own. */
    char before[56];
    _Atomic uint64_t number; /* of the last change */
    _Atomic uint64_t bytes;
    char after[56];
};

/* --- storing and reading --------------------------------------------------------------------- */

/* Whether <sub> is one of the subscriptions by which the node itself receives these subjects. They have no sid, and
 * their peer is of type PEER_INTERNAL and has no shard. Call it while the account is locked for reading. */
bool last_values_is_subscription(const struct subscription *sub);

/* Whether the rule of such a subscription has `keep`: see history.h. */
bool last_values_has_keep(const struct subscription *sub);

/* Whether the account has the option. Takes no lock. */
bool last_values_are_kept(const struct account *account);

/* Whether a subject that matches <pattern> can have a value. Takes no lock for accounts without the option. */
bool last_values_overlap(const struct account *account, struct bytes pattern);

/* False if no retained value matches <pattern> now. Takes no lock if the account retains nothing. */
bool last_values_may_retain(const struct account *account, struct bytes pattern);

/* Set in the number of a value that may be older than a reload that has changed the patterns. Subscriptions from before
 * that reload may have received its message, so it is only for those whose number is at least
 * last_values_reloaded(). */
#define LAST_VALUE_BEFORE_RELOAD (UINT64_C(1) << 63)

/* The number of the last such reload while the account had clients; 0: none. Takes no lock. */
uint64_t last_values_reloaded(const struct account *account);

/* The circumstances and results of last_values_put() and last_values_merge(). */
struct last_value_change {
    uint64_t now_ns;
    uint64_t wall_ns; /* a present value whose version is too far ahead of this time always loses */
    uint32_t raise;   /* put: the version gets at least this much more time than the present one */
    bool may_be_late; /* put: no fence keeps values from overtaking this message */
    uint64_t connected_ns; /* merge: all messages of the value's author have arrived since then */
    uint64_t cid; /* put: of the publisher, if that is a client of this node; otherwise 0 */

    /* Results. Numbers begin at 1, grow, and count the changes of all accounts of the node. */
    uint64_t number;
    struct value_version version; /* put: after <raise> */
    bool was_overtaken;    /* put: this message or a later one of its author was merged before */
    bool ends_with_client; /* put: the subject has such a rule, see presence.h */
};

/* Stores a message that was just published, or deletes the value, unless the present one has a higher version. Sets the
 * results, also if it fails. False if the option does not name the subject, or if the message cannot be stored, which
 * is counted and logged. The subject then has no value, never an older one. */
bool last_values_put(struct account *account, const struct last_value *value,
                     struct last_value_change *change);

/* Whether this message, or a later one of its author, was merged already. The account must have had the option. */
bool last_values_have_overtaken(struct account *account, const struct last_value *value,
                                uint64_t now_ns, uint64_t wall_ns);

/* The number of the last change on this node. Any account will do. A shard that gets a higher number sees
 * everything that the caller has done before. */
uint64_t last_values_number(const struct account *account);

/* <value> is only valid during the call. */
typedef bool last_value_fn(void *arg, const struct last_value *value);

/* Whether subscribers get a value or a deletion of this literal subject that was stored after the change <number>. */
bool last_values_have_later(struct account *account, struct bytes subject, uint64_t number);

/* Calls take() with the value of a literal subject. False if there is none. */
bool last_values_get(struct account *account, struct bytes subject, uint64_t now_ns,
                     last_value_fn *take, void *arg);

/* Begins to read the values that match <pattern>, the oldest first, each subject once. Subjects that get a message by
 * last_values_put() with a number above <number_max> are skipped from then on: the reader gets that message live.
 *
 * With UINT64_MAX, every subject that has a value all the time is read exactly once, also if it changes all the time.
 * That needs an order that does not change. So the cursor takes LAST_VALUE_BATCH matches at a time in the order of
 * their subjects, and sorts only these by age.
 *
 * The pattern is copied. Returns NULL when out of memory. A cursor may change its thread between calls, and survives
 * reloads. The store does not know its cursors, so they cost others nothing. Its size is constant: about 100 bytes and
 * the pattern, and 4 KiB more if it has to sort. */
#define LAST_VALUE_BATCH 128
struct last_value_cursor *last_values_open(struct account *account, struct bytes pattern,
                                           uint64_t number_max);
size_t last_values_cursor_bytes(const struct last_value_cursor *cursor);
void last_values_close(struct last_value_cursor *cursor);

/* Calls take() for the next values, until it returns false (that value still counts as read), or *visits values have
 * been looked at. Decrements *visits. Leaves out deletions and expired values. Returns true if there is nothing more.
 *
 * A literal pattern takes one visit. Of many values, a pattern with wildcards visits only those that begin with the
 * tokens before its first wildcard, once for each LAST_VALUE_BATCH matches, unless visiting all values once is less
 * work. */
bool last_values_read(struct last_value_cursor *cursor, uint64_t now_ns, uint32_t *visits,
                      last_value_fn *take, void *arg);

/* --- for other nodes ------------------------------------------------------------------------- */

/* Returns a cursor for all values and deletions, whose payload is empty, the oldest first. Leaves out the subjects that
 * have a change with a number above <number_max>. */
struct last_value_cursor *last_values_open_all(struct account *account, uint64_t number_max);

/* Nodes compare their values in buckets. The bucket depends on the second of the version, so the messages that are on
 * their way change only a few digests. Guessed versions differ between nodes, so subject and body count instead. */
#define LAST_VALUE_BUCKETS 256
uint32_t last_value_bucket(struct value_version version, struct bytes subject);

/* The account must have had the option. */
void last_values_copy_digests(const struct account *account, uint32_t out[LAST_VALUE_BUCKETS]);

/* Appends the patterns of the option, each after a blank. The account must have had the option. */
void last_values_write_patterns(const struct account *account, struct buffer *out);

enum last_value_merge {
    LAST_VALUE_NEWS,   /* merged, and the caller must deliver it to the existing subscriptions */
    LAST_VALUE_MERGED, /* they may have received it, or an equal message */
    LAST_VALUE_KEPT,   /* the present value wins */
    /* Both versions are guessed, and the present value is certainly the last message of their author. It has now got a
     * higher version, and counts as merged. */
    LAST_VALUE_DEFENDED,
    LAST_VALUE_IGNORED, /* the option does not name the subject here, or it is too old or not held */
    LAST_VALUE_FAILED   /* as when last_values_put() cannot store a message */
};

/* Stores a value or a deletion of another node at its place by age, but never before the one that it replaces. Values
 * may come in any order.
 *
 * Open cursors treat LAST_VALUE_NEWS like a message. After LAST_VALUE_MERGED they read the new value if its place is
 * still ahead. So they miss no subject that had a value, but may read it twice. */
enum last_value_merge last_values_merge(struct account *account, const struct last_value *value,
                                        struct last_value_change *change);

/* Call it after each reload: see LAST_VALUE_BEFORE_RELOAD. */
void last_values_note_reload(struct account *account, uint64_t now_ns);

/* The same on all nodes whose option has the same patterns; 0 only if the account neither has the option nor
 * retains. Takes no lock. */
uint64_t last_values_option_digest(const struct account *account);

/* --- for the node ---------------------------------------------------------------------------- */

/* Applies the option, and copies what it needs. Subscribes to the new patterns before it unsubscribes from the old
 * ones. Values of other subjects are invisible at once, and last_values_tick() frees them. Returns false if memory runs
 * out; the former patterns then stay. One thread at a time, which holds no lock. */
bool last_values_configure(struct account *account, const struct last_value_option *option);

/* The same, but the account also keeps retained values if the node does. */
bool last_values_configure_retaining(struct account *account,
                                     const struct last_value_option *option);

/* Takes the node's own subscriptions out of the account's interest, or adds them again. Call it before any shard
 * runs. */
void last_values_set_subscribed(struct account *account, bool is_subscribed);

/* Whether the account has no value, deletion, message of a history, or notice. */
bool last_values_are_empty(const struct account *account);

/* Frees the account's store, while all shards are stopped. Unless the node ends, the store must be empty. */
void last_values_fini(struct account *account);

/* Sets the node's memory budget; 0: it has none. While memory is short, a store with more than a sixteenth of it does
 * not grow. */
static inline void last_values_set_memory(struct last_values *all, uint64_t bytes, bool is_short)
{
    if (atomic_load_explicit(&all->memory_bytes, memory_order_relaxed) != bytes)
        atomic_store(&all->memory_bytes, bytes);
    if (atomic_load_explicit(&all->is_memory_short, memory_order_relaxed) != is_short)
        atomic_store(&all->is_memory_short, is_short);
}

static inline uint64_t last_values_next_due(const struct last_values *all)
{
    return atomic_load_explicit(&all->due_ns, memory_order_relaxed);
}

/* Called with the lock after each entry and each store. Once it has returned true, it must do so again. */
typedef bool last_values_is_over_fn(void *arg);

/* Frees what has expired, exceeds a limit, or is no longer named, until is_over(arg). Call it at
 * last_values_next_due(). */
void last_values_tick(struct last_values *all, uint64_t now_ns, last_values_is_over_fn *is_over,
                      void *arg);

/* Adds the account's figures to <sum>. */
void last_values_add_stats(const struct account *account, struct last_value_stats *sum);

/* Takes time in proportion to the number of values. */
void last_values_check(const struct account *account);

#endif
