/* /tenantz: this node's part of the usage of one account's tenants. Only in natter.
 *
 * select_rows() walks all records in steps, and keeps the first rows of the requested order in a tree. put_rows() then
 * writes these. Records are never freed, so both can pause anywhere. */
#include "lib/base/minmax.h"
#include "lib/base/text.h"
#include "lib/base/tree.h"
#include "node/auth/auth.h"
#include "node/broker/account/tenant_table.h"
#include "node/broker/shard/broker.h"
#include "node/monitor/handlers.h"

#include <stdlib.h>

constexpr uint64_t LIMIT_DEFAULT = 100;
constexpr size_t ROW_ROOM = 8 << 10; /* for the last row, and the end of the document */

struct row {
    struct tree_node node; /* first */
    const struct tenant_usage *usage;
    uint64_t value; /* of the figure to sort by, which may change between two steps */
};

struct tenantz {
    const struct tenant_usage *next;  /* to look at */
    char tenant[TENANT_NAME_MAX + 1]; /* these two are filters */
    char after[TENANT_NAME_MAX + 1];
    unsigned order;
    uint64_t limit;
    uint64_t total;
    struct tree_node *selected;
    struct row *rows; /* one more than <limit> */
    struct row *spare;
};

static struct bytes name_of(const struct tenant_usage *usage)
{
    return bytes_of(usage->name, usage->len);
}

/* The highest value comes first. The key NULL is behind all rows. */
static int compare_rows(const void *key, const struct tree_node *node)
{
    const struct row *a = key;
    const struct row *b = (const struct row *)node;

    if (a == nullptr)
        return 1;
    if (a->value != b->value)
        return a->value > b->value ? -1 : 1;
    return text_compare(name_of(a->usage), name_of(b->usage));
}

static bool is_wanted(const struct tenantz *z, struct bytes name)
{
    return (z->tenant[0] == '\0' || bytes_equal_str(name, z->tenant)) &&
           (z->after[0] == '\0' || text_compare(name, bytes_of_str(z->after)) > 0);
}

static bool select_rows(struct request *request)
{
    struct tenantz *z = request->state;

    for (; z->next != nullptr && !request_must_pause(request); z->next = z->next->older) {
        struct row *row = z->total <= z->limit ? &z->rows[z->total] : z->spare;

        request_count(request, 4);
        if (!is_wanted(z, name_of(z->next)))
            continue;
        row->usage = z->next;
        row->value = z->order == TENANT_FIGURES ? 0 : z->next->figures[z->order];
        tree_add(&z->selected, &row->node, compare_rows, row);
        if (++z->total > z->limit) {
            z->spare = (struct row *)tree_before(z->selected, compare_rows, nullptr);
            tree_remove(&z->selected, compare_rows, z->spare);
        }
    }
    return z->next == nullptr;
}

/* An answer in the system account leaves out zeros, so that more rows fit. */
static void put_figures(struct doc *doc, const struct tenant_usage *usage)
{
    for (unsigned i = 0; i < TENANT_FIGURES; i++) {
        if (!doc->is_compact || usage->figures[i] > 0)
            doc_number(doc, tenant_figure_name(i), usage->figures[i]);
    }
    doc_close(doc, '}');
}

static bool put_rows(struct request *request)
{
    struct tenantz *z = request->state;
    struct doc *doc = &request->doc;
    struct row *row;

    while ((row = (struct row *)tree_first(z->selected)) != nullptr &&
           doc->out->len + ROW_ROOM < MONITOR_ANSWER_MAX) {
        char name[TENANT_NAME_MAX];

        if (request_must_pause(request) || request_offer_part(request))
            return false;
        /* Many parsers refuse JSON with a NUL in a text. So it is shown like invalid UTF-8. */
        for (size_t i = 0; i < row->usage->len; i++)
            name[i] = row->usage->name[i] == '\0' ? '\xff' : row->usage->name[i];
        doc_open(doc, nullptr, '{');
        doc_text(doc, "tenant", bytes_of(name, row->usage->len));
        put_figures(doc, row->usage);
        tree_remove_if_first(&z->selected, &row->node);
        request_count(request, STEP_VISITS_PER_OPERATION);
    }
    return true;
}

static void write_rows(struct request *request)
{
    const struct tenantz *z = request->state;

    doc_number(&request->doc, "total", z->total);
    doc_open(&request->doc, "tenants", '[');
    request_visit(request, HOME_SHARD, put_rows, request_end_list);
}

static void free_rows(void *state)
{
    free(((struct tenantz *)state)->rows);
}

void tenantz_write(struct request *request)
{
    struct tenantz *z = request_make_state(request, sizeof *z, free_rows);
    char name[ACCOUNT_NAME_MAX + 1];
    const struct account *account;
    bool is_enabled;
    char sort[32];
    int64_t limit;

    if (z == nullptr || !request_text(request, "acc", name, sizeof name) ||
        !request_text(request, "tenant", z->tenant, sizeof z->tenant) ||
        !request_text(request, "after", z->after, sizeof z->after) ||
        !request_text(request, "sort", sort, sizeof sort) ||
        !request_number(request, "limit", &limit))
        return;
    if (!tenant_figure_read_order(sort, &z->order)) {
        request_refuse(request, "invalid sorting option; expected " TENANT_ORDERS_TEXT);
        return;
    }
    z->limit = limit < 1 ? LIMIT_DEFAULT : min_of((uint64_t)limit, TENANT_ROWS_MAX);
    z->rows = malloc((z->limit + 1) * sizeof *z->rows);
    if (z->rows == nullptr) {
        request_give_up(request);
        return;
    }
    account = accounts_find(&request->facts.broker->accounts,
                            bytes_of_str(name[0] == '\0' ? AUTH_GLOBAL_ACCOUNT : name));
    is_enabled = account != nullptr && account->tenant_rules != nullptr;
    request_begin(request);
    doc_flag(&request->doc, "enabled", is_enabled);
    if (is_enabled) {
        z->next = account->tenants->newest;
        doc_open(&request->doc, "unlisted", '{');
        put_figures(&request->doc, account->tenants->overflow);
    }
    request_visit(request, HOME_SHARD, select_rows, write_rows);
}
