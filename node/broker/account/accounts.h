/* accounts: all accounts of a node, by name.
 *
 * An account is created when it is first named: by the configuration, or by another node that has subscribers
 * in it. So a node already knows the interest of other nodes when the first client of an account connects.
 *
 * An account stays until the node ends, as in nats-server, so any thread may keep a pointer to it.
 *
 * Each account has an index. An account is found by its index in *pages* of ACCOUNTS_PER_PAGE, and by its name in two
 * hash tables: a small one for the first page, and a large one that is allocated with the second page. Pages and
 * tables never move or grow, which is why readers need no lock.
 *
 * Ownership  Owns all accounts except those given to accounts_adopt().
 * Threads    Any shard may look up an account, and walk through all, without a lock. <lock> is only for creating an
 *            account, for making it local, and for accounts_lock_several(). The list of changed accounts has no lock.
 * Cost       About 1.1 kB for an account without interest, and 1 MB for a node with more than ACCOUNTS_PER_PAGE.
 * Limits     <count_max>. No accounts are created for other nodes beyond three quarters of that, so that the node's own
 *            always have room. The interest of other nodes in further accounts is ignored and counted. */
#ifndef NATTER_NODE_BROKER_ACCOUNT_ACCOUNTS_H
#define NATTER_NODE_BROKER_ACCOUNT_ACCOUNTS_H

#include "lib/base/bytes.h"
#include "node/broker/account/account.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#define ACCOUNTS_MAX 262144

/* Names are sent as one word on routes. Length in bytes. */
#define ACCOUNT_NAME_MAX 255

#define ACCOUNTS_PER_PAGE 512
#define ACCOUNTS_BUCKETS 256 /* for the first page */
#define ACCOUNTS_MORE_BUCKETS (ACCOUNTS_MAX / 2)

/* Most accounts of a large cluster have nothing here but the interest of other nodes. So frequent walks take only a
 * part of the accounts. An account never leaves a set. The first account is in all sets. */
enum account_set {
    ACCOUNTS_LOCAL,    /* it has had a connection, a configuration or a plan on this node */
    ACCOUNTS_TROUBLED, /* it has lost messages */
    ACCOUNT_SETS
};

struct account_page {
    _Atomic uint64_t sets[ACCOUNT_SETS][ACCOUNTS_PER_PAGE / 64]; /* one bit for each item */
    struct account *items[ACCOUNTS_PER_PAGE];
};

struct accounts {
    struct account_lock lock;
    struct account *locked; /* see accounts_lock_several(); linked by <next_locked> */
    bool has_cluster;
    bool has_leafnodes;     /* accounts that are added keep their leaf_interest from the start */
    uint32_t count_max;     /* ACCOUNTS_MAX; tests may lower it */
    _Atomic uint32_t count; /* all indexes are below it */
    /* Large items for each account are kept by <local_index>, which is below this. Accounts that have never been local
     * share the index 0. */
    _Atomic uint32_t local_count;
    _Atomic uint32_t sizes[ACCOUNT_SETS];
    _Atomic uint64_t ignored; /* names from other nodes, because there are too many accounts */
    struct account *first;
    _Atomic uint64_t subscriptions; /* in all accounts, without the interest of other nodes */
    /* Accounts whose interest has changed since other nodes were last told, linked by <next_changed>. */
    _Atomic(struct account *) changed;
    _Atomic uint64_t tenant_bytes; /* in the usage records of all accounts */
    struct store_settings store_settings;
    void *store_state;       /* of the module with the store */
    struct peer *store_peer; /* owns the subscriptions of account_set_stored() */
    bool has_new_options; /* the home shard has yet to call account_configured() of the modules */
    _Atomic(struct account *) buckets[ACCOUNTS_BUCKETS]; /* linked by <next_in_bucket> */
    _Atomic(struct account *) *_Atomic more_buckets;     /* NULL until there is a second page */
    struct account_page *pages[ACCOUNTS_MAX / ACCOUNTS_PER_PAGE];
    struct account_page first_page;
};

