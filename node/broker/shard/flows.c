#include "node/broker/shard/flows.h"

#include "lib/base/array.h"
#include "lib/base/minmax.h"
#include "node/broker/shard/peer.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Flows are allocated in groups, which never move, because peers point to their flow. */
#define GROUP_FLOWS 64

void flows_fini(struct flows *flows)
{
    for (uint32_t i = 0; i < flows->group_cap; i++)
        free(flows->groups[i]);
    free(flows->groups);
    *flows = (struct flows){0};
}

struct flow *flows_get(struct flows *flows, uint32_t key)
{
    uint32_t before = flows->group_cap;
    uint32_t at = key / GROUP_FLOWS;

    if (key == FLOW_UNAUTHENTICATED ||
        !array_grow(&flows->groups, &flows->group_cap, at + (size_t)1, sizeof *flows->groups))
        return &flows->unauthenticated;
    memset(flows->groups + before, 0, (flows->group_cap - before) * sizeof *flows->groups);
    if (flows->groups[at] == NULL)
        flows->groups[at] = calloc(GROUP_FLOWS, sizeof **flows->groups);
    if (flows->groups[at] == NULL)
        return &flows->unauthenticated;
    flows->groups[at][key % GROUP_FLOWS].key = key;
    return &flows->groups[at][key % GROUP_FLOWS];
}

/* --- taking turns ------------------------------------------------------------------------------ */

static int64_t quantum_ns(const struct flow *flow)
{
    return flow->key == FLOW_ROUTES ? FLOW_ROUTES_QUANTUM_NS : FLOW_QUANTUM_NS;
}

static void append(struct flow_list *list, struct flow *flow)
{
    flow->next = NULL;
    if (list->first == NULL)
        list->first = flow;
    else
        list->last->next = flow;
    list->last = flow;
}

/* A flow that took too long last time joins at the end. */
void flows_list(struct flows *flows, struct flow *flow)
{
    if (flow->is_listed)
        return;
    flow->is_listed = true;
    append(flow->left_ns < 0 ? &flows->waiting : &flows->fresh, flow);
    flow->left_ns = quantum_ns(flow);
}

/* Returns the queue whose turn it is. It is empty only if both are. */
static const struct peer_queue *next_queue(const struct flow *flow)
{
    return flow->bulk.oldest != NULL && (flow->bulk_pause_ns == 0 || flow->peers.oldest == NULL)
               ? &flow->bulk
               : &flow->peers;
}

/* Whether any flow in the list has a peer to serve. */
static bool has_peers(const struct flow_list *list)
{
    const struct flow *flow = list->first;

    while (flow != NULL && next_queue(flow)->oldest == NULL)
        flow = flow->next;
    return flow != NULL;
}

bool flows_are_idle(const struct flows *flows)
{
    return !has_peers(&flows->fresh) && !has_peers(&flows->waiting);
}

/* A fresh flow that has become empty moves to <waiting> for one more round. Otherwise a flow with little to do each
 * time would always be fresh, and could starve the others. */
struct peer *flows_next(struct flows *flows)
{
    for (;;) {
        bool is_fresh = flows->fresh.first != NULL;
        struct flow_list *list = is_fresh ? &flows->fresh : &flows->waiting;
        struct flow *flow = list->first;
        const struct peer_queue *queue;

        if (flow == NULL)
            return NULL;
        queue = next_queue(flow);
        if (queue->oldest != NULL && flow->left_ns > 0) {
            flows->served = flow;
            flows->is_bulk_peer = queue == &flow->bulk;
            flows->is_last_peer = queue->oldest == queue->newest;
            flows->last_fresh = flows->fresh.last;
            return queue->oldest;
        }
        list->first = flow->next;
        flow->is_listed = is_fresh || queue->oldest != NULL;
        if (!flow->is_listed)
            continue;
        /* If no other flow waits, cancel this one's deficit. */
        if (flows->fresh.first == NULL && flows->waiting.first == NULL)
            flow->left_ns = quantum_ns(flow);
        else if (flow->left_ns <= 0)
            flow->left_ns += quantum_ns(flow);
        append(&flows->waiting, flow);
    }
}

/* Moves the flows behind <last> to the front. */
static void rotate(struct flow_list *list, struct flow *last)
{
    if (last == list->last)
        return;
    list->last->next = list->first;
    list->first = last->next;
    list->last = last;
    last->next = NULL;
}

/* Flows that have become fresh while the peer was served go first, if the peer was alone in its flow. For example, a
 * client sends PUB and PING. That gives a route a message to write, and the client a PONG. The route is written first,
 * so the output leaves in the order of the input. */
void flows_charge(struct flows *flows, uint64_t spent_ns, uint64_t now_ns)
{
    struct flow *served = flows->served;
    uint64_t cost_ns = max_of(spent_ns, 1); /* the queues alternate if the clock stands still */

    served->left_ns -= (int64_t)spent_ns;
    served->bulk_pause_ns =
        flows->is_bulk_peer ? cost_ns : subtract_or_zero(served->bulk_pause_ns, cost_ns);
    if (flows->is_last_peer && served == flows->fresh.first)
        rotate(&flows->fresh, flows->last_fresh);
    if (served->key != FLOW_ROUTES)
        flows_note(flows, served->key, now_ns);
}

/* --- checks ------------------------------------------------------------------------------------ */

static void check_queue(const struct flow *flow, const struct peer_queue *peers)
{
    assert(flow->is_listed || peers->oldest == NULL);
    for (const struct peer *p = peers->oldest; p != NULL; p = p->newer) {
        assert(p->queue == peers && p->flow == flow);
        assert(p->newer == NULL ? peers->newest == p : p->newer->older == p);
    }
}

static void check_flow(const struct flow *flow)
{
    check_queue(flow, &flow->peers);
    check_queue(flow, &flow->bulk);
}

void flows_check(const struct flows *flows)
{
    check_flow(&flows->unauthenticated);
    for (uint32_t i = 0; i < flows->group_cap; i++) {
        for (uint32_t k = 0; flows->groups[i] != NULL && k < GROUP_FLOWS; k++)
            check_flow(&flows->groups[i][k]);
    }
}
