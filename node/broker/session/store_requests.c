/* store_requests: turns the special subjects in store_requests.h into calls of the store.
 *
 * A read is an ordinary subscription for which the store first delivers stored messages. A client *holds* a presence
 * value to keep it alive. For example, the first browser tab of ann publishes to $SYS.HOLD.SET.online.ann, and the node
 * publishes online.ann. When a second tab sends the same body, it usually just becomes another holder, and subscribers
 * see no message. */
#include "node/broker/session/store_requests.h"

#include "lib/nats/subject.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/stored.h"
#include "node/broker/client/waiting.h"
#include "node/broker/login/login_rate_limit.h"
#include "node/broker/session/client_session.h"
#include "node/broker/session/delayed_pongs.h"
#include "node/broker/session/end_user.h"
#include "node/broker/session/subscribe.h"
#include "node/broker/shard/shard.h"
#include "node/config/permissions.h"

/* --- stored messages -------------------------------------------------------------------------- */

/* Handles a SUB to READ_PREFIX, whose <rest> is "ALL.pattern", "LAST.count.pattern", "AFTER.id.pattern" or
 * "COUNT.pattern". */
static enum status on_read(struct client *c, const struct event *e, struct bytes rest)
{
    bool is_count = bytes_skip(&rest, "COUNT.");
    bool is_all = is_count || bytes_skip(&rest, "ALL.");
    bool is_after = !is_all && bytes_skip(&rest, "AFTER.");
    bool is_last = !is_all && !is_after && bytes_skip(&rest, "LAST.");
    struct bytes start = is_all ? bytes_of("", 0) : bytes_take_until(&rest, '.');
    struct subscription_request request = {
        .pattern = rest, .sid = e->sid, .queue = e->queue, .skips_stored = true};
    uint64_t last = UINT64_MAX;
    enum status st = STATUS_BAD_SUBJECT;

    /* A SUB with a sid that is in use is ignored. */
    if (client_find_subscription(c, e->sid) != NULL) {
        client_send_ok(c);
        return STATUS_OK;
    }
    if ((is_last ? bytes_to_u64(start, INT64_MAX, &last) : is_all || is_after) &&
        e->queue.len == 0 && subject_check_subscription(rest) == STATUS_OK &&
        end_user_check_sid(c->login.user, e->sid) == NULL)
        st = subscribe_check(c, rest, e->queue, client_subscription_count(c), false);
    /* A count needs no messages, and so is no subscription. */
    if (st == STATUS_OK && is_count) {
        client_send_ok(c);
        stored_count(
            c, &(struct count_request){.pattern = rest, .address = e->sid, .is_watched = true});
        return STATUS_OK;
    }
    if (st == STATUS_OK)
        st = client_add_subscription(c, &request);
    if (st == STATUS_OK)
        delayed_pongs_note_subscription(c);
    client_send_ok(c);
    if (st == STATUS_OUT_OF_MEMORY)
        return st;
    /* The reader waits for an answer. Without a store there is nothing to read, so it is live at once. */
    if (st != STATUS_OK)
        stored_refuse_reader(c, e->sid, rest, st);
    else if (store_callbacks == NULL)
        client_notify(c, e->sid, NOTICE_LIVE, bytes_of("", 0));
    else if (!waiting_begin(c) || !store_callbacks->read(client_find_subscription(c, e->sid),
                                                         is_after ? &start : NULL, last))
        return STATUS_OUT_OF_MEMORY;
    return STATUS_OK;
}

bool store_requests_take_subscribe(struct client *c, const struct event *e, enum status *result)
{
    if (bytes_start_with(e->subject, bytes_of_str(READ_PREFIX))) {
        *result = on_read(c, e, bytes_after(e->subject, sizeof READ_PREFIX - 1));
        return true;
    }
    if (store_callbacks != NULL && catch_up_is_subject(e->subject)) { /* it needs no permission */
        struct bytes id = e->subject;

        client_send_ok(c);
        *result = stored_begin_reader(c, bytes_skip(&id, CATCH_UP_PREFIX) ? &id : NULL, e->sid)
                      ? STATUS_OK
                      : STATUS_OUT_OF_MEMORY;
        return true;
    }
    return false;
}

/* --- presence --------------------------------------------------------------------------------- */

/* Publishes a presence value for HOLD_SET or HOLD_RENEW. Returns false if it is refused. The client then gets an -ERR
 * with its subject in any case, so it does not believe that it holds the value. */
static bool publish_held_value(struct client *c, struct event *e)
{
    struct bytes subject = e->subject;
    struct verdict verdict;

    if (store_callbacks == NULL || !store_callbacks->is_presence(c->account, subject)) {
        client_deny(c, &(struct denial){.what = "Publish to",
                                        .name = subject,
                                        .more = ", which has no presence rule"});
        return false;
    }
    verdict = client_session_publish_singly(c, e, NULL, 0);
    if (verdict.kind == VERDICT_REFUSED && verdict.reason != LOSS_PUBLISH_DENIED &&
        !c->connect.verbose)
        client_send_refusal(c, "Publish to", subject, verdict);
    return verdict.kind != VERDICT_REFUSED;
}

/* The value is only published if the store cannot simply add the client to the holders of an equal value. */
bool store_requests_take_publish(struct client *c, struct event e)
{
    static const char *const prefixes[] = {[HOLD_SET] = HOLD_PREFIX "SET.",
                                           [HOLD_RENEW] = HOLD_PREFIX "RENEW.",
                                           [HOLD_END] = HOLD_PREFIX "END."};
    struct bytes body = bytes_after(e.payload, e.header_len);
    enum hold_request request = HOLD_SET;
    struct bytes subject;

    /* Remove the prefix, so that e.subject is the subject of the value. */
    while (request <= HOLD_END && !bytes_skip(&e.subject, prefixes[request]))
        request++;
    if (request > HOLD_END || e.reply.len > 0 || client_protocol_is_module(c->port_kind))
        return false;
    subject = e.subject;
    client_begin_operation(c);
    if (client_hold_value(c, request, subject, body) || request == HOLD_END) {
        /* All tabs of a user repeat all their values. HOLD_END still counts, which limits changes. */
        if (request != HOLD_END)
            login_rate_limit_refund(&c->peer);
        client_send_ok(c);
    } else if (!publish_held_value(c, &e) && c->login.permissions != NULL &&
               !permissions_may_publish(c->login.permissions, subject)) {
        /* The client may still hold the value from a login that had the permission. */
        client_hold_value(c, HOLD_END, subject, body);
    }
    return true;
}
