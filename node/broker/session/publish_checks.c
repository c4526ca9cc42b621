#include "node/broker/session/publish_checks.h"

#include "lib/nats/subject.h"
#include "lib/nats/trace_headers.h"
#include "node/auth/tokens.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/client/permission_cache.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/no_responders.h"
#include "node/broker/delivery/service_import.h"
#include "node/broker/delivery/subject_mapping.h"
#include "node/broker/delivery/tracing.h"
#include "node/broker/login/login_rate_limit.h"
#include "node/broker/session/end_user.h"
#include "node/broker/session/publish_acks.h"
#include "node/broker/session/reply_rule.h"
#include "node/broker/session/store_requests.h"
#include "node/broker/shard/lost.h"
#include "node/broker/shard/protocol_log.h"
#include "node/broker/shard/shard.h"
#include "node/config/permissions.h"

#include <assert.h>

/* Whether the client must not publish to <subject>. */
static bool is_reserved_for(const struct client *c, struct bytes subject)
{
    if (atomic_load(&c->account->leafnodes) > 0) /* see on_message() in leaf_session.c */
        subject = subject_without_gateway(subject);
    return subject_has_gateway(subject) || bytes_start_with(subject, bytes_of("$GR.", 4)) ||
           service_import_reserves_subject(c->peer.shard, c->account, subject);
}

static const struct checked passed = {.passes = true};

static struct checked deny_publish(struct client *c, const char *what, struct bytes name,
                                   const char *more)
{
    struct verdict verdict = verdict_of_loss(LOSS_PUBLISH_DENIED);

    delivery_flush(c->peer.shard);
    lost_count_one(&c->peer, LOSS_PUBLISH_DENIED, c->account, name);
    tracing_note_denial(c, what, name);
    client_deny(c, &(struct denial){.what = what, .name = name, .more = more});
    client_tell_verdict(c, name, verdict);
    return (struct checked){.verdict = verdict};
}

/* Answers a message that is not delivered, and counts its <loss>. A request gets "no responders". LOSS_NONE: a module
 * has taken the message. */
static struct checked drop_publish(struct client *c, const struct event *e, enum loss loss)
{
    struct verdict verdict = verdict_of_loss(loss);
    bool expects_reply = c->connect.no_responders && e->reply.len > 0;

    if (c->connect.verbose || expects_reply || verdict.kind == VERDICT_REFUSED)
        delivery_flush(c->peer.shard);
    client_tell_verdict(c, e->subject, verdict);
    if (expects_reply)
        no_responders_send(c, e->reply);
    if (loss != LOSS_NONE)
        lost_count_one(&c->peer, loss, c->account, e->subject);
    return (struct checked){.verdict = verdict};
}

/* Counts a message as lost, and closes its publisher for <why>. */
static struct checked close_publisher(struct client *c, const struct event *e, enum loss loss,
                                      enum status why)
{
    delivery_flush(c->peer.shard);
    lost_count_one(&c->peer, loss, c->account, e->subject);
    peer_close(&c->peer, why);
    return (struct checked){.verdict = verdict_of_loss(loss)};
}

/* Replaces the subject according to the account's mappings, which may drop the message. */
static struct checked map_subject(struct client *c, const struct mappings *mappings,
                                  struct event *e)
{
    struct shard *shard = c->peer.shard;
    struct bytes original = e->subject;
    const struct mapped *mapped = subject_mapping_apply(shard, mappings, e);

    if (mapped == NULL)
        return close_publisher(c, e, LOSS_OUT_OF_MEMORY, STATUS_OUT_OF_MEMORY);
    if (mapped->outcome == MAPPING_UNCHANGED)
        return passed;
    if (protocol_log_is_on()) {
        protocol_log_mapping(&c->peer, original,
                             mapped->outcome == MAPPING_CHANGED ? mapped->subject
                                                                : bytes_of("", 0));
    }
    if (mapped->outcome == MAPPING_CHANGED) {
        e->subject = mapped->subject;
        if (shard->trace != NULL)
            tracing_note_mapping(shard, e->subject);
        if (shard->delivery->current.subject_len >
            0) /* the batch continues with the subjects as published */
            delivery_flush(shard);
        return passed;
    }
    return drop_publish(c, e, subject_mapping_loss(mapped));
}

