/* Stores that are full, and allocations that fail. tests/sim plays both between whole nodes. */
#include "tests/unit/features/values/value_lines.h"
#include "tests/unit/protocols/mqtt/device.h"
#include "tests/unit/support/out_of_memory.h"

#define RULES                                                                                      \
    "last_value: [ {subject: \"c.>\", history: 1000}, {subject: \"p.>\", presence: true} ]\n"
#define OF_B sequence_of("b", SEQUENCE_HISTORY)
#define MEMORY_BYTES 400000
/* A quarter, the slack of a 32nd, and a few messages. */
#define STORED_BYTES_MAX (MEMORY_BYTES / 4 + MEMORY_BYTES / 32 + 5000)

static struct fake_route *b;
static unsigned long long time_ns; /* of b's message */

TestSuite(store_memory, .fini = fixture_close);

static struct figures figures(void)
{
    probe_check(&fixture.broker.global);
    return probe_figures(&fixture.broker.global);
}

/* --- failed allocations ----------------------------------------------------------------------- */

/* Each attempt has a new node. */
static void begin_attempt(uint32_t nth)
{
    if (nth > 1)
        fixture_close();
    begin(1, RULES);
    b = met_node("b");
    time_ns = in(0);
}

/* Returns whether an allocation has failed. */
static bool receive_without_memory(uint32_t nth, bool for_good, const char *text)
{
    out_of_memory_begin(nth, for_good);
    fake_route_say(b, text);
    return out_of_memory_end();
}

static const char *live_message(void)
{
    return text_of("LVER 1 %llu %u 0 %llu 0\r\nRMSG $G c.a 1\r\n1\r\n", time_ns, OF_B, time_ns);
}

static const char *check_line(void)
{
    return text_of("LVSYNC $G CHECK 7%s\r\n", progress(OF_B, time_ns));
}

static const char *heard_after(double seconds)
{
    pass(seconds);
    settle();
    return fake_route_heard(b);
}

static void expect_confirmation_after_transfer(void)
{
    fake_route_say(b, entry_in(OF_B, "c.a", time_ns, "1"));
    done(b, progress(OF_B, time_ns));
    cr_expect_eq(count_of(fake_route_heard(b), "GOT 7"), 1);
    cr_expect_str_eq(probe_history(&fixture.broker.global, "c.a"), "1 ");
}

Test(store_memory, live_message_that_fails_is_fetched_before_it_is_confirmed)
{
    for (uint32_t nth = 1; nth == 1 || figures().refused == 0; nth++) {
        begin_attempt(nth);
        cr_assert(receive_without_memory(nth, false, live_message()));
    }
    fake_route_say(b, check_line());
    cr_assert_eq(count_of(heard_after(0.05), "GOT"), 0);
    cr_assert_eq(count_of(heard_after(0.3), " WANT "), 1);
    expect_confirmation_after_transfer();
}

/* Returns a live message of b to <subject>. Its body and its version are <number>, which has two digits. */
static const char *live_value(const char *subject, unsigned number)
{
    return text_of("%sHMSG $G %s 30 32\r\nNATS/1.0\r\nNats-Version: %u\r\n\r\n%u\r\n",
                   lver(time_ns + number, 1), subject, number, number);
}

/* Lets the allocations for message 30 fail, after a message 10. Then 20 is late, and 30 arrives again. */
static void expect_no_older_value(const char *subject, bool for_good)
{
    uint32_t nth = 0;

    do {
        fixture_close();
        begin(1, "last_value: [ p, {subject: v, versioned: true} ]");
        b = met_node("b");
        time_ns = in(0);
        fake_route_say(b, live_value(subject, 10));
        cr_assert(receive_without_memory(++nth, for_good, live_value(subject, 30)));
    } while (figures().refused == 0);
    b = met_node("c");
    fake_route_say(b, live_value(subject, 20));
    cr_expect_str_eq(value_of(subject), "", "%s, for_good: %d", subject, for_good);
    fake_route_say(b, live_value(subject, 30));
    cr_expect_str_eq(value_of(subject), "30", "%s, for_good: %d", subject, for_good);
    probe_check(&fixture.broker.global);
}

