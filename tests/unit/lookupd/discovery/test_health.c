/* The health of services: each status, and what the directory, events, incidents, problems and metrics say about it. */
#include "lib/nats/version.h"
#include "lookupd/discovery/directory/host_names.h"
#include "lookupd/registry/members/lost_nodes.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/discovery/programs.h"

#include <criterion/criterion.h>
#include <ev.h>
#include <stdio.h>
#include <stdlib.h>

#define NATTER ",\"version\":\"" NATTER_VERSION "\",\"natter_proto\":1"
#define PASSING_CHECK "\"data\":{\"check\":\"passing\"}"
#define FAILING_CHECK "\"data\":{\"check\":\"failing\",\"output\":\"disk full\"}"
#define ROUTES_TO_A_AND_C                                                                          \
    "{\"server\":{\"id\":\"b\"},\"statsz\":{\"routes\":[{\"name\":\"name-a\"},{\"name\":\"name-"   \
    "c\"}]}}"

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

TestSuite(health, .init = open_cluster, .fini = close_cluster);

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

static void reports_route_to_a(void)
{
    const char *json =
        "{\"server\":{\"id\":\"b\"},\"statsz\":{\"routes\":[{\"name\":\"name-a\"}]}}";

    says(b, "RMSG $SYS $SYS.SERVER.b.STATSZ %zu\r\n%s\r\n", strlen(json), json);
}

static const struct instance *first_instance(void)
{
    const struct service_name name = {bytes_of_str("$G"), bytes_of_str("web"),
                                      bytes_of_str("shop")};
    const struct instance *instance = directory_find(directory, &name, bytes_of_str("1"));

    cr_assert_not_null(instance);
    return instance;
}

/* Lets time pass until the daemon has sent a question to node a, which has not answered it yet. */
static void pass_until_asked(void)
{
    const struct buffer *out = &a->session->out;

    while (out->len == 0 || memmem(out->data, out->len, "$SRV.STATS", 10) == NULL)
        pass(0.05);
}

static void expect_text(struct bytes text, const char *expected)
{
    cr_expect_str_eq(text_of("%.*s", BYTES_ARG(text)), expected);
}

static void expect_event(const char *part)
{
    const char *events = new_events();

    cr_expect_not_null(strstr(events, part), "%s", events);
}

/* --- the profile ------------------------------------------------------------------------------ */

Test(health, new_instance_has_its_address_after_a_tenth_of_a_second)
{
    starts(a, 1, "\"address\":\"[fd00::1]\",\"port\":8080,\"tags\":\" a, ,b\"");
    cr_expect_str_eq(list_of(ALL), "1:new");
    cr_expect_str_eq(list_of(PASSING), "");
    run_for(0.1);
    cr_expect_str_eq(list_of(PASSING), "1:ok");
    cr_expect_eq(first_instance()->address.kind, INSTANCE_ADDRESS_IPV6);
    expect_text(first_instance()->address.text, "fd00::1");
    cr_expect_eq(first_instance()->profile.port, 8080);
    expect_text(first_instance()->profile.tags, "a\nb");
    expect_text(first_instance()->profile.description, "pages");
}

static bool copy_address(void *arg, const struct instance *instance)
{
    *(const char **)arg = text_of("%.*s", BYTES_ARG(instance->address.text));
    return false;
}

Test(health, other_machines_get_no_loopback_address)
{
    const struct directory_query query = QUERY(.is_remote = true);
    const char *address = "";

    starts(a, 1, "")->ip = "127.0.0.1";
    run_for(1);
    expect_text(first_instance()->address.text, "10.0.0.1");
    snprintf(a->session->ip, sizeof a->session->ip, "127.0.0.1");
    run_for(4);
    expect_text(first_instance()->address.text, "127.0.0.1");
    directory_instances(directory, &query, copy_address, &address);
    cr_expect_str_eq(address, "10.0.0.1");
}

Test(health, client_at_another_address_of_its_node_gets_the_registered_one)
{
    b = server_registers_with("c", "shop",
                              NATTER ",\"connect_urls\":[\"172.17.0.1:4222\",\"10.0.0.3:4222\","
                                     "\"[fd00::3]:4222\"]");
    starts(b, 1, "")->ip = "172.17.0.1";
    run_for(1);
    expect_text(first_instance()->address.text, "10.0.0.3");
    snprintf(b->session->ip, sizeof b->session->ip, "fd00::3");
    programs[1].ip = "127.0.0.1";
    run_for(4);
    expect_text(first_instance()->address.text, "10.0.0.3");
}

