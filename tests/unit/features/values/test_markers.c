/* Gaps for messages that never became part of a history. tests/integration/history has tests with whole nodes. */
#include "node/broker/leafnode/leaf_gaps.h"
#include "node/broker/leafnode/leaf_handover.h"
#include "node/features/values/markers.h"
#include "tests/unit/features/values/value_lines.h"

#define RULES                                                                                      \
    "last_value: [ { subject: \"c.>\", history: 100 }, { subject: \"d.>\", history: 100 } ]\n"
#define OF_B sequence_of("b", SEQUENCE_HISTORY)

static struct fake_route *b;

TestSuite(markers, .fini = fixture_close);

static void begin_with_b(const char *configuration)
{
    begin(2, configuration);
    b = met_node("b");
}

/* Returns a reader that begins with <id>, and has read nothing yet. */
static struct client *resume(const char *id, const char *pattern)
{
    struct client *c = join(1);

    sayf(c, "SUB %s 0\r\nSUB %s 1\r\nPING\r\n", id, pattern);
    settle();
    return c;
}

/* Returns a reader that is live. last_reply has its id. */
static struct client *reader(const char *pattern)
{
    struct client *c = resume(CATCH_UP_SUBJECT, pattern);

    cr_assert_not_null(strstr(bodies(c), "live "));
    return c;
}

static bool has_gap(struct client *c)
{
    settle();
    return strstr(bodies(c), "gap ") != nullptr;
}

static struct leaf *natter_leaf(void)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, "CONNECT {\"name\":\"west\",\"headers\":true" VERSIONS "}\r\n");
    settle();
    return leaf;
}

/* --- messages that are only delivered --------------------------------------------------------- */

static void expect_gap_only_for_subject(void (*deliver)(void))
{
    struct client *other = reader("c.other");
    struct client *live = reader("c.a");
    const char *before = last_reply;

    deliver();
    cr_expect(has_gap(live));
    cr_expect_not(has_gap(resume(last_reply, "c.a")), "the gap is not repeated");
    cr_expect(has_gap(resume(before, "c.a")));
    cr_expect_not(has_gap(other));
    cr_expect_not(has_gap(resume(before, "c.other")));
}

static void send_without_stamp(void)
{
    fake_route_say(b, "RMSG $G c.a 1\r\nx\r\n");
}

static void send_as_last_value(void)
{
    fake_route_sayf(b, "%sRMSG $G c.a 1\r\nx\r\n", lver(in(0), 1));
}

static void transfer_as_last_value(void)
{
    fake_route_say(b, entry("c.a", in(0), "x"));
}

static void publish_unrouted(void)
{
    say(join(0), "PUB nobody 1\r\nx\r\n");
}

Test(markers, message_without_a_stamp_gives_its_readers_a_gap)
{
    begin_with_b(RULES);
    expect_gap_only_for_subject(send_without_stamp);
}

Test(markers, message_of_a_node_whose_rule_has_no_history_gives_a_gap)
{
    begin_with_b(RULES);
    expect_gap_only_for_subject(send_as_last_value);
}

Test(markers, fetched_value_of_such_a_node_gives_a_gap)
{
    begin_with_b(RULES);
    expect_gap_only_for_subject(transfer_as_last_value);
}

Test(markers, unrouted_copy_gives_a_gap)
{
    begin_with_b(RULES "unrouted { nobody: c.a }");
    expect_gap_only_for_subject(publish_unrouted);
}

Test(markers, subject_that_is_too_long_to_store_gives_a_gap)
{
    struct leaf *leaf;
    const char *before;

    begin_with_b(RULES);
    leaf = natter_leaf();
    reader("c.*");
    before = last_reply;
    fake_leaf_say(leaf, text_of("LMSG c.%0*d 1\r\nx\r\n", LAST_VALUE_SUBJECT_MAX, 0));
    cr_expect(has_gap(resume(before, "c.*")));
    cr_expect_not(has_gap(resume(before, "c.a")));
}

