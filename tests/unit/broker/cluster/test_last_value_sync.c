/* The exchange of last values, line by line. tests/sim plays it between whole nodes. */
#include "node/broker/cluster/last_value_sync.h"

#include "node/broker/account/last_values.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define PRICES "last_value: \"p.>\"\n"
#define DEAD 7 /* an author without a route */
#define SECOND 1000000000LL

static void begin(unsigned shards, const char *configuration)
{
    cluster_open(shards);
    configure(configuration);
}

TestSuite(last_value_sync, .fini = fixture_close);

static unsigned long long author_of(const char *name)
{
    return bytes_digest(bytes_of_str(text_of("id-%s", name)), 0);
}

static unsigned long long option(void)
{
    return last_values_option_digest(&fixture.broker.global);
}

static struct fake_route *new_node(const char *name)
{
    struct fake_route *n = fake_route_connects(name);

    n->version = NATTER_VERSION;
    n->more = ",\"last_values\":true";
    fake_route_introduces_itself(n);
    return n;
}

/* Answers the TIME that it has received. Returns the node's request. */
static const char *answer_time(struct fake_route *n)
{
    cr_assert_eq(count_of(fake_route_heard(n), "LVSYNC $G TIME "), 1);
    fake_route_sayf(n, "LVSYNC $G NOW %llu %llu\r\n", option(),
                    (unsigned long long)fixture.now_ns + 5 * SECOND);
    return fake_route_heard(n);
}

static void offer(struct fake_route *n, const char *subject, unsigned long long author,
                  long long age_ns, const char *body)
{
    fake_route_sayf(n, "LVAL $G %s %llu %lld 0 %zu\r\n%s\r\n", subject, author, age_ns,
                    strlen(body), body);
}

/* A node that has no values of its own. */
static struct fake_route *met_node(const char *name)
{
    struct fake_route *n = new_node(name);

    answer_time(n);
    fake_route_say(n, "LVSYNC $G END\r\n");
    return n;
}

static void answer_pings(struct fake_route *n)
{
    fake_route_heard(n);
    while (n->route->peer.pongs_due > 0)
        fake_route_say(n, "PONG\r\n");
}

static void ask(struct fake_route *n, const char *request)
{
    fake_route_sayf(n, "LVSYNC $G TIME %llu\r\nLVSYNC $G %s\r\n", option(), request);
    pass(0.001);
}

static bool note_body(void *arg, const struct last_value *value)
{
    *(const char **)arg = text_of("%.*s", BYTES_ARG(value->payload));
    return true;
}

static const char *value_of(const char *subject)
{
    const char *body = "";

    last_values_get(&fixture.broker.global, bytes_of_str(subject), fixture.now_ns, note_body,
                    &body);
    return body;
}

Test(last_value_sync, other_servers_never_receive_these_lines)
{
    const char *const kinds[][2] = {{STOCK_VERSION, ""},
                                    {NATTER_VERSION, ""},
                                    {NATTER_VERSION, ",\"lookupd\":true,\"last_values\":true"}};

    begin(1, PRICES);
    say(join(0), "PUB p.a 1\r\n1\r\n");
    for (int i = 0; i < 3; i++) {
        struct fake_route *n = fake_route_connects(text_of("%c", 'a' + i));

        n->version = kinds[i][0];
        n->more = kinds[i][1];
        fake_route_introduces_itself(n);
        ask(n, "ALL");
        configure(text_of(PRICES "of_nodes { import { deny: x%d } }", i));
        pass(1);
        cr_expect_null(strstr(fake_route_heard(n), "LV"));
    }
}

Test(last_value_sync, node_without_the_option_answers_and_does_not_ask)
{
    struct fake_route *b;

    begin(1, "");
    b = new_node("b");
    cr_expect_null(strstr(fake_route_heard(b), "LV"));
    fake_route_say(b, "LVSYNC $G TIME 5\r\nLVSYNC nobody TIME 5\r\n");
    cr_expect_eq(count_of(fake_route_heard(b), " NOW 0 "), 2);
    configure(PRICES);
    cr_expect_str_eq(answer_time(b), "RS+ $G p.>\r\nLVSYNC $G OWN\r\n");
}

