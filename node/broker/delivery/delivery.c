#include "node/broker/delivery/delivery.h"

#include "lib/nats/jetstream.h"
#include "lib/nats/subject.h"
#include "node/broker/account/account.h"
#include "node/broker/client/waiting.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/route.h"
#include "node/broker/delivery/queue_reroute.h"
#include "node/broker/delivery/receivers.h"
#include "node/broker/delivery/service_import.h"
#include "node/broker/delivery/service_reply.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/delivery/tenant_counts.h"
#include "node/broker/delivery/unrouted.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/lost.h"
#include "node/broker/shard/protocol_log.h"

#include <stdlib.h>

/* --- start and end ---------------------------------------------------------------------------- */

bool delivery_init(struct shard *shard, struct broker *broker, unsigned index, unsigned shard_count,
                   uint64_t seed)
{
    struct delivery *d;

    if (!shard_init(shard, broker, index, shard_count, seed))
        return false;
    d = calloc(1, sizeof *d);
    if (d == NULL) {
        shard_fini(shard);
        return false;
    }
    d->shard = shard;
    shard->delivery = d;
    shard->closed_clients = &d->closed_clients;
    d->plans.own_shard = index;
    d->scratch.next = calloc(BATCH_MAX, sizeof *d->scratch.next);
    d->scratch.assigned = calloc(BATCH_MAX, sizeof *d->scratch.assigned);
    d->scratch.chosen = calloc(BATCH_MAX, sizeof *d->scratch.chosen);
    if (batch_init(&d->batch) && d->scratch.next != NULL && d->scratch.assigned != NULL &&
        d->scratch.chosen != NULL)
        return true;
    delivery_fini(shard);
    return false;
}

void delivery_fini(struct shard *shard)
{
    struct delivery *d = shard->delivery;

    subject_mapping_clear(shard);
    service_replies_free(shard);
    waiting_free_discarded(shard, false);
    closed_clients_fini(&d->closed_clients);
    plan_cache_fini(&d->plans);
    batch_fini(&d->batch);
    free(d->scratch.prefix);
    free(d->scratch.named);
    free(d->scratch.chosen);
    free(d->scratch.next);
    free(d->scratch.first);
    free(d->scratch.assigned);
    free(d->scratch.assignments);
    free(d->scratch.targets);
    free(d->scratch.names);
    for (unsigned to = 0; to < SHARDS_MAX; to++)
        buffer_fini(&d->scratch.gathered_queues[to]);
    buffer_fini(&d->scratch.refused_queues);
    if (d->scratch.cleaned != NULL)
        block_unref(d->scratch.cleaned);
    free(d);
    shard_fini(shard);
}

bool delivery_reserve_names(struct delivery *d)
{
    if (d->scratch.names == NULL)
        d->scratch.names = malloc(DELIVERY_QUEUES_MAX);
    return d->scratch.names != NULL;
}

void delivery_check(const struct shard *shard)
{
    shard_check(shard);
    closed_clients_check(shard->closed_clients);
    service_replies_check(shard);
}

/* --- the current batch ------------------------------------------------------------------------ */

/* Nobody received the batch: sends the "no responders" answer for each request in it. */
static void answer_no_responders(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    struct client *c = d->source.peer == NULL ? NULL : client_of(d->source.peer);
    uint64_t visits_max = step_visits(&shard->step) + NO_RESPONDERS_VISITS_MAX;

    if (d->source.peer != NULL ? c == NULL || !c->connect.no_responders
                               : d->source.client_ref.cid == 0)
        return;
    for (uint32_t i = 0; i < d->batch.count && step_visits(&shard->step) < visits_max; i++) {
        struct bytes reply = bytes_of(d->batch.messages[i].tail, d->batch.messages[i].reply_len);

        if (c != NULL)
            no_responders_send(c, reply);
        else
            no_responders_report(shard, &d->source.client_ref, reply);
    }
}

void delivery_lose(struct shard *shard, enum loss reason, uint64_t count, const struct peer *p)
{
    const struct delivery *d = shard->delivery;

    lost_count(shard, &(struct lost){.reason = reason,
                                     .count = count,
                                     .account = d->source.account,
                                     .subject = d->current.subject,
                                     .peer = p});
}