Test(markers, trace_without_delivery_gives_no_gap)
{
    const char *headers = "NATS/1.0\r\nNats-Trace-Dest: _INBOX.t\r\nNats-Trace-Only: true\r\n\r\n";
    struct client *c;

    begin_with_b(RULES);
    c = reader("c.a");
    sayf(join(0), "CONNECT {\"headers\":true}\r\nHPUB c.a %zu %zu\r\n%sx\r\n", strlen(headers),
         strlen(headers) + 1, headers);
    cr_expect_not(has_gap(c));
}

/* --- replication ------------------------------------------------------------------------------ */

Test(markers, other_nodes_get_a_marker_at_once)
{
    begin_with_b(RULES);
    send_without_stamp();
    settle();
    cr_expect_eq(count_of(fake_route_heard(b), " +c.a\r\n"), 1);
}

Test(markers, marker_of_another_node_leaves_no_hole)
{
    unsigned long long time_ns;
    struct client *other;
    struct client *c;

    begin_with_b(RULES);
    time_ns = in(0);
    c = reader("c.*");
    other = reader("d.a");
    fake_route_sayf(b, "LVSYNC $G GAP %u 0 %llu +c.> -c.local\r\n", OF_B, time_ns);
    fake_route_sayf(b, "LVER 1 %llu %u %llu %llu 0\r\nRMSG $G d.a 1\r\nx\r\n", time_ns + 1, OF_B,
                    time_ns, time_ns + 1);
    cr_expect(has_gap(c));
    cr_expect_eq(count_of(bodies(other), "x "), 1);
    pass(1);
    cr_expect_not(is_asked(b));
    cr_expect_eq(count_of(fetch(b, ""), " +c.> -c.local\r\n"), 1);
    cr_expect_eq(count_of(fetch(b, progress(OF_B, time_ns)), " GAP "), 0);
}

Test(markers, forgotten_scope_gives_all_earlier_readers_a_gap)
{
    unsigned long long time_ns;
    const char *before;

    begin_with_b(RULES);
    time_ns = in(0);
    reader("d.a");
    before = last_reply;
    for (unsigned i = 0; i <= MARKERS_MAX; i++) {
        if (i == MARKERS_MAX)
            cr_expect_not(has_gap(resume(before, "d.a")));
        fake_route_sayf(b, "LVSYNC $G GAP %u %llu %llu +c.%u.*\r\n", OF_B,
                        i == 0 ? 0 : time_ns + i - 1, time_ns + i, i);
    }
    cr_expect(has_gap(resume(before, "d.a")));
}

Test(markers, invalid_line_closes_the_route)
{
    const char *const lines[] = {"2 0", "2 0 5", "1 0 5 +c.a", "2 0 5 c.a", "2 0 5 +c.a -"};

    begin(1, RULES);
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        struct fake_route *n = met_node(text_of("%c", (int)('a' + i)));

        fake_route_sayf(n, "LVSYNC $G GAP %s\r\n", lines[i]);
        cr_expect(peer_is_closing(&n->route->peer), "%s", lines[i]);
    }
}

/* --- leaf connections ------------------------------------------------------------------------- */

Test(markers, broken_leaf_connection_gives_a_gap_for_the_subjects_that_it_may_publish)
{
    const char *const carried[] = {"c.up.a", "c.>", "*.*.a"};
    const char *const others[] = {"c.up.local", "c.down", "d.a"};
    struct leaf *leaf;
    const char *before;

    begin_with_b(RULES "authorization { default_permissions { publish { allow: [ \"c.up.*\", e ], "
                       "deny: c.up.local } } }");
    leaf = natter_leaf();
    reader("c.a");
    before = last_reply;
    peer_close(&leaf->peer, STATUS_PEER_CLOSED);
    for (size_t i = 0; i < sizeof carried / sizeof *carried; i++) {
        cr_expect(has_gap(resume(before, carried[i])), "%s", carried[i]);
        cr_expect_not(has_gap(resume(before, others[i])), "%s", others[i]);
    }
}

