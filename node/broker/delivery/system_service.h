/* system_service: recognizes requests that the node answers itself.
 *
 *     in the system account   $SYS.REQ.SERVER.PING, $SYS.REQ.SERVER.<id>.VARZ, $SYS.REQ.ACCOUNT.SHOP.CONNZ ...
 *                             go to the home shard (system_account/system_requests.h)
 *                             and in operator mode $SYS.REQ.CLAIMS.UPDATE ... go to operator/resolver.h
 *     in every account        $SYS.REQ.USER.INFO is answered by the shard of the client
 *                             and so is $SYS.REQ.LAST_VALUE (client/replay.h)
 *     in all other accounts   $SYS.REQ.SERVER.PING.CONNZ, $SYS.REQ.ACCOUNT.PING.CONNZ and .STATZ become requests about
 *                             this account only, in the system account: $SYS.REQ.ACCOUNT.SHOP.CONNZ
 *
 * There are no subscriptions for them: plans note that a subject is one of these.
 *
 * Threads   any shard's.
 * Costs     nothing for other messages. A plan compares the beginning of its subject once. */
#ifndef NATTER_NODE_BROKER_DELIVERY_SYSTEM_SERVICE_H
#define NATTER_NODE_BROKER_DELIVERY_SYSTEM_SERVICE_H

#include "lib/base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

struct account;
struct broker;
struct event;
struct source;
struct shard;

enum system_service {
    SYSTEM_SERVICE_NONE,
    SYSTEM_SERVICE_NODE,   /* a message to the node, in the system account */
    SYSTEM_SERVICE_CLAIMS, /* the same, for the resolver */
    SYSTEM_SERVICE_USER,   /* $SYS.REQ.USER.INFO */
    SYSTEM_SERVICE_LAST_VALUE,
    SYSTEM_SERVICE_ACCOUNT /* a request of another account about itself */
};

enum system_service system_service_find(const struct broker *broker, const struct account *account,
                                        struct bytes subject);

/* Passes on a message to the node. Returns 1, or 0 if there is no such request. Only the home shard does that; for the
 * resolver, only the shard on which the message has entered the node. */
uint32_t system_service_receive(struct shard *shard, const struct source *from,
                                const struct event *event);

/* One member of this queue group answers a request for all tokens. */
#define SYSTEM_PACK_SUBJECT "$SYS.REQ.CLAIMS.PACK"
#define SYSTEM_PACK_QUEUE "responder"

/* Takes such a request if another server has chosen this node for it. The queue group is then served. */
bool system_service_receive_pack(struct shard *shard, const struct source *from,
                                 const struct event *event);

/* Sends the client a description of its user. Returns 1, or 0 if the request does not come from a client of this
 * shard. */
uint32_t system_service_describe_user(struct shard *shard, const struct source *from,
                                      const struct event *event);

/* Answers a request for last values. Returns 1, or 0 if it does not come from a client of this shard. Only that client
 * gets the answers. */
uint32_t system_service_send_values(struct shard *shard, const struct source *from,
                                    const struct event *event);

/* Writes the subject in the system account of a request about <account>, for SYSTEM_SERVICE_ACCOUNT. */
#define SYSTEM_SERVICE_SUBJECT_MAX 300
struct bytes system_service_account_subject(const struct account *account, struct bytes subject,
                                            char out[SYSTEM_SERVICE_SUBJECT_MAX]);

#endif
