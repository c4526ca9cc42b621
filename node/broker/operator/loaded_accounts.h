/* loaded_accounts: the accounts of an operator that this node uses, and the changes of their tokens.
 *
 *     loaded_accounts_need() --> resolver --> account_claims_read() --> a change --> the waiters
 *                                    a pushed, deleted or expired token --^   +--> the account's connections
 *
 * An account is only created when a trusted key has signed its token. Changes are gathered until the end of the turn.
 * Then each shard checks the connections of the changed accounts as after a reload, and the old claims are freed.
 *
 * Ownership  Owns an entry for each key that is fetched, held, or has an account. An entry has a reference to its
 *            claims, and ends when its account is freed (account/accounts.h).
 * Threads    The home shard's.
 * Limits     LOADED_FETCHES_MAX fetches at once. */
#ifndef NATTER_NODE_BROKER_OPERATOR_LOADED_ACCOUNTS_H
#define NATTER_NODE_BROKER_OPERATOR_LOADED_ACCOUNTS_H

#include "lib/nats/nkey.h"
#include "node/auth/operator/account_claims.h"
#include "node/broker/shard/deadline.h"
#include "node/broker/shard/shard.h"

#define LOADED_FETCHES_MAX 65536

struct account_links;
struct loaded_account;
struct loaded_accounts;

/* A login that waits for an account. */
struct account_waiter {
    struct account_waiter *next;
    /* Called once, in a later step. entry->claims is NULL if the account cannot be used. */
    void (*done)(struct account_waiter *waiter, struct loaded_account *entry);
};

struct loaded_account {
    struct loaded_accounts *all;
    char key[NKEY_TEXT_LEN + 1];
    struct account_claims *claims; /* trusted and not expired; NULL: there are none */
    const char *reason;            /* why there are none: a constant text for the log */
    struct account *account;       /* NULL until it has had claims */
    struct account_links *links;   /* its imports and importers; NULL: none */
    uint32_t holds;                /* see loaded_accounts_hold() */
    uint32_t awaited;              /* the waiters go on only while this is 0 */
    bool is_fetching;

    /* for loaded_accounts.c */
    bool is_changed;
    bool is_pinned;
    enum status ending;             /* of its connections, if it has no claims */
    struct account_claims *applied; /* what <account> points into */
    struct imports *imports;        /* the same */
    struct account_waiter *waiters;
    struct loaded_account *next_changed;
    struct deadline deadline; /* the token expires; or a pinned account is fetched again */
};

/* Returns the entry of an account's public key, or NULL. */
struct loaded_account *loaded_accounts_find(const struct loaded_accounts *all, const char *key);

/* Returns the entry, and fetches the token unless it has claims or a fetch is running. The entry and its account stay
 * until loaded_accounts_release(), and get each later token, also if the account is unknown now. NULL if there are too
 * many fetches, or memory runs out. */
struct loaded_account *loaded_accounts_hold(struct loaded_accounts *all, const char *key);
void loaded_accounts_release(struct loaded_account *entry);

/* Does the same, but holds the entry only until it has called the <waiter>. False in place of NULL. */
bool loaded_accounts_need(struct loaded_accounts *all, const char *key,
                          struct account_waiter *waiter);

/* Configures the account again at the end of the turn, checks its connections, and calls its waiters unless it has
 * <awaited> or <is_fetching>. */
void loaded_accounts_change(struct loaded_account *entry);

#endif
