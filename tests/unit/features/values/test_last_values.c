/* The store of last values, and its limits. login/test_tokens.c has the quotas of end users. */
#include "lib/base/clock.h"
#include "node/broker/session/turn.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/features/values/store_probe.h"
#include "tests/unit/protocols/mqtt/device.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#define PRICES "last_value: [ \"p.>\" ]\n"
#define LIMITS(text) PRICES "authorization { limits { " text " } }"
#define MANY 20000

extern const struct module values_module;

static struct account *account;
static struct client *feed;
static struct peer *device;

static void use_account_of(const char *user)
{
    feed = join_as(0, user);
    account = feed->account;
}

static void begin(const char *configuration)
{
    fixture_open(1);
    fixture.options.ping_interval_ns = 24 * 3600 * CLOCK_NS_PER_SEC;
    configure(configuration);
    use_account_of("ann");
}

/* Returns whether the subject has this value afterwards. */
static bool put(const char *subject, const char *body)
{
    sayf(feed, "PUB %s %zu\r\n%s\r\n", subject, strlen(body), body);
    return strcmp(probe_value(account, subject), body) == 0;
}

/* Returns "p.<i % groups>.<i>". */
static const char *numbered(int i, int groups)
{
    static char subject[40];

    snprintf(subject, sizeof subject, "p.%d.%d", i % groups, i);
    return subject;
}

static void put_many(int count, int groups)
{
    for (int i = 0; i < count;) {
        char text[50 * 40];
        int len = 0;

        for (int end = i + 50; i < count && i < end; i++)
            len += snprintf(text + len, 40, "PUB %s 1\r\n1\r\n", numbered(i, groups));
        say(feed, text);
    }
}

/* Returns all that a new subscription receives. */
static const char *replayed(const char *pattern)
{
    struct client *c = join(0);
    const char *text;

    sayf(c, "SUB %s 1\r\n", pattern);
    for (text = heard(c); client_waiting_bytes(c) > 0; text = text_of("%s%s", text, heard(c)))
        pass(0.001);
    leave(c);
    return text;
}

/* Returns "subject=body " for each message. Its body follows <before_body>. */
static const char *list_messages(const char *text, const char *before_body)
{
    const char *list = "";

    while ((text = strstr(text, "MSG ")) != NULL) {
        const char *subject = text + strlen("MSG ");

        text = strstr(text, before_body) + strlen(before_body);
        list = text_of("%s%.*s=%.*s ", list, (int)strcspn(subject, " "), subject,
                       (int)strcspn(text, "\r"), text);
    }
    return list;
}

static const char *values(const char *pattern)
{
    return list_messages(replayed(pattern), "\r\n\r\n");
}

static struct figures stats(void)
{
    probe_check(account);
    return probe_figures(account);
}

/* Gives the node one turn in each millisecond. Returns the most values that have ended in one of them. */
static uint64_t largest_step(int ms)
{
    uint64_t most = 0;

    while (ms-- > 0) {
        uint64_t before = probe_figures(account).values;

        fixture.now_ns += CLOCK_NS_PER_MS;
        turn_tick(fixture.shards[SHARD_HOME], fixture.now_ns);
        values_module.turn_end(fixture.shards[SHARD_HOME]);
        most = max_of(most, before - probe_figures(account).values);
    }
    return most;
}

TestSuite(last_values, .fini = fixture_close);

/* --- storing ---------------------------------------------------------------------------------- */

Test(last_values, keeps_the_newest_message_of_named_subjects_in_the_order_of_age)
{
    begin(PRICES);
    cr_expect(put("p.b", "1") && put("p.a", "2") && put("p.c.x", "3") && put("p.b", "longer"));
    cr_expect_not(put("q", "1"));
    cr_expect_str_eq(values(">"), "p.a=2 p.c.x=3 p.b=longer ");
    cr_expect_str_eq(values("*.*"), "p.a=2 p.b=longer ");
    cr_expect_str_eq(values("p.b"), "p.b=longer ");
    cr_expect_eq(probe_node_bytes(account), stats().bytes);
}