void delivery_note_verdict(struct delivery *d, struct verdict verdict)
{
    struct client *c = d->source.peer == nullptr ? nullptr : client_of(d->source.peer);

    if (c == nullptr)
        return;
    if (d->decision == nullptr)
        client_tell_verdict(c, d->current.subject, verdict);
    else if (d->decision->verdict.kind != VERDICT_REFUSED)
        d->decision->verdict = verdict;
}

void delivery_note_unreached(struct shard *shard, const struct source *from, struct bytes subject,
                             enum loss reason)
{
    struct decision *decision = delivery_decision(shard->delivery, from);

    if (decision != nullptr)
        decision->unreached = reason;
    lost_count(shard, &(struct lost){.reason = reason,
                                     .count = 1,
                                     .account = from->account,
                                     .subject = subject,
                                     .peer = from->peer});
}

/* For the message that was to begin or join the current batch. */
__attribute__((cold)) static void refuse_for_memory(struct delivery *d)
{
    delivery_lose(d->shard, LOSS_OUT_OF_MEMORY, 1, NULL);
    delivery_note_verdict(d, verdict_of_loss(LOSS_OUT_OF_MEMORY));
}

__attribute__((noinline)) void delivery_call_store(struct delivery *d, struct account *account,
                                                   struct bytes subject)
{
    unsigned work = d->store_work;

    d->store_work = 0;
    if ((work & STORE_REPEAT) != 0)
        store_callbacks->repeat(d->shard, account, subject);
    if ((work & STORE_FLUSH) != 0)
        store_callbacks->flush(d->shard, account);
}

static void end_batch(struct delivery *d)
{
    struct plan *p = d->current.plan;

    d->current.plan = NULL;
    batch_clear(&d->batch);
    if (p->has_ending)
        deliver_drop_exhausted(p);
    if (d->store_work != 0)
        delivery_call_store(d, d->source.account, plan_subject(p));
}

void delivery_flush(struct shard *shard)
{
    struct delivery *d = shard->delivery;

    if (d->current.plan == NULL)
        return;
    if (d->batch.count == 0) {
        d->current.plan = NULL;
        return;
    }
    if (deliver_batch(shard) == 0)
        answer_no_responders(shard);
    end_batch(d);
}

void delivery_note_receivers(struct shard *shard, struct peer *from)
{
    struct delivery *d = shard->delivery;

    from->unconfirmed_shards |= d->receiver_shards;
    d->receiver_shards = 0;
}

/* Writes the tail of a message in normal form, for a PUB with extra blanks or leading zeros. The caller releases
 * *block, which contains the text, after the batch is delivered. */
static bool normalize_tail(struct shard *shard, const struct event *e, struct bytes *tail,
                           struct block **block)
{
    *block = block_take(&shard->blocks, batch_tail_room(e));
    if (*block == NULL) {
        refuse_for_memory(shard->delivery);
        return false;
    }
    *tail = bytes_of((*block)->data, batch_write_tail(e, (*block)->data));
    return true;
}

static inline void add_message(struct delivery *d, const struct event *e, struct bytes tail)
{
    struct message m = {.tail = tail.data,
                        .tail_len = (uint32_t)tail.len,
                        .size = (uint32_t)e->payload.len,
                        .header_len = e->header_len,
                        .reply_len = (uint16_t)e->reply.len,
                        .subject_len = d->current.subject_len};

    batch_add(&d->batch, &m);
}

static bool publish_normalized(struct shard *shard, const struct event *event)
{
    struct delivery *d = shard->delivery;
    struct block *block;
    struct bytes tail;

    if (!normalize_tail(shard, event, &tail, &block))
        return false;
    d->batch.input_block = block;
    add_message(d, event, tail);
    delivery_flush(shard);
    block_unref(block);
    return true;
}

/* Call it before a message from another server or shard. It marks the account as active on this shard (flows.h). */
static inline void note_active(struct shard *shard, const struct account *account)
{
    if (account != &shard->broker->system)
        flows_note(&shard->ready, FLOW_ACCOUNTS + account->index, shard->now_ns);
}

/* Returns the hash of the message's origin. A leaf connection has it cached. */
static inline uint64_t origin_id_of(const struct source *from)
{
    if (from->origin.len > 0 && from->peer != NULL && from->peer->type == PEER_LEAF)
        return leaf_of(from->peer)->origin;
    return interest_origin(from->origin);
}

bool delivery_comes_from_twin(const struct delivery *d, uint64_t cid)
{
    struct peer *from = d->source.peer;

    return from != NULL && from->type == PEER_LEAF && leaf_of(from)->twin_cid == cid;
}

