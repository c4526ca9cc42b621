/* PUBLISH, transactions and logins of Redis clients. login/test_limits_table.c has their limits. */
#include "node/broker/session/turn.h"
#include "node/broker/shard/lost.h"
#include "tests/unit/broker/auth_cases.h"

#include <criterion/criterion.h>

#define PUBLISH(len, payload) "*3\r\n$7\r\nPUBLISH\r\n$1\r\na\r\n$" #len "\r\n" payload "\r\n"
#define MESSAGE(payload) ">3\r\n$7\r\nmessage\r\n$1\r\na\r\n$1\r\n" payload "\r\n"
#define WRONGPASS "-WRONGPASS invalid username-password pair or user is disabled.\r\n"
#define NOAUTH "-NOAUTH Authentication required.\r\n"
#define EXECABORT "-EXECABORT Transaction discarded because of previous errors.\r\n"
#define USERS(more)                                                                                \
    "authorization { users: [ {user: u, password: x, " more "}, {user: v, password: x} ] }\n"

static void open_node(void)
{
    fixture_open(2);
}

TestSuite(redis_session, .init = open_node, .fini = fixture_close);

static struct client *join_redis(void)
{
    struct client *c;

    fixture.port_kind = PORT_REDIS;
    c = join_saying(0, NULL);
    fixture.port_kind = PORT_NATS;
    return c;
}

static const char *ask(struct client *c, const char *text)
{
    say(c, text);
    return heard(c);
}

Test(redis_session, publish_reaches_nats_clients_in_any_form_and_segmentation)
{
    struct client *to = join(1);
    struct client *c = join_redis();

    say(to, "SUB a 1\r\nSUB a.~2A 2\r\n");
    for (int i = 0; i < 2; i++, fixture.pieces = BYTE_BY_BYTE) {
        cr_assert_str_eq(
            ask(c, PUBLISH(1, "1") "publish a 2\nPUBLISH b x\nSPUBLISH a.* 3\n"
                                   "*3\r\n$7\r\nPUBLISH\r\n$1\r\na\r\n$1\r\n4??" PUBLISH(0, "")),
            ":1\r\n:1\r\n:0\r\n:1\r\n:1\r\n:1\r\n");
        cr_assert_str_eq(heard(to), "MSG a 1 1\r\n1\r\nMSG a 1 1\r\n2\r\nMSG a.~2A 2 1\r\n3\r\n"
                                    "MSG a 1 1\r\n4\r\nMSG a 1 0\r\n\r\n");
    }
}

Test(redis_session, refused_messages_get_their_errors_in_order)
{
    fixture.options.max_payload = 4;
    configure(USERS(
        "permissions { publish: a }, limits { max_messages_per_second: 2, over_limit: drop }"));
    cr_assert_str_eq(
        ask(join_redis(), "AUTH u x\nPUBLISH a 1\nPUBLISH b 2\nPUBLISH a 12345\nPUBLISH a 3\n"),
        "+OK\r\n:0\r\n-NOPERM No permissions to access a channel\r\n"
        "-ERR message is larger than max_payload (4 bytes)\r\n-ERR rate limit exceeded\r\n");
    cr_assert_eq(fixture.broker.losses.by_reason[LOSS_PUBLISH_DENIED], 1);
}

/* The waiting command is read again, but the skipped bytes before it are not. */
Test(redis_session, skipped_payload_never_becomes_a_command)
{
    struct client *c;

    fixture.options.max_payload = 4;
    configure(USERS("limits { max_messages_per_second: 1 }"));
    c = join_redis();
    ask(c, "AUTH u x\nPUBLISH a 1\n");
    sayf(c, "*3\r\n$7\r\nPUBLISH\r\n$1\r\na\r\n$5000\r\n%4993s", "");
    ask(c, "\nPING\r\n\r\nPUBLISH a 2\n");
    cr_assert(peer_is_waiting(&c->peer));
    pass(2);
    cr_assert_str_eq(heard(c), ":0\r\n");
}

