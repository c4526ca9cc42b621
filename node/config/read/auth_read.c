#include "node/config/read/auth_read.h"

#include "lib/base/array.h"
#include "lib/base/clock.h"
#include "lib/base/secret.h"
#include "lib/base/text.h"
#include "lib/login/password.h"
#include "node/config/key_rules.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

constexpr int64_t TIMEOUT_MAX_SECONDS = INT64_C(365) * 24 * 3600;
constexpr int64_t TIMEOUT_ADVISED_SECONDS = 60;

/* --- errors and warnings --------------------------------------------------------------------- */

typedef void message_fn(void *arg, struct conf_place place, const char *text);

static void send_message(const struct auth_reading *r, message_fn *receive, struct conf_place place,
                         const char *format, va_list args)
{
    char text[512];

    vsnprintf(text, sizeof text, format, args);
    if (receive != NULL)
        receive(r->listener->arg, place, text);
}

void auth_report(struct auth_reading *r, struct conf_place place, const char *format, ...)
{
    va_list args;

    r->errors++;
    va_start(args, format);
    send_message(r, r->listener->complain, place, format, args);
    va_end(args);
}

void auth_warn(struct auth_reading *r, struct conf_place place, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    send_message(r, r->listener->warn, place, format, args);
    va_end(args);
}

/* --- helpers for all blocks ------------------------------------------------------------------ */

void *auth_allocate(struct auth_reading *r, size_t size)
{
    void *memory = auth_add_memory(r->auth, size);

    if (memory == NULL)
        auth_report(r, (struct conf_place){0}, "out of memory");
    return memory;
}

const char *auth_keep(struct auth_reading *r, const char *text)
{
    char *copy = text == NULL ? NULL : auth_allocate(r, strlen(text) + 1);

    return copy == NULL ? text : memcpy(copy, text, strlen(text) + 1);
}

void auth_error(struct auth_reading *r, const struct conf_value *value, const char *what,
                const char *expected)
{
    auth_report(r, value->place, "%.100s: expected %s, but got %s", what, expected,
                conf_kind_name(value->kind));
}

bool auth_expect_map(struct auth_reading *r, const struct conf_value *value, const char *what,
                     const char *expected)
{
    if (value->kind != CONF_MAP)
        auth_error(r, value, what, expected);
    return value->kind == CONF_MAP;
}

const struct conf_value *auth_first_field(struct auth_reading *r, const struct conf_value *map,
                                          const char *what)
{
    return auth_expect_map(r, map, what, "a map") ? map->first : NULL;
}

const struct conf_value *auth_first_item(struct auth_reading *r, const struct conf_value *array,
                                         const char *what)
{
    if (array->kind != CONF_ARRAY)
        auth_error(r, array, what, "an array");
    return array->kind == CONF_ARRAY ? array->first : NULL;
}

bool auth_flag(struct auth_reading *r, const struct conf_value *value)
{
    if (value->kind != CONF_BOOL)
        auth_error(r, value, value->key, "true or false");
    return value->kind == CONF_BOOL && value->boolean;
}

void auth_read_flag(struct auth_reading *r, const struct conf_value *value, void *field)
{
    *(bool *)field = auth_flag(r, value);
}

int64_t auth_count(struct auth_reading *r, const struct conf_value *value, int64_t max)
{
    if (value->kind == CONF_INTEGER && value->integer >= 1 && value->integer <= max)
        return value->integer;
    auth_report(r, value->place, "%s: expected a number from 1 to %lld%s", value->key,
                (long long)max, value->kind == CONF_STRING ? ", without quotes" : "");
    return 0;
}

int64_t auth_duration_ns(const struct conf_value *value)
{
    uint64_t seconds;
    int64_t ns;

    /* These options also take their seconds in quotes. */
    if (value->kind == CONF_STRING &&
        bytes_to_u64(bytes_of(value->text, value->text_len), UINT32_MAX, &seconds))
        return (int64_t)(seconds * CLOCK_NS_PER_SEC);
    return conf_get_duration(value, &ns) != CONF_DURATION_INVALID && ns < INT64_MAX ? ns : -1;
}

/* Whether a value is false or "disabled". */
static bool is_false(const struct conf_value *value)
{
    return (value->kind == CONF_BOOL && !value->boolean) ||
           (value->kind == CONF_STRING && strcasecmp(value->text, "disabled") == 0);
}

