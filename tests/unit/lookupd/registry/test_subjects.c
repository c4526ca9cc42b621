/* The table of interest: single cases, and many random steps compared with a naive model. */
#include "lookupd/registry/catalog/subjects.h"

#include "lib/base/random.h"
#include "lib/nats/subject.h"
#include "lookupd/registry/members/member.h"

#include <criterion/criterion.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>

#define MEMBERS 5
#define WISHES_MAX 4000

static struct subjects subjects;
/* For searches: by default the global account in all clusters. */
static struct subjects_scope scope;
static struct member members[MEMBERS];
static const char *const clusters[MEMBERS] = {"shop", "shop", "shop", "farm", "farm"};

static void open_table(void)
{
    scope = (struct subjects_scope){bytes_of_str("$G"), bytes_of_str("")};
    cr_assert(subjects_init(&subjects));
}

static void ignore_holding(void *arg, const struct holding *holding, enum subjects_change change)
{
    (void)arg;
    (void)holding;
    (void)change;
}

static void forget_all(struct table *holdings, subjects_forget_fn *each, void *arg)
{
    uint32_t at = 0;

    while (!subjects_forget(&subjects, holdings, &at, 3, each, arg))
        continue;
}

static void close_table(void)
{
    for (unsigned m = 0; m < MEMBERS; m++)
        forget_all(&members[m].interest, ignore_holding, NULL);
    subjects_check(&subjects);
    subjects_fini(&subjects);
}

TestSuite(subjects, .init = open_table, .fini = close_table, .timeout = 300);

/* ---- changing and searching ---- */

static enum subjects_change set_interest(unsigned member, const char *account, const char *pattern,
                                         const char *queue, uint32_t weight)
{
    struct interest_update want = {.member = &members[member],
                                   .holdings = &members[member].interest,
                                   .subject = {.account = bytes_of_str(account),
                                               .pattern = bytes_of_str(pattern),
                                               .cluster = bytes_of_str(clusters[member])},
                                   .queue = bytes_of_str(queue),
                                   .weight = weight,
                                   .max = 1000000};

    return subjects_take(&subjects, &want);
}

static enum subjects_change subscribe(unsigned member, const char *pattern)
{
    return set_interest(member, "$G", pattern, "", 1);
}

static enum subjects_change unsubscribe(unsigned member, const char *pattern)
{
    return set_interest(member, "$G", pattern, "", 0);
}

static char listed[1 << 16];

static bool append_subject(void *arg, struct subject *subject)
{
    size_t len = strlen(listed);

    (void)arg;
    snprintf(listed + len, sizeof listed - len, "%s%.*s@%.*s", len > 0 ? " " : "",
             BYTES_ARG(subject_pattern(subject)), BYTES_ARG(subject_cluster(subject)));
    return true;
}

static const char *with_prefix(const char *prefix)
{
    listed[0] = '\0';
    subjects_with_prefix(&subjects, &scope, bytes_of_str(prefix), append_subject, NULL);
    return listed;
}

/* Counts the '@' in <listed>: one for each subject. */
static uint32_t count_listed(void)
{
    uint32_t count = 0;

    for (const char *c = listed; *c != '\0'; c++)
        count += *c == '@';
    return count;
}

static const char *overlapping(const char *pattern)
{
    listed[0] = '\0';
    subjects_overlapping(&subjects, &scope, bytes_of_str(pattern), append_subject, NULL);
    return listed;
}

static bool stop_at_second(void *arg, struct subject *subject)
{
    unsigned *count = arg;

    (void)subject;
    return ++*count < 2;
}

/* ---- changes ---- */

