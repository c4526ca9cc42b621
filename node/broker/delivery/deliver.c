#include "node/broker/delivery/deliver.h"

#include "lib/base/array.h"
#include "node/auth/slow_rules.h"
#include "node/broker/account/last_values.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/permission_cache.h"
#include "node/broker/client/waiting.h"
#include "node/broker/cluster/route.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/forward.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/delivery/queue_reroute.h"
#include "node/broker/delivery/tracing.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/shard_messages.h"
#include "node/broker/shard/trace.h"

#include <assert.h>
#include <stdlib.h>

/* --- one outbox ------------------------------------------------------------------------------- */

void deliver_pieces(struct shard *shard, struct peer *to, struct outbox *outbox,
                    const struct selection *what)
{
    struct delivery *d = shard->delivery;

    for (uint32_t i = 0; i < d->batch.piece_count; i++) {
        const struct piece *piece = &d->batch.pieces[i];

        if (!outbox_append(outbox, &shard->slices, piece->block, piece->data, piece->len)) {
            peer_close(to, STATUS_OUT_OF_MEMORY);
            delivery_lose(shard, LOSS_OUT_OF_MEMORY, what->count, to);
            return;
        }
        if (i == 0)
            outbox_mark(outbox, to->out_msgs);
    }
    to->out_msgs += what->count;
    to->out_bytes += what->payload_bytes;
    to->active_ns = shard->now_ns;
    shard->stats.out_msgs += what->count;
    shard->stats.out_bytes += what->payload_bytes;
    peer_mark_unwritten(to);
}

/* Whether a subscriber can receive the batch. The plan has checked its permission for the plan's subject only. */
static bool accepts(const struct delivery *d, const struct subscription *sub)
{
    const struct peer *to = sub->peer;

    return !to->is_closing && (to != d->from || to->echo) &&
           (d->stored_subject.len == 0 || client_may_receive(sub, d->stored_subject));
}

/* The end of each reply that clients do not receive. */
static size_t reply_cut(const struct delivery *d)
{
    return d->stored_subject.len == 0 ? 0 : d->stored_subject.len + 1;
}

/* Allows a client to publish to the reply subjects of the messages that it receives. Messages of
 * its own do not count: with them it could get permission for any subject. */
static void allow_responses(struct shard *shard, struct client *to, const struct selection *what)
{
    const struct batch *batch = &shard->delivery->batch;
    size_t cut = reply_cut(shard->delivery);
    uint32_t at = what->next == NULL ? 0 : what->at;

    for (uint32_t i = 0; i < what->count; i++) {
        const struct message *m = &batch->messages[at];

        permission_cache_allow_response(to->permission_cache, bytes_of(m->tail, m->reply_len - cut),
                                        shard->now_ns);
        at = what->next == NULL ? at + 1 : what->next[at];
    }
}

/* Appends the rendered messages to one subscriber's outbox. */
static void deliver_to_subscriber(struct shard *shard, struct subscription *sub,
                                  const struct selection *what)
{
    struct delivery *d = shard->delivery;
    struct peer *to = sub->peer;
    bool ended_soon = subscription_ends_soon(sub);

    if (subscription_is_exhausted(sub))
        return; /* its last message was this one, received by another import */
    delivery_note_pending(d, to->outbox.pending);
    deliver_pieces(shard, to, &to->outbox, what);
    if (trace_is_on())
        trace_delivery(sub, plan_subject(d->plan), what->count);
    if (to->allows_responses && to != d->from)
        allow_responses(shard, client_of(to), what);
    sub->delivered += what->count;
    if (!ended_soon && subscription_ends_soon(sub))
        client_touch_subscription(client_of(to), sub);
    if (d->from != NULL)
        d->from->receiver_cid = to->cid;
    if (to->outbox.pending > (size_t)shard->options->max_pending)
        peer_close(to, STATUS_SLOW_PENDING);
}

