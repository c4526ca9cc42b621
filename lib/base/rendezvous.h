/* rendezvous: highest random weight hashing (Thaler and Ravishankar, 1998).
 *
 * A key belongs to the candidate with the highest score. Every process computes the same scores, in any order. If a
 * candidate leaves, only its keys move. A new candidate takes keys from the others, and no other key moves.
 *
 * Keys and candidates are numbers. Use bytes_digest() for names.
 *
 * Threads    Plain values. */
#ifndef NATTER_LIB_BASE_RENDEZVOUS_H
#define NATTER_LIB_BASE_RENDEZVOUS_H

#include <math.h>
#include <stdint.h>

/* The finalizer of SplitMix64. It maps different numbers to different numbers. */
static inline uint64_t rendezvous_mix(uint64_t x)
{
    x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
    return x ^ x >> 31;
}

/* Returns a uniform number. Different candidates never have the same score for one key. Nodes of different versions
 * must agree on it, so never change it. */
static inline uint64_t rendezvous_score(uint64_t key, uint64_t candidate)
{
    return rendezvous_mix(key ^ rendezvous_mix(candidate));
}

/* Returns a score with which a candidate gets keys in proportion to its <weight>. It is positive, unless <weight> is 0.
 * If one weight changes, keys move only to or from that candidate. */
static inline double rendezvous_weighted_score(uint64_t key, uint64_t candidate, uint32_t weight)
{
    double uniform = ((double)(rendezvous_score(key, candidate) >> 12) + 0.5) * 0x1p-52;

    return weight / -log(uniform);
}

#endif
