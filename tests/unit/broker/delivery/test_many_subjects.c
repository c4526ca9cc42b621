/* Batches with several subjects, across shards, routes and leaf connections. */
#include "node/broker/session/turn.h"
#include "node/config/permissions.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

static void three_shards(void)
{
    cluster_open(3);
    fake_leafs_begin();
}

TestSuite(many_subjects, .init = three_shards, .fini = fixture_close);

/* Returns a message for each of the <subjects>, between <before> and <after>. */
static const char *each(const char *before, const char *subjects, const char *after)
{
    struct bytes rest = bytes_of_str(subjects);
    struct bytes subject;
    const char *text = "";

    while (bytes_take_word(&rest, &subject))
        text = text_of("%s%s %.*s %s1\r\nx\r\n", text, before, BYTES_ARG(subject), after);
    return text;
}

#define ALL "s.1 s.secret s.333 s.333 s.1 s.4"
#define OPEN "s.1 s.333 s.333 s.1 s.4"
#define PUBLISHED each("PUB", ALL, "")
#define ROUTED each("RMSG $G", ALL, "")

/* Returns how many plans the shard has built since the last call. */
static uint64_t plans_built(unsigned shard)
{
    uint64_t built = fixture.shards[shard]->delivery->plans.built;

    fixture.shards[shard]->delivery->plans.built = 0;
    return built;
}

static void forget_plans_built(void)
{
    for (unsigned shard = 0; shard < fixture.shard_count; shard++)
        plans_built(shard);
}

static struct client *subscribed(struct client *c, const char *lines)
{
    say(c, lines);
    return c;
}

static struct fake_route *node_with(const char *name, const char *interest)
{
    struct fake_route *n = natter_dials_in(name);

    fake_route_say(n, interest);
    fake_route_heard(n);
    return n;
}

static struct leaf *leaf_with(const char *user, const char *interest)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, text_of("CONNECT {\"name\":\"%s\",\"cluster\":\"%s\",\"headers\":true,"
                                "\"protocol\":3,\"user\":\"%s\",\"pass\":\"x\"}\r\n%s",
                                user, user, user, interest));
    fake_leaf_heard(leaf);
    return leaf;
}

/* --- one plan for all subjects --- */

Test(many_subjects, need_one_plan_on_each_shard_with_subscribers)
{
    struct client *reader = subscribed(join(2), "SUB s.* 7\r\n");
    struct client *feed = join(1);

    forget_plans_built();
    say(feed, PUBLISHED);
    cr_expect_str_eq(heard(reader), each("MSG", ALL, "7 "));
    cr_expect_eq(plans_built(1), 1);
    cr_expect_eq(plans_built(2), 1);
}

Test(many_subjects, need_one_plan_for_a_queue_group_on_another_shard)
{
    struct client *worker = subscribed(join(2), "SUB s.* q 7\r\n");
    struct client *feed = join(1);

    forget_plans_built();
    say(feed, PUBLISHED);
    cr_expect_str_eq(heard(worker), each("MSG", ALL, "7 "));
    cr_expect_eq(plans_built(1) + plans_built(2), 2);
}

Test(many_subjects, need_no_plan_on_the_shard_of_the_links)
{
    struct fake_route *b = node_with("b", "RS+ $G s.*\r\n");
    struct fake_route *c = node_with("c", "RS+ $G s.* q 1\r\n");
    struct leaf *leaf = leaf_with("west", "LS+ s.>\r\n");
    struct client *feed = join(1);

    forget_plans_built();
    fake_route_heard(b);
    fake_route_heard(c);
    say(feed, PUBLISHED);
    cr_expect_str_eq(fake_route_heard(b), ROUTED);
    cr_expect_str_eq(fake_route_heard(c), each("RMSG $G", ALL, "| q "));
    cr_expect_str_eq(fake_leaf_heard(leaf), each("LMSG", ALL, ""));
    cr_expect_eq(plans_built(0), 0);
    cr_expect_eq(plans_built(1), 1);
}

