/* minmax: the smaller and the larger of two times, sizes or counts. */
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

#endif
