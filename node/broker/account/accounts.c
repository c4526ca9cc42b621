#include "node/broker/account/accounts.h"

#include "lib/base/minmax.h"
#include "lib/nats/subject.h"
#include "node/auth/auth.h"
#include "node/broker/account/subscription.h"
#include "node/broker/account/tenant_table.h"
#include "node/config/imports.h"

#include <assert.h>
#include <stdlib.h>

static_assert(AUTH_ACCOUNT_NAME_MAX <= ACCOUNT_NAME_MAX, "configured names are valid");
static_assert(AUTH_ACCOUNTS_MAX <= ACCOUNTS_MAX / 4, "configured accounts always have room");

void accounts_init(struct accounts *accounts, const struct lock_callbacks *locks)
{
    *accounts = (struct accounts){.lock.callbacks = locks,
                                  .count_max = ACCOUNTS_MAX,
                                  .local_count = 1,
                                  .pages = {&accounts->first_page}};
}

/* Ends the store's subscriptions, and lets each module free its state of the account. */
static void free_stores(struct account *account)
{
    account_set_stored(account, NULL, 0);
    if (account->load != NULL)
        table_fini(&account->load->peers);
    MODULES_WITH (entry, account_freed) {
        if (account->states[entry - modules] != NULL)
            entry->module->account_freed(account->states[entry - modules]);
    }
}

void accounts_fini(struct accounts *accounts)
{
    for (uint32_t i = 0; i < accounts->count; i++) {
        struct account *account = accounts_at(accounts, i);

        free_stores(account);
        if (account->is_owned) {
            account_fini(account);
            free(account);
        }
    }
    for (size_t i = 1; i < ACCOUNTS_MAX / ACCOUNTS_PER_PAGE; i++)
        free(accounts->pages[i]);
    free(accounts->more_buckets);
    accounts_init(accounts, NULL);
}

/* --- lookup ---------------------------------------------------------------------------------- */

struct account *accounts_next_in(const struct account *account, enum account_set set)
{
    const struct accounts *accounts = account->all;

    for (uint32_t i = account->index + 1; i < atomic_load(&accounts->count); i = (i | 63) + 1) {
        const struct account_page *page = accounts->pages[i / ACCOUNTS_PER_PAGE];
        uint64_t bits = atomic_load(&page->sets[set][i % ACCOUNTS_PER_PAGE / 64]) >> i % 64;

        if (bits != 0)
            return accounts_at(accounts, i + (uint32_t)__builtin_ctzll(bits));
    }
    return NULL;
}

uint64_t accounts_count_clients(const struct accounts *accounts)
{
    uint64_t count = 0;

    for (const struct account *a = accounts->first; a != NULL; a = accounts_next_local(a))
        count += atomic_load_explicit(&a->logged_in, memory_order_relaxed);
    return count;
}

static struct account *find_in_bucket(struct account *account, struct bytes name)
{
    while (account != NULL && !bytes_equal(account_name(account), name))
        account = account->next_in_bucket;
    return account;
}

/* Each account has its bucket for good, so no table is ever rebuilt under a reader. */
struct account *accounts_find(const struct accounts *accounts, struct bytes name)
{
    uint32_t hash = bytes_hash(name);
    struct account *account = find_in_bucket(accounts->buckets[hash % ACCOUNTS_BUCKETS], name);

    if (account != NULL || accounts->more_buckets == NULL)
        return account;
    return find_in_bucket(accounts->more_buckets[hash % ACCOUNTS_MORE_BUCKETS], name);
}

bool account_name_is_good(struct bytes name)
{
    return name.len > 0 && name.len <= ACCOUNT_NAME_MAX && bytes_is_word(name);
}

/* --- creation -------------------------------------------------------------------------------- */

static _Atomic uint64_t *word_of(const struct account *account, enum account_set set)
{
    return &account->all->pages[account->index / ACCOUNTS_PER_PAGE]
                ->sets[set][account->index % ACCOUNTS_PER_PAGE / 64];
}