const struct account *delivery_publisher_account(const struct delivery *d)
{
    const struct account *own =
        d->source.peer == nullptr ? nullptr : leaf_or_client_account(d->source.peer);

    return own != nullptr ? own : d->source.account;
}

/* Starts a batch for <subject> from d->source, after the last one was delivered. <copy>: client_ref.copy of the
 * previous batch, since that counter runs on across batches (no_responders.h). <has_links>: another shard has chosen
 * the receivers. False when out of memory: the first message is lost. Inlined: clients with many subjects begin one for
 * each message. */
__attribute__((always_inline)) static inline bool open_batch(struct shard *shard, uint32_t copy,
                                                             struct bytes subject,
                                                             struct block *input_block,
                                                             bool has_links)
{
    struct delivery *d = shard->delivery;
    const struct source *from = &d->source;

    if (from->peer != NULL) {
        d->source.client_ref = (struct client_ref){.cid = from->peer->cid,
                                                   .shard = (uint8_t)shard->index,
                                                   .type = from->peer->type,
                                                   .copy = copy};
    }
    d->current.rule = *source_rule_of(from);
    d->current.origin_id = origin_id_of(from);
    d->batch.input_block = input_block;
    d->current.plan =
        has_links ? plan_for_links(shard, from->account, subject) : plan_find(shard, from, subject);
    if (d->current.plan == NULL) {
        d->current.subject = subject;
        refuse_for_memory(d);
        return false;
    }
    d->current.subject = plan_subject(d->current.plan);
    d->current.subject_len = 0;
    d->batch.subject_max = 0;
    d->current.limit = d->current.plan->batch_max;
    return true;
}

/* Delivers the current batch, and starts the next one. */
__attribute__((always_inline)) static inline bool begin_batch(struct shard *shard,
                                                              const struct source *from,
                                                              struct bytes subject,
                                                              struct block *input_block)
{
    struct delivery *d = shard->delivery;
    uint32_t copy;

    delivery_flush(shard);
    copy = d->source.client_ref.copy;
    d->source = *from;
    return open_batch(shard, copy, subject, input_block, from->kind == SOURCE_SHARD_LINKS);
}

bool delivery_begin_batch(struct shard *shard, const struct source *from, struct bytes subject,
                          struct block *input_block)
{
    note_active(shard, from->account);
    return begin_batch(shard, from, subject, input_block);
}

/* plan_fits() takes a third of the time of a message, which is wasted if each subject has other receivers. So after
 * this many failures in a row, only every MISFITS_MAX-th subject is tried, until one fits again. */
#define MISFITS_MAX 8

static bool fits_plan(struct delivery *d, struct bytes subject)
{
    if (d->current.misfits >= MISFITS_MAX && ++d->current.misfits < 2 * MISFITS_MAX)
        return false;
    if (plan_fits(d->current.plan, d->shard, d->source.account, subject)) {
        d->current.misfits = 0;
        return true;
    }
    d->current.misfits = d->current.misfits < MISFITS_MAX ? d->current.misfits + 1 : MISFITS_MAX;
    return false;
}

static inline bool has_subject_before_tail(const struct event *e)
{
    return e->subject.data + e->subject.len + 1 == e->tail.data;
}

/* Goes on with the current batch if the next message has another subject but the same receivers. Messages are then
 * rendered with the subject that precedes their tails, so a mapped subject begins a new batch. */
static inline bool continue_batch(struct delivery *d, const struct event *e)
{
    if (d->current.plan == NULL || !d->current.plan->is_general || !has_subject_before_tail(e) ||
        protocol_log_is_on() || !fits_plan(d, e->subject))
        return false;
    d->current.subject = e->subject;
    d->current.subject_len = (uint16_t)e->subject.len;
    if (d->batch.subject_max < d->current.subject_len)
        d->batch.subject_max = d->current.subject_len;
    return true;
}

bool delivery_begin(struct client *c, const struct event *event, struct block *input_block)
{
    /* For an initializer, gcc clears the whole struct by a slow instruction. */
    static const struct source of_client = {.kind = SOURCE_CLIENT};
    struct shard *shard = c->peer.shard;
    struct delivery *d = shard->delivery;
    uint32_t copy;
    bool has_plan;

    if (continue_batch(d, event))
        return true;
    delivery_flush(shard); /* as begin_batch(), but the source is written only once */
    copy = d->source.client_ref.copy;
    d->source = of_client;
    d->source.peer = &c->peer;
    d->source.account = c->account;
    has_plan = open_batch(shard, copy, event->subject, input_block, false);

    /* Its own subscriptions receive a message before the +OK of the next one. */
    if (c->connect.verbose)
        d->current.limit = 1;
    return has_plan;
}

