/* Much interest, and many connections: links learn and lose it in steps, and share one list. */
#include "lib/base/buffer.h"
#include "node/broker/cluster/membership.h"
#include "node/broker/cluster/route.h"
#include "node/broker/leafnode/leaf_handover.h"
#include "node/broker/session/turn.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdlib.h>

/* More than two steps can visit. */
#define MANY ((int)(3 * STEP_NS / FIXTURE_NS_PER_VISIT))

/* The bits of so many connections do not fit into an entry. */
#define CROWD 70

static void two_shards(void)
{
    cluster_open(2);
    fake_leafs_begin();
    fixture.checks = FIXTURE_CHECKS_FULL;
}

TestSuite(leaf_interest, .init = two_shards, .fini = fixture_close);

/* Says a line for the numbers from <first> to before <end>. It ends with the number, and for SUB with that twice. */
static void say_numbered(struct peer *p, const char *beginning, int first, int end)
{
    struct buffer lines;

    buffer_init(&lines, SIZE_MAX);
    for (int i = first; i < end; i++) {
        buffer_put_str(&lines, beginning);
        buffer_put_u64(&lines, (uint64_t)i);
        if (strncmp(beginning, "SUB", 3) == 0) {
            buffer_put_str(&lines, " ");
            buffer_put_u64(&lines, (uint64_t)i);
        }
        buffer_put_str(&lines, "\r\n");
    }
    peer_says(p, buffer_bytes(&lines));
    buffer_fini(&lines);
    pass(1);
    peer_says(p, bytes_of("", 0));
}

/* Applies the lines about "s.<number>" to <is_known>. Each must be news. Returns how many there are. */
static int follow(const char *text, bool *is_known)
{
    int count = 0;

    for (const char *line = text; *line != '\0'; line++) {
        if (strncmp(line, "LS", 2) == 0 && strncmp(line + 3, " s.", 3) == 0) {
            long number = strtol(line + 6, NULL, 10);

            if (is_known[number] == (line[2] == '+'))
                cr_assert_fail("%.20s", line);
            is_known[number] = line[2] == '+';
            count++;
        }
        while (*line != '\n')
            line++;
    }
    return count;
}

/* It has had no turn but the one of its login. */
static struct leaf *leaf_logs_in(const char *name)
{
    struct leaf *leaf = fake_leaf_connects();

    fake_leaf_say(leaf, text_of("CONNECT {\"name\":\"%s\",\"headers\":true}\r\n", name));
    return leaf;
}

/* Returns how many steps it has taken. */
static int shed(struct peer *p)
{
    int steps = 1;

    for (; !peer_shed(p); steps++) {
        step_end(p->shard);
        turn_end(p->shard);
    }
    return steps;
}

/* --- learning --------------------------------------------------------------------------------- */

Test(leaf_interest, first_list_is_sent_in_steps)
{
    static bool is_known[MANY];
    struct leaf *leaf;

    say_numbered(&join(1)->peer, "SUB s.", 0, MANY);
    leaf = leaf_logs_in("west");
    cr_expect_lt(leaf->peer.outbox.pending, MANY / 2 * strlen("LS+ s.1234\r\n"));
    cr_expect_eq(follow(fake_leaf_heard(leaf), is_known), MANY);
}

Test(leaf_interest, subscriptions_may_change_while_the_first_list_is_sent)
{
    static bool is_known[MANY + 10];
    struct client *a = join(1);
    struct leaf *leaf;

    say_numbered(&a->peer, "SUB s.", 0, MANY);
    leaf = leaf_logs_in("west");
    say_numbered(&a->peer, "UNSUB ", 10, MANY - 10);
    say_numbered(&a->peer, "SUB s.", MANY, MANY + 10);
    say_numbered(&a->peer, "SUB s.", 10, 20);
    follow(fake_leaf_heard(leaf), is_known);
    for (int i = 0; i < MANY + 10; i++)
        cr_assert_eq(is_known[i], i < 20 || i >= MANY - 10, "s.%d", i);
}

Test(leaf_interest, interest_precedes_a_later_message_although_it_takes_several_steps)
{
    static bool is_known[MANY];
    struct client *a = join(0);
    struct leaf *leaf;
    const char *text;

    say_numbered(&a->peer, "SUB s.", 0, MANY);
    leaf = leaf_logs_in("west");
    fake_leaf_say(leaf, "LS+ go\r\n");
    say(a, "PUB go 0\r\n\r\n");
    text = fake_leaf_heard(leaf);
    cr_expect_eq(follow(text, is_known), MANY);
    cr_expect_str_eq(strstr(text, "LMSG"), "LMSG go 0\r\n\r\n");
}