/* The same for a traced message, which the subscriber knows by <name>. */
__attribute__((noinline)) static void deliver_traced(struct shard *shard, struct subscription *sub,
                                                     struct plan_name name,
                                                     const struct selection *what)
{
    if (!tracing_is_only(shard))
        deliver_to_subscriber(shard, sub, what);
    tracing_note_subscriber(shard, sub, plan_subject_for(shard->delivery->plan, name));
}

/* Returns the first member from <i> on that can receive the batch. */
static inline uint32_t next_accepting_member(const struct delivery *d, const struct plan_group *g,
                                             uint32_t i)
{
    while (i < g->member_count && !accepts(d, d->plan->members[g->member_at + i]))
        i++;
    return i;
}

/* Sets the prefix of the messages for one subscriber. False when out of memory. */
static bool write_prefix(struct delivery *d, const struct subscription *sub, struct plan_name name,
                         struct form *form)
{
    struct bytes subject =
        d->stored_subject.len > 0 ? d->stored_subject : plan_subject_for(d->plan, name);
    struct bytes sid = subscription_sid(sub);

    if (!array_grow(&d->prefix, &d->prefix_cap, batch_prefix_len(subject, sid), 1))
        return false;
    form->prefix = batch_write_prefix(subject, sid, d->prefix);
    form->sid_len = sid.len;
    return true;
}

static uint32_t deliver_group(struct shard *shard, const struct plan_group *g)
{
    struct delivery *d = shard->delivery;
    struct plan *p = d->plan;
    struct form form = {.headers = g->headers, .reply_cut = reply_cut(d)};
    struct selection all = batch_select_all(&d->batch, &form);
    uint32_t i = next_accepting_member(d, g, 0);
    uint32_t reached = 0;

    if (i == g->member_count)
        return 0;
    if (!write_prefix(d, p->members[g->member_at], g->name, &form) ||
        !batch_render(&d->batch, &shard->writer, &form, &all)) {
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, (uint64_t)all.count * (g->member_count - i), NULL);
        return g->member_count; /* there are subscribers */
    }
    for (; i < g->member_count; i = next_accepting_member(d, g, i + 1)) {
        if (shard->trace == NULL)
            deliver_to_subscriber(shard, p->members[g->member_at + i], &all);
        else
            deliver_traced(shard, p->members[g->member_at + i], g->name, &all);
        reached++;
    }
    batch_drop_pieces(&d->batch);
    return reached;
}

/* --- last values, and messages that may wait -------------------------------------------------- */

/* Keeps the last message of the batch, which has just entered this node. */
static void store_batch(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    const struct message *m = &d->batch.messages[d->batch.count - 1];
    const struct route *route = d->from == NULL ? NULL : route_of(d->from);
    struct last_value value = {
        .subject = plan_subject(d->plan),
        .payload = bytes_of(m->tail + m->tail_len - 2 - m->size, m->size),
        .header_len = m->header_len,
        .origin = route == NULL ? 0 : bytes_digest(bytes_of_str(route->info.server_id), 0)};

    d->number = 0;
    if (!tracing_note_node(shard) || d->stored_subject.len > 0)
        return;
    last_values_put(d->account, &value, shard->now_ns, &d->number);
    /* A client on another shard may have subscribed since the plan was found, and read the store before this
     * message. */
    if (!plan_is_current(d->plan)) {
        d->plan->plain_shards |=
            atomic_load(&shard->broker->used_shards) & ~(UINT64_C(1) << shard->index);
    }
}

/* Whether the batch comes from another shard, and may have been stored before a subscription here began. */
static bool may_be_replayed(const struct shard *shard)
{
    const struct delivery *d = shard->delivery;

    return d->scope == DELIVER_TO_PLAIN && d->number != 0 && d->number <= shard->replayed_number;
}

