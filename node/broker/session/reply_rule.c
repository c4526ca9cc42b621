#include "node/broker/session/reply_rule.h"

#include "lib/base/log.h"
#include "lib/nats/jetstream.h"
#include "lib/nats/subject.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client.h"
#include "node/broker/client/permission_cache.h"
#include "node/broker/delivery/no_responders.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/leafnode/leaf.h"
#include "node/broker/login/login.h"
#include "node/broker/shard/shard.h"
#include "node/config/permissions.h"

/* Not inlined, because its large buffer makes a call expensive. */
__attribute__((noinline)) static bool
is_mapped(struct shard *shard, const struct mappings *mappings, struct bytes subject)
{
    char out[TRANSFORM_RESULT_MAX];
    struct mapped mapped =
        subject_mapping_apply_once(shard, mappings, &(struct event){.subject = subject}, out);

    return mapped.outcome != MAPPING_UNCHANGED || !mapped.is_steady;
}

/* Only the node subscribes to the inbox of an HTTP request, on behalf of that client. */
static bool may_read(struct client *c, const struct permissions *p, struct bytes inbox)
{
    const struct subscription *own;

    if (!permissions_reserve_inbox(p, inbox))
        return c != NULL ? permission_cache_may_read_inbox(c->permission_cache, inbox)
                         : permissions_may_subscribe(p, inbox, bytes_of("", 0)) != SUBSCRIBE_DENIED;
    own = c == NULL ? NULL : no_responders_find_inbox(c, inbox);
    return own != NULL && bytes_equal(subscription_pattern(own), inbox);
}

static const char *find_fault(struct peer *sender, struct bytes whole)
{
    const struct permissions *p = login_of(sender)->permissions;
    const struct account *account = leaf_or_client_account(sender);
    const struct mappings *mappings = atomic_load(&account->mappings);
    struct client *c = client_of(sender);
    struct bytes reply = subject_without_gateway(whole);
    bool is_inbox = subject_is_inbox(reply);

    /* An answer to any other subject could reach a whole room, beyond the end user's limits and without its name. */
    if (sender->is_end_user && !is_inbox)
        return "; an end user must use its inbox";
    if (permissions_may_publish_all(p) || (c == NULL && jetstream_is_reply(reply)))
        return NULL;
    if (c != NULL && !sender->is_end_user && p->has_responses &&
        permission_cache_pass_on(c->permission_cache, reply, sender->shard->now_ns))
        return NULL;
    /* In these cases, the response would reach another subject than the one that is checked below. */
    if (!is_inbox &&
        (subject_has_gateway(whole) || bytes_start_with(reply, bytes_of_str(HOLD_PREFIX))))
        return "; use an inbox";
    if (mappings != NULL && is_mapped(sender->shard, mappings, reply))
        return "; a mapping changes this subject";
    if ((is_inbox && may_read(c, p, reply)) ||
        (!sender->is_end_user && permissions_may_publish(p, reply)))
        return NULL;
    if (!sender->is_end_user && permissions_is_private_inbox(reply))
        return "; to pass on the request of an end user, the user needs allow_responses";
    return is_inbox ? "; the user needs a subscribe permission for this inbox"
                    : "; the user needs a publish permission for this subject, which is no inbox";
}

const char *reply_rule_check(struct peer *sender, struct bytes reply)
{
    const char *fault = find_fault(sender, reply);

    if (fault != NULL) {
        log_ratelimited(LOG_WARN, "reply.denied",
                        "kind=%s cid=%llu user=\"%s\" reply=\"%.*s\" reason=\"%s\"",
                        sender->kind->name, (unsigned long long)sender->cid,
                        login_user_name(login_of(sender)), BYTES_ARG(reply), fault + strlen("; "));
    }
    return fault;
}

bool reply_rule_is_reserved(struct bytes reply)
{
    return bytes_start_with(reply, bytes_of_str("_R_")) || subject_has_gateway(reply) ||
           bytes_start_with(reply, bytes_of_str("$GR.")) || jetstream_is_ack(reply) ||
           catch_up_is_subject(reply) || subject_is_revocation(reply);
}
