/* A confirmation waits for each shard that may still have the message, and wakes no other. */
#include "tests/unit/features/values/value_lines.h"

#define VALUES_OF_B sequence_of("b", SEQUENCE_VALUES)

TestSuite(confirmations, .fini = fixture_close);

/* Opens a node with clients on three shards, and returns the other node. */
static struct fake_route *begin_with_partner(void)
{
    struct fake_route *b;

    begin(3, PRICES);
    join(1);
    join(2);
    b = met_node("b");
    fake_route_say(b, "RS+ $G p.>\r\n");
    settle();
    return b;
}

static struct client *join_with_acks(unsigned shard)
{
    struct client *c = join_saying(shard, "{\"verbose\":false,\"publish_acks\":true}");

    heard(c);
    return c;
}

/* Lets the home shard work, while the other shards get none of its records. */
static void run_home(void)
{
    turn_end(fixture.shards[SHARD_HOME]);
    turn_tick(fixture.shards[SHARD_HOME], fixture.now_ns += 1000);
}

Test(confirmations, answer_waits_only_for_the_shard_that_has_the_message)
{
    struct fake_route *b = begin_with_partner();
    struct client *c = subscriber(1, "SUB p.a 1\r\n");
    unsigned long long time_ns = in(0);

    settle();
    fixture.is_still = true;
    fake_route_sayf(b, "%sRMSG $G p.a 1\r\n1\r\nLVSYNC $G CHECK 7%s\r\n", lver(time_ns, 1),
                    progress(VALUES_OF_B, time_ns));
    run_home();
    cr_expect_eq(count_of(fake_route_heard(b), "GOT 7"), 0);
    cr_expect_eq(fixture.rings[SHARD_HOME][2].count, 0);
    fixture.is_still = false;
    settle();
    cr_expect_eq(count_of(fake_route_heard(b), "GOT 7"), 1);
    cr_expect_str_eq(bodies(c), "1 ");
}

/* The home shard has not seen the original, which may still be on its way from shard 1 to shard 2. */
Test(confirmations, repeated_message_of_this_node_waits_for_all_shards)
{
    struct fake_route *b = begin_with_partner();
    const char *stamp;

    say(join(1), "PUB p.a 1\r\n1\r\n");
    settle();
    stamp = fake_route_heard(b);
    fixture.is_still = true;
    fake_route_sayf(
        b, "LVSYNC $G CHECK 7%s\r\n",
        progress((unsigned)number_after(stamp, "LVER ", 2), number_after(stamp, "LVER ", 4)));
    run_home();
    cr_expect_eq(count_of(fake_route_heard(b), "GOT 7"), 0);
    cr_expect_eq(fixture.rings[SHARD_HOME][2].count, 1);
    fixture.is_still = false;
    settle();
    cr_expect_eq(count_of(fake_route_heard(b), "GOT 7"), 1);
}

Test(confirmations, end_of_a_check_wakes_only_the_shard_of_the_publisher)
{
    struct fake_route *b = begin_with_partner();
    struct client *c = join_with_acks(1);
    unsigned long long number;

    say(c, "PUB p.a 1\r\n1\r\n");
    settle();
    number = number_after(fake_route_heard(b), "CHECK ", 0);
    fixture.is_still = true;
    fake_route_sayf(b, "LVSYNC $G GOT %llu\r\n", number);
    run_home();
    cr_expect_eq(fixture.rings[SHARD_HOME][2].count, 0);
    fixture.is_still = false;
    settle();
    cr_expect_str_eq(heard(c), "+ACK 1\r\n");
}

Test(confirmations, publisher_that_moves_during_the_check_is_woken_on_its_new_shard)
{
    struct fake_route *b = begin_with_partner();
    struct client *c = join_with_acks(1);
    unsigned long long number;

    say(c, "PUB p.a 1\r\n1\r\n");
    settle();
    number = number_after(fake_route_heard(b), "CHECK ", 0);
    cr_assert(peer_move(&c->peer, fixture.shards[2]));
    fake_route_sayf(b, "LVSYNC $G GOT %llu\r\n", number);
    settle();
    cr_expect_str_eq(heard(c), "+ACK 1\r\n");
}
