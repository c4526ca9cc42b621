/* The option "unrouted": messages without subscribers are published again. */
#include "node/broker/session/turn.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define BLOCK(subject, reason, more)                                                               \
    "NATS/1.0\r\nNats-Unrouted-Subject: " subject "\r\nNats-Unrouted-Reason: " reason "\r\n" more  \
    "\r\n"
#define NOBODY "HMSG in 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n"

/* A message as its receiver gets it. <start> ends before the sizes. */
static const char *message(const char *start, const char *headers, const char *body)
{
    static char text[1024];

    snprintf(text, sizeof text, "%s %zu %zu\r\n%s%s\r\n", start, strlen(headers),
             strlen(headers) + strlen(body), headers, body);
    return text;
}

static struct client *sender;
static struct client *catcher;

static void begin(const char *configuration)
{
    configure(configuration);
    sender = join_as(0, "ali");
    catcher = join_as(fixture.shard_count - 1, "bob");
    say(sender, "SUB in 1\r\n");
    say(catcher, "SUB dead.> 1\r\n");
}

#define SHOP(more)                                                                                 \
    "accounts { SHOP { users: [ {user: ali, password: x, permissions: {publish: {deny: "           \
    "[\"dead.>\", \"orders.secret\"]}}}, {user: bob, password: x} ], " more " } }"
#define ORDERS SHOP("unrouted: { \"orders.>\": \"dead.>\" }")

TestSuite(unrouted, .fini = fixture_close);

Test(unrouted, request_is_published_again_without_reply_and_gets_no_responders)
{
    fixture_open(2);
    begin(ORDERS);
    say(sender, "PUB orders.eu.paid in 2\r\nhi\r\nPUB other 0\r\n\r\n");
    cr_expect_str_eq(heard(catcher), message("HMSG dead.eu.paid 1",
                                             BLOCK("orders.eu.paid", "no_subscriber", ""), "hi"));
    cr_expect_str_eq(heard(sender), NOBODY);
}

Test(unrouted, message_that_is_received_or_denied_has_no_copy)
{
    fixture_open(1);
    begin(ORDERS);
    say(sender, "SUB orders.a 2\r\nPUB orders.a 0\r\n\r\nPUB orders.secret 0\r\n\r\n");
    cr_expect_str_eq(heard(catcher), "");
}

Test(unrouted, option_applies_after_mappings_and_follows_a_reload)
{
    fixture_open(1);
    begin(SHOP(""));
    say(sender, "PUB old 0\r\n\r\n");
    configure(SHOP("mappings: { old: new, dead.new: x }, unrouted: { new: dead.new }"));
    say(sender, "PUB old 0\r\n\r\n");
    configure(SHOP(""));
    say(sender, "PUB new 0\r\n\r\n");
    cr_expect_str_eq(heard(catcher),
                     message("HMSG dead.new 1", BLOCK("new", "no_subscriber", ""), ""));
}

Test(unrouted, sender_keeps_its_headers_but_cannot_forge_those_of_the_node)
{
    fixture_open(1);
    begin(ORDERS);
    say(sender, message("HPUB orders.a",
                        "NATS/1.0\r\nA: 1\r\nnats-unrouted-subject: x\r\n"
                        "Nats-Unrouted-Size: 1\r\nNats-Trace-Only: true\r\nC: 3\r\n\r\n",
                        "hi"));
    cr_expect_str_eq(
        heard(catcher),
        message("HMSG dead.a 1", BLOCK("orders.a", "no_subscriber", "A: 1\r\nC: 3\r\n"), "hi"));
}

Test(unrouted, copy_never_exceeds_max_payload)
{
    fixture_open(1);
    begin(SHOP("unrouted: { \"orders.>\": dead.a }, limits: { max_payload: 120 }"));
    say_large(sender, "orders.a", 'x', 120);
    cr_expect_str_eq(heard(catcher),
                     message("HMSG dead.a 1",
                             BLOCK("orders.a", "no_subscriber", "Nats-Unrouted-Size: 120\r\n"),
                             ""));
    sayf(sender, "PUB orders.%0100d 0\r\n\r\n", 0);
    cr_expect_str_eq(heard(catcher), "");
}

