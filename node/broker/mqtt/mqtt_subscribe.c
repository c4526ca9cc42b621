#include "node/broker/mqtt/mqtt_subscribe.h"

#include "lib/mqtt/mqtt_topics.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/replay.h"
#include "node/broker/output/batch.h"
#include "node/broker/session/client_session.h"
#include "node/broker/session/held_pongs.h"
#include "node/broker/shard/shard.h"

#include <assert.h>
#include <stdlib.h>

/* The extra bytes of a subscription are a uint32_t with its identifier and these flags. The variant of its frames has
 * the same bits, and in its upper half the largest packet that the client takes. */
#define SUBSCRIPTION_ID_BITS ((uint32_t)MQTT_NUMBER_MAX)
#define IS_V5 (UINT32_C(1) << 28)
#define KEEPS_RETAIN_FLAG (UINT32_C(1) << 29)
#define IS_NO_LOCAL (UINT32_C(1) << 30)
#define SKIPS_RETAINED (UINT32_C(1) << 31)

static_assert(MQTT_PUBLISH_HEAD_BYTES_MAX(0) <= FRAME_HEAD_EXTRA, "a frame has room for the head");

/* --- messages --------------------------------------------------------------------------------- */

static uint32_t flags_of(const struct subscription *sub)
{
    uint32_t flags;

    memcpy(&flags, sub->text + subscription_extra(sub), sizeof flags);
    return flags;
}

static enum filter_result filter_subject(const struct options *options,
                                         const struct subscription *sub, struct bytes subject,
                                         uint64_t *steps)
{
    struct bytes pattern = subscription_pattern(sub);
    char text[CONTROL_LINE_BYTES_MAX];
    struct bytes topic;

    (void)options;
    if (bytes_equal(pattern, subject))
        return FILTER_ACCEPTS;
    if (subject.data[0] == '$' && pattern.data[0] != '$') /* MQTT-4.7.2-1 */
        return FILTER_REJECTS;
    *steps += subject.len;
    return subject.len <= sizeof text && mqtt_subject_to_topic(subject, text, &topic)
               ? FILTER_ACCEPTS
               : FILTER_REJECTS;
}

static size_t write_topic(const struct subscription *sub, struct bytes subject, char *out)
{
    struct bytes topic;

    (void)sub;
    return mqtt_subject_to_topic(subject, out, &topic) ? topic.len : 0;
}

static size_t write_head(const struct frame *frame, struct bytes topic, size_t payload_len,
                         char *out)
{
    struct mqtt_delivery delivery = {
        .subscription_id = (uint32_t)frame->variant & SUBSCRIPTION_ID_BITS,
        .is_v5 = (frame->variant & IS_V5) != 0,
        .is_retained =
            frame->is_stored || (frame->is_retained && (frame->variant & KEEPS_RETAIN_FLAG) != 0)};
    size_t len = out == NULL ? mqtt_publish_head_len(delivery, topic.len, payload_len)
                             : mqtt_write_publish_head(out, delivery, topic, payload_len);

    return len + payload_len <= frame->variant >> 32 ? len : 0;
}

static struct frame frame_for(const struct subscription *sub)
{
    uint64_t bytes_max = mqtt_client_of(sub->peer)->packet_bytes_max;

    return (struct frame){.write_head = write_head,
                          .variant =
                              bytes_max << 32 | (flags_of(sub) & ~(IS_NO_LOCAL | SKIPS_RETAINED))};
}

static bool echoes(const struct subscription *sub)
{
    return (flags_of(sub) & IS_NO_LOCAL) == 0;
}

static bool skips_retained(const struct subscription *sub)
{
    return (flags_of(sub) & SKIPS_RETAINED) != 0;
}

const struct message_format mqtt_message_format = {.filter = filter_subject,
                                                   .write_prefix = write_topic,
                                                   .frame = frame_for,
                                                   .echoes = echoes,
                                                   .takes_retained = true,
                                                   .skips_retained = skips_retained};

/* --- one filter ------------------------------------------------------------------------------- */

/* Sets the subscriptions of a filter, with their texts in <room>. Returns their number, or 0 for a bad filter. */
static size_t find_requests(struct bytes filter, struct buffer *room,
                            struct subscription_request requests[2])
{
    struct mqtt_subjects subjects;
    char *text;

    if (filter.len >= UINT16_MAX)
        return 0;
    text = buffer_reserve(room, filter.len + 1 + MQTT_SUBJECT_BYTES_MAX(filter.len));
    if (text == NULL || !mqtt_filter_to_subjects(filter, text + filter.len + 1, &subjects))
        return 0;
    *(char *)mempcpy(text, filter.data, filter.len) = '#';
    requests[0] = (struct subscription_request){.pattern = subjects.subject,
                                                .sid = filter,
                                                .queue = subjects.group,
                                                .extra_bytes = sizeof(uint32_t)};
    requests[1] = requests[0];
    requests[1].pattern = subjects.parent;
    requests[1].sid = bytes_of(text, filter.len + 1);
    return subjects.parent.len > 0 ? 2 : 1;
}

