/* /routez: the nodes that this one is connected to, and those that it should be connected to.
 *
 * put_links() (put_subscriptions.h) writes the list in steps. It calls find_route() for the next route, and
 * begin_route() for its fields. The counters of a route include its lanes. */
#include "lib/base/minmax.h"
#include "lib/net/address.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/lanes.h"
#include "node/broker/shard/broker.h"
#include "node/monitor/handlers.h"
#include "node/monitor/put_subscriptions.h"

#include <stddef.h>

/* Writes everything but the subscriptions. */
static void begin_route(struct doc *doc, struct peer *peer)
{
    const struct route *route = route_of(peer);

    doc_open(doc, NULL, '{');
    doc_number(doc, "rid", peer->cid);
    doc_str(doc, "ip", peer->ip);
    doc_number(doc, "port", peer->port);
    doc_time_at(doc, "start", &peer->started_ns);
    doc_time_at(doc, "last_activity", &peer->active_ns);
    doc_number(doc, "in_msgs", peer->in_msgs + lanes_count(route, LANE_IN_MSGS));
    doc_number(doc, "out_msgs", peer->out_msgs + lanes_count(route, LANE_OUT_MSGS));
    doc_number(doc, "in_bytes", peer->in_bytes + lanes_count(route, LANE_IN_BYTES));
    doc_number(doc, "out_bytes", peer->out_bytes + lanes_count(route, LANE_OUT_BYTES));
    doc_str(doc, "remote_id", route->info.server_id);
    doc_str(doc, "remote_name", route->info.server_name);
    doc_flag(doc, "did_solicit", route->link.is_dialled);
    doc_flag(doc, "is_configured",
             dial_targets_has_seed_for(&route->cluster->dial_targets, route->info.server_id));
    doc_duration(doc, "rtt", peer->rtt_ns);
    doc_str(doc, "compression", "off");
    doc_uptime(doc, "uptime", subtract_or_zero(doc->now_ns, peer->started_ns));
    doc_uptime(doc, "idle", subtract_or_zero(doc->now_ns, peer->active_ns));
    doc_number(doc, "pending_size",
               peer->outbox.pending + route->queue.pending + route->queue.lines_pending +
                   lanes_count(route, LANE_PENDING));
    doc_number(doc, "subscriptions", route->link.interest_count);
    /* the rest is only in natter */
    doc_number(doc, "dropped_msgs", route->link.dropped + lanes_count(route, LANE_DROPPED));
    doc_number(doc, "lanes", lanes_active(route));
    doc_flag(doc, "encrypted", peer->tls_version != NULL);
}

/* --- routes that are missing: only in natter ---------------------------------------------------- */

#define ROUTES_DOWN_MAX 32

static void put_route_down(struct doc *doc, const char *host, uint16_t port,
                           const struct seed *seed, const char *error)
{
    char address[ADDRESS_URL_SIZE];

    address_to_url(host, port, address);
    doc_open(doc, NULL, '{');
    doc_str(doc, "address", address);
    doc_str(doc, "source", seed == NULL ? "gossip" : seed->is_lookupd ? "lookupd" : "routes");
    doc_str(doc, "error", error);
    doc_close(doc, '}');
}

/* A *dial target* is an address that the node wants a route to. It comes from a seed, or from gossip. One from a
 * seed is down whenever it has no route, unless it is this node itself. One from gossip must also count as
 * unreachable. */
static bool is_down(const struct dial_target *target)
{
    return !dial_target_has_route(target) && target->answer != DIAL_TARGET_IS_SELF &&
           (target->seed != NULL || dial_target_is_unreachable(target));
}

static void put_routes_down(struct doc *doc, const struct cluster *cluster)
{
    static const char *const errors[] = {[DIAL_TARGET_UNTRIED] = "connecting",
                                         [DIAL_TARGET_ACCEPTS] = "connecting",
                                         [DIAL_TARGET_REFUSES] = "rejected",
                                         [DIAL_TARGET_ABSENT] = "not_listening",
                                         [DIAL_TARGET_SILENT] = "no_answer"};
    const struct dial_targets *targets = cluster == NULL ? NULL : &cluster->dial_targets;
    uint64_t seeds = 0;
    size_t count = 0;

    if (targets == NULL) {
        doc_flag(doc, "no_cluster", true);
        return;
    }
    doc_open(doc, "routes_down", '[');
    for (const struct seed *seed = targets->seeds; seed != NULL; seed = seed->next) {
        seeds += !seed->is_gone;
        if (!seed->is_gone && seed->named_count == 0 && seed->failures > 0 &&
            count++ < ROUTES_DOWN_MAX)
            put_route_down(doc, seed->url.host, seed->url.port, seed, "not_resolved");
    }
    for (const struct dial_target *t = targets->first; t != NULL; t = t->next) {
        if (is_down(t) && count++ < ROUTES_DOWN_MAX)
            put_route_down(doc, t->host, t->port, t->seed, errors[t->answer]);
    }
    doc_close(doc, ']');
    doc_number(doc, "num_seeds", seeds);
}

/* --- the endpoint ------------------------------------------------------------------------------ */

/* Returns the newest route that is not on the document yet. The list begins with the newest route, which has the
 * highest peer.number. */
static struct peer *find_route(const struct link_list *list, const struct broker *broker)
{
    struct route *r = cluster_first_node(broker->cluster);

    while (r != NULL && r->peer.number >= list->below)
        r = cluster_next_node(r);
    return r == NULL ? NULL : &r->peer;
}

void routez_write(struct request *request)
{
    struct link_list *routez = request_make_state(request, sizeof *routez, NULL);
    struct doc *doc = &request->doc;

    if (routez == NULL || !request_detail(request, &routez->detail))
        return;
    routez->find = find_route;
    routez->begin = begin_route;
    routez->below = UINT64_MAX;
    request_begin(request);
    doc_str(doc, "server_name", request->facts.server_name);
    doc_number(doc, "num_routes", request->facts.routes);
    put_routes_down(doc, request->facts.broker->cluster);
    doc_open(doc, "routes", '[');
    request_visit(request, HOME_SHARD, put_links, request_end_list);
}
