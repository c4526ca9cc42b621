/* mqtt_subscribe: SUBSCRIBE and UNSUBSCRIBE, and the PUBLISH packets that subscribers receive.
 *
 * A filter is one subscription, whose sid is the filter. "foo/#" has a second one, to "foo", with the sid "foo/##".
 * "$share/<group>/<filter>" is a member of a queue group. docs/reference/mqtt.md has the rules.
 *
 * Ownership  The client owns the state of an unfinished packet: one byte for each filter.
 * Threads    The client's shard.
 * Limits     A packet with many filters takes several steps (shard/step.h). It stays in the input meanwhile. */
#include "node/protocols/mqtt/mqtt_client.h"

#include "node/protocols/mqtt/mqtt_properties.h"
#include "node/protocols/mqtt/mqtt_topics.h"

#include <assert.h>
#include <stdlib.h>

/* The 32 flag bits that the broker keeps for each subscription. The low 28 are the subscription identifier of MQTT 5,
 * or else the rank (see rank_of()). */
#define SUBSCRIPTION_ID_BITS ((uint32_t)MQTT_NUMBER_MAX)
#define IS_V5 (UINT32_C(1) << 28)
#define KEEPS_RETAIN_FLAG (UINT32_C(1) << 29)
#define IS_NO_LOCAL (UINT32_C(1) << 30)
#define SKIPS_RETAINED (UINT32_C(1) << 31)

static_assert(MQTT_PUBLISH_HEAD_BYTES_MAX(0) + 3 <= FORMAT_HEAD_EXTRA,
              "a frame has room for the head");

/* --- messages --------------------------------------------------------------------------------- */

/* A function touches each page of its stack frame, so the room for long subjects has a function of its own. */
[[gnu::noinline]] static bool long_subject_has_topic(struct bytes subject)
{
    char text[CONTROL_LINE_BYTES_MAX];
    struct bytes topic;

    return subject.len <= sizeof text && mqtt_subject_to_topic(subject, text, &topic);
}

static bool has_topic(struct bytes subject)
{
    char text[1024];
    struct bytes topic;

    return subject.len <= sizeof text ? mqtt_subject_to_topic(subject, text, &topic)
                                      : long_subject_has_topic(subject);
}

/* Decides whether a subscription gets a subject that its pattern matches. The subject must have a valid topic, and a
 * filter that begins with a wildcard gets no topic that begins with '$'. */
static enum filter_result filter_subject(const struct options *options,
                                         const struct subscription *sub, struct bytes subject,
                                         uint64_t *steps)
{
    struct bytes pattern = subscription_view(sub).pattern;

    (void)options;
    if (bytes_equal(pattern, subject))
        return FILTER_ACCEPTS;
    if (subject.data[0] == '$' && pattern.data[0] != '$') /* MQTT-4.7.2-1 */
        return FILTER_REJECTS;
    *steps += subject.len;
    return has_topic(subject) ? FILTER_ACCEPTS : FILTER_REJECTS;
}

static size_t write_topic(const struct subscription *sub, struct bytes subject, char *out)
{
    struct bytes topic;

    (void)sub;
    return mqtt_subject_to_topic(subject, out, &topic) ? topic.len : 0;
}

/* Writes a PUBLISH up to its payload, or only measures that if <out> is NULL. Returns 0 if the packet is too large for
 * the device. */
static size_t write_head(const struct outgoing *message, struct bytes topic, size_t payload_len,
                         char *out)
{
    struct mqtt_delivery delivery = {
        .subscription_id = (uint32_t)message->variant & SUBSCRIPTION_ID_BITS,
        .is_v5 = (message->variant & IS_V5) != 0,
        .is_retained = message->is_stored ||
                       (message->is_retained && (message->variant & KEEPS_RETAIN_FLAG) != 0)};
    size_t len;

    if (delivery.is_v5 && message->reply.len + message->headers.len > 0)
        delivery.properties_len =
            (uint32_t)mqtt_properties_write(message->reply, message->headers, NULL);
    len = out == NULL ? mqtt_publish_head_len(delivery, topic.len, payload_len)
                      : mqtt_write_publish_head(out, delivery, topic, payload_len);
    if (delivery.properties_len > 0 && out != NULL && len > 0)
        mqtt_properties_write(message->reply, message->headers,
                              out + len - delivery.properties_len);
    return len + payload_len <= message->variant >> 32 ? len : 0;
}

/* If filters such as "a/+" and "a/#" overlap, an MQTT 3 device gets only one copy, since it could not tell copies
 * apart. The broker delivers to the subscription with the lowest rank, which is the oldest. In MQTT 5 the rank is 0,
 * which means a copy for each filter. */
