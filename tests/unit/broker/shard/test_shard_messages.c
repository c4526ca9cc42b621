#include "node/broker/session/turn.h"
#include "node/broker/shard/shard_messages.h"

#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

static void open_two_shards(void)
{
    fixture_open(2);
}

static void open_three_shards(void)
{
    fixture_open(3);
}

TestSuite(shard_messages, .init = open_two_shards, .fini = fixture_close);
TestSuite(shard_messages_of_three, .init = open_three_shards, .fini = fixture_close);

/* Returns "<operation> 4\r\n0017\r\n" for <count> numbers, beginning with <from>. */
static const char *numbered_messages(const char *operation, unsigned from, unsigned count)
{
    size_t one = strlen(operation) + strlen(" 4\r\n0000\r\n");
    char *out = (char *)(uintptr_t)large(' ', count * one);

    for (unsigned i = 0; i < count; i++) {
        char line[128];
        int len = snprintf(line, sizeof line, "%s 4\r\n%04u\r\n", operation, from + i);

        cr_assert_eq((size_t)len, one);
        memcpy(out + i * one, line, one);
    }
    return out;
}

static struct client *join_and_subscribe(unsigned shard, const char *line)
{
    struct client *c = join(shard);

    say(c, line);
    return c;
}

/* ---- plain subscriptions ---- */

Test(shard_messages, message_reaches_the_other_shard)
{
    struct client *a = join_and_subscribe(0, "SUB foo 1\r\n");
    struct client *b = join_and_subscribe(1, "SUB foo 2\r\n");

    say(a, "PUB foo re 2\r\nhi\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 re 2\r\nhi\r\n");
    cr_expect_str_eq(heard(b), "MSG foo 2 re 2\r\nhi\r\n");
    say(b, "PUB foo 2\r\nho\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 2\r\nho\r\n");
    cr_expect_str_eq(heard(b), "MSG foo 2 2\r\nho\r\n");
    cr_expect_eq(fixture.shards[0]->stats.forwarded, 1);
}

/* The publisher's shard does not know how many copies the other shard must make. */
Test(shard_messages, record_for_many_copies_is_delivered_in_several_steps)
{
    struct client *from = join(0);
    struct client *plain = join_and_subscribe(1, "SUB foo 1\r\n");
    const char *messages = "";
    const char *expected = "";
    struct client *repeating = join(1);

    for (int i = 0; i < 300; i++)
        sayf(repeating, "SUB foo %d\r\n", i); /* each message is a batch of its own */
    for (int i = 0; i < 6; i++) {
        size_t size = i % 2 == 0 ? 3 : SHARD_MESSAGES_BLOCK_BYTES;
        const char *tail = text_of("%zu\r\n%s\r\n", size, large((char)('a' + i), size));

        messages = text_of("%sPUB foo %s", messages, tail);
        expected = text_of("%sMSG foo 1 %s", expected, tail);
    }
    messages = text_of("%s%s", messages, "PUB foo 0\r\n\r\nPUB foo 0\r\n\r\nPUB foo 0\r\n\r\n");
    fixture.work_ns_a_reading = STEP_NS;
    say(from, messages);
    fixture.work_ns_a_reading = 0;
    cr_expect_gt(fixture.unfinished_records, 0);
    cr_expect(is_text(
        heard(plain),
        text_of("%s%s", expected, "MSG foo 1 0\r\n\r\nMSG foo 1 0\r\n\r\nMSG foo 1 0\r\n\r\n")));
}

Test(shard_messages, nothing_is_sent_to_a_shard_without_subscribers)
{
    struct client *a = join_and_subscribe(0, "SUB foo 1\r\n");

    join_and_subscribe(1, "SUB bar 2\r\n");
    say(a, "PUB foo 2\r\nhi\r\nPUB baz 2\r\nhi\r\n");
    cr_expect_eq(fixture.records, 0);
}

