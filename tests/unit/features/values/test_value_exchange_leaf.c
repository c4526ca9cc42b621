/* The exchange of last values over leaf connections, line by line. */
#include "tests/unit/features/values/value_lines.h"

TestSuite(value_exchange_leaf, .fini = fixture_close);

/* It has rules, and the node has asked for its values. */
static struct leaf *met_leaf(const char *name)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf,
                  text_of("CONNECT {\"name\":\"%s\",\"headers\":true" VERSIONS "}\r\n", name));
    fake_leaf_say(leaf, "LVSYNC - HAVE first 1 0\r\n");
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
    leaf = met_leaf("west");
    cr_expect_eq(count_of(fake_leaf_heard(leaf), "LVSYNC - WANT p.>\r\n"), 1);
    fake_leaf_say(leaf, lval("p.up.a", in(0), "1"));
    fake_leaf_say(leaf, lval("p.down.0", in(SECOND), "forged"));
    cr_expect_str_eq(value_of("p.up.a"), "1");
    cr_expect_str_eq(value_of("p.down.0"), "1");
    cr_expect_str_eq(value_of("p.up.secret"), "1");
    fake_leaf_say(leaf, "LVSYNC - WANT >\r\n");
    text = fake_leaf_heard(leaf);
    cr_expect_eq(count_of(text, "LVAL - p.down."), 2, "%s", text);
    cr_expect_eq(count_of(text, "p.up"), 0, "%s", text);
}

Test(value_exchange_leaf, leaf_node_cannot_withhold_the_messages_of_a_node)
{
    struct fake_route *b;
    struct client *c;

    begin(1, PRICES);
    b = met_node("b");
    fake_leaf_say(met_leaf("west"), lval("p.a", in(50 * SECOND), "forged"));
    cr_assert_str_eq(value_of("p.a"), "forged");
    c = subscriber(0, "SUB p.a 1\r\n");
    fake_route_sayf(b, "%sRMSG $G p.a 1\r\n1\r\n", lver(in(0), 1));
    cr_expect_str_eq(bodies(c), "1 (forged) ");
}

static void leaf_publishes(struct leaf *leaf, unsigned long long time_ns)
{
    fake_leaf_say(leaf, text_of("%sLMSG p.a 1\r\n1\r\n", lver(time_ns, 1)));
}

/* Otherwise it could hide the holes of that sequence, or make readers wait. */
Test(value_exchange_leaf, leaf_node_can_neither_name_nor_learn_a_sequence)
{
    struct fake_route *b;
    struct leaf *leaf;
    const char *text, *vector;

    begin(1, PRICES);
    b = met_node("b");
    fake_route_say(b, "RS+ $G p.>\r\n");
    leaf = met_leaf("west");
    leaf_publishes(leaf, in(0));
    fake_leaf_say(leaf, entry("p.b", in(0), "1"));
    fake_leaf_heard(leaf);
    vector = progress(sequence_of("b", SEQUENCE_VALUES), in(0));
    fake_leaf_say(
        leaf, text_of("LVSYNC - HAVE first 1 8%s\r\nLVSYNC - DONE 5%s\r\nLVSYNC - CHECK 1%s\r\n",
                      vector, vector, vector));
    text = fetch(b, "");
    cr_expect(count_of(text, "LVER ") == 1 && count_of(text, "LVAL ") == 2 &&
                  count_of(text, "DONE 0 ") == 1,
              "%s", text);
    cr_expect_eq(count_of(text, text_of(" %u ", sequence_of("b", SEQUENCE_VALUES))), 0, "%s", text);
    cr_expect_eq(count_of(text, text_of(" %u:", sequence_of("b", SEQUENCE_VALUES))), 0, "%s", text);
    cr_expect_str_eq(fake_leaf_heard(leaf), "LVSYNC - HAVE reply 1 0\r\nLVSYNC - WANT p.>\r\n");
}

/* The node reads its own lines here, as the next node would. */
Test(value_exchange_leaf, highest_age_from_a_leaf_node_closes_no_route)
{
    struct fake_route *b;
    const char *text;

    begin(1, PRICES);
    b = met_node("b");
    fake_leaf_say(met_leaf("west"), text_of("LVAL - p.a message 1 %llu 0 0 0 0 1\r\n1\r\n",
                                            (unsigned long long)STAMP_NS_MAX));
    settle();
    text = strstr(fetch(b, ""), "LVAL");
    cr_assert_not_null(text);
    fake_route_say(b, text);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
}

