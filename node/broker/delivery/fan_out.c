#include "node/broker/delivery/fan_out.h"

#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/permission_cache.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/delivery/receivers.h"
#include "node/broker/delivery/tracing.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

/* Subscribers that never answer accumulate reply subjects. Trim those before the node rejects new clients. */
#define TRIM_REPLIES_PERCENT (FULL_FOR_END_USERS_PERCENT - 5)

bool delivery_has_ordinary_reply(const struct delivery *d)
{
    for (uint32_t i = 0; i < d->batch.count && (d->source.flags & MESSAGE_FOR_READERS) == 0; i++) {
        if (message_has_ordinary_reply(&d->batch.messages[i]))
            return true;
    }
    return false;
}

void fan_out_allow_responses(struct shard *shard, struct client *to, const struct selection *what)
{
    const struct batch *batch = &shard->delivery->batch;
    size_t cut = reply_cut(shard->delivery, false);
    uint32_t at = what->next == NULL ? 0 : what->at;

    if (&to->peer == shard->delivery->source.peer ||
        (to->account != shard->delivery->source.account &&
         delivery_has_ordinary_reply(shard->delivery)))
        return;
    for (uint32_t i = 0; i < what->count; i++) {
        const struct message *m = &batch->messages[at];

        permission_cache_allow_response(to->permission_cache, bytes_of(m->tail, m->reply_len - cut),
                                        shard->now_ns);
        at = what->next == NULL ? at + 1 : what->next[at];
    }
    if (atomic_load(&shard->broker->base_memory_percent) >= TRIM_REPLIES_PERCENT)
        permission_cache_trim_replies(to->permission_cache);
}

void deliver_traced(struct shard *shard, struct subscription *sub, struct plan_name name,
                    const struct selection *what)
{
    if (!tracing_is_only(shard))
        deliver_to_subscriber(shard, sub, what, false);
    tracing_note_subscriber(shard, sub, plan_subject_for(shard->delivery->current.plan, name));
}

void fan_out_keep_fitting(struct shard *shard, const struct form *form, struct selection *what,
                          const struct subscription *sub, uint32_t receivers)
{
    struct delivery *d = shard->delivery;
    uint64_t count = batch_keep_fitting(&d->batch, form, what, d->scratch.next);

    if (count > 0)
        delivery_lose(shard, LOSS_TOO_LARGE, count * receivers, sub->peer);
}

uint32_t deliver_group(struct shard *shard, const struct plan_group *g)
{
    struct delivery *d = shard->delivery;
    struct plan *p = d->current.plan;
    struct form form = {.headers = g->headers, .reply_cut = reply_cut(d, g->hides_replies)};
    struct selection all = batch_select_all(&d->batch, &form);
    uint32_t reached = 0;
    uint32_t i = next_accepting_member(d, g, 0);

    /* Render nothing if all members are closing, or would only get an unwanted echo. */
    if (i == g->member_count)
        return 0;
    if (!form_and_render(shard, g, &form, &all, g->member_count - i)) {
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, (uint64_t)all.count * (g->member_count - i), NULL);
        return g->member_count; /* there are subscribers */
    }
    for (; i < g->member_count; i = next_accepting_member(d, g, i + 1)) {
        if (shard->trace == NULL)
            deliver_to_subscriber(shard, p->members[g->member_at + i], &all, false);
        else
            deliver_traced(shard, p->members[g->member_at + i], g->name, &all);
        reached++;
    }
    batch_drop_pieces(&d->batch);
    return reached;
}

uint32_t deliver_unbatched(struct shard *shard, struct block **payloads)
{
    struct delivery *d = shard->delivery;
    const struct plan *p = d->current.plan;
    const struct plan_group *groups = p->groups + p->group_count;
    struct batch whole;
    uint32_t most = 0;

    batch_drop_shared(&d->batch);
    /* Lend the shard's batch to one message at a time, and restore it for the receivers that follow. */
    whole = d->batch;
    for (uint32_t at = 0; at < whole.count; at++, d->source.release_number++) {
        uint32_t reached = 0;

        batch_clear(&d->batch);
        d->batch.messages = whole.messages + at;
        d->batch.subject_max = whole.subject_max;
        batch_add(&d->batch, &whole.messages[at]);
        for (uint32_t i = 0; i < p->unbatched_count; i++) {
            reached += payloads == NULL
                           ? deliver_group(shard, &groups[i])
                           : deliver_special_group(shard, &groups[i], payloads + at, 1);
        }
        most = reached > most ? reached : most;
    }
    batch_drop_shared(&d->batch);
    d->source.release_number -= whole.count;
    d->batch = whole;
    return most;
}
