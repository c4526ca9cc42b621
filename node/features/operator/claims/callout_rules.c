#include "node/features/operator/claims/callout_rules.h"

#include "node/config/read/auth_read.h"
#include "node/features/operator/claims/nats_jwt.h"
#include "node/features/operator/claims/operator.h"

#include <stdlib.h>

static const char inboxes[] = LOGIN_INBOX_PREFIX ">";

bool callout_lists(const json_t *list, const char *text)
{
    for (size_t i = 0; text != NULL && i < json_array_size(list); i++) {
        if (strcmp(json_string_value(json_array_get(list, i)), text) == 0)
            return true;
    }
    return false;
}

bool callout_allows_account(const struct callout_rules *rules, const char *account)
{
    return rules != nullptr &&
           (strcmp(account, rules->account) == 0 || callout_lists(rules->accounts, account) ||
            callout_lists(rules->accounts, "*"));
}

bool callout_decides(const struct auth *auth, const struct user *user, const char *name,
                     enum connection_type type)
{
    const struct callout_rules *rules = callout_of(auth);

    if (rules == NULL || (user != NULL && callout_is_service(rules, user)))
        return false;
    if (user == NULL)
        return !callout_lists(rules->users, name);
    return json_array_size(rules->accounts) == 0 || callout_lists(rules->accounts, user->account) ||
           strcmp(user->account, AUTH_GLOBAL_ACCOUNT) == 0 ||
           (type & (CONNECTION_LEAFNODE | CONNECTION_LEAFNODE_WEBSOCKET)) != 0;
}

/* callout_deny() appends <inboxes> as the last entry, so the address of that text shows whether it has run. */
bool callout_is_exposed(const struct callout_rules *rules, const struct user *user)
{
    const struct permissions *p = user->permissions;

    return rules != NULL && strcmp(user->account, rules->account) == 0 &&
           !callout_is_service(rules, user) &&
           (p == NULL || p->subscribe_deny.count == 0 ||
            p->subscribe_deny.entries[p->subscribe_deny.count - 1].subject.data != inboxes);
}

static bool add_entries(struct permission_list *list, const struct permission_entry *entries,
                        uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (!permission_list_add(list, &entries[i]))
            return false;
    }
    return true;
}

bool callout_deny(struct permissions *permissions)
{
    const struct permission_entry denied[] = {{.subject = bytes_of_str(LOGIN_REQUEST_SUBJECT)},
                                              {.subject = bytes_of_str(inboxes)}};

    return add_entries(&permissions->publish_deny, denied, 2) &&
           add_entries(&permissions->subscribe_deny, denied, 2);
}

/* --- the claim of an account ------------------------------------------------------------------ */

static bool has_only_keys(const json_t *list, enum nkey_kind kind)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (!nkey_is_valid(kind, json_string_value(json_array_get(list, i))))
            return false;
    }
    return true;
}

const char *callout_read_claim(struct callout_rules *rules, const json_t *claim, const char *key)
{
    const char *error = NULL;

    *rules = (struct callout_rules){.account = key, .issuer = key};
    rules->xkey = nats_jwt_text(claim, "xkey", &error);
    rules->users = nats_jwt_texts(claim, "auth_users", &error);
    rules->accounts = nats_jwt_texts(claim, "allowed_accounts", &error);
    if (error != NULL)
        return error;
    if (json_array_size(rules->accounts) > 0 && json_array_size(rules->users) == 0)
        return "authorization has allowed_accounts, but no auth_users";
    if (has_only_keys(rules->users, NKEY_USER) &&
        (has_only_keys(rules->accounts, NKEY_ACCOUNT) ||
         (json_array_size(rules->accounts) == 1 && callout_lists(rules->accounts, "*"))) &&
        (rules->xkey[0] == '\0' || nkey_is_valid(NKEY_CURVE, rules->xkey)))
        return NULL;
    return "authorization has a value that is not a public key of the right kind";
}

/* --- the configuration ------------------------------------------------------------------------ */

static void read_name(struct auth_reading *r, const struct conf_value *value, const char *what,
                      const char **name)
{
    auth_read_text(r, value, name);
    if (what != NULL && !auth_has_account(r->auth, *name))
        auth_report(r, value->place, "auth_callout %s \"%.255s\" not found in configured accounts",
                    what, *name);
}

/* <what> is NULL unless they are names of accounts. */
static void read_names(struct auth_reading *r, const struct conf_value *list, const char *what,
                       json_t *out)
{
    for (const struct conf_value *value = auth_first_item(r, list, list->key); value != NULL;
         value = value->next) {
        const char *name = AUTH_GLOBAL_ACCOUNT;

        read_name(r, value, what, &name);
        if (json_array_append_new(out, json_string_nocheck(name)) != 0)
            auth_report(r, value->place, "out of memory");
    }
}

static void read_key(struct auth_reading *r, const struct conf_value *value, enum nkey_kind kind,
                     const char **key)
{
    auth_read_text(r, value, key);
    if (!nkey_is_valid(kind, *key))
        auth_report(r, value->place, "%s: expected a public key: %c and 55 letters", value->key,
                    kind == NKEY_CURVE ? 'X' : 'A');
}

