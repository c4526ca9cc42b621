/* A user with a token cannot harm the others in its account, and the defences leave legitimate traffic alone. */
#include "node/auth/tokens.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/login/token_users.h"

TestSuite(end_users, .init = begin, .fini = fixture_close);

#define USER_CHANGED "-ERR 'User Changed'\r\n"

/* --- inboxes --------------------------------------------------------------------------------- */

Test(end_users, guessed_inbox_is_refused_and_the_error_names_the_prefix)
{
    struct client *eve;

    trust(OWN);
    eve = end_user("eve.x", "");
    say(eve, "SUB _INBOX.guess.* 1\r\n");
    say(join_as(0, "backend"), "PUB _INBOX.guess.1 0\r\n\r\n");
    cr_expect_str_eq(heard(eve),
                     "-ERR 'Permissions Violation for Subscription to \"_INBOX.guess.*\"; "
                     "set the inbox prefix of this client to _INBOX._user.eve~2Ex'\r\n");
    cr_expect_not(may_publish(eve, "ask _INBOX.guess.1") ||
                  may_publish(eve, "ask _INBOX._user.eve.1"));
    trust(OWN ", limits { max_connections: 7 }");
    cr_expect(may_subscribe(eve, "_INBOX._user.eve~2Ex.a.*"), "after a reload");
}

Test(end_users, wide_permissions_do_not_cover_the_inboxes_of_other_users)
{
    struct client *eve;

    trust("permissions { subscribe: [\">\", \"_INBOX.>\", \"_INBOX.{{sub}}.>\"] }");
    eve = end_user("_user", "");
    cr_expect(may_subscribe(eve, "_INBOX.random.*"));
    cr_expect_not(may_subscribe(eve, "_INBOX._user.>") || may_subscribe(eve, "_INBOX._user.ann.*"));
}

Test(end_users, equal_names_of_two_issuers_have_different_inboxes)
{
    struct client *other;

    configure(
        text_of("authorization { tokens: [ %s, { secret_file: \"/proc/self/fd/%d\", issuer: b, " OWN
                " } ] }",
                issuer_with(OWN), secret_fd));
    other = show(sign(HS256, "\"iss\":\"b\",\"exp\":4000000000,\"sub\":\"ann\"", SECRET));
    say(other, "SUB _INBOX._user 1\r\n");
    cr_expect_str_eq(heard(other), "MSG $SYS.CATCH_UP 1 25\r\n_INBOX._user-413ee65d.ann\r\n");
    cr_expect(may_subscribe(other, "_INBOX._user-413ee65d.ann.*"));
    cr_expect_not(may_subscribe(other, "_INBOX._user.ann.*"));
    cr_expect_not(may_subscribe(end_user("ann", ""), "_INBOX._user-413ee65d.ann.*"));
}

Test(end_users, ten_thousand_requests_get_their_replies_within_the_default_limits)
{
    struct client *users[20], *backend;

    trust(OWN);
    say(backend = join_as(0, "backend"), "SUB ask 1\r\n");
    for (int u = 0; u < 20; u++)
        sayf(users[u] = end_user(text_of("u%d", u), ""), "SUB _INBOX._user.u%d.x.* 1\r\n", u);
    for (int i = 0; i < 10000; i++) {
        sayf(users[i % 20], "PUB ask _INBOX._user.u%d.x.%d 0\r\n\r\n", i % 20, i);
        cr_assert_eq(count_of(heard(backend), "MSG ask"), 1);
        sayf(backend, "PUB _INBOX._user.u%d.x.%d 0\r\n\r\n", i % 20, i);
        cr_assert_eq(count_of(heard(users[i % 20]), "MSG _INBOX"), 1);
        if (i % 1000 == 999)
            pass(0.5); /* 100 messages per second and user */
    }
}

/* --- subscriptions --------------------------------------------------------------------------- */

Test(end_users, long_sids_are_refused)
{
    struct client *eve;

    trust(OWN);
    eve = end_user("eve", "");
    sayf(eve, "SUB chat %036d\r\nSUB chat %037d\r\nSUB $SYS.READ.ALL.chat %037d\r\n", 1, 2, 3);
    cr_expect_eq(client_subscription_count(eve), 1);
    cr_expect_eq(count_of(heard(eve), "sid of over 36 bytes"), 1);
}

Test(end_users, long_wildcards_are_refused)
{
#define FIFTEEN_TOKENS "user.eve.a.a.a.a.a.a.a.a.a.a.a.a.a"
    struct client *eve;

    trust(OWN);
    eve = end_user("eve", "");
    cr_expect(may_subscribe(eve, FIFTEEN_TOKENS ".*") && may_subscribe(eve, FIFTEEN_TOKENS ".a.a"));
    cr_expect_not(may_subscribe(eve, FIFTEEN_TOKENS ".*.a"));
    cr_expect(may_subscribe(join_as(0, "backend"), FIFTEEN_TOKENS ".*.a"));
}

