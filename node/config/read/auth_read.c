#include "node/config/read/auth_read.h"

#include "lib/base/array.h"
#include "lib/base/clock.h"
#include "lib/base/suggest.h"
#include "lib/base/text.h"
#include "lib/login/password.h"
#include "node/config/key_rules.h"

#include <stdarg.h>
#include <stdio.h>
#include <strings.h>

#define TIMEOUT_MAX_SECONDS (365 * 24 * 3600.0)
#define TIMEOUT_ADVISED_SECONDS 60.0

#define PROXY_ADVICE "remove it, and let a firewall admit only the proxy to the port"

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

bool auth_is_key(const struct conf_value *value, const char *names)
{
    return text_has_word_nocase(names, value->key);
}

void auth_error_at_key(struct auth_reading *r, const struct conf_value *value, const char *keys)
{
    char text[UNKNOWN_KEY_TEXT_MAX];

    unknown_key_describe(value, keys, text);
    if (!value->used_as_variable)
        auth_report(r, value->key_place, "%s", text);
}

void auth_error_at_field(struct auth_reading *r, const struct conf_value *value, const char *keys)
{
    char text[UNKNOWN_KEY_TEXT_MAX];
    bool has_suggestion = unknown_key_describe(value, keys, text);

    if (!value->used_as_variable)
        auth_report(r, value->key_place, "%s%s%s", text, has_suggestion ? "" : "; expected ",
                    has_suggestion ? "" : keys);
}

bool auth_read_flag(struct auth_reading *r, const struct conf_value *value)
{
    if (value->kind != CONF_BOOL)
        auth_error(r, value, value->key, "true or false");
    return value->kind == CONF_BOOL && value->boolean;
}

int64_t auth_read_count(struct auth_reading *r, const struct conf_value *value, int64_t max)
{
    if (value->kind == CONF_INTEGER && value->integer >= 1 && value->integer <= max)
        return value->integer;
    auth_report(r, value->place, "%s: expected a number from 1 to %lld%s", value->key,
                (long long)max, value->kind == CONF_STRING ? ", without quotes" : "");
    return 0;
}

