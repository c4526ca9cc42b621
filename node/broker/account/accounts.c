#include "node/broker/account/accounts.h"

#include "node/auth/auth.h"
#include "node/auth/imports.h"

#include <assert.h>
#include <stdlib.h>

static_assert(AUTH_ACCOUNT_NAME_MAX <= ACCOUNT_NAME_MAX, "configured names are valid");
static_assert(AUTH_ACCOUNTS_MAX + ACCOUNTS_REMOTE_MAX <= ACCOUNTS_MAX,
              "configured accounts always have room");

void accounts_init(struct accounts *accounts, const struct lock_callbacks *locks)
{
    *accounts =
        (struct accounts){.lock.callbacks = locks,
                          .last_values = {.due_ns = UINT64_MAX, .presence_due_ns = UINT64_MAX}};
}

void accounts_fini(struct accounts *accounts)
{
    struct account *account = accounts->first;

    while (account != NULL) {
        struct account *next = accounts_next(account);

        last_values_fini(account);
        if (account->work != NULL)
            atomic_load(&account->work_hooks)->free(account);
        if (account->is_owned) {
            account_fini(account);
            free(account);
        }
        account = next;
    }
    accounts_init(accounts, NULL);
}

/* --- lookup ---------------------------------------------------------------------------------- */

static uint32_t bucket_of(struct bytes name)
{
    return bytes_hash(name) % ACCOUNTS_BUCKETS;
}

uint64_t accounts_count_clients(const struct accounts *accounts)
{
    uint64_t count = 0;

    for (const struct account *a = accounts->first; a != NULL; a = accounts_next(a))
        count += atomic_load_explicit(&a->logged_in, memory_order_relaxed);
    return count;
}

struct account *accounts_find(const struct accounts *accounts, struct bytes name)
{
    struct account *account =
        atomic_load_explicit(&accounts->buckets[bucket_of(name)], memory_order_acquire);

    while (account != NULL && !bytes_equal(account_name(account), name))
        account = account->next_in_bucket;
    return account;
}

bool account_name_is_good(struct bytes name)
{
    return name.len > 0 && name.len <= ACCOUNT_NAME_MAX && bytes_is_word(name);
}

/* --- creation -------------------------------------------------------------------------------- */

/* Publishes the account last, so that lookups without a lock only see complete accounts. */
static void add_account(struct accounts *accounts, struct account *account)
{
    _Atomic(struct account *) *bucket = &accounts->buckets[bucket_of(account_name(account))];

    account->index = atomic_load(&accounts->count);
    account->has_cluster = accounts->has_cluster;
    account->leaf_interest.is_kept = accounts->has_leafnodes;
    account->changes = &accounts->changes;
    account->all_last_values = &accounts->last_values;
    account->next_in_bucket = atomic_load_explicit(bucket, memory_order_relaxed);
    atomic_store_explicit(bucket, account, memory_order_release);
    if (accounts->last == NULL)
        accounts->first = account;
    else
        atomic_store_explicit(&accounts->last->next, account, memory_order_release);
    accounts->last = account;
    atomic_fetch_add(&accounts->count, 1);
}

void accounts_adopt(struct accounts *accounts, struct account *account)
{
    add_account(accounts, account);
}

static struct account *account_new(struct bytes name, const struct lock_callbacks *locks)
{
    struct account *account = malloc(sizeof *account);

    if (account == NULL)
        return NULL;
    if (!account_init(account, name, locks)) {
        free(account);
        return NULL;
    }
    account->is_owned = true;
    return account;
}

struct account *accounts_take(struct accounts *accounts, struct bytes name)
{
    struct account *account = accounts_find(accounts, name);

    if (account != NULL || !account_name_is_good(name))
        return account;
    account_lock_write(&accounts->lock);
    account = accounts_find(accounts, name); /* another shard may have created it */
    if (account == NULL && atomic_load(&accounts->count) < ACCOUNTS_MAX) {
        account = account_new(name, accounts->lock.callbacks);
        if (account != NULL)
            add_account(accounts, account);
    }
    account_lock_write_end(&accounts->lock);
    return account;
}

bool account_configure(struct account *account, const struct auth_account *configured)
{
    static const struct auth_account none = {
        .max_connections = -1, .max_subscriptions = -1, .max_payload = -1, .max_leafnodes = -1};

    if (configured == NULL)
        configured = &none;
    account_set_limits(account,
                       &(struct account_limits){.max_connections = configured->max_connections,
                                                .max_subscriptions = configured->max_subscriptions,
                                                .max_payload = configured->max_payload,
                                                .max_leafnodes = configured->max_leafnodes});
    account->has_new_streams = !imports_share_streams(
        configured->imports, (struct imports *)(uintptr_t)atomic_load(&account->imports));
    account_write(account);
    account_count_configured(account, false);
    atomic_store(&account->mappings, configured->mappings);
    atomic_store(&account->imports, configured->imports);
    account_count_configured(account, true);
    account_write_end(account);
    atomic_store(&account->key_rules, configured->key_rules);
    atomic_store(&account->unrouted, configured->unrouted);
    atomic_store(&account->rate_limit, configured->rate_limit);
    account->work_queues =
        configured->work_queues.rule_count == 0 ? NULL : &configured->work_queues;
    return last_values_configure(account, &configured->last_value);
}

/* Passes <has_new_streams> on to the importers of such accounts. False if there were none. */
static bool pass_on_new_streams(struct accounts *accounts)
{
    bool is_passed = false;

    for (struct account *a = accounts->first; a != NULL; a = accounts_next(a)) {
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

/* Clients keep publishing meanwhile, so accounts that stay configured are never reset in between. */
bool accounts_configure(struct accounts *accounts, const struct auth *auth)
{
    bool is_complete = true;

    for (struct account *a = accounts->first; a != NULL; a = accounts_next(a))
        a->is_configured = false;
    for (size_t i = 0; i < auth->account_count; i++) {
        const struct auth_account *configured = &auth->accounts[i];
        struct account *account = accounts_take(accounts, bytes_of_str(configured->name));

        is_complete &= account != NULL;
        if (account == NULL || account->is_loaded)
            continue;
        account->is_configured = true;
        is_complete &= account_configure(account, configured);
    }
    for (struct account *a = accounts->first; a != NULL; a = accounts_next(a)) {
        if (!a->is_configured && !a->is_loaded)
            is_complete &= account_configure(a, NULL);
    }
    accounts->has_new_options = true;
    while (pass_on_new_streams(accounts))
        continue;
    return is_complete;
}

void accounts_join_cluster(struct accounts *accounts)
{
    accounts->has_cluster = true;
    for (struct account *a = accounts->first; a != NULL; a = accounts_next(a)) {
        last_values_set_subscribed(a, false);
        a->has_cluster = true;
        last_values_set_subscribed(a, true);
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
    return atomic_exchange(&accounts->changes.first, NULL);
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
        assert(a->index == count++);
        assert(accounts_find(accounts, account_name(a)) == a);
        assert(!a->is_locked && a->changes == &accounts->changes);
        assert(a->is_listed || !a->has_cluster || !local_interest_has_changed(&a->local_interest));
        interest_check(&a->interest);
        local_interest_check(&a->local_interest);
        leaf_interest_check(&a->leaf_interest);
        last_values_check(a);
        listed += a->is_listed;
    }
    for (struct account *a = atomic_load(&accounts->changes.first); a != NULL; a = a->next_changed)
        listed--;
    assert(listed == 0);
    assert(count == atomic_load(&accounts->count));
}