/* Gives one subscriber the batch, now or later. <passing> are the messages that it gets if they need not wait. */
static void deliver_or_wait(struct shard *shard, const struct waiting_messages *what,
                            const struct selection *passing)
{
    struct delivery *d = shard->delivery;
    struct client *c = client_of(what->sub->peer);
    size_t least_pending = d->least_pending;

    if (!waiting_may_pass(c, what)) {
        if (c->peer.allows_responses && &c->peer != d->from)
            allow_responses(shard, c, passing);
        waiting_add(c, what);
        delivery_note_pending(d, c->waiting == NULL ? 0 : c->waiting->held_bytes);
    } else if (d->batch.piece_count > 0 ||
               batch_render(&d->batch, &shard->writer, what->form, passing)) {
        deliver_to_subscriber(shard, what->sub, passing);
    } else {
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, passing->count, NULL);
    }
    if (what->rule != NULL)
        d->least_pending = least_pending; /* it does not set the publisher's pace */
}

/* The same as deliver_group(), for subscribers that may have a rule, or get stored messages. */
static uint32_t deliver_waiting_group(struct shard *shard, const struct plan_group *g,
                                      struct block **payloads)
{
    struct delivery *d = shard->delivery;
    struct form form = {.headers = g->headers, .reply_cut = reply_cut(d)};
    struct selection passing = batch_select_all(&d->batch, &form);
    struct waiting_messages what = {.rule = g->rule,
                                    .subject = d->stored_subject.len > 0
                                                   ? d->stored_subject
                                                   : plan_subject_for(d->plan, g->name),
                                    .form = &form,
                                    .messages = d->batch.messages,
                                    .payloads = payloads,
                                    .count = d->batch.count};
    uint32_t reached = 0;

    if (!write_prefix(d, d->plan->members[g->member_at], g->name, &form)) {
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, (uint64_t)what.count * g->member_count, NULL);
        return g->member_count;
    }
    if (g->rule != NULL && g->rule->every_ns != 0) {
        d->next[what.count - 1] = BATCH_END;
        passing = batch_select_chain(&d->batch, &form, d->next, (uint16_t)(what.count - 1));
    }
    what.bytes = passing.tail_bytes + passing.count * form.prefix.len;
    for (uint32_t i = next_accepting_member(d, g, 0); i < g->member_count;
         i = next_accepting_member(d, g, i + 1), reached++) {
        what.sub = d->plan->members[g->member_at + i];
        if (subscription_is_exhausted(what.sub) ||
            (may_be_replayed(shard) &&
             waiting_came_before(client_of(what.sub->peer), what.sub, d->number)))
            continue;
        if (!tracing_is_only(shard))
            deliver_or_wait(shard, &what, &passing);
        if (shard->trace != NULL)
            tracing_note_subscriber(shard, what.sub, plan_subject_for(d->plan, g->name));
    }
    batch_drop_pieces(&d->batch);
    return reached;
}

/* Handles a plan with <is_special>: stores the batch, and delivers it to the plain subscriptions if it may have to wait
 * there. Returns the number of receivers, and sets *is_delivered in that case. Not inlined, to keep deliver_batch()
 * small. */
__attribute__((noinline)) static uint32_t deliver_special(struct shard *shard, bool *is_delivered)
{
    struct delivery *d = shard->delivery;
    const struct plan *p = d->plan;
    uint32_t reached = p->is_stored;
    uint32_t count = d->batch.count;
    struct block *payloads[BATCH_MAX];

    *is_delivered = p->may_wait || may_be_replayed(shard);
    if (p->is_stored && d->scope != DELIVER_TO_PLAIN)
        store_batch(shard);
    if (!*is_delivered)
        return reached;
    for (uint32_t i = 0; i < count; i++)
        payloads[i] = NULL;
    for (uint32_t i = 0; i < p->group_count; i++)
        reached += deliver_waiting_group(shard, &p->groups[i], payloads);
    for (uint32_t i = 0; i < count; i++) {
        if (payloads[i] != NULL)
            block_unref(payloads[i]);
    }
    d->work_ns += p->member_count * WORK_NS_A_DELIVERY;
    return reached;
}