Test(health, client_at_the_loopback_address_of_ipv6_gets_that_of_ipv4)
{
    snprintf(a->session->ip, sizeof a->session->ip, "127.0.0.1");
    starts(a, 1, "")->ip = "::1";
    run_for(1);
    expect_text(first_instance()->address.text, "127.0.0.1");
    cr_expect_str_eq(first_instance()->client.ip, "::1");
    ends(1);
    starts(a, 1, "\"address\":\"::1\"")->ip = "::1";
    run_for(1);
    expect_text(first_instance()->address.text, "::1");
}

Test(health, address_is_that_of_the_client_unless_the_metadata_has_one)
{
    struct program *one = starts(a, 1, "");

    run_for(1);
    expect_text(first_instance()->address.text, "10.1.1.1");
    one->metadata = "\"address\":\"db.example.\"";
    run_for(4);
    cr_expect_eq(first_instance()->address.kind, INSTANCE_ADDRESS_NAME);
    expect_text(first_instance()->address.text, "db.example");
    one->metadata = "\"address\":\"a b\",\"port\":\"65536\"";
    run_for(4);
    cr_expect_eq(first_instance()->address.kind, INSTANCE_ADDRESS_NONE);
    cr_expect_eq(first_instance()->profile.port, 0);
    one->metadata = "\"address\":\"--help\"";
    run_for(4);
    cr_expect_eq(first_instance()->address.kind, INSTANCE_ADDRESS_NONE);
}

Test(health, statistics_are_asked_for_every_four_seconds_and_info_once)
{
    const struct program *one = starts(a, 1, "");
    unsigned before;

    run_for(5);
    before = one->asked;
    run_for(40);
    cr_expect_eq(one->asked - before, 10);
    cr_expect_eq(one->asked_for_info, 1);
}

/* --- statuses --------------------------------------------------------------------------------- */

Test(health, killed_instance_is_gone_at_once)
{
    starts(a, 1, "");
    run_for(1);
    ends(1);
    cr_expect_str_eq(list_of(ALL), "");
    expect_event("service.removed");
}

Test(health, hung_instance_is_silent_within_ten_seconds_and_recovers)
{
    struct program *one = starts(a, 1, "");

    starts(a, 2, "");
    run_for(1);
    one->hangs = true;
    run_for(10);
    cr_expect_str_eq(list_of(ALL), "1:silent 2:ok");
    cr_expect_str_eq(list_of(PASSING), "2:ok");
    expect_event("\"status\":\"silent\",\"reason\":\"it does not reply\"");
    one->hangs = false;
    run_for(4);
    cr_expect_str_eq(list_of(PASSING), "1:ok 2:ok");
}

Test(health, error_counters_do_not_change_the_status)
{
    struct program *one = starts(a, 1, "");

    one->requests = one->errors = 100;
    run_for(1);
    cr_expect_str_eq(list_of(ALL), "1:ok");
}

Test(health, failing_instance_never_passes)
{
    char reason[INSTANCE_REASON_SIZE];

    starts(a, 1, "")->endpoint = FAILING_CHECK;
    run_for(1);
    expect_text(instance_reason(first_instance(), reason), "its check fails: disk full");
    cr_expect_str_eq(served(), "");
}

Test(health, subscription_to_the_check_only_makes_the_daemon_ask)
{
    struct program *one = starts(a, 1, "");

    run_for(1);
    says(a, "RS+ $G $SRV.CHECK.web.1\r\n");
    cr_expect_str_eq(served(), "1:ok");
    run_for(0.1);
    cr_expect_str_eq(served(), "1:ok");
    one->endpoint = FAILING_CHECK;
    says(a, "RS- $G $SRV.CHECK.web.1\r\n");
    run_for(0.1);
    cr_expect_str_eq(served(), "");
}

