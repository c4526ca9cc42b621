#include "node/broker/delivery/receivers.h"

#include "node/broker/client/client.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/fan_out.h"
#include "node/broker/delivery/forward.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/delivery/queue_reroute.h"
#include "node/broker/delivery/tenant_counts.h"
#include "node/broker/login/end_user_limits.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/shard_messages.h"

#include <assert.h>

/* Delivers to the plain subscriptions on this shard. Returns the number of receivers. */
[[gnu::always_inline]] static inline uint32_t deliver_plain(struct shard *shard,
                                                            const struct plan *p)
{
    uint32_t reached = 0;

    /* The flags above MESSAGE_MARKS are set by the store. Such a batch needs the slow path even with an ordinary
     * plan, since a reload may just have removed the subject from the store. */
    if (p->is_special || shard->delivery->source.flags > MESSAGE_MARKS) {
        bool is_delivered;

        reached = deliver_special(shard, &is_delivered);
        if (is_delivered)
            return reached;
    }
    for (uint32_t i = 0; i < p->group_count; i++)
        reached += deliver_group(shard, &p->groups[i]);
    if (p->unbatched_count > 0)
        reached += deliver_unbatched(shard, NULL);
    return reached;
}

/* A copy, so that deliver_plain() stays inlined for other accounts. */
static uint32_t deliver_plain_for_tenants(struct shard *shard, const struct plan *p)
{
    return deliver_plain(shard, p);
}

/* Sends the batch to the other shards with plain subscriptions. Returns their number. */
static uint32_t send_to_plain_shards(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    uint32_t count = 0;

    for (uint64_t left = d->current.plan->plain_shards; left != 0; left &= left - 1) {
        struct shard_batch batch =
            delivery_for_shard(d, (unsigned)__builtin_ctzll(left), SOURCE_SHARD);

        batch.source.client_ref.copy = ++d->source.client_ref.copy;
        batch.number = d->current.plan->is_stored ? d->current.number : 0;
        shard_messages_send(shard, &batch);
        count++;
    }
    if (d->source.kind != SOURCE_STORED) /* no client waits for these */
        d->receiver_shards |= d->current.plan->plain_shards;
    return count;
}

/* Notes the requests in a batch that only other shards have got, in case all of them report that nobody received it.
 * delivery_publish_singly() does this itself, because its message may reach several accounts. */
static void expect_no_responders(struct shard *shard, uint32_t asked, uint32_t copies_before)
{
    struct delivery *d = shard->delivery;
    struct client *c = d->source.peer == NULL ? NULL : client_of(d->source.peer);

    if (c == NULL || !c->connect.no_responders || d->decision != nullptr)
        return;
    for (uint32_t i = 0; i < d->batch.count; i++) {
        const struct message *m = &d->batch.messages[i];

        if (m->reply_len > 0)
            no_responders_expect(c, bytes_of(m->tail, m->reply_len), asked, copies_before);
    }
}

static uint64_t count_receivers(const struct plan *p)
{
    return (uint64_t)p->subscriber_count + p->importer_count + p->queue_count;
}

/* Charges an end user for the subscribers at this node. Each KiB of a message counts as one more delivery. */
static void count_deliveries(const struct delivery *d)
{
    uint64_t count = d->batch.count;

    for (uint32_t i = 0; i < d->batch.count; i++)
        count += d->batch.messages[i].size / 1024;
    end_user_count_deliveries(d->source.peer, count * count_receivers(d->current.plan));
}

static inline void apply_backpressure(struct shard *shard)
{
    const struct delivery *d = shard->delivery;

    if (pace_has_notes(&shard->pace)) {
        pace_end_batch(shard, &d->source,
                       delivery_source_bytes(d, d->batch.count, d->batch.tail_bytes),
                       count_receivers(d->current.plan));
    }
}

/* Counts the work and a loss, and records the results. */
static uint32_t finish_batch(struct shard *shard, struct tally tally, uint32_t copies_before)
{
    struct delivery *d = shard->delivery;
    const struct plan *p = d->current.plan;

    apply_backpressure(shard);
    if (p->batch_visits > 0)
        step_count(shard, p->copies > 0 ? tally.reached : p->batch_visits);
    if (p->has_too_many_wildcards)
        delivery_lose(shard, LOSS_TOO_MANY_WILDCARDS, d->batch.count, d->source.peer);
    /* Only the other shards know whether their subscribers still exist. */
    if (tally.reached == 0 && tally.asked > 0)
        expect_no_responders(shard, tally.asked, copies_before);
    d->results.reached += tally.reached;
    d->results.asked_shards += tally.asked;
    return tally.reached + tally.asked;
}

