/* operator_state: what the module keeps in the node and in its accounts, and how monitoring shows that.
 *
 * Threads    The keys are constant. <loaded> belongs to the home shard, and each table of <services> to its shard. */
#ifndef NATTER_NODE_FEATURES_OPERATOR_OPERATOR_STATE_H
#define NATTER_NODE_FEATURES_OPERATOR_OPERATOR_STATE_H

#include "node/features/operator/claims/nats_jwt.h"
#include "node/features/operator/loaded_accounts.h"

extern const struct module operator_module;

struct operator_state {
    struct nkey_pair key; /* signs the requests of a callout; its public half is the node's id */
    uint8_t xkey_secret[NKEY_BYTES]; /* encrypts them */
    char xkey[NKEY_TEXT_LEN + 1];
    struct table services[SHARDS_MAX]; /* see callout.c */
    struct loaded_accounts loaded;
};

static inline struct operator_state *operator_state_of(const struct shard *shard)
{
    return module_state(shard, operator_slot);
}

static inline struct loaded_accounts *loaded_accounts_of(const struct shard *home)
{
    return &operator_state_of(home)->loaded;
}

/* Both accept and may return NULL. Other shards may read only <current> and <ending> of the entry. */
static inline struct loaded_account *loaded_account_of(struct account *account)
{
    return account == NULL ? NULL : account_view(account).states[operator_slot];
}

static inline const struct account_claims *current_claims_of(struct account *account)
{
    return loaded_account_of(account) == NULL ? NULL : loaded_account_of(account)->current;
}

/* For struct authority. */
void operator_put_node(struct doc *doc, const struct auth *auth);
void operator_put_account(struct doc *doc, struct account *account);

#endif
