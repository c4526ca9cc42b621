#include "node/config/rate_limit.h"

#include "lib/base/clock.h"

void rate_limit_init(struct rate_limit *rate_limit, const struct rate_limit_limits *limits)
{
    *rate_limit = (struct rate_limit){.drops = limits->drops};
    token_bucket_init(&rate_limit->messages, limits->messages_per_second, limits->messages_burst);
    token_bucket_init(&rate_limit->bytes, limits->bytes_per_second, limits->bytes_burst);
}

uint64_t rate_limit_take(struct rate_limit *rate_limit, uint64_t now_ns, uint64_t bytes)
{
    uint64_t wait_ns = token_bucket_take(&rate_limit->messages, now_ns, 1);

    if (wait_ns > 0)
        return wait_ns;
    wait_ns = token_bucket_take(&rate_limit->bytes, now_ns, bytes);
    if (wait_ns > 0)
        token_bucket_give_back(&rate_limit->messages, 1);
    return wait_ns;
}

uint64_t rate_limit_reserve(struct rate_limit *rate_limit, uint64_t now_ns, uint64_t bytes)
{
    uint64_t for_messages_ns = token_bucket_reserve(&rate_limit->messages, now_ns, 1);
    uint64_t for_bytes_ns = token_bucket_reserve(&rate_limit->bytes, now_ns, bytes);

    return for_messages_ns > for_bytes_ns ? for_messages_ns : for_bytes_ns;
}

void rate_limit_give_back(struct rate_limit *rate_limit, uint64_t bytes)
{
    token_bucket_give_back(&rate_limit->messages, 1);
    token_bucket_give_back(&rate_limit->bytes, bytes);
}

uint64_t rate_limit_note_excess(struct rate_limit *rate_limit, uint64_t now_ns)
{
    uint64_t next = atomic_load_explicit(&rate_limit->next_told_ns, memory_order_relaxed);
    uint64_t then = now_ns + RATE_LIMIT_LOG_SECONDS * CLOCK_NS_PER_SEC;

    atomic_fetch_add_explicit(&rate_limit->exceeded, 1, memory_order_relaxed);
    if (now_ns < next || !atomic_compare_exchange_strong(&rate_limit->next_told_ns, &next, then))
        return 0;
    return atomic_exchange(&rate_limit->exceeded, 0);
}