static uint32_t rank_of(const struct subscription *sub)
{
    uint32_t flags = subscription_flags(sub);

    return (flags & IS_V5) != 0 ? 0 : flags & SUBSCRIPTION_ID_BITS;
}

/* The broker renders a message once for all subscriptions with the same variant. So the variant has all that
 * write_head() depends on: some of the flags, and in its upper half the largest packet that the device accepts. */
static uint64_t variant_of(const struct subscription *sub)
{
    const struct mqtt_client *m = client_state(subscription_view(sub).client);
    uint64_t bytes_max = m->packet_bytes_max;

    return bytes_max << 32 |
           (subscription_flags(sub) & ~(rank_of(sub) | IS_NO_LOCAL | SKIPS_RETAINED));
}

static bool echoes(const struct subscription *sub)
{
    return (subscription_flags(sub) & IS_NO_LOCAL) == 0;
}

static bool skips_retained(const struct subscription *sub)
{
    return (subscription_flags(sub) & SKIPS_RETAINED) != 0;
}

const struct message_format mqtt_message_format = {.filter = filter_subject,
                                                   .write_prefix = write_topic,
                                                   .write_head = write_head,
                                                   .variant = variant_of,
                                                   .echoes = echoes,
                                                   .rank = rank_of,
                                                   .skips_retained = skips_retained};

/* --- one filter ------------------------------------------------------------------------------- */

/* Sets the subscriptions of a filter, with their texts in <room>. Returns their number, or 0 for a bad filter. */
static size_t find_requests(struct bytes filter, struct buffer *room,
                            struct subscribing requests[2])
{
    struct mqtt_subjects subjects;
    char *text;

    if (filter.len >= UINT16_MAX)
        return 0;
    text = buffer_reserve(room, filter.len + 1 + MQTT_SUBJECT_BYTES_MAX(filter.len));
    if (text == NULL || !mqtt_filter_to_subjects(filter, text + filter.len + 1, &subjects))
        return 0;
    *(char *)mempcpy(text, filter.data, filter.len) = '#';
    requests[0] =
        (struct subscribing){.pattern = subjects.subject, .sid = filter, .queue = subjects.group};
    requests[1] = requests[0];
    requests[1].is_optional = true;
    requests[1].pattern = subjects.parent;
    requests[1].sid = bytes_of(text, filter.len + 1);
    return subjects.parent.len > 0 ? 2 : 1;
}

/* Adds the subscription, or changes the one that exists: so no message is missed (MQTT-3.8.4-3). */
static enum status set_subscription(struct client *c, struct subscribing *request,
                                    const struct mqtt_filter *filter, uint32_t flags)
{
    struct subscription *sub = client_find_subscription(c, request->sid);
    struct mqtt_client *m = client_state(c);

    if (!m->is_v5)
        flags |= sub != NULL ? rank_of(sub) : 1 + m->ranks_given++ % SUBSCRIPTION_ID_BITS;
    request->flags = flags;
    request->may_skip_echo = filter->is_no_local;
    request->skips_stored = sub == NULL ? filter->retain_handling == MQTT_SEND_NO_RETAINED
                                        : filter->retain_handling != MQTT_SEND_RETAINED;
    /* SKIPS_RETAINED means that the subscription has never wanted retained messages, so it is never added to an
     * existing one. Otherwise a message could arrive live after its stored copy. */
    if (request->skips_stored && (sub == NULL || (subscription_flags(sub) & SKIPS_RETAINED) != 0))
        request->flags |= SKIPS_RETAINED;
    return client_subscribe(c, request);
}

/* Subscribes to a filter, and returns its code for SUBACK. "foo/#" needs the permission for "foo.>". If only "foo" is
 * denied, the filter is granted without that subject. */
static enum mqtt_code add_filter(struct mqtt_client *m, const struct mqtt_filter *filter,
                                 uint32_t id, struct buffer *room)
{
    struct client *c = m->client;
    struct subscribing requests[2];
    size_t count = find_requests(filter->text, room, requests);
    uint32_t count_before = session_view(c).subscription_count;
    uint32_t flags = id | (m->is_v5 ? IS_V5 : 0) | (filter->is_no_local ? IS_NO_LOCAL : 0) |
                     (filter->keeps_retain_flag ? KEEPS_RETAIN_FLAG : 0);
    enum status st = count == 0 ? STATUS_BAD_SUBJECT : set_subscription(c, requests, filter, flags);

    if (count == 0)
        client_note_refused_subscription(c, filter->text, st);
    if (st == STATUS_OK && count == 2) {
        st = set_subscription(c, &requests[1], filter, flags);
        st = st == STATUS_DENIED ? STATUS_OK : st;
        if (st != STATUS_OK && session_view(c).subscription_count > count_before)
            client_unsubscribe(c, client_find_subscription(c, filter->text));
    }
    if (st == STATUS_OK)
        return MQTT_OK;
    return st == STATUS_DENIED                   ? MQTT_NOT_AUTHORIZED
           : st == STATUS_TOO_MANY_SUBSCRIPTIONS ? MQTT_QUOTA_EXCEEDED
                                                 : MQTT_BAD_FILTER;
}