Test(shard_messages, receiving_shard_strips_headers)
{
    struct client *from = join(0);
    struct client *takes = join_and_subscribe(1, "SUB foo 1\r\n");
    struct client *does_not = join_saying(1, "{\"verbose\":false}");

    heard(does_not);
    say(does_not, "SUB foo 1\r\n");
    say(from, "HPUB foo re 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
    cr_expect_str_eq(heard(takes), "HMSG foo 1 re 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
    cr_expect_str_eq(heard(does_not), "MSG foo 1 re 2\r\nhi\r\n");
}

Test(shard_messages, non_canonical_operations_are_delivered)
{
    struct client *from = join(0);
    struct client *b = join_and_subscribe(1, "SUB foo 1\r\n");

    say(from, "PUB  foo  02\r\nhi\r\nPUB foo 2\r\nho\r\nPUB\tfoo\tre 2\nhu\r\n");
    cr_expect_str_eq(heard(b), "MSG foo 1 2\r\nhi\r\nMSG foo 1 2\r\nho\r\n"
                               "MSG foo 1 re 2\r\nhu\r\n");
}

Test(shard_messages, consecutive_messages_share_a_record)
{
    struct client *from = join(0);
    struct client *b = join_and_subscribe(1, "SUB foo 1\r\n");
    struct client *c = join_and_subscribe(1, "SUB * 9\r\n");

    say(from, numbered_messages("PUB foo", 0, 500));
    cr_expect_eq(fixture.records, 1);
    cr_expect_str_eq(heard(b), numbered_messages("MSG foo 1", 0, 500));
    cr_expect_str_eq(heard(c), numbered_messages("MSG foo 9", 0, 500));
}

Test(shard_messages, alternating_subjects_stay_in_order)
{
    struct client *from = join(0);
    struct client *b = join_and_subscribe(1, "SUB > 1\r\n");

    say(from, "PUB a 1\r\n1\r\nPUB b 1\r\n2\r\nPUB a 1\r\n3\r\nPUB a 1\r\n4\r\nPUB c 1\r\n5\r\n");
    cr_expect_str_eq(heard(b), "MSG a 1 1\r\n1\r\nMSG b 1 1\r\n2\r\nMSG a 1 1\r\n3\r\n"
                               "MSG a 1 1\r\n4\r\nMSG c 1 1\r\n5\r\n");
}

Test(shard_messages, overlapping_subscriptions_receive_in_order)
{
    struct client *from = join(0);
    struct client *b = join_and_subscribe(1, "SUB foo 1\r\nSUB * 1b\r\nSUB foo workers 1c\r\n");
    const char *text;
    unsigned number = 0;

    say(from, numbered_messages("PUB foo", 0, 50));
    text = heard(b);
    cr_expect_eq(count_of(text, "MSG"), 150);
    for (const char *at = text; (at = strstr(at, " 4\r\n")) != NULL; at += 4, number++)
        cr_assert_eq(strtoul(at + 4, NULL, 10), number / 3);
}

Test(shard_messages, maximum_is_enforced_within_a_record)
{
    struct client *from = join(0);
    struct client *b = join_and_subscribe(1, "SUB foo 1\r\nUNSUB 1 7\r\n");
    struct client *c = join_and_subscribe(1, "SUB foo 1\r\n");

    say(from, numbered_messages("PUB foo", 0, 30));
    cr_expect_str_eq(heard(b), numbered_messages("MSG foo 1", 0, 7));
    cr_expect_str_eq(heard(c), numbered_messages("MSG foo 1", 0, 30));
    cr_expect_eq(client_subscription_count(b), 0);
}

Test(shard_messages, responder_on_another_shard_prevents_503)
{
    struct client *from =
        join_saying(0, "{\"verbose\":false,\"headers\":true,\"no_responders\":true}");
    struct client *b = join_and_subscribe(1, "SUB foo workers 1\r\n");

    heard(from);
    say(from, "SUB in.* 1\r\nPUB foo in.1 0\r\n\r\n");
    cr_expect_str_eq(heard(from), "");
    cr_expect_str_eq(heard(b), "MSG foo 1 in.1 0\r\n\r\n");
    leave(b);
    say(from, "PUB foo in.1 0\r\n\r\n");
    cr_expect_eq(count_of(heard(from), "503"), 1);
}

Test(shard_messages, closed_subscriber_is_skipped)
{
    struct client *from = join(0);
    struct client *b = join_and_subscribe(1, "SUB foo 1\r\n");
    struct client *c = join_and_subscribe(1, "SUB bar 1\r\n");

    fixture.is_still = true;
    say(from, "PUB foo 2\r\nhi\r\nPUB bar 2\r\nhi\r\n");
    leave(b);
    leave(from);
    fixture_carry();
    cr_expect_str_eq(heard(c), "MSG bar 1 2\r\nhi\r\n");
}

/* ---- large messages ---- */

Test(shard_messages, messages_of_every_size_arrive)
{
    static const size_t sizes[] = {0,     1,     7,     8,     9,     4095,  4096,   16370,
                                   16375, 16376, 16377, 16384, 65536, 70000, 131072, 500000};
    struct client *from = join(0);
    struct client *b = join_and_subscribe(1, "SUB foo 1\r\n");

    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        const char *payload = large((char)('a' + i), sizes[i]);

        sayf(from, "PUB foo %zu\r\n%s\r\n", sizes[i], payload);
        cr_expect(is_text(heard(b), text_of("MSG foo 1 %zu\r\n%s\r\n", sizes[i], payload)),
                  "%zu bytes", sizes[i]);
    }
}

Test(shard_messages, mixed_sizes_stay_in_order)
{
    static const size_t sizes[] = {5,     100000, 3,     30000, 30000, 2, 16000,
                                   16000, 16000,  16000, 16000, 17000, 1};
    struct client *from = join(0);
    struct client *b = join_and_subscribe(1, "SUB foo 1\r\n");
    struct client *q = join_and_subscribe(1, "SUB foo workers 2\r\n");
    const char *said = "";
    const char *expected = "";

    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        const char *payload = large((char)('a' + i), sizes[i]);

        said = text_of("%sPUB foo %zu\r\n%s\r\n", said, sizes[i], payload);
        expected = text_of("%sMSG foo # %zu\r\n%s\r\n", expected, sizes[i], payload);
    }
    say(from, said);
    for (struct client *c = b; c != NULL; c = c == b ? q : NULL) {
        char *text = (char *)(uintptr_t)heard(c);

        for (char *at = text; (at = strstr(at, "MSG foo ")) != NULL; at++)
            at[8] = '#';
        cr_expect(is_text(text, expected));
    }
}

