#include "node/broker/session/subscribe.h"

#include "lib/nats/micro.h"
#include "lib/nats/subject.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/stored.h"
#include "node/broker/delivery/service_import.h"
#include "node/broker/session/delayed_pongs.h"
#include "node/broker/session/end_user.h"
#include "node/broker/session/service_checks.h"
#include "node/broker/session/store_requests.h"
#include "node/broker/shard/shard.h"
#include "node/config/permissions.h"

static void deny_subscription(struct client *c, const struct event *e, const char *more)
{
    struct denial denial = {
        .what = "Subscription to", .name = e->subject, .queue = e->queue, .more = more};

    client_note_refused_subscription(c, e->subject, STATUS_DENIED);
    end_user_advise_prefix(c, e->subject, &denial);
    client_deny(c, &denial);
}

enum status subscribe_check(const struct client *c, struct bytes pattern, struct bytes queue,
                            uint32_t count, bool is_own_inbox)
{
    const struct options *options = c->peer.shard->options;

    if (!is_own_inbox && permissions_reserve_inbox(c->login.permissions, pattern))
        return STATUS_DENIED;
    if (service_import_reserves_queue(queue) || !end_user_may_use(c->login.user, pattern) ||
        !end_user_may_use(c->login.user, queue) ||
        (c->login.permissions != NULL &&
         permissions_may_subscribe(c->login.permissions, pattern, queue) == SUBSCRIBE_DENIED))
        return STATUS_DENIED;
    if (options->max_sub_tokens > 0 &&
        (int64_t)subject_token_count(pattern) > options->max_sub_tokens)
        return STATUS_LINE_TOO_LONG;
    if (c->peer.is_end_user && subject_token_count(pattern) > END_USER_WILDCARD_TOKENS_MAX &&
        subject_has_wildcard(pattern))
        return STATUS_LINE_TOO_LONG;
    /* Even a full node allows one subscription, which the client needs for replies. */
    if (count > 0 && !login_has_memory_to_subscribe(&c->peer))
        return STATUS_TOO_MANY_SUBSCRIPTIONS;
    if (!login_is_at_subscription_limit(&c->peer, count))
        return STATUS_OK;
    end_user_report_backend_limit(c, count);
    return STATUS_TOO_MANY_SUBSCRIPTIONS;
}

enum status subscribe_on_sub(struct client *c, const struct event *e)
{
    const char *sid_error = end_user_check_sid(c->login.user, e->sid);
    struct subscription_request request = {.pattern = e->subject, .sid = e->sid, .queue = e->queue};
    enum status st;

    c->peer.active_ns = c->peer.shard->now_ns;
    if (store_requests_take_subscribe(c, e, &st))
        return st;
    /* An end user asks for its own inbox prefix in this way. No subscription is added. */
    if (c->login.permissions != NULL && c->login.permissions->is_strict &&
        bytes_equal_str(e->subject, USER_INBOX)) {
        client_send_ok(c);
        stored_send_notice(c, e->sid, bytes_of("", 0),
                           permissions_reply_prefix(c->login.permissions));
        return STATUS_OK;
    }
    if (sid_error != NULL || !end_user_may_use(c->login.user, e->subject)) {
        deny_subscription(c, e, sid_error != NULL ? sid_error : END_USER_NAME_ADVICE);
        return STATUS_OK;
    }
    st = subscribe_check(c, e->subject, e->queue, client_subscription_count(c), false);
    if (st == STATUS_DENIED) {
        deny_subscription(c, e, NULL);
        return STATUS_OK;
    }
    /* A sid that is in use adds nothing, so the limits below do not apply to it. */
    if (client_find_subscription(c, e->sid) != NULL) {
        client_send_ok(c); /* the existing subscription is kept */
        return STATUS_OK;
    }
    if (st == STATUS_OK)
        st = client_add_subscription(c, &request);
    if (st != STATUS_OK)
        client_note_refused_subscription(c, e->subject, st);
    if (st == STATUS_LINE_TOO_LONG) {
        client_deny(c, &(struct denial){.what = "Subscription to",
                                        .name = e->subject,
                                        .more = ", too many tokens"});
        return STATUS_OK;
    }
    if (st != STATUS_OK)
        return st;
    if (bytes_start_with(e->subject, bytes_of_str(MICRO_PING_PREFIX)))
        c->has_service = true;
    delayed_pongs_note_subscription(c);
    client_send_ok(c);
    return STATUS_OK;
}

enum status subscribe_on_unsub(struct client *c, const struct event *e)
{
    struct subscription *sub = client_find_subscription(c, e->sid);
    uint64_t max = 0;

    c->peer.active_ns = c->peer.shard->now_ns;
    bytes_to_u64(e->args, UINT64_MAX, &max); /* stays 0 if <args> is not a number */
    if (sub != NULL && max == 0)
        service_checks_unsubscribed(c, sub);
    if (sub != NULL)
        client_limit_subscription(c, sub, max < UINT32_MAX ? (uint32_t)max : UINT32_MAX);
    else if (max == 0 && stored_knows(c))
        store_callbacks->end_reader(c, e->sid);
    client_send_ok(c);
    return STATUS_OK;
}