#define BANK_AND_SHOP                                                                              \
    "accounts { BANK { users: [ {user: tom, password: x} ], exports: [ {service: \"pay.*\"} ], "   \
    "unrouted: { \">\": dead.bank } }\n"                                                           \
    "SHOP { users: [ {user: ali, password: x}, {user: bob, password: x} ], "                       \
    "unrouted: { \"pay.a\": dead.shop, \"pay.b\": pay.a }, "                                       \
    "imports: [ {service: {account: BANK, subject: \"pay.*\"}} ] } }"

Test(unrouted, request_to_an_absent_service_has_one_copy_in_the_account_of_its_sender)
{
    struct client *tom;

    fixture_open(1);
    begin(BANK_AND_SHOP);
    tom = join_as(0, "tom");
    say(tom, "SUB dead.> 1\r\n");
    say(sender, "PUB pay.a in 0\r\n\r\n");
    cr_expect_str_eq(heard(sender), NOBODY);
    cr_expect_str_eq(heard(catcher),
                     message("HMSG dead.shop 1", BLOCK("pay.a", "no_service", ""), ""));
    say(sender, "PUB pay.b 0\r\n\r\n");
    cr_expect_str_eq(heard(catcher), "", "a copy has no copy");
    cr_expect_str_eq(heard(tom), "");
    say(tom, "SUB pay.a 2\r\n");
    say(sender, "PUB pay.a 0\r\n\r\n");
    cr_expect_str_eq(heard(catcher), "");
}

Test(unrouted, copies_go_to_other_servers_whose_messages_have_no_copies)
{
    struct fake_route *b;
    struct leaf *leaf;

    cluster_open(1);
    fake_leafs_begin();
    configure("unrouted: { \">\": dead }");
    b = fake_route_dials_in("b");
    leaf = fake_leaf_joins("west");
    sender = join(0);
    fake_route_say(b, "RS+ $G dead\r\n");
    fake_route_heard(b);
    fake_route_say(b, "RMSG $G a 0\r\n\r\n");
    fake_leaf_say(leaf, "LMSG a 0\r\n\r\n");
    say(sender, "PUB b 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(b),
                     message("HMSG $G dead | _sys_.", BLOCK("b", "no_subscriber", ""), ""));
}

Test(unrouted, flood_of_small_messages_lets_others_have_their_turn)
{
    static char flood[5000 * 18];
    size_t taken;

    fixture_open(1);
    begin(ORDERS);
    for (size_t i = 0; i < sizeof flood; i++)
        flood[i] = "PUB orders.a 0\r\n\r\n"[i % 18];
    taken = turn_input(&sender->peer, bytes_of(flood, sizeof flood), NULL, fixture.now_ns);
    cr_expect_lt(taken, sizeof flood / 2);
    cr_expect_eq(catcher->peer.out_msgs, taken / 18);
}

Test(unrouted, trace_names_the_copy_which_is_not_traced_and_not_made_for_a_mere_trace)
{
    fixture_open(2);
    begin(ORDERS);
    say(sender, message("HPUB orders.a",
                        "NATS/1.0\r\nNats-Trace-Dest: in\r\nNats-Trace-Only: 1\r\n\r\n", ""));
    cr_expect_not_null(strstr(heard(sender), "\"unrouted\":\"dead.a\""));
    cr_expect_str_eq(heard(catcher), "");
    say(sender, message("HPUB orders.a", "NATS/1.0\r\nNats-Trace-Dest: in\r\n\r\n", ""));
    cr_expect_null(strstr(heard(sender), "\"eg\""));
    cr_expect_str_eq(heard(catcher),
                     message("HMSG dead.a 1", BLOCK("orders.a", "no_subscriber", ""), ""));
}