Test(health, subscriptions_at_another_node_do_not_take_an_instance_over)
{
    starts(a, 1, "")->endpoint = PASSING_CHECK;
    programs[1].intruder = b;
    run_for(1);
    for (int i = 0; i < 150; i++) {
        says(b, "RS%c $G $SRV.PING.web.1\r\n", "+-"[i % 2]);
        run_for(0.1);
        cr_assert_str_eq(served(), "1:ok");
        expect_text(first_instance()->address.text, "10.1.1.1");
    }
}

Test(health, subscriptions_at_many_nodes_do_not_displace_the_questions_to_an_instance)
{
    starts(a, 1, "");
    run_for(1);
    for (const char *id = "c\0d\0e\0f\0g\0"; *id != '\0'; id += 2)
        says(server_registers_with(id, "shop", NATTER), "RS+ $G $SRV.PING.web.1\r\n");
    run_for(30);
    cr_expect_str_eq(served(), "1:ok");
    cr_expect_eq(count_of(new_events(), "silent"), 0);
}

Test(health, instance_is_found_although_another_client_has_subscribed_first)
{
    says(b, "RS+ $G $SRV.PING.web.1\r\n");
    starts(a, 1, "")->intruder = b;
    run_for(0.3);
    cr_expect_str_eq(served(), "1:ok");
    expect_text(first_instance()->address.text, "10.1.1.1");
    programs[1].hangs = true;
    run_for(10);
    cr_expect_str_eq(served(), "");
}

Test(health, lease_ends_although_the_node_may_be_to_blame)
{
    starts(a, 1, "");
    run_for(0.1);
    a->is_silent = true;
    reports_route_to_a();
    run_for(9);
    cr_expect_str_eq(served(), "1:ok");
    run_for(1);
    cr_expect_str_eq(served(), "unknown");
    server_leaves(a);
    starts(b, 1, "")->endpoint = FAILING_CHECK;
    cr_expect_str_eq(list_of(PASSING), "", "a reconnect does not renew the lease");
}

Test(health, lease_counts_from_the_question)
{
    starts(a, 1, "");
    run_for(1);
    pass_until_asked();
    pass(1.9);
    programs_answer(a);
    programs[1].hangs = true;
    run_for(7.4);
    cr_expect_str_eq(list_of(ALL), "1:ok");
    run_for(0.7);
    cr_expect_str_eq(list_of(ALL), "1:silent");
}

Test(health, one_lost_question_costs_no_instance)
{
    starts(a, 1, "");
    run_for(1);
    pass_until_asked();
    new_events();
    programs[1].hangs = true;
    run_for(3.8);
    programs[1].hangs = false;
    run_for(12);
    cr_expect_eq(count_of(new_events(), "service.changed"), 0);
}

Test(health, check_that_fails_while_a_question_waits_takes_effect_at_once)
{
    starts(a, 1, "");
    run_for(1);
    pass_until_asked();
    says(a, "RS+ $G $SRV.CHECK.web.1\r\n");
    pass(0.2);
    programs_answer(a); /* with the earlier result */
    programs[1].endpoint = FAILING_CHECK;
    run_for(0.1);
    cr_expect_str_eq(list_of(ALL), "1:failing");
}

Test(health, service_behind_a_broken_link_is_unknown_for_ten_minutes)
{
    server_registers_with("c", "shop", NATTER);
    starts(a, 1, "");
    run_for(1);
    says(b, "RMSG $SYS $SYS.SERVER.b.STATSZ %zu\r\n%s\r\n", strlen(ROUTES_TO_A_AND_C),
         ROUTES_TO_A_AND_C);
    server_leaves(a);
    run_for(600);
    cr_expect_str_eq(served(), "unknown");
    cr_expect_eq(count_of(ask_text("/metrics"), "services_incomplete 1\n"), 1);
    cr_expect_eq(count_of(ask_text("/problems"), "services_incomplete"), 1);
    cr_expect_eq(count_of(ask_text("/problems"), "services_in_doubt"), 0);
    cr_expect_eq(ask("/v1/health/service/other")->status, 200);
    cr_expect(ask("/v1/health/service/other")->is_last, "Traefik must try another daemon");
    run_for(10);
    cr_expect_str_eq(list_of(ALL), "");
}

