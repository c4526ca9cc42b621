/* options: the configuration of a node as plain data.
 *
 * node/runtime/settings/settings_table.c describes each field (name in the configuration file, flag, unit, default,
 * whether a reload can change it) and fills the struct. The broker only reads it.
 *
 * Ownership  Strings belong to the struct. lib/settings frees them.
 * Threads    Constant while in use. A reload builds a new struct and hands it to each shard. */
#ifndef NATTER_NODE_CONFIG_OPTIONS_H
#define NATTER_NODE_CONFIG_OPTIONS_H

#include "lib/base/process_settings.h"
#include "lib/net/http/settings.h"
#include "lib/net/tls/settings.h"
#include "lib/settings/seeds.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Upper limit of max_control_line in bytes, so that lengths within a line fit 16 bits. */
#define CONTROL_LINE_BYTES_MAX 65535

/* Value of tls_first_ns: never send INFO before the TLS handshake. */
#define TLS_FIRST_ALWAYS (-1)

/* Default port of lookup daemons, for nodes. */
#define LOOKUPD_PORT 4160

/* The ports that clients connect to. Each has a row in client/client_protocol.c. */
enum port_kind {
    PORT_NATS,
    PORT_WEBSOCKET,
    PORT_OF_MODULES, /* the first of them */
    PORT_KINDS = 8   /* at most */
};

/* The layer that carries the text of NATS on a connection. TLS may lie below each of them. */
enum transport { TRANSPORT_TCP, TRANSPORT_WEBSOCKET };

/* Which members of a queue group are preferred. */
enum queue_affinity {
    AFFINITY_NONE, /* all members are equal */
    AFFINITY_NODE, /* members on this node, then those in its zone */
    AFFINITY_ZONE  /* members in this node's zone, including this node */
};

/* When a node opens further connections to another node. */
enum lanes_mode {
    LANES_AUTO,   /* while the load needs them */
    LANES_ALWAYS, /* as soon as a shard sends to that node */
    LANES_NEVER
};

struct conf_value;
struct auth;

/* A hub that this node connects to as a leaf node; rarely the other way round. */
struct leaf_remote {
    const struct conf_value *source;
    struct seed_list urls; /* of the same hub; one after the other is tried */
    char *account;         /* this node's account that is connected */
    /* subjects of messages that may not come from the hub, and that may not go there: a blank follows each; NULL:
     * none */
    char *denied_imports;
    char *denied_exports;
    /* The file with this node's JWT and seed; or its seed, or the file that contains it. At most one is set. It is read
     * before each connection. */
    const char *credentials;
    const char *nkey;
    struct seed_url proxy; /* an HTTP proxy that leads to the hub; without a host: none */
    /* Time limits for the steps of connecting; all are above 0. That for TLS is in <tls>. */
    int64_t dial_timeout_ns;       /* for each address of the hub */
    int64_t proxy_timeout_ns;      /* instead, for each address of the proxy; and for its answer */
    int64_t first_info_timeout_ns; /* for the WebSocket upgrade, and for the first INFO */
    int64_t login_timeout_ns;      /* for the answer to CONNECT */
    struct tls_settings tls;
    bool needs_tls; /* even if the hub does not ask for it */
    bool tls_first; /* TLS begins before the hub's INFO */
    bool by_websocket;
    bool keeps_order; /* tries <urls> from the first one on, not at random */
    bool is_disabled; /* only while it is read: the options contain no such remotes */
    bool is_isolated; /* the other side learns no interest of this node's leaf nodes and hubs */
    bool requests_isolation; /* asks the other side for the same */
    bool ignores_learned;    /* uses only <urls>, and none that the hub names */
    bool is_leaf;            /* the other side is the leaf node, and this node its hub */
};

#define LEAF_PORT 7422 /* of URLs without a port */

/* The beginning of the options of a module with protocols. Members that have no option stay zero. */
struct port_settings {
    char *host;
    int64_t port;            /* 0: none; -1: any free port */
    char *advertise;         /* like client_advertise */
    struct tls_settings tls; /* if it has no certificate, that of the node applies */
    bool no_tls;
    bool tls_names_users;       /* verify_and_map, for this port only */
    char *no_auth_user;         /* replaces that of the node */
    struct auth *auth;          /* the same */
    int64_t auth_timeout_ns;    /* the same */
    int64_t refuse_unsupported; /* see enum harm in node/broker/api/protocol.h */
};

/* See node/broker/api/module.h. Only the first FEATURES_MAX modules have a state in each client. */
#define MODULES_MAX 8
#define FEATURES_MAX 2
#define MODULE_OPTIONS_BYTES_MAX ((size_t)512)

/* The range of <max_store_percent>. It ends there because the holes that small messages leave in the heap do not fit
 * large ones, so a store can occupy twice its size. */
#define STORE_PERCENT_DEFAULT 25
#define STORE_PERCENT_MAX 50