/* Delivers to the plain subscriptions on this shard. Returns the number of receivers. */
static uint32_t deliver_plain(struct shard *shard, const struct plan *p)
{
    uint32_t reached = 0;

    if (p->is_special) {
        bool is_delivered;

        reached = deliver_special(shard, &is_delivered);
        if (is_delivered)
            return reached;
    }
    for (uint32_t i = 0; i < p->group_count; i++)
        reached += deliver_group(shard, &p->groups[i]);
    return reached;
}

/* --- queue groups ----------------------------------------------------------------------------- */

/* Numbers all members on other shards and nodes from 0. Returns the index of the remote with
 * member <number>, relative to q->remote_at. */
static uint32_t find_remote(const struct plan *p, const struct plan_queue *q, uint32_t number)
{
    uint32_t at = 0;

    while (number >= p->remotes[q->remote_at + at].weight)
        number -= p->remotes[q->remote_at + at++].weight;
    return at;
}

/* Whether members on other nodes may receive the batch. queue_reroute() sends on what has already been refused
 * elsewhere: then the order of the nodes matters. */
static bool may_go_to_nodes(const struct delivery *d)
{
    return d->scope == DELIVER_TO_ALL ||
           (d->scope == DELIVER_FROM_LEAF && (d->refused_by & REFUSED_BY_NODE) == 0);
}

/* Whether choose_leaf_member() has to choose among members at this distance: the cluster that the message comes from
 * may have some. */
static bool may_include_sender(const struct delivery *d, unsigned tier)
{
    return tier == PLAN_LEAF_TIER && (d->scope != DELIVER_TO_ALL || d->leaf_origin != 0);
}

/* Counts the members on other shards and nodes that may receive the batch. Messages from another
 * node or from a hub do not go to another node. For messages from a leaf node, choose_leaf_member() chooses among the
 * others. */
static uint32_t remote_weight(const struct delivery *d, const struct plan_queue *q)
{
    if (may_go_to_nodes(d) && !may_include_sender(d, q->tier))
        return q->shard_weight + q->route_weight;
    return delivery_names_queues(d->scope) ? q->shard_weight : 0;
}

/* Whether members behind a leaf node or hub may receive a message from another server: not the cluster that it comes
 * from. Only messages from a leaf node may go to another node. */
static bool may_take(struct shard *shard, const struct plan_remote *remote)
{
    const struct delivery *d = shard->delivery;
    struct peer *p = remote->is_far ? shard_find(shard, d->plan->routes[remote->at].cid) : NULL;

    if (p == NULL || p->is_closing)
        return false;
    if (p->type == PEER_LEAF)
        return leaf_may_receive(leaf_of(p), d->from, d->leaf_origin) && queue_reroute_may_cross(d);
    return may_go_to_nodes(d) && remote->origin != d->leaf_origin;
}

/* Chooses a member behind a leaf node or hub, for a message from another server. Returns an index as
 * choose_queue_member() does. These connections, and those to other servers, belong to the same shard. */
static uint32_t choose_leaf_member(struct shard *shard, const struct plan_queue *q)
{
    uint32_t chosen = UINT32_MAX;
    uint32_t weight = 0;

    for (uint32_t i = 0; i < q->remote_count; i++) {
        const struct plan_remote *remote = &shard->delivery->plan->remotes[q->remote_at + i];

        if (!may_take(shard, remote))
            continue;
        weight += remote->weight;
        if (random_below(&shard->random, weight) < remote->weight)
            chosen = q->local_count + i;
    }
    return chosen;
}

/* Chooses a member on one of the nodes that are further away, because no nearer member can
 * receive the message. In <remotes> they follow the near ones. */
static uint32_t choose_fallback_member(struct shard *shard, const struct plan_queue *q)
{
    uint32_t near_weight = q->shard_weight + q->route_weight;

    if (q->fallback_weight == 0)
        return UINT32_MAX;
    return q->local_count +
           find_remote(shard->delivery->plan, q,
                       near_weight + random_below(&shard->random, q->fallback_weight));
}

/* Chooses the next shard for a message from another shard that no member here can receive. The
 * first shard in this situation picks any other shard with members. After that only shards with
 * a higher index are tried, so this ends. */