Test(shard_messages, large_message_is_copied_once)
{
    struct client *from = join(0);
    struct client *b[10];

    for (int i = 0; i < 10; i++)
        b[i] = join_and_subscribe(1, "SUB foo 1\r\n");
    say_large(from, "foo", 'x', 300000);
    cr_expect_lt(fixture.longest, 1000, "the record only refers to the block");
    cr_expect_lt(fixture.shards[1]->blocks.bytes_in_use, 300000 + 2 * BLOCK_BYTES + 1000,
                 "ten subscribers share one copy");
    for (int i = 0; i < 10; i++)
        cr_expect_eq(strlen(heard(b[i])), strlen("MSG foo 1 300000\r\n\r\n") + 300000);
}

Test(shard_messages, long_names_fit_into_a_record)
{
    struct client *from;
    struct client *b;
    const char *name = large('n', CONTROL_LINE_BYTES_MAX - 10);
    const char *subject = large('s', CONTROL_LINE_BYTES_MAX - 10);

    fixture.options.max_control_line = CONTROL_LINE_BYTES_MAX;
    from = join(0);
    b = join(1);
    sayf(b, "SUB foo %s 1\r\nSUB > 2\r\n", name);
    say(from, "PUB foo 2\r\nhi\r\n");
    cr_expect_eq(count_of(heard(b), "MSG foo"), 2);
    sayf(from, "PUB %s 2\r\nhi\r\n", subject);
    cr_expect(is_text(heard(b), text_of("MSG %s 2 2\r\nhi\r\n", subject)));
    sayf(from, "PUB foo %s 2\r\nhi\r\n", name);
    cr_expect_eq(count_of(heard(b), name), 2);
}

/* ---- queue groups ---- */

