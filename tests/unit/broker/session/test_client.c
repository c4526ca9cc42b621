#include "node/broker/client/client.h"
#include "node/broker/session/client_session.h"
#include "node/broker/session/turn.h"

#include "tests/unit/broker/fixture.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* Edge cases of the client protocol. tests/integration/protocol covers complete conversations over sockets. */

#define QUIET "{\"verbose\":false,\"pedantic\":false}"

static void open_one_shard(void)
{
    fixture_open(1);
}

static void open_one_shard_byte_by_byte(void)
{
    fixture_open(1);
    fixture.pieces = BYTE_BY_BYTE;
}

TestSuite(client, .init = open_one_shard, .fini = fixture_close);
TestSuite(client_byte_by_byte, .init = open_one_shard_byte_by_byte, .fini = fixture_close);

static struct client *connect_client(void)
{
    struct client *c = join_saying(0, NULL);

    heard(c);
    return c;
}

static bool is_open(struct client *c)
{
    return !peer_is_closing(&c->peer);
}

/* ---- INFO and CONNECT ---- */

Test(client, receives_only_info_at_first)
{
    const char *info = heard(join_saying(0, NULL));

    cr_expect_eq(strncmp(info, "INFO {", 6), 0);
    cr_expect_eq(count_of(info, "\r\n"), 1);
    cr_expect_eq(count_of(info, "\"client_id\":1,"), 1);
    cr_expect_eq(count_of(info, "\"client_ip\":\"192.0.2.7\""), 1);
    cr_expect_eq(count_of(info, "\"max_payload\":1048576"), 1);
    cr_expect_eq(count_of(info, "\"headers\":true"), 1);
}

Test(client, info_with_the_account_follows_the_first_pong_after_connect)
{
    struct client *c = connect_client();
    const char *info;

    say(c, "PING\r\nCONNECT {\"verbose\":false,\"protocol\":1}\r\n");
    cr_expect_str_eq(heard(c), "PONG\r\n");
    say(c, "PING\r\nPING\r\n");
    info = heard(c);
    cr_expect_eq(strncmp(info, "PONG\r\nINFO {\"server_id\":", 24), 0, "%s", info);
    cr_expect_eq(count_of(info, "\"client_id\":1,"), 1);
    cr_expect_eq(count_of(info, "\"connect_info\":true,\"remote_account\":\"$G\"} \r\nPONG\r\n"), 1,
                 "%s", info);
    say(c, "CONNECT {\"verbose\":false,\"protocol\":1}\r\nPING\r\n");
    cr_expect_str_eq(heard(c), "PONG\r\n");
}

Test(client, client_with_protocol_0_gets_one_info)
{
    struct client *c = connect_client();

    say(c, "CONNECT {\"verbose\":false,\"protocol\":0}\r\nPING\r\nPING\r\n");
    cr_expect_str_eq(heard(c), "PONG\r\nPONG\r\n");
}

Test(client, defaults_are_verbose_pedantic_and_echo)
{
    struct client *c = connect_client();

    say(c, "SUB foo 1\r\nPUB foo 2\r\nhi\r\nPUB foo.* 0\r\n\r\nPING\r\n");
    cr_expect_str_eq(heard(c), "+OK\r\n+OK\r\nMSG foo 1 2\r\nhi\r\n"
                               "-ERR 'Invalid Publish Subject'\r\n+OK\r\nPONG\r\n");
}

Test(client, empty_connect_keeps_the_defaults)
{
    struct client *c = connect_client();

    say(c, "CONNECT {}\r\nSUB foo 1\r\n");
    cr_expect_str_eq(heard(c), "+OK\r\n+OK\r\n");
    cr_expect(c->connect.echo && c->connect.pedantic && c->connect.verbose);
    cr_expect_not(c->peer.headers || c->connect.no_responders);
}

Test(client, second_connect_changes_only_its_options)
{
    struct client *c = connect_client();

    say(c, "CONNECT " QUIET "\r\nSUB foo 1\r\nCONNECT {\"verbose\":true}\r\nPING\r\n");
    cr_expect_str_eq(heard(c), "+OK\r\nPONG\r\n");
    cr_expect_not(c->connect.pedantic);
}

