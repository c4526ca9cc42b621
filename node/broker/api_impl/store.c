/* Implements a part of api/store.h and api/history.h, which describe the functions. It passes the calls of protocols
 * on to the feature that stores messages, and lets that feature use routes. delivery/storable.c
 * has the functions for messages, and client/stored.c those for subscriptions.
 *
 * A build may lack the feature, and <store_callbacks> is then NULL. stored_knows() checks that, and also that the
 * feature has state for the client. */
#include "node/broker/api/store.h"

#include "node/broker/client/client.h"
#include "node/broker/client/stored.h"
#include "node/broker/client/waiting.h"
#include "node/broker/cluster/route.h"
#include "node/broker/cluster/route_permissions.h"
#include "node/broker/shard/shard.h"
#include "node/config/permissions.h"

const struct store_callbacks *store_callbacks;
unsigned store_slot;

/* Runs before main(), so all threads can read the two variables without a lock. */
__attribute__((constructor)) static void find_store(void)
{
    MODULES_WITH (entry, store) {
        store_callbacks = entry->module->store;
        store_slot = (unsigned)(entry - modules);
    }
}

bool account_is_loading(struct shard *home, const char *name, bool begins)
{
    const struct auth *auth = home->options->auth;

    if (!auth_is_external(auth))
        return false;
    if (begins)
        auth->authority->load(home, name);
    return auth->authority->is_loading(home, name);
}

/* --- the clients of protocols ----------------------------------------------------------------- */

void client_resume_after(struct client *c, struct bytes id)
{
    if (!stored_begin_reader(c, id.len > 0 ? &id : NULL, bytes_of("", 0)))
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
}

void client_limit_history(struct client *c, uint64_t last, const char *until)
{
    if (stored_knows(c) && (last != UINT64_MAX || until != NULL) &&
        !store_callbacks->limit_reader(c, last, until))
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
}

bool client_hold_value(struct client *c, enum hold_request request, struct bytes subject,
                       struct bytes body)
{
    const struct permissions *p = c->login.permissions;

    return store_callbacks != NULL &&
           (request == HOLD_END || p == NULL || permissions_may_publish(p, subject)) &&
           waiting_begin(c) && store_callbacks->hold(c, request, subject, body);
}

bool client_is_overtaken(struct client *c, struct bytes subject, uint64_t time_ns)
{
    return store_callbacks != NULL && store_callbacks->is_overtaken(c, subject, time_ns);
}

const char *client_take_refusal(struct client *c)
{
    return stored_knows(c) ? store_callbacks->take_refusal(c) : NULL;
}

enum confirmation client_await_stored(struct client *c, struct buffer *id)
{
    return stored_knows(c) ? store_callbacks->await(c, id) : CONFIRMATION_DONE;
}

/* --- links ------------------------------------------------------------------------------------ */

struct store_link_view store_link_view(struct link *link)
{
    struct peer *p = &link->peer;
    const struct route *route = route_of(p);

    return (struct store_link_view){.name = p->kind->name_of(p),
                                    .chunk_bytes = link_chunk_bytes(link),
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
