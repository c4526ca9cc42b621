#include "tests/sim/stores.h"

#include "node/features/values/exchange.h"
#include "tests/sim/client.h"
#include "tests/sim/node.h"
#include "tests/unit/features/values/store_probe.h"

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

    return store != NULL && store->rules_digest != 0;
}

bool stores_are_at_rest(const struct sim_node *node)
{
    for (unsigned account = 0; account < SIM_ACCOUNTS; account++) {
        const struct store *store = find_store(node, account);

        if (store == NULL || store->rules_digest == 0)
            continue;
        if (exchange_is_fetching(store))
            return false;
        for (const struct exchange *x = store->exchanges; x != NULL; x = x->next) {
            if (x->is_sending)
                return false;
        }
        for (uint32_t i = 0; i < store->sequences.count; i++) {
            if (store->sequences.items[i].known_ns > store->sequences.items[i].settled_ns)
                return false;
        }
    }
    return true;
}

struct stores_figures stores_figures(const struct sim_node *node)
{
    struct stores_figures f = {0};

    for (const struct store *s = find_store(node, 0)->node->stores; s != NULL; s = s->next) {
        f.bytes += s->figures.bytes + s->tombstone_bytes;
        f.history += s->figures.history;
        f.evicted += s->figures.evicted;
        f.refused += s->figures.refused;
        f.account_count = max_of(f.account_count, s->used.count);
        f.account_bytes = max_of(f.account_bytes, s->figures.bytes);
        for (const struct rule *rule = s->rules; rule != NULL; rule = rule->next) {
            f.rule_count = max_of(f.rule_count, rule->sets[MESSAGES].used.count);
            f.rule_bytes = max_of(f.rule_bytes, rule->sets[MESSAGES].used.bytes);
        }
    }
    return f;
}

void stores_check(const struct sim_node *node)
{
    if (!stores_have_rules(node))
        return;
    for (const struct store *s = find_store(node, 0)->node->stores; s != NULL; s = s->next)
        probe_check(s->account);
    assert(stores_figures(node).bytes == probe_node_bytes(&node->broker.global));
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
                        uint32_t numbers[STORES_HISTORY_MAX])
{
    const struct subject *s = find_subject(node, account, subject);
    struct entry_key key = entry_key_behind(0);
    const struct entry *e;
    unsigned count = 0;

    while (s != NULL && (e = entry_after(s->history, IN_HISTORY, key)) != NULL) {
        assert(count < STORES_HISTORY_MAX);
        numbers[count++] = number_of(e);
        key = entry_key_of(e);
    }
    return count;
}

bool stores_history_is_torn(const struct sim_node *node, unsigned account, const char *subject)
{
    const struct subject *s = find_subject(node, account, subject);
    const struct entry *oldest =
        s == NULL ? NULL : entry_after(s->history, IN_HISTORY, entry_key_behind(0));

    for (const struct tombstone *m = oldest == NULL ? NULL : s->tombstones; m != NULL;
         m = m->next) {
        const struct sequence *sequence =
            sequences_find(&find_store(node, account)->sequences, m->sequence_id);

        if (m->time_ns > oldest->time_ns && sequence != NULL &&
            sequence->complete_ns < sequence->settled_ns)
            return true;
    }
    return false;
}

void stores_visit(const struct sim_node *node, const char *account,
                  void (*visit)(struct bytes subject))
{
    const struct store *store =
        store_of(accounts_find(&node->broker.accounts, bytes_of_str(account)));
    struct subject_key key = {0};

    for (const struct subject *s; (s = subject_next(store, &key)) != NULL;)
        visit(subject_name(s));
}

uint64_t stores_count_values(const struct account *account)
{
    return store_of(account)->figures.values;
}
