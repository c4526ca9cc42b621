#include "cli/query/listing.h"

#include "cli/base/report.h"
#include "cli/print/output.h"
#include "cli/query/context_account.h"
#include "lib/base/minmax.h"
#include "lib/json/read.h"

#include <inttypes.h>
#include <stdio.h>

#define PAGE_ITEMS_MAX 1000 /* that a daemon returns at once */
#define PART_ITEMS_MIN 3000 /* in each printed part but the last */
#define FOLLOW_WAIT_S 10 /* for a change; a daemon that hangs is noticed after this and --timeout */

/* A list that is being printed. */
struct printing {
    const struct listing *listing;
    const struct daemon_list_options *options;
    size_t count; /* items so far */
    struct table_parts table;
};

/* Returns <text>, which may be NULL, with the account that was searched. Valid until the next call. */
static const char *with_account(const struct printing *p, const char *text)
{
    static char out[REPORT_LINE_MAX];
    const char *account;

    if (text == NULL || !p->listing->is_of_account)
        return text;
    account = context_account(&p->options->daemon.common, p->options->account);
    snprintf(out, sizeof out, "%s in account %.120s%s", text, account != NULL ? account : "$G",
             p->options->account != NULL
                 ? ""
                 : "; --account searches another one, and 'natter accounts' lists them");
    return out;
}

/* Counts the nodes whose subjects the daemon has no room for. */
static size_t count_incomplete(const json_t *document)
{
    return json_array_size(json_object_get(document, "incomplete_nodes"));
}

static void print_rows(struct printing *p, const json_t *document, json_t *items)
{
    const struct listing *listing = p->listing;
    json_auto_t *rows = listing->add_rows != NULL ? json_array() : json_incref(items);

    for (size_t i = 0; listing->add_rows != NULL && i < json_array_size(items); i++)
        listing->add_rows(rows, json_array_get(items, i));
    if (listing->table_order != NULL)
        rows_sort(rows, listing->table_order, false);
    if (json_array_size(rows) > 0)
        table_print_part(listing->table, rows, &p->table);
    else if (p->count == 0 && count_incomplete(document) == 0)
        report_notice("%s", with_account(p, listing->none));
}

static bool print_part(struct printing *p, const json_t *document)
{
    json_t *items = json_object_get(document, p->listing->list);
    char opening[64];

    snprintf(opening, sizeof opening, "{\"%s\":[", p->listing->list);
    if (p->options->daemon.common.is_json)
        output_json_part(p->count == 0 ? opening : ",", items, "");
    else
        print_rows(p, document, items);
    p->count += json_array_size(items);
    return output_flush();
}

/* Prints the whole document, or the rest after the parts so far. */
static bool print_document(struct printing *p, json_t *document)
{
    const struct listing *listing = p->listing;
    uint64_t total = json_read_number(document, "total");

    if (listing->print_instead != NULL)
        return listing->print_instead(document);
    if ((p->count == 0 && output_if_json(document)) || !print_part(p, document))
        return output_flush();
    if (p->options->daemon.common.is_json) {
        json_object_del(document, listing->list);
        output_json_part("],", document, "}\n");
        return output_flush();
    }
    if (listing->print_more != NULL)
        listing->print_more(document);
    if (output_flush() && total > p->count)
        report_notice("%zu of %" PRIu64 " shown; use --limit and --offset to see others", p->count,
                      total);
    return output_flush();
}

static struct daemon_request make_request(const struct printing *p)
{
    struct daemon_request q = p->listing->request;

    if (p->listing->is_of_account)
        q.account = context_account(&p->options->daemon.common, p->options->account);
    q.cluster = p->options->cluster;
    q.unknown = with_account(p, q.unknown);
    return q;
}

/* Adds a further page. First prints the items so far, if they are many and more follow. False after an error. */
static bool add_page(struct printing *p, json_t *document, const json_t *page)
{
    json_t *items = json_object_get(document, p->listing->list);
    json_t *more = json_object_get(page, p->listing->list);

    if (p->listing->may_be_long && json_array_size(items) >= PART_ITEMS_MIN &&
        json_array_size(more) > 0) {
        if (!print_part(p, document))
            return false;
        json_array_clear(items);
        p->options->daemon.opened->taken_bytes = 0;
    }
    json_array_extend(items, more);
    json_object_set(document, "incomplete_nodes", json_object_get(page, "incomplete_nodes"));
    return true;
}

