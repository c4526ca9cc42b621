/* /trafficz, and the counting behind it (node/broker/shard/traffic.h). */
#include "lib/base/clock.h"
#include "node/broker/shard/traffic.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/monitor/get_endpoint.h"

#include <stdio.h>

#define ACCOUNTS                                                                                   \
    "accounts {\n"                                                                                 \
    " SHOP { users: [ {user: ali, password: x} ], exports: [ {service: price} ] }\n"               \
    " WEB { users: [ {user: bob, password: x} ],\n"                                                \
    "       imports: [ {service: {account: SHOP, subject: price}} ] }\n"                           \
    "}"

/* A long window then has exactly 60 seconds, and a short one 5. */
static void pass_to_next_minute(void)
{
    uint64_t minute_ns = 60 * CLOCK_NS_PER_SEC;

    fixture.now_ns += minute_ns - fixture.now_ns % minute_ns;
}

static void open_node(void)
{
    cluster_open(2);
    facts.usage.uptime_ns = 3600 * CLOCK_NS_PER_SEC;
    pass_to_next_minute();
}

static void close_node(void)
{
    free_pages();
    fixture_close();
}

TestSuite(trafficz, .init = open_node, .fini = close_node);

static double number_of(const json_t *row, const char *name)
{
    return json_number_value(json_object_get(row, name));
}

/* NULL if the subject is not listed. */
static const json_t *find_subject(const json_t *page, const char *subject)
{
    const json_t *rows = json_object_get(page, "subjects");

    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);

        if (strcmp(json_string_value(json_object_get(row, "subject")), subject) == 0)
            return row;
    }
    return NULL;
}

static void expect_about(const json_t *page, const char *subject, const char *name, double wanted)
{
    double found = number_of(find_subject(page, subject), name);

    cr_expect(found > wanted * 0.9 && found < wanted * 1.1, "%s of %s: %g, not %g", name, subject,
              found, wanted);
}

/* Counts a message as a session does, without the time that parsing and delivering take. The subject is
 * "<letter>.<number>". */
static void count_message(struct client *c, char letter, uint64_t number, size_t size)
{
    char subject[2 + BYTES_U64_MAX] = {letter, '.'};

    c->peer.shard->now_ns = fixture.now_ns;
    traffic_begin_input(&c->peer, fixture.now_ns);
    if (traffic_is_sample(&c->peer)) {
        traffic_count(&c->peer,
                      &(struct traffic_sample){
                          .account = c->account,
                          .user = "",
                          .subject = bytes_of(subject, 2 + bytes_put_u64(subject + 2, number)),
                          .size = size});
    }
}

/* --- what is counted --------------------------------------------------------------------------- */

Test(trafficz, light_traffic_is_counted_exactly_over_all_shards)
{
    struct client *one = join_saying(0, "{\"name\":\"till\"}");
    const json_t *page;
    const json_t *row;

    cr_expect_null(fixture.shards[0]->traffic, "an idle shard needs no memory");
    say(join(0), "SUB > 1\r\n");
    say(one, "PUB a 2\r\nhi\r\nPUB b 9\r\n123456789\r\nPUB a 2\r\nhi\r\n");
    say(join(1), "PUB a 2\r\nhi\r\n");
    page = get_json("/trafficz");
    expect_number(page, "seconds", 60);
    row = item(page, "subjects", 0, 2);
    expect_text(row, "subject", "a");
    expect_number(row, "msgs", 3);
    expect_number(row, "msgs_margin", 0);
    expect_number(row, "no_subscribers", 0);
    cr_expect_float_eq(number_of(row, "msgs_rate"), 0.05, 1e-9);
    cr_expect_float_eq(number_of(row, "bytes_rate"), 0.1, 1e-9);
    expect_number(item(page, "accounts", 0, 1), "bytes", 15);
    expect_text(item(page, "clients", 0, 2), "name", "till");
    expect_number(item(page, "clients", 0, 2), "cid", one->peer.cid);
    item(page, "no_subscribers", 0, 0);
    expect_text(item(get_json("/trafficz?sort=bytes&limit=1"), "subjects", 0, 1), "subject", "b");
    expect_error("/trafficz?sort=x", 400, "invalid sorting option: x");
}

