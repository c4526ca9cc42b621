/* Repeated reloads while clients use everything that the configuration defines: permissions, rate limits,
 * mappings, imports and password hashes. A reload must free the old configuration, and nothing may use it
 * afterwards: sanitizers find the latter, the node's memory shows the former. */
#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <criterion/criterion.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    RELOADS = 40,
    USERS = 3000,           /* their permissions take about 8 MB */
    GROWTH_KIB = 64 * 1024, /* eight configurations, of the twenty that are loaded meanwhile */
    CONFIG_SIZE = 1 << 20,
    EXCHANGES = 20 /* exchanges of a client before it reconnects */
};

/* bcrypt hash of "sesame". */
#define HASH "$2a$04$zVHmKQtGGQob.b/Nc7l9NOw9jYZF.BieHc9f1fz9vx9RFfPPnCvqC"

#define CONNECT(user, password)                                                                    \
    "CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true,"                          \
    "\"user\":\"" user "\",\"pass\":\"" password "\"}\r\n"

/* --- the configuration: different in each round --------------------------------------------------- */

static const char accounts[] =
    "server_name: changing\n"
    "no_auth_user: any\n"
    "cluster { listen: \"127.0.0.1:-1\", routes: [ \"nats://127.0.0.1:%d\" ]\n"
    "          permissions { import: \"foo.%d\", export: \"foo.%d\" } }\n"
    "mappings { \"raw.*\": \"foo.$1\", any: [ { destination: \"foo.%d\", weight: 50%% } ] }\n"
    "accounts {\n"
    " SHOP { exports = [ { stream: \"orders.>\" }, { service: \"stock.*\" } ]\n"
    "        mappings { \"sold.*\": \"orders.$1.%d\" }\n"
    "        limits { max_messages_per_second: 100%d }\n"
    "        users = [ { user: ali, password: ali, permissions { publish: \"orders.>\" } }\n"
    "                  { user: bot, password: bot\n"
    "                    permissions { subscribe: \"stock.*\", allow_responses: true } } ] }\n"
    " WEB  { imports = [ { stream: { account: SHOP, subject: \"orders.>\" }, prefix: \"p%d\" }\n"
    "                    { service: { account: SHOP, subject: \"stock.*\" }, to: \"ask.$1\" } ]\n"
    "        users = [ { user: eve, password: eve\n"
    "                    permissions { subscribe: { deny: \"*.orders.*.%d\" } } } ] } }\n";

/* Every other round has no user "tom", so a client with that name must be disconnected. */
static const char *configuration(int round)
{
    static char text[CONFIG_SIZE];
    int odd = round % 2;
    size_t len = (size_t)snprintf(text, sizeof text, accounts, 1 + odd, odd, odd, round, round % 3,
                                  odd, odd, odd);

    len += (size_t)snprintf(
        text + len, sizeof text - len,
        "max_payload: %d\nauthorization { users = [\n"
        "{ user: any, password: any, permissions { publish: \"foo.>\" } }\n"
        "{ user: ann, password: \"" HASH "\", permissions { publish: \"a.%d\" } }\n"
        "{ user: %s, password: tom, permissions { subscribe: { deny: bar } } }\n",
        100000 + round, round, odd ? "tim" : "tom");
    for (int i = 0; i < USERS; i++) {
        len += (size_t)snprintf(text + len, sizeof text - len,
                                "{ user: u%d, password: u, permissions { publish: [ a, b, c ]\n"
                                "  subscribe: { allow: [ \"a.>\", b ], deny: \"a.%d\" } } }\n",
                                i, round);
    }
    snprintf(text + len, sizeof text - len, "] }\n");
    return text;
}

/* --- clients ------------------------------------------------------------------------------------- */

/* A client that connects, sends the same text several times, and disconnects. */
struct client {
    const char *connect;
    const char *sends;
    const char *expects; /* must arrive at least once */
    atomic_bool has_received;
    pthread_t thread;
};

static struct client clients[] = {
    {.connect = CONNECT("ali", "ali"),
     .sends = "PUB sold.eu 1\r\nx\r\nPUB sold.us 1\r\ny\r\nPUB sold 0\r\n\r\n",
     .expects = "Permissions Violation for Publish to \"sold\""},
    {.connect = CONNECT("bot", "bot"),
     .sends = "SUB stock.* 1\r\n",
     .expects = "HMSG stock.7 1 _R_."},
    {.connect = CONNECT("eve", "eve"), .sends = "SUB *.orders.> 1\r\n", .expects = ".orders.eu."},
    {.connect = CONNECT("eve", "eve"),
     .sends = "SUB in 1\r\nPUB ask.7 in 1\r\n?\r\n",
     .expects = "PONG"},
    {.connect = CONNECT("ann", "sesame"),
     .sends = "PUB a.b 0\r\n\r\n",
     .expects = "Publish to \"a.b\""},
    {.connect = "SUB foo.> 1\r\n" CONNECT("ann", "sesame"),
     .sends = "SUB foo.> 1\r\n",
     .expects = "MSG foo."},
    {.connect = CONNECT("tom", "tom"),
     .sends = "SUB > 1\r\nPUB any 0\r\n\r\n",
     .expects = "MSG foo."},
    {.connect = "SUB foo.* 1\r\n", .sends = "PUB raw.b 0\r\n\r\n", .expects = "MSG foo.b"},
};

