/* INFO for clients in a cluster of both kinds of servers, and errors for clients that connect to a route port. */
#include "tests/support/c/mixed.h"

#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

enum { LINE_BYTES = 4096 };

TestSuite(info, .fini = mixed_fini, .timeout = 300);

/* A client that receives INFO after each change. */
static void connect_for_info(struct wire *wire, struct cluster *cluster, size_t at)
{
    cr_assert(wire_join(wire, cluster_port(cluster, at),
                        "CONNECT {\"verbose\":false,\"protocol\":1}\r\n"));
}

/* Reads lines until an INFO lists <places>, with or without those in <ignored>. If <word> is not NULL, the INFO
 * must contain it. */
static void wait_for_info(struct wire *wire, struct cluster *cluster, unsigned places,
                          unsigned ignored, const char *word)
{
    static char line[LINE_BYTES];
    int64_t end = now_ms() + MIXED_TIMEOUT_MS;

    for (unsigned listed = CLUSTER_NONE;
         (listed | ignored) != (places | ignored) || (word != NULL && !strstr(line, word));) {
        char *eol = wire->len == 0 ? NULL : memchr(wire->data, '\n', wire->len);
        if (eol == NULL) {
            cr_assert_eq(wire_more(wire, end), WIRE_OPEN, "the last line was %s", line);
            continue;
        }
        if (wire_skip(wire))
            continue;
        snprintf(line, sizeof line, "%.*s", (int)(eol - wire->data), wire->data);
        wire_take(wire, (size_t)(eol + 1 - wire->data));
        listed =
            strncmp(line, "INFO ", 5) == 0 ? cluster_advertised_in(cluster, line) : CLUSTER_NONE;
    }
}

static void follow_joining_and_leaving(const char *kinds)
{
    struct cluster_place places[MIXED_PLACES_MAX];
    size_t count = mixed_kinds(kinds, places);
    struct cluster *cluster = mixed_plan(places, count);
    struct wire client;

    cluster_start(cluster, 0);
    connect_for_info(&client, cluster, 0);
    for (size_t i = 1; i < count; i++) {
        cluster_start(cluster, i);
        wait_for_info(&client, cluster, CLUSTER_PLACE(i + 1) - 1, CLUSTER_PLACE(0), NULL);
    }
    for (size_t i = 0; i < count; i++)
        cr_assert(cluster_advertises(cluster, i, CLUSTER_PLACE(count) - 1));
    for (size_t i = count; i-- > 1;) {
        cluster_kill(cluster, i);
        wait_for_info(&client, cluster, CLUSTER_PLACE(i) - 1, CLUSTER_PLACE(0), NULL);
    }
    wire_close(&client);
    mixed_end();
}

Test(info, info_follows_joining_and_leaving_servers)
{
    follow_joining_and_leaving("natter nats natter");
    follow_joining_and_leaving("nats natter natter");
}

static void expect_lame_duck_in_info(const char *kinds)
{
    struct cluster_place places[MIXED_PLACES_MAX];
    size_t count = mixed_kinds(kinds, places);
    unsigned all = CLUSTER_PLACE(count) - 1, rest = all & ~CLUSTER_PLACE(1);
    struct wire near, far;

    cr_assert_eq(count, 3);
    places[1].lines = "lame_duck_duration: \"30s\"\nlame_duck_grace_period: \"10s\"\n";
    struct cluster *cluster = mixed_begin(places, count);
    natsConnection *server = mixed_client(1), *client = mixed_client(0);
    mixed_responder(server, "alive", NULL);
    mixed_settle(server, client);
    for (size_t i = 0; i < count; i++)
        cr_assert(cluster_advertises(cluster, i, all));
    connect_for_info(&near, cluster, 1);
    connect_for_info(&far, cluster, 0);
    cluster_signal(cluster, 1, SIGUSR2);
    wait_for_info(&near, cluster, rest, 0, "\"ldm\":true");
    wait_for_info(&far, cluster, rest, CLUSTER_PLACE(0), NULL);
    cr_assert(cluster_advertises(cluster, 0, rest));
    cr_assert(cluster_advertises(cluster, 2, rest));
    mixed_request_until_answered(client, "alive"); /* it works until it exits */
    wire_close(&near);
    wire_close(&far);
    cluster_kill(cluster, 1); /* after SIGTERM it would first wait for its lame duck period */
    mixed_end();
}

