/* Versions and the exchange of last values, line by line. tests/sim plays them between whole nodes. */
#include "tests/unit/features/values/value_lines.h"
#include "tests/unit/protocols/mqtt/device.h"

TestSuite(value_exchange, .fini = fixture_close);

/* --- versions --------------------------------------------------------------------------------- */

Test(value_exchange, other_servers_never_receive_these_lines)
{
    const char *const kinds[][2] = {
        {STOCK_VERSION, ""},
        {NATTER_VERSION, ""}, /* built without last values */
        {"2.11.0-natter.9", ",\"natter_proto\":99,\"value_versions\":true"},
        {NATTER_VERSION, ",\"lookupd\":true" VERSIONS}};
    struct leaf *leaf;

    begin(1, PRICES);
    leaf = fake_leaf_joins("west");
    fake_leaf_say(leaf, "LS+ p.>\r\n");
    for (int i = 0; i < 4; i++) {
        struct fake_route *n = fake_route_connects(text_of("%c", 'a' + i));

        n->version = kinds[i][0];
        n->more = kinds[i][1];
        fake_route_introduces_itself(n);
        fake_route_say(n, "RS+ $G p.>\r\n");
        say(join(0), "PUB p.a 1\r\n1\r\n");
        have(n, "first", "");
        configure(text_of(PRICES "of_nodes { import { deny: x%d } }", i));
        pass(1);
        cr_expect_null(strstr(fake_route_heard(n), "LV"));
    }
    cr_expect_null(strstr(fake_leaf_heard(leaf), "LV"));
}

Test(value_exchange, only_messages_to_stored_subjects_have_stamps_also_from_other_shards)
{
    struct fake_route *b;
    const char *text;

    begin(2, PRICES);
    b = met_node("b");
    fake_route_say(b, "RS+ $G >\r\n");
    say(join(1), "PUB p.a 1\r\n1\r\nPUB p.a 1\r\n2\r\nPUB q 1\r\n3\r\n");
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "LVER"), 1);
    cr_expect_eq(count_of(text, "RMSG"), 3);
    cr_expect_eq(number_after(text, "LVER 2 ", 0), version_of("p.a") - 1);
    cr_expect_eq(count_of(text, text_of(" 0 %llu 0\r\nRMSG $G p.a 1\r\n1\r\nRMSG $G p.a 1\r\n2\r\n",
                                        version_of("p.a") - 1)),
                 1, "%s", text);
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
    cr_expect_eq(number_after(strstr(text, "RMSG"), "LVER 1 ", 2),
                 number_after(text, "LVER 1 ", 3));
    cr_expect_gt(number_after(strstr(text, "RMSG"), "LVER 1 ", 0),
                 number_after(text, "LVER 1 ", 0));
}

Test(value_exchange, late_message_is_followed_by_the_newer_value)
{
    struct fake_route *b;
    struct client *c;

    begin(1, PRICES);
    b = met_node("b");
    say(join(0), "PUB p.a 3\r\nnew\r\n");
    c = subscriber(0, "SUB p.a 1\r\n");
    fake_route_sayf(b, "%sRMSG $G p.a 3\r\nold\r\n", lver(in(-12 * SECOND), 1));
    cr_expect_str_eq(bodies(c), "old (new) ");
    cr_expect_str_eq(value_of("p.a"), "new");
}

Test(value_exchange, messages_of_one_line_keep_their_versions_when_they_arrive_apart)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = met_node("b");
    fake_route_sayf(b, "%sRMSG $G p.a 1\r\n1\r\n", lver(in(-9), 2));
    fake_route_say(b, "RMSG $G p.a 1\r\n2\r\n");
    cr_expect_str_eq(value_of("p.a"), "2");
    cr_expect_eq(version_of("p.a"), in(-8));
    fake_route_sayf(b, "%sRMSG $G q 1\r\n1\r\nRMSG $G p.a 1\r\n3\r\n", lver(in(0), 1));
    cr_expect_str_eq(value_of("p.a"), "", "the stamp was only for q");
}

