/* The exchange of last values over leaf connections, line by line. */
#include "tests/unit/broker/session/value_lines.h"

TestSuite(value_exchange_leaf, .fini = fixture_close);

/* It has asked and offered, and the node has answered both. */
static struct leaf *offering_leaf(const char *name)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf,
                  text_of("CONNECT {\"name\":\"%s\",\"headers\":true" VERSIONS "}\r\n", name));
    fake_leaf_say(leaf, "LVSYNC - ASK\r\nLVSYNC - OFFER\r\n");
    settle();
    return leaf;
}

Test(value_exchange_leaf, leaf_node_reads_and_writes_only_what_it_may)
{
    struct leaf *leaf;
    const char *text;

    begin(1, PRICES "authorization { default_permissions: "
                    "{ publish: \"p.up.*\", subscribe: \"p.down.*\" } }");
    say(join(0), "PUB p.up.secret 1\r\n1\r\n");
    for (int i = 0; i < 2; i++)
        fake_route_sayf(fake_route_dials_in(i == 0 ? "b" : "c"), "RMSG $G p.down.%d 1\r\n1\r\n", i);
    leaf = offering_leaf("west");
    cr_expect_eq(count_of(fake_leaf_heard(leaf), "LVSYNC - WANT - p.>\r\n"), 1, "no digests");
    fake_leaf_say(leaf, lval("p.up.a", in(0), DEAD, "1"));
    fake_leaf_say(leaf, lval("p.down.0", in(SECOND), DEAD, "forged"));
    cr_expect_str_eq(value_of("p.up.a"), "1");
    cr_expect_str_eq(value_of("p.down.0"), "1");
    cr_expect_str_eq(value_of("p.up.secret"), "1");
    fake_leaf_say(leaf, "LVSYNC - WANT - >\r\n");
    text = fake_leaf_heard(leaf);
    cr_expect_eq(count_of(text, "LVAL - p.down."), 2, "%s", text);
    cr_expect_eq(count_of(text, "p.up"), 0, "%s", text);
}

Test(value_exchange_leaf, leaf_node_cannot_withhold_the_messages_of_a_node_by_naming_it_as_author)
{
    struct fake_route *b;
    struct client *c;

    begin(1, PRICES);
    b = met_node("b");
    fake_leaf_say(offering_leaf("west"), lval("p.a", in(50 * SECOND), author_of("b"), "forged"));
    cr_assert_str_eq(value_of("p.a"), "forged");
    c = subscriber(0, "SUB p.a 1\r\n");
    fake_route_sayf(b, "%sRMSG $G p.a 1\r\n1\r\n", lver("p.a", in(0), author_of("b"), 1));
    cr_expect_str_eq(heard(c), "MSG p.a 1 1\r\n1\r\n");
}

/* A message of <author> with its version. */
static void leaf_publishes(struct leaf *leaf, unsigned long long time_ns, unsigned long long author)
{
    fake_leaf_say(leaf, text_of("%sLMSG p.a 1\r\n1\r\n", lver("p.a", time_ns, author, 1)));
}

Test(value_exchange_leaf, value_of_a_leaf_node_withholds_only_messages_from_its_own_cluster)
{
    struct leaf *west, *north;
    struct fake_route *b;
    struct client *c;

    begin(1, PRICES);
    b = met_node("b");
    west = offering_leaf("west");
    north = offering_leaf("north");
    fake_leaf_say(west, lval("p.a", in(50 * SECOND), DEAD, "forged"));
    c = subscriber(0, "SUB p.a 1\r\n");
    leaf_publishes(north, in(0), DEAD);
    fake_route_sayf(b, "%sRMSG $G p.a 1\r\n2\r\n", lver("p.a", in(0), DEAD, 1));
    cr_expect_str_eq(heard(c), "MSG p.a 1 1\r\n1\r\nMSG p.a 1 1\r\n2\r\n");
    leaf_publishes(west, in(0), DEAD);
    cr_expect_str_eq(heard(c), "");
}

