/* Versions and the exchange of last values, line by line. tests/sim plays them between whole nodes. */
#include "node/broker/session/idle_accounts.h"
#include "tests/unit/broker/mqtt/device.h"
#include "tests/unit/broker/session/value_lines.h"

TestSuite(value_exchange, .fini = fixture_close);

/* --- versions --------------------------------------------------------------------------------- */

Test(value_exchange, other_servers_never_receive_these_lines)
{
    const char *const kinds[][2] = {{STOCK_VERSION, ""},
                                    {NATTER_VERSION, ",\"last_values\":true"},
                                    {NATTER_VERSION, ",\"lookupd\":true" VERSIONS}};
    struct leaf *leaf;

    begin(1, PRICES);
    leaf = fake_leaf_joins("west");
    fake_leaf_say(leaf, "LS+ p.>\r\nLVSYNC - ASK\r\n");
    for (int i = 0; i < 3; i++) {
        struct fake_route *n = fake_route_connects(text_of("%c", 'a' + i));

        n->version = kinds[i][0];
        n->more = kinds[i][1];
        fake_route_introduces_itself(n);
        fake_route_say(n, "RS+ $G p.>\r\n");
        say(join(0), "PUB p.a 1\r\n1\r\n");
        ask(n);
        configure(text_of(PRICES "of_nodes { import { deny: x%d } }", i));
        pass(1);
        cr_expect_null(strstr(fake_route_heard(n), "LV"));
    }
    cr_expect_null(strstr(fake_leaf_heard(leaf), "LV"));
}

Test(value_exchange, only_messages_to_stored_subjects_have_versions_also_from_other_shards)
{
    struct fake_route *b;

    begin(2, PRICES);
    b = met_node("b");
    fake_route_say(b, "RS+ $G >\r\n");
    say(join(1), "PUB p.a 1\r\n1\r\nPUB p.a 1\r\n2\r\nPUB q 1\r\n3\r\n");
    cr_expect_str_eq(fake_route_heard(b),
                     text_of("%sRMSG $G p.a 1\r\n1\r\nRMSG $G p.a 1\r\n2\r\nRMSG $G q 1\r\n3\r\n",
                             lver("p.a", in(1), author_of("m"), 2)));
    cr_expect_eq(stored("p.a").version.time_ns, in(2));
}

Test(value_exchange, long_message_from_another_shard_has_a_higher_version_than_the_one_before)
{
    struct fake_route *b;
    const char *text;

    begin(2, PRICES);
    b = met_node("b");
    fake_route_say(b, "RS+ $G >\r\n");
    say(join(1), text_of("PUB p.a 1\r\n1\r\nPUB p.a 20000\r\n%020000d\r\n", 0));
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, lver("p.a", in(1), author_of("m"), 1)), 1);
    cr_expect_eq(count_of(text, lver("p.a", in(2), author_of("m"), 1)), 1);
}

Test(value_exchange, late_message_is_delivered_but_replaces_no_newer_value)
{
    struct fake_route *b;
    struct client *c;

    begin(1, PRICES);
    b = met_node("b");
    say(join(0), "PUB p.a 3\r\nnew\r\n");
    c = subscriber(0, "SUB p.a 1\r\n");
    fake_route_sayf(b, "%sRMSG $G p.a 3\r\nold\r\n", lver("p.a", in(-12 * SECOND), DEAD, 1));
    cr_expect_str_eq(heard(c), "MSG p.a 1 3\r\nold\r\n");
    cr_expect_str_eq(value_of("p.a"), "new");
}

Test(value_exchange, messages_of_one_line_keep_their_versions_when_they_arrive_apart)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = met_node("b");
    fake_route_sayf(b, "%sRMSG $G p.a 1\r\n1\r\n", lver("p.a", in(-9), DEAD, 2));
    fake_route_say(b, "RMSG $G p.a 1\r\n2\r\n");
    cr_expect_str_eq(value_of("p.a"), "2");
    cr_expect_eq(stored("p.a").version.time_ns, in(-8));
    fake_route_sayf(b, "%sRMSG $G q 1\r\n1\r\nRMSG $G p.a 1\r\n3\r\n", lver("q", 1, DEAD, 1));
    cr_expect_str_eq(value_of("p.a"), "3");
}

