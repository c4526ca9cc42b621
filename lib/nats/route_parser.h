/* route_parser: reads the protocols that servers speak with each other, on routes and with leaf nodes. It works like
 * parser.h.
 *
 *     RMSG account subject [reply] size CRLF payload CRLF
 *     RMSG account subject + reply queue... size ...       with a reply and queue groups to deliver to
 *     RMSG account subject | queue... size ...             with queue groups to deliver to
 *     HMSG account subject ... header-size size ...        the same with headers
 *     RS+ account subject [queue weight]                   the peer has subscribers from now on
 *     RS- account subject [queue]                          the peer has none any more
 *     LVER word...                                         the versions of the next messages (natter only)
 *     LVSYNC account word...                               a step of the exchange of last values (natter only)
 *     LVAL account subject word... header-size size        a last value, with its payload (natter only)
 *     MMSG account subject word... header-size size        a module's message (natter only)
 *     LANE word...                                         about further connections (natter only)
 *     MOD module word...                                   a line of a protocol or a feature (natter only)
 *     LMSG origin account subject ... header-size size     a message from leaf nodes of the cluster <origin>
 *     LS+ origin account subject [queue weight]            interest of leaf nodes of the cluster <origin>
 *     LS- origin account subject [queue]
 *     CONNECT json, INFO json, PING, PONG, +OK, -ERR 'text'
 *
 * With leaf nodes, there are no accounts, and LMSG, LS+ and LS- instead of RMSG, RS+ and RS-:
 *
 *     LMSG subject [reply] size CRLF payload CRLF
 *     LS+ subject [queue weight]
 *
 * The parser does not check whether accounts exist and subjects are valid. A single word between the subject
 * and the sizes is a reply, even "+" or "|". A weight of 0 is read as 1; nats-server accepts it, too.
 *
 * Cost       About 170 instructions (11 ns) for a short message in the form that nodes normally use;
 *            60 more with a reply, 75 more with a queue group. Everything else takes the general path,
 *            which is several times slower and gives the same results. Headers are read once, other payload bytes
 *            never.
 * Threads    Any. Allocates nothing. */
#ifndef NATTER_LIB_NATS_ROUTE_PARSER_H
#define NATTER_LIB_NATS_ROUTE_PARSER_H

#include "lib/nats/parser.h"

enum route_event_kind {
    ROUTE_CONNECT,     /* message.args: the JSON */
    ROUTE_INFO,        /* message.args: the JSON */
    ROUTE_MESSAGE,     /* RMSG, HMSG or LMSG */
    ROUTE_INTEREST,    /* RS+ or LS+ */
    ROUTE_NO_INTEREST, /* RS- or LS- */
    ROUTE_PING,
    ROUTE_PONG,
    ROUTE_ERROR,          /* -ERR; message.args: the text without quotes */
    ROUTE_VALUE,          /* LVAL; message.args: the words between the subject and the sizes */
    ROUTE_VALUE_SYNC,     /* LVSYNC; message.args: the words after the account */
    ROUTE_VERSION,        /* LVER; message.args: its words */
    ROUTE_MODULE_MESSAGE, /* MMSG; like ROUTE_VALUE */
    ROUTE_LANE,           /* LANE; message.args: its words */
    ROUTE_TOKEN_KEYS,     /* KEYS; the same */
    ROUTE_MODULE,         /* MOD; message.args: the name of a module, and its words */
    ROUTE_IGNORED         /* +OK, and A+ of gateways */
};

struct route_event {
    enum route_event_kind kind;
    /* of operations that name one; empty with leaf nodes */
    struct bytes account;

    /* LMSG, LS+ and LS- on routes: the cluster of leaf nodes that it comes from. Otherwise empty. nats-servers before
     * 2.10 leave it out of LS-, which has no fixed number of words: see route_event_shift(). */
    struct bytes origin;

    /* ROUTE_MESSAGE: the queue groups to deliver to, as the peer wrote them: names separated by
     * one space in canonical form, else by one or more spaces and tabs. May be empty. */
    struct bytes queues;

    uint32_t weight; /* ROUTE_INTEREST: group members, at least 1; else 0 */
    bool is_silent;  /* set only for ROUTE_INTEREST and its withdrawal: the line had the weight 0 */

    /* Subject, reply, queue (of RS+ and RS-), args, payload, headers and tail are as in parser.h.
     * The tail is also empty if there are queue groups between the reply and the sizes. The kind
     * is EVENT_PUBLISH or EVENT_TRACED for a ROUTE_MESSAGE, else EVENT_IGNORED. */
    struct event message;
};

/* Reads the first operation in *in, describes it in *event, and removes it from *in. Returns the
 * statuses of parser_next(), but -ERR is an event. The limits apply as for clients. <control_line_max>
 * must be larger than for them, because it also limits INFO and lists of queue groups. */
enum status route_parser_next(const struct parser_limits *limits, struct bytes *in,
                              struct route_event *event);

/* Reads an LS- of a server that leaves out the origin: each word moves to the field after its own. */
void route_event_shift(struct route_event *event);

/* Returns the length of the first operation in <in>; see parser_need(). */
size_t route_parser_need(const struct parser_limits *limits, struct bytes in);

/* The same for the protocol of leaf nodes. */
enum status leaf_parser_next(const struct parser_limits *limits, struct bytes *in,
                             struct route_event *event);
size_t leaf_parser_need(const struct parser_limits *limits, struct bytes in);

#endif
