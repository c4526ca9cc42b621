#include "node/broker/cluster/interest_sync.h"

#include "tests/unit/broker/beside_b.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* RS+ and RS- lines, as other nodes receive them. */

TestSuite(interest_sync, .init = one_shard, .fini = fixture_close);
TestSuite(interest_sync_over_shards, .init = three_shards, .fini = fixture_close);

/* --- plain subscriptions ---------------------------------------------------------------------- */

Test(interest_sync, only_the_first_subscription_is_announced)
{
    say(join(0), "SUB foo 1\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G foo\r\n");
    say(join(0), "SUB foo 1\r\nSUB foo 2\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
}

Test(interest_sync, only_the_last_unsubscribe_is_announced)
{
    struct client *a = join(0);

    say(a, "SUB foo 1\r\nSUB foo 2\r\n");
    fake_route_heard(b);
    say(a, "UNSUB 1\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
    say(a, "UNSUB 2\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS- $G foo\r\n");
}

Test(interest_sync, wildcards_are_announced_unchanged)
{
    say(join(0), "SUB foo.* 1\r\nSUB foo.> 2\r\nSUB > 3\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G foo.*\r\nRS+ $G foo.>\r\nRS+ $G >\r\n");
}

Test(interest_sync, sids_and_maxima_are_not_announced)
{
    struct client *a = join(0);

    say(a, "SUB foo mine17\r\nUNSUB mine17 2\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G foo\r\n");
    say(a, "PUB foo 0\r\n\r\nPUB foo 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS- $G foo\r\n", "but its end is announced");
}

Test(interest_sync, rejected_subscriptions_are_not_announced)
{
    say(join(0), "SUB foo..bar 1\r\nSUB foo.>.bar 2\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
}

/* --- announcing everything again -------------------------------------------------------------- */

/* A node says in INFO that it accepts more interest than before. */
Test(interest_sync, node_that_accepts_more_interest_receives_everything_again)
{
    const char *all;

    subscriber(0, "SUB foo 1\r\nSUB bar w 2\r\n");
    b->more = ",\"export\":" SERVER_INFO_EXPORT_NOTHING;
    fake_route_say(b, info_of(b));
    cr_expect_str_eq(fake_route_heard(b), "");
    b->more = "";
    fake_route_say(b, info_of(b));
    all = fake_route_heard(b);
    cr_expect_eq(count_of(all, "RS+ $G foo\r\n"), 1);
    cr_expect_eq(count_of(all, "RS+ $G bar w 1\r\n"), 1);
    fake_route_say(b, info_of(b));
    cr_expect_str_eq(fake_route_heard(b), "", "nothing has changed");
}

/* --- queue groups ----------------------------------------------------------------------------- */

Test(interest_sync, each_change_of_a_queue_group_weight_is_announced)
{
    struct client *first = join(0);
    struct client *second = join(0);

    say(first, "SUB foo q 1\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G foo q 1\r\n");
    say(second, "SUB foo q 1\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G foo q 2\r\n");
    say(first, "UNSUB 1\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G foo q 1\r\n");
    leave(second);
    cr_expect_str_eq(fake_route_heard(b), "RS- $G foo q\r\n", "RS- has no weight");
}

Test(interest_sync, queue_groups_and_plain_subscriptions_are_separate)
{
    struct client *a = join(0);

    say(a, "SUB foo 1\r\nSUB foo q 2\r\nSUB foo p 3\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G foo\r\nRS+ $G foo q 1\r\nRS+ $G foo p 1\r\n");
    say(a, "UNSUB 1\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS- $G foo\r\n");
}

/* --- when interest is announced --------------------------------------------------------------- */

Test(interest_sync, changes_within_a_turn_are_combined)
{
    struct client *a = join(0);

    say(a, "SUB foo q 1\r\nSUB foo q 2\r\nSUB foo q 3\r\nUNSUB 2\r\nSUB bar 4\r\nUNSUB 4\r\n"
           "SUB baz 5\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G foo q 2\r\nRS+ $G baz\r\n");
}

Test(interest_sync, closing_client_withdraws_each_subject_once)
{
    struct client *a = join(0);
    const char *text;

    say(a, "SUB foo 1\r\nSUB foo 2\r\nSUB bar 3\r\nSUB bar q 4\r\nSUB bar q 5\r\n");
    say(join(0), "SUB bar q 1\r\n");
    fake_route_heard(b);
    leave(a);
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "RS- $G foo\r\n"), 1);
    cr_expect_eq(count_of(text, "RS- $G bar\r\n"), 1);
    cr_expect_eq(count_of(text, "RS+ $G bar q 1\r\n"), 1);
    cr_expect_eq(count_of(text, "\r\n"), 3);
}

/* Otherwise the reply could arrive before the other node knows its receiver. */
Test(interest_sync, reply_subject_is_announced_before_the_request)
{
    fake_route_say(b, "RS+ $G ask\r\n");
    say(join(0), "SUB in.1 1\r\nPUB ask in.1 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G in.1\r\nRMSG $G ask in.1 2\r\nhi\r\n");
}

Test(interest_sync, all_routes_receive_the_same_lines)
{
    struct fake_route *c = fake_route_dials_in("c");

    fake_route_heard(b);
    say(join(0), "SUB foo 1\r\nSUB bar q 2\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G foo\r\nRS+ $G bar q 1\r\n");
    cr_expect_str_eq(fake_route_heard(c), "RS+ $G foo\r\nRS+ $G bar q 1\r\n");
}

Test(interest_sync, interest_of_other_nodes_is_not_passed_on)
{
    struct fake_route *c = fake_route_dials_in("c");

    fake_route_heard(b);
    fake_route_say(b, "RS+ $G foo\r\nRS+ $G foo q 3\r\n");
    cr_expect_str_eq(fake_route_heard(c), "");
    fake_route_leaves(b);
    cr_expect_str_eq(fake_route_heard(c), "", "nor its end");
}

/* --- new routes ------------------------------------------------------------------------------- */

Test(interest_sync, new_route_receives_all_interest_at_once)
{
    struct client *a = join(0);
    struct fake_route *c;
    const char *text;

    say(a, "SUB foo 1\r\nSUB foo 2\r\nSUB bar q 3\r\nSUB bar q 4\r\nSUB gone 5\r\nUNSUB 5\r\n");
    c = fake_route_connects("c");
    fake_route_say(c, connect_of(c));
    cr_expect_eq(count_of(fake_route_heard(c), "RS+"), 0, "but not before its INFO");
    fake_route_say(c, info_of(c));
    text = fake_route_heard(c);
    cr_expect_eq(count_of(text, "RS+ $G foo\r\n"), 1);
    cr_expect_eq(count_of(text, "RS+ $G bar q 2\r\n"), 1);
    cr_expect_eq(count_of(text, "RS+ $G "), 2);
    cr_expect_eq(count_of(text, "RS-"), 0);
}

Test(interest_sync, reconnected_route_receives_all_interest_again)
{
    say(join(0), "SUB foo 1\r\n");
    fake_route_leaves(b);
    say(join(0), "SUB bar 1\r\n");
    b = fake_route_connects("b");
    fake_route_introduces_itself(b);
    cr_expect_eq(count_of(fake_route_heard(b), "RS+ $G "), 2);
}

Test(interest_sync, unregistered_route_receives_no_interest)
{
    struct fake_route *c = fake_route_connects("c");

    say(join(0), "SUB foo 1\r\n");
    cr_expect_eq(count_of(fake_route_heard(c), "RS"), 0);
}

static const char *numbered_subscriptions(int count)
{
    const size_t room = 64;
    char *text = (char *)(uintptr_t)large('\0', (size_t)count * room);
    size_t len = 0;

    for (int i = 0; i < count; i++)
        len += (size_t)snprintf(text + len, room, "SUB a.rather.long.subject.of.number.%d %d\r\n",
                                i, i);
    return text;
}

Test(interest_sync, many_subjects_are_announced_once)
{
    struct client *a = join(0);
    struct fake_route *c;
    const char *text = numbered_subscriptions(5000);

    say(a, text);
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "RS+ $G a.rather.long.subject.of.number."), 5000);
    cr_expect_eq(count_of(text, "\r\n"), 5000);
    c = fake_route_connects("c");
    fake_route_introduces_itself(c);
    text = fake_route_heard(c);
    cr_expect_eq(count_of(text, "RS+ $G a.rather.long.subject.of.number."), 5000);
    fake_route_heard(b);
    leave(a);
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "RS- $G a.rather.long.subject.of.number."), 5000);
    cr_expect_eq(count_of(text, "\r\n"), 5000);
    for (int i = 0; i < 5000; i += 611)
        cr_expect_eq(count_of(text, text_of("number.%d\r\n", i)), 1);
}

