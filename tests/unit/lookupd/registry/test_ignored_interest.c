/* Subjects beyond a limit: what still works, what answers say, and how the list becomes complete again. */
#include "lib/nats/version.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>

#define NATTER ",\"version\":\"" NATTER_VERSION "\""
#define REQUEST "\"export\":{\"deny\":[\">\"]}"

static void open_fixture(void)
{
    fixture_open();
    fixture.options.max_subject_bytes = 20000; /* some 80 subjects */
}

static void close_fixture(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(ignored_interest, .init = open_fixture, .fini = close_fixture);

static void announce(struct server *server, const char *operation, unsigned from, unsigned to)
{
    for (unsigned i = from; i < to; i++)
        says(server, "%s $G orders.%u\r\n", operation, i);
}

static void expect_nothing(const char *question, const char *path)
{
    cr_expect_str_eq(part_of(question, path), "nothing");
}

/* Lets time pass until the daemon asks for all interest again. */
static bool is_asked_within(struct server *server, unsigned seconds)
{
    for (unsigned i = 0; i < 10 * seconds; i++) {
        pass(0.1);
        if (strstr(hears(server), REQUEST) != NULL)
            return true;
        says(server, "PONG\r\n");
    }
    return false;
}

Test(ignored_interest, subjects_never_take_more_memory_than_allowed)
{
    struct server *a = server_registers("a");

    announce(a, "RS+", 0, 1000);
    cr_expect_leq(fixture.registry.subjects.bytes, 20000);
    cr_expect_gt(fixture.registry.subjects.bytes, 17000); /* all but the reserve */
    cr_expect_eq(fixture.registry.counts.interest_over, 1000 - member_subject_count(member_of(a)));
    says(a, "RS+ $G orders.0 q 1\r\nRS+ other orders.*.*.*.*.*.*.* q 1\r\n");
    cr_expect_leq(fixture.registry.subjects.bytes, 20000);
    server_leaves(a);
    cr_expect_eq(fixture.registry.subjects.bytes, 0);
}

/* $G subscribes to more than fits, before and after another account starts a service. */
static void expect_service_beside_greedy_account(void)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    uint32_t count;

    announce(a, "RS+", 0, 1000);
    count = member_subject_count(member_of(a));
    says(a, "RS+ other $SRV.PING.sum.1\r\n");
    announce(a, "RS+", 1000, 2000);
    says(a, "RS+ other sum\r\n");
    cr_expect_eq(member_subject_count(member_of(a)), count + 2);
    fixture.instances.directory.is_known = true;
    expect_part("/services?account=other", "total", "1");
    cr_expect_not(is_asked_within(a, 30), "the reserve is no room for the greedy account");
}

Test(ignored_interest, account_that_fills_the_memory_does_not_hide_the_services_of_others)
{
    expect_service_beside_greedy_account();
}

Test(ignored_interest, account_that_reaches_max_subjects_does_not_hide_the_services_of_others)
{
    fixture.options.max_subjects = 50;
    expect_service_beside_greedy_account();
}

Test(ignored_interest, many_accounts_cannot_exceed_the_reserves)
{
    struct server *a = server_registers("a");

    fixture.options.max_subjects = 20;
    for (unsigned i = 0; i < 100; i++)
        says(a, "RS+ account%u orders\r\n", i);
    cr_expect_eq(member_subject_count(member_of(a)), 22);
    fixture.options.max_subjects = 1000;
    for (unsigned i = 0; i < 100; i++)
        says(a, "RS+ account%u orders\r\n", i);
    cr_expect_leq(fixture.registry.subjects.bytes, 20000);
    cr_expect_gt(fixture.registry.subjects.bytes, 19000);
}

Test(ignored_interest, removed_subjects_make_room_for_new_ones)
{
    struct server *a = server_registers("a");

    for (unsigned i = 0; i < 1000; i += 50) {
        announce(a, "RS+", i, i + 50);
        announce(a, "RS-", i, i + 49);
    }
    cr_expect_eq(member_subject_count(member_of(a)), 20);
    cr_expect_eq(fixture.registry.counts.interest_over, 0);
}

Test(ignored_interest, nodes_still_register_and_answers_are_marked_as_incomplete)
{
    struct server *a = server_registers("a");

    announce(a, "RS+", 0, 1000);
    cr_assert_not_null(member_of(server_registers("b")));
    expect_part("/nodes", "total", "2");
    expect_part("/subjects?limit=1", "incomplete_nodes", "[\"name-a\"]");
    expect_part("/accounts", "incomplete_nodes", "[\"name-a\"]");
    fixture.instances.directory.is_known = true;
    expect_part("/services", "incomplete_nodes", "[\"name-a\"]");
    expect_answer("/lookup?subject=orders.999", 200,
                  "{\"subject\":\"orders.999\",\"nodes\":[],\"total\":0,\"offset\":0,\"limit\":100,"
                  "\"incomplete_nodes\":[\"name-a\"]}");
    expect_part("/problems", "problems.0.kind", "\"subject_memory\"");
    expect_nothing("/problems", "problems.1");
    cr_expect_not_null(strstr(ask_text("/metrics"), "\nnatter_lookupd_nodes_incomplete 1\n"));
}

Test(ignored_interest, too_many_subjects_of_one_node_are_a_problem_of_that_node)
{
    struct server *a = server_registers("a");

    fixture.options.max_subjects = 2;
    announce(a, "RS+", 0, 3);
    expect_part("/problems", "problems.0.kind", "\"too_many_subjects\"");
    expect_part("/problems", "problems.0.node", "\"name-a\"");
}

Test(ignored_interest, announced_again_when_there_is_room)
{
    struct server *a = server_registers_with("a", "shop", NATTER);
    struct server *b = server_registers_with("b", "shop", NATTER);

    announce(a, "RS+", 0, 1000);
    announce(b, "RS+", 1000, 1001);
    cr_expect_not(is_asked_within(a, 30), "there is no room yet");
    server_leaves(b);
    announce(a, "RS-", 5, 1000);
    cr_expect(is_asked_within(a, 10));
    announce(a, "RS+", 0, 6);
    expect_part("/subjects", "incomplete_nodes", "[\"name-a\"]");
    pass(20);
    expect_nothing("/subjects", "incomplete_nodes");
    expect_part("/subjects", "total", "6");
    cr_expect_null(strstr(ask_text("/problems"), "subject_memory"));
}

Test(ignored_interest, asked_again_if_the_answer_did_not_fit_either)
{
    struct server *a = server_registers_with("a", "shop", NATTER);

    announce(a, "RS+", 0, 1000);
    announce(a, "RS-", 0, 20);
    cr_expect(is_asked_within(a, 10));
    announce(a, "RS+", 20, 1000);
    cr_expect_not(is_asked_within(a, 30));
    expect_part("/subjects", "incomplete_nodes", "[\"name-a\"]");
    announce(a, "RS-", 20, 1000);
    cr_expect(is_asked_within(a, 10));
}

/* nats-servers announce only a part again. */
Test(ignored_interest, nats_server_stays_incomplete_until_it_reconnects)
{
    struct server *a = server_registers("a");

    announce(a, "RS+", 0, 1000);
    announce(a, "RS-", 0, 1000);
    cr_expect_not(is_asked_within(a, 30));
    expect_part("/subjects", "incomplete_nodes", "[\"name-a\"]");
    server_leaves(a);
    server_registers("a");
    expect_nothing("/subjects", "incomplete_nodes");
}
