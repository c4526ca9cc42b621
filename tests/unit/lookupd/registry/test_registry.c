/* Members, tombstones and the events about them. */
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>
#include <stdio.h>

TestSuite(registry, .init = fixture_open, .fini = fixture_close);

static const char *node_json(const char *id)
{
    return text_of("\"node\":{\"id\":\"%s\",\"name\":\"name-%s\",\"zone\":\"\"}", id, id);
}

static void sends_shutdown(struct server *server)
{
    says(server, "RMSG $SYS $SYS.SERVER.%s.SHUTDOWN 2\r\n{}\r\n", server->id);
}

/* ---- joining and leaving ---- */

Test(registry, joining_and_leaving_are_events)
{
    struct server *a = server_registers("a");

    cr_expect_str_eq(new_events(), text_of("node.joined shop {%s}\n", node_json("a")));
    server_leaves(a);
    cr_expect_str_eq(new_events(),
                     text_of("node.left shop {%s,\"reason\":\"closed\"}\n", node_json("a")));
    cr_expect_eq(fixture.registry.member_count, 0);
    cr_expect_eq(fixture.registry.counts.lost, 1);
    cr_expect_eq(fixture.registry.counts.left, 0);
}

Test(registry, server_that_sent_shutdown_has_left)
{
    struct server *a = server_registers("a");

    sends_shutdown(a);
    new_events();
    server_leaves(a);
    cr_expect_eq(count_of(new_events(), "\"reason\":\"left\""), 1);
    cr_expect_eq(fixture.registry.counts.left, 1);
    cr_expect_eq(fixture.registry.tombstones.first->reason, DEPARTURE_LEFT);
}

Test(registry, lame_duck_has_left)
{
    struct server *a = server_registers_with("a", "shop", ",\"ldm\":true");

    server_leaves(a);
    cr_expect_eq(count_of(new_events(), "\"reason\":\"left\""), 1);
}

Test(registry, silent_server_is_counted_as_lost)
{
    struct server *a = server_registers("a");

    a->is_silent = true;
    pass(10);
    server_leaves(a);
    cr_expect_eq(count_of(new_events(), "\"reason\":\"silent\""), 1);
    cr_expect_eq(fixture.registry.counts.lost, 1);
    cr_expect_eq(fixture.registry.tombstones.first->reason, DEPARTURE_SILENT);
}

Test(registry, tombstones_expire)
{
    server_leaves(server_registers_with("a", "shop", ",\"ldm\":true"));
    pass(30);
    server_leaves(server_registers_with("b", "shop", ",\"ldm\":true"));
    cr_expect_eq(fixture.registry.tombstones.count, 2);
    cr_expect_str_eq(fixture.registry.tombstones.first->name, "name-b");
    cr_expect_str_eq(fixture.registry.tombstones.first->cluster, "shop");
    pass(31);
    cr_expect_eq(fixture.registry.tombstones.count, 1);
    cr_expect_str_eq(fixture.registry.tombstones.first->id, "b");
    pass(30);
    cr_expect_eq(fixture.registry.tombstones.count, 0);
}

Test(registry, returning_server_removes_its_tombstone)
{
    server_leaves(server_registers("a"));
    server_registers("a");
    cr_expect_eq(fixture.registry.tombstones.count, 0);
}

Test(registry, empty_registry_has_no_deadline)
{
    cr_expect_eq(registry_next_due(&fixture.registry), UINT64_MAX);
    server_registers("a");
    cr_expect_leq(registry_next_due(&fixture.registry), fixture.now_ns + 3000000000);
    cr_expect_gt(registry_next_due(&fixture.registry), fixture.now_ns);
}

Test(registry, time_never_goes_back)
{
    registry_set_time(&fixture.registry, fixture.now_ns - 5, fixture.wall_ns - 5);
    cr_expect_eq(fixture.registry.now_ns, fixture.now_ns);
    cr_expect_eq(fixture.registry.wall_ns, fixture.wall_ns - 5);
}

/* ---- finding ---- */

static struct member *find(const char *text)
{
    return registry_find(&fixture.registry, bytes_of_str(text));
}

