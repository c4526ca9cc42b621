/* Each scenario runs again and again. The first allocation fails, then the second, and so on: once only that one, once
 * all that follow, too. Nothing may crash or leak, and the fixture checks every invariant after each step. Clients that
 * are still connected work as before once there is memory again.
 *
 * In a cluster, a route that misses a line is closed. So nodes that are still connected know this node's interest
 * exactly, and their own interest is correct here. The cluster recovers once there is memory again. */
#include "tests/unit/support/out_of_memory.h"

#include "node/broker/cluster/membership.h"
#include "node/broker/session/turn.h"
#include "node/monitor/system_account/system_account.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#define CLIENTS_MAX 8
#define NODES_MAX 4
#define LINES_MAX 64
#define LINE_SIZE 160

/* Another node, and what it knows of our interest. */
struct node {
    struct fake_route *fake_route;
    char known[LINES_MAX][LINE_SIZE]; /* "$G foo q 2" */
    unsigned known_count;
};

static struct client *clients[CLIENTS_MAX];
static struct node nodes[NODES_MAX];

static bool has_cluster;
static const char *configuration; /* NULL: none */

/* Long texts, made while there is memory. */
static char large_publish[40000];
static char large_message[40000];
static char many_publishes[8000];

static void prepare(void)
{
    char payload[30001];
    size_t len = 0;

    memset(payload, 'x', 30000);
    payload[30000] = '\0';
    snprintf(large_publish, sizeof large_publish, "PUB foo.bar 30000\r\n%s\r\n", payload);
    snprintf(large_message, sizeof large_message, "RMSG $G in.1 | q 30000\r\n%s\r\n", payload);
    for (size_t i = 0; i < 100; i++)
        len += (size_t)snprintf(many_publishes + len, sizeof many_publishes - len,
                                "PUB foo.bar 1\r\nx\r\nPUB foo.bar re 1\r\nx\r\n");
}

static void prepare_cluster(void)
{
    prepare();
    has_cluster = true;
}

TestSuite(out_of_memory, .init = prepare, .timeout = 300);
TestSuite(out_of_memory_routes, .init = prepare_cluster, .timeout = 300);

/* --- clients ---------------------------------------------------------------------------------- */

static void connect_client(unsigned client, unsigned shard)
{
    clients[client] = join_saying(shard, "{\"verbose\":false,\"headers\":true,\"name\":\"n\","
                                         "\"no_responders\":true,\"protocol\":1}");
}

static void disconnect_client(unsigned client)
{
    if (clients[client] != NULL)
        leave(clients[client]);
    clients[client] = NULL;
}

/* Sends this if the client could connect and is still connected. */
static void client_sends(unsigned client, const char *text)
{
    if (clients[client] != NULL)
        say(clients[client], text);
}

static void client_reads_all(unsigned client)
{
    if (clients[client] != NULL)
        take(clients[client], SIZE_MAX);
}

static void move_client(unsigned client, unsigned to)
{
    if (clients[client] != NULL)
        peer_move(&clients[client]->peer, fixture.shards[to]);
    fixture_check();
}

static void join_account(unsigned client, const char *name)
{
    struct account *account = broker_account(&fixture.broker, bytes_of_str(name));

    if (clients[client] != NULL && account != NULL)
        client_join(clients[client], account);
}

/* --- nodes ------------------------------------------------------------------------------------ */

static bool is_open(unsigned which)
{
    struct fake_route *n = nodes[which].fake_route;

    return n != NULL && n->route != NULL && !fake_route_is_cut(n);
}

static void send_greeting(unsigned which)
{
    if (is_open(which) && nodes[which].fake_route->has_dialled)
        fake_route_say(nodes[which].fake_route, connect_of(nodes[which].fake_route));
    if (is_open(which))
        fake_route_say(nodes[which].fake_route, info_of(nodes[which].fake_route));
}

static void node_dials_in(unsigned which, const char *name)
{
    nodes[which] = (struct node){.fake_route = fake_route_connects(name)};
    send_greeting(which);
}

static void node_accepts_dial(unsigned which, const char *name)
{
    if (asked_to_dial()[0] == '\0')
        return;
    nodes[which] = (struct node){.fake_route = fake_route_is_reached(name)};
    send_greeting(which);
}

