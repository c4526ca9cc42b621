#include "node/broker/cluster/cluster.h"
#include "node/broker/cluster/cluster_name.h"
#include "node/broker/cluster/dial_targets.h"
#include "node/broker/cluster/gossip.h"
#include "node/broker/session/turn.h"

#include "tests/unit/broker/fake_route.h"

#include <criterion/criterion.h>

/* Lookup daemons in a cluster: they receive INFO and interest, but no messages. The configured
 * one, "l", is at 10.0.0.12. */

/* INFO of a daemon that advertises no address. The last value of a repeated key counts. */
#define LOOKUPD ",\"lookupd\":true,\"connect_urls\":[]"

static void with_a_daemon(void)
{
    fixture_open(1);
    cluster_options(&fixture.options);
    name_lookupd("10.0.0.12", 6222);
    cluster_begin();
}

static void with_generated_name(void)
{
    fixture_open(1);
    cluster_options(&fixture.options);
    fixture.options.cluster_name = (char *)(uintptr_t)"";
    name_lookupd("10.0.0.12", 6222);
    cluster_begin();
}

TestSuite(lookup_daemon, .init = with_a_daemon, .fini = fixture_close);
TestSuite(lookup_daemon_names, .init = with_generated_name, .fini = fixture_close);

static struct fake_route *introduce_as_daemon(struct fake_route *n)
{
    n->more = LOOKUPD;
    n->version = NATTER_VERSION;
    fake_route_introduces_itself(n);
    return n;
}

/* The daemon accepts the node's connection and discards all text received so far. */
static struct fake_route *daemon_answers(void)
{
    struct fake_route *l = introduce_as_daemon(fake_route_is_reached("l"));

    fake_route_heard(l);
    return l;
}

/* --- registering ------------------------------------------------------------------------------ */

Test(lookup_daemon, receives_info_and_all_interest)
{
    struct fake_route *l;
    const char *text;

    say(join(0), "SUB foo 1\r\nSUB bar q 2\r\n");
    l = fake_route_is_reached("l");
    text = fake_route_heard(l);
    cr_expect_eq(count_of(text, "CONNECT {"), 1);
    cr_expect_eq(count_of(text, "INFO {\"server_id\":\"id-m\""), 1);
    cr_expect_eq(count_of(text, "RS+"), 0);
    introduce_as_daemon(l);
    text = fake_route_heard(l);
    cr_expect(l->route->link.is_registered);
    cr_expect_eq(count_of(text, "RS+ $G foo\r\n"), 1);
    cr_expect_eq(count_of(text, "RS+ $G bar q 1\r\n"), 1);
    cr_expect_eq(count_of(text, "RS+ $SYS "), 4);
}

Test(lookup_daemon, learns_addresses_for_clients_even_with_no_advertise)
{
    struct fake_route *l;

    fixture.options.no_advertise = true;
    l = daemon_answers();
    fake_route_say(l, "RS+ $SYS $SYS.SERVER.*.STATSZ\r\n");
    pass(0.001);
    cr_expect_eq(count_of(fake_route_heard(l), "\"connect_urls\":[\"10.0.0.13:4222\"]"), 1);
}

Test(lookup_daemon, clients_learn_only_its_advertised_address)
{
    struct fake_route *l;
    struct client *a = join(0);

    fixture.options.no_advertise = true;
    l = fake_route_is_reached("l");
    l->more = LOOKUPD ",\"connect_urls\":[\"nodes:4222\"]";
    l->version = NATTER_VERSION;
    fake_route_introduces_itself(l);
    cr_expect_eq(count_of(heard(a), "\"connect_urls\":[\"nodes:4222\"]"), 1);
    l->more = LOOKUPD;
    fake_route_say(l, info_of(l));
    cr_expect_eq(fixture.broker.cluster_urls[PORT_NATS].count, 0);
    cr_expect_eq(count_of(heard(a), "connect_urls"), 0,
                 "the node does not advertise itself instead");
}