Test(health, daemon_misses_a_node_that_only_one_other_node_hears)
{
    server_registers_with("c", "shop", NATTER);
    starts(a, 1, "");
    run_for(1);
    server_leaves(a);
    reports_route_to_a();
    run_for(30);
    cr_expect_str_eq(served(), "unknown");
}

static void expect_doubt(bool is_in_doubt)
{
    cr_expect_str_eq(served(), is_in_doubt ? "unknown" : "");
    cr_expect_str_eq(ask_text("/v1/catalog/services"), is_in_doubt ? "{\"web\":[]}" : "{}");
    cr_expect_eq(ask("/v1/health/service/web")->status, is_in_doubt ? 503 : 200);
    cr_expect_eq(count_of(ask_text("/problems"), "service_down"), !is_in_doubt);
    cr_expect_eq(count_of(ask_text("/problems"), "services_in_doubt"), is_in_doubt);
    cr_expect_eq(count_of(ask_text("/metrics"), "services_in_doubt 1\n"), is_in_doubt);
}

static void a_dies_with_its_instance(void)
{
    starts(a, 1, "")->endpoint = PASSING_CHECK;
    run_for(1);
    server_leaves(a);
    run_for(20);
}

static void two_of_three_die(void)
{
    server_leaves(server_registers_with("c", "shop", NATTER));
    a_dies_with_its_instance();
}

Test(health, doubt_lasts_a_minute_if_one_of_two_nodes_dies)
{
    a_dies_with_its_instance();
    run_for(39);
    expect_doubt(true);
    run_for(9);
    expect_doubt(false);
}

Test(health, doubt_lasts_ten_minutes_if_two_of_three_nodes_die)
{
    two_of_three_die();
    run_for(578);
    expect_doubt(true);
    run_for(10);
    expect_doubt(false);
}

Test(health, one_dead_node_of_three_causes_no_doubt)
{
    server_registers_with("c", "shop", NATTER);
    a_dies_with_its_instance();
    expect_doubt(false);
}

Test(health, node_that_stops_in_order_causes_no_doubt)
{
    member_of(a)->is_shutting_down = true;
    a_dies_with_its_instance();
    expect_doubt(false);
}

Test(health, node_that_has_shut_down_is_not_missed_unless_another_still_hears_it)
{
    run_for(10);
    reports_route_to_a();
    member_of(a)->is_shutting_down = true;
    server_leaves(a);
    run_for(1);
    cr_expect_eq(count_of(ask_text("/metrics"), "services_incomplete 0\n"), 1);
    cr_expect_eq(ask("/v1/health/service/unknown")->status, 200);
    reports_route_to_a();
    run_for(1);
    cr_expect_eq(count_of(ask_text("/metrics"), "services_incomplete 1\n"), 1);
}

Test(health, daemon_whose_nodes_have_all_stopped_denies_no_expired_instance)
{
    starts(a, 1, "")->endpoint = PASSING_CHECK;
    run_for(3);
    member_of(a)->is_shutting_down = member_of(b)->is_shutting_down = true;
    server_leaves(a);
    server_leaves(b);
    for (int step = 0; step < 60; step++) {
        run_for(0.5);
        cr_assert_eq(ask("/v1/health/service/web")->status, *list_of(PASSING) != '\0' ? 200 : 503);
    }
    cr_expect_str_eq(list_of(ALL), "1:silent");
    register_nodes();
    run_for(8);
    expect_doubt(false);
}

Test(health, new_node_ends_the_doubt)
{
    two_of_three_die();
    expect_doubt(true);
    server_registers_with("d", "shop", NATTER);
    run_for(8);
    expect_doubt(false);
}

Test(health, dismissal_ends_the_doubt)
{
    two_of_three_die();
    expect_doubt(true);
    while (fixture.registry.tombstones.first != NULL)
        lost_nodes_dismiss(&fixture.registry, fixture.registry.tombstones.first, "");
    run_for(8);
    expect_doubt(false);
}

Test(health, failed_check_and_deregistration_count_in_doubt)
{
    struct program *replica = starts(b, 2, "");

    replica->endpoint = FAILING_CHECK;
    two_of_three_die();
    cr_expect_str_eq(served(), "unknown", "an old failure says nothing about the lost instance");
    replica->endpoint = PASSING_CHECK;
    run_for(4);
    cr_expect_str_eq(served(), "2:ok");
    replica->endpoint = FAILING_CHECK;
    run_for(4);
    cr_expect_str_eq(served(), "");
    starts(b, 3, "");
    run_for(1);
    ends(3);
    cr_expect_str_eq(served(), "");
}

