#include "cli/query/listing.h"

#include "cli/base/report.h"
#include "cli/print/output.h"
#include "cli/query/context_account.h"
#include "lib/json/read.h"

#include <poll.h>
#include <stdio.h>

#define FOLLOW_WAIT_S 10 /* for a change; a daemon that hangs is noticed after this and --timeout */

void listing_write_none(char out[LISTING_NONE_MAX], const char *what,
                        const struct daemon_list_options *options)
{
    const char *account = context_account(&options->daemon.common, options->account);

    if (options->account != NULL) {
        snprintf(out, LISTING_NONE_MAX, "%.160s in account %.120s", what, options->account);
    } else {
        snprintf(
            out, LISTING_NONE_MAX,
            "%.160s in account %.120s; --account searches another one, and 'natter accounts' lists "
            "them",
            what, account != NULL ? account : "$G");
    }
}

struct buffer listing_path(const char *text)
{
    struct buffer path;

    buffer_init(&path, SIZE_MAX);
    buffer_put_str(&path, text);
    return path;
}

/* A list that is being printed. */
struct printing {
    const struct listing *listing;
    bool is_json;
    size_t count; /* items so far */
    struct table_parts table;
};

/* Returns the nodes whose subjects the daemon has no room for; or NULL. */
static const json_t *incomplete_nodes(const json_t *document)
{
    const json_t *names = json_object_get(document, "incomplete_nodes");

    return json_array_size(names) > 0 ? names : NULL;
}

static bool print_rows(struct printing *p, const json_t *document)
{
    const struct listing *listing = p->listing;
    json_t *rows = listing->make_rows != NULL
                       ? listing->make_rows(document)
                       : json_incref(json_object_get(document, listing->list));
    bool is_printed = true;

    if (rows == NULL && listing->make_rows != NULL) {
        report_error("out of memory");
        return false;
    }
    if (json_array_size(rows) > 0) {
        is_printed = table_print_part(listing->columns, listing->column_count, rows, &p->table);
    } else if (p->count == 0 && incomplete_nodes(document) == NULL) {
        report_notice("%s", listing->none);
    }
    json_decref(rows);
    return is_printed;
}

static bool print_part(void *arg, const json_t *document)
{
    struct printing *p = arg;
    const json_t *items = json_object_get(document, p->listing->list);
    char opening[64];
    bool is_printed;

    snprintf(opening, sizeof opening, "{\"%s\":[", p->listing->list);
    is_printed = p->is_json ? output_json_part(p->count == 0 ? opening : ",", items, "")
                            : print_rows(p, document);
    p->count += json_array_size(items);
    return is_printed;
}

/* Prints the whole document, or the rest after the parts so far. */
static bool print_document(struct printing *p, json_t *document)
{
    const struct listing *listing = p->listing;

    if (listing->print_instead != NULL)
        return listing->print_instead(document);
    if (p->is_json && p->count == 0)
        return output_document(document);
    if (!print_part(p, document))
        return false;
    if (p->is_json) {
        json_object_del(document, listing->list);
        return output_json_part("],", document, "}\n");
    }
    if (listing->print_more != NULL && !listing->print_more(document))
        return false;
    pages_note_rest(document, p->count);
    return true;
}

/* Reports if subscribers may be missing in the answer. */
static bool check_complete(const json_t *document)
{
    size_t count = json_array_size(incomplete_nodes(document));

    if (count > 0) {
        report_error("the answer is incomplete: the lookup daemon has no room for all subjects of "
                     "%zu node%s; raise its max_memory or max_subjects",
                     count, REPORT_PLURAL(count));
    }
    return count == 0;
}

/* Sorts the whole list, then keeps the part that --limit and --offset select. */
static void sort_document(const struct listing *listing, const struct daemon_list_options *options,
                          json_t *document)
{
    json_t *all = json_object_get(document, listing->list);
    json_t *part = json_array();
    size_t end = options->limit > 0 ? (size_t)options->offset + options->limit : SIZE_MAX;

    rows_sort(all, listing->sort_key, false, 0);
    for (size_t i = options->offset; i < end && i < json_array_size(all); i++)
        json_array_append(part, json_array_get(all, i));
    json_object_set_new(document, listing->list, part);
    json_object_set_new(document, "offset", json_integer(options->offset));
    if (options->limit > 0)
        json_object_set_new(document, "limit", json_integer(options->limit));
}