Test(registry, a_member_is_found_by_its_id_and_by_its_name)
{
    struct server *a = server_registers("a");
    struct server *b = server_registers("b");

    cr_expect_eq(find("a"), member_of(a));
    cr_expect_eq(find("name-b"), member_of(b));
    cr_expect_null(find("c"));
    cr_expect_null(find(""));
}

Test(registry, ambiguous_name_finds_nothing)
{
    struct server *a = server_registers("a");

    server_registers_with("x", "farm", ",\"server_name\":\"name-a\"");
    cr_expect_null(find("name-a"));
    cr_expect_eq(find("a"), member_of(a));
}

/* ---- members ---- */

Test(registry, member_has_the_fields_of_its_info_and_address)
{
    struct server *a = server_registers_with("a", "shop", ",\"zone\":\"west\"");
    struct member *m = member_of(a);

    cr_expect_str_eq(member_name(m), "name-a");
    cr_expect_str_eq(member_cluster(m), "shop");
    cr_expect_str_eq(m->remote, "10.0.0.1:40000");
    cr_expect_str_eq(m->route_url, "nats-route://10.0.0.1:6222/");
    cr_expect_str_eq(m->zone, "west");
    cr_expect_eq(m->since_wall_ns, fixture.wall_ns);
    cr_expect(!member_is_natter(m));
    cr_expect(member_is_natter(
        member_of(server_registers_with("b", "shop", ",\"version\":\"2.11.0-natter.0.1.0\""))));
}

Test(registry, server_without_name_uses_its_id)
{
    struct server *a = server_registers_with("a", "shop", ",\"server_name\":\"\"");

    cr_expect_str_eq(member_name(member_of(a)), "a");
}

Test(registry, zone_defaults_to_that_of_the_address)
{
    const char *why;
    struct server *a;

    cr_assert(zones_add(&fixture.options.zones, bytes_of_str("10.0.0.0/24"), "east", &why));
    a = server_registers("a");
    cr_expect_str_eq(member_of(a)->zone, "east");
    zones_fini(&fixture.options.zones);
    registry_set_options(&fixture.registry, &fixture.options);
    cr_expect_str_eq(member_of(a)->zone, "");
}

Test(registry, an_ipv6_address_is_put_in_brackets)
{
    struct server_session *session = server_session_open(&fixture.registry, "fd00::7", 40000);
    const char *text = text_of("%s%s", connect_line("a", "shop"), info_line("a", "shop", ""));

    server_session_input(session, bytes_of_str(text));
    cr_expect_str_eq(session->member->remote, "[fd00::7]:40000");
    cr_expect_str_eq(session->member->route_url, "nats-route://[fd00::7]:6222/");
    server_session_free(session);
}

/* ---- commands of the operator ---- */

Test(registry, drain_and_undrain_send_requests_to_the_node)
{
    struct server *a = server_registers("a");

    new_events();
    registry_drain(&fixture.registry, member_of(a));
    cr_expect_str_eq(hears(a), "RMSG $SYS $SYS.REQ.SERVER.a.DRAIN 0\r\n\r\n");
    cr_expect_eq(a->woken, 1);
    cr_expect_eq(member_state(&fixture.registry, member_of(a)), MEMBER_DRAINING);
    cr_expect_str_eq(new_events(),
                     text_of("node.changed shop {%s,\"state\":\"draining\"}\n", node_json("a")));
    says(a, "%s", info_line("a", "shop", ",\"ldm\":true"));
    cr_expect_str_eq(new_events(), "", "already reported");
    registry_undrain(&fixture.registry, member_of(a));
    cr_expect_str_eq(hears(a), "RMSG $SYS $SYS.REQ.SERVER.a.UNDRAIN 0\r\n\r\n");
    cr_expect_str_eq(new_events(), "", "reported only after the node's INFO");
    says(a, "%s", info_line("a", "shop", ""));
    cr_expect_str_eq(new_events(),
                     text_of("node.changed shop {%s,\"state\":\"up\"}\n", node_json("a")));
}

Test(registry, tombstoned_state_expires)
{
    struct server *a = server_registers("a");

    new_events();
    registry_tombstone(&fixture.registry, member_of(a));
    cr_expect_eq(member_state(&fixture.registry, member_of(a)), MEMBER_TOMBSTONED);
    cr_expect_eq(count_of(new_events(), "\"state\":\"tombstoned\""), 1);
    pass(59);
    cr_expect_str_eq(new_events(), "");
    pass(2);
    cr_expect_eq(member_state(&fixture.registry, member_of(a)), MEMBER_UP);
    cr_expect_eq(count_of(new_events(), "\"state\":\"up\""), 1);
}

