/* rate_limit: how many messages and bytes an account or a user may publish in one second.
 *
 * Two token buckets, one for messages and one for bytes. Messages above the limit wait or are dropped.
 * rate_limit_take() takes from both buckets or from neither. If the second bucket refuses, another thread may
 * briefly see fewer tokens than there are, and wait although it need not.
 *
 * Threads    Any, at the same time: the shards share one rate limit without a lock.
 * Cost       One compare-and-swap for each bucket. Allocates nothing. */
#ifndef NATTER_NODE_CONFIG_RATE_LIMIT_H
#define NATTER_NODE_CONFIG_RATE_LIMIT_H

#include "lib/base/token_bucket.h"

#include <stdatomic.h>
#include <stdbool.h>

struct rate_limit_limits {
    uint64_t messages_per_second; /* 0: no limit; at most TOKEN_RATE_MAX */
    uint64_t bytes_per_second;    /* 0: no limit; at most TOKEN_RATE_MAX */
    uint64_t messages_burst;      /* at once; 0: as many as in one second */
    uint64_t bytes_burst;         /* at once; 0: as many as in one second */
    bool drops;                   /* drop messages above the limit instead of delaying them */
};

struct rate_limit {
    struct token_bucket messages;
    struct token_bucket bytes;
    bool drops;
    _Atomic uint64_t exceeded;     /* messages above the limit since the last log line */
    _Atomic uint64_t next_told_ns; /* earliest time of the next log line */
};

void rate_limit_init(struct rate_limit *rate_limit, const struct rate_limit_limits *limits);

/* Takes the tokens for one message of <bytes>. Returns 0 if it may pass now. Otherwise
 * takes nothing and returns how many nanoseconds to wait before trying again. */
uint64_t rate_limit_take(struct rate_limit *rate_limit, uint64_t now_ns, uint64_t bytes);

/* Takes the tokens in any case, and returns how many nanoseconds the message must wait. */
uint64_t rate_limit_reserve(struct rate_limit *rate_limit, uint64_t now_ns, uint64_t bytes);

/* Returns the tokens of a message that was not sent after all. */
void rate_limit_give_back(struct rate_limit *rate_limit, uint64_t bytes);

/* Counts a message above the limit. Every RATE_LIMIT_LOG_SECONDS it returns how many there were, for the log; otherwise
 * 0. */
#define RATE_LIMIT_LOG_SECONDS 10
uint64_t rate_limit_note_excess(struct rate_limit *rate_limit, uint64_t now_ns);

#endif
