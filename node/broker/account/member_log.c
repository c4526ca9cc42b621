#include "node/broker/account/member_log.h"

#include "node/broker/account/account.h"
#include "node/broker/account/subscription.h"

#include <stdlib.h>

uint64_t member_log_group(const struct subscription *sub)
{
    struct bytes pattern = subscription_pattern(sub);

    return bytes_digest(subscription_queue(sub), bytes_digest(pattern, bytes_hash(pattern)));
}

void member_log_add(struct account *account, struct member_change change)
{
    struct member_log *log = account->member_log;

    /* The plans of a small account are quickly rebuilt. Also, stamps count single changes only once they are split. */
    if (log == nullptr && account->interest.entry_count >= MEMBER_LOG_LENGTH &&
        account->interest.changes != nullptr)
        log = account->member_log = calloc(1, sizeof *log);
    if (log == nullptr)
        return;
    change.group = member_log_group(change.sub);
    log->changes[log->count++ % MEMBER_LOG_LENGTH] = change;
}