Test(health, lost_primary_does_not_hide_the_failure_of_the_new_one)
{
    const struct directory_query primary =
        QUERY(.tags = bytes_of_str("primary"), .statuses = DIRECTORY_HEALTHY);

    starts(a, 1, "\"tags\":\"primary\"");
    starts(b, 2, "");
    run_for(1);
    server_leaves(a);
    run_for(20);
    cr_expect_not(directory_can_answer(directory, &primary));
    starts(b, 3, "\"tags\":\"primary\"");
    run_for(1);
    programs[3].endpoint = FAILING_CHECK;
    run_for(4);
    cr_expect(directory_can_answer(directory, &primary));
    cr_expect_str_eq(list_of(primary), "");
}

Test(health, instance_that_has_ended_unseen_leaves_when_its_node_is_back)
{
    starts(a, 1, "");
    run_for(1);
    reports_route_to_a();
    server_leaves(a);
    run_for(30);
    a = server_registers_with("a", "shop", NATTER);
    run_for(10);
    cr_expect_str_eq(served(), "");
}

Test(health, other_subscriptions_of_the_account_keep_no_service_out)
{
    fixture.options.max_subjects = 10;
    for (unsigned i = 0; i < 100; i++)
        says(a, "RS+ $G orders.%u\r\n", i);
    starts(a, 1, "");
    run_for(1);
    cr_expect_str_eq(served(), "1:ok");
    programs[1].endpoint = FAILING_CHECK;
    says(a, "RS+ $G $SRV.CHECK.web.1\r\n");
    run_for(0.1);
    cr_expect_str_eq(served(), "");
}

Test(health, services_of_a_whole_cluster_that_is_lost_are_in_doubt_for_ten_minutes)
{
    server_leaves(b);
    b = server_registers_with("c", "farm", NATTER);
    starts(a, 1, "");
    run_for(1);
    a->is_silent = true;
    run_for(12);
    server_leaves(a);
    run_for(11);
    cr_expect_str_eq(served(), "unknown");
    run_for(580);
    cr_expect_str_eq(served(), "unknown");
    run_for(15);
    cr_expect_str_eq(served(), "");
}

Test(health, doubt_ends_when_a_lost_cluster_is_back)
{
    member_of(b)->is_shutting_down = true;
    server_leaves(b);
    b = server_registers_with("c", "farm", NATTER);
    starts(a, 1, "")->endpoint = PASSING_CHECK;
    starts(a, 2, "");
    run_for(1);
    server_leaves(a);
    run_for(30);
    cr_expect_str_eq(served(), "unknown");
    a = server_registers_with("a", "shop", NATTER);
    starts(a, 2, "");
    run_for(8);
    cr_expect_str_eq(list_of(ALL), "2:ok");
}

static bool until_resolving(void *arg, const struct instance *instance)
{
    (void)arg;
    return instance->host_name == NULL || instance->host_name->request == NULL;
}

static bool until_unresolved(void *arg, const struct instance *instance)
{
    (void)arg;
    return instance->host_name != NULL && instance->host_name->count > 0;
}

Test(health, host_names_of_all_instances_that_answer_together_are_resolved)
{
    const struct directory_query query = ALL;

    fixture.instances.resolver = resolver_new(EV_DEFAULT);
    for (unsigned id = 1; id < PROGRAMS; id++)
        starts(a, id, "\"address\":\"localhost\"");
    run_for(0.1);
    while (directory_instances(directory, &query, until_resolving, NULL))
        ev_run(EV_DEFAULT, EVRUN_ONCE);
    cr_expect_not(directory_instances(directory, &query, until_unresolved, NULL));
    run_for(4);
    for (unsigned id = 1; id < PROGRAMS; id++)
        ends(id); /* while its name is being resolved, or waits */
    resolver_free(fixture.instances.resolver);
}

Test(health, instance_that_may_not_answer_does_not_pass_and_is_a_problem)
{
    starts(a, 1, "")->is_denied = true;
    run_for(20);
    cr_expect_str_eq(list_of(ALL), "1:silent");
    cr_expect_eq(count_of(ask_text("/problems"), "service_denied"), 1);
    expect_text(first_instance()->address.text, "10.1.1.1");
}

