/* Interest between both kinds of servers: each must know all subscriptions of the others, including older ones,
 * and none that has ended. Requests show it: without known responders they fail at once. */
#include "tests/support/c/mixed.h"

#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

TestSuite(interest, .fini = mixed_fini, .timeout = 300);

static const char join_line[] = "CONNECT {\"verbose\":false}\r\n";

/* The request must fail with "no responders" long before a client's timeout. */
static void expect_no_responders(natsConnection *nc, const char *subject)
{
    natsMsg *reply = NULL;
    natsStatus status = natsConnection_RequestString(&reply, nc, subject, "?", MIXED_TIMEOUT_MS);

    natsMsg_Destroy(reply);
    cr_assert_eq(status, NATS_NO_RESPONDERS, "%s", natsStatus_GetText(status));
}

Test(interest, request_without_responders_fails_at_once)
{
    mixed_begin_kinds("natter nats");
    for (size_t i = 0; i < 2; i++) {
        natsConnection *client = mixed_client(i), *other = mixed_client(1 - i);
        mixed_subscribe(other, "something.else");
        mixed_subscribe(other, "nobody.there.>");
        mixed_settle(other, client);
        expect_no_responders(client, "nobody.there");
        mixed_disconnect(other);
        mixed_disconnect(client);
    }
    mixed_end();
}

static void unsubscribe_all_responders(size_t at, size_t from)
{
    natsConnection *client = mixed_client(from), *server = mixed_client(at);
    natsConnection *second = mixed_client(at);
    natsSubscription *subs[] = {mixed_responder(server, "help", NULL),
                                mixed_responder(server, "help", "helpers"),
                                mixed_responder(second, "*", "helpers")};

    mixed_settle(server, client);
    mixed_settle(second, client);
    for (size_t i = 0; i < 3; i++) {
        mixed_request_until_answered(client, "help");
        mixed_unsubscribe(subs[i]);
    }
    mixed_settle(server, client);
    mixed_settle(second, client);
    expect_no_responders(client, "help");
    mixed_disconnect(server);
    mixed_disconnect(second);
    mixed_disconnect(client);
}

Test(interest, request_fails_after_last_responder_unsubscribes)
{
    mixed_begin_kinds("natter nats");
    unsubscribe_all_responders(0, 1);
    unsubscribe_all_responders(1, 0);
    mixed_end();
}

static void disconnect_last_responder(size_t at, size_t from)
{
    natsConnection *client = mixed_client(from), *server = mixed_client(at);

    mixed_responder(server, "help", NULL);
    mixed_responder(server, "help", "helpers");
    mixed_settle(server, client);
    mixed_request_until_answered(client, "help");
    mixed_disconnect(server);
    mixed_request_until_no_responders(client, "help");
    mixed_disconnect(client);
}

Test(interest, request_fails_after_last_responder_disconnects)
{
    mixed_begin_kinds("natter nats");
    disconnect_last_responder(0, 1);
    disconnect_last_responder(1, 0);
    mixed_end();
}

static void end_responders_server(const char *kinds, bool in_order)
{
    struct cluster *cluster = mixed_begin_kinds(kinds);
    natsConnection *server = mixed_client(1);
    natsConnection *clients[] = {mixed_client(0), mixed_client(2)};

    mixed_responder(server, "help", NULL);
    mixed_responder(server, "help", "helpers");
    for (size_t i = 0; i < 2; i++) {
        mixed_settle(server, clients[i]);
        mixed_request_until_answered(clients[i], "help");
    }
    if (in_order)
        cr_assert(cluster_stop(cluster, 1));
    else
        cluster_kill(cluster, 1);
    for (size_t i = 0; i < 2; i++)
        mixed_request_until_no_responders(clients[i], "help");
    mixed_end();
}

Test(interest, request_fails_after_responders_server_is_killed)
{
    end_responders_server("natter nats natter", false);
    end_responders_server("nats natter natter", false);
}

Test(interest, request_fails_after_responders_server_exits)
{
    end_responders_server("natter nats natter", true);
    end_responders_server("nats natter natter", true);
}