Test(last_values, headers_alone_delete_a_value)
{
    begin(PRICES);
    put("p.a", "1");
    say(feed, "HPUB p.a 18 18\r\nNATS/1.0\r\nA: b\r\n\r\n\r\n");
    cr_expect_str_eq(values(">"), "");
    cr_expect_eq(stats().deletions, 1);
}

Test(last_values, lack_of_memory_leaves_no_older_value)
{
    begin(PRICES);
    for (uint32_t nth = 1; stats().refused == 0; nth++) {
        use_account_of("ann");
        put("p.a", "1");
        out_of_memory_begin(nth, false);
        put("p.a", "a value that is a good deal longer");
        cr_assert(out_of_memory_end());
    }
    cr_expect_str_eq(values(">"), "");
    cr_expect_eq(stats().values, 0);
    cr_expect_eq(stats().deletions, 1);
}

/* --- limits ----------------------------------------------------------------------------------- */

Test(last_values, limit_of_values_evicts_the_oldest_and_counts_no_deletions)
{
    begin(LIMITS("max_last_values: 3"));
    put("p.a", "1");
    put("p.b", "1");
    put("p.x", "");
    put("p.c", "1");
    put("p.y", "");
    cr_expect_str_eq(values(">"), "p.a=1 p.b=1 p.c=1 ");
    put("p.a", "2");
    put("p.d", "1");
    cr_expect_str_eq(values(">"), "p.c=1 p.a=2 p.d=1 ");
    cr_expect_eq(stats().evicted, 1);
    cr_expect_eq(stats().deletions, 2);
}

Test(last_values, deletions_keep_an_eighth_of_a_full_store_and_the_oldest_is_evicted)
{
    begin(LIMITS("max_last_value_bytes: 100k"));
    put("p.first", "");
    put_many(1000, 1);
    cr_expect_eq(stats().deletions, 1);
    for (int i = 0; i < 1000; i++)
        put(text_of("p.gone.%d", i), "");
    cr_expect_eq(probe_version(account, "p.first"), 0);
    cr_expect_neq(probe_version(account, "p.gone.950"), 0);
    cr_expect_gt(stats().values, 380);
    cr_expect_leq(stats().bytes, 100000);
}

Test(last_values, large_values_make_room_and_too_large_ones_are_refused)
{
    begin(LIMITS("max_last_value_bytes: 100k"));
    put_many(1000, 1);
    cr_expect(stats().bytes > 99000 && stats().bytes <= 100000);
    cr_expect(put("p.a", large('x', 40000)) && put("p.b", large('x', 50000)));
    cr_expect_leq(stats().bytes, 100000);
    cr_expect_not(put("p.a", large('x', 100000)));
    cr_expect_str_eq(values("p.a"), text_of("p.a=%s ", large('x', 40000)));
    cr_expect_not(put(text_of("p.%s", large('x', LAST_VALUE_SUBJECT_MAX - 1)), "1"));
    cr_expect_eq(stats().refused, 2);
}

Test(last_values, limits_of_a_rule_evict_only_its_own_messages)
{
    begin("last_value: [ a, { subject: \"c.*\", history: 9, max_messages: 3 }, { subject: \"p.>\", "
          "max_bytes: 1000 } ]");
    put("a", "1");
    for (int i = 0; i < 5; i++)
        put(text_of("c.%d", i % 2), text_of("%d", i));
    put_many(9, 1);
    cr_expect_str_eq(values(">"), "a=1 c.1=3 c.0=4 p.0.5=1 p.0.6=1 p.0.7=1 p.0.8=1 ");
    cr_expect_str_eq(probe_history(account, "c.0"), "2 4 ");
    cr_expect_eq(stats().evicted, 7);
}

Test(last_values, rule_that_uses_most_evicts_at_the_limit_of_the_account)
{
    begin("last_value: [ \"*\", \"p.>\" ], authorization { limits { max_last_values: 4 } }");
    put("a", "1");
    put_many(9, 1);
    put("b", "1");
    cr_expect_str_eq(values(">"), "a=1 p.0.7=1 p.0.8=1 b=1 ");
}

