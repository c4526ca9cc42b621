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
    cr_expect(bytes_equal(peer_hears(p), B("\x40\4\0\1\x97\0")));
    cr_expect_eq(count_of(fake_route_heard(b), "CHECK "), 0, "QoS 0 does not wait");
}

Test(retained, node_fetches_values_that_have_grown_beyond_the_limit)
{
    for (int i = 0; i < 2; i++)
        fake_route_sayf(b, "LVAL $G %d retained %llu 0 %u %llu 0 0 50\r\n%050d\r\n", i, in(i),
                        sequence_of("b", SEQUENCE_RETAINED), in(i), 0);
    cr_expect_eq(probe_figures(&fixture.broker.global).values, 2);
}

/* Returns the LVAL lines with their payloads in a transfer of all that this node has. */
static char *all_entries(void)
{
    const char *text = fetch(b, " retained");
    const char *first = strstr(text, "LVAL ");

    return first == nullptr ? strdup("")
                            : strndup(first, (size_t)(strstr(first, "LVSYNC") - first));
}

/* A node that starts later also fetches from nodes that have missed the message that could not be stored. */
Test(retained, dropped_message_returns_neither_here_nor_at_a_node_that_starts_later)
{
    for (int is_stamped = 0; is_stamped < 2; is_stamped++) {
        char old[100];
        char *entries;

        snprintf(old, sizeof old, "LVAL $G s retained %llu 0 %u %llu 0 0 3\r\nold\r\n", in(-SECOND),
                 sequence_of("b", SEQUENCE_RETAINED), in(-SECOND));
        fake_route_say(b, old);
        cr_assert_str_eq(value_of("s"), "old");
        fake_route_sayf(b, "%sRMSG $G s | _sys_.* 900\r\n%0900d\r\n",
                        is_stamped ? lver(in(0), 1) : "", 0);
        entries = all_entries();
        fake_route_say(b, old);
        cr_expect_str_eq(value_of("s"), "", "%d", is_stamped);

        fixture_close();
        open_node();
        fake_route_sayf(b, "%s%s", old, entries);
        free(entries);
        cr_expect_str_eq(value_of("s"), "", "%d", is_stamped);
        fixture_close();
        open_node();
    }
}

Test(retained, device_gets_no_deletion_after_a_message_that_could_not_be_stored)
{
    struct peer *p = open_device((struct device){0});

    device_sends(p, 0x82, B("\0\1\0\1s\0"));
    device_sends(p, 0x31, B("\0\1sold"));
    settle();
    device_hears(p);
    fake_route_sayf(b, "%sRMSG $G s | _sys_.* 900\r\n%0900d\r\n", lver(in(SECOND), 1), 0);
    settle();
    cr_expect_eq(count_of(device_hears(p), "\r\n"), 2, "one message has two lines");
}

/* --- wills ------------------------------------------------------------------------------------ */

#define WITH_WILL(...)                                                                             \
    open_device((struct device){.will_topic = "s", .retains_will = true, __VA_ARGS__})

static struct peer *say_online(struct peer *p)
{
    device_sends(p, 0x31, device_is_v5(p) ? B("\0\1s\0on") : B("\0\1son"));
    return p;
}

static void cut(struct peer *p, enum status why)
{
    p->shard->now_ns = fixture.now_ns;
    peer_close(p, why);
    fixture_part(p);
    fixture_carry();
}

static void arrive_from_b(long long seconds_ago)
{
    pass(0.5);
    fake_route_sayf(b, "%sRMSG $G s | _sys_.* 4\r\nback\r\n", lver(in(-seconds_ago * SECOND), 1));
    pass(0.5);
}

static void hang(void)
{
    fixture.now_ns += 25 * SECOND;
    fixture.shards[0]->now_ns = fixture.shards[1]->now_ns = fixture.now_ns;
}

static const char *final_status(void)
{
    pass(6);
    fixture_carry();
    return value_of("s");
}

Test(retained, drain_drops_the_will_of_a_device_that_returns_with_another_id_or_none)
{
    struct peer *devices[] = {say_online(WITH_WILL(.id = "a")), say_online(WITH_WILL())};
    struct client *watcher = subscriber(0, "SUB s 1\r\n");

    fixture.broker.is_lame_duck = true;
    cut(devices[0], STATUS_SHUTDOWN);
    cut(devices[1], STATUS_SHUTDOWN);
    arrive_from_b(0);
    cr_expect_str_eq(final_status(), "back");
    cr_expect_str_eq(bodies(watcher), "back ");
}

Test(retained, device_that_never_returns_ends_offline_whoever_has_written_its_status)
{
    struct peer *p = say_online(WITH_WILL(.id = "a"));

    arrive_from_b(0);
    fixture.broker.is_lame_duck = true;
    cut(p, STATUS_SHUTDOWN);
    cr_expect_str_eq(final_status(), "gone");
}

Test(retained, will_becomes_the_value_of_a_history_whose_value_was_dropped)
{
    struct peer *p;

    configure("last_value: { subject: s, history: 3 }");
    p = WITH_WILL(.id = "a");
    pass(1);
    say_online(p);
    fake_route_say(b, "RMSG $G s 9\r\nunstamped\r\n");
    cr_assert_str_eq(value_of("s"), "");
    cut(p, STATUS_READ_ERROR);
    cr_expect_str_eq(final_status(), "gone");
}

Test(retained, will_becomes_the_value_after_a_message_that_was_too_large)
{
    struct peer *p = say_online(WITH_WILL(.id = "a"));
    unsigned long long time_ns = in(SECOND);

    pass(1);
    fake_route_sayf(b, "%sRMSG $G s | _sys_.* 900\r\n%0900d\r\n", lver(time_ns, 1), 0);
    cr_assert_str_eq(value_of("s"), "");
    cut(p, STATUS_READ_ERROR);
    cr_expect_str_eq(final_status(), "gone");
    cr_expect_gt(version_of("s"), time_ns, "it must also win at a node that had room");
}

Test(retained, delayed_will_loses_against_a_new_status)
{
    cut(say_online(WITH_WILL(.is_v5 = true, .will_delay_s = 3)), STATUS_READ_ERROR);
    arrive_from_b(0);
    cr_expect_str_eq(final_status(), "back");
}

Test(retained, will_of_a_silent_connection_is_delivered_but_loses_against_a_new_status)
{
    struct peer *p = say_online(WITH_WILL(.id = "a"));
    struct client *watcher = subscriber(0, "SUB s 1\r\n");

    arrive_from_b(0);
    cut(p, STATUS_STALE);
    cr_expect_str_eq(final_status(), "back");
    cr_expect_str_eq(bodies(watcher), "back gone ");
}

Test(retained, will_of_a_silent_device_replaces_the_status_that_a_backend_writes)
{
    struct peer *p = WITH_WILL(.id = "a");

    arrive_from_b(0);
    cut(p, STATUS_STALE);
    cr_expect_str_eq(final_status(), "gone");
}

Test(retained, status_and_will_that_have_waited_at_a_hung_node_lose_against_a_new_status)
{
    struct peer *p = say_online(WITH_WILL(.id = "a"));

    hang();
    cut(say_online(p), STATUS_PEER_CLOSED);
    arrive_from_b(10);
    cr_expect_str_eq(final_status(), "back");
}

Test(retained, device_that_has_died_during_a_hang_ends_offline)
{
    struct peer *p = say_online(WITH_WILL(.id = "a"));

    hang();
    cut(say_online(p), STATUS_PEER_CLOSED);
    cr_expect_str_eq(final_status(), "gone");
}
