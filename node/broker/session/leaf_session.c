#include "node/broker/session/leaf_session.h"

#include "lib/base/clock.h"
#include "lib/base/list.h"
#include "lib/base/log.h"
#include "lib/nats/headers.h"
#include "lib/nats/route_parser.h"
#include "lib/nats/subject.h"
#include "node/broker/account/subscription.h"
#include "node/broker/client/client_protocol.h"
#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/fence.h"
#include "node/broker/delivery/delivery.h"
#include "node/broker/delivery/service_import.h"
#include "node/broker/leafnode/leaf_gaps.h"
#include "node/broker/leafnode/leaf_handover.h"
#include "node/broker/login/login_rate_limit.h"
#include "node/broker/session/leaf_handshake.h"
#include "node/broker/session/leaf_login.h"
#include "node/broker/session/leaf_move.h"
#include "node/broker/session/link_session.h"
#include "node/broker/session/reply_rule.h"
#include "node/broker/session/service_checks.h"
#include "node/broker/shard/broker.h"
#include "node/broker/shard/shard.h"
#include "node/broker/shard/traffic.h"

#include <stdio.h>
#include <stdlib.h>

#define VERSION_PAUSE_NS (5 * CLOCK_NS_PER_SEC)

/* --- interest and messages -------------------------------------------------------------------- */

/* Whether to ignore an LS+, so that it does not spread to other servers. There are three cases:
 *
 * - A loop subject has a queue group, which no real one has.
 * - A restricted or isolated leaf node sends an echo subject (leafnode/leaf.h). It may have learned that subject from
 *   us, and could use it to fake a ring and so disconnect others.
 * - The permissions of a leaf node let no message to this subject pass. This does not apply to a dialled connection,
 *   since the hub can change the permissions while it stays open. */
static bool is_needless(const struct leaf *leaf, const struct interest_change *change)
{
    if (interest_is_for_loops(change->pattern)) {
        return change->queue.len > 0 ||
               (leaf_view_is_guarded(&leaf->view) &&
                bytes_start_with(change->pattern, bytes_of_str(INTEREST_ECHO_PREFIX)));
    }
    return leaf->dial == NULL && !subject_has_wildcard(change->pattern) &&
           !interest_is_for_retained(change->pattern) &&
           leaf_rules_check_out(leaf, change->pattern, change->queue) != LEAF_CROSSES;
}

static enum status set_interest(struct link *link, const struct route_event *e, uint32_t weight)
{
    struct leaf *leaf = (struct leaf *)link;
    struct interest_change change = {
        .pattern = e->message.subject, .queue = e->message.queue, .weight = weight};
    const struct cluster *cluster = leaf->peer.shard->broker->cluster;
    enum status st;

    if (bytes_equal_str(e->message.subject, LEAF_GAP_SUBJECT)) {
        leaf_gaps_report(leaf);
        return STATUS_OK;
    }
    if (cluster != NULL && interest_is_for_loops(e->message.subject))
        step_count(leaf->peer.shard, cluster->route_count);
    if (weight > 0 && leaf_interest_shows_ring(leaf, e->message.subject))
        return leaf_handshake_refuse_loop(leaf);
    if (weight > 0 && is_needless(leaf, &change))
        return STATUS_OK;
    /* On links, queue names with this prefix are marks of messages, and not real groups: see service_import.h. */
    if (bytes_start_with(e->message.queue, bytes_of_str(LEFT_ACCOUNT_PREFIX)))
        return STATUS_BAD_SUBJECT;
    st = leaf_set_interest(leaf, &change);
    if (st == STATUS_TOO_MANY_SUBSCRIPTIONS) {
        log_ratelimited(LOG_WARN, "leafnode.subscription_refused",
                        "peer=\"%s\" ip=%s account=\"%s\" status=%s subject=\"%.*s\"", leaf->name,
                        leaf->peer.ip, leaf->account->name, status_name(st),
                        BYTES_ARG(change.pattern));
    }
    return st;
}

/* For interest_match(): returns false, which ends the search, at a subscription of <peer>. A pattern of one character,
 * such as ">", does not count, because it is hardly the inbox of a requester. */
static bool is_no_inbox_of(struct interest_entry *entry, void *peer)
{
    return subscription_of(entry)->peer != peer ||
           subscription_pattern(subscription_of(entry)).len == 1;
}

static bool has_interest_in(struct leaf *leaf, struct bytes subject)
{
    bool has_none;

    account_read(leaf->account);
    has_none = interest_match(&leaf->account->interest, subject, is_no_inbox_of, leaf, NULL);
    account_read_end(leaf->account);
    return !has_none;
}

