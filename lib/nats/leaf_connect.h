/* leaf_connect: the CONNECT that a leaf node sends to its hub.
 *
 *     CONNECT {"version":"2.10.0","name":"edge-1","cluster":"edge","user":"site","pass":"secret",
 *              "remote_account":"$G",...}
 *
 * Most fields are those of other servers and clients: see connect.h.
 *
 * Ownership  After leaf_connect_read(), the struct owns its strings until leaf_connect_fini().
 * Threads    One at a time.
 * Cost       Some microseconds, once for each connection. */
#ifndef NATTER_LIB_NATS_LEAF_CONNECT_H
#define NATTER_LIB_NATS_LEAF_CONNECT_H

#include "lib/nats/connect.h"

/* The subjects that may cross in one direction, as CONNECT and INFO name them: lists in which a blank follows each.
 * NULL: there is no such list. "" as <allowed> allows nothing. node/broker/leafnode/leaf_rules.h applies them. */
struct leaf_permissions {
    char *allowed;
    char *denied;
};

struct leaf_connect {
    struct connect_options common;
    char *remote_account;                /* the leaf node's own account; NULL: not sent */
    struct leaf_permissions permissions; /* what the leaf node accepts */
    char *domain;                        /* of JetStream; NULL: not sent */
    bool is_hub;                         /* the server that connects is the hub */
    bool isolate;                        /* it must not learn the interest of other leaf nodes */
    int64_t natter_proto;                /* as in INFO */
};

/* Subjects in each list that the other side sends. Each message is compared with all of them. */
#define LEAF_PERMISSIONS_MAX 2000

/* Reads the JSON. Errors are those of connect_read(), and STATUS_LINE_TOO_LONG for too many subjects; there is nothing
 * to free then. */
enum status leaf_connect_read(struct bytes json, struct leaf_connect *connect);
void leaf_connect_fini(struct leaf_connect *connect);

/* Returns a number that orders versions such as "2.10.4" and "v2.11.0-beta". Text after '-' or '+' does not count. 0:
 * <version> is NULL, or has another form. */
uint64_t leaf_version_number(const char *version);

/* Reads {"allow":[...],"deny":[...]}, which a hub sends in INFO. <json> may be NULL. Replaces *permissions, unless it
 * fails. Leaves out entries with a queue group ("jobs workers"): a nats-server allows nothing by them, and applies
 * those that deny itself.
 *   STATUS_LINE_TOO_LONG  too many subjects */
enum status leaf_permissions_read(const char *json, struct leaf_permissions *permissions);

/* The opposite. The caller frees the text. NULL: everything is allowed, or memory is out. */
char *leaf_permissions_write(const struct leaf_permissions *permissions);

void leaf_permissions_fini(struct leaf_permissions *permissions);

/* The fields to write. <user>, <pass> and <token> may be NULL. */
struct leaf_connect_fields {
    const char *version;
    const char *server_id;
    const char *name;
    const char *cluster;
    const char *account; /* of this side */
    const char *user;
    const char *pass;
    const char *token;
    const char *jwt; /* this and the next two may be NULL */
    const char *nkey;
    const char *signature; /* of the hub's nonce */
    bool is_hub;
    bool isolate;
    int64_t natter_proto;
    const char *denied; /* subjects that the hub must not send: a blank follows each; NULL: none */
};

/* Writes the whole line, like connect_write_route(). */
size_t leaf_connect_write(const struct leaf_connect_fields *fields, char *out, size_t cap);

#endif
