/* stream_import: subscriptions that also match streams imported from other accounts.
 *
 * When a subscription of a client, leaf node or hub covers an imported stream, we add a second subscription in the
 * exporting account, under the subject's name there:
 *
 *     account WEB   SUB shop.orders.eu.*          (the original)
 *     account SHOP  orders.eu.*                   (the imported one, added here)
 *
 *     PUB orders.eu.paid in SHOP  ->  MSG shop.orders.eu.paid in WEB
 *
 * From then on the exporting account treats it like any other subscription: it is matched, counted, announced
 * to other nodes, and can be chosen in its queue group. Delivery costs nothing extra. If SHOP imports the
 * stream from a third account, the chain continues there, unless that export is private and does not name WEB.
 *
 * Ownership  The importer owns its imported subscriptions. Its table is empty for accounts without imports.
 * Threads    The importer's shard. Functions lock the exporting accounts themselves, one at a time, unless noted. While
 *            an exporting account is locked, any shard may read its imported subscriptions, their chains, and their
 *            originals and importers. So an importer changes such fields only under stream_import_lock().
 * Limits     IMPORT_CHAINS_MAX imported subscriptions for each subscription. */
#ifndef NATTER_NODE_BROKER_ACCOUNT_STREAM_IMPORT_H
#define NATTER_NODE_BROKER_ACCOUNT_STREAM_IMPORT_H

#include "lib/base/table.h"
#include "lib/nats/interest.h"
#include "lib/nats/status.h"
#include "lib/nats/subject_transform.h"

struct account;
struct accounts;
struct import;
struct interest_source;
struct peer;
struct subscription;

struct stream_import {
    struct subscription *original; /* the importer's own subscription */
    struct subscription *sub;      /* the imported one, in <account> */
    struct account *account;
    const struct import *import;
    /* next one towards <original>, in a chain of imports; NULL: none */
    const struct stream_import *via;
};

/* A connection with subscriptions, and the parts of it that this module uses. */
struct importer {
    struct peer *peer;
    struct account *account;
    struct accounts *accounts;
    struct table *imported;               /* struct stream_import by original */
    uint64_t *subscription_bytes;         /* also charged to <account> */
    const struct interest_source *source; /* of a leaf node or hub; NULL: a client */
};

/* Adds the imported subscriptions of a new subscription. STATUS_OUT_OF_MEMORY: none were added. */
enum status stream_import_add(const struct importer *importer, struct subscription *original);

/* Gives the imported subscriptions of a leaf node or hub the new weight of their original. */
void stream_import_follow_weight(const struct importer *importer,
                                 const struct subscription *original);

/* Remove the imported subscriptions of one subscription, before it is freed, or of all. */
void stream_import_remove(const struct importer *importer, const struct subscription *original);
void stream_import_remove_all(const struct importer *importer);

/* Rebuilds the imported subscriptions of all <originals>, if the account has <has_new_streams>. Call it after each
 * reload, which then frees the imports that they point to. It locks several accounts at once. STATUS_OUT_OF_MEMORY:
 * some may be missing. */
enum status stream_import_rebuild(const struct importer *importer, const struct table *originals);

/* Lock and unlock, for writing, the importer's account and all accounts in which it has imported subscriptions.
 * <imported> must not change in between. */
void stream_import_lock(struct accounts *accounts, struct account *account,
                        const struct table *imported);
void stream_import_unlock(struct accounts *accounts, struct account *account,
                          const struct table *imported);

/* Invalidates the plans that contain the imported subscriptions of one subscription. */
void stream_import_touch(const struct importer *importer, const struct subscription *original);

/* The same for all subscriptions. The caller has locked the accounts: see stream_import_lock(). */
void stream_import_touch_all(const struct importer *importer);

/* Maps <subject> of the exporting account to the importer's account. The result may be in <out>. It
 * is empty if the subject has no name there. If <imported> is NULL, it is <subject>. */
struct bytes stream_import_subject(const struct stream_import *imported, struct bytes subject,
                                   char out[TRANSFORM_RESULT_MAX]);

/* Asserts that each imported subscription belongs to <peer> and to one of its subscriptions. */
void stream_import_check(const struct table *table, const struct peer *peer);

#endif
