#include "node/config/read/auth_build.h"

#include "lib/base/clock.h"
#include "lib/base/text.h"
#include "lib/login/password.h"
#include "lib/nats/subject.h"
#include "node/auth/authority.h"
#include "node/auth/templates.h"
#include "node/config/read/auth_read.h"

#define TIMEOUT_DEFAULT_NS ((int64_t)(2 * CLOCK_NS_PER_SEC))

static const char *null_if_empty(const char *text)
{
    return text_is_set(text) ? text : NULL;
}

/* Indexes the user by distinguished name, if its name is one. */
static bool index_dn(struct auth *auth, struct user *user)
{
    struct distinguished_name dn;

    return !auth_maps_any_certificate(auth) || !dn_read(&dn, user->name) ||
           table_add(&auth->by_dn, dn_hash(&dn), user);
}

static void index_users(struct auth_reading *r)
{
    struct auth *auth = r->auth;

    for (size_t i = 0; i < auth->user_count; i++) {
        struct user *user = &auth->users[i];
        bool has_key = user->nkey[0] != '\0';
        const char *id = has_key ? user->nkey : user->name;
        bool is_known =
            has_key ? auth_find_nkey(auth, id) != NULL : auth_find_user(auth, id) != NULL;

        if (is_known) {
            auth_report(r, user->place, "Duplicate user \"%.100s\" detected",
                        has_key && id[0] != 'U' ? "***" : id); /* may be a seed, which is secret */
        } else if (!table_add(has_key ? &auth->by_nkey : &auth->by_name,
                              bytes_hash(bytes_of_str(id)), user) ||
                   !index_dn(auth, user)) {
            auth_report(r, user->place, "out of memory");
        }
    }
}

/* A template such as a Helm chart writes an empty token or user if its value is missing. That is an error, because
 * everybody could then log in. */
static void check_not_empty(struct auth_reading *r, const char *what, const char *value)
{
    if (value != NULL && value[0] == '\0') {
        auth_report(r, r->place,
                    "authorization: the %s is empty; set one, or remove it to allow all clients",
                    what);
    }
}

/* Sets <kind>. Conflicting credentials are an error. */
static void choose_kind(struct auth_reading *r)
{
    struct auth *auth = r->auth;
    bool has_user = r->user != NULL || r->password != NULL;
    bool has_token = auth->token != NULL;
    bool has_list = r->has_users || r->earlier_issuers != nullptr; /* maybe an empty one */

    if (has_user && has_token)
        auth_report(r, r->place, "Cannot have a user/pass and token");
    if (has_user && r->has_users)
        auth_report(r, r->place, "Can not have a single user/pass and a users array");
    if (has_token && r->has_users)
        auth_report(r, r->place, "Can not have a token and a users array");
    if (has_user && r->user == NULL)
        auth_report(r, r->place, "authorization: there is a password but no user; add a user");
    else if (has_user && !text_is_set(r->password))
        auth_warn_of_open_user(r, r->place);
    check_not_empty(r, "user", r->user);
    check_not_empty(r, "token", auth->token);
    auth->kind = has_token ? AUTH_TOKEN : has_user ? AUTH_USER : has_list ? AUTH_USERS : AUTH_OPEN;
    if (has_user) {
        auth->sole.name = text_or_empty(r->user);
        auth->sole.password = text_or_empty(r->password);
        auth_check_secret(r, r->place, auth->sole.password);
    }
    if (has_token) {
        auth->sole.password = auth->token;
        auth_check_secret(r, r->place, auth->token);
    }
}

/* The password of an unknown user is checked against a *decoy*, a bcrypt hash with the cost of a real one. Otherwise
 * a quick refusal would show that the name does not exist. */
static void choose_decoy(struct auth *auth)
{
    if (auth->kind == AUTH_USER && password_is_hash(auth->sole.password))
        password_make_decoy(auth->sole.password, auth->decoy);
    for (size_t i = 0; i < auth->user_count && auth->decoy[0] == '\0'; i++) {
        if (password_is_hash(auth->users[i].password))
            password_make_decoy(auth->users[i].password, auth->decoy);
    }
}

void auth_choose_system_account(struct auth_reading *r, const struct auth_sources *sources)
{
    const char *name = null_if_empty(sources->system_account);

    if (name == NULL) {
        bool is_there =
            !sources->no_system_account || auth_find_account(r->auth, AUTH_SYSTEM_ACCOUNT) != NULL;

        r->auth->system_account = is_there ? AUTH_SYSTEM_ACCOUNT : NULL;
        return;
    }
    r->auth->system_account = name;
    if (strcmp(name, AUTH_GLOBAL_ACCOUNT) == 0 ||
        (strcmp(name, AUTH_SYSTEM_ACCOUNT) != 0 && auth_find_account(r->auth, name) == NULL)) {
        auth_report(r, sources->system_account_place,
                    "system_account: account \"%.255s\" is not defined; add it to accounts", name);
    }
}

