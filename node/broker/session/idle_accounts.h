/* idle_accounts: frees accounts that nobody uses.
 *
 * The runtime lets the home shard look at all accounts, with a pause of account_idle_time between two looks. An account
 * is freed if it is unused at two looks, and was not used in between. These things use an account:
 *
 *     the configuration
 *     last values, also remembered deletions, and jobs
 *     a connection here, or one that another node has reported
 *     interest, except that of lookup daemons; changes of interest that other nodes have yet to learn
 *     account_ref(): requests that wait for responses, output that waits for a route or a closed connection,
 *     readers of its kept messages and last values
 *
 * Rules of last_value and of modules are interest, so the nodes of a cluster would keep each other's accounts. An
 * operator's account therefore first loses its rules, if only interest uses it. Two later looks can then free it.
 *
 * Accounts are freed while all shards are stopped, and no message is between them. The shards then forget what they
 * have cached about these accounts. So a later account with the same struct gets no message of the former one.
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
bool idle_accounts_look(struct idle_accounts *idle, struct shard *home);

/* Frees those of the found accounts that are still unused. All <shards> must be stopped; the first is the home. */
void idle_accounts_free(struct idle_accounts *idle, struct shard *const *shards, unsigned count);

#endif
