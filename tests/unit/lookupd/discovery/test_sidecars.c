/* Instances with standby connections, which subscribe at several nodes. */
#include "lib/nats/version.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/discovery/programs.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define NATTER ",\"version\":\"" NATTER_VERSION "\",\"natter_proto\":1"
#define PASSING_CHECK "\"data\":{\"check\":\"passing\"}"

static struct server *a;
static struct server *b;
static const struct directory *const directory = &fixture.instances.directory;

/* Lets time pass while the programs answer. */
static void run_for(double seconds)
{
    for (int steps = (int)(seconds * 10 + 0.5); steps > 0; steps--) {
        pass(0.1);
        programs_answer(a);
        programs_answer(b);
    }
}

static struct program *starts(struct server *server, unsigned id, const char *metadata)
{
    programs[id] =
        (struct program){.server = server, .metadata = metadata, .endpoint = "", .ip = "10.1.1.1"};
    says(server, "RS+ $G $SRV.PING.web.%u\r\n", id);
    return &programs[id];
}

static void says_deregistration(unsigned id, int seconds)
{
    says(programs[id].server, "RMSG $G $SYS.LOOKUPD.GOODBYE 17\r\n%d $SRV.PING.web.%u\r\n", seconds,
         id);
}

static void is_closed_by_node(unsigned id)
{
    says(programs[id].server, "RS- $G $SRV.PING.web.%u\r\n", id);
}

static void ends(unsigned id)
{
    says_deregistration(id, 0);
    is_closed_by_node(id);
}

static void register_nodes(void)
{
    a = server_registers_with("a", "shop", NATTER ",\"zone\":\"east\"");
    b = server_registers_with("b", "shop", NATTER ",\"zone\":\"west\"");
}

static void open_cluster(void)
{
    fixture_open();
    register_nodes();
    run_for(2);
    new_events();
}

static void close_cluster(void)
{
    ask_fini();
    fixture_close();
}

TestSuite(sidecars, .init = open_cluster, .fini = close_cluster);

static bool list_instance(void *arg, const struct instance *instance)
{
    char *list = arg;

    snprintf(list + strlen(list), 256 - strlen(list), "%s%.*s:%s", list[0] == '\0' ? "" : " ",
             BYTES_ARG(instance->id), instance_status_name(instance->status));
    return true;
}

static struct directory_query of_web(struct directory_query query)
{
    query.account = bytes_of_str("$G");
    if (query.name.len == 0)
        query.name = bytes_of_str("web");
    return query;
}

/* Returns "1:ok 2:silent". */
static const char *list_of(struct directory_query query)
{
    char list[256] = "";

    directory_instances(directory, &query, list_instance, list);
    return text_of("%s", list);
}

#define QUERY(...) of_web((struct directory_query){__VA_ARGS__})
#define ALL QUERY(.statuses = 0)
#define PASSING QUERY(.statuses = DIRECTORY_HEALTHY)

/* What DNS says. */
static const char *served(void)
{
    const struct directory_query query = PASSING;

    return directory_can_answer(directory, &query) ? list_of(query) : "unknown";
}

static const struct instance *first_instance(void)
{
    const struct service_name name = {bytes_of_str("$G"), bytes_of_str("web"),
                                      bytes_of_str("shop")};
    const struct instance *instance = directory_find(directory, &name, bytes_of_str("1"));

    cr_assert_not_null(instance);
    return instance;
}

static void expect_text(struct bytes text, const char *expected)
{
    cr_expect_str_eq(text_of("%.*s", BYTES_ARG(text)), expected);
}

/* Its first connection is at node a, but the daemon learns of the standby first. */
static struct program *sidecar_starts(void)
{
    struct program *one = starts(b, 1, "");

    one->first_node = "a";
    one->is_reached = true;
    one->endpoint = PASSING_CHECK;
    says(a, "RS+ $G $SRV.PING.web.1\r\n");
    run_for(1);
    return one;
}

Test(sidecars, sidecar_keeps_zone_and_address_of_its_isolated_first_node)
{
    const struct directory_query east = QUERY(.zone = bytes_of_str("east"));
    struct program *one = sidecar_starts();
    uint64_t index = directory_index(directory, &east);

    a->is_silent = true;
    one->ip = "10.2.2.2";
    for (int i = 0; i < 300; i++) {
        run_for(0.1);
        cr_assert_str_eq(list_of(east), "1:ok");
        cr_assert_eq(directory_index(directory, &east), index);
    }
    one->first_node = "b";
    run_for(5);
    cr_expect_str_eq(list_of(QUERY(.zone = bytes_of_str("west"))), "1:ok");
    expect_text(first_instance()->address.text, "10.2.2.2");
}

Test(sidecars, killed_sidecar_leaves_at_once_in_any_order)
{
    for (int order = 0; order < 2; order++) {
        struct server *last = order == 0 ? a : b;
        struct program *one = sidecar_starts();

        one->server = last;
        says_deregistration(1, 0);
        one->server = order == 0 ? b : a;
        ends(1);
        one->server = last;
        is_closed_by_node(1);
        cr_assert_str_eq(list_of(ALL), "");
    }
}

