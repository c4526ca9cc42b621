/* loaded_accounts: the accounts of an operator that this node uses, and the changes of their tokens.
 *
 *     loaded_accounts_need() --> resolver --> account_claims_read() --> a change --> the waiters
 *                                    a pushed, deleted or expired token --^   +--> the account's connections
 *
 * An account is only created when a trusted key has signed its token. A push applies at once, and other changes at
 * the end of the turn. Each shard checks the connections of the changed accounts as after a reload. Then the old claims
 * are freed. If an exporter has many importers, most of them follow in the next turns.
 *
 * Ownership  Owns an entry for each key that is fetched, held, or has an account. An entry has a reference to its
 *            claims, and ends when its account is freed (account/accounts.h).
 * Threads    The home shard's. It waits for the other shards while they check the connections of changed accounts.
 * Limits     Those of resolver.h for fetches. */
#ifndef NATTER_NODE_BROKER_OPERATOR_LOADED_ACCOUNTS_H
#define NATTER_NODE_BROKER_OPERATOR_LOADED_ACCOUNTS_H

#include "lib/nats/nkey.h"
#include "node/auth/operator/linked_account.h"
#include "node/broker/login/task.h"
#include "node/broker/shard/deadline.h"

struct account_links;
struct account_resolver;
struct loaded_account;
struct resolver_callbacks;

/* A login that waits for an account. */
struct account_waiter {
    struct account_waiter *next;
    /* Called once. If entry->claims is NULL, the account cannot be used, and <reason> says why. */
    void (*done)(struct account_waiter *waiter, struct loaded_account *entry, const char *reason);
};

/* Whether such a <reason> is a failure of the node or its resolver, which says nothing about the account. */
bool loaded_accounts_is_outage(const char *reason);

/* Provided by the runtime or by tests. */
struct loaded_callbacks {
    void *arg;
    /* Calls visit() on the thread of each shard, between two of its turns, and waits meanwhile. */
    void (*visit_shards)(void *arg, void (*visit)(void *context, struct shard *shard),
                         void *context);
    void (*free_closing)(struct peer *p); /* frees a closing peer at once, and no other */
    const struct resolver_callbacks *resolver;
};

/* A zeroed struct is that of a node without an operator. */
struct loaded_accounts {
    struct shard *home;
    struct loaded_callbacks callbacks;
    struct account_resolver *resolver;
    struct table by_key;            /* struct loaded_account */
    struct loaded_account *changed; /* linked by <next_changed> */
    struct loaded_account *removed; /* the same; they are no longer in <by_key> */
    struct task task;               /* applies these changes, and frees these entries */
    bool is_task_sent;
    int flawed_count; /* entries whose claims have a <flaw> */
};

struct loaded_account {
    struct deadline deadline; /* first; the token expires, or a pinned account is fetched again */
    struct loaded_accounts *all;
    char key[NKEY_TEXT_LEN + 1];
    struct account_claims *claims; /* trusted and not expired; NULL: there are none */
    struct account *account;       /* NULL until it has had claims */
    struct account_links *links;   /* its imports and importers; NULL: none */
    uint32_t holds;                /* see loaded_accounts_hold() */
    uint32_t awaited;              /* the waiters go on only while this is 0 */
    bool is_fetching;

    /* for loaded_accounts.c */
    uint32_t uses;    /* by waiters, a fetch, a change and the pin; these also hold <account> */
    bool is_pinned;   /* the configuration names it */
    bool is_unloaded; /* it was deleted or idle, and gets no rules of last_value or work_queues */
    struct account_waiter *waiters;
    struct linked_account linked; /* <account> points into it */
    bool is_changed;
    struct loaded_account *next_changed;

    /* while a change is applied */
    bool needs_visit; /* other shards may have used the account */
    bool has_fewer_subscriptions;
    bool passes_new_streams; /* see account_links_pass_on_streams() */
    struct linked_account retired;
    struct loaded_account *next_applied;
};

/* Does nothing without an operator. Call it before the shards run, and after system_account_open(). Loads the system
 * account, and those of leafnodes.remotes. False if the resolver cannot be opened. */
bool loaded_accounts_open(struct loaded_accounts *all, struct shard *home,
                          const struct loaded_callbacks *callbacks);

/* Call it when all shards have new options. Afterwards no account points into the old ones. */
void loaded_accounts_reload(struct loaded_accounts *all);

/* Call the first after the shards have stopped, and the second after all peers and accounts are freed. */
void loaded_accounts_stop(struct loaded_accounts *all);
void loaded_accounts_fini(struct loaded_accounts *all);

/* Returns the entry of an account's public key, or NULL. */
struct loaded_account *loaded_accounts_find(const struct loaded_accounts *all, const char *key);

/* Whether the account cannot be used yet, because the node still waits for its token or for those of its exporters. */
bool loaded_accounts_is_loading(const struct loaded_accounts *all, const char *key);

/* Returns the entry, and fetches the token unless it has claims or a fetch is running. The entry stays until
 * loaded_accounts_release(), and gets each later token, also if the account is unknown now. Its account may still be
 * freed; the entry then has no claims. NULL if <key> is no key of an account, or memory runs out. */
struct loaded_account *loaded_accounts_hold(struct loaded_accounts *all, const char *key,
                                            uint64_t network);
void loaded_accounts_release(struct loaded_account *entry);

/* Does the same, but keeps the entry and its account until it has called the <waiter>, which may be at once. <network>
 * is that of the peer. False in place of NULL. */
bool loaded_accounts_need(struct loaded_accounts *all, const char *key, uint64_t network,
                          struct account_waiter *waiter);

/* Configures the account again at the end of the turn, checks its connections, and calls its waiters unless it has
 * <awaited>. */
void loaded_accounts_change(struct loaded_account *entry);

#endif
