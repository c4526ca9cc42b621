#include "node/broker/delivery/receivers.h"

#include "lib/base/array.h"
#include "lib/nats/jetstream.h"
#include "lib/nats/subject.h"
#include "node/auth/authority.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/permission_cache.h"
#include "node/broker/client/silent_member.h"
#include "node/broker/client/stored.h"
#include "node/broker/client/subscriber.h"
#include "node/broker/client/waiting.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/forward.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/delivery/queue_member.h"
#include "node/broker/delivery/queue_reroute.h"
#include "node/broker/delivery/storable.h"
#include "node/broker/delivery/tracing.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/login/end_user_limits.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/shard_messages.h"

#include <assert.h>
#include <stdlib.h>

/* Subscribers that never answer accumulate reply subjects. Trim those before the node rejects new clients. */
#define TRIM_REPLIES_PERCENT (FULL_FOR_END_USERS_PERCENT - 5)

/* --- one outbox ------------------------------------------------------------------------------- */

/* Returns how many bytes to cut from the end of each reply subject. Between servers, a JetStream consumer appends
 * "@" and the message's original subject, which clients must not see. */
static size_t reply_cut(const struct delivery *d, bool hides_replies)
{
    if (d->source.stored_subject.len > 0)
        return d->source.stored_subject.len + 1;
    return hides_replies ? BATCH_WHOLE_REPLY : 0;
}

/* Whether the reply subject is neither an inbox nor one of JetStream. */
static bool message_has_ordinary_reply(const struct message *m)
{
    struct bytes reply = subject_without_gateway(bytes_of(m->tail, m->reply_len));

    return reply.len > 0 && !subject_is_inbox(reply) && !jetstream_is_reply(reply);
}

bool delivery_has_ordinary_reply(const struct delivery *d)
{
    for (uint32_t i = 0; i < d->batch.count && (d->source.flags & MESSAGE_FOR_READERS) == 0; i++) {
        if (message_has_ordinary_reply(&d->batch.messages[i]))
            return true;
    }
    return false;
}

/* Allows a client to publish to the reply subjects of the messages that it receives. Messages of
 * its own do not count: with them it could get permission for any subject. */
static void allow_responses(struct shard *shard, struct client *to, const struct selection *what)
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
        allow_responses(shard, client_of(to), what);
    if (!ended_soon && subscription_ends_soon(sub))
        client_touch_subscription(client_of(to), sub);
    if (d->source.peer != NULL)
        d->source.peer->receiver_cid = to->cid;
    subscriber_close_if_slow(to);
}