Test(last_value_sync, values_and_deletions_are_sent_with_their_ages)
{
    struct fake_route *b;
    struct client *c;

    begin(1, PRICES);
    c = join(0);
    say(c, "PUB p.a 1\r\n1\r\n");
    pass(2);
    say(c, "PUB p.b 0\r\n\r\n");
    b = met_node("b");
    ask(b, "OWN");
    cr_expect_str_eq(
        strstr(fake_route_heard(b), "LVAL"),
        text_of("LVAL $G p.a %llu 2000000000 0 1\r\n1\r\nLVAL $G p.b %llu 0 0 0\r\n\r\n"
                "LVSYNC $G END\r\n",
                author_of("m"), author_of("m")));
}

Test(last_value_sync, younger_value_wins_however_long_it_was_on_its_way)
{
    struct fake_route *b;

    begin(1, PRICES);
    say(join(0), "PUB p.a 1\r\n1\r\nPUB p.b 1\r\n1\r\nPUB p.c 1\r\n1\r\n");
    pass(2);
    b = new_node("b");
    answer_time(b);
    pass(2);
    offer(b, "p.a", DEAD, 3 * SECOND, "older");
    offer(b, "p.b", DEAD, SECOND, "younger");
    offer(b, "p.c", DEAD, -SECOND, "");
    offer(b, "other", DEAD, 0, "x");
    cr_expect_str_eq(value_of("p.a"), "1");
    cr_expect_str_eq(value_of("p.b"), "younger");
    cr_expect_str_eq(value_of("p.c"), "");
    cr_expect_str_eq(value_of("other"), "");
}

Test(last_value_sync, route_permissions_hold_in_both_directions)
{
    struct fake_route *b;
    const char *text;

    begin(1, PRICES "of_nodes { import { deny: p.in }, export { deny: p.out } }");
    say(join(0), "PUB p.out 1\r\n1\r\nPUB p.a 1\r\n1\r\n");
    b = new_node("b");
    answer_time(b);
    offer(b, "p.in", DEAD, 0, "x");
    cr_expect_str_eq(value_of("p.in"), "");
    ask(b, "ALL");
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "LVAL $G p.a "), 1);
    cr_expect_eq(count_of(text, "p.out"), 0);
}

Test(last_value_sync, values_of_a_dead_node_come_from_one_node_only)
{
    struct last_value_author dead;
    struct fake_route *b, *c;

    begin(1, PRICES);
    b = met_node("b");
    c = met_node("c");
    pass(0.2);
    answer_pings(b);
    answer_pings(c);
    cr_expect_str_eq(answer_time(b), "LVSYNC $G BOTH\r\n");
    offer(b, "p.a", DEAD, SECOND, "1");
    cr_expect_str_eq(fake_route_heard(c), "");
    fake_route_say(b, "LVSYNC $G END\r\n");
    cr_assert(last_values_find_author(&fixture.broker.global, DEAD, &dead));
    cr_expect_str_eq(answer_time(c),
                     text_of("LVSYNC $G BOTH 7:%llu\r\n", (unsigned long long)dead.digest));
    ask(c, text_of("ALL 7:%llu", (unsigned long long)dead.digest));
    cr_expect_eq(count_of(fake_route_heard(c), "LVAL"), 0);
    ask(c, "ALL 7:1");
    cr_expect_eq(count_of(fake_route_heard(c), "LVAL"), 1);
}

Test(last_value_sync, copy_is_not_taken_while_its_message_may_be_on_its_way)
{
    struct fake_route *b;

    begin(1, PRICES);
    fake_route_dials_in("c");
    pass(2);
    b = new_node("b");
    answer_time(b);
    offer(b, "p.a", author_of("c"), SECOND, "since the route");
    offer(b, "p.b", author_of("c"), 3 * SECOND, "before it");
    cr_expect_str_eq(value_of("p.a"), "");
    cr_expect_str_eq(value_of("p.b"), "before it");
}