Test(shard_messages_of_three, queue_group_over_shards_delivers_each_message_once)
{
    enum { MEMBERS = 6, MESSAGES = 6000, A_TIME = 50 };
    static const unsigned home[MEMBERS] = {0, 1, 1, 2, 2, 2};
    struct client *member[MEMBERS];
    struct client *from = join(0);
    bool is_got[MESSAGES] = {0};
    double share = (double)MESSAGES / (double)MEMBERS;
    double chi_square = 0;
    unsigned total = 0;

    for (int i = 0; i < MEMBERS; i++)
        member[i] = join_and_subscribe(home[i], "SUB foo workers 1\r\n");
    for (unsigned i = 0; i < MESSAGES; i += A_TIME)
        say(from, numbered_messages("PUB foo", i, A_TIME));
    for (int i = 0; i < MEMBERS; i++) {
        const char *text = heard(member[i]);
        unsigned count = count_of(text, "MSG");
        long last = -1;

        for (const char *at = text; (at = strstr(at, " 4\r\n")) != NULL; at += 4) {
            long number = strtol(at + 4, NULL, 10);

            cr_assert_not(is_got[number], "%ld comes twice", number);
            is_got[number] = true;
            cr_assert_gt(number, last, "in order");
            last = number;
        }
        total += count;
        chi_square += (count - share) * (count - share) / share;
    }
    cr_expect_eq(total, MESSAGES);
    cr_expect_lt(chi_square, 20.5, "5 degrees of freedom, p = 0.001; it is %f", chi_square);
}

Test(shard_messages_of_three, each_group_and_subscription_receives_a_copy)
{
    struct client *from = join(0);
    struct client *a = join_and_subscribe(1, "SUB foo one 1\r\n");
    struct client *b = join_and_subscribe(1, "SUB * two 2\r\nSUB foo 3\r\n");
    struct client *c = join_and_subscribe(2, "SUB foo one 4\r\nSUB > two 5\r\n");
    unsigned one;
    unsigned two;
    const char *text;

    say(from, numbered_messages("PUB foo", 0, 200));
    text = heard(b);
    cr_expect_eq(count_of(text, "MSG foo 3 "), 200);
    two = count_of(text, "MSG foo 2 ");
    one = count_of(heard(a), "MSG foo 1 ");
    text = heard(c);
    cr_expect_eq(one + count_of(text, "MSG foo 4 "), 200);
    cr_expect_eq(two + count_of(text, "MSG foo 5 "), 200);
    cr_expect(one > 50 && one < 150 && two > 50 && two < 150, "%u, %u", one, two);
}

static struct client *join_many_groups(unsigned shard)
{
    struct client *c = join(shard);

    for (int i = 0; i < 300; i++)
        sayf(c, "SUB foo group%d %d\r\n", i, i);
    return c;
}

Test(shard_messages_of_three, groups_of_a_closing_member_share_a_record_to_the_next_shard)
{
    struct client *closing = join_many_groups(1);
    struct client *staying = join_many_groups(2);
    struct client *from = join(0);
    uint32_t before = fixture.records;

    peer_close(&closing->peer, STATUS_SLOW_PENDING);
    say(from, "PUB foo 2\r\nhi\r\n");
    cr_expect_lt(fixture.records - before, 10);
    cr_expect_eq(count_of(heard(staying), "MSG foo"), 300);
}

Test(shard_messages_in_a_cluster,
     groups_of_a_closing_member_share_a_record_on_their_way_to_another_node, .fini = fixture_close)
{
    struct fake_route *b;
    struct client *closing;
    uint32_t before;

    cluster_open(2);
    b = natter_dials_in("b");
    closing = join_many_groups(1);
    for (int i = 0; i < 300; i++)
        fake_route_sayf(b, "RS+ $G foo group%d 1\r\n", i);
    peer_close(&closing->peer, STATUS_SLOW_PENDING);
    before = fixture.records;
    say(join(0), "PUB foo 2\r\nhi\r\n");
    cr_expect_lt(fixture.records - before, 10);
    cr_expect_eq(usage_lost_total(&fixture.broker.losses), 0);
    cr_expect_gt(count_of(fake_route_heard(b), "RMSG $G foo"), 100);
}