Test(value_exchange, message_wins_against_all_that_its_node_has_seen)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = offering_node("b");
    fake_route_say(b, lval("p.a", in(200 * SECOND), DEAD, "fast clock"));
    say(join(0), "PUB p.a 1\r\n1\r\nPUB p.b 1\r\n1\r\n");
    cr_expect_str_eq(value_of("p.a"), "1");
    cr_expect_gt(stored("p.a").version.time_ns, in(200 * SECOND));
    cr_expect_lt(stored("p.b").version.time_ns, in(SECOND), "other subjects are not affected");
}

Test(value_exchange, version_far_in_the_future_is_replaced_by_a_guess)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = offering_node("b");
    fake_route_say(b, lval("p.a", UINT64_MAX, DEAD, "1"));
    fake_route_sayf(b, "%sRMSG $G p.b 1\r\n2\r\n", lver("p.b", in(301 * SECOND), DEAD, 1));
    cr_expect_str_eq(value_of("p.a"), "1");
    cr_expect_str_eq(value_of("p.b"), "2");
    cr_expect_lt(stored("p.a").version.time_ns, in(SECOND));
    cr_expect_lt(stored("p.b").version.time_ns, in(SECOND));
}

Test(value_exchange, wrong_clock_is_logged_with_its_node)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = met_node("b");
    fixture_keep_log();
    fake_route_say(b, lver("p.a", in(299 * SECOND), DEAD, 1));
    cr_expect_null(strstr(fixture_log(), "wrong_clock"));
    fake_route_say(b, lver("p.a", in(3600 * SECOND), DEAD, 1));
    cr_expect_not_null(
        strstr(fixture_log(), "last_value.wrong_clock peer=\"b\" ahead_seconds=3600\n"), "%s",
        fixture_log());
}

/* --- routes ----------------------------------------------------------------------------------- */

Test(value_exchange, node_without_the_option_refuses_and_asks_after_a_reload)
{
    struct fake_route *b;

    begin(1, "");
    b = new_node("b");
    settle();
    cr_expect_null(strstr(fake_route_heard(b), "LV"));
    fake_route_say(b, "LVSYNC $G ASK\r\nLVSYNC nobody ASK\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), " NONE\r\n"), 2);
    configure(PRICES);
    settle();
    cr_expect_str_eq(strstr(fake_route_heard(b), "RS+ $G p"),
                     "RS+ $G p.>\r\nPING\r\nLVSYNC $G ASK\r\n");
}

Test(value_exchange, wanted_values_and_deletions_are_sent_with_versions_and_ages)
{
    struct fake_route *b;
    struct client *c;
    const char *text;

    begin(1, PRICES);
    b = met_node("b");
    c = join(0);
    say(c, "PUB p.a 1\r\n1\r\nPUB p.b 0\r\n\r\nPUB p.c.d 1\r\n1\r\n");
    text = fetch(b, "q p.*");
    cr_expect_str_eq(strstr(text, "LVAL"),
                     text_of("LVAL $G p.a %llu %llu 208000000 0 1\r\n1\r\n"
                             "LVAL $G p.b %llu %llu 208000000 0 0\r\n\r\nLVSYNC $G END\r\n",
                             in(1), author_of("m"), in(1), author_of("m")));
}

Test(value_exchange, higher_version_wins)
{
    struct fake_route *b;

    begin(1, PRICES);
    say(join(0), "PUB p.a 1\r\n1\r\nPUB p.b 1\r\n1\r\nPUB p.c 1\r\n1\r\n");
    b = offering_node("b");
    fake_route_say(b, lval("p.a", in(-SECOND), DEAD, "older"));
    fake_route_say(b, lval("p.b", in(SECOND), DEAD, "newer"));
    fake_route_say(b, lval("p.c", in(SECOND), DEAD, ""));
    fake_route_say(b, lval("other", in(SECOND), DEAD, "x"));
    cr_expect_str_eq(value_of("p.a"), "1");
    cr_expect_str_eq(value_of("p.b"), "newer");
    cr_expect_str_eq(value_of("p.c"), "");
    cr_expect_str_eq(value_of("other"), "");
}

Test(value_exchange, values_with_the_same_guessed_version_win_in_either_order)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = offering_node("b");
    for (int i = 0; i < 2; i++) {
        fake_route_say(b, lval("p.a", in(0), DEAD | VALUE_AUTHOR_GUESSED, i == 0 ? "1" : "2"));
        fake_route_say(b, lval("p.b", in(0), DEAD | VALUE_AUTHOR_GUESSED, i == 0 ? "2" : "1"));
    }
    cr_expect_str_eq(value_of("p.a"), value_of("p.b"));
}

