/* client_rows: the best clients from the lists of several nodes.
 *
 * Nodes answer requests for CONNZ with pages like those of /connz. Only the rows that can be shown are kept, in order.
 *
 * Ownership  Owns its rows.
 * Threads    One.
 * Memory     About 400 bytes for each row, at most <max> rows. Subscriptions add about 2 KiB, or up to 8 MiB if <cid>
 *            is set. */
#ifndef NATTER_LOOKUPD_CONSOLE_API_CLIENT_ROWS_H
#define NATTER_LOOKUPD_CONSOLE_API_CLIENT_ROWS_H

#include "lib/base/buffer.h"

#include <stdbool.h>
#include <stdint.h>

#define CLIENT_ROWS_SEARCH_SIZE 256
#define CLIENT_ROWS_TYPE_SIZE 32
#define CLIENT_ROWS_SUBJECT_SIZE 1024
#define CLIENT_ROWS_PENDING_SLOW ((uint64_t)1 << 20) /* a client with more pending bytes is slow */

enum client_order {
    CLIENTS_BY_PENDING,
    CLIENTS_BY_CID, /* this and the next: the lowest first. All others begin with the highest */
    CLIENTS_BY_START,
    CLIENTS_BY_RECEIVED,
    CLIENTS_BY_SENT,
    CLIENTS_BY_SUBS,
    CLIENTS_BY_STOP
};

struct client_row {
    /* The lowest comes first. The next two decide between equal ranks, so that pages do not depend on which node
     * answers first. */
    uint64_t rank;
    uint64_t node; /* a digest of its id */
    uint64_t cid;
    struct bytes json;
};

struct member;

struct client_rows {
    char search[CLIENT_ROWS_SEARCH_SIZE]; /* see lib/base/search.h; "" for all clients */
    /* If not "", rows list the subscriptions that overlap it. */
    char subject[CLIENT_ROWS_SUBJECT_SIZE];
    char type[CLIENT_ROWS_TYPE_SIZE]; /* only clients of this protocol; "": all */
    uint64_t cid;          /* if not 0, only this client is wanted, with all its subscriptions */
    const char *account;   /* only its clients; "": all */
    struct member *member; /* that sent the next page; NULL: rows get no names of accounts */
    enum client_order order;
    uint32_t max;
    struct client_row *rows;
    uint32_t count;
    uint64_t found;   /* clients that match <search> and <type> */
    bool hides_users; /* of the next page, which may have tokens in their place */
    bool has_failed;  /* memory ran out */
};

/* False if memory runs out. */
bool client_rows_init(struct client_rows *rows, uint32_t max);
void client_rows_fini(struct client_rows *rows);

struct client_page {
    uint64_t total; /* clients of the node */
    uint64_t count; /* on this page */
    uint64_t end;   /* the offset of the next page */
};

/* Adds the clients from a node's answer, {"server":{...},"data":{"total","offset","connections":[...]}}. False if it is
 * no such answer. */
bool client_rows_take(struct client_rows *rows, struct bytes json, const char *node,
                      const char *node_id, struct client_page *page);

#endif
