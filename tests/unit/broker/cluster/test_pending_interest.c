#include "node/broker/cluster/pending_interest.h"

#include "tests/unit/broker/beside_b.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

/* A node that reads slowly learns the interest of this one without a line for each change. */

/* The route to b is full of messages, and the node notes changes at once. */
static void beside_slow_b(void)
{
    one_shard();
    test_cluster.interest_lines_max = 0;
    fake_route_say(b, "RS+ $G foo\r\n");
    say_large(join(0), "foo", 'x', LINK_READY_BYTES);
}

TestSuite(pending_interest, .init = beside_slow_b, .fini = fixture_close);

static struct client *join_account(const char *name)
{
    struct client *c = join(0);

    cr_assert_eq(client_join(c, broker_account(&fixture.broker, bytes_of_str(name))), STATUS_OK);
    return c;
}

/* Returns what b reads next, without the messages that filled the route. */
static const char *heard_after_messages(void)
{
    const char *text = fake_route_heard(b);
    const char *end = strrchr(text, 'x');

    return end == NULL ? text : end + strlen("x\r\n");
}

/* --- changes ---------------------------------------------------------------------------------- */

Test(pending_interest, short_lived_subscriptions_are_not_announced)
{
    struct client *a = join(0);

    say(a, "SUB bar 1\r\nSUB baz q 2\r\n");
    say(a, "UNSUB 1\r\n");
    say(a, "UNSUB 2\r\n");
    cr_expect_str_eq(heard_after_messages(), "");
}

Test(pending_interest, only_the_last_weight_is_announced)
{
    struct client *a = join(0);

    for (int i = 0; i < 5; i++)
        sayf(a, "SUB bar q %d\r\n", i);
    say(a, "UNSUB 0\r\n");
    cr_expect_str_eq(heard_after_messages(), "RS+ $G bar q 4\r\n");
    say(a, "UNSUB 1\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RS+ $G bar q 3\r\n");
}

Test(pending_interest, renewed_interest_is_not_announced_again)
{
    struct client *a = join(0);

    fake_route_heard(b);
    say(a, "SUB bar 1\r\nSUB baz 2\r\n");
    fake_route_heard(b);
    say_large(a, "foo", 'x', LINK_READY_BYTES);
    say(a, "UNSUB 1\r\nUNSUB 2\r\n");
    say(a, "SUB baz 3\r\n");
    cr_expect_str_eq(heard_after_messages(), "RS- $G bar\r\n");
}

/* Otherwise a single client could close the route of all accounts. */
Test(pending_interest, changing_subscriptions_do_not_fill_a_route)
{
    struct client *a = join(0);
    const char *name = large('y', 800);

    fixture.options.cluster_max_pending = 1;
    test_cluster.interest_lines_max = ROUTE_INTEREST_LINES_MAX;
    for (int i = 0; i < 15000; i++) {
        sayf(a, "SUB %s.%d 7\r\n", name, i);
        say(a, "UNSUB 7\r\n");
    }
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect_lt(b->route->peer.outbox.pending, 2 * LINK_READY_BYTES);
    cr_expect_lt(b->route->queue.lines_pending, ROUTE_INTEREST_LINES_MAX + 1000);
    cr_expect_lt(count_of(fake_route_heard(b), "RS+ "), 15000 * 3 / 4);
}

Test(pending_interest, closed_route_discards_it)
{
    struct client *a = join(0);

    say(a, "SUB bar 1\r\n");
    fake_route_leaves(b);
    say(a, "UNSUB 1\r\n"); /* fixture_close() finds leaks */
}

/* --- order ------------------------------------------------------------------------------------ */

/* Otherwise the reply could arrive before the other node knows its receiver. */
Test(pending_interest, reply_subject_is_announced_before_the_request)
{
    fake_route_say(b, "RS+ $G ask\r\n");
    say(join(0), "SUB in.1 1\r\nPUB ask in.1 2\r\nhi\r\n");
    cr_expect_str_eq(heard_after_messages(), "RS+ $G in.1\r\nRMSG $G ask in.1 2\r\nhi\r\n");
}

