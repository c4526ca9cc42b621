#include "node/features/operator/claims/operator.h"

#include "lib/base/clock.h"
#include "lib/base/text.h"
#include "lib/base/text_file.h"
#include "lib/base/url.h"
#include "lib/nats/leaf_connect.h"
#include "lib/nats/version.h"
#include "node/config/read/auth_read.h"
#include "node/features/operator/claims/user_rights.h"

#include <stdlib.h>

#define FILE_BYTES_MAX ((size_t)64 << 10)
#define CACHE_LIMIT_DEFAULT 1000

static const char *text_of(const struct conf_value *value)
{
    return value->kind == CONF_STRING ? value->text : "";
}

/* Takes over <value>. */
static void put(struct auth_reading *r, json_t *object, const char *key, json_t *value)
{
    if (json_object_set_new(object, key, value) != 0)
        auth_report(r, (struct conf_place){0}, "out of memory");
}

static void read_keys(struct auth_reading *r, const struct conf_value *list, enum nkey_kind kind,
                      json_t *keys)
{
    CONF_EACH (item, list) {
        if (nkey_is_valid(kind, text_of(item)))
            put(r, keys, item->text, json_false());
        else
            auth_report(r, item->place, "%s: expected public keys: %s and 55 letters", list->key,
                        kind == NKEY_ACCOUNT ? "A" : "O");
    }
}

/* --- the resolver ----------------------------------------------------------------------------- */

/* Plain HTTP is safe here, since tokens are signed. */
static void set_url(struct auth_reading *r, struct conf_place place, struct bytes url,
                    const char *path)
{
    struct resolver_options *o = &trust_of(r->auth)->resolver;
    struct url parts;
    char *text;

    while (url.len > 0 && url.data[url.len - 1] == '/')
        url.len--;
    url_parse(url, URL_WITH_PATH, &parts);
    if (!bytes_is_word(url) ||
        !(bytes_equal_str(parts.scheme, "http") || bytes_equal_str(parts.scheme, "https"))) {
        auth_report(r, place, "the URL of the account server must begin with http:// or https://");
    } else if (asprintf(&text, "%.*s%s/", BYTES_ARG(url), path) < 0) {
        auth_report(r, place, "out of memory");
    } else {
        o->type = RESOLVER_URL;
        o->url = auth_keep(r, text);
        free(text);
    }
}

static void read_duration(struct auth_reading *r, const struct conf_value *value, int64_t min_ns,
                          int64_t *out_ns)
{
    *out_ns = auth_duration_ns(value);
    if (*out_ns < min_ns)
        auth_report(r, value->place, "resolver: %s: expected a duration such as \"2m\"",
                    value->key);
}

static void read_period(struct auth_reading *r, const struct conf_value *value, void *field)
{
    read_duration(r, value, 1, field);
}

static void read_ttl(struct auth_reading *r, const struct conf_value *value, void *field)
{
    read_duration(r, value, 0, field);
}

static const struct block_key resolver_keys[] = {
    {.names = "type"}, /* read_resolver() */
    {"dir", auth_read_text, BLOCK_FIELD(resolver_options, dir)},
    {"limit", auth_read_limit, BLOCK_FIELD(resolver_options, limit)},
    {"timeout", read_period, BLOCK_FIELD(resolver_options, timeout_ns)},
    {}};

static const struct block_key full_resolver_keys[] = {
    {.more = resolver_keys},
    {"interval", read_period, BLOCK_FIELD(resolver_options, interval_ns)},
    {"allow_delete", auth_read_flag, BLOCK_FIELD(resolver_options, allows_delete)},
    {"hard_delete", auth_read_flag, BLOCK_FIELD(resolver_options, deletes_hard)},
    {}};

static const struct block_key cache_resolver_keys[] = {
    {.more = resolver_keys}, {"ttl", read_ttl, BLOCK_FIELD(resolver_options, ttl_ns)}, {}};

static void read_directory(struct auth_reading *r, const struct conf_value *block,
                           struct resolver_options *o)
{
    bool is_full = o->type == RESOLVER_FULL;

