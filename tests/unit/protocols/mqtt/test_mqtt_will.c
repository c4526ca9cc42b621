/* Wills that wait: for their delay, in a drain, and after the node has hung. */
#include "lib/base/clock.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/broker/login/token_users.h"
#include "tests/unit/protocols/mqtt/device.h"

#include <criterion/criterion.h>

#define WILL "MSG will 1 4\r\ngone\r\n"
#define CLAIM "MOD mqtt CLAIM d286f659494433bfd39d445d33030e92 " /* of the id "car" in $G */
#define CAR_IS_BACK CLAIM "9000000000000000000 18171372179126418514\r\n"
#define DEVICE(...) ((struct device){.will_topic = "will", .is_v5 = true, __VA_ARGS__})

static struct client *watcher;

static void open_node(void)
{
    cluster_open(2);
    ((struct mqtt_node *)module_state(fixture.shards[0], mqtt_slot))->has_port = true;
    say(watcher = join(0), "SUB will 1\r\n");
}

TestSuite(mqtt_will, .init = open_node, .fini = fixture_close);

static struct fake_route *add_node(void)
{
    struct fake_route *n = fake_route_connects("b");

    n->version = NATTER_VERSION;
    n->more = ",\"client_ids\":true";
    fake_route_introduces_itself(n);
    return n;
}

static struct peer *open_device(unsigned shard, struct device device)
{
    struct peer *p;

    fixture.port_kind = PORT_MQTT;
    p = &join_saying(shard, NULL)->peer;
    fixture.port_kind = PORT_NATS;
    device_connects(p, device);
    cr_assert_str_eq(device_hears(p), "CONNACK 0\r\n");
    return p;
}

static void cut(struct peer *p)
{
    p->shard->now_ns = fixture.now_ns;
    peer_close(p, STATUS_READ_ERROR);
    fixture_part(p);
}

static size_t wills_within(double seconds)
{
    pass(seconds);
    fixture_carry();
    return count_of(heard(watcher), WILL);
}

Test(mqtt_will, delay_ends_with_the_session_at_the_latest)
{
    cut(open_device(1, DEVICE(.will_delay_s = 10)));
    cut(open_device(0, DEVICE(.will_delay_s = 10, .session_expiry_s = 3)));
    cut(open_device(1, DEVICE(.will_delay_s = 99))); /* the node frees it at its end */
    cr_assert_eq(fixture.broker.connections, 1);
    cr_assert_eq(wills_within(2.9), 0);
    cr_assert_eq(wills_within(0.2), 1);
    cr_assert_eq(wills_within(6.8), 0);
    cr_assert_eq(wills_within(0.2), 1);
    cr_assert_eq(fixture.broker.global.subscription_bytes, watcher->subscription_bytes);
}

Test(mqtt_will, device_that_returns_at_any_shard_or_node_has_no_will)
{
    struct fake_route *b = add_node();

    for (unsigned i = 0; i < 4; i++)
        cut(open_device(i / 2, DEVICE(.id = "car", .will_delay_s = 3)));
    fake_route_say(b, CAR_IS_BACK);
    cr_assert_eq(wills_within(0.01), 0);
    cr_assert_eq(fixture.broker.lingering_clients, 0);
    cr_assert_eq(wills_within(4), 0);
}

Test(mqtt_will, other_user_with_the_id_ends_the_delay)
{
    cut(open_device(1, DEVICE(.id = "car", .will_delay_s = 30)));
    fake_route_say(add_node(), CLAIM "9000000000000000000 7\r\n");
    cr_assert_eq(wills_within(0.01), 1);
}

Test(mqtt_will, delayed_will_keeps_its_permissions_through_a_reload)
{
    const char *users = "authorization { users: [ {user: u, password: x, permissions { publish: a "
                        "}}, {user: v, password: x} ] }";

    leave(watcher);
    configure(users);
    say(watcher = join_as(0, "v"), "SUB will 1\r\n");
    cut(open_device(1, DEVICE(.user = "u", .password = "x", .will_delay_s = 1)));
    cut(open_device(1, DEVICE(.user = "v", .password = "x", .will_delay_s = 1)));
    configure(users);
    cr_assert_eq(wills_within(2), 1);
    cr_assert_eq(fixture.broker.losses.by_reason[LOSS_PUBLISH_DENIED], 1);
}

#define USERS(more) "authorization { users: [ {user: v, password: x}, " more " ] }"
#define OF_USER(name, ...) DEVICE(.user = name, .password = "x", __VA_ARGS__)

static void watch_with(const char *users)
{
    leave(watcher);
    configure(users);
    say(watcher = join_as(0, "v"), "SUB will 1\r\n");
}

Test(mqtt_will, removed_user_has_no_will)
{
    struct peer *connected;

    watch_with(USERS("{user: u, password: x}"));
    cut(open_device(1, OF_USER("u", .will_delay_s = 1)));
    connected = open_device(1, OF_USER("u", .id = "car"));
    configure(USERS(""));
    cut(connected);
    cr_assert_eq(wills_within(2), 0);
    cr_assert_eq(fixture.broker.losses.by_reason[LOSS_PUBLISH_DENIED], 2);
}