Test(value_exchange, route_permissions_hold_in_both_directions)
{
    struct fake_route *b;
    const char *text;

    begin(1, PRICES "of_nodes { import { deny: p.in }, export { deny: p.out } }");
    say(join(0), "PUB p.out 1\r\n1\r\nPUB p.a 1\r\n1\r\n");
    b = offering_node("b");
    fake_route_say(b, lval("p.in", in(0), DEAD, "x"));
    cr_expect_str_eq(value_of("p.in"), "");
    text = fetch(b, ">");
    cr_expect_eq(count_of(text, "LVAL $G p.a "), 1);
    cr_expect_eq(count_of(text, "LVAL $G p.out"), 0);
}

Test(value_exchange, values_come_from_one_node_after_another_and_equal_ones_are_left_out)
{
    struct fake_route *b, *c;
    const char *want;

    begin(1, PRICES);
    b = offering_node("b");
    c = offering_node("c");
    fake_route_say(b, lval("p.a", in(0), DEAD, "1"));
    cr_expect_null(strstr(fake_route_heard(c), "WANT"));
    fake_route_say(b, "LVSYNC $G END\r\n");
    settle();
    want = strstr(fake_route_heard(c), "LVSYNC $G WANT ");
    cr_assert_not_null(want);
    want = text_of("%s", want);
    ask(c);
    fake_route_say(c, want);
    cr_expect_str_eq(strstr(fake_route_heard(c), "OFFER"), "OFFER\r\nLVSYNC $G END\r\n");
    cr_expect_eq(count_of(fetch(c, ">"), "LVAL"), 1);
}

Test(value_exchange, node_wants_no_values_while_messages_may_be_on_their_way)
{
    struct fake_route *b;

    begin(1, PRICES);
    fake_route_dials_in("c");
    b = met_node("b");
    fake_route_say(b, "LVSYNC $G OFFER\r\n");
    pass(0.01);
    fake_route_say(b, "PONG\r\n");
    pass(0.01);
    fake_route_say(b, lval("p.a", in(0), DEAD, "too early"));
    cr_expect_null(strstr(fake_route_heard(b), "WANT"));
    cr_expect_str_eq(value_of("p.a"), "");
    settle();
    cr_expect_not_null(strstr(fake_route_heard(b), "WANT"));
}

