/* resolver: finds the claims of accounts, and tells when they change.
 *
 *     MEMORY   resolver_preload
 *     URL      GET <url>/<key>
 *     full     a directory, then the other servers; it takes all pushes, and compares itself with the others
 *     cache    the same, but only for accounts that this node has needed
 *
 * It also answers the requests of nsc and of other servers: docs/reference/resolver.md. The runtime verifies tokens and
 * uses the disk on a thread of its own: see resolver_job.h.
 *
 * The listener only gets claims that are valid, signed by a trusted key, and for the right account. They may have
 * expired. Until a full or cache resolver has found the token of the system account, it gives provisional claims: they
 * have no limits, and accept the users that the account's own key has signed.
 *
 * Threads   the home shard's.
 * Limits    RESOLVER_LOOKUPS_MAX accounts are looked up at other servers at a time, or RESOLVER_GETS_MAX at the URL.
 *           RESOLVER_WAITING_MAX more wait for their turn, each for the resolver's timeout. Others count as unknown. */
#ifndef NATTER_NODE_BROKER_OPERATOR_RESOLVER_H
#define NATTER_NODE_BROKER_OPERATOR_RESOLVER_H

#include "lib/base/bytes.h"
#include "lib/nats/status.h"

#define RESOLVER_LOOKUPS_MAX 256
#define RESOLVER_GETS_MAX 32
#define RESOLVER_WAITING_MAX 16384

struct account_claims;
struct account_resolver;
struct resolver_callbacks;
struct shard;

/* The resolver calls these between other work, never during a delivery or from resolver_fetch(). They may fetch.
 * Arguments are valid until they return: take a reference to keep claims. */
struct resolver_listener {
    void *arg;
    /* Ends one resolver_fetch(). Without <claims>, <reason> says why, for the log. If changed() has come meanwhile,
     * keep those claims. */
    void (*fetched)(void *arg, const char *key, struct account_claims *claims, const char *reason);
    /* An account has another token. Ignore it unless the account is in use. */
    void (*changed)(void *arg, struct account_claims *claims);
    /* An account was deleted, or else is gone from the preload. It may not be in use. */
    void (*removed)(void *arg, const char *key, bool is_deleted);
    /* Whether the account is loaded or being fetched. May be called during a delivery. */
    bool (*is_in_use)(void *arg, const char *key);
};

/* Call it in operator mode, before the shards run and after system_account_open(). <callbacks> is NULL in tests: then
 * the home shard does the work when its timers run, and there is neither a directory nor a URL. NULL when out of
 * memory. */
struct account_resolver *resolver_open(struct shard *home, const struct resolver_listener *listener,
                                       const struct resolver_callbacks *callbacks);

/* Call it after the shards and the runtime's thread have stopped. Fetches end without an answer. Accepts NULL. */
void resolver_close(struct account_resolver *resolver);

/* Asks for the claims of an account. False if <key> is no public key of an account or memory runs out; otherwise
 * fetched() follows, at the latest after twice the resolver's timeout and the time for the disk. */
bool resolver_fetch(struct account_resolver *resolver, struct bytes key);

/* Call it when the home shard has new options. Tokens of the preload count like pushes. */
void resolver_reload(struct account_resolver *resolver);

#endif
