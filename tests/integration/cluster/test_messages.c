/* Publish, subscribe, queue groups and requests across several servers must work as on one: each message arrives
 * whole, once, in order, and only where there is a subscription.
 *
 * With NATTER_NATS_SERVER, which tests/integration/interop/with_nats_server sets, every other server is a nats-server.
 * Otherwise all are natter nodes. */
#include "tests/support/c/mixed.h"

#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { NODES_MAX = 5, MIB = 1024 * 1024, LARGE_BYTES = 64 * 1024, LARGE_COUNT = 800 };

static natsConnection *publishers[NODES_MAX], *subscribers[NODES_MAX];
static size_t nodes;

TestSuite(cluster_messages, .fini = mixed_fini, .timeout = 300);

/* Starts a cluster with one publisher and one subscriber at each node. */
static struct cluster *start_places(const struct cluster_place places[], size_t count)
{
    struct cluster *cluster = mixed_begin(places, count);

    nodes = count;
    for (size_t i = 0; i < nodes; i++) {
        publishers[i] = mixed_client(i);
        subscribers[i] = mixed_client(i);
    }
    return cluster;
}

static struct cluster *start_cluster(size_t count)
{
    struct cluster_place places[NODES_MAX] = {{0}};

    for (size_t i = 0; i < count; i++) {
        places[i].program = i % 2 == 1 ? getenv("NATTER_NATS_SERVER") : NULL;
        places[i].tolerates_silence = true;
    }
    return start_places(places, count);
}

static void settle_all(void)
{
    for (size_t i = 0; i < nodes; i++) {
        for (size_t j = 0; j < nodes; j++)
            mixed_settle(subscribers[i], publishers[j]);
    }
}

static void flush_all(void)
{
    for (size_t i = 0; i < nodes; i++)
        OK(natsConnection_Flush(publishers[i]));
}

/* --- publish and subscribe */

enum { EACH = 10000 };

Test(cluster_messages, all_nodes_receive_each_message_once_and_in_order)
{
    natsSubscription *subs[NODES_MAX];

    start_cluster(5);
    for (size_t i = 0; i < nodes; i++)
        subs[i] = mixed_subscribe(subscribers[i], "news.*");
    settle_all();
    for (uint32_t number = 0; number < EACH; number++) {
        for (uint32_t publisher = 0; publisher < nodes; publisher++)
            mixed_publish_number(publishers[publisher], number % 2 == 0 ? "news.even" : "news.odd",
                                 publisher, number);
    }
    flush_all();
    for (size_t i = 0; i < nodes; i++) {
        uint32_t expected[NODES_MAX] = {0};
        for (size_t j = 0; j < nodes * EACH; j++) {
            uint32_t from, number = mixed_next_number(subs[i], &from);
            cr_assert_lt(from, nodes);
            cr_assert_eq(number, expected[from], "n%zu got %u of n%u instead of %u", i, number,
                         from, expected[from]);
            expected[from]++;
        }
    }
    for (size_t from = 0; from < nodes; from++) {
        OK(natsConnection_PublishString(publishers[from], "news.end", "of them"));
        for (size_t i = 0; i < nodes; i++)
            mixed_expect(subs[i], "news.end of them"); /* and nothing before it */
    }
    mixed_end();
}

