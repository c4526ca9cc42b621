/* The node chooses what to close by the memory of connections and subscriptions (pressure.h). Each test causes much of
 * one kind, and compares what the node has counted with what the process has allocated. */
#include "tests/unit/runtime/running_node.h"

#include "lib/base/clock.h"
#include "tests/unit/support/tls_keys.h"

#include <inttypes.h>
#include <malloc.h>

#define CLIENTS 200
#define MIB ((size_t)1 << 20)

static struct stream clients[CLIENTS];

static void start_node_with_tls(const char *more)
{
    char config[2048];

    snprintf(config, sizeof config,
             "tls { cert_file: \"%s\", key_file: \"%s\" }\n"
             "allow_non_tls: true\n"
             "accounts {\n"
             "  SHOP { users = [ { user: shop, password: shop } ], exports = [ { stream: "
             "\"orders.>\" } ] }\n"
             "  WEB { users = [ { user: web, password: web } ], imports = [\n"
             "      { stream: { account: SHOP, subject: \"orders.>\" } } ] }\n"
             "}\n"
             "no_auth_user: web\n"
             "%s",
             key_file("server.pem"), key_file("server.key"), more);
    start_node_with(config);
}

static void start_plain_node(void)
{
    start_node_with_tls("");
}

/* A hub also keeps a list of the interest for its leaf nodes, which counts for no connection. */
static void start_hub(void)
{
    start_node_with_tls("leafnodes { host: 127.0.0.1, port: -1 }\n");
}

TestSuite(connection_memory, .init = start_plain_node, .fini = stop_node, .timeout = 300);
TestSuite(connection_memory_of_hub, .init = start_hub, .fini = stop_node, .timeout = 300);

/* --- measuring -------------------------------------------------------------------------------- */

struct memory {
    size_t charged;   /* to all connections and their subscriptions */
    size_t allocated; /* by the process */
};

static void add_charged(struct worker *worker, void *sum)
{
    for (const struct connection *conn = worker->connections; conn != NULL; conn = conn->next)
        *(size_t *)sum += connection_message_bytes(conn) + connection_state_bytes(conn);
}

static struct memory measure(void)
{
    struct mallinfo2 info = mallinfo2();
    struct memory memory = {.allocated = info.uordblks + info.hblkhd};

    if (memory.allocated == 0)
        cr_skip("a sanitizer has replaced the allocator, which then counts nothing");
    for (unsigned i = 0; i < WORKERS; i++)
        run_on_worker(i, add_charged, &memory.charged);
    for (struct account *a = node.broker.accounts.first; a != NULL; a = accounts_next(a))
        memory.charged += atomic_load(&a->subscription_bytes);
    return memory;
}

/* Waits until the node has read what the clients have sent. Expects that they have caused at least <bytes_min>, and
 * that most of it is charged. Memory can also shrink, because <before> may include output that is written meanwhile. */
static void expect_charged_since(struct memory before, int64_t bytes_min)
{
    uint64_t end_ns = clock_now_ns() + TIMEOUT_MS * CLOCK_NS_PER_MS;
    int64_t charged, allocated;

    do {
        struct memory now = measure();

        charged = (int64_t)now.charged - (int64_t)before.charged;
        allocated = (int64_t)now.allocated - (int64_t)before.allocated;
    } while ((allocated < bytes_min || charged < allocated * 3 / 4) && clock_now_ns() < end_ns);
    cr_expect_geq(allocated, bytes_min, "the test allocates only %" PRId64 " bytes", allocated);
    cr_expect(charged >= allocated * 3 / 4 && charged <= allocated * 3 / 2,
              "%" PRId64 " bytes are charged for %" PRId64, charged, allocated);
}

/* --- what clients can do ---------------------------------------------------------------------- */

Test(connection_memory, includes_connections_and_their_names)
{
    static char connect[4000];
    struct memory before;
    int len = snprintf(connect, sizeof connect, "CONNECT {\"verbose\":false,\"name\":\"");

    memset(connect + len, 'n', 3000);
    snprintf(connect + len + 3000, 10, "\"}\r\n");
    join(&clients[0], ""); /* memory that the first client causes */
    before = measure();
    for (unsigned i = 1; i < CLIENTS; i++) {
        dial(&clients[i]);
        say_and_wait(&clients[i], connect);
    }
    expect_charged_since(before, (CLIENTS - 1) * 3000);
}

/* Each client sends a TLS record without its end. */
Test(connection_memory, includes_unfinished_tls_records)
{
    static const char record[16000] = {23, 3, 3, 0x40, 0};
    struct memory before;

    join(&clients[0], "");
    for (unsigned i = 1; i < CLIENTS; i++) {
        dial_tls(&clients[i], key_file("ca.pem"));
        say_and_wait(&clients[i], "CONNECT {\"verbose\":false}\r\n");
    }
    before = measure();
    for (unsigned i = 1; i < CLIENTS; i++)
        cr_assert_eq(write(clients[i].fd, record, sizeof record), sizeof record);
    expect_charged_since(before, (CLIENTS - 1) * sizeof record);
}

Test(connection_memory, includes_subscriptions_and_imported_ones)
{
    struct memory before;
    char line[128];

    join(&clients[0], "SUB first 1\r\n");
    before = measure();
    for (unsigned i = 0; i < 20000; i++) {
        snprintf(line, sizeof line, "SUB orders.of.region.%u.* %u\r\n", i, i);
        say(&clients[0], line);
    }
    say_and_wait(&clients[0], "");
    expect_charged_since(before, 2 * MIB);
}

Test(connection_memory, includes_unfinished_messages)
{
    char *message = calloc(1, MIB);
    struct memory before;

    for (unsigned i = 0; i < 20; i++)
        join(&clients[i], "");
    before = measure();
    for (unsigned i = 0; i < 20; i++) {
        say(&clients[i], "PUB large 1000010\r\n");
        say_bytes(&clients[i], message, 1000000);
    }
    expect_charged_since(before, 20 * 1000000);
    free(message);
}

Test(connection_memory_of_hub, includes_unfinished_messages_of_leaf_nodes)
{
    char *message = calloc(1, MIB);
    struct memory before;

    join(&clients[0], "");
    connect_to_port(&clients[1], node.broker.leafnodes->port);
    say_and_wait(&clients[1], "CONNECT {\"name\":\"w\",\"user\":\"shop\",\"pass\":\"shop\"}\r\n");
    before = measure();
    say(&clients[1], "LMSG large 1000010\r\n");
    say_bytes(&clients[1], message, 1000000);
    expect_charged_since(before, 1000000);
    free(message);
}

Test(connection_memory, includes_output_that_nobody_reads)
{
    char *message = calloc(1, MIB);
    struct memory before;

    join(&clients[0], "SUB large 1\r\n");
    join(&clients[1], "");
    before = measure();
    for (unsigned i = 0; i < 30; i++) {
        say(&clients[1], "PUB large 1000000\r\n");
        say_bytes(&clients[1], message, 1000000);
        say_and_wait(&clients[1], "\r\n");
    }
    expect_charged_since(before, 10 * MIB);
    free(message);
}