Test(many_subjects, from_links_need_one_plan)
{
    struct fake_route *b = node_with("b", "");
    struct leaf *leaf = leaf_with("west", "");
    struct client *reader = subscribed(join(2), "SUB s.* 7\r\n");

    forget_plans_built();
    fake_route_say(b, ROUTED);
    cr_expect_str_eq(heard(reader), each("MSG", ALL, "7 "));
    fake_leaf_say(leaf, each("LMSG", ALL, ""));
    cr_expect_str_eq(heard(reader), each("MSG", ALL, "7 "));
    cr_expect_eq(plans_built(0), 1);
    cr_expect_eq(plans_built(2), 1);
}

Test(many_subjects, need_one_plan_although_it_takes_a_whole_step)
{
    struct fake_route *b = node_with("b", "");
    struct client *feed = join(0);
    struct client *reader = NULL;
    struct bytes two_crowds;

    for (unsigned i = 0; i <= STEP_NS / FIXTURE_NS_PER_VISIT; i++)
        reader = subscribed(join(0), "SUB s.* 7\r\nSUB t.* 8\r\n");
    forget_plans_built();
    say(feed, PUBLISHED);
    cr_expect_str_eq(heard(reader), each("MSG", ALL, "7 "));
    cr_expect_eq(plans_built(0), 1);
    plan_cache_clear(&fixture.shards[0]->delivery->plans);
    fake_route_say(b, each("RMSG $G", "s.5 s.6 s.7", ""));
    cr_expect_str_eq(heard(reader), each("MSG", "s.5 s.6 s.7", "7 "));
    cr_expect_eq(plans_built(0), 1);

    plan_cache_clear(&fixture.shards[0]->delivery->plans);
    two_crowds = bytes_of_str(each("PUB", "s.8 t.8 s.9 t.9", ""));
    cr_expect_eq(turn_input(&feed->peer, two_crowds, NULL, fixture.now_ns), two_crowds.len / 2,
                 "a second plan ends the step");
}

Test(many_subjects, keep_their_subjects_in_batches_of_their_own)
{
    struct fake_route *b = node_with("b", "RS+ $G s.* workers 1\r\n");
    struct client *feed = join(0);

    forget_plans_built();
    fake_route_heard(b);
    for (unsigned i = 1; i < 100000; i *= 10) {
        sayf(feed, "PUB s.%u 0\r\n\r\n", i);
        cr_expect_str_eq(fake_route_heard(b), text_of("RMSG $G s.%u | workers 0\r\n\r\n", i));
    }
    cr_expect_eq(plans_built(0), 1);
}

Test(many_subjects, keep_their_subjects_in_large_messages)
{
    struct fake_route *b = node_with("b", "RS+ $G s.*\r\n");
    struct client *reader = subscribed(join(2), "SUB s.* 7\r\n");
    const char *text = large('l', 20000);

    fake_route_heard(b);
    sayf(join(1), "PUB s.1 0\r\n\r\nPUB s.22 r 20000\r\n%s\r\nPUB s.333 0\r\n\r\n", text);
    cr_expect(is_text(heard(reader), text_of("MSG s.1 7 0\r\n\r\nMSG s.22 7 r 20000\r\n%s\r\n"
                                             "MSG s.333 7 0\r\n\r\n",
                                             text)));
    cr_expect(
        is_text(fake_route_heard(b), text_of("RMSG $G s.1 0\r\n\r\nRMSG $G s.22 r 20000\r\n%s\r\n"
                                             "RMSG $G s.333 0\r\n\r\n",
                                             text)));
}

