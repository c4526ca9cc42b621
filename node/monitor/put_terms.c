#include "node/monitor/put_terms.h"

#include "lib/base/clock.h"
#include "lib/base/conf.h"
#include "lib/nats_jwt/nats_jwt.h"
#include "node/auth/auth.h"
#include "node/auth/imports.h"
#include "node/auth/operator/account_claims.h"
#include "node/broker/account/account.h"
#include "node/broker/options.h"

#include <stdio.h>
#include <stdlib.h>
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

/* The first entry of a list. A single entry need not be in a list. */
static const struct conf_value *first_entry(const struct conf_value *list)
{
    return list != NULL && list->kind == CONF_ARRAY ? list->first : list;
}

static void put_conf_text(struct page *page, const char *name, const struct conf_value *value)
{
    if (value != NULL && value->text != NULL)
        page_str(page, name, value->text);
}

/* --- mappings ---------------------------------------------------------------------------------- */

static const struct conf_value *find_mappings(const struct options *options, const char *name,
                                              const struct conf_value *block)
{
    const struct conf_value *mappings;

    if (strcmp(name, AUTH_GLOBAL_ACCOUNT) == 0)
        return options->mappings;
    if (block == NULL)
        return NULL;
    mappings = conf_find(block, "mappings");
    return mappings != NULL ? mappings : conf_find(block, "maps");
}

/* The weight is written as 90 or "90%". */
static uint64_t weight_of(const struct conf_value *value)
{
    if (value == NULL)
        return 0;
    return value->kind == CONF_STRING ? strtoull(value->text, NULL, 10) : (uint64_t)value->integer;
}

static void put_destination(struct page *page, const struct conf_value *entry)
{
    const struct conf_value *subject = entry;
    uint64_t weight = 100;

    page_open(page, NULL, '{');
    if (entry->kind == CONF_MAP) {
        subject = conf_find(entry, "destination");
        if (subject == NULL)
            subject = conf_find(entry, "dest");
        weight = weight_of(conf_find(entry, "weight"));
        put_conf_text(page, "cluster", conf_find(entry, "cluster"));
    }
    put_conf_text(page, "subject", subject);
    page_number(page, "weight", weight);
    page_close(page, '}');
}

