/* Clients that come back to the gate of a lookup daemon, with libnats. Go clients choose their next server in the same
 * way.
 *
 * NATTER_LOOKUPD_PROGRAM is the path of natter-lookupd. */
#include "tests/system/node.h"
#include "tests/system/wire.h"

#include <criterion/criterion.h>
#include <nats/nats.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum { TEXT_SIZE = 1024, HOUR_MS = 3600 * 1000 };

#define OK(call) cr_assert_eq((call), NATS_OK, "%s: %s", #call, nats_GetLastError(NULL))

TestSuite(gate_clients, .timeout = 300);

static struct node *start_lookupd(uint16_t gate_port)
{
    char config[TEXT_SIZE];

    snprintf(config, sizeof config, "gate { listen: \"127.0.0.1:%u\" }\nhttp { port: 0 }\n",
             gate_port);
    return node_start_with(&(struct node_options){
        .program = getenv("NATTER_LOOKUPD_PROGRAM"), .config = config, .route_port = gate_port});
}

/* Registers a server, or changes its address: the gate sends clients to <node> from now on. */
static void send_clients_to(struct wire *server, const struct node *node)
{
    char text[TEXT_SIZE];

    snprintf(text, sizeof text,
             "INFO "
             "{\"server_id\":\"NA\",\"server_name\":\"NA\",\"version\":\"2.9.10\",\"host\":\"127.0."
             "0.1\","
             "\"port\":7,\"headers\":true,\"max_payload\":1048576,\"proto\":1,\"cluster\":\"shop\","
             "\"connect_urls\":[\"127.0.0.1:%u\"]}\r\nPING\r\n",
             node_port(node));
    wire_send_text(server, text);
    cr_assert(wire_await(server, "PONG\r\n"));
}

static void on_reconnected(natsConnection *nc, void *returned)
{
    (void)nc;
    sem_post(returned);
}

/* Clients wait for <reconnect wait> before they try the last server that they know. */
static natsConnection *connect_client(uint16_t gate_port, sem_t *returned)
{
    char url[TEXT_SIZE];
    natsOptions *options;
    natsConnection *nc;

    snprintf(url, sizeof url, "nats://127.0.0.1:%u", gate_port);
    OK(natsOptions_Create(&options));
    OK(natsOptions_SetURL(options, url));
    OK(natsOptions_SetReconnectWait(options, HOUR_MS));
    OK(natsOptions_SetReconnectedCB(options, on_reconnected, returned));
    OK(natsConnection_Connect(&nc, options));
    natsOptions_Destroy(options);
    return nc;
}

static bool is_posted_in_time(sem_t *semaphore)
{
    struct timespec end;

    clock_gettime(CLOCK_REALTIME, &end);
    end.tv_sec += NODE_DEADLINE_MS / 1000;
    return sem_timedwait(semaphore, &end) == 0;
}

Test(gate_clients, client_that_loses_its_node_finds_the_next_without_waiting)
{
    uint16_t gate_port = node_free_port();
    struct node *lookupd = start_lookupd(gate_port);
    struct node *first = node_start(NULL);
    struct node *second = node_start(NULL);
    struct wire server;
    natsConnection *nc;
    sem_t returned;

    sem_init(&returned, 0, 0);
    cr_assert(wire_open(&server, node_port(lookupd), 0));
    wire_send_text(&server, "CONNECT {\"verbose\":false,\"name\":\"NA\",\"cluster\":\"shop\"}\r\n");
    send_clients_to(&server, first);
    nc = connect_client(gate_port, &returned);
    send_clients_to(&server, second);
    cr_assert(node_kill(first));
    cr_expect(is_posted_in_time(&returned));
    natsConnection_Destroy(nc);
    nats_Close();
    wire_close(&server);
    sem_destroy(&returned);
    node_stop(first);
    cr_expect(node_stop(second));
    cr_expect(node_stop(lookupd));
}
