#include "node/runtime/loop/polling.h"

#include "lib/base/clock.h"
#include "tests/unit/base/machine.h"

#include <criterion/criterion.h>

enum { US = 1000, ROUNDS = 10000 };

static struct polling polling;
static uint64_t now_ns = 1;
static uint64_t turn_ns = US; /* of a turn without work */
static uint64_t polled_ns;

/* A turn with work, and the wait for the next work. Returns whether the shard is awake when that arrives. */
static bool work_and_wait(bool has_request, uint64_t wait_ns)
{
    struct polling_turn turn = {.begun_ns = now_ns, .work_ns = US, .has_request = has_request};
    bool is_awake = polling_goes_on(&polling, &turn);
    uint64_t end_ns = now_ns + US + wait_ns;

    for (now_ns += US; is_awake && now_ns < end_ns; now_ns += turn_ns) {
        is_awake = polling_goes_on(&polling, &(struct polling_turn){.begun_ns = now_ns});
        polled_ns += turn_ns;
    }
    now_ns = now_ns > end_ns ? now_ns : end_ns;
    return is_awake;
}

/* Returns how many of ROUNDS responses have found the shard awake. */
static unsigned exchange(uint64_t service_ns, uint64_t pause_ns)
{
    unsigned awake = 0;

    for (int i = 0; i < ROUNDS; i++) {
        awake += work_and_wait(true, service_ns);
        work_and_wait(false, pause_ns);
    }
    return awake;
}

Test(polling, quick_responses_find_the_shard_awake)
{
    cr_expect_eq(exchange(20 * US, 20 * US), ROUNDS);
    cr_expect_geq(polling.spent_ns, polled_ns - 20 * US);
}

Test(polling, a_plain_stream_costs_nothing_after_the_waits_of_a_request)
{
    work_and_wait(true, 20 * US);
    for (int i = 0; i < ROUNDS; i++)
        work_and_wait(false, 20 * US);
    cr_expect_eq(polled_ns, 40 * US);
}

Test(polling, rare_requests_poll_only_for_their_responses)
{
    cr_expect_eq(exchange(20 * US, 1000 * US), ROUNDS);
    cr_expect_lt(polled_ns, ROUNDS * 21 * US);
}

Test(polling, rests_while_a_service_is_slow)
{
    cr_expect_eq(exchange(300 * US, 300 * US), 0);
    cr_expect_lt(polled_ns, ROUNDS * 2 * US);
    cr_expect_gt(exchange(20 * US, 20 * US), ROUNDS - 200);
}

Test(polling, rests_while_other_programs_take_the_cpu)
{
    turn_ns = 4000 * US;
    cr_expect_leq(exchange(20 * US, 20 * US), ROUNDS / 1000 + 1);
}

Test(polling, needs_a_whole_cpu_and_follows_a_changed_limit, .init = create_machine,
     .fini = delete_machine)
{
    cr_expect(polling_is_affordable(&polling, &folders, 0));
    write_machine_file("proc/self/cgroup", "0::/\n");
    write_machine_file("cgroup/cpu.max", "90000 100000\n");
    cr_expect(polling_is_affordable(&polling, &folders, CLOCK_NS_PER_SEC), "it reads no file yet");
    cr_expect_not(polling_is_affordable(&polling, &folders, 10 * CLOCK_NS_PER_SEC));
    write_machine_file("cgroup/cpu.max", "100000 100000\n");
    cr_expect(polling_is_affordable(&polling, &folders, 20 * CLOCK_NS_PER_SEC));
}