Test(store_memory, late_message_does_not_become_the_value_in_place_of_one_that_has_failed)
{
    begin_attempt(1);
    for (int for_good = 0; for_good < 2; for_good++) {
        expect_no_older_value("p", for_good);
        expect_no_older_value("v", for_good);
    }
}

Test(store_memory, transfer_with_a_failed_entry_is_repeated_after_a_pause)
{
    const char *text;

    for (uint32_t nth = 1; nth == 1 || figures().refused == 0; nth++) {
        begin_attempt(nth);
        fake_route_say(b, check_line());
        cr_assert_eq(count_of(heard_after(0.3), " WANT "), 1);
        cr_assert(receive_without_memory(nth, false, entry_in(OF_B, "c.a", time_ns, "1")));
    }
    done(b, progress(OF_B, time_ns));
    text = heard_after(0.5);
    cr_assert_eq(count_of(text, "GOT") + count_of(text, " WANT "), 0, "%s", text);
    text = heard_after(0.7);
    cr_assert_eq(count_of(text, " WANT all 0 message_ids\r\n"), 1, "%s", text);
    expect_confirmation_after_transfer();
}

Test(store_memory, live_reader_that_misses_a_message_is_closed_and_resumes_before_it)
{
    bool has_failed = true;

    for (uint32_t nth = 1; has_failed; nth++) {
        for (unsigned i = 0; i < 4; i++) {
            const char *received;
            struct client *c;

            if (nth > 1 || i > 0)
                fixture_close();
            begin(2, RULES);
            b = met_node("b");
            time_ns = in(0);
            c = join(i % 2);
            say(c, "SUB " CATCH_UP_SUBJECT " 0\r\nSUB c.a 1\r\nPING\r\n");
            settle();
            cr_assert_str_eq(bodies(c), "live ");
            has_failed =
                receive_without_memory(nth, false, live_message()) || (i > 0 && has_failed);
            if (strcmp(probe_history(&fixture.broker.global, "c.a"), "1 ") != 0)
                continue;
            if (i < 2) /* otherwise only a newer id follows */
                say(join(0), "PUB c.a 1\r\n2\r\n");
            pass(1.1);
            settle();
            received = bodies(c);
            if (peer_is_closing(&c->peer)) {
                c = join(0);
                sayf(c, "SUB %s 0\r\nSUB c.a 1\r\nPING\r\n", last_reply);
                settle();
                received = text_of("%s%s", received, bodies(c));
            }
            cr_assert_eq(count_of(received, "1 "), 1, "%u, %u: %s", nth, i, received);
        }
    }
}

Test(store_memory, check_of_a_sequence_that_cannot_be_added_is_not_confirmed)
{
    bool has_failed = true;

    for (uint32_t nth = 1; has_failed; nth++) {
        begin_attempt(nth);
        has_failed = receive_without_memory(nth, false, check_line());
        if (fake_route_status(b) == STATUS_OK)
            cr_assert_eq(count_of(heard_after(0.05), "GOT"), 0);
    }
}

Test(store_memory, value_is_not_stored_without_the_sequence_that_transfers_need)
{
    bool has_failed = true;

    for (uint32_t nth = 1; has_failed; nth++) {
        begin_attempt(nth);
        has_failed = receive_without_memory(nth, false,
                                            text_of("%sRMSG $G p.a 1\r\nx\r\n", lver(time_ns, 1)));
        if (version_of("p.a") != 0)
            cr_assert_eq(count_of(fetch(met_node("c"), ""), "LVAL $G p.a"), 1);
    }
}

Test(store_memory, failed_hold_or_held_value_closes_the_route)
{
    bool has_failed = true;

    for (uint32_t nth = 1; has_failed; nth++) {
        begin_attempt(nth);
        has_failed = receive_without_memory(
            nth, false, text_of("LVSYNC $G HOLD p.a yes\r\n%s", entry("p.a", time_ns, "x")));
        if (fake_route_status(b) == STATUS_OK)
            cr_assert_str_eq(value_of("p.a"), "x");
    }
}

