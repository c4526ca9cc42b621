#include "lib/nats/interest.h"

#include "lib/base/random.h"
#include "lib/nats/subject.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- helpers ---- */

#define SUBSCRIPTIONS_MAX 256
#define TEXT_MAX 64

struct test_subscription {
    struct interest_entry entry; /* first, so that an entry can be cast */
    char pattern[TEXT_MAX];
    bool is_in;
};

static struct interest table;
static struct test_subscription subscriptions[SUBSCRIPTIONS_MAX];

static void init_table(void)
{
    cr_assert(interest_init(&table, offsetof(struct test_subscription, pattern)));
    interest_split(&table);
}

static void free_table(void)
{
    for (size_t i = 0; i < SUBSCRIPTIONS_MAX; i++) {
        if (subscriptions[i].is_in)
            interest_remove(&table, &subscriptions[i].entry);
        subscriptions[i].is_in = false;
    }
    interest_check(&table);
    interest_fini(&table);
}

TestSuite(interest, .init = init_table, .fini = free_table);

static struct test_subscription *add_subscription(struct test_subscription *sub,
                                                  const char *pattern)
{
    snprintf(sub->pattern, sizeof sub->pattern, "%s", pattern);
    sub->entry = (struct interest_entry){.pattern_len = (uint32_t)strlen(sub->pattern)};
    sub->is_in = interest_add(&table, &sub->entry) == STATUS_OK;
    interest_check(&table);
    return sub;
}

static struct test_subscription *subscribe(const char *pattern)
{
    struct test_subscription *sub = subscriptions;

    while (sub->is_in)
        cr_assert_lt(++sub, subscriptions + SUBSCRIPTIONS_MAX);
    return add_subscription(sub, pattern);
}

static void unsubscribe(struct test_subscription *sub)
{
    interest_remove(&table, &sub->entry);
    sub->is_in = false;
    interest_check(&table);
}

static bool collect_pattern(struct interest_entry *entry, void *arg)
{
    const char **found = arg;

    while (*found != NULL)
        found++;
    *found = ((struct test_subscription *)entry)->pattern;
    return true;
}

