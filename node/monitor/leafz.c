/* /leafz: the leaf nodes and hubs that this node is connected to.
 *
 * put_links() (put_subscriptions.h) writes the list in steps. It calls find_leaf() for the next connection, and
 * begin_leaf() for its fields. */
#include "lib/net/address.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/monitor/handlers.h"
#include "node/monitor/put_subscriptions.h"

#include <stddef.h>
#include <string.h>

struct leafz {
    struct link_list list;              /* first */
    char account[ACCOUNT_NAME_MAX + 1]; /* "": all */
};

/* Returns the newest connection that has logged in, matches "acc", and is not on the document yet. The list begins with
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
static void begin_leaf(struct doc *doc, struct peer *peer)
{
    const struct leaf *leaf = leaf_of(peer);

    doc_open(doc, NULL, '{');
    doc_number(doc, "id", peer->cid);
    doc_str(doc, "ip", peer->ip);
    doc_number(doc, "port", peer->port);
    doc_number(doc, "in_msgs", peer->in_msgs);
    doc_number(doc, "out_msgs", peer->out_msgs);
    doc_number(doc, "in_bytes", peer->in_bytes);
    doc_number(doc, "out_bytes", peer->out_bytes);
    doc_str(doc, "name", leaf->name);
    doc_flag(doc, "is_spoke", leaf->is_hub); /* this node is the leaf node */
    doc_str(doc, "account", leaf->account->name);
    doc_duration(doc, "rtt", leaf->peer.rtt_ns);
    doc_number(doc, "subscriptions", leaf->link.interest_count);
    doc_str(doc, "compression", "off");
    /* only in natter */
    doc_str(doc, "remote_account", leaf->remote_account);
    doc_time_at(doc, "start", &leaf->peer.started_ns);
    doc_number(doc, "pending_size", leaf->peer.outbox.pending);
    doc_number(doc, "dropped_msgs", leaf->link.dropped);
}

static void end_leafs(struct request *request)
{
    const struct leafz *leafz = request->state;

    doc_close(&request->doc, ']');
    doc_number(&request->doc, "leafnodes", leafz->list.count);
    request_end(request);
}

/* The hubs that this node should be connected to, but is not. Only in natter. */
static void put_remotes_down(struct request *request, const char *account)
{
    const struct options *options = request->facts.options;
    struct doc *doc = &request->doc;
    char address[ADDRESS_URL_SIZE];

    doc_open(doc, "remotes_down", '[');
    for (size_t i = 0; i < options->leaf_remote_count; i++) {
        const struct leaf_remote *remote = &options->leaf_remotes[i];

        if ((account[0] != '\0' && strcmp(account, remote->account) != 0) ||
            leafnodes_find_hub(request->facts.broker->leafnodes, remote) != NULL)
            continue;
        address_to_url(remote->urls.items[0].host, remote->urls.items[0].port, address);
        doc_open(doc, NULL, '{');
        doc_str(doc, "account", remote->account);
        doc_str(doc, "address", address);
        doc_close(doc, '}');
    }
    doc_close(doc, ']');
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
    doc_open(&request->doc, "leafs", '[');
    request_visit(request, HOME_SHARD, put_links, end_leafs);
}
