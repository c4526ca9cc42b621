/* subjects: which members have subscribers to which subjects.
 *
 * There is one struct subject for each pattern in an account of a cluster, and one holding for
 * each member and queue group interested in it. Two indexes lead to them:
 *
 *     a literal subject   a hash table, and for patterns with wildcards the tree that a node uses (lib/nats/interest.h)
 *     a list by name      an order for each account, sorted only when somebody asks (order.h)
 *
 * Services are subjects, too: "$SRV.PING.<name>.<id>" stands for a running instance.
 *
 * Ownership  The table owns subjects and holdings.
 * Threads    One.
 * Cost       A change takes a few lookups, however many members, groups and accounts there are.
 *            A subject takes about 170 bytes with its first holding, and about 70 for each
 *            further one. A literal subject is matched in all accounts at once, so the search
 *            also pays for matches in others. An account with few subjects is searched alone.
 * Memory     <bytes> counts it, with an estimate for the indexes. The caller can set a limit. */
#ifndef NATTER_LOOKUPD_REGISTRY_CATALOG_SUBJECTS_H
#define NATTER_LOOKUPD_REGISTRY_CATALOG_SUBJECTS_H

#include "lib/base/bytes.h"
#include "lib/base/clock.h"
#include "lib/base/table.h"
#include "lib/nats/interest.h"
#include "lookupd/registry/catalog/order.h"

#include <stdbool.h>
#include <stdint.h>

/* Interest with longer names is ignored. */
#define SUBJECTS_TOKENS_MAX 256 /* of a pattern; one with wildcards costs 64 bytes for each token */
#define SUBJECTS_WORD_MAX 4096  /* bytes of a pattern, a queue group, or a cluster's name */
#define SUBJECTS_ACCOUNT_MAX 255

struct member; /* the table only stores pointers to members */

/* The key of a subject. The same pattern in another account or cluster is another subject. */
struct subject_name {
    struct bytes account;
    struct bytes pattern;
    struct bytes cluster;
};

/* Members of a queue group on one node are counted up to this number. */
#define HOLDING_WEIGHT_MAX ((1U << 19) - 1)
#define HOLDING_QUEUE_MASK ((1U << 13) - 1) /* more than SUBJECTS_WORD_MAX */

/* One member's interest in a subject, with or without a queue group. Without one it takes exactly 40 bytes. */
struct holding {
    /* of the same subject; those without a group first, then group by group */
    struct holding *next;
    struct holding *prev; /* the first one points to the last */
    struct subject *subject;
    struct member *member;
    uint32_t weight : 19; /* members of the queue group on that node; 1 without a group */
    uint32_t queue_len : 13;
    char queue[];
};

/* An account with interest. It is created with its first subject and freed with its last. */
struct subjects_account {
    struct order order;
    struct subjects *subjects;
    struct subjects_place *places; /* its clusters */
    uint64_t bytes;                /* of its subjects and holdings, without removed ones */
    uint64_t holding_count;        /* of all members */
    uint32_t name_len;
    char name[];
};

/* An account in one cluster. Its subjects share these names. */
struct subjects_place {
    struct subjects_place *next;  /* of the same account */
    struct subjects_place **back; /* see list.h */
    struct subjects_account *account;
    uint32_t subject_count; /* including removed ones that have not been freed */
    uint32_t cluster_len;
    char cluster[];
};

/* There may be millions, so each byte matters. If the pattern has wildcards, a struct interest_entry precedes the
 * subject in memory. */
struct subject {
    struct holding *holdings; /* NULL: removed, and soon freed by the order */
    struct subjects_place *place;
    uint16_t pattern_len;
    bool has_wildcard : 1;
    uint8_t mark : 2; /* for the watcher of the registry; 0 at first */
    char pattern[];
};

static inline struct bytes subject_pattern(const struct subject *s)
{
    return bytes_of(s->pattern, s->pattern_len);
}

static inline struct bytes subject_cluster(const struct subject *s)
{
    return bytes_of(s->place->cluster, s->place->cluster_len);
}

static inline struct bytes subjects_account_name(const struct subjects_account *account)
{
    return bytes_of(account->name, account->name_len);
}

static inline struct bytes subject_account(const struct subject *s)
{
    return subjects_account_name(s->place->account);
}

static inline struct subject_name subject_name(const struct subject *s)
{
    return (struct subject_name){.account = subject_account(s),
                                 .pattern = subject_pattern(s),
                                 .cluster = subject_cluster(s)};
}

static inline struct bytes holding_queue(const struct holding *h)
{
    return bytes_of(h->queue, h->queue_len);
}

struct subjects {
    struct interest wildcards; /* patterns with wildcards */
    struct table by_name;      /* all subjects, by place and pattern */
    struct table places;       /* struct subjects_place by account and cluster */
    struct table groups;       /* the first holding of each queue group, by subject and group */
    struct table accounts;     /* struct subjects_account by name */
    uint64_t bytes;            /* memory for all of this */
    uint64_t removed_bytes;    /* the part for removed subjects, which subjects_reclaim() frees */
};

