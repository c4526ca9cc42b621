#include "node/broker/mqtt/mqtt_connect.h"

#include "node/broker/client/client_auth.h"
#include "node/broker/mqtt/mqtt_publish.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/shard.h"
#include "node/broker/system_account/client_events.h"

#include <stdio.h>

#define ASSIGNED_ID_SIZE 48

static void send_connack(struct mqtt_client *m, enum mqtt_code code, struct bytes assigned_id,
                         bool wants_session)
{
    char room[ASSIGNED_ID_SIZE + 32];
    struct buffer out = buffer_over(room, sizeof room);

    mqtt_put_connack(&out, m->is_v5, code, assigned_id, wants_session);
    peer_send(&m->client.peer, buffer_bytes(&out));
}

/* Returns MQTT_OK if the connection ends without a packet. */
static enum mqtt_code code_of(enum status st, bool is_connected)
{
    switch (st) {
    case STATUS_NOT_AUTHORIZED:
    case STATUS_AUTH_EXPIRED:
    case STATUS_AUTH_REVOKED:
    case STATUS_ACCOUNT_EXPIRED:
        return MQTT_NOT_AUTHORIZED;
    case STATUS_TOO_MANY_CONNECTIONS:
    case STATUS_ACCOUNT_FULL:
    case STATUS_NOT_JUDGED:
    case STATUS_NOT_JOINED:
    case STATUS_NO_SUBSCRIPTIONS_LEFT:
        return is_connected ? MQTT_QUOTA_EXCEEDED : MQTT_UNAVAILABLE;
    case STATUS_STALE:
        return is_connected ? MQTT_KEEP_ALIVE_TIMEOUT : MQTT_OK;
    case STATUS_PAYLOAD_TOO_LARGE:
        return is_connected ? MQTT_TOO_LARGE : MQTT_OK;
    case STATUS_DUPLICATE_CLIENT_ID:
        return MQTT_TAKEN_OVER;
    default:
        return MQTT_OK;
    }
}

void mqtt_send_error(struct peer *p, enum status st)
{
    struct mqtt_client *m = mqtt_client_of(p);
    enum mqtt_code code = code_of(st, m->stage == MQTT_IS_CONNECTED);
    char room[8];
    struct buffer out = buffer_over(room, sizeof room);

    if (code != MQTT_OK && m->stage != MQTT_IS_CONNECTED) {
        send_connack(m, code, bytes_of("", 0), false);
    } else if (code != MQTT_OK && m->is_v5) {
        mqtt_put_disconnect(&out, code);
        peer_send(p, buffer_bytes(&out));
    }
}

static enum status begin_login(struct mqtt_client *m, const struct mqtt_connect *connect)
{
    struct client *c = &m->client;
    char id[ASSIGNED_ID_SIZE];
    enum status st = STATUS_OK;

    m->stage = MQTT_LOGS_IN;
    if (c->login.is_turned_away)
        return STATUS_TOO_MANY_CONNECTIONS;
    if (connect->client_id.len == 0)
        snprintf(id, sizeof id, "%.22s-%llu", c->peer.shard->broker->server_id,
                 (unsigned long long)c->peer.cid);
    c->connect.name = bytes_dup(connect->client_id.len > 0 ? connect->client_id : bytes_of_str(id));
    if (c->connect.name == NULL)
        return STATUS_OUT_OF_MEMORY;
    if ((connect->user.len > 0 || connect->password.len > 0) && login_is_required(&c->peer)) {
        st = client_auth_set_credentials(
            c, connect->user, connect->password.len > 0 ? connect->password : (struct bytes){0},
            true);
    }
    if (st == STATUS_OK)
        st = login_check(&c->peer);
    if (!c->login.has_task)
        connect_forget_secrets(&c->connect);
    return st;
}

/* The client has logged in. */
static void accept_connect(struct mqtt_client *m, const struct mqtt_connect *connect)
{
    struct client *c = &m->client;
    struct peer *p = &c->peer;

    step_set_payer(p->shard, c->account);
    mqtt_keep_will(m, connect);
    /* Only MQTT 5 tells a client its assigned id, so that it can come back with it. */
    if (!peer_is_ending(p) && (connect->client_id.len > 0 || m->is_v5) &&
        !client_ids_claim(c, &m->claim, bytes_of_str(c->connect.name))) {
        mqtt_drop_will(m);
        peer_close(p, STATUS_OUT_OF_MEMORY);
    }
    if (peer_is_ending(p))
        return;
    m->stage = MQTT_IS_CONNECTED;
    m->keep_alive_s = connect->keep_alive_s;
    m->packet_bytes_max = connect->packet_bytes_max;
    keepalive_expect(p, 0);
    keepalive_ping_at(p, p->shard->now_ns + p->kind->ping_rules(p).interval_ns);
    send_connack(m, MQTT_OK, bytes_of_str(connect->client_id.len == 0 ? c->connect.name : ""),
                 connect->wants_session);
    client_events_login(c);
    if (connect->wants_session || connect->will_qos > 0)
        mqtt_note_wish(m, connect->wants_session ? "session" : "qos");
}

/* Answers with a code that no status has. */
static void refuse_connect(struct mqtt_client *m, enum mqtt_code code)
{
    send_connack(m, code, bytes_of("", 0), false);
    mqtt_refuse_packet(
        m, code == MQTT_BAD_VERSION ? STATUS_BAD_PROTOCOL_VERSION : STATUS_BAD_CONNECT,
        code == MQTT_BAD_VERSION     ? "unknown version of MQTT"
        : code == MQTT_BAD_CLIENT_ID ? "client id is too long, or empty with a session"
        : code == MQTT_BAD_USER      ? "empty user name"
                                     : "enhanced authentication is not supported");
}

bool mqtt_connect(struct mqtt_client *m, const struct mqtt_packet *packet)
{
    struct peer *p = &m->client.peer;
    struct mqtt_connect connect;
    const char *error = mqtt_read_connect(packet, &connect);
    enum status st = STATUS_OK;

    if (error != NULL) {
        mqtt_refuse_packet(m, STATUS_BAD_CONNECT, error);
        return true;
    }
    m->is_v5 = connect.is_v5;
    if (connect.refusal != MQTT_OK)
        refuse_connect(m, connect.refusal);
    else if (m->stage == MQTT_AWAITS_CONNECT && connect.client_id.len > p->limits.control_line_max)
        refuse_connect(m, MQTT_BAD_CLIENT_ID);
    else if (m->stage == MQTT_AWAITS_CONNECT)
        st = begin_login(m, &connect);
    if (st != STATUS_OK)
        peer_close(p, st);
    if (!peer_is_ending(p) && m->client.login.verification == NULL)
        accept_connect(m, &connect);
    return m->client.login.verification == NULL;
}
