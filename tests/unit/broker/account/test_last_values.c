/* The store of last values, through its own functions. */
#include "node/broker/account/last_values.h"

#include "lib/base/clock.h"
#include "node/auth/last_value_option.h"
#include "node/broker/session/turn.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/broker/fake_leaf.h"
#include "tests/unit/broker/fake_route.h"
#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#define PRICES "last_value: [ \"p.>\" ]\n"
#define LIMITS(text) PRICES "authorization { limits { " text " } }"
#define MANY 20000

static struct account *account;
static char seen[1000];
static uint32_t visited; /* by the last read_rest() */

static void begin(const char *configuration)
{
    fixture_open(1);
    configure(configuration);
    account = &fixture.broker.global;
}

/* The wall clock, which is far from 0. */
static uint64_t wall_ns(void)
{
    return (UINT64_C(1) << 60) + fixture.now_ns;
}

static bool put_value(struct last_value value)
{
    struct last_value_change change = {.now_ns = fixture.now_ns, .wall_ns = wall_ns(), .raise = 1};

    value.version.time_ns = wall_ns();
    return last_values_put(account, &value, &change);
}

static bool put(const char *subject, const char *body)
{
    return put_value(
        (struct last_value){.subject = bytes_of_str(subject), .payload = bytes_of_str(body)});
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
    for (int i = 0; i < count; i++)
        put(numbered(i, groups), "1");
}

/* The version is guessed, so no subscription gets the value. */
static enum last_value_merge merge(const char *subject, const char *body, uint64_t seconds)
{
    struct last_value value = {
        .subject = bytes_of_str(subject),
        .payload = bytes_of_str(body),
        .age_ns = seconds * CLOCK_NS_A_SECOND,
        .version = {wall_ns() - seconds * CLOCK_NS_A_SECOND, 6 | VALUE_AUTHOR_GUESSED}};
    struct last_value_change change = {.now_ns = fixture.now_ns, .wall_ns = wall_ns()};

    return last_values_merge(account, &value, &change);
}

/* Appends "subject=payload " to <seen>. Goes on if <arg> is NULL. */
static bool note(void *arg, const struct last_value *value)
{
    size_t len = strlen(seen);

    snprintf(seen + len, sizeof seen - len, "%.*s=%.*s ", BYTES_ARG(value->subject),
             BYTES_ARG(value->payload));
    return arg == NULL;
}

static void read_one(struct last_value_cursor *cursor)
{
    uint32_t visits = UINT32_MAX;

    last_values_read(cursor, fixture.now_ns, &visits, note, seen);
}

/* Reads in small steps, and closes the cursor. */
static void read_rest(struct last_value_cursor *cursor, last_value_fn *taker)
{
    bool is_done = false;

    for (visited = 0; !is_done;) {
        uint32_t visits = 7;

        is_done = last_values_read(cursor, fixture.now_ns, &visits, taker, NULL);
        visited += 7 - visits;
    }
    last_values_close(cursor);
}

static struct last_value_cursor *subscribe(const char *pattern)
{
    seen[0] = '\0';
    return last_values_open(account, bytes_of_str(pattern), last_values_number(account));
}

static const char *values(const char *pattern)
{
    read_rest(subscribe(pattern), note);
    return seen;
}

static struct last_value_stats stats(void)
{
    struct last_value_stats sum = {0};

    last_values_check(account);
    last_values_add_stats(account, &sum);
    return sum;
}

/* Lets time pass without checking the whole node after each tick. Returns the number of ticks. */
static int tick_for(uint64_t seconds)
{
    struct last_values *all = &fixture.broker.accounts.last_values;
    uint64_t end_ns = fixture.now_ns + seconds * CLOCK_NS_A_SECOND;
    int count = 0;

    for (; last_values_next_due(all) <= end_ns; count++)
        turn_tick(fixture.shards[SHARD_HOME], last_values_next_due(all));
    fixture.now_ns = end_ns;
    return count;
}

TestSuite(last_values, .fini = fixture_close);

/* --- storing --------------------------------------------------------------------------------- */