bool auth_is_on(const struct conf_value *value)
{
    const struct conf_value *enabled = value->kind == CONF_MAP ? conf_find(value, "enabled") : NULL;

    return enabled != NULL ? auth_is_on(enabled) : !is_false(value);
}

void auth_error_missing(struct auth_reading *r, const struct conf_value *value, const char *instead)
{
    if (!is_false(value))
        auth_report(r, value->key_place, "%.100s: not supported by natter-node: %s", value->key,
                    instead);
}

void auth_ignore(struct auth_reading *r, const struct conf_value *value, void *)
{
    if (!is_false(value))
        auth_warn(r, value->key_place, "%.100s has no effect in natter-node", value->key);
}

const char *auth_text(struct auth_reading *r, const struct conf_value *value, const char *what)
{
    if (!conf_is_text(value)) {
        auth_error(r, value, what, "a string");
        return NULL;
    }
    if (strlen(value->text) != value->text_len) {
        auth_report(r, value->place, "%s: expected a string without NUL bytes", what);
        return NULL;
    }
    return auth_keep(r, value->text);
}

void auth_read_text(struct auth_reading *r, const struct conf_value *value, void *field)
{
    const char *text = auth_text(r, value, value->key);

    if (text != NULL)
        *(const char **)field = text;
}

/* Permissions have several names ("permissions", "permission"). Reject a second one: it is unclear which should
 * apply. */
void auth_read_permissions(struct auth_reading *r, const struct conf_value *value, void *field)
{
    const struct permissions **out = field;

    if (*out != NULL) {
        auth_report(r, value->key_place, "%s: already set under another name", value->key);
    } else {
        *out = permissions_read(r, value);
    }
}

/* --- a user ---------------------------------------------------------------------------------- */

void auth_read_connection_types(struct auth_reading *r, const struct conf_value *list, void *field)
{
    if (list->kind == CONF_ARRAY && list->first == nullptr) {
        auth_report(r, list->place,
                    "%s: an empty list would allow every type; name the types, or remove the list",
                    list->key);
    }
    CONF_EACH (value, list) {
        const char *text = auth_text(r, value, "allowed_connection_types");
        unsigned type = text == NULL ? 0 : user_connection_type(text);

        *(unsigned *)field |= type;
        if (text != NULL && type == 0)
            auth_report(r, value->place, "unknown connection type");
    }
}

static const struct block_key user_limit_keys[] = {{.more = rate_limit_keys, .is_separate = true},
                                                   {}};

static void read_user_limits(struct auth_reading *r, const struct conf_value *block, void *field)
{
    auth_expect_map(r, block, "limits", "a map");
    block_read(r, block, user_limit_keys, nullptr);
    *(struct rate_limit **)field = rate_limit_read(r, block);
}

void auth_read_confirms(struct auth_reading *r, const struct conf_value *value, void *field)
{
    *(uint8_t *)field = auth_flag(r, value) ? CONFIRMS_ON : CONFIRMS_OFF;
}

static void refuse_proxy(struct auth_reading *r, const struct conf_value *value, void *)
{
    auth_error_missing(r, value, "remove it, and let a firewall admit only the proxy to the port");
}

/* A template with a missing value leaves a password empty, and the user's name would then be enough. */
static void read_password(struct auth_reading *r, const struct conf_value *value, void *field)
{
    if (conf_is_text(value) && value->text[0] == '\0')
        auth_report(r, value->place, "%s: the value is empty; set one, or remove the option",
                    value->key);
    auth_read_text(r, value, field);
}

static const struct block_key user_keys[] = {
    {"user username", auth_read_text, BLOCK_FIELD(user, name)},
    {"password pass", read_password, BLOCK_FIELD(user, password)},
    {"nkey", auth_read_text, BLOCK_FIELD(user, nkey)},
    {"permissions permission authorization", auth_read_permissions, BLOCK_FIELD(user, permissions),
     .is_restriction = true},
    {"allowed_connection_types connection_types clients", auth_read_connection_types,
     BLOCK_FIELD(user, connection_types)},
    {"limits", read_user_limits, BLOCK_FIELD(user, rate_limit)},
    {"slow_subscribers", slow_rules_read, BLOCK_FIELD(user, slow_rules.of[SLOW_OF_USER])},
    {"confirm_subscriptions", auth_read_confirms, BLOCK_FIELD(user, confirms)},
    {"proxy_required", .read = refuse_proxy, .is_hidden = true},
    {}};

