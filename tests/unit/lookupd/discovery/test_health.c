/* The health of instances: their profile, and each status. */
#include "lookupd/discovery/directory/host_names.h"
#include "tests/unit/lookupd/api_request.h"
#include "tests/unit/lookupd/discovery/two_nodes.h"

#include <criterion/criterion.h>
#include <ev.h>
#include <stdio.h>

TestSuite(health, .init = open_cluster, .fini = close_cluster);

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