Test(lookup_daemon, clients_keep_its_address_with_no_advertise_until_another_daemon_answers)
{
    const struct client_urls *urls = &fixture.broker.cluster_urls[PORT_NATS];
    struct fake_route *l;

    fixture.options.no_advertise = true;
    l = fake_route_is_reached("l");
    l->more = LOOKUPD ",\"connect_urls\":[\"nodes:4222\"]";
    l->version = NATTER_VERSION;
    fake_route_introduces_itself(l);
    fake_route_leaves(l);
    pass(2);
    cr_assert_eq(urls->count, 1);
    cr_expect_str_eq(urls->items[0], "nodes:4222");
    daemon_answers();
    cr_expect_eq(urls->count, 0);
}

Test(lookup_daemon, clients_learn_its_advertised_address_when_it_is_ready)
{
    struct client *a = join(0);
    struct fake_route *l = fake_route_is_reached("l");

    l->more = LOOKUPD ",\"unready\":true,\"connect_urls\":[\"nodes:4222\"]";
    l->version = NATTER_VERSION;
    fake_route_introduces_itself(l);
    cr_expect_eq(count_of(heard(a), "nodes:4222"), 0);
    fake_route_say(
        l, "INFO {\"server_id\":\"id-l\",\"lookupd\":true,\"connect_urls\":[\"nodes:4222\"]}\r\n");
    cr_expect_eq(count_of(heard(a), "\"connect_urls\":[\"nodes:4222\"]"), 1);
}

Test(lookup_daemon, receives_each_change_of_interest)
{
    struct fake_route *l = daemon_answers();
    struct client *a = join(0);

    say(a, "SUB foo 1\r\n");
    cr_expect_str_eq(fake_route_heard(l), "RS+ $G foo\r\n");
    say(a, "UNSUB 1\r\n");
    cr_expect_str_eq(fake_route_heard(l), "RS- $G foo\r\n");
}

Test(lookup_daemon, gets_the_credentials_in_its_url)
{
    const char *text;

    dial_fails();
    fixture.options.lookupds.items[0].user = (char *)(uintptr_t)"u";
    fixture.options.lookupds.items[0].password = (char *)(uintptr_t)"p";
    turn_set_options(fixture.shards[0], &fixture.options);
    pass(1);
    cr_assert_str_eq(asked_to_dial(), "10.0.0.12:6222");
    text = fake_route_heard(fake_route_is_reached("l"));
    cr_expect_eq(count_of(text, "\"user\":\"u\",\"pass\":\"p\""), 1, "%s", text);
}

Test(lookup_daemon, is_not_counted_as_a_node)
{
    daemon_answers();
    cr_expect_eq(test_cluster.registered_count, 0);
    cr_expect_eq(test_cluster.lookupd_count, 1);
}

/* --- messages --------------------------------------------------------------------------------- */