Test(sidecars, closing_a_standby_does_not_deregister)
{
    sidecar_starts();
    ends(1);
    run_for(0.3);
    cr_expect_str_eq(served(), "1:ok");
    server_leaves(a);
    cr_expect_str_eq(served(), "1:moving");
}

Test(sidecars, closing_a_standby_just_before_the_last_node_stops_does_not_deregister)
{
    sidecar_starts();
    ends(1);
    says(a, "RMSG $SYS $SYS.SERVER.a.SHUTDOWN 0\r\n\r\n");
    server_leaves(a);
    cr_expect_str_eq(served(), "1:moving");
}

Test(sidecars, hung_sidecar_is_silent_within_ten_seconds)
{
    sidecar_starts()->hangs = true;
    run_for(10);
    cr_expect_str_eq(served(), "");
}

Test(sidecars, late_answer_through_another_node_does_not_undo_a_failed_check)
{
    struct program *one = sidecar_starts();

    b->is_silent = true;
    says(a, "RS+ $G $SRV.CHECK.web.1\r\n");
    run_for(0.2);
    one->endpoint = "\"data\":{\"check\":\"failing\"}";
    says(a, "RS- $G $SRV.CHECK.web.1\r\n");
    run_for(0.1);
    cr_expect_str_eq(list_of(ALL), "1:failing");
    one->endpoint = PASSING_CHECK;
    b->is_silent = false;
    cr_assert_gt(b->session->out.len, 0);
    programs_answer(b);
    cr_expect_str_eq(list_of(ALL), "1:failing");
}

Test(sidecars, silent_standby_node_does_not_keep_a_killed_sidecar_listed)
{
    struct program *one = sidecar_starts();

    b->is_silent = true;
    one->server = a;
    one->hangs = true;
    ends(1);
    run_for(1.5);
    cr_expect_str_eq(served(), "");
    run_for(6);
    cr_expect_str_eq(served(), "", "the daemon misses a node, but has seen the deregistration");
}

Test(sidecars, silent_first_node_does_not_keep_a_killed_sidecar_listed)
{
    struct program *one = sidecar_starts();

    a->is_silent = true;
    run_for(1.1);
    one->hangs = true;
    ends(1);
    run_for(1.5);
    cr_expect_str_eq(served(), "");
    run_for(6);
    cr_expect_str_eq(served(), "", "the daemon misses a node, but has seen the deregistration");
}

/* The other nodes keep its standby connections for minutes. A service that stays unknown would make Traefik ignore the
 * changes of all services. */
Test(sidecars, service_is_empty_when_its_last_sidecar_fails_together_with_its_first_node)
{
    struct program *one = sidecar_starts();

    server_registers_with("c", "shop", NATTER);
    a->is_silent = one->hangs = true;
    run_for(8);
    server_leaves(a);
    run_for(12);
    cr_expect_str_eq(list_of(ALL), "1:silent");
    cr_expect_str_eq(served(), "");
}

Test(sidecars, service_is_empty_when_a_dead_sidecar_has_only_its_standbys_left)
{
    struct program *one = sidecar_starts();

    a->is_silent = one->hangs = true;
    run_for(4);
    says(a, "RS- $G $SRV.PING.web.1\r\n");
    for (int second = 0; second < 15; second++) {
        says(a, "PONG\r\n");
        run_for(1);
    }
    cr_expect_str_eq(list_of(ALL), "1:silent");
    cr_expect_str_eq(served(), "");
}

Test(sidecars, sidecar_that_replaces_a_standby_with_its_first_connection_stays_listed)
{
    sidecar_starts();
    a->is_silent = true;
    says_deregistration(1, 0);
    for (int i = 0; i < 100; i++) {
        run_for(0.1);
        cr_assert_str_eq(list_of(PASSING), "1:ok");
    }
}

Test(sidecars, replicated_instance_stays_until_its_last_replica_deregisters)
{
    struct program *one = starts(a, 1, "");

    one->is_reached = one->is_replicated = true;
    says(b, "RS+ $G $SRV.PING.web.1\r\n");
    run_for(1);
    one->hangs = true; /* the other replica is asked about thousands of instances at once */
    ends(1);
    run_for(3);
    cr_expect_str_eq(served(), "1:ok");
    one->server = b;
    ends(1);
    cr_expect_str_eq(list_of(ALL), "");
}

Test(sidecars, service_is_down_if_its_syncer_has_ended)
{
    starts(a, 1, "")->is_replicated = true;
    run_for(1);
    says(a, "RMSG $G $SYS.LOOKUPD.GOODBYE 24\r\n0 $SRV.PING.web.1 closed\r\n");
    is_closed_by_node(1);
    run_for(40);
    cr_expect_str_eq(list_of(ALL), "");
    cr_expect_eq(count_of(ask_text("/problems"), "\"service_down\""), 1);
}