/* --- messages that reach several accounts ----------------------------------------------------- */

/* Whether this is a JetStream request that could reach two clusters: this one by a service import, and another over
 * a leaf connection. publish_at_once() then tries the import first, and uses leaf connections only if nobody has
 * received the request. */
static bool may_ask_twice(const struct shard *shard, const struct account *account,
                          struct bytes subject)
{
    return shard->broker->leafnodes != NULL &&
           bytes_start_with(subject, bytes_of_str(JETSTREAM_API_PREFIX)) &&
           service_import_matches(account, subject);
}

/* Returns the node's own subscription, such as that to $SYS.REQ.SERVER.PING, if it gets the message that begins the
 * batch; otherwise NULL. It never gets responses: a client could otherwise run a command by naming it as a reply
 * subject.
 *
 * If the subscription is in a queue group, it gets a client's message only when the plan has no other member. It
 * gets another server's message if that names only this group. The name is then removed, so that the message is not
 * rerouted. */
static struct node_subscription *choose_node_subscription(struct delivery *d)
{
    struct node_subscription *sub = d->current.plan->node_subscription;
    struct source *from = &d->source;
    struct bytes names = from->queues;
    struct bytes name;

    if (sub == NULL || from->kind == SOURCE_RESPONSE || from->client_ref.cid == 0 ||
        (from->flags & MESSAGE_ANSWER) != 0)
        return NULL;
    if (sub->queue == NULL)
        return sub;
    if (from->kind == SOURCE_CLIENT || from->kind == SOURCE_SHARD)
        return plan_find_queue(d->current.plan, bytes_of_str(sub->queue)) == NULL ? sub : NULL;
    if (!bytes_take_word(&names, &name) || !bytes_equal_str(name, sub->queue) ||
        bytes_take_word(&names, &name))
        return NULL;
    from->queues.len = 0;
    return sub;
}

/* Delivers one message to its subscribers, then to the node's own subscription, then to other accounts. The last two
 * may publish, which can replace the plan. So the plan's flags are copied first. */
static uint32_t publish_at_once(struct shard *shard, const struct source *from,
                                const struct event *event, struct block *input_block)
{
    struct delivery *d = shard->delivery;
    struct decision *decision = delivery_decision(d, from);
    struct source onward = *from;
    struct bytes tail = event->tail;
    struct block *block = NULL;
    uint32_t reached = 0;
    struct node_subscription *of_node;
    bool crosses_accounts;
    bool is_js_blocked;
    bool is_forwarded = may_ask_twice(shard, from->account, event->subject);
    uint32_t reached_there = is_forwarded ? service_import_forward(shard, from, event) : 0;

    if (!begin_batch(shard, from, event->subject, input_block))
        return reached_there;
    of_node = choose_node_subscription(d);
    crosses_accounts = d->current.plan->crosses_accounts && !is_forwarded;
    is_js_blocked = d->current.plan->is_js_blocked;
    if (reached_there > 0) /* otherwise both clusters would create the stream */
        d->current.rule.plain &= (uint8_t)~(TO_LEAF_NODES | TO_HUBS);
    if ((!d->current.plan->is_empty || d->source.queues.len > 0) &&
        (tail.len > 0 || normalize_tail(shard, event, &tail, &block))) {
        if (block != NULL)
            d->batch.input_block = block;
        if ((from->flags & MESSAGE_RETRY) == 0) {
            add_message(d, event, tail);
            reached = deliver_batch(shard);
        }
        /* A store has not accepted the message. If it has had it before, a work queue may still lack it, also in the
         * account of a service. */
        if (d->batch.count == 0) {
            bool is_retry = decision != nullptr && ((from->flags & MESSAGE_RETRY) != 0 ||
                                                    decision->verdict.kind != VERDICT_REFUSED);

            if (is_retry)
                deliver_retry(shard, event);
            onward.flags |= MESSAGE_RETRY;
            crosses_accounts &= is_retry;
            of_node = nullptr;
            reached = 1;
        }
        if (reached == 0 && d->current.plan->has_too_many_wildcards && decision != nullptr)
            decision->unreached = LOSS_TOO_MANY_WILDCARDS;
        end_batch(d);
    } else if (tenant_counts_apply(d)) {
        tenant_counts_note_unreceived(d, event);
    }
    d->current.plan = NULL;
    if (block != NULL)
        block_unref(block);
    if (of_node != NULL)
        reached += !tracing_note_node(shard) || of_node->on_message(of_node, event);
    if (crosses_accounts)
        reached_there = service_import_forward(shard, &onward, event);
    /* Only a leaf node or hub has interest in this subject of JetStream, and it must not cross to them. */
    if (is_js_blocked && reached + reached_there == 0)
        delivery_note_unreached(shard, from, event->subject, LOSS_JETSTREAM_DOMAIN);
    /* Subscribers in the publisher's own account do not make up for a service that it cannot reach. */
    if (decision != nullptr && (reached_there > 0 || (reached > 0 && !crosses_accounts)))
        decision->unreached = LOSS_NONE;
    return reached + reached_there;
}

