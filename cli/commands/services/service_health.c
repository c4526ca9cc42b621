#include "cli/commands/services/service_health.h"

#include "cli/base/escape.h"
#include "cli/base/loop.h"
#include "cli/base/report.h"
#include "cli/print/output.h"
#include "cli/query/listing.h"
#include "lib/base/clock.h"
#include "lib/json/read.h"

#include <stdio.h>
#include <unistd.h>

/* --- tables ----------------------------------------------------------------------------------- */

static const struct table columns = {{
    {"NAME", "name", TABLE_LONG, 0},
    {"STATUS", "status", TABLE_STATE, 0},
    {"INSTANCES", "summary", TABLE_LIST, 0},
    {"CLUSTER", "cluster", TABLE_TEXT, 4},
    {"NODES", "nodes", TABLE_NUMBER, 3},
    {"REQUESTS", "requests", TABLE_NUMBER, 0},
    {"ERRORS", "errors", TABLE_NUMBER, 0},
    {"TIME", "average_ms", TABLE_MS, 2},
    {"UP", "since", TABLE_AGE, 1},
}};

static const struct table instance_columns = {{
    {"INSTANCE", "id", TABLE_TEXT, 0},
    {"ADDRESS", "host_port", TABLE_TEXT, TABLE_IF_ANY},
    {"STATUS", "status", TABLE_STATE, 0},
    {"TAGS", "tags", TABLE_LIST, 1 | TABLE_IF_ANY},
    {"VERSION", "version", TABLE_TEXT, 4},
    {"CLUSTER", "cluster", TABLE_TEXT, 8},
    {"NODE", "node.name", TABLE_ID, 2},
    {"ZONE", "zone", TABLE_TEXT, 7},
    {"REQUESTS", "requests", TABLE_NUMBER, 3},
    {"ERRORS", "errors", TABLE_NUMBER, 3},
    {"TIME", "average_ms", TABLE_MS, 6},
    {"UP", "since", TABLE_AGE, 5},
}};

/* Adds "summary", such as ["2 ok", "1 silent"]. */
static void add_service(json_t *rows, json_t *service)
{
    static const char *const statuses[] = {"ok", "moving", "failing", "silent", "new"};
    json_t *summary = json_array();

    for (size_t s = 0; s < sizeof statuses / sizeof statuses[0]; s++) {
        long long count = json_read_signed(service, statuses[s]);

        if (count > 0)
            json_array_append_new(summary, json_sprintf("%lld %s", count, statuses[s]));
    }
    json_object_set_new(service, "summary", summary);
    json_array_append(rows, service);
}

static void add_instance(json_t *rows, json_t *instance)
{
    json_object_set_new(instance, "host_port", rows_address(instance, "address"));
    if (json_array_size(json_object_get(instance, "tags")) == 0)
        json_object_del(instance, "tags");
    json_array_append(rows, instance);
}

/* Reasons are too long for a column. */
static void print_reasons(const json_t *document)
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
}

/* --- addresses -------------------------------------------------------------------------------- */

/* Returns the escaped addresses as one string. */
static json_t *join_addresses(const json_t *document, const char *separator)
{
    const json_t *instances = json_object_get(document, "instances");
    struct buffer out;
    json_t *joined;

    buffer_init(&out, SIZE_MAX);
    for (size_t i = 0; i < json_array_size(instances); i++) {
        json_auto_t *address = rows_address(json_array_get(instances, i), "address");

        if (address != NULL) {
            buffer_put_str(&out, out.len > 0 ? separator : "");
            escape_put(&out, bytes_of_str(json_string_value(address)));
        }
    }
    if (out.has_failed)
        output_fail();
    joined = json_stringn_nocheck(buffer_bytes(&out).data, out.len);
    buffer_fini(&out);
    return joined;
}

static bool print_addresses(const json_t *document)
{
    json_auto_t *lines = join_addresses(document, "\n");

    if (json_string_length(lines) == 0)
        return report_error("found no passing instance with an address; to see the instances and "
                            "their statuses, leave out --addresses");
    return output_flush() && puts(json_string_value(lines)) >= 0;
}