static void node_sends(unsigned which, const char *text)
{
    if (is_open(which))
        fake_route_say(nodes[which].fake_route, text);
}

static void node_disconnects(unsigned which)
{
    if (nodes[which].fake_route != NULL && nodes[which].fake_route->route != NULL)
        fake_route_leaves(nodes[which].fake_route);
    nodes[which].fake_route = NULL;
}

/* --- known interest --------------------------------------------------------------------------- */

/* "$G foo q 2" is about the same interest as "$G foo q 3" and "$G foo q". */
static size_t key_len(const char *line)
{
    unsigned words = 1;
    size_t len = 0;

    for (; line[len] != '\0' && line[len] != '\r'; len++) {
        if (line[len] == ' ' && ++words == 4)
            break;
    }
    return len;
}

static void forget_line(struct node *node, const char *line)
{
    for (unsigned i = 0; i < node->known_count; i++) {
        if (key_len(node->known[i]) == key_len(line) &&
            memcmp(node->known[i], line, key_len(line)) == 0) {
            memcpy(node->known[i], node->known[--node->known_count], LINE_SIZE);
            return;
        }
    }
}

/* Applies all RS+ and RS- lines that it has received. */
static void read_interest(unsigned which)
{
    struct node *node = &nodes[which];
    const char *text = fake_route_heard(node->fake_route);

    for (const char *at = text; at != NULL && *at != '\0';) {
        bool is_more = strncmp(at, "RS+ ", 4) == 0;

        if (is_more || strncmp(at, "RS- ", 4) == 0)
            forget_line(node, at + 4);
        if (is_more) {
            cr_assert_lt(node->known_count, LINES_MAX);
            snprintf(node->known[node->known_count++], LINE_SIZE, "%.*s",
                     (int)strcspn(at + 4, "\r"), at + 4);
        }
        at = strchr(at, '\n');
        at = at == NULL ? NULL : at + 1;
    }
}

/* Returns how many there are. */
static unsigned expect_account_is_known(struct node *node, const struct account *account)
{
    unsigned due = 0;
    struct interest_change interest_change;

    /* A walk that nothing interrupts need not be listed. */
    for (struct local_interest_walk walk = {.entry = account->local_interest.newest};
         local_interest_next(&walk, &interest_change); due++) {
        char line[LINE_SIZE];
        bool is_known = false;

        snprintf(line, sizeof line, "%s %.*s%s%.*s", account->name,
                 BYTES_ARG(interest_change.pattern), interest_change.queue.len > 0 ? " " : "",
                 BYTES_ARG(interest_change.queue));
        if (interest_change.queue.len > 0)
            snprintf(line + strlen(line), sizeof line - strlen(line), " %u",
                     interest_change.weight);
        for (unsigned i = 0; i < node->known_count; i++)
            is_known = is_known || strcmp(node->known[i], line) == 0;
        cr_expect(is_known, "it was never announced: %s", line);
    }
    return due;
}

static void expect_interest_is_known(unsigned which)
{
    struct node *node = &nodes[which];
    unsigned due = 0;

    read_interest(which);
    for (struct account *a = fixture.broker.accounts.first; a != NULL; a = accounts_next(a))
        due += expect_account_is_known(node, a);
    cr_expect_eq(node->known_count, due, "it knows %u entries instead of %u", node->known_count,
                 due);
}

/* --- scenarios with clients ------------------------------------------------------------------- */

