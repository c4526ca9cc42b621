#include "node/broker/account/stream_import.h"

#include "lib/base/log.h"
#include "lib/nats/micro.h"
#include "lib/nats/subject.h"
#include "node/broker/account/accounts.h"
#include "node/broker/account/subscription.h"
#include "node/config/imports.h"
#include "node/config/permissions.h"

#include <assert.h>
#include <stdlib.h>

static bool is_import_of(const void *item, const void *key)
{
    return ((const struct stream_import *)item)->original == key;
}

/* The exporting account announces an imported subscription to the same servers as if the importer belonged to it. */
static struct interest_source source_of(const struct importer *importer,
                                        const struct subscription *sub)
{
    struct interest_source source = {.members = 1};

    if (importer->source != NULL) {
        source = interest_source_imported(*importer->source);
        source.members = subscription_members(sub);
    }
    return source;
}

static void count_bytes(const struct importer *importer, const struct stream_import *imported,
                        int sign)
{
    uint64_t bytes =
        (uint64_t)(sign * (int64_t)(sizeof *imported + subscription_bytes(imported->sub)));

    *importer->subscription_bytes += bytes;
    atomic_fetch_add_explicit(&importer->account->subscription_bytes, bytes, memory_order_relaxed);
}

struct visit {
    const struct importer *importer;
    const struct subscription *original;
    void (*act)(const struct importer *importer, const struct stream_import *imported);
};

/* Accepts no item, so that table_find() goes through all with the same hash. */
static bool visit_if_import_of(const void *item, const void *key)
{
    const struct visit *visit = key;
    const struct stream_import *imported = item;

    if (imported->original == visit->original) {
        account_write(imported->account);
        visit->act(visit->importer, imported);
        account_write_end(imported->account);
    }
    return false;
}

/* Calls <act> for each imported subscription of <original>, while the exporter is locked for writing. */
static void visit_imports(const struct importer *importer, const struct subscription *original,
                          void (*act)(const struct importer *, const struct stream_import *))
{
    struct visit visit = {.importer = importer, .original = original, .act = act};
    uint32_t collisions = table_collisions;

    table_find(importer->imported, subscription_hash(original), visit_if_import_of, &visit);
    /* All imports of one subscription have the same hash on purpose, so they must not count as collisions. */
    table_collisions = collisions;
}

/* --- locks ----------------------------------------------------------------------------------- */

/* Call it after accounts_lock_several(). */
static void lock_exporters(struct accounts *accounts, const struct table *table)
{
    const struct stream_import *imported;

    for (uint32_t at = 0; (imported = table_next(table, &at)) != NULL;)
        accounts_lock_too(accounts, imported->account);
}

void stream_import_lock(struct accounts *accounts, struct account *account,
                        const struct table *imported)
{
    if (table_count(imported) == 0) {
        account_write(account);
        return;
    }
    accounts_lock_several(accounts);
    accounts_lock_too(accounts, account);
    lock_exporters(accounts, imported);
}

void stream_import_unlock(struct accounts *accounts, struct account *account,
                          const struct table *imported)
{
    if (table_count(imported) == 0)
        account_write_end(account);
    else
        accounts_unlock_several(accounts);
}

/* --- adding ---------------------------------------------------------------------------------- */

/* A subscription as it appears in one account of the import chain. */
struct chain_step {
    const struct importer *importer;
    struct subscription *original;
    const struct account *account;
    struct bytes pattern;
    const struct stream_import *via;
    struct import_walk *walk;
    bool keeps_locks; /* the caller has called accounts_lock_several() */
};

