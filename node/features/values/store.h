/* store: the last values, kept messages and holds of one account. docs/internals/values.md has the design.
 *
 *     store --> rules --> entries, by time          for expiry, eviction, and patterns that match much
 *           --> subjects --> value, history, tombstones  for messages, and patterns that match little
 *           --> sequences                                how far this node has the messages of each node
 *
 * Ownership  The account owns its store, and the store all of the above.
 * Threads    Any shard. All needs the store's lock, unless it is atomic or says otherwise. Nothing may send, publish or
 *            take another lock meanwhile, apart from the "safe" functions of api/store.h.
 * Memory     ENTRY_BYTES for each message and SUBJECT_BYTES for each subject, besides their texts. */
#ifndef NATTER_NODE_FEATURES_VALUES_STORE_H
#define NATTER_NODE_FEATURES_VALUES_STORE_H

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "lib/base/table.h"
#include "lib/base/tree.h"
#include "lib/nats/subject.h"
#include "node/broker/api/intake.h"
#include "node/broker/api/store.h"
#include "node/config/last_value_option.h"
#include "node/features/values/sequences.h"

#define ENTRY_BYTES 112
#define SUBJECT_BYTES 104
/* So long no other node can bring a deleted value back. */
#define DELETION_NS (3600 * CLOCK_NS_A_SECOND)
#define TICK_NS (100 * CLOCK_NS_A_MS) /* a store that changes is maintained so often */
#define NEVER UINT64_MAX

/* A time that is further ahead of the wall clock shows a wrong clock. Times from a leaf node have a lower limit. */
#define AHEAD_NS_MAX (300 * CLOCK_NS_A_SECOND)
#define LEAF_AHEAD_NS_MAX (60 * CLOCK_NS_A_SECOND)

extern const unsigned values_slot;

struct amount {
    uint64_t count;
    uint64_t bytes;
};

/* The trees in which an entry can be. All have the order of struct entry_key. */
enum order { IN_RULE, IN_HISTORY, IN_SHARE, ORDERS };

/* One stored message. Without a body, it is a deletion. */
struct entry {
    struct tree_node nodes[ORDERS]; /* first */
    struct subject *subject;
    uint64_t time_ns; /* its place in its sequence, and in each history */
    /* Decides which value wins; its time, unless it comes from another cluster. */
    uint64_t version_ns;
    uint64_t created_ns; /* for its age, on the monotonic clock; it may have wrapped around */
    uint64_t person;     /* whose share it uses; 0: nobody's */
    uint32_t sequence_id;
    uint32_t size;
    uint32_t expiry_s; /* from MESSAGE_EXPIRY_HEADER; 0: none */
    unsigned header_len : 29;
    bool
        may_have_replaced : 1; /* another value: here, or at the server from which it was fetched */
    bool is_kept : 1;          /* it is in the history of its subject */
    bool is_rollup : 1;        /* that history has nothing before it */
    char payload[];
};

struct entry_key {
    uint64_t time_ns;
    uint32_t sequence_id;
    uintptr_t subject; /* in case another node gives two messages one stamp */
};

/* Says that kept messages of one subject and sequence are gone, up to a time. */
struct tombstone {
    struct tree_node node;  /* first; in the order of <change> */
    struct tombstone *next; /* of its subject */
    struct subject *subject;
    uint64_t change;
    uint64_t time_ns;
    uint64_t updated_ns;
    uint32_t sequence_id;
};

/* It exists while it has an entry, a tombstone or a holder. */
struct subject {
    struct tree_node node; /* first; in the order of names */
    struct rule *rule;     /* NULL: it has none any more, and no entries */
    struct entry *value;   /* the one with the highest version, or NULL */
    struct tree_node *history;
    struct tombstone *tombstones;
    struct held *held;            /* see presence.h */
    uint64_t number;              /* of the last change of <value>: see struct arrival */
    _Atomic uint64_t seen_shards; /* that have delivered this change */
    uint32_t kept_count;
    uint32_t link_cid;      /* the low half of the cid of the link that has brought <value>, or 0 */
    uint32_t publisher_cid; /* the same for a client of this node */
    uint16_t len;
    char name[];
};

/* Deletions outside a history have a set of their own, since they expire and are evicted in another order. */
enum { MESSAGES, DELETIONS, ENTRY_SETS };

struct entry_set {
    struct tree_node *entries;
    struct amount used;
};

