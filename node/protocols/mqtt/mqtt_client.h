/* mqtt_client: the state of an MQTT client, and the functions that handle its packets. README.md defines the terms.
 *
 * Its client id is also its name, so the log, monitoring and traces show it.
 *
 * Ownership  The broker keeps it as the state of the client.
 * Threads    The client's shard. <is_v5> and <packet_bytes_max> do not change after CONNECT, so any shard may read them
 *            through a subscription. */
#ifndef NATTER_NODE_PROTOCOLS_MQTT_MQTT_CLIENT_H
#define NATTER_NODE_PROTOCOLS_MQTT_MQTT_CLIENT_H

#include "node/broker/api/protocol.h"
#include "node/protocols/mqtt/client_ids.h"
#include "node/protocols/mqtt/mqtt_packets.h"

struct mqtt_subscribing;
struct mqtt_will;

enum __attribute__((packed)) mqtt_stage {
    MQTT_AWAITS_CONNECT,
    MQTT_LOGS_IN,
    MQTT_HAS_LOGGED_IN,
    MQTT_IS_CONNECTED
};

struct mqtt_client {
    struct client *client;  /* NULL before its first input */
    struct mqtt_will *will; /* or NULL */
    struct client_id_claim claim;
    struct buffer *delayed_acks; /* see mqtt_send_delayed_acks(); or NULL */
    /* The packet ids of QoS 2 that await PUBREL. Most devices have only one at a time, and need no bitmap. */
    uint8_t *unreleased_bits;
    uint16_t unreleased_id; /* 0: none */
    uint16_t keep_alive_s;  /* 0: none */
    uint32_t ranks_given;   /* numbers its subscriptions: see rank_of() in mqtt_subscribe.c */
    struct mqtt_subscribing *subscribing; /* an unfinished (UN)SUBSCRIBE, or NULL */
    uint32_t packet_bytes_max; /* the largest packet that it accepts; UINT32_MAX: no limit */
    bool knows_id;  /* it has chosen its client id, or learns the assigned one by MQTT 5 */
    bool is_bridge; /* its filters have "no local" and "retain as published" */
    /* Of a PUBLISH that is too large: the bytes that are still to come, and what its acknowledgement needs. */
    uint32_t skipped_bytes;
    uint16_t skipped_id;
    uint8_t skipped_qos;
    enum mqtt_stage stage;
    bool is_v5;
    bool has_unanswered;  /* a message was lost: close it after the <delayed_acks> */
    bool has_new_filters; /* since its last PUBLISH */
    uint8_t replay_waits; /* see await_retained() in mqtt_publish.c */
};

/* Delivers the current batch, closes the client with <st> for a packet that it must not send, and logs the <reason>. */
void mqtt_refuse_packet(struct mqtt_client *m, enum status st, const char *reason);

/* --- mqtt_session.c --------------------------------------------------------------------------- */

/* The largest packet that the node reads after CONNECT. CONNACK names it, so that a payload of max_payload still
 * fits together with its topic. */
uint32_t mqtt_packet_bytes_max(const struct mqtt_client *m);

/* See struct protocol. */
size_t mqtt_input(struct client *c, struct bytes in);
void mqtt_resumed(struct client *c);
size_t mqtt_need(const struct client *c, struct bytes rest);
bool mqtt_may_have_message(struct bytes rest);
uint64_t mqtt_silence_ns(const struct client *c);
void mqtt_end(struct client *c, enum status why);

/* --- mqtt_connect.c --------------------------------------------------------------------------- */

/* Handles the first CONNECT. False if the client closes or waits: pass the packet again when it resumes. */
bool mqtt_connect(struct mqtt_client *m, const struct mqtt_packet *packet);

/* The send_error() of struct protocol: CONNACK for a refused client, and DISCONNECT in MQTT 5. */
void mqtt_send_error(struct client *c, enum status st);

/* --- mqtt_publish.c --------------------------------------------------------------------------- */

/* Handles PUBLISH, in the current batch if it can. False if the client closes, or waits and needs it again. */
bool mqtt_publish(struct mqtt_client *m, const struct mqtt_packet *packet);

