/* store: the last values, history and holds of one account. README.md defines the terms.
 *
 *     store --> rules --> entries, by time               for expiry, eviction, and patterns that match much
 *           --> subjects --> value, history, tombstones  for new messages, and patterns that match little
 *           --> sequences                                how far this node has the messages of each publishing node
 *
 * A message is stored by store_write(), store_open_subject(), store_add() and store_write_end(). The subject is
 * *pinned* in between: it is not freed, even if making room removes its last entry.
 *
 * Three counters order events within this node. None of them is sent to other nodes:
 *
 *     values.number    *update numbers* order the updates of values against each other and against new subscriptions
 *     store.change     *change numbers* let a reader or a link ask which sequences, tombstones or holds have changed
 *     store.released   *release numbers* count what the home shard has given to live readers (dispatch.h)
 *
 * Ownership  The account owns its store, and the store owns its rules, subjects, entries, tombstones and sequences.
 * Threads    Any shard. Each field and function needs the store's lock, unless it is atomic or says otherwise. Under
 *            that lock, call only the "safe" functions of api/store.h. Others may close a client or publish, and
 *            would then need the lock again.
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
#include "node/broker/api/tenants.h"
#include "node/config/last_value_option.h"
#include "node/features/values/sequences.h"

#define ENTRY_BYTES 112
#define SUBJECT_BYTES 104
constexpr uint64_t ID_SLOT_BYTES = 16; /* of an id in the store's table, which is about 3/4 full */
/* How long a deletion is stored. Meanwhile a server that has missed it cannot bring the old value back. */
#define DELETION_NS (3600 * CLOCK_NS_PER_SEC)
#define TICK_NS (100 * CLOCK_NS_PER_MS) /* the interval of maintenance while a store changes */
#define NEVER UINT64_MAX

/* A time that is further ahead of the wall clock shows a wrong clock. */
#define AHEAD_NS_MAX (300 * CLOCK_NS_PER_SEC)

extern const unsigned values_slot;

struct amount {
    uint64_t count;
    uint64_t bytes;
};

static inline struct amount sum_of(struct amount a, struct amount b)
{
    return (struct amount){a.count + b.count, a.bytes + b.bytes};
}

/* The part of an amount that a limit restricts. */
enum measure { BY_BYTES, BY_COUNT, MEASURES };

/* The trees in which an entry can be. All have the order of struct entry_key. */
enum order { IN_RULE, IN_HISTORY, IN_SHARE, ORDERS };

/* One stored message. Without a body, it is a deletion, or only the id of a message (message_ids.c). */
struct entry {
    struct tree_node nodes[ORDERS]; /* first */
    struct subject *subject;
    uint64_t time_ns; /* its sequence number, which also orders each history */
    union {
        /* The highest version is the value. It equals <time_ns>, except for wills. */
        uint64_t version_ns;
        uint64_t id_digest; /* with <is_id> */
    };
    uint64_t created_ns; /* for its age, on the monotonic clock; it may have wrapped around */
    uint64_t end_user;   /* the digest of the end user whose share it uses, or 0 */
    uint32_t sequence_id;
    unsigned size : 31; /* of <payload>: headers and body */
    bool is_id : 1;
    uint32_t expiry_s; /* from MESSAGE_EXPIRY_HEADER; 0: none */
    unsigned header_len : 29;
    /* It may have replaced another value, here or at the server that it was fetched from. */
    bool may_have_replaced : 1;
    bool is_history : 1; /* it is in the history of its subject */
    bool is_rollup : 1;  /* it removes all earlier messages from that history */
    char payload[];
};

/* Entries are sorted by these fields, in this order. */
struct entry_key {
    uint64_t time_ns;
    uint32_t sequence_id;
    /* In case another node gives two messages one stamp. An id has 1 less, and so is evicted before its message. */
    uintptr_t subject;
};

/* Records that history messages of one subject and one sequence were removed or refused. A reader of that subject gets
 * a gap if it has not reached <time_ns>. Further removals update the same tombstone. */
struct tombstone {
    struct tree_node node;  /* first; in the order of <change> */
    struct tombstone *next; /* of its subject */
    struct subject *subject;
    uint64_t change;     /* the change number of its last update */
    uint64_t time_ns;    /* of the latest removed message */
    uint64_t updated_ns; /* for its own expiry, on the monotonic clock */
    uint32_t sequence_id;
};

