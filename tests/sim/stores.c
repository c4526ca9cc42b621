#include "tests/sim/stores.h"

#include "node/features/values/exchange.h"
#include "tests/sim/client.h"
#include "tests/sim/node.h"

#include <assert.h>

static const struct store *find_store(const struct sim_node *node, unsigned account)
{
    return store_of(accounts_find(&node->broker.accounts, bytes_of_str(sim_accounts[account])));
}

static const struct subject *find_subject(const struct sim_node *node, unsigned account,
                                          const char *name)
{
    const struct store *store = find_store(node, account);

    return store == NULL ? NULL : subject_find(store, bytes_of_str(name));
}

static uint32_t number_of(const struct entry *e)
{
    struct bytes body = entry_body(e);
    uint64_t number = 0;
    bool is_number = bytes_to_u64(bytes_take_until(&body, ' '), UINT32_MAX, &number);

    assert(is_number);
    return (uint32_t)number;
}

bool stores_have_rules(const struct sim_node *node)
{
    const struct store *store = sim_node_runs(node) ? find_store(node, 0) : NULL;

    return store != NULL && store->digest != 0;
}

bool stores_are_at_rest(const struct sim_node *node)
{
    for (unsigned account = 0; account < SIM_ACCOUNTS; account++) {
        const struct store *store = find_store(node, account);

        if (store == NULL || store->digest == 0)
            continue;
        if (exchange_is_fetching(store) || store->compare_ns != 0)
            return false;
        for (const struct exchange *x = store->exchanges; x != NULL; x = x->next) {
            if (x->is_sending || x->missed_ns != NEVER)
                return false;
        }
        for (uint32_t i = 0; i < store->runs.count; i++) {
            if (store->runs.items[i].known_ns > store->runs.items[i].passed_ns)
                return false;
        }
    }
    return true;
}

uint64_t stores_change(const struct sim_node *node)
{
    const struct store *store = store_of(&node->broker.global);

    return store == NULL ? 0 : store->node->number;
}

uint32_t stores_value(const struct sim_node *node, unsigned account, const char *subject)
{
    const struct subject *s = find_subject(node, account, subject);

    return subject_has_value(s) ? number_of(s->value) : 0;
}

unsigned stores_history(const struct sim_node *node, unsigned account, const char *subject,
                        uint32_t numbers[STORES_KEEP_MAX])
{
    const struct subject *s = find_subject(node, account, subject);
    struct entry_key key = entry_key_behind(0);
    const struct entry *e;
    unsigned count = 0;

    while (s != NULL && (e = entry_after(s->history, IN_HISTORY, key)) != NULL) {
        assert(count < STORES_KEEP_MAX);
        numbers[count++] = number_of(e);
        key = entry_key_of(e);
    }
    return count;
}
