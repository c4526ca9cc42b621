/* The conversation with a server that registers, from its first byte to its last. */
#include "tests/unit/lookupd/fixture.h"

#include <criterion/criterion.h>
#include <stdio.h>

TestSuite(server_session, .init = fixture_open, .fini = fixture_close);

/* The daemon's first messages to a registered server, after INFO. */
#define SUBSCRIPTIONS                                                                              \
    "RS+ $SYS $SYS.SERVER.*.STATSZ\r\n"                                                            \
    "RS+ $SYS $SYS.SERVER.*.SHUTDOWN\r\n"                                                          \
    "RS+ $SYS $SYS._INBOX.OWN.>\r\n"                                                               \
    "RMSG $SYS $SYS.REQ.SERVER.a.STATSZ $SYS._INBOX.OWN.load 0\r\n\r\n"

/* ---- handshake ---- */

Test(server_session, daemon_sends_nothing_before_connect)
{
    struct server *a = server_dials("a");

    cr_expect_str_eq(hears(a), "");
    says(a, "PING\r\n");
    cr_expect_str_eq(hears(a), "PONG\r\n");
}

Test(server_session, operations_between_nodes_are_ignored)
{
    struct server *a = server_dials("a");

    says(a, "LVER 1\r\nLVSYNC A 1\r\nLANE 1\r\nMOD 1\r\nKEYS 1\r\nA- A\r\nPING\r\n");
    cr_expect_str_eq(hears(a), "PONG\r\n");
}

/* See docs/reference/status.md#compatibility. */
Test(server_session, later_version_may_send_new_fields_and_verbs_but_no_new_operation)
{
    struct server *a = server_registers_with(
        "a", "shop", ",\"natter_proto\":1,\"new_block\":{\"list\":[1.5,null]}");

    hears(a);
    says(a, "MOD new_module ANY words\r\nPING\r\n");
    cr_expect_str_eq(hears(a), "PONG\r\n");
    cr_expect_not_null(member_of(a));
    says(a, "NEW words\r\n");
    cr_expect_eq(count_of(hears(a), "-ERR"), 1);
}

Test(server_session, connect_is_answered_with_info_and_the_same_cluster)
{
    struct server *a = server_dials("a");

    says(a, "%s", connect_line("a", "shop"));
    cr_expect_str_eq(hears(a), daemon_info("shop"));
    cr_expect_null(member_of(a));
}

Test(server_session, info_registers_the_server)
{
    struct server *a = server_dials("a");

    says(a, "%s", connect_line("a", "shop"));
    hears(a);
    says(a, "%s", info_line("a", "shop", ""));
    cr_expect_str_eq(hears(a), SUBSCRIPTIONS);
    cr_assert_not_null(member_of(a));
    cr_expect_eq(fixture.registry.members, member_of(a));
    cr_expect_eq(fixture.registry.counts.joined, 1);
}

Test(server_session, connect_and_info_may_arrive_together)
{
    struct server *a = server_dials("a");

    says(a, "%s%sRS+ $G orders.*\r\n", connect_line("a", "shop"), info_line("a", "shop", ""));
    cr_expect_str_eq(hears(a), text_of("%s" SUBSCRIPTIONS, daemon_info("shop")));
    cr_expect_eq(member_subject_count(member_of(a)), 1);
}

static void run_conversation(struct server *a, size_t cut)
{
    const char *text =
        text_of("%s%sPING\r\nRS+ $G orders.*\r\nRS+ $G jobs workers 3\r\nRS- $G orders.*\r\n"
                "RMSG $SYS $SYS.SERVER.a.STATSZ 59\r\n"
                "{\"server\":{\"id\":\"a\"},\"statsz\":{\"connections\":7,\"mem\":1024}}\r\n"
                "RMSG $SYS $SYS.SERVER.a.SHUTDOWN 2\r\n{}\r\n",
                connect_line("a", "shop"), info_line("a", "shop", ""));

    if (cut > 0 && cut < strlen(text))
        says_bytes(a, bytes_of(text, cut));
    says_bytes(a, bytes_after(bytes_of_str(text), cut < strlen(text) ? cut : 0));
    cr_assert(!is_closed(a));
    cr_expect_str_eq(hears(a), text_of("%s" SUBSCRIPTIONS "PONG\r\n", daemon_info("shop")));
    cr_expect_eq(member_subject_count(member_of(a)), 1);
    cr_expect_eq(member_of(a)->load.connections, 7);
    cr_expect_eq(member_of(a)->load.mem_bytes, 1024);
    cr_expect(member_of(a)->is_shutting_down);
}