Test(subjects, reports_first_and_last_subscriber_of_a_cluster)
{
    cr_expect_eq(subscribe(0, "a.b"), SUBJECTS_ADDED);
    cr_expect_eq(subscribe(0, "a.b"), SUBJECTS_SAME);
    cr_expect_eq(subscribe(1, "a.b"), SUBJECTS_SAME);
    cr_expect_eq(subscribe(3, "a.b"), SUBJECTS_ADDED, "another cluster");
    cr_expect_eq(unsubscribe(0, "a.b"), SUBJECTS_SAME);
    cr_expect_eq(unsubscribe(0, "a.b"), SUBJECTS_SAME);
    cr_expect_eq(unsubscribe(1, "a.b"), SUBJECTS_REMOVED);
    cr_expect_eq(unsubscribe(2, "never.wanted"), SUBJECTS_SAME);
    cr_expect_str_eq(with_prefix(""), "a.b@farm");
}

Test(subjects, queue_groups_are_separate)
{
    cr_expect_eq(set_interest(0, "$G", "jobs", "q", 2), SUBJECTS_ADDED);
    cr_expect_eq(set_interest(0, "$G", "jobs", "q", 3), SUBJECTS_SAME);
    cr_expect_eq(set_interest(1, "$G", "jobs", "q", 1), SUBJECTS_SAME);
    cr_expect_eq(set_interest(1, "$G", "jobs", "r", 1), SUBJECTS_ADDED);
    cr_expect_eq(set_interest(1, "$G", "jobs", "", 1), SUBJECTS_ADDED);
    subjects_check(&subjects);
    cr_expect_eq(set_interest(0, "$G", "jobs", "q", 0), SUBJECTS_SAME);
    cr_expect_eq(set_interest(1, "$G", "jobs", "q", 0), SUBJECTS_REMOVED);
    cr_expect_eq(set_interest(1, "$G", "jobs", "", 0), SUBJECTS_REMOVED);
    cr_expect_eq(set_interest(1, "$G", "jobs", "r", 0), SUBJECTS_REMOVED);
    cr_expect_str_eq(with_prefix(""), "");
}

Test(subjects, accounts_are_separate)
{
    cr_expect_eq(set_interest(0, "one", "a", "", 1), SUBJECTS_ADDED);
    cr_expect_eq(set_interest(0, "two", "a", "", 1), SUBJECTS_ADDED);
    cr_expect_eq(set_interest(0, "two", "b", "q", 1), SUBJECTS_ADDED);
    cr_expect_eq(set_interest(1, "two", "a", "", 1), SUBJECTS_SAME);
    cr_expect_eq(member_subject_count(&members[0]), 3);
    cr_expect_str_eq(with_prefix(""), "", "the global account has no interest");
    scope.account = bytes_of_str("two");
    cr_expect_str_eq(with_prefix(""), "a@shop b@shop");
    cr_expect_eq(set_interest(0, "one", "a", "", 0), SUBJECTS_REMOVED);
    cr_expect_eq(set_interest(0, "two", "a", "", 0), SUBJECTS_SAME);
    cr_expect_str_eq(overlapping("a"), "a@shop");
    cr_expect_str_eq(overlapping("*"), "a@shop b@shop");
}

Test(subjects, account_exists_while_it_has_interest)
{
    set_interest(0, "one", "a", "", 1);
    set_interest(1, "two", "a", "", 1);
    set_interest(1, "two", "b", "", 1);
    set_interest(0, "one", "a", "", 0);
    set_interest(1, "two", "b", "", 0);
    cr_expect_null(subjects_find_account(&subjects, bytes_of_str("one")));
    cr_expect_not_null(subjects_find_account(&subjects, bytes_of_str("two")));
    cr_expect_eq(table_count(&subjects.accounts), 1);
}

Test(subjects, repeated_subscription_replaces_the_weight)
{
    const struct holding *holding;
    uint32_t at = 0;

    set_interest(0, "$G", "jobs", "q", 2);
    set_interest(0, "$G", "jobs", "q", 5);
    holding = table_next(&members[0].interest, &at);
    cr_expect_eq(holding->weight, 5);
    cr_expect(bytes_equal_str(holding_queue(holding), "q"));
    cr_expect(bytes_equal_str(subject_account(holding->subject), "$G"));
}

