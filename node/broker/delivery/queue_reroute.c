#include "node/broker/delivery/queue_reroute.h"

#include "lib/nats/subject.h"
#include "node/broker/account/account.h"
#include "node/broker/account/stream_import.h"
#include "node/broker/account/subscription.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/cluster/route.h"
#include "node/broker/cluster/route_permissions.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/forward.h"
#include "node/broker/delivery/plan.h"
#include "node/broker/delivery/queue_key.h"
#include "node/broker/delivery/receivers.h"
#include "node/broker/delivery/service_import.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/shard_messages.h"

/* Bytes at the end of the payload that determine the order of the nodes. */
#define ORDER_BYTES 32

/* A message can name very many groups without a member here. After so many visits (step.h), the other ones do not
 * receive it. */
#define VISITS_FOR_ABSENT_MAX 80000

/* --- choosing the next node ------------------------------------------------------------------- */

/* A node's place in the order for one message. */
struct place {
    uint64_t number;
    const char *server_id; /* decides between equal numbers */
};

struct search {
    const struct shard *shard;
    struct bytes queue;
    uint64_t message;               /* digest of the message, the same on all nodes */
    const struct plan_queue *keyed; /* its group, if <message> is its key; otherwise NULL */
    struct place from;    /* search only nodes after this place; server_id NULL: all nodes */
    uint64_t looked_at;   /* subscriptions */
    bool has_member_here; /* this node has a member, but it cannot receive the message */
    struct route *next;
    struct place next_place;
};

static uint64_t digest_of(const struct message *m)
{
    /* without headers: nodes that do not support them receive only the rest */
    size_t len = m->size - m->header_len;

    len = len < ORDER_BYTES ? len : ORDER_BYTES;
    return bytes_digest(bytes_of(m->tail + m->tail_len - 2 - len, len), 0);
}

/* Each node computes the same place for a server, from its id and from the message's digest or key. */
static struct place place_of(const struct search *search, const char *server_id)
{
    struct bytes id = bytes_of_str(server_id);
    uint64_t number = search->keyed == NULL
                          ? bytes_digest(id, search->message)
                          : queue_key_place(search->shard->delivery->current.plan, search->keyed,
                                            search->message, bytes_digest(id, 0));

    return (struct place){.number = number, .server_id = server_id};
}

static bool is_before(const struct place *a, const struct place *b)
{
    return a->number != b->number ? a->number < b->number : strcmp(a->server_id, b->server_id) < 0;
}

static bool find_member_here(struct interest_entry *entry, void *arg)
{
    struct search *search = arg;
    const struct subscription *sub = subscription_of(entry);
    const struct peer *p = sub->peer;

    search->looked_at++;
    search->has_member_here = route_of(sub->peer) == NULL && !link_is_gone(sub->peer) &&
                              (p->shard != search->shard || !peer_is_closing(p)) &&
                              bytes_equal(subscription_queue(sub), search->queue);
    return !search->has_member_here;
}

/* Whether the batch may go back to its origin as a last resort. A renamed message may not: it goes to all groups, and
 * the sender has served its own members. */
static bool may_return(const struct delivery *d)
{
    return d->current.rule.groups != GROUPS_ALL;
}

/* Keeps the first node after search->from that has a member of the group. A nats-server may send the message back if
 * this node announces a member, so it is skipped then. Members in the message's own origin count only behind a
 * natter node, which keeps the message from the plain subscriptions that have already had it. */
static bool find_next_node(struct interest_entry *entry, void *arg)
{
    struct search *search = arg;
    const struct subscription *sub = subscription_of(entry);
    struct route *route = route_of(sub->peer);
    struct place place;

    search->looked_at++;
    if (route == NULL || route->link.is_gone ||
        !bytes_equal(subscription_queue(sub), search->queue) ||
        (sub->origin != 0 && sub->origin == search->shard->delivery->current.origin_id &&
         !(route_is_natter(route) && may_return(search->shard->delivery))) ||
        (search->has_member_here && !route_is_natter(route)) ||
        !route_permissions_other_imports(route, search->shard->delivery->source.account,
                                         search->shard->delivery->current.subject))
        return true;
    place = place_of(search, route->info.server_id);
    if (search->from.server_id != NULL && !is_before(&search->from, &place))
        return true;
    if (search->next == NULL || is_before(&place, &search->next_place)) {
        search->next = route;
        search->next_place = place;
    }
    return true;
}

