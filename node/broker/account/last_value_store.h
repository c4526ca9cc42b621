/* last_value_store: how an account's last values are kept. Internal to last_values.c and last_value_*.c.
 *
 *     by_hash       finds the entry of a subject
 *     by_subject    all entries in the order of their subjects, for patterns such as prices.ACME.*
 *     values        by age: for reading, expiry and eviction
 *     deletions     the same
 *
 * Cursors and sweeps remember a key, not an entry. So entries can be freed at any time.
 *
 * Threads    Everything needs the store's lock, except the atomics, <all>, <account>, <next> and <previous>. */
#ifndef NATTER_NODE_BROKER_ACCOUNT_LAST_VALUE_STORE_H
#define NATTER_NODE_BROKER_ACCOUNT_LAST_VALUE_STORE_H

#include "lib/base/table.h"
#include "lib/base/tree.h"
#include "node/auth/last_value_option.h"
#include "node/broker/account/account.h"
#include "node/broker/account/last_values.h"
#include "node/broker/account/presence.h"

/* A place in the order of age. */
struct age_key {
    int64_t time_ns; /* of publishing; negative if that was before the clock began */
    uint64_t change; /* the number of the change that stored it */
};

#define AGE_KEY_FIRST ((struct age_key){INT64_MIN, 0})

/* A value or a deletion. */
struct stored_value {
    struct tree_node by_age; /* first */
    struct age_key key;
    struct tree_node by_subject;
    uint64_t put_number;   /* of the subject's last message; 0: subscriptions have got none */
    uint64_t first_change; /* that created the subject's entry */
    struct value_version version;
    uint32_t payload_len; /* 0: a deletion */
    uint32_t header_len;
    uint16_t subject_len;
    uint16_t spare;           /* bytes after the payload */
    unsigned rule : 9;        /* index; not valid while the store is reviewed */
    bool is_live : 1;         /* it has arrived as a message */
    bool is_merged : 1;       /* see struct last_value */
    bool is_retained : 1;     /* its rule is that for retained values */
    bool is_since_reload : 1; /* created after a reload that has changed the patterns */
    unsigned defences : 3;    /* see LAST_VALUE_DEFENDED */
    char text[];              /* subject, payload */
};

/* A place in the order of subjects. */
struct subject_key {
    size_t len;
    char text[LAST_VALUE_SUBJECT_MAX];
};

struct store_rule {
    struct subscription *sub; /* has the pattern */
    bool is_subscribed;
    bool is_for_retained;
    uint32_t keep;
    int64_t max_age_ns;   /* INT64_MAX: no limit */
    int64_t grace_ns;     /* 0: its values do not end with their clients */
    bool sweeps;          /* it is the first rule with this limit */
    struct age_key swept; /* no value up to here has this limit */
    /* If a pattern returns before its former entries have been freed, these have missed messages. They are those up to
     * this change. */
    uint64_t since;
};

/* The retained values of a store, or their deletions. */
struct retained_entries {
    uint64_t count;
    uint64_t bytes;
    struct age_key skipped; /* all entries up to here are retained ones */
};

struct last_value_store {
    struct last_values *all;
    struct account *account;
    struct last_value_store *next;
    struct last_value_store *previous;
    struct account_lock lock;
    int64_t now_ns;  /* the latest time that a writer has passed */
    bool needs_room; /* the stores have too much memory, and a larger one must give way */

    struct store_rule *rules;
    _Atomic uint32_t rule_count;
    _Atomic uint64_t option_digest;
    uint64_t count_max;
    uint64_t bytes_max;

    _Atomic bool retains; /* the last rule is for retained values */
    uint64_t retained_count_max;
    uint64_t retained_bytes_max;
    struct retained_entries retained[2]; /* values, deletions */

    struct table by_hash;
    struct tree_node *by_subject;
    struct tree_node *values;
    struct tree_node *deletions;
    struct gone_value *gone;         /* see stored_note_gone(); NULL until there is one */
    struct presence *presence;       /* NULL until a subject is held */
    struct value_notices notices;    /* until presence_tick() */
    _Atomic size_t notice_bytes;     /* that wait for presence_take_notice() */
    int64_t merged_ns;               /* the latest time of a merged entry */
    struct history *_Atomic history; /* NULL until a rule has `keep` */
    uint64_t kept_count;             /* its messages and notes */
    uint64_t kept_bytes;             /* its part of stats.bytes */
    struct last_value_stats stats;
    uint32_t digests[LAST_VALUE_BUCKETS];
    bool has_new_patterns; /* since last_values_note_reload() */
    _Atomic uint64_t reloaded_number;
    int64_t reloaded_ns; /* when a reload last changed the patterns */