static void join_set(struct account *account, enum account_set set)
{
    if (set == ACCOUNTS_LOCAL && account->local_index == 0)
        account->local_index = account->all->local_count++;
    if ((atomic_fetch_or(&account->sets, (uint8_t)(1u << set)) >> set & 1) == 0)
        account->all->sizes[set]++;
    atomic_fetch_or(word_of(account, set), UINT64_C(1) << account->index % 64);
}

void account_add_to(struct account *account, enum account_set set)
{
    if (account->all == NULL || account_is_in(account, set))
        return;
    if (set == ACCOUNTS_LOCAL)
        account_lock_write(&account->all->lock);
    join_set(account, set);
    if (set == ACCOUNTS_LOCAL)
        account_lock_write_end(&account->all->lock);
}

static _Atomic(struct account *) *bucket_of(const struct account *account)
{
    uint32_t hash = bytes_hash(account_name(account));

    return account->index < ACCOUNTS_PER_PAGE
               ? &account->all->buckets[hash % ACCOUNTS_BUCKETS]
               : &account->all->more_buckets[hash % ACCOUNTS_MORE_BUCKETS];
}

/* Gives the account the next index, whose page must exist. Walks and lookups take no lock, so the account must be
 * complete before <count> and its bucket reveal it. */
static void publish_account(struct accounts *accounts, struct account *account)
{
    account->all = accounts;
    account->index = atomic_load(&accounts->count);
    account->has_cluster = accounts->has_cluster;
    account->leaf_interest.is_kept = accounts->has_leafnodes;
    account->next_in_bucket = atomic_load(bucket_of(account));
    accounts->pages[account->index / ACCOUNTS_PER_PAGE]->items[account->index % ACCOUNTS_PER_PAGE] =
        account;
    atomic_fetch_add(&accounts->count, 1);
    atomic_store(bucket_of(account), account);
}

void accounts_adopt(struct accounts *accounts, struct account *account)
{
    if (accounts->first == NULL)
        accounts->first = account;
    publish_account(accounts, account);
    join_set(account, ACCOUNTS_LOCAL);
    join_set(account, ACCOUNTS_TROUBLED);
}

/* Adds a page if needed. NULL at the limit, or when out of memory. */
static struct account *create_account(struct accounts *accounts, struct bytes name)
{
    struct account_page **page;
    struct account *account;

    if (accounts->count >= accounts->count_max)
        return NULL;
    page = &accounts->pages[accounts->count / ACCOUNTS_PER_PAGE];
    if (*page == NULL && accounts->more_buckets == NULL)
        accounts->more_buckets = calloc(ACCOUNTS_MORE_BUCKETS, sizeof *accounts->more_buckets);
    if (*page == NULL && accounts->more_buckets != NULL)
        *page = calloc(1, sizeof **page);
    account = *page == NULL ? NULL : malloc(sizeof *account);
    if (account == NULL || !account_init(account, name, accounts->lock.callbacks)) {
        free(account);
        return NULL;
    }
    account->is_owned = true;
    publish_account(accounts, account);
    return account;
}

struct account *accounts_take(struct accounts *accounts, struct bytes name)
{
    struct account *account = accounts_find(accounts, name);

    if (account == NULL && account_name_is_good(name)) {
        account_lock_write(&accounts->lock);
        account = accounts_find(accounts, name); /* another shard may have created it */
        if (account == NULL)
            account = create_account(accounts, name);
        account_lock_write_end(&accounts->lock);
    }
    return account;
}

/* --- configuration --------------------------------------------------------------------------- */

static void end_stored(struct account *account, struct subscription **subs)
{
    for (struct subscription **at = subs; at != NULL && *at != NULL; at++) {
        account_unsubscribe(account, *at);
        subscription_free(*at);
    }
    free(subs);
}

bool account_set_stored(struct account *account, const struct bytes *patterns, uint32_t count)
{
    struct subscription **subs =
        count == 0 ? NULL : calloc(count + 1, sizeof(struct subscription *));
    bool has_last_values = false;

    if (count > 0 && subs == NULL)
        return false;
    for (uint32_t i = 0; i < count; i++) {
        struct subscription *sub = subscription_new(
            account->all->store_peer, &(struct subscription_request){.pattern = patterns[i]});

        if (sub == NULL || account_subscribe(account, sub) != STATUS_OK) {
            subscription_free(sub);
            end_stored(account, subs);
            return false;
        }
        subs[i] = sub;
        has_last_values |=
            !interest_is_for_retained(patterns[i]) && !subject_is_revocation(patterns[i]);
    }
    end_stored(account, account->stored);
    account->stored = subs;
    account->has_last_values = has_last_values;
    return true;
}

