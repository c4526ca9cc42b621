/* Clients over TLS: libnats, and raw connections with valid and invalid handshakes. */
#include "lib/net/tls/library.h"
#include "tests/support/c/tls_node.h"
#include "tests/unit/support/tls_keys.h"

#include <fcntl.h>
#include <openssl/opensslv.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { MIB = 1024 * 1024, NUMBERED = 50000, CROWD = 20 };

#ifdef NATTER_COVERAGE
#define IDLE_KIB_MAX 2500 /* with the counters */
#else
#define IDLE_KIB_MAX 1300 /* a node with two shards has 1000, and 1700 with libcrypto */
#endif

TestSuite(tls, .fini = tls_node_stop, .timeout = 300);

/* --- libnats --- */

Test(tls, libnats_messages_of_any_size_arrive_whole)
{
    static const int sizes[] = {0, 1, 16383, 16384, 16385, 100000, MIB};
    natsConnection *nc, *other;
    natsSubscription *sub;
    char *payload = malloc(MIB);

    tls_node_start("", "");
    nc = tls_node_connect(NULL);
    other = tls_node_connect(NULL);
    sub = tls_node_subscribe(nc, "sizes");
    for (int i = 0; i < MIB; i++)
        payload[i] = (char)(i * 7 + i / 255);
    for (int round = 0; round < 20; round++) {
        for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++)
            OK(natsConnection_Publish(other, "sizes", payload + round,
                                      sizes[i] - (sizes[i] > round ? round : 0)));
        OK(natsConnection_Flush(other));
        for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++)
            expect_payload(sub, payload + round, sizes[i] - (sizes[i] > round ? round : 0));
    }
    free(payload);
    natsSubscription_Destroy(sub);
    natsConnection_Destroy(nc);
    natsConnection_Destroy(other);
}

Test(tls, many_messages_keep_their_order)
{
    natsConnection *nc, *other;
    natsSubscription *sub;

    tls_node_start("", "");
    nc = tls_node_connect(NULL);
    other = tls_node_connect(NULL);
    sub = tls_node_subscribe(nc, "numbers");
    for (uint32_t i = 0; i < NUMBERED; i++)
        OK(natsConnection_Publish(other, "numbers", &i, sizeof i));
    OK(natsConnection_Flush(other));
    for (uint32_t i = 0; i < NUMBERED; i++)
        expect_payload(sub, &i, sizeof i);
    natsSubscription_Destroy(sub);
    natsConnection_Destroy(nc);
    natsConnection_Destroy(other);
}

/* The client gets the reason, and not "connection reset". libnats does not pass it on if it comes after the handshake,
 * as in TLS 1.3. <name>: its certificate, or NULL. */
static void expect_alert(const char *name)
{
    for (int i = 0; i < 10; i++) {
        natsConnection *nc;
        natsStatus status;
        const char *reason;

        cr_assert_neq(tls_node_try_connect(&nc, name), NATS_OK);
        reason = nats_GetLastError(&status);
        cr_assert(reason != NULL && strstr(reason, "reset") == NULL, "%s", reason);
        cr_assert(LIBRARY_HAS_TLS_1_3 || strstr(reason, "alert") != NULL, "%s", reason);
    }
}

Test(tls, verify_requires_a_certificate_of_the_ca)
{
    natsConnection *nc;

    tls_node_start("verify: true", "");
    nc = tls_node_connect("client");
    expect_delivery(nc, nc);
    natsConnection_Destroy(nc);
    expect_alert(NULL);
    expect_alert("stranger");
    cr_expect(node_logs(node, "client.handshake_failed"));
    nc = tls_node_connect("client");
    natsConnection_Destroy(nc);
}

/* Each user may publish only to its own subject, so the received subject shows the user. */
static const char *users(void)
{
    static char text[1024];
    static const char *const names[][2] = {{"ali@shop.example", "who.mail"},
                                           {"ali.shop.example", "who.host"},
                                           {"spiffe://shop/ali", "who.uri"},
                                           {"CN=client", "who.subject"}};
    int len = snprintf(text, sizeof text, "authorization { users: [\n");

    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        len +=
            snprintf(text + len, sizeof text - (size_t)len,
                     "{ user: \"%s\", permissions: { publish: %s } }\n", names[i][0], names[i][1]);
    }
    snprintf(text + len, sizeof text - (size_t)len, "] }");
    return text;
}

static void publish_as_each_user(const char *certificate)
{
    static const char *const subjects[] = {"who.subject", "who.uri", "who.host", "who.mail"};
    natsConnection *nc = tls_node_connect(certificate);

    for (size_t i = 0; i < sizeof subjects / sizeof subjects[0]; i++)
        OK(natsConnection_PublishString(nc, subjects[i], certificate));
    OK(natsConnection_Flush(nc));
    natsConnection_Destroy(nc);
}

