#include "tests/integration/threads/nomads.h"

#include "lib/base/clock.h"
#include "tests/integration/threads/clients.h"
#include "tests/integration/threads/nodes.h"
#include "tests/integration/threads/require.h"

#include <stdlib.h>
#include <string.h>

#define NOMADS (2 * HUB_NODES)
#define NAMES 16 /* of accounts; they return */
#define FREED_MIN 60
#define WANDER_NS_MAX (300 * CLOCK_NS_PER_SEC)

static struct test_client nomads[NOMADS];
static unsigned heard[NOMADS]; /* one bit for each sender */
static char account[16];
static uint64_t end_ns;

static void on_message(struct test_client *client, const struct received *message)
{
    require(strcmp(message->payload, account) == 0, "a message of %s arrives in %s",
            message->payload, account);
    heard[client - nomads] |= 1u << strtoul(message->subject, NULL, 10);
}

static void say_all(const char *text)
{
    for (unsigned i = 0; i < NOMADS; i++) {
        client_say(&nomads[i], "%s", text);
        client_ping(&nomads[i]);
    }
    for (unsigned i = 0; i < NOMADS; i++) {
        while (nomads[i].pings_out > 0) {
            require(clock_now_ns() < end_ns, "a nomad gets no PONG");
            clients_serve(50);
        }
    }
}

static void talk(void)
{
    bool has_all = false;

    memset(heard, 0, sizeof heard);
    while (!has_all) {
        require(clock_now_ns() < end_ns, "nomads do not hear each other in %s", account);
        clients_serve(2);
        has_all = true;
        for (unsigned i = 0; i < NOMADS; i++) {
            client_say(&nomads[i], "PUB %u %zu\r\n%s\r\n", i, strlen(account), account);
            has_all &= heard[i] == (1u << NOMADS) - 1;
        }
    }
}

void nomads_wander(void (*run_round)(void))
{
    end_ns = clock_now_ns() + WANDER_NS_MAX;
    nodes_set_idle_time("2ms");
    for (unsigned i = 0; i < NOMADS; i++) {
        nomads[i].on_message = on_message;
        client_connect(&nomads[i], nodes_client_port(i % HUB_NODES), "nomad");
    }
    say_all("");
    for (unsigned n = 0; nodes_count_freed() < FREED_MIN; n++) {
        require(clock_now_ns() < end_ns, "the nodes free too few accounts");
        snprintf(account, sizeof account, "camp%u", n % NAMES);
        nodes_move_nomads(account);
        say_all("SUB * 1\r\n");
        if (n % 4 == 0)
            run_round();
        talk();
        say_all("UNSUB 1\r\n");
    }
    nodes_move_nomads((char[]){"MILL"});
    nodes_set_idle_time("0s");
}
