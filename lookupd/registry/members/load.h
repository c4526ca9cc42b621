/* load: how busy a server is, as reported by itself.
 *
 * Read from the standard event "$SYS.SERVER.<id>.STATSZ", {"server":{"id",...},"statsz":{...}}.
 * nats-server and natter nodes publish it regularly and on request.
 *
 * Threads   Any. */
#ifndef NATTER_LOOKUPD_REGISTRY_MEMBERS_LOAD_H
#define NATTER_LOOKUPD_REGISTRY_MEMBERS_LOAD_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

#define LOAD_TIME_SIZE 40 /* RFC 3339 with nanoseconds, and a NUL */

/* All zero until the first report. */
struct load {
    uint64_t at_wall_ns; /* when the report arrived; 0: no report yet */
    uint64_t at_ns;      /* the same, monotonic; set by the session */
    uint64_t connections;
    uint64_t total_connections; /* since the server started */
    uint64_t subscriptions;
    double cpu; /* percent of one processor */
    uint64_t mem_bytes;
    uint64_t slow_consumers;
    uint64_t in_msgs; /* from clients and other nodes, since the server started */
    uint64_t in_bytes;
    uint64_t out_msgs;
    uint64_t out_bytes;
    char started[LOAD_TIME_SIZE]; /* when the server started, in its own words; "" if unknown */
};

#define LOAD_ROUTES_MAX 4096

/* The other nodes that a server has routes to. Only hashes of their names: that is enough to compare. */
struct load_routes {
    uint32_t *names; /* on the heap; the owner frees them */
    uint32_t count;
    bool is_known; /* false: it has not listed them, or not all have a name */
};

/* Reads a report. Missing or invalid numbers become 0. Returns false and leaves *out and *routes unchanged
 * if <json> is not a report of the server <server_id>. */
bool load_read(struct bytes json, const char *server_id, uint64_t now_wall_ns, struct load *out,
               struct load_routes *routes);

#endif
