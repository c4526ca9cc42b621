/* route: the connection to one other node, or to a lookup daemon.
 *
 *     OPENING --CONNECT, INFO--> REGISTERED --> closed; the other node's interest is removed
 *
 * Either side may dial; after the handshake there is no difference. link/link.h has the rules that routes share with
 * leaf connections. membership.h, interest_sync.h and forward.h decide what to send.
 *
 * A lookup daemon gets the same lines as a node. Of its interest only that in the system account counts, and an
 * inbox for the statistics of microservices, so it never gets other messages of clients.
 *
 * Other nodes may announce interest in accounts that do not exist here. We create these accounts, up to a
 * limit (accounts.h). Messages in unknown accounts are dropped.
 *
 * Owns      the other node's interest and INFO.
 * Threads   the home shard's, unless it is a lane. */
#ifndef NATTER_NODE_BROKER_CLUSTER_ROUTE_H
#define NATTER_NODE_BROKER_CLUSTER_ROUTE_H

#include "lib/nats/server_info.h"
#include "lib/nats/subject_index.h"
#include "node/broker/account/local_interest.h"
#include "node/broker/cluster/route_proof.h"
#include "node/broker/cluster/route_queue.h"
#include "node/broker/link/link_interest.h"

struct cluster;
struct dial_target;
struct lane;
struct lanes;

/* Maximum payload, or max_payload if that is more: other nodes may allow more than this one. */
#define ROUTE_PAYLOAD_MAX ((size_t)64 << 20)

/* A request to a service in another account grows by its Nats-Request-Info, after its size was checked. */
#define ROUTE_PAYLOAD_GROWTH_MAX ((size_t)1 << 20)

/* Lines about interest that may wait for one route. Further changes are noted instead: see pending_interest.h. */
#define ROUTE_INTEREST_LINES_MAX ((size_t)16 << 20)

/* How a route learns of changes of this node's interest. */
enum interest_form {
    INTEREST_NOT_SENT,
    INTEREST_AS_LINES,
    INTEREST_AS_CHANGES, /* noted, since it is slow: see pending_interest.h */
    INTEREST_LOST        /* out of memory: the route must close */
};

/* Keys for finding registered routes: see cluster_next_route(). */
enum route_key { ROUTE_BY_ID, ROUTE_BY_NAME, ROUTE_KEYS };

struct route {
    union { /* first */
        struct link link;
        struct peer peer; /* short for link.peer */
    };
    struct cluster *cluster;
    struct route *next;
    struct route **back; /* see list.h */
    struct route *next_by[ROUTE_KEYS];
    uint32_t buckets[ROUTE_KEYS];
    /* the address that was dialled; NULL: accepted, or the result was reported */
    struct dial_target *dial_target;
    struct route_proof proof;
    /* at which the other side has reached an accepted route; the runtime sets it */
    char own_ip[PEER_IP_MAX];
    bool is_cert_authenticated; /* see route_cert_auth.h */
    bool is_accepted;           /* by the other side: see admission_accept() */
    /* There was another route to the same node when this one was registered. One of them will close. */
    bool is_duplicate;
    bool is_near;                 /* in this node's zone; constant while it has interest */
    bool was_in_seeds;            /* used by membership_options_changed() */
    bool is_restricted;           /* see route_permissions.h */
    bool is_lookupd;              /* a lookup daemon, not a node */
    struct route_queue queue;     /* messages that do not fit into the outbox yet */
    struct server_info info;      /* of the other node; its strings are NULL until INFO arrives */
    struct account *last_account; /* the account in the last line; NULL: none yet */
    /* interest in unknown accounts was ignored because there are too many; logged once */
    bool has_refused_accounts;
    /* The number of clients on the other node, by account index. max_connections of an account counts them, too. */
    uint32_t *connections;
    uint32_t connections_cap;
    bool has_left; /* the other node has announced that it stops, so its clients do not count */
    /* Of info.import_allow and info.import_deny: see route_permissions_index(). */
    struct subject_index *allow_index;
    struct subject_index *deny_index;
    uint32_t info_number; /* cluster->info_number when it received this node's INFO */
    bool was_sent_keys;   /* see key_sharing.h */
    /* The other node has token keys from a source from which this node has none. */
    bool has_other_keys;
    uint64_t registered_ns;
    struct lane *lane;   /* NULL, unless this connection is a lane of another route: see lane.h */
    struct lanes *lanes; /* see lanes.h; NULL: it can have none, or has closed */
    /* The names that its certificate was checked against, for dialling lanes; or NULL. */
    char *tls_names[3];
    enum interest_form interest_form; /* while interest_sync.c sends something */
    bool has_unconfirmed_interest;    /* some of ours is newer than the PING of the last fence */
    /* The account whose initial interest is being sent (interest_sync_all()); NULL: all is sent. */
    struct account *synced_account;
    struct local_interest_walk synced; /* in that account */
};

static inline struct route *route_of(struct peer *p)
{
    return p->type == PEER_ROUTE ? (struct route *)p : NULL;
}

/* Whether the other side is natter with the same NATTER_PROTOCOL. */
bool route_is_natter(const struct route *route);

/* An *origin* is the cluster of leaf nodes that a message or an interest comes from. The first function says whether
 * the other side understands origins in messages (LMSG), and the second whether it does in interest (LS+, LS-).
 * nats-servers before 2.10 only do the first: they mix up interest with and without an origin. */
static inline bool route_reads_origins(const struct route *route)
{
    return route->info.lnoc;
}

static inline bool route_knows_origins(const struct route *route)
{
    return route->info.lnoc && route->info.lnocu;
}

/* Returns the account with this name, or NULL. Takes no lock if it is the same account as
 * before. */
struct account *route_account(struct route *route, struct bytes name);

/* The same for a line that announces interest: creates the account if needed. *<out> is NULL if there are too
 * many; that is counted and logged once. False when out of memory. */
bool route_ensure_account(struct route *route, struct bytes name, struct account **out);

/* Whether messages of <bytes> fit into <outbox>, the queue of an account from route_queue_outbox(). Accounts that
 * use more than others may lose messages for them; these are counted. */
bool route_make_room(struct route *route, const struct outbox *outbox, size_t bytes);

/* Drops and counts all messages in the queue, to free their memory. Interest and protocol lines stay. */
void route_drop_queued(struct route *route);

/* Returns the other node's name for the log, or "" if it is unknown. */
const char *route_name(const struct route *route);

/* Notes how many clients <account> has on the other node. */
void route_set_connections(struct route *route, struct account *account, uint32_t count);

/* The other node is leaving or gone: its clients do not count any more. */
void route_forget_connections(struct route *route);

#endif
