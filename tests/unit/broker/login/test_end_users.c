/* A user with a token cannot harm the others in its account, and the defences leave legitimate traffic alone. */
#include "node/config/tokens.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"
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

Test(end_users, ten_thousand_requests_get_their_replies_without_a_throttle)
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
    }
}

/* --- CPU time -------------------------------------------------------------------------------- */

Test(end_users, heavy_work_throttles_only_its_user_even_in_the_only_account)
{
    struct client *eve, *backend;

    trust(OWN);
    backend = join_as(0, "backend");
    eve = end_user("eve", "");
    fixture.work_ns_a_reading = CLOCK_NS_PER_MS;
    for (int i = 0; i < 100 && !peer_is_waiting(&eve->peer); i++)
        say(eve, "PUB chat 0\r\n\r\n");
    fixture.work_ns_a_reading = 0;
    cr_expect_gt(step_end_user_wait_ns(client_end_user(eve), fixture.now_ns), 0);
    say(backend, "SUB chat 1\r\n");
    say(end_user("ann", ""), "PUB chat 1\r\na\r\n");
    cr_expect_str_eq(heard(backend), "MSG chat 1 1\r\na\r\n");
}

/* Returns the last of <count> new subscribers. */
static struct client *fill_room(unsigned count)
{
    struct client *c = NULL;

    while (count-- > 0)
        say(c = join_as(0, "backend"), "SUB chat 1\r\n");
    return c;
}

Test(end_users, hundred_messages_per_second_to_2000_subscribers_keep_up_but_share_their_writes)
{
    size_t received = 0, writes = 0;
    struct client *ann, *room;

    trust(OWN);
    ann = end_user("ann", "");
    room = fill_room(2000);
    for (int i = 0; i < 200; i++) {
        size_t count;

        say(ann, "PUB chat 0\r\n\r\n");
        pass(0.01);
        count = count_of(heard(room), "MSG chat ");
        received += count;
        writes += count > 0;
        cr_assert_geq(received + 30, (size_t)i, "after %d messages, %zu have arrived", i, received);
    }
    cr_expect_leq(writes, 15);
}

Test(end_users, messages_that_form_no_batch_also_share_their_writes)
{
    struct client *ann, *room;

    trust(OWN ", sender_header: true");
    ann = end_user("ann", "");
    room = fill_room(2000);
    say(join_as(0, "backend"), "PUB chat 0\r\n\r\n"); /* builds the plan */
    heard(room);
    fixture.work_ns_a_reading = STEP_NS;
    say(ann, "PUB chat 0\r\n\r\nPUB chat 0\r\n\r\nPUB chat 0\r\n\r\nPUB chat 0\r\n\r\n");
    fixture.work_ns_a_reading = 0;
    cr_expect_eq(count_of(heard(room), "MSG chat"), 4);
}

Test(end_users, large_messages_to_many_subscribers_are_throttled)
{
    struct client *ann;

    trust(OWN);
    ann = end_user("ann", "");
    fill_room(1200);
    say_large(ann, "chat", 'x', 2000);
    cr_expect_eq(step_end_user_wait_ns(client_end_user(ann), fixture.now_ns), 0);
    say_large(ann, "chat", 'x', 60000);
    cr_expect_gt(step_end_user_wait_ns(client_end_user(ann), fixture.now_ns), CLOCK_NS_PER_SEC);
}

Test(end_users, fanout_behind_a_leaf_connection_is_throttled_up_to_a_limit)
{
    struct client *ann;

    trust(OWN);
    ann = end_user("ann", "");
    fake_hub_remote.account = (char *)(uintptr_t)"WEB";
    fake_leaf_say(fake_hub_accepts(""), "LS+ chat 1048576\r\n");
    say_large(ann, "chat", 'x', 200);
    cr_expect_gt(step_end_user_wait_ns(client_end_user(ann), fixture.now_ns), 0);
    cr_expect_lt(step_end_user_wait_ns(client_end_user(ann), fixture.now_ns), 5 * CLOCK_NS_PER_SEC);
}

static struct fake_route *join_node_with_large_room(void)
{
    struct fake_route *b;

    cluster_options(&fixture.options);
    cr_assert(cluster_begin());
    fixture.broker.wall_ns = NULL; /* so that pass() advances it */
    b = natter_dials_in("b");
    fake_route_say(b, "RS+ WEB chat 8192\r\n");
    return b;
}