Test(leaf_interest, request_to_a_leaf_node_far_behind_follows_only_the_interest_in_its_reply)
{
    struct client *a = join(0);
    struct leaf *leaf;
    const char *text;

    for (int i = 0; i < 20; i++)
        fake_leaf_joins(text_of("site%d", i));
    leaf = fake_leaf_joins("west");
    fake_leaf_say(leaf, "LS+ ask\r\n");
    fixture.is_still = true;
    say_numbered(&join(1)->peer, "SUB s.", 0, MANY);
    say(a, "SUB inbox.* 1\r\nPUB ask inbox.7 0\r\n\r\n");
    text = fake_leaf_heard(leaf);
    cr_expect_not_null(strstr(text, "LS+ inbox.*\r\nLMSG ask inbox.7 0\r\n\r\nLS+ s."));
    cr_expect_eq(count_of(text, "LS+ inbox.*\r\n"), 1);
}

#define LONG_NAME 3000

static void subscribe_to_long_subjects(struct client *a, int count)
{
    struct buffer lines;

    buffer_init(&lines, SIZE_MAX);
    for (int i = 0; i < count; i++)
        buffer_put_str(&lines, text_of("SUB %0*d %d\r\n", LONG_NAME, i, i));
    say_bytes(a, buffer_bytes(&lines));
    buffer_fini(&lines);
}

Test(leaf_interest, changed_interest_does_not_raise_the_limits_of_a_slow_leaf_node)
{
    struct leaf *leaf = fake_leaf_joins("west");
    struct client *a = join(0);

    fixture.options.leafnode_max_pending = 10000;
    fake_leaf_say(leaf, "LS+ big\r\n");
    subscribe_to_long_subjects(a, 5);
    say_large(a, "big", 'x', 1000);
    cr_expect_eq(leaf->link.dropped, 1);
    subscribe_to_long_subjects(a, (int)(LINK_PROTOCOL_PENDING_MAX / LONG_NAME) + 5);
    fixture_serve();
    cr_expect_eq(leaf->peer.status, STATUS_SLOW_PENDING);
}

/* --- one list for all ------------------------------------------------------------------------- */

Test(leaf_interest, connections_share_one_list_that_is_freed_with_the_last_of_them)
{
    const struct table *entries = &fixture.broker.global.leaf_interest.entries;
    struct client *a = join(0);
    struct leaf *leafs[CROWD];
    uint32_t with_one;

    say_numbered(&a->peer, "SUB s.", 0, 200);
    leafs[0] = fake_leaf_joins("west");
    with_one = table_count(entries);
    cr_expect_geq(with_one, 200);
    for (int i = 1; i < CROWD; i++)
        leafs[i] = fake_leaf_joins(text_of("site%d", i));
    cr_expect_lt(table_count(entries), 2 * with_one);
    for (int i = 0; i < CROWD; i++)
        fixture_part(&leafs[i]->peer);
    leave(a);
    cr_expect_eq(table_count(entries), 0);
}

Test(leaf_interest, each_connection_learns_the_members_of_all_others)
{
    struct leaf *leafs[CROWD];

    for (int i = 0; i < CROWD; i++) {
        leafs[i] = fake_leaf_joins(text_of("site%d", i));
        fake_leaf_say(leafs[i], text_of("LS+ jobs w %d\r\nLS+ news\r\n", i + 1));
    }
    for (int i = 0; i < CROWD; i++)
        fake_leaf_heard(leafs[i]);
    fake_leaf_say(leafs[3], "LS- jobs w\r\nLS- news\r\n");
    for (int i = 0; i < CROWD; i++) {
        int others = CROWD * (CROWD + 1) / 2 - 4 - (i + 1);

        cr_expect_str_eq(fake_leaf_heard(leafs[i]),
                         i == 3 ? "" : text_of("LS+ jobs w %d\r\n", others));
    }
}

Test(leaf_interest, new_connection_inherits_nothing_from_a_closed_one)
{
    static bool is_known[MANY];
    struct leaf *first;

    say_numbered(&join(1)->peer, "SUB s.", 0, MANY);
    first = fake_leaf_joins("west");
    peer_close(&first->peer, STATUS_PEER_CLOSED);
    cr_expect_gt(shed(&first->peer), 2);
    fixture_part(&first->peer);
    cr_expect_eq(follow(fake_leaf_heard(leaf_logs_in("north")), is_known), MANY);
}

/* --- leaving ---------------------------------------------------------------------------------- */

#define REQUEST "SUB inbox 9\r\nPUB s.1 inbox 0\r\n\r\n"
#define WITH_NO_RESPONDERS "\"verbose\":false,\"headers\":true,\"no_responders\":true"