/* A subject exists while it has an entry, a tombstone or presence state, or is pinned. */
struct subject {
    struct tree_node node; /* first; in the order of names */
    struct rule *rule;     /* NULL: it has none any more, and no entries */
    struct entry *value;   /* the one with the highest version, or NULL */
    struct tree_node *history;
    struct entry *ids; /* a list: see next_id() in entries.c */
    struct tombstone *tombstones;
    struct tenant_share *tenant_share; /* NULL without tenants, or for lack of memory */
    struct held *held;                 /* see presence.h */
    uint64_t number;                   /* the update number of <value> */
    _Atomic uint64_t seen_shards;      /* a bit for each shard that has delivered that update */
    /* Under a versioned rule: all updates from this number on have entered at the shard <writer>. */
    uint64_t writer_since;
    uint32_t history_count;
    uint32_t publisher_cid; /* the low half of the cid of <value>'s publisher at this node, or 0 */
    uint16_t len;
    uint8_t writer;
    char name[];
};

/* A rule has two sets of entries. Ids, and deletions outside a history, are apart, since they expire and are evicted by
 * other limits than messages. */
enum { MESSAGES, DELETIONS, ENTRY_SETS };

/* Entries in the order of time, and their total size. */
struct entry_set {
    struct tree_node *entries;
    struct amount used;
};

/* One item of the option last_value: a pattern, its limits, and the entries of its subjects. */
struct rule {
    struct rule *next; /* the first that matches applies; retired ones come last */
    struct entry_set sets[ENTRY_SETS];
    struct table shares;             /* an entry_set for each end user, limited by <share_max> */
    struct timers ranking[MEASURES]; /* of the tenants' shares: see shares.c */
    struct amount max;
    struct amount share_max;
    uint64_t max_age_ns;
    uint64_t grace_ns;   /* how long a presence value outlives its last hold; 0: no presence */
    uint64_t evicted_ns; /* the highest version that was evicted */
    uint64_t lacks_ids_until_ns; /* when the ids that were evicted would all have expired */
    /* How many of its messages are in a history. Even with <history_max>, some may not be: those from before a reload,
     * or from a node with other rules. */
    uint64_t history_count;
    uint32_t history_max; /* 0: no history */
    bool is_versioned;    /* see store_read_version() */
    bool is_retained;     /* the rule for retained messages of all other subjects */
    bool is_revocation;   /* the rule for REVOCATION_PREFIX: see revocations.c */
    bool is_retired;      /* by a reload; it still has subjects */
    struct bytes pattern;
    char text[];
};

/* Whether the values of this rule are presence values, which end with their clients (presence.h). */
static inline bool rule_has_presence(const struct rule *rule)
{
    return rule->grace_ns > 0;
}

/* Whether its messages are exempt from the ordinary eviction: see store.c. */
static inline bool rule_is_protected(const struct rule *rule)
{
    return rule->is_retained || rule->is_revocation || rule_has_presence(rule);
}

enum value_end { VALUE_EXPIRED, VALUE_EVICTED, VALUE_CLIENT_GONE, VALUE_NODE_LOST };

/* Why a reader gets a gap. Only the metrics show the cause. */
enum gap_cause {
    GAP_REMOVED,     /* a tombstone shows that it has missed a message */
    GAP_HOLE,        /* this node lacks messages */
    GAP_UNKNOWN_ID,  /* its event id is invalid, or names messages that this node lacks */
    GAP_FORGOTTEN,   /* the store no longer knows whether it has missed a message */
    GAP_ID_TOO_LONG, /* it has too many sequences or subscriptions */
    GAP_CAUSES
};

/* The statistics of a store, for monitoring. */
struct figures {
    uint64_t values;
    uint64_t deletions;
    uint64_t history;
    uint64_t bytes;
    uint64_t evicted; /* this and the rest: since the start */
    uint64_t refused;
    uint64_t ignored;
    uint64_t fetched;
};

/* A place in the order of names. */
struct subject_key {
    size_t len;
    char text[LAST_VALUE_SUBJECT_MAX + 1];
};

