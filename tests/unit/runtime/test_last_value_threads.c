/* The store of last values in a running node: its lock, its timer, and the node's memory budget. */
#include "lib/base/clock.h"
#include "tests/unit/runtime/running_node.h"

#include <sched.h>

#define SUBJECTS 2000

static void start(void)
{
    start_node_with("max_memory: 64gb\nlast_value: [ { subject: \"p.*\", max_age: 100ms } ]");
}

TestSuite(last_value_threads, .init = start, .fini = stop_node, .timeout = 300);

static void *put_values(void *arg)
{
    for (int i = 0; i < 5 * SUBJECTS; i++) {
        char subject[20];
        struct last_value value = {.payload = bytes_of("a value", (size_t)i % 7 + 1)};
        struct last_value_change change = {.now_ns = clock_now_ns(), .raise = 1};

        value.subject =
            bytes_of(subject, (size_t)snprintf(subject, sizeof subject, "p.%d", i % SUBJECTS));
        last_values_put(&node.broker.global, &value, &change);
    }
    return arg;
}

Test(last_value_threads, values_of_two_threads_expire_without_traffic)
{
    struct last_value_stats stats;
    pthread_t other;

    pthread_create(&other, NULL, put_values, NULL);
    put_values(NULL);
    pthread_join(other, NULL);
    cr_expect_eq(last_values_number(&node.broker.global), 10 * SUBJECTS);
    do {
        sched_yield();
        stats = (struct last_value_stats){0};
        last_values_add_stats(&node.broker.global, &stats);
    } while (stats.bytes > 0);
    cr_expect_eq(stats.evicted + stats.refused, 0);
    cr_expect_eq(atomic_load(&node.broker.accounts.last_values.memory_bytes), UINT64_C(64) << 30);
}
