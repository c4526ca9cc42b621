/* Subject mappings. nats-server 2.10 gave the same results for the same input. */
#include "node/config/mappings.h"

#include "tests/unit/support/out_of_memory.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

static struct mappings *mappings;
static struct transform_error refusal;
static const char *cluster; /* the node's cluster */

static void init(void)
{
    cluster = "east";
    mappings = mappings_new();
    cr_assert_not_null(mappings);
}

static void fini(void)
{
    mappings_free(mappings);
}

TestSuite(mappings, .init = init, .fini = fini);

#define LIST_MAX 4

struct entry {
    const char *subject;
    int64_t weight;
    const char *cluster;
};

static bool add_list(const char *source, const struct entry *list)
{
    struct mapping_destination destinations[LIST_MAX];
    size_t count = 0;

    for (; count < LIST_MAX && list[count].subject != NULL; count++) {
        const char *of = list[count].cluster;

        destinations[count] = (struct mapping_destination){
            .subject = bytes_of_str(list[count].subject),
            .weight = list[count].weight,
            .cluster = bytes_of_str(of != NULL ? of : ""),
        };
    }
    return mappings_add(mappings, bytes_of_str(source), destinations, count, &refusal);
}

#define ADD_LIST(source, ...)                                                                      \
    cr_assert(add_list(source, (const struct entry[LIST_MAX + 1]){__VA_ARGS__}), "%s", refusal.text)

#define EXPECT_REFUSED(why, source, ...)                                                           \
    do {                                                                                           \
        refusal.text[0] = '\0';                                                                    \
        cr_expect_not(add_list(source, (const struct entry[LIST_MAX + 1]){__VA_ARGS__}));          \
        cr_expect_str_eq(refusal.text, why, "%s", refusal.text);                                   \
    } while (0)

static void add(const char *source, const char *destination)
{
    ADD_LIST(source, {destination, 100, NULL});
}

static struct mapped apply(const char *subject, struct random *chance)
{
    static char out[TRANSFORM_RESULT_MAX];
    struct mapping_request request = {
        .subject = bytes_of_str(subject), .cluster = bytes_of_str(cluster), .chance = chance};
    struct mapped mapped = mappings_apply(mappings, &request, out);

    if (mapped.outcome == MAPPING_UNCHANGED)
        mapped.subject = bytes_of_str("(unchanged)");
    if (mapped.outcome == MAPPING_DROPPED)
        mapped.subject = bytes_of_str("(dropped)");
    return mapped;
}

/* Returns the mapped subject of one message. */
static const char *map(const char *subject)
{
    static char words[TRANSFORM_RESULT_MAX];

    snprintf(words, sizeof words, "%.*s", BYTES_ARG(apply(subject, NULL).subject));
    return words;
}

/* Returns how many of 1000 messages to <subject> are mapped to <expected>. */
static unsigned share(const char *subject, const char *expected)
{
    struct random chance;
    unsigned count = 0;

    random_init(&chance, 42);
    for (int i = 0; i < 1000; i++)
        count += bytes_equal_str(apply(subject, &chance).subject, expected);
    return count;
}

static bool is_about(unsigned count, unsigned percent)
{
    return count + 60 > 10 * percent && count < 10 * percent + 60;
}

#define EXPECT_SHARE(subject, expected, percent)                                                   \
    cr_expect(is_about(share(subject, expected), percent), "%s: %u became %s", subject,            \
              share(subject, expected), expected)

Test(mappings, result_is_not_mapped_again)
{
    add("a", "b");
    add("b", "c");
    add("w.*.*", "x.$2.$1");
    cr_expect_str_eq(map("a"), "b");
    cr_expect_str_eq(map("b"), "c");
    cr_expect_str_eq(map("c"), "(unchanged)");
    cr_expect_str_eq(map("w.1.2"), "x.2.1");
    cr_expect_str_eq(map("w.1"), "(unchanged)");
    cr_expect_str_eq(map(""), "(unchanged)");
    cr_expect_str_eq(map("w..2"), "(unchanged)");
}