void auth_check_secret(struct auth_reading *r, struct conf_place place, const char *password)
{
    const char *error = secret_check_placeholder(bytes_of_str(password));

    if (password_is_hash(password) && password_is_damaged(password))
        error = "damaged bcrypt hash: no password matches it; create a new one";
    if (error != nullptr)
        auth_report(r, place, "%s", error);
}

void auth_warn_of_open_user(struct auth_reading *r, struct conf_place place)
{
    auth_warn(r, place, "this user has no password: the name is enough to connect");
}

static void check_user(struct auth_reading *r, struct user *user)
{
    bool has_nkey = user->nkey[0] != '\0';
    bool has_name = user->name[0] != '\0';
    bool has_password = user->password[0] != '\0';

    if (has_nkey && !nkey_decode(NKEY_USER, bytes_of_str(user->nkey), user->key))
        auth_report(r, user->place, "Not a valid public nkey for a user: U and 55 letters");
    else if (has_nkey && (has_name || has_password))
        auth_report(r, user->place, "a user with an nkey has no name and no password");
    else if (!has_nkey && !has_name)
        auth_report(r, user->place, "User entry requires a user");
    else if (!has_nkey && !has_password && !auth_maps_any_certificate(r->auth))
        auth_warn_of_open_user(r, user->place);
    if (user->connection_types == CONNECTION_OTHER) {
        auth_warn(r, user->place,
                  "this user cannot connect: natter-node has only the connection types STANDARD, "
                  "WEBSOCKET, HTTP, REDIS, MQTT, MQTT_WS, LEAFNODE and LEAFNODE_WS");
    }
    if (strlen(user->name) > AUTH_USER_NAME_MAX)
        auth_report(r, user->place, "expected a user name of up to %d bytes", AUTH_USER_NAME_MAX);
    auth_check_secret(r, user->place, user->password);
}

static void add_user(struct auth_reading *r, struct user *user)
{
    struct auth *auth = r->auth;

    check_user(r, user);
    if (auth->user_count == AUTH_USERS_MAX)
        auth_report(r, user->place, "there are more than %d users", AUTH_USERS_MAX);
    else if (!array_grow(&auth->users, &r->user_cap, auth->user_count + 1, sizeof *auth->users))
        auth_report(r, user->place, "out of memory");
    else
        auth->users[auth->user_count++] = *user;
}

static void read_users(struct auth_reading *r, const struct conf_value *list, const char *account,
                       const struct block_key *keys)
{
    r->has_users = true;
    for (const struct conf_value *map = auth_first_item(r, list, list->key); map != NULL;
         map = map->next) {
        struct user user = {
            .name = "", .password = "", .nkey = "", .account = account, .place = map->place};

        if (!auth_expect_map(r, map, "users", "a map for each user"))
            continue;
        block_read(r, map, keys, &user);
        add_user(r, &user);
    }
}

/* The field is the name of their account. */
static void read_client_users(struct auth_reading *r, const struct conf_value *list, void *field)
{
    read_users(r, list, *(const char **)field, user_keys);
}

/* --- users of leaf nodes --------------------------------------------------------------------- */

static const struct block_key leaf_user_keys[] = {
    {"user username", auth_read_text, BLOCK_FIELD(user, name)},
    {"password pass", read_password, BLOCK_FIELD(user, password)},
    {"nkey", auth_read_text, BLOCK_FIELD(user, nkey)},
    {"account", auth_read_text, BLOCK_FIELD(user, account)},
    {"permissions permission", auth_read_permissions, BLOCK_FIELD(user, permissions),
     .is_restriction = true},
    {"limits", read_user_limits, BLOCK_FIELD(user, rate_limit)},
    {"proxy_required", .read = refuse_proxy, .is_hidden = true},
    {}};

void auth_read_leaf_users(struct auth_reading *r, const struct auth_leaf_sources *sources)
{
    struct user user = {.name = text_or_empty(auth_keep(r, sources->user)),
                        .password = text_or_empty(auth_keep(r, sources->password)),
                        .nkey = text_or_empty(auth_keep(r, sources->nkey)),
                        .account = auth_keep(r, sources->account),
                        .place = sources->place};
    bool has_single = user.name[0] != '\0' || user.password[0] != '\0' || user.nkey[0] != '\0';

    if (has_single && sources->users != NULL)
        auth_report(r, sources->users->place, "Can not have a single user/pass and a users array");
    else if (has_single)
        add_user(r, &user);
    else if (sources->users != NULL)
        read_users(r, sources->users, user.account, leaf_user_keys);
}

