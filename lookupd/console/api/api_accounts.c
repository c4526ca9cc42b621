/* /accounts: accounts with subscriptions, and how many subjects and nodes each has. */
#include "lib/base/search.h"
#include "lib/base/text.h"
#include "lib/json/put.h"
#include "lib/nats/nkey.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"
#include "lookupd/registry/members/member.h"

#include <stdio.h>
#include <stdlib.h>

struct found {
    struct subjects_scope scope;
    uint32_t subject_count;
};

static int compare_by_name(const void *a, const void *b)
{
    return text_compare(((const struct found *)a)->scope.account,
                        ((const struct found *)b)->scope.account);
}

static bool note_overlap(void *arg, struct subject *subject)
{
    (void)subject;
    *(bool *)arg = true;
    return false;
}

static bool is_wanted(const struct api_call *call, struct bytes account, const char *search)
{
    char text[CALL_ACCOUNT_SIZE];
    const char *name =
        account.len == NKEY_TEXT_LEN ? account_names_get(call->registry, account) : text;

    if (search[0] == '\0')
        return true;
    snprintf(text, sizeof text, "%.*s", BYTES_ARG(account));
    /* Any few letters occur in some keys, so only their beginning counts. */
    return strncasecmp(text, search, strlen(search)) == 0 ||
           search_matches(bytes_of_str(search), &name, 1);
}

/* Finds the wanted accounts with subscriptions in the call's cluster, sorted by name. One subscription must overlap
 * <subject>, unless that is empty. <out> has room for all accounts. */
static size_t find_accounts(const struct api_call *call, const char *search, struct bytes subject,
                            struct found *out)
{
    struct subjects *subjects = &call->registry->subjects;
    struct bytes cluster = bytes_of_str(call->cluster);
    const struct subjects_account *account;
    size_t count = 0;

    for (uint32_t at = 0; (account = table_next(&subjects->accounts, &at)) != NULL;) {
        struct found *found = &out[count];
        bool overlaps = subject.len == 0;

        if (!caller_may_see(call->caller, subjects_account_name(account)) ||
            !is_wanted(call, subjects_account_name(account), search))
            continue;
        found->scope = (struct subjects_scope){subjects_account_name(account), cluster};
        found->subject_count = subjects_count_with_prefix(subjects, &found->scope, bytes_of("", 0));
        if (!overlaps)
            subjects_overlapping(subjects, &found->scope, subject, note_overlap, &overlaps);
        count += overlaps && found->subject_count > 0;
    }
    if (count > 0)
        qsort(out, count, sizeof *out, compare_by_name);
    return count;
}

struct counts {
    uint64_t mark;
    uint64_t nodes;
    uint64_t internal;  /* subjects that /subjects lists only if asked for them */
    uint64_t instances; /* of services */
};

static bool count_subject(void *arg, struct subject *subject)
{
    struct counts *counts = arg;
    struct bytes pattern = subject_pattern(subject);
    struct bytes name;
    struct bytes id;

    counts->internal += pattern.data[0] == '$' || pattern.data[0] == '_';
    counts->instances += subjects_service(pattern, &name, &id);
    for (const struct holding *h = subject->holdings; h != NULL; h = h->next)
        counts->nodes += member_mark(h->member, counts->mark);
    return true;
}

static void put_account(struct api_call *call, const struct found *found)
{
    struct subjects *subjects = &call->registry->subjects;
    struct buffer *out = &call->reply->body;
    struct counts counts = {.mark = ++call->registry->marks};

    subjects_with_prefix(subjects, &found->scope, bytes_of("", 0), count_subject, &counts);
    json_put_open(out, NULL, '{');
    json_put_text(out, "name", found->scope.account);
    call_put_name_tag(call, found->scope.account);
    json_put_number(out, "subjects", found->subject_count);
    json_put_number(out, "nodes", counts.nodes);
    json_put_number(out, "internal_subjects", counts.internal);
    json_put_number(out, "service_instances", counts.instances);
    json_put_close(out, '}');
}

void api_accounts(struct api_call *call)
{
    struct subjects *subjects = &call->registry->subjects;
    struct buffer *out = &call->reply->body;
    char search[CALL_ACCOUNT_SIZE];
    char subject[SUBJECTS_WORD_MAX + 1];
    struct found *all;
    struct page page;
    size_t count;

    if (!call_text(call, "cluster", call->cluster, sizeof call->cluster) ||
        !call_text(call, "search", search, sizeof search) ||
        !call_text(call, "subject", subject, sizeof subject) || !call_page(call, &page))
        return;
    all = calloc((size_t)table_count(&subjects->accounts) + 1, sizeof *all);
    if (all == NULL) {
        out->has_failed = true;
        return;
    }
    count = find_accounts(call, search, bytes_of_str(subject), all);
    json_put_open(out, NULL, '{');
    json_put_open(out, "accounts", '[');
    for (size_t i = 0; i < count; i++) {
        if (page_takes(&page))
            put_account(call, &all[i]);
    }
    page_end_subjects(&page, call);
    free(all);
}