Test(pending_interest, messages_of_other_accounts_hardly_wait_for_it)
{
    struct client *a = join(0);
    struct client *other = join_account("OTHER");
    const char *name = large('y', 1000);
    const char *text;
    const char *at;

    fake_route_say(b, "RS+ OTHER ask\r\n");
    for (int i = 0; i < 2000; i++)
        sayf(a, "SUB %s.%d %d\r\n", name, i, i);
    say(other, "SUB in.1 1\r\nPUB ask in.1 2\r\nhi\r\n");
    text = heard_after_messages();
    at = strstr(text, "RS+ OTHER in.1\r\nRMSG OTHER ask in.1 2\r\nhi\r\n");
    cr_assert_not_null(at);
    cr_expect_lt((size_t)(at - text), 2 * ROUTE_QUANTUM_BYTES);
    cr_expect_eq(count_of(text, "RS+ $G yyy"), 2000);
}

/* The other node must not send messages any more when it answers. */
Test(pending_interest, stopping_node_withdraws_it_before_its_ping)
{
    struct client *a = join(0);
    const char *text;

    say(a, "SUB bar 1\r\n");
    fake_route_heard(b);
    say_large(a, "foo", 'x', LINK_READY_BYTES);
    leave(a);
    cluster_flush(&test_cluster);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    text = heard_after_messages();
    cr_expect_str_eq(text, "RS- $G bar\r\nPING\r\n");
}

/* Otherwise a client that subscribes all the time would keep another node from stopping. */
Test(pending_interest, later_interest_does_not_delay_the_pong)
{
    struct fake_route *c = natter_dials_in("c");
    struct client *a = join(0);
    const char *name = large('y', 1000);
    const char *text;
    const char *pong;

    test_cluster.interest_lines_max = ROUTE_INTEREST_LINES_MAX;
    fake_route_say(c, "RS+ $G foo\r\n");
    fake_route_heard(c);
    for (int i = 0; i < 3; i++)
        say_large(join(0), "foo", 'x', LINK_READY_BYTES);
    say(a, "SUB before 1\r\nPUB foo 2\r\nhi\r\n");
    fake_route_say(c, "PING\r\n");
    for (int i = 0; i < 2000; i++)
        sayf(a, "SUB %s.%d %d\r\n", name, i, i + 2);
    text = fake_route_heard(c);
    pong = strstr(text, "PONG\r\n");
    cr_assert_not_null(pong);
    cr_expect_lt(strstr(text, "RS+ $G before\r\n"), strstr(text, "RMSG $G foo 2\r\nhi\r\n"));
    cr_expect_lt(strstr(text, "RMSG $G foo 2\r\nhi\r\n"), pong);
    cr_expect_lt((size_t)(pong - text), 6 * LINK_READY_BYTES);
    cr_expect_eq(count_of(text, "RS+ $G yyy"), 2000);
}

/* --- much interest ---------------------------------------------------------------------------- */

/* Subscribes to so many long subjects that they need more than a route may have waiting. */
static void subscribe_to_much(struct client *a, size_t count)
{
    size_t line_len = 4000;
    char *lines = malloc(count * line_len + 1);

    for (size_t i = 0; i < count; i++) {
        char *line = lines + i * line_len;

        memset(line, 'y', line_len);
        memcpy(line, "SUB ", 4);
        snprintf(line + line_len - 19, 20, "%08u %08u\r\n", (unsigned)i, (unsigned)i);
    }
    say_bytes(a, bytes_of(lines, count * line_len));
    free(lines);
}

#define MUCH (LINK_PROTOCOL_PENDING_MAX / 4000 + 10)

Test(pending_interest, much_of_it_does_not_make_a_route_slow)
{
    struct client *a = join(0);
    struct fake_route *c;

    fixture.options.cluster_max_pending = 1;
    subscribe_to_much(a, MUCH);
    c = fake_route_connects("c");
    fake_route_introduces_itself(c);
    cr_expect_eq(count_of(fake_route_heard(b), "RS+ $G yyy"), MUCH);
    leave(a);
    cluster_flush(&test_cluster);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    cr_expect_eq(count_of(fake_route_heard(b), "RS- $G yyy"), MUCH);
    cr_expect_eq(fake_route_status(c), STATUS_OK);
    cr_expect_eq(count_of(fake_route_heard(c), "RS- $G yyy"), MUCH);
}

