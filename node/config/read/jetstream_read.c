/* Reads the options jetstream and default_js_domain. auth_read.h and auth.h declare the functions.
 *
 * A natter-node stores no streams, but its clients can use those of nats-servers. That needs only imports and
 * mappings, which auth_give_jetstream() adds to each account:
 *
 *     streams in the same cluster   the account imports the service "$JS.API.>" from the system account
 *     jetstream.domain: hub         "$JS.hub.API.INFO" is also mapped to "$JS.API.INFO"
 *     default_js_domain: {A: hub}   in A, "$JS.API.INFO" is mapped to "$JS.hub.API.INFO", for streams behind a hub */
#include "lib/base/text.h"
#include "lib/nats/jetstream.h"
#include "lib/nats/subject.h"
#include "node/config/read/auth_read.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

/* --- what accounts need ----------------------------------------------------------------------- */

static bool has_jetstream_import(const struct imports *imports)
{
    const struct import_list *services = &imports->of[IMPORT_SERVICE];

    for (size_t i = 0; i < services->count; i++) {
        if (subject_covers(subject_transform_source(services->items[i].outward),
                           bytes_of_str(JETSTREAM_API)))
            return true;
    }
    return false;
}

/* Adds { service: { account: SYS, subject: "$JS.API.>" }, share: true }. False when out of memory. */
static bool import_api(struct auth_account *account, const char *system_account)
{
    struct wanted_import wanted = {.kind = IMPORT_SERVICE,
                                   .account = system_account,
                                   .subject = JETSTREAM_API,
                                   .shares = true};
    struct transform_error refusal;

    return imports_add(&account->imports, &wanted, &(struct export){0}, &refusal);
}

/* --- domains ---------------------------------------------------------------------------------- */

/* The subjects that a domain's prefix can stand before: "$JS.hub.API.INFO" means "$JS.API.INFO", and
 * "$JS.hub.API.$KV.b.key" means "$KV.b.key". nats-server has the same table. */
static const char *const domain_subjects[] = {
    "$JS.API.INFO",   "$JS.API.STREAM.>", "$JS.API.CONSUMER.>", "$JS.API.DIRECT.>",
    "$JS.API.META.>", "$JS.API.SERVER.>", "$JS.API.ACCOUNT.>",  "$KV.>",
    "$OBJ.>"};

enum domain_mapping { REMOVE_DOMAIN, ADD_DOMAIN };

/* False when out of memory. */
static bool map_domain(struct auth_account *account, const char *domain, enum domain_mapping way)
{
    if (account->mappings == NULL)
        account->mappings = mappings_new();
    for (size_t i = 0; i < sizeof domain_subjects / sizeof domain_subjects[0]; i++) {
        struct bytes plain = bytes_of_str(domain_subjects[i]);
        struct bytes rest = plain;
        struct mapping_destination to = {.weight = 100};
        struct transform_error refusal;
        char named[JETSTREAM_DOMAIN_MAX + sizeof "$JS..API.CONSUMER.>"];

        bytes_skip(&rest, JETSTREAM_API_PREFIX);
        snprintf(named, sizeof named, "$JS.%s.API.%.*s", domain, BYTES_ARG(rest));
        to.subject = way == ADD_DOMAIN ? bytes_of_str(named) : plain;
        if (account->mappings == NULL ||
            !mappings_add(account->mappings, way == ADD_DOMAIN ? plain : bytes_of_str(named), &to,
                          1, &refusal))
            return false;
    }
    return true;
}

/* Returns the name, which may be empty. NULL after reporting an error. */
static const char *read_domain(struct auth_reading *r, const struct conf_value *value,
                               const char *option)
{
    const char *text = auth_text(r, value, option);

    if (text == NULL || (strlen(text) <= JETSTREAM_DOMAIN_MAX && strpbrk(text, ".*> \t") == NULL))
        return text;
    auth_report(r, value->place, "%s: expected a name of up to %d bytes without dots", option,
                JETSTREAM_DOMAIN_MAX);
    return NULL;
}

static struct auth_account *find_or_add_global(struct auth_reading *r, const char *name)
{
    struct auth_account *account = auth_find_account(r->auth, name);

    return account == NULL && strcmp(name, AUTH_GLOBAL_ACCOUNT) == 0
               ? auth_add_account(r, name, (struct conf_place){0})
               : account;
}

const char *auth_default_js_domain(const struct auth *auth, const char *name)
{
    return json_string_value(json_object_get(auth->default_js_domains, name));
}

