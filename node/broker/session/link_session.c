#include "node/broker/session/link_session.h"

#include "node/broker/delivery/delivery.h"
#include "node/broker/login/login.h"
#include "node/broker/login/login_rate_limit.h"
#include "node/broker/output/outbox_reader.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/keepalive.h"
#include "node/broker/shard/lost.h"
#include "node/broker/shard/protocol_log.h"
#include "node/broker/shard/shard.h"

static const struct link_kind *kind_of(const struct link *link)
{
    return (const struct link_kind *)link->peer.kind;
}

/* --- operations ------------------------------------------------------------------------------- */

/* Lines on a link may be longer than those of clients, because they list many names. But no single name may be longer:
 * the broker stores their lengths in 16 bits. */
static bool has_long_word(const struct event *m)
{
    _Static_assert(CONTROL_LINE_BYTES_MAX == UINT16_MAX, "a longer word has a higher bit");
    return (m->subject.len | m->reply.len | m->queue.len) > CONTROL_LINE_BYTES_MAX;
}

/* Returns why an operation may not arrive during the handshake, or STATUS_OK. */
static enum status check_order(struct link *link, enum route_event_kind kind)
{
    if (kind == ROUTE_CONNECT || kind == ROUTE_INFO || kind == ROUTE_LANE)
        return STATUS_OK;
    if (login_of(&link->peer) != NULL && !link->is_dialled && !link->has_connected)
        return login_refuse(&link->peer);
    return kind == ROUTE_PING || kind == ROUTE_PONG || kind == ROUTE_ERROR || kind == ROUTE_IGNORED
               ? STATUS_OK
               : STATUS_PROTOCOL_ORDER;
}

/* Reads "count version sequence previous time end-user". The stamp of the last message must be valid, too. */
static enum status on_stamp(struct link *link, struct bytes words)
{
    enum { COUNT, VERSION, SEQUENCE, PREVIOUS, TIME, END_USER, NUMBERS };
    uint64_t n[NUMBERS] = {0};

    for (int i = 0; i < NUMBERS; i++) {
        if (!bytes_take_u64(&words, STAMP_NS_MAX - n[COUNT], &n[i]))
            return STATUS_BAD_ARGUMENTS;
    }
    link->store.stamp = (struct stamp){.version_ns = n[VERSION],
                                       .time_ns = n[TIME],
                                       .previous_ns = n[PREVIOUS],
                                       .sequence_id = (uint32_t)n[SEQUENCE],
                                       .end_user = n[END_USER]};
    link->store.first_msg = link->peer.in_msgs + 1;
    link->store.stamped = n[COUNT];
    return STATUS_OK;
}

static enum status on_store_line(struct link *link, const struct route_event *e)
{
    step_count(link->peer.shard, 4 + e->message.payload.len / 1024);
    if (link->store.is_known && e->kind == ROUTE_VERSION)
        return on_stamp(link, e->message.args);
    if (!link->store.is_open)
        return STATUS_OK;
    return e->kind == ROUTE_VALUE ? store_callbacks->on_entry(link, e->account, &e->message)
                                  : store_callbacks->on_line(link, e->account, e->message.args);
}

/* Call it for a skipped message. Stamps are assigned by counting peer.in_msgs, which leaves this message out although
 * the sender has given it a stamp. So shift the count, and end the batch, whose stamps must be consecutive. */
static void skip_stamp(struct link *link)
{
    delivery_flush(link->peer.shard);
    link->store.first_msg--;
}

/* Handles anything but a message. */
static enum status handle_control(struct link *link, const struct route_event *e)
{
    const struct link_kind *kind = kind_of(link);
    struct peer *p = &link->peer;

    delivery_flush(p->shard);
    step_count_operation(p->shard);
    if (e->kind == ROUTE_INTEREST || e->kind == ROUTE_NO_INTEREST) {
        uint32_t weight = e->weight > 0 ? e->weight : 1;

        p->active_ns = p->shard->now_ns;
        return kind->on_interest(link, e, e->kind == ROUTE_INTEREST ? weight : 0);
    }
    if (e->kind == ROUTE_VERSION || e->kind == ROUTE_VALUE || e->kind == ROUTE_VALUE_SYNC)
        return on_store_line(link, e);
    if (e->kind == ROUTE_PONG)
        link->pongs += p->pongs_due > 0;
    if (e->kind == ROUTE_PING && (kind->delay_pong == NULL || !kind->delay_pong(link)))
        peer_send(p, bytes_of_str("PONG\r\n"));
    else if (e->kind == ROUTE_PONG)
        keepalive_pong(p, p->shard->now_ns);
    return kind->on_other(link, e);
}

static enum status handle_event(struct link *link, const struct route_event *e,
                                struct block *input_block)
{
    enum status st = link->is_registered ? STATUS_OK : check_order(link, e->kind);