Test(shard_messages_of_three, member_without_echo_leaves_messages_to_other_shards)
{
    struct client *a = join_saying(0, "{\"verbose\":false,\"echo\":false}");
    struct client *b = join_and_subscribe(1, "SUB foo workers 1\r\n");

    heard(a);
    say(a, "SUB foo workers 1\r\n");
    say(a, numbered_messages("PUB foo", 0, 50));
    cr_expect_str_eq(heard(a), "");
    cr_expect_str_eq(heard(b), numbered_messages("MSG foo 1", 0, 50));
}

Test(shard_messages_of_three, every_shard_reaches_every_other)
{
    struct client *c[3];

    for (unsigned i = 0; i < 3; i++)
        c[i] = join_and_subscribe(i, "SUB > 1\r\n");
    for (unsigned i = 0; i < 3; i++)
        sayf(c[i], "PUB from.%u 0\r\n\r\n", i);
    for (unsigned i = 0; i < 3; i++)
        cr_expect_str_eq(heard(c[i]), "MSG from.0 1 0\r\n\r\nMSG from.1 1 0\r\n\r\n"
                                      "MSG from.2 1 0\r\n\r\n");
}

/* ---- full rings ---- */

Test(shard_messages_of_three, records_wait_in_order_for_a_full_ring)
{
    struct client *from = join(0);
    struct client *b = join_and_subscribe(1, "SUB > 1\r\n");
    struct client *c = join_and_subscribe(2, "SUB > 1\r\n");
    struct shard_messages *shard_messages = &fixture.shards[0]->shard_messages;

    fixture.rings[0][1].is_full = true;
    say(from, numbered_messages("PUB a", 0, 3));
    cr_expect(shard_messages_is_congested(shard_messages));
    cr_expect(from->peer.is_paused);
    shard_messages_retry(fixture.shards[0]);
    cr_expect(shard_messages_is_congested(shard_messages));
    say(from, numbered_messages("PUB b", 3, 3));
    say_large(from, "c", 'x', 50000);
    cr_expect_str_eq(heard(b), "");
    cr_expect_eq(count_of(heard(c), "MSG"), 7, "the other ring is free");

    fixture.rings[0][1].is_full = false;
    fixture.is_still = true;
    say(from, numbered_messages("PUB d", 7, 1));
    cr_expect_eq(fixture.rings[0][1].count, 0, "it must not overtake waiting records");
    shard_messages_retry(fixture.shards[0]);
    cr_expect_not(shard_messages_is_congested(shard_messages));
    say(from, numbered_messages("PUB e", 8, 1));
    fixture_carry();
    cr_expect(is_text(
        heard(b), text_of("%s%sMSG c 1 50000\r\n%s\r\n%s%s", numbered_messages("MSG a 1", 0, 3),
                          numbered_messages("MSG b 1", 3, 3), large('x', 50000),
                          numbered_messages("MSG d 1", 7, 1), numbered_messages("MSG e 1", 8, 1))));
}

Test(shard_messages_of_three, full_ring_does_not_block_other_rings)
{
    struct client *from = join(0);
    struct client *b = join_and_subscribe(1, "SUB b 1\r\n");
    struct client *c = join_and_subscribe(2, "SUB c 1\r\n");

    fixture.rings[0][1].is_full = fixture.rings[0][2].is_full = true;
    say(from, "PUB b 1\r\nx\r\nPUB c 1\r\ny\r\n");
    fixture.rings[0][2].is_full = false;
    fixture_carry();
    cr_expect_str_eq(heard(b), "");
    cr_expect_str_eq(heard(c), "MSG c 1 1\r\ny\r\n");
    cr_expect(shard_messages_is_congested(&fixture.shards[0]->shard_messages));
    fixture.rings[0][1].is_full = false;
    fixture_carry();
    cr_expect_str_eq(heard(b), "MSG b 1 1\r\nx\r\n");
    cr_expect_not(shard_messages_is_congested(&fixture.shards[0]->shard_messages));
}