Test(health, instances_of_a_lost_node_can_come_back_until_their_lease_ends)
{
    starts(a, 1, "");
    starts(a, 2, "");
    run_for(0.1);
    new_events();
    server_leaves(a);
    run_for(9.3);
    cr_expect_str_eq(list_of(PASSING), "1:moving 2:moving");
    starts(b, 1, "");
    run_for(0.7);
    cr_expect_str_eq(list_of(PASSING), "1:ok");
    cr_expect_str_eq(first_instance()->node->id, "b");
    cr_expect_eq(count_of(new_events(), "service.down"), 0);
}

Test(health, daemon_without_nodes_serves_all_instances_or_none)
{
    for (unsigned id = 1; id <= 3; id++) {
        starts(a, id, "");
        run_for(1);
    }
    server_leaves(a);
    server_leaves(b);
    for (int step = 0; step < 130; step++) {
        const char *list = served();

        cr_assert(count_of(list, "moving") == 3 || strcmp(list, "unknown") == 0, "%s", list);
        pass(0.5);
    }
    register_nodes();
    run_for(4);
    cr_expect_str_eq(served(), "unknown");
    starts(b, 1, "");
    run_for(0.1);
    cr_expect_str_eq(served(), "1:ok");
}

Test(health, only_healthy_instances_move_from_a_draining_node)
{
    starts(a, 1, "");
    starts(a, 2, "")->hangs = true;
    run_for(5); /* until the new daemon trusts silence */
    registry_drain(&fixture.registry, member_of(a));
    cr_expect_str_eq(list_of(ALL), "1:ok 2:silent");
    is_closed_by_node(1);
    is_closed_by_node(2);
    cr_expect_str_eq(list_of(ALL), "1:moving");
}

Test(health, deregistration_counts_at_once_and_a_move_lasts_as_long_as_the_lease)
{
    for (unsigned id = 1; id <= 4; id++)
        starts(a, id, "");
    run_for(1);
    is_closed_by_node(1);
    registry_drain(&fixture.registry, member_of(a));
    ends(2);
    is_closed_by_node(3);
    says_deregistration(3, 0);
    says_deregistration(4, 1);
    is_closed_by_node(4);
    run_for(0.1);
    cr_expect_str_eq(served(), "1:moving 4:moving");
    run_for(1.4);
    cr_expect_str_eq(served(), "1:moving");
    run_for(9);
    cr_expect_str_eq(served(), "");
}

Test(health, instance_stays_at_its_new_node_when_the_old_one_notices)
{
    starts(a, 1, "");
    run_for(1);
    starts(b, 1, "");
    run_for(2.3);
    cr_expect_str_eq(first_instance()->node->id, "b");
    cr_expect_eq(count_of(new_events(), "silent"), 0);
    server_leaves(a);
    run_for(20);
    cr_expect_str_eq(list_of(ALL), "1:ok");
}

Test(health, instance_that_leaves_a_vanished_node_is_asked_before_its_lease_ends)
{
    starts(a, 1, "")->endpoint = PASSING_CHECK;
    run_for(0.1);
    a->is_silent = true;
    run_for(8.5);
    starts(b, 1, "")->endpoint = PASSING_CHECK;
    run_for(0.2);
    cr_expect_str_eq(served(), "1:ok");
}

Test(health, instance_is_listed_once_when_its_cluster_returns_with_another_name)
{
    starts(a, 1, "");
    run_for(1);
    server_leaves(a);
    server_leaves(b);
    a = server_registers_with("c", "renamed", NATTER);
    starts(a, 1, "");
    cr_expect_str_eq(list_of(PASSING), "1:moving");
    run_for(0.1);
    cr_expect_str_eq(list_of(ALL), "1:ok");
    run_for(15);
    cr_expect_null(strstr(new_events(), "service.down"));
}

Test(health, same_id_in_another_cluster_ends_no_instance_of_a_cluster_with_nodes)
{
    starts(a, 1, "");
    starts(b, 2, "");
    run_for(1);
    server_leaves(a);
    a = server_registers_with("c", "farm", NATTER);
    starts(a, 1, "");
    starts(a, 2, "");
    run_for(1);
    cr_expect_str_eq(list_of(ALL), "1:ok 2:ok 1:moving 2:ok");
}