/* Whether the other side may use this reply subject. It must not get around its permissions by showing subscribers
 * another subject, or by letting a responder publish for it. A hub that this node has dialled has no user here. */
static bool may_use_reply(struct leaf *leaf, struct bytes reply)
{
    return leaf_rules_accept_stored_subject(leaf, reply) &&
           (!leaf->view.is_restricted || reply_rule_check(&leaf->peer, reply) == NULL);
}

/* nats-server needs no permission for these responses, so a configuration that was written for it may lack one. */
static void explain_denial(const struct leaf *leaf, struct bytes subject)
{
    if (bytes_start_with(subject, bytes_of_str(SERVICE_REPLY_PREFIX)) && leaf->dial == NULL) {
        log_ratelimited(LOG_WARN, "leafnode.response_denied",
                        "peer=\"%s\" user=\"%s\" reason=\"%s\"", leaf->name,
                        login_user_name(&leaf->login),
                        "to serve an import, the user needs a publish permission for _R_.>");
    }
}

/* A leaf node that has logged in here may be a nats-server, which passes on any headers of its clients. */
static bool has_malformed_headers(const struct leaf *leaf, const struct event *message)
{
    if (!message->has_headers || leaf->dial != NULL ||
        headers_check(bytes_of(message->payload.data, message->header_len)) != HEADERS_MALFORMED)
        return false;
    log_ratelimited(LOG_WARN, "leafnode.malformed_headers", "peer=\"%s\" subject=\"%.*s\"",
                    leaf->name, BYTES_ARG(message->subject));
    return true;
}

static enum status on_message(struct link *link, const struct route_event *e,
                              struct block *input_block)
{
    struct leaf *leaf = (struct leaf *)link;
    enum leaf_crossing crossing = leaf_rules_check_in(leaf, e->message.subject);
    enum source_kind kind = leaf->is_hub ? SOURCE_HUB : SOURCE_LEAF;
    struct bytes reply = subject_without_gateway(e->message.reply);
    struct route_event plain;

    /* A hub with gateways sends the reply subject _INBOX.1 as _GR_.<cluster>.<server>._INBOX.1, because a request can
     * overtake the interest in its reply. Remove the prefix if that interest has arrived. Always remove it from
     * subjects such as $JS.ACK, because clients parse them. */
    if (reply.len < e->message.reply.len &&
        (reply.data[0] == '$' || has_interest_in(leaf, reply))) {
        plain = *e;
        plain.message.reply = reply;
        plain.message.tail.len = 0;
        e = &plain;
    }
    leaf->peer.shard->stats.leaf_in_msgs++;
    leaf->peer.shard->stats.leaf_in_bytes += e->message.payload.len;
    if (leaf->move != NULL && !leaf_move_admits(leaf, e, &kind))
        return STATUS_OK;
    if (crossing == LEAF_DENIED)
        explain_denial(leaf, e->message.subject);
    else if (crossing == LEAF_CROSSES && e->message.reply.len > 0 &&
             (subject_is_revocation(reply) || (leaf->rules.listed_bytes[LEAF_INWARD] > 0 &&
                                               !may_use_reply(leaf, e->message.reply))))
        crossing = LEAF_DENIED;
    else if (crossing == LEAF_CROSSES && has_malformed_headers(leaf, &e->message))
        crossing = LEAF_DENIED;
    if (traffic_is_sample(&leaf->peer)) {
        traffic_count(&leaf->peer, &(struct traffic_sample){.account = leaf->account,
                                                            .user = login_user_name(&leaf->login),
                                                            .subject = e->message.subject,
                                                            .size = e->message.payload.len});
    }
    if (crossing == LEAF_JS_BLOCKED) {
        delivery_refuse_routed(&leaf->peer, leaf->account, LOSS_JETSTREAM_DOMAIN, &e->message);
    } else if (crossing == LEAF_DENIED) { /* old hubs do not filter */
        delivery_refuse_routed(&leaf->peer, leaf->account,
                               leaf->is_hub ? LOSS_ROUTE_DENIED : LOSS_PUBLISH_DENIED, &e->message);
    } else if (leaf->login.has_dropping_limit &&
               !login_rate_limit_spend(&leaf->peer, e->message.payload.len)) {
        delivery_refuse_routed(&leaf->peer, leaf->account, LOSS_RATE_LIMIT, &e->message);
    } else if (e->message.reply.len == 0 || !leaf->is_hub ||
               !service_checks_refuse(leaf, &e->message)) {
        delivery_publish_routed(&leaf->peer, leaf->account, kind, e, input_block);
    }
    return STATUS_OK;
}

