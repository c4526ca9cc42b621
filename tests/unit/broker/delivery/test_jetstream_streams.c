/* Streams of nats-servers in the same cluster: requests, and messages that their consumers push. */
#include "lib/nats/jetstream.h"

#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define ACK "$JS.ACK.ORDERS.C.1.57.1.17.0"
#define NOBODY "HMSG in 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n"

static struct fake_route *b; /* a nats-server with JetStream */

static void open_cluster(unsigned shards, const char *accounts)
{
    cluster_open(shards);
    configure(accounts);
    b = fake_route_dials_in("b");
}

static void store_pushes(const char *deliver_subject, const char *reply)
{
    fake_route_sayf(b, "RMSG $G %s %s 2\r\nhi\r\n", deliver_subject, reply);
}

Test(jetstream_streams, client_sees_the_subject_of_the_stored_message)
{
    for (unsigned shards = 1; shards <= 2; shards++) {
        struct client *c;

        open_cluster(shards, "");
        c = join(shards - 1);
        say(c, "SUB in 1\r\n");
        store_pushes("in", ACK "@orders.eu");
        store_pushes("in", ACK "@orders.eu");
        store_pushes("in", ACK "@orders.us");
        store_pushes("in", ACK);
        cr_expect_str_eq(heard(c),
                         "MSG orders.eu 1 " ACK " 2\r\nhi\r\nMSG orders.eu 1 " ACK " 2\r\nhi\r\n"
                         "MSG orders.us 1 " ACK " 2\r\nhi\r\nMSG in 1 " ACK " 2\r\nhi\r\n");
        fixture_close();
    }
}

Test(jetstream_streams, headers_and_large_messages_keep_their_form)
{
    static char payload[20001];
    struct client *with;
    struct client *without;

    open_cluster(2, "");
    with = join(0);
    without = join_saying(1, "{\"headers\":false,\"verbose\":false}");
    heard(without);
    say(with, "SUB in 1\r\n");
    say(without, "SUB in 2\r\n");
    fake_route_say(b, "HMSG $G in " ACK "@a 18 20\r\nNATS/1.0\r\nA: b\r\n\r\nhi\r\n");
    cr_expect_str_eq(heard(with), "HMSG a 1 " ACK " 18 20\r\nNATS/1.0\r\nA: b\r\n\r\nhi\r\n");
    cr_expect_str_eq(heard(without), "MSG a 2 " ACK " 2\r\nhi\r\n");
    memset(payload, 'x', sizeof payload - 1);
    fake_route_sayf(b, "RMSG $G in " ACK "@a 20000\r\n%s\r\n", payload);
    cr_expect_eq(strncmp(heard(with), "MSG a 1 " ACK " 20000\r\nxxxx",
                         strlen("MSG a 1 " ACK " 20000\r\nxxxx")),
                 0);
    cr_expect_eq(heard_bytes(without).len, strlen("MSG a 2 " ACK " 20000\r\n\r\n") + 20000);
    fixture_close();
}

Test(jetstream_streams, client_cannot_name_another_subject)
{
    struct client *c;

    open_cluster(1, "");
    c = join(0);
    say(c, "SUB in 1\r\nPUB in " ACK "@orders.eu 2\r\nhi\r\n");
    cr_expect_str_eq(heard(c), "-ERR 'Permissions Violation for Publish with Reply of \"" ACK
                               "@orders.eu\"'\r\n");
    fixture_close();
}

Test(jetstream_streams, denied_subjects_stay_hidden)
{
    struct client *c;

    open_cluster(1, "authorization { users: [ {user: eve, password: x, permissions: { subscribe: { "
                    "deny: \"secret.>\" } } } ] }");
    c = join_as(0, "eve");
    say(c, "SUB in 1\r\nSUB in workers 2\r\n");
    store_pushes("in", ACK "@secret.a");
    cr_expect_str_eq(heard(c), "");
    store_pushes("in", ACK "@open.a");
    cr_expect_str_eq(heard(c), "MSG open.a 1 " ACK " 2\r\nhi\r\n");
    fixture_close();
}