Test(mqtt_will, reload_can_deny_a_will_that_waits)
{
    watch_with(USERS("{user: u, password: x}"));
    cut(open_device(1, OF_USER("u", .will_delay_s = 1)));
    configure(USERS("{user: u, password: x, permissions { publish: a }}"));
    cr_assert_eq(wills_within(2), 0);
}

Test(mqtt_will, one_user_leaves_room_for_the_wills_of_others)
{
    struct mqtt_node *node = module_state(fixture.shards[0], mqtt_slot);

    watch_with(USERS("{user: u, password: x}"));
    node->delayed_bytes = ((size_t)64 << 20) - 10000;
    for (int i = 0; i < 20; i++)
        cut(open_device(1, OF_USER("u", .will_delay_s = 99)));
    cr_assert_gt(wills_within(0), 0);
    cut(open_device(1, OF_USER("v", .will_delay_s = 1)));
    cr_assert_eq(wills_within(0), 0);
    cr_assert_eq(wills_within(1.1), 1);
}

Test(mqtt_will, delayed_will_counts_with_the_id_and_user_name_of_its_device)
{
    struct mqtt_node *node = module_state(fixture.shards[0], mqtt_slot);
    const char *name = text_of("%0200d", 0);
    size_t small;

    watch_with(text_of(USERS("{user: u, password: x}, {user: \"%s\", password: x}"), name));
    cut(open_device(1, OF_USER("u", .id = "a", .will_delay_s = 1)));
    small = node->delayed_bytes;
    cr_assert_eq(wills_within(1.1), 1);
    cut(open_device(1, OF_USER(name, .id = name, .will_delay_s = 1)));
    cr_assert_eq(node->delayed_bytes, small + 2 * (strlen(name) - 1));
    cr_assert_eq(wills_within(1.1), 1);
    cr_assert_eq(node->delayed_bytes, 0);
}

Test(mqtt_will_of_end_user, counts_with_the_permissions_from_the_token, .init = begin,
     .fini = fixture_close)
{
    struct mqtt_node *node = module_state(fixture.shards[0], mqtt_slot);
    const char *token = token_of("eve", ",\"rooms\":[0,1,2,3,4,5,6,7,8,9]");

    trust(text_of("permissions { publish: will, subscribe: \"{{rooms}}.%0200d\" }", 0));
    cut(open_device(1, DEVICE(.user = "eve", .password = token, .will_delay_s = 1)));
    cr_assert_gt(node->delayed_bytes, 3000);
}

Test(mqtt_will_of_end_user, is_not_delayed_beyond_the_connection_limit, .init = begin,
     .fini = fixture_close)
{
    trust("permissions { publish: will }");
    say(watcher = join_as(0, "backend"), "SUB will 1\r\n");
    for (int i = 0; i < 53; i++) {
        cut(open_device(1, DEVICE(.id = text_of("%d", i), .user = "eve",
                                  .password = token_of("eve", ""), .will_delay_s = 1)));
    }
    cr_assert_eq(wills_within(0), 3);
    cr_assert_eq(wills_within(1.1), 50);
}

Test(mqtt_will_of_end_user, waits_for_cpu_time_and_cannot_pile_up, .init = begin,
     .fini = fixture_close)
{
    struct peer *p;

    trust("permissions { publish: will }");
    say(watcher = join_as(0, "backend"), "SUB will 1\r\n");
    for (int i = 0; i < 100; i++) {
        p = open_device(1, (struct device){.id = i % 2 ? "" : text_of("%d", i),
                                           .will_topic = "will",
                                           .user = "eve",
                                           .password = token_of("eve", "")});
        client_end_user(client_of(p))->cpu.full_at_ns = fixture.now_ns + 3750 * CLOCK_NS_PER_MS;
        cut(p);
    }
    fixture.port_kind = PORT_MQTT;
    p = &join_saying(0, NULL)->peer;
    device_connects(p, DEVICE(.user = "eve", .password = token_of("eve", "")));
    cr_expect_eq(p->status, STATUS_TOO_MANY_CONNECTIONS);
    cr_assert_eq(wills_within(0.5), 0);
    cr_assert_eq(wills_within(1), 100);
}

Test(mqtt_will_of_end_user, must_be_small, .init = begin, .fini = fixture_close)
{
    const char *large = text_of("%01025d", 0);
    struct peer *p;

    trust("permissions { publish: will }");
    open_device(1, DEVICE(.user = "backend", .password = "x", .will_payload = large));
    open_device(1,
                DEVICE(.user = "ann", .password = token_of("ann", ""), .will_payload = large + 1));
    fixture.port_kind = PORT_MQTT;
    p = &join_saying(0, NULL)->peer;
    device_connects(p,
                    DEVICE(.user = "eve", .password = token_of("eve", ""), .will_payload = large));
    cr_assert_eq(p->status, STATUS_PAYLOAD_TOO_LARGE);
}