Test(lookup_daemon, receives_no_messages_of_clients)
{
    struct fake_route *l = daemon_answers();
    struct client *a = join(0);

    fake_route_say(l, "RS+ $G foo\r\nRS+ $G > q 5\r\nRS- $G foo\r\nRS+ $G foo\r\n");
    say(a, "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(l), "");
    cr_expect_eq(fake_route_status(l), STATUS_OK);
}

Test(lookup_daemon, does_not_count_as_a_responder)
{
    struct fake_route *l = daemon_answers();
    struct client *a = join_saying(
        0, "{\"verbose\":false,\"headers\":true,\"no_responders\":true,\"protocol\":1}");

    fake_route_say(l, "RS+ $G foo\r\nRS+ $G foo q 1\r\n");
    say(a, "SUB in.x 1\r\n");
    heard(a);
    say(a, "PUB foo in.x 0\r\n\r\n");
    cr_expect_eq(count_of(heard(a), "NATS/1.0 503"), 1);
}

Test(lookup_daemon, receives_no_queue_messages)
{
    struct fake_route *l = daemon_answers();
    struct client *a = join(0);
    unsigned heard_count = 0;

    fake_route_say(l, "RS+ $G foo q 1000\r\n");
    say(a, "SUB foo q 1\r\n");
    for (int i = 0; i < 20; i++)
        say(a, "PUB foo 2\r\nhi\r\n");
    heard_count = count_of(heard(a), "MSG foo 1 2\r\n");
    cr_expect_eq(heard_count, 20);
}

Test(lookup_daemon, messages_from_it_are_not_delivered)
{
    struct fake_route *l = daemon_answers();
    struct client *a = join(0);

    say(a, "SUB > 1\r\n");
    fake_route_say(l, "RMSG $G foo 2\r\nhi\r\n");
    cr_expect_str_eq(heard(a), "");
}

Test(lookup_daemon, may_ask_micro_services_for_statistics)
{
    struct fake_route *l = daemon_answers();
    struct client *a = join(0);

    say(a, "SUB $SRV.STATS.adder.1 1\r\nSUB $SRV.PING.adder.1 2\r\n");
    fake_route_heard(l);
    fake_route_say(l, "RS+ $G _INBOX.id-l.lookupd.*\r\n"
                      "RMSG $G $SRV.STATS.adder.1 _INBOX.id-l.lookupd.7 0\r\n\r\n"
                      "RMSG $G $SRV.PING.adder.1 _INBOX.id-l.8 0\r\n\r\n");
    cr_expect_str_eq(heard(a), "MSG $SRV.STATS.adder.1 1 _INBOX.id-l.lookupd.7 0\r\n\r\n");
    say(a, "PUB _INBOX.id-l.lookupd.7 2\r\n{}\r\n");
    cr_expect_str_eq(fake_route_heard(l),
                     "RMSG $G $SYS.LOOKUPD.CLIENT _INBOX.id-l.lookupd.7 20\r\n"
                     "allowed 2 192.0.2.7 \r\nRMSG $G _INBOX.id-l.lookupd.7 2\r\n{}\r\n");
}

Test(lookup_daemon, cannot_subscribe_to_the_inboxes_of_others)
{
    struct fake_route *l = daemon_answers();
    struct client *a = join(0);

    fake_route_say(l, "RS+ $G _INBOX.>\r\nRS+ $G _INBOX.id-lx.7\r\nRS+ $G _INBOX.id-l.>\r\n");
    say(a, "PUB _INBOX.id-lx.7 2\r\n{}\r\nPUB _INBOX.id-l.7.8 2\r\n{}\r\n");
    cr_expect_str_eq(fake_route_heard(l), "");
}

#define INBOX "_INBOX.id-l.lookupd."
#define ASK_STATS "RMSG $G $SRV.STATS.adder.1 " INBOX "7 0\r\n\r\n"

Test(lookup_daemon, receives_all_answers_of_an_account_at_one_inbox)
{
    struct fake_route *l = daemon_answers();
    struct client *a = join(0);

    say(a, "SUB $SRV.INFO.adder.1 1\r\n");
    fake_route_heard(l);
    fake_route_say(l, "RS+ $G " INBOX "*\r\nRS+ $G _INBOX.id-l.*\r\n"
                      "RMSG $G $SRV.INFO.adder.1 " INBOX "7 0\r\n\r\n");
    cr_expect_str_eq(heard(a), "MSG $SRV.INFO.adder.1 1 " INBOX "7 0\r\n\r\n");
    say(a, "PUB " INBOX "7 2\r\n{}\r\nPUB _INBOX.id-l.8 2\r\n{}\r\n");
    cr_expect_str_eq(fake_route_heard(l), "RMSG $G " INBOX "7 2\r\n{}\r\n");
}

Test(lookup_daemon, cannot_make_a_service_publish_elsewhere_or_send_it_data)
{
    struct fake_route *l = daemon_answers();
    struct client *a = join(0);

    say(a, "SUB > 1\r\n");
    fake_route_say(l, "RMSG $G $SRV.STATS.adder.1 orders 0\r\n\r\n"
                      "RMSG $G $SRV.STATS.adder.1 " INBOX "7 2\r\nhi\r\n");
    cr_expect_str_eq(heard(a), "");
}

Test(lookup_daemon, learns_the_client_of_an_instance_and_the_beginning_of_its_name)
{
    struct fake_route *l = daemon_answers();
    const char *name = text_of("%0*d", SERVER_INFO_CLIENT_NAME_MAX - 1, 0);
    struct client *a = join_saying(0, text_of("{\"verbose\":false,\"name\":\"%s\xc3\xa4\"}", name));
    const char *text =
        text_of("allowed %llu %s %s", (unsigned long long)a->peer.cid, a->peer.ip, name);

    say(a, "SUB $SRV.PING.adder.1 1\r\n");
    fake_route_heard(l);
    fake_route_say(l, "RS+ $G " INBOX "*\r\n" ASK_STATS);
    cr_expect_str_eq(
        fake_route_heard(l),
        text_of("RMSG $G $SYS.LOOKUPD.CLIENT " INBOX "7 %zu\r\n%s\r\n", strlen(text), text));
    fake_route_say(l, "RS+ $G $SYS.LOOKUPD.CLIENT\r\n");
    say(a, "PUB $SYS.LOOKUPD.CLIENT " INBOX "7 6\r\ndenied\r\n");
    cr_expect_str_eq(fake_route_heard(l), "", "a client cannot forge that");
}

Test(lookup_daemon, learns_the_newest_connection_of_an_instance)
{
    struct fake_route *l = daemon_answers();
    struct client *clients[] = {join(0), join(0), join(0)};
    const char *newest = text_of("\r\nallowed %llu ", (unsigned long long)clients[2]->peer.cid);

    say(clients[0], "SUB $SRV.PING.adder.1 1\r\n");
    say(clients[2], "SUB $SRV.PING.adder.1 1\r\n");
    say(clients[1], "SUB $SRV.PING.adder.1 1\r\n");
    fake_route_heard(l);
    fake_route_say(l, "RS+ $G " INBOX "*\r\n" ASK_STATS);
    cr_expect_not_null(strstr(fake_route_heard(l), newest));
}

Test(lookup_daemon, learns_no_client_for_an_instance_at_another_node)
{
    struct fake_route *l = daemon_answers();

    fake_route_say(fake_route_dials_in("b"), "RS+ $G $SRV.PING.adder.1\r\n");
    fake_route_say(l, ASK_STATS);
    cr_expect_str_eq(fake_route_heard(l), "");
}

Test(lookup_daemon, receives_messages_in_the_system_account)
{
    struct fake_route *l = daemon_answers();
    const char *text;

    fake_route_say(l, "RS+ $SYS $SYS.SERVER.*.STATSZ\r\nRS+ $SYS $SYS._INBOX.l.>\r\n"
                      "RMSG $SYS $SYS.REQ.SERVER.id-m.STATSZ $SYS._INBOX.l.1 0\r\n\r\n");
    pass(0.001);
    text = fake_route_heard(l);
    cr_expect_eq(count_of(text, "RMSG $SYS $SYS._INBOX.l.1 "), 1);
    cr_expect_eq(count_of(text, "\"routes\""), 0, "nor does it count as a node");
    cr_expect_eq(count_of(text, "\"active_servers\":1"), 1);
    pass(0.3);
    cr_expect_eq(count_of(fake_route_heard(l), "RMSG $SYS $SYS.SERVER.id-m.STATSZ "), 1);
}

Test(lookup_daemon, may_drain_the_node)
{
    struct fake_route *l = daemon_answers();

    fake_route_say(l, "RMSG $SYS $SYS.REQ.SERVER.id-m.DRAIN 0\r\n\r\n");
    pass(0.001);
    cr_expect_eq(count_of(fake_route_heard(l), "\"ldm\":true"), 1, "and receives the error");
    fake_route_say(l, "RMSG $SYS $SYS.REQ.SERVER.id-m.UNDRAIN 0\r\n\r\n");
    pass(0.001);
    cr_expect_eq(count_of(fake_route_heard(l), "INFO {"), 1);
    cr_expect_not(broker_is_leaving(&fixture.broker));
}

/* --- gossip ----------------------------------------------------------------------------------- */

Test(lookup_daemon, is_not_announced_to_nodes_nor_they_to_it)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct fake_route *l = daemon_answers();
    struct fake_route *c;
    const char *text;

    cr_expect_str_eq(fake_route_heard(b), "");
    c = fake_route_dials_in("c");
    cr_expect_eq(count_of(fake_route_heard(b), "id-c"), 1);
    cr_expect_str_eq(fake_route_heard(l), "");
    for (int i = 0; i < 60; i++) {
        pass(1);
        fake_route_say(b, "PING\r\n");
        fake_route_say(c, "PING\r\n");
        fake_route_say(l, "PING\r\n");
    }
    text = fake_route_heard(l);
    cr_expect_eq(count_of(text, "INFO"), count_of(text, "INFO {\"server_id\":\"id-m\""));
    cr_expect_eq(count_of(fake_route_heard(b), "id-l"), 0);
    cr_expect_eq(count_of(fake_route_heard(c), "id-l"), 0);
}