Test(tls, verify_and_map_authenticates_by_certificate)
{
    static const char *const names[] = {"mail", "host", "uri"};
    natsConnection *nc;
    natsSubscription *sub;
    natsMsg *msg;

    tls_node_start("verify_and_map: true", users());
    nc = tls_node_connect("client");
    sub = tls_node_subscribe(nc, "who.*");
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        publish_as_each_user(names[i]);
        OK(natsSubscription_NextMsg(&msg, sub, TIMEOUT_MS));
        cr_expect_str_eq(natsMsg_GetSubject(msg) + strlen("who."), names[i]);
        natsMsg_Destroy(msg);
    }
    OK(natsConnection_PublishString(nc, "who.subject", "last"));
    expect_payload(sub, "last", 4);
    natsSubscription_Destroy(sub);
    natsConnection_Destroy(nc);
    cr_expect_neq(tls_node_try_connect(&nc, "server"), NATS_OK, "no user has this name");
    cr_expect(node_is_reference() || node_logs(node, "certificate=\"CN=server\""));
}

/* --- raw connections --- */

/* bcrypt hash of "sesame" at the lowest cost. */
#define HASH "$2b$04$ZkTolje/vk5bzC58jiz94eZUthYrA7NMrkDA2Gj/OctRNoN4APV5a"

/* CONNECT and everything after it arrive in one TLS record. While the password is checked, the rest is already
 * decrypted, so epoll does not report it. */
Test(tls, input_after_hashed_password_is_processed)
{
    static char text[15 << 10];
    struct secure secure;
    size_t len;

    tls_node_start("", "authorization { user: ali, password: \"" HASH "\" }");
    tls_client_dial(&secure);
    len = (size_t)snprintf(text, sizeof text,
                           "CONNECT {\"verbose\":false,\"user\":\"ali\","
                           "\"pass\":\"sesame\"}\r\nSUB foo 1\r\n");
    while (len < sizeof text - 64)
        len += (size_t)snprintf(text + len, sizeof text - len, "PUB bar 10\r\n0123456789\r\n");
    snprintf(text + len, sizeof text - len, "PUB foo 4\r\nlast\r\n");
    cr_assert(secure_send(&secure, text));
    cr_expect(secure_expect(&secure, "MSG foo 1 4\r\nlast\r\n"));
    secure_close(&secure);
}

static void join_with_tls_first(struct secure *secure)
{
    struct wire wire;

    cr_assert(wire_open(&wire, node_port(node), 0));
    cr_assert(tls_client_begin(secure, &wire, "ca.pem"));
    cr_expect(secure_expect(secure, "INFO {"));
    cr_expect(secure_expect(secure, "\"tls_required\":true"));
    cr_assert(secure_send(secure, CONNECT));
    cr_assert(secure_expect(secure, "PONG\r\n"));
}

/* All send their ClientHello before the node answers the first, so one turn of its loop cannot serve them all. */
Test(tls, simultaneous_handshakes_all_succeed)
{
    static struct secure all[CROWD];
    struct tls_context *of_client = tls_client_context("ca.pem");
    int64_t deadline = now_ms() + NODE_DEADLINE_MS;
    unsigned left = CROWD;

    tls_node_start("timeout: 60", "");
    for (size_t i = 0; i < CROWD; i++) {
        struct wire wire;

        cr_assert(wire_open(&wire, node_port(node), 0));
        cr_assert(wire_expect_info(&wire));
        stream_init(&all[i].stream, dup(wire.fd));
        wire_close(&wire);
        cr_assert_eq(fcntl(all[i].stream.fd, F_SETFL, O_NONBLOCK), 0);
        cr_assert(tls_stream_begin(&all[i].stream, of_client, "localhost"));
    }
    tls_context_unref(of_client);
    node_signal(node, SIGSTOP);
    for (; left > 0 && now_ms() < deadline; sleep_ms(1)) {
        left = 0;
        for (size_t i = 0; i < CROWD; i++)
            left += tls_stream_handshake(&all[i].stream) == STREAM_AGAIN;
        node_signal(node, SIGCONT);
    }
    for (size_t i = 0; i < CROWD; i++) {
        cr_expect(secure_send(&all[i], CONNECT));
        cr_expect(secure_expect(&all[i], "PONG\r\n"));
        secure_close(&all[i]);
    }
}

/* Whether the plaintext INFO contains <text>. INFO is not taken. */
static bool plaintext_info_contains(struct wire *wire, const char *text)
{
    int64_t deadline = now_ms() + NODE_DEADLINE_MS;

    while (wire->len == 0 || memmem(wire->data, wire->len, "\r\n", 2) == NULL) {
        if (wire_more(wire, deadline) != WIRE_OPEN)
            return false;
    }
    return memmem(wire->data, wire->len, text, strlen(text)) != NULL;
}

