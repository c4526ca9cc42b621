/* Removes subscriptions that have received their maximum number of messages (UNSUB sid max): see receivers.h.
 *
 * A plan points to its subscriptions, so none may be freed while a batch is delivered. Afterwards,
 * deliver_drop_exhausted() invalidates the plan, and reuses its arrays as the list of subscriptions to remove. */
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/delivery/receivers.h"

/* A value of sub->delivered that marks a subscription which is about to be dropped. */
#define SEEN UINT64_MAX

/* Returns <sub> if it has received its maximum. Returns NULL the second time: stream imports can
 * put a subscription into a plan twice. */
static struct subscription *keep_if_exhausted(struct subscription *sub)
{
    if (!subscription_is_exhausted(sub) || sub->delivered == SEEN)
        return NULL;
    sub->delivered = SEEN;
    return sub;
}

static void drop_subscription(struct subscription *sub)
{
    if (sub != NULL)
        client_drop_subscription(client_of(sub->peer), sub);
}

static bool has_exhausted(const struct plan *p)
{
    for (uint32_t i = 0; i < p->member_count; i++) {
        if (subscription_is_exhausted(p->members[i]))
            return true;
    }
    for (uint32_t i = 0; i < p->queue_member_count; i++) {
        if (subscription_is_exhausted(p->queue_members[i].sub))
            return true;
    }
    return false;
}

void deliver_drop_exhausted(struct plan *p)
{
    if (!has_exhausted(p))
        return;
    p->account = NULL; /* the plan is out of date */
    for (uint32_t i = 0; i < p->member_count; i++)
        p->members[i] = keep_if_exhausted(p->members[i]);
    for (uint32_t i = 0; i < p->queue_member_count; i++)
        p->queue_members[i].sub = keep_if_exhausted(p->queue_members[i].sub);
    for (uint32_t i = 0; i < p->member_count; i++)
        drop_subscription(p->members[i]);
    for (uint32_t i = 0; i < p->queue_member_count; i++)
        drop_subscription(p->queue_members[i].sub);
}