static void expect_nothing_after_unsubscribe(size_t at, size_t from)
{
    natsConnection *publisher = mixed_client(from), *subscriber = mixed_client(at);
    natsSubscription *leaves = mixed_subscribe(subscriber, "withdrawn.*");
    natsSubscription *stays = mixed_subscribe(subscriber, "withdrawn.one");
    natsSubscription *end = mixed_subscribe(subscriber, "end");

    mixed_settle(subscriber, publisher);
    OK(natsConnection_PublishString(publisher, "withdrawn.one", "1"));
    mixed_expect(leaves, "withdrawn.one 1");
    mixed_expect(stays, "withdrawn.one 1");
    mixed_unsubscribe(leaves);
    mixed_settle(subscriber, publisher);
    OK(natsConnection_PublishString(publisher, "withdrawn.two", "2"));
    mixed_expect_nothing_from(stays, publisher, "withdrawn.one");
    expect_no_responders(publisher, "withdrawn.two");
    mixed_unsubscribe(stays);
    mixed_settle(subscriber, publisher);
    OK(natsConnection_PublishString(publisher, "withdrawn.one", "3"));
    mixed_expect_nothing_from(end, publisher, "end");
    expect_no_responders(publisher, "withdrawn.one");
    mixed_disconnect(subscriber);
    mixed_disconnect(publisher);
}

Test(interest, ended_subscription_receives_nothing)
{
    mixed_begin_kinds("natter nats");
    expect_nothing_after_unsubscribe(0, 1);
    expect_nothing_after_unsubscribe(1, 0);
    mixed_end();
}

static void disconnect_one_of_two(size_t at, size_t from)
{
    natsConnection *publisher = mixed_client(from);
    natsConnection *first = mixed_client(at), *second = mixed_client(at);
    natsSubscription *sub = mixed_subscribe(first, "shared");

    mixed_subscribe(second, "shared");
    mixed_settle(first, publisher);
    mixed_settle(second, publisher);
    mixed_disconnect(second);
    mixed_settle(first, publisher);
    for (int i = 0; i < 20; i++)
        mixed_expect_nothing_from(sub, publisher, "shared");
    mixed_disconnect(first);
    mixed_request_until_no_responders(publisher, "shared");
    mixed_disconnect(publisher);
}

Test(interest, interest_stays_while_one_subscriber_is_left)
{
    mixed_begin_kinds("natter nats");
    disconnect_one_of_two(0, 1);
    disconnect_one_of_two(1, 0);
    mixed_end();
}

enum { GROUP = 6, ROUND = 300 };

/* Publishes ROUND messages and reads them from <subs>. Each must get some. */
static void share_one_round(natsConnection *publisher, natsSubscription *const subs[], size_t count)
{
    for (uint32_t i = 0; i < ROUND; i++)
        mixed_publish_number(publisher, "shrinking", 0, i);
    OK(natsConnection_Flush(publisher));
    mixed_wait_for_pending(subs, count, ROUND);
    for (size_t i = 0; i < count; i++) {
        uint64_t share = mixed_pending(subs[i]);
        uint32_t from;
        cr_assert_gt(share, 0, "member %zu of %zu got nothing", i, count);
        while (share-- > 0)
            mixed_next_number(subs[i], &from);
    }
}

Test(interest, growing_and_shrinking_queue_group_loses_no_message)
{
    mixed_begin_kinds("natter nats natter");
    for (size_t from = 0; from < 2; from++) {
        natsConnection *publisher = mixed_client(from);
        natsConnection *subscribers[] = {mixed_client(1 - from), mixed_client(2)};
        natsSubscription *subs[GROUP];
        for (size_t i = 0; i < GROUP; i++) {
            subs[i] = mixed_subscribe_queue(subscribers[i % 2], "shrinking", "group");
            mixed_settle(subscribers[i % 2], publisher);
            share_one_round(publisher, subs, i + 1);
        }
        for (size_t i = GROUP; i-- > 0;) {
            mixed_unsubscribe(subs[i]);
            mixed_settle(subscribers[i % 2], publisher);
            if (i > 0)
                share_one_round(publisher, subs, i);
        }
        expect_no_responders(publisher, "shrinking");
        for (size_t i = 0; i < 2; i++)
            mixed_disconnect(subscribers[i]);
        mixed_disconnect(publisher);
    }
    mixed_end();
}

enum { MANY = 10000, SUB_BYTES = 40 };