Test(last_values, held_values_are_never_evicted_and_new_holds_are_refused)
{
    begin("last_value: [ { subject: \"*\", presence: true }, \"p.>\" ]\nauthorization { "
          "limits { max_last_values: 3 } }");
    cr_expect(put("a", "1") && put("b", "1"));
    put_many(9, 1);
    cr_expect_str_eq(values(">"), "a=1 b=1 p.0.8=1 ");
    cr_expect(put("c", "1"));
    cr_expect_not(put("d", "1"));
    cr_expect_not(put("p.a", "1"));
    cr_expect_eq(stats().refused, 2);
    cr_expect(put("a", "longer"));
    pass(10);
    cr_expect_str_eq(values(">"), "b=1 c=1 a=longer ");
    put("b", "");
    cr_expect(put("d", "1"));
}

Test(last_values, subscribers_never_see_a_hold_that_was_refused)
{
    begin("last_value: { subject: \"*\", presence: true, max_messages: 1 }");
    say(feed, "SUB b 1\r\n");
    cr_expect(put("a", "1"));
    cr_expect_not(put("b", "1"));
    pass(0.1);
    cr_expect_eq(count_of(heard(feed), "MSG b "), 0);
    cr_expect_str_eq(values(">"), "a=1 ");
}

Test(last_values, refusal_shows_in_the_trace_the_log_and_the_problems)
{
    begin("last_value: { subject: a, max_bytes: 500 }");
    fixture_keep_log();
    cr_expect_null(values_module.problem(fixture.shards[0]));
    sayf(feed, "SUB t 1\r\nHPUB a 32 532\r\nNATS/1.0\r\nNats-Trace-Dest: t\r\n\r\n%s\r\n",
         large('x', 500));
    cr_expect_eq(count_of(heard(feed), "Not Stored"), 1);
    cr_expect_eq(count_of(fixture_log(), "reason=max_bytes"), 1);
    cr_expect_eq(count_of(values_module.problem(fixture.shards[0]), "Account $G: "), 1);
    pass(61);
    cr_expect_null(values_module.problem(fixture.shards[0]));
}

Test(last_values, largest_store_evicts_at_a_quarter_of_the_nodes_memory)
{
    begin("accounts { A { users: [ {user: ann, password: x} ], " PRICES
          "}, B { users: [ {user: bob, password: x} ], " PRICES "} }");
    fixture.broker.accounts.store_settings.memory_bytes = 400000;
    put_many(2000, 1);
    use_account_of("bob");
    put_many(50, 1);
    use_account_of("ann");
    put_many(2000, 2);
    cr_expect(stats().bytes > 85000 && probe_node_bytes(account) <= 100000);

    cr_expect_eq(stats().refused, 0);
    cr_expect(put("p.new", "1"));
    cr_expect(put(numbered(1999, 2), "2"));
    use_account_of("bob");
    cr_expect(put("p.new", "1"));
    cr_expect_eq(stats().values, 51);
}

Test(last_values, values_expire_by_their_first_rule_and_are_freed_without_traffic)
{
    begin("last_value: [ { subject: p.short, max_age: 2s }, { subject: \"p.*\", max_age: 1m }, "
          "\">\" ]\n"
          "authorization { limits { max_last_value_age: 2m } }");
    put("q", "1");
    put("p.a", "1");
    put("p.short", "1");
    fixture.now_ns += 2 * CLOCK_NS_PER_SEC;
    cr_expect_str_eq(values(">"), "q=1 p.a=1 ");
    pass(1);
    cr_expect_eq(stats().values, 2);
    pass(58);
    cr_expect_eq(stats().values, 1);
    pass(60);
    cr_expect_eq(stats().bytes, 0);
    cr_expect_eq(stats().evicted, 0);
}

Test(last_values, many_values_expire_in_many_short_steps)
{
    begin(LIMITS("max_last_value_age: 1s"));
    put_many(2 * MANY, 1);
    cr_expect_not(fixture.broker.accounts.store_settings.wants_trim);
    cr_expect_leq(largest_step(5000), 400);
    cr_expect(fixture.broker.accounts.store_settings.wants_trim);
    cr_expect_eq(stats().bytes, 0);
}

Test(last_values, slow_machine_expires_fewer_values_in_a_step)
{
    begin(LIMITS("max_last_value_age: 1s"));
    put_many(MANY, 1);
    fixture.work_ns_a_reading = STEP_NS;
    cr_expect_leq(largest_step(5000), 40);
    cr_expect_eq(stats().bytes, 0);
}

