#include "node/broker/client/silent_member.h"

#include "lib/base/log.h"
#include "node/broker/account/account.h"
#include "node/broker/account/stream_import.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"

/* The ports after PORT_WEBSOCKET belong to other protocols, in which the node cannot send a PING. */
void silent_member_watch(struct peer *p)
{
    if (client_of(p)->port_kind > PORT_WEBSOCKET)
        keepalive_set_liveness(p, LIVENESS_UNWATCHABLE);
    else if (peer_has_ponged(p) && p->shard->options->queue_member_timeout_ns > 0)
        keepalive_watch(p);
}

/* Marks all subscriptions of the client as silent or not, including those in accounts from which it imports. */
static void count_in_groups(struct client *c, bool is_silent)
{
    const struct stream_import *imported;
    struct subscription *sub;

    client_lock(c);
    c->is_silent = is_silent;
    for (uint32_t at = 0; (sub = table_next(&c->subs, &at)) != NULL;)
        account_count_silent(c->account, sub, is_silent);
    for (uint32_t at = 0; (imported = table_next(&c->stream_imports, &at)) != NULL;)
        account_count_silent(imported->account, imported->sub, is_silent);
    client_unlock(c);
    c->peer.shard->has_new_interest = true;
}

void silent_member_end(struct client *c)
{
    if (!c->is_silent)
        return;
    count_in_groups(c, false);
    keepalive_set_liveness(&c->peer, LIVENESS_IDLE);
}

void silent_member_recount(struct client *c)
{
    if (c->is_silent)
        count_in_groups(c, true);
}

void silent_member_set(struct peer *p, bool is_silent)
{
    struct client *c = client_of(p);
    uint64_t count = (uint64_t)table_count(&c->subs) + table_count(&c->stream_imports);

    if (is_silent == c->is_silent || (is_silent && count > SILENT_MEMBER_SUBSCRIPTIONS_MAX))
        return;
    count_in_groups(c, is_silent);
    step_count(p->shard, count);
    if (is_silent) {
        log_ratelimited(LOG_INFO, "queue_member.silent",
                        "cid=%llu ip=%s port=%u name=\"%s\" account=%s", (unsigned long long)p->cid,
                        p->ip, p->port, p->kind->name_of(p), c->account->name);
    } else {
        log_ratelimited(LOG_INFO, "queue_member.answers", "cid=%llu", (unsigned long long)p->cid);
    }
}
