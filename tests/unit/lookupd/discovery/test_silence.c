/* When a silent instance makes the answer "unknown" instead of "none": in doubt, and after a start or a stall. */
#include "lib/nats/version.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/discovery/programs.h"

#include <criterion/criterion.h>

#define NATTER ",\"version\":\"" NATTER_VERSION "\",\"natter_proto\":1"
#define PASSING_CHECK "\"data\":{\"check\":\"passing\"}"
#define FAILING_CHECK "\"data\":{\"check\":\"failing\",\"output\":\"disk full\"}"

static struct server *a;
static struct server *b;

#define PASSING "/v1/health/service/web?passing"
#define expect_unknown() cr_expect_eq(ask(PASSING)->status, 503)
#define expect_none() cr_expect_str_eq(ask_text(PASSING), "[]")

static void run_for(double seconds)
{
    for (int steps = (int)(seconds * 10 + 0.5); steps > 0; steps--) {
        pass(0.1);
        programs_answer(b);
    }
}

static struct program *starts(unsigned id)
{
    programs[id] = (struct program){.server = b, .metadata = "", .endpoint = "", .ip = "10.1.1.1"};
    says(b, "RS+ $G $SRV.PING.web.%u\r\n", id);
    return &programs[id];
}

static void ends(unsigned id)
{
    says(b, "RMSG $G $SYS.LOOKUPD.GOODBYE 17\r\n0 $SRV.PING.web.%u\r\n", id);
    says(b, "RS- $G $SRV.PING.web.%u\r\n", id);
}

static void open_cluster(void)
{
    fixture_open();
    a = server_registers_with("a", "shop", NATTER);
    b = server_registers_with("b", "shop", NATTER);
    run_for(2);
}

