/* end_user: the rules for the messages of a client that has logged in with a token (node/auth/tokens.h).
 *
 * Backends receive these messages, and must be able to trust their reply subjects and the headers of the node.
 *
 * publish_checks.c calls these checks. For example, with the option sender_header the node adds "Nats-Sender: ann" to
 * each message of the user ann. If ann sends that header herself, the node replaces it, so she cannot pose as somebody
 * else. Without the option, an end user's message with that header is refused.
 *
 * Threads    The client's shard. */
#ifndef NATTER_NODE_BROKER_SESSION_END_USER_H
#define NATTER_NODE_BROKER_SESSION_END_USER_H

#include "node/broker/client/client.h"

#define SENDER_HEADER "Nats-Sender"

/* Publishers pay for matching an end user's wildcards. A thousand long ones would take milliseconds per subject. */
#define END_USER_WILDCARD_TOKENS_MAX 16

/* The end of the permissions violation for a name that end_user_may_use() refuses. */
#define END_USER_NAME_ADVICE                                                                       \
    ", too long or not printable UTF-8; see limits.max_subject in authorization.tokens"

/* Whether <user> may use <name> as a subject, reply, queue group or sid. True for NULL and users without a token. */
bool end_user_may_use(const struct user *user, struct bytes name);

/* Returns NULL if <user>, which may be NULL, may use this NATS sid. Otherwise returns the end of the permissions
 * violation, a constant text. */
const char *end_user_check_sid(const struct user *user, struct bytes sid);

/* Returns NULL if the client, whose user must be of AUTH_JWT, may send the message. Otherwise returns the end of the
 * permissions violation, a constant text. */
const char *end_user_check_message(const struct client *c, const struct event *e);

/* Call it for a denied publish. Reports a problem if it looks like the response of a backend whose allow_responses does
 * not cover it, for example after a reconnect. A late answer to a health check is harmless, and is not reported. */
void end_user_report_denied_response(struct client *c, struct bytes subject);

/* Call it when a limit refuses a subscription of a client that has <count> of them. Reports a problem if it is the
 * limit that the replicas of a backend share. */
void end_user_report_backend_limit(const struct client *c, uint32_t count);

/* Gives *e a payload with SENDER_HEADER, which is valid until the next call, and no tail.
 *   STATUS_PAYLOAD_TOO_LARGE, STATUS_OUT_OF_MEMORY  *e is unchanged */
enum status end_user_add_sender(struct client *c, struct event *e);

/* Call it for a refused subscription. If the client has used a default inbox instead of its
 * permissions_reply_prefix(), this adds the remedy to <denial>, and reports a problem. */
void end_user_advise_prefix(struct client *c, struct bytes pattern, struct denial *denial);

#endif
