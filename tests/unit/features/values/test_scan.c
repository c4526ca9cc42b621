/* Reading costs no more beside other end users' data. These tests count visits; tests/bench/growth measures time. */
#include "node/features/values/reader.h"
#include "tests/unit/broker/auth_cases.h"
#include "tests/unit/features/values/store_probe.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define OTHERS 30000
#define OWN 4200 /* subjects of a large reader */

static struct client *feed;
static const char *id;  /* the last one that a reader has got */
static uint64_t visits; /* of the last visit() */

static void begin(void)
{
    fixture_open(1);
    configure("last_value: [ { subject: \"user.>\", history: 2 }, \"online.*\", \"site.>\"\n"
              "  { subject: \"brief.>\", history: 2, max_age: 1s } ]");
    feed = join_as(0, "ann");
    id = CATCH_UP_SUBJECT;
}

TestSuite(scan, .init = begin, .fini = fixture_close);

/* Publishes to <count> numbered subjects. The bodies are "#<first>" and the following numbers. */
static void publish(const char *prefix, unsigned count, unsigned first)
{
    static char text[OTHERS * 48];
    int len = 0;

    for (unsigned i = 0; i < count; i++) {
        len += snprintf(text + len, sizeof text - (size_t)len, "PUB %s%u 6\r\n#%05u\r\n", prefix, i,
                        first + i);
    }
    say(feed, text);
}

static struct client *send_lines(const char *lines)
{
    struct client *c = join_as(0, "bob");

    say(c, lines);
    return c;
}

static const char *reading(const char *pattern)
{
    return text_of("SUB %s 0\r\nSUB %s 1\r\nSUB online.* 2\r\nPING\r\n", id, pattern);
}

/* After a chunk without messages, the next one comes by a timer. */
static struct bytes heard_to_the_end(struct client *c)
{
    const char *text = heard(c);

    while (store_client_of(c) != NULL && (store_client_of(c)->reader_queue.oldest != NULL ||
                                          store_client_of(c)->replay_queue.oldest != NULL)) {
        pass(1e-6);
        text = text_of("%s%s", text, heard(c));
    }
    return bytes_of_str(text);
}

/* Returns what the client has received, such as "0-9 gap 12-12 live". */
static const char *summary(struct client *c)
{
    struct bytes text = heard_to_the_end(c);
    const char *result = "";
    uint64_t first = 0;
    uint64_t end = 0;

    for (struct bytes word; text.len > 0;) {
        struct bytes line = bytes_take_until(&text, '\r');
        bool is_notice = bytes_equal_str(line, "gap") || bytes_equal_str(line, "live");
        uint64_t number = end;
        bool is_body = bytes_skip(&line, "#") && bytes_to_u64(line, UINT32_MAX, &number);

        bytes_skip(&text, "\n");
        if (is_notice || number != end) {
            result = first == end ? result : text_of("%s%d-%d ", result, (int)first, (int)end - 1);
            result = is_notice ? text_of("%s%.*s ", result, BYTES_ARG(line)) : result;
            first = end = number;
        }
        end += is_body;
        while (bytes_take_word(&line, &word))
            id = bytes_start_with(word, bytes_of_str(CATCH_UP_PREFIX))
                     ? text_of("%.*s", BYTES_ARG(word))
                     : id;
    }
    return first == end ? result : text_of("%s%d-%d ", result, (int)first, (int)end - 1);
}

static const char *visit(const char *lines)
{
    uint64_t before = step_visits(&fixture.shards[0]->step);
    struct client *c = send_lines(lines);
    const char *result = summary(c);

    visits = step_visits(&fixture.shards[0]->step) - before;
    leave(c);
    return result;
}

#define EXPECT_VISIT(lines, expected, visits_max)                                                  \
    do {                                                                                           \
        const char *result = visit(lines);                                                         \
        cr_expect_str_eq(result, expected, "%s", result);                                          \
        cr_expect_lt(visits, visits_max, "%d visits", (int)visits);                                \
    } while (0)

Test(scan, browser_does_not_read_the_messages_of_others)
{
    publish("online.", 20, 0);
    publish("user.other.", OTHERS, 0);
    publish("user.u7.", 3, 20);
    EXPECT_VISIT(text_of("SUB %s 0\r\nSUB online.* 1\r\nSUB user.u7.> 2\r\nPING\r\n", id),
                 "0-22 live ", 2000);
    id = CATCH_UP_SUBJECT;
    EXPECT_VISIT(reading("user.u7.>"), "0-22 live ", 2000);
}

Test(scan, resuming_does_not_walk_old_tombstones_or_those_of_others)
{
    const char *of_user;

    publish("user.u7.", 20, 0);
    visit(reading("user.u7.>"));
    of_user = reading("user.u7.>");
    publish("brief.", OTHERS / 3, 0);
    pass(3);
    EXPECT_VISIT(of_user, "live ", 2000);
    EXPECT_VISIT(reading("brief.>"), "live ", 2000);
}

