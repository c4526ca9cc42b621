/* Everyday use with libnats, the official C client, and order and completeness under load. */
#include "tests/support/c/mixed.h"

#include "tests/support/c/node.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { MIB = 1024 * 1024 };

static natsConnection *nc, *other;

static void start_node(void)
{
    mixed_begin(&(struct cluster_place){.is_alone = true}, 1);
    nc = mixed_client(0);
    other = mixed_client(0);
}

TestSuite(libnats, .init = start_node, .fini = mixed_fini, .timeout = 300);

Test(libnats, wildcards_match)
{
    natsSubscription *star = mixed_subscribe(nc, "orders.*.paid");
    natsSubscription *rest = mixed_subscribe(nc, "orders.>");

    OK(natsConnection_PublishString(other, "orders.7.paid", "a"));
    OK(natsConnection_PublishString(other, "orders.7.sent", "b"));
    OK(natsConnection_PublishString(other, "orders", "c"));
    OK(natsConnection_PublishString(other, "orders.7.8.paid", "d"));
    mixed_expect(star, "orders.7.paid a");
    mixed_expect(rest, "orders.7.paid a");
    mixed_expect(rest, "orders.7.sent b");
    mixed_expect(rest, "orders.7.8.paid d");
    mixed_expect_nothing_from(star, other, "orders.9.paid");
    mixed_end();
}

enum { MEMBERS = 4, QUEUED = 4000 };

Test(libnats, queue_group_delivers_each_message_once)
{
    natsSubscription *subs[MEMBERS];

    for (int i = 0; i < MEMBERS; i++)
        subs[i] = mixed_subscribe_queue(mixed_client(0), "work", "workers");
    for (uint32_t i = 0; i < QUEUED; i++)
        mixed_publish_number(other, "work", 0, i);
    OK(natsConnection_Flush(other));
    mixed_expect_shares(subs, MEMBERS, QUEUED, QUEUED / MEMBERS / 2);
    mixed_end();
}

Test(libnats, requests_get_their_replies)
{
    mixed_responder(other, "echo", NULL);
    for (int i = 0; i < 500; i++) {
        char text[32];
        natsMsg *reply;
        snprintf(text, sizeof text, "question %d", i);
        OK(natsConnection_RequestString(&reply, nc, "echo", text, MIXED_TIMEOUT_MS));
        cr_assert_eq((int)strlen(text), natsMsg_GetDataLength(reply));
        cr_assert_arr_eq(natsMsg_GetData(reply), text, strlen(text));
        natsMsg_Destroy(reply);
    }
    mixed_end();
}

Test(libnats, request_without_responders_fails_at_once)
{
    natsMsg *reply;

    cr_expect_eq(natsConnection_RequestString(&reply, nc, "nobody", "?", MIXED_TIMEOUT_MS),
                 NATS_NO_RESPONDERS);
    mixed_end();
}

Test(libnats, headers_arrive)
{
    natsSubscription *sub = mixed_subscribe(nc, "with.headers");

    mixed_publish_headers(other, "with.headers", "to.me");
    mixed_expect_headers(sub, "to.me");
    mixed_end();
}

Test(libnats, auto_unsubscribe_ends_after_max_msgs)
{
    natsSubscription *sub = mixed_subscribe(nc, "few"), *end = mixed_subscribe(nc, "end");
    char text[32];

    OK(natsSubscription_AutoUnsubscribe(sub, 10));
    OK(natsConnection_Flush(nc));
    for (int i = 0; i < 100; i++) {
        snprintf(text, sizeof text, "%d", i);
        OK(natsConnection_PublishString(other, "few", text));
    }
    for (int i = 0; i < 10; i++) {
        snprintf(text, sizeof text, "few %d", i);
        mixed_expect(sub, text);
    }
    mixed_expect_nothing_from(end, other, "end");
    cr_expect_str_eq(mixed_next_message(sub, 1), "");
    mixed_end();
}

Test(libnats, drained_subscription_receives_pending_messages)
{
    natsSubscription *sub = mixed_subscribe(nc, "drained"), *end = mixed_subscribe(nc, "end");
    uint32_t from;

    for (uint32_t i = 0; i < 1000; i++)
        mixed_publish_number(other, "drained", 1, i);
    OK(natsConnection_Flush(other));
    mixed_expect_nothing_from(end, other, "end");
    OK(natsSubscription_Drain(sub));
    for (uint32_t i = 0; i < 1000; i++)
        cr_assert_eq(mixed_next_number(sub, &from), i);
    OK(natsSubscription_WaitForDrainCompletion(sub, MIXED_TIMEOUT_MS));
    mixed_publish_number(other, "drained", 1, 1000);
    mixed_expect_nothing_from(end, other, "end");
    mixed_end();
}

