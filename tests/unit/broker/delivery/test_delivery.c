#include "node/broker/delivery/delivery.h"

#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

static void one_shard(void)
{
    fixture_open(1);
}

TestSuite(delivery, .init = one_shard, .fini = fixture_close);

/* --- receivers -------------------------------------------------------------------------------- */

Test(delivery, message_reaches_all_matching_subscriptions)
{
    struct client *a = join(0);
    struct client *b = join(0);
    struct client *c = join(0);

    say(a, "SUB foo 1\r\n");
    say(b, "SUB foo.* 22\r\n");
    say(c, "SUB foo longsid\r\n");
    say(b, "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 2\r\nhi\r\n");
    cr_expect_str_eq(heard(b), "");
    cr_expect_str_eq(heard(c), "MSG foo longsid 2\r\nhi\r\n");
    cr_expect_eq(a->peer.out_msgs, 1);
    cr_expect_eq(a->peer.out_bytes, 2);
    cr_expect_eq(b->peer.in_msgs, 1);
    cr_expect_eq(b->peer.in_bytes, 2);
    cr_expect_eq(fixture.shards[0]->stats.out_msgs, 2);
}

Test(delivery, reply_and_empty_and_binary_payloads_arrive)
{
    struct client *a = join(0);

    say(a, "SUB > 1\r\n");
    say(a, "PUB foo reply.to 2\r\nhi\r\n");
    say(a, "PUB foo 0\r\n\r\n");
    say(a, "PUB foo r 0\r\n\r\n");
    say(a, "PUB foo 4\r\n\r\n\r\n\r\n");
    say(a, "PUB foo 11\r\nPUB foo 2\r\n\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 reply.to 2\r\nhi\r\n"
                               "MSG foo 1 0\r\n\r\n"
                               "MSG foo 1 r 0\r\n\r\n"
                               "MSG foo 1 4\r\n\r\n\r\n\r\n"
                               "MSG foo 1 11\r\nPUB foo 2\r\n\r\n");
}

Test(delivery, each_subscription_of_a_client_gets_a_copy)
{
    struct client *a = join(0);
    const char *text;

    say(a, "SUB foo 1\r\nSUB foo 2\r\nSUB > 3\r\n");
    say(a, "PUB foo 2\r\nhi\r\n");
    text = heard(a);
    cr_expect_eq(strlen(text), 3 * strlen("MSG foo 1 2\r\nhi\r\n"));
    cr_expect_eq(count_of(text, "MSG foo 1 2\r\nhi\r\n"), 1);
    cr_expect_eq(count_of(text, "MSG foo 2 2\r\nhi\r\n"), 1);
    cr_expect_eq(count_of(text, "MSG foo 3 2\r\nhi\r\n"), 1);
}

Test(delivery, publish_to_a_wildcard_is_literal)
{
    struct client *a = join(0);

    say(a, "SUB foo.* 1\r\nSUB foo.bar 2\r\nSUB > 3\r\n");
    say(a, "PUB > 1\r\nx\r\n");
    cr_expect_str_eq(heard(a), "MSG > 3 1\r\nx\r\n");
}