Test(value_exchange, message_wins_against_all_that_its_node_has_seen)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = met_node("b");
    fake_route_say(b, entry("p.a", in(200 * SECOND), "fast clock"));
    say(join(0), "PUB p.a 1\r\n1\r\n");
    cr_expect_str_eq(value_of("p.a"), "1");
    cr_expect_gt(version_of("p.a"), in(200 * SECOND));
}

Test(value_exchange, version_at_the_end_of_the_range_is_refused)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = met_node("b");
    fake_route_say(b, entry("p.a", STAMP_NS_MAX, "1"));
    fake_route_sayf(b, "%sRMSG $G p.b 1\r\n2\r\n", lver(STAMP_NS_MAX - 1, 1));
    cr_expect_eq(probe_figures(&fixture.broker.global).values, 0);
    say(join(0), "PUB p.a 1\r\n3\r\n");
    cr_expect_str_eq(value_of("p.a"), "3");
    cr_expect_lt(version_of("p.a"), in(SECOND));
}

Test(value_exchange, wrong_clock_is_logged_with_its_node)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = met_node("b");
    fixture_keep_log();
    fake_route_sayf(b, "%sRMSG $G p.a 1\r\n1\r\n", lver(in(299 * SECOND), 1));
    cr_expect_null(strstr(fixture_log(), "wrong_clock"));
    fake_route_sayf(b, "%sRMSG $G p.a 1\r\n1\r\n", lver(in(3600 * SECOND), 1));
    cr_expect_not_null(
        strstr(fixture_log(), "last_value.wrong_clock peer=\"b\" ahead_seconds=3600\n"), "%s",
        fixture_log());
}

/* --- routes ----------------------------------------------------------------------------------- */

