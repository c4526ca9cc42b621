/* /leafz: the leaf nodes and hubs that this node is connected to.
 *
 * put_links() (put_subscriptions.h) writes the list in steps. It calls find_leaf() for the next connection, and
 * begin_leaf() for its fields. */
#include "lib/net/address.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/monitor/pages.h"
#include "node/monitor/put_subscriptions.h"

#include <stddef.h>
#include <string.h>

struct leafz {
    struct link_list list;              /* first */
    char account[ACCOUNT_NAME_MAX + 1]; /* "": all */
};

/* Returns the newest connection that has logged in, matches "acc", and is not on the page yet. The list begins with
 * the newest connection, which has the highest peer.number. */
static struct peer *find_leaf(const struct link_list *list, const struct broker *broker)
{
    const char *account = ((const struct leafz *)list)->account;
    struct leaf *l = broker->leafnodes == NULL ? NULL : broker->leafnodes->first;

    while (l != NULL && (l->account == NULL || l->peer.number >= list->below ||
                         (account[0] != '\0' && strcmp(l->account->name, account) != 0)))
        l = l->next;
    return l == NULL ? NULL : &l->peer;
}

/* Writes everything but the subscriptions. */
static void begin_leaf(struct page *page, struct peer *peer)
{
    const struct leaf *leaf = leaf_of(peer);

    page_open(page, NULL, '{');
    page_number(page, "id", peer->cid);
    page_str(page, "ip", peer->ip);
    page_number(page, "port", peer->port);
    page_number(page, "in_msgs", peer->in_msgs);
    page_number(page, "out_msgs", peer->out_msgs);
    page_number(page, "in_bytes", peer->in_bytes);
    page_number(page, "out_bytes", peer->out_bytes);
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

static void end_leafs(struct request *request)
{
    const struct leafz *leafz = request->state;

    page_close(&request->page, ']');
    page_number(&request->page, "leafnodes", leafz->list.count);
    request_end(request);
}

/* The hubs that this node should be connected to, but is not. Only in natter. */
static void put_remotes_down(struct request *request, const char *account)
{
    const struct options *options = request->facts.options;
    struct page *page = &request->page;
    char address[ADDRESS_URL_SIZE];

    page_open(page, "remotes_down", '[');
    for (size_t i = 0; i < options->leaf_remote_count; i++) {
        const struct leaf_remote *remote = &options->leaf_remotes[i];

        if ((account[0] != '\0' && strcmp(account, remote->account) != 0) ||
            leafnodes_find_hub(request->facts.broker->leafnodes, remote) != NULL)
            continue;
        address_to_url(remote->urls.items[0].host, remote->urls.items[0].port, address);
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

    if (leafz == NULL || !request_detail(request, &leafz->list.detail) ||
        !request_text(request, "acc", leafz->account, sizeof leafz->account))
        return;
    leafz->list.find = find_leaf;
    leafz->list.begin = begin_leaf;
    leafz->list.below = UINT64_MAX;
    request_begin(request);
    put_remotes_down(request, leafz->account);
    page_open(&request->page, "leafs", '[');
    request_visit(request, HOME_SHARD, put_links, end_leafs);
}