struct rule {
    struct rule *next; /* the first that matches applies; retired ones come last */
    struct entry_set sets[ENTRY_SETS];
    struct table shares; /* of people */
    struct amount max;
    struct amount share_max;
    uint64_t max_age_ns;
    uint64_t grace_ns;   /* 0: its values do not end with their clients */
    uint64_t evicted_ns; /* the highest version that was evicted */
    uint64_t
        kept_count; /* of its messages; others remain from before a reload, or come from other rules */
    uint32_t keep;    /* 0: no history */
    bool is_retained; /* the rule for retained messages of all other subjects */
    bool is_retired;  /* by a reload; it still has subjects */
    struct bytes pattern;
    char text[];
};

enum value_end { VALUE_EXPIRED, VALUE_EVICTED, VALUE_CLIENT_GONE, VALUE_NODE_LOST };

enum gap_cause {
    GAP_REMOVED,
    GAP_HOLE,
    GAP_UNKNOWN_ID,
    GAP_FORGOTTEN,
    GAP_ID_TOO_LONG,
    GAP_CAUSES
};

struct figures {
    uint64_t values;
    uint64_t deletions;
    uint64_t kept;
    uint64_t bytes;
    uint64_t evicted; /* this and the rest: since the start */
    uint64_t refused;
    uint64_t fetched;
};

/* A place in the order of names. */
struct subject_key {
    size_t len;
    char text[LAST_VALUE_SUBJECT_MAX + 1];
};

/* See confirm.h. The atomics are for any shard, and the rest for the home shard. */
struct confirmations {
    _Atomic bool is_wanted;        /* somebody needs another check */
    _Atomic uint64_t confirmed_ns; /* the other nodes have this node's messages up to this time */
    _Atomic bool awaits_messages;  /* for the check of another node */
    _Atomic bool is_alone; /* no node has answered the last check, although some should have */
    uint64_t checked_ns;   /* <confirmed_ns> for the running check; 0: none sequences */
    bool is_answered;      /* that check, by a node with rules */
    uint64_t due_ns;
    uint32_t unflushed_shards;
};

struct store {
    struct timer timer; /* first; this and the next five need no lock */
    struct values *node;
    struct account *account;
    const char *name;
    struct store *next;
    struct store **back;
    struct store *next_woken;
    _Atomic bool is_woken;

    struct account_lock lock;
    uint64_t now_ns; /* these two as the last writer has seen them */
    uint64_t wall_ns;
    unsigned writer;        /* the index of its shard */
    uint64_t due_ns;        /* of the next maintenance; only store_maintain_in() lowers it */
    bool is_in_maintenance; /* right now; the home shard reads <due_ns> afterwards */
    bool must_wake;         /* it was lowered */
    uint64_t change;        /* numbers the changes of sequences, tombstones and holds */

    struct rule *rules;
    uint64_t rules_digest; /* equal at nodes with equal rules; 0: it has none */
    bool retains;
    struct subject_key *reviewed; /* later subjects may have an outdated rule; NULL: none has */
    struct amount max;
    struct amount used; /* without retained messages; deletions count only as bytes */
    struct figures figures;
    _Atomic uint64_t charged_bytes; /* to the account and the node */
    _Atomic uint64_t search_bytes;  /* see scan.h */

    struct table by_name;
    struct tree_node *subjects;
    struct subject *pinned; /* is not freed */
    /* Entries with an expiry, by their end. They are in no history, so the tree uses that node. */
    struct tree_node *expiring;
    struct tree_node *tombstones;
    uint64_t tombstone_bytes;
    struct sequences sequences;
    struct presence *presence; /* NULL until a subject is held */

    /* see dispatch.h */
    struct queued_message *notices;
    struct queued_message **notices_end;
    uint64_t queued_bytes;
    uint64_t ended[SHARDS_MAX]; /* the latest change without a value that each shard has seen */
    uint64_t released;          /* the number of the last message for readers */
    uint64_t refreshed_ns;      /* when readers last got a newer id */
    uint32_t refreshes_left;
    uint32_t refresh_turn;
    uint32_t reader_count;
    struct cursor *readers[SHARDS_MAX]; /* each list belongs to its shard, and needs no lock */

    /* see exchange.h; the home shard's */
    struct exchange *exchanges;
    uint64_t announce_ns; /* when to tell the next node */
    uint64_t compare_ns;  /* when to compare the values of local sequences; 0: that is not due */
    bool compares_again;  /* after LAG_NS */
    uint64_t offered_ns; /* the earliest value that leaf connections may have missed; NEVER: none */
    uint32_t announced_count; /* of sequences, when all nodes were last told */
    /* Its sequences may cover messages that it has not stored, because rules have differed. */
    bool needs_full_sync;
    struct confirmations confirmations;
    _Atomic(const char *) problem; /* see store_report() */
    _Atomic uint64_t problem_ns;
};