Test(cluster_messages, wildcards_match_across_nodes)
{
    natsSubscription *paid[2], *eight[2], *orders[2];

    start_cluster(5);
    natsSubscription *everything = mixed_subscribe(subscribers[0], ">");
    for (size_t i = 0; i < 2; i++) { /* in a mixed cluster, at one server of each kind */
        paid[i] = mixed_subscribe(subscribers[1 + i], "orders.*.paid");
        eight[i] = mixed_subscribe(subscribers[1 + i], "*.8");
        orders[i] = mixed_subscribe(subscribers[3 + i], "orders.>");
    }
    settle_all();
    for (size_t from = 0; from < nodes; from++) {
        OK(natsConnection_PublishString(publishers[from], "orders.7.paid", "a"));
        OK(natsConnection_PublishString(publishers[from], "orders.7.sent", "b"));
        OK(natsConnection_PublishString(publishers[from], "orders", "c"));
        OK(natsConnection_PublishString(publishers[from], "orders.7.8.paid", "d"));
        OK(natsConnection_PublishString(publishers[from], "orders.8", "e"));
        for (size_t i = 0; i < 2; i++) {
            mixed_expect(paid[i], "orders.7.paid a");
            mixed_expect(eight[i], "orders.8 e");
            mixed_expect(orders[i], "orders.7.paid a");
            mixed_expect(orders[i], "orders.7.sent b");
            mixed_expect(orders[i], "orders.7.8.paid d");
            mixed_expect(orders[i], "orders.8 e");
        }
        while (strcmp(mixed_next_message(everything, MIXED_TIMEOUT_MS), "orders c") != 0)
            continue; /* skip the messages of mixed_settle() */
        mixed_expect(everything, "orders.7.8.paid d");
        mixed_expect(everything, "orders.8 e");
    }
    OK(natsConnection_PublishString(publishers[0], "orders.9.paid", "end"));
    OK(natsConnection_PublishString(publishers[0], "figure.8", "end"));
    for (size_t i = 0; i < 2; i++) { /* and nothing before it */
        mixed_expect(paid[i], "orders.9.paid end");
        mixed_expect(eight[i], "figure.8 end");
    }
    mixed_end();
}

enum { SUBJECTS = 400 };

Test(cluster_messages, many_subjects_stay_separate)
{
    static natsSubscription *subs[SUBJECTS];
    char subject[64], text[96];

    start_cluster(3);
    for (size_t i = 0; i < SUBJECTS; i++) {
        snprintf(subject, sizeof subject, "many.%zu.x%zu", i % 7, i);
        subs[i] = mixed_subscribe(subscribers[i % nodes], subject);
    }
    settle_all();
    for (size_t from = 0; from < nodes; from++) {
        for (size_t i = SUBJECTS; i-- > 0;) {
            snprintf(subject, sizeof subject, "many.%zu.x%zu", i % 7, i);
            snprintf(text, sizeof text, "%zu", i);
            OK(natsConnection_PublishString(publishers[from], subject, text));
        }
        for (size_t i = 0; i < SUBJECTS; i++) {
            snprintf(text, sizeof text, "many.%zu.x%zu %zu", i % 7, i, i);
            mixed_expect(subs[i], text);
            cr_assert_eq(mixed_pending(subs[i]), 0);
        }
    }
    mixed_end();
}

/* --- queue groups */

enum { QUEUED = 1000, GROUPS = 3, MEMBERS = 2 * NODES_MAX };

Test(cluster_messages, key_reaches_one_member_in_order_from_every_node)
{
    enum { WORKERS = 6, KEYS = 60, ROUNDS = 10 };
    static const struct cluster_place place = {
        .lines = "queue_groups: [ { subject: \"jobs.*\", group: w, key_token: 2 } ]",
        .tolerates_silence = true};
    natsSubscription *subs[WORKERS];
    size_t owners[KEYS] = {0}; /* from 1 */
    uint32_t rounds[3][KEYS] = {{0}};
    char subject[32];

    if (node_is_reference())
        cr_skip_test("nats-server has no keys");
    start_places((struct cluster_place[]){place, place, place}, 3);
    for (size_t i = 0; i < WORKERS; i++) {
        natsConnection *member = mixed_client(i < 3 ? 0 : i < 5 ? 1 : 2);

        subs[i] = mixed_subscribe_queue(member, "jobs.*", "w");
        for (size_t j = 0; j < nodes; j++)
            mixed_settle(member, publishers[j]);
    }
    for (uint32_t n = 0; n < KEYS * ROUNDS; n++) {
        snprintf(subject, sizeof subject, "jobs.%u", n % KEYS);
        for (uint32_t i = 0; i < nodes; i++)
            mixed_publish_number(publishers[i], subject, i, n);
    }
    flush_all();
    mixed_wait_for_pending(subs, WORKERS, nodes * KEYS * ROUNDS);
    for (size_t i = 0; i < WORKERS; i++) {
        while (mixed_pending(subs[i]) > 0) {
            uint32_t from;
            uint32_t n = mixed_next_number(subs[i], &from);

            cr_assert(owners[n % KEYS] == 0 || owners[n % KEYS] == i + 1);
            owners[n % KEYS] = i + 1;
            cr_assert_eq(n / KEYS, rounds[from][n % KEYS]++);
        }
    }
    mixed_end();
}

