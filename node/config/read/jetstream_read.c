/* Reads the options jetstream and default_js_domain. node/auth/jetstream.c applies them to each account. */
#include "lib/base/text.h"
#include "lib/nats/jetstream.h"
#include "node/config/read/auth_read.h"

#include <jansson.h>
#include <string.h>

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

/* Other keys are for storage, and get only a warning. */
static const struct block_key jetstream_keys[] = {{.names = "enabled"}, {.names = "domain"}, {}};

static void warn_of_storage_options(struct auth_reading *r, const struct conf_value *block)
{
    for (const struct conf_value *value = block->first; value != NULL; value = value->next) {
        if (block_find_key(jetstream_keys, value->key) != NULL)
            continue;
        auth_warn(r, value->key_place,
                  "jetstream: options for storage have no effect in natter-node, because "
                  "nats-servers in the same cluster store the streams");
        return;
    }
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
                "jetstream: natter has no JetStream; see docs/reference/differences.md. Remove "
                "the option, or add a cluster block to use the streams of nats-servers in "
                "the same cluster. For streams behind a hub, see default_js_domain");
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
    if (global != NULL && !auth_has_default_js_domain(auth, global->name))
        global->uses_jetstream = true;
    for (size_t i = 0; i < auth->account_count; i++) {
        if (!auth_give_jetstream(auth, &auth->accounts[i]))
            auth_report(r, (struct conf_place){0}, "out of memory");
    }
}