Test(redis_session, transaction_publishes_only_at_exec)
{
    struct client *to = join(1);
    struct client *c = join_redis();

    say(to, "SUB a 1\r\n");
    for (int i = 0; i < 2; i++, fixture.pieces = BYTE_BY_BYTE) {
        cr_assert_str_eq(ask(c, "MULTI\n" PUBLISH(1, "1") "\n\nMULTI\nPING\n"),
                         "+OK\r\n+QUEUED\r\n-ERR MULTI calls can not be nested\r\n+QUEUED\r\n");
        cr_assert_str_eq(heard(to), "");
        cr_assert_str_eq(ask(c, "EXEC\nMULTI\nEXEC\nEXEC\n"),
                         "*2\r\n:1\r\n+PONG\r\n+OK\r\n*0\r\n-ERR EXEC without MULTI\r\n");
        cr_assert_str_eq(heard(to), "MSG a 1 1\r\n1\r\n");
    }
    cr_assert_str_eq(ask(c, "MULTI\nPUBLISH a 2\nDISCARD\nMULTI\nPUBLISH a 3\nRESET\nPING\n"),
                     "+OK\r\n+QUEUED\r\n+OK\r\n+OK\r\n+QUEUED\r\n+RESET\r\n+PONG\r\n");
    cr_assert_eq(
        count_of(ask(c, "MULTI\nPUBLISH a 4\nSUBSCRIBE a\nPUBLISH a 5\nEXEC\n"), EXECABORT), 1);
    cr_assert_str_eq(heard(to), "");
}

Test(redis_session, no_message_stands_within_the_answer_of_a_throttled_exec)
{
    struct client *c;
    uint64_t bytes;

    configure(USERS("limits { max_messages_per_second: 1 }"));
    c = join_redis();
    ask(c, "HELLO 3 AUTH u x\nSUBSCRIBE a\nMULTI\nPUBLISH a 1\nPUBLISH a 2\n");
    cr_assert_str_eq(ask(c, "EXEC\nPING\n"), MESSAGE("1"));
    bytes = c->subscription_bytes; /* with the answers so far */
    pass(2);
    cr_assert_str_eq(heard(c), MESSAGE("2") "*2\r\n:1\r\n:1\r\n+PONG\r\n");
    cr_assert_lt(c->subscription_bytes, bytes);
}

/* The runtime copies the rest of the input whenever a part is consumed: up to 8 MiB for each pause. */
Test(redis_session, throttled_exec_consumes_no_input_before_its_end)
{
    struct bytes in = bytes_of_str("PUBLISH a 1\nPUBLISH a 2\nEXEC\n");
    struct client *c;

    configure(USERS("limits { max_messages_per_second: 1 }"));
    c = join_redis();
    ask(c, "AUTH u x\nMULTI\n");
    cr_assert_eq(turn_input(&c->peer, in, NULL, fixture.now_ns), 0);
    cr_assert_eq(c->peer.in_msgs, 1);
    pass(2);
    cr_assert_eq(turn_input(&c->peer, in, NULL, fixture.now_ns), in.len);
    cr_assert_eq(c->peer.in_msgs, 2);
}

Test(redis_session, transaction_above_8_mib_fails)
{
    struct client *c = join_redis();
    const char *large = text_of("*3\r\n$7\r\nPUBLISH\r\n$1\r\na\r\n$1000000\r\n%1000000s\r\n", "");

    ask(c, "MULTI\n");
    for (int i = 0; i < 8; i++)
        cr_assert_str_eq(ask(c, large), "+QUEUED\r\n");
    cr_assert_str_eq(ask(c, large), "-ERR transaction is too large\r\n");
    cr_assert_str_eq(ask(c, "EXEC\nPING\n"), EXECABORT "+PONG\r\n");
    cr_assert_eq(c->peer.in_msgs, 0);
}

Test(redis_session, third_wrong_password_closes_the_connection)
{
    struct client *c;

    configure(USERS(""));
    c = join_redis();
    cr_assert_str_eq(ask(c, "AUTH u y\nPING\nAUTH x\nAUTH u y\nAUTH u x\n"),
                     WRONGPASS NOAUTH WRONGPASS WRONGPASS);
    cr_assert(peer_is_closing(&c->peer));
}