/* <gone> has MANY subscriptions, and most members of a queue group. It is closed, and removes them in steps. */
static void expect_no_messages_while_it_sheds(struct peer *gone)
{
    static bool is_known[MANY];
    struct leaf *other = leaf_logs_in("north");
    struct client *a = join_saying(1, "{" WITH_NO_RESPONDERS "}");

    fake_leaf_say(other, "LS+ jobs w 1\r\n");
    cr_expect_eq(follow(fake_leaf_heard(other), is_known), MANY);
    say(a, REQUEST "PUB jobs 0\r\n\r\n");
    cr_expect_eq(count_of(heard(a), "NATS/1.0 503"), 0);
    fake_leaf_heard(other);

    peer_close(gone, STATUS_PEER_CLOSED);
    cr_expect_gt(link_of(gone)->interest_count, MANY / 2);
    say(a, REQUEST "PUB jobs 0\r\n\r\nPUB jobs 0\r\n\r\n");
    cr_expect_eq(count_of(heard(a), "NATS/1.0 503"), 1);
    cr_expect_eq(count_of(fake_leaf_heard(other), "LMSG jobs | w 0\r\n"), 2);
    cr_expect_gt(shed(gone), 2);
    cr_expect_eq(link_of(gone)->interest_count, 0);
    turn_end(gone->shard);
    cr_expect_eq(follow(fake_leaf_heard(other), is_known), MANY);
}

Test(leaf_interest, closed_leaf_node_loses_its_interest_in_steps_and_its_messages_at_once)
{
    struct leaf *leaf = fake_leaf_joins("west");

    say_numbered(&leaf->peer, "LS+ s.", 0, MANY);
    fake_leaf_say(leaf, "LS+ jobs w 1000\r\n");
    expect_no_messages_while_it_sheds(&leaf->peer);
}

Test(leaf_interest, closed_route_loses_its_interest_in_steps_and_its_messages_at_once)
{
    struct fake_route *b = natter_dials_in("b");

    say_numbered(&b->route->peer, "RS+ $G s.", 0, MANY);
    fake_route_say(b, "RS+ $G jobs w 1000\r\n");
    expect_no_messages_while_it_sheds(&b->route->peer);
}

Test(leaf_interest, closed_leaf_node_receives_no_imported_messages_while_it_sheds)
{
    struct leaf *leaf;
    struct client *ali;

    configure(
        "accounts { SHOP { users: [ {user: ali, password: x} ], exports: [ {stream: \"s.*\"} ] }\n"
        "WEB { users: [ {user: eve, password: x} ],\n"
        "  imports: [ {stream: {account: SHOP, subject: \"s.*\"}} ] } }");
    ali = join_saying(1, "{" WITH_NO_RESPONDERS ",\"user\":\"ali\",\"pass\":\"x\"}");
    leaf = fake_leaf_connects();
    fake_leaf_say(leaf, "CONNECT {\"name\":\"w\",\"user\":\"eve\",\"pass\":\"x\"}\r\n");
    say_numbered(&leaf->peer, "LS+ s.", 0, 1000);
    say(ali, REQUEST);
    cr_expect_eq(count_of(heard(ali), "NATS/1.0 503"), 0);
    peer_close(&leaf->peer, STATUS_PEER_CLOSED);
    say(ali, REQUEST);
    cr_expect_eq(count_of(heard(ali), "NATS/1.0 503"), 1);
    shed(&leaf->peer);
    cr_expect_eq(table_count(&leaf->link.stream_imports), 0);
}

Test(leaf_interest, handover_waits_until_all_interest_is_withdrawn)
{
    static bool is_known[MANY];
    struct fake_route *b = fake_route_connects("b");
    struct leaf *leaf = fake_leaf_joins("west");
    const char *text;

    b->version = NATTER_VERSION;
    b->more = ",\"leafnode_urls\":[]";
    fake_route_introduces_itself(b);
    say_numbered(&join(1)->peer, "SUB s.", 0, MANY);
    say_numbered(&leaf->peer, "LS+ far.", 0, MANY);
    follow(fake_leaf_heard(leaf), is_known);
    fake_route_heard(b);
    membership_begin_lame_duck(&test_cluster);
    leaf_handover_begin(fixture.broker.leafnodes);
    pass(0.01);
    text = fake_leaf_heard(leaf);
    cr_expect_eq(follow(text, is_known), MANY);
    cr_expect_null(strstr(text, "PING"));
    cr_expect_eq(leaf->link.interest_count, 0);
    pass(0.01);
    cr_expect_str_eq(fake_leaf_heard(leaf), "PING\r\n");
}
