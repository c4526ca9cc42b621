/* resolver: finds the claims of accounts, and tells when they change.
 *
 *     MEMORY   resolver_preload
 *     URL      GET <url>/<key>
 *     full     a directory, then the other servers; it stores all pushed tokens, and syncs with other full resolvers
 *     cache    a directory, then the other servers; it stores only the tokens that this node has needed
 *
 * It also answers the requests of nsc and of other servers: docs/reference/operator-mode.md. Signatures and files are
 * the work of another thread: see resolver_job.h.
 *
 * The listener only gets claims that are valid, signed by a trusted key, and for the right account. They may have
 * expired.
 *
 * Threads   the home shard's.
 * Limits    RESOLVER_LOOKUPS_MAX accounts are looked up at other servers at a time, or RESOLVER_GETS_MAX at the URL.
 *           RESOLVER_FETCHES_MAX more wait for their turn, each for the resolver's timeout. Others count as unknown.
 *           Requests beyond RESOLVER_BACKLOG_BYTES_MAX are dropped and counted. A sync may use half of that memory.
 *           Up to RESOLVER_MISSED_MAX tokens that do not fit are looked up later. With more, the sync is repeated.
 *           At most RESOLVER_PACKS_MAX answers to PACK are under way; further requests get none. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_RESOLVER_RESOLVER_H
#define NATTER_NODE_FEATURES_OPERATOR_RESOLVER_RESOLVER_H

#include "lib/base/bytes.h"
#include "lib/nats/status.h"

#define RESOLVER_LOOKUPS_MAX 256
#define RESOLVER_GETS_MAX 32
#define RESOLVER_FETCHES_MAX 16384
#define RESOLVER_BACKLOG_BYTES_MAX ((size_t)40 << 20)
#define RESOLVER_MISSED_MAX 500000
#define RESOLVER_PACKS_MAX 16
#define RESOLVER_READY_NS (UINT64_C(60) * 1000 * 1000 * 1000)

/* The <network> of fetches for replication. They wait for their turn without a timeout, because a joining node needs
 * all accounts with stored messages at once. */
#define RESOLVER_BACKGROUND UINT64_MAX

struct account_claims;
struct account_resolver;
struct shard;

/* The resolver calls these between other work, never during a delivery or from resolver_fetch(). They may fetch.
 * Arguments are valid until they return: take a reference to keep claims. */
struct resolver_listener {
    void *arg;
    /* Ends one resolver_fetch(). Without <claims>, the constant <reason> says why, and <failure> is
     * STATUS_NOT_AUTHORIZED, or STATUS_AUTH_UNAVAILABLE if it remains open whether the account exists. If changed()
     * has come meanwhile, keep those claims. */
    void (*fetched)(void *arg, const char *key, struct account_claims *claims, enum status failure,
                    const char *reason);
    /* An account has another token. Ignore it unless the account is in use. */
    void (*changed)(void *arg, struct account_claims *claims);
    /* An account was deleted (<is_deleted>), or removed from the preload. The account need not be in use. */
    void (*removed)(void *arg, const char *key, bool is_deleted);
    /* Whether the account is loaded or being fetched. */
    bool (*is_in_use)(void *arg, const char *key);
};

/* Call it in operator mode, before the shards run. NULL if its directory or URL fails, which is logged, or when out of
 * memory. */
struct account_resolver *resolver_open(struct shard *home,
                                       const struct resolver_listener *listener);

/* Call it after the shards and the threads for tasks have stopped. Fetches end without an answer. Accepts NULL. */
void resolver_close(struct account_resolver *resolver);

/* Asks for the claims of an account. False if <key> is no public key of an account or memory runs out; otherwise
 * fetched() follows, at the latest after twice the resolver's timeout and the time for the disk. While fetches wait,
 * each <network> of clients gets its turn. RESOLVER_BACKGROUND can take longer. */
bool resolver_fetch(struct account_resolver *resolver, const char *key, uint64_t network);

/* False while a full resolver waits for its first sync with another one, at most for RESOLVER_READY_NS after the start.
 * Accepts NULL. */
bool resolver_is_ready(struct account_resolver *resolver);

/* Call it when the home shard has new options. Tokens of the preload count like pushes. */
void resolver_reload(struct account_resolver *resolver);

/* Returns what has failed in the last 90 seconds, or NULL. Accepts NULL. */
const char *resolver_find_problem(const struct account_resolver *resolver);

#endif