/* The state of the module. All but the atomics and <waiters> belongs to the home shard. */
struct values {
    struct store_settings *settings;
    struct store *stores;
    struct timers timers; /* of all stores */
    struct partner *partners;
    bool has_closed_partners;
    _Atomic bool is_stopping;
    struct buffer loading; /* names of accounts that a joining node waits for, each with its NUL */
    struct figures freed;  /* the counters of former stores */
    uint64_t peak_bytes;
    uint64_t skipped_nodes;
    _Atomic uint64_t confirmed_alone;
    _Atomic(struct store *) woken;
    char problem[384];
    _Atomic uint64_t gaps[GAP_CAUSES];
    struct store_client *waiters[SHARDS_MAX]; /* see confirm.h; each list belongs to its shard */
    _Atomic uint64_t number;                  /* see struct arrival */
};

enum note_kind { NOTE_REWIND, NOTE_ID, NOTE_FLUSH, NOTE_FLUSHED, NOTE_CONFIRMED };

/* These need no lock. The first returns NULL if the account has never had rules. */
static inline struct store *store_of(const struct account *account)
{
    return account == NULL ? NULL : account_view(account).states[values_slot];
}

/* Sends the note to each shard in the bit set. */
void store_send_notes(struct store *store, struct shard *shard, uint64_t shards, struct note note);

/* Lets the home shard maintain the store at the end of its turn. <shard> is the caller's, or NULL on the home shard. */
void store_wake(struct store *store, struct shard *shard);

/* Lock the store for writing, and unlock it. */
void store_write(struct store *store, struct shard *shard);
void store_write_end(struct store *store, struct shard *shard);

/* Lets the home shard maintain it within this time. */
void store_maintain_in(struct store *store, uint64_t wait_ns);

/* Reports a constant text in /problems, with the name of the account, for a minute. */
void store_report(struct store *store, const char *problem);

/* Returns this <part> of the node's memory; UINT64_MAX if it has no budget. */
uint64_t values_memory(const struct values *node, uint64_t part);

/* Returns by how much all stores together exceed STORE_MEMORY_PART. It needs no lock. */
uint64_t values_excess_bytes(const struct values *node);

/* --- subjects and entries: entries.c ---------------------------------------------------------- */

static inline struct bytes subject_name(const struct subject *s)
{
    return bytes_of(s->name, s->len);
}

static inline struct bytes entry_body(const struct entry *e)
{
    return bytes_of(e->payload + e->header_len, e->size - e->header_len);
}

/* Whether it has a value that is no deletion. Accepts NULL. */
static inline bool subject_has_value(const struct subject *s)
{
    return s != NULL && s->value != NULL && entry_body(s->value).len > 0;
}

/* Whether other nodes have other versions for this message, as for one from a nats-server. Accepts NULL. */
static inline bool entry_has_local_version(const struct entry *e)
{
    return e != NULL && (e->sequence_id & SEQUENCE_LOCAL) != 0 && e->version_ns == e->time_ns;
}

/* The clocks of shards differ a little. */
static inline uint64_t entry_age_ns(const struct entry *e, uint64_t now_ns)
{
    return (int64_t)(now_ns - e->created_ns) < 0 ? 0 : now_ns - e->created_ns;
}

/* The age at which it ends, whatever its rule allows. */
static inline uint64_t entry_expiry_ns(const struct entry *e)
{
    return e->expiry_s == 0 ? NEVER : e->expiry_s * CLOCK_NS_A_SECOND;
}

static inline struct entry_key entry_key_of(const struct entry *e)
{
    return (struct entry_key){e->time_ns, e->sequence_id, (uintptr_t)e->subject};
}

/* The key behind all entries up to this time. */
static inline struct entry_key entry_key_behind(uint64_t time_ns)
{
    return (struct entry_key){time_ns, UINT32_MAX, UINTPTR_MAX};
}

int entry_key_compare(struct entry_key a, struct entry_key b);

/* These return NULL if there is none. */
struct entry *entry_after(struct tree_node *root, enum order order, struct entry_key key);
struct entry *entry_before(struct tree_node *root, enum order order, struct entry_key key);
struct entry *entry_next_to_expire(const struct store *store);
struct subject *subject_find(const struct store *store, struct bytes name);
struct tombstone *tombstone_after(const struct store *store, uint64_t change);

/* Returns the subject after *key, and moves *key there. */
struct subject *subject_next(const struct store *store, struct subject_key *key);

/* Returns the next subject that may match a pattern with wildcards; the caller checks it. Moves *from past it, and past
 * the following names that cannot match. So a "*" costs a few calls for each token of its level. *from is empty at the
 * beginning, and again when this returns NULL. */