Test(jetstream_streams, requests_go_to_the_system_account_and_describe_the_client)
{
    struct client *c;
    const char *text;

    open_cluster(1, "");
    c = join_saying(0,
                    "{\"headers\":true,\"no_responders\":true,\"verbose\":false,\"name\":\"web\"}");
    heard(c);
    say(c, "SUB in 1\r\nPUB $JS.API.INFO in 0\r\n\r\n");
    cr_expect_str_eq(heard(c), NOBODY, "no server has JetStream");
    fake_route_say(b, "RS+ $SYS $JS.API.>\r\nRS+ $G $JS.API.CONSUMER.MSG.NEXT.O.C\r\n");
    fake_route_heard(b);
    say(c, "PUB $JS.API.INFO in 0\r\n\r\n");
    text = fake_route_heard(b);
    cr_expect_not_null(strstr(text, "HMSG $SYS $JS.API.INFO + _R_."), "%s", text);
    cr_expect_not_null(strstr(text, "\"name\":\"web\""), "%s", text);
    cr_expect_not_null(strstr(text, "\"server\":\"world\",\"cluster\":\"east\""), "%s", text);
    say(c, "PUB $JS.API.CONSUMER.MSG.NEXT.O.C in 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G $JS.API.CONSUMER.MSG.NEXT.O.C in 0\r\n\r\n");
    fixture_close();
}

Test(jetstream_streams, request_without_a_description_is_refused)
{
    struct client *c;

    open_cluster(1,
                 "accounts { \xff { jetstream: enabled, users: [ {user: eve, password: x} ] } }");
    c = join_as(0, "eve");
    fake_route_say(b, "RS+ $SYS $JS.API.>\r\n");
    fake_route_heard(b);
    say(c, "SUB in 1\r\nPUB $JS.API.INFO in 0\r\n\r\n");
    cr_expect_str_eq(heard(c),
                     text_of("%s" NOBODY, refusal_of("$JS.API.INFO", LOSS_IMPORT_FAILED)));
    cr_expect_null(strstr(fake_route_heard(b), "$JS.API.INFO"));
    fixture_close();
}

/* The stream belongs to another account, which exports the requests and acknowledgements. */
Test(jetstream_streams, messages_fetched_from_another_account_keep_subject_and_reply)
{
    for (unsigned shards = 1; shards <= 2; shards++) {
        struct client *c;
        char reply[64] = "";

        open_cluster(
            shards, "accounts { SHOP { exports: [ {service: \"$JS.API.>\", response: stream} ] }\n"
                    "WEB { users: [ {user: web, password: x} ], imports: [ "
                    "{service: {account: SHOP, subject: \"$JS.API.>\"}, to: \"shop.API.>\"} ] } }");
        fake_route_say(b, "RS+ SHOP $JS.API.CONSUMER.MSG.NEXT.O.C\r\n");
        fake_route_heard(b);
        c = join_as(shards - 1, "web");
        say(c, "SUB in 1\r\nPUB shop.API.CONSUMER.MSG.NEXT.O.C in 0\r\n\r\n");
        cr_assert_eq(sscanf(strstr(fake_route_heard(b), "HMSG "), "HMSG SHOP %*s + %63s", reply),
                     1);
        for (unsigned i = 0; i < 2; i++) {
            fake_route_sayf(b, "RMSG SHOP %s " ACK "@orders.eu 2\r\nhi\r\n", reply);
            cr_expect_str_eq(heard(c), "MSG orders.eu 1 " ACK " 2\r\nhi\r\n");
        }
        fixture_close();
    }
}

/* nats-server 2.9 does not check who asks for these. */
Test(jetstream_streams, requests_about_all_accounts_are_for_the_system_account)
{
    static const char *const requests[] = {"ACCOUNT.PURGE.SHOP", "META.LEADER.STEPDOWN",
                                           "SERVER.REMOVE"};
    struct client *c;

    open_cluster(1, "");
    fake_route_say(b, "RS+ $SYS $JS.API.>\r\n");
    fake_route_heard(b);
    c = join_as(0, "anyone");
    say(c, "SUB in 1\r\n");
    fake_route_heard(b);
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        sayf(c, "PUB $JS.API.%s in 0\r\n\r\n", requests[i]);
        cr_expect_str_eq(
            heard(c),
            text_of("-ERR 'Permissions Violation for Publish to \"$JS.API.%s\", dropped "
                    "(publish_denied): its service import leads to a denied subject'\r\n" NOBODY,
                    requests[i]));
        cr_expect_str_eq(fake_route_heard(b), "", "%s", requests[i]);
    }
    fixture_close();
}