Test(value_exchange, node_without_the_option_says_so_and_greets_after_a_reload)
{
    struct fake_route *b;

    begin(1, "");
    b = new_node("b");
    settle();
    cr_expect_null(strstr(fake_route_heard(b), "LV"));
    fake_route_say(b, "LVSYNC $G HAVE first 1 8\r\nLVSYNC nobody HAVE first 1 8\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), " HAVE reply 0 0\r\n"), 2);
    configure(PRICES);
    settle();
    cr_expect_eq(count_of(fake_route_heard(b), "LVSYNC $G HAVE first "), 1);
}

/* In operator mode, the announcement makes the other node load the account. */
Test(value_exchange, first_value_is_announced_despite_a_late_reply_without_rules)
{
    struct fake_route *b;
    struct client *c;

    begin(2, PRICES);
    b = new_node("b");
    c = join(1);
    settle();
    cr_assert_eq(count_of(fake_route_heard(b), "HAVE first"), 1);
    fixture.is_still = true; /* the reply arrives before the home shard maintains the store */
    say(c, "PUB p.a 1\r\n1\r\n");
    fake_route_say(b, "LVSYNC $G HAVE reply 0 0\r\n");
    fixture.is_still = false;
    settle();
    cr_expect_eq(count_of(fake_route_heard(b), text_of(":%llu:0\r\n", version_of("p.a"))), 1);
    pass(3);
    cr_expect_eq(count_of(fake_route_heard(b), "HAVE"), 0);
}

Test(value_exchange, values_and_deletions_are_sent_with_stamps_and_ages)
{
    unsigned long long value_ns, deletion_ns;
    struct fake_route *b;
    const char *text;
    unsigned sequence;

    begin(1, PRICES);
    b = met_node("b");
    say(join(0), "PUB p.a 1\r\n1\r\nPUB p.b 0\r\n\r\n");
    value_ns = version_of("p.a");
    deletion_ns = version_of("p.b");
    pass(0.2);
    fake_route_heard(b);
    text = fetch(b, "");
    sequence = (unsigned)number_after(text, "DONE 0 ", 0);
    cr_expect_str_eq(
        text,
        text_of("LVAL $G p.a message %llu 200000000 %u %llu 0 0 1\r\n1\r\n"
                "LVAL $G p.b message %llu 200000000 %u %llu 0 0 0\r\n\r\nLVSYNC $G DONE 0%s\r\n",
                value_ns, sequence, value_ns, deletion_ns, sequence, deletion_ns,
                progress(sequence, deletion_ns)));
}

Test(value_exchange, expired_value_that_has_replaced_another_leaves_a_deletion)
{
    const char *expiring = " 36 41\r\nNATS/1.0\r\nMqtt-Message-Expiry: 1\r\n\r\nclose\r\n";
    unsigned long long opened_ns;
    struct fake_route *b;

    begin(1, PRICES);
    say(join(0), "PUB p.a 4\r\nopen\r\n");
    opened_ns = version_of("p.a");
    say(join(0), text_of("HPUB p.a%sHPUB p.new%s", expiring, expiring));
    pass(2);
    probe_check(&fixture.broker.global);
    b = met_node("b");
    cr_expect_eq(count_of(fetch(b, ""), "LVAL $G p.a "), 1);
    fake_route_say(b, entry("p.a", opened_ns, "open"));
    cr_expect_str_eq(value_of("p.a"), "");
    cr_expect_eq(version_of("p.new"), 0);
}

Test(value_exchange, repaired_value_of_a_lost_node_is_announced_to_the_other_nodes)
{
    const unsigned sequence = sequence_of("b", SEQUENCE_VALUES);
    const char *repaired = nullptr;
    unsigned long long time_ns = 0;
    struct fake_route *b = nullptr;
    struct fake_route *c = nullptr;
    struct fake_route *d = nullptr;

    begin(1, PRICES);
    time_ns = in(-SECOND);
    repaired = text_of(" repaired=%u\r\n", sequence_of("b", 0));
    c = met_node("c");
    d = met_node("d");
    b = answer_greeting(new_node("b"), progress(sequence, time_ns));
    fake_route_say(b, entry("p.a", time_ns - 1, "a")); /* p.b has changed during the transfer */
    done(b, progress(sequence, time_ns));
    fake_route_leaves(b);
    settle();
    for (int i = 0; i < 2; i++) { /* they are asked one after another */
        struct fake_route *asked = is_asked(c) ? c : d;
        struct fake_route *other = asked == c ? d : c;

        fake_route_say(asked, entry("p.a", time_ns - 1, "a"));
        fake_route_say(asked, entry("p.b", time_ns, "b"));
        settle();
        cr_expect_eq(count_of(fake_route_heard(other), repaired), i == 0 ? 1U : 0U);
        fake_route_heard(asked);
        done(asked, progress(sequence, time_ns));
    }
    cr_expect_str_eq(value_of("p.b"), "b");
}

Test(value_exchange, announced_repair_makes_a_node_ask_for_all_of_the_lost_node)
{
    const char *vector = nullptr;
    const char *want = nullptr;
    struct fake_route *c = nullptr;

    begin(1, PRICES);
    vector = progress(sequence_of("b", SEQUENCE_VALUES), in(-SECOND));
    c = answer_greeting(new_node("c"), vector);
    done(c, vector);
    fake_route_heard(c);
    have(c, "more", vector);
    cr_expect_not(is_asked(c));
    have(c, "more", text_of("%s repaired=%u", vector, sequence_of("b", 0)));
    want = strstr(fake_route_heard(c), " WANT ");
    cr_assert_not_null(want);
    cr_expect_null(strstr(want, vector), "%s", want);
}

Test(value_exchange, higher_version_wins)
{
    struct fake_route *b;

    begin(1, PRICES);
    say(join(0), "PUB p.a 1\r\n1\r\nPUB p.b 1\r\n1\r\nPUB p.c 1\r\n1\r\n");
    b = met_node("b");
    fake_route_say(b, entry("p.a", in(-SECOND), "older"));
    fake_route_say(b, entry("p.b", in(SECOND), "newer"));
    fake_route_say(b, entry("p.c", in(SECOND), ""));
    fake_route_say(b, entry("other", in(SECOND), "x"));
    cr_expect_str_eq(value_of("p.a"), "1");
    cr_expect_str_eq(value_of("p.b"), "newer");
    cr_expect_str_eq(value_of("p.c"), "");
    cr_expect_str_eq(value_of("other"), "");
}

Test(value_exchange, values_with_the_same_version_win_in_either_order)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = met_node("b");
    for (int i = 0; i < 2; i++) {
        unsigned sequence = sequence_of(i == 0 ? "b" : "c", SEQUENCE_VALUES);

        fake_route_say(b, entry_in(sequence, "p.a", in(0), i == 0 ? "1" : "2"));
        fake_route_say(b, entry_in(sequence, "p.b", in(0), i == 0 ? "2" : "1"));
    }
    cr_expect_str_neq(value_of("p.a"), "");
    cr_expect_str_eq(value_of("p.a"), value_of("p.b"));
}

