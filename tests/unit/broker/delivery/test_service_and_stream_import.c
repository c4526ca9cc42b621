/* Accounts that import the same subjects both as a service and as a stream. */
#include "node/broker/delivery/service_import.h"

#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define USER(name) "users: [ {user: " name ", password: x} ]"
#define BOTH(account, subject)                                                                     \
    "{service: {account: " account ", subject: \"" subject "\"}}, "                                \
    "{stream: {account: " account ", subject: \"" subject "\"}}"

/* HUB sends requests to ONE through MID, and each account gets the streams of the next. THIRD
 * gets only those of ONE. */
#define ACCOUNTS                                                                                   \
    "accounts { ONE { " USER(                                                                      \
        "one") ", exports: [ {stream: \"dw.>\"}, {service: \"dw.>\"} ] }\n"                        \
               "MID { " USER("mid") ", exports: [ {service: \"dw.>\"} ], imports: [ " BOTH(        \
                   "ONE",                                                                          \
                   "dw.>") " ] }\n"                                                                \
                           "HUB { " USER("hub") ", exports: [ {stream: \"in.>\"} ], imports: [ "   \
                                                "{service: {account: MID, subject: \"dw.>\"}}, "   \
                                                "{stream: {account: ONE, subject: \"dw.>\"}}, "    \
                                                "{service: {account: ONE, subject: \"dw.>\"}, "    \
                                                "to: \"ask.>\"} ] }\n"                             \
                                                "THIRD { " USER(                                   \
                                                    "third") ", imports: [ {stream: {account: "    \
                                                             "ONE, subject: \"dw.>\"}} ] } }"

static struct client *one;
static struct client *mid;
static struct client *hub;
static struct client *third;

static void join_all(unsigned shards)
{
    configure(ACCOUNTS);
    one = join_as(0, "one");
    mid = join_as(shards - 1, "mid");
    hub = join_as(shards - 1, "hub");
    third = join_as(0, "third");
}

static unsigned count_messages(struct client *c)
{
    const char *text = heard(c);
    unsigned count = 0;

    while ((text = strstr(text, "MSG ")) != NULL) {
        text += 4;
        count++;
    }
    return count;
}

Test(service_and_stream_import, message_arrives_once_in_each_account)
{
    for (unsigned shards = 1; shards <= 2; shards++) {
        struct client *publisher;

        fixture_open(shards);
        join_all(shards);
        publisher = join_as(0, "hub");
        say(one, "SUB > 1\r\n");
        say(mid, "SUB > 1\r\n");
        say(hub, "SUB > 1\r\n");
        say(third, "SUB > 1\r\n");
        say(publisher, "SUB > 1\r\nPUB dw.x 1\r\nx\r\n");
        cr_expect_str_eq(heard(publisher), "MSG dw.x 1 1\r\nx\r\n");
        cr_expect_str_eq(heard(hub), "MSG dw.x 1 1\r\nx\r\n");
        cr_expect_eq(count_messages(mid), 1);
        cr_expect_eq(count_messages(one), 1);
        cr_expect_eq(count_messages(third), 1);
        say(publisher, "PUB ask.x 1\r\nx\r\n");
        cr_expect_str_eq(heard(publisher), "MSG ask.x 1 1\r\nx\r\n");
        cr_expect_str_eq(heard(hub), "MSG ask.x 1 1\r\nx\r\n");
        say(one, "PUB dw.x 1\r\nx\r\n");
        cr_expect_str_eq(heard(hub), "MSG dw.x 1 1\r\nx\r\n");
        fixture_close();
    }
}

Test(service_and_stream_import, queue_group_gets_each_job_once)
{
    for (unsigned shards = 1; shards <= 2; shards++) {
        struct client *publisher;

        fixture_open(shards);
        join_all(shards);
        publisher = join_as(0, "hub");
        say(hub, "SUB dw.> workers 1\r\n");
        say(publisher, "SUB dw.> workers 1\r\n");
        for (unsigned i = 0; i < 32; i++)
            say(publisher, "PUB dw.x 1\r\nx\r\n");
        cr_expect_eq(count_messages(hub) + count_messages(publisher), 32);
        fixture_close();
    }
}

/* The workers in ONE's own group must not lose jobs to members that cannot receive them. */
Test(service_and_stream_import, queue_group_of_the_exporter_gets_each_job)
{
    for (unsigned shards = 1; shards <= 2; shards++) {
        fixture_open(shards);
        join_all(shards);
        say(hub, "SUB dw.> workers 1\r\n");
        say(one, "SUB dw.> workers 1\r\n");
        for (unsigned i = 0; i < 32; i++)
            say(hub, "PUB dw.x 1\r\nx\r\n");
        cr_expect_eq(count_messages(one), 32);
        cr_expect_eq(count_messages(hub), 32);
        fixture_close();
    }
}

Test(service_and_stream_import, other_nodes_learn_which_accounts_a_message_has_left)
{
    for (unsigned shards = 1; shards <= 2; shards++) {
        struct fake_route *b;

        cluster_open(shards);
        b = fake_route_dials_in("b");
        join_all(shards);
        fake_route_heard(b);
        fake_route_say(b, "RS+ ONE dw.>\r\nRS+ ONE dw.> workers 1\r\n");
        say(hub, "PUB dw.x 1\r\nx\r\n");
        cr_expect_not_null(
            strstr(fake_route_heard(b), "HMSG ONE dw.x | _sys_.HUB _sys_.MID workers "));
        say(hub, "SUB > 1\r\n");
        say(third, "SUB > 1\r\nSUB dw.> workers 2\r\n");
        fake_route_say(b, "RMSG ONE dw.x | _sys_.HUB 1\r\nx\r\n");
        cr_expect_str_eq(heard(hub), "");
        cr_expect_str_eq(heard(third), "MSG dw.x 1 1\r\nx\r\n");
        fake_route_say(b, "RMSG ONE dw.x + re _sys_.MID _sys_.HUB workers 1\r\nx\r\n");
        cr_expect_str_eq(heard(hub), "");
        cr_expect_eq(count_messages(third), 2);
        fake_route_say(b, "RMSG ONE dw.x 1\r\nx\r\n");
        cr_expect_str_eq(heard(hub), "MSG dw.x 1 1\r\nx\r\n");
        fixture_close();
    }
}

/* <one> imports a stream of <hub>, and serves its requests, on another shard. */
Test(service_and_stream_import, requests_and_streams_keep_their_order_while_a_ring_is_full)
{
    const char *text;

    fixture_open(2);
    configure("accounts { ONE { " USER(
        "one") ", exports: [ {service: ask} ], "
               "imports: [ {stream: {account: HUB, subject: news}} ] }\n"
               "HUB { " USER("hub") ", exports: [ {stream: news} ], "
                                    "imports: [ {service: {account: ONE, subject: ask}} ] } }");
    one = join_as(0, "one");
    hub = join_as(1, "hub");
    say(one, "SUB news 1\r\nSUB ask 2\r\n");
    fixture.rings[1][0].is_full = true;
    say(hub, "PUB news 2\r\n#1\r\n");
    say(hub, "PUB news 2\r\n#2\r\nPUB ask 2\r\n#3\r\n");
    fixture.rings[1][0].is_full = false;
    shard_messages_retry(fixture.shards[1]);
    fixture_carry();
    text = heard(one);
    cr_assert(strstr(text, "#2") != nullptr && strstr(text, "#3") != nullptr, "%s", text);
    cr_expect_lt(strstr(text, "#2"), strstr(text, "#3"), "%s", text);
}
