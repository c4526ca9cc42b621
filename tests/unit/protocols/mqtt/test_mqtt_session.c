/* CONNECT, PUBLISH, wills and the keep-alive of MQTT clients. login/test_limits_table.c has their limits. */
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/protocols/mqtt/device.h"

#include <criterion/criterion.h>

#define WILL "MSG will 1 4\r\ngone\r\n"
#define BYTES(text) bytes_of(text, sizeof(text) - 1)

static void open_node(void)
{
    fixture_open(2);
}

TestSuite(mqtt_session, .init = open_node, .fini = fixture_close);

static struct peer *open_silent(void)
{
    struct client *c;

    fixture.port_kind = PORT_MQTT;
    c = join_saying(0, NULL);
    fixture.port_kind = PORT_NATS;
    return &c->peer;
}

static struct peer *open_device(struct device device)
{
    struct peer *p = open_silent();

    device_connects(p, device);
    cr_assert_str_eq(device_hears(p), "CONNACK 0\r\n");
    return p;
}

static struct client *watch_all(struct client *c)
{
    say(c, "SUB > 1\r\n");
    return c;
}

/* Ends the connection, and returns the messages that <watcher> gets for that. */
static const char *after_end(struct peer *p, enum status why, struct client *watcher)
{
    peer_close(p, why);
    fixture_part(p);
    fixture_carry();
    return heard(watcher);
}

Test(mqtt_session, messages_of_one_input_keep_their_subjects_and_order)
{
    struct client *near = watch_all(join(0));
    struct client *far = watch_all(join(1));
    struct peer *p = open_device((struct device){0});
    const char *expected =
        "MSG a.b 1 1\r\n1\r\nMSG a.b 1 0\r\n\r\nMSG c//d 1 1\r\n3\r\nMSG a.b 1 1\r\n4\r\n";

    for (int i = 0; i < 2; i++, fixture.pieces = BYTE_BY_BYTE) {
        peer_says(p,
                  BYTES("\x30\6\0\3a/b1\x30\5\0\3a/b\x32\x08\0\3c.d\0\0073\x30\6\0\3a/b4\xc0\0"));
        cr_assert_str_eq(device_hears(p), "PUBACK 7\r\nPONG\r\n");
        cr_assert_str_eq(heard(near), expected);
        cr_assert_str_eq(heard(far), expected);
    }
}

Test(mqtt_session, messages_may_fill_several_blocks)
{
    static const size_t sizes[] = {10, 50000, 50000, 50000, 200000, 10};
    struct client *to = watch_all(join(0));
    struct peer *p = open_device((struct device){0});
    struct buffer input = {.max = SIZE_MAX};
    struct buffer expected = {.max = SIZE_MAX};
    static char body[200003] = "\0\1a";

    for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
        memset(body + 3, 'a' + (int)i, sizes[i]);
        device_put_packet(&input, 0x30, bytes_of(body, 3 + sizes[i]));
        buffer_printf(&expected, "MSG a 1 %zu\r\n%.*s\r\n", sizes[i], (int)sizes[i], body + 3);
    }
    peer_says(p, buffer_bytes(&input));
    cr_assert(bytes_equal(heard_bytes(to), buffer_bytes(&expected)));
    buffer_fini(&input);
    buffer_fini(&expected);
}

Test(mqtt_session, qos_2_delivers_each_id_once_until_its_release)
{
    struct client *to = watch_all(join(0));
    struct peer *p = open_device((struct device){0});

    for (int i = 0; i < 4; i++)
        device_publishes(p, 2, i % 2 == 0 ? 1 : 65535, "a", "m");
    cr_assert_eq(count_of(heard(to), "MSG"), 2);
    device_sends(p, 0x62, BYTES("\0\1"));
    device_publishes(p, 2, 65535, "a", "m");
    cr_assert_str_eq(heard(to), "");
    device_sends(p, 0x62, BYTES("\xff\xff"));
    device_sends(p, 0x62, BYTES("\0\5"));
    device_publishes(p, 2, 1, "a", "m");
    device_publishes(p, 2, 65535, "a", "m");
    cr_assert_eq(count_of(heard(to), "MSG"), 2);
    cr_assert_str_eq(device_hears(p),
                     "PUBREC 1\r\nPUBREC 65535\r\nPUBREC 1\r\nPUBREC 65535\r\nPUBCOMP 1\r\n"
                     "PUBREC 65535\r\nPUBCOMP 65535\r\nPUBCOMP 5\r\nPUBREC 1\r\nPUBREC 65535\r\n");
}