/* Adds the subscription <pattern> in the exporting account. Returns NULL if memory runs out. */
static struct stream_import *add_imported(const struct chain_step *step, struct account *account,
                                          const struct import *import, struct bytes pattern)
{
    const struct importer *importer = step->importer;
    struct subscription_request request = {.pattern = pattern,
                                           .queue = subscription_queue(step->original)};
    struct stream_import *imported = malloc(sizeof *imported);
    struct subscription *sub = subscription_new(importer->peer, &request);
    struct interest_source source;

    if (imported == NULL || sub == NULL)
        goto failed;
    *imported = (struct stream_import){.original = step->original,
                                       .sub = sub,
                                       .account = account,
                                       .import = import,
                                       .via = step->via};
    sub->stream_import = imported;
    if (importer->source != NULL)
        sub->weight = step->original->weight;
    if (!table_add(importer->imported, subscription_hash(step->original), imported))
        goto failed;
    source = source_of(importer, sub);
    if (account_add_from(account, sub, &source) == STATUS_OK) {
        count_bytes(importer, imported, 1);
        return imported;
    }
    table_remove(importer->imported, subscription_hash(step->original), imported);
failed:
    subscription_free(sub);
    free(imported);
    return NULL;
}

/* Whether lookup daemons take a subscription to <pattern> for a service instance of its account. */
static bool registers_instance(struct bytes pattern)
{
    return subject_matches(bytes_of_str(MICRO_PING_PREFIX "*.*"), pattern) &&
           !subject_has_wildcard(pattern);
}

/* Adds imported subscriptions in all accounts that <step> imports from, and so on. */
static enum status add_imports_of(const struct chain_step *step)
{
    const struct imports *imports = atomic_load(&step->account->imports);
    size_t count = import_walk_count(step->walk, imports, IMPORT_STREAM);
    enum status st = STATUS_OK;
    struct subject_search s;

    imports_search(&s, imports, IMPORT_STREAM, count, step->pattern);
    while (st == STATUS_OK && subject_search_next(&s)) {
        const struct import *import = &imports->of[IMPORT_STREAM].items[s.at];
        char text[TRANSFORM_RESULT_MAX];
        struct chain_step next = *step;
        struct account *account;

        /* Most imports end here, before the large stack frame of import_reaches(). */
        if (!subject_overlap(step->pattern, subject_transform_source(import->outward)))
            continue;
        /* A registration or a loop subject says something only in its own account. */
        if (!import_reaches(import, step->pattern, text, &next.pattern) ||
            !import_walk_is_admitted(step->walk, import) || registers_instance(next.pattern) ||
            (step->importer->source != NULL && interest_is_for_loops(next.pattern)))
            continue;
        account = accounts_find(step->importer->accounts, bytes_of_str(import->account));
        if (account == NULL || !import_walk_enter(step->walk, imports, import, next.pattern))
            continue;
        next.account = account;
        if (step->keeps_locks)
            accounts_lock_too(step->importer->accounts, account);
        else
            account_write(account);
        next.via = add_imported(step, account, import, next.pattern);
        if (!step->keeps_locks)
            account_write_end(account);
        st = next.via == NULL ? STATUS_OUT_OF_MEMORY : add_imports_of(&next);
        import_walk_leave(step->walk);
    }
    return st;
}

static enum status add_imports_of_original(const struct importer *importer,
                                           struct subscription *original, bool keeps_locks)
{
    struct import_walk walk = import_walk_from(importer->account->name);
    enum status st =
        add_imports_of(&(struct chain_step){.importer = importer,
                                            .walk = &walk,
                                            .keeps_locks = keeps_locks,
                                            .original = original,
                                            .account = importer->account,
                                            .pattern = subscription_pattern(original)});

    if (walk.is_cut) {
        log_ratelimited(LOG_WARN, "import.cut", "account=\"%s\" reason=\"%s\"",
                        importer->account->name,
                        "its stream imports form a cycle, or too many or too long chains");
    }
    return st;
}

enum status stream_import_add(const struct importer *importer, struct subscription *original)
{
    enum status st;

    if (atomic_load(&importer->account->imports) == NULL)
        return STATUS_OK;
    st = add_imports_of_original(importer, original, false);
    if (st != STATUS_OK)
        stream_import_remove(importer, original);
    return st;
}

static void follow_weight(const struct importer *importer, const struct stream_import *imported)
{
    struct interest_source source = source_of(importer, imported->sub);

    account_change_weight(imported->account, imported->sub, &source, imported->original->weight);
}

void stream_import_follow_weight(const struct importer *importer,
                                 const struct subscription *original)
{
    if (!subscription_is_plain(original))
        visit_imports(importer, original, follow_weight);
}

