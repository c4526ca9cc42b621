/* feature: what a module may ask of the broker. protocol.h has the functions for the clients of a protocol.
 *
 * Shards, accounts, clients, subscriptions and links are opaque. A module reads them through small structs of facts.
 *
 * Ownership  A pointer to one of them, and the texts of its facts, are valid until the callback returns, unless a
 *            function says otherwise.
 * Threads    That of the shard that is passed, or that owns the client. Links belong to the home shard. */
#ifndef NATTER_NODE_BROKER_API_FEATURE_H
#define NATTER_NODE_BROKER_API_FEATURE_H

#include "lib/nats/interest.h"
#include "lib/nats/loss.h"
#include "lib/nats/server_event.h"
#include "lib/nats/server_info.h"
#include "node/broker/api/account_lock.h"
#include "node/broker/api/deadline.h"
#include "node/broker/api/module.h"
#include "node/broker/api/task.h"

struct message_format;
struct permissions;
struct random;
struct user;

/* The shard that owns the links, and answers requests in the system account. */
#define SHARD_HOME 0
#define SHARDS_MAX 64 /* plans store sets of shards in 64 bits */

/* --- shards ----------------------------------------------------------------------------------- */

struct shard_view {
    const struct options *options;
    const char *server_id;
    struct account *system_account; /* NULL: the node has none */
    struct ev_loop *loop;           /* for a module's own sockets; NULL in tests */
    struct timers *timers;          /* only for the timer of a struct deadline */
    uint64_t now_ns;                /* the clock of these timers */
    uint64_t used_shards;           /* that may have clients; one bit each */
    unsigned index;
    bool has_clients; /* on any shard */
    bool has_routes;
    bool is_memory_full; /* pending messages have taken the node beyond max_memory */
    /* A node was lost without announcing its stop, or no node has answered since the start. */
    bool misses_nodes;
    bool is_lame_duck;
    /* The node has closed its ports, and ends its clients a few at a time. Another node can take them at once. */
    bool is_handing_over;
    bool is_leaving; /* in lame duck mode, or drained */
    bool is_joining; /* only on the home shard: the cluster has not admitted the node yet */
    /* Only while it joins: it reaches no ready natter node, and a lookup daemon lists one, or no daemon answers. */
    bool misses_sources;
    uint64_t joining_since_ns;
    /* A node in lame duck mode needs its lingering clients to end by this time; otherwise 0. */
    uint64_t release_by_ns;
    struct random *random; /* its numbers reveal its state, so peers must not see them */
};

struct shard_view shard_view(struct shard *shard);

/* Reads the wall clock: nanoseconds since 1970. */
uint64_t shard_wall_ns(const struct shard *shard);

/* Any shard: describes this node, with the next number and the current time. The name of the cluster is copied to
 * <cluster>, because it can change. */
struct event_source broker_event_source(const struct shard *shard,
                                        char cluster[SERVER_INFO_NAME_MAX + 1]);

/* Returns the module's state in the node. All shards get the same. */
void *module_state(const struct shard *shard, unsigned slot);

/* Returns the <callbacks> for a lock of the module's own: see account_lock.h. Set them in open(). */
const struct lock_callbacks *module_lock_callbacks(const struct shard *shard);

/* Lets the home shard end a turn soon, if due_ns() of a module then returns 0. */
void shard_wake_home(struct shard *shard);

/* Returns a bit for each other shard that has yet to handle messages or notes from this one. */
uint64_t shard_find_lagging(const struct shard *shard);

/* Counts work, in items that were visited. True if the step is over, and other connections must have their turn. */
#define STEP_VISITS_PER_OPERATION 16
bool shard_count_work(struct shard *shard, uint64_t visits);

/* Only in turn_end(): ends the step, and begins one with a deadline of its own. */
void shard_begin_step(struct shard *shard);

/* Counts the memory of messages that wait in the module, or takes it back if <bytes> is negative. */
void shard_count_waiting_bytes(struct shard *shard, int64_t bytes);

/* --- accounts --------------------------------------------------------------------------------- */