Test(shard_messages, waiting_records_are_freed_at_the_end)
{
    struct client *from = join(0);

    join_and_subscribe(1, "SUB foo 1\r\n");
    fixture.rings[0][1].is_full = true;
    say_large(from, "foo", 'x', 100);
    say_large(from, "foo", 'x', 100000);
    cr_expect(shard_messages_is_congested(&fixture.shards[0]->shard_messages));
}

/* ---- reports about consumers that are behind ---- */

static void fill(struct client *from)
{
    fixture.options.max_pending = 2000000;
    for (int i = 0; i < 18; i++)
        say_large(from, "foo", 'x', 100000);
}

Test(shard_messages_of_three, report_for_a_closed_publisher_is_ignored)
{
    struct client *from = join(0);

    join_and_subscribe(1, "SUB foo 1\r\n");
    fill(from);
    fixture.is_still = true;
    say_large(from, "foo", 'x', 100000);
    leave(from);
    fixture_carry();
}

Test(shard_messages_of_three, hold_for_a_publisher_waits_for_a_full_ring)
{
    struct client *from = join(0);

    join_and_subscribe(1, "SUB foo 1\r\n");
    fixture.keeps_holds = true;
    fixture.rings[1][0].is_full = true;
    fill(from);
    cr_expect_not(peer_is_held(&from->peer));
    cr_expect(shard_messages_is_congested(&fixture.shards[1]->shard_messages));
    fixture.rings[1][0].is_full = false;
    fixture_carry();
    cr_expect(peer_is_held(&from->peer));
}

/* ---- messages to the home shard, which has the routes ---- */

static struct fake_route *b;

static void open_two_shards_and_a_route(void)
{
    cluster_open(2);
    b = fake_route_dials_in("b");
}

TestSuite(shard_messages_for_routes, .init = open_two_shards_and_a_route, .fini = fixture_close);

Test(shard_messages_for_routes, interest_changes_of_a_turn_cause_one_record)
{
    struct client *a = join(1);

    say(a, "SUB foo 1\r\nSUB bar 2\r\nSUB foo q 3\r\nUNSUB 2\r\n");
    cr_expect_eq(fixture.records, 1);
    say(a, "PONG\r\nPUB nobody 0\r\n\r\n");
    cr_expect_eq(fixture.records, 1, "no interest has changed");
    leave(a);
    cr_expect_eq(fixture.records, 2);
}

Test(shard_messages_for_routes, unchanged_interest_is_not_reported)
{
    say(join(0), "SUB foo 1\r\n");
    say(join(1), "SUB foo 1\r\nUNSUB 1\r\n");
    cr_expect_leq(fixture.records, 1);
    fake_route_heard(b);
    say(join(1), "SUB foo 1\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
}

Test(shard_messages_for_routes, messages_for_routes_need_a_separate_record)
{
    struct client *a = join_and_subscribe(0, "SUB foo 1\r\n");

    fake_route_say(b, "RS+ $G foo\r\n");
    say(join(1), "PUB foo in 2\r\nhi\r\n");
    cr_expect_eq(fixture.records, 2);
    cr_expect_str_eq(heard(a), "MSG foo 1 in 2\r\nhi\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG $G foo in 2\r\nhi\r\n"), 1);
}

Test(shard_messages_for_routes, waiting_records_for_routes_are_freed_at_the_end)
{
    fake_route_say(b, "RS+ $G foo\r\n");
    fixture.rings[1][0].is_full = true;
    say_large(join(1), "foo", 'x', 100000);
    cr_expect(shard_messages_is_congested(&fixture.shards[1]->shard_messages));
}

/* Subject and queue group come from two lines, each as long as the configuration allows. */
Test(shard_messages, longest_subject_and_queue_group_fit_together)
{
    struct client *a = join(1);

    fixture.options.max_control_line = CONTROL_LINE_BYTES_MAX;
    for (unsigned i = 0; i < 2; i++)
        turn_set_options(fixture.shards[i], &fixture.options);
    sayf(a, "SUB * %s 1\r\n", large('q', 65000));
    sayf(join(0), "PUB %s 2\r\nhi\r\n", large('s', 65000));
    cr_expect_eq(count_of(heard(a), " 1 2\r\nhi\r\n"), 1);
}
