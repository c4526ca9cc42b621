/* fake_route: other nodes of the cluster, played by the test.
 *
 * The node under test belongs to cluster "east". It has the id "id-m" and the name "world", and accepts
 * routes on port 6222. The other nodes are "a" to "z": "b" has the id "id-b" and the address 10.0.0.2:6222.
 * So nodes before "m" have smaller ids than the node under test.
 *
 *     cluster_open(1);
 *     struct fake_route *b = fake_route_dials_in("b");
 *     fake_route_say(b, "RS+ $G foo\r\n");
 *     say(join(0), "PUB foo 2\r\nhi\r\n");
 *     fake_route_heard(b)    "RMSG $G foo 2\r\nhi\r\n"
 *
 * asked_to_dial() lists the addresses that the node wants to dial, until a fake node answers or dial_fails().
 *
 * Owns      the fake nodes, until fixture_close().
 * Threads   one. */
#ifndef NATTER_TESTS_UNIT_BROKER_FAKE_ROUTE_H
#define NATTER_TESTS_UNIT_BROKER_FAKE_ROUTE_H

#include "node/broker/cluster/cluster.h"
#include "node/monitor/system_account/system_account.h"
#include "tests/unit/broker/fixture.h"

#include <stdbool.h>

#define STOCK_VERSION "2.10.27"

struct fake_route {
    struct fake_route *next;
    struct route *route; /* the node's side; NULL once it is closed, or if it was never opened */
    bool has_dialled;    /* the fake node has dialled, not the node under test */

    /* what it says in its INFO; change this before fake_route_introduces_itself() */
    const char *name; /* "b" */
    const char *id;
    const char *server_name;
    const char *version;
    const char *cluster;
    const char *connect;  /* further members of its CONNECT: ",\"user\":\"u\"" */
    const char *more;     /* further members of its INFO */
    const char *key;      /* for its lanes */
    bool refuses_headers; /* supports no headers */
    bool is_impatient;    /* does not wait until the node has rendered all its interest */
};

extern struct cluster test_cluster;
#define test_system (*system_account_of(fixture.shards[0]))

/* A node in a cluster. To change options first, use fixture_open(), then cluster_begin(). */
void cluster_open(unsigned shards);
void cluster_options(struct options *options); /* sets the defaults of cluster{} */
bool cluster_begin(void);                      /* false when out of memory */

/* The system account of a node without a cluster. cluster_begin() opens it, too. */
void system_open(void);

/* Adds a node to `routes`. Its single address is known at once. Call it before cluster_begin(). */
void name_seed(const char *host, uint16_t port);

/* The same for a lookup daemon. */
void name_lookupd(const char *host, uint16_t port);

/* Opens a connection: dials in, or answers the node's oldest dial. Nobody has sent anything yet.
 * NULL when out of memory. */
struct fake_route *fake_route_connects(const char *name);
struct fake_route *fake_route_is_reached(const char *name);

/* Sends INFO, after CONNECT if the fake node has dialled. */
void fake_route_introduces_itself(struct fake_route *n);

/* Lets some microseconds pass, until the node has rendered all its interest for this route. */
void fake_route_awaits_interest(struct fake_route *n);

/* The same as fake_route_dials_in() for a natter node; the others are nats-servers. */
struct fake_route *natter_dials_in(const char *name);

/* Both steps at once. The node's part of the handshake has been read. */
struct fake_route *fake_route_dials_in(const char *name);
struct fake_route *fake_route_answers(const char *name);

void fake_route_say(struct fake_route *n, const char *text);
void fake_route_say_bytes(struct fake_route *n, struct bytes text);
__attribute__((format(printf, 2, 3))) void fake_route_sayf(struct fake_route *n, const char *format,
                                                           ...);
const char *fake_route_heard(struct fake_route *n);
void fake_route_takes(struct fake_route *n, size_t bytes);

/* Closes its connection. */
void fake_route_leaves(struct fake_route *n);

/* Whether the node has closed its route, and the reason. STATUS_OK: it is open. */
bool fake_route_is_cut(const struct fake_route *n);
enum status fake_route_status(const struct fake_route *n);

/* --- lanes: a lane is played as a further fake_route --- */

/* Gives the node under test the runtime's part in lanes. Call it after cluster_open(), with several shards. */
void cluster_allow_lanes(void);

/* The same as natter_dials_in() for a node that knows lanes. Sets its <key>. */
struct fake_route *fake_route_with_lanes(const char *name);

/* Dials a lane for the route of <n>, and sends JOIN with these words behind the key: "OUT 2". */
struct fake_route *fake_lane_joins(const struct fake_route *n, const char *words);

/* Answers the node's last dial of a lane. NULL: there is none, or the node does not want it any more. */
struct fake_route *fake_lane_is_reached(void);

/* Stops all shards if the node has asked for that, or if <is_forced>. Waiting connections may go on afterwards. */
void cluster_stop_shards(bool is_forced);

/* The lines that it would send. */
const char *connect_of(const struct fake_route *n);
const char *info_of(const struct fake_route *n);

/* An "INFO {...}" line about another node, as gossip contains it. */
const char *gossip_about(const char *name);
const char *ip_of(const char *name);

/* The addresses that the node wants to dial, without an answer yet: "10.0.0.2:6222
 * 10.0.0.3:6222". */
const char *asked_to_dial(void);
void dial_fails(void); /* the oldest dial */

#endif
