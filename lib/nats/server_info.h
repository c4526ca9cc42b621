/* server_info: reads and writes INFO, the first line that a server sends on every connection.
 *
 *     INFO {"server_id":"NB3...","version":"0.1.0","proto":1, ... ,"client_ip":"10.0.0.7"} CRLF
 *
 * Clients and routes use the same struct with different fields. Empty strings, false flags and empty lists
 * are left out of the line, except for fields that clients always expect; docs/reference/protocol.md lists them.
 *
 * The members have the names of the JSON fields. To add a field, add a member here and a row to <fields> in
 * server_info.c.
 *
 * Ownership  If you fill the struct, it borrows your strings. After server_info_read() it owns
 *            its strings, in one block, until server_info_fini(). It may then be moved by
 *            assignment; a copy borrows from the original.
 * Threads    One at a time.
 * Cost       Writing takes half a microsecond. Reading takes some microseconds and a few allocations; the block
 *            takes at most about three times the bytes of the JSON. */
#ifndef NATTER_LIB_NATS_SERVER_INFO_H
#define NATTER_LIB_NATS_SERVER_INFO_H

#include "lib/base/bytes.h"
#include "lib/nats/status.h"

/* The longest line that all common clients can read: one of them has a buffer of 32 KiB. */
#define SERVER_INFO_LINE_MAX 32767

/* Limits in bytes for names that servers send each other: the server's, its cluster's, its host's
 * and its version; and for zones. Buffers for them can have this size: options and
 * server_info_read() reject longer ones. */
#define SERVER_INFO_NAME_MAX 255
#define SERVER_INFO_ZONE_MAX 63

/* A lookup daemon receives the answers of microservices at "_INBOX.<its id>.lookupd.<token>". The inboxes of
 * clients have one token less. So a false daemon cannot read a client's replies by choosing that client's inbox as
 * its id. */
#define SERVER_INFO_LOOKUPD_INBOX "lookupd."
#define SERVER_INFO_LOOKUPD_INBOXES "_INBOX.*." SERVER_INFO_LOOKUPD_INBOX "*"

/* On this subject, a node tells a lookup daemon about the client that runs a microservice. The daemon does not
 * subscribe to the subject, so a forged message from a client is never forwarded to it. */
#define SERVER_INFO_CLIENT_SUBJECT "$SYS.LOOKUPD.CLIENT"
#define SERVER_INFO_CLIENT_NAME_MAX 128 /* bytes */

/* <export> of a server that needs no interest from its peers. If a later INFO changes
 * <export>, the other side of the route sends its interest again. */
#define SERVER_INFO_EXPORT_NOTHING "{\"deny\":[\">\"]}"

struct server_urls {
    const char *const *items; /* "host:port"; IPv6: "[::1]:4222" */
    size_t count;
};

/* True if <ip> is a loopback address. Tell it only to peers on the same machine. */
bool server_info_is_loopback(const char *ip);

/* Beginning of the -ERR that refuses a route with <route_account>. natter refuses them all; nats-servers, which try to
 * open them, then also send it themselves. */
#define SERVER_INFO_ACCOUNT_ROUTE_REFUSAL "Not possible to have a dedicated route for account"

/* A cluster port that requires TLS answers plain text with this. A close without a byte would count as silence. */
#define SERVER_INFO_PLAINTEXT_REFUSAL "-ERR 'Secure Connection - TLS Required'\r\n"

struct server_info {
    const char *server_id;
    const char *server_name;
    const char *version; /* starts with "X.Y.Z" in digits */
    int64_t proto;
    const char *git_commit;
    const char *go; /* version of the server's language; only shown */
    const char *host;
    int64_t port;
    bool headers;
    bool auth_required;
    bool tls_required;
    bool tls_verify;
    bool tls_available;
    int64_t max_payload;
    const char *ip; /* routes: address to dial, "nats-route://host:port/" */
    uint64_t client_id;
    const char *client_ip;
    const char *nonce;
    const char *cluster;
    bool cluster_dynamic; /* routes: the server would accept another cluster name */
    struct server_urls connect_urls;
    struct server_urls ws_connect_urls; /* routes */
    bool ldm;                           /* lame duck: the server is about to shut down */
    /* natter only, to clients with heartbeats: the time until their login expires; 0: it never does */
    int64_t expires_in_ms;
    bool publish_acks; /* natter only: the node has accepted this option of CONNECT */
    bool safe_retries; /* natter only, with <publish_acks>: the node knows $SYS.RETRY */