Test(last_values, keeps_the_newest_message_of_named_subjects_in_the_order_of_age)
{
    begin(PRICES);
    cr_expect(put("p.b", "1") && put("p.a", "2") && put("p.c.x", "3") && put("p.b", "longer"));
    cr_expect_not(put("q", "1"));
    cr_expect_str_eq(values(">"), "p.a=2 p.c.x=3 p.b=longer ");
    cr_expect_str_eq(values("*.*"), "p.a=2 p.b=longer ");
    cr_expect_str_eq(values("p.b"), "p.b=longer ");
    cr_expect(last_values_overlap(account, bytes_of_str("*.a")));
    cr_expect_not(last_values_overlap(account, bytes_of_str("q.>")));
    cr_expect_not(last_values_overlap(&fixture.broker.system, bytes_of_str(">")));
    cr_expect_not(last_values_get(&fixture.broker.system, bytes_of_str("p.a"), 0, note, NULL));
    cr_expect_eq(account_memory_bytes(account), stats().bytes);
}

static bool copy_value(void *arg, const struct last_value *value)
{
    *(struct last_value *)arg = *value;
    return true;
}

Test(last_values, value_has_its_headers_age_and_author_and_headers_alone_delete_it)
{
    struct last_value value = {.subject = bytes_of_str("p.a"),
                               .payload = bytes_of_str("NATS/1.0\r\n\r\nx"),
                               .header_len = 12,
                               .version.author = 8};
    struct last_value found;

    begin(PRICES);
    cr_expect(put_value(value));
    cr_expect_eq(last_values_number(account), 1);
    cr_assert(last_values_get(account, value.subject, fixture.now_ns + 5, copy_value, &found));
    cr_expect(found.payload.len == 13 && found.header_len == 12 && found.age_ns == 5 &&
              found.version.author == 8);
    value.payload.len = 12;
    cr_expect(put_value(value));
    cr_expect_not(last_values_get(account, value.subject, fixture.now_ns, copy_value, &found));
}

Test(last_values, similar_size_allocates_nothing_and_a_failure_leaves_no_older_value)
{
    begin(PRICES);
    put("p.a", "9.5");
    put("p.a", "10.5");
    out_of_memory_begin(1, true);
    cr_expect(put("p.a", "9") && put("p.a", "100.25") && put("p.a", "") && put("p.a", "1"));
    cr_expect_not(out_of_memory_end());
    out_of_memory_begin(1, true);
    cr_expect_not(put("p.a", "a value that is a good deal longer"));
    out_of_memory_end();
    cr_expect_str_eq(values(">"), "");
    cr_expect_eq(stats().refused, 1);
    cr_expect_eq(stats().bytes, 0);
}

/* --- limits ---------------------------------------------------------------------------------- */

Test(last_values, limit_evicts_deletions_first_and_then_the_oldest_values)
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
    cr_expect_eq(stats().evicted, 3);
    cr_expect_eq(merge("p.old", "1", 5), LAST_VALUE_FAILED);
    cr_expect_str_eq(values(">"), "p.c=1 p.a=2 p.d=1 ");
}

Test(last_values, large_values_make_room_in_steps_and_too_large_ones_are_refused)
{
    static char large[110000];
    uint64_t refused;

    begin(LIMITS("max_last_value_bytes: 100k"));
    put_many(1000, 1);
    cr_expect(stats().bytes > 99000 && stats().bytes <= 100000);
    memset(large, 'x', 50000);
    cr_expect(put("p.a", large));
    cr_expect_not(put("p.b", large), "the store is still too large");
    for (int i = 0; !put("p.b", large); i++)
        cr_assert_lt(i, 10, "refused messages make room, too");
    refused = stats().refused;
    tick_for(1);
    cr_expect_leq(stats().bytes, 100000);
    memset(large, 'x', 100000);
    cr_expect_not(put("p.a", large));
    cr_expect_str_eq(values("p.a"), "");
    memcpy(large, "p.", 2);
    large[LAST_VALUE_SUBJECT_MAX + 1] = '\0';
    cr_expect_not(put(large, "1"));
    cr_expect_eq(stats().refused, refused + 2);
}

