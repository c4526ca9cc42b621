/* The messages of a plain subscriber of stored subjects, when publishers on several shards and nodes race. */
#include "tests/unit/features/values/value_lines.h"

#define RULES                                                                                      \
    "last_value: [ {subject: \"c.*\", history: 10}, {subject: \"v.*\", versioned: true} ]\n"
#define HISTORY_OF(name) sequence_of(name, SEQUENCE_HISTORY)

TestSuite(once_and_in_order, .fini = fixture_close);

/* --- histories -------------------------------------------------------------------------------- */

static void send_live(struct fake_route *n, unsigned long long time_ns, const char *body)
{
    fake_route_sayf(n, "LVER 1 %llu %u 0 %llu 0\r\nRMSG $G c.a %zu\r\n%s\r\n", time_ns,
                    HISTORY_OF(n->name), time_ns, strlen(body), body);
}

Test(once_and_in_order, late_history_message_of_another_node_repeats_nothing)
{
    struct client *subscribers[2];
    struct fake_route *b;

    begin(2, RULES);
    b = met_node("b");
    for (unsigned i = 0; i < 2; i++)
        subscribers[i] = subscriber(i, "SUB c.a 1\r\n");
    say(join(0), "PUB c.a 1\r\na\r\n");
    send_live(b, in(-SECOND), "b");
    for (unsigned i = 0; i < 2; i++)
        cr_expect_str_eq(bodies(subscribers[i]), "a b ", "shard %u", i);
    cr_expect_str_eq(value_of("c.a"), "a");
}

Test(once_and_in_order, overtaken_history_message_of_another_shard_repeats_nothing)
{
    struct client *publishers[2];
    struct client *c;

    begin(2, RULES);
    c = subscriber(0, "SUB c.a 1\r\n");
    for (unsigned i = 0; i < 2; i++)
        publishers[i] = join(i);
    fixture.is_still = true;
    say(publishers[1], "PUB c.a 1\r\n1\r\n");
    say(publishers[0], "PUB c.a 1\r\n2\r\n");
    fixture_carry();
    cr_expect_str_eq(bodies(c), "2 1 ");
}

Test(once_and_in_order, fetched_history_message_is_delivered_only_if_no_live_copy_can_follow)
{
    struct fake_route *b;
    struct fake_route *third;
    struct client *c;

    begin(1, RULES);
    c = subscriber(0, "SUB c.a 1\r\n");
    third = met_node("c");
    fake_route_say(third, entry_in(HISTORY_OF("b"), "c.a", in(0), "unreachable"));
    cr_expect_str_eq(bodies(c), "(unreachable) ");

    b = met_node("b");
    fake_route_sayf(b, "LVAL $G c.a message %llu %lld %u %llu 0 0 6\r\nmissed\r\n", in(1), SECOND,
                    HISTORY_OF("b"), in(1));
    cr_expect_str_eq(bodies(c), "(missed) ", "it is older than the route");

    fake_route_say(third, entry_in(HISTORY_OF("b"), "c.a", in(2), "1"));
    fake_route_say(third, entry_in(HISTORY_OF("b"), "c.a", in(3), "2"));
    send_live(b, in(2), "1");
    send_live(b, in(3), "2");
    cr_expect_str_eq(bodies(c), "1 2 ");
}

/* --- versions --------------------------------------------------------------------------------- */

/* Returns the sizes and the payload of a message whose body is its version. */
static const char *with_version(unsigned version)
{
    const char *headers = text_of("NATS/1.0\r\nNats-Version: %u\r\n\r\n", version);
    const char *payload = text_of("%s%u", headers, version);

    return text_of("%zu %zu\r\n%s\r\n", strlen(headers), strlen(payload), payload);
}

static void publish_version(struct client *c, const char *subject, unsigned version)
{
    sayf(c, "HPUB %s %s", subject, with_version(version));
}

/* Asserts that the versions in <text> grow, and returns the last one. */
static unsigned last_of_growing_versions(struct bytes text)
{
    const char *mark = "Nats-Version: ";
    unsigned last = 0;

    for (const char *at; (at = memmem(text.data, text.len, mark, strlen(mark))) != nullptr;) {
        unsigned version = (unsigned)strtoul(at + strlen(mark), nullptr, 10);

        cr_assert_gt(version, last, "%u follows %u", version, last);
        last = version;
        text = bytes_after(text, (size_t)(at - text.data) + strlen(mark));
    }
    return last;
}

Test(once_and_in_order, racing_publishers_give_no_subscriber_an_older_version)
{
    enum { SHARDS = 4, VERSIONS_SENT = 600 };
    struct client *publishers[SHARDS];
    struct peer *receivers[SHARDS + 1];
    struct fake_route *b;
    struct random random;
    struct leaf *leaf;

    begin(SHARDS, RULES);
    random_init(&random, 147);
    b = met_node("b");
    for (unsigned i = 0; i < SHARDS; i++) {
        publishers[i] = join(i);
        receivers[i] = &subscriber(i, "SUB v.a 1\r\n")->peer;
    }
    leaf = fake_leaf_joins("edge");
    fake_leaf_say(leaf, "LS+ v.a\r\n");
    receivers[SHARDS] = &leaf->link.peer;
    fixture.is_still = true;
    for (unsigned version = 1; version <= VERSIONS_SENT; version++) {
        unsigned source = random_below(&random, SHARDS + 2);

        if (source < SHARDS) {
            publish_version(publishers[source], "v.a", version);
        } else if (source == SHARDS || version == VERSIONS_SENT) {
            fake_route_sayf(b, "%sHMSG $G v.a %s", lver(in(version), 1), with_version(version));
        } else {
            fake_route_sayf(b, "LVAL $G v.a message %llu 0 %u %llu 0 %s", in(version),
                            sequence_of("z", SEQUENCE_VALUES), in(version), with_version(version));
        }
        fixture_carry_within_turn(random_below(&random, SHARDS), random_below(&random, SHARDS));
    }
    fixture_carry();
    for (unsigned i = 0; i <= SHARDS; i++)
        cr_expect_eq(last_of_growing_versions(peer_hears(receivers[i])), VERSIONS_SENT, "%u", i);
}

/* The subscriber's own shard delivers later updates of many other subjects meanwhile. */
Test(once_and_in_order, all_versions_of_one_publisher_arrive_at_a_shard_that_is_behind)
{
    struct client *publisher;
    struct client *other;
    struct client *c;

    begin(2, RULES);
    other = join(0);
    publisher = join(1);
    c = subscriber(0, "SUB v.a 1\r\n");
    publish_version(other, "v.a", 1);
    fixture.is_still = true;
    for (unsigned version = 2; version <= 4; version++)
        publish_version(publisher, "v.a", version);
    for (unsigned i = 0; i < 1000; i++)
        publish_version(other, text_of("v.%u", i), 1);
    fixture_carry();
    cr_expect_str_eq(bodies(c), "(1) (2) (3) (4) ");
}

/* Otherwise a subscriber would get nothing for as long as two publishers take turns faster than its shard. */
Test(once_and_in_order, replaced_version_arrives_if_the_higher_one_has_not_overtaken_it)
{
    struct client *c;

    begin(3, RULES);
    c = subscriber(0, "SUB v.a 1\r\n");
    fixture.is_still = true;
    publish_version(join(1), "v.a", 1);
    publish_version(join(2), "v.a", 2);
    fixture_carry_within_turn(1, 0);
    fixture_carry();
    cr_expect_str_eq(bodies(c), "(1) (2) ");
}