/* Begins to skip a PUBLISH that is too large, and counts it. Does nothing until its packet id has arrived. */
void mqtt_begin_skipping(struct mqtt_client *m, const struct mqtt_packet *packet);

/* Returns how many of the next <len> bytes belong to that packet. Refuses it after the last one. */
size_t mqtt_skip(struct mqtt_client *m, size_t len);

/* The acknowledgement of a retained message waits until the other nodes have that message. Later acknowledgements wait
 * behind it [MQTT-4.6.0-2]. This sends them all, or returns false: the client then sleeps, and must call it again. */
bool mqtt_send_delayed_acks(struct mqtt_client *m);

/* Frees these acknowledgements, if there are any. */
void mqtt_drop_delayed_acks(struct mqtt_client *m);

/* Handles PUBREL. */
void mqtt_release(struct mqtt_client *m, uint16_t id);

/* Publishes a will, or only checks it with PUBLISH_LATER. False if the client closes or waits. */
bool mqtt_publish_will(struct mqtt_client *m, const struct mqtt_publish *will, unsigned flags);

/* --- mqtt_will.c ------------------------------------------------------------------------------ */

/* Checks and keeps the will of a client that has just logged in, if it has one. False if it closes or waits. */
bool mqtt_keep_will(struct mqtt_client *m, const struct mqtt_connect *connect);

/* Call it before each input of a client that has a will. */
void mqtt_will_note_input(struct mqtt_client *m);

/* Call it before publishing a retained message, and call client_backdate() with 0 afterwards. A message that has lain
 * unread while the node hung is backdated if it is a status, or if its connection is older than the hang. Then it
 * cannot replace a newer message that the device has published through another node. */
void mqtt_will_note_retained(struct mqtt_client *m, struct bytes topic);

/* Forgets the will, if there is one. */
void mqtt_drop_will(struct mqtt_client *m);

/* Call it in end(). Publishes or drops the will and gives up the client id, now or later. */
void mqtt_will_end(struct client *c, enum status why);

/* In the first second after the node has hung: how long input may have waited. Otherwise 0. */
uint64_t mqtt_input_age_ns(struct shard *shard);

#define MQTT_WILL_SHARES 1024

/* The state of the module. */
struct mqtt_node {
    struct client_ids ids;           /* first; its lock also guards <delayed_wills> */
    struct mqtt_will *delayed_wills; /* the wills that wait, on all shards */
    _Atomic size_t delayed_bytes;
    /* The part of <delayed_bytes> that each user has, indexed by a hash of the account and the user. */
    _Atomic size_t share_bytes[MQTT_WILL_SHARES];
    /* Until then, monitoring reports that a will was published early for lack of memory. */
    _Atomic uint64_t full_until_ns;
    /* When the home shard's next heartbeat is due. 0: there is none, since the node has no routes or no MQTT port. */
    _Atomic uint64_t pulse_ns;
    /* The node has hung, and until this time it may not know all claims of other nodes. */
    _Atomic uint64_t unsure_until_ns;
    _Atomic uint64_t hung_since_ns; /* when the hang began */
    _Atomic bool is_stopping;
    bool has_port;
};

/* See struct module. */
void mqtt_wills_turn_end(struct shard *home);
uint64_t mqtt_wills_due_ns(const struct shard *shard, bool is_home);
bool mqtt_wills_drain(struct shard *home, enum drain_stage stage);
void mqtt_wills_stop(struct shard *home);
const char *mqtt_wills_problem(const struct shard *home);

/* --- mqtt_subscribe.c ------------------------------------------------------------------------- */

extern const struct message_format mqtt_message_format;

/* Handles a SUBSCRIBE or UNSUBSCRIBE, and answers it. No batch may be pending. May close the client. Returns false if
 * the client waits: call it again with the same packet when the client is resumed. */
bool mqtt_subscribe(struct mqtt_client *m, const struct mqtt_packet *packet);

/* Frees the state of an unfinished packet, if there is one. */
void mqtt_subscribe_end(struct mqtt_client *m);

#endif
