/* token_bucket: a rate limit with bursts, shared by threads.
 *
 * A full bucket holds <burst> tokens and refills at <rate>. We do not store the number of tokens
 * but the time at which the bucket will be full again. That is one number, so threads share a
 * bucket with one compare-and-swap:
 *
 *     now            full_at                      taking tokens moves full_at by the time they need to
 *      |---- used ----|                           refill; refused if more than a whole burst would be used
 *      |------------- a whole burst -----------|
 *
 * More tokens than a burst are granted if the bucket is full; later callers wait until they are
 * refilled. So the rate holds, and no request waits for ever. Callers that can wait should use
 * token_bucket_reserve(): it serves large and small requests in the order in which they came.
 *
 * Threads    Any, without locks. Their clocks may differ a little.
 * Limits     TOKEN_RATE_MAX. The cost of a request is rounded up to whole nanoseconds, so a million
 *            requests per second get at most 0.1% less than the rate. No request costs more than an hour.
 * Cost       One compare-and-swap; nothing without a limit. Allocates nothing. */
#ifndef NATTER_LIB_BASE_TOKEN_BUCKET_H
#define NATTER_LIB_BASE_TOKEN_BUCKET_H

#include <stdatomic.h>
#include <stdint.h>

#define TOKEN_RATE_MAX UINT64_C(10000000000) /* tokens per second; in bytes that is 80 Gbit/s */
#define TOKEN_BURST_SECONDS_MAX 3600 /* longest time to fill a bucket, or to pay for one request */

struct token_bucket {
    _Atomic uint64_t full_at_ns;
    uint64_t rate;     /* tokens per second; 0: no limit */
    uint64_t burst_ns; /* time to fill a whole burst */
};

/* Prepares a full bucket. <burst> 0 means the tokens of one second. A burst that takes longer
 * than TOKEN_BURST_SECONDS_MAX to fill is reduced to that. */
void token_bucket_init(struct token_bucket *bucket, uint64_t rate, uint64_t burst);

/* Takes <count> tokens at <now_ns> and returns 0. If there are not enough, takes none and returns
 * how many nanoseconds to wait before trying again. */
uint64_t token_bucket_take(struct token_bucket *bucket, uint64_t now_ns, uint64_t count);

/* Always takes <count> tokens, and returns how many nanoseconds to wait before using them. Later
 * callers wait longer. */
uint64_t token_bucket_reserve(struct token_bucket *bucket, uint64_t now_ns, uint64_t count);

/* Returns how many nanoseconds it takes until the bucket is full again. */
uint64_t token_bucket_time_to_full_ns(const struct token_bucket *bucket, uint64_t now_ns);

/* The *deficit* is the tokens that were reserved beyond the burst. Returns how many nanoseconds it takes to refill
 * them; usually 0. */
uint64_t token_bucket_deficit_ns(const struct token_bucket *bucket, uint64_t now_ns);

/* Returns tokens that were taken or reserved but not used. */
void token_bucket_give_back(struct token_bucket *bucket, uint64_t count);

#endif