    block_read_short(r, block, is_full ? full_resolver_keys : cache_resolver_keys, o);
    if (o->limit <= 0)
        o->limit = is_full ? 0 : CACHE_LIMIT_DEFAULT;
    if (o->dir == NULL || o->dir[0] == '\0')
        auth_report(r, block->place, "resolver: set dir to a directory for account JWTs");
    if (o->deletes_hard && !o->allows_delete)
        auth_report(r, block->place, "resolver: hard_delete needs allow_delete: true");
}

static void read_resolver(struct auth_reading *r, const struct conf_value *value)
{
    struct resolver_options *o = &trust_of(r->auth)->resolver;
    const struct conf_value *type = value->kind == CONF_MAP ? conf_find(value, "type") : value;
    struct bytes text = bytes_of_str(type == NULL ? "" : text_of(type));

    if (type == value && text.len > 4 && strncasecmp(text.data, "URL(", 4) == 0) {
        const char *url = text.data + strcspn(text.data, "(");

        url += strspn(url, "(\" ");
        set_url(r, value->place, bytes_of(url, strcspn(url, "\" )")), "");
    } else if (type != value &&
               (bytes_equal_nocase(text, "full") || bytes_equal_nocase(text, "cache"))) {
        o->type = bytes_equal_nocase(text, "full") ? RESOLVER_FULL : RESOLVER_CACHE;
        read_directory(r, value, o);
    } else if (!bytes_equal_nocase(text, "MEMORY") && !bytes_equal_nocase(text, "MEM")) {
        auth_report(r, value->place,
                    "resolver: expected MEMORY, URL(https://...), or a block with type: full or "
                    "type: cache");
    }
}

/* Signatures are slow, so tokens that the <running> configuration already has are not verified again. */
static void read_preload(struct auth_reading *r, const struct conf_value *block,
                         const struct auth *running)
{
    const json_t *known =
        running == NULL || trust_of(running) == NULL ? NULL : trust_of(running)->preload;

    if (block->kind != CONF_MAP)
        auth_error(r, block, "resolver_preload", "a map from account keys to JWTs");
    else if (trust_of(r->auth)->resolver.type == RESOLVER_URL && block->first != NULL)
        auth_report(r, block->key_place,
                    "resolver_preload: a resolver with a URL stores nothing; remove the option");
    for (const struct conf_value *m = block->first; block->kind == CONF_MAP && m != NULL;
         m = m->next) {
        struct nats_jwt jwt;
        struct bytes text = bytes_of_str(text_of(m));
        const char *error = bytes_equal_str(text, json_read_text(known, m->key))
                                ? nats_jwt_peek(&jwt, text, NATS_JWT_ACCOUNT)
                                : nats_jwt_read(&jwt, text, NATS_JWT_ACCOUNT);

        if (error == NULL && strcmp(jwt.subject, m->key) != 0)
            error = "it is the token of another account";
        if (error != NULL)
            auth_report(r, m->place, "resolver_preload: invalid account JWT: %s", error);
        else if (r->errors == 0 && !operator_trusts(trust_of(r->auth), jwt.issuer)) {
            auth_warn(r, m->place,
                      "resolver_preload: no trusted key has signed this account, so its users "
                      "cannot connect");
        }
        if (error == NULL)
            put(r, trust_of(r->auth)->preload, m->key, json_string(m->text));
        nats_jwt_fini(&jwt);
    }
}

/* --- operators -------------------------------------------------------------------------------- */

/* <value> is a token, or names a file with one. nsc writes lines of dashes around it. */
static const char *read_operator_token(const struct conf_value *value, struct nats_jwt *jwt)
{
    struct bytes text = bytes_of_str(text_of(value));
    TEXT_FILE_AUTO char *file = NULL;
    const char *reason;
    struct bytes token = bytes_of_str("");

    if (!bytes_start_with(text, bytes_of_str("eyJ"))) {
        file = text_file_read(text.data, FILE_BYTES_MAX, TEXT_FILE_REGULAR, &reason);
        if (file == NULL)
            return reason; /* without the value: somebody may have put a secret seed there */
        text = bytes_of_str(file);
    }
    while (text.len > 0 && !bytes_start_with(token, bytes_of_str("eyJ")))
        token = bytes_trim(text_take_line(&text));
    return nats_jwt_read(jwt, token, NATS_JWT_OPERATOR);
}

