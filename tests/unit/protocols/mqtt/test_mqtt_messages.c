/* The properties of messages, their expiry, and the answers to messages that the node refuses. */
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/protocols/mqtt/device.h"

#include <criterion/criterion.h>

#define B(text) bytes_of(text, sizeof(text) - 1)
#define EXPECT_PACKETS(p, text) cr_expect(bytes_equal(peer_hears(p), B(text)))
#define USERS(rules) "authorization { users: [ {user: u, password: x, " rules "} ] }"

static char filler[200000];

static void open_node(void)
{
    fixture_open(2);
    fixture.broker.accounts.store_settings.retained_bytes_max = 1 << 20;
    memset(filler, 'x', sizeof filler - 1);
}

TestSuite(mqtt_messages, .init = open_node, .fini = fixture_close);

static struct peer *open_silent(void)
{
    struct client *c;

    fixture.port_kind = PORT_MQTT;
    c = join_saying(0, NULL);
    fixture.port_kind = PORT_NATS;
    return &c->peer;
}

static struct peer *open_device(bool is_v5, const char *filter)
{
    struct peer *p = open_silent();

    device_connects(p, (struct device){.is_v5 = is_v5, .user = "u", .password = "x"});
    if (filter != NULL)
        device_subscribes(p, filter);
    peer_hears(p);
    return p;
}

static struct client *open_service(void)
{
    struct client *c = join_saying(1, NULL);

    say(c, "CONNECT {\"verbose\":false,\"headers\":true}\r\nSUB t 1\r\n");
    heard(c);
    return c;
}

static void send_headers(struct client *c, const char *lines)
{
    size_t len = strlen(lines) + 12;

    say(c, text_of("HPUB t %zu %zu\r\nNATS/1.0\r\n%s\r\nm\r\n", len, len + 1, lines));
}

Test(mqtt_messages, properties_reach_devices_unchanged_and_services_as_reply_and_headers)
{
    struct bytes head = B("\0\1t\x34\x08\0\3r/ \1\1\2\0\0\1\0\3\0\3x y\x09\0\3\0\xff~"
                          "\x26\0\6Nats-:\0\4 ab \x26\0\0\0\0\x26\0\0\0\2\xc3\xbc");
    struct client *service = open_service();
    struct peer *old = open_device(false, "t");
    struct peer *p = open_device(true, "t");
    struct buffer body = {.max = SIZE_MAX};

    buffer_put(&body, head);
    for (size_t len = 0; len < sizeof filler; len = len * 70 + 1) {
        struct buffer packet = {.max = SIZE_MAX};
        const char *text;

        buffer_put(&body, bytes_of(filler, len * 8));
        device_put_packet(&packet, 0x30, buffer_bytes(&body));
        peer_says(p, buffer_bytes(&packet));
        cr_expect(bytes_equal(peer_hears(p), buffer_bytes(&packet)), "%zu", len);
        cr_expect_leq(peer_hears(old).len, body.len - head.len + 7);
        text = heard(service);
        cr_expect_eq(count_of(text, "HMSG t 1 r.~20 "), 1);
        cr_expect_eq(
            count_of(text,
                     "NATS/1.0\r\nMqtt-Payload-Format: 1\r\nMqtt-Message-Expiry: 256\r\n"
                     "Mqtt-Content-Type: x y\r\nMqtt-Correlation-Data: ~00~FF~7E\r\n"
                     "Mqtt-User-Nats-~3A: ~20ab~20\r\nMqtt-User-: ~\r\nMqtt-User-: ~C3~BC\r\n\r\n"),
            1);
        buffer_fini(&packet);
    }
    buffer_fini(&body);
}

Test(mqtt_messages, headers_that_would_be_invalid_properties_are_left_out)
{
    struct peer *p = open_device(true, "t");

    send_headers(
        open_service(),
        "Secret: 1\r\nMqtt-Content-Type: ~FF\r\nMqtt-Content-Types: w\r\nMqtt-Content-Type: x\r\n"
        "Mqtt-Content-Type: y\r\nMqtt-Payload-Format: 2\r\nMqtt-Message-Expiry: "
        "4294967296\r\nMqtt-User-k: ~00\r\nMqtt-User-k: ~0A\r\n");
    EXPECT_PACKETS(p, "\x30\x09\0\1t\4\3\0\1xm");
}

Test(mqtt_messages, message_with_long_headers_and_no_payload_can_wait_under_a_rule)
{
    const char *headers = text_of("NATS/1.0\r\nA: %05000d\r\n\r\n", 1);
    struct client *service;
    struct peer *p;

    configure("slow_subscribers: [ { keep: latest, every: 1s } ]");
    service = open_service();
    p = open_device(false, "t");
    for (int i = 0; i < 2; i++) {
        say(service,
            text_of("HPUB t %zu %zu\r\n%s\r\n", strlen(headers), strlen(headers), headers));
        pass(1.1 * i);
        EXPECT_PACKETS(p, "\x30\3\0\1t");
    }
    cr_expect_null(p->outbox.first);
}