/* Reads one member of default_js_domain: { ACCOUNT: DOMAIN }. */
static void read_default_domain(struct auth_reading *r, const struct conf_value *value)
{
    struct auth *auth = r->auth;
    const char *domain = read_domain(r, value, "default_js_domain");
    struct auth_account *account = find_or_add_global(r, value->key);
    bool has_token = auth_is_external(auth) && nkey_is_valid(NKEY_ACCOUNT, value->key);

    if (auth->default_js_domains == NULL)
        auth->default_js_domains = json_object();
    if ((account == NULL && !has_token) || auth_is_system_account(auth, value->key)) {
        auth_report(r, value->key_place,
                    "default_js_domain: expected the name of an account in accounts, other than "
                    "the system account");
    } else if (domain == NULL) {
        return;
    } else if (domain[0] != '\0' && account != NULL && account->uses_jetstream) {
        auth_report(r, value->key_place,
                    "default_js_domain contains account name \"%s\" with enabled JetStream",
                    account->name);
    } else if (json_object_set_new_nocheck(auth->default_js_domains, value->key,
                                           json_string_nocheck(domain)) != 0) {
        auth_report(r, value->place, "out of memory");
    }
}

/* --- the configuration ------------------------------------------------------------------------ */

/* Returns the global account if no account but the system account is configured, and otherwise NULL. All clients are
 * in the global account then, and it may use JetStream without being told to. */
static struct auth_account *take_global_account(struct auth_reading *r)
{
    for (size_t i = 0; i < r->auth->account_count; i++) {
        const char *name = r->auth->accounts[i].name;

        if (strcmp(name, AUTH_GLOBAL_ACCOUNT) != 0 && strcmp(name, r->auth->system_account) != 0)
            return NULL;
    }
    return find_or_add_global(r, AUTH_GLOBAL_ACCOUNT);
}

static void warn_of_storage_options(struct auth_reading *r, const struct conf_value *block)
{
    for (const struct conf_value *value = block->first; value != NULL; value = value->next) {
        if (auth_is_key(value, "enabled domain"))
            continue;
        auth_warn(r, value->key_place,
                  "jetstream: options for storage have no effect in natter-node, because "
                  "nats-servers in the same cluster store the streams");
        return;
    }
}

static void mark_system_imports(const struct imports *imports, const char *system_account)
{
    for (size_t i = 0; imports != NULL && i < imports->of[IMPORT_SERVICE].count; i++) {
        struct import *import = &imports->of[IMPORT_SERVICE].items[i];

        import->is_from_system = strcmp(import->account, system_account) == 0;
    }
}

static bool has_default_domain(const struct auth *auth, const char *name)
{
    return text_is_set(auth_default_js_domain(auth, name));
}

bool auth_give_jetstream(const struct auth *auth, struct auth_account *account)
{
    bool is_done = true;

    if (auth->has_jetstream && account->uses_jetstream &&
        !auth_is_system_account(auth, account->name)) {
        is_done = account->imports != NULL && has_jetstream_import(account->imports);
        is_done = (is_done || import_api(account, auth->system_account)) &&
                  (auth->js_domain == NULL || map_domain(account, auth->js_domain, REMOVE_DOMAIN));
    } else if (has_default_domain(auth, account->name)) {
        is_done = map_domain(account, auth_default_js_domain(auth, account->name), ADD_DOMAIN);
    }
    if (auth->has_jetstream)
        mark_system_imports(account->imports, auth->system_account);
    return is_done;
}

void auth_read_jetstream(struct auth_reading *r, const struct auth_sources *sources)
{
    const struct conf_value *block = sources->jetstream;
    struct auth *auth = r->auth;
    const struct conf_value *domains = sources->default_js_domain;
    struct auth_account *global;

    if (domains != NULL &&
        auth_expect_map(r, domains, "default_js_domain", "a map from accounts to domains")) {
        for (const struct conf_value *value = domains->first; value != NULL; value = value->next)
            read_default_domain(r, value);
    }
    if (!sources->is_in_cluster) {
        if (block != NULL && auth_is_on(block)) {
            auth_report(
                r, block->key_place,
                "jetstream: natter-node stores nothing itself; add a cluster block to use the "
                "streams of nats-servers in the same cluster, or remove the option. For "
                "streams behind a hub, see default_js_domain");
        }
    } else if (block != NULL && block->kind == CONF_MAP) {
        const struct conf_value *value = conf_find(block, "domain");
        const char *domain = value == NULL ? NULL : read_domain(r, value, "jetstream.domain");

        auth->js_domain = text_is_set(domain) ? domain : NULL;
        if (auth_is_on(block))
            warn_of_storage_options(r, block);
    }
    auth->has_jetstream = sources->is_in_cluster && auth->system_account != NULL;
    global = auth->has_jetstream ? take_global_account(r) : NULL;
    if (global != NULL && !has_default_domain(auth, global->name))
        global->uses_jetstream = true;
    for (size_t i = 0; i < auth->account_count; i++) {
        if (!auth_give_jetstream(auth, &auth->accounts[i]))
            auth_report(r, (struct conf_place){0}, "out of memory");
    }
}
