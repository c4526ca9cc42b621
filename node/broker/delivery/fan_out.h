/* fan_out: renders the shard's batch once for subscribers that get the same bytes, and appends it to their outboxes.
 *
 * deliver_group() does that for a group of plain subscriptions. The other functions are its steps, which the slow path
 * and queue groups share (receivers.h). They are inline, because they run for each subscriber or each batch.
 *
 * Threads   the shard's. */
#ifndef NATTER_NODE_BROKER_DELIVERY_FAN_OUT_H
#define NATTER_NODE_BROKER_DELIVERY_FAN_OUT_H

#include "lib/nats/jetstream.h"
#include "lib/nats/subject.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/subscriber.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/delivery/receivers.h"
#include "node/broker/shard/shard.h"

/* Renders the batch once for the members of <g>, and appends it to their outboxes. Returns the number of receivers. */
uint32_t deliver_group(struct shard *shard, const struct plan_group *g);

/* Gives the unbatched groups (plan_split_groups()) each message as a batch of its own. <payloads> is NULL unless the
 * batch takes the slow path. Returns the number of receivers. */
uint32_t deliver_unbatched(struct shard *shard, struct block **payloads);

/* Like deliver_to_subscriber(), for a traced message, which the subscriber knows by <name>. */
void deliver_traced(struct shard *shard, struct subscription *sub, struct plan_name name,
                    const struct selection *what);

/* Allows a client to publish to the reply subjects of the messages that it receives. Messages of
 * its own do not count: with them it could get permission for any subject. */
void fan_out_allow_responses(struct shard *shard, struct client *to, const struct selection *what);

/* Leaves out the messages that are too large for the frames of <receivers> subscribers, such as <sub>. */
void fan_out_keep_fitting(struct shard *shard, const struct form *form, struct selection *what,
                          const struct subscription *sub, uint32_t receivers);

/* Returns how many bytes to cut from the end of each reply subject. Between servers, a JetStream consumer appends
 * "@" and the message's original subject, which clients must not see. */
static inline size_t reply_cut(const struct delivery *d, bool hides_replies)
{
    if (d->source.stored_subject.len > 0)
        return d->source.stored_subject.len + 1;
    return hides_replies ? BATCH_WHOLE_REPLY : 0;
}

/* Whether the reply subject is neither an inbox nor one of JetStream. */
static inline bool message_has_ordinary_reply(const struct message *m)
{
    struct bytes reply = subject_without_gateway(bytes_of(m->tail, m->reply_len));

    return reply.len > 0 && !subject_is_inbox(reply) && !jetstream_is_reply(reply);
}

/* Appends the rendered messages to one subscriber's outbox, and applies the rules that concern their publisher.
 * <has_slow_rule>: see struct pace_backlog. Inlined, so that a constant there costs nothing. */
__attribute__((always_inline)) static inline void
deliver_to_subscriber(struct shard *shard, struct subscription *sub, const struct selection *what,
                      bool has_slow_rule)
{
    struct delivery *d = shard->delivery;
    struct peer *to = sub->peer;
    bool ended_soon = subscription_ends_soon(sub);

    if (subscription_is_exhausted(sub))
        return; /* its last message was this one, received by another import */
    /* Backpressure needs the backlog from before this batch. */
    delivery_note_backlog(d,
                          (struct pace_backlog){.receiver = to,
                                                .pending = to->outbox.pending,
                                                .has_slow_rule = has_slow_rule},
                          what);
    if (!subscriber_append(sub, &shard->renderer.message.subject, &d->batch, what)) {
        peer_close(to, STATUS_OUT_OF_MEMORY);
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, what->count, to);
    }
    if (to->allows_responses && (d->source.flags & MESSAGE_FOR_READERS) == 0)
        fan_out_allow_responses(shard, client_of(to), what);
    /* Near the limit of its UNSUB, the subscription needs a new plan, which keeps batches within that limit. */
    if (!ended_soon && subscription_ends_soon(sub))
        client_touch_subscription(client_of(to), sub);
    if (d->source.peer != NULL)
        d->source.peer->receiver_cid = to->cid;
    subscriber_close_if_slow(to);
}

