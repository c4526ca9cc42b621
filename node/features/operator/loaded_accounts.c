#include "node/features/operator/loaded_accounts.h"

#include "lib/base/log.h"
#include "node/features/operator/account_links.h"
#include "node/features/operator/claims/operator.h"
#include "node/features/operator/claims/user_claims.h"
#include "node/features/operator/operator_state.h"
#include "node/features/operator/resolver/resolver.h"

#include <stdlib.h>

/* An exporter may have thousands of importers. One turn links only so many of their imports again. */
#define IMPORTS_PER_TURN 512
/* Linking any account costs about as much as so many imports. */
#define IMPORTS_LIKE_AN_ACCOUNT 3

static const char no_room[] = "the node has no room for the account";

#define FETCH_AGAIN_NS CLOCK_NS_PER_SEC
/* Check an expiry at least this often, since somebody may set the wall clock. */
#define EXPIRY_CHECK_SECONDS 3600

/* --- entries ---------------------------------------------------------------------------------- */

static bool has_key(const void *item, const void *key)
{
    return strcmp(((const struct loaded_account *)item)->key, key) == 0;
}

struct loaded_account *loaded_accounts_find(const struct loaded_accounts *all, const char *key)
{
    return table_find(&all->by_key, bytes_hash(bytes_of_str(key)), has_key, key);
}

bool loaded_accounts_is_loading(const struct shard *home, const char *key)
{
    const struct loaded_account *entry = loaded_accounts_find(loaded_accounts_of(home), key);

    if (entry == NULL || entry->claims == NULL)
        return entry != NULL && entry->is_fetching;
    return (entry->is_changed || entry->awaits_exporters) && entry->current == NULL;
}

static bool is_flawed(const struct account_claims *claims)
{
    return claims != NULL && claims->flaw != NULL;
}

static void send_task(struct loaded_accounts *all)
{
    if (!all->is_task_sent)
        task_send(all->home, &all->task, SHARD_HOME);
    all->is_task_sent = true;
}

/* Removes an entry without references and without an account. on_changes_due() frees it later, so the callers' pointers
 * stay valid. */
void loaded_accounts_unref(struct loaded_account *entry)
{
    struct loaded_accounts *all = entry->all;

    if (--entry->refs > 0 || entry->account != NULL)
        return;
    timers_cancel(shard_view(all->home).timers, &entry->deadline.timer);
    table_remove(&all->by_key, bytes_hash(bytes_of_str(entry->key)), entry);
    entry->next_changed = all->removed;
    all->removed = entry;
    send_task(all);
}

static void free_removed(struct loaded_accounts *all)
{
    for (struct loaded_account *next; all->removed != NULL; all->removed = next) {
        next = all->removed->next_changed;
        free(all->removed);
    }
}

static void call_waiters(struct loaded_account *entry, enum status failure, const char *reason)
{
    while (entry->waiters != NULL) {
        struct account_waiter *waiter = entry->waiters;

        entry->waiters = waiter->next;
        waiter->done(waiter, entry, failure, reason);
        loaded_accounts_unref(entry);
    }
}

/* --- applying changes ------------------------------------------------------------------------- */

void loaded_accounts_change(struct loaded_account *entry)
{
    struct loaded_accounts *all = entry->all;

    if (entry->is_changed)
        return;
    entry->refs++;
    entry->is_changed = true;
    entry->next_changed = all->changed;
    all->changed = entry;
    send_task(all);
}

/* An account without claims keeps its limits and mappings, because its clients publish until they are closed. */
static void configure_account(struct loaded_account *entry)
{
    bool is_complete;

    entry->retired = entry->linked;
    is_complete =
        account_links_make(entry, entry->claims != NULL ? entry->claims : entry->retired.claims);
    if (entry->is_removed) {
        entry->linked.account.last_value.rule_count = 0;
        entry->linked.account.last_value.retains_nothing = true;
        memset(entry->linked.account.of_modules, 0, sizeof entry->linked.account.of_modules);
    }
    if (!account_apply(entry->all->home, &entry->load, &entry->linked.account) || !is_complete)
        log_ratelimited(LOG_ERROR, "account.incomplete", "account=%s reason=\"out of memory\"",
                        entry->key);
    if (entry->load.has_new_streams)
        account_links_pass_on_streams(entry);
    if (!entry->awaits_exporters || entry->current != NULL) {
        entry->load.label = entry->claims == NULL ? NULL : entry->claims->name;
        entry->current = entry->claims;
    }
}