Test(mqtt_will, draining_node_waits_five_seconds_but_not_beyond_its_exit)
{
    struct fake_route *b = add_node();
    struct peer *devices[] = {open_device(1, DEVICE(.id = "car", .retains_will = true)),
                              open_device(1, DEVICE(.id = "dead", .retains_will = true)),
                              open_device(1, DEVICE(.id = "last", .will_delay_s = 60))};

    fixture.broker.is_lame_duck = true;
    fixture.broker.release_by_ns = fixture.now_ns + 7 * CLOCK_NS_PER_SEC;
    cut(devices[0]);
    cut(devices[1]);
    cr_assert_eq(wills_within(4.9), 0);
    fake_route_say(b, CAR_IS_BACK);
    cut(devices[2]);
    cr_assert_eq(wills_within(2), 1);
    cr_assert_eq(wills_within(0.2), 1);
}

Test(mqtt_will, draining_node_does_not_delay_a_will_without_the_retain_flag)
{
    struct peer *device = open_device(1, DEVICE(.id = "random"));

    add_node();
    fixture.broker.is_lame_duck = true;
    cut(device);
    cr_assert_eq(wills_within(0), 1);
}

Test(mqtt_will, delay_ends_when_the_token_expires)
{
    struct peer *p = open_device(1, DEVICE(.will_delay_s = 60));

    p->expires_ns = fixture.now_ns + 3 * CLOCK_NS_PER_SEC;
    cut(p);
    cr_assert_eq(wills_within(2.9), 0);
    cr_assert_eq(wills_within(0.2), 1);
}

Test(mqtt_will, device_may_stop_reading_within_its_keep_alive)
{
    struct peer *p = open_device(0, DEVICE(.keep_alive_s = 20));

    device_subscribes(p, "a");
    say_large(watcher, "a", 'x', 100000);
    peer_takes(p, 10);
    pass(29);
    cr_assert_not(peer_is_closing(p));
    pass(2);
    cr_assert_eq(p->status, STATUS_STALE);
}

Test(mqtt_will, node_that_stops_ends_the_delay)
{
    cut(open_device(1, DEVICE(.will_delay_s = 60)));
    broker_drain_modules(fixture.shards[0], DRAIN_NODE);
    cr_assert_eq(wills_within(1.1), 1);
}

Test(mqtt_will, node_that_has_hung_first_asks_over_its_new_routes)
{
    struct fake_route *b = add_node();
    struct peer *moved = open_device(1, DEVICE(.id = "car"));
    struct peer *dead = open_device(0, DEVICE(.id = "dead"));

    fixture.now_ns += 25 * CLOCK_NS_PER_SEC;
    fixture.shards[0]->now_ns = fixture.now_ns;
    cut(moved);
    fake_route_leaves(b);
    cut(dead);
    cr_assert_eq(wills_within(2), 0);
    cr_assert_eq(count_of(fake_route_heard(b = add_node()), CLAIM), 1);
    fake_route_say(b, CAR_IS_BACK);
    cr_assert_eq(wills_within(3.1), 1);
    cut(open_device(1, DEVICE(.id = "later")));
    cr_assert_eq(wills_within(0), 1);
}

Test(mqtt_will, connect_that_has_waited_at_a_hung_node_counts_from_before_the_hang)
{
    struct fake_route *b = add_node();
    uint64_t stamps[2];

    fixture.broker.wall_ns = NULL; /* it follows the virtual time */
    for (size_t i = 0; i < 2; i++) {
        const char *claim;

        open_device(0, DEVICE(.id = "car"));
        claim = strstr(fake_route_heard(b), "CLAIM ");
        cr_assert_not_null(claim);
        stamps[i] = strtoull(strchr(claim + 6, ' '), NULL, 10);
        fixture.now_ns += 25 * CLOCK_NS_PER_SEC;
        fixture.shards[0]->now_ns = fixture.now_ns;
    }
    cr_assert(stamps[1] > stamps[0] && stamps[1] < stamps[0] + CLOCK_NS_PER_SEC);
}

Test(mqtt_will, too_many_wills_get_no_delay)
{
    struct mqtt_node *node = module_state(fixture.shards[0], mqtt_slot);

    node->delayed_bytes = ((size_t)64 << 20) - 1;
    cut(open_device(1, DEVICE(.will_delay_s = 1)));
    cr_assert_null(modules[mqtt_slot].module->problem(fixture.shards[0]));
    cut(open_device(1, DEVICE(.will_delay_s = 1)));
    cr_assert_eq(wills_within(0), 1);
    cr_assert_eq(wills_within(1.1), 1);
    cr_assert_not_null(modules[mqtt_slot].module->problem(fixture.shards[0]));
    pass(60);
    cr_assert_null(modules[mqtt_slot].module->problem(fixture.shards[0]));
}
