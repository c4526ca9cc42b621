/* vector: compares 16 bytes at once, on any CPU. The bytes above 127 are negative. */
#ifndef NATTER_LIB_BASE_VECTOR_H
#define NATTER_LIB_BASE_VECTOR_H

#include <endian.h>
#include <stdint.h>
#include <string.h>
#ifdef __SSE2__
#include <emmintrin.h>
#endif

typedef int8_t byte_vector [[gnu::vector_size(16)]];

/* <at> needs no alignment. */
static inline byte_vector vector_load(const char *at)
{
    byte_vector v;

    memcpy(&v, at, sizeof v);
    return v;
}

/* Returns one bit for each byte of a comparison's result, the lowest for the first. */
static inline uint32_t vector_gather_bits(byte_vector marks)
{
#ifdef __SSE2__
    return (uint32_t)_mm_movemask_epi8((__m128i)marks);
#else
    /* Each byte keeps another bit, and the multiplication adds them up in the highest byte. */
    constexpr uint64_t bits = 0x8040201008040201;
    constexpr uint64_t ones = 0x0101010101010101;
    uint64_t halves[2];

    memcpy(halves, &marks, sizeof halves);
    return (uint32_t)((le64toh(halves[0]) & bits) * ones >> 56 |
                      (le64toh(halves[1]) & bits) * ones >> 56 << 8);
#endif
}

#endif