static const struct last_value_option *history_rules_of(const struct auth_account *configured)
{
    for (uint32_t i = 0; i < configured->last_value.rule_count; i++) {
        if (configured->last_value.rules[i].history_max > 1)
            return configured->shared_last_value != NULL ? configured->shared_last_value
                                                         : &configured->last_value;
    }
    return NULL;
}

bool account_configure(struct account *account, const struct auth_account *configured)
{
    static const struct auth_account none = {
        .max_connections = -1, .max_subscriptions = -1, .max_payload = -1, .max_leafnodes = -1};
    bool has_clients =
        configured != NULL || (account->all != NULL && account == account->all->first);

    if (configured == NULL)
        configured = &none;
    else
        account_make_local(account);
    atomic_store(&account->max_connections, configured->max_connections);
    atomic_store(&account->max_subscriptions, configured->max_subscriptions);
    atomic_store(&account->max_payload, configured->max_payload);
    atomic_store(&account->max_leafnodes, configured->max_leafnodes);
    account->has_new_streams = !imports_share_streams(
        configured->imports, (struct imports *)(uintptr_t)atomic_load(&account->imports));
    account_write(account);
    account_count_configured(account, false);
    atomic_store(&account->mappings, configured->mappings);
    atomic_store(&account->imports, configured->imports);
    account_count_configured(account, true);
    account_write_end(account);
    atomic_store(&account->key_rules, configured->key_rules);
    atomic_store(&account->history_rules, history_rules_of(configured));
    atomic_store(&account->unrouted, configured->unrouted);
    atomic_store(&account->rate_limit, configured->rate_limit);
    if (configured->tenant_rules != nullptr && account->tenants == nullptr)
        account->tenants = tenant_table_new();
    account->tenant_rules = account->tenants == nullptr ? nullptr : configured->tenant_rules;
    account->configured = configured;
    return (store_callbacks == NULL || account->all == NULL ||
            store_callbacks->configure(account->all->store_state, &account->all->store_settings,
                                       account, configured, has_clients)) &&
           account->tenant_rules == configured->tenant_rules;
}

/* If the stream imports of an account have changed, the chains of imports through it have changed, too. So this sets
 * <has_new_streams> in its importers. Returns whether it has set any. */
static bool pass_on_new_streams(struct accounts *accounts)
{
    bool is_passed = false;

    for (struct account *a = accounts->first; a != NULL; a = accounts_next_local(a)) {
        const struct imports *imports = atomic_load(&a->imports);
        size_t count = imports == NULL ? 0 : imports->of[IMPORT_STREAM].count;

        for (size_t i = 0; i < count && !a->has_new_streams; i++) {
            const struct account *exporter =
                accounts_find(accounts, bytes_of_str(imports->of[IMPORT_STREAM].items[i].account));

            a->has_new_streams = exporter != NULL && exporter->has_new_streams;
            is_passed |= a->has_new_streams;
        }
    }
    return is_passed;
}

/* Derives <imports_to_history> of each account from that of its exporters. Returns whether any has changed. Accounts
 * that an authority loads need none, because they all have the same rules. */
static bool update_imports_to_history(struct accounts *accounts)
{
    bool has_changed = false;

    for (struct account *a = accounts->first; a != nullptr; a = accounts_next_local(a)) {
        const struct imports *imports = atomic_load(&a->imports);
        size_t count = imports == nullptr ? 0 : imports->of[IMPORT_SERVICE].count;
        uint64_t nearest = IMPORT_HOPS_MAX + 1;

        for (size_t i = 0; i < count; i++) {
            const struct account *exporter =
                accounts_find(accounts, bytes_of_str(imports->of[IMPORT_SERVICE].items[i].account));

            if (exporter != nullptr && exporter->history_rules != nullptr)
                nearest = 1;
            else if (exporter != nullptr && exporter->imports_to_history > 0)
                nearest = min_of(nearest, exporter->imports_to_history + 1U);
        }
        if (nearest > IMPORT_HOPS_MAX)
            nearest = 0;
        has_changed |= atomic_exchange(&a->imports_to_history, (uint8_t)nearest) != nearest;
    }
    return has_changed;
}