/* --- the other operations --------------------------------------------------------------------- */

static bool contains(struct bytes text, const char *part)
{
    return memmem(text.data, text.len, part, strlen(part)) != NULL;
}

/* Records an -ERR. After some errors, this node waits longer before it dials again. The connection stays open: if the
 * error is fatal, the other side closes it. */
static enum status on_error(struct leaf *leaf, const struct route_event *e)
{
    struct bytes text = e->message.args;

    if (leaf->dial != NULL && leaf->account == NULL)
        snprintf(leaf->failure, sizeof leaf->failure, "%.*s", BYTES_ARG(text));
    else
        log_ratelimited(LOG_WARN, "leafnode.error", "peer=\"%s\" ip=%s port=%u text=\"%.*s\"",
                        leaf->name, leaf->peer.ip, leaf->peer.port, BYTES_ARG(text));
    if (contains(text, "Loop detected") || contains(text, "same cluster name"))
        leaf->pause_ns = LOOP_PAUSE_NS;
    else if (contains(text, "minimum version required"))
        leaf->pause_ns = VERSION_PAUSE_NS;
    return STATUS_OK;
}

static enum status on_other(struct link *link, const struct route_event *e)
{
    struct leaf *leaf = (struct leaf *)link;

    switch (e->kind) {
    case ROUTE_CONNECT:
        return leaf_handshake_on_connect(leaf, e);
    case ROUTE_INFO:
        return leaf_handshake_on_info(leaf, e);
    case ROUTE_ERROR:
        return on_error(leaf, e);
    case ROUTE_PONG:
        leaf_gaps_pong(leaf);
        leaf_handover_pong(leaf);
        return STATUS_OK;
    default:
        return STATUS_OK;
    }
}

/* --- the functions of a peer ------------------------------------------------------------------ */

static size_t leaf_session_need(const struct peer *p, struct bytes rest)
{
    return leaf_parser_need(&p->limits, rest);
}

static void leaf_session_options_changed(struct peer *p)
{
    struct leaf *leaf = leaf_of(p);
    enum status st = leaf_login_options_changed(leaf);
    uint32_t payload_max = p->limits.payload_max;

    link_set_limits(&leaf->link, leaf_handshake_payload_max(leaf));
    if (st == STATUS_OK && leaf_has_outdated_rules(leaf))
        st = STATUS_ACCOUNT_CHANGED;
    if (st == STATUS_OK)
        st = link_rebuild_imports(&leaf->link);
    if (st != STATUS_OK)
        peer_close(p, st);
    else if (!leaf->link.is_dialled && p->limits.payload_max != payload_max)
        leaf_handshake_send_info(leaf, false); /* the leaf node drops larger messages itself */
}

static const char *leaf_session_name(const struct peer *p)
{
    return ((const struct leaf *)p)->name;
}

static struct ping_rules leaf_session_ping_rules(const struct peer *p)
{
    const struct options *options = p->shard->options;
    enum port_kind port = ((const struct leaf *)p)->by_websocket ? PORT_WEBSOCKET : PORT_NATS;

    return (struct ping_rules){
        .interval_ns = (uint64_t)client_protocol_options(port, options).ping_interval_ns,
        .unanswered_max = options->ping_max};
}

/* Tells the runtime that a dialled connection has ended, so it can dial again. Only a failed handshake has a reason. */
static void report_end(struct leaf *leaf)
{
    const struct leaf_callbacks *callbacks = &leaf->leafnodes->callbacks;
    struct leaf_end end = {.pause_ns = leaf->pause_ns, .is_handed_over = leaf->is_hub_leaving};

    if (leaf->account != NULL) {
        end.reason = NULL;
    } else if (leaf->failure[0] != '\0') {
        end.reason = leaf->failure;
    } else if (leaf->peer.status == STATUS_PEER_CLOSED && leaf->by_websocket) {
        end.reason = "it closed the connection; is this a WebSocket port, and does the hub have "
                     "leafnodes.listen?";
    } else if (leaf->peer.status == STATUS_PEER_CLOSED) {
        end.reason = "it closed the connection; is this the port for leaf nodes?";
    } else if (leaf->peer.status == STATUS_AUTH_TIMEOUT && !leaf->link.has_connected) {
        end.reason = "it sent no INFO in time; a WebSocket port needs ws://, otherwise see "
                     "first_info_timeout and tls.handshake_first";
    } else {
        end.reason = status_reason(leaf->peer.status);
    }
    callbacks->closed(callbacks->arg, leaf->dial, &end);
}