Test(client, second_connect_can_enable_headers)
{
    struct client *c = join_saying(0, QUIET);
    struct client *from = join(0);

    heard(c);
    say(c, "SUB foo 1\r\n");
    say(from, "HPUB foo 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
    cr_expect_str_eq(heard(c), "MSG foo 1 2\r\nhi\r\n");
    say(c, "CONNECT {\"headers\":true}\r\n");
    say(from, "HPUB foo 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
    cr_expect_str_eq(heard(c), "HMSG foo 1 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
}

/* Sends <said> on a new connection. Returns what the node sends before closing it, or NULL if it stays open. */
static const char *reply_before_close(const char *said)
{
    struct client *c = join_saying(0, "{\"verbose\":false,\"headers\":true}");
    const char *reply;

    heard(c);
    say(c, said);
    reply = peer_is_closing(&c->peer) ? heard(c) : NULL;
    leave(c);
    return reply;
}

Test(client, invalid_connect_is_rejected)
{
    cr_expect_str_eq(reply_before_close("CONNECT {\r\n"), "");
    cr_expect_str_eq(reply_before_close("CONNECT {\"verbose\":1}\r\n"), "");
    cr_expect_str_eq(reply_before_close("CONNECT {\"protocol\":2}\r\n"),
                     "-ERR 'invalid client protocol'\r\n");
    cr_expect_str_eq(reply_before_close("CONNECT {\"protocol\":-1}\r\n"),
                     "-ERR 'invalid client protocol'\r\n");
    cr_expect_str_eq(reply_before_close("CONNECT {\"headers\":false,\"no_responders\":true}\r\n"),
                     "-ERR 'no responders requires headers support'\r\n");
}

Test(client, connect_cannot_choose_an_account)
{
    cr_expect_str_eq(reply_before_close("CONNECT {\"account\":\"X\"}\r\n"),
                     "-ERR 'Authorization Violation'\r\n");
    cr_expect_str_eq(reply_before_close("CONNECT {\"new_account\":true}\r\n"),
                     "-ERR 'Authorization Violation'\r\n");
    cr_expect_null(reply_before_close("CONNECT {\"account\":\"\"}\r\n"));
}

Test(client, changed_info_is_sent_after_the_first_pong)
{
    struct client *early = join_saying(0, "{\"verbose\":false,\"protocol\":1}");
    struct client *late = join_saying(0, "{\"verbose\":false,\"protocol\":1}");
    struct client *old = join_saying(0, "{\"verbose\":false}");
    const char *reply;

    heard(early);
    heard(late);
    heard(old);
    say(early, "PING\r\n");
    say(old, "PING\r\n");
    heard(early);
    heard(old);
    fixture.options.max_payload = 1000;
    turn_set_options(fixture.shards[0], &fixture.options);
    cr_expect_eq(count_of(heard(early), "\"max_payload\":1000"), 1);
    cr_expect_str_eq(heard(old), "", "protocol 0");
    cr_expect_str_eq(heard(late), "", "no PONG was sent yet");
    say(late, "PING\r\n");
    reply = heard(late);
    cr_expect_eq(strncmp(reply, "PONG\r\nINFO {", 12), 0);
    say(late, "PING\r\n");
    cr_expect_str_eq(heard(late), "PONG\r\n");
}

/* ---- verbose ---- */

Test(client, verbose_ok_precedes_the_messages)
{
    struct client *c = join_saying(0, "{\"verbose\":true,\"headers\":true,\"pedantic\":false}");

    heard(c);
    say(c, "SUB foo 1\r\nPUB foo 1\r\nx\r\nPUB foo 1\r\ny\r\nHPUB foo 12 12\r\n"
           "NATS/1.0\r\n\r\n\r\nUNSUB 1\r\nPING\r\nPONG\r\n");
    cr_expect_str_eq(heard(c), "+OK\r\n+OK\r\nMSG foo 1 1\r\nx\r\n+OK\r\nMSG foo 1 1\r\ny\r\n"
                               "+OK\r\nHMSG foo 1 12 12\r\nNATS/1.0\r\n\r\n\r\n+OK\r\nPONG\r\n");
}

Test(client, verbose_sends_no_ok_for_rejected_operations)
{
    struct client *c = connect_client();

    say(c, "SUB a..b 1\r\nPUB $GR.x 0\r\n\r\nSUB foo 1\r\nSUB bar 1\r\nUNSUB 77\r\n");
    cr_expect_str_eq(heard(c), "-ERR 'Invalid Subject'\r\n"
                               "-ERR 'Permissions Violation for Publish to \"$GR.x\"'\r\n"
                               "+OK\r\n+OK\r\n+OK\r\n");
}

/* ---- subscriptions ---- */

Test(client, sub_with_a_used_sid_is_ignored)
{
    struct client *c = join(0);

    say(c, "SUB foo 1\r\nSUB bar 1\r\nPUB bar 0\r\n\r\nPUB foo 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "MSG foo 1 0\r\n\r\n");
}

Test(client, sids_are_separate_for_each_client)
{
    struct client *a = join(0);
    struct client *b = join(0);

    say(a, "SUB foo x-1\r\n");
    say(b, "SUB foo x-1\r\n");
    say(b, "UNSUB x-1\r\nPUB foo 0\r\n\r\n");
    cr_expect_str_eq(heard(a), "MSG foo x-1 0\r\n\r\n");
    cr_expect_str_eq(heard(b), "");
}

Test(client, unsub_applies_immediately_or_after_a_maximum)
{
    struct client *c = join(0);

    say(c, "SUB foo 1\r\nPUB foo 0\r\n\r\nPUB foo 0\r\n\r\n");
    say(c, "UNSUB 1 2\r\nPUB foo 0\r\n\r\n");
    cr_expect_eq(count_of(heard(c), "MSG"), 2, "earlier deliveries count");
    say(c, "SUB foo 2\r\nUNSUB 2 5\r\nUNSUB 2 1\r\nPUB foo 0\r\n\r\nPUB foo 0\r\n\r\n");
    cr_expect_eq(count_of(heard(c), "MSG foo 2"), 1, "a later maximum replaces the first");
    say(c, "SUB foo 3\r\nUNSUB 3 5\r\nUNSUB 3\r\nPUB foo 0\r\n\r\n");
    say(c, "SUB foo 4\r\nUNSUB 4 0\r\nPUB foo 0\r\n\r\n");
    say(c, "SUB foo 5\r\nUNSUB 5 -1\r\nPUB foo 0\r\n\r\n");
    say(c, "SUB foo 6\r\nUNSUB 6 many\r\nPUB foo 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "");
    cr_expect_eq(client_subscription_count(c), 0);
}

Test(client, max_subscriptions_is_enforced)
{
    struct client *c = join_saying(0, "{\"verbose\":true}");

    fixture.options.max_subscriptions = 2;
    heard(c);
    say(c, "SUB a 1\r\nSUB b 2\r\nSUB c 3\r\nUNSUB 1\r\nSUB c 3\r\n");
    cr_expect_str_eq(heard(c), "+OK\r\n+OK\r\n-ERR 'maximum subscriptions exceeded'\r\n"
                               "+OK\r\n+OK\r\n");
    cr_expect(is_open(c));
}

Test(client, max_sub_tokens_is_enforced)
{
    struct client *c = join(0);

    fixture.options.max_sub_tokens = 3;
    say(c, "SUB a.b.c 1\r\nSUB a.b.c.d 2\r\n");
    cr_expect_str_eq(heard(c), "-ERR 'Permissions Violation for Subscription to \"a.b.c.d\", "
                               "too many tokens'\r\n");
    cr_expect_eq(client_subscription_count(c), 1);
}

Test(client, reserved_queue_group_is_denied)
{
    struct client *c = join_saying(0, "{\"verbose\":true}");

    heard(c);
    say(c, "SUB foo _sys_ 1\r\nSUB foo _sys 1\r\n");
    cr_expect_str_eq(heard(c), "-ERR 'Permissions Violation for Subscription to \"foo\" "
                               "using queue \"_sys_\"'\r\n+OK\r\n");
    say(c, "SUB foo _sys_.WEB 2\r\nSUB foo _sys_WEB 2\r\n");
    cr_expect_str_eq(heard(c), "-ERR 'Permissions Violation for Subscription to \"foo\" "
                               "using queue \"_sys_.WEB\"'\r\n+OK\r\n");
}

Test(client, disconnect_removes_subscriptions)
{
    struct client *a = join(0);

    say(a, "SUB foo 1\r\nSUB foo.* 2\r\nSUB > workers 3\r\n");
    cr_expect_eq(fixture.broker.global.interest.entry_count, 3);
    leave(a);
    cr_expect_eq(fixture.broker.global.interest.entry_count, 0);
}

/* ---- reserved subjects ---- */

Test(client, reserved_subjects_and_replies_are_denied)
{
    struct client *c = join(0);

    say(c, "SUB > 1\r\n");
    say(c, "PUB _GR_.x 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "-ERR 'Permissions Violation for Publish to \"_GR_.x\"'\r\n");
    say(c, "PUB foo _R_.x 0\r\n\r\nPUB foo _GR_.x 0\r\n\r\nPUB foo $GR.x 0\r\n\r\n"
           "PUB foo $JS.ACK.x 0\r\n\r\n");
    cr_expect_str_eq(heard(c),
                     "-ERR 'Permissions Violation for Publish with Reply of \"_R_.x\"'\r\n"
                     "-ERR 'Permissions Violation for Publish with Reply of \"_GR_.x\"'\r\n"
                     "-ERR 'Permissions Violation for Publish with Reply of \"$GR.x\"'\r\n"
                     "-ERR 'Permissions Violation for Publish with Reply of \"$JS.ACK.x\"'\r\n");
    say(c, "PUB _R_.x 0\r\n\r\nPUB _GR_ 0\r\n\r\nPUB $SYS.x _INBOX.1 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "MSG _R_.x 1 0\r\n\r\nMSG _GR_ 1 0\r\n\r\n"
                               "MSG $SYS.x 1 _INBOX.1 0\r\n\r\n");
    cr_expect(is_open(c));
}

Test(client, pedantic_reports_invalid_subjects_but_delivers)
{
    struct client *c = join_saying(0, "{\"verbose\":false,\"pedantic\":true}");

    heard(c);
    say(c, "SUB foo.> 1\r\nPUB foo.* 0\r\n\r\nPUB foo..x 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "-ERR 'Invalid Publish Subject'\r\nMSG foo.* 1 0\r\n\r\n"
                               "-ERR 'Invalid Publish Subject'\r\n");
}

/* ---- no responders ---- */

#define NO_RESPONDERS "{\"verbose\":false,\"headers\":true,\"no_responders\":true}"
#define STATUS_503(reply, sid) "HMSG " reply " " sid " 16 16\r\nNATS/1.0 503\r\n\r\n\r\n"

static struct client *join_with(const char *connect)
{
    struct client *c = join_saying(0, connect);

    heard(c);
    return c;
}

Test(client, request_without_responders_gets_503)
{
    struct client *c = join_with(NO_RESPONDERS);

    say(c, "SUB in.* 7\r\nPUB foo in.1 2\r\nhi\r\nPUB foo in.2 2\r\nhi\r\n");
    cr_expect_str_eq(heard(c), STATUS_503("in.1", "7") STATUS_503("in.2", "7"));
    say(c, "PUB  foo  in.3 02\r\nhi\r\nHPUB foo in.4 12 12\r\nNATS/1.0\r\n\r\n\r\n");
    cr_expect_str_eq(heard(c), STATUS_503("in.3", "7") STATUS_503("in.4", "7"));
}

Test(client, no_503_without_option_or_reply_or_own_inbox)
{
    struct client *c = join_with("{\"verbose\":false,\"headers\":true}");
    struct client *d = join_with(NO_RESPONDERS);

    say(c, "SUB in.* 7\r\nPUB foo in.1 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "", "no_responders is off");
    say(d, "PUB foo in.1 0\r\n\r\n");
    cr_expect_str_eq(heard(d), "", "only another client subscribes to the reply subject");
    cr_expect_str_eq(heard(c), "");
    say(d, "SUB in.* workers 7\r\nPUB foo in.1 0\r\n\r\nPUB foo 0\r\n\r\n");
    cr_expect_str_eq(heard(d), "", "a queue subscription does not count as an inbox");
}

Test(client, no_503_if_there_is_a_subscriber)
{
    struct client *c = join_with(NO_RESPONDERS);
    struct client *other = join(0);

    say(c, "SUB in.* 7\r\n");
    say(other, "SUB foo workers 1\r\nSUB bar 2\r\n");
    say(c, "PUB foo in.1 0\r\n\r\nPUB bar in.1 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "");
    leave(other);
    say(c, "PUB foo in.1 0\r\n\r\n");
    cr_expect_str_eq(heard(c), STATUS_503("in.1", "7"));
}

Test(client, suppressed_echo_does_not_count_as_responder)
{
    struct client *c = join_with("{\"verbose\":false,\"headers\":true,\"no_responders\":true,"
                                 "\"echo\":false}");

    say(c, "SUB in.* 7\r\nSUB foo 1\r\nSUB foo workers 2\r\nPUB foo in.1 0\r\n\r\n"
           "PUB foo in.2 0\r\n\r\n");
    cr_expect_str_eq(heard(c), STATUS_503("in.1", "7") STATUS_503("in.2", "7"));
}

Test(client, status_503_does_not_count_towards_a_maximum)
{
    struct client *c = join_with(NO_RESPONDERS);

    say(c, "SUB in.1 7\r\nUNSUB 7 1\r\nPUB foo in.1 0\r\n\r\nPUB foo in.1 0\r\n\r\n");
    cr_expect_str_eq(heard(c), STATUS_503("in.1", "7") STATUS_503("in.1", "7"));
    say(c, "PUB in.1 0\r\n\r\nPUB in.1 0\r\n\r\n");
    cr_expect_str_eq(heard(c), "MSG in.1 7 0\r\n\r\n");
}

/* ---- protocol errors ---- */

Test(client, errors_that_send_err_and_close)
{
    cr_expect_str_eq(reply_before_close("WHAT\r\n"), "-ERR 'Unknown Protocol Operation'\r\n");
    cr_expect_str_eq(reply_before_close("\r\n"), "-ERR 'Unknown Protocol Operation'\r\n");
    cr_expect_str_eq(reply_before_close("PUB foo 2\r\nhi!\r\n"),
                     "-ERR 'Unknown Protocol Operation'\r\n");
    cr_expect_str_eq(reply_before_close("MSG foo 1 0\r\n\r\n"),
                     "-ERR 'Unknown Protocol Operation'\r\n");
    cr_expect_str_eq(reply_before_close("PUB foo 1048577\r\n"),
                     "-ERR 'Maximum Payload Violation'\r\n");
    cr_expect_str_eq(reply_before_close(text_of("SUB %s 1\r\n", large('x', 4096))),
                     "-ERR 'maximum control line exceeded'\r\n");
}

Test(client, errors_that_close_without_err)
{
    cr_expect_str_eq(reply_before_close("PUB foo\r\n"), "");
    cr_expect_str_eq(reply_before_close("PUB foo -1\r\n"), "");
    cr_expect_str_eq(reply_before_close("SUB foo\r\n"), "");
    cr_expect_str_eq(reply_before_close("UNSUB\t 1 2 3\r\n"), "");
    cr_expect_str_eq(reply_before_close("HPUB foo 5 4\r\nabcd\r\n"), "");
    cr_expect_str_eq(reply_before_close("-ERR 'you'\r\n"), "");
}

Test(client, hpub_without_headers_option_closes_without_err)
{
    struct client *c = join_saying(0, QUIET);

    heard(c);
    say(c, "HPUB foo 12 12\r\nNATS/1.0\r\n\r\n\r\n");
    cr_expect(peer_is_closing(&c->peer));
    cr_expect_eq(c->peer.status, STATUS_HEADERS_NOT_NEGOTIATED);
    cr_expect_str_eq(heard(c), "");
}

Test(client, harmless_operations_are_ignored)
{
    cr_expect_null(reply_before_close("+OK\r\nINFO {}\r\nPONG\r\npInG\r\n"));
}

Test(client, input_after_an_error_is_ignored)
{
    struct client *c = join(0);
    struct bytes in = bytes_of_str("PING\r\nWHAT\r\nPING\r\n");

    cr_expect_eq(turn_input(&c->peer, in, NULL, fixture.now_ns), 6);
    cr_expect_eq(turn_input(&c->peer, in, NULL, fixture.now_ns), 0);
    heard(c);
    say(c, "PING\r\n");
    cr_expect_str_eq(heard(c), "");
}

Test(client, first_reason_to_close_is_kept)
{
    struct client *c = join(0);

    peer_close(&c->peer, STATUS_STALE);
    peer_close(&c->peer, STATUS_SHUTDOWN);
    cr_expect_eq(c->peer.status, STATUS_STALE);
    cr_expect_str_eq(heard(c), "-ERR 'Stale Connection'\r\n");
}

Test(client, max_payload_is_exact)
{
    struct client *c = join(0);

    fixture.options.max_payload = 10;
    client_options_changed(&c->peer);
    heard(c);
    say(c, "SUB foo 1\r\nPUB foo 10\r\n0123456789\r\n");
    cr_expect_str_eq(heard(c), "MSG foo 1 10\r\n0123456789\r\n");
    say(c, "PUB foo 11\r\n");
    cr_expect_str_eq(heard(c), "-ERR 'Maximum Payload Violation'\r\n", "before the payload");
}

Test(client, long_reply_and_sid_are_delivered)
{
    struct client *c;
    size_t len = CONTROL_LINE_BYTES_MAX - 10;

    fixture.options.max_control_line = CONTROL_LINE_BYTES_MAX;
    c = join(0);
    sayf(c, "SUB foo 1\r\nPUB foo %s 2\r\nhi\r\n", large('r', len));
    cr_expect(is_text(heard(c), text_of("MSG foo 1 %s 2\r\nhi\r\n", large('r', len))));
    sayf(c, "SUB bar %s\r\nPUB bar 2\r\nhi\r\n", large('s', len));
    cr_expect(is_text(heard(c), text_of("MSG bar %s 2\r\nhi\r\n", large('s', len))));
}

/* ---- partial reads ---- */

Test(client_byte_by_byte, reading_byte_by_byte_changes_nothing)
{
    struct client *c = join_saying(0, NULL);

    heard(c);
    say(c, "CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true}\r\n"
           "SUB foo 1\r\nSUB in.> 2\r\nPUB foo 2\r\nhi\r\nPUB foo re  3\r\nhi!\r\n"
           "HPUB foo 12 14\r\nNATS/1.0\r\n\r\nho\r\nPUB bar in.1 0\r\n\r\nUNSUB 1 4\r\n"
           "PUB foo 0\r\n\r\nPUB foo 0\r\n\r\nPING\r\nSUB x..y 3\r\nWHAT");
    cr_expect_str_eq(heard(c), "MSG foo 1 2\r\nhi\r\nMSG foo 1 re 3\r\nhi!\r\n"
                               "HMSG foo 1 12 14\r\nNATS/1.0\r\n\r\nho\r\n"
                               "HMSG in.1 2 16 16\r\nNATS/1.0 503\r\n\r\n\r\n"
                               "MSG foo 1 0\r\n\r\nPONG\r\n-ERR 'Invalid Subject'\r\n"
                               "-ERR 'Unknown Protocol Operation'\r\n");
    cr_expect(peer_is_closing(&c->peer));
}

Test(client, need_returns_the_length_of_the_operation)
{
    struct client *c = join(0);

    cr_expect_eq(peer_need(&c->peer, bytes_of_str("PUB foo 10\r\n012")),
                 strlen("PUB foo 10\r\n0123456789\r\n"));
    cr_expect_eq(peer_need(&c->peer, bytes_of_str("PUB fo")), strlen("PUB fo") + 1);
}

Test(client, is_found_by_cid_until_it_disconnects)
{
    struct client *c = join(0);
    uint64_t cid = c->peer.cid;

    cr_expect_eq(shard_find(fixture.shards[0], cid), &c->peer);
    leave(c);
    cr_expect_null(shard_find(fixture.shards[0], cid));
}

Test(client, disconnected_client_is_not_written_to)
{
    struct client *c = join(0);

    say(c, "PING\r\n");
    leave(c);
    cr_expect_null(flows_next(&fixture.shards[0]->ready));
}
