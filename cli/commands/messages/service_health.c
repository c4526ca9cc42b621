#include "cli/commands/messages/service_health.h"

#include "cli/base/escape.h"
#include "cli/base/report.h"
#include "cli/base/time_limit.h"
#include "cli/print/output.h"
#include "cli/query/listing.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"

#include <stdio.h>

static const struct status {
    const char *name;
    bool is_healthy;
} statuses[] = {{"ok", true},       {"moving", true},  {"unknown", true},
                {"failing", false}, {"silent", false}, {"new", false}};

#define STATUS_COUNT (sizeof statuses / sizeof statuses[0])

/* --- tables ----------------------------------------------------------------------------------- */

static const struct table_column columns[] = {
    {"NAME", "name", TABLE_LONG, 0},         {"STATUS", "status", TABLE_STATE, 0},
    {"INSTANCES", "summary", TABLE_LIST, 0}, {"CLUSTER", "cluster", TABLE_TEXT, 4},
    {"NODES", "nodes", TABLE_NUMBER, 3},     {"REQUESTS", "requests", TABLE_NUMBER, 0},
    {"ERRORS", "errors", TABLE_NUMBER, 0},   {"TIME", "average_ms", TABLE_MS, 2},
    {"UP", "since", TABLE_AGE, 1},
};

static const struct table_column instance_columns[] = {
    {"INSTANCE", "id", TABLE_TEXT, 0},         {"ADDRESS", "host_port", TABLE_TEXT, TABLE_IF_ANY},
    {"STATUS", "status", TABLE_STATE, 0},      {"TAGS", "tags", TABLE_LIST, 1 | TABLE_IF_ANY},
    {"VERSION", "version", TABLE_TEXT, 4},     {"CLUSTER", "cluster", TABLE_TEXT, 8},
    {"NODE", "node.name", TABLE_ID, 2},        {"ZONE", "node.zone", TABLE_TEXT, 7},
    {"REQUESTS", "requests", TABLE_NUMBER, 3}, {"ERRORS", "errors", TABLE_NUMBER, 3},
    {"TIME", "average_ms", TABLE_MS, 6},       {"UP", "since", TABLE_AGE, 5},
};

/* Adds "summary", such as ["2 ok", "1 silent"]. */
static json_t *make_service_rows(const json_t *document)
{
    json_t *rows = json_array();
    json_t *service;
    size_t i;

    json_array_foreach(json_object_get(document, "services"), i, service)
    {
        json_t *row = json_copy(service);
        json_t *summary = json_array();

        for (size_t s = 0; s < STATUS_COUNT; s++) {
            long long count = json_read_signed(service, statuses[s].name);

            if (count > 0)
                json_array_append_new(summary, json_sprintf("%lld %s", count, statuses[s].name));
        }
        json_object_set_new(row, "summary", summary);
        json_array_append_new(rows, row);
    }
    return rows;
}

/* "10.0.0.7:80", "[::1]:80", or only the host if there is no port. NULL if there is no address. */
static json_t *make_address(const json_t *instance)
{
    const char *host = json_read_text_or_null(instance, "address");
    long long port = json_read_signed(instance, "port");

    if (host == NULL || *host == '\0')
        return NULL;
    if (port == 0)
        return json_string(host);
    return json_sprintf(strchr(host, ':') != NULL ? "[%s]:%lld" : "%s:%lld", host, port);
}

static json_t *make_instance_rows(const json_t *document)
{
    json_t *rows = json_array();
    json_t *instance;
    size_t i;

    json_array_foreach(json_object_get(document, "instances"), i, instance)
    {
        json_t *row = json_copy(instance);

        json_object_set_new(row, "host_port", make_address(instance));
        if (json_array_size(json_object_get(row, "tags")) == 0)
            json_object_del(row, "tags");
        json_array_append_new(rows, row);
    }
    return rows;
}

/* Reasons are too long for a column. */
static bool print_reasons(const json_t *document)
{
    json_t *instance;
    bool is_first = true;
    size_t i;

    json_array_foreach(json_object_get(document, "instances"), i, instance)
    {
        const char *id = json_read_text_or_null(instance, "id");
        const char *reason = json_read_text_or_null(instance, "reason");

        if (id == NULL || reason == NULL || *reason == '\0')
            continue;
        if (is_first)
            putchar('\n');
        is_first = false;
        output_line(2, "%s: %s", id, reason);
    }
    return output_flush();
}

/* --- addresses -------------------------------------------------------------------------------- */

static void put_addresses(struct buffer *out, const json_t *document, const char *separator)
{
    json_t *instance;
    size_t i;

    json_array_foreach(json_object_get(document, "instances"), i, instance)
    {
        json_t *address = make_address(instance);

        if (address != NULL) {
            buffer_put_str(out, out->len > 0 ? separator : "");
            escape_put(out, bytes_of_str(json_string_value(address)));
        }
        json_decref(address);
    }
}

static bool print_line(const struct buffer *line)
{
    if (line->has_failed) {
        report_error("out of memory");
        return false;
    }
    printf("%.*s\n", (int)line->len, line->len > 0 ? buffer_bytes(line).data : "");
    return output_flush();
}

static bool print_addresses(const json_t *document)
{
    struct buffer lines;
    bool is_printed = false;

    buffer_init(&lines, SIZE_MAX);
    put_addresses(&lines, document, "\n");
    if (lines.len > 0)
        is_printed = print_line(&lines);
    else
        report_error("found no passing instance with an address; to see the instances and their "
                     "statuses, leave out --addresses");
    buffer_fini(&lines);
    return is_printed;
}

