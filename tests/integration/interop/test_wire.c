/* The exact lines of the route protocol, with a peer played by the test. Every test runs with natter-node and
 * nats-server, each alone in its cluster, so both must behave alike. */
#include "tests/integration/interop/fake_peer.h"
#include "tests/support/c/mixed.h"

#include <stdio.h>
#include <string.h>

TestSuite(wire, .fini = mixed_fini, .timeout = 300);

enum { KINDS = 2 };

static const char *const kinds[KINDS] = {"natter", "nats"};

/* --- interest */

Test(wire, shared_interest_is_sent_once)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peer = {.name = "east", .letter = 'E'};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *first = mixed_client(0), *second = mixed_client(0);
        fake_peer_join(&peer, cluster_route_port(cluster, 0));
        fake_peer_settle(&peer, first);
        natsSubscription *subs[] = {mixed_subscribe(first, "orders.*.new"),
                                    mixed_subscribe(first, "orders.*.new"),
                                    mixed_subscribe(second, "orders.*.new")};
        natsSubscription *other = mixed_subscribe(second, "other");
        fake_peer_expect(&peer, "RS+ $G orders.*.new");
        fake_peer_expect(&peer, "RS+ $G other");
        mixed_unsubscribe(subs[0]);
        mixed_unsubscribe(subs[2]);
        mixed_unsubscribe(other);
        fake_peer_expect(&peer, "RS- $G other");
        mixed_unsubscribe(subs[1]);
        fake_peer_expect(&peer, "RS- $G orders.*.new");
        fake_peer_close(&peer);
        mixed_end();
    }
}

Test(wire, queue_group_is_sent_with_its_weight)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peer = {.name = "east", .letter = 'E'};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *first = mixed_client(0), *second = mixed_client(0);
        natsSubscription *sub;
        fake_peer_join(&peer, cluster_route_port(cluster, 0));
        fake_peer_settle(&peer, first);
        sub = mixed_subscribe_queue(first, "work", "red");
        fake_peer_expect(&peer, "RS+ $G work red 1");
        mixed_subscribe_queue(second, "work", "red");
        fake_peer_expect(&peer, "RS+ $G work red 2");
        mixed_subscribe_queue(second, "work", "blue");
        fake_peer_expect(&peer, "RS+ $G work blue 1");
        mixed_unsubscribe(sub);
        fake_peer_expect(&peer, "RS+ $G work red 1");
        mixed_subscribe(first, "work");
        fake_peer_expect(&peer, "RS+ $G work");
        mixed_disconnect(second);
        const char *line = fake_peer_next_line(&peer);
        bool red_first = strcmp(line, "RS- $G work red") == 0;
        cr_assert(red_first || strcmp(line, "RS- $G work blue") == 0, "%s", line);
        fake_peer_expect(&peer, red_first ? "RS- $G work blue" : "RS- $G work red");
        mixed_disconnect(first);
        fake_peer_expect(&peer, "RS- $G work");
        fake_peer_close(&peer);
        mixed_end();
    }
}

Test(wire, new_peer_receives_all_interest)
{
    static const char *const wanted[] = {"RS+ $G a.*", "RS+ $G a.>", "RS+ $G b", "RS+ $G b q 3",
                                         "RS+ $G c r 1"};
    enum { WANTED = sizeof wanted / sizeof wanted[0] };

    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peer = {.name = "east", .letter = 'E'};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *clients[] = {mixed_client(0), mixed_client(0), mixed_client(0)};
        bool received[WANTED] = {false};
        for (size_t j = 0; j < 3; j++) {
            mixed_subscribe(clients[j], "a.*");
            mixed_subscribe_queue(clients[j], "b", "q");
        }
        mixed_subscribe(clients[0], "a.>");
        mixed_subscribe(clients[1], "b");
        mixed_subscribe_queue(clients[2], "c", "r");
        fake_peer_join(&peer, cluster_route_port(cluster, 0));
        for (int j = 0; j < WANTED; j++) {
            const char *line = fake_peer_next_line(&peer);
            size_t k = 0;
            while (k < WANTED && (received[k] || strcmp(line, wanted[k]) != 0))
                k++;
            cr_assert_lt(k, WANTED, "%s", line);
            received[k] = true;
        }
        fake_peer_close(&peer);
        mixed_end();
    }
}

