/* A reader gets the history messages of a client in order with its other messages, although the former pass the home
 * shard. The publisher is on shard 1 and the reader on shard 2. Each test delays one of the two ways between them. */
#include "tests/unit/features/values/value_lines.h"
#include "tests/unit/protocols/mqtt/device.h"

#define HISTORY "last_value: [ {subject: \"s.history\", history: 1000} ]\n"

enum first_way { DIRECT_FIRST, HOME_FIRST, FIRST_WAYS };

TestSuite(history_order, .fini = fixture_close);

/* Carries all records. Those of the other way wait until this one is idle. */
static void carry(enum first_way way)
{
    for (int round = 0; round < 400; round++) {
        if (way == DIRECT_FIRST)
            fixture_carry_within_turn(1, 2);
        fixture_carry_within_turn(1, 0);
        fixture_carry_within_turn(0, 2);
        fixture_carry();
        pass(0.001);
    }
}

static struct client *begin_reading(struct client *reader)
{
    say(reader, "SUB $SYS.READ.ALL.s.* 1\r\n");
    cr_assert_str_eq(bodies(reader), "live ");
    fixture.is_still = true;
    return reader;
}

/* Publishes the numbers from 1 to 40, by turns to the two subjects, and expects that they arrive in this order. */
static void expect_order(struct client *publisher, struct client *reader, const char *odd,
                         const char *even)
{
    for (enum first_way way = 0; way < FIRST_WAYS; way++) {
        const char *input = "";
        unsigned long last = 0;

        for (int i = 1; i <= 40; i++)
            input = text_of("%sPUB %s 2\r\n%02d\r\n", input, i % 2 == 1 ? odd : even, i);
        say(publisher, input);
        carry(way);
        for (const char *all = bodies(reader), *at = all; *(at += strspn(at, "() ")) != '\0';
             at += 2)
            cr_assert_eq(strtoul(at, nullptr, 10), ++last, "way %d: %s", way, all);
        cr_assert_eq(last, 40);
    }
}

Test(history_order, weighted_mapping_keeps_the_order)
{
    begin(3, HISTORY "mappings { split: [ {destination: s.history, weight: 50}, "
                     "{destination: s.plain, weight: 50} ] }");
    expect_order(join(1), begin_reading(join(2)), "split", "split");
}

Test(history_order, weighted_mapping_without_a_history_does_not_wait)
{
    struct client *c;

    begin(3, HISTORY "mappings { split: [ {destination: s.a, weight: 50}, "
                     "{destination: s.b, weight: 50} ] }");
    begin_reading(join(2));
    c = join(1);
    say(c, "PUB split 1\r\n1\r\nPUB s.plain 1\r\n2\r\nPUB split 1\r\n3\r\n");
    cr_expect_not(peer_is_waiting(&c->peer));
}

Test(history_order, chain_of_service_imports_keeps_the_order)
{
    begin(3, "accounts {\n"
             "A { " HISTORY "users: [ {user: a, password: x} ], exports: [ {service: \"s.*\"} ] }\n"
             "B { users: [ {user: b, password: x} ], exports: [ {service: \"b.*\"} ]\n"
             "    imports: [ {service: {account: A, subject: \"s.*\"}, to: \"b.*\"} ] }\n"
             "C { users: [ {user: c, password: x} ]\n"
             "    imports: [ {service: {account: B, subject: \"b.*\"}, to: \"c.*\"} ] } }");
    struct client *direct = join_as(1, "b");
    struct client *indirect = join_as(1, "c");
    struct client *reader = begin_reading(join_as(2, "a"));

    expect_order(direct, reader, "b.history", "b.plain");
    expect_order(indirect, reader, "c.plain", "c.history");
}

Test(history_order, will_follows_the_last_message_of_its_device)
{
    static const char *const topics[] = {"s/plain", "s/history"};
    struct client *reader;

    begin(3, HISTORY);
    reader = begin_reading(join(2));
    for (enum first_way way = 0; way < FIRST_WAYS; way++) {
        struct buffer publish = {.max = SIZE_MAX};
        struct peer *p;

        fixture.port_kind = PORT_MQTT;
        p = &join_saying(1, nullptr)->peer;
        device_connects(p, (struct device){.will_topic = topics[way == HOME_FIRST]});
        device_put_string(&publish, topics[way == DIRECT_FIRST]);
        buffer_put_str(&publish, "last");
        device_sends(p, 0x30, buffer_bytes(&publish));
        buffer_fini(&publish);
        peer_close(p, STATUS_READ_ERROR);
        fixture_part(p);
        carry(way);
        cr_expect_str_eq(bodies(reader), "last gone ", "way %d", way);
    }
}
