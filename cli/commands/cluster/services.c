/* natter services: lists the running services, or the instances of one. */
#include "cli/base/report.h"
#include "cli/print/output.h"
#include "cli/query/listing.h"

#include <assert.h>
#include <stdio.h>

struct services_options {
    struct daemon_list_options list;
    const char *name;
};
static_assert(offsetof(struct services_options, list.daemon.common) == 0, "common comes first");

static const struct table_column columns[] = {
    {"NAME", "name", TABLE_TEXT, 0},
    {"CLUSTER", "cluster", TABLE_TEXT, 0},
    {"INSTANCES", "instances", TABLE_NUMBER, 0},
    {"SILENT", "silent", TABLE_NUMBER, 1},
    {"NODES", "nodes", TABLE_NUMBER, 0},
    {"REQUESTS", "requests", TABLE_NUMBER, 0},
    {"ERRORS", "errors", TABLE_NUMBER, 0},
    {"TIME", "average_ms", TABLE_MS, 2},
    {"UP", "since", TABLE_AGE, 0},
};

static const struct table_column instance_columns[] = {
    {"INSTANCE", "id", TABLE_TEXT, 0},         {"VERSION", "version", TABLE_TEXT, 1},
    {"STATUS", "status", TABLE_TEXT, 0},       {"CLUSTER", "cluster", TABLE_TEXT, 5},
    {"NODE", "node.name", TABLE_ID, 0},        {"ZONE", "node.zone", TABLE_TEXT, 4},
    {"REQUESTS", "requests", TABLE_NUMBER, 0}, {"ERRORS", "errors", TABLE_NUMBER, 0},
    {"TIME", "average_ms", TABLE_MS, 2},       {"UP", "since", TABLE_AGE, 3},
};

static enum command_status list_services(const struct services_options *o)
{
    char none[LISTING_NONE_MAX];
    struct listing listing = {
        .path = listing_path("/services?refresh=1&"),
        .list = "services",
        .none = none,
        .is_of_account = true,
        .may_be_long = true,
        .columns = columns,
        .column_count = sizeof columns / sizeof columns[0],
    };

    listing_write_none(none, "no services are running", &o->list);
    return listing_run(&listing, &o->list);
}

static enum command_status list_instances(const struct services_options *o)
{
    char what[160];
    char unknown[LISTING_NONE_MAX];
    struct listing listing = {
        .path = listing_path("/services/"),
        .list = "instances",
        .unknown = unknown,
        .none = unknown,
        .is_of_account = true,
        .may_be_long = true,
        .columns = instance_columns,
        .column_count = sizeof instance_columns / sizeof instance_columns[0],
    };

    snprintf(what, sizeof what, "no service '%.120s' is running", o->name);
    listing_write_none(unknown, what, &o->list);
    daemon_url_put_escaped(&listing.path, bytes_of_str(o->name));
    buffer_put_str(&listing.path, "?refresh=1&");
    return listing_run(&listing, &o->list);
}

static enum command_status run_services(const void *options)
{
    const struct services_options *o = options;

    if (!output_open(&o->list.daemon.common))
        return COMMAND_USAGE;
    if (o->name == NULL)
        return list_services(o);
    if (*o->name != '\0')
        return list_instances(o);
    report_error("NAME is empty; 'natter services' shows all");
    return COMMAND_USAGE;
}

#define FIELD(name) offsetof(struct services_options, name)

const struct command command_services = {
    .name = "services",
    .peer = COMMAND_OF_LOOKUPD,
    .summary = "list the services, or the instances of one",
    .details = "Finds NATS services, and asks each instance for its statistics. TIME is the\n"
               "average for one request. SILENT instances did not answer within two seconds.\n"
               "`natter reply` is a service only with --command or --service.\n"
               "Exits with status 6 if NAME has no instances.\n",
    .examples = "  natter services\n"
                "  natter services billing --account SHOP\n"
                "  natter services billing --json | jq '.instances | length'\n",
    .groups = (const struct args_group *const[]){&daemon_subjects_group, &daemon_group, NULL},
    .operands =
        (const struct args_operand[]){
            {"NAME", false, FIELD(name), "a service; without it, all are listed"}, {.name = NULL}},
    .defaults = &(const struct services_options){.list = DAEMON_LIST_OPTIONS_DEFAULT},
    .options_bytes = sizeof(struct services_options),
    .run = run_services,
};
