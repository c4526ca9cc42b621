/* /subjects: all subjects with subscribers, sorted by name. */
#include "lib/json/put.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"
#include "lookupd/registry/members/member.h"

struct listing {
    struct registry *registry;
    struct buffer *out;
    struct subjects_scope scope;
    struct bytes prefix;
    struct page page;
    const char *continue_at; /* where to continue after the hidden subjects */
    uint64_t end;            /* stop after this many subjects */
};

/* Writes the queue group that begins at <first>. Returns the holding after it. */
static const struct holding *put_queue(struct buffer *out, const struct holding *first)
{
    struct bytes name = holding_queue(first);
    const struct holding *h = first;
    uint64_t members = 0;
    uint64_t nodes = 0;

    for (; h != NULL && bytes_equal(holding_queue(h), name); h = h->next) {
        members += h->weight;
        nodes++;
    }
    json_put_open(out, NULL, '{');
    json_put_text(out, "name", name);
    json_put_number(out, "members", members);
    json_put_number(out, "nodes", nodes);
    json_put_close(out, '}');
    return h;
}

static void put_subject(struct buffer *out, const struct subject *subject, uint64_t mark)
{
    uint64_t nodes = 0;
    const struct holding *h = subject->holdings;

    json_put_open(out, NULL, '{');
    json_put_text(out, "subject", subject_pattern(subject));
    json_put_text(out, "cluster", subject_cluster(subject));
    for (; h != NULL; h = h->next)
        nodes += member_mark(h->member, mark);
    json_put_number(out, "nodes", nodes);
    json_put_open(out, "queues", '[');
    for (h = subject->holdings; h != NULL;)
        h = holding_queue(h).len == 0 ? h->next : put_queue(out, h);
    json_put_close(out, ']');
    json_put_close(out, '}');
}

static bool list_subject(void *arg, struct subject *subject)
{
    struct listing *listing = arg;

    if (page_takes(&listing->page))
        put_subject(listing->out, subject, ++listing->registry->marks);
    return !listing->out->has_failed && listing->page.total < listing->end;
}

/* Inboxes, services and other internal subjects may number millions. They are listed only if the
 * prefix asks for them. */
static const struct hidden {
    char first;        /* first byte of a hidden pattern */
    const char *after; /* where the others continue */
} hidden[] = {{'$', "%"}, {'_', "`"}};

/* Like list_subject(), but stops at the first hidden subject and notes where to continue. */
static bool list_unless_hidden(void *arg, struct subject *subject)
{
    struct listing *listing = arg;

    for (size_t i = 0; i < sizeof hidden / sizeof hidden[0]; i++) {
        if (subject_pattern(subject).data[0] == hidden[i].first)
            listing->continue_at = hidden[i].after;
    }
    return listing->continue_at == NULL && list_subject(arg, subject);
}

static void list_range(struct listing *listing, struct subjects *subjects)
{
    if (listing->prefix.len > 0) {
        subjects_with_prefix(subjects, &listing->scope, listing->prefix, list_subject, listing);
        return;
    }
    for (const char *from = ""; from != NULL; from = listing->continue_at) {
        listing->continue_at = NULL;
        subjects_from(subjects, &listing->scope, bytes_of_str(from), list_unless_hidden, listing);
    }
}

static uint64_t count_subjects(const struct listing *listing, struct subjects *subjects)
{
    const struct subjects_scope *scope = &listing->scope;
    uint64_t count = subjects_count_with_prefix(subjects, scope, listing->prefix);

    for (size_t i = 0; listing->prefix.len == 0 && i < sizeof hidden / sizeof hidden[0]; i++)
        count -= subjects_count_with_prefix(subjects, scope, bytes_of(&hidden[i].first, 1));
    return count;
}

/* Counts all subjects first, so that listing can stop at the end of the page. */
static void list_page(struct listing *listing, struct subjects *subjects)
{
    struct page *page = &listing->page;
    uint64_t total = count_subjects(listing, subjects);
    uint64_t full = page->offset + page->limit;

    listing->end = full < total ? full : total;
    if (page->offset < listing->end)
        list_range(listing, subjects);
    page->total = total;
}

void api_subjects(struct api_call *call)
{
    struct listing listing = {.registry = call->registry, .out = &call->reply->body};
    char prefix[SUBJECTS_WORD_MAX + 1];

    if (!call_text(call, "prefix", prefix, sizeof prefix) || !call_scope(call, &listing.scope) ||
        !call_page(call, &listing.page))
        return;
    listing.prefix = bytes_of_str(prefix);
    json_put_open(listing.out, NULL, '{');
    json_put_open(listing.out, "subjects", '[');
    list_page(&listing, &call->registry->subjects);
    page_end_subjects(&listing.page, call);
}