Test(value_exchange, route_permissions_hold_in_both_directions)
{
    struct fake_route *b;
    const char *text;

    begin(1, PRICES "of_nodes { import { deny: p.in }, export { deny: p.out } }");
    say(join(0), "PUB p.out 1\r\n1\r\nPUB p.a 1\r\n1\r\n");
    b = met_node("b");
    fake_route_say(b, entry("p.in", in(0), "x"));
    cr_expect_str_eq(value_of("p.in"), "");
    text = fetch(b, "");
    cr_expect_eq(count_of(text, "LVAL $G p.a "), 1);
    cr_expect_eq(count_of(text, "LVAL $G p.out"), 0);
}

Test(value_exchange, values_come_from_one_node_after_another_and_known_ones_are_left_out)
{
    struct fake_route *b, *c;
    const char *vector;

    begin(1, PRICES);
    vector = progress(sequence_of("b", SEQUENCE_VALUES), in(0));
    b = answer_greeting(new_node("b"), vector);
    c = answer_greeting(new_node("c"), vector);
    cr_expect(is_asked(b));
    fake_route_say(b, entry("p.a", in(0), "1"));
    cr_expect_not(is_asked(c));
    done(b, vector);
    cr_expect_eq(count_of(fake_route_heard(c), text_of("WANT all 0%s message_ids\r\n", vector)), 1);
    cr_expect_eq(count_of(fetch(c, vector), "LVAL"), 0);
    cr_expect_eq(count_of(fetch(c, ""), "LVAL"), 1);
}

Test(value_exchange, ready_node_fetches_from_a_starting_one_only_what_does_not_arrive_by_itself)
{
    struct fake_route *c;

    begin(1, PRICES);
    c = fake_route_connects("c");
    c->version = NATTER_VERSION;
    c->more = VERSIONS ",\"unready\":true";
    fake_route_introduces_itself(c);
    answer_greeting(c, progress(sequence_of("b", SEQUENCE_VALUES), in(0)));
    cr_expect_not(is_asked(c));
    pass(0.5);
    cr_expect(is_asked(c));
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
    fake_route_say(b, "LVSYNC $G WANT all 0\r\n");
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
    fake_route_say(b, "RS+ $G news\r\nLVSYNC $G WANT all 0\r\n");
    say(c, "PUB news 1\r\n1\r\n");
    fake_route_leaves(b);
    cr_expect_eq(fixture.broker.global.losses.by_reason[LOSS_ROUTE_CLOSED], 1);
}

Test(value_exchange, node_whose_route_has_just_closed_is_no_replica)
{
    struct fake_route *b;

    begin(1, PRICES);
    say(join(0), "PUB p.a 1\r\n1\r\n");
    b = met_node("b");
    peer_close(&b->route->peer, STATUS_PEER_CLOSED);
    cr_expect_eq(modules[values_slot].module->count_lost_on_stop(fixture.shards[0]), 1);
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
    pass(0.5);
    cr_expect_not(test_cluster.admission.is_ready);
    answer_greeting(b, progress(sequence_of("b", SEQUENCE_VALUES), in(0)));
    pass(1);
    cr_expect_not(test_cluster.admission.is_ready);
    fake_route_sayf(b, "LVSYNC $G CHECK 7%s\r\n",
                    progress(sequence_of("b", SEQUENCE_VALUES), in(0)));
    settle();
    cr_expect_eq(count_of(fake_route_heard(b), "GOT 7\r\n"), 1, "no publisher waits for it");
    done(b, progress(sequence_of("b", SEQUENCE_VALUES), in(0)));
    cr_expect(test_cluster.admission.is_ready);
}

