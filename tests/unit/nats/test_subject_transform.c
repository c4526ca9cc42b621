/* The expected results are those of nats-server 2.9, or of 2.15 for functions that only it has. */
#include "lib/nats/subject_transform.h"

#include "lib/nats/subject.h"

#include <criterion/criterion.h>
#include <stdio.h>

static struct subject_transform *create(const char *source, const char *destination,
                                        enum transform_rules rules)
{
    struct transform_error refusal = {0};
    struct subject_transform *t =
        subject_transform_new(bytes_of_str(source), bytes_of_str(destination), rules, &refusal);

    cr_assert_not_null(t, "%s to %s: %s", source, destination, refusal.text);
    return t;
}

static const char *describe_result(enum transform_outcome outcome, struct bytes result)
{
    static char words[TRANSFORM_RESULT_MAX + 1];

    if (outcome != TRANSFORM_DONE)
        return outcome == TRANSFORM_NO_MATCH ? "(no match)" : "(no result)";
    snprintf(words, sizeof words, "%.*s", BYTES_ARG(result));
    return words;
}

static const char *apply(const struct subject_transform *t, const char *subject)
{
    static char out[TRANSFORM_RESULT_MAX];
    struct bytes result = {NULL, 0};
    enum transform_outcome outcome =
        subject_transform_apply(t, bytes_of_str(subject), NULL, out, sizeof out, &result);

    return describe_result(outcome, result);
}

static const char *apply_to_pattern(const struct subject_transform *t, const char *pattern)
{
    static char out[TRANSFORM_RESULT_MAX];
    struct bytes result = {NULL, 0};
    enum transform_outcome outcome =
        subject_transform_pattern(t, bytes_of_str(pattern), out, sizeof out, &result);

    return describe_result(outcome, result);
}

struct row {
    const char *source;
    const char *destination;
    const char *subject;
    const char *becomes;
};

static void expect_rows(const struct row *rows, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct row *row = &rows[i];
        struct subject_transform *t = create(row->source, row->destination, TRANSFORM_FREE);

        cr_expect_str_eq(apply(t, row->subject), row->becomes, "%s to %s, of %s: %s", row->source,
                         row->destination, row->subject, apply(t, row->subject));
        subject_transform_free(t);
    }
}

#define EXPECT_ROWS(rows) expect_rows(rows, sizeof rows / sizeof rows[0])

Test(subject_transform, placeholders_insert_matched_tokens)
{
    static const struct row rows[] = {
        {"a", "b.c", "a", "b.c"},
        {"a", "x.$SYS", "a", "x.$SYS"},
        {"$JS.*", "js.$1", "$JS.foo", "js.foo"},
        {"w.*.*", "x.$2.{{wildcard(1)}}", "w.a.b", "x.b.a"},
        {"a.*.c", "one.$1", "a.x.c", "one.x"},
        {"a.*", "x.$1.$1", "a.b", "x.b.b"},
        {"a.*.*", "x.$2", "a.b.c", "x.c"}, /* a wildcard may be dropped, as in nats-server 2.10 */
        {"a.*", "x.$", "a.b", "x.$"},
        {"a.*", "x.$1b", "a.b", "x.$1b"},
        {"a.*", "x.{{ Wildcard ( 1 ) }}.{{wildcard(+1)}}", "a.b", "x.b.b"},
    };

    EXPECT_ROWS(rows);
}

Test(subject_transform, full_wildcard_copies_the_remaining_tokens)
{
    static const struct row rows[] = {
        {"t.>", "t2.>", "t.a", "t2.a"},     {"t.>", "t2.>", "t.a.b.c", "t2.a.b.c"},
        {"t.>", "t2.>", "t", "(no match)"}, {"tt.*.>", "tt2.$1.z.>", "tt.q.r.s", "tt2.q.z.r.s"},
        {">", "pre.>", "a.b", "pre.a.b"},   {"pre.>", ">", "pre.a.b", "a.b"},
    };

    EXPECT_ROWS(rows);
}