/* Ends the subscriptions of a filter, and sets *code if it finds one. Their queued messages must precede UNSUBACK.
 * Returns false if sending those needs another step: then call it again. */
static bool remove_filter(struct client *c, struct bytes filter, struct buffer *room, uint8_t *code)
{
    struct subscribing requests[2];
    size_t count = find_requests(filter, room, requests);

    for (size_t i = 0; i < count; i++) {
        struct subscription *sub = client_find_subscription(c, requests[i].sid);

        if (sub == NULL)
            continue;
        *code = MQTT_OK;
        if (!client_unsubscribe(c, sub))
            return false;
    }
    return true;
}

/* --- a packet --------------------------------------------------------------------------------- */

/* An unfinished SUBSCRIBE or UNSUBSCRIBE. */
struct mqtt_subscribing {
    /* The filters that are left. The input buffer may move between two calls, so mqtt_subscribe() finds them again
     * by their length. */
    struct mqtt_filters filters;
    uint32_t done;
    uint8_t codes[]; /* one for each filter */
};

static struct mqtt_subscribing *begin_packet(struct mqtt_client *m,
                                             const struct mqtt_packet *packet)
{
    struct mqtt_filters filters;
    const char *error = mqtt_read_filters(packet, m->is_v5, &filters);
    struct mqtt_subscribing *s = error != NULL ? NULL : malloc(sizeof *s + filters.count);

    if (error != NULL) {
        mqtt_refuse_packet(m, STATUS_BAD_ARGUMENTS, error);
    } else if (s == NULL) {
        client_close(m->client, STATUS_OUT_OF_MEMORY);
    } else {
        *s = (struct mqtt_subscribing){.filters = filters};
        memset(s->codes, MQTT_NO_SUBSCRIPTION, filters.count);
    }
    return s;
}

static void handle_filter(struct mqtt_client *m, struct mqtt_subscribing *s, struct buffer *room)
{
    struct mqtt_filters rest = s->filters;
    struct mqtt_filter filter = mqtt_take_filter(&rest);

    if (filter.qos > 0 &&
        !client_note_unsupported(m->client, bytes_of_str("qos"), MOSTLY_HARMLESS,
                                 "The node grants QoS 0, and never sends a message again"))
        return;
    if (m->is_bridge) {
        filter.is_no_local = !bytes_start_with(filter.text, bytes_of_str("$share/"));
        filter.keeps_retain_flag = true;
    }
    if (rest.has_options)
        s->codes[s->done] = (uint8_t)add_filter(m, &filter, rest.subscription_id, room);
    else if (!remove_filter(m->client, filter.text, room, &s->codes[s->done]))
        return;
    s->filters = rest;
    s->done++;
}

static void answer_packet(struct mqtt_client *m, struct buffer *out)
{
    const struct mqtt_subscribing *s = m->subscribing;
    struct client *c = m->client;

    mqtt_put_filter_ack(out, s->filters.has_options ? MQTT_SUBACK : MQTT_UNSUBACK, m->is_v5,
                        s->filters.id, bytes_of((const char *)s->codes, s->done));
    if (out->has_failed)
        client_close(c, STATUS_OUT_OF_MEMORY);
    else
        client_send(c, bytes_of(out->data, out->len));
}

bool mqtt_subscribe(struct mqtt_client *m, const struct mqtt_packet *packet)
{
    struct mqtt_subscribing *s = m->subscribing != NULL ? m->subscribing : begin_packet(m, packet);
    struct buffer room = {.max = SIZE_MAX / 4};

    if (s == NULL)
        return true;
    m->subscribing = s;
    s->filters.rest = bytes_after(packet->body, packet->body.len - s->filters.rest.len);
    do {
        handle_filter(m, s, &room);
        client_begin_operation(m->client);
    } while (s->filters.count > 0 && client_goes_on(m->client));
    if (s->filters.count == 0)
        answer_packet(m, &room);
    buffer_fini(&room);
    if (s->filters.count > 0)
        return false;
    mqtt_subscribe_end(m);
    return true;
}

void mqtt_subscribe_end(struct mqtt_client *m)
{
    free(m->subscribing);
    m->subscribing = NULL;
}
