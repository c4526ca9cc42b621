/* /services: the services and their instances. */
#include "lib/base/minmax.h"
#include "lib/json/put.h"
#include "lib/nats/nkey.h"
#include "lookupd/discovery/api/endpoints.h"
#include "lookupd/discovery/api/query.h"

struct listing {
    struct query query;
    struct page page;
    struct buffer *out;
};

static bool begin_listing(struct api_call *call, struct listing *listing)
{
    listing->out = &call->reply->body;
    if (!query_read(call, &listing->query) || !call_page(call, &listing->page) ||
        !query_is_due(call, &listing->query))
        return false;
    json_put_open(listing->out, NULL, '{');
    json_put_str(listing->out, "index", listing->query.index);
    if (nkey_is_valid(NKEY_ACCOUNT, call->account))
        json_put_str(listing->out, "account", call->account);
    call_put_name_tag(call, listing->query.selects.account);
    return true;
}

static void put_counters(struct buffer *out, const struct instance_stats *stats)
{
    json_put_number(out, "requests", stats->requests);
    json_put_number(out, "errors", stats->errors);
    json_put_fixed(
        out, "average_ms",
        stats->requests == 0 ? 0. : (double)stats->processing_ns / (double)stats->requests / 1e6,
        3);
}

/* --- GET /services ---------------------------------------------------------------------------- */

/* The selected instances of one service. */
struct summary {
    const struct service *service;
    uint32_t instances;
    uint32_t healthy;
    uint32_t counts[INSTANCE_STATUSES];
    struct instance_stats sums;
    uint64_t since_wall_ns;
    struct table nodes; /* struct instance_node */
    bool lacks_memory;
};

static bool is_same_node(const void *item, const void *key)
{
    return strcmp(((const struct instance_node *)item)->id, key) == 0;
}

static bool add_instance(void *arg, const struct instance *instance)
{
    struct summary *summary = arg;
    uint32_t hash = bytes_hash(bytes_of_str(instance->node->id));

    if (instance->service != summary->service) /* a cluster without a name selects all */
        return true;
    summary->instances++;
    summary->healthy += (DIRECTORY_STATUS(instance->status) & DIRECTORY_HEALTHY) != 0;
    summary->counts[instance->status]++;
    summary->sums.requests += instance->stats.requests;
    summary->sums.errors += instance->stats.errors;
    summary->sums.processing_ns += instance->stats.processing_ns;
    summary->since_wall_ns = min_of(summary->since_wall_ns, instance->since_wall_ns);
    if (table_find(&summary->nodes, hash, is_same_node, instance->node->id) == NULL)
        summary->lacks_memory = !table_add(&summary->nodes, hash, instance->node);
    return !summary->lacks_memory;
}

static void put_summary(struct buffer *out, const struct summary *summary)
{
    json_put_open(out, NULL, '{');
    json_put_text(out, "name", summary->service->name);
    json_put_text(out, "cluster", summary->service->cluster);
    json_put_str(out, "status", service_status_name(summary->service));
    json_put_number(out, "instances", summary->instances);
    json_put_number(out, "healthy", summary->healthy);
    for (unsigned i = 0; i < INSTANCE_STATUSES; i++)
        json_put_number(out, instance_status_name((enum instance_status)i), summary->counts[i]);
    json_put_number(out, "nodes", table_count(&summary->nodes));
    put_counters(out, &summary->sums);
    json_put_time(out, "since", summary->since_wall_ns);
    json_put_close(out, '}');
}

static bool list_service(void *arg, const struct service *service)
{
    struct listing *listing = arg;
    struct directory_query selects = listing->query.selects;
    struct summary summary = {.service = service, .since_wall_ns = UINT64_MAX};

    selects.name = service->name;
    selects.cluster = service->cluster;
    directory_instances(listing->query.directory, &selects, add_instance, &summary);
    if (summary.instances > 0 && page_takes(&listing->page))
        put_summary(listing->out, &summary);
    listing->out->has_failed |= summary.lacks_memory;
    table_fini(&summary.nodes);
    return !listing->out->has_failed;
}

void api_services_list(struct api_call *call)
{
    struct listing listing;

    if (!begin_listing(call, &listing))
        return;
    json_put_open(listing.out, "services", '[');
    directory_services(listing.query.directory, &listing.query.selects, list_service, &listing);
    page_end_subjects(&listing.page, call);
}

/* --- GET /services/NAME ----------------------------------------------------------------------- */

static void put_origin(struct buffer *out, const struct instance *instance)
{
    json_put_text(out, "cluster", instance->service->cluster);
    json_put_open(out, "node", '{');
    json_put_str(out, "id", instance->node->id);
    json_put_str(out, "name", instance->node->name);
    json_put_str(out, "zone", instance->node->zone);
    json_put_close(out, '}');
    if (instance->client.cid == 0)
        return;
    json_put_open(out, "client", '{');
    json_put_str(out, "name", instance->client.name);
    json_put_number(out, "cid", instance->client.cid);
    json_put_str(out, "ip", instance->client.ip);
    json_put_close(out, '}');
}

static bool list_instance(void *arg, const struct instance *instance)
{
    struct listing *listing = arg;
    struct buffer *out = listing->out;
    char reason[INSTANCE_REASON_SIZE];

    if (!page_takes(&listing->page))
        return true;
    json_put_open(out, NULL, '{');
    json_put_text(out, "id", instance->id);
    json_put_str(out, "status", instance_status_name(instance->status));
    if (listing->query.shows_details)
        json_put_text_if(out, "reason", instance_reason(instance, reason));
    json_put_text_if(out, "address", instance->address.text);
    json_put_number_if(out, "port", instance->profile.port);
    json_put_str_if(out, "zone", instance->zone);
    query_put_tags(out, "tags", instance);
    query_put_metadata(out, "metadata", instance);
    json_put_text_if(out, "version", instance->profile.version);
    json_put_text_if(out, "description", instance->profile.description);
    put_origin(out, instance);
    json_put_time(out, "since", instance->since_wall_ns);
    put_counters(out, &instance->stats);
    if (listing->query.shows_details)
        json_put_raw(out, NULL, instance->stats.details);
    json_put_close(out, '}');
    return !out->has_failed;
}

void api_services_one(struct api_call *call)
{
    struct listing listing;
    const struct query *query = &listing.query;

    if (!begin_listing(call, &listing))
        return;
    if (!directory_has_service(query->directory, &query->selects) && !call_lacks_subjects(call)) {
        /* The error has the index too, so that a reader can wait for the first instance. */
        call->reply->status = 404;
        json_put_str(listing.out, "message", "SERVICE_NOT_FOUND");
        json_put_close(listing.out, '}');
        return;
    }
    json_put_str(listing.out, "name", call->name);
    json_put_open(listing.out, "instances", '[');
    directory_instances(query->directory, &query->selects, list_instance, &listing);
    page_end_subjects(&listing.page, call);
}