static void put_mappings(struct page *page, const struct conf_value *mappings)
{
    if (mappings == NULL || mappings->first == NULL)
        return;
    page_open(page, "mappings", '{');
    for (const struct conf_value *source = mappings->first; source != NULL; source = source->next) {
        bool is_list = source->kind == CONF_ARRAY;

        page_open(page, source->key, '[');
        for (const struct conf_value *entry = first_entry(source); entry != NULL;
             entry = is_list ? entry->next : NULL)
            put_destination(page, entry);
        page_close(page, ']');
    }
    page_close(page, '}');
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

static void put_export(struct page *page, const struct conf_value *export)
{
    const struct conf_value *service = conf_find(export, "service");
    const struct conf_value *accounts = conf_find(export, "accounts");

    page_open(page, NULL, '{');
    put_conf_text(page, "subject", service != NULL ? service : conf_find(export, "stream"));
    page_str(page, "type", service != NULL ? "service" : "stream");
    if (service != NULL)
        page_str(page, "response_type", response_type_of(export));
    if (accounts != NULL) {
        page_open(page, "approved_accounts", '[');
        for (const struct conf_value *name = accounts->first; name != NULL; name = name->next)
            put_conf_text(page, NULL, name);
        page_close(page, ']');
    }
    page_close(page, '}');
}

static void put_exports(struct page *page, const struct conf_value *exports)
{
    if (exports == NULL || exports->first == NULL)
        return;
    page_open(page, "exports", '[');
    for (const struct conf_value *export = exports->first; export != NULL; export = export->next)
        put_export(page, export);
    page_close(page, ']');
}

/* --- imports ----------------------------------------------------------------------------------- */

static void put_import(struct page *page, const struct import *import, enum import_kind kind)
{
    struct bytes here = subject_transform_source(import->outward);

    page_open(page, NULL, '{');
    page_text(page, "subject", subject_transform_source(import->inward));
    page_str(page, "account", import->account);
    page_text(page, "local_subject", here);
    if (kind == IMPORT_SERVICE)
        page_text(page, "to", here);
    page_str(page, "type", kind == IMPORT_SERVICE ? "service" : "stream");
    page_flag(page, "invalid", false);
    page_flag(page, "share", import->shares);
    page_flag(page, "tracking", false);
    page_close(page, '}');
}

static void put_imports(struct page *page, const struct imports *imports)
{
    if (imports == NULL)
        return;
    page_open(page, "imports", '[');
    for (int kind = IMPORT_STREAM; kind <= IMPORT_SERVICE; kind++) {
        for (size_t i = 0; i < imports->of[kind].count; i++)
            put_import(page, &imports->of[kind].items[i], (enum import_kind)kind);
    }
    page_close(page, ']');
}

/* --- limits ------------------------------------------------------------------------------------ */

/* Only in natter. The values are texts, as in the configuration. */
static void put_limits(struct page *page, const struct conf_value *limits)
{
    if (limits == NULL)
        return;
    page_open(page, "limits", '{');
    for (const struct conf_value *limit = limits->first; limit != NULL; limit = limit->next)
        put_conf_text(page, limit->key, limit);
    page_close(page, '}');
}

/* --- operator mode ----------------------------------------------------------------------------- */

/* The claims are valid, so no member has a wrong type. */
static void put_claimed_mappings(struct page *page, json_t *mappings)
{
    const char *error = NULL;
    const char *source;
    json_t *list;

    if (json_object_size(mappings) == 0)
        return;
    page_open(page, "mappings", '{');
    json_object_foreach(mappings, source, list)
    {
        page_open(page, source, '[');
        for (size_t i = 0; i < json_array_size(list); i++) {
            const json_t *to = json_array_get(list, i);
            const char *cluster = nats_jwt_text(to, "cluster", &error);
            int64_t weight = nats_jwt_number(to, "weight", &error);

            page_open(page, NULL, '{');
            page_str_if(page, "cluster", &cluster);
            page_str(page, "subject", nats_jwt_text(to, "subject", &error));
            page_number(page, "weight", weight == 0 ? 100 : (uint64_t)weight);
            page_close(page, '}');
        }
        page_close(page, ']');
    }
    page_close(page, '}');
}

/* Writes each key with the time up to which its tokens are revoked, unless there are none. */
static void put_revocations(struct page *page, const char *name, const json_t *revocations)
{
    const double max_s = (double)(INT64_MAX / CLOCK_NS_A_SECOND);
    const char *key;
    json_t *time;

    if (json_object_size(revocations) == 0)
        return;
    page_open(page, name, '{');
    json_object_foreach((json_t *)revocations, key, time)
    {
        double seconds = json_number_value(time);

        seconds = seconds < 0 ? 0 : seconds < max_s ? seconds : max_s;
        page_wall_time(page, key, (uint64_t)seconds * CLOCK_NS_A_SECOND);
    }
    page_close(page, '}');
}

static void put_claimed_terms(struct page *page, const struct account_claims *claims)
{
    static const char *const limits[] = {"conn", "leaf", "subs", "payload"};
    const char *error = NULL;

    put_claimed_mappings(page, nats_jwt_member(claims->nats, "mappings"));
    page_open(page, "exports", '[');
    for (const struct export *e = claims->exports;
         e != NULL && e < claims->exports + claims->export_count; e++) {
        page_open(page, NULL, '{');
        page_str(page, "subject", e->subject);
        page_str(page, "type", e->kind == IMPORT_SERVICE ? "service" : "stream");
        page_flag(page, "token_req", e->restriction != NULL);
        put_revocations(page, "revoked_activations", e->restriction);
        page_close(page, '}');
    }
    page_close(page, ']');
    put_revocations(page, "revoked_user", claims->revocations);
    page_open(page, "limits", '{');
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        int64_t limit = nats_jwt_number(nats_jwt_member(claims->nats, "limits"), limits[i], &error);
        char text[32];

        snprintf(text, sizeof text, "%lld", (long long)limit);
        if (limit >= 0)
            page_str(page, limits[i], text);
    }
    page_close(page, '}');
}

void put_token(struct page *page, const struct options *options, const struct account *account)
{
    const struct account_claims *claims = atomic_load(&account->claims);
    bool needs_token = options->auth != NULL && options->auth->trust != NULL &&
                       nkey_is_valid(NKEY_ACCOUNT, account->name);

    page_flag(page, "expired", claims == NULL && account->is_expired);
    page_flag(page, "complete", claims != NULL || !needs_token || account->is_expired);
    if (claims == NULL)
        return;
    page_str(page, "issuer_key", claims->issuer);
    page_texts(page, "tags", claims->tags);
    page_open(page, "decoded_jwt", '{');
    page_str(page, "jti", claims->id);
    page_i64_at(page, "iat", &claims->issued_s);
    page_i64_at(page, "exp", &claims->expires_s);
    page_close(page, '}');
}

void put_terms(struct page *page, const struct options *options, const struct account *account)
{
    const struct conf_value *block = find_block(options, account->name);
    const struct account_claims *claims = atomic_load(&account->claims);

    if (claims != NULL)
        put_claimed_terms(page, claims);
    put_mappings(page, find_mappings(options, account->name, block));
    put_exports(page, block == NULL ? NULL : conf_find(block, "exports"));
    put_imports(page, atomic_load(&account->imports));
    put_limits(page, block == NULL ? NULL : conf_find(block, "limits"));
}