Test(subjects, invalid_or_too_long_names_are_ignored)
{
    static char word[SUBJECTS_WORD_MAX + 2];

    memset(word, 'x', SUBJECTS_WORD_MAX + 1);
    cr_expect_eq(subscribe(0, ""), SUBJECTS_BAD);
    cr_expect_eq(subscribe(0, "a..b"), SUBJECTS_BAD);
    cr_expect_eq(subscribe(0, "a.>.b"), SUBJECTS_BAD);
    cr_expect_eq(subscribe(0, word), SUBJECTS_BAD);
    cr_expect_eq(set_interest(0, "$G", "a", word, 1), SUBJECTS_BAD);
    cr_expect_eq(set_interest(0, word, "a", "", 1), SUBJECTS_BAD);
    cr_expect_eq(set_interest(0, "a\rb", "a", "", 1), SUBJECTS_BAD);
    word[SUBJECTS_WORD_MAX] = '\0';
    cr_expect_eq(set_interest(0, word + SUBJECTS_WORD_MAX - SUBJECTS_ACCOUNT_MAX - 1, "a", "", 1),
                 SUBJECTS_BAD);
    cr_expect_eq(set_interest(0, word + SUBJECTS_WORD_MAX - SUBJECTS_ACCOUNT_MAX, word, word, 1),
                 SUBJECTS_ADDED);
    cr_expect_eq(member_subject_count(&members[0]), 1);
}

static void note_change(void *arg, const struct holding *holding, enum subjects_change change)
{
    size_t len = strlen(listed);

    (void)arg;
    snprintf(listed + len, sizeof listed - len, "%.*s%s",
             BYTES_ARG(subject_pattern(holding->subject)),
             change == SUBJECTS_REMOVED ? " removed;" : " stays;");
}

Test(subjects, subjects_forget_removes_all_interest_of_a_member)
{
    subscribe(0, "a");
    subscribe(0, "b");
    subscribe(1, "b");
    listed[0] = '\0';
    forget_all(&members[0].interest, note_change, NULL);
    subjects_check(&subjects);
    cr_expect_not_null(strstr(listed, "a removed;"));
    cr_expect_not_null(strstr(listed, "b stays;"));
    cr_expect_eq(member_subject_count(&members[0]), 0);
    cr_expect_str_eq(with_prefix(""), "b@shop");
}

/* ---- searches ---- */

Test(subjects, literal_subject_finds_matching_patterns)
{
    const char *text;

    subscribe(0, "orders.eu");
    subscribe(0, "orders.*");
    subscribe(3, "orders.>");
    subscribe(1, "orders.us");
    subscribe(1, "orders");
    text = overlapping("orders.eu");
    cr_expect_not_null(strstr(text, "orders.eu@shop"));
    cr_expect_not_null(strstr(text, "orders.*@shop"));
    cr_expect_not_null(strstr(text, "orders.>@farm"));
    cr_expect_null(strstr(text, "us"));
    cr_expect_eq(strlen(text), strlen("orders.eu@shop orders.*@shop orders.>@farm"));
}

Test(subjects, pattern_finds_overlapping_patterns_in_order)
{
    subscribe(0, "b.x");
    subscribe(0, "a");
    subscribe(1, "a.x");
    subscribe(1, "a-b.x");
    subscribe(3, "a.*");
    subscribe(3, "a.x.y");
    subscribe(3, "*.x");
    subscribe(3, ">");
    subscribe(4, "*");
    subscribe(0, "*-.x");
    cr_expect_str_eq(overlapping("a.*"), "*.x@farm >@farm a.*@farm a.x@shop");
    cr_expect_str_eq(overlapping("a.>"), "*.x@farm >@farm a.*@farm a.x@shop a.x.y@farm");
    cr_expect_str_eq(overlapping("*.x"),
                     "*-.x@shop *.x@farm >@farm a-b.x@shop a.*@farm a.x@shop b.x@shop");
    cr_expect_str_eq(overlapping("*-.*"), "*-.x@shop *.x@farm >@farm");
    cr_expect_str_eq(overlapping("a..x"), "");
    cr_expect_str_eq(overlapping("a.>.x"), "");
    cr_expect_str_eq(overlapping(""), "");
}

