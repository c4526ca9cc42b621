#include "node/broker/client/subscriber.h"

#include "lib/base/array.h"
#include "lib/base/text.h"
#include "lib/nats/headers.h"
#include "node/broker/account/tenant_table.h"
#include "node/broker/client/client.h"
#include "node/broker/shard/lost.h"

bool subscriber_set_any_form(const struct subscription *sub, struct form *form)
{
    const struct message_format *format = sub->peer->kind->format;
    struct renderer *r = &sub->peer->shard->renderer;
    struct bytes subject = r->message.subject;
    struct bytes sid = subscription_sid(sub);

    if (!array_grow(&r->prefix, &r->prefix_cap,
                    batch_prefix_len(subject, sid) + FORMAT_PREFIX_EXTRA, 1))
        return false;
    if (format == NULL) {
        form->prefix = batch_write_prefix(subject, sid, r->prefix);
        form->sid_len = sid.len;
    } else if (format->write == NULL && format->write_head == NULL) {
        /* The renderer expects the 'H' of HMSG before each prefix, and skips it for a message without headers. */
        r->prefix[0] = 'H';
        form->prefix = bytes_of(r->prefix, 1 + format->write_prefix(sub, subject, r->prefix + 1));
        form->reply_cut = BATCH_WHOLE_REPLY;
    } else {
        r->format = format;
        r->sub = sub;
        r->message.variant = subscriber_variant(sub);
        form->renderer = r;
        form->shape = format->write != NULL ? FORM_WHOLE : FORM_FRAMED;
        if (form->shape == FORM_FRAMED)
            form->prefix = bytes_of(r->prefix, format->write_prefix(sub, subject, r->prefix));
    }
    return true;
}

static size_t line_room(const struct outgoing *message)
{
    return batch_tail_room(&(struct event){.reply = message->reply});
}

/* Writes the tail of a NATS message to <out>. The sizes come first, but depend on the <added> headers. So the headers
 * are built further back, and moved into place afterwards. */
static struct message write_tail(const struct outgoing *message, const struct headers_field *added,
                                 char *out)
{
    char *behind = out + line_room(message);
    struct bytes headers = message->headers;
    struct message m = {.tail = out, .reply_len = (uint16_t)message->reply.len};

    if (added != NULL)
        headers = bytes_of(behind, (size_t)(headers_prepend(headers, added, behind) - behind));
    m.header_len = (uint32_t)headers.len;
    m.size = (uint32_t)(headers.len + message->payload.len);
    out = batch_write_sizes(message->reply, m.header_len > 0, m.header_len, m.size, out);
    if (headers.len > 0)
        memmove(out, headers.data, headers.len);
    text_append(out + headers.len, message->payload);
    m.tail_len = (uint32_t)((char *)mempcpy(out + m.size, "\r\n", 2) - m.tail);
    return m;
}

static bool send_batch_of_one(struct subscription *sub, const struct outgoing *message,
                              struct batch *batch)
{
    struct peer *p = sub->peer;
    struct form form = {.headers = p->headers};
    struct selection one = batch_select_all(batch, &form);
    struct destination to = destination_of(p);

    p->shard->renderer.message = *message;
    if (!subscriber_set_form(&p->shard->renderer, sub, &form))
        return false;
    if (!batch_fits(&form, batch->messages)) {
        lost_count_one(p, LOSS_TOO_LARGE, client_of(p)->account, message->subject);
        return true;
    }
    tenant_table_count_delivery(client_of(p)->account, message->subject);
    return batch_render(batch, &form, &one, &to) &&
           subscriber_append(sub, &message->subject, batch, &one);
}

bool subscriber_send(struct subscription *sub, const struct outgoing *message,
                     const struct headers_field *added)
{
    size_t room =
        line_room(message) + message->payload.len +
        (added == NULL ? message->headers.len : headers_prepend_room(message->headers, added));
    char small[BATCH_SHARE_BYTES];
    struct message m;
    struct piece pieces[2];
    struct block *payload = NULL;
    struct batch batch = {.messages = &m, .pieces = pieces, .payloads = &payload};
    bool is_sent;

    /* A large tail is written to a block, so that the outbox can refer to it without another copy. */
    if (room > sizeof small) {
        batch.input_block = block_take(&sub->peer->shard->blocks, room);
        if (batch.input_block == NULL)
            return false;
    }
    m = write_tail(message, added, room > sizeof small ? batch.input_block->data : small);
    batch_add(&batch, &m);
    is_sent = send_batch_of_one(sub, message, &batch);
    batch_drop_pieces(&batch);
    batch_drop_shared(&batch);
    if (batch.input_block != NULL)
        block_unref(batch.input_block);
    return is_sent;
}

void subscriber_note_delivered(struct subscription *sub, bool ended_soon)
{
    if (subscription_is_exhausted(sub))
        client_drop_subscription(client_of(sub->peer), sub);
    else if (!ended_soon && subscription_ends_soon(sub))
        client_touch_subscription(client_of(sub->peer), sub);
}

bool subscription_deliver(struct subscription *sub, const struct outgoing *message)
{
    struct peer *p = sub->peer;
    bool ended_soon = subscription_ends_soon(sub);

    if (peer_is_ending(p) || subscription_is_exhausted(sub))
        return false;
    if (!subscriber_send(sub, message, NULL)) {
        peer_close(p, STATUS_OUT_OF_MEMORY);
        return false;
    }
    subscriber_note_delivered(sub, ended_soon);
    subscriber_close_if_slow(p);
    return true;
}