Test(trafficz, messages_without_subscribers_name_their_senders_also_after_they_left)
{
    const json_t *page;

    say(join(0), "SUB orders 1\r\n");
    for (unsigned i = 0; i < 3; i++) {
        struct client *c = join_saying(i % 2, i < 2 ? "{\"name\":\"cron\"}" : "{\"name\":\"app\"}");

        say(c, "PUB ordres 0\r\n\r\nPUB orders 0\r\n\r\nPUB $SYS.REQ.SERVER.PING 0\r\n\r\n");
        leave(c);
    }
    page = get_json("/trafficz");
    expect_text(item(page, "no_subscribers", 0, 2), "subject", "ordres");
    expect_text(item(page, "no_subscribers", 0, 2), "name", "cron");
    expect_number(item(page, "no_subscribers", 0, 2), "msgs", 2);
    expect_text(item(page, "no_subscribers", 1, 2), "name", "app");
    expect_number(find_subject(page, "ordres"), "no_subscribers", 3);
    expect_number(find_subject(page, "orders"), "no_subscribers", 0);
}

Test(trafficz, request_to_another_account_without_responders_has_no_subscribers)
{
    struct client *bob;
    const json_t *row;

    configure(ACCOUNTS);
    bob = join_as(0, "bob");
    say(bob, "PUB price in 0\r\n\r\n");
    say(join_as(0, "ali"), "SUB price 1\r\n");
    say(bob, "PUB price in 0\r\n\r\n");
    row = item(get_json("/trafficz?acc=WEB"), "clients", 0, 1);
    expect_text(row, "user", "bob");
    expect_number(row, "msgs", 2);
    expect_number(row, "no_subscribers", 1);
    item(get_json("/trafficz?acc=SHOP"), "subjects", 0, 0);
    item(get_json("/trafficz?acc=UNKNOWN"), "subjects", 0, 0);
}

Test(trafficz, messages_of_leaf_nodes_count_and_those_of_other_nodes_do_not)
{
    const json_t *page;

    fake_leafs_begin();
    say(join(0), "SUB > 1\r\n");
    fake_route_say(fake_route_dials_in("B"), "RMSG $G routed 0\r\n\r\n");
    fake_leaf_say(fake_leaf_joins("west"), "LMSG edge 0\r\n\r\n");
    page = get_json("/trafficz");
    expect_text(item(page, "subjects", 0, 1), "subject", "edge");
    expect_text(item(page, "clients", 0, 1), "kind", "Leafnode");
}

Test(trafficz, inboxes_count_together_and_strange_subjects_are_valid_json)
{
    static const char strange[] = "PUB a\0\"\xfe 0\r\n\r\n";
    struct client *c = join(0);
    const json_t *page;

    say(c, "PUB _INBOX.a.1 0\r\n\r\nPUB _INBOX.b 0\r\n\r\n");
    say(c, "PUB $JOB.1 0\r\n\r\n");
    say_bytes(c, bytes_of(strange, sizeof strange - 1));
    sayf(c, "PUB %s 0\r\n\r\n", large('x', 500));
    page = get_json("/trafficz");
    expect_number(find_subject(page, "_INBOX.>"), "msgs", 2);
    expect_number(find_subject(page, "$JOB.>"), "msgs", 1);
    expect_number(find_subject(page, "a\xef\xbf\xbd\"\xef\xbf\xbd"), "msgs", 1);
    cr_expect_not_null(strstr(body, "xxx...\""), "%s", body);
}

Test(trafficz, counts_leave_the_windows)
{
    struct client *c = join(0);

    say(c, "PUB a 0\r\n\r\n");
    fixture.now_ns += 9 * CLOCK_NS_PER_SEC;
    expect_number(get_json("/trafficz?recent=1"), "seconds", 9);
    expect_number(find_subject(get_json("/trafficz?recent=1"), "a"), "msgs", 1);
    fixture.now_ns += CLOCK_NS_PER_SEC;
    item(get_json("/trafficz?recent=1"), "subjects", 0, 0);
    pass_to_next_minute();
    say(c, "PUB a 0\r\n\r\n");
    expect_number(find_subject(get_json("/trafficz"), "a"), "msgs", 2);
    pass_to_next_minute();
    expect_number(find_subject(get_json("/trafficz"), "a"), "msgs", 1);
    pass_to_next_minute();
    item(get_json("/trafficz"), "subjects", 0, 0);
}

Test(trafficz, option_switches_counting_off_and_on)
{
    struct client *c = join(0);

    fixture.options.no_traffic_stats = true;
    say(c, "PUB a 0\r\n\r\n");
    cr_expect_null(fixture.shards[0]->traffic);
    cr_expect(json_is_false(json_object_get(get_json("/trafficz"), "enabled")));
    fixture.options.no_traffic_stats = false;
    pass(2);
    say(c, "PUB b 0\r\n\r\n");
    expect_text(item(get_json("/trafficz"), "subjects", 0, 1), "subject", "b");
}

/* --- heavy traffic ----------------------------------------------------------------------------- */

/* 100,000 messages per second for a minute, in groups of 100, but each second a tenth of them at once. A fixed rhythm
 * of 1000 messages has one for each of 20 subjects, and 100 for another one. The rest goes to a million subjects. */