Test(subjects, prefix_lists_subjects_in_order)
{
    subscribe(0, "m");
    subscribe(0, "b.2");
    subscribe(3, "b.1");
    subscribe(0, "b.1");
    cr_expect_str_eq(with_prefix("b."), "b.1@farm b.1@shop b.2@shop");
    subscribe(0, "b");
    subscribe(0, "a");
    unsubscribe(0, "b.2");
    cr_expect_str_eq(with_prefix(""), "a@shop b@shop b.1@farm b.1@shop m@shop");
    cr_expect_str_eq(with_prefix("b"), "b@shop b.1@farm b.1@shop");
    cr_expect_str_eq(with_prefix("c"), "");
}

Test(subjects, visitor_can_stop)
{
    unsigned count = 0;

    for (int i = 0; i < 5; i++)
        subscribe(0, (const char *[]){"a.1", "a.2", "a.3", "a.*", "a.>"}[i]);
    subjects_with_prefix(&subjects, &scope, bytes_of_str("a"), stop_at_second, &count);
    cr_expect_eq(count, 2);
    count = 0;
    subjects_overlapping(&subjects, &scope, bytes_of_str("a.*"), stop_at_second, &count);
    cr_expect_eq(count, 2);
    count = 0;
    subjects_overlapping(&subjects, &scope, bytes_of_str("a.1"), stop_at_second, &count);
    cr_expect_eq(count, 2);
}

/* ---- services ---- */

Test(subjects, service_is_recognized_by_its_ping_subject)
{
    struct bytes name;
    struct bytes id;

    cr_assert(subjects_service(bytes_of_str("$SRV.PING.echo.x7"), &name, &id));
    cr_expect(bytes_equal_str(name, "echo"));
    cr_expect(bytes_equal_str(id, "x7"));
}

Test(subjects, other_subjects_are_not_services)
{
    const char *const others[] = {"$SRV.PING",        "$SRV.PING.echo",  "$SRV.PING.echo.x.y",
                                  "$SRV.INFO.echo.x", "$SRV.PING.*.x",   "$SRV.PING.echo.>",
                                  "$SRV.PING.echo.*", "$SRV.PING..x",    "$SRV.PING.echo.",
                                  "SRV.PING.echo.x",  "$SRV.PINGecho.x", "",
                                  "$SRV.PING.\xff.x", "$SRV.PING.\x1b.x"};
    struct bytes name;
    struct bytes id;

    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        cr_expect(!subjects_service(bytes_of_str(others[i]), &name, &id), "%s", others[i]);
    cr_expect(!subjects_service(bytes_of_str("$SRV.PING.echo.a\rb"), &name, &id));
}

/* ---- comparison with a naive model ---- */

struct wish {
    unsigned member;
    char account[4];
    char pattern[24];
    char queue[4];
    uint32_t weight;
};

static struct wish wishes[WISHES_MAX];
static size_t wish_count;
static struct random chance;

static uint32_t below(uint32_t bound)
{
    return random_below(&chance, bound);
}

static struct wish random_wish(void)
{
    static const char *const tokens[] = {"a", "b", "a-b", "c", "*", "*x", "_"};
    struct wish wish = {.member = below(MEMBERS), .weight = below(3)};
    uint32_t depth = 1 + below(3);

    snprintf(wish.account, sizeof wish.account, "%s", below(4) == 0 ? "acc" : "$G");
    snprintf(wish.queue, sizeof wish.queue, "%s", (const char *[]){"", "", "q", "r"}[below(4)]);
    for (uint32_t i = 0; i < depth; i++) {
        size_t len = strlen(wish.pattern);
        bool is_tail = i + 1 == depth && below(6) == 0;

        snprintf(wish.pattern + len, sizeof wish.pattern - len, "%s%s", i > 0 ? "." : "",
                 is_tail ? ">" : tokens[below(7)]);
    }
    return wish;
}

