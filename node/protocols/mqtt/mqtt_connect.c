/* mqtt_connect: CONNECT of an MQTT client, its login, and CONNACK.
 *
 * The password also serves as a token. The node never has a session for the client.
 *
 * Threads    The client's shard. */
#include "node/protocols/mqtt/mqtt_client.h"

#include <stdio.h>

#define ASSIGNED_ID_SIZE 48

static void send_connack(struct mqtt_client *m, enum mqtt_code code, struct bytes assigned_id,
                         bool wants_session)
{
    char room[ASSIGNED_ID_SIZE + 32];
    struct buffer out = buffer_over(room, sizeof room);

    mqtt_put_connack(&out, m->is_v5, code, assigned_id, wants_session, mqtt_packet_bytes_max(m));
    client_send(m->client, buffer_bytes(&out));
}

/* Returns the reason code with which the client is closed for <st>, or MQTT_OK to close it without a packet. A device
 * that should simply try again gets none, for example if the node is full or stops. mqtt.js gives up for good after any
 * refusal in CONNACK, and libmosquitto 2.0.11 after any DISCONNECT. */
static enum mqtt_code code_of(const struct mqtt_client *m, enum status st)
{
    bool is_connected = m->stage == MQTT_IS_CONNECTED;
    bool has_codes = m->is_v5 && m->stage >= MQTT_HAS_LOGGED_IN;

    switch (st) {
    case STATUS_NOT_AUTHORIZED:
    case STATUS_AUTH_EXPIRED:
    case STATUS_AUTH_REVOKED:
    case STATUS_ACCOUNT_EXPIRED:
        return MQTT_NOT_AUTHORIZED;
    case STATUS_TOO_MANY_CONNECTIONS:
    case STATUS_ADDRESS_BLOCKED:
    case STATUS_ACCOUNT_FULL:
    case STATUS_NO_SUBSCRIPTIONS_LEFT:
        return is_connected ? MQTT_QUOTA_EXCEEDED : MQTT_UNAVAILABLE;
    case STATUS_PAYLOAD_TOO_LARGE:
        return has_codes ? MQTT_TOO_LARGE : MQTT_OK;
    case STATUS_LINE_TOO_LONG:
        return has_codes ? MQTT_BAD_TOPIC : MQTT_OK;
    case STATUS_BAD_ARGUMENTS:
        return has_codes ? MQTT_MALFORMED : MQTT_OK;
    case STATUS_PROTOCOL_ORDER:
        return has_codes ? MQTT_PROTOCOL_ERROR : MQTT_OK;
    case STATUS_KICKED:
        return is_connected ? MQTT_ADMINISTRATIVE_ACTION : MQTT_OK;
    case STATUS_UNSUPPORTED:
        return is_connected ? MQTT_QOS_NOT_SUPPORTED : MQTT_IMPLEMENTATION_ERROR;
    case STATUS_DUPLICATE_CLIENT_ID:
        return MQTT_TAKEN_OVER;
    default:
        return MQTT_OK;
    }
}

void mqtt_send_error(struct client *c, enum status st)
{
    struct mqtt_client *m = client_state(c);
    enum mqtt_code code = code_of(m, st);
    char room[8];
    struct buffer out = buffer_over(room, sizeof room);

    m->client = c;
    if (code != MQTT_OK && m->stage != MQTT_IS_CONNECTED) {
        send_connack(m, code, bytes_of("", 0), false);
    } else if (code != MQTT_OK && m->is_v5) {
        mqtt_put_disconnect(&out, code);
        client_send(m->client, buffer_bytes(&out));
    }
}

static void begin_login(struct mqtt_client *m, const struct mqtt_connect *connect)
{
    struct client_view client = client_view(m->client);
    char id[ASSIGNED_ID_SIZE];

    m->stage = MQTT_LOGS_IN;
    m->knows_id = connect->client_id.len > 0 || m->is_v5;
    m->is_bridge = connect->is_bridge;
    m->keep_alive_s = connect->keep_alive_s;
    m->packet_bytes_max = connect->packet_bytes_max;
    snprintf(id, sizeof id, "%.22s-%llu", shard_view(client.shard).server_id,
             (unsigned long long)client.cid);
    if (!client_set_label(m->client, CLIENT_NAME,
                          connect->client_id.len > 0 ? connect->client_id : bytes_of_str(id)))
        client_close(m->client, STATUS_OUT_OF_MEMORY);
}

/* False if the client waits or closes. */
static bool log_in(struct mqtt_client *m, const struct mqtt_connect *connect)
{
    struct login_request request = {.may_be_token = true};

    if (connect->user.len > 0)
        request.user = connect->user;
    if (connect->password.len > 0)
        request.password = connect->password;
    if (m->stage == MQTT_LOGS_IN && client_login(m->client, &request) == STATUS_OK)
        m->stage = MQTT_HAS_LOGGED_IN;
    return m->stage == MQTT_HAS_LOGGED_IN;
}

/* Records that the client asks for a persistent session, which natter does not have. Returns false if
 * mqtt.refuse_unsupported refuses it. Call it early: a refused client must not leave a will or take over an id. */
static bool note_session(struct mqtt_client *m, const struct mqtt_connect *connect)
{
    return !connect->wants_session ||
           client_note_unsupported(m->client, bytes_of_str("session"), HARMFUL,
                                   "The node keeps no session: a device must subscribe again after "
                                   "each reconnect, and misses the messages in between");
}

static void accept_connect(struct mqtt_client *m, const struct mqtt_connect *connect)
{
    struct bytes id = bytes_of_str(session_view(m->client).name);

    /* A client can come back only with an id that it knows. */
    if (m->knows_id && !client_ids_claim(m->client, &m->claim, id,
                                         mqtt_input_age_ns(client_view(m->client).shard))) {
        mqtt_drop_will(m);
        client_close(m->client, STATUS_OUT_OF_MEMORY);
        return;
    }
    m->stage = MQTT_IS_CONNECTED;
    send_connack(m, MQTT_OK, connect->client_id.len == 0 ? id : bytes_of("", 0),
                 connect->wants_session);
}

/* Refuses CONNECT for a reason that only MQTT has, and that code_of() therefore cannot derive from a status. */
static void refuse_connect(struct mqtt_client *m, enum mqtt_code code)
{
    send_connack(m, code, bytes_of("", 0), false);
    mqtt_refuse_packet(
        m, code == MQTT_BAD_VERSION ? STATUS_BAD_PROTOCOL_VERSION : STATUS_BAD_CONNECT,
        code == MQTT_BAD_VERSION     ? "unknown version of MQTT"
        : code == MQTT_BAD_CLIENT_ID ? "client id is too long, or empty with a session"
                                     : "enhanced authentication is not supported");
}

bool mqtt_connect(struct mqtt_client *m, const struct mqtt_packet *packet)
{
    struct mqtt_connect connect;
    const char *error = mqtt_read_connect(packet, &connect);

    if (error != NULL) {
        mqtt_refuse_packet(m, STATUS_BAD_CONNECT, error);
        return true;
    }
    m->is_v5 = connect.is_v5;
    if (connect.refusal == MQTT_OK &&
        connect.client_id.len > session_view(m->client).control_line_max)
        connect.refusal = MQTT_BAD_CLIENT_ID;
    if (connect.refusal != MQTT_OK) {
        refuse_connect(m, connect.refusal);
        return true;
    }
    if (m->stage == MQTT_AWAITS_CONNECT)
        begin_login(m, &connect);
    if (!log_in(m, &connect) || !note_session(m, &connect) || !mqtt_keep_will(m, &connect))
        return false;
    accept_connect(m, &connect);
    return true;
}
