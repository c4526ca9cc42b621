/* account_connections: how many clients each account has, here and on other nodes.
 *
 * Each node publishes the numbers of its own clients, and remembers those of the others. So an account's
 * max_connections holds for the whole cluster:
 *
 *     $SYS.SERVER.ACCOUNT.SHOP.CONNS     for other servers
 *     $SYS.ACCOUNT.SHOP.SERVER.CONNS     the same, for monitoring tools
 *
 * A client is refused if its account has max_connections clients on all nodes together. If several nodes accept the
 * last client at the same time, those with the highest server ids close their newest clients a second later.
 *
 * Only connected nodes count. When a route closes, or a node begins to shut down, its clients are forgotten at once, so
 * that they can connect here.
 *
 * A node receives the numbers of others only if one of its accounts has max_connections.
 *
 * A *report* is one pass over the accounts, which publishes the numbers that have changed. The *excess* of an
 * account is the number of its clients above the limit, in the whole cluster. The *surplus* is the part of the
 * excess that this node must close.
 *
 * Threads   the home shard's.
 * Costs     A look at all accounts when clients have come or gone, at most every 100 ms; an event for each account that
 *           has changed, if there are subscribers. Many events are published in several turns. */
#ifndef NATTER_NODE_MONITOR_SYSTEM_ACCOUNT_ACCOUNT_CONNECTIONS_H
#define NATTER_NODE_MONITOR_SYSTEM_ACCOUNT_ACCOUNT_CONNECTIONS_H

#include "node/broker/api/feature.h"
#include "node/monitor/facts.h"

#include <stdbool.h>
#include <stdint.h>

struct account;
struct system_account;

#define ACCOUNT_CONNECTIONS_PATTERNS 3
#define ACCOUNT_CONNECTIONS_GAP_NS (UINT64_C(100) * 1000 * 1000)
#define ACCOUNT_CONNECTIONS_REPEAT_NS (UINT64_C(30) * 1000 * 1000 * 1000)
#define ACCOUNT_CONNECTIONS_SURPLUS_NS (UINT64_C(1000) * 1000 * 1000)

/* A look at all accounts, which can take several turns. */
struct account_report {
    struct account *next;           /* NULL: none is under way */
    struct account_traffic traffic; /* without <sums> until it is first needed */
    bool repeats;                   /* also publish numbers that have not changed */
    bool asks;                      /* ask other servers for their numbers */
    bool has_listeners;             /* somebody subscribes */
};

struct account_connections {
    struct deadline report; /* looks for changes */
    struct account_report current;
    struct deadline surplus; /* closes clients above max_connections */
    uint64_t next_report_ns; /* the earliest time for the next report */
    uint64_t repeated_ns;    /* when all numbers were last published */
    uint64_t interest_stamp; /* changes when there may be new subscribers */
    struct node_subscription subs[ACCOUNT_CONNECTIONS_PATTERNS];
    bool is_announced; /* other nodes know <subs>, and so send their events here */
};

void account_connections_open(struct system_account *system);
void account_connections_close(struct system_account *system);

/* Clients have come or gone, or there may be new subscribers. */
void account_connections_changed(struct system_account *system);

/* Accounts may have other limits. */
void account_connections_options_changed(struct shard *home);

/* Returns the event with the clients of <account> on this node. NULL when out of memory. */
char *account_connections_write(struct system_account *system, struct account *account);

/* A token has set the limit of one account: closes its newest clients above that limit, and asks the other servers for
 * their numbers. */
void account_connections_limit_changed(struct shard *home, struct account *account);

#endif