static bool is_same_subject(const struct wish *a, const struct wish *b)
{
    return strcmp(a->account, b->account) == 0 && strcmp(a->pattern, b->pattern) == 0 &&
           strcmp(clusters[a->member], clusters[b->member]) == 0;
}

static size_t find_wish(const struct wish *wish)
{
    size_t i = 0;

    while (i < wish_count &&
           !(wishes[i].member == wish->member && strcmp(wishes[i].account, wish->account) == 0 &&
             strcmp(wishes[i].pattern, wish->pattern) == 0 &&
             strcmp(wishes[i].queue, wish->queue) == 0))
        i++;
    return i;
}

static bool is_wanted_in_group(const struct wish *wish)
{
    for (size_t i = 0; i < wish_count; i++) {
        if (is_same_subject(&wishes[i], wish) && strcmp(wishes[i].queue, wish->queue) == 0)
            return true;
    }
    return false;
}

static enum subjects_change model_set_interest(const struct wish *wish)
{
    bool was_wanted = is_wanted_in_group(wish);
    size_t at = find_wish(wish);

    if (wish->weight > 0 && at == wish_count) {
        cr_assert_lt(wish_count, WISHES_MAX);
        wishes[wish_count++] = *wish;
    } else if (wish->weight > 0) {
        wishes[at].weight = wish->weight;
    } else if (at < wish_count) {
        wishes[at] = wishes[--wish_count];
    }
    if (is_wanted_in_group(wish) == was_wanted)
        return SUBJECTS_SAME;
    return was_wanted ? SUBJECTS_REMOVED : SUBJECTS_ADDED;
}

static void model_forget(unsigned member)
{
    for (size_t i = 0; i < wish_count;) {
        if (wishes[i].member == member)
            wishes[i] = wishes[--wish_count];
        else
            i++;
    }
}

static int compare_by_name(const void *a, const void *b)
{
    const struct wish *one = a;
    const struct wish *other = b;
    int by_account = strcmp(one->account, other->account);
    int by_pattern = by_account != 0 ? by_account : strcmp(one->pattern, other->pattern);

    return by_pattern != 0 ? by_pattern : strcmp(clusters[one->member], clusters[other->member]);
}

static bool is_in_scope(const struct wish *wish)
{
    return bytes_equal_str(scope.account, wish->account) &&
           (scope.cluster.len == 0 || bytes_equal_str(scope.cluster, clusters[wish->member]));
}

/* The expected result of overlapping(), or of with_prefix() if <pattern> is NULL. */
static const char *model_list(const char *prefix, const char *pattern)
{
    static char text[1 << 16];
    size_t len = 0;

    qsort(wishes, wish_count, sizeof wishes[0], compare_by_name);
    text[0] = '\0';
    for (size_t i = 0; i < wish_count; i++) {
        bool is_listed = pattern == NULL ? strncmp(wishes[i].pattern, prefix, strlen(prefix)) == 0
                                         : subject_overlap(bytes_of_str(pattern),
                                                           bytes_of_str(wishes[i].pattern));

        if (!is_in_scope(&wishes[i]) || !is_listed ||
            (i > 0 && is_same_subject(&wishes[i - 1], &wishes[i])))
            continue;
        len += (size_t)snprintf(text + len, sizeof text - len, "%s%s@%s", len > 0 ? " " : "",
                                wishes[i].pattern, clusters[wishes[i].member]);
    }
    return text;
}

/* Results for a literal subject have no fixed order, so compare their number and check that each
 * matches. */
static bool count_match(void *arg, struct subject *subject)
{
    struct bytes *literal = arg;

    cr_expect(subject_matches(subject_pattern(subject), *literal));
    literal[1].len++;
    return true;
}