Test(value_exchange, node_without_rules_becomes_ready_although_its_daemon_is_down)
{
    fixture_open(1);
    cluster_options(&fixture.options);
    name_lookupd(ip_of("d"), 4160);
    cr_assert(cluster_begin());
    pass(31);
    cr_expect(test_cluster.admission.is_ready);
    configure(PRICES);
    cr_expect_null(broker_find_unready_module(fixture.shards[0]), "it stays ready");
}

/* Starts a node that asks b for its values. b answers PINGs, but never sends the transfer. */
static void begin_with_hung_source(void)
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
    answer_greeting(b, progress(sequence_of("b", SEQUENCE_VALUES), in(0)));
    cr_assert(is_asked(b));
}

static bool is_ready_after(int seconds)
{
    for (int i = 0; i < seconds; i++) {
        pass(1);
        settle();
    }
    return test_cluster.admission.is_ready;
}

Test(value_exchange, new_node_skips_a_hung_source_if_another_has_supplied_the_values)
{
    const char *vector;

    begin_with_hung_source();
    cr_assert_not(is_ready_after(2));
    vector = progress(sequence_of("b", SEQUENCE_VALUES), in(0));
    done(answer_greeting(new_node("c"), vector), vector);
    cr_expect_not(is_ready_after(25));
    cr_expect(is_ready_after(6));
}

Test(value_exchange, new_node_waits_for_its_only_source_and_reports_that_it_hangs)
{
    const struct module *values = modules[values_slot].module;

    begin_with_hung_source();
    met_node("empty");
    cr_assert_not(is_ready_after(25));
    cr_expect_null(values->problem(fixture.shards[0]));
    cr_assert_not(is_ready_after(200));
    cr_expect_eq(count_of(values->problem(fixture.shards[0]), "last_value.source_stalled"), 1);
}

Test(value_exchange, invalid_lines_close_the_route)
{
    static const struct {
        const char *text;
        enum status status;
    } rows[] = {{"LVER 1 x 3 4\r\n", STATUS_BAD_ARGUMENTS},
                {"LVAL $G p.a 1 2 0 0\r\n\r\n", STATUS_BAD_ARGUMENTS},
                {"LVSYNC $G WANT abc >\r\n", STATUS_BAD_ARGUMENTS},
                {"LVSYNC $G HAVE some 1 8\r\n", STATUS_BAD_ARGUMENTS},
                {"LVSYNC $G CHECK x\r\n", STATUS_BAD_ARGUMENTS}};

    begin(1, PRICES);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct fake_route *n = met_node(text_of("%c", 'a' + (int)i));

        fake_route_say(n, rows[i].text);
        cr_expect_eq(fake_route_status(n), rows[i].status, "%s", rows[i].text);
    }
}

Test(value_exchange, new_route_permissions_begin_the_exchange_again)
{
    static struct options before;
    struct fake_route *b;

    begin(1, PRICES "of_nodes { export { deny: p.a } }");
    b = met_node("b");
    fetch(b, "");
    pass(0.2);
    before = fixture.options; /* the node compares the new options with these */
    test_cluster.dial_targets.options = &before;
    configure(PRICES);
    answer_greeting(b, progress(sequence_of("b", SEQUENCE_VALUES), in(0)));
    cr_expect_eq(count_of(fake_route_heard(b), "WANT all 0 message_ids\r\n"), 1);
}

/* --- existing subscriptions ------------------------------------------------------------------- */

