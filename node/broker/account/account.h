/* account: a separate set of subjects with its own subscriptions.
 *
 * Messages published in one account are only seen there, unless another account imports them. Clients begin in
 * the global account "$G". Servers use the system account "$SYS". The configuration can define more accounts
 * (accounts.h).
 *
 * Every subscription enters and leaves through account.c, which keeps three tables in step:
 *
 *     <interest>         all subscriptions, also those of other servers. Messages are matched against this table.
 *     <local_interest>   the part that the node announces to the other nodes of its cluster (RS+)
 *     <leaf_interest>    the part that it may announce to leaf nodes and hubs (LS+)
 *
 * Clients and links call account_add_from(). The source of a subscription decides which servers learn of it:
 *
 *     source          other nodes   leaf nodes   hubs
 *     a client        yes           yes          yes
 *     a leaf node     yes           the others   yes
 *     another node    no            yes          no      that node has its own routes and its own hub connections
 *     a hub           no            yes          no
 *
 * leaf_view_learns() and local_interest.h have the exceptions. docs/glossary.md defines the terms.
 *
 * Threads    The shards share the interest table. With one shard there is no lock. With more, a shard takes the
 *            account's own lock to change the table or to build a plan, but not to deliver by a plan. Any thread may
 *            use limits, mappings and counters. accounts.h manages the pointers to other accounts. */
#ifndef NATTER_NODE_BROKER_ACCOUNT_ACCOUNT_H
#define NATTER_NODE_BROKER_ACCOUNT_ACCOUNT_H

#include "lib/nats/interest.h"
#include "lib/nats/jetstream.h"
#include "node/broker/account/leaf_interest.h"
#include "node/broker/account/local_interest.h"
#include "node/broker/account/usage.h"
#include "node/broker/api/account_lock.h"
#include "node/broker/api/feature.h"
#include "node/broker/api/login.h"
#include "node/broker/api/store.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct accounts;
struct key_rules;
struct last_value_option;
struct permission_list;
struct tenant_rules;
struct tenant_table;

/* Where interest comes from. It decides who learns of it. */
struct interest_source {
    /* interest_origin() of the leaf node's cluster or the hub that the interest comes from, directly or through
     * another node. 0: the subscriber is in this node's own cluster. */
    uint64_t origin;
    /* The name of that cluster, if other nodes learn of the interest; otherwise empty. */
    struct bytes cluster;
    bool is_hub;        /* it came from a hub: only leaf nodes learn of it */
    bool is_node;       /* it came from another node of the cluster: only leaf nodes learn of it */
    bool is_configured; /* it is the source of a mapping, or a service that the account imports */
    uint32_t members;   /* of the queue group; otherwise 1 */
    uint64_t hub_cid;   /* with <is_hub>: the connection */
    bool is_coverable;  /* see INTEREST_COVERABLE; only matters when it is added */
    /* The subjects that a leaf node may receive; NULL or empty: all. It must not change while there is interest. */
    const struct permission_list *allowed;
};

/* Returns the source of a leaf connection's interest as an account sees it that exports the stream. The other side has
 * not subscribed in that account, so its own connections there must learn of the interest, too. */
static inline struct interest_source interest_source_imported(struct interest_source source)
{
    source.origin = UINT64_MAX; /* it has an origin, but one that equals no connection's */
    source.cluster = bytes_of("", 0);
    source.allowed = nullptr; /* it names the subjects of the importer */
    return source;
}

/* Loop detection. If leaf connections form a ring, messages circle in it. So each server announces interest in
 * subjects that nobody can guess, and closes a connection on which such a subject comes back. All these are *loop
 * subjects*:
 *
 *     $LDS.<random>      the ordinary one, as in nats-server. Only the node that made it recognizes it.
 *     $LDS.natter.<n>    a *ring subject*. Every node of the maker's cluster recognizes it. Only natter is sent these.
 *     $LDS.hub.<n>       a *hub subject*. It is like a ring subject, but the maker sends it on guarded connections.
 *     $LDS.echo.<hash>   an *echo*: the hash of another server's hub subject, which a guarded connection gets instead.
 *
 * See leaf_view_is_guarded() below. leafnode/leaf.h has examples. */
