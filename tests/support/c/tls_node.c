#include "tests/support/c/tls_node.h"

#include "tests/unit/support/tls_keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct node *node;

const char *tls_node_config(const char *certificate, const char *more, const char *beside)
{
    static char text[2048];
    char cert[64];
    char key[64];

    snprintf(cert, sizeof cert, "%s.pem", certificate);
    snprintf(key, sizeof key, "%s.key", certificate);
    snprintf(text, sizeof text,
             "tls { cert_file: \"%s\", key_file: \"%s\", ca_file: \"%s\"\n%s }\n%s\n",
             key_file(cert), key_file(key), key_file("ca.pem"), more, beside);
    return text;
}

void tls_node_start(const char *more, const char *beside)
{
    node = node_start(tls_node_config("server", more, beside));
}

/* libnats 3.4 frees memory at exit that OpenSSL frees again, so skip exit handlers. */
static void end_at_once(int status, void *arg)
{
    (void)arg;
    fflush(NULL);
    _exit(status);
}

void tls_node_stop(void)
{
    if (node != NULL)
        cr_expect(node_stop(node));
    nats_Close();
    on_exit(end_at_once, NULL);
}

/* --- libnats --- */

static void ignore_error(natsConnection *nc, natsSubscription *sub, natsStatus error, void *arg)
{
    (void)nc, (void)sub, (void)error, (void)arg;
}

natsStatus tls_node_try_connect(natsConnection **nc, const char *certificate)
{
    char cert[64];
    char key[64];
    natsOptions *options;
    natsStatus status;

    OK(natsOptions_Create(&options));
    OK(natsOptions_SetURL(options, node_url(node)));
    OK(natsOptions_SetAllowReconnect(options, false));
    OK(natsOptions_SetMaxPendingMsgs(options, 10 * 1000 * 1000));
    OK(natsOptions_SetErrorHandler(options, ignore_error, NULL));
    OK(natsOptions_SetSecure(options, true));
    OK(natsOptions_LoadCATrustedCertificates(options, key_file("ca.pem")));
    OK(natsOptions_SetExpectedHostname(options, "localhost"));
    if (certificate != NULL) {
        snprintf(cert, sizeof cert, "%s.pem", certificate);
        snprintf(key, sizeof key, "%s.key", certificate);
        OK(natsOptions_LoadCertificatesChain(options, key_file(cert), key_file(key)));
    }
    status = natsConnection_Connect(nc, options);
    natsOptions_Destroy(options);
    return status;
}

natsConnection *tls_node_connect(const char *certificate)
{
    natsConnection *nc;

    OK(tls_node_try_connect(&nc, certificate));
    return nc;
}

natsSubscription *tls_node_subscribe(natsConnection *nc, const char *subject)
{
    natsSubscription *sub;

    OK(natsConnection_SubscribeSync(&sub, nc, subject));
    OK(natsSubscription_SetPendingLimits(sub, -1, -1));
    OK(natsConnection_Flush(nc));
    return sub;
}

void expect_payload(natsSubscription *sub, const void *payload, int len)
{
    natsMsg *msg;

    OK(natsSubscription_NextMsg(&msg, sub, TIMEOUT_MS));
    cr_assert_eq(natsMsg_GetDataLength(msg), len);
    cr_assert_eq(memcmp(natsMsg_GetData(msg), payload, (size_t)len), 0);
    natsMsg_Destroy(msg);
}

void expect_delivery(natsConnection *from, natsConnection *to)
{
    natsSubscription *sub = tls_node_subscribe(to, "echo");

    OK(natsConnection_PublishString(from, "echo", "hello"));
    expect_payload(sub, "hello", 5);
    natsSubscription_Destroy(sub);
}

/* --- raw connections --- */

struct tls_context *tls_client_context(const char *ca)
{
    struct tls_settings settings = {.ca_file = key_file(ca)};
    struct net_error error;
    struct tls_context *made = tls_context_new(TLS_CLIENT, &settings, &error);

    cr_assert_not_null(made, "%s", error.text);
    return made;
}

bool tls_client_begin(struct secure *secure, struct wire *wire, const char *ca)
{
    struct tls_context *of_client = tls_client_context(ca);
    bool has_begun = secure_begin(secure, wire, of_client, "localhost");

    tls_context_unref(of_client);
    return has_begun;
}

void tls_client_dial(struct secure *secure)
{
    struct wire wire;

    cr_assert(wire_open(&wire, node_port(node), 0));
    cr_assert(wire_expect_info(&wire));
    cr_assert(tls_client_begin(secure, &wire, "ca.pem"));
}

void tls_client_join(struct secure *secure)
{
    tls_client_dial(secure);
    cr_assert(secure_send(secure, CONNECT));
    cr_assert(secure_expect(secure, "PONG\r\n"));
}
