/* last_value_sync: fetches the last values that other natter nodes have and this one lacks. last_value_send.h answers
 * them.
 *
 * Messages have no version. So the node compares ages, and relies on a value's author, the server where it entered the
 * cluster.
 * docs/internals/cluster-protocol.md explains the rules. A node sends two kinds of request, each for one account:
 *
 *     OWN        the values that entered the cluster at the other node. It goes to all nodes at once.
 *     ALL, BOTH  the values of each author whose digest differs. It goes to one node after another, so a value comes
 *                once.
 *
 * The second kind is a comparison. It is made in rounds, when routes or values have changed:
 *
 *     WANTED --pause, PING to all nodes--> PINGED --all PONGs--> DUE --its turn--> request
 *
 * After a PONG, no older message of that server is on its way here. So copies of them cannot overtake live messages.
 *
 * Owns      an exchange for each route and each account that has had the option last_value.
 * Threads   the home shard's.
 * Cost      nothing without the option. When out of memory, it closes the route. */
#ifndef NATTER_NODE_BROKER_CLUSTER_LAST_VALUE_SYNC_H
#define NATTER_NODE_BROKER_CLUSTER_LAST_VALUE_SYNC_H

#include "lib/base/table.h"
#include "lib/nats/status.h"
#include "node/broker/cluster/last_value_send.h"
#include "node/broker/shard/deadline.h"

struct account;
struct cluster;
struct last_value;
struct route;
struct route_event;

/* Part of struct cluster. */
struct last_value_sync {
    struct table accounts; /* struct synced_account, by index */
    struct deadline round; /* begins the next round of comparisons */
    uint64_t pinged_ns;    /* when the last round began */
    bool awaits_pongs;     /* of that round */
};

/* Part of struct route. */
struct route_last_values {
    struct table exchanges; /* struct exchange, by the index of the account */
    uint64_t author;        /* that of the other node's own values */
    uint64_t settled_ns; /* no message that was published there before this time can still arrive */
    /* The NOW that was least delayed: its time by the other node's clock, and its arrival; 0: none yet. */
    uint64_t clock_ns;
    uint64_t clock_arrived_ns;
    uint64_t pinged_ns; /* the next <settled_ns> */
    uint32_t pongs_due; /* until that PING is answered */
    uint64_t dropped;   /* route->link.dropped at the last round */
};

/* Call this when a route has been registered and has received all interest. */
void last_value_sync_route_opened(struct route *route);

/* Call this when a route is no longer registered, and when it is freed. */
void last_value_sync_route_closed(struct route *route);
void last_value_sync_route_fini(struct route *route);

/* Call this after a reload. <has_new_permissions>: cluster.permissions have changed. */
void last_value_sync_options_changed(struct cluster *cluster, bool has_new_permissions);

/* Call this after each write, before route_queue_refill(). It may append values to the outbox. */
void last_value_sync_written(struct route *route);

/* Call this for each PONG. */
void last_value_sync_pong(struct route *route);

/* Whether to answer a comparison now. If not, last_value_send_continue() is called later. There are two reasons to
 * wait:
 * - Messages of servers that do not keep the values may still be on their way. An earlier one must not be sent as the
 *   last value.
 * - Both nodes compare at the same time, and would swap values of the same age. The one with the greater author
 *   waits. */
bool last_value_sync_may_answer(struct route *route, const struct account *account,
                                uint64_t asked_ns);

/* Whether the value came as a message from a server that does not keep it, on a route that is still open. Then it is
 * that server's last one, however old it looks. Does not use the store. */
bool last_value_sync_is_current(const struct cluster *cluster, const struct account *account,
                                const struct last_value *value);

/* Handle LVSYNC and LVAL of a registered route. STATUS_BAD_ARGUMENTS: the line is invalid. Unknown requests, values
 * that nobody has asked for, and subjects that may not be imported are ignored. */
enum status last_value_sync_line(struct route *route, const struct route_event *e);
enum status last_value_sync_value(struct route *route, const struct route_event *e);

/* Whether the node still fetches values, or is about to. */
bool last_value_sync_is_busy(const struct cluster *cluster);

void last_value_sync_fini(struct cluster *cluster); /* after all routes are freed */
void last_value_sync_check(const struct cluster *cluster);

#endif