    /* clients: only in the INFO after their first PONG */
    bool connect_info;
    const char *remote_account; /* the client's */
    bool acc_is_sys;            /* it is the system account */

    /* leaf nodes */
    bool info_on_connect; /* another INFO with <connect_info> will answer CONNECT */
    /* addresses where leaf nodes can connect. Old leaf nodes require the list, even an empty one. Without <items>,
     * there is no list */
    struct server_urls leafnode_urls;

    /* routes: fields of newer nats-servers and of natter */
    bool lnoc;  /* knows which cluster of leaf nodes a message comes from: LMSG, LS+ */
    bool lnocu; /* the same for the end of interest: LS- */
    const char *route_account; /* the connection serves only this account */
    int64_t route_pool_size;   /* number of connections the server would open to a peer */
    int64_t route_pool_idx;    /* index of this connection among them */
    const char *export;        /* JSON object; see SERVER_INFO_EXPORT_NOTHING */
    const char *gateway_url;   /* from a nats-server that has gateways */
    const char *domain;        /* of JetStream, from a hub that is a nats-server */
    const char *import;        /* leaf nodes: JSON object like <export> */
    int64_t natter_proto;      /* natter only: NATTER_PROTOCOL */
    /* natter only: the key from which the node derives the subjects that detect loops among leaf nodes */
    int64_t loop_secret;
    const char *zone;           /* natter only: the node's zone */
    const char *system_account; /* natter only, to lookup daemons; NULL: "$SYS" */
    bool lookupd;               /* natter only: it is a lookup daemon, which receives no messages */
    bool unready;     /* natter only: the node takes no clients yet, even if it names URLs */
    bool stopping;    /* natter only: the node is about to close its routes and end */
    bool drained;     /* natter only, to lookup daemons: an operator has drained the node */
    bool rebalancing; /* natter only, to lookup daemons: it is moving its excess clients away */
    bool lists_ready; /* a lookup daemon to a starting node: its cluster has a ready natter node */
    int64_t ready_nodes;  /* natter only: the ready nodes that it knows, with itself; 0: unknown */
    bool cluster_adopted; /* natter only: <cluster> was adopted from a peer, not configured */
    bool wants_keys;      /* natter only: the node lacks keys for tokens */
    bool client_ids;      /* natter only: it has clients with unique ids, as in MQTT */
    /* natter only: the node has several shards, so it can use further connections beside a route */
    bool lanes;
    bool value_versions; /* natter only: the server is built with last values */
    /* natter only: subjects that the node accepts messages to, as in cluster.permissions.import. Only the first word of
     * each counts. Without any: all subjects. */
    struct server_urls import_allow;
    struct server_urls import_deny;
    /* natter only: the nodes that the sender knows (node/broker/cluster/node_sync.h) */
    const char *nodes_digest;
    const char *nodes;
    /* natter only: for a login without the password (node/broker/cluster/route_proof.h) */
    const char *challenge;
    const char *proof;
    /* natter only: an object. A node has <separator> if it has a port for Redis clients. <urls> follow the rules of
     * <connect_urls>, so they are missing while the node takes no new clients. */
    struct {
        struct server_urls urls;
        const char *separator;
    } redis;

    void *memory; /* set by server_info_read(); otherwise NULL */
};

/* Writes the whole line, from INFO to CR LF and without a NUL, and returns its length. Returns 0
 * if it is longer than <cap>, or a string is not UTF-8. */
size_t server_info_write(const struct server_info *info, char *out, size_t cap);

/* Reads the JSON of an INFO line. Missing and null fields stay empty; unknown fields are ignored.
 * If the sender has another version of natter's protocol, the fields that enable natter's extensions are cleared, such
 * as <lanes>. This server then sends no operation that the other one might not understand.
 *   STATUS_BAD_ARGUMENTS  not a JSON object, or a field of the wrong type
 *   STATUS_NAME_TOO_LONG  a name or the zone is too long
 *   STATUS_OUT_OF_MEMORY
 * On failure there is nothing to free. */
enum status server_info_read(struct bytes json, struct server_info *out);

/* Frees the strings of server_info_read() and empties the struct. */
void server_info_fini(struct server_info *info);

#endif