/* --- full stores ------------------------------------------------------------------------------ */

static void begin_limited(void)
{
    begin(2, RULES);
    fixture.broker.accounts.store_settings.memory_bytes = MEMORY_BYTES;
}

/* Publishes 300 kB in one input. The home shard gets no turn. */
static void flood(const char *prefix)
{
    struct buffer text = {.max = SIZE_MAX / 2};
    struct client *c = join(1);

    for (int i = 0; i < 150; i++)
        buffer_printf(&text, "PUB %s.%d 2000\r\n%2000d\r\n", prefix, i, i);
    fixture.is_still = true;
    say_bytes(c, buffer_bytes(&text));
    fixture.is_still = false;
    buffer_fini(&text);
}

Test(store_memory, input_that_outruns_the_home_shard_evicts_and_is_not_refused)
{
    begin_limited();
    flood("c");
    cr_expect_gt(probe_node_bytes(&fixture.broker.global), MEMORY_BYTES / 4);
    cr_expect_leq(probe_node_bytes(&fixture.broker.global), STORED_BYTES_MAX);
    cr_expect_eq(figures().refused, 0);
    cr_expect_str_not_empty(value_of("c.149"));
    settle();
    cr_expect_leq(probe_node_bytes(&fixture.broker.global), MEMORY_BYTES / 4);
}

/* Publishes to <count> subjects. <times> above 1 leaves a tombstone in each. */
static void roll_up(const char *prefix, int count, int times)
{
    struct client *c = join(0);

    for (int i = 0; i < count * times; i++) {
        sayf(c, "HPUB %s.%d 30 31\r\nNATS/1.0\r\nNats-Rollup: sub\r\n\r\nx\r\n", prefix, i / times);
        settle();
    }
}

static const char *read_from(const char *start, const char *subject)
{
    struct client *c = join(0);

    sayf(c, "SUB %s 0\r\nSUB %s 1\r\nPING\r\n", start, subject);
    settle();
    return bodies(c);
}

Test(store_memory, evictions_behind_a_rollup_cause_no_gap_in_other_subjects)
{
    const char *start;

    begin_limited();
    fixture.broker.wall_offset_ns = in(0);
    fixture.broker.wall_ns = NULL; /* it follows the virtual time */
    roll_up("c.old", 400, 1);
    pass(130);
    cr_assert_str_eq(read_from(CATCH_UP_SUBJECT, "c.quiet"), "live ");
    start = last_reply;
    roll_up("c.answer", 3, 2);
    roll_up("c.new", 100, 1);
    cr_expect_str_eq(read_from(start, "c.quiet"), "live ");
    cr_expect_str_eq(read_from(start, "c.answer.0"), "gap x live ");

    /* Too many recent tombstones are forgotten nevertheless. */
    roll_up("c.answer", 100, 2);
    cr_expect_str_eq(read_from(start, "c.quiet"), "gap live ");
    cr_expect_leq(probe_node_bytes(&fixture.broker.global), MEMORY_BYTES / 4);
}

Test(store_memory, presence_values_alone_cannot_exceed_the_bound)
{
    begin_limited();
    flood("p");
    settle();
    cr_expect_leq(probe_node_bytes(&fixture.broker.global), STORED_BYTES_MAX);
    cr_expect(figures().refused > 0 && figures().evicted == 0);
    cr_expect_str_not_empty(value_of("p.0"));
}

Test(store_memory, holds_beyond_their_limit_leave_the_route_open)
{
    begin_limited();
    b = met_node("b");
    for (int i = 0; i < 1000; i++)
        fake_route_sayf(b, "LVSYNC $G HOLD p.%d yes\r\n", i);
    cr_expect_null(probe_subject(&fixture.broker.global, "p.999"));
    cr_expect_eq(fake_route_status(b), STATUS_OK);
}

/* --- retained messages in full stores --------------------------------------------------------- */