/* --- duplicate subscriptions ----------------------------------------------------------------- */

/* Returns how many of <count> subscriptions to <pattern> the node accepts. */
static unsigned subscribe_often(struct client *c, const char *pattern, unsigned count)
{
    static unsigned sid;

    for (unsigned i = 0; i < count; i++)
        sayf(c, "SUB %s %u\r\n", pattern, sid++);
    return count - count_of(heard(c), "limits.max_subscriptions");
}

Test(end_users, duplicate_subscriptions_are_limited_across_connections_and_renewals)
{
    struct client *first, *second;

    trust("permissions { subscribe: \"stock.>\" }");
    first = end_user("ann", "");
    second = end_user("ann", "");
    cr_expect_eq(subscribe_often(first, "stock.*", 61), 61);
    say(first, connect_with(token_until(4000000001)));
    cr_expect_eq(subscribe_often(second, "stock.*", 20), 20);
    cr_expect_eq(subscribe_often(second, "stock.>", 200), 21);
    leave(first);
    cr_expect_eq(subscribe_often(second, "stock.>", 200), 60);
}

Test(end_users, closed_duplicates_leave_room_for_another_tab)
{
    struct client *first;

    trust("permissions { subscribe: \"stock.>\" }");
    first = end_user("ann", "");
    for (int i = 0; i < 100; i++)
        sayf(first, "SUB stock.%d.* other%d\r\nSUB stock.all copy%d\r\n", i, i, i);
    for (int i = 31; i < 100; i++)
        sayf(first, "UNSUB copy%d\r\n", i);
    cr_expect_str_empty(heard(first));
    /* 30 duplicates are left. The node's count is an upper bound, which can be higher by one for each depth. */
    cr_expect_geq(subscribe_often(end_user("ann", ""), "stock.all", 200), 60);
    cr_expect_eq(subscribe_often(end_user("ann", ""), "stock.all", 200), 1);
}

Test(end_users, duplicates_at_different_depths_add_up_in_any_order)
{
    struct client *c;

    trust("permissions { subscribe: \"u.>\" }");
    c = end_user("ann", "");
    cr_expect_eq(subscribe_often(c, "u.a.>", 40), 40);
    cr_expect_eq(subscribe_often(c, "u.a.b.c", 40), 40);
    cr_expect_eq(subscribe_often(c, "u.>", 40), 21);
}

Test(end_users, few_duplicates_of_many_subjects_in_many_tabs_are_accepted)
{
    trust("permissions { subscribe: \"stock.>\" }");
    for (int tab = 0; tab < 5; tab++) {
        struct client *c = end_user("ann", "");

        for (int i = 0; i < 60; i++)
            cr_assert_eq(subscribe_often(c, text_of("stock.%d", i), 3), 3);
        cr_assert_eq(subscribe_often(c, "stock.*", 3), 3);
    }
}

/* --- a second CONNECT ------------------------------------------------------------------------ */

Test(end_users, connection_cannot_change_to_another_user)
{
    struct client *c;

    trust(OWN);
    say(c = end_user("ann", ""), connect_with(token_of("bob", "")));
    cr_expect_str_eq(heard(c), USER_CHANGED);
    cr_expect(peer_is_closing(&c->peer));
    heard(c = join_saying(0, NULL));
    say(c, text_of("%s%s", connect_with(token_of("ann", "")), connect_with(token_of("bob", ""))));
    cr_expect_str_eq(heard(c), USER_CHANGED, "both in one input");
}

Test(end_users, backend_cannot_collect_subscriptions_under_another_name)
{
    struct client *c;

    trust(OWN ", backends: true, limits { max_subscriptions: 1 }");
    say(end_user("bob", ""), "SUB chat 1\r\n");
    say(c = end_user("ann", ""), "SUB chat 1\r\n");
    say(c, connect_with(token_of("bob", "")));
    cr_expect_str_eq(heard(c), USER_CHANGED);
}

Test(end_users, pending_request_can_be_answered_after_a_renewal_but_not_as_another_user)
{
    struct client *c;

    trust("backends: true, permissions { subscribe: ask, allow_responses: true }");
    say(c = end_user("ann", ""), "SUB ask 1\r\n");
    say(join_as(0, "backend"), "PUB ask _INBOX.a 0\r\n\r\nPUB ask _INBOX.b 0\r\n\r\n");
    say(c, connect_with(token_until(4000000001)));
    heard(c);
    cr_expect(may_publish(c, "_INBOX.a"));
    say(c, connect_with(token_of("bob", "")));
    cr_expect_not(may_publish(c, "_INBOX.b"));
}

