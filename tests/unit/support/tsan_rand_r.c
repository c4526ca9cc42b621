/* Replaces rand_r() in test binaries with ThreadSanitizer.
 *
 * Criterion uses rand_r() to choose the address of the memory that it shares with test processes. Most results of
 * glibc's version are addresses that ThreadSanitizer reserves, and the program would end before its first test. These
 * results are always allowed. */
#include <stdlib.h>

int rand_r(unsigned *seed)
{
    *seed = *seed * 1103515245u + 12345u;
    return (int)(0x366000u + ((*seed >> 8) % 0x1f00u));
}