/* The nats-server has sent the message before it knew the interest of b. So b can get it only from this node. */
Test(last_value_sync, answer_has_the_message_of_a_nats_server_that_it_has_waited_for)
{
    struct fake_route *b, *stock;

    begin(1, PRICES);
    stock = fake_route_dials_in("c");
    b = met_node("b");
    pass(0.01);
    ask(b, "ALL");
    cr_expect_eq(count_of(fake_route_heard(b), "LVSYNC $G END"), 0);
    fake_route_say(stock, "RMSG $G p.a 1\r\n1\r\n");
    answer_pings(stock);
    pass(0.001);
    cr_expect_eq(count_of(fake_route_heard(b), "LVAL $G p.a "), 1);
}

Test(last_value_sync, values_wait_for_the_messages_of_other_shards)
{
    struct fake_route *b;
    struct client *c;
    const char *text;

    begin(2, PRICES);
    c = join(1);
    b = met_node("b");
    fake_route_say(b, "RS+ $G p.>\r\n");
    fixture.rings[1][0].is_full = true;
    say(c, "PUB p.a 1\r\n1\r\n");
    ask(b, "OWN");
    cr_expect_eq(count_of(fake_route_heard(b), "p.a"), 0);
    fixture.rings[1][0].is_full = false;
    fixture_carry();
    pass(0.001);
    text = strstr(fake_route_heard(b), "RMSG $G p.a");
    cr_assert_not_null(text);
    cr_expect_eq(count_of(text, "LVAL $G p.a"), 1);
}

Test(last_value_sync, many_values_follow_the_output_and_leave_room_for_messages)
{
    struct fake_route *b;
    struct client *c;
    const char *text;

    begin(1, PRICES);
    fixture.options.cluster_max_pending = 8000;
    c = join(0);
    for (int i = 0; i < 300; i++)
        say_large(c, text_of("p.%d", i), 'x', 500);
    b = met_node("b");
    fake_route_say(b, "RS+ $G news\r\n");
    ask(b, "OWN");
    cr_expect_lt(b->route->peer.outbox.pending, 5000);
    say_large(c, "news", 'n', 2000);
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "LVAL "), 300);
    cr_expect_gt(count_of(strstr(text, "RMSG $G news"), "LVAL "), 290);
}

Test(last_value_sync, value_that_looks_like_a_message_is_not_counted_as_one)
{
    struct fake_route *b;
    struct client *c;

    begin(1, PRICES);
    c = join(0);
    say(c, "PUB p.a 15\r\nRMSG $SYS x 0\r\n\r\n");
    b = met_node("b");
    fake_route_say(b, "RS+ $G news\r\n");
    ask(b, "OWN");
    say(c, "PUB news 1\r\n1\r\n");
    fake_route_leaves(b);
    cr_expect_eq(fixture.broker.global.losses.by_reason[LOSS_ROUTE_CLOSED], 1);
}

Test(last_value_sync, new_node_is_ready_when_it_has_the_values)
{
    struct fake_route *b;

    fixture_open(1);
    cluster_options(&fixture.options);
    name_seed(ip_of("b"), 6222);
    cr_assert(cluster_begin());
    configure(PRICES);
    b = fake_route_is_reached("b");
    b->more = ",\"last_values\":true";
    fake_route_introduces_itself(b);
    fake_route_say(b, "RS+ $G p.>\r\n");
    answer_time(b);
    fake_route_say(b, "LVSYNC $G END\r\n");
    pass(0.2);
    answer_pings(b);
    answer_time(b);
    pass(1);
    cr_expect_not(test_cluster.admission.is_ready);
    fake_route_say(b, "LVSYNC $G END\r\n");
    pass(0.001);
    cr_expect(test_cluster.admission.is_ready);
}

Test(last_value_sync, invalid_request_closes_the_route)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = met_node("b");
    ask(b, "ALL 7:x");
    cr_expect_eq(fake_route_status(b), STATUS_BAD_ARGUMENTS);
}

