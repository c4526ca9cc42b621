/* mqtt_will: keeps the will of an MQTT client, and decides whether and when to publish it.
 *
 * A will is published when its connection ends, except that it waits
 *   - for the delay that its device has asked for,
 *   - for RETURN_NS at a node that drains, since the device will come back at another node. This applies only to a
 *     retained will: any other could follow the new "online" of a device that returns with another id,
 *   - until RETURN_NS after the node has hung, since the device may have done so already,
 *   - while its end user is throttled for more than THROTTLE_LEAD_NS,
 *   - while it could overtake the device's last messages (client_await_order()).
 * Meanwhile the closed client lingers (client_linger()), and keeps its client id. If the same user claims that id again
 * at any node (client_ids.h), the device is back, and the will is dropped.
 *
 * A device may also return with another id. Suppose that it loses node A, connects to node B, and retains "online".
 * Only then does A publish the will "offline", which must not replace the newer status. So the will is backdated to the
 * time when the device may have left (<alive_ns>), and the store keeps the newer message.
 *
 * Threads    The client's shard. The home shard notices that the node has hung.
 * Memory     A will counts like the client's subscriptions. Delayed wills share DELAYED_BYTES_MAX. Once a user's wills
 *            take as much as is still free, its further wills get no delay. That leaves room for other users. */
#include "node/protocols/mqtt/mqtt_client.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/base/minmax.h"
#include "node/auth/tokens.h"
#include "node/broker/api/history.h"
#include "node/config/last_value_option.h"
#include "node/protocols/mqtt/mqtt_topics.h"

#include <stdlib.h>

/* The time that a device gets to reconnect to another node. */
#define RETURN_NS (5 * CLOCK_NS_PER_SEC)
/* The interval of the home shard's heartbeat. The node has hung if a beat is more than one interval late. */
#define PULSE_NS CLOCK_NS_PER_SEC
/* How often a delayed will checks whether the node is shutting down. */
#define CHECK_INTERVAL_NS CLOCK_NS_PER_SEC
#define DELAYED_BYTES_MAX ((size_t)64 << 20)
/* A will ignores this much of its end user's throttle, so that the user's later messages cannot overtake it. */
#define THROTTLE_LEAD_NS (2 * CHECK_INTERVAL_NS)
/* A node that stops publishes the wills of all connections of an end user at once. */
#define END_USER_WILL_BYTES_MAX 1024
#define PROBLEM_NS (60 * CLOCK_NS_PER_SEC)

struct mqtt_will {
    struct deadline deadline; /* first */
    struct mqtt_will *next, **back;
    struct client *client;
    struct order_wait order;
    uint64_t alive_ns; /* the last time at which the device is known to have used this connection */
    uint64_t ended_ns;
    uint32_t delayed_bytes; /* while it waits: its memory, and that of its lingering client */
    uint32_t delay_s;
    uint32_t properties_len;
    uint16_t topic_len;
    uint16_t payload_len;
    bool is_retained;
    bool has_status;        /* the device has retained a message on the same topic */
    bool is_caused_by_node; /* the connection has ended in a drain, or after a hang */
    bool is_moved;          /* the node has closed it so that the device uses another node */
    char text[];            /* the topic, the payload, and the properties */
};

static struct mqtt_node *node_of(const struct shard *shard)
{
    return module_state(shard, mqtt_slot);
}

static size_t will_bytes(const struct mqtt_will *will)
{
    return sizeof *will + will->topic_len + will->payload_len + will->properties_len;
}

/* --- while the device is connected ------------------------------------------------------------ */

/* Returns now, or the beginning of a hang that has just ended. */
static uint64_t earliest_send_ns(const struct mqtt_client *m)
{
    struct shard *shard = client_view(m->client).shard;

    return shard_view(shard).now_ns - mqtt_input_age_ns(shard);
}