/* See confirm.h. The atomics are for any shard, and the rest for the home shard. */
struct confirmations {
    _Atomic uint64_t wanting_shards; /* a bit for each shard that needs another check */
    _Atomic uint64_t confirmed_ns;   /* the other nodes have this node's messages up to this time */
    _Atomic bool awaits_messages;    /* for the check of another node */
    _Atomic bool is_alone; /* no node has answered the last check, although some should have */
    _Atomic bool
        has_lanes; /* messages of other nodes have arrived at another shard than the home shard */
    uint64_t waiting_shards; /* the <wanting_shards> when the running check began */
    uint64_t checked_ns; /* the number of the running check, and the next <confirmed_ns>; 0: none */
    bool is_answered;    /* a node with rules has answered that check */
    uint64_t due_ns;     /* when that check stops waiting */
    uint32_t unflushed_shards; /* how many have yet to answer NOTE_FLUSH */
};

struct store {
    struct timer timer; /* first; this and the next seven need no lock */
    struct values *node;
    struct account *account;
    const char *name;
    struct store *next;
    struct store **back;
    struct store *next_woken;
    _Atomic bool is_woken;

    struct account_lock lock;
    uint64_t now_ns;        /* the monotonic clock at the last store_write() */
    uint64_t wall_ns;       /* the wall clock at that call */
    unsigned writer;        /* the index of the shard that made that call */
    uint64_t due_ns;        /* of the next maintenance; only store_maintain_in() lowers it */
    bool is_in_maintenance; /* the home shard will read <due_ns> anyway */
    bool must_wake;         /* store_write_end() has to wake the home shard */
    uint64_t change;        /* the last change number */

    struct rule *rules;
    uint64_t rules_digest;     /* equal at nodes with equal rules; 0: it has none */
    _Atomic bool has_versions; /* one of its rules is versioned */
    bool retains;              /* it has the rule for retained messages */
    /* How far the review after a reload has got: later subjects may have an outdated rule. NULL: no review runs. */
    struct subject_key *reviewed;
    struct amount max;
    struct amount
        used; /* without retained messages and revocations; deletions count only as bytes */
    struct figures figures;
    _Atomic uint64_t charged_bytes; /* to the node */
    _Atomic uint64_t
        protected_bytes; /* of these: retained messages, presence values and revocations */
    _Atomic uint64_t search_bytes; /* see scan.h */
    /* It may lack revocations up to this time since 1970, so all users count as revoked then. */
    uint64_t all_revoked_ns;

    struct table tenants;            /* by name: see shares.c */
    struct timers ranking[MEASURES]; /* of these */
    uint64_t tenant_bytes;           /* the memory of shares.c for them */
    uint64_t tenant_rules_digest;
    struct tenant_node *spare_node; /* an update frees one, and then needs one; or NULL */

    struct table by_name;
    struct table ids; /* by subject and digest: see message_ids.c */
    struct tree_node *subjects;
    uint64_t latest_entry_ns; /* the highest time of all entries that were ever added */
    struct subject *pinned;   /* the subject that is being changed, or NULL */
    /* Entries with an expiry, by their end. They are in no history, so the tree uses that node. */
    struct tree_node *expiring;
    struct tree_node *tombstones;
    uint64_t tombstone_bytes;
    uint64_t spared_change; /* tombstone_choose_victim() has skipped the tombstones up to here */
    uint64_t spared_bytes;  /* of these tombstones */
    struct marker *markers; /* see markers.h */
    struct buffer unsent_markers; /* the GAP lines of this node's new ones */
    struct sequences sequences;
    struct counters *counters; /* NULL without shared counters: see count.c */
    struct presence *presence; /* NULL until a subject is held */

    /* see dispatch.h */
    struct queued_message *notices;
    struct queued_message **notices_end;
    uint64_t queued_bytes;
    struct {
        struct queued_message *first;
        struct queued_message **end;
        uint64_t bytes;
        uint64_t due_ns;     /* of the next round */
        uint64_t deliveries; /* in this round; only for the home shard */
    } bulk;
    /* For each shard, the highest update number that it has delivered for a subject without a value. */
    uint64_t ended[SHARDS_MAX];
    uint64_t released;     /* the last release number */
    uint64_t refreshed_ns; /* when readers last got a newer id */
    uint32_t refreshes_left;
    uint32_t refresh_turn;
    uint32_t reader_count;
    _Atomic uint32_t failed_deliveries; /* see delivery_failed() in api/store.h */
    struct reader *readers[SHARDS_MAX]; /* each list belongs to its shard, and needs no lock */

