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
#ifndef NATTER_NODE_BROKER_SYSTEM_ACCOUNT_SYSTEM_ACCOUNT_H
#define NATTER_NODE_BROKER_SYSTEM_ACCOUNT_SYSTEM_ACCOUNT_H

#include "lib/base/buffer.h"
#include "node/broker/account/usage.h"
#include "node/broker/shard/deadline.h"
#include "node/broker/system_account/account_connections.h"
#include "node/broker/system_account/system_requests.h"

struct account;
struct broker;
struct shard;

/* Delay before the first STATSZ, so that all routes that connect at the same time receive it; then the
 * interval. A nats-server sends it every ten seconds. Lookup daemons use it to choose nodes for clients, so
 * we send it more often. */
#define SYSTEM_STATSZ_FIRST_NS (UINT64_C(250) * 1000 * 1000)
#define SYSTEM_STATSZ_NS (UINT64_C(5) * 1000 * 1000 * 1000)

/* Functions of the runtime that the broker calls. Any may be NULL. */
struct system_callbacks {
    void *arg;
    uint64_t (*wall_ns)(void); /* the time since 1970; any thread */
    /* Fills in the node's resource usage and traffic. */
    void (*measure)(void *arg, struct usage *out);
    /* Answers a request that needs other shards, the configuration or sockets. If answer->unfinished is not NULL
     * afterwards, the answer takes several steps. */
    void (*answer)(void *arg, const struct system_question *question, struct system_answer *answer);
    /* Does the next step soon, and then calls system_requests_continue(). */
    void (*continue_answer)(void *arg, struct system_answer *answer);
    /* Ends an unfinished answer, also during a step. */
    void (*abandon_answer)(void *arg, struct system_answer *answer);
    /* Adds the traffic of all connected clients to <sums>, which has <count> elements, by the local_index of
     * their accounts. */
    void (*add_traffic)(void *arg, struct shard_stats *sums, uint32_t count);
    /* Closes clients, so that they use other nodes: counts[i] of those in the account with index i that have logged in,
     * beginning with those connected longest. Changes <counts>. */
    void (*move_clients)(void *arg, uint32_t *counts, uint32_t accounts);
    /* Closes the newest clients of an account. */
    void (*close_newest)(void *arg, const struct account *account, uint32_t count);
};

struct system_account {
    struct shard *home; /* NULL: this node takes no part */
    struct system_callbacks callbacks;
    struct deadline statsz; /* the next report; not set while nobody subscribes to it */
    struct system_requests requests;
    struct account_connections connections;
    uint64_t clients_moved_ns; /* when clients were last closed: see client_moves.h */
};

/* Call it before the shards run, and after membership_init(). */
void system_account_open(struct system_account *system, struct shard *home,
                         const struct system_callbacks *callbacks);

/* Call it after the shards have stopped. Does nothing if it was not opened. */
void system_account_close(struct system_account *system);

/* For turn.h: a shard's turn ends, or it has new options. True if the home shard has to handle changes on this one. */
bool system_account_turn_end(struct shard *shard);
void system_account_options_changed(struct shard *shard);

/* Publishes that this node asks its clients to leave; that it stops. */
void system_account_say_lame_duck(struct system_account *system);
void system_account_say_shutdown(struct system_account *system);

/* Publishes the load of this node, if there are subscribers. */
void system_account_say_statsz(struct system_account *system);

/* Returns the load of this node as JSON. NULL when out of memory. */
char *system_account_write_statsz(struct system_account *system);

/* The clients' part of the messages and bytes in <sum>, the counters of all shards. Only the home shard's thread. */
struct shard_stats system_client_traffic(const struct broker *broker,
                                         const struct shard_stats *sum);

#endif