/* Clients keep publishing meanwhile, so accounts that stay configured are never reset in between. */
bool accounts_configure(struct accounts *accounts, const struct auth *auth)
{
    bool is_complete = true;

    for (struct account *a = accounts->first; a != NULL; a = accounts_next_local(a))
        a->is_configured = false;
    for (size_t i = 0; i < auth->account_count; i++) {
        const struct auth_account *configured = &auth->accounts[i];
        struct account *account = accounts_take(accounts, bytes_of_str(configured->name));

        is_complete &= account != NULL;
        if (account == NULL || account->load != NULL)
            continue;
        account->is_configured = true;
        is_complete &= account_configure(account, configured);
    }
    for (struct account *a = accounts->first; a != NULL; a = accounts_next_local(a)) {
        if (!a->is_configured && a->load == NULL)
            is_complete &= account_configure(a, NULL);
    }
    accounts->has_new_options = true;
    /* Each pass reaches at least one account further, and no chain is longer than that. */
    for (int hops = 0; hops < IMPORT_HOPS_MAX && pass_on_new_streams(accounts); hops++)
        continue;
    for (int hops = 0; hops <= IMPORT_HOPS_MAX && update_imports_to_history(accounts); hops++)
        continue;
    return is_complete;
}

/* The store's subscriptions were made before local_interest was maintained. They are made again, so that other nodes
 * learn of them. */
void accounts_join_cluster(struct accounts *accounts)
{
    accounts->has_cluster = true;
    for (struct account *a = accounts->first; a != NULL; a = accounts_next(a)) {
        bool has_store = a->stored != NULL;

        account_set_stored(a, NULL, 0);
        a->has_cluster = true;
        if (has_store)
            account_configure(a, a->configured);
    }
}

/* --- changes --------------------------------------------------------------------------------- */

void accounts_lock_several(struct accounts *accounts)
{
    account_lock_write(&accounts->lock);
}

void accounts_lock_too(struct accounts *accounts, struct account *account)
{
    if (account->is_locked)
        return;
    account_write(account);
    account->is_locked = true;
    account->next_locked = accounts->locked;
    accounts->locked = account;
}

void accounts_unlock_several(struct accounts *accounts)
{
    for (struct account *a = accounts->locked; a != NULL; a = a->next_locked) {
        a->is_locked = false;
        account_write_end(a);
    }
    accounts->locked = NULL;
    account_lock_write_end(&accounts->lock);
}

struct account *accounts_take_changed(struct accounts *accounts)
{
    return atomic_exchange(&accounts->changed, NULL);
}

struct account *account_unlist(struct account *account)
{
    account->is_listed = false;
    return account->next_changed;
}

void accounts_check(const struct accounts *accounts)
{
    uint32_t count = 0;
    uint32_t listed = 0;

    for (struct account *a = accounts->first; a != NULL; a = accounts_next(a)) {
        assert(accounts_at(accounts, a->index) == a);
        count++;
        assert(accounts_find(accounts, account_name(a)) == a);
        assert(!a->is_locked && a->all == accounts);
        assert(a->is_listed || !a->has_cluster || !local_interest_has_changed(&a->local_interest));
        interest_check(&a->interest);
        local_interest_check(&a->local_interest);
        leaf_interest_check(&a->leaf_interest);
        assert(account_is_in(a, ACCOUNTS_LOCAL) || a->connections + a->leafnodes == 0);
        listed += a->is_listed;
    }
    for (struct account *a = atomic_load(&accounts->changed); a != NULL; a = a->next_changed)
        listed--;
    assert(listed == 0);
    assert(count == atomic_load(&accounts->count));
}