Test(last_values, deletion_is_remembered_for_an_hour)
{
    begin(PRICES);
    put("p.a", "");
    pass(3598);
    cr_expect_eq(stats().deletions, 1);
    pass(4);
    cr_expect_eq(stats().deletions, 0);
}

Test(last_values, narrow_patterns_need_no_further_steps_and_all_keep_the_order_of_age)
{
    static const struct {
        const char *pattern;
        int count;
        bool is_narrow;
    } rows[] = {{"p.7.107", 1, true},
                {"p.none.*", 0, true},
                {"p.7.*", 400, true},
                {"p.*.107", 1, false},
                {"p.>", MANY, false}};

    begin(PRICES);
    put_many(MANY, 50);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        uint64_t start_ns = fixture.now_ns;
        struct bytes text = bytes_of_str(replayed(rows[i].pattern));
        long last = -1;
        int count = 0;

        while (text.len > 0) {
            struct bytes line = bytes_take_until(&text, '\n');
            const char *dot = line.data[0] == 'H' ? memrchr(line.data, '.', line.len) : NULL;

            if (dot == NULL)
                continue;
            cr_assert_gt(strtol(dot + 1, NULL, 10), last);
            last = strtol(dot + 1, NULL, 10);
            count++;
        }
        cr_expect_eq(count, rows[i].count, "%s: %d", rows[i].pattern, count);
        cr_expect(!rows[i].is_narrow || fixture.now_ns == start_ns, "%s", rows[i].pattern);
    }
}

/* --- the node's subscriptions, and reloads ---------------------------------------------------- */

Test(last_values, other_servers_learn_of_the_subjects_and_a_reload_leaves_no_gap)
{
    struct fake_route *b;
    struct leaf *leaf;

    fixture_open(2);
    configure("last_value: [ a ]");
    cluster_options(&fixture.options);
    cr_assert(cluster_begin());
    configure(
        "last_value: [ a ]"); /* in a cluster, the account also imports JetStream's requests */
    fake_leafs_begin();
    b = fake_route_dials_in("b");
    leaf = fake_leaf_joins("west");
    configure("last_value: [ b, a ]");
    pass(0.1);
    cr_expect_str_eq(strstr(fake_route_heard(b), "\nRS"), "\nRS+ $G b\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LS+ b\r\n");
    fake_route_say(b, "RMSG $G a 1\r\nx\r\n");
    fake_leaf_heard(leaf);
    configure("last_value: [ b ]");
    pass(0.1);
    cr_expect_str_eq(strstr(fake_route_heard(b), "\nRS"), "\nRS- $G a\r\n");
    cr_expect_str_eq(fake_leaf_heard(leaf), "LS- a\r\n");
}

Test(last_values, reload_drops_values_that_are_no_longer_named_or_exceed_a_new_limit)
{
    begin(PRICES);
    put_many(6, 2);
    configure("last_value: [ \"p.1.*\" ]");
    cr_expect_str_eq(values(">"), "p.1.1=1 p.1.3=1 p.1.5=1 ");
    pass(0.1);
    cr_expect_eq(stats().values, 3);
    configure(LIMITS("max_last_values: 1"));
    pass(0.1);
    cr_expect_str_eq(values(">"), "p.1.5=1 ");
    configure("");
    pass(0.1);
    cr_expect_not(account->has_last_values);
    cr_expect_eq(stats().bytes, 0);
}

Test(last_values, pattern_that_returns_at_once_does_not_bring_back_old_values)
{
    begin("last_value: [ b, \"p.>\" ]");
    put_many(3000, 1);
    put("b", "1");
    configure("last_value: [ b ]");
    configure("last_value: [ b, \"p.>\" ]");
    put("p.0.999", "2");
    cr_expect_eq(count_of(replayed(">"), "MSG "), 2);
    pass(1);
    cr_expect_eq(stats().values, 2);
}