static void finish_change(struct loaded_account *entry)
{
    linked_account_fini(&entry->retired);
    if (entry->claims == NULL ? !entry->is_fetching : !entry->awaits_exporters)
        call_waiters(entry, STATUS_NOT_AUTHORIZED, "the account has ended");
    loaded_accounts_unref(entry);
}

/* Takes the next entry from the list of changed ones; *link is the cursor. Once the budget <imports_left> is used up,
 * accounts whose own token is unchanged stay in the list for a later turn. One with <passes_new_streams> cannot wait,
 * because its subscriptions point into imports that this call of apply_changes() frees. */
static struct loaded_account *take_changed(struct loaded_account ***link, int64_t *imports_left)
{
    for (struct loaded_account *entry; (entry = **link) != NULL; *link = &entry->next_changed) {
        bool may_wait = entry->claims != NULL && entry->claims == entry->linked.claims &&
                        !entry->passes_new_streams;

        if (may_wait && *imports_left <= 0)
            continue;
        if (may_wait)
            *imports_left -= (int64_t)entry->claims->import_count + IMPORTS_LIKE_AN_ACCOUNT;
        **link = entry->next_changed;
        return entry;
    }
    return NULL;
}

/* Configures the changed accounts, lets all shards check their connections, and then resumes the waiting logins.
 * accounts_renew() visits each shard between two of its turns, so afterwards no shard uses the old claims. */
static void apply_changes(struct loaded_accounts *all, int64_t imports_left)
{
    struct loaded_account *first = NULL;
    struct loaded_account **link = &all->changed;
    struct account_load *loads = NULL;

    for (struct loaded_account *entry; (entry = take_changed(&link, &imports_left)) != NULL;) {
        bool did_pass = entry->passes_new_streams;

        entry->next_applied = first;
        first = entry;
        if (entry->claims != NULL || entry->linked.claims != NULL) {
            configure_account(entry);
            entry->load.next = loads;
            loads = &entry->load;
        }
        /* Start over: importers that were skipped can no longer wait. */
        if (entry->passes_new_streams && !did_pass)
            link = &all->changed;
    }
    if (all->changed != NULL)
        send_task(all);
    for (struct loaded_account *entry = first; entry != NULL; entry = entry->next_applied) {
        entry->load.has_new_streams |= entry->passes_new_streams;
        entry->is_changed = entry->passes_new_streams = false;
    }
    accounts_renew(all->home, loads);
    for (struct loaded_account *next; first != NULL; first = next) {
        next = first->next_applied;
        finish_change(first);
    }
}

static void on_changes_due(struct task *task, struct shard *home)
{
    struct loaded_accounts *all = loaded_accounts_of(home);

    (void)task;
    all->is_task_sent = false;
    apply_changes(all, IMPORTS_PER_TURN);
    free_removed(all);
}

/* --- tokens ----------------------------------------------------------------------------------- */

/* A node with an empty directory needs a system account to ask other servers for tokens. So until it has the real
 * token, the account has no limits, and accepts the users that its own key has signed. nats-server does the same. */
static struct account_claims *new_provisional(const struct loaded_account *entry)
{
    const struct auth *auth = shard_view(entry->all->home).options->auth;
    enum resolver_type type = trust_of(auth)->resolver.type;
    struct account_claims *claims;
    json_t *json;

    if (entry->account != NULL || !auth_is_system_account(auth, entry->key) ||
        (type != RESOLVER_FULL && type != RESOLVER_CACHE))
        return NULL;
    /* The array owns the two values that the claims need: [any trusted key as the issuer, {the account's key:
     * true}]. */
    json = json_pack("[s{sb}]", json_object_iter_key(json_object_iter(trust_of(auth)->keys)),
                     entry->key, true);
    claims = json == NULL ? NULL : malloc(sizeof *claims);
    if (claims == NULL) {
        json_decref(json);
        return NULL;
    }
    *claims = (struct account_claims){.references = 1,
                                      .token = "",
                                      .name = "",
                                      .id = "",
                                      .json = json,
                                      .issuer = json_string_value(json_array_get(json, 0)),
                                      .signers = json_incref(json_array_get(json, 1)),
                                      .account = auth_account_without_limits("")};
    claims->key = claims->account.name = json_object_iter_key(json_object_iter(claims->signers));
    return claims;
}