/* Adds the subscription, or changes the one that exists: so no message is missed (MQTT-3.8.4-3). */
static enum status set_subscription(struct client *c, struct subscription_request *request,
                                    const struct mqtt_filter *filter, uint32_t flags)
{
    struct subscription *sub = client_find_subscription(c, request->sid);
    enum status st = STATUS_OK;

    if (sub == NULL) {
        if (request->pattern.len + request->queue.len > c->peer.limits.control_line_max)
            return STATUS_LINE_TOO_LONG;
        request->skips_stored = filter->retain_handling == MQTT_SEND_NO_RETAINED;
        flags |= request->skips_stored ? SKIPS_RETAINED : 0;
        st = client_session_check_subscription(c, request->pattern, request->queue,
                                               client_subscription_count(c));
        if (st == STATUS_OK)
            st = client_add_subscription(c, request);
        if (st != STATUS_OK)
            return st;
        sub = client_find_subscription(c, request->sid);
    } else {
        /* The flag is never added later: a message could then follow its value. */
        if (filter->retain_handling != MQTT_SEND_RETAINED)
            flags |= flags_of(sub) & SKIPS_RETAINED;
        if (flags != flags_of(sub))
            client_touch_subscription(c, sub);
        if (filter->retain_handling == MQTT_SEND_RETAINED)
            st = replay_repeat(c, sub);
    }
    memcpy(sub->text + subscription_extra(sub), &flags, sizeof flags);
    return st;
}

/* "foo/#" needs the permission for "foo.>". Without that for "foo", it is granted without this part. */
static enum mqtt_code add_filter(struct mqtt_client *m, const struct mqtt_filter *filter,
                                 uint32_t id, struct buffer *room)
{
    struct client *c = &m->client;
    struct subscription_request requests[2];
    size_t count = find_requests(filter->text, room, requests);
    uint32_t count_before = client_subscription_count(c);
    uint32_t flags = id | (m->is_v5 ? IS_V5 : 0) | (filter->is_no_local ? IS_NO_LOCAL : 0) |
                     (filter->keeps_retain_flag ? KEEPS_RETAIN_FLAG : 0);
    enum status st = count == 0 ? STATUS_BAD_SUBJECT : set_subscription(c, requests, filter, flags);

    if (filter->qos > 0)
        mqtt_note_wish(m, "qos");
    if (filter->is_no_local)
        c->peer.echo = false; /* from now on, echoes() decides */
    if (st == STATUS_OK && count == 2) {
        st = set_subscription(c, &requests[1], filter, flags);
        st = st == STATUS_DENIED ? STATUS_OK : st;
        if (st != STATUS_OK && client_subscription_count(c) > count_before)
            client_drop_subscription(c, client_find_subscription(c, filter->text));
    }
    if (st == STATUS_OK)
        return MQTT_OK;
    if (st == STATUS_OUT_OF_MEMORY)
        peer_close(&c->peer, st);
    else
        peer_log_refusal(&c->peer, st);
    return st == STATUS_DENIED                   ? MQTT_NOT_AUTHORIZED
           : st == STATUS_TOO_MANY_SUBSCRIPTIONS ? MQTT_QUOTA_EXCEEDED
                                                 : MQTT_BAD_FILTER;
}

/* The answer follows the messages that wait. If these need another step, the client is suspended: then call it again.
 * Returns whether it has found a subscription. */
static bool remove_filter(struct client *c, struct bytes filter, struct buffer *room)
{
    struct subscription_request requests[2];
    size_t count = find_requests(filter, room, requests);
    bool has_found = false;

    for (size_t i = 0; i < count && !c->peer.is_suspended; i++) {
        struct subscription *sub = client_find_subscription(c, requests[i].sid);

        if (sub != NULL)
            client_limit_subscription(c, sub, 0);
        has_found |= sub != NULL;
    }
    return has_found;
}

/* --- a packet --------------------------------------------------------------------------------- */

/* An unfinished SUBSCRIBE or UNSUBSCRIBE. */
struct mqtt_subscribing {
    struct mqtt_filters
        filters; /* those that are left; the input may move, so only their length counts */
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
        peer_close(&m->client.peer, STATUS_OUT_OF_MEMORY);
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

    if (rest.has_options)
        s->codes[s->done] = (uint8_t)add_filter(m, &filter, rest.subscription_id, room);
    else if (remove_filter(&m->client, filter.text, room))
        s->codes[s->done] = MQTT_OK;
    if (!m->client.peer.is_suspended) {
        s->filters = rest;
        s->done++;
    }
}

static void answer_packet(struct mqtt_client *m, struct buffer *out)
{
    const struct mqtt_subscribing *s = m->subscribing;
    struct client *c = &m->client;

    mqtt_put_filter_ack(out, s->filters.has_options ? MQTT_SUBACK : MQTT_UNSUBACK, m->is_v5,
                        s->filters.id, bytes_of((const char *)s->codes, s->done));
    if (s->filters.has_options && held_pongs_confirms(c))
        held_pongs_hold_output(c);
    if (out->has_failed)
        peer_close(&c->peer, STATUS_OUT_OF_MEMORY);
    else
        peer_send(&c->peer, bytes_of(out->data, out->len));
}

bool mqtt_subscribe(struct mqtt_client *m, const struct mqtt_packet *packet)
{
    struct peer *p = &m->client.peer;
    struct mqtt_subscribing *s = m->subscribing != NULL ? m->subscribing : begin_packet(m, packet);
    struct buffer room = {.max = SIZE_MAX / 4};

    if (s == NULL)
        return true;
    m->subscribing = s;
    s->filters.rest = bytes_after(packet->body, packet->body.len - s->filters.rest.len);
    p->active_ns = p->shard->now_ns;
    while (s->filters.count > 0 && !p->is_closing && !p->is_suspended) {
        handle_filter(m, s, &room);
        step_count_operation(p->shard);
        if (p->shard->step.is_over && s->filters.count > 0)
            client_session_yield(&m->client);
    }
    if (s->filters.count == 0 && !p->is_closing)
        answer_packet(m, &room);
    buffer_fini(&room);
    if (s->filters.count > 0 && !p->is_closing)
        return false;
    mqtt_subscribe_end(m);
    return true;
}

void mqtt_subscribe_end(struct mqtt_client *m)
{
    free(m->subscribing);
    m->subscribing = NULL;
}