    /* see exchange.h; the home shard's, except that exchange_knows_node() walks the list under the lock */
    struct exchange *exchanges;
    /* The highest rank_as_source() of a ready node whose transfer has ended. */
    unsigned supplied_rank;
    uint64_t announce_ns;     /* when the next node gets "HAVE more" */
    uint32_t announced_count; /* the number of sequences that all nodes have heard of */
    /* Rules or permissions have differed, so a sequence may count as complete although this node has not stored all
     * its messages. Nodes with equal rules are then asked for everything. */
    bool needs_full_sync;
    /* They have just changed, and the connected nodes have yet to send everything. Unlike the fields above, any shard
     * may read it under the lock. */
    bool is_refetching;
    bool has_missed_live; /* history messages, and its leaf nodes have yet to learn that */
    struct {              /* see exchange_await_survey() */
        _Atomic bool is_wanted;
        uint32_t begun;
        uint32_t ended;
    } surveys;
    struct confirmations confirmations;
    _Atomic(const char *) problem; /* see store_report() */
    _Atomic uint64_t problem_ns;
};

#define VERSION_SLOTS                                                                              \
    64 /* a shard's slots for the subjects of versioned rules: see dispatch_admit_update() */

/* The state of the module. All but the atomics, <waiters> and <delivered> belongs to the home shard. */
struct values {
    struct store_settings *settings;
    struct store *stores;
    struct timers timers; /* of all stores */
    uint64_t started_wall_ns;
    struct partner *partners;
    bool has_closed_partners;
    uint64_t stalled_ns; /* when the first transfers count as stalled, unless they make progress */
    _Atomic bool is_stopping;
    struct buffer loading; /* names of accounts that a joining node waits for, each with its NUL */
    uint64_t peak_bytes;
    _Atomic uint64_t protected_bytes; /* of all stores */
    uint64_t skipped_nodes;
    _Atomic uint64_t confirmed_alone;
    _Atomic(struct store *) woken; /* a lock-free stack: see store_wake() */
    char problem[384];
    _Atomic uint64_t gaps[GAP_CAUSES];
    struct store_client *waiters[SHARDS_MAX]; /* see confirm.h; each list belongs to its shard */
    _Atomic uint64_t number;                  /* the last update number, of all stores */
    /* For each shard, the highest update number that it has delivered for the subjects of each slot. */
    uint64_t delivered[SHARDS_MAX][VERSION_SLOTS];
};

/* The shards send this to each other in a struct note (api/intake.h).
 *
 *     NOTE_REWIND     Live readers must go on from the store. <id> is a release number, the payload a struct rewind.
 *     NOTE_ID         The payload is a newer event id for idle readers. <id> is its release number, and <detail> says
 *                     which readers have their turn.
 *     NOTE_FLUSH      Asks a shard for NOTE_FLUSHED, which shows that it has delivered the messages before the note.
 *     NOTE_CONFIRMED  A check has ended, so the shard wakes the publishers that wait for it.
 *     NOTE_REVOKED    The store has a new revocation, so the shard calls revocation_apply(). */
enum note_kind { NOTE_REWIND, NOTE_ID, NOTE_FLUSH, NOTE_FLUSHED, NOTE_CONFIRMED, NOTE_REVOKED };

/* Returns the memory that counts towards the node's budget. */
static inline uint64_t store_bytes(const struct store *store)
{
    return store->figures.bytes + store->tombstone_bytes + store->tenant_bytes +
           ID_SLOT_BYTES * store->ids.count;
}

/* Returns NULL if <account> is NULL, or has never had rules. This function and the next two need no lock. */
static inline struct store *store_of(const struct account *account)
{
    return account == NULL ? NULL : account_view(account).states[values_slot];
}

/* Sends the note to each shard in the bit set. */
void store_send_notes(struct store *store, struct shard *shard, uint64_t shards, struct note note);

/* Lets the home shard maintain the store at the end of its turn. <shard> is the caller's, or NULL on the home shard. */
void store_wake(struct store *store, struct shard *shard);