Test(libnats, drained_connection_sends_pending_messages)
{
    natsSubscription *sub = mixed_subscribe(nc, "last.words");
    uint32_t from;

    for (uint32_t i = 0; i < 1000; i++)
        mixed_publish_number(other, "last.words", 1, i);
    OK(natsConnection_Drain(other));
    for (uint32_t i = 0; i < 1000; i++)
        cr_assert_eq(mixed_next_number(sub, &from), i);
    mixed_end();
}

Test(libnats, largest_payload_arrives_whole)
{
    natsSubscription *sub = mixed_subscribe(nc, "big");
    char *body = malloc(MIB);
    natsMsg *msg;

    cr_assert_eq(natsConnection_GetMaxPayload(nc), MIB);
    for (int round = 0; round < 20; round++) {
        for (int i = 0; i < MIB; i++)
            body[i] = (char)(i * 31 + round);
        OK(natsConnection_Publish(other, "big", body, MIB));
        OK(natsSubscription_NextMsg(&msg, sub, MIXED_TIMEOUT_MS));
        cr_assert_eq(natsMsg_GetDataLength(msg), MIB);
        cr_assert(memcmp(natsMsg_GetData(msg), body, MIB) == 0);
        natsMsg_Destroy(msg);
    }
    cr_expect_eq(natsConnection_Publish(other, "big", body, MIB + 1), NATS_MAX_PAYLOAD);
    free(body);
    mixed_end();
}

enum { SUBJECTS = 5000 };

Test(libnats, many_subjects_stay_separate)
{
    static natsSubscription *subs[SUBJECTS];
    char subject[64], text[96];

    for (int i = 0; i < SUBJECTS; i++) {
        snprintf(subject, sizeof subject, "many.%d.x%d", i % 70, i);
        subs[i] = mixed_subscribe(nc, subject);
    }
    for (int i = SUBJECTS - 1; i >= 0; i--) {
        snprintf(subject, sizeof subject, "many.%d.x%d", i % 70, i);
        snprintf(text, sizeof text, "%d", i);
        OK(natsConnection_PublishString(other, subject, text));
    }
    for (int i = 0; i < SUBJECTS; i++) {
        snprintf(text, sizeof text, "many.%d.x%d %d", i % 70, i, i);
        mixed_expect(subs[i], text);
        cr_assert_eq(mixed_pending(subs[i]), 0);
    }
    mixed_end();
}

enum { ORDERED = 200000 };

Test(libnats, many_messages_keep_their_order)
{
    natsSubscription *sub = mixed_subscribe(nc, "ordered.*");
    uint32_t from;

    for (uint32_t i = 0; i < ORDERED; i++)
        mixed_publish_number(other, i % 2 == 0 ? "ordered.even" : "ordered.odd", 1, i);
    OK(natsConnection_FlushTimeout(other, MIXED_TIMEOUT_MS));
    for (uint32_t i = 0; i < ORDERED; i++)
        cr_assert_eq(mixed_next_number(sub, &from), i);
    cr_expect_str_eq(mixed_next_message(sub, 1), "");
    mixed_end();
}

enum { PUBLISHERS = 4, SUBSCRIBERS = 4, EACH = 20000 };

Test(libnats, many_connections_lose_and_reorder_no_message)
{
    natsConnection *publishers[PUBLISHERS];
    natsSubscription *subs[SUBSCRIBERS];

    for (int i = 0; i < SUBSCRIBERS; i++)
        subs[i] = mixed_subscribe(mixed_client(0), i % 2 == 0 ? "all.*" : "all.news");
    for (int i = 0; i < PUBLISHERS; i++)
        publishers[i] = mixed_client(0);
    for (uint32_t number = 0; number < EACH; number++) {
        for (uint32_t i = 0; i < PUBLISHERS; i++)
            mixed_publish_number(publishers[i], "all.news", i, number);
    }
    for (int i = 0; i < PUBLISHERS; i++)
        OK(natsConnection_Flush(publishers[i]));
    for (int i = 0; i < SUBSCRIBERS; i++) {
        uint32_t expected[PUBLISHERS] = {0};
        for (int j = 0; j < PUBLISHERS * EACH; j++) {
            uint32_t from = 0;
            uint32_t number = mixed_next_number(subs[i], &from);
            cr_assert_lt(from, PUBLISHERS);
            cr_assert_eq(number, expected[from], "subscriber %d, publisher %u: %u instead of %u", i,
                         from, number, expected[from]);
            expected[from]++;
        }
        cr_expect_str_eq(mixed_next_message(subs[i], 1), "");
    }
    mixed_end();
}