Test(server_session, input_may_be_split_anywhere)
{
    for (size_t cut = 0; cut < 900; cut++) {
        struct server *a = server_dials("a");

        run_conversation(a, cut);
        server_leaves(a);
        fixture.events[0] = '\0';
    }
}

Test(server_session, input_may_arrive_byte_by_byte)
{
    fixture.byte_by_byte = true;
    run_conversation(server_dials("a"), 0);
}

Test(server_session, slow_handshake_is_closed)
{
    struct server *a = server_dials("a");
    struct server *b = server_dials("b");

    says(b, "%s", connect_line("b", "shop"));
    pass(1.9);
    cr_expect(!is_closed(a) && !is_closed(b));
    pass(0.2);
    cr_expect(is_closed(a) && is_closed(b));
    cr_expect_str_eq(hears(a), "-ERR 'Authentication Timeout'\r\n");
}

/* ---- PING and timeouts ---- */

Test(server_session, silent_server_is_closed_after_two_pings)
{
    struct server *a = server_registers("a");

    a->is_silent = true;
    pass(2.9);
    cr_expect_str_eq(hears(a), "");
    pass(0.2);
    cr_expect_str_eq(hears(a), "PING\r\n");
    cr_expect_eq(a->woken, 1);
    pass(3);
    cr_expect_eq(count_of(hears(a), "PING\r\n"), 1);
    pass(2.8);
    cr_expect(!is_closed(a));
    pass(0.2);
    cr_expect(is_closed(a));
    cr_expect_str_eq(hears(a), "-ERR 'Stale Connection'\r\n");
    cr_expect_eq(a->session->reason, DEPARTURE_SILENT);
}

Test(server_session, active_server_receives_no_ping)
{
    struct server *a = server_registers("a");

    for (int i = 0; i < 10; i++) {
        pass(2);
        says(a, "RS+ $G foo\r\n");
    }
    cr_expect_eq(count_of(hears(a), "PING\r\n"), 0);
}

Test(server_session, pong_keeps_the_connection_open)
{
    struct server *a = server_registers("a");

    pass(600);
    cr_expect(!is_closed(a));
}

Test(server_session, suspension_restarts_all_deadlines)
{
    struct server *a = server_registers("a");
    struct server *b = server_dials("b");

    a->is_silent = true;
    pass(7); /* two PINGs are unanswered */
    b = b->session->is_closing ? server_dials("c") : b;
    sleep_through(100);
    cr_expect(!is_closed(a));
    cr_expect(!is_closed(b));
    pass(3.1);
    cr_expect(!is_closed(a));
    cr_expect(is_closed(b), "the handshake had a new deadline, which has passed");
    pass(6.1);
    cr_expect(is_closed(a));
}

/* ---- updates of the server itself ---- */

Test(server_session, pattern_with_too_many_tokens_is_ignored)
{
    struct server *a = server_registers("a");
    char pattern[2 * (SUBJECTS_TOKENS_MAX + 1)];

    for (size_t i = 0; i < sizeof pattern; i += 2)
        memcpy(pattern + i, "*.", 2);
    says(a, "RS+ $G %.*s\r\n", 2 * SUBJECTS_TOKENS_MAX + 1, pattern);
    cr_expect_eq(member_subject_count(member_of(a)), 0);
    says(a, "RS+ $G %.*s\r\n", 2 * SUBJECTS_TOKENS_MAX - 1, pattern);
    cr_expect_eq(member_subject_count(member_of(a)), 1);
    cr_expect(!is_closed(a));
}

Test(server_session, end_of_lame_duck_mode_ends_draining)
{
    struct server *a = server_registers("a");

    registry_drain(&fixture.registry, member_of(a));
    says(a, "%s", info_line("a", "shop", ",\"ldm\":true"));
    cr_expect_eq(member_state(&fixture.registry, member_of(a)), MEMBER_DRAINING);
    says(a, "%s", info_line("a", "shop", "")); /* as requested by another daemon */
    cr_expect_eq(member_state(&fixture.registry, member_of(a)), MEMBER_UP);
}