/* Reads the text as it was written, because the configuration language takes 1m for a million. */
int64_t auth_duration_ns(const struct conf_value *value)
{
    struct bytes text =
        conf_is_text(value) ? bytes_of(value->text, value->text_len) : bytes_of("", 0);
    uint64_t seconds;
    int64_t ns;

    if (bytes_to_u64(text, UINT32_MAX, &seconds))
        return (int64_t)(seconds * CLOCK_NS_PER_SEC);
    return conf_parse_duration(text, &ns) ? ns : -1;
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

void auth_ignore(struct auth_reading *r, const struct conf_value *value)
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

void auth_read_text(struct auth_reading *r, const struct conf_value *value, const char **out)
{
    const char *text = auth_text(r, value, value->key);

    if (text != NULL)
        *out = text;
}

/* Permissions have several names ("permissions", "permission"). Reject a second one: it is unclear which should
 * apply. */
static void read_permissions(struct auth_reading *r, const struct conf_value *value,
                             const struct permissions **out)
{
    if (*out != NULL) {
        auth_report(r, value->key_place, "%s: already set under another name", value->key);
    } else {
        *out = permissions_read(r, value);
    }
}

/* --- a user ---------------------------------------------------------------------------------- */

static void read_connection_types(struct auth_reading *r, const struct conf_value *list,
                                  struct user *user)
{
    CONF_EACH (value, list) {
        const char *text = auth_text(r, value, "allowed_connection_types");
        unsigned type = text == NULL ? 0 : user_connection_type(text);

        user->connection_types |= type;
        if (text != NULL && type == 0)
            auth_report(r, value->place, "unknown connection type");
    }
}

/* Reads the user's rate limit. */
static void read_user_limits(struct auth_reading *r, const struct conf_value *block,
                             struct user *user)
{
    for (const struct conf_value *value = auth_first_field(r, block, "limits"); value != NULL;
         value = value->next) {
        if (!rate_limit_is_key(value))
            auth_error_at_key(r, value, RATE_LIMIT_KEYS);
    }
    user->rate_limit = rate_limit_read(r, block);
}

static uint8_t read_confirms(struct auth_reading *r, const struct conf_value *value)
{
    return auth_read_flag(r, value) ? CONFIRMS_ON : CONFIRMS_OFF;
}

void auth_read_user_field(struct auth_reading *r, const struct conf_value *value, struct user *user)
{
    if (auth_is_key(value, "user username"))
        auth_read_text(r, value, &user->name);
    else if (auth_is_key(value, "pass password"))
        auth_read_text(r, value, &user->password);
    else if (auth_is_key(value, "nkey"))
        auth_read_text(r, value, &user->nkey);
    else if (auth_is_key(value, "permissions permission authorization"))
        read_permissions(r, value, &user->permissions);
    else if (auth_is_key(value, "allowed_connection_types connection_types clients"))
        read_connection_types(r, value, user);
    else if (auth_is_key(value, "limits"))
        read_user_limits(r, value, user);
    else if (auth_is_key(value, "slow_subscribers"))
        user->slow_rules.of[SLOW_OF_USER] = slow_rules_read(r, value);
    else if (auth_is_key(value, "confirm_subscriptions"))
        user->confirms = read_confirms(r, value);
    else if (auth_is_key(value, "proxy_required"))
        auth_error_missing(r, value, PROXY_ADVICE);
    else {
        auth_error_at_key(
            r, value,
            "user password nkey permissions allowed_connection_types limits slow_subscribers "
            "confirm_subscriptions");
    }
}

void auth_check_hash(struct auth_reading *r, struct conf_place place, const char *password)
{
    if (password_is_hash(password) && password_is_damaged(password))
        auth_report(r, place, "damaged bcrypt hash: no password matches it; create a new one");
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
    auth_check_hash(r, user->place, user->password);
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

typedef void user_field_fn(struct auth_reading *r, const struct conf_value *value,
                           struct user *user);

static void read_users(struct auth_reading *r, const struct conf_value *list, const char *account,
                       user_field_fn *read_field)
{
    r->has_users = true;
    for (const struct conf_value *map = auth_first_item(r, list, list->key); map != NULL;
         map = map->next) {
        struct user user = {
            .name = "", .password = "", .nkey = "", .account = account, .place = map->place};

        if (!auth_expect_map(r, map, "users", "a map for each user"))
            continue;
        for (const struct conf_value *value = map->first; value != NULL; value = value->next)
            read_field(r, value, &user);
        add_user(r, &user);
    }
}

/* --- users of leaf nodes --------------------------------------------------------------------- */

static void read_leaf_user_field(struct auth_reading *r, const struct conf_value *value,
                                 struct user *user)
{
    if (auth_is_key(value, "account"))
        auth_read_text(r, value, &user->account);
    else if (auth_is_key(
                 value,
                 "user username pass password nkey permissions permission proxy_required limits"))
        auth_read_user_field(r, value, user);
    else
        auth_error_at_key(r, value, "user password nkey account permissions limits");
}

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
        read_users(r, sources->users, user.account, read_leaf_user_field);
}

static void inherit(struct user *user, const struct user *defaults)
{
    if (user->permissions == NULL && !user->is_issued)
        user->permissions = defaults->permissions;
    if (user->confirms == CONFIRMS_UNSET)
        user->confirms = defaults->confirms;
    user->slow_rules.of[SLOW_OF_ACCOUNT] = defaults->slow_rules.of[SLOW_OF_ACCOUNT];
}

/* Gives the <defaults> of an account to its issuers, and to its users, which start at index <first>. */
static void apply_defaults(struct auth_reading *r, size_t first, const struct user *defaults)
{
    for (size_t i = first; i < r->auth->user_count; i++)
        inherit(&r->auth->users[i], defaults);
    for (struct token_issuer *issuer = r->auth->issuers; issuer != NULL; issuer = issuer->next) {
        if (strcmp(issuer->user.account, defaults->account) == 0)
            inherit(&issuer->user, defaults);
    }
}

/* --- authorization --------------------------------------------------------------------------- */

static void read_timeout(struct auth_reading *r, const struct conf_value *value)
{
    double seconds = value->kind == CONF_FLOAT ? value->number : (double)value->integer;
    int64_t ns = 0;
    bool is_number = value->kind == CONF_INTEGER || value->kind == CONF_FLOAT;
    bool is_text =
        value->kind == CONF_STRING && conf_parse_duration(bytes_of_str(value->text), &ns);

    if (is_text)
        seconds = (double)ns / (double)CLOCK_NS_PER_SEC;
    if ((!is_number && !is_text) || seconds < 0 || seconds > TIMEOUT_MAX_SECONDS) {
        auth_report(r, value->place, "timeout: expected seconds, up to %.0f of them",
                    TIMEOUT_MAX_SECONDS);
        return;
    }
    if (seconds > TIMEOUT_ADVISED_SECONDS) {
        auth_warn(r, value->place,
                  "timeout: %.0f seconds is very long; a duration needs quotes, such as \"1m\"",
                  seconds);
    }
    if (seconds > 0) {
        r->auth->timeout_ns = (int64_t)(seconds * (double)CLOCK_NS_PER_SEC);
    }
}

/* Ignores the value if credentials were given on the command line. */
static void read_secret(struct auth_reading *r, const struct conf_value *value, const char **out,
                        bool has_flags)
{
    const char *ignored;

    r->place = value->place;
    auth_read_text(r, value, has_flags ? &ignored : out);
}

void auth_read_authorization(struct auth_reading *r, const struct conf_value *block, bool has_flags)
{
    for (const struct conf_value *value = auth_first_field(r, block, "authorization");
         value != NULL; value = value->next) {
        if (auth_is_key(value, "user username"))
            read_secret(r, value, &r->user, has_flags);
        else if (auth_is_key(value, "pass password"))
            read_secret(r, value, &r->password, has_flags);
        else if (auth_is_key(value, "token"))
            read_secret(r, value, &r->auth->token, has_flags);
        else if (auth_is_key(value, "timeout"))
            read_timeout(r, value);
        else if (auth_is_key(value, "users"))
            read_users(r, value, AUTH_GLOBAL_ACCOUNT, auth_read_user_field);
        else if (auth_is_key(value, "tokens"))
            tokens_read(r, value);
        else if (auth_is_key(value, "confirm_subscriptions"))
            r->auth->sole.confirms = read_confirms(r, value);
        else if (auth_is_key(value, "default_permissions default_permission permissions"))
            read_permissions(r, value, &r->auth->sole.permissions);
        else if (auth_is_key(value, "auth_callout auth_hook"))
            r->callout = is_false(value) ? NULL : value;
        else if (auth_is_key(value, "proxy_required"))
            auth_error_missing(r, value, PROXY_ADVICE);
        else if (!auth_is_key(value, "limits")) { /* see auth_read_global() */
            auth_error_at_key(r, value,
                              "user password token timeout users tokens confirm_subscriptions "
                              "default_permissions "
                              "auth_callout limits");
        }
    }
    apply_defaults(r, 0, &r->auth->sole);
}

/* --- accounts -------------------------------------------------------------------------------- */

void auth_read_limit(struct auth_reading *r, const struct conf_value *value, int64_t *out)
{
    if (value->kind != CONF_INTEGER || value->integer < -1)
        auth_error(r, value, value->key, "a number, or -1 for no limit");
    else
        *out = value->integer;
}

static void read_limits(struct auth_reading *r, const struct conf_value *block,
                        struct auth_account *account)
{
    for (const struct conf_value *value = auth_first_field(r, block, "limits"); value != NULL;
         value = value->next) {
        if (auth_is_key(value, "max_connections max_conn"))
            auth_read_limit(r, value, &account->max_connections);
        else if (auth_is_key(value, "max_subscriptions max_subs"))
            auth_read_limit(r, value, &account->max_subscriptions);
        else if (auth_is_key(value, "max_payload max_pay"))
            auth_read_limit(r, value, &account->max_payload);
        else if (auth_is_key(value, "max_leafnodes max_leafs"))
            auth_read_limit(r, value, &account->max_leafnodes);
        else if (auth_is_key(value, "max_last_values"))
            auth_read_limit(r, value, &account->last_value.max_count);
        else if (auth_is_key(value, "max_last_value_bytes"))
            auth_read_limit(r, value, &account->last_value.max_bytes);
        else if (auth_is_key(value, "max_last_value_age"))
            last_value_read_age(r, value, &account->last_value.max_age_ns);
        else if (!rate_limit_is_key(value)) {
            auth_error_at_key(
                r, value,
                "max_connections max_subscriptions max_payload max_leafnodes max_last_values "
                "max_last_value_bytes max_last_value_age " RATE_LIMIT_KEYS);
        }
    }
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
                                  struct auth_account *account)
{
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
    return &auth->accounts[auth->account_count++];
}

static void read_module_option(struct auth_reading *r, const struct conf_value *value,
                               struct auth_account *account)
{
    for (unsigned slot = 0; slot < FEATURES_MAX; slot++) {
        const struct module_option *option = &r->sources->of_modules[slot];

        if (option->key == nullptr || !auth_is_key(value, option->key))
            continue;
        if (option->read != nullptr)
            option->read(r, value, account);
        else if (!value->used_as_variable)
            auth_report(r, value->key_place, "%s: this natter-node was built without that module",
                        option->key);
        return;
    }
    auth_error_at_key(r, value, ACCOUNT_KEYS);
}

static void read_account(struct auth_reading *r, const struct conf_value *block)
{
    struct auth_account *account = add_named_account(r, block->key, block->key_place);
    struct user defaults = {.account = block->key, .confirms = CONFIRMS_UNSET};
    size_t first = r->auth->user_count;

    if (account == NULL)
        return;
    /* Read queue_groups first, wherever it stands: the options of modules need these rules. */
    if (conf_find(block, "queue_groups") != NULL)
        key_rules_read(r, conf_find(block, "queue_groups"), &account->key_rules);
    for (const struct conf_value *value = block->first; value != NULL; value = value->next) {
        if (auth_is_key(value, "users"))
            read_users(r, value, auth_keep(r, block->key), auth_read_user_field);
        else if (auth_is_key(value, "default_permissions default_permission permissions"))
            read_permissions(r, value, &defaults.permissions);
        else if (auth_is_key(value, "limits"))
            read_limits(r, value, account);
        else if (auth_is_key(value, "mappings maps"))
            mappings_read(r, value, &account->mappings);
        else if (auth_is_key(value, "unrouted"))
            mappings_read(r, value, &account->unrouted);
        else if (auth_is_key(value, "last_value"))
            last_value_read(r, value, &account->last_value);
        else if (auth_is_key(value, "slow_subscribers"))
            defaults.slow_rules.of[SLOW_OF_ACCOUNT] = slow_rules_read(r, value);
        else if (auth_is_key(value, "confirm_subscriptions"))
            defaults.confirms = read_confirms(r, value);
        else if (auth_is_key(value, "jetstream"))
            read_use_of_jetstream(r, value, account);
        else if (auth_is_key(value, "msg_trace trace_dest"))
            auth_ignore(r, value);
        else if (!auth_is_key(value, "imports exports nkey queue_groups")) /* see imports_read() */
            read_module_option(r, value, account);
    }
    apply_defaults(r, first, &defaults);
}

void auth_read_accounts(struct auth_reading *r, const struct conf_value *block)
{
    if (block->kind != CONF_ARRAY && !auth_expect_map(r, block, "accounts", "a map"))
        return;
    for (const struct conf_value *member = block->first; member != NULL; member = member->next) {
        const char *name = block->kind == CONF_ARRAY ? auth_text(r, member, "accounts") : NULL;

        if (name != NULL)
            add_named_account(r, name, member->place);
        if (block->kind == CONF_MAP && !member->used_as_variable &&
            auth_expect_map(r, member, conf_shown_key(member), "a map"))
            read_account(r, member);
    }
}

void auth_read_global(struct auth_reading *r, const struct auth_sources *sources,
                      const struct conf_value *limits)
{
    bool is_needed = sources->mappings != NULL || sources->unrouted != NULL ||
                     sources->queue_groups != NULL || sources->last_value != NULL ||
                     limits != NULL || tokens_are_revocable(r->auth, AUTH_GLOBAL_ACCOUNT);
    struct auth_account *account;

    for (unsigned slot = 0; slot < FEATURES_MAX; slot++)
        is_needed |= sources->of_modules[slot].global != NULL;
    account = is_needed ? auth_add_account(r, AUTH_GLOBAL_ACCOUNT, (struct conf_place){0}) : NULL;
    if (account == NULL)
        return;
    if (sources->mappings != NULL)
        mappings_read(r, sources->mappings, &account->mappings);
    if (sources->unrouted != NULL)
        mappings_read(r, sources->unrouted, &account->unrouted);
    if (sources->last_value != NULL)
        last_value_read(r, sources->last_value, &account->last_value);
    if (sources->queue_groups != NULL)
        key_rules_read(r, sources->queue_groups, &account->key_rules);
    if (limits != NULL)
        read_limits(r, limits, account);
    for (unsigned slot = 0; slot < FEATURES_MAX; slot++) {
        if (sources->of_modules[slot].global != NULL)
            sources->of_modules[slot].read(r, sources->of_modules[slot].global, account);
    }
}