/* Locks the store for writing, and updates its clocks. To read, use account_lock_read(&store->lock). */
void store_write(struct store *store, struct shard *shard);

/* Unpins the subject, charges the growth of memory to the node, unlocks, and wakes the home shard if needed. */
void store_write_end(struct store *store, struct shard *shard);

/* Schedules the store's maintenance within <wait_ns>. Each maintenance clears the schedule, so code that still waits
 * for something must call this again each time. */
void store_maintain_in(struct store *store, uint64_t wait_ns);

/* Reports a constant text in /problems, with the name of the account, for a minute. */
void store_report(struct store *store, const char *problem);

/* Returns the node's memory budget divided by <part>, or UINT64_MAX if it has no budget. */
uint64_t values_memory(const struct values *node, uint64_t part);

/* Returns the bytes that all stores together may use, or UINT64_MAX. It needs no lock. */
uint64_t values_budget(const struct values *node);

/* Returns by how much they exceed that. It needs no lock. */
uint64_t values_excess_bytes(const struct values *node);

/* Returns the bytes that are exempt from eviction for the node's memory: the store's <protected_bytes>, or 0 if those
 * of all stores leave too little for ordinary messages. Retained messages are evicted only then. It needs no lock. */
uint64_t store_exempt_bytes(const struct store *store);

/* --- subjects and entries: entries.c ---------------------------------------------------------- */

static inline struct bytes subject_name(const struct subject *s)
{
    return bytes_of(s->name, s->len);
}