static int compare_text(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Returns the patterns that match <subject>, sorted and separated by blanks. */
static const char *matching_patterns(const char *subject)
{
    static char text[SUBSCRIPTIONS_MAX * TEXT_MAX];
    const char *found[SUBSCRIPTIONS_MAX + 1] = {0};
    size_t count = 0;
    size_t len = 0;

    cr_assert(interest_match(&table, bytes_of_str(subject), collect_pattern, found, NULL));
    while (found[count] != NULL)
        count++;
    qsort(found, count, sizeof *found, compare_text);
    text[0] = '\0';
    for (size_t i = 0; i < count; i++)
        len += (size_t)snprintf(text + len, sizeof text - len, "%s%s", i > 0 ? " " : "", found[i]);
    return text;
}

static uint64_t stamp_of(const char *subject)
{
    struct bytes b = bytes_of_str(subject);

    return interest_stamp(interest_stamp_at(&table, b, bytes_hash(b)));
}

/* True if adding and removing <pattern> both change the stamp of <subject>. */
static bool stamp_changes(const char *subject, const char *pattern)
{
    uint64_t before = stamp_of(subject);
    struct test_subscription *sub = subscribe(pattern);
    uint64_t between = stamp_of(subject);

    unsubscribe(sub);
    cr_expect_eq(before != between, between != stamp_of(subject),
                 "adding and removing must have the same effect");
    return before != between;
}

/* ---- matching ---- */

Test(interest, empty_table_matches_nothing)
{
    cr_expect_str_eq(matching_patterns("orders"), "");
    cr_expect_eq(table.entry_count, 0);
}

Test(interest, literal_matches_only_itself)
{
    subscribe("orders.paid");
    cr_expect_str_eq(matching_patterns("orders.paid"), "orders.paid");
    cr_expect_str_eq(matching_patterns("orders"), "");
    cr_expect_str_eq(matching_patterns("orders.paid.late"), "");
    cr_expect_str_eq(matching_patterns("Orders.paid"), "");
}

Test(interest, star_matches_one_token)
{
    subscribe("orders.*.paid");
    subscribe("*");
    cr_expect_str_eq(matching_patterns("orders.eu.paid"), "orders.*.paid");
    cr_expect_str_eq(matching_patterns("orders.paid"), "");
    cr_expect_str_eq(matching_patterns("orders.eu.de.paid"), "");
    cr_expect_str_eq(matching_patterns("orders"), "*");
}

Test(interest, full_wildcard_needs_at_least_one_token)
{
    subscribe("logs.>");
    cr_expect_str_eq(matching_patterns("logs.web.error"), "logs.>");
    cr_expect_str_eq(matching_patterns("logs.web"), "logs.>");
    cr_expect_str_eq(matching_patterns("logs"), "");
}

Test(interest, all_kinds_of_patterns_match_together)
{
    subscribe("a.b");
    subscribe("a.*");
    subscribe("*.b");
    subscribe("a.>");
    subscribe(">");
    subscribe("*.*.>");
    cr_expect_str_eq(matching_patterns("a.b"), "*.b > a.* a.> a.b");
    cr_expect_str_eq(matching_patterns("a.b.c"), "*.*.> > a.>");
}

Test(interest, wildcard_inside_a_token_is_literal)
{
    subscribe("foo*");
    subscribe("foo>");
    subscribe("a.b>");
    cr_expect_str_eq(matching_patterns("foo*"), "foo*");
    cr_expect_str_eq(matching_patterns("foo>"), "foo>");
    cr_expect_str_eq(matching_patterns("foox"), "");
    cr_expect_str_eq(matching_patterns("a.b>"), "a.b>");
    cr_expect_str_eq(matching_patterns("a.b.c"), "");
}

Test(interest, published_subject_has_no_wildcards)
{
    subscribe("foo.*");
    subscribe("foo.bar");
    subscribe("foo.>");
    subscribe(">");
    cr_expect_str_eq(matching_patterns("foo.*"), "> foo.* foo.>");
    cr_expect_str_eq(matching_patterns(">"), ">");
    cr_expect_str_eq(matching_patterns("foo.>"), "> foo.* foo.>");
}

Test(interest, subject_with_an_empty_token_matches_nothing)
{
    subscribe(">");
    subscribe("*.*");
    subscribe("a.>");
    cr_expect_str_eq(matching_patterns("a."), "");
    cr_expect_str_eq(matching_patterns(".a"), "");
    cr_expect_str_eq(matching_patterns("a..b"), "");
    cr_expect_str_eq(matching_patterns("."), "");
    cr_expect_str_eq(matching_patterns(""), "");
}

Test(interest, tokens_may_contain_any_byte)
{
    subscribe("h\xc3\xa9llo.w\x01rld");
    subscribe("h\xc3\xa9llo.*");
    cr_expect_str_eq(matching_patterns("h\xc3\xa9llo.w\x01rld"),
                     "h\xc3\xa9llo.* h\xc3\xa9llo.w\x01rld");
}

Test(interest, invalid_patterns_are_rejected_and_change_nothing)
{
    static const char *const bad[] = {"", ".", "a.", ".a", "a..b", ">.a", "a.>.b", "*.>.*"};

    subscribe("a.>");
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        struct test_subscription sub = {.entry = {.pattern_len = (uint32_t)strlen(bad[i])}};

        snprintf(sub.pattern, sizeof sub.pattern, "%s", bad[i]);
        cr_expect_eq(interest_add(&table, &sub.entry), STATUS_BAD_SUBJECT, "\"%s\"", bad[i]);
        interest_check(&table);
    }
    cr_expect_eq(table.entry_count, 1);
    cr_expect_str_eq(matching_patterns("a.b"), "a.>");
}

/* ---- several entries ---- */

Test(interest, wildcard_patterns_have_a_token_limit)
{
    uint32_t len = 2 * INTEREST_TOKENS_MAX - 1;
    struct test_subscription *deep = calloc(1, sizeof *deep + 2 * len);
    char *text = (char *)deep + table.text_at;

    for (uint32_t i = 0; i < len + 2; i++)
        text[i] = i % 2 == 0 ? '*' : '.';
    deep->entry.pattern_len = len + 2;
    cr_expect_eq(interest_add(&table, &deep->entry), STATUS_BAD_SUBJECT);
    deep->entry.pattern_len = len;
    cr_expect_eq(interest_add(&table, &deep->entry), STATUS_OK);
    interest_remove(&table, &deep->entry);
    free(deep);
}

