#include "node/broker/account/usage.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>

static_assert(offsetof(struct shard_stats, delayed) == (SHARD_STATS_COUNT - 1) * sizeof(uint64_t),
              "all members are uint64_t, and <delayed> is the last");

void usage_publish(struct shard_stats_shown *shown, const struct shard_stats *stats)
{
    uint64_t counts[SHARD_STATS_COUNT];

    memcpy(counts, stats, sizeof counts);
    for (size_t i = 0; i < SHARD_STATS_COUNT; i++)
        atomic_store_explicit(&shown->counts[i], counts[i], memory_order_relaxed);
}

void usage_gather(struct shard_stats_shown *shown, const struct shard_stats *more)
{
    uint64_t counts[SHARD_STATS_COUNT];

    memcpy(counts, more, sizeof counts);
    for (size_t i = 0; i < SHARD_STATS_COUNT; i++)
        atomic_fetch_add_explicit(&shown->counts[i], counts[i], memory_order_relaxed);
}

void usage_sum(struct shard_stats *sum, const struct shard_stats *more)
{
    uint64_t counts[2][SHARD_STATS_COUNT];

    memcpy(counts[0], sum, sizeof counts[0]);
    memcpy(counts[1], more, sizeof counts[1]);
    for (size_t i = 0; i < SHARD_STATS_COUNT; i++)
        counts[0][i] += counts[1][i];
    memcpy(sum, counts[0], sizeof counts[0]);
}

void usage_add(struct shard_stats *sum, const struct shard_stats_shown *shown)
{
    uint64_t counts[SHARD_STATS_COUNT];
    struct shard_stats more;

    for (size_t i = 0; i < SHARD_STATS_COUNT; i++)
        counts[i] = atomic_load_explicit(&shown->counts[i], memory_order_relaxed);
    memcpy(&more, counts, sizeof more);
    usage_sum(sum, &more);
}

uint64_t usage_lost_total(const struct losses *losses)
{
    uint64_t total = 0;

    for (size_t i = 0; i < LOSS_COUNT; i++)
        total += atomic_load(&losses->by_reason[i]);
    return total;
}
