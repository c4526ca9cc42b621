/* Delivers a batch to queue groups: to members on this shard, on other shards and behind links, or to the group's
 * intake. See receivers.h. */
#include "lib/base/array.h"
#include "node/auth/authority.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/silent_member.h"
#include "node/broker/client/subscriber.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/fan_out.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/delivery/queue_member.h"
#include "node/broker/delivery/queue_reroute.h"
#include "node/broker/delivery/receivers.h"
#include "node/broker/delivery/tenant_counts.h"
#include "node/broker/delivery/tracing.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/shard_messages.h"

static bool reserve_member_chains(struct delivery *d, uint32_t count)
{
    uint32_t initialised = d->scratch.first_cap;

    if (!array_grow(&d->scratch.first, &d->scratch.first_cap, count, sizeof *d->scratch.first))
        return false;
    for (uint32_t i = initialised; i < d->scratch.first_cap; i++)
        d->scratch.first[i] = BATCH_END;
    return true;
}

/* Renders a chain for one member. Members of many groups share a template if each of them gets the whole batch. It has
 * no audience, because the next batch may go to other members. False when out of memory. */
static bool render_for_member(struct shard *shard, const struct plan_queue_member *member,
                              struct form *form, struct selection *chain)
{
    struct delivery *d = shard->delivery;
    struct destination to = destination_of(member->sub->peer);
    /* Groups are not sorted by form, so each could replace the last template and copy long payloads again. */
    bool shares_payloads = d->batch.template_count == BATCH_TEMPLATES_MAX &&
                           chain->payload_bytes >= chain->count * BATCH_SHARE_BYTES;

    if (!set_form(d, member->sub, member->name, form))
        return false;
    if (form->shape == FORM_FRAMED)
        fan_out_keep_fitting(shard, form, chain, member->sub, 1);
    if (!shares_payloads && plan_shares_template(d->current.plan, member->sub, 1) &&
        suits_template(d, chain))
        return batch_render_template(&d->batch, form, shard->renderer.message.subject, &to);
    to.is_one_of_many = d->current.plan->has_many_texts;
    return batch_render(&d->batch, form, chain, &to);
}

static void deliver_to_queue_member(struct shard *shard, const struct plan_queue_member *member,
                                    uint16_t first)
{
    struct delivery *d = shard->delivery;
    struct form form = {.headers = member->sub->peer->headers,
                        .reply_cut = reply_cut(d, member->sub->peer->hides_replies)};
    struct selection chain = batch_select_chain(&d->batch, &form, d->scratch.next, first);

    if (!render_for_member(shard, member, &form, &chain)) {
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, chain.count, NULL);
        return;
    }
    if (shard->trace == NULL)
        deliver_to_subscriber(shard, member->sub, &chain, false);
    else
        deliver_traced(shard, member->sub, member->name, &chain);
    if (tenant_counts_apply(d))
        tenant_counts_note_chain(d, &chain);
    if (member->sub->peer->liveness <= LIVENESS_IDLE)
        silent_member_watch(member->sub->peer);
    batch_drop_pieces(&d->batch);
}

/* Each queue group gets its own record, with a copy of the messages. Beyond this number of groups, those that get the
 * whole batch on one shard share a record instead. That shard then reports only once that nobody has received a
 * request, so the request times out if all members have just left. */
#define SEPARATE_QUEUES_MAX 16

void deliver_to_gathered_queues(struct shard *shard, struct buffer *names, unsigned to,
                                enum source_kind kind)
{
    struct shard_batch batch;

    if (names->len == 0)
        return;
    batch = delivery_for_shard(shard->delivery, to, kind);
    batch.source.queues = bytes_trim(buffer_bytes(names));
    shard_messages_send(shard, &batch);
    names->len = 0;
}

bool deliver_gather_queue(struct shard *shard, struct buffer *names,
                          const struct shard_batch *batch)
{
    size_t len = batch->source.queues.len + 1;

    if (batch->count < shard->delivery->batch.count)
        return false;
    names->max = DELIVERY_QUEUES_MAX;
    names->has_failed = false;
    if (names->len + len > names->max)
        deliver_to_gathered_queues(shard, names, batch->to, batch->source.kind);
    if (buffer_reserve(names, len) == NULL)
        return false;
    BUFFER_FORMAT(names, "% ", batch->source.queues);
    return true;
}

/* Returns the source that the current batch has for the queue groups of another shard. */
static enum source_kind kind_for_queue_shard(const struct delivery *d)
{
    return (d->current.rule.members & TO_SHARDS) != 0 ? SOURCE_SHARD_QUEUE : SOURCE_SHARD_REROUTED;
}