Test(end_users, user_at_its_limits_renews_a_thousand_times)
{
    struct client *ann;

    trust(OWN ", limits { max_subscriptions: 1, max_connections: 1, max_messages_per_second: -1 }");
    say(ann = end_user("ann", ""), "SUB chat 1\r\n");
    for (unsigned i = 0; i < 1000; i++) {
        say(ann, connect_with(token_until(4000000000 + i)));
        say(ann, "PUB chat 0\r\n\r\n");
        cr_assert_str_eq(heard(ann), "MSG chat 1 0\r\n\r\n");
    }
}

Test(end_users, login_after_no_auth_user_keeps_subscriptions_within_the_limit)
{
    configure(text_of("no_auth_user: guest, authorization { users: [ {user: guest, password: x} ], "
                      "tokens: [ %s ] }",
                      issuer_with(OWN ", limits { max_subscriptions: 2 }")));
    for (int i = 1; i <= 3; i++) {
        struct client *c = join_saying(0, NULL);

        heard(c);
        say(c, "CONNECT {\"verbose\":false}\r\nSUB chat 1\r\n");
        say(c, connect_with(token_of("ann", "")));
        cr_expect_str_eq(heard(c), i <= 2 ? "" : USER_CHANGED);
    }
}

/* --- headers --------------------------------------------------------------------------------- */

static bool may_send(struct client *c, const char *block)
{
    return is_accepted(c,
                       text_of("HPUB chat %zu %zu\r\n%s\r\n", strlen(block), strlen(block), block));
}

Test(end_users, backend_with_a_token_cannot_send_malformed_headers)
{
    static const char *const blocks[] = {"NATS/1.0\r\na b: c\r\n\r\n",
                                         "NATS/1.0\r\n\xc3\xa4: c\r\n\r\n",
                                         "NATS/1.0\r\na: b\nc\r\n\r\n",
                                         "NATS/1.0 5\r\n\r\n",
                                         "NATS/1.0 \r\n\r\n",
                                         "NATS/1.0 abc\r\n\r\n",
                                         "NATS/1.0 503 a\nb\r\n\r\n",
                                         "NATS/1.0 503",
                                         "NATS/1.0\r\n",
                                         "x"};
    struct client *pod, *receiver;

    trust(OWN ", backends: true");
    pod = end_user("pod", "");
    say(receiver = join_as(0, "backend"), "SUB chat 1\r\n");
    for (size_t i = 0; i < sizeof blocks / sizeof blocks[0]; i++)
        cr_expect_not(may_send(pod, blocks[i]), "%s", blocks[i]);
    cr_expect_str_eq(heard(receiver), "");
}

Test(end_users, backend_with_a_token_sends_ten_thousand_well_formed_headers)
{
    static const char *const blocks[] = {"NATS/1.0\r\n\r\n", "NATS/1.0 503\r\n\r\n",
                                         "NATS/1.0 408 Request Timeout\r\nA: b\r\n\r\n",
                                         "NATS/1.0\r\nNats-Sender: ann\r\nNats-Rollup: sub\r\n\r\n",
                                         "NATS/1.0\r\nA:\r\nA: \xc3\xa4:\tb\r\n\r\n"};
    struct client *pod, *receiver;

    trust(OWN ", backends: true");
    pod = end_user("pod", "");
    say(receiver = join_as(0, "backend"), "SUB chat 1\r\n");
    for (int i = 0; i < 10000; i++) {
        cr_assert(may_send(pod, blocks[i % 5]));
        cr_assert_not_null(strstr(heard(receiver), blocks[i % 5]));
    }
}

/* nats.go takes an empty message with "Status: 503" for "no responders", as if that were in the first line. */
Test(end_users, status_cannot_be_sent_as_a_header)
{
    struct client *eve;

    trust(OWN);
    eve = end_user("eve", "");
    cr_expect_not(may_send(eve, "NATS/1.0\r\nStatus: 503\r\n\r\n"));
    cr_expect(may_send(eve, "NATS/1.0\r\nStatus: away\r\n\r\n"));
}

Test(end_users, backends_receive_only_ascii_headers)
{
    struct client *backend, *eve;

    configure(text_of(
        "unrouted { \"a.*\": chat }, authorization { users: [ {user: backend, password: x} ]\n"
        "tokens: [ %s ] }",
        issuer_with("permissions { publish: [chat, \"a.*\"] }, sender_header: true")));
    say(backend = join_as(0, "backend"),
        "CONNECT {\"verbose\":false,\"headers\":true}\r\nSUB chat 1\r\n");
    eve = end_user("\xc3\xa9v~e", "");
    cr_expect_not(is_accepted(eve, "HPUB chat 18 18\r\nNATS/1.0\r\nA:\xc3\xa9\r\n\r\n\r\n"));
    say(eve, "PUB chat 0\r\n\r\n");
    cr_expect_eq(count_of(heard(backend), "Nats-Sender: ~C3~A9v~7Ee\r\n"), 1);
    say(eve, "PUB a.\xc3\xa9 0\r\n\r\n");
    cr_expect_eq(count_of(heard(backend), "Nats-Unrouted-Subject: a.~C3~A9\r\n"), 1);
}