Test(delivery, client_without_echo_does_not_receive_its_own_messages)
{
    struct client *a = join_saying(0, "{\"verbose\":false,\"echo\":false}");
    struct client *b = join(0);

    heard(a);
    say(a, "SUB foo 1\r\n");
    say(b, "SUB foo 1\r\n");
    say(a, "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(heard(a), "");
    cr_expect_str_eq(heard(b), "MSG foo 1 2\r\nhi\r\n");
    say(b, "PUB foo 2\r\nho\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 2\r\nho\r\n");
}

Test(delivery, closing_client_receives_nothing)
{
    struct client *a = join(0);

    say(a, "SUB foo 1\r\nSUB foo workers 2\r\nWHAT\r\n");
    cr_expect(peer_is_closing(&a->peer));
    say(join(0), "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(heard(a), "-ERR 'Unknown Protocol Operation'\r\n");
}

/* --- headers ---------------------------------------------------------------------------------- */

Test(delivery, headers_are_stripped_for_clients_without_support)
{
    struct client *takes = join(0);
    struct client *does_not = join_saying(0, "{\"verbose\":false}");

    heard(does_not);
    say(takes, "SUB foo 1\r\n");
    say(does_not, "SUB foo 1\r\n");
    say(takes, "HPUB foo 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
    say(takes, "HPUB foo re 12 12\r\nNATS/1.0\r\n\r\n\r\n");
    say(takes, "PUB foo 2\r\nho\r\n");
    cr_expect_str_eq(heard(takes), "HMSG foo 1 12 14\r\nNATS/1.0\r\n\r\nhi\r\n"
                                   "HMSG foo 1 re 12 12\r\nNATS/1.0\r\n\r\n\r\n"
                                   "MSG foo 1 2\r\nho\r\n");
    cr_expect_str_eq(heard(does_not), "MSG foo 1 2\r\nhi\r\n"
                                      "MSG foo 1 re 0\r\n\r\n"
                                      "MSG foo 1 2\r\nho\r\n");
    cr_expect_eq(takes->peer.out_bytes, 14 + 12 + 2);
    cr_expect_eq(does_not->peer.out_bytes, 2 + 0 + 2);
}

Test(delivery, headers_are_stripped_in_queue_groups)
{
    struct client *a = join(0);
    struct client *b = join_saying(0, "{\"verbose\":false}");

    heard(b);
    say(b, "SUB foo workers 1\r\n");
    say(a, "HPUB foo 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
    cr_expect_str_eq(heard(b), "MSG foo 1 2\r\nhi\r\n");
}

Test(delivery, empty_header_block_makes_a_plain_msg)
{
    struct client *a = join(0);

    say(a, "SUB foo 1\r\n");
    say(a, "HPUB foo 0 2\r\nhi\r\nHPUB foo re 0 2\r\nho\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 2\r\nhi\r\nMSG foo 1 re 2\r\nho\r\n");
}

/* --- unusual PUB lines ------------------------------------------------------------------------ */

Test(delivery, sizes_and_blanks_are_normalized)
{
    struct client *a = join(0);

    say(a, "SUB foo 1\r\n");
    say(a, "PUB  foo  2\r\nhi\r\n");
    say(a, "pub foo\tre\t002 \r\nhi\r\n");
    say(a, "HPUB foo re  12  014\nNATS/1.0\r\n\r\nhi\r\n");
    say(a, "PUB foo 0\n\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 2\r\nhi\r\n"
                               "MSG foo 1 re 2\r\nhi\r\n"
                               "HMSG foo 1 re 12 14\r\nNATS/1.0\r\n\r\nhi\r\n"
                               "MSG foo 1 0\r\n\r\n");
}

Test(delivery, normalized_and_other_messages_stay_in_order)
{
    struct client *a = join(0);

    say(a, "SUB foo 1\r\n");
    say(a, "PUB foo 1\r\n1\r\nPUB foo  1\r\n2\r\nPUB foo 1\r\n3\r\nPUB foo 01\r\n4\r\n"
           "PUB foo 1\r\n5\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 1\r\n1\r\nMSG foo 1 1\r\n2\r\nMSG foo 1 1\r\n3\r\n"
                               "MSG foo 1 1\r\n4\r\nMSG foo 1 1\r\n5\r\n");
}

Test(delivery, large_message_is_normalized)
{
    struct client *a = join(0);

    say(a, "SUB foo 1\r\n");
    sayf(a, "PUB foo  200000\r\n%s\r\n", large('x', 200000));
    cr_expect(is_text(heard(a), text_of("MSG foo 1 200000\r\n%s\r\n", large('x', 200000))));
}

/* --- batches ---------------------------------------------------------------------------------- */

Test(delivery, long_batch_arrives_in_order)
{
    struct client *a = join(0);
    const char *said = "";
    const char *expected = "";
    unsigned count = BATCH_MAX + 300;

    say(a, "SUB foo 1\r\n");
    for (unsigned i = 0; i < count; i++) {
        said = text_of("%sPUB foo 4\r\n%04u\r\n", i % 100 == 0 ? "" : said, i);
        expected = text_of("%sMSG foo 1 4\r\n%04u\r\n", i % 100 == 0 ? "" : expected, i);
        if (i % 100 == 99 || i == count - 1) {
            say(a, said);
            cr_expect_str_eq(heard(a), expected);
        }
    }
}

Test(delivery, more_messages_than_a_batch_can_hold_arrive)
{
    struct client *a = join(0);
    size_t one = strlen("PUB foo 4\r\n0000\r\n");
    unsigned count = 2 * BATCH_MAX + 7;
    char *said = malloc(count * one + 1);
    const char *got;

    for (unsigned i = 0; i < count; i++)
        snprintf(said + i * one, one + 1, "PUB foo 4\r\n%04u\r\n", i);
    say(a, "SUB foo 1\r\n");
    say_bytes(a, bytes_of(said, count * one));
    free(said);
    got = heard(a);
    for (unsigned i = 0; i < count; i++) {
        const char *expected = text_of("MSG foo 1 4\r\n%04u\r\n", i);

        cr_assert_eq(strncmp(got, expected, strlen(expected)), 0, "message %u", i);
        got += strlen(expected);
    }
    cr_expect_str_eq(got, "");
}

Test(delivery, messages_to_alternating_subjects_stay_in_order)
{
    struct client *a = join(0);
    struct client *b = join(0);

    say(a, "SUB > 1\r\n");
    say(b, "SUB b 2\r\n");
    say(a, "PUB a 1\r\n1\r\nPUB b 1\r\n2\r\nPUB a 1\r\n3\r\nPUB a 1\r\n4\r\nPUB c 1\r\n5\r\n"
           "PUB b 1\r\n6\r\n");
    cr_expect_str_eq(heard(a), "MSG a 1 1\r\n1\r\nMSG b 1 1\r\n2\r\nMSG a 1 1\r\n3\r\n"
                               "MSG a 1 1\r\n4\r\nMSG c 1 1\r\n5\r\nMSG b 1 1\r\n6\r\n");
    cr_expect_str_eq(heard(b), "MSG b 2 1\r\n2\r\nMSG b 2 1\r\n6\r\n");
}

/* Removes the sids: copies of one message may come in any order. */
static const char *payloads_of(const char *text)
{
    char *out = (char *)(uintptr_t)large('\0', strlen(text) + 1);
    size_t len = 0;

    for (const char *at = text; (at = strchr(at, '\n')) != NULL; at++) {
        out[len++] = at[1];
        at = strchr(at + 1, '\n');
    }
    out[len] = '\0';
    return out;
}

Test(delivery, overlapping_subscriptions_receive_all_copies_of_a_message_first)
{
    struct client *a = join(0);

    say(a, "SUB foo 1\r\nSUB * 2\r\n");
    say(a, "PUB foo 1\r\n1\r\nPUB foo 1\r\n2\r\nPUB foo 1\r\n3\r\n");
    cr_expect_str_eq(payloads_of(heard(a)), "112233");
}

Test(delivery, plain_and_queue_subscription_receive_all_copies_of_a_message_first)
{
    struct client *a = join(0);

    say(a, "SUB foo 1\r\nSUB foo workers 2\r\nSUB * others 3\r\n");
    say(a, "PUB foo 1\r\n1\r\nPUB foo 1\r\n2\r\nPUB foo 1\r\n3\r\n");
    cr_expect_str_eq(payloads_of(heard(a)), "111222333");
}

Test(delivery, operations_between_publishes_keep_their_order)
{
    struct client *a = join(0);

    say(a, "SUB foo 1\r\nPUB foo 1\r\n1\r\nPING\r\nPUB foo 1\r\n2\r\nSUB a..b 9\r\n"
           "PUB foo 1\r\n3\r\nPUB _GR_.x 0\r\n\r\nPUB foo 1\r\n4\r\nUNSUB 1\r\n"
           "PUB foo 1\r\n5\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 1\r\n1\r\nPONG\r\nMSG foo 1 1\r\n2\r\n"
                               "-ERR 'Invalid Subject'\r\nMSG foo 1 1\r\n3\r\n"
                               "-ERR 'Permissions Violation for Publish to \"_GR_.x\"'\r\n"
                               "MSG foo 1 1\r\n4\r\n");
}

Test(delivery, messages_before_a_protocol_error_are_delivered)
{
    struct client *a = join(0);
    struct client *b = join(0);

    say(b, "SUB foo 1\r\n");
    say(a, "PUB foo 1\r\n1\r\nPUB foo 1\r\n2\r\nWHAT\r\nPUB foo 1\r\n3\r\n");
    cr_expect_str_eq(heard(b), "MSG foo 1 1\r\n1\r\nMSG foo 1 1\r\n2\r\n");
}

/* --- maximum number of messages --------------------------------------------------------------- */

Test(delivery, maximum_is_reached_within_a_batch)
{
    struct client *a = join(0);
    struct client *b = join(0);

    say(a, "SUB foo 1\r\nUNSUB 1 2\r\n");
    say(b, "SUB foo 1\r\n");
    say(b, "PUB foo 1\r\n1\r\nPUB foo 1\r\n2\r\nPUB foo 1\r\n3\r\nPUB foo 1\r\n4\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 1\r\n1\r\nMSG foo 1 1\r\n2\r\n");
    cr_expect_eq(client_subscription_count(a), 0);
    cr_expect_eq(count_of(heard(b), "MSG"), 4);
}

Test(delivery, one_message_ends_several_subscriptions)
{
    struct client *a = join(0);
    struct client *b = join(0);

    say(a, "SUB foo 1\r\nSUB * 2\r\nSUB > 3\r\nUNSUB 1 1\r\nUNSUB 2 2\r\nUNSUB 3 1\r\n");
    say(b, "SUB foo workers 1\r\nUNSUB 1 1\r\n");
    say(b, "PUB foo 1\r\n1\r\nPUB foo 1\r\n2\r\nPUB foo 1\r\n3\r\n");
    cr_expect_str_eq(payloads_of(heard(a)), "1112");
    cr_expect_str_eq(heard(b), "MSG foo 1 1\r\n1\r\n");
    cr_expect_eq(fixture.broker.global.interest.entry_count, 0);
}

Test(delivery, queue_group_continues_without_a_member_at_its_maximum)
{
    struct client *a = join(0);
    struct client *b = join(0);
    unsigned got_a;
    unsigned got_b;

    say(a, "SUB foo workers 1\r\nUNSUB 1 3\r\n");
    say(b, "SUB foo workers 1\r\n");
    for (int i = 0; i < 10; i++)
        say(b, "PUB foo 1\r\nx\r\nPUB foo 1\r\ny\r\nPUB foo 1\r\nz\r\n");
    got_a = count_of(heard(a), "MSG");
    got_b = count_of(heard(b), "MSG");
    cr_expect_eq(got_a, 3);
    cr_expect_eq(got_b, 27);
}

/* --- large messages --------------------------------------------------------------------------- */

Test(delivery, large_payload_is_not_copied)
{
    struct client *from = join(0);
    struct client *to[10];
    size_t size = 100000;
    size_t before;

    for (int i = 0; i < 10; i++)
        sayf(to[i] = join(0), "SUB foo %d\r\n", i + 1);
    before = fixture.shards[0]->blocks.bytes_in_use;
    say_large(from, "foo", 'x', size);
    cr_expect_lt(fixture.shards[0]->blocks.bytes_in_use - before, size + BLOCK_BYTES + 1000,
                 "one copy for ten clients");
    for (int i = 0; i < 10; i++)
        cr_expect(is_text(heard(to[i]),
                          text_of("MSG foo %d %zu\r\n%s\r\n", i + 1, size, large('x', size))));
}

Test(delivery, batch_may_mix_large_and_small_payloads)
{
    static const size_t sizes[] = {
        3, BATCH_SHARE_BYTES - 10, BATCH_SHARE_BYTES, 1, 0, 9000, 70000, 2, 140000};
    static const enum fixture_pieces pieces[] = {WHOLE, WHOLE_COPIED};

    for (size_t way = 0; way < 2; way++) {
        struct client *a = join(0);
        struct client *plain = join_saying(0, "{\"verbose\":false}");
        const char *said = "";
        const char *expected = "";
        const char *due_plain = "";

        heard(plain);
        say(a, "SUB foo 1\r\n");
        say(plain, "SUB foo 1\r\n");
        for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
            const char *text = large((char)('a' + i), sizes[i]);
            size_t with = sizes[i] + 12;

            said = text_of("%sPUB foo %zu\r\n%s\r\nHPUB foo 12 %zu\r\nNATS/1.0\r\n\r\n%s\r\n", said,
                           sizes[i], text, with, text);
            expected =
                text_of("%sMSG foo 1 %zu\r\n%s\r\nHMSG foo 1 12 %zu\r\nNATS/1.0\r\n\r\n%s\r\n",
                        expected, sizes[i], text, with, text);
            due_plain = text_of("%sMSG foo 1 %zu\r\n%s\r\nMSG foo 1 %zu\r\n%s\r\n", due_plain,
                                sizes[i], text, sizes[i], text);
        }
        fixture.pieces = pieces[way];
        say(a, said);
        cr_expect(is_text(heard(a), expected));
        cr_expect(is_text(heard(plain), due_plain));
        leave(a);
        leave(plain);
    }
}

/* --- queue groups ----------------------------------------------------------------------------- */

Test(delivery, queue_group_delivers_each_message_once)
{
    struct client *member[4];
    unsigned total = 0;

    for (int i = 0; i < 4; i++)
        say(member[i] = join(0), "SUB foo workers 1\r\n");
    for (int i = 0; i < 50; i++)
        say(member[0], "PUB foo 1\r\nx\r\nPUB foo 1\r\ny\r\nPUB foo 1\r\nz\r\n");
    for (int i = 0; i < 4; i++)
        total += count_of(heard(member[i]), "MSG foo 1 1\r\n");
    cr_expect_eq(total, 150);
}

Test(delivery, queue_group_may_have_several_patterns)
{
    struct client *a = join(0);
    struct client *b = join(0);
    unsigned total;

    say(a, "SUB foo workers 1\r\n");
    say(b, "SUB * workers 1\r\nSUB > workers 2\r\n");
    for (int i = 0; i < 40; i++)
        say(a, "PUB foo 1\r\nx\r\n");
    total = count_of(heard(a), "MSG");
    cr_expect_gt(total, 0);
    cr_expect_lt(total, 40);
    cr_expect_eq(total + count_of(heard(b), "MSG"), 40);
}

Test(delivery, each_queue_group_gets_a_copy)
{
    struct client *a = join(0);
    struct client *b = join(0);

    say(a, "SUB foo workers 1\r\n");
    say(b, "SUB foo others 1\r\n");
    say(a, "PUB foo 1\r\nx\r\n");
    cr_expect_str_eq(heard(a), "MSG foo 1 1\r\nx\r\n");
    cr_expect_str_eq(heard(b), "MSG foo 1 1\r\nx\r\n");
}

/* The sum of squared differences from equal shares stays below a value that chance exceeds once
 * in a thousand times. The seed is fixed. */
Test(delivery, queue_group_shares_messages_evenly)
{
    enum { MEMBERS = 8, MESSAGES = 8000 };
    struct client *member[MEMBERS];
    struct client *from = join(0);
    double share = (double)MESSAGES / (double)MEMBERS;
    double chi_square = 0;
    const char *said = "";

    for (int i = 0; i < MEMBERS; i++)
        say(member[i] = join(0), "SUB foo workers 1\r\n");
    for (int i = 0; i < 100; i++)
        said = text_of("%sPUB foo 1\r\nx\r\n", said);
    for (int i = 0; i < MESSAGES / 100; i++)
        say(from, said);
    for (int i = 0; i < MEMBERS; i++) {
        double off = count_of(heard(member[i]), "MSG") - share;

        chi_square += off * off / share;
    }
    cr_expect_lt(chi_square, 24.3, "7 degrees of freedom, p = 0.001; seed %llu",
                 (unsigned long long)fixture.seed);
}

Test(delivery, queue_group_member_receives_messages_in_order)
{
    struct client *member[3];
    struct client *from = join(0);
    const char *said = "";

    for (int i = 0; i < 3; i++)
        say(member[i] = join(0), "SUB foo workers 1\r\n");
    for (int i = 0; i < 200; i++)
        said = text_of("%sPUB foo 3\r\n%03d\r\n", said, i);
    say(from, said);
    for (int i = 0; i < 3; i++) {
        const char *got = heard(member[i]);
        int last = -1;

        for (const char *at = got; (at = strstr(at, "3\r\n")) != NULL; at += 6) {
            int number = (int)strtol(at + 3, NULL, 10);

            cr_assert_gt(number, last);
            last = number;
        }
        cr_expect_gt(last, 100);
    }
}

Test(delivery, member_without_echo_leaves_its_own_messages_to_the_next)
{
    struct client *a = join_saying(0, "{\"verbose\":false,\"echo\":false}");
    struct client *b = join(0);

    heard(a);
    say(a, "SUB foo workers 1\r\nSUB foo workers 2\r\n");
    say(b, "SUB foo workers 1\r\n");
    for (int i = 0; i < 20; i++)
        say(a, "PUB foo 1\r\nx\r\n");
    cr_expect_str_eq(heard(a), "");
    cr_expect_eq(count_of(heard(b), "MSG"), 20);
}

Test(delivery, single_member_without_echo_gets_none_of_its_own_messages)
{
    struct client *a = join_saying(0, "{\"verbose\":false,\"echo\":false}");

    heard(a);
    say(a, "SUB foo workers 1\r\nPUB foo 1\r\nx\r\nPUB foo 1\r\ny\r\n");
    cr_expect_str_eq(heard(a), "");
}

/* --- members on other nodes ------------------------------------------------------------------- */

static void two_shards_in_a_cluster(void)
{
    cluster_open(2);
}

TestSuite(delivery_among_nodes, .init = two_shards_in_a_cluster, .fini = fixture_close);

/* With echo off, its own subscriptions cannot receive what it publishes. */
static struct client *join_without_echo(void)
{
    struct client *a = join_saying(0, "{\"verbose\":false,\"echo\":false}");

    heard(a);
    return a;
}

Test(delivery_among_nodes, message_goes_to_another_node_if_no_local_member_can_receive_it)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct client *a = join_without_echo();

    fake_route_say(b, "RS+ $G foo q 1\r\n");
    say(a, "SUB foo q 1\r\n");
    fake_route_heard(b);
    for (int i = 0; i < 20; i++)
        say(a, "PUB foo 2\r\nhi\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG $G foo | q 2\r\n"), 20);
    cr_expect_str_eq(heard(a), "");
}

/* Also with queue_affinity. */
Test(delivery_among_nodes, message_goes_to_a_far_node_if_no_near_member_can_receive_it)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct client *a = join_without_echo();

    fixture.options.queue_affinity = AFFINITY_NODE;
    fake_route_say(b, "RS+ $G foo q 1\r\n");
    say(a, "SUB foo q 1\r\n");
    fake_route_heard(b);
    say(a, "PUB foo 2\r\nhi\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), "RMSG $G foo | q 2\r\n"), 1);
}

Test(delivery_among_nodes, nearest_of_the_far_nodes_is_chosen)
{
    struct fake_route *far = fake_route_dials_in("b");
    struct fake_route *near;
    struct client *a = join_without_echo();

    fixture.options.queue_affinity = AFFINITY_NODE;
    fixture.options.zone = (char *)(uintptr_t)"here";
    near = fake_route_connects("c");
    near->more = ",\"zone\":\"here\"";
    fake_route_introduces_itself(near);
    fake_route_say(far, "RS+ $G foo q 100\r\n");
    fake_route_say(near, "RS+ $G foo q 1\r\n");
    say(a, "SUB foo q 1\r\n");
    for (int i = 0; i < 50; i++)
        say(a, "PUB foo 2\r\nhi\r\n");
    cr_expect_eq(count_of(fake_route_heard(near), "RMSG $G foo | q 2\r\n"), 50);
    cr_expect_eq(count_of(fake_route_heard(far), "RMSG"), 0);
}

Test(delivery_among_nodes, all_other_members_share_what_no_local_member_can_receive)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct fake_route *c = fake_route_dials_in("c");
    struct client *a = join_without_echo();
    unsigned at_b;
    unsigned at_c;

    fake_route_say(b, "RS+ $G foo q 1\r\n");
    fake_route_say(c, "RS+ $G foo q 1\r\n");
    say(a, "SUB foo q 1\r\nSUB foo q 2\r\nSUB foo q 3\r\nSUB foo q 4\r\n");
    fake_route_heard(b);
    fake_route_heard(c);
    for (int i = 0; i < 600; i++)
        say(a, "PUB foo 2\r\nhi\r\n");
    at_b = count_of(fake_route_heard(b), "RMSG $G foo | q 2\r\n");
    at_c = count_of(fake_route_heard(c), "RMSG $G foo | q 2\r\n");
    cr_expect_eq(at_b + at_c, 600);
    cr_expect(at_b > 240 && at_b < 360, "%u to one and %u to the other", at_b, at_c);
}