Test(interest, all_entries_of_a_pattern_are_found)
{
    for (int i = 0; i < 3; i++) {
        subscribe("same");
        subscribe("same.*");
    }
    cr_expect_str_eq(matching_patterns("same"), "same same same");
    cr_expect_str_eq(matching_patterns("same.x"), "same.* same.* same.*");
}

Test(interest, entries_of_a_pattern_can_be_removed_in_any_order)
{
    static const char *const patterns[] = {"same", "*.same", "same.>"};
    static const char *const subjects[] = {"same", "x.same", "same.x"};

    for (size_t kind = 0; kind < 3; kind++) {
        for (int first = 0; first < 3; first++) {
            struct test_subscription *sub[3];

            for (int i = 0; i < 3; i++)
                sub[i] = subscribe(patterns[kind]);
            for (int i = 0; i < 3; i++) {
                cr_expect_str_neq(matching_patterns(subjects[kind]), "");
                unsubscribe(sub[(first + i) % 3]);
            }
            cr_expect_str_eq(matching_patterns(subjects[kind]), "");
        }
    }
}

Test(interest, removing_all_entries_frees_all_nodes)
{
    struct test_subscription *deep = subscribe("a.b.*.d.>");
    struct test_subscription *side = subscribe("a.b.*.x");
    struct test_subscription *literal = subscribe("a.b.c");

    unsubscribe(deep);
    cr_expect_str_eq(matching_patterns("a.b.c.x"), "a.b.*.x",
                     "nodes that another pattern needs remain");
    unsubscribe(side);
    unsubscribe(literal);
    cr_expect_eq(table_count(&table.edges), 0, "no node is left");
    cr_expect_eq(table_count(&table.literals), 0);
    cr_expect_eq(table.entry_count, 0);
}

/* A node for each token would let a client with long patterns use very much memory. */
Test(interest, tokens_that_belong_together_share_a_node)
{
    char pattern[60];

    for (int i = 0; i < 10; i++) {
        snprintf(pattern, sizeof pattern, "a.b.c.%d.*.d.e.f.g.h.i.j.k.l.m.n.o.p.q.r", i);
        subscribe(pattern);
    }
    cr_expect_eq(table_count(&table.edges), 11, "one for a.b.c, one for each end");
    cr_expect_str_eq(matching_patterns("a.b.c.7.x.d.e.f.g.h.i.j.k.l.m.n.o.p.q.r"),
                     "a.b.c.7.*.d.e.f.g.h.i.j.k.l.m.n.o.p.q.r");
    cr_expect_str_eq(matching_patterns("a.b.c.7.x.d.e.f.g.h.i.j.k.l.m.n.o.p.q.x"), "");
    cr_expect_str_eq(matching_patterns("a.b.c"), "");
}

Test(interest, removing_a_longer_pattern_keeps_a_shorter_one)
{
    struct test_subscription *longer = subscribe("a.*.c.*");

    subscribe("a.*");
    unsubscribe(longer);
    cr_expect_str_eq(matching_patterns("a.b"), "a.*");
    cr_expect_eq(table_count(&table.edges), 1, "only the node of token a remains");
}

static bool stop_at_second(struct interest_entry *entry, void *arg)
{
    int *visits = arg;

    (void)entry;
    return ++*visits < 2;
}

Test(interest, visitor_can_stop_the_search)
{
    int visits = 0;

    for (int i = 0; i < 3; i++) {
        subscribe("a");
        subscribe("*");
        subscribe(">");
    }
    cr_expect_not(interest_match(&table, bytes_of_str("a"), stop_at_second, &visits, NULL));
    cr_expect_eq(visits, 2);
}

/* ---- stamps ---- */

/* The names below do not share counters. Real names may, which causes extra changes. */

Test(interest, literal_changes_only_the_stamp_of_its_subject)
{
    cr_expect(stamp_changes("orders.paid", "orders.paid"));
    cr_expect_not(stamp_changes("orders.new", "orders.paid"));
    cr_expect_not(stamp_changes("orders", "orders.paid"));
    cr_expect_not(stamp_changes("logs", "orders.paid"));
}

