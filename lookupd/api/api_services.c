/* /services: the running services and their instances, with the statistics that each instance has sent. */
#include "lib/json/put.h"
#include "lookupd/api/call.h"
#include "lookupd/api/endpoints.h"
#include "lookupd/api/member_set.h"
#include "lookupd/registry/catalog/subjects.h"
#include "lookupd/registry/members/member.h"

#include <stdio.h>
#include <stdlib.h>

#define SERVICES "$SRV.PING."

static bool is_shown(const struct registry *registry, const struct holding *holding)
{
    return member_state(registry, holding->member) != MEMBER_TOMBSTONED;
}

/* --- asking the instances again --------------------------------------------------------------- */

struct refresh {
    struct registry *registry;
    struct bytes name; /* of the service; empty: all */
    struct api_later *later;
    uint32_t left;
};

static bool ask_instance(void *arg, struct subject *subject)
{
    struct refresh *refresh = arg;
    const struct subject_name key = subject_name(subject);
    struct bytes name;
    struct bytes id;

    if (!subjects_service(key.pattern, &name, &id) ||
        (refresh->name.len > 0 && !bytes_equal(refresh->name, name)))
        return true;
    instances_ask(refresh->registry, &key, &refresh->later->waiting);
    return --refresh->left > 0;
}

/* With "refresh=1", asks the instances in <scope> for new statistics. Returns true if the answer has to wait for them,
 * or the parameter is bad. */
static bool refresh_statistics(struct api_call *call, const struct subjects_scope *scope,
                               const char *prefix)
{
    const struct number_range flag = {.max = 1};
    struct refresh refresh = {
        .registry = call->registry, .name = bytes_of_str(call->name), .left = API_LIMIT_MAX};
    uint64_t is_wanted;

    if (call->later != NULL)
        return false;
    if (!call_number(call, "refresh", flag, &is_wanted))
        return true;
    if (is_wanted == 0)
        return false;
    refresh.later = call_wait(call, NULL, NULL);
    if (refresh.later != NULL)
        subjects_with_prefix(&call->registry->subjects, scope, bytes_of_str(prefix), ask_instance,
                             &refresh);
    return true;
}

static void put_average(struct buffer *out, const struct instance_stats *stats)
{
    json_put_fixed(
        out, "average_ms",
        stats->requests == 0 ? 0. : (double)stats->processing_ns / (double)stats->requests / 1e6,
        3);
}

/* --- GET /services ---------------------------------------------------------------------------- */

/* A service in one cluster. */
struct listed {
    struct listed *next; /* the same service in another cluster */
    struct bytes cluster;
    uint64_t instance_count;
    uint64_t silent_count; /* instances that did not answer */
    struct instance_stats sums;
    uint64_t since_wall_ns;
    struct member_set nodes;
};

/* Instances are visited in the order of their names. All instances of a service follow each
 * other, but those of different clusters are mixed. */
struct services {
    const struct registry *registry;
    struct buffer *out;
    struct bytes name; /* the service being collected */
    struct table by_cluster;
    struct listed *first;
    struct listed **end;
    struct page page;
};

static void put_service(struct buffer *out, struct bytes name, const struct listed *service)
{
    json_put_open(out, NULL, '{');
    json_put_text(out, "name", name);
    json_put_text(out, "cluster", service->cluster);
    json_put_number(out, "instances", service->instance_count);
    json_put_number(out, "silent", service->silent_count);
    json_put_number(out, "nodes", member_set_count(&service->nodes));
    json_put_number(out, "requests", service->sums.requests);
    json_put_number(out, "errors", service->sums.errors);
    put_average(out, &service->sums);
    json_put_time(out, "since", service->since_wall_ns);
    json_put_close(out, '}');
}

/* Writes the service that has been collected, and frees it. */
static void write_service(struct services *services)
{
    struct listed *service = services->first;

    while (service != NULL) {
        struct listed *next = service->next;

        if (service->nodes.has_failed)
            services->out->has_failed = true;
        if (page_takes(&services->page))
            put_service(services->out, services->name, service);
        member_set_clear(&service->nodes);
        free(service);
        service = next;
    }
    table_fini(&services->by_cluster);
    services->first = NULL;
    services->end = &services->first;
}

static bool has_cluster(const void *item, const void *key)
{
    return bytes_equal(((const struct listed *)item)->cluster, *(const struct bytes *)key);
}

/* Finds or adds the service's entry for <cluster>. NULL if memory runs out. */
static struct listed *find_or_add_service(struct services *services, struct bytes cluster)
{
    uint32_t hash = bytes_hash(cluster);
    struct listed *service = table_find(&services->by_cluster, hash, has_cluster, &cluster);

    if (service != NULL)
        return service;
    service = calloc(1, sizeof *service);
    if (service == NULL || !table_add(&services->by_cluster, hash, service)) {
        free(service);
        return NULL;
    }
    service->cluster = cluster;
    service->since_wall_ns = UINT64_MAX;
    *services->end = service;
    services->end = &service->next;
    return service;
}