Test(value_exchange, value_from_the_home_shard_does_not_follow_a_later_message)
{
    struct fake_route *b;
    struct client *c;

    begin(2, PRICES);
    c = subscriber(1, "SUB p.* 1\r\n");
    b = met_node("b");
    fixture.is_still = true;
    fake_route_say(b, entry("p.a", in(-SECOND), "1"));
    fake_route_say(b, entry("p.b", in(-SECOND), text_of("%020000d", 0)));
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
    b = met_node("b");
    fake_route_say(b, "RS+ $G p.>\r\n");
    fake_route_heard(b);
    heard(member);
    fake_route_say(b, entry("p.a", in(2), "2"));
    fake_route_say(b, entry("p.a", in(2), "2"));
    fake_route_say(b, entry("p.a", in(1), "1"));
    for (unsigned i = 0; i < 2; i++) {
        const char *text = heard(clients[i]);

        cr_expect_eq(count_of(text, "MSG "), 1, "%s", text);
        cr_expect_eq(count_of(text, "NATS/1.0\r\nNats-Last-Value-Age: "), 1, "%s", text);
        cr_expect_eq(count_of(text, "\r\n\r\n2\r\n"), 1, "%s", text);
    }
    cr_expect_str_eq(heard(member), "");
    cr_expect_eq(count_of(fake_route_heard(b), "p.a"), 0);
}

Test(value_exchange, overtaken_messages_are_delivered_and_a_loser_is_followed_by_the_value)
{
    struct fake_route *b;
    struct client *c;

    begin(2, PRICES);
    c = subscriber(1, "SUB p.* 1\r\n");
    b = met_node("b");
    fake_route_say(b, entry("p.a", in(2), "2"));
    heard(c);
    for (int i = 1; i <= 3; i++)
        fake_route_sayf(b, "%sRMSG $G p.a 1\r\n%d\r\n", lver(in(i), 1), i);
    cr_expect_str_eq(bodies(c), "1 (2) 2 3 ");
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
    fixture.broker.accounts.store_settings.retained_bytes_max = -1;
    configure("");
    return met_node("b");
}

/* The value "2" arrives before the retained messages "1", "2" and "3", which name two queue groups. */
static void overtake_retained(struct fake_route *b)
{
    fake_route_say(b, text_of("LVAL $G r.a retained %llu 0 %u %llu 0 0 1\r\n2\r\n", in(2),
                              sequence_of("b", SEQUENCE_VALUES), in(2)));
    fake_route_say(b, lver(in(1), 3));
    for (int i = 1; i <= 3; i++)
        fake_route_sayf(b, "RMSG $G r.a | _sys_.* g0 g1 1\r\n%d\r\n", i);
}

#define TO_DEVICE(body) "MSG r/a \r\n" body "\r\n"
#define TO_CLIENT(body) "MSG r.a 1 1\r\n" body "\r\n"
#define WITH_STORED TO_DEVICE("2") TO_DEVICE("1") TO_DEVICE("2") TO_DEVICE("2") TO_DEVICE("3")
#define NO_RETAINED 0x20

Test(value_exchange, fetched_retained_message_is_only_for_plain_subscriptions_of_devices)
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
        cr_expect_str_eq(device_hears(devices[i]), WITH_STORED, "shard %u", i);
        cr_expect_str_eq(heard(clients[i]), TO_CLIENT("1") TO_CLIENT("2") TO_CLIENT("3"));
        cr_expect_str_eq(device_hears(members[i]), TO_DEVICE("1") TO_DEVICE("2") TO_DEVICE("3"));
    }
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
    cr_expect_str_eq(device_hears(formerly), WITH_STORED);
    cr_expect_str_eq(device_hears(now), WITH_STORED);
}

Test(value_exchange, importing_account_gets_no_fetched_value)
{
    struct fake_route *b;
    struct client *c;

    begin(1, "no_auth_user: w\naccounts { A { " PRICES "exports: [ { stream: \"p.>\" } ] }\n"
             "W { users: [ { user: w, password: x } ],"
             " imports: [ { stream: { account: A, subject: \"p.>\" }, prefix: a } ] } }");
    c = subscriber(0, "SUB a.p.* 1\r\n");
    b = new_node("b");
    fake_route_say(b, "LVSYNC A HAVE reply 1 8\r\n");
    settle();
    fake_route_sayf(b, "LVAL A p.x message %llu 0 9 %llu 0 0 1\r\n1\r\n", in(0), in(0));
    cr_assert_str_eq(probe_value(accounts_find(&fixture.broker.accounts, bytes_of_str("A")), "p.x"),
                     "1");
    cr_expect_str_eq(bodies(c), "");
}

/* --- removed rules ---------------------------------------------------------------------------- */

