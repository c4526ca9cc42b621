/* tenant_table: the usage records of an account's tenants (api/tenants.h).
 *
 * All shards count in the same records, so the table takes no lock. It is a hash trie that only grows: the hash of a
 * name selects a root, and its further bits select a child at each record with another name.
 *
 * Threads    Any, except for creating and freeing a table. */
#ifndef NATTER_NODE_BROKER_ACCOUNT_TENANT_TABLE_H
#define NATTER_NODE_BROKER_ACCOUNT_TENANT_TABLE_H

#include "node/broker/account/account.h"
#include "node/broker/api/tenants.h"

constexpr unsigned TENANT_ROOT_BITS = 11;

struct tenant_table {
    _Atomic(struct tenant_usage *) newest; /* all named records, linked by <older> */
    struct tenant_usage *overflow;         /* stands for the tenants that have none */
    _Atomic(struct tenant_usage *) roots[1 << TENANT_ROOT_BITS];
};

/* End users can invent names. So only a name to which a backend publishes may use the second half of the memory. */
enum tenant_source : uint8_t { TENANT_OF_ANYBODY, TENANT_OF_BACKEND };

/* Returns NULL when out of memory. */
struct tenant_table *tenant_table_new(void);

/* Accepts NULL. */
void tenant_table_free(struct tenant_table *table);

/* For tenant_table_get(): puts a new record into the empty place *at, unless another shard is faster. False if there
 * is no room. */
[[gnu::cold]] bool tenant_table_add(struct account *account, _Atomic(struct tenant_usage *) *at,
                                    struct bytes name, enum tenant_source source);

/* Like account_tenant_usage(). It is inlined, because it can run for each message. */
[[gnu::always_inline]] static inline struct tenant_usage *
tenant_table_get(struct account *account, struct bytes name, enum tenant_source source)
{
    uint32_t hash = bytes_hash(name);
    _Atomic(struct tenant_usage *) *at = &account->tenants->roots[hash >> (32 - TENANT_ROOT_BITS)];

    for (uint32_t path = hash;; path >>= 2) {
        struct tenant_usage *usage = *at;

        if (usage == nullptr) {
            if (!tenant_table_add(account, at, name, source))
                return account->tenants->overflow;
            usage = *at;
        }
        if (usage->hash == hash && usage->len == name.len &&
            tenant_texts_equal(usage->name, name.data, name.len))
            return usage;
        at = &usage->children[path % 4];
    }
}

void tenant_table_add_delivery(struct account *account, struct bytes subject);

/* Counts one message that a client of the account gets outside a batch. The account need not have the option. */
static inline void tenant_table_count_delivery(struct account *account, struct bytes subject)
{
    if (account->tenant_rules != nullptr)
        tenant_table_add_delivery(account, subject);
}

#endif