uint32_t delivery_publish_at_once(struct shard *shard, const struct source *from,
                                  const struct event *event, struct block *input_block)
{
    struct message_trace *trace = shard->trace;
    uint32_t reached;

    if (trace == NULL)
        return publish_at_once(shard, from, event, input_block);
    if (event->kind == EVENT_TRACED) {
        reached = publish_at_once(shard, from, event, input_block);
        if (from->peer != NULL) /* otherwise the first shard has done it */
            tracing_note_others(shard, from, event->subject);
        return reached;
    }
    shard->trace = NULL; /* the traced message has caused another one */
    reached = publish_at_once(shard, from, event, input_block);
    shard->trace = trace;
    return reached;
}

struct verdict delivery_publish_singly(struct client *c, const struct event *event,
                                       struct block *input_block, unsigned flags)
{
    struct source from = {.peer = &c->peer,
                          .account = c->account,
                          .kind = SOURCE_CLIENT,
                          .flags = (flags & PUBLISH_RETAINED) != 0 ? MESSAGE_RETAINED : 0};
    struct decision decision = {.is_answered = (flags & PUBLISH_UNANSWERED) == 0};
    struct delivery *d = c->peer.shard->delivery;
    uint32_t copies_before;
    uint32_t reached;

    delivery_flush(d->shard);
    copies_before = d->source.client_ref.copy;
    d->results.reached = d->results.asked_shards = 0;
    d->decision = &decision;
    reached = delivery_publish_at_once(c->peer.shard, &from, event, input_block);
    d->decision = nullptr;
    if (decision.verdict.kind != VERDICT_REFUSED && decision.unreached != LOSS_NONE)
        decision.verdict = verdict_of_loss(decision.unreached);
    if (decision.verdict.reason == LOSS_PUBLISH_DENIED) {
        client_deny(c, &(struct denial){.what = "Publish to",
                                        .name = event->subject,
                                        .more = ", dropped (publish_denied): its service import "
                                                "leads to a denied subject"});
    }
    client_tell_verdict(c, event->subject, decision.verdict);
    d->results.had_no_subscribers = reached == 0;
    if (c->connect.no_responders && event->reply.len > 0) {
        if (reached == 0)
            no_responders_send(c, event->reply);
        else if (d->results.reached == 0 && d->results.asked_shards > 0)
            no_responders_expect(c, event->reply, d->results.asked_shards, copies_before);
    }
    if (from.flags == MESSAGE_RETAINED && decision.verdict.kind == VERDICT_ACCEPTED &&
        unrouted_is_configured(c)) {
        /* Each node keeps retained messages of all subjects, which does not make it a subscriber. */
        const struct plan *p =
            plan_find(d->shard, &(struct source){.account = c->account}, event->subject);

        if (p != NULL && p->is_empty && !p->crosses_accounts)
            reached = 0;
    }
    if (reached == 0)
        unrouted_publish(c, event);
    return decision.verdict;
}

/* --- publishing ------------------------------------------------------------------------------- */