/* The nats-server has sent the message before it knew the interest of b. So b can get it only from this node. */
Test(value_exchange, offer_has_the_message_of_a_nats_server_that_it_has_waited_for)
{
    struct fake_route *b, *stock;

    begin(1, PRICES);
    stock = fake_route_dials_in("c");
    b = met_node("b");
    fake_route_say(b, "LVSYNC $G ASK\r\n");
    pass(0.01);
    fake_route_say(stock, "RMSG $G p.a 1\r\n1\r\n");
    settle();
    fake_route_say(b, "LVSYNC $G WANT - >\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), "LVAL $G p.a "), 1);
}

Test(value_exchange, last_message_of_a_connected_nats_server_wins_against_a_late_copy)
{
    struct fake_route *b, *stock;

    begin(1, PRICES);
    stock = fake_route_dials_in("c");
    b = offering_node("b");
    fake_route_say(stock, "RMSG $G p.a 4\r\nlast\r\n");
    fake_route_say(b, lval("p.a", in(SECOND), author_of("c") | VALUE_AUTHOR_GUESSED, "late"));
    cr_expect_str_eq(value_of("p.a"), "last");
    cr_expect_gt(stored("p.a").version.time_ns, in(SECOND));
}

Test(value_exchange, offer_waits_for_the_messages_of_other_shards)
{
    struct fake_route *b;
    struct client *c;
    const char *text;

    begin(2, PRICES);
    c = join(1);
    b = met_node("b");
    fake_route_say(b, "RS+ $G p.>\r\n");
    fixture.rings[1][0].is_full = true;
    say(c, "PUB p.a 1\r\n1\r\n");
    ask(b);
    cr_expect_eq(count_of(fake_route_heard(b), "OFFER"), 0);
    fixture.rings[1][0].is_full = false;
    fixture_carry();
    settle();
    text = strstr(fake_route_heard(b), "RMSG $G p.a");
    cr_assert_not_null(text);
    cr_expect_eq(count_of(text, "OFFER"), 1);
}

Test(value_exchange, many_values_follow_the_output_and_leave_room_for_messages)
{
    struct fake_route *b;
    struct client *c;
    const char *text;

    begin(1, PRICES);
    fixture.options.cluster_max_pending = 8000;
    c = join(0);
    for (int i = 0; i < 300; i++)
        say_large(c, text_of("p.%d", i), 'x', 500);
    b = met_node("b");
    fake_route_say(b, "RS+ $G news\r\n");
    ask(b);
    fake_route_say(b, "LVSYNC $G WANT - >\r\n");
    cr_expect_lt(b->route->peer.outbox.pending, 5000);
    say_large(c, "news", 'n', 2000);
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "LVAL "), 300);
    cr_expect_gt(count_of(strstr(text, "RMSG $G news"), "LVAL "), 290);
}

Test(value_exchange, value_that_looks_like_a_message_is_not_counted_as_one)
{
    struct fake_route *b;
    struct client *c;

    begin(1, PRICES);
    c = join(0);
    say(c, "PUB p.a 15\r\nRMSG $SYS x 0\r\n\r\n");
    b = met_node("b");
    ask(b);
    fake_route_say(b, "RS+ $G news\r\nLVSYNC $G WANT - >\r\n");
    say(c, "PUB news 1\r\n1\r\n");
    fake_route_leaves(b);
    cr_expect_eq(fixture.broker.global.losses.by_reason[LOSS_ROUTE_CLOSED], 1);
}

Test(value_exchange, new_node_is_ready_when_it_has_the_values)
{
    struct fake_route *b;

    fixture_open(1);
    cluster_options(&fixture.options);
    name_seed(ip_of("b"), 6222);
    cr_assert(cluster_begin());
    configure(PRICES);
    b = fake_route_is_reached("b");
    b->more = VERSIONS;
    fake_route_introduces_itself(b);
    fake_route_say(b, "RS+ $G p.>\r\n");
    settle();
    fake_route_say(b, "LVSYNC $G OFFER\r\n");
    settle();
    pass(1);
    cr_expect_not(test_cluster.admission.is_ready);
    fake_route_say(b, "LVSYNC $G END\r\n");
    pass(0.001);
    cr_expect(test_cluster.admission.is_ready);
}

Test(value_exchange, invalid_lines_close_the_route)
{
    static const struct {
        const char *text;
        enum status status;
    } rows[] = {{"LVER 1 x 3 4\r\n", STATUS_BAD_ARGUMENTS},
                {"LVAL $G p.a 1 2 0 0\r\n\r\n", STATUS_BAD_ARGUMENTS},
                {"LVSYNC $G WANT abc >\r\n", STATUS_BAD_ARGUMENTS},
                {"LVSYNC $G WANT -\r\nLVSYNC $G WANT -\r\n", STATUS_PROTOCOL_ORDER},
                {"LVSYNC $G OFFER\r\n", STATUS_PROTOCOL_ORDER}};

    begin(1, PRICES);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct fake_route *n = offering_node(text_of("%c", 'a' + (int)i));

        ask(n);
        fake_route_say(n, rows[i].text);
        cr_expect_eq(fake_route_status(n), rows[i].status, "%s", rows[i].text);
    }
    cr_expect_eq(fixture.broker.value_exchanges.fetching, 0);
}