Test(interest, wildcard_changes_stamps_with_the_same_first_token)
{
    cr_expect(stamp_changes("orders.paid", "orders.*"));
    cr_expect(stamp_changes("orders.eu.paid", "orders.>"));
    cr_expect_not(stamp_changes("logs.web", "orders.*"));
    cr_expect_not(stamp_changes("logs.web", "orders.>"));
    cr_expect_not(stamp_changes("_INBOX.abc.1", "_OTHER.abc.*"));
}

Test(interest, leading_wildcard_changes_all_stamps)
{
    cr_expect(stamp_changes("orders.paid", "*.paid"));
    cr_expect(stamp_changes("logs", "*.paid"));
    cr_expect(stamp_changes("logs", ">"));
}

Test(interest, small_table_has_one_counter_and_its_stamps_only_grow)
{
    struct test_subscription *other;
    struct interest_stamp_at early;
    uint64_t before;

    interest_fini(&table);
    cr_assert(interest_init(&table, offsetof(struct test_subscription, pattern)));
    other = subscribe("other");
    while (table.changes == NULL) {
        early = interest_stamp_at(&table, bytes_of_str("a"), bytes_hash(bytes_of_str("a")));
        before = interest_stamp(early);
        cr_assert_leq(table.early_changes, INTEREST_SPLIT_CHANGES);
        interest_touch(&table, &other->entry);
        cr_assert_gt(interest_stamp(early), before, "also the split invalidates results");
        cr_assert_gt(stamp_of("a"), before);
    }
}

/* A client could cause this many changes within minutes. */
Test(interest, stamp_does_not_wrap_after_many_changes)
{
    uint64_t before = stamp_of("orders.paid");

    for (int i = 1; i <= INTEREST_STAMPS_FULL; i++)
        table.changes[i] += UINT64_C(1) << 32;
    cr_expect_neq(stamp_of("orders.paid"), before);
}

Test(interest, touch_changes_stamps_like_an_update)
{
    struct test_subscription *literal = subscribe("orders.paid");
    struct test_subscription *wild = subscribe("orders.*");
    struct test_subscription *all = subscribe(">");
    uint64_t before = stamp_of("orders.paid");

    interest_touch(&table, &literal->entry);
    cr_expect_neq(stamp_of("orders.paid"), before);
    before = stamp_of("orders.new");
    interest_touch(&table, &literal->entry);
    cr_expect_eq(stamp_of("orders.new"), before);
    interest_touch(&table, &wild->entry);
    cr_expect_neq(stamp_of("orders.new"), before);
    before = stamp_of("logs");
    interest_touch(&table, &all->entry);
    cr_expect_neq(stamp_of("logs"), before);
    cr_expect_str_eq(matching_patterns("orders.paid"), "> orders.* orders.paid");
}

Test(interest, touch_all_changes_every_stamp)
{
    uint64_t orders = stamp_of("orders.paid");
    uint64_t logs = stamp_of("logs");

    interest_touch_all(&table);
    cr_expect_neq(stamp_of("orders.paid"), orders);
    cr_expect_neq(stamp_of("logs"), logs);
}

Test(interest, rejected_pattern_changes_no_stamp)
{
    uint64_t before = stamp_of("a.b");
    struct test_subscription sub = {.entry = {.pattern_len = 4}, .pattern = "a..b"};

    interest_add(&table, &sub.entry);
    cr_expect_eq(stamp_of("a.b"), before);
}

/* ---- comparison with a simple model ---- */

#define STEPS 6000
#define CACHED_MAX 64

static struct random chance;

/* Uses few different tokens, so that patterns match often. */
static void random_name(char *out, const char *const *tokens, uint32_t kinds)
{
    uint32_t count = 1 + random_below(&chance, 4);

    out[0] = '\0';
    for (uint32_t i = 0; i < count; i++) {
        const char *token = tokens[random_below(&chance, kinds)];
        size_t len = strlen(out);

        snprintf(out + len, TEXT_MAX - len, "%s%s", i > 0 ? "." : "", token);
        if (strcmp(token, ">") == 0)
            return;
    }
}