/* Returns the group with this name if it has a rule for keys, or NULL. */
static const struct plan_queue *find_keyed(const struct delivery *d, struct bytes queue)
{
    const struct plan_queue *q = plan_find_queue(d->current.plan, queue);

    return q != NULL && q->key_rule != NULL && queue_reroute_may_cross(d) ? q : NULL;
}

/* Returns the route to the next node in the message's order, or NULL. A message that <was_rerouted> by another node
 * goes only to nodes after this one. */
static struct route *choose_next_node(struct shard *shard, struct bytes queue,
                                      const struct message *m, bool was_rerouted)
{
    struct account *account = shard->delivery->source.account;
    struct bytes subject = shard->delivery->current.subject;
    struct search search = {
        .shard = shard, .queue = queue, .keyed = find_keyed(shard->delivery, queue)};
    uint32_t visited = INTEREST_VISITS_MAX; /* in: the limit; out: the visits made */

    if (!route_permissions_export(shard, account, subject))
        return NULL;
    if (search.keyed == NULL ||
        !queue_key_of(shard->delivery->current.plan, search.keyed, m, &search.message)) {
        search.keyed = NULL;
        search.message = digest_of(m);
    }
    if (was_rerouted)
        search.from = place_of(&search, shard->broker->server_id);
    if (search.keyed != NULL && search.from.number == QUEUE_KEY_NO_PLACE)
        search.from.server_id = NULL;
    account_read(account);
    interest_match(&account->interest, subject, find_member_here, &search, &visited);
    interest_match(&account->interest, subject, find_next_node, &search, NULL);
    account_read_end(account);
    step_count(shard, 2 * (uint64_t)visited + search.looked_at);
    return search.next;
}

/* Returns the connection that the messages came from, on the home shard; for a lane, its route. NULL: it has closed, or
 * belongs to another shard. */
static struct peer *sender_of(struct shard *shard)
{
    const struct delivery *d = shard->delivery;
    struct peer *p =
        d->source.peer != NULL ? d->source.peer : shard_find(shard, d->source.client_ref.cid);
    struct route *route = p != NULL || shard->broker->cluster == NULL
                              ? NULL
                              : lanes_find_route(shard->broker->cluster, d->source.client_ref.cid);

    return route != NULL ? &route->peer : p;
}

/* --- leaf nodes and hubs ---------------------------------------------------------------------- */

struct leaf_search {
    const struct delivery *delivery;
    struct bytes queue;
    const struct peer *from; /* the leaf node or hub that sent the message, or NULL */
    struct leaf *found;
    const struct stream_import *imported; /* by which <found> receives the message, or NULL */
    uint64_t looked_at;                   /* subscriptions */
    int rank;                             /* of <found> */
};

/* Rates the leaf connection of <sub> as the next hop. The highest rank wins:
 *
 *     3  it leads to a cluster that the message does not come from
 *     2  it leads to another server of the cluster that the message comes from
 *     1  it has sent the message, which has not been rerouted yet; so a message returns at most once
 *     0  the message must not go there
 *
 * A nats-server would also deliver the message to its plain subscriptions. So it gets no message that it may have
 * seen: none from its own cluster, and as a hub none from another node, which has its own connection to that hub. */
static int rank_of(const struct leaf_search *search, const struct subscription *sub)
{
    const struct leaf *leaf = leaf_of(sub->peer);
    const struct delivery *d = search->delivery;
    const struct stream_import *imported = sub->stream_import;
    char out[TRANSFORM_RESULT_MAX];
    struct bytes subject = stream_import_subject(imported, d->current.subject, out);
    bool is_from_node = search->from != NULL && search->from->type == PEER_ROUTE;
    bool returns =
        delivery_would_return(d, leaf_place(leaf), leaf->peer.cid, leaf->origin, imported != NULL);

    if (peer_is_closing(&leaf->peer) || leaf->link.is_gone || subject.len == 0 ||
        !leaf_rules_reach(sub, subject, leaf_rules_check_out(leaf, subject, search->queue)) ||
        (imported != NULL && service_import_has_left(d->source.left_accounts, leaf->link.account)))
        return 0;
    if (returns && !may_return(d))
        return 0;
    if (!leaf->is_natter)
        return returns || (leaf->is_hub && is_from_node) ? 0 : 3;
    if (&leaf->peer == search->from)
        return d->source.reroutes > 0 ? 0 : 1;
    return returns ? 2 : 3;
}