Test(info, info_announces_lame_duck_of_natter)
{
    expect_lame_duck_in_info("nats natter natter");
    expect_lame_duck_in_info("natter natter nats");
}

Test(info, info_announces_lame_duck_of_nats_server)
{
    expect_lame_duck_in_info("natter nats natter");
}

static void expect_no_advertise(const char *kinds)
{
    struct cluster_place places[MIXED_PLACES_MAX];
    size_t count = mixed_kinds(kinds, places);
    unsigned others = CLUSTER_PLACE(count) - 1 - CLUSTER_PLACE(0);

    places[0].routes = CLUSTER_NONE;
    places[0].cluster_lines = "no_advertise: true";
    for (size_t i = 1; i < count; i++) /* it still introduces the others to each other */
        places[i].routes = CLUSTER_PLACE(0);
    struct cluster *cluster = mixed_begin(places, count);
    for (size_t i = 1; i < count; i++)
        cr_assert(cluster_advertises(cluster, i, others));
    cr_assert(cluster_advertises(cluster, 0, CLUSTER_PLACE(0)));
    mixed_end();
}

Test(info, no_advertise_hides_a_server_from_clients)
{
    expect_no_advertise("natter nats natter");
    expect_no_advertise("nats natter natter");
}

static void expect_advertised_address(const char *kinds)
{
    struct cluster_place places[MIXED_PLACES_MAX];
    size_t count = mixed_kinds(kinds, places);

    places[0].lines = "client_advertise: \"10.9.8.7:4321\"\n";
    places[0].cluster_lines = "advertise: \"10.9.8.7:6543\"\n";
    struct cluster *cluster = mixed_begin(places, count);
    cr_assert(cluster_advertises(cluster, 1, CLUSTER_NONE)); /* 10.9.8.7 */
    json_t *info = mixed_read_info(cluster_route_port(cluster, 0));
    cr_assert_str_eq(json_string_value(json_object_get(info, "host")), "10.9.8.7");
    cr_assert_eq(json_integer_value(json_object_get(info, "port")), 6543);
    cr_assert_str_eq(json_string_value(json_object_get(info, "ip")), "nats-route://10.9.8.7:6543/");
    json_decref(info);
    mixed_end();
}

Test(info, advertised_address_replaces_the_real_one)
{
    expect_advertised_address("natter nats");
    expect_advertised_address("nats natter");
}

/* --- clients at a route port --- */

static void expect_error(struct cluster *cluster, size_t at, const char *connect,
                         const char *answer)
{
    struct wire wire;

    cr_assert(wire_open(&wire, cluster_route_port(cluster, at), 0));
    cr_assert(wire_expect_info(&wire));
    wire_send_text(&wire, connect);
    cr_assert(wire_expect(&wire, answer), "n%zu, after %s", at, connect);
    cr_assert(wire_expect_cut_off(&wire));
    wire_close(&wire);
}

Test(info, route_port_rejects_clients_with_an_error)
{
    struct cluster_place places[2];

    mixed_kinds("natter nats", places);
    struct cluster *cluster = mixed_begin(places, 2);
    for (size_t i = 0; i < 2; i++) {
        expect_error(cluster, i, "CONNECT {\"lang\":\"c\",\"verbose\":false}\r\n",
                     "-ERR 'attempted to connect to route port'\r\n");
        expect_error(
            cluster, i, "CONNECT {\"name\":\"STRANGER\",\"cluster\":\"another\"}\r\n",
            "-ERR 'Rejecting connection, cluster name \"another\" does not match \"test\"'\r\n");
    }
    mixed_end();
    for (size_t i = 0; i < 2; i++) {
        places[i].user = "router";
        places[i].password = "s3cret";
    }
    cluster = mixed_begin(places, 2);
    for (size_t i = 0; i < 2; i++) {
        expect_error(cluster, i, "CONNECT {\"name\":\"STRANGER\",\"cluster\":\"test\"}\r\n",
                     "-ERR 'Authorization Violation'\r\n");
        expect_error(cluster, i,
                     "CONNECT {\"user\":\"router\",\"pass\":\"guess\",\"name\":\"STRANGER\","
                     "\"cluster\":\"test\"}\r\n",
                     "-ERR 'Authorization Violation'\r\n");
    }
    mixed_end();
}