Test(value_exchange, new_route_permissions_begin_the_exchange_again_in_both_directions)
{
    static struct options before;
    struct fake_route *b;
    const char *text;

    begin(1, PRICES "of_nodes { export { deny: p.a } }");
    b = met_node("b");
    fetch(b, ">");
    pass(0.2);
    before = fixture.options; /* the node compares the new options with these */
    test_cluster.dial_targets.options = &before;
    configure(PRICES);
    settle();
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "LVSYNC $G ASK\r\n"), 1, "%s", text);
    cr_expect_eq(count_of(text, "LVSYNC $G OFFER\r\n"), 1, "%s", text);
}

/* --- existing subscriptions ------------------------------------------------------------------- */

Test(value_exchange, value_from_the_home_shard_does_not_follow_a_later_message)
{
    struct fake_route *b;
    struct client *c;

    begin(2, PRICES);
    c = subscriber(1, "SUB p.* 1\r\n");
    b = offering_node("b");
    fixture.is_still = true;
    fake_route_say(b, lval("p.a", in(-SECOND), DEAD, "1"));
    fake_route_say(b, lval("p.b", in(-SECOND), DEAD, text_of("%020000d", 0)));
    say(c, "PUB p.a 1\r\n2\r\nPUB p.b 0\r\n\r\n");
    fixture.is_still = false;
    settle();
    cr_expect_eq(count_of(heard(c), "MSG "), 2);
}

Test(value_exchange, plain_subscriptions_on_all_shards_get_a_value_that_wins_once)
{
    struct client *clients[2], *member;
    struct fake_route *b;

    begin(2, PRICES);
    for (unsigned i = 0; i < 2; i++)
        clients[i] = subscriber(i, "SUB p.* 1\r\n");
    member = subscriber(0, "SUB p.* workers 1\r\n");
    b = offering_node("b");
    fake_route_say(b, "RS+ $G p.>\r\n");
    fake_route_heard(b);
    heard(member);
    fake_route_say(b, lval("p.a", in(2), DEAD, "2"));
    fake_route_say(b, lval("p.a", in(2), DEAD, "2"));
    fake_route_say(b, lval("p.a", in(1), DEAD, "1"));
    fake_route_say(b, lval("p.b", in(1), DEAD | VALUE_AUTHOR_GUESSED, "of a nats-server"));
    for (unsigned i = 0; i < 2; i++) {
        const char *text = heard(clients[i]);

        cr_expect_eq(count_of(text, "MSG "), 1, "%s", text);
        cr_expect_eq(count_of(text, "NATS/1.0\r\nNats-Last-Value-Age: "), 1, "%s", text);
        cr_expect_eq(count_of(text, "\r\n\r\n2\r\n"), 1, "%s", text);
    }
    cr_expect_str_eq(heard(member), "");
    cr_expect_str_eq(fake_route_heard(b), "");
}

Test(value_exchange, live_message_never_follows_a_value_that_has_overtaken_it)
{
    struct fake_route *b;
    struct client *c;

    begin(2, PRICES);
    c = subscriber(1, "SUB p.* 1\r\n");
    b = offering_node("b");
    fake_route_say(b, lval("p.a", in(2), DEAD, "2"));
    heard(c);
    for (int i = 1; i <= 3; i++)
        fake_route_sayf(b, "%sRMSG $G p.a 1\r\n%d\r\n", lver("p.a", in(i), DEAD, 1), i);
    cr_expect_str_eq(heard(c), "MSG p.a 1 1\r\n3\r\n");
    cr_expect_eq(fixture.broker.global.losses.by_reason[LOSS_REPLACED], 2);
}

