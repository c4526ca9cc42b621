/* Servers that register, and those that are rejected. */
#include "lookupd/registry/members/registration.h"

#include "lib/base/log.h"
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

TestSuite(registration, .init = fixture_open, .fini = fixture_close);

/* ---- rejected servers ---- */

static void expect_rejected(const char *said, const char *heard)
{
    struct server *a = server_dials("a");

    says(a, "%s", said);
    cr_expect(is_closed(a), "%s", said);
    cr_expect_str_eq(hears(a), heard, "%s", said);
    cr_expect_null(member_of(a));
    server_leaves(a);
}

Test(registration, clients_are_told_that_this_is_the_route_port)
{
    expect_rejected("CONNECT {\"lang\":\"c\",\"version\":\"3.4\"}\r\n",
                    "-ERR 'attempted to connect to route port'\r\n");
}

Test(registration, connect_must_come_first)
{
    expect_rejected(info_line("a", "shop", ""), "");
    expect_rejected("RS+ $G foo\r\n", "");
    expect_rejected("RMSG $G foo 0\r\n\r\n", "");
    expect_rejected("SUB foo 1\r\n", "-ERR 'Unknown Protocol Operation'\r\n");
    expect_rejected("GET / HTTP/1.1\r\n", "-ERR 'Unknown Protocol Operation'\r\n");
    expect_rejected("-ERR 'no'\r\n", "");
    cr_expect_eq(fixture.registry.counts.refused, 6);
}

Test(registration, interest_before_info_is_rejected)
{
    struct server *a = server_dials("a");

    says(a, "%s", connect_line("a", "shop"));
    hears(a);
    says(a, "RS+ $G foo\r\n");
    cr_expect(is_closed(a));
    cr_expect_str_eq(hears(a), "");
}

Test(registration, second_connect_is_rejected)
{
    struct server *a = server_registers("a");

    says(a, "%s", connect_line("a", "shop"));
    cr_expect(is_closed(a));
}

Test(registration, invalid_json_is_rejected)
{
    expect_rejected("CONNECT {\r\n", "");
    expect_rejected(text_of("%sINFO []\r\n", connect_line("a", "shop")), daemon_info("shop"));
    expect_rejected(text_of("%sINFO {\"server_id\":1}\r\n", connect_line("a", "shop")),
                    daemon_info("shop"));
}

Test(registration, server_id_must_be_one_token)
{
    const char *const ids[] = {"", "a b", "a.b", "*", ">", "a\\r\\nPING", "\\u00fc"};

    for (size_t i = 0; i < sizeof ids / sizeof ids[0]; i++) {
        expect_rejected(
            text_of("%sINFO {\"server_id\":\"%s\"}\r\n", connect_line("a", "shop"), ids[i]),
            daemon_info("shop"));
    }
    expect_rejected(text_of("%sINFO {\"server_id\":\"%064d\"}\r\n", connect_line("a", "shop"), 0),
                    daemon_info("shop"));
    expect_rejected(text_of("%sINFO {}\r\n", connect_line("a", "shop")), daemon_info("shop"));
}

Test(registration, name_length_is_limited)
{
    expect_rejected(text_of("%sINFO {\"server_id\":\"a\",\"server_name\":\"%0256d\"}\r\n",
                            connect_line("a", "shop"), 0),
                    text_of("%s-ERR 'names in INFO have at most 255 bytes, zones 63'\r\n",
                            daemon_info("shop")));
    expect_rejected(text_of("CONNECT {\"cluster\":\"%0256d\"}\r\n", 0),
                    text_of("-ERR 'Rejecting connection, cluster name \"%0255d\" does not match "
                            "\"\"'\r\n",
                            0));
}

Test(registration, line_length_is_limited)
{
    struct server *a = server_dials("a");

    says(a, "CONNECT %040000d", 0);
    cr_expect(is_closed(a));
    cr_expect_str_eq(hears(a), "-ERR 'maximum control line exceeded'\r\n");
}