static inline struct bytes entry_headers(const struct entry *e)
{
    return bytes_of(e->payload, e->header_len);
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

/* The clocks of shards differ a little. */
static inline uint64_t entry_age_ns(const struct entry *e, uint64_t now_ns)
{
    return (int64_t)(now_ns - e->created_ns) < 0 ? 0 : now_ns - e->created_ns;
}

/* The age at which it ends, whatever its rule allows. */
static inline uint64_t entry_expiry_ns(const struct entry *e)
{
    return e->expiry_s == 0 ? NEVER : e->expiry_s * CLOCK_NS_PER_SEC;
}

static inline struct entry_key entry_key_of(const struct entry *e)
{
    return (struct entry_key){e->time_ns, e->sequence_id, (uintptr_t)e->subject - e->is_id};
}

/* Returns a key that sorts after all entries up to this time. With 0, it sorts before all entries. */
static inline struct entry_key entry_key_behind(uint64_t time_ns)
{
    return (struct entry_key){time_ns, UINT32_MAX, UINTPTR_MAX};
}

static inline int entry_key_compare(struct entry_key a, struct entry_key b)
{
    if (a.time_ns != b.time_ns)
        return a.time_ns < b.time_ns ? -1 : 1;
    if (a.sequence_id != b.sequence_id)
        return a.sequence_id < b.sequence_id ? -1 : 1;
    return a.subject < b.subject ? -1 : a.subject > b.subject;
}

/* These lookups return NULL if they find nothing. "After" and "before" exclude the key itself. */
struct entry *entry_first(struct tree_node *root, enum order order);
struct entry *entry_after(struct tree_node *root, enum order order, struct entry_key key);
struct entry *entry_before(struct tree_node *root, enum order order, struct entry_key key);
struct entry *entry_next_to_expire(const struct store *store);
struct subject *subject_find(const struct store *store, struct bytes name);
struct tombstone *tombstone_after(const struct store *store, uint64_t change);

/* Returns the entry that a message has to beat to become the value of <s>, or NULL. That is the value, or the end of
 * the history if the value was dropped. Accepts NULL. */
const struct entry *subject_entry_to_beat(const struct subject *s);

/* Returns the subject after *key, and moves *key there. */
struct subject *subject_next(const struct store *store, struct subject_key *key);

/* Returns the next subject that may match a pattern with wildcards; the caller checks it. Moves *from past it, and past
 * the following names that cannot match. So a "*" costs a few calls for each token of its level. *from is empty at the
 * beginning, and again when this returns NULL. */
struct subject *subject_seek(const struct store *store, struct bytes pattern,
                             struct subject_key *from);

/* Adds a subject that has nothing yet. NULL if its name is too long, or memory runs out. */
struct subject *subject_add(struct store *store, struct bytes name, struct rule *rule);

/* Frees <s> if nothing needs it any more: see struct subject. */
void subject_release(struct store *store, struct subject *s);

/* Moves <s> and its entries to a rule, and to its current tenant. */
void subject_move(struct store *store, struct subject *s, struct rule *rule);

/* Returns the set of its rule that <e> belongs to. */
static inline struct entry_set *entry_set_of(const struct entry *e)
{
    return &e->subject->rule->sets[e->is_history || entry_body(e).len > 0 ? MESSAGES : DELETIONS];
}

/* Returns the bytes with which <e> counts towards limits. The memory of a subject is counted with its value. So an
 * entry must be taken out of the sums before it stops being the value. */
static inline uint64_t entry_bytes(const struct entry *e)
{
    return (uint64_t)ENTRY_BYTES + e->size +
           (e->subject->value == e ? (uint64_t)SUBJECT_BYTES + e->subject->len : 0);
}

/* Leaves the pinned subject <s> without a value. The entry is freed, unless it is also in the history. */
void subject_drop_value(struct store *store, struct subject *s);

/* Takes ownership of <e>, whose subject is pinned. Unless it is an id, it must be in the history, the new value,
 * or both. */
void entry_add(struct store *store, struct entry *e, bool is_value);

/* Frees <e>, and perhaps its subject. A history message leaves a tombstone. Subscribers learn nothing. */
void entry_remove(struct store *store, struct entry *e);

/* The same for an entry of the pinned subject, whose memory then belongs to the caller. */
void entry_detach(struct store *store, struct entry *e);

/* Records that a history message is gone. If <s> is NULL or memory runs out, only its sequence records that, as after
 * tombstone_forget(). */
void tombstone_add(struct store *store, struct subject *s, uint32_t sequence_id, uint64_t time_ns);

/* Frees a tombstone, and moves its time to <forgotten_ns> of its sequence. Each reader before that time then gets a
 * gap, whatever its subjects: a needless gap is allowed, but a missing one is not. */
void tombstone_forget(struct store *store, struct tombstone *tombstone);

/* Returns the tombstone to forget for lack of room. The store must have one. Tombstones of recent messages are
 * spared, up to half of all: forgetting one would give a gap even to readers that only reconnect. */
struct tombstone *tombstone_choose_victim(struct store *store);

/* Frees all subjects, entries and tombstones. */
void entries_free(struct store *store);

/* --- end users and tenants: shares.c ---------------------------------------------------------- */

/* The part of a rule that one end user uses, or the messages of one tenant. */
struct share {
    struct entry_set set; /* first */
    uint64_t end_user;
    uint64_t notices_until_ns;   /* a leaky bucket: see admit_notice() in dispatch.c */
    uint64_t lacks_ids_until_ns; /* as in struct rule */
};

/* A tenant with subjects in the store. */
struct tenant {
    struct timer ranks[MEASURES]; /* first */
    struct tenant_share *shares;
    struct tenant_usage *usage;
    uint8_t len;
    char name[];
};

/* The part of a rule that one tenant uses. Read its trees with shares_oldest(). */
struct tenant_share {
    struct share messages;
    struct entry_set deletions;
    struct timer ranks[MEASURES];
    struct tenant *tenant;
    struct rule *rule;
    struct tenant_share *next; /* of the tenant */
    struct tenant_share **back;
    uint64_t evicted_ns; /* as in struct rule */
    uint64_t subject_count;
};

/* Both return the share of an end user, or NULL for end user 0. The second adds a missing one if memory allows. */
struct entry_set *share_find(const struct table *shares, uint64_t end_user);
struct entry_set *share_get(struct table *shares, uint64_t end_user);

/* Free one share if it is unused, and all of them. */
void share_release(struct table *shares, struct entry_set *share);
void shares_free(struct table *shares);

/* Set and clear the <tenant_share> of a subject whose entries are not counted at the moment. */
void shares_join_tenant(struct store *store, struct subject *s);
void shares_leave_tenant(struct store *store, struct subject *s);

/* Call it for each subject after a reload. Returns whether the subject belongs to another tenant now. */
bool shares_review(struct store *store, const struct subject *s);

/* For an entry whose subject has a <tenant_share>: add it to the sums or the tree if <sign> is 1, and remove it if that
 * is -1. */
void shares_count_entry(struct store *store, const struct entry *e, int sign);
void shares_link_entry(struct store *store, struct entry *e, int sign);

/* Return the tenant's share that is largest in a rule, and the tenant that is largest in all unprotected rules. There
 * must be one. */
struct tenant_share *shares_find_largest(struct rule *rule, enum measure measure);
struct tenant *shares_find_largest_tenant(struct store *store, enum measure measure);

/* Returns the first entry in a set of a tenant's share, or NULL. */
struct entry *shares_oldest(const struct entry_set *set);

/* Returns the highest evicted version that concerns <s>, which may be NULL. Each tenant has its own, since
 * the evictions of one say nothing about the older messages of another. */
static inline uint64_t subject_evicted_ns(const struct rule *rule, const struct subject *s)
{
    return s != nullptr && s->tenant_share != nullptr ? s->tenant_share->evicted_ns
                                                      : rule->evicted_ns;
}

/* --- changes and limits: store.c -------------------------------------------------------------- */

/* The arguments and results of store_add(). */
struct addition {
    struct event message;
    struct stamp stamp;
    uint64_t age_ns;
    uint64_t id_digest;     /* see message_id_digest() */
    bool is_fetched;        /* from the store of another node */
    uint32_t publisher_cid; /* see struct subject */
    /* results */
    bool has_won;        /* it is the subject's value, perhaps since an earlier call */
    bool is_new;         /* it was added now */
    const char *refusal; /* the limit that has kept it out, or NULL */
    /* An allocation has failed, and another node has the message. Its sequence must keep a hole, so it is fetched
     * later. */
    bool is_missing;
};

/* Finds or adds a subject, and pins it until store_write_end(). Returns its rule, or NULL if a message with this
 * retain flag is not stored there. Even with a rule, store->pinned is NULL if subject_add() has failed. */
struct rule *store_open_subject(struct store *store, struct bytes name, bool is_retained);

/* Returns the limit for which store_add() would refuse a new message of this node, or LIMIT_NONE. It reads only the
 * message's subject and sizes, and its end user. A smaller message fits if a larger one does. */
enum limit store_find_limit(const struct store *store, const struct rule *rule,
                            const struct addition *addition);

/* Counts and logs a message that <limit> keeps out, and reports a problem unless an end user alone has caused it. */
void store_count_refusal(struct store *store, const struct addition *addition, enum limit limit);

/* Adds a message to the pinned subject and makes room for it, or refuses it. Nodes get messages in different orders,
 * and some twice, so neither may change the result. */
void store_add(struct store *store, const struct rule *rule, struct addition *addition);

/* The same for only the id of a message, which another node has sent. The subject must exist. */
void store_add_id(struct store *store, const struct rule *rule, const struct addition *addition);

/* Returns 1 more than the number in VERSION_HEADER, or 0 if there is no valid one. Under a versioned rule, this counts
 * before the version of the stamp. Stamps stay the same under all rules, so nodes with other rules still understand
 * them, and values from before a reload lose against all versions. It needs no lock. */
uint64_t store_read_version(struct bytes headers);

/* Removes the oldest history messages that exceed the rule's <history_max>, but never the value. <s> must be pinned. */
void store_trim(struct store *store, struct subject *s);

/* Removes <e>. Subscribers get a notice if it is a value, but not for retained messages, revocations and
 * retired rules. */
void store_end(struct store *store, struct entry *e, enum value_end why);

/* Drops the value of the pinned subject <s> for a later message that has no stamp. A deletion keeps it and earlier
 * values from returning, and also ends it at the nodes that have missed the message. Subscribers learn nothing. */
void store_drop_value(struct store *store, struct subject *s);

/* Evicts one entry or tombstone, because all stores together use too much memory. False if nothing may be evicted. */
bool store_evict_for_memory(struct store *store);

/* Removes one thing that has expired or exceeds a limit. False if there is none. */
bool store_clean(struct store *store);

/* --- ids of messages: message_ids.c ----------------------------------------------------------- */

/* Returns a digest of the message's id and of its end user, which is the same at all nodes; 0 if it has no id. */
uint64_t message_id_digest(const struct event *message, uint64_t end_user);

/* Returns the id of <s> with this digest, even if it has expired, or NULL. */
struct entry *message_id_lookup(const struct store *store, const struct subject *s,
                                uint64_t digest);

/* Returns the id of a message that is younger than MESSAGE_ID_NS, or NULL. <s> may be NULL, and <digest> 0. */
const struct entry *message_id_find(const struct store *store, const struct subject *s,
                                    uint64_t digest);

/* Adds the id of a message to the pinned subject, unless it is too old. The caller makes room. */
void message_id_add(struct store *store, const struct addition *addition);

/* For entry_detach(): takes an id out of the store's table. */
void message_id_forget(struct store *store, const struct entry *e);

/* Removes an id before its time, for the quota of its end user or for a wider limit. */
void message_id_evict(struct store *store, struct entry *e, bool is_for_share);

/* Whether <s> still has each id of this end user, who may be 0, up to this age. */
bool message_ids_are_complete(const struct store *store, const struct subject *s, uint64_t end_user,
                              uint64_t age_ns);

/* --- numbers of values: count.c --------------------------------------------------------------- */

/* For a store with <counters>: <s> has just got its value if <sign> is 1, or is about to lose it if that is -1. */
void count_note_value(struct store *store, const struct subject *s, int sign);

/* Frees the counters. No client may use one. */
void count_free(struct store *store);

/* --- rules: rules.c --------------------------------------------------------------------------- */

/* Gives the store the rules of <option>, and with <retains> the rule for retained messages. Takes the lock itself.
 * Sets *has_changed if other nodes must learn of the change. False when out of memory. */
bool rules_apply(struct store *store, const struct last_value_option *option, bool retains,
                 bool *has_changed);

/* Returns NULL if no rule matches. */
struct rule *rules_find(const struct store *store, struct bytes subject);

/* Whether <s>, which may be NULL, has a value for a client. Maintenance removes values only some time after they have
 * expired or a reload has taken their rule, so this function checks both itself. Retained messages go only to protocols
 * that know them. */
bool subject_is_visible(const struct store *store, const struct subject *s, uint64_t now_ns,
                        bool takes_retained);

/* Returns the kinds (1 << enum sequence_kind) of the rules that <pattern> overlaps. Takes the lock itself. Accepts
 * NULL. */
unsigned rules_overlapped(struct store *store, struct bytes pattern);
#define RULES_WITH_PRESENCE (1U << 8) /* in that result: one of the rules has presence */

/* Moves the pinned subject <s> to the rule that matches it after a reload, and removes what that rule does not
 * store. */
void rules_review(struct store *store, struct subject *s);

/* Reviews the next subject. After the last one, it frees the retired rules and returns false. */
bool rules_review_next(struct store *store);

void rules_free(struct rule *first);

/* --- revocations: revocations.c ---------------------------------------------------------------- */

#define REVOCATIONS_PATTERN REVOCATION_PREFIX "*"

/* Sets the limits of the rule for REVOCATIONS_PATTERN. */
void revocations_set_limits(struct rule *rule);

/* put() for the pinned subject of that rule, up to its stamp: false if the messages must not be stored. */
bool revocations_admit(struct store *store, struct shard *shard, struct arrival *arrival);

/* Has all shards close the clients that <subject> revokes. It needs no lock, and must be called without it. */
void revocations_announce(struct store *store, struct shard *shard, struct bytes subject);

/* Whether the store has the rule for REVOCATIONS_PATTERN. */
bool revocations_are_stored(const struct store *store);

/* Corrects <all_revoked_ns> if the wall clock was set back. Call it in each maintenance. */
void revocations_maintain(struct store *store);

/* The flag in WANT that asks for a last word "revocations=TIME" in DONE, with the sender's <all_revoked_ns>. */
#define REVOCATIONS_WORD "revocations"

/* Call it when a transfer has ended. <done> are the words of DONE. */
void revocations_adopt_time(struct store *store, struct bytes done);

/* See revoked_ns() in api/store.h. Takes the lock itself. */
uint64_t revocations_find_ns(const struct account *account, struct bytes subject);

static inline enum sequence_kind rule_kind(const struct rule *rule)
{
    return rule->is_retained       ? SEQUENCE_RETAINED
           : rule->history_max > 0 ? SEQUENCE_HISTORY
                                   : SEQUENCE_VALUES;
}

#endif