Test(last_values, largest_store_gives_way_at_half_of_the_nodes_memory)
{
    struct account *greedy;
    uint64_t kept;

    begin("accounts { A { " PRICES "}, B { " PRICES "} }");
    last_values_set_memory(&fixture.broker.accounts.last_values, 200000, false);
    account = greedy = broker_account(&fixture.broker, bytes_of_str("A"));
    put_many(2000, 1);
    account = broker_account(&fixture.broker, bytes_of_str("B"));
    put_many(50, 1);
    account = greedy;
    put_many(2000, 2);
    cr_expect(stats().bytes > 90000 && fixture.broker.accounts.last_values.bytes <= 100000);

    last_values_set_memory(&fixture.broker.accounts.last_values, 200000, true);
    cr_expect_not(put("p.new", "1"));
    cr_expect(put(numbered(1999, 2), "2"));
    kept = stats().values - 1; /* one makes room for the next value */
    account = broker_account(&fixture.broker, bytes_of_str("B"));
    cr_expect(put("p.new", "1"));
    cr_expect_eq(stats().values, 51);
    for (int i = 0; i < 100; i++)
        put(numbered(100 + i, 1), "");
    account = greedy;
    cr_expect_eq(stats().values, kept, "deletions of another account push out no values");
}

Test(last_values, values_expire_by_their_first_rule_and_are_freed_without_traffic)
{
    begin("last_value: [ { subject: p.short, max_age: 2s }, { subject: \"p.*\", max_age: 1m }, "
          "\">\" ]\n"
          "authorization { limits { max_last_value_age: 2m } }");
    put("q", "1");
    put("p.a", "1");
    put("p.short", "1");
    fixture.now_ns += 2 * CLOCK_NS_A_SECOND;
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
    put_many(4 * MANY, 1);
    tick_for(0);
    cr_expect_not(fixture.broker.accounts.last_values.wants_trim);
    cr_expect_gt(tick_for(3), 4 * MANY / 200);
    cr_expect(fixture.broker.accounts.last_values.wants_trim);
    cr_expect_eq(stats().bytes, 0);
}

Test(last_values, slow_machine_expires_fewer_values_in_a_step)
{
    begin(LIMITS("max_last_value_age: 1s"));
    put_many(MANY, 1);
    fixture.work_ns_a_reading = STEP_NS;
    cr_expect_gt(tick_for(3), MANY / 40);
    cr_expect_eq(stats().bytes, 0);
}

Test(last_values, deletion_keeps_older_values_out_for_an_hour)
{
    begin(PRICES);
    put("p.a", "");
    tick_for(3598);
    cr_expect_eq(merge("p.a", "1", 4000), LAST_VALUE_KEPT);
    cr_expect_eq(stats().deletions, 1);
    tick_for(4);
    cr_expect_eq(stats().deletions, 0);
    cr_expect_eq(merge("p.a", "", 3600), LAST_VALUE_IGNORED);
}

/* --- cursors --------------------------------------------------------------------------------- */

Test(last_values, cursor_skips_subjects_that_its_reader_gets_live)
{
    struct last_value_cursor *cursor;

    begin(PRICES);
    put_many(4, 1);
    cursor = subscribe("p.>");
    read_one(cursor);
    put("p.0.0", "2");
    put("p.0.1", "2");
    put("p.new", "2");
    read_rest(cursor, note);
    cr_expect_str_eq(seen, "p.0.0=1 p.0.2=1 p.0.3=1 ");
}

static int last_number;
static int read_count;
static unsigned char times_read[MANY];

static int number_in(struct bytes subject)
{
    char text[40];

    snprintf(text, sizeof text, "%.*s", BYTES_ARG(subject));
    return (int)strtol(strrchr(text, '.') + 1, NULL, 10);
}

static bool expect_ascending(void *arg, const struct last_value *value)
{
    (void)arg;
    cr_assert(read_count++ == 0 || number_in(value->subject) > last_number);
    last_number = number_in(value->subject);
    return true;
}

Test(last_values, narrow_patterns_visit_few_values_and_all_keep_the_order_of_age)
{
    static const struct {
        const char *pattern;
        int count;
        uint32_t visits_max;
    } rows[] = {{"p.7.107", 1, 1},
                {"p.none.*", 0, 0},
                {"p.7.*", 400, 2000},
                {"p.*.107", 1, MANY + 1},
                {"p.>", MANY, MANY + 2000}};

    begin(PRICES);
    put_many(MANY, 50);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        read_count = 0;
        read_rest(subscribe(rows[i].pattern), expect_ascending);
        cr_expect_eq(read_count, rows[i].count, "%s: %d", rows[i].pattern, read_count);
        cr_expect_leq(visited, rows[i].visits_max, "%s: %u", rows[i].pattern, visited);
    }
}