/* Without headers, a request does not say whom it is from. */
Test(jetstream_streams, node_without_headers_sends_no_requests)
{
    struct client *c;

    fixture_open(1);
    cluster_options(&fixture.options);
    fixture.options.no_header_support = true;
    cluster_begin();
    configure("");
    b = fake_route_dials_in("b");
    fake_route_say(b, "RS+ $SYS $JS.API.>\r\n");
    c = join(0);
    fake_route_heard(b);
    say(c, "PUB $JS.API.INFO in 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
    fixture_close();
}

Test(jetstream_streams, one_account_does_not_delay_the_requests_of_another)
{
    struct client *greedy;
    struct client *other;
    const char *text;
    const char *request;

    open_cluster(1, "accounts { A { jetstream: enabled, users: [ {user: greedy, password: x} ] }\n"
                    "B { jetstream: enabled, users: [ {user: other, password: x} ] } }");
    fake_route_say(b, "RS+ $SYS $JS.API.>\r\n");
    greedy = join_as(0, "greedy");
    other = join_as(0, "other");
    say(greedy,
        "PUB $JS.API.INFO in 0\r\n\r\n"); /* the first one makes the node subscribe to responses */
    fake_route_heard(b);
    for (int i = 0; i < 100; i++)
        say_large(greedy, "$JS.API.STREAM.CREATE.X", 'x', 5000);
    say(other, "PUB $JS.API.STREAM.NAMES 0\r\n\r\n");
    text = fake_route_heard(b);
    request = strstr(text, "$JS.API.STREAM.NAMES");
    cr_assert_not_null(request);
    cr_expect_lt((size_t)(request - text), 200000, "of 500000 bytes");
    fixture_close();
}

/* Both may have streams. If both answered a request, both would create the new stream. */
Test(jetstream_streams, hub_gets_requests_only_if_the_own_cluster_has_no_streams)
{
    for (unsigned shards = 1; shards <= 2; shards++) {
        struct client *c;
        struct leaf *hub;

        open_cluster(shards, "default_js_domain { \"$G\": \"\" }");
        fake_leafs_begin();
        hub = fake_hub_accepts("");
        fake_leaf_say(hub, "LS+ $JS.API.>\r\n");
        c = join(shards - 1);
        say(c, "SUB in 1\r\nPUB $JS.API.STREAM.CREATE.S in 2\r\n{}\r\n");
        cr_expect_eq(count_of(fake_leaf_heard(hub), "LMSG $JS.API.STREAM.CREATE.S in 2"), 1);
        fake_route_say(b, "RS+ $SYS $JS.API.>\r\n");
        fake_route_heard(b);
        say(c, "PUB $JS.API.STREAM.CREATE.S in 2\r\n{}\r\n");
        cr_expect_eq(count_of(fake_route_heard(b), "HMSG $SYS $JS.API.STREAM.CREATE.S "), 1);
        cr_expect_str_eq(fake_leaf_heard(hub), "");
        fixture_close();
    }
}

Test(jetstream_streams, only_the_system_account_may_publish_to_the_subjects_of_elections)
{
    struct client *app;
    struct client *sys;

    open_cluster(1,
                 "accounts { APP { mappings { vote: \"$NRG.V.x\" }, users: [ {user: app, password: "
                 "x, permissions: {publish: \">\"}} ] }\n"
                 "$SYS { users: [ {user: sys, password: x} ] } }");
    app = join_as(0, "app");
    sys = join_as(0, "sys");
    say(app, "SUB > 1\r\nPUB $NRG.V.x 0\r\n\r\nPUB vote 0\r\n\r\nPUB $NRG $NRG.r 0\r\n\r\n");
    cr_expect_str_eq(heard(app), "-ERR 'Permissions Violation for Publish to \"$NRG.V.x\"'\r\n"
                                 "-ERR 'Permissions Violation for Publish to \"$NRG.V.x\"'\r\n"
                                 "MSG $NRG 1 $NRG.r 0\r\n\r\n");
    say(sys, "SUB $NRG.> 1\r\nPUB $NRG.V.x 0\r\n\r\n");
    cr_expect_str_eq(heard(sys), "MSG $NRG.V.x 1 0\r\n\r\n");
    fixture_close();
}
