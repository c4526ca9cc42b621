/* require: ends the test with a message if a condition is false. Any thread. */
#ifndef NATTER_TESTS_INTEGRATION_THREADS_REQUIRE_H
#define NATTER_TESTS_INTEGRATION_THREADS_REQUIRE_H

#include <stdio.h>
#include <unistd.h>

/* It skips exit handlers, because the nodes still run. */
#define require(condition, ...)                                                                    \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            flockfile(stderr);                                                                     \
            fprintf(stderr, "FAILED at %s:%d: ", __FILE__, __LINE__);                              \
            fprintf(stderr, __VA_ARGS__);                                                          \
            fprintf(stderr, " (NATTER_SEED=%llu)\n", test_seed);                                   \
            _exit(1);                                                                              \
        }                                                                                          \
    } while (0)

extern unsigned long long test_seed;

#endif