/* --- several shards --------------------------------------------------------------------------- */

Test(interest_sync_over_shards, subject_is_announced_once_for_all_shards)
{
    struct client *a[3];

    for (unsigned i = 0; i < 3; i++) {
        a[i] = join(i);
        say(a[i], "SUB foo 1\r\n");
    }
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G foo\r\n");
    leave(a[0]);
    leave(a[2]);
    cr_expect_str_eq(fake_route_heard(b), "");
    leave(a[1]);
    cr_expect_str_eq(fake_route_heard(b), "RS- $G foo\r\n");
}

Test(interest_sync_over_shards, queue_group_weight_counts_all_shards)
{
    for (unsigned i = 0; i < 3; i++) {
        say(join(i), "SUB foo q 1\r\nSUB foo q 2\r\n");
        cr_expect_str_eq(fake_route_heard(b), text_of("RS+ $G foo q %u\r\n", 2 * (i + 1)));
    }
}

Test(interest_sync_over_shards, request_from_another_shard_follows_its_reply_subject)
{
    fake_route_say(b, "RS+ $G ask\r\n");
    say(join(2), "SUB in.1 1\r\nPUB ask in.1 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G in.1\r\nRMSG $G ask in.1 2\r\nhi\r\n");
}

/* The record about the change is still on its way when the node connects. */
Test(interest_sync_over_shards, route_that_opens_meanwhile_receives_each_subject_once)
{
    struct client *a = join(1);
    struct fake_route *c = fake_route_connects("c");

    fake_route_say(c, connect_of(c));
    fixture.is_still = true;
    say(a, "SUB foo 1\r\n");
    fake_route_say(c, info_of(c));
    cr_expect_eq(count_of(fake_route_heard(c), "RS+ $G foo\r\n"), 1);
    cr_expect_eq(count_of(fake_route_heard(b), "RS+ $G foo\r\n"), 1);
    fixture.is_still = false;
    fixture_carry();
    cr_expect_str_eq(fake_route_heard(c), "");
    cr_expect_str_eq(fake_route_heard(b), "");
}

