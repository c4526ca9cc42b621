/* Certificates that change while a node runs, by a reload or because their files change. */
#include "tests/support/c/tls_node.h"
#include "tests/unit/support/tls_keys.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

TestSuite(tls_renewal, .fini = tls_node_stop, .timeout = 300);

/* --- reload --- */

static bool is_certificate_of(const char *ca)
{
    struct secure secure;
    struct wire wire;
    bool is;

    cr_assert(wire_open(&wire, node_port(node), 0));
    cr_assert(wire_expect_info(&wire));
    is = tls_client_begin(&secure, &wire, ca);
    secure_close(&secure);
    return is;
}

Test(tls_renewal, reload_uses_new_certificate_for_new_clients)
{
    struct secure old;

    tls_node_start("", "");
    tls_client_join(&old);
    node_configure(node, tls_node_config("stranger", "", ""));
    node_signal(node, SIGHUP);
    cr_expect(node_logs(node, "reload.done"));
    cr_expect_not(is_certificate_of("ca.pem"), "the certificate is still the old one");
    cr_expect(secure_send(&old, "PING\r\n"));
    cr_expect(secure_expect(&old, "PONG\r\n"));
    secure_close(&old);
}

Test(tls_renewal, reload_of_invalid_certificate_keeps_the_old_one)
{
    tls_node_start("", "");
    node_configure(node, tls_node_config("ed25519", "", ""));
    node_signal(node, SIGHUP);
    cr_expect(node_logs(node, "Ed25519"));
    cr_expect(node_logs(node, "reload.failed"));
    cr_expect(is_certificate_of("ca.pem"));
}

/* The client's key, or one that no client has. */
static const char *pinned(bool is_clients)
{
    static char text[256];
    char pin[65] = "0000000000000000000000000000000000000000000000000000000000000000";
    FILE *file = fopen(key_file("client.pin"), "r");

    cr_assert_not_null(file);
    if (is_clients)
        cr_assert_eq(fread(pin, 1, 64, file), 64);
    fclose(file);
    snprintf(text, sizeof text, "verify: true, pinned_certs: [\"%s\"]", pin);
    return text;
}

Test(tls_renewal, client_whose_key_is_unpinned_is_disconnected)
{
    int64_t deadline = now_ms() + NODE_DEADLINE_MS;
    natsConnection *nc;

    tls_node_start("verify: true", "");
    nc = tls_node_connect("client");
    node_configure(node, tls_node_config("server", pinned(true), ""));
    node_signal(node, SIGHUP);
    cr_expect(node_logs(node, "reload.done"));
    expect_delivery(nc, nc);
    node_configure(node, tls_node_config("server", pinned(false), ""));
    node_signal(node, SIGHUP);
    while (!natsConnection_IsClosed(nc) && now_ms() < deadline)
        sleep_ms(1);
    cr_expect(natsConnection_IsClosed(nc));
    natsConnection_Destroy(nc);
    cr_expect_neq(tls_node_try_connect(&nc, "client"), NATS_OK);
}

/* A hub with a WebSocket port, which accepts these keys. */
static const char *hub_config(unsigned port, const char *websocket_tls)
{
    static char text[4096];
    char websocket[2048];

    snprintf(websocket, sizeof websocket, "websocket { listen: \"localhost:%u\", %s }", port,
             tls_node_config("server", websocket_tls, ""));
    snprintf(text, sizeof text, "leafnodes { listen: \"127.0.0.1:-1\" }\n%s", websocket);
    return text;
}

Test(tls_renewal, leaf_node_whose_key_is_unpinned_at_the_websocket_port_is_disconnected)
{
    unsigned port = node_free_port();
    char remote[1024];
    struct node *leaf;

    node = node_start(hub_config(port, pinned(true)));
    snprintf(remote, sizeof remote,
             "leafnodes { remotes: [ { url: \"wss://localhost:%u\", %s } ] }", port,
             tls_node_config("client", "", ""));
    leaf = node_start(remote);
    cr_assert(node_logs(node, "leafnode.connected"));
    node_configure(node, hub_config(port, pinned(false)));
    node_signal(node, SIGHUP);
    cr_expect(node_logs(node, "leafnode.disconnected"));
    cr_expect(node_stop(leaf));
}

/* --- renewed certificate files --- */

/* Writes a directory as Kubernetes mounts a secret: files link to ..data, which links to the current directory. */
static void write_secret(const char *certificate, const char *cut)
{
    char line[2048];

    snprintf(
        line, sizeof line,
        "cd '%s' && rm -rf secret/%s && mkdir -p secret/%s && %s <%s.pem >secret/%s/tls.crt && "
        "cp %s.key secret/%s/tls.key && ln -s %s secret/..new && mv -T secret/..new secret/..data",
        key_file(""), certificate, certificate, cut, certificate, certificate, certificate,
        certificate, certificate);
    cr_assert_eq(system(line), 0);
}

/* Publishes numbers from 0 until the node uses a certificate of <ca>. Returns their count. */
static uint32_t publish_until_certificate_of(natsConnection *nc, const char *ca)
{
    int64_t deadline = now_ms() + NODE_DEADLINE_MS;
    uint32_t number = 0;

    while (!is_certificate_of(ca)) {
        cr_assert_lt(now_ms(), deadline, "the certificate is still the old one");
        for (uint32_t end = number + 500; number < end; number++)
            OK(natsConnection_Publish(nc, "numbers", &number, sizeof number));
    }
    return number;
}

Test(tls_renewal, renewed_certificate_files_are_loaded_and_invalid_ones_ignored)
{
    char text[2048];
    natsConnection *nc, *other;
    natsSubscription *sub;
    uint32_t count;

    write_secret("server", "cat");
    snprintf(text, sizeof text, "tls { cert_file: \"%s\", key_file: \"%s\" }",
             key_file("secret/..data/tls.crt"), key_file("secret/..data/tls.key"));
    node = node_start(text);
    nc = tls_node_connect(NULL);
    other = tls_node_connect(NULL);
    sub = tls_node_subscribe(nc, "numbers");
    write_secret("rsa", "head -c 300"); /* incomplete */
    cr_expect(node_logs(node, "tls.failed"));
    cr_expect(is_certificate_of("ca.pem"));
    write_secret("stranger", "cat");
    count = publish_until_certificate_of(other, "others/ca.pem");
    cr_expect_gt(count, 0);
    OK(natsConnection_Flush(other));
    for (uint32_t i = 0; i < count; i++)
        expect_payload(sub, &i, sizeof i);
    natsSubscription_Destroy(sub);
    natsConnection_Destroy(nc);
    natsConnection_Destroy(other);
}
