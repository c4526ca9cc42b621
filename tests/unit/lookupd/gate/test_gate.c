/* How the gate redirects clients. */
#include "lib/nats/version.h"
#include "lookupd/gate/gate.h"

#include "tests/unit/lookupd/fixture.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#define CONNECT "CONNECT {\"verbose\":true,\"lang\":\"C\"}\r\n"
#define REFUSED "-ERR 'maximum connections exceeded'\r\n"

static struct gate gate;

TestSuite(gate, .init = fixture_open, .fini = fixture_close);

static void client_connects_from(const char *ip)
{
    bool is_open = gate_open(&gate, &fixture.registry, ip, &(struct gate_port){.number = 4222});

    cr_assert(is_open);
}

static void client_connects(void)
{
    client_connects_from("192.0.2.1");
}

static void client_disconnects(void)
{
    gate_fini(&gate);
}

/* Sends <text> in pieces, each in a heap block of its own. Returns the number of unused bytes. */
static size_t client_sends_in_pieces(const char *text, size_t piece)
{
    size_t len = strlen(text);
    size_t taken = 0;

    for (size_t end = 0; end < len;) {
        size_t held;
        char *block;

        end = end + piece < len ? end + piece : len;
        held = end - taken;
        block = malloc(held);
        memcpy(block, text + taken, held);
        taken += gate_input(&gate, bytes_of(block, held));
        free(block);
        cr_assert_leq(taken, end);
    }
    return len - taken;
}

static void client_sends(const char *text)
{
    client_sends_in_pieces(text, strlen(text));
}

/* Takes the gate's output. */
static const char *client_receives(void)
{
    struct bytes out = buffer_bytes(&gate.out);
    const char *text = text_of("%.*s", BYTES_ARG(out));

    buffer_take(&gate.out, out.len);
    return text;
}

/* The list of URLs in an INFO, as text. */
static const char *urls_of(const char *info)
{
    const char *urls = strstr(info, "\"connect_urls\":[");
    const char *begin = urls == NULL ? "" : urls + strlen("\"connect_urls\":[");

    const char *end = strstr(begin, "\"]");

    return text_of("%.*s", end == NULL ? 0 : (int)(end + 1 - begin), begin);
}

/* The first of them. */
static const char *first_url_of(const char *info)
{
    const char *urls = urls_of(info);

    return text_of("%.*s", (int)strcspn(urls, ","), urls);
}

Test(gate, client_is_redirected_to_a_node)
{
    server_registers("a");
    client_connects();
    cr_expect_str_eq(
        client_receives(),
        text_of("INFO {\"server_id\":\"%s\",\"server_name\":\"%s\",\"version\":\"" NATTER_VERSION
                "\",\"proto\":1,\"go\":\"c17\",\"host\":\"0.0.0.0\",\"port\":4222,\"headers\":true,"
                "\"max_payload\":1048576,\"client_id\":1,\"client_ip\":\"192.0.2.1\","
                "\"nonce\":\"natter-gate\","
                "\"connect_urls\":[\"10.0.0.1:4222\",\"10.0.0.1:04222\"]} \r\n",
                fixture.registry.server_id, fixture.registry.name));
    client_sends(CONNECT "PING\r\n");
    cr_expect_str_eq(client_receives(), REFUSED);
    cr_expect(gate.is_closing);
    cr_expect_eq(fixture.registry.counts.gate_sent_on, 1);
    client_disconnects();
}

Test(gate, input_may_arrive_in_pieces)
{
    server_registers("a");
    for (size_t piece = 1; piece < 12; piece++) {
        client_connects();
        client_receives();
        cr_expect_eq(client_sends_in_pieces("PING\r\n" CONNECT "PING\r\n", piece), 0);
        cr_expect_str_eq(client_receives(), "PONG\r\n" REFUSED);
        client_disconnects();
    }
}

Test(gate, reports_an_error_without_nodes)
{
    client_connects();
    cr_expect_null(strstr(client_receives(), "connect_urls"));
    client_sends(CONNECT);
    cr_expect_str_eq(client_receives(), "-ERR 'no nodes are registered'\r\n");
    cr_expect(gate.is_closing);
    cr_expect_eq(fixture.registry.counts.gate_empty, 1);
    cr_expect_eq(fixture.registry.counts.gate_sent_on, 0);
    client_disconnects();
}

