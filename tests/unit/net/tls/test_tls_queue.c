#include "lib/net/tls/queue.h"

#include <criterion/criterion.h>
#include <string.h>

#define NOW_NS CLOCK_NS_PER_SEC
#define LATER_NS (NOW_NS + TLS_QUEUE_PATIENCE_NS)

static struct tls_queue queue;
static struct tls_entry entries[5];
static char served[64]; /* the numbers of the served entries, in order */

static void record_entry(struct tls_entry *entry)
{
    size_t len = strlen(served);

    cr_expect_not(tls_queue_has(entry));
    served[len] = (char)('0' + (entry - entries));
}

static void record_entry_slowly(struct tls_entry *entry)
{
    uint64_t end_ns = clock_now_ns() + TLS_QUEUE_NS_PER_TURN;

    record_entry(entry);
    while (clock_now_ns() < end_ns)
        continue;
}

static void init_queue(void)
{
    tls_queue_init(&queue, ev_default_loop(0));
}

static void fini_queue(void)
{
    tls_queue_fini(&queue);
}

TestSuite(tls_queue, .init = init_queue, .fini = fini_queue);

/* Adds entries <first> to <last>, one each nanosecond. */
static void add(int first, int last, uint64_t now_ns)
{
    for (int i = first; i <= last; i++)
        tls_queue_add(&queue, &entries[i], now_ns + (uint64_t)(i - first));
}

static void take(int count, uint64_t now_ns)
{
    while (count-- > 0)
        record_entry(tls_queue_take(&queue, now_ns));
}

Test(tls_queue, serves_the_oldest_entry_first)
{
    add(0, 3, NOW_NS);
    tls_queue_leave(&entries[1]);
    tls_queue_leave(&entries[1]);
    take(3, LATER_NS - 1);
    cr_expect_str_eq(served, "023");
    cr_expect_null(tls_queue_take(&queue, NOW_NS));
}

Test(tls_queue, serves_entries_that_have_waited_long_last_and_the_newest_of_them_first)
{
    add(0, 2, NOW_NS);
    add(3, 4, NOW_NS + 10);
    take(5, LATER_NS + 5); /* 0, 1 and 2 are late */
    cr_expect_str_eq(served, "34210");
}

Test(tls_queue, serves_a_begun_handshake_before_all_others)
{
    add(0, 2, NOW_NS);
    take(1, NOW_NS);
    add(0, 0, NOW_NS + 10);
    take(3, NOW_NS + 10);
    cr_expect_str_eq(served, "0012");
}

Test(tls_queue, timeout_does_not_count_in_the_queue_for_ten_seconds)
{
    cr_expect_not(tls_queue_delays(&entries[0], NOW_NS));
    add(0, 0, NOW_NS);
    cr_expect(tls_queue_delays(&entries[0], NOW_NS + TLS_QUEUE_WAIT_NS_MAX - 1));
    cr_expect_not(tls_queue_delays(&entries[0], NOW_NS + TLS_QUEUE_WAIT_NS_MAX));
    take(1, NOW_NS);
    cr_expect_not(tls_queue_delays(&entries[0], NOW_NS));
}

Test(tls_queue, continues_in_the_next_turn_when_the_time_is_used_up)
{
    add(0, 2, UINT64_MAX / 2); /* never late, however slow this test is */
    tls_queue_turn(&queue, record_entry_slowly);
    cr_expect_str_eq(served, "0");
    cr_expect(ev_is_active(&queue.sleepless));
    for (int turn = 0; turn < 2; turn++)
        tls_queue_turn(&queue, record_entry_slowly);
    cr_expect_str_eq(served, "012");
    cr_expect_not(ev_is_active(&queue.sleepless));
}