#define INTEREST_LOOP_PREFIX "$LDS."
#define INTEREST_RING_PREFIX INTEREST_LOOP_PREFIX "natter."
#define INTEREST_HUB_PREFIX INTEREST_LOOP_PREFIX "hub."
#define INTEREST_ECHO_PREFIX INTEREST_LOOP_PREFIX "echo."

static inline bool interest_is_for_loops(struct bytes pattern)
{
    return bytes_start_with(pattern, bytes_of_str(INTEREST_LOOP_PREFIX));
}

static inline bool interest_is_for_rings(struct bytes pattern)
{
    return bytes_start_with(pattern, bytes_of_str(INTEREST_RING_PREFIX));
}

/* Whether <pattern> is like "_R_.x1Yz0a.>", where one server receives the answers of imported services. */
bool interest_is_for_answers(struct bytes pattern);

/* Returns the number that stands for a cluster of leaf nodes: never 0, unless the name is empty. */
static inline uint64_t interest_origin(struct bytes cluster)
{
    return cluster.len == 0 ? 0 : bytes_digest(cluster, 0) | 1;
}

/* A connection to a leaf node or to a hub, as its account sees it: leafnode/leaf.h. It learns of the account's
 * interest: see leaf_view_learns() and leaf_interest.h. */
struct leaf_view {
    struct leaf_view *next;
    uint64_t origin; /* identifies the other side's cluster */
    uint64_t cid;
    bool is_hub;
    /* The other side is natter, and not a nats-server. */
    bool is_natter;
    bool is_isolated;   /* it learns no interest of other leaf nodes and hubs */
    bool is_restricted; /* it has logged in here with permissions, so its claims are not trusted */
    /* The other side is a nats-server before 2.11, and this node has a cluster. That server would pass our loop
     * subjects to the other nodes of our cluster, which would look like a ring. */
    bool returns_loops;
    bool is_in_system_account;
    bool shares_jetstream; /* default_js_domain is "" for the account */
    uint64_t domain;       /* interest_origin() of the other side's JetStream domain */
    bool has_failed;       /* memory ran out: it must be closed */
    bool is_withdrawn;     /* it learns of no interest any more */
    /* for leaf_interest.c */
    uint32_t slot;                        /* no other view of the account has the same */
    uint32_t told_count;                  /* entries that the other side knows of */
    struct leaf_interest_entry *position; /* the next entry to look at; NULL: none */
    _Atomic bool is_behind;               /* it has entries to look at; needs no lock */
    _Atomic bool *has_changes;            /* set together with <is_behind> */
};

struct account {
    char *name;
    uint32_t name_len;
    uint32_t index;           /* its place in accounts.h */
    struct interest interest; /* subscriptions of this node's clients and of other nodes */
    struct local_interest local_interest; /* what other nodes are told */
    bool has_cluster; /* the node may have routes, so maintain <local_interest> */
    /* How often the account has entered all->changed. A lane uses it so that a message does not overtake an earlier
     * RS+: see cluster/lane.h. */
    _Atomic uint64_t interest_count;
    struct leaf_interest leaf_interest; /* what leaf nodes and hubs are told */
    struct account_lock lock;
    _Atomic(void *) states[MODULES_MAX]; /* of the modules */

    _Atomic uint64_t subscription_bytes; /* estimated memory for its clients' subscriptions */
    _Atomic(struct warnings *)
        warnings;                 /* those that were logged, or NULL: see protocol_unsupported.c */
    _Atomic uint32_t connections; /* current clients */
    _Atomic uint32_t logged_in;   /* those of them that have sent CONNECT */
    _Atomic uint32_t remote_connections; /* clients on other nodes, as far as known */
    _Atomic uint32_t leafnodes;          /* current connections to leaf nodes and hubs */
    uint32_t loop_generation;            /* how often <leafnodes> has fallen to 0; the home shard */
    _Atomic uint32_t leaf_logins;        /* those of them that the other side has opened */
    struct shard_stats_shown past;       /* traffic of disconnected clients, leaf nodes and hubs */
    struct losses losses;
    /* Limits, in addition to those of the node. -1: no limit. */
    _Atomic int64_t max_connections;
    _Atomic int64_t max_subscriptions; /* per connection */
    _Atomic int64_t max_payload;       /* bytes, headers included */
    _Atomic int64_t max_leafnodes;     /* connected to this node */