Test(registry, tombstone_has_reason_tombstoned)
{
    struct server *a = server_registers("a");

    registry_tombstone(&fixture.registry, member_of(a));
    server_leaves(a);
    cr_expect_eq(fixture.registry.tombstones.first->reason, DEPARTURE_TOMBSTONED);
}

Test(registry, registering_again_ends_the_tombstoned_state)
{
    struct server *a = server_registers("a");

    registry_tombstone(&fixture.registry, member_of(a));
    server_leaves(a);
    a = server_registers("a");
    cr_expect_eq(member_state(&fixture.registry, member_of(a)), MEMBER_UP);
}

Test(registry, shutdown_makes_a_node_drain)
{
    struct server *a = server_registers("a");

    new_events();
    sends_shutdown(a);
    cr_expect_eq(member_state(&fixture.registry, member_of(a)), MEMBER_DRAINING);
    cr_expect_eq(count_of(new_events(), "node.changed"), 1);
}

/* ---- subjects and services ---- */

Test(registry, first_and_last_subscriber_of_a_cluster_are_events)
{
    struct server *a = server_registers("a");
    struct server *b = server_registers("b");
    struct server *x = server_registers_with("x", "farm", "");

    new_events();
    says(a, "RS+ $G orders.*\r\n");
    cr_expect_str_eq(new_events(), "subject.added shop {\"subject\":\"orders.*\"}\n");
    says(b, "RS+ $G orders.*\r\n");
    cr_expect_str_eq(new_events(), "");
    says(b, "RS+ $G orders.* q 1\r\nRS+ $G orders.* q 2\r\n");
    cr_expect_str_eq(new_events(),
                     "subject.added shop {\"subject\":\"orders.*\",\"queue\":\"q\"}\n");
    says(x, "RS+ $G orders.*\r\n");
    cr_expect_str_eq(new_events(), "subject.added farm {\"subject\":\"orders.*\"}\n");
    says(a, "RS- $G orders.*\r\n");
    cr_expect_str_eq(new_events(), "");
    says(b, "RS- $G orders.* q\r\n");
    cr_expect_str_eq(new_events(),
                     "subject.removed shop {\"subject\":\"orders.*\",\"queue\":\"q\"}\n");
    server_leaves(b);
    cr_expect_str_eq(new_events(), text_of("subject.removed shop {\"subject\":\"orders.*\"}\n"
                                           "node.left shop {%s,\"reason\":\"closed\"}\n",
                                           node_json("b")));
}

Test(registry, events_name_the_account)
{
    struct server *a = server_registers("a");

    new_events();
    says(a, "RS+ $G orders.*\r\nRS+ mill orders.*\r\nRS+ mill $SRV.PING.echo.x7\r\n");
    cr_expect_str_eq(new_events(), text_of("subject.added shop {\"subject\":\"orders.*\"}\n"
                                           "subject.added shop {\"account\":\"mill\","
                                           "\"subject\":\"orders.*\"}\n"
                                           "service.added shop {\"account\":\"mill\","
                                           "\"service\":\"echo\",\"id\":\"x7\",%s}\n",
                                           node_json("a")));
    says(a, "RS- $G orders.*\r\n");
    cr_expect_str_eq(new_events(), "subject.removed shop {\"subject\":\"orders.*\"}\n");
    server_leaves(a);
    cr_expect_eq(count_of(new_events(), "removed shop {\"account\":\"mill\""), 2);
}

Test(registry, service_events_contain_instance_and_node)
{
    struct server *a = server_registers("a");

    new_events();
    says(a, "RS+ $G $SRV.PING\r\nRS+ $G $SRV.PING.echo\r\nRS+ $G $SRV.PING.echo.x7\r\n"
            "RS+ $G $SRV.INFO.echo.x7\r\n");
    cr_expect_str_eq(
        new_events(),
        text_of("service.added shop {\"service\":\"echo\",\"id\":\"x7\",%s}\n", node_json("a")));
    server_leaves(a);
    cr_expect_eq(count_of(new_events(), "service.removed shop"), 1);
}

