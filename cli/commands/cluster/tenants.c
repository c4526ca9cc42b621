/* natter tenants: lists the usage of an account's tenants. */
#include "cli/base/report.h"
#include "cli/query/listing.h"
#include "lib/json/read.h"
#include "lib/nats/tenant_figures.h"

#include <inttypes.h>

/* Figures change between two pages, so their order is only reliable within one. */
constexpr uint32_t TOP_ROWS = 100;

struct tenants_options {
    struct daemon_list_options list;
    const char *tenant;
    const char *sort;
    const char *after;
};
static_assert(offsetof(struct tenants_options, list.daemon.common) == 0, "common comes first");

static const struct table columns = {{
    {"TENANT", "tenant", TABLE_LONG, 0},
    {"CLUSTER", "cluster", TABLE_TEXT, 3},
    {"MSGS", "msgs", TABLE_COUNT, 0},
    {"BYTES", "bytes", TABLE_BYTES, 0},
    {"DELIVERIES", "deliveries", TABLE_COUNT, 1},
    {"STORED", "stored_msgs", TABLE_COUNT, 2},
    {"STORED BYTES", "stored_bytes", TABLE_BYTES, 0},
    {"EVICTIONS", "evictions", TABLE_COUNT, 0},
    {"WAITING", "waiting_jobs", TABLE_NUMBER, 0},
    {"REFUSED", "refused_jobs", TABLE_ALARM, 0},
}};

/* A token has no space, so no tenant can have this name. */
static void add_row(json_t *rows, json_t *tenant)
{
    if (json_read_text(tenant, "tenant")[0] == '\0')
        json_object_set_new(tenant, "tenant", json_string("(other subjects)"));
    json_array_append(rows, tenant);
}

static void note_omissions(const json_t *document)
{
    size_t missing = json_array_size(json_object_get(document, "missing_nodes"));
    uint64_t unlisted = json_read_number(json_object_get(document, "unlisted"), "msgs");

    if (missing > 0)
        report_notice("this leaves out %zu node%s that did not answer", missing,
                      REPORT_PLURAL(missing));
    if (json_is_false(json_object_get(document, "enabled")))
        report_notice("no node has the option tenants in this account");
    if (json_is_true(json_object_get(document, "truncated")))
        report_notice("there are too many tenants to sort exactly, so a row may lack a node's "
                      "part; --sort tenant is exact");
    if (unlisted > 0)
        report_notice("%" PRIu64 " messages are of tenants for which a node had no memory",
                      unlisted);
}

static enum command_status run_tenants(const void *options)
{
    const struct tenants_options *o = options;
    struct daemon_list_options list = o->list;
    struct listing listing = {
        .request = {"/tenants",
                    .filters = {{"tenant", o->tenant}, {"sort", o->sort}, {"after", o->after}}},
        .list = "tenants",
        .none = "no tenants",
        .is_of_account = true,
        .may_be_long = true,
        .table = &columns,
        .add_rows = add_row,
        .print_more = note_omissions,
    };
    unsigned order;

    if (!tenant_figure_read_order(o->sort != nullptr ? o->sort : "", &order)) {
        report_error("--sort: expected " TENANT_ORDERS_TEXT);
        return COMMAND_USAGE;
    }
    if (list.limit == 0 && order != TENANT_FIGURES)
        list.limit = TOP_ROWS;
    return listing_run(&listing, &list);
}

#define FIELD(name) offsetof(struct tenants_options, name)

static const struct args_option own_rows[] = {
    {0, "sort", "KEY", ARGS_TEXT, 0, FIELD(sort),
     "msgs (default), bytes, deliveries, stored_msgs,\n"
     "stored_bytes, evictions, waiting_jobs,\n"
     "refused_jobs or tenant"},
    {0, "after", "NAME", ARGS_TEXT, 0, FIELD(after), "only tenants whose names sort after this"},
};
static const struct args_group own_group = ARGS_GROUP("Order", own_rows);

const struct command command_tenants = {
    .name = "tenants",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "list the usage of each tenant",
    .details = "Shows the 100 tenants with the highest figure, or with --sort tenant the first\n"
               "20000 by name. STORED and WAITING (jobs) are current, and the other figures are\n"
               "totals since the nodes started. The account needs the option tenants.\n",
    .examples = "  natter tenants\n"
                "  natter tenants acme --account APP\n"
                "  natter tenants --sort stored_bytes --limit 10\n"
                "  natter tenants --sort tenant --json >usage.json\n",
    .groups = {&own_group, &daemon_subjects_group, &daemon_group},
    .operands = {{"TENANT", false, FIELD(tenant), "only this tenant"}},
    .defaults = &(const struct tenants_options){.list = DAEMON_LIST_OPTIONS_DEFAULT},
    .options_bytes = sizeof(struct tenants_options),
    .run = run_tenants,
};