/* Also true for provisional claims, whose token is empty. */
static bool lacks_token(const struct loaded_account *entry)
{
    return entry->claims == NULL || entry->claims->token[0] == '\0';
}

static void set_deadline(struct loaded_account *entry)
{
    struct shard *home = entry->all->home;
    uint64_t wall_ns = shard_wall_ns(home);
    uint64_t wait_ns = FETCH_AGAIN_NS;

    timers_cancel(shard_view(home).timers, &entry->deadline.timer);
    if (lacks_token(entry) ? !entry->is_pinned : entry->claims->expires_s <= 0)
        return;
    if (!lacks_token(entry)) {
        int64_t left_s = entry->claims->expires_s - (int64_t)(wall_ns / CLOCK_NS_PER_SEC);

        left_s = left_s < 0 ? 0 : left_s < EXPIRY_CHECK_SECONDS ? left_s : EXPIRY_CHECK_SECONDS;
        wait_ns = (uint64_t)(left_s + 1) * CLOCK_NS_PER_SEC - wall_ns % CLOCK_NS_PER_SEC;
    }
    timers_set(shard_view(home).timers, &entry->deadline.timer, shard_view(home).now_ns + wait_ns);
}

/* Has the connections checked that the auth callout in the old <claims> may have admitted to other accounts. */
static void change_callout_targets(struct loaded_accounts *all, const struct account_claims *claims)
{
    const struct callout_rules *rules =
        callout_rules_of(shard_view(all->home).options->auth, claims);
    struct loaded_account *entry;

    for (uint32_t at = 0; rules != nullptr && (entry = table_next(&all->by_key, &at)) != nullptr;) {
        if (entry->claims != nullptr && callout_allows_account(rules, entry->key))
            loaded_accounts_change(entry);
    }
}

/* Gives the account other <claims>, or none. <is_withdrawn> means that a reload has removed it from
 * resolver_preload. Its clients are then closed as not authorized, instead of as expired.
 *   STATUS_ACCOUNT_EXPIRED, STATUS_NODE_FULL  it cannot have these claims */
static enum status set_claims(struct loaded_account *entry, struct account_claims *claims,
                              bool is_withdrawn)
{
    struct account_claims *before = entry->claims;
    enum status st = STATUS_OK;

    entry->refs++;
    if (claims != NULL && !account_claims_are_current(claims, loaded_account_now_s(entry))) {
        st = STATUS_ACCOUNT_EXPIRED;
    } else if (claims != NULL && entry->account == NULL) {
        entry->account = account_load(entry->all->home, entry->key, &entry->load);
        entry->all->is_full = entry->account == NULL;
        if (entry->account == NULL) {
            st = STATUS_NODE_FULL;
            log_ratelimited(LOG_ERROR, "account.refused", "account=%s reason=\"%s\"", entry->key,
                            no_room);
        } else {
            account_view(entry->account).states[operator_slot] = entry;
        }
    }
    claims = claims == NULL || st != STATUS_OK ? NULL : account_claims_ref(claims);
    if (claims == NULL && entry->claims != NULL && entry->account != NULL)
        entry->ending = is_withdrawn ? STATUS_NOT_AUTHORIZED : STATUS_ACCOUNT_EXPIRED;
    /* A failed fetch must cause no further work, since anybody can trigger one. */
    if (claims != NULL || before != NULL)
        loaded_accounts_change(entry);
    entry->all->flawed_count += is_flawed(claims) - is_flawed(before);
    entry->claims = claims;
    entry->is_removed &= claims == NULL;
    set_deadline(entry);
    account_links_note_claims(entry, before);
    if (before != nullptr)
        change_callout_targets(entry->all, before);
    account_claims_unref(before);
    loaded_accounts_unref(entry);
    return st;
}

