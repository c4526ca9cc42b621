/* Implements the part of api/store.h that lets the store use routes and wait for accounts. delivery/storable.c has the
 * functions for messages, and client/stored.c those for clients and their subscriptions. */
#include "node/broker/api/store.h"

#include "node/broker/cluster/route.h"
#include "node/broker/cluster/route_permissions.h"
#include "node/broker/leafnode/leaf_gaps.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"

bool account_is_loading(struct shard *home, const char *name, bool begins)
{
    const struct auth *auth = home->options->auth;

    if (!auth_is_external(auth))
        return false;
    if (begins)
        auth->authority->load(home, name);
    return auth->authority->is_loading(home, name);
}

void account_pass_on_gap(struct shard *home, const struct account *account)
{
    leaf_gaps_pass_on(home->broker->leafnodes, account, nullptr);
}

/* --- links ------------------------------------------------------------------------------------ */

struct store_link_view store_link_view(struct link *link)
{
    struct peer *p = &link->peer;
    const struct route *route = route_of(p);

    return (struct store_link_view){.name = p->kind->name_of(p),
                                    .chunk_bytes = link_chunk_bytes(link),
                                    .opened_ns = p->started_ns,
                                    .has_headers = p->headers,
                                    .is_restricted = route != NULL &&
                                                     route_permissions_concern(p->shard, route)};
}

void link_close(struct link *link, enum status why)
{
    peer_close(&link->peer, why);
}

void link_send_text(struct link *link, const struct buffer *text)
{
    if (text->has_failed) {
        link_close(link, STATUS_OUT_OF_MEMORY);
    } else if (text->len > 0) {
        peer_send(&link->peer, buffer_bytes(text));
        peer_mark_dirty(&link->peer);
    }
}

bool link_wait_for_room(struct link *link)
{
    link->store.wants_room = link->peer.outbox.pending > 0;
    return link->store.wants_room;
}