static uint32_t choose_next_shard(const struct shard *shard, const struct plan_queue *q)
{
    const struct delivery *d = shard->delivery;

    for (uint32_t i = 0; i < q->remote_count; i++) {
        const struct plan_remote *remote = &d->plan->remotes[q->remote_at + i];

        if (!remote->is_route &&
            ((d->refused_by & REFUSED_BY_SHARD) == 0 || remote->at > shard->index))
            return q->local_count + i;
    }
    return UINT32_MAX;
}

/* Chooses a member elsewhere, because none on this shard can receive the message. Messages from
 * another shard or node go only to other shards; queue_reroute.h finds other nodes for them. */
static uint32_t choose_remote_member(struct shard *shard, const struct plan_queue *q)
{
    struct delivery *d = shard->delivery;
    uint32_t weight = remote_weight(d, q);

    if (d->scope == DELIVER_TO_QUEUE)
        return choose_next_shard(shard, q);
    if (weight > 0)
        return q->local_count + find_remote(d->plan, q, random_below(&shard->random, weight));
    if (d->scope == DELIVER_TO_ALL && !may_include_sender(d, q->tier) &&
        !may_include_sender(d, q->fallback_tier))
        return choose_fallback_member(shard, q);
    return d->plan->leaf_count > 0 || may_go_to_nodes(d) ? choose_leaf_member(shard, q)
                                                         : UINT32_MAX;
}

/* Chooses a random member among all shards and nodes. If it is on this shard and cannot receive
 * the message, the next one here gets it. Returns an index: below q->local_count into the local
 * members, from there on into the remotes. UINT32_MAX if no member can receive the message. */
static uint32_t choose_queue_member(struct shard *shard, const struct plan_queue *q)
{
    struct delivery *d = shard->delivery;
    uint32_t elsewhere = remote_weight(d, q);
    uint32_t pick;

    if (q->local_count + elsewhere == 0)
        return choose_remote_member(shard, q);
    pick = random_below(&shard->random, q->local_count + elsewhere);
    if (pick >= q->local_count)
        return q->local_count + find_remote(d->plan, q, pick - q->local_count);
    for (uint32_t i = 0; i < q->local_count; i++) {
        uint32_t at = pick + i < q->local_count ? pick + i : pick + i - q->local_count;

        if (accepts(d, d->plan->queue_members[q->local_at + at].sub))
            return at;
    }
    return choose_remote_member(shard, q);
}

static bool reserve_member_chains(struct delivery *d, uint32_t count)
{
    uint32_t initialised = d->first_cap;

    if (!array_grow(&d->first, &d->first_cap, count, sizeof *d->first))
        return false;
    for (uint32_t i = initialised; i < d->first_cap; i++)
        d->first[i] = BATCH_END;
    return true;
}

static void deliver_to_queue_member(struct shard *shard, const struct plan_queue_member *member,
                                    uint16_t first)
{
    struct delivery *d = shard->delivery;
    struct form form = {.headers = member->sub->peer->headers, .reply_cut = reply_cut(d)};
    struct selection chain = batch_select_chain(&d->batch, &form, d->next, first);

    if (!write_prefix(d, member->sub, member->name, &form) ||
        !batch_render(&d->batch, &shard->writer, &form, &chain)) {
        delivery_lose(shard, LOSS_OUT_OF_MEMORY, chain.count, NULL);
        return;
    }
    if (shard->trace == NULL)
        deliver_to_subscriber(shard, member->sub, &chain);
    else
        deliver_traced(shard, member->sub, member->name, &chain);
    batch_drop_pieces(&d->batch);
}

/* The whole batch, for the plain subscriptions of shard <to>. */
static struct shard_batch shard_batch_for(const struct delivery *d, unsigned to)
{
    return (struct shard_batch){.to = to,
                                .account = d->account,
                                .subject = plan_subject(d->plan),
                                .from = d->from,
                                .client_ref = d->client_ref,
                                .origins = d->origins,
                                .stored_subject = d->stored_subject,
                                .messages = d->batch.messages,
                                .count = d->batch.count};
}