static void fetch(struct loaded_account *entry, uint64_t network)
{
    if (!lacks_token(entry) || entry->is_fetching)
        return;
    entry->is_fetching = resolver_fetch(entry->all->resolver, entry->key, network);
    if (entry->is_fetching)
        entry->refs++;
}

/* Anybody can sign a user token that names an account's public key, and an account stays once it is created. So a login
 * creates one only if a key of that account has signed the user's token. */
static bool may_create(const struct loaded_account *entry, const struct account_claims *claims)
{
    for (const struct account_waiter *w = entry->waiters; w != NULL; w = w->next) {
        if (user_claims_is_signer(claims, w->issuer))
            return true;
    }
    return entry->is_needed;
}

static void on_fetched(void *all, const char *key, struct account_claims *claims,
                       enum status failure, const char *reason)
{
    struct loaded_account *entry = loaded_accounts_find(all, key);

    entry->is_fetching = false;
    if (claims != NULL && entry->account == NULL && !may_create(entry, claims)) {
        call_waiters(entry, STATUS_NOT_AUTHORIZED,
                     "the issuer is not a signing key of the account");
    } else if (claims != NULL ? lacks_token(entry) : entry->claims == NULL) {
        struct account_claims *provisional = claims == NULL ? new_provisional(entry) : NULL;
        enum status st = set_claims(entry, claims != NULL ? claims : provisional, false);

        account_claims_unref(provisional);
        if (st == STATUS_NODE_FULL)
            call_waiters(entry, st, no_room);
        else if (st == STATUS_ACCOUNT_EXPIRED) {
            call_waiters(entry, STATUS_NOT_AUTHORIZED,
                         "the account's token has expired, or is not valid yet");
        } else if (entry->claims == NULL) {
            call_waiters(entry, failure, reason);
        }
    }
    loaded_accounts_unref(entry);
}

/* Applies a new token at once. The resolver answers a push only afterwards, so its sender can rely on the change. */
static void on_changed(void *all, struct account_claims *claims)
{
    struct loaded_account *entry = loaded_accounts_find(all, claims->key);

    if (entry != NULL &&
        (entry->claims == NULL || strcmp(entry->claims->token, claims->token) != 0))
        set_claims(entry, claims, false);
    apply_changes(all, IMPORTS_PER_TURN);
}

/* Takes the claims away, and also the last values and work queues. An account that has only expired keeps those. */
static void on_removed(void *all, const char *key, bool is_deleted)
{
    struct loaded_account *entry = loaded_accounts_find(all, key);

    if (entry != NULL) {
        entry->is_removed = true;
        if (entry->account != NULL)
            loaded_accounts_change(entry);
        set_claims(entry, NULL, !is_deleted);
    }
    apply_changes(all, IMPORTS_PER_TURN);
}

static bool is_in_use(void *all, const char *key)
{
    return loaded_accounts_find(all, key) != NULL;
}

static void on_deadline(struct deadline *deadline, uint64_t now_ns)
{
    struct loaded_account *entry = (struct loaded_account *)deadline;

    (void)now_ns;
    if (entry->claims != NULL &&
        !account_claims_are_current(entry->claims, loaded_account_now_s(entry))) {
        log_event(LOG_INFO, "account.expired", "account=%s", entry->key);
        set_claims(entry, NULL, false);
        return;
    }
    set_deadline(entry);
    fetch(entry, 0);
}

static struct loaded_account *ref_and_fetch(struct loaded_accounts *all, const char *key,
                                            uint64_t network)
{
    struct loaded_account *entry = loaded_accounts_find(all, key);

    if (entry == NULL) {
        entry = strlen(key) == NKEY_TEXT_LEN ? calloc(1, sizeof *entry) : NULL;
        if (entry == NULL || !table_add(&all->by_key, bytes_hash(bytes_of_str(key)), entry)) {
            free(entry);
            return NULL;
        }
        entry->all = all;
        entry->deadline.act = on_deadline;
        memcpy(entry->key, key, NKEY_TEXT_LEN);
    }
    entry->refs++;
    fetch(entry, network);
    if (entry->claims != NULL || entry->is_fetching)
        return entry;
    loaded_accounts_unref(entry);
    return NULL;
}