Test(many_subjects, keep_their_subjects_in_unusual_lines_from_a_route)
{
    struct fake_route *b = node_with("b", "");
    struct client *reader = subscribed(join(0), "SUB s.* 7\r\n");

    fake_route_say(b, "RMSG $G s.1 1\r\nx\r\nRMSG $G s.2 1\r\nx\r\nRMSG $G s.2 + r 1\r\nx\r\n"
                      "RMSG $G s.3 1\r\nx\r\nRMSG $G s.3  1\r\nx\r\n");
    cr_expect_str_eq(heard(reader),
                     text_of("%s%s%s", each("MSG", "s.1 s.2", "7 "), each("MSG", "s.2", "7 r "),
                             each("MSG", "s.3 s.3", "7 ")));
}

Test(many_subjects, of_a_jetstream_consumer_show_the_stored_subject)
{
    struct fake_route *b = node_with("b", "");
    struct client *reader = subscribed(join(0), "SUB s.* 7\r\n");

    fake_route_say(b, each("RMSG $G", "s.1 s.2", "$JS.ACK.S.C.1.2.3.4.5@kept "));
    cr_expect_str_eq(heard(reader), each("MSG", "kept kept", "7 $JS.ACK.S.C.1.2.3.4.5 "));
}

/* --- receivers that depend on the subject --- */

#define USERS                                                                                      \
    "authorization { users: [ {user: ali, password: x},"                                           \
    " {user: eve, password: x, permissions: {subscribe: {deny: \"s.secret\"}}} ] }"

Test(many_subjects, respect_the_permissions_of_a_client_on_another_shard)
{
    struct fake_route *b = node_with("b", "");
    struct client *eve;

    configure(USERS);
    eve = subscribed(join_as(2, "eve"), "SUB s.* 7\r\n");
    say(join_as(1, "ali"), PUBLISHED);
    cr_expect_str_eq(heard(eve), each("MSG", OPEN, "7 "));
    fake_route_say(b, ROUTED);
    cr_expect_str_eq(heard(eve), each("MSG", OPEN, "7 "));
}

Test(many_subjects, need_one_plan_if_permissions_deny_none_of_them)
{
    struct fake_route *b = node_with("b", "");
    struct client *eve;

    configure(USERS);
    eve = subscribed(join_as(0, "eve"), "SUB news.* 7\r\n");
    forget_plans_built();
    fake_route_say(b, each("RMSG $G", "news.1 news.22 news.3", ""));
    cr_expect_str_eq(heard(eve), each("MSG", "news.1 news.22 news.3", "7 "));
    cr_expect_eq(plans_built(0), 1);
}

Test(many_subjects, are_checked_one_by_one_if_an_end_user_may_match_an_inbox)
{
    const struct permissions end_user = {.is_strict = true};
    struct bytes no_queue = bytes_of("", 0);

    cr_expect(permissions_deliver_all(&end_user, bytes_of_str("news.>"), no_queue));
    cr_expect_not(permissions_deliver_all(&end_user, bytes_of_str(">"), no_queue));
    cr_expect_not(permissions_deliver_all(&end_user, bytes_of_str("*.a"), no_queue));
    cr_expect_not(permissions_deliver_all(&end_user, bytes_of_str("_INBOX.a.>"), no_queue));
}

Test(many_subjects, respect_the_permissions_of_a_leaf_node)
{
    struct leaf *leaf;

    configure(USERS);
    leaf = leaf_with("eve", "LS+ s.*\r\n");
    say(join_as(1, "ali"), PUBLISHED);
    cr_expect_str_eq(fake_leaf_heard(leaf), each("LMSG", OPEN, ""));
    fake_route_say(node_with("b", ""), ROUTED);
    cr_expect_str_eq(fake_leaf_heard(leaf), each("LMSG", OPEN, ""));
}

Test(many_subjects, respect_the_permissions_of_the_cluster)
{
    struct fake_route *b;

    configure("of_nodes { export { deny: \"s.secret\" } }");
    b = node_with("b", "RS+ $G s.*\r\n");
    say(join(1), PUBLISHED);
    cr_expect_str_eq(fake_route_heard(b), each("RMSG $G", OPEN, ""));
}