static void subscribe_and_publish(void)
{
    connect_client(0, 0);
    connect_client(1, 0);
    client_sends(0, "SUB foo.bar 1\r\nSUB foo.* 2\r\nSUB > 3\r\nSUB foo.bar workers 4\r\nPING\r\n");
    client_sends(1, "SUB foo.bar 1\r\nSUB in.* 9\r\nSUB a.b.c.* deep 10\r\n");
    client_sends(1, "PUB foo.bar 2\r\nhi\r\nPUB  foo.bar in.1 02\r\nhi\r\n");
    client_sends(1, "PUB nobody in.1 2\r\nhi\r\nHPUB foo.bar 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
    client_sends(0, "UNSUB 2\r\nUNSUB 3 2\r\nUNSUB 4\r\n");
    client_sends(1, many_publishes);
    client_sends(1, large_publish);
    client_reads_all(0);
    client_reads_all(1);
    client_sends(0, "CONNECT {\"headers\":false,\"no_responders\":false,\"name\":\"other\"}\r\n");
    client_sends(1, "HPUB foo.bar 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
    disconnect_client(0);
    client_sends(1, "PUB foo.bar 2\r\nhi\r\nUNSUB 1\r\n");
}

static void leave_with_same_subscriptions(void)
{
    for (unsigned i = 0; i < 4; i++) {
        connect_client(i, 0);
        client_sends(i, "SUB same 1\r\nSUB same.* 2\r\nSUB same 3\r\n");
    }
    for (unsigned i = 0; i < 4; i++) {
        client_sends(i, "UNSUB 1\r\n");
        client_sends(3, "PUB same 0\r\n\r\nPUB same.x 0\r\n\r\n");
        disconnect_client(i);
    }
}

static void publish_across_shards(void)
{
    connect_client(0, 0);
    connect_client(1, 1);
    connect_client(2, 1);
    client_sends(1, "SUB foo.bar 1\r\nSUB foo.> workers 2\r\n");
    client_sends(2, "SUB foo.* workers 2\r\nSUB * others 3\r\n");
    client_sends(0, "SUB foo.bar workers 2\r\n");
    client_sends(0, many_publishes);
    client_sends(0, large_publish);
    fixture.rings[0][1].is_full = true;
    client_sends(0, many_publishes);
    client_sends(0, large_publish);
    fixture.rings[0][1].is_full = false;
    fixture_carry();
    client_sends(2, large_publish);
    disconnect_client(1);
    client_sends(0, many_publishes);
}

static void move_clients(void)
{
    connect_client(0, 0);
    connect_client(1, 1);
    client_sends(0, "SUB foo.bar 1\r\nPUB foo.bar 2\r\nhi\r\nPUB foo.bar 5\r\nhe");
    move_client(0, 1);
    client_sends(1, "SUB foo.bar 1\r\nPUB foo.bar 2\r\nhi\r\n");
    move_client(1, 0);
    client_sends(1, large_publish);
    move_client(0, 0);
    client_sends(0, "llo\r\n");
    move_client(1, 1);
}

static void wait_for_socket(void)
{
    connect_client(0, 0);
    client_sends(0, "SUB foo.bar 1\r\n");
    for (int i = 0; i < 5; i++) {
        client_sends(0, "PUB foo.bar 2\r\nhi\r\n");
        client_sends(0, large_publish);
        if (clients[0] != NULL)
            take(clients[0], 7);
    }
    pass(200);
}

static void wait_and_replay(void)
{
    connect_client(0, 0);
    connect_client(1, 1);
    client_sends(0, "PUB p.a 1\r\n1\r\nPUB p.b 1\r\n2\r\nPUB p.c 1\r\n3\r\n");
    client_sends(1, "SUB *.* 1\r\nSUB in 2\r\nPUB $SYS.REQ.LAST_VALUE in 3\r\np.*\r\n");
    if (clients[1] != NULL)
        take(clients[1], 7);
    client_sends(0, "PUB p.a 1\r\n4\r\nPUB p.b 1\r\n5\r\nPUB p.a 9\r\n123456789\r\n");
    client_sends(0, "PUB l.a 1\r\n6\r\nPUB l.a 1\r\n7\r\n");
    client_reads_all(1);
    client_sends(0, "PUB p.a 1\r\n8\r\nPUB p.c 1\r\n9\r\n");
    client_sends(0, "PUB k 1\r\n1\r\nPUB h 1\r\n2\r\nSUB $SYS.CATCH_UP.x 0\r\nSUB * 1\r\nPING\r\n");
    client_sends(1, "PUB k 1\r\n3\r\nHPUB k 12 13\r\nNATS/1.0\r\n\r\n4\r\n");
    client_reads_all(0);
    client_sends(0, text_of("PUB p.b 5000\r\n%s\r\n", large('x', 5000)));
    move_client(1, 0);
    pass(1.5);
    client_sends(0, "PUB p.a 1\r\n0\r\n");
    client_sends(1, "UNSUB 1\r\nUNSUB 2\r\n");
}

/* --- scenarios with other nodes --------------------------------------------------------------- */

static void register_and_publish(void)
{
    connect_client(0, 0);
    client_sends(0, "SUB in.1 1\r\nSUB in.* q 2\r\nSUB other 3\r\n");
    node_dials_in(0, "b");
    node_sends(0, "RS+ $G foo.bar\r\nRS+ $G foo.* q 2\r\nRS+ $G a.b.c\r\n");
    node_dials_in(1, "z");
    node_sends(1, "RS+ $G foo.bar q 1\r\nRS+ $G foo.bar p 1\r\n");
    client_sends(0, "PUB foo.bar in.1 2\r\nhi\r\nHPUB foo.bar 12 14\r\nNATS/1.0\r\n\r\nhi\r\n");
    client_sends(0, many_publishes);
    client_sends(0, large_publish);
    node_sends(0, "RMSG $G in.1 | q 2\r\nhi\r\nRMSG $G  in.1 re 02\r\nhi\r\n");
    node_sends(1, large_message);
    client_sends(
        0, "UNSUB 3\r\nSUB in.* q 4\r\nSUB new.one 5\r\nUNSUB 1\r\nPUB foo.bar new.one 0\r\n\r\n");
    node_sends(0, "RS+ $G foo.* q 5\r\nRS- $G foo.bar\r\nPING\r\n");
    client_sends(0, many_publishes);
    node_disconnects(1);
    client_sends(0, large_publish);
}

static void publish_to_nodes_across_shards(void)
{
    connect_client(0, 0);
    connect_client(1, 1);
    client_sends(1, "SUB in.1 1\r\nSUB in.* q 2\r\n");
    node_dials_in(0, "b");
    node_sends(0, "RS+ $G foo.bar\r\nRS+ $G foo.* q 2\r\n");
    node_dials_in(1, "c");
    node_sends(1, "RS+ $G foo.bar q 3\r\n");
    client_sends(1, "SUB new.one 3\r\nPUB foo.bar new.one 2\r\nhi\r\n");
    client_sends(1, many_publishes);
    client_sends(1, large_publish);
    node_sends(0, large_message);
    node_sends(1, "RMSG $G in.1 | q 2\r\nhi\r\n");
    fixture.rings[1][0].is_full = true;
    client_sends(1, many_publishes);
    client_sends(1, "SUB last.one 4\r\nUNSUB 1\r\n");
    fixture.rings[1][0].is_full = false;
    fixture_carry();
    client_sends(1, "SUB very.last.one 5\r\n"); /* a last change, so that the routes are updated */
    disconnect_client(0);
}

static void dial_and_gossip(void)
{
    connect_client(0, 0);
    client_sends(0, "SUB foo 1\r\n");
    node_accepts_dial(0, "b");
    node_sends(0, gossip_about("c"));
    pass(0.3);
    node_accepts_dial(1, "c");
    node_dials_in(2, "d");
    node_sends(
        2,
        "INFO {\"server_id\":\"id-d\",\"port\":6222,\"ldm\":true,\"connect_urls\":[\"d:1\"]}\r\n");
    node_dials_in(3, "b"); /* a duplicate */
    membership_begin_lame_duck(&test_cluster);
    node_disconnects(0);
    pass(6);
}

static void send_system_requests(void)
{
    fixture.broker.global.max_connections = 5;
    fixture.broker.global.max_leafnodes = 0;
    turn_set_options(fixture.shards[0], &fixture.options);
    connect_client(0, 0);
    client_sends(0, "SUB foo 1\r\n"
                    "PUB $SYS.REQ.USER.INFO foo 0\r\n\r\n"
                    "PUB $SYS.REQ.ACCOUNT.PING.STATZ foo 0\r\n\r\n");
    node_dials_in(0, "b");
    node_sends(0, "RS+ $SYS $SYS.SERVER.*.STATSZ\r\nRS+ $SYS $SYS.SERVER.> q 2\r\nRS+ $SYS in.x\r\n"
                  "RMSG $SYS $SYS.REQ.SERVER.PING in.x 2\r\n{}\r\n"
                  "RS+ $SYS $SYS.ACCOUNT.>\r\n"
                  "RMSG $SYS $SYS.REQ.ACCOUNT.$G.CONNS in.x 0\r\n\r\n"
                  "RMSG $SYS $SYS.SERVER.ACCOUNT.$G.CONNS 45\r\n"
                  "{\"server\":{\"id\":\"id-b\"},\"acc\":\"$G\",\"conns\":3}\r\n");
    connect_client(1, 0);
    disconnect_client(1);
    node_dials_in(1, "c");
    node_sends(1, "RS+ $SYS $SYS.SERVER.*.STATSZ\r\n"
                  "RMSG $SYS $SYS.REQ.SERVER.id-m.DRAIN in.x 0\r\n\r\n");
    pass(1);
    node_sends(0, "RMSG $SYS $SYS.REQ.SERVER.id-m.UNDRAIN in.x 0\r\n\r\nRS- $SYS in.x\r\n");
    client_sends(0, "PUB foo 2\r\nhi\r\n");
    node_disconnects(1);
    pass(6);
    system_account_say(fixture.shards[0], ".SHUTDOWN");
}

/* Interest of the same turn is sent to the existing routes before a new one is registered. */
static void register_while_interest_changes(void)
{
    static const char *const names[] = {"b", "c", "d"};
    struct bytes interest_change = bytes_of_str("SUB late.one 9\r\nSUB late.two 10\r\nUNSUB 9\r\n");

    connect_client(0, 0);
    for (unsigned i = 0; i < 3; i++) {
        nodes[i] = (struct node){.fake_route = fake_route_connects(names[i])};
        if (is_open(i))
            fake_route_say(nodes[i].fake_route, connect_of(nodes[i].fake_route));
        if (clients[0] != NULL)
            turn_input(&clients[0]->peer, interest_change, NULL, fixture.now_ns);
        if (is_open(i))
            fake_route_say(nodes[i].fake_route, info_of(nodes[i].fake_route));
    }
    pass(6); /* long enough for random gossip */
}

/* The first change waits as a line, the others are noted: see pending_interest.h. */
static void change_interest_on_slow_routes(void)
{
    test_cluster.interest_lines_max = 1;
    connect_client(0, 0);
    client_sends(0, "SUB in.1 1\r\nSUB in.* q 2\r\n");
    node_dials_in(0, "b");
    node_dials_in(1, "c");
    node_sends(0, "RS+ $G foo.bar\r\n");
    node_sends(1, "RS+ $G foo.bar\r\n");
    for (size_t sent = 0; sent < LINK_READY_BYTES; sent += 30000)
        client_sends(0, large_publish);
    client_sends(0, "SUB early.one 7\r\n");
    client_sends(0, "SUB new.one 3\r\nSUB in.* q 4\r\nUNSUB 1\r\n");
    client_sends(0, "PUB foo.bar new.one 2\r\nhi\r\nUNSUB 3\r\nSUB last.one 5\r\n");
    node_sends(1, "INFO {\"server_id\":\"id-c\",\"export\":{\"deny\":[\"x\"]}}\r\n");
    client_sends(0, "UNSUB 5\r\nSUB very.last.one 6\r\n");
}

static void use_accounts(void)
{
    connect_client(0, 0);
    join_account(0, "shop");
    connect_client(1, 1);
    join_account(1, "$SYS");
    client_sends(0, "SUB in.1 1\r\nSUB in.* q 2\r\n");
    client_sends(1, "SUB > 1\r\n");
    node_dials_in(0, "b");
    node_sends(0,
               "RS+ shop foo.bar\r\nRS+ mill foo.bar\r\nRS+ mill foo q 2\r\nRS+ $SYS $SYS.>\r\n");
    client_sends(0, "SUB new.one 3\r\nPUB foo.bar new.one 2\r\nhi\r\n");
    node_sends(0, "RMSG shop in.1 | q 2\r\nhi\r\nRMSG $SYS $SYS.SERVER.id-b.STATSZ 2\r\n{}\r\n"
                  "RMSG none foo 2\r\nhi\r\nRS- mill foo q\r\n");
    pass(1);
    fixture_carry();
    connect_client(2, 0);
    join_account(2, "mill");
    client_sends(2, "SUB foo 1\r\nPUB foo.bar 2\r\nhi\r\n");
    disconnect_client(0);
}

/* --- running them ----------------------------------------------------------------------------- */

/* Asserts that two new clients on any shards reach each other. */
static void expect_node_works(void)
{
    struct client *a = join(0);
    struct client *b = join(fixture.shard_count - 1);

    say(b, "SUB after.all 1\r\nSUB after.all g 2\r\n");
    say(a, "PUB after.all 2\r\nhi\r\n");
    cr_expect_eq(count_of(heard(b), "MSG after.all "), 2);
}

/* Asserts that clients that are still connected receive what they have subscribed to. */
static void expect_remaining_clients_work(void)
{
    for (unsigned i = 0; i < CLIENTS_MAX; i++) {
        if (clients[i] == NULL || peer_is_closing(&clients[i]->peer))
            continue;
        take(clients[i], SIZE_MAX);
        say(clients[i], "SUB still.here 77\r\nPUB still.here 0\r\n\r\nUNSUB 77\r\n");
        if (!peer_is_closing(&clients[i]->peer))
            cr_expect_neq(count_of(heard(clients[i]), "MSG still.here 77 0\r\n\r\n"), 0);
    }
}

static void expect_remaining_nodes_work(void)
{
    struct client *a = join(0);

    for (unsigned i = 0; i < NODES_MAX; i++) {
        if (!is_open(i) || !nodes[i].fake_route->route->link.is_registered)
            continue;
        expect_interest_is_known(i);
        fake_route_say(nodes[i].fake_route, "RS+ $G still.here\r\n");
        say(a, "PUB still.here 2\r\nhi\r\n");
        cr_expect_eq(count_of(fake_route_heard(nodes[i].fake_route), "RMSG $G still.here 2\r\n"),
                     1);
        fake_route_leaves(nodes[i].fake_route);
        nodes[i].fake_route = NULL;
    }
    leave(a);
}

static void expect_the_seed_is_dialled(void)
{
    for (int i = 0; i < 30 && count_of(asked_to_dial(), "10.0.0.2:6222") == 0; i++)
        pass(1);
    cr_expect_eq(count_of(asked_to_dial(), "10.0.0.2:6222"), 1);
}

/* Asserts that lost nodes reconnect, receive this node's interest, and get their messages. */
static void expect_cluster_works(void)
{
    struct client *a = join(fixture.shard_count - 1);
    struct fake_route *y = fake_route_connects("y");

    say(a, "SUB after.all 1\r\n");
    fake_route_introduces_itself(y);
    cr_expect_eq(count_of(fake_route_heard(y), "RS+ $G after.all\r\n"), 1);
    fake_route_say(y, "RS+ $G there\r\nRMSG $G after.all 2\r\nhi\r\n");
    fake_route_heard(y);
    say(a, "PUB there 2\r\nho\r\n");
    cr_expect_eq(count_of(heard(a), "MSG after.all 1 2\r\nhi\r\n"), 1);
    cr_expect_str_eq(fake_route_heard(y), "RMSG $G there 2\r\nho\r\n");
    if (count_of(asked_to_dial(), ":") == 0)
        expect_the_seed_is_dialled();
}

/* The node has one seed. */
static bool open_cluster(void)
{
    cluster_options(&fixture.options);
    name_seed("10.0.0.2", 6222);
    return cluster_begin();
}

typedef void scenario_fn(void);

/* False if the scenario has fewer than <nth> allocations. */
static bool run_scenario(scenario_fn *scenario, unsigned shards, uint32_t nth, bool for_good)
{
    bool has_failed;

    memset(clients, 0, sizeof clients);
    memset(nodes, 0, sizeof nodes);
    fixture_open(shards);
    cr_assert(!has_cluster || open_cluster());
    if (configuration != NULL)
        configure(configuration);
    out_of_memory_begin(nth, for_good);
    scenario();
    has_failed = out_of_memory_end();
    fixture_carry();
    expect_remaining_nodes_work();
    expect_remaining_clients_work();
    if (has_cluster)
        expect_cluster_works();
    else
        expect_node_works();
    fixture_close();
    return has_failed;
}

static void fail_each_allocation(scenario_fn *scenario, unsigned shards)
{
    uint32_t nth = 1;

    while (run_scenario(scenario, shards, nth, false)) {
        cr_assert(run_scenario(scenario, shards, nth, true));
        nth++;
    }
    cr_expect_gt(nth, 10, "something was allocated");
}

Test(out_of_memory, while_subscribing_and_publishing)
{
    fail_each_allocation(subscribe_and_publish, 1);
}

Test(out_of_memory, while_clients_with_the_same_subscriptions_leave)
{
    fail_each_allocation(leave_with_same_subscriptions, 1);
}

Test(out_of_memory, while_publishing_across_shards)
{
    fail_each_allocation(publish_across_shards, 2);
}

Test(out_of_memory, while_moving_clients_between_shards)
{
    fail_each_allocation(move_clients, 2);
}

Test(out_of_memory, while_output_waits_for_a_socket)
{
    fail_each_allocation(wait_for_socket, 1);
}

Test(out_of_memory, while_messages_wait_at_subscriptions)
{
    configuration =
        "last_value: [ \"p.*\", { subject: k, history: 2 }, { subject: h, presence: true } ]\n"
        "slow_subscribers: [ { subject: \"l.*\", drop: oldest },"
        "{ subject: \"p.*\", keep: latest, every: 1s } ]";
    fail_each_allocation(wait_and_replay, 2);
}

/* If fixture_try_open() fails, there is nothing to close. */
Test(out_of_memory, while_opening_the_node)
{
    bool has_failed = true;

    for (uint32_t nth = 1; has_failed; nth++) {
        bool is_open;

        out_of_memory_begin(nth, false);
        is_open = fixture_try_open(3);
        has_failed = out_of_memory_end();
        cr_expect_eq(is_open, !has_failed);
        if (is_open)
            fixture_close();
    }
}

/* Removing subscriptions must not need memory, so that clients can always be closed. */
Test(out_of_memory, closing_clients_needs_no_memory)
{
    fixture_open(2);
    for (unsigned i = 0; i < 6; i++) {
        connect_client(i, i % 2);
        client_sends(i, "SUB same 1\r\nSUB same.* 2\r\nSUB same.> g 3\r\nSUB other.a.b 4\r\n");
        client_sends(i, large_publish);
    }
    out_of_memory_begin(1, true);
    for (unsigned i = 0; i < 6; i++)
        disconnect_client(i);
    out_of_memory_end();
    cr_expect_eq(fixture.broker.global.interest.entry_count, 0);
    fixture_close();
}

Test(out_of_memory_routes, while_registering_and_publishing)
{
    fail_each_allocation(register_and_publish, 1);
}

Test(out_of_memory_routes, while_publishing_across_shards)
{
    fail_each_allocation(publish_to_nodes_across_shards, 2);
}

Test(out_of_memory_routes, while_dialling_and_gossiping)
{
    fail_each_allocation(dial_and_gossip, 1);
}

Test(out_of_memory_routes, while_registering_and_announcing_interest)
{
    fail_each_allocation(register_while_interest_changes, 1);
}

Test(out_of_memory_routes, while_answering_system_requests)
{
    fail_each_allocation(send_system_requests, 1);
}

Test(out_of_memory_routes, while_changing_interest_on_slow_routes)
{
    fail_each_allocation(change_interest_on_slow_routes, 1);
}

Test(out_of_memory_routes, while_using_many_accounts)
{
    fail_each_allocation(use_accounts, 2);
}

/* If cluster_begin() fails, it leaves nothing behind. Otherwise the node dials its seed. */
Test(out_of_memory_routes, while_starting_the_cluster)
{
    bool has_failed = true;

    for (uint32_t nth = 1; has_failed; nth++) {
        bool has_begun;

        fixture_open(1);
        out_of_memory_begin(nth, false);
        has_begun = open_cluster();
        has_failed = out_of_memory_end();
        if (has_begun)
            expect_the_seed_is_dialled();
        fixture_close();
    }
}

/* Removing interest must not need memory, so that a closed route leaves none. */
Test(out_of_memory_routes, closing_routes_needs_no_memory)
{
    fixture_open(2);
    cr_assert(open_cluster());
    node_dials_in(0, "b");
    for (int i = 0; i < 100; i++)
        fake_route_sayf(nodes[0].fake_route, "RS+ $G s%d.x\r\nRS+ $G s%d.* q 3\r\n", i, i);
    out_of_memory_begin(1, true);
    node_disconnects(0);
    out_of_memory_end();
    cr_expect_eq(fixture.broker.global.interest.entry_count, 0);
    fixture_close();
}