enum { CLIENTS = sizeof clients / sizeof clients[0] };

static struct node *node;
static atomic_bool is_over;
static atomic_int exchanges; /* number of exchanges of all clients so far */

/* Sends <text> and PING, and reads up to the PONG. False: the node has closed the connection. */
static bool exchange(struct client *client, struct wire *wire, const char *text)
{
    int64_t deadline = now_ms() + NODE_DEADLINE_MS;
    enum wire_state state = WIRE_OPEN;
    bool is_answered = false;

    wire_send_text(wire, text);
    wire_send_text(wire, "PING\r\n");
    while (state == WIRE_OPEN && !is_answered) {
        state = wire_more(wire, deadline);
        if (memmem(wire->data, wire->len, client->expects, strlen(client->expects)) != NULL)
            client->has_received = true;
        is_answered = memmem(wire->data, wire->len, "PONG\r\n", 6) != NULL;
    }
    cr_expect_neq(state, WIRE_LATE, "no answer to %s", text);
    wire_take(wire, wire->len);
    exchanges++;
    return is_answered;
}

static void *run_client(void *arg)
{
    struct client *client = arg;

    while (!is_over) {
        struct wire wire;
        bool is_there =
            wire_open(&wire, node_port(node), 0) && exchange(client, &wire, client->connect);

        for (int i = 0; is_there && i < EXCHANGES && !is_over; i++)
            is_there = exchange(client, &wire, client->sends);
        wire_close(&wire);
    }
    return NULL;
}

/* Waits until the client has received its expected text. */
static bool wait_until_received(const struct client *client)
{
    for (int64_t end = now_ms() + NODE_DEADLINE_MS; !client->has_received && now_ms() < end;)
        sleep_ms(2);
    return client->has_received;
}

/* --- reloading ----------------------------------------------------------------------------------- */

/* Waits until the node has answered all clients meanwhile, because a reload takes long under a sanitizer. On
 * return the previous reload is complete. */
static void reload(int round)
{
    int wanted = exchanges + CLIENTS;
    char news[64];

    node_configure(node, configuration(round));
    node_signal(node, SIGHUP);
    snprintf(news, sizeof news, "option=max_payload from=\"%d\"", 100000 + round - 1);
    cr_assert(node_logs(node, news));
    for (int64_t end = now_ms() + NODE_DEADLINE_MS; exchanges < wanted; sleep_ms(1))
        cr_assert_lt(now_ms(), end, "clients get no answers");
}

/* Memory figures mean nothing under a sanitizer, which finds leaks itself. */
static void expect_flat_memory(int64_t before_kib)
{
#ifndef NATTER_SANITIZED
    int64_t kib = node_resident_kib(node);

    cr_expect_leq(kib, before_kib + GROWTH_KIB, "it grows: from %lld KiB to %lld",
                  (long long)before_kib, (long long)kib);
#else
    (void)before_kib;
#endif
}

static void start_clients(void)
{
    if (node_is_reference())
        return; /* it cannot reload some of these options */
    node = node_start(configuration(0));
    for (int i = 0; i < CLIENTS; i++)
        cr_assert_eq(pthread_create(&clients[i].thread, NULL, run_client, &clients[i]), 0);
}

static void stop_clients(void)
{
    if (node == NULL)
        return;
    is_over = true;
    for (int i = 0; i < CLIENTS; i++)
        pthread_join(clients[i].thread, NULL);
    cr_expect(node_stop(node));
}

TestSuite(reload, .init = start_clients, .fini = stop_clients, .timeout = 300);

Test(reload, frees_old_configurations_while_clients_run)
{
    int64_t halfway_kib = 0;

    if (node == NULL)
        return;
    for (int round = 1; round <= RELOADS; round++) {
        reload(round);
        if (round == RELOADS / 2)
            halfway_kib = node_resident_kib(node);
    }
    expect_flat_memory(halfway_kib);
    for (int i = 0; i < CLIENTS; i++)
        cr_expect(wait_until_received(&clients[i]), "\"%s\" was never sent to %s",
                  clients[i].expects, clients[i].connect);
}
