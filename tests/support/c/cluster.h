/* cluster: several servers that form a cluster, each a natter-node or a nats-server.
 *
 * A cluster has a fixed number of places. Each has a name ("n0", "n1", ...), a directory, and its own client and route
 * port on 127.0.0.1, reserved from the start. So servers can start, end and return in any order. A struct cluster_place
 * full of zeros is the program under test (node.h), in the cluster "test", with a route to every other place.
 *
 *     struct cluster *cluster = cluster_new((struct cluster_place[3]){{0}}, 3);
 *     cluster_start_all(cluster);
 *     cr_assert(cluster_meshed(cluster));
 *     cluster_kill(cluster, 1);
 *     ...
 *     cr_assert(cluster_end(cluster));
 *
 * Functions that wait check what a client can observe, for up to CLUSTER_DEADLINE_MS. Then they print what is missing
 * and return false. If a server does not start, the test binary ends.
 *
 * Logs     cluster_end() removes them. For failed tests call cluster_abandon() in .fini: it prints and keeps them.
 * Threads  One at a time. Any thread may read ports and URLs of a server while it is not restarted. */
#ifndef NATTER_TESTS_SUPPORT_C_CLUSTER_H
#define NATTER_TESTS_SUPPORT_C_CLUSTER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct node;
struct cluster; /* opaque: the places and their processes */

enum {
    CLUSTER_PLACES_MAX = 16,
    CLUSTER_DEADLINE_MS = 45000 /* longer than the 10 s after which a dead peer is noticed */
};

/* Sets of places are bit masks: CLUSTER_PLACE(0) | CLUSTER_PLACE(2). */
#define CLUSTER_PLACE(at) (1u << (at))
#define CLUSTER_NONE (1u << CLUSTER_PLACES_MAX) /* an empty set, where 0 means the default */

/* Strings must outlive the cluster. */
struct cluster_place {
    const char *program;      /* path; NULL: the program under test */
    const char *cluster_name; /* NULL: "test"; "": not configured, the server makes one up */
    const char *user;         /* for the cluster block and its route URLs; NULL: none */
    const char *password;
    unsigned routes;           /* places it has routes to; 0: all others; CLUSTER_NONE: none */
    const char *tls;           /* "tls" block; "": none; NULL: by NATTER_CLUSTER_KEYS */
    const char *cluster_lines; /* further lines in the cluster block */
    const char *lines;         /* further lines of the configuration */
    bool is_alone;             /* no cluster block */
    bool tolerates_silence;    /* with sanitizers: tolerate silent peers longer */
};

/* Reserves names and ports; starts nothing. */
struct cluster *cluster_new(const struct cluster_place places[], size_t count);

/* Writes the server's configuration and starts it, for the first time or again, with the same name and ports.
 * Returns when it listens for clients and routes. */
void cluster_start(struct cluster *cluster, size_t at);
void cluster_start_all(struct cluster *cluster);

/* For a server that is not running: replaces its settings; gives it new ports. Other servers keep dialling the
 * old ports until they are restarted. */
void cluster_change(struct cluster *cluster, size_t at, const struct cluster_place *place);
void cluster_move(struct cluster *cluster, size_t at);

void cluster_kill(struct cluster *cluster, size_t at);   /* SIGKILL; waits until it is gone */
bool cluster_stop(struct cluster *cluster, size_t at);   /* SIGTERM; false: a wrong exit status */
void cluster_freeze(struct cluster *cluster, size_t at); /* SIGSTOP: silent, but still connected */
void cluster_thaw(struct cluster *cluster, size_t at);   /* SIGCONT */
void cluster_signal(struct cluster *cluster, size_t at, int signal);

size_t cluster_count(const struct cluster *cluster);
struct node *cluster_node(const struct cluster *cluster,
                          size_t at);                            /* NULL before its first start */
uint16_t cluster_port(const struct cluster *cluster, size_t at); /* for clients */
uint16_t cluster_route_port(const struct cluster *cluster, size_t at);
const char *cluster_url(const struct cluster *cluster, size_t at);   /* "nats://127.0.0.1:4222" */
bool cluster_is_reference(const struct cluster *cluster, size_t at); /* a nats-server */

/* Waits until a message published at <from> reaches a subscriber at <to>. This proves a direct route: servers
 * never forward messages that came over a route. */
bool cluster_linked(struct cluster *cluster, size_t from, size_t to);

/* Waits for that between any two running servers. */
bool cluster_meshed(struct cluster *cluster);

/* Waits until INFO at <at> lists exactly the servers at <places>. The server itself may be listed or not. */
bool cluster_advertises(struct cluster *cluster, size_t at, unsigned places);

/* The places whose client ports are in the connect_urls of the INFO line <line>. Includes CLUSTER_NONE if a port
 * is unknown. */
unsigned cluster_advertised_in(const struct cluster *cluster, const char *line);

/* Ends all servers and frees the cluster. False: node_stop() found a problem, and has printed it. */
bool cluster_end(struct cluster *cluster);

/* For failed tests: kills all servers, prints the ends of their logs, keeps their directories, and frees the cluster.
 * Accepts NULL. */
void cluster_abandon(struct cluster *cluster);

#endif
