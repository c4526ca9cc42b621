#include "node/runtime/settings/unreachable_rules.h"

#include "lib/base/text.h"
#include "lib/settings/settings.h"
#include "node/auth/tokens.h"

#include <strings.h>

static bool has_issuer(const struct auth *auth, const char *account)
{
    for (const struct token_issuer *issuer = auth->issuers; issuer != nullptr;
         issuer = issuer->next) {
        if (strcmp(issuer->user.account, account) == 0)
            return true;
    }
    return false;
}

static bool has_user(const struct auth *auth, const char *account)
{
    for (size_t i = 0; i < auth->user_count; i++) {
        if (strcmp(auth->users[i].account, account) == 0)
            return true;
    }
    return false;
}

/* Whether a leaf connection can be bound to the account without a user of clients. */
static bool has_leaf_connection(const struct options *o, const char *account)
{
    for (size_t i = 0; i < o->leaf_remote_count; i++) {
        if (text_equal(o->leaf_remotes[i].account, account))
            return true;
    }
    if (o->leaf_auth != nullptr)
        return has_user(o->leaf_auth, account);
    return o->leafnode_port != 0 && o->auth->kind != AUTH_USERS &&
           text_equal(o->leafnode_account, account);
}

/* Whether clients can log in, but only to other accounts than the global one. An auth callout can choose any account,
 * and in operator mode the top-level rules apply to all of them. */
static bool has_all_clients_in_accounts(const struct auth *auth)
{
    bool has_clients = auth->issuers != nullptr;

    for (size_t i = 0; i < auth->user_count; i++)
        has_clients |= !auth_is_system_account(auth, auth->users[i].account);
    return has_clients && auth->kind == AUTH_USERS && auth->authority == nullptr &&
           !has_user(auth, AUTH_GLOBAL_ACCOUNT) && !has_issuer(auth, AUTH_GLOBAL_ACCOUNT);
}

/* <rules> may be NULL. */
static bool has_effect(const struct conf_value *rules)
{
    return rules != nullptr && !rules->used_as_variable &&
           (rules->first != nullptr || conf_is_text(rules));
}

static void refuse_global(struct reading *r, const struct conf_value *rules)
{
    if (has_effect(rules)) {
        reading_report(r, true, rules->key_place,
                       "%s: this applies only to the global account, but all clients are in other "
                       "accounts; move it into their accounts, or remove it",
                       rules->key);
    }
}

static void check_global_account(struct reading *r, const struct options *o,
                                 const struct auth_sources *sources)
{
    const struct conf_value *block = sources->authorization;
    bool has_leaf = has_leaf_connection(o, AUTH_GLOBAL_ACCOUNT);

    if (!has_all_clients_in_accounts(o->auth))
        return;
    for (const struct conf_value *member = block == nullptr ? nullptr : block->first;
         member != nullptr; member = member->next) {
        if (text_has_word_nocase("default_permissions default_permission permissions",
                                 member->key) ||
            (!has_leaf && strcasecmp(member->key, "limits") == 0))
            refuse_global(r, member);
    }
    if (has_leaf)
        return;
    refuse_global(r, sources->mappings);
    refuse_global(r, sources->unrouted);
    refuse_global(r, sources->last_value);
    refuse_global(r, sources->queue_groups);
    refuse_global(r, sources->tenants);
    for (unsigned slot = 0; slot < FEATURES_MAX; slot++)
        refuse_global(r, sources->of_modules[slot].global);
}

/* The messages of other accounts can arrive through its exports. An auth callout can put a client into any account. */
static bool has_entrance(const struct options *o, const struct conf_value *account)
{
    return conf_find(account, "users") != nullptr || conf_find(account, "exports") != nullptr ||
           o->auth->authority != nullptr || auth_is_system_account(o->auth, account->key) ||
           has_issuer(o->auth, account->key) || has_leaf_connection(o, account->key);
}

static void check_account(struct reading *r, const struct options *o,
                          const struct conf_value *block)
{
    for (const struct conf_value *member = block->first; member != nullptr; member = member->next) {
        if (has_effect(member) &&
            text_has_word_nocase(
                "mappings maps unrouted last_value queue_groups work_queues tenants",
                member->key) &&
            !has_entrance(o, block)) {
            reading_report(r, true, member->key_place,
                           "%s: no client can enter the account %s; give it users or tokens, or "
                           "write users: [] if it is to have none at this node",
                           member->key, block->key);
        }
    }
}

void unreachable_rules_check(struct reading *r, const struct options *o,
                             const struct auth_sources *sources)
{
    const struct conf_value *accounts = sources->accounts;

    check_global_account(r, o, sources);
    if (accounts == nullptr || accounts->kind != CONF_MAP)
        return;
    for (const struct conf_value *block = accounts->first; block != nullptr; block = block->next) {
        if (block->kind == CONF_MAP && !block->used_as_variable)
            check_account(r, o, block);
    }
}
