/* Packets that take several steps, and devices that move. tests/integration/mqtt/delivery.test.js has the rest. */
#include "lib/base/clock.h"
#include "node/broker/session/turn.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/protocols/mqtt/device.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define MANY 1000
#define BYTES(text) bytes_of(text, sizeof(text) - 1)
#define MESSAGE(body) "\x30\x06\0\3p/a" body

static struct client *feed;
static struct client *device;

static void open_node(void)
{
    fixture_open(2);
}

TestSuite(mqtt_subscribe, .init = open_node, .fini = fixture_close);

static void begin(const char *configuration)
{
    configure(configuration);
    feed = join(0);
    fixture.port_kind = PORT_MQTT;
    device = join_saying(1, NULL);
    say_bytes(device, BYTES("\x10\x0c\0\4MQTT\4\2\0\0\0\0"));
    say_bytes(device, BYTES("\x82\x08\0\1\0\3p/+\0"));
    cr_assert(bytes_equal(heard_bytes(device), BYTES("\x20\2\0\0\x90\3\0\1\0")));
}

/* Returns the input that the first step has not consumed. */
static struct bytes begin_long_subscribe(void)
{
    static char text[5 + 7 * MANY] = "\x82\xda\x36\0\2"; /* 7002 bytes follow the length */
    struct bytes in = bytes_of(text, sizeof text);

    begin("");
    for (size_t i = 0; i < MANY; i++) {
        text[5 + 7 * i + 1] = 4;
        snprintf(text + 5 + 7 * i + 2, 5, "n%03zu", i);
    }
    fixture.work_ns_a_reading = 500 * CLOCK_NS_PER_MS;
    in = bytes_after(in, turn_input(&device->peer, in, NULL, fixture.now_ns));
    fixture.work_ns_a_reading = 0;
    cr_assert(peer_is_waiting(&device->peer));
    cr_assert_lt(client_subscription_count(device), MANY);
    return in;
}

Test(mqtt_subscribe, messages_follow_a_device_to_another_shard)
{
    begin("");
    say(feed, "PUB p.a 1\r\n1\r\n");
    cr_assert(peer_move(&device->peer, fixture.shards[0]));
    say(feed, "PUB p.a 1\r\n2\r\nPUB p.+ 1\r\n3\r\n");
    cr_assert(peer_move(&device->peer, fixture.shards[1]));
    say(feed, "PUB p.a 1\r\n4\r\n");
    cr_expect(bytes_equal(heard_bytes(device), BYTES(MESSAGE("1") MESSAGE("2") MESSAGE("4"))));
}

Test(mqtt_subscribe, messages_of_one_read_keep_their_own_topics)
{
    begin("");
    for (unsigned shard = 0; shard < 2; shard++) {
        cr_assert(peer_move(&device->peer, fixture.shards[shard]));
        say(feed, "PUB p.a 1\r\n1\r\nPUB p.bb 1\r\n2\r\nPUB p.a 1\r\n3\r\n");
        cr_expect(
            bytes_equal(heard_bytes(device), BYTES(MESSAGE("1") "\x30\x07\0\4p/bb2" MESSAGE("3"))));
    }
}

Test(mqtt_subscribe, subject_of_any_length_needs_a_valid_topic)
{
    begin("");
    for (int digits = 10; digits < 4000; digits *= 14) {
        char line[4096];

        snprintf(line, sizeof line, "PUB p.%0*d+ 0\r\n\r\n", digits, 0);
        say(feed, line);
        cr_expect_eq(heard_bytes(device).len, 0);
        snprintf(line, sizeof line, "PUB p.%0*d 0\r\n\r\n", digits, 0);
        say(feed, line);
        cr_expect_gt(heard_bytes(device).len, (size_t)digits);
    }
}

Test(mqtt_subscribe, long_packet_continues_on_another_shard)
{
    struct bytes rest = begin_long_subscribe();

    cr_assert(peer_move(&device->peer, fixture.shards[0]));
    pass(0.1);
    say_bytes(device, rest);
    cr_expect_eq(heard_bytes(device).len, 5 + MANY);
    cr_expect_eq(client_subscription_count(device), 1 + MANY);
}

Test(mqtt_subscribe, device_may_leave_within_a_long_packet)
{
    begin_long_subscribe();
    leave(device);
    cr_expect_eq(atomic_load(&fixture.broker.global.subscription_bytes), 0);
}

Test(mqtt_subscribe, new_overlapping_filter_lets_no_message_overtake_a_waiting_one)
{
    begin("slow_subscribers: [ { subject: \"p.*\", keep: latest, every: 1s } ]");
    say(feed, "PUB p.a 1\r\n1\r\n");
    say(feed, "PUB p.a 1\r\n2\r\n");
    device_subscribes(&device->peer, "#");
    device_subscribes(&device->peer, "p/+");
    heard_bytes(device);
    say(feed, "PUB p.a 1\r\n3\r\n");
    pass(1.5);
    cr_expect_str_eq(device_hears(&device->peer), "MSG p/a \r\n3\r\n");
}
