/* server_request: reads the JSON that clients and other servers send in the system account.
 *
 *     {"server_name":"east-1","exact_match":true,"sort":"subs","limit":100}
 *
 * The first two members say which servers should answer. The others are options of the request. Tools send all options
 * that they know, so null, "", 0, false and [] mean that an option is not set. Unknown members are ignored.
 *
 * Threads   Any.
 * Limits    SERVER_REQUEST_BYTES_MAX. Longer requests are invalid.
 * Cost      Some microseconds and allocations. */
#ifndef NATTER_LIB_NATS_SERVER_REQUEST_H
#define NATTER_LIB_NATS_SERVER_REQUEST_H

#include "lib/base/buffer.h"
#include "lib/nats/server_event.h"

#define SERVER_REQUEST_BYTES_MAX ((size_t)64 << 10)

enum server_request_fit {
    SERVER_REQUEST_FITS,
    SERVER_REQUEST_FOR_OTHERS,
    SERVER_REQUEST_INVALID /* not JSON, not an object, or a filter has the wrong type */
};

/* Whether this server should answer. An empty payload and "null" are for all servers. "server_name", "cluster" and
 * "host" must be part of the server's, or equal with "exact_match". All "tags" must be among its tags. A request with a
 * "domain" is never for natter. */
enum server_request_fit server_request_check(struct bytes payload,
                                             const struct event_source *source);

/* Appends the options as the query of a monitoring endpoint: "sort=subs&limit=100". Returns NULL, or the name of an
 * option that has the wrong type. */
const char *server_request_put_query(struct bytes payload, struct buffer *query);

/* Reads a number, such as "cid". False if it is missing, negative or something else. */
bool server_request_read_number(struct bytes payload, const char *member, uint64_t *out);

/* The number of clients that an account has on another server. */
struct server_connections {
    char server_id[64];
    char account[256];
    uint32_t connections;
};

/* Reads the event account_connections. False if something is missing or too long. */
bool server_request_read_connections(struct bytes payload, struct server_connections *out);

#endif
