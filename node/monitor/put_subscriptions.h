/* put_subscriptions: writes subscriptions, for several endpoints.
 *
 * Threads   That of the shard they belong to, or any thread while the shard is stopped. */
#ifndef NATTER_NODE_MONITOR_PUT_SUBSCRIPTIONS_H
#define NATTER_NODE_MONITOR_PUT_SUBSCRIPTIONS_H

#include "node/monitor/request.h"
#include "node/monitor/walk.h"

struct account;
struct peer;
struct subscription;
struct table;

/* Counters for the subscriptions of one or more accounts, as nats-server defines them. */
struct interest_counts {
    uint64_t current; /* current subscriptions, of clients and of routes */
    uint64_t added;   /* total since the node started */
};

struct interest_counts count_interest(struct account *account);
void put_interest_counts(struct doc *doc, const struct interest_counts *counts);

/* Writes one subscription as an object. Leaves out the account if <account> is NULL. */
void put_subscription(struct doc *doc, const struct subscription *sub, const char *account);

/* A list of subscriptions that is written in steps. Zeros are the beginning. */
struct subscription_list {
    struct bytes only; /* if not empty, the list has only the subscriptions that overlap it */
    bool is_open;
    size_t table; /* the current one */
    struct subscription_walk walk;
    struct doc_mark mark; /* where its subscriptions begin on the document */
};

/* Writes the subscriptions of the peer <cid>, which are in <count> tables, as a list of subjects or of objects, or
 * writes nothing. Returns false if the step has to end: call it again. */
bool put_subscriptions(struct request *request, struct doc *doc, struct subscription_list *list,
                       uint64_t cid, const struct table *tables, size_t count,
                       enum subscription_detail detail);

/* A list of routes or leaf connections that is written in steps, the newest first. */
struct link_list {
    /* Returns the newest connection to show whose peer->number is less than <below>, or NULL. */
    struct peer *(*find)(const struct link_list *list, const struct broker *broker);
    void (*begin)(struct doc *doc, struct peer *peer); /* writes all but the subscriptions */
    enum subscription_detail detail;
    uint64_t below;       /* begins as UINT64_MAX */
    uint64_t count;       /* written so far */
    uint64_t open;        /* peer->number of a connection that is partly written; 0: none */
    struct doc_mark mark; /* where it begins */
    struct subscription_list subscriptions;
};

/* A step on the home shard. The state of the request begins with a struct link_list. */
bool put_links(struct request *request);

#endif
