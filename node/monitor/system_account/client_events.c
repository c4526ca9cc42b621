#include "node/monitor/system_account/client_events.h"

#include "node/auth/auth.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/leafnode/leaf_handover.h"
#include "node/broker/shard/broker.h"
#include "node/monitor/system_account/system_account.h"

/* Returns NULL before the login, even if a client is already in the account of the default user. */
static const struct account *account_of(struct peer *p)
{
    if (leaf_of(p) != NULL)
        return leaf_of(p)->link.account;
    return client_is_logged_in(client_of(p)) ? client_of(p)->account : NULL;
}

/* Adds the fields that differ between clients and leaf nodes. A refused peer has no user, so its event shows the
 * name that its CONNECT has claimed. */
static void describe_peer(struct peer *p, struct event_client *event)
{
    const struct client *c = client_of(p);
    const struct leaf *leaf = leaf_of(p);
    const struct connect_options *refused = NULL;

    if (c != NULL) {
        event->name = c->connect.name;
        event->lang = c->connect.lang;
        event->version = c->connect.version;
        event->type = client_protocols[c->port_kind].name;
        event->mqtt_client = client_protocols[c->port_kind].name_is_id ? event->name : NULL;
        refused = client_is_logged_in(c) ? NULL : &c->connect;
    } else if (leaf->login.has_failed && leaf->connect != NULL) {
        refused = &leaf->connect->common;
        event->name = refused->name;
    } else {
        event->name = leaf->name;
    }
    if (refused != NULL)
        event->user = refused->user != NULL ? refused->user : refused->nkey;
}

/* Returns the JSON of an event, which system_event_publish() frees. "sent" and "received" are from the point of view of
 * the client, so "sent" is what came in here. */
static char *write_event(struct peer *p, const char *reason)
{
    const struct account *account = account_of(p);
    char id[SYSTEM_EVENT_ID_SIZE];
    char cluster[CLUSTER_NAME_MAX + 1];
    struct event_source source = broker_event_source(p->shard, cluster);
    uint64_t age_ns = p->shard->now_ns > p->started_ns ? p->shard->now_ns - p->started_ns : 0;
    struct event_client event = {.event_id = id,
                                 .started_wall_ns = source.wall_ns - age_ns,
                                 .host = p->ip,
                                 .cid = p->cid,
                                 .account = account == NULL ? AUTH_GLOBAL_ACCOUNT : account->name,
                                 .name_tag = account == NULL ? NULL : account_name_tag(account),
                                 .user = login_user_name(login_of(p)),
                                 .labels = login_user_labels(login_of(p)),
                                 .rtt_ns = p->rtt_ns,
                                 .sent = {p->in_msgs, p->in_bytes},
                                 .received = {p->out_msgs, p->out_bytes},
                                 .reason = reason};

    system_event_make_id(p->shard, id);
    describe_peer(p, &event);
    return server_event_write_client(&source, &event);
}

/* <account>: NULL for a subject with the node's id. <reason>: NULL if the peer has connected. */
static void publish_event(struct peer *p, const char *account, const char *what, const char *reason)
{
    char room[SYSTEM_SUBJECT_SIZE];
    struct bytes subject =
        account != NULL
            ? system_event_subject("$SYS.ACCOUNT.", account, what, room)
            : system_event_subject("$SYS.SERVER.", p->shard->broker->server_id, what, room);

    if (system_event_has_subscribers(p->shard, subject))
        system_event_publish(p->shard, subject, write_event(p, reason));
}

void client_events_begin(struct peer *p)
{
    struct leaf *leaf = leaf_of(p);

    if (leaf != NULL && peer_is_closing(p))
        return;
    publish_event(p, p->kind->account_of(p)->name, ".CONNECT", NULL);
    if (leaf == NULL)
        return;
    leaf->has_begun_events = true;
    publish_event(p, leaf->link.account->name, ".LEAFNODE.CONNECT", NULL);
    if (!leaf->link.is_dialled && !leaf->is_hub)
        publish_event(p, NULL, ".LEAFNODE.JOINED", NULL);
}

void client_events_end(struct peer *p)
{
    struct leaf *leaf = leaf_of(p);
    /* This is status_reason(), unless an auth callout has refused the peer and given its own text. */
    const char *reason = login_closing_reason(login_of(p), p);

    if (leaf == NULL && client_is_logged_in(client_of(p))) {
        publish_event(p, client_of(p)->account->name, ".DISCONNECT", status_reason(p->status));
    } else if (leaf != NULL && leaf->has_begun_events) {
        if (leaf_handover_is_lost(leaf))
            publish_event(p, NULL, ".LEAFNODE.LOST", reason);
        publish_event(p, leaf->link.account->name, ".DISCONNECT", reason);
    } else if (login_of(p)->has_failed) {
        publish_event(p, NULL, ".CLIENT.AUTH.ERR", reason);
        if (leaf == NULL)
            publish_event(p, AUTH_GLOBAL_ACCOUNT, ".DISCONNECT", reason);
    }
}
