/* A message is stored only by the node at which it enters the cluster. tests/integration/history has tests with
 * whole nodes. */
#include "tests/unit/features/values/value_lines.h"

TestSuite(entering_messages, .fini = fixture_close);

static struct leaf *natter_leaf(void)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, "CONNECT {\"name\":\"west\",\"headers\":true" VERSIONS "}\r\n");
    settle();
    return leaf;
}

static const char *problem(void)
{
    const char *text = modules[values_slot].module->problem(fixture.shards[0]);

    return text == NULL ? "" : text;
}

Test(entering_messages, hub_stamps_the_message_of_a_leaf_node_for_the_other_nodes_only)
{
    struct fake_route *b;
    struct leaf *leaf;

    begin(1, PRICES);
    b = met_node("b");
    fake_route_say(b, "RS+ $G p.>\r\n");
    leaf = natter_leaf();
    fake_leaf_say(leaf, "LS+ p.>\r\nLMSG p.a 1\r\n1\r\n");
    cr_expect_str_eq(value_of("p.a"), "1");
    cr_expect_eq(number_after(fake_route_heard(b), "LVER 1 ", 0), version_of("p.a"));
    cr_expect_eq(count_of(fake_leaf_heard(leaf), "LV"), 0);
    say(join(0), "PUB p.b 1\r\n2\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LMSG p.b 1\r\n2\r\n");
}

Test(entering_messages, leaf_node_writes_only_what_it_may)
{
    begin(1, PRICES "authorization { default_permissions { publish: \"p.up.*\" } }");
    fake_route_say(met_node("b"), entry("p.down", in(0), "1"));
    fake_leaf_say(natter_leaf(), "LMSG p.up.a 1\r\n2\r\nLMSG p.down 6\r\nforged\r\n");
    cr_expect_str_eq(value_of("p.up.a"), "2");
    cr_expect_str_eq(value_of("p.down"), "1");
}

/* Otherwise it could hide the holes of a sequence, or read values that it may not receive. */
Test(entering_messages, line_of_the_store_closes_a_leaf_connection)
{
    begin(1, PRICES);
    for (int i = 0; i < 3; i++) {
        const char *lines[] = {lver(in(0), 1), entry("p.a", in(0), "1"),
                               "LVSYNC $G WANT all 0\r\n"};
        struct leaf *leaf = natter_leaf();

        fake_leaf_say(leaf, lines[i]);
        cr_expect(peer_is_closing(&leaf->peer), "%s", lines[i]);
    }
    cr_expect_str_eq(value_of("p.a"), "");
}

Test(entering_messages, message_of_a_leaf_node_is_stored_under_its_mapped_subject)
{
    struct leaf *leaf;

    begin(1, "no_auth_user: w\naccounts { A { " PRICES "mappings: { p.mapped: p.other }, "
             "users: [ { user: w, password: x } ] } }");
    leaf = natter_leaf();
    fake_leaf_say(leaf, "LMSG p.mapped 1\r\n1\r\n");
    cr_expect_str_eq(probe_value(leaf->account, "p.other"), "1");
    cr_expect_eq(probe_figures(leaf->account).values, 1);
}

Test(entering_messages, leaf_node_that_calls_itself_a_hub_delays_no_exchange)
{
    begin(1, PRICES);
    fake_leaf_say(fake_leaf_connects(), "CONNECT {\"name\":\"west\",\"is_hub\":true}\r\n");
    cr_expect(is_asked(
        answer_greeting(new_node("b"), progress(sequence_of("b", SEQUENCE_VALUES), in(0)))));
}

Test(entering_messages, node_of_a_leaf_cluster_only_delivers_the_message_of_its_hub)
{
    struct client *c;

    begin(1, PRICES);
    met_node("b");
    say(join(0), "PUB p.a 3\r\nold\r\n");
    c = subscriber(0, "SUB p.a 1\r\n");
    fixture_keep_log();
    fake_leaf_say(fake_hub_accepts(""), "LMSG p.a 3\r\nnew\r\n");
    cr_expect_str_eq(bodies(c), "new ");
    cr_expect_str_eq(value_of("p.a"), "");
    cr_expect_eq(probe_figures(&fixture.broker.global).refused, 1);
    cr_expect_eq(count_of(fixture_log(), "last_value.not_stored account=\"$G\" subject=\"p.a\""), 1,
                 "%s", fixture_log());
    cr_expect_eq(count_of(problem(), "last_value.not_stored"), 1);
}

/* A transfer that was on its way, or a delayed message, can have that value or an older one. */
Test(entering_messages, value_that_was_dropped_for_a_message_does_not_return)
{
    struct fake_route *b;

    begin(1, "last_value: { subject: \"p.>\", max_bytes: 1000 }");
    b = met_node("b");
    for (int is_stamped = 0; is_stamped < 2; is_stamped++) {
        const char *subject = is_stamped ? "p.refused" : "p.unstamped";
        unsigned long long time_ns = in(-SECOND) + 10 * (unsigned)is_stamped;

        fake_route_say(b, entry(subject, time_ns, "old"));
        cr_assert_str_eq(value_of(subject), "old");
        fake_route_sayf(b, "%sRMSG $G %s 1000\r\n%01000d\r\n", is_stamped ? lver(in(0), 1) : "",
                        subject, 0);
        fake_route_say(b, entry(subject, time_ns, "old"));
        fake_route_say(b, entry(subject, time_ns - 1, "older"));
        cr_expect_not(strstr(value_of(subject), "old"), "%s", subject);
    }
}

Test(entering_messages, earlier_history_message_does_not_replace_a_dropped_value)
{
    unsigned history = sequence_of("b", SEQUENCE_HISTORY);
    struct fake_route *b;

    begin(1, "last_value: { subject: \"p.>\", history: 3 }");
    b = met_node("b");
    fake_route_say(b, entry_in(history, "p.a", in(-SECOND), "old"));
    fake_route_say(b, "RMSG $G p.a 9\r\nunstamped\r\n");
    fake_route_say(b, entry_in(history, "p.a", in(-2 * SECOND), "older"));
    cr_expect_eq(count_of(probe_history(&fixture.broker.global, "p.a"), "old"), 2);
    cr_expect_not(strstr(value_of("p.a"), "old"));
    fake_route_say(b, entry_in(history, "p.a", in(0), "new"));
    cr_expect_str_eq(value_of("p.a"), "new");
}