Test(interest_sync_over_shards, full_ring_delays_changes_but_loses_none)
{
    fixture.rings[1][0].is_full = true;
    say(join(1), "SUB foo 1\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
    fixture.rings[1][0].is_full = false;
    fixture_carry();
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G foo\r\n");
}

/* --- much interest for a new route ------------------------------------------------------------ */

#define MANY 8000 /* subjects: more than a step can send */
#define NUMBERED "$G a.rather.long.subject.of.number."

/* Returns a route that has begun to learn of the client's MANY subjects. */
static struct fake_route *dial_in_beside_many(struct client *c)
{
    struct fake_route *late;

    say(c, numbered_subscriptions(MANY));
    fake_route_heard(b);
    late = fake_route_connects("c");
    late->is_impatient = true;
    fake_route_introduces_itself(late);
    return late;
}

Test(interest_sync, much_interest_is_sent_in_steps_and_before_any_request)
{
    struct client *c = join(0);
    struct fake_route *late = dial_in_beside_many(c);
    unsigned first = count_of(fake_route_heard(late), "RS+ " NUMBERED);
    const char *text;

    cr_expect(first > 0 && first < MANY / 2, "%u", first);
    fake_route_say(late, "RS+ $G service\r\nPING\r\n");
    say(c, "PUB service inbox 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(late), "");
    fake_route_awaits_interest(late);
    text = fake_route_heard(late);
    cr_expect_eq(first + count_of(text, "RS+ " NUMBERED), MANY);
    cr_expect_eq(count_of(text, "PONG"), 1);
    say(c, "PUB service inbox 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(late), "RMSG $G service inbox 0\r\n\r\n");
}

Test(interest_sync, interest_that_ends_between_the_steps_is_not_sent)
{
    struct client *c = join(0);
    struct fake_route *late = dial_in_beside_many(c);
    const char *text;

    fake_route_heard(late);
    leave(c);
    fake_route_awaits_interest(late);
    text = fake_route_heard(late);
    cr_expect_eq(count_of(text, "RS- " NUMBERED), MANY);
    cr_expect_eq(count_of(text, "RS+ " NUMBERED), 0);
}

Test(interest_sync, route_may_close_between_the_steps)
{
    struct client *c = join(0);

    fake_route_leaves(dial_in_beside_many(c));
    leave(c);
    cr_expect_eq(count_of(fake_route_heard(b), "RS- " NUMBERED), MANY);
}
