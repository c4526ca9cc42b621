/* link_session: reads the operations of another server, on a route or a leaf connection (link/link.h).
 *
 * It checks their order, answers PING, skips what is too large, and lets the link wait when it has used up its time. A
 * struct link_kind handles the rest: see route_session.c and leaf_session.c.
 *
 * A link is *registered* once its handshake is complete. A leaf connection then has its one <account>. On a route that
 * field stays NULL, since each line names its account.
 *
 * natter nodes also send three operations for the store. LVAL and LVSYNC exchange stored values. LVER announces the
 * *stamps* of the next messages: the versions by which all nodes agree on their order.
 *
 * Threads   the link's shard. */
#ifndef NATTER_NODE_BROKER_SESSION_LINK_SESSION_H
#define NATTER_NODE_BROKER_SESSION_LINK_SESSION_H

#include "lib/nats/route_parser.h"
#include "node/broker/link/link.h"

/* A handler returns why the operation is refused, or STATUS_OK. The link may then wait or close. Only CONNECT, INFO,
 * LANE, PING, PONG and -ERR arrive before the link is registered. If an accepted link has a login, only the first
 * three arrive before its CONNECT has succeeded. */
struct link_kind {
    struct peer_kind peer; /* first; begin it with LINK_PEER_KIND */
    enum status (*parse)(const struct parser_limits *limits, struct bytes *in,
                         struct route_event *event);
    enum status (*on_message)(struct link *link, const struct route_event *e,
                              struct block *input_block);
    /* RS+, RS-, LS+ and LS-. <weight> 0: no interest any more. */
    enum status (*on_interest)(struct link *link, const struct route_event *e, uint32_t weight);
    /* All other operations. For PING and PONG, this follows the answer and keepalive_pong(). */
    enum status (*on_other)(struct link *link, const struct route_event *e);
    /* Answers a PING later, behind messages that wait, and returns true. NULL: nothing ever waits. */
    bool (*delay_pong)(struct link *link);
};

size_t link_session_input(struct peer *p, struct bytes in, struct block *input_block);

/* The members of struct peer_kind that are the same for all links. */
#define LINK_PEER_KIND                                                                             \
    .account_of = link_account, .is_unauthenticated = link_is_unauthenticated,                     \
    .pending_max = link_pending_max, .has_interest = link_has_interest

#endif
