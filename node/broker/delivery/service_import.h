/* service_import: sends requests to services in other accounts, and their responses back.
 *
 * When a client publishes to a subject that its account imports as a service, we also publish the message in
 * the exporting account, under the subject's name there. A header describes the client. The reply subject is
 * replaced by one of our own, which leads the response back (service_reply.h):
 *
 *     WEB    PUB ask.stock.7 inbox --> SHOP   HMSG stock.7 _R_.x1Yz0a.Qw3Er5
 *            MSG inbox             <--        PUB _R_.x1Yz0a.Qw3Er5
 *
 * The client's shard does all of this. Other nodes only see ordinary interest and messages in each account.
 *
 * delivery.c calls service_import_forward() after it has delivered a message in its own account. That function
 * publishes the message in the next account, which may import the service from a third. So the calls nest, and
 * source.hops counts their depth. A struct import_walk records the chain, and stops cycles.
 *
 * A message that left an account by a service import must not return there by a stream import: subscribers
 * there already have it. So it carries the names of these *left accounts* to other shards and nodes.
 * On a route they stand before the queue groups, in a form that nats-servers take for groups without members:
 *
 *     RMSG SHOP stock.7 | _sys_.WEB workers 2
 *
 * Threads   the shard's.
 * Costs     a comparison for each service that the account imports, and a copy of the payload. Other messages
 *           cost nothing: the plan says whether a subject matches (plan->crosses_accounts).
 * Limits    those of struct import_walk (node/config/imports.h) and of service_reply.h. LEFT_ACCOUNTS_MAX: messages
 *           may return to accounts whose names do not fit. */
#ifndef NATTER_NODE_BROKER_DELIVERY_SERVICE_IMPORT_H
#define NATTER_NODE_BROKER_DELIVERY_SERVICE_IMPORT_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

#define LEFT_ACCOUNTS_MAX 4096 /* bytes */
#define LEFT_ACCOUNT_PREFIX "_sys_."
/* A response counts as having left all accounts, so no stream export passes it on: its service may be private. */
#define LEFT_ALL_ACCOUNTS LEFT_ACCOUNT_PREFIX ">"

/* Whether clients must not use this queue group. On links, the list of a message's groups also carries marks that begin
 * with LEFT_ACCOUNT_PREFIX, so other nodes would not deliver to such a group. nats-server reserves "_sys_". */
static inline bool service_import_reserves_queue(struct bytes queue)
{
    return bytes_equal_str(queue, "_sys_") ||
           bytes_start_with(queue, bytes_of_str(LEFT_ACCOUNT_PREFIX));
}

struct account;
struct event;
struct source;
struct shard;

/* Whether the clients of <account> must not publish to <subject>, directly or through an import. As in nats-server,
 * only the system account may use the subjects of JetStream's elections. Nobody may publish to CATCH_UP_SUBJECT: that
 * would forge the node's notices to readers. */
bool service_import_reserves_subject(const struct shard *shard, const struct account *account,
                                     struct bytes subject);

/* Whether <subject> matches a service that <account> imports. */
bool service_import_matches(const struct account *account, struct bytes subject);

/* Removes the left accounts from the front of the names in a message from another node, and returns them: at most
 * LEFT_ACCOUNTS_MAX bytes. */
struct bytes service_import_take_left_accounts(struct bytes *queues);

/* Returns the first of the left accounts, which is that of the publisher. NULL if this node does not know it. */
struct account *service_import_first_account(const struct shard *shard, struct bytes left_accounts);

/* Whether <account> is one of those that a message has left by service imports. */
bool service_import_has_left(struct bytes left_accounts, const struct account *account);

/* Publishes a message in the other accounts that it reaches: as a request, or as the response to one.
 * Returns the number of receivers there. */
uint32_t service_import_forward(struct shard *shard, const struct source *from,
                                const struct event *event);

#endif