Test(last_values, reload_without_memory_keeps_the_values_of_rules_that_stay)
{
    struct last_value_rule rules[] = {
        {.pattern = "q"}, {.pattern = "p.>", .max_age_ns = -1, .max_count = -1, .max_bytes = -1}};
    struct last_value_option option = {
        .rules = rules, .rule_count = 2, .max_count = -1, .max_bytes = -1, .max_age_ns = -1};
    bool is_done = false;
    bool has_changed;

    begin(PRICES);
    put("p.a", "1");
    for (uint32_t nth = 1; !is_done; nth++) {
        out_of_memory_begin(nth, false);
        is_done = rules_apply(store_of(account), &option, false, &has_changed);
        out_of_memory_end();
        cr_assert_str_eq(values(">"), "p.a=1 ");
    }
}

/* --- retained values -------------------------------------------------------------------------- */

static void begin_retaining(const char *configuration, int64_t bytes_max)
{
    begin("");
    fixture.broker.accounts.store_settings.retained_bytes_max = bytes_max;
    configure(configuration);
    fixture.port_kind = PORT_MQTT;
    device = &join_saying(0, NULL)->peer;
    fixture.port_kind = PORT_NATS;
    device_connects(device, (struct device){0});
}

/* <topic> is one letter. */
static bool retain(const char *topic, const char *body)
{
    device_sends(device, 0x31, bytes_of(text_of("%c\1%s%s", 0, topic, body), 3 + strlen(body)));
    return strcmp(probe_value(account, topic), body) == 0;
}

/* Returns the stored values as a device gets them. */
static const char *retained(void)
{
    device_hears(device);
    device_subscribes(device, "#");
    return list_messages(device_hears(device), "\r\n");
}

Test(last_values, subject_without_a_rule_keeps_only_messages_with_the_retain_flag)
{
    begin_retaining("", -1);
    cr_expect(retain("a", "1"));
    cr_expect_not(put("a", "2"));
    cr_expect_not(put("b", "2"));
    cr_expect_str_eq(retained(), "a=1 ");
    cr_expect_not(account->has_last_values);
}

Test(last_values, full_store_refuses_new_retained_subjects_but_replaces_and_deletes)
{
    begin_retaining("", 500);
    retain("a", "1");
    retain("b", "1");
    cr_expect_not(retain("c", "1"));
    cr_expect(retain("a", "a longer value"));
    retain("b", "");
    cr_expect(retain("c", "2"));
    for (int i = 0; i < 5; i++)
        retain(text_of("%d", i), "");
    cr_expect_str_eq(retained(), "a=a longer value c=2 ");
    cr_expect_leq(stats().bytes, 500);
}

Test(last_values, full_store_remembers_the_latest_retained_deletions)
{
    begin_retaining("", 4000);
    for (int i = 0; i < 26; i++) {
        retain(text_of("%c", 'a' + i), "1");
        retain(text_of("%c", 'A' + i), "");
    }
    cr_expect_eq(stats().values, 18);
    cr_expect_eq(probe_version(account, "A"), 0);
    cr_expect_neq(probe_version(account, "Z"), 0);
}

Test(last_values, retained_value_may_grow_a_little_beyond_the_limit_of_bytes)
{
    begin_retaining("", 440);
    retain("a", "1");
    retain("b", "1");
    cr_expect_not(retain("c", "1"));
    cr_expect(retain("a", "123456789012345678901234567890"));
    cr_expect_not(retain("a", large('x', 500)));
    cr_expect_str_eq(retained(), "b=1 ");
    cr_expect_eq(stats().refused, 2);
}

Test(last_values, limits_of_the_option_spare_retained_values)
{
    begin_retaining(LIMITS("max_last_values: 1, max_last_value_age: 10s"), -1);
    retain("a", "1");
    retain("b", "1");
    put_many(3, 1);
    cr_expect_str_eq(retained(), "a=1 b=1 p/0/2=1 ");
    pass(20);
    cr_expect_str_eq(retained(), "a=1 b=1 ");
    cr_expect_eq(stats().evicted, 2);
}

Test(last_values, reload_gives_retained_values_to_a_new_rule_and_drops_those_of_a_former_one)
{
    begin_retaining(PRICES, -1);
    put("p.a", "1");
    retain("q", "1");
    retain("r", "1");
    configure("last_value: [ q ]");
    pass(0.1);
    cr_expect_str_eq(retained(), "q=1 r=1 ");
    configure("");
    pass(0.1);
    cr_expect_str_eq(retained(), "r=1 ");
    cr_expect_eq(stats().values, 1);
}