    /* From the configuration (node/config), replaced before a reload frees it. NULL: none. */
    _Atomic(const struct mappings *) mappings;   /* for subjects that its clients publish to */
    _Atomic(const struct mappings *) unrouted;   /* for their messages without subscribers */
    _Atomic(struct rate_limit *) rate_limit;     /* shared by all its clients */
    _Atomic(const struct key_rules *) key_rules; /* of its queue groups */
    _Atomic(const struct tenant_rules *) tenant_rules;
    struct tenant_table *tenants; /* exists before the first <tenant_rules>, and stays */
    /* Its last_value rules, if any of them keeps a history. */
    _Atomic(const struct last_value_option *) history_rules;
    /* How many service imports lead from here to the nearest other account with such rules; 0: no chain does. */
    _Atomic uint8_t imports_to_history;

    _Atomic(const struct imports *) imports; /* streams and services of other accounts */
    _Atomic(struct account_load *) load;     /* NULL unless an authority configures it */
    /* The last reload has changed the streams that it imports, also through other accounts. Written before the shards
     * get the new options. */
    bool has_new_streams;

    struct node_subscription *node_subscriptions; /* under <lock> */
    struct member_log *member_log;                /* under <lock>; NULL: not needed yet */

    struct subscription **stored; /* see account_set_stored(); they end with NULL. NULL: none */
    _Atomic bool has_last_values; /* one of them is not for retained messages */
    _Atomic bool has_had_intake;  /* see api/intake.h */

    const struct auth_account *configured; /* for the home shard; NULL until account_configure() */
    struct table unannounced;              /* subscriptions: see account_set_announced() */

    _Atomic uint8_t sets;         /* one bit for each enum account_set */
    _Atomic uint32_t local_index; /* see <local_count> in accounts.h */
    struct accounts *all;         /* NULL: it belongs to no node */
    struct account *next_in_bucket;
    struct account *next_changed;
    struct account *next_locked; /* these two are for accounts_lock_several() */
    bool is_locked;
    bool is_listed;     /* is in all->changed, or was just taken from it; under <lock> */
    bool is_owned;      /* accounts_fini() frees it */
    bool is_configured; /* it is in the configuration: see accounts_configure() */
};

/* Returns false if memory runs out; account_fini() is then not needed, but safe. <locks> may be NULL,
 * and must outlive the account. */
bool account_init(struct account *account, struct bytes name, const struct lock_callbacks *locks);
void account_fini(struct account *account); /* call it after all clients have left */

/* Whether a message of its clients can enter a history, here or through service imports. */
static inline bool account_reaches_history(const struct account *account)
{
    return atomic_load(&account->history_rules) != nullptr ||
           atomic_load(&account->imports_to_history) > 0;
}

static inline struct bytes account_name(const struct account *account)
{
    return bytes_of(account->name, account->name_len);
}

/* See <label> in struct account_load. NULL for other accounts. Any shard. */
static inline const char *account_label(const struct account *account)
{
    const struct account_load *load = account->load;

    return load == NULL ? NULL : load->label;
}

/* The name for humans: its label, if that has at most ACCOUNT_NAME_MAX bytes. Otherwise its
 * name. Any shard; it is valid until the turn ends. */
const char *account_name_tag(const struct account *account);

/* Returns the maximum payload: max_payload of the account, or <node_max> if that is less. Any thread. */
uint32_t account_payload_max(const struct account *account, int64_t node_max);

/* Counts one more client, unless the account is full in the whole cluster, and one less. Any thread. */
bool account_enter(struct account *account);
void account_leave(struct account *account);

/* Whether <leaf_logins> is above max_leafnodes. A configured account without that limit counts leaf nodes towards
 * max_connections instead, together with its clients. Any thread. */
bool account_has_too_many_leafs(const struct account *account);

