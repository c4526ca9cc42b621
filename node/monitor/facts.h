/* facts: the data behind the monitoring endpoints.
 *
 * The runtime fills in struct monitor_facts for each request. Counters start at zero when the node starts. Endpoints
 * read details, such as the list of clients, directly from the broker and its shards (monitor_callbacks.visit).
 *
 * Threads   main thread, which also owns the broker's routes */
#ifndef NATTER_NODE_MONITOR_FACTS_H
#define NATTER_NODE_MONITOR_FACTS_H

#include "lib/net/tls/report.h"
#include "node/broker/account/usage.h"
#include "node/broker/api/task.h"
#include "node/broker/cluster/admission.h"
#include "node/broker/shard/shard.h"

struct broker;
struct options;

struct monitor_facts {
    const char *server_id;
    const char *server_name;
    bool is_stopping;
    bool has_started;    /* and has tried to reach the cluster; stays true */
    const char *unready; /* why new clients should connect elsewhere; NULL: they can connect here */
    bool is_reload_refused; /* the configuration file is invalid */
    uint64_t reloads_refused;
    uint64_t token_key_failures;
    uint64_t token_keys_failing;
    uint64_t auth_unavailable;
    /* A text for /problems, which lives as long as the node; NULL: none. */
    const char *login_problem;
    const char *reply_problem;   /* the same, if the response of a backend was denied */
    const char *gateway_problem; /* the same, if a server of the cluster has gateways */
    const char *inbox_problem;   /* the same, if a client lacks its inbox prefix */
    const char *keys_problem;    /* the same, if an issuer of tokens has no keys at all */
    const char *limit_problem;   /* the same, if a backend has reached max_subscriptions */
    const char *files_problem;   /* the same, if no file descriptor is free for new clients */
    const struct broker *broker;
    const struct shard *home;
    const struct options *options;
    uint64_t now_ns; /* by the clock that shards use */
    struct usage usage;
    struct shard_stats of_routes; /* the part of <usage> that routes have carried */

    uint64_t connections; /* clients connected now */
    uint64_t total_connections;
    uint64_t subscriptions; /* of clients */
    uint64_t accounts;
    uint64_t leafnodes;             /* connected leaf nodes and hubs */
    uint64_t routes;                /* connected nodes */
    uint64_t members;               /* nodes of the cluster, this one included */
    uint64_t members_unreachable;   /* those without a route: dial_targets_count_unreachable() */
    enum admission_state admission; /* whether other nodes accept this one */
    uint64_t memory_used_bytes;     /* what counts against the limit */
    uint64_t memory_limit_bytes;    /* 0: none */
    bool is_full;                   /* it refuses new clients for lack of memory */
    uint64_t closed_for_memory;     /* connections since the start */
    uint64_t refused_for_memory;    /* clients since the start */
    uint64_t shards;
    uint64_t lock_wait_ns[SHARDS_MAX]; /* time that each shard has waited for locks */
    uint64_t port;                     /* for clients */
    const char *http_host;             /* address of the monitoring port */
    uint64_t http_port;                /* 0 if it uses HTTPS */
    uint64_t https_port;               /* 0 if it uses HTTP */
    uint64_t configured_wall_ns;       /* when the options were last read */

    struct tls_report certificates;
};

/* The traffic of accounts: one sum for each, by its local_index. */
struct account_traffic {
    struct shard_stats *sums;
    uint32_t count;
};

/* A look at one shard. */
struct monitor_visit {
    struct task task; /* first; for the runtime */
    /* Called on the shard's thread, between two turns of its loop, which does nothing else meanwhile. It must be quick
     * and must not change anything but the shard's step. */
    void (*look)(struct monitor_visit *visit, struct shard *shard);
    /* Called on the main thread afterwards. */
    void (*done)(struct monitor_visit *visit);
};

#define MONITOR_REQUESTS_MAX 32

struct monitor_callbacks {
    /* Fills in the current facts. Everything they point to stays valid until the response is written. */
    void (*collect_facts)(void *arg, struct monitor_facts *out);
    /* Visits a shard soon. The visit must stay where it is until it is done, or until the shards have stopped. */
    void (*visit)(void *arg, unsigned shard, struct monitor_visit *visit);
    void *arg;
    uint64_t *requests; /* MONITOR_REQUESTS_MAX request counters; monitor_begin() updates them */
};

#endif
