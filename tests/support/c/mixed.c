#include "tests/support/c/mixed.h"

#include "tests/support/c/node.h"
#include "tests/support/c/wire.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    CLIENTS_MAX = 64,
    SUBSCRIPTIONS_MAX = 8192,
    SETTLE_EVERY_MS = 5,
    REQUEST_EVERY_MS = 200,
    TEXT_BYTES = 256
};

static struct cluster *cluster;
static natsConnection *clients[CLIENTS_MAX];
static size_t client_count;
static struct {
    natsSubscription *sub;
    natsConnection *nc;
} subscriptions[SUBSCRIPTIONS_MAX];
static size_t subscription_count;

static const char *nats_server(void)
{
    const char *path = getenv("NATTER_NATS_SERVER");

    return path != NULL && path[0] != '\0' ? path : "/usr/sbin/nats-server";
}

size_t mixed_kinds(const char *kinds, struct cluster_place places[])
{
    size_t count = 0;

    for (const char *at = kinds; *at != '\0'; at += strspn(at, " ")) {
        size_t len = strcspn(at, " ");
        cr_assert_lt(count, MIXED_PLACES_MAX);
        places[count] = (struct cluster_place){0};
        if (len == 4 && strncmp(at, "nats", len) == 0)
            places[count].program = nats_server();
        else
            cr_assert(len == 6 && strncmp(at, "natter", len) == 0, "no such kind: %s", at);
        at += len;
        count++;
    }
    return count;
}

struct cluster *mixed_plan(const struct cluster_place places[], size_t count)
{
    cr_assert_null(cluster);
    cluster = cluster_new(places, count);
    return cluster;
}

struct cluster *mixed_begin(const struct cluster_place places[], size_t count)
{
    mixed_plan(places, count);
    cluster_start_all(cluster);
    cr_assert(cluster_meshed(cluster));
    return cluster;
}

struct cluster *mixed_begin_kinds(const char *kinds)
{
    struct cluster_place places[MIXED_PLACES_MAX];
    size_t count = mixed_kinds(kinds, places);

    return mixed_begin(places, count);
}

/* No message may be in flight to <i>: libnats up to 3.5 crashes if one arrives while its subscription is destroyed. */
static void forget_subscription(size_t i)
{
    natsSubscription_Destroy(subscriptions[i].sub);
    subscriptions[i] = subscriptions[--subscription_count];
}

void mixed_disconnect(natsConnection *nc)
{
    natsConnection_Close(nc);
    for (size_t i = subscription_count; i-- > 0;) {
        if (subscriptions[i].nc == nc)
            forget_subscription(i);
    }
    for (size_t i = client_count; i-- > 0;) {
        if (clients[i] == nc)
            clients[i] = clients[--client_count];
    }
    natsConnection_Destroy(nc);
}

void mixed_end(void)
{
    struct cluster *ended = cluster;

    while (client_count > 0)
        mixed_disconnect(clients[0]);
    cluster = NULL;
    cr_assert(cluster_end(ended));
}

void mixed_fini(void)
{
    cluster_abandon(cluster);
    cluster = NULL;
    nats_Close();
}

static natsConnection *open_client(size_t at, bool no_echo, const char *user)
{
    natsOptions *options;
    natsConnection *nc;

    cr_assert_lt(client_count, CLIENTS_MAX);
    OK(natsOptions_Create(&options));
    OK(natsOptions_SetURL(options, cluster_url(cluster, at)));
    OK(natsOptions_SetAllowReconnect(options, false));
    OK(natsOptions_SetNoEcho(options, no_echo));
    if (user != NULL)
        OK(natsOptions_SetUserInfo(options, user, user));
    OK(natsOptions_SetTimeout(options, MIXED_TIMEOUT_MS));
    OK(natsConnection_Connect(&nc, options));
    natsOptions_Destroy(options);
    clients[client_count++] = nc;
    return nc;
}

natsConnection *mixed_client(size_t at)
{
    return open_client(at, false, NULL);
}

natsConnection *mixed_client_as(size_t at, const char *user)
{
    return open_client(at, false, user);
}

natsConnection *mixed_client_without_echo(size_t at)
{
    return open_client(at, true, NULL);
}

static natsSubscription *add_subscription(natsConnection *nc, natsSubscription *sub)
{
    cr_assert_lt(subscription_count, SUBSCRIPTIONS_MAX);
    subscriptions[subscription_count].nc = nc;
    subscriptions[subscription_count++].sub = sub;
    OK(natsSubscription_SetPendingLimits(sub, -1, -1));
    OK(natsConnection_Flush(nc));
    return sub;
}