bool mqtt_keep_will(struct mqtt_client *m, const struct mqtt_connect *connect)
{
    const struct user *user = client_view(m->client).user;
    struct mqtt_publish message = {.topic = connect->will_topic,
                                   .payload = connect->will_payload,
                                   .properties = connect->will_properties};
    struct mqtt_will will = {.client = m->client,
                             .delay_s = connect->will_delay_s,
                             .properties_len = (uint32_t)message.properties.len,
                             .topic_len = (uint16_t)message.topic.len,
                             .payload_len = (uint16_t)message.payload.len,
                             .is_retained = connect->is_will_retained};

    if (message.topic.data == NULL)
        return true;
    if (user != NULL && user->is_end_user &&
        message.payload.len + message.properties.len > END_USER_WILL_BYTES_MAX) {
        mqtt_refuse_packet(m, STATUS_PAYLOAD_TOO_LARGE, "an end user's will is larger than 1 KiB");
        return false;
    }
    if (!mqtt_publish_will(m, &message, PUBLISH_LATER))
        return false;
    /* As in mosquitto, the delay also holds for a device that asks for no session. */
    if (connect->session_expiry_s > 0 && connect->session_expiry_s < will.delay_s)
        will.delay_s = connect->session_expiry_s;
    m->will = malloc(will_bytes(&will));
    if (m->will == NULL) {
        client_close(m->client, STATUS_OUT_OF_MEMORY);
        return false;
    }
    *m->will = will;
    memcpy(m->will->text, message.topic.data, will.topic_len);
    memcpy(m->will->text + will.topic_len, message.payload.data, will.payload_len);
    memcpy(m->will->text + will.topic_len + will.payload_len, message.properties.data,
           will.properties_len);
    client_charge(m->client, (int64_t)will_bytes(&will));
    m->will->alive_ns = earliest_send_ns(m);
    return true;
}

/* On a connection that was accepted after a hang, only CONNECT and the packets that came with it can be old. */
void mqtt_will_note_input(struct mqtt_client *m)
{
    uint64_t sent_ns = earliest_send_ns(m);
    bool is_new = session_view(m->client).connected_ns > sent_ns + PULSE_NS;

    m->will->alive_ns = is_new ? shard_view(client_view(m->client).shard).now_ns : sent_ns;
}

void mqtt_will_note_retained(struct mqtt_client *m, struct bytes topic)
{
    struct shard *shard = client_view(m->client).shard;
    uint64_t age_ns = mqtt_input_age_ns(shard);
    uint64_t sent_ns = shard_view(shard).now_ns - age_ns;
    bool is_status =
        m->will != NULL && bytes_equal(topic, bytes_of(m->will->text, m->will->topic_len));
    /* The hang has begun at most one pulse after <sent_ns>. */
    bool is_old_connection = session_view(m->client).connected_ns <= sent_ns + PULSE_NS;

    if (is_status)
        m->will->has_status = true;
    if (age_ns > 0 && (is_old_connection || (is_status && m->will->alive_ns <= sent_ns + PULSE_NS)))
        client_backdate(m->client, sent_ns);
}

void mqtt_drop_will(struct mqtt_client *m)
{
    if (m->will == NULL)
        return;
    client_cancel_order_wait(m->client, &m->will->order);
    client_charge(m->client, -(int64_t)will_bytes(m->will));
    free(m->will);
    m->will = NULL;
}

/* --- noticing that the node has hung ---------------------------------------------------------- */

/* Detects a hang by the overdue heartbeat, and returns until when wills must wait because of the last hang. All shards
 * check this, because after a hang any of them may run before the home shard. */
static uint64_t unsure_until_ns(struct mqtt_node *node, uint64_t now_ns)
{
    uint64_t pulse_ns = node->pulse_ns;

    if (pulse_ns != 0 && now_ns > pulse_ns + PULSE_NS) {
        node->hung_since_ns = pulse_ns - PULSE_NS;
        node->unsure_until_ns = now_ns + RETURN_NS;
    }
    return node->unsure_until_ns;
}

uint64_t mqtt_input_age_ns(struct shard *shard)
{
    uint64_t now_ns = shard_view(shard).now_ns;
    bool has_just_woken = now_ns + RETURN_NS - PULSE_NS < unsure_until_ns(node_of(shard), now_ns);

    return has_just_woken ? now_ns - min_of(now_ns, node_of(shard)->hung_since_ns) : 0;
}

void mqtt_wills_turn_end(struct shard *home)
{
    struct mqtt_node *node = node_of(home);
    struct shard_view view;

    if (!node->has_port)
        return;
    view = shard_view(home);
    if (view.now_ns < node->pulse_ns)
        return;
    unsure_until_ns(node, view.now_ns);
    node->pulse_ns = view.has_routes ? view.now_ns + PULSE_NS : 0;
}

uint64_t mqtt_wills_due_ns(const struct shard *shard, bool is_home)
{
    return is_home && node_of(shard)->pulse_ns != 0 ? node_of(shard)->pulse_ns : UINT64_MAX;
}