/* These three are not inlined, so that delivery_publish() has no registers to save. */
__attribute__((noinline)) static bool
publish_without_batch(struct client *c, const struct event *event, struct block *input_block)
{
    struct delivery *d = c->peer.shard->delivery;

    if (d->current.plan->is_decided_singly) {
        delivery_publish_singly(c, event, input_block, 0);
        return !d->shard->step.is_over && !peer_is_waiting(&c->peer);
    }
    if (tenant_counts_apply(d))
        tenant_counts_note_unreceived(d, event);
    d->results.had_no_subscribers = true;
    if (c->connect.no_responders && event->reply.len > 0) {
        d->current.plan = NULL;
        no_responders_send(c, event->reply);
    }
    return !unrouted_is_configured(c) || unrouted_publish(c, event);
}

/* For extra blanks or leading zeros: subscribers get a normal form. */
__attribute__((noinline)) static bool publish_without_tail(struct client *c,
                                                           const struct event *event)
{
    return delivery_begin(c, event, NULL) && publish_normalized(c->peer.shard, event);
}

__attribute__((noinline)) static bool flush_full_batch(struct delivery *d)
{
    delivery_flush(d->shard);
    return !d->shard->step.is_over;
}

bool delivery_publish(struct client *c, const struct event *event, struct block *input_block)
{
    struct delivery *d = c->peer.shard->delivery;

    if (d->current.plan->bypasses_batch)
        return publish_without_batch(c, event, input_block);
    if (event->tail.len == 0)
        return publish_without_tail(c, event);
    add_message(d, event, event->tail);
    return d->batch.count < d->current.limit || flush_full_batch(d);
}

/* Begins a batch with a message from another node. False if there is nothing left to do for the message. Not inlined,
 * to keep delivery_publish_routed() small. */
__attribute__((noinline)) static bool
begin_routed_batch(const struct source *from, const struct event *m, struct block *input_block)
{
    struct shard *shard = from->peer->shard;

    if (!begin_batch(shard, from, m->subject, m->tail.len == 0 ? NULL : input_block))
        return false;
    if (shard->delivery->current.plan->crosses_accounts && source_rule_of(from)->plain != 0) {
        delivery_publish_at_once(shard, from, m, input_block);
        return false;
    }
    if (queue_reroute_is_needed(shard->delivery->current.plan, from->queues))
        shard->delivery->current.limit = 1; /* each message may be much work */
    /* An LVER line (api/store.h) has announced versions for the next few messages. The batch must end with them. */
    if (from->stamp.version_ns != 0 &&
        shard->delivery->current.limit > link_stamps_left(link_of(from->peer)))
        shard->delivery->current.limit = (uint32_t)link_stamps_left(link_of(from->peer));
    if (m->tail.len > 0)
        return true;
    if (!shard->delivery->current.plan->is_empty || from->queues.len > 0)
        publish_normalized(shard, m);
    else if (tenant_counts_apply(shard->delivery))
        tenant_counts_note_unreceived(shard->delivery, m);
    tracing_note_others(shard, from, m->subject);
    return false;
}

/* Delivers a message from a leaf node or hub if the account maps its subject. False if it does not. Unlike a client,
 * a leaf node needs permission for the subject that it has sent, not for the result. */
__attribute__((noinline)) static bool publish_mapped(const struct source *from,
                                                     const struct mappings *mappings,
                                                     const struct event *m,
                                                     struct block *input_block)
{
    struct shard *shard = from->peer->shard;
    const struct mapped *mapped = subject_mapping_apply(shard, mappings, m);
    struct source sender = *from;
    struct event event = *m;

    if (mapped != NULL && mapped->outcome == MAPPING_UNCHANGED)
        return false;
    delivery_flush(shard);
    if (mapped == NULL || mapped->outcome == MAPPING_DROPPED) {
        lost_count_one(from->peer,
                       mapped == NULL ? LOSS_OUT_OF_MEMORY : subject_mapping_loss(mapped),
                       from->account, m->subject);
        return true;
    }
    if (protocol_log_is_on())
        protocol_log_mapping(from->peer, m->subject, mapped->subject);
    tracing_note_mapping(shard, mapped->subject);
    event.subject = mapped->subject;
    if (from->queues.len == 0)
        sender.kind = from->kind == SOURCE_HUB ? SOURCE_HUB_RENAMED : SOURCE_LEAF_RENAMED;
    delivery_publish_at_once(shard, &sender, &event, input_block);
    return true;
}