Test(tls, plaintext_info_announces_tls_and_verify)
{
    struct wire wire;

    tls_node_start("verify: true", "");
    cr_assert(wire_open(&wire, node_port(node), 0));
    cr_expect(plaintext_info_contains(&wire, "\"tls_required\":true"));
    cr_expect(plaintext_info_contains(&wire, "\"tls_verify\":true"));
    cr_expect_not(plaintext_info_contains(&wire, "tls_available"));
    wire_close(&wire);
}

Test(tls, client_without_tls_is_closed_without_error)
{
    struct wire wire;
    struct secure secure;

    tls_node_start("", "");
    cr_assert(wire_open(&wire, node_port(node), 0));
    cr_expect(wire_expect_info(&wire));
    wire_send_text(&wire, CONNECT);
    cr_expect(wire_expect_closed(&wire));
    wire_close(&wire);
    cr_expect(node_logs(node, "the other side does not encrypt"));
    tls_client_join(&secure);
    secure_close(&secure);
}

Test(tls, silent_client_is_closed_after_tls_timeout)
{
    struct wire wire, silent;

    tls_node_start("timeout: 0.2", "");
    cr_assert(wire_open(&silent, node_port(node), 0));
    cr_expect(wire_expect_info(&silent));
    cr_expect(wire_expect_closed(&silent));
    cr_assert(wire_open(&wire, node_port(node), 0));
    cr_expect(wire_expect_info(&wire));
    wire_send(&wire, "\x16\x03\x01\x01\x00\x01", 6); /* and nothing more */
    cr_expect(wire_expect_closed(&wire));
    wire_close(&wire);
    wire_close(&silent);
}

/* The node answers a broken handshake with a TLS alert, type 21. */
Test(tls, broken_handshake_closes_only_its_connection)
{
    struct secure secure;
    struct wire wire;

    tls_node_start("", "");
    tls_client_join(&secure);
    for (size_t len = 1; len < 60; len++) {
        static const char record[] = {0x16, 3, 1, 0, 0x30};
        char bytes[64];

        memset(bytes, (int)(len * 41), sizeof bytes);
        memcpy(bytes, record, sizeof record);
        cr_assert(wire_open(&wire, node_port(node), 0));
        cr_expect(wire_expect_info(&wire));
        wire_send(&wire, bytes, len);
        if (len % 2 == 0)
            wire_reset(&wire);
        else
            wire_close(&wire);
    }
    cr_assert(wire_open(&wire, node_port(node), 0));
    cr_expect(wire_expect_info(&wire));
    wire_send(&wire, "\x16GET / HTTP/1.1\r\n\r\n", 19);
    cr_expect(wire_expect_cut_off(&wire));
    wire_close(&wire);
    cr_expect(secure_send(&secure, "PING\r\n"));
    cr_expect(secure_expect(&secure, "PONG\r\n"));
    secure_close(&secure);
}

/* The records arrive while the node is stopped. It takes them from the socket at once, and needs many turns to decrypt
 * them. */
Test(tls, records_of_one_byte_are_all_read)
{
    struct secure secure;

    tls_node_start("", "");
    tls_client_join(&secure);
    cr_assert_eq(kill(node_pid(node), SIGSTOP), 0);
    cr_expect(secure_send(&secure, "PING"));
    for (int i = 0; i < 6 * TLS_READ_RECORDS_MAX; i++)
        cr_expect(secure_send(&secure, " "));
    cr_expect(secure_send(&secure, "\r\n"));
    cr_assert_eq(kill(node_pid(node), SIGCONT), 0);
    cr_expect(secure_expect(&secure, "PONG\r\n"));
    secure_close(&secure);
}

Test(tls, errors_are_sent_encrypted)
{
    struct secure secure;

    tls_node_start("", "");
    tls_client_join(&secure);
    cr_expect(secure_send(&secure, "NONSENSE\r\n"));
    cr_expect(secure_expect(&secure, "-ERR 'Unknown Protocol Operation'\r\n"));
    cr_expect(secure_expect_closed(&secure));
    secure_close(&secure);
}

Test(tls, auth_timeout_does_not_include_tls_timeout)
{
    struct secure secure;

    tls_node_start("timeout: 600", "authorization { user: ali, password: sesame, timeout: 0.2 }");
    tls_client_dial(&secure);
    cr_expect(secure_expect(&secure, "-ERR 'Authentication Timeout'\r\n"));
    cr_expect(secure_expect_closed(&secure));
    secure_close(&secure);
}

