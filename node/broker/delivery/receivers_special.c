/* The slow path to plain subscriptions, for batches that are stored, come from the store, or may have to wait outside
 * an outbox: see receivers.h. */
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/stored.h"
#include "node/broker/client/waiting.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/fan_out.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/delivery/receivers.h"
#include "node/broker/delivery/storable.h"
#include "node/broker/delivery/tracing.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

/* Stores a batch that has just entered this node. */
static void store_batch(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    uint64_t shards = 0;

    storable_store_batch(shard);
    /* A client on another shard may have subscribed since the plan was found, and read the store before this
     * message. */
    if (d->current.number != 0 && !plan_is_current(d->current.plan))
        shards = atomic_load(&shard->broker->used_shards);
    if ((d->source.flags & MESSAGE_HISTORY) != 0)
        shards |= UINT64_C(1) << SHARD_HOME; /* for STORE_FLUSH */
    d->current.plan->plain_shards |= shards & ~(UINT64_C(1) << shard->index);
}

/* Whether a batch from another shard may have been stored before a subscription here began. That subscription has
 * then got the value from the store, and must not get it again. */
static bool may_be_replayed(const struct shard *shard)
{
    const struct delivery *d = shard->delivery;

    return !d->current.rule.is_stored && d->current.number != 0 &&
           d->current.number <= shard->replayed_number;
}

/* Whether <sub> must not get the batch: it takes no stored values and notices, or the store has already sent it this
 * change. */
static bool is_left_out(const struct delivery *d, const struct subscription *sub)
{
    unsigned flags = d->source.flags;

    return ((flags & (MESSAGE_STORED | MESSAGE_NOTICE)) != 0 &&
            !stored_reaches(sub, d->source.account, (flags & MESSAGE_RETAINED) != 0)) ||
           (may_be_replayed(d->shard) &&
            waiting_came_before(client_of(sub->peer), sub, d->current.number));
}

/* For messages that do not go straight to the outbox. */
static void note_client_backlog(struct delivery *d, struct client *c, const struct plan_group *g,
                                const struct selection *what)
{
    delivery_note_backlog(d,
                          (struct pace_backlog){.receiver = &c->peer,
                                                .pending = client_backlog(&c->peer, NULL),
                                                .has_slow_rule = g->rule != NULL},
                          what);
}

/* Gives one member of <g> the batch, now or later. <passing> are the messages that it gets if they need not wait. */
static void deliver_or_wait(struct shard *shard, const struct plan_group *g,
                            const struct waiting_messages *what, const struct selection *passing)
{
    struct delivery *d = shard->delivery;
    struct client *c = client_of(what->sub->peer);

    if (!waiting_may_pass(c, what)) {
        if (c->peer.allows_responses)
            fan_out_allow_responses(shard, c, passing);
        note_client_backlog(d, c, g, passing);
        waiting_add(c, what);
    } else if (d->batch.piece_count > 0 || render_for_group(shard, g, what->form, passing)) {
        deliver_to_subscriber(shard, what->sub, passing, g->rule != NULL);
    } else {
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, passing->count, NULL);
    }
}

static bool is_for_reader(const struct delivery *d, const struct subscription *sub)
{
    struct client *c = client_of(sub->peer);

    return (d->source.flags & MESSAGE_HISTORY) != 0 && stored_knows(c) &&
           c->account == d->source.account && store_callbacks->is_reader(c, sub);
}

/* Delivers a batch with MESSAGE_FOR_READERS. Its reply subjects are ids, which nobody hides. */
static void deliver_to_readers(struct shard *shard, const struct plan_group *g)
{
    struct delivery *d = shard->delivery;
    struct form form = {.headers = g->headers};
    struct selection all = batch_select_all(&d->batch, &form);
    const struct message *last = &d->batch.messages[all.count - 1];
    struct reader_offer offer = {.number = d->source.release_number + all.count - 1,
                                 .reply = bytes_of(last->tail, last->reply_len)};

    for (uint32_t i = 0; i < g->member_count; i++) {
        struct subscription *sub = d->current.plan->members[g->member_at + i];
        struct client *c = client_of(sub->peer);

        if (peer_is_closing(&c->peer) || subscription_is_exhausted(sub) || !stored_knows(c) ||
            c->account != d->source.account)
            continue;
        offer.is_slow = g->rule != NULL && c->peer.outbox.pending > WAITING_PASS_BYTES;
        if (!store_callbacks->reader_takes(c, sub, &offer))
            continue;
        if (d->batch.piece_count > 0 || form_and_render(shard, g, &form, &all, g->member_count)) {
            deliver_to_subscriber(shard, sub, &all, false);
        } else {
            peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
        }
    }
    batch_drop_pieces(&d->batch);
}

