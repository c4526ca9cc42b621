#include "cli/query/pages.h"

#include "cli/base/report.h"
#include "lib/json/read.h"

#include <inttypes.h>

/* The pages read so far; <document> is NULL before the first one. */
struct pages {
    struct daemon *daemon;
    const struct pages_request *request;
    const struct daemon_list_options *options;
    json_t *document;
    size_t count; /* items so far */
    size_t taken; /* those of them that take_part() has had */
};

static size_t next_limit(const struct pages *p)
{
    size_t left = p->options->limit > 0 ? p->options->limit - p->count : PAGES_LIMIT_MAX;

    return left < PAGES_LIMIT_MAX ? left : PAGES_LIMIT_MAX;
}

static size_t next_offset(const struct pages *p)
{
    return p->options->offset + p->count;
}

static enum command_status fetch_page(struct pages *p, json_t **page)
{
    const struct pages_request *q = p->request;
    enum command_status status;
    struct buffer path;

    buffer_init(&path, SIZE_MAX);
    buffer_put_str(&path, q->path);
    buffer_printf(&path, "limit=%zu&offset=%zu", next_limit(p), next_offset(p));
    status = daemon_fetch(p->daemon,
                          &(struct daemon_request){
                              .path = &path, .unknown = q->unknown, .ignores_404 = q->ignores_404},
                          page);
    buffer_fini(&path);
    return status;
}

/* Whether <page> is the requested one. A daemon that ignores "offset" would return the first
 * page again and again. */
static bool is_next(const struct pages *p, const json_t *page)
{
    const json_t *offset = json_object_get(page, "offset");

    return offset == NULL ? p->document == NULL
                          : json_integer_value(offset) == (json_int_t)next_offset(p);
}

/* Adds a page. Returns false if it was the last one. */
static bool add_page(struct pages *p, json_t *page)
{
    json_t *list = json_object_get(page, p->request->list);
    json_int_t total = json_read_signed(page, "total");
    json_t *incomplete = json_object_get(page, "incomplete_nodes");
    bool is_next_page = is_next(p, page);
    size_t had = p->count;

    if (p->document == NULL) {
        p->document = json_incref(page);
        p->count = json_array_size(list);
    } else if (is_next_page) {
        json_array_extend(json_object_get(p->document, p->request->list), list);
        p->count += json_array_size(list);
        if (incomplete != NULL)
            json_object_set(p->document, "incomplete_nodes", incomplete);
    }
    json_decref(page);
    return is_next_page && p->count > had && (json_int_t)next_offset(p) < total &&
           (p->options->limit == 0 || p->count < p->options->limit);
}

/* Passes on the items so far if they are many, and <page> has more. False after an error. */
static bool pass_part(struct pages *p, const json_t *page)
{
    const struct pages_request *q = p->request;

    if (q->take_part == NULL || p->count - p->taken < PAGES_PART_MIN || !is_next(p, page) ||
        json_array_size(json_object_get(page, q->list)) == 0)
        return true;
    if (!q->take_part(q->arg, p->document))
        return false;
    json_array_clear(json_object_get(p->document, q->list));
    p->taken = p->count;
    p->daemon->taken_bytes = 0;
    return true;
}

static void set_limit(const struct pages *p)
{
    size_t limit = p->options->limit > 0 ? p->options->limit : p->count;

    if (json_object_get(p->document, "limit") != NULL)
        json_object_set_new(p->document, "limit", json_integer((json_int_t)limit));
}

enum command_status pages_fetch(struct daemon *d, const struct pages_request *q,
                                const struct daemon_list_options *options, json_t **out)
{
    struct pages p = {.daemon = d, .request = q, .options = options};
    enum command_status status;
    bool is_going = true;

    while (is_going) {
        size_t asked = d->at;
        json_t *page;

        status = fetch_page(&p, &page);
        if (status != COMMAND_DONE) {
            json_decref(p.document);
            return status;
        }
        if (d->at != asked && p.taken > 0) {
            report_error("the list ends after %zu rows, because that of another daemon may differ; "
                         "try again",
                         p.taken);
        }
        if (d->at != asked ? p.taken > 0 : !pass_part(&p, page)) {
            json_decref(page);
            json_decref(p.document);
            return COMMAND_FAILED;
        }
        if (d->at != asked && p.document != NULL) {
            json_decref(page);
            json_decref(p.document);
            p.document = NULL;
            p.count = 0;
        } else {
            is_going = add_page(&p, page);
        }
    }
    set_limit(&p);
    *out = p.document;
    return COMMAND_DONE;
}

void pages_note_rest(const json_t *document, size_t shown)
{
    json_int_t total = json_read_signed(document, "total");

    if (total > (json_int_t)shown) {
        report_notice("%zu of %" JSON_INTEGER_FORMAT
                      " shown; use --limit and --offset to see others",
                      shown, total);
    }
}