/* --- removing -------------------------------------------------------------------------------- */

/* Plans in one exporter follow <via> into others. So a whole chain leaves the interest before any part is freed. The
 * exporter is locked. */
static void withdraw_imported(const struct importer *importer, const struct stream_import *imported)
{
    struct interest_source source = source_of(importer, imported->sub);

    count_bytes(importer, imported, -1);
    account_remove_from(imported->account, imported->sub, &source);
}

static void free_imported(struct stream_import *imported)
{
    subscription_free(imported->sub);
    free(imported);
}

static void free_all_imported(struct table *table)
{
    struct stream_import *imported;

    for (uint32_t at = 0; (imported = table_next(table, &at)) != NULL;)
        free_imported(imported);
    table_fini(table);
}

void stream_import_remove(const struct importer *importer, const struct subscription *original)
{
    struct stream_import *imported;

    if (table_count(importer->imported) == 0)
        return;
    visit_imports(importer, original, withdraw_imported);
    while ((imported = table_find(importer->imported, subscription_hash(original), is_import_of,
                                  original)) != NULL) {
        table_remove(importer->imported, subscription_hash(original), imported);
        free_imported(imported);
    }
}

void stream_import_remove_all(const struct importer *importer)
{
    const struct stream_import *imported;

    for (uint32_t at = 0; (imported = table_next(importer->imported, &at)) != NULL;) {
        account_write(imported->account);
        withdraw_imported(importer, imported);
        account_write_end(imported->account);
    }
    free_all_imported(importer->imported);
}

enum status stream_import_rebuild(const struct importer *importer, const struct table *originals)
{
    struct table before = *importer->imported;
    const struct stream_import *imported;
    struct subscription *sub;
    enum status st = STATUS_OK;

    if (!importer->account->has_new_streams)
        return STATUS_OK;
    *importer->imported = (struct table){0};
    /* No plan may find both the old and the new ones. */
    accounts_lock_several(importer->accounts);
    lock_exporters(importer->accounts, &before);
    for (uint32_t at = 0; st == STATUS_OK && (sub = table_next(originals, &at)) != NULL;)
        st = add_imports_of_original(importer, sub, true);
    /* Remove the old ones last, so that no subject is unsubscribed in between. */
    for (uint32_t at = 0; (imported = table_next(&before, &at)) != NULL;)
        withdraw_imported(importer, imported);
    accounts_unlock_several(importer->accounts);
    free_all_imported(&before);
    return st;
}

/* --- invalidating plans ---------------------------------------------------------------------- */

static void invalidate_plans(const struct importer *importer, const struct stream_import *imported)
{
    (void)importer;
    interest_touch(&imported->account->interest, &imported->sub->entry);
}

void stream_import_touch(const struct importer *importer, const struct subscription *original)
{
    visit_imports(importer, original, invalidate_plans);
}

void stream_import_touch_all(const struct importer *importer)
{
    const struct stream_import *imported;

    for (uint32_t at = 0; (imported = table_next(importer->imported, &at)) != NULL;)
        invalidate_plans(importer, imported);
}

struct bytes stream_import_subject(const struct stream_import *imported, struct bytes subject,
                                   char out[TRANSFORM_RESULT_MAX])
{
    char text[TRANSFORM_RESULT_MAX];

    for (; imported != NULL; imported = imported->via) {
        struct bytes here;

        if (subject_transform_apply(imported->import->inward, subject, NULL, text, sizeof text,
                                    &here) != TRANSFORM_DONE ||
            permissions_import_exposes_inbox(subject_transform_source(imported->import->inward),
                                             subject))
            return bytes_of(out, 0);
        memcpy(out, here.data, here.len);
        subject = bytes_of(out, here.len);
    }
    return subject;
}

void stream_import_check(const struct table *table, const struct peer *peer)
{
    const struct stream_import *imported;

    table_check(table);
    for (uint32_t at = 0; (imported = table_next(table, &at)) != NULL;) {
        assert(imported->sub->stream_import == imported && imported->sub->peer == peer);
        assert(imported->original->peer == peer);
        assert(imported->via == NULL || imported->via->original == imported->original);
    }
}
