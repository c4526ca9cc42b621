/* mixed: a cluster of natter nodes and nats-servers with libnats clients, for one test.
 *
 * NATTER_NATS_SERVER is the path of the nats-server; default: the one of Debian 12. node.h tells how to choose the
 * natter program.
 *
 *     mixed_begin_kinds("natter nats");
 *     natsConnection *publisher = mixed_client(0), *subscriber = mixed_client(1);
 *     natsSubscription *sub = mixed_subscribe(subscriber, "news");
 *     mixed_settle(subscriber, publisher);
 *     ...
 *     mixed_end();
 *
 * Interest takes time to reach other servers: messages published before mixed_settle() may be lost, later ones may not.
 *
 * Ownership  Owns the cluster, clients and subscriptions until mixed_end().
 * Threads    The test's thread. A helper that fails also fails the test. */
#ifndef NATTER_TESTS_SUPPORT_C_MIXED_H
#define NATTER_TESTS_SUPPORT_C_MIXED_H

#include "tests/support/c/cluster.h"

#include <criterion/criterion.h>
#include <jansson.h>
#include <nats/nats.h>
#include <stddef.h>
#include <stdint.h>

enum {
    MIXED_TIMEOUT_MS = 45000, /* timeout for expected events */
    MIXED_PLACES_MAX = 6
};

#define OK(call) cr_assert_eq((call), NATS_OK, "%s: %s", #call, nats_GetLastError(NULL))

/* Fills <places>, one for each word in <kinds>: "natter" or "nats". Returns their number. */
size_t mixed_kinds(const char *kinds, struct cluster_place places[]);

/* mixed_plan() reserves the places of a cluster. mixed_begin() also starts all servers and waits for the full mesh. */
struct cluster *mixed_plan(const struct cluster_place places[], size_t count);
struct cluster *mixed_begin(const struct cluster_place places[], size_t count);
struct cluster *mixed_begin_kinds(const char *kinds);

/* Frees all clients, and checks that all servers end without errors. */
void mixed_end(void);

/* For .fini of every suite: after a failed test, prints the servers' logs. */
void mixed_fini(void);

/* A client that does not reconnect to other servers. */
natsConnection *mixed_client(size_t at);
natsConnection *mixed_client_without_echo(size_t at);
natsConnection *mixed_client_as(size_t at, const char *user); /* the password is the user's name */
void mixed_disconnect(natsConnection *nc); /* closes it before the end of the test */

/* Subscriptions without limits for pending messages. */
natsSubscription *mixed_subscribe(natsConnection *nc, const char *subject);
natsSubscription *mixed_subscribe_queue(natsConnection *nc, const char *subject, const char *queue);
void mixed_unsubscribe(natsSubscription *sub);

/* Answers each request with its own payload. */
natsSubscription *mixed_responder(natsConnection *nc, const char *subject, const char *queue);

/* Waits until the server of <publisher> knows all current subscriptions of <subscriber>. */
void mixed_settle(natsConnection *subscriber, natsConnection *publisher);

/* Repeats a request until it is answered; until it fails with "no responders". */
void mixed_request_until_answered(natsConnection *nc, const char *subject);
void mixed_request_until_no_responders(natsConnection *nc, const char *subject);

/* The next message as "subject payload"; "": none within <timeout_ms>. Valid until the next call. */
const char *mixed_next_message(natsSubscription *sub, int64_t timeout_ms);
void mixed_expect(natsSubscription *sub, const char *text);

/* Checks that no message from <publisher> is pending: one published to <subject> now must arrive next. */
void mixed_expect_nothing_from(natsSubscription *sub, natsConnection *publisher,
                               const char *subject);

/* A message with headers, one of them twice, and a body. <reply> may be NULL. */
void mixed_publish_headers(natsConnection *nc, const char *subject, const char *reply);
void mixed_expect_headers(natsSubscription *sub, const char *reply);

/* Numbered messages with the number of their publisher. */
void mixed_publish_number(natsConnection *nc, const char *subject, uint32_t publisher,
                          uint32_t number);
uint32_t mixed_next_number(natsSubscription *sub, uint32_t *publisher);

/* Waits until all <subs> together have <total> pending messages, and fails if there are more. */
void mixed_wait_for_pending(natsSubscription *const subs[], size_t count, uint64_t total);
uint64_t mixed_pending(natsSubscription *sub);

/* Checks that <subs> received the numbers 0 to <count> - 1, each once, from any publisher, and each subscription
 * at least <least> of them. */
void mixed_expect_shares(natsSubscription *const subs[], size_t members, uint32_t count,
                         uint64_t least);

/* The INFO that a new connection to <port> receives, a client port or a route port. The caller releases it. */
json_t *mixed_read_info(uint16_t port);

#endif
