/* leaf: connections between clusters. A leaf node connects one of its accounts with an account of its hub.
 *
 *     client --> leaf node --> hub --> other leaf nodes, nodes and clients of the hub's cluster
 *
 * Either side can be nats-server or natter-node, and a node can be both at once. Each side tells the other which
 * subjects its account is interested in (LS+ and LS-), and sends only messages to these (LMSG). The names of the
 * accounts may differ.
 *
 * A leaf node's interest counts like that of this node's own clients, so other nodes learn of it. A hub's does not:
 * each node of a cluster has its own connection to the hub. No side learns of interest that came from itself, or from
 * another server of the same cluster, nor receives such messages.
 *
 * The connections of an account share one list of its interest: see account/leaf_interest.h. Each sends its part in
 * steps (shard/step.h), when it is its turn. Changes precede later messages, unless the connection is very far behind:
 * then only the interest in their reply subjects does.
 *
 * Loop detection. Leaf connections must form a tree, because messages would circle in a ring. A server finds a ring
 * by announcing interest in a subject that nobody can guess. If that interest comes back, the server closes the
 * connection that has brought it. There are three kinds of these *loop subjects*:
 *
 * 1. "$LDS.<random>" is the one of NATS. It finds a ring that returns to the same node, such as A -> B -> C -> A. A
 * hub also closes a leaf node that announces a loop subject which the hub already has from another cluster of leaf
 * nodes. So a leaf node that replays the subject of another one only disconnects itself.
 *
 * 2. A ring can also leave a cluster at one node, and return at another. So a node with a cluster, or with several
 * hubs, also announces a *ring subject*, "$LDS.natter.<n>", which all nodes of its cluster recognize. Unlike other
 * interest, it is also passed from other nodes and from hubs to hubs. nats-servers never get it: old ones return
 * such subjects to the cluster that they come from, which would look like a ring.
 *
 * 3. A leaf node that has permissions or is isolated is *guarded*. It does not learn the loop subjects of other
 * servers, with which it could get them disconnected. That would hide the ring in which two guarded leaf nodes, A
 * and B, both connect to the hubs H1 and H2. So a hub announces a *hub subject* to its guarded leaf nodes:
 *
 *     H1 --$LDS.hub.<n>--> A --$LDS.hub.<n>--> H2 --$LDS.echo.<hash>--> B --$LDS.echo.<hash>--> H1
 *
 * H2 gives B only a hash of the subject, called its *echo*. H1's cluster recognizes the echo, and closes B. B cannot
 * use the echo against A, because no hub passes an echo on to a guarded leaf node.
 *
 * session/leaf_session.h has the handshake and the operations, and calls the functions here in this order:
 * leaf_register() after the login, leaf_set_interest() for each LS+ and LS-, then leaf_unregister() and leaf_shed().
 *
 * Ownership  A leaf owns the other side's subscriptions.
 * Threads    The home shard's. All shards move <view.position>, with the account locked for writing.
 * Limits     link_messages_max(): further messages are dropped, and counted. max_subscriptions. Beyond
 *            LINK_PROTOCOL_PENDING_MAX of changes the connection closes. */
#ifndef NATTER_NODE_BROKER_LEAFNODE_LEAF_H
#define NATTER_NODE_BROKER_LEAFNODE_LEAF_H

#include "lib/nats/leaf_connect.h"
#include "lib/nats/server_info.h"
#include "node/broker/account/accounts.h"
#include "node/broker/leafnode/leaf_rules.h"
#include "node/broker/link/link_interest.h"
#include "node/broker/login/login.h"
#include "node/broker/shard/source.h"

struct leaf_move;
struct leafnodes;
struct user_key;

/* "$LDS." and 22 characters. Each account of a server has one, and announces it on all its leaf connections. If it
 * comes back, the connections form a ring. */
#define LEAF_LOOP_SUBJECT_LEN 27

/* How far a hub has handed over a leaf node: see leaf_handover.h. */
enum handover_stage {
    HANDOVER_NONE,
    HANDOVER_TO_ASK,
    HANDOVER_ASKED,
    HANDOVER_MOVED,    /* it says that it has switched to another node */
    HANDOVER_FLUSHING, /* the routes may still have messages that it expects from this node */
    HANDOVER_TO_WITHDRAW,
    HANDOVER_WITHDRAWN
};

/* A connection's next step in reporting missed messages: see leaf_gaps.h. */
enum gap_stage {
    GAP_NEW, /* its first interest has yet to be sent */
    GAP_AWAITS_FENCE,
    GAP_AWAITS_PONG,
    GAP_NONE,
    GAP_SENT, /* and the PING behind that line is unanswered */
    GAP_TO_SEND_AGAIN
};