Test(registry, service_event_occurs_once_for_all_queue_groups)
{
    struct server *a = server_registers("a");
    struct server *b = server_registers("b");

    new_events();
    says(a, "RS+ $G $SRV.PING.echo.x7 q 1\r\n");
    cr_expect_eq(count_of(new_events(), "service.added shop"), 1);
    says(a, "RS+ $G $SRV.PING.echo.x7\r\nRS+ $G $SRV.PING.echo.x7 r 1\r\n");
    says(b, "RS+ $G $SRV.PING.echo.x7 s 1\r\n");
    cr_expect_str_eq(new_events(), "");
    says(a, "RS- $G $SRV.PING.echo.x7 q\r\nRS- $G $SRV.PING.echo.x7\r\n");
    says(b, "RS- $G $SRV.PING.echo.x7 s\r\n");
    cr_expect_str_eq(new_events(), "", "one queue group is left");
    says(a, "RS- $G $SRV.PING.echo.x7 r\r\n");
    cr_expect_eq(count_of(new_events(), "service.removed shop"), 1);
    says(a, "RS+ $G $SRV.PING.echo.x7\r\nRS+ $G $SRV.PING.echo.x7 q 1\r\n");
    new_events();
    server_leaves(a);
    cr_expect_eq(count_of(new_events(), "service.removed shop"), 1, "its end is one event, too");
}

Test(registry, internal_subjects_cause_no_events)
{
    struct server *a = server_registers("a");

    new_events();
    says(a, "RS+ $G _INBOX.abc.*\r\nRS+ $G _R_.x.>\r\nRS+ $G $JS.API.>\r\n");
    cr_expect_str_eq(new_events(), "");
    cr_expect_eq(member_subject_count(member_of(a)), 3);
}

Test(registry, events_are_valid_json_whatever_servers_send)
{
    struct server *a = server_registers_with("a", "shop", ",\"zone\":\"\\\"\\n\"");

    cr_expect_eq(count_of(new_events(), "\"zone\":\"\\\"\\n\""), 1);
    says(a, "RS+ $G b\xff\"c\r\n");
    cr_expect_str_eq(new_events(), "subject.added shop {\"subject\":\"b\xef\xbf\xbd\\\"c\"}\n");
}

Test(registry, leaving_with_many_subjects_is_one_reset_event)
{
    struct server *a = server_registers("a");
    uint64_t before;
    struct buffer lines;

    buffer_init(&lines, 1 << 20);
    for (int i = 0; i < EVENT_LOG_EVENTS / 2 + 1; i++)
        buffer_printf(&lines, "RS+ $G s.%d\r\n", i);
    fixture.registry.events.listener = NULL;
    says_bytes(a, buffer_bytes(&lines));
    buffer_fini(&lines);
    fixture_listen();
    before = fixture.registry.events.last;
    server_leaves(a);
    pass(0.001);
    cr_expect_str_eq(
        new_events(),
        text_of("node.left shop {%s,\"reason\":\"closed\"}\n"
                "reset shop {\"reason\":\"a node with too many subjects to list has left\"}\n",
                node_json("a")));
    cr_expect_eq(fixture.registry.events.last, before + 2);
}

/* Otherwise everybody would wait for more than a second if a node with a million subjects is lost. */
Test(registry, many_subjects_of_a_lost_node_are_removed_in_small_steps)
{
    const struct table *subjects = &fixture.registry.subjects.by_name;
    struct server *a = server_registers("a");
    uint32_t left = 3 * REGISTRY_SHED_SUBJECTS;
    struct server *again;

    for (uint32_t i = 0; i < left; i++)
        says(a, "RS+ $G s.%u\r\n", i);
    server_leaves(a);
    cr_expect_null(
        fixture.registry.sessions->owner); /* still in the list, but its connection is gone */
    for (; left > REGISTRY_SHED_SUBJECTS; left = table_count(subjects)) {
        cr_assert_geq(table_count(subjects), left - REGISTRY_SHED_SUBJECTS);
        registry_tick(&fixture.registry);
    }
    pass(0.001);
    cr_expect_eq(table_count(subjects), 0);
    cr_expect_null(registry_find_id(&fixture.registry, bytes_of_str("a")));
    again = server_registers("a");
    cr_expect_not_null(member_of(again));
}