Test(mqtt_messages, properties_count_for_the_largest_packet_of_a_subscriber)
{
    struct peer *p = open_silent();

    device_sends(p, 0x10, B("\0\4MQTT\5\2\0\0\5\x27\0\0\0\x0b\0\1i"));
    device_subscribes(p, "t");
    peer_hears(p);
    say(open_service(), "PUB t rr 1\r\nm\r\nPUB t r 1\r\nm\r\n");
    EXPECT_PACKETS(p, "\x30\x09\0\1t\4\x08\0\1rm");
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_TOO_LARGE], 1);
}

Test(mqtt_messages, device_may_answer_once_with_allow_responses)
{
    struct peer *p;

    configure(
        USERS("permissions { publish: t, allow_responses: true } }, { user: caller, password: x"));
    p = open_device(true, "t");
    device_sends(p, 0x32,
                 B("\0\1t\0\7\4\x08\0\1r")); /* it may not name that response topic itself */
    EXPECT_PACKETS(p, "\x40\4\0\7\x87\0");
    say(join_as(1, "caller"), "PUB t r 0\r\n\r\n");
    EXPECT_PACKETS(p, "\x30\x08\0\1t\4\x08\0\1r");
    device_publishes(p, 1, 1, "r", "");
    device_publishes(p, 1, 2, "r", "");
    EXPECT_PACKETS(p, "\x40\2\0\1\x40\4\0\2\x87\0");
}

Test(mqtt_messages, imported_message_has_a_response_topic_only_if_it_is_an_inbox)
{
    struct peer *p;

    configure("accounts { B { users: [ {user: bob, password: x} ], exports: [ {stream: t} ] }\n"
              "A { users: [ {user: u, password: x} ],\n"
              "  imports: [ {stream: {account: B, subject: t}} ] } }");
    p = open_device(true, "t");
    for (unsigned shard = 0; shard < 2; shard++) {
        say(join_as(shard, "bob"), "PUB t r 1\r\nm\r\nPUB t _INBOX.1 1\r\nm\r\n");
        EXPECT_PACKETS(p, "\x30\5\0\1t\0m\x30\x10\0\1t\x0b\x08\0\x08_INBOX/1m");
    }
}

Test(mqtt_messages, retained_message_ages_expires_and_leaves_its_room)
{
    struct peer *p;

    fixture.broker.accounts.store_settings.retained_bytes_max = 600; /* two messages */
    configure(USERS(""));
    p = open_device(true, NULL);
    device_sends(p, 0x31, B("\0\1t\5\2\0\0\0\1m"));
    device_sends(p, 0x31, B("\0\1t\x09\2\0\0\0\x09\x08\0\1rm"));
    device_sends(p, 0x31, B("\0\1u\5\2\0\0\0\2m"));
    pass(3.5);
    device_subscribes(p, "+");
    EXPECT_PACKETS(p, "\x90\4\0\1\0\0\x31\x0a\0\1t\5\2\0\0\0\6m");
    device_sends(p, 0x31, B("\0\1v\0m"));
    pass(6);
    device_subscribes(p = open_device(false, NULL), "+");
    cr_expect_str_eq(device_hears(p), "SUBACK\r\nMSG v \r\nm\r\n");
}

/* Publishes an empty message to "t" at QoS 1, with one property of <len> bytes: from 125 to 16,380. */
static void send_long_property(struct peer *p, bool is_retained, char id, size_t len)
{
    struct buffer body = {.max = SIZE_MAX};

    buffer_put(&body, B("\0\1t\0\1"));
    buffer_put(&body, bytes_of((char[]){(char)((len + 3) | 128), (char)((len + 3) >> 7), id}, 3));
    device_put_string(&body, filler + sizeof filler - 1 - len);
    device_sends_buffer(p, is_retained ? 0x33 : 0x32, &body);
}

Test(mqtt_messages, deletion_of_a_last_value_has_room_for_its_response_topic)
{
    struct client *service;

    configure("last_value: [ t ]");
    service = open_service();
    for (int i = 0; i < 3; i++) {
        send_long_property(open_device(true, NULL), true, MQTT_RESPONSE_TOPIC, 4000);
        fixture_carry();
        cr_expect_eq(count_of(heard(service), text_of("HMSG t 1 %.4000s ", filler)), 1);
    }
}

