#include "node/broker/account/tenant_table.h"

#include "lib/base/log.h"
#include "node/broker/account/accounts.h"

#include <stdlib.h>

struct tenant_table *tenant_table_new(void)
{
    struct tenant_table *table = calloc(1, sizeof *table);

    if (table != nullptr && (table->overflow = calloc(1, sizeof *table->overflow)) != nullptr)
        return table;
    free(table);
    return nullptr;
}

void tenant_table_free(struct tenant_table *table)
{
    if (table == nullptr)
        return;
    for (struct tenant_usage *usage = table->newest, *older; usage != nullptr; usage = older) {
        older = usage->older;
        free(usage);
    }
    free(table->overflow);
    free(table);
}

bool tenant_table_add(struct account *account, _Atomic(struct tenant_usage *) *at,
                      struct bytes name, enum tenant_source source)
{
    uint64_t memory_bytes = account->all->store_settings.memory_bytes;
    uint64_t bytes_max = memory_bytes / TENANT_MEMORY_PART / (source == TENANT_OF_BACKEND ? 1 : 2);
    size_t bytes = sizeof(struct tenant_usage) + name.len;
    struct tenant_usage *usage = nullptr;
    struct tenant_usage *empty = nullptr;

    if (memory_bytes == 0 || account->all->tenant_bytes + bytes <= bytes_max)
        usage = calloc(1, bytes);
    if (usage == nullptr) {
        log_ratelimited(LOG_WARN, "tenant.not_listed", "account=\"%s\" reason=\"%s\"",
                        account->name,
                        "the usage of further tenants is only counted as a sum; raise max_memory, "
                        "and limit each end user's permissions to their own tenant");
        return false;
    }
    usage->hash = bytes_hash(name);
    usage->len = (uint8_t)name.len;
    memcpy(usage->name, name.data, name.len);
    if (!atomic_compare_exchange_strong(at, &empty, usage)) {
        free(usage);
        return true;
    }
    account->all->tenant_bytes += bytes;
    usage->older = account->tenants->newest;
    while (!atomic_compare_exchange_weak(&account->tenants->newest, &usage->older, usage))
        continue;
    return true;
}

void tenant_table_add_delivery(struct account *account, struct bytes subject)
{
    const struct tenant_rules *rules = account->tenant_rules;

    if (rules != nullptr) {
        tenant_usage_add(
            tenant_table_get(account, tenant_rules_name(rules, subject), TENANT_OF_ANYBODY),
            TENANT_DELIVERIES, 1);
    }
}

struct tenant_usage *account_tenant_usage(struct account *account, struct bytes name)
{
    return tenant_table_get(account, name, TENANT_OF_ANYBODY);
}

const struct tenant_rules *account_tenant_rules(const struct account *account)
{
    return account->tenant_rules;
}