Test(wire, interest_is_sent_again_after_permissions_change)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peer = {.name = "east", .letter = 'E'};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        mixed_subscribe(mixed_client(0), "orders");
        fake_peer_join(&peer, cluster_route_port(cluster, 0));
        fake_peer_expect(&peer, "RS+ $G orders");
        peer.more = ",\"export\":{\"deny\":[\">\"]}";
        fake_peer_send_info(&peer);
        peer.more = NULL;
        fake_peer_send_info(&peer);
        fake_peer_expect(&peer, "RS+ $G orders");
        fake_peer_close(&peer);
        mixed_end();
    }
}

Test(wire, unknown_accounts_and_subscriptions_are_ignored)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peer = {.name = "east", .letter = 'E'};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *client = mixed_client(0);
        fake_peer_join(&peer, cluster_route_port(cluster, 0));
        fake_peer_send(&peer, "RS- $G never.there\r\n"
                              "RS- $G never.there queue\r\n"
                              "RS+ NOBODY unknown.account\r\n"
                              "RMSG NOBODY unknown.account 2\r\nhi\r\n"
                              "RS+ $G twice\r\nRS+ $G twice\r\nRS- $G twice\r\n"
                              "RS+ $SYS $SYS.REQ.SERVER.PING\r\n");
        fake_peer_settle(&peer, client);
        mixed_request_until_no_responders(client, "twice");
        fake_peer_close(&peer);
        mixed_end();
    }
}

/* Clients are in the global account. Messages of other accounts must not reach them, even with the same subjects
 * and groups. */
Test(wire, messages_of_another_account_are_not_delivered)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peer = {.name = "east", .letter = 'E'};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *client = mixed_client(0);
        natsSubscription *sub = mixed_subscribe(client, "foo");
        natsSubscription *member = mixed_subscribe_queue(client, "foo", "q");
        fake_peer_join(&peer, cluster_route_port(cluster, 0));
        fake_peer_send(&peer, "RS+ OTHER >\r\nRS+ OTHER foo q 5\r\n"
                              "RMSG OTHER foo | q 5\r\nother\r\n"
                              "HMSG OTHER foo | q 12 17\r\nNATS/1.0\r\n\r\nother\r\n"
                              "RMSG $G foo | q 2\r\nhi\r\n");
        mixed_expect(sub, "foo hi");
        mixed_expect(member, "foo hi");
        mixed_request_until_no_responders(client, "bar");
        fake_peer_close(&peer);
        mixed_end();
    }
}

Test(wire, invalid_line_closes_the_route)
{
    static const char *const bad[] = {"RS+ $G\r\n", "RS+ $G subject queue\r\n", "RS- $G a b c\r\n",
                                      "RMSG $G a b c 2\r\nhi\r\n", "NONSENSE\r\n"};

    for (size_t i = 0; i < KINDS; i++) {
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        for (size_t j = 0; j < sizeof bad / sizeof bad[0]; j++) {
            struct fake_peer peer = {.name = "east", .letter = (char)('E' + j)};
            fake_peer_join(&peer, cluster_route_port(cluster, 0));
            fake_peer_send(&peer, bad[j]);
            cr_assert(fake_peer_expect_closed(&peer, NULL));
            fake_peer_close(&peer);
        }
        mixed_end();
    }
}

/* --- outgoing messages --- */

static void publish_header(natsConnection *client, const char *subject, const char *reply)
{
    natsMsg *msg;

    OK(natsMsg_Create(&msg, subject, reply, "hi", 2));
    OK(natsMsgHeader_Set(msg, "A", "b"));
    OK(natsConnection_PublishMsg(client, msg));
    natsMsg_Destroy(msg);
}

static void expect_header_and_hi(struct fake_peer *peer, const char *line)
{
    fake_peer_expect(peer, line);
    fake_peer_expect(peer, "NATS/1.0");
    fake_peer_expect(peer, "A: b");
    fake_peer_expect(peer, "");
    fake_peer_expect(peer, "hi");
}