static void inherit(struct user *user, const struct user *defaults)
{
    if (user->permissions == NULL && !user->is_issued)
        user->permissions = defaults->permissions;
    if (user->confirms == CONFIRMS_UNSET)
        user->confirms = defaults->confirms;
    user->slow_rules.of[SLOW_OF_ACCOUNT] = defaults->slow_rules.of[SLOW_OF_ACCOUNT];
}

/* Gives the <defaults> of an account to its users, which start at index <first>. */
static void apply_defaults(struct auth_reading *r, size_t first, const struct user *defaults)
{
    for (size_t i = first; i < r->auth->user_count; i++)
        inherit(&r->auth->users[i], defaults);
}

/* --- authorization --------------------------------------------------------------------------- */

static void read_timeout(struct auth_reading *r, const struct conf_value *value, void *field)
{
    int64_t ns;

    if (conf_get_duration(value, &ns) == CONF_DURATION_INVALID || ns < 0 ||
        ns > TIMEOUT_MAX_SECONDS * (int64_t)CLOCK_NS_PER_SEC) {
        auth_report(r, value->place, "timeout: expected seconds, up to %lld of them",
                    (long long)TIMEOUT_MAX_SECONDS);
        return;
    }
    if (ns > TIMEOUT_ADVISED_SECONDS * (int64_t)CLOCK_NS_PER_SEC)
        auth_warn(r, value->place, "timeout: %.0f seconds is very long",
                  (double)ns / (double)CLOCK_NS_PER_SEC);
    if (ns > 0)
        *(int64_t *)field = ns;
}

/* Ignores the value if credentials were given on the command line. */
static void read_secret(struct auth_reading *r, const struct conf_value *value, void *field)
{
    const char *ignored;

    r->place = value->place;
    auth_read_text(r, value, r->has_flags ? &ignored : field);
}

static void read_single_user(struct auth_reading *r, const struct conf_value *value, void *)
{
    read_secret(r, value, &r->user);
}

static void read_single_password(struct auth_reading *r, const struct conf_value *value, void *)
{
    const char *ignored;

    r->place = value->place;
    read_password(r, value, r->has_flags ? &ignored : &r->password);
}

static void find_callout(struct auth_reading *r, const struct conf_value *value, void *)
{
    r->callout = is_false(value) ? NULL : value;
}

static const struct block_key authorization_keys[] = {
    {"user username", .read = read_single_user},
    {"password pass", .read = read_single_password},
    {"token", read_secret, BLOCK_FIELD(auth, token)},
    {"timeout", read_timeout, BLOCK_FIELD(auth, timeout_ns)},
    {"users", read_client_users, BLOCK_FIELD(auth, sole.account)},
    {"tokens", .read = tokens_read},
    {"confirm_subscriptions", auth_read_confirms, BLOCK_FIELD(auth, sole.confirms)},
    {"default_permissions default_permission permissions", auth_read_permissions,
     BLOCK_FIELD(auth, sole.permissions), .is_restriction = true},
    {"auth_callout auth_hook", .read = find_callout},
    {.names = "limits"}, /* auth_read_global() */
    {"proxy_required", .read = refuse_proxy, .is_hidden = true},
    {}};

void auth_read_authorization(struct auth_reading *r, const struct conf_value *block)
{
    auth_expect_map(r, block, "authorization", "a map");
    block_read(r, block, authorization_keys, r->auth);
    apply_defaults(r, 0, &r->auth->sole);
    for (struct token_issuer *issuer = r->auth->issuers; issuer != NULL; issuer = issuer->next) {
        if (strcmp(issuer->user.account, AUTH_GLOBAL_ACCOUNT) == 0)
            inherit(&issuer->user, &r->auth->sole);
    }
}

/* --- accounts -------------------------------------------------------------------------------- */

void auth_read_limit(struct auth_reading *r, const struct conf_value *value, void *field)
{
    if (value->kind != CONF_INTEGER || value->integer < -1)
        auth_error(r, value, value->key, "a number, or -1 for no limit");
    else
        *(int64_t *)field = value->integer;
}

static const struct block_key account_limit_keys[] = {
    {"max_connections max_conn", auth_read_limit, BLOCK_FIELD(auth_account, max_connections)},
    {"max_subscriptions max_subs", auth_read_limit, BLOCK_FIELD(auth_account, max_subscriptions)},
    {"max_payload max_pay", auth_read_limit, BLOCK_FIELD(auth_account, max_payload)},
    {"max_leafnodes max_leafs", auth_read_limit, BLOCK_FIELD(auth_account, max_leafnodes)},
    {"max_last_values", auth_read_limit, BLOCK_FIELD(auth_account, last_value.max_count)},
    {"max_last_value_bytes", auth_read_limit, BLOCK_FIELD(auth_account, last_value.max_bytes)},
    {"max_last_value_age", last_value_read_age, BLOCK_FIELD(auth_account, last_value.max_age_ns)},
    {.more = rate_limit_keys, .is_separate = true},
    {}};