    bool
        is_reviewed; /* the rules have changed, and entries after <reviewed> have not been checked */
    struct subject_key reviewed;
};

static inline struct bytes stored_subject(const struct stored_value *v)
{
    return bytes_of(v->text, v->subject_len);
}

/* Both return NULL for NULL. */
static inline struct stored_value *stored_by_age(struct tree_node *node)
{
    return (struct stored_value *)node;
}

static inline struct stored_value *stored_by_subject(struct tree_node *node)
{
    return node == NULL ? NULL : (void *)((char *)node - offsetof(struct stored_value, by_subject));
}

static inline int age_key_compare(const struct age_key *a, const struct age_key *b)
{
    if (a->time_ns != b->time_ns)
        return a->time_ns < b->time_ns ? -1 : 1;
    return a->change < b->change ? -1 : a->change > b->change;
}

static inline void subject_key_set(struct subject_key *key, struct bytes subject)
{
    key->len = subject.len;
    memcpy(key->text, subject.data, subject.len);
}

/* For the trees. The keys are a struct age_key and a struct bytes. */
int stored_compare_age(const void *key, const struct tree_node *node);
int stored_compare_subject(const void *key, const struct tree_node *node);

/* Lock the store for writing, and unlock it. The first advances store->now_ns: the clocks of shards differ a little,
 * and ages must not go back. The second then evicts from the largest store, if this one has needed its room. */
void stored_write(struct last_value_store *store, uint64_t now_ns);
void stored_write_end(struct last_value_store *store);

/* The same for reading. Returns the time that the reader uses instead of store->now_ns. */
int64_t stored_read(struct last_value_store *store, uint64_t now_ns);
void stored_read_end(struct last_value_store *store);

/* Returns the entry of a subject, or NULL. */
struct stored_value *stored_find(const struct last_value_store *store, struct bytes subject);

/* False if it has expired or is no longer named, and only waits to be freed. */
bool stored_is_valid(const struct last_value_store *store, const struct stored_value *v,
                     int64_t now_ns);

struct last_value stored_describe(const struct stored_value *v, int64_t now_ns);

/* Call it before <v> is removed, or replaced by a value of another author. */
void stored_note_gone(struct last_value_store *store, const struct stored_value *v);

/* See last_values_have_overtaken(). <v> is the entry of the message's subject, or NULL. */
bool stored_has_overtaken(const struct last_value_store *store, const struct stored_value *v,
                          const struct last_value *message, uint64_t wall_ns);

/* Removes <v>. If it is a value, subscribers get a notice. */
void stored_end(struct last_value_store *store, struct stored_value *v, enum value_end why);

/* The grace time of the subject's rule; 0: it has none with ends_with_client. */
int64_t stored_grace_ns(const struct last_value_store *store, struct bytes subject);

/* --- presence.c ------------------------------------------------------------------------------ */

bool stored_is_held(const struct last_value_store *store, struct bytes subject);

/* Call it after a message under a rule with ends_with_client. Client <cid> then holds the subject, or releases it if
 * there is no value. With 0, a value without a holder begins its grace time. May remove the entry. */
void stored_note_publisher(struct last_value_store *store, struct bytes subject, uint64_t cid);

#define NOTICE_BYTES_MAX ((size_t)16 << 20)

/* Whether values that can end later should wait. The other half of the room is for evictions. */
static inline bool stored_has_many_notices(const struct last_value_store *store)
{
    return store->notice_bytes > NOTICE_BYTES_MAX / 2;
}

void stored_add_notice(struct last_value_store *store, struct bytes subject, enum value_end why);

/* If the store has notices, it also frees the collected ones of all accounts. */
void stored_free_presence(struct last_value_store *store);

/* --- history.c ------------------------------------------------------------------------------- */

/* For history.c. stored_rule_for() returns NULL if the option does not name the subject. */
const struct store_rule *stored_rule_for(const struct last_value_store *store,
                                         struct bytes subject);
bool stored_has_room(const struct last_value_store *store, uint64_t bytes);
void stored_count_bytes(struct last_value_store *store, uint64_t added, uint64_t removed);
void stored_evict_some(struct last_value_store *store);

/* In history.c. history_new() returns NULL when out of memory. history_evict() frees the oldest message, and
 * history_tick() one that has expired, or any if no rule is left; both return false if there is none. */
struct history *history_new(void);
bool history_evict(struct last_value_store *store);
bool history_tick(struct last_value_store *store);
void history_free(struct last_value_store *store);

#endif
