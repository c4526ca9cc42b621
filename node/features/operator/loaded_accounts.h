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
#ifndef NATTER_NODE_FEATURES_OPERATOR_LOADED_ACCOUNTS_H
#define NATTER_NODE_FEATURES_OPERATOR_LOADED_ACCOUNTS_H

#include "lib/nats/nkey.h"
#include "node/broker/api/login.h"
#include "node/features/operator/claims/linked_account.h"

struct account_links;
struct account_resolver;
struct loaded_account;

/* A login that waits for an account. */
struct account_waiter {
    struct account_waiter *next;
    /* Called once. If entry->claims is NULL, the account cannot be used, and <reason> says why. */
    void (*done)(struct account_waiter *waiter, struct loaded_account *entry, const char *reason);
};

/* Whether such a <reason> is a failure of the node or its resolver, which says nothing about the account. */
bool loaded_accounts_is_outage(const char *reason);

/* A zeroed struct is that of a node without an operator. */
struct loaded_accounts {
    struct shard *home;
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
    uint32_t refs;                 /* see loaded_accounts_ref() */
    uint32_t awaited;              /* the waiters go on only while this is 0 */
    bool is_fetching;
    struct account_load load;
    /* The claims that apply to logins. Any shard may use them until its turn ends, or take a reference. */
    _Atomic(struct account_claims *) current;
    _Atomic(enum status) ending; /* why it has lost them; STATUS_OK: it was idle, or has had none */

    /* for loaded_accounts.c */
    uint32_t uses;    /* by waiters, a fetch, a change and the pin; these also hold <account> */
    bool is_pinned;   /* the configuration names it */
    bool is_unloaded; /* it was deleted or idle, and gets no rules of last_value or work_queues */
    struct account_waiter *waiters;
    struct linked_account linked; /* <account> points into it */
    bool is_changed;
    struct loaded_account *next_changed;

    /* while a change is applied */
    bool passes_new_streams; /* see account_links_pass_on_streams() */
    struct linked_account retired;
    struct loaded_account *next_applied;
};

/* Does nothing without an operator. Call it before the shards run, and after system_account_open(). Loads the system
 * account, and those of leafnodes.remotes. False if the resolver cannot be opened. */
bool loaded_accounts_open(struct shard *home);

/* For struct authority and struct module. */
void loaded_accounts_load(struct shard *home, const char *key);
void loaded_accounts_reload(struct shard *home);
void loaded_accounts_unload(struct account *account);
void loaded_accounts_note_freed(void *state);

/* Sets entry->current, and tells the broker. <claims> may be NULL. */
void loaded_accounts_publish(struct loaded_account *entry, struct account_claims *claims);

/* Call the first after the shards have stopped, and the second after all peers and accounts are freed. */
void loaded_accounts_stop(struct loaded_accounts *all);
void loaded_accounts_fini(struct loaded_accounts *all);

/* Returns the entry of an account's public key, or NULL. */
struct loaded_account *loaded_accounts_find(const struct loaded_accounts *all, const char *key);

/* Whether the account cannot be used yet, because the node still waits for its token or for those of its exporters. */
bool loaded_accounts_is_loading(const struct shard *home, const char *key);

/* Returns the entry, and fetches the token unless it has claims or a fetch is running. The entry stays until
 * loaded_accounts_unref(), and gets each later token, also if the account is unknown now. Its account may still be
 * freed; the entry then has no claims. NULL if <key> is no key of an account, or memory runs out. */
struct loaded_account *loaded_accounts_ref(struct loaded_accounts *all, const char *key,
                                           uint64_t network);
void loaded_accounts_unref(struct loaded_account *entry);

/* Does the same, but keeps the entry and its account until it has called the <waiter>, which may be at once. <network>
 * is that of the peer. False in place of NULL. */
bool loaded_accounts_need(struct loaded_accounts *all, const char *key, uint64_t network,
                          struct account_waiter *waiter);

/* Configures the account again at the end of the turn, checks its connections, and calls its waiters unless it has
 * <awaited>. */
void loaded_accounts_change(struct loaded_account *entry);

#endif
