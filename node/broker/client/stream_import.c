#include "node/broker/client/stream_import.h"

#include "node/auth/imports.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <stdlib.h>

static uint32_t hash_of(const struct subscription *original)
{
    return peer_cid_hash((uintptr_t)original);
}

static bool is_import_of(const void *item, const void *key)
{
    return ((const struct stream_import *)item)->original == key;
}

/* --- adding ---------------------------------------------------------------------------------- */

/* A subscription as it appears in one account of the import chain. */
struct step {
    struct client *c;
    struct subscription *original;
    const struct account *account;
    struct bytes pattern;
    const struct stream_import *via;
};

static int64_t memory_bytes(const struct stream_import *imported)
{
    return (int64_t)(sizeof *imported + subscription_bytes(imported->sub));
}

/* Adds the subscription <pattern> in the exporting account. Returns NULL if memory runs out. */
static struct stream_import *add_imported(const struct step *step, struct account *account,
                                          const struct import *import, struct bytes pattern)
{
    struct subscription_request request = {.pattern = pattern,
                                           .queue = subscription_queue(step->original)};
    struct stream_import *imported = malloc(sizeof *imported);
    struct subscription *sub = subscription_new(&step->c->peer, &request);

    if (imported == NULL || sub == NULL)
        goto failed;
    *imported = (struct stream_import){.original = step->original,
                                       .sub = sub,
                                       .account = account,
                                       .import = import,
                                       .via = step->via};
    sub->stream_import = imported;
    if (!table_add(&step->c->stream_imports, hash_of(step->original), imported))
        goto failed;
    if (account_add(account, sub) == STATUS_OK) {
        client_count_subscription_bytes(step->c, memory_bytes(imported));
        return imported;
    }
    table_remove(&step->c->stream_imports, hash_of(step->original), imported);
failed:
    subscription_free(sub);
    free(imported);
    return NULL;
}

/* Adds imported subscriptions in all accounts that <step> imports from, and so on. imports_read()
 * limits the depth to IMPORT_HOPS_MAX. */
static enum status add_imports_of(const struct step *step)
{
    const struct accounts *accounts = &step->c->peer.shard->broker->accounts;
    const struct imports *imports = atomic_load(&step->account->imports);
    const struct import_list *streams = imports == NULL ? NULL : &imports->of[IMPORT_STREAM];
    enum status st = STATUS_OK;

    for (size_t i = 0; streams != NULL && i < streams->count && st == STATUS_OK; i++) {
        const struct import *import = &streams->items[i];
        struct account *account = accounts_find(accounts, bytes_of_str(import->account));
        char text[TRANSFORM_RESULT_MAX];
        struct step exporter_step = *step;

        if (account == NULL || !import_reaches(import, step->pattern, text, &exporter_step.pattern))
            continue;
        exporter_step.account = account;
        exporter_step.via = add_imported(step, account, import, exporter_step.pattern);
        st = exporter_step.via == NULL ? STATUS_OUT_OF_MEMORY : add_imports_of(&exporter_step);
    }
    return st;
}

static enum status add_imports_of_original(struct client *c, struct subscription *original)
{
    return add_imports_of(&(struct step){.c = c,
                                         .original = original,
                                         .account = c->account,
                                         .pattern = subscription_pattern(original)});
}

enum status stream_import_add(struct client *c, struct subscription *original)
{
    enum status st;

    if (atomic_load(&c->account->imports) == NULL)
        return STATUS_OK;
    account_write(c->account);
    st = add_imports_of_original(c, original);
    account_write_end(c->account);
    if (st != STATUS_OK)
        stream_import_remove(c, original);
    return st;
}

/* --- removing -------------------------------------------------------------------------------- */

/* The accounts are locked. */
static void remove_imported(struct client *c, struct stream_import *imported)
{
    client_count_subscription_bytes(c, -memory_bytes(imported));
    account_remove(imported->account, imported->sub);
    subscription_free(imported->sub);
    free(imported);
}

void stream_import_remove(struct client *c, const struct subscription *original)
{
    struct stream_import *imported;

    if (table_count(&c->stream_imports) == 0)
        return;
    account_write(c->account);
    while ((imported = table_find(&c->stream_imports, hash_of(original), is_import_of, original)) !=
           NULL) {
        table_remove(&c->stream_imports, hash_of(original), imported);
        remove_imported(c, imported);
    }
    account_write_end(c->account);
}

