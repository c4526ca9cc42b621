/* poison: lets AddressSanitizer report the use of an object that waits in a pool. Other builds do nothing.
 *
 * Poison <len> bytes when the object becomes vacant, and unpoison them before it is used again. free() accepts poisoned
 * memory. LeakSanitizer follows no pointer in it, so leave out the pool's own links. */
#ifndef NATTER_LIB_BASE_POISON_H
#define NATTER_LIB_BASE_POISON_H

#ifdef NATTER_POISONS
#include <sanitizer/asan_interface.h>
#define POISON(at, len) ASAN_POISON_MEMORY_REGION(at, len)
#define UNPOISON(at, len) ASAN_UNPOISON_MEMORY_REGION(at, len)
#else
#define POISON(at, len) ((void)0)
#define UNPOISON(at, len) ((void)0)
#endif

#endif