static void add_statistics(const struct registry *registry, struct listed *service,
                           const struct subject *subject)
{
    const struct subject_name name = subject_name(subject);
    const struct instance *instance = instances_find(registry, &name);

    service->instance_count++;
    if (instance == NULL)
        return;
    service->silent_count += instance->status == INSTANCE_SILENT;
    service->sums.requests += instance->stats.requests;
    service->sums.errors += instance->stats.errors;
    service->sums.processing_ns += instance->stats.processing_ns;
}

/* Counts one instance. False if memory runs out. */
static bool count_instance(struct services *services, const struct subject *subject)
{
    struct listed *service = NULL;

    for (const struct holding *h = subject->holdings; h != NULL; h = h->next) {
        if (!is_shown(services->registry, h))
            continue;
        if (service == NULL) {
            service = find_or_add_service(services, subject_cluster(subject));
            if (service == NULL)
                return false;
            add_statistics(services->registry, service, subject);
        }
        member_set_add(&service->nodes, h->member);
        if (holding_since_wall_ns(h) < service->since_wall_ns)
            service->since_wall_ns = holding_since_wall_ns(h);
    }
    return true;
}

static bool collect_instance(void *arg, struct subject *subject)
{
    struct services *services = arg;
    struct bytes name;
    struct bytes id;

    if (!subjects_service(subject_pattern(subject), &name, &id))
        return true;
    if (!bytes_equal(services->name, name))
        write_service(services);
    services->name = name;
    if (!count_instance(services, subject))
        services->out->has_failed = true;
    return !services->out->has_failed;
}

void api_services_list(struct api_call *call)
{
    struct services services = {.registry = call->registry, .out = &call->reply->body};
    struct subjects_scope scope;

    if (!call_scope(call, &scope) || !call_page(call, &services.page) ||
        refresh_statistics(call, &scope, SERVICES))
        return;
    services.end = &services.first;
    json_put_open(services.out, NULL, '{');
    json_put_open(services.out, "services", '[');
    subjects_with_prefix(&call->registry->subjects, &scope, bytes_of_str(SERVICES),
                         collect_instance, &services);
    write_service(&services);
    page_end_subjects(&services.page, call);
}

/* --- GET /services/NAME ----------------------------------------------------------------------- */

struct instance_list {
    const struct registry *registry;
    struct buffer *out;
    struct page page;
};

static void put_statistics(struct buffer *out, const struct instance *instance)
{
    json_put_str(out, "status",
                 instance_status_name(instance == NULL ? INSTANCE_NEW : instance->status));
    if (instance == NULL)
        return;
    json_put_number(out, "requests", instance->stats.requests);
    json_put_number(out, "errors", instance->stats.errors);
    put_average(out, &instance->stats);
    json_put_text_if(out, "version", instance->profile.version);
    json_put_raw(out, NULL, instance->stats.details);
}

static void put_instance(const struct instance_list *list, struct bytes id,
                         const struct holding *holding)
{
    const struct subject_name name = subject_name(holding->subject);
    const struct member *m = holding->member;
    struct buffer *out = list->out;

    json_put_open(out, NULL, '{');
    json_put_text(out, "id", id);
    json_put_str(out, "cluster", member_cluster(m));
    json_put_open(out, "node", '{');
    json_put_str(out, "id", m->info.server_id);
    json_put_str(out, "name", member_name(m));
    json_put_str(out, "zone", m->zone);
    json_put_close(out, '}');
    json_put_time(out, "since", holding_since_wall_ns(holding));
    put_statistics(out, instances_find(list->registry, &name));
    json_put_close(out, '}');
}

/* Lists one entry for each node. An ID used on two nodes is listed twice. */
static bool list_instance(void *arg, struct subject *subject)
{
    struct instance_list *instances = arg;
    struct member_set nodes = {.has_failed = false};
    struct bytes name;
    struct bytes id;

    if (!subjects_service(subject_pattern(subject), &name, &id))
        return true;
    for (const struct holding *h = subject->holdings; h != NULL; h = h->next) {
        if (is_shown(instances->registry, h) && member_set_add(&nodes, h->member) &&
            page_takes(&instances->page))
            put_instance(instances, id, h);
    }
    if (nodes.has_failed)
        instances->out->has_failed = true;
    member_set_clear(&nodes);
    return !instances->out->has_failed;
}

void api_services_one(struct api_call *call)
{
    struct instance_list instances = {.registry = call->registry, .out = &call->reply->body};
    char prefix[sizeof SERVICES + CALL_NAME_SIZE];
    struct subjects_scope scope;

    if (!call_scope(call, &scope) || !call_page(call, &instances.page))
        return;
    snprintf(prefix, sizeof prefix, SERVICES "%s.", call->name);
    if (refresh_statistics(call, &scope, prefix))
        return;
    json_put_open(instances.out, NULL, '{');
    json_put_str(instances.out, "name", call->name);
    json_put_open(instances.out, "instances", '[');
    /* With a '.', the prefix would also match parts of an ID. */
    if (strchr(call->name, '.') == NULL)
        subjects_with_prefix(&call->registry->subjects, &scope, bytes_of_str(prefix), list_instance,
                             &instances);
    page_end_subjects(&instances.page, call);
    if (instances.page.total == 0 && !call_lacks_subjects(call) && !instances.out->has_failed)
        call_refuse(call, 404, "SERVICE_NOT_FOUND");
}