Test(value_exchange_leaf, highest_version_from_a_leaf_node_closes_no_route)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = met_node("b");
    fake_route_say(b, "RS+ $G q\r\n");
    fake_leaf_say(met_leaf("west"),
                  text_of("%sLMSG r 0\r\n\r\nLMSG q 0\r\n\r\n", lver(STAMP_NS_MAX, 2)));
    fake_route_say(b, fake_route_heard(b));
    cr_expect_eq(fake_route_status(b), STATUS_OK);
}

Test(value_exchange_leaf, value_that_returns_from_a_leaf_node_is_not_delivered_again)
{
    struct client *c;

    begin(1, PRICES);
    say(join(0), "PUB p.a 1\r\n1\r\n");
    c = subscriber(0, "SUB p.a 1\r\n");
    fake_leaf_say(met_leaf("west"), lval("p.a", version_of("p.a"), "1"));
    cr_expect_str_eq(bodies(c), "");
}

Test(value_exchange_leaf, time_of_a_leaf_node_counts_at_most_a_minute_ahead)
{
    struct leaf *west;

    begin(1, PRICES);
    west = met_leaf("west");
    leaf_publishes(west, in(61 * SECOND));
    fake_leaf_say(west, lval("p.b", in(61 * SECOND), "1"));
    fake_leaf_say(west, lval("p.c", in(59 * SECOND), "1"));
    cr_expect_str_eq(text_of("%s%s", value_of("p.a"), value_of("p.b")), "11");
    cr_expect_lt(version_of("p.a"), in(SECOND));
    cr_expect_lt(version_of("p.b"), in(SECOND));
    cr_expect_eq(version_of("p.c"), in(59 * SECOND));
}

Test(value_exchange_leaf, leaf_node_that_calls_itself_a_hub_delays_no_exchange)
{
    struct fake_route *b;

    begin(1, PRICES);
    fake_leaf_say(fake_leaf_connects(), "CONNECT {\"name\":\"west\",\"is_hub\":true}\r\n");
    b = answer_greeting(new_node("b"), progress(sequence_of("b", SEQUENCE_VALUES), in(0)));
    cr_expect(is_asked(b));
}

Test(value_exchange_leaf, leaf_node_cannot_write_a_subject_that_the_account_maps)
{
    struct leaf *leaf;

    begin(1, "no_auth_user: w\naccounts { A { " PRICES "mappings: { p.mapped: p.other }, "
             "users: [ { user: w, password: x } ] } }");
    leaf = met_leaf("west");
    fake_leaf_say(leaf, lval("p.mapped", in(0), "1"));
    fake_leaf_say(leaf, lval("p.a", in(0), "1"));
    cr_expect_eq(probe_figures(leaf->account).values, 1);
}

Test(value_exchange_leaf, value_that_wins_goes_to_the_other_leaf_nodes_without_the_known_ones)
{
    struct leaf *leaves[2];
    const char *text;

    begin(1, PRICES);
    say(join(0), "PUB p.known 1\r\n1\r\nPUB p.not.wanted 1\r\n1\r\n");
    for (int i = 0; i < 2; i++) {
        leaves[i] = met_leaf(i == 0 ? "west" : "north");
        fake_leaf_say(leaves[i], "LVSYNC - WANT q p.*\r\n");
        cr_expect_eq(count_of(fake_leaf_heard(leaves[i]), "LVAL - "), 1);
        pass(1.5);
        fake_leaf_heard(leaves[i]);
    }
    fake_leaf_say(leaves[0], lval("p.a", in(0), "1"));
    pass(1.5);
    text = fake_leaf_heard(leaves[1]);
    cr_expect(count_of(text, "LVAL - p.a ") == 1 && count_of(text, "LVAL") == 1, "%s", text);
    cr_expect_eq(count_of(fake_leaf_heard(leaves[0]), "LVAL"), 0);
}

#define HISTORY "last_value: [ { subject: \"p.>\", keep: 10 } ]\n"

static const char *probe(unsigned long long version_ns)
{
    return text_of("LVAL - p.a gone %llu 0 0 0 0 0 0\r\n\r\n", version_ns);
}

