/* loaded_accounts: the accounts of an operator that this node uses, and the changes of their tokens.
 *
 *     loaded_accounts_need() --> resolver --> account_claims_read() --> a change --> the waiters
 *                                    a pushed, deleted or expired token --^   +--> the account's connections
 *
 * Apart from the system account, an account is only created when a trusted key has signed its token. A new token is
 * applied in three steps:
 * 1. set_claims() puts it into entry->claims, and marks the entry as changed.
 * 2. apply_changes() configures the account in the broker, and sets entry->current, which logins on all shards read.
 *    That happens at once after a push, a removal or a reload, and otherwise at the end of the turn.
 * 3. Each shard checks the account's connections, as after a reload. Only then are the old claims freed.
 *
 * If an exporter has many importers, most of them are linked again in the following turns.
 *
 * Ownership  Owns an entry for each key that is fetched, referenced, or has an account. An entry has a reference to its
 *            claims, and once it has an account, it stays until the node ends.
 * Threads    The home shard's. It waits for the other shards while they check the connections of changed accounts.
 * Limits     Those of resolver.h for fetches. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_LOADED_ACCOUNTS_H
#define NATTER_NODE_FEATURES_OPERATOR_LOADED_ACCOUNTS_H

#include "lib/base/clock.h"
#include "lib/nats/nkey.h"
#include "node/broker/api/login.h"
#include "node/features/operator/claims/linked_account.h"

struct account_links;
struct account_resolver;
struct loaded_account;

/* A login that waits for an account. */
struct account_waiter {
    struct account_waiter *next;
    char issuer[NKEY_TEXT_LEN + 1]; /* the key that has signed the user's token */
    /* Called once. If entry->claims is NULL, the account cannot be used. <failure> is then the status for
     * login_answer(), and <reason> the text for the log. */
    void (*done)(struct account_waiter *waiter, struct loaded_account *entry, enum status failure,
                 const char *reason);
};

/* A zeroed struct is that of a node without an operator. */
struct loaded_accounts {
    struct shard *home;
    struct account_resolver *resolver;
    struct table by_key;            /* struct loaded_account */
    struct loaded_account *changed; /* linked by <next_changed> */
    /* Entries that have left <by_key>, also linked by <next_changed>. */
    struct loaded_account *removed;
    struct task task; /* applies these changes, and frees these entries */
    bool is_task_sent;
    bool is_full;     /* the node had no room for the latest new account */
    int flawed_count; /* entries whose claims have a <flaw> */
};

struct loaded_account {
    struct deadline deadline; /* first; the token expires, or a pinned account is fetched again */
    struct loaded_accounts *all;
    char key[NKEY_TEXT_LEN + 1];
    struct account_claims *claims; /* trusted and not expired; NULL: there are none */
    struct account *account;       /* NULL until it has had claims */
    struct account_links *links;   /* its imports and importers; NULL: none */
    uint32_t refs; /* of importers, waiters, a running fetch, a pending change and the pin */
    /* The first logins wait for the tokens of the account's exporters. */
    bool awaits_exporters;
    bool is_fetching;
    struct account_load load;
    /* The claims that apply to logins. Any shard may use them until its turn ends, or take a reference. */
    _Atomic(struct account_claims *) current;
    /* Why <current> has become NULL. STATUS_OK if the account has never had claims. */
    _Atomic(enum status) ending;

    /* for loaded_accounts.c */
    /* The system account, or that of a leaf remote: it is fetched until it has a token. This is not
     * resolver_pinned_accounts. */
    bool is_pinned;
    bool is_needed; /* by the node itself, an importer or another node; not only by logins */
    bool
        is_removed; /* deleted, or withdrawn by a reload: it gets no rules of last_value or work_queues */
    struct account_waiter *waiters;
    struct linked_account linked; /* <account> points into it */
    bool is_changed;
    struct loaded_account *next_changed;

    /* while a change is applied */
    bool passes_new_streams; /* see account_links_pass_on_streams() */
    /* The previous <linked>, until no shard uses it. */
    struct linked_account retired;
    struct loaded_account *next_applied;
};

/* Returns the seconds since 1970, to compare with the times in tokens. */
static inline int64_t loaded_account_now_s(const struct loaded_account *entry)
{
    return (int64_t)(shard_wall_ns(entry->all->home) / CLOCK_NS_PER_SEC);
}

/* Does nothing without an operator. Call it before the shards run, and after system_account_open(). Loads the system
 * account, and those of leafnodes.remotes. False if the resolver cannot be opened. */
bool loaded_accounts_open(struct shard *home);

/* For struct authority. */
void loaded_accounts_load(struct shard *home, const char *key);
void loaded_accounts_reload(struct shard *home);

/* Call the first after the shards have stopped, and the second after all peers and accounts are freed. */
void loaded_accounts_stop(struct loaded_accounts *all);
void loaded_accounts_fini(struct loaded_accounts *all);

/* Returns the entry of an account's public key, or NULL. */
struct loaded_account *loaded_accounts_find(const struct loaded_accounts *all, const char *key);

/* Whether the account cannot be used yet, because the node still waits for its token or for those of its exporters. */
bool loaded_accounts_is_loading(const struct shard *home, const char *key);

/* Returns the entry, and fetches the token unless it has claims or a fetch is running. The entry stays until
 * loaded_accounts_unref(), and gets each later token, also if the account is unknown now. NULL if <key> is no key
 * of an account, or memory runs out. */
struct loaded_account *loaded_accounts_ref(struct loaded_accounts *all, const char *key,
                                           uint64_t network);
void loaded_accounts_unref(struct loaded_account *entry);

/* Like loaded_accounts_ref(), but keeps the entry only until it has called the <waiter>, which may be at once.
 * It creates the account only if the waiter's <issuer> may sign its users.
 * <network> is that of the peer. Returns false if <key> is invalid or memory runs out. */
bool loaded_accounts_need(struct loaded_accounts *all, const char *key, uint64_t network,
                          struct account_waiter *waiter);

/* Configures the account again at the end of the turn, checks its connections, and calls its waiters unless it
 * <awaits_exporters>. */
void loaded_accounts_change(struct loaded_account *entry);

#endif