static void read_limits(struct auth_reading *r, const struct conf_value *block, void *field)
{
    struct auth_account *account = field;

    auth_expect_map(r, block, "limits", "a map");
    block_read(r, block, account_limit_keys, account);
    account->rate_limit = rate_limit_read(r, block);
}

/* The route protocol sends names as one word, so they cannot contain spaces. Returns NULL after an error. */
static struct auth_account *add_named_account(struct auth_reading *r, const char *name,
                                              struct conf_place place)
{
    size_t len = strlen(name);

    /* In $SYS.REQ.ACCOUNT.PING.STATZ, "PING" stands for all accounts. */
    if (strcmp(name, AUTH_GLOBAL_ACCOUNT) == 0 || strcmp(name, "PING") == 0)
        auth_report(r, place, "\"%s\" is a reserved account", name);
    else if (len == 0 || len > AUTH_ACCOUNT_NAME_MAX || !bytes_is_word(bytes_of_str(name))) {
        auth_report(r, place, "expected an account name of up to %d bytes, without spaces",
                    AUTH_ACCOUNT_NAME_MAX);
    } else {
        return auth_add_account(r, name, place);
    }
    return NULL;
}

/* See auth_read_jetstream(). */
static void read_use_of_jetstream(struct auth_reading *r, const struct conf_value *value,
                                  void *field)
{
    struct auth_account *account = field;

    account->uses_jetstream = auth_is_on(value);
    if (account->uses_jetstream && !r->sources->is_in_cluster)
        auth_warn(r, value->key_place,
                  "jetstream has no effect without a cluster: natter-node stores nothing itself");
}

struct auth_account *auth_add_account(struct auth_reading *r, const char *name,
                                      struct conf_place place)
{
    struct auth *auth = r->auth;

    if (auth->account_count == AUTH_ACCOUNTS_MAX) {
        auth_report(r, place, "there are more than %d accounts", AUTH_ACCOUNTS_MAX);
        return NULL;
    }
    if (!array_grow(&auth->accounts, &r->account_cap, auth->account_count + 1,
                    sizeof *auth->accounts)) {
        auth_report(r, place, "out of memory");
        return NULL;
    }
    auth->accounts[auth->account_count] = auth_account_without_limits(name);
    if (!auth_index_account(auth, auth->account_count))
        auth_report(r, place, "out of memory");
    return &auth->accounts[auth->account_count++];
}

struct account_block {
    struct auth_account account;
    struct user defaults; /* for its users */
};

static const struct block_key account_keys[] = {
    {"users", read_client_users, BLOCK_FIELD(account_block, defaults.account)},
    {"default_permissions default_permission permissions", auth_read_permissions,
     BLOCK_FIELD(account_block, defaults.permissions), .is_restriction = true},
    {"limits", read_limits, BLOCK_FIELD(account_block, account)},
    {.names = "exports"}, /* imports_read() */
    {.names = "imports"},
    {"mappings maps", mappings_read, BLOCK_FIELD(account_block, account.mappings)},
    {"unrouted", mappings_read_unrouted, BLOCK_FIELD(account_block, account.unrouted)},
    {"last_value", last_value_read, BLOCK_FIELD(account_block, account.last_value)},
    {"slow_subscribers", slow_rules_read,
     BLOCK_FIELD(account_block, defaults.slow_rules.of[SLOW_OF_ACCOUNT])},
    {.names = "queue_groups"},
    {"tenants", tenant_rules_read, BLOCK_FIELD(account_block, account.tenant_rules)},
    {"confirm_subscriptions", auth_read_confirms, BLOCK_FIELD(account_block, defaults.confirms)},
    {"jetstream", read_use_of_jetstream, BLOCK_FIELD(account_block, account)},
    {"nkey", .is_hidden = true},
    {"msg_trace trace_dest", .read = auth_ignore, .is_hidden = true},
    {}};