static void send_to_queue_shard(struct shard *shard, const struct plan_queue *q, uint32_t remote,
                                uint16_t first)
{
    struct delivery *d = shard->delivery;
    struct shard_batch batch = shard_batch_for(d, d->plan->remotes[q->remote_at + remote].at);

    batch.queues = plan_text(d->plan, q->name_at, q->name_len);
    batch.refused_by = d->refused_by | (d->scope == DELIVER_TO_QUEUE ? REFUSED_BY_SHARD : 0);
    batch.next = d->next;
    batch.at = first;
    batch.count = 0;
    for (uint32_t at = first; at != BATCH_END; at = d->next[at])
        batch.count++;
    d->receiver_shards |= UINT64_C(1) << batch.to;
    shard_messages_send(shard, &batch);
}

/* Notes that message <i> of the batch goes to this group's members on another node. False when
 * out of memory. */
static bool assign_to_route(struct delivery *d, const struct plan_queue *q, uint32_t remote,
                            uint32_t i)
{
    if (!array_grow(&d->assignments, &d->assignment_cap, d->assignment_count + 1,
                    sizeof *d->assignments))
        return false;
    d->assignments[d->assignment_count++] =
        (struct route_assignment){.route = d->plan->remotes[q->remote_at + remote].at,
                                  .queue = (uint32_t)(q - d->plan->queues),
                                  .message = (uint16_t)i};
    return true;
}

static bool is_on_route(const struct plan *p, const struct plan_queue *q, uint32_t member)
{
    return member >= q->local_count && p->remotes[q->remote_at + member - q->local_count].is_route;
}

/* Whether other nodes may get messages that no member here can receive. A hub has sent a mapped message to each node of
 * this cluster: there would be a copy for each. */
static bool may_reroute(const struct delivery *d)
{
    return d->scope != DELIVER_TO_ALL && !(d->scope == DELIVER_FROM_HUB && d->is_mapped);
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
    if (d->from != NULL)
        d->client_ref.copy++;
    for (uint32_t i = d->batch.count; i-- > 0;) {
        uint32_t member = choose_queue_member(shard, q);

        if (member == UINT32_MAX) {
            d->next[i] = undeliverable;
            undeliverable = (uint16_t)i;
            continue;
        }
        reached++;
        if (is_on_route(d->plan, q, member)) {
            if (!assign_to_route(d, q, member - q->local_count, i))
                delivery_lose(shard, LOSS_OUT_OF_MEMORY, 1, NULL);
            continue;
        }
        if (d->first[member] == BATCH_END)
            d->assigned[assigned++] = member;
        d->next[i] = d->first[member];
        d->first[member] = (uint16_t)i;
    }
    for (uint32_t i = 0; i < assigned; i++) {
        uint32_t member = d->assigned[i];
        uint16_t first = d->first[member];

        d->first[member] = BATCH_END;
        if (member < q->local_count)
            deliver_to_queue_member(shard, &d->plan->queue_members[q->local_at + member], first);
        else
            send_to_queue_shard(shard, q, member - q->local_count, first);
    }
    if (may_reroute(d))
        reached += queue_reroute(shard, plan_text(d->plan, q->name_at, q->name_len), undeliverable);
    return reached;
}

/* --- the whole batch -------------------------------------------------------------------------- */

/* Sends the batch to the other shards with plain subscriptions. Returns their number. */
static uint32_t send_to_plain_shards(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    uint32_t count = 0;

    for (uint64_t left = d->plan->plain_shards; left != 0; left &= left - 1) {
        struct shard_batch batch = shard_batch_for(d, (unsigned)__builtin_ctzll(left));

        batch.client_ref.copy = ++d->client_ref.copy;
        batch.number = d->plan->is_stored ? d->number : 0;
        shard_messages_send(shard, &batch);
        count++;
    }
    d->receiver_shards |= d->plan->plain_shards;
    return count;
}