Test(mqtt_session, denied_message_closes_and_denied_will_is_dropped)
{
    struct client *to;
    struct peer *p;

    configure("authorization { users: [ {user: u, password: x, permissions { publish: a }}, {user: "
              "v, password: x} ] }");
    to = watch_all(join_as(1, "v"));
    p = open_device((struct device){.user = "u", .password = "x", .will_topic = "will"});
    device_publishes(p, 1, 3, "b", "m");
    cr_assert_str_eq(device_hears(p), "");
    cr_assert_eq(p->status, STATUS_MESSAGE_DROPPED);
    cr_assert_str_eq(after_end(p, STATUS_PEER_CLOSED, to), "");
    cr_assert_eq(fixture.broker.losses.by_reason[LOSS_PUBLISH_DENIED], 2);
}

Test(mqtt_session, will_follows_each_end_but_disconnect_and_shutdown)
{
    struct client *to = watch_all(join(1));
    struct device device = {.will_topic = "will", .is_v5 = true};
    struct peer *p = open_device(device);

    cr_assert_gt(fixture.broker.global.subscription_bytes, to->subscription_bytes);
    cr_assert_str_eq(after_end(p, STATUS_READ_ERROR, to), WILL);
    device_sends(p = open_device(device), 0xe0, BYTES(""));
    cr_assert_str_eq(after_end(p, STATUS_READ_ERROR, to), "");
    device_sends(p = open_device(device), 0xe0, BYTES("\4"));
    cr_assert_str_eq(after_end(p, STATUS_READ_ERROR, to), WILL);
    cr_assert_str_eq(after_end(open_device(device), STATUS_SHUTDOWN, to), "");
    p = open_device(device);
    fixture.broker.is_lame_duck = true;
    cr_assert_str_eq(after_end(p, STATUS_SHUTDOWN, to), WILL);
    cr_assert_eq(fixture.broker.global.subscription_bytes, to->subscription_bytes);
}

Test(mqtt_session, will_waits_for_the_rate_limit_at_connect_and_is_not_lost)
{
    struct device device = {.user = "u", .password = "x", .will_topic = "will"};
    struct client *to;
    struct peer *p;

    configure(
        "authorization { users: [ {user: u, password: x, limits { max_messages_per_second: 1 }}, "
        "{user: v, password: x} ] }");
    to = watch_all(join_as(1, "v"));
    cr_assert_str_eq(after_end(open_device(device), STATUS_READ_ERROR, to), WILL);
    device_connects(p = open_silent(), device);
    cr_assert_str_eq(device_hears(p), "");
    pass(1);
    cr_assert_str_eq(device_hears(p), "CONNACK 0\r\n");
    cr_assert_str_eq(after_end(p, STATUS_READ_ERROR, to), WILL);
}

/* The client has the user for connections without credentials until its CONNECT. */
Test(mqtt_session, refused_client_has_no_will)
{
    struct client *to;
    struct peer *p;

    configure("authorization { users: [ {user: u, password: x} ] }\nno_auth_user: u");
    to = watch_all(join_as(1, "u"));
    device_connects(p = open_silent(),
                    (struct device){.user = "u", .password = "y", .will_topic = "will"});
    cr_assert_str_eq(device_hears(p), "CONNACK 5\r\n");
    cr_assert_str_eq(after_end(p, STATUS_PEER_CLOSED, to), "");
}

Test(mqtt_session, silence_of_one_and_a_half_keep_alives_closes)
{
    struct peer *p = open_device((struct device){.keep_alive_s = 10, .is_v5 = true});
    struct peer *without = open_device((struct device){0});

    for (int i = 0; i < 20; i++) {
        cr_assert_gt(p->deadline.timer.due_ns, fixture.now_ns + 11 * CLOCK_NS_PER_SEC);
        pass(i % 3 == 0 ? 10 : 1);
        device_sends(p, 0xc0, BYTES(""));
    }
    cr_assert_eq(count_of(device_hears(p), "PONG"), 20);
    pass(14.9);
    cr_assert_not(peer_is_closing(p));
    pass(0.3);
    cr_assert(peer_is_closing(p) && p->status == STATUS_STALE);
    pass(1000);
    cr_assert(!peer_is_closing(without) && peer_hears(without).len == 0);
}

static bool acknowledges_all(struct peer *p)
{
    (void)p;
    return true;
}

