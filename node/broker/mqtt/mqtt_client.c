#include "node/broker/mqtt/mqtt_client.h"

#include "node/broker/delivery/delivery.h"

void mqtt_refuse_packet(struct mqtt_client *m, enum status st, const char *reason)
{
    struct peer *p = &m->client.peer;

    log_ratelimited(LOG_INFO, "mqtt.bad_packet",
                    "cid=%llu ip=%s port=%u name=\"%.100s\" reason=\"%s\"",
                    (unsigned long long)p->cid, p->ip, p->port, p->kind->name_of(p), reason);
    delivery_flush(p->shard);
    peer_close_in_order(p, st);
}

void mqtt_note_wish(const struct mqtt_client *m, const char *wish)
{
    static _Atomic bool is_logged;
    const struct peer *p = &m->client.peer;

    if (atomic_load(&is_logged) || atomic_exchange(&is_logged, true))
        return;
    log_event(LOG_WARN, "mqtt.at_most_once",
              "cid=%llu ip=%s name=\"%.100s\" asks_for=%s note=\"%s\"", (unsigned long long)p->cid,
              p->ip, p->kind->name_of(p), wish,
              "the node keeps nothing for a device that is away, and delivers at QoS 0; a message "
              "that a device sends again after a reconnect arrives twice");
}