static void release_payloads(struct block **payloads, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (payloads[i] != NULL)
            block_unref(payloads[i]);
        payloads[i] = NULL;
    }
}

/* The same as deliver_group(), for subscribers whose messages may wait, or that get stored messages. */
static uint32_t deliver_waiting_group(struct shard *shard, const struct plan_group *g,
                                      struct block **payloads, uint32_t count)
{
    struct delivery *d = shard->delivery;
    struct form form = {.headers = g->headers, .reply_cut = reply_cut(d, g->hides_replies)};
    struct selection passing = batch_select_all(&d->batch, &form);
    struct waiting_messages what = {
        .rule = g->rule,
        .subject = d->source.stored_subject.len > 0 ? d->source.stored_subject
                                                    : plan_subject_for(d->current.plan, g->name),
        .form = &form,
        .messages = d->batch.messages,
        .payloads = payloads,
        .count = count,
        .is_one_of_many = d->current.plan->member_count > BATCH_FEW_TEXTS};
    uint32_t reached = 0;

    if (!set_form(d, d->current.plan->members[g->member_at], g->name, &form)) {
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, (uint64_t)what.count * g->member_count, NULL);
        return g->member_count;
    }
    /* A rule with an interval lets only the newest message of the batch pass. */
    if (g->rule != NULL && g->rule->every_ns != 0) {
        d->scratch.next[what.count - 1] = BATCH_END;
        passing = batch_select_chain(&d->batch, &form, d->scratch.next, (uint16_t)(what.count - 1));
    }
    if (form.shape == FORM_FRAMED)
        fan_out_keep_fitting(shard, &form, &passing, d->current.plan->members[g->member_at],
                             g->member_count);
    if (form.shape == FORM_WHOLE) /* it shares its own texts */
        release_payloads(payloads, count);
    what.bytes = passing.tail_bytes + passing.count * form.prefix.len;
    for (uint32_t i = next_accepting_member(d, g, 0); i < g->member_count;
         i = next_accepting_member(d, g, i + 1), reached++) {
        what.sub = d->current.plan->members[g->member_at + i];
        if (subscription_is_exhausted(what.sub))
            continue;
        /* A reader gets the message later, from the store. Its backlog still slows the publisher now. */
        if (is_for_reader(d, what.sub)) {
            note_client_backlog(d, client_of(what.sub->peer), g, &passing);
        } else if (!tracing_is_only(shard) && !is_left_out(d, what.sub)) {
            deliver_or_wait(shard, g, &what, &passing);
        }
        if (shard->trace != NULL)
            tracing_note_subscriber(shard, what.sub, plan_subject_for(d->current.plan, g->name));
    }
    if (form.shape == FORM_WHOLE)
        release_payloads(payloads, count);
    batch_drop_pieces(&d->batch);
    return reached;
}

uint32_t deliver_special_group(struct shard *shard, const struct plan_group *g,
                               struct block **payloads, uint32_t count)
{
    if (g->member_count == 0)
        return 0;
    if ((shard->delivery->source.flags & MESSAGE_FOR_READERS) == 0)
        return deliver_waiting_group(shard, g, payloads, count);
    deliver_to_readers(shard, g);
    return 0;
}

uint32_t deliver_special(struct shard *shard, bool *is_delivered)
{
    struct delivery *d = shard->delivery;
    const struct plan *p = d->current.plan;
    uint32_t reached = p->is_stored;
    struct block *payloads[BATCH_MAX];
    uint32_t count;

    /* Store first: a client that subscribes from now on finds the message there, and the others are in the plan. */
    if (p->is_stored && d->current.rule.is_stored)
        store_batch(shard);
    count = d->batch.count;
    /* Storing alone does not need the slow path. If no message can wait or be left out, the caller delivers. */
    *is_delivered = count == 0 || p->may_wait || (d->source.flags & ~MESSAGE_MARKS) != 0 ||
                    may_be_replayed(shard);
    if (!*is_delivered || count == 0)
        return reached;
    for (uint32_t i = 0; i < count; i++)
        payloads[i] = NULL;
    for (uint32_t i = 0; i < p->group_count; i++)
        reached += deliver_special_group(shard, &p->groups[i], payloads, count);
    if (p->unbatched_count > 0)
        reached += deliver_unbatched(shard, payloads);
    release_payloads(payloads, count);
    /* Count enough visits to make the shard read its clock. */
    step_count(shard, p->member_count < STEP_VISITS_PER_CLOCK_CHECK ? p->member_count
                                                                    : STEP_VISITS_PER_CLOCK_CHECK);
    return reached;
}