Test(cluster_messages, queue_group_across_nodes_gets_each_message_once)
{
    static const char *const names[GROUPS] = {"red", "green", "blue"};
    natsSubscription *groups[GROUPS][MEMBERS], *plain[NODES_MAX];

    start_cluster(5);
    uint32_t total = (uint32_t)nodes * QUEUED;
    for (size_t i = 0; i < nodes; i++) {
        for (size_t j = 0; j < GROUPS; j++) {
            groups[j][2 * i] = mixed_subscribe_queue(subscribers[i], "work.now", names[j]);
            groups[j][2 * i + 1] = mixed_subscribe_queue(subscribers[i], "work.>", names[j]);
        }
        plain[i] = mixed_subscribe(subscribers[i], "work.*");
    }
    settle_all();
    for (uint32_t i = 0; i < total; i++)
        mixed_publish_number(publishers[i / QUEUED], "work.now", i / QUEUED, i);
    flush_all();
    /* A nats-server prefers near members, but no member may get nothing from all nodes. */
    for (size_t j = 0; j < GROUPS; j++)
        mixed_expect_shares(groups[j], MEMBERS, total, QUEUED / MEMBERS);
    for (size_t i = 0; i < nodes; i++) /* plain subscriptions still receive every message */
        mixed_wait_for_pending(&plain[i], 1, total);
    mixed_end();
}

Test(cluster_messages, remote_queue_group_members_share_messages)
{
    char subject[32];
    natsSubscription *group[4];

    start_cluster(3);
    for (size_t from = 0; from < nodes; from++) {
        snprintf(subject, sizeof subject, "far.%zu", from);
        for (size_t i = 0; i < 4; i++)
            group[i] =
                mixed_subscribe_queue(subscribers[(from + 1 + i % 2) % nodes], subject, "far");
        settle_all();
        for (uint32_t i = 0; i < QUEUED; i++)
            mixed_publish_number(publishers[from], subject, 0, i);
        OK(natsConnection_Flush(publishers[from]));
        mixed_expect_shares(group, 4, QUEUED, QUEUED / 4 / 4);
    }
    mixed_end();
}

/* n0 and n1 are in one zone, n2 is in another. All use the same queue_affinity. */
static void start_cluster_with_zones(const char *affinity)
{
    static char lines[3][128];
    struct cluster_place places[3] = {{0}};

    for (size_t i = 0; i < 3; i++) {
        snprintf(lines[i], sizeof lines[i], "zone: %s\nqueue_affinity: %s\n",
                 i < 2 ? "north" : "south", affinity);
        places[i].lines = lines[i];
    }
    start_places(places, 3);
}

static void publish_round(size_t from)
{
    settle_all();
    for (uint32_t i = 0; i < QUEUED; i++)
        mixed_publish_number(publishers[from], "near", (uint32_t)from, i);
    OK(natsConnection_Flush(publishers[from]));
}

/* nats-server has no zones. */
static bool has_nats_servers(void)
{
    return node_is_reference() || getenv("NATTER_NATS_SERVER") != NULL;
}

Test(cluster_messages, zone_affinity_leaves_the_zone_only_without_members)
{
    natsSubscription *group[3];

    if (has_nats_servers())
        return;
    start_cluster_with_zones("zone");
    for (size_t i = 0; i < nodes; i++)
        group[i] = mixed_subscribe_queue(subscribers[i], "near", "group");
    publish_round(0); /* both members of its zone, not the third */
    mixed_expect_shares(group, 2, QUEUED, QUEUED / 8);
    cr_assert_eq(mixed_pending(group[2]), 0);
    publish_round(2); /* the only member of its zone */
    mixed_expect_shares(&group[2], 1, QUEUED, QUEUED);
    cr_assert_eq(mixed_pending(group[0]) + mixed_pending(group[1]), 0);
    mixed_unsubscribe(group[0]);
    publish_round(0); /* the remaining member of its zone */
    mixed_expect_shares(&group[1], 1, QUEUED, QUEUED);
    mixed_unsubscribe(group[1]);
    publish_round(0); /* no member is left in its zone */
    mixed_expect_shares(&group[2], 1, QUEUED, QUEUED);
    mixed_end();
}