Test(pending_interest, new_route_learns_the_interest_of_all_accounts_in_turns)
{
    struct fake_route *c = fake_route_connects("c");
    struct client *other = join_account("OTHER");
    const char *text;
    const char *at;

    subscribe_to_much(join(0), MUCH);
    say(other, "SUB bar 1\r\n");
    fake_route_introduces_itself(c);
    text = fake_route_heard(c);
    at = strstr(text, "RS+ OTHER bar\r\n");
    cr_assert_not_null(at);
    cr_expect_lt((size_t)(at - text), 2 * LINK_READY_BYTES);
    cr_expect_eq(count_of(text, "RS+ $G yyy"), MUCH);
}

/* --- everything again ------------------------------------------------------------------------- */

/* Returns the last line about a subject: "RS+" or "RS-". */
static struct bytes last_line_about(const char *text, const char *subject)
{
    const char *line = text_of(" $G %s\r\n", subject);
    const char *last = NULL;

    for (const char *at = text; (at = strstr(at, line)) != NULL; at++)
        last = at;
    return last == NULL ? bytes_of_str("") : bytes_of(last - 3, 3);
}

Test(pending_interest, changes_stay_in_order_when_everything_is_announced_again)
{
    struct client *a = join(0);
    const char *text;

    fake_route_heard(b);
    say(a, "SUB bar 1\r\nSUB baz 2\r\nSUB gone 3\r\n");
    fake_route_heard(b);
    say_large(a, "foo", 'x', LINK_READY_BYTES);
    say(a, "UNSUB 1\r\nUNSUB 3\r\nSUB new 4\r\nSUB late 5\r\n");
    b->more = ",\"export\":{\"deny\":[\"nothing\"]}";
    fake_route_say(b, info_of(b));
    say(a, "UNSUB 4\r\nSUB bar 6\r\n");
    text = heard_after_messages();
    cr_expect(bytes_equal_str(last_line_about(text, "bar"), "RS+"));
    cr_expect(bytes_equal_str(last_line_about(text, "baz"), "RS+"));
    cr_expect(bytes_equal_str(last_line_about(text, "gone"), "RS-"));
    cr_expect(bytes_equal_str(last_line_about(text, "new"), "RS-"));
    cr_expect(bytes_equal_str(last_line_about(text, "late"), "RS+"));
}

/* --- random changes --------------------------------------------------------------------------- */

#define SUBJECTS 40

/* Applies what b has read. */
static void learn(unsigned weights[SUBJECTS], const char *text)
{
    for (const char *at = text; (at = strstr(at, "RS")) != NULL; at++) {
        unsigned i;
        unsigned weight = 1;

        if (sscanf(at, "RS%*c $G s%u q %u\r\n", &i, &weight) > 0)
            weights[i] = at[2] == '+' ? weight : 0;
    }
}

Test(pending_interest, slow_node_learns_exactly_what_is_true)
{
    unsigned counts[SUBJECTS] = {0};
    unsigned weights[SUBJECTS] = {0};
    struct client *a = join(0);
    struct random random;

    random_init(&random, 7);
    test_cluster.interest_lines_max = 1000;
    for (unsigned round = 0; round < 20000; round++) {
        unsigned i = random_below(&random, SUBJECTS);
        const char *queue = i % 2 == 0 ? "" : "q ";

        if (counts[i] > 0 && random_below(&random, 2) == 0)
            sayf(a, "UNSUB %u.%u\r\n", i, --counts[i]);
        else
            sayf(a, "SUB s%u %s%u.%u\r\n", i, queue, i, counts[i]++);
        if (random_below(&random, 50) == 0)
            say_large(a, "foo", 'x', 100000);
        if (random_below(&random, 300) != 0)
            continue;
        learn(weights, fake_route_heard(b));
        for (i = 0; i < SUBJECTS; i++)
            cr_assert_eq(weights[i], i % 2 == 0 ? counts[i] > 0 : counts[i], "round %u, s%u", round,
                         i);
    }
}

Test(pending_interest, much_of_it_before_a_pong_does_not_close_the_route_of_a_stopping_node)
{
    struct client *a = join(0);
    struct fake_route *c = natter_dials_in("c");

    fixture.options.cluster_max_pending = 400000;
    fake_route_say(c, "RS+ $G foo\r\n");
    subscribe_to_much(a, MUCH + 200);
    fake_route_heard(b);
    fake_route_heard(c);
    pass(0.5);
    for (int i = 0; i < 5; i++)
        say_large(join(0), "foo", 'x', 50000);
    leave(a);
    fake_route_say(c, "PING\r\n");
    cluster_flush(&test_cluster);
    cr_expect_eq(fake_route_status(c), STATUS_OK);
}