natsSubscription *mixed_subscribe(natsConnection *nc, const char *subject)
{
    natsSubscription *sub;

    OK(natsConnection_SubscribeSync(&sub, nc, subject));
    return add_subscription(nc, sub);
}

natsSubscription *mixed_subscribe_queue(natsConnection *nc, const char *subject, const char *queue)
{
    natsSubscription *sub;

    OK(natsConnection_QueueSubscribeSync(&sub, nc, subject, queue));
    return add_subscription(nc, sub);
}

void mixed_unsubscribe(natsSubscription *sub)
{
    for (size_t i = subscription_count; i-- > 0;) {
        if (subscriptions[i].sub != sub)
            continue;
        natsConnection *nc = subscriptions[i].nc;
        OK(natsSubscription_Unsubscribe(sub));
        OK(natsConnection_Flush(nc));
        forget_subscription(i);
        return;
    }
    cr_assert_fail("unknown subscription");
}

static void on_request(natsConnection *nc, natsSubscription *sub, natsMsg *msg, void *arg)
{
    (void)sub;
    (void)arg;
    natsConnection_Publish(nc, natsMsg_GetReply(msg), natsMsg_GetData(msg),
                           natsMsg_GetDataLength(msg));
    natsMsg_Destroy(msg);
}

natsSubscription *mixed_responder(natsConnection *nc, const char *subject, const char *queue)
{
    natsSubscription *sub;

    if (queue == NULL)
        OK(natsConnection_Subscribe(&sub, nc, subject, on_request, NULL));
    else
        OK(natsConnection_QueueSubscribe(&sub, nc, subject, queue, on_request, NULL));
    return add_subscription(nc, sub);
}

/* Interest of one connection is announced in order: when the last subscription has arrived, all have. */
void mixed_settle(natsConnection *subscriber, natsConnection *publisher)
{
    static unsigned probes;
    char subject[64];
    natsMsg *msg;
    natsStatus status = NATS_TIMEOUT;

    snprintf(subject, sizeof subject, "mixed.settle.%u", probes++);
    natsSubscription *sub = mixed_subscribe(subscriber, subject);
    for (int64_t end = now_ms() + MIXED_TIMEOUT_MS; status != NATS_OK;) {
        cr_assert_lt(now_ms(), end, "interest does not reach the publisher's server");
        OK(natsConnection_Publish(publisher, subject, NULL, 0));
        OK(natsConnection_Flush(publisher));
        status = natsSubscription_NextMsg(&msg, sub, SETTLE_EVERY_MS);
        cr_assert(status == NATS_OK || status == NATS_TIMEOUT, "%s", natsStatus_GetText(status));
    }
    natsMsg_Destroy(msg);
    mixed_unsubscribe(sub);
}

static void request_until(natsConnection *nc, const char *subject, natsStatus wanted)
{
    natsStatus status = NATS_TIMEOUT;

    for (int64_t end = now_ms() + MIXED_TIMEOUT_MS; status != wanted;) {
        natsMsg *reply = NULL;
        cr_assert_lt(now_ms(), end, "a request on %s still ends with: %s", subject,
                     natsStatus_GetText(status));
        status = natsConnection_RequestString(&reply, nc, subject, "?", REQUEST_EVERY_MS);
        natsMsg_Destroy(reply);
    }
}

void mixed_request_until_answered(natsConnection *nc, const char *subject)
{
    request_until(nc, subject, NATS_OK);
}

void mixed_request_until_no_responders(natsConnection *nc, const char *subject)
{
    request_until(nc, subject, NATS_NO_RESPONDERS);
}

const char *mixed_next_message(natsSubscription *sub, int64_t timeout_ms)
{
    static char text[TEXT_BYTES];
    natsMsg *msg;

    if (natsSubscription_NextMsg(&msg, sub, timeout_ms) != NATS_OK)
        return "";
    snprintf(text, sizeof text, "%s %.*s", natsMsg_GetSubject(msg), natsMsg_GetDataLength(msg),
             natsMsg_GetData(msg));
    natsMsg_Destroy(msg);
    return text;
}

void mixed_expect(natsSubscription *sub, const char *text)
{
    const char *received = mixed_next_message(sub, MIXED_TIMEOUT_MS);

    cr_assert_str_eq(received, text, "received \"%s\", expected \"%s\"", received, text);
}

void mixed_expect_nothing_from(natsSubscription *sub, natsConnection *publisher,
                               const char *subject)
{
    static unsigned ends;
    char body[32], text[TEXT_BYTES];

    snprintf(body, sizeof body, "end %u", ends++);
    snprintf(text, sizeof text, "%s %s", subject, body);
    OK(natsConnection_PublishString(publisher, subject, body));
    mixed_expect(sub, text);
}