Test(redis_session, connection_keeps_its_user)
{
    struct client *c;

    configure(USERS(""));
    c = join_redis();
    cr_assert_str_eq(ask(c, "AUTH u x\nAUTH v x\nAUTH u y\nAUTH u x\nRESET\nPING\n"),
                     "+OK\r\n-ERR another user needs a new connection\r\n" WRONGPASS
                     "+OK\r\n+RESET\r\n+PONG\r\n");
    cr_assert_str_eq(login_user_name(&c->login), "u");
}

Test(redis_session, wrong_password_gives_a_guest_no_credentials)
{
    struct client *c;

    configure(USERS("") "no_auth_user: u");
    c = join_redis();
    cr_assert_str_eq(ask(c, "AUTH v y\nPING\n"), WRONGPASS "+PONG\r\n");
    configure(USERS(""));
    cr_assert(peer_is_closing(&c->peer));
}

Test(redis_session, reload_that_denies_a_subscription_closes_the_connection)
{
    struct client *c;

    configure(USERS(""));
    c = join_redis();
    ask(c, "AUTH u x\nSUBSCRIBE a\n");
    configure(USERS("permissions { subscribe: b }"));
    cr_assert_str_eq(heard(c), "");
    cr_assert(peer_is_closing(&c->peer));
}

Test(redis_session, unread_errors_before_a_login_are_limited)
{
    struct client *c;

    configure(USERS(""));
    c = join_redis();
    for (int i = 0; i < 2000 && !peer_is_closing(&c->peer); i++)
        say(c, "x\n");
    cr_assert(peer_is_closing(&c->peer));
}

Test(redis_session, unknown_command_is_logged_once)
{
    fixture_keep_log();
    say(join_redis(), "SET a b\nGET a\n");
    say(join_redis(), "set a b\n");
    cr_assert_eq(count_of(fixture_log(), "account.unsupported"), 2);
}

Test(redis_session, first_64_unknown_commands_of_an_account_are_all_logged)
{
    struct client *c = join_redis();

    for (unsigned i = 0; i < 70; i++) {
        fixture_keep_log(); /* all lines would not fit into one */
        say(c, text_of("x%u\nx%u\n", i, i));
        cr_assert_eq(count_of(fixture_log(), "account.unsupported"), i < 64 ? 1 : 0, "x%u", i);
    }
}

Test(redis_session, busy_subscriber_outlasts_write_deadline_and_then_pauses_no_publisher)
{
    for (unsigned shard = 0; shard < 2; shard++) {
        struct client *busy = join_redis();
        struct client *from = join(shard);

        ask(busy, "SUBSCRIBE a\n");
        fixture.options.max_pending = 2000000;
        for (int i = 0; i < 17; i++)
            say_large(from, "a", 'x', 100000);
        take(busy, 1000);
        fixture.keeps_holds = true;
        say_large(from, "a", 'x', 100000);
        cr_assert_gt(held_ms(&from->peer), 0);
        pass(25);
        cr_assert_not(peer_is_closing(&busy->peer));
        say_large(from, "a", 'x', 100000);
        cr_assert_eq(held_ms(&from->peer), 0);
        fixture.keeps_holds = false;
        leave(busy);
        leave(from);
    }
}

Test(redis_session, client_has_30_seconds_for_auth_while_half_of_the_connections_are_free)
{
    struct client *typing, *silent, *excess;

    configure(USERS(""));
    fixture.options.max_connections = 4;
    typing = join_redis();
    silent = join_redis();
    excess = join_redis();
    pass(3);
    cr_assert_eq(excess->peer.status, STATUS_AUTH_TIMEOUT);
    pass(26);
    cr_assert_not(peer_is_closing(&typing->peer));
    cr_assert_str_eq(ask(typing, "AUTH u x\r\n"), "+OK\r\n");
    pass(2);
    cr_assert_eq(silent->peer.status, STATUS_AUTH_TIMEOUT);
}