Test(value_exchange, message_does_not_follow_its_stored_copy_after_that_is_gone)
{
    static const char *const subjects[] = {"p.replaced", "p.evicted", "p.expired"};
    struct fake_route *b;
    struct client *c;
    unsigned long long time_ns;

    begin(1, "no_auth_user: w\naccounts { A { " PRICES "users: [ { user: w, password: x } ], "
             "limits { max_last_values: 2, max_last_value_age: 2s } } }");
    c = subscriber(0, "SUB p.* 1\r\n");
    b = new_node("b");
    fake_route_say(b, "LVSYNC A OFFER\r\n");
    settle();
    time_ns = in(-SECOND);
    for (int i = 0; i < 3; i++) {
        fake_route_say(b, "LVSYNC A END\r\nLVSYNC A OFFER\r\n");
        settle();
        fake_route_sayf(b, "LVAL A %s %llu 8 0 0 1\r\n1\r\n", subjects[i], time_ns);
        if (i < 2)
            say(c, i == 0 ? "PUB p.replaced 1\r\n2\r\n" : "PUB p.a 1\r\n2\r\nPUB p.b 1\r\n2\r\n");
        else
            pass(2.1);
        cr_expect_eq(count_of(heard(c), text_of("HMSG %s ", subjects[i])), 1);
        fake_route_sayf(b, "%sRMSG A %s 1\r\n1\r\nRMSG A %s 1\r\n3\r\n",
                        lver(subjects[i], time_ns, DEAD, 2), subjects[i], subjects[i]);
        cr_expect_str_eq(heard(c), text_of("MSG %s 1 1\r\n3\r\n", subjects[i]));
    }
    say(c, "PUB p.a 1\r\n2\r\nPUB p.b 1\r\n2\r\n");
    settle(); /* for the notices about evicted values */
    heard(c);
    fake_route_say(b, "LVSYNC A END\r\nLVSYNC A OFFER\r\n");
    settle();
    fake_route_sayf(b, "LVAL A p.old %llu 8 %lld 0 1\r\n1\r\n%sRMSG A p.old 1\r\n1\r\n", time_ns,
                    SECOND, lver("p.old", time_ns, DEAD, 1));
    cr_expect_str_eq(heard(c), "MSG p.old 1 1\r\n1\r\n", "there was no room for the value");
}

Test(value_exchange, only_the_rest_of_a_batch_follows_a_value_from_its_middle)
{
    struct fake_route *b;
    struct client *c;

    begin(2, PRICES);
    c = subscriber(1, "SUB p.* 1\r\n");
    b = offering_node("b");
    fake_route_say(b, lval("p.a", in(1) + 1, DEAD, "2"));
    heard(c);
    fake_route_sayf(b,
                    "%sRMSG $G p.a 1\r\n1\r\nRMSG $G p.a 1\r\n2\r\nRMSG $G p.a 1\r\n3\r\nRMSG $G "
                    "p.a 1\r\n4\r\n",
                    lver("p.a", in(1), DEAD, 4));
    cr_expect_str_eq(heard(c), "MSG p.a 1 1\r\n3\r\nMSG p.a 1 1\r\n4\r\n");
    cr_expect_eq(fixture.broker.global.losses.by_reason[LOSS_REPLACED], 2);
}

/* <options> is the byte that follows the filter. */
static void subscribe_with(struct peer *device, const char *filter, char options)
{
    struct buffer body = {.max = SIZE_MAX};

    buffer_put(&body, bytes_of("\0\1\0", 3));
    device_put_string(&body, filter);
    buffer_put(&body, bytes_of(&options, 1));
    device_sends_buffer(device, 0x82, &body);
    settle();
    cr_assert_str_eq(device_hears(device), "SUBACK\r\n");
}

static struct peer *subscribed_device(unsigned shard, const char *filter, char options)
{
    struct peer *device;

    fixture.port_kind = PORT_MQTT;
    device = &join_saying(shard, NULL)->peer;
    fixture.port_kind = PORT_NATS;
    device_connects(device, (struct device){.is_v5 = true});
    device_hears(device);
    subscribe_with(device, filter, options);
    return device;
}

static struct fake_route *begin_retaining(void)
{
    cluster_open(2);
    fixture.broker.accounts.last_values.retained_count_max = -1;
    fixture.broker.accounts.last_values.retained_bytes_max = -1;
    configure("");
    return offering_node("b");
}