static void send_to_queue_shard(struct shard *shard, const struct plan_queue *q, uint32_t remote,
                                uint16_t first)
{
    struct delivery *d = shard->delivery;
    struct shard_batch batch = delivery_chain_for_shard(
        d, d->current.plan->remotes[q->remote_at + remote].at, kind_for_queue_shard(d),
        plan_text(d->current.plan, q->name_at, q->name_len), first);

    d->receiver_shards |= UINT64_C(1) << batch.to;
    if (d->current.plan->queue_count > SEPARATE_QUEUES_MAX &&
        deliver_gather_queue(shard, &d->scratch.gathered_queues[batch.to], &batch))
        return;
    shard_messages_send(shard, &batch);
}

/* Whether the client is confirmed only when the owner of a work queue has <message>. A client that awaits a reply
 * learns more from that. */
static bool wants_receipt(const struct client *c, const struct event *message)
{
    if (client_protocols[c->port_kind].on_verdict != nullptr)
        return table_count(&c->subs) == 0;
    return c->connect.publish_acks && message->reply.len == 0;
}

/* Lets the intake of <q> decide about the message of delivery_publish_singly(). */
static void offer_to_intake(struct shard *shard, const struct plan_queue *q,
                            const struct event *message, bool is_retry)
{
    struct delivery *d = shard->delivery;
    struct client *c = client_of(d->source.peer);
    struct intake_offer offer = {.account = d->source.account,
                                 .group = plan_text(d->current.plan, q->name_at, q->name_len),
                                 .message = *message,
                                 .client = c,
                                 .identity = d->decision->identity,
                                 .is_retry = is_retry,
                                 .is_original_orphaned = d->decision->is_original_orphaned,
                                 .is_dry_run = tracing_is_only(shard),
                                 .has_no_echo = !c->connect.echo,
                                 .wants_receipt = wants_receipt(c, message)};
    struct intake_answer answer = modules[q->intake_slot].module->intake->admit(shard, &offer);

    if (answer.refusal != LOSS_NONE)
        delivery_note_verdict(d, verdict_of_loss(answer.refusal));
    else if (answer.is_taken && is_retry && d->decision->verdict.kind != VERDICT_REFUSED)
        d->decision->verdict = (struct verdict){};
    if (answer.slows_publisher && !is_retry)
        pace_note_full_intake(&shard->pace, delivery_source_bytes(d, 1, message->tail.len));
    if (answer.receipt == RECEIPT_NONE || peer_is_closing(&c->peer))
        return;
    /* On the home shard, the receipt may have come already. */
    if (++c->open_receipts != 0 && answer.receipt == RECEIPT_AWAITED)
        client_await_receipts(c, shard->now_ns + CLIENT_RECEIPT_NS);
}

static void note_intake_work(struct shard *shard)
{
    if (shard->index == SHARD_HOME)
        shard->has_new_interest = true; /* so the turn ends early if nobody else is ready */
    else
        shard->delivery->receiver_shards |= UINT64_C(1) << SHARD_HOME;
}

void deliver_retry(struct shard *shard, const struct event *message)
{
    const struct plan *p = shard->delivery->current.plan;

    for (uint32_t i = 0; i < p->queue_count; i++) {
        if (p->queues[i].intake != nullptr) {
            note_intake_work(shard);
            offer_to_intake(shard, &p->queues[i], message, true);
        }
    }
}

/* Gives the chain that begins at <first> to the group's intake, which lives on the home shard. Returns the number of
 * messages that it gets. An intake never gets back a message that it has published itself. Nor does it get an auth
 * callout request, which a dead letter would disclose. */
static uint32_t deliver_to_intake(struct shard *shard, const struct plan_queue *q, uint16_t first)
{
    struct delivery *d = shard->delivery;
    struct shard_batch batch =
        delivery_chain_for_shard(d, SHARD_HOME, SOURCE_SHARD_INTAKE,
                                 plan_text(d->current.plan, q->name_at, q->name_len), first);
    const struct leaf *leaf = d->source.peer == NULL ? NULL : leaf_of(d->source.peer);

    if (batch.count == 0 || d->source.kind == SOURCE_INTAKE || authority_uses(batch.subject))
        return 0;
    /* A nats-server does not pass on that a message was rerouted. Assume that it was, or the intakes of two of its leaf
     * nodes would exchange the message for ever. */
    if (leaf != NULL && leaf->is_hub && !leaf->is_natter)
        batch.source.reroutes = 1;
    note_intake_work(shard);
    /* A client's message is decided on its own shard. Others travel to the home shard, or are there already. */
    if (delivery_decision(d, &d->source) != nullptr) {
        struct event e = delivery_event_of(batch.subject, d->batch.messages);

        e.reply.len -= reply_cut(d, false);
        offer_to_intake(shard, q, &e, false);
        return 1;
    }
    if (shard->index != SHARD_HOME) {
        shard_messages_send(shard, &batch);
        return batch.count;
    }
    for (uint32_t at = first; at != BATCH_END; at = d->scratch.next[at]) {
        struct event e = delivery_event_of(batch.subject, &d->batch.messages[at]);

        e.reply.len -= reply_cut(d, false);
        if (modules[q->intake_slot].module->intake->on_intake(q->intake, &e, shard->trace,
                                                              batch.source.reroutes > 0))
            pace_note_full_intake(&shard->pace, delivery_source_bytes(d, 1, e.tail.len));
    }
    shard->pace.least_pending = 0;
    return batch.count;
}

