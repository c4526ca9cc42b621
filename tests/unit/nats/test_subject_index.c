/* Compares searches with plain scans of random lists. NATTER_SEED chooses other lists. */
#include "lib/nats/subject_index.h"

#include "lib/base/random.h"
#include "lib/nats/subject.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

constexpr uint32_t LIST_MAX = 2000;
constexpr size_t TEXT_SIZE = 32;

static char patterns[LIST_MAX][TEXT_SIZE];
static struct random chance;
static unsigned long seed;

static void begin(void)
{
    const char *given = getenv("NATTER_SEED");

    seed = given == nullptr ? 1 : strtoul(given, nullptr, 10);
    random_init(&chance, seed);
}

TestSuite(subject_index, .init = begin);

static struct bytes pattern_at(const void *, uint32_t at)
{
    return bytes_of_str(patterns[at]);
}

/* It may have wildcards and empty tokens, and '>' at any place. */
static struct bytes make_text(char out[TEXT_SIZE])
{
    static const char *const tokens[] = {"a",  "a",  "b", "b", "c", "ab",
                                         "a*", ">b", "*", "*", ">", ""};
    int len = 0;

    for (uint32_t left = 1 + random_below(&chance, 4); left > 0; left--) {
        len += snprintf(out + len, TEXT_SIZE - (size_t)len, "%s%s",
                        tokens[random_below(&chance, sizeof tokens / sizeof *tokens)],
                        left > 1 ? "." : "");
    }
    return bytes_of_str(out);
}

static struct bytes make_pattern(char out[TEXT_SIZE])
{
    while (subject_check_subscription(make_text(out)) != STATUS_OK)
        continue;
    return bytes_of_str(out);
}

static bool concerns(struct bytes pattern, struct bytes subject)
{
    return subject_matches(pattern, subject) || subject_covers(pattern, subject) ||
           subject_overlap(pattern, subject);
}

Test(subject_index, search_returns_in_order_each_entry_that_a_scan_finds)
{
    for (int round = 0; round < 200; round++) {
        struct subject_index *index = nullptr;
        uint32_t count = random_below(&chance, round % 10 == 0 ? 600 : 80);
        uint32_t indexed = round % 3 == 0 ? random_below(&chance, count + 1) : count;
        uint32_t searched = round % 7 == 0 ? random_below(&chance, count + 1) : count;

        for (uint32_t i = 0; i < count; i++) {
            if (round % 20 == 1) /* the tree refuses an invalid pattern, as if memory had run out */
                make_text(patterns[i]);
            else
                make_pattern(patterns[i]);
            if (i < indexed)
                subject_index_update(&index, nullptr, i + 1, pattern_at);
        }
        for (int i = 0; i < 100; i++) {
            char text[TEXT_SIZE];
            struct bytes subject = make_text(text);
            struct subject_search s;
            bool has_next;

            subject_search_begin(&s, index, searched, subject);
            has_next = subject_search_next(&s);
            for (uint32_t at = 0; at < searched; at++) {
                if (has_next && s.at == at)
                    has_next = subject_search_next(&s);
                else if (concerns(pattern_at(nullptr, at), subject))
                    cr_assert_fail("seed %lu: \"%s\" misses \"%s\"", seed, text, patterns[at]);
            }
            if (has_next)
                cr_assert_fail("seed %lu: entry %u is out of order", seed, s.at);
        }
        subject_index_free(index);
    }
}

Test(subject_index, search_of_a_long_list_returns_only_the_matching_entries)
{
    struct subject_index *index = nullptr;
    struct subject_search s;

    for (uint32_t i = 0; i < LIST_MAX; i++)
        snprintf(patterns[i], TEXT_SIZE, "a.%s%u%s", i % 2 == 0 ? "" : "*.", i,
                 i % 2 == 0 ? ".>" : "");
    subject_index_update(&index, nullptr, LIST_MAX, pattern_at);
    subject_search_begin(&s, index, LIST_MAX, bytes_of_str("a.1500.7"));
    cr_expect(subject_search_next(&s) && s.at == 7);
    cr_expect(subject_search_next(&s) && s.at == 1500);
    cr_expect_not(subject_search_next(&s));
    subject_index_free(index);
}

Test(subject_index, search_for_a_wildcard_skips_the_entries_with_another_prefix)
{
    struct subject_index *index = nullptr;
    struct subject_search s;

    for (uint32_t i = 0; i < LIST_MAX; i++)
        snprintf(patterns[i], TEXT_SIZE, "a.%u.x.>", i);
    snprintf(patterns[5], TEXT_SIZE, "*.150.y");
    snprintf(patterns[1900], TEXT_SIZE, "a.>");
    subject_index_update(&index, nullptr, LIST_MAX, pattern_at);
    subject_search_begin(&s, index, LIST_MAX, bytes_of_str("a.150.>"));
    cr_expect(subject_search_next(&s) && s.at == 5);
    cr_expect(subject_search_next(&s) && s.at == 150);
    cr_expect(subject_search_next(&s) && s.at == 1900);
    cr_expect_not(subject_search_next(&s));
    subject_index_free(index);
}

enum comparison { MATCHES, COVERS, OVERLAPS };

/* The definitions, token by token. */
static bool compare(enum comparison how, struct bytes a, struct bytes b)
{
    struct bytes one;
    struct bytes other;
    bool has_one = subject_next_token(&a, &one);
    bool has_other = subject_next_token(&b, &other);

    if (!has_one || !has_other)
        return has_one == has_other;
    if (subject_is_tail(one) || (how != MATCHES && subject_is_tail(other)))
        return subject_is_tail(one) || how == OVERLAPS;
    return (subject_is_star(one) || bytes_equal(one, other) ||
            (how == OVERLAPS && subject_is_star(other))) &&
           compare(how, a, b);
}

Test(subject_index, comparisons_of_a_scan_follow_their_definitions)
{
    for (int i = 0; i < 200000; i++) {
        char text[TEXT_SIZE];
        struct bytes a = make_pattern(patterns[0]);
        struct bytes b = make_text(text);

        if (subject_matches(a, b) != (subject_is_matchable(b) && compare(MATCHES, a, b)) ||
            subject_covers(a, b) != compare(COVERS, a, b) ||
            subject_overlap(a, b) != compare(OVERLAPS, a, b))
            cr_assert_fail("seed %lu: \"%s\" and \"%s\"", seed, patterns[0], text);
    }
}
