/* /tenants: the usage of an account's tenants. The daemon asks the nodes for their /tenantz, and combines the rows.
 *
 * To sort by a figure, it needs all rows of all nodes, and an answer has at most TENANT_ROWS_MAX. To sort by name, the
 * first rows of each node are enough, so that order is exact for any number of tenants. */
#include "lib/base/minmax.h"
#include "lib/base/table.h"
#include "lib/json/put.h"
#include "lib/json/read.h"
#include "lib/nats/tenant_figures.h"
#include "lookupd/console/api/endpoints.h"
#include "lookupd/http/call.h"
#include "lookupd/registry/members/member.h"

#include <stdlib.h>

/* Clusters have their own stores, so each has its own rows. */
struct row {
    uint64_t figures[TENANT_FIGURES];
    const char *cluster; /* behind <name> */
    char name[];
};

struct tenants {
    struct table rows;
    uint64_t unlisted[TENANT_FIGURES];
    uint64_t node_total; /* the most matching tenants at one node */
    /* In the order of names: the rows are complete only up to this one, at which a node's answer has ended. */
    const struct row *last;
    unsigned order;
    bool is_enabled;
    bool is_truncated; /* a node has more rows than it has sent */
    bool lacks_memory;
};

static void free_tenants(struct api_later *later)
{
    struct tenants *tenants = later->state;
    struct row *row;

    for (uint32_t at = 0; (row = table_next(&tenants->rows, &at)) != nullptr;)
        free(row);
    table_fini(&tenants->rows);
}

static bool is_row_of(const void *item, const void *key)
{
    const struct row *row = item;
    const char *const *names = key;

    return strcmp(row->name, names[0]) == 0 && strcmp(row->cluster, names[1]) == 0;
}

/* Returns NULL when out of memory. */
static struct row *get_row(struct tenants *tenants, const char *name, const char *cluster)
{
    uint32_t hash = bytes_hash(bytes_of_str(name));
    struct row *row = table_find(&tenants->rows, hash, is_row_of, (const char *[]){name, cluster});

    if (row != nullptr)
        return row;
    row = calloc(1, sizeof *row + strlen(name) + strlen(cluster) + 2);
    if (row == nullptr || !table_add(&tenants->rows, hash, row)) {
        free(row);
        return nullptr;
    }
    memcpy(row->name, name, strlen(name) + 1);
    row->cluster = memcpy(row->name + strlen(name) + 1, cluster, strlen(cluster) + 1);
    return row;
}

static void add_figures(uint64_t figures[TENANT_FIGURES], const json_t *part)
{
    for (unsigned i = 0; i < TENANT_FIGURES; i++) {
        uint64_t number = json_read_number(part, tenant_figure_name(i));

        figures[i] = tenant_figure_is_replicated(i)
                         ? max_of(figures[i], number)
                         : min_of(figures[i] + number, (uint64_t)INT64_MAX);
    }
}

static bool take_rows(struct api_later *later, uint32_t, struct member *member, struct bytes json)
{
    struct tenants *tenants = later->state;
    json_auto_t *answer = json_read(json);
    const json_t *data = json_object_get(answer, "data");
    const json_t *parts = json_object_get(data, "tenants");
    struct row *row = nullptr;

    for (size_t i = 0; i < json_array_size(parts) && !tenants->lacks_memory; i++) {
        const json_t *part = json_array_get(parts, i);

        row = get_row(tenants, json_read_text(part, "tenant"), member_cluster(member));
        tenants->lacks_memory = row == nullptr;
        if (row != nullptr)
            add_figures(row->figures, part);
    }
    if (row != nullptr && json_read_number(data, "total") > json_array_size(parts)) {
        tenants->is_truncated = true;
        if (tenants->last == nullptr || strcmp(row->name, tenants->last->name) < 0)
            tenants->last = row;
    }
    add_figures(tenants->unlisted, json_object_get(data, "unlisted"));
    tenants->node_total = max_of(tenants->node_total, json_read_number(data, "total"));
    tenants->is_enabled |= json_is_true(json_object_get(data, "enabled"));
    return json_is_array(parts);
}

