/* status: everything that can go wrong with a peer.
 *
 * One table says for each status which -ERR text the peer receives, whether the connection
 * closes, and which reason monitoring shows for it. Clients compare the -ERR texts to the letter
 * (docs/reference/protocol.md): never change or invent one. */
#ifndef NATTER_LIB_NATS_STATUS_H
#define NATTER_LIB_NATS_STATUS_H

#include "lib/base/bytes.h"

/* The effect on the connection. */
enum status_fate {
    STAYS_OPEN,
    CLOSES,
    CLOSES_AND_LOGS, /* closes; also logged if the peer has not authenticated */
    CLOSES_AT_ONCE,  /* closes, and discards its output */
    CLOSES_SLOW      /* the same, because the peer reads too slowly */
};

/* X(status, -ERR text or NULL if the peer receives none, fate, reason shown for the closed connection)
 *
 * A remark such as "text names the account" means that the caller composes the -ERR itself. STATUS_AUTH_UNAVAILABLE
 * means that the node could not check a login, for example because keys were missing. It has no -ERR, so that the
 * client tries again, and does not take its credentials for wrong. */
#define STATUS_TABLE(X)                                                                            \
    X(STATUS_OK, NULL, STAYS_OPEN, "")                                                             \
    X(STATUS_MORE, NULL, STAYS_OPEN, "") /* the parser needs more bytes; not an error */           \
    X(STATUS_PEER_CLOSED, NULL, CLOSES, "Client Closed")                                           \
    X(STATUS_READ_ERROR, NULL, CLOSES, "Read Error")                                               \
    X(STATUS_WRITE_ERROR, NULL, CLOSES, "Write Error")                                             \
    X(STATUS_SHUTDOWN, NULL, CLOSES, "Server Shutdown")                                            \
    X(STATUS_KICKED, NULL, CLOSES, "Kicked") /* by a request in the system account */              \
    X(STATUS_MOVED, NULL, CLOSES, "Moved")   /* by a drain */                                      \
    X(STATUS_DUPLICATE_CLIENT_ID, NULL, CLOSES, "Duplicate Client ID") /* a newer one has it */    \
    X(STATUS_UNSUPPORTED, NULL, CLOSES, "Unsupported Feature")         /* by refuse_unsupported */ \
    X(STATUS_MESSAGE_DROPPED, NULL, CLOSES, "Message Dropped") /* MQTT 3 has no other answer */    \
    X(STATUS_UNKNOWN_OPERATION, "Unknown Protocol Operation", CLOSES_AND_LOGS, "Parse Error")      \
    X(STATUS_BAD_ARGUMENTS, NULL, CLOSES_AND_LOGS, "Parse Error")                                  \
    X(STATUS_BAD_CONNECT, NULL, CLOSES_AND_LOGS, "Parse Error")                                    \
    X(STATUS_PEER_ERROR, NULL, CLOSES, "Client Closed") /* the peer sent -ERR */                   \
    X(STATUS_LINE_TOO_LONG, "maximum control line exceeded", CLOSES_AND_LOGS,                      \
      "Maximum Control Line Exceeded")                                                             \
    X(STATUS_PAYLOAD_TOO_LARGE, "Maximum Payload Violation", CLOSES_AND_LOGS,                      \
      "Maximum Message Payload Exceeded")                                                          \
    X(STATUS_HEADERS_NOT_NEGOTIATED, NULL, CLOSES, "Message Header Violation")                     \
    X(STATUS_BAD_PROTOCOL_VERSION, "invalid client protocol", CLOSES_AND_LOGS,                     \
      "Bad Client Protocol Version")                                                               \
    X(STATUS_NO_RESPONDERS_NEEDS_HEADERS, "no responders requires headers support", CLOSES,        \
      "No Responders Requires Headers")                                                            \
    X(STATUS_NOT_AUTHORIZED, "Authorization Violation", CLOSES, "Authentication Failure")          \
    X(STATUS_AUTH_UNAVAILABLE, NULL, CLOSES, "Authentication Unavailable") /* clients try again */ \
    X(STATUS_ACCOUNT_CHANGED, NULL, CLOSES, "Authentication Failure") /* user moved by reload */   \
    X(STATUS_USER_CHANGED, "User Changed", CLOSES, "User Changed")    /* by a second CONNECT */    \
    X(STATUS_TOO_MANY_CONNECTIONS, "maximum connections exceeded", CLOSES_AND_LOGS,                \
      "Maximum Connections Exceeded")                                                              \
    X(STATUS_ADDRESS_BLOCKED, "too many failed logins from this address; try again in a minute",   \
      CLOSES_AND_LOGS, "Too Many Failed Logins")                                                   \
    X(STATUS_NODE_FULL, "maximum connections exceeded", CLOSES, "No Memory For More Clients")      \
    X(STATUS_ACCOUNT_FULL, "maximum account active connections exceeded", CLOSES_AND_LOGS,         \
      "Maximum Account Connections Exceeded")                                                      \
    X(STATUS_AUTH_TIMEOUT, "Authentication Timeout", CLOSES_AND_LOGS, "Authentication Timeout")    \
    X(STATUS_AUTH_EXPIRED, "User Authentication Expired", CLOSES, "Authentication Expired")        \
    X(STATUS_AUTH_REVOKED, "User Authentication Revoked", CLOSES, "Credentials Revoked")           \
    X(STATUS_ACCOUNT_EXPIRED, "Account Authentication Expired", CLOSES, "Authentication Expired")  \
    X(STATUS_NO_SUBSCRIPTIONS_LEFT, "maximum subscriptions exceeded", CLOSES,                      \
      "Maximum Subscriptions Exceeded") /* a token has set the limit to those in use, or less */   \
    X(STATUS_TLS_HANDSHAKE, NULL, CLOSES, "TLS Handshake Failure")                                 \
    X(STATUS_TLS_VIOLATION, NULL, CLOSES_AND_LOGS,                                                 \
      "Protocol Violation") /* bad data after handshake */                                         \
    X(STATUS_WRONG_PORT, "attempted to connect to route port", CLOSES_AND_LOGS, "Incorrect Port")  \
    X(STATUS_CLIENT_PORT, NULL, CLOSES, "Incorrect Port") /* we dialled it for a route */          \
    X(STATUS_HTTP_PORT, NULL, CLOSES, "Incorrect Port")   /* we dialled it for a route */          \
    X(STATUS_PROTOCOL_ORDER, NULL, CLOSES_AND_LOGS,                                                \
      "Protocol Violation")                                     /* valid, but out of order */      \
    X(STATUS_BAD_FRAME, NULL, CLOSES, "Protocol Violation")     /* invalid WebSocket frame */      \
    X(STATUS_NOT_WEBSOCKET, NULL, CLOSES, "Protocol Violation") /* on a WebSocket port */          \
    X(STATUS_BAD_PROXY_HEADER, NULL, CLOSES, "Protocol Violation")                                 \
    X(STATUS_SELF_ROUTE, NULL, CLOSES, "Duplicate Route") /* the node dialled itself */            \
    X(STATUS_DUPLICATE_ROUTE, NULL, CLOSES, "Duplicate Route")                                     \
    X(STATUS_ROUTE_REMOVED, NULL, CLOSES, "Route Removed") /* no longer configured */              \
    X(STATUS_LANE_ENDED, NULL, CLOSES, "Lane Ended")   /* not needed, or its route has closed */   \
    X(STATUS_LANE_BROKEN, NULL, CLOSES, "Lane Broken") /* closes the route of that lane */         \
    X(STATUS_DUPLICATE_NAME, NULL, CLOSES_AND_LOGS, "Duplicate Server Name")                       \
    X(STATUS_WRONG_CLUSTER, NULL, CLOSES, "Cluster Name Conflict") /* text names both */           \
    X(STATUS_NAME_TOO_LONG, "names in INFO have at most 255 bytes, zones 63", CLOSES_AND_LOGS,     \
      "Name Too Long")                                                                             \
    X(STATUS_WRONG_LEAF_PORT, "attempted to connect to leaf node port", CLOSES_AND_LOGS,           \
      "Incorrect Port")                                                                            \
    X(STATUS_NO_LEAF_PORT, NULL, CLOSES_AND_LOGS, "Incorrect Port") /* we dialled it for a hub */  \
    X(STATUS_SAME_CLUSTER, "remote leafnode has same cluster name", CLOSES_AND_LOGS,               \
      "Cluster Name Conflict")                                                                     \
    X(STATUS_DUPLICATE_LEAF, "Duplicate Remote LeafNode Connection", CLOSES_AND_LOGS,              \
      "Duplicate Remote LeafNode Connection")                                                      \
    X(STATUS_OLD_LEAF, NULL, CLOSES_AND_LOGS, "Minimum Version Required") /* text names it */      \
    X(STATUS_LEAF_LOOP, NULL, CLOSES, "Loop Detected") /* text names the account */                \
    X(STATUS_STALE, "Stale Connection", CLOSES, "Stale Connection")                                \
    X(STATUS_SLOW_PENDING, NULL, CLOSES_SLOW, "Slow Consumer (Pending Bytes)")                     \
    X(STATUS_SLOW_DEADLINE, NULL, CLOSES_SLOW, "Slow Consumer (Write Deadline)")                   \
    X(STATUS_OUT_OF_MEMORY, NULL, CLOSES_AT_ONCE, "Out Of Memory")                                 \
    X(STATUS_UNFINISHED_MESSAGE, NULL, CLOSES, "Unfinished Message") /* under memory pressure */   \
    X(STATUS_UNFINISHED_LOGIN, NULL, CLOSES_AND_LOGS, "Too Many Unfinished Logins")                \
    X(STATUS_BAD_SUBJECT, "Invalid Subject", STAYS_OPEN, "")                                       \
    X(STATUS_BAD_PUBLISH_SUBJECT, "Invalid Publish Subject", STAYS_OPEN, "")                       \
    X(STATUS_TOO_MANY_SUBSCRIPTIONS, "maximum subscriptions exceeded", STAYS_OPEN, "")             \
    X(STATUS_DENIED, NULL, STAYS_OPEN, "") /* text: see client_deny() */

enum status {
#define STATUS_NAME(name, text, fate, reason) name,
    STATUS_TABLE(STATUS_NAME)
#undef STATUS_NAME
        STATUS_COUNT /* number of statuses */
};

const char *status_text(enum status st); /* the -ERR text without quotes; NULL: send none */
enum status_fate status_fate(enum status st);
const char *status_reason(enum status st); /* why the connection closed, for monitoring */
const char *status_name(enum status st);   /* for logs: "BAD_SUBJECT" */

/* Whether <reason> means that the server has closed a working client against its will, as with a slow consumer.
 * Failed logins and handshakes do not count, because any port scanner can cause them. Invalid input counts only if
 * the client <has_connected>, which means that it has sent a CONNECT with "lang". */
bool status_reason_is_cut_off(const char *reason, bool has_connected);

static inline bool status_discards_output(enum status st)
{
    return status_fate(st) == CLOSES_AT_ONCE || status_fate(st) == CLOSES_SLOW;
}

/* Writes "-ERR '<text>' CRLF" and returns its length. <text> may contain names from peers, so
 * control characters become '?'. Longer texts are cut. */
#define STATUS_ERROR_MAX 1024
size_t status_write_error(char out[STATUS_ERROR_MAX], struct bytes text);

#endif