Test(lookup_daemon, clients_learn_nothing_of_one_without_an_advertised_address)
{
    struct client *a = join(0);

    daemon_answers();
    pass(0.001);
    cr_expect_str_eq(heard(a), "");
    cr_expect_eq(fixture.broker.cluster_urls[PORT_NATS].count, 0);
}

Test(lookup_daemon, nodes_that_it_announces_are_dialled)
{
    struct fake_route *l = daemon_answers();
    struct fake_route *b;

    fake_route_say(l, gossip_about("b"));
    pass(0.2);
    cr_expect_str_eq(asked_to_dial(), "10.0.0.2:6222");
    b = fake_route_answers("b");
    cr_expect(b->route->link.is_registered);
    cr_expect_eq(test_cluster.registered_count, 1);
}

Test(lookup_daemon, daemon_announced_by_nats_server_is_recognized)
{
    struct fake_route *b = fake_route_dials_in("b");
    struct fake_route *k;

    dial_fails();
    /* discards the members of k's INFO that it does not know */
    fake_route_say(b, gossip_about("k"));
    pass(0.2);
    cr_expect_str_eq(asked_to_dial(), "10.0.0.11:6222");
    k = introduce_as_daemon(fake_route_is_reached("k"));
    cr_expect(k->route->is_lookupd);
    cr_expect_eq(test_cluster.lookupd_count, 1);
    cr_expect_eq(test_cluster.registered_count, 1);
    fake_route_heard(b);
    fake_route_leaves(k);
    pass(0.2);
    cr_expect_eq(count_of(asked_to_dial(), "10.0.0.11:6222"), 1);
}

