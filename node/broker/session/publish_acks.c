#include "node/broker/session/publish_acks.h"

#include "lib/base/clock.h"
#include "lib/nats/headers.h"
#include "lib/nats/subject.h"
#include "node/broker/api/history.h"
#include "node/broker/client/waiting.h"
#include "node/broker/delivery/storable.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/session/client_session.h"
#include "node/broker/shard/shard.h"

#include <stdio.h>

/* A work queue reports a missing receipt by itself. Waiting a little longer for that saves the connection. */
#define JOB_TIMEOUT_NS (INTAKE_CONFIRM_NS + CLOCK_NS_PER_SEC)

/* --- statuses, shared with HTTP --------------------------------------------------------------- */

struct publish_error publish_error_of_refusal(enum loss loss)
{
    struct publish_error error = {.status = 503};

    if (!loss_fails_publish(loss))
        return (struct publish_error){0};
    switch (loss) {
    case LOSS_PUBLISH_DENIED:
        return (struct publish_error){403, "Permissions Violation"};
    case LOSS_BAD_VERSION:
        return (struct publish_error){400, "the subject is versioned: send " VERSION_HEADER
                                           " with a whole number from 0 to 2^63 - 1"};
    case LOSS_TOO_LARGE:
        return (struct publish_error){413, "the message is too large"};
    case LOSS_RATE_LIMIT:
        return (struct publish_error){429, "a rate limit has dropped a message"};
    default:
        snprintf(error.text, sizeof error.text, "a message is lost (%s): %s", loss_name(loss),
                 loss_text(loss));
        return error;
    }
}

struct publish_error publish_error_of_lost_job(enum loss loss)
{
    struct publish_error error = {0};

    if (loss != LOSS_NONE) {
        error.status = 503;
        snprintf(error.text, sizeof error.text, "a job is lost (%s): %s", loss_name(loss),
                 loss_text(loss));
    }
    return error;
}

struct publish_error client_take_publish_error(struct client *c, enum loss job_loss)
{
    struct store_refusal refusal = client_take_refusal(c);
    struct publish_error error = {.status = 507};

    if (job_loss == LOSS_UNCONFIRMED) {
        return (struct publish_error){
            504, "a job is perhaps lost: the owner of its queue has not confirmed it"};
    }
    if (job_loss != LOSS_NONE || refusal.limit == NULL)
        return publish_error_of_lost_job(job_loss);
    if (refusal.is_revocation) {
        return (struct publish_error){
            507, "the tokens were not revoked, and are still valid: too_many_revocations; "
                 "raise max_memory, or revoke fewer users per hour"};
    }
    snprintf(error.text, sizeof error.text, "a message was delivered, but not stored: %s",
             refusal.limit);
    return error;
}

/* --- acknowledgements ------------------------------------------------------------------------- */

/* Reports the error, if any, of the client's latest message. */
static void send_nak(struct client *c, struct publish_error error)
{
    char line[sizeof error.text + 64];

    if (error.status == 0)
        return;
    snprintf(line, sizeof line, "-NAK %llu %d %s\r\n", (unsigned long long)c->peer.in_msgs,
             error.status, error.text);
    peer_send(&c->peer, bytes_of_str(line));
}

/* Reports whether a work queue or the store has refused the latest message, or lets the client wait for that. */
static void await_result(struct client *c)
{
    enum loss loss;

    if (!client_await_intakes(c, c->waiting->job_due_ns, &loss))
        return;
    send_nak(c, client_take_publish_error(c, loss));
    if (c->has_open_results) /* a late result would count for the next job */
        peer_close_in_order(&c->peer, STATUS_STALE);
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
    struct mapped mapped = {.outcome = MAPPING_UNCHANGED, .is_steady = true};
    char out[TRANSFORM_RESULT_MAX];
    struct event stored;
    uint64_t age_ms;

    bytes_skip(&e->subject, RETRY_PREFIX);
    if (!bytes_to_u64(bytes_take_until(&e->subject, '.'), UINT32_MAX, &age_ms) ||
        subject_check_publish(e->subject) != STATUS_OK)
        return (struct publish_error){400, "expected " RETRY_PREFIX "milliseconds.subject"};
    stored = *e;
    if (mappings != nullptr)
        mapped = subject_mapping_apply_once(c->peer.shard, mappings, e->subject, out);
    if (mapped.outcome == MAPPING_CHANGED)
        stored.subject = mapped.subject;
    if (store_callbacks == nullptr || !mapped.is_steady || storable_excludes(stored.subject) ||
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
    if (!c->connect.publish_acks || e->reply.len > 0 ||
        bytes_start_with(e->subject, bytes_of_str(HOLD_PREFIX)))
        return client_session_publish(c, e, input_block, 0).status != STATUS_MORE;
    client_begin_operation(c);
    if (bytes_start_with(e->subject, bytes_of_str(RETRY_PREFIX)))
        error = check_retry(c, e);
    if (error.status == 0) {
        error = waiting_begin(c) ? check_message(c, e->subject)
                                 : publish_error_of_refusal(LOSS_OUT_OF_MEMORY);
    }
    if (error.status != 0) {
        c->peer.in_msgs++;
        send_nak(c, error);
        return true;
    }
    (void)client_take_refusal(c); /* of an earlier message */
    c->is_in_acked_publish = true;
    result = client_session_publish(c, e, input_block, 0);
    client_confirm_messages(c);
    c->is_in_acked_publish = false;
    if (result.status == STATUS_MORE)
        return false;
    c->awaits_ack = true;
    c->waiting->job_due_ns = c->peer.shard->now_ns + JOB_TIMEOUT_NS;
    send_nak(c, publish_error_of_refusal(result.loss));
    await_result(c);
    return true;
}

void publish_acks_send(struct client *c)
{
    char line[32];

    /* The store could not wake a client that also has another timed wait, so let that one end first. After
     * WAIT_SHARDS, the rest of the input shares this acknowledgement. */
    if (c->peer.is_closing || (c->peer.waits & (WAIT_TIMED | WAIT_SHARDS)) != 0 ||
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
    if (c->awaits_intakes)
        await_result(c);
    if (c->awaits_ack)
        publish_acks_send(c);
}
