/* publish_checks: whether a client of any protocol may publish a message.
 *
 * Add a new rule for messages to check_publish(), and make sure that client_set_checks() selects the clients to which
 * it applies. The unit tests and the simulator abort if it does not.
 *
 * Threads   the client's shard. */
#ifndef NATTER_NODE_BROKER_SESSION_PUBLISH_CHECKS_H
#define NATTER_NODE_BROKER_SESSION_PUBLISH_CHECKS_H

#include "node/broker/client/client.h"

/* The result of the checks below. If the message goes no further, they have counted its loss, and have called
 * client_tell_verdict(). It can be accepted nevertheless, as when the node itself has taken it. */
struct checked {
    struct verdict verdict;
    bool passes;
};

/* Checks a publish against quotas, mappings, permissions and reserved subjects.
 *
 * Most clients skip this function: a new check needs its condition in client_set_checks(). */
struct checked check_publish(struct client *c, struct event *e);

/* Calls check_publish() for a message that may take the fast path afterwards, unless the message is a request to the
 * store (store_requests.h). */
struct checked check_ordinary_publish(struct client *c, struct event *e);

/* These two return false for a denial, which they have counted and told. */

/* Checks the permission when a batch begins. The result also applies to the next messages to that subject. With
 * allow_responses it can change from message to message, so check_publish() has checked it instead. */
bool check_publish_permission(struct client *c, struct bytes subject);

/* Whether the client may publish to the destination of its trace. If not, the message is dropped, as nats-server
 * does. An end user with a token may not trace: it would learn the names and subscriptions of others. A leaf node or
 * hub would apply mappings to the event, so a destination also follows the rule for reply subjects. */
bool check_trace_destination(struct client *c, const struct event *e);

static inline bool may_be_reserved(struct bytes subject)
{
    return subject.len > 0 && (subject.data[0] == '_' || subject.data[0] == '$');
}

/* Whether a message needs check_publish() whichever client has sent it. */
static inline bool is_special_message(const struct client *c, const struct event *e)
{
    return may_be_reserved(e->subject) ||
           (e->reply.len > 0 && (may_be_reserved(e->reply) || c->permission_cache != NULL));
}

#endif
