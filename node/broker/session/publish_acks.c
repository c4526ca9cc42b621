#include "node/broker/session/publish_acks.h"

#include "lib/base/clock.h"
#include "lib/nats/subject.h"
#include "node/broker/delivery/storable.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/session/client_session.h"
#include "node/broker/shard/shard.h"

#include <stdio.h>

void publish_acks_send_nak(struct client *c, struct publish_error error)
{
    char line[sizeof error.text + 64];

    if (error.status == 0)
        return;
    snprintf(line, sizeof line, "-NAK %llu %d %s\r\n", (unsigned long long)c->peer.in_msgs,
             error.status, error.text);
    peer_send(&c->peer, bytes_of_str(line));
}

/* The checks that HTTP makes before it publishes. */
static struct publish_error check_message(struct client *c, struct bytes subject)
{
    if (subject_check_publish(subject) != STATUS_OK)
        return (struct publish_error){400, "invalid subject"};
    if (!client_is_abandoned(c) || !client_subject_is_stored(c, subject))
        return (struct publish_error){0};
    client_lose(c, LOSS_ABANDONED);
    return (struct publish_error){503, "abandoned"};
}

/* Removes the beginning of the subject "$SYS.RETRY.milliseconds.subject". Refuses the message unless a store would
 * recognize it, since it might otherwise be delivered twice. */
static struct publish_error check_retry(struct client *c, struct event *e)
{
    const struct mappings *mappings = atomic_load(&c->account->mappings);
    struct mapped mapped = {.outcome = MAPPING_UNCHANGED};
    char out[TRANSFORM_RESULT_MAX];
    struct event stored;
    uint64_t age_ms;

    bytes_skip(&e->subject, RETRY_PREFIX);
    if (!bytes_to_u64(bytes_take_until(&e->subject, '.'), UINT32_MAX, &age_ms) ||
        subject_check_publish(e->subject) != STATUS_OK)
        return (struct publish_error){400, "expected " RETRY_PREFIX "milliseconds.subject"};
    stored = *e;
    if (mappings != nullptr)
        mapped = subject_mapping_apply_once(c->peer.shard, mappings, e, out);
    if (mapped.outcome == MAPPING_CHANGED)
        stored.subject = mapped.subject;
    if (store_callbacks == nullptr || storable_excludes(stored.subject) ||
        !store_callbacks->can_check_retry(c, &stored, age_ms * CLOCK_NS_PER_MS))
        return (struct publish_error){412, "the node cannot tell whether it has this message"};
    return (struct publish_error){};
}

bool publish_acks_publish(struct client *c, struct event *e, struct block *input_block)
{
    struct publish_error error = {};
    struct published result;

    /* The client may have set a newer presence value at another node. If not, it reconnects and repeats this one. */
    if (c->connect.publish_acks && bytes_start_with(e->subject, bytes_of_str(HOLD_PREFIX "SET.")) &&
        client_is_abandoned(c)) {
        client_begin_operation(c);
        client_lose(c, LOSS_ABANDONED);
        peer_close(&c->peer, STATUS_STALE);
        return true;
    }
    if (!publish_acks_confirm(c, e))
        return client_session_publish(c, e, input_block, 0).status != STATUS_MORE;
    client_begin_operation(c);
    if (bytes_start_with(e->subject, bytes_of_str(RETRY_PREFIX)))
        error = check_retry(c, e);
    if (error.status == 0)
        error = check_message(c, e->subject);
    if (error.status != 0) {
        c->peer.in_msgs++;
        publish_acks_send_nak(c, error);
        return true;
    }
    result = client_session_publish(c, e, input_block, 0);
    client_confirm_messages(c);
    if (result.status == STATUS_MORE)
        return false;
    c->awaits_ack = true;
    if (result.verdict.kind == VERDICT_REFUSED)
        publish_acks_send_nak(c, verdict_error(result.verdict));
    if (c->open_receipts > 0 && !peer_is_closing(&c->peer))
        client_await_receipts(c, c->peer.shard->now_ns + CLIENT_RECEIPT_NS);
    return true;
}

void publish_acks_send(struct client *c)
{
    char line[32];

    /* The store could not wake a client that also has another timed wait, so let that one end first. After
     * WAIT_SHARDS, the rest of the input shares this acknowledgement. */
    if (peer_is_closing(&c->peer) || (c->peer.waits & (WAIT_TIMED | WAIT_SHARDS)) != 0 ||
        client_await_stored(c, NULL) == CONFIRMATION_PENDING)
        return;
    c->awaits_ack = false;
    snprintf(line, sizeof line, "+ACK %llu\r\n", (unsigned long long)c->peer.in_msgs);
    peer_send(&c->peer, bytes_of_str(line));
}

void publish_acks_resumed(struct peer *p)
{
    struct client *c = client_of(p);

    client_resumed(p);
    if (c->awaits_intakes && c->awaits_ack) { /* a late receipt would count for the next job */
        publish_acks_send_nak(c, verdict_error(verdict_of_loss(LOSS_UNCONFIRMED)));
        peer_close_in_order(p, STATUS_STALE);
    }
    c->awaits_intakes = false;
    if (c->awaits_ack)
        publish_acks_send(c);
}
