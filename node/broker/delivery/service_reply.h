/* service_reply: returns responses to requests that went to another account.
 *
 * A request gets a new reply subject in the exporting account, "_R_.<shard>.<request>". The shard subscribes
 * there to "_R_.<shard>.>", so responses reach it from every shard and node. It looks up the request and
 * publishes the response in the account of the client, to the original reply subject.
 *
 * Owns      the pending requests, and one subscription in each account that received requests.
 * Threads   the shard's. Other shards see the subscriptions when they build plans.
 * Memory    one allocation for each request.
 * Limits    SERVICE_REPLY_MAX pending requests from each account in a shard, and SERVICE_REPLY_BYTES_MAX for
 *           their reply subjects. Beyond that the account's oldest are dropped, and responses to them are lost.
 *           The export's threshold limits the waiting time. */
#ifndef NATTER_NODE_BROKER_DELIVERY_SERVICE_REPLY_H
#define NATTER_NODE_BROKER_DELIVERY_SERVICE_REPLY_H

#include "lib/base/bytes.h"
#include "node/config/imports.h"

#include <stdbool.h>
#include <stdint.h>

#define SERVICE_REPLY_MAX 65536
#define SERVICE_REPLY_BYTES_MAX ((size_t)4 << 20)

#define SERVICE_REPLY_SUBJECT_LEN (sizeof "_R_.123456.123456" - 1)

struct account;
struct service_replies; /* opaque; a shard has none until the first request */
struct shard;

/* The return path of a response. */
struct service_reply {
    struct account *from; /* the exporter */
    struct account *to;   /* the client's account */
    struct bytes reply;   /* the reply subject there */
    enum response_kind kind;
    int64_t threshold_ns; /* how long to wait for it */
};

/* Adds a pending request and writes its new reply subject, which is in <return_path->from>. False when out of
 * memory. */
bool service_reply_add(struct shard *shard, const struct service_reply *return_path,
                       char subject[SERVICE_REPLY_SUBJECT_LEN]);

/* Finds the pending request to which <subject> in <account> is the reply subject. False if there is none.
 * <return_path->reply> is valid until the next call that adds or removes a request. */
bool service_reply_find(const struct shard *shard, const struct account *account,
                        struct bytes subject, struct service_reply *return_path);

/* Whether this shard has made up <subject>, for a request that may no longer be pending. */
bool service_reply_is_own(const struct shard *shard, struct bytes subject);

/* Returns the reply subject that the client named, for a request that passed through any number of accounts.
 * Returns <reply> itself if it belongs to no pending request. Valid as long as <return_path->reply> above. */
struct bytes service_reply_original(const struct shard *shard, struct bytes reply);

/* Restarts the timeout, after one of several responses. */
void service_reply_extend(struct shard *shard, struct bytes subject);

/* Removes the pending request, if it exists. */
void service_reply_remove(struct shard *shard, struct bytes subject);

/* Frees everything when the shard ends. */
void service_replies_free(struct shard *shard);

void service_replies_check(const struct shard *shard);

#endif