/* --- after the connection --------------------------------------------------------------------- */

/* Returns true, and sets the timer, if the will must wait longer. Returns false if its time has come, the node stops,
 * another connection has taken the id, or memory runs out. Without a client id, only a retained will waits for the
 * device, because only a new status can show that it is back. */
static bool keep_waiting(struct mqtt_client *m)
{
    struct shard *shard = client_view(m->client).shard;
    struct shard_view view = shard_view(shard);
    struct mqtt_will *will = m->will;
    bool is_about_to_exit = view.is_lame_duck && !view.has_clients;
    bool is_throttled = client_end_user_wait_ns(m->client) > THROTTLE_LEAD_NS;
    uint64_t delay_ns = will->delay_s * CLOCK_NS_PER_SEC;
    uint64_t wait_ns = is_about_to_exit ? 0 : delay_ns;
    uint64_t due_ns;

    if (will->order.answers > 0 && !node_of(shard)->is_stopping)
        return timers_set(view.timers, &will->deadline.timer, view.now_ns + CHECK_INTERVAL_NS);
    if ((view.is_leaving || will->is_moved) && view.has_routes)
        wait_ns = max_of(wait_ns, will->is_retained ? RETURN_NS : min_of(delay_ns, RETURN_NS));
    due_ns = max_of(will->ended_ns + wait_ns, unsure_until_ns(node_of(shard), view.now_ns));
    due_ns = min_of(due_ns, session_view(m->client).expires_ns);
    if (is_throttled)
        due_ns = max_of(due_ns, view.now_ns + CHECK_INTERVAL_NS);
    if (view.release_by_ns != 0)
        due_ns = min_of(due_ns, view.release_by_ns);
    return due_ns > view.now_ns && !node_of(shard)->is_stopping &&
           (m->claim.owner == NULL ? will->is_retained || is_throttled
                                   : client_ids_is_newest(m->client, &m->claim)) &&
           timers_set(view.timers, &will->deadline.timer,
                      min_of(due_ns, view.now_ns + CHECK_INTERVAL_NS));
}

/* If the node has driven a device away, a new status shows that the device is back, whatever its id. In other cases the
 * will is still delivered, since several devices may share its topic. */
static bool has_new_status(const struct mqtt_will *will)
{
    char room[MQTT_SUBJECT_BYTES_MAX(LAST_VALUE_SUBJECT_MAX)];
    struct bytes subject;

    return will->is_caused_by_node && will->is_retained &&
           will->topic_len <= LAST_VALUE_SUBJECT_MAX &&
           mqtt_topic_to_subject(bytes_of(will->text, will->topic_len), room, &subject) &&
           client_is_overtaken(will->client, subject, will->alive_ns);
}

/* Gives up the client id, and publishes the will unless its device is back. */
static void settle_will(struct client *c)
{
    struct mqtt_client *m = client_state(c);
    const struct mqtt_will *will = m->will;

    if (!client_ids_release(c, &m->claim) && will != NULL && !has_new_status(will)) {
        const char *payload = will->text + will->topic_len;
        struct mqtt_publish message = {
            .topic = bytes_of(will->text, will->topic_len),
            .payload = bytes_of(payload, will->payload_len),
            .properties = bytes_of(payload + will->payload_len, will->properties_len),
            .is_retained = will->is_retained};

        client_backdate(c, will->alive_ns);
        mqtt_publish_will(m, &message, 0);
        client_backdate(c, 0);
    }
    mqtt_drop_will(m);
}

static _Atomic size_t *share_of(const struct mqtt_client *m)
{
    struct client_view client = client_view(m->client);
    uint64_t hash = bytes_digest(bytes_of_str(account_view(client.account).name), m->claim.user);

    return &node_of(client.shard)->share_bytes[hash % MQTT_WILL_SHARES];
}

static void end_wait(struct mqtt_will *will, bool publishes)
{
    struct client *c = will->client;
    struct shard *shard = client_view(c).shard;
    struct mqtt_node *node = node_of(shard);

    account_lock_write(&node->ids.lock);
    LIST_REMOVE(will);
    account_lock_write_end(&node->ids.lock);
    timers_cancel(shard_view(shard).timers, &will->deadline.timer);
    *share_of(client_state(c)) -= will->delayed_bytes;
    node->delayed_bytes -= will->delayed_bytes;
    /* Closing the connection has refunded all its charges, but mqtt_drop_will() refunds the will again. */
    client_charge(c, (int64_t)will_bytes(will));
    if (!publishes)
        mqtt_drop_will(client_state(c));
    client_end_lingering(c, settle_will);
}