/* Otherwise the other node would withhold the messages of that author. */
Test(value_exchange_leaf, other_nodes_do_not_get_the_author_that_a_leaf_node_has_named)
{
    struct fake_route *b;
    const char *text;

    begin(1, PRICES);
    b = met_node("b");
    fake_route_say(b, "RS+ $G p.>\r\n");
    leaf_publishes(offering_leaf("west"), in(0), author_of("m"));
    text = fetch(b, ">");
    cr_expect(count_of(text, "LVER ") == 1 && count_of(text, "LVAL ") == 1, "%s", text);
    cr_expect_eq(count_of(text, text_of(" %llu ", author_of("m"))), 0, "%s", text);
}

Test(value_exchange_leaf, value_that_returns_from_a_leaf_node_is_not_newer)
{
    struct value_version version;

    begin(1, PRICES);
    say(join(0), "PUB p.a 1\r\n1\r\n");
    version = stored("p.a").version;
    fake_leaf_say(offering_leaf("west"), lval("p.a", version.time_ns, version.author, "2"));
    cr_expect_str_eq(value_of("p.a"), "1");
}

Test(value_exchange_leaf, time_of_a_leaf_node_counts_at_most_a_minute_ahead)
{
    struct leaf *west;

    begin(1, PRICES);
    west = offering_leaf("west");
    leaf_publishes(west, in(61 * SECOND), DEAD);
    fake_leaf_say(west, lval("p.b", in(61 * SECOND), DEAD, "1"));
    fake_leaf_say(west, lval("p.c", in(59 * SECOND), DEAD, "1"));
    cr_expect_str_eq(text_of("%s%s", value_of("p.a"), value_of("p.b")), "11");
    cr_expect_lt(stored("p.a").version.time_ns, in(SECOND));
    cr_expect_lt(stored("p.b").version.time_ns, in(SECOND));
    cr_expect_eq(stored("p.c").version.time_ns, in(59 * SECOND));
}

Test(value_exchange_leaf, values_of_a_leaf_node_are_offered_to_others_without_its_end)
{
    struct leaf *west, *north;

    begin(1, PRICES);
    west = offering_leaf("west");
    north = offering_leaf("north");
    fake_leaf_say(north, "LVSYNC - WANT - >\r\n");
    fake_leaf_heard(north);
    for (int i = 0; i < 3; i++) {
        fake_leaf_say(west, lval(text_of("p.%d", i), in(0), DEAD, "1"));
        pass(0.4);
        settle();
    }
    cr_expect_str_eq(fake_leaf_heard(north), "LVSYNC - OFFER\r\n");
}

Test(value_exchange_leaf, leaf_node_that_calls_itself_a_hub_delays_no_exchange)
{
    struct fake_route *b;

    begin(1, PRICES);
    fake_leaf_say(fake_leaf_connects(), "CONNECT {\"name\":\"west\",\"is_hub\":true}\r\n");
    b = new_node("b");
    settle();
    cr_expect_eq(count_of(fake_route_heard(b), "ASK"), 1);
}

/* Otherwise the answer would confirm a guess about values that it may not read. */
Test(value_exchange_leaf, digests_of_a_leaf_node_with_permissions_do_not_change_the_answer)
{
    struct leaf *leaf;
    const char *want;

    begin(1, PRICES "authorization { default_permissions: { subscribe: \"p.down.*\" } }");
    say(join(0), "PUB p.secret 1\r\n1\r\nPUB p.down.a 1\r\n1\r\n");
    want = strstr(fake_route_heard(offering_node("b")), "LVSYNC $G WANT ");
    cr_assert_not_null(want);
    want = text_of("%s", want);
    leaf = offering_leaf("west");
    fake_leaf_say(leaf, want);
    cr_expect_eq(count_of(fake_leaf_heard(leaf), "LVAL - p.down.a "), 1);
}

Test(value_exchange_leaf, leaf_node_cannot_write_a_subject_that_the_account_maps)
{
    struct last_value_stats stats = {0};
    struct leaf *leaf;

    begin(1, "no_auth_user: w\naccounts { A { " PRICES "mappings: { p.mapped: p.other }, "
             "users: [ { user: w, password: x } ] } }");
    leaf = offering_leaf("west");
    fake_leaf_say(leaf, lval("p.mapped", in(0), DEAD, "1"));
    fake_leaf_say(leaf, lval("p.a", in(0), DEAD, "1"));
    last_values_add_stats(leaf->account, &stats);
    cr_expect_eq(stats.values, 1);
}

