/* load: how busy a server is, as reported by itself.
 *
 * Read from the standard event "$SYS.SERVER.<id>.STATSZ", {"server":{"id",...},"statsz":{...}}.
 * nats-server and natter nodes publish it regularly and on request.
 *
 * Each node that a message passes counts it, so only the clients' part can be added up over a cluster. nats-servers
 * before 2.12.9 do not report this part: there it is what the routes have not carried. A report lists only open routes.
 * When one has closed, its last traffic is estimated: the other traffic that the report does not explain is assumed to
 * be as before.
 *
 * Threads   Any. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_LOAD_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_LOAD_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

#define LOAD_TIME_SIZE 40 /* RFC 3339 with nanoseconds, and a NUL */

/* Counters since the server started. */
enum load_counter { LOAD_IN_MSGS, LOAD_OUT_MSGS, LOAD_IN_BYTES, LOAD_OUT_BYTES, LOAD_COUNTERS };

/* The routes in a report. */
struct load_listed {
    uint64_t counters[LOAD_COUNTERS]; /* their sums */
    uint64_t rid_sum;                 /* of their ids */
    uint64_t rid_max;
    uint64_t old_rid_sum; /* of the ids up to <rid_max> of the report before */
};

/* All zero until the first report. */
struct load {
    uint64_t at_wall_ns; /* when the report arrived; 0: no report yet */
    uint64_t at_ns;      /* the same, monotonic; set by the session */
    uint64_t connections;
    uint64_t total_connections; /* since the server started */
    uint64_t subscriptions;
    double cpu; /* percent of one core */
    uint64_t mem_bytes;
    uint64_t slow_consumers;
    uint64_t all[LOAD_COUNTERS];        /* of clients, routes and leaf nodes */
    uint64_t of_clients[LOAD_COUNTERS]; /* a part of these; of old nats-servers, with leaf nodes */
    /* Another part, with routes that have closed since the first report. */
    uint64_t of_routes[LOAD_COUNTERS];
    struct load_listed listed;
    /* Per second: what the report assigns neither to clients nor to routes. */
    double unlisted_rates[LOAD_COUNTERS];
    char started[LOAD_TIME_SIZE]; /* when the server started, in its own words; "" if unknown */
};

#define LOAD_ROUTES_MAX 4096

/* The other nodes that a server has routes to. Only hashes of their names: that is enough to compare. */
struct load_routes {
    uint32_t *names; /* on the heap; the owner frees them */
    uint32_t count;
    uint32_t heard_count; /* these come first; the other routes have left a PING unanswered */
    bool is_known;        /* false: it has not listed them, or not all have a name */
};

/* Sorts the names of the heard routes, and those of the others. load_read() has done so. */
void load_routes_sort(struct load_routes *routes);

/* Whether there is a route to the node whose name has this bytes_hash(), and whether that route is heard. Both use a
 * binary search. */
bool load_routes_have(const struct load_routes *routes, uint32_t name);
bool load_routes_hear(const struct load_routes *routes, uint32_t name);

/* Reads a report. *out is the server's last one, and is replaced. Missing or invalid numbers become 0. Returns false
 * and leaves *out and *routes unchanged if <json> is not a report of the server <server_id>. */
bool load_read(struct bytes json, const char *server_id, uint64_t now_wall_ns, struct load *out,
               struct load_routes *routes);

#endif