static enum command_status fetch_document(struct printing *printing,
                                          const struct daemon_list_options *options,
                                          json_t **document)
{
    const struct listing *listing = printing->listing;
    struct daemon_list_options asked = *options;
    struct daemon d;
    enum command_status status = daemon_open(&d, &options->daemon);

    if (status != COMMAND_DONE)
        return status;
    if (listing->sort_key != NULL)
        asked.limit = asked.offset = 0;
    status =
        pages_fetch(&d,
                    &(struct pages_request){.path = buffer_bytes(&listing->path).data,
                                            .list = listing->list,
                                            .unknown = listing->unknown,
                                            .take_part = listing->may_be_long ? print_part : NULL,
                                            .arg = printing},
                    &asked, document);
    daemon_close(&d);
    if (status == COMMAND_DONE && listing->sort_key != NULL)
        sort_document(listing, options, *document);
    return status;
}

/* Adds the filters and a NUL. Reports if memory runs out. */
static bool finish_path(struct listing *listing, const struct daemon_list_options *options)
{
    if (listing->is_of_account) {
        daemon_url_put_argument(&listing->path, "account",
                                context_account(&options->daemon.common, options->account));
    }
    daemon_url_put_argument(&listing->path, "cluster", options->cluster);
    buffer_put(&listing->path, bytes_of("", 1));
    if (listing->path.has_failed)
        report_error("out of memory");
    return !listing->path.has_failed;
}

enum command_status listing_run(struct listing *listing, const struct daemon_list_options *options)
{
    struct printing printing = {.listing = listing, .is_json = options->daemon.common.is_json};
    enum command_status status = COMMAND_FAILED;
    json_t *document;

    if (finish_path(listing, options))
        status = fetch_document(&printing, options, &document);
    buffer_fini(&listing->path);
    if (status != COMMAND_DONE)
        return status;
    if (!print_document(&printing, document) || !check_complete(document))
        status = COMMAND_FAILED;
    json_decref(document);
    return status;
}

bool listing_print(const struct listing *listing, const struct daemon_list_options *options,
                   json_t *document)
{
    struct printing printing = {.listing = listing, .is_json = options->daemon.common.is_json};

    return print_document(&printing, document);
}

/* Returns when the list at <path> has another index than <known>. Without an index, it only pauses. */
static enum command_status wait_for_change(struct daemon *d, const char *path, const json_t *known)
{
    const char *index = json_read_text_or_null(known, "index");
    struct daemon_request q = {.wait_ms = FOLLOW_WAIT_S * INT64_C(1000), .ignores_404 = true};
    enum command_status status;
    struct buffer asked;

    if (index == NULL || *index == '\0') {
        poll(NULL, 0, DAEMON_RETRY_MS);
        return COMMAND_DONE;
    }
    asked = listing_path(path);
    buffer_printf(&asked, "limit=1&index=%s&wait=%ds", index, FOLLOW_WAIT_S);
    q.path = &asked;
    do {
        json_t *answer = NULL;

        d->taken_bytes = 0;
        status = daemon_fetch(d, &q, &answer);
        json_decref(answer);
        if (status == COMMAND_NOT_FOUND)
            status = COMMAND_DONE;
    } while (status == COMMAND_DONE && strcmp(d->index, index) == 0);
    buffer_fini(&asked);
    return status;
}

enum command_status listing_follow(struct listing *listing,
                                   const struct daemon_list_options *options, listing_fn *each,
                                   void *arg)
{
    struct pages_request q = {.list = listing->list, .ignores_404 = true};
    struct daemon d;
    enum command_status status =
        finish_path(listing, options) ? daemon_open(&d, &options->daemon) : COMMAND_FAILED;
    bool is_open = status == COMMAND_DONE;
    bool is_wanted = true;

    q.path = buffer_bytes(&listing->path).data;
    d.never_gives_up = true;
    while (status == COMMAND_DONE && is_wanted) {
        json_t *document = NULL;

        d.taken_bytes = 0;
        status = pages_fetch(&d, &q, options, &document);
        if (status == COMMAND_NOT_FOUND) {
            document = json_pack("{s:s, s:[], s:i}", "index", d.index, listing->list, "total", 0);
            status = COMMAND_DONE;
        }
        is_wanted = status == COMMAND_DONE && each(arg, document);
        if (is_wanted)
            status = wait_for_change(&d, q.path, document);
        json_decref(document);
    }
    if (is_open)
        daemon_close(&d);
    buffer_fini(&listing->path);
    return status;
}