/* --- --wait and --watch ----------------------------------------------------------------------- */

struct follower {
    const struct service_options *options;
    const struct listing *listing;
    bool is_waiting;
    bool has_failed;
    json_t *shown; /* what the last output stood for; NULL: there was none */
};

static bool has_healthy_instance(const json_t *document)
{
    json_t *instance;
    size_t i;

    json_array_foreach(json_object_get(document, "instances"), i, instance)
    {
        const char *status = json_read_text_or_null(instance, "status");

        for (size_t s = 0; status != NULL && s < STATUS_COUNT; s++) {
            if (statuses[s].is_healthy && strcmp(status, statuses[s].name) == 0)
                return true;
        }
    }
    return false;
}

/* Prints a line of addresses, a line of JSON, or a table below the time. */
static bool print_change(struct follower *f, json_t *document)
{
    const struct service_options *o = f->options;
    const char *index = json_read_text_or_null(document, "index");
    char now[CLOCK_TEXT_SIZE];
    struct buffer line;
    json_t *state;
    bool is_printed = true;

    buffer_init(&line, SIZE_MAX);
    if (o->wants_addresses)
        put_addresses(&line, document, " ");
    else
        buffer_put_str(&line, index != NULL ? index : "");
    state = json_stringn(line.len > 0 ? buffer_bytes(&line).data : "", line.len);
    if (!json_equal(state, f->shown)) {
        clock_write(clock_wall_ns(), now);
        if (!o->wants_addresses && !o->list.daemon.common.is_json)
            printf("%s%.10s %.8sZ\n", f->shown != NULL ? "\n" : "", now, now + 11);
        output_flush();
        is_printed =
            o->wants_addresses ? print_line(&line) : listing_print(f->listing, &o->list, document);
    }
    json_decref(f->shown);
    f->shown = state;
    buffer_fini(&line);
    return is_printed;
}

static bool take_list(void *arg, json_t *document)
{
    struct follower *f = arg;
    const struct service_options *o = f->options;

    if (f->is_waiting) {
        if (!has_healthy_instance(document))
            return true;
        time_limit_clear();
        f->is_waiting = false;
    }
    f->has_failed =
        o->watches ? !print_change(f, document) : !listing_print(f->listing, &o->list, document);
    return o->watches && !f->has_failed;
}

static void report_timeout(void *arg)
{
    const struct follower *f = arg;

    report_error("'%.120s' has no healthy instance after --wait-timeout", f->options->name);
}

static enum command_status follow(struct listing *listing, const struct service_options *o)
{
    struct follower f = {.options = o, .listing = listing, .is_waiting = o->waits};
    enum command_status status;

    if (o->waits && !time_limit_set(o->wait_timeout_ms, COMMAND_TIMED_OUT, report_timeout, &f)) {
        report_error("out of memory");
        buffer_fini(&listing->path);
        return COMMAND_FAILED;
    }
    status = listing_follow(listing, &o->list, take_list, &f);
    if (f.is_waiting)
        time_limit_clear();
    json_decref(f.shown);
    return f.has_failed ? COMMAND_FAILED : status;
}

/* --- the command ------------------------------------------------------------------------------ */

static enum command_status list_services(const struct service_options *o)
{
    char none[LISTING_NONE_MAX];
    struct listing listing = {
        .path = listing_path("/services?"),
        .list = "services",
        .none = none,
        .is_of_account = true,
        .may_be_long = true,
        .columns = columns,
        .column_count = sizeof columns / sizeof columns[0],
        .make_rows = make_service_rows,
    };

    listing_write_none(none, "no services are running", &o->list);
    return o->watches ? follow(&listing, o) : listing_run(&listing, &o->list);
}

static enum command_status list_instances(const struct service_options *o)
{
    char what[160];
    char unknown[LISTING_NONE_MAX];
    struct listing listing = {
        .path = listing_path("/services/"),
        .list = "instances",
        .unknown = unknown,
        .none = o->tag != NULL || o->zone != NULL ? "no instance matches the filters" : unknown,
        .is_of_account = true,
        .columns = instance_columns,
        .column_count = sizeof instance_columns / sizeof instance_columns[0],
        .make_rows = make_instance_rows,
        .print_instead = o->wants_addresses ? print_addresses : NULL,
        .print_more = print_reasons,
    };

    snprintf(what, sizeof what, "no service '%.120s' is running", o->name);
    listing_write_none(unknown, what, &o->list);
    daemon_url_put_escaped(&listing.path, bytes_of_str(o->name));
    buffer_put_str(&listing.path, "?");
    daemon_url_put_argument(&listing.path, "status", o->wants_addresses ? "passing" : NULL);
    daemon_url_put_argument(&listing.path, "tag", o->tag);
    daemon_url_put_argument(&listing.path, "zone", o->zone);
    return o->watches || o->waits ? follow(&listing, o) : listing_run(&listing, &o->list);
}

enum command_status service_health_list(const struct service_options *o)
{
    if (o->name == NULL && (o->wants_addresses || o->waits || o->tag != NULL || o->zone != NULL))
        report_error("--addresses, --tag, --zone and --wait need the NAME of a service");
    else if (o->name != NULL && *o->name == '\0')
        report_error("NAME is empty; leave it out to see all services");
    else if (o->id != NULL)
        report_error("a lookup daemon lists all instances; leave out ID");
    else if (o->wants_addresses && o->list.daemon.common.is_json)
        report_error("use either --addresses or --json, not both");
    else
        return o->name == NULL ? list_services(o) : list_instances(o);
    return COMMAND_USAGE;
}