/* Adds a client's subscription to the interest, and tells other nodes later. On failure nothing
 * changes. Errors are those of interest_add(). */
enum status account_subscribe(struct account *account, struct subscription *sub);
void account_unsubscribe(struct account *account, struct subscription *sub);

/* Add and remove interest from <source>, and tell those that learn of it. The caller holds the lock for writing. */
enum status account_add_from(struct account *account, struct subscription *sub,
                             const struct interest_source *source);
void account_remove_from(struct account *account, struct subscription *sub,
                         const struct interest_source *source);

/* Changes the number of members that such interest stands for. <source> is as before the change. */
void account_change_weight(struct account *account, struct subscription *sub,
                           const struct interest_source *source, uint32_t weight);

/* Counts a client's subscription among the silent members of its queue group, or no longer, and invalidates its
 * plans. A member is silent while its client does not answer PINGs: see client/silent_member.h. Does nothing without
 * a group, or if the subscription is not announced. The caller holds the lock for writing. */
void account_count_silent(struct account *account, struct subscription *sub, bool is_silent);

/* Keeps a subscription of a client, or of the node itself, from all other servers, or announces it again. False,
 * without a change, when out of memory. The caller holds the lock for writing. */
bool account_set_announced(struct account *account, struct subscription *sub, bool is_announced);
bool account_is_announced(const struct account *account, const struct subscription *sub);

/* Tells the features, by on_member(), that a client's member of a queue group was added or is being removed. A
 * feature can ask to hide the member from other servers. A work queue does so, because it takes the group's messages
 * in place of its workers. The member must not be counted as silent during the call. The caller holds the lock for
 * writing. */
void account_note_member(struct account *account, struct subscription *sub, bool is_added);

/* Whether a leaf connection learns of interest in <pattern> from this source. Its permissions may have long lists, so
 * they are applied later, without the lock: see leaf_rules_concern() in leafnode/leaf_rules.h. */
bool leaf_view_learns(const struct leaf_view *view, const struct interest_source *source,
                      struct bytes pattern);

/* Whether the connection is *guarded*: it does not learn the loop subjects of other servers. With the loop subject
 * of server X, a malicious leaf node could fake a ring and get X disconnected. Guarded are isolated leaf nodes, and
 * all connections whose user has permissions. The latter are guarded even as hubs, since a server can just claim
 * that role. */
static inline bool leaf_view_is_guarded(const struct leaf_view *view)
{
    return view->is_restricted || (view->is_isolated && !view->is_hub);
}

/* Whether <subject>, or a pattern, is one of JetStream's that must not cross this connection. Both sides may have
 * streams, so "$JS.API.INFO" stays on its side. A request that names a domain, such as "$JS.hub.API.INFO", crosses. */
static inline bool leaf_view_blocks_js(const struct leaf_view *view, struct bytes subject)
{
    return subject.len > 0 && subject.data[0] == '$' && !view->shares_jetstream &&
           jetstream_stays_in_domain(subject, view->is_in_system_account);
}

/* Some subjects have a receiver although no client subscribes: those of the node's own subscriptions, the sources of
 * mappings, and imported services. Leaf nodes must learn of them, or they would never send such messages here. This
 * function adds them all to <leaf_interest>, or removes them. It does nothing while the account has no leaf
 * connection. The caller holds the lock for writing. */
void account_count_configured(struct account *account, bool is_added);

/* For node_subscribe() and node_unsubscribe(). False, without a change, when out of memory. */
bool account_add_node_subscription(struct node_subscription *sub);
void account_remove_node_subscription(struct node_subscription *sub);

/* Returns the one that matches <subject>, or NULL. The caller holds the lock. */
struct node_subscription *account_find_node_subscription(const struct account *account,
                                                         struct bytes subject);

static inline void account_read(struct account *account)
{
    account_lock_read(&account->lock);
}

static inline void account_read_end(struct account *account)
{
    account_lock_read_end(&account->lock);
}

static inline void account_write(struct account *account)
{
    account_lock_write(&account->lock);
}

static inline void account_write_end(struct account *account)
{
    account_lock_write_end(&account->lock);
}

#endif