Test(cluster_messages, node_affinity_prefers_the_node_then_the_zone)
{
    natsSubscription *group[3];

    if (has_nats_servers())
        return;
    start_cluster_with_zones("node");
    for (size_t i = 0; i < nodes; i++)
        group[i] = mixed_subscribe_queue(subscribers[i], "near", "group");
    for (size_t i = 0; i < nodes; i++) {
        publish_round(i);
        mixed_expect_shares(&group[i], 1, QUEUED, QUEUED);
    }
    mixed_unsubscribe(group[0]);
    publish_round(0);
    mixed_expect_shares(&group[1], 1, QUEUED, QUEUED);
    mixed_unsubscribe(group[1]);
    publish_round(0);
    mixed_expect_shares(&group[2], 1, QUEUED, QUEUED);
    mixed_end();
}

/* --- requests and replies */

Test(cluster_messages, requests_are_answered_from_every_node)
{
    char subject[32], text[64];
    natsMsg *reply;

    start_cluster(5);
    for (size_t i = 0; i < nodes; i++) {
        snprintf(subject, sizeof subject, "echo.%zu", i);
        mixed_responder(subscribers[i], subject, NULL);
        mixed_responder(subscribers[i], "echo.any", "experts");
    }
    settle_all();
    for (size_t from = 0; from < nodes; from++) {
        for (size_t at = 0; at <= nodes; at++) {
            if (at < nodes)
                snprintf(subject, sizeof subject, "echo.%zu", at);
            else
                snprintf(subject, sizeof subject, "echo.any");
            for (int i = 0; i < 20; i++) {
                snprintf(text, sizeof text, "n%zu asks %d", from, i);
                OK(natsConnection_RequestString(&reply, publishers[from], subject, text,
                                                MIXED_TIMEOUT_MS));
                cr_assert_eq(natsMsg_GetDataLength(reply), (int)strlen(text));
                cr_assert_arr_eq(natsMsg_GetData(reply), text, strlen(text));
                natsMsg_Destroy(reply);
            }
        }
    }
    mixed_end();
}

Test(cluster_messages, plain_responders_all_answer_and_a_queue_group_once)
{
    natsSubscription *inboxes[NODES_MAX];
    char subject[32], text[64];

    start_cluster(5);
    for (size_t i = 0; i < nodes; i++) {
        mixed_responder(subscribers[i], "ask.all", NULL);
        mixed_responder(subscribers[i], "ask.one", "experts");
        snprintf(subject, sizeof subject, "answers.%zu", i);
        inboxes[i] = mixed_subscribe(subscribers[i], subject);
    }
    settle_all();
    for (size_t from = 0; from < nodes; from++) {
        snprintf(subject, sizeof subject, "answers.%zu", from);
        OK(natsConnection_PublishRequestString(publishers[from], "ask.all", subject, "all"));
        snprintf(text, sizeof text, "%s all", subject);
        for (size_t i = 0; i < nodes; i++)
            mixed_expect(inboxes[from], text);
        for (int i = 0; i < 20; i++) {
            snprintf(text, sizeof text, "%s %d", subject, i);
            OK(natsConnection_PublishRequestString(publishers[from], "ask.one", subject,
                                                   text + strlen(subject) + 1));
            mixed_expect(inboxes[from], text);
        }
        for (size_t i = 0; i < nodes; i++)
            mixed_expect_nothing_from(inboxes[from], subscribers[i], subject);
    }
    mixed_end();
}

Test(cluster_messages, headers_reach_other_nodes)
{
    static const char *const replies[] = {"to.me", NULL};
    char subject[32], pattern[32];

    start_cluster(3);
    for (size_t from = 0; from < nodes; from++) {
        snprintf(subject, sizeof subject, "headers.%zu", from);
        snprintf(pattern, sizeof pattern, "*.%zu", from);
        natsSubscription *sub = mixed_subscribe(subscribers[(from + 1) % nodes], subject);
        natsSubscription *group =
            mixed_subscribe_queue(subscribers[(from + 2) % nodes], pattern, "group");
        settle_all();
        for (size_t i = 0; i < 2; i++) {
            mixed_publish_headers(publishers[from], subject, replies[i]);
            mixed_expect_headers(sub, replies[i]);
            mixed_expect_headers(group, replies[i]);
        }
    }
    mixed_end();
}

