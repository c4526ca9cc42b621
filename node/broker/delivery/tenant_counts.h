/* tenant_counts: counts the messages of the current batch, and their deliveries, for their tenants (api/tenants.h).
 *
 * A message counts as published where it enters the cluster, and a delivery where its client is. Call these functions
 * only if tenant_counts_apply(), so that other accounts pay for one test in each batch.
 *
 * Threads   the shard's. */
#ifndef NATTER_NODE_BROKER_DELIVERY_TENANT_COUNTS_H
#define NATTER_NODE_BROKER_DELIVERY_TENANT_COUNTS_H

#include "node/broker/account/account.h"
#include "node/broker/delivery/delivery.h"

static inline bool tenant_counts_apply(const struct delivery *d)
{
    return d->source.account->tenant_rules != nullptr;
}

/* Counts the batch, and calls <deliver>, which gives it to the plain subscriptions on this shard. Returns its
 * result. */
uint32_t tenant_counts_deliver(struct shard *shard,
                               uint32_t (*deliver)(struct shard *shard, const struct plan *p));

/* Counts the messages that one member of a queue group has got. */
void tenant_counts_note_chain(struct delivery *d, const struct selection *chain);

/* Counts a message from the batch's source that is left out of the batch, because it has no receivers. */
void tenant_counts_note_unreceived(struct delivery *d, const struct event *message);

#endif