Test(health, daemon_that_is_behind_with_reading_does_not_deny_an_expired_instance)
{
    starts(a, 1, "")->endpoint = PASSING_CHECK;
    run_for(1);
    a->is_silent = true;
    for (int second = 0; second < 15; second++) {
        says(a, "RS+ $G orders.%d\r\n", second);
        run_for(1);
    }
    cr_expect_str_eq(served(), "unknown");
}

Test(health, suspended_daemon_neither_serves_nor_denies_an_instance_until_it_answers)
{
    starts(a, 1, "");
    run_for(1);
    pass_until_asked();
    says(a, "PONG\r\n");
    says(b, "PONG\r\n");
    sleep_through(20);
    cr_expect_str_eq(served(), "unknown");
    says(a, "PONG\r\n");
    run_for(0.2);
    cr_expect_str_eq(served(), "1:ok");
}

Test(health, instances_of_a_tombstoned_node_stay)
{
    starts(a, 1, "");
    starts(b, 2, "");
    run_for(1);
    registry_tombstone(&fixture.registry, member_of(a));
    cr_expect_str_eq(list_of(ALL), "1:ok 2:ok");
}

/* --- queries ---------------------------------------------------------------------------------- */

Test(health, queries_filter_and_put_near_instances_first)
{
    starts(a, 1, "\"tags\":\"Blue,x\"");
    starts(b, 2, "\"tags\":\"x\"");
    starts(a, 3, "");
    run_for(1);
    cr_expect_str_eq(list_of(QUERY(.tags = bytes_of_str("x"))), "1:ok 2:ok");
    cr_expect_str_eq(list_of(QUERY(.tags = bytes_of_str("blue"))), "");
    cr_expect_str_eq(list_of(QUERY(.name = bytes_of_str("WEB"))), "");
    cr_expect_str_eq(list_of(QUERY(.name = bytes_of_str("WEB"), .tags = bytes_of_str("blue"),
                                   .ignores_case = true)),
                     "1:ok");
    cr_expect_str_eq(list_of(QUERY(.zone = bytes_of_str("east"))), "1:ok 3:ok");
    cr_expect_str_eq(list_of(QUERY(.near = bytes_of_str("west"))), "2:ok 1:ok 3:ok");
    cr_expect_str_eq(list_of(QUERY(.rotation = 5)), "3:ok 1:ok 2:ok");
    cr_expect_str_eq(list_of(QUERY(.cluster = bytes_of_str("farm"))), "");
}

Test(health, index_ignores_counters_and_other_services)
{
    const struct directory_query query = PASSING;
    struct program *one = starts(a, 1, "");
    uint64_t version;
    uint64_t index;

    run_for(1);
    index = directory_index(directory, &query);
    version = directory_version(directory, &query);
    one->requests = 9;
    says(a, "RS+ $G $SRV.PING.other.1\r\n");
    run_for(5);
    cr_expect_eq(directory_version(directory, &query), version);
    starts(a, 2, "");
    cr_expect_neq(directory_version(directory, &query), version);
    cr_expect_eq(directory_index(directory, &query), index);
    run_for(1);
    cr_expect_neq(directory_index(directory, &query), index);
}

Test(health, another_daemon_has_the_same_index)
{
    const struct directory_query query = ALL;
    uint64_t index;

    cr_expect_neq(directory_index(directory, &query), 0);
    starts(a, 1, "\"port\":\"80\"");
    starts(b, 2, "");
    run_for(7);
    index = directory_index(directory, &query);
    cr_expect_lt(index, UINT64_C(100000000000000)); /* Lua prints larger ones with an exponent */
    close_cluster();
    open_cluster();
    starts(b, 2, "")->requests = 5;
    run_for(1);
    starts(a, 1, "\"port\":\"80\"");
    run_for(1);
    cr_expect_eq(directory_index(directory, &query), index);
}

