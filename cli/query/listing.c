#include "cli/query/listing.h"

#include "cli/base/report.h"
#include "cli/print/output.h"
#include "cli/query/context_account.h"

#include <stdio.h>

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

static bool print_rows(const struct listing *listing, const json_t *document)
{
    json_t *rows = listing->make_rows != NULL
                       ? listing->make_rows(document)
                       : json_incref(json_object_get(document, listing->list));
    bool is_printed = true;

    if (rows == NULL && listing->make_rows != NULL) {
        report_error("out of memory");
        return false;
    }
    if (json_array_size(rows) == 0)
        report_notice("%s", listing->none);
    else
        is_printed = table_print(listing->columns, listing->column_count, rows);
    json_decref(rows);
    return is_printed;
}

static bool print_document(const struct listing *listing, const json_t *document, bool is_json)
{
    if (is_json)
        return output_document(document);
    if (!print_rows(listing, document) ||
        (listing->print_more != NULL && !listing->print_more(document)))
        return false;
    pages_note_rest(document, listing->list);
    return true;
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

static enum command_status fetch_document(const struct listing *listing,
                                          const struct daemon_list_options *options,
                                          json_t **document)
{
    struct daemon_list_options asked = *options;
    struct daemon d;
    enum command_status status = daemon_open(&d, &options->daemon);

    if (status != COMMAND_DONE)
        return status;
    if (listing->sort_key != NULL)
        asked.limit = asked.offset = 0;
    status = pages_fetch(&d,
                         &(struct pages_request){.path = buffer_bytes(&listing->path).data,
                                                 .list = listing->list,
                                                 .unknown = listing->unknown},
                         &asked, document);
    daemon_close(&d);
    if (status == COMMAND_DONE && listing->sort_key != NULL)
        sort_document(listing, options, *document);
    return status;
}

enum command_status listing_run(struct listing *listing, const struct daemon_list_options *options)
{
    enum command_status status = COMMAND_FAILED;
    json_t *document;

    if (listing->is_of_account) {
        daemon_url_put_argument(&listing->path, "account",
                                context_account(&options->daemon.common, options->account));
    }
    daemon_url_put_argument(&listing->path, "cluster", options->cluster);
    buffer_put(&listing->path, bytes_of("", 1));
    if (listing->path.has_failed)
        report_error("out of memory");
    else
        status = fetch_document(listing, options, &document);
    buffer_fini(&listing->path);
    if (status != COMMAND_DONE)
        return status;
    if (!print_document(listing, document, options->daemon.common.is_json))
        status = COMMAND_FAILED;
    json_decref(document);
    return status;
}