struct options {
    /* identity and client port */
    char *server_name; /* empty: use the server id */
    char *host;        /* address to listen on */
    int64_t port;      /* client port; -1: any free port */
    char *server_tags; /* shown by monitoring */

    /* the PROXY protocol, on all ports for clients */
    bool proxy_protocol;
    char *proxy_protocol_from; /* the networks that may send its header, separated by spaces */

    /* TLS on the client port; enabled if there is a certificate */
    struct tls_settings tls;
    bool tls_is_wanted;   /* --tls without the other TLS options */
    bool tls_names_users; /* verify_and_map: the certificate names the user */
    /* wait for a TLS handshake this long before sending INFO; or TLS_FIRST_ALWAYS */
    int64_t tls_first_ns;
    bool allow_non_tls;

    /* the WebSocket port for clients */
    char *websocket_host;
    int64_t websocket_port;            /* 0: none; -1: any free port */
    char *websocket_advertise;         /* like client_advertise */
    struct tls_settings websocket_tls; /* if it has no certificate, <tls> applies */
    bool websocket_no_tls;
    bool websocket_compression;
    struct http_login_rules websocket_login; /* origins and cookies */
    char *websocket_trusted_proxies;         /* networks, separated by spaces */
    int64_t websocket_timeout_ns;            /* for a client to send its WebSocket request */
    int64_t websocket_ping_interval_ns;      /* 0: ping_interval_ns */
    int64_t websocket_max_age_ns;            /* 0: no limit */

    /* for the retained messages of one account; a protocol that has them sets it. 0: none */
    int64_t retained_bytes_max;

    /* monitoring over HTTP and HTTPS */
    char *http_host;   /* empty: the same as <host> */
    int64_t http_port; /* 0: none; -1: any free port */
    char *https_host;
    int64_t https_port;
    char *http_base_path;  /* prefix of all paths; may be empty */
    bool no_traffic_stats; /* see shard/traffic.h */

    /* threads and memory */
    int64_t shards;            /* 0: one for each available CPU */
    int64_t max_memory_bytes;  /* for the whole node; 0: 3/4 of the cgroup's limit, or none */
    int64_t max_store_percent; /* of that, for stored messages */
    bool no_polling;           /* see runtime/loop/polling.h */

    struct process_settings process; /* log and files */
    bool trace_verbose;              /* implies process.trace */

    /* client limits */
    int64_t max_control_line;         /* bytes in the arguments of one line */
    int64_t max_payload;              /* bytes, headers included */
    int64_t max_pending;              /* bytes waiting to be sent to one client */
    int64_t max_connections;          /* -1: no limit */
    int64_t max_connections_per_ip;   /* 0: no limit; see address_limits.h */
    int64_t max_failed_logins_per_ip; /* 0: no limit; see address_limits.h */
    int64_t max_subscriptions;        /* per connection; 0: no limit */
    int64_t max_closed_clients;       /* closed clients that each shard remembers for /connz */
    int64_t max_sub_tokens;           /* tokens in a subscription's subject; 0: no limit */
    bool no_header_support;

    /* authentication; <auth> is built from these blocks and flags */
    const struct conf_value *authorization;
    const struct conf_value *pod_tokens;
    const struct conf_value *accounts;
    const struct conf_value *mappings;     /* for the global account */
    const struct conf_value *unrouted;     /* the same */
    const struct conf_value *last_value;   /* the same */
    const struct conf_value *queue_groups; /* the same */
    const struct conf_value *tenants;      /* the same */
    const struct conf_value *slow_subscribers;
    const struct conf_value *jetstream;
    const struct conf_value *default_js_domain;
    char *no_auth_user;   /* user of clients without credentials; empty: none */
    char *system_account; /* empty: "$SYS" */
    bool no_system_account;
    char *auth_user; /* this and the next two: from the command line; may be empty */
    char *auth_password;
    char *auth_token;
    struct auth *auth; /* NULL: anyone may connect */

    /* timeouts and intervals */
    int64_t ping_interval_ns;
    int64_t ping_max;                /* unanswered PINGs before the connection is closed as stale */
    int64_t queue_member_timeout_ns; /* see keepalive_watch(); 0: off */
    int64_t write_deadline_ns;
    int64_t lame_duck_duration_ns;
    int64_t lame_duck_grace_period_ns;
    int64_t drain_timeout_ns; /* 0: SIGTERM stops the node at once */