/* True if the authorization block only has options of the global account. */
static bool has_only_account_options(const struct conf_value *block)
{
    if (block->kind != CONF_MAP)
        return false;
    for (const struct conf_value *value = block->first; value != NULL; value = value->next) {
        if (!text_has_word_nocase("confirm_subscriptions limits", value->key))
            return false;
    }
    return block->first != NULL;
}

/* Whether the configuration only adds users of the system account to an open node. As in nats-server, another account
 * or an authorization block closes the node, even without users. */
static bool has_only_system_users(const struct auth *auth, const struct conf_value *authorization)
{
    if (authorization != NULL && !has_only_account_options(authorization))
        return false;
    for (size_t i = 0; i < auth->account_count; i++) {
        const char *name = auth->accounts[i].name;

        if (!auth_is_system_account(auth, name) && strcmp(name, AUTH_GLOBAL_ACCOUNT) != 0)
            return false;
    }
    for (size_t i = 0; i < auth->user_count; i++) {
        if (!auth_is_system_account(auth, auth->users[i].account))
            return false;
    }
    return auth->user_count > 0 && auth->issuers == NULL;
}

static const struct user *find_no_auth_user(struct auth_reading *r, const char *name,
                                            struct conf_place place)
{
    const struct user *user;

    if (!text_is_set(name))
        return NULL;
    user = auth_find_user(r->auth, name);
    if (user == NULL)
        auth_report(r, place, "no_auth_user: no list of users has a user named \"%.100s\"", name);
    return user;
}

static void choose_no_auth_user(struct auth_reading *r, const struct auth_sources *sources)
{
    for (int i = 0; i < AUTH_PORTS_MAX; i++) {
        const struct port_user *port = &sources->port_users[i];

        r->auth->port_users[i] = *port;
        /* The protocols of one module share the option, which must not be reported twice. */
        r->auth->port_users[i].user = i > 0 && port[-1].name == port->name
                                          ? r->auth->port_users[i - 1].user
                                          : find_no_auth_user(r, port->name, port->place);
    }
    if (sources->maps_certificates || auth_is_external(r->auth))
        return;
    r->auth->no_auth_user =
        find_no_auth_user(r, sources->no_auth_user, sources->no_auth_user_place);
    if (r->auth->no_auth_user == NULL && has_only_system_users(r->auth, sources->authorization))
        r->auth->no_auth_user = &r->auth->sole;
}

/* An empty list of users or tokens admits nobody. An empty block, or one with only limits, admits everybody, although
 * it is easily taken for protection. */
static void warn_if_no_users(struct auth_reading *r, const struct auth_sources *sources)
{
    const struct auth *auth = r->auth;
    const struct conf_value *block =
        sources->authorization != NULL ? sources->authorization : sources->accounts;
    bool only_confirms = block != NULL && has_only_account_options(block) &&
                         block->first->next == NULL && conf_find(block, "limits") == NULL;

    if (block == nullptr || auth->user_count > 0 || auth->issuers != nullptr)
        return;
    if (auth->kind == AUTH_OPEN && sources->authorization != nullptr && !only_confirms) {
        auth_warn(r, block->place, "%s: there are no users, so anyone can connect", block->key);
    } else if (auth->kind == AUTH_USERS && auth->authority == nullptr) {
        auth_warn(r, block->place,
                  "%s: the list of %s is empty, so nobody can connect; to admit everybody, "
                  "remove the list",
                  block->key, r->has_users ? "users" : "tokens");
    }
}

/* Gives the top-level slow_subscribers to all users, except those of the system account. These rules drop messages,
 * and the tools in that account need every event and answer. */
static void read_slow_rules(struct auth_reading *r, const struct conf_value *value)
{
    struct auth *auth = r->auth;
    const struct slow_rule_list *list = NULL;

    slow_rules_read(r, value, &list);
    auth->sole.slow_rules.of[SLOW_OF_NODE] = list;
    for (size_t i = 0; i < auth->user_count; i++) {
        if (!auth_is_system_account(auth, auth->users[i].account))
            auth->users[i].slow_rules.of[SLOW_OF_NODE] = list;
    }
    for (struct token_issuer *issuer = auth->issuers; issuer != NULL; issuer = issuer->next)
        issuer->user.slow_rules.of[SLOW_OF_NODE] = list;
}

/* Tokens must lead to an existing account. The system account is refused, because its users can see and close all
 * connections. The account of revocable tokens stores their revocations, including those of other nodes. */