/* Returns the first member from <i> on that can receive the batch. */
static inline uint32_t next_accepting_member(const struct delivery *d, const struct plan_group *g,
                                             uint32_t i)
{
    while (i < g->member_count &&
           !delivery_may_reach(d, d->current.plan->members[g->member_at + i]))
        i++;
    return i;
}

/* Completes <form> for the subscribers that get the same bytes as <sub>: see subscriber_set_form(). A message of a
 * JetStream consumer appears under its original subject, except in formats without write(), which keep the subject
 * that the client has subscribed to. Only NATS clients, whose sid shows the subscription, see that subject from another
 * account. An importer gets a request without an ordinary reply subject. False when out of memory. */
static inline bool set_form(struct delivery *d, const struct subscription *sub,
                            struct plan_name name, struct form *form)
{
    const struct message_format *format = sub->peer->kind->format;
    struct outgoing *message = &d->shard->renderer.message;
    struct bytes subject = plan_subject_for(d->current.plan, name);

    if (d->source.stored_subject.len > 0 &&
        (format == NULL || (format->write != NULL && name.len == 0)))
        subject = d->source.stored_subject;
    if (name.len > 0 && delivery_has_ordinary_reply(d))
        form->reply_cut = BATCH_WHOLE_REPLY;
    message->subject = subject;
    if (format != NULL) {
        message->is_stored = (d->source.flags & MESSAGE_STORED) != 0;
        message->is_retained = (d->source.flags & MESSAGE_RETAINED) != 0;
    }
    return subscriber_set_form(&d->shard->renderer, sub, form);
}

/* Whether a template can stand for <what>. It would copy the payloads, so a few receivers share long ones instead. */
static inline bool suits_template(const struct delivery *d, const struct selection *what)
{
    const struct plan *p = d->current.plan;

    return what->count == d->batch.count && (p->member_count + p->queue_count > BATCH_FEW_TEXTS ||
                                             what->payload_bytes < what->count * BATCH_SHARE_BYTES);
}

/* Renders <what> for the members of a group, in the form that set_form() has completed. False when out of memory. */
static inline bool render_for_group(struct shard *shard, const struct plan_group *g,
                                    const struct form *form, const struct selection *what)
{
    struct delivery *d = shard->delivery;
    const struct plan *p = d->current.plan;
    const struct peer *from = d->source.peer;
    /* Finished texts are faster, but up to BATCH_FEW_TEXTS of them multiply a backlog. */
    bool saves_memory = shard->memory.has_backlog && p->group_count > 1 &&
                        p->members[g->member_at]->peer->kind->format == NULL &&
                        suits_template(d, what);
    struct destination to = {.blocks = &shard->blocks,
                             .audience = saves_memory ? p->audience : g->audience,
                             .receivers = g->member_count,
                             .is_one_of_many = p->has_many_texts};

    /* A publisher without echo may be a member. It must not keep a block with its own messages in memory. */
    if (from != NULL && from->type == PEER_CLIENT && !((const struct client *)from)->connect.echo)
        to.audience += 2 * from->cid;
    if (saves_memory || (g->shares_template && suits_template(d, what)))
        return batch_render_template(&d->batch, form, shard->renderer.message.subject, &to);
    if (g->shares_template) /* the audience is that of the template */
        to.audience = AUDIENCE_NONE;
    if (g->member_count == 1)
        to.outbox = &p->members[g->member_at]->peer->outbox;
    return batch_render(&d->batch, form, what, &to);
}

/* Completes <form> for <receivers> members of a group, and renders <what> for them. False when out of memory. */
static inline bool form_and_render(struct shard *shard, const struct plan_group *g,
                                   struct form *form, struct selection *what, uint32_t receivers)
{
    const struct subscription *first = shard->delivery->current.plan->members[g->member_at];

    if (!set_form(shard->delivery, first, g->name, form))
        return false;
    if (form->shape == FORM_FRAMED)
        fan_out_keep_fitting(shard, form, what, first, receivers);
    return render_for_group(shard, g, form, what);
}

#endif
