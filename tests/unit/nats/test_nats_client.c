#include "lib/nats/nats_client.h"

#include <criterion/criterion.h>

#define INFO "INFO {\"headers\":true,\"max_payload\":30}\r\n"

constexpr uint64_t INTERVAL_NS = 1000;

static struct nats_client client;
static struct nats_event event;

static enum nats_event_kind hear(const char *text)
{
    struct bytes in = bytes_of_str(text);

    return nats_client_input(&client, &in, 0, &event);
}

static void expect_output(const char *text)
{
    cr_expect(bytes_equal_str(buffer_bytes(&client.out), text), "%.*s",
              BYTES_ARG(buffer_bytes(&client.out)));
    buffer_fini(&client.out);
}

static void log_in(void)
{
    cr_assert_eq(hear(INFO), NATS_EVENT_GREETING);
    nats_client_log_in(&client, &(struct nats_login){});
    buffer_fini(&client.out);
    cr_assert_eq(hear("PONG\r\n"), NATS_EVENT_READY);
}

static void open_client(void)
{
    nats_client_init(&client, INTERVAL_NS);
    log_in();
}

static void close_client(void)
{
    nats_client_fini(&client);
}

static uint64_t subscribe(struct nats_subscription wanted)
{
    return nats_client_subscribe(&client, &wanted);
}

TestSuite(nats_client, .init = open_client, .fini = close_client);

Test(nats_client, message_arrives_once_it_is_complete)
{
    subscribe((struct nats_subscription){.subject = "a"});
    cr_expect_eq(hear("HMSG a 1 r 12 14\r\nNATS/1.0\r\n\r\nhi\r"), NATS_EVENT_NONE);
    cr_assert_eq(hear("HMSG a 1 r 12 14\r\nNATS/1.0\r\n\r\nhi\r\n"), NATS_EVENT_MESSAGE);
    cr_expect(bytes_equal_str(event.message.reply, "r"));
    cr_expect(bytes_equal_str(event.message.headers, "NATS/1.0\r\n\r\n"));
    cr_expect(bytes_equal_str(event.message.payload, "hi"));
    cr_expect_eq(hear("MSG a 1 1\r\nhi\r\n"), NATS_EVENT_INVALID);
}

Test(nats_client, reconnect_restores_what_remains_of_the_subscriptions_in_order)
{
    subscribe((struct nats_subscription){"counted", "q", .count_max = 3});
    subscribe((struct nats_subscription){"transient", .is_transient = true});
    nats_client_drain(&client, subscribe((struct nats_subscription){.subject = "drained"}));
    cr_expect_eq(hear("MSG counted 1 0\r\n\r\n"), NATS_EVENT_MESSAGE);
    cr_expect_eq(hear("MSG drained 3 0\r\n\r\n"), NATS_EVENT_MESSAGE);
    nats_client_reset(&client);
    subscribe((struct nats_subscription){.subject = "late"});
    log_in();
    expect_output("SUB counted q 1\r\nUNSUB 1 2\r\nSUB late 4\r\n");
}

Test(nats_client, silent_server_is_given_up_after_three_intervals)
{
    cr_expect(nats_client_tick(&client, INTERVAL_NS - 1));
    expect_output("");
    cr_expect(nats_client_tick(&client, INTERVAL_NS));
    cr_expect(nats_client_tick(&client, 2 * INTERVAL_NS));
    expect_output("PING\r\nPING\r\n");
    cr_expect_not(nats_client_tick(&client, 3 * INTERVAL_NS));
}

Test(nats_client, stall_of_the_caller_is_no_silence_of_the_server)
{
    cr_expect(nats_client_tick(&client, 100 * INTERVAL_NS));
    expect_output("PING\r\n");
}

Test(nats_client, headers_count_towards_max_payload)
{
    struct nats_message message = {.subject = bytes_of_str("a"),
                                   .headers = bytes_of_str("NATS/1.0\r\n\r\n"),
                                   .payload = bytes_of_str("1234567890123456789")};

    cr_expect_eq(nats_client_publish(&client, &message), STATUS_PAYLOAD_TOO_LARGE);
    message.payload.len--;
    cr_expect_eq(nats_client_publish(&client, &message), STATUS_OK);
    expect_output("HPUB a 12 30\r\nNATS/1.0\r\n\r\n123456789012345678\r\n");
}
