#include "node/broker/session/idle_accounts.h"

#include "lib/base/log.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/link/link_interest.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/traffic.h"

static struct route *first_route(const struct broker *broker)
{
    return broker->cluster == NULL ? NULL : broker->cluster->routes;
}

/* Whether the account has subscriptions, or changes of interest that are yet to be sent. The inboxes of lookup daemons
 * (service_checks.h) do not count. A daemon never withdraws them, but subscribes again if answers are missing. */
static bool has_interest(const struct broker *broker, struct account *account)
{
    uint64_t count;

    account_read(account);
    count = account->interest.entry_count + table_count(&account->local_interest.entries) +
            account->is_listed + (account->local_interest.walks != NULL);
    account_read_end(account);
    for (const struct route *r = first_route(broker); r != NULL && count > 0; r = r->next)
        count -= r->is_lookupd ? table_count(link_interest(&r->link, account)) : 0;
    return count > 0;
}

static bool is_used_by_module(const struct account *a, enum account_use use)
{
    MODULES_WITH (entry, account_use) {
        const void *state = a->states[entry - modules];

        if (state != NULL && entry->module->account_use(state) == use)
            return true;
    }
    return false;
}

static bool has_rules(const struct account *a)
{
    return is_used_by_module(a, ACCOUNT_HAS_RULES);
}

static bool is_unused(struct broker *broker, struct account *a)
{
    return account_is_in(a, ACCOUNTS_ALL) && a->is_owned && !a->is_configured && a->refs == 0 &&
           a->connections + a->leaf_logins + a->remote_connections == 0 &&
           !is_used_by_module(a, ACCOUNT_IN_USE) &&
           (has_rules(a) ? a->load != NULL : !has_interest(broker, a));
}

bool idle_accounts_scan(struct idle_accounts *idle, struct shard *home)
{
    struct account *a = idle->next != NULL ? idle->next : home->broker->accounts.first;

    do {
        if (!is_unused(home->broker, a))
            account_note_use(a);
        else if (atomic_exchange(&a->is_idle, true))
            idle->found[idle->count++] = a;
        a = accounts_next(a);
    } while (a != NULL && idle->count < IDLE_ACCOUNTS_AT_ONCE && !step_is_over(home, 1));
    step_end(home);
    idle->next = a;
    return a == NULL;
}

/* Removes the freed accounts from the shard's caches. */
static void forget_freed(struct shard *shard)
{
    struct plan_cache *cache = &shard->delivery->plans;

    for (size_t i = 0; i < PLAN_CACHE_SLOTS; i++) {
        struct plan *p = cache->last_used[i / PLAN_CACHE_WAYS] == 0 ? NULL : &cache->plans[i];

        if (p != NULL && p->account != NULL && !account_is_in(p->account, ACCOUNTS_ALL))
            p->account = NULL;
    }
    subject_mapping_clear(shard);
    traffic_forget_freed(shard);
}

void idle_accounts_free(struct idle_accounts *idle, struct shard *const *shards, unsigned count)
{
    struct broker *broker = shards[SHARD_HOME]->broker;
    const struct auth *auth = shards[SHARD_HOME]->options->auth;
    bool is_any_local = false;

    /* An account that only had the interest of other nodes is not *local*, and no shard has cached anything about
     * it. */
    for (uint32_t i = 0; i < idle->count; i++)
        is_any_local |= account_is_in(idle->found[i], ACCOUNTS_LOCAL);
    if (is_any_local && auth_is_external(auth))
        auth->authority->sweep(shards[SHARD_HOME]);
    while (idle->count > 0) {
        struct account *a = idle->found[--idle->count];

        if (broker->accounts.readers > 0 || !a->is_idle ||
            (a->load != NULL && a->load->is_needed) || !is_unused(broker, a))
            continue;
        if (has_rules(a)) {
            auth->authority->unload(a);
            continue;
        }
        log_event(LOG_DEBUG, "account.freed", "account=\"%s\"", a->name);
        for (struct route *r = first_route(broker); r != NULL; r = r->next)
            link_forget_account(&r->link, a);
        accounts_free(&broker->accounts, a);
    }
    for (unsigned i = 0; i < count && is_any_local; i++)
        forget_freed(shards[i]);
}
