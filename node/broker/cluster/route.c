#include "node/broker/cluster/route.h"

#include "lib/base/array.h"
#include "lib/base/log.h"
#include "lib/nats/version.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/lost.h"
#include "node/broker/shard/shard.h"

const char *route_name(const struct route *route)
{
    return route->info.server_name == NULL ? "" : route->info.server_name;
}

bool route_is_natter(const struct route *route)
{
    return route->info.natter_proto == NATTER_PROTOCOL;
}

/* --- accounts --------------------------------------------------------------------------------- */

struct account *route_account(struct route *route, struct bytes name)
{
    struct account *last = route->last_account;

    if (last == NULL || !bytes_equal(account_name(last), name)) {
        last = accounts_find(&route->peer.shard->broker->accounts, name);
        if (last != NULL)
            route->last_account = last;
    }
    return last;
}

static void ignore_account(struct route *route, struct bytes name)
{
    atomic_fetch_add(&route->peer.shard->broker->accounts.ignored, 1);
    if (route->has_refused_accounts)
        return;
    route->has_refused_accounts = true;
    log_event(LOG_WARN, "route.account_ignored", "peer=\"%s\" ip=%s port=%u account=\"%.*s\"",
              route_name(route), route->peer.ip, route->peer.port,
              (int)(name.len < ACCOUNT_NAME_MAX ? name.len : ACCOUNT_NAME_MAX), name.data);
}

/* Other nodes may fill only three quarters of the table of accounts. The rest is kept for this node's own clients. */
bool route_ensure_account(struct route *route, struct bytes name, struct account **out)
{
    struct accounts *accounts = &route->peer.shard->broker->accounts;

    *out = route_account(route, name);
    if (*out != NULL)
        return true;
    if (!account_name_is_good(name) ||
        atomic_load(&accounts->count) >= accounts->count_max / 4 * 3) {
        ignore_account(route, name);
        return true;
    }
    *out = accounts_take(accounts, name);
    return *out != NULL;
}

/* --- dropped messages ------------------------------------------------------------------------- */

/* Counts and frees messages that were taken from the route's queue. */
static void drop_messages(struct route *route, struct outbox *dropped)
{
    struct peer *p = &route->peer;
    struct shard *shard = p->shard;
    uint64_t count = lost_count_routed(shard, &(struct lost){.reason = LOSS_ROUTE_FULL, .peer = p},
                                       dropped, UINT64_MAX);

    route->link.dropped += count;
    /* They are counted as lost now, and must not count as "perhaps lost" when the route closes. */
    p->confirmed_msgs += count;
    p->pinged_msgs += count;
    outbox_clear(dropped, &shard->slices);
}

bool route_make_room(struct route *route, const struct outbox *outbox, size_t bytes)
{
    struct peer *p = &route->peer;
    struct outbox dropped = {0};
    size_t max = link_messages_max(&route->link, p->outbox.pending + route->queue.pending);
    bool has_room = route_queue_make_room(&route->queue, p, outbox, bytes, max, &dropped);

    if (dropped.pending > 0)
        drop_messages(route, &dropped);
    return has_room;
}

void route_drop_queued(struct route *route)
{
    struct outbox dropped = {0};

    route_queue_take_all(&route->queue, &dropped);
    drop_messages(route, &dropped);
    peer_mark_dirty(&route->peer); /* a PONG may have waited for them */
}

void route_set_connections(struct route *route, struct account *account, uint32_t count)
{
    uint32_t known = route->connections_cap;

    if (!array_grow(&route->connections, &route->connections_cap, account->index + 1,
                    sizeof *route->connections))
        return; /* the limit counts fewer clients until the next event */
    while (known < route->connections_cap)
        route->connections[known++] = 0;
    atomic_fetch_add(&account->remote_connections, count - route->connections[account->index]);
    route->connections[account->index] = count;
}

void route_forget_connections(struct route *route)
{
    struct accounts *accounts = &route->peer.shard->broker->accounts;

    for (uint32_t i = 0; i < route->connections_cap; i++) {
        if (route->connections[i] > 0)
            route_set_connections(route, accounts_at(accounts, i), 0);
    }
}

struct link_view link_view(struct link *link)
{
    struct peer *p = &link->peer;

    return (struct link_view){.shard = p->shard,
                              .info = &route_of(p)->info,
                              .name = route_name(route_of(p)),
                              .states = link->states,
                              .cid = p->cid,
                              .is_behind = p->outbox.pending > peer_max_pending(p) / 2};
}
