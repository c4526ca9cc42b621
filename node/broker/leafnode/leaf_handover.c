#include "node/broker/leafnode/leaf_handover.h"

#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/fence.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"

#include <stddef.h>

/* --- a node that drains ----------------------------------------------------------------------- */

/* Whether another node of the cluster could take the leaf nodes. It must have a port for them, which it shows by
 * sending a list of addresses. The list may be empty if this node advertises no address either: the leaf nodes then
 * probably have the addresses in their configuration. */
static bool has_other_node(const struct broker *broker)
{
    for (struct route *r = cluster_first_node(broker->cluster); r != NULL;
         r = cluster_next_node(r)) {
        if (!r->info.ldm && !r->has_left && r->info.leafnode_urls.items != NULL &&
            (r->info.leafnode_urls.count > 0 || broker->leafnode_url == NULL))
            return true;
    }
    return false;
}

static struct leaf *find_in_stage(const struct leafnodes *leafnodes, enum handover_stage stage)
{
    struct leaf *leaf = leafnodes->first;

    while (leaf != NULL && (leaf->handover != stage || peer_is_closing(&leaf->peer)))
        leaf = leaf->next;
    return leaf;
}

static void send_lame_duck(struct leaf *leaf)
{
    peer_send(&leaf->peer, bytes_of_str("INFO {\"ldm\":true}\r\n"));
}

/* Advances the connections that wait for a timeout or for the routes. To *flush* the routes is to send a PING on
 * each and await the PONGs. All leaf nodes that have moved meanwhile share one flush. */
static void advance_waiting(struct leafnodes *leafnodes, uint64_t now_ns)
{
    struct cluster *cluster = leafnodes->home->broker->cluster;
    bool is_flushed = cluster_is_flushed(cluster);
    bool must_flush = false;

    for (struct leaf *l = leafnodes->first; l != NULL; l = l->next) {
        if ((l->handover == HANDOVER_ASKED && now_ns >= l->move_due_ns) ||
            (l->handover == HANDOVER_FLUSHING && is_flushed)) {
            l->handover = HANDOVER_TO_WITHDRAW;
        } else if (l->handover == HANDOVER_MOVED && is_flushed) {
            l->handover = HANDOVER_FLUSHING;
            must_flush = true;
        }
    }
    if (must_flush)
        cluster_flush(cluster);
}

static void withdraw(struct leaf *leaf)
{
    leaf_withdraw(leaf);
    if (leaf_is_behind(leaf))
        return;
    leaf->handover = HANDOVER_WITHDRAWN;
    keepalive_flush(&leaf->peer);
}

/* Withdrawing all interest takes as long as a login, so one connection follows the other. */
static void hand_over_next(struct deadline *deadline, uint64_t now_ns)
{
    struct leafnodes *leafnodes =
        (struct leafnodes *)((char *)deadline - offsetof(struct leafnodes, handover));
    struct leaf *leaf;

    if (leaf_handover_is_done(leafnodes))
        return;
    advance_waiting(leafnodes, now_ns);
    if ((leaf = find_in_stage(leafnodes, HANDOVER_TO_WITHDRAW)) != NULL) {
        withdraw(leaf);
    } else if ((leaf = find_in_stage(leafnodes, HANDOVER_TO_ASK)) != NULL) {
        leaf->handover = HANDOVER_ASKED;
        leaf->move_due_ns = now_ns + LEAF_HANDOVER_MOVE_NS;
        send_lame_duck(leaf);
    }
    timers_set(&leafnodes->home->timers, &deadline->timer, now_ns + CLOCK_NS_PER_MS);
}

void leaf_handover_begin(struct leafnodes *leafnodes)
{
    if (leafnodes == NULL || leafnodes->first == NULL || !has_other_node(leafnodes->home->broker))
        return;
    leafnodes->handover.act = hand_over_next;
    if (!timers_set(&leafnodes->home->timers, &leafnodes->handover.timer, leafnodes->home->now_ns))
        return;
    for (struct leaf *l = leafnodes->first; l != NULL; l = l->next) {
        if (l->handover == HANDOVER_NONE && l->link.is_registered && !l->link.is_dialled &&
            !l->is_hub)
            l->handover = l->is_natter ? HANDOVER_TO_ASK : HANDOVER_TO_WITHDRAW;
    }
}

bool leaf_handover_is_done(const struct leafnodes *leafnodes)
{
    const struct leaf *l = leafnodes->first;

    while (l != NULL && (l->handover == HANDOVER_NONE || peer_is_closing(&l->peer)))
        l = l->next;
    return l == NULL;
}

void leaf_handover_give_notice(struct leaf *leaf)
{
    if (leaf->link.is_dialled && leaf->is_hub && leaf->is_natter && leaf->account != NULL)
        send_lame_duck(leaf);
}

bool leaf_handover_is_lost(const struct leaf *leaf)
{
    enum status status = leaf->peer.status;

    if (leaf->link.is_dialled || leaf->is_hub || leaf->has_given_notice ||
        leaf->handover != HANDOVER_NONE)
        return false;
    return status == STATUS_STALE ||
           (leaf->is_natter && (status == STATUS_PEER_CLOSED || status == STATUS_READ_ERROR ||
                                status == STATUS_WRITE_ERROR));
}

void leaf_handover_info(struct leaf *leaf)
{
    leaf->has_given_notice = leaf->is_natter; /* it sends no other INFO */
    if (leaf->handover == HANDOVER_ASKED)
        leaf->handover = HANDOVER_MOVED;
}

void leaf_handover_pong(struct leaf *leaf)
{
    if (leaf->handover == HANDOVER_WITHDRAWN && keepalive_is_flushed(&leaf->peer))
        peer_close(&leaf->peer, STATUS_SHUTDOWN);
}

/* --- fences ----------------------------------------------------------------------------------- */

static void return_fence(struct shard *home, struct fence_waiter *waiter)
{
    struct leaf *leaf = (struct leaf *)((char *)waiter - offsetof(struct leaf, fence));

    (void)home;
    peer_send(&leaf->peer, bytes_of_str(LEAF_FENCE));
}

void leaf_handover_fence(struct leaf *leaf)
{
    if (leaf->account == NULL || fence_is_waiting(&leaf->fence) ||
        leaf->fence_count == LEAF_FENCES_MAX)
        return;
    leaf->fence_count++;
    leaf->fence = (struct fence_waiter){.scope = FENCE_NODES, .done = return_fence};
    fence_wait(leaf->peer.shard, &leaf->fence);
}

/* --- connections that may be dead ------------------------------------------------------------- */

void leaf_handover_note_interest(const struct link *from, const struct account *account,
                                 const struct interest_change *change)
{
    const struct leafnodes *leafnodes = from->peer.shard->broker->leafnodes;
    uint64_t origin;

    if (leafnodes == NULL || change->weight == 0 || !interest_is_for_loops(change->pattern))
        return;
    origin = from->source.is_node ? interest_origin(change->origin) : from->source.origin;
    for (struct leaf_view *view = account->leaf_interest.views; view != NULL; view = view->next) {
        if (view->origin == origin && view->cid != from->peer.cid && !view->is_withdrawn)
            keepalive_probe(shard_find(leafnodes->home, view->cid));
    }
}
