/* Rate limits of accounts and users. They apply to all connections and shards together, delayed messages stay
 * intact, and other accounts are not affected. */
#include "tests/support/c/node.h"
#include "tests/support/c/pair.h"
#include "tests/support/c/wire.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MESSAGES 500 /* of each of two publishers */
#define MESSAGES_RATE 2000
#define MESSAGES_BURST 100

#define LARGE 8
#define LARGE_BYTES 65536
#define BYTES_RATE 1048576
#define BYTES_BURST 131072

#define EARLY_MS 10 /* the last message may arrive this much early */
#define LATE_MS 1500

static const char config[] =
    "accounts {\n"
    " SHOP { limits { max_messages_per_second: 2000, max_messages_burst: 100 }\n"
    "        users = [ { user: ali, password: ali } ] }\n"
    " MILL { users = [ { user: tom, password: tom,\n"
    "                    limits { max_bytes_per_second: 1mb, max_bytes_burst: 128kb } } ] }\n"
    " BANK { limits { max_messages_per_second: 100, over_limit: drop }\n"
    "        users = [ { user: eve, password: eve } ] } }\n"
    "authorization { users = [ { user: any, password: any } ] }\n"
    "no_auth_user: any\n";

static struct node *node;

static void start_node(void)
{
    if (!node_is_reference())
        node = node_start(config);
}

static void stop_node(void)
{
    if (node != NULL)
        cr_expect(node_stop(node));
}

TestSuite(rates, .init = start_node, .fini = stop_node, .timeout = 300);

static void connect_as(struct wire *wire, const char *user)
{
    char connect[128];

    snprintf(connect, sizeof connect,
             "CONNECT {\"verbose\":false,\"user\":\"%s\",\"pass\":\"%s\"}\r\n", user, user);
    cr_assert(wire_join(wire, node_port(node), connect));
}

static void subscribe_as(struct wire *wire, const char *user)
{
    connect_as(wire, user);
    wire_send_text(wire, "SUB foo 1\r\nPING\r\n");
    cr_assert(wire_expect(wire, "PONG\r\n"));
}

/* <count> lines, each <head> followed by <bytes> times <fill>. The caller frees the text. */
static char *repeated(int count, const char *head, char fill, size_t bytes)
{
    size_t head_len = strlen(head);
    size_t one = head_len + bytes + 2;
    char *text = malloc((size_t)count * one + 1);

    cr_assert_not_null(text);
    for (int i = 0; i < count; i++) {
        char *at = text + (size_t)i * one;

        memcpy(at, head, head_len);
        memset(at + head_len, fill, bytes);
        at[one - 2] = '\r';
        at[one - 1] = '\n';
    }
    text[(size_t)count * one] = '\0';
    return text;
}

static void send_and_free(struct wire *wire, char *text)
{
    wire_send_text(wire, text);
    free(text);
}

static void expect_and_free(struct wire *wire, char *text)
{
    cr_expect(wire_expect(wire, text));
    free(text);
}

static void expect_ms(int64_t ms, int64_t expected_ms)
{
    cr_expect_geq(ms, expected_ms - EARLY_MS, "%lld ms", (long long)ms);
    cr_expect(is_in_time(ms, expected_ms + LATE_MS));
}

Test(rates, rate_limit_covers_all_connections_of_a_user)
{
    struct wire to_ali, to_tom, ali[2], tom;
    struct pair *pair;
    struct pair_report report;
    int64_t began_ms;

    if (node == NULL)
        return;
    pair = pair_start(node);
    subscribe_as(&to_ali, "ali");
    subscribe_as(&to_tom, "tom");
    connect_as(&ali[0], "ali");
    connect_as(&ali[1], "ali");
    connect_as(&tom, "tom");
    began_ms = now_ms();
    send_and_free(&ali[0], repeated(MESSAGES, "PUB foo 1\r\n", 'x', 1));
    send_and_free(&ali[1], repeated(MESSAGES, "PUB foo 1\r\n", 'x', 1));
    send_and_free(&tom, repeated(LARGE, "PUB foo 65536\r\n", 'y', LARGE_BYTES));
    expect_and_free(&to_tom, repeated(LARGE, "MSG foo 1 65536\r\n", 'y', LARGE_BYTES));
    expect_ms(now_ms() - began_ms,
              (LARGE * LARGE_BYTES - BYTES_BURST) * INT64_C(1000) / BYTES_RATE);
    expect_and_free(&to_ali, repeated(2 * MESSAGES, "MSG foo 1 1\r\n", 'x', 1));
    expect_ms(now_ms() - began_ms, (2 * MESSAGES - MESSAGES_BURST) * 1000 / MESSAGES_RATE);
    report = pair_stop(pair);
    cr_expect(report.undisturbed);
    cr_expect(is_in_time(report.slowest_ms, LATE_MS));
    for (int i = 0; i < 2; i++) {
        wire_send_text(&ali[i], "PING\r\n");
        cr_expect(wire_expect(&ali[i], "PONG\r\n"));
        wire_close(&ali[i]);
    }
    wire_close(&tom);
    wire_close(&to_ali);
    wire_close(&to_tom);
}

Test(rates, messages_over_the_limit_are_dropped_and_logged)
{
    struct wire wire;

    if (node == NULL)
        return;
    subscribe_as(&wire, "eve");
    send_and_free(&wire, repeated(110, "PUB foo 1\r\n", 'x', 1));
    expect_and_free(&wire, repeated(100, "MSG foo 1 1\r\n", 'x', 1));
    cr_expect(node_logs(node, "quota.exceeded of=account account=\"BANK\" user=\"eve\" dropped="));
    wire_close(&wire);
}