/* The value "2" arrives before the retained messages "1", "2" and "3", which name two queue groups. */
static void overtake_retained(struct fake_route *b)
{
    fake_route_say(b, lval("r.a", in(2), DEAD, "2"));
    fake_route_say(b, lver("r.a", in(1), DEAD, 3));
    for (int i = 1; i <= 3; i++)
        fake_route_sayf(b, "RMSG $G r.a | _sys_.* g0 g1 1\r\n%d\r\n", i);
}

#define TO_DEVICE(body) "MSG r/a \r\n" body "\r\n"
#define TO_CLIENT(body) "MSG r.a 1 1\r\n" body "\r\n"
#define NO_RETAINED 0x20

Test(value_exchange, overtaken_retained_message_is_only_for_those_without_its_value)
{
    struct fake_route *b = begin_retaining();
    struct peer *devices[2], *members[2];
    struct client *clients[2];

    for (unsigned i = 0; i < 2; i++) {
        devices[i] = subscribed_device(i, "r/+", 0);
        members[i] = subscribed_device(i, text_of("$share/g%u/r/+", i), 0);
        clients[i] = subscriber(i, "SUB r.* 1\r\n");
    }
    overtake_retained(b);
    for (unsigned i = 0; i < 2; i++) {
        cr_expect_str_eq(device_hears(devices[i]), TO_DEVICE("2") TO_DEVICE("3"), "shard %u", i);
        cr_expect_str_eq(heard(clients[i]), TO_CLIENT("1") TO_CLIENT("2") TO_CLIENT("3"));
        cr_expect_str_eq(device_hears(members[i]), TO_DEVICE("1") TO_DEVICE("2") TO_DEVICE("3"));
    }
    cr_expect_eq(fixture.broker.global.losses.by_reason[LOSS_REPLACED], 4);
}

Test(value_exchange, device_that_has_never_wanted_retained_messages_gets_only_live_ones)
{
    struct fake_route *b = begin_retaining();
    struct peer *never[2], *formerly, *now;

    for (unsigned i = 0; i < 2; i++)
        never[i] = subscribed_device(i, "r/+", NO_RETAINED);
    subscribe_with(never[1], "r/+", NO_RETAINED);
    formerly = subscribed_device(0, "r/+", 0);
    subscribe_with(formerly, "r/+", NO_RETAINED);
    now = subscribed_device(0, "r/+", NO_RETAINED);
    subscribe_with(now, "r/+", 0);
    overtake_retained(b);
    for (unsigned i = 0; i < 2; i++)
        cr_expect_str_eq(device_hears(never[i]), TO_DEVICE("1") TO_DEVICE("2") TO_DEVICE("3"));
    cr_expect_str_eq(device_hears(formerly), TO_DEVICE("2") TO_DEVICE("3"));
    cr_expect_str_eq(device_hears(now), TO_DEVICE("2") TO_DEVICE("3"));
}

Test(value_exchange, reload_that_adds_the_option_repeats_no_message)
{
    struct fake_route *b;
    struct client *c, *later;

    begin(1, "");
    c = subscriber(0, "SUB p.* 1\r\n");
    b = new_node("b");
    configure(PRICES);
    later = subscriber(0, "SUB p.* 1\r\n");
    settle();
    fake_route_say(b, "LVSYNC $G OFFER\r\n");
    settle();
    fake_route_sayf(b, "LVAL $G p.a %llu 8 %lld 0 1\r\n1\r\n", in(-SECOND), SECOND);
    cr_expect_str_eq(value_of("p.a"), "1");
    cr_expect_eq(count_of(heard(c), "MSG"), 0);
    cr_expect_eq(count_of(heard(later), "MSG p.a "), 1);
}

/* Returns a node that offers its values, after a reload has added the option. *old has subscribed before. */
static struct fake_route *offer_after_reload(struct client **old)
{
    struct fake_route *b;

    begin(1, "");
    *old = subscriber(0, "SUB p.* 1\r\n");
    b = new_node("b");
    configure(PRICES);
    settle();
    fake_route_say(b, "LVSYNC $G OFFER\r\n");
    settle();
    return b;
}