Test(subject_transform, partition_hashes_tokens_or_the_whole_subject)
{
    static const struct row rows[] = {
        {"p.*", "p.{{partition(3,1)}}.$1", "p.foo", "p.0.foo"},
        {"p.*", "p.{{partition(3,1)}}.$1", "p.bar", "p.2.bar"},
        {"p.*", "p.{{partition(3,1)}}.$1", "p.baz", "p.1.baz"},
        {"pp.*.*", "pp.{{partition(10,1,2)}}.$1.$2", "pp.us.foo", "pp.9.us.foo"},
        {"pp.*.*", "pp.{{Partition(10, 1, 2)}}.$1.$2", "pp.a.b", "pp.6.a.b"},
        {"re.*.*", "re2.{{partition(10,2,1)}}", "re.us.foo", "re2.7"},
        {"q.*.*", "q2.{{partition(5)}}", "q.a.b", "q2.4"},
        {"q.*.*", "q2.{{partition(5)}}", "q.foo.bar", "q2.3"},
        {"lit", "lit.{{partition(7)}}", "lit", "lit.4"},
    };

    EXPECT_ROWS(rows);
}

Test(subject_transform, split_leaves_out_empty_pieces)
{
    static const struct row rows[] = {
        {"s.*", "s2.{{split(1,-)}}", "s.a-b--c", "s2.a.b.c"},
        {"s.*", "s2.{{split(1,-)}}", "s.-a-", "s2.a"},
        {"s.*", "s2.{{split(1,-)}}", "s.abc", "s2.abc"},
        {"s.*", "s2.{{split(1, ab)}}", "s.1ab2", "s2.1.2"},
        {"s.*", "s2.{{split(1,aa)}}.z", "s.1aaa2", "s2.1.a2.z"},
    };

    EXPECT_ROWS(rows);
}

Test(subject_transform, tokens_are_cut_by_length)
{
    static const struct row rows[] = {
        {"f.*", "f2.{{splitfromleft(1,2)}}", "f.abcd", "f2.ab.cd"},
        {"f.*", "f2.{{splitfromright(1,2)}}", "f.abcde", "f2.abc.de"},
        {"s.*", "s2.{{slicefromleft(1,3)}}", "s.abcdefgh", "s2.abc.def.gh"},
        {"s.*", "s2.{{slicefromleft(1,3)}}", "s.abcd", "s2.abc.d"},
        {"s.*", "s2.{{slicefromleft(1,3)}}", "s.abcdef", "s2.abc.def"},
        {"s.*", "s2.{{slicefromright(1,3)}}", "s.abcdefgh", "s2.ab.cde.fgh"},
        {"s.*", "s2.{{slicefromright(1,3)}}", "s.abcdef", "s2.abc.def"},
        {"s.*", "s2.{{SliceFromRight(1,3)}}", "s.abcd", "s2.a.bcd"},
        {"s.*", "s2.{{splitFromLeft(1,3)}}.z", "s.abcd", "s2.abc.d.z"},
        {"l.*", "l2.{{left(1,3)}}", "l.abcdef", "l2.abc"},
        {"r.*", "r2.{{right(1,3)}}", "r.abcdef", "r2.def"},
    };

    EXPECT_ROWS(rows);
}

Test(subject_transform, short_tokens_remain_whole)
{
    static const char *const functions[] = {"splitfromleft",  "splitfromright", "slicefromleft",
                                            "slicefromright", "left",           "right"};
    static const char *const lengths[] = {"3", "4", "2147483647", "0", "-1"};
    static const struct row rows[] = {
        {"s.*", "s2.{{split(1,-)}}", "s.-",
         "s2.-"}, /* nats-server: an empty token, which reaches no subscriber */
        {"s.*", "s2.{{split(1,-)}}.x", "s.---", "s2.---.x"},
        {"s.*", "s2.{{split(1,-)}}", "s.--a", "s2.a"},
    };

    EXPECT_ROWS(rows);
    for (size_t i = 0; i < sizeof functions / sizeof functions[0]; i++) {
        for (size_t k = 0; k < sizeof lengths / sizeof lengths[0]; k++) {
            char destination[64];
            struct subject_transform *t;

            snprintf(destination, sizeof destination, "x.{{%s(1,%s)}}.y", functions[i], lengths[k]);
            t = create("a.*", destination, TRANSFORM_FREE);
            cr_expect_str_eq(apply(t, "a.abc"), "x.abc.y", "%s", destination);
            subject_transform_free(t);
        }
    }
}

Test(subject_transform, only_subjects_of_the_source_match)
{
    static const struct row rows[] = {
        {"a.*", "x.$1", "a", "(no match)"},
        {"a.*", "x.$1", "a.b.c", "(no match)"},
        {"a.*", "x.$1", "b.b", "(no match)"},
        {"a.*", "x.$1", "a.", "(no match)"},
        {"a.>", "x.>", "a..b", "(no match)"},
        {"a.>", "x.>", "a.b.", "(no match)"},
        {">", "x.>", "", "(no match)"},
        {"a", "b", "", "(no match)"},
        {"a.*.*", "x.{{split(1,-)}}", "a..b", "(no match)"},
    };

    EXPECT_ROWS(rows);
}