static bool count_reads(void *arg, const struct last_value *value)
{
    (void)arg;
    times_read[number_in(value->subject)]++;
    return true;
}

Test(last_values, request_reads_each_subject_once_while_all_change)
{
    struct last_value_cursor *cursor;
    bool is_done = false;

    begin(PRICES);
    put_many(500, 3);
    cursor = last_values_open(account, bytes_of_str(">"), UINT64_MAX);
    for (int round = 0; !is_done; round++) {
        uint32_t visits = 50;

        is_done = last_values_read(cursor, fixture.now_ns, &visits, count_reads, NULL);
        for (int i = 0; i < 500 + round; i++)
            put(numbered(i, 3),
                round % 2 == 0 ? "a value that is too long for the place of the other one" : "1");
    }
    last_values_close(cursor);
    for (int i = 0; i < 600; i++)
        cr_assert_eq(times_read[i], i < 500, "%d", i);
}

Test(last_values, cursor_reads_subjects_that_were_merged_before_it_reached_them)
{
    static const char *const patterns[] = {">", "p.0.*"};

    begin(PRICES);
    for (int i = 0; i < 2; i++) {
        struct last_value_cursor *cursor;

        memset(times_read, 0, sizeof times_read);
        put_many(3000, 10);
        cursor = subscribe(patterns[i]);
        read_one(cursor);
        put("p.0.20", "live");
        fixture.now_ns += 5 * CLOCK_NS_A_SECOND;
        for (int n = 10; n < 3000; n += 10)
            cr_assert_eq(merge(numbered(n, 10), "merged", 1), LAST_VALUE_MERGED);
        read_rest(cursor, count_reads);
        for (int n = 10; n < 3000; n += 10)
            cr_assert_eq(times_read[n], n != 20, "%s: %d", patterns[i], n);
    }
}

Test(last_values, other_nodes_get_merged_values_and_deletions_by_age)
{
    begin(PRICES);
    put("p.a", "1");
    cr_expect_eq(merge("p.b", "2", 10), LAST_VALUE_MERGED);
    cr_expect_eq(merge("p.c", "3", 100000000), LAST_VALUE_MERGED);
    cr_expect_eq(merge("p.d", "", 20), LAST_VALUE_MERGED);
    cr_expect_eq(merge("p.a", "4", 1), LAST_VALUE_KEPT);
    cr_expect_eq(merge("q", "5", 1), LAST_VALUE_IGNORED);
    read_rest(last_values_open_all(account, UINT64_MAX), note);
    cr_expect_str_eq(seen, "p.c=3 p.d= p.b=2 p.a=1 ");
    cr_expect_eq(stats().values, 3);
}

/* --- the node's subscriptions, and reloads ------------------------------------------------------ */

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
    struct last_value_cursor *cursor;

    begin(PRICES);
    put_many(6, 2);
    cursor = subscribe(">");
    configure("last_value: [ \"p.1.*\" ]");
    read_rest(cursor, note);
    cr_expect_str_eq(seen, "p.1.1=1 p.1.3=1 p.1.5=1 ");
    pass(0.1);
    cr_expect_eq(stats().values, 3);
    configure(LIMITS("max_last_values: 1"));
    pass(0.1);
    cr_expect_str_eq(values(">"), "p.1.5=1 ");
    configure("");
    pass(0.1);
    cr_expect_not(last_values_are_kept(account));
    cr_expect_eq(stats().bytes, 0);
}

Test(last_values, pattern_that_returns_at_once_does_not_bring_back_old_values)
{
    begin("last_value: [ a, b, c ]");
    put("a", "1");
    put("b", "1");
    put("c", "1");
    configure("last_value: [ b ]");
    configure("last_value: [ a, b, c ]");
    put("c", "2");
    cr_expect_str_eq(values(">"), "b=1 c=2 ");
    pass(0.1);
    cr_expect_eq(stats().values, 2);
}