Test(wire, outgoing_messages_have_the_right_form)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peer = {.name = "east", .letter = 'E'};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *client = mixed_client(0);
        fake_peer_join(&peer, cluster_route_port(cluster, 0));
        fake_peer_send(&peer, "RS+ $G plain\r\nRS+ $G *\r\nRS+ $G plain.>\r\n"
                              "RS+ $G far.group red 2\r\nRS+ $G far.both red 1\r\n"
                              "RS+ $G far.both\r\n");
        fake_peer_settle(&peer, client);
        OK(natsConnection_PublishString(client, "plain", "hi"));
        fake_peer_expect_hi(&peer, "RMSG $G plain 2"); /* once, although two subscriptions match */
        OK(natsConnection_PublishRequestString(client, "plain", "to.me", "hi"));
        fake_peer_expect_hi(&peer, "RMSG $G plain to.me 2");
        publish_header(client, "plain", NULL);
        expect_header_and_hi(&peer, "HMSG $G plain 18 20");
        publish_header(client, "plain", "to.me");
        expect_header_and_hi(&peer, "HMSG $G plain to.me 18 20");
        OK(natsConnection_PublishString(client, "far.group", "hi"));
        fake_peer_expect_hi(&peer, "RMSG $G far.group | red 2");
        OK(natsConnection_PublishRequestString(client, "far.group", "to.me", "hi"));
        fake_peer_expect_hi(&peer, "RMSG $G far.group + to.me red 2");
        publish_header(client, "far.group", NULL);
        expect_header_and_hi(&peer, "HMSG $G far.group | red 18 20");
        publish_header(client, "far.group", "to.me");
        expect_header_and_hi(&peer, "HMSG $G far.group + to.me red 18 20");
        OK(natsConnection_PublishString(client, "far.both", "hi"));
        fake_peer_expect_hi(&peer, "RMSG $G far.both | red 2");
        OK(natsConnection_PublishString(client, "nobody.wants", "hi"));
        OK(natsConnection_PublishString(client, "plain.end", "hi"));
        fake_peer_expect_hi(&peer, "RMSG $G plain.end 2");
        fake_peer_close(&peer);
        mixed_end();
    }
}

Test(wire, message_names_all_its_queue_groups)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peer = {.name = "east", .letter = 'E'};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *client = mixed_client(0);
        fake_peer_join(&peer, cluster_route_port(cluster, 0));
        fake_peer_send(&peer,
                       "RS+ $G work red 1\r\nRS+ $G work blue 1\r\nRS+ $G work.> green 1\r\n");
        fake_peer_settle(&peer, client);
        OK(natsConnection_PublishString(client, "work", "hi"));
        const char *line = fake_peer_next_line(&peer);
        cr_assert(strcmp(line, "RMSG $G work | red blue 2") == 0 ||
                      strcmp(line, "RMSG $G work | blue red 2") == 0,
                  "%s", line);
        fake_peer_expect(&peer, "hi");
        fake_peer_send(&peer, "RS- $G work red\r\n");
        fake_peer_settle(&peer, client);
        OK(natsConnection_PublishString(client, "work", "hi"));
        fake_peer_expect_hi(&peer, "RMSG $G work | blue 2");
        fake_peer_close(&peer);
        mixed_end();
    }
}

enum { SHARED = 600 };

Test(wire, queue_group_is_shared_by_weight)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peers[] = {{.name = "east", .letter = 'E'},
                                    {.name = "west", .letter = 'W'}};
        const char *const weights[] = {"RS+ $G work red 9\r\n", "RS+ $G work red 3\r\n"};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *client = mixed_client(0);
        int got[2] = {0};
        for (int j = 0; j < 2; j++) {
            fake_peer_join(&peers[j], cluster_route_port(cluster, 0));
            fake_peer_send(&peers[j], weights[j]);
            fake_peer_send(&peers[j], "RS+ $G end\r\n");
        }
        fake_peer_settle(&peers[0], client);
        fake_peer_settle(&peers[1], client);
        for (int j = 0; j < SHARED; j++)
            OK(natsConnection_PublishString(client, "work", "hi"));
        OK(natsConnection_PublishString(client, "end", "hi"));
        for (int j = 0; j < 2; j++) {
            while (strcmp(fake_peer_next_line(&peers[j]), "RMSG $G end 2") != 0) {
                cr_assert_str_eq(peers[j].line, "RMSG $G work | red 2");
                fake_peer_expect(&peers[j], "hi");
                got[j]++;
            }
            fake_peer_close(&peers[j]);
        }
        cr_assert_eq(got[0] + got[1], SHARED);
        /* The expected value is 150, and its standard deviation about 11. */
        cr_assert(got[1] > 40 && got[1] < 260, "%d of %d with a quarter of the weight", got[1],
                  SHARED);
        mixed_end();
    }
}

/* --- incoming messages --- */