Test(server_session, further_info_updates_the_member)
{
    struct server *a = server_registers("a");

    says(a, "%s", info_line("a", "shop", ",\"zone\":\"west\""));
    cr_expect_str_eq(member_of(a)->zone, "west");
    says(a, "%s", info_line("a", "shop", ",\"ldm\":true"));
    cr_expect_eq(member_state(&fixture.registry, member_of(a)), MEMBER_DRAINING);
    says(a, "%s", info_line("a", "shop", ""));
    cr_expect_eq(member_state(&fixture.registry, member_of(a)), MEMBER_UP);
}

Test(server_session, info_about_another_server_is_ignored)
{
    struct server *a = server_registers("a");

    says(a, "%s", info_line("b", "shop", ",\"ldm\":true"));
    says(a, "INFO {}\r\n");
    cr_expect(!is_closed(a));
    cr_expect_eq(member_state(&fixture.registry, member_of(a)), MEMBER_UP);
    cr_expect_eq(fixture.registry.member_count, 1);
}

/* ---- messages ---- */

static const char *statsz(const char *id, int connections)
{
    return text_of("{\"server\":{\"id\":\"%s\"},\"statsz\":{\"connections\":%d}}", id, connections);
}

static void sends_message(struct server *server, const char *account, const char *subject,
                          const char *payload)
{
    says(server, "RMSG %s %s %zu\r\n%s\r\n", account, subject, strlen(payload), payload);
}

Test(server_session, load_is_read_from_events_and_replies)
{
    struct server *a = server_registers("a");

    sends_message(a, "$SYS", "$SYS.SERVER.a.STATSZ", statsz("a", 1));
    cr_expect_eq(member_of(a)->load.connections, 1);
    member_of(a)->sent_clients = 5;
    sends_message(a, "$SYS", text_of("$SYS._INBOX.%s.load", fixture.registry.server_id),
                  statsz("a", 2));
    cr_expect_eq(member_of(a)->load.connections, 2);
    cr_expect_eq(member_of(a)->sent_clients, 0);
    cr_expect_eq(fixture.registry.counts.loads, 2);
}

Test(server_session, system_account_is_configurable)
{
    struct server *a;

    fixture.options.system_account = "OPS";
    a = server_dials("a");
    says(a, "%s%s", connect_line("a", "shop"), info_line("a", "shop", ""));
    cr_expect_eq(count_of(hears(a), "RS+ OPS $SYS."), 3);
    sends_message(a, "$SYS", "$SYS.SERVER.a.STATSZ", statsz("a", 1));
    cr_expect_eq(fixture.registry.counts.loads, 0);
    sends_message(a, "OPS", "$SYS.SERVER.a.STATSZ", statsz("a", 1));
    cr_expect_eq(fixture.registry.counts.loads, 1);
}

Test(server_session, load_report_may_have_headers)
{
    struct server *a = server_registers("a");
    const char *json = statsz("a", 3);

    says(a, "HMSG $SYS $SYS.SERVER.a.STATSZ 12 %zu\r\nNATS/1.0\r\n\r\n%s\r\n", 12 + strlen(json),
         json);
    cr_expect_eq(member_of(a)->load.connections, 3);
}

Test(server_session, reports_about_other_servers_are_ignored)
{
    struct server *a = server_registers("a");
    struct server *b = server_registers("b");

    sends_message(a, "$SYS", "$SYS.SERVER.b.STATSZ", statsz("b", 1));
    sends_message(a, "$SYS", "$SYS.SERVER.a.STATSZ", statsz("b", 1));
    sends_message(a, "$SYS", "$SYS.SERVER.b.STATSZ", statsz("a", 1));
    sends_message(a, "$SYS", "$SYS.SERVER.ab.STATSZ", statsz("a", 1));
    sends_message(a, "$G", "$SYS.SERVER.a.STATSZ", statsz("a", 1));
    sends_message(a, "$SYS", "$SYS._INBOX.other.load", statsz("a", 1));
    sends_message(a, "$SYS", "$SYS.SERVER.b.SHUTDOWN", "{}");
    sends_message(a, "$G", "$SYS.SERVER.a.SHUTDOWN", "{}");
    cr_expect_eq(member_of(a)->load.at_wall_ns, 0);
    cr_expect_eq(member_of(b)->load.at_wall_ns, 0);
    cr_expect(!member_of(a)->is_shutting_down && !member_of(b)->is_shutting_down);
    cr_expect(!is_closed(a));
}

