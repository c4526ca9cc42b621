#include "node/monitor/walk.h"

#include "node/broker/client/client.h"
#include "node/broker/shard/shard.h"

#define RESTARTS_MAX 3

/* Returns the peer after the one that was passed last. That one may have gone. The list is sorted by descending
 * peer->number, so the next peer is then the first with a lower number. */
static struct peer *next_peer(const struct client_walk *walk, const struct shard *shard)
{
    struct peer *next = shard->peers;
    struct peer *last = walk->cid == 0 ? NULL : shard_find(shard, walk->cid);

    if (last != NULL && last->number == walk->number)
        return last->next;
    while (walk->cid != 0 && next != NULL && next->number >= walk->number)
        next = next->next;
    return next;
}

const struct client *walk_client(const struct client_walk *walk, const struct shard *shard)
{
    struct peer *p = next_peer(walk, shard);

    while (p != NULL && client_of(p) == NULL)
        p = p->next;
    return p == NULL ? NULL : client_of(p);
}

void walk_pass(struct client_walk *walk, const struct client *client)
{
    *walk = (struct client_walk){.cid = client->peer.cid, .number = client->peer.number};
}

bool walk_resume(struct subscription_walk *walk, uint64_t cid, const struct table *subscriptions)
{
    uint32_t slots = table_slots(subscriptions);

    if (walk->cid != cid) {
        *walk = (struct subscription_walk){.cid = cid, .slots = slots};
        return false;
    }
    if (walk->slots == slots)
        return true;
    walk->slots = slots;
    if (walk->restarts == RESTARTS_MAX)
        return true;
    walk->restarts++;
    walk->at = 0;
    return false;
}