Test(end_users, fanout_is_charged_at_other_nodes_even_before_the_user_connects_there)
{
    struct fake_route *b, *stock;
    struct client *eve;
    const char *line;

    trust(OWN);
    b = join_node_with_large_room();
    stock = fake_route_dials_in("c");
    say(eve = end_user("e ve", ""), "PUB chat 0\r\n\r\n");
    cr_assert_not_null(line = strstr(fake_route_heard(b), "MOD tokens CHARGE "));
    line = text_of("%.*s\n", (int)strcspn(line, "\n"), line);
    cr_expect_null(strstr(fake_route_heard(stock), "MOD"));
    leave(eve);
    trust(OWN); /* forgets the end users */

    fake_route_say(
        b, "MOD tokens CHARGE 9000000000000000000 900000000 1 616e6e\r\nMOD tokens LATER\r\n");
    fake_route_say(b, line);
    cr_expect_null(strstr(fake_route_heard(b), "MOD"));
    cr_expect_eq(step_end_user_wait_ns(client_end_user(end_user("ann", "")), fixture.now_ns), 0);
    eve = end_user("e ve", "");
    cr_expect_gt(step_end_user_wait_ns(client_end_user(eve), fixture.now_ns), 0);
    pass(0.5);
    cr_expect_eq(step_end_user_wait_ns(client_end_user(eve), fixture.now_ns), 0,
                 "only half counts");
    pass(2);
    fake_route_say(b, line);
    cr_expect_eq(step_end_user_wait_ns(client_end_user(eve), fixture.now_ns), 0, "it is too old");
    fake_route_sayf(b, "MOD tokens CHARGE 1 1 1 %03000d\r\n", 1);
    cr_expect_eq(fake_route_status(b), STATUS_BAD_ARGUMENTS);
}

Test(end_users, backends_and_visitors_with_a_shared_name_are_not_charged_at_other_nodes)
{
    struct fake_route *b;
    const char *sent;

    trust(OWN ", limits { max_connections: -1 }");
    b = join_node_with_large_room();
    say(end_user("guest", ""), "PUB chat 0\r\n\r\n");
    say(join_as(0, "backend"), "PUB chat 0\r\n\r\n");
    sent = fake_route_heard(b);
    cr_expect_eq(count_of(sent, "RMSG WEB chat"), 2);
    cr_expect_null(strstr(sent, "CHARGE"));
}

Test(end_users, renewals_that_another_thread_verifies_are_throttled)
{
    struct client *eve;
    int count = 0;

    trust(OWN);
    eve = end_user("eve", "");
    for (; count < 1000 && step_end_user_wait_ns(client_end_user(eve), fixture.now_ns) == 0;
         count++) {
        eve->login.verification = (void *)&count;
        peer_wait(&eve->peer, WAIT_LOGIN);
        login_answer(eve->peer.shard, eve->peer.cid, STATUS_OK, eve->login.user, NULL);
    }
    cr_expect(count > END_USER_CONNECTIONS && count < 1000, "%d", count);
}

Test(end_users, replay_costs_more_with_compression)
{
    struct client *backend;

    trust("permissions { subscribe: \"*.kept\" }");
    backend = join_as(0, "backend");
    for (int i = 0; i < 30; i++)
        say_large(backend, text_of("%d.kept", i), 'x', 50000);
    fixture.port_kind = PORT_WEBSOCKET;
    for (int compresses = 0; compresses <= 1; compresses++) {
        struct client *c = end_user(text_of("u%d", compresses), "");

        fixture.options.websocket_compression = compresses;
        say(c, "SUB *.kept 1\r\n");
        for (int i = 0; i < 50; i++)
            heard(c);
        cr_expect_eq(step_end_user_wait_ns(client_end_user(c), fixture.now_ns) > 0, compresses);
    }
}

Test(end_users, new_connection_waits_for_the_throttle)
{
    struct client *backend, *c;

    trust(OWN);
    say(backend = join_as(0, "backend"), "SUB chat 1\r\n");
    step_charge_end_user(client_end_user(end_user("eve", "")), fixture.now_ns,
                         100 * CLOCK_NS_PER_MS);
    fixture.port_kind = PORT_REDIS;
    sayf(c = join_saying(0, NULL), "AUTH %s\r\nPUBLISH chat x\r\n", token_of("eve", ""));
    cr_expect_str_eq(heard(backend), "");
    pass(1);
    say(c, "");
    cr_expect_str_eq(heard(backend), "MSG chat 1 1\r\nx\r\n");
}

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

Test(end_users, share_grows_with_open_connections_but_not_with_pending_wills)
{
    struct end_user_usage shared = {.connections = 1000};
    struct end_user_usage with_wills = {.connections = 1000, .held = 990};

    step_charge_end_user(&shared, fixture.now_ns, 50 * CLOCK_NS_PER_MS);
    step_charge_end_user(&with_wills, fixture.now_ns, 50 * CLOCK_NS_PER_MS);
    cr_expect_eq(step_end_user_wait_ns(&shared, fixture.now_ns), 0);
    cr_expect_gt(step_end_user_wait_ns(&with_wills, fixture.now_ns), 0);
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
    cr_expect(c->peer.is_closing);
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

    trust(OWN ", limits { max_subscriptions: 1, max_connections: 1 }");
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