Test(registration, wrong_credentials_are_rejected)
{
    fixture.options.user = "route";
    fixture.options.password = "secret";
    expect_rejected("CONNECT {\"user\":\"route\",\"pass\":\"secre\"}\r\n",
                    "-ERR 'Authorization Violation'\r\n");
    expect_rejected("CONNECT {\"user\":\"route\",\"pass\":\"secrets\"}\r\n",
                    "-ERR 'Authorization Violation'\r\n");
    expect_rejected("CONNECT {\"user\":\"other\",\"pass\":\"secret\"}\r\n",
                    "-ERR 'Authorization Violation'\r\n");
    expect_rejected("CONNECT {}\r\n", "-ERR 'Authorization Violation'\r\n");
}

Test(registration, right_credentials_are_accepted)
{
    struct server *a = server_dials("a");

    fixture.options.user = "route";
    fixture.options.password = "secret";
    says(a, "CONNECT {\"user\":\"route\",\"pass\":\"secret\",\"cluster\":\"shop\"}\r\n");
    cr_expect_eq(count_of(hears(a), "\"auth_required\":true"), 1);
}

Test(registration, any_of_several_passwords_is_accepted)
{
    fixture.options.user = "route";
    fixture.options.password = "new\nold";
    for (int i = 0; i < 2; i++) {
        struct server *a = server_dials(i == 0 ? "a" : "b");

        says(a, "CONNECT {\"user\":\"route\",\"pass\":\"%s\",\"cluster\":\"shop\"}\r\n",
             i == 0 ? "new" : "old");
        cr_expect_eq(count_of(hears(a), "INFO {"), 1);
    }
}

Test(registration, routes_for_single_accounts_are_rejected)
{
    struct server *a = server_registers("a");

    expect_rejected(
        text_of("%s%s", connect_line("a", "shop"),
                info_line("a", "shop", ",\"route_account\":\"$SYS\"")),
        text_of("%s-ERR 'Not possible to have a dedicated route for account \"$SYS\" between "
                "those servers'\r\n",
                daemon_info("shop")));
    cr_expect_str_eq(hears(a), "", "the first connection is unaffected");
    cr_expect(!is_closed(a));
}

static bool is_logged(const char *event)
{
    const struct log_window *window = NULL;

    while ((window = log_window_next(window)) != NULL && strcmp(window->event, event) != 0)
        ;
    return window != NULL;
}

/* A nats-server refuses such a route itself once it has read the daemon's INFO. */
Test(registration, end_of_a_route_for_a_single_account_is_no_warning)
{
    says(server_dials("a"), "-ERR 'Not possible to have a dedicated route for account \"$SYS\" "
                            "between those servers'\r\n");
    cr_expect_not(is_logged("node.error"));
    says(server_dials("b"), "-ERR 'Something else'\r\n");
    cr_expect(is_logged("node.error"));
}

Test(registration, daemon_and_other_daemons_cannot_register)
{
    expect_rejected(text_of("%s%s", connect_line("a", "shop"),
                            info_line(fixture.registry.server_id, "shop", "")),
                    daemon_info("shop"));
    expect_rejected(
        text_of("%s%s", connect_line("a", "shop"), info_line("z", "shop", ",\"lookupd\":true")),
        daemon_info("shop"));
}

Test(registration, max_nodes_limits_registrations)
{
    fixture.options.max_nodes = 2;
    server_registers("a");
    server_registers("b");
    expect_rejected(text_of("%s%s", connect_line("c", "shop"), info_line("c", "shop", "")),
                    text_of("%s-ERR 'maximum connections exceeded'\r\n", daemon_info("shop")));
}

/* ---- clusters ---- */

Test(registration, configured_cluster_excludes_others)
{
    fixture.options.cluster = "shop";
    expect_rejected("CONNECT {\"cluster\":\"farm\"}\r\n",
                    "-ERR 'Rejecting connection, cluster name \"farm\" does not match \"shop\"'"
                    "\r\n");
    expect_rejected(text_of("%s%s", connect_line("a", "shop"), info_line("a", "farm", "")),
                    text_of("%s-ERR 'Rejecting connection, cluster name \"farm\" does not match "
                            "\"shop\"'\r\n",
                            daemon_info("shop")));
}