/* A message that is only a trace does not use up the permission to respond. */
static bool is_permitted(struct client *c, struct bytes subject)
{
    const struct shard *shard = c->peer.shard;

    return tracing_is_only(shard)
               ? permission_cache_would_allow(c->permission_cache, subject, shard->now_ns)
               : permission_cache_may_publish(c->permission_cache, subject, shard->now_ns);
}

/* Applies reply_rule.h to a message with a reply subject. */
static struct checked check_reply(struct client *c, struct event *e)
{
    const struct permissions *p = c->login.permissions;
    const char *fault = NULL;

    if (!storable_may_request(c, c->account, e->subject)) {
        return deny_publish(
            c, "Publish to", e->subject,
            " with a reply; the subject has a last_value rule, so publish without one");
    }
    /* The Ruby client repeats the subject of a response as its reply. That must not permit further responses. */
    if (p != NULL && p->has_responses && bytes_equal(e->reply, e->subject) &&
        !permissions_may_publish(p, e->reply)) {
        e->reply = e->tail = bytes_of("", 0);
        return passed;
    }
    if (!(may_be_reserved(e->reply) && reply_rule_is_reserved(e->reply)) &&
        (p == NULL || (fault = reply_rule_check(&c->peer, e->reply)) == NULL))
        return passed;
    return deny_publish(c, "Publish with Reply of", e->reply, fault);
}

/* Applies end_user.h. */
static struct checked check_token_user(struct client *c, struct event *e)
{
    const char *error = end_user_check_message(c, e);
    enum status st =
        error == NULL && c->login.user->names_sender ? end_user_add_sender(c, e) : STATUS_OK;

    if (error != NULL)
        return deny_publish(c, "Publish to", e->subject, error);
    if (st == STATUS_OK)
        return passed;
    if (st == STATUS_OUT_OF_MEMORY)
        return close_publisher(c, e, LOSS_OUT_OF_MEMORY, st);
    if (client_protocols[c->port_kind].repeats_messages || publish_acks_confirm(c, e))
        return drop_publish(c, e, LOSS_TOO_LARGE);
    return close_publisher(c, e, LOSS_TOO_LARGE, st);
}

/* Returns NULL if <message>, for whose subject subject_is_revocation() is true, will revoke tokens. Otherwise returns
 * the end of the permissions violation, a constant text. */
static const char *find_revocation_fault(const struct client *c, const struct event *message)
{
    if (c->peer.is_end_user)
        return "; end users cannot revoke tokens";
    if (!tokens_are_revocable(c->peer.shard->options->auth, c->account->name))
        return "; no entry of authorization.tokens for this account has revocable: true";
    if (!tokens_is_revocation_subject(message->subject))
        return "; expected one name, encoded like a claim, such as ann@example~2Ecom";
    if (message->reply.len > 0 || message->kind == EVENT_TRACED)
        return "; a revocation cannot be a request, or be traced";
    if (!route_permissions_export(c->peer.shard, c->account, message->subject))
        return "; cluster.permissions keep it from the other nodes";
    return NULL;
}

/* See on_publish() in api/intake.h. */
static bool is_taken_by_module(struct client *c, const struct event *e)
{
    struct shard *shard = c->peer.shard;

    shard->has_new_interest |= shard->index == SHARD_HOME; /* so its turn_end() runs soon */
    MODULES_WITH (entry, intake) {
        if (c->account->states[entry - modules] != NULL && entry->module->intake->on_publish(c, e))
            return true;
    }
    return false;
}

struct checked check_publish(struct client *c, struct event *e)
{
    const struct mappings *mappings = atomic_load(&c->account->mappings);
    struct checked checked;
    const char *fault;

