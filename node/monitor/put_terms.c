#include "node/monitor/put_terms.h"

#include "lib/base/conf.h"
#include "node/auth/auth.h"
#include "node/broker/account/account.h"
#include "node/config/imports.h"
#include "node/config/options.h"

#include <strings.h>

/* Finds the configuration block of an account; case matters. NULL if the account is only a name in a list. */
static const struct conf_value *find_block(const struct options *options, const char *name)
{
    const struct conf_value *accounts = options->accounts;
    const struct conf_value *block = NULL;

    if (accounts != NULL && accounts->kind == CONF_MAP)
        block = accounts->first;
    while (block != NULL && strcmp(block->key, name) != 0)
        block = block->next;
    return block != NULL && block->kind == CONF_MAP ? block : NULL;
}

static void put_conf_text(struct doc *doc, const char *name, const struct conf_value *value)
{
    if (value != NULL && value->text != NULL)
        doc_str(doc, name, value->text);
}

/* --- exports ----------------------------------------------------------------------------------- */

static const char *response_type_of(const struct conf_value *export)
{
    const struct conf_value *response = conf_find(export, "response");

    if (response == NULL)
        response = conf_find(export, "response_type");
    if (response == NULL || strncasecmp(response->text, "single", 6) == 0)
        return "Singleton";
    return strcasecmp(response->text, "stream") == 0 ? "Stream" : "Chunked";
}

static void put_export(struct doc *doc, const struct conf_value *export)
{
    const struct conf_value *service = conf_find(export, "service");
    const struct conf_value *accounts = conf_find(export, "accounts");

    doc_open(doc, NULL, '{');
    put_conf_text(doc, "subject", service != NULL ? service : conf_find(export, "stream"));
    doc_str(doc, "type", service != NULL ? "service" : "stream");
    if (service != NULL)
        doc_str(doc, "response_type", response_type_of(export));
    if (accounts != NULL) {
        doc_open(doc, "approved_accounts", '[');
        for (const struct conf_value *name = accounts->first; name != NULL; name = name->next)
            put_conf_text(doc, NULL, name);
        doc_close(doc, ']');
    }
    doc_close(doc, '}');
}

static void put_exports(struct doc *doc, const struct conf_value *exports)
{
    if (exports == NULL || exports->first == NULL)
        return;
    doc_open(doc, "exports", '[');
    for (const struct conf_value *export = exports->first; export != NULL; export = export->next)
        put_export(doc, export);
    doc_close(doc, ']');
}

/* --- imports ----------------------------------------------------------------------------------- */

static void put_import(struct doc *doc, const struct import *import, enum import_kind kind)
{
    struct bytes here = subject_transform_source(import->outward);

    doc_open(doc, NULL, '{');
    doc_text(doc, "subject", subject_transform_source(import->inward));
    doc_str(doc, "account", import->account);
    doc_text(doc, "local_subject", here);
    if (kind == IMPORT_SERVICE)
        doc_text(doc, "to", here);
    doc_str(doc, "type", import_kind_name(kind));
    doc_flag(doc, "invalid", false);
    doc_flag(doc, "share", import->shares);
    doc_flag(doc, "tracking", false);
    doc_close(doc, '}');
}

static void put_imports(struct doc *doc, const struct imports *imports)
{
    if (imports == NULL)
        return;
    doc_open(doc, "imports", '[');
    for (int kind = IMPORT_STREAM; kind <= IMPORT_SERVICE; kind++) {
        for (size_t i = 0; i < imports->of[kind].count; i++)
            put_import(doc, &imports->of[kind].items[i], (enum import_kind)kind);
    }
    doc_close(doc, ']');
}

/* --- limits ------------------------------------------------------------------------------------ */

/* Only in natter. The values are texts, as in the configuration. */
static void put_limits(struct doc *doc, const struct conf_value *limits)
{
    if (limits == NULL)
        return;
    doc_open(doc, "limits", '{');
    for (const struct conf_value *limit = limits->first; limit != NULL; limit = limit->next)
        put_conf_text(doc, limit->key, limit);
    doc_close(doc, '}');
}

void put_terms(struct doc *doc, const struct options *options, const struct account *account)
{
    const struct conf_value *block = find_block(options, account->name);

    if (auth_is_external(options->auth)) {
        options->auth->authority->put_account(doc, (struct account *)account);
    } else {
        doc_flag(doc, "expired", false);
        doc_flag(doc, "complete", true);
    }
    mappings_put(atomic_load(&account->mappings), "mappings", doc);
    mappings_put(atomic_load(&account->unrouted), "unrouted", doc);
    put_exports(doc, block == NULL ? NULL : conf_find(block, "exports"));
    put_imports(doc, atomic_load(&account->imports));
    put_limits(doc, block == NULL ? NULL : conf_find(block, "limits"));
}
