/* How rate limits delay and drop the messages of clients. tests/unit/config/test_rate_limit.c covers the limits
 * themselves. */
#include "node/broker/login/login_rate_limit.h"

#include "node/auth/auth.h"
#include "node/config/rate_limit.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>

static struct rate_limit rate_limit;

static void open_two_shards(void)
{
    fixture_open(2);
}

TestSuite(login_rate_limit, .init = open_two_shards, .fini = fixture_close);

/* Sets the rate limit of account "shop". Clients must join it afterwards. */
static struct account *limit_shop(const struct rate_limit_limits *limits)
{
    struct account *shop = broker_account(&fixture.broker, bytes_of_str("shop"));

    rate_limit_init(&rate_limit, limits);
    atomic_store(&shop->rate_limit, &rate_limit);
    return shop;
}

static struct client *join_shop(unsigned shard)
{
    struct client *c = join(shard);

    cr_assert_eq(client_join(c, broker_account(&fixture.broker, bytes_of_str("shop"))), STATUS_OK);
    return c;
}

static void publish(struct client *c, int count)
{
    for (int i = 0; i < count; i++)
        say(c, "PUB foo 1\r\nx\r\n");
}

static int count_messages(struct client *c)
{
    return (int)count_of(heard(c), "MSG foo ");
}

Test(login_rate_limit, delays_messages_above_the_limit)
{
    struct client *to;
    struct client *from;

    limit_shop(&(struct rate_limit_limits){.messages_per_second = 10, .messages_burst = 5});
    to = join_shop(0);
    from = join_shop(1);
    say(to, "SUB foo 1\r\n");
    say(from, "PUB foo 1\r\nx\r\nPUB foo 1\r\nx\r\n");
    publish(from, 20);
    say(from, "PING\r\n");
    cr_expect_eq(count_messages(to), 5);
    cr_expect(peer_is_waiting(&from->peer));
    cr_expect_eq(fixture.shards[1]->stats.delayed, 1);
    pass(0.35);
    cr_expect_eq(count_messages(to), 3);
    pass(1.3);
    cr_expect_eq(count_messages(to), 13);
    cr_expect_str_eq(heard(from), "");
    pass(0.1);
    cr_expect_eq(count_messages(to), 1, "none is lost");
    cr_expect_str_eq(heard(from), "PONG\r\n");
    cr_expect_not(peer_is_waiting(&from->peer));
    pass(10);
    publish(from, 6);
    cr_expect_eq(count_messages(to), 5);
}

Test(login_rate_limit, is_shared_fairly_and_does_not_affect_other_accounts)
{
    struct client *other = join(0);
    struct client *to;
    struct client *from[2];

    limit_shop(&(struct rate_limit_limits){.bytes_per_second = 1000, .bytes_burst = 100});
    to = join_shop(0);
    from[0] = join_shop(0);
    from[1] = join_shop(1);
    say(to, "SUB > 1\r\n");
    say(other, "SUB > 1\r\n");
    for (int i = 0; i < 20; i++) {
        say_large(from[0], "large", 'x', 100);
        say_large(from[1], "small", 'x', 20);
    }
    heard(to);
    pass(1.2); /* ten messages of each client */
    cr_expect_eq(count_of(heard(to), "MSG large"), 10);
    cr_expect_not(other->peer.has_delaying_limit);
    publish(other, 100);
    cr_expect_eq(count_messages(other), 100);
}

Test(login_rate_limit, each_flush_reports_a_drop_except_to_the_ruby_client)
{
    const char *error = refusal_of("foo", LOSS_RATE_LIMIT);
    struct client *from;

    limit_shop(&(struct rate_limit_limits){.messages_per_second = 10, .drops = true});
    from = join_shop(0);
    say(from, "PING\r\n");
    heard(from);
    publish(from, 25);
    say(from, "PING\r\nPING\r\nPUB foo 0\r\n\r\nPING\r\n");
    cr_expect_str_eq(heard(from), text_of("%sPONG\r\nPONG\r\n%sPONG\r\n", error, error));
    say(from, "CONNECT {\"verbose\":false,\"lang\":\"ruby3.1.2\"}\r\nPUB foo 0\r\n\r\n");
    cr_expect_str_eq(heard(from), "");
}

Test(login_rate_limit, drops_messages_above_the_limit_if_configured)
{
    struct client *to;
    struct client *from;

    limit_shop(&(struct rate_limit_limits){.messages_per_second = 10, .drops = true});
    to = join_shop(0);
    from = join_shop(0);
    say(to, "SUB foo 1\r\n");
    say(from, "SUB in 1\r\n");
    publish(from, 25);
    cr_expect_eq(count_messages(to), 10);
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_RATE_LIMIT], 15);
    cr_expect_str_eq(heard(from), refusal_of("foo", LOSS_RATE_LIMIT));
    say(from, "PUB foo in 0\r\n\r\n");
    cr_expect_str_eq(heard(from), "", "no_responders is off");
    say(from, "CONNECT {\"verbose\":true,\"headers\":true,\"no_responders\":true}\r\n"
              "PUB foo in 0\r\n\r\n");
    cr_expect_str_eq(heard(from),
                     text_of("+OK\r\n-ERR 'Permissions Violation for Publish to \"foo\", dropped "
                             "(rate_limit): %s'\r\nHMSG in 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n",
                             loss_text(LOSS_RATE_LIMIT)));
    pass(0.5);
    publish(from, 10);
    cr_expect_eq(count_messages(to), 5);
}