Test(subject_transform, wildcards_that_were_published_stay)
{
    static const struct row rows[] = {
        {"a.*", "x.$1", "a.*", "x.*"},
        {"a.*", "x.$1", "a.>", "x.>"},
        {"a.>", "x.>", "a.b.>", "x.b.>"},
        {"s.*", "s2.{{split(1,-)}}", "s.a-*-b", "s2.a.*.b"},
        {"s.*", "s2.{{slicefromleft(1,1)}}", "s.a>", "s2.a.>"},
        {"s.*", "s2.{{left(1,1)}}.x", "s.*a", "s2.*.x"},
        {"a.*", "x.y", "a.*", "x.y"},
    };

    EXPECT_ROWS(rows);
}

Test(subject_transform, result_is_limited_to_the_buffer)
{
    struct subject_transform *t = create("a.*", "x.{{slicefromleft(1,1)}}", TRANSFORM_FREE);
    static char subject[TRANSFORM_RESULT_MAX];
    static char out[2 * TRANSFORM_RESULT_MAX];
    struct bytes result;

    for (size_t cap = 0; cap < 20; cap++) {
        memset(out, '#', sizeof out);
        cr_expect_eq(subject_transform_apply(t, bytes_of_str("a.bcde"), NULL, out, cap, &result),
                     cap < strlen("x.b.c.d.e") ? TRANSFORM_NO_RESULT : TRANSFORM_DONE, "%zu", cap);
        cr_expect_eq(out[cap], '#');
    }
    memset(subject, 'b', sizeof subject);
    subject[0] = 'a';
    subject[1] = '.';
    cr_expect_eq(subject_transform_apply(t, bytes_of(subject, 2 + TRANSFORM_RESULT_MAX / 2 - 1),
                                         NULL, out, sizeof out, &result),
                 TRANSFORM_DONE);
    cr_expect_eq(result.len, TRANSFORM_RESULT_MAX - 1);
    cr_expect_eq(subject_transform_apply(t, bytes_of(subject, 2 + TRANSFORM_RESULT_MAX / 2), NULL,
                                         out, sizeof out, &result),
                 TRANSFORM_NO_RESULT);
    subject_transform_free(t);
}

Test(subject_transform, random_is_below_its_bound)
{
    struct subject_transform *t = create("a", "x.{{random(3)}}", TRANSFORM_FREE);
    uint32_t seen[3] = {0};
    struct random chance;
    char out[16];
    struct bytes result;

    random_init(&chance, 42);
    for (int i = 0; i < 300; i++) {
        cr_assert_eq(
            subject_transform_apply(t, bytes_of_str("a"), &chance, out, sizeof out, &result),
            TRANSFORM_DONE);
        cr_assert(result.len == 3 && out[2] >= '0' && out[2] <= '2', "%.*s", BYTES_ARG(result));
        seen[out[2] - '0']++;
    }
    cr_expect(seen[0] > 70 && seen[1] > 70 && seen[2] > 70, "%u %u %u", seen[0], seen[1], seen[2]);
    cr_expect_str_eq(apply(t, "a"), "x.0");
    subject_transform_free(t);
}

/* ---- reversing ---- */

Test(subject_transform, import_transform_can_be_reversed)
{
    static const struct row rows[] = {
        {"svc.*", "my.svc.$1", "svc.a", "my.svc.a"},
        {"svc.*", "my.svc.*", "svc.a", "my.svc.a"}, /* the k-th "*" is "$k" */
        {"a.*.b.*", "{{wildcard(2)}}.x.$1", "a.1.b.2", "2.x.1"},
        {"st.>", "pre.st.>", "st.a.b", "pre.st.a.b"},
        {"a.*.>", "$1.b.>", "a.1.2.3", "1.b.2.3"},
        {"a.b", "c", "a.b", "c"},
        {"$1.*", "x.$1", "$1.a", "x.a"}, /* "$1" in a source is plain text */
        {"{{a}}.*", "$1", "{{a}}.b", "b"},
    };

    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct subject_transform *forth =
            create(rows[i].source, rows[i].destination, TRANSFORM_REVERSIBLE);
        struct subject_transform *back = subject_transform_reverse(forth);
        struct subject_transform *again = subject_transform_reverse(back);

        cr_expect_str_eq(apply(forth, rows[i].subject), rows[i].becomes);
        cr_expect_str_eq(apply(back, rows[i].becomes), rows[i].subject);
        cr_expect_str_eq(apply(again, rows[i].subject), rows[i].becomes);
        cr_expect(bytes_equal_str(subject_transform_source(again), rows[i].source));
        subject_transform_free(again);
        subject_transform_free(back);
        subject_transform_free(forth);
    }
}