static void check_accounts_of_issuers(struct auth_reading *r)
{
    const struct auth *auth = r->auth;

    for (const struct token_issuer *issuer = auth->issuers; issuer != NULL; issuer = issuer->next) {
        const char *name = issuer->user.account;

        if (!auth_has_account(auth, name) || auth_is_system_account(auth, name)) {
            auth_report(r, issuer->user.place,
                        "tokens: account: expected one of accounts, other than the system account");
        } else if (issuer->is_revocable && auth_find_account(auth, name) != NULL) {
            auth_find_account(auth, name)->last_value.has_revocations = true;
        }
        if (issuer->is_revocable && auth->of_nodes != NULL &&
            !permissions_may_publish(auth->of_nodes, bytes_of_str(REVOCATION_PREFIX "name"))) {
            auth_report(r, issuer->user.place,
                        "tokens: revocable needs " REVOCATION_PREFIX
                        "* in cluster.permissions.import");
        }
    }
}

static void read_sources(struct auth_reading *r, const struct auth_sources *sources)
{
    const struct conf_value *authorization = sources->authorization;
    const struct conf_value *limits = NULL;
    struct permissions *of_nodes;

    /* Credentials on the command line replace those in the configuration file. */
    r->user = auth_keep(r, null_if_empty(sources->user));
    r->password = auth_keep(r, null_if_empty(sources->password));
    r->auth->token = auth_keep(r, null_if_empty(sources->token));
    r->has_flags = r->user != NULL || r->password != NULL || r->auth->token != NULL;
    if (authorization != NULL && authorization->kind == CONF_MAP)
        limits = conf_find(authorization, "limits");
    if (sources->pod_tokens != NULL)
        tokens_read(r, sources->pod_tokens, nullptr);
    if (authorization != NULL)
        auth_read_authorization(r, authorization);
    tokens_read_end(r);
    auth_read_global(r, sources, limits);
    if (sources->accounts != NULL) {
        auth_read_accounts(r, sources->accounts);
        imports_read(r, sources->accounts);
    }
    /* As in nats-server: next to a list of users, a password without a user name is only a variable. */
    if (!r->has_flags && r->has_users && r->user == NULL)
        r->password = NULL;
    if (sources->of_nodes != NULL && (of_nodes = permissions_read(r, sources->of_nodes)) != NULL) {
        of_nodes->is_for_servers = true;
        r->auth->of_nodes = of_nodes;
    }
    index_users(r);
    choose_kind(r);
    if (sources->authority != NULL)
        sources->authority->read(r, sources);
    else
        auth_choose_system_account(r, sources);
    if (r->callout != NULL && r->auth->authority == NULL) {
        auth_report(r, r->callout->key_place, "%s: this build has no auth callout module",
                    r->callout->key);
    }
    warn_if_no_users(r, sources);
    choose_decoy(r->auth);
    check_accounts_of_issuers(r);
    auth_read_jetstream(r, sources);
    read_slow_rules(r, sources->slow_subscribers);
    choose_no_auth_user(r, sources);
}

/* Returns r->auth, or frees it after errors. */
static struct auth *finish_reading(struct auth_reading *r)
{
    struct auth *auth = r->auth;

    for (size_t i = 0; i <= auth->user_count; i++) {
        struct user *user = i < auth->user_count ? &auth->users[i] : &auth->sole;

        user->owner = &auth->owner;
        user->kind = auth->kind;
        user->is_mapped = auth->maps_certificates;
    }
    if (r->errors == 0)
        return auth;
    auth_free(auth);
    return NULL;
}

struct auth *auth_build(const struct auth_sources *sources, const struct auth_listener *listener)
{
    struct auth_reading r = {.listener = listener, .sources = sources, .auth = auth_new()};

    if (r.auth == NULL) {
        auth_report(&r, (struct conf_place){0}, "out of memory");
        return NULL;
    }
    *r.auth = (struct auth){
        .owner = r.auth->owner,
        .timeout_ns = sources->timeout_ns > 0 ? sources->timeout_ns : TIMEOUT_DEFAULT_NS,
        .maps_certificates = sources->maps_certificates,
        .unmapped_types = sources->unmapped_types,
        .mapped_types = sources->mapped_types,
        .sole = {.name = "", .password = "", .nkey = "", .account = AUTH_GLOBAL_ACCOUNT}};
    read_sources(&r, sources);
    for (struct token_issuer *issuer = r.auth->issuers; issuer != NULL; issuer = issuer->next)
        templates_index(r.auth, issuer);
    return finish_reading(&r);
}

struct auth *auth_build_leafnodes(const struct auth_leaf_sources *sources,
                                  const struct auth_listener *listener)
{
    struct auth_reading r = {.listener = listener,
                             .sources = &(struct auth_sources){.respeller = sources->respeller},
                             .auth = auth_new()};

    if (r.auth == NULL) {
        auth_report(&r, (struct conf_place){0}, "out of memory");
        return NULL;
    }
    auth_read_leaf_users(&r, sources);
    index_users(&r);
    choose_decoy(r.auth);
    r.auth->kind = r.auth->user_count > 0 || r.has_users ? AUTH_USERS : AUTH_OPEN;
    return finish_reading(&r);
}