static bool find_leaf(struct interest_entry *entry, void *arg)
{
    struct leaf_search *search = arg;
    const struct subscription *sub = subscription_of(entry);
    struct leaf *leaf = leaf_of(sub->peer);
    int rank;

    search->looked_at++;
    if (!bytes_equal(subscription_queue(sub), search->queue))
        return true;
    rank = leaf == NULL ? 0 : rank_of(search, sub);
    if (rank > search->rank) {
        search->found = leaf;
        search->imported = sub->stream_import;
        search->rank = rank;
    }
    return true;
}

/* Looks for the best leaf node or hub with members of the group. The other side may send the message back if this
 * node announces a member, too. That cannot go on for ever, because of rank_of() and QUEUE_REROUTE_CROSSINGS_MAX. */
static struct leaf_search choose_leaf(struct shard *shard, struct bytes queue)
{
    struct delivery *d = shard->delivery;
    struct account *account = d->source.account;
    struct leaf_search search = {.delivery = d, .queue = queue, .from = sender_of(shard)};
    uint32_t visited = INTEREST_VISITS_MAX; /* in: the limit; out: the visits made */

    if (shard->broker->leafnodes == NULL || !queue_reroute_may_cross(d))
        return search;
    account_read(account);
    interest_match(&account->interest, d->current.subject, find_leaf, &search, &visited);
    account_read_end(account);
    step_count(shard, visited + search.looked_at);
    return search;
}

/* --- sending ---------------------------------------------------------------------------------- */

/* Removes the first name from <queues> while the next one is the same. Returns how often. */
static unsigned skip_repeated_names(struct bytes *queues)
{
    struct bytes rest = *queues;
    struct bytes first;
    struct bytes name;
    unsigned count = 0;

    if (rest.len == 0 || !bytes_take_word(&rest, &first))
        return 0;
    for (struct bytes at = rest; bytes_take_word(&rest, &name) && bytes_equal(name, first);
         at = rest) {
        *queues = at;
        count++;
    }
    return count;
}

uint8_t queue_reroute_read_mark(struct bytes queues)
{
    unsigned count = skip_repeated_names(&queues);

    return (uint8_t)(count > QUEUE_REROUTE_CROSSINGS_MAX ? QUEUE_REROUTE_CROSSINGS_MAX + 1 : count);
}

bool queue_reroute_may_cross(const struct delivery *d)
{
    return d->source.reroutes <= QUEUE_REROUTE_CROSSINGS_MAX;
}

struct bytes queue_reroute_write_mark(struct delivery *d, size_t len, struct peer *to)
{
    const struct leaf *leaf = leaf_of(to);
    bool is_counted = leaf != NULL || find_keyed(d, bytes_of(d->scratch.names, len - 1)) != NULL;
    /* The name once, plus the repetitions so far (at least one), plus one if this hop counts towards the limit. */
    size_t count = (d->source.reroutes > 0 ? d->source.reroutes : 1u) + (is_counted ? 2u : 1u);

    if (leaf != NULL ? !leaf->is_natter : !route_is_natter(route_of(to)))
        count = 1;
    if (count * len > DELIVERY_QUEUES_MAX)
        count = 0;
    for (size_t i = 1; i < count; i++)
        memcpy(d->scratch.names + i * len, d->scratch.names, len);
    return bytes_of(d->scratch.names, count * len);
}

/* Sends the chain of messages to the home shard. The named groups share a record, which queue_reroute_absent() sends,
 * since a client that leaves may have been the last member of thousands. */
static uint32_t send_to_home(struct shard *shard, struct bytes queue, uint16_t first)
{
    struct delivery *d = shard->delivery;
    struct shard_batch batch =
        delivery_chain_for_shard(d, SHARD_HOME, SOURCE_REFUSED, queue, first);

    if (d->source.queues.len == 0 ||
        !deliver_gather_queue(shard, &d->scratch.refused_queues, &batch))
        shard_messages_send(shard, &batch);
    return batch.count;
}

/* Counts a chain of messages as lost, unless a mapping or an import has renamed them. A renamed message is offered
 * to all groups, also to those whose only members are on the sender's side, so finding no member is no loss. */
static void lose_chain(struct shard *shard, enum loss reason, uint16_t first)
{
    const struct delivery *d = shard->delivery;
    uint32_t count = 0;

    for (uint32_t at = first; at != BATCH_END && may_return(d); at = d->scratch.next[at])
        count++;
    delivery_lose(shard, reason, count, NULL);
}

/* Returns why messages for this group cannot be sent to another server, or LOSS_NONE. */
static enum loss find_obstacle(struct shard *shard, struct bytes queue)
{
    if ((shard->broker->cluster == NULL && shard->broker->leafnodes == NULL) ||
        2 * (queue.len + 1) > DELIVERY_QUEUES_MAX ||
        subject_has_gateway(shard->delivery->current.subject))
        return LOSS_NO_QUEUE_MEMBER;
    return delivery_reserve_names(shard->delivery) ? LOSS_NONE : LOSS_OUT_OF_MEMORY;
}