/* Connects a client to <at> with MANY subscriptions, half of them in a queue group. */
static void subscribe_to_many(struct wire *wire, struct cluster *cluster, size_t at)
{
    char *text = malloc(MANY * SUB_BYTES);
    size_t len = 0;

    for (int i = 0; i < MANY; i++)
        len += (size_t)snprintf(text + len, SUB_BYTES, "SUB many.%d.x%d%s %d\r\n", i % 70, i,
                                i % 2 == 0 ? "" : " q", i + 1);
    cr_assert(wire_join(wire, cluster_port(cluster, at), join_line));
    wire_send(wire, text, len);
    wire_send_text(wire, "PING\r\n");
    cr_assert(wire_expect(wire, "PONG\r\n"));
    free(text);
}

/* Reads the next line. Answers PINGs. */
static void take_line(struct wire *wire, char *line, size_t size)
{
    char *end;

    while (wire_skip(wire))
        continue;
    while (wire->len == 0 || (end = memchr(wire->data, '\n', wire->len)) == NULL) {
        cr_assert_eq(wire_more(wire, now_ms() + MIXED_TIMEOUT_MS), WIRE_OPEN);
        while (wire_skip(wire))
            continue;
    }
    snprintf(line, size, "%.*s", (int)(end - wire->data), wire->data);
    wire_take(wire, (size_t)(end + 1 - wire->data));
}

/* Publishes to each subject marked in <asks>. Afterwards only those without subscribers are marked. Returns their
 * number. */
static int publish_to_marked(struct wire *publisher, bool asks[MANY])
{
    char line[128];
    int refused = 0;

    for (int i = 0; i < MANY; i++) {
        if (!asks[i])
            continue;
        asks[i] = false;
        snprintf(line, sizeof line, "PUB many.%d.x%d refusal.%d 0\r\n\r\n", i % 70, i, i);
        wire_send_text(publisher, line);
    }
    wire_send_text(publisher, "PING\r\n"); /* 503s arrive before the PONG */
    for (take_line(publisher, line, sizeof line); strcmp(line, "PONG\r") != 0;
         take_line(publisher, line, sizeof line)) {
        unsigned at;
        if (sscanf(line, "HMSG refusal.%u ", &at) != 1)
            continue; /* the other lines of the 503 */
        cr_assert(at < MANY && !asks[at]);
        asks[at] = true;
        refused++;
    }
    return refused;
}

static void expect_each_once(struct wire *wire)
{
    static bool seen[MANY];
    char line[128], wanted[128];

    memset(seen, 0, sizeof seen);
    for (int i = 0; i < MANY; i++) {
        unsigned at;
        take_line(wire, line, sizeof line);
        cr_assert(sscanf(line, "MSG many.%*u.x%u ", &at) == 1 && at < MANY && !seen[at], "%s",
                  line);
        snprintf(wanted, sizeof wanted, "MSG many.%u.x%u %u refusal.%u 0\r", at % 70, at, at + 1,
                 at);
        cr_assert_str_eq(line, wanted);
        seen[at] = true;
        take_line(wire, line, sizeof line);
        cr_assert_str_eq(line, "\r");
    }
    wire_send_text(wire, "PING\r\n");
    cr_assert(wire_expect(wire, "PONG\r\n"));
}

static void join_with_many_subscriptions(const char *kinds)
{
    static bool asks[MANY];
    struct cluster_place places[2];
    struct wire subscriber, publisher;

    mixed_kinds(kinds, places);
    places[0].routes = CLUSTER_NONE;
    struct cluster *cluster = mixed_plan(places, 2);
    cluster_start(cluster, 0);
    subscribe_to_many(&subscriber, cluster, 0);
    cluster_start(cluster, 1);
    cr_assert(wire_join(&publisher, cluster_port(cluster, 1),
                        "CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true}\r\n"));
    wire_send_text(&publisher, "SUB refusal.* 1\r\n");
    memset(asks, true, sizeof asks);
    for (int64_t end = now_ms() + MIXED_TIMEOUT_MS; publish_to_marked(&publisher, asks) > 0;)
        cr_assert_lt(now_ms(), end, "some subscriptions are not known yet");
    expect_each_once(&subscriber);
    wire_close(&subscriber);
    natsConnection *client = mixed_client(1);
    mixed_request_until_no_responders(client, "many.0.x0");
    mixed_request_until_no_responders(client, "many.59.x9999");
    wire_close(&publisher);
    mixed_end();
}

