/* tls_node: a node with TLS, and its clients: libnats, and raw connections.
 *
 * Certificates are those of support/make_keys, by their names without ".pem". Suites use tls_node_stop() as .fini.
 *
 * Threads  The test's thread. A helper that fails also fails the test, unless it returns a result. */
#ifndef NATTER_TESTS_SUPPORT_C_TLS_NODE_H
#define NATTER_TESTS_SUPPORT_C_TLS_NODE_H

#include "tests/support/c/node.h"
#include "tests/support/c/secure.h"

#include <criterion/criterion.h>
#include <nats/nats.h>

enum { TIMEOUT_MS = 45000 };

#define OK(call) cr_assert_eq((call), NATS_OK, "%s: %s", #call, nats_GetLastError(NULL))

#define CONNECT "CONNECT {\"verbose\":false,\"pedantic\":false,\"protocol\":1}\r\nPING\r\n"

extern struct node *node; /* the test's node; NULL before it starts */

/* A configuration with <certificate>. <more> is added to its "tls" block, <beside> outside of it. Valid until the
 * next call. */
const char *tls_node_config(const char *certificate, const char *more, const char *beside);

/* Starts the node with the certificate "server". */
void tls_node_start(const char *more, const char *beside);
void tls_node_stop(void);

/* --- libnats; <certificate>: the client's, NULL for none --- */

natsStatus tls_node_try_connect(natsConnection **nc, const char *certificate);
natsConnection *tls_node_connect(const char *certificate);
natsSubscription *tls_node_subscribe(natsConnection *nc, const char *subject);
void expect_payload(natsSubscription *sub, const void *payload, int len);

/* Checks that a message published by <from> reaches <to>. */
void expect_delivery(natsConnection *from, natsConnection *to);

/* --- raw connections --- */

/* Settings of a client that trusts the CA certificate <ca>. Release them with tls_context_unref(). */
struct tls_context *tls_client_context(const char *ca);

/* Starts TLS on <wire> with secure_begin(). False: the client rejects the node's certificate. */
bool tls_client_begin(struct secure *secure, struct wire *wire, const char *ca);

/* Takes the plaintext INFO, then starts TLS. */
void tls_client_dial(struct secure *secure);

/* The same, then sends CONNECT and waits for PONG. */
void tls_client_join(struct secure *secure);

#endif