struct subject *subject_seek(const struct store *store, struct bytes pattern,
                             struct subject_key *from);

/* Adds a subject that has nothing yet. NULL if its name is too long, or memory sequences out. */
struct subject *subject_add(struct store *store, struct bytes name, struct rule *rule);

/* Frees it, unless it is pinned or has anything. */
void subject_release(struct store *store, struct subject *s);

/* Moves its entries to another rule. */
void subject_move(struct store *store, struct subject *s, struct rule *rule);

struct entry_set *entry_set_of(const struct entry *e);
uint64_t entry_bytes(const struct entry *e);

/* Both return the share of a person, or NULL for person 0. The second adds a missing one if memory allows. */
struct entry_set *share_find(const struct table *shares, uint64_t person);
struct entry_set *share_get(struct table *shares, uint64_t person);

/* Free one share if it is unused, and all of them. */
void share_release(struct table *shares, struct entry_set *share);
void shares_free(struct table *shares);

/* A pinned subject then has no value. That entry is freed, unless it is kept. */
void subject_drop_value(struct store *store, struct subject *s);

/* Adds an entry to the pinned subject. It is kept, or the new value, or both. */
void entry_add(struct store *store, struct entry *e, bool is_value);

/* Frees <e>, and perhaps its subject. A kept one leaves a tombstone. Subscribers learn nothing. */
void entry_remove(struct store *store, struct entry *e);

/* Remembers that kept messages are gone. Without a subject or memory, that concerns the readers of all subjects. */
void tombstone_add(struct store *store, struct subject *s, uint32_t sequence_id, uint64_t time_ns);

/* Forgets the subject of a tombstone, and frees the tombstone. */
void tombstone_forget(struct store *store, struct tombstone *tombstone);

/* Frees all subjects, entries and tombstones. */
void entries_free(struct store *store);

/* --- changes and limits: store.c -------------------------------------------------------------- */

struct addition {
    struct event message;
    struct stamp stamp;
    uint64_t age_ns;
    uint32_t link_cid; /* these two: see struct subject */
    uint32_t publisher_cid;
    /* results */
    bool has_won;        /* it is the subject's value, perhaps since an earlier call */
    bool is_new;         /* it was added now */
    const char *refusal; /* the limit that has kept it out, or NULL */
    /* An allocation has failed, and another node has the message. Its sequence must keep a hole, so it is fetched
     * later. */
    bool is_missing;
};

/* Finds or adds a subject, and pins it until store_write_end(). Returns its rule; NULL: it has none. store->pinned is
 * NULL if subject_add() fails. */
struct rule *store_open_subject(struct store *store, struct bytes name, bool is_retained);

/* Adds a message to that subject, and makes room for it. Adding one twice, or in another order, changes no result. */
void store_add(struct store *store, const struct rule *rule, struct addition *addition);

/* Compares a version and a body with the value of <s>, which may be NULL. Positive if these win. */
int store_compare(const struct subject *s, uint64_t version_ns, struct bytes body);

/* Removes what a history has beyond its rule. <s> must be pinned. */
void store_trim(struct store *store, struct subject *s);

/* Removes <e>. If it is a value, subscribers get a notice. */
void store_end(struct store *store, struct entry *e, enum value_end why);

/* Evicts one entry for the sake of the node's memory. False if it has none that may go. */
bool store_evict_for_memory(struct store *store);

/* Removes one thing that has expired or exceeds a limit. False if there is none. */
bool store_clean(struct store *store);

/* --- rules: rules.c --------------------------------------------------------------------------- */

/* Takes the lock itself. Sets *has_changed if other servers must know. False when out of memory. */
bool rules_apply(struct store *store, const struct last_value_option *option, bool retains,
                 bool *has_changed);

/* Returns NULL if no rule matches. */
struct rule *rules_find(const struct store *store, struct bytes subject);

/* Returns the kinds (1 << enum sequence_kind) of the rules that <pattern> overlaps. Takes the lock itself. Accepts
 * NULL. */
unsigned rules_overlapped(struct store *store, struct bytes pattern);
#define RULES_WITH_PRESENCE (1U << 8) /* in that result: one of the rules has ends_with_client */

/* Gives a pinned subject its rule after a reload; or does so for the next one, and returns false at the end. */
void rules_review(struct store *store, struct subject *s);
bool rules_review_next(struct store *store);

void rules_free(struct rule *first);

static inline enum sequence_kind rule_kind(const struct rule *rule)
{
    return rule->is_retained ? SEQUENCE_RETAINED : rule->keep > 0 ? SEQUENCE_KEPT : SEQUENCE_VALUES;
}

#endif
