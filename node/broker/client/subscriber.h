/* subscriber: the one way in which a client's subscription gets messages.
 *
 *     subscriber_set_form() --> batch_render() --> subscriber_append() --> subscriber_note_delivered()
 *
 * A live batch takes the first two steps once for each group of its plan. Messages that wait (waiting.h) pause before
 * the third. subscriber_send() takes the first three for a stored message, a kept one, or a job.
 *
 * A *form* (output/batch.h) describes the text that a subscriber gets. For NATS, that is the *prefix* "MSG subject sid
 * ", followed by the message's *tail*: the reply subject, the sizes and the payload. Rendering gives *pieces* of
 * blocks, which several outboxes can share.
 *
 * Threads    The client's shard. The first three steps take no lock and close nobody, so a store may be locked. */
#ifndef NATTER_NODE_BROKER_CLIENT_SUBSCRIBER_H
#define NATTER_NODE_BROKER_CLIENT_SUBSCRIBER_H

#include "node/broker/account/subscription.h"
#include "node/broker/api/store.h"
#include "node/broker/shard/peer.h"
#include "node/broker/shard/protocol_log.h"
#include "node/broker/shard/shard.h"

struct headers_field;

/* See struct message_format. The client must have a format. */
static inline uint64_t subscriber_variant(const struct subscription *sub)
{
    const struct message_format *format = sub->peer->kind->format;

    return format->variant == NULL ? 0 : format->variant(sub);
}

/* The slow path of subscriber_set_form(), for other protocols and long prefixes. */
bool subscriber_set_any_form(const struct subscription *sub, struct form *form);

/* Completes <form>, whose <headers> and <reply_cut> are set. The subject and the flags are those in the
 * shard's renderer. The form is valid until the next call. False when out of memory. */
static inline bool subscriber_set_form(struct renderer *r, const struct subscription *sub,
                                       struct form *form)
{
    struct bytes sid = subscription_sid(sub);

    if (sub->peer->kind->format != NULL ||
        batch_prefix_len(r->message.subject, sid) > r->prefix_cap)
        return subscriber_set_any_form(sub, form);
    form->prefix = batch_write_prefix(r->message.subject, sid, r->prefix);
    form->sid_len = sid.len;
    return true;
}

/* Returns the destination of a text that only <p> gets. */
static inline struct destination destination_of(struct peer *p)
{
    return (struct destination){.blocks = &p->shard->blocks, .outbox = &p->outbox, .receivers = 1};
}

/* Appends the pieces of <batch>, which contain the messages in <what>, to an outbox of <to>, and counts them. False
 * when out of memory: the outbox may end with a part of them. */
static inline bool peer_append_messages(struct peer *to, struct outbox *outbox,
                                        const struct batch *batch, const struct selection *what)
{
    struct shard *shard = to->shard;

    for (uint32_t i = 0; i < batch->piece_count; i++) {
        if (!outbox_append(outbox, &shard->slices, &batch->pieces[i], i + 1 == batch->piece_count))
            return false;
        if (i == 0)
            outbox_mark(outbox, to->out_msgs);
    }
    to->out_msgs += what->count;
    to->out_bytes += what->payload_bytes;
    shard->stats.out_msgs += what->count;
    shard->stats.out_bytes += what->payload_bytes;
    peer_mark_unwritten(to);
    to->active_ns = shard->now_ns;
    return true;
}

/* The same for a subscription. <subject> is for the log. */
static inline bool subscriber_append(struct subscription *sub, const struct bytes *subject,
                                     const struct batch *batch, const struct selection *what)
{
    if (!peer_append_messages(sub->peer, &sub->peer->outbox, batch, what))
        return false;
    sub->delivered += what->count;
    if (protocol_log_is_on())
        protocol_log_delivery(sub, *subject, what->count);
    return true;
}

/* Renders and appends one message. <added> are further headers, or NULL. False when out of memory. */
bool subscriber_send(struct subscription *sub, const struct outgoing *message,
                     const struct headers_field *added);

/* Frees <sub> if it has received its maximum, so no batch may be pending. Plans treat a subscription differently when
 * it is near its maximum, so they are invalidated when that begins. Pass the result of subscription_ends_soon() from
 * before the delivery as <ended_soon>. */
void subscriber_note_delivered(struct subscription *sub, bool ended_soon);

/* Call it after messages that did not wait for room in the outbox. */
static inline void subscriber_close_if_slow(struct peer *p)
{
    size_t max = (size_t)p->shard->options->max_pending;

    if (p->outbox.pending > max && p->outbox.pending - max > p->excused_bytes)
        peer_close(p, STATUS_SLOW_PENDING);
}

#endif