static const char *random_pattern(void)
{
    static const char *const tokens[] = {"a", "b", "cc", "a*", "*", "*", ">"};
    static char out[TEXT_MAX];

    random_name(out, tokens, 7);
    return out;
}

static const char *random_subject(void)
{
    static const char *const tokens[] = {"a", "b", "cc", "a*", "*", ">", "d"};
    static char out[TEXT_MAX];

    random_name(out, tokens, 7);
    return out;
}

/* Finds the matching patterns by comparing each one. */
static const char *expected(const char *subject)
{
    static char text[SUBSCRIPTIONS_MAX * TEXT_MAX];
    const char *found[SUBSCRIPTIONS_MAX];
    size_t count = 0;
    size_t len = 0;

    for (size_t i = 0; i < SUBSCRIPTIONS_MAX; i++) {
        if (subscriptions[i].is_in &&
            subject_matches(bytes_of_str(subscriptions[i].pattern), bytes_of_str(subject)))
            found[count++] = subscriptions[i].pattern;
    }
    qsort(found, count, sizeof *found, compare_text);
    text[0] = '\0';
    for (size_t i = 0; i < count; i++)
        len += (size_t)snprintf(text + len, sizeof text - len, "%s%s", i > 0 ? " " : "", found[i]);
    return text;
}

/* Results cached with their stamps. */
static struct cached_result {
    char subject[TEXT_MAX];
    char result[SUBSCRIPTIONS_MAX * TEXT_MAX];
    uint64_t stamp;
} cache[CACHED_MAX];

static void cache_result(struct cached_result *k, const char *subject)
{
    snprintf(k->subject, sizeof k->subject, "%s", subject);
    k->stamp = stamp_of(subject);
    snprintf(k->result, sizeof k->result, "%s", matching_patterns(subject));
}

static unsigned expect_cached_results_are_valid(void)
{
    unsigned valid = 0;

    for (size_t i = 0; i < CACHED_MAX; i++) {
        if (cache[i].subject[0] == '\0' || stamp_of(cache[i].subject) != cache[i].stamp)
            continue;
        cr_assert_str_eq(cache[i].result, expected(cache[i].subject),
                         "cached for %s, and the stamp did not change", cache[i].subject);
        valid++;
    }
    return valid;
}

static void add_or_remove_random(void)
{
    struct test_subscription *sub = &subscriptions[random_below(&chance, SUBSCRIPTIONS_MAX)];

    if (sub->is_in)
        unsubscribe(sub);
    else
        add_subscription(sub, random_pattern());
}

Test(interest, matches_agree_with_comparing_each_pattern)
{
    unsigned valid = 0;

    random_init(&chance, 7);
    for (int step = 0; step < STEPS; step++) {
        char subject[TEXT_MAX];

        add_or_remove_random();
        snprintf(subject, sizeof subject, "%s", random_subject());
        cr_assert_str_eq(matching_patterns(subject), expected(subject), "%s at step %d", subject,
                         step);
        valid += expect_cached_results_are_valid();
        cache_result(&cache[random_below(&chance, CACHED_MAX)], subject);
    }
    cr_expect_gt(valid, STEPS, "most cached results must stay valid");
}

static bool note_entry(struct interest_entry *entry, void *arg)
{
    struct test_subscription *sub = (struct test_subscription *)entry;
    int *left = arg;

    cr_expect(sub->is_in, "%s: visited twice", sub->pattern);
    sub->is_in = false;
    return --*left > 0;
}

Test(interest, every_entry_is_visited_once)
{
    static const char *const patterns[] = {"a",     "a",   "a.b", "*",     "*.*",   "a.*",
                                           "a.*.*", "a.>", ">",   "a.*.c", "*.b.>", "x.*"};
    int count = sizeof patterns / sizeof patterns[0];
    int left = count + 1;

    for (int i = 0; i < count; i++)
        subscribe(patterns[i]);
    interest_each(&table, note_entry, &left);
    cr_expect_eq(left, 1);
    for (int i = 0; i < count; i++)
        subscriptions[i].is_in = true;
    left = 3; /* stops when the visitor says so */
    interest_each(&table, note_entry, &left);
    cr_expect_eq(left, 0);
    for (int i = 0; i < count; i++)
        subscriptions[i].is_in = true;
}