Test(subject_transform, reverse_transform_has_the_destination_as_source)
{
    struct subject_transform *forth = create("a.*.b.*.>", "x.$2.$1.>", TRANSFORM_REVERSIBLE);
    struct subject_transform *back = subject_transform_reverse(forth);

    cr_expect(bytes_equal_str(subject_transform_source(back), "x.*.*.>"));
    subject_transform_free(back);
    subject_transform_free(forth);
}

Test(subject_transform, pattern_of_a_subscription_keeps_its_wildcards)
{
    struct subject_transform *one = create("my.*.*", "svc.$2.x.$1", TRANSFORM_REVERSIBLE);
    struct subject_transform *all = create("pre.>", "st.>", TRANSFORM_REVERSIBLE);

    cr_expect_str_eq(apply_to_pattern(one, "my.a.*"), "svc.*.x.a");
    cr_expect_str_eq(apply_to_pattern(one, "my.*.*"), "svc.*.x.*");
    cr_expect_str_eq(apply_to_pattern(one, "my.a.b"), "svc.b.x.a");
    cr_expect_str_eq(apply_to_pattern(one, "my.a.>"), "(no match)"); /* wider than the source */
    cr_expect_str_eq(apply_to_pattern(one, "*.a.b"), "(no match)");
    cr_expect_str_eq(apply_to_pattern(one, ">"), "(no match)");
    cr_expect_str_eq(apply_to_pattern(one, "my.a."), "(no match)");
    cr_expect_str_eq(apply_to_pattern(all, "pre.>"), "st.>");
    cr_expect_str_eq(apply_to_pattern(all, "pre.*.a.>"), "st.*.a.>");
    cr_expect_str_eq(apply_to_pattern(all, "pre.>.a"), "(no match)");
    subject_transform_free(one);
    subject_transform_free(all);
}

/* Creates a random reversible transform: the destination has the source's wildcards in another
 * order, between other tokens. Also writes a subject that matches. */
static struct subject_transform *random_reversible(struct random *r, char *subject, size_t size)
{
    uint32_t stars = random_below(r, 6);
    bool has_tail = random_below(r, 2) == 0;
    uint32_t order[6];
    char source[128];
    char destination[128];
    size_t s = (size_t)snprintf(source, sizeof source, "s");
    size_t d = (size_t)snprintf(destination, sizeof destination, "d");
    size_t n = (size_t)snprintf(subject, size, "s");

    for (uint32_t i = 0; i < stars; i++) {
        uint32_t at = random_below(r, i + 1);

        order[i] = at < i ? order[at] : i;
        if (at < i)
            order[at] = i;
    }
    for (uint32_t i = 0; i < stars; i++) {
        const char *between = random_below(r, 2) == 0 ? ".t" : "";

        s += (size_t)snprintf(source + s, sizeof source - s, "%s.*", between);
        n += (size_t)snprintf(subject + n, size - n, "%s.%u", between, random_below(r, 1000));
        d += (size_t)snprintf(destination + d, sizeof destination - d, "%s.$%u",
                              random_below(r, 2) == 0 ? ".u.v" : "", order[i] + 1);
    }
    if (has_tail) {
        snprintf(source + s, sizeof source - s, ".>");
        snprintf(destination + d, sizeof destination - d, ".>");
        snprintf(subject + n, size - n, ".x.%u", random_below(r, 1000));
    }
    return create(source, destination, TRANSFORM_REVERSIBLE);
}

Test(subject_transform, reverse_restores_the_subject)
{
    struct random r;

    random_init(&r, 7);
    for (int i = 0; i < 2000; i++) {
        char subject[256];
        char there[256];
        struct subject_transform *forth = random_reversible(&r, subject, sizeof subject);
        struct subject_transform *back = subject_transform_reverse(forth);

        snprintf(there, sizeof there, "%s", apply(forth, subject));
        cr_assert(subject_matches(subject_transform_source(back), bytes_of_str(there)), "%s to %s",
                  subject, there);
        cr_assert_str_eq(apply(back, there), subject, "by way of %s", there);
        subject_transform_free(forth);
        subject_transform_free(back);
    }
}