static const char *add_operator(struct auth_reading *r, const struct operator_options *o,
                                const struct nats_jwt *jwt)
{
    struct operator_trust *trust = trust_of(r->auth);
    const char *error = NULL;
    const json_t *signers = nats_jwt_texts(jwt->nats, "signing_keys", &error);
    bool is_strict = nats_jwt_flag(jwt->nats, "strict_signing_key_usage", &error);
    const char *url = nats_jwt_text(jwt->nats, "account_server_url", &error);
    const char *version = nats_jwt_text(jwt->nats, "assert_server_version", &error);
    const struct conf_value *all = o->operators;

    if (version[0] != '\0' && leaf_version_number(version) > leaf_version_number(NATTER_VERSION))
        return "its assert_server_version is above this node's " NATTER_VERSION
               "; lower it with nsc";
    if (!is_strict)
        put(r, trust->keys, jwt->subject, json_false());
    for (size_t i = 0; i < json_array_size(signers); i++) {
        const char *key = json_string_value(json_array_get(signers, i));

        if (!nkey_is_valid(NKEY_OPERATOR, key))
            return "a signing key is not the key of an operator";
        put(r, trust->keys, key, json_boolean(is_strict));
    }
    if (trust->key[0] == '\0') {
        trust->key = auth_keep(r, jwt->subject);
        trust->name = auth_keep(r, jwt->name);
    }
    if (url[0] != '\0' && o->resolver == NULL &&
        (all->kind != CONF_ARRAY || all->first->next == NULL))
        set_url(r, all->place, bytes_of_str(url), "/accounts");
    return error;
}

/* Returns the system account that the operators name, or "". If they name several, the configured one wins. */
static const char *read_operators(struct auth_reading *r, const struct operator_options *o,
                                  const char *configured)
{
    const char *system = "";

    CONF_EACH (item, o->operators) {
        struct nats_jwt jwt = {0};
        const char *error = read_operator_token(item, &jwt);
        const char *named = nats_jwt_text(jwt.nats, "system_account", &error);

        if (error != NULL) {
            auth_report(r, item->place,
                        "operator: %s; expected the operator's token, or a file with it", error);
        } else if ((error = add_operator(r, o, &jwt)) != NULL) {
            auth_report(r, item->place, "operator: %s", error);
        } else if (system[0] == '\0' || (named[0] != '\0' && strcmp(named, configured) == 0)) {
            system = auth_keep(r, named);
        }
        nats_jwt_fini(&jwt);
    }
    return system;
}

/* Sets the system account, from the option system_account (<configured>) and the operator's token (<named>). Either may
 * be "". */
static void choose_system_key(struct auth_reading *r, const struct auth_sources *sources,
                              const char *configured, const char *named)
{
    const struct operator_trust *trust = trust_of(r->auth);
    const struct operator_options *o = sources->authority_options;
    const char *key = named[0] != '\0' ? named : configured;
    const char *error = NULL;

    r->auth->system_account = key[0] != '\0'               ? key
                              : sources->no_system_account ? NULL
                                                           : AUTH_SYSTEM_ACCOUNT;
    if (configured[0] != '\0' && strcmp(configured, key) != 0)
        error = "system_account in config and operator JWT must be identical; remove the option";
    else if (key[0] != '\0' && !nkey_is_valid(NKEY_ACCOUNT, key))
        error = "system_account: with an operator, expected a public key: A and 55 letters";
    else if (key[0] == '\0' && trust->resolver.dir != NULL)
        error = "resolver: this type needs a system account; set system_account to its public key";
    else if (key[0] != '\0' && trust->resolver.type == RESOLVER_MEMORY &&
             json_object_get(trust->preload, key) == NULL)
        error = "error resolving system account: account missing; add it to resolver_preload";
    if (error != NULL) {
        auth_report(r,
                    configured[0] != '\0' || o->resolver == NULL ? sources->system_account_place
                                                                 : o->resolver->place,
                    "%s", error);
    }
}