struct account_view {
    struct account_lock *lock; /* of its subscriptions */
    const char *name;
    _Atomic(void *) *states; /* by slot; NULL while the module does not use the account */
};

/* Any shard. */
struct account_view account_view(const struct account *account);

/* Returns NULL if the node has no such account. An account stays until the node ends. */
struct account *shard_find_account(const struct shard *shard, struct bytes name);

/* --- losses and traces ------------------------------------------------------------------------ */

struct lost {
    enum loss reason;
    uint64_t count;
    struct account *account; /* NULL: unknown */
    /* for the log */
    struct bytes subject;    /* empty: unknown, or several */
    const struct peer *peer; /* the connection that the reason is about; NULL: none */
    uint64_t cid;            /* instead of <peer>, if that has been freed */
};

/* Counts messages for the node and their account, logs "message.lost", and tells the current trace. Does nothing if
 * <count> is 0. A message that is only traced was not to be delivered, so it is not counted. */
void lost_count(struct shard *shard, const struct lost *lost);

/* Publishes a copy of a lost message to <subject>, with the headers of the option "unrouted". The copy may reach
 * another work queue and be lost again. To prevent a loop, a copy is never copied. It may also be stored without a
 * check of permissions, so <subject> must come from the configuration. It has no header that would end it or other
 * stored messages. Do not call this within a delivery. */
void unrouted_publish_dead_letter(struct shard *shard, const struct lost *lost,
                                  const struct event *message, struct bytes subject);

/* Gives back a reference from message_trace_ref(). The last one publishes the trace. Not within a delivery. */
void tracing_release(struct shard *shard, struct message_trace *trace);

/* --- the node's own messages ------------------------------------------------------------------ */

/* The servers that learn of a subscription. Others may send its messages for the sake of other subscribers. */
enum announcement { ANNOUNCE_TO_ALL, ANNOUNCE_TO_NODES, ANNOUNCE_TO_NOBODY };

/* A subscription of the node itself. Monitoring neither lists nor counts it. It does not get the node's own messages,
 * nor responses from other accounts. Those in one account must not overlap, and should be few: each new plan
 * compares its subject with all. The module owns the struct and its texts, and keeps them constant while subscribed. */
struct node_subscription {
    struct shard *shard;
    struct account *account;
    const char *pattern;
    /* NULL: none. In a queue group, the node gets a message if another server chooses it, or if a client finds no other
     * member. Only on the home shard, and in the system account. */
    const char *queue;
    enum announcement announcement;
    /* Runs on <shard>, within a delivery: it may send tasks and set timers, but must not publish. False: the node does
     * not count as a receiver. */
    bool (*on_message)(struct node_subscription *sub, const struct event *message);
    /* the broker sets the rest, which begins as zeros */
    bool is_subscribed;
    struct node_subscription *next, **back;
};

/* Both run on sub->shard, or while no shard runs. The first returns false when out of memory. The second does nothing
 * if <sub> is not subscribed. */
bool node_subscribe(struct node_subscription *sub);
void node_unsubscribe(struct node_subscription *sub);

/* Publishes a message as the node itself. It causes no backpressure, and is no request to another account. Returns
 * the bytes that wait for the fastest receiver, as far as this shard knows them; SIZE_MAX if there is no receiver. */
size_t delivery_publish_own(struct shard *shard, struct account *account,
                            const struct event *event);

struct receivers_view {
    bool has_any;        /* false also when out of memory */
    bool has_queue;      /* a queue group is among them */
    uint32_t node_count; /* of other nodes with plain subscribers; 0 if a leaf node has some, too */
    uint64_t links_sum;  /* of the cids of their links: it changes when these do */
};

/* Finds out who would receive such a message, without publishing it. */
struct receivers_view delivery_find_receivers(struct shard *shard, struct account *account,
                                              struct bytes subject);

/* --- clients ---------------------------------------------------------------------------------- */

struct client_view {
    struct shard *shard; /* it may change between two turns */
    struct account *account;
    const struct user *user;               /* NULL before its login, or without any users */
    const struct permissions *permissions; /* NULL: it may do anything */
    uint64_t cid;
    const char *ip;
    uint16_t port;
    bool is_closing;
    bool has_expired; /* its token has, and it only finishes its work */
};