/* The same for a traced message, which the subscriber knows by <name>. */
__attribute__((noinline)) static void deliver_traced(struct shard *shard, struct subscription *sub,
                                                     struct plan_name name,
                                                     const struct selection *what)
{
    if (!tracing_is_only(shard))
        deliver_to_subscriber(shard, sub, what, false);
    tracing_note_subscriber(shard, sub, plan_subject_for(shard->delivery->current.plan, name));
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

/* Leaves out the messages that are too large for the frames of <receivers> subscribers, such as <sub>. */
__attribute__((noinline)) static void keep_fitting(struct shard *shard, const struct form *form,
                                                   struct selection *what,
                                                   const struct subscription *sub,
                                                   uint32_t receivers)
{
    struct delivery *d = shard->delivery;
    uint64_t count = batch_keep_fitting(&d->batch, form, what, d->scratch.next);

    if (count > 0)
        delivery_lose(shard, LOSS_TOO_LARGE, count * receivers, sub->peer);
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
    if (from != NULL && !from->echo && from->type == PEER_CLIENT)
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
        keep_fitting(shard, form, what, first, receivers);
    return render_for_group(shard, g, form, what);
}

static uint32_t deliver_group(struct shard *shard, const struct plan_group *g)
{
    struct delivery *d = shard->delivery;
    struct plan *p = d->current.plan;
    struct form form = {.headers = g->headers, .reply_cut = reply_cut(d, g->hides_replies)};
    struct selection all = batch_select_all(&d->batch, &form);
    uint32_t reached = 0;
    uint32_t i = next_accepting_member(d, g, 0);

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

/* --- last values, and messages that may wait -------------------------------------------------- */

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
            allow_responses(shard, c, passing);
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

        if (c->peer.is_closing || subscription_is_exhausted(sub) || !stored_knows(c) ||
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

/* The same as deliver_group(), for subscribers whose messages may wait, or that get stored messages. <payloads> has
 * a slot for each of the <count> messages, so that all waiting subscribers share one copy of a large payload. */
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
        keep_fitting(shard, &form, &passing, d->current.plan->members[g->member_at],
                     g->member_count);
    if (form.shape == FORM_WHOLE) /* it shares its own texts */
        release_payloads(payloads, count);
    what.bytes = passing.tail_bytes + passing.count * form.prefix.len;
    for (uint32_t i = next_accepting_member(d, g, 0); i < g->member_count;
         i = next_accepting_member(d, g, i + 1), reached++) {
        what.sub = d->current.plan->members[g->member_at + i];
        if (subscription_is_exhausted(what.sub))
            continue;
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

/* Delivers to a group on the slow path. See deliver_waiting_group() for <payloads>. */
static uint32_t deliver_special_group(struct shard *shard, const struct plan_group *g,
                                      struct block **payloads, uint32_t count)
{
    if (g->member_count == 0)
        return 0;
    if ((shard->delivery->source.flags & MESSAGE_FOR_READERS) == 0)
        return deliver_waiting_group(shard, g, payloads, count);
    deliver_to_readers(shard, g);
    return 0;
}

/* Gives the unbatched groups (plan_split_groups()) each message as a batch of its own. <payloads> is NULL unless the
 * batch takes the slow path. Returns the number of receivers. */
__attribute__((noinline)) static uint32_t deliver_unbatched(struct shard *shard,
                                                            struct block **payloads)
{
    struct delivery *d = shard->delivery;
    const struct plan *p = d->current.plan;
    const struct plan_group *groups = p->groups + p->group_count;
    struct batch whole;
    uint32_t most = 0;

    batch_drop_shared(&d->batch);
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

/* Handles a plan with <is_special>: stores the batch, and delivers it to the plain subscriptions if it may have to wait
 * there. Returns the number of receivers, and sets *is_delivered in that case. Not inlined, to keep deliver_batch()
 * small. */
__attribute__((noinline)) static uint32_t deliver_special(struct shard *shard, bool *is_delivered)
{
    struct delivery *d = shard->delivery;
    const struct plan *p = d->current.plan;
    uint32_t reached = p->is_stored;
    uint32_t count = d->batch.count;
    struct block *payloads[BATCH_MAX];

    if (p->is_stored && d->current.rule.is_stored)
        store_batch(shard);
    *is_delivered =
        p->may_wait || (d->source.flags & ~MESSAGE_MARKS) != 0 || may_be_replayed(shard);
    if (!*is_delivered)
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

/* Delivers to the plain subscriptions on this shard. Returns the number of receivers. */
static uint32_t deliver_plain(struct shard *shard, const struct plan *p)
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

/* --- queue groups ----------------------------------------------------------------------------- */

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
        keep_fitting(shard, form, chain, member->sub, 1);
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
    if (member->sub->peer->watch == WATCH_IDLE)
        silent_member_watch(member->sub->peer);
    batch_drop_pieces(&d->batch);
}

/* Each queue group gets its own record, with a copy of the messages. Beyond this number of groups, those that get the
 * whole batch on one shard share a record instead. That shard then reports only once that nobody has received a
 * request, so the request times out if all members have just left. */
#define SEPARATE_QUEUES_MAX 16

static void send_to_gathered_queues(struct shard *shard, unsigned to)
{
    struct buffer *names = &shard->delivery->scratch.gathered_queues[to];
    struct shard_batch batch = delivery_for_shard(shard->delivery, to, SOURCE_SHARD_QUEUE);

    batch.source.queues = bytes_trim(buffer_bytes(names));
    if (names->len > 0)
        shard_messages_send(shard, &batch);
    names->len = 0;
}

/* Adds the group of <batch> to those that share a record. False when out of memory. */
static bool gather_queue(struct shard *shard, const struct shard_batch *batch)
{
    struct buffer *names = &shard->delivery->scratch.gathered_queues[batch->to];
    size_t len = batch->source.queues.len + 1;

    names->max = DELIVERY_QUEUES_MAX;
    names->has_failed = false;
    if (names->len + len > names->max)
        send_to_gathered_queues(shard, batch->to);
    if (buffer_reserve(names, len) == NULL)
        return false;
    BUFFER_FORMAT(names, "% ", batch->source.queues);
    return true;
}

static void send_to_queue_shard(struct shard *shard, const struct plan_queue *q, uint32_t remote,
                                uint16_t first)
{
    struct delivery *d = shard->delivery;
    bool is_first = (d->current.rule.members & TO_SHARDS) != 0;
    struct shard_batch batch =
        delivery_chain_for_shard(d, d->current.plan->remotes[q->remote_at + remote].at,
                                 is_first ? SOURCE_SHARD_QUEUE : SOURCE_SHARD_REROUTED,
                                 plan_text(d->current.plan, q->name_at, q->name_len), first);

    d->receiver_shards |= UINT64_C(1) << batch.to;
    if (d->current.plan->queue_count > SEPARATE_QUEUES_MAX && is_first &&
        batch.count >= d->batch.count && gather_queue(shard, &batch))
        return;
    shard_messages_send(shard, &batch);
}

/* Gives a chain to the intake's feature for a publisher that wants a confirmation, such as an HTTP POST. The feature
 * reports a loss at once, or leaves note.cid set and calls intake_confirm() later. An HTTP client with a subscription
 * awaits a reply instead, so it asks for no later result. */
static void confirm_intake(struct client *c, const struct plan_queue *q,
                           const struct shard_batch *batch)
{
    struct intake_results *results = waiting_intake_results(c);

    for (uint32_t at = batch->at; at != BATCH_END; at = batch->next[at]) {
        struct note note = {
            .account = batch->source.account,
            .slot = q->intake_slot,
            .cid = c->is_in_acked_publish || table_count(&c->subs) == 0 ? c->peer.cid : 0,
            .group = batch->source.queues,
            .message = delivery_event_of(batch->subject, &batch->messages[at])};
        enum loss loss = modules[note.slot].module->on_confirmed_intake(c->peer.shard, &note);

        if (note.cid != 0)
            c->has_open_results = ++results->open_count > 0;
        if (loss != LOSS_NONE)
            results->loss = loss;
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
    struct client *c = d->source.peer == NULL ? NULL : client_of(d->source.peer);
    const struct leaf *leaf = d->source.peer == NULL ? NULL : leaf_of(d->source.peer);

    if (batch.count == 0 || d->source.kind == SOURCE_INTAKE || authority_uses(batch.subject))
        return 0;
    /* A nats-server does not pass on that a message was rerouted. Assume that it was, or the intakes of two of its leaf
     * nodes would exchange the message for ever. */
    if (leaf != NULL && leaf->is_hub && !leaf->is_natter)
        batch.source.reroutes = 1;
    if (shard->index == SHARD_HOME)
        shard->has_new_interest = true; /* so the turn ends early if nobody else is ready */
    else
        d->receiver_shards |= UINT64_C(1) << SHARD_HOME;
    if (c != NULL &&
        (client_protocols[c->port_kind].confirms_publishes || c->is_in_acked_publish) &&
        !tracing_is_only(shard)) {
        confirm_intake(c, q, &batch);
        return batch.count;
    }
    if (shard->index != SHARD_HOME) {
        shard_messages_send(shard, &batch);
        return batch.count;
    }
    for (uint32_t at = first; at != BATCH_END; at = d->scratch.next[at]) {
        struct event e = delivery_event_of(batch.subject, &d->batch.messages[at]);

        e.reply.len -= reply_cut(d, false);
        if (modules[q->intake_slot].module->on_intake(q->intake, &e, shard->trace,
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
    if (q->intake != NULL) {
        reached += deliver_to_intake(shard, q, undeliverable);
    } else if (d->current.rule.reroutes) {
        reached += queue_reroute(shard, plan_text(d->current.plan, q->name_at, q->name_len),
                                 undeliverable);
    }
    return reached;
}

/* --- the whole batch -------------------------------------------------------------------------- */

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

/* The receivers of one batch. */
struct tally {
    uint32_t reached;
    uint32_t asked; /* other shards that got it; their subscribers may have left meanwhile */
};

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

static void deliver_queues(struct shard *shard, struct tally *tally)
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
            send_to_gathered_queues(shard, to);
    }
}

/* Notes the requests in a batch that only other shards have got, in case all of them report that nobody received it.
 * For messages that reach several accounts, and traced ones, delivery_publish_singly() does this. */
static void expect_no_responders(struct shard *shard, uint32_t asked, uint32_t copies_before)
{
    struct delivery *d = shard->delivery;
    struct client *c = d->source.peer == NULL ? NULL : client_of(d->source.peer);

    if (c == NULL || !c->no_responders || d->current.plan->crosses_accounts || d->source.hops > 0 ||
        shard->trace != NULL)
        return;
    for (uint32_t i = 0; i < d->batch.count; i++) {
        const struct message *m = &d->batch.messages[i];

        if (m->reply_len > 0)
            no_responders_expect(c, bytes_of(m->tail, m->reply_len), asked, copies_before);
    }
}

/* Charges an end user for the subscribers at this node. Each KiB of a message counts as one more delivery. */
static void count_deliveries(const struct delivery *d)
{
    const struct plan *p = d->current.plan;
    uint64_t count = d->batch.count;

    for (uint32_t i = 0; i < d->batch.count; i++)
        count += d->batch.messages[i].size / 1024;
    end_user_count_deliveries(d->source.peer,
                              count * (p->subscriber_count + p->importer_count + p->queue_count));
}

static inline void apply_backpressure(struct shard *shard)
{
    const struct delivery *d = shard->delivery;

    if (pace_has_notes(&shard->pace))
        pace_end_batch(shard, &d->source,
                       delivery_source_bytes(d, d->batch.count, d->batch.tail_bytes));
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
    if ((rule->plain & TO_NAMED_LINKS) != 0) {
        tally.reached = forward_to_named(shard);
        apply_backpressure(shard);
        return tally.reached;
    }
    if ((p->is_stored || p->has_stream_imports) &&
        count_alike(d->batch.messages, d->batch.count) < d->batch.count)
        return deliver_in_parts(shard);
    if (d->source.peer != NULL && d->source.peer->is_end_user)
        count_deliveries(d);
    d->scratch.assignment_count = 0;
    shard->is_fanout = p->member_count > 1;
    if ((rule->plain & TO_HERE) != 0)
        tally.reached = deliver_plain(shard, p);
    shard->is_fanout = false;
    if (p->plain_shards != 0 && (rule->plain & TO_SHARDS) != 0)
        tally.asked = send_to_plain_shards(shard);
    if (p->queue_count > 0 && rule->members != 0)
        deliver_queues(shard, &tally);
    if (d->source.queues.len > 0)
        tally.reached += queue_reroute_absent(shard);
    if ((p->link_places & (rule->plain | rule->members)) != 0)
        tally.reached += forward_batch(shard);
    return finish_batch(shard, tally, copies_before);
}