/* --- the other options ------------------------------------------------------------------------ */

/* The sentinel must be a bearer token, since clients do not have its private key. A token without any rights may get
 * that flag from the scope of its signing key. Only the account's token has the scopes, so the login checks that. */
static void read_sentinel(struct auth_reading *r, const struct conf_value *value)
{
    struct user_rights rights;
    struct nats_jwt jwt;
    const char *error = nats_jwt_read(&jwt, bytes_of_str(text_of(value)), NATS_JWT_USER);

    if (error == NULL && (error = user_rights_read(&rights, jwt.nats, 0)) == NULL &&
        !rights.is_bearer && !rights.is_empty)
        error = "expected a bearer token, or one of a scoped signing key";
    if (error != NULL)
        auth_report(r, value->place, "default_sentinel: %s", error);
    r->auth->also_enters = "anybody, with default_sentinel";
    trust_of(r->auth)->default_sentinel = auth_keep(r, value->text);
    nats_jwt_fini(&jwt);
}

static void refuse_option(struct auth_reading *r, const struct conf_value *value, const char *why)
{
    if (value != NULL && !value->used_as_variable)
        auth_report(r, value->key_place, "%.100s: %s", conf_shown_key(value), why);
}

/* Each of these would be a way around the operator, or would silently have no effect. */
static void refuse_other_logins(struct auth_reading *r, const struct auth_sources *s)
{
    static const char *const in_tokens =
        "with an operator, this belongs in the account and user JWTs; remove it";

    if (s->accounts != NULL && s->accounts->first != NULL) {
        refuse_option(
            r, s->accounts,
            "operators do not allow Accounts to be configured directly; create them with nsc");
    }
    refuse_option(r, s->mappings, in_tokens);
    refuse_option(r, s->pod_tokens, in_tokens);
    refuse_option(r, s->unrouted, "not available with an operator; remove it");
    for (const struct conf_value *m = s->authorization == NULL ? NULL : s->authorization->first;
         m != NULL; m = m->next) {
        if (m->key != NULL && !text_has_word_nocase("timeout confirm_subscriptions", m->key))
            refuse_option(r, m, in_tokens);
    }
    if (r->errors == 0 && r->auth->kind != AUTH_OPEN) {
        auth_report(r, r->place,
                    "operators do not allow users to be configured directly; remove --user, --pass "
                    "and --auth");
    }
    if (s->no_auth_user != NULL && s->no_auth_user[0] != '\0')
        auth_report(r, s->no_auth_user_place,
                    "no_auth_user not compatible with Trusted Operator; use default_sentinel");
}

static bool begin_trust(struct auth_reading *r)
{
    struct operator_trust *trust = auth_allocate(r, sizeof *trust);

    if (trust == NULL)
        return false;
    ((struct operator_rules *)r->auth->of_authority)->trust = trust;
    *trust =
        (struct operator_trust){.keys = json_object(),
                                .preload = json_object(),
                                .pinned_accounts = json_object(),
                                .name = "",
                                .key = "",
                                .resolver = {.timeout_ns = (int64_t)(CLOCK_NS_PER_SEC / 10 * 19),
                                             .interval_ns = (int64_t)(60 * CLOCK_NS_PER_SEC)}};
    if (trust->keys == NULL || trust->preload == NULL || trust->pinned_accounts == NULL)
        auth_report(r, (struct conf_place){0}, "out of memory");
    return true;
}

