#include "node/broker/api/verdict.h"

#include "lib/nats/headers.h"

#include <stdio.h>

const char *const limit_names[] = {
    [LIMIT_NONE] = "",
    [LIMIT_MAX_LAST_VALUES] = "max_last_values",
    [LIMIT_MAX_LAST_VALUE_BYTES] = "max_last_value_bytes",
    [LIMIT_MAX_MESSAGES] = "max_messages",
    [LIMIT_MAX_BYTES] = "max_bytes",
    [LIMIT_MAX_RETAINED_BYTES] = "max_retained_bytes",
    [LIMIT_MAX_BYTES_PER_END_USER] = "max_bytes_per_end_user",
    [LIMIT_MAX_MEMORY] = "max_memory",
    [LIMIT_SUBJECT_TOO_LONG] = "subject_too_long",
    [LIMIT_OUT_OF_MEMORY] = "out_of_memory",
    [LIMIT_TOO_MANY_REVOCATIONS] = "too_many_revocations",
};

const char *verdict_name(struct verdict verdict)
{
    static const char *const names[] = {[VERDICT_ACCEPTED] = "accepted",
                                        [VERDICT_DUPLICATE] = "duplicate",
                                        [VERDICT_OUTDATED] = "outdated",
                                        [VERDICT_REFUSED] = "refused"};

    return names[verdict.kind];
}

struct publish_error verdict_error(struct verdict verdict)
{
    struct publish_error error = {};

    if (verdict.limit == LIMIT_TOO_MANY_REVOCATIONS) {
        return (struct publish_error){
            507, "the tokens were not revoked, and are still valid: too_many_revocations; "
                 "raise max_memory, or revoke fewer users per hour"};
    }
    switch (verdict.reason) {
    case LOSS_NONE:
        return error;
    case LOSS_BAD_VERSION:
        return (struct publish_error){400, "the subject is versioned: send " VERSION_HEADER
                                           " with a whole number from 0 to 2^63 - 1"};
    case LOSS_PUBLISH_DENIED:
        return (struct publish_error){403, "Permissions Violation"};
    case LOSS_TOO_LARGE:
        return (struct publish_error){413, "the message is too large"};
    case LOSS_RATE_LIMIT:
        return (struct publish_error){429, "a rate limit has dropped a message"};
    case LOSS_UNCONFIRMED:
    case LOSS_ROUTE_CLOSED:
        return (struct publish_error){
            504, "a job is perhaps lost: the owner of its queue has not confirmed it"};
    case LOSS_STORE_FULL:
        error.status = 507;
        snprintf(error.text, sizeof error.text, "a message was not stored, and not delivered: %s",
                 limit_names[verdict.limit]);
        return error;
    default:
        error.status = 503;
        snprintf(error.text, sizeof error.text, "a message is lost (%s): %s",
                 loss_name(verdict.reason), loss_text(verdict.reason));
        return error;
    }
}
