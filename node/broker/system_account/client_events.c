#include "node/broker/system_account/client_events.h"

#include "lib/json/put.h"
#include "node/auth/auth.h"
#include "node/auth/permissions.h"
#include "node/broker/client/client.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/closed_clients.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/broker/system_account/system_event.h"

#include <stdlib.h>

/* --- events ------------------------------------------------------------------------------------ */

static bool is_system_open(const struct client *c)
{
    return c->peer.shard->broker->system_hooks.arg != NULL;
}

/* <reason>: NULL if the client has connected. */
static char *write_event(struct client *c, const char *account, const char *user,
                         const char *reason)
{
    struct shard *shard = c->peer.shard;
    struct client_facts facts;
    char id[SYSTEM_EVENT_ID_SIZE];
    char cluster[CLUSTER_NAME_MAX + 1];
    struct event_source source = broker_event_source(shard, cluster);
    struct event_client event;
    uint64_t age_ns;

    client_get_facts(c, &facts);
    age_ns = shard->now_ns > facts.started_ns ? shard->now_ns - facts.started_ns : 0;
    system_event_make_id(shard, id);
    event = (struct event_client){.event_id = id,
                                  .started_wall_ns = source.wall_ns - age_ns,
                                  .host = facts.ip,
                                  .cid = facts.cid,
                                  .account = account,
                                  .name_tag = c->is_logged_in ? account_name_tag(c->account) : NULL,
                                  .user = user,
                                  .labels = login_user_labels(&c->login),
                                  .name = facts.name,
                                  .lang = facts.lang,
                                  .version = facts.version,
                                  .type = client_protocols[facts.port_kind].name,
                                  .mqtt_client =
                                      client_protocol_is_mqtt(facts.port_kind) ? facts.name : NULL,
                                  .rtt_ns = facts.rtt_ns,
                                  .sent = {facts.in_msgs, facts.in_bytes},
                                  .received = {facts.out_msgs, facts.out_bytes},
                                  .reason = reason};
    return server_event_write_client(&source, &event);
}

static void publish_in_account(struct client *c, const char *account, const char *what,
                               const char *user, const char *reason)
{
    char room[SYSTEM_SUBJECT_SIZE];
    struct bytes subject = system_event_subject("$SYS.ACCOUNT.", account, what, room);

    if (system_event_has_subscribers(c->peer.shard, subject))
        system_event_publish(c->peer.shard, subject, write_event(c, account, user, reason));
}

void client_events_login(struct client *c)
{
    /* no_auth_user admits a client before its CONNECT, which may then be refused. */
    if (!c->login.is_admitted || c->login.verification != NULL || c->login.has_failed)
        return;
    c->has_new_login = false;
    if (c->is_logged_in)
        return;
    client_count_login(c);
    if (is_system_open(c))
        publish_in_account(c, c->account->name, ".CONNECT", login_user_name(&c->login), NULL);
}

static void publish_refusal(struct client *c)
{
    struct shard *shard = c->peer.shard;
    const char *user = c->connect.user != NULL ? c->connect.user : c->connect.nkey;
    const char *reason = login_closing_reason(&c->login, &c->peer);
    char room[SYSTEM_SUBJECT_SIZE];
    struct bytes subject =
        system_event_subject("$SYS.SERVER.", shard->broker->server_id, ".CLIENT.AUTH.ERR", room);

    if (system_event_has_subscribers(shard, subject))
        system_event_publish(shard, subject, write_event(c, AUTH_GLOBAL_ACCOUNT, user, reason));
    publish_in_account(c, AUTH_GLOBAL_ACCOUNT, ".DISCONNECT", user, reason);
}

void client_events_end(struct client *c)
{
    if (!is_system_open(c))
        return;
    if (c->is_logged_in) {
        publish_in_account(c, c->account->name, ".DISCONNECT", login_user_name(&c->login),
                           status_reason(c->peer.status));
    } else if (c->login.has_failed) {
        publish_refusal(c);
    }
}

/* --- $SYS.REQ.USER.INFO ------------------------------------------------------------------------ */

/* Writes "subject queue" for an entry that names a queue group. */
static void put_entry(struct buffer *out, const struct permission_entry *entry)
{
    struct buffer text;

    buffer_init(&text, SIZE_MAX);
    buffer_put(&text, entry->subject);
    if (entry->queue.len > 0)
        buffer_put_str(&text, " ");
    buffer_put(&text, entry->queue);
    json_put_text(out, NULL, buffer_bytes(&text));
    out->has_failed |= text.has_failed;
    buffer_fini(&text);
}

static void put_list(struct buffer *out, const char *name, const struct permission_list *list)
{
    if (list->count == 0)
        return;
    json_put_open(out, name, '[');
    for (uint32_t i = 0; i < list->count; i++)
        put_entry(out, &list->entries[i]);
    json_put_close(out, ']');
}

static void put_lists(struct buffer *out, const char *name, const struct permission_list *allow,
                      const struct permission_list *deny)
{
    json_put_open(out, name, '{');
    put_list(out, "allow", allow);
    put_list(out, "deny", deny);
    json_put_close(out, '}');
}

static void put_permissions(struct buffer *out, const struct permissions *p)
{
    json_put_open(out, "permissions", '{');
    put_lists(out, "publish", &p->publish_allow, &p->publish_deny);
    put_lists(out, "subscribe", &p->subscribe_allow, &p->subscribe_deny);
    if (p->has_responses) {
        json_put_open(out, "responses", '{');
        json_put_signed(out, "max", p->responses_max);
        json_put_signed(out, "ttl", p->responses_expires_ns);
        json_put_close(out, '}');
    }
    json_put_close(out, '}');
}

/* Like nats-server, does not show a token, although it is all that the user has. */
static const char *shown_user(const struct client *c)
{
    return c->login.user != NULL && c->login.user->kind == AUTH_TOKEN ? "[REDACTED]"
                                                                      : login_user_name(&c->login);
}

char *client_events_describe(const struct client *c)
{
    char cluster[CLUSTER_NAME_MAX + 1];
    struct event_source source = broker_event_source(c->peer.shard, cluster);
    struct buffer data;
    char *text = NULL;

    buffer_init(&data, SIZE_MAX);
    json_put_open(&data, NULL, '{');
    json_put_str(&data, "user", shown_user(c));
    json_put_str(&data, "account", c->account->name);
    json_put_str(&data, "account_name", account_name_tag(c->account));
    json_put_str_if(&data, "user_name", login_user_labels(&c->login).name);
    if (c->login.permissions != NULL)
        put_permissions(&data, c->login.permissions);
    if (c->login.user != NULL && c->login.user->expires_wall_ns > source.wall_ns)
        json_put_number(&data, "expires", c->login.user->expires_wall_ns - source.wall_ns);
    json_put_close(&data, '}');
    if (!data.has_failed)
        text = server_event_write_data(&source, buffer_bytes(&data));
    buffer_fini(&data);
    return text;
}