Test(markers, natter_leaf_node_gives_a_gap_only_if_it_says_so)
{
    struct client *c;
    struct leaf *leaf;

    begin_with_b(RULES);
    c = reader("c.a");
    leaf = natter_leaf();
    cr_expect_not(has_gap(c));
    fake_leaf_say(leaf, LEAF_GAP);
    cr_expect(has_gap(c));
    fake_leaf_say(leaf, "INFO {\"ldm\":true}\r\n");
    peer_close(&leaf->peer, STATUS_PEER_CLOSED);
    cr_expect_not(has_gap(c));
}

Test(markers, nats_server_gives_a_gap_once_it_has_the_interest)
{
    struct client *c;
    struct leaf *leaf;

    begin_with_b(RULES);
    c = reader("c.a");
    leaf = fake_leaf_joins("west");
    cr_expect_not(has_gap(c));
    fake_leaf_say(leaf, "PONG\r\n");
    cr_expect(has_gap(c));
}

Test(markers, new_reader_learns_that_an_outage_lies_within_its_history)
{
    begin_with_b(RULES);
    say(join(0), "PUB c.a 1\r\n1\r\n");
    peer_close(&natter_leaf()->peer, STATUS_PEER_CLOSED);
    say(join(0), "PUB c.b 1\r\n2\r\n");
    cr_expect_str_eq(bodies(resume(CATCH_UP_SUBJECT, "c.a")), "1 incomplete live ");
    cr_expect_str_eq(bodies(resume(CATCH_UP_SUBJECT, "c.b")), "2 live ");
}

Test(markers, full_leaf_connection_reports_its_drops_once_per_round_trip)
{
    struct leaf *leaf;

    begin(1, "");
    fixture.options.leafnode_max_pending = 10000;
    leaf = natter_leaf();
    fake_leaf_say(leaf, "LS+ c.>\r\n");
    for (int i = 0; i < 10; i++)
        sayf(join(0), "PUB c.a 3000\r\n%03000d\r\n", i);
    cr_assert_gt(leaf->link.dropped, 2);
    cr_expect_eq(count_of(fake_leaf_heard(leaf), LEAF_GAP), 1);
    fake_leaf_say(leaf, "PONG\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(leaf), LEAF_GAP), 1);
    fake_leaf_say(leaf, "PONG\r\n");
    cr_expect_eq(count_of(fake_leaf_heard(leaf), LEAF_GAP), 0);
}

Test(markers, leaf_node_gets_a_gap_for_messages_that_its_hub_node_has_only_fetched)
{
    unsigned long long time_ns;
    struct leaf *leaf;

    begin_with_b(RULES);
    leaf = natter_leaf();
    time_ns = in(0);
    have(b, "more", progress(OF_B, time_ns));
    pass(0.4);
    cr_assert(is_asked(b));
    fake_route_say(b, entry_in(OF_B, "c.a", time_ns, "x"));
    done(b, progress(OF_B, time_ns));
    cr_expect_eq(count_of(fake_leaf_heard(leaf), LEAF_GAP), 1);
}

Test(markers, outage_of_one_leaf_node_is_passed_on_to_the_others)
{
    struct leaf *west;
    struct leaf *north;

    begin_with_b(RULES);
    west = natter_leaf();
    north = fake_leaf_connects();
    fake_leaf_say(north, "CONNECT {\"name\":\"north\",\"headers\":true" VERSIONS "}\r\n");
    settle();
    fake_leaf_say(west, LEAF_GAP);
    settle();
    cr_expect_eq(count_of(fake_leaf_heard(north), LEAF_GAP), 1);
    cr_expect_eq(count_of(fake_leaf_heard(west), LEAF_GAP), 0);

    fake_route_sayf(b, "LVSYNC $G GAP %u 0 %llu +c.>\r\n", OF_B, in(0));
    settle();
    cr_expect_eq(count_of(fake_leaf_heard(west), LEAF_GAP), 1, "an outage at another node");
}