/* --- subscriptions that end --- */

static void expect_no_responders(natsConnection *nc, const char *subject)
{
    natsMsg *reply = NULL;

    cr_assert_eq(natsConnection_RequestString(&reply, nc, subject, "?", MIXED_TIMEOUT_MS),
                 NATS_NO_RESPONDERS, "%s still has responders", subject);
}

Test(cluster_messages, request_gets_503_after_last_responder_unsubscribes)
{
    natsSubscription *responders[NODES_MAX];

    start_cluster(5);
    expect_no_responders(publishers[0], "help");
    for (size_t i = 0; i < nodes; i++)
        responders[i] = mixed_responder(subscribers[i], "help", i % 2 == 0 ? NULL : "helpers");
    settle_all();
    for (size_t left = nodes; left > 0; left--) {
        for (size_t i = 0; i < nodes; i++)
            mixed_request_until_answered(publishers[i], "help");
        mixed_unsubscribe(responders[left - 1]);
        settle_all();
    }
    for (size_t i = 0; i < nodes; i++)
        expect_no_responders(publishers[i], "help");
    mixed_end();
}

Test(cluster_messages, request_gets_503_after_responders_node_is_killed)
{
    enum { AT_ONCE_MS = 1000 };
    struct cluster *cluster = start_cluster(3);

    mixed_responder(subscribers[2], "help", NULL);
    mixed_responder(subscribers[2], "help", "helpers");
    settle_all();
    for (size_t i = 0; i < 2; i++)
        mixed_request_until_answered(publishers[i], "help");
    int64_t began = now_ms();
    cluster_kill(cluster, 2);
    for (size_t i = 0; i < 2; i++)
        mixed_request_until_no_responders(publishers[i], "help");
    cr_expect(is_in_time(now_ms() - began, AT_ONCE_MS));
    mixed_end();
}

Test(cluster_messages, max_msgs_counts_messages_from_other_nodes)
{
    enum { MAX_MSGS = 10 };
    char subject[32];
    natsSubscription *subs[2];

    start_cluster(3);
    for (size_t from = 0; from < nodes; from++) {
        snprintf(subject, sizeof subject, "few.%zu", from);
        subs[0] = mixed_subscribe(subscribers[(from + 1) % nodes], subject);
        subs[1] = mixed_subscribe_queue(subscribers[(from + 2) % nodes], subject, "group");
        for (size_t i = 0; i < 2; i++)
            OK(natsSubscription_AutoUnsubscribe(subs[i], MAX_MSGS));
        settle_all();
        for (uint32_t number = 0; number < 10 * MAX_MSGS; number++) {
            mixed_publish_number(publishers[from], subject, 0, number);
            if (number < MAX_MSGS / 2) /* one by one, then many at once */
                OK(natsConnection_Flush(publishers[from]));
        }
        for (size_t i = 0; i < 2; i++) {
            for (uint32_t expected = 0; expected < MAX_MSGS; expected++) {
                uint32_t publisher;
                cr_assert_eq(mixed_next_number(subs[i], &publisher), expected);
            }
        }
        settle_all(); /* a further message would arrive before this ends */
        for (size_t i = 0; i < 2; i++)
            cr_assert_str_eq(mixed_next_message(subs[i], 1), "");
        mixed_request_until_no_responders(publishers[from], subject); /* interest is withdrawn */
    }
    mixed_end();
}

/* --- verbose and echo */