/* Delivers a message from another server that asks for a trace. It has no tail, so it does not stay in the batch. */
__attribute__((noinline)) static void
publish_traced(const struct source *from, const struct mappings *mappings, const struct event *m)
{
    struct event event = *m;

    if (tracing_begin(from->peer, from->account, &event) &&
        (mappings == NULL || !publish_mapped(from, mappings, &event, NULL)))
        begin_routed_batch(from, &event, NULL);
    tracing_end(from->peer->shard);
}

/* Reads from the names of the queue groups whether another server has rerouted the message (queue_reroute.h). If so,
 * changes the kind of the source, so that plain subscriptions do not get the message a second time. */
static void note_reroutes(struct source *from)
{
    from->reroutes = queue_reroute_read_mark(from->queues);
    if (from->reroutes == 0 && from->kind == SOURCE_LEAF_REROUTED)
        from->reroutes = 1; /* plain subscriptions have got another copy: see session/leaf_move.h */
    if (from->reroutes > 0 && from->kind != SOURCE_REFUSED)
        from->kind = from->kind == SOURCE_ROUTE ? SOURCE_ROUTE_REROUTED : SOURCE_LEAF_REROUTED;
}

/* Other servers send a mark (storable.h) and the left accounts (service_import.h) as if they were queue groups, as
 * in "_sys_.* _sys_.WEB workers". Removes both from *queues, sets *flags from the mark, and returns the left
 * accounts. A leaf connection can only send a mark. */
static inline struct bytes take_left_accounts(const struct peer *from, struct bytes *queues,
                                              uint8_t *flags)
{
    *flags = queues->len == 0 ? 0 : storable_take_mark(queues);
    return queues->len > 0 && from->type == PEER_ROUTE ? service_import_take_left_accounts(queues)
                                                       : bytes_of("", 0);
}

/* The store gives readers the id of a history message in its reply subject (api/history.h). Returns whether a message
 * from another server imitates such an id. */
static inline bool has_forged_id(const struct event *m)
{
    return m->reply.len > 0 && m->reply.data[0] == '$' && catch_up_is_subject(m->reply);
}

/* Whether the names of queue groups and left accounts in a message are those of the current batch. */
static inline bool names_the_same(const struct source *source, struct bytes queues)
{
    uint8_t flags;
    struct bytes left_accounts = take_left_accounts(source->peer, &queues, &flags);

    return source->flags == flags && bytes_equal(source->queues, queues) &&
           bytes_equal(source->left_accounts, left_accounts);
}

/* Whether a message has the source of the current batch, which comes from the same link. */
__attribute__((always_inline)) static inline bool has_same_source(const struct source *source,
                                                                  const struct account *account,
                                                                  enum source_kind kind,
                                                                  const struct route_event *event)
{
    const struct event *m = &event->message;

    return m->tail.len > 0 && source->account == account && source->kind == kind &&
           (source->peer->type == PEER_LEAF ? atomic_load(&account->mappings) == NULL
                                            : bytes_equal(source->origin, event->origin)) &&
           names_the_same(source, event->queues) && !has_forged_id(m) &&
           bytes_equal(source->stored_subject, jetstream_stored_subject(m->reply));
}

/* Whether a message from a link joins the current batch, although it has another subject than the plan. */
static bool continues_mixed(struct delivery *d, const struct account *account,
                            enum source_kind kind, const struct route_event *event)
{
    const struct event *m = &event->message;

    if (!has_subject_before_tail(m) || !has_same_source(&d->source, account, kind, event) ||
        d->source.stored_subject.len > 0)
        return false;
    return bytes_equal(d->current.subject, m->subject) || continue_batch(d, m);
}

/* Describes a message from another server, and begins a batch for it, unless the current one fits its subject, too.
 * False if there is nothing left to do for the message. Not inlined, to keep delivery_publish_routed() small. */
__attribute__((noinline)) static bool begin_routed(struct peer *peer, struct account *account,
                                                   enum source_kind kind,
                                                   const struct route_event *event,
                                                   struct block *input_block)
{
    const struct event *m = &event->message;
    struct delivery *d = peer->shard->delivery;
    const struct link *link = (const struct link *)peer;
    struct source from;
    const struct mappings *mappings = NULL;