/* nats-servers have no tenants. */
static void ask_nodes(struct api_call *call, struct bytes account, const struct page *page)
{
    static const struct later_kind kind = {"TENANTZ", take_rows, free_tenants};
    char tenant[256], after[256], sort[32];
    struct api_later *later;
    unsigned order;

    if (!call_text(call, "tenant", tenant, sizeof tenant) ||
        !call_text(call, "after", after, sizeof after) ||
        !call_text(call, "sort", sort, sizeof sort))
        return;
    if (!tenant_figure_read_order(sort, &order)) {
        call_explain(call, 400, "INVALID_ARG_SORT", "sort must be " TENANT_ORDERS_TEXT ".");
        return;
    }
    later = call_wait(call, &kind, sizeof(struct tenants));
    if (later == nullptr)
        return;
    ((struct tenants *)later->state)->order = order;
    json_put_text(&later->question, "acc", account);
    json_put_str(&later->question, "tenant", tenant);
    json_put_str(&later->question, "after", after);
    json_put_str(&later->question, "sort", sort);
    json_put_number(&later->question, "limit",
                    order == TENANT_FIGURES ? page->offset + page->limit + 1 : TENANT_ROWS_MAX);
    for (struct member *m = call->registry->members; m != nullptr; m = m->next) {
        if (member_is_natter(m) && call_wants(call->cluster, member_cluster(m)))
            later_ask(later, later_add_node(later, m), m);
    }
}

static int compare_rows(const void *one, const void *other, void *state)
{
    const struct row *a = *(const struct row *const *)one;
    const struct row *b = *(const struct row *const *)other;
    unsigned order = ((const struct tenants *)state)->order;

    if (order < TENANT_FIGURES && a->figures[order] != b->figures[order])
        return a->figures[order] > b->figures[order] ? -1 : 1;
    return strcmp(a->name, b->name) != 0 ? strcmp(a->name, b->name)
                                         : strcmp(a->cluster, b->cluster);
}

static void put_figures(struct buffer *out, const uint64_t figures[TENANT_FIGURES])
{
    for (unsigned i = 0; i < TENANT_FIGURES; i++)
        json_put_number(out, tenant_figure_name(i), figures[i]);
    json_put_close(out, '}');
}

static void put_answer(struct buffer *out, const struct api_later *later, struct page *page)
{
    struct tenants *tenants = later->state;
    const struct row *last = tenants->order == TENANT_FIGURES ? tenants->last : nullptr;
    uint32_t count = table_count(&tenants->rows);
    struct row **rows = calloc(count + 1, sizeof *rows);

    out->has_failed |= rows == nullptr || tenants->lacks_memory;
    if (rows == nullptr)
        return;
    for (uint32_t i = 0, at = 0; i < count; i++)
        rows[i] = table_next(&tenants->rows, &at);
    qsort_r(rows, count, sizeof *rows, compare_rows, tenants);
    later_begin_answer(later, out);
    json_put_flag(out, "enabled", tenants->is_enabled);
    json_put_flag(out, "truncated", tenants->is_truncated && last == nullptr);
    json_put_open(out, "unlisted", '{');
    put_figures(out, tenants->unlisted);
    json_put_open(out, "tenants", '[');
    for (uint32_t i = 0; i < count && (last == nullptr || strcmp(rows[i]->name, last->name) <= 0);
         i++) {
        if (!page_takes(page))
            continue;
        json_put_open(out, nullptr, '{');
        json_put_str(out, "tenant", rows[i]->name);
        json_put_str(out, "cluster", rows[i]->cluster);
        put_figures(out, rows[i]->figures);
    }
    page->total = max_of((uint64_t)count, tenants->node_total);
    page_end(page, out);
    free(rows);
}

void api_tenants(struct api_call *call)
{
    struct subjects_scope scope;
    struct page page;

    if (!call_scope(call, &scope) || !call_page(call, &page))
        return;
    if (call->later == nullptr)
        ask_nodes(call, scope.account, &page);
    else
        put_answer(&call->reply->body, call->later, &page);
}
