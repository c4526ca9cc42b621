#include "node/broker/system_account/leaf_events.h"

#include "node/auth/auth.h"
#include "node/broker/leafnode/leaf_handover.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/broker/system_account/system_event.h"

/* <reason>: NULL if it has connected. */
static char *write_event(struct leaf *leaf, const char *reason)
{
    const struct peer *p = &leaf->peer;
    struct shard *shard = p->shard;
    const struct connect_options *refused =
        leaf->login.has_failed && leaf->connect != NULL ? &leaf->connect->common : NULL;
    char id[SYSTEM_EVENT_ID_SIZE];
    char cluster[CLUSTER_NAME_MAX + 1];
    struct event_source source = broker_event_source(shard, cluster);
    uint64_t age_ns = shard->now_ns > p->started_ns ? shard->now_ns - p->started_ns : 0;

    system_event_make_id(shard, id);
    return server_event_write_client(
        &source,
        &(struct event_client){
            .event_id = id,
            .started_wall_ns = source.wall_ns - age_ns,
            .host = p->ip,
            .cid = p->cid,
            .account = leaf->link.account == NULL ? AUTH_GLOBAL_ACCOUNT : leaf->link.account->name,
            .name_tag = leaf->link.account == NULL ? NULL : account_name_tag(leaf->link.account),
            .labels = login_user_labels(&leaf->login),
            .user = refused == NULL         ? login_user_name(&leaf->login)
                    : refused->user != NULL ? refused->user
                                            : refused->nkey,
            .name = refused == NULL ? leaf->name : refused->name,
            .rtt_ns = p->rtt_ns,
            .sent = {p->in_msgs, p->in_bytes},
            .received = {p->out_msgs, p->out_bytes},
            .reason = reason});
}

/* The subject consists of <before>, <name> and <after>. */
static void publish(struct leaf *leaf, const char *before, const char *name, const char *after)
{
    struct shard *shard = leaf->peer.shard;
    const char *reason =
        leaf->peer.is_closing ? login_closing_reason(&leaf->login, &leaf->peer) : NULL;
    char room[SYSTEM_SUBJECT_SIZE];
    struct bytes subject = system_event_subject(before, name, after, room);

    if (shard->broker->system_hooks.arg != NULL && system_event_has_subscribers(shard, subject))
        system_event_publish(shard, subject, write_event(leaf, reason));
}

void leaf_events_begin(struct leaf *leaf)
{
    if (leaf->peer.is_closing)
        return;
    leaf->has_begun_events = true;
    publish(leaf, "$SYS.ACCOUNT.", leaf->link.account->name, ".CONNECT");
    publish(leaf, "$SYS.ACCOUNT.", leaf->link.account->name, ".LEAFNODE.CONNECT");
    if (!leaf->link.is_dialled && !leaf->is_hub)
        publish(leaf, "$SYS.SERVER.", leaf->peer.shard->broker->server_id, ".LEAFNODE.JOINED");
}

void leaf_events_end(struct leaf *leaf)
{
    if (leaf->has_begun_events && leaf_handover_is_lost(leaf))
        publish(leaf, "$SYS.SERVER.", leaf->peer.shard->broker->server_id, ".LEAFNODE.LOST");
    if (leaf->has_begun_events)
        publish(leaf, "$SYS.ACCOUNT.", leaf->link.account->name, ".DISCONNECT");
    else if (leaf->login.has_failed)
        publish(leaf, "$SYS.SERVER.", leaf->peer.shard->broker->server_id, ".CLIENT.AUTH.ERR");
}
