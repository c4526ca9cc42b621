#include "node/broker/system_account/leaf_events.h"

#include "node/broker/leafnode/leaf.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/broker/system_account/system_event.h"

/* <reason>: NULL if it has connected. */
static char *write_event(struct leaf *leaf, const char *reason)
{
    const struct peer *p = &leaf->peer;
    struct shard *shard = p->shard;
    char id[SYSTEM_EVENT_ID_SIZE];
    char cluster[CLUSTER_NAME_MAX + 1];
    struct event_source source = broker_event_source(shard, cluster);
    uint64_t age_ns = shard->now_ns > p->started_ns ? shard->now_ns - p->started_ns : 0;

    system_event_make_id(shard, id);
    return server_event_write_client(
        &source, &(struct event_client){.event_id = id,
                                        .started_wall_ns = source.wall_ns - age_ns,
                                        .host = p->ip,
                                        .cid = p->cid,
                                        .account = leaf->link.account->name,
                                        .name = leaf->name,
                                        .rtt_ns = p->rtt_ns,
                                        .sent = {p->in_msgs, p->in_bytes},
                                        .received = {p->out_msgs, p->out_bytes},
                                        .reason = reason});
}

static void publish(struct leaf *leaf, const char *what, const char *reason)
{
    struct shard *shard = leaf->peer.shard;
    char room[SYSTEM_SUBJECT_SIZE];
    struct bytes subject;

    if (shard->broker->system_hooks.arg == NULL || leaf->link.account == NULL)
        return;
    subject = system_event_subject("$SYS.ACCOUNT.", leaf->link.account->name, what, room);
    if (system_event_has_subscribers(shard, subject))
        system_event_publish(shard, subject, write_event(leaf, reason));
}

void leaf_events_begin(struct leaf *leaf)
{
    publish(leaf, ".LEAFNODE.CONNECT", NULL);
}

void leaf_events_end(struct leaf *leaf)
{
    publish(leaf, ".DISCONNECT", status_reason(leaf->peer.status));
}