static void read_module_option(struct auth_reading *r, const struct conf_value *value, void *field)
{
    const struct module_option *option = r->sources->of_modules;

    while (option->key == nullptr || strcasecmp(option->key, value->key) != 0)
        option++;
    if (option->read != nullptr)
        option->read(r, value, field);
    else if (!value->used_as_variable)
        auth_report(r, value->key_place, "%s: this natter-node was built without that module",
                    option->key);
}

/* Also sets the account's element of <defaults>, which has one for each account. */
static void read_account(struct auth_reading *r, const struct conf_value *block,
                         const struct block_key *keys, struct user *defaults)
{
    struct auth_account *account = add_named_account(r, block->key, block->key_place);
    const struct conf_value *queue_groups = conf_find(block, "queue_groups");
    struct account_block read = {
        .defaults = {.account = auth_keep(r, block->key), .confirms = CONFIRMS_UNSET}};
    size_t first = r->auth->user_count;

    if (account == NULL)
        return;
    /* Read queue_groups first, wherever it stands: the options of modules need these rules. */
    if (queue_groups != NULL)
        key_rules_read(r, queue_groups, &account->key_rules);
    read.account = *account;
    block_read(r, block, keys, &read);
    *account = read.account;
    apply_defaults(r, first, &read.defaults);
    defaults[account - r->auth->accounts] = read.defaults;
}

void auth_read_accounts(struct auth_reading *r, const struct conf_value *block)
{
    struct block_key keys[1 + FEATURES_MAX + 1] = {{.more = account_keys}};
    struct block_key *row = &keys[1];
    struct user *defaults;

    if (block->kind != CONF_ARRAY && !auth_expect_map(r, block, "accounts", "a map"))
        return;
    defaults = calloc(AUTH_ACCOUNTS_MAX, sizeof *defaults);
    if (defaults == nullptr) {
        auth_report(r, block->place, "out of memory");
        return;
    }
    for (unsigned slot = 0; slot < FEATURES_MAX; slot++) {
        const struct module_option *option = &r->sources->of_modules[slot];

        if (option->key != nullptr) {
            *row++ = (struct block_key){option->key, read_module_option,
                                        BLOCK_FIELD(account_block, account),
                                        .is_hidden = option->read == nullptr};
        }
    }
    for (const struct conf_value *member = block->first; member != NULL; member = member->next) {
        const char *name = block->kind == CONF_ARRAY ? auth_text(r, member, "accounts") : NULL;

        if (name != NULL)
            add_named_account(r, name, member->place);
        if (block->kind == CONF_MAP && !member->used_as_variable &&
            auth_expect_map(r, member, conf_shown_key(member), "a map"))
            read_account(r, member, keys, defaults);
    }
    for (struct token_issuer *issuer = r->auth->issuers; issuer != nullptr; issuer = issuer->next) {
        const struct auth_account *account = auth_find_account(r->auth, issuer->user.account);

        if (account != nullptr)
            inherit(&issuer->user, &defaults[account - r->auth->accounts]);
    }
    free(defaults);
}

void auth_read_global(struct auth_reading *r, const struct auth_sources *sources,
                      const struct conf_value *limits)
{
    bool is_needed = sources->mappings != NULL || sources->unrouted != NULL ||
                     sources->queue_groups != NULL || sources->last_value != NULL ||
                     sources->tenants != nullptr || limits != NULL ||
                     tokens_are_revocable(r->auth, AUTH_GLOBAL_ACCOUNT);
    struct auth_account *account;

    for (unsigned slot = 0; slot < FEATURES_MAX; slot++)
        is_needed |= sources->of_modules[slot].global != NULL;
    account = is_needed ? auth_add_account(r, AUTH_GLOBAL_ACCOUNT, (struct conf_place){0}) : NULL;
    if (account == NULL)
        return;
    if (sources->mappings != NULL)
        mappings_read(r, sources->mappings, &account->mappings);
    if (sources->unrouted != NULL)
        mappings_read_unrouted(r, sources->unrouted, &account->unrouted);
    if (sources->last_value != NULL)
        last_value_read(r, sources->last_value, &account->last_value);
    if (sources->queue_groups != NULL)
        key_rules_read(r, sources->queue_groups, &account->key_rules);
    if (sources->tenants != nullptr)
        tenant_rules_read(r, sources->tenants, &account->tenant_rules);
    if (limits != NULL)
        read_limits(r, limits, account);
    for (unsigned slot = 0; slot < FEATURES_MAX; slot++) {
        if (sources->of_modules[slot].global != NULL)
            sources->of_modules[slot].read(r, sources->of_modules[slot].global, account);
    }
}
