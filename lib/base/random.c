#include "lib/base/random.h"

#include "lib/base/rendezvous.h"

#include <assert.h>
#include <sys/random.h>

static uint64_t rotate_left(uint64_t x, int by)
{
    return (x << by) | (x >> (64 - by));
}

/* Fills the state with splitmix64, as the authors of xoshiro recommend. */
void random_init(struct random *r, uint64_t seed)
{
    for (size_t i = 0; i < 4; i++) {
        seed += UINT64_C(0x9e3779b97f4a7c15);
        r->state[i] = rendezvous_mix(seed);
    }
}

uint64_t random_next(struct random *r)
{
    uint64_t *s = r->state;
    uint64_t result = rotate_left(s[1] * 5, 7) * 9;
    uint64_t t = s[1] << 17;

    s[2] ^= s[0];
    s[3] ^= s[1];
    s[1] ^= s[2];
    s[0] ^= s[3];
    s[2] ^= t;
    s[3] = rotate_left(s[3], 45);
    return result;
}

uint32_t random_below(struct random *r, uint32_t bound)
{
    assert(bound > 0);
    return (uint32_t)(((random_next(r) >> 32) * bound) >> 32);
}

bool random_secure(void *out, size_t len)
{
    char *at = out;

    while (len > 0) {
        ssize_t n = getrandom(at, len, 0);

        if (n < 0)
            return false;
        at += n;
        len -= (size_t)n;
    }
    return true;
}