Test(cluster_messages, verbose_client_gets_ok_across_nodes)
{
    struct cluster *cluster = start_cluster(3);
    struct wire verbose, quiet;

    cr_assert(wire_open(&verbose, cluster_port(cluster, 0), 0));
    cr_assert(wire_expect_info(&verbose));
    wire_send_text(&verbose, "CONNECT {\"verbose\":true}\r\nSUB to.verbose 7\r\nPING\r\n");
    cr_assert(wire_expect(&verbose, "+OK\r\n+OK\r\nPONG\r\n"));
    cr_assert(wire_join(&quiet, cluster_port(cluster, 1), "CONNECT {\"verbose\":false}\r\n"));
    wire_send_text(&quiet, "SUB to.quiet 9\r\nPING\r\n");
    cr_assert(wire_expect(&quiet, "PONG\r\n"));
    settle_all();
    wire_send_text(&verbose, "PUB to.quiet answer 2\r\nhi\r\n");
    cr_assert(wire_expect(&verbose, "+OK\r\n"));
    cr_assert(wire_expect(&quiet, "MSG to.quiet 9 answer 2\r\nhi\r\n"));
    wire_send_text(&quiet, "PUB to.verbose 2\r\nho\r\n");
    cr_assert(wire_expect(&verbose, "MSG to.verbose 7 2\r\nho\r\n"));
    wire_send_text(&verbose, "UNSUB 7\r\nPING\r\n");
    cr_assert(wire_expect(&verbose, "+OK\r\nPONG\r\n"));
    wire_close(&verbose);
    wire_close(&quiet);
    mixed_end();
}

Test(cluster_messages, client_without_echo_receives_messages_of_others)
{
    char subject[32], text[64];

    start_cluster(3);
    for (size_t at = 0; at < nodes; at++) {
        size_t other = (at + 1) % nodes;
        natsConnection *quiet = mixed_client_without_echo(at);
        snprintf(subject, sizeof subject, "echo.%zu", at);
        snprintf(text, sizeof text, "%s hello", subject);
        natsSubscription *own = mixed_subscribe(quiet, subject);
        natsSubscription *sub = mixed_subscribe(subscribers[other], subject);
        mixed_settle(quiet, publishers[other]);
        mixed_settle(subscribers[other], quiet);
        OK(natsConnection_PublishString(quiet, subject, "hello"));
        mixed_expect(sub, text);
        mixed_expect_nothing_from(own, publishers[other], subject);
    }
    mixed_end();
}

/* --- large messages --- */

static void expect_body(natsSubscription *sub, const char *body, int len)
{
    natsMsg *msg;

    OK(natsSubscription_NextMsg(&msg, sub, MIXED_TIMEOUT_MS));
    cr_assert_eq(natsMsg_GetDataLength(msg), len);
    cr_assert(memcmp(natsMsg_GetData(msg), body, (size_t)len) == 0);
    natsMsg_Destroy(msg);
}

Test(cluster_messages, largest_and_empty_payloads_arrive_whole)
{
    static const int lengths[] = {MIB, MIB, MIB, 0, 1};
    char *body = malloc(MIB);
    natsSubscription *subs[3];

    start_cluster(3);
    for (size_t i = 0; i < nodes; i++)
        subs[i] = mixed_subscribe(subscribers[i], "big");
    settle_all();
    for (size_t from = 0; from < nodes; from++) {
        for (int round = 0; round < 5; round++) {
            int len = lengths[round];
            for (int i = 0; i < len; i++)
                body[i] = (char)(i * 31 + round + (int)from);
            OK(natsConnection_Publish(publishers[from], "big", body, len));
            for (size_t i = 0; i < nodes; i++)
                expect_body(subs[i], body, len);
        }
    }
    free(body);
    mixed_end();
}

/* Published at once, but less than a route's max_pending. */
Test(cluster_messages, many_large_messages_arrive_whole_and_in_order)
{
    char *body = malloc(LARGE_BYTES);
    natsSubscription *subs[2];

    start_cluster(3);
    for (size_t i = 0; i < 2; i++)
        subs[i] = mixed_subscribe(subscribers[i + 1], "large");
    settle_all();
    for (uint32_t number = 0; number < LARGE_COUNT; number++) {
        memset(body, (int)number, LARGE_BYTES);
        memcpy(body, &number, sizeof number);
        OK(natsConnection_Publish(publishers[0], "large", body, LARGE_BYTES));
    }
    for (size_t i = 0; i < 2; i++) {
        for (uint32_t number = 0; number < LARGE_COUNT; number++) {
            memset(body, (int)number, LARGE_BYTES);
            memcpy(body, &number, sizeof number);
            expect_body(subs[i], body, LARGE_BYTES);
        }
    }
    free(body);
    mixed_end();
}