static void expect_literal(const char *literal)
{
    struct bytes asked[2] = {bytes_of_str(literal), {"", 0}};
    size_t due = 0;

    qsort(wishes, wish_count, sizeof wishes[0], compare_by_name);
    for (size_t i = 0; i < wish_count; i++) {
        due += is_in_scope(&wishes[i]) &&
               subject_matches(bytes_of_str(wishes[i].pattern), asked[0]) &&
               (i == 0 || !is_same_subject(&wishes[i - 1], &wishes[i]));
    }
    subjects_overlapping(&subjects, &scope, asked[0], count_match, asked);
    cr_expect_eq(asked[1].len, due, "%s: %zu, not %zu", literal, asked[1].len, due);
}

/* Compares members, queue groups and weights with the model. */
static void expect_holdings(void)
{
    const struct subject *subject;
    size_t count = 0;

    for (uint32_t at = 0; (subject = table_next(&subjects.by_name, &at)) != NULL;) {
        for (const struct holding *h = subject->holdings; h != NULL; h = h->next, count++) {
            struct wish wish = {.member = (unsigned)(h->member - members)};
            size_t found;

            snprintf(wish.account, sizeof wish.account, "%.*s",
                     BYTES_ARG(subject_account(subject)));
            snprintf(wish.pattern, sizeof wish.pattern, "%.*s",
                     BYTES_ARG(subject_pattern(subject)));
            snprintf(wish.queue, sizeof wish.queue, "%.*s", BYTES_ARG(holding_queue(h)));
            found = find_wish(&wish);
            cr_assert_lt(found, wish_count);
            cr_expect_eq(wishes[found].weight, h->weight);
        }
    }
    cr_expect_eq(count, wish_count);
}

static void expect_same_results(void)
{
    static const char *const prefixes[] = {"", "a", "a.", "*", "_", "zz"};
    static const char *const patterns[] = {">", "a.*", "*.b", "a-b.>", "*", "*.*.*", "a.*.c"};
    static const char *const literals[] = {"a", "a.b", "a-b.c.a", "_._", "b.zz"};

    for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
        struct bytes prefix = bytes_of_str(prefixes[i]);

        cr_expect_str_eq(with_prefix(prefixes[i]), model_list(prefixes[i], NULL));
        cr_expect_eq(subjects_count_with_prefix(&subjects, &scope, prefix), count_listed());
    }
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++)
        cr_expect_str_eq(overlapping(patterns[i]), model_list(NULL, patterns[i]));
    for (size_t i = 0; i < sizeof literals / sizeof literals[0]; i++)
        expect_literal(literals[i]);
}

static void expect_same_state(void)
{
    static const char *const accounts[] = {"$G", "acc", "zero"};
    static const char *const asked[] = {"", "farm"};

    subjects_check(&subjects);
    expect_holdings();
    for (size_t i = 0; i < 6; i++) {
        scope = (struct subjects_scope){bytes_of_str(accounts[i / 2]), bytes_of_str(asked[i % 2])};
        expect_same_results();
    }
}

Test(subjects, random_changes_agree_with_the_model)
{
    random_init(&chance, 20261130);
    for (int step = 0; step < 12000; step++) {
        struct wish wish = random_wish();

        if (below(1500) == 0) {
            forget_all(&members[wish.member].interest, ignore_holding, NULL);
            model_forget(wish.member);
        } else {
            cr_assert_eq(
                set_interest(wish.member, wish.account, wish.pattern, wish.queue, wish.weight),
                model_set_interest(&wish));
        }
        if (step % 500 == 0)
            expect_same_state();
    }
    expect_same_state();
}

Test(subjects, removed_subjects_do_not_accumulate)
{
    char name[24];

    subscribe(0, "stays");
    for (int i = 0; i < 100000; i++) {
        snprintf(name, sizeof name, "_INBOX.%d", i);
        subscribe(0, name);
        unsubscribe(0, name);
        cr_assert_lt(subjects_find_account(&subjects, scope.account)->order.count, 4096);
    }
    subjects_check(&subjects);
    cr_expect_str_eq(with_prefix(""), "stays@shop");
}