struct client_view client_view(struct client *client);

/* By the slot of a feature; NULL while that does not use the client. */
void **client_states(const struct client *client);

/* Returns NULL if the client has left, or is on another shard. */
struct client *shard_find_client(const struct shard *shard, uint64_t cid);

/* Closes the client at the end of the turn, and tells it why. Later calls have no effect. */
void client_close(struct client *client, enum status why);

/* Returns the index of its shard. Any shard may ask, if it knows that the client exists. */
unsigned client_shard_index(const struct client *client);

/* --- the subscriptions of clients ------------------------------------------------------------- */

struct subscription_view {
    struct client *client;
    struct bytes pattern;
    struct bytes sid;
    struct bytes group;
    uint64_t cid; /* this and the rest are those of its client */
    const struct permissions *permissions;
    bool is_end_user;
    bool gets_replies; /* its messages have their reply subjects */
};

/* Any shard, while the account is locked. */
struct subscription_view subscription_view(const struct subscription *sub);

/* A search for the subscribers of one protocol. The callbacks run while the account is locked, so a long search is
 * divided into *parts*, and releases the lock between them. */
struct subscriber_search {
    const struct message_format *format; /* only clients with this one are found, on all shards */
    struct bytes subject;                /* their exact pattern; empty: any, in several parts */
    /* False skips the rest of the part. */
    bool (*on_client)(struct subscriber_search *search, const struct subscription *sub);
    /* Gets the link to another node whose clients have the pattern, too. May be NULL. */
    void (*on_node)(struct subscriber_search *search, uint64_t cid, struct bytes pattern);
    uint64_t visits;           /* in the last part: see shard_count_work() */
    struct interest_walk walk; /* begins as zeros */
};

/* Searches one part, and returns whether another follows. Any shard. */
bool account_search(struct account *account, struct subscriber_search *search);

/* --- links to other nodes --------------------------------------------------------------------- */

struct link_view {
    struct shard *shard;
    const struct server_info *info;
    const char *name;
    void **states; /* by slot; NULL at first. Free them in link_closed() */
    uint64_t cid;
    bool is_behind; /* its output has reached half of max_pending */
};

struct link_view link_view(struct link *link);

/* Returns the first link to another node if <after> is NULL, and otherwise the next. NULL at the end. */
struct link *link_next(const struct shard *home, struct link *after);

/* Returns NULL if no link to another node has this cid any more. */
struct link *shard_find_link(const struct shard *home, uint64_t cid);

/* Asks for a round trip to all other nodes, and returns its number, which is not 0. Once it has ended, what they had
 * sent over their routes before this call has arrived. Nodes that are a second late are skipped. Home shard. */
uint64_t fence_request(struct shard *home);
bool fence_has_ended(const struct shard *home, uint64_t number);

/* Whether cluster.permissions let a message to <subject> come in, or go out. A pattern counts as a subject, as in
 * nats-server. Any shard. They take no lock. */
bool route_permissions_import(const struct shard *shard, const struct account *account,
                              struct bytes subject);
bool route_permissions_export(const struct shard *shard, const struct account *account,
                              struct bytes subject);

/* Sends "MOD <name of the module> <words><rest>" for on_line() at the other node, which ignores it if it lacks the
 * module. The line must have no line break. False if the link closes, or does not lead to a natter node. */
bool link_send_line(struct link *link, unsigned slot, const char *words, struct bytes rest);

/* Sends "MMSG <account> <subject> <name of the module> <words> [reply] <sizes>" and the payload for on_link_message(),
 * in order with the account's other messages. The other node must have sent a line of the module. Hold no lock.
 *   STATUS_MORE    much waits for the link, it closes, or this node has just hung: try again later
 *   STATUS_DENIED  by cluster.permissions
 *   STATUS_OUT_OF_MEMORY */
enum status link_send_message(struct link *link, unsigned slot, struct account *account,
                              struct bytes words, const struct event *message);

#endif