Test(value_exchange, account_loses_its_rules_during_its_exchange_and_later_lines_are_still_answered)
{
    struct fake_route *b;

    begin(1, "accounts { shop { last_value: a } }");
    b = new_node("b");
    fake_route_say(b, "LVSYNC shop HAVE reply 1 8 9:5:5:0\r\n");
    settle();
    cr_assert(is_asked(b));
    configure("");
    settle();
    fake_route_heard(b);
    fake_route_say(b, "LVSYNC shop DONE 0\r\nLVSYNC shop WANT all 0\r\nLVSYNC shop CHECK 7\r\n");
    cr_expect_str_eq(fake_route_heard(b), "LVSYNC shop HAVE reply 0 0\r\nLVSYNC shop GOT 7\r\n");
    configure("accounts { shop { last_value: a } }");
    settle();
    cr_expect_eq(count_of(fake_route_heard(b), "LVSYNC shop HAVE first"), 1);
}

Test(value_exchange, node_that_had_no_rules_learns_of_all_holds_again)
{
    struct fake_route *b;

    begin(1, "last_value: { subject: a, presence: true }");
    say(join(0), "PUB a 1\r\n1\r\n");
    b = answer_greeting(new_node("b"), "");
    fake_route_say(b, "LVSYNC $G HAVE first 0 0\r\n");
    cr_assert_eq(count_of(fake_route_heard(b), "HOLD a"), 1);
    have(b, "first", "");
    cr_expect_eq(count_of(fake_route_heard(b), "HOLD a"), 1);
}

#define PRESENCE "last_value: [ {subject: \"p.>\", presence: true} ]\n"
#define PUBLISH_BOTH "PUB p.open 1\r\n1\r\nPUB p.secret 1\r\n1\r\n"

Test(value_exchange, other_node_learns_only_the_holds_that_this_one_exports)
{
    struct fake_route *b;
    const char *text;

    begin(1, PRESENCE "of_nodes { export { deny: p.secret } }");
    b = met_node("b");
    say(join(0), PUBLISH_BOTH);
    settle();
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, " HOLD p.open yes\r\n"), 1, "%s", text);
    cr_expect_eq(count_of(text, " HOLD p.secret"), 0, "%s", text);
}

Test(value_exchange, other_node_holds_only_values_that_this_one_imports)
{
    struct client *c;

    begin(1, PRESENCE "of_nodes { import { deny: p.secret } }");
    c = join(0);
    say(c, PUBLISH_BOTH);
    fake_route_say(met_node("b"), "LVSYNC $G HOLD p.open yes\r\nLVSYNC $G HOLD p.secret yes\r\n");
    leave(c);
    cr_assert_str_eq(value_of("p.secret"), "1");
    for (int i = 0; i < 20; i++) {
        pass(0.5);
        settle();
    }
    cr_expect_str_eq(value_of("p.open"), "1");
    cr_expect_str_neq(value_of("p.secret"), "1");
}

/* Otherwise a user who may not publish to p.gold could set its value at other nodes. */
Test(value_exchange, fetched_value_keeps_the_nul_in_its_subject)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = met_node("b");
    say_bytes(join(0), LITERAL("PUB p.gold\0x 1\r\n1\r\n"));
    fake_route_say(b, "LVSYNC $G WANT all 0\r\n");
    settle();
    cr_expect(has_bytes(peer_hears(&b->route->peer), LITERAL("LVAL $G p.gold\0x message ")));
}

Test(value_exchange, only_a_starting_node_takes_a_presence_value_whose_client_is_away)
{
    struct fake_route *b;

    begin(1, "last_value: [ { subject: \"p.>\", presence: true, grace: 2s } ]\n");
    b = met_node("b");
    test_cluster.admission.is_ready = false;
    fake_route_say(b, entry("p.ann", in(0), "busy"));
    test_cluster.admission.is_ready = true;
    fake_route_say(b, entry("p.bob", in(1), "busy"));
    cr_expect_str_eq(value_of("p.ann"), "busy");
    cr_expect_str_neq(value_of("p.bob"), "busy");
    pass(2.5);
    cr_expect_str_neq(value_of("p.ann"), "busy");
}