static void close_cluster(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(silence, .init = open_cluster, .fini = close_cluster);

/* The daemon and b are the minority side. Instance 1 has lost its link to b, which has not noticed that yet. */
static void partition_instance_from_its_node(void)
{
    starts(1)->endpoint = PASSING_CHECK;
    run_for(10);
    server_leaves(a);
    programs[1].hangs = true;
    run_for(10);
}

Test(silence, silence_means_unknown_in_doubt_and_for_four_seconds_afterwards)
{
    partition_instance_from_its_node();
    expect_unknown();
    a = server_registers_with("a", "shop", NATTER);
    run_for(3.4);
    expect_unknown();
    run_for(1.2);
    expect_none();
}

Test(silence, silent_instance_that_its_node_closes_stays_unknown_in_doubt)
{
    partition_instance_from_its_node();
    says(b, "RS- $G $SRV.PING.web.1\r\n");
    run_for(37);
    cr_expect_str_eq(ask_text("/v1/catalog/services"), "{\"web\":[]}");
    expect_unknown();
    run_for(25);
    expect_none();
}

Test(silence, silent_instance_that_disconnects_in_doubt_may_be_elsewhere)
{
    partition_instance_from_its_node();
    ends(1);
    run_for(10);
    expect_unknown();
}

Test(silence, silent_instance_hides_no_later_failed_check_or_deregistration)
{
    starts(2)->endpoint = FAILING_CHECK;
    partition_instance_from_its_node();
    expect_unknown();
    programs[2].endpoint = PASSING_CHECK;
    run_for(4);
    programs[2].endpoint = FAILING_CHECK;
    run_for(4);
    expect_none();
    starts(3);
    run_for(1);
    programs[3].hangs = true;
    run_for(10);
    expect_unknown();
    starts(4);
    run_for(1);
    ends(4);
    expect_none();
}

Test(silence, silence_means_unknown_for_four_seconds_after_a_start)
{
    starts(1)->hangs = true;
    run_for(2.5);
    expect_unknown();
    run_for(1.6);
    expect_none();
}

Test(silence, silence_means_unknown_for_four_seconds_after_a_stall)
{
    starts(1)->hangs = true;
    run_for(10);
    expect_none();
    says(a, "PONG\r\n");
    says(b, "PONG\r\n");
    sleep_through(1.6); /* too short to cause doubt */
    run_for(3.9);
    expect_unknown();
    run_for(0.7);
    expect_none();
}

/* --- partitions ------------------------------------------------------------------------------- */

#define FABIO "/v1/health/state/any"
#define TRAEFIK "/v1/health/service/web"

static void start_all(void)
{
    for (unsigned id = 1; id < PROGRAMS; id++)
        starts(id);
    run_for(10);
}

/* Polls as a proxy does, which keeps its list after an error. Returns how often <status> is in its last list. */
static size_t last_list_after(int seconds, const char *path, const char *status)
{
    size_t count = 0;

    for (int step = 0; step < seconds * 10; step++) {
        if (ask(path)->status == 200)
            count = count_of(ask_text(path), status);
        run_for(0.1);
    }
    return count;
}

static void expect_proxy_to_keep_all(const char *path)
{
    start_all();
    server_leaves(a);
    for (unsigned id = 1; id < PROGRAMS; id++)
        programs[id].hangs = true;
    cr_expect_eq(last_list_after(20, path, "\"passing\""), PROGRAMS - 1);
}

Test(silence, proxy_keeps_all_instances_while_their_leases_end_one_by_one)
{
    expect_proxy_to_keep_all(PASSING);
}

Test(silence, proxy_that_asks_for_all_services_at_once_keeps_all_instances)
{
    expect_proxy_to_keep_all(FABIO);
}

Test(silence, instance_that_has_long_been_silent_is_no_excuse_for_a_short_list)
{
    start_all();
    programs[1].hangs = true;
    run_for(20);
    server_leaves(a);
    for (unsigned id = 2; id < PROGRAMS; id++)
        programs[id].hangs = true;
    cr_expect_eq(last_list_after(20, PASSING, "\"passing\""), PROGRAMS - 2);
}

Test(silence, minority_side_serves_the_instance_that_still_replies_without_a_pause)
{
    start_all();
    server_leaves(a);
    for (unsigned id = 2; id < PROGRAMS; id++)
        programs[id].hangs = true;
    for (int step = 0; step < 200; step++) {
        run_for(0.1);
        cr_assert(ask(PASSING)->status == 200 && ask(FABIO)->status == 200);
    }
    cr_expect_eq(count_of(ask_text(PASSING), "\"passing\""), 1);
}

/* --- a broken link, and Traefik --------------------------------------------------------------- */

#define expect_checks(status, count)                                                               \
    cr_expect_eq(count_of(ask_text(TRAEFIK), "\"Status\":\"" status "\""), count)

/* The daemon keeps two of three nodes, and b still hears a. */
static void link_to_a_breaks(void)
{
    const char *json =
        "{\"server\":{\"id\":\"b\"},\"statsz\":{\"routes\":[{\"name\":\"name-a\"}]}}";

    server_registers_with("c", "shop", NATTER);
    says(b, "RMSG $SYS $SYS.SERVER.b.STATSZ %zu\r\n%s\r\n", strlen(json), json);
    server_leaves(a);
}

Test(silence, traefik_gets_the_instances_behind_a_broken_link_with_a_warning)
{
    start_all();
    link_to_a_breaks();
    for (unsigned id = 1; id < PROGRAMS; id++)
        programs[id].hangs = true;
    for (int step = 0; step < 200; step++) {
        run_for(0.1);
        cr_assert_eq(ask(TRAEFIK)->status, 200);
        expect_checks("critical", 0);
    }
    expect_checks("warning", PROGRAMS - 1);
    cr_expect(ask(TRAEFIK)->is_last, "Traefik must try another daemon");
    expect_unknown();
    cr_expect_eq(ask(TRAEFIK "?index=1")->status, 503);
    run_for(600);
    expect_checks("critical", PROGRAMS - 1);
}

Test(silence, traefik_does_not_get_back_an_instance_that_it_has_dropped)
{
    starts(1);
    starts(2)->endpoint = FAILING_CHECK;
    run_for(10);
    programs[1].hangs = programs[2].hangs = true;
    run_for(20);
    expect_checks("critical", 2);
    link_to_a_breaks();
    run_for(2);
    expect_checks("critical", 2);
}

Test(silence, traefik_does_not_fall_back_to_a_former_primary)
{
    starts(1);
    run_for(10);
    link_to_a_breaks();
    programs[1].hangs = true;
    run_for(20);
    expect_checks("warning", 1);
    starts(2);
    run_for(1);
    expect_checks("warning", 0);
    programs[2].hangs = true;
    run_for(20);
    expect_checks("warning", 1);
    expect_checks("critical", 1);
    programs[2] =
        (struct program){.server = b, .metadata = "", .endpoint = FAILING_CHECK, .ip = ""};
    run_for(4);
    expect_checks("critical", 2);
}

Test(silence, minority_side_tells_traefik_nothing_about_a_silent_service)
{
    partition_instance_from_its_node();
    cr_expect_eq(ask(TRAEFIK)->status, 503);
}
