/* verdict: what a node has decided about a client's message.
 *
 * The client's own node decides at once, in this order:
 *
 *     permissions, limits, mappings   session/publish_checks.h    a refusal leaves nothing behind
 *     the store                       put() in api/store.h        nor does a refusal, a duplicate or an old version
 *     each work queue                 admit() in api/intake.h     a refusal keeps the message only from that queue
 *     each imported service           the last two, in its account
 *
 * Nothing is stored or delivered before the store has decided, and no queue at any node refuses a job that this node
 * has accepted. A dry run (Nats-Trace-Only) takes the same decisions, and changes nothing.
 *
 * Protocols, traces and counters only translate the verdict. verdict_error() is the table from which each protocol
 * derives its errors, so that none can report success for a reason that it does not know.
 *
 * Threads    Any. */
#ifndef NATTER_NODE_BROKER_API_VERDICT_H
#define NATTER_NODE_BROKER_API_VERDICT_H

#include "lib/base/clock.h"
#include "lib/nats/loss.h"

#define MESSAGE_ID_NS (120 * CLOCK_NS_PER_SEC) /* how long a retry is recognized by its id */

enum verdict_kind : uint8_t {
    VERDICT_ACCEPTED,
    /* These two are confirmed to the publisher, but reach nobody. */
    VERDICT_DUPLICATE, /* the store has had a message with its id */
    VERDICT_OUTDATED,  /* the store has its version, or a later one */
    VERDICT_REFUSED,
};

/* Why the store evicts or refuses a message. */
enum limit : uint8_t {
    LIMIT_NONE,
    LIMIT_MAX_LAST_VALUES,
    LIMIT_MAX_LAST_VALUE_BYTES,
    LIMIT_MAX_MESSAGES,
    LIMIT_MAX_BYTES,
    LIMIT_MAX_RETAINED_BYTES,
    LIMIT_MAX_BYTES_PER_END_USER,
    LIMIT_MAX_MEMORY,
    LIMIT_SUBJECT_TOO_LONG,
    LIMIT_OUT_OF_MEMORY,
    LIMIT_TOO_MANY_REVOCATIONS,
};

extern const char *const limit_names[];

/* All zeros: accepted. */
struct verdict {
    enum verdict_kind kind;
    enum limit limit; /* with LOSS_STORE_FULL */
    enum loss reason; /* with VERDICT_REFUSED; the refusal is counted under it */
};

/* Returns the verdict on a message that the node drops for <loss>, which may be LOSS_NONE. If the weights of a mapping
 * drop it, the configuration has asked for a sample, so it is accepted like a message without subscribers. */
static inline struct verdict verdict_of_loss(enum loss loss)
{
    if (loss == LOSS_NONE || loss == LOSS_MAPPING)
        return (struct verdict){};
    return (struct verdict){.kind = VERDICT_REFUSED, .reason = loss};
}

/* Returns the verdict on a message that <limit> keeps out of the store. Accepts LIMIT_NONE. */
static inline struct verdict verdict_of_limit(enum limit limit)
{
    if (limit == LIMIT_NONE)
        return (struct verdict){};
    return (struct verdict){.kind = VERDICT_REFUSED, .limit = limit, .reason = LOSS_STORE_FULL};
}

/* Returns "accepted", "duplicate", "outdated" or "refused". */
const char *verdict_name(struct verdict verdict);

struct publish_error {
    int status; /* of HTTP; 0: the message is not refused */
    char text[200];
};

/* A reason without a status of its own gives 503. */
struct publish_error verdict_error(struct verdict verdict);

#endif