Test(tls, max_connections_sends_no_plaintext_error)
{
    struct secure secure;
    struct wire wire;

    tls_node_start("", "max_connections: 1");
    tls_client_join(&secure);
    cr_assert(wire_open(&wire, node_port(node), 0));
    cr_expect(wire_expect_cut_off(&wire));
    wire_close(&wire);
    secure_close(&secure);
}

/* Applies to new connections. Tests shorten timeouts only here, after their clients have completed the handshake:
 * a busy machine may need long. */
static void reload_tls(const char *tls, const char *others)
{
    node_configure(node, tls_node_config("server", tls, others));
    node_signal(node, SIGHUP);
    cr_expect(node_logs(node, "reload.done"));
}

Test(tls, tls_first_sends_no_plaintext_before_handshake)
{
    struct secure secure;
    struct wire wire;

    tls_node_start("handshake_first: true", "");
    join_with_tls_first(&secure);
    reload_tls("handshake_first: true, timeout: 0.3", "");
    cr_assert(wire_open(&wire, node_port(node), 0));
    cr_expect(wire_expect_closed(&wire));
    wire_close(&wire);
    secure_close(&secure);
}

Test(tls, tls_first_auto_falls_back_to_plaintext_info)
{
    struct secure first, second;

    tls_node_start("handshake_first: auto", "");
    tls_client_join(&first);
    cr_expect(secure_send(&first, "PING\r\n"));
    cr_expect(secure_expect(&first, "PONG\r\n"));
    secure_close(&first);
    reload_tls("handshake_first: \"1h\", timeout: 60", "");
    join_with_tls_first(&second);
    secure_close(&second);
}

Test(tls, allow_non_tls_accepts_both)
{
    struct secure secure;
    struct wire wire;

    tls_node_start("", "allow_non_tls: true");
    tls_client_join(&secure);
    reload_tls("timeout: 0.2", "allow_non_tls: true");
    cr_assert(wire_open(&wire, node_port(node), 0));
    cr_expect(plaintext_info_contains(&wire, "\"tls_available\":true"));
    cr_expect_not(plaintext_info_contains(&wire, "tls_required"));
    cr_expect(wire_expect_info(&wire));
    wire_send_text(&wire, CONNECT "SUB a 1\r\nPING\r\n");
    cr_expect(wire_expect(&wire, "PONG\r\n"));
    cr_expect(wire_expect(&wire, "PONG\r\n"));
    cr_expect(secure_send(&secure, "PUB a 2\r\nhi\r\n"));
    cr_expect(wire_expect(&wire, "MSG a 1 2\r\nhi\r\n"));
    wire_close(&wire);
    secure_close(&secure);
}

Test(tls, incomplete_tls_configuration_is_rejected)
{
    struct node_run run;

    node_run((const char *[]){"--tls", "-p", "-1", NULL}, &run);
    cr_expect_neq(run.status, 0);
    cr_expect_neq(strstr(run.output, "tls: no certificate"), NULL, "%s", run.output);
    node_run((const char *[]){"-p", "-1", "--tlscert", key_file("server.pem"), "--tlskey",
                              key_file("client.key"), NULL},
             &run);
    cr_expect_neq(run.status, 0);
    cr_expect_neq(strstr(run.output, "does not match the certificate"), NULL, "%s", run.output);
}

static bool uses_libcrypto(void)
{
    char command[64];

    snprintf(command, sizeof command, "grep -q libcrypto /proc/%d/maps", (int)node_pid(node));
    return system(command) == 0;
}

/* It takes memory, so nodes load it only if they need it. */
Test(tls, libcrypto_is_loaded_with_the_first_certificate)
{
    if (node_is_reference())
        return;
    node = node_start("");
    cr_expect_not(uses_libcrypto());
    cr_expect(!node_has_steady_memory() || node_anonymous_kib(node) < IDLE_KIB_MAX, "%lld KiB",
              (long long)node_anonymous_kib(node));
    reload_tls("", "");
    cr_expect(uses_libcrypto());
}

Test(tls, missing_libcrypto_is_reported)
{
    char folder[] = "/tmp/natter-libcrypto.XXXXXX";
    char file[sizeof folder + 32];
    struct node_run run;

    if (node_is_reference())
        return;
    cr_assert_not_null(mkdtemp(folder));
    snprintf(file, sizeof file, "%s/libcrypto.so.%d", folder, OPENSSL_SHLIB_VERSION);
    fclose(fopen(file, "w"));
    setenv("LD_LIBRARY_PATH", folder, 1);
    node_run((const char *[]){"-p", "-1", "--tlscert", key_file("server.pem"), "--tlskey",
                              key_file("server.key"), NULL},
             &run);
    unsetenv("LD_LIBRARY_PATH");
    unlink(file);
    rmdir(folder);
    cr_expect_neq(run.status, 0);
    cr_expect_neq(strstr(run.output, "the HTTP API need libcrypto.so"), NULL, "%s", run.output);
}