static void leaf_session_closed(struct peer *p)
{
    struct leaf *leaf = leaf_of(p);
    bool is_handed_over = leaf->is_hub_leaving && p->status == STATUS_PEER_CLOSED;

    leaf_gaps_closed(leaf);
    leaf_move_closed(leaf);
    if (leaf->account != NULL) {
        log_event(LOG_INFO, "leafnode.disconnected", "peer=\"%s\" ip=%s port=%u reason=\"%s\"",
                  leaf->name, p->ip, p->port,
                  is_handed_over ? "Handed Over" : status_reason(p->status));
    }
    if (leaf->dial != NULL && !leaf->is_replaced)
        report_end(leaf);
    leaf_login_leave(leaf);
    leaf_unregister(leaf);
}

static void leaf_session_free(struct peer *p)
{
    struct leaf *leaf = leaf_of(p);

    peer_close(p, STATUS_SHUTDOWN); /* no effect if it is already closing */
    while (!leaf_shed(p))
        continue;
    MODULES_CALL_IN(events, peer_left, p);
    LIST_REMOVE(leaf);
    leaf_login_forget_connect(leaf);
    login_leave_account(p, leaf->link.account);
    login_end(p);
    leaf_rules_fini(&leaf->rules);
    fence_cancel(p->shard, &leaf->fence);
    link_fini(&leaf->link);
    free(leaf);
}

static const struct link_kind leaf_kind = {
    .peer = {LINK_PEER_KIND, .input = link_session_input, .type = PEER_LEAF, .name = "leafnode",
             .login = &leaf_login_rules, .need = leaf_session_need,
             .options_changed = leaf_session_options_changed, .ping_rules = leaf_session_ping_rules,
             .name_of = leaf_session_name, .closed = leaf_session_closed, .shed = leaf_shed,
             .free = leaf_session_free, .check = leaf_check},
    .parse = leaf_parser_next,
    .on_message = on_message,
    .on_interest = set_interest,
    .on_other = on_other,
};

struct leaf *leaf_session_open(struct leafnodes *leafnodes, const struct peer_setup *setup,
                               const struct leaf_dialled *dialled)
{
    struct peer_setup of_leaf = *setup;
    struct leaf *leaf = calloc(1, sizeof *leaf);

    if (leaf == NULL)
        return NULL;
    of_leaf.kind = &leaf_kind.peer;
    of_leaf.shard = leafnodes->home;
    if (!link_init(&leaf->link, &of_leaf, dialled != NULL)) {
        free(leaf);
        return NULL;
    }
    leaf->leafnodes = leafnodes;
    leaf->first_cid = leaf->peer.cid;
    if (dialled != NULL) {
        leaf->remote = dialled->remote;
        leaf->url = dialled->url;
        leaf->key = dialled->key;
        leaf->dial = dialled->dial;
        leaf->needs_tls = dialled->remote->needs_tls || dialled->has_used_tls;
        leaf->is_hub = !dialled->remote->is_leaf;
    }
    LIST_ADD(&leafnodes->first, leaf);
    leaf->tls = setup->tls;
    leaf->by_websocket = setup->transport == TRANSPORT_WEBSOCKET;
    login_expect_connect(&leaf->peer);
    if (dialled != NULL) {
        leaf_move_begin(leaf);
        return leaf;
    }
    if (!login_begin(&leaf->peer,
                     leaf->by_websocket ? CONNECTION_LEAFNODE_WEBSOCKET : CONNECTION_LEAFNODE,
                     true))
        peer_close(&leaf->peer, STATUS_OUT_OF_MEMORY);
    leaf_handshake_send_info(leaf, false);
    return leaf;
}

void leaf_session_handshake_failed(struct leaf *leaf, const char *reason)
{
    if (leaf->dial != NULL)
        snprintf(leaf->failure, sizeof leaf->failure, "%s", reason);
    else
        log_ratelimited(LOG_INFO, "leafnode.handshake_failed", "ip=%s port=%u reason=\"%s\"",
                        leaf->peer.ip, leaf->peer.port, reason);
}

void leaf_session_update_urls(struct leafnodes *leafnodes)
{
    const char *items[LEAF_URLS_MAX];
    struct server_urls urls = leafnodes_list_urls(leafnodes, "127.0.0.1", items);
    uint64_t digest = 0;

    for (size_t i = 0; i < urls.count; i++)
        digest += bytes_digest(bytes_of_str(items[i]), 0);
    if (digest == leafnodes->urls_digest)
        return;
    leafnodes->urls_digest = digest;
    for (struct leaf *l = leafnodes->first; l != NULL; l = l->next) {
        if (l->account != NULL && l->dial == NULL)
            leaf_handshake_send_info(l, false);
    }
}