Test(mappings, most_specific_source_wins)
{
    add(">", "all.>");
    add("o.>", "tail.>");
    add("o.*.y", "middle.$1");
    add("o.*", "star.$1");
    add("*.x", "first.$1");
    add("o.x.*", "last.$1");
    add("o.x", "literal");
    cr_expect_str_eq(map("o.x"), "literal");
    cr_expect_str_eq(map("o.y"), "star.y");
    cr_expect_str_eq(map("p.x"), "first.p");
    cr_expect_str_eq(map("o.x.y"), "last.y");
    cr_expect_str_eq(map("o.z.y"), "middle.z");
    cr_expect_str_eq(map("o.z.z"), "tail.z.z");
    cr_expect_str_eq(map("q"), "all.q");
}

Test(mappings, later_mapping_replaces_earlier_one)
{
    add("a", "b");
    add("a", "c");
    add("a.*", "b.$1");
    add("a.*", "c.$1");
    cr_expect_eq(mappings_count(mappings), 2);
    cr_expect_str_eq(map("a"), "c");
    cr_expect_str_eq(map("a.x"), "c.x");
}

Test(mappings, published_wildcard_stays)
{
    add("a.*", "b.$1");
    cr_expect_str_eq(map("a.*"), "b.*");
}

Test(mappings, rest_of_the_weight_keeps_its_subject)
{
    ADD_LIST("half", {"other", 50, NULL});
    ADD_LIST("three", {"one", 20, NULL}, {"two", 30, NULL}, {"rest", 50, NULL});
    ADD_LIST("none", {"other", 0, NULL});
    ADD_LIST("empty", {NULL, 0, NULL});
    EXPECT_SHARE("half", "other", 50);
    EXPECT_SHARE("half", "(unchanged)", 50);
    EXPECT_SHARE("three", "one", 20);
    EXPECT_SHARE("three", "two", 30);
    EXPECT_SHARE("three", "rest", 50);
    cr_expect_eq(share("none", "(unchanged)"), 1000);
    cr_expect_eq(share("empty", "(unchanged)"), 1000);
}

Test(mappings, naming_the_source_drops_the_rest)
{
    ADD_LIST("loss", {"loss", 70, NULL});
    ADD_LIST("all", {"all", 0, NULL});
    ADD_LIST("tail.>", {"tail.>", 30, NULL});
    ADD_LIST("both", {"both", 20, NULL}, {"other", 30, NULL});
    ADD_LIST("star.*", {"star.$1", 30,
                        NULL}); /* not spelled like the source, so the rest keeps its subject */
    EXPECT_SHARE("loss", "loss", 70);
    EXPECT_SHARE("loss", "(dropped)", 30);
    cr_expect_eq(share("all", "(dropped)"), 1000);
    EXPECT_SHARE("tail.a.b", "tail.a.b", 30);
    EXPECT_SHARE("tail.a.b", "(dropped)", 70);
    EXPECT_SHARE("both", "both", 20);
    EXPECT_SHARE("both", "other", 30);
    EXPECT_SHARE("both", "(dropped)", 50);
    cr_expect_eq(share("star.a", "(dropped)"), 0);
}

Test(mappings, list_for_own_cluster_replaces_the_general_one)
{
    ADD_LIST("k", {"k.gen", 100, NULL}, {"k.east", 50, "east"}, {"k.west", 50, "west"});
    ADD_LIST("kk", {"kk.gen", 100, NULL}, {"kk.west", 50, "west"});
    ADD_LIST("m", {"m", 20, NULL}, {"m.east", 50, "east"});
    ADD_LIST("w", {"w.west", 100, "west"});
    ADD_LIST("l", {"l", 50, "west"});
    EXPECT_SHARE("k", "k.east", 50);
    EXPECT_SHARE("k", "(unchanged)", 50);
    cr_expect_eq(share("kk", "kk.gen"), 1000);
    EXPECT_SHARE("m", "m.east", 50);
    EXPECT_SHARE("m", "(dropped)", 50);
    cr_expect_eq(share("w", "(unchanged)"), 1000);
    cr_expect_eq(share("l", "(unchanged)"), 1000); /* only for another cluster */
    cluster = "west";                              /* the cluster's name may change */
    EXPECT_SHARE("k", "k.west", 50);
    EXPECT_SHARE("l", "(dropped)", 50);
    cluster = "";
    cr_expect_eq(share("k", "k.gen"), 1000);
}