Test(many_subjects, respect_the_permissions_of_the_other_node)
{
    struct fake_route *b = fake_route_connects("b");

    b->more = ",\"import_deny\":[\"s.secret\"]";
    fake_route_introduces_itself(b);
    fake_route_say(b, "RS+ $G s.*\r\n");
    fake_route_heard(b);
    say(join(1), PUBLISHED);
    cr_expect_str_eq(fake_route_heard(b), each("RMSG $G", OPEN, ""));
}

Test(many_subjects, keep_the_subjects_of_jetstream_from_leaf_nodes)
{
    struct leaf *leaf = leaf_with("west", "LS+ >\r\n");

    say(join(1), each("PUB", "s.1 $JS.API.INFO s.2 $other $JS.API.INFO s.3", ""));
    cr_expect_str_eq(fake_leaf_heard(leaf), each("LMSG", "s.1 s.2 $other s.3", ""));
}

#define IMPORTS                                                                                    \
    "accounts { A { users: [ {user: ali, password: x} ], exports: [ {stream: \"s.*\"} ] }\n"       \
    "B { users: [ {user: bob, password: x} ],"                                                     \
    " imports: [ {stream: {account: A, subject: \"s.*\"}, prefix: p} ] } }"

Test(many_subjects, are_renamed_for_a_leaf_node_that_imports_them)
{
    struct leaf *leaf;

    configure(IMPORTS);
    leaf = leaf_with("bob", "LS+ p.>\r\n");
    say(join_as(1, "ali"), each("PUB", "s.1 s.2", ""));
    cr_expect_str_eq(fake_leaf_heard(leaf), each("LMSG", "p.s.1 p.s.2", ""));
}

Test(many_subjects, reach_a_node_only_with_the_subject_that_it_has_subscribed_to)
{
    struct fake_route *b = node_with("b", "RS+ $G s.1\r\n");
    struct leaf *leaf = leaf_with("west", "LS+ s.333\r\n");

    fake_route_heard(b);
    say(join(1), PUBLISHED);
    cr_expect_str_eq(fake_route_heard(b), each("RMSG $G", "s.1 s.1", ""));
    cr_expect_str_eq(fake_leaf_heard(leaf), each("LMSG", "s.333 s.333", ""));
}

Test(many_subjects, respect_the_maximum_of_a_subscription_on_another_shard)
{
    struct client *reader = subscribed(join(2), "SUB s.* 7\r\nUNSUB 7 2\r\n");

    say(join(1), PUBLISHED);
    cr_expect_str_eq(heard(reader), each("MSG", "s.1 s.secret", "7 "));
}

Test(many_subjects, each_follow_their_own_rule_for_slow_subscribers_on_another_shard)
{
    struct client *reader;

    configure("slow_subscribers: [ {subject: \"s.333\", keep: latest, every: 1s} ]");
    reader = subscribed(join(2), "SUB s.* 7\r\n");
    say(join(1), PUBLISHED);
    cr_expect_str_eq(heard(reader), each("MSG", "s.1 s.secret s.333 s.1 s.4", "7 "));
}

Test(many_subjects, are_stored_only_if_their_own_subject_has_last_values)
{
    const char *text;

    configure("last_value: [ \"s.333\", \"*.4\" ]");
    subscribed(join(2), "SUB s.* 7\r\n");
    say(join(1), each("PUB", "s.1 s.333 s.2", ""));
    fake_leafs_begin();
    fake_leaf_say(fake_leaf_joins("west"), each("LMSG", "s.1 s.4 s.2", ""));
    text = heard(subscribed(join(0), "SUB s.* 7\r\n"));
    cr_expect_eq(count_of(text, "MSG "), 2);
    cr_expect_eq(count_of(text, "MSG s.333 ") + count_of(text, "MSG s.4 "), 2);
}

Test(many_subjects, do_not_overfill_the_line_of_a_route)
{
    struct fake_route *b = node_with("b", "RS+ $G s.*\r\n");

    fixture.options.max_control_line = CONTROL_LINE_BYTES_MAX;
    say(join(1), each("PUB", text_of("s.1 s.%s s.2", large('l', 65500)), ""));
    cr_expect(is_text(fake_route_heard(b), each("RMSG $G", "s.1 s.2", "")));
    cr_expect_eq(b->route->link.dropped, 1);
}