/* Notes that message <i> of the batch goes to this group's members on another node. False when
 * out of memory. */
static bool assign_to_link(struct delivery *d, const struct plan_queue *q, uint32_t remote,
                           uint32_t i)
{
    if (!array_grow(&d->scratch.assignments, &d->scratch.assignment_cap,
                    d->scratch.assignment_count + 1, sizeof *d->scratch.assignments))
        return false;
    d->scratch.assignments[d->scratch.assignment_count++] =
        (struct link_assignment){.link = d->current.plan->remotes[q->remote_at + remote].at,
                                 .queue = (uint32_t)(q - d->current.plan->queues),
                                 .message = (uint16_t)i};
    return true;
}

static bool is_behind_link(const struct plan *p, const struct plan_queue *q, uint32_t member)
{
    return member >= q->local_count && p->remotes[q->remote_at + member - q->local_count].is_link;
}

/* Chooses a member for each message of the batch, then delivers each member's messages together.
 * Messages for other nodes are only noted: forward_batch() sends them. queue_reroute() handles
 * messages that no member here can receive. */
static uint32_t deliver_queue(struct shard *shard, const struct plan_queue *q)
{
    struct delivery *d = shard->delivery;
    uint16_t undeliverable = BATCH_END;
    uint32_t assigned = 0;
    uint32_t reached = 0;

    if (!reserve_member_chains(d, q->local_count + q->remote_count)) {
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, d->batch.count, NULL);
        return 0;
    }
    if (d->source.peer != NULL)
        d->source.client_ref.copy++;
    queue_member_choose(shard, q, &d->batch, d->scratch.chosen);
    /* Go backwards and prepend, so that each chain has its messages in order. */
    for (uint32_t i = d->batch.count; i-- > 0;) {
        uint32_t member = d->scratch.chosen[i];

        if (member == QUEUE_MEMBER_NONE) {
            d->scratch.next[i] = undeliverable;
            undeliverable = (uint16_t)i;
            continue;
        }
        reached++;
        if (is_behind_link(d->current.plan, q, member)) {
            if (!assign_to_link(d, q, member - q->local_count, i))
                delivery_lose(shard, LOSS_OUT_OF_MEMORY, 1, NULL);
            continue;
        }
        if (d->scratch.first[member] == BATCH_END)
            d->scratch.assigned[assigned++] = member;
        d->scratch.next[i] = d->scratch.first[member];
        d->scratch.first[member] = (uint16_t)i;
    }
    /* Visit only the members that got a message, so that a small batch stays cheap in a large group. */
    for (uint32_t i = 0; i < assigned; i++) {
        uint32_t member = d->scratch.assigned[i];
        uint16_t first = d->scratch.first[member];

        d->scratch.first[member] = BATCH_END;
        if (member < q->local_count) {
            deliver_to_queue_member(shard, &d->current.plan->queue_members[q->local_at + member],
                                    first);
        } else {
            send_to_queue_shard(shard, q, member - q->local_count, first);
        }
    }
    /* The messages that are left go to the group's work queue, or else to another node. */
    if (q->intake != NULL) {
        reached += deliver_to_intake(shard, q, undeliverable);
    } else if (d->current.rule.reroutes) {
        reached += queue_reroute(shard, plan_text(d->current.plan, q->name_at, q->name_len),
                                 undeliverable);
    }
    return reached;
}

/* Marks the queue groups that the sender has named. */
static void mark_named_queues(struct delivery *d)
{
    struct bytes names = d->source.queues;
    struct bytes name;

    d->scratch.serial++;
    while (bytes_take_word(&names, &name)) {
        struct plan_queue *q = plan_find_queue(d->current.plan, name);

        if (q != NULL)
            q->named_in = d->scratch.serial;
    }
}

void deliver_queues(struct shard *shard, struct tally *tally)
{
    struct delivery *d = shard->delivery;
    const struct plan *p = d->current.plan;
    bool is_for_all = d->current.rule.groups == GROUPS_ALL;

    if (!is_for_all)
        mark_named_queues(d);
    for (uint32_t i = 0; i < p->queue_count; i++) {
        const struct plan_queue *q = &p->queues[i];

        if ((is_for_all || q->named_in == d->scratch.serial) && deliver_queue(shard, q) > 0)
            ++*(q->shard_weight > 0 ? &tally->asked : &tally->reached);
    }
    if (p->queue_count > SEPARATE_QUEUES_MAX) {
        for (unsigned to = 0; to < shard->shard_messages.count; to++)
            deliver_to_gathered_queues(shard, &d->scratch.gathered_queues[to], to,
                                       kind_for_queue_shard(d));
    }
}