/* Callers that cache results rely on this. */
Test(mappings, is_steady_if_the_result_never_changes)
{
    add("a", "b");
    add("w.*", "x.{{partition(3,1)}}");
    add("r.*", "x.{{random(3)}}");
    ADD_LIST("half", {"other", 50, NULL});
    ADD_LIST("none", {"other", 0, NULL});
    ADD_LIST("all", {"all", 0, NULL});
    ADD_LIST("k", {"gen", 100, NULL}, {"x", 50, "east"});
    cr_expect(apply("a", NULL).is_steady);
    cr_expect(apply("w.1", NULL).is_steady);
    cr_expect(apply("w.*", NULL).is_steady);
    cr_expect(apply("none", NULL).is_steady);
    cr_expect(apply("all", NULL).is_steady);
    cr_expect(apply("other", NULL).is_steady);
    cr_expect_not(apply("r.1", NULL).is_steady);
    cr_expect_not(apply("half", NULL).is_steady);
    cr_expect_not(apply("k", NULL).is_steady);
    cluster = "west";
    cr_expect(apply("k", NULL).is_steady);
}

Test(mappings, rejects_the_same_as_nats_server)
{
    EXPECT_REFUSED("total weight needs to be <= 100", "a", {"b", 60, NULL}, {"c", 50, NULL});
    EXPECT_REFUSED("total weight needs to be <= 100", "a", {"b", 60, "x"}, {"c", 50, "x"});
    EXPECT_REFUSED("individual weights need to be <= 100", "a", {"b", 101, NULL});
    EXPECT_REFUSED("individual weights need to be <= 100", "a", {"b", -1, NULL});
    EXPECT_REFUSED("duplicate entry for \"b\"", "a", {"b", 10, NULL}, {"b", 10, NULL});
    EXPECT_REFUSED("duplicate entry for \"b\"", "a", {"b", 10, NULL}, {"b", 10, "east"});
    EXPECT_REFUSED("invalid subject", "a..b", {"b", 10, NULL});
    EXPECT_REFUSED("invalid mapping destination: wildcard index out of range in $2: [2]", "a.*",
                   {"b.$1", 10, NULL}, {"b.$2", 10, NULL});
    EXPECT_REFUSED("invalid mapping destination: unknown function in {{x()}}", "a.*",
                   {"b.$1", 100, NULL},
                   {"{{x()}}", 0, "west"}); /* checked even though its weight is 0 */
    cr_expect_eq(mappings_count(mappings), 0);
    ADD_LIST("a", {"b", 100, NULL}, {"c", 100, "east"}, {"d", 100, "west"});
}

Test(mappings, rejected_mapping_keeps_the_earlier_one)
{
    add("a", "b");
    add("a.*", "b.$1");
    EXPECT_REFUSED("duplicate entry for \"c\"", "a", {"c", 1, NULL}, {"c", 1, NULL});
    EXPECT_REFUSED("duplicate entry for \"c\"", "a.*", {"c", 1, NULL}, {"c", 1, NULL});
    cr_expect_str_eq(map("a"), "b");
    cr_expect_str_eq(map("a.x"), "b.x");
}

Test(mappings, number_of_mappings_is_limited)
{
    char source[32];

    for (int i = 0; i < MAPPINGS_MAX; i++) {
        snprintf(source, sizeof source, i % 64 == 0 ? "s.%d.*" : "s.%d", i);
        add(source, "d");
    }
    EXPECT_REFUSED("too many mappings", "more", {"d", 100, NULL});
    cr_expect_str_eq(map("s.4095"), "d");
    cr_expect_str_eq(map("s.4032.x"), "d");
}

Test(mappings, out_of_memory_is_reported)
{
    for (uint32_t nth = 1;; nth++) {
        static const char *const sources[] = {"a", "a.*", "a.>"};
        bool was_short;
        bool is_added = true;

        out_of_memory_begin(nth, false);
        for (int i = 0; i < 3 && is_added; i++)
            is_added = add_list(sources[i], (const struct entry[]){{i < 2 ? "b" : "b.>", 100, NULL},
                                                                   {NULL, 0, NULL}});
        was_short = out_of_memory_end();
        cr_assert_eq(is_added, !was_short);
        if (!was_short)
            return;
        cr_expect_str_eq(refusal.text, "out of memory");
        mappings_free(mappings);
        init();
    }
}