    if (d->current.plan != NULL && d->current.plan->is_general &&
        continues_mixed(d, account, kind, event))
        return true;
    from = (struct source){.peer = peer,
                           .account = account,
                           .kind = (uint8_t)kind,
                           .queues = event->queues,
                           .origin = event->origin,
                           .stored_subject = jetstream_stored_subject(m->reply)};
    if (has_forged_id(m)) {
        delivery_refuse_routed(peer, account, LOSS_PUBLISH_DENIED, m);
        return false;
    }
    if (link_stamps_left(link) > 0)
        from.stamp = stamp_of_message(link->store.stamp, peer->in_msgs - link->store.first_msg);
    from.left_accounts = take_left_accounts(peer, &from.queues, &from.flags);
    note_active(peer->shard, account);
    note_reroutes(&from);
    if (peer->type == PEER_LEAF) {
        from.origin = link_of(peer)->source.cluster;
        /* The first server has mapped a rerouted message. */
        if (from.reroutes == 0 && !subject_has_gateway(m->subject))
            mappings = atomic_load(&account->mappings);
    }
    if (m->kind == EVENT_TRACED) {
        publish_traced(&from, mappings, m);
        return false;
    }
    return (mappings == NULL || !publish_mapped(&from, mappings, m, input_block)) &&
           begin_routed_batch(&from, m, input_block);
}

void delivery_publish_routed(struct peer *peer, struct account *account, enum source_kind kind,
                             const struct route_event *event, struct block *input_block)
{
    const struct event *m = &event->message;
    struct delivery *d = peer->shard->delivery;

    if (!(delivery_has_batch_for(d, m->subject) && d->current.subject_len == 0 &&
          has_same_source(&d->source, account, kind, event)) &&
        !begin_routed(peer, account, kind, event, input_block))
        return;
    if (d->current.plan->is_empty && d->source.queues.len == 0) {
        if (tenant_counts_apply(d))
            tenant_counts_note_unreceived(d, m);
        if (d->current.plan->is_js_blocked)
            delivery_note_unreached(d->shard, &d->source, m->subject, LOSS_JETSTREAM_DOMAIN);
        return;
    }
    add_message(d, m, m->tail);
    if (d->batch.count >= d->current.limit)
        delivery_flush(d->shard);
}

void delivery_refuse_routed(struct peer *from, struct account *account, enum loss reason,
                            const struct event *message)
{
    struct event event = *message;

    delivery_flush(from->shard); /* the next message keeps its own stamp */
    if (message->kind != EVENT_TRACED || tracing_begin(from, account, &event))
        lost_count_one(from, reason, account, message->subject);
    if (message->kind == EVENT_TRACED)
        tracing_end(from->shard);
}

size_t delivery_publish_own(struct shard *shard, struct account *account, const struct event *event)
{
    struct source nobody = {.account = account, .kind = SOURCE_RESPONSE};
    struct delivery *d = shard->delivery;
    uint64_t of_publisher;
    size_t pending = SIZE_MAX;

    /* The subject is usually a reply subject that a client has chosen. So the message is flagged as an answer, which
     * is not stored and runs no command. The node's own events below "$SYS." need no flag. "$SYS.REQ.SERVER." has
     * the commands, and is never the subject of an event. */
    if (account != &shard->broker->system ||
        !bytes_start_with(event->subject, bytes_of_str("$SYS.")) ||
        bytes_start_with(event->subject, bytes_of_str("$SYS.REQ.SERVER.")))
        nobody.flags = storable_answer_flags(event->subject);
    delivery_flush(shard);
    /* A client's input may be in progress, for example if this is its trace event. */
    of_publisher = d->receiver_shards;
    shard->pace.least_pending = SIZE_MAX;
    if (delivery_publish_at_once(shard, &nobody, event, NULL) > 0)
        pending = shard->pace.least_pending == SIZE_MAX ? 0 : shard->pace.least_pending;
    d->receiver_shards = of_publisher;
    return pending;
}

struct receivers_view delivery_find_receivers(struct shard *shard, struct account *account,
                                              struct bytes subject)
{
    struct receivers_view view = {0};
    const struct plan *p;

    delivery_flush(shard); /* plan_find() may replace the plan of the current batch */
    p = plan_find(shard, &(struct source){.account = account}, subject);
    if (p == NULL)
        return view;
    view.has_any = (p->group_count | p->queue_count | p->link_count | p->plain_shards) != 0;
    view.node_count = p->plain_node_count == p->plain_link_count ? p->plain_node_count : 0;
    view.has_queue = p->queue_count > 0;
    for (uint32_t i = 0; i < p->link_count; i++)
        view.links_sum += p->links[i].cid;
    return view;
}