Test(value_exchange_leaf, value_that_wins_is_offered_to_the_other_leaf_nodes_without_the_known_ones)
{
    struct leaf *west, *north;
    const char *text;

    begin(1, PRICES);
    say(join(0), "PUB p.known 1\r\n1\r\n");
    west = offering_leaf("west");
    north = offering_leaf("north");
    fake_leaf_say(north, "LVSYNC - WANT - >\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(north), "LVAL - p.known "), 1);
    fake_leaf_say(west, text_of("%sLVSYNC - END\r\n", lval("p.a", in(0), DEAD, "1")));
    pass(0.2);
    cr_expect_str_eq(fake_leaf_heard(north), "LVSYNC - OFFER\r\n");
    fake_leaf_say(north, "LVSYNC - WANT - >\r\n");
    text = fake_leaf_heard(north);
    cr_expect(count_of(text, "LVAL - p.a ") == 1 && count_of(text, "LVAL") == 1, "%s", text);
}

/* Returns whether the node asks <leaf> for values within <seconds>. */
static bool is_asked_within(struct leaf *leaf, double seconds)
{
    fake_leaf_heard(leaf);
    pass(seconds);
    settle();
    return count_of(fake_leaf_heard(leaf), "LVSYNC - ASK\r\n") > 0;
}

/* The leaf node offers and sends the values of p.0 to p.4. */
static void send_five_values(struct leaf *leaf, unsigned long long time_ns)
{
    fake_leaf_say(leaf, "LVSYNC - OFFER\r\n");
    settle();
    for (int i = 0; i < 5; i++)
        fake_leaf_say(leaf, lval(text_of("p.%d", i), time_ns, DEAD, "1"));
    fake_leaf_say(leaf, "LVSYNC - END\r\n");
}

Test(value_exchange_leaf, values_that_a_rate_limit_has_dropped_arrive_later_within_that_limit)
{
    static struct rate_limit limit;
    unsigned long long time_ns;
    struct leaf *leaf;

    begin(1, PRICES);
    leaf = offering_leaf("west");
    fake_leaf_say(leaf, "LVSYNC - END\r\n");
    rate_limit_init(&limit, &(struct rate_limit_limits){
                                .messages_per_second = 10, .messages_burst = 2, .drops = true});
    atomic_store(&fixture.broker.global.rate_limit, &limit);
    turn_set_options(fixture.shards[0], &fixture.options);
    time_ns = in(0);
    for (int i = 0; i < 5; i++) {
        const char *subject = text_of("p.%d", i);

        fake_leaf_say(leaf,
                      text_of("%sLMSG %s 1\r\n1\r\n", lver(subject, time_ns, DEAD, 1), subject));
    }
    cr_expect_str_eq(value_of("p.2"), "");
    cr_expect_not(is_asked_within(leaf, 0.5));
    cr_assert(is_asked_within(leaf, 0.6));
    send_five_values(leaf, time_ns);
    cr_expect_str_eq(value_of("p.3"), "1", "known values cost nothing");
    cr_expect_str_eq(value_of("p.4"), "");
    cr_expect_not(is_asked_within(leaf, 1.5), "the pause has doubled");
    cr_assert(is_asked_within(leaf, 0.6));
    send_five_values(leaf, time_ns);
    cr_expect_str_eq(value_of("p.4"), "1");
    cr_expect_not(is_asked_within(leaf, 5));
    atomic_store(&fixture.broker.global.rate_limit, NULL);
}

Test(value_exchange_leaf, silent_hub_delays_an_exchange_only_once)
{
    struct fake_route *b;

    begin(1, PRICES);
    fake_hub_accepts("");
    b = new_node("b");
    settle();
    cr_expect_eq(count_of(fake_route_heard(b), "ASK"), 0);
    pass(2);
    cr_expect_eq(count_of(fake_route_heard(b), "ASK"), 1);
    ask(b);
    cr_expect_eq(count_of(fake_route_heard(b), "OFFER"), 1);
}