/* Marks the queue groups that the other node has named. */
static void mark_named_queues(struct delivery *d)
{
    struct bytes names = d->queues;
    struct bytes name;

    d->routed_batches++;
    while (bytes_take_word(&names, &name)) {
        struct plan_queue *q = plan_find_queue(d->plan, name);

        if (q != NULL)
            q->named_in = d->routed_batches;
    }
}

static bool is_in_scope(const struct delivery *d, const struct plan_queue *q)
{
    if (d->scope == DELIVER_TO_QUEUE)
        return bytes_equal(d->queues, plan_text(d->plan, q->name_at, q->name_len));
    return d->scope == DELIVER_TO_ALL || d->is_mapped ||
           (delivery_names_queues(d->scope) && q->named_in == d->routed_batches);
}

/* The batch went only to other shards, <asked> of them. Notes the requests in it, in case all
 * those shards report that nobody received them. */
static void expect_no_responders(struct delivery *d, uint32_t asked, uint32_t copies_before)
{
    struct client *c = d->from == NULL ? NULL : client_of(d->from);

    if (c == NULL || !c->no_responders)
        return;
    for (uint32_t i = 0; i < d->batch.count; i++) {
        const struct message *m = &d->batch.messages[i];

        if (m->reply_len > 0)
            no_responders_expect(c, bytes_of(m->tail, m->reply_len), asked, copies_before);
    }
}

uint32_t deliver_batch(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    struct plan *p = d->plan;
    bool goes_to_shards = d->scope == DELIVER_TO_ALL || delivery_names_queues(d->scope);
    bool goes_to_nodes =
        d->scope == DELIVER_TO_ALL ||
        (delivery_names_queues(d->scope) && (p->leaf_count > 0 || d->scope == DELIVER_FROM_LEAF));
    uint32_t reached = 0;
    bool is_for_queue = d->scope == DELIVER_TO_QUEUE || (d->refused_by & REFUSED_BY_NODE) != 0;
    uint32_t asked = 0; /* other shards that got it; their subscribers may have left meanwhile */
    uint32_t copies_before = d->client_ref.copy;

    assert(p->account == d->account);
    assert(d->is_from_other_account || d->from == NULL || client_of(d->from) == NULL ||
           client_of(d->from)->account == d->account);
    if (d->scope == DELIVER_TO_ROUTES)
        return forward_to_named(shard);
    if (d->scope == DELIVER_REROUTED)
        return queue_reroute_all(shard);
    d->assignment_count = 0;
    if (!is_for_queue)
        reached = deliver_plain(shard, p);
    if (goes_to_shards && !is_for_queue && p->plain_shards != 0)
        asked += send_to_plain_shards(shard);
    if (delivery_names_queues(d->scope))
        mark_named_queues(d);
    for (uint32_t i = 0; i < p->queue_count; i++) {
        bool is_reached = is_in_scope(d, &p->queues[i]) && deliver_queue(shard, &p->queues[i]);

        if (is_reached && p->queues[i].shard_weight > 0)
            asked++;
        else
            reached += is_reached;
    }
    if (d->queues.len > 0)
        reached += queue_reroute_absent(shard);
    if (goes_to_nodes && p->route_count > 0)
        reached += forward_batch(shard);
    if (p->copies > 0)
        delivery_charge(shard, d->account,
                        (goes_to_shards ? p->copies : reached) * WORK_NS_A_DELIVERY);
    if (reached == 0 && p->has_too_many_wildcards)
        delivery_lose(shard, LOSS_TOO_MANY_WILDCARDS, d->batch.count, d->from);
    d->reached += reached;
    d->asked_shards += asked;
    /* For messages that reach several accounts, and traced ones, delivery_publish_alone() does this. */
    if (reached == 0 && asked > 0 && !p->crosses_accounts && !d->is_from_other_account &&
        shard->trace == NULL)
        expect_no_responders(d, asked, copies_before);
    return reached + asked;
}

/* --- subscriptions with a maximum ------------------------------------------------------------- */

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
