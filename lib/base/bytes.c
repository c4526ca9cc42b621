#include "lib/base/bytes.h"

#include "lib/base/text.h"

#include <endian.h>
#include <stdckdint.h>
#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

/* Set before threads start. Until then it is the one that XXH3 uses without a seed. */
static uint64_t hash_secret[BYTES_HASH_SECRET_BYTES / sizeof(uint64_t)] = {
    0xbe4ba423396cfeb8, 0x1cad21f72c81017c, 0xdb979083e96dd4de, 0x1f67b3b7a4a44072,
    0x78e5c0cc4ee679cb, 0x2172ffcc7dd05a82, 0x8e2443f7744608b8, 0x4c263a81e69035e0,
    0xcb00c391bb52283c, 0xa32e531b8b65d088, 0x4ef90da297486471, 0xd8acdea946ef1938,
    0x3f349ce33f76faa8, 0x1d4f0bc7c7bbdcf9, 0x3159b4cd4be0518a, 0x647378d9c97e9fc8,
    0xc3ebd33483acc5ea, 0xeb6313faffa081c5, 0x49daf0b751dd0d17, 0x9e68d429265516d3,
    0xfca1477d58be162b, 0xce31d07ad1b8f88f, 0x280416958f3acb45, 0x7e404bbbcafbd7af,
};

bool bytes_to_u64(struct bytes text, uint64_t max, uint64_t *out)
{
    uint64_t value = 0;
    size_t i = 0;

    /* The stamp of each stored message has three times of 19 digits, so take eight at once. 16 cannot overflow. */
    for (uint64_t word; i + sizeof word <= text.len && i < 16; i += sizeof word) {
        memcpy(&word, text.data + i, sizeof word);
        word = le64toh(word) ^ 0x3030303030303030;
        if (((word | (word + 0x7676767676767676)) & 0x8080808080808080) !=
            0) /* a byte is above 9 */
            return false;
        /* Join neighbours to numbers of two digits, then of four, and then of eight. */
        word = (word * 10 + (word >> 8)) & 0x00ff00ff00ff00ff;
        word = (word * 100 + (word >> 16)) & 0x0000ffff0000ffff;
        value = value * 100000000 + (uint32_t)(word * 10000 + (word >> 32));
    }
    for (; i < text.len; i++) {
        unsigned digit = (unsigned)(unsigned char)text.data[i] - '0';

        if (digit > 9 || ckd_mul(&value, value, 10) || ckd_add(&value, value, digit))
            return false;
    }
    if (text.len == 0 || value > max)
        return false;
    *out = value;
    return true;
}

/* Not inlined: it needs a large stack frame, which would slow down short texts. */
__attribute__((noinline)) static uint32_t hash_long_text(struct bytes b)
{
    return (uint32_t)XXH3_64bits_withSecret(b.data, b.len, hash_secret, sizeof hash_secret);
}

/* "flatten" inlines what follows, which saves a tenth of the instructions. */
__attribute__((flatten)) uint32_t bytes_hash(struct bytes b)
{
    if (b.len > XXH3_MIDSIZE_MAX)
        return hash_long_text(b);
    return (uint32_t)XXH3_64bits_withSecret(b.data, b.len, hash_secret, sizeof hash_secret);
}

uint64_t bytes_digest(struct bytes b, uint64_t seed)
{
    return XXH3_64bits_withSeed(b.data, b.len, seed);
}

void bytes_hash_set_secret(const void *secret)
{
    memcpy(hash_secret, secret, sizeof hash_secret);
}

char *bytes_dup(struct bytes b)
{
    char *copy = malloc(b.len + 1);

    if (copy != NULL)
        *text_append(copy, b) = '\0';
    return copy;
}

/* Long numbers, such as the times of stored messages, are handled four digits at a time. */
size_t bytes_put_u64(char *out, uint64_t value)
{
    uint64_t rest = value;
    size_t n = 1;
    char *at;

    for (; rest >= 10000; rest /= 10000)
        n += 4;
    n += (size_t)(rest >= 10) + (rest >= 100) + (rest >= 1000);
    for (at = out + n; value >= 10000; value /= 10000) {
        uint32_t four = (uint32_t)(value % 10000);
        /* Two digits in each half of the word, and then one in each byte. 103 / 1024 is close enough to a tenth. */
        uint32_t pairs = four / 100 | four % 100 << 16;
        uint32_t tens = pairs * 103 >> 10 & 0x000f000f;
        uint32_t digits = htole32(tens | (pairs - 10 * tens) << 8 | 0x30303030);

        memcpy(at -= sizeof digits, &digits, sizeof digits);
    }
    for (; value >= 10; value /= 10)
        *--at = (char)('0' + value % 10);
    *out = (char)('0' + value);
    return n;
}