static void read_issuer(struct auth_reading *r, const struct conf_value *value, void *field)
{
    read_key(r, value, NKEY_ACCOUNT, field);
}

static void read_xkey(struct auth_reading *r, const struct conf_value *value, void *field)
{
    read_key(r, value, NKEY_CURVE, field);
}

static void read_account(struct auth_reading *r, const struct conf_value *value, void *field)
{
    read_name(r, value, "account", field);
}

static void read_users(struct auth_reading *r, const struct conf_value *value, void *field)
{
    read_names(r, value, NULL, *(json_t **)field);
}

static void read_accounts(struct auth_reading *r, const struct conf_value *value, void *field)
{
    read_names(r, value, "allowed account", *(json_t **)field);
}

static const struct block_key callout_keys[] = {
    {"issuer", read_issuer, BLOCK_FIELD(callout_rules, issuer)},
    {"auth_users users", read_users, BLOCK_FIELD(callout_rules, users)},
    {"account acc", read_account, BLOCK_FIELD(callout_rules, account)},
    {"allowed_accounts", read_accounts, BLOCK_FIELD(callout_rules, accounts)},
    {"xkey key", read_xkey, BLOCK_FIELD(callout_rules, xkey)},
    {}};

static bool copy_list(struct permission_list *list)
{
    struct permission_list shared = *list;

    *list = (struct permission_list){0};
    return shared.count == 0 || add_entries(list, shared.entries, shared.count);
}

/* Permissions, which may be NULL, and their copy with callout_deny(). */
struct denying_copy {
    const struct permissions *original;
    const struct permissions *copy;
};

static bool is_copy_of(const void *item, const void *original)
{
    return ((const struct denying_copy *)item)->original == original;
}

/* Applies callout_deny() to a configured user that needs it. Several users may share one struct permissions, so this
 * user gets a copy. <copies> has those made so far, which are shared in the same way. */
static void deny_to_user(struct auth_reading *r, struct table *copies, struct user *user)
{
    const struct permissions *original = user->permissions;
    uint32_t hash = bytes_hash(bytes_of((const char *)&original, sizeof(void *)));
    struct denying_copy *known = table_find(copies, hash, is_copy_of, original);
    struct permissions *p;
    int copied = 0;

    if (!callout_is_exposed(callout_of(r->auth), user))
        return;
    if (known != NULL) {
        user->permissions = known->copy;
        return;
    }
    p = calloc(1, sizeof *p);
    if (p != NULL) {
        *p = user->permissions == NULL ? *p : *user->permissions;
        copied = copy_list(&p->publish_allow) + copy_list(&p->publish_deny) +
                 copy_list(&p->subscribe_allow) + copy_list(&p->subscribe_deny);
        p->next = r->auth->permissions;
        user->permissions = r->auth->permissions = p;
    }
    known = auth_allocate(r, sizeof *known);
    if (known == NULL)
        return;
    *known = (struct denying_copy){original, p};
    if (copied < 4 || !callout_deny(p) || !table_add(copies, hash, known))
        auth_report(r, user->place, "out of memory");
}

/* Only a warning, since the service can also connect to another server. */
static void check_service_user(struct auth_reading *r, struct conf_place place)
{
    const struct callout_rules *rules = callout_of(r->auth);

    for (size_t i = 0; i <= r->auth->user_count; i++) {
        const struct user *user = i < r->auth->user_count ? &r->auth->users[i] : &r->auth->sole;

        if (callout_is_service(rules, user) && strcmp(user->account, rules->account) == 0)
            return;
    }
    auth_warn(r, place,
              "auth_callout: none of auth_users is a user of the account \"%.255s\", so the "
              "service cannot reply at this node; check auth_users and account",
              rules->account);
}

void callout_read(struct auth_reading *r, const struct conf_value *block)
{
    struct callout_rules *rules = auth_allocate(r, sizeof *rules);
    struct table copies = {};

    if (rules == NULL || !auth_expect_map(r, block, block->key, "a map"))
        return;
    *rules = (struct callout_rules){AUTH_GLOBAL_ACCOUNT, "", "", json_array(), json_array()};
    ((struct operator_rules *)r->auth->of_authority)->callout = rules;
    r->auth->also_enters = "the auth callout decides";
    if (r->auth->kind == AUTH_OPEN)
        r->auth->kind = AUTH_USERS;
    block_read(r, block, callout_keys, rules);
    if (rules->issuer[0] == '\0' || json_array_size(rules->users) == 0)
        auth_report(r, block->key_place, "Authorization callouts require %s to be specified",
                    rules->issuer[0] == '\0' ? "an issuer" : "authorized users");
    if (r->errors == 0)
        check_service_user(r, block->key_place);
    for (size_t i = 0; i < r->auth->user_count; i++)
        deny_to_user(r, &copies, &r->auth->users[i]);
    deny_to_user(r, &copies, &r->auth->sole);
    for (struct token_issuer *issuer = r->auth->issuers; issuer != NULL; issuer = issuer->next)
        deny_to_user(r, &copies, &issuer->user);
    table_fini(&copies);
}