Test(mqtt_messages, properties_are_limited_since_each_subscription_converts_them)
{
    struct peer *p = open_device(true, NULL);
    struct peer *to = open_device(true, "t");

    send_long_property(p, false, MQTT_CONTENT_TYPE, 16300);
    EXPECT_PACKETS(p, "\x40\2\0\1");
    cr_expect_gt(peer_hears(to).len, 16300);
    send_long_property(p, false, MQTT_CONTENT_TYPE, 16380);
    EXPECT_PACKETS(p, "\x40\4\0\1\x97\0");
    cr_expect_eq(peer_hears(to).len, 0);
    send_headers(open_service(),
                 text_of("Mqtt-Content-Type: x\r\nMqtt-User-k: %.21000s\r\n", filler));
    EXPECT_PACKETS(to, "\x30\x09\0\1t\4\3\0\1xm");
}

Test(mqtt_messages, refusals_have_their_codes_and_keep_the_connection)
{
    struct peer *p;

    configure(USERS("permissions { publish: t }"));
    p = open_device(true, "t");
    device_publishes(p, 2, 1, "denied", "m");
    EXPECT_PACKETS(p, "\x50\4\0\1\x87\0");
    device_publishes(p, 2, 1, "t", "m");
    cr_expect_eq(count_of(device_hears(p), "MSG"), 1, "the id is free without PUBREL");
    device_publishes(p, 1, 2, filler + sizeof filler - 5000, "m");
    EXPECT_PACKETS(p, "\x40\4\0\2\x90\0");
    device_sends(p, 0x32, B("\0\1t\0\3\4\x08\0\1#"));
    device_sends(p, 0x32, B("\0\1t\0\4\x08\x08\0\5_R_/x"));
    EXPECT_PACKETS(p, "\x40\4\0\3\x87\0\x40\4\0\4\x87\0");
}

Test(mqtt_messages, large_message_is_skipped_counted_and_not_confirmed)
{
    fixture.options.max_payload = 100;
    for (int i = 0; i < 4; i++) {
        bool is_v5 = i % 2 == 1;
        const char *payload = i < 2 ? filler : filler + sizeof filler - 102;
        struct peer *p = open_device(is_v5, "t");

        device_publishes(p, 1, 7, "t", payload);
        fixture_carry();
        cr_expect(bytes_equal(peer_hears(p), is_v5 ? B("\x40\4\0\7\x97\0") : B("")));
        cr_expect_eq(peer_is_closing(p), !is_v5);
        if (!is_v5)
            p = open_device(false, "t");
        device_publishes(p, 0, 0, "t", "m");
        cr_expect_str_eq(device_hears(p), "MSG t \r\nm\r\n");
        device_publishes(p, 0, 0, "t", payload);
        fixture_carry();
        cr_expect_str_eq(device_hears(p), is_v5 ? "DISCONNECT 149\r\n" : "");
        cr_expect(peer_is_closing(p));
    }
    cr_expect_eq(fixture.broker.losses.by_reason[LOSS_TOO_LARGE], 8);
}

Test(mqtt_messages, skipped_message_needs_no_buffer)
{
    struct peer *p = open_device(false, NULL);
    struct bytes head = B("\x32\xff\xff\xff\x7f\0\1t\0\7");

    for (size_t len = 1; len < head.len; len++) {
        cr_assert_eq(mqtt_input(client_of(p), bytes_of(head.data, len)), 0);
        cr_assert_eq(mqtt_need(client_of(p), bytes_of(head.data, len)), len + 1);
    }
    cr_expect_eq(mqtt_input(client_of(p), head), head.len);
    cr_expect_eq(mqtt_input(client_of(p), B(filler)), sizeof filler - 1);
    cr_expect_str_eq(device_hears(p), "");
}

Test(mqtt_messages, disconnect_names_the_reason)
{
    struct peer *p;

    device_sends(p = open_device(true, NULL), 0x30, B("\0\1t\4\1\0\1\0"));
    EXPECT_PACKETS(p, "\xe0\2\x81\0");
    device_connects(p = open_device(true, NULL), (struct device){0});
    EXPECT_PACKETS(p, "\xe0\2\x82\0");
    peer_close(p = open_device(true, NULL), STATUS_KICKED);
    EXPECT_PACKETS(p, "\xe0\2\x98\0");
}

Test(mqtt_messages, device_that_should_reconnect_gets_no_disconnect)
{
    static const enum status reasons[] = {STATUS_SHUTDOWN, STATUS_STALE, STATUS_MOVED,
                                          STATUS_ACCOUNT_CHANGED, STATUS_UNFINISHED_MESSAGE};

    for (size_t i = 0; i < sizeof reasons / sizeof reasons[0]; i++) {
        struct peer *p = open_device(true, NULL);

        peer_close(p, reasons[i]);
        cr_expect_str_eq(device_hears(p), "");
    }
}