void mixed_publish_headers(natsConnection *nc, const char *subject, const char *reply)
{
    natsMsg *msg;

    OK(natsMsg_Create(&msg, subject, reply, "body", 4));
    OK(natsMsgHeader_Set(msg, "Color", "green"));
    OK(natsMsgHeader_Add(msg, "Size", "1"));
    OK(natsMsgHeader_Add(msg, "Size", "2"));
    OK(natsConnection_PublishMsg(nc, msg));
    natsMsg_Destroy(msg);
}

void mixed_expect_headers(natsSubscription *sub, const char *reply)
{
    const char *value = NULL, **values = NULL;
    int count = 0;
    natsMsg *msg;

    OK(natsSubscription_NextMsg(&msg, sub, MIXED_TIMEOUT_MS));
    OK(natsMsgHeader_Get(msg, "Color", &value));
    cr_assert_str_eq(value, "green");
    OK(natsMsgHeader_Values(msg, "Size", &values, &count));
    cr_assert_eq(count, 2);
    cr_assert_str_eq(values[0], "1");
    cr_assert_str_eq(values[1], "2");
    if (reply == NULL)
        cr_assert_null(natsMsg_GetReply(msg));
    else
        cr_assert_str_eq(natsMsg_GetReply(msg), reply);
    cr_assert_eq(natsMsg_GetDataLength(msg), 4);
    cr_assert_arr_eq(natsMsg_GetData(msg), "body", 4);
    free((void *)values);
    natsMsg_Destroy(msg);
}

void mixed_publish_number(natsConnection *nc, const char *subject, uint32_t publisher,
                          uint32_t number)
{
    uint32_t body[2] = {publisher, number};

    OK(natsConnection_Publish(nc, subject, body, sizeof body));
}

uint32_t mixed_next_number(natsSubscription *sub, uint32_t *publisher)
{
    uint32_t body[2];
    natsMsg *msg;

    OK(natsSubscription_NextMsg(&msg, sub, MIXED_TIMEOUT_MS));
    cr_assert_eq(natsMsg_GetDataLength(msg), (int)sizeof body);
    memcpy(body, natsMsg_GetData(msg), sizeof body);
    natsMsg_Destroy(msg);
    *publisher = body[0];
    return body[1];
}

uint64_t mixed_pending(natsSubscription *sub)
{
    uint64_t count = 0;

    OK(natsSubscription_QueuedMsgs(sub, &count));
    return count;
}

void mixed_wait_for_pending(natsSubscription *const subs[], size_t count, uint64_t total)
{
    uint64_t queued = 0;

    for (int64_t end = now_ms() + MIXED_TIMEOUT_MS; queued < total && now_ms() < end; sleep_ms(2)) {
        queued = 0;
        for (size_t i = 0; i < count; i++)
            queued += mixed_pending(subs[i]);
    }
    cr_assert_eq(queued, total, "%d messages arrived, expected %d", (int)queued, (int)total);
}

void mixed_expect_shares(natsSubscription *const subs[], size_t members, uint32_t count,
                         uint64_t least)
{
    int *seen = calloc(count, sizeof *seen);

    mixed_wait_for_pending(subs, members, count);
    for (size_t i = 0; i < members; i++) {
        uint64_t share = mixed_pending(subs[i]);
        cr_assert_geq(share, least, "member %zu got only %d", i, (int)share);
        for (uint64_t j = 0; j < share; j++) {
            uint32_t from, number = mixed_next_number(subs[i], &from);
            cr_assert_lt(number, count);
            seen[number]++;
        }
    }
    for (uint32_t i = 0; i < count; i++)
        cr_assert_eq(seen[i], 1, "message %u arrived %d times", i, seen[i]);
    free(seen);
}

json_t *mixed_read_info(uint16_t port)
{
    struct wire wire;

    cr_assert(wire_open(&wire, port, 0));
    while (wire.len == 0 || memchr(wire.data, '\n', wire.len) == NULL)
        cr_assert_eq(wire_more(&wire, now_ms() + NODE_DEADLINE_MS), WIRE_OPEN);
    cr_assert(wire.len > 5 && memcmp(wire.data, "INFO ", 5) == 0);
    json_t *info = json_loadb(wire.data + 5, wire.len - 5, JSON_DISABLE_EOF_CHECK, NULL);
    cr_assert_not_null(info);
    wire_close(&wire);
    return info;
}