Test(server_session, other_messages_are_ignored)
{
    struct server *a = server_registers("a");

    sends_message(a, "$G", "orders.paid", "hi");
    says(a, "RMSG $G orders.paid + reply q1 q2 2\r\nhi\r\nLS+ x $G foo\r\nA- acc\r\n+OK\r\n");
    cr_expect(!is_closed(a));
    cr_expect_str_eq(hears(a), "");
}

Test(server_session, too_large_message_closes_the_connection)
{
    struct server *a = server_registers("a");

    says(a, "RMSG $G orders.paid 67108865\r\n");
    cr_expect(is_closed(a));
}

Test(server_session, error_closes_the_connection)
{
    struct server *a = server_registers("a");

    says(a, "-ERR 'Server Shutdown'\r\nRS+ $G foo\r\n");
    cr_expect(is_closed(a));
    cr_expect_eq(member_subject_count(member_of(a)), 0);
}

/* ---- interest ---- */

Test(server_session, system_interest_is_ignored)
{
    struct server *a = server_registers("a");

    says(a, "RS+ $SYS $SYS.REQ.SERVER.PING\r\nRS+ $SYS foo\r\nRS+ SYS $SYS.REQ.USER.INFO\r\n");
    cr_expect_eq(member_subject_count(member_of(a)), 0);
    cr_expect_eq(fixture.registry.counts.interest, 0);
    cr_expect_str_eq(strstr(new_events(), "subject") == NULL ? "" : "told", "");
}

Test(server_session, interest_beyond_max_subjects_is_ignored)
{
    struct server *a = server_registers("a");

    fixture.options.max_subjects = 2;
    says(a, "RS+ $G one\r\nRS+ $G two q 1\r\nRS+ $G three\r\nRS+ $G two q 5\r\n");
    cr_expect_eq(member_subject_count(member_of(a)), 2);
    cr_expect_eq(fixture.registry.counts.interest, 4);
    cr_expect_eq(fixture.registry.counts.interest_over, 1);
    says(a, "RS- $G one\r\nRS+ $G three\r\n");
    cr_expect_eq(member_subject_count(member_of(a)), 2);
    cr_expect(!is_closed(a));
}

Test(server_session, invalid_subjects_are_ignored)
{
    struct server *a = server_registers("a");

    says(a, "RS+ $G a..b\r\nRS+ $G a.>.b\r\nRS+ $G .\r\nRS+ $G %05000d\r\nRS- $G a..b\r\n", 0);
    cr_expect_eq(member_subject_count(member_of(a)), 0);
    cr_expect_eq(fixture.registry.counts.interest_over, 4);
    cr_expect(!is_closed(a));
}

/* ---- limits of unsent output ---- */

Test(server_session, slow_server_is_closed)
{
    struct server *a = server_registers("a");
    static char long_info[30100];
    size_t told = 0;

    snprintf(long_info, sizeof long_info, ",\"connect_urls\":[\"%030000d\"]", 0);
    for (size_t i = 0; i < SERVER_SESSION_OUT_MAX / 30000 + 1 && !is_closed(a); i++) {
        told = a->session->out.len;
        server_leaves(server_registers_with("b", "shop", long_info));
    }
    cr_expect(is_closed(a));
    cr_expect_eq(a->session->status, STATUS_SLOW_PENDING);
    cr_expect_eq(a->session->out.len, told, "nothing was added after closing");
    cr_expect_gt(told, SERVER_SESSION_OUT_MAX - 32768);
}

Test(server_session, unregistered_server_may_have_little_unsent_output)
{
    struct server *a = server_dials("a");
    char pings[60000];

    for (size_t i = 0; i < 10000; i++)
        memcpy(pings + 6 * i, "PING\r\n", 6);
    says_bytes(a, bytes_of(pings, sizeof pings));
    cr_expect(is_closed(a));
    cr_expect_leq(a->session->out.len, SERVER_SESSION_GREETING_MAX);
}