Test(login_rate_limit, message_dropped_by_the_user_limit_does_not_use_the_account_limit)
{
    struct rate_limit of_user;
    struct user ali = {.name = "ali", .nkey = "", .rate_limit = &of_user};
    struct client *from;

    rate_limit_init(&of_user, &(struct rate_limit_limits){.messages_per_second = 4, .drops = true});
    limit_shop(&(struct rate_limit_limits){.messages_per_second = 5, .drops = true});
    from = join_shop(0);
    from->login.user = &ali;
    client_set_checks(from);
    publish(from, 10);
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_RATE_LIMIT], 6);
    publish(join_shop(0), 10);
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_RATE_LIMIT], 6 + 9);
    from->login.user = NULL;
}

Test(login_rate_limit, disconnect_returns_reserved_tokens)
{
    struct client *from;

    limit_shop(&(struct rate_limit_limits){.bytes_per_second = 1000, .bytes_burst = 100});
    from = join_shop(0);
    say_large(from, "foo", 'x', 100);
    say_large(from, "foo", 'x', 60000);
    cr_expect(peer_is_waiting(&from->peer));
    leave(from);
    from = join_shop(1);
    pass(0.1);
    say_large(from, "foo", 'x', 100);
    cr_expect_not(peer_is_waiting(&from->peer));
}

/* Happens after a reload, or when the client changes its user. */
Test(login_rate_limit, removing_the_limit_ends_the_wait)
{
    struct client *from;
    struct account *shop = limit_shop(&(struct rate_limit_limits){.messages_per_second = 1});

    from = join_shop(0);
    publish(from, 3);
    cr_expect(peer_is_waiting(&from->peer));
    atomic_store(&shop->rate_limit, NULL);
    client_set_checks(from);
    cr_expect_not(peer_is_waiting(&from->peer));
    pass(0);
    cr_expect_eq(from->peer.in_msgs, 3);
    cr_expect_not(from->peer.has_delaying_limit);
}

Test(login_rate_limit, protocol_errors_are_still_reported)
{
    struct client *c = join_shop(0);

    limit_shop(&(struct rate_limit_limits){.messages_per_second = 1});
    say(c, "CONNECT {\"headers\":false,\"no_responders\":true}\r\n");
    cr_expect_str_eq(heard(c), "-ERR 'no responders requires headers support'\r\n");
}

Test(login_rate_limit, out_of_memory_closes_only_the_publisher)
{
    struct client *from;

    limit_shop(&(struct rate_limit_limits){.messages_per_second = 1});
    from = join_shop(0);
    publish(from, 1);
    out_of_memory_begin(2, true); /* the first allocation belongs to the fixture */
    publish(from, 1);
    cr_expect(out_of_memory_end());
    cr_expect(peer_is_closing(&from->peer));
}

#define DROPS(rate, burst)                                                                         \
    "over_limit: drop, max_messages_per_second: " #rate ", max_messages_burst: " #burst

/* The user ali and the account have these limits. The user bob has none of its own, and subscribes. */
static struct client *subscriber_with_limits(const char *of_user, const char *of_account)
{
    struct client *bob;

    configure(text_of("accounts { A { limits { %s }, users: [ { user: bob, password: x }\n"
                      "{ user: ali, password: x, limits { %s } } ] } }",
                      of_account, of_user));
    bob = join_as(0, "bob");
    say(bob, "SUB foo 1\r\n");
    return bob;
}

Test(login_rate_limit, message_that_the_account_drops_does_not_count_for_the_user)
{
    struct client *bob = subscriber_with_limits(DROPS(1, 4), DROPS(100, 2));
    struct client *ali = join_as(0, "ali");

    publish(ali, 10);
    cr_expect_eq(count_messages(bob), 2);
    pass(0.1);
    publish(ali, 10);
    cr_expect_eq(count_messages(bob), 2);
}

Test(login_rate_limit, limit_that_drops_does_not_delay_beside_one_that_does)
{
    struct client *bob = subscriber_with_limits(DROPS(1, 4), "max_messages_per_second: 1000");
    struct client *ali = join_as(0, "ali");

    publish(ali, 10);
    say(ali, "PING\r\n");
    cr_expect_eq(count_messages(bob), 4);
    cr_expect_eq(count_of(heard(ali), "PONG\r\n"), 1);
}