Test(value_exchange_leaf, missed_history_causes_one_gap_although_a_live_message_has_overtaken_it)
{
    struct client *reader;
    struct leaf *leaf;
    unsigned long long first;

    begin(1, HISTORY);
    leaf = met_leaf("west");
    reader = subscriber(0, "SUB $SYS.READ.ALL.p.a 1\r\nPING\r\n");
    first = in(-SECOND);
    fake_leaf_say(leaf, text_of("%sLMSG p.a 1\r\n1\r\n%sLMSG p.a 1\r\n3\r\n", lver(first, 1),
                                lver(first + 2, 1)));
    fake_leaf_say(leaf, text_of("%s%s", probe(first), probe(first + 2)));
    settle();
    cr_expect_eq(count_of(heard(reader), "gap"), 0);
    for (int i = 0; i < 2; i++) {
        fake_leaf_say(leaf, probe(first + 1));
        settle();
        cr_expect_eq(count_of(heard(reader), "gap"), i == 0);
    }
}

Test(value_exchange_leaf, probes_name_recent_and_fetched_history_and_one_older_message)
{
    struct fake_route *b;
    struct leaf *leaf;
    unsigned long long fetched;

    begin(1, "");
    fixture.broker.wall_ns = NULL; /* the wall clock follows that of the shards */
    configure(HISTORY);
    say(join(0), "PUB p.a 1\r\n1\r\nPUB p.a 1\r\n2\r\nPUB p.a 1\r\n3\r\n");
    pass(11);
    fetched = in(-SECOND);
    say(join(0), "PUB p.a 1\r\n4\r\nPUB p.a 1\r\n5\r\n");
    b = met_node("b");
    leaf = met_leaf("west");
    fake_leaf_say(leaf, "LVSYNC - WANT p.>\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(leaf), " gone "), 3);
    pass(1.5);
    fake_route_say(b, entry_in(sequence_of("b", SEQUENCE_KEPT), "p.a", fetched, "x"));
    pass(1.5);
    cr_expect_eq(count_of(fake_leaf_heard(leaf), text_of(" gone %llu ", fetched)), 1);
}

Test(value_exchange_leaf, missed_history_is_passed_on_to_the_other_leaf_nodes)
{
    struct leaf *leaves[2];
    unsigned long long version;

    begin(1, HISTORY);
    say(join(0), "PUB p.a 1\r\n1\r\n");
    version = version_of("p.a");
    for (int i = 0; i < 2; i++) {
        leaves[i] = met_leaf(i == 0 ? "west" : "north");
        fake_leaf_say(leaves[i], "LVSYNC - WANT p.>\r\n");
        fake_leaf_heard(leaves[i]);
        pass(1.5);
        fake_leaf_heard(leaves[i]);
    }
    fake_leaf_say(leaves[0], probe(version - SECOND));
    fake_leaf_say(leaves[1], "LVSYNC - WANT p.b\r\n"); /* a new request must not discard the loss */
    pass(1.5);
    for (unsigned i = 0; i < 2; i++)
        cr_expect_eq(count_of(fake_leaf_heard(leaves[i]), " gone "), i);
}

Test(value_exchange_leaf, readers_get_a_gap_after_an_outage_of_the_hub_connection)
{
    struct client *reader;

    begin(1, HISTORY);
    reader = subscriber(0, "SUB $SYS.READ.ALL.p.a 1\r\nPING\r\n");
    for (unsigned outages = 0; outages < 2; outages++) {
        struct leaf *hub = fake_hub_is_reached();

        fake_leaf_say(hub,
                      text_of("%.*s" VERSIONS "}\r\n",
                              (int)(strrchr(fake_hub_info, '}') - fake_hub_info), fake_hub_info));
        fake_leaf_say(hub, "INFO {\"connect_info\":true,\"remote_account\":\"H\"}\r\n");
        fake_leaf_heard(hub);
        fake_leaf_say(hub, "LVSYNC - HAVE first 1 0\r\n");
        settle();
        cr_expect_eq(count_of(heard(reader), "gap"), outages);
        peer_close(&hub->peer, STATUS_STALE);
        settle();
    }
}

/* Returns whether the node asks <leaf> for values within <seconds>. */
static bool is_asked_within(struct leaf *leaf, double seconds)
{
    fake_leaf_heard(leaf);
    pass(seconds);
    settle();
    return count_of(fake_leaf_heard(leaf), "LVSYNC - WANT ") > 0;
}

/* The leaf node sends the values of p.0 to p.4. */
static void send_five_values(struct leaf *leaf, unsigned long long time_ns)
{
    for (int i = 0; i < 5; i++)
        fake_leaf_say(leaf, lval(text_of("p.%d", i), time_ns, "1"));
}

Test(value_exchange_leaf, values_that_a_rate_limit_has_dropped_arrive_later_within_that_limit)
{
    static struct rate_limit limit;
    unsigned long long time_ns;
    struct leaf *leaf;

    begin(1, PRICES);
    leaf = met_leaf("west");
    fake_leaf_heard(leaf);
    pass(1);
    rate_limit_init(&limit, &(struct rate_limit_limits){
                                .messages_per_second = 10, .messages_burst = 2, .drops = true});
    atomic_store(&fixture.broker.global.rate_limit, &limit);
    turn_set_options(fixture.shards[0], &fixture.options);
    time_ns = in(0);
    for (int i = 0; i < 5; i++) {
        const char *subject = text_of("p.%d", i);

        fake_leaf_say(leaf, text_of("%sLMSG %s 1\r\n1\r\n", lver(time_ns, 1), subject));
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

Test(value_exchange_leaf, silent_hub_delays_no_exchange)
{
    begin(1, PRICES);
    fake_hub_accepts("");
    cr_expect(is_asked(
        answer_greeting(new_node("b"), progress(sequence_of("b", SEQUENCE_VALUES), in(0)))));
}

/* --- holds: see presence.h -------------------------------------------------------------------- */

#define PRESENCE "last_value: [ {subject: \"p.>\", ends_with_client: true} ]\n"
#define PUBLISH_BOTH "PUB p.open 1\r\n1\r\nPUB p.secret 1\r\n1\r\n"

Test(value_exchange_leaf, servers_learn_only_the_holds_that_they_may_read)
{
    struct fake_route *b;
    struct leaf *leaf;
    const char *texts[2];

    begin(1, PRESENCE "of_nodes { export { deny: p.secret } }\n"
                      "authorization { default_permissions { subscribe { deny: p.secret } } }");
    b = met_node("b");
    leaf = met_leaf("west");
    say(join(0), PUBLISH_BOTH);
    settle();
    texts[0] = text_of("%s", fake_leaf_heard(leaf));
    texts[1] = fake_route_heard(b);
    for (int i = 0; i < 2; i++) {
        cr_expect_eq(count_of(texts[i], " HOLD p.open yes\r\n"), 1, "%s", texts[i]);
        cr_expect_eq(count_of(texts[i], " HOLD p.secret"), 0, "%s", texts[i]);
    }
}

static void expect_only_open_value_stays(void)
{
    cr_assert_str_eq(value_of("p.secret"), "1");
    for (int i = 0; i < 20; i++) {
        pass(0.5);
        settle();
    }
    cr_expect_str_eq(value_of("p.open"), "1");
    cr_expect_str_neq(value_of("p.secret"), "1");
}

Test(value_exchange_leaf, leaf_node_holds_only_values_that_it_may_publish)
{
    struct fake_route *b;

    begin(1, PRESENCE "authorization { default_permissions { publish { deny: p.secret } } }");
    b = met_node("b");
    fake_route_say(b, "RMSG $G p.open 1\r\n1\r\nRMSG $G p.secret 1\r\n1\r\n");
    fake_leaf_say(met_leaf("west"), "LVSYNC - HOLD p.open yes\r\nLVSYNC - HOLD p.secret yes\r\n");
    expect_only_open_value_stays();
}

Test(value_exchange_leaf, other_node_holds_only_values_that_this_one_imports)
{
    struct client *c;

    begin(1, PRESENCE "of_nodes { import { deny: p.secret } }");
    c = join(0);
    say(c, PUBLISH_BOTH);
    fake_route_say(met_node("b"), "LVSYNC $G HOLD p.open yes\r\nLVSYNC $G HOLD p.secret yes\r\n");
    leave(c);
    expect_only_open_value_stays();
}