/* --- names and duplicates --------------------------------------------------------------------- */

/* A node dials both addresses of a dual-stack daemon, which may see the connections in the opposite order. */
Test(lookup_daemon, daemon_decides_which_of_two_connections_is_kept)
{
    struct fake_route *first = daemon_answers();
    struct fake_route *second = introduce_as_daemon(fake_route_connects("l"));

    cr_assert_eq(fake_route_status(second), STATUS_OK);
    cr_expect_eq(fake_route_status(first), STATUS_OK);
    fake_route_say(second, "RS+ $SYS $SYS.SERVER.*.STATSZ\r\n");
    cr_expect_eq(fake_route_status(first), STATUS_DUPLICATE_ROUTE);
    cr_expect_eq(fake_route_status(second), STATUS_OK);
}

Test(lookup_daemon, may_have_the_name_of_a_node)
{
    struct fake_route *l = fake_route_is_reached("l");
    struct fake_route *k = fake_route_connects("k");
    struct fake_route *b = fake_route_connects("b");

    l->server_name = "world"; /* the name of the node under test */
    introduce_as_daemon(l);
    k->server_name = "b";
    introduce_as_daemon(k);
    fake_route_introduces_itself(b);
    cr_expect(l->route->link.is_registered);
    cr_expect(k->route->link.is_registered);
    cr_expect(b->route->link.is_registered);
}

Test(lookup_daemon, daemon_of_another_cluster_is_rejected)
{
    struct fake_route *l = fake_route_is_reached("l");

    fake_route_heard(l);
    l->cluster = "west";
    introduce_as_daemon(l);
    cr_expect_eq(fake_route_status(l), STATUS_WRONG_CLUSTER);
}

Test(lookup_daemon_names, generated_name_is_replaced_by_the_daemons)
{
    struct fake_route *l = fake_route_is_reached("l");
    struct fake_route *b = fake_route_connects("b");

    b->cluster = test_cluster.name;
    b->more = b->connect = ",\"cluster_dynamic\":true";
    fake_route_introduces_itself(b);
    cr_assert(b->route->link.is_registered);
    introduce_as_daemon(l); /* of cluster "east" */
    cr_expect_str_eq(test_cluster.name, "east");
    cr_expect(l->route->link.is_registered);
    cr_expect(b->route->link.is_registered);
}