/* The accounts are locked. */
static void remove_all_imported(struct client *c, struct table *stream_imports)
{
    struct stream_import *imported;

    for (uint32_t at = 0; (imported = table_next(stream_imports, &at)) != NULL;)
        remove_imported(c, imported);
    table_fini(stream_imports);
}

void stream_import_remove_all(struct client *c)
{
    if (table_count(&c->stream_imports) == 0)
        return;
    account_write(c->account);
    remove_all_imported(c, &c->stream_imports);
    account_write_end(c->account);
}

enum status stream_import_rebuild(struct client *c)
{
    struct table before = c->stream_imports;
    struct subscription *sub;
    enum status st = STATUS_OK;

    if (table_count(&before) == 0 && atomic_load(&c->account->imports) == NULL)
        return STATUS_OK;
    table_init(&c->stream_imports);
    account_write(c->account);
    for (uint32_t at = 0; st == STATUS_OK && (sub = table_next(&c->subs, &at)) != NULL;)
        st = add_imports_of_original(c, sub);
    /* Remove the old ones last, so that no subject is unsubscribed in between. */
    remove_all_imported(c, &before);
    account_write_end(c->account);
    c->peer.shard->has_new_interest = true;
    return st;
}

/* --- finding --------------------------------------------------------------------------------- */

struct search {
    const struct subscription *original;
    bool (*accepts)(const struct stream_import *imported, void *arg);
    void *arg;
};

static bool is_accepted(const void *item, const void *key)
{
    const struct search *search = key;

    return is_import_of(item, search->original) && search->accepts(item, search->arg);
}

const struct stream_import *
stream_import_find(const struct client *c, const struct subscription *original,
                   bool (*accepts)(const struct stream_import *imported, void *arg), void *arg)
{
    struct search search = {.original = original, .accepts = accepts, .arg = arg};
    uint32_t collisions = table_collisions;
    const struct stream_import *found =
        table_find(&c->stream_imports, hash_of(original), is_accepted, &search);

    table_collisions = collisions; /* the others of this subscription were counted, too */
    return found;
}

uint64_t stream_import_id(const struct stream_import *imported)
{
    char name[TRANSFORM_RESULT_MAX];
    struct bytes pattern = subscription_pattern(imported->sub);

    return bytes_digest(stream_import_subject(imported, pattern, name),
                        bytes_digest(pattern, imported->account->index)) |
           1;
}

/* --- invalidating plans ---------------------------------------------------------------------- */

static void invalidate_plans(const struct stream_import *imported)
{
    interest_touch(&imported->account->interest, &imported->sub->entry);
}

static bool invalidate_and_go_on(const struct stream_import *imported, void *arg)
{
    (void)arg;
    invalidate_plans(imported);
    return false;
}

void stream_import_touch(const struct client *c, const struct subscription *original)
{
    stream_import_find(c, original, invalidate_and_go_on, NULL);
}

void stream_import_touch_all(const struct client *c)
{
    const struct stream_import *imported;

    for (uint32_t at = 0; (imported = table_next(&c->stream_imports, &at)) != NULL;)
        invalidate_plans(imported);
}

struct bytes stream_import_subject(const struct stream_import *imported, struct bytes subject,
                                   char out[TRANSFORM_RESULT_MAX])
{
    char text[TRANSFORM_RESULT_MAX];

    for (; imported != NULL; imported = imported->via) {
        struct bytes here;

        if (subject_transform_apply(imported->import->inward, subject, NULL, text, sizeof text,
                                    &here) != TRANSFORM_DONE)
            return bytes_of(out, 0);
        memcpy(out, here.data, here.len);
        subject = bytes_of(out, here.len);
    }
    return subject;
}

void stream_import_check(const struct client *c)
{
    const struct stream_import *imported;

    table_check(&c->stream_imports);
    for (uint32_t at = 0; (imported = table_next(&c->stream_imports, &at)) != NULL;) {
        assert(imported->sub->stream_import == imported && imported->sub->peer == &c->peer);
        assert(client_find_subscription(c, subscription_sid(imported->original)) ==
               imported->original);
        assert(imported->via == NULL || imported->via->original == imported->original);
    }
}
