/* /rebalance: shows how far the nodes are from the mean of their cluster, and asks them to move their excess.
 *
 * Each request asks the nodes, because load reports can be many seconds old. The nodes do the work and keep its state
 * (node/runtime/rebalance.h), so one daemon can report or stop what another has started. */
#include "lib/base/minmax.h"
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"
#include "lookupd/registry/choice/choice.h"
#include "lookupd/registry/members/member.h"
#include "lookupd/registry/members/split.h"

#include <stdio.h>

#define CLIENTS_RETURN_REASON                                                                      \
    "clients come back as fast as they leave, or too many of them do. Let the load balancer "      \
    "choose the node with the fewest connections, and set client_advertise to it or to "           \
    "nodes.natter"

/* The state of a request has one row for each of its nodes. */
struct row {
    struct member *member; /* set by find_means(); nullptr: it has not answered, or has left */
    uint64_t clients;
    uint64_t mean; /* of its cluster, rounded up */
    uint64_t planned;
    uint64_t moved;
    char state[16];
};

static bool take_row(struct api_later *later, uint32_t index, struct member *, struct bytes json)
{
    json_auto_t *answer = json_read(json);
    const json_t *data = json_object_get(answer, "data");
    struct row *row = (struct row *)later->state + index;

    row->clients = json_read_number(data, "clients");
    row->planned = json_read_number(data, "planned");
    row->moved = json_read_number(data, "moved");
    snprintf(row->state, sizeof row->state, "%s", json_read_text(data, "state"));
    return data != nullptr;
}

/* Only nodes that get new clients take part in a plan, but all of them can be stopped. */
static void ask_nodes(struct api_call *call, bool stops)
{
    static const struct later_kind kind = {.what = "REBALANCE", .take = take_row};
    char cluster[CALL_CLUSTER_SIZE];
    struct api_later *later = nullptr;

    if (call_text(call, "cluster", cluster, sizeof cluster))
        later = call_wait(call, &kind, (call->registry->member_count + 1) * sizeof(struct row));
    if (later == nullptr)
        return;
    if (stops)
        json_put_number(&later->question, "stop", 1);
    split_mark(call->registry);
    for (struct member *m = call->registry->members; m != nullptr; m = m->next) {
        if (member_is_natter(m) && call_wants(cluster, member_cluster(m)) &&
            (stops || choice_is_available(call->registry, m)))
            later_ask(later, later_add_node(later, m), m);
    }
}

static struct row *find_means(struct api_later *later)
{
    struct row *rows = later->state;
    const struct row *end = rows + later->node_count;

    for (uint32_t i = 0; i < later->node_count; i++) {
        if (later->nodes[i].has_answered)
            rows[i].member = registry_find_id(later->registry, bytes_of_str(later->nodes[i].id));
        later->nodes[i].has_answered = rows[i].member != nullptr;
    }
    /* The first node of each cluster sets the mean for all of them. */
    for (struct row *first = rows; first < end; first++) {
        uint64_t clients = first->clients;
        uint64_t nodes = 1;

        if (first->member == nullptr || first->mean > 0)
            continue;
        for (const struct row *r = first + 1; r < end; r++) {
            if (r->member != nullptr && member_may_meet(first->member, r->member)) {
                clients += r->clients;
                nodes++;
            }
        }
        for (struct row *r = first; r < end; r++) {
            if (r->member != nullptr && member_may_meet(first->member, r->member))
                r->mean = (clients + nodes - 1) / nodes;
        }
    }
    return rows;
}

static uint64_t excess_of(const struct row *row)
{
    return row->clients - min_of(row->clients, row->mean);
}

static void put_rows(struct api_call *call, const struct row *rows)
{
    struct buffer *out = &call->reply->body;

    later_begin_answer(call->later, out);
    json_put_open(out, "nodes", '[');
    for (const struct row *r = rows; r < rows + call->later->node_count; r++) {
        if (r->member == nullptr)
            continue;
        json_put_open(out, nullptr, '{');
        json_put_str(out, "id", r->member->info.server_id);
        json_put_str(out, "name", member_name(r->member));
        json_put_str(out, "cluster", member_cluster(r->member));
        json_put_number(out, "clients", r->clients);
        json_put_number(out, "mean", r->mean);
        json_put_number(out, "excess", excess_of(r));
        json_put_str(out, "state", r->state);
        json_put_number(out, "planned", r->planned);
        json_put_number(out, "moved", r->moved);
        if (strcmp(r->state, "clients_return") == 0)
            json_put_str(out, "reason", CLIENTS_RETURN_REASON);
        json_put_close(out, '}');
    }
    json_put_close(out, ']');
    json_put_close(out, '}');
}

void api_rebalance(struct api_call *call)
{
    if (call->later == nullptr)
        ask_nodes(call, false);
    else
        put_rows(call, find_means(call->later));
}

void api_rebalance_stop(struct api_call *call)
{
    if (call->later == nullptr)
        ask_nodes(call, true);
    else
        put_rows(call, find_means(call->later));
}

/* Nodes without an excess get the target too, so that they forget their last run. */
static void start_nodes(struct api_call *call, struct row *rows)
{
    struct row *end = rows + call->later->node_count;

    for (const struct row *r = rows; r < end; r++) {
        if (r->member == nullptr) {
            call_explain(call, 504, "NODE_DID_NOT_ANSWER",
                         "A node did not answer, so the mean is unknown. It may be overloaded, or "
                         "need an upgrade.");
            return;
        }
        if (strcmp(r->state, "running") == 0) {
            call_explain(call, 409, "ALREADY_REBALANCING", "The nodes are already moving clients.");
            return;
        }
    }
    for (struct row *r = rows; r < end; r++) {
        char target[48];

        snprintf(target, sizeof target, "{\"target\":%llu}", (unsigned long long)r->mean);
        if (!requests_send_to_node(call->registry, r->member, "REBALANCE", target, nullptr, nullptr,
                                   0)) {
            call_refuse(call, 503, "TOO_MANY_REQUESTS");
            return;
        }
        r->planned = excess_of(r);
        r->moved = 0;
        snprintf(r->state, sizeof r->state, "%s", r->planned > 0 ? "running" : "idle");
    }
    put_rows(call, rows);
}

void api_rebalance_start(struct api_call *call)
{
    if (call->later == nullptr)
        ask_nodes(call, false);
    else
        start_nodes(call, find_means(call->later));
}
