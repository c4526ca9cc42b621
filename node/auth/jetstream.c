/* Gives accounts access to JetStream. auth.h declares the functions.
 *
 * A natter-node stores no streams, but its clients can use those of nats-servers. That needs only imports and
 * mappings, which auth_give_jetstream() adds to each account:
 *
 *     streams in the same cluster   the account imports the service "$JS.API.>" from the system account
 *     jetstream.domain: hub         "$JS.hub.API.INFO" is also mapped to "$JS.API.INFO"
 *     default_js_domain: {A: hub}   in A, "$JS.API.INFO" is mapped to "$JS.hub.API.INFO", for streams behind a hub */
#include "lib/nats/jetstream.h"
#include "lib/base/text.h"
#include "lib/nats/subject.h"
#include "node/auth/auth.h"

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

const char *auth_default_js_domain(const struct auth *auth, const char *name)
{
    return json_string_value(json_object_get(auth->default_js_domains, name));
}

static void mark_system_imports(const struct imports *imports, const char *system_account)
{
    for (size_t i = 0; imports != NULL && i < imports->of[IMPORT_SERVICE].count; i++) {
        struct import *import = &imports->of[IMPORT_SERVICE].items[i];

        import->is_from_system = strcmp(import->account, system_account) == 0;
    }
}

bool auth_has_default_js_domain(const struct auth *auth, const char *name)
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
    } else if (auth_has_default_js_domain(auth, account->name)) {
        is_done = map_domain(account, auth_default_js_domain(auth, account->name), ADD_DOMAIN);
    }
    if (auth->has_jetstream)
        mark_system_imports(account->imports, auth->system_account);
    return is_done;
}
