/* /leafz: the leaf nodes and hubs that this node is connected to. */
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/monitor/pages.h"
#include "node/monitor/put_subscriptions.h"

#include <stddef.h>
#include <string.h>

#define WALKS_MAX 3 /* through all shards, if connections move meanwhile */

#define PEER(field) offsetof(struct peer, field)

static const struct page_field fields[] = {
    {"id", page_u64_at, PEER(cid)},
    {"ip", page_chars_at, PEER(ip)},
    {"port", page_u16_at, PEER(port)},
    {"in_msgs", page_u64_at, PEER(in_msgs)},
    {"out_msgs", page_u64_at, PEER(out_msgs)},
    {"in_bytes", page_u64_at, PEER(in_bytes)},
    {"out_bytes", page_u64_at, PEER(out_bytes)},
};

struct leafz {
    enum subscription_detail detail;
    char account[ACCOUNT_NAME_MAX + 1]; /* "": all */
    uint64_t done; /* connections with this peer->number or a higher one; 0: none */
    uint64_t open; /* the connection that waits for the rest of its subscriptions; 0: none */
    struct page_mark mark; /* where it begins */
    struct subscription_list list;
    uint64_t count;
    struct page_mark first; /* where the list begins */
    uint32_t moves;         /* count_moves() when the walk began */
    unsigned walks;
};

/* New connections are at the front of the list. */
static const struct leaf *next_leaf(const struct leafz *leafz, const struct shard *shard)
{
    const struct leaf *l = shard->leafs;

    while (l != NULL &&
           (l->account == NULL || (leafz->done != 0 && l->peer.number >= leafz->done) ||
            (leafz->account[0] != '\0' && strcmp(l->account->name, leafz->account) != 0)))
        l = l->next;
    return l;
}

/* Writes everything but the subscriptions. */
static void begin_leaf(struct page *page, const struct leaf *leaf)
{
    page_open(page, NULL, '{');
    page_fields(page, fields, sizeof fields / sizeof fields[0], &leaf->peer);
    page_str(page, "name", leaf->name);
    page_flag(page, "is_spoke", leaf->is_hub); /* this node is the leaf node */
    page_str(page, "account", leaf->account->name);
    page_duration(page, "rtt", leaf->peer.rtt_ns);
    page_number(page, "subscriptions", link_interest_count(&leaf->link));
    page_str(page, "compression", "off");
    /* only in natter */
    page_str(page, "remote_account", leaf->remote_account);
    page_time_at(page, "start", &leaf->peer.started_ns);
    page_number(page, "pending_size", leaf->peer.outbox.pending);
    page_number(page, "dropped_msgs", leaf->link.dropped);
}

/* Returns false if the step has to end. */
static bool put_leaf(struct request *request, const struct leaf *leaf)
{
    struct leafz *leafz = request->state;
    struct page *page = &request->page;

    if (leafz->open == 0) {
        leafz->open = leaf->peer.number;
        leafz->mark = page_mark(page);
        leafz->list = (struct subscription_list){0};
        begin_leaf(page, leaf);
        request_count(request, STEP_VISITS_AN_OPERATION);
    }
    if (!put_subscriptions(request, page, &leafz->list, leaf->peer.cid, leaf->link.interest,
                           leaf->link.interest_cap, leafz->detail))
        return false;
    page_close(page, '}');
    leafz->done = leafz->open;
    leafz->open = 0;
    leafz->count++;
    return true;
}

static bool put_leafs(struct request *request, const struct shard *shard)
{
    struct leafz *leafz = request->state;

    while (!request_must_pause(request)) {
        const struct leaf *leaf = next_leaf(leafz, shard);

        if (leafz->open != 0 && (leaf == NULL || leaf->peer.number != leafz->open)) {
            page_cut(&request->page, &leafz->mark); /* it has closed or moved since the last step */
            leafz->open = 0;
        }
        if (leaf == NULL) {
            leafz->done = 0; /* for the next shard */
            return true;
        }
        if (!put_leaf(request, leaf))
            return false;
    }
    return false;
}

static uint32_t count_moves(const struct request *request)
{
    const struct leafnodes *leafnodes = request->facts.broker->leafnodes;

    return leafnodes == NULL ? 0 : leafnodes->moves;
}

/* Begins a walk, and follows it. A connection that has moved meanwhile may be missing, or listed twice. */
static void walk_shards(struct request *request)
{
    struct leafz *leafz = request->state;

    if (leafz->walks == 0 || (leafz->moves != count_moves(request) && leafz->walks < WALKS_MAX)) {
        page_cut(&request->page, &leafz->first);
        leafz->count = 0;
        leafz->moves = count_moves(request);
        leafz->walks++;
        request_visit(request, ALL_SHARDS, put_leafs, walk_shards);
        return;
    }
    page_close(&request->page, ']');
    page_number(&request->page, "leafnodes", leafz->count);
    request_end(request);
}

/* The hubs that this node should be connected to, but is not. Only in natter. */
static void put_remotes_down(struct request *request, const char *account)
{
    const struct options *options = request->facts.options;
    struct page *page = &request->page;
    char address[PAGE_ADDRESS_SIZE];

    page_open(page, "remotes_down", '[');
    for (size_t i = 0; i < options->leaf_remote_count; i++) {
        const struct leaf_remote *remote = &options->leaf_remotes[i];

        if ((account[0] != '\0' && strcmp(account, remote->account) != 0) ||
            leafnodes_find_hub(request->facts.broker->leafnodes, remote, NULL))
            continue;
        page_write_address(remote->urls.items[0].host, remote->urls.items[0].port, address);
        page_open(page, NULL, '{');
        page_str(page, "account", remote->account);
        page_str(page, "address", address);
        page_close(page, '}');
    }
    page_close(page, ']');
}

void leafz_write(struct request *request)
{
    struct leafz *leafz = request_make_state(request, sizeof *leafz, NULL);

    if (leafz == NULL || !request_detail(request, &leafz->detail) ||
        !request_text(request, "acc", leafz->account, sizeof leafz->account))
        return;
    request_begin(request);
    put_remotes_down(request, leafz->account);
    page_open(&request->page, "leafs", '[');
    leafz->first = page_mark(&request->page);
    walk_shards(request);
}