    /* A worker's response ends its job even if a later check refuses the message, so work queues see it first. */
    if (c->account->has_had_intake && !tracing_is_only(c->peer.shard) && is_taken_by_module(c, e))
        return drop_publish(c, e, LOSS_NONE);
    /* Charge the rate limit before the checks below, so that refused messages use it up too. */
    if (c->login.has_dropping_limit && !login_rate_limit_spend(&c->peer, e->payload.len))
        return drop_publish(c, e, LOSS_RATE_LIMIT);
    if (e->kind == EVENT_MALFORMED) {
        return deny_publish(c, "Publish to", e->subject,
                            " with malformed headers; a name must be ASCII without spaces, and a "
                            "value must have no line break");
    }
    /* This check needs the subject as the client sent it, and may add a header. */
    if (c->login.user != NULL && c->login.user->kind == AUTH_JWT &&
        !(checked = check_token_user(c, e)).passes)
        return checked;
    if (c->connect.pedantic && subject_check_publish(e->subject) != STATUS_OK) {
        delivery_flush(c->peer.shard);
        /* the client gets an error, but the message is delivered */
        peer_error(&c->peer, STATUS_BAD_PUBLISH_SUBJECT);
    }
    /* From here on, the checks apply to the mapped subject, since that decides who receives the message. */
    if (mappings != NULL && !subject_has_gateway(e->subject) &&
        !subject_is_revocation(e->subject) && !(checked = map_subject(c, mappings, e)).passes)
        return checked;
    if (subject_is_revocation(e->subject) && (fault = find_revocation_fault(c, e)) != NULL)
        return deny_publish(c, "Publish to", e->subject, fault);
    /* A will is published after its connection has ended, so its user may have become invalid meanwhile. */
    if ((may_be_reserved(e->subject) && is_reserved_for(c, e->subject)) ||
        (c->peer.life >= LIFE_ENDED && !login_may_still_publish(&c->peer, e->subject)) ||
        (c->permission_cache != NULL && !is_permitted(c, e->subject))) {
        end_user_report_denied_response(c, e->subject);
        return deny_publish(c, "Publish to", e->subject, NULL);
    }
    return e->reply.len == 0 ? passed : check_reply(c, e);
}

bool check_publish_permission(struct client *c, struct bytes subject)
{
    if (c->permission_cache == NULL || !permission_cache_is_steady(c->permission_cache) ||
        permission_cache_may_publish(c->permission_cache, subject, c->peer.shard->now_ns))
        return true;
    deny_publish(c, "Publish to", subject, NULL);
    return false;
}

/* Aborts if check_publish() would refuse or change a message that the fast path lets through. Such a check would do
 * nothing for ordinary clients, which for a permission is a bypass. */
__attribute__((cold, noinline)) static void audit_fast_path(struct client *c, const struct event *e)
{
    struct event checked = *e;
    bool is_accepted, is_unchanged;

    if (c->login.permissions != NULL && !permissions_may_publish(c->login.permissions, e->subject))
        return; /* the fast path refuses it too, in check_publish_permission() */
    is_accepted = check_publish(c, &checked).passes;
    is_unchanged = bytes_equal(checked.subject, e->subject) &&
                   bytes_equal(checked.reply, e->reply) && bytes_equal(checked.payload, e->payload);
    assert(is_accepted && is_unchanged && "add the condition of this check to client_set_checks()");
}

struct checked check_ordinary_publish(struct client *c, struct event *e)
{
    if (c->checks == CHECKS_AUDITED && !is_special_message(c, e)) {
        audit_fast_path(c, e);
        return passed;
    }
    if (e->subject.data[0] == '$' && store_requests_take_publish(c, *e))
        return (struct checked){};
    return check_publish(c, e);
}

bool check_trace_destination(struct client *c, const struct event *e)
{
    const struct permissions *p = c->login.permissions;
    struct bytes dest = trace_headers_read(bytes_of(e->payload.data, e->header_len)).dest;

    if (subject_check_publish(dest) != STATUS_OK ||
        (!is_reserved_for(c, dest) &&
         (p == NULL || (!p->is_strict && permissions_may_publish(p, dest) &&
                        reply_rule_check(&c->peer, dest) == NULL))))
        return true;
    deny_publish(c, "Publish to", dest, NULL);
    return false;
}
