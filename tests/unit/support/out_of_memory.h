/* out_of_memory: makes allocations fail on purpose.
 *
 *     for (uint32_t nth = 1; ; nth++) {
 *         out_of_memory_begin(nth, false);
 *         ... call the function under test ...
 *         if (!out_of_memory_end())
 *             break;
 *     }
 *
 * The linker redirects malloc(), calloc() and realloc() of the program's own code to this module (--wrap). Libraries
 * are not affected.
 *
 * Threads  Counts only the calling thread's allocations. */
#ifndef NATTER_TESTS_UNIT_SUPPORT_OUT_OF_MEMORY_H
#define NATTER_TESTS_UNIT_SUPPORT_OUT_OF_MEMORY_H

#include <stdbool.h>
#include <stdint.h>

/* Makes the <nth> allocation from now fail, counted from 1; with <for_good>, all later ones too. */
void out_of_memory_begin(uint32_t nth, bool for_good);

/* Stops failing. Returns whether an allocation failed. */
bool out_of_memory_end(void);

#endif