Test(last_value_sync, second_request_before_the_answer_closes_the_route)
{
    struct fake_route *b;

    begin(1, PRICES);
    fake_route_dials_in("c"); /* the answer waits for its PONG */
    b = met_node("b");
    pass(0.01);
    ask(b, "ALL");
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    ask(b, "ALL");
    cr_expect_eq(fake_route_status(b), STATUS_PROTOCOL_ORDER);
}

Test(last_value_sync, invalid_time_closes_the_route)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = new_node("b");
    fake_route_say(b, "LVSYNC $G NOW 1 x\r\n");
    cr_expect_eq(fake_route_status(b), STATUS_BAD_ARGUMENTS);
}

Test(last_value_sync, node_without_the_option_is_not_asked_and_cannot_send_values)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = new_node("b");
    fake_route_heard(b);
    fake_route_say(b, "LVSYNC $G NOW 0 1\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
    offer(b, "p.a", DEAD, 0, "x");
    cr_expect_str_eq(value_of("p.a"), "");
}

Test(last_value_sync, slow_node_is_asked_for_its_time_only_three_times)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = new_node("b");
    for (int i = 1; i <= 3; i++) {
        cr_assert_eq(count_of(fake_route_heard(b), "LVSYNC $G TIME "), 1);
        pass(0.2);
        fake_route_sayf(b, "LVSYNC $G NOW %llu %lld\r\n", option(), i * SECOND);
    }
    cr_expect_str_eq(fake_route_heard(b), "LVSYNC $G OWN\r\n");
}

Test(last_value_sync, node_asks_again_when_messages_were_lost)
{
    struct fake_route *b;

    begin(1, PRICES);
    b = met_node("b");
    fake_route_say(b, "LVSYNC $G LOST\r\n");
    cr_expect_str_eq(answer_time(b), "LVSYNC $G OWN\r\n");
}

Test(last_value_sync, new_route_permissions_make_both_nodes_ask_again)
{
    static struct options before;
    struct fake_route *b;
    const char *text;

    begin(1, PRICES "of_nodes { export { deny: p.a } }");
    b = met_node("b");
    before = fixture.options; /* the node compares the new options with these */
    test_cluster.dial_targets.options = &before;
    configure(PRICES);
    text = fake_route_heard(b);
    cr_expect_eq(count_of(text, "LVSYNC $G LOST\r\n"), 1, "%s", text);
    cr_expect_eq(count_of(text, "LVSYNC $G TIME "), 1, "%s", text);
}

Test(last_value_sync, request_can_leave_out_the_values_of_this_node)
{
    struct fake_route *b;

    begin(1, PRICES);
    say(join(0), "PUB p.a 1\r\n1\r\n");
    b = met_node("b");
    ask(b, text_of("BOTH 7:1 %llu", author_of("m")));
    cr_expect_str_eq(strstr(fake_route_heard(b), "\r\n"), "\r\nLVSYNC $G END\r\n");
    ask(b, "ALL 7:1");
    cr_expect_eq(count_of(fake_route_heard(b), "LVAL $G p.a "), 1);
}

Test(last_value_sync, copy_never_replaces_a_value_that_entered_here)
{
    struct fake_route *b;

    begin(1, PRICES);
    say(join(0), "PUB p.a 1\r\n1\r\n");
    pass(2);
    b = new_node("b");
    answer_time(b);
    offer(b, "p.a", author_of("m"), 0, "looks younger");
    cr_expect_str_eq(value_of("p.a"), "1");
}

Test(last_value_sync, only_its_author_replaces_the_value_of_a_connected_node)
{
    struct fake_route *b, *c;

    begin(1, PRICES);
    b = new_node("b");
    c = new_node("c");
    answer_time(b);
    answer_time(c);
    offer(c, "p.a", author_of("c"), 5 * SECOND, "first");
    offer(b, "p.a", author_of("c"), SECOND, "copy");
    cr_expect_str_eq(value_of("p.a"), "first");
    offer(c, "p.a", author_of("c"), 9 * SECOND, "looks older");
    cr_expect_str_eq(value_of("p.a"), "looks older");
}