Test(value_exchange, value_from_before_a_reload_is_no_news_also_if_it_beats_an_older_one)
{
    struct client *old;
    struct fake_route *b = offer_after_reload(&old);

    fake_route_sayf(b, "LVAL $G p.a %llu 8 %lld 0 1\r\n1\r\n", in(-2 * SECOND), 2 * SECOND);
    fake_route_sayf(b, "LVAL $G p.a %llu 8 %lld 0 1\r\n2\r\n", in(-SECOND), SECOND);
    cr_expect_str_eq(value_of("p.a"), "2");
    cr_expect_eq(count_of(heard(old), "MSG"), 0);
}

Test(value_exchange, value_is_news_only_if_its_way_cannot_hide_that_it_is_older_than_a_reload)
{
    struct client *old;
    struct fake_route *b = offer_after_reload(&old);

    pass(1);
    fake_route_sayf(b, "LVAL $G p.a %llu 8 0 0 1\r\n1\r\n", in(-2 * SECOND));
    cr_expect_str_eq(value_of("p.a"), "1");
    cr_expect_eq(count_of(heard(old), "MSG"), 0);
    pass(10);
    fake_route_say(offering_node("c"), lval("p.a", in(0), DEAD, "2"));
    cr_expect_str_eq(value_of("p.a"), "2");
    cr_expect_eq(count_of(heard(old), "MSG p.a "), 1);
}

Test(value_exchange, importing_account_gets_a_value_that_wins)
{
    struct fake_route *b;
    struct client *c;

    begin(1, "no_auth_user: w\naccounts { A { " PRICES "exports: [ { stream: \"p.>\" } ] }\n"
             "W { users: [ { user: w, password: x } ],"
             " imports: [ { stream: { account: A, subject: \"p.>\" }, prefix: a } ] } }");
    c = subscriber(0, "SUB a.p.* 1\r\n");
    b = new_node("b");
    fake_route_say(b, "LVSYNC A OFFER\r\n");
    settle();
    fake_route_sayf(b, "LVAL A p.x %llu 8 0 0 1\r\n1\r\n", in(0));
    cr_expect_eq(count_of(heard(c), "MSG a.p.x 1 "), 1);
}

/* --- freed accounts --------------------------------------------------------------------------- */

static bool is_shop_freed(void)
{
    for (int i = 0; i < 2; i++) {
        struct idle_accounts idle = {0};

        settle();
        idle_accounts_look(&idle, fixture.shards[SHARD_HOME]);
        idle_accounts_free(&idle, fixture.shards, fixture.shard_count);
    }
    return accounts_find(&fixture.broker.accounts, bytes_of_str("shop")) == NULL;
}

Test(value_exchange, account_is_freed_after_its_exchange_and_a_later_offer_is_still_answered)
{
    struct fake_route *b;

    begin(1, "accounts { shop { last_value: a } }");
    b = new_node("b");
    settle();
    fake_route_say(b, "LVSYNC shop OFFER\r\n");
    configure("");
    cr_assert_not(is_shop_freed());
    fake_route_say(b, "LVSYNC shop END\r\n");
    cr_assert(is_shop_freed());
    fake_route_heard(b);
    fake_route_say(b, "LVSYNC shop OFFER\r\n");
    cr_expect_str_eq(fake_route_heard(b), "LVSYNC shop WANT -\r\n");
    configure("accounts { shop { last_value: a } }");
    settle();
    cr_expect_eq(count_of(fake_route_heard(b), "LVSYNC shop ASK"), 1);
}

Test(value_exchange, node_that_had_no_rules_learns_of_all_holds_again)
{
    struct fake_route *b;

    begin(1, "last_value: { subject: a, ends_with_client: true }");
    say(join(0), "PUB a 1\r\n1\r\n");
    b = new_node("b");
    ask(b);
    fake_route_say(b, "LVSYNC $G NONE\r\n");
    cr_assert_eq(count_of(fake_route_heard(b), "HOLD a"), 1);
    ask(b);
    cr_expect_eq(count_of(fake_route_heard(b), "HOLD a"), 1);
}