Test(lookup_daemon_names, daemon_that_repeats_our_name_changes_nothing)
{
    struct fake_route *l = fake_route_is_reached("l");
    const char *made_up = text_of("%s", test_cluster.name);

    l->cluster = made_up;
    l->more = ",\"cluster_dynamic\":true" LOOKUPD;
    fake_route_introduces_itself(l);
    cr_expect(l->route->link.is_registered);
    cr_expect_str_eq(test_cluster.name, made_up);
    cr_expect(cluster_name_is_dynamic(&test_cluster));
}

/* --- lost connections ------------------------------------------------------------------------- */

Test(lookup_daemon, losing_it_does_not_affect_nodes)
{
    struct fake_route *l = daemon_answers();
    struct fake_route *b = fake_route_dials_in("b");
    struct client *a = join(0);

    fake_route_say(b, "RS+ $G foo\r\n");
    fake_route_heard(b);
    fake_route_leaves(l);
    cr_expect_eq(test_cluster.lookupd_count, 0);
    cr_expect_eq(test_cluster.registered_count, 1);
    say(a, "PUB foo 2\r\nhi\r\n");
    cr_expect_str_eq(fake_route_heard(b), "RMSG $G foo 2\r\nhi\r\n");
    cr_expect_str_eq(heard(a), "");
}

Test(lookup_daemon, daemon_that_returns_after_an_hour_is_connected_within_a_second)
{
    struct fake_route *l;

    fake_route_leaves(daemon_answers());
    for (int i = 0; i < 36000; i++) {
        pass(0.1);
        if (asked_to_dial()[0] != '\0')
            dial_fails();
    }
    say(join(0), "SUB foo 1\r\n");
    pass(1);
    cr_assert_str_eq(asked_to_dial(), "10.0.0.12:6222");
    l = introduce_as_daemon(fake_route_is_reached("l"));
    cr_expect_eq(count_of(fake_route_heard(l), "RS+ $G foo\r\n"), 1);
}

Test(lookup_daemon, silent_daemon_is_dialled_again)
{
    struct fake_route *l = daemon_answers();

    for (int i = 0; i < 15 && !fake_route_is_cut(l); i++)
        pass(1);
    cr_expect_eq(fake_route_status(l), STATUS_STALE);
    pass(1);
    cr_expect_str_eq(asked_to_dial(), "10.0.0.12:6222");
}

/* It introduces nodes itself. It cannot know nats-servers that have not registered. */
Test(lookup_daemon, only_nats_servers_are_announced_while_there_is_a_daemon)
{
    struct fake_route *l = daemon_answers();
    struct fake_route *b = natter_dials_in("b");

    natter_dials_in("c");
    cr_expect_eq(count_of(fake_route_heard(b), "INFO {"), 0);
    fake_route_dials_in("d");
    cr_expect_eq(count_of(fake_route_heard(b), "INFO {\"server_id\":\"id-d\""), 1);
    fake_route_leaves(l);
    natter_dials_in("e");
    cr_expect_eq(count_of(fake_route_heard(b), "INFO {\"server_id\":\"id-e\""), 1);
}

/* --- deregistrations -------------------------------------------------------------------------- */

#define DEREGISTRATION "RMSG $G $SYS.LOOKUPD.GOODBYE 24\r\n0 $SRV.PING.web.1 closed\r\n"

Test(lookup_daemon, gets_a_deregistration_unless_the_node_has_made_the_instance_move)
{
    static const struct {
        enum status why;
        size_t deregistrations;
    } ends[] = {{STATUS_PEER_CLOSED, 1}, {STATUS_STALE, 1},    {STATUS_KICKED, 0},
                {STATUS_MOVED, 0},       {STATUS_SHUTDOWN, 0}, {STATUS_AUTH_EXPIRED, 0}};
    struct fake_route *l = daemon_answers();

    say(join(0), "SUB $SRV.PING.web 1\r\nSUB $SRV.PING.web.1 2\r\nUNSUB 1\r\nUNSUB 2\r\n");
    cr_expect_eq(count_of(fake_route_heard(l), "GOODBYE 17\r\n0 $SRV.PING.web.1\r\n"), 1);
    for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++) {
        struct client *c = join(0);

        say(c, "SUB $SRV.PING.web.1 1\r\n");
        peer_close(&c->peer, ends[i].why);
        leave(c);
        cr_expect_eq(count_of(fake_route_heard(l), DEREGISTRATION), ends[i].deregistrations,
                     "row %zu", i);
    }
}