static void begin_retaining(void)
{
    cluster_open(2);
    ((struct mqtt_node *)module_state(fixture.shards[0], mqtt_slot))->has_port = true;
    fixture.broker.accounts.store_settings.retained_bytes_max = MEMORY_BYTES;
    configure(RULES "accounts { A {}, B {} }");
    fixture.broker.accounts.store_settings.memory_bytes = MEMORY_BYTES;
    b = met_node("b");
}

static void retain_one(const char *account, int topic, int size)
{
    static long long count;

    fake_route_sayf(b, "%sRMSG %s r.%03d | _sys_.* %d\r\n%*d\r\n", lver(in(++count), 1), account,
                    topic, size, size, topic);
}

/* Each message takes 1,000 bytes, or 1% of the memory for stores. */
static void retain(const char *account, int count)
{
    int size = 1000 - ENTRY_BYTES - SUBJECT_BYTES - (int)strlen("r.000");

    for (int i = 0; i < count; i++)
        retain_one(account, i, size);
    settle();
}

static int count_retained(const char *name)
{
    const struct account *account = shard_find_account(fixture.shards[0], bytes_of_str(name));
    int count = 0;

    for (int i = 0; i < 200; i++)
        count += probe_version(account, text_of("r.%03d", i)) != 0;
    return count;
}

static void expect_room_for_history(void)
{
    flood("c");
    cr_expect_leq(probe_node_bytes(&fixture.broker.global), STORED_BYTES_MAX);
    settle();
    cr_expect_leq(probe_node_bytes(&fixture.broker.global), MEMORY_BYTES / 4);
    cr_expect_str_not_empty(value_of("c.149"));
}

Test(store_memory, history_does_not_evict_retained_messages)
{
    begin_retaining();
    retain("$G", 70);
    expect_room_for_history();
    cr_expect_eq(count_retained("$G"), 70);
}

Test(store_memory, history_makes_room_for_the_retained_messages_of_another_account)
{
    begin_retaining();
    flood("c");
    retain("A", 70);
    expect_room_for_history();
    cr_expect_eq(count_retained("A"), 70);
}

Test(store_memory, new_retained_topics_are_refused_before_they_fill_the_memory)
{
    begin_retaining();
    retain("$G", 120);
    cr_expect_eq(figures().refused, 45);
    cr_expect_eq(figures().evicted, 0);
    retain_one("$G", 0, 2000);
    expect_room_for_history();
    cr_expect_eq(count_retained("$G"), 75);
    cr_expect_eq(strlen(value_of("r.000")), 2000, "a known topic may grow");
}

Test(store_memory, retained_messages_of_one_account_do_not_lock_out_other_accounts)
{
    begin_retaining();
    retain("A", 75);
    retain("B", 30);
    expect_room_for_history();
    cr_expect_eq(count_retained("B"), 30);
}

Test(store_memory, retained_messages_and_presence_together_cannot_exceed_the_bound)
{
    begin_retaining();
    flood("p");
    retain("A", 70);
    cr_expect_leq(probe_node_bytes(&fixture.broker.global), STORED_BYTES_MAX + MEMORY_BYTES / 32);
}

Test(store_memory, eviction_for_the_nodes_memory_is_a_problem_that_a_larger_share_avoids)
{
    const struct module *module = modules[values_slot].module;
    struct client *c;

    begin(1, RULES);
    fixture.broker.accounts.store_settings.memory_bytes = MEMORY_BYTES;
    fixture.broker.accounts.store_settings.percent = 50;
    c = join(0);
    for (int i = 0; i < 150; i++)
        sayf(c, "PUB c.a 1000\r\n%01000d\r\n", i);
    settle();
    cr_expect_eq(figures().evicted, 0);
    cr_expect_null(module->problem(fixture.shards[0]));
    fixture.broker.accounts.store_settings.percent = 25;
    settle();
    cr_expect_leq(figures().bytes, STORED_BYTES_MAX);
    cr_assert_not_null(module->problem(fixture.shards[0]));
    cr_expect_eq(count_of(module->problem(fixture.shards[0]), "max_store_percent"), 1);
}