struct loaded_account *loaded_accounts_ref(struct loaded_accounts *all, const char *key,
                                           uint64_t network)
{
    struct loaded_account *entry = ref_and_fetch(all, key, network);

    if (entry != NULL)
        entry->is_needed = true;
    return entry;
}

void loaded_accounts_load(struct shard *home, const char *key)
{
    struct loaded_account *entry =
        loaded_accounts_ref(loaded_accounts_of(home), key, RESOLVER_BACKGROUND);

    if (entry != NULL)
        loaded_accounts_unref(entry);
}

bool loaded_accounts_need(struct loaded_accounts *all, const char *key, uint64_t network,
                          struct account_waiter *waiter)
{
    struct loaded_account *entry = ref_and_fetch(all, key, network);

    if (entry == NULL)
        return false;
    waiter->next = entry->waiters;
    entry->waiters = waiter;
    if (entry->claims != NULL && !entry->is_changed && !entry->awaits_exporters)
        call_waiters(entry, STATUS_OK, NULL);
    return true;
}

/* --- start, reload and end -------------------------------------------------------------------- */

static void pin(struct loaded_accounts *all, const char *key)
{
    struct loaded_account *entry = loaded_accounts_ref(all, key, 0);

    if (entry != NULL && entry->is_pinned)
        loaded_accounts_unref(entry);
    else if (entry != NULL)
        entry->is_pinned = true;
}

/* Loads the accounts that the node itself needs, even if no login asks for them. */
static void pin_configured(struct loaded_accounts *all)
{
    const struct options *options = shard_view(all->home).options;

    if (options->auth->system_account != NULL)
        pin(all, options->auth->system_account);
    for (size_t i = 0; i < options->leaf_remote_count; i++)
        pin(all, options->leaf_remotes[i].account);
}

/* The task is a member of struct loaded_accounts, so there is nothing to free when the node discards it. */
static void keep_task(struct task *task)
{
    (void)task;
}

bool loaded_accounts_open(struct shard *home)
{
    struct loaded_accounts *all = loaded_accounts_of(home);
    struct resolver_listener listener = {.arg = all,
                                         .fetched = on_fetched,
                                         .changed = on_changed,
                                         .removed = on_removed,
                                         .is_in_use = is_in_use};

    if (!auth_is_external(shard_view(home).options->auth))
        return true;
    *all = (struct loaded_accounts){.home = home,
                                    .task = {.done = on_changes_due, .discard = keep_task}};
    all->resolver = resolver_open(home, &listener);
    if (all->resolver == NULL)
        return false;
    pin_configured(all);
    return true;
}

void loaded_accounts_reload(struct shard *home)
{
    struct loaded_accounts *all = loaded_accounts_of(home);
    struct loaded_account *entry;

    if (all->resolver == NULL)
        return;
    resolver_reload(all->resolver);
    for (uint32_t at = 0; (entry = table_next(&all->by_key, &at)) != NULL;) {
        loaded_accounts_change(entry);
        entry->refs -= entry->is_pinned; /* drop the pin. The pending change keeps <refs> above 0 */
        entry->is_pinned = false;
    }
    pin_configured(all);
    apply_changes(all, INT64_MAX); /* all accounts point into the old configuration */
}

void loaded_accounts_stop(struct loaded_accounts *all)
{
    struct loaded_account *entry;

    resolver_close(all->resolver);
    all->resolver = NULL;
    for (uint32_t at = 0; (entry = table_next(&all->by_key, &at)) != NULL;) {
        timers_cancel(shard_view(all->home).timers, &entry->deadline.timer);
        account_links_stop(entry);
        entry->refs++;
        call_waiters(entry, STATUS_AUTH_UNAVAILABLE, "the node is stopping");
    }
}

void loaded_accounts_fini(struct loaded_accounts *all)
{
    struct loaded_account *entry;

    for (uint32_t at = 0; (entry = table_next(&all->by_key, &at)) != NULL;) {
        account_claims_unref(entry->claims);
        linked_account_fini(&entry->linked);
        account_links_free(entry);
        free(entry);
    }
    free_removed(all);
    table_fini(&all->by_key);
}
