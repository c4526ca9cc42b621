/* system_account: this node's part in the system account.
 *
 *     publishes   $SYS.SERVER.<id>.STATSZ                   its load, while anybody subscribes to it
 *                 $SYS.SERVER.<id>.LAMEDUCK, .SHUTDOWN      when it begins to leave, and when it stops in order
 *                 $SYS.ACCOUNT.<account>.CONNECT ...        events about clients: client_events.h,
 *                                                           account_connections.h
 *     answers     $SYS.REQ.SERVER.PING ...                  requests: system_requests.h
 *
 * Users of the system account can do all of this, and so can every server that has a route. So can a
 * leaf node or hub that is connected with the system account.
 *
 * Without a system account this node takes no part.
 *
 * Owns      waiting requests.
 * Threads   the home shard's.
 * Costs     nothing for messages of clients. */
#ifndef NATTER_NODE_MONITOR_SYSTEM_ACCOUNT_SYSTEM_ACCOUNT_H
#define NATTER_NODE_MONITOR_SYSTEM_ACCOUNT_SYSTEM_ACCOUNT_H

#include "node/broker/account/usage.h"
#include "node/broker/api/deadline.h"
#include "node/broker/cluster/cluster.h"
#include "node/monitor/system_account/account_connections.h"
#include "node/monitor/system_account/system_requests.h"

struct account;
struct monitor_callbacks;
struct node;
struct shard;

/* Delay before the first STATSZ, so that all routes that connect at the same time receive it; then the
 * interval. A nats-server sends it every ten seconds. Lookup daemons use it to choose nodes for clients, so
 * we send it more often. */
#define SYSTEM_STATSZ_FIRST_NS (UINT64_C(250) * 1000 * 1000)
#define SYSTEM_STATSZ_NS (UINT64_C(5) * 1000 * 1000 * 1000)

/* The system account needs these from the runtime. Any member may be NULL. */
struct system_callbacks {
    struct node *node;
    const struct monitor_callbacks *monitor;
    /* Fills in the node's resource usage and traffic. */
    void (*measure)(struct node *node, struct usage *out);
    /* Begins a reload, and returns its number for system_requests_reloaded(). 0: there is no configuration file. */
    uint64_t (*reload)(struct node *node);
    /* The first makes some clients of a drained node use other nodes, and the second ends that. */
    void (*move_clients)(struct node *node);
    void (*keep_clients)(struct node *node);
    /* Handles REBALANCE with the JSON object <options>, and writes the data of the answer. */
    void (*rebalance)(struct node *node, struct bytes options, struct buffer *out);
};

/* The module's state in the node. */
struct system_account {
    struct shard *home; /* NULL: this node takes no part */
    struct system_callbacks callbacks;
    struct deadline statsz; /* the next report; not set while nobody subscribes to it */
    struct system_requests requests;
    struct account_connections connections;
};

/* Its state in an account. */
struct account_notes {
    uint32_t reported_connections; /* what other nodes were told last */
    uint32_t reported_leafnodes;
    uint32_t tolerated_connections; /* connected before a reload set a lower limit */
    struct request_share requests;  /* of its clients, about itself */
};

/* Any shard. */
struct system_account *system_account_of(const struct shard *shard);

/* Returns the notes about <account>, and creates them if <is_needed>. NULL: there are none, or memory has run out. */
struct account_notes *system_account_notes(struct account *account, bool is_needed);

/* Call it before the shards run, and after membership_init(). */
void system_account_open(struct shard *home, const struct system_callbacks *callbacks);

/* Publishes that this node asks its clients to leave (".LAMEDUCK"), or that it stops (".SHUTDOWN"). */
void system_account_say(struct shard *home, const char *what);

/* Publishes the load of this node, if there are subscribers. */
void system_account_say_statsz(struct system_account *system);

/* Returns the load of this node as JSON. NULL when out of memory. */
char *system_account_write_statsz(struct system_account *system);

/* --- events; any shard ------------------------------------------------------------------------ */

/* Writes "<before><name><after>". */
struct bytes system_event_subject(const char *before, const char *name, const char *after,
                                  char out[SYSTEM_SUBJECT_SIZE]);

/* Writes a unique id for an event. */
#define SYSTEM_EVENT_ID_SIZE 23
void system_event_make_id(struct shard *shard, char out[SYSTEM_EVENT_ID_SIZE]);

/* Whether anybody here or on other nodes subscribes to <subject>. */
bool system_event_has_subscribers(struct shard *shard, struct bytes subject);

/* Publishes <text> and frees it. Does nothing if it is NULL. */
void system_event_publish(struct shard *shard, struct bytes subject, char *text);

/* The same with a reply subject. */
void system_event_request(struct shard *shard, struct bytes subject, struct bytes reply,
                          char *text);

#endif