Test(lookup_daemon, deregistration_for_a_subject_with_nul_has_the_announced_size)
{
    struct fake_route *l = daemon_answers();

    say_bytes(join(0), LITERAL("SUB $SRV.PING.evil.a\0b 1\r\nUNSUB 1\r\n"));
    cr_expect(
        has_bytes(peer_hears(&l->route->peer), LITERAL("GOODBYE 20\r\n0 $SRV.PING.evil.a\0b\r\n")));
}

Test(lookup_daemon, check_with_nul_keeps_its_subject_and_reply)
{
    struct fake_route *l = daemon_answers();

    say(join(0), "SUB $SRV.PING.web.1 1\r\n");
    fake_route_heard(l);
    fake_route_say_bytes(l, LITERAL("RMSG $G $SRV.STATS.web.1\0x _INBOX.id-l.lookupd.7 0\r\n\r\n"));
    cr_expect_str_eq(fake_route_heard(l), "");
    fake_route_say_bytes(l, LITERAL("RMSG $G $SRV.STATS.web.1 _INBOX.id-l.lookupd.7\0x 0\r\n\r\n"));
    cr_expect(has_bytes(peer_hears(&l->route->peer), LITERAL(" _INBOX.id-l.lookupd.7\0x ")));
}

/* --- reload ----------------------------------------------------------------------------------- */

static void reload(void)
{
    turn_set_options(fixture.shards[0], &fixture.options);
    fixture_check();
}

Test(lookup_daemon, daemon_removed_by_a_reload_is_disconnected)
{
    struct fake_route *l = daemon_answers();
    struct fake_route *b = fake_route_dials_in("b");

    fixture.options.lookupds.count = 0;
    reload();
    cr_expect_eq(fake_route_status(l), STATUS_ROUTE_REMOVED);
    cr_expect_eq(fake_route_status(b), STATUS_OK);
    pass(5);
    cr_expect_str_eq(asked_to_dial(), "");
}

Test(lookup_daemon, daemon_added_by_a_reload_is_dialled)
{
    struct fake_route *l = daemon_answers();

    name_lookupd("10.0.0.11", 6222);
    reload();
    pass(0.1);
    cr_expect_str_eq(asked_to_dial(), "");
    pass(0.1);
    cr_expect_str_eq(asked_to_dial(), "10.0.0.11:6222");
    cr_expect_eq(fake_route_status(l), STATUS_OK, "the other one is not disturbed");
}

Test(lookup_daemon, daemon_from_gossip_stays_after_a_reload)
{
    struct fake_route *k = introduce_as_daemon(fake_route_connects("k"));

    fixture.options.lookupds.count = 0;
    reload();
    cr_expect_eq(fake_route_status(k), STATUS_OK);
}

/* --- the port for routes ---------------------------------------------------------------------- */

Test(lookup_daemon, node_with_lookupd_listens_for_routes_on_any_free_port)
{
    struct options options = {0};

    cr_expect_eq(options_route_port(&options), 0);
    options.lookupds.count = 1;
    cr_expect_eq(options_route_port(&options), -1);
    options.cluster_port = 6222;
    cr_expect_eq(options_route_port(&options), 6222);
}

Test(lookup_daemon, cannot_ask_an_instance_of_another_node)
{
    struct fake_route *l = daemon_answers();
    struct fake_route *b = fake_route_dials_in("b");

    fake_route_say(b, "RS+ $G >\r\n");
    fake_route_heard(b);
    fake_route_say(l, ASK_STATS "RMSG $G $SRV.STATS.adder.1 _INBOX.id-m.lookupd.7 0\r\n\r\n");
    cr_expect_str_eq(fake_route_heard(b), "");
}