/* <root> is the option operator or trusted_keys. */
static void read_trust(struct auth_reading *r, const struct auth_sources *s,
                       const struct conf_value *root)
{
    const struct operator_options *o = s->authority_options;
    const char *configured = s->system_account == NULL ? "" : s->system_account;
    unsigned errors;
    const char *named;

    refuse_other_logins(r, s);
    r->auth->kind = AUTH_EXTERNAL;
    errors = r->errors;
    if (o->operators != NULL)
        refuse_option(r, o->trusted_keys, "this and operator cannot both be set; choose one");
    read_keys(r, o->trusted_keys, NKEY_OPERATOR, trust_of(r->auth)->keys);
    named = read_operators(r, o, configured);
    if (r->errors == errors && json_object_size(trust_of(r->auth)->keys) == 0)
        auth_report(r, root->place, "%s: no key may sign accounts; add one", root->key);
    if (o->resolver != NULL)
        read_resolver(r, o->resolver);
    else if (r->errors == errors && trust_of(r->auth)->resolver.url == NULL)
        auth_report(r, root->place, "operators require an account resolver; set resolver");
    if (o->resolver_preload != NULL)
        read_preload(r, o->resolver_preload, s->running);
    if (r->errors == errors)
        choose_system_key(r, s, configured, named);
    read_keys(r, o->resolver_pinned_accounts, NKEY_ACCOUNT, trust_of(r->auth)->pinned_accounts);
    if (o->default_sentinel != NULL)
        read_sentinel(r, o->default_sentinel);
}

void operator_read(struct auth_reading *r, const struct auth_sources *s)
{
    const struct operator_options *o = s->authority_options;
    const struct conf_value *root = o->operators != NULL ? o->operators : o->trusted_keys;
    const struct conf_value *dependent[] = {o->resolver, o->resolver_preload,
                                            o->resolver_pinned_accounts, o->default_sentinel};

    if (root != NULL && root->kind == CONF_ARRAY && root->first == NULL)
        root = root == o->operators ? o->trusted_keys : NULL; /* an empty list counts as none */
    for (size_t i = 0; root == NULL && i < sizeof dependent / sizeof dependent[0]; i++)
        refuse_option(r, dependent[i], "this needs an operator; set operator, or remove it");
    if (root != NULL || r->callout != NULL) {
        r->auth->of_authority = auth_allocate(r, sizeof(struct operator_rules));
        if (r->auth->of_authority == NULL)
            return;
        r->auth->authority = s->authority;
    }
    if (root != NULL && begin_trust(r))
        read_trust(r, s, root);
    else
        auth_choose_system_account(r, s);
    if (r->callout != NULL)
        callout_read(r, r->callout);
}

void operator_free(void *of_authority)
{
    struct operator_rules *rules = of_authority;

    if (rules->trust != NULL) {
        json_decref(rules->trust->keys);
        json_decref(rules->trust->preload);
        json_decref(rules->trust->pinned_accounts);
    }
    if (rules->callout != NULL) {
        json_decref(rules->callout->users);
        json_decref(rules->callout->accounts);
    }
}

/* --- while the node runs ---------------------------------------------------------------------- */

static bool is_same_resolver(const struct resolver_options *a, const struct resolver_options *b)
{
    return a->type == b->type && text_equal(a->url, b->url) && text_equal(a->dir, b->dir) &&
           a->limit == b->limit && a->timeout_ns == b->timeout_ns &&
           a->interval_ns == b->interval_ns && a->ttl_ns == b->ttl_ns &&
           a->allows_delete == b->allows_delete && a->deletes_hard == b->deletes_hard;
}

const char *operator_find_change(const struct auth *a, const struct auth *b)
{
    if (trust_of(a) == NULL || trust_of(b) == NULL)
        return trust_of(a) == trust_of(b) ? NULL : "operator";
    if (!json_equal(trust_of(a)->keys, trust_of(b)->keys))
        return "operator";
    if (!text_equal(a->system_account, b->system_account))
        return "system_account";
    return is_same_resolver(&trust_of(a)->resolver, &trust_of(b)->resolver) ? NULL : "resolver";
}

void operator_share_rules(const struct auth *auth, struct auth_account *account)
{
    const struct auth_account *global = auth_find_account(auth, AUTH_GLOBAL_ACCOUNT);

    if (global == NULL || auth_is_system_account(auth, account->name))
        return;
    account->last_value = global->last_value;
    account->shared_last_value = &global->last_value;
    memcpy(account->of_modules, global->of_modules, sizeof account->of_modules);
    account->key_rules = global->key_rules;
    account->tenant_rules = global->tenant_rules;
}