Test(gate, javascript_client_waits_only_twenty_seconds_for_a_node)
{
    client_connects();
    client_receives();
    client_sends("CONNECT {\"lang\":\"nats.js\"}\r\nPING\r\n");
    cr_expect_eq(client_sends_in_pieces("PING\r\n", 1), 0);
    pass(19);
    gate_expire(&gate);
    cr_expect_not(gate.is_closing);
    pass(2);
    gate_expire(&gate);
    cr_expect(gate.is_closing);
    cr_expect_str_eq(client_receives(), "-ERR 'no nodes are registered'\r\n");
    client_disconnects();
}

Test(gate, most_clients_receive_only_the_best_node)
{
    server_registers_with("a", "shop", ",\"connect_urls\":[\"a:1\",\"[::1]:1\",\"bad\"]");
    server_registers_with("b", "shop", ",\"connect_urls\":[\"b:1\"]");
    registry_find(&fixture.registry, bytes_of_str("b"))->load.connections = 1;
    client_connects();
    cr_expect_str_eq(urls_of(client_receives()), "\"a:1\",\"[::1]:1\"");
    client_sends(CONNECT);
    cr_expect_str_eq(client_receives(), REFUSED);
    client_disconnects();
}

/* Go and C clients wait before they try the last server that they know. */
Test(gate, client_that_comes_back_knows_two_urls_besides_the_gate)
{
    server_registers_with("a", "shop", ",\"connect_urls\":[\"[::1]:1\"]");
    client_connects();
    cr_expect_str_eq(urls_of(client_receives()), "\"[::1]:1\",\"[::1]:01\"");
    client_disconnects();
}

static const char *urls_with_tls(void)
{
    const struct gate_port port = {.number = 4222, .has_tls = true};
    bool is_open = gate_open(&gate, &fixture.registry, "192.0.2.1", &port);
    const char *urls;

    cr_assert(is_open);
    urls = urls_of(client_receives());
    client_disconnects();
    return urls;
}

/* Go and C clients expect the gate's host name in a certificate only if the address is new to them. */
Test(gate, tls_client_gets_no_ip_address_as_nodes_spell_it)
{
    server_registers_with("a", "shop", ",\"connect_urls\":[\"10.0.0.1:1\",\"[::1]:1\",\"1a:1\"]");
    cr_expect_str_eq(urls_with_tls(), "\"10.0.0.1:01\",\"[::1]:01\",\"1a:1\"");
}

Test(gate, tls_client_gets_a_single_ip_address_in_two_new_spellings)
{
    server_registers("a");
    cr_expect_str_eq(urls_with_tls(), "\"10.0.0.1:04222\",\"10.0.0.1:004222\"");
}

/* After these two errors, a JavaScript client tries its next server at once, every time. */
Test(gate, javascript_clients_receive_fallback_nodes)
{
    struct server *a = server_registers("a");
    const char *heard;

    for (char id = 'b'; id < 'f'; id++) {
        struct server *server = server_registers(text_of("%c", id));

        member_of(server)->load.connections = (uint64_t)(id - 'a');
    }
    client_connects();
    cr_expect_str_eq(first_url_of(client_receives()), "\"10.0.0.1:4222\"");
    /* No longer the best node, but the one that the client knows. */
    member_of(a)->load.connections = 1;
    client_sends("CONNECT {\"lang\":\"nats.js\"}\r\n");
    heard = client_receives();
    cr_expect_str_eq(urls_of(heard), "\"10.0.0.1:4222\",\"10.0.0.2:4222\",\"10.0.0.3:4222\"");
    cr_expect_str_eq(strstr(heard, "-ERR"), REFUSED "-ERR 'User Authentication Expired'\r\n");
    client_disconnects();
}

Test(gate, node_that_has_left_is_no_fallback)
{
    struct server *a = server_registers("a");

    client_connects();
    server_leaves(a);
    server_registers("b");
    client_receives();
    client_sends("CONNECT {\"lang\":\"nats.ws\"}\r\n");
    cr_expect_str_eq(first_url_of(client_receives()), "\"10.0.0.2:4222\"");
    client_disconnects();
}

Test(gate, first_node_stays_first_among_fallbacks)
{
    char greeted[64];

    for (char id = 'a'; id < 'f'; id++)
        server_registers(text_of("%c", id));
    for (int i = 0; i < 20; i++) {
        client_connects();
        snprintf(greeted, sizeof greeted, "%s", first_url_of(client_receives()));
        client_sends("CONNECT {\"lang\":\"nats.js\"}\r\n");
        cr_expect(strncmp(urls_of(client_receives()), greeted, strlen(greeted)) == 0,
                  "%s is no longer first", greeted);
        client_disconnects();
    }
}

