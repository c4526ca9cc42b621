/* system_service: recognizes requests that the node answers in every account.
 *
 *     in every account        $SYS.REQ.USER.INFO is answered by the shard of the client
 *                             and so are $SYS.REQ.LAST_VALUE and $SYS.REQ.COUNT (api/store.h)
 *     outside of $SYS         $SYS.REQ.SERVER.PING.CONNZ, $SYS.REQ.ACCOUNT.PING.CONNZ and .STATZ become requests about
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
    SYSTEM_SERVICE_CLIENT, /* the shard of the client answers it */
    SYSTEM_SERVICE_ACCOUNT /* a request of another account about itself */
};

enum system_service system_service_find(const struct broker *broker, const struct account *account,
                                        struct bytes subject);

/* Answers a SYSTEM_SERVICE_CLIENT. Returns 1, or 0 if it does not come from a client of this shard. */
uint32_t system_service_answer(struct shard *shard, const struct source *from,
                               const struct event *event);

/* Writes the subject in the system account of a request about <account>, for SYSTEM_SERVICE_ACCOUNT. */
#define SYSTEM_SERVICE_SUBJECT_MAX 300
struct bytes system_service_account_subject(const struct account *account, struct bytes subject,
                                            char out[SYSTEM_SERVICE_SUBJECT_MAX]);

#endif