Test(interest, joining_server_learns_ten_thousand_subscriptions)
{
    join_with_many_subscriptions("natter nats");
    join_with_many_subscriptions("nats natter");
}

static void join_with_subscriptions_on_two_servers(const char *kinds)
{
    struct cluster_place places[3];

    mixed_kinds(kinds, places);
    struct cluster *cluster = mixed_plan(places, 3);
    cluster_start(cluster, 0);
    cluster_start(cluster, 1);
    natsConnection *subscribers[] = {mixed_client(0), mixed_client(1)};
    natsSubscription *plain[2], *group[4];
    for (size_t i = 0; i < 2; i++) {
        plain[i] = mixed_subscribe(subscribers[i], "early.>");
        for (size_t j = 0; j < 2; j++)
            group[2 * i + j] = mixed_subscribe_queue(subscribers[i], "early.*", "birds");
    }
    cluster_start(cluster, 2);
    cr_assert(cluster_meshed(cluster));
    natsConnection *publisher = mixed_client(2);
    for (size_t i = 0; i < 2; i++)
        mixed_settle(subscribers[i], publisher);
    for (uint32_t i = 0; i < ROUND; i++)
        mixed_publish_number(publisher, "early.news", 0, i);
    OK(natsConnection_Flush(publisher));
    for (size_t i = 0; i < 2; i++)
        mixed_wait_for_pending(&plain[i], 1, ROUND);
    mixed_wait_for_pending(group, 4, ROUND);
    for (size_t i = 0; i < 4; i++)
        cr_assert_gt(mixed_pending(group[i]), 0);
    mixed_end();
}

Test(interest, joining_server_learns_interest_of_all_servers)
{
    join_with_subscriptions_on_two_servers("natter nats natter");
    join_with_subscriptions_on_two_servers("nats natter nats");
}

static void restart_killed_server(const char *kinds)
{
    struct cluster *cluster = mixed_begin_kinds(kinds);
    natsConnection *gone = mixed_client(1), *client = mixed_client(0);

    mixed_responder(gone, "residue", NULL);
    mixed_responder(gone, "residue", "group");
    mixed_settle(gone, client);
    mixed_request_until_answered(client, "residue");
    cluster_kill(cluster, 1);
    mixed_disconnect(gone);
    cluster_start(cluster, 1);
    cr_assert(cluster_meshed(cluster));
    expect_no_responders(client, "residue");
    natsConnection *back = mixed_client(1);
    natsSubscription *sub = mixed_subscribe(back, "residue");
    mixed_settle(back, client);
    mixed_expect_nothing_from(sub, client, "residue");
    mixed_end();
}

Test(interest, restarted_server_has_no_old_interest)
{
    restart_killed_server("natter nats");
    restart_killed_server("nats natter");
}

/* --- route permissions --- */

static void expect_route_permissions(size_t inside, size_t outside)
{
    natsConnection *in = mixed_client(inside), *out = mixed_client(outside);
    natsSubscription *here = mixed_subscribe(in, "*.*"), *there = mixed_subscribe(out, "*.*");

    mixed_settle(in, out);
    mixed_settle(out, in);
    OK(natsConnection_PublishString(out, "export.1", "stays there"));
    OK(natsConnection_PublishString(out, "import.1", "comes"));
    mixed_expect(here, "import.1 comes");
    mixed_expect(there, "export.1 stays there");
    mixed_expect(there, "import.1 comes");
    OK(natsConnection_PublishString(in, "import.2", "stays here"));
    OK(natsConnection_PublishString(in, "export.2", "goes"));
    mixed_expect(here, "import.2 stays here");
    mixed_expect(here, "export.2 goes");
    mixed_expect(there, "export.2 goes");
}

Test(interest, route_permissions_limit_imports_and_exports)
{
    struct cluster_place places[MIXED_PLACES_MAX];
    size_t count = mixed_kinds("natter nats", places);

    if (node_is_reference())
        return; /* it checks permissions differently for wildcards */
    places[0].cluster_lines =
        "permissions { import { deny: [\"export.>\"] }, export { deny: [\"import.>\"] } }";
    mixed_begin(places, count);
    expect_route_permissions(0, 1);
    mixed_end();
}