    if (st != STATUS_OK)
        return st;
    if (has_long_word(&e->message)) {
        struct accounts *accounts = &link->peer.shard->broker->accounts;

        skip_stamp(link);
        link_count_oversized(link, STATUS_LINE_TOO_LONG, e->kind == ROUTE_MESSAGE,
                             link->account != NULL ? link->account
                                                   : accounts_find(accounts, e->account));
        return STATUS_OK;
    }
    if (e->kind != ROUTE_MESSAGE)
        return handle_control(link, e);
    link->peer.in_msgs++;
    link->peer.in_bytes += e->message.payload.len;
    return kind_of(link)->on_message(link, e, input_block);
}

/* Whether <in> begins with a message that has a CR within its first line. nats-server forwards such subjects. */
static bool is_message_with_cr(struct bytes in)
{
    struct bytes line = bytes_take_until(&in, '\n');

    return outbox_reader_has_payload(line) && memchr(line.data, '\r', line.len - 1) != NULL;
}

/* Handles input that the parser refuses. A message or a line of interest that exceeds the limits is only skipped: it
 * must not cost other clients the link. */
static enum status handle_error(struct link *link, enum status why, struct bytes *in)
{
    bool is_oversized = why == STATUS_PAYLOAD_TOO_LARGE || why == STATUS_LINE_TOO_LONG;

    /* An HTTP server answers CONNECT with "HTTP/1.1 400 Bad Request". */
    if (link->is_dialled && !link->is_registered && bytes_start_with(*in, bytes_of_str("HTTP/")))
        return STATUS_HTTP_PORT;
    if ((!is_oversized && !is_message_with_cr(*in)) || !link->is_registered ||
        !link_begin_skipping(link, *in))
        return why;
    skip_stamp(link);
    if (is_oversized)
        link_count_oversized(link, why, link->skipped.has_payload, link->account);
    else
        lost_count_one(&link->peer, LOSS_PUBLISH_DENIED, link->account, bytes_of("", 0));
    return link_skip(link, in) ? STATUS_OK : why;
}

/* --- input ------------------------------------------------------------------------------------ */

/* Whether the rest of the input has to wait. If the step is over, it waits until others have had their turn. */
static bool must_stop(struct link *link)
{
    struct shard *shard = link->peer.shard;

    if (shard->step.is_over) {
        delivery_flush(shard);
        if (!peer_is_waiting(&link->peer))
            peer_wait_until(&link->peer, WAIT_TURN, shard->now_ns);
    }
    return peer_is_waiting(&link->peer);
}

/* False if the operation has to wait for a rate limit. It is then parsed again. */
static bool begin_event(struct peer *p, const struct route_event *e)
{
    if (p->has_delaying_limit && e->kind == ROUTE_MESSAGE &&
        !login_rate_limit_allows(p, e->message.payload.len))
        return false;
    if (protocol_log_is_on())
        protocol_log_route_event(p, e);
    return true;
}

size_t link_session_input(struct peer *p, struct bytes in, struct block *input_block)
{
    struct link *link = (struct link *)p;
    const struct link_kind *kind = kind_of(link);
    size_t given_len = in.len;
    /* Bytes of input that remain if a rate limit stops the next operation; routes have no such limit. */
    size_t waiting_len;
    /* Routes have no login, and so no rate limit. They skip begin_event() unless the protocol is logged. */
    bool needs_checks = protocol_log_is_on() || login_of(p) != NULL;
    struct route_event event = {.kind = ROUTE_IGNORED};
    enum status st;

    if (peer_is_waiting(p))
        return 0;
    if (link_is_skipping(link) && !link_skip(link, &in))
        peer_refuse(p, STATUS_BAD_ARGUMENTS);
    waiting_len = in.len;
    while (!peer_is_closing(p) && (st = kind->parse(&p->limits, &in, &event)) != STATUS_MORE) {
        if (needs_checks && st == STATUS_OK && !begin_event(p, &event))
            return given_len - waiting_len;
        st =
            st == STATUS_OK ? handle_event(link, &event, input_block) : handle_error(link, st, &in);
        if (st == STATUS_OK && event.kind == ROUTE_MESSAGE && link->account == NULL &&
            !p->shard->step.is_over)
            continue;
        /* The last INFO has started TLS. Refuse unencrypted bytes behind it, which an attacker could have injected. */
        if (st == STATUS_OK && p->is_in_handshake && in.len > 0)
            st = STATUS_PROTOCOL_ORDER;
        if (st != STATUS_OK) {
            delivery_flush(p->shard);
            peer_refuse(p, st);
        }
        if (!peer_is_closing(p) && must_stop(link))
            break;
        waiting_len = in.len;
    }
    return given_len - in.len;
}