Test(registration, generated_cluster_name_is_replaced_by_the_daemons)
{
    struct server *a = server_dials("a");

    fixture.options.cluster = "shop";
    says(a, "CONNECT {\"cluster\":\"XYZ\",\"cluster_dynamic\":true}\r\n");
    cr_expect_str_eq(hears(a), daemon_info("shop"));
    says(a, "%s", info_line("a", "XYZ", ",\"cluster_dynamic\":true"));
    cr_assert_not_null(member_of(a));
    cr_expect_str_eq(member_cluster(member_of(a)), "shop");
}

Test(registration, generated_cluster_name_is_repeated_in_info)
{
    struct server *a = server_dials("a");

    says(a, "CONNECT {\"cluster\":\"XYZ\",\"cluster_dynamic\":true}\r\n");
    cr_expect_eq(count_of(hears(a), "\"cluster\":\"XYZ\",\"cluster_dynamic\":true"), 1);
}

Test(registration, changing_the_cluster_closes_the_connection)
{
    struct server *a = server_registers("a");

    says(a, "%s", info_line("a", "farm", ""));
    cr_expect(is_closed(a));
}

/* ---- duplicates ---- */

Test(registration, duplicate_id_is_rejected_and_the_first_connection_pinged)
{
    struct server *a = server_registers("a");

    expect_rejected(text_of("%s%s", connect_line("a", "shop"), info_line("a", "shop", "")),
                    daemon_info("shop"));
    cr_expect_str_eq(hears(a), "PING\r\n");
    cr_expect_eq(a->woken, 1);
    pass(1);
    says(a, "PONG\r\n");
    pass(1.5);
    cr_expect(!is_closed(a));
}

Test(registration, first_connection_is_closed_without_pong)
{
    struct server *a = server_registers("a");

    a->is_silent = true;
    pass(1);
    expect_rejected(text_of("%s%s", connect_line("a", "shop"), info_line("a", "shop", "")),
                    daemon_info("shop"));
    pass(1.9);
    cr_expect(!is_closed(a));
    pass(0.2);
    cr_expect(is_closed(a));
    cr_expect_eq(a->session->reason, DEPARTURE_SILENT);
}

Test(registration, suspension_restarts_the_wait_for_pong)
{
    struct server *a = server_registers("a");

    a->is_silent = true;
    pass(1);
    expect_rejected(text_of("%s%s", connect_line("a", "shop"), info_line("a", "shop", "")),
                    daemon_info("shop"));
    sleep_through(100);
    cr_expect(!is_closed(a));
    pass(2.1);
    cr_expect(is_closed(a));
}

Test(registration, closing_connection_is_replaced_at_once)
{
    struct server *a = server_registers("a");
    struct server *again = server_dials("z");

    a->is_silent = true;
    pass(9.5);
    cr_expect(is_closed(a));
    again = is_closed(again) ? server_dials("y") : again;
    says(again, "%s%s", connect_line("a", "shop"), info_line("a", "shop", ""));
    cr_expect_not_null(member_of(again));
    cr_expect_null(member_of(a));
    cr_expect_eq(fixture.registry.member_count, 1);
}

Test(registration, duplicate_name_pings_the_older_connection)
{
    struct server *a = server_registers("a");
    struct server *again = server_dials("b");

    a->is_silent = true;
    pass(1);
    hears(a);
    says(again, "%sINFO {\"server_id\":\"b\",\"server_name\":\"name-a\",\"cluster\":\"shop\"}\r\n",
         connect_line("b", "shop"));
    cr_expect_not_null(member_of(again));
    cr_expect_eq(count_of(hears(a), "PING\r\n"), 1);
    pass(2.1);
    cr_expect(is_closed(a));
    cr_expect(!is_closed(again));
}

Test(registration, nodes_learn_the_advertised_address)
{
    struct server *a = server_dials("a");

    snprintf(fixture.options.client_url, sizeof fixture.options.client_url, "nodes:4222");
    says(a, "%s", connect_line("a", "shop"));
    cr_expect_not_null(strstr(hears(a), "\"connect_urls\":[\"nodes:4222\"]"));
}
