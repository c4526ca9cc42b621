/* idle_accounts: frees accounts that nobody uses.
 *
 * The node creates accounts on demand: for a login in operator mode, or for the interest of another node. To free them
 * again, the runtime scans all accounts, with a pause of account_idle_time between two scans. A scan is called a
 * *look*. It sets <is_idle> in each unused account, and any use clears that flag. An account that still has the flag at
 * the next look is freed.
 *
 * An account is in use if it has any of these:
 *
 * - an entry in the configuration
 * - last values, remembered deletions, or jobs
 * - a connection here, or one that another node has reported
 * - interest, except that of lookup daemons, or changes of interest that other nodes have yet to learn
 * - a reference from account_ref(), for example for an open request, unwritten output, or a reader
 *
 * The *rules* of modules, such as last_value, subscribe to their subjects. Two nodes with the same rule would keep each
 * other's account alive by that interest. So if only interest uses an operator's account, the account is first
 * unloaded, which removes its rules. Two later looks can then free it.
 *
 * Accounts are freed while all shards are stopped, and no message is between them. The shards then clear their caches
 * of these accounts, because the struct is reused: a new account must not inherit the plans of the former one.
 *
 * Threads   The home shard's. */
#ifndef NATTER_NODE_BROKER_SESSION_IDLE_ACCOUNTS_H
#define NATTER_NODE_BROKER_SESSION_IDLE_ACCOUNTS_H

#include <stdbool.h>
#include <stdint.h>

#define IDLE_ACCOUNTS_AT_ONCE 128

struct account;
struct shard;

/* Zeroed: no look is under way. */
struct idle_accounts {
    struct account *next; /* where the look goes on */
    uint32_t count;
    struct account *found[IDLE_ACCOUNTS_AT_ONCE];
};

/* Begins or continues a look, for one step. Returns true if the look is complete. Call idle_accounts_free() if <count>
 * is above 0 afterwards. */
bool idle_accounts_scan(struct idle_accounts *idle, struct shard *home);

/* Frees those of the found accounts that are still unused. All <shards> must be stopped; the first is the home. */
void idle_accounts_free(struct idle_accounts *idle, struct shard *const *shards, unsigned count);

#endif