/* Otherwise one of a million removals would take some tens of milliseconds. */
Test(subjects, removed_subjects_are_freed_a_few_at_a_time)
{
    enum { SUBJECTS = 8000 };
    const struct order *order;
    uint32_t left = SUBJECTS;
    char name[24];

    for (int i = 0; i < SUBJECTS; i++) {
        snprintf(name, sizeof name, "s.%04d", i);
        subscribe(0, name);
    }
    cr_assert_eq(subjects_count_with_prefix(&subjects, &scope, bytes_of_str("s.")), left);
    order = &subjects_find_account(&subjects, scope.account)->order;
    for (int i = 1; i < SUBJECTS; i += 2, left--) {
        uint32_t before = order->count;

        snprintf(name, sizeof name, "s.%04d", i);
        unsubscribe(0, name);
        cr_assert_eq(order->count, before);
    }
    for (int i = 0; i < 400; i += 2, left--) {
        snprintf(name, sizeof name, "s.%04d", i);
        unsubscribe(0, name);
    }
    cr_expect_gt(order->next, 0, "the others are still to be looked at");
    subjects_check(&subjects);
    subscribe(0, "s.0001");
    cr_expect_eq(subjects_count_with_prefix(&subjects, &scope, bytes_of_str("s.")), left + 1);
    cr_expect_str_eq(with_prefix("s.799"), "s.7990@shop s.7992@shop s.7994@shop s.7996@shop "
                                           "s.7998@shop");
    subjects_check(&subjects);
}

/* No server can make a subject slow by subscribing in many queue groups or accounts. */
Test(subjects, many_groups_and_accounts_of_a_subject_are_fast)
{
    char name[24];

    for (int i = 0; i < 100000; i++) {
        snprintf(name, sizeof name, "n%d", i);
        cr_assert_eq(set_interest(0, "$G", "a", name, 1), SUBJECTS_ADDED);
        set_interest(1, name, "a", "q", 1);
    }
    forget_all(&members[1].interest, ignore_holding, NULL);
    for (int i = 0; i < 100000; i++) {
        snprintf(name, sizeof name, "n%d", i);
        cr_assert_eq(set_interest(0, "$G", "a", name, 0), SUBJECTS_REMOVED);
    }
}

static size_t heap_bytes(void)
{
    struct mallinfo2 info = mallinfo2();

    return info.uordblks + info.hblkhd;
}

/* The limit of memory for subjects depends on these numbers. */
Test(subjects, counted_memory_is_close_to_that_of_the_heap)
{
    size_t before = heap_bytes();
    double used;
    char pattern[64];

    if (before == 0)
        cr_skip("a sanitizer replaces the heap");
    for (unsigned i = 0; i < 200000; i++) {
        snprintf(pattern, sizeof pattern, "orders.region-%u.customer-%u.paid", i % 50, i);
        subscribe(0, pattern);
    }
    used = (double)(heap_bytes() - before);
    cr_expect_lt(used / 200000, 190, "%.0f bytes for each", used / 200000);
    cr_expect_gt((double)subjects.bytes / used, 0.85, "counted %.2f",
                 (double)subjects.bytes / used);
    cr_expect_lt((double)subjects.bytes / used, 1.2, "counted %.2f", (double)subjects.bytes / used);
}

Test(subjects, counted_memory_of_wildcards_is_not_too_low)
{
    size_t before = heap_bytes();
    double used;
    char pattern[64];

    if (before == 0)
        cr_skip("a sanitizer replaces the heap");
    for (unsigned i = 0; i < 100000; i++) {
        snprintf(pattern, sizeof pattern, "_INBOX.%022u.*", i);
        subscribe(0, pattern);
    }
    used = (double)(heap_bytes() - before);
    cr_expect_gt((double)subjects.bytes / used, 0.85, "counted %.2f",
                 (double)subjects.bytes / used);
    cr_expect_lt((double)subjects.bytes / used, 2, "counted %.2f", (double)subjects.bytes / used);
}