struct leaf {
    union { /* first */
        struct link link;
        struct peer peer; /* short for link.peer */
    };
    struct leafnodes *leafnodes;
    struct leaf *next; /* in <leafnodes> */
    struct leaf **back;
    struct account *account; /* link.account, but NULL again when it closes */
    struct leaf_view view;   /* what the other side knows of the account's interest */
    bool has_view;    /* <view> is attached to the account, which lasts until leaf_shed() is done */
    bool has_learned; /* the first LS+ were sent */
    bool has_ring_subject; /* this node announces its ring subject on the connection */
    bool has_hub_subject;  /* this node announces its hub subject on the connection */
    /* How many of the entries that the account's interest had at the login are still to be sent. */
    uint32_t first_count;
    uint64_t backlog_count; /* entries that it has looked at since it was last up to date */
    enum gap_stage gap_stage;
    uint64_t gap_pongs; /* link.pongs when the PING of that stage has been answered */
    enum handover_stage handover;
    struct fence_waiter fence; /* see leaf_handover_fence() */
    uint16_t fence_count;      /* that the leaf node has asked for */
    bool awaits_fence;         /* this node has asked its hub for one */
    bool has_given_notice;     /* the leaf node has said that it stops or moves */
    uint64_t move_due_ns;      /* for HANDOVER_ASKED */
    struct leaf_move *move;    /* see session/leaf_move.h; NULL: this node does not move */
    uint64_t first_cid; /* its own cid, or that of the first connection that it has replaced */
    uint64_t twin_cid;  /* the other connection of its last move; 0: none */
    /* if this node has connected to a hub; otherwise NULL */
    const struct leaf_remote *remote;
    const struct seed_url *url;
    const struct user_key *key; /* to log in with; may be empty */
    void *dial;                 /* for leaf_callbacks */
    bool needs_tls;             /* whatever the first INFO says, which is not encrypted */
    uint64_t pause_ns;          /* at least, before it connects again */
    /* The hub node drains or stops, so this node dials another one without a pause. */
    bool is_hub_leaving;
    bool is_replaced; /* for that, leaf_callbacks.closed() has been called early */
    bool is_hub;      /* the other side is the hub */
    bool is_natter;   /* the other side is natter with the same NATTER_PROTOCOL */
    int64_t proto;    /* of the other side: see TRACE_PROTOCOL */
    char name[SERVER_INFO_NAME_MAX + 1];
    char cluster[SERVER_INFO_NAME_MAX + 1];    /* of the other side, as other nodes know it */
    uint64_t origin;                           /* interest_origin() of that name */
    char remote_account[ACCOUNT_NAME_MAX + 1]; /* the account on the other side, as far as known */
    struct leaf_rules rules;                   /* replace them with leaf_set_rules() */
    struct tls_offer tls;
    bool by_websocket;
    bool has_begun_events; /* see system_account/client_events.h */
    struct login login;
    /* for a leaf node that has connected: see session/leaf_login.h */
    bool is_counted;              /* towards the limits of connections */
    struct leaf_connect *connect; /* until it has logged in */
    char failure[256]; /* why the other side refuses the connection, as far as it has said; or "" */
};

/* How a connection to a hub has ended. */
struct leaf_end {
    uint64_t pause_ns;   /* at least, before the next attempt */
    bool is_handed_over; /* the next attempt needs no pause */
    const char *reason;  /* why the hub could not be used; NULL: it was connected */
};

/* Functions that the runtime provides. */
struct leaf_callbacks {
    void *arg;
    /* The connection that leaf->dial has opened is closed, or about to be. Called once for each. */
    void (*closed)(void *arg, void *dial, const struct leaf_end *end);
    /* The hub names addresses where this node can also connect to it. They replace those that it has named before. */
    void (*learned)(void *arg, void *dial, const struct server_urls *urls);
    /* Starts TLS on this connection. False: leaf->failure says why not. */
    bool (*encrypt)(void *arg, void *dial, struct peer *peer);
    /* <peer> is a WebSocket client that has asked for the path of leaf nodes: takes its socket, which becomes a leaf.
     * Any thread. */
    void (*adopt)(void *arg, struct peer *peer);
};

/* All leaf connections of a node. */
struct leafnodes {
    struct shard *home;
    struct leaf *first;
    struct leaf_callbacks callbacks;
    struct deadline handover; /* see leaf_handover.h */
    uint16_t port;            /* that leaf nodes connect to; 0: none */
    uint64_t urls_digest;     /* of the addresses that leaf nodes were told last */
    uint32_t cluster_reviews; /* cluster->review_count when they were compared */
    _Atomic bool has_changes; /* see leafnodes_have_changes() */
};

/* Addresses of this cluster that a leaf node learns. Each change costs a line for every leaf node, so large clusters
 * name only some. */
#define LEAF_URLS_MAX 16