static void expect_all_incoming_forms(struct fake_peer *peer, natsConnection *client, size_t split)
{
    natsSubscription *plain = mixed_subscribe(client, "in.*");
    natsSubscription *red = mixed_subscribe_queue(client, "in.1", "red");
    natsSubscription *blue = mixed_subscribe_queue(client, "in.>", "blue");

    peer->wire.split = split;
    fake_peer_send(peer, "RMSG $G in.1 1\r\na\r\n"
                         "RMSG $G in.1 | red 1\r\nb\r\n"
                         "RMSG $G in.1 | red blue 1\r\nc\r\n"
                         "RMSG $G in.1 + re red 1\r\nd\r\n"
                         "RMSG $G in.1 re 1\r\ne\r\n"
                         "RMSG $G in.1 | unknown 1\r\nf\r\n"
                         "HMSG $G in.1 12 13\r\nNATS/1.0\r\n\r\ng\r\n"
                         "HMSG $G in.1 | blue 12 13\r\nNATS/1.0\r\n\r\nh\r\n"
                         "HMSG $G in.1 + re red blue 12 13\r\nNATS/1.0\r\n\r\ni\r\n"
                         "RMSG $G in.1 | blue red 0\r\n\r\n");
    static const char *const all[] = {"in.1 a", "in.1 b", "in.1 c", "in.1 d", "in.1 e",
                                      "in.1 f", "in.1 g", "in.1 h", "in.1 i", "in.1 "};
    static const char *const for_red[] = {"in.1 b", "in.1 c", "in.1 d", "in.1 i", "in.1 "};
    static const char *const for_blue[] = {"in.1 c", "in.1 h", "in.1 i", "in.1 "};
    for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
        mixed_expect(plain, all[i]);
    for (size_t i = 0; i < sizeof for_red / sizeof for_red[0]; i++)
        mixed_expect(red, for_red[i]);
    for (size_t i = 0; i < sizeof for_blue / sizeof for_blue[0]; i++)
        mixed_expect(blue, for_blue[i]);
    mixed_unsubscribe(plain);
    mixed_unsubscribe(red);
    mixed_unsubscribe(blue);
}

Test(wire, incoming_messages_reach_their_subscriptions)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peer = {.name = "east", .letter = 'E'};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *client = mixed_client(0);
        fake_peer_join(&peer, cluster_route_port(cluster, 0));
        fake_peer_settle(&peer, client);
        for (size_t split = 0; split < 8; split++) /* whole, and split into pieces */
            expect_all_incoming_forms(&peer, client, split);
        fake_peer_close(&peer);
        mixed_end();
    }
}

Test(wire, messages_are_not_forwarded_between_routes)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer east = {.name = "east", .letter = 'E'},
                         west = {.name = "west", .letter = 'W'};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *client = mixed_client(0);
        natsSubscription *sub = mixed_subscribe(client, "hop");
        fake_peer_join(&east, cluster_route_port(cluster, 0));
        fake_peer_join(&west, cluster_route_port(cluster, 0));
        fake_peer_send(&west, "RS+ $G hop\r\nRS+ $G hop red 1\r\n");
        fake_peer_send(&east, "RS+ $G hop\r\n");
        fake_peer_settle(&west, client);
        fake_peer_settle(&east, client);
        fake_peer_send(&east, "RMSG $G hop 4\r\neast\r\n");
        mixed_expect(sub, "hop east");
        OK(natsConnection_PublishString(client, "hop", "end"));
        fake_peer_expect(&west, "RMSG $G hop | red 3");
        fake_peer_expect(&west, "end");
        fake_peer_expect(&east, "RMSG $G hop 3"); /* it does not go back to its sender */
        fake_peer_expect(&east, "end");
        fake_peer_close(&east);
        fake_peer_close(&west);
        mixed_end();
    }
}

Test(wire, interest_of_a_closed_route_is_removed)
{
    for (size_t i = 0; i < KINDS; i++) {
        struct fake_peer peer = {.name = "east", .letter = 'E'};
        struct cluster *cluster = mixed_begin_kinds(kinds[i]);
        natsConnection *client = mixed_client(0);
        natsSubscription *inbox = mixed_subscribe(client, "re");
        fake_peer_join(&peer, cluster_route_port(cluster, 0));
        fake_peer_send(&peer, "RS+ $G help helpers 3\r\n");
        fake_peer_settle(&peer, client);
        OK(natsConnection_PublishRequestString(client, "help", "re", "hi"));
        fake_peer_expect_hi(&peer, "RMSG $G help + re helpers 2");
        fake_peer_send(&peer, "RMSG $G re 4\r\nhere\r\n");
        mixed_expect(inbox, "re here");
        fake_peer_close(&peer);
        mixed_request_until_no_responders(client, "help");
        mixed_end();
    }
}