Test(health, directory_is_unknown_without_nodes_and_until_instances_were_asked)
{
    server_leaves(a);
    cr_expect_str_eq(served(), "");
    server_leaves(b);
    cr_expect_str_eq(served(), "unknown");
    close_cluster();
    fixture_open();
    register_nodes();
    starts(a, 1, "")->hangs = true;
    run_for(2);
    cr_expect_not(directory->is_known);
    run_for(0.2);
    cr_expect(directory->is_known);
}

/* The daemon starts anew, and the node "a" says that it has a route to "b". */
static void only_a_registers(void)
{
    const char *json =
        "{\"server\":{\"id\":\"a\"},\"statsz\":{\"routes\":[{\"name\":\"name-b\"}]}}";

    close_cluster();
    fixture_open();
    a = server_registers_with("a", "shop", NATTER);
    says(a, "RMSG $SYS $SYS.SERVER.a.STATSZ %zu\r\n%s\r\n", strlen(json), json);
}

Test(health, directory_is_unknown_until_a_late_node_has_told_its_instances)
{
    only_a_registers();
    run_for(10);
    cr_expect_not(directory->is_known);
    b = server_registers_with("b", "shop", NATTER);
    run_for(1);
    cr_expect_not(directory->is_known);
    starts(b, 1, "");
    run_for(0.6);
    cr_expect(directory->is_known);
    cr_expect_str_eq(list_of(PASSING), "1:ok");
}

Test(health, daemon_waits_only_twelve_seconds_for_a_node_that_never_registers)
{
    only_a_registers();
    run_for(11.9);
    cr_expect_not(directory->is_known);
    run_for(0.2);
    cr_expect(directory->is_known);
}

/* --- problems, incidents and metrics ---------------------------------------------------------- */

#define HEALTHY_METRIC                                                                             \
    "natter_lookupd_service_healthy_instances{service=\"web\",account=\"$G\",cluster=\"shop\"} "

static size_t count_down(void)
{
    return count_of(ask_text("/problems"), "\"service_down\"");
}

Test(health, stopped_service_is_a_problem_for_ten_minutes)
{
    starts(a, 1, "");
    run_for(1);
    cr_expect_eq(count_of(ask_text("/metrics"), HEALTHY_METRIC "1\n"), 1);
    cr_expect_eq(count_down(), 0);
    ends(1);
    expect_event("service.down shop {\"service\":\"web\"}");
    expect_part("/problems", "problems.0.text",
                "\"The service 'web' has no instance left. Start one.\"");
    pass(599);
    cr_expect_eq(count_down(), 1);
    cr_expect_eq(count_of(ask_text("/metrics"), HEALTHY_METRIC "0\n"), 1);
    expect_part("/incidents?kind=service", "incidents.0.kind", "\"service.down\"");
    pass(1);
    cr_expect_eq(count_down(), 0);
    cr_expect_eq(count_of(ask_text("/metrics"), HEALTHY_METRIC), 0);
}

Test(health, broken_service_is_a_problem_until_it_works)
{
    struct program *one = starts(a, 1, "");

    one->endpoint = FAILING_CHECK;
    run_for(25);
    expect_part("/problems", "problems.0.severity", "\"critical\"");
    expect_part("/problems", "problems.0.service", "\"web\"");
    expect_part("/incidents?kind=service", "total", "0");
    run_for(600);
    cr_expect_eq(count_down(), 1);
    expect_part("/incidents?kind=broken", "incidents.0.text",
                "\"has a broken instance: its check fails: disk full\"");
    one->endpoint = "";
    run_for(4);
    cr_expect_eq(count_down(), 0);
    expect_event("service.up");
    expect_part("/incidents?kind=down,up,broken,recovered", "total", "4");
}

Test(health, quick_restart_is_no_incident)
{
    starts(a, 1, "");
    run_for(1);
    ends(1);
    run_for(20);
    starts(a, 2, "");
    run_for(40);
    cr_expect_eq(count_down(), 0);
    expect_part("/incidents?kind=service", "total", "0");
}

Test(health, daemon_without_nodes_reports_no_service_as_down)
{
    starts(a, 1, "");
    run_for(1);
    server_leaves(a);
    server_leaves(b);
    pass(60);
    cr_expect_eq(count_down(), 0);
    cr_expect_eq(count_of(ask_text("/metrics"), HEALTHY_METRIC), 0);
    expect_part("/incidents?kind=service", "total", "0");
}
