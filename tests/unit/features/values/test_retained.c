/* What devices learn about their retained messages, and which status a retained will replaces. */
#include "tests/unit/features/values/value_lines.h"
#include "tests/unit/protocols/mqtt/device.h"

#define B(text) bytes_of(text, sizeof(text) - 1)

static struct fake_route *b;

static void open_node(void)
{
    cluster_open(2);
    fixture.broker.wall_ns = NULL; /* it follows the virtual time */
    ((struct mqtt_node *)module_state(fixture.shards[0], mqtt_slot))->has_port = true;
    fixture.broker.accounts.store_settings.retained_bytes_max = 500; /* two messages */
    configure("");
    b = met_node("b");
}

TestSuite(retained, .init = open_node, .fini = fixture_close);

static struct peer *open_device(struct device device)
{
    struct peer *p;

    fixture.port_kind = PORT_MQTT;
    p = &join_saying(1, NULL)->peer;
    fixture.port_kind = PORT_NATS;
    device_connects(p, device);
    cr_assert_str_eq(device_hears(p), "CONNACK 0\r\n");
    return p;
}

Test(retained, acknowledgements_of_one_read_wait_in_order_for_one_check)
{
    struct peer *p = open_device((struct device){0});
    const char *text;

    /* plain; retained; plain; retained at QoS 2 */
    peer_says(p, B("\x32\6\0\1s\0\1m\x33\6\0\1s\0\2m\x32\6\0\1s\0\3m\x35\6\0\1t\0\4m"));
    settle();
    cr_expect_str_eq(device_hears(p), "PUBACK 1\r\n");
    text = fake_route_heard(b);
    cr_assert_eq(count_of(text, "CHECK "), 1);
    fake_route_sayf(b, "LVSYNC $G GOT %llu\r\n", number_after(text, "CHECK ", 0));
    settle();
    cr_expect_str_eq(device_hears(p), "PUBACK 2\r\nPUBACK 3\r\nPUBREC 4\r\n");
}

Test(retained, late_node_costs_one_second_and_is_no_error)
{
    struct peer *p = open_device((struct device){.is_v5 = true});

    device_sends(p, 0x33, B("\0\1s\0\1\0m"));
    pass(0.9);
    cr_expect_str_eq(device_hears(p), "");
    pass(0.1);
    settle();
    device_sends(p, 0x33, B("\0\1s\0\2\0m"));
    settle();
    cr_expect(bytes_equal(peer_hears(p), B("\x40\2\0\1\x40\2\0\2")));
}

Test(retained, mqtt_5_learns_that_the_store_is_full)
{
    struct peer *p = open_device((struct device){.is_v5 = true});

    device_sends(p, 0x31, B("\0\1s\0m"));
    device_sends(p, 0x31, B("\0\1t\0m"));
    device_sends(p, 0x33, B("\0\1u\0\1\0m"));
    cr_expect(bytes_equal(peer_hears(p), B("\x40\3\0\1\x97")));
    cr_expect_eq(count_of(fake_route_heard(b), "CHECK "), 0, "QoS 0 does not wait");
}