bool subjects_init(struct subjects *subjects); /* false if memory runs out */
void subjects_fini(struct subjects *subjects); /* every holding must have been removed */

static inline uint32_t subjects_count(const struct subjects *subjects)
{
    return table_count(&subjects->by_name);
}

/* NULL if the account has no interest. */
struct subjects_account *subjects_find_account(const struct subjects *subjects, struct bytes name);

/* How a cluster's interest has changed, for the event log. */
enum subjects_change {
    SUBJECTS_SAME,    /* at most a weight has changed */
    SUBJECTS_ADDED,   /* the first subscriber of this subject and queue group */
    SUBJECTS_REMOVED, /* the last subscriber of this subject and queue group has left */
    SUBJECTS_OVER,    /* ignored: the member has reached its limit */
    SUBJECTS_FULL,    /* ignored: all members together have reached the limit of memory */
    SUBJECTS_BAD,     /* ignored: the pattern or the account is invalid, or a name is too long */
    SUBJECTS_FAILED   /* out of memory; nothing has changed */
};

/* Both limits have a reserve, so that one account cannot hide the new subjects of others: a tenth beyond <max>, and the
 * last tenth of <max_bytes>. An account may use a reserve while it has at most so many times what it leaves there.
 * Nothing is removed to make room, because events would report subjects as gone that still have subscribers. */
#define SUBJECTS_RESERVE_FACTOR 8

/* The part of <max_bytes> that any account may use. */
static inline uint64_t subjects_common_bytes(uint64_t max_bytes)
{
    return max_bytes - max_bytes / 10;
}

struct interest_update {
    struct member *member;
    struct table *holdings; /* all of this member; updated by subjects_take() */
    struct subject_name subject;
    struct bytes queue; /* empty: none */
    uint32_t weight;    /* 0: no longer interested */
    uint32_t max;       /* limit of holdings for one member, without the reserve */
    uint64_t max_bytes; /* limit of memory for all members; 0: none */
};

/* Updates the interest of one member. */
enum subjects_change subjects_take(struct subjects *subjects, const struct interest_update *want);

/* NULL if there is no interest. While subjects_forget() reports the last holding of a subject,
 * the subject is still found, but without holdings. */
struct subject *subjects_find(const struct subjects *subjects, const struct subject_name *name);

/* Removes up to <max> of the <holdings> of a member, and calls <each> for every one with the resulting
 * change: SUBJECTS_REMOVED, or SUBJECTS_SAME if other members are still interested. At that moment the
 * holding is already unlinked; only its texts may be read.
 * Returns true when the table is empty. Until then call it again with the same *at, 0 at first, and do
 * nothing else with the table. */
typedef void subjects_forget_fn(void *arg, const struct holding *holding,
                                enum subjects_change change);
bool subjects_forget(struct subjects *subjects, struct table *holdings, uint32_t *at, uint32_t max,
                     subjects_forget_fn *each, void *arg);

/* Frees the memory of removed subjects. Takes time in proportion to the number of subjects, if there are any removed
 * ones. */
void subjects_reclaim(struct subjects *subjects);

/* Frees a removed subject; for its order. */
void subject_free(struct subject *subject);

/* The subjects to search. */
struct subjects_scope {
    struct bytes account;
    struct bytes cluster; /* empty: all clusters */
};

/* Calls <each> for every subject in <scope> that overlaps <pattern>: some message would match
 * both. <each> returns false to stop, and must not change the table. The subjects come in order
 * of their names if <pattern> has wildcards, otherwise in any order. An invalid <pattern>
 * overlaps nothing. */
typedef bool subjects_visit_fn(void *arg, struct subject *subject);
void subjects_overlapping(struct subjects *subjects, const struct subjects_scope *scope,
                          struct bytes pattern, subjects_visit_fn *each, void *arg);

/* Calls <each> for the subjects that begin with <prefix>, in order. */
void subjects_with_prefix(struct subjects *subjects, const struct subjects_scope *scope,
                          struct bytes prefix, subjects_visit_fn *each, void *arg);

/* The number of subjects that begin with <prefix>. If <scope> names a cluster, each of them is
 * looked at. */
uint32_t subjects_count_with_prefix(struct subjects *subjects, const struct subjects_scope *scope,
                                    struct bytes prefix);

/* Calls <each> for the subjects whose pattern is not less than <from>, in order. */
void subjects_from(struct subjects *subjects, const struct subjects_scope *scope, struct bytes from,
                   subjects_visit_fn *each, void *arg);

/* Splits "$SRV.PING.name.id" into name and ID. False if <pattern> is not of this form, or if the name is not
 * printable UTF-8: it becomes a key in JSON and a label in metrics, where two such names could look the same.
 * Also false if the ID contains control characters: it becomes part of a request's line. */
bool subjects_service(struct bytes pattern, struct bytes *name, struct bytes *id);

void subjects_check(const struct subjects *subjects);

#endif