Test(scan, resuming_does_not_read_what_the_reader_has)
{
    publish("user.own.", OWN, 0);
    visit(reading("user.>"));
    publish("user.own.", 2, 0);
    EXPECT_VISIT(reading("user.>"), "0-1 live ", 2000);
}

Test(scan, star_costs_the_width_of_its_level)
{
    for (unsigned i = 0; i < 10; i++)
        publish(text_of("site.%u.device", i), 1000, i);
    EXPECT_VISIT("SUB site.*.device7 1\r\n", "7-16 ", 2000);
    EXPECT_VISIT("SUB site.* 1\r\n", "", 2000);
    EXPECT_VISIT("SUB r 1\r\nPUB " LAST_VALUE_REQUEST_SUBJECT " r 14\r\nsite.*.device7\r\n",
                 "7-16 ", 2000);
}

Test(scan, large_reader_does_not_read_the_messages_of_others)
{
    const char *lines = reading("user.own.>");
    uint64_t before;

    publish("user.other.", OTHERS / 3, 0);
    publish("user.own.", OWN, 0);
    visit(lines);
    before = visits;
    publish("user.more.", OTHERS, 0);
    EXPECT_VISIT(lines, "0-4199 live ", before + OTHERS / 3);
    cr_expect_str_eq(visit("SUB user.own.> 1\r\n"), "0-4199 ");
}

/* --- the store changes during a long search --------------------------------------------------- */

/* Returns a reader that has had some messages, and waits for its socket. */
static struct client *add_stalled_reader(void)
{
    struct client *c = send_lines(reading("user.own.>"));

    while (c->peer.outbox.pending < 1000) {
        take(c, c->peer.outbox.pending);
        pass(1e-6);
    }
    return c;
}

static struct client *stalled_reader(void)
{
    struct client *c;

    publish("user.other.", OTHERS / 3, 0);
    publish("user.own.", OWN, 0);
    c = add_stalled_reader();
    cr_assert_gt(store_of(feed->account)->search_bytes, 0);
    return c;
}

Test(scan, large_reader_gets_new_subjects_and_messages_in_order)
{
    struct client *c = stalled_reader();

    publish("user.own.new.", 10, OWN);
    publish("user.own.", 10, OWN + 10);
    cr_expect_str_eq(summary(c), "0-4219 live ");
    cr_expect_eq(store_of(feed->account)->search_bytes, 0);
}

Test(scan, large_reader_gets_a_gap_when_its_subjects_go)
{
    struct client *c = stalled_reader();

    configure("");
    pass(1);
    cr_assert_null(store_of(feed->account)->subjects);
    cr_expect_not_null(strstr(summary(c), " gap live "));
}

Test(scan, large_reader_finds_its_tombstone_behind_those_of_others)
{
    publish("user.own.", OWN, 0);
    visit(reading("user.own.>"));
    publish("brief.", OTHERS / 3, 0);
    pass(3);
    for (unsigned i = 0; i < 3; i++)
        publish("user.own.99", 1, i);
    cr_expect_str_eq(visit(reading("user.own.>")), "gap 1-2 live ");
}

Test(scan, searches_take_a_limited_part_of_the_memory)
{
    struct client *c = stalled_reader();
    const struct store *store = store_of(feed->account);

    for (int i = 0; i < 5; i++)
        c = add_stalled_reader();
    cr_expect_leq(store->search_bytes, store->charged_bytes / 4);
    cr_expect_str_eq(summary(c), "0-4199 live ");
}

/* Returns the name with this number, of up to three tokens for numbers up to 399. Some sort before the dot. */
static const char *name_of(unsigned number, const char *last_token)
{
    const char *tokens[] = {"a", "a-", "a/", "aa", "b", "\xff", last_token};
    const char *name = "site";

    for (; number > 0; number = (number - 1) / 7)
        name = text_of("%s.%s", name, tokens[(number - 1) % 7]);
    return name;
}

Test(scan, seeking_skips_no_subject_that_matches)
{
    for (unsigned i = 1; i < 400; i += i % 5 == 0 ? 2 : 1)
        sayf(feed, "PUB %s 1\r\nx\r\n", name_of(i, "!"));
    for (unsigned i = 0; i < 800; i++) {
        struct bytes pattern =
            bytes_of_str(text_of("*%s%s", name_of(i / 2, "*") + strlen("site"), i % 2 ? ".>" : ""));
        const struct store *store = store_of(feed->account);
        struct subject_key all = {0};
        struct subject_key from = {0};
        int missing = 0;

        for (const struct subject *s; (s = subject_next(store, &all)) != NULL;)
            missing += subject_matches(pattern, subject_name(s));
        for (const struct subject *s; (s = subject_seek(store, pattern, &from)) != NULL;)
            missing -= subject_matches(pattern, subject_name(s));
        cr_assert_eq(missing, 0, "%s", pattern.data);
    }
}
