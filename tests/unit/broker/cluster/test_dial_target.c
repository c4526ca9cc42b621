#include "node/broker/cluster/dial_target.h"

#include <criterion/criterion.h>
#include <string.h>

#define LAST_NS DIAL_TARGET_BACKOFF_LAST_NS

enum { NOW = 1000 };

static struct random chance;
static struct dial_target dial_target;

static void begin(void)
{
    random_init(&chance, 42);
    dial_target = (struct dial_target){.state = DIAL_TARGET_DIALLING};
}

TestSuite(dial_target, .init = begin);

Test(dial_target, backoff_doubles_up_to_its_maximum_with_jitter)
{
    uint64_t expected = DIAL_TARGET_BACKOFF_FIRST_NS;

    for (uint32_t failures = 1; failures < 40; failures++) {
        uint64_t delay = dial_target_backoff_ns(&chance, LAST_NS, failures);

        cr_expect_geq(delay, expected - expected / 4);
        cr_expect_leq(delay, expected + expected / 4);
        expected = expected * 2 < LAST_NS ? expected * 2 : LAST_NS;
    }
}

Test(dial_target, failed_dial_is_repeated_after_the_backoff)
{
    dial_target_fail(&dial_target, DIAL_TARGET_SILENT, &chance, LAST_NS, NOW);
    cr_expect_eq(dial_target.state, DIAL_TARGET_WAITING);
    cr_expect_eq(dial_target.failures, 1);
    cr_expect_geq(dial_target.due_ns, NOW + DIAL_TARGET_BACKOFF_FIRST_NS * 3 / 4);
}

Test(dial_target, failed_dial_does_not_matter_if_the_other_node_has_dialled_us)
{
    dial_target_set_id(&dial_target, "B");
    dial_target_route_opened(&dial_target, NOW);
    cr_expect_eq(dial_target.state, DIAL_TARGET_DIALLING_WITH_ROUTE);
    cr_expect(dial_target_has_route(&dial_target));
    dial_target_fail(&dial_target, DIAL_TARGET_SILENT, &chance, LAST_NS, NOW);
    cr_expect_eq(dial_target.state, DIAL_TARGET_CONNECTED);
    cr_expect_eq(dial_target.failures, 0);
}

Test(dial_target, only_repeated_short_routes_count_as_failures)
{
    dial_target_set_id(&dial_target, "B");
    dial_target_connected(&dial_target, NOW);
    dial_target_route_closed(&dial_target, &chance, LAST_NS, NOW + 1);
    cr_expect_leq(dial_target.due_ns, NOW + 1 + DIAL_TARGET_JITTER_NS);
    dial_target_begin_dial(&dial_target, NOW);
    dial_target_connected(&dial_target, NOW);
    dial_target_route_closed(&dial_target, &chance, LAST_NS, NOW + 1);
    cr_expect_geq(dial_target.due_ns, NOW + DIAL_TARGET_BACKOFF_FIRST_NS * 3 / 4);
    dial_target_begin_dial(&dial_target, NOW);
    dial_target_connected(&dial_target, NOW);
    dial_target_route_closed(&dial_target, &chance, LAST_NS, NOW + DIAL_TARGET_SHORT_ROUTE_NS);
    cr_expect_leq(dial_target.due_ns, NOW + DIAL_TARGET_SHORT_ROUTE_NS + DIAL_TARGET_JITTER_NS);
}

Test(dial_target, long_server_ids_are_compared_up_to_the_kept_length)
{
    char id[DIAL_TARGET_ID_MAX + 10];

    cr_expect_not(dial_target_leads_to(&dial_target, ""), "no node is known at this address");
    memset(id, 'N', sizeof id - 1);
    id[sizeof id - 1] = '\0';
    dial_target_set_id(&dial_target, id);
    cr_expect_eq(strlen(dial_target.server_id), DIAL_TARGET_ID_MAX);
    cr_expect(dial_target_leads_to(&dial_target, id));
    cr_expect_not(dial_target_leads_to(&dial_target, "NN"));
}
