/* server_event: writes the JSON that servers publish in the system account. server_request.h reads requests.
 *
 *     {"server":{"name":...,"id":...,"seq":17,...},"statsz":{"connections":3,...}}
 *
 * The fields are those of nats-server, so that its tools and its servers can read them.
 *
 * Ownership  Borrows its strings.
 * Threads    One at a time.
 * Cost       Some microseconds and allocations. Used every few
 *            seconds, never for a client's message. */
#ifndef NATTER_LIB_NATS_SERVER_EVENT_H
#define NATTER_LIB_NATS_SERVER_EVENT_H

#include "lib/base/buffer.h"
#include "lib/nats/request_info.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The server that sends the event, and the time. */
struct event_source {
    const char *name;
    const char *host;
    const char *id;
    const char *cluster; /* NULL or empty: none */
    const char *version;
    const char *tags; /* separated by spaces; NULL or empty: none */
    uint64_t seq;     /* increases with each event */
    uint64_t wall_ns;
};

struct event_traffic {
    uint64_t msgs;
    uint64_t bytes;
};

struct event_route {
    uint64_t rid; /* id of the connection */
    const char *name;
    struct event_traffic sent;
    struct event_traffic received;
    uint64_t pending; /* bytes */
    bool is_silent;   /* natter only: a PING is unanswered */
};

struct event_statsz {
    uint64_t started_wall_ns;
    uint64_t mem_bytes;
    unsigned cores;
    double cpu_percent; /* 100: one core */
    uint64_t connections;
    uint64_t total_connections;
    uint64_t active_accounts;
    uint64_t subscriptions;
    struct event_traffic sent;
    struct event_traffic received;
    struct event_traffic sent_to_clients; /* parts of these */
    struct event_traffic received_from_clients;
    uint64_t slow_consumers;
    const struct event_route *routes;
    size_t route_count;
    uint64_t active_servers; /* including this one */
};

/* A client, leaf node or hub that has connected, or disconnected if there is a <reason>. Texts that are NULL or empty
 * are left out. */
struct event_client {
    const char *event_id; /* unique */
    uint64_t started_wall_ns;
    const char *host; /* its address */
    uint64_t cid;
    const char *account;
    const char *name_tag; /* of the account; NULL: the same as <account> */
    const char *user;
    struct user_labels labels;
    const char *name;
    const char *lang;
    const char *version;
    const char *type;              /* "nats" or "websocket"; NULL: it is no client */
    const char *mqtt_client;       /* its client id; NULL: it is no MQTT client */
    uint64_t rtt_ns;               /* 0: unknown */
    struct event_traffic sent;     /* by the client */
    struct event_traffic received; /* by the client */
    const char *reason;            /* NULL: it has connected */
};

/* The connections of one account on this server. */
struct event_connections {
    const char *event_id;
    const char *account;
    const char *name_tag; /* as in struct event_client */
    uint64_t connections; /* of clients */
    uint64_t leafnodes;   /* connections to leaf nodes and hubs */
    uint64_t subscriptions;
    struct event_traffic sent; /* by the server: the reverse of struct event_client */
    struct event_traffic received;
    struct event_traffic sent_to_leafs; /* parts of these */
    struct event_traffic received_from_leafs;
    uint64_t slow_consumers;
};

/* Writes the description of the server, as lib/json/put.h does. */
void server_event_put_source(struct buffer *out, const char *name,
                             const struct event_source *source);

/* These return a NUL-terminated text on the heap, or NULL when memory is out or a name of the server is not UTF-8. */

/* {"name":...}: the content of a SHUTDOWN event. */
char *server_event_write(const struct event_source *source);

/* {"server":{...},"statsz":{...}} */
char *server_event_write_statsz(const struct event_source *source,
                                const struct event_statsz *statsz);

/* {"server":{...},"data":{<name>:<value>}}: the reply to a request that changes a state, with the new state. */
char *server_event_write_flag(const struct event_source *source, const char *name, bool value);

/* {"name":...,"host":...,"id":...}: the answer to IDZ. */
char *server_event_write_id(const struct event_source *source);

/* {"server":{...},"acc":<account>}: asks other servers how many clients the account has there. */
char *server_event_write_account(const struct event_source *source, const char *account);

/* {"server":{...},"data":<data>}. <data> is JSON; if it is empty, there is no "data". */
char *server_event_write_data(const struct event_source *source, struct bytes data);

/* {"server":{...},"error":{"code":...,"description":...}}: the request is invalid. */
char *server_event_write_error(const struct event_source *source, int code, const char *text);

/* The same with "data":null: the request is valid JSON, but cannot be answered. */
char *server_event_write_refusal(const struct event_source *source, const char *text);

/* The events client_connect and client_disconnect, and account_connections. */
char *server_event_write_client(const struct event_source *source,
                                const struct event_client *client);
char *server_event_write_connections(const struct event_source *source,
                                     const struct event_connections *of);

#endif