/* Sends message <at> on, or counts it as lost and returns false. The interest may have changed since the plan fitted
 * the message, so the searches use its own subject. */
static bool reroute_message(struct shard *shard, struct bytes queue, uint16_t at,
                            const struct peer *from, bool was_rerouted)
{
    struct delivery *d = shard->delivery;
    struct message *m = &d->batch.messages[at];
    uint16_t subject_len = m->subject_len;
    struct bytes subject = plan_subject(d->current.plan);
    char out[TRANSFORM_RESULT_MAX];
    struct leaf_search search;
    struct route *route = NULL;
    struct peer *to;

    d->current.subject = message_subject(m, subject);
    search = choose_leaf(shard, queue);
    if (search.found == NULL || &search.found->peer == from)
        route = choose_next_node(shard, queue, m, was_rerouted);
    to = route != NULL ? &route->peer : search.found != NULL ? &search.found->peer : NULL;
    if (to == NULL) {
        lose_chain(shard, LOSS_NO_QUEUE_MEMBER, at);
        return false;
    }
    if (route == NULL && search.imported != NULL) {
        subject = stream_import_subject(search.imported, d->current.subject, out);
        m->subject_len = 0;
    }
    forward_rerouted(shard, to->cid, subject, bytes_of(d->scratch.names, queue.len + 1), at);
    m->subject_len = subject_len;
    return true;
}

uint32_t queue_reroute(struct shard *shard, struct bytes queue, uint16_t first)
{
    struct delivery *d = shard->delivery;
    bool was_rerouted = d->source.reroutes > 0;
    struct peer *from;
    uint32_t reached = 0;
    enum loss obstacle;

    if (first == BATCH_END)
        return 0;
    obstacle = find_obstacle(shard, queue);
    if (obstacle != LOSS_NONE) {
        lose_chain(shard, obstacle, first);
        return 0;
    }
    if (shard->index != SHARD_HOME)
        return send_to_home(shard, queue, first);
    memcpy(d->scratch.names, queue.data, queue.len);
    d->scratch.names[queue.len] = ' ';
    from = sender_of(shard);
    if (from != NULL && from->type == PEER_LEAF)
        was_rerouted = false; /* no node of this cluster has seen it */
    while (first != BATCH_END) {
        uint16_t at = first;

        first = d->scratch.next[at];
        d->scratch.next[at] = BATCH_END;
        reached += reroute_message(shard, queue, at, from, was_rerouted);
    }
    return reached;
}

/* Joins all messages of the batch into one chain. */
static uint16_t chain_all_messages(struct delivery *d)
{
    for (uint32_t i = 0; i < d->batch.count; i++)
        d->scratch.next[i] = i + 1 < d->batch.count ? (uint16_t)(i + 1) : BATCH_END;
    return d->batch.count == 0 ? BATCH_END : 0;
}

uint32_t queue_reroute_absent(struct shard *shard)
{
    struct delivery *d = shard->delivery;
    /* The shard that has called send_to_home() has applied the limit. */
    bool is_limited = d->source.kind != SOURCE_REFUSED || d->source.peer != nullptr;
    uint64_t visits_max =
        is_limited ? step_visits(&shard->step) + VISITS_FOR_ABSENT_MAX : UINT64_MAX;
    struct bytes rest = d->source.queues;
    struct bytes name;
    uint32_t reached = 0;

    skip_repeated_names(&rest);
    while (step_visits(&shard->step) < visits_max && bytes_take_word(&rest, &name)) {
        if (d->current.rule.members != 0 && plan_find_queue(d->current.plan, name) != NULL)
            continue;
        step_count(shard, 1);
        reached += queue_reroute(shard, name, chain_all_messages(d));
    }
    if (bytes_take_word(&rest, &name))
        delivery_lose(shard, LOSS_TOO_MANY_QUEUE_GROUPS, d->batch.count, NULL);
    deliver_to_gathered_queues(shard, &d->scratch.refused_queues, SHARD_HOME, SOURCE_REFUSED);
    return reached;
}

bool queue_reroute_is_needed(const struct plan *p, struct bytes queues)
{
    struct bytes name;

    while (bytes_take_word(&queues, &name)) {
        if (plan_find_queue(p, name) == NULL)
            return true;
    }
    return false;
}