/* Returns NULL if the peer is none. */
static inline struct leaf *leaf_of(struct peer *p)
{
    return p->type == PEER_LEAF ? (struct leaf *)p : NULL;
}

/* Returns its column in the table of source.h. */
static inline unsigned leaf_place(const struct leaf *leaf)
{
    return leaf->is_hub ? TO_HUBS : TO_LEAF_NODES;
}

static inline struct bytes leaf_cluster_name(const struct leaf *leaf)
{
    return bytes_of_str(leaf->cluster);
}

/* Whether the other side's interest in <subject> shows that the connections form a ring: it is a loop subject of this
 * node or its cluster, or one that has come from another cluster of leaf nodes, too. It then probes that
 * connection. Looks at each node of the cluster. */
bool leaf_interest_shows_ring(const struct leaf *leaf, struct bytes subject);

/* Returns a server of <cluster> that is a leaf node of this one, in the account of <hub>. NULL: there is none. */
struct leaf *leaf_find_below(const struct leaf *hub, const char *cluster);

/* Connects the leaf to its account: from then on it learns of the interest there. <cluster> is the name of a leaf
 * node's cluster, or else names this connection. Set <rules> before, and from the handshake view.is_isolated,
 * view.is_restricted and view.domain. False when out of memory. */
bool leaf_register(struct leaf *leaf, struct account *account, struct bytes cluster);

/* Sets the other side's interest in a subject. <weight> 0: none.
 *   STATUS_BAD_SUBJECT
 *   STATUS_TOO_MANY_SUBSCRIPTIONS  the limit of the node or the account is reached
 *   STATUS_NODE_FULL               the interest is set, but the caller must close: see FULL_FOR_LEAFS_PERCENT
 *   STATUS_OUT_OF_MEMORY */
enum status leaf_set_interest(struct leaf *leaf, const struct interest_change *change);

/* Ends all interest on both sides for good, and tells the other side. That is done when leaf_is_behind() is false.
 * Messages that are on their way still pass. Later calls have no effect. */
void leaf_withdraw(struct leaf *leaf);

/* Takes the leaf out of its account: no message is sent to it any more. */
void leaf_unregister(struct leaf *leaf);

/* For struct peer_kind: removes the interest on both sides, for one step. It must have returned true before the leaf is
 * freed. */
bool leaf_shed(struct peer *p);

/* Replaces the rules, and leaves *rules empty. Tells the other side of the interest that concerns it now, and withdraws
 * what concerns it no more. */
void leaf_set_rules(struct leaf *leaf, struct leaf_rules *rules);

/* Whether the options ask for other rules about JetStream than the registered leaf has. It must then connect again. */
bool leaf_has_outdated_rules(const struct leaf *leaf);

/* Returns the account whose messages the peer sends. NULL: a route, or it has not logged in. */
struct account *leaf_or_client_account(struct peer *p);

/* Returns how many leaf nodes and hubs are connected. <leafnodes> may be NULL. */
uint32_t leafnodes_count(const struct leafnodes *leafnodes);

/* Returns the connection to one of the addresses of <remote>, or NULL: it is down. */
const struct leaf *leafnodes_find_hub(const struct leafnodes *leafnodes,
                                      const struct leaf_remote *remote);

/* Lists where a leaf node at <ip> can connect to this cluster: this node, and those that it has known longest.
 * Nodes that drain are left out, unless this is the last one. The strings are valid until a route changes. */
struct server_urls leafnodes_list_urls(const struct leafnodes *leafnodes, const char *ip,
                                       const char *items[LEAF_URLS_MAX]);

/* Whether it has interest to send or to remove. */
static inline bool leaf_is_behind(const struct leaf *leaf)
{
    return !peer_is_closing(&leaf->peer) &&
           (atomic_load_explicit(&leaf->view.is_behind, memory_order_relaxed) ||
            leaf->link.shed_account != NULL);
}

/* Sends or removes interest for one step, and asks for another turn if that is not enough. Call it only if
 * leaf_is_behind(). */
void leaf_catch_up(struct leaf *leaf);

/* Lets all leafs catch up, or ask for a turn once the step is over. Call it at the end of a turn. */
void leafnodes_sync(struct leafnodes *leafnodes);

/* Whether a leaf may be behind. */
static inline bool leafnodes_have_changes(const struct leafnodes *leafnodes)
{
    return atomic_load_explicit(&leafnodes->has_changes, memory_order_acquire);
}

/* Sends the changes of interest that must precede a message, since an answer may come at once. Returns false if they
 * are too many. Then call leaf_send_reply_interest() for each message with a reply subject. */
bool leaf_send_changes(struct leaf *leaf);
void leaf_send_reply_interest(struct leaf *leaf, struct bytes reply);

void leaf_check(const struct peer *p);

#endif