/* Reads <limit> items after the first <offset>; 0: all. */
static enum command_status fetch_pages(struct printing *p, size_t offset, size_t limit,
                                       json_t **document)
{
    struct daemon *d = p->options->daemon.opened;
    struct daemon_request q = make_request(p);
    size_t wanted = limit > 0 ? limit : SIZE_MAX;
    size_t count = 0;

    for (bool is_going = true; is_going;) {
        json_auto_t *page = NULL;
        enum command_status status;
        size_t asked = d->at;
        size_t added;

        snprintf(q.query, sizeof q.query, "limit=%" PRIu64 "&offset=%zu",
                 min_of(wanted - count, PAGE_ITEMS_MAX), offset + count);
        status = daemon_fetch(d, &q, &page);
        if (status != COMMAND_DONE)
            return status;
        if (d->at != asked && p->count > 0) {
            report_error(
                "the list ends after %zu rows, because another daemon's list may differ; try again",
                p->count);
            return COMMAND_FAILED;
        }
        if (d->at != asked && *document != NULL) {
            json_decrefp(document);
            count = 0;
            continue;
        }
        if (*document == NULL)
            *document = json_incref(page);
        else if (json_read_number(page, "offset") != offset + count)
            break; /* a daemon that ignores "offset" would return the first page again and again */
        else if (!add_page(p, *document, page))
            return COMMAND_FAILED;
        added = json_array_size(json_object_get(page, p->listing->list));
        count += added;
        is_going = added > 0 && count < wanted && offset + count < json_read_number(page, "total");
    }
    json_integer_set(json_object_get(*document, "limit"), (json_int_t)(limit > 0 ? limit : count));
    return COMMAND_DONE;
}

enum command_status listing_fetch(const struct listing *listing,
                                  const struct daemon_list_options *options, json_t **document)
{
    struct printing p = {.listing = listing, .options = options};

    return fetch_pages(&p, options->offset, options->limit, document);
}

enum command_status listing_run(const struct listing *listing, const struct daemon_list_options *o)
{
    struct printing p = {.listing = listing, .options = o};
    json_auto_t *document = NULL;
    enum command_status status = listing->list_order != NULL
                                     ? fetch_pages(&p, 0, 0, &document)
                                     : fetch_pages(&p, o->offset, o->limit, &document);
    size_t incomplete = count_incomplete(document);

    if (status != COMMAND_DONE)
        return status;
    if (listing->list_order != NULL) {
        rows_sort(json_object_get(document, listing->list), listing->list_order, false);
        rows_keep(json_object_get(document, listing->list), o->offset, o->limit);
        json_object_set_new(document, "offset", json_integer(o->offset));
        if (o->limit > 0)
            json_object_set_new(document, "limit", json_integer(o->limit));
    }
    if (!print_document(&p, document))
        return COMMAND_FAILED;
    if (incomplete == 0)
        return COMMAND_DONE;
    report_error("the answer is incomplete: the lookup daemon has no room for all subjects of "
                 "%zu node%s; raise its max_memory or max_subjects",
                 incomplete, REPORT_PLURAL(incomplete));
    return COMMAND_FAILED;
}

bool listing_print(const struct listing *listing, const struct daemon_list_options *options,
                   json_t *document)
{
    struct printing printing = {.listing = listing, .options = options};

    return print_document(&printing, document);
}

/* Returns when the list has another index than <index>. Without an index, it only pauses. */
static enum command_status wait_for_change(struct daemon *d, struct daemon_request q,
                                           const char *index)
{
    enum command_status status;

    if (*index == '\0') {
        loop_sleep(DAEMON_RETRY_MS);
        return COMMAND_DONE;
    }
    q.wait_ms = FOLLOW_WAIT_S * INT64_C(1000);
    snprintf(q.query, sizeof q.query, "limit=1&index=%.24s&wait=%ds", index, FOLLOW_WAIT_S);
    do {
        json_auto_t *answer = NULL;

        d->taken_bytes = 0;
        status = daemon_fetch(d, &q, &answer);
        if (status == COMMAND_NOT_FOUND)
            status = COMMAND_DONE;
    } while (status == COMMAND_DONE && strcmp(d->index, index) == 0);
    return status;
}

enum command_status listing_follow(const struct listing *listing,
                                   const struct daemon_list_options *options, listing_fn *each,
                                   void *arg)
{
    struct listing whole = *listing;
    struct printing p = {.listing = &whole, .options = options};
    struct daemon *d = options->daemon.opened;
    enum command_status status = COMMAND_DONE;

    whole.may_be_long = false;
    whole.request.ignores_404 = true;
    d->never_gives_up = true;
    while (status == COMMAND_DONE) {
        json_auto_t *document = NULL;

        d->taken_bytes = 0;
        status = listing_fetch(&whole, options, &document);
        if (status == COMMAND_NOT_FOUND) {
            json_decref(document);
            document = json_pack("{s:s, s:[], s:i}", "index", d->index, listing->list, "total", 0);
            status = COMMAND_DONE;
        }
        if (status != COMMAND_DONE || !each(arg, document))
            break;
        status = wait_for_change(d, make_request(&p), json_read_text(document, "index"));
    }
    return status;
}
