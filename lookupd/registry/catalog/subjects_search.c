#include "lookupd/registry/catalog/subjects.h"

#include "lib/base/utf8.h"
#include "lib/nats/micro.h"
#include "lib/nats/subject.h"

/* The parameters of a search. */
struct search {
    const struct subjects_scope *scope;
    struct bytes overlapping; /* only subjects that overlap this pattern; empty: all */
    subjects_visit_fn *each;
    void *arg;
};

static bool is_of_cluster(const struct subjects_scope *scope, const struct subject *subject)
{
    return scope->cluster.len == 0 || bytes_equal(scope->cluster, subject_cluster(subject));
}

/* --- literal subjects ------------------------------------------------------------------------- */

static bool visit_match(struct interest_entry *entry, void *arg)
{
    const struct search *search = arg;
    struct subject *subject = (struct subject *)(void *)(entry + 1); /* see struct subject */

    if (!bytes_equal(search->scope->account, subject_account(subject)) ||
        !is_of_cluster(search->scope, subject))
        return true;
    return search->each(search->arg, subject);
}

/* Visits the subject of this name in each cluster. False if the visitor stopped. */
static bool visit_equal(const struct subjects *subjects, const struct search *search,
                        struct bytes literal)
{
    const struct subjects_account *account =
        subjects_find_account(subjects, search->scope->account);

    for (const struct subjects_place *p = account == NULL ? NULL : account->places; p != NULL;
         p = p->next) {
        const struct subject_name name = {.account = search->scope->account,
                                          .pattern = literal,
                                          .cluster = bytes_of(p->cluster, p->cluster_len)};
        struct subject *subject = subjects_find(subjects, &name);

        if (subject != NULL && is_of_cluster(search->scope, subject) &&
            !search->each(search->arg, subject))
            return false;
    }
    return true;
}

/* --- patterns, in order ----------------------------------------------------------------------- */

static bool visit_range(const struct order *order, struct order_range range,
                        const struct search *search)
{
    for (uint32_t i = range.from; i < range.to; i++) {
        struct subject *subject = order->items[i];

        if (!is_of_cluster(search->scope, subject) ||
            (search->overlapping.len > 0 &&
             !subject_overlap(search->overlapping, subject_pattern(subject))))
            continue;
        if (!search->each(search->arg, subject))
            return false;
    }
    return true;
}

/* Finds the subjects whose first token is <token>: the token alone, and the token followed by
 * '.'. */
static void find_ranges(const struct order *order, struct bytes token, struct order_range out[2])
{
    char key[SUBJECTS_WORD_MAX + 1];

    memcpy(key, token.data, token.len);
    key[token.len] = '\0'; /* with a NUL, the smallest text greater than <token> */
    out[0].from = order_find(order, token);
    out[0].to = order_find(order, bytes_of(key, token.len + 1));
    key[token.len] = '.';
    out[1] = order_beginning(order, bytes_of(key, token.len + 1));
}

/* Finds all subjects that can overlap a pattern whose first token is <first>: those that begin
 * with it, with '*' or with '>'. The six ranges are disjoint and in order. */
static void find_candidate_ranges(const struct order *order, struct bytes first,
                                  struct order_range out[6])
{
    find_ranges(order, first, out);
    find_ranges(order, bytes_of("*", 1), out + 2);
    find_ranges(order, bytes_of(">", 1), out + 4);
    for (size_t i = 1; i < 6; i++) {
        struct order_range range = out[i];
        size_t at = i;

        for (; at > 0 && out[at - 1].from > range.from; at--)
            out[at] = out[at - 1];
        out[at] = range;
    }
}

static void visit_overlapping(const struct order *order, const struct search *search)
{
    struct order_range ranges[6] = {{0, order->count}}; /* the others are empty */
    struct bytes rest = search->overlapping;
    struct bytes first;

    subject_next_token(&rest, &first);
    if (!subject_has_wildcard(first))
        find_candidate_ranges(order, first, ranges);
    for (size_t i = 0; i < 6; i++) {
        if (!visit_range(order, ranges[i], search))
            return;
    }
}

/* --- searches --------------------------------------------------------------------------------- */

/* All subjects of the account, sorted. */
static const struct order *sorted_subjects(struct subjects *subjects,
                                           const struct subjects_scope *scope)
{
    static const struct order nothing;
    struct subjects_account *account = subjects_find_account(subjects, scope->account);

    if (account == NULL)
        return &nothing;
    order_settle(&account->order);
    return &account->order;
}

void subjects_overlapping(struct subjects *subjects, const struct subjects_scope *scope,
                          struct bytes pattern, subjects_visit_fn *each, void *arg)
{
    struct search search = {.scope = scope, .overlapping = pattern, .each = each, .arg = arg};
    const struct subjects_account *account = subjects_find_account(subjects, scope->account);

    if (account == NULL || pattern.len > SUBJECTS_WORD_MAX ||
        subject_check_subscription(pattern) != STATUS_OK)
        return;
    /* The tree has the patterns of all accounts, and each of them may match. */
    if (subject_has_wildcard(pattern) ||
        order_count(&account->order) < table_count(&subjects->accounts))
        visit_overlapping(sorted_subjects(subjects, scope), &search);
    else if (visit_equal(subjects, &search, pattern))
        interest_match(&subjects->wildcards, pattern, visit_match, &search, NULL);
}

void subjects_with_prefix(struct subjects *subjects, const struct subjects_scope *scope,
                          struct bytes prefix, subjects_visit_fn *each, void *arg)
{
    const struct search search = {.scope = scope, .each = each, .arg = arg};
    const struct order *order = sorted_subjects(subjects, scope);

    visit_range(order, order_beginning(order, prefix), &search);
}

uint32_t subjects_count_with_prefix(struct subjects *subjects, const struct subjects_scope *scope,
                                    struct bytes prefix)
{
    const struct order *order = sorted_subjects(subjects, scope);
    struct order_range range = order_beginning(order, prefix);
    uint32_t count = 0;

    if (scope->cluster.len == 0)
        return range.to - range.from;
    for (uint32_t i = range.from; i < range.to; i++)
        count += is_of_cluster(scope, order->items[i]);
    return count;
}

void subjects_from(struct subjects *subjects, const struct subjects_scope *scope, struct bytes from,
                   subjects_visit_fn *each, void *arg)
{
    const struct search search = {.scope = scope, .each = each, .arg = arg};
    const struct order *order = sorted_subjects(subjects, scope);

    visit_range(order, (struct order_range){order_find(order, from), order->count}, &search);
}

/* --- patterns --------------------------------------------------------------------------------- */

bool subjects_service(struct bytes pattern, struct bytes *name, struct bytes *id)
{
    struct bytes rest = pattern;

    if (!bytes_skip(&rest, MICRO_PING_PREFIX) || subject_has_wildcard(pattern))
        return false;
    return subject_next_token(&rest, name) && subject_next_token(&rest, id) && rest.data == NULL &&
           name->len > 0 && id->len > 0 && utf8_is_printable(*name) && bytes_is_word(*id);
}