void accounts_init(struct accounts *accounts, const struct lock_callbacks *locks);
void accounts_fini(struct accounts *accounts); /* call it after all clients and routes have left */

/* Adds an initialized account, which the caller frees after accounts_fini(). Call it before any shard runs. */
void accounts_adopt(struct accounts *accounts, struct account *account);

/* Returns NULL if there is no such account. */
struct account *accounts_find(const struct accounts *accounts, struct bytes name);

/* Returns the account, and creates it if needed. Returns NULL if there are <count_max>, if memory
 * runs out, or if the name is invalid (account_name_is_good()). */
struct account *accounts_take(struct accounts *accounts, struct bytes name);

/* Whether the name has 1 to ACCOUNT_NAME_MAX bytes, without spaces and control characters. */
bool account_name_is_good(struct bytes name);

/* The number of clients that have logged in. Other connections may be anybody's. Any thread. */
uint64_t accounts_count_clients(const struct accounts *accounts);

static inline bool account_is_in(const struct account *account, enum account_set set)
{
    return (atomic_load(&account->sets) >> set & 1) != 0;
}

/* Adds an account to a set. ACCOUNTS_LOCAL takes <lock> the first time, so the caller must hold no lock.
 * Therefore no account becomes local between accounts_lock_several() and its end. Any shard. */
void account_add_to(struct account *account, enum account_set set);

static inline void account_make_local(struct account *account)
{
    if (!account_is_in(account, ACCOUNTS_LOCAL))
        account_add_to(account, ACCOUNTS_LOCAL);
}

/* Iterate over a set in the order of the indexes, beginning with accounts->first. NULL at the end. Any shard. */
struct account *accounts_next_in(const struct account *account, enum account_set set);

static inline struct account *accounts_next_local(const struct account *account)
{
    return accounts_next_in(account, ACCOUNTS_LOCAL);
}

/* Returns the account with an index below <count>. */
static inline struct account *accounts_at(const struct accounts *accounts, uint32_t index)
{
    return accounts->pages[index / ACCOUNTS_PER_PAGE]->items[index % ACCOUNTS_PER_PAGE];
}

/* Iterates over all accounts, like accounts_next_in(). */
static inline struct account *accounts_next(const struct account *account)
{
    uint32_t index = account->index + 1;

    return index < atomic_load(&account->all->count) ? accounts_at(account->all, index) : NULL;
}

/* Locks several accounts for writing, for rare changes that the plans of all of them depend on. Call the first function
 * while you hold no lock, then the second for each account, in any order and as often as you like, and then the third.
 * Only one thread at a time gets past the first, and all others hold one lock at most. So there is no deadlock. */
void accounts_lock_several(struct accounts *accounts);
void accounts_lock_too(struct accounts *accounts, struct account *account);
void accounts_unlock_several(struct accounts *accounts);

/* Gives one account its limits, mappings, imports, last_value and rate limit; NULL: none of them. Its clients may keep
 * publishing meanwhile. The account points into <configured>. The previous one may be freed once each shard has called
 * turn_set_options(), which also applies the change to existing connections. Returns false if memory runs out. Any
 * thread, but only one at a time. */
bool account_configure(struct account *account, const struct auth_account *configured);

/* At the start and for a reload: creates the accounts of the configuration, and calls account_configure() for each
 * account of the node. Returns false if accounts are missing, because memory ran out or there are <count_max>. */
bool accounts_configure(struct accounts *accounts, const struct auth *auth);

/* From now on, maintain local_interest for other nodes. Call it before any shard runs. */
void accounts_join_cluster(struct accounts *accounts);

/* Whether interest may have changed since other nodes were last told. Any thread. */
static inline bool accounts_have_changed(const struct accounts *accounts)
{
    return atomic_load_explicit(&accounts->changed, memory_order_acquire) != NULL;
}

/* Empties the list of changed accounts, and returns its first one, or NULL. Lock each for writing, and call
 * account_unlist(), which returns the next one. Later changes list the account again. */
struct account *accounts_take_changed(struct accounts *accounts);
struct account *account_unlist(struct account *account);

void accounts_check(const struct accounts *accounts);

#endif
