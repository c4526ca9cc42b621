/* server_source: monitoring data of one server, or of a whole cluster.
 *
 * A user of the system account asks all servers at once, through any of them, over NATS. Any other
 * user sees only the server that it is connected to, over HTTP, if its monitoring port is 8222.
 * Without that port it still sees the connections of its own account, on all servers. With --http,
 * nothing is sent over NATS.
 *
 * Ownership  Owns its connection from server_source_open() to server_source_close().
 * Threads    The main thread. */
#ifndef NATTER_CLI_QUERY_SERVER_SOURCE_H
#define NATTER_CLI_QUERY_SERVER_SOURCE_H

#include "cli/client/connection.h"
#include "cli/query/daemon_url.h"
#include "lib/nats/nkey.h"

#include <jansson.h>

#define SERVER_SOURCE_TIMEOUT_MS 2000

/* The first member of the options of commands that ask servers. */
struct server_options {
    struct command_common common;
    const char *http;       /* URLs of monitoring ports */
    const char *host;       /* only the server with this name or ID */
    const char *cluster;    /* only this cluster */
    int64_t timeout_ms;     /* for all answers to one question */
    bool needs_system_user; /* without one, server_source_open() fails */
};

extern const struct args_group server_source_group; /* --http, --timeout, --json, --wide */
extern const struct args_group server_filter_group; /* --host, --cluster */

struct server_source {
    const struct server_options *options;
    struct connection connection;
    char id[NKEY_TEXT_LEN + 1]; /* of the connected server */
    struct daemon_urls urls;    /* no items: ask over NATS */
    json_t *http_servers;       /* the "server" object of each URL */
    size_t server_count;        /* in the cluster; 0: unknown */
    bool is_limited;            /* to the user's own account: only CONNZ, TRAFFICZ and ACCSTATZ */
};

struct server_question {
    const char *endpoint;  /* "VARZ", "CONNZ", "ROUTEZ", "LEAFZ", "ACCOUNTZ" and so on */
    const json_t *options; /* members as in the system account; NULL: none */
    const char *id;        /* the ID of the only server to ask; NULL: all that the user wants */
    bool is_for_one; /* for server_source_ask_once(): without --host, only the connected server */
    bool is_hurried; /* ANSWERS_SILENCE_MS ends the wait, since some servers never answer */
};

/* Returns COMMAND_DONE, or another status after reporting the error. Closing is then allowed, but not needed. */
enum command_status server_source_open(struct server_source *s,
                                       const struct server_options *options);
void server_source_close(struct server_source *s);

/* Asks, and waits for all answers. On COMMAND_DONE, *answers is an array with at least one item,
 * which the caller frees:
 *
 *     {"server": {"name": "n1", "id": "N...", "cluster": "shop"}, "data": {...}, "rtt_ms": 0.31}
 *
 * Reports servers that do not answer. Otherwise the error has been reported. */
enum command_status server_source_ask(struct server_source *s, const struct server_question *q,
                                      json_t **answers);

/* The same with a source of its own, which it opens and closes. */
enum command_status server_source_ask_once(const struct server_options *options,
                                           const struct server_question *q, json_t **answers);

#endif
