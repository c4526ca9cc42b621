/* minmax: the smaller and the larger of two times, sizes or counts, and their difference. */
#ifndef NATTER_LIB_BASE_MINMAX_H
#define NATTER_LIB_BASE_MINMAX_H

#include <stdint.h>

static inline uint64_t min_of(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t max_of(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* <a> minus <b>, or 0 if <b> is larger. Use it for times from two shards, too: their clocks may differ a little. */
static inline uint64_t subtract_or_zero(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

#endif