/* --- --wait and --watch ----------------------------------------------------------------------- */

struct follower {
    const struct service_options *options;
    const struct listing *listing;
    ev_timer wait_limit; /* active while it waits for a healthy instance */
    bool has_failed;
    json_t *shown; /* what the last output stood for; NULL: there was none */
};

static bool has_healthy_instance(const json_t *document)
{
    json_t *instance;
    size_t i;

    json_array_foreach(json_object_get(document, "instances"), i, instance)
    {
        const char *status = json_read_text(instance, "status");

        if (strcmp(status, "ok") == 0 || strcmp(status, "moving") == 0)
            return true;
    }
    return false;
}

/* Prints a line of addresses, a line of JSON, or a table below the time. */
static bool print_change(struct follower *f, json_t *document)
{
    const struct service_options *o = f->options;
    json_auto_t *before = f->shown;
    char now[CLOCK_TEXT_SIZE];

    f->shown = o->wants_addresses ? join_addresses(document, " ")
                                  : json_string(json_read_text(document, "index"));
    if (json_equal(before, f->shown))
        return true;
    if (o->wants_addresses)
        return output_flush() && puts(json_string_value(f->shown)) >= 0 && output_flush();
    clock_write(clock_wall_ns(), now);
    if (!o->list.daemon.common.is_json)
        printf("%s%.10s %.8sZ\n", before != NULL ? "\n" : "", now, now + 11);
    return output_flush() && listing_print(f->listing, &o->list, document);
}

static bool take_list(void *arg, json_t *document)
{
    struct follower *f = arg;
    const struct service_options *o = f->options;

    if (ev_is_active(&f->wait_limit)) {
        if (!has_healthy_instance(document))
            return true;
        ev_timer_stop(loop_get(), &f->wait_limit);
    }
    f->has_failed =
        o->watches ? !print_change(f, document) : !listing_print(f->listing, &o->list, document);
    return o->watches && !f->has_failed;
}

static void on_wait_limit(struct ev_loop *, ev_timer *timer, int)
{
    const struct follower *f = timer->data;

    report_error("'%.120s' has no healthy instance after --wait-timeout", f->options->name);
    _exit(COMMAND_TIMED_OUT); /* nothing has been printed yet */
}

static enum command_status follow(struct listing *listing, const struct service_options *o)
{
    struct follower f = {.options = o, .listing = listing, .wait_limit.data = &f};
    enum command_status status;

    ev_init(&f.wait_limit, on_wait_limit);
    if (o->waits)
        loop_set_timer(&f.wait_limit, loop_after(o->wait_timeout_ms));
    status = listing_follow(listing, &o->list, take_list, &f);
    ev_timer_stop(loop_get(), &f.wait_limit);
    json_decref(f.shown);
    return f.has_failed ? COMMAND_FAILED : status;
}

/* --- the command ------------------------------------------------------------------------------ */

static enum command_status list_services(const struct service_options *o)
{
    struct listing listing = {
        .request.path = "/services",
        .list = "services",
        .none = "no services are running",
        .is_of_account = true,
        .may_be_long = true,
        .table = &columns,
        .add_rows = add_service,
    };

    return o->watches ? follow(&listing, o) : listing_run(&listing, &o->list);
}

static enum command_status list_instances(const struct service_options *o)
{
    const char *status = o->wants_addresses ? "passing" : NULL;
    char unknown[160];
    struct listing listing = {
        .request = {"/services", o->name, .unknown = unknown,
                    .filters = {{"status", status}, {"tag", o->tag}, {"zone", o->zone}}},
        .list = "instances",
        .none = o->tag != NULL || o->zone != NULL ? "no instance matches the filters" : unknown,
        .is_of_account = true,
        .table = &instance_columns,
        .add_rows = add_instance,
        .print_instead = o->wants_addresses ? print_addresses : NULL,
        .print_more = print_reasons,
    };

    snprintf(unknown, sizeof unknown, "no service '%.120s' is running", o->name);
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