Test(gate, client_is_sent_to_its_own_zone)
{
    const char *why;

    cr_assert(zones_add(&fixture.options.zones, bytes_of_str("192.0.2.0/24"), "east", &why));
    server_registers_with("a", "shop", ",\"zone\":\"west\"");
    server_registers_with("b", "shop", ",\"zone\":\"east\"");
    registry_find(&fixture.registry, bytes_of_str("b"))->load.connections = 1000;
    client_connects_from("192.0.2.9");
    cr_expect_str_eq(first_url_of(client_receives()), "\"10.0.0.2:4222\"");
    client_disconnects();
    client_connects_from("198.51.100.1");
    cr_expect_str_eq(first_url_of(client_receives()), "\"10.0.0.1:4222\"");
    client_disconnects();
    zones_fini(&fixture.options.zones);
}

Test(gate, each_client_counts_once)
{
    struct member *a = member_of(server_registers("a"));

    client_connects();
    cr_expect_eq(a->sent_clients, 1, "counted as soon as INFO is sent");
    client_sends("CONNECT {\"lang\":\"nats.js\"}\r\n");
    client_disconnects();
    cr_expect_eq(a->sent_clients, 1);
}

Test(gate, client_without_connect_is_not_counted)
{
    struct server *a = server_registers("a");

    client_connects();
    client_disconnects();
    cr_expect_eq(member_of(a)->sent_clients, 0);
    client_connects();
    gate_expire(&gate);
    client_disconnects();
    cr_expect_eq(member_of(a)->sent_clients, 0);
    client_connects();
    server_leaves(a);
    client_disconnects();
    cr_expect_eq(fixture.registry.counts.gate_sent_on, 0);
    cr_expect_eq(fixture.registry.counts.gate_greeted, 3);
}

Test(gate, burst_is_spread_evenly_before_connect)
{
    static struct gate herd[1000];
    const char *ids[] = {"a", "b", "c", "d", "e"};
    unsigned sent[5] = {0};

    for (size_t i = 0; i < 5; i++)
        server_registers(ids[i]);
    for (size_t i = 0; i < 1000; i++) {
        bool is_open = gate_open(&herd[i], &fixture.registry, "192.0.2.1",
                                 &(struct gate_port){.number = 4222});

        cr_assert(is_open);
        sent[herd[i].node_id[0] - 'a']++;
    }
    for (size_t i = 0; i < 1000; i++) {
        gate_input(&herd[i], bytes_of_str(CONNECT));
        gate_fini(&herd[i]);
    }
    for (size_t i = 0; i < 5; i++)
        cr_expect_eq(sent[i], 200);
}

/* ---- WebSocket ---- */

static void client_connects_by_websocket(void)
{
    bool is_open = gate_open(&gate, &fixture.registry, "192.0.2.1",
                             &(struct gate_port){.number = 8080, .by_websocket = true});

    cr_assert(is_open);
}

Test(gate, websocket_clients_receive_websocket_urls)
{
    const char *heard;

    server_registers_with("a", "shop", ",\"connect_urls\":[\"a:1\"]");
    server_registers_with(
        "b", "shop",
        ",\"connect_urls\":[\"b:1\"],\"ws_connect_urls\":[\"b:80\",\"[::1]:80\",\"bad\"]");
    server_registers_with("c", "shop",
                          ",\"connect_urls\":[\"c:1\"],\"ws_connect_urls\":[\"c:80\"]");
    registry_find(&fixture.registry, bytes_of_str("b"))->load.connections = 1000;
    registry_find(&fixture.registry, bytes_of_str("c"))->load.connections = 2000;
    client_connects_by_websocket();
    heard = client_receives();
    cr_expect_not_null(strstr(heard, "\"port\":8080,"));
    cr_expect_str_eq(urls_of(heard), "\"b:80\",\"[::1]:80\"");
    client_sends("CONNECT {\"lang\":\"nats.ws\"}\r\n");
    heard = client_receives();
    cr_expect_str_eq(urls_of(heard), "\"b:80\",\"[::1]:80\",\"c:80\"");
    cr_expect_str_eq(strstr(heard, "-ERR"), REFUSED "-ERR 'User Authentication Expired'\r\n");
    cr_expect_eq(gate.ended_by, STATUS_TOO_MANY_CONNECTIONS);
    cr_expect_eq(fixture.registry.counts.gate_sent_on, 1);
    client_disconnects();
}