Test(mqtt_session, only_messages_since_the_last_ping_are_perhaps_lost)
{
    struct peer *p = open_device((struct device){.keep_alive_s = 10});
    struct client *from = join(0);

    fixture.shards[0]->probe_socket = acknowledges_all;
    device_subscribes(p, "a");
    for (int i = 0; i < 3; i++) {
        pass(10);
        device_sends(p, 0xc0, BYTES(""));
        say(from, "PUB a 0\r\n\r\n");
        device_hears(p);
    }
    pass(16);
    fixture_part(p);
    cr_assert_eq(fixture.broker.losses.perhaps, 1);
}

Test(mqtt_session, connect_must_come_in_time_even_without_authentication)
{
    struct peer *silent;
    struct peer *p;

    configure("");
    silent = open_silent();
    p = open_device((struct device){0});
    configure("");
    pass(3);
    cr_assert(peer_is_closing(silent) && !peer_is_closing(p));
}

Test(mqtt_session, bad_packets_close_and_the_log_has_the_reason)
{
    struct peer *p = open_silent();

    fixture_keep_log();
    device_sends(p, 0xc0, BYTES(""));
    cr_assert(peer_is_closing(p) && peer_hears(p).len == 0);
    cr_assert_not_null(strstr(fixture_log(), "the first packet is not CONNECT"));
    device_connects(p = open_device((struct device){0}), (struct device){0});
    cr_assert_eq(p->status, STATUS_PROTOCOL_ORDER);
    device_publishes(p = open_device((struct device){0}), 0, 0, "a/#", "");
    cr_assert_eq(p->status, STATUS_BAD_ARGUMENTS);
    device_connects(p = open_silent(), (struct device){.will_topic = "a/+"});
    cr_assert(peer_is_closing(p) && peer_hears(p).len == 0);
    device_connects(p = open_silent(), (struct device){.keeps_session = true});
    cr_assert_str_eq(device_hears(p), "CONNACK 2\r\n");
    peer_says(p = open_silent(), BYTES("\x10\xff\xff\x7f"));
    cr_assert_eq(p->status, STATUS_PAYLOAD_TOO_LARGE);
}

Test(mqtt_session, session_and_all_subjects_cause_one_warning_each)
{
    fixture_keep_log();
    device_publishes(open_device((struct device){0}), 1, 1, "a", "");
    device_subscribes(open_device((struct device){0}), "a/#");
    cr_assert_eq(
        count_of(fixture_log(), "unsupported") + count_of(fixture_log(), "subscribes_to_all"), 0);
    device_subscribes(open_device((struct device){.id = "a", .keeps_session = true}), "#");
    device_subscribes(open_device((struct device){.id = "b", .keeps_session = true}), "#");
    cr_assert_eq(count_of(fixture_log(), "account.unsupported"), 1);
    cr_assert_eq(count_of(fixture_log(), "client.subscribes_to_all"), 1);
}

Test(mqtt_session, retained_message_without_subscribers_goes_to_unrouted)
{
    struct client *catcher;
    struct peer *device;

    fixture.broker.accounts.store_settings.retained_bytes_max = 1 << 20;
    configure("accounts { SHOP { users: [ {user: ali, password: x} ], unrouted: { t: dead } } }");
    catcher = join_as(1, "ali");
    say(catcher, "SUB dead 1\r\n");
    device = open_device((struct device){.user = "ali", .password = "x"});
    device_sends(device, 0x31, BYTES("\0\1thi"));
    cr_expect_eq(count_of(heard(catcher), "Nats-Unrouted-Subject: t\r\n"), 1);
    device_subscribes(device, "t");
    cr_expect_eq(count_of(device_hears(device), "MSG t \r\nhi"), 1, "it is retained all the same");
    device_sends(device, 0x31, BYTES("\0\1tho"));
    cr_expect_str_eq(heard(catcher), "");
}

Test(mqtt_session, full_node_or_account_answers_in_the_version_of_the_device)
{
    configure("no_auth_user: a\naccounts { A { users: [ {user: a, password: x} ], limits { "
              "max_connections: 1 } } }");
    join(0);
    for (int i = 0; i < 2; i++) {
        struct peer *p = open_silent();
        struct peer *silent = open_silent();

        device_connects(p, (struct device){.is_v5 = true});
        cr_expect_str_eq(device_hears(p), "CONNACK 136\r\n");
        cr_expect(peer_is_closing(p));
        pass(15);
        cr_expect(peer_is_closing(silent));
        configure("");
        fixture.options.max_connections = 0;
    }
}
