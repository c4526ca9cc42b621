#include "lib/base/token_bucket.h"

#include "lib/base/clock.h"

#include <assert.h>
#include <stdbool.h>

#define COST_NS_MAX (TOKEN_BURST_SECONDS_MAX * CLOCK_NS_PER_SEC)

/* The time in which <count> tokens flow in, rounded up. */
static uint64_t cost_ns(uint64_t rate, uint64_t count)
{
    uint64_t seconds = count / rate;
    uint64_t rest = count % rate;

    static_assert(TOKEN_RATE_MAX <= UINT64_MAX / CLOCK_NS_PER_SEC - 1, "the product must fit");
    if (seconds >= TOKEN_BURST_SECONDS_MAX)
        return COST_NS_MAX;
    return seconds * CLOCK_NS_PER_SEC + (rest * CLOCK_NS_PER_SEC + rate - 1) / rate;
}

void token_bucket_init(struct token_bucket *bucket, uint64_t rate, uint64_t burst)
{
    assert(rate <= TOKEN_RATE_MAX);
    atomic_init(&bucket->full_at_ns, 0);
    bucket->rate = rate;
    bucket->burst_ns = CLOCK_NS_PER_SEC;
    if (rate > 0 && burst > 0)
        bucket->burst_ns = cost_ns(rate, burst);
}

/* Takes <count> tokens. If the caller would have to wait for them and <may_wait> is false, takes
 * none. Returns the time to wait. */
static uint64_t take_tokens(struct token_bucket *bucket, uint64_t now_ns, uint64_t count,
                            bool may_wait)
{
    uint64_t full_at;
    uint64_t cost;
    uint64_t capacity_ns;
    uint64_t next_full_at;
    uint64_t wait_ns;

    if (bucket->rate == 0 || count == 0)
        return 0;
    cost = cost_ns(bucket->rate, count);
    capacity_ns = cost > bucket->burst_ns ? cost : bucket->burst_ns;
    full_at = atomic_load_explicit(&bucket->full_at_ns, memory_order_relaxed);
    do {
        next_full_at = (full_at > now_ns ? full_at : now_ns) + cost;
        wait_ns = next_full_at > now_ns + capacity_ns ? next_full_at - now_ns - capacity_ns : 0;
        if (wait_ns > 0 && !may_wait)
            return wait_ns;
    } while (!atomic_compare_exchange_weak_explicit(&bucket->full_at_ns, &full_at, next_full_at,
                                                    memory_order_relaxed, memory_order_relaxed));
    return wait_ns;
}

uint64_t token_bucket_take(struct token_bucket *bucket, uint64_t now_ns, uint64_t count)
{
    return take_tokens(bucket, now_ns, count, false);
}

uint64_t token_bucket_reserve(struct token_bucket *bucket, uint64_t now_ns, uint64_t count)
{
    return take_tokens(bucket, now_ns, count, true);
}

uint64_t token_bucket_time_to_full_ns(const struct token_bucket *bucket, uint64_t now_ns)
{
    uint64_t full_at = atomic_load_explicit(&bucket->full_at_ns, memory_order_relaxed);

    return full_at > now_ns ? full_at - now_ns : 0;
}

uint64_t token_bucket_deficit_ns(const struct token_bucket *bucket, uint64_t now_ns)
{
    return token_bucket_time_to_full_ns(bucket, now_ns + bucket->burst_ns);
}

void token_bucket_give_back(struct token_bucket *bucket, uint64_t count)
{
    if (bucket->rate > 0 && count > 0) {
        atomic_fetch_sub_explicit(&bucket->full_at_ns, cost_ns(bucket->rate, count),
                                  memory_order_relaxed);
    }
}