Test(trafficz, finds_each_subject_with_a_thousandth_of_the_traffic_among_a_million)
{
    struct client *c = join(0);
    const json_t *page;
    uint64_t noise = 0;

    for (uint32_t i = 0; i < 6000000; i++) {
        uint32_t beat = i % 1000;

        if (beat % 50 == 0)
            count_message(c, 'h', beat / 50, 16);
        else if (beat % 10 == 1)
            count_message(c, 'h', 99, 16);
        else
            count_message(c, 'n', noise++ % 1000000, 16);
        if (i % 100000 == 89999)
            fixture.now_ns += 100 * CLOCK_NS_PER_MS;
        if (i % 100 == 99 && i % 100000 < 90000)
            fixture.now_ns += CLOCK_NS_PER_MS;
    }
    page = get_json("/trafficz?limit=21");
    expect_about(page, "h.99", "msgs_rate", 10000);
    for (int i = 0; i < 20; i++) {
        char subject[16];

        snprintf(subject, sizeof subject, "h.%d", i);
        expect_about(page, subject, "msgs_rate", 100);
        expect_about(page, subject, "bytes_rate", 1600);
        cr_expect_lt(number_of(find_subject(page, subject), "msgs_margin"), 1000, "of 6000");
    }
}

Test(trafficz, samples_stay_within_their_budget_but_all_messages_of_quiet_clients_count)
{
    struct client *loud = join(0);
    struct client *quiet = join(0);
    const json_t *page;
    unsigned samples = 0;

    for (uint32_t i = 0; i < 2000000; i++) {
        samples += loud->peer.sampler.skip == 0;
        count_message(loud, 'a', i % 2, 0); /* a fixed distance would see only one of them */
        if (i % 400000 == 0)
            count_message(quiet, 'q', 0, 0);
        fixture.now_ns += 1000;
    }
    cr_expect_lt(samples, 2 * TRAFFIC_SAMPLES_PER_SECOND + 2000, "%u in two seconds", samples);
    page = get_json("/trafficz");
    expect_about(page, "a.0", "msgs", 1000000);
    expect_about(page, "a.1", "msgs", 1000000);
    cr_expect_gt(number_of(find_subject(page, "a.0"), "msgs_margin"), 0);
    expect_number(find_subject(page, "q.0"), "msgs", 5);

    fixture.now_ns += 2 * CLOCK_NS_PER_SEC; /* idle */
    for (uint32_t i = 0; i < 100; i++)
        count_message(loud, 'a', 2, 0);
    expect_number(find_subject(get_json("/trafficz"), "a.2"), "msgs_margin", 0);
}

Test(trafficz, counts_are_exact_below_the_budget_of_samples)
{
    struct client *c = join(0);

    for (uint32_t i = 0; i < TRAFFIC_SAMPLES_PER_SECOND; i++) {
        count_message(c, 'a', 0, 0);
        fixture.now_ns += 2 * CLOCK_NS_PER_SEC / TRAFFIC_SAMPLES_PER_SECOND;
    }
    expect_number(find_subject(get_json("/trafficz"), "a.0"), "msgs", TRAFFIC_SAMPLES_PER_SECOND);
    expect_number(find_subject(get_json("/trafficz"), "a.0"), "msgs_margin", 0);
}

Test(trafficz, subject_with_few_large_messages_stays_among_many_small_ones)
{
    struct client *small = join(0);
    struct client *big = join(0);

    for (uint32_t i = 0; i < 100000; i++) {
        count_message(small, 'n', i, 16);
        if (i % 20000 == 10000)
            count_message(big, 'b', 0, 100000);
        fixture.now_ns += CLOCK_NS_PER_MS / 10;
    }
    expect_number(item(get_json("/trafficz?sort=bytes&limit=1"), "subjects", 0, 1), "msgs", 5);
}

Test(trafficz, account_with_very_many_subjects_leaves_room_for_others)
{
    struct client *ali;
    struct client *bob;

    configure(ACCOUNTS);
    ali = join_as(0, "ali");
    bob = join_as(0, "bob");
    for (uint32_t i = 0; i < 100000; i++) {
        if (i < 25 || (i >= 50000 && i < 50025))
            count_message(bob, 'w', i, 0);
        count_message(ali, 'n', i, 0);
        fixture.now_ns += 2 * CLOCK_NS_PER_SEC / TRAFFIC_SAMPLES_PER_SECOND; /* counts are exact */
    }
    item(get_json("/trafficz?acc=WEB&limit=100"), "subjects", 0, 50);
    item(get_json("/trafficz?limit=5000"), "subjects", 0, REQUEST_LIMIT_MAX);
    cr_expect_leq(most_work, STEP_VISITS_MAX);
}