/* Returns how many of the first <count> messages can share a batch: at least 1. Requests are not stored, and importers
 * do not get ordinary reply subjects, so the three kinds do not mix. */
static uint32_t count_alike(const struct message *messages, uint32_t count)
{
    bool is_ordinary = message_has_ordinary_reply(messages);
    uint32_t alike = 1;

    while (alike < count && (messages[alike].reply_len > 0) == (messages[0].reply_len > 0) &&
           message_has_ordinary_reply(&messages[alike]) == is_ordinary)
        alike++;
    return alike;
}

/* Delivers each run of count_alike() as a batch of its own. If nobody receives any, the batch has all its
 * messages again, because each request may need "no responders". */
__attribute__((noinline)) static uint32_t deliver_in_parts(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    struct batch whole = d->batch;
    struct source from = d->source;
    uint32_t reached = 0;

    for (uint32_t at = 0; at < whole.count;) {
        uint32_t end = at + count_alike(whole.messages + at, whole.count - at);

        batch_clear(&d->batch);
        d->batch.messages = whole.messages + at;
        d->batch.input_block = whole.input_block;
        d->source.stamp = stamp_of_message(from.stamp, at);
        d->source.release_number = from.release_number + at;
        d->source.flags = from.flags;
        while (at < end)
            batch_add(&d->batch, &whole.messages[at++]);
        reached += deliver_batch(shard);
    }
    batch_drop_shared(&d->batch);
    d->batch.messages = whole.messages;
    d->batch.count = whole.count;
    return reached;
}

uint32_t deliver_batch(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    const struct source_rule *rule = &d->current.rule;
    const struct plan *p = d->current.plan;
    uint32_t copies_before = d->source.client_ref.copy;
    struct tally tally = {0};

    assert(p->account == d->source.account);
    d->has_request |= d->batch.messages[0].reply_len > 0;
    shard->pace.least_pending = SIZE_MAX;
    shard->pace.batch_number++;
    /* Another shard has already chosen the links, and has delivered to everybody else. */
    if ((rule->plain & TO_NAMED_LINKS) != 0) {
        tally.reached = forward_to_named(shard);
        apply_backpressure(shard);
        return tally.reached;
    }
    /* The store and importers treat requests differently from other messages, but decide once for each batch. */
    if ((p->is_stored || p->has_stream_imports) &&
        count_alike(d->batch.messages, d->batch.count) < d->batch.count)
        return deliver_in_parts(shard);
    if (d->source.peer != NULL && d->source.peer->is_end_user)
        count_deliveries(d);
    d->scratch.assignment_count = 0;
    /* Every plain subscription gets the batch: those on this shard directly, and the others through their shards. */
    shard->is_fanout = p->member_count > 1;
    if (tenant_counts_apply(d))
        tally.reached = tenant_counts_deliver(shard, deliver_plain_for_tenants);
    else if ((rule->plain & TO_HERE) != 0)
        tally.reached = deliver_plain(shard, p);
    shard->is_fanout = false;
    if (d->batch.count == 0) /* the store has ignored all messages */
        return tally.reached;
    if (p->plain_shards != 0 && (rule->plain & TO_SHARDS) != 0)
        tally.asked = send_to_plain_shards(shard);
    /* Each queue group gets each message once, on whichever shard or server its chosen member is. */
    if (p->queue_count > 0 && rule->members != 0)
        deliver_queues(shard, &tally);
    /* The sender may have named groups whose last member here has just left. */
    if (d->source.queues.len > 0)
        tally.reached += queue_reroute_absent(shard);
    /* Links come last, so that one copy serves both their plain subscribers and the groups that were assigned to
     * them. */
    if ((p->link_places & (rule->plain | rule->members)) != 0)
        tally.reached += forward_batch(shard);
    return finish_batch(shard, tally, copies_before);
}