Test(gate, reports_an_error_without_websocket_nodes)
{
    struct member *a = member_of(server_registers("a"));

    client_connects_by_websocket();
    cr_expect_null(strstr(client_receives(), "connect_urls"));
    client_sends(CONNECT);
    cr_expect_str_eq(client_receives(), "-ERR 'no nodes are registered'\r\n");
    cr_expect_eq(gate.ended_by, STATUS_OK);
    cr_expect_eq(fixture.registry.counts.gate_empty, 1);
    cr_expect_eq(a->sent_clients, 0);
    client_disconnects();
}

/* ---- rejected connections ---- */

static const char *error_after(const char *text)
{
    const char *heard;

    client_connects();
    client_receives();
    client_sends(text);
    cr_expect(gate.is_closing, "\"%s\" is accepted", text);
    heard = client_receives();
    cr_expect_eq(gate_input(&gate, bytes_of_str("more")), 4, "a closing gate discards all input");
    client_disconnects();
    return heard;
}

Test(gate, other_protocols_are_rejected)
{
    server_registers("a");
    cr_expect_str_eq(error_after("GET / HTTP/1.1\r\n\r\n"),
                     "-ERR 'Unknown Protocol Operation'\r\n");
    cr_expect_str_eq(error_after("\x16\x03\x01\x02"), "-ERR 'Unknown Protocol Operation'\r\n");
    cr_expect_str_eq(error_after("CONNECT {\r\n"), "");
    cr_expect_str_eq(error_after("CONNECT {\"verbose\":1}\r\n"), "");
    cr_expect_str_eq(error_after("SUB foo 1\r\n"), "");
    cr_expect_str_eq(error_after("PUB foo 0\r\n\r\n"), "");
    cr_expect_str_eq(error_after("PUB foo 1\r\nx\r\n"), "-ERR 'Maximum Payload Violation'\r\n");
    cr_expect_str_eq(error_after("-ERR 'no'\r\n"), "");
    cr_expect_eq(fixture.registry.counts.gate_refused, 8);
    cr_expect_eq(member_of(&fixture.servers[0])->sent_clients, 0);
}

Test(gate, line_length_is_limited)
{
    char line[2 * GATE_LINE_MAX];

    memset(line, 'x', sizeof line);
    memcpy(line, "CONNECT {\"name\":\"", 17);
    line[sizeof line - 1] = '\0';
    cr_expect_str_eq(error_after(line), "-ERR 'maximum control line exceeded'\r\n");
}

Test(gate, total_input_is_limited)
{
    static char pings[2 * GATE_GREETING_MAX];
    const char *heard;

    for (size_t at = 0; at + 6 < sizeof pings; at += 6)
        memcpy(pings + at, "PING\r\n", 6);
    heard = error_after(pings);
    cr_expect_leq(count_of(heard, "PONG\r\n"), GATE_GREETING_MAX / 6 + 1);
    cr_expect_eq(count_of(heard, "-ERR 'maximum control line exceeded'\r\n"), 1);
}

Test(gate, times_out_without_connect)
{
    client_connects();
    client_receives();
    gate_expire(&gate);
    cr_expect_str_eq(client_receives(), "-ERR 'Authentication Timeout'\r\n");
    cr_expect(gate.is_closing);
    gate_expire(&gate);
    cr_expect_str_eq(client_receives(), "", "a second timeout does nothing");
    client_disconnects();
}

Test(gate, number_of_urls_is_limited)
{
    char more[16384] = ",\"connect_urls\":[\"x:1\"";
    const char *heard;

    for (int i = 0; i < 200; i++)
        snprintf(more + strlen(more), sizeof more - strlen(more), ",\"a-name-of-a-node-%d.x:4222\"",
                 i);
    snprintf(more + strlen(more), sizeof more - strlen(more), "]");
    server_registers_with("a", "shop", more);
    client_connects();
    heard = client_receives();
    cr_expect_eq(count_of(heard, ":4222\""), GATE_URLS_MAX - 1);
    cr_expect_eq(count_of(heard, "\"x:1\""), 1);
    client_disconnects();
}

Test(gate, survives_failed_allocations)
{
    bool has_failed = true;

    server_registers("a");
    for (uint32_t nth = 1; has_failed; nth++) {
        out_of_memory_begin(nth, true);
        if (gate_open(&gate, &fixture.registry, "192.0.2.1", &(struct gate_port){.number = 4222})) {
            gate_input(&gate, bytes_of_str("CONNECT {\"lang\":\"nats.js\"}\r\n"));
            cr_expect(gate.is_closing);
            gate_fini(&gate);
        }
        has_failed = out_of_memory_end();
    }
    cr_expect_eq(fixture.registry.counts.gate_sent_on > 0, true);
    fixture_check();
}