static void on_will_timer(struct deadline *deadline, uint64_t now_ns)
{
    struct mqtt_will *will = (struct mqtt_will *)deadline;

    (void)now_ns;
    if (!keep_waiting(client_state(will->client)))
        end_wait(will, true);
}

/* False if the will does not wait. */
static bool begin_wait(struct mqtt_client *m, struct shard *shard)
{
    struct mqtt_node *node = node_of(shard);
    struct mqtt_will *will = m->will;
    bool is_full = node->delayed_bytes + *share_of(m) >= DELAYED_BYTES_MAX;

    if (will->delay_s > 0 && (is_full || !tokens_may_delay_will(client_view(m->client).user))) {
        log_ratelimited(LOG_WARN, "mqtt.will_not_delayed",
                        "account=\"%s\" name=\"%.100s\" reason=\"too many pending wills\"",
                        account_view(client_view(m->client).account).name,
                        session_view(m->client).name);
        will->delay_s = 0;
        if (is_full)
            node->full_until_ns = shard_view(shard).now_ns + PROBLEM_NS;
    }
    will->deadline.act = on_will_timer;
    if (!keep_waiting(m))
        return false;
    account_lock_write(&node->ids.lock);
    LIST_ADD(&node->delayed_wills, will);
    m->claim.will_timer = &will->deadline.timer;
    account_lock_write_end(&node->ids.lock);
    will->delayed_bytes = (uint32_t)(will_bytes(will) + client_linger(m->client));
    *share_of(m) += will->delayed_bytes;
    node->delayed_bytes += will->delayed_bytes;
    return true;
}

/* Records the end of the connection, and chooses the time to which the will is backdated:
 * - After a keep-alive timeout, it is the last input, since the device may have left long ago. This only applies to a
 *   device that retains its own status. A backend would write "online" after that input, and the will must replace it.
 * - After a hang, it is the beginning of the hang, or the last input if that is later.
 * - Otherwise it is now. */
static void note_end(struct mqtt_will *will, struct shard *shard, enum status why)
{
    struct shard_view view = shard_view(shard);
    bool has_hung = view.now_ns < unsure_until_ns(node_of(shard), view.now_ns);

    will->ended_ns = view.now_ns;
    will->is_moved = why == STATUS_MOVED;
    will->is_caused_by_node = has_hung || view.is_leaving || will->is_moved;
    if (why != STATUS_STALE || !will->has_status)
        will->alive_ns =
            has_hung ? max_of(will->alive_ns, node_of(shard)->hung_since_ns) : view.now_ns;
}

void mqtt_will_end(struct client *c, enum status why)
{
    struct mqtt_client *m = client_state(c);
    struct shard *shard = client_view(c).shard;
    struct shard_view view = shard_view(shard);
    /* A node that stops without lame duck mode drops its wills, except for retained ones. Other nodes, hubs and leaf
     * nodes would otherwise retain "online" for a device that never returns. */
    bool ends_status = m->will != NULL && m->will->is_retained;
    bool closes_all = why == STATUS_SHUTDOWN && !view.is_lame_duck;

    if (why == STATUS_OK || (closes_all && !ends_status))
        mqtt_drop_will(m);
    if (m->will != NULL)
        note_end(m->will, shard, why);
    if (m->will != NULL && !closes_all)
        client_await_order(c, &m->will->order, &m->will->deadline.timer);
    if (m->will == NULL || !begin_wait(m, shard))
        settle_will(c);
}

/* Always reports that it is done, because the broker itself waits for lingering clients. */
bool mqtt_wills_drain(struct shard *home, enum drain_stage stage)
{
    if (stage == DRAIN_NODE)
        node_of(home)->is_stopping = true;
    return true;
}

void mqtt_wills_stop(struct shard *home)
{
    node_of(home)->is_stopping = true;
    while (node_of(home)->delayed_wills != NULL)
        end_wait(node_of(home)->delayed_wills, false);
}

const char *mqtt_wills_problem(const struct shard *home)
{
    if (shard_view((struct shard *)home).now_ns >= node_of(home)->full_until_ns)
        return NULL;
    return "Too many MQTT wills are pending, so the node publishes further ones at once. The log "
           "names the devices in mqtt.will_not_delayed. Give them a shorter will delay and client "
           "ids that do not change, or add nodes.";
}
