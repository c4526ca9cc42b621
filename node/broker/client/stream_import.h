/* stream_import: subscriptions that also match streams imported from other accounts.
 *
 * When a client's subscription covers an imported stream, we add a second subscription in the exporting
 * account, under the subject's name there:
 *
 *     account WEB   SUB shop.orders.eu.*          (the client's subscription)
 *     account SHOP  orders.eu.*                   (the imported one, added here)
 *
 *     PUB orders.eu.paid in SHOP  ->  MSG shop.orders.eu.paid in WEB
 *
 * From then on the exporting account treats it like any other subscription: it is matched, counted, announced
 * to other nodes, and can be chosen in its queue group. Delivery costs nothing extra. If SHOP imports the
 * stream from a third account, the chain continues there.
 *
 * Ownership  The client owns its imported subscriptions. The table is empty for accounts without imports.
 * Threads    Changed by the client's shard while all accounts are locked for writing. Any shard may read.
 * Limits     IMPORT_CHAINS_MAX imported subscriptions for each subscription. */
#ifndef NATTER_NODE_BROKER_CLIENT_STREAM_IMPORT_H
#define NATTER_NODE_BROKER_CLIENT_STREAM_IMPORT_H

#include "lib/nats/status.h"
#include "lib/nats/subject_transform.h"

struct account;
struct client;
struct import;
struct subscription;

struct stream_import {
    struct subscription *original; /* the client's subscription */
    struct subscription *sub;      /* the imported one, in <account> */
    struct account *account;
    const struct import *import;
    /* next one towards <original>, in a chain of imports; NULL: none */
    const struct stream_import *via;
};

/* Adds the imported subscriptions of a new subscription. STATUS_OUT_OF_MEMORY: none were added. */
enum status stream_import_add(struct client *c, struct subscription *original);

/* Remove the imported subscriptions of one subscription, before it is freed, or of all. */
void stream_import_remove(struct client *c, const struct subscription *original);
void stream_import_remove_all(struct client *c);

/* Rebuilds all of a client's imported subscriptions, after a reload changed the account's imports.
 * STATUS_OUT_OF_MEMORY: some may be missing. */
enum status stream_import_rebuild(struct client *c);

/* Invalidate the plans that contain the imported subscriptions of one subscription, or of all. The
 * accounts must be locked for writing. */
void stream_import_touch(const struct client *c, const struct subscription *original);
void stream_import_touch_all(const struct client *c);

/* Returns the first imported subscription of <original> for which <accepts> returns true, or NULL. */
const struct stream_import *
stream_import_find(const struct client *c, const struct subscription *original,
                   bool (*accepts)(const struct stream_import *imported, void *arg), void *arg);

/* Returns a number that tells the imported subscriptions of one subscription apart, also after a reload. Never 0. */
uint64_t stream_import_id(const struct stream_import *imported);

/* Maps <subject> of the exporting account to the client's account. The result may be in <out>. It
 * is empty if the subject has no name there. If <imported> is NULL, it is <subject>. */
struct bytes stream_import_subject(const struct stream_import *imported, struct bytes subject,
                                   char out[TRANSFORM_RESULT_MAX]);

void stream_import_check(const struct client *c);

#endif