Test(last_values, reload_without_memory_keeps_the_former_patterns)
{
    struct last_value_rule rules[] = {{.pattern = "q.*", .max_age_ns = -1},
                                      {.pattern = "r", .max_age_ns = -1}};
    struct last_value_option option = {
        .rules = rules, .rule_count = 2, .max_count = -1, .max_bytes = -1, .max_age_ns = -1};
    bool is_done = false;

    begin(PRICES);
    for (uint32_t nth = 1; !is_done; nth++) {
        out_of_memory_begin(nth, false);
        is_done = last_values_configure(account, &option);
        out_of_memory_end();
        cr_assert_eq(put("p.a", "1"), !is_done);
        cr_assert_eq(account->interest.entry_count, is_done ? 2 : 1);
    }
}

/* --- retained values ------------------------------------------------------------------------- */

static void begin_retaining(const char *configuration, int64_t count_max, int64_t bytes_max)
{
    begin("");
    fixture.broker.accounts.last_values.retained_count_max = count_max;
    fixture.broker.accounts.last_values.retained_bytes_max = bytes_max;
    configure(configuration);
}

static bool retain(const char *subject, const char *body)
{
    return put_value((struct last_value){
        .subject = bytes_of_str(subject), .payload = bytes_of_str(body), .is_retained = true});
}

Test(last_values, subject_without_a_rule_keeps_only_messages_with_the_retain_flag)
{
    begin_retaining("", 10, -1);
    cr_expect_not(last_values_may_retain(account, bytes_of_str(">")));
    cr_expect(retain("r.a", "1"));
    cr_expect_not(put("r.a", "2"));
    cr_expect_not(put("r.b", "2"));
    cr_expect_str_eq(values(">"), "r.a=1 ");
    cr_expect(last_values_may_retain(account, bytes_of_str("r.*")));
    cr_expect_not(last_values_may_retain(account, bytes_of_str("q.*")));
    cr_expect_not(last_values_are_kept(account));
    cr_expect_not(last_values_overlap(account, bytes_of_str(">")));
}

Test(last_values, full_store_refuses_new_retained_subjects_but_replaces_and_deletes)
{
    begin_retaining("", 2, -1);
    retain("a", "1");
    retain("b", "1");
    cr_expect_not(retain("c", "1"));
    cr_expect(retain("a", "a longer value"));
    retain("b", "");
    cr_expect(retain("c", "2"));
    for (int i = 0; i < 5; i++)
        retain(numbered(i, 1), "");
    cr_expect_str_eq(values(">"), "a=a longer value c=2 ");
    cr_expect_eq(stats().deletions, 2);
}

Test(last_values, retained_value_may_grow_a_little_beyond_the_limit_of_bytes)
{
    char large[500] = "";

    begin_retaining("", -1, 300);
    retain("a", "1");
    retain("b", "1");
    cr_expect_not(retain("c", "1"));
    cr_expect(retain("a", "123456789012345678901234567890"));
    memset(large, 'x', sizeof large - 1);
    cr_expect_not(retain("a", large));
    cr_expect_str_eq(values(">"), "b=1 ");
    cr_expect_eq(stats().refused, 2);
}

Test(last_values, limits_of_the_option_spare_retained_values)
{
    begin_retaining(LIMITS("max_last_values: 1, max_last_value_age: 10s"), 10, -1);
    retain("a", "1");
    retain("b", "1");
    put_many(3, 1);
    cr_expect_str_eq(values(">"), "a=1 b=1 p.0.2=1 ");
    tick_for(20);
    cr_expect_str_eq(values(">"), "a=1 b=1 ");
    cr_expect_eq(stats().evicted, 2);
}

Test(last_values, reload_gives_retained_values_to_a_new_rule_and_drops_those_of_a_former_one)
{
    begin_retaining(PRICES, 10, -1);
    put("p.a", "1");
    retain("q", "1");
    retain("r", "1");
    configure("last_value: [ q ]");
    pass(0.1);
    cr_expect_str_eq(values(">"), "q=1 r=1 ");
    configure("");
    pass(0.1);
    cr_expect_str_eq(values(">"), "r=1 ");
    cr_expect_eq(stats().values, 1);
}
