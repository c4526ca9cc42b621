/* tenants: which tenant a subject belongs to, and the usage of each tenant at this node.
 *
 * The broker counts messages and deliveries, and the features count the rest. Their fairness does not depend on these
 * records, so it also holds for tenants that have none.
 *
 * Ownership  A record stays until the node ends, so no name can push out another one.
 * Threads    Any. These functions take no lock.
 * Limits     The records of all accounts take at most 1/TENANT_MEMORY_PART of the node's memory. Further tenants of an
 *            account share one record. */
#ifndef NATTER_NODE_BROKER_API_TENANTS_H
#define NATTER_NODE_BROKER_API_TENANTS_H

#include "lib/nats/tenant_figures.h"
#include "node/config/tenant_rules.h"

#include <stdatomic.h>

struct account;

constexpr uint64_t TENANT_MEMORY_PART = 16;

struct tenant_usage {
    _Atomic uint64_t figures[TENANT_FIGURES];
    /* for account/tenant_table.c */
    _Atomic(struct tenant_usage *) children[4];
    struct tenant_usage *older;
    uint32_t hash;
    uint8_t len;
    char name[];
};

/* Returns NULL if the account does not have the option. The rules are valid until the shard's turn ends. */
const struct tenant_rules *account_tenant_rules(const struct account *account);

/* Finds or adds the record of a tenant, and never fails. The account must have had the option. */
struct tenant_usage *account_tenant_usage(struct account *account, struct bytes name);

/* To subtract, pass the negated amount. */
static inline void tenant_usage_add(struct tenant_usage *usage, enum tenant_figure figure,
                                    uint64_t amount)
{
    atomic_fetch_add_explicit(&usage->figures[figure], amount, memory_order_relaxed);
}

#endif