/* The other shard may need a plan for each subject, and cannot interrupt a record. */
Test(many_subjects, go_in_short_records_to_many_subscribers)
{
    struct client *feed = join(1);
    const char *subjects = "";
    uint32_t before;

    for (unsigned i = 0; i < 400; i++)
        subjects = text_of("%s s.%u", subjects, i);
    for (unsigned i = 0; i < 100; i++)
        subscribed(join(2), "SUB s.* 7\r\n");
    before = fixture.records;
    say(feed, each("PUB", subjects, ""));
    cr_expect_eq(fixture.records - before, 2);
}

/* --- interest that changes while the record is on its way --- */

static void publish_without_carrying(struct client *feed, const char *lines)
{
    fixture.is_still = true;
    say(feed, lines);
}

Test(many_subjects, respect_subscriptions_that_are_younger_than_the_record)
{
    struct client *ali, *eve, *one;

    configure(USERS);
    ali = subscribed(join_as(2, "ali"), "SUB s.* 7\r\n");
    publish_without_carrying(join_as(1, "ali"), PUBLISHED);
    eve = subscribed(join_as(2, "eve"), "SUB s.* 7\r\n");
    one = subscribed(join_as(2, "ali"), "SUB s.1 7\r\n");
    fixture_carry();
    cr_expect_str_eq(heard(ali), each("MSG", ALL, "7 "));
    cr_expect_str_eq(heard(eve), each("MSG", OPEN, "7 "));
    cr_expect_str_eq(heard(one), each("MSG", "s.1 s.1", "7 "));
}

Test(many_subjects, do_not_all_reach_a_younger_subscription_to_a_narrower_pattern)
{
    struct client *reader = subscribed(join(2), "SUB > 7\r\n");

    publish_without_carrying(join(1), each("PUB", "s.1 t.1 s.2", ""));
    say(reader, "UNSUB 7\r\nSUB s.* 8\r\n");
    fixture_carry();
    cr_expect_str_eq(heard(reader), each("MSG", "s.1 s.2", "8 "));
}

Test(many_subjects, are_renamed_for_a_younger_subscription_that_imports_them)
{
    struct client *bob;

    configure(IMPORTS);
    subscribed(join_as(2, "ali"), "SUB > 7\r\n");
    publish_without_carrying(join_as(1, "ali"), each("PUB", "s.1 private s.2", ""));
    bob = subscribed(join_as(2, "bob"), "SUB > 7\r\n");
    fixture_carry();
    cr_expect_str_eq(heard(bob), each("MSG", "p.s.1 p.s.2", "7 "));
}

Test(many_subjects, each_get_no_responders_if_the_subscriber_has_left)
{
    struct client *reader, *asker;

    configure(USERS);
    reader = subscribed(join_as(2, "ali"), "SUB s.* 7\r\n");
    asker = subscribed(join_as(1, "ali"), "SUB in.* 1\r\n");
    publish_without_carrying(asker, "PUB s.1 in.1 0\r\n\r\nPUB s.2 in.2 0\r\n\r\n");
    say(reader, "UNSUB 7\r\n");
    fixture_carry();
    cr_expect_eq(count_of(heard(asker), " 503"), 2);
}

Test(many_subjects, are_rerouted_with_their_own_subjects)
{
    struct client *worker = subscribed(join(2), "SUB s.* q 7\r\n");
    struct fake_route *b = node_with("b", "");

    publish_without_carrying(join(1), PUBLISHED);
    say(worker, "UNSUB 7\r\n");
    fake_route_say(b, "RS+ $G s.333 q 1\r\n");
    fake_route_heard(b);
    fixture_carry();
    cr_expect_str_eq(fake_route_heard(b), each("RMSG $G", "s.333 s.333", "| q q "));
}