    /* the cluster; disabled without a port, seeds and lookup daemons */
    char *cluster_name;   /* empty: generated, and replaced by the name of another node */
    char *cluster_host;   /* address to listen on for routes */
    int64_t cluster_port; /* 0: do not listen (but see options_route_port()); -1: any free port */
    /* "host[:port]" that other nodes are told to dial; empty: the address it listens on */
    char *cluster_advertise;
    char *cluster_user; /* credentials of routes, incoming and outgoing; empty: none */
    /* one on each line; this node logs in with the first that is accepted */
    char *cluster_password;
    char *cluster_password_file; /* contains them; empty: none */
    /* for routes in both directions; enabled if there is a certificate */
    struct tls_settings cluster_tls;
    bool cluster_allow_non_tls; /* with <cluster_tls>: routes may also be plain */
    /* An incoming route needs no password if its certificate names <cluster_user>, or the host of a route. */
    bool cluster_tls_names_user;
    bool cluster_tls_names_host;
    const struct conf_value *cluster_permissions; /* see options_route_permissions() */
    const struct conf_value *cluster_auth_permissions;
    struct seed_list seeds;
    struct seed_list lookupds; /* lookup daemons, which introduce the nodes to each other */
    bool no_advertise;         /* do not tell clients the URLs of other nodes */
    /* "host[:port]" that clients are told to connect to; empty: the address it listens on */
    char *client_advertise;
    char *zone;              /* location of this node, sent to other nodes; empty: unknown */
    int64_t queue_affinity;  /* enum queue_affinity */
    int64_t connect_retries; /* to nodes known by gossip; -1: until they are forgotten */
    /* time until an unreachable node known by gossip is forgotten */
    int64_t cluster_forget_after_ns;
    /* bytes waiting to be sent to one route; further messages are dropped. 0: see link_messages_max() */
    int64_t cluster_max_pending;
    int64_t cluster_lanes;            /* enum lanes_mode */
    int64_t cluster_auth_timeout_ns;  /* for the whole route handshake */
    int64_t cluster_ping_interval_ns; /* silence on a route before a PING */
    int64_t cluster_ping_max;         /* unanswered PINGs before the route is closed */

    /* leaf nodes */
    char *leafnode_host;
    int64_t leafnode_port;        /* for leaf nodes to connect to; 0: none; -1: any free port */
    char *leafnode_advertise;     /* the address that leaf nodes learn; empty: that of the port */
    bool leafnode_isolate;        /* no leaf connection learns the interest of another */
    bool leafnode_no_advertise;   /* leaf nodes learn no addresses */
    int64_t leafnode_max_pending; /* like cluster_max_pending */
    char *leafnode_min_version;   /* of leaf nodes; empty: any */
    char *leafnode_user;          /* that leaf nodes log in as; empty: see options_leaf_auth() */
    char *leafnode_password;
    char *leafnode_nkey;
    char *leafnode_account;           /* the account of leaf nodes */
    struct tls_settings leafnode_tls; /* see client_protocol_leaf_options() */
    bool leafnode_no_tls;
    int64_t leafnode_tls_first_ns;             /* like tls_first_ns */
    int64_t leafnode_auth_timeout_ns;          /* for the handshake, in both directions */
    int64_t leafnode_dial_timeout_ns;          /* the default of the remotes */
    int64_t leafnode_reconnect_ns;             /* pause before connecting to a hub again */
    const struct conf_value *leafnode_remotes; /* <leaf_remotes> is built from it */
    struct leaf_remote *leaf_remotes;
    size_t leaf_remote_count;
    const struct conf_value *leafnode_users;
    struct auth *leaf_auth; /* the users of leaf nodes; NULL: they have none of their own */

    uint64_t of_modules[MODULES_MAX][MODULE_OPTIONS_BYTES_MAX / sizeof(uint64_t)];
};

/* Returns the struct with a module's options. Only its derive() and release() may change it. */
static inline void *options_of_module(const struct options *options, unsigned slot)
{
    return (void *)options->of_modules[slot];
}

/* Whether the configuration gives the monitoring port an address of its own, instead of <host>. */
static inline bool options_has_monitoring_host(const struct options *options)
{
    const char *host = options->https_port != 0 ? options->https_host : options->http_host;

    return host != nullptr && host[0] != '\0';
}

/* Who may connect as a leaf node. NULL: anyone. */
static inline const struct auth *options_leaf_auth(const struct options *options)
{
    return options->leaf_auth != NULL ? options->leaf_auth : options->auth;
}

/* The port to listen on for routes: 0 for none, -1 for any free port. With lookup daemons a node
 * always listens, since the nodes that they introduce dial each other. */
static inline int64_t options_route_port(const struct options *options)
{
    return options->cluster_port == 0 && options->lookupds.count > 0 ? -1 : options->cluster_port;
}

/* The subjects that are exchanged with other nodes. NULL: all. */
static inline const struct conf_value *options_route_permissions(const struct options *options)
{
    return options->cluster_permissions != NULL ? options->cluster_permissions
                                                : options->cluster_auth_permissions;
}

/* Whether the node can have routes. */
static inline bool options_have_cluster(const struct options *options)
{
    return options->cluster_port != 0 || options->seeds.count > 0 || options->lookupds.count > 0;
}

/* Whether all routes use TLS. */
static inline bool options_require_route_tls(const struct options *options)
{
    return tls_is_configured(&options->cluster_tls) && !options->cluster_allow_non_tls;
}

#endif
